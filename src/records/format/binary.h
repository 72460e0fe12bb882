/*
 * binary.h
 *	  Parts that the binary formats have in common: format_avro.c,
 *	  format_protobuf.c, and the files of their own.
 */
#ifndef TK_BINARY_H
#define TK_BINARY_H

#include "records/buffer.h"
#include "records/change.h"
#include "records/schema/schema.h"

static inline bool
tk_is_ascii(const char *text, size_t len)
{
	uint64_t	all = 0;
	uint64_t	word;

	for (; len >= sizeof(word); len -= sizeof(word), text += sizeof(word))
	{
		memcpy(&word, text, sizeof(word));
		all |= word;
	}
	for (; len > 0; len--)
		all |= (unsigned char) *text++;
	return (all & UINT64_C(0x8080808080808080)) == 0;
}

/* Reads a number or one of its special values, and appends it as a float or a double. */
extern bool tk_append_real(TkBuffer *out, const char *text, size_t len, bool single);

/* The same for a column's value */
extern bool tk_append_real_value(TkBuffer *out, const TkValue *value, bool single);

/* Appends the bytes of a bytea, whose text looks like '\x00ff'.  Returns false for another text. */
extern bool tk_append_bytea(TkBuffer *out, const char *text, size_t len);

/*
 * Appends a value by way of its JSON, which from_json() converts.  Returns false
 * if the schema has no form for it.
 */
typedef bool (*TkFromJson) (TkBuffer *out, const TkSchema *schema, const char *json, size_t len);
extern bool tk_append_by_json(TkBuffer *out, const TkSchema *schema, const TkType *type, const TkValue *value, int style,
							  TkFromJson from_json);

/*
 * Appends a value whose JSON is a short string, such as a timestamptz: the
 * length, shifted left, and the text.  This needs no memory of its own.  Returns
 * false, and appends nothing, if the value is another one.
 */
extern bool tk_append_short_string(TkBuffer *out, const TkType *type, const TkValue *value, int style, int shift);

/*
 * Strings of Debezium's envelope: "xid:lsn", and [null,"23"] or ["12","23"].
 * The functions return their lengths.
 */
#define TK_ID_MAX	64
extern size_t tk_write_transaction_id(char id[TK_ID_MAX], const TkTransaction *transaction);
extern size_t tk_write_sequence(char sequence[TK_ID_MAX], TkTransaction *transaction, const TkChange *change);

/* Returns the milliseconds of a time in µs, rounded down also before 1970. */
static inline int64_t
tk_to_ms(int64_t us)
{
	return us / 1000 - (us % 1000 < 0);
}

/* The same in nanoseconds.  After the year 2262 the number wraps around. */
static inline int64_t
tk_to_ns(int64_t us)
{
	return (int64_t) ((uint64_t) us * 1000);
}

/*
 * Reads JSON that encode_*.c have written, and appends what it means to "out".
 * Functions return false if something else stands there.
 */
typedef struct TkJsonReader
{
	const char *at;
	const char *end;
	TkBuffer   *out;
} TkJsonReader;

extern bool tk_skip_char(TkJsonReader *r, char c);
extern bool tk_skip_word(TkJsonReader *r, const char *word);

/* Skips a value of any type. */
extern void tk_skip_value(TkJsonReader *r);

/* Skips the name of a member, with the colon. */
extern bool tk_skip_name(TkJsonReader *r);

/* Finds a number, or one of the strings "NaN", "Infinity" and "-Infinity". */
extern bool tk_find_number(TkJsonReader *r, const char **text, size_t *len);

/* Appends the text of a string, or the bytes that it has in base64. */
extern bool tk_read_text(TkJsonReader *r);
extern bool tk_read_base64(TkJsonReader *r);

#endif							/* TK_BINARY_H */
