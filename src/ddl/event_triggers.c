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
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "base/pg_compat.h"
#include "changes/command.h"
#include "ddl/ddl_notes.h"
#include "ddl/moved_masks.h"
#include "ddl/unfollowed.h"
#include "masks/masked.h"
#include "masks/table_rules.h"
#include "membership/detaching.h"
#include "membership/identities.h"
#include "membership/matching.h"
#include "membership/table_functions.h"
#include "membership/withheld.h"
#include "options/option_values.h"
#include "own_catalog/journal.h"
#include "own_catalog/members.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "own_catalog/relay_copies.h"
#include "pipelines/definitions.h"
#include "pipelines/gate.h"
#include "publishing/definition_checks.h"
#include "publishing/partition_by.h"
#include "publishing/publications.h"
#include "publishing/resync.h"
#include "publishing/sent_table.h"
#include "publishing/snapshot_bounds.h"
#include "registry/registry.h"
#include "slots/slot.h"
#include "tables/leaves.h"
#include "warnings/proposals.h"
#include "warnings/warnings.h"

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

/* Returns the result of a statement as a List of TkRow. */
static List *
list_rows(TkStatement *find)
{
	List	   *rows = NIL;

	for (uint64 row = 0, n = tk_execute(find, NULL, NULL, false); row < n; row++)
		rows = lappend(rows, tk_make_row(SPI_tuptable->vals[row], SPI_tuptable->tupdesc));
	return rows;
}

/*
 * Raises an error if a table leaves a pipeline's own publications, unless the
 * table itself is dropped.  This happens by ALTER PUBLICATION, and by DROP
 * COLUMN … CASCADE if the options "columns" or "where" need the column.  If the
 * table belongs to another role by now, this role may do so, and the table leaves
 * the pipeline.
 */
static void
check_published_table(const TkDefinition *d, Oid relid, const char *publication)
{
	char	   *table = tk_qualified_name(relid);

	if (tk_is_table_of(relid, d->owner))
		ereport(ERROR,
				(errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
				 errmsg("table %s can't leave publication \"%s\", which belongs to pipeline \"%s\"",
						table, publication, d->name),
				 errhint("To drop a column, first leave it out of the options columns and where: %s. To remove the table, SELECT kafka.remove_table(%s).",
						 tk_propose_table_options(d, relid, "{\"columns\": <columns>, \"where\": <condition>}"),
						 tk_quote_arguments(d, relid))));

	/* The command may have taken it out of several of these publications. */
	if (!tk_exclude_table(d, relid))
		return;
	tk_forget_copy_later(d, relid);
	ereport(WARNING,
			(errmsg("table %s is no longer part of pipeline \"%s\"", table, d->name),
			 errdetail("The pipeline's options columns or where need a column that was dropped."),
			 errhint("Add it again with options that fit: %s.", tk_propose_adding(d, relid, "<options>"))));
}

static void
refuse_drop(const TkDefinition *d, const TkRow *object)
{
	ereport(ERROR,
			(errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
			 errmsg("cannot drop %s %s because pipeline \"%s\" uses it",
					tk_get_text(object, "object_type"), tk_get_text(object, "object_identity"), d->name),
			 errhint("CALL kafka.drop_pipeline('%s') first.", d->name)));
}

/*
 * From PostgreSQL 19 on a publication FOR ALL TABLES can leave out tables (EXCEPT).  A row of pg_publication_rel says so, and
 * when it goes, nothing tells any more that the table was away.  So its copy is asked for here.
 */
static void
follow_dropped_object(const TkDefinition *d, const TkRow *object)
{
	const char *type = tk_get_text(object, "object_type");
	Oid			oid = DatumGetObjectId(tk_get_value(object, "objid"));
	Oid			member = DatumGetObjectId(tk_get_value(object, "member"));
	const char *name = tk_get_text(object, "publication");

	if ((strcmp(type, "server") == 0 && oid == d->server) ||
		(strcmp(type, "publication") == 0 && (oid == d->publication_oid || tk_is_own_publication(d, name))))
		refuse_drop(d, object);
	if (!OidIsValid(member) || !OidIsValid(get_publication_oid(name, true)))
		return;
	if (tk_is_own_publication(d, name))
		check_published_table(d, member, name);
	else if (strcmp(type, "publication excluded relation") == 0 && get_publication_oid(name, true) == d->publication_oid)
		tk_copy_returned(d, member);
}

/* If another transaction has locked a table's row, the worker's next start finds out that the table is gone. */
static void
note_dropped_table(const List *definitions, Oid relid)
{
	const ListCell *lc;

	foreach(lc, definitions)
	{
		const TkRow *row = tk_find_table_row(((const TkDefinition *) lfirst(lc))->pipeline_id, relid);

		if (row != NULL)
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
	/* A member is a table that has left a publication, and still exists. */
	static TkStatement find_dropped = {
		"SELECT object_type, objid, object_identity, coalesce(address_args[1], address_names[1]) AS publication, "
		"CASE WHEN object_type LIKE 'publication% relation' THEN pg_catalog.to_regclass("
		"pg_catalog.format('%I.%I', address_names[1], address_names[2]))::oid END AS member "
		"FROM pg_catalog.pg_event_trigger_dropped_objects() "
		"WHERE object_type IN ('table', 'server') OR object_type LIKE 'publication%' "
		"ORDER BY object_type = 'table', member NULLS FIRST, object_identity", 0, {0}, NULL
	};
	List	   *definitions;
	const List *at_home;
	const ListCell *each;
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
	tk_begin_section(&saved);
	definitions = tk_all_definitions();
	at_home = tk_definitions_at_home();
	foreach(lc, list_rows(&find_dropped))
	{
		const TkRow *object = (const TkRow *) lfirst(lc);

		if (strcmp(tk_get_text(object, "object_type"), "table") == 0)
			note_dropped_table(definitions, DatumGetObjectId(tk_get_value(object, "objid")));
		foreach(each, at_home)
			follow_dropped_object((const TkDefinition *) lfirst(each), object);
	}
	tk_end_section(&saved);
	PG_RETURN_NULL();
}

/* Tells whether the command drops the extension, by its name, its schema or its owner. */
static bool
drops_extension(Node *stmt)
{
	Oid			catalog = tk_lasting_table("pipeline");
	FormData_pg_class form;
	const char *name;
	ListCell   *lc;

	if (!OidIsValid(catalog))
		return false;
	if (IsA(stmt, DropOwnedStmt))
		return tk_read_class(catalog, &form) &&
			list_member_oid(roleSpecsToIds(((DropOwnedStmt *) stmt)->roles), form.relowner);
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

	tk_begin_section(&saved);
	n = tk_execute(&find, NULL, NULL, false);
	for (uint64 row = 0; row < n; row++)
		tk_publication_belongs_to_extension(SPI_getvalue(SPI_tuptable->vals[row], SPI_tuptable->tupdesc, 1));
	tk_end_section(&saved);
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
	if (OidIsValid(tk_catalog_oid()))
		hold_publications();
	PG_RETURN_NULL();
}

/*
 * Raises an error for ALTER PUBLICATION of a pipeline's own publication,
 * because the four publications have to agree.  pg_restore uses this command
 * too, but before the pipeline belongs to the database.
 */
static void
check_own_publication(const TkDefinition *d, const char *publication)
{
	if (tk_is_own_publication(d, publication))
		ereport(ERROR,
				(errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
				 errmsg("cannot alter publication \"%s\", which belongs to pipeline \"%s\"", publication, d->name),
				 errdetail("The pipeline has a publication for each operation, and they have to agree."),
				 errhint("Change its tables by the functions add_table, remove_table and set_table, as in SELECT kafka.add_table(%s, '<table>').",
						 quote_literal_cstr(d->name))));
}

static bool
has_publication(const TkDefinition *d, const char *publication)
{
	return d->publication != NULL && strcmp(d->publication, publication) == 0;
}

/* Raises an error if a pipeline uses the publication that had this name before its renaming. */
static void
check_publication_names(const char *renamed)
{
	ListCell   *lc;

	foreach(lc, tk_all_definitions())
	{
		const TkDefinition *d = (const TkDefinition *) lfirst(lc);

		if (!d->dropping && (tk_is_own_publication(d, renamed) ||
							 (has_publication(d, renamed) && tk_is_at_home(d->pipeline_id))))
			ereport(ERROR,
					(errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
					 errmsg("cannot rename publication \"%s\" because pipeline \"%s\" uses it", renamed, d->name),
					 errdetail("PostgreSQL looks for the publication by the name that it had at the time of each change."),
					 errhint("Drop the pipeline and create it again with the other name.")));
	}
}

/*
 * Checks that no two tables share a topic after a renaming or ALTER PUBLICATION.  object: a relation or schema, or
 * Invalid for all tables.  A relation that the pipeline doesn't send has no topic.
 */
static void
check_topics(const TkDefinition *d, Oid object)
{
	if (tk_shared == NULL)
		return;					/* not preloaded: nothing runs */
	if (tk_is_relay_copy(object))
		return;					/* the source has renamed it already, so the worker judges */
	if (!SearchSysCacheExists1(RELOID, ObjectIdGetDatum(object)) || tk_publishes_table(d, object) ||
		SearchSysCacheExists1(NAMESPACEOID, ObjectIdGetDatum(object)))
		tk_check_topics(d, object);
}

/* An outbox may have joined by a rule before it had all of its columns.  Restored pipelines have no warnings yet. */
static bool
may_be_unfinished(const TkDefinition *d, const TkTableEntry *entry)
{
	uint64		kind = TK_WARNING_BIT(TK_WARNING_NOT_SENT);

	return tk_find_table_rule(d, entry->relid) != NULL &&
		(tk_has_caused_warning(d, entry->relid, kind) || (entry->ignored_warnings & kind) != 0 ||
		 !tk_is_at_home(d->pipeline_id));
}

/*
 * Columns of a table have changed.  Checks those that set_table() has chosen
 * for the key, whether masks spare the key, and the columns that an outbox needs.  If the table belongs to
 * another role by now, this role may change it: it only gets a warning, and
 * the pipeline will stop.  A relay's copy has to follow its source, so there too the worker judges.
 */
static void
check_keys(const TkDefinition *d, const TkTableEntry *entry, Node *stmt)
{
	Oid			relid = entry->relid;
	int			elevel = tk_is_table_of(relid, d->owner) ? ERROR : WARNING;
	TkTableOptions *table;
	int			operations;

	if (!tk_has_option(entry->options, "key") && !tk_has_option(entry->options, "route") &&
		!tk_has_option(entry->options, "mask") && (d->publication == NULL || entry->columns == NIL) &&
		entry->partition_by == NIL)
		return;
	if (tk_is_relay_copy(relid))
		return;
	table = tk_parse_table_options(entry->options, psprintf("pipeline \"%s\"", d->name));
	if (table->route == TK_ROUTE_OUTBOX && !may_be_unfinished(d, entry))
		(void) tk_check_outbox(d, relid, table->layout, elevel);
	operations = tk_table_operations(table, tk_options_of(d)->operations);
	tk_check_key(d, relid, table->keys, operations, elevel);
	tk_check_partition_columns(d, relid, table, operations, elevel);
	tk_check_sent_key(d, relid, table, elevel);
}

/*
 * Calls "visit" for each table of a pipeline that is in the set.  A command locks all tables whose columns it changes.
 * The others must not be opened, because somebody else may have locked them for long, or drop them.
 */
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

			if (!entry->removed && tk_is_locked_here(entry->relid, NoLock))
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
		const AlterTableCmd *command = lfirst_node(AlterTableCmd, lc);

		if (command->subtype == AT_AddColumn)
			added = lappend(added, castNode(ColumnDef, command->def)->colname);
	}
	tk_follow_columns(d, entry, added);
	tk_warn_of_identity(d, entry);
}

static void
follow_renamed_column(const TkDefinition *d, const TkTableEntry *entry, Node *stmt)
{
	const RenameStmt *rename = castNode(RenameStmt, stmt);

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
follow_new_defaults(const AlterTableStmt *stmt, List *altered)
{
	List	   *filled = NIL;
	ListCell   *lc;
	ListCell   *table;

	foreach(lc, stmt->cmds)
	{
		const AlterTableCmd *command = lfirst_node(AlterTableCmd, lc);

		foreach(table, command->subtype == AT_AddColumn ? altered : NIL)
		{
			if (has_new_default(lfirst_oid(table), castNode(ColumnDef, command->def)->colname))
				filled = lappend_oid(filled, lfirst_oid(table));
		}
	}
	filled = tk_make_oid_set(filled);
	foreach(lc, filled)
		tk_note_eventless(TK_DIFF_DEFAULT_ADDED, lfirst_oid(lc));
}

/*
 * A table, its schema or what it is a partition of gets another name, and so the table another topic.  If its existing
 * rows are being copied, some have gone to the old topic.  The copy begins again, so that the new one has all of them.
 */
static void
follow_new_names(Node *stmt, bool checks)
{
	static TkStatement find_objects = {
		"SELECT objid FROM pg_catalog.pg_event_trigger_ddl_commands() WHERE objsubid = 0 AND classid IN "
		"('pg_catalog.pg_class'::pg_catalog.regclass, 'pg_catalog.pg_namespace'::pg_catalog.regclass)", 0, {0}, NULL
	};
	static TkStatement find_tables = {
		"SELECT oid FROM pg_catalog.pg_class WHERE relnamespace = $1 AND relkind IN ('r', 'p')", 1, {OIDOID}, NULL
	};
	ListCell   *each;
	ListCell   *lc;

	(void) tk_execute(&find_objects, NULL, NULL, false);
	foreach(each, tk_result_oids())
	{
		Datum		object = ObjectIdGetDatum(lfirst_oid(each));
		List	   *renamed = tk_tables_below(list_make1_oid(lfirst_oid(each)));

		visit_tables(checks && IsA(stmt, RenameStmt) ? renamed : NIL, check_keys, stmt);
		if (SearchSysCacheExists1(NAMESPACEOID, object) && tk_execute(&find_tables, &object, NULL, false) > 0)
			renamed = tk_tables_below(tk_result_oids());
		foreach(lc, tk_definitions_at_home())
		{
			if (checks)
				check_topics(lfirst(lc), lfirst_oid(each));
			tk_follow_rename(lfirst(lc), renamed);
		}
	}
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
	const RangeVar *named;
	List	   *altered;
	List	   *republished;
	List	   *joining;
	ListCell   *lc;

	/* Tools for migrations take this role.  Pipelines follow their DDL, but nothing is refused. */
	bool		checks = SessionReplicationRole != SESSION_REPLICATION_ROLE_REPLICA;

	check_event_trigger(fcinfo, "kafka.on_alter()");
	stmt = ((EventTriggerData *) fcinfo->context)->parsetree;
	tk_check_unhooked_command(stmt);
	if (!tk_has_pipelines())
		PG_RETURN_NULL();

	/* If the library isn't preloaded, there is no hook that does this. */
	if (tk_shared == NULL)
		tk_follow_masks(stmt);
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
	joining = tk_find_joining_tables(stmt, command.moved);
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
			follow_new_names(stmt, checks);
			break;
		case T_AlterObjectSchemaStmt:
			follow_new_names(stmt, checks);
			break;
		case T_AlterPublicationStmt:
			/* The check of one table may read all of them (namesakes.c), so several are checked in one pass. */
			foreach(lc, checks ? tk_definitions_at_home() : NIL)
			{
				check_own_publication(lfirst(lc), ((AlterPublicationStmt *) stmt)->pubname);
				if (has_publication(lfirst(lc), ((AlterPublicationStmt *) stmt)->pubname))
					check_topics(lfirst(lc), list_length(republished) == 1 ? linitial_oid(republished) : InvalidOid);
			}
			break;
		case T_AlterTableStmt:
			visit_tables(checks ? altered : NIL, check_keys, stmt);
			visit_tables(altered, follow_new_columns, stmt);
			follow_new_defaults(castNode(AlterTableStmt, stmt), altered);
			break;
		case T_AlterForeignServerStmt:
		case T_AlterUserMappingStmt:
		case T_CreateUserMappingStmt:
			foreach(lc, list_rows(&take_up))
				tk_definition_changes(DatumGetInt32(tk_get_value(lfirst(lc), "pipeline_id")));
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
note_rewrite(Oid relid, int reason)
{
	ListCell   *lc;

	if ((reason & AT_REWRITE_DEFAULT_VAL) != 0)
		tk_note_eventless(TK_DIFF_DEFAULT_ADDED, relid);
	if ((reason & AT_REWRITE_ALTER_PERSISTENCE) != 0)
	{
		tk_note_eventless(TK_DIFF_UNLOGGED, relid);
		tk_report_ddl(NULL);
		foreach(lc, tk_definitions_at_home())
			tk_follow_persistence(lfirst(lc), relid);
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
	Oid			relid;
	int			reason;
	Privileged	saved;

	check_event_trigger(fcinfo, "kafka.on_rewrite()");
	if (!tk_has_pipelines())
		PG_RETURN_NULL();
	relid = DatumGetObjectId(OidFunctionCall0(F_PG_EVENT_TRIGGER_TABLE_REWRITE_OID));
	reason = DatumGetInt32(OidFunctionCall0(F_PG_EVENT_TRIGGER_TABLE_REWRITE_REASON));
	tk_begin_section(&saved);
	note_rewrite(relid, reason);
	tk_end_section(&saved);
	PG_RETURN_NULL();
}
