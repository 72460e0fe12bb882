/*
 * json_scanner.h
 *	  Checks a JSON text while it is read, in one pass.  Pure C.
 *
 * An error sets "failed" and moves to the end of the text, where every loop stops.  So a caller checks only once, by
 * tk_scan_end().
 */
#ifndef TK_JSON_SCANNER_H
#define TK_JSON_SCANNER_H

#include "records/json/escape.h"

#define TK_JSON_DEPTH_MAX 200	/* deepest nesting of arrays and objects */

typedef struct TkJsonScanner
{
	const char *at;
	const char *end;
	bool		failed;
	bool		too_deep;		/* below TK_JSON_DEPTH_MAX only tokens were checked, and not their order */
} TkJsonScanner;

/* The bytes between the quotes of a string */
typedef struct TkJsonString
{
	const char *data;
	size_t		len;
	bool		escapes;
} TkJsonString;

static inline bool
tk_is_json_space(char c)
{
	return (unsigned char) c <= ' ' && (c == ' ' || c == '\t' || c == '\n' || c == '\r');
}

/* Returns false. */
static inline bool
tk_scan_fail(TkJsonScanner *s)
{
	s->failed = true;
	s->at = s->end;
	return false;
}

/* Skips white space, and returns the next character; NUL at the end. */
static inline char
tk_scan_peek(TkJsonScanner *s)
{
	for (; s->at < s->end; s->at++)
	{
		if (!tk_is_json_space(*s->at))
			return *s->at;
	}
	return '\0';
}

/* Skips this character if it is the next one. */
static inline bool
tk_scan_char(TkJsonScanner *s, char c)
{
	if (tk_scan_peek(s) != c)
		return false;
	s->at++;
	return true;
}

/* Skips the bracket or brace that tk_scan_peek() has returned.  Tells whether a member follows. */
static inline bool
tk_scan_open(TkJsonScanner *s, char close)
{
	s->at++;
	return !tk_scan_char(s, close);
}

/* Skips what follows a member.  Tells whether there is another one. */
static inline bool
tk_scan_more(TkJsonScanner *s, char close)
{
	if (tk_scan_char(s, ','))
		return true;
	return !tk_scan_char(s, close) && tk_scan_fail(s);
}

/* Tells whether the text was JSON, and has been read to its end. */
static inline bool
tk_scan_end(TkJsonScanner *s)
{
	return tk_scan_peek(s) == '\0' && s->at == s->end && !s->failed;
}

/* Reads any string.  After an error the result is empty. */
extern void tk_scan_any_string(TkJsonScanner *s, TkJsonString *string);

/* The same, but faster for a short string of plain characters */
static inline void
tk_scan_string(TkJsonScanner *s, TkJsonString *string)
{
	if (s->end - s->at > TK_BLOCK + 1 && *s->at == '"')
	{
		char		unused[TK_BLOCK];
		size_t		len = tk_copy_block(unused, s->at + 1, true);

		if (s->at[len + 1] == '"')
		{
			string->data = s->at + 1;
			string->len = len;
			string->escapes = false;
			s->at += len + 2;
			return;
		}
	}
	tk_scan_any_string(s, string);
}

/* Reads the name of a member, and the colon. */
static inline void
tk_scan_name(TkJsonScanner *s, TkJsonString *name)
{
	tk_scan_string(s, name);
	if (!tk_scan_char(s, ':'))
		(void) tk_scan_fail(s);
}

/* Skips a value that lies within "depth" arrays and objects. */
extern void tk_scan_value(TkJsonScanner *s, int depth);

/*
 * Replaces a string that has escapes by its text, which is put into "text".  A string with \u0000 or half of a
 * surrogate pair has no text, and keeps its escapes.
 */
extern void tk_unescape_string(TkJsonString *string, TkBuffer *text);

#define tk_string_is(string, literal) \
	((string).len == sizeof(literal) - 1 && memcmp((string).data, literal, sizeof(literal) - 1) == 0)

#endif							/* TK_JSON_SCANNER_H */
