/*
 * kafka_progress.h
 *	  The progress record: a pipeline's position, stored in Kafka by the same
 *	  Kafka transaction as the records that it covers.
 *
 * Its topic has one partition, is compacted and never expires.  So the newest
 * committed record tells which checkpoint Kafka holds, whatever this server
 * remembers.
 */
#ifndef TK_KAFKA_PROGRESS_H
#define TK_KAFKA_PROGRESS_H

#include "kafka/client/kafka_conf.h"
#include "kafka/kafka_result.h"
#include "kafka/kafka_wait.h"

#define TK_PROGRESS_VERSION		4	/* 3 lacks an outbox's position, 2 also a relay's, and 1 also a snapshot's */
#define TK_PROGRESS_KEY			"progress"	/* a single key, so that compaction keeps the newest record */
#define TK_PREFIX_MAX			180 /* longest transactional_id_prefix, in bytes */
#define TK_POOL_MAX				1000	/* most transactional ids of a pipeline; a start fences all of them */
#define TK_PROGRESS_EVENT_WORDS	5

typedef struct TkProgress
{
	char		uuid[37];		/* the pipeline's uuid, in lower case with hyphens */
	uint64_t	system_identifier;
	uint32_t	database;		/* oid */
	uint32_t	timeline;
	uint64_t	instance;		/* a number that each start chooses anew */
	int64_t		checkpoint;		/* id of the newest checkpoint in Kafka; 0 = none yet */
	uint64_t	end_lsn;		/* Kafka has all transactions that committed up to here */
	char		prefix[TK_PREFIX_MAX + 1];	/* transactional_id_prefix in use */
	int			pool_size;		/* number of transactional ids in use: <prefix>.<pipeline>.0 … */
	bool		start;			/* this is a start record, which repeats the position of the previous record */
	int64_t		snapshot_number;	/* of the table that is being copied, or comes next; 0 = none was ever copied */
	int64_t		snapshot_block; /* its blocks before this one are in Kafka */
	uint64_t	source_lsn;		/* Kafka has all transactions of a relay's source up to here; 0 = not known */
	uint64_t	highest_lsn;	/* no record has a higher position; 0 = the pipeline is not a relay's */
	uint64_t	events[TK_PROGRESS_EVENT_WORDS];	/* the position in an outbox's snapshot; all 0 = none */
} TkProgress;

/*
 * Writes the value of the record, JSON with its fields in a fixed order.
 * Returns the length, which is less than "size" if that is at least 1024.
 */
extern size_t tk_progress_format(const TkProgress *progress, char *value, size_t size);

/* Parses a value.  Refuses everything that tk_progress_format() wouldn't write; "why" receives the reason. */
extern bool tk_progress_parse(const char *value, size_t len, TkProgress *progress, char *why, size_t size);

typedef struct TkProgressReader TkProgressReader;

/*
 * Creates a read_committed consumer without a group, which reads from the partition's leader.  Returns NULL on error.
 * If one of the calls below returns RETRY, the same call continues where it was.
 */
extern TkProgressReader *tk_progress_reader_create(const TkKafkaConf *conf, const char *topic, TkKafkaError *error);

/*
 * Reads the newest committed progress record.  *found is false if the topic
 * has none.  The cause is TK_CAUSE_NO_TOPIC if there is no topic.  A record
 * that can't be parsed is a FATAL error.
 */
extern TkKafkaStatus tk_progress_read(TkProgressReader *reader, const TkKafkaWait *wait,
									  TkProgress *progress, bool *found, TkKafkaError *error);

/* Has tk_progress_read() met records that are no progress records? */
extern bool tk_progress_has_strangers(const TkProgressReader *reader);

/*
 * Waits until the partition's last stable offset has reached its high
 * watermark.  Then no transaction is open there and all markers are written.
 */
extern TkKafkaStatus tk_progress_wait_stable(TkProgressReader *reader, const TkKafkaWait *wait, TkKafkaError *error);

extern bool tk_progress_reader_destroy(TkProgressReader *reader, int timeout_ms);

#endif							/* TK_KAFKA_PROGRESS_H */
