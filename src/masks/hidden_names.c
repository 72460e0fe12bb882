/*
 * hidden_names.c
 *	  Once a pipeline has hidden a column's name, that name stays hidden until somebody reveals it.
 *
 *	SELECT kafka.set_table('shop', 'users', '{"mask": {"ssn": "omit"}}');
 *	CREATE TABLE users_backup AS TABLE users;		-- omits ssn too
 *
 * If neither a mask nor a rule decides on a column, tk_decide_masks() asks the pipeline's memory
 * (tables/name_memory.h).  So no hook has to see the table that comes.  This file keeps two things true:
 *
 * - The memory has each hidden name, with the strictest mask that the name has had.
 * - For each sent column, the memory alone would give the mask that the column has today.  Where that differs from the
 *   name's mask, the table has an entry of its own.  So a new hidden name changes no column that is sent, and a lost
 *   rule reveals none.  Entries go by the table's name, and so hold for a table that replaces it or returns.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "base/pg_compat.h"
#include "masks/column_events.h"
#include "masks/hidden_names.h"
#include "masks/masked_relatives.h"
#include "masks/sent_columns.h"
#include "options/dated_options.h"
#include "own_catalog/journal.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "own_catalog/relay_copies.h"
#include "pipelines/gate.h"
#include "publishing/touched.h"
#include "tables/column_masks.h"
#include "tables/generated_columns.h"
#include "tables/name_memory.h"
#include "tables/sending.h"
#include "tables/table_key.h"
#include "warnings/proposals.h"
#include "warnings/warnings.h"

#define HIDDEN_NAME TK_WARNING_BIT(TK_WARNING_HIDDEN_NAME)

typedef struct JudgedTable
{
	Oid			relid;
	List	   *names;			/* of TkRuledName: the table and its ancestors */
	List	   *columns;		/* of TkColumnMask */
} JudgedTable;

static const TkMask omit = {.kind = TK_MASK_OMIT};

static const char *
name_table(Oid relid)
{
	const List *names = tk_list_ruled_names(list_make1_oid(relid));

	return names != NIL ? ((const TkRuledName *) linitial(names))->qualified : NULL;
}

/* Leaves out the columns that aren't sent for another cause than a pipeline's wish to hide them. */
static JudgedTable *
judge_table(const TkDefinition *d, Oid relid)
{
	const TkTableEntry *entry = tk_load_table_entry(d, relid);
	JudgedTable *table = palloc0(sizeof(JudgedTable));
	ListCell   *lc;

	table->relid = relid;
	table->names = tk_list_ruled_names(tk_tables_above(list_make1_oid(relid)));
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

/* Returns the set of relations with a column of these folded names.  A scan beats asking each table. */
static List *
find_tables_with(const List *columns)
{
	static TkStatement find = {
		"SELECT DISTINCT attrelid FROM pg_catalog.pg_attribute "
		"WHERE pg_catalog.lower(attname COLLATE pg_catalog.\"C\") = ANY ($1)",
		1, {TEXTARRAYOID}, NULL
	};
	Datum		names = PointerGetDatum(strlist_to_textarray(unconstify(List *, columns)));

	(void) tk_execute(&find, &names, NULL, false);
	return tk_result_oids();
}

/* Adds the mask to a list of TkColumnMask, unless the list or the memory has one as strict for this name. */
static List *
add_if_stricter(const TkDefinition *d, List *news, const char *column, const TkMask *mask)
{
	char	   *name = tk_fold_name(column);
	TkColumnMask *known = unconstify(TkColumnMask *, tk_column_by_name(news, name));
	const TkMask *strictest = known->mask;

	if (strictest == NULL)
		(void) tk_recall_mask(d, TK_ANY_TABLE, name, &strictest);
	if (!tk_is_stricter(mask, strictest))
		return news;
	if (known->mask == NULL)
	{
		known = tk_make_column_mask(0, NULL);
		known->name = name;
		news = lappend(news, known);
	}
	known->mask = mask;
	return news;
}

/*
 * Is an input of a generated column hidden?  The inputs are columns of a sent table, or of its child.  A column that
 * only the child has is hidden if its name is.
 */
static bool
has_hidden_input(const TkDefinition *d, const List *news, const JudgedTable *table, const List *inputs)
{
	const ListCell *lc;

	foreach(lc, inputs)
	{
		const TkColumnMask *sent = tk_column_by_name(table->columns, lfirst(lc));

		if (sent->number != 0 ? sent->mask != NULL :
			tk_is_hidden_name(d, lfirst(lc)) || tk_column_by_name(news, tk_fold_name(lfirst(lc)))->mask != NULL)
			return true;
	}
	return false;
}

/* Returns a TkUnpublishedColumn for each generated column of a table, also for those that a relay's copy lacks. */
static List *
list_generated(Oid relid)
{
	List	   *columns = tk_list_uncopied_generated(relid);
	ListCell   *each;
	ListCell   *lc;

	foreach(each, tk_list_generated_columns(relid))
	{
		const TkGeneratedColumn *generated = (const TkGeneratedColumn *) lfirst(each);
		TkUnpublishedColumn *column = palloc0(sizeof(TkUnpublishedColumn));

		/* The table isn't locked, and may be gone. */
		column->name = get_attname(relid, generated->number, true);
		foreach(lc, generated->inputs)
		{
			char	   *input = get_attname(relid, (AttrNumber) lfirst_int(lc), true);

			if (input != NULL)
				column->inputs = lappend(column->inputs, input);
		}
		if (column->name != NULL)
			columns = lappend(columns, column);
	}
	return columns;
}

/*
 * A backup table has a generated column as an ordinary one, even if no record has that column.  So each counts with its
 * own mask, or as omitted if an input is hidden.  relid: the sent table, or a table that inherits from it.
 */
static List *
add_unsent_generated(const TkDefinition *d, List *news, const JudgedTable *table, Oid relid)
{
	List	   *columns = NIL;
	List	   *derived = NIL;
	TkMaskSources sources;
	ListCell   *lc;

	foreach(lc, table->columns != NIL ? list_generated(relid) : NIL)
	{
		const TkUnpublishedColumn *generated = (const TkUnpublishedColumn *) lfirst(lc);
		TkColumnMask *column;

		if (tk_column_by_name(table->columns, generated->name)->number != 0)
			continue;
		column = tk_make_column_mask(0, NULL);
		column->name = pstrdup(generated->name);
		columns = lappend(columns, column);
		if (has_hidden_input(d, news, table, generated->inputs))
			derived = lappend(derived, column);
	}
	if (columns == NIL)
		return news;
	sources = tk_load_mask_sources(d, relid, tk_load_table_entry(d, relid));
	foreach(lc, tk_decide_masks(&sources, columns))
	{
		const TkColumnMask *column = (const TkColumnMask *) lfirst(lc);

		if (column->mask != NULL && column->origin != TK_BY_NAME)
			news = add_if_stricter(d, news, column->name, column->mask);
		else if (list_member_ptr(derived, column))
			news = add_if_stricter(d, news, column->name, &omit);
	}
	return news;
}

/* Adds the generated columns of the children in a set that have no topic of their own.  Partitions have none to add. */
static List *
add_generated_of_children(const TkDefinition *d, List *news, const List *tables, const List *relids)
{
	const ListCell *each;
	const ListCell *lc;

	foreach(each, tk_oids_not_in_set(relids, tk_published_among(d, relids)))
	{
		Oid			child = lfirst_oid(each);
		const List *above;

		if (get_rel_relispartition(child) || tk_parents_of(child) == NIL)
			continue;
		above = tk_tables_above(list_make1_oid(child));
		foreach(lc, tables)
		{
			if (tk_oid_set_has(above, ((const JudgedTable *) lfirst(lc))->relid))
				news = add_unsent_generated(d, news, lfirst(lc), child);
		}
	}
	return news;
}

static List *
find_new_names(const TkDefinition *d, const List *tables, const List *masks)
{
	List	   *news = NIL;
	const ListCell *each;
	const ListCell *lc;

	foreach(lc, masks)
		news = add_if_stricter(d, news, tk_from_utf8(((const TkMask *) lfirst(lc))->column), lfirst(lc));
	foreach(each, tables)
	{
		foreach(lc, ((const JudgedTable *) lfirst(each))->columns)
		{
			const TkColumnMask *column = (const TkColumnMask *) lfirst(lc);

			if (column->mask != NULL)
				news = add_if_stricter(d, news, column->name, column->mask);
		}
		news = add_unsent_generated(d, news, lfirst(each), ((const JudgedTable *) lfirst(each))->relid);
	}
	return news;
}

/* A mask that comes before the rules always gets an entry, for tk_resume_kept_masks(). */
static bool
needs_entry(const TkDefinition *d, const JudgedTable *table, const char *name, const TkColumnMask *column)
{
	const TkMask *known;

	if (!tk_is_hidden_name(d, column->name))
		return false;
	if (tk_recall_mask(d, name, column->name, &known))
		return !tk_masks_alike(known, column->mask);
	return (column->origin == TK_BY_MASK && tk_rules_of(d) != NIL) ||
		!tk_masks_alike(tk_find_mask_of_name(d, table->relid, table->names, column->name), column->mask);
}

/*
 * Returns whether it has stored any entry.  fresh: the folded names that weren't hidden until now.  If a partition
 * sends one of them in clear under its own name, later partitions of its root do so too.
 */
static bool
remember_table(const TkDefinition *d, const JudgedTable *table, const List *fresh)
{
	const char *name = name_table(table->relid);
	bool		stored = false;
	const ListCell *each;
	const ListCell *lc;

	foreach(each, name != NULL ? table->columns : NIL)
	{
		const TkColumnMask *column = (const TkColumnMask *) lfirst(each);
		bool		is_fresh = fresh != NIL && tk_has_column(fresh, tk_fold_name(column->name));

		/* The cache lacks the entries that this pass has given to a root, so each of its leaves gets its own. */
		if (!needs_entry(d, table, name, column) && !(is_fresh && list_length(table->names) > 1))
			continue;
		tk_remember_mask(d, name, column->name, column->mask);
		stored = true;
		foreach(lc, is_fresh && column->mask == NULL && get_rel_relispartition(table->relid) ? table->names : NIL)
			tk_remember_mask(d, ((const TkRuledName *) lfirst(lc))->qualified, column->name, NULL);
	}
	return stored;
}

static void
note_new_names(const TkDefinition *d, const List *names)
{
	MemoryContext caller = MemoryContextSwitchTo(CurTransactionContext);
	List	   *copy = NIL;
	const ListCell *lc;

	foreach(lc, names)
		copy = lappend(copy, pstrdup(lfirst(lc)));
	MemoryContextSwitchTo(caller);
	tk_note(TK_NOTE_HIDDEN_NAMES, InvalidOid, (Oid) d->pipeline_id, copy);
}

/* relids: a set.  masks: further TkMasks, whose tables may be gone.  Returns the JudgedTables of the set. */
static List *
remember_names(const TkDefinition *d, const List *relids, const List *masks)
{
	List	   *tables = judge_tables(d, relids);
	List	   *news = add_generated_of_children(d, find_new_names(d, tables, masks), tables, relids);
	List	   *others = NIL;
	List	   *names = NIL;
	List	   *fresh = NIL;
	bool		stored = false;
	ListCell   *lc;

	foreach(lc, news)
	{
		names = lappend(names, ((TkColumnMask *) lfirst(lc))->name);
		if (!tk_is_hidden_name(d, llast(names)))
			fresh = lappend(fresh, llast(names));
	}
	if (news != NIL)
	{
		others = judge_tables(d, tk_oids_not_in_set(find_tables_with(names), relids));
		foreach(lc, news)
			tk_remember_mask(d, TK_ANY_TABLE, ((TkColumnMask *) lfirst(lc))->name, ((TkColumnMask *) lfirst(lc))->mask);
		tk_name_memory_changes();
		note_new_names(d, names);
	}
	foreach(lc, list_concat(others, tables))
		stored |= remember_table(d, lfirst(lc), fresh);
	if (stored)
		tk_name_memory_changes();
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
	return tk_rules_of(d) != NIL || tk_has_hidden_names(d) || tk_tables_with_masks(d->pipeline_id) != NIL ||
		tk_filter_tables(d, relids, has_option_columns) != NIL;
}

/* Makes the stored events of a table these columns (char *). */
static void
replace_events(const TkDefinition *d, Oid relid, const char *event, const List *columns)
{
	const ListCell *lc;

	(void) tk_take_column_events(d, relid, event);
	foreach(lc, columns)
		tk_store_column_event(d, relid, event, lfirst(lc));
}

/*
 * Keeps the warning hidden_name up to date, and returns whether it has a new column.  A user who dismisses the warning
 * wants its columns to stay hidden, so the hint of a later warning doesn't reveal them.
 */
static bool
warn_of_names(const TkDefinition *d, const JudgedTable *table)
{
	TkWarning	warning = {.kind = TK_WARNING_HIDDEN_NAME,.table = table->relid,.has_whole_hint = true};
	const List *seen = tk_list_column_events(d, table->relid, TK_HIDDEN_BY_NAME);
	const List *warned = seen != NIL && tk_has_caused_warning(d, table->relid, HIDDEN_NAME) ?
	tk_list_column_events(d, table->relid, TK_WARNED_OF_NAME) : NIL;
	List	   *hidden = NIL;
	List	   *named = NIL;
	bool		is_news = false;
	const ListCell *lc;

	foreach(lc, table->columns)
	{
		const TkColumnMask *column = (const TkColumnMask *) lfirst(lc);

		if (column->origin != TK_BY_NAME)
			continue;
		hidden = lappend(hidden, column->name);
		is_news |= !tk_has_column(seen, column->name);
		if (!tk_has_column(seen, column->name) || tk_has_column(warned, column->name))
			named = lappend(named, column->name);
	}
	if (!is_news && list_length(hidden) == list_length(seen))
		return false;
	replace_events(d, table->relid, TK_HIDDEN_BY_NAME, hidden);
	replace_events(d, table->relid, TK_WARNED_OF_NAME, named);
	if (named == NIL)
	{
		tk_withdraw_warnings(d, table->relid, HIDDEN_NAME, NIL);
		return false;
	}
	warning.reason = psprintf("table %s is sent with a mask for column \"%s\"%s, because the pipeline has hidden %s",
							  tk_qualified_name(table->relid), (char *) linitial(named),
							  list_length(named) > 1 ? psprintf(" and %d more", list_length(named) - 1) : "",
							  list_length(named) > 1 ? "these names before" : "that name before");
	warning.hint = psprintf("Dismiss this warning if the values are to stay hidden. To reveal them, %s.",
							tk_propose_unmasking(d, table->relid, named));
	if (is_news)
		tk_warn(d, &warning);
	else
		(void) tk_store_warning(d, &warning);
	return is_news;
}

void
tk_follow_hidden_names(const TkDefinition *d, const List *relids)
{
	ListCell   *lc;

	if (!may_hide(d, relids))
		return;
	foreach(lc, remember_names(d, relids, tk_load_masks(d, relids)))
		(void) warn_of_names(d, lfirst(lc));

	/* A table that has left gets the warning again when it returns. */
	foreach(lc, tk_oids_not_in_set(relids, tk_published_among(d, relids)))
		replace_events(d, lfirst_oid(lc), TK_HIDDEN_BY_NAME, NIL);
}

void
tk_remember_all_names(const TkDefinition *d)
{
	List	   *relids = tk_tables_below(tk_published_oids(d));
	List	   *masks = tk_load_masks(d, tk_tables_with_masks(d->pipeline_id));
	ListCell   *lc;

	foreach(lc, tk_find_rows("vacated_name", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id))))
		masks = list_concat(masks, tk_make_table_entry(InvalidOid, DatumGetJsonbP(tk_get_value(lfirst(lc), "options")),
													   d->name)->masks);
	if (masks != NIL || may_hide(d, relids))
		(void) remember_names(d, relids, masks);
}

void
tk_resume_kept_masks(const TkDefinition *d)
{
	ListCell   *each;
	ListCell   *lc;

	foreach(each, tk_rules_of(d) != NIL && tk_has_hidden_names(d) ? judge_tables(d, tk_published_oids(d)) : NIL)
	{
		const JudgedTable *table = (const JudgedTable *) lfirst(each);
		const char *name = name_table(table->relid);
		List	   *kept = NIL;

		foreach(lc, name != NULL ? table->columns : NIL)
		{
			TkColumnMask *column = (TkColumnMask *) lfirst(lc);
			const TkMask *former;

			if (column->origin != TK_BY_RULE || !tk_recall_mask(d, name, column->name, &former) ||
				!tk_reveals(former, column->mask))
				continue;
			column->mask = former;
			kept = lappend(kept, column);
		}
		tk_keep_masks(d, table->relid, kept, true);
	}
}

void
tk_pass_on_names(const TkDefinition *d, Oid relid, const char *from)
{
	const char *to = name_table(relid);
	bool		stored = false;
	ListCell   *lc;

	foreach(lc, to != NULL && tk_has_hidden_names(d) ? tk_column_names(relid) : NIL)
	{
		const TkMask *mask;
		const TkMask *known;

		if (!tk_recall_mask(d, from, lfirst(lc), &mask) || tk_recall_mask(d, to, lfirst(lc), &known))
			continue;
		tk_remember_mask(d, to, lfirst(lc), mask);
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

static const TkMask *
recall_column(const TkDefinition *d, Oid relid, const char *column)
{
	return tk_find_mask_of_name(d, relid, tk_list_ruled_names(tk_tables_above(list_make1_oid(relid))), column);
}

/* Hides a name, or makes its mask stricter.  The present columns of that name get entries, and so stay as they are. */
static void
hide_name_of_dropped(const TkDefinition *d, const char *name, const TkMask *mask)
{
	ListCell   *each;
	ListCell   *lc;

	foreach(each, find_tables_with(list_make1(unconstify(char *, name))))
	{
		Oid			relid = lfirst_oid(each);
		const char *table = is_lasting_table(relid) ? name_table(relid) : NULL;

		foreach(lc, table != NULL ? tk_column_names(relid) : NIL)
		{
			if (strcmp(tk_fold_name(lfirst(lc)), name) == 0)
				tk_remember_mask(d, table, lfirst(lc), recall_column(d, relid, lfirst(lc)));
		}
	}
	tk_remember_mask(d, TK_ANY_TABLE, name, mask);
	tk_name_memory_changes();
}

/* The table's entry is needed even if the name has the same mask, because tk_resume_kept_masks() goes by it. */
static void
rename_for_dropped(const TkDefinition *d, Oid relid, const RenameStmt *stmt)
{
	const TkMask *mask = recall_column(d, relid, stmt->subname);
	const TkMask *present;

	if (mask == NULL || !is_lasting_table(relid) || name_table(relid) == NULL)
		return;
	if (add_if_stricter(d, NIL, stmt->newname, mask) != NIL)
		hide_name_of_dropped(d, tk_fold_name(stmt->newname), mask);
	present = recall_column(d, relid, stmt->newname);
	tk_remember_mask(d, name_table(relid), stmt->newname, tk_is_stricter(present, mask) ? present : mask);
}

void
tk_rename_for_dropped_pipelines(const RenameStmt *stmt)
{
	Oid			relid = RangeVarGetRelid(stmt->relation, NoLock, true);
	ListCell   *each;
	ListCell   *lc;

	if (!OidIsValid(relid) || IsBinaryUpgrade)
		return;
	foreach(each, tk_list_pipelines_hiding(stmt->subname))
	{
		TkDefinition dropped = {.name = lfirst(each)};
		const TkRow *row = tk_find_row("pipeline", TK_CELLS(TK_CELL("name", tk_make_name(dropped.name))));
		Privileged	saved;

		if (row != NULL && !DatumGetBool(tk_get_value(row, "dropping")))
			continue;
		tk_begin_section(&saved);
		foreach(lc, tk_tables_below(list_make1_oid(relid)))
			rename_for_dropped(&dropped, lfirst_oid(lc), stmt);
		tk_name_memory_changes();
		tk_end_section(&saved);
	}
}

/* A table's mask has held for its relatives too.  One of its ancestors that only the name hides stays hidden. */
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
		const char *name = name_table(table);

		foreach(lc, name != NULL ? columns : NIL)
		{
			if (tk_is_hidden_name(d, lfirst(lc)) &&
				(tk_oid_set_has(below, table) || tk_column_by_name(masks, lfirst(lc))->origin == TK_BY_MASK))
				tk_remember_mask(d, name, lfirst(lc), NULL);
		}
	}
	tk_name_memory_changes();
}

static void
remember_first_names(bool at_home)
{
	Privileged	saved;
	ListCell   *lc;

	if (IsBinaryUpgrade)
		return;
	tk_begin_section(&saved);
	foreach(lc, tk_load_definitions(at_home))
	{
		if (!tk_has_hidden_names(lfirst(lc)))
			tk_remember_all_names(lfirst(lc));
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
		remember_first_names(false);
}

void
tk_remember_updated_names(void)
{
	remember_first_names(true);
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
		List	   *names = NIL;
		List	   *relids;

		if (!tk_has_hidden_names(d))
			continue;
		foreach(lc, notes)
		{
			if (((const TkNote *) lfirst(lc))->other == (Oid) d->pipeline_id)
				names = list_concat(names, ((const TkNote *) lfirst(lc))->payload);
		}
		relids = list_concat_copy(followed, names != NIL ? find_tables_with(names) : NIL);
		foreach(lc, judge_tables(d, tk_make_oid_set(relids)))
		{
			if (warn_of_names(d, lfirst(lc)))
				review(d, list_make1_oid(((const JudgedTable *) lfirst(lc))->relid));
		}
	}
	tk_end_section(&saved);
}
