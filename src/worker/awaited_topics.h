/*
 * awaited_topics.h
 *	  Looks for the topics of the tables that wait (emit/waiting.h).
 */
#ifndef TK_AWAITED_TOPICS_H
#define TK_AWAITED_TOPICS_H

/* To be called often, outside of transactions.  Lets the worker restart when such a topic exists. */
extern void tk_watch_awaited_topics(void);

#endif							/* TK_AWAITED_TOPICS_H */
