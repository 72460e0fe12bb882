/*
 * java_regex.h
 *	  Translates regular expressions of Java into those of PostgreSQL.
 *
 * Most constructs are the same in both.  Some are spelled differently, and some look alike but mean something else,
 * such as \b and nested brackets.  So only known constructs pass.
 */
#ifndef TK_JAVA_REGEX_H
#define TK_JAVA_REGEX_H

#include "postgres.h"

#include "nodes/pg_list.h"

#define TK_TOPIC_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

typedef enum TkRegexUse
{
	TK_REGEX_TOPIC,				/* the case of letters matters */
	TK_REGEX_NAME,				/* it doesn't */
	TK_REGEX_SCHEMA				/* likewise, and the name ends at the dot of "schema.table" */
} TkRegexUse;

typedef struct TkRegex
{
	char	   *pattern;		/* PostgreSQL's */
	List	   *groups;			/* of char *: the name of each capturing group, or "" */
	bool		literal;		/* it has only ordinary characters and dots, and so is meant as one name */
	char	   *stem;			/* what is before a final .* that takes any end of a name; NULL: there is none */
	bool		ambiguous;		/* Java may find another match in a text than PostgreSQL, or other groups */
} TkRegex;

/* Returns NULL, or what keeps the expression from being translated. */
extern const char *tk_translate_regex(const char *java, TkRegexUse use, TkRegex *regex);

/* Splits a list of expressions at commas without a backslash, as Debezium does.  Returns a List of char *. */
extern List *tk_split_regexes(const char *list);

/* Returns the pattern that matches only this text. */
extern char *tk_quote_regex(const char *string);

/* Does a pattern of PostgreSQL match the whole name, in any case of its letters? */
extern bool tk_match_name(const char *pattern, const char *name);

/* Returns the whole topic and the text of each group (char *), or NIL if the expression doesn't match all of it. */
extern List *tk_match_topic(const TkRegex *regex, const char *topic);

/*
 * Translates a replacement with $1 and ${name} into one with \1 and \&, as the option topic_rules has it.  Returns
 * NULL, or the problem.
 */
extern const char *tk_translate_replacement(const char *java, const TkRegex *regex, char **replacement);

/* Fills such a replacement with what tk_match_topic() has returned. */
extern char *tk_fill_replacement(const char *replacement, const List *texts);

#endif							/* TK_JAVA_REGEX_H */
