/*
 * sent_events.c
 *	  The events of an outbox that were sent while its snapshot is not finished.
 *
 * A snapshot leaves an updated row to the stream.  But an UPDATE of an outbox is no event, and the WAL doesn't tell
 * whether the row's event was sent: by the snapshot, at its INSERT, or at an earlier UPDATE.  So a hash of each event's
 * id is kept until the snapshot is finished, and an UPDATE sends the event if its hash is missing.  A snapshot that
 * begins again leaves out the events that are here.  snapshot/event_log.c stores the hashes with each checkpoint.
 *
 * A missing hash can only repeat an event.  Two ids have the same hash with a chance of 2^-96.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "common/hashfn.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "decode/copies.h"
#include "decode/sent_events.h"
#include "emit/repetition.h"
#include "protocol/append.h"
#include "server/oids.h"
#include "server/table/table_key.h"

/* The hashes of a process take 64 MB with this many. */
#define EVENTS_MAX 3700000

/* A supplied snapshot also reads rows that the stream has inserted, so it leaves room for their hashes. */
#define SUPPLIED_EVENTS_MAX (EVENTS_MAX - 700000)

typedef struct EventHash
{
	uint32		words[3];
} EventHash;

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

/* Returns false for null, and for a TOASTed value, which an UPDATE doesn't have. */
static bool
hash_column(const TkTuples *tuples, int attribute, uint64 hashes[2])
{
	TupleDesc	desc = RelationGetDescr(tuples->relation);
	Form_pg_attribute column = TupleDescAttr(desc, attribute);
	bool		isnull;
	Datum		value = heap_getattr(tuples->new, attribute + 1, desc, &isnull);
	const char *data = column->attbyval ? (const char *) &value : DatumGetPointer(value);
	int			size = column->attbyval ? (int) sizeof(Datum) : column->attlen;

	if (isnull || size < -1 || (size == -1 && VARATT_IS_EXTERNAL(data)))
		return false;
	if (size == -1)
	{
		size = (int) VARSIZE_ANY_EXHDR(data);
		data = VARDATA_ANY(data);
	}
	for (int i = 0; i < 2; i++)
		hashes[i] = hash_bytes_extended((const unsigned char *) data, size, hashes[i]);
	return true;
}

static void
find_key(SentOutbox *outbox, const TkTable *table, Relation relation)
{
	ListCell   *lc;

	outbox->nkeys = 0;
	foreach(lc, tk_own_key(relation, false))
		outbox->keys[outbox->nkeys++] = get_attnum(table->relid, lfirst(lc)) - 1;
	outbox->serial = table->serial;
}

/* The key is part of an event's identity, because ids may be unique only within a tenant, say. */
static bool
hash_event(SentOutbox *outbox, const TkTable *table, const TkTuples *tuples, EventHash *hash)
{
	uint64		hashes[2] = {UINT64CONST(0x9e3779b97f4a7c15), UINT64CONST(0xc2b2ae3d27d4eb4f)};
	bool		known = hash_column(tuples, table->attributes[table->relation->outbox.id], hashes);

	if (outbox->serial != table->serial)
		find_key(outbox, table, tuples->relation);
	for (int i = 0; i < outbox->nkeys && known; i++)
		known = hash_column(tuples, outbox->keys[i], hashes);
	memcpy(hash, hashes, sizeof(EventHash));
	return known;
}

/* An INSERT is always an event.  So is an existing row of a table in which two rows can have the same id. */
bool
tk_was_event_sent(const TkTable *table, const TkTuples *tuples)
{
	SentOutbox *outbox = find_outbox(table->relid, false);
	bool		has_unique_id = tuples->unique_column == table->attributes[table->relation->outbox.id] + 1;
	EventHash	hash;

	return outbox != NULL && hash_event(outbox, table, tuples, &hash) &&
		(tuples->as_snapshot || (tuples->id.op == 'r' && (outbox->nkeys > 0 || has_unique_id))) &&
		events_lookup(outbox->events, hash) != NULL;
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

void
tk_note_sent_event(const TkTable *table, const TkTuples *tuples)
{
	SentOutbox *outbox = find_outbox(table->relid, true);
	TkEventBatch *batch;
	EventHash	hash;

	if (nevents >= (tuples->is_supplied ? SUPPLIED_EVENTS_MAX : EVENTS_MAX) ||
		!hash_event(outbox, table, tuples, &hash))
	{
		if (!outbox->overflowed)
			tk_count_repetition(RelationGetRelationName(tuples->relation), "events that it can't remember");
		outbox->overflowed = true;
		return;
	}
	add_event(outbox, hash);
	batch = open_batch(outbox);
	appendBinaryStringInfo(&batch->hashes, (const char *) &hash, sizeof(hash));
	if (tuples->is_supplied)
		batch->commit_lsn = tuples->lsn + 1;
	else if (tuples->id.op == 'r')
	{
		batch->copied.number = tk_copies_current()->number;
		batch->copied.block = TK_BLOCK_OF(&tuples->id);
	}
	else
		batch->commit_lsn = tuples->id.commit_lsn;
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
