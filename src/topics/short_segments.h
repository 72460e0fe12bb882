/*
 * short_segments.h
 *	  Takes back the short segment.ms with which kafka.rebuild() ends a topic's segments.
 *
 * In these functions a time of 0 stands for the brokers' default.
 */
#ifndef TK_SHORT_SEGMENTS_H
#define TK_SHORT_SEGMENTS_H

#include "postgres.h"

#include "kafka/client/kafka_producer.h"
#include "pipelines/definitions.h"

/* No user chooses this value, so a topic that has it shows a rebuild that is under way or was cut off. */
#define TK_SHORT_SEGMENT_MS 503

/* Returns the alteration that gives a topic this segment.ms. */
extern TkTopicSpec tk_make_segment_spec(int64 ms);

/* Stores the segment.ms that the topic has before a rebuild shortens it.  This needs SPI, in a privileged section. */
extern void tk_store_segment_time(const TkDefinition *d, const char *topic, int64 ms);

/* Returns the segment.ms that a topic with the short one must get back.  This needs SPI too. */
extern int64 tk_find_usual_segment_time(const TkDefinition *d, const char *topic, const TkTopicSettings *settings);

#endif							/* TK_SHORT_SEGMENTS_H */
