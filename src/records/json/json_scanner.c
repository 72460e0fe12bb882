/*
 * json_scanner.c
 *	  Checks a JSON text while it is read: see json_scanner.h.
 */
#include "records/json/json_scanner.h"
#include "records/json/string_json.h"
#include "records/text.h"
#include "records/value/encode_value.h"

/* Returns the length of the escape that begins with the backslash at p; 0 if it is none. */
static size_t
measure_escape(const char *p, const char *end)
{
	if (end - p < 2 || p[1] == '\0')
		return 0;
	if (p[1] != 'u')
		return p[1] == '"' || strchr("\\/bfnrt", p[1]) != NULL ? 2 : 0;
	return end - p >= 6 && tk_hex_byte(p + 2) >= 0 && tk_hex_byte(p + 4) >= 0 ? 6 : 0;
}

/* Returns the closing quote of the string whose text begins at p; NULL if it isn't valid. */
static const char *
find_closing_quote(const char *p, const char *end, bool *escapes)
{
	while (p < end)
	{
		char		unused[TK_BLOCK];
		size_t		len = end - p >= TK_BLOCK ? tk_copy_block(unused, p, true) : 0;

		p += len;
		if (len == TK_BLOCK)
			continue;
		if (*p == '"')
			return p;
		*escapes = *escapes || *p == '\\';
		if (*p == '\\')
			len = measure_escape(p, end);
		else if ((signed char) *p < 0)
			len = tk_utf8_length((const unsigned char *) p, (const unsigned char *) end);
		else
			len = *p >= ' ';
		if (len == 0)
			break;
		p += len;
	}
	return NULL;
}

void
tk_scan_any_string(TkJsonScanner *s, TkJsonString *string)
{
	bool		escapes = false;
	const char *quote = tk_scan_char(s, '"') ? find_closing_quote(s->at, s->end, &escapes) : NULL;

	string->data = s->at;
	string->len = quote != NULL ? (size_t) (quote - s->at) : 0;
	string->escapes = quote != NULL && escapes;
	if (quote != NULL)
		s->at = quote + 1;
	else
		(void) tk_scan_fail(s);
}

static void
scan_number(TkJsonScanner *s)
{
	const char *start = s->at;
	const char *p = start;
	bool		natural;

	while (p < s->end && tk_is_digit(*p))
		p++;
	natural = p > start && *start != '0';
	for (; p < s->end && (tk_is_digit(*p) || *p == '.' || *p == '-' || *p == '+' || *p == 'e' || *p == 'E'); p++)
		natural = false;
	s->at = p;
	if (!natural && !tk_is_json_number(start, (size_t) (p - start)))
		(void) tk_scan_fail(s);
}

static inline void
scan_word(TkJsonScanner *s, const char *word, size_t len)
{
	if ((size_t) (s->end - s->at) >= len && memcmp(s->at, word, len) == 0)
		s->at += len;
	else
		(void) tk_scan_fail(s);
}

static inline void
scan_scalar(TkJsonScanner *s, char first)
{
	TkJsonString string;

	if (first == '"')
		tk_scan_string(s, &string);
	else if (first == 'n')
		scan_word(s, "null", 4);
	else if (first == 't')
		scan_word(s, "true", 4);
	else if (first == 'f')
		scan_word(s, "false", 5);
	else
		scan_number(s);
}

/* Skips an array or object without recursion.  A json in PostgreSQL may have thousands of levels. */
static void
scan_tokens(TkJsonScanner *s)
{
	size_t		open = 0;

	s->too_deep = true;
	do
	{
		char		c = tk_scan_peek(s);

		if (c == '{' || c == '[')
			open++;
		else if (c == '}' || c == ']')
			open--;
		else if (c != ',' && c != ':')
		{
			scan_scalar(s, c);
			continue;
		}
		s->at++;
	} while (open > 0 && !s->failed);
}

void
tk_scan_value(TkJsonScanner *s, int depth)
{
	char		first = tk_scan_peek(s);
	char		close = first == '{' ? '}' : ']';
	TkJsonString name;

	if (first != '{' && first != '[')
		scan_scalar(s, first);
	else if (depth >= TK_JSON_DEPTH_MAX)
		scan_tokens(s);
	else
	{
		for (bool more = tk_scan_open(s, close); more; more = tk_scan_more(s, close))
		{
			if (first == '{')
				tk_scan_name(s, &name);
			tk_scan_value(s, depth + 1);
		}
	}
}

void
tk_unescape_string(TkJsonString *string, TkBuffer *text)
{
	const char *at = string->data - 1;

	text->len = 0;
	if (tk_read_json_string(&at, string->data + string->len + 1, text) != TK_STRING_OK || text->failed)
		return;
	string->data = text->data;
	string->len = text->len;
	string->escapes = false;
}
