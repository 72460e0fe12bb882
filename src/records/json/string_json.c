/*
 * string_json.c
 *	  Reads a string from JSON.
 */
#include "records/json/string_json.h"
#include "records/text.h"

static bool
read_hex4(const char **at, const char *end, uint32_t *code)
{
	*code = 0;
	for (int i = 0; i < 4; i++)
	{
		int			digit = *at < end ? tk_hex_digit(*(*at)++) : -1;

		if (digit < 0)
			return false;
		*code = *code << 4 | (uint32_t) digit;
	}
	return true;
}

static void
put_utf8(TkBuffer *out, uint32_t code)
{
	if (code < 0x80)
		tk_buffer_char(out, (char) code);
	else if (code < 0x800)
	{
		tk_buffer_char(out, (char) (0xc0 | code >> 6));
		tk_buffer_char(out, (char) (0x80 | (code & 0x3f)));
	}
	else if (code < 0x10000)
	{
		tk_buffer_char(out, (char) (0xe0 | code >> 12));
		tk_buffer_char(out, (char) (0x80 | (code >> 6 & 0x3f)));
		tk_buffer_char(out, (char) (0x80 | (code & 0x3f)));
	}
	else
	{
		tk_buffer_char(out, (char) (0xf0 | code >> 18));
		tk_buffer_char(out, (char) (0x80 | (code >> 12 & 0x3f)));
		tk_buffer_char(out, (char) (0x80 | (code >> 6 & 0x3f)));
		tk_buffer_char(out, (char) (0x80 | (code & 0x3f)));
	}
}

/* Reads the four hex digits behind "\u" or, for a surrogate pair, both groups of them. */
static TkStringResult
read_unicode(const char **at, const char *end, TkBuffer *out)
{
	uint32_t	code;
	uint32_t	low;

	if (!read_hex4(at, end, &code))
		return TK_STRING_BAD_JSON;
	if (code == 0 || (code >= 0xdc00 && code <= 0xdfff))
		return TK_STRING_BAD_CHARACTER;
	if (code >= 0xd800 && code <= 0xdbff)
	{
		if (end - *at < 2 || (*at)[0] != '\\' || (*at)[1] != 'u')
			return TK_STRING_BAD_CHARACTER;
		*at += 2;
		if (!read_hex4(at, end, &low))
			return TK_STRING_BAD_JSON;
		if (low < 0xdc00 || low > 0xdfff)
			return TK_STRING_BAD_CHARACTER;
		code = 0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00);
	}
	put_utf8(out, code);
	return TK_STRING_OK;
}

TkStringResult
tk_read_json_string(const char **at, const char *end, TkBuffer *out)
{
	static const char escapes[] = "\"\"\\\\//b\bf\fn\nr\rt\t";

	if (*at == end || *(*at)++ != '"')
		return TK_STRING_BAD_JSON;
	while (*at < end)
	{
		char		c = *(*at)++;
		const char *escape;

		if (c == '"')
			return TK_STRING_OK;
		if ((unsigned char) c < ' ')
			break;
		if (c != '\\')
		{
			tk_buffer_char(out, c);
			continue;
		}
		if (*at == end)
			break;
		c = *(*at)++;
		if (c == 'u')
		{
			TkStringResult result = read_unicode(at, end, out);

			if (result != TK_STRING_OK)
				return result;
			continue;
		}
		for (escape = escapes; *escape != '\0' && *escape != c; escape += 2);
		if (*escape == '\0')
			break;
		tk_buffer_char(out, escape[1]);
	}
	return TK_STRING_BAD_JSON;
}
