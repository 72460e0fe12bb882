/*
 * topic_ids.h
 *	  Notices that a topic was deleted, has got more partitions or has become compacted.
 *
 * The start's comparison is tk_compare_topic_ids() in protocol/outside.h.  All functions are called outside of
 * transactions, apart from tk_store_topic_ids().
 */
#ifndef TK_TOPIC_IDS_H
#define TK_TOPIC_IDS_H

#include "postgres.h"

/* Asks for the ids of topics that are about to get their rows in kafka.written_topic; then stores them there. */
extern void tk_learn_topic_ids(const char *const *topics, int n);
extern void tk_store_topic_ids(void);

/* These topics have no rows there any more. */
extern void tk_forget_topic_ids(const char *const *topics, int n);

/* A producer has found out that the topic has lost records. */
extern void tk_note_lost_topic(const char *topic);

/* Asks about the topics again if that is due, and acts on an answer that has come.  It does not wait for one. */
extern void tk_watch_topic_ids(void);

#endif							/* TK_TOPIC_IDS_H */
