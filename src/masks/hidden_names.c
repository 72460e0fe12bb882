/*
 * hidden_names.c
 *	  Once a pipeline has hidden a column's name, that name stays hidden until somebody reveals it.
 *
 *	SELECT kafka.set_table('shop', 'users', '{"mask": {"ssn": "omit"}}');
 *	CREATE TABLE customers AS TABLE users;		-- omits ssn too
 *
 * If neither a mask nor a rule decides on a column, tk_decide_masks() asks the pipeline's memory
 * (tables/name_reach.h).  So no hook has to see the table that comes.  This file keeps two things true:
 *
 * - The memory has each hidden name, with the strictest mask that the name has had (new_names.c).
 * - For each sent column, the memory alone would give the mask that the column has today.  Where that differs from the
 *   name's mask, the table has an entry of its own.  So a new hidden name changes no column that is sent, and a lost
 *   rule reveals none.  Entries go by the table's name, and so hold for a table that replaces it or returns.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "base/pg_compat.h"
#include "masks/hidden_names.h"
#include "masks/name_warnings.h"
#include "masks/new_names.h"
#include "masks/sent_columns.h"
#include "options/dated_options.h"
#include "options/option_values.h"
#include "own_catalog/handover.h"
#include "own_catalog/journal.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "pipelines/gate.h"
#include "publishing/touched.h"
#include "publishing/vacated.h"
#include "tables/sending.h"
#include "warnings/warnings.h"

typedef struct JudgedTable
{
	TkNamedTable named;
	List	   *columns;		/* of TkColumnMask */
} JudgedTable;

/* Leaves out the columns that aren't sent for another cause than a pipeline's wish to hide them. */
static JudgedTable *
judge_table(const TkDefinition *d, Oid relid)
{
	JudgedTable *table = palloc0(sizeof(JudgedTable));
	const TkTableEntry *entry;
	ListCell   *lc;

	table->named = tk_name_table(d, relid);
	entry = table->named.entry;
	foreach(lc, entry == NULL || !entry->outbox ? tk_decide_sent_columns(d, relid, entry) : NIL)
	{
		TkColumnMask *column = (TkColumnMask *) lfirst(lc);

		if (column->omitter != NULL && strcmp(column->omitter, "columns") == 0)
			column->origin = TK_BY_COLUMNS;
		else if (column->omitter != NULL || column->origin == TK_BY_MISSING_TYPE ||
				 (column->origin == TK_BY_GENERATED && !tk_options_of(d)->generated_columns))
			continue;
		table->columns = lappend(table->columns, column);
	}
	return table;
}

/* Returns the JudgedTables of those tables of a set that are sent. */
static List *
judge_tables(const TkDefinition *d, const List *relids)
{
	List	   *tables = NIL;
	ListCell   *lc;

	foreach(lc, tk_published_among(d, relids))
		tables = lappend(tables, judge_table(d, lfirst_oid(lc)));
	return tables;
}

/* Returns the TkColumnMasks of those columns on which this has decided. */
static List *
pick_columns(const List *columns, TkMaskOrigin origin)
{
	List	   *picked = NIL;
	const ListCell *lc;

	foreach(lc, columns)
	{
		if (((const TkColumnMask *) lfirst(lc))->origin == origin)
			picked = lappend(picked, lfirst(lc));
	}
	return picked;
}

/* Returns the TkColumnMasks of the columns for which the table itself keeps a mask.  It needn't be sent. */
static List *
list_kept_columns(const TkDefinition *d, Oid relid)
{
	const char *table = tk_has_kept_masks(d) ? tk_name_for_memory(relid) : NULL;
	List	   *columns = table != NULL ? tk_find_column_masks(d, relid, tk_load_table_entry(d, relid)) : NIL;
	ListCell   *lc;

	columns = pick_columns(columns, TK_BY_KEPT);
	foreach(lc, columns)
	{
		if (!tk_keeps_mask(d, table, ((const TkColumnMask *) lfirst(lc))->name))
			columns = foreach_delete_current(columns, lc);
	}
	return columns;
}

/* A table that isn't sent may have masks, and a child that is sent as its parent may have generated columns. */
static List *
add_names_of_unsent(List *news, const TkDefinition *d, const List *tables, Oid relid)
{
	const List *above = get_rel_relispartition(relid) || tk_parents_of(relid) == NIL ? NIL :
	tk_tables_above(list_make1_oid(relid));
	const List *kept = list_kept_columns(d, relid);
	const ListCell *lc;

	if (kept != NIL)
	{
		TkNamedTable table = tk_name_table(d, relid);

		news = tk_add_hidden_columns(news, &table, kept);
	}
	foreach(lc, tables)
	{
		const JudgedTable *table = (const JudgedTable *) lfirst(lc);

		if (tk_oid_set_has(above, table->named.relid))
			news = tk_add_unsent_generated(news, d, table->columns, relid);
	}
	return news;
}

/* Adds the TkNewNames of a set of tables.  tables: the JudgedTables of those that are sent. */
static List *
add_new_names(List *news, const TkDefinition *d, const List *relids, const List *tables)
{
	const ListCell *lc;

	foreach(lc, tables)
	{
		const JudgedTable *table = (const JudgedTable *) lfirst(lc);

		news = tk_add_hidden_columns(news, &table->named, table->columns);
		news = tk_add_unsent_generated(news, d, table->columns, table->named.relid);
	}
	foreach(lc, tk_oids_in_set(relids, tk_tables_with_masks(d->pipeline_id)))
		news = tk_add_masks_of_table(news, d, get_rel_name(lfirst_oid(lc)), tk_column_names(lfirst_oid(lc)),
									 tk_load_masks(d, list_make1_oid(lfirst_oid(lc))));
	foreach(lc, tk_oids_not_in_set(relids, tk_published_among(d, relids)))
		news = add_names_of_unsent(news, d, tables, lfirst_oid(lc));
	return news;
}

/*
 * A mask that comes before the rules always gets an entry, for tk_resume_kept_masks().  A kept mask only gets stricter.
 * known: the table's entry, or NULL.
 */
static bool
needs_entry(JudgedTable *table, const TkNameEntry *known, const TkColumnMask *column)
{
	if (known != NULL)
		return known->is_kept ? tk_is_stricter(column->mask, known->mask) : !tk_masks_alike(known->mask, column->mask);
	return (column->origin == TK_BY_MASK && tk_rules_of(table->named.d) != NIL) ||
		!tk_masks_alike(tk_find_mask_of_name(&table->named, column->name).mask, column->mask);
}

/*
 * Gives the table the entries that it needs, and returns whether it has stored any.  If a partition sends a newly
 * hidden name in clear under its own name, later partitions of its root do so too.  Each of the root's other leaves
 * then needs an entry of its own, because the readers of the memory don't see the root's entry yet.
 */
static bool
remember_table(JudgedTable *table, const List *news)
{
	const TkDefinition *d = table->named.d;
	const char *name = tk_name_for_memory(table->named.relid);
	const List *above = get_rel_relispartition(table->named.relid) ? table->named.names : NIL;
	bool		stored = false;
	const ListCell *each;
	const ListCell *lc;

	foreach(each, name != NULL ? table->columns : NIL)
	{
		const TkColumnMask *column = (const TkColumnMask *) lfirst(each);
		const TkNameEntry *known = tk_recall_entry(d, name, column->name);
		bool		is_fresh = above != NIL && column->origin != TK_BY_KEPT && tk_is_fresh_name(news, column->name);

		if (!is_fresh && !needs_entry(table, known, column))
			continue;
		tk_remember_entry(d, name, column->name, column->mask, known != NULL && known->is_kept);
		stored = true;
		foreach(lc, is_fresh && column->mask == NULL ? above : NIL)
			tk_remember_entry(d, ((const TkRuledName *) lfirst(lc))->qualified, column->name, NULL, false);
	}
	return stored;
}

static void
remember_tables(const List *tables, const List *news)
{
	bool		stored = false;
	const ListCell *lc;

	foreach(lc, tables)
		stored |= remember_table(lfirst(lc), news);
	if (stored)
		tk_name_memory_changes();
}

/* Notes the TkNewNames for tk_meet_concurrent_names(). */
static void
note_new_names(const TkDefinition *d, const List *news)
{
	MemoryContext caller = MemoryContextSwitchTo(CurTransactionContext);
	List	   *copy = NIL;
	const ListCell *lc;

	foreach(lc, news)
		copy = lappend(copy, tk_copy_new_name(lfirst(lc)));
	MemoryContextSwitchTo(caller);
	tk_note(TK_NOTE_HIDDEN_NAMES, InvalidOid, (Oid) d->pipeline_id, copy);
}

/* relids: a set.  news: TkNewNames of further tables.  Returns the JudgedTables of the set. */
static List *
remember_names(const TkDefinition *d, const List *relids, List *news)
{
	List	   *tables = judge_tables(d, relids);
	List	   *others = NIL;

	news = add_new_names(news, d, relids, tables);
	if (news != NIL)
	{
		others = judge_tables(d, tk_oids_not_in_set(tk_find_reached_tables(news), relids));
		tk_remember_new_names(d, news);
		note_new_names(d, news);
	}
	remember_tables(list_concat(others, tables), news);
	return tables;
}

static bool
has_option_columns(const TkDefinition *d, Oid relid)
{
	const TkTableEntry *entry = tk_load_table_entry(d, relid);

	return entry != NULL && entry->columns != NIL;
}

static bool
may_hide(const TkDefinition *d, const List *relids)
{
	return tk_goes_by_names(d) || tk_tables_with_masks(d->pipeline_id) != NIL ||
		tk_filter_tables(d, relids, has_option_columns) != NIL;
}

static bool
warn_of_names(const JudgedTable *table)
{
	return tk_warn_of_hidden_names(table->named.d, table->named.relid, pick_columns(table->columns, TK_BY_NAME));
}

/*
 * A table that has left gets the warning hidden_name again when it returns.  The warning kept_hidden waits until the
 * table is sent, or its partitions are.
 */
void
tk_follow_hidden_names(const TkDefinition *d, const List *relids)
{
	const ListCell *lc;

	if (!may_hide(d, relids))
		return;
	foreach(lc, remember_names(d, relids, NIL))
		(void) warn_of_names(lfirst(lc));
	foreach(lc, tk_oids_not_in_set(relids, tk_published_among(d, relids)))
		(void) tk_warn_of_hidden_names(d, lfirst_oid(lc), NIL);
	foreach(lc, relids)
	{
		const List *kept = list_kept_columns(d, lfirst_oid(lc));

		if (kept == NIL || tk_published_among(d, tk_tables_below(list_make1_oid(lfirst_oid(lc)))) != NIL)
			(void) tk_warn_of_kept_masks(d, lfirst_oid(lc), kept);
	}
}

void
tk_remember_all_names(const TkDefinition *d)
{
	List	   *relids = list_concat(tk_tables_below(tk_published_oids(d)), tk_tables_with_masks(d->pipeline_id));
	List	   *news = NIL;
	ListCell   *lc;

	foreach(lc, tk_list_vacated(d))
	{
		const TkVacated *vacated = (const TkVacated *) lfirst(lc);

		news = tk_add_masks_of_table(news, d, vacated->name, vacated->columns,
									 tk_make_table_entry(InvalidOid, vacated->options, d->name)->masks);
	}
	if (news != NIL || may_hide(d, relids))
		(void) remember_names(d, tk_make_oid_set(relids), news);
}

/* A relay that replaces a lost one can't tell which columns are new, except by the lost one's memory. */
void
tk_follow_secrets_option(const TkDefinition *d)
{
	bool		guesses = tk_options_of(d)->omit_secrets;
	List	   *present;

	if (guesses == tk_guesses_secrets(d))
		return;
	present = guesses && !tk_is_adopting() ? judge_tables(d, tk_published_oids(d)) : NIL;
	tk_remember_guessing(d, guesses);
	tk_name_memory_changes();
	remember_tables(present, NIL);
}

/* changes/ruled_names.c decides whether a kept mask must be kept under the new name too. */
void
tk_pass_on_names(const TkDefinition *d, Oid relid, const char *from)
{
	const char *to = tk_name_for_memory(relid);
	bool		stored = false;
	ListCell   *lc;

	foreach(lc, to != NULL && tk_has_hidden_names(d) ? tk_column_names(relid) : NIL)
	{
		const TkNameEntry *entry = tk_recall_entry(d, from, lfirst(lc));

		if (entry == NULL || tk_recall_entry(d, to, lfirst(lc)) != NULL)
			continue;
		tk_remember_entry(d, to, lfirst(lc), entry->mask, false);
		stored = true;
	}
	if (stored)
		tk_name_memory_changes();
}

static bool
is_lasting_table(Oid relid)
{
	FormData_pg_class form;

	return tk_read_class(relid, &form) && form.relpersistence != RELPERSISTENCE_TEMP &&
		(form.relkind == RELKIND_RELATION || form.relkind == RELKIND_PARTITIONED_TABLE);
}

/* A dropped pipeline has no options, so its memory alone says how a table's columns are sent. */
static JudgedTable *
recall_table(const TkDefinition *dropped, Oid relid)
{
	JudgedTable *table = palloc0(sizeof(JudgedTable));
	ListCell   *lc;

	table->named = tk_name_table(dropped, relid);
	table->columns = is_lasting_table(relid) ? tk_list_columns(relid) : NIL;
	foreach(lc, table->columns)
	{
		TkColumnMask *column = (TkColumnMask *) lfirst(lc);

		column->origin = TK_BY_NAME;
		column->mask = tk_find_mask_of_name(&table->named, column->name).mask;
	}
	return table;
}

/* The table's entry is needed even if the name has the same mask, because tk_resume_kept_masks() goes by it. */
static void
rename_for_dropped(const TkDefinition *d, Oid relid, const RenameStmt *stmt)
{
	TkNamedTable table = tk_name_table(d, relid);
	TkRecalledMask former = tk_find_mask_of_name(&table, stmt->subname);
	const TkMask *present = tk_find_mask_of_name(&table, stmt->newname).mask;
	TkColumnMask column = {.name = stmt->newname,.mask = former.mask,.origin = TK_BY_KEPT};
	List	   *others = NIL;
	List	   *news;
	ListCell   *lc;

	if (former.mask == NULL || !is_lasting_table(relid) || tk_name_for_memory(relid) == NULL)
		return;
	news = tk_add_hidden_columns(NIL, &table, list_make1(&column));
	foreach(lc, news != NIL ? list_delete_oid(tk_find_reached_tables(news), relid) : NIL)
		others = lappend(others, recall_table(d, lfirst_oid(lc)));
	tk_remember_new_names(d, news);
	remember_tables(others, NIL);
	tk_remember_entry(d, tk_name_for_memory(relid), stmt->newname,
					  tk_is_stricter(present, former.mask) ? present : former.mask, false);
	tk_name_memory_changes();
}

void
tk_rename_for_dropped_pipelines(const RenameStmt *stmt)
{
	Oid			relid = RangeVarGetRelid(stmt->relation, NoLock, true);
	ListCell   *each;
	ListCell   *lc;

	if (!OidIsValid(relid) || IsBinaryUpgrade)
		return;
	foreach(each, tk_list_remembering_pipelines())
	{
		TkDefinition dropped = {.name = lfirst(each),.raw_options = tk_no_options()};
		const TkRow *row = tk_find_row("pipeline", TK_CELLS(TK_CELL("name", tk_make_name(dropped.name))));
		Privileged	saved;

		if (row != NULL && !DatumGetBool(tk_get_value(row, "dropping")))
			continue;
		tk_begin_section(&saved);
		foreach(lc, tk_tables_below(list_make1_oid(relid)))
			rename_for_dropped(&dropped, lfirst_oid(lc), stmt);
		tk_end_section(&saved);
	}
}

/*
 * A table's mask has held for its relatives too.  But a relative's column stays hidden if that relative keeps a mask
 * for it, and an ancestor's column does if only its name hides it.
 */
void
tk_reveal_names(const TkDefinition *d, Oid relid, const List *columns)
{
	List	   *below = tk_tables_below(list_make1_oid(relid));
	List	   *sent;
	ListCell   *each;
	const ListCell *lc;

	if (columns == NIL || !tk_has_hidden_names(d))
		return;
	sent = tk_published_among(d, tk_tables_above_and_below(list_make1_oid(relid)));
	foreach(each, list_append_unique_oid(sent, relid))
	{
		Oid			table = lfirst_oid(each);
		const List *masks = tk_find_column_masks(d, table, tk_load_table_entry(d, table));
		const char *name = tk_name_for_memory(table);

		foreach(lc, name != NULL ? columns : NIL)
		{
			if (table != relid && tk_keeps_mask(d, name, lfirst(lc)))
				continue;
			if (tk_oid_set_has(below, table) || tk_column_by_name(masks, lfirst(lc))->origin == TK_BY_MASK)
				tk_remember_entry(d, name, lfirst(lc), NULL, false);
		}
	}
	tk_name_memory_changes();
}

/* The candidates are this transaction's tables, and those with a name that it has hidden. */
void
tk_meet_concurrent_names(void (*review) (const TkDefinition *, const List *))
{
	List	   *notes = tk_take_notes(TK_NOTE_HIDDEN_NAMES);
	List	   *followed = NIL;
	Privileged	saved;
	const ListCell *each;
	const ListCell *lc;

	foreach(lc, tk_list_notes(TK_NOTE_FOLLOWED))
		followed = lappend_oid(followed, ((const TkNote *) lfirst(lc))->relid);
	if ((notes == NIL && followed == NIL) || IsBinaryUpgrade || !tk_has_pipelines())
		return;
	tk_begin_section(&saved);
	foreach(each, tk_definitions_at_home())
	{
		const TkDefinition *d = (const TkDefinition *) lfirst(each);
		List	   *news = NIL;
		List	   *relids;

		if (!tk_has_hidden_names(d))
			continue;
		foreach(lc, notes)
		{
			if (((const TkNote *) lfirst(lc))->other == (Oid) d->pipeline_id)
				news = list_concat(news, ((const TkNote *) lfirst(lc))->payload);
		}
		relids = list_concat_copy(followed, news != NIL ? tk_find_reached_tables(news) : NIL);
		foreach(lc, judge_tables(d, tk_make_oid_set(relids)))
		{
			if (warn_of_names(lfirst(lc)))
				review(d, list_make1_oid(((const JudgedTable *) lfirst(lc))->named.relid));
		}
	}
	tk_end_section(&saved);
}
