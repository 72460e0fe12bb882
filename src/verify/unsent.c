/*
 * unsent.c
 *	  The tables and columns that consumers don't get, although no option leaves them out.
 *
 * A comparison encodes each row as the pipeline does, so what the pipeline can't send is missing on both sides, and the
 * row matches.  Only the catalog shows these gaps.  A table that has one is not "equal".
 */
#include "postgres.h"

#include "access/table.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "masks/selection.h"
#include "membership/held_back.h"
#include "own_catalog/oids.h"
#include "own_catalog/relay_copies.h"
#include "protocol/pipeline.h"
#include "publishing/wanted.h"
#include "tables/column_masks.h"
#include "tables/generated_columns.h"
#include "tables/sending.h"
#include "tables/table_key.h"
#include "verify/unsent.h"
#include "warnings/warnings.h"

#define KIND(name) TK_WARNING_BIT(TK_WARNING_##name)

/* Returns a warning of one of these kinds that no user has dismissed, or NULL. */
static const TkRow *
find_standing_warning(const TkDefinition *d, Oid relid, uint64 kinds)
{
	ListCell   *lc;

	foreach(lc, tk_list_warnings(d, "table", relid, kinds))
	{
		if (!DatumGetBool(tk_get_value(lfirst(lc), "dismissed")))
			return lfirst(lc);
	}
	return NULL;
}

/* A table that no pattern matches counts if it has a warning, as when it has left the publication with a column. */
static bool
should_be_sent(const TkDefinition *d, Oid relid)
{
	return get_rel_relkind(relid) != '\0' && find_standing_warning(d, relid, KIND(NOT_SENT) | KIND(UNLOGGED)) != NULL;
}

/* A detached partition, a derived table and a scratch table are meant to stay out, unless they have a warning. */
static bool
is_no_archive(const TkDefinition *d, Oid relid)
{
	return tk_find_reason_to_hold_back(d, relid) == NULL && !tk_has_hidden_rows(d, relid, NULL) &&
		!tk_is_scratch_table(d, relid, NULL);
}

List *
tk_list_unsent_tables(const List *published)
{
	const TkDefinition *d = tk_pipeline->definition;
	List	   *warned = tk_filter_tables(d, tk_find_warned_tables(d, KIND(NOT_SENT) | KIND(UNLOGGED)), should_be_sent);
	List	   *matching = tk_filter_tables(d, tk_tables_matching_patterns(d), is_no_archive);

	return tk_oids_not_in_set(tk_make_oid_set(list_concat(warned, matching)), published);
}

static bool
is_omitted_on_purpose(const TkTableEntry *entry, const TkColumnMask *column)
{
	if (entry != NULL && entry->columns != NIL && tk_has_column(entry->columns, column->name) == entry->except)
		return true;
	return column->mask != NULL && column->mask->kind == TK_MASK_OMIT && column->origin != TK_BY_MISSING_TYPE;
}

/* A column list in the user's own publication is as much a choice as the option "columns". */
static const char *
explain_unsent_column(const TkDefinition *d, Oid relid)
{
	const TkTableEntry *entry = tk_load_table_entry(d, relid);
	Oid			publication = tk_publication_of_table(d, relid);
	const int2vector *list = tk_column_list(relid, publication);
	Relation	table = table_open(relid, NoLock);
	Bitmapset  *sent = tk_sent_columns(d, table, tk_publication(publication), list);
	ListCell   *lc;

	table_close(table, NoLock);
	foreach(lc, tk_find_column_masks(d, relid, entry))
	{
		const TkColumnMask *column = lfirst(lc);
		bool		is_sent = bms_is_member(column->number, sent);

		if (is_omitted_on_purpose(entry, column) || (!is_sent && list != NULL && d->publication != NULL))
			continue;
		if (column->origin == TK_BY_MISSING_TYPE)
			return psprintf("column \"%s\" is not sent, because the relay lacks its type", column->name);
		if (!is_sent && get_attgenerated(relid, column->number) != '\0')
			return psprintf("the generated column \"%s\" is not sent; if consumers don't need it, give it the mask "
							"\"omit\"", column->name);
	}
	return NULL;
}

static const char *
explain_column_of_member(Oid relid, Oid member)
{
	const char *uncopied = tk_list_uncopied_columns(member);
	ListCell   *lc;

	if (uncopied != NULL)
		return psprintf("the relay doesn't get these generated columns: %s", uncopied);
	if (member == relid || get_rel_relispartition(member))
		return NULL;
	foreach(lc, tk_list_columns(member))
	{
		const TkColumnMask *column = lfirst(lc);

		if (get_attnum(relid, column->name) == InvalidAttrNumber)
			return psprintf("column \"%s\" of child %s is not sent, because the table lacks it", column->name,
							tk_qualified_name(member));
	}
	return NULL;
}

/* Only the user knows whether an oid names a large object, and whether replaced bytes matter.  So warnings decide. */
const char *
tk_explain_unsent_values(Oid relid, const List *members)
{
	const TkDefinition *d = tk_pipeline->definition;
	const TkRow *warning = find_standing_warning(d, relid, KIND(LARGE_OBJECTS) | KIND(INVALID_BYTES));
	const char *reason = warning != NULL ? tk_get_text(warning, "reason") : explain_unsent_column(d, relid);

	for (int i = 0; i < list_length(members) && reason == NULL; i++)
		reason = explain_column_of_member(relid, list_nth_oid(members, i));
	return reason;
}
