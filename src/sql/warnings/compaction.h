/*
 * compaction.h
 *	  Finds tables without a key whose topic is compacted, and so takes none of their records.
 */
#ifndef TK_COMPACTION_H
#define TK_COMPACTION_H

#include "postgres.h"

#include "sql/tables/sent.h"

#define TK_KEYLESS_DETAIL "A compacted topic takes no record without a key, so none of its rows can be sent."
#define TK_KEYLESS_HINT \
	"Give the table a primary key or the option key, or give it a topic whose cleanup.policy is delete."

extern bool tk_creates_compacted_topics(const TkPipelineOptions *options);

/* Tells by what the worker has stored, or else by the options.  Needs no SPI. */
extern bool tk_is_known_as_compacted(const TkSentTable *table);

/* Would records of the table, or of one of its partitions, have no key? */
extern bool tk_lacks_key(const TkSentTable *table);

/*
 * For a table that is to be added with these options.  The first function returns false at once if it has a key.
 * Otherwise it may ask Kafka, so it is called before the table is locked.  If it has returned true, the second one is
 * called when the table has been added.
 */
extern bool tk_is_keyless_and_compacted(const TkDefinition *d, Oid relid, Jsonb *options);
extern void tk_warn_of_compaction(const TkDefinition *d, Oid relid);

#endif							/* TK_COMPACTION_H */
