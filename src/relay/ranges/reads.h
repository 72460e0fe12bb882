/*
 * reads.h
 *	  One read of a table at the source: of a range or of some keys, and of their rows or their hashes.
 */
#ifndef TK_RELAY_RANGES_READS_H
#define TK_RELAY_RANGES_READS_H

#include "postgres.h"

#include "relay/connection.h"
#include "relay/doubts.h"
#include "relay/ranges/binary_rows.h"

typedef struct TkRead
{
	TkDoubt    *doubt;
	TkSource   *source;
	const char *plan;			/* see plans.h */
	const char *meeting;		/* the exported snapshot of a meeting; NULL: the read takes its own */

	/* What kafka.relay_choose_step() has returned */
	const char *step;
	const char *request;
	const char *asked;
	const char *notes;

	/* What the source has answered */
	Datum		seen;			/* its snapshot; 0: none yet */
	bool		is_of_standby;	/* that snapshot lists no running transactions, and so claims to see too many */
	const char *digests;
	List	   *types;			/* of the table's columns, as OIDs */
	const char *keys;
	const char *hashes;
	const char *place;			/* of the last row, in a read by blocks */
	int64		bytes;
	int64		took_ms;		/* in proportion to the rows */

	/* A comparison counts only while these are the same. */
	Oid			file;
	int64		gaps;

	/* For kafka.relay_conclude_read() */
	const char *verdict;
	const char *differing;
	const char *suspects;
} TkRead;

/* Keeps watch, and reads the notes of the apply worker.  The connection for reads must have it as its tick. */
extern void tk_watch_reads(void);

/* Replaces the rows in the copy.  The apply worker can't write to the copy until the caller commits. */
extern void tk_fetch_rows(TkRead *read);

/* Hands over the rows, as of a snapshot that sees the first "applied" transactions of the relay. */
extern void tk_read_rows(TkRead *read, Relation copy, int applied, TkTakeRow take, void *arg);

/*
 * The same in two halves, for another process than the supervisor.  Only the second half needs a lock on the copy.  The
 * snapshot sees all that the relay had applied at tk_plan_read().
 */
extern StringInfo tk_receive_rows(TkRead *read);
extern void tk_parse_received_rows(TkRead *read, Relation copy, StringInfo text, TkTakeRow take, void *arg);

/*
 * Returns the copy's columns.  Raises an error if the copy has a newer doubt, or if the read has other columns, as it
 * does until the stream brings a migration.
 */
extern List *tk_list_fitting_columns(const TkRead *read);

/*
 * The two halves of a comparison.  In between, the stream must pass the read.  The caller holds one snapshot from
 * before the first half, which gets the number of transactions that were applied then.
 */
extern void tk_list_hashes(TkRead *read, int applied);
extern void tk_compare_hashes(TkRead *read);

#endif							/* TK_RELAY_RANGES_READS_H */
