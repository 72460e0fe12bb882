/*
 * protobuf_schema.c
 *	  Writes schemas in the language of Protocol Buffers: see protobuf.h.
 */
#include "records/format/protobuf.h"
#include "records/value/encode_value.h"

static const TkSchema decimal_fields[] = {
	{.type = TK_SCHEMA_BYTES,.field = "value",.number = TK_DECIMAL_VALUE},
	{.type = TK_SCHEMA_INT32,.field = "scale",.number = TK_DECIMAL_SCALE}
};

static const TkSchema decimal = {
	.type = TK_SCHEMA_STRUCT,
	.name = "Decimal",
	TK_SCHEMA_FIELDS(decimal_fields)
};

/* A field of the message that is being written */
typedef struct Field
{
	const TkSchema *schema;
	const char *name;
	bool		map;
	const TkSchema *message;	/* of its values or elements; NULL: they have a simple or imported type */
	const char *type;
	const TkSchema *imported;	/* the decimal that is a confluent.type.Decimal; NULL: there is none */
} Field;

/*
 * Names
 */

/* Returns the next character that counts when two fields are compared, in lower case. */
static char
next_character(const char **p)
{
	while (**p == '_')
		(*p)++;
	if (**p == '\0')
		return '\0';
	return **p >= 'A' && **p <= 'Z' ? (char) (*(*p)++ + ('a' - 'A')) : *(*p)++;
}

static bool
is_similar(const char *a, const char *b)
{
	char		c;

	do
	{
		c = next_character(&a);
		if (c != next_character(&b))
			return false;
	} while (c != '\0');
	return true;
}

/* Is it the message that protoc makes for the entries of this map?  That of my_tags is MyTagsEntry. */
static bool
is_entry_of(const char *name, const char *map)
{
	bool		capital = true;

	for (; *map != '\0'; map++)
	{
		if (*map != '_' && *name++ != (capital && *map >= 'a' && *map <= 'z' ? *map - ('a' - 'A') : *map))
			return false;
		capital = *map == '_';
	}
	return strcmp(name, "Entry") == 0;
}

/* protoc refuses names that differ only in case and underscores, because they are the same in JSON. */
bool
tk_protobuf_names_clash(const char *a, bool a_is_map, const char *b, bool b_is_map)
{
	return is_similar(a, b) || (a_is_map && is_entry_of(b, a)) || (b_is_map && is_entry_of(a, b));
}

const char *
tk_protobuf_numbered_name(TkSchemaPool *pool, const char *name, int number)
{
	return tk_schema_join(pool, tk_schema_join(pool, name, "_"), tk_schema_number(pool, number));
}

/* Returns a field's name, with its number behind it if it clashes with one of the first n fields. */
static const char *
make_field_name(TkSchemaPool *pool, const Field *fields, int n, const char *name, bool map, int number)
{
	int			i = 0;

	while (i < n && !pool->failed)
	{
		if (tk_protobuf_names_clash(fields[i].name, fields[i].map, name, map))
		{
			name = tk_protobuf_numbered_name(pool, name, number);
			i = 0;
		}
		else
			i++;
	}
	return name;
}

/* True if a message can't have this name: it means something else as a type, or a field or another message has it. */
static bool
is_taken(const Field *fields, int nfields, const char *type)
{
	static const char *const words[] = {
		"double", "float", "int32", "int64", "uint32", "uint64", "sint32", "sint64", "fixed32", "fixed64", "sfixed32",
		"sfixed64", "bool", "string", "bytes", "map", "group", "PgJsonEntry"
	};

	for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++)
	{
		if (strcmp(words[i], type) == 0)
			return true;
	}
	for (int i = 0; i < nfields; i++)
	{
		if (strcmp(fields[i].name, type) == 0 || (fields[i].map && is_entry_of(type, fields[i].name)) ||
			(fields[i].message != NULL && fields[i].type != NULL && strcmp(fields[i].type, type) == 0))
			return true;
	}
	return false;
}

/* Copies the last part of a schema's name.  The schema of a composite type is named after its column, <column>.Value. */
static const char *
last_part(TkSchemaPool *pool, const TkSchema *field, const char *name)
{
	const char *end = name + strlen(name);
	const char *p;

	if (field->number > 0 && end - name > 6 && strcmp(end - 6, ".Value") == 0)
		end -= 6;
	for (p = end; p > name && p[-1] != '.'; p--)
		;
	return tk_schema_copy(pool, p, (size_t) (end - p));
}

/*
 * Returns the name of the message of the n-th field.  Fields whose schemas have
 * the same name share the message.
 */
static const char *
make_message_name(TkSchemaPool *pool, const Field *fields, int nfields, int n)
{
	const char *name = fields[n].message->name;
	const char *made = last_part(pool, fields[n].schema, name);
	int			i;

	for (i = 0; i < n; i++)
	{
		if (fields[i].message != NULL && strcmp(fields[i].message->name, name) == 0)
			return fields[i].type;
	}
	while (is_taken(fields, nfields, made) && !pool->failed)
		made = tk_schema_join(pool, made, "Message");
	return made;
}

/*
 * Messages
 */

/* Returns the schema of a field's values or elements. */
static const TkSchema *
find_element(const TkSchema *field)
{
	return field->type == TK_SCHEMA_ARRAY && field->nchildren > 0 ? field->children : field;
}

/* Returns the schema of the message that a field's values or elements are, or NULL. */
static const TkSchema *
find_message(const TkSchema *field)
{
	field = find_element(field);
	if (field->logical == TK_LOGICAL_DECIMAL)
		return &decimal;
	return field->type == TK_SCHEMA_STRUCT ? field : NULL;
}

/* Returns the type of a field that has no message.  Elements that can't be repeated are strings, and always in pg_json. */
static const char *
find_type(const TkSchema *field)
{
	static const char *const types[] = {
		[TK_SCHEMA_STRING] = "string",
		[TK_SCHEMA_BOOLEAN] = "bool",
		[TK_SCHEMA_INT16] = "int32",
		[TK_SCHEMA_INT32] = "int32",
		[TK_SCHEMA_INT64] = "int64",
		[TK_SCHEMA_FLOAT] = "float",
		[TK_SCHEMA_DOUBLE] = "double",
		[TK_SCHEMA_BYTES] = "bytes",
		[TK_SCHEMA_ARRAY] = "string",
		[TK_SCHEMA_MAP] = "string",
		[TK_SCHEMA_STRUCT] = "string"
	};

	if (field->type == TK_SCHEMA_MAP)
		return "map<string, string>";
	return types[find_element(field)->type];
}

static int
find_number(const TkSchema *schema, int i)
{
	return i < schema->nchildren ? tk_protobuf_field_number(schema, i) : tk_declared_field(schema, i)->number;
}

static Field *
describe_fields(TkSchemaPool *pool, const TkSchema *schema, bool confluent)
{
	int			n = schema->nchildren + schema->nretired;
	Field	   *fields = tk_schema_alloc(pool, sizeof(Field) * (size_t) (n + 1));
	int			i;

	for (i = 0; fields != NULL && i < n; i++)
	{
		const TkSchema *field = tk_declared_field(schema, i);

		fields[i].schema = field;
		fields[i].map = field->type == TK_SCHEMA_MAP;
		fields[i].name = make_field_name(pool, fields, i, field->field, fields[i].map, find_number(schema, i));
		fields[i].message = find_message(field);
		if (confluent && fields[i].message == &decimal)
		{
			fields[i].imported = find_element(field);
			fields[i].message = NULL;
			fields[i].type = ".confluent.type.Decimal";
		}
		else
			fields[i].type = fields[i].message != NULL ? field->message : find_type(field);
	}
	for (i = 0; fields != NULL && i < n; i++)
	{
		if (fields[i].type == NULL)
			fields[i].type = make_message_name(pool, fields, n, i);
	}
	return fields;
}

/* Begins a line with its indentation. */
static void
begin_line(TkBuffer *out, int depth)
{
	tk_buffer_char(out, '\n');
	while (depth-- > 0)
		append_literal(out, "  ");
}

/* Confluent's ProtobufConverter takes a decimal's scale from this option of its field, and assumes 0 without it. */
static void
append_decimal_option(TkBuffer *out, const TkSchema *schema)
{
	append_literal(out, " [(confluent.field_meta) = {params: [");
	if (schema->nparameters > 1)
	{
		append_literal(out, "{key: \"precision\", value: \"");
		tk_buffer_string(out, schema->parameters[1].value);
		append_literal(out, "\"}, ");
	}
	append_literal(out, "{key: \"scale\", value: \"");
	tk_buffer_string(out, schema->parameters[0].value);
	append_literal(out, "\"}]}]");
}

static void
append_field(TkBuffer *out, const char *label, const Field *field, int number, int depth)
{
	begin_line(out, depth);
	tk_buffer_string(out, label);
	tk_buffer_string(out, field->type);
	tk_buffer_char(out, ' ');
	tk_buffer_string(out, field->name);
	append_literal(out, " = ");
	tk_decimal(out, number);
	if (field->schema != NULL && field->schema->deprecated)
		append_literal(out, " [deprecated = true]");
	else if (field->imported != NULL)
		append_decimal_option(out, field->imported);
	tk_buffer_char(out, ';');
}

static void
append_message(TkBuffer *out, TkSchemaPool *pool, const TkSchema *schema, const char *name, bool confluent, int depth)
{
	Field	   *fields = describe_fields(pool, schema, confluent);
	int			n = schema->nchildren + schema->nretired;
	bool		repeated = false;
	int			i;
	int			j;

	if (fields == NULL)
		return;
	begin_line(out, depth);
	append_literal(out, "message ");
	tk_buffer_string(out, name);
	append_literal(out, " {");
	for (i = 0; i < n; i++)
	{
		const TkSchema *field = fields[i].schema;
		const char *label = field->type == TK_SCHEMA_ARRAY ? "repeated " : field->type == TK_SCHEMA_MAP ? "" : "optional ";

		append_field(out, label, &fields[i], find_number(schema, i), depth + 1);
		repeated = repeated || (schema->of_columns && tk_protobuf_is_repeated(field));
	}
	if (repeated)
	{
		Field		json = {.type = "map<string, string>"};

		json.name = make_field_name(pool, fields, n, "pg_json", true, TK_PG_JSON);
		append_field(out, "", &json, TK_PG_JSON, depth + 1);
	}
	for (i = 0; i < n; i++)
	{
		/* Fields may share a message. */
		for (j = 0; j < i && (fields[j].message == NULL || strcmp(fields[j].type, fields[i].type) != 0); j++)
			;
		if (fields[i].message != NULL && j == i)
			append_message(out, pool, fields[i].message, fields[i].type, confluent, depth + 1);
	}
	begin_line(out, depth);
	tk_buffer_char(out, '}');
}

static bool
has_decimal(const TkSchema *schema)
{
	for (int i = 0; i < schema->nchildren + schema->nretired; i++)
	{
		const TkSchema *message = find_message(tk_declared_field(schema, i));

		if (message == &decimal || (message != NULL && has_decimal(message)))
			return true;
	}
	return false;
}

static void
append_file(TkBuffer *out, const TkSchema *schema, bool confluent)
{
	TkSchemaPool pool = {0};
	const char *dot = strrchr(schema->name, '.');
	const char *p;

	append_literal(out, "syntax = \"proto3\";\npackage ");
	tk_buffer_append(out, schema->name, (size_t) (dot - schema->name));

	/* Java's package can't be the same, because a part of it like "public" is a reserved word there. */
	append_literal(out, ";\noption java_package = \"");
	for (p = schema->name; p < dot; p++)
		tk_buffer_char(out, *p == '.' ? '_' : *p);
	append_literal(out, "\";\n");
	if (confluent && has_decimal(schema))
		append_literal(out, "import \"confluent/meta.proto\";\nimport \"confluent/type/decimal.proto\";\n");

	append_message(out, &pool, schema, dot + 1, confluent, 0);
	tk_buffer_char(out, '\n');
	out->failed = out->failed || pool.failed;
	tk_schema_free(&pool);
}

void
tk_protobuf_schema(TkBuffer *out, const TkSchema *schema)
{
	append_file(out, schema, false);
}

void
tk_confluent_protobuf_schema(TkBuffer *out, const TkSchema *schema)
{
	append_file(out, schema, true);
}
