/*
 * progress_topic.h
 *	  The settings with which a pipeline creates its progress topic, and kafka.check() validates them.
 */
#ifndef TK_PROGRESS_TOPIC_H
#define TK_PROGRESS_TOPIC_H

#include "kafka/client/kafka_producer.h"

/* Returns what is tried first. */
extern TkTopicSpec tk_progress_topic_spec(int replication_factor);

/*
 * Takes the error code of an attempt to create the topic.  Returns true if the cluster may have refused a setting that
 * the topic doesn't need; then "spec" has only the necessary ones, for another attempt.
 */
extern bool tk_progress_topic_reduce(TkTopicSpec *spec, int code);

#endif							/* TK_PROGRESS_TOPIC_H */
