/*
 * passed_changes.h
 *	  Queues the changes that a relay has passed as messages.
 */
#ifndef TK_DECODE_PASSED_CHANGES_H
#define TK_DECODE_PASSED_CHANGES_H

#include "postgres.h"

#include "replication/logical.h"

#include "server/relayed/passed_rows.h"

/* PostgreSQL has just queued the record's message, whose head and rest these are.  Replaces it by its change. */
extern void tk_queue_passed_change(LogicalDecodingContext *ctx, const TkPassedHead *head, StringInfo rest);

#endif							/* TK_DECODE_PASSED_CHANGES_H */
