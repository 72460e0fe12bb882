/*
 * silent.h
 *	  Comparisons that a relay asks for, and of which nobody hears unless the topic differs.
 */
#ifndef TK_VERIFY_SILENT_H
#define TK_VERIFY_SILENT_H

#include "postgres.h"

#include "nodes/pg_list.h"

struct TkComparison;

/*
 * For a relay's supervisor, in a transaction.  The first function notes a request for each pipeline that sends this
 * leaf, except as an outbox.  The second one starts their repairers, and is to be called again and again.
 * keeps_keys: the leaf has lost no row, and its unique indexes have the same values as before.
 */
extern void tk_request_silent_comparison(Oid relid, bool keeps_keys);
extern void tk_start_silent_comparisons(void);

/* The rest is for the repairer, and needs SPI.  This returns the set of the sent tables that have requests. */
extern List *tk_list_silent_comparisons(int32 pipeline_id);

/* Returns whether the table is to be compared.  The caller must commit first. */
extern bool tk_begin_silent_comparison(Oid relid);
extern void tk_end_silent_comparison(const struct TkComparison *c);

/* Returns the set of the leaves that the comparison is to read, or NIL for all.  The table must have been described. */
extern List *tk_choose_silent_leaves(const struct TkComparison *c);

/* Gives the table its warning, because no comparison can spare it. */
extern void tk_fail_silent_comparison(Oid relid, const char *why);

#endif							/* TK_VERIFY_SILENT_H */
