/*
 * string_json.h
 *	  Reads a string from JSON.  Pure C.
 */
#ifndef TK_STRING_JSON_H
#define TK_STRING_JSON_H

#include "records/buffer.h"

typedef enum TkStringResult
{
	TK_STRING_OK,
	TK_STRING_BAD_CHARACTER,	/* it has \u0000 or half of a surrogate pair */
	TK_STRING_BAD_JSON
} TkStringResult;

/* Reads a string from its opening quote at *at on, and appends its text.  Then *at is behind the closing quote. */
extern TkStringResult tk_read_json_string(const char **at, const char *end, TkBuffer *out);

#endif							/* TK_STRING_JSON_H */
