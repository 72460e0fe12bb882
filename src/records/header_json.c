/*
 * header_json.c
 *	  Reads headers from a JSON object, keeping their order and repeated
 *	  names.  jsonb would lose both.
 *
 * The input has been checked by PostgreSQL's type json, but this code doesn't
 * rely on it.  It has no recursion: any nesting deeper than an array of
 * scalars is refused.
 */
#include "records/header_json.h"
#include "records/json/string_json.h"
#include "records/text.h"

typedef struct Reader
{
	const char *at;
	const char *end;
	TkBuffer   *scratch;
	TkHeadersResult result;
} Reader;

static bool
fail(Reader *r, TkHeadersResult result)
{
	if (r->result == TK_HEADERS_OK)
		r->result = result;
	return false;
}

/* Skips white space and returns the next character, or '\0' at the end. */
static char
peek_char(Reader *r)
{
	while (r->at < r->end && (*r->at == ' ' || *r->at == '\t' || *r->at == '\n' || *r->at == '\r'))
		r->at++;
	return r->at < r->end ? *r->at : '\0';
}

static bool
skip_char(Reader *r, char c)
{
	if (r->at == r->end || peek_char(r) != c || c == '\0')
		return false;
	r->at++;
	return true;
}

/* Reads a string from its opening quote on and appends its unescaped text to "scratch". */
static bool
read_string(Reader *r)
{
	TkStringResult result;

	(void) peek_char(r);
	result = tk_read_json_string(&r->at, r->end, r->scratch);
	if (result == TK_STRING_BAD_CHARACTER)
		return fail(r, TK_HEADERS_BAD_CHARACTER);
	return result == TK_STRING_OK || fail(r, TK_HEADERS_BAD_JSON);
}

static bool
read_word(Reader *r, const char *word)
{
	size_t		len = strlen(word);

	if ((size_t) (r->end - r->at) < len || memcmp(r->at, word, len) != 0)
		return fail(r, TK_HEADERS_BAD_JSON);
	r->at += len;
	tk_buffer_append(r->scratch, word, len);
	return true;
}

/* Appends a number to "scratch" as it is written, because 1.50 and 1.5 are different headers. */
static bool
read_number(Reader *r)
{
	bool		digits = false;

	for (; r->at < r->end; r->at++)
	{
		char		c = *r->at;

		if (tk_is_digit(c))
			digits = true;
		else if (c != '-' && c != '+' && c != '.' && c != 'e' && c != 'E')
			break;
		tk_buffer_char(r->scratch, c);
	}
	return digits || fail(r, TK_HEADERS_BAD_JSON);
}

/* Appends the text of a scalar to "scratch". */
static bool
read_scalar(Reader *r, bool *null)
{
	*null = false;
	switch (peek_char(r))
	{
		case '"':
			return read_string(r);
		case 't':
			return read_word(r, "true");
		case 'f':
			return read_word(r, "false");
		case 'n':
			*null = true;
			return read_word(r, "null");
		case '{':
		case '[':
			return fail(r, TK_HEADERS_NO_SCALAR);
		default:
			return read_number(r);
	}
}

/*
 * Reads a header's value and appends the header to "out".  "scratch" holds the
 * name.  The value is appended to it and removed afterwards.
 */
static bool
read_header(Reader *r, TkBuffer *out, int *n)
{
	size_t		name_len = r->scratch->len;
	bool		null;
	TkMessageBytes name;
	TkMessageBytes value;

	if (!read_scalar(r, &null))
		return false;
	if (name_len > UINT16_MAX || *n == TK_MESSAGE_HEADERS_MAX)
		return fail(r, TK_HEADERS_TOO_MANY);
	(*n)++;
	if (r->scratch->failed)
		return true;			/* the caller checks for this */

	/* If all texts so far were empty, "scratch" may have no memory.  But NULL would mean Kafka's null. */
	name.data = r->scratch->data ? r->scratch->data : "";
	name.len = (uint32_t) name_len;
	value.data = null ? NULL : name.data + name_len;
	value.len = null ? 0 : (uint32_t) (r->scratch->len - name_len);
	tk_message_add_header(out, name, value);
	r->scratch->len = name_len;
	return true;
}

static bool
read_member(Reader *r, TkBuffer *out, int *n, TkMessageBytes *name)
{
	r->scratch->len = 0;
	name->data = NULL;
	if (!read_string(r) || !skip_char(r, ':'))
		return fail(r, TK_HEADERS_BAD_JSON);
	name->len = (uint32_t) r->scratch->len;
	name->data = "";			/* only says that there is a name; tk_headers_read() sets the address */
	if (!skip_char(r, '['))
		return read_header(r, out, n);
	if (skip_char(r, ']'))
		return true;
	do
	{
		if (!read_header(r, out, n))
			return false;
	} while (skip_char(r, ','));
	return skip_char(r, ']') || fail(r, TK_HEADERS_BAD_JSON);
}

TkHeadersResult
tk_headers_read(const char *json, size_t len, TkBuffer *out, int *n, TkBuffer *scratch, TkMessageBytes *name)
{
	Reader		r = {json, json + len, scratch, TK_HEADERS_OK};

	*n = 0;
	name->data = NULL;
	name->len = 0;
	tk_buffer_reset(scratch, TK_BUFFER_MAX);
	if (!skip_char(&r, '{'))
		return TK_HEADERS_NO_OBJECT;
	if (!skip_char(&r, '}'))
	{
		do
		{
			if (!read_member(&r, out, n, name))
				break;
		} while (skip_char(&r, ','));
		if (r.result == TK_HEADERS_OK && !skip_char(&r, '}'))
			(void) fail(&r, TK_HEADERS_BAD_JSON);
	}
	if (r.result == TK_HEADERS_OK && (peek_char(&r) != '\0' || r.at != r.end))
		(void) fail(&r, TK_HEADERS_BAD_JSON);
	if (name->data != NULL && scratch->data != NULL)
		name->data = scratch->data;
	return r.result;
}
