/*
 * compaction.h
 *	  Warns of tables without a key whose topic is compacted.
 */
#ifndef TK_COMPACTION_H
#define TK_COMPACTION_H

#include "postgres.h"

#include "kafka/wire/kafka_survey.h"
#include "publishing/sent_table.h"

#define TK_KEYLESS_DETAIL "A compacted topic takes no record without a key, so none of its rows can be sent."
#define TK_KEYLESS_HINT \
	"Give the table a primary key or the option key, or give it a topic whose cleanup.policy is delete."

/* Does the option topic_config, of the table or else of the pipeline, ask for compaction? */
extern bool tk_asks_for_compaction(const TkSentTable *table);

/* Returns a sentence that says what becomes of a row without a key on a compacted topic. */
extern const char *tk_describe_keyless_rows(const TkSentTable *table);

/* Goes by the policy that the worker has stored, or else by the pipeline's options.  Asks neither Kafka nor SPI. */
extern bool tk_is_known_as_compacted(const TkSentTable *table);

/* Asks Kafka for the settings of these topics.  Without an answer their policy stays TK_CLEANUP_UNKNOWN. */
extern void tk_survey_cleanups(const TkDefinition *d, TkTopicSurvey *topics, int n);

/* The same for one topic, if an application's statement may ask (tk_may_ask_cluster()). */
extern TkCleanup tk_ask_for_cleanup(const TkDefinition *d, const char *name);

/* Would records of the table, or of one of its partitions, have no key? */
extern bool tk_lacks_key(const TkSentTable *table);

/*
 * For a table that is about to be added with these options.  tk_is_keyless_and_compacted() may wait for Kafka, so call
 * it before the table is locked.  If it returns true, call tk_warn_of_compaction() after the table has been added.
 */
extern bool tk_is_keyless_and_compacted(const TkDefinition *d, Oid relid, Jsonb *options);
extern void tk_warn_of_compaction(const TkDefinition *d, Oid relid);

#endif							/* TK_COMPACTION_H */
