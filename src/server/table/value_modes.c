/*
 * value_modes.c
 *	  Applies the options for values to the description of a table.
 *
 * In decoding the relation cache has the defaults of the time of the change.  A default is only printed, and never
 * evaluated: otherwise any owner of a table could have the worker run functions.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/pg_type.h"
#include "utils/builtins.h"
#include "utils/syscache.h"

#include "records/schema/column_default.h"
#include "server/table/types.h"
#include "server/table/value_modes.h"

/* A relay's copy has the source's expression as a string that follows this (relay/receiver/columns.sql). */
#define SOURCE_DEFAULT "WHEN false THEN 'at the source: "

/* Debezium goes by the name of the column's own type.  So a domain has no default, nor have citext and inet. */
static bool
can_have_default(const TkColumn *column, Form_pg_attribute attribute)
{
	Oid			type = attribute->atttypid;

	return column->mask == NULL && !attribute->attgenerated && type == column->type.oid &&
		tk_kind_has_default(column->type.kind) &&
		(column->type.kind != TK_KIND_TEXT || type == TEXTOID || type == VARCHAROID || type == BPCHAROID);
}

/* Returns the column's DEFAULT as SQL in UTF-8; NULL: its schema can have none. */
static char *
print_default(const TkColumn *column, TupleDesc descriptor)
{
	if (descriptor->constr == NULL || !can_have_default(column, TupleDescAttr(descriptor, column->number - 1)))
		return NULL;
	for (int i = 0; i < descriptor->constr->num_defval; i++)
	{
		const AttrDefault *stored = &descriptor->constr->defval[i];

		/* It refers to no column, so no table is named, and none is locked. */
		if (stored->adnum == column->number)
			return tk_copy_name(TextDatumGetCString(DirectFunctionCall2(pg_get_expr, CStringGetTextDatum(stored->adbin),
																		ObjectIdGetDatum(InvalidOid))));
	}
	return NULL;
}

/* Only a pipeline that continues the source uses its expression.  The keys of other pipelines must keep their bytes. */
static const char *
unwrap_default(char *expression, bool continues_source)
{
	const char *from = expression != NULL ? strstr(expression, SOURCE_DEFAULT) : NULL;
	char	   *to = expression;

	if (from == NULL)
		return expression;
	for (from += strlen(SOURCE_DEFAULT); *from != '\0' && (*from != '\'' || *++from == '\''); from++)
		*to++ = *from;
	*to = '\0';
	return continues_source ? expression : NULL;
}

static const TkValue *
find_default(const TkColumn *column, TupleDesc descriptor, bool continues_source)
{
	const char *expression = unwrap_default(print_default(column, descriptor), continues_source);
	TkBuffer	text = {0};
	TkValue    *value = NULL;
	bool		found = expression != NULL && tk_parse_default(&text, &column->type, expression);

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

void
tk_apply_value_modes(TkRelation *relation, TupleDesc descriptor, const TkPipelineOptions *options)
{
	const TkValueModes *modes = &options->modes;

	for (int i = 0; i < relation->ncolumns; i++)
	{
		TkColumn   *column = &relation->columns[i];

		tk_choose_form(&column->type, modes);
		if (modes->defaults != TK_DEFAULTS_NONE)
			column->default_value = find_default(column, descriptor, options->source_database != NULL);
		column->replaces_null = modes->defaults == TK_DEFAULTS_REPLACE_NULL && column->default_value != NULL;
	}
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
