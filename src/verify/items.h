/*
 * items.h
 *	  The digests of rows and records, and their sorting by key.
 */
#ifndef TK_ITEMS_H
#define TK_ITEMS_H

#include "postgres.h"

#include "port/pg_bswap.h"
#include "utils/tuplesort.h"

#include "records/readback/read_record.h"
#include "server/runtime/mending.h"

typedef enum TkItemKind
{
	TK_ITEM_SUSPECT,			/* the previous round has found a difference for this key */
	TK_ITEM_ROW,				/* of the table */
	TK_ITEM_UNSENDABLE,			/* a row of which no record can be made */
	TK_ITEM_RECORD,				/* of the topic, with a row */
	TK_ITEM_UNREADABLE,			/* with something else */
	TK_ITEM_DELETE
} TkItemKind;

/* Bits of TkItem.flags */
#define TK_ITEM_OTHER_SOURCE	0x01	/* the record names another table or server */
#define TK_ITEM_OTHER_SHAPE		0x02	/* its key or its value has other fields than this table's */
#define TK_ITEM_OTHER_SERVER	0x04	/* with the first bit: it names another server or database */
#define TK_ITEM_ANYBODYS		0x08	/* neither the record nor the topic's name tells whose it is */
#define TK_ITEM_WAS_LACKING		0x10	/* of a suspect: it was confirmed to be missing or different */
#define TK_ITEM_WAS_STALE		0x20
#define TK_ITEM_FORMER_KEY		0x40	/* with OTHER_SHAPE: it is this table's, from the time of another key */

/* Orders records of different partitions */
typedef struct TkStamp
{
	int64		timestamp;		/* ms */
	uint64		position[2];	/* as in TkRowDigest */
} TkStamp;

/*
 * An item is a bytea, and is sorted by its bytes.  So the items of a key come together: the suspect, the table's rows, and
 * then each partition's records in their order.
 */
typedef struct TkItem
{
	int32		vl_len_;
	uint32		key[4];			/* TkKeyDigest.hash */
	uint32		place;			/* big-endian: the kind, or TK_ITEM_RECORD plus the partition */
	uint64		offset;			/* big-endian */
	union
	{
		TkMendRow	row;
		TkStamp		stamp;
	};
	uint8		kind;
	uint8		flags;
	uint16		ncolumns;
	uint32		key_len;
	uint64		columns[FLEXIBLE_ARRAY_MEMBER]; /* the bytes of the key follow */
} TkItem;

static inline int32
tk_item_partition(const TkItem *item)
{
	return (int32) pg_ntoh32(item->place) - TK_ITEM_RECORD;
}

static inline int64
tk_item_offset(const TkItem *item)
{
	return (int64) pg_ntoh64(item->offset);
}

static inline TkBytes
tk_item_key(const TkItem *item)
{
	TkBytes		key = {(const char *) &item->columns[item->ncolumns], item->key_len};

	return key;
}

/* Returns an item without place and offset, which is valid until the next call.  "columns" has ncolumns digests. */
extern TkItem *tk_make_item(TkItemKind kind, const uint32 key[4], TkBytes key_bytes, const uint64_t *columns, int ncolumns);

/*
 * A sort's files belong to the top transaction, so it may be filled in subtransactions that are rolled back.  tk_next_sorted_item()
 * ends the filling.  Its result is valid until the next call for the same sort; NULL: there are no more.
 */
typedef struct TkItemSort TkItemSort;

extern TkItemSort *tk_begin_items(int memory_kb);
extern void tk_add_item(TkItemSort *sort, const TkItem *item);
extern TkItem *tk_next_sorted_item(TkItemSort *sort);

/* Does nothing for NULL. */
extern void tk_end_items(TkItemSort *sort);

#endif							/* TK_ITEMS_H */
