/*
 * topic_creation.h
 *	  Creates a topic with the settings that the cluster allows.
 */
#ifndef TK_TOPIC_CREATION_H
#define TK_TOPIC_CREATION_H

#include "postgres.h"

#include "topics/topic_plan.h"

/*
 * Waits for outages, and for the topic's leaders.  Returns the plan by which the topic was created, or NULL if Kafka
 * refuses the topic.  doing: for messages.
 */
extern const TkTopicPlan *tk_create_topic(const char *topic, TkTopicWish wish, const char *doing, TkKafkaError *error);

/*
 * Settles a List of TkTopicPlan, and asks Kafka to create their topics.  It doesn't wait for the creation, nor for an
 * outage to end, and reports no failure.
 */
extern void tk_order_planned_topics(const List *plans);

/* Adds what the topic goes without as the detail of an ereport(). */
extern int	tk_errdetail_plan_costs(const TkTopicPlan *plan);

/* Tells the log of a new topic, and what it goes without. */
extern void tk_log_created_topic(const TkTopicPlan *plan);

#endif							/* TK_TOPIC_CREATION_H */
