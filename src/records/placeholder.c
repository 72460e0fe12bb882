/*
 * placeholder.c
 *	  What takes the place of a TOASTed value that the WAL doesn't have, in records that have a schema.
 *
 * A converter reads a value by its schema, so it misreads or refuses a string where the schema has an array or a
 * struct.  Debezium has placeholders for a few types, and writes null for the others.  A required field can't be null,
 * and its schema must not change for that, because consumers and registries have it.  So it is filled with the text of
 * Debezium's placeholder, in the forms that the schema allows.
 */
#include "records/placeholder.h"

#include "records/avro.h"

/* Appends Debezium's placeholder for a scalar of this kind, or for an array of it. */
static void
append_debeziums(TkBuffer *out, TkKind kind, bool as_array)
{
	TkType		scalar = {.kind = kind};
	TkType		array = {.kind = TK_KIND_ARRAY,.element = &scalar};

	tk_append_unavailable(out, as_array ? &array : &scalar, TK_STYLE_DEBEZIUM);
}

static bool
is_number(const TkSchema *schema)
{
	return schema->type == TK_SCHEMA_INT16 || schema->type == TK_SCHEMA_INT32 || schema->type == TK_SCHEMA_INT64 ||
		schema->type == TK_SCHEMA_FLOAT || schema->type == TK_SCHEMA_DOUBLE;
}

/* The recursion is as deep as the schema. */
static void
append_filler(TkBuffer *out, const TkSchema *schema)
{
	if (schema->type == TK_SCHEMA_STRING || schema->type == TK_SCHEMA_BYTES)
		append_debeziums(out, schema->type == TK_SCHEMA_STRING ? TK_KIND_TEXT : TK_KIND_BYTEA, false);
	else if (schema->type == TK_SCHEMA_ARRAY && is_number(schema->children))
		append_debeziums(out, TK_KIND_INTEGER, true);
	else if (schema->type == TK_SCHEMA_ARRAY)
	{
		tk_buffer_char(out, '[');
		append_filler(out, schema->children);
		tk_buffer_char(out, ']');
	}
	else if (schema->type == TK_SCHEMA_MAP)
	{
		tk_buffer_char(out, '{');
		append_debeziums(out, TK_KIND_TEXT, false);
		tk_buffer_char(out, ':');
		append_filler(out, schema->children);
		tk_buffer_char(out, '}');
	}
	else if (schema->type == TK_SCHEMA_STRUCT)
	{
		tk_buffer_char(out, '{');
		for (int i = 0; i < schema->nchildren; i++)
		{
			if (i > 0)
				tk_buffer_char(out, ',');
			tk_json_string(out, schema->children[i].field, strlen(schema->children[i].field));
			tk_buffer_char(out, ':');
			append_filler(out, &schema->children[i]);
		}
		tk_buffer_char(out, '}');
	}
	else
		tk_buffer_string(out, schema->type == TK_SCHEMA_BOOLEAN ? "false" : "0");
}

/* What can be converted to Avro has the form of the schema. */
static bool
fits_schema(TkBuffer *json, size_t start, const TkSchema *schema)
{
	TkBuffer	converted = {0};
	bool		fits = !json->failed && tk_avro_from_json(&converted, schema, json->data + start, json->len - start);

	json->failed = json->failed || converted.failed;
	tk_buffer_free(&converted);
	return fits;
}

bool
tk_append_placeholder(TkBuffer *out, const TkType *type, TkColumnPlan *column)
{
	size_t		start = out->len;

	tk_append_unavailable(out, type, TK_STYLE_DEBEZIUM);
	if (fits_schema(out, start, column->schema))
		return true;
	out->len = start;

	/* A filled key would be that of other rows, too. */
	column->filled = !column->schema->optional && !column->identifies;
	if (column->filled)
		append_filler(out, column->schema);
	return column->filled;
}
