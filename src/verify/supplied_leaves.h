/*
 * supplied_leaves.h
 *	  The leaves of a compared table whose rows come from a relay's source.
 */
#ifndef TK_VERIFY_SUPPLIED_LEAVES_H
#define TK_VERIFY_SUPPLIED_LEAVES_H

#include "postgres.h"

#include "verify/comparison.h"

/* Adds the supplied ones among these tables to c->scans, and returns the others. */
extern List *tk_set_supplied_apart(TkComparison *c, const List *members);

/*
 * The caller of these functions holds no lock on the table.  They may set c->outdated or c->no_verdict.  The first one
 * adds the rows of this round as items.  The second one must follow when all members of the group have been read, and
 * waits until the relay has applied all that these reads have seen.
 */
extern void tk_read_supplied_leaves(TkComparison *c);
extern void tk_end_supplied_reads(const List *group);

/*
 * Asks for a batch of c->lacking_rows, which begins with "item".  Returns the first item that is left.  If there is
 * one, the topic has the batch by then.
 */
extern const TkItem *tk_send_supplied_batch(TkComparison *c, const TkItem *item);

/* Waits until the topics have the rows that the pipeline has wanted from the source so far. */
extern void tk_await_wanted_rows(const List *group);

#endif							/* TK_VERIFY_SUPPLIED_LEAVES_H */
