/*
 * json.c
 *	  Walks through a JSON text.
 */
#include <string.h>

#include "records/json/json.h"

static const char *
skip_space(const char *at, const char *end)
{
	while (at < end && tk_is_json_space(*at))
		at++;
	return at;
}

bool
tk_json_read(const char *text, size_t len, TkJson *value)
{
	TkJsonScanner s = {.at = text,.end = text + len};

	value->at = skip_space(s.at, s.end);
	tk_scan_value(&s, 0);
	value->end = s.at;
	return tk_scan_end(&s) && !s.too_deep;
}

char
tk_json_kind(TkJson value)
{
	return strchr("{[\"tfn", *value.at) != NULL ? *value.at : '0';
}

TkJson
tk_json_inside(TkJson container)
{
	TkJson		inside = {container.at + 1, container.end - 1};

	return inside;
}

/* Returns the place behind the value that begins here. */
static const char *
find_end(const char *at, const char *end)
{
	int			depth = 0;

	for (; at < end; at++)
	{
		if (*at == '"')
			for (at++; *at != '"'; at++)
				at += *at == '\\';
		else if (*at == '{' || *at == '[')
			depth++;
		else if (depth == 0 && (tk_is_json_space(*at) || *at == ',' || *at == ':'))
			break;
		else if (*at == '}' || *at == ']')
			depth--;
	}
	return at;
}

/* Takes the first value off the inside of an array or object, and the character behind it. */
static TkJson
take_value(TkJson *inside)
{
	TkJson		value;

	value.at = skip_space(inside->at, inside->end);
	value.end = find_end(value.at, inside->end);
	inside->at = skip_space(value.end, inside->end);
	if (inside->at < inside->end)
		inside->at++;
	return value;
}

bool
tk_json_next(TkJson *inside, TkJson *name, TkJson *value)
{
	if (skip_space(inside->at, inside->end) == inside->end)
		return false;
	if (name != NULL)
		*name = take_value(inside);
	*value = take_value(inside);
	return true;
}

TkJson
tk_json_member(TkJson object, const char *name)
{
	TkJson		none = {NULL, NULL};
	TkJson		inside;
	TkJson		found;
	TkJson		value;

	if (tk_json_kind(object) != '{')
		return none;
	inside = tk_json_inside(object);
	while (tk_json_next(&inside, &found, &value))
		if (tk_json_equals(found, name))
			return value;
	return none;
}

bool
tk_json_equals(TkJson string, const char *text)
{
	size_t		len = strlen(text);

	return *string.at == '"' && (size_t) (string.end - string.at) == len + 2 && memcmp(string.at + 1, text, len) == 0;
}
