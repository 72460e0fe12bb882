/*
 * repeated_names.c
 *	  Options as the caller has typed them.
 *
 * jsonb keeps only the last value of a repeated name, so a function never gets the first mask of
 * {"mask": {"email": "omit"}, "mask": {"name": "omit"}}.  But a constant knows its place in the statement's text.
 * Inside of a function that place belongs to another text than the client's.  So what is found there counts only if it
 * has the argument's value.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "nodes/primnodes.h"
#include "tcop/pquery.h"
#include "utils/builtins.h"
#include "utils/jsonb.h"

#include "base/process.h"
#include "pipelines/definitions.h"
#include "publishing/repeated_names.h"
#include "records/json/json.h"
#include "tables/table_key.h"

/* Returns the content of '...', or NULL if it has no end. */
static char *
read_quoted(const char *at)
{
	StringInfoData content;

	initStringInfo(&content);
	for (at++; *at != '\0'; at++)
	{
		if (*at == '\'' && *++at != '\'')
			return content.data;
		appendStringInfoChar(&content, *at);
	}
	return NULL;
}

/* Returns the content of $tag$...$tag$, or NULL if it has no end. */
static char *
read_dollar_quoted(const char *at)
{
	const char *content = strchr(at + 1, '$');
	const char *end;

	if (content == NULL)
		return NULL;
	content++;
	end = strstr(content, pnstrdup(at, content - at));
	return end != NULL ? pnstrdup(content, end - content) : NULL;
}

/* Returns the literal at the argument's place in the client's statement, or NULL. */
static char *
find_literal(FunctionCallInfo fcinfo, int argument)
{
	const Node *call = fcinfo->flinfo->fn_expr;
	const char *statement = ActivePortal != NULL ? ActivePortal->sourceText : NULL;
	const Node *value;
	int			location;

	if (statement == NULL || call == NULL || !IsA(call, FuncExpr))
		return NULL;
	value = list_nth(((const FuncExpr *) call)->args, argument);
	location = IsA(value, Const) ? ((const Const *) value)->location : -1;
	if (location < 0 || (size_t) location >= strlen(statement))
		return NULL;
	if (statement[location] == '\'')
		return read_quoted(statement + location);
	return statement[location] == '$' ? read_dollar_quoted(statement + location) : NULL;
}

/*
 * Returns a repeated name, with its quotes, or NULL.  Only the options that can have masks count, and the tables,
 * columns and parts of a rule that they name, for which "all" is true.
 */
static char *
find_repeated_name(TkJson object, bool all)
{
	bool		is_array = tk_json_kind(object) == '[';
	List	   *seen = NIL;
	char	   *repeated = NULL;
	TkJson		inside;
	TkJson		name;
	TkJson		value;

	check_stack_depth();
	if (tk_json_kind(object) != '{' && !is_array)
		return NULL;
	inside = tk_json_inside(object);
	while (is_array && repeated == NULL && tk_json_next(&inside, NULL, &value))
		repeated = find_repeated_name(value, all);
	while (!is_array && repeated == NULL && tk_json_next(&inside, &name, &value))
	{
		char	   *text = pnstrdup(name.at, name.end - name.at);

		if (!all && !tk_json_equals(name, "tables") && !tk_json_equals(name, "mask") &&
			!tk_json_equals(name, "column_rules") && !tk_json_equals(name, "table_rules"))
			continue;
		if (tk_has_column(seen, text))
			return text;
		seen = lappend(seen, text);
		repeated = find_repeated_name(value, !all);
	}
	return repeated;
}

void
tk_check_repeated_names(FunctionCallInfo fcinfo, int argument)
{
	char	   *literal = PG_ARGISNULL(argument) ? NULL : find_literal(fcinfo, argument);
	char	   *utf8;
	char	   *repeated;
	TkJson		options;
	Datum		typed;

	if (literal == NULL)
		return;
	utf8 = tk_to_utf8(literal);
	repeated = tk_json_read(utf8, strlen(utf8), &options) ? find_repeated_name(options, false) : NULL;
	if (repeated == NULL)
		return;
	typed = DirectFunctionCall1(jsonb_in, CStringGetDatum(literal));
	if (DatumGetBool(DirectFunctionCall2(jsonb_eq, typed, PG_GETARG_DATUM(argument))))
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_JSON_OBJECT_KEY_VALUE),
				 errmsg("the options have the name %s twice in one object", tk_shown(repeated)),
				 errdetail("jsonb keeps only the last value of a name, so a mask could be lost."),
				 errhint("Write the name once, with all that belongs to it.")));
}
