/*
 * scratch_topics.h
 *	  Empties the topic that the new table of a swap has left.
 */
#ifndef TK_SCRATCH_TOPICS_H
#define TK_SCRATCH_TOPICS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "registry/verification.h"

/* Returns the topics (String) that auto_repair is to empty now.  Needs SPI. */
extern List *tk_list_topics_to_empty(int32 pipeline_id);

/* For the repairer, outside a transaction.  Returns false if the attempt was disturbed. */
extern bool tk_empty_scratch_topic(const TkVerifyRequest *request, const char *topic);

#endif							/* TK_SCRATCH_TOPICS_H */
