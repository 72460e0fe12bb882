/*
 * copies.h
 *	  Replaces the rows of a copy unseen by pipelines, and tells them what their topics lack.
 */
#ifndef TK_RELAY_COPIES_H
#define TK_RELAY_COPIES_H

#include "postgres.h"

#include "commands/copy.h"

/* What differs between a copy and its table, as in kafka.relay_table.difference and kafka.relay_difference() */
typedef enum TkCopyDifference
{
	TK_COPY_SAME,
	TK_COPY_VALUES,				/* the copy has had the right keys all the time */
	TK_COPY_KEYS,				/* it has got all inserts, but has lost its older rows */
	TK_COPY_CHANGES				/* it may have missed any change */
} TkCopyDifference;

/* Loads these columns (String) from COPY's text format, and returns the number of rows.  read: NULL for no rows. */
extern uint64 tk_replace_rows(Oid relid, List *columns, copy_data_source_cb read);

extern void tk_subscribe_to_copy(Oid subscription, Oid relid, bool applies);

/*
 * The copy equals its table again, after a comparison or with new rows.  first: it has never had rows before.  lost:
 * the relay may have missed transactions.  why: the cause of the doubt.
 */
extern void tk_report_mended_copy(Oid relid, TkCopyDifference difference, bool first, bool lost, const char *why);

/* The same for one pipeline, in a privileged section */
struct TkSentTable;
extern void tk_report_to_pipeline(const struct TkSentTable *table, Oid relid, TkCopyDifference difference, bool first,
								  bool lost, const char *why);

/* Brings the lasting warnings about a copy up to date. */
extern void tk_review_copy(Oid relid);

#endif							/* TK_RELAY_COPIES_H */
