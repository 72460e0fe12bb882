/*
 * kept_masks.c
 *	  Kept masks: a column that DDL would have revealed keeps its mask, even against a rule that allows it.
 *
 *	ALTER TABLE orders RENAME note TO state;		-- the rules omit note, and allow state
 *
 * A kept mask is an entry of the pipeline's memory (tables/name_memory.h), and is the least that its column gets.  So
 * it reveals nothing that a rule or another mask hides.  It goes by the names of table and column, and so holds for the
 * table's successor and for the tables below it.  When DDL changes these names, changes/ruled_names.c keeps it anew.
 */
#include "postgres.h"

#include "catalog/pg_inherits.h"
#include "miscadmin.h"

#include "masks/hidden_names.h"
#include "masks/kept_masks.h"
#include "masks/masked.h"
#include "masks/name_warnings.h"
#include "options/dated_options.h"
#include "options/option_values.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "tables/column_masks.h"
#include "tables/sending.h"

/* Each change makes the process read the whole memory again.  Only the tables below this one must see it at once. */
void
tk_keep_masks(const TkDefinition *d, Oid relid, const List *columns, bool warns)
{
	const char *table = tk_name_for_memory(relid);
	const ListCell *lc;

	if (columns == NIL || table == NULL)
		return;
	foreach(lc, columns)
	{
		const TkColumnMask *column = (const TkColumnMask *) lfirst(lc);

		tk_remember_entry(d, table, column->name, column->mask, true);
		if (!warns)
			tk_spare_kept_warning(d, relid, column->name);
	}
	if (has_subclass(relid))
		tk_name_memory_changes();
	tk_masks_change(relid);
}

void
tk_follow_kept_masks(const TkDefinition *d, const List *relids)
{
	if (relids == NIL)
		return;
	tk_name_memory_changes();
	tk_follow_hidden_names(d, tk_make_oid_set(list_copy(relids)));
}

/* Returns a TkColumnMask for each of these masks. */
static List *
list_given_masks(Jsonb *masks)
{
	List	   *columns = NIL;
	ListCell   *lc;

	foreach(lc, tk_list_option_names(masks))
	{
		TkColumnMask *column = tk_make_column_mask(0, tk_parse_mask(tk_get_option(masks, lfirst(lc))));

		column->name = lfirst(lc);
		columns = lappend(columns, column);
	}
	return columns;
}

void
tk_keep_given_masks(const TkDefinition *d, Oid relid, Jsonb *masks, bool warns)
{
	if (JB_ROOT_COUNT(masks) == 0)
		return;
	tk_keep_masks(d, relid, list_given_masks(masks), warns);
	tk_follow_kept_masks(d, list_make1_oid(relid));
}

List *
tk_list_kept_columns(const TkDefinition *d, const char *table, const List *columns)
{
	List	   *kept = NIL;
	const ListCell *lc;

	foreach(lc, columns)
	{
		if (tk_keeps_mask(d, table, lfirst(lc)))
			kept = lappend(kept, lfirst(lc));
	}
	return kept;
}

void
tk_forget_kept_masks(const TkDefinition *d, const char *table, const List *columns)
{
	List	   *kept = tk_list_kept_columns(d, table, columns);
	ListCell   *lc;

	foreach(lc, kept)
		tk_forget_entry(d, table, lfirst(lc));
	if (kept != NIL)
		tk_name_memory_changes();
}

/* A call may repeat all masks of a table.  So only a different mask counts as the user's choice. */
void
tk_note_chosen_masks(const TkDefinition *d, Oid relid, Jsonb *options)
{
	const char *table = tk_name_for_memory(relid);
	const char *what = psprintf("table %s of pipeline \"%s\"", tk_qualified_name(relid), d->name);
	ListCell   *lc;

	if (!tk_has_kept_masks(d))
		return;
	foreach(lc, tk_parse_table_options(tk_pick_option(options, "mask", "mask"), what)->masks)
	{
		const TkMask *chosen = (const TkMask *) lfirst(lc);

		if (!tk_keeps_mask(d, table, chosen->column) ||
			tk_masks_alike(tk_recall_entry(d, table, chosen->column)->mask, chosen))
			continue;
		tk_remember_entry(d, table, chosen->column, chosen, false);
		tk_name_memory_changes();
	}
}

void
tk_resume_kept_masks(const TkDefinition *d)
{
	List	   *keeping = NIL;
	ListCell   *each;
	ListCell   *lc;

	if (tk_rules_of(d) == NIL || !tk_has_hidden_names(d))
		return;
	foreach(each, tk_published_oids(d))
	{
		Oid			relid = lfirst_oid(each);
		const char *table = tk_name_for_memory(relid);
		List	   *kept = NIL;

		foreach(lc, tk_find_column_masks(d, relid, tk_load_table_entry(d, relid)))
		{
			TkColumnMask *column = (TkColumnMask *) lfirst(lc);
			const TkNameEntry *former = table != NULL ? tk_recall_entry(d, table, column->name) : NULL;

			if (column->origin != TK_BY_RULE || former == NULL || !tk_reveals(former->mask, column->mask))
				continue;
			column->mask = former->mask;
			kept = lappend(kept, column);
		}
		tk_keep_masks(d, relid, kept, true);
		if (kept != NIL)
			keeping = lappend_oid(keeping, relid);
	}
	tk_follow_kept_masks(d, keeping);
}

/*
 * Releases before 3.0 had a table's kept masks in its option mask, and marked them in pipeline_table.kept_hidden.  They
 * stay in that option, because the table's parents rely on them.  A mark is true if a warning names its column.
 */
static void
take_over_marks(const TkDefinition *d, Oid relid)
{
	const TkRow *row = tk_find_table_row(d->pipeline_id, relid);
	TkCell		no_marks = {.column = "kept_hidden",.isnull = true};
	Jsonb	   *marks;
	ListCell   *lc;

	if (row == NULL || tk_is_null(row, "kept_hidden") || !tk_update_row(row, TK_CELLS(no_marks)))
		return;
	marks = DatumGetJsonbP(tk_get_value(row, "kept_hidden"));
	foreach(lc, list_given_masks(tk_load_mask_option(d, relid)))
	{
		const JsonbValue *mark = tk_find_option(marks, ((const TkColumnMask *) lfirst(lc))->name);

		if (mark != NULL)
			tk_keep_masks(d, relid, list_make1(lfirst(lc)), mark->val.boolean && tk_has_kept_warning(d, relid));
	}
	tk_follow_kept_masks(d, list_make1_oid(relid));
}

void
tk_complete_name_memory(const TkDefinition *d)
{
	ListCell   *lc;

	tk_remember_all_names(d);
	foreach(lc, tk_tables_with_masks(d->pipeline_id))
		take_over_marks(d, lfirst_oid(lc));
}

/* No release before 3.0 has stored an original. */
static void
complete_older_memories(bool at_home)
{
	Privileged	saved;
	ListCell   *lc;

	if (IsBinaryUpgrade)
		return;
	tk_begin_section(&saved);
	foreach(lc, tk_load_definitions(at_home))
	{
		if (!tk_has_originals(lfirst(lc)))
			tk_complete_name_memory(lfirst(lc));
	}
	tk_end_section(&saved);
}

/* A restored pipeline follows swaps before resume(), and the old table may have had its masks from a relative. */
void
tk_remember_restored_names(const Node *stmt)
{
	ObjectType	type = IsA(stmt, DropStmt) ? ((const DropStmt *) stmt)->removeType :
	IsA(stmt, RenameStmt) ? ((const RenameStmt *) stmt)->renameType : OBJECT_TYPE;

	if (type == OBJECT_TABLE || type == OBJECT_SCHEMA || IsA(stmt, AlterObjectSchemaStmt) || IsA(stmt, DropOwnedStmt))
		complete_older_memories(false);
}

void
tk_remember_updated_names(void)
{
	complete_older_memories(true);
}
