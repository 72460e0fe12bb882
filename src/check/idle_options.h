/*
 * idle_options.h
 *	  Tells kafka.check() and other calls which options can have no effect as things stand.
 */
#ifndef TK_IDLE_OPTIONS_H
#define TK_IDLE_OPTIONS_H

#include "postgres.h"

#include "check/call_topics.h"
#include "check/planned_pipeline.h"

/* Adds a row "ok" with a hint for each.  To be called after the tables are planned and Kafka is asked.  Needs SPI. */
extern void tk_advise_on_idle_options(const TkPlannedPipeline *pipeline);

/*
 * Warns of those options of a call that have no effect, and of its patterns that match nothing, or refuses these
 * (pattern_review.h).  "d" and its tables have the options by now.  before: the pipeline's former options; NULL for a
 * new pipeline.  Needs SPI and privileges.
 */
extern void tk_review_given_options(const TkDefinition *d, const TkCall *call, const TkPipelineOptions *before);

#endif							/* TK_IDLE_OPTIONS_H */
