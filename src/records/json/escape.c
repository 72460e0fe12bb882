/*
 * escape.c
 *	  Copies text into a record: see escape.h.
 *
 * Most text has nothing to escape.  So it is copied in blocks, and only a byte that is not plain is looked at alone.
 * No byte outside the text is read.
 */
#include "records/json/escape.h"
#include "records/text.h"

/* Length of the longest escape of one byte: \\u001f */
#define ESCAPE_MAX	7

/* Room for escapes is reserved for this many bytes at a time, or a large string would ask for seven times its size. */
#define CHUNK		((size_t) 16384)

#define EACH_BYTE(b)	(UINT64_C(0x0101010101010101) * (b))

#define always_inline	inline __attribute__((always_inline))

static const char upper_hex_digits[] = "0123456789ABCDEF";
static const char hex_digits[] = "0123456789abcdef";

/* The character after the backslash, for the ASCII characters that have a short escape */
static const char short_escapes[128] = {
	['"'] = '"',['\\'] = '\\',['\b'] = 'b',['\f'] = 'f',['\n'] = 'n',['\r'] = 'r',['\t'] = 't'
};

static inline bool
is_plain(char c, bool escapes)
{
	return escapes ? (signed char) c >= ' ' && c != '"' && c != '\\' : (signed char) c >= 0;
}

static inline bool
is_plain_word(uint64_t word, bool escapes)
{
	/*
	 * A subtraction sets the top bit of each byte that was smaller than the subtracted one.  The borrow may set
	 * it wrongly in the next higher byte, but only if the lower byte has it rightly.
	 */
	if (escapes)
		word |= (word - EACH_BYTE(' ')) | ((word ^ EACH_BYTE('"')) - EACH_BYTE(1)) |
			((word ^ EACH_BYTE('\\')) - EACH_BYTE(1));
	return (word & EACH_BYTE(0x80)) == 0;
}

/* Copies the first and the last "size" bytes, which overlap and make up the text.  Returns true if all are plain. */
static always_inline bool
copy_ends(char *w, const char *text, size_t len, size_t size, bool escapes)
{
	uint64_t	first = EACH_BYTE('a');
	uint64_t	last = EACH_BYTE('a');

	memcpy(&first, text, size);
	memcpy(&last, text + len - size, size);
	memcpy(w, &first, size);
	memcpy(w + len - size, &last, size);
	return is_plain_word(first, escapes) && is_plain_word(last, escapes);
}

/* Copies the plain bytes with which a text begins, and returns their number.  Needs room for the whole text. */
static always_inline size_t
copy_plain(char *w, const char *text, size_t len, bool escapes)
{
	size_t		i = 0;

	if (len >= TK_BLOCK)
	{
		for (; i + TK_BLOCK < len; i += TK_BLOCK)
		{
			size_t		n = tk_copy_block(w + i, text + i, escapes);

			if (n < TK_BLOCK)
				return i + n;
		}

		/* The last block overlaps the one before it. */
		i = len - TK_BLOCK;
		return i + tk_copy_block(w + i, text + i, escapes);
	}
	if (len >= 8 ? copy_ends(w, text, len, 8, escapes) : len >= 4 && copy_ends(w, text, len, 4, escapes))
		return len;
	for (; i < len && is_plain(text[i], escapes); i++)
		w[i] = text[i];
	return i;
}

/* Writes the escape of an ASCII character.  With "twice" its backslashes and its quote are escaped, too. */
static inline char *
write_escape(char *w, unsigned char c, const char *digits, bool twice)
{
	*w++ = '\\';
	if (twice)
		*w++ = '\\';
	if (twice && c >= ' ')
		*w++ = '\\';
	if (short_escapes[c] != '\0')
	{
		*w++ = short_escapes[c];
		return w;
	}
	memcpy(w, "u00", 3);
	w[3] = digits[c >> 4];
	w[4] = digits[c & 15];
	return w + 5;
}

static char *
write_utf16(char *w, uint32_t unit)
{
	w[0] = '\\';
	w[1] = 'u';
	w[2] = upper_hex_digits[unit >> 12];
	w[3] = upper_hex_digits[unit >> 8 & 15];
	w[4] = upper_hex_digits[unit >> 4 & 15];
	w[5] = upper_hex_digits[unit & 15];
	return w + 6;
}

/* Writes the character at *text, which is not ASCII, and moves past it. */
static inline char *
write_multibyte(char *w, const char **text, const char *end, bool surrogates)
{
	const unsigned char *p = (const unsigned char *) *text;
	size_t		n = tk_utf8_length(p, (const unsigned char *) end);

	*text += n > 0 ? n : 1;
	if (n == 0)
	{
		memcpy(w, "\xEF\xBF\xBD", 3);	/* U+FFFD */
		return w + 3;
	}
	if (n == 4 && surrogates)
	{
		uint32_t	c = (uint32_t) ((p[0] & 7) << 18 | (p[1] & 63) << 12 | (p[2] & 63) << 6 | (p[3] & 63)) - 0x10000;

		return write_utf16(write_utf16(w, 0xD800 + (c >> 10)), 0xDC00 + (c & 0x3FF));
	}
	memcpy(w, p, 2);
	memcpy(w + n - 2, p + n - 2, 2);
	return w + n;
}

/* The compiler makes a copy of this for each caller, in which "escapes" and "twice" are constants. */
static always_inline void
append_text(TkBuffer *out, const char *text, size_t len, TkEscape escape, bool escapes, bool twice)
{
	const char *end = text + len;
	const char *digits = escape == TK_ESCAPE_JSON || twice ? hex_digits : upper_hex_digits;

	while (text < end)
	{
		size_t		chunk = (size_t) (end - text) < CHUNK ? (size_t) (end - text) : CHUNK;
		const char *stop = text + chunk;
		char	   *w;

		/* The last character of the chunk may end up to three bytes after it, and may become two escapes. */
		if (!tk_buffer_reserve(out, chunk * ESCAPE_MAX + ESCAPE_MAX))
			return;
		w = out->data + out->len;
		while (text < stop)
		{
			if (is_plain(*text, escapes))
			{
				size_t		n = copy_plain(w, text, (size_t) (stop - text), escapes);

				w += n;
				text += n;
			}
			else if ((signed char) *text < 0)
				w = write_multibyte(w, &text, end, escape == TK_ESCAPE_JACKSON_UTF8);
			else
				w = write_escape(w, (unsigned char) *text++, digits, twice);
		}
		tk_buffer_end_at(out, w);
	}
}

void
tk_append_text(TkBuffer *out, const char *text, size_t len, TkEscape escape)
{
	if (escape == TK_ESCAPE_NONE)
		append_text(out, text, len, escape, false, false);
	else
		append_text(out, text, len, escape, true, false);
}

void
tk_append_escaped_twice(TkBuffer *out, const char *text, size_t len, TkEscape outer)
{
	if (outer == TK_ESCAPE_NONE)
		tk_append_text(out, text, len, TK_ESCAPE_JSON);
	else
		append_text(out, text, len, outer, true, true);
}

void
tk_append_quoted(TkBuffer *out, const char *text, size_t len, TkEscape escape)
{
	char	   *w = tk_buffer_room(out, len + 2);
	size_t		plain;

	if (w == NULL)
		return;
	*w++ = '"';
	plain = copy_plain(w, text, len, true);
	w += plain;
	if (plain == len)
	{
		*w++ = '"';
		tk_buffer_end_at(out, w);
		return;
	}
	tk_buffer_end_at(out, w);
	tk_append_text(out, text + plain, len - plain, escape);
	tk_buffer_char(out, '"');
}
