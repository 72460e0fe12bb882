/*
 * sent_events.c
 *	  The events of an outbox that were sent while its snapshot is not finished.
 *
 * A snapshot leaves an updated row to the stream.  But an UPDATE of an outbox is no event, and the WAL doesn't tell
 * whether the row's event was sent: by the snapshot, at its INSERT, or at an earlier UPDATE.  So a hash of each event's
 * id is kept until the snapshot is finished, and an UPDATE sends the event if its hash is missing.  A snapshot that
 * begins again leaves out the events that are here.  snapshot/event_log.c stores the hashes with each checkpoint.
 *
 * In an outbox without a key two events may have the same id.  There the hash covers all columns of the event, and an
 * UPDATE goes by its old row.  Even equal rows are two events, so the hash also tells who has sent it.  A snapshot
 * leaves out one row for each event of the stream, and only if it may read rows that the stream has sent.
 *
 * A missing hash can only repeat an event.  Two ids have the same hash with a chance of 2^-96.
 */
#include "postgres.h"

#include "access/detoast.h"
#include "access/htup_details.h"
#include "common/hashfn.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "decode/copies.h"
#include "decode/sent_events.h"
#include "emit/repetition.h"
#include "own_catalog/oids.h"
#include "protocol/append.h"
#include "records/envelope/encode_outbox.h"
#include "tables/table_key.h"

/* The hashes of a process take 64 MB with this many. */
#define EVENTS_MAX 3700000

/* A supplied snapshot also reads rows that the stream has inserted, so it leaves room for their hashes. */
#define SUPPLIED_EVENTS_MAX (EVENTS_MAX - 700000)

#define SEEDS {UINT64CONST(0x9e3779b97f4a7c15), UINT64CONST(0xc2b2ae3d27d4eb4f)}

typedef struct EventHash
{
	uint32		words[3];
} EventHash;

/* What a hash stands for.  It is added to the hash's last word, so these numbers are stored. */
typedef enum EventMark
{
	MARK_UNIQUE_ID = 0,			/* the id and the key of an event that no other row has */
	MARK_STREAMED_ID = 1,		/* the id of an event that the stream has sent; the table has no key */
	MARK_STREAMED = 2,			/* the columns of such an event */
	MARK_READ = 3,				/* the columns of an event that a snapshot has sent */
	MARK_LEFT_OUT = 4			/* plus a snapshot's number: that one has left out a row with these columns */
} EventMark;

typedef struct EventEntry
{
	EventHash	hash;
	char		status;
} EventEntry;

#define SH_PREFIX events
#define SH_ELEMENT_TYPE EventEntry
#define SH_KEY_TYPE EventHash
#define SH_KEY hash
#define SH_HASH_KEY(table, key) ((key).words[0])
#define SH_EQUAL(table, a, b) (memcmp(&(a), &(b), sizeof(EventHash)) == 0)
#define SH_SCOPE static inline
#define SH_DECLARE
#define SH_DEFINE
#include "lib/simplehash.h"

typedef struct SentOutbox
{
	Oid			relid;
	events_hash *events;
	TkEventBatch *batch;		/* the newest, until it is stored */
	bool		overflowed;

	/* The table's own key, as indexes into its tuples, for the description with this serial */
	uint64		serial;
	int			nkeys;
	int			keys[INDEX_MAX_KEYS];
} SentOutbox;

/* Both are in TopMemoryContext. */
static List *outboxes = NIL;
static List *batches = NIL;		/* oldest first */
static int64 nevents = 0;

static SentOutbox *
find_outbox(Oid relid, bool create)
{
	MemoryContext caller;
	SentOutbox *outbox;
	ListCell   *lc;

	foreach(lc, outboxes)
	{
		if (((SentOutbox *) lfirst(lc))->relid == relid)
			return lfirst(lc);
	}
	if (!create)
		return NULL;
	caller = MemoryContextSwitchTo(TopMemoryContext);
	outbox = palloc0(sizeof(SentOutbox));
	outbox->relid = relid;
	outbox->events = events_create(TopMemoryContext, 64, NULL);
	outboxes = lappend(outboxes, outbox);
	MemoryContextSwitchTo(caller);
	return outbox;
}

bool
tk_has_sent_events(Oid relid)
{
	return find_outbox(relid, false) != NULL;
}

static void
hash_value(Form_pg_attribute column, Datum value, uint64 hashes[2])
{
	const char *data = column->attbyval ? (const char *) &value : DatumGetPointer(value);
	int			size = column->attbyval ? (int) sizeof(Datum) : column->attlen;

	if (size == -1)
	{
		size = (int) VARSIZE_ANY_EXHDR(data);
		data = VARDATA_ANY(data);
	}
	for (int i = 0; i < 2; i++)
		hashes[i] = hash_bytes_extended((const unsigned char *) data, size, hashes[i]);
}

static bool
is_on_disk(Form_pg_attribute column, Datum value)
{
	return column->attlen == -1 && VARATT_IS_EXTERNAL_ONDISK(DatumGetPointer(value));
}

/* Returns false for null, and for a TOASTed value, which an UPDATE doesn't have. */
static bool
hash_column(const TkTuples *tuples, int attribute, uint64 hashes[2])
{
	TupleDesc	desc = RelationGetDescr(tuples->relation);
	Form_pg_attribute column = TupleDescAttr(desc, attribute);
	bool		isnull;
	Datum		value = heap_getattr(tuples->new, attribute + 1, desc, &isnull);

	if (isnull || (column->attlen == -1 && VARATT_IS_EXTERNAL(DatumGetPointer(value))))
		return false;
	hash_value(column, value, hashes);
	return true;
}

static bool
has_key(SentOutbox *outbox, const TkTable *table, Relation relation)
{
	ListCell   *lc;

	if (outbox->serial != table->serial)
	{
		outbox->nkeys = 0;
		foreach(lc, tk_own_key(relation, false))
			outbox->keys[outbox->nkeys++] = get_attnum(table->relid, lfirst(lc)) - 1;
		outbox->serial = table->serial;
	}
	return outbox->nkeys > 0;
}

/* The key is part of an event's identity, because ids may be unique only within a tenant, say. */
static bool
hash_id(SentOutbox *outbox, const TkTable *table, const TkTuples *tuples, EventHash *hash)
{
	uint64		hashes[2] = SEEDS;
	bool		known = hash_column(tuples, table->attributes[table->relation->outbox.id], hashes);
	int			nkeys = has_key(outbox, table, tuples->relation) ? outbox->nkeys : 0;

	for (int i = 0; i < nkeys && known; i++)
		known = hash_column(tuples, outbox->keys[i], hashes);
	memcpy(hash, hashes, sizeof(EventHash));
	return known;
}

/*
 * Hashes the columns of a row's event.  Returns false if a TOASTed value is unknown.  A value that an UPDATE has left
 * alone is in the old row, because a table without a key has REPLICA IDENTITY FULL.
 */
static bool
hash_content(const TkTable *table, const TkTuples *tuples, HeapTuple row, EventHash *hash)
{
	TupleDesc	desc = RelationGetDescr(tuples->relation);
	uint64		hashes[2] = SEEDS;

	for (int i = 0; i < table->relation->ncolumns; i++)
	{
		Form_pg_attribute column = TupleDescAttr(desc, table->attributes[i]);
		bool		isnull;
		Datum		value;

		if (!tk_outbox_has_column(table->relation, i))
			continue;
		value = heap_getattr(row, column->attnum, desc, &isnull);
		if (!isnull && is_on_disk(column, value) && tuples->replaced != NULL)
			value = heap_getattr(tuples->replaced, column->attnum, desc, &isnull);
		if (!isnull && is_on_disk(column, value))
			return false;
		if (!isnull && column->attlen == -1)
			value = PointerGetDatum(detoast_attr((struct varlena *) DatumGetPointer(value)));
		if (isnull)
			hashes[0]++;
		else
			hash_value(column, value, hashes);
	}
	memcpy(hash, hashes, sizeof(EventHash));
	return true;
}

static EventHash
mark_hash(EventHash hash, int64 mark)
{
	hash.words[2] += (uint32) mark;
	return hash;
}

static bool
has_event(const SentOutbox *outbox, EventHash hash, int64 mark)
{
	return events_lookup(outbox->events, mark_hash(hash, mark)) != NULL;
}

/* A relay tells of the unique column by which it has read a row. */
static bool
has_unique_id(SentOutbox *outbox, const TkTable *table, const TkTuples *tuples)
{
	return has_key(outbox, table, tuples->relation) ||
		tuples->unique_column == table->attributes[table->relation->outbox.id] + 1;
}

static void
add_event(SentOutbox *outbox, EventHash hash)
{
	bool		found;

	(void) events_insert(outbox->events, hash, &found);
	nevents += !found;
}

static TkEventBatch *
open_batch(SentOutbox *outbox)
{
	MemoryContext caller;

	if (outbox->batch != NULL && outbox->batch->checkpoint == tk_current_checkpoint->id)
		return outbox->batch;
	caller = MemoryContextSwitchTo(TopMemoryContext);
	outbox->batch = palloc0(sizeof(TkEventBatch));
	outbox->batch->relid = outbox->relid;
	outbox->batch->checkpoint = tk_current_checkpoint->id;
	initStringInfo(&outbox->batch->hashes);
	batches = lappend(batches, outbox->batch);
	MemoryContextSwitchTo(caller);
	return outbox->batch;
}

static bool
has_room(const TkTuples *tuples)
{
	return nevents < (tuples->is_supplied ? SUPPLIED_EVENTS_MAX : EVENTS_MAX);
}

static void
store_hash(SentOutbox *outbox, EventHash hash, int64 mark)
{
	hash = mark_hash(hash, mark);
	add_event(outbox, hash);
	appendBinaryStringInfo(&open_batch(outbox)->hashes, (const char *) &hash, sizeof(hash));
}

/* A start discards the batch unless Kafka has all up to this row. */
static void
extend_batch(SentOutbox *outbox, const TkTuples *tuples)
{
	TkEventBatch *batch = open_batch(outbox);

	if (tuples->is_supplied)
		batch->commit_lsn = tuples->lsn + 1;
	else if (tuples->id.op == 'r')
		batch->copied = tk_current_checkpoint->copied;
	else
		batch->commit_lsn = tuples->id.commit_lsn;
}

/* For an UPDATE of a table without a key.  If it changes the event's columns, the new ones count as sent too. */
static bool
skip_updated_row(SentOutbox *outbox, const TkTable *table, const TkTuples *tuples)
{
	EventHash	old;
	EventHash	new;

	if (!hash_content(table, tuples, tuples->replaced != NULL ? tuples->replaced : tuples->new, &old) ||
		!(has_event(outbox, old, MARK_STREAMED) || has_event(outbox, old, MARK_READ)))
		return false;
	if (has_room(tuples) && hash_content(table, tuples, tuples->new, &new) && memcmp(&old, &new, sizeof(new)) != 0)
		store_hash(outbox, new, MARK_STREAMED);
	return true;
}

/* For a snapshot's row of a table without a key. */
static bool
skip_existing_row(SentOutbox *outbox, const TkTable *table, const TkTuples *tuples)
{
	const TkCopiedTable *snapshot = tk_copies_in_work();
	EventHash	hash;

	if (snapshot == NULL || !snapshot->overlaps_stream || !hash_content(table, tuples, tuples->new, &hash) ||
		!has_event(outbox, hash, MARK_STREAMED) || has_event(outbox, hash, MARK_LEFT_OUT + snapshot->number) ||
		!has_room(tuples))
		return false;
	store_hash(outbox, hash, MARK_LEFT_OUT + snapshot->number);
	extend_batch(outbox, tuples);
	return true;
}

/* An INSERT is always an event. */
bool
tk_skip_sent_event(const TkTable *table, const TkTuples *tuples)
{
	SentOutbox *outbox = find_outbox(table->relid, false);
	EventHash	id;

	if (outbox == NULL || (!tuples->as_snapshot && tuples->id.op != 'r') || !hash_id(outbox, table, tuples, &id))
		return false;
	if (has_unique_id(outbox, table, tuples))
		return has_event(outbox, id, MARK_UNIQUE_ID) || has_event(outbox, id, MARK_STREAMED_ID);

	/* Before version 1.7 each event was stored as if its id were unique. */
	if (tuples->as_snapshot)
		return has_event(outbox, id, MARK_UNIQUE_ID) || skip_updated_row(outbox, table, tuples);
	return skip_existing_row(outbox, table, tuples);
}

void
tk_note_sent_event(const TkTable *table, const TkTuples *tuples)
{
	SentOutbox *outbox = find_outbox(table->relid, true);
	bool		is_unique = has_unique_id(outbox, table, tuples);
	EventHash	id;
	EventHash	content = {0};

	if (!has_room(tuples) || !hash_id(outbox, table, tuples, &id) ||
		(!is_unique && !hash_content(table, tuples, tuples->new, &content)))
	{
		if (!outbox->overflowed)
			tk_count_repetition(RelationGetRelationName(tuples->relation), "events that it can't remember");
		outbox->overflowed = true;
		return;
	}
	if (is_unique)
		store_hash(outbox, id, MARK_UNIQUE_ID);
	else if (tuples->id.op == 'r')
		store_hash(outbox, content, MARK_READ);
	else
	{
		store_hash(outbox, id, MARK_STREAMED_ID);
		store_hash(outbox, content, MARK_STREAMED);
	}
	extend_batch(outbox, tuples);
}

const TkEventBatch *
tk_find_event_batch(int64 checkpoint)
{
	const TkEventBatch *oldest = batches != NIL ? linitial(batches) : NULL;

	return oldest != NULL && oldest->checkpoint <= checkpoint ? oldest : NULL;
}

static void
free_batch(TkEventBatch *batch)
{
	SentOutbox *outbox = find_outbox(batch->relid, false);

	if (outbox != NULL && outbox->batch == batch)
		outbox->batch = NULL;
	pfree(batch->hashes.data);
	pfree(batch);
}

void
tk_drop_event_batch(void)
{
	free_batch(linitial(batches));
	batches = list_delete_first(batches);
}

void
tk_restore_sent_events(Oid relid, const char *hashes, Size size)
{
	SentOutbox *outbox = find_outbox(relid, true);

	for (Size at = 0; at + sizeof(EventHash) <= size && nevents < EVENTS_MAX; at += sizeof(EventHash))
	{
		EventHash	hash;

		memcpy(&hash, hashes + at, sizeof(hash));
		add_event(outbox, hash);
	}
}

List *
tk_forget_sent_events(const List *kept)
{
	List	   *forgotten = NIL;
	ListCell   *lc;

	foreach(lc, batches)
	{
		if (tk_oid_set_has(kept, ((TkEventBatch *) lfirst(lc))->relid))
			continue;
		free_batch(lfirst(lc));
		batches = foreach_delete_current(batches, lc);
	}
	foreach(lc, outboxes)
	{
		SentOutbox *outbox = (SentOutbox *) lfirst(lc);

		if (tk_oid_set_has(kept, outbox->relid))
			continue;
		forgotten = lappend_oid(forgotten, outbox->relid);
		nevents -= outbox->events->members;
		events_destroy(outbox->events);
		pfree(outbox);
		outboxes = foreach_delete_current(outboxes, lc);
	}
	return forgotten;
}
