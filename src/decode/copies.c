/*
 * copies.c
 *	  The tables whose existing rows are being copied: see copies.h.
 */
#include "postgres.h"

#include "access/transam.h"
#include "storage/procarray.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"

#include "base/clock.h"
#include "decode/copies.h"
#include "protocol/append.h"
#include "protocol/control.h"

/* What is known of a table that is still to be copied */
typedef struct Pending
{
	Oid			relid;			/* hash key */
	TkCopiedTable *table;		/* NULL: its copy has not begun */
	bool		awaited;		/* it is to begin */
} Pending;

static List *tables = NIL;
static int64 lists = 0;			/* "tables" was replaced so often */
static int	first_open = 0;		/* the tables before this one are done */
static TkCopiedTable *supplied = NULL;	/* its rows are being decoded */
static TkCopiedTable *partition = NULL; /* likewise, in the turn of its outbox */
static HTAB *pending = NULL;	/* NULL: there is none */
static List *repeated = NIL;	/* OIDs of tables whose copy has to begin again, which the catalog doesn't know
								 * yet */

/* Transactions that the stream has sent, and that may not be in the commit log yet */
static TransactionId *unseen;
static int	nunseen;
static int	unseen_capacity;
static bool watching = false;	/* they are noted even if no table is being copied */

static int64 last_sent_us = PG_INT64_MIN / 2;	/* when the stream has sent the last transaction */

static inline Pending *
find_pending(Oid relid)
{
	return pending != NULL ? hash_search(pending, &relid, HASH_FIND, NULL) : NULL;
}

TkCopiedTable *
tk_copies_find(Oid relid)
{
	const Pending *entry = find_pending(relid);

	return entry != NULL ? entry->table : NULL;
}

static Pending *
add_pending(Oid relid)
{
	HASHCTL		control = {.keysize = sizeof(Oid),.entrysize = sizeof(Pending)};
	Pending    *entry;
	bool		found;

	if (pending == NULL)
		pending = hash_create("transactional_kafka copies", 16, &control, HASH_ELEM | HASH_BLOBS);
	entry = hash_search(pending, &relid, HASH_ENTER, &found);
	if (!found)
	{
		entry->table = NULL;
		entry->awaited = false;
	}
	return entry;
}

void
tk_copies_set(List *list)
{
	List	   *old = tables;
	ListCell   *lc;

	foreach(lc, list)
	{
		TkCopiedTable *table = (TkCopiedTable *) lfirst(lc);
		const TkCopiedTable *before = tk_copies_find(table->relid);

		if (before == NULL || before->number != table->number)
			continue;
		table->rows = before->rows;
		table->doubted = before->doubted;
		table->horizon = before->horizon;
		table->repeat = before->repeat;
		table->is_supplied = before->is_supplied;
	}
	tables = list;
	lists++;
	first_open = 0;
	hash_destroy(pending);
	pending = NULL;
	foreach(lc, list)
		add_pending(((TkCopiedTable *) lfirst(lc))->relid)->table = lfirst(lc);
	foreach(lc, old)
	{
		TkCopiedTable *table = (TkCopiedTable *) lfirst(lc);

		tk_snapshot_set_free(&table->set);
		pfree(table->name);
		pfree(table);
	}
	list_free(old);
}

int64
tk_copies_count_lists(void)
{
	return lists;
}

/* Are all rows of the table in this checkpoint, or in earlier ones? */
static bool
is_done(const TkCopiedTable *table)
{
	return table->number < tk_current_checkpoint->copied.number && !table->repeat;
}

TkCopiedTable *
tk_copies_current(void)
{
	while (first_open < list_length(tables) && is_done(list_nth(tables, first_open)))
		first_open++;
	return first_open < list_length(tables) ? list_nth(tables, first_open) : NULL;
}

TkCopiedTable *
tk_copies_begin_supply(Oid relid)
{
	TkCopiedTable *table = tk_copies_find(relid);

	supplied = table != NULL && !is_done(table) ? table : NULL;
	return supplied;
}

void
tk_copies_end_supply(void)
{
	supplied = NULL;
}

void
tk_copies_set_partition(TkCopiedTable *table)
{
	partition = table;
}

TkCopiedTable *
tk_copies_in_work(void)
{
	return supplied != NULL ? supplied : partition != NULL ? partition : tk_copies_current();
}

bool
tk_copies_is_supplying(void)
{
	return supplied != NULL;
}

List *
tk_copies_list_open(void)
{
	return tk_copies_current() != NULL ? list_copy_tail(tables, first_open) : NIL;
}

bool
tk_copies_has_later(int64 number)
{
	return tables != NIL && ((const TkCopiedTable *) llast(tables))->number > number;
}

bool
tk_copies_has(Oid relid)
{
	const Pending *entry = find_pending(relid);

	if (entry == NULL || entry->awaited)
		return entry != NULL;
	return entry->table->last_row != 0 && (!is_done(entry->table) || tk_wal_position() <= entry->table->horizon);
}

bool
tk_copies_has_any(void)
{
	return pending != NULL;
}

bool
tk_copies_has_unread(Oid relid)
{
	const TkCopiedTable *table = tk_copies_find(relid);

	return tk_copies_has(relid) && (table == NULL || !is_done(table));
}

void
tk_copies_await(Oid relid)
{
	add_pending(relid)->awaited = true;
}

bool
tk_copies_repeat(Oid relid)
{
	TkCopiedTable *table = tk_copies_find(relid);
	MemoryContext caller;

	if (list_member_oid(repeated, relid))
		return false;
	if (table != NULL)
		table->repeat = true;
	first_open = 0;
	caller = MemoryContextSwitchTo(TopMemoryContext);
	repeated = lappend_oid(repeated, relid);
	MemoryContextSwitchTo(caller);
	return true;
}

List *
tk_copies_take_repeated(void)
{
	List	   *result = repeated;

	repeated = NIL;
	return result;
}

/* Each chunk also shortens the list, but no chunk is copied amid a backlog or between two copies. */
void
tk_copies_forget_ended(void)
{
	int			n = 0;

	/* The commit log may be truncated for a transaction that has ended. */
	for (int i = 0; i < nunseen; i++)
		if (TransactionIdIsInProgress(unseen[i]) && !TransactionIdDidCommit(unseen[i]))
			unseen[n++] = unseen[i];
	nunseen = n;
}

static void
add_unseen(TransactionId xid)
{
	if (nunseen == unseen_capacity)
	{
		tk_copies_forget_ended();
		if (nunseen >= unseen_capacity / 2)
		{
			unseen_capacity = Max(64, 2 * unseen_capacity);
			unseen = unseen == NULL ? MemoryContextAlloc(TopMemoryContext, unseen_capacity * sizeof(TransactionId)) :
				repalloc_huge(unseen, unseen_capacity * sizeof(TransactionId));
		}
	}
	unseen[nunseen++] = xid;
}

void
tk_copies_watch(bool watch)
{
	watching = watch;
}

void
tk_copies_sent(TransactionId xid)
{
	if (!watching && tk_copies_current() == NULL)
		return;
	add_unseen(xid);
	last_sent_us = tk_now_us();
}

int64
tk_copies_idle_us(void)
{
	return tk_now_us() - last_sent_us;
}

bool
tk_copies_see_all_sent(void)
{
	tk_copies_forget_ended();
	return nunseen == 0;
}
