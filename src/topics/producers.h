/*
 * producers.h
 *	  Finds the Kafka producers that have written to a topic.
 *
 * A list of producers has their ids as int64 *, each once.  TK_NO_PRODUCER stands for all writers without transactions.
 */
#ifndef TK_PRODUCERS_H
#define TK_PRODUCERS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "kafka/client/kafka_consumer.h"
#include "kafka/wire/kafka_batches.h"

typedef struct TkProducerSearch
{
	const char *topic;
	const TkOffsetRange *ranges;	/* one for each of the first partitions; NULL: the whole topic */
	int			nranges;
	const List *sought;			/* only these count, and the search ends when it has all; NIL: all count */
	List	   *found;			/* the result */
} TkProducerSearch;

extern bool tk_has_producer(const List *producers, int64 id);

/* Returns the list with this id. */
extern List *tk_add_producer(List *producers, int64 id);

/* Reads the topic's batches, committed or not.  Serves interrupts, and returns false after a failure. */
extern bool tk_search_producers(TkRpc *rpc, TkProducerSearch *search, TkKafkaError *error);

#endif							/* TK_PRODUCERS_H */
