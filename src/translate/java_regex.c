/*
 * java_regex.c
 *	  Translates regular expressions of Java into those of PostgreSQL: see java_regex.h.
 */
#include "postgres.h"

#include "catalog/pg_collation.h"
#include "common/string.h"
#include "lib/stringinfo.h"
#include "regex/regex.h"
#include "utils/builtins.h"

#include "base/subtransaction.h"
#include "options/patterns.h"
#include "translate/config.h"
#include "translate/java_regex.h"

#define DIGITS "0123456789"
#define ALPHANUMERIC "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ" DIGITS
#define WORD ALPHANUMERIC "_-"
#define SPECIAL "\\.[]{}()*+?^$|"
#define CLASS_ESCAPES "dDsSwW"
#define CHARACTER_ESCAPES "tnrf"

/* The options take 30 levels, and the translation adds some. */
#define MAX_DEPTH 25

typedef struct Scanner
{
	const char *start;
	const char *at;
	TkRegexUse	use;
	TkRegex    *regex;
	StringInfoData out;
	int			depth;			/* of parentheses */
	int			lookaround;		/* the depth of the outermost lookahead or lookbehind; 0: there is none */
	bool		lazy;			/* there was a lazy quantifier */
	const char *compared_to;	/* the end of the last group whose words were compared */
	bool		conditional;	/* there was a construct that may look ahead, or a bar outside of groups */
} Scanner;

static bool
is_one_of(char c, const char *set)
{
	return c != '\0' && strchr(set, c) != NULL;
}

static void
copy(Scanner *s, size_t length)
{
	appendBinaryStringInfo(&s->out, s->at, (int) length);
	s->at += length;
}

static void
replace(Scanner *s, size_t length, const char *replacement)
{
	appendStringInfoString(&s->out, replacement);
	s->at += length;
}

static const char *
end_anchor(const Scanner *s)
{
	return s->use == TK_REGEX_SCHEMA ? "(?=\\.)" : "$";
}

char *
tk_quote_regex(const char *string)
{
	StringInfoData quoted;

	initStringInfo(&quoted);
	for (const char *c = string; *c != '\0'; c++)
	{
		if (is_one_of(*c, SPECIAL))
			appendStringInfoChar(&quoted, '\\');
		appendStringInfoChar(&quoted, *c);
	}
	return quoted.data;
}

/* The escapes that are the same in both languages, also in brackets */
static const char *
scan_common_escape(Scanner *s)
{
	char		c = s->at[1];

	if (c == '\0')
		return "it ends with a backslash";
	if (IS_HIGHBIT_SET(c))
		s->at++;
	else if (is_one_of(c, CLASS_ESCAPES CHARACTER_ESCAPES) || !is_one_of(c, ALPHANUMERIC))
		copy(s, 2);
	else
		return psprintf("it has the escape \\%c", c);
	return NULL;
}

static const char *
scan_escape(Scanner *s)
{
	const char *end;

	if (is_one_of(s->at[1], CLASS_ESCAPES))
		s->regex->literal = false;
	switch (s->at[1])
	{
		case 'Q':
			end = strstr(s->at + 2, "\\E");
			s->at += 2;
			if (end != NULL)
				replace(s, end - s->at + 2, tk_quote_regex(pnstrdup(s->at, end - s->at)));
			else
				replace(s, strlen(s->at), tk_quote_regex(s->at));
			return NULL;
		case 'A':
			replace(s, 2, "^");
			return NULL;
		case 'z':
		case 'Z':
			replace(s, 2, end_anchor(s));
			return NULL;
		case 'b':
			replace(s, 2, "\\y");
			return NULL;
		case 'B':
			replace(s, 2, "\\Y");
			return NULL;
		default:
			return scan_common_escape(s);
	}
}

static const char *
scan_brackets(Scanner *s)
{
	const char *problem = NULL;

	copy(s, s->at[1] == '^' ? 2 : 1);
	if (*s->at == ']')
		copy(s, 1);
	while (problem == NULL && *s->at != ']')
	{
		if (*s->at == '\0')
			problem = "a bracket is not closed";
		else if (*s->at == '[' || strncmp(s->at, "&&", 2) == 0)
			problem = "it has a union or intersection of character classes";
		else if (*s->at != '\\')
			copy(s, 1);
		else if (is_one_of(s->at[1], CLASS_ESCAPES) && s->at[2] == '-')
		{
			/* For PostgreSQL this would be a range. */
			copy(s, 2);
			replace(s, 1, "\\-");
		}
		else
			problem = scan_common_escape(s);
	}
	if (problem == NULL)
		copy(s, 1);
	return problem;
}

static const char *
scan_group(Scanner *s)
{
	static const char *const lookarounds[] = {"(?=", "(?!", "(?<=", "(?<!"};
	size_t		length = 1;
	char	   *name = "";

	if (++s->depth > MAX_DEPTH)
		return psprintf("it has more than %d levels of parentheses", MAX_DEPTH);
	for (size_t i = 0; i < lengthof(lookarounds); i++)
	{
		if (strncmp(s->at, lookarounds[i], strlen(lookarounds[i])) != 0)
			continue;
		if (s->lookaround == 0)
			s->lookaround = s->depth;
		copy(s, strlen(lookarounds[i]));
		return NULL;
	}
	if (strncmp(s->at, "(?:", 3) == 0)
	{
		copy(s, 3);
		return NULL;
	}
	if (strncmp(s->at, "(?<", 3) == 0)
	{
		name = pnstrdup(s->at + 3, strspn(s->at + 3, ALPHANUMERIC));
		length = strlen("(?<>") + strlen(name);
	}
	if (s->at[1] == '?' && (*name == '\0' || s->at[length - 1] != '>'))
		return "it has flags or an atomic group";

	/* PostgreSQL doesn't count such a group, so later ones would have other numbers. */
	if (s->lookaround > 0 && s->use == TK_REGEX_TOPIC)
		return "it has a capturing group in a lookahead or lookbehind";
	s->regex->groups = lappend(s->regex->groups, name);
	replace(s, length, "(");
	return NULL;
}

static const char *
scan_group_end(Scanner *s)
{
	if (s->depth == 0)
		return "its parentheses are not balanced";
	if (s->lookaround == s->depth)
		s->lookaround = 0;
	s->depth--;
	copy(s, 1);
	s->regex->ambiguous |= is_one_of(*s->at, "*+{");
	return NULL;
}

static const char *
scan_quantifier(Scanner *s)
{
	size_t		length = 1;

	if (*s->at == '{')
	{
		length += strspn(s->at + 1, DIGITS ",") + 1;
		if (!is_one_of(s->at[1], DIGITS) || s->at[length - 1] != '}')
			return "a brace begins no quantifier";
	}
	copy(s, length);
	if (*s->at == '+')
		return "it has a possessive quantifier";
	if (*s->at == '?')
	{
		s->lazy = true;
		copy(s, 1);
	}
	return NULL;
}

/* Orders words by their text, and equal ones by their place. */
static int
compare_words(const ListCell *a, const ListCell *b)
{
	const char *first = lfirst(a);
	const char *second = lfirst(b);
	int			order = strcmp(first, second);

	return order != 0 ? order : (first > second) - (first < second);
}

/*
 * Does a word begin a later one?  The words point into one string.  After sorting, a word's beginnings are on a stack.
 * Each of these stands later in the string than the one above it, so only the top needs a comparison.
 */
static bool
begins_later_word(List *words)
{
	List	   *beginnings = NIL;
	ListCell   *lc;

	list_sort(words, compare_words);
	foreach(lc, words)
	{
		char	   *word = lfirst(lc);

		while (beginnings != NIL && strncmp(word, llast(beginnings), strlen(llast(beginnings))) != 0)
			beginnings = list_delete_last(beginnings);
		if (beginnings != NIL && (char *) llast(beginnings) < word)
			return true;
		beginnings = lappend(beginnings, word);
	}
	return false;
}

/*
 * Java takes the first alternative that fits, and PostgreSQL the longest.  That is the same one in a group of words of
 * which none begins a later one.  The scanner stands at the bar after an alternative.  The group's first bar decides
 * for all others.
 */
static bool
is_clear_alternative(Scanner *s)
{
	const char *word = s->at;
	List	   *words = NIL;

	if (s->compared_to != NULL && s->at < s->compared_to)
		return true;
	s->compared_to = s->at + strspn(s->at, WORD "|");
	while (word > s->start && is_one_of(word[-1], WORD))
		word--;
	if (word == s->start || !is_one_of(word[-1], "(|:>") || *s->compared_to != ')')
		return false;
	for (char *rest = pnstrdup(word, s->compared_to - word); rest != NULL;)
		words = lappend(words, strsep(&rest, "|"));
	return !begins_later_word(words);
}

/* Notes the stem if the rest of the expression takes any text, and nothing before it can depend on that text. */
static void
note_stem(Scanner *s)
{
	static const char *const rests[] = {".*", ".+", "(.*)", "(.+)", ".*$", ".+$", "(.*)$", "(.+)$"};

	s->conditional |= s->lookaround > 0 || *s->at == '$' || (*s->at == '|' && s->depth == 0) ||
		(*s->at == '\\' && is_one_of(s->at[1], "bBzZ"));
	for (size_t i = 0; !s->conditional && s->depth == 0 && i < lengthof(rests); i++)
	{
		if (strcmp(s->at, rests[i]) == 0)
			s->regex->stem = pstrdup(s->out.data);
	}
}

static const char *
scan_construct(Scanner *s)
{
	note_stem(s);
	if (is_one_of(*s->at, "[(*+?{|"))
		s->regex->literal = false;
	switch (*s->at)
	{
		case '\\':
			return scan_escape(s);
		case '[':
			return scan_brackets(s);
		case '(':
			return scan_group(s);
		case ')':
			return scan_group_end(s);
		case '*':
		case '+':
		case '?':
		case '{':
			return scan_quantifier(s);
		case '$':
			replace(s, 1, end_anchor(s));
			return NULL;
		default:
			if (*s->at == '|' && s->lookaround == 0 && !is_clear_alternative(s))
				s->regex->ambiguous = true;
			copy(s, 1);
			return NULL;
	}
}

static bool
compile(void *regex)
{
	(void) tk_match_topic((const TkRegex *) regex, "");
	return true;
}

const char *
tk_translate_regex(const char *java, TkRegexUse use, TkRegex *regex)
{
	Scanner		s = {.start = java,.at = java,.use = use,.regex = regex};
	ErrorData  *error;

	memset(regex, 0, sizeof(TkRegex));
	regex->literal = true;
	initStringInfo(&s.out);
	if (use != TK_REGEX_TOPIC && strncmp(java, "(?i)", 4) == 0)
		s.at += 4;
	while (*s.at != '\0')
	{
		const char *problem = scan_construct(&s);

		if (problem != NULL)
			return problem;
	}
	regex->pattern = s.out.data;

	/* A router replaces the first match, which a lazy quantifier may end early. */
	if (s.lazy && !pg_str_endswith(java, "$") && !pg_str_endswith(java, ".*)") && !pg_str_endswith(java, ".*"))
		regex->ambiguous = true;
	error = tk_try_subtransaction(compile, regex);
	return error != NULL ? error->message : NULL;
}

List *
tk_split_regexes(const char *list)
{
	List	   *parts = NIL;
	StringInfoData part;

	initStringInfo(&part);
	for (const char *c = list;; c++)
	{
		if (*c == ',' || *c == '\0')
		{
			if (*tk_trim(part.data) != '\0')
				parts = lappend(parts, tk_trim(part.data));
			if (*c == '\0')
				return parts;
			resetStringInfo(&part);
			continue;
		}
		if (c[0] == '\\' && c[1] != '\0' && *++c != ',')
			appendStringInfoChar(&part, '\\');
		appendStringInfoChar(&part, *c);
	}
}

bool
tk_match_name(const char *pattern, const char *name)
{
	List	   *patterns = list_make1(unconstify(char *, pattern));
	text	   *expression = tk_join_patterns(patterns);
	bool		matches = tk_text_matches(expression, name);

	pfree(expression);
	list_free(patterns);
	return matches;
}

/* Topics are ASCII, so the positions of characters are those of bytes. */
List *
tk_match_topic(const TkRegex *regex, const char *topic)
{
	int			n = list_length(regex->groups) + 1;
	regmatch_t *matches = palloc(n * sizeof(regmatch_t));
	List	   *texts = NIL;

	if (!RE_compile_and_execute(cstring_to_text(psprintf("^(?:%s)$", regex->pattern)), unconstify(char *, topic),
								(int) strlen(topic), REG_ADVANCED, C_COLLATION_OID, n, matches))
		return NIL;
	for (int i = 0; i < n; i++)
		texts = lappend(texts, pnstrdup(topic + Max(matches[i].rm_so, 0), matches[i].rm_eo - matches[i].rm_so));
	return texts;
}

/* Reads what follows a dollar sign, and moves *at past it.  Returns the group's number, or -1. */
static int
read_group_reference(const char **at, const TkRegex *regex)
{
	const ListCell *lc;

	if (is_one_of(**at, DIGITS))
		return *(*at)++ - '0';
	foreach(lc, regex->groups)
	{
		char	   *reference = psprintf("{%s}", (const char *) lfirst(lc));

		if (strlen(reference) > 2 && strncmp(*at, reference, strlen(reference)) == 0)
		{
			*at += strlen(reference);
			return foreach_current_index(lc) + 1;
		}
	}
	return -1;
}

const char *
tk_translate_replacement(const char *java, const TkRegex *regex, char **replacement)
{
	StringInfoData out;

	if (list_length(regex->groups) > 9)
		return "the pattern has more than nine groups";
	initStringInfo(&out);
	while (*java != '\0')
	{
		if (*java == '$')
		{
			int			group;

			java++;
			group = read_group_reference(&java, regex);
			if (group < 0 || group > list_length(regex->groups))
				return "it refers to a group that the pattern lacks";
			appendStringInfo(&out, "\\%c", group == 0 ? '&' : '0' + group);
			continue;
		}
		if (*java == '\\')
			java++;
		if (!is_one_of(*java, TK_TOPIC_CHARACTERS))
			return "it has a character that a topic cannot have";
		appendStringInfoChar(&out, *java++);
	}
	*replacement = out.data;
	return NULL;
}

char *
tk_fill_replacement(const char *replacement, const List *texts)
{
	StringInfoData out;

	initStringInfo(&out);
	for (const char *c = replacement; *c != '\0'; c++)
	{
		if (*c != '\\')
			appendStringInfoChar(&out, *c);
		else
		{
			c++;
			appendStringInfoString(&out, list_nth(texts, *c == '&' ? 0 : *c - '0'));
		}
	}
	return out.data;
}
