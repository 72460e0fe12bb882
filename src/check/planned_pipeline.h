/*
 * planned_pipeline.h
 *	  The pipeline that kafka.check() judges, and its tables.
 */
#ifndef TK_PLANNED_PIPELINE_H
#define TK_PLANNED_PIPELINE_H

#include "postgres.h"

#include "check/check_report.h"
#include "kafka/wire/kafka_survey.h"
#include "publishing/sent_table.h"

/* The topic that some tables would have */
typedef struct TkPlannedTopic
{
	char		name[TK_TOPIC_MAX + 1];
	const TkTableEntry *first;	/* of the first of these tables */
	bool		exists;			/* these three are what Kafka has answered */
	TkCleanup	cleanup;
	int			partitions;		/* that it has or would get; 0 or less: not known */
	const TkTopicSettings *settings;	/* likewise; NULL: not known */
} TkPlannedTopic;

/* A table that the pipeline would send under its own name */
typedef struct TkPlannedTable
{
	TkSentTable *sent;
	const TkPlannedTopic *topic;	/* NULL: it is an outbox whose rows name theirs */
	TkReportRow *row;			/* its first row, which is "ok" until it has a problem */
} TkPlannedTable;

typedef struct TkPlannedPipeline
{
	TkCheckReport *report;
	TkDefinition d;				/* as create_pipeline() would define it; its pipeline_id is 0 */
	const TkPipelineOptions *options;
	Jsonb	   *given;			/* the options to judge: all for kafka.check(), and for a call its own */
	List	   *choices;		/* of TkTableChoice */
	const TkDefinition *existing;	/* the options are this pipeline's; NULL: they are the caller's */
	bool		keeps_tables;	/* the tables of the existing pipeline are judged too */
	bool		is_heir;		/* it would continue a lost pipeline, so its patterns count as applied */

	/* tk_plan_tables() fills these. */
	List	   *tables;			/* of TkPlannedTable */
	List	   *topics;			/* of TkPlannedTopic, also of tables that are refused */
	List	   *passed_over;	/* OIDs of the tables that go to the topic of a table that they inherit from */
} TkPlannedPipeline;

#endif							/* TK_PLANNED_PIPELINE_H */
