/*
 * filter_text.c
 *	  Lets the text of the table option "where" follow RENAME COLUMN.
 *
 *	SELECT kafka.set_table('shop', 'users', '{"where": "lower(land) = ''de''"}');
 *	ALTER TABLE users RENAME land TO country;	-- the option is now: lower(country) = 'de'
 *
 * A publication's row filter knows its columns by number.  But the text is parsed again when the table returns to the
 * pipeline, or when another table inherits its options.  By then the old name may be that of another column.
 *
 * Only PostgreSQL's raw parser and scanner read the text here, because analysing it could run its author's code.
 */
#include "postgres.h"

#include "nodes/nodeFuncs.h"
#include "parser/scanner.h"
#include "utils/builtins.h"

#include "base/pg_compat.h"
#include "base/subtransaction.h"
#include "publishing/filter.h"
#include "publishing/filter_text.h"
#include "tables/table_key.h"

typedef struct ColumnRenaming
{
	const char *condition;
	const char *old_name;		/* NULL stands for any name */
	const char *new_name;
	List	   *references;		/* each ColumnRef of the condition that ends with the old name */
	StringInfoData result;
} ColumnRenaming;

static bool
collect_references(Node *node, void *arg)
{
	ColumnRenaming *renaming = (ColumnRenaming *) arg;

	if (node != NULL && IsA(node, ColumnRef))
	{
		Node	   *name = llast(castNode(ColumnRef, node)->fields);

		if (IsA(name, String) && (renaming->old_name == NULL || strcmp(strVal(name), renaming->old_name) == 0))
			renaming->references = lappend(renaming->references, node);
	}
	return raw_expression_tree_walker(node, TK_WALKER(collect_references), arg);
}

static bool
find_references(void *renaming)
{
	(void) collect_references(tk_parse_expression(((ColumnRenaming *) renaming)->condition), renaming);
	return true;
}

/* Returns the number of tokens in the reference that begins at this location, such as 3 for users.land, or 0. */
static int
count_tokens(const List *references, int location)
{
	const ListCell *lc;

	foreach(lc, references)
	{
		if (lfirst_node(ColumnRef, lc)->location == location)
			return 2 * list_length(lfirst_node(ColumnRef, lc)->fields) - 1;
	}
	return 0;
}

/* A quoted name stays quoted, because it may touch its neighbours, as in NOT"hidden". */
static void
append_name(StringInfo text, const char *name, bool was_quoted)
{
	const char *identifier = quote_identifier(name);

	appendStringInfo(text, was_quoted && identifier[0] != '"' ? "\"%s\"" : "%s", identifier);
}

static bool
replace_references(void *arg)
{
	ColumnRenaming *renaming = (ColumnRenaming *) arg;
	core_yy_extra_type state;
	core_yyscan_t scanner;
	core_YYSTYPE value;
	int			location;
	int			copied = 0;
	int			tokens_left = 0;

	(void) find_references(renaming);
	scanner = scanner_init(renaming->condition, &state, &ScanKeywords, ScanKeywordTokens);
	while (core_yylex(&value, &location, scanner) != 0)
	{
		tokens_left = tokens_left > 1 ? tokens_left - 1 : count_tokens(renaming->references, location);
		if (tokens_left != 1)
			continue;
		appendBinaryStringInfo(&renaming->result, renaming->condition + copied, location - copied);

		/* The scanner has put a zero byte after the token. */
		copied = location + (int) strlen(state.scanbuf + location);
		append_name(&renaming->result, renaming->new_name, renaming->condition[copied - 1] == '"');
	}
	scanner_finish(scanner);
	appendStringInfoString(&renaming->result, renaming->condition + copied);
	(void) tk_parse_expression(renaming->result.data);
	return true;
}

/* An error must not fail the user's RENAME.  The session's standard_conforming_strings can cause one. */
char *
tk_rename_filter_column(const char *condition, const char *old_name, const char *new_name)
{
	ColumnRenaming renaming = {.condition = condition,.old_name = old_name,.new_name = new_name};

	initStringInfo(&renaming.result);
	if (tk_try_subtransaction(replace_references, &renaming) != NULL || renaming.references == NIL)
		return NULL;
	return renaming.result.data;
}

List *
tk_list_filter_names(const char *condition)
{
	ColumnRenaming search = {.condition = condition};
	List	   *names = NIL;
	ListCell   *lc;

	if (tk_try_subtransaction(find_references, &search) != NULL)
		return NIL;
	foreach(lc, search.references)
		names = lappend(names, strVal(llast(lfirst_node(ColumnRef, lc)->fields)));
	return names;
}

bool
tk_is_renamed_filter(const char *old_condition, const List *old_columns, const char *condition, const List *columns)
{
	List	   *old_names = tk_list_filter_names(old_condition);
	List	   *names = tk_list_filter_names(condition);
	const char *text = old_condition;
	ListCell   *before;
	ListCell   *after;

	forboth(before, old_names, after, names)
	{
		const char *renamed = NULL;

		if (!tk_has_column(columns, lfirst(before)) && !tk_has_column(old_columns, lfirst(after)))
			renamed = tk_rename_filter_column(text, lfirst(before), lfirst(after));
		if (renamed != NULL)
			text = renamed;
	}
	return strcmp(text, condition) == 0;
}
