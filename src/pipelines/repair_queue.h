/*
 * repair_queue.h
 *	  The process of kafka.repair() hands rows and stale keys to the pipeline's worker.
 *
 * Only one process at a time may call the first four functions for a pipeline.  It must hold no lock or snapshot,
 * because they wait for the worker while they serve interrupts.  They raise an error if the pipeline is paused, stopped
 * or dropped.  What the worker can't do at once, or loses by a restart, is left out: the caller compares again, and
 * finds it.
 */
#ifndef TK_REPAIR_QUEUE_H
#define TK_REPAIR_QUEUE_H

#include "postgres.h"

#include "access/transam.h"
#include "storage/itemptr.h"

#include "base/change_id.h"
#include "pipelines/supplied.h"
#include "registry/registry.h"

/* The most keys and rows of one call.  Keys hold the pipeline up, and each call costs a checkpoint. */
#define TK_MEND_BATCH 10000
#define TK_MEND_SMALL_KEYS_BATCH 50000
#define TK_MEND_ROWS_BATCH 100000

/* A version of a row.  Its writer has committed, and the pipeline has passed that commit. */
typedef struct TkMendRow
{
	Oid			leaf;
	Oid			filenode;
	ItemPointerData tid;
	TransactionId xmin;			/* raw */
} TkMendRow;

/* A key that only Kafka has */
typedef struct TkMendKey
{
	int32		partition;
	const char *bytes;			/* as the topic has it */
	size_t		len;
	const char *json;			/* the same by tk_append_key_json(); empty: send only a tombstone */
	size_t		json_len;
	XLogRecPtr	last_lsn;		/* the position that its last record names; invalid: none */
} TkMendKey;

/*
 * Has those of the versions sent as "r" that nobody has replaced.  They are sorted by leaf and tid.  Returns a
 * position: when consumers see the pipeline up to there, they see these records, unless the worker has ended.  Adds
 * to the tally.
 */
extern XLogRecPtr tk_mend_rows(TkPipelineEntry *entry, const TkMendRow *rows, int n, TkMendTally *tally);

/* Has the worker call tk_want_rows(), for a process that can't commit. */
extern void tk_mend_supplied_rows(TkPipelineEntry *entry, Oid leaf, const TkSupplyKey *key, const List *keys);

/*
 * Asks the worker to send nothing after some position, and returns that.  The hold ends by tk_mend_keys(), by the end
 * of this process or of the worker, or by itself after some seconds.
 */
extern XLogRecPtr tk_hold_pipeline(TkPipelineEntry *entry);

/*
 * Has the keys deleted in the table's topic if the hold has lasted until now, and ends it.  n may be 0.  Returns a
 * position as above.  In the tally "sought" counts the keys whose deletes the worker has appended, and "found" the
 * records of these deletes.  Without a table each key gets only a tombstone.
 */
extern XLogRecPtr tk_mend_keys(TkPipelineEntry *entry, Oid table, const char *topic, const TkMendKey *keys, int n,
							   TkMendTally *tally);

/* A process that serves several calls says that another one begins. */
extern void tk_begin_mending(void);

/*
 * The rest is for the worker.
 */

/* Returns the id of a block whose rows are mended, or of deletes.  No snapshot and no WAL record has its position. */
static inline TkChangeId
tk_mended_block_id(BlockNumber block)
{
	TkChangeId	id = tk_snapshot_row_id(0, block, InvalidOffsetNumber, InvalidTransactionId);

	id.commit_lsn = id.lsn = TK_SNAPSHOTS_END;
	return id;
}

/* Such a change is left out if it can't be sent.  It never stops the pipeline, and makes no dead letter. */
static inline bool
tk_is_mended(const TkChangeId *id)
{
	return id->commit_lsn == TK_SNAPSHOTS_END;
}

/* What comes with a request.  It is valid until tk_follow_mend_request() returns another one. */
typedef struct TkMendLoad
{
	uint64		call;			/* the same for all requests of one repair */
	bool		is_automatic;
	int			n;
	const TkMendRow *rows;
	const TkMendKey *keys;
	Oid			table;			/* of the keys */
	const char *topic;
} TkMendLoad;

extern const TkMendLoad *const tk_mend_load;

/* Returns what is asked of this process now.  A request that an earlier worker has taken is not. */
extern TkMendRequest tk_follow_mend_request(TkPipelineEntry *entry);

/* Answers that request, if it is still posted.  To be called outside a transaction. */
extern void tk_post_mend_answer(TkPipelineEntry *entry, XLogRecPtr position, TkMendTally tally);

#endif							/* TK_REPAIR_QUEUE_H */
