/*
 * escape.h
 *	  Copies text into a record: with JSON's escapes, and as valid UTF-8.
 */
#ifndef TK_ESCAPE_H
#define TK_ESCAPE_H

#ifdef __SSE2__
#include <emmintrin.h>
#endif

#include "records/buffer.h"
#include "records/json/digits.h"

/* How to escape text for the inside of a JSON string */
typedef enum TkEscape
{
	TK_ESCAPE_NONE,				/* don't escape: the text is JSON already */
	TK_ESCAPE_JSON,				/* like PostgreSQL: \u001f */
	TK_ESCAPE_JACKSON,			/* like Java's Jackson library when it writes text: \u001F */
	TK_ESCAPE_JACKSON_UTF8		/* like Jackson when it writes bytes: \u001F, and beyond U+FFFF \uD83D\uDC18 */
} TkEscape;

/* Appends text with these escapes.  Bytes that are not valid UTF-8 are replaced by U+FFFD. */
extern void tk_append_text(TkBuffer *out, const char *text, size_t len, TkEscape escape);

/* Appends the same between quotes. */
extern void tk_append_quoted(TkBuffer *out, const char *text, size_t len, TkEscape escape);

/* Appends text with PostgreSQL's escapes, and escapes the result again as "outer" says. */
extern void tk_append_escaped_twice(TkBuffer *out, const char *text, size_t len, TkEscape outer);

/* The compiler turns operations on this type into SSE2 or NEON, or into plain code where there is neither. */
#define TK_BLOCK	16
typedef signed char TkBlock __attribute__((vector_size(TK_BLOCK)));

/*
 * Copies TK_BLOCK bytes, and returns how many at their beginning are plain.  A byte is plain if it is ASCII and, with
 * "escapes", needs no escape.
 */
static inline size_t
tk_copy_block(char *w, const char *text, bool escapes)
{
	TkBlock		block;
	TkBlock		special;

	memcpy(&block, text, TK_BLOCK);
	memcpy(w, &block, TK_BLOCK);

	/* Bytes that are not ASCII are negative. */
	if (escapes)
		special = (TkBlock) ((block < ' ') | (block == '"') | (block == '\\'));
	else
		special = (TkBlock) (block < 0);

#ifdef __SSE2__
	return (size_t) __builtin_ctz((unsigned) _mm_movemask_epi8((__m128i) special) | 1u << TK_BLOCK);
#else
	{
		uint64_t	halves[2];

		memcpy(halves, &special, TK_BLOCK);
		if (halves[0] != 0)
			return (size_t) __builtin_ctzll(tk_little_endian(halves[0])) / 8;
		return halves[1] != 0 ? 8 + (size_t) __builtin_ctzll(tk_little_endian(halves[1])) / 8 : TK_BLOCK;
	}
#endif
}

#endif							/* TK_ESCAPE_H */
