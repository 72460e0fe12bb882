/*
 * key_holders.c
 *	  Remembers which rows of a transaction hold a key that isn't unique at each moment.
 *
 * With a DEFERRABLE primary key, "UPDATE t SET id = 3 - id" moves the first row to key 2 while the second is still
 * there.  When the second row leaves, its delete is the last record of a key that the first row holds.  So the versions
 * that a transaction writes are kept by their keys.  If a row leaves a key that one of them holds, that one is sent
 * again.  No record is left out or moved, because some consumers identify rows by other columns than the key.
 *
 * In two cases the holder is unknown, and there is a warning:
 *
 *	- A row comes to a key and leaves it again.  The WAL doesn't tell whether an older row holds the key too, so the
 *	  table is asked (key_probe.c).
 *	- The holder was forgotten, because the versions needed too much memory, or because a version in its leaf may
 *	  have ended unseen: by DDL, under another definition of the pipeline, or by a change that isn't sent.
 *
 * The versions follow from the transaction's WAL, and last until its end.  After a crash the transaction is read again.
 */
#include "postgres.h"

#include "access/detoast.h"
#include "access/htup_details.h"
#include "common/hashfn.h"
#include "lib/bloomfilter.h"
#include "lib/ilist.h"
#include "utils/memutils.h"

#include "decode/key_holders.h"
#include "decode/key_probe.h"
#include "decode/missing.h"
#include "emit/encoding.h"
#include "emit/warn.h"
#include "pipelines/definitions.h"
#include "protocol/pipeline.h"
#include "records/envelope/encode_row.h"
#include "registry/stats.h"
#include "slots/passed_rows.h"

#define MEMORY_MAX ((Size) 64 * 1024 * 1024)

/* The filter of forgotten keys is made for so many, and has so many kB. */
#define FORGOTTEN_KEYS 4000000
#define FORGOTTEN_KB 8192

/* The seeds of the hashes that stand for the four kinds of entries */
enum
{
	OF_KEY = 1, OF_ROW, OF_ROOT, OF_LEAF
};

typedef struct Key
{
	uint64		hash;
	dlist_head	holders;		/* of Version, the oldest first */
	bool		vacated;		/* a row has left that held it before the transaction */
} Key;

typedef struct Leaf
{
	uint64		shape;
	dlist_head	versions;
	bool		frozen;			/* COPY FREEZE has written one of them */
} Leaf;

/* A version of a row that the transaction has written, and not deleted or updated since */
typedef struct Version
{
	dlist_node	node;			/* in Key.holders */
	dlist_node	in_leaf;		/* in Leaf.versions */
	Key		   *key;
	uint64		hash;
	struct Version *twin;		/* an earlier one with the same logged values */
	Oid			leaf;
	bool		frozen;			/* COPY FREEZE has written it */
	TkValue		values[FLEXIBLE_ARRAY_MEMBER];	/* the elements and bytes of the values follow */
} Version;

/* Entries are found by a hash of 64 bits alone.  Among a million, two have the same hash with a probability of 3e-8. */
typedef struct Slot
{
	uint64		hash;
	char		status;
	union
	{
		Key		   *key;
		Version    *version;
		Leaf	   *leaf;
		uint64		shape;		/* a root has only its shape */
	}			of;
} Slot;

#define SH_PREFIX slots
#define SH_ELEMENT_TYPE Slot
#define SH_KEY_TYPE uint64
#define SH_KEY hash
#define SH_HASH_KEY(table, key) ((uint32) (key))
#define SH_EQUAL(table, a, b) ((a) == (b))
#define SH_SCOPE static inline
#define SH_DECLARE
#define SH_DEFINE
#include "lib/simplehash.h"

static MemoryContext context = NULL;
static slots_hash *slots = NULL;	/* NULL: nothing is remembered */
static List *keys = NIL;		/* of Key */
static bloom_filter *forgotten = NULL;	/* hashes of the keys whose holders were forgotten */
static TkBuffer key_text;
static bool has_repeated = false;

static void
clear_slots(void)
{
	MemoryContextReset(context);
	slots = NULL;
	keys = NIL;
	tk_buffer_free(&key_text);
}

void
tk_reset_key_holders(void)
{
	if (slots != NULL)
		clear_slots();
	if (forgotten != NULL)
		bloom_free(forgotten);
	forgotten = NULL;
	has_repeated = false;
}

static void
note_forgotten(Key *key)
{
	if (forgotten == NULL)
	{
		MemoryContext caller = MemoryContextSwitchTo(tk_pipeline->context);

		forgotten = bloom_create(FORGOTTEN_KEYS, FORGOTTEN_KB, 0);
		MemoryContextSwitchTo(caller);
	}
	bloom_add_element(forgotten, (unsigned char *) &key->hash, sizeof(key->hash));
}

static void
forget_holders(void)
{
	ListCell   *lc;

	foreach(lc, keys)
	{
		Key		   *key = (Key *) lfirst(lc);

		if (!dlist_is_empty(&key->holders))
			note_forgotten(key);
	}
	clear_slots();
}

static void
forget_versions(Leaf *leaf)
{
	while (!dlist_is_empty(&leaf->versions))
	{
		Version    *version = dlist_head_element(Version, in_leaf, &leaf->versions);

		note_forgotten(version->key);
		(void) slots_delete(slots, version->hash);
		dlist_delete(&version->node);
		dlist_delete(&version->in_leaf);
		pfree(version);
	}
}

/* A new slot has zeros. */
static Slot *
enter_slot(uint64 hash)
{
	bool		found;
	Slot	   *slot;

	if (context == NULL)
		context = AllocSetContextCreate(tk_pipeline->context, "transactional_kafka key holders",
										ALLOCSET_DEFAULT_SIZES);
	if (slots == NULL)
		slots = slots_create(context, 8, NULL);
	slot = slots_insert(slots, hash, &found);
	if (!found)
		memset(&slot->of, 0, sizeof(slot->of));
	return slot;
}

/* Returns the entry of a leaf, or NULL if no change of that leaf is remembered. */
static inline Leaf *
find_leaf(Oid relid)
{
	Slot	   *slot = slots != NULL ? slots_lookup(slots, hash_bytes_uint32_extended(relid, OF_LEAF)) : NULL;

	return slot != NULL ? slot->of.leaf : NULL;
}

/* Versions can't be compared with rows of another shape, and another filter may hide their ends. */
static void
reshape_leaf(Leaf *leaf, const TkTable *table)
{
	const TkKeyRisks *risks = table->key_risks;
	uint64		shape = risks != NULL && risks->shared ? hash_combine64(risks->leaf_shape, table->filter_hash) : 0;

	if (leaf->shape != shape)
		forget_versions(leaf);
	leaf->shape = shape;
}

static Leaf *
enter_leaf(const TkTable *table)
{
	Slot	   *slot = enter_slot(hash_bytes_uint32_extended(table->relid, OF_LEAF));

	if (slot->of.leaf == NULL)
	{
		slot->of.leaf = MemoryContextAllocZero(context, sizeof(Leaf));
		dlist_init(&slot->of.leaf->versions);
	}
	return slot->of.leaf;
}

void
tk_review_key_holders(const TkTable *table)
{
	Leaf	   *leaf = find_leaf(table->relid);

	if (leaf != NULL)
		reshape_leaf(leaf, table);
}

void
tk_forget_key_holders(Oid relid)
{
	Leaf	   *leaf = find_leaf(relid);

	if (leaf != NULL)
		forget_versions(leaf);
}

/* Notes the shape of the root.  Returns false if the root had another shape, whose versions can't be sent any more. */
static bool
keeps_root_shape(const TkTable *table)
{
	Slot	   *slot = enter_slot(hash_bytes_uint32_extended(table->relation->relid, OF_ROOT));

	if (slot->of.shape == 0)
		slot->of.shape = table->key_risks->root_shape;
	return slot->of.shape == table->key_risks->root_shape;
}

static inline bool
has_bytes(const TkValue *value)
{
	return value->kind == TK_VALUE_TEXT || value->kind == TK_VALUE_BYTES || value->kind == TK_VALUE_NUMERIC ||
		value->kind == TK_VALUE_JSONB;
}

static uint64
hash_value(uint64 hash, const TkValue *value)
{
	hash = hash_bytes_uint32_extended(value->kind, hash);
	if (has_bytes(value))
		return hash_bytes_extended((const unsigned char *) value->data, (int) value->len, hash);
	if (value->kind == TK_VALUE_INTEGER)
		return hash_bytes_extended((const unsigned char *) &value->integer, sizeof(int64), hash);
	if (value->kind == TK_VALUE_REAL)
		return hash_bytes_extended((const unsigned char *) &value->real.number, sizeof(double), hash);
	for (uint32 i = 0; value->kind == TK_VALUE_ARRAY && i < value->len; i++)
		hash = hash_value(hash, &value->elements[i]);
	return hash;
}

/* Identifies a version by what the WAL has of it when it is updated or deleted.  That includes the key. */
static uint64
hash_row(const TkTable *table, const TkValue *values)
{
	uint64		hash = hash_bytes_uint32_extended(table->relid, OF_ROW);

	for (int i = 0; i < table->relation->ncolumns; i++)
	{
		if (table->key_risks->logged[i])
			hash = hash_value(hash, &values[i]);
	}
	return hash;
}

/* Keys are the same if their texts are, however the values are stored. */
static Key *
enter_key(const TkRelation *relation, const TkValue *values)
{
	uint64		hash = hash_bytes_uint32_extended(relation->relid, OF_KEY);
	Slot	   *slot;

	for (int i = 0; i < relation->nkeys; i++)
	{
		int			column = relation->keys[i];

		hash = hash_bytes_uint32_extended(column, hash);
		if (values[column].kind == TK_VALUE_UNCHANGED)
			continue;
		tk_buffer_take_back(&key_text, 0);
		tk_json_value(&key_text, &relation->columns[column].type, &values[column], 0);
		tk_check_buffer(&key_text, NULL, 0);
		hash = hash_bytes_extended((const unsigned char *) key_text.data, (int) key_text.len, hash);
	}
	slot = enter_slot(hash);
	if (slot->of.key == NULL)
	{
		MemoryContext caller = MemoryContextSwitchTo(context);

		slot->of.key = palloc0(sizeof(Key));
		slot->of.key->hash = hash;
		dlist_init(&slot->of.key->holders);
		keys = lappend(keys, slot->of.key);
		MemoryContextSwitchTo(caller);
	}
	return slot->of.key;
}

/* In a version, an unchanged value has its TOAST pointer as its bytes. */
static inline bool
has_stored_bytes(const TkValue *value)
{
	return has_bytes(value) || value->kind == TK_VALUE_UNCHANGED;
}

static Size
measure_values(const TkValue *values, uint32 n)
{
	Size		size = n * sizeof(TkValue);

	for (const TkValue *value = values; value < values + n; value++)
	{
		if (has_stored_bytes(value))
			size += MAXALIGN(value->len);
		else if (value->kind == TK_VALUE_ARRAY)
			size += measure_values(value->elements, value->len);
	}
	return size;
}

/* Copies values with all that they point to, and returns the end of the copy. */
static char *
copy_values(TkValue *copies, const TkValue *values, uint32 n)
{
	char	   *end = (char *) (copies + n);

	for (uint32 i = 0; i < n; i++)
	{
		copies[i] = values[i];
		if (has_stored_bytes(&values[i]))
		{
			copies[i].data = memcpy(end, values[i].data, values[i].len);
			end += MAXALIGN(values[i].len);
		}
		else if (values[i].kind == TK_VALUE_ARRAY)
		{
			copies[i].elements = (TkValue *) end;
			end = copy_values((TkValue *) end, values[i].elements, values[i].len);
		}
	}
	return end;
}

static void
add_version(const TkTable *table, Leaf *leaf, const TkValue *values, bool frozen)
{
	int			n = table->relation->ncolumns;
	Version    *version = MemoryContextAllocHuge(context, offsetof(Version, values) + measure_values(values, n));
	Slot	   *slot;

	(void) copy_values(version->values, values, n);
	version->leaf = table->relid;
	version->frozen = frozen;
	version->key = enter_key(table->relation, values);
	version->hash = hash_row(table, values);
	dlist_push_tail(&version->key->holders, &version->node);
	dlist_push_tail(&leaf->versions, &version->in_leaf);
	leaf->frozen |= frozen;
	slot = enter_slot(version->hash);
	version->twin = slot->of.version;
	slot->of.version = version;
}

/*
 * Tells whether the old row of a change can be a version, that is, one that the transaction has written.
 *
 * With REPLICA IDENTITY FULL two rows can be equal in all columns, but the WAL has the flags of the old row's header.
 * A transaction that updates or deletes its own row gives it a combo command id.  The flags are those from before the
 * DELETE if the row had TOASTed values; then only a hint bit can tell.  COPY FREEZE sets that bit in new rows too.
 */
static bool
can_be_version(const TkTuples *tuples, bool frozen)
{
	uint16		flags;

	if (tuples->old == NULL || tk_old_kind(tuples) != 'O' || tk_is_passed_row(tuples->old))
		return true;
	flags = tuples->old->t_data->t_infomask;
	if ((flags & HEAP_XMIN_COMMITTED) != 0)
		return (flags & HEAP_XMIN_INVALID) != 0 && frozen;
	return (flags & HEAP_COMBOCID) != 0 ||
		(tuples->operation == TK_DELETE && ((flags & HEAP_XMAX_INVALID) != 0 || HEAP_XMAX_IS_LOCKED_ONLY(flags)));
}

void
tk_doubt_key_holders(const TkTuples *tuples)
{
	Leaf	   *leaf = find_leaf(RelationGetRelid(tuples->relation));

	if (leaf != NULL && tuples->operation != TK_INSERT && can_be_version(tuples, leaf->frozen))
		forget_versions(leaf);
}

/* Notes that the old row has left its key.  Returns its version for the caller to free; NULL: it is an older row. */
static Version *
remove_version(const TkTable *table, const TkTuples *tuples, const TkValue *values, Key *key)
{
	Slot	   *slot = slots_lookup(slots, hash_row(table, values));
	Version    *version = slot != NULL ? slot->of.version : NULL;

	if (version == NULL || !can_be_version(tuples, version->frozen))
	{
		key->vacated = true;
		return NULL;
	}
	slot->of.version = version->twin;
	if (version->twin == NULL)
		slots_delete_item(slots, slot);
	dlist_delete(&version->node);
	dlist_delete(&version->in_leaf);
	return version;
}

/* Returns the new row with those unchanged values that the old row or its version has, and pointers to the others. */
static const TkValue *
complete_new_row(const TkTable *table, const TkTuples *tuples, const TkChange *change, const Version *previous)
{
	TkValue    *values = palloc((change->relation->ncolumns + 1) * sizeof(TkValue));

	for (int i = 0; i < change->relation->ncolumns; i++)
	{
		values[i] = change->new[i];
		if (values[i].kind == TK_VALUE_UNCHANGED && change->old_kind != 0 && table->key_risks->logged[i])
			values[i] = change->old[i];
		else if (values[i].kind == TK_VALUE_UNCHANGED && previous != NULL)
			values[i] = previous->values[i];
		if (values[i].kind != TK_VALUE_UNCHANGED)
			continue;
		values[i].data = DatumGetPointer(tk_find_pointer(table, tuples, i));
		values[i].len = TOAST_POINTER_SIZE;
	}
	return values;
}

/*
 * A key was deleted, and no holder is known.  Where no constraint makes keys unique, older rows can share any key, and
 * a standing warning says so.
 */
static void
warn_of_unknown_holder(const TkTable *table, const TkTuples *tuples, Key *key)
{
	Oid			root = table->relation->relid;
	const char *cause;

	if (forgotten != NULL && !bloom_lacks_element(forgotten, (unsigned char *) &key->hash, sizeof(key->hash)))
		cause = "a transaction that was very large, altered the table or wasn't sent whole deleted a key that it had "
			"written";
	else if (!key->vacated && table->key_risks->uniqueness == TK_UNIQUE_AT_COMMIT && tk_may_have_key(table, tuples))
		cause = "a transaction gave a row a deferrable key and took it away again, which another row may hold";
	else
		return;

	/* The holder may be in any partition. */
	if (!tk_is_warning_noted(TK_WARNING_ROWS_MISSING, root))
		tk_warn_later(TK_WARNING_ROWS_MISSING, root,
					  psprintf("the last record of a row of table %s may be a delete: %s",
							   tk_qualified_name(root), cause), NULL);
}

/*
 * The row comes as an UPDATE that changes nothing, which is harmless to consumers that have it already.  Its position
 * is within the WAL record of the change, so that it is newer than the delete and older than the next change.
 */
static void
repeat_holder(const TkTable *table, const TkTuples *tuples, const TkChange *change, const Version *version,
			  TkChange *holder)
{
	int			n = change->relation->ncolumns;

	/* A transaction counts once, as a snapshot does. */
	if (!has_repeated)
		tk_stats_repetition();
	has_repeated = true;

	*holder = *change;
	holder->operation = TK_UPDATE;
	holder->old_kind = change->old_kind == 'O' ? 'O' : 0;
	holder->lsn = change->lsn + 1;
	holder->later = NULL;

	/* The version itself may be forgotten before it is sent. */
	holder->old = holder->new = palloc_extended(measure_values(version->values, n), MCXT_ALLOC_HUGE);
	(void) copy_values(unconstify(TkValue *, holder->new), version->values, n);

	/* The delete has taken from consumers what they knew of the row. */
	if (!tk_add_values_by_pointers(table, tuples, holder) &&
		!tk_is_warning_noted(TK_WARNING_VALUE_MISSING, version->leaf))
		tk_warn_later(TK_WARNING_VALUE_MISSING, version->leaf,
					  psprintf("a row of table %s was sent again without its TOASTed values",
							   tk_qualified_name(version->leaf)), NULL);
}

bool
tk_track_key(const TkTable *table, const TkTuples *tuples, const TkChange *change, TkChange *holder)
{
	Version    *previous = NULL;
	Leaf	   *leaf;
	bool		repeats = false;

	Assert(table->key_risks->shared && change->relation == table->relation);
	if (tuples->id.op == 'r' || change->operation == TK_TRUNCATE)
		return false;
	while (!keeps_root_shape(table))
		forget_holders();
	leaf = enter_leaf(table);
	reshape_leaf(leaf, table);

	if (change->operation != TK_INSERT)
	{
		/* Without an old row the UPDATE has left the replica identity alone. */
		const TkValue *old = change->old_kind != 0 ? change->old : change->new;
		Key		   *key = enter_key(table->relation, old);
		bool		deletes = change->operation == TK_DELETE || tk_row_key_changed(change);

		previous = remove_version(table, tuples, old, key);
		repeats = deletes && !dlist_is_empty(&key->holders);
		if (repeats)
			repeat_holder(table, tuples, change, dlist_tail_element(Version, node, &key->holders), holder);
		else if (deletes)
			warn_of_unknown_holder(table, tuples, key);
	}
	if (change->operation != TK_DELETE)
		add_version(table, leaf, complete_new_row(table, tuples, change, previous),
					HeapTupleHeaderXminFrozen(tuples->new->t_data));
	if (previous != NULL)
		pfree(previous);

	if (MemoryContextMemAllocated(context, false) > MEMORY_MAX)
		forget_holders();
	return repeats;
}
