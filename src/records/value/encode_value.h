/*
 * encode_value.h
 *	  Functions that write column values, shared by the files that do so.
 *
 * Only this layer includes this file.  All other code uses encode.h.  Texts are
 * UTF-8 with "len" bytes and no terminating NUL.  No function keeps a pointer
 * to them.
 */
#ifndef TK_ENCODE_VALUE_H
#define TK_ENCODE_VALUE_H

#include "records/envelope/encode.h"
#include "records/json/escape.h"

#define append_literal(out, literal) tk_buffer_append(out, literal, sizeof(literal) - 1)

/* Writes to reserved memory, and returns the end. */
#define write_literal(w, literal) ((char *) memcpy(w, literal, sizeof(literal) - 1) + sizeof(literal) - 1)

/* More bits of "style", used only by these files */
#define TK_STYLE_ELEMENT	4	/* the value is an array's element, for which Debezium has other rules */
#define TK_STYLE_INNER		8	/* the value is within JSON that becomes a string itself, as hstore does in
								 * Debezium */
#define TK_STYLE_LOGICAL	16	/* dates, times and decimals are numbers, as the logical types of formats with
								 * schemas have them; all other values are readable */

#define TK_STYLE_TYPED		32	/* no value has another type than its schema in JSON Schema says: NaN and the
								 * infinities are null */
#define TK_STYLE_OWN_DIGITS	64	/* dates and times are written as without the option time_precision */
#define TK_STYLE_QUOTED		512 /* only for tk_append_unavailable(): the placeholder of a json value is valid JSON */

/*
 * Appends a JSON string with the escapes that "style" asks for.  In the style
 * TK_STYLE_DEBEZIUM the bytes must equal those of Java's libraries, because
 * the bytes of a key decide its partition.
 */
extern void tk_json_text(TkBuffer *out, const char *text, size_t len, int style);

/*
 * Writes a typed value of this kind into TK_SCALAR_ROOM bytes, and returns the end.  A plan keeps it for a column, so
 * that nothing is left to decide for each row.
 */
typedef struct TkScalarWriter
{
	char		kind;
	char	   *(*write) (char *w, const TkType *type, const TkValue *value);	/* NULL: there is none */
} TkScalarWriter;

#define TK_SCALAR_ROOM	64

/* Finds the function that writes the same as tk_json_value(). */
extern TkScalarWriter tk_find_json_scalar(const TkType *type, int style);

/* Appends bytes as a JSON string in base64. */
extern void tk_append_base64(TkBuffer *out, const unsigned char *bytes, size_t len);

/*
 * Appends bytes, given as hex digits, as a JSON string in base64.  Returns
 * false, and appends nothing, if the text isn't hex.
 */
extern bool tk_append_hex(TkBuffer *out, const char *text, size_t len);

/* True if the text is a number by JSON's grammar. */
extern bool tk_is_json_number(const char *p, size_t len);

/*
 * Append arrays, composites and hstore as JSON.  Return false if the text
 * doesn't have the form of its type.  Then "out" contains an incomplete part,
 * which the caller must remove.
 */
extern bool tk_append_array(TkBuffer *out, const TkType *type, const char *text, size_t len, int style);
extern bool tk_append_composite(TkBuffer *out, const TkType *type, const char *text, size_t len, int style);
extern bool tk_append_hstore(TkBuffer *out, const TkType *type, const char *text, size_t len, int style);

/*
 * Appends a value as Debezium writes it.  Returns false, and appends nothing,
 * if Debezium's form is the same as that of TK_SCALARS_READABLE.
 */
extern bool tk_append_debezium_value(TkBuffer *out, const TkType *type, const TkValue *value, int style);

/* The same for TK_STYLE_LOGICAL */
extern bool tk_append_logical_value(TkBuffer *out, const TkType *type, const TkValue *value, int style);

/* Appends the text of a float as Java writes the number. */
extern void tk_append_java_float(TkBuffer *out, const char *text, size_t len, bool single);

/* True if the type is a decimal in the style TK_STYLE_LOGICAL: other numerics have no scale, or one that no format has. */
static inline bool
tk_is_decimal(const TkType *type)
{
	int			scale = (type->typmod - 4) & 0xFFFF;
	int			precision = (type->typmod - 4) >> 16 & 0xFFFF;

	return type->kind == TK_KIND_MONEY ||
		(type->kind == TK_KIND_NUMERIC && type->typmod >= 0 && scale <= precision);
}

/* True if a value is written as an unscaled number, whose scale is that of its type. */
static inline bool
tk_is_unscaled(const TkType *type, int style)
{
	if ((style & TK_STYLE_DEBEZIUM) != 0)
		return type->form == TK_FORM_USUAL &&
			(type->kind == TK_KIND_MONEY || (type->kind == TK_KIND_NUMERIC && type->typmod >= 0));
	return (style & TK_STYLE_LOGICAL) != 0 && tk_is_decimal(type);
}

/* False if Debezium leaves out columns of this type, because it has no converter for it. */
extern bool tk_debezium_can_convert(const TkType *type);

/* Appends the placeholder for a value that the WAL doesn't have, in the form that "style" asks for. */
extern void tk_append_unavailable(TkBuffer *out, const TkType *type, int style);

#endif							/* TK_ENCODE_VALUE_H */
