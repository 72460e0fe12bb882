/*
 * blank_topics.h
 *	  Gives the settings of a new topic to one that a broker has created on a client's request.
 */
#ifndef TK_BLANK_TOPICS_H
#define TK_BLANK_TOPICS_H

#include "postgres.h"

#include "topics/topic_plan.h"

/* Takes a List of names, and returns those whose topics have never had a record, and which the pipeline may create. */
extern List *tk_find_blank_topics(const List *names);

/*
 * Alters such a topic, unless it has a setting of its own or Kafka refuses.  "topic" needs only its name, and gets the
 * settings and partitions that the topic has afterwards.  Returns the plan, or NULL if the topic stays as it is.
 */
extern const TkTopicPlan *tk_set_up_blank_topic(TkTopicSurvey *topic, TkTopicWish wish);

#endif							/* TK_BLANK_TOPICS_H */
