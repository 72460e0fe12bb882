/*
 * notes_topic.h
 *	  Reads and writes a topic in which relays keep their notes.
 *
 * Each function raises an error if Kafka doesn't answer in time, and calls "tick" while it waits, unless that is NULL.
 */
#ifndef TK_RELAY_NOTES_TOPIC_H
#define TK_RELAY_NOTES_TOPIC_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "relay/connection.h"

/* The name of a notes topic ends with a dot, the relay's name, and this. */
#define TK_NOTES_SUFFIX ".relay-notes"

/* "place" is the JSON object that receiver/topic_notes.sql describes. */

/* Returns the names (char *) of a cluster's notes topics for relays of this name. */
extern List *tk_list_notes_topics(const char *place, const char *relay_name);

/* Returns the newest value of each key, as one JSON object.  A topic that doesn't exist is empty. */
extern const char *tk_read_notes_topic(const char *place, TkTick tick);

/* Writes rows of a key and a value in one transaction.  Creates the topic if it is missing. */
extern void tk_write_notes_topic(const char *place, const char *relay_id, TkTextRows records, TkTick tick);

#endif							/* TK_RELAY_NOTES_TOPIC_H */
