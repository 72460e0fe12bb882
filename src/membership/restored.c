/*
 * restored.c
 *	  Keeps a restore from losing the options of tables, and a pipeline from running without them.
 *
 * A dump names the tables in kafka.pipeline_table, and one COPY loads all rows.  If one table is missing, as after
 * pg_dump --exclude-table, its name is no valid regclass, and the COPY would fail as a whole.  So the hook for utility
 * commands diverts the rows into kafka.unrestored, which has the names as text, and moves on those whose tables exist.
 * This works for the dumps of all versions.
 *
 * The rows can still be lost: the server may run without the hook, or the restore may leave them out.  With the
 * pipeline's own publications that is plain to see, because each published table has a row.  A user's publication may
 * have tables without one.  So triggers note that such a definition was loaded, and that the options were.  They fire
 * without the hook too, and a COPY that fails takes its note with it.
 *
 * The rows of kafka.unrestored are:
 *
 *	pipeline_id	table
 *	set			set		the options of a table that didn't exist
 *	set			null	the definition was loaded, and needs the next kind of row
 *	null		null	the options were loaded; pg_restore --jobs may do that first
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_type.h"
#include "commands/trigger.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "tcop/pquery.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/varlena.h"

#include "masks/inherited.h"
#include "masks/kept_masks.h"
#include "masks/masked.h"
#include "membership/restored.h"
#include "options/option_values.h"
#include "own_catalog/members.h"
#include "own_catalog/oids.h"
#include "tables/sending.h"

PG_FUNCTION_INFO_V1(tk_note_restore);

/* ----------------------------------------------------------------
 * The restore
 * ----------------------------------------------------------------
 */

PlannedStmt *
tk_divert_restored_options(const PlannedStmt *command)
{
	const		CopyStmt *copy = (const CopyStmt *) command->utilityStmt;
	PlannedStmt *diverted;

	if (!IsA(copy, CopyStmt) || !copy->is_from || copy->options != NIL || copy->whereClause != NULL ||
		copy->relation->schemaname == NULL || strcmp(copy->relation->schemaname, "kafka") != 0 ||
		strcmp(copy->relation->relname, "pipeline_table") != 0)
		return NULL;

	/* The table's trigger refuses all other roles. */
	if (!superuser() || !OidIsValid(tk_catalog_oid()))
		return NULL;
	diverted = (PlannedStmt *) copyObjectImpl(command);
	castNode(CopyStmt, diverted->utilityStmt)->relation->relname = pstrdup("unrestored");
	return diverted;
}

/* Returns the name in a row of kafka.unrestored if that row has options which hide anything.  Otherwise NULL. */
static RangeVar *
name_hiding_table(const TkRow *row)
{
	TkVacated	table = {0};
	RangeVar   *name;

	if (tk_is_null(row, "table") || tk_is_null(row, "options"))
		return NULL;
	table.options = DatumGetJsonbP(tk_get_value(row, "options"));
	name = makeRangeVarFromNameList(textToQualifiedNameList(DatumGetTextPP(tk_get_value(row, "table"))));
	return name->schemaname != NULL && tk_hides_anything(&table) ? name : NULL;
}

/*
 * A missing table may be loaded later, from a dump of its own.  It is then the successor of a dropped table.  If it was
 * no part of the pipeline, the unknown selection keeps it from joining as that.
 */
void
tk_store_restored_options(void)
{
	static TkStatement move = {
		"WITH found AS (DELETE FROM kafka.unrestored WHERE pg_catalog.to_regclass(\"table\") IS NOT NULL RETURNING *) "
		"INSERT INTO kafka.pipeline_table (pipeline_id, \"table\", options, dropped_at, named, kept_hidden) "
		"SELECT pipeline_id, \"table\"::pg_catalog.regclass, options, dropped_at, named, kept_hidden FROM found",
		0, {0}, NULL
	};
	Privileged	saved;
	ListCell   *lc;

	SPI_connect();
	tk_begin_privileged(&saved);
	(void) tk_execute(&move, NULL, NULL, false);
	foreach(lc, tk_find_rows("unrestored", NULL))
	{
		const TkRow *row = (const TkRow *) lfirst(lc);
		RangeVar   *name = name_hiding_table(row);
		TkVacated	table = {0};

		if (name == NULL)
			continue;
		table.options = DatumGetJsonbP(tk_get_value(row, "options"));
		if (!tk_is_null(row, "dropped_at"))
			table.options = tk_merge_options(table.options, tk_make_unknown_selection());
		tk_store_vacated(DatumGetInt32(tk_get_value(row, "pipeline_id")), name->schemaname, name->relname, &table);
	}
	tk_end_privileged(&saved);
	SPI_finish();
}

/*
 * Tells whether the client's command belongs to a dump in which the row of a missing table takes others with it.  With
 * pg_dump --inserts each row has its own statement.  With --rows-per-insert it has its own line.
 */
static bool
loads_rows_together(void)
{
	if (ActivePortal == NULL)
		return false;
	return ActivePortal->commandTag == CMDTAG_COPY ||
		(ActivePortal->commandTag == CMDTAG_INSERT && strstr(ActivePortal->sourceText, " VALUES\n\t(") != NULL);
}

/*
 * SQL: kafka.note_restore() -> trigger, AFTER INSERT ON kafka.pipeline FOR EACH ROW, and ON kafka.pipeline_table FOR
 * EACH STATEMENT
 */
Datum
tk_note_restore(PG_FUNCTION_ARGS)
{
	static TkStatement note = {"INSERT INTO kafka.unrestored (pipeline_id) VALUES ($1)", 1, {INT4OID}, NULL};
	TriggerData *trigger = (TriggerData *) fcinfo->context;
	Datum		pipeline_id = (Datum) 0;
	bool		isnull = true;
	Privileged	saved;

	if (!CALLED_AS_TRIGGER(fcinfo))
		ereport(ERROR,
				(errcode(ERRCODE_E_R_I_E_TRIGGER_PROTOCOL_VIOLATED),
				 errmsg("kafka.note_restore() can only be called by a trigger")));
	if (!loads_rows_together())
		return PointerGetDatum(NULL);
	if (TRIGGER_FIRED_FOR_ROW(trigger->tg_event) && tk_is_own_table(RelationGetRelid(trigger->tg_relation), "pipeline"))
		pipeline_id = SPI_getbinval(trigger->tg_trigtuple, RelationGetDescr(trigger->tg_relation), 1, &isnull);
	else if (ActivePortal->commandTag != CMDTAG_COPY ||
			 !tk_is_own_table(RelationGetRelid(trigger->tg_relation), "pipeline_table"))
		return PointerGetDatum(NULL);	/* One INSERT says nothing about the others. */

	SPI_connect();
	tk_begin_privileged(&saved);
	(void) tk_execute(&note, &pipeline_id, isnull ? "n" : " ", false);
	tk_end_privileged(&saved);
	SPI_finish();
	return PointerGetDatum(NULL);
}

/* ----------------------------------------------------------------
 * kafka.resume()
 * ----------------------------------------------------------------
 */

void
tk_find_restored_publication(TkDefinition *d)
{
	if (d->publication != NULL && !tk_is_at_home(d->pipeline_id))
		d->publication_oid = get_publication_oid(d->publication, true);
}

static void
check_own_publications(const TkDefinition *d, const List *tables)
{
	List	   *entries = tk_table_entries(d);
	const ListCell *lc;

	foreach(lc, tables)
	{
		if (tk_find_table_entry(entries, lfirst_oid(lc)) == NULL)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("the options of table %s in pipeline \"%s\" were not restored",
							tk_qualified_name(lfirst_oid(lc)), d->name),
					 errdetail("The pipeline would send it without the masks, topic and key that it may have had."),
					 errhint("Restore the data of kafka.pipeline_table, "
							 "or SELECT kafka.set_table(%s, %s, '<its options>').",
							 quote_literal_cstr(d->name), quote_literal_cstr(tk_qualified_name(lfirst_oid(lc))))));
	}
}

/* The beginning of a query.  masked(oid, name) has the columns that pipeline $1 masks, with their tables. */
#define WITH_MASKS \
	"WITH RECURSIVE own(oid, name) AS (SELECT \"table\"::oid, pg_catalog.jsonb_object_keys(options -> 'mask')::name " \
	"FROM kafka.pipeline_table WHERE pipeline_id = $1), " \
	"above AS (TABLE own UNION SELECT i.inhparent, a.name FROM above a " \
	"JOIN pg_catalog.pg_inherits i ON i.inhrelid = a.oid), " \
	"below AS (TABLE own UNION SELECT i.inhrelid, b.name FROM below b " \
	"JOIN pg_catalog.pg_inherits i ON i.inhparent = b.oid), " \
	"masked AS (TABLE above UNION TABLE below) "

#define ACCEPT_LOSS "a superuser can DELETE FROM kafka.unrestored u USING kafka.pipeline p " \
	"WHERE p.pipeline_id = u.pipeline_id AND p.name = %s."

static void
check_options_loaded(const TkDefinition *d)
{
	static TkStatement find = {
		"SELECT FROM kafka.unrestored WHERE pipeline_id = $1 AND \"table\" IS NULL "
		"AND NOT EXISTS (SELECT FROM kafka.unrestored WHERE pipeline_id IS NULL)", 1, {INT4OID}, NULL
	};
	Datum		id = Int32GetDatum(d->pipeline_id);

	if (tk_execute(&find, &id, NULL, false) > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the options of the tables in pipeline \"%s\" may not have been restored", d->name),
				 errdetail("No COPY into kafka.pipeline_table has succeeded. "
						   "The pipeline would send its tables without the masks that they may have had."),
				 errhint("Restore the data of kafka.pipeline_table. If the tables have the options that they need, "
						 ACCEPT_LOSS, quote_literal_cstr(d->name))));
}

/* Gives their masks back to the tables that were loaded after the options, and before this call of resume(). */
static void
return_masks(const TkDefinition *d)
{
	ListCell   *lc;

	foreach(lc, tk_find_rows("unrestored", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id))))
	{
		const TkRow *row = (const TkRow *) lfirst(lc);
		RangeVar   *name = name_hiding_table(row);
		Oid			relid = name != NULL ? RangeVarGetRelid(name, NoLock, true) : InvalidOid;
		Jsonb	   *options = OidIsValid(relid) ? DatumGetJsonbP(tk_get_value(row, "options")) : tk_no_options();

		if (!tk_has_option(options, "mask"))
			continue;
		tk_add_masks(d, relid, tk_get_option(options, "mask"), tk_no_options());
		(void) tk_update_row(row, TK_CELLS(TK_CELL("options", JsonbPGetDatum(tk_remove_option(options, "mask")))));
	}
}

/*
 * A mask also holds for the tables above and below its table.  Nothing tells any more which ones these were, so every
 * column with the same name may have lost it.  But dumps often leave out detached partitions, which have copies of
 * their root's masks.  So a table that wasn't sent counts only if the dump lacks the hidden name, which would stand in.
 */
static void
check_lost_masks(const TkDefinition *d, const List *tables)
{
	static TkStatement find = {
		WITH_MASKS "SELECT a.attrelid, a.attname, u.\"table\" FROM (SELECT \"table\", dropped_at, "
		"pg_catalog.jsonb_object_keys(options -> 'mask')::name FROM kafka.unrestored WHERE pipeline_id = $1) "
		"u(\"table\", dropped_at, name) JOIN pg_catalog.pg_attribute a ON a.attname = u.name "
		"JOIN pg_catalog.unnest($2) sent(oid) ON sent.oid = a.attrelid "
		"WHERE NOT EXISTS (SELECT FROM masked m WHERE m.oid = a.attrelid AND m.name = a.attname) "
		"AND (u.dropped_at IS NULL OR NOT EXISTS (SELECT FROM kafka.hidden_name h "
		"WHERE h.pipeline = $3 AND h.\"column\" = u.name)) "
		"ORDER BY 1, 2, 3 LIMIT 1", 3, {INT4OID, OIDARRAYOID, NAMEOID}, NULL
	};
	Datum		values[3] = {Int32GetDatum(d->pipeline_id), tk_make_oid_array(tables), tk_make_name(d->name)};
	HeapTuple	row;
	TupleDesc	desc;
	const char *table;
	bool		isnull;

	if (tk_execute_join(&find, values, false) == 0)
		return;
	row = SPI_tuptable->vals[0];
	desc = SPI_tuptable->tupdesc;
	table = tk_qualified_name(DatumGetObjectId(SPI_getbinval(row, desc, 1, &isnull)));
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("column \"%s\" of table %s may have lost its mask in pipeline \"%s\"", SPI_getvalue(row, desc, 2),
					table, d->name),
			 errdetail("Table %s was not restored. It had a mask for a column with this name, "
					   "which also held for its parents and partitions.", SPI_getvalue(row, desc, 3)),
			 errhint("SELECT kafka.set_table(%s, %s, '{\"mask\": <its masks>}'). "
					 "If the column may be sent in clear, " ACCEPT_LOSS,
					 quote_literal_cstr(d->name), quote_literal_cstr(table), quote_literal_cstr(d->name))));
}

static void
warn_of_missing_tables(const TkDefinition *d)
{
	static TkStatement find = {
		"SELECT \"table\", options FROM kafka.unrestored WHERE pipeline_id = $1 AND options <> '{}' "
		"AND dropped_at IS NULL ORDER BY 1", 1, {INT4OID}, NULL
	};
	Datum		id = Int32GetDatum(d->pipeline_id);
	uint64		n = tk_execute(&find, &id, NULL, false);

	for (uint64 row = 0; row < n; row++)
		ereport(WARNING,
				(errmsg("table %s was not restored, so pipeline \"%s\" forgets its options",
						SPI_getvalue(SPI_tuptable->vals[row], SPI_tuptable->tupdesc, 1), d->name),
				 errdetail("They were %s.", SPI_getvalue(SPI_tuptable->vals[row], SPI_tuptable->tupdesc, 2))));
}

void
tk_check_restored_options(const TkDefinition *d)
{
	List	   *tables = tk_published_oids(d);

	if (d->publication == NULL)
		check_own_publications(d, tables);
	check_options_loaded(d);
	return_masks(d);
	check_lost_masks(d, tables);

	/* After pg_dump --inserts nothing tells of a missing table, but the hidden names have its masks. */
	tk_resume_kept_masks(d);
	warn_of_missing_tables(d);
	tk_forget_restore(d->pipeline_id);
}

void
tk_store_time_of_restore(const TkDefinition *d)
{
	tk_utility(psprintf("UPDATE kafka.pipeline_state SET restored_at = created_at WHERE pipeline_id = %d",
						d->pipeline_id));
}

void
tk_forget_restore(int32 pipeline_id)
{
	/* When no definition needs it any more, the note of the options must not count for a later restore. */
	static TkStatement forget = {
		"DELETE FROM kafka.unrestored WHERE pipeline_id = $1 OR pipeline_id IS NULL AND NOT EXISTS "
		"(SELECT FROM kafka.unrestored WHERE pipeline_id <> $1 AND \"table\" IS NULL)", 1, {INT4OID}, NULL
	};
	Datum		id = Int32GetDatum(pipeline_id);

	(void) tk_execute(&forget, &id, NULL, false);
}
