/*
 * call_topics.h
 *	  Asks Kafka which topics are compacted, for a call that wants TRUNCATE to be sent.
 */
#ifndef TK_CALL_TOPICS_H
#define TK_CALL_TOPICS_H

#include "postgres.h"

#include "pipelines/definitions.h"

/* The options that a call gives */
typedef struct TkCall
{
	Jsonb	   *given;			/* those of the pipeline */
	List	   *choices;		/* of TkTableChoice: those of tables */
	List	   *tables;			/* the OIDs of the tables that a new pipeline is given */
	List	   *topics;			/* of TkPlannedTopic: those about which Kafka has answered */
} TkCall;

/* May this server ask the pipeline's Kafka, and may this transaction wait for it?  The pipeline_id may be 0. */
extern bool tk_may_contact_kafka(const TkDefinition *d);
extern bool tk_may_wait_for_kafka(void);

/*
 * Fills call->topics if the call's option operations has "truncate".  "d" doesn't have the call's options yet, and for
 * a new pipeline its pipeline_id is 0.  Call it before taking locks.  Needs SPI.
 */
extern void tk_survey_topics_of_call(const TkDefinition *d, TkCall *call);

#endif							/* TK_CALL_TOPICS_H */
