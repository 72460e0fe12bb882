/*
 * callbacks.h
 *	  What the reorder buffer calls when it replays a transaction.
 */
#ifndef TK_CALLBACKS_H
#define TK_CALLBACKS_H

#include "postgres.h"

/* Replaces the callbacks of the slot's plugin. */
struct LogicalDecodingContext;
extern void tk_install_callbacks(struct LogicalDecodingContext *ctx);

/* The transaction has n changes here that the reorder buffer doesn't deliver.  They keep their numbers. */
extern void tk_count_dropped_changes(int64 n);

#endif							/* TK_CALLBACKS_H */
