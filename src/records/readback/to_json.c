/*
 * to_json.c
 *	  Parts that avro_to_json.c and protobuf_to_json.c have in common.
 */
#include <math.h>
#include <stdio.h>

#include "records/readback/to_json.h"
#include "records/value/encode_value.h"

/*
 * The limits are these, plus those for each byte of the input.  The most JSON that a table's row needs is for a
 * composite of booleans with long names, and the most steps are for one of nulls in Protobuf.
 */
#define JSON_BASE		((size_t) 1024 * 1024)
#define JSON_PER_BYTE	64
#define STEPS_BASE		((int64_t) 100000)
#define STEPS_PER_BYTE	256

void
tk_reset_decoder(TkDecoder *d, TkInput in)
{
	uint64_t	most = JSON_BASE + (uint64_t) tk_input_len(in) * JSON_PER_BYTE;

	tk_buffer_reset(&d->json, JSON_BASE);
	tk_buffer_reset(&d->fields, JSON_BASE);
	d->json_max = most < TK_BUFFER_MAX ? (size_t) most : TK_BUFFER_MAX;
	d->steps = STEPS_BASE + (int64_t) tk_input_len(in) * STEPS_PER_BYTE;
}

/* Appends a number that has at most six digits after the point.  This is much faster than snprintf(). */
static bool
append_short_real(TkBuffer *out, double number)
{
	double		size = fabs(number);
	uint64_t	millionths = size < 1e9 ? (uint64_t) (size * 1e6 + 0.5) : 0;
	char	   *w;

	if ((double) millionths / 1e6 != size || (w = tk_buffer_room(out, 2 * TK_DIGITS_ROOM)) == NULL)
		return false;
	*w = '-';
	w = tk_write_unsigned(w + (signbit(number) != 0), millionths / 1000000);
	*w++ = '.';
	w = tk_write_padded(w, (uint32_t) (millionths % 1000000), 6);
	while (w[-1] == '0')
		w--;
	tk_buffer_end_at(out, w - (w[-1] == '.'));
	return true;
}

bool
tk_real_to_json(TkBuffer *out, TkInput *in, bool single)
{
	TkInput		bytes;
	uint64_t	bits = 0;
	double		number;
	char		text[TK_REAL_ROOM];

	if (!tk_take_bytes(in, single ? sizeof(float) : sizeof(double), &bytes))
		return false;
	memcpy(&bits, bytes.at, tk_input_len(bytes));
	bits = tk_little_endian(bits);
	if (single)
	{
		uint32_t	word = (uint32_t) bits;
		float		f;

		memcpy(&f, &word, sizeof(f));
		number = f;
	}
	else
		memcpy(&number, &bits, sizeof(number));

	if (isnan(number))
		append_literal(out, "\"NaN\"");
	else if (isinf(number))
		tk_buffer_string(out, number < 0 ? "\"-Infinity\"" : "\"Infinity\"");
	else if (!append_short_real(out, number))
		tk_buffer_append(out, text, (size_t) snprintf(text, sizeof(text), "%.17g", number));
	return true;
}

void
tk_decimal_to_json(TkBuffer *out, int64_t scale, TkInput unscaled)
{
	append_literal(out, "{\"scale\":");
	tk_decimal(out, scale);
	append_literal(out, ",\"value\":");
	tk_append_base64(out, unscaled.at, tk_input_len(unscaled));
	tk_buffer_char(out, '}');
}

void
tk_begin_member(TkBuffer *out, const char *name, size_t len)
{
	tk_buffer_char(out, ',');
	tk_json_string(out, name, len);
	tk_buffer_char(out, ':');
}

void
tk_end_members(TkBuffer *out, size_t start, char open, char close)
{
	if (out->len > start)
		out->data[start] = open;
	else
		tk_buffer_char(out, open);
	tk_buffer_char(out, close);
}
