/*
 * moved_masks.c
 *	  Keeps masks in force when columns are renamed, and when tables leave their parents.
 *
 *	ALTER TABLE users RENAME email TO contact;
 *	ALTER TABLE users DETACH PARTITION users_eu;
 *
 * A mask is stored under the column's name.  After a RENAME both names are masked, because the WAL still has rows with
 * the old one, and often another column gets the old name soon.  A mask also holds for the table's ancestors and
 * descendants.  So when DETACH, NO INHERIT or DROP separates two tables, the masks are copied.
 *
 * A value that was sent in clear can't be taken back, and event triggers can be disabled.  So this runs in the
 * ProcessUtility hook.  It also serves pipelines that were restored and are not resumed yet.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "base/pg_compat.h"
#include "changes/ruled_names.h"
#include "ddl/moved_masks.h"
#include "masks/hidden_names.h"
#include "masks/inherited.h"
#include "masks/masked.h"
#include "masks/selection.h"
#include "masks/sent_columns.h"
#include "membership/matching.h"
#include "membership/table_functions.h"
#include "options/option_values.h"
#include "own_catalog/journal.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "publishing/wanted.h"
#include "tables/column_masks.h"
#include "tables/sending.h"
#include "warnings/proposals.h"

/* Lists of TkDefinition */
typedef struct Pipelines
{
	List	   *all;
	List	   *ruled;			/* those in which names decide on columns */
} Pipelines;

/* pg_upgrade attaches partitions, but changes nothing, so no rules count there. */
static Pipelines
load_pipelines(void)
{
	Pipelines	pipelines = {.all = list_concat(tk_load_definitions(true), tk_load_definitions(false))};
	ListCell   *lc;

	foreach(lc, pipelines.all)
	{
		if (!IsBinaryUpgrade && tk_goes_by_names(lfirst(lc)))
			pipelines.ruled = lappend(pipelines.ruled, lfirst(lc));
	}
	return pipelines;
}

/*
 * Returns the merged masks of a set of tables.  If two mask the same column, the lower OID wins, as in the worker.
 * removed_too: include the tables that are no longer part of the pipeline.
 */
static Jsonb *
collect_masks(const TkDefinition *d, const List *relids, bool removed_too)
{
	Jsonb	   *masks = tk_no_options();
	ListCell   *lc;

	foreach(lc, tk_load_table_entries(d, relids))
	{
		const TkTableEntry *entry = (const TkTableEntry *) lfirst(lc);

		if (removed_too || !entry->removed)
			masks = tk_merge_options(tk_get_option(entry->options, "mask"), masks);
	}
	return masks;
}

/*
 * Copies a column's mask to its new name.  The RENAME also reaches the tables that inherit the column or have it from
 * their type.  An ancestor's mask counts too: it may have dropped the column alone, and still mask that name.
 */
static void
follow_column(const RenameStmt *stmt)
{
	List	   *table = list_make1_oid(RangeVarGetRelid(stmt->relation, NoLock, true));
	List	   *below = tk_tables_below(table);
	List	   *related = tk_make_oid_set(list_concat(tk_tables_above(table), below));
	Pipelines	pipelines = load_pipelines();
	ListCell   *each;
	ListCell   *lc;

	foreach(each, pipelines.all)
	{
		foreach(lc, tk_load_table_entries(lfirst(each), related))
		{
			const TkTableEntry *entry = (const TkTableEntry *) lfirst(lc);
			Jsonb	   *mask = tk_pick_option(tk_get_option(entry->options, "mask"), stmt->subname, stmt->newname);

			if (JB_ROOT_COUNT(mask) > 0)
				tk_add_masks(lfirst(each), entry->relid, mask,
							 tk_oid_set_has(below, entry->relid) ? mask : tk_no_options());

			/* An event trigger does this for the tables that are sent. */
			if (entry->removed && tk_oid_set_has(below, entry->relid))
				tk_follow_column_name(lfirst(each), entry, stmt->subname, stmt->newname);
		}
	}
	foreach(lc, pipelines.ruled)
	{
		Privileged	saved;

		tk_begin_section(&saved);
		tk_keep_renamed_column_hidden(lfirst(lc), linitial_oid(table), stmt->subname, stmt->newname);
		tk_end_section(&saved);
	}
}

/* The table "relid" loses a mask that it had from a descendant.  If it is sent, it gets the mask as its own. */
static void
leave_mask_behind(const TkDefinition *d, Oid relid, const char *column, Jsonb *masks)
{
	if (get_attnum(relid, column) <= 0 || tk_has_option(collect_masks(d, list_make1_oid(relid), true), column) ||
		OidIsValid(tk_find_masking_relative(d, relid, column)) || !tk_publishes_table(d, relid))
		return;
	tk_note_sent_columns(d, list_delete_oid(tk_tables_below(list_make1_oid(relid)), relid), true);
	tk_add_masks(d, relid, tk_pick_option(masks, column, column), tk_no_options());
	tk_masks_change(relid);
	ereport(NOTICE,
			(errmsg("pipeline \"%s\" still masks column \"%s\" of table %s", d->name, column, tk_qualified_name(relid)),
			 errdetail("The table keeps the mask of its former %s.",
					   get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE ? "partition" : "child")));
}

/* A table has left its parent or was dropped.  Until now its masks have held for its ancestors too. */
static void
leave_masks_behind(const TkDefinition *d, Oid relid, Oid parent)
{
	Jsonb	   *masks = collect_masks(d, tk_tables_below(list_make1_oid(relid)), true);
	ListCell   *above;
	ListCell   *lc;

	foreach(above, JB_ROOT_COUNT(masks) > 0 ? tk_tables_above(list_make1_oid(parent)) : NIL)
	{
		foreach(lc, tk_list_option_names(masks))
			leave_mask_behind(d, lfirst_oid(above), lfirst(lc), masks);
	}
}

/* Notes the nearest ancestors first.  The same command may drop them too. */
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

/* This function and the next one enclose the copying of masks: see tk_list_exposed_relatives(). */
static List *
list_exposed(const List *ruled_pipelines, const TkRelinking *change)
{
	List	   *exposed = NIL;
	const ListCell *lc;

	foreach(lc, ruled_pipelines)
		exposed = list_concat(exposed, tk_list_exposed_relatives(lfirst(lc), change));
	return exposed;
}

static void
guard_exposed(const List *exposed)
{
	Privileged	saved;

	if (exposed == NIL)
		return;
	tk_begin_section(&saved);
	tk_guard_relatives(exposed);
	tk_end_section(&saved);
}

static void
follow_drops(void)
{
	List	   *notes = tk_take_notes(TK_NOTE_DROPPED_BELOW);
	Pipelines	pipelines;
	ListCell   *each;
	ListCell   *lc;

	if (notes == NIL || !OidIsValid(tk_catalog_oid()))
		return;
	pipelines = load_pipelines();
	foreach(lc, notes)
	{
		const TkNote *note = (const TkNote *) lfirst(lc);
		TkRelinking change = {.relid = note->relid,.lost = list_make1_oid(note->other)};
		List	   *exposed;

		if (!SearchSysCacheExists1(RELOID, ObjectIdGetDatum(note->other)))
			continue;
		exposed = list_exposed(pipelines.ruled, &change);
		foreach(each, pipelines.all)
			leave_masks_behind(lfirst(each), note->relid, note->other);
		guard_exposed(exposed);
	}
}

/* Has the pipeline kept the rows of this table's partitions to itself, or sent only the events in them? */
static bool
hides_partitions(const TkDefinition *d, Oid relid)
{
	const TkTableEntry *entry = tk_load_table_entry(d, relid);

	return get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE && !get_rel_relispartition(relid) &&
		!d->routing.leaves && (tk_table_matches(d->patterns.exclude, relid) || (entry != NULL && entry->outbox));
}

static void
tell_of_held_partition(const TkDefinition *d, Oid relid, bool hides)
{
	Privileged	saved;

	tk_begin_section(&saved);
	if (tk_is_at_home(d->pipeline_id) && tk_hold_back_quietly(d, relid))
		ereport(NOTICE,
				(errmsg("pipeline \"%s\" does not send the detached partition %s", d->name, tk_qualified_name(relid)),
				 hides ? errdetail("Its former parent hid columns or rows.") : 0,
				 errhint("If the table stays in use, add it%s: %s.", hides ? " with options that hide them" : "",
						 hides ? tk_propose_return(d, relid, NULL, tk_no_options()) : tk_propose_adding(d, relid, NULL))));
	tk_end_section(&saved);
}

/*
 * Keeps a detached partition from joining by a pattern (membership/matching.c), because it is usually an archive.  A
 * former child stays out only if an ancestor has the option columns or where.  Both get these options for add_table().
 */
static void
keep_selection(const TkDefinition *d, Oid relid, const List *above, bool was_partition)
{
	Jsonb	   *hidden = tk_no_options();
	bool		hides;
	ListCell   *lc;

	foreach(lc, tk_load_table_entries(d, above))
		hidden = tk_merge_options(hidden, tk_pick_selection(lfirst(lc)));
	hides = JB_ROOT_COUNT(hidden) > 0 || tk_filter_tables(d, above, hides_partitions) != NIL;
	if (JB_ROOT_COUNT(hidden) == 0 && was_partition && !d->routing.leaves && tk_is_wanted_by_patterns(d, relid))
		hidden = tk_make_unknown_selection();
	if (JB_ROOT_COUNT(hidden) == 0 || d->publication != NULL || tk_published_operations(d, relid) != 0)
		return;
	tk_store_selection_of_parent(d, relid, hidden);
	if (was_partition)
		tell_of_held_partition(d, relid, hides);
}

/* Were the rows of a former partition sent to the topic of one of its ancestors? */
static bool
was_sent_with_root(const TkDefinition *d, Oid relid, Oid parent)
{
	const Publication *publication = d->publication != NULL ? tk_publication(d->publication_oid) : NULL;
	const TkTableEntry *entry = tk_load_table_entry(d, relid);

	return get_rel_relkind(parent) == RELKIND_PARTITIONED_TABLE &&
		((publication != NULL && publication->pubviaroot) || (entry != NULL && entry->removed));
}

/* keep: one of the functions of ruled_names.h */
static void
follow_rules(const Pipelines *pipelines, void (*keep) (const TkDefinition *, const TkRelinking *, Oid),
			 const TkRelinking *change, Oid parent)
{
	ListCell   *lc;

	foreach(lc, pipelines->ruled)
	{
		Privileged	saved;

		tk_begin_section(&saved);
		keep(lfirst(lc), change, parent);
		tk_end_section(&saved);
	}
}

/*
 * After DETACH PARTITION or NO INHERIT a table keeps the masks of its former ancestors, because the pipeline may send
 * it or one of its descendants, now or later.
 *
 * A partition may have masks of its own from earlier times.  If its rows were sent as an ancestor's, that ancestor's
 * masks were in force, and so each replaces the partition's mask of the same column.  The partition keeps its masks of
 * other columns.  If it was sent under its own name, it keeps all its masks, and the ancestors' only fill the gaps.
 */
static void
keep_masks(const Pipelines *pipelines, const TkRelinking *change, Oid parent)
{
	Oid			relid = change->relid;
	List	   *above = tk_tables_above(list_make1_oid(parent));
	bool		was_partition = get_rel_relkind(parent) == RELKIND_PARTITIONED_TABLE;
	ListCell   *name;
	ListCell   *lc;

	foreach(lc, pipelines->all)
	{
		const TkDefinition *d = (const TkDefinition *) lfirst(lc);
		Jsonb	   *masks = collect_masks(d, above, true);

		if (JB_ROOT_COUNT(masks) > 0)
			tk_add_masks(d, relid, masks,
						 was_sent_with_root(d, relid, parent) ? collect_masks(d, above, false) : tk_no_options());
		keep_selection(d, relid, above, was_partition);
		foreach(name, was_partition ? tk_list_ruled_names(above) : NIL)
			tk_pass_on_names(d, relid, ((const TkRuledName *) lfirst(name))->qualified);
	}
	follow_rules(pipelines, tk_keep_detached_hidden, change, parent);
}

static void
add_link(TkRelinking *change, List **parents, const AlterTableStmt *stmt, Node *named)
{
	Oid			altered = RangeVarGetRelid(stmt->relation, NoLock, true);
	bool		is_parent = IsA(named, PartitionCmd);
	Oid			other;

	/*
	 * After ALTER TABLE IF EXISTS of a missing table, nobody has checked that the user may look up the other
	 * name.
	 */
	if (!OidIsValid(altered))
		return;
	other = RangeVarGetRelid(is_parent ? castNode(PartitionCmd, named)->name : castNode(RangeVar, named), NoLock, true);
	if (!OidIsValid(other))
		return;
	change->relid = is_parent ? other : altered;
	*parents = lappend_oid(*parents, is_parent ? altered : other);
}

/* One command can exchange the parents, as in ALTER TABLE admins NO INHERIT users, INHERIT staff. */
static TkRelinking
read_relinking(const AlterTableStmt *stmt)
{
	TkRelinking change = {0};
	ListCell   *lc;

	foreach(lc, stmt->cmds)
	{
		const AlterTableCmd *command = lfirst_node(AlterTableCmd, lc);

		if (command->subtype == AT_DetachPartition || command->subtype == AT_DetachPartitionFinalize ||
			command->subtype == AT_DropInherit)
			add_link(&change, &change.lost, stmt, command->def);
		else if (command->subtype == AT_AddInherit ||
				 (command->subtype == AT_AttachPartition && stmt->objtype != OBJECT_INDEX))
			add_link(&change, &change.gained, stmt, command->def);
	}
	return change;
}

static void
follow_relatives(const AlterTableStmt *stmt)
{
	TkRelinking change = read_relinking(stmt);
	Pipelines	pipelines;
	List	   *exposed;
	ListCell   *each;
	ListCell   *lc;

	if (change.gained == NIL && change.lost == NIL)
		return;
	pipelines = load_pipelines();
	exposed = list_exposed(pipelines.ruled, &change);

	/* The former parents come first, or the masks of one parent would pass through the table to the next parent. */
	foreach(each, pipelines.all)
	{
		foreach(lc, change.lost)
			leave_masks_behind(lfirst(each), change.relid, lfirst_oid(lc));
	}
	foreach(lc, change.lost)
		keep_masks(&pipelines, &change, lfirst_oid(lc));

	/*
	 * After INHERIT the new parent's masks also hold for the table's descendants.  Invalidate the descendants, so
	 * that pgoutput sends their Relation messages again, and decoding looks up their masks anew.
	 */
	if (change.gained != NIL && !get_rel_relispartition(change.relid))
		tk_masks_change(change.relid);
	foreach(lc, change.gained)
		follow_rules(&pipelines, tk_keep_attached_hidden, &change, lfirst_oid(lc));
	guard_exposed(exposed);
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
