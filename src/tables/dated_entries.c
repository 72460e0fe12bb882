/*
 * dated_entries.c
 *	  Fits the options that name columns to the columns that a table had at the time of a change.
 *
 *	INSERT INTO outbox VALUES (...);			-- not sent yet
 *	ALTER TABLE outbox ADD trace text;
 *	SELECT kafka.set_table('shop', 'outbox', '{"outbox": {"headers": ["trace"]}}');
 *
 * A worker applies the present options to all unsent changes, because that lets set_table() end a stop.  But a change
 * has the columns of its own time, and a name may have passed to another column since.  So a name in an option stands
 * for the number that its column has today.  If the change lacks that column, hides it or has it with an unfit type,
 * the change gets what the option named when the change was made.  So the event above has no header "trace", as if it
 * had been sent at once.  If the former column doesn't fit either, the present option stays, and stops the pipeline.
 *
 * Former options only choose among the columns of a description, which have today's masks too.  A header or field that
 * today's option lacks is never sent.  So no former option reveals a column.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/pg_attribute.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "options/dated_options.h"
#include "options/option_values.h"
#include "own_catalog/members.h"
#include "own_catalog/relay_copies.h"
#include "records/value/mask.h"
#include "tables/copy_options.h"
#include "tables/dated_entries.h"
#include "tables/mask_values.h"
#include "tables/table_key.h"
#include "tables/types.h"

/* A table whose loaded options name columns */
typedef struct LoadedTable
{
	Oid			relid;			/* hash key */
	TransactionId writer;		/* of the entry for which the rest was read */
	bool		is_copy;
	List	   *columns;		/* the names by number that its loaded options mean; NIL: unknown */
} LoadedTable;

/* What the options of one change are decided by */
typedef struct Dating
{
	const LoadedTable *table;
	const TkRelation *relation;
	const TkTableEntry *past;	/* the options when the change was made; NULL: decoding can't read them */
} Dating;

static HTAB *loaded_tables = NULL;
static int32 pipeline_id;

/* A user's publication may have the rows of CREATE TABLE AS from before the table got the options of its rule. */
static bool rows_may_precede_rules;

/* ----------------------------------------------------------------
 * Today's columns
 * ----------------------------------------------------------------
 */

/* Reads the table's columns.  If its options have changed since they were loaded, so may the names. */
static void
load_table(LoadedTable *table, const TkTableEntry *entry)
{
	List	   *columns = tk_list_committed_columns(entry->relid);
	const TkRow *row = tk_find_table_row(pipeline_id, entry->relid);
	MemoryContext caller;

	/* A dropped table may have been a copy. */
	table->is_copy = tk_has_relay() && (columns == NIL || tk_is_relay_copy(entry->relid));
	table->writer = entry->writer;
	if (row == NULL ||
		compareJsonbContainers(&DatumGetJsonbP(tk_get_value(row, "options"))->root, &entry->options->root) != 0)
		return;
	caller = MemoryContextSwitchTo(TopMemoryContext);
	for (int i = 0; i < list_length(columns); i++)
		table->columns = lappend(table->columns, pstrdup(list_nth(columns, i)));
	MemoryContextSwitchTo(caller);
}

/* Forgets the tables whose entry has changed or is gone. */
static void
forget_changed_tables(const List *entries)
{
	HASH_SEQ_STATUS status;
	LoadedTable *table;

	hash_seq_init(&status, loaded_tables);
	while ((table = hash_seq_search(&status)) != NULL)
	{
		const TkTableEntry *entry = tk_find_table_entry(entries, table->relid);

		if (entry != NULL && entry->writer == table->writer)
			continue;
		list_free_deep(table->columns);
		(void) hash_search(loaded_tables, &table->relid, HASH_REMOVE, NULL);
	}
}

/* A column that an option names gets another name only together with its entry, so other tables aren't read again. */
void
tk_load_named_columns(const TkDefinition *d, const List *entries)
{
	HASHCTL		control = {.keysize = sizeof(Oid),.entrysize = sizeof(LoadedTable)};
	MemoryContext work = AllocSetContextCreate(CurrentMemoryContext, "transactional_kafka named columns",
											   ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller;
	const ListCell *lc;

	pipeline_id = d->pipeline_id;
	rows_may_precede_rules = d->publication != NULL && tk_has_option(d->raw_options, "table_rules");
	if (loaded_tables == NULL)
		loaded_tables = hash_create("transactional_kafka named columns", 16, &control, HASH_ELEM | HASH_BLOBS);
	forget_changed_tables(entries);
	caller = MemoryContextSwitchTo(work);
	foreach(lc, entries)
	{
		const TkTableEntry *entry = (const TkTableEntry *) lfirst(lc);
		LoadedTable *table;
		bool		found;

		if (entry->settings.nkeys == 0 && entry->partition_by == NIL && !entry->outbox && entry->masks == NIL)
			continue;
		table = hash_search(loaded_tables, &entry->relid, HASH_ENTER, &found);
		if (found)
			continue;
		table->columns = NIL;
		load_table(table, entry);
		MemoryContextReset(work);
	}
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(work);
}

/* Returns NULL if the table's loaded options name no column. */
static const LoadedTable *
find_loaded_table(Oid relid)
{
	return loaded_tables != NULL ? hash_search(loaded_tables, &relid, HASH_FIND, NULL) : NULL;
}

/* See dated_entries.h. */
bool
tk_is_loaded_copy(Oid relid)
{
	const LoadedTable *table = find_loaded_table(relid);

	return table != NULL && table->is_copy;
}

/* ----------------------------------------------------------------
 * Names at the time of the change, all in the database's encoding
 * ----------------------------------------------------------------
 */

/* Returns the number of the column that has this name today, or 0. */
static AttrNumber
find_number(const LoadedTable *table, const char *name)
{
	for (int i = 0; i < list_length(table->columns); i++)
	{
		if (strcmp(list_nth(table->columns, i), name) == 0)
			return (AttrNumber) (i + 1);
	}
	return 0;
}

/* Was the column that has this name today added after the change? */
static bool
is_added_later(const LoadedTable *table, const char *name)
{
	AttrNumber	number = find_number(table, name);

	return number > 0 && get_attname(table->relid, number, true) == NULL;
}

/* Returns the name that today's column had at the time of the change, or NULL if it didn't exist. */
static char *
find_former_name(const LoadedTable *table, const char *name)
{
	AttrNumber	number = find_number(table, name);
	char	   *then = number > 0 ? get_attname(table->relid, number, true) : NULL;

	return then != NULL && get_attnum(table->relid, then) > 0 ? then : NULL;
}

/*
 * Returns the name by which a name of an option holds for the change, or NULL.  past: the option's names at that time.
 * A column that has later replaced one of these doesn't count yet, because the migration may not have filled it.
 */
static char *
date_name(const LoadedTable *table, char *name, const List *past)
{
	char	   *then = find_former_name(table, name);

	if (table->columns == NIL)
		return past == NIL ? name : NULL;
	if (then != NULL && !tk_has_column(past, then) && tk_has_column(past, name) && get_attnum(table->relid, name) > 0)
		return NULL;
	return then;
}

/* Returns the column with this name in UTF-8, or NULL if it is missing or omitted. */
static const TkColumn *
find_sent_column(const TkRelation *relation, const char *name)
{
	for (int i = 0; i < relation->ncolumns; i++)
	{
		if (strcmp(relation->columns[i].name, name) == 0)
			return tk_is_omitted(&relation->columns[i]) ? NULL : &relation->columns[i];
	}
	return NULL;
}

/* Returns the table's options when the change was made, or NULL if decoding can't read them. */
static const TkTableEntry *
find_past_entry(const TkTableEntry *entry)
{
	Jsonb	   *options = tk_dated_naming_options(pipeline_id, entry->relid);

	if (options == NULL)
		return NULL;
	if (compareJsonbContainers(&options->root, &entry->options->root) == 0)
		return entry;
	return tk_make_table_entry(entry->relid, options, "");
}

/* ----------------------------------------------------------------
 * The options key and partition_by
 * ----------------------------------------------------------------
 */

/* Returns the names in the option key or partition_by.  The entry may be NULL. */
static List *
list_names(const TkTableEntry *entry, bool is_key)
{
	List	   *names = NIL;

	if (entry == NULL || !is_key)
		return entry != NULL ? entry->partition_by : NIL;
	for (int i = 0; i < entry->settings.nkeys; i++)
		names = lappend(names, tk_from_utf8(entry->settings.keys[i]));
	return names;
}

/* Are all these columns sent?  A name may be NULL.  A key allows no mask but a hash. */
static bool
columns_fit(const TkRelation *relation, const List *names, bool is_key)
{
	const ListCell *lc;

	foreach(lc, names)
	{
		const TkColumn *column = lfirst(lc) != NULL ? find_sent_column(relation, tk_copy_name(lfirst(lc))) : NULL;

		if (column == NULL || (is_key && column->mask != NULL && column->mask->kind != TK_MASK_HASH))
			return false;
	}
	return true;
}

/* Returns the columns of the option key or partition_by for the change.  NIL: the change gets the default. */
static List *
date_columns(const Dating *dating, const TkTableEntry *entry, bool is_key)
{
	List	   *names = list_names(entry, is_key);
	List	   *past = list_names(dating->past, is_key);
	List	   *dated = NIL;
	ListCell   *lc;

	/*
	 * Unchanged options have the change's own names.  If they don't fit, a RENAME has not changed the option, as
	 * in a table of another owner.  The loaded numbers would hide that until the worker's next start.
	 */
	if (dating->past == entry)
		return names;
	foreach(lc, names)
		dated = lappend(dated, date_name(dating->table, lfirst(lc), past));
	if (columns_fit(dating->relation, dated, is_key))
		return dated;
	if (dating->past != NULL && columns_fit(dating->relation, past, is_key))
		return past;
	return list_member_ptr(dated, NULL) ? names : dated;
}

/* See dated_entries.h. */
bool
tk_has_named_column(const TkTableEntry *entry, const char *option, const char *column)
{
	const TkTableEntry *past = find_past_entry(entry);

	return past == NULL || tk_has_column(list_names(past, strcmp(option, "key") == 0), tk_from_utf8(column));
}

/* ----------------------------------------------------------------
 * Outboxes
 * ----------------------------------------------------------------
 */

/* Has the table become an outbox after the change, together with a column that each event needs? */
static bool
precedes_outbox(const LoadedTable *table, const TkTableEntry *entry, const TkTableEntry *past)
{
	if (!entry->outbox || past == NULL || past->outbox || rows_may_precede_rules)
		return false;
	for (TkOutboxRole role = TK_OUTBOX_ID; role <= TK_OUTBOX_PAYLOAD; role++)
	{
		const char *column = entry->layout->parts[role].column;

		if (column != NULL && is_added_later(table, tk_from_utf8(column)))
			return true;
	}
	return false;
}

/* See dated_entries.h. */
bool
tk_is_dated_outbox(const TkTableEntry *entry)
{
	const LoadedTable *table = entry != NULL && entry->outbox ? find_loaded_table(entry->relid) : NULL;

	if (table == NULL)
		return entry != NULL && entry->outbox;
	return !precedes_outbox(table, entry, find_past_entry(entry));
}

/* Is the part's column sent, with a type that fits the layout? */
static bool
part_fits(const TkRelation *relation, const TkOutboxLayout *layout, const TkOutboxPart *part)
{
	const TkColumn *column = part->column != NULL ? find_sent_column(relation, part->column) : NULL;

	return column != NULL && tk_outbox_misfit(layout, part, &column->type) == NULL;
}

/* Returns the column that a layout has for the same part of a record, or NULL.  The layout may be NULL. */
static const char *
find_column_of_part(const TkOutboxLayout *layout, const TkOutboxPart *part)
{
	for (int i = 0; layout != NULL && i < layout->nparts; i++)
	{
		const TkOutboxPart *other = &layout->parts[i];

		if (other->role == part->role && (part->role < TK_OUTBOX_HEADER || strcmp(other->name, part->name) == 0))
			return other->column;
	}
	return NULL;
}

/* Takes the members of the former option that say what becomes of the column for this role. */
static void
take_former_members(TkOutboxLayout *layout, const TkOutboxLayout *past, TkOutboxRole role)
{
	switch (role)
	{
		case TK_OUTBOX_ID:
			layout->header_format = past->header_format;
			break;
		case TK_OUTBOX_ROUTE_BY:
			layout->topic = past->topic;
			layout->rules = past->rules;
			layout->own_topic = past->own_topic;
			break;
		case TK_OUTBOX_KEY:
			layout->key_format = past->key_format;
			break;
		case TK_OUTBOX_PAYLOAD:
			layout->value_format = past->value_format;
			layout->expand = past->expand;
			layout->expansion = past->expansion;
			layout->tombstones = past->tombstones;
			break;
		default:
			break;
	}
}

/*
 * Returns the column that a part of today's layout has for the change, and adjusts the layout to it.  NULL: the record
 * lacks the part.  past_names: all columns of the former layout.
 */
static const char *
date_part(const Dating *dating, TkOutboxLayout *layout, TkOutboxPart part, const List *past_names)
{
	const TkOutboxLayout *past = dating->past != NULL ? dating->past->layout : NULL;
	const char *present = part.column;
	const char *former = find_column_of_part(past, &part);
	const char *dated = date_name(dating->table, tk_from_utf8(present), past_names);
	bool		is_needed = part.role <= TK_OUTBOX_PAYLOAD;

	part.column = dated != NULL ? tk_copy_name(dated) : NULL;
	if (part_fits(dating->relation, layout, &part))
		return part.column;

	/* With a constant topic the former layout has no column that routes. */
	part.column = former;
	if (past != NULL && (former == NULL || part_fits(dating->relation, is_needed ? past : layout, &part)))
	{
		take_former_members(layout, past, part.role);
		return former;
	}

	/* A column that was named all along and doesn't fit is a mistake, of which the user must learn. */
	if (!is_needed && (former == NULL || strcmp(former, present) != 0 ||
					   is_added_later(dating->table, tk_from_utf8(present))))
		return NULL;
	return dated != NULL ? tk_copy_name(dated) : present;
}

/* Returns the layout for the change.  Its headers keep today's names, to which records point until they are sent. */
static const TkOutboxLayout *
date_layout(const Dating *dating, const TkOutboxLayout *present)
{
	TkOutboxLayout *layout = palloc(sizeof(TkOutboxLayout));
	TkOutboxPart *parts = palloc(present->nparts * sizeof(TkOutboxPart));
	TkTableOptions past = {.layout = dating->past != NULL ? dating->past->layout : NULL};
	const List *past_names = tk_list_named_columns(&past, "outbox");

	*layout = *present;
	layout->parts = parts;
	layout->nparts = 0;
	layout->has_fields = false;
	for (int i = 0; i < present->nparts; i++)
	{
		TkOutboxPart part = present->parts[i];

		if (part.column != NULL)
			part.column = date_part(dating, layout, part, past_names);
		if ((part.role >= TK_OUTBOX_HEADER && part.column == NULL) ||
			(part.role == TK_OUTBOX_FIELD && layout->value_format < TK_OUTBOX_JSON))
			continue;
		parts[layout->nparts++] = part;
		layout->has_fields |= part.role == TK_OUTBOX_FIELD;
	}
	return layout;
}

/* ----------------------------------------------------------------
 * All options
 * ----------------------------------------------------------------
 */

/* See dated_entries.h. */
const TkTableEntry *
tk_date_entry(const TkTableEntry *entry, const TkRelation *relation)
{
	Dating		dating = {.table = entry != NULL ? find_loaded_table(entry->relid) : NULL,.relation = relation};
	TkTableEntry *dated;
	List	   *keys;

	if (dating.table == NULL || (entry->settings.nkeys == 0 && entry->partition_by == NIL && !entry->outbox))
		return entry;
	dating.past = find_past_entry(entry);
	dated = palloc(sizeof(TkTableEntry));
	*dated = *entry;
	if (precedes_outbox(dating.table, entry, dating.past))
	{
		dated->outbox = false;
		dated->layout = NULL;
		dated->settings = dating.past->settings;
		dated->partition_by = dating.past->partition_by;
		return dated;
	}
	if (entry->outbox)
		dated->layout = date_layout(&dating, entry->layout);
	dated->partition_by = date_columns(&dating, entry, false);
	keys = date_columns(&dating, entry, true);
	dated->settings.nkeys = list_length(keys);
	dated->settings.keys = palloc((list_length(keys) + 1) * sizeof(char *));
	for (int i = 0; i < list_length(keys); i++)
		dated->settings.keys[i] = tk_to_utf8(list_nth(keys, i));
	return dated;
}

/* See dated_entries.h. */
List *
tk_list_former_masks(Oid relid, const List *masks)
{
	const LoadedTable *table = find_loaded_table(relid);
	List	   *former = NIL;

	for (int i = 0; table != NULL && i < list_length(masks); i++)
	{
		const TkMask *mask = list_nth(masks, i);
		const char *name = tk_from_utf8(mask->column);
		const char *then = find_former_name(table, name);

		if (then != NULL && strcmp(then, name) != 0)
			former = lappend(former, tk_copy_mask(mask, tk_copy_name(then)));
	}
	return former;
}

/* Has this column of a change been dropped or renamed since?  Reads today's catalog, also amid decoding. */
static bool
has_lost_name(Oid relid, const TkColumn *column)
{
	ListCell   *lc;

	foreach(lc, tk_read_by_oid(AttributeRelationId, AttributeRelidNumIndexId, SnapshotSelf,
							   Anum_pg_attribute_attrelid, relid))
	{
		Form_pg_attribute attribute = (Form_pg_attribute) GETSTRUCT((HeapTuple) lfirst(lc));

		if (attribute->attnum == column->number)
			return strcmp(tk_copy_name(NameStr(attribute->attname)), column->name) != 0;
	}
	return true;
}

/* The pipeline's option rename has no history, so only today's columns tell that a clash is one of the past. */
TkRenames
tk_date_renames(TkRenames renames, const TkRelation *relation)
{
	TkRenames	dated = {.items = palloc((renames.n + 1) * sizeof(TkRename))};

	for (int i = 0; i < renames.n; i++)
	{
		const TkRename *rename = &renames.items[i];
		const TkColumn *rival = find_sent_column(relation, rename->to);

		if (rival == NULL || strcmp(tk_rename_field(&renames, rival->name), rename->to) != 0 ||
			find_sent_column(relation, rename->from) == NULL || !has_lost_name(relation->relid, rival))
			dated.items[dated.n++] = *rename;
	}
	return dated;
}
