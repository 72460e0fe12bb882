/*
 * idle_options.h
 *	  Tells kafka.check() which options can have no effect as things stand.
 */
#ifndef TK_IDLE_OPTIONS_H
#define TK_IDLE_OPTIONS_H

#include "postgres.h"

#include "sql/api/planned_pipeline.h"

/* Adds a row "ok" with a hint for each.  To be called after the tables are planned and Kafka is asked.  Needs SPI. */
extern void tk_advise_on_idle_options(const TkPlannedPipeline *pipeline);

#endif							/* TK_IDLE_OPTIONS_H */
