/*
 * formulas.c
 *	  Computes the stored generated columns that the stream of a source before version 18 lacks.
 *
 * The description of such a column has its expression as a "formula", in which the source's numbers of columns stand
 * for their names.  Only an expression with the same result on each server becomes one (receiver/describe_formulas.sql).
 *
 * But a formula is data from another server, and the relay evaluates it as a superuser.  So two guards accept only
 * immutable built-in functions of some plain types.  The first one checks the raw parse tree, because the analysis
 * calls the input functions of constants.  The second one checks what the analysis has made of the names.
 */
#include "postgres.h"

#include "access/transam.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "executor/executor.h"
#include "mb/pg_wchar.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "parser/parse_coerce.h"
#include "parser/parse_collate.h"
#include "parser/parse_expr.h"
#include "parser/parse_type.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

#include "base/pg_compat.h"
#include "base/subtransaction.h"
#include "own_catalog/copy_marks.h"
#include "publishing/filter.h"
#include "relay/formulas.h"
#include "relay/rows.h"
#include "relay/settings.h"

#define LIST_COLUMNS \
	"SELECT c ->> 'number', c ->> 'name', c ->> 'formula' FROM kafka.relay_table, " \
	"jsonb_array_elements(description -> 'columns') c WHERE \"table\" = $1::oid AND description @? '$.columns.formula'"

/* The columns of LIST_COLUMNS */
enum
{
	NUMBER, NAME, FORMULA
};

typedef struct Compilation
{
	Oid			copy;
	TkTextRows	columns;
	const char *text;
	TkFormula  *formula;
} Compilation;

typedef struct Evaluation
{
	const TkFormula *formula;
	Datum		value;
	bool		is_null;
} Evaluation;

/* The source offers strings only if it has UTF8, and a function like md5() depends on the encoding. */
static bool
is_plain_type(Oid type)
{
	if (OidIsValid(get_element_type(type)))
		type = get_element_type(type);
	if (type == TEXTOID || type == VARCHAROID || type == BPCHAROID || type == JSONOID || type == JSONBOID)
		return GetDatabaseEncoding() == PG_UTF8;
	return type == BOOLOID || type == INT2OID || type == INT4OID || type == INT8OID || type == FLOAT4OID ||
		type == FLOAT8OID || type == NUMERICOID || type == BYTEAOID || type == UUIDOID || type == DATEOID ||
		type == TIMEOID || type == TIMESTAMPOID || type == TIMESTAMPTZOID || type == INTERVALOID;
}

/* The search_path has only pg_catalog. */
static bool
is_builtin_name(List *name)
{
	return list_length(name) == 1 || (list_length(name) == 2 && strcmp(strVal(linitial(name)), "pg_catalog") == 0);
}

static bool
has_unfit_syntax(Node *node, void *arg)
{
	if (node == NULL)
		return false;
	switch (nodeTag(node))
	{
		case T_TypeName:
			return !is_builtin_name(((TypeName *) node)->names) ||
				!is_plain_type(typenameTypeId(NULL, (TypeName *) node));
		case T_ColumnRef:
			return list_length(((ColumnRef *) node)->fields) != 1 ||
				!IsA(linitial(((ColumnRef *) node)->fields), String);
		case T_FuncCall:
			if (!is_builtin_name(((FuncCall *) node)->funcname))
				return true;
			break;
		case T_A_Expr:
			if (!is_builtin_name(((A_Expr *) node)->name))
				return true;
			break;
		case T_A_ArrayExpr:
		case T_A_Const:
		case T_BoolExpr:
		case T_BooleanTest:
		case T_CaseExpr:
		case T_CoalesceExpr:
		case T_CollateClause:
		case T_List:
		case T_MinMaxExpr:
		case T_NullTest:
		case T_TypeCast:
			break;
		default:
			return true;
	}
	return raw_expression_tree_walker(node, TK_WALKER(has_unfit_syntax), arg);
}

static bool
is_unfit_function(Oid function, void *arg)
{
	return function >= FirstGenbkiObjectId || func_volatile(function) != PROVOLATILE_IMMUTABLE;
}

static bool
has_unfit_node(Node *node, void *arg)
{
	if (node == NULL)
		return false;
	switch (nodeTag(node))
	{
		case T_ArrayCoerceExpr:
		case T_ArrayExpr:
		case T_BoolExpr:
		case T_BooleanTest:
		case T_CaseExpr:
		case T_CaseTestExpr:
		case T_CoalesceExpr:
		case T_CoerceViaIO:
		case T_CollateExpr:
		case T_Const:
		case T_DistinctExpr:
		case T_FuncExpr:
		case T_MinMaxExpr:
		case T_NullIfExpr:
		case T_NullTest:
		case T_OpExpr:
		case T_Param:
		case T_RelabelType:
		case T_ScalarArrayOpExpr:
			if (!is_plain_type(exprType(node)) || check_functions_in_node(node, is_unfit_function, NULL))
				return true;
			break;
		case T_List:
			break;
		default:
			return true;
	}
	return expression_tree_walker(node, TK_WALKER(has_unfit_node), arg);
}

/* The source offers a function that depends on its collation only if that is C. */
static bool
force_collation(Node *node, void *arg)
{
	if (node == NULL)
		return false;
	exprSetInputCollation(node, C_COLLATION_OID);
	return expression_tree_walker(node, TK_WALKER(force_collation), arg);
}

/* Makes a reference to a column the parameter that has the column's number in the copy. */
static Node *
resolve_input(ParseState *parser, ColumnRef *reference)
{
	const Compilation *compilation = (const Compilation *) parser->p_ref_hook_state;
	Param	   *input = makeNode(Param);

	for (int i = 0; i < compilation->columns.nrows; i++)
	{
		if (tk_text_at(compilation->columns, i, FORMULA) == NULL &&
			strcmp(tk_text_at(compilation->columns, i, NUMBER), strVal(linitial(reference->fields))) == 0)
			input->paramid = get_attnum(compilation->copy, tk_text_at(compilation->columns, i, NAME));
	}
	if (input->paramid <= 0)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_COLUMN),
				 errmsg("the copy lacks an input of a generated column")));
	input->paramkind = PARAM_EXTERN;
	input->location = -1;
	get_atttypetypmodcoll(compilation->copy, (AttrNumber) input->paramid, &input->paramtype, &input->paramtypmod,
						  &input->paramcollid);
	compilation->formula->inputs = list_append_unique_int(compilation->formula->inputs, input->paramid);
	return (Node *) input;
}

/* Returns the expression with the type of its column, or NULL if a guard refuses it. */
static Node *
analyze_formula(Compilation *compilation)
{
	ParseState *parser = make_parsestate(NULL);
	Node	   *tree = tk_parse_expression(compilation->text);
	Oid			type;
	int32		typmod;
	Oid			collation;

	get_atttypetypmodcoll(compilation->copy, compilation->formula->column, &type, &typmod, &collation);
	if (!is_plain_type(type) || has_unfit_syntax(tree, NULL))
		return NULL;
	parser->p_pre_columnref_hook = resolve_input;
	parser->p_ref_hook_state = compilation;
	tree = transformExpr(parser, tree, EXPR_KIND_GENERATED_COLUMN);
	tree = coerce_to_target_type(parser, tree, exprType(tree), type, typmod, COERCION_ASSIGNMENT, COERCE_IMPLICIT_CAST,
								 -1);
	if (tree == NULL || has_unfit_node(tree, NULL))
		return NULL;
	assign_expr_collations(parser, tree);
	(void) force_collation(tree, NULL);
	return tree;
}

/* Returns false to roll the subtransaction back, which restores the settings. */
static bool
compile_formula(void *arg)
{
	Compilation *compilation = (Compilation *) arg;
	Node	   *tree;

	(void) tk_pin_formats();
	(void) set_config_option("standard_conforming_strings", "on", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0,
							 false);
	(void) set_config_option("transform_null_equals", "off", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0,
							 false);
	if ((tree = analyze_formula(compilation)) != NULL)
		compilation->formula->state = ExecInitExpr(expression_planner((Expr *) tree), NULL);
	return false;
}

static ExprContext *
make_context(Oid copy, const List *inputs)
{
	ExprContext *context = CreateStandaloneExprContext();
	int			highest = 0;
	const ListCell *lc;

	foreach(lc, inputs)
		highest = Max(highest, lfirst_int(lc));
	context->ecxt_param_list_info = makeParamList(highest);
	memset(context->ecxt_param_list_info->params, 0, highest * sizeof(ParamExternData));
	foreach(lc, inputs)
		context->ecxt_param_list_info->params[lfirst_int(lc) - 1].ptype = get_atttype(copy, lfirst_int(lc));
	return context;
}

List *
tk_load_formulas(Oid copy)
{
	Compilation compilation = {.copy = copy};
	List	   *formulas = NIL;

	if (tk_list_copied_generated(copy) == NIL)
		return NIL;
	compilation.columns = tk_relay_query(LIST_COLUMNS, TK_ARGS(psprintf("%u", copy)));
	for (int i = 0; i < compilation.columns.nrows; i++)
	{
		AttrNumber	column = get_attnum(copy, tk_text_at(compilation.columns, i, NAME));

		compilation.text = tk_text_at(compilation.columns, i, FORMULA);
		if (compilation.text == NULL || column <= 0)
			continue;
		compilation.formula = palloc0(sizeof(TkFormula));
		compilation.formula->column = column;
		(void) tk_try_subtransaction(compile_formula, &compilation);
		compilation.formula->context = make_context(copy, compilation.formula->inputs);
		formulas = lappend(formulas, compilation.formula);
	}
	return formulas;
}

/* Returns false to roll the subtransaction back, because its commit would end the present command (tap/direct.c). */
static bool
evaluate_formula(void *arg)
{
	Evaluation *evaluation = (Evaluation *) arg;

	evaluation->value = ExecEvalExpr(evaluation->formula->state, evaluation->formula->context, &evaluation->is_null);
	return false;
}

/* The error isn't logged, because it may quote a hidden value. */
bool
tk_compute_column(const TkFormula *formula, Datum *values, bool *nulls)
{
	Evaluation	evaluation = {.formula = formula};
	const ListCell *lc;

	foreach(lc, formula->inputs)
	{
		ParamExternData *input = &formula->context->ecxt_param_list_info->params[lfirst_int(lc) - 1];

		input->value = values[lfirst_int(lc) - 1];
		input->isnull = nulls[lfirst_int(lc) - 1];
	}
	if (formula->state == NULL || tk_try_subtransaction(evaluate_formula, &evaluation) != NULL)
		return false;
	values[formula->column - 1] = evaluation.value;
	nulls[formula->column - 1] = evaluation.is_null;
	return true;
}
