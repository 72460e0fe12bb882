/*
 * reorder.h
 *	  Gives WAL records to PostgreSQL's reorder buffer, and keeps large transactions small there.
 */
#ifndef TK_REORDER_H
#define TK_REORDER_H

#include "postgres.h"

#include "replication/logical.h"

/* other_plugin: another library stands before pgoutput, and may send rows of tables that aren't published. */
extern void tk_reorder_init(LogicalDecodingContext *ctx, bool other_plugin);

/* Decodes the record that the context's reader has read last. */
extern void tk_reorder_record(LogicalDecodingContext *ctx);

#endif							/* TK_REORDER_H */
