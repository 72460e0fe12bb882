/*
 * event_triggers.c
 *	  The extension's event triggers: checks of what a command has dropped or altered.
 *
 * Unlike the hooks, they also run if the library isn't preloaded.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_type.h"
#include "commands/event_trigger.h"
#include "commands/trigger.h"
#include "commands/user.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/pg_lsn.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "server/catalog/catalog.h"
#include "server/catalog/gate.h"
#include "server/catalog/journal.h"
#include "server/catalog/members.h"
#include "server/catalog/proposals.h"
#include "server/oids.h"
#include "server/options/option_values.h"
#include "server/pg_compat.h"
#include "server/runtime/registry.h"
#include "server/runtime/slot.h"
#include "server/table/leaves.h"
#include "server/table/relatives.h"
#include "sql/auto_join/identities.h"
#include "sql/auto_join/matching.h"
#include "sql/auto_join/withheld.h"
#include "sql/ddl/command.h"
#include "sql/ddl/ddl_notes.h"
#include "sql/ddl/moved_masks.h"
#include "sql/tables/checks.h"
#include "sql/tables/joining.h"
#include "sql/tables/masked.h"
#include "sql/tables/partition_by.h"
#include "sql/tables/publications.h"
#include "sql/tables/resync.h"
#include "sql/tables/tables.h"
#include "sql/warnings/masked_topics.h"

PG_FUNCTION_INFO_V1(tk_on_drop);
PG_FUNCTION_INFO_V1(tk_on_alter);
PG_FUNCTION_INFO_V1(tk_on_rewrite);
PG_FUNCTION_INFO_V1(tk_on_uninstall);

static void
check_event_trigger(FunctionCallInfo fcinfo, const char *function)
{
	if (!CALLED_AS_EVENT_TRIGGER(fcinfo))
		ereport(ERROR,
				(errcode(ERRCODE_E_R_I_E_EVENT_TRIGGER_PROTOCOL_VIOLATED),
				 errmsg("%s can only be called by an event trigger", function)));
}

/*
 * Raises an error if a table leaves a pipeline's own publications, unless the
 * table itself is dropped.  This happens by ALTER PUBLICATION, and by DROP
 * COLUMN … CASCADE if the options "columns" or "where" need the column.  If the
 * table belongs to another role by now, this role may do so, and the table leaves
 * the pipeline.
 */
static void
check_published_tables(void)
{
	static TkStatement find = {
		"SELECT DISTINCT ON (p.pipeline_id, c.oid) p.pipeline_id, c.oid, o.address_args[1] "
		"FROM pg_catalog.pg_event_trigger_dropped_objects() o "
		"JOIN kafka.pipeline p ON p.publication IS NULL AND NOT p.dropping AND o.address_args[1] IN "
		"(SELECT pg_catalog.format('tk_%s_%s', p.pipeline_id, operation) "
		"FROM pg_catalog.unnest(ARRAY['insert', 'update', 'delete', 'truncate']) operation) "
		"CROSS JOIN LATERAL (SELECT CASE WHEN o.object_type = 'publication relation' THEN pg_catalog.to_regclass("
		"pg_catalog.format('%I.%I', o.address_names[1], o.address_names[2]))::oid END) c(oid) "
		"WHERE c.oid IS NOT NULL AND EXISTS (SELECT FROM pg_catalog.pg_publication WHERE pubname = o.address_args[1]) "
		"AND " AT_HOME " ORDER BY 1, 2, 3", 0, {0}, NULL
	};
	uint64		n = tk_execute(&find, NULL, NULL, false);
	SPITupleTable *rows = SPI_tuptable;

	for (uint64 row = 0; row < n; row++)
	{
		bool		isnull;
		TkDefinition *d = tk_definition_by_id(DatumGetInt32(SPI_getbinval(rows->vals[row], rows->tupdesc, 1, &isnull)));
		Oid			relid = DatumGetObjectId(SPI_getbinval(rows->vals[row], rows->tupdesc, 2, &isnull));
		char	   *table = tk_qualified_name(relid);

		if (d == NULL)
			continue;			/* it was dropped just now */
		if (tk_is_table_of(relid, d->owner))
			ereport(ERROR,
					(errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
					 errmsg("table %s can't leave publication \"%s\", which belongs to pipeline \"%s\"",
							table, SPI_getvalue(rows->vals[row], rows->tupdesc, 3), d->name),
					 errhint("To drop a column, first leave it out of the options columns and where: %s. To remove the table, SELECT kafka.remove_table(%s).",
							 tk_propose_table_options(d, relid, "{\"columns\": <columns>, \"where\": <condition>}"),
							 tk_quote_arguments(d, relid))));
		(void) tk_exclude_table(d, relid);
		tk_forget_copy_later(d, relid);
		ereport(WARNING,
				(errmsg("table %s is no longer part of pipeline \"%s\"", table, d->name),
				 errdetail("The pipeline's options columns or where need a column that was dropped."),
				 errhint("Add it again with options that fit: %s.", tk_propose_adding(d, relid, "<options>"))));
	}
}

/*
 * From PostgreSQL 19 on a publication FOR ALL TABLES can leave out tables (EXCEPT).  A row of pg_publication_rel says so, and
 * when it goes, nothing tells any more that the table was away.  So its copy is asked for here.
 */
static void
copy_returned_tables(void)
{
	static TkStatement find = {
		"SELECT DISTINCT p.pipeline_id, c.oid FROM pg_catalog.pg_event_trigger_dropped_objects() o "
		"JOIN pg_catalog.pg_publication u ON u.pubname = o.address_args[1] "
		"JOIN kafka.pipeline p ON p.publication_oid = u.oid AND NOT p.dropping "
		"JOIN pg_catalog.pg_namespace n ON n.nspname = o.address_names[1] "
		"JOIN pg_catalog.pg_class c ON c.relnamespace = n.oid AND c.relname = o.address_names[2] "
		"WHERE o.object_type = 'publication excluded relation' AND " AT_HOME " ORDER BY 1, 2", 0, {0}, NULL
	};
	uint64		n = tk_execute(&find, NULL, NULL, false);
	SPITupleTable *rows = SPI_tuptable;

	for (uint64 row = 0; row < n; row++)
	{
		bool		isnull;
		TkDefinition *d = tk_definition_by_id(DatumGetInt32(SPI_getbinval(rows->vals[row], rows->tupdesc, 1, &isnull)));

		if (d != NULL)			/* else it was dropped just now */
			tk_copy_returned(d, DatumGetObjectId(SPI_getbinval(rows->vals[row], rows->tupdesc, 2, &isnull)));
	}
}

/*
 * A migration that drops a table and creates it again would otherwise lose the masks without a word.  If the library
 * isn't preloaded, no hook sees to the masks of a table that is no part of the pipeline, so they count too.
 */
static void
warn_of_dropped_masks(const TkDefinition *d, const TkRow *row, const char *table)
{
	Jsonb	   *options = DatumGetJsonbP(tk_get_value(row, "options"));

	if (!tk_has_option(options, "mask") || d->dropping || !tk_is_at_home(d->pipeline_id) ||
		(tk_shared != NULL &&
		 (!tk_is_null(row, "dropped_at") || tk_parse_pipeline_options(d->raw_options, d->name)->follow_name)))
		return;
	options = tk_get_option(options, "mask");
	ereport(WARNING,
			(errmsg("the masks of table %s in pipeline \"%s\" are dropped with it", table, d->name),
			 errdetail("They were %s. A new table with this name has none.",
					   JsonbToCString(NULL, &options->root, (int) VARSIZE(options))),
			 errhint("If you create the table again, set its masks in the same transaction.")));
}

/* If another transaction has locked a table's row, the worker's next start finds out that the table is gone. */
static void
note_dropped_table(const List *definitions, Oid relid, const char *table)
{
	const ListCell *lc;

	foreach(lc, definitions)
	{
		const TkRow *row = tk_find_table_row(((const TkDefinition *) lfirst(lc))->pipeline_id, relid);

		if (row == NULL)
			continue;
		warn_of_dropped_masks((const TkDefinition *) lfirst(lc), row, table);
		(void) tk_mark_dropped(row);
	}
}

/*
 * SQL: kafka.on_drop() → event_trigger, ON sql_drop
 *
 * Refuses to drop a server or publication that a pipeline uses; remembers that
 * a table of one was dropped (its settings are needed until the WAL up to then
 * has been sent).  A definition that was restored or cloned, and never resumed,
 * uses nothing yet, and pg_restore --clean drops its publications one by one.
 */
Datum
tk_on_drop(PG_FUNCTION_ARGS)
{
	static TkStatement find_used = {
		"SELECT o.object_type, o.object_identity, p.name FROM pg_catalog.pg_event_trigger_dropped_objects() o "
		"JOIN kafka.pipeline p ON NOT p.dropping AND " AT_HOME " AND ("
		"o.object_type = 'server' AND o.objid = p.server_oid OR "
		"o.object_type = 'publication' AND (o.objid = p.publication_oid OR p.publication IS NULL AND "
		"o.address_names[1] IN (SELECT pg_catalog.format('tk_%s_%s', p.pipeline_id, operation) "
		"FROM pg_catalog.unnest(ARRAY['insert', 'update', 'delete', 'truncate']) operation))) LIMIT 1", 0, {0}, NULL
	};
	static TkStatement find_dropped = {
		"SELECT object_type, objid, object_identity FROM pg_catalog.pg_event_trigger_dropped_objects() "
		"WHERE object_type IN ('table', 'server') OR object_type LIKE 'publication%' ORDER BY 3", 0, {0}, NULL
	};
	List	   *tables = NIL;
	bool		others = false;
	List	   *definitions;
	ListCell   *lc;
	Privileged	saved;

	check_event_trigger(fcinfo, "kafka.on_drop()");

	/*
	 * Skip the queries unless the hook has seen a relevant DROP, because some applications drop thousands of
	 * temporary tables.  Don't take the note before the end of the transaction: another event trigger may have
	 * dropped an object before this one, and called this function first.
	 */
	if ((tk_shared != NULL && tk_list_notes(TK_NOTE_ANY_DROP) == NIL) || !tk_has_pipelines())
		PG_RETURN_NULL();
	SPI_connect();
	tk_begin_privileged(&saved);
	for (uint64 row = 0, n = tk_execute(&find_dropped, NULL, NULL, false); row < n; row++)
	{
		TkRow	   *object = tk_make_row(SPI_tuptable->vals[row], SPI_tuptable->tupdesc);

		if (strcmp(tk_get_text(object, "object_type"), "table") == 0)
			tables = lappend(tables, object);
		else
			others = true;
	}
	if (others && tk_execute(&find_used, NULL, NULL, false) > 0)
	{
		HeapTuple	row = SPI_tuptable->vals[0];
		TupleDesc	desc = SPI_tuptable->tupdesc;

		ereport(ERROR,
				(errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
				 errmsg("cannot drop %s %s because pipeline \"%s\" uses it",
						SPI_getvalue(row, desc, 1), SPI_getvalue(row, desc, 2), SPI_getvalue(row, desc, 3)),
				 errhint("CALL kafka.drop_pipeline('%s') first.", SPI_getvalue(row, desc, 3))));
	}
	if (others)
		check_published_tables();
	if (others && TK_PUBLICATIONS_EXCEPT)
		copy_returned_tables();
	definitions = tables != NIL ? tk_all_definitions() : NIL;
	foreach(lc, tables)
		note_dropped_table(definitions, DatumGetObjectId(tk_get_value(lfirst(lc), "objid")),
						   tk_get_text(lfirst(lc), "object_identity"));
	tk_end_privileged(&saved);
	SPI_finish();
	PG_RETURN_NULL();
}

/* Tells whether the command drops the extension, by its name, its schema or its owner. */
static bool
drops_extension(Node *stmt)
{
	Oid			catalog = tk_catalog_oid();
	HeapTuple	tuple;
	Oid			owner = InvalidOid;
	const char *name;
	ListCell   *lc;

	if (!OidIsValid(catalog))
		return false;
	if (IsA(stmt, DropOwnedStmt))
	{
		tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(catalog));
		if (HeapTupleIsValid(tuple))
		{
			owner = ((Form_pg_class) GETSTRUCT(tuple))->relowner;
			ReleaseSysCache(tuple);
		}
		return list_member_oid(roleSpecsToIds(((DropOwnedStmt *) stmt)->roles), owner);
	}
	if (!IsA(stmt, DropStmt))
		return false;
	if (((DropStmt *) stmt)->removeType == OBJECT_EXTENSION)
		name = "transactional_kafka";
	else if (((DropStmt *) stmt)->removeType == OBJECT_SCHEMA && ((DropStmt *) stmt)->behavior == DROP_CASCADE)
		name = "kafka";
	else
		return false;
	foreach(lc, ((DropStmt *) stmt)->objects)
	{
		if (strcmp(strVal(lfirst(lc)), name) == 0)
			return true;
	}
	return false;
}

/* Without the library nobody drops the pipelines' slots after DROP EXTENSION. */
static void
check_no_slot_stays(void)
{
	List	   *slots = tk_shared == NULL ? tk_list_own_slots() : NIL;
	char	   *slot;

	if (slots == NIL)
		return;
	slot = tk_slot_name(MyDatabaseId, linitial_int(slots));
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("the extension transactional_kafka can't be dropped while the server runs without its library"),
			 errdetail("Replication slot \"%s\" of a pipeline would remain and retain WAL until the disk is full.", slot),
			 errhint("Add transactional_kafka to shared_preload_libraries and restart the server, or SELECT pg_drop_replication_slot('%s') first.",
					 slot)));
}

/*
 * The pipelines' own publications are dropped with the extension because of a
 * dependency.  pg_restore and pg_upgrade create them without it, so add it
 * again.
 */
static void
hold_publications(void)
{
	static TkStatement find = {
		"SELECT p.pubname::text FROM kafka.pipeline d "
		"CROSS JOIN pg_catalog.unnest(ARRAY['insert', 'update', 'delete', 'truncate']) operation "
		"JOIN pg_catalog.pg_publication p ON p.pubname = pg_catalog.format('tk_%s_%s', d.pipeline_id, operation) "
		"JOIN pg_catalog.pg_roles r ON r.oid = p.pubowner AND r.rolsuper "
		"WHERE d.publication IS NULL AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend e "
		"WHERE e.classid = 'pg_catalog.pg_publication'::pg_catalog.regclass AND e.objid = p.oid "
		"AND e.refclassid = 'pg_catalog.pg_extension'::pg_catalog.regclass)", 0, {0}, NULL
	};
	Privileged	saved;
	uint64		n;

	SPI_connect();
	tk_begin_privileged(&saved);
	n = tk_execute(&find, NULL, NULL, false);
	for (uint64 row = 0; row < n; row++)
		tk_publication_belongs_to_extension(SPI_getvalue(SPI_tuptable->vals[row], SPI_tuptable->tupdesc, 1));
	tk_end_privileged(&saved);
	SPI_finish();
	CommandCounterIncrement();
}

/*
 * SQL: kafka.on_uninstall() → event_trigger, ON ddl_command_start of DROP EXTENSION, DROP SCHEMA, DROP OWNED
 *
 * At the command's end the extension's triggers are gone, so this is the place
 * to see that nothing stays behind.  The rest is done by the object-access hook
 * and a scout, if the library was loaded at the server's start.
 */
Datum
tk_on_uninstall(PG_FUNCTION_ARGS)
{
	check_event_trigger(fcinfo, "kafka.on_uninstall()");
	if (!drops_extension(((EventTriggerData *) fcinfo->context)->parsetree))
		PG_RETURN_NULL();
	check_no_slot_stays();
	hold_publications();
	PG_RETURN_NULL();
}

/* Restarts the pipelines in the rows of the last query, whose first column is pipeline_id. */
static void
restart_pipelines(uint64 n)
{
	for (uint64 row = 0; row < n; row++)
	{
		bool		isnull;

		tk_definition_changes(DatumGetInt32(SPI_getbinval(SPI_tuptable->vals[row], SPI_tuptable->tupdesc, 1, &isnull)));
	}
}

/*
 * Raises an error for ALTER PUBLICATION of a pipeline's own publication,
 * because the four publications have to agree.  pg_restore uses this command
 * too, but before the pipeline belongs to the database.
 */
static void
check_own_publication(const char *publication)
{
	static TkStatement find = {
		"SELECT p.name FROM kafka.pipeline p WHERE p.publication IS NULL AND NOT p.dropping AND $1::text IN "
		"(SELECT pg_catalog.format('tk_%s_%s', p.pipeline_id, operation) "
		"FROM pg_catalog.unnest(ARRAY['insert', 'update', 'delete', 'truncate']) operation) AND " AT_HOME, 1, {TEXTOID}, NULL
	};
	Datum		value = CStringGetTextDatum(publication);

	if (tk_execute(&find, &value, NULL, false) > 0)
		ereport(ERROR,
				(errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
				 errmsg("cannot alter publication \"%s\", which belongs to pipeline \"%s\"", publication,
						SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1)),
				 errdetail("The pipeline has a publication for each operation, and they have to agree."),
				 errhint("Change its tables by the functions add_table, remove_table and set_table, as in SELECT kafka.add_table(%s, '<table>').",
						 quote_literal_cstr(SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1)))));
}

/* Raises an error if a pipeline uses the publication that had this name before its renaming. */
static void
check_publication_names(const char *renamed)
{
	static TkStatement find = {
		"SELECT $1::text, p.name FROM kafka.pipeline p WHERE NOT p.dropping AND (p.publication = $1::name AND " AT_HOME " OR "
		"p.publication IS NULL AND $1::text IN (SELECT pg_catalog.format('tk_%s_%s', p.pipeline_id, operation) "
		"FROM pg_catalog.unnest(ARRAY['insert', 'update', 'delete', 'truncate']) operation)) LIMIT 1", 1, {TEXTOID}, NULL
	};
	Datum		value = CStringGetTextDatum(renamed);

	if (tk_execute(&find, &value, NULL, false) > 0)
	{
		HeapTuple	row = SPI_tuptable->vals[0];
		TupleDesc	desc = SPI_tuptable->tupdesc;

		ereport(ERROR,
				(errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
				 errmsg("cannot rename publication \"%s\" because pipeline \"%s\" uses it",
						SPI_getvalue(row, desc, 1), SPI_getvalue(row, desc, 2)),
				 errdetail("PostgreSQL looks for the publication by the name that it had at the time of each change."),
				 errhint("Drop the pipeline and create it again with the other name.")));
	}
}

/*
 * Checks that no two tables share a topic after a renaming or ALTER
 * PUBLICATION.  publication: check its tables; NULL = check the objects of the
 * current command.  The functions that fill the pipelines' own publications do
 * their own checks.
 */
static void
check_all_topics(const char *publication, const List *republished)
{
	static TkStatement find_users = {
		"SELECT pipeline_id, 0::oid FROM kafka.pipeline p WHERE NOT dropping AND publication = $1::name AND " AT_HOME,
		1, {TEXTOID}, NULL
	};
	static TkStatement find_all = {
		"SELECT DISTINCT pipeline_id, c.objid FROM kafka.pipeline p, pg_catalog.pg_event_trigger_ddl_commands() c "
		"WHERE NOT dropping AND c.classid IN ('pg_catalog.pg_class'::pg_catalog.regclass, "
		"'pg_catalog.pg_namespace'::pg_catalog.regclass) AND c.objsubid = 0 AND " AT_HOME, 0, {0}, NULL
	};
	Datum		value = publication ? CStringGetTextDatum(publication) : (Datum) 0;
	uint64		n;
	SPITupleTable *rows;

	if (tk_shared == NULL)
		return;					/* not preloaded: nothing runs */
	n = publication ? tk_execute(&find_users, &value, NULL, false) : tk_execute(&find_all, NULL, NULL, false);
	rows = SPI_tuptable;
	for (uint64 row = 0; row < n; row++)
	{
		bool		isnull;
		int32		id = DatumGetInt32(SPI_getbinval(rows->vals[row], rows->tupdesc, 1, &isnull));
		Oid			object = DatumGetObjectId(SPI_getbinval(rows->vals[row], rows->tupdesc, 2, &isnull));

		TkDefinition *d = tk_definition_by_id(id);

		/*
		 * ALTER PUBLICATION ... ADD TABLE and DROP TABLE leave the other tables alone.  But the check of one
		 * table may read all of them (namesakes.c), so several are checked in one pass.
		 */
		if (d != NULL && list_length(republished) == 1)
			object = linitial_oid(republished);

		/* The pipeline may have been dropped just now.  A relation that it doesn't send has no topic. */
		if (d != NULL && (!SearchSysCacheExists1(RELOID, ObjectIdGetDatum(object)) || tk_publishes_table(d, object) ||
						  SearchSysCacheExists1(NAMESPACEOID, ObjectIdGetDatum(object))))
			tk_check_topics(d, object);
	}
}

/*
 * The tables that the current command has altered; those that inherit from them, are
 * their partitions, or have their type: most changes of columns concern these, too.
 */
static List *
find_altered_tables(void)
{
	static TkStatement find = {
		"SELECT objid FROM pg_catalog.pg_event_trigger_ddl_commands() "
		"WHERE classid = 'pg_catalog.pg_class'::pg_catalog.regclass", 0, {0}, NULL
	};

	(void) tk_execute(&find, NULL, NULL, false);
	return tk_tables_below(tk_result_oids());
}

/*
 * Has this transaction locked the table?  A command that changes columns locks all tables whose columns it changes.  The
 * others must not be opened, because somebody else may have locked them for long, or drop them.
 */
static bool
is_locked_here(Oid relid)
{
	Relation	rel = RelationIdGetRelation(relid);
	bool		result;

	if (!RelationIsValid(rel))
		return false;
	result = CheckRelationLockedByMe(rel, AccessShareLock, true);
	RelationClose(rel);
	return result;
}

/*
 * Columns of a table have changed.  Checks those that set_table() has chosen
 * for the key, whether masks spare the key, and the columns that an outbox needs.  If the table belongs to
 * another role by now, this role may change it: it only gets a warning, and
 * the pipeline will stop.
 */
static void
check_keys(const TkDefinition *d, const TkTableEntry *entry, Node *stmt)
{
	Oid			relid = entry->relid;
	int			elevel = tk_is_table_of(relid, d->owner) ? ERROR : WARNING;
	char	   *what;
	TkTableOptions *table;
	int			operations;

	if (!tk_has_option(entry->options, "key") && !tk_has_option(entry->options, "route") &&
		!tk_has_option(entry->options, "mask") && (d->publication == NULL || entry->columns == NIL) &&
		entry->partition_by == NIL)
		return;
	what = psprintf("pipeline \"%s\"", d->name);
	table = tk_parse_table_options(entry->options, what);
	if (table->route == TK_ROUTE_OUTBOX)
		tk_check_outbox(d, relid, table->layout, elevel);
	operations = tk_table_operations(table, tk_parse_pipeline_options(d->raw_options, what)->operations);
	tk_check_key(d, relid, table->keys, operations, elevel);
	tk_check_partition_columns(d, relid, table, operations, elevel);
	tk_check_sent_key(d, relid, table, elevel);
}

/* Calls "visit" for each table of a pipeline that is in the set, unless the current command has left it alone. */
static void
visit_tables(List *altered, void (*visit) (const TkDefinition *d, const TkTableEntry *entry, Node *stmt), Node *stmt)
{
	ListCell   *pipeline;
	ListCell   *lc;

	foreach(pipeline, altered != NIL ? tk_all_definitions() : NIL)
	{
		const TkDefinition *d = (const TkDefinition *) lfirst(pipeline);

		foreach(lc, tk_load_table_entries(d, altered))
		{
			const TkTableEntry *entry = (const TkTableEntry *) lfirst(lc);

			if (!entry->removed && is_locked_here(entry->relid))
				visit(d, entry, stmt);
		}
	}
}

static void
follow_new_columns(const TkDefinition *d, const TkTableEntry *entry, Node *stmt)
{
	List	   *added = NIL;
	ListCell   *lc;

	foreach(lc, castNode(AlterTableStmt, stmt)->cmds)
	{
		const		AlterTableCmd *command = lfirst_node(AlterTableCmd, lc);

		if (command->subtype == AT_AddColumn)
			added = lappend(added, castNode(ColumnDef, command->def)->colname);
	}
	tk_follow_columns(d, entry, added);
	tk_warn_of_identity(d, entry);
}

static void
follow_renamed_column(const TkDefinition *d, const TkTableEntry *entry, Node *stmt)
{
	const		RenameStmt *rename = castNode(RenameStmt, stmt);

	tk_follow_column_name(d, entry, rename->subname, rename->newname);
}

/* Was this column added by the current transaction, with a default that existing rows have without being written anew? */
static bool
has_new_default(Oid relid, const char *name)
{
	HeapTuple	row = SearchSysCacheAttName(relid, name);
	bool		result;

	if (!HeapTupleIsValid(row))
		return false;
	result = ((Form_pg_attribute) GETSTRUCT(row))->atthasmissing &&
		TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetRawXmin(row->t_data));
	ReleaseSysCache(row);
	return result;
}

/* Existing rows have got values that no event contains, as if the table had been rewritten: see tk_on_rewrite(). */
static void
follow_new_defaults(const AlterTableStmt * stmt, List *altered)
{
	List	   *filled = NIL;
	ListCell   *lc;
	ListCell   *table;

	foreach(lc, stmt->cmds)
	{
		const		AlterTableCmd *command = lfirst_node(AlterTableCmd, lc);

		foreach(table, command->subtype == AT_AddColumn ? altered : NIL)
		{
			if (has_new_default(lfirst_oid(table), castNode(ColumnDef, command->def)->colname))
				filled = lappend_oid(filled, lfirst_oid(table));
		}
	}
	filled = tk_make_oid_set(filled);
	foreach(lc, filled)
		tk_note_eventless(TK_DIFF_DEFAULT_ADDED, lfirst_oid(lc));
	foreach(lc, filled != NIL ? tk_definitions_at_home() : NIL)
		tk_follow_rewrite((const TkDefinition *) lfirst(lc), filled, false);
}

/*
 * A table, its schema or what it is a partition of gets another name, and so the table another topic.  If its existing
 * rows are being copied, some have gone to the old topic.  The copy begins again, so that the new one has all of them.
 */
static void
repeat_renamed(void)
{
	static TkStatement find_renamed = {
		"SELECT pg_catalog.unnest(CASE classid WHEN 'pg_catalog.pg_class'::pg_catalog.regclass THEN ARRAY[objid] "
		"WHEN 'pg_catalog.pg_namespace'::pg_catalog.regclass THEN "
		"ARRAY(SELECT oid FROM pg_catalog.pg_class WHERE relnamespace = objid AND relkind IN ('r', 'p')) END) "
		"FROM pg_catalog.pg_event_trigger_ddl_commands() WHERE objsubid = 0", 0, {0}, NULL
	};
	List	   *renamed;
	ListCell   *lc;

	if (!OidIsValid(tk_own_table("copy_request")))
		return;
	(void) tk_execute(&find_renamed, NULL, NULL, false);
	renamed = tk_tables_below(tk_result_oids());
	foreach(lc, renamed != NIL ? tk_definitions_at_home() : NIL)
		tk_follow_rename((const TkDefinition *) lfirst(lc), renamed);
}

/*
 * SQL: kafka.on_alter() → event_trigger, ON ddl_command_end of ALTER SERVER, … USER MAPPING, ALTER PUBLICATION,
 * ALTER SCHEMA, and of ALTER TABLE with all commands that can take its place: ALTER VIEW renames columns of tables, too
 *
 * A server keeps its OID when it is renamed, and that is what counts; its name
 * is kept up for dumps.  What it says, and a user mapping, is taken up at once:
 * a mistake shall show now and not at a restart months later.
 *
 * A publication is found by its name in the catalog as of the change that is
 * decoded, so after a renaming WAL from before it can't be decoded by the new
 * name, nor later WAL by the old one.  It is the same with a key column that
 * set_table() was given, and two tables must not come to share a topic.
 */
Datum
tk_on_alter(PG_FUNCTION_ARGS)
{
	static TkStatement follow_servers = {
		"UPDATE kafka.pipeline p SET server = s.srvname FROM pg_catalog.pg_foreign_server s "
		"WHERE s.oid = p.server_oid AND s.srvname <> p.server AND " AT_HOME, 0, {0}, NULL
	};
	static TkStatement take_up = {
		"UPDATE kafka.pipeline p SET generation = generation + 1 FROM pg_catalog.pg_event_trigger_ddl_commands() c "
		"WHERE (c.classid = 'pg_catalog.pg_foreign_server'::pg_catalog.regclass AND c.objid = p.server_oid "
		"OR c.classid = 'pg_catalog.pg_user_mapping'::pg_catalog.regclass AND EXISTS "
		"(SELECT FROM pg_catalog.pg_user_mapping m WHERE m.oid = c.objid AND m.umserver = p.server_oid "
		"AND m.umuser IN (0, p.owner::oid))) "
		"AND NOT p.dropping AND " AT_HOME " RETURNING pipeline_id", 0, {0}, NULL
	};
	Privileged	saved;
	Node	   *stmt;
	TkCommand	command;
	const		RangeVar *named;
	List	   *altered;
	List	   *republished;
	List	   *joining;
	ListCell   *lc;

	/* Tools for migrations take this role.  Pipelines follow their DDL, but nothing is refused. */
	bool		checks = SessionReplicationRole != SESSION_REPLICATION_ROLE_REPLICA;

	check_event_trigger(fcinfo, "kafka.on_alter()");
	if (!tk_has_pipelines())
		PG_RETURN_NULL();
	stmt = ((EventTriggerData *) fcinfo->context)->parsetree;

	/* If the library isn't preloaded, there is no hook that does this. */
	if (tk_shared == NULL)
	{
		tk_follow_masks(stmt);
		tk_follow_masked_topics(stmt, NIL);
	}
	tk_release_detached();

	/* Names are looked up by the caller's search_path.  The command has locked its table. */
	tk_classify(stmt, &command);
	if (command.reshapes && IsA(stmt, AlterTableStmt))
		tk_follow_identities(&command); /* the checks below must see the identity that it will have */
	named = IsA(stmt, AlterTableStmt) ? ((AlterTableStmt *) stmt)->relation :
		command.rename != NULL ? command.rename->relation : NULL;
	altered = named != NULL ? tk_tables_below(list_make1_oid(RangeVarGetRelid(named, NoLock, true))) : NIL;
	republished = tk_find_republished(stmt);
	SPI_connect();
	joining = tk_find_joining_tables(stmt);
	tk_begin_privileged(&saved);
	switch (nodeTag(stmt))
	{
		case T_RenameStmt:
			if (named != NULL)
			{
				visit_tables(altered, follow_renamed_column, stmt);
				visit_tables(checks ? altered : NIL, check_keys, stmt);
				break;
			}
			if (checks && ((RenameStmt *) stmt)->renameType == OBJECT_PUBLICATION)
				check_publication_names(strVal(((RenameStmt *) stmt)->object));

			/* No pipeline could start while the schema had another name. */
			if (((RenameStmt *) stmt)->renameType == OBJECT_SCHEMA && strcmp(((RenameStmt *) stmt)->newname, "kafka") == 0)
				tk_all_definitions_change();
			if (((RenameStmt *) stmt)->renameType == OBJECT_FOREIGN_SERVER)
				(void) tk_execute(&follow_servers, NULL, NULL, false);
			visit_tables(checks ? find_altered_tables() : NIL, check_keys, stmt);
			if (checks)
				check_all_topics(NULL, NIL);
			repeat_renamed();
			break;
		case T_AlterObjectSchemaStmt:
			if (checks)
				check_all_topics(NULL, NIL);
			repeat_renamed();
			break;
		case T_AlterPublicationStmt:
			if (!checks)
				break;
			check_own_publication(((AlterPublicationStmt *) stmt)->pubname);
			check_all_topics(((AlterPublicationStmt *) stmt)->pubname, republished);
			break;
		case T_AlterTableStmt:
			visit_tables(checks ? altered : NIL, check_keys, stmt);
			visit_tables(altered, follow_new_columns, stmt);
			follow_new_defaults(castNode(AlterTableStmt, stmt), altered);
			break;
		case T_AlterForeignServerStmt:
		case T_AlterUserMappingStmt:
		case T_CreateUserMappingStmt:
			restart_pipelines(tk_execute(&take_up, NULL, NULL, false));
			break;
		default:
			break;
	}
	foreach(lc, joining != NIL ? tk_definitions_at_home() : NIL)
	{
		tk_fit_publications((const TkDefinition *) lfirst(lc), joining);
		tk_follow_joining_tables((const TkDefinition *) lfirst(lc), joining);
		tk_check_expected((const TkDefinition *) lfirst(lc), joining);
	}
	tk_end_privileged(&saved);
	SPI_finish();
	PG_RETURN_NULL();
}

/*
 * A table that becomes unlogged may leave its publication, so that is reported before the command's end.  Whether a new
 * type changes any value is left to retyped.c.
 */
static void
note_rewrite(void)
{
	static TkStatement find = {
		"SELECT pg_catalog.pg_event_trigger_table_rewrite_oid(), pg_catalog.pg_event_trigger_table_rewrite_reason()",
		0, {0}, NULL
	};
	bool		isnull;
	Oid			relid;
	int			reason;

	(void) tk_execute(&find, NULL, NULL, false);
	relid = DatumGetObjectId(SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1, &isnull));
	reason = DatumGetInt32(SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 2, &isnull));
	if ((reason & AT_REWRITE_DEFAULT_VAL) != 0)
		tk_note_eventless(TK_DIFF_DEFAULT_ADDED, relid);
	if ((reason & AT_REWRITE_ALTER_PERSISTENCE) != 0)
	{
		tk_note_eventless(TK_DIFF_UNLOGGED, relid);
		tk_report_ddl(NULL);
	}
}

/*
 * SQL: kafka.on_rewrite() → event_trigger, ON table_rewrite
 *
 * PostgreSQL doesn't log the rows of a table that ALTER TABLE rewrites, so
 * no event contains their new values, and an unlogged table has no events at all.
 * VACUUM FULL and CLUSTER don't come here.
 */
Datum
tk_on_rewrite(PG_FUNCTION_ARGS)
{
	static TkStatement find = {
		"SELECT p.pipeline_id, pg_catalog.pg_event_trigger_table_rewrite_oid(), r.persistence FROM kafka.pipeline p, "
		"(SELECT pg_catalog.pg_event_trigger_table_rewrite_reason() & $1 <> 0) "
		"r(persistence) WHERE NOT p.dropping AND (r.persistence OR p.options OPERATOR(pg_catalog.?) 'resync_after_rewrite') "
		"AND " AT_HOME, 1, {INT4OID}, NULL
	};
	Datum		persistence = Int32GetDatum(AT_REWRITE_ALTER_PERSISTENCE);
	Privileged	saved;
	uint64		n;
	SPITupleTable *rows;

	check_event_trigger(fcinfo, "kafka.on_rewrite()");
	if (!tk_has_pipelines())
		PG_RETURN_NULL();
	SPI_connect();
	tk_begin_privileged(&saved);
	note_rewrite();
	n = tk_execute(&find, &persistence, NULL, false);
	rows = SPI_tuptable;
	for (uint64 row = 0; row < n; row++)
	{
		bool		isnull;
		TkDefinition *d = tk_definition_by_id(DatumGetInt32(SPI_getbinval(rows->vals[row], rows->tupdesc, 1, &isnull)));
		Oid			relid = DatumGetObjectId(SPI_getbinval(rows->vals[row], rows->tupdesc, 2, &isnull));

		if (d != NULL)			/* else it was dropped just now */
			tk_follow_rewrite(d, list_make1_oid(relid),
							  DatumGetBool(SPI_getbinval(rows->vals[row], rows->tupdesc, 3, &isnull)));
	}
	tk_end_privileged(&saved);
	SPI_finish();
	PG_RETURN_NULL();
}
