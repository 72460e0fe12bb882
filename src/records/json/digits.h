/*
 * digits.h
 *	  Writes integers in decimal.
 *
 * The functions write to memory that the caller has reserved, and return the end of what they wrote.  They may change
 * bytes after that end, but only within the room that they ask for.
 */
#ifndef TK_DIGITS_H
#define TK_DIGITS_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* The room that any number needs */
#define TK_DIGITS_ROOM	24

/* Converts between a word as it is in memory and a number whose lowest byte is the first one. */
static inline uint64_t
tk_little_endian(uint64_t word)
{
#if __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__
	return __builtin_bswap64(word);
#else
	return word;
#endif
}

/*
 * Returns the eight digits of a number below 100,000,000, the first one in the lowest byte.  Each step splits all parts
 * of the word at once; the multiplications divide by 100 and by 10.
 */
static inline uint64_t
tk_split_digits(uint32_t n)
{
	uint64_t	fours = n / 10000 | (uint64_t) (n % 10000) << 32;
	uint64_t	hundreds = fours * 10486 >> 20 & UINT64_C(0x0000007F0000007F);
	uint64_t	twos = hundreds | (fours - hundreds * 100) << 16;
	uint64_t	tens = twos * 103 >> 10 & UINT64_C(0x000F000F000F000F);

	return tens | (twos - tens * 10) << 8;
}

/* Writes the last "count" of eight digits, 1 to 8.  Needs room for 8 bytes. */
static inline char *
tk_write_split(char *w, uint64_t digits, int count)
{
	uint64_t	word = tk_little_endian((digits | UINT64_C(0x3030303030303030)) >> (64 - 8 * count));

	memcpy(w, &word, sizeof(word));
	return w + count;
}

/* Writes a number with leading zeros, so that it has "count" digits.  Needs room for 8 bytes. */
static inline char *
tk_write_padded(char *w, uint32_t n, int count)
{
	return tk_write_split(w, tk_split_digits(n), count);
}

/* Writes eight digits without their leading zeros.  Needs room for 8 bytes. */
static inline char *
tk_write_significant(char *w, uint64_t digits)
{
	/* The added bit keeps the last digit of the number 0. */
	return tk_write_split(w, digits, 8 - __builtin_ctzll(digits | UINT64_C(1) << 56) / 8);
}

/* Writes a number below 100,000,000.  Needs room for 8 bytes. */
static inline char *
tk_write_small(char *w, uint32_t n)
{
	return tk_write_significant(w, tk_split_digits(n));
}

static inline char *
tk_write_unsigned(char *w, uint64_t n)
{
	const uint64_t group = 100000000;
	uint64_t	high;

	if (n < group)
		return tk_write_small(w, (uint32_t) n);
	high = n / group;
	if (high < group)
		w = tk_write_small(w, (uint32_t) high);
	else
		w = tk_write_padded(tk_write_small(w, (uint32_t) (high / group)), (uint32_t) (high % group), 8);
	return tk_write_padded(w, (uint32_t) (n % group), 8);
}

static inline char *
tk_write_signed(char *w, int64_t n)
{
	*w = '-';
	return tk_write_unsigned(w + (n < 0), n < 0 ? -(uint64_t) n : (uint64_t) n);
}

/* The digits of the number that was written last in some place.  It begins as {0}, and is never out of date. */
typedef struct TkDigits
{
	uint64_t	number;
	size_t		len;			/* 0: none was written yet */
	char		text[TK_DIGITS_ROOM];
} TkDigits;

/* Writes a number that is probably the same as the last time. */
static inline char *
tk_write_repeated(char *w, TkDigits *last, uint64_t n)
{
	if (last->number != n || last->len == 0)
	{
		last->number = n;
		last->len = (size_t) (tk_write_unsigned(last->text, n) - last->text);
	}
	memcpy(w, last->text, sizeof(last->text));
	return w + last->len;
}

/* The same for a number with a sign.  Needs one more byte of room. */
static inline char *
tk_write_repeated_signed(char *w, TkDigits *last, int64_t n)
{
	*w = '-';
	return tk_write_repeated(w + (n < 0), last, n < 0 ? -(uint64_t) n : (uint64_t) n);
}

#endif							/* TK_DIGITS_H */
