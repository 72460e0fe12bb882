/*
 * avro_json.c
 *	  Writes JSON in Avro, by a schema of another program.
 *
 * JSON has no types for bytes, dates, times and decimals.  They have the forms that
 * PostgreSQL's to_jsonb() gives them, so a row needs no conversion.
 *
 * A value of a union gets the first type that it fits, but a number isn't rounded
 * if another type can hold it.  Whether a value fits a record is decided by the
 * names of its members alone.  So a mistake further inside is reported where it is,
 * and nothing is tried again and again.
 */
#include <errno.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "records/format/avro.h"
#include "records/format/avro_type.h"
#include "records/format/binary.h"
#include "records/json/string_json.h"
#include "records/text.h"
#include "records/value/value.h"

#define DEPTH_MAX		(2 * TK_JSON_DEPTH_MAX) /* of a value, with the defaults in it */
#define DEFAULTS_MAX	(1024 * 1024)	/* size of a schema's defaults, in bytes.  Defaults that consist of others
										 * could be of any size. */
#define REAL_MAX		1100	/* longest text of a double: jsonb has all digits, and no exponent */
#define MS_PER_DAY		INT64_C(86400000)

/* Where a value is */
typedef struct Place
{
	const struct Place *outer;	/* NULL: it is the whole value */
	const char *name;			/* of a member; NULL: it is an array's, and has a number */
	size_t		len;
	size_t		number;
	int			depth;
} Place;

typedef struct Writer
{
	TkBuffer   *out;
	TkBuffer   *why;
	TkAvroSchema *schema;
	void		(*check_interrupts) (void);
	TkBuffer   *members;		/* the members of all records around the value, each a TkJson */
	bool		in_default;		/* the JSON is the schema's */
	size_t		default_start;
} Writer;


/*
 * Errors
 */

static void
append_place(TkBuffer *why, const Place *place)
{
	if (place->outer == NULL)
		return;
	append_place(why, place->outer);
	if (place->name != NULL)
	{
		if (why->len > 0)
			tk_buffer_char(why, '.');
		tk_buffer_append(why, place->name, place->len);
		return;
	}
	tk_buffer_char(why, '[');
	tk_unsigned(why, place->number);
	tk_buffer_char(why, ']');
}

/* Writes the place and the problem, which may have a name in it. */
static bool
fail(Writer *w, const Place *place, const char *problem, const char *name, size_t len, const char *end)
{
	tk_buffer_reset(w->why, TK_BUFFER_MAX);
	append_place(w->why, place);
	if (w->why->len > 0)
		append_literal(w->why, ": ");
	tk_buffer_string(w->why, problem);
	tk_buffer_append(w->why, name, len);
	tk_buffer_string(w->why, end);
	return false;
}

static const char *
describe_json(TkJson value)
{
	switch (tk_json_kind(value))
	{
		case '{':
			return "an object";
		case '[':
			return "an array";
		case '"':
			return "a string";
		case 'n':
			return "null";
		case '0':
			return "a number";
		default:
			return "a boolean";
	}
}

static void
describe_type(TkBuffer *why, const TkAvroType *type)
{
	/* in the order of TkAvroKind and TkAvroLogical */
	static const char *const kinds[] = {
		"null", "a boolean", "an integer of 32 bits", "an integer of 64 bits", "a number of 32 bits", "a number of 64 bits",
		"bytes like \"\\\\x00ff\"", "a string", " bytes like \"\\\\x00ff\"", "a symbol of ", "an array", "an object",
		"an object for ", "one of "
	};
	static const char *const logicals[] = {
		NULL, "a decimal with at most ", "a date", "a time", "a time", "a timestamp", "a timestamp",
		"a timestamp without time zone", "a timestamp without time zone", "a uuid"
	};
	int			i;

	if (type->kind == TK_AVRO_FIXED && type->logical == TK_AVRO_PLAIN)
		tk_unsigned(why, (uint64_t) type->size);
	tk_buffer_string(why, type->logical != TK_AVRO_PLAIN ? logicals[type->logical] : kinds[type->kind]);
	if (type->logical == TK_AVRO_DECIMAL)
	{
		tk_unsigned(why, (uint64_t) (type->precision - type->scale));
		append_literal(why, " digits before the point and ");
		tk_unsigned(why, (uint64_t) type->scale);
		append_literal(why, " behind it");
	}
	if (type->kind == TK_AVRO_ENUM || type->kind == TK_AVRO_RECORD)
		tk_buffer_string(why, type->name);
	for (i = 0; type->kind == TK_AVRO_UNION && i < type->nparts; i++)
	{
		tk_buffer_string(why, i > 0 ? ", " : "");
		tk_buffer_string(why, type->parts[i].type->logical == TK_AVRO_UUID ? "uuid" : type->parts[i].name);
	}
}

static bool
fail_type(Writer *w, const Place *place, const TkAvroType *type, TkJson value)
{
	(void) fail(w, place, "expected ", "", 0, "");
	describe_type(w->why, type);
	append_literal(w->why, ", found ");
	tk_buffer_string(w->why, describe_json(value));
	return false;
}


/*
 * Values without members.  If a value doesn't fit, these functions return false
 * and may have appended something.
 */

/* Finds a number, or the inside of a string. */
static bool
find_text(TkJson value, const char **text, size_t *len)
{
	size_t		quotes = tk_json_kind(value) == '"';

	*text = value.at + quotes;
	*len = (size_t) (value.end - value.at) - 2 * quotes;
	return quotes == 1 || tk_json_kind(value) == '0';
}

/* Copies it, for functions that need a C string. */
static bool
copy_text(TkJson value, char *copy, size_t size)
{
	const char *text;
	size_t		len;

	if (!find_text(value, &text, &len) || len == 0 || len >= size)
		return false;
	memcpy(copy, text, len);
	copy[len] = '\0';
	return true;
}

static bool
write_integer(TkBuffer *out, TkJson value, int64_t least, int64_t most)
{
	char		text[24];
	char	   *end;
	long long	n;

	if (tk_json_kind(value) != '0' || !copy_text(value, text, sizeof(text)))
		return false;
	errno = 0;
	n = strtoll(text, &end, 10);
	tk_avro_long(out, n);
	return *end == '\0' && errno == 0 && n >= least && n <= most;
}

static bool
write_real(TkBuffer *out, TkJson value, bool single)
{
	bool		special = tk_json_equals(value, "NaN") || tk_json_equals(value, "Infinity") ||
	tk_json_equals(value, "-Infinity");
	char		text[REAL_MAX];

	if ((!special && tk_json_kind(value) != '0') || !copy_text(value, text, sizeof(text)))
		return false;
	if (!special && !isfinite(single ? strtof(text, NULL) : strtod(text, NULL)))
		return false;
	return tk_append_real(out, text, strlen(text), single);
}

/* Tells whether a float or double gives the number back with all its digits. */
static bool
keeps_digits(TkJson number, bool single)
{
	char		text[REAL_MAX];
	char		again[REAL_MAX];
	const char *point;

	if (!copy_text(number, text, sizeof(text)))
		return false;
	point = strchr(text, '.');
	for (size_t len = strlen(text); point != NULL && text[len - 1] == '0'; len--)
		text[len - 1] = '\0';
	snprintf(again, sizeof(again), point != NULL ? "%#.*f" : "%.*f", point != NULL ? (int) strlen(point + 1) : 0,
			 single ? strtof(text, NULL) : strtod(text, NULL));
	return strcmp(again, text) == 0;
}

static bool
write_string(TkBuffer *out, TkJson value)
{
	size_t		start = tk_avro_begin_sized(out);

	if (tk_read_json_string(&value.at, value.end, out) != TK_STRING_OK)
		return false;
	tk_avro_end_sized(out, start, out->len - start);
	return true;
}

/* Appends the bytes of a string like "\\x00ff", which is PostgreSQL's form of a bytea. */
static bool
append_hex(TkBuffer *out, TkJson value)
{
	const char *text;
	size_t		len;

	/* JSON has a second backslash before the first. */
	return tk_json_kind(value) == '"' && find_text(value, &text, &len) && len > 0 &&
		tk_append_bytea(out, text + 1, len - 1);
}

/* Appends the bytes of a default: each character stands for the byte with its number. */
static bool
append_characters(TkBuffer *out, TkJson value)
{
	static const char escapes[] = "b\bf\fn\nr\rt\t";
	const char *p = value.at + 1;

	if (tk_json_kind(value) != '"')
		return false;
	while (p < value.end - 1)
	{
		unsigned char c = (unsigned char) *p++;

		if (c == '\\' && *p == 'u')
		{
			if (tk_hex_byte(p + 1) != 0)
				return false;
			tk_buffer_char(out, (char) tk_hex_byte(p + 3));
			p += 5;
		}
		else if (c == '\\')
		{
			const char *escape = strchr(escapes, *p);

			tk_buffer_char(out, escape ? escape[1] : *p);
			p++;
		}
		else if (c < 0x80)
			tk_buffer_char(out, (char) c);
		else if (c <= 0xC3)
			tk_buffer_char(out, (char) (c << 6 | (*p++ & 0x3F)));
		else
			return false;
	}
	return true;
}

static void
append_bytes(TkBuffer *out, const unsigned char *bytes, size_t len)
{
	tk_buffer_append(out, (const char *) bytes, len);
}

/* Tells whether a number has so few digits before and behind the point. */
static bool
has_digits(const char *text, int before, int behind)
{
	static const char digits[] = "0123456789";
	const char *whole = text + (*text == '-');
	const char *fraction;
	size_t		nfraction = 0;

	whole += strspn(whole, "0");
	fraction = whole + strspn(whole, digits);
	if (fraction - whole > before)
		return false;
	if (*fraction == '.')
		nfraction = strspn(++fraction, digits);
	if (fraction[nfraction] != '\0')
		return false;
	while (nfraction > 0 && fraction[nfraction - 1] == '0')
		nfraction--;
	return nfraction <= (size_t) behind;
}

/* Appends a decimal as a number in two's complement without its point. */
static bool
append_decimal(TkBuffer *out, const TkAvroType *type, TkJson value)
{
	char		text[2100];		/* up to 1000 digits on each side of the point */

	return copy_text(value, text, sizeof(text)) && tk_is_json_number(text, strlen(text)) &&
		has_digits(text, type->precision - type->scale, type->scale) &&
		tk_append_unscaled(out, tk_text_value(text, strlen(text)), type->scale, append_bytes);
}

/* Writes bytes or a fixed, whose numbers have their sign in front. */
static bool
write_bytes(Writer *w, const TkAvroType *type, TkJson value)
{
	bool		fixed = type->kind == TK_AVRO_FIXED;
	bool		decimal = type->logical == TK_AVRO_DECIMAL && !w->in_default;
	size_t		start = fixed ? w->out->len : tk_avro_begin_sized(w->out);
	size_t		more;

	if (w->in_default ? !append_characters(w->out, value) :
		decimal ? !append_decimal(w->out, type, value) : !append_hex(w->out, value))
		return false;
	if (!fixed)
	{
		tk_avro_end_sized(w->out, start, w->out->len - start);
		return true;
	}
	if (w->out->failed || w->out->len - start > (size_t) type->size)
		return false;
	more = (size_t) type->size - (w->out->len - start);
	if (more == 0)
		return true;
	if (!decimal || !tk_buffer_reserve(w->out, more))
		return false;
	memmove(w->out->data + start + more, w->out->data + start, w->out->len - start);
	memset(w->out->data + start, (w->out->data[start + more] & 0x80) != 0 ? 0xFF : 0, more);
	w->out->len += more;
	return true;
}

/* Tells whether it is a string like "123e4567-e89b-12d3-a456-426614174000". */
static bool
is_uuid(TkJson value)
{
	static const char form[] = "\"xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx\"";

	if ((size_t) (value.end - value.at) != strlen(form))
		return false;
	for (size_t i = 0; form[i] != '\0'; i++)
		if (form[i] == 'x' ? tk_hex_digit(value.at[i]) < 0 : value.at[i] != form[i])
			return false;
	return true;
}

/* Appends the 16 bytes of a uuid. */
static void
append_uuid(TkBuffer *out, TkJson uuid)
{
	for (const char *p = uuid.at + 1; *p != '"'; p += 2)
	{
		p += *p == '-';
		tk_buffer_char(out, (char) tk_hex_byte(p));
	}
}

static bool
write_symbol(TkBuffer *out, const TkAvroType *type, TkJson value)
{
	int			i = tk_avro_find_part(type, value);

	tk_avro_long(out, i);
	return i >= 0;
}

/*
 * Changes a timestamp of ISO 8601 or RFC 3339 to PostgreSQL's text, which can be up to
 * two characters longer.  Returns true if it has a time zone.
 */
static bool
normalize_timestamp(char *text)
{
	char	   *time = strpbrk(text, "Tt ");
	char	   *zone = time != NULL ? strpbrk(time, "+-Zz") : NULL;

	if (time != NULL)
		*time = ' ';
	if (zone == NULL)
		return false;
	if ((*zone == 'Z' || *zone == 'z') && zone[1] == '\0')
		memcpy(zone, "+00", sizeof("+00"));
	else if ((*zone == '+' || *zone == '-') && strspn(zone + 1, "0123456789") == 4 && zone[5] == '\0')
	{
		memmove(zone + 4, zone + 3, sizeof("00"));
		zone[3] = ':';
	}
	return true;
}

/* Writes a date or time that is a string. */
static bool
write_time(TkBuffer *out, TkAvroLogical logical, TkJson value)
{
	bool		local = logical == TK_AVRO_LOCAL_TIMESTAMP_MILLIS || logical == TK_AVRO_LOCAL_TIMESTAMP_MICROS;
	bool		millis = logical == TK_AVRO_TIME_MILLIS || logical == TK_AVRO_TIMESTAMP_MILLIS ||
	logical == TK_AVRO_LOCAL_TIMESTAMP_MILLIS;
	TkType		type = {.kind = TK_KIND_TIMESTAMP,.typmod = -1};
	char		text[64 + 2];
	int64_t		n;

	if (!copy_text(value, text, sizeof(text) - 2) || !tk_is_digit(text[0]))
		return false;
	if (logical == TK_AVRO_DATE)
		type.kind = TK_KIND_DATE;
	else if (logical == TK_AVRO_TIME_MILLIS || logical == TK_AVRO_TIME_MICROS)
		type.kind = TK_KIND_TIME;
	else if (normalize_timestamp(text) && local)
		return false;
	if (!tk_read_number(&type, tk_text_value(text, strlen(text)), TK_STYLE_LOGICAL, &n) || n == INT64_MAX ||
		(logical == TK_AVRO_DATE && (n < INT32_MIN || n > INT32_MAX)))
		return false;
	tk_avro_long(out, millis ? tk_to_ms(n) : n);
	return true;
}

/* Writes an int or a long.  A default may be a time of no day, which readers get from the schema anyway. */
static bool
write_whole(Writer *w, const TkAvroType *type, TkJson value)
{
	if (type->logical != TK_AVRO_PLAIN && tk_json_kind(value) == '"')
		return write_time(w->out, type->logical, value);
	if (type->logical == TK_AVRO_TIME_MILLIS && !w->in_default)
		return write_integer(w->out, value, 0, MS_PER_DAY);
	if (type->logical == TK_AVRO_TIME_MICROS && !w->in_default)
		return write_integer(w->out, value, 0, MS_PER_DAY * 1000);
	return type->kind == TK_AVRO_INT ? write_integer(w->out, value, INT32_MIN, INT32_MAX) :
		write_integer(w->out, value, INT64_MIN, INT64_MAX);
}

static bool
write_scalar(Writer *w, const TkAvroType *type, TkJson value)
{
	char		kind = tk_json_kind(value);

	switch (type->kind)
	{
		case TK_AVRO_NULL_TYPE:
			return kind == 'n';
		case TK_AVRO_BOOLEAN:
			tk_buffer_char(w->out, kind == 't');
			return kind == 't' || kind == 'f';
		case TK_AVRO_INT:
		case TK_AVRO_LONG:
			return write_whole(w, type, value);
		case TK_AVRO_FLOAT:
		case TK_AVRO_DOUBLE:
			return write_real(w->out, value, type->kind == TK_AVRO_FLOAT);
		case TK_AVRO_BYTES:
		case TK_AVRO_FIXED:
			if (type->logical != TK_AVRO_UUID || !is_uuid(value))
				return write_bytes(w, type, value);
			append_uuid(w->out, value);
			return true;
		case TK_AVRO_STRING:
			/* Many schemas have "" as the default of a uuid. */
			return (type->logical != TK_AVRO_UUID || w->in_default || is_uuid(value)) && write_string(w->out, value);
		case TK_AVRO_ENUM:
			return write_symbol(w->out, type, value);
		default:
			return false;
	}
}


/*
 * Values with members
 */

static bool write_value(Writer *w, const TkAvroType *type, TkJson value, const Place *place);

/* A default is marked while it is written, so that must not be left half done.  Its size is limited. */
static void
allow_interrupt(const Writer *w)
{
	if (w->check_interrupts != NULL && !w->in_default)
		w->check_interrupts();
}

/* Writes an array or a map: a block of members, which begins with their number, and an empty block. */
static bool
write_list(Writer *w, const TkAvroType *type, TkJson value, const Place *place)
{
	bool		map = type->kind == TK_AVRO_MAP;
	TkJson		inside = tk_json_inside(value);
	TkJson		name;
	TkJson		member;
	size_t		start;
	size_t		n = 0;

	if (tk_json_kind(value) != (map ? '{' : '['))
		return fail_type(w, place, type, value);
	start = tk_avro_begin_sized(w->out);
	for (; tk_json_next(&inside, map ? &name : NULL, &member); n++)
	{
		Place		inner = {.outer = place,.number = n,.depth = place->depth + 1};

		if (map)
		{
			inner.name = name.at + 1;
			inner.len = (size_t) (name.end - name.at) - 2;
			if (!write_string(w->out, name))
				return fail(w, place, "a key can't be a string", "", 0, "");
		}
		if (!write_value(w, type->parts->type, member, &inner))
			return false;
	}
	tk_avro_end_sized(w->out, start, n);
	if (n > 0)
		tk_avro_long(w->out, 0);
	return true;
}

/* Writes a field's default, and remembers its bytes. */
static bool
write_default(Writer *w, TkAvroPart *field, const Place *place)
{
	bool		outermost = !w->in_default;
	size_t		start = w->out->len;
	size_t		len;
	char	   *copy;
	bool		ok;

	if (field->default_bytes != NULL)
	{
		tk_buffer_append(w->out, field->default_bytes, field->default_len);
		return true;
	}
	if (field->in_use)
		return fail(w, place, "the default contains itself", "", 0, "");
	if (outermost)
		w->default_start = start;
	w->in_default = field->in_use = true;
	ok = write_value(w, field->type, field->default_value, place);
	field->in_use = false;
	w->in_default = !outermost;
	if (!ok || w->out->failed)
		return false;
	len = w->out->len - start;
	if (w->schema->default_len + len > DEFAULTS_MAX)
		return fail(w, place, "the schema's defaults are too large", "", 0, "");
	copy = tk_schema_alloc(&w->schema->pool, len);
	if (copy == NULL)
		return fail(w, place, "there is not enough memory", "", 0, "");
	if (len > 0)
		memcpy(copy, w->out->data + start, len);
	field->default_bytes = copy;
	field->default_len = len;
	w->schema->default_len += len;
	return true;
}

/* Notes which field has which member, from this place in w->members on. */
static bool
sort_members(Writer *w, const TkAvroType *type, TkJson value, const Place *place)
{
	size_t		start = w->members->len;
	size_t		size = (size_t) type->nparts * sizeof(TkJson);
	TkJson		inside = tk_json_inside(value);
	TkJson		name;
	TkJson		member;

	if (size > 0 && !tk_buffer_reserve(w->members, size))
		return fail(w, place, "out of memory", "", 0, "");
	if (size > 0)
		memset(w->members->data + start, 0, size);
	w->members->len += size;
	while (tk_json_next(&inside, &name, &member))
	{
		int			i = tk_avro_find_part(type, name);

		if (i < 0)
			return fail(w, place, "the schema has no field ", name.at, (size_t) (name.end - name.at), "");
		memcpy(w->members->data + start + (size_t) i * sizeof(TkJson), &member, sizeof(TkJson));
	}
	return true;
}

static bool
write_record(Writer *w, const TkAvroType *type, TkJson value, const Place *place)
{
	size_t		start = w->members->len;
	int			i;

	if (tk_json_kind(value) != '{')
		return fail_type(w, place, type, value);
	if (!sort_members(w, type, value, place))
		return false;
	for (i = 0; i < type->nparts; i++)
	{
		TkAvroPart *field = &type->parts[i];
		Place		inner = {.outer = place,.name = field->name,.len = strlen(field->name),.depth = place->depth + 1};
		TkJson		member;

		memcpy(&member, w->members->data + start + (size_t) i * sizeof(TkJson), sizeof(TkJson));
		if (member.at == NULL && field->default_value.at == NULL)
			return fail(w, place, "the field \"", field->name, strlen(field->name), "\" is missing and has no default");
		if (member.at != NULL ? !write_value(w, field->type, member, &inner) : !write_default(w, field, &inner))
			return false;
	}
	w->members->len = start;
	return true;
}

/* Tells whether the object has the names of this record's fields: no others, and all that have no default. */
static bool
has_fields(const TkAvroType *type, TkJson value)
{
	TkJson		inside = tk_json_inside(value);
	TkJson		name;
	TkJson		member;
	int			missing = type->nrequired;

	while (tk_json_next(&inside, &name, &member))
	{
		int			i = tk_avro_find_part(type, name);

		if (i < 0)
			return false;
		missing -= type->parts[i].default_value.at == NULL;
	}
	return missing == 0;
}

/* Writes a value of the union's type with this number. */
static bool
write_member(Writer *w, const TkAvroType *type, int i, TkJson value, const Place *place)
{
	tk_avro_long(w->out, i);
	return write_value(w, type->parts[i].type, value, place);
}

/*
 * Avro's own JSON names the type of a value in a union, as in {"string": "x"}.
 * Returns the number of the type, or -1.
 */
static int
find_named_type(const TkAvroType *type, TkJson value, TkJson *named)
{
	TkJson		inside = tk_json_inside(value);
	TkJson		name;
	TkJson		other;

	if (tk_json_kind(value) != '{' || !tk_json_next(&inside, &name, named) || tk_json_next(&inside, &other, &other))
		return -1;
	return tk_avro_find_part(type, name);
}

/* Tells whether a value without members fits a type, and appends nothing. */
static bool
fits_scalar(Writer *w, const TkAvroType *type, TkJson value)
{
	size_t		start = w->out->len;
	bool		fits = write_scalar(w, type, value);

	w->out->len = start;
	return fits;
}

static bool
is_real(const TkAvroType *type)
{
	return type->kind == TK_AVRO_FLOAT || type->kind == TK_AVRO_DOUBLE;
}

/*
 * The first type of a union that a number fits is a float or a double.  If that would
 * round it, returns the first later type that doesn't, or else the double.
 */
static int
choose_exact_type(Writer *w, const TkAvroType *type, int first, TkJson number)
{
	int			best = first;

	for (int i = first + 1; i < type->nparts; i++)
	{
		const TkAvroType *part = type->parts[i].type;

		if (!fits_scalar(w, part, number))
			continue;
		if (keeps_digits(number, type->parts[first].type->kind == TK_AVRO_FLOAT))
			return first;
		if (!is_real(part) || keeps_digits(number, part->kind == TK_AVRO_FLOAT))
			return i;
		if (part->kind == TK_AVRO_DOUBLE)
			best = i;
	}
	return best;
}

static bool
write_union(Writer *w, const TkAvroType *type, TkJson value, const Place *place)
{
	int			similar = 0;	/* how many records could be meant, and the last of them */
	int			last = 0;
	int			i;
	TkJson		named;

	for (i = 0; i < type->nparts; i++)
	{
		const TkAvroType *part = type->parts[i].type;
		size_t		start = w->out->len;

		allow_interrupt(w);
		if (part->kind == TK_AVRO_RECORD && tk_json_kind(value) == '{')
		{
			if (has_fields(part, value))
				return write_member(w, type, i, value, place);
			similar++;
			last = i;
		}
		else if (part->kind == TK_AVRO_ARRAY || part->kind == TK_AVRO_MAP)
		{
			if (tk_json_kind(value) == (part->kind == TK_AVRO_MAP ? '{' : '['))
				return write_member(w, type, i, value, place);
		}
		else
		{
			int			best;

			tk_avro_long(w->out, i);
			if (!write_scalar(w, part, value))
			{
				w->out->len = start;
				continue;
			}
			best = is_real(part) && tk_json_kind(value) == '0' && !w->in_default ? choose_exact_type(w, type, i, value) : i;
			if (best == i)
				return true;
			w->out->len = start;
			return write_member(w, type, best, value, place);
		}
	}
	i = find_named_type(type, value, &named);
	if (i >= 0)
		return write_member(w, type, i, named, place);

	/* It fits none.  If only one record could be meant, this says what is wrong with it. */
	return similar == 1 ? write_member(w, type, last, value, place) : fail_type(w, place, type, value);
}

static bool
write_value(Writer *w, const TkAvroType *type, TkJson value, const Place *place)
{
	allow_interrupt(w);
	if (w->out->failed)
		return fail(w, place, "there is not enough memory", "", 0, "");
	if (place->depth > DEPTH_MAX)
		return fail(w, place, "it is nested too deeply", "", 0, "");
	if (w->in_default && w->out->len - w->default_start > DEFAULTS_MAX)
		return fail(w, place, "the schema's defaults are too large", "", 0, "");
	switch (type->kind)
	{
		case TK_AVRO_ARRAY:
		case TK_AVRO_MAP:
			return write_list(w, type, value, place);
		case TK_AVRO_RECORD:
			return write_record(w, type, value, place);
		case TK_AVRO_UNION:
			return write_union(w, type, value, place);
		default:
			return write_scalar(w, type, value) || fail_type(w, place, type, value);
	}
}

bool
tk_avro_write_json(TkBuffer *out, TkAvroSchema *schema, const char *json, size_t len, TkAvroCaller *caller,
				   TkBuffer *why)
{
	Writer		w = {out, why, schema, caller->check_interrupts, &caller->scratch, false, 0};
	Place		place = {0};
	TkJson		value;
	bool		ok;

	tk_buffer_free(w.members);
	if (!tk_json_read(json, len, &value))
		return fail(&w, &place, "it isn't JSON, or nested too deeply", "", 0, "");
	ok = write_value(&w, schema->type, value, &place);
	if (out->failed)
		ok = fail(&w, &place, "there is not enough memory", "", 0, "");
	tk_buffer_free(w.members);
	return ok;
}
