/*
 * avro_type.c
 *	  Reads schemas of other programs in Avro's language.
 *
 * As Avro's own libraries do, this ignores properties that don't matter for
 * writing, and logical types that don't fit the type below.
 */
#include <stdlib.h>
#include <string.h>

#include "records/format/avro_type.h"
#include "records/text.h"

#define SCHEMA_MAX			(1024 * 1024)	/* longest schema, in bytes.  A registry keeps it in a record of
											 * Kafka. */
#define DECIMAL_DIGITS_MAX	1000	/* PostgreSQL's numeric has no larger precision. */
#define NAMED_BUCKETS		512

/* A type that can be referred to by its name */
typedef struct Named
{
	TkAvroType *type;
	const struct Named *next;
} Named;

typedef struct Reader
{
	TkSchemaPool *pool;
	TkBuffer   *why;
	const Named *named[NAMED_BUCKETS];	/* by the hashes of their names */
} Reader;

/* Notes the first problem, and returns NULL.  "name" may be NULL, too. */
static void *
fail(Reader *r, const char *problem, const char *name)
{
	if (r->why->len > 0)
		return NULL;
	tk_buffer_string(r->why, problem);
	if (name != NULL)
	{
		tk_buffer_string(r->why, " \"");
		tk_buffer_string(r->why, name);
		tk_buffer_char(r->why, '"');
	}
	return NULL;
}

/* Returns a string's text, or NULL if the value isn't a string without escapes, as all names are. */
static const char *
read_name(Reader *r, TkJson value)
{
	size_t		len;

	if (value.at == NULL || *value.at != '"')
		return NULL;
	len = (size_t) (value.end - value.at) - 2;
	return memchr(value.at, '\\', len + 1) == NULL ? tk_schema_copy(r->pool, value.at + 1, len) : NULL;
}

/* Returns a number that isn't negative and not too large, or -1. */
static int
read_size(TkJson value, int most)
{
	int64_t		n = 0;
	const char *p;

	if (value.at == NULL)
		return -1;
	for (p = value.at; p < value.end && tk_is_digit(*p) && n <= most; p++)
		n = n * 10 + (*p - '0');
	return p == value.end && n <= most ? (int) n : -1;
}

/* Returns a name with its namespace.  "space" is the namespace around it. */
static const char *
join_name(Reader *r, const char *space, const char *name)
{
	if (strchr(name, '.') != NULL || *space == '\0')
		return name;
	return tk_schema_join(r->pool, tk_schema_join(r->pool, space, "."), name);
}

/* Returns the namespace of a full name. */
static const char *
space_of(Reader *r, const char *name)
{
	const char *dot = strrchr(name, '.');

	return dot != NULL ? tk_schema_copy(r->pool, name, (size_t) (dot - name)) : "";
}

static size_t
choose_bucket(const char *name)
{
	size_t		hash = 0;

	for (; *name != '\0'; name++)
		hash = hash * 31 + (unsigned char) *name;
	return hash % NAMED_BUCKETS;
}

static TkAvroType *
find_named(const Reader *r, const char *name)
{
	const Named *named;

	for (named = r->named[choose_bucket(name)]; named != NULL; named = named->next)
		if (strcmp(named->type->name, name) == 0)
			return named->type;
	return NULL;
}

static TkAvroType *
make_type(Reader *r, TkAvroKind kind, const char *name)
{
	TkAvroType *type = tk_schema_alloc(r->pool, sizeof(TkAvroType));

	if (type == NULL)
		return fail(r, "out of memory", NULL);
	type->kind = kind;
	type->name = name;
	return type;
}

/* Makes a type with the name that its schema gives it, so that other schemas, also within it, can refer to it. */
static TkAvroType *
define_type(Reader *r, TkAvroKind kind, TkJson schema, const char *space)
{
	const char *name = read_name(r, tk_json_member(schema, "name"));
	const char *own_space = read_name(r, tk_json_member(schema, "namespace"));
	Named	   *named = tk_schema_alloc(r->pool, sizeof(Named));
	TkAvroType *type;

	if (name == NULL || *name == '\0')
		return fail(r, "a type has no name", NULL);
	name = join_name(r, own_space != NULL ? own_space : space, name);
	if (find_named(r, name) != NULL)
		return fail(r, "there are two types with the name", name);
	type = make_type(r, kind, name);
	if (type == NULL || named == NULL)
		return NULL;
	named->type = type;
	named->next = r->named[choose_bucket(name)];
	r->named[choose_bucket(name)] = named;
	return type;
}

/* Makes a part for each member of a list in the schema.  Returns NULL if it is no list. */
static TkAvroPart *
make_parts(Reader *r, TkJson list, const char *property)
{
	TkJson		inside;
	TkJson		value;
	TkAvroPart *parts;
	size_t		n = 0;

	if (list.at == NULL || tk_json_kind(list) != '[')
		return fail(r, "a type lacks the list", property);
	for (inside = tk_json_inside(list); tk_json_next(&inside, NULL, &value);)
		n++;
	parts = tk_schema_alloc(r->pool, n * sizeof(TkAvroPart));
	return parts != NULL ? parts : fail(r, "out of memory", NULL);
}

/* Parts with the same name keep their order, so that the first one is found. */
static int
compare_parts(const void *a, const void *b)
{
	const TkAvroPart *first = *(TkAvroPart *const *) a;
	const TkAvroPart *second = *(TkAvroPart *const *) b;
	int			order = strcmp(first->name, second->name);

	return order != 0 ? order : (first > second) - (first < second);
}

/* Sorts the parts by their names.  Returns the type, or NULL if there is no memory. */
static TkAvroType *
index_parts(Reader *r, TkAvroType *type)
{
	type->by_name = (TkAvroPart **) tk_schema_alloc(r->pool, (size_t) type->nparts * sizeof(TkAvroPart *));
	if (type->by_name == NULL)
		return fail(r, "out of memory", NULL);
	for (int i = 0; i < type->nparts; i++)
		type->by_name[i] = &type->parts[i];
	qsort((void *) type->by_name, (size_t) type->nparts, sizeof(TkAvroPart *), compare_parts);
	return type;
}

int
tk_avro_find_part(const TkAvroType *type, TkJson name)
{
	int			low = 0;
	int			high = type->nparts;

	if (tk_json_kind(name) != '"')
		return -1;
	while (low < high)
	{
		int			middle = low + (high - low) / 2;

		if (strncmp(type->by_name[middle]->name, name.at + 1, (size_t) (name.end - name.at) - 2) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	if (low == type->nparts || !tk_json_equals(name, type->by_name[low]->name))
		return -1;
	return (int) (type->by_name[low] - type->parts);
}

static TkAvroType *read_type(Reader *r, TkJson schema, const char *space);

static TkAvroType *
read_record(Reader *r, TkJson schema, const char *space)
{
	TkAvroType *type = define_type(r, TK_AVRO_RECORD, schema, space);
	TkJson		fields = tk_json_member(schema, "fields");
	TkJson		field;

	if (type == NULL || (type->parts = make_parts(r, fields, "fields")) == NULL)
		return NULL;
	space = space_of(r, type->name);
	for (fields = tk_json_inside(fields); tk_json_next(&fields, NULL, &field); type->nparts++)
	{
		TkAvroPart *part = &type->parts[type->nparts];

		part->name = read_name(r, tk_json_member(field, "name"));
		if (part->name == NULL)
			return fail(r, "a field has no name in", type->name);
		part->type = read_type(r, tk_json_member(field, "type"), space);
		if (part->type == NULL)
			return NULL;
		part->default_value = tk_json_member(field, "default");
		type->nrequired += part->default_value.at == NULL;
	}
	return index_parts(r, type);
}

static TkAvroType *
read_enum(Reader *r, TkJson schema, const char *space)
{
	TkAvroType *type = define_type(r, TK_AVRO_ENUM, schema, space);
	TkJson		symbols = tk_json_member(schema, "symbols");
	TkJson		symbol;

	if (type == NULL || (type->parts = make_parts(r, symbols, "symbols")) == NULL)
		return NULL;
	for (symbols = tk_json_inside(symbols); tk_json_next(&symbols, NULL, &symbol); type->nparts++)
	{
		type->parts[type->nparts].name = read_name(r, symbol);
		if (type->parts[type->nparts].name == NULL)
			return fail(r, "a symbol is no name in", type->name);
	}
	return index_parts(r, type);
}

static TkAvroType *
read_fixed(Reader *r, TkJson schema, const char *space)
{
	TkAvroType *type = define_type(r, TK_AVRO_FIXED, schema, space);

	if (type == NULL)
		return NULL;
	type->size = read_size(tk_json_member(schema, "size"), TK_BUFFER_MAX);
	return type->size >= 0 ? type : fail(r, "there is no size for", type->name);
}

static TkAvroType *
read_union(Reader *r, TkJson schema, const char *space)
{
	TkAvroType *type = make_type(r, TK_AVRO_UNION, "union");
	TkJson		member;

	if (type == NULL || (type->parts = make_parts(r, schema, "union")) == NULL)
		return NULL;
	for (schema = tk_json_inside(schema); tk_json_next(&schema, NULL, &member); type->nparts++)
	{
		TkAvroPart *part = &type->parts[type->nparts];

		part->type = read_type(r, member, space);
		if (part->type == NULL)
			return NULL;
		if (part->type->kind == TK_AVRO_UNION)
			return fail(r, "a union is directly in another one", NULL);
		part->name = part->type->name;
	}
	return index_parts(r, type);
}

/* Reads an array or a map, whose members have the type that this property describes. */
static TkAvroType *
read_container(Reader *r, TkAvroKind kind, const char *name, TkJson members, const char *space)
{
	TkAvroType *type = make_type(r, kind, name);

	if (type == NULL)
		return NULL;
	type->parts = tk_schema_alloc(r->pool, sizeof(TkAvroPart));
	if (type->parts == NULL)
		return fail(r, "out of memory", NULL);
	type->nparts = 1;
	type->parts->type = read_type(r, members, space);
	return type->parts->type != NULL ? type : NULL;
}

/* Reads a type without properties: one of Avro's own, or one that was defined before. */
static TkAvroType *
read_plain(Reader *r, const char *name, const char *space)
{
	/* in the order of TkAvroKind */
	static const char *const names[] = {"null", "boolean", "int", "long", "float", "double", "bytes", "string"};
	TkAvroType *type;
	size_t		i;

	for (i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		if (strcmp(name, names[i]) == 0)
			return make_type(r, (TkAvroKind) i, names[i]);
	type = find_named(r, join_name(r, space, name));
	if (type == NULL)
		type = find_named(r, name);
	return type != NULL ? type : fail(r, "it doesn't define the type", name);
}

static void
read_logical(TkAvroType *type, TkJson schema)
{
	static const struct
	{
		const char *name;
		TkAvroKind	kind;
		TkAvroLogical logical;
	}			logicals[] = {
		{"decimal", TK_AVRO_BYTES, TK_AVRO_DECIMAL},
		{"decimal", TK_AVRO_FIXED, TK_AVRO_DECIMAL},
		{"date", TK_AVRO_INT, TK_AVRO_DATE},
		{"time-millis", TK_AVRO_INT, TK_AVRO_TIME_MILLIS},
		{"time-micros", TK_AVRO_LONG, TK_AVRO_TIME_MICROS},
		{"timestamp-millis", TK_AVRO_LONG, TK_AVRO_TIMESTAMP_MILLIS},
		{"timestamp-micros", TK_AVRO_LONG, TK_AVRO_TIMESTAMP_MICROS},
		{"local-timestamp-millis", TK_AVRO_LONG, TK_AVRO_LOCAL_TIMESTAMP_MILLIS},
		{"local-timestamp-micros", TK_AVRO_LONG, TK_AVRO_LOCAL_TIMESTAMP_MICROS},
		{"uuid", TK_AVRO_STRING, TK_AVRO_UUID},
		{"uuid", TK_AVRO_FIXED, TK_AVRO_UUID}
	};
	TkJson		name = tk_json_member(schema, "logicalType");
	TkJson		scale = tk_json_member(schema, "scale");
	size_t		i;

	for (i = 0; name.at != NULL && i < sizeof(logicals) / sizeof(logicals[0]); i++)
		if (logicals[i].kind == type->kind && tk_json_equals(name, logicals[i].name))
			type->logical = logicals[i].logical;
	if (type->logical == TK_AVRO_UUID && type->kind == TK_AVRO_FIXED && type->size != 16)
		type->logical = TK_AVRO_PLAIN;
	if (type->logical != TK_AVRO_DECIMAL)
		return;
	type->precision = read_size(tk_json_member(schema, "precision"), DECIMAL_DIGITS_MAX);
	type->scale = scale.at != NULL ? read_size(scale, DECIMAL_DIGITS_MAX) : 0;
	if (type->precision < 1 || type->scale < 0 || type->scale > type->precision)
		type->logical = TK_AVRO_PLAIN;
}

/* Reads a schema with properties. */
static TkAvroType *
read_object(Reader *r, TkJson schema, const char *space)
{
	TkJson		word = tk_json_member(schema, "type");
	TkAvroType *type;

	if (word.at == NULL)
		return fail(r, "a schema has no type", NULL);
	if (tk_json_equals(word, "record") || tk_json_equals(word, "error"))
		return read_record(r, schema, space);
	if (tk_json_equals(word, "enum"))
		return read_enum(r, schema, space);
	if (tk_json_equals(word, "array"))
		return read_container(r, TK_AVRO_ARRAY, "array", tk_json_member(schema, "items"), space);
	if (tk_json_equals(word, "map"))
		return read_container(r, TK_AVRO_MAP, "map", tk_json_member(schema, "values"), space);
	type = tk_json_equals(word, "fixed") ? read_fixed(r, schema, space) : read_type(r, word, space);

	/* A fixed that was defined elsewhere has its logical type from there. */
	if (type != NULL && (type->kind != TK_AVRO_FIXED || tk_json_equals(word, "fixed")))
		read_logical(type, schema);
	return type;
}

static TkAvroType *
read_type(Reader *r, TkJson schema, const char *space)
{
	const char *name;

	if (schema.at == NULL)
		return fail(r, "a field, array or map has no type", NULL);
	if (tk_json_kind(schema) == '{')
		return read_object(r, schema, space);
	if (tk_json_kind(schema) == '[')
		return read_union(r, schema, space);
	name = read_name(r, schema);
	return name != NULL ? read_plain(r, name, space) : fail(r, "a type is no name", NULL);
}

bool
tk_avro_read_schema(TkAvroSchema *schema, const char *text, size_t len, TkBuffer *why)
{
	Reader		r = {.pool = &schema->pool,.why = why};
	const char *copy = tk_schema_copy(r.pool, text, len);	/* the defaults stay in it */
	TkJson		value;

	if (len > SCHEMA_MAX)
		schema->type = fail(&r, "it is too long", NULL);
	else if (!schema->pool.failed && !tk_json_read(copy, len, &value))
		schema->type = fail(&r, "it isn't JSON, or nested too deeply", NULL);
	else if (!schema->pool.failed)
		schema->type = read_type(&r, value, "");
	if (schema->pool.failed)
		schema->type = fail(&r, "out of memory", NULL);
	return schema->type != NULL;
}
