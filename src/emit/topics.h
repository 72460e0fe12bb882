/*
 * topics.h
 *	  The topics of a pipeline: which table has which, and that they exist.
 */
#ifndef TK_TOPICS_H
#define TK_TOPICS_H

#include "postgres.h"

#include "emit/stop.h"
#include "kafka/kafka_settings.h"
#include "pipelines/definitions.h"
#include "produce/size_limits.h"
#include "protocol/append.h"

/* When Kafka was asked something */
typedef struct TkAsked
{
	XLogRecPtr	lsn;			/* the end of the WAL at that time */
	int64		us;				/* 0: never */
} TkAsked;

/* A topic, and what is known of it */
typedef struct TkTopicRoute
{
	TkDestination to;			/* the first field, as it begins with the name, which is the hash key */
	bool		exists;
	bool		chosen_by_data; /* a record names it, and no definition */
	char	   *problem;		/* why the topic can't be used; NULL: it can, or wasn't tried */
	TkAsked		problem_asked;	/* when that was found */
	TkStateCause cause;			/* of the problem */
	int			known_partitions;	/* it has at least so many; only records that name a partition ask */
	TkAsked		partitions_asked;	/* when a partition was found missing */
	bool		reserved;		/* for the pipeline's own records: no table may have it */
	Oid			table;			/* the table that has the topic by its name; Invalid: none yet */
	uint32		table_name;		/* a hash of that name */
	Oid			outbox;			/* an outbox whose records go there; Invalid: none yet */
	Oid			user;			/* the last table or outbox that has asked for it; Invalid: none */
	bool		asked;			/* Kafka was asked for the topic's limits */
	size_t		max_batch;		/* its max.message.bytes; 0: not known */
	bool		compacted;		/* it takes no record without a key; false also if that is not known */
	bool		knows_expiry;	/* Kafka has told the next field */
	bool		expires;		/* its records have a retention */
	bool		keeps_history;	/* it is compacted as a pipeline does that: with a least lag, and no retention */
	int64		planned_history;	/* the lag that we have asked for, until Kafka has confirmed it; or 0 */
	size_t		easy;			/* a record whose key and value are smaller is not too large */
} TkTopicRoute;

/* Needs the pool. */
extern void tk_topics_init(void);

/* To be called for an entry that is loaded later, or NULL. */
extern void tk_note_given_topic(const TkTableEntry *entry);

/* Asks Kafka to create the topics of these tables (OIDs), and doesn't wait for that.  Call it outside of transactions. */
extern void tk_order_table_topics(const List *relids);

/* Takes the cleanup.policy from Kafka's answer about the topic, if the answer has one. */
extern void tk_note_cleanup(TkTopicRoute *route, const TkTopicSettings *settings);

/* Is the table's topic compacted by a pipeline's choice, and not by the user's? */
extern bool tk_is_compacted_by_default(const TkTopicRoute *route, Oid relid);

/* Asks Kafka about a topic that has existed. */
extern bool tk_is_topic_deleted(const char *topic);

/* What the pool's producers take */
extern const TkClientLimits *const tk_client_limits;

/* Returns how large a batch of the topic may be; 0: that is not known, or only the broker can tell. */
extern size_t tk_batch_limit(const TkTopicRoute *route);

/* Returns the size above which a record is not given to the producer, whatever tk_batch_limit() says. */
extern size_t tk_record_limit(const TkTopicRoute *route);

/* Returns the lower of these two limits. */
extern size_t tk_largest_record(const TkTopicRoute *route);

/* Asks Kafka whether the topic's limit was raised, if that would let larger records pass. */
extern void tk_look_for_higher_limit(TkTopicRoute *route);

/* Returns the command of Kafka's tools that gives a topic a setting, such as "cleanup.policy=compact". */
extern char *tk_propose_topic_setting(const char *topic, const char *setting);

/* Does a description take the place of a record that can't be sent?  Else such a record stops the pipeline. */
extern bool tk_wants_dead_letters(void);

/* Makes sure that the topics of all published tables are there. */
extern void tk_ensure_table_topics(void);

/* Returns what kafka.set_table() has set for a table; NULL: nothing. */
extern const TkTableEntry *tk_table_entry(Oid relid);

/*
 * Returns the route of a topic that a record of produce() names, and creates the
 * topic if it doesn't exist.  *problem: why it can't be used, or NULL.
 */
extern TkTopicRoute *tk_find_route(const TkChangeId *id, const char *topic, const char **problem);

/* Returns the route of a topic that is known to exist, or NULL. */
extern TkTopicRoute *tk_existing_route(const char *topic);

/* Returns a new list of all such routes. */
extern List *tk_list_existing_routes(void);

/* Are there topics that records have named, and no definition? */
extern bool tk_topics_chosen_by_data(void);

/* Does the topic have that partition? */
extern bool tk_has_partition(const TkChangeId *id, TkTopicRoute *route, int partition);

/*
 * Finds the name of the topic of a table's rows, by the table's names in UTF-8.
 * Returns why there is none, or NULL.
 */
extern const char *tk_table_topic(Oid relid, const char *schema, const char *table, TkTopicName *name);

/*
 * Returns the route of a table, by its names in UTF-8.  NULL: it has
 * none, and *trouble says why.  One reason is that the topic belongs to another
 * table, unless kafka.set_table() gave it to both.  While a transaction is decoded
 * this goes by the catalog at the time of the change.
 */
extern TkTopicRoute *tk_table_route(const TkChangeId *id, Oid relid, const char *schema, const char *table,
									TkTableTrouble *trouble);

/*
 * The same as tk_find_route() for a topic that a row of an outbox names.  NULL: no outbox may write to it.
 * *stop is set if that is a mistake of the definition, which stops the pipeline instead of making dead letters.
 * own_topic: as in the layout by which the row names its topic.
 */
extern TkTopicRoute *tk_outbox_route(const TkChangeId *id, Oid relid, const char *topic, bool own_topic,
									 const char **problem, TkDiagnosis *stop);

/* Makes sure that a topic exists, and keeps it for the pipeline's own records. */
extern TkTopicRoute *tk_reserved_route(const char *topic);

/* Makes sure that the progress topic is there, and fit for its job. */
extern void tk_ensure_progress_topic(void);

#endif							/* TK_TOPICS_H */
