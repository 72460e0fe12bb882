/*
 * vacated.c
 *	  The table kafka.vacated_name: see vacated.h.
 *
 * A migration may drop a table in one transaction and bring its successor in another, and kafka.pipeline_table forgets
 * a dropped table soon.  The application's DDL writes here, so the table has no key, and statements see what has
 * committed whatever the isolation level is.  PostgreSQL lets only one open transaction at a time give up or take a
 * name.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/json.h"
#include "utils/lsyscache.h"

#include "server/catalog/members.h"
#include "server/oids.h"
#include "server/pg_compat.h"
#include "sql/auto_join/touched.h"
#include "sql/auto_join/vacated.h"

/* The condition for the rows of pipeline $1 that fulfil another one, and that nobody else has locked */
#define UNLOCKED(condition) \
	"ctid = ANY (ARRAY(SELECT ctid FROM kafka.vacated_name WHERE pipeline_id = $1 AND " condition \
	" FOR UPDATE SKIP LOCKED))"

#define IS_NAMED "schema = $2::name AND name = $3::name"

bool
tk_remembers_names(void)
{
	return !IsBinaryUpgrade && OidIsValid(tk_own_table("vacated_name"));
}

void
tk_check_version_of_options(Jsonb *options)
{
	static const char *const names[] = {"follow", "include", "exclude", "expect", "children"};

	for (int i = 0; i < (int) lengthof(names); i++)
	{
		if (tk_has_option(options, names[i]) && !tk_remembers_names())
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("option \"%s\" needs version 1.2 of the extension", names[i]),
					 errhint("ALTER EXTENSION transactional_kafka UPDATE.")));
	}
}

static Datum
make_text_array(const List *texts)
{
	Datum	   *elements = palloc(sizeof(Datum) * Max(list_length(texts), 1));

	for (int i = 0; i < list_length(texts); i++)
		elements[i] = CStringGetTextDatum((const char *) list_nth(texts, i));
	return PointerGetDatum(construct_array(elements, list_length(texts), TEXTOID, -1, false, TYPALIGN_INT));
}

static List *
read_text_array(Datum array)
{
	List	   *texts = NIL;
	Datum	   *elements;
	int			n;

	deconstruct_array(DatumGetArrayTypeP(array), TEXTOID, -1, false, TYPALIGN_INT, &elements, NULL, &n);
	for (int i = 0; i < n; i++)
		texts = lappend(texts, TextDatumGetCString(elements[i]));
	return texts;
}

/* kafka.masked_topic knows the columns that were masked by a table above or below, which may be gone too. */
void
tk_vacate_name(const TkDefinition *d, const char *schema, const char *name, const TkVacated *vacated)
{
	static TkStatement vacate = {
		"WITH old AS (DELETE FROM kafka.vacated_name WHERE " UNLOCKED(IS_NAMED) "), "
		"own AS (SELECT coalesce((SELECT options FROM kafka.pipeline_table WHERE pipeline_id = $1 "
		"AND \"table\" = $4::regclass), '{}') AS options), "
		"others AS (SELECT pg_catalog.jsonb_object_agg(\"column\", 'omit'::text) AS masks FROM kafka.masked_topic "
		"WHERE pipeline_id = $1 AND \"table\" = $4) "
		"INSERT INTO kafka.vacated_name (pipeline_id, schema, name, \"table\", options, columns, had_rows, types) "
		"SELECT $1, $2, $3, $4, CASE WHEN masks IS NULL THEN options ELSE "
		"pg_catalog.jsonb_set(options, '{mask}', masks || coalesce(options -> 'mask', '{}')) END, $5, $6, $7 "
		"FROM own, others", 7, {INT4OID, TEXTOID, TEXTOID, OIDOID, TEXTARRAYOID, BOOLOID, TEXTARRAYOID}, NULL
	};
	Datum		values[7] = {Int32GetDatum(d->pipeline_id), CStringGetTextDatum(schema), CStringGetTextDatum(name),
		ObjectIdGetDatum(vacated->relid), make_text_array(vacated->columns), BoolGetDatum(vacated->had_rows),
	make_text_array(vacated->types)};

	(void) tk_execute(&vacate, values, NULL, false);
}

/* Fills the first three parameters.  Returns false if the table is gone. */
static bool
name_table(const TkDefinition *d, Oid relid, Datum *values)
{
	char	   *name = get_rel_name(relid);
	char	   *schema = name != NULL ? get_namespace_name(get_rel_namespace(relid)) : NULL;

	if (schema == NULL)
		return false;
	values[0] = Int32GetDatum(d->pipeline_id);
	values[1] = CStringGetTextDatum(schema);
	values[2] = CStringGetTextDatum(name);
	return true;
}

TkVacated *
tk_find_vacated(const TkDefinition *d, Oid relid)
{
	static TkStatement find = {
		"SELECT \"table\", options, columns, had_rows, types FROM kafka.vacated_name WHERE pipeline_id = $1 AND " IS_NAMED
		" ORDER BY since DESC LIMIT 1", 3, {INT4OID, TEXTOID, TEXTOID}, NULL
	};
	Datum		values[3];
	TkVacated  *vacated;
	HeapTuple	row;
	bool		isnull;

	if (!name_table(d, relid, values) || tk_execute(&find, values, NULL, false) == 0)
		return NULL;
	row = SPI_tuptable->vals[0];
	vacated = palloc(sizeof(TkVacated));
	vacated->relid = DatumGetObjectId(SPI_getbinval(row, SPI_tuptable->tupdesc, 1, &isnull));
	vacated->options = DatumGetJsonbPCopy(SPI_getbinval(row, SPI_tuptable->tupdesc, 2, &isnull));
	vacated->columns = read_text_array(SPI_getbinval(row, SPI_tuptable->tupdesc, 3, &isnull));
	vacated->had_rows = DatumGetBool(SPI_getbinval(row, SPI_tuptable->tupdesc, 4, &isnull));
	vacated->types = read_text_array(SPI_getbinval(row, SPI_tuptable->tupdesc, 5, &isnull));
	return vacated;
}

List *
tk_tables_with_vacated_names(const TkDefinition *d)
{
	static TkStatement find = {
		"SELECT c.oid FROM kafka.vacated_name v JOIN pg_catalog.pg_namespace n ON n.nspname = v.schema "
		"JOIN pg_catalog.pg_class c ON c.relnamespace = n.oid AND c.relname = v.name "
		"WHERE v.pipeline_id = $1 AND c.relkind IN ('r', 'p')", 1, {INT4OID}, NULL
	};
	Datum		value = Int32GetDatum(d->pipeline_id);

	(void) tk_execute(&find, &value, NULL, false);
	return tk_result_oids();
}

/* When two tables exchange their names, the second must not make the first one leave. */
void
tk_occupy_name(const TkDefinition *d, Oid relid)
{
	static TkStatement occupy = {
		"DELETE FROM kafka.vacated_name WHERE " UNLOCKED(IS_NAMED), 3, {INT4OID, TEXTOID, TEXTOID}, NULL
	};
	static TkStatement disown = {
		"UPDATE kafka.vacated_name SET \"table\" = 0 WHERE " UNLOCKED("\"table\" = $2"), 2, {INT4OID, OIDOID}, NULL
	};
	Datum		values[3];

	if (!tk_remembers_names() || !name_table(d, relid, values) || tk_execute(&occupy, values, NULL, false) == 0)
		return;
	values[1] = ObjectIdGetDatum(relid);
	(void) tk_execute(&disown, values, NULL, false);
}

void
tk_forget_old_names(const TkDefinition *d)
{
	static TkStatement forget = {
		"DELETE FROM kafka.vacated_name WHERE "
		UNLOCKED("since < pg_catalog.now() - interval '30 days' AND options = '{}'"),
		1, {INT4OID}, NULL
	};
	Datum		value = Int32GetDatum(d->pipeline_id);

	(void) tk_execute(&forget, &value, NULL, false);
}

/* ----------------------------------------------------------------
 * Inherited options
 * ----------------------------------------------------------------
 */

bool
tk_hides_anything(const TkVacated *vacated)
{
	return tk_has_option(vacated->options, "mask") || tk_has_option(vacated->options, "columns") ||
		tk_has_option(vacated->options, "where");
}

static Jsonb *
parse_json(const char *json)
{
	return DatumGetJsonbP(DirectFunctionCall1(jsonb_in, CStringGetDatum(json)));
}

static Jsonb *
get_option(Jsonb *options, const char *name)
{
	if (!tk_has_option(options, name))
		return parse_json("{}");
	return DatumGetJsonbP(DirectFunctionCall2(jsonb_object_field, JsonbPGetDatum(options), CStringGetTextDatum(name)));
}

static Jsonb *
set_option(Jsonb *options, const char *name, Jsonb *value)
{
	return tk_merge_options(options, parse_json(psprintf("{\"%s\": %s}", name,
														 JsonbToCString(NULL, &value->root, (int) VARSIZE(value)))));
}

static bool
has_name(const List *names, const char *name)
{
	const ListCell *lc;

	foreach(lc, names)
	{
		if (strcmp((const char *) lfirst(lc), name) == 0)
			return true;
	}
	return false;
}

/* Returns a column that the old table has hidden and the new one lacks, or NULL. */
static const char *
find_lost_column(Oid relid, const TkVacated *vacated, Jsonb *masks)
{
	const TkTableOptions *old = tk_parse_table_options(vacated->options, "a table");
	const ListCell *lc;

	foreach(lc, vacated->columns)
	{
		const char *column = (const char *) lfirst(lc);

		if ((tk_has_option(masks, column) || (old->except && has_name(old->columns, column))) &&
			get_attnum(relid, column) <= 0)
			return column;
	}
	return NULL;
}

/* The migration may have given a hidden column another name, and nothing tells which one. */
static Jsonb *
omit_unknown_columns(const TkDefinition *d, Oid relid, const TkVacated *vacated, Jsonb *masks)
{
	const char *lost = find_lost_column(relid, vacated, masks);
	ListCell   *lc;

	foreach(lc, lost != NULL ? tk_column_names(relid) : NIL)
	{
		const char *column = (const char *) lfirst(lc);
		StringInfoData mask;

		if (has_name(vacated->columns, column) || tk_has_option(masks, column))
			continue;
		initStringInfo(&mask);
		escape_json(&mask, column);
		masks = tk_merge_options(masks, parse_json(psprintf("{%s: \"omit\"}", mask.data)));
		ereport(WARNING,
				(errmsg("pipeline \"%s\" omits column \"%s\" of table %s", d->name, column, tk_qualified_name(relid)),
				 errdetail("It may have the values of column \"%s\", which was hidden in the table that had this name.",
						   lost),
				 errhint("If it is to be sent, set the option mask anew with kafka.set_table().")));
	}
	return masks;
}

/* The old table may have got more masks since it gave up the name. */
Jsonb *
tk_inherit_masks(const TkDefinition *d, Oid relid, const TkVacated *vacated)
{
	const TkTableEntry *own = tk_load_table_entry(d, relid);
	const TkTableEntry *old = OidIsValid(vacated->relid) ? tk_load_table_entry(d, vacated->relid) : NULL;
	Jsonb	   *options = own != NULL && !own->removed ? own->options : parse_json("{}");
	Jsonb	   *masks = own != NULL ? get_option(own->options, "mask") : parse_json("{}");

	masks = tk_merge_options(masks, get_option(vacated->options, "mask"));
	if (old != NULL)
		masks = tk_merge_options(masks, get_option(old->options, "mask"));
	masks = omit_unknown_columns(d, relid, vacated, masks);
	return JB_ROOT_COUNT(masks) > 0 ? set_option(options, "mask", masks) : options;
}

Jsonb *
tk_inherit_columns(Jsonb *own, const TkVacated *vacated)
{
	if (!tk_has_option(vacated->options, "columns"))
		return own;
	return set_option(own, "columns", get_option(vacated->options, "columns"));
}

/* What the table has hidden by its own options stays hidden. */
Jsonb *
tk_inherit_options(Jsonb *own, const TkVacated *vacated)
{
	Jsonb	   *options = vacated->options;

	if (tk_has_option(own, "mask"))
		options = set_option(options, "mask", get_option(own, "mask"));
	if (tk_has_option(own, "columns") && !tk_has_option(options, "columns"))
		options = set_option(options, "columns", get_option(own, "columns"));
	if (tk_has_option(own, "where") && !tk_has_option(options, "where"))
		options = set_option(options, "where", get_option(own, "where"));
	return options;
}
