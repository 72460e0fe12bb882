/*
 * filter.c
 *	  The option "where" of a table: from a user's text to a publication's row
 *	  filter.
 *
 * The pipeline's worker evaluates the filter with more rights than its author
 * has.  Two things make that safe.
 *
 *	- The text never becomes a part of an SQL command.  PostgreSQL's parser must
 *	  read it as one expression, and that expression is stored.
 *
 *	- To analyse an expression can run functions already: '{1}'::t[] calls the
 *	  input function of t, and for a domain its CHECK constraints.  So it is
 *	  analysed once, with no more rights than its author and the table's owner have,
 *	  and with PostgreSQL's own operators only.  What is stored refers to
 *	  nothing that a user has made.
 *
 * The second rule is PostgreSQL's as well: pg_dump writes the filter as part of a
 * CREATE PUBLICATION, which refuses everything else.
 */
#include "postgres.h"

#include "access/sysattr.h"
#include "access/transam.h"
#include "catalog/pg_attribute.h"
#include "catalog/pg_proc.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "nodes/parsenodes.h"
#include "nodes/primnodes.h"
#include "optimizer/optimizer.h"
#include "parser/parse_clause.h"
#include "parser/parse_collate.h"
#include "parser/parse_node.h"
#include "parser/parse_relation.h"
#include "parser/parser.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

#include "base/pg_compat.h"
#include "own_catalog/relay_copies.h"
#include "pipelines/definitions.h"
#include "publishing/filter.h"

typedef struct Source
{
	Relation	rel;			/* NULL: only the syntax is checked */
	const char *condition;
	const char *what;			/* the table or rule that has it */
} Source;

/* The position of an error is one in the condition, not in the statement that the user has sent. */
static void
describe_source(void *arg)
{
	const Source *source = (const Source *) arg;
	int			position = geterrposition();

	if (position > 0)
	{
		errposition(0);
		internalerrposition(position);
		internalerrquery(source->condition);
	}
	errcontext("option \"where\" of %s", source->what);
}

/* The parser reads "*" as an expression, and the analysis of expressions would crash with it. */
static bool
is_star(Node *node)
{
	return IsA(node, ColumnRef) && IsA(linitial(((ColumnRef *) node)->fields), A_Star);
}

/* The condition's parse tree, which must be that of one expression and nothing else. */
Node *
tk_parse_expression(const char *condition)
{
	List	   *trees = raw_parser(condition, RAW_PARSE_PLPGSQL_EXPR);
	SelectStmt *stmt = castNode(SelectStmt, linitial_node(RawStmt, trees)->stmt);
	ResTarget  *target = list_length(stmt->targetList) == 1 ? linitial_node(ResTarget, stmt->targetList) : NULL;

	if (target == NULL || target->name != NULL || target->indirection != NIL || is_star(target->val) ||
		stmt->distinctClause != NIL ||
		stmt->fromClause != NIL || stmt->whereClause != NULL || stmt->groupClause != NIL || stmt->havingClause != NULL ||
		stmt->windowClause != NIL || stmt->sortClause != NIL || stmt->limitCount != NULL || stmt->limitOffset != NULL ||
		stmt->lockingClause != NIL)
		ereport(ERROR,
				(errcode(ERRCODE_SYNTAX_ERROR),
				 errmsg("\"%s\" is not a condition", condition),
				 errdetail("The value must be a single expression, as after WHERE.")));
	return target->val;
}

void
tk_check_filter_syntax(const char *condition, const char *what)
{
	Source		source = {NULL, condition, what};
	ErrorContextCallback callback = {error_context_stack, describe_source, &source};

	error_context_stack = &callback;
	(void) tk_parse_expression(condition);
	error_context_stack = callback.previous;
}

static bool
is_unfit_function(Oid function, void *arg)
{
	return function >= FirstNormalObjectId || func_volatile(function) != PROVOLATILE_IMMUTABLE;
}

static bool
has_users_operator(const Node *node)
{
	ListCell   *lc;

	switch (nodeTag(node))
	{
		case T_OpExpr:
		case T_DistinctExpr:
		case T_NullIfExpr:
			return ((const OpExpr *) node)->opno >= FirstNormalObjectId;
		case T_ScalarArrayOpExpr:
			return ((const ScalarArrayOpExpr *) node)->opno >= FirstNormalObjectId;
		case T_RowCompareExpr:
			foreach(lc, ((const RowCompareExpr *) node)->opnos)
			{
				if (lfirst_oid(lc) >= FirstNormalObjectId)
					return true;
			}
			return false;
		default:
			return false;
	}
}

/* Is the column one that a row in the WAL has? */
static bool
is_stored_column(const Source *source, const Var * column)
{
	char		generated;

	if (column->varattno <= 0)
		return false;
	generated = TupleDescAttr(RelationGetDescr(source->rel), column->varattno - 1)->attgenerated;
	return generated == '\0' || generated == ATTRIBUTE_GENERATED_STORED;
}

/* What a publication can't evaluate of this node; NULL: nothing. */
static const char *
find_unfit_part(Node *node, const Source *source)
{
	switch (nodeTag(node))
	{
		case T_Var:
			if (!is_stored_column(source, (Var *) node))
				return "It has a column that is not stored with the row.";
			break;
		case T_Const:
		case T_FuncExpr:
		case T_OpExpr:
		case T_DistinctExpr:
		case T_NullIfExpr:
		case T_ScalarArrayOpExpr:
		case T_RowCompareExpr:
		case T_BoolExpr:
		case T_RelabelType:
		case T_CollateExpr:
		case T_CaseExpr:
		case T_CaseTestExpr:
		case T_ArrayExpr:
		case T_RowExpr:
		case T_CoalesceExpr:
		case T_MinMaxExpr:
		case T_NullTest:
		case T_BooleanTest:
			break;
		default:
			return "It has more than columns, constants, operators and functions.";
	}
	if (exprType(node) >= FirstNormalObjectId)
		return "It has a value of a type that a user has made, such as an enum.";
	if (has_users_operator(node))
		return "It has an operator that a user has made.";
	if (check_functions_in_node(node, is_unfit_function, NULL))
		return "It has a function that a user has made, or one whose result can change.";
	if (exprCollation(node) >= FirstNormalObjectId || exprInputCollation(node) >= FirstNormalObjectId)
		return "It has a collation that a user has made.";
	return NULL;
}

static bool
check_node(Node *node, void *arg)
{
	const Source *source = (const Source *) arg;
	const char *problem;

	if (node == NULL)
		return false;
	problem = IsA(node, List) ? NULL : find_unfit_part(node, source);
	if (problem != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("a publication can't select rows by \"%s\"", source->condition),
				 errdetail("%s", problem),
				 errhint("Use columns, constants, and PostgreSQL's own types, operators and immutable functions.")));
	return expression_tree_walker(node, TK_WALKER(check_node), arg);
}

/* People try a cast next, which check_node() would refuse without naming the cause. */
static void
refuse_enums(Node *filter, const Source *source)
{
	Oid			relid = RelationGetRelid(source->rel);
	ListCell   *lc;

	foreach(lc, pull_var_clause(filter, 0))
	{
		const		Var *column = lfirst_node(Var, lc);

		if (type_is_enum(getBaseType(column->vartype)))
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("a publication can't select rows by \"%s\"", source->condition),
					 errdetail("PostgreSQL allows no enum in a row filter, not even with a cast."),
					 errhint("Let consumers skip the rows, or use another column. Or rewrite the table%s: "
							 "ALTER TABLE %s ALTER %s TYPE text;", tk_has_relay() ? " at the source" : "",
							 tk_qualified_name(relid), quote_identifier(get_attname(relid, column->varattno, false)))));
	}
}

static Node *
analyse_filter(Source *source)
{
	ParseState *pstate = make_parsestate(NULL);
	ParseNamespaceItem *table;
	Node	   *filter;

	pstate->p_sourcetext = source->condition;
	table = addRangeTableEntryForRelation(pstate, source->rel, AccessShareLock, NULL, false, false);
	addNSItemToQuery(pstate, table, false, true, true);
	filter = transformWhereClause(pstate, tk_parse_expression(source->condition), EXPR_KIND_WHERE, "WHERE");
	assign_expr_collations(pstate, filter);
	refuse_enums(filter, source);
	(void) check_node(filter, source);
	free_parsestate(pstate);
	return filter;
}

Node *
tk_parse_filter(Relation rel, const char *condition, Oid author)
{
	Source		source = {rel, condition, psprintf("table %s", tk_qualified_name(RelationGetRelid(rel)))};
	ErrorContextCallback callback = {error_context_stack, describe_source, &source};
	Oid			user;
	int			security_context;
	int			guc_level;
	Node	   *filter;

	/* The table's owner chooses the types of its columns, and so the CHECK constraints that a constant may run. */
	if (has_privs_of_role(author, rel->rd_rel->relowner))
		author = rel->rd_rel->relowner;

	/* An error needs no care: the end of the transaction, or of a subtransaction, restores user and settings. */
	GetUserIdAndSecContext(&user, &security_context);
	SetUserIdAndSecContext(author, security_context | SECURITY_LOCAL_USERID_CHANGE | SECURITY_RESTRICTED_OPERATION);
	guc_level = NewGUCNestLevel();
	(void) set_config_option("search_path", "pg_catalog, pg_temp", PGC_USERSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, 0, false);
	error_context_stack = &callback;
	filter = analyse_filter(&source);
	error_context_stack = callback.previous;
	AtEOXact_GUC(false, guc_level); /* also what the author's functions have set */
	SetUserIdAndSecContext(user, security_context);
	return filter;
}

List *
tk_columns_of_filter(Oid relid, Node *filter)
{
	Bitmapset  *numbers = NULL;
	List	   *names = NIL;

	pull_varattnos(filter, 1, &numbers);
	for (int i = -1; (i = bms_next_member(numbers, i)) >= 0;)
		names = lappend(names, get_attname(relid, (AttrNumber) (i + FirstLowInvalidHeapAttributeNumber), false));
	return names;
}
