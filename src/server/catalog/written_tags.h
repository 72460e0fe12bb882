/*
 * written_tags.h
 *	  Remembers which tags the keys of a shared topic have, and which table has had each of them last.
 *
 * A tag is to a tenant what a topic is to another table.  The worker stores it before its first record commits, so it
 * is known in whichever way the tenant leaves.  Keys without a tag count as having TK_WHOLE_TOPIC.
 *
 * These functions work in the caller's transaction and never wait.
 */
#ifndef TK_WRITTEN_TAGS_H
#define TK_WRITTEN_TAGS_H

#include "postgres.h"

#include "server/catalog/catalog.h"
#include "server/options/topic_naming.h"

/* The worker sends the table's records with this tag.  The keys of an earlier table stay (kept_keys.h). */
extern void tk_store_written_tag(const TkDefinition *d, const char *topic, const char *tag, Oid table);

extern bool tk_is_tag_written(const TkDefinition *d, const char *topic, const TkKeyTag *tag);

/*
 * Were the last records with this table's tag another table's?  Ask this before kafka.kept_keys, because the worker may
 * move that knowledge there at any time.
 */
extern bool tk_has_tag_of_other(const TkDefinition *d, Oid table, const char *topic);

/* A verification has found that all keys with the table's tag are its own. */
extern void tk_adopt_tag(const TkDefinition *d, Oid table, const char *topic);

/* Returns the tags (char *) whose keys the table must not delete because of one of these TkKeyLoss bits. */
extern List *tk_find_protected_tags(const TkDefinition *d, Oid table, const char *topic, int causes);

#endif							/* TK_WRITTEN_TAGS_H */
