/*
 * withheld.c
 *	  Keeps a table that has joined by itself writable while it has no replica identity.
 *
 *	ALTER TABLE orders DROP CONSTRAINT orders_pkey;
 *	UPDATE orders SET state = 'paid';
 *
 * PostgreSQL refuses this UPDATE if a publication has the table's updates.  A user who has added the table by name
 * wants every change, but a pattern must not break the application.  So a table that has joined by a pattern is
 * "withheld": it leaves the pipeline's publications of updates and deletes until it has a replica identity again.  An
 * identity that doesn't fit the table's column list or row filter counts as none.
 *
 * A partition is published through its root.  So if one partition has no identity, the root leaves those publications,
 * and the other partitions are added as "stand-ins".  Decoding adds up the operations of all publications, and takes
 * name and columns from the highest table in any of them.  That is still the root, which stays in the publication of
 * inserts.  Only the root's row filter would not apply, so a table with a filter gets no stand-ins.
 *
 * No writers have to be blocked.  The command has locked the table whose identity it changes, and for all other tables
 * the sum of the publications is the same before and after the commit.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_class.h"
#include "pgstat.h"
#include "storage/lmgr.h"
#include "utils/fmgrprotos.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "base/pg_compat.h"
#include "membership/withheld.h"
#include "own_catalog/journal.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "own_catalog/relay_copies.h"
#include "pipelines/gate.h"
#include "publishing/definition_checks.h"
#include "publishing/publications.h"
#include "publishing/sent_table.h"
#include "publishing/wanted.h"
#include "review/review.h"
#include "tables/leaves.h"
#include "tables/snapshot_request.h"
#include "warnings/warnings.h"

/* What has to change in the publications of updates and deletes: sets of tables */
typedef struct Fit
{
	List	   *leaving;
	List	   *joining;
} Fit;

static bool
is_named(const TkRow *row)
{
	return row != NULL && DatumGetBool(tk_get_value(row, "named"));
}

void
tk_store_named(const TkDefinition *d, Oid relid, bool named)
{
	const TkRow *row = tk_find_table_row(d->pipeline_id, relid);

	if (row != NULL && is_named(row) != named)
		(void) tk_update_row(row, TK_CELLS(TK_CELL("named", BoolGetDatum(named))));
}

bool
tk_has_joined_by_itself(const TkDefinition *d, Oid relid)
{
	return tk_is_wanted_by_patterns(d, relid) && OidIsValid(tk_publication_of_table(d, relid)) &&
		!is_named(tk_find_table_row(d->pipeline_id, relid));
}

/*
 * A table's updates and deletes can be withheld only if its inserts are sent.  Otherwise the table would be in no
 * publication at all.
 */
bool
tk_may_withhold(const TkDefinition *d, Oid relid, int operations)
{
	return (operations & TK_OP_INSERT) != 0 && tk_has_joined_by_itself(d, relid);
}

/*
 * No application writes to a relay's copy.  If it has any replica identity, the source publishes its updates and
 * deletes, and the relay must rather stop at them than lose them.  A partition without one gets none, and must not
 * keep back those of the other partitions, as it would with a row filter.
 */
static bool
counts_as_fitting(const TkMembership *inserts, Oid leaf)
{
	return tk_has_fitting_identity(inserts, leaf) ||
		(tk_is_relay_copy(leaf) &&
		 (!OidIsValid(tk_without_replica_identity(leaf)) || (inserts->filter != NULL && leaf != inserts->relid)));
}

/*
 * Returns the set of logged leaves at or below relid whose replica identity fits the root's column list and row filter,
 * or with !fitting those whose identity doesn't.
 */
static List *
find_leaves(const TkDefinition *d, Oid root, Oid relid, bool fitting)
{
	const TkMembership *inserts = tk_read_membership(tk_publication_of_table(d, root), root);
	List	   *leaves = NIL;
	ListCell   *lc;

	foreach(lc, tk_leaves_of(relid))
	{
		if (tk_is_logged_table(lfirst_oid(lc)) && counts_as_fitting(inserts, lfirst_oid(lc)) == fitting)
			leaves = lappend_oid(leaves, lfirst_oid(lc));
	}
	return tk_make_oid_set(leaves);
}

int
tk_publishable_operations(const TkDefinition *d, Oid relid, int operations)
{
	if (d->patterns.include != NULL && find_leaves(d, relid, relid, false) != NIL && tk_may_withhold(d, relid, operations))
		return operations & ~TK_OPS_WITH_OLD_ROW;
	return operations;
}

/* Leaves out the partitions that a user has added beside their root.  They have a row in kafka.pipeline_table. */
static List *
find_partitions_without_row(const TkDefinition *d, List *partitions)
{
	List	   *named = NIL;
	ListCell   *lc;

	foreach(lc, tk_load_table_entries(d, partitions))
	{
		if (!((const TkTableEntry *) lfirst(lc))->removed)
			named = lappend_oid(named, ((const TkTableEntry *) lfirst(lc))->relid);
	}
	return tk_oids_not_in_set(partitions, named);
}

static List *
find_stand_ins(const TkDefinition *d, Oid relid)
{
	List	   *published = NIL;
	ListCell   *lc;

	foreach(lc, tk_leaves_of(relid))
	{
		int			operations = tk_published_operations(d, lfirst_oid(lc));

		if (operations != 0 && (operations & ~TK_OPS_WITH_OLD_ROW) == 0)
			published = lappend_oid(published, lfirst_oid(lc));
	}
	return find_partitions_without_row(d, tk_make_oid_set(published));
}

int
tk_misfit_of_stand_ins(const TkDefinition *d, Oid relid, int operations)
{
	List	   *stand_ins = d->patterns.include != NULL ? find_stand_ins(d, relid) : NIL;

	return stand_ins != NIL ? tk_published_operations(d, linitial_oid(stand_ins)) ^ (operations & TK_OPS_WITH_OLD_ROW) : 0;
}

/* Returns false if nothing has to change.  A wholly withheld table returns only if the pipeline's owner owns it. */
static bool
find_fit(const TkSentTable *table, Fit *fit)
{
	const TkDefinition *d = table->d;
	List	   *members = find_stand_ins(d, table->relid);
	List	   *wanted = NIL;

	if ((tk_published_operations(d, table->relid) & TK_OPS_WITH_OLD_ROW) != 0)
		members = tk_make_oid_set(lappend_oid(members, table->relid));
	if (find_leaves(d, table->relid, table->relid, false) == NIL)
		wanted = list_make1_oid(table->relid);
	else if (!tk_may_withhold(d, table->relid, table->operations))
		return false;
	else if (tk_row_filter(table->relid, tk_publication_of_table(d, table->relid)) == NULL)
		wanted = find_partitions_without_row(d, find_leaves(d, table->relid, table->relid, true));
	fit->leaving = tk_oids_not_in_set(members, wanted);
	fit->joining = members != NIL || tk_is_table_of(table->relid, d->owner) ? tk_oids_not_in_set(wanted, members) : NIL;
	return fit->leaving != NIL || fit->joining != NIL;
}

static void
unpublish_old_rows(const TkDefinition *d, const List *relids)
{
	const ListCell *lc;

	foreach(lc, relids)
	{
		for (int i = 0; i < TK_OPERATIONS; i++)
		{
			if ((TK_OPS_WITH_OLD_ROW & (1 << i)) != 0)
				(void) tk_unpublish(tk_find_owned_publication(d->pipeline_id, i), lfirst_oid(lc));
		}
	}
	CommandCounterIncrement();
}

/* The root gets the column list and filter of its inserts.  A stand-in isn't in that publication, and so gets none. */
static void
publish_old_rows(const TkSentTable *table, Oid relid)
{
	TkMembership *membership = tk_read_membership(tk_publication_of_table(table->d, table->relid), relid);

	for (int i = 0; i < TK_OPERATIONS; i++)
	{
		membership->publication = tk_find_owned_publication(table->d->pipeline_id, i);
		if ((table->operations & TK_OPS_WITH_OLD_ROW & (1 << i)) != 0)
			tk_publish_membership(membership);
	}
}

/* Returns the set of the table's leaves whose updates and deletes are not published. */
static List *
find_withheld(const TkSentTable *table)
{
	List	   *withheld = NIL;
	ListCell   *lc;

	foreach(lc, tk_make_oid_set(tk_leaves_of(table->relid)))
	{
		if (tk_is_withheld(table, lfirst_oid(lc)))
			withheld = lappend_oid(withheld, lfirst_oid(lc));
	}
	return withheld;
}

/* Returns a number that changes with each row of the leaf that this transaction updates or deletes. */
static int64
count_changed_rows(Oid leaf)
{
	return DatumGetInt64(DirectFunctionCall1(pg_stat_get_xact_tuples_updated, ObjectIdGetDatum(leaf))) +
		DatumGetInt64(DirectFunctionCall1(pg_stat_get_xact_tuples_deleted, ObjectIdGetDatum(leaf)));
}

static void
note_withheld(const TkDefinition *d, Oid leaf)
{
	int64	   *count = MemoryContextAlloc(CurTransactionContext, sizeof(int64));

	*count = count_changed_rows(leaf);
	tk_note(TK_NOTE_WITHHELD, leaf, (Oid) d->pipeline_id, count);
}

/* A partition that this transaction adds to a withheld root is withheld from the start. */
static void
note_arrivals(const TkDefinition *d, Oid relid)
{
	ListCell   *lc;

	foreach(lc, tk_leaves_of(relid))
	{
		if (tk_find_note(TK_NOTE_WITHHELD, lfirst_oid(lc), (Oid) d->pipeline_id) == NULL &&
			tk_is_own_publisher(tk_published_by(d, lfirst_oid(lc))))
			note_withheld(d, lfirst_oid(lc));
	}
}

/* If this transaction has both withheld the leaf and published it again, only its own writes can have been lost. */
static bool
may_have_lost_changes(const TkSentTable *table, Oid leaf)
{
	const TkNote *note = tk_find_note(TK_NOTE_WITHHELD, leaf, (Oid) table->d->pipeline_id);

	if (note == NULL)
		return tk_has_had_rows(leaf);
	return tk_is_written_here(leaf) &&
		(!pgstat_track_counts || *(const int64 *) note->payload != count_changed_rows(leaf));
}

static void
warn_of_returned(const TkSentTable *table, const List *leaves)
{
	TkWarning	warning = {.kind = TK_WARNING_REDEFINED,.table = table->relid,.loses_no_rows = true};
	const ListCell *lc;

	warning.reason = psprintf("updates and deletes of table %s are sent again, but its topic lacks those from the time "
							  "without a replica identity", tk_qualified_name(table->relid));
	foreach(lc, leaves)
	{
		if (may_have_lost_changes(table, lfirst_oid(lc)))
		{
			tk_warn(table->d, &warning);
			return;
		}
	}
}

/* ShareUpdateExclusiveLock on the partitioned tables keeps out ATTACH and DETACH, but no reader or writer. */
static void
fit_table(const TkSentTable *table)
{
	List	   *before;
	List	   *after;
	List	   *returned;
	Fit			fit;
	ListCell   *lc;

	if (!find_fit(table, &fit))
		return;
	foreach(lc, lcons_oid(table->relid, tk_tables_below(list_make1_oid(table->relid))))
	{
		if (get_rel_relkind(lfirst_oid(lc)) == RELKIND_PARTITIONED_TABLE)
			LockRelationOid(lfirst_oid(lc), ShareUpdateExclusiveLock);
	}
	tk_keep_publications(table->d->pipeline_id);
	if (tk_published_operations(table->d, table->relid) == 0 || !find_fit(table, &fit))
		return;
	before = find_withheld(table);
	unpublish_old_rows(table->d, fit.leaving);
	foreach(lc, fit.joining)
		publish_old_rows(table, lfirst_oid(lc));
	after = find_withheld(table);
	foreach(lc, tk_oids_not_in_set(after, before))
		note_withheld(table->d, lfirst_oid(lc));
	returned = tk_oids_not_in_set(before, after);
	foreach(lc, returned)
	{
		if (!tk_is_written_here(lfirst_oid(lc)))
			tk_renew_own_requests(table->d, lfirst_oid(lc));
	}
	warn_of_returned(table, returned);
	tk_review_tables(table->d, returned);
}

/* Usually each changed table still has its identity, and then the other partitions of its root aren't examined. */
void
tk_fit_publications(const TkDefinition *d, const List *changed)
{
	List	   *roots = NIL;
	const ListCell *each;
	ListCell   *lc;

	if (d->publication != NULL || d->patterns.include == NULL)
		return;
	foreach(each, changed)
	{
		foreach(lc, tk_tables_above(list_make1_oid(lfirst_oid(each))))
		{
			int			operations = tk_published_operations(d, lfirst_oid(lc));

			if ((operations & TK_OP_INSERT) == 0)
				continue;
			if ((operations & TK_OPS_WITH_OLD_ROW) == 0)
				note_arrivals(d, lfirst_oid(each));
			else if (find_leaves(d, lfirst_oid(lc), lfirst_oid(each), false) == NIL)
				continue;
			roots = lappend_oid(roots, lfirst_oid(lc));
		}
	}
	foreach(lc, tk_find_sent_tables(d, tk_make_oid_set(roots)))
	{
		if ((((const TkSentTable *) lfirst(lc))->operations & TK_OPS_WITH_OLD_ROW) != 0)
			fit_table((const TkSentTable *) lfirst(lc));
	}
}

void
tk_restore_publications(const TkDefinition *d, const List *parents)
{
	ListCell   *lc;

	foreach(lc, tk_tables_above(parents))
	{
		if ((tk_published_operations(d, lfirst_oid(lc)) & ~TK_OP_TRUNCATE) == TK_OP_INSERT)
			tk_fit_publications(d, list_make1_oid(lfirst_oid(lc)));
	}
}

/* The stand-ins are noted, so that they get no needless warning if they return in the same transaction. */
void
tk_remove_stand_ins(const TkDefinition *d, Oid relid)
{
	List	   *stand_ins = find_stand_ins(d, relid);
	ListCell   *lc;

	unpublish_old_rows(d, stand_ins);
	foreach(lc, stand_ins)
		note_withheld(d, lfirst_oid(lc));
}
