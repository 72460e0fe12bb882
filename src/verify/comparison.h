/*
 * comparison.h
 *	  The state of one table's comparison with its topic.
 *
 * The state is allocated in the memory of the comparison's transaction.
 *
 * The files of this folder use these words:
 *
 *	group		the comparisons that take each step together (group.c)
 *	round		one read of the table and the topic (rounds.c)
 *	pass		a read of all ranges of the leaves that a relay supplies
 *	item		the digests of one row or one record, in a tuplesort (items.h)
 *	suspect		a key that did not match in the previous round
 *	carried row	a suspect's row as it was read, with the later changes that the topic has (rounds.c)
 *	stale key	a key that the topic has and the table lacks
 *	preview		a read of only the table's keys before the first round, so that this can confirm stale keys (rounds.c)
 *	retired key	a stale key that is not passed on to the next round, because the worker vouches for its delete (repair.c)
 *	shape		the names of a key's fields: {"id":1} and {"id":2} have the same shape
 *	former key	a key that this table wrote with another shape or tag, as before a new primary key
 *	tag			the field that a topic rule's key_field adds to keys, with its value (tenants.c)
 */
#ifndef TK_COMPARISON_H
#define TK_COMPARISON_H

#include "postgres.h"

#include "lib/bloomfilter.h"
#include "lib/stringinfo.h"
#include "nodes/pg_list.h"
#include "utils/hsearch.h"

#include "registry/verification.h"
#include "verify/items.h"
#include "warnings/repair_plan.h"

/* The most tables that are compared as a group */
#define TK_GROUP_MAX 64

/* An offset for each partition.  Partitions that were added later count as 0. */
typedef struct TkOffsets
{
	int			partitions;
	int64	   *offsets;
} TkOffsets;

static inline int64
tk_offset_in(const TkOffsets *offsets, int32 partition)
{
	return partition < offsets->partitions ? offsets->offsets[partition] : 0;
}

typedef enum TkFinding
{
	TK_FOUND_MISSING,
	TK_FOUND_STALE,
	TK_FOUND_DIFFERENT,
	TK_FOUND_EXPIRED,			/* a row or TOASTed value whose record retention may have removed */
	TK_FOUND_UNSETTLED,			/* a mismatch that no second round has confirmed */
	TK_FINDINGS
} TkFinding;

/* The mismatches of one round.  The next round compares all of these keys again. */
typedef struct TkFindings
{
	int64		keys[TK_FINDINGS];
	int64		cut;			/* different rows whose records have a cut value */
	bool		has_lost_values;	/* a stale key ends with a placeholder, and the pipeline sends no deletes */
	int64		not_ours;		/* stale keys that may be another table's or server's */
	int64		protected_keys; /* stale keys that auto_repair must keep (protected_keys.c) */
	const char *protection;		/* why it keeps one of them (static) */
	int64		former_keys;	/* stale former keys that the repair is to delete */
	List	   *examples;		/* of JSON objects, as text in UTF-8 */
	int64		suspect_rows;	/* supplied rows that don't match */
	bool		needs_whole_pass;	/* neither their keys nor carried rows suffice for the next round */
} TkFindings;

/* What explains a difference in a silent comparison.  See excuses.c. */
typedef struct TkExcuses
{
	bool		has_no_snapshot;	/* the topic was not meant to have all old rows */
	bool		may_be_compacted;
	bool		allows_placeholders;
	bool		expects_stale_keys;
	bool		may_be_rewritten;	/* any value may have changed, also in a row that is excused */
	bool		has_excused_rows;	/* a row without a record was excused */
} TkExcuses;

/* What tenants.c knows of a topic whose keys have tags.  Tags are given as digests, like TkKeyDigest.tag. */
typedef struct TkTenants
{
	HTAB	   *known;			/* the owners of other tags; NULL: the table's keys have no tag */
	uint64		own;
	uint64		signature;		/* hash of the tags that count as the table's */
	uint64		former[32];		/* other tags under which the table has records; 0 means no tag */
	int			nformer;
	bool		has_doubt;		/* the table may have had further tags */
} TkTenants;

typedef struct TkComparison
{
	const TkVerifyRequest *request;
	Oid			relid;
	TimestampTz started_at;
	const char *no_verdict;		/* why no verdict is possible, in the database's encoding; or NULL */
	int			remedy_at;		/* where a remedy begins in that text; 0: it has none */
	bool		outdated;		/* table, topic or pipeline have changed, and the comparison must begin again */
	int			group_size;
	int			place;			/* in the group, from 0 */
	uint32		judged_edits;	/* edited.c has judged the edits of the pipeline's tables up to this count */
	bool		is_edited;

	/* The table, as table.c describes it */
	const char *topic;			/* NULL: the table has no valid topic */
	bool		chosen_topic;	/* an option or rule names the topic, and no tag tells tables apart */
	bool		by_partition;	/* the table has the option partition_by: see placement.c */
	int			ncolumns;
	int			operations;		/* TK_OP_* bits that are sent */
	List	   *masked_key;		/* names of the key's columns that have masks, in UTF-8 */
	List	   *chosen_leaves;	/* a set: only these are read, so no key counts as stale; NIL: all are read */
	uint64		signature;		/* hash of topic, key shapes, tags and columns; equal in all rounds */
	uint64	   *key_shapes;		/* a sorted set, because each partition may have its own primary key */
	int			nshapes;
	Oid			keyed_member;	/* the table, or if it has no key a partition that has one */
	uint64	   *names;			/* sorted hashes of the table names that "source" may have */
	int			nnames;
	uint64		files;			/* hash of the members' OIDs and relfilenodes */
	int64		blocks;
	int64		unkeyed_rows;	/* rows whose key the format can't encode */
	int64		lossy_rows;		/* rows with a value that the format drops, wholly or in part */
	char		lossy_column[NAMEDATALEN];	/* the column of the first such value */
	const char *unsent_values;	/* why the records lack a column (unsent.c), or NULL */
	const char *unsent_child;	/* an inheritance child whose rows no topic gets, or NULL */
	bool		lacks_rows;		/* there is one despite the option children: its keys may look stale */

	/* Its leaves that a relay supplies (supplied_leaves.c) */
	List	   *scans;			/* of TkSourceScan */
	bool		is_filtered;
	bool		rows_move;		/* a row can get into another range, and keep the key of its records */
	bool		moves_unseen;	/* the pipeline may send no record of that */
	bool		is_by_keys;		/* this round reads at most suspect_rows */
	bool		is_by_blocks;	/* the latest pass has read leaves without their indexes */
	TkItemSort *suspect_rows;	/* in the order in which they were read */
	int64		rows_of_pass;
	int64		bytes_of_row;	/* on average in that pass */

	/* The table's warnings before the first round, from tk_find_verifiable_warnings() */
	uint64		warned_kinds;
	Datum		seen_warnings;
	bool		precedes_refill;	/* one of them tells of keys that only a former cluster may have */
	List	   *seen_kept_keys; /* its rows in kafka.kept_keys at that time */
	bool		loses_values;	/* consumers may lack the value that a placeholder stands for */
	TkExcuses	excuses;

	/* The topic */
	bool		lacks_topic;	/* there is no verdict because the topic doesn't exist */
	bool		lost_records;	/* retention or another program has removed the start of a partition */
	TkOffsets	rebuilt;		/* kafka.rebuild() has removed the records before these offsets, and no row with
								 * them */
	int64		offsets;		/* how many it had when its end was noted last */
	TkOffsets	earlier;		/* "before" of the previous round */
	TkOffsets	before;			/* the topic's end before this round read the table */
	TkOffsets	read;			/* the topic has been read up to here */
	TkStamp		truncated;		/* the latest TRUNCATE record; all 0: there is none */
	int32		truncated_partition;
	int64		truncated_offset;
	int			truncated_in;	/* the round that has read that record; 0: none */
	int64		first_own_ms;	/* timestamp of this table's first row in the topic; 0: none */
	uint64		former_shapes[32];	/* the shapes of the table's former keys */
	int			nformer_shapes;
	int64		former_deleted_ms;	/* timestamp of the latest delete of a former key; 0: none */
	TkTenants	tenants;
	Size		largest_record;
	int64		foreign_records;
	int64		keyless_rows;	/* records that the table wrote while it had no key */
	TkStamp		last_keyless;	/* the latest of those records */
	int64		damaged_records;
	int64		unknown_schemas;	/* records whose schema id the schema registry doesn't know */

	/* The rounds */
	int			round;			/* from 1 */
	bool		is_previewing;
	bool		has_preview;	/* each row that the preview has read has an item */
	bool		is_carried;		/* this round compares the carried rows, and doesn't read the table */
	bool		needs_read;		/* the carried rows may be outdated */
	TkItemSort *items;			/* what this round compares */
	int64		nitems;
	bloom_filter *suspects;		/* the keys that this round compares; NULL: all keys */
	int64		matching;
	int64		placeholders;	/* rows that match only with the values of their earlier records */
	int64		misplaced;		/* rows that match, but have a record that their DELETE would miss */
	TkFindings	found;
	struct TkWriters *carriers; /* the producers whose records may change carried rows; NULL: no rows are carried */

	/* For protected_keys.c */
	bool		keeps_all_keys; /* the pipeline has committed no record in the topic */
	TkOffsets	first_offsets;	/* the topic's end before the pipeline's first record */
	struct TkWriters *writers;	/* see writers.c; NULL: no key is protected */
	uint64		key_forms[8];	/* of the table's rows */
	int			nkey_forms;
	int			sampled_rows;

	/* For rebuilding.c */
	int64		alien_records;	/* of another program, server or tenant; the table's own under an earlier name
								 * aren't */
	int64		unsendable_rows;
	bool		may_have_archive;	/* kafka.kept_keys has an event that the option auto_delete doesn't cover */
	bool		has_former_keys;

	/* For kafka.repair() */
	bool		sends_expired;
	TkSparing	sparing;
	int64		spared;			/* these rows are in no other count */
	bool		has_whole_snapshot; /* with TK_SPARE_ALL: so there may be no row to spare */
	bool		may_have_new_keys;	/* so the rows must not be spared after all */
	bool		has_toasted;	/* a row that was listed for tk_resend_rows() has a TOASTed value */
	bool		resent;			/* tk_resend_rows() has repaired the topic without a comparison */
	TkItemSort *lacking_rows;	/* the rows to send, in the physical order of the table */
	TkItemSort *stale_records;
	int64		retired_keys;	/* among the stale records */
	int64		mendable;		/* number of items in lacking_rows and stale_records */
	int64		repaired;
	int64		deleted;
	int64		mended_before;	/* the sum of these two before the latest attempt */
	int			futile_attempts;
} TkComparison;

/*
 * The warnings after which the topic may have a row under an outdated key.  "unlogged" and "replaced" count too: a
 * table that leaves the pipeline loses its warning key_changed, and has only one of these when it returns or is
 * replaced.
 */
#define TK_WARNINGS_OF_MISPLACED \
	(TK_WARNINGS_OF_NEW_KEYS | TK_WARNING_BIT(TK_WARNING_UNLOGGED) | TK_WARNING_BIT(TK_WARNING_REPLACED))

/*
 * Shares of the request's memory.  Two large sorts exist at a time, for this round and the next.  Two Bloom filters get
 * a small share each, as do the two sorts and the filter that a repair adds.  The members of a group divide these.
 */
#define TK_SORT_KB(c) ((c)->request->memory_kb / 8 * 3 / (c)->group_size)
#define TK_SMALL_KB(c) ((c)->request->memory_kb / 20 / (c)->group_size)

/* See silent.c. */
static inline bool
tk_is_silent(const TkVerifyRequest *request)
{
	return request->automatic && !request->repair;
}

/* kafka.verify() is the independent check, so each of its rounds reads the table. */
static inline bool
tk_carries_rows(const TkVerifyRequest *request)
{
	return request->automatic || request->repair;
}

static inline bool
tk_may_be_suspect(const TkComparison *c, const TkKeyDigest *key)
{
	return c->suspects == NULL || !bloom_lacks_element(c->suspects, (unsigned char *) key->hash, sizeof(key->hash));
}

/* Returns the number of rows that a repair would send. */
static inline int64
tk_count_lacking_rows(const TkComparison *c)
{
	const int64 *keys = c->found.keys;

	return keys[TK_FOUND_MISSING] + keys[TK_FOUND_DIFFERENT] + (c->sends_expired ? keys[TK_FOUND_EXPIRED] : 0);
}

static inline void
tk_compare_item(TkComparison *c, const TkItem *item)
{
	tk_add_item(c->items, item);
	c->nitems++;
}

#endif							/* TK_COMPARISON_H */
