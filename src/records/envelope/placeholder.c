/*
 * placeholder.c
 *	  What takes the place of a TOASTed value that the WAL doesn't have, in records that have a schema.
 *
 * A converter reads a value by its schema, so it misreads or refuses a string where the schema has an array or a
 * struct.  Debezium has placeholders for a few types, and writes null for the others.  A required field can't be null,
 * and its schema must not change for that, because consumers and registries have it.  So it is filled with the text of
 * Debezium's placeholder, in the forms that the schema allows.
 */
#include "records/envelope/placeholder.h"

#include "records/format/avro.h"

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

int
tk_placeholder_style(const TkRowPlan *plan)
{
	return plan->layout.quotes_placeholder && (plan->style & TK_STYLE_INLINE_JSON) == 0 ? TK_STYLE_QUOTED : 0;
}

bool
tk_append_placeholder(TkBuffer *out, const TkRowPlan *plan, const TkType *type, TkColumnPlan *column)
{
	size_t		start = out->len;

	tk_append_unavailable(out, type, TK_STYLE_DEBEZIUM | tk_placeholder_style(plan));
	if (fits_schema(out, start, column->schema))
		return true;
	out->len = start;

	/* A filled key would be that of other rows, too. */
	column->filled = !column->schema->optional && !column->identifies;
	if (column->filled)
		append_filler(out, column->schema);
	return column->filled;
}

/*
 * NULL, and columns that an old tuple doesn't have
 */

/* Debezium's values for a NOT NULL column that isn't logged.  A kind that is not listed has an empty string. */
static const char *const zeros[TK_KIND_COMPOSITE + 1] = {
	[TK_KIND_BOOL] = "f",
	[TK_KIND_SMALLINT] = "0",
	[TK_KIND_INTEGER] = "0",
	[TK_KIND_BIGINT] = "0",
	[TK_KIND_OID] = "0",
	[TK_KIND_REAL] = "0",
	[TK_KIND_FLOAT] = "0",
	[TK_KIND_NUMERIC] = "0",
	[TK_KIND_MONEY] = "$0.00",
	[TK_KIND_BYTEA] = "\\x",
	[TK_KIND_DATE] = "1970-01-01",
	[TK_KIND_TIME] = "00:00:00",
	[TK_KIND_TIMETZ] = "00:00:00+00",
	[TK_KIND_TIMESTAMP] = "1970-01-01 00:00:00",
	[TK_KIND_TIMESTAMPTZ] = "1970-01-01 00:00:00+00",
	[TK_KIND_INTERVAL] = "PT0S",
	[TK_KIND_BIT] = "0",
	[TK_KIND_POINT] = "(0,0)",
	[TK_KIND_LINE] = "{0,1,0}",
	[TK_KIND_CIRCLE] = "<(0,0),0>",
	[TK_KIND_GEOMETRY] = "010700000000000000",
	[TK_KIND_GEOGRAPHY] = "010700000000000000",
	[TK_KIND_VECTOR] = "[]",
	[TK_KIND_HALFVEC] = "[]",
	[TK_KIND_ARRAY] = "{}"
};

TkValue
tk_zero_value(const TkType *type)
{
	const char *text = zeros[type->kind] != NULL ? zeros[type->kind] : "";
	TkValue		zero = {.kind = TK_VALUE_TEXT,.len = (uint32_t) strlen(text),.data = text};

	return zero;
}

TkPiece
tk_plan_constant(TkRowPlan *plan, const TkColumnPlan *column, const TkType *type, const TkValue *value,
				 TkPiece otherwise)
{
	size_t		start = plan->text.len;

	/* The piece lies in the text, which may move when it grows. */
	if (column->before.len > 0 && tk_buffer_reserve(&plan->text, column->before.len))
		tk_buffer_append(&plan->text, plan->text.data + column->before.at, column->before.len);
	if (plan->writer->value(&plan->text, column, type, value, plan->style))
		return tk_cut_piece(plan, &start);
	plan->text.len = start;
	return otherwise;
}

static TkPiece
plan_unlogged(TkRowPlan *plan, const TkColumn *column, const TkColumnPlan *planned)
{
	TkType		type = column->type;
	TkValue		zero = tk_zero_value(&type);
	TkPiece		otherwise = planned->required ? planned->unknown : planned->null;
	bool		filled = plan->layout.like_debezium || (plan->writer->binary && planned->required);

	if (filled && column->not_null && column->default_value != NULL)
		return tk_plan_constant(plan, planned, &type, column->default_value, otherwise);
	if (!plan->layout.like_debezium)
		return planned->unknown;
	if (!column->not_null || (type.kind >= TK_KIND_BOX && type.kind <= TK_KIND_POLYGON) ||
		(type.kind == TK_KIND_JSON && (plan->style & TK_STYLE_INLINE_JSON) != 0))
		return otherwise;

	/* Debezium writes this zero without a fraction. */
	if (type.kind == TK_KIND_TIMESTAMPTZ)
		type.typmod = 0;
	return tk_plan_constant(plan, planned, &type, &zero, otherwise);
}

void
tk_plan_column(TkRowPlan *plan, const TkColumn *column, TkColumnPlan *result)
{
	plan->writer->plan_column(plan, column, result);
	result->refuses_null = column->domain_not_null && column->not_null && result->schema != NULL &&
		!result->schema->optional;
	if (column->replaces_null && column->default_value != NULL)
		result->null = tk_plan_constant(plan, result, &column->type, column->default_value, result->null);
	result->unlogged = plan_unlogged(plan, column, result);
}
