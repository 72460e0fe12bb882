/*
 * name_memory.c
 *	  Reads and writes kafka.hidden_name: all that a pipeline remembers of the columns that it has hidden.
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
#include "catalog/pg_type.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/formatting.h"
#include "utils/hsearch.h"
#include "utils/inval.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "base/invalidation.h"
#include "base/pg_compat.h"
#include "options/dated_options.h"
#include "own_catalog/members.h"
#include "tables/mask_values.h"
#include "tables/name_memory.h"
#include "tables/types.h"

#define MEMORY "hidden_name"

/* The values of the column "kind", which is null for an ordinary entry */
#define KIND_KEPT 'k'
#define KIND_ORIGINAL 'o'
#define KIND_GUESS 'g'			/* an original; with ANY_COLUMN: the pipeline guesses */

/* No column has this name.  In the hash table it stands for facts about the whole pipeline, which these name. */
#define ANY_COLUMN ""
#define HAS_ROWS TK_ANY_TABLE
#define HAS_ORIGINALS ORIGINALS
#define HAS_KEPT "!"
#define GUESSES "?"

/* In place of a table, whose name has a dot: the entry of the hash table that has the originals of a name */
#define ORIGINALS "*"

typedef struct NameKey
{
	NameData	pipeline;
	NameData	column;
	char		table[2 * NAMEDATALEN];
} NameKey;

typedef struct NameEntry
{
	NameKey		key;
	TkNameEntry entry;
	List	   *originals;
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
	for (char *c = NameStr(key.column); strchr(table, '.') == NULL && *c != '\0'; c++)
		*c = (char) pg_ascii_tolower((unsigned char) *c);
	strlcpy(key.table, table, sizeof(key.table));
	return hash_search(entries, &key, action, found);
}

static NameEntry *
enter(HTAB *entries, const char *pipeline, const char *table, const char *column, bool *found)
{
	NameEntry  *entry = search(entries, pipeline, table, column, HASH_ENTER, found);

	if (!*found)
		*entry = (NameEntry)
	{
		.key = entry->key
	};
	return entry;
}

/* Decoding can't read a text that is stored apart from its row. */
static const TkMask *
read_mask(const TkRow *row)
{
	static const TkMask omit = {.kind = TK_MASK_OMIT};

	if (tk_is_null(row, "mask"))
		return NULL;
	if (VARATT_IS_EXTERNAL(DatumGetPointer(tk_get_value(row, "mask"))))
		return &omit;
	return tk_parse_mask(DatumGetJsonbP(tk_get_value(row, "mask")));
}

static char
read_kind(const TkRow *row)
{
	return DatumGetChar(tk_get_value(row, "kind"));
}

static TkOriginal *
read_original(const TkRow *row, const TkMask *mask)
{
	TkOriginal *original = palloc(sizeof(TkOriginal));
	ArrayType  *array = DatumGetArrayTypeP(tk_get_value(row, "columns"));
	List	   *columns = NIL;

	for (int i = 0; i < ArrayGetNItems(ARR_NDIM(array), ARR_DIMS(array)); i++)
		columns = lappend_int(columns, ((const int32 *) ARR_DATA_PTR(array))[i]);
	original->stem = tk_get_text(row, "table");
	original->columns = columns;
	original->mask = mask;
	original->is_guess = read_kind(row) == KIND_GUESS;
	return original;
}

static void
add_entry(HTAB *entries, const TkRow *row, MemoryContext lasting)
{
	const char *pipeline = tk_get_text(row, "pipeline");
	const char *column = tk_get_text(row, "column");
	const char *table = tk_get_text(row, "table");
	const TkMask *mask = read_mask(row);
	MemoryContext caller = MemoryContextSwitchTo(lasting);
	NameEntry  *entry;
	bool		found;

	mask = mask != NULL ? tk_copy_mask(mask, "") : NULL;
	(void) enter(entries, pipeline, HAS_ROWS, ANY_COLUMN, &found);
	if (strcmp(column, ANY_COLUMN) == 0)
		(void) enter(entries, pipeline, GUESSES, ANY_COLUMN, &found);
	else if (!tk_is_null(row, "columns"))
	{
		(void) enter(entries, pipeline, HAS_ORIGINALS, ANY_COLUMN, &found);
		entry = enter(entries, pipeline, ORIGINALS, column, &found);
		entry->originals = lappend(entry->originals, read_original(row, mask));
	}
	else
	{
		entry = enter(entries, pipeline, table, column, &found);
		if (!found || tk_is_stricter(mask, entry->entry.mask))
			entry->entry.mask = mask;
		entry->entry.is_kept |= read_kind(row) == KIND_KEPT;
		if (entry->entry.is_kept)
			(void) enter(entries, pipeline, HAS_KEPT, ANY_COLUMN, &found);
	}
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
tk_list_remembering_pipelines(void)
{
	List	   *names = NIL;
	HASH_SEQ_STATUS scan;
	const NameEntry *entry;

	hash_seq_init(&scan, get_entries());
	while ((entry = hash_seq_search(&scan)) != NULL)
	{
		if (strcmp(entry->key.table, HAS_ROWS) == 0 && strcmp(NameStr(entry->key.column), ANY_COLUMN) == 0)
			names = lappend(names, pstrdup(NameStr(entry->key.pipeline)));
	}
	return names;
}

bool
tk_has_hidden_names(const TkDefinition *d)
{
	return find_entry(d, HAS_ROWS, ANY_COLUMN) != NULL;
}

bool
tk_has_originals(const TkDefinition *d)
{
	return find_entry(d, HAS_ORIGINALS, ANY_COLUMN) != NULL;
}

bool
tk_has_kept_masks(const TkDefinition *d)
{
	return find_entry(d, HAS_KEPT, ANY_COLUMN) != NULL;
}

bool
tk_guesses_secrets(const TkDefinition *d)
{
	return find_entry(d, GUESSES, ANY_COLUMN) != NULL;
}

bool
tk_is_hidden_name(const TkDefinition *d, const char *column)
{
	return column[0] != '\0' &&
		(find_entry(d, TK_ANY_TABLE, column) != NULL || find_entry(d, ORIGINALS, column) != NULL);
}

const TkNameEntry *
tk_recall_entry(const TkDefinition *d, const char *table, const char *column)
{
	const NameEntry *found = find_entry(d, table, column);
	TkNameEntry *entry;
	TkMask	   *mask;

	if (found == NULL)
		return NULL;
	mask = found->entry.mask != NULL ? tk_copy_mask(found->entry.mask, "") : NULL;
	entry = palloc(sizeof(TkNameEntry));
	entry->mask = mask;
	entry->is_kept = found->entry.is_kept;
	if (mask != NULL)
		mask->column = tk_copy_name(column);
	return entry;
}

bool
tk_keeps_mask(const TkDefinition *d, const char *table, const char *column)
{
	const NameEntry *found = table != NULL ? find_entry(d, table, column) : NULL;

	return found != NULL && found->entry.is_kept;
}

const List *
tk_recall_originals(const TkDefinition *d, const char *column)
{
	const NameEntry *entry = find_entry(d, ORIGINALS, column);

	return entry != NULL ? entry->originals : NIL;
}

char *
tk_fold_name(const char *column)
{
	return asc_tolower(column, strlen(column));
}

#define OF_COLUMN(d, table, column) \
	TK_CELL("pipeline", tk_make_name((d)->name)), TK_CELL("column", tk_make_name(column)), \
	TK_CELL("table", CStringGetTextDatum(table))

/* kind: 0 for an ordinary entry.  columns: only for an original. */
static void
insert_row(const TkDefinition *d, const char *table, const char *column, const TkMask *mask, char kind,
		   const ArrayType *columns)
{
	TkCell		stored = {"mask", mask != NULL ? JsonbPGetDatum(tk_format_mask(mask)) : (Datum) 0, mask == NULL};
	TkCell		of_kind = {"kind", CharGetDatum(kind), kind == 0};
	TkCell		of_columns = {"columns", PointerGetDatum(columns), columns == NULL};

	tk_insert_row(MEMORY, TK_CELLS(OF_COLUMN(d, table, column), stored, of_kind, of_columns));
}

/* The stem of an original may have a dot, and so equal the name of a table. */
void
tk_forget_entry(const TkDefinition *d, const char *table, const char *column)
{
	ListCell   *lc;

	foreach(lc, tk_find_rows(MEMORY, TK_CELLS(OF_COLUMN(d, table, column))))
	{
		if (tk_is_null(lfirst(lc), "columns"))
			(void) tk_delete_row(lfirst(lc));
	}
}

void
tk_remember_entry(const TkDefinition *d, const char *table, const char *column, const TkMask *mask, bool is_kept)
{
	tk_forget_entry(d, table, column);
	insert_row(d, table, column, mask, is_kept ? KIND_KEPT : 0, NULL);
}

void
tk_remember_original(const TkDefinition *d, const char *column, const TkOriginal *original)
{
	int			n = list_length(original->columns);
	Datum	   *digests = palloc((n + 1) * sizeof(Datum));

	for (int i = 0; i < n; i++)
		digests[i] = Int32GetDatum(list_nth_int(original->columns, i));
	insert_row(d, original->stem, column, original->mask, original->is_guess ? KIND_GUESS : KIND_ORIGINAL,
			   construct_array(digests, n, INT4OID, sizeof(int32), true, TYPALIGN_INT));
}

void
tk_remember_guessing(const TkDefinition *d, bool guesses)
{
	tk_forget_entry(d, TK_ANY_TABLE, ANY_COLUMN);
	if (guesses)
		insert_row(d, TK_ANY_TABLE, ANY_COLUMN, NULL, KIND_GUESS, NULL);
}

void
tk_forget_hidden_name(const TkDefinition *d, const char *column)
{
	const char *folded = tk_fold_name(NameStr(*DatumGetName(tk_make_name(column))));
	ListCell   *lc;

	foreach(lc, tk_find_rows(MEMORY, TK_CELLS(TK_CELL("pipeline", tk_make_name(d->name)))))
	{
		if (strcmp(tk_fold_name(tk_get_text(lfirst(lc), "column")), folded) == 0 && read_kind(lfirst(lc)) != KIND_KEPT)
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
