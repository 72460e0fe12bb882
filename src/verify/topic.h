/*
 * topic.h
 *	  The topic's side of a comparison.
 *
 * The functions wait for Kafka, so the caller must hold no MVCC snapshot.  They set c->outdated if records were removed
 * before they could be read.
 */
#ifndef TK_VERIFY_TOPIC_H
#define TK_VERIFY_TOPIC_H

#include "verify/comparison.h"

/* Returns the end offset of each partition. */
extern TkOffsets tk_find_topic_end(TkComparison *c);

/* Reads on from c->read to the topic's end, and adds an item for each record whose key this round looks at. */
extern void tk_read_compared_topic(TkComparison *c);

/* Reads on from *read to the topic's end, and adds the key of each record that is no delete to "written". */
extern void tk_find_written_keys(TkComparison *c, TkOffsets *read, bloom_filter *written);

/*
 * Reads on from c->read to the topic's end, and returns how many records are no tombstones.  "sort" may be NULL, or
 * gets an item for each record with a key.  These go by the key's bytes, as compaction does, and need no table.
 */
extern int64 tk_read_raw_keys(TkComparison *c, TkItemSort *sort);

/* Was the first record sent after the second one?  They may be of different partitions. */
extern bool tk_is_later(const TkStamp *a, const TkStamp *b);

#endif							/* TK_VERIFY_TOPIC_H */
