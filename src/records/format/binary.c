/*
 * binary.c
 *	  Parts that the binary formats have in common.
 */
#include <float.h>
#include <stdlib.h>

#include "records/format/binary.h"
#include "records/json/string_json.h"
#include "records/text.h"
#include "records/value/encode_value.h"

bool
tk_append_bytea(TkBuffer *out, const char *text, size_t len)
{
	unsigned char *w;
	size_t		i;

	if (len < 2 || len % 2 != 0 || text[0] != '\\' || text[1] != 'x')
		return false;
	if (!tk_buffer_reserve(out, len / 2 - 1))
		return true;
	w = (unsigned char *) out->data + out->len;
	for (i = 2; i < len; i += 2)
	{
		int			byte = tk_hex_byte(text + i);

		if (byte < 0)
			return false;
		*w++ = (unsigned char) byte;
	}
	out->len += len / 2 - 1;
	return true;
}

/*
 * Reads a number with few digits.  If the digits and the power of ten are exact
 * as doubles, the division rounds correctly.  This is much faster than strtod().
 */
static bool
read_short_double(const char *text, size_t len, double *d)
{
	static const double powers[] = {
		1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18
	};
	const char *p = text;
	const char *end = text + len;
	const char *point = NULL;
	bool		negative = len > 0 && *p == '-';
	uint64_t	digits = 0;

	if (FLT_EVAL_METHOD != 0 || len > 19 || !tk_is_digit(end[-1]))
		return false;
	for (p += negative; p < end && (tk_is_digit(*p) || (*p == '.' && point == NULL)); p++)
	{
		if (*p == '.')
			point = p;
		else
			digits = digits * 10 + (uint64_t) (*p - '0');
	}
	if (p < end || digits > UINT64_C(1) << 53)
		return false;
	*d = (double) digits / powers[point != NULL ? end - point - 1 : 0];
	if (negative)
		*d = -*d;
	return true;
}

/* Appends a float or a double.  Both formats have the lowest byte first. */
static void
append_ieee(TkBuffer *out, double number, bool single)
{
	uint64_t	bits;

	if (single)
	{
		float		f = (float) number;
		uint32_t	word;

		memcpy(&word, &f, sizeof(word));
		bits = word;
	}
	else
		memcpy(&bits, &number, sizeof(bits));
	bits = tk_little_endian(bits);
	if (single)
		tk_buffer_append(out, (const char *) &bits, sizeof(float));
	else
		tk_buffer_append(out, (const char *) &bits, sizeof(double));
}

bool
tk_append_real(TkBuffer *out, const char *text, size_t len, bool single)
{
	char		copy[1100];		/* numeric and jsonb have all digits of a double, and no exponent */
	char	   *end;
	double		d;

	if (len == 0 || len >= sizeof(copy))
		return false;
	memcpy(copy, text, len);
	copy[len] = '\0';
	end = copy + len;
	if (single)
		d = strtof(copy, &end);
	else if (!read_short_double(text, len, &d))
		d = strtod(copy, &end);
	append_ieee(out, d, single);
	return *end == '\0';
}

bool
tk_append_real_value(TkBuffer *out, const TkValue *value, bool single)
{
	if (value->kind != TK_VALUE_REAL)
		return tk_append_real(out, value->data, value->len, single);
	append_ieee(out, value->real.number, single);
	return true;
}

bool
tk_append_by_json(TkBuffer *out, const TkSchema *schema, const TkType *type, const TkValue *value, int style,
				  TkFromJson from_json)
{
	TkBuffer	json = {0};
	bool		done;

	tk_json_value(&json, type, value, style);

	/* It is null if the value has no form, such as NaN. */
	done = (json.len != 4 || memcmp(json.data, "null", 4) != 0) && from_json(out, schema, json.data, json.len);
	out->failed = out->failed || json.failed;
	tk_buffer_free(&json);
	return done;
}

bool
tk_append_short_string(TkBuffer *out, const TkType *type, const TkValue *value, int style, int shift)
{
	size_t		start = out->len;
	size_t		len;

	tk_json_value(out, type, value, style);
	if (out->failed)
		return true;
	len = out->len - start - 2;
	if (out->data[start] != '"' || len >= 64 || memchr(out->data + start + 1, '\\', len) != NULL)
	{
		out->len = start;
		return false;
	}

	/* The length takes the place of the first quote. */
	out->data[start] = (char) (len << shift);
	out->len--;
	return true;
}

/*
 * Debezium's envelope
 */
size_t
tk_write_transaction_id(char id[TK_ID_MAX], const TkTransaction *transaction)
{
	char	   *w = tk_write_unsigned(id, transaction->xid);

	*w++ = ':';
	return (size_t) (tk_write_unsigned(w, tk_transaction_id_lsn(transaction)) - id);
}

size_t
tk_write_sequence(char sequence[TK_ID_MAX], TkTransaction *transaction, const TkChange *change)
{
	char	   *w = sequence;

	if (transaction->previous_commit_lsn == 0)
		w = write_literal(w, "[null,\"");
	else
	{
		w = write_literal(w, "[\"");
		w = tk_write_repeated(w, &transaction->repeated.previous_commit_lsn, transaction->previous_commit_lsn);
		w = write_literal(w, "\",\"");
	}
	w = tk_write_unsigned(w, tk_shift_lsn(transaction, change->lsn));
	return (size_t) (write_literal(w, "\"]") - sequence);
}

/*
 * JSON
 */
bool
tk_skip_char(TkJsonReader *r, char c)
{
	if (r->at == r->end || *r->at != c)
		return false;
	r->at++;
	return true;
}

bool
tk_skip_word(TkJsonReader *r, const char *word)
{
	size_t		len = strlen(word);

	if ((size_t) (r->end - r->at) < len || memcmp(r->at, word, len) != 0)
		return false;
	r->at += len;
	return true;
}

bool
tk_read_text(TkJsonReader *r)
{
	return tk_read_json_string(&r->at, r->end, r->out) == TK_STRING_OK;
}

static bool
skip_string(TkJsonReader *r)
{
	size_t		start = r->out->len;
	bool		done = tk_read_text(r);

	r->out->len = start;
	return done;
}

bool
tk_skip_name(TkJsonReader *r)
{
	return skip_string(r) && tk_skip_char(r, ':');
}

void
tk_skip_value(TkJsonReader *r)
{
	int			depth = 0;

	while (r->at < r->end)
	{
		char		c = *r->at;

		if (depth == 0 && (c == ',' || c == ']' || c == '}'))
			return;
		if (c == '[' || c == '{')
			depth++;
		else if (c == ']' || c == '}')
			depth--;
		if (c != '"')
			r->at++;
		else if (!skip_string(r))
			r->at = r->end;
	}
}

bool
tk_find_number(TkJsonReader *r, const char **text, size_t *len)
{
	static const char stops[] = {',', ']', '}', '"'};
	bool		quoted = tk_skip_char(r, '"');

	*text = r->at;
	while (r->at < r->end && memchr(stops, *r->at, sizeof(stops)) == NULL)
		r->at++;
	*len = (size_t) (r->at - *text);
	return *len > 0 && (!quoted || tk_skip_char(r, '"'));
}

/* Returns the value of a digit in base64, or -1. */
static int
base64_value(char c)
{
	if (c >= 'A' && c <= 'Z')
		return c - 'A';
	if (c >= 'a' && c <= 'z')
		return c - 'a' + 26;
	if (tk_is_digit(c))
		return c - '0' + 52;
	return c == '+' ? 62 : c == '/' ? 63 : -1;
}

bool
tk_read_base64(TkJsonReader *r)
{
	uint32_t	bits = 0;
	int			nbits = 0;

	if (!tk_skip_char(r, '"'))
		return false;
	for (; r->at < r->end && base64_value(*r->at) >= 0; r->at++)
	{
		bits = bits << 6 | (uint32_t) base64_value(*r->at);
		nbits += 6;
		if (nbits >= 8)
		{
			nbits -= 8;
			tk_buffer_char(r->out, (char) (bits >> nbits));
		}
	}
	while (tk_skip_char(r, '='));
	return tk_skip_char(r, '"');
}
