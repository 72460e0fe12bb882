/*
 * selection.c
 *	  Protects what the table options "columns" and "where" hide, while the table isn't sent under its own name.
 *
 *	SELECT kafka.set_table('shop', 'users', '{"columns": {"except": ["pin"]}}');
 *	ALTER TABLE users RENAME TO users_old;		-- leaves by the option exclude
 *	ALTER TABLE users_old RENAME TO people;		-- matches the option include again
 *
 * Unlike masks, these options work through the table's entries in publications, which go when the table leaves.  So
 * its row in kafka.pipeline_table keeps them as long as the table exists.  No pattern adds the table with them, because
 * they don't follow DDL meanwhile, and "pin" may have another name by now.  The table waits for add_table().
 */
#include "postgres.h"

#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "server/catalog/proposals.h"
#include "server/options/option_values.h"
#include "server/pg_compat.h"
#include "sql/auto_join/touched.h"
#include "sql/tables/masked.h"
#include "sql/tables/selection.h"

/* The option where of a table of which no row is known to be fit for sending */
#define UNKNOWN_SELECTION "unknown"

void
tk_store_unknown_selection(const TkDefinition *d, Oid relid)
{
	Datum		selection = DirectFunctionCall1(jsonb_in, CStringGetDatum("{\"where\": \"" UNKNOWN_SELECTION "\"}"));

	tk_store_selection_of_parent(d, relid, DatumGetJsonbP(selection));
}

static bool
has_selection(const TkTableEntry *entry)
{
	return entry->columns != NIL || entry->where != NULL;
}

static bool
has_unknown_selection(const TkTableEntry *entry)
{
	return entry->where != NULL && strcmp(entry->where, UNKNOWN_SELECTION) == 0;
}

const char *
tk_find_reason_to_hold_back(const TkDefinition *d, Oid relid)
{
	const TkTableEntry *entry = tk_load_table_entry(d, relid);

	if (entry == NULL || !entry->removed || !has_selection(entry))
		return NULL;
	if (!tk_was_never_sent(d, relid))
		return "it hid columns or rows when it left the pipeline";
	if (has_unknown_selection(entry))
		return "it was restored outside of the pipeline, and may have columns or rows to hide";
	return "its former parent hid columns or rows";
}

/* After a RENAME the masks have the column's old name too, which add_table() refuses. */
static Jsonb *
find_kept_options(const TkTableEntry *entry)
{
	Jsonb	   *masks = tk_no_options();
	ListCell   *lc;

	if (entry == NULL || entry->masks == NIL)
		return entry != NULL && has_selection(entry) ? entry->options : tk_no_options();
	foreach(lc, tk_column_names(entry->relid))
		masks = tk_merge_options(masks, tk_pick_option(tk_get_option(entry->options, "mask"), lfirst(lc), lfirst(lc)));
	return tk_set_option(entry->options, "mask", masks);
}

/* A column that is missing may have another name now, and only the user knows which. */
static bool
names_missing_column(const TkDefinition *d, Oid relid, Jsonb *options)
{
	List	   *names = list_concat(tk_list_option_names(tk_get_option(options, "mask")),
									tk_parse_table_options(options, d->name)->columns);
	ListCell   *lc;

	foreach(lc, names)
	{
		if (get_attnum(relid, lfirst(lc)) <= 0)
			return true;
	}
	return false;
}

char *
tk_propose_return(const TkDefinition *d, Oid relid, Jsonb *inherited, Jsonb *change)
{
	const TkTableEntry *entry = tk_load_table_entry(d, relid);
	Jsonb	   *options = tk_merge_options(tk_merge_options(inherited, find_kept_options(entry)), change);

	if ((entry != NULL && has_unknown_selection(entry)) || names_missing_column(d, relid, options))
		return tk_propose_adding(d, relid, "<options>");
	return tk_propose_adding(d, relid, JB_ROOT_COUNT(options) == 0 ? NULL :
							 JsonbToCString(NULL, &options->root, (int) VARSIZE(options)));
}

static void
warn_of_overruled_option(const TkSentTable *root, const TkTableEntry *member, const char *option)
{
	Jsonb	   *own = tk_pick_option(member->options, option, option);

	if (JB_ROOT_COUNT(own) == 0 ||
		compareJsonbContainers(&own->root, &tk_pick_option(root->entry->options, option, option)->root) == 0)
		return;
	ereport(WARNING,
			(errmsg("option \"%s\" of table %s hides nothing in pipeline \"%s\"", option,
					tk_qualified_name(member->relid), root->d->name),
			 errdetail("The rows of this table are sent as those of table %s.", tk_qualified_name(root->relid)),
			 errhint("Set the option there, for all its rows: %s.",
					 tk_propose_table_options(root->d, root->relid, tk_has_option(root->entry->options, option) ?
											  psprintf("{\"%s\": <value for both tables>}", option) :
											  JsonbToCString(NULL, &own->root, (int) VARSIZE(own))))));
}

void
tk_warn_of_overruled_selections(const TkSentTable *root, const List *members)
{
	const ListCell *lc;

	foreach(lc, members)
	{
		const TkTableEntry *entry = lfirst_oid(lc) != root->relid ? tk_load_table_entry(root->d, lfirst_oid(lc)) : NULL;

		if (entry == NULL || entry->removed || !tk_sends_rows_of(root, entry->relid))
			continue;
		warn_of_overruled_option(root, entry, "columns");
		warn_of_overruled_option(root, entry, "where");
	}
}
