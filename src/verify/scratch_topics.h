/*
 * scratch_topics.h
 *	  Empties the topic that the new table of a swap has left.
 */
#ifndef TK_SCRATCH_TOPICS_H
#define TK_SCRATCH_TOPICS_H

#include "postgres.h"

#include "registry/verification.h"

/* For the repairer, outside a transaction.  Returns false if the attempt was disturbed. */
extern bool tk_empty_scratch_topic(const TkVerifyRequest *request, const char *topic);

#endif							/* TK_SCRATCH_TOPICS_H */
