/*
 * kafka_watcher.h
 *	  Waits, with a thread and connections of its own, until the coordinator has completed a committed transaction.
 */
#ifndef TK_KAFKA_WATCHER_H
#define TK_KAFKA_WATCHER_H

#include "kafka/wire/kafka_markers.h"

typedef struct TkWatcher TkWatcher;

/* Creates a watcher without connecting to a broker.  Returns NULL on error, as tk_rpc_create() does. */
extern TkWatcher *tk_watcher_create(const TkKafkaConf *conf, TkKafkaError *error);

/*
 * Begins to watch the id's transaction, which began at start_ms (0: unknown) and has been committed.  When it is
 * complete, the watcher asks for the leader epochs of the topics, if there are any.  All arguments are copied.  The
 * answer to the previous question must have been fetched.
 */
extern void tk_watcher_ask(TkWatcher *w, const char *transactional_id, int64_t start_ms, const TkTopicList *topics);

/*
 * Waits at most timeout_ms for the answer, and returns false if there is none yet.  If error->status is OK, the
 * transaction is complete, and *epochs is as tk_rpc_leader_epochs() fills it, valid until the next question.  After
 * RETRY the caller may ask again.
 */
extern bool tk_watcher_answer(TkWatcher *w, int timeout_ms, const int64_t **epochs, TkKafkaError *error);

/* Waits at most timeout_ms for the thread to end.  A thread that takes longer frees the watcher itself. */
extern void tk_watcher_destroy(TkWatcher *w, int timeout_ms);

#endif							/* TK_KAFKA_WATCHER_H */
