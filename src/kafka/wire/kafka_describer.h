/*
 * kafka_describer.h
 *	  Asks the coordinator about a transaction while the transaction's records
 *	  are being acknowledged.  It has its own thread and connections.
 */
#ifndef TK_KAFKA_DESCRIBER_H
#define TK_KAFKA_DESCRIBER_H

#include "kafka/wire/kafka_rpc.h"

typedef struct TkDescriber TkDescriber;

/*
 * Creates a describer, which connects in the background.  Returns NULL on error;
 * the cause is TK_CAUSE_CONFIGURATION if kafka_rpc.c doesn't support the
 * configuration.
 */
extern TkDescriber *tk_describer_create(const TkKafkaConf *conf, const char *transactional_id, TkKafkaError *error);

/*
 * Sends a question.  An earlier question without an answer is dropped.  May be
 * called by any thread and never waits for the network.
 */
extern void tk_describer_ask(TkDescriber *d);

/*
 * Waits at most timeout_ms for the answer to the latest question.  Returns
 * false if there is none; "error" says why.
 */
extern bool tk_describer_answer(TkDescriber *d, int timeout_ms, TkTransactionDescription *description,
								TkKafkaError *error);

/*
 * Waits at most timeout_ms for the thread to end.  Returns false if it is
 * still running; then it frees the describer when it ends.
 */
extern bool tk_describer_destroy(TkDescriber *d, int timeout_ms);

#endif							/* TK_KAFKA_DESCRIBER_H */
