/*
 * idle_options.h
 *	  Tells kafka.check() which options can have no effect as things stand.
 */
#ifndef TK_IDLE_OPTIONS_H
#define TK_IDLE_OPTIONS_H

#include "postgres.h"

#include "sql/check/planned_pipeline.h"

/* Adds a row "ok" with a hint for each.  To be called after the tables are planned and Kafka is asked.  Needs SPI. */
extern void tk_advise_on_idle_options(const TkPlannedPipeline *pipeline);

/* Warns of the rules and patterns that match nothing, among the options of a call.  Needs SPI and privileges. */
extern void tk_warn_of_unmatched_options(const TkDefinition *d, Jsonb *given);

/* Adds a row for each pattern (char *) with an alternative that matches none of the names (char *).  Needs SPI. */
extern void tk_review_patterns(TkCheckReport *report, const char *item, List *patterns, List *names);

#define TK_SELECT_TABLE_NAMES \
	"SELECT nspname || '.' || relname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace " \
	"WHERE relkind IN ('r', 'p') AND c.oid >= 16384"

#endif							/* TK_IDLE_OPTIONS_H */
