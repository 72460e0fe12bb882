/*
 * value_decimal.c
 *	  Writes numeric and money: as text, and as the unscaled number of a decimal.
 *
 * A typed numeric has the bytes that PostgreSQL stores, which numeric.c describes.  They can't change, because
 * pg_upgrade keeps them.  After a header follow groups of four decimal digits, each in 16 bits.
 */
#include <stdlib.h>

#include "records/text.h"
#include "records/value/value.h"

/* The first 16 bits of a stored numeric */
#define FORM_BITS		0xC000
#define FORM_NEGATIVE	0x4000	/* the long form, whose next 16 bits are the weight */
#define FORM_SHORT		0x8000
#define FORM_SPECIAL	0xC000
#define LONG_SCALE		0x3FFF
#define SHORT_NEGATIVE	0x2000
#define SHORT_SCALE		0x1F80
#define SHORT_SCALE_SHIFT 7
#define SHORT_WEIGHT_SIGN 0x0040
#define SHORT_WEIGHT	0x003F
#define PLUS_INFINITY	0xD000
#define MINUS_INFINITY	0xF000

#define GROUP_DIGITS	4
#define GROUP_BASE		10000

/* Numbers that need more limbs than this get their memory from the heap. */
#define STACK_LIMBS		64

static const uint32_t powers_of_ten[] = {1, 10, 100, 1000, 10000, 100000, 1000000, 10000000, 100000000, 1000000000};

/* A finite decimal, whose digits are those of a stored numeric or of a text */
typedef struct Decimal
{
	bool		negative;
	int			scale;			/* number of digits after the point */

	const char *groups;			/* NULL if it is a text */
	int			ngroups;
	int			weight;			/* number of the last group before the point; may be outside the groups */

	const char *whole;
	int			nwhole;
	const char *fraction;
} Decimal;

static inline uint16_t
read_half_word(const char *bytes, size_t i)
{
	uint16_t	word;

	memcpy(&word, bytes + i * sizeof(word), sizeof(word));
	return word;
}

/* Returns false for NaN and the infinities, and if the bytes are too few. */
static inline bool
unpack_numeric(const char *stored, size_t len, Decimal *d)
{
	uint16_t	header = len >= 2 ? read_half_word(stored, 0) : FORM_SPECIAL;

	if ((header & FORM_BITS) == FORM_SHORT)
	{
		d->negative = (header & SHORT_NEGATIVE) != 0;
		d->scale = (header & SHORT_SCALE) >> SHORT_SCALE_SHIFT;
		d->weight = (header & SHORT_WEIGHT) - (header & SHORT_WEIGHT_SIGN);
		d->groups = stored + 2;
	}
	else if ((header & FORM_BITS) != FORM_SPECIAL && len >= 4)
	{
		d->negative = (header & FORM_BITS) == FORM_NEGATIVE;
		d->scale = header & LONG_SCALE;
		d->weight = (int16_t) read_half_word(stored, 1);
		d->groups = stored + 4;
	}
	else
		return false;
	d->ngroups = (int) ((stored + len - d->groups) / 2);
	return true;
}

/* Groups of zeros at both ends are not stored. */
static inline uint32_t
group_at(const Decimal *d, int i)
{
	return i >= 0 && i < d->ngroups ? read_half_word(d->groups, (size_t) i) : 0;
}

/* Parses a text like '-123.450'.  Returns false for NaN and the infinities. */
static bool
parse_numeric(const char *text, size_t len, Decimal *d)
{
	const char *p = text;
	const char *end = text + len;

	d->negative = p < end && *p == '-';
	p += d->negative;
	d->whole = p;
	while (p < end && tk_is_digit(*p))
		p++;
	d->nwhole = (int) (p - d->whole);
	p += p < end && *p == '.';
	d->fraction = p;
	while (p < end && tk_is_digit(*p))
		p++;
	d->scale = (int) (p - d->fraction);
	return p == end && d->nwhole + d->scale > 0;
}

static inline bool
read_decimal(const TkValue *value, Decimal *d)
{
	memset(d, 0, sizeof(*d));
	if (value->kind == TK_VALUE_NUMERIC)
		return unpack_numeric(value->data, value->len, d);
	return parse_numeric(value->data, value->len, d);
}

/* Returns the four digits of a group, as tk_split_digits() does for eight. */
static inline uint64_t
split_group(uint32_t group)
{
	uint32_t	twos = group / 100 | group % 100 << 16;
	uint32_t	tens = twos * 103 >> 10 & 0x000F000F;

	return (uint64_t) (tens | (twos - tens * 10) << 8) << 32;
}

static void
append_special(TkBuffer *out, const char *stored, size_t len)
{
	uint16_t	header = len >= 2 ? read_half_word(stored, 0) : 0;

	if ((header & FORM_BITS) != FORM_SPECIAL)
		out->failed = true;
	else
		tk_buffer_string(out, header == PLUS_INFINITY ? "Infinity" : header == MINUS_INFINITY ? "-Infinity" : "NaN");
}

void
tk_append_numeric_text(TkBuffer *out, const char *stored, size_t len)
{
	Decimal		d;
	char	   *w;

	if (!unpack_numeric(stored, len, &d))
	{
		append_special(out, stored, len);
		return;
	}
	w = tk_buffer_room(out, (size_t) ((d.weight > 0 ? d.weight * GROUP_DIGITS : 0) + d.scale) + TK_DIGITS_ROOM);
	if (w == NULL)
		return;
	*w = '-';
	w = tk_write_significant(w + d.negative, split_group(d.weight >= 0 ? group_at(&d, 0) : 0));
	for (int i = 1; i <= d.weight; i++)
		w = tk_write_split(w, split_group(group_at(&d, i)), GROUP_DIGITS);
	if (d.scale > 0)
		*w++ = '.';

	/* The last group may have more digits than the scale allows.  They are written, and cut off. */
	for (int at = 0, i = d.weight + 1; at < d.scale; at += GROUP_DIGITS)
		(void) tk_write_split(w + at, split_group(group_at(&d, i++)), GROUP_DIGITS);
	tk_buffer_end_at(out, w + d.scale);
}

/* Returns the i-th digit after the point, from 0. */
static inline uint32_t
fraction_digit(const Decimal *d, int i)
{
	if (d->groups == NULL)
		return (uint32_t) (d->fraction[i] - '0');
	return group_at(d, d->weight + 1 + i / GROUP_DIGITS) / powers_of_ten[GROUP_DIGITS - 1 - i % GROUP_DIGITS] % 10;
}

bool
tk_least_scale(const TkValue *value, int *scale)
{
	Decimal		d;

	if (!read_decimal(value, &d))
		return false;
	while (d.scale > 0 && fraction_digit(&d, d.scale - 1) == 0)
		d.scale--;
	*scale = d.scale;
	return true;
}

/* A natural number of any size, whose memory is large enough */
typedef struct Limbs
{
	uint32_t   *limbs;			/* the least significant first */
	size_t		used;
} Limbs;

/* Adds up to nine decimal digits at the end of the number. */
static inline void
push_digits(Limbs *n, uint32_t digits, int count)
{
	uint64_t	sum = digits;

	for (size_t i = 0; i < n->used; i++)
	{
		sum += (uint64_t) n->limbs[i] * powers_of_ten[count];
		n->limbs[i] = (uint32_t) sum;
		sum >>= 32;
	}
	if (sum > 0)
		n->limbs[n->used++] = (uint32_t) sum;
}

/* Adds "count" digits of a text; NULL: zeros. */
static void
push_text(Limbs *n, const char *text, int count)
{
	for (int at = 0; at < count; at += 9)
	{
		int			some = count - at < 9 ? count - at : 9;
		uint32_t	digits = 0;

		for (int i = 0; text != NULL && i < some; i++)
			digits = digits * 10 + (uint32_t) (text[at + i] - '0');
		push_digits(n, digits, some);
	}
}

/* Adds the digits before the point, and "scale" digits after it. */
static void
push_decimal(Limbs *n, const Decimal *d, int scale)
{
	int			own = d->scale < scale ? d->scale : scale;

	if (d->groups == NULL)
	{
		push_text(n, d->whole, d->nwhole);
		push_text(n, d->fraction, own);
	}
	else
	{
		int			last = d->weight + own / GROUP_DIGITS;
		int			rest = own % GROUP_DIGITS;

		for (int i = 0; i <= last; i++)
			push_digits(n, group_at(d, i) % GROUP_BASE, GROUP_DIGITS);
		push_digits(n, group_at(d, last + 1) % GROUP_BASE / powers_of_ten[GROUP_DIGITS - rest], rest);
	}
	push_text(n, NULL, scale - own);
}

/* Appends a number like Java's BigInteger.toByteArray(): big-endian two's complement, without superfluous bytes. */
static void
append_twos_complement(TkBuffer *out, Limbs *n, bool negative, unsigned char *bytes, TkAppendBytes append)
{
	uint32_t	carry = negative;
	size_t		len;

	n->limbs[n->used++] = 0;	/* for the sign */
	len = n->used * 4;
	for (size_t i = 0; i < n->used; i++)
	{
		uint32_t	limb = (negative ? ~n->limbs[i] : n->limbs[i]) + carry;
		unsigned char *b = bytes + len - 4 - i * 4;

		carry = carry && limb == 0;
		b[0] = (unsigned char) (limb >> 24);
		b[1] = (unsigned char) (limb >> 16);
		b[2] = (unsigned char) (limb >> 8);
		b[3] = (unsigned char) limb;
	}
	while (len > 1 && ((bytes[0] == 0x00 && bytes[1] < 0x80) || (bytes[0] == 0xFF && bytes[1] >= 0x80)))
	{
		bytes++;
		len--;
	}
	append(out, bytes, len);
}

static void
append_unscaled(TkBuffer *out, const Decimal *d, int scale, TkAppendBytes append)
{
	int			nwhole = d->groups == NULL ? d->nwhole : d->weight < 0 ? 0 : (d->weight + 1) * GROUP_DIGITS;

	/* Nine digits fit into a limb.  One more is for the rest, and one for the sign. */
	size_t		capacity = ((size_t) nwhole + (size_t) scale) / 9 + 2;
	uint32_t	on_stack[2 * STACK_LIMBS];	/* the limbs, and then their bytes */
	Limbs		n = {capacity <= STACK_LIMBS ? on_stack : malloc(2 * capacity * sizeof(uint32_t)), 0};

	if (n.limbs == NULL)
	{
		out->failed = true;
		return;
	}
	push_decimal(&n, d, scale);
	append_twos_complement(out, &n, d->negative, (unsigned char *) (n.limbs + capacity), append);
	if (n.limbs != on_stack)
		free(n.limbs);
}

bool
tk_append_unscaled(TkBuffer *out, const TkValue *value, int scale, TkAppendBytes append)
{
	Decimal		d;

	if (!read_decimal(value, &d))
		return false;
	append_unscaled(out, &d, scale, append);
	return true;
}

/* Appends money, whose text looks like '-$1,000.00', in cents. */
static void
append_money(TkBuffer *out, const char *text, size_t len, TkAppendBytes append)
{
	char		cents[32];
	Decimal		d = {.negative = len > 0 && text[0] == '-',.whole = cents};

	for (size_t i = 0; i < len && d.nwhole < (int) sizeof(cents); i++)
	{
		if (tk_is_digit(text[i]))
			cents[d.nwhole++] = text[i];
	}
	append_unscaled(out, &d, 0, append);
}

bool
tk_append_decimal(TkBuffer *out, const TkType *type, const TkValue *value, TkAppendBytes append)
{
	if (type->kind != TK_KIND_MONEY)
		return tk_append_unscaled(out, value, tk_type_scale(type), append);
	append_money(out, value->data, value->len, append);
	return true;
}
