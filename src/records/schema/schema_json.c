/*
 * schema_json.c
 *	  Writes schemas as JSON: in the form of Kafka Connect's JsonConverter, and
 *	  in the language JSON Schema (draft 7).
 */
#include "records/schema/schema.h"
#include "records/value/encode_value.h"

/* Appends a string.  The escapes are always Java's, because Kafka Connect reads the schemas. */
static void
append_string(TkBuffer *out, const char *s)
{
	tk_json_text(out, s, strlen(s), TK_STYLE_DEBEZIUM);
}

/* Appends ,"name": */
static void
append_name(TkBuffer *out, const char *name)
{
	append_literal(out, ",\"");
	tk_buffer_string(out, name);
	append_literal(out, "\":");
}

static void
append_text(TkBuffer *out, const char *name, const char *text)
{
	if (text == NULL)
		return;
	append_name(out, name);
	append_string(out, text);
}

static void
append_default(TkBuffer *out, const TkSchema *schema)
{
	if (schema->default_value == NULL)
		return;
	append_name(out, "default");
	tk_buffer_string(out, schema->default_value);
}

static void
append_version(TkBuffer *out, const char *name, int version)
{
	if (version == 0)
		return;
	append_name(out, name);
	tk_decimal(out, version);
}

static void
append_parameters(TkBuffer *out, const char *name, const TkSchema *schema)
{
	int			i;

	if (schema->nparameters == 0)
		return;
	append_name(out, name);
	for (i = 0; i < schema->nparameters; i++)
	{
		tk_buffer_char(out, i == 0 ? '{' : ',');
		append_string(out, schema->parameters[i].name);
		tk_buffer_char(out, ':');
		append_string(out, schema->parameters[i].value);
	}
	tk_buffer_char(out, '}');
}

/*
 * Kafka Connect's form
 */
static void append_schema(TkBuffer *out, const TkSchema *schema);

/* Appends the type and the schemas within it. */
static void
append_type(TkBuffer *out, const TkSchema *schema)
{
	static const char *const names[] = {
		"string", "boolean", "int16", "int32", "int64", "float", "double", "bytes", "array", "map", "struct"
	};
	int			i;

	append_literal(out, "{\"type\":\"");
	tk_buffer_string(out, names[schema->type]);
	tk_buffer_char(out, '"');
	if (schema->type == TK_SCHEMA_STRUCT)
		append_literal(out, ",\"fields\":[");
	else if (schema->type == TK_SCHEMA_ARRAY)
		append_literal(out, ",\"items\":");
	else if (schema->type == TK_SCHEMA_MAP)
		append_literal(out, ",\"keys\":{\"type\":\"string\",\"optional\":false},\"values\":");
	for (i = 0; i < schema->nchildren; i++)
	{
		if (i > 0)
			tk_buffer_char(out, ',');
		append_schema(out, &schema->children[i]);
	}
	if (schema->type == TK_SCHEMA_STRUCT)
		tk_buffer_char(out, ']');
}

static void
append_schema(TkBuffer *out, const TkSchema *schema)
{
	append_type(out, schema);
	tk_buffer_string(out, schema->optional ? ",\"optional\":true" : ",\"optional\":false");
	append_text(out, "name", schema->name);
	append_version(out, "version", schema->version);
	append_text(out, "doc", schema->doc);
	append_parameters(out, "parameters", schema);
	append_default(out, schema);
	append_text(out, "field", schema->field);
	tk_buffer_char(out, '}');
}

void
tk_append_connect_schema(TkBuffer *out, const TkSchema *schema)
{
	append_literal(out, "{\"schema\":");
	append_schema(out, schema);
	append_literal(out, ",\"payload\":");
}

/*
 * JSON Schema
 *
 * The schema describes the same JSON that is written without schemas.  The
 * keywords connect.* are those of Confluent's JsonSchemaConverter, so Kafka
 * Connect reads the types and names of the tree.  As there, no property is
 * required.
 *
 * An object has no other properties than these.  Registries refuse a schema by
 * default if older data may not fit it.  So a column can be added: older data
 * has none, while an open object could have any value in its place.
 */
static void append_json_schema(TkBuffer *out, const TkSchema *schema, int place);

static void
append_properties(TkBuffer *out, const TkSchema *schema)
{
	int			i;

	append_literal(out, ",\"properties\":{");
	for (i = 0; i < schema->nchildren + schema->nretired; i++)
	{
		const TkSchema *field = tk_declared_field(schema, i);

		if (i > 0)
			tk_buffer_char(out, ',');
		append_string(out, field->field);
		tk_buffer_char(out, ':');
		append_json_schema(out, field, i);
	}
	append_literal(out, "},\"additionalProperties\":false");
}

/* Appends the keywords for a value that isn't null. */
static void
append_keywords(TkBuffer *out, const TkSchema *schema)
{
	static const struct
	{
		const char *type;
		const char *connect;	/* Connect's type; NULL: it follows from the other */
	}			types[] = {
		[TK_SCHEMA_STRING] = {"string", NULL},
		[TK_SCHEMA_BOOLEAN] = {"boolean", NULL},
		[TK_SCHEMA_INT16] = {"integer", "int16"},
		[TK_SCHEMA_INT32] = {"integer", "int32"},
		[TK_SCHEMA_INT64] = {"integer", "int64"},
		[TK_SCHEMA_FLOAT] = {"number", "float32"},
		[TK_SCHEMA_DOUBLE] = {"number", "float64"},
		[TK_SCHEMA_BYTES] = {"string", "bytes"},
		[TK_SCHEMA_ARRAY] = {"array", NULL},
		[TK_SCHEMA_MAP] = {"object", "map"},
		[TK_SCHEMA_STRUCT] = {"object", NULL}
	};

	append_literal(out, "\"type\":");
	append_string(out, types[schema->type].type);
	append_text(out, "title", schema->name);
	append_text(out, "description", schema->doc);
	append_default(out, schema);
	append_text(out, "connect.type", types[schema->type].connect);
	append_version(out, "connect.version", schema->version);
	append_parameters(out, "connect.parameters", schema);
	if (schema->type == TK_SCHEMA_STRUCT)
		append_properties(out, schema);
	else if (schema->nchildren > 0)
	{
		append_name(out, schema->type == TK_SCHEMA_ARRAY ? "items" : "additionalProperties");
		append_json_schema(out, schema->children, -1);
	}
}

static void
append_types(TkBuffer *out, const TkSchema *schema)
{
	if (tk_json_schema_allows_null(schema))
		append_literal(out, "\"oneOf\":[{\"type\":\"null\"},{");
	append_keywords(out, schema);
	for (int i = 0; i < schema->nalternatives; i++)
	{
		append_literal(out, "},{");
		append_keywords(out, &schema->alternatives[i]);
	}
	if (tk_json_schema_allows_null(schema))
		append_literal(out, "}]");
}

/* Appends a schema within another one.  "place" is that of a field in its struct; -1: it is no field. */
static void
append_json_schema(TkBuffer *out, const TkSchema *schema, int place)
{
	tk_buffer_char(out, '{');
	if (schema->untyped)
		append_literal(out, "\"description\":\"any value\"");
	else
		append_types(out, schema);
	if (schema->deprecated)
		append_literal(out, ",\"deprecated\":true");
	if (place >= 0)
	{
		append_name(out, "connect.index");
		tk_decimal(out, place);
	}
	tk_buffer_char(out, '}');
}

void
tk_json_schema(TkBuffer *out, const TkSchema *schema)
{
	append_literal(out, "{\"$schema\":\"http://json-schema.org/draft-07/schema#\",");
	append_keywords(out, schema);
	tk_buffer_char(out, '}');
}
