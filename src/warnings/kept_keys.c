/*
 * kept_keys.c
 *	  The table kafka.kept_keys, which has the events that may have taken rows from a table against its owner's will.
 *
 * A repair can't tell why a key is stale.  So each event that can leave stale keys is stored here, unless it is known
 * to lose no rows and to keep their keys.  Warnings can't do that job, because users dismiss and ignore them, and
 * because they end with their table.  A row stays until a verification has found no stale key in the topic.
 *
 * If tags tell apart the tables of a topic, a verification sees the keys of only one tag.  So each tag has rows of its
 * own, which count for whichever table has it.  Another row is for the tables that were absent when the pipeline lost
 * transactions.  No verification of a single table ends that one, and it counts only for the tables that come later.
 *
 * The event of a swap names the old table, its "predecessor", and what it means depends on that table's present state:
 *
 *	ALTER TABLE orders RENAME TO orders_old;
 *	ALTER TABLE orders_new RENAME TO orders;	-- the keys that orders_new lacks stay, for orders_old has their rows
 *	DROP TABLE orders_old;						-- now these rows are gone on purpose
 *
 * An old table that outlasts ARCHIVE_DAYS is an archive, whose DROP is the work of a retention job.
 *
 * kafka.written_tag says which table has written each tag last.  So the worker stores an event when a tag passes to
 * another table, even if no session has noticed that.
 *
 * Release 2.0 gave the first topic of a swap's new table an event with a tag of its own.  That row asks auto_repair to
 * empty the topic (verify/scratch_topics.c).  To a table that comes to the topic, it is like a dropped table's event.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/pg_lsn.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"

#include "base/pg_compat.h"
#include "tables/sending.h"
#include "tables/table_topic.h"
#include "warnings/kept_keys.h"

/* Like TK_WHOLE_TOPIC, no table has these in the column "tag", because tags are made like the names of topics. */
#define ABSENT_TABLES "*"
#define SCRATCH_TABLE "~"

/* The earlier tables and keys of a scratch topic are those of earlier migrations, so these events protect nothing. */
#define LOSSES_OF_SCRATCH (TK_LOSS_TABLE | TK_LOSS_UNLOGGED | TK_LOSS_KEY)

#define ARCHIVE_DAYS 7

/* The events with these causes have rows of their own, because they name a table. */
#define LOSSES_OF_ONE_TABLE (TK_LOSS_DEPARTURE | TK_LOSS_PREDECESSOR)

/* These remove rows on purpose.  For table_gone the next table of the topic is the event. */
#define KINDS_WITHOUT_LOSS \
	(TK_WARNING_BIT(TK_WARNING_TRUNCATED) | TK_WARNING_BIT(TK_WARNING_KEY_MISSING) | \
	 TK_WARNING_BIT(TK_WARNING_KEY_SHARED) | TK_WARNING_BIT(TK_WARNING_TABLE_GONE))

/* Some keys of a topic.  tag: NULL for all of them. */
typedef struct Share
{
	const TkDefinition *d;
	const char *topic;
	const char *tag;
	Oid			table;			/* the table that has these keys now; Invalid: unknown */
} Share;

#define SHARE(pipeline, of_topic, of_tag) ((Share) {.d = (pipeline), .topic = (of_topic), .tag = (of_tag)})

/* topic: NULL for the table's present one */
static Share
find_share(const TkDefinition *d, Oid table, const char *topic)
{
	const TkTableEntry *entry = tk_load_table_entry(d, table);
	const TkKeyTag *tag = &tk_names_of_table(d, table, entry)->key_tag;
	Share		share = SHARE(d, topic != NULL ? topic : tk_topic_of_table(d, table, entry), tag->field ? tag->value : NULL);

	share.table = table;
	return share;
}

/* Returns the rows of kafka.kept_keys or kafka.written_tag. */
static List *
find_rows(const char *table, Share share)
{
	TkCell		tag = TK_CELL(share.tag ? "tag" : NULL, share.tag ? CStringGetTextDatum(share.tag) : 0);

	return tk_find_rows(table, TK_CELLS(TK_OF_PIPELINE(share.d->pipeline_id),
										TK_CELL("topic", CStringGetTextDatum(share.topic)), tag));
}

static TimestampTz
get_time(const TkRow *event)
{
	return DatumGetTimestampTz(tk_get_value(event, "latest"));
}

/* A crash or a promotion empties unlogged tables.  After a restart nothing tells whether there has been one. */
static int
get_causes(const TkRow *event)
{
	int			causes = DatumGetInt32(tk_get_value(event, "causes"));
	bool		has_recovered = get_time(event) < PgStartTime ||
	GetXLogReplayRecPtr(NULL) > DatumGetLSN(tk_get_value(event, "lsn"));

	if ((causes & TK_LOSS_DEPARTURE) != 0 || ((causes & TK_LOSS_UNLOGGED) != 0 && has_recovered))
		causes |= TK_LOSS_TABLE;
	return causes;
}

static Oid
get_table(const TkRow *event)
{
	return tk_is_null(event, "table") ? InvalidOid : DatumGetObjectId(tk_get_value(event, "table"));
}

/* Does the event of a swap still protect keys?  Not once the old table is gone, or has the topic again. */
static bool
has_predecessors_keys(const TkRow *event, Oid present)
{
	Oid			predecessor = get_table(event);

	if ((get_causes(event) & TK_LOSS_PREDECESSOR) == 0 || (predecessor == present && OidIsValid(present)))
		return false;
	return SearchSysCacheExists1(RELOID, ObjectIdGetDatum(predecessor)) ||
		GetCurrentTimestamp() - get_time(event) > ARCHIVE_DAYS * USECS_PER_DAY;
}

static int
find_causes(Share share)
{
	int			causes = 0;
	ListCell   *lc;

	foreach(lc, find_rows("kept_keys", share))
		causes |= get_causes(lfirst(lc)) | (has_predecessors_keys(lfirst(lc), share.table) ? TK_LOSS_TABLE : 0);
	return (causes & ~LOSSES_OF_ONE_TABLE) | ((causes & TK_LOSS_PREDECESSOR) != 0 ? TK_LOSS_DROPPED : 0);
}

/* Most events share a row.  It is a new one, because a verification may be about to delete the older. */
static void
store_event(Share share, int causes, Oid table, XLogRecPtr lsn)
{
	ListCell   *lc;

	share.tag = share.tag != NULL ? share.tag : TK_WHOLE_TOPIC;
	foreach(lc, find_rows("kept_keys", share))
	{
		if (((get_causes(lfirst(lc)) | causes) & LOSSES_OF_ONE_TABLE) == 0 && tk_delete_row(lfirst(lc)))
			causes |= get_causes(lfirst(lc));
	}
	tk_insert_row("kept_keys",
				  TK_CELLS(TK_OF_PIPELINE(share.d->pipeline_id), TK_CELL("topic", CStringGetTextDatum(share.topic)),
						   TK_CELL("tag", CStringGetTextDatum(share.tag)), TK_CELL("causes", Int32GetDatum(causes)),
						   TK_CELL("latest", TimestampTzGetDatum(GetCurrentTimestamp())),
						   TK_CELL("table", ObjectIdGetDatum(table)), TK_CELL("lsn", LSNGetDatum(lsn))));
}

void
tk_keep_keys(const TkDefinition *d, Oid table, TkKeyLoss cause)
{
	if (cause != 0)
		store_event(find_share(d, table, NULL), (int) cause, table, GetXLogInsertRecPtr());
}

/* A kind that isn't named here forbids deletes, whatever the option auto_delete says. */
void
tk_keep_keys_of_warning(const TkDefinition *d, const TkWarning *warning)
{
	if (tk_warning_remedy(warning->kind) != TK_REMEDY_DELETE_STALE || warning->loses_no_rows ||
		(TK_WARNING_BIT(warning->kind) & KINDS_WITHOUT_LOSS) != 0)
		return;
	tk_keep_keys(d, warning->table,
				 (TK_WARNING_BIT(warning->kind) & TK_WARNINGS_OF_NEW_KEYS) != 0 ? TK_LOSS_KEY :
				 warning->kind == TK_WARNING_PARTITION_REMOVED ? TK_LOSS_PARTITION :
				 warning->kind == TK_WARNING_REPLACED ? TK_LOSS_TABLE :
				 warning->kind == TK_WARNING_UNLOGGED ? TK_LOSS_UNLOGGED : TK_LOSS_HISTORY);
}

/* counts_as_dropped: the event protects no more than if the predecessor were dropped already. */
static void
store_swap(Share share, Oid predecessor, bool counts_as_dropped)
{
	bool		lives = !counts_as_dropped && SearchSysCacheExists1(RELOID, ObjectIdGetDatum(predecessor));

	store_event(share, lives ? TK_LOSS_PREDECESSOR : TK_LOSS_DROPPED, predecessor, GetXLogInsertRecPtr());
}

void
tk_keep_keys_of_predecessor(const TkDefinition *d, Oid table, Oid predecessor)
{
	store_swap(find_share(d, table, NULL), predecessor, false);
}

bool
tk_has_predecessors_keys(const TkDefinition *d, Oid table)
{
	ListCell   *lc;

	foreach(lc, tk_find_kept_keys(d, table, NULL))
	{
		if (has_predecessors_keys(lfirst(lc), table))
			return true;
	}
	return false;
}

void
tk_make_predecessor_archive(const TkDefinition *d, Oid predecessor)
{
	ListCell   *lc;

	foreach(lc, tk_find_rows("kept_keys", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id))))
	{
		if ((get_causes(lfirst(lc)) & TK_LOSS_PREDECESSOR) != 0 && get_table(lfirst(lc)) == predecessor)
			tk_keep_keys_of_absent(d, tk_get_text(lfirst(lc), "topic"), tk_get_text(lfirst(lc), "tag"), TK_LOSS_TABLE);
	}
}

void
tk_store_departure(const TkDefinition *d, Oid table, XLogRecPtr sent_at)
{
	store_event(find_share(d, table, NULL), TK_LOSS_DEPARTURE, table, sent_at);
}

static bool
is_of_other(const TkRow *row, Oid table)
{
	return get_table(row) != table;
}

/* Returns what it means for the keys if this table takes the tags in these rows of kafka.written_tag. */
static int
judge_former_writers(const List *rows, Oid table)
{
	int			causes = 0;
	const ListCell *lc;

	foreach(lc, rows)
	{
		if (is_of_other(lfirst(lc), table))
			causes |= SearchSysCacheExists1(RELOID, tk_get_value(lfirst(lc), "table")) ? TK_LOSS_TABLE : TK_LOSS_DROPPED;
	}
	return causes;
}

List *
tk_take_departures(const TkDefinition *d, Oid table, bool of_others)
{
	List	   *rows = find_rows("kept_keys", find_share(d, table, NULL));
	ListCell   *lc;

	foreach(lc, rows)
	{
		if ((get_causes(lfirst(lc)) & TK_LOSS_DEPARTURE) != 0 && (of_others || !is_of_other(lfirst(lc), table)))
			(void) tk_delete_row(lfirst(lc));
		else
			rows = foreach_delete_current(rows, lc);
	}
	return rows;
}

void
tk_keep_keys_of_absent(const TkDefinition *d, const char *topic, const char *tag, TkKeyLoss cause)
{
	store_event(SHARE(d, topic, tag != NULL ? tag : ABSENT_TABLES), (int) cause, InvalidOid, GetXLogInsertRecPtr());
}

/* If kafka.written_tag doesn't know who has written a topic, and no table has it now, it may have been any table's. */
void
tk_keep_keys_of_former_topics(const TkDefinition *d, const List *tables)
{
	List	   *taken = NIL;
	ListCell   *each;
	ListCell   *lc;

	foreach(lc, tk_published_oids(d))
		taken = lappend(taken, makeString(pstrdup(find_share(d, lfirst_oid(lc), NULL).topic)));
	foreach(each, tk_find_rows("written_topic", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id))))
	{
		char	   *topic = tk_get_text(lfirst(each), "topic");
		List	   *writers = find_rows("written_tag", SHARE(d, topic, NULL));

		if (tables == NIL || (writers == NIL && !list_member(taken, makeString(topic))))
			tk_keep_keys_of_absent(d, topic, NULL, TK_LOSS_HISTORY);
		foreach(lc, writers)
		{
			if (list_member_oid(tables, get_table(lfirst(lc))))
				tk_keep_keys_of_absent(d, topic, tk_get_text(lfirst(lc), "tag"), TK_LOSS_HISTORY);
		}
	}
}

/* A table without a tag needs nothing, because all rows of its topic count for it. */
void
tk_inherit_kept_keys(const TkDefinition *d, Oid table)
{
	Share		share = find_share(d, table, NULL);

	if (share.tag != NULL)
		tk_keep_keys(d, table, find_causes(SHARE(d, share.topic, ABSENT_TABLES)));
}

/* The table may have had another tag in the old topic. */
void
tk_pass_on_kept_keys(const TkDefinition *d, Oid table, const char *old_topic)
{
	tk_keep_keys(d, table, find_causes(SHARE(d, old_topic, NULL)));
}

/* If a row is locked, the tag stays the other table's, which only protects its keys for longer. */
static void
give_tags(const List *rows, Oid table)
{
	const ListCell *lc;

	foreach(lc, rows)
	{
		if (is_of_other(lfirst(lc), table))
			(void) tk_update_row(lfirst(lc), TK_CELLS(TK_CELL("table", ObjectIdGetDatum(table))));
	}
}

/*
 * After a restart the worker may send a dropped table's last changes when its successor has the tag already.  That is
 * no swap back, so the tag stays where it is.
 */
void
tk_store_written_tag(const TkDefinition *d, const char *topic, const char *tag, Oid table)
{
	List	   *rows = find_rows("written_tag", SHARE(d, topic, tag));
	bool		is_late = !SearchSysCacheExists1(RELOID, ObjectIdGetDatum(table));
	ListCell   *lc;

	foreach(lc, rows)
	{
		if (is_of_other(lfirst(lc), table))
			store_swap(SHARE(d, topic, tag), get_table(lfirst(lc)), is_late);
	}
	if (!is_late)
		give_tags(rows, table);
	if (rows == NIL)
		tk_insert_row("written_tag",
					  TK_CELLS(TK_OF_PIPELINE(d->pipeline_id), TK_CELL("topic", CStringGetTextDatum(topic)),
							   TK_CELL("tag", CStringGetTextDatum(tag)), TK_CELL("table", ObjectIdGetDatum(table))));
}

bool
tk_is_tag_written(const TkDefinition *d, const char *topic, const char *tag)
{
	return find_rows("written_tag", SHARE(d, topic, tag)) != NIL;
}

/* A table that takes the name of a dropped one replaces it. */
int
tk_find_deletable_losses(const TkDefinition *d, const TkTableEntry *entry)
{
	int			allowed = tk_options_of(d)->auto_delete | (entry != NULL ? entry->auto_delete : 0);

	return (allowed & TK_LOSS_TABLE) != 0 ? allowed | TK_LOSS_DROPPED : allowed;
}

/* kafka.written_tag comes first, because the worker may turn what it says into an event at any time. */
int
tk_find_key_losses(const TkDefinition *d, Oid table, const char *topic)
{
	const TkTableEntry *entry = tk_load_table_entry(d, table);
	Share		share = find_share(d, table, topic);
	int			causes = judge_former_writers(find_rows("written_tag", share), table);

	causes |= find_causes(share);
	if (share.tag != NULL)
	{
		share.tag = TK_WHOLE_TOPIC;
		causes |= find_causes(share);
	}
	return causes & ~TK_LOSS_UNLOGGED & ~tk_find_deletable_losses(d, entry);
}

/* A topic that was empty at the pipeline's first record is not the original's. */
bool
tk_has_topic_of_original(const TkDefinition *d, Oid table)
{
	const TkRow *state = tk_find_row("pipeline_state", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id)));
	List	   *written;

	if (state == NULL || tk_is_null(state, "restored_at"))
		return false;
	written = find_rows("written_topic", SHARE(d, find_share(d, table, NULL).topic, NULL));
	return written == NIL || !tk_is_null(linitial(written), "first_offsets");
}

List *
tk_find_kept_keys(const TkDefinition *d, Oid table, const char *topic)
{
	return find_rows("kept_keys", find_share(d, table, topic));
}

void
tk_forget_kept_keys(const TkDefinition *d, Oid table, const char *topic, const List *seen)
{
	const ListCell *row;
	const ListCell *lc;

	give_tags(find_rows("written_tag", find_share(d, table, topic)), table);
	foreach(row, tk_find_kept_keys(d, table, topic))
	{
		foreach(lc, seen)
		{
			if (get_time(lfirst(lc)) == get_time(lfirst(row)))
				(void) tk_delete_row(lfirst(row));
		}
	}
}

/* Another table may have come and gone since the swap.  Its consumers may want to keep its rows. */
static bool
may_empty_topic(const TkDefinition *d, const TkRow *event)
{
	Share		share = SHARE(d, tk_get_text(event, "topic"), NULL);
	Oid			table = get_table(event);
	int			allowed = tk_find_deletable_losses(d, OidIsValid(table) ? tk_load_table_entry(d, table) : NULL);

	return (find_causes(share) & ~LOSSES_OF_SCRATCH & ~allowed) == 0 &&
		judge_former_writers(find_rows("written_tag", share), table) == 0;
}

List *
tk_list_scratch_topics(const TkDefinition *d)
{
	TkCell		of_scratch = TK_CELL("tag", CStringGetTextDatum(SCRATCH_TABLE));
	List	   *topics = NIL;
	ListCell   *lc;

	if (tk_options_of(d)->auto_repair != TK_AUTO_REPAIR_ALL)
		return NIL;
	foreach(lc, tk_find_rows("kept_keys", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id), of_scratch)))
	{
		if (may_empty_topic(d, lfirst(lc)))
			topics = list_append_unique(topics, makeString(tk_get_text(lfirst(lc), "topic")));
	}
	return topics;
}

List *
tk_find_scratch_rows(const TkDefinition *d, const char *topic)
{
	return find_rows("kept_keys", SHARE(d, topic, NULL));
}

/*
 * The rows that were not seen are those of a later table or swap.  The row in kafka.written_tag stays, because the old
 * records are readable until Kafka compacts them, and tk_list_left_topics() must go on naming the topic.
 */
void
tk_forget_scratch_topic(const TkDefinition *d, const char *topic, const List *seen, bool is_empty)
{
	ListCell   *row;
	const ListCell *lc;

	foreach(row, find_rows("kept_keys", SHARE(d, topic, is_empty ? NULL : SCRATCH_TABLE)))
	{
		foreach(lc, seen)
		{
			if (get_time(lfirst(lc)) == get_time(lfirst(row)))
				(void) tk_delete_row(lfirst(row));
		}
	}
}
