/*
 * rebuilt_plan.h
 *	  Finds out what Kafka allows a rebuild, and changes nothing there.
 */
#ifndef TK_REBUILT_PLAN_H
#define TK_REBUILT_PLAN_H

#include "postgres.h"

#include "rebuild/rebuilt_topic.h"
#include "topics/topic_wish.h"

/*
 * Chooses the partitions and settings, and checks the ACLs of each step.  Returns false if the topic doesn't exist.
 * may_create: the pipeline creates its topics, and so adds settings of its own.
 */
extern bool tk_plan_rebuilt_topic(TkRebuiltTopic *topic, TkTopicWish wish, bool may_create);

/* Sets topic->deleting and topic->keeps_records for the policy in topic->settings. */
extern void tk_plan_removal(TkRebuiltTopic *topic);

#endif							/* TK_REBUILT_PLAN_H */
