/*
 * patterns.h
 *	  The options "include" and "exclude": which tables they select.  The same for columns and "column_rules".
 *
 * A pattern is a regular expression that must match the whole of "schema.table", without quotes and regardless of the
 * case of ASCII letters.  No function here reads anything but the catalog caches, so decoding can call them.
 */
#ifndef TK_PATTERNS_H
#define TK_PATTERNS_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "utils/jsonb.h"

#include "records/value/mask.h"

/* Each option as one regular expression; NULL: it isn't set. */
typedef struct TkPatterns
{
	text	   *include;
	text	   *exclude;
} TkPatterns;

/* An element of the option column_rules */
typedef struct TkColumnRule
{
	char	   *pattern;
	const TkMask *mask;			/* NULL: "none".  Its text is in UTF-8, and it has no column. */
} TkColumnRule;

/* An element of the option table_rules */
typedef struct TkTableRule
{
	char	   *pattern;
	Jsonb	   *options;		/* of a table; null stands for the default */
} TkTableRule;

/* Returns one expression that matches what any of these (char *) does. */
extern text *tk_join_patterns(const List *patterns);

/* Does such an expression match the text?  This needs no transaction. */
extern bool tk_text_matches(text *expression, const char *name);

extern bool tk_has_back_reference(const char *pattern);

/* Raises an error if one of them is invalid.  option, what: for the message. */
extern void tk_check_patterns(const List *patterns, const char *option, const char *what);

static inline bool
tk_has_patterns(const TkPatterns *patterns)
{
	return patterns->include != NULL || patterns->exclude != NULL;
}

/* Does the expression match?  NULL matches nothing. */
extern bool tk_name_matches(text *expression, const char *schema, const char *table);
extern bool tk_table_matches(text *expression, Oid relid);

/* Does the table pass both options?  Without "include" all tables pass that one.  Those of pg_repack never pass. */
extern bool tk_selects_name(const TkPatterns *patterns, const char *schema, const char *table);
extern bool tk_selects_table(const TkPatterns *patterns, Oid relid);

/* Does the rule match the column of a table, given as "schema.table"?  The first function is a cheap filter. */
extern bool tk_rule_may_match(const TkColumnRule *rule, const char *table);
extern bool tk_rule_matches(const TkColumnRule *rule, const char *table, const char *column);

/* Returns the first TkTableRule that matches, or NULL. */
extern const TkTableRule *tk_match_table_rules(const List *rules, const char *schema, const char *table);

#endif							/* TK_PATTERNS_H */
