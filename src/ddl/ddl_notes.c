/*
 * ddl_notes.c
 *	  Notes what a command does to tables, and gives the warnings at the command's end.
 *
 *	TRUNCATE orders_2025;
 *	DROP TABLE orders_2025;
 *	ALTER TYPE state RENAME VALUE 'new' TO 'open';
 *
 * The object-access hook takes the notes.  Unlike an event trigger it can't be disabled, and it runs while the rows
 * still exist, so we can see that an empty table needs no warning.  Which pipelines are concerned is found out
 * afterwards, once for the whole command.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_index.h"
#include "catalog/pg_inherits.h"
#include "commands/extension.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parse_type.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "base/subtransaction.h"
#include "changes/absences.h"
#include "changes/command.h"
#include "ddl/ddl_notes.h"
#include "membership/withheld.h"
#include "own_catalog/handover.h"
#include "own_catalog/journal.h"
#include "own_catalog/members.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "pipelines/gate.h"
#include "publishing/sent_table.h"
#include "review/eventless.h"
#include "review/review.h"
#include "tables/types.h"
#include "warnings/warnings.h"

/* What the current command has done */
typedef struct Notes
{
	List	   *events;			/* of TkEventless */
	List	   *truncated;		/* this and the next three are sets of tables */
	List	   *changed;
	List	   *dropped;
	List	   *parents;		/* tables that have lost or got a partition or child */
	List	   *moved;			/* of TkNote */
} Notes;

static void
note_table(TkNoteKind kind, Oid relid)
{
	tk_note(kind, relid, InvalidOid, NULL);
}

static bool
is_watching(void)
{
	return tk_shared != NULL && !IsBinaryUpgrade && OidIsValid(tk_own_table("warning"));
}

static bool
is_lasting_table(Oid relid)
{
	char		kind = get_rel_relkind(relid);

	return (kind == RELKIND_RELATION || kind == RELKIND_PARTITIONED_TABLE || kind == RELKIND_FOREIGN_TABLE) &&
		get_rel_persistence(relid) != RELPERSISTENCE_TEMP;
}

static bool
is_unlogged_leaf(Oid relid)
{
	return get_rel_relkind(relid) == RELKIND_RELATION && get_rel_persistence(relid) == RELPERSISTENCE_UNLOGGED;
}

/* Notes an event for the rows of relid.  They count as rows of the table "above" and of its ancestors. */
static TkEventless *
note_event(TkDifference kind, Oid relid, Oid above)
{
	MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);
	TkEventless *event = palloc0(sizeof(TkEventless));

	event->kind = kind;
	event->relid = relid;
	event->name = tk_qualified_name(relid);
	event->above = tk_tables_above(list_make1_oid(above));
	event->unlogged = kind == TK_DIFF_DETACHED && is_unlogged_leaf(relid);
	tk_note(TK_NOTE_EVENTLESS, relid, InvalidOid, event);
	MemoryContextSwitchTo(caller);
	return event;
}

/*
 * Returns the names of the columns that this transaction may have filled with a default.  A rewrite alone doesn't prove
 * that: PostgreSQL also rewrites a table to check the NULLs of a new column against the constraints of its domain.
 */
static List *
find_filled_columns(Oid relid)
{
	MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);
	List	   *names = NIL;
	HeapTuple	row;

	/* No SearchSysCacheList(): before version 17 each call of it scans the results of all earlier calls. */
	for (AttrNumber i = 1; (row = SearchSysCache2(ATTNUM, ObjectIdGetDatum(relid), Int16GetDatum(i))) != NULL; i++)
	{
		Form_pg_attribute column = (Form_pg_attribute) GETSTRUCT(row);

		if (!column->attisdropped && TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetRawXmin(row->t_data)) &&
			(column->atthasdef || column->atthasmissing || column->attidentity || get_typdefault(column->atttypid) != NULL))
			names = lappend(names, tk_copy_name(NameStr(column->attname)));
		ReleaseSysCache(row);
	}
	MemoryContextSwitchTo(caller);
	return names;
}

/*
 * An empty table normally needs no event.  But SET UNLOGGED makes a table lose its other warnings, so if it has stale
 * keys, the warning "unlogged" must take their place.
 */
void
tk_note_eventless(TkDifference kind, Oid relid)
{
	List	   *columns = NIL;

	if (!is_watching() || !tk_is_logged_table(relid))
		return;
	if (kind == TK_DIFF_DEFAULT_ADDED && (columns = find_filled_columns(relid)) == NIL)
		return;
	if (tk_has_sent_rows(relid) || (kind == TK_DIFF_UNLOGGED && tk_in_any_pipeline(relid, tk_has_stale_keys)))
		note_event(kind, relid, relid)->columns = columns;
}

/*
 * The hook runs before TRUNCATE has locked a table that the statement names.  Others could still add rows, or add the
 * table to a pipeline, so we take that lock here.  We don't wait for it, because TRUNCATE looks up the name again after
 * its own wait.  If the lock is busy, we assume that the table has rows.
 */
static void
note_truncation(Oid relid)
{
	note_table(TK_NOTE_TRUNCATED, relid);
	if (!tk_is_logged_table(relid))
		return;
	if ((pg_class_aclcheck(relid, GetUserId(), ACL_TRUNCATE) == ACLCHECK_OK &&
		 !ConditionalLockRelationOid(relid, AccessExclusiveLock)) || tk_has_sent_rows(relid))
		note_event(TK_DIFF_TRUNCATED, relid, relid);
}

static void
note_drop(Oid relid, int column)
{
	if (column != 0)
		note_table(TK_NOTE_CHANGED, relid);
	else
	{
		List	   *parents = tk_parents_of(relid);

		note_table(TK_NOTE_DROPPED, relid);
		if (parents == NIL)
			return;
		note_table(TK_NOTE_PARENT, linitial_oid(parents));
		if (is_unlogged_leaf(relid) && tk_is_sent_by_any(relid))
			note_event(TK_DIFF_DETACHED, relid, relid);
		tk_note_eventless(TK_DIFF_DETACHED, relid);
	}
}

void
tk_watch_object_access(ObjectAccessType access, Oid class, Oid object, int column, const void *arg)
{
	char		kind;

	if (class == InheritsRelationId && access == OAT_POST_ALTER)
		tk_note(TK_NOTE_MOVED, object, ((const ObjectAccessPostAlter *) arg)->auxiliary_id, NULL);

	/* From version 18 on, ADD PRIMARY KEY USING INDEX may change no relation, but only the row of pg_index. */
	if (class == IndexRelationId && access == OAT_POST_ALTER)
		note_table(TK_NOTE_CHANGED, object);
	if (class != RelationRelationId)
		return;
	if (access == OAT_POST_CREATE || access == OAT_POST_ALTER)
		note_table(TK_NOTE_CHANGED, object);
	if (access != OAT_DROP && access != OAT_TRUNCATE)
		return;
	kind = get_rel_relkind(object);
	if (kind == RELKIND_INDEX || kind == RELKIND_PARTITIONED_INDEX)
		note_table(TK_NOTE_CHANGED, IndexGetRelation(object, true));
	else if (!is_lasting_table(object) || !is_watching())
		return;
	else if (access == OAT_TRUNCATE)
		note_truncation(object);
	else
		note_drop(object, column);
}

/*
 * No hook reports REPLICA IDENTITY.  Other subcommands aren't noted here, or ATTACH of one partition would have all the
 * others reviewed.
 */
static void
note_altered_table(const AlterTableStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->cmds)
	{
		if (lfirst_node(AlterTableCmd, lc)->subtype == AT_ReplicaIdentity)
			note_table(TK_NOTE_CHANGED, RangeVarGetRelid(stmt->relation, NoLock, true));
	}
}

/* Notes an event for each table that uses the enum. */
static void
note_renamed_label(Oid enumeration, bool again)
{
	ListCell   *lc;

	foreach(lc, tk_find_users_of_type(enumeration))
	{
		if (!again || !tk_is_written_here(lfirst_oid(lc)))
			tk_note_eventless(TK_DIFF_RELABELLED, lfirst_oid(lc));
	}
}

/* ALTER TYPE ... RENAME VALUE locks no table, so others write rows with the old label until it commits. */
static bool
note_labels_again(void *types)
{
	const ListCell *lc;

	foreach(lc, (const List *) types)
		note_renamed_label(lfirst_oid(lc), true);
	tk_report_ddl(NULL);
	return true;
}

void
tk_judge_renamed_labels(void)
{
	List	   *types = tk_take_noted_tables(TK_NOTE_RELABELLED);

	if (types != NIL && tk_has_pipelines())
		tk_retry_beside_ddl(note_labels_again, types);
}

/* The hook doesn't say whether a table has got its parent or lost it, but after the command the catalog does. */
static bool
is_below(Oid relid, Oid parent)
{
	return tk_oid_set_has(tk_tables_above(list_make1_oid(relid)), parent);
}

static void
note_moves(const List *moves)
{
	const ListCell *each;
	ListCell   *lc;

	foreach(each, moves)
	{
		const TkNote *move = (const TkNote *) lfirst(each);
		bool		attached = is_below(move->relid, move->other);

		note_table(TK_NOTE_CHANGED, move->relid);
		note_table(TK_NOTE_PARENT, move->other);
		if (!tk_is_sent_by_any(move->other))
			continue;
		foreach(lc, tk_tables_below(list_make1_oid(move->relid)))
		{
			if ((tk_is_logged_table(lfirst_oid(lc)) && tk_has_rows(lfirst_oid(lc))) ||
				(!attached && (is_unlogged_leaf(lfirst_oid(lc)) || tk_has_withheld_deletes(lfirst_oid(lc)))))
				note_event(attached ? TK_DIFF_ATTACHED : TK_DIFF_DETACHED, lfirst_oid(lc),
						   move->other);
		}
	}
}

static void
note_statement(const Node *stmt)
{
	if (IsA(stmt, AlterTableStmt))
		note_altered_table((const AlterTableStmt *) stmt);
	else if (IsA(stmt, IndexStmt))	/* with CONCURRENTLY the hook ran in an earlier transaction */
		note_table(TK_NOTE_CHANGED, RangeVarGetRelid(((const IndexStmt *) stmt)->relation, NoLock, true));
	else if (IsA(stmt, AlterEnumStmt) && ((const AlterEnumStmt *) stmt)->oldVal != NULL && tk_has_pipelines())
	{
		Oid			type = typenameTypeId(NULL, makeTypeNameFromNameList(((const AlterEnumStmt *) stmt)->typeName));

		note_renamed_label(type, false);
		note_table(TK_NOTE_RELABELLED, type);
	}
}

/* Returns the set of tables among these relations, where an index stands for its table. */
static List *
find_changed_tables(const List *relids)
{
	List	   *tables = NIL;
	const ListCell *lc;

	foreach(lc, relids)
	{
		char		kind = get_rel_relkind(lfirst_oid(lc));
		Oid			table = kind == RELKIND_INDEX || kind == RELKIND_PARTITIONED_INDEX ?
		IndexGetRelation(lfirst_oid(lc), true) : lfirst_oid(lc);

		if (is_lasting_table(table))
			tables = lappend_oid(tables, table);
	}
	return tk_make_oid_set(tables);
}

static bool
has_member_warnings(const TkDefinition *d, Oid table, const List *members)
{
	const ListCell *lc;

	foreach(lc, members)
	{
		if (tk_find_row("warning", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id),
											TK_CELL("member", ObjectIdGetDatum(lfirst_oid(lc))),
											TK_CELL("table", ObjectIdGetDatum(table)))) != NULL)
			return true;
	}
	return false;
}

/* Removes the warnings that a detached table has caused from its former ancestors.  Returns whether there were any. */
static bool
forget_detached(const TkDefinition *d, const Notes *taken)
{
	bool		found = false;
	const ListCell *each;
	ListCell   *lc;

	foreach(each, taken->moved)
	{
		const TkNote *move = (const TkNote *) lfirst(each);
		List	   *members = tk_tables_below(list_make1_oid(move->relid));

		foreach(lc, tk_tables_above(list_make1_oid(move->other)))
		{
			if (is_below(move->relid, lfirst_oid(lc)) || !has_member_warnings(d, lfirst_oid(lc), members))
				continue;
			tk_withdraw_warnings(d, lfirst_oid(lc), TK_ALL_WARNINGS, members);
			found = true;
		}
	}
	return found;
}

static void
report_notes(const Notes *taken, const Node *stmt)
{
	const char *publication = stmt != NULL && IsA(stmt, AlterPublicationStmt) ?
	((const AlterPublicationStmt *) stmt)->pubname : NULL;
	List	   *republished = stmt != NULL ? tk_find_republished(stmt) : NIL;
	Privileged	saved;
	ListCell   *lc;

	tk_begin_section(&saved);
	foreach(lc, tk_definitions_at_home())
	{
		const TkDefinition *d = (const TkDefinition *) lfirst(lc);
		bool		altered = publication != NULL && d->publication != NULL && strcmp(publication, d->publication) == 0;
		List	   *events = taken->events;
		bool		were_warned;

		tk_forget_dropped(d, taken->dropped);
		were_warned = forget_detached(d, taken);
		tk_fit_publications(d, taken->changed);
		tk_restore_publications(d, taken->parents);
		if ((stmt != NULL && IsA(stmt, AlterExtensionStmt)) || (altered && republished == NIL))
			tk_review_pipeline(d);
		else
			tk_review_tables(d, altered ? list_concat_copy(republished, taken->changed) : taken->changed);

		/* If warnings of a detached partition were just removed, its ATTACH must warn again in their place. */
		if (were_warned || altered || taken->dropped != NIL)
			tk_forget_absences();
		else if (events != NIL)
			events = tk_follow_absences(d, events);
		tk_warn_of_eventless(d, events, taken->truncated);
	}
	tk_end_section(&saved);
}

static bool
concerns_any_table(const Node *stmt)
{
	return stmt != NULL && (IsA(stmt, AlterExtensionStmt) || IsA(stmt, AlterPublicationStmt));
}

void
tk_report_ddl(const Node *stmt)
{
	Notes		taken;

	if (stmt != NULL)
		note_statement(stmt);

	/* The script of an extension is reported as a whole, because our own tables may be incomplete until its end. */
	if (creating_extension)
		return;
	CommandCounterIncrement();

	/* A worker learns only at its start that its progress records shall have the position of a relay's source. */
	if (stmt != NULL && IsA(stmt, AlterExtensionStmt) && tk_is_replaceable() &&
		strcmp(((const AlterExtensionStmt *) stmt)->extname, "transactional_kafka") == 0 &&
		TransactionIdIsValid(GetTopTransactionIdIfAny()))
		tk_all_definitions_change();
	taken.moved = tk_take_notes(TK_NOTE_MOVED);
	note_moves(taken.moved);
	taken.events = tk_take_payloads(TK_NOTE_EVENTLESS);
	taken.changed = find_changed_tables(tk_take_noted_tables(TK_NOTE_CHANGED));
	taken.truncated = tk_take_noted_tables(TK_NOTE_TRUNCATED);
	taken.parents = tk_take_noted_tables(TK_NOTE_PARENT);
	taken.dropped = tk_take_noted_tables(TK_NOTE_DROPPED);
	if ((taken.changed != NIL || taken.dropped != NIL || taken.events != NIL || concerns_any_table(stmt)) &&
		tk_has_pipelines() && is_watching())
		report_notes(&taken, stmt);
}
