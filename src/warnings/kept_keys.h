/*
 * kept_keys.h
 *	  The events after which a topic may have the only copy of some keys, so that auto_repair must not delete them.
 *
 * Like those of warnings.h, these functions work in the caller's transaction and never wait for another one.
 */
#ifndef TK_KEPT_KEYS_H
#define TK_KEPT_KEYS_H

#include "postgres.h"

#include "base/warning_kinds.h"
#include "pipelines/definitions.h"

/* Stands for all keys of a topic, in place of a tag */
#define TK_WHOLE_TOPIC ""

/* Stores the event of a warning, unless it is known to lose no rows.  The next function is for events without one. */
extern void tk_keep_keys_of_warning(const TkDefinition *d, const TkWarning *warning);
extern void tk_keep_keys(const TkDefinition *d, Oid table, TkKeyLoss cause);

/* "table" has just got the topic of "predecessor", which may be dropped already. */
extern void tk_keep_keys_of_predecessor(const TkDefinition *d, Oid table, Oid predecessor);

/* Does the table's topic have keys of a predecessor that must still stay? */
extern bool tk_has_predecessors_keys(const TkDefinition *d, Oid table);

/* Makes the predecessor's keys stay even after the predecessor is dropped. */
extern void tk_make_predecessor_archive(const TkDefinition *d, Oid predecessor);

/*
 * The table leaves its topic, which may get its records until the pipeline has passed this position.  When a table
 * comes, the second function removes and returns the rows of its own departures, and with of_others those of all.
 */
extern void tk_store_departure(const TkDefinition *d, Oid table, XLogRecPtr sent_at);
extern List *tk_take_departures(const TkDefinition *d, Oid table, bool of_others);

/* Stores an event for a table that comes to this topic later, with this tag or, if that is NULL, with any. */
extern void tk_keep_keys_of_absent(const TkDefinition *d, const char *topic, const char *tag, TkKeyLoss cause);

/* The pipeline has lost changes of these tables, or with NIL of any.  They may return to a topic that they have had. */
extern void tk_keep_keys_of_former_topics(const TkDefinition *d, const List *tables);
extern void tk_inherit_kept_keys(const TkDefinition *d, Oid table);

/* Changes that were meant for another topic go to the table's present one. */
extern void tk_pass_on_kept_keys(const TkDefinition *d, Oid table, const char *old_topic);

/* The worker is about to commit records of the table with this tag.  The keys of an earlier table stay. */
extern void tk_store_written_tag(const TkDefinition *d, const char *topic, const char *tag, Oid table);
extern bool tk_is_tag_written(const TkDefinition *d, const char *topic, const char *tag);

/* Returns the TkKeyLoss bits after which the option auto_delete allows deletes.  entry may be NULL. */
extern int	tk_find_deletable_losses(const TkDefinition *d, const TkTableEntry *entry);

/* Returns the TkKeyLoss bits that forbid the table to delete its keys in this topic. */
extern int	tk_find_key_losses(const TkDefinition *d, Oid table, const char *topic);

/* May the database from which this one was restored or cloned still send to the table's topic? */
extern bool tk_has_topic_of_original(const TkDefinition *d, Oid table);

/* Returns the rows of the table's events.  If its topic then has no stale key, they go, and its tag is its own. */
extern List *tk_find_kept_keys(const TkDefinition *d, Oid table, const char *topic);
extern void tk_forget_kept_keys(const TkDefinition *d, Oid table, const char *topic, const List *seen);

/*
 * Release 2.0 has asked that the first topic of a swap's new table be emptied.  Returns those topics (String) for which
 * the options and events allow that.  A table may have one of them again.
 */
extern List *tk_list_scratch_topics(const TkDefinition *d);

/*
 * The first function returns what is stored about such a topic before it is read.  The second ends the request to empty
 * it.  is_empty: no key is left, so the topic's other rows go too.
 */
extern List *tk_find_scratch_rows(const TkDefinition *d, const char *topic);
extern void tk_forget_scratch_topic(const TkDefinition *d, const char *topic, const List *seen, bool is_empty);

#endif							/* TK_KEPT_KEYS_H */
