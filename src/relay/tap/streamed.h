/*
 * streamed.h
 *	  The tables of the stream, and the state of their copies.
 */
#ifndef TK_RELAY_TAP_STREAMED_H
#define TK_RELAY_TAP_STREAMED_H

#include "postgres.h"

#include "replication/logicalproto.h"

#include "relay/copies.h"
#include "relay/copy_rows.h"
#include "relay/tap/computed_columns.h"

/* What becomes of a table's changes; see kafka.relay_judge_backlog().  Outside a backlog each copy follows. */
typedef enum TkBacklogVerdict
{
	TK_FOLLOW,
	TK_PASS,
	TK_LEAVE_OUT
} TkBacklogVerdict;

typedef struct TkStreamedTable
{
	LogicalRepRelId id;			/* its OID at the source */
	StringInfoData relation;	/* the body of its last Relation message */
	bool		is_unfollowed;	/* that message has come in a replay (witness.c), and no change since */
	uint64		generation;		/* of what follows */
	TransactionId read_in;		/* the source's transaction in which it was last read */
	TransactionId doubted_in;	/* the last one that has raised a doubt */

	Oid			copy;			/* Invalid: there is none */
	bool		is_ignored;		/* the relay doesn't want the table, or can't copy it */
	bool		inserts_only;	/* the table has no replica identity of its own */
	bool		keeps_rows;		/* this field and the next two are as in kafka.relay_table */
	bool		is_supplied;
	bool		is_empty;
	bool		has_checked_old_rows;	/* in this generation */
	bool		is_unfilled;	/* the copy has never had the table's older rows */
	bool		has_sent_placeholder;	/* meanwhile */
	bool		is_doubted;		/* the copy may have other rows than the table */
	bool		differs;		/* ... and is known to have other keys */
	Bitmapset  *uncertain;		/* the copy's columns that may get the values of a hidden column */

	/* For changed_types.c: for each column of the Relation message the copy's, if ALTER TYPE can extend its type */
	AttrNumber *changeable;		/* NULL: the table has no such column */

	/* For computed_values.c */
	TkComputedColumns *computed;	/* NULL: the relay computes no column of the table */
	Bitmapset  *from_copy;		/* the columns that the present change has computed with values of the copy */

	/* For backlog.c */
	TkBacklogVerdict verdict;
	bool		was_sent;		/* the verdict is from a transaction that all lost pipelines have sent */
	XLogRecPtr	warned_until;	/* leaving out a change from before this position needs no further warning */
	bool		has_warned_of_values;	/* nor does an UPDATE without its TOASTed values */

	/* For large_values.c */
	Bitmapset  *needed;			/* the copy's columns whose unchanged values a pipeline sends */
	uint64		needed_in[3];	/* the generation, invalidations and definitions of which that was true */

	/* For fit.c */
	TransactionId ranges_in;	/* the source's transaction in which the next field was read */
	TkRanges	ranges;			/* without keys: there are none */
} TkStreamedTable;

/* Begins the worker's transaction, unless PostgreSQL has done so.  PostgreSQL commits it in any case. */
extern void tk_join_transaction(void);

/* Takes a Relation message in PostgreSQL's place.  One of a replay is followed only at the table's next change. */
extern void tk_note_relation(StringInfo body, bool is_replayed);

/* Returns a table that has had such a message. */
extern TkStreamedTable *tk_get_streamed_table(LogicalRepRelId id);

/* Returns the body of a table's last Relation message, or NULL if it has had none. */
extern const StringInfoData *tk_find_streamed_relation(LogicalRepRelId id);

/* Copies may have been altered or put in doubt. */
extern void tk_outdate_streamed_tables(void);

/* A change has shown that the copy has other keys than its table. */
extern void tk_note_wrong_copy(TkStreamedTable *table, const char *why, TkCopyDifference difference);

/* The same if the change has mended the copy, so that its ranges needn't begin anew */
extern void tk_note_difference(TkStreamedTable *table, TkCopyDifference difference);

/*
 * A record lacks a value.  The snapshot of a first copy must then send all rows, also those that the stream has sent.
 */
extern void tk_note_placeholder(TkStreamedTable *table);

/* These two keep track of whether a supplied table has rows. */
extern void tk_note_supplied_change(TkStreamedTable *table);
extern void tk_note_truncation(TkStreamedTable *table);

/* An UPDATE or DELETE has locked a copy that logs more than its table. */
extern void tk_warn_of_old_rows(TkStreamedTable *table);

#endif							/* TK_RELAY_TAP_STREAMED_H */
