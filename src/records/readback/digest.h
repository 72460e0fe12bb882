/*
 * digest.h
 *	  Digests of values in JSON, which don't depend on how a value is spelt.
 *
 * A column's type decides what JSON leaves open: whether a number is a float, whether a null member is the same as an
 * absent one, and which members count.  A value of another type than its column's has a digest all the same.
 */
#ifndef TK_DIGEST_H
#define TK_DIGEST_H

#include "records/change.h"
#include "records/json/json_scanner.h"
#include "records/schema/schema.h"

typedef enum TkNumberForm
{
	TK_NUMBER_EXACT,
	TK_NUMBER_FLOAT,			/* programs write different digits for the same float */
	TK_NUMBER_DOUBLE
} TkNumberForm;

/* How to read a value.  An array has the type of its elements.  {0} fits any value. */
typedef struct TkDigestType
{
	TkNumberForm numbers;
	bool		omits_nulls;	/* a null member is the same as an absent one */
	bool		days;			/* a number is a date of Debezium, which has two for each infinity */
	bool		decimal;		/* a string is an unscaled number in base64 */
	int			scale;			/* of a decimal whose record doesn't tell it */
	int			nfields;
	const struct TkDigestField *fields; /* of a row or composite type; NULL: all members count */
} TkDigestType;

/* A column or attribute */
typedef struct TkDigestField
{
	TkJsonString name;			/* in JSON; it ends with a NUL */
	TkJsonString field;			/* in the binary formats */
	uint64_t	hash;			/* of the name */
	TkDigestType type;
} TkDigestField;

typedef struct TkDigester
{
	uint64_t	(*hash) (const char *data, size_t len, uint64_t seed);
	uint64_t	seed;
	TkBuffer	text;			/* of the latest string with escapes */

	/* The record that is being read */
	TkJsonScanner json;
	bool		binary;			/* it has the names of the binary formats */
	bool		in_key;			/* its key is being read, where another number is another key */
	int			scale;			/* of the decimals in the present column; -1: the type tells it */
} TkDigester;

/*
 * Describes a row with the columns for which "wanted" is true.  "style" is that of the relation's plan.  If the pool
 * fails, the result has no fields.
 */
extern TkDigestType tk_describe_row(const TkDigester *d, TkSchemaPool *pool, const TkRelation *relation,
									const bool *wanted, int style);

/* Returns the field with a name, or NULL.  The search begins at *next, which is then set to the field after it. */
extern const TkDigestField *tk_find_digest_field(const TkDigestType *type, TkJsonString name, bool binary, int *next);

/* Reads the name of a member, without its escapes.  It is valid until the next name or value is read. */
static inline TkJsonString
tk_digest_name(TkDigester *d)
{
	TkJsonString name;

	tk_scan_name(&d->json, &name);
	if (name.escapes)
		tk_unescape_string(&name, &d->text);
	return name;
}

/* Reads a value and returns its digest, which is 0 for null. */
extern uint64_t tk_digest_value(TkDigester *d, const TkDigestType *type);

/* The finalizer of SplitMix64.  Different numbers stay different. */
static inline uint64_t
tk_mix_bits(uint64_t n)
{
	n = (n ^ n >> 30) * UINT64_C(0xBF58476D1CE4E5B9);
	n = (n ^ n >> 27) * UINT64_C(0x94D049BB133111EB);
	return n ^ n >> 31;
}

/* Returns the digest of a pair, whose order matters. */
static inline uint64_t
tk_combine_digests(uint64_t first, uint64_t second)
{
	return tk_mix_bits(tk_mix_bits(first + UINT64_C(0x9E3779B97F4A7C15)) + second);
}

#endif							/* TK_DIGEST_H */
