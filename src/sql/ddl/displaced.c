/*
 * displaced.c
 *	  Warns when a command ends the sending of a table under its own name as a side effect, or lets it begin again.
 *
 * A table that gets a parent may be sent as that one from then on, a partition may be published only through its parent, and
 * PostgreSQL takes a table out of a publication when a column of its list or filter is dropped.  The table's topic then stands
 * still.  So the tables that have topics are listed before and after such a command.  Any DROP ... CASCADE may take a
 * column along, so these tables are listed only when PostgreSQL is about to take one out.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_publication_rel.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "server/catalog/gate.h"
#include "server/catalog/journal.h"
#include "server/catalog/members.h"
#include "server/catalog/warnings.h"
#include "server/oids.h"
#include "server/pg_compat.h"
#include "server/table/relatives.h"
#include "server/table/table_topic.h"
#include "sql/ddl/displaced.h"
#include "sql/tables/resync.h"
#include "sql/tables/sent.h"
#include "sql/warnings/topic_history.h"

typedef enum Cause
{
	CAUSE_NONE,
	CAUSE_PARENT,				/* a table gets or loses one */
	CAUSE_COLUMN,				/* one is dropped by CASCADE */
	CAUSE_PUBLICATION			/* its option publish_via_partition_root may change */
} Cause;

typedef struct Noted
{
	int32		pipeline_id;
	Cause		cause;
	List	   *concerned;		/* a set of tables; NIL: all */
	List	   *sent;			/* the set of those that had topics */
} Noted;

static Cause
find_cause_in_table(const AlterTableStmt * stmt, const RangeVar * *table)
{
	const ListCell *lc;

	*table = stmt->relation;
	foreach(lc, stmt->cmds)
	{
		const		AlterTableCmd *command = lfirst_node(AlterTableCmd, lc);

		if (command->subtype == AT_AttachPartition || command->subtype == AT_DetachPartition)
			*table = castNode(PartitionCmd, command->def)->name;
		if (*table != stmt->relation || command->subtype == AT_AddInherit || command->subtype == AT_DropInherit)
			return CAUSE_PARENT;
	}
	return CAUSE_NONE;
}

/* *table is left alone if any table may be concerned. */
static Cause
find_cause(const Node *stmt, const RangeVar * *table)
{
	if (IsA(stmt, AlterTableStmt))
		return find_cause_in_table((const AlterTableStmt *) stmt, table);
	if (IsA(stmt, AlterPublicationStmt) && ((const AlterPublicationStmt *) stmt)->options != NIL)
		return CAUSE_PUBLICATION;
	return CAUSE_NONE;
}

static bool
begin_looking(Privileged *saved)
{
	if (IsBinaryUpgrade || !OidIsValid(tk_own_table("warning")) || !OidIsValid(tk_catalog_oid()))
		return false;
	CommandCounterIncrement();
	tk_begin_section(saved);
	return true;
}

List *
tk_note_sent_tables(const Node *stmt)
{
	MemoryContext caller = CurrentMemoryContext;
	const		RangeVar *name = NULL;
	Cause		cause = find_cause(stmt, &name);
	Oid			relid = cause != CAUSE_NONE && name != NULL ? RangeVarGetRelid(name, NoLock, true) : InvalidOid;
	List	   *concerned = OidIsValid(relid) ? tk_tables_below(list_make1_oid(relid)) : NIL;
	List	   *all = NIL;
	Privileged	saved;
	ListCell   *lc;

	if (cause == CAUSE_NONE || (name != NULL && !OidIsValid(relid)) || !begin_looking(&saved))
		return NIL;
	foreach(lc, tk_definitions_at_home())
	{
		const TkDefinition *d = (const TkDefinition *) lfirst(lc);
		List	   *sent;
		MemoryContext spi;
		Noted	   *noted;

		/* The pipeline's own publications are protected (event_triggers.c). */
		if (cause != CAUSE_PARENT && d->publication == NULL)
			continue;
		sent = tk_tables_with_topics(d, concerned);
		spi = MemoryContextSwitchTo(caller);
		noted = palloc(sizeof(Noted));
		noted->pipeline_id = d->pipeline_id;
		noted->cause = cause;
		noted->concerned = concerned;
		noted->sent = list_copy(sent);
		all = lappend(all, noted);
		MemoryContextSwitchTo(spi);
	}
	tk_end_section(&saved);
	return all;
}

void
tk_note_cascade(Oid membership)
{
	HeapTuple	row = SearchSysCacheCopy1(PUBLICATIONREL, ObjectIdGetDatum(membership));
	Form_pg_publication_rel form = HeapTupleIsValid(row) ? (Form_pg_publication_rel) GETSTRUCT(row) : NULL;
	ListCell   *lc;

	if (form == NULL ||
		(tk_column_list(form->prrelid, form->prpubid) == NULL && tk_row_filter(form->prrelid, form->prpubid) == NULL))
		return;
	foreach(lc, tk_definitions_at_home())
	{
		const TkDefinition *d = (const TkDefinition *) lfirst(lc);
		MemoryContext caller;
		Noted	   *noted;

		if (d->publication == NULL || d->publication_oid != form->prpubid)
			continue;
		caller = MemoryContextSwitchTo(CurTransactionContext);
		noted = palloc(sizeof(Noted));
		noted->pipeline_id = d->pipeline_id;
		noted->cause = CAUSE_COLUMN;
		noted->concerned = tk_tables_below(list_make1_oid(form->prrelid));
		noted->sent = tk_tables_with_topics(d, noted->concerned);
		MemoryContextSwitchTo(caller);
		tk_note(TK_NOTE_CASCADE, form->prrelid, (Oid) d->pipeline_id, noted);
	}
}

static void
warn_of_standstill(const TkDefinition *d, Cause cause, Oid relid)
{
	const TkTableEntry *entry = tk_load_table_entry(d, relid);
	TkWarning	warning = {.kind = cause == CAUSE_COLUMN ? TK_WARNING_NOT_SENT : TK_WARNING_TABLE_GONE,.table = relid};

	if (cause == CAUSE_COLUMN)
	{
		warning.reason = psprintf("table %s has left publication \"%s\" with a column of its list or filter, and is not sent",
								  tk_qualified_name(relid), d->publication);
		warning.hint = "Add it to the publication again.";
	}
	else if ((entry == NULL || !entry->outbox) && tk_sends_any_rows(d, relid))
	{
		warning.reason = psprintf("table %s is no longer sent under its own name, but its rows stay in its topic",
								  tk_qualified_name(relid));
		warning.hint = psprintf("Delete the topic, or accept that: SELECT kafka.dismiss_warnings(%s, kind => '%s').",
								quote_literal_cstr(d->name), tk_warning_name(warning.kind));
	}
	if (warning.reason != NULL)
		tk_warn(d, &warning);
}

/*
 * The worker notices by itself that a table has another parent, but not that the same rows have another topic.  After ALTER
 * PUBLICATION, republished.c warns of that topic's older records.
 */
static void
follow_new_topic(const TkDefinition *d, Cause cause, Oid relid)
{
	const TkTableEntry *entry = tk_load_table_entry(d, relid);

	tk_withdraw_warnings(d, relid, TK_WARNING_BIT(TK_WARNING_TABLE_GONE), NIL);
	if (cause == CAUSE_PARENT)
		tk_warn_of_used_topic(d, relid);
	else if (entry == NULL || !entry->outbox)
		tk_copy_returned(d, relid);
}

void
tk_compare_sent_tables(List *all)
{
	Privileged	saved;
	const ListCell *each;
	ListCell   *lc;

	all = list_concat_copy(all, tk_take_payloads(TK_NOTE_CASCADE));
	if (all == NIL || !begin_looking(&saved))
		return;
	foreach(each, all)
	{
		const Noted *noted = (const Noted *) lfirst(each);
		const TkDefinition *d = tk_definition_by_id(noted->pipeline_id);
		List	   *sent;

		if (d == NULL)
			continue;
		sent = tk_tables_with_topics(d, noted->concerned);
		foreach(lc, tk_oids_not_in_set(noted->sent, sent))
		{
			if (get_rel_relkind(lfirst_oid(lc)) != '\0')
				warn_of_standstill(d, noted->cause, lfirst_oid(lc));
		}
		foreach(lc, noted->cause != CAUSE_COLUMN ? tk_oids_not_in_set(sent, noted->sent) : NIL)
			follow_new_topic(d, noted->cause, lfirst_oid(lc));
	}
	tk_end_section(&saved);
}
