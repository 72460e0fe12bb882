/*
 * kafka_settings.h
 *	  The settings of a topic that matter to a pipeline, as a broker tells them.
 */
#ifndef TK_KAFKA_SETTINGS_H
#define TK_KAFKA_SETTINGS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A topic's cleanup.policy */
typedef enum TkCleanup
{
	TK_CLEANUP_UNKNOWN,
	TK_CLEANUP_DELETE,
	TK_CLEANUP_COMPACT			/* with or without "delete" */
} TkCleanup;

/* Zero stands for a setting that the broker has not told. */
typedef struct TkTopicSettings
{
	TkCleanup	cleanup;
	bool		deletes;		/* the policy has "delete" */
	bool		has_own;		/* one of the told settings is the topic's own, and no default of the brokers */
	bool		has_min_lag;	/* the broker knows min.compaction.lag.ms, whose default is zero */
	int64_t		max_batch;		/* max.message.bytes */
	int64_t		min_insync;		/* min.insync.replicas */
	int64_t		retention_ms;	/* negative: unlimited */
	int64_t		retention_bytes;	/* likewise */
	int64_t		min_lag_ms;		/* min.compaction.lag.ms */
	int64_t		max_lag_ms;		/* max.compaction.lag.ms */
	int64_t		tombstone_ms;	/* delete.retention.ms */
	int64_t		segment_ms;
} TkTopicSettings;

#define TK_TOPIC_SETTINGS 9

/* Returns Kafka's name of a setting, for 0 <= i < TK_TOPIC_SETTINGS. */
extern const char *tk_name_topic_setting(int i);

/* Takes one entry of a broker's answer.  Other names, and a value of NULL, change nothing. */
extern void tk_note_topic_setting(TkTopicSettings *settings, const char *name, size_t name_len, const char *value,
								  size_t len);

/* Do both have the same policy and the same numbers? */
extern bool tk_are_same_settings(const TkTopicSettings *a, const TkTopicSettings *b);

/*
 * May retention remove the last record of a key?  With "delete" in the policy it may, unless both of its limits are
 * off.  The answer is false if the policy is unknown.
 */
extern bool tk_records_expire(const TkTopicSettings *settings);

/*
 * Returns after how many milliseconds without a write a partition needs a transaction marker, so that the cleaner goes
 * on (wire/kafka_segments.c).  0: the topic isn't compacted within any time, so markers would be in vain.
 */
extern int64_t tk_marker_interval(const TkTopicSettings *settings);

#define TK_NO_DEADLINE INT64_MAX

/*
 * Returns within how many milliseconds the last record of a deleted row leaves the brokers, or TK_NO_DEADLINE.
 * has_tombstones: the end of each row sends one.
 */
extern int64_t tk_erasure_deadline(const TkTopicSettings *settings, bool has_tombstones);

#endif							/* TK_KAFKA_SETTINGS_H */
