/*
 * planned_records.h
 *	  Tells kafka.check() which tables have records that can't be sent.
 */
#ifndef TK_PLANNED_RECORDS_H
#define TK_PLANNED_RECORDS_H

#include "postgres.h"

#include "check/planned_pipeline.h"

/* To be called when the pipeline's topics have what Kafka has answered, if it has. */
extern void tk_plan_records_of_tables(const TkPlannedPipeline *pipeline);

/* Goes by Kafka's answer about the table's topic, or else by what the pipeline knows. */
extern bool tk_has_compacted_topic(const TkPlannedTable *table);

#endif							/* TK_PLANNED_RECORDS_H */
