/*
 * json.h
 *	  Walks through a JSON text.  Pure C.
 *
 * A value is the part of the text that it occupies, so nothing is copied, and
 * numbers keep all their digits.  Only tk_json_read() needs to check the text.
 */
#ifndef TK_JSON_H
#define TK_JSON_H

#include <stdbool.h>
#include <stddef.h>

#include "records/json/json_scanner.h"

typedef struct TkJson
{
	const char *at;				/* its first character; NULL: there is no value */
	const char *end;			/* behind its last */
} TkJson;

/* Finds the only value of a text.  Returns false if the text isn't JSON in UTF-8, or nested too deeply. */
extern bool tk_json_read(const char *text, size_t len, TkJson *value);

/* Returns '{', '[', '"', 't', 'f', 'n', or '0' for a number. */
extern char tk_json_kind(TkJson value);

/* Returns the inside of an array or object, for tk_json_next(). */
extern TkJson tk_json_inside(TkJson container);

/*
 * Takes the first member off the inside of an array or object.  Returns false if
 * there is none.  "name" is a string, and NULL for an array.
 */
extern bool tk_json_next(TkJson *inside, TkJson *name, TkJson *value);

/* Returns an object's member with this name, which has no characters that JSON escapes.  Any other value has none. */
extern TkJson tk_json_member(TkJson object, const char *name);

/* Tells whether it is a string with this text, which has no characters that JSON escapes. */
extern bool tk_json_equals(TkJson string, const char *text);

#endif							/* TK_JSON_H */
