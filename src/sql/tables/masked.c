/*
 * masked.c
 *	  The table option "mask": see masked.h.
 *
 * A mask belongs to the column and not to a publication, so that no publication can
 * go round it.  It is stored by the column's name.  After a renaming both names are
 * masked: the WAL still has rows from before, and often another column gets the old
 * name soon.
 *
 * Event triggers can be disabled, and a value that was sent in clear can't be taken
 * back.  So the masks follow renamings in the hook for utility commands.
 *
 * A table's masks stay in kafka.pipeline_table as long as the table exists, also if it
 * is no part of the pipeline.  They still hold for the tables above and below it, and
 * add_table() finds them.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_publication.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/pg_lsn.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "server/catalog/gate.h"
#include "server/catalog/journal.h"
#include "server/catalog/members.h"
#include "server/oids.h"
#include "server/pg_compat.h"
#include "server/runtime/registry.h"
#include "server/table/leaves.h"
#include "server/table/relatives.h"
#include "server/table/table_key.h"
#include "sql/api/functions.h"
#include "sql/tables/checks.h"
#include "sql/tables/masked.h"
#include "sql/tables/sent.h"
#include "sql/warnings/masked_topics.h"

/* dropped_at of a table that has a row only for what its former parent has hidden; nothing of it is to be sent */
#define NEVER_SENT "0/0"

/* Parts of WITH RECURSIVE: a table with all tables above it, and with all below it */
#define ABOVE(table) \
	"above(oid) AS (SELECT " table " UNION SELECT i.inhparent FROM above a " \
	"JOIN pg_catalog.pg_inherits i ON i.inhrelid = a.oid) "
#define BELOW(table) \
	"below(oid) AS (SELECT " table " UNION SELECT i.inhrelid FROM below b " \
	"JOIN pg_catalog.pg_inherits i ON i.inhparent = b.oid) "

static void
check_secret(const TkDefinition *d, const char *column, Oid relid)
{
	if (tk_mask_key(d) == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("column \"%s\" of table %s can't be hashed without a secret", column, tk_qualified_name(relid)),
				 errdetail("Neither the user mapping of role \"%s\" for server \"%s\" nor that for PUBLIC has the option mask_key.",
						   GetUserNameFromId(d->owner, false), d->server_name),
				 errhint("CREATE USER MAPPING ... OPTIONS (mask_key '...'), or ALTER USER MAPPING ... OPTIONS (ADD mask_key '...').")));
}

void
tk_check_masks(const TkDefinition *d, Oid relid, const TkTableOptions *table)
{
	ListCell   *lc;

	foreach(lc, table->masks)
	{
		const TkMask *mask = (const TkMask *) lfirst(lc);

		if (get_attnum(relid, mask->column) <= 0)
			ereport(ERROR,
					(errcode(ERRCODE_UNDEFINED_COLUMN),
					 errmsg("column \"%s\" of table %s does not exist", mask->column, tk_qualified_name(relid)),
					 errdetail("The option mask of the table in pipeline \"%s\" names it.", d->name)));
		if (mask->kind == TK_MASK_HASH)
			check_secret(d, mask->column, relid);
	}
}

static const TkMask *
find_mask(const TkTableOptions *table, const char *column)
{
	ListCell   *lc;

	foreach(lc, table->masks)
	{
		const TkMask *mask = (const TkMask *) lfirst(lc);

		if (strcmp(mask->column, column) == 0)
			return mask;
	}
	return NULL;
}

void
tk_check_sent_key(const TkDefinition *d, Oid relid, const TkTableOptions *table, int elevel)
{
	List	   *key = table->keys;
	bool		listed = d->publication != NULL && table->columns != NIL;
	ListCell   *lc;

	if ((table->masks != NIL || listed) && key == NIL)
		key = tk_default_key(d, relid,
							 tk_table_operations(table, tk_make_sent_table(d, NULL, relid, NULL)->operations));
	foreach(lc, key)
	{
		const char *column = (const char *) lfirst(lc);
		const TkMask *mask = find_mask(table, column);

		if (listed && !tk_has_column(table->columns, column))
			ereport(elevel,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("pipeline \"%s\" can't leave out column \"%s\" of table %s", d->name, column,
							tk_qualified_name(relid)),
					 errdetail("It is part of the records' key.")));
		if (mask != NULL && mask->kind != TK_MASK_HASH)
			ereport(elevel,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("column \"%s\" of table %s can only be masked by a hash", column, tk_qualified_name(relid)),
					 errdetail("It is part of the records' key in pipeline \"%s\", and different rows would get the same key.", d->name),
					 errhint("Use \"hash\", or choose other columns with the option key.")));
	}
}

bool
tk_masks_partitions(const TkDefinition *d, Oid relid, Jsonb *options)
{
	ListCell   *lc;

	if (d->publication == NULL || JB_ROOT_COUNT(options) != 1 || !tk_has_option(options, "mask"))
		return false;
	foreach(lc, tk_leaves_of(relid))
	{
		if (tk_publishes_leaf(d, lfirst_oid(lc)))
			return true;
	}
	return false;
}

static bool
has_option(const TkRow *row, const char *option)
{
	return row != NULL && tk_has_option(DatumGetJsonbP(tk_get_value(row, "options")), option);
}

void
tk_check_stored_masks(int32 pipeline_id, Oid relid)
{
	const TkRow *row = tk_find_table_row(pipeline_id, relid);

	if ((has_option(row, "mask") || has_option(row, "children")) && row->toasted)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("the options of table %s are too long", tk_qualified_name(relid)),
				 errdetail("A table with masks or children can have about 8 kB of options, so that decoding can read them."),
				 errhint("Use shorter texts in the options mask and where.")));
}

void
tk_masks_change(Oid relid)
{
	ListCell   *lc;

	CacheInvalidateRelcacheByRelid(tk_require_own_table("pipeline_table"));
	foreach(lc, tk_tables_below(list_make1_oid(relid)))
	{
		if (SearchSysCacheExists1(RELOID, ObjectIdGetDatum(lfirst_oid(lc))))
			CacheInvalidateRelcacheByRelid(lfirst_oid(lc));
	}
}

/* Returns a table above or below this one that masks the column, or Invalid. */
static Oid
find_masking_relative(int32 pipeline_id, Oid relid, const char *column)
{
	static TkStatement find = {
		"WITH RECURSIVE " ABOVE("$2") ", " BELOW("$2") "SELECT \"table\"::oid FROM kafka.pipeline_table "
		"WHERE pipeline_id = $1 AND \"table\"::oid IN (TABLE above UNION TABLE below) AND \"table\"::oid <> $2 "
		"AND options -> 'mask' ? $3 ORDER BY 1 LIMIT 1", 3, {INT4OID, OIDOID, TEXTOID}, NULL
	};
	Datum		values[3] = {Int32GetDatum(pipeline_id), ObjectIdGetDatum(relid), CStringGetTextDatum(column)};
	bool		isnull;

	if (tk_execute_join(&find, values, false) == 0)
		return InvalidOid;
	return DatumGetObjectId(SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1, &isnull));
}

#define IN_CLEAR "pipeline \"%s\" sends column \"%s\" of table %s in clear from now on"

void
tk_tell_of_unmasked(const TkDefinition *d, Oid relid, Jsonb *before, Jsonb *after, int elevel)
{
	const TkTableOptions *old = tk_parse_table_options(before, d->name);
	const TkTableOptions *new = tk_parse_table_options(after, d->name);
	ListCell   *lc;

	foreach(lc, old->masks)
	{
		const char *column = ((const TkMask *) lfirst(lc))->column;
		Oid			relative;

		if (find_mask(new, column) != NULL || get_attnum(relid, column) <= 0)
			continue;
		relative = find_masking_relative(d->pipeline_id, relid, column);
		if (OidIsValid(relative))
			ereport(NOTICE,
					(errmsg("pipeline \"%s\" still masks column \"%s\" of table %s", d->name, column,
							tk_qualified_name(relid)),
					 errdetail("The mask of table %s holds for it too.", tk_qualified_name(relative))));
		else if (elevel == NOTICE)
			ereport(NOTICE, (errmsg(IN_CLEAR, d->name, column, tk_qualified_name(relid))));
		else
			ereport(elevel,
					(errmsg(IN_CLEAR, d->name, column, tk_qualified_name(relid)),
					 errdetail("The table's last options in this pipeline were %s.",
							   JsonbToCString(NULL, &before->root, VARSIZE(before))),
					 errhint("If that is a mistake, roll back, or set the mask at once by kafka.set_table().")));
	}
}

/* Returns the table's row if it is there only for what its former parent has hidden. */
static const TkRow *
find_legacy(const TkDefinition *d, Oid relid)
{
	const TkRow *row = tk_find_table_row(d->pipeline_id, relid);

	if (row == NULL || tk_is_null(row, "dropped_at"))
		return NULL;
	return XLogRecPtrIsInvalid(DatumGetLSN(tk_get_value(row, "dropped_at"))) ? row : NULL;
}

bool
tk_has_masks_of_parent(const TkDefinition *d, Oid relid)
{
	return has_option(find_legacy(d, relid), "mask");
}

bool
tk_has_selection_of_parent(const TkDefinition *d, Oid relid)
{
	const TkRow *row = find_legacy(d, relid);

	return has_option(row, "columns") || has_option(row, "where");
}

/*
 * Has one of these tables the option, in any pipeline?  column: and a mask for this one, unless it is NULL.  Only then
 * does a command run the queries below, which would be reads of its transaction at SERIALIZABLE.
 */
static bool
has_any_option(const List *relids, const char *option, const char *column)
{
	ListCell   *each;
	ListCell   *lc;

	foreach(each, tk_all_definitions())
	{
		foreach(lc, tk_load_table_entries(lfirst(each), relids))
		{
			Jsonb	   *options = ((const TkTableEntry *) lfirst(lc))->options;

			if (tk_has_option(options, option) &&
				(column == NULL || find_mask(tk_parse_table_options(options, "a table"), column) != NULL))
				return true;
		}
	}
	return false;
}

/* ----------------------------------------------------------------
 * Tables change
 * ----------------------------------------------------------------
 */

/* Counts a change of the definition, which also locks it. */
static void
begin_change(int32 pipeline_id)
{
	(void) tk_update_definition(pipeline_id, "enabled = enabled", false);
}

/*
 * Adds masks to those that a table of a pipeline has: "others" only for columns that have none, "new" for any.  Call
 * begin_change() first.
 */
static void
add_masks(int32 pipeline_id, Datum table, Datum others, Datum new)
{
	static TkStatement change = {
		"UPDATE kafka.pipeline_table SET options = pg_catalog.jsonb_set(options, '{mask}', $3 || coalesce(options -> 'mask', '{}') || $4) "
		"WHERE pipeline_id = $1 AND \"table\" = $2::regclass", 4, {INT4OID, OIDOID, JSONBOID, JSONBOID}, NULL
	};
	static TkStatement insert = {
		"INSERT INTO kafka.pipeline_table (pipeline_id, \"table\", options, dropped_at) VALUES ($1, $2::regclass, "
		"pg_catalog.jsonb_build_object('mask', $3 || $4), CASE WHEN $5 THEN '" NEVER_SENT "'::pg_catalog.pg_lsn END)",
		5, {INT4OID, OIDOID, JSONBOID, JSONBOID, BOOLOID}, NULL
	};
	Datum		values[5] = {Int32GetDatum(pipeline_id), table, others, new};

	if (tk_execute(&change, values, NULL, false) == 0)
	{
		const TkDefinition *d = tk_definition_by_id(pipeline_id);

		/* With the pipeline's own publications, a row without dropped_at would make the table a part of it. */
		values[4] = BoolGetDatum(d->publication == NULL && tk_published_operations(d, DatumGetObjectId(table)) == 0);
		tk_execute(&insert, values, NULL, false);
	}
	tk_check_stored_masks(pipeline_id, DatumGetObjectId(table));
	CacheInvalidateRelcacheByRelid(tk_require_own_table("pipeline_table"));
	tk_definition_follows(pipeline_id);
}

void
tk_restore_masks(const TkDefinition *d, Oid relid, Jsonb *options)
{
	Datum		masks = DirectFunctionCall2(jsonb_object_field, JsonbPGetDatum(options), CStringGetTextDatum("mask"));

	begin_change(d->pipeline_id);
	add_masks(d->pipeline_id, ObjectIdGetDatum(relid), masks, DirectFunctionCall1(jsonb_in, CStringGetDatum("{}")));
}

/* Calls add_masks() for each row of a query, whose columns are the arguments, ordered by the first. */
static void
add_found_masks(TkStatement *find, Datum *values)
{
	Privileged	saved;
	SPITupleTable *rows;
	int32		pipeline_id = 0;
	uint64		n;

	SPI_connect();
	tk_begin_privileged(&saved);
	n = tk_execute_join(find, values, false);
	rows = SPI_tuptable;
	for (uint64 row = 0; row < n; row++)
	{
		Datum		found[4];
		bool		isnull;

		for (int i = 0; i < (int) lengthof(found); i++)
			found[i] = SPI_getbinval(rows->vals[row], rows->tupdesc, i + 1, &isnull);
		if (DatumGetInt32(found[0]) != pipeline_id)
		{
			pipeline_id = DatumGetInt32(found[0]);
			begin_change(pipeline_id);
		}
		add_masks(pipeline_id, found[1], found[2], found[3]);
	}
	tk_end_privileged(&saved);
	SPI_finish();
}

static void
follow_column(const RenameStmt * stmt)
{
	/*
	 * The column also has a new name where a table inherits it, or has it from its type.  A table above may still
	 * mask the old name, if only that table has dropped the column.
	 */
	static TkStatement find = {
		"SELECT p.pipeline_id, a.oid, m.mask, CASE WHEN a.altered THEN m.mask ELSE '{}' END "
		"FROM (SELECT pg_catalog.unnest($1), true UNION ALL SELECT pg_catalog.unnest($4), false) a(oid, altered) "
		"JOIN kafka.pipeline_table t ON t.\"table\"::oid = a.oid "
		"JOIN kafka.pipeline p ON p.pipeline_id = t.pipeline_id "
		"CROSS JOIN pg_catalog.jsonb_build_object($3, t.options -> 'mask' -> $2) m(mask) "
		"WHERE t.options -> 'mask' -> $2 IS NOT NULL AND NOT p.dropping ORDER BY 1",
		4, {OIDARRAYOID, TEXTOID, TEXTOID, OIDARRAYOID}, NULL
	};
	List	   *table = list_make1_oid(RangeVarGetRelid(stmt->relation, NoLock, true));
	List	   *below = tk_tables_below(table);
	List	   *above = tk_oids_not_in_set(tk_tables_above(table), table);
	Datum		values[4];

	if (!has_any_option(list_concat_copy(below, above), "mask", stmt->subname))
		return;
	values[0] = tk_make_oid_array(below);
	values[3] = tk_make_oid_array(above);
	values[1] = CStringGetTextDatum(stmt->subname);
	values[2] = CStringGetTextDatum(stmt->newname);
	add_found_masks(&find, values);
}

/* Does the pipeline send rows under this table's name? */
static bool
is_sent(const TkDefinition *d, Oid relid)
{
	TkDefinition here = *d;

	/* Until a restored definition is resumed, its OIDs belong to another database. */
	if (d->publication != NULL)
		here.publication_oid = get_publication_oid(d->publication, true);
	return tk_publishes_table(&here, relid);
}

/*
 * A table has left its parent or was dropped, and its masks have held for the tables above it.  A partitioned table
 * that is sent keeps them, because a job that drops old partitions reads no warning.  A table that others inherit from
 * only gets a warning: its own masks would also change the records of its other children.
 */
static void
leave_masks_behind(Oid table, Oid parent)
{
	static TkStatement find = {
		"WITH RECURSIVE " BELOW("$1") ", " ABOVE("$2")
		"SELECT t.pipeline_id, a.oid, m.key, pg_catalog.jsonb_object_agg(m.key, m.value ORDER BY b.oid DESC) "
		"FROM below b JOIN kafka.pipeline_table t ON t.\"table\"::oid = b.oid "
		"CROSS JOIN pg_catalog.jsonb_each(t.options -> 'mask') m CROSS JOIN above a "
		"WHERE NOT EXISTS (SELECT FROM kafka.pipeline_table o WHERE o.pipeline_id = t.pipeline_id "
		"AND o.\"table\"::oid = a.oid AND o.options -> 'mask' ? m.key) GROUP BY 1, 2, 3 ORDER BY 1, 2, 3",
		2, {OIDOID, OIDOID}, NULL
	};
	Datum		values[2] = {ObjectIdGetDatum(table), ObjectIdGetDatum(parent)};
	Privileged	saved;
	SPITupleTable *rows;
	uint64		n;

	if (!has_any_option(tk_tables_below(list_make1_oid(table)), "mask", NULL))
		return;
	SPI_connect();
	tk_begin_privileged(&saved);
	n = tk_execute_join(&find, values, false);
	rows = SPI_tuptable;
	for (uint64 row = 0; row < n; row++)
	{
		bool		isnull;
		int32		id = DatumGetInt32(SPI_getbinval(rows->vals[row], rows->tupdesc, 1, &isnull));
		Oid			relid = DatumGetObjectId(SPI_getbinval(rows->vals[row], rows->tupdesc, 2, &isnull));
		char	   *column = SPI_getvalue(rows->vals[row], rows->tupdesc, 3);
		const TkDefinition *d = tk_definition_by_id(id);

		if (d == NULL || d->dropping || get_attnum(relid, column) <= 0 ||
			OidIsValid(find_masking_relative(id, relid, column)))
			continue;
		if (!is_sent(d, relid))
			tk_warn_at_return(d, relid, column);
		else if (get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE)
		{
			begin_change(id);
			add_masks(id, ObjectIdGetDatum(relid), SPI_getbinval(rows->vals[row], rows->tupdesc, 4, &isnull),
					  DirectFunctionCall1(jsonb_in, CStringGetDatum("{}")));
			tk_masks_change(relid);
			ereport(NOTICE,
					(errmsg("pipeline \"%s\" still masks column \"%s\" of table %s", d->name, column,
							tk_qualified_name(relid)),
					 errdetail("The table keeps the mask of its former partition.")));
		}
		else
			ereport(WARNING,
					(errmsg(IN_CLEAR, d->name, column, tk_qualified_name(relid)),
					 errdetail("The mask has left with a table that inherited from it."),
					 errhint("kafka.set_table() gives the table masks of its own.")));
	}
	tk_end_privileged(&saved);
	SPI_finish();
}

/* The nearest tables come first.  These may be dropped too. */
static void
note_ancestors(Oid table, Oid relid)
{
	ListCell   *lc;

	foreach(lc, tk_parents_of(relid))
	{
		tk_note(TK_NOTE_DROPPED_BELOW, table, lfirst_oid(lc), NULL);
		note_ancestors(table, lfirst_oid(lc));
	}
}

void
tk_note_dropped_table(Oid relid)
{
	note_ancestors(relid, relid);
}

static void
follow_drops(void)
{
	List	   *notes = tk_take_notes(TK_NOTE_DROPPED_BELOW);
	ListCell   *lc;

	if (notes == NIL || !OidIsValid(tk_catalog_oid()))
		return;
	foreach(lc, notes)
	{
		const TkNote *note = (const TkNote *) lfirst(lc);

		if (SearchSysCacheExists1(RELOID, ObjectIdGetDatum(note->other)))
			leave_masks_behind(note->relid, note->other);
	}
}

/* A pattern must not take in a table whose columns or rows its former parent has left out.  Its row tells that. */
static void
keep_selection(Datum table, Datum parent)
{
	static TkStatement keep = {
		"WITH RECURSIVE " ABOVE("$2") ", hidden AS (SELECT pg_catalog.jsonb_object_agg(o.key, o.value) AS options "
		"FROM above a JOIN kafka.pipeline_table t ON t.\"table\"::oid = a.oid, pg_catalog.jsonb_each(t.options) o "
		"WHERE t.pipeline_id = $3 AND o.key IN ('columns', 'where') HAVING pg_catalog.count(*) > 0), "
		"changed AS (UPDATE kafka.pipeline_table t SET options = t.options || h.options, dropped_at = '" NEVER_SENT "' "
		"FROM hidden h WHERE pipeline_id = $3 AND \"table\" = $1::regclass RETURNING 1) "
		"INSERT INTO kafka.pipeline_table (pipeline_id, \"table\", options, dropped_at) "
		"SELECT $3, $1::regclass, options, '" NEVER_SENT "' FROM hidden WHERE NOT EXISTS (TABLE changed)",
		3, {OIDOID, OIDOID, INT4OID}, NULL
	};
	Privileged	saved;
	ListCell   *lc;

	tk_begin_section(&saved);
	foreach(lc, tk_definitions_at_home())
	{
		const TkDefinition *d = (const TkDefinition *) lfirst(lc);
		Datum		values[3] = {table, parent, Int32GetDatum(d->pipeline_id)};

		if (d->publication == NULL && d->patterns.include != NULL &&
			tk_published_operations(d, DatumGetObjectId(table)) == 0)
			(void) tk_execute_join(&keep, values, false);
	}
	tk_end_section(&saved);
}

/*
 * A table is no partition any more, or doesn't inherit any more.  It gets the masks that have held for it, because the
 * pipeline may send it or a table below it, now or later.  Of two masks for a column the worker takes that of the
 * older table, and jsonb the last one.
 *
 * A partition may have masks from earlier times.  If its rows were sent as those of a table above it, the masks of
 * that table have counted, and so they replace these.
 */
static void
keep_masks(const RangeVar * table, const RangeVar * parent)
{
	static TkStatement find = {
		"WITH RECURSIVE " ABOVE("$2")
		"SELECT p.pipeline_id, $1, pg_catalog.jsonb_object_agg(m.key, m.value ORDER BY a.oid DESC), "
		"coalesce(pg_catalog.jsonb_object_agg(m.key, m.value ORDER BY a.oid DESC) FILTER (WHERE t.dropped_at IS NULL "
		"AND (SELECT relkind = 'p' FROM pg_catalog.pg_class WHERE oid = $2) "
		"AND (EXISTS (SELECT FROM pg_catalog.pg_publication WHERE pubname = p.publication AND pubviaroot) "
		"OR EXISTS (SELECT FROM kafka.pipeline_table o WHERE o.pipeline_id = p.pipeline_id "
		"AND o.\"table\"::oid = $1 AND o.dropped_at IS NOT NULL))), '{}') "
		"FROM above a JOIN kafka.pipeline_table t ON t.\"table\"::oid = a.oid "
		"JOIN kafka.pipeline p ON p.pipeline_id = t.pipeline_id "
		"CROSS JOIN pg_catalog.jsonb_each(t.options -> 'mask') m WHERE NOT p.dropping GROUP BY 1 ORDER BY 1",
		2, {OIDOID, OIDOID}, NULL
	};
	Datum		values[2];
	List	   *above;

	values[0] = ObjectIdGetDatum(RangeVarGetRelid(table, NoLock, true));
	values[1] = ObjectIdGetDatum(RangeVarGetRelid(parent, NoLock, true));
	if (!OidIsValid(DatumGetObjectId(values[0])))
		return;
	leave_masks_behind(DatumGetObjectId(values[0]), DatumGetObjectId(values[1]));
	above = tk_tables_above(list_make1_oid(DatumGetObjectId(values[1])));
	if (has_any_option(above, "mask", NULL))
		add_found_masks(&find, values);
	if (has_any_option(above, "columns", NULL) || has_any_option(above, "where", NULL))
		keep_selection(values[0], values[1]);
}

/* The masks of a table also hold for those below it, and pgoutput describes only the altered one again. */
static void
follow_arrival(const RangeVar * table)
{
	Oid			relid = RangeVarGetRelid(table, NoLock, true);

	if (OidIsValid(relid))
		tk_masks_change(relid);
}

static void
follow_relatives(const AlterTableStmt * stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->cmds)
	{
		const		AlterTableCmd *command = lfirst_node(AlterTableCmd, lc);

		if (command->subtype == AT_DetachPartition || command->subtype == AT_DetachPartitionFinalize)
			keep_masks(castNode(PartitionCmd, command->def)->name, stmt->relation);
		else if (command->subtype == AT_DropInherit)
			keep_masks(stmt->relation, castNode(RangeVar, command->def));
		else if (command->subtype == AT_AddInherit)
			follow_arrival(stmt->relation);
	}
}

void
tk_follow_masks(Node *stmt)
{
	bool		renamed = IsA(stmt, RenameStmt) &&
	(((RenameStmt *) stmt)->renameType == OBJECT_COLUMN || ((RenameStmt *) stmt)->renameType == OBJECT_ATTRIBUTE);

	if (IsA(stmt, DropStmt) || IsA(stmt, DropOwnedStmt))
		follow_drops();
	if ((!renamed && !IsA(stmt, AlterTableStmt)) || !OidIsValid(tk_catalog_oid()))
		return;
	if (renamed)
		follow_column((RenameStmt *) stmt);
	else
		follow_relatives((AlterTableStmt *) stmt);
}
