/*
 * entry.h
 *	  The shared memory in which a relay's supervisor, its apply worker and sessions meet.
 *
 * An entry exists while its supervisor runs.
 */
#ifndef TK_RELAY_ENTRY_H
#define TK_RELAY_ENTRY_H

#include "postgres.h"

#include "access/xlogdefs.h"
#include "datatype/timestamp.h"
#include "miscadmin.h"
#include "storage/condition_variable.h"
#include "storage/latch.h"

#define TK_GATE_OPEN PG_UINT64_MAX

#include "base/causes.h"

/* A hint may list the columns of a table. */
#define TK_RELAY_TEXT_MAX 2048

/* Why a relay doesn't follow its source */
typedef struct TkRelayTrouble
{
	char		state[16];		/* empty: there is no trouble */
	TkStateCause cause;
	char		reason[512];
	char		hint[TK_RELAY_TEXT_MAX];
} TkRelayTrouble;

/* The apply worker's last error */
typedef struct TkApplyError
{
	int			sqlerrcode;		/* 0: it has committed since */
	int64		count;
	int			repeats;		/* errors of this kind in a row */
	int			cut_streams;	/* streams whose connection has failed since that commit */
	int			failed_starts;	/* since this error; see tap/reports.c */
	bool		is_at_start;	/* the stream had not begun */
	Oid			table;			/* at the source: that of the row, or Invalid */
	char		message[400];
	char		hint[TK_RELAY_TEXT_MAX];
} TkApplyError;

/* The relay's WAL up to "own" has the source's transactions up to "at_source". */
typedef struct TkAppliedPosition
{
	XLogRecPtr	at_source;
	XLogRecPtr	own;
} TkAppliedPosition;

/* Positions and the time "committed_at" are the source's. */
typedef struct TkRelayState
{
	/* The gate: see tap/apply_limit.c */
	XLogRecPtr	limit;			/* the apply worker begins the transactions that commit before this position */
	XLogRecPtr	passed;			/* the commit of the last one that it has begun */
	XLogRecPtr	waiting;		/* how far the stream has come while the worker waits there; Invalid: it doesn't */
	int64		limit_heartbeat;	/* the number of the last heartbeat from before the limit was set */

	/* What the apply worker has committed */
	XLogRecPtr	written;		/* in the relay's WAL */
	TimestampTz committed_at;
	TimestampTz applied_at;
	int64		messages;
	XLogRecPtr	heartbeat;		/* how far the stream had come at the last one */
	int64		heartbeat_number;
	TkApplyError error;

	/* The apply worker's present transaction */
	TimestampTz changing_since; /* 0: it is changing no copy */
	char		changed_table[2 * NAMEDATALEN];
	int64		changed_us;		/* when it has begun with that table, by tk_now_us(); this outlasts the commit */

	/* Requests of sessions */
	bool		yield;			/* the supervisor shall release the relay's lock */
	bool		survey;			/* ... compare the catalogs before it answers */
	bool		has_demand;		/* ... look for the rows that pipelines wait for */
	int64		asked;			/* counts the requests for a heartbeat */
	int64		answered;		/* after so many of them, the heartbeat with the number "answer" was sent */
	int64		answer;

	/* What the supervisor knows */
	TkRelayTrouble trouble;
	int64		answered_us;	/* when the source has last answered a heartbeat, by tk_now_us() */
	uint32		accepted_s;		/* when a heartbeat has last found that the relay has the claim, in seconds */
	TimestampTz sender_worked_at;	/* when a heartbeat has last found the walsender at work */
	bool		has_contact;	/* the next three fields are known */
	int64		clock_offset;	/* the source's clock minus ours */
	int64		retained_wal;	/* -1: none */
	int64		wal_until_lost;

	/* See handover.c and tap/confirmation.c.  The times are those of tk_now_us(). */
	int64		notes_wanted_us;
	int64		noted_us;
	TkAppliedPosition in_kafka;
	XLogRecPtr	slot_confirmed; /* at the last heartbeat */
	int64		wal_limit;		/* the bytes that the source lets a slot retain; 0: no limit is known */
	bool		relies_on_disk; /* in spite of "confirm": "kafka", the slot has passed in_kafka */
	int64		awaits_standbys_us; /* since when the slot waits for the relay's standbys; 0: it doesn't */
	bool		is_replaced;	/* another relay has the claim (claim.c) */
	bool		has_claim;		/* Kafka has confirmed the claim since the stream has begun (handover.c) */
} TkRelayState;

typedef struct TkAppliedIds
{
	TransactionId at_source;
	TransactionId own;
} TkAppliedIds;

#define TK_APPLIED_RING 8192

/* The last transactions of the apply worker: see ranges/applied.c */
typedef struct TkApplied
{
	pid_t		worker;
	uint64		count;
	TkAppliedIds ring[TK_APPLIED_RING];
} TkApplied;

/* See watch.c and tap/heartbeats.c. */
typedef struct TkHeartbeat
{
	int64		number;
	XLogRecPtr	fence;			/* it is applied when the stream has reached this position */
	TimestampTz at;				/* by the source's clock */
	int64		claim;			/* the number in the source's table "heartbeat" */
} TkHeartbeat;

#define TK_HEARTBEATS_MAX 64
#define TK_SERVER_NAME_MAX 64

/* The heartbeats that were sent, the oldest one first.  Some may have been applied. */
typedef struct TkHeartbeats
{
	char		server[TK_SERVER_NAME_MAX]; /* whose positions the fences are: see TK_SERVER_NAME */
	int			count;
	TkHeartbeat queue[TK_HEARTBEATS_MAX];
} TkHeartbeats;

typedef struct TkRelayEntry
{
	Oid			database;		/* Invalid: the entry is free */
	Latch	   *supervisor;
	Latch	   *apply_worker;	/* of the last one that has looked for a heartbeat, or NULL */
	ConditionVariable changed;
	TkRelayState state;
	TkHeartbeats heartbeats;
	TkApplied	applied;
} TkRelayEntry;

extern void tk_relay_entries_init(void);

/* Makes this process the supervisor of its database, until it exits.  Returns false if there is one already. */
extern bool tk_take_relay_entry(void);

/* Returns this database's entry, locked.  NULL: there is none, and nothing is locked. */
extern TkRelayEntry *tk_lock_relay_entry(void);
extern void tk_unlock_relay_entry(void);

/* Copies the state.  Returns false if there is no entry. */
extern bool tk_read_relay_state(TkRelayState *state);

/* Returns the state's accepted_s without a lock, or 0 if there is no entry. */
extern uint32 tk_peek_accepted_time(void);

/* Sets one field of the state, and wakes the supervisor if another process does so. */
#define TK_SET_RELAY_STATE(field, value) \
	do { \
		TkRelayEntry *entry_ = tk_lock_relay_entry(); \
		if (entry_ != NULL) \
		{ \
			entry_->state.field = (value); \
			if (entry_->supervisor != MyLatch) \
				SetLatch(entry_->supervisor); \
			tk_unlock_relay_entry(); \
		} \
	} while (0)

/* Hands a heartbeat of this server to the apply worker. */
extern void tk_queue_heartbeat(TkHeartbeat heartbeat, const char *server);

/* The relay has another stream or definition, so what the supervisor and the apply worker have said is outdated. */
extern void tk_forget_stream_state(void);

#endif							/* TK_RELAY_ENTRY_H */
