/*
 * value.c
 *	  Reads integers, and compares values: see value.h.
 */
#include "records/text.h"
#include "records/value/value.h"

bool
tk_read_integer(const char *text, size_t len, int64_t *n)
{
	const char *p = text;
	const char *end = text + len;
	bool		negative = len > 0 && *p == '-';
	uint64_t	digits = 0;

	if (negative)
		p++;
	if (p == end)
		return false;
	for (; p < end && tk_is_digit(*p); p++)
		digits = digits * 10 + (uint64_t) (*p - '0');
	*n = (int64_t) (negative ? -digits : digits);
	return p == end;
}

static bool
have_same_bytes(const char *a, size_t a_len, const char *b, size_t b_len)
{
	return a_len == b_len && (a_len == 0 || memcmp(a, b, a_len) == 0);
}

/* PostgreSQL has two ways to store a small numeric, also within a jsonb.  So different bytes may have the same text. */
static bool
have_same_text(const TkValue *a, const TkValue *b)
{
	const TkType type = {.kind = a->kind == TK_VALUE_JSONB ? TK_KIND_JSON : TK_KIND_NUMERIC};
	TkBuffer	texts = {0};
	size_t		first;
	bool		same;

	tk_json_value(&texts, &type, a, TK_STYLE_INLINE_JSON);
	first = texts.len;
	tk_json_value(&texts, &type, b, TK_STYLE_INLINE_JSON);
	same = !texts.failed && have_same_bytes(texts.data, first, texts.data + first, texts.len - first);
	tk_buffer_free(&texts);
	return same;
}

bool
tk_values_equal(const TkValue *a, const TkValue *b)
{
	/* Equal values have the same kind: see change.h. */
	if (a->kind != b->kind)
		return false;
	switch (a->kind)
	{
		case TK_VALUE_TEXT:
		case TK_VALUE_BYTES:
			return have_same_bytes(a->data, a->len, b->data, b->len);
		case TK_VALUE_INTEGER:
			return a->integer == b->integer;
		case TK_VALUE_REAL:
			/* 0 and -0 have different texts. */
			return memcmp(&a->real.number, &b->real.number, sizeof(double)) == 0;
		case TK_VALUE_NUMERIC:
		case TK_VALUE_JSONB:
			return have_same_bytes(a->data, a->len, b->data, b->len) || have_same_text(a, b);
		case TK_VALUE_ARRAY:
			for (uint32_t i = 0; i < a->len && a->len == b->len; i++)
			{
				if (!tk_values_equal(&a->elements[i], &b->elements[i]))
					return false;
			}
			return a->len == b->len;
		default:
			return true;
	}
}
