/*
 * digest.c
 *	  Digests of values in JSON: see digest.h.
 *
 * The digest of an object is made of the sum of those of its members, so their order doesn't matter.
 */
#include "records/format/binary.h"
#include "records/readback/digest.h"
#include "records/value/value.h"

/* Each kind of value has another seed. */
typedef enum Tag
{
	TAG_STRING,
	TAG_ESCAPED,				/* a string that has no text */
	TAG_BOOLEAN,
	TAG_POSITIVE,
	TAG_NEGATIVE,
	TAG_REAL,
	TAG_ARRAY,
	TAG_OBJECT,
	TAG_DEEP,
	TAG_COUNT
} Tag;

/* So many decimal digits always fit into 64 bits. */
#define GROUP_DIGITS 19

static uint64_t
digest_text(const TkDigester *d, const char *text, size_t len)
{
	return d->hash(text, len, d->seed + TAG_STRING);
}

/*
 * Types
 */

/* Records have U+FFFD for the bytes of a name that aren't UTF-8. */
static TkJsonString
copy_name(TkSchemaPool *pool, const char *name)
{
	TkBuffer	text = {0};
	TkJsonString copy = {0};

	tk_append_text(&text, name, strlen(name), TK_ESCAPE_NONE);
	pool->failed = pool->failed || text.failed;
	copy.data = tk_schema_copy(pool, text.data, text.len);
	copy.len = strlen(copy.data);
	tk_buffer_free(&text);
	return copy;
}

static TkDigestType describe_type(const TkDigester *d, TkSchemaPool *pool, const TkType *type, int style);

/* Describes those of n columns that are wanted.  NULL: all are. */
static TkDigestType
describe_fields(const TkDigester *d, TkSchemaPool *pool, const TkAttribute *columns, int n, const bool *wanted,
				int style)
{
	TkDigestField *fields = tk_schema_alloc(pool, sizeof(TkDigestField) * (size_t) n);
	TkFieldName *names = tk_schema_alloc(pool, sizeof(TkFieldName) * (size_t) n);
	TkDigestType result = {.omits_nulls = true,.fields = fields};

	if (fields == NULL || names == NULL)
		return result;
	for (int i = 0; i < n; i++)
	{
		names[i].column = columns[i].name;
		names[i].field = columns[i].field;
	}
	if (n > 0 && names[0].field == NULL)
		tk_name_fields(pool, names, n, NULL, 0);
	for (int i = 0; i < n; i++)
	{
		TkDigestField *field = &fields[result.nfields];

		if (wanted != NULL && !wanted[i])
			continue;
		field->name = copy_name(pool, names[i].column);
		field->field = copy_name(pool, names[i].field);
		field->hash = digest_text(d, field->name.data, field->name.len);
		field->type = describe_type(d, pool, &columns[i].type, style);
		result.nfields++;
	}
	return result;
}

static TkDigestType
describe_type(const TkDigester *d, TkSchemaPool *pool, const TkType *type, int style)
{
	TkDigestType result = {.omits_nulls = type->kind != TK_KIND_JSON && type->kind != TK_KIND_HSTORE};

	switch (type->kind)
	{
		case TK_KIND_ARRAY:
			return describe_type(d, pool, type->element, style);
		case TK_KIND_COMPOSITE:
			return describe_fields(d, pool, type->attributes, type->nattributes, NULL, style);
		case TK_KIND_REAL:
		case TK_KIND_HALFVEC:
			result.numbers = TK_NUMBER_FLOAT;
			break;
		case TK_KIND_FLOAT:
		case TK_KIND_VECTOR:
		case TK_KIND_POINT:
		case TK_KIND_LINE:
		case TK_KIND_CIRCLE:
			result.numbers = TK_NUMBER_DOUBLE;
			break;
		case TK_KIND_DATE:
			result.days = (style & TK_STYLE_DEBEZIUM) != 0;
			break;
		case TK_KIND_NUMERIC:
		case TK_KIND_MONEY:
			result.numbers = type->form == TK_FORM_DOUBLE ? TK_NUMBER_DOUBLE : TK_NUMBER_EXACT;
			result.decimal = tk_is_unscaled(type, style);
			result.scale = result.decimal ? tk_type_scale(type) : 0;
			break;
		default:
			break;
	}
	return result;
}

TkDigestType
tk_describe_row(const TkDigester *d, TkSchemaPool *pool, const TkRelation *relation, const bool *wanted, int style)
{
	TkAttribute *columns = tk_schema_alloc(pool, sizeof(TkAttribute) * (size_t) relation->ncolumns);
	int			n = columns != NULL ? relation->ncolumns : 0;
	TkDigestType row;

	for (int i = 0; i < n; i++)
	{
		columns[i].name = relation->columns[i].name;
		columns[i].field = relation->columns[i].field;
		columns[i].type = relation->columns[i].type;
	}
	row = describe_fields(d, pool, columns, n, wanted, style);
	if (pool->failed)
		row.nfields = 0;
	return row;
}

static inline bool
is_same_name(TkJsonString a, TkJsonString b)
{
	return a.len == b.len && memcmp(a.data, b.data, a.len) == 0;
}

const TkDigestField *
tk_find_digest_field(const TkDigestType *type, TkJsonString name, bool binary, int *next)
{
	for (int tried = 0, i = *next; tried < type->nfields; tried++, i++)
	{
		const TkDigestField *field;

		if (i >= type->nfields)
			i = 0;
		field = &type->fields[i];

		/*
		 * Protobuf's pg_json has JSON within a binary record.  A name that is no identifier can only be from
		 * there.
		 */
		if ((binary && is_same_name(name, field->field)) ||
			(is_same_name(name, field->name) && (!binary || !tk_is_identifier(field->name.data))))
		{
			*next = i + 1;
			return field;
		}
	}
	return NULL;
}

/*
 * Values
 */

/* Digests a valid number as its sign, its digits without the zeros at both ends, and the exponent of the last one. */
static uint64_t
digest_exact_number(const TkDigester *d, const char *p, const char *end)
{
	uint64_t	digest = d->seed + (*p == '-' ? TAG_NEGATIVE : TAG_POSITIVE);
	const char *point = NULL;
	const char *last;
	int64_t		exponent = 0;
	uint64_t	group = 0;
	int			digits = 0;

	for (last = p; last < end && *last != 'e' && *last != 'E'; last++)
	{
		if (*last == '.')
			point = last;
	}
	if (point == NULL)
		point = last;
	if (last < end)
	{
		const char *from = last + 1 + (last[1] == '+');

		(void) tk_read_integer(from, (size_t) (end - from), &exponent);
	}
	while (p < last && *p <= '0')	/* also the sign and the point */
		p++;
	while (p < last && last[-1] <= '0')
		last--;
	if (p == last)
		return tk_combine_digests(d->seed + TAG_POSITIVE, 0);
	for (; p < last; p++)
	{
		if (p == point)
			continue;
		if (digits == GROUP_DIGITS)
		{
			digest = tk_combine_digests(digest, group);
			group = digits = 0;
		}
		group = group * 10 + (uint64_t) (*p - '0');
		digits++;
	}

	/* The length of the last group tells its leading zeros. */
	digest = tk_combine_digests(digest + (uint64_t) digits * TAG_COUNT, group);
	return tk_combine_digests(digest, (uint64_t) exponent + (uint64_t) (point - last + (last > point)));
}

static uint64_t
digest_number(const TkDigester *d, TkNumberForm form, const char *text, size_t len)
{
	uint64_t	bits = 0;
	TkBuffer	real = {(char *) &bits, 0, sizeof(bits), false};

	if (form != TK_NUMBER_EXACT && tk_append_real(&real, text, len, form == TK_NUMBER_FLOAT))
		return tk_combine_digests(d->seed + TAG_REAL, bits);
	return digest_exact_number(d, text, text + len);
}

static uint64_t
digest_days(const TkDigester *d, const char *text, size_t len)
{
	char		digits[TK_DIGITS_ROOM];
	int64_t		days;

	/* A longer number could wrap around. */
	if (len > strlen("-2147483648") || !tk_read_integer(text, len, &days))
		return digest_exact_number(d, text, text + len);
	return digest_exact_number(d, digits, tk_write_signed(digits, tk_streamed_days(days)));
}

/* Gives an unscaled number the digest of {"scale":...,"value":...}, which the binary formats are decoded to. */
static uint64_t
digest_decimal(const TkDigester *d, int scale, uint64_t unscaled)
{
	char		digits[TK_DIGITS_ROOM];
	uint64_t	number = digest_exact_number(d, digits, tk_write_signed(digits, scale));

	return tk_combine_digests(d->seed + TAG_OBJECT, tk_combine_digests(digest_text(d, "scale", 5), number) +
							  tk_combine_digests(digest_text(d, "value", 5), unscaled));
}

static uint64_t
digest_string(TkDigester *d, const TkDigestType *type)
{
	TkJsonString string;
	uint64_t	digest;

	tk_scan_string(&d->json, &string);
	if (string.escapes)
		tk_unescape_string(&string, &d->text);
	digest = d->hash(string.data, string.len, d->seed + (string.escapes ? TAG_ESCAPED : TAG_STRING));
	return type->decimal ? digest_decimal(d, d->scale >= 0 ? d->scale : type->scale, digest) : digest;
}

static uint64_t digest_value(TkDigester *d, const TkDigestType *type, int depth);

static uint64_t
digest_array(TkDigester *d, const TkDigestType *type, int depth)
{
	uint64_t	digest = tk_combine_digests(d->seed + TAG_ARRAY, 0);

	for (bool more = tk_scan_open(&d->json, ']'); more; more = tk_scan_more(&d->json, ']'))
		digest = tk_combine_digests(digest, digest_value(d, type, depth + 1));
	return digest;
}

static uint64_t
digest_object(TkDigester *d, const TkDigestType *type, int depth)
{
	TkDigestType inner = *type;
	uint64_t	sum = 0;
	int			next = 0;

	inner.decimal = false;
	for (bool more = tk_scan_open(&d->json, '}'); more; more = tk_scan_more(&d->json, '}'))
	{
		TkJsonString name = tk_digest_name(d);
		const TkDigestField *field = tk_find_digest_field(type, name, d->binary, &next);
		uint64_t	hash;
		uint64_t	value;

		if (field == NULL && type->fields != NULL)
		{
			tk_scan_value(&d->json, depth + 1);
			continue;
		}
		hash = field != NULL ? field->hash : digest_text(d, name.data, name.len) + name.escapes;
		value = digest_value(d, field != NULL ? &field->type : &inner, depth + 1);
		if (value != 0 || !type->omits_nulls)
			sum += tk_combine_digests(hash, value);
	}
	return tk_combine_digests(d->seed + TAG_OBJECT, sum);
}

static uint64_t
digest_value(TkDigester *d, const TkDigestType *type, int depth)
{
	char		first = tk_scan_peek(&d->json);
	const char *start = d->json.at;

	if (first == '"')
		return digest_string(d, type);
	if (first == '[' && depth < TK_JSON_DEPTH_MAX)
		return digest_array(d, type, depth);
	if (first == '{' && depth < TK_JSON_DEPTH_MAX)
		return digest_object(d, type, depth);
	tk_scan_value(&d->json, depth);
	if (d->json.failed || first == 'n')
		return 0;
	if (first == 't' || first == 'f')
		return tk_combine_digests(d->seed + TAG_BOOLEAN, first == 't');

	/* What lies deeper is compared as it is spelt. */
	if (first == '[' || first == '{')
		return d->hash(start, (size_t) (d->json.at - start), d->seed + TAG_DEEP);
	if (type->days && !d->in_key)
		return digest_days(d, start, (size_t) (d->json.at - start));
	return digest_number(d, type->numbers, start, (size_t) (d->json.at - start));
}

uint64_t
tk_digest_value(TkDigester *d, const TkDigestType *type)
{
	return digest_value(d, type, 0);
}
