/*
 * scratch_topics.c
 *	  Empties the topic that the new table of a swap has left under release 2.0, which sent scratch tables.
 *
 *	CREATE TABLE orders_new (LIKE orders INCLUDING ALL);	-- it matches the option include
 *	INSERT INTO orders_new TABLE orders;
 *	DROP TABLE orders;
 *	ALTER TABLE orders_new RENAME TO orders;
 *
 * The compacted topic of orders_new gets no further record, and would keep each row for ever, whatever is erased or
 * masked later.  So 2.0 stored a request (warnings/kept_keys.c), and the repairer has the worker send a tombstone
 * for each key whose last record is provably the pipeline's (protected_keys.c).  That needs no ACL beyond a repair's.
 *
 * A later table may get the topic at any time.  The catalog is asked after the topic was read, so no record up to there
 * is that table's.  Tombstones are sent under a hold (README), and only if the topic has got no row since then.
 *
 * The request ends after the last tombstone has committed.  So after a crash the next repairer finds the rest.
 */
#include "postgres.h"

#include "access/xact.h"
#include "executor/spi.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "api/operations.h"
#include "protocol/pipeline.h"
#include "registry/verify_progress.h"
#include "review/owed_repairs.h"
#include "verify/protected_keys.h"
#include "verify/rounds.h"
#include "verify/scratch_topics.h"
#include "verify/topic.h"
#include "warnings/kept_keys.h"

/* The worker has all keys of a batch in its memory. */
#define BATCH_BYTES (16 * 1024 * 1024)

typedef struct Batch
{
	MemoryContext context;
	int			n;
	TkMendKey	keys[TK_MEND_SMALL_KEYS_BATCH];
} Batch;

/*
 * Notes the topic's rows in the catalog, or with "is_read" asks whether it is still to be emptied.  The subtransaction
 * is rolled back, so that the repairer keeps no lock on the catalog while it waits for Kafka.
 */
static void
look_at_catalog(TkComparison *c, bool is_read)
{
	const TkDefinition *d = tk_pipeline->definition;

	BeginInternalSubTransaction(NULL);
	PushActiveSnapshot(GetTransactionSnapshot());
	SPI_connect();
	c->outdated |= !list_member(tk_list_topics_to_empty(d->pipeline_id), makeString(pstrdup(c->topic)));
	MemoryContextSwitchTo(TopTransactionContext);
	if (is_read)
		tk_load_protections(c);
	else
		c->seen_kept_keys = tk_find_scratch_rows(d, c->topic);
	SPI_finish();
	PopActiveSnapshot();
	RollbackAndReleaseCurrentSubTransaction();
	MemoryContextSwitchTo(TopTransactionContext);
	CurrentResourceOwner = TopTransactionResourceOwner;
	InvalidateCatalogSnapshot();
}

static bool
has_new_rows(TkComparison *c)
{
	return tk_read_raw_keys(c, NULL) > 0 || c->outdated || tk_is_redefined();
}

/* Most of the reading is done before the hold, which delays the pipeline's transactions. */
static void
send_batch(TkComparison *c, Batch *batch)
{
	TkMendTally tally = {0};

	if (batch->n == 0 || (c->outdated = has_new_rows(c)))
		return;
	tk_await_position(tk_pipeline->name, tk_hold_pipeline(tk_verified_entry));
	c->outdated = has_new_rows(c);
	tk_await_position(tk_pipeline->name,
					  tk_mend_keys(tk_verified_entry, InvalidOid, c->topic, batch->keys,
								   c->outdated ? 0 : batch->n, &tally));
	if (!c->outdated && (tally.sought != batch->n || tally.worker != tk_verified_entry->pid))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the pipeline has not sent all tombstones to topic \"%s\", which a swap has left", c->topic)));
	c->deleted += tally.sought;
	batch->n = 0;
	MemoryContextReset(batch->context);
}

static void
add_key(TkComparison *c, Batch *batch, const TkItem *record)
{
	TkBytes		bytes = tk_item_key(record);
	TkMendKey	key = {.partition = tk_item_partition(record),.len = bytes.len};

	if (tk_explain_protection(c, record) != NULL)
	{
		c->found.protected_keys++;
		return;
	}
	key.bytes = memcpy(MemoryContextAlloc(batch->context, bytes.len), bytes.data, bytes.len);
	batch->keys[batch->n++] = key;
	if (batch->n == (int) lengthof(batch->keys) || MemoryContextMemAllocated(batch->context, false) >= BATCH_BYTES)
		send_batch(c, batch);
}

/* The items of one key and partition are adjacent, and in the order of their offsets. */
static void
delete_living_keys(TkComparison *c)
{
	Batch	   *batch = palloc0(sizeof(Batch));
	const TkItem *item = tk_next_sorted_item(c->items);

	tk_enter_phase(TK_PHASE_DELETING);
	batch->context = AllocSetContextCreate(CurrentMemoryContext, "transactional_kafka scratch keys",
										   ALLOCSET_DEFAULT_SIZES);
	while (item != NULL && !c->outdated)
	{
		TkItem	   *earlier = memcpy(palloc(VARSIZE(item)), item, VARSIZE(item));

		item = tk_next_sorted_item(c->items);
		if (earlier->kind == TK_ITEM_RECORD &&
			(item == NULL || item->place != earlier->place || memcmp(item->key, earlier->key, sizeof(item->key)) != 0))
			add_key(c, batch, earlier);
		pfree(earlier);
	}
	if (!c->outdated)
		send_batch(c, batch);
}

static void
finish_topic(const TkComparison *c)
{
	PushActiveSnapshot(GetTransactionSnapshot());
	tk_forget_scratch_topic(tk_pipeline->definition, c->topic, c->seen_kept_keys, c->found.protected_keys == 0);
	PopActiveSnapshot();
	ereport(LOG,
			(errmsg("auto_repair of pipeline \"%s\" has emptied topic \"%s\", which a swap has left; keys deleted: "
					INT64_FORMAT ", keys of other writers: " INT64_FORMAT,
					tk_pipeline->name, c->topic, c->deleted, c->found.protected_keys)));
}

bool
tk_empty_scratch_topic(const TkVerifyRequest *request, const char *topic)
{
	TkComparison c = {.request = request,.topic = topic,.group_size = 1,.round = 1};

	tk_progress.table = InvalidOid;
	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	look_at_catalog(&c, false);
	c.items = tk_begin_items(TK_SORT_KB(&c));
	if (!c.outdated)
	{
		tk_await_sent_commits();
		tk_enter_phase(TK_PHASE_TOPIC);
		(void) tk_read_raw_keys(&c, c.items);
		c.before = c.read;
		look_at_catalog(&c, true);
	}
	if (!c.outdated)
		delete_living_keys(&c);
	tk_end_items(c.items);
	if (!c.outdated)
		finish_topic(&c);
	CommitTransactionCommand();
	MemoryContextSwitchTo(tk_pipeline->context);
	return !c.outdated;
}
