/*
 * sent_events.h
 *	  The events of an outbox that were sent while its snapshot is not finished.
 */
#ifndef TK_SENT_EVENTS_H
#define TK_SENT_EVENTS_H

#include "postgres.h"

#include "lib/stringinfo.h"

#include "base/checkpoint_data.h"
#include "decode/tuple_reader.h"

/* The events of one outbox in one checkpoint */
typedef struct TkEventBatch
{
	Oid			relid;
	int64		checkpoint;
	XLogRecPtr	commit_lsn;		/* of the last one that the stream has sent; Invalid: none */
	TkCopied	copied;			/* the snapshot's position before its last one; number 0: none */
	StringInfoData hashes;
} TkEventBatch;

/*
 * Both are for a new row of an outbox whose snapshot is not finished.  The first returns true if the row's event was
 * sent, and the caller must then leave the row out.  In doubt it returns false.
 */
extern bool tk_skip_sent_event(const TkTable *table, const TkTuples *tuples);
extern void tk_note_sent_event(const TkTable *table, const TkTuples *tuples);

/* Has the stream or the snapshot sent an event of this outbox since its snapshot was asked for? */
extern bool tk_has_sent_events(Oid relid);

/* Returns the oldest batch of this checkpoint or an earlier one, or NULL.  The second function frees that batch. */
extern const TkEventBatch *tk_find_event_batch(int64 checkpoint);
extern void tk_drop_event_batch(void);

/* Adds the hashes of a batch that an earlier process has stored. */
extern void tk_restore_sent_events(Oid relid, const char *hashes, Size size);

/* Forgets the events of all outboxes that aren't in this set of OIDs, and returns those outboxes. */
extern List *tk_forget_sent_events(const List *kept);

#endif							/* TK_SENT_EVENTS_H */
