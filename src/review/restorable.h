/*
 * restorable.h
 *	  Tells whether auto_repair would restore a topic that lacks some changes, so that a pipeline may give them up.
 *
 * This is the one rule for the shedder, for a relay that replaces an invalidated slot, and for kafka.check().  All
 * functions go by today's catalog, and don't ask Kafka.  They need SPI, and a privileged section or a worker.
 */
#ifndef TK_RESTORABLE_H
#define TK_RESTORABLE_H

#include "postgres.h"

#include "kafka/kafka_settings.h"
#include "publishing/sent_table.h"

/* Returns the topics (TkTopicName) of all sent tables of this database, sorted, for the functions below. */
extern List *tk_list_used_topics(void);

/* The same if the pipeline with this name had these tables (TkSentTable) in place of its present ones. */
extern List *tk_list_planned_topics(const char *pipeline, const List *tables);

/*
 * Returns why no automatic repair would make up for lost changes of a table, as a clause; NULL: a repair would.
 * removes_keys: they may be other changes than inserts.  foreseen: what Kafka has told of a topic that the pipeline has
 * yet to write to, or NULL.
 */
extern const char *tk_judge_restoring(const TkSentTable *table, bool removes_keys, const List *topics,
									  const TkTopicSettings *foreseen);

/* Returns the part of that answer which the options give.  Only that part counts for a table that has left its topic. */
extern const char *tk_judge_restoring_options(const TkSentTable *table);

/* Returns the obstacle in a clause that names the table, or NULL if there is no obstacle. */
extern const char *tk_describe_obstacle(const char *table, const char *obstacle);

#define TK_OUTBOX_OBSTACLE "it is an outbox, whose rows are events"

#endif							/* TK_RESTORABLE_H */
