/*
 * reader.h
 *	  The supervisor's connection for reads, and the steps that each of its reads needs.
 *
 * A table is read in "ranges": short reads in the order of a unique index, each of which goes on at the "cursor" where
 * the last one ended.  Before a read the relay makes a "plan", which names that index, or says why the table has no
 * ranges (plans.h).  A "turn" is some reads, and a wait until the stream has "passed" them, that is,
 * until the apply worker has applied all that they have seen.  See "Ranges" in ../README.
 */
#ifndef TK_RELAY_RANGES_READER_H
#define TK_RELAY_RANGES_READER_H

#include "postgres.h"

#include "pipelines/supplied.h"
#include "relay/ranges/reads.h"

/* A read is sized for this time, and in one turn no read of another table begins after it. */
#define TK_STEP_MS 200

/*
 * SQL for the new sizes (../receiver/sizes.sql) after the step $1 with the request $2 was too large.  The wide rows may
 * be at its end, so the next eight reads get an eighth of its rows each.
 */
#define TK_SHRUNK_SIZES "jsonb_build_object($1, ($2::jsonb ->> 'limit')::integer / 8 + 1, 'small ' || $1, 8)"

/* The connection lasts at most as long as the memory context of the first call. */
extern void tk_begin_reader(void);
extern TkSource *tk_open_reader(const TkRelay *relay);
extern void tk_close_reader(void);

/* Returns at most as many bytes as max_read_rate allows for one read. */
extern int64 tk_limit_read_bytes(int64 bytes);

/* Returns the JSON that kafka.relay_adapt_sizes() needs beside the request and "rows". */
extern char *tk_describe_cost(const TkRead *read);

/* Returns the copy's columns for the key in read->plan. */
extern TkSupplyKey tk_map_planned_key(const TkRead *read);

/*
 * Sets read->plan.  Returns the transaction for which the read must wait, or NULL.  The arguments are those of
 * TkPlanRequest, and may be NULL.  Raises index_corrupted if the table's index is unsound, and
 * TK_OTHER_SERVER like the next function.
 */
extern const char *tk_plan_read(TkRead *read, const char *preferred, const char *published);

/*
 * The same in two halves, so that n reads on one connection share a round trip.  The answer has a row for each read,
 * and also tells whether its table had no blocks after the plan was made.
 */
extern TkTextRows tk_ask_for_plans(TkRead *reads, int n, const char *const *published);
extern const char *tk_take_plan(TkRead *read, TkTextRows plans, int row);
extern bool tk_is_planned_as_empty(TkTextRows plans, int row);

/* Raises this error unless the connection leads to the server and database from which the stream comes. */
#define TK_OTHER_SERVER ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE
extern void tk_prove_server(TkSource *source, const TkRelay *relay);

/* Runs step(read) in a subtransaction.  After an error it returns false, and tk_postpone_read() must follow. */
extern bool tk_attempt_read(bool (*step) (void *arg), TkRead *read);
extern void tk_postpone_read(const TkRead *read);

/* Waits until the stream has passed all reads so far.  Returns false if it has stalled. */
extern bool tk_await_stream(const TkRelay *relay);

/* Commits without a flush.  A crash takes back at most a turn, whose end flushes the WAL. */
extern void tk_commit_step(void);

#endif							/* TK_RELAY_RANGES_READER_H */
