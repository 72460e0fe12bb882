/*
 * fence.h
 *	  Finds a position of the source's stream that comes after all transactions which a snapshot sees.
 */
#ifndef TK_RELAY_FENCE_H
#define TK_RELAY_FENCE_H

#include "postgres.h"

#include "relay/connection.h"

/*
 * SQL for a position after all commits that the query's snapshot sees.  A standby shows a commit just before its replay
 * position passes that record, so there the next record counts too, if one has arrived.
 */
#define TK_AFTER_SNAPSHOT \
	"CASE WHEN pg_is_in_recovery() THEN (SELECT replayed + (pg_last_wal_receive_lsn() > replayed IS TRUE)::integer " \
	"FROM pg_last_wal_replay_lsn() replayed) ELSE greatest(pg_current_wal_insert_lsn(), pg_current_wal_lsn()) END"

/* The columns that a query at the source needs for a fence.  The positions are read after the query's snapshot. */
#define TK_FENCE_COLUMNS \
	"(SELECT pg_snapshot_xmax(s)::text::bigint - (SELECT count(*) FROM pg_snapshot_xip(s)) " \
	"FROM pg_current_snapshot() s), " TK_AFTER_SNAPSHOT ", " \
	"CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_flush_lsn() END, to_regproc('aurora_version') IS NOT NULL"

/* The prefix of the empty logical messages that a fence needs on Aurora */
#define TK_FENCE_PREFIX "transactional_kafka fence"

/* A fence begins with zeros, and is valid for one run of one server. */
typedef struct TkFence
{
	XLogRecPtr	position;
	int64		ended;			/* it holds while the source has ended this many transactions */
} TkFence;

/*
 * Moves the fence past the snapshot of "answer", which has TK_FENCE_COLUMNS from the column "first" on.  That may
 * commit an empty transaction on the connection.  With covers_messages the fence also comes after the logical messages
 * that were emitted outside transactions, except on Aurora.
 */
extern void tk_move_fence(TkFence *fence, TkSource *source, TkTextRows answer, int first, bool covers_messages);

/* Returns a fence for all earlier snapshots, once the source has flushed it.  So no crash takes that position back. */
extern XLogRecPtr tk_await_durable_fence(TkSource *source);

#endif							/* TK_RELAY_FENCE_H */
