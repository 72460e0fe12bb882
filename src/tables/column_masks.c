/*
 * column_masks.c
 *	  Decides the mask of each column of a table, for the worker and for sessions.
 *
 * tk_decide_masks() is the only function that knows the precedence: the options columns, mask and column_rules, and
 * then the hidden names.  A kept mask is the least that a column gets from these.  It runs when a table is described,
 * and never for a row.  Its callers differ only in their sources: sessions take today's catalog, decode/masks.c also
 * that of a change's time, and changes/ruled_names.c the names from before a command.
 *
 * A publication decides whether the rows of a partition come under its own name or under that of its root.  A rule for
 * public.users.email must hold in both cases, so rules know a table by the names of its ancestors too.
 */
#include "postgres.h"

#include "catalog/pg_class.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "base/pg_compat.h"
#include "options/dated_options.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "own_catalog/relay_copies.h"
#include "tables/column_masks.h"
#include "tables/generated_columns.h"
#include "tables/table_key.h"
#include "tables/types.h"

static const TkColumnMask no_column = {.origin = TK_BY_DEFAULT};
static const TkMask omit = {.kind = TK_MASK_OMIT};

List *
tk_list_columns(Oid relid)
{
	Relation	rel = RelationIdGetRelation(relid);
	List	   *columns = NIL;

	if (!RelationIsValid(rel))
		return NIL;
	for (int i = 0; i < RelationGetNumberOfAttributes(rel); i++)
	{
		Form_pg_attribute attribute = TupleDescAttr(RelationGetDescr(rel), i);
		TkColumnMask *column;

		if (attribute->attisdropped)
			continue;
		column = palloc0(sizeof(TkColumnMask));
		column->number = attribute->attnum;
		column->name = pstrdup(NameStr(attribute->attname));
		columns = lappend(columns, column);
	}
	RelationClose(rel);
	return columns;
}

/*
 * The first mask counts.  With rules, DDL gives masks to relatives, and a new one must not reveal what another one has
 * hidden.  So then the strictest of the relatives' masks counts.
 */
static const TkMask *
find_given_mask(const TkMaskSources *sources, const char *name)
{
	const TkMask *found = NULL;
	const ListCell *lc;

	foreach(lc, sources->masks)
	{
		const TkMask *mask = (const TkMask *) lfirst(lc);

		if (strcmp(mask->column, name) != 0)
			continue;
		if (sources->rules == NIL || foreach_current_index(lc) < sources->own_masks || mask->kind == TK_MASK_OMIT)
			return mask;
		if (tk_is_stricter(mask, found))
			found = mask;
	}
	return found;
}

static void
apply_table_options(const TkMaskSources *sources, TkColumnMask *column)
{
	column->mask = &omit;
	if (tk_has_missing_type(sources->relid, column->number))
		column->origin = TK_BY_MISSING_TYPE;
	else if (tk_is_unlisted(sources->d, sources->listing, column->name))
		column->origin = TK_BY_COLUMNS;
	else
	{
		column->mask = sources->masks != NIL ? find_given_mask(sources, tk_copy_name(column->name)) : NULL;
		column->origin = column->mask != NULL ? TK_BY_MASK : TK_BY_DEFAULT;
	}
}

/* A rule that allows all columns of a parent doesn't allow those that only its child has. */
static bool
has_column(Oid ancestor, Oid relid, const TkColumnMask *column)
{
	const char *name;

	if (ancestor == relid)
		return true;
	name = get_attname(relid, column->number, true);
	return name != NULL && get_attnum(ancestor, name) > 0;
}

static void
apply_rule(const TkMaskSources *sources, int index, const TkRuledName *name, List *columns)
{
	const TkColumnRule *rule = list_nth(sources->rules, index);
	ListCell   *lc;

	if (!tk_rule_may_match(rule, name->qualified))
		return;
	foreach(lc, columns)
	{
		TkColumnMask *column = (TkColumnMask *) lfirst(lc);

		if (column->origin != TK_BY_DEFAULT || !tk_rule_matches(rule, name->qualified, column->name) ||
			(rule->mask == NULL && !has_column(name->relid, sources->relid, column)))
			continue;
		column->mask = rule->mask;
		column->origin = TK_BY_RULE;
		column->rule = rule;
		column->rule_number = index + 1;
	}
}

static bool
is_generated(Oid relid, const TkColumnMask *column)
{
	ListCell   *lc;

	foreach(lc, tk_list_generated_columns(relid))
	{
		if (((const TkGeneratedColumn *) lfirst(lc))->number == column->number)
			return true;
	}
	return false;
}

/*
 * A generated column shows only what its inputs have, so these decide on it.  A column that the publications leave out
 * needs no mask, but an earlier change may still have it.
 */
static void
apply_hidden_name(const TkMaskSources *sources, TkNamedTable *table, TkColumnMask *column)
{
	const TkTableEntry *listing = sources->listing;
	TkRecalledMask recalled;

	if (column->origin != TK_BY_DEFAULT || sources->is_fixed ||
		(sources->is_current && listing != NULL && listing->columns != NIL &&
		 tk_has_column(listing->columns, column->name) == listing->except))
		return;
	recalled = tk_find_mask_of_name(table, column->name);
	if (recalled.mask == NULL || is_generated(sources->relid, column))
		return;
	column->mask = recalled.mask;
	column->is_guess = recalled.is_guess;
	column->origin = TK_BY_NAME;
}

/* Returns the mask that the column gets at least, or NULL.  Fixed sources treat those of hidden names alike. */
static const TkMask *
find_least_mask(const TkMaskSources *sources, const TkNamedTable *table, const TkColumnMask *column)
{
	return sources->is_fixed ? tk_find_mask(sources->named, tk_copy_name(column->name)) :
		tk_find_kept_mask(table, column->name);
}

/* A relay's successor and releases before 3.0 store a kept mask in the option too, where it must not beat a rule. */
static void
set_aside_kept_mask(const TkNamedTable *table, TkColumnMask *column)
{
	if (column->origin != TK_BY_MASK || !tk_masks_alike(tk_find_kept_mask(table, column->name), column->mask))
		return;
	column->mask = NULL;
	column->origin = TK_BY_DEFAULT;
}

static void
apply_kept_mask(const TkMaskSources *sources, const TkNamedTable *table, TkColumnMask *column)
{
	const TkMask *least = column->origin >= TK_BY_MASK ? find_least_mask(sources, table, column) : NULL;

	if (!tk_is_stricter(least, column->mask))
		return;
	column->mask = least;
	column->origin = TK_BY_KEPT;
	column->rule = NULL;
	column->rule_number = 0;
}

/* Does the option "columns", or the column list of a user's publication, name the column as one that is sent? */
static bool
is_chosen(const TkMaskSources *sources, const TkColumnMask *column, bool without_list)
{
	const TkTableEntry *listing = sources->listing;
	const int2vector *list;

	if (listing != NULL && listing->columns != NIL)
		return tk_has_column(listing->columns, column->name) ? !listing->except : listing->except && without_list;
	list = sources->d->publication != NULL ? tk_column_list(sources->relid, sources->d->publication_oid) : NULL;
	for (int i = 0; list != NULL && i < list->dim1; i++)
	{
		if (list->values[i] == column->number)
			return true;
	}
	return list == NULL && without_list;
}

static bool
has_hidden_input(const TkMaskSources *sources, const TkGeneratedColumn *generated, const List *columns)
{
	const ListCell *lc;

	foreach(lc, generated->inputs)
	{
		const TkColumnMask *input = tk_column_by_number(columns, lfirst_int(lc));

		if (input->number > 0 && (input->mask != NULL || !is_chosen(sources, input, true)))
			return true;
	}
	return false;
}

/*
 * lower(email) shows what the mask of email hides.  So such a column is omitted, unless the user has given it a mask or
 * has listed it.  A rule with "none" doesn't count, because it is usually meant for all remaining columns.
 */
static bool
must_omit(const TkMaskSources *sources, const TkGeneratedColumn *generated, const TkColumnMask *column,
		  const List *columns)
{
	const TkPipelineOptions *options = tk_options_of(sources->d);

	if (!options->generated_columns)
		return generated->is_copied;
	return !options->sends_any_generated && column->mask == NULL && !is_chosen(sources, column, false) &&
		has_hidden_input(sources, generated, columns);
}

/* An outbox sends only the columns that its options name. */
static void
omit_generated_columns(const TkMaskSources *sources, List *columns)
{
	ListCell   *lc;

	if (sources->listing != NULL && sources->listing->outbox)
		return;
	foreach(lc, tk_list_generated_columns(sources->relid))
	{
		const TkGeneratedColumn *generated = (const TkGeneratedColumn *) lfirst(lc);
		TkColumnMask *column = unconstify(TkColumnMask *, tk_column_by_number(columns, generated->number));

		if (column->number == 0 || !must_omit(sources, generated, column, columns))
			continue;
		column->mask = &omit;
		column->origin = TK_BY_GENERATED;
	}
}

/* The rules are the outer loop, because PostgreSQL keeps only 32 compiled expressions. */
List *
tk_decide_masks(const TkMaskSources *sources, List *columns)
{
	TkNamedTable table = {.d = sources->d,.relid = sources->relid,.names = sources->names,.entry = sources->listing};
	const ListCell *lc;

	table.former_columns = sources->former_columns;
	foreach(lc, columns)
	{
		apply_table_options(sources, lfirst(lc));
		if (!sources->is_fixed)
			set_aside_kept_mask(&table, lfirst(lc));
	}
	for (int i = 0; i < list_length(sources->rules); i++)
	{
		foreach(lc, sources->names)
			apply_rule(sources, i, lfirst(lc), columns);
	}
	foreach(lc, sources->names != NIL ? columns : NIL)
	{
		apply_kept_mask(sources, &table, lfirst(lc));
		apply_hidden_name(sources, &table, lfirst(lc));
	}
	omit_generated_columns(sources, columns);
	return columns;
}

bool
tk_goes_by_names(const TkDefinition *d)
{
	return tk_rules_of(d) != NIL || tk_has_hidden_names(d);
}

bool
tk_spares_hidden_key(const List *rules, const List *columns)
{
	const ListCell *lc;

	foreach(lc, columns)
	{
		TkMaskOrigin origin = ((const TkColumnMask *) lfirst(lc))->origin;

		if (origin == TK_BY_NAME || origin == TK_BY_KEPT)
			return true;
	}
	return rules != NIL;
}

List *
tk_list_ruled_names(const List *relids)
{
	List	   *names = NIL;
	const ListCell *lc;

	foreach(lc, relids)
	{
		TkRuledName *name = palloc(sizeof(TkRuledName));
		const char *table = get_rel_name(lfirst_oid(lc));

		name->relid = lfirst_oid(lc);
		name->schema = get_namespace_name(get_rel_namespace(name->relid));
		if (table == NULL || name->schema == NULL)
			continue;
		name->qualified = psprintf("%s.%s", name->schema, table);
		names = lappend(names, name);
	}
	return names;
}

const char *
tk_name_for_memory(Oid relid)
{
	const List *names = tk_list_ruled_names(list_make1_oid(relid));

	return names != NIL ? ((const TkRuledName *) linitial(names))->qualified : NULL;
}

TkNamedTable
tk_name_table(const TkDefinition *d, Oid relid)
{
	TkNamedTable table = {.d = d,.relid = relid,.names = tk_list_ruled_names(tk_tables_above(list_make1_oid(relid)))};

	table.entry = d->pipeline_id != 0 ? tk_load_table_entry(d, relid) : NULL;
	return table;
}

const List *
tk_rules_of(const TkDefinition *d)
{
	return tk_has_option(d->raw_options, "column_rules") ? tk_options_of(d)->column_rules : NIL;
}

List *
tk_load_masks(const TkDefinition *d, const List *relids)
{
	List	   *masks = NIL;
	ListCell   *lc;

	if (relids == NIL || d->pipeline_id == 0)
		return NIL;
	foreach(lc, tk_load_table_entries(d, tk_oids_in_set(relids, tk_tables_with_masks(d->pipeline_id))))
		masks = list_concat(masks, ((const TkTableEntry *) lfirst(lc))->masks);
	return masks;
}

/* A table may have thousands of partitions, so these are listed only if any other table has masks. */
static bool
may_have_masked_descendants(const TkDefinition *d, Oid relid)
{
	FormData_pg_class form;

	return tk_read_class(relid, &form) && form.relhassubclass &&
		list_delete_oid(tk_tables_with_masks(d->pipeline_id), relid) != NIL;
}

TkMaskSources
tk_load_mask_sources(const TkDefinition *d, Oid relid, const TkTableEntry *entry)
{
	TkMaskSources sources = {.d = d,.relid = relid,.listing = entry,.is_current = true};
	List	   *relatives = tk_tables_above(list_make1_oid(relid));

	if ((entry == NULL || !entry->outbox) && tk_goes_by_names(d))
	{
		sources.rules = tk_rules_of(d);
		sources.names = tk_list_ruled_names(relatives);
	}
	if (may_have_masked_descendants(d, relid))
		relatives = tk_tables_above_and_below(list_make1_oid(relid));
	sources.own_masks = entry != NULL ? list_length(entry->masks) : 0;
	sources.masks = list_concat_copy(entry != NULL ? entry->masks : NIL,
									 tk_load_masks(d, list_delete_oid(relatives, relid)));
	return sources;
}

List *
tk_find_column_masks(const TkDefinition *d, Oid relid, const TkTableEntry *entry)
{
	TkMaskSources sources = tk_load_mask_sources(d, relid, entry);

	return tk_decide_masks(&sources, tk_list_columns(relid));
}

bool
tk_would_send_generated(const TkDefinition *d, Oid relid, const TkTableEntry *entry, const char *name,
						const List *inputs)
{
	TkMaskSources sources = tk_load_mask_sources(d, relid, entry);
	TkColumnMask column = {.number = get_attnum(relid, name),.name = pstrdup(name)};
	TkGeneratedColumn generated = {.is_copied = true};
	List	   *columns = tk_decide_masks(&sources, lappend(tk_list_columns(relid), &column));
	const ListCell *lc;

	foreach(lc, inputs)
		generated.inputs = lappend_int(generated.inputs, get_attnum(relid, lfirst(lc)));
	return is_chosen(&sources, &column, true) && (column.mask == NULL || column.mask->kind != TK_MASK_OMIT) &&
		!must_omit(&sources, &generated, &column, columns);
}

const TkColumnMask *
tk_column_by_name(const List *columns, const char *name)
{
	const ListCell *lc;

	foreach(lc, columns)
	{
		if (strcmp(((const TkColumnMask *) lfirst(lc))->name, name) == 0)
			return lfirst(lc);
	}
	return &no_column;
}

/* The list is in the order of the numbers, and lacks only dropped columns. */
const TkColumnMask *
tk_column_by_number(const List *columns, int number)
{
	for (int i = Min(number, list_length(columns)) - 1; i >= 0; i--)
	{
		if (((const TkColumnMask *) list_nth(columns, i))->number == number)
			return list_nth(columns, i);
	}
	return &no_column;
}

TkColumnMask *
tk_make_column_mask(int number, const TkMask *mask)
{
	TkColumnMask *column = palloc0(sizeof(TkColumnMask));

	column->number = (AttrNumber) number;
	column->mask = mask != NULL ? tk_copy_mask(mask, "") : NULL;
	return column;
}
