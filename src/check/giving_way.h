/*
 * giving_way.h
 *	  Tells kafka.check() which tables would keep a pipeline from giving way when its WAL has no more room.
 */
#ifndef TK_GIVING_WAY_H
#define TK_GIVING_WAY_H

#include "postgres.h"

#include "check/planned_pipeline.h"

/* Needs SPI.  Call it after Kafka has answered about the topics, or has failed to. */
extern void tk_advise_on_giving_way(const TkPlannedPipeline *pipeline);

#endif							/* TK_GIVING_WAY_H */
