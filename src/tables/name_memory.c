/*
 * name_memory.c
 *	  Reads and writes kafka.hidden_name: the names of the columns that a pipeline has hidden.
 *
 * The table is marked as a catalog, so a name that is revealed stays hidden in earlier changes.  Decoding can't follow
 * an index into a new file.  So each process reads all rows into a hash table, and again when they have changed.
 *
 * The application's DDL writes here, so the table has no key on which that DDL could wait.  If two transactions store
 * the same entry, the stricter mask counts.
 *
 * A hidden name ignores the case of ASCII letters, as a rule does.  A table's own entry is for exactly one column,
 * because a table may send "Email" in clear and hide "email".
 */
#include "postgres.h"

#include "access/table.h"
#include "utils/builtins.h"
#include "utils/formatting.h"
#include "utils/hsearch.h"
#include "utils/inval.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "base/invalidation.h"
#include "base/pg_compat.h"
#include "options/dated_options.h"
#include "options/option_values.h"
#include "own_catalog/members.h"
#include "tables/mask_values.h"
#include "tables/name_memory.h"
#include "tables/types.h"

#define MEMORY "hidden_name"

/* No column has this name.  Its entry tells that the pipeline has others. */
#define ANY_COLUMN ""

typedef struct NameKey
{
	NameData	pipeline;
	NameData	column;
	char		table[2 * NAMEDATALEN];
} NameKey;

typedef struct NameEntry
{
	NameKey		key;
	const TkMask *mask;
} NameEntry;

static Oid	catalog = InvalidOid;	/* kafka.hidden_name, when it was last read */
static uint64 invalidations = 1;

static void
count_invalidation(Oid relid)
{
	if (!OidIsValid(relid) || !OidIsValid(catalog) || relid == catalog)
		invalidations++;
}

static NameEntry *
search(HTAB *entries, const char *pipeline, const char *table, const char *column, HASHACTION action, bool *found)
{
	NameKey		key = {0};

	namestrcpy(&key.pipeline, pipeline);
	namestrcpy(&key.column, column);
	for (char *c = NameStr(key.column); strcmp(table, TK_ANY_TABLE) == 0 && *c != '\0'; c++)
		*c = (char) pg_ascii_tolower((unsigned char) *c);
	strlcpy(key.table, table, sizeof(key.table));
	return hash_search(entries, &key, action, found);
}

/* Decoding can't read a text that is stored apart from its row. */
static const TkMask *
read_mask(const TkRow *row)
{
	static const TkMask omit = {.kind = TK_MASK_OMIT};
	Jsonb	   *masks;

	if (tk_is_null(row, "mask"))
		return NULL;
	if (VARATT_IS_EXTERNAL(DatumGetPointer(tk_get_value(row, "mask"))))
		return &omit;
	masks = tk_set_option(tk_no_options(), "column", DatumGetJsonbP(tk_get_value(row, "mask")));
	return linitial(tk_parse_table_options(tk_set_option(tk_no_options(), "mask", masks), "kafka." MEMORY)->masks);
}

static void
add_entry(HTAB *entries, const TkRow *row, MemoryContext lasting)
{
	const char *pipeline = tk_get_text(row, "pipeline");
	const TkMask *mask = read_mask(row);
	bool		found;
	NameEntry  *entry = search(entries, pipeline, tk_get_text(row, "table"), tk_get_text(row, "column"), HASH_ENTER,
							   &found);
	MemoryContext caller = MemoryContextSwitchTo(lasting);

	if (!found || tk_is_stricter(mask, entry->mask))
		entry->mask = mask != NULL ? tk_copy_mask(mask, "") : NULL;
	search(entries, pipeline, TK_ANY_TABLE, ANY_COLUMN, HASH_ENTER, NULL)->mask = NULL;
	MemoryContextSwitchTo(caller);
}

static void
read_entries(HTAB *entries, MemoryContext lasting)
{
	MemoryContext work = AllocSetContextCreate(lasting, "transactional_kafka hidden name", ALLOCSET_SMALL_SIZES);
	Relation	rel = table_open(catalog, AccessShareLock);
	TkScan		scan;
	HeapTuple	tuple;

	tk_begin_scan(&scan, rel, InvalidOid, 0, NULL);
	while (HeapTupleIsValid(tuple = tk_scan_next(&scan)))
	{
		MemoryContext caller = MemoryContextSwitchTo(work);

		add_entry(entries, tk_make_row(tuple, RelationGetDescr(rel)), lasting);
		MemoryContextSwitchTo(caller);
		MemoryContextReset(work);
	}
	tk_end_scan(&scan);
	table_close(rel, AccessShareLock);
}

static HTAB *
get_entries(void)
{
	static MemoryContext context = NULL;
	static HTAB *entries;
	static uint64 read = 0;		/* "invalidations" when they were read */
	uint64		seen = invalidations;	/* before the rows are read, so that no change is missed */

	if (context == NULL)
	{
		tk_listen_to_relcache(count_invalidation);
		context = AllocSetContextCreate(TopMemoryContext, "transactional_kafka hidden names", ALLOCSET_SMALL_SIZES);
	}
	if (read != seen)
	{
		HASHCTL		control = {.keysize = sizeof(NameKey),.entrysize = sizeof(NameEntry),.hcxt = context};

		MemoryContextReset(context);
		entries = hash_create("transactional_kafka hidden names", 16, &control, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
		catalog = tk_own_table(MEMORY);
		if (OidIsValid(catalog))
			read_entries(entries, context);
		read = seen;
	}
	return entries;
}

static const NameEntry *
find_entry(const TkDefinition *d, const char *table, const char *column)
{
	return d->name != NULL ? search(get_entries(), d->name, table, column, HASH_FIND, NULL) : NULL;
}

List *
tk_list_pipelines_hiding(const char *column)
{
	const char *folded = tk_fold_name(column);
	List	   *names = NIL;
	HASH_SEQ_STATUS scan;
	const NameEntry *entry;

	hash_seq_init(&scan, get_entries());
	while ((entry = hash_seq_search(&scan)) != NULL)
	{
		if (strcmp(entry->key.table, TK_ANY_TABLE) == 0 && strcmp(NameStr(entry->key.column), folded) == 0)
			names = lappend(names, pstrdup(NameStr(entry->key.pipeline)));
	}
	return names;
}

bool
tk_has_hidden_names(const TkDefinition *d)
{
	return find_entry(d, TK_ANY_TABLE, ANY_COLUMN) != NULL;
}

bool
tk_is_hidden_name(const TkDefinition *d, const char *column)
{
	return column[0] != '\0' && find_entry(d, TK_ANY_TABLE, column) != NULL;
}

bool
tk_recall_mask(const TkDefinition *d, const char *table, const char *column, const TkMask **mask)
{
	const NameEntry *entry = find_entry(d, table, column);

	*mask = entry != NULL && entry->mask != NULL ? tk_copy_mask(entry->mask, tk_copy_name(column)) : NULL;
	return entry != NULL;
}

char *
tk_fold_name(const char *column)
{
	return asc_tolower(column, strlen(column));
}

void
tk_remember_mask(const TkDefinition *d, const char *table, const char *column, const TkMask *mask)
{
	TkCell		stored = {"mask", mask != NULL ? JsonbPGetDatum(tk_format_mask(mask)) : (Datum) 0, mask == NULL};
	TkCell		of_pipeline = TK_CELL("pipeline", tk_make_name(d->name));
	TkCell		of_column = TK_CELL("column", tk_make_name(column));
	TkCell		of_table = TK_CELL("table", CStringGetTextDatum(table));
	ListCell   *lc;

	foreach(lc, tk_find_rows(MEMORY, TK_CELLS(of_pipeline, of_column, of_table)))
		(void) tk_delete_row(lfirst(lc));
	tk_insert_row(MEMORY, TK_CELLS(of_pipeline, of_column, of_table, stored));
}

void
tk_forget_hidden_name(const TkDefinition *d, const char *column)
{
	const char *folded = tk_fold_name(NameStr(*DatumGetName(tk_make_name(column))));
	ListCell   *lc;

	foreach(lc, tk_find_rows(MEMORY, TK_CELLS(TK_CELL("pipeline", tk_make_name(d->name)))))
	{
		if (strcmp(tk_fold_name(tk_get_text(lfirst(lc), "column")), folded) == 0)
			(void) tk_delete_row(lfirst(lc));
	}
}

/* The second invalidation makes decoding describe its tables again. */
void
tk_name_memory_changes(void)
{
	CacheInvalidateRelcacheByRelid(tk_require_own_table(MEMORY));
	tk_invalidate_dated_options();
}
