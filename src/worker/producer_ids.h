/*
 * producer_ids.h
 *	  Stores the ids of the pipeline's producers, which prove that a record is its own.
 */
#ifndef TK_PRODUCER_IDS_H
#define TK_PRODUCER_IDS_H

#include "postgres.h"

/* Call this for each checkpoint, outside a transaction.  It rarely begins one. */
extern void tk_store_producer_id(int64 id);

#endif							/* TK_PRODUCER_IDS_H */
