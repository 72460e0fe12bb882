/*
 * namesakes.h
 *	  Finds the tables whose topics Kafka may take for a given one.
 */
#ifndef TK_NAMESAKES_H
#define TK_NAMESAKES_H

#include "postgres.h"

#include "pipelines/definitions.h"

/*
 * Returns a set of published tables that has this one, if it is published, and all that can't share its topic.
 * *arriving gets the names (TkTableName) with such a default topic that tables have in other open transactions.
 */
extern List *tk_find_namesakes(const TkDefinition *d, Oid relid, List **arriving);

/* Returns the set of published tables whose changes go to exactly this topic. */
extern List *tk_find_senders(const TkDefinition *d, const char *topic);

#endif							/* TK_NAMESAKES_H */
