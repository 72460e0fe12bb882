/*
 * value_modes.c
 *	  Applies the options for values to the description of a table.
 *
 * In decoding the relation cache has the defaults of the time of the change.  A default is only printed, and never
 * evaluated: otherwise any owner of a table could have the worker run functions.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "catalog/pg_type.h"
#include "utils/builtins.h"
#include "utils/syscache.h"

#include "records/schema/column_default.h"
#include "tables/column_types.h"
#include "tables/types.h"
#include "tables/value_modes.h"

/* A relay's copy has the source's expression as a string that follows this (relay/receiver/columns.sql). */
#define SOURCE_DEFAULT "WHEN false THEN 'at the source: "

/* Debezium goes by the name of the column's own type.  So a domain has no default, nor have citext and inet. */
static bool
can_have_default(const TkColumn *column, Form_pg_attribute attribute)
{
	Oid			type = attribute->atttypid;

	return column->mask == NULL && type == column->type.oid && tk_kind_has_default(column->type.kind) &&
		(column->type.kind != TK_KIND_TEXT || type == TEXTOID || type == VARCHAROID || type == BPCHAROID);
}

char *
tk_print_default(TupleDesc descriptor, int number)
{
	if (descriptor->constr == NULL || TupleDescAttr(descriptor, number - 1)->attgenerated)
		return NULL;
	for (int i = 0; i < descriptor->constr->num_defval; i++)
	{
		const AttrDefault *stored = &descriptor->constr->defval[i];

		/* It refers to no column, so no table is named, and none is locked. */
		if (stored->adnum == number)
			return tk_copy_name(TextDatumGetCString(DirectFunctionCall2(pg_get_expr, CStringGetTextDatum(stored->adbin),
																		ObjectIdGetDatum(InvalidOid))));
	}
	return NULL;
}

/* Replaces the default of a relay's copy by the source's expression.  Returns false if it has none. */
static bool
unwrap_default(char *expression)
{
	const char *from = expression != NULL ? strstr(expression, SOURCE_DEFAULT) : NULL;
	char	   *to = expression;

	if (from == NULL)
		return false;
	for (from += strlen(SOURCE_DEFAULT); *from != '\0' && (*from != '\'' || *++from == '\''); from++)
		*to++ = *from;
	*to = '\0';
	return true;
}

static const TkValue *
parse_default(const TkColumn *column, const char *expression)
{
	TkBuffer	text = {0};
	TkValue    *value = NULL;
	bool		found = tk_parse_default(&text, &column->type, expression);

	if (found && !text.failed)
		value = palloc_extended(sizeof(TkValue) + text.len, MCXT_ALLOC_NO_OOM);
	if (value != NULL)
	{
		value->kind = TK_VALUE_TEXT;
		value->len = (uint32) text.len;
		value->data = memcpy(value + 1, text.len > 0 ? text.data : "", text.len);
	}
	found = found || text.failed;
	tk_buffer_free(&text);
	if (found && value == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OUT_OF_MEMORY),
				 errmsg("out of memory")));
	return value;
}

/*
 * Gives a column its default.  "relayed": it is an expression of a relay's source.
 *
 * With "source_defaults": false and without continue_source, such a default must change no key and no null.  So only
 * the schemas of rows have it.  They go without it where a consumer would replace NULL by it, and where the pipeline
 * would stop until somebody has registered the new schema.
 */
static void
set_default(TkColumn *column, const TkValue *value, bool relayed, const TkPipelineOptions *options)
{
	bool		replaces_null = options->modes.defaults == TK_DEFAULTS_REPLACE_NULL;

	if (!relayed || options->source_defaults || options->source_database != NULL)
	{
		column->default_value = value;
		column->replaces_null = replaces_null && value != NULL;
	}
	else if ((column->not_null || !replaces_null) && (options->register_schemas || options->format == TK_FORMAT_JSON))
		column->row_default = value;
}

List *
tk_apply_value_modes(TkRelation *relation, TupleDesc descriptor, const TkPipelineOptions *options)
{
	List	   *named = NIL;

	for (TkColumn *column = relation->columns; column < relation->columns + relation->ncolumns; column++)
	{
		Form_pg_attribute attribute = TupleDescAttr(descriptor, column->number - 1);
		bool		wants_type = column->mask == NULL && tk_has_column_types(options);
		bool		wants_default;
		char	   *expression;
		bool		relayed;

		tk_choose_form(&column->type, &options->modes);
		wants_default = options->modes.defaults != TK_DEFAULTS_NONE && can_have_default(column, attribute);
		expression = wants_default || wants_type ? tk_print_default(descriptor, column->number) : NULL;
		relayed = unwrap_default(expression);
		if (wants_default && expression != NULL)
			set_default(column, parse_default(column, expression), relayed, options);
		if (wants_type)
			column->declared = tk_describe_declared_type(&options->column_types, attribute, &column->type, expression);
		if (wants_type && attribute->atttypid >= FirstNormalObjectId)
			named = lappend_oid(named, attribute->atttypid);
	}
	return named;
}

/* Like the JDBC driver, this looks only at the column's own type, and not at a domain below that. */
List *
tk_apply_domains(TkRelation *relation, TupleDesc descriptor, bool required)
{
	List	   *domains = NIL;

	for (int i = 0; i < relation->ncolumns; i++)
	{
		TkColumn   *column = &relation->columns[i];
		Oid			type = TupleDescAttr(descriptor, column->number - 1)->atttypid;
		HeapTuple	tuple;
		Form_pg_type form;

		if (column->not_null || type == column->type.oid)
			continue;
		tuple = SearchSysCache1(TYPEOID, ObjectIdGetDatum(type));
		if (!HeapTupleIsValid(tuple))
			elog(ERROR, "cache lookup failed for type %u", type);
		form = (Form_pg_type) GETSTRUCT(tuple);
		column->domain_not_null = form->typtype == TYPTYPE_DOMAIN && form->typnotnull;
		column->not_null = required && column->domain_not_null;
		if (required && form->typtype == TYPTYPE_DOMAIN)
			domains = lappend_oid(domains, type);
		ReleaseSysCache(tuple);
	}
	return domains;
}
