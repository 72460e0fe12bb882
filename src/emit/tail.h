/*
 * tail.h
 *	  Reads the keys of the newest committed records of a topic.
 */
#ifndef TK_TAIL_H
#define TK_TAIL_H

#include "postgres.h"

#include "kafka/client/kafka_consumer.h"
#include "nodes/pg_list.h"

typedef struct TkTailRecord
{
	int32		partition;
	bool		deletes;
	bool		keyless;
	size_t		key_len;
	char		key[FLEXIBLE_ARRAY_MEMBER];
} TkTailRecord;

typedef struct TkTail
{
	const char *topic;
	const char *key;			/* only the partition of this key is read; NULL: all */
	size_t		key_len;
	int			wanted;			/* so many records at most, and at least one of each partition */
	int64		until_us;
	bool		(*deletes) (const TkConsumed *record);	/* is asked about records with a value; may be NULL */

	/* The results */
	int			partitions;		/* 0: the topic doesn't exist */
	List	   *records;		/* of TkTailRecord; within a partition the newest is the last */
} TkTail;

/* Returns false if the topic can't be read in time.  Interrupts are served. */
extern bool tk_read_tail(TkTail *tail, TkKafkaError *error);

/* Closes the connections that the calls so far have shared. */
extern void tk_end_tails(void);

#endif							/* TK_TAIL_H */
