/*
 * patterns.c
 *	  The options "include", "exclude" and "column_rules": see patterns.h.
 *
 * A list may name thousands of tables, and PostgreSQL keeps only 32 compiled expressions.  So the patterns of an option
 * are joined into one.  The collation "C" gives the same answers on every server.
 */
#include "postgres.h"

#include "access/transam.h"
#include "catalog/namespace.h"
#include "catalog/pg_collation.h"
#include "lib/stringinfo.h"
#include "regex/regex.h"
#include "utils/builtins.h"
#include "utils/formatting.h"
#include "utils/lsyscache.h"

#include "options/patterns.h"

#define REPACK_SCHEMA "repack"
#define PLAIN_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"

/* PostgreSQL calls an expression of about 200 kB too complex.  Our own functions take groups apart by recursion. */
#define MAX_PATTERN_BYTES (128 * 1024)
#define MAX_PATTERN_DEPTH 30

/* From this length on it pays to match without REG_ICASE. */
#define LONG_EXPRESSION 2000

text *
tk_join_patterns(const List *patterns)
{
	StringInfoData joined;
	text	   *result;
	const ListCell *lc;

	initStringInfo(&joined);
	foreach(lc, patterns)
		appendStringInfo(&joined, "%s%s", joined.len == 0 ? "^(?:" : "|", (const char *) lfirst(lc));
	appendStringInfoString(&joined, ")$");
	result = cstring_to_text_with_len(joined.data, joined.len);
	pfree(joined.data);
	return result;
}

/* Returns the expression in lower case, or NULL if it has brackets, escapes or flags that would then mean otherwise. */
static text *
lower_expression(const text *expression)
{
	char	   *pattern = text_to_cstring(expression);
	bool		is_plain = pattern[0] == '^';
	text	   *lowered;

	for (char *c = pattern; is_plain && *c != '\0'; c++)
	{
		if (*c == '[')
			is_plain = strncmp(c, "[.]", 3) == 0 || strncmp(c, "[0-9]", 5) == 0;
		else if (*c == '\\')
			is_plain = *++c != '\0' && strchr(".-_$dw", *c) != NULL;
		else
			*c = (char) pg_ascii_tolower(*c);
	}
	lowered = is_plain ? cstring_to_text(pattern) : NULL;
	pfree(pattern);
	return lowered;
}

/* With REG_ICASE the time to compile grows with the square of the length, to 3 s for a list of 2,000 tables. */
bool
tk_text_matches(text *expression, const char *name)
{
	text	   *lowered = VARSIZE_ANY_EXHDR(expression) >= LONG_EXPRESSION ? lower_expression(expression) : NULL;
	int			length = (int) strlen(name);
	char	   *lowered_name;
	bool		matches;

	if (lowered == NULL)
		return RE_compile_and_execute(expression, unconstify(char *, name), length, REG_ADVANCED | REG_ICASE,
									  C_COLLATION_OID, 0, NULL);
	lowered_name = asc_tolower(name, length);
	matches = RE_compile_and_execute(lowered, lowered_name, length, REG_ADVANCED, C_COLLATION_OID, 0, NULL);
	pfree(lowered_name);
	pfree(lowered);
	return matches;
}

bool
tk_has_back_reference(const char *pattern)
{
	for (const char *c = pattern; *c != '\0'; c++)
	{
		if (*c != '\\' || c[1] == '\0')
			continue;
		c++;
		if (*c >= '1' && *c <= '9')
			return true;
	}
	return false;
}

/*
 * Returns the regular expression for a list with a shell's wildcards, such as "*.email, *.phone".  It is escaped
 * for double quotes, which JSON and YAML read alike.
 */
static char *
translate_wildcards(const char *pattern)
{
	StringInfo	result = makeStringInfo();

	for (const char *c = pattern; *c != '\0'; c++)
	{
		const char *last = c > pattern ? c - 1 : "|";

		if (*c == '*' && strchr(".)]", *last) == NULL)
			appendStringInfoString(result, ".*");
		else if (*c == '.' && *last != '[' && c[1] != '*')
			appendStringInfoString(result, "[.]");
		else if (*c == '\\')
			appendStringInfoString(result, c[1] == '.' ? "" : "\\\\");
		else if (*c == ',' || *c == ';')
			appendStringInfoChar(result, '|');
		else if (strchr(" \t\r\n\"", *c) == NULL)
			appendStringInfoChar(result, *c);
	}
	return result->data;
}

typedef struct PatternPlace
{
	const char *description;
	const char *pattern;
} PatternPlace;

static void
describe_pattern(void *arg)
{
	const PatternPlace *place = (const PatternPlace *) arg;

	errcontext("%s", place->description);
	if (place->pattern[0] == '*' || strstr(place->pattern, "|*") != NULL || strstr(place->pattern, "(*") != NULL)
		errhint("Perhaps you meant \"%s\".", translate_wildcards(place->pattern));
}

/* Returns how deeply the groups of a pattern are nested.  A parenthesis in brackets opens none. */
static int
measure_depth(const char *pattern)
{
	int			depth = 0;
	int			deepest = 0;

	for (const char *c = pattern; *c != '\0'; c++)
	{
		if (*c == '\\' && c[1] != '\0')
			c++;
		else if (*c == '[')
			c += strcspn(c, "]") - 1;
		else
			depth += (*c == '(') - (*c == ')');
		deepest = Max(deepest, depth);
	}
	return deepest;
}

static void
check_limits(const List *patterns, const char *option, const char *what)
{
	size_t		bytes = 0;
	const ListCell *lc;

	foreach(lc, patterns)
	{
		bytes += strlen(lfirst(lc)) + (foreach_current_index(lc) > 0);
		if (bytes > MAX_PATTERN_BYTES)
			ereport(ERROR,
					(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
					 errmsg("the patterns in option \"%s\" of %s have more than %d kB", option, what,
							MAX_PATTERN_BYTES / 1024),
					 errhint("Match many names by one pattern, such as \"public[.]orders_.*\".")));
		if (measure_depth(lfirst(lc)) > MAX_PATTERN_DEPTH)
			ereport(ERROR,
					(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
					 errmsg("a pattern in option \"%s\" of %s has more than %d levels of parentheses", option, what,
							MAX_PATTERN_DEPTH),
					 errhint("Write alternatives side by side, as in \"a|b|c\".")));
	}
}

void
tk_check_patterns(const List *patterns, const char *option, const char *what)
{
	PatternPlace place = {"", ""};
	ErrorContextCallback callback = {error_context_stack, describe_pattern, (void *) &place};
	char		nothing[] = "";
	const ListCell *lc;

	if (patterns == NIL)
		return;
	check_limits(patterns, option, what);
	error_context_stack = &callback;
	foreach(lc, patterns)
	{
		char	   *pattern = (char *) lfirst(lc);

		place.pattern = pattern;
		place.description = psprintf("pattern \"%s\" in option \"%s\" of %s", pattern, option, what);

		/* In the joined expression its number would mean a group of another pattern. */
		if (tk_has_back_reference(pattern))
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_REGULAR_EXPRESSION),
					 errmsg("a pattern for tables can't have back references")));

		/* Alone it shows whether its parentheses are balanced, and joined whether it can stand in a group. */
		(void) RE_compile_and_execute(cstring_to_text(pattern), nothing, 0, REG_ADVANCED, C_COLLATION_OID, 0, NULL);
		(void) tk_text_matches(tk_join_patterns(list_make1(pattern)), nothing);
	}
	place.description = psprintf("option \"%s\" of %s", option, what);
	(void) tk_text_matches(tk_join_patterns(patterns), nothing);
	error_context_stack = callback.previous;
}

bool
tk_name_matches(text *expression, const char *schema, const char *table)
{
	char		name[2 * NAMEDATALEN];

	if (expression == NULL)
		return false;
	snprintf(name, sizeof(name), "%s.%s", schema, table);
	return tk_text_matches(expression, name);
}

bool
tk_table_matches(text *expression, Oid relid)
{
	char	   *table = expression != NULL ? get_rel_name(relid) : NULL;
	char	   *schema = table != NULL ? get_namespace_name(get_rel_namespace(relid)) : NULL;

	return schema != NULL && tk_name_matches(expression, schema, table);
}

/* pg_repack copies the rows and changes of a table into two others, which it names after the OID of that one. */
static bool
is_work_table(const char *schema, const char *table)
{
	const char *number = strchr(table, '_');
	char	   *end;

	return strcmp(schema, REPACK_SCHEMA) == 0 && (strncmp(table, "table_", 6) == 0 || strncmp(table, "log_", 4) == 0) &&
		strtoul(number + 1, &end, 10) >= FirstNormalObjectId && *end == '\0';
}

bool
tk_selects_name(const TkPatterns *patterns, const char *schema, const char *table)
{
	return (patterns->include == NULL || tk_name_matches(patterns->include, schema, table)) &&
		!tk_name_matches(patterns->exclude, schema, table) && !is_work_table(schema, table);
}

bool
tk_selects_table(const TkPatterns *patterns, Oid relid)
{
	char	   *table = get_rel_name(relid);
	char	   *schema = table != NULL ? get_namespace_name(get_rel_namespace(relid)) : NULL;

	return schema != NULL ? tk_selects_name(patterns, schema, table) : patterns->include == NULL;
}

/*
 * Rules can't be joined, because the first match decides, and there may be one for each table.  Most begin with
 * their table's name, as public\.orders\.(id|total) does.  This compares such a beginning without compiling.
 */
bool
tk_rule_may_match(const TkColumnRule *rule, const char *table)
{
	const char *rest = rule->pattern;
	bool		differs = false;
	bool		last_differs = false;	/* a quantifier may follow, so the last character doesn't count */

	for (;;)
	{
		int			dot = strncmp(rest, "\\.", 2) == 0 ? 2 : strncmp(rest, "[.]", 3) == 0 ? 3 : 0;
		bool		is_any = *rest == '.' && !IS_HIGHBIT_SET(*table);

		if (dot == 0 && !is_any && (*rest == '\0' || strchr(PLAIN_CHARACTERS, *rest) == NULL))
			break;
		differs |= last_differs;
		last_differs = *table != '\0' && pg_ascii_tolower(*table++) != pg_ascii_tolower(dot > 0 ? '.' : *rest) &&
			!is_any;
		rest += Max(dot, 1);
	}

	/* An alternative may begin differently, unless it is one of the words in a group. */
	if (*rest == '(')
		rest += 1 + strspn(rest + 1, PLAIN_CHARACTERS "|");
	return !differs || strchr(rest, '|') != NULL;
}

const TkTableRule *
tk_match_table_rules(const List *rules, const char *schema, const char *table)
{
	const char *name = psprintf("%s.%s", schema, table);
	const ListCell *lc;

	foreach(lc, rules)
	{
		TkColumnRule beginning = {.pattern = ((const TkTableRule *) lfirst(lc))->pattern};

		if (tk_rule_may_match(&beginning, name) &&
			tk_text_matches(tk_join_patterns(list_make1(beginning.pattern)), name))
			return lfirst(lc);
	}
	return NULL;
}

bool
tk_rule_matches(const TkColumnRule *rule, const char *table, const char *column)
{
	char	   *anchored = psprintf("^(?:%s)$", rule->pattern);
	text	   *expression = cstring_to_text(anchored);
	char		name[3 * NAMEDATALEN];
	bool		matches;

	snprintf(name, sizeof(name), "%s.%s", table, column);
	matches = tk_text_matches(expression, name);
	pfree(expression);
	pfree(anchored);
	return matches;
}
