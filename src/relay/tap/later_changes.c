/*
 * later_changes.c
 *	  Tells whether the queued changes after an UPDATE have replaced the values that it has left unchanged.
 *
 *	UPDATE docs SET views = 1;		-- lacks body
 *	UPDATE docs SET views = 2;		-- lacks it too, and so replaces nothing
 *	UPDATE docs SET body = '...';	-- replaces it for both
 *
 * Each queued message is looked at once.  A row gets an entry at its first UPDATE that lacks a value, and the entry
 * keeps the place of the last change that has replaced such a value.  Rows and columns are known only by hashes.  A
 * collision can make a value count as replaced, but never the reverse.
 */
#include "postgres.h"

#include "common/hashfn.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"

#include "relay/tap/later_changes.h"
#include "relay/tap/streamed.h"
#include "relay/tap/upstream.h"

#define PLACE_BIT(place) (UINT64CONST(1) << ((place) % 64))

typedef struct Table
{
	LogicalRepRelId id;
	StringInfoData relation;	/* the body of its Relation message; empty: it has had none */
	Bitmapset  *key;			/* the places of its replica identity */
	TkQueuePlace replaced_at;	/* of the last TRUNCATE, or of a Relation message with other columns */
	TkQueuePlace described_at;	/* of the last description that may be of this table */
	List	   *describers;		/* the ids of the transactions with such descriptions */
} Table;

typedef struct Row
{
	uint64		hash;			/* of its table and key */
	uint64		lacking;		/* a PLACE_BIT for each value that one of its UPDATEs has lacked */
	TkQueuePlace replaced_at;
} Row;

static MemoryContext context = NULL;
static HTAB *tables;
static HTAB *rows;
static TkQueuePlace next_place = -1;	/* of the first message that has not been looked at */
static TransactionId next_xid;	/* the transaction of that message */
static TkQueuePlace last_commit_at;
static XLogRecPtr complete_until;

void
tk_read_update_message(StringInfoData body, TkUpdateMessage *update)
{
	update->table = logicalrep_read_update(&body, &update->has_old, &update->old, &update->new);
}

static const char *
find_text(const LogicalRepTupleData *data, int place)
{
	return place < data->ncols && data->colstatus[place] == LOGICALREP_COLUMN_TEXT ? data->colvalues[place].data : NULL;
}

/* An unchanged value is in the old row if it belongs to the replica identity. */
const char *
tk_find_new_text(const TkUpdateMessage *update, int place)
{
	bool		is_unchanged = place < update->new.ncols && update->new.colstatus[place] == LOGICALREP_COLUMN_UNCHANGED;

	return find_text(is_unchanged && update->has_old ? &update->old : &update->new, place);
}

Bitmapset *
tk_list_lacking_places(const TkUpdateMessage *update)
{
	Bitmapset  *places = NULL;

	for (int place = 0; place < update->new.ncols; place++)
	{
		if (update->new.colstatus[place] == LOGICALREP_COLUMN_UNCHANGED && tk_find_new_text(update, place) == NULL)
			places = bms_add_member(places, place);
	}
	return places;
}

static void
keep_relation(Table *table, StringInfoData body)
{
	MemoryContext caller = MemoryContextSwitchTo(context);

	table->relation = (StringInfoData)
	{
		.data = memcpy(palloc0(body.len + 1), body.data, body.len),.len = body.len,.cursor = body.cursor
	};
	table->key = logicalrep_read_rel(&body)->attkeys;
	MemoryContextSwitchTo(caller);
}

static Table *
find_table(LogicalRepRelId id)
{
	bool		found;
	Table	   *table = hash_search(tables, &id, HASH_ENTER, &found);
	const StringInfoData *relation = found ? NULL : tk_find_streamed_relation(id);

	if (!found)
		*table = (Table)
	{
		.id = id
	};
	if (relation != NULL)
		keep_relation(table, *relation);
	return table;
}

/* The source repeats a Relation message after any DDL on the table, and after VACUUM. */
static void
note_relation(StringInfoData body, TkQueuePlace place)
{
	StringInfoData rest = body;
	Table	   *table = find_table(pq_getmsgint(&rest, 4));

	if (table->relation.data != NULL && table->relation.len == body.len &&
		memcmp(table->relation.data + body.cursor, body.data + body.cursor, body.len - body.cursor) == 0)
		return;
	keep_relation(table, body);
	table->replaced_at = place;
}

/* Returns the hash of the old row if "old" is given, and otherwise that of the UPDATE's new row. */
static uint64
hash_row(LogicalRepRelId id, const LogicalRepTupleData *old, const TkUpdateMessage *update)
{
	const Bitmapset *key = find_table(id)->key;
	uint64		hash = id;

	for (int place = -1; (place = bms_next_member(key, place)) >= 0;)
	{
		const char *text = old != NULL ? find_text(old, place) : tk_find_new_text(update, place);

		if (text != NULL)
			hash = hash_bytes_extended((const unsigned char *) text, (int) strlen(text), hash);
	}
	return hash;
}

/* A row that takes the key later needs no note of its own, and may spell the key differently, as 1.0 and 1.00 do. */
static void
note_departure(uint64 hash, TkQueuePlace place)
{
	Row		   *row = hash_search(rows, &hash, HASH_FIND, NULL);

	if (row != NULL)
		row->replaced_at = place;
}

static void
note_update(StringInfoData body, TkQueuePlace place)
{
	TkUpdateMessage update;
	uint64		lacking = 0;
	uint64		sent = 0;
	uint64		hash;
	uint64		old_hash;
	Row		   *row;
	bool		found;

	tk_read_update_message(body, &update);
	hash = hash_row(update.table, NULL, &update);
	old_hash = update.has_old ? hash_row(update.table, &update.old, NULL) : hash;
	if (old_hash != hash)
		note_departure(old_hash, place);
	for (int i = 0; i < update.new.ncols; i++)
		*(update.new.colstatus[i] == LOGICALREP_COLUMN_UNCHANGED ? &lacking : &sent) |= PLACE_BIT(i);
	row = hash_search(rows, &hash, lacking != 0 ? HASH_ENTER : HASH_FIND, &found);
	if (row == NULL)
		return;
	if (!found)
		row->lacking = row->replaced_at = 0;
	if ((row->lacking & sent) != 0)
		row->replaced_at = place;
	row->lacking |= lacking;
}

static void
note_delete(StringInfoData body, TkQueuePlace place)
{
	LogicalRepTupleData old;
	LogicalRepRelId id = logicalrep_read_delete(&body, &old);

	note_departure(hash_row(id, &old, NULL), place);
}

static void
note_truncation(StringInfoData body, TkQueuePlace place)
{
	bool		ignored;
	ListCell   *lc;

	foreach(lc, logicalrep_read_truncate(&body, &ignored, &ignored))
		find_table(lfirst_oid(lc))->replaced_at = place;
}

static void
note_descriptions(TkStreamMessage message, TkQueuePlace place)
{
	MemoryContext caller = MemoryContextSwitchTo(context);
	HASH_SEQ_STATUS status;
	Table	   *table;

	hash_seq_init(&status, tables);
	while ((table = hash_seq_search(&status)) != NULL)
	{
		char		oid[12];

		if (memmem(message.data, message.len, oid, snprintf(oid, sizeof(oid), "%u", table->id)) == NULL)
			continue;
		table->described_at = place;
		table->describers = list_append_unique_oid(table->describers, next_xid);
	}
	MemoryContextSwitchTo(caller);
}

static void
note_begin(StringInfoData body)
{
	LogicalRepBeginData begin;

	logicalrep_read_begin(&body, &begin);
	next_xid = begin.xid;
}

static void
note_commit(StringInfoData body, TkQueuePlace place)
{
	LogicalRepCommitData commit;

	logicalrep_read_commit(&body, &commit);
	last_commit_at = place;
	complete_until = Max(complete_until, commit.end_lsn);
}

/* A keepalive has the position up to which the walsender has decoded the WAL. */
static void
note_keepalive(TkStreamMessage message)
{
	StringInfoData body = {.data = message.data,.len = message.len,.cursor = 1};
	XLogRecPtr	position = pq_getmsgint64(&body);

	complete_until = Max(complete_until, position);
}

static void
note_message(TkStreamMessage message, TkQueuePlace place)
{
	StringInfoData body = {0};
	char		kind = tk_open_message(message, &body);

	if (kind == LOGICAL_REP_MSG_UPDATE)
		note_update(body, place);
	else if (kind == LOGICAL_REP_MSG_INSERT && tk_has_descriptions(message))
		note_descriptions(message, place);
	else if (kind == LOGICAL_REP_MSG_DELETE)
		note_delete(body, place);
	else if (kind == LOGICAL_REP_MSG_TRUNCATE)
		note_truncation(body, place);
	else if (kind == LOGICAL_REP_MSG_RELATION)
		note_relation(body, place);
	else if (kind == LOGICAL_REP_MSG_BEGIN)
		note_begin(body);
	else if (kind == LOGICAL_REP_MSG_COMMIT)
		note_commit(body, place);
	else if (message.len > 0 && message.data[0] == 'k')
		note_keepalive(message);
}

void
tk_forget_later_changes(void)
{
	if (context != NULL)
		MemoryContextDelete(context);
	context = NULL;
	next_place = -1;
}

static void
begin_anew(void)
{
	HASHCTL		of_tables = {.keysize = sizeof(LogicalRepRelId),.entrysize = sizeof(Table)};
	HASHCTL		of_rows = {.keysize = sizeof(uint64),.entrysize = sizeof(Row)};

	tk_forget_later_changes();
	context = AllocSetContextCreate(TopMemoryContext, "relay later changes", ALLOCSET_DEFAULT_SIZES);
	of_tables.hcxt = of_rows.hcxt = context;
	tables = hash_create("relay later tables", 16, &of_tables, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	rows = hash_create("relay later rows", 16, &of_rows, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	next_place = tk_taken_place;
	next_xid = tk_streamed_xid;
	last_commit_at = 0;
	complete_until = InvalidXLogRecPtr;
}

static void
note_new_messages(void)
{
	MemoryContext step = AllocSetContextCreate(CurrentMemoryContext, "relay later change", ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(step);
	TkStreamMessage message;

	for (TkQueuePlace place = next_place; tk_peek_queued(&next_place, &message); place = next_place)
	{
		note_message(message, place);
		MemoryContextReset(step);
		CHECK_FOR_INTERRUPTS();
	}
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(step);
}

TkLaterChanges
tk_find_later_changes(const TkUpdateMessage *update)
{
	TkLaterChanges later;
	const Table *table;
	uint64		hash;
	const Row  *row;

	if (next_place <= tk_taken_place)
		begin_anew();
	note_new_messages();
	table = find_table(update->table);
	hash = hash_row(update->table, NULL, update);
	row = hash_search(rows, &hash, HASH_FIND, NULL);
	later.has_replaced = row == NULL || Max(row->replaced_at, table->replaced_at) > tk_taken_place;
	later.has_migration = table->described_at > tk_taken_place;
	later.has_own_migration = later.has_migration && list_member_oid(table->describers, tk_streamed_xid);
	later.has_commit = last_commit_at > tk_taken_place;
	later.complete_until = complete_until;
	return later;
}
