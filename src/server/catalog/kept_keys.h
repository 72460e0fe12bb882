/*
 * kept_keys.h
 *	  Remembers that a topic may have the only copy of some keys, so that the option auto_repair doesn't delete them.
 *
 * Like those of warnings.h, these functions work in the caller's transaction and never wait for another one.
 */
#ifndef TK_KEPT_KEYS_H
#define TK_KEPT_KEYS_H

#include "postgres.h"

#include "server/catalog/catalog.h"

/* Stands for all keys of a topic, in place of a tag */
#define TK_WHOLE_TOPIC ""

/* Has the extension been updated to version 1.3?  Otherwise nothing is remembered, and auto_repair does nothing. */
extern bool tk_remembers_kept_keys(void);

/* The table has lost rows by this cause, which its present topic may still have.  Needs SPI. */
extern void tk_keep_keys(const TkDefinition *d, Oid table, TkKeyLoss cause);

/*
 * The pipeline has lost transactions, so a table that comes to this topic later finds another history there.  The same
 * for all topics that the pipeline has written.
 */
extern void tk_keep_keys_of_absent(const TkDefinition *d, const char *topic);
extern void tk_keep_keys_of_written_topics(const TkDefinition *d);

/* The tag passes to another table. */
extern void tk_keep_keys_with_tag(const TkDefinition *d, const char *topic, const char *tag);

/* The table comes to its topic. */
extern void tk_inherit_kept_keys(const TkDefinition *d, Oid table);

/* Changes that were meant for one topic go to another. */
extern void tk_pass_on_kept_keys(const TkDefinition *d, Oid table, const char *old_topic, const char *topic);

/* Return the rows of kafka.kept_keys that concern a table's keys or one tag, and the TkKeyLoss bits of such rows. */
extern List *tk_find_kept_keys(const TkDefinition *d, Oid table, const char *topic);
extern List *tk_find_kept_keys_with_tag(const TkDefinition *d, const char *topic, const char *tag);
extern int	tk_causes_of_kept_keys(const List *rows);

/* A verification has seen these rows, and then found no stale key of the table. */
extern void tk_forget_kept_keys(const TkDefinition *d, Oid table, const char *topic, const List *seen);

#endif							/* TK_KEPT_KEYS_H */
