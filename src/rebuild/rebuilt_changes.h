/*
 * rebuilt_changes.h
 *	  What kafka.rebuild() changes in its topic, by the plan of rebuilt_plan.h.
 */
#ifndef TK_REBUILT_CHANGES_H
#define TK_REBUILT_CHANGES_H

#include "postgres.h"

#include "rebuild/rebuilt_topic.h"

/* Gives the topic its settings, and plans the removal again for the policy that it has then. */
extern void tk_alter_rebuilt_topic(TkRebuiltTopic *topic);

/* Gives the topic its partitions. */
extern void tk_widen_rebuilt_topic(TkRebuiltTopic *topic);

/* Returns the topic's segment.ms; 0 for the brokers' default, so that the topic goes on following that. */
extern int64 tk_get_rebuilt_segment_time(const TkRebuiltTopic *topic);

/*
 * Ends the newest segment of each partition, so that the records so far have files of their own.  The topic then gets
 * the segment.ms "usual_ms", which the caller must have stored (topics/short_segments.h).
 */
extern void tk_end_rebuilt_segments(TkRebuiltTopic *topic, int64 usual_ms);

/* Removes all that each partition has before its offset. */
extern void tk_remove_rebuilt_records(TkRebuiltTopic *topic, const int64 *offsets);

#endif							/* TK_REBUILT_CHANGES_H */
