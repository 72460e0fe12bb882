/*
 * table.c
 *	  The table's side of a comparison: what is sent of it, and whether a verdict is possible.
 *
 * The "members" of a table are the table itself and the partitions or children that are sent to its topic.  The locks
 * on them are released between rounds, so that DDL never waits for Kafka.  Each round therefore describes the table
 * again, and the comparison begins anew if its topic, key or columns have changed.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_inherits.h"
#include "common/hashfn.h"
#include "executor/spi.h"
#include "lib/qunique.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/datum.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/failpoint.h"
#include "decode/plugin.h"
#include "decode/relation.h"
#include "emit/topics.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "own_catalog/relay_copies.h"
#include "protocol/pipeline.h"
#include "registry/verify_progress.h"
#include "review/review.h"
#include "tables/leaves.h"
#include "tables/snapshot_request.h"
#include "tables/table_key.h"
#include "tables/table_topic.h"
#include "topics/topic_history.h"
#include "verify/attempts.h"
#include "verify/excuses.h"
#include "verify/give_way.h"
#include "verify/group.h"
#include "verify/protected_keys.h"
#include "verify/reading.h"
#include "verify/rebuilding.h"
#include "verify/rows.h"
#include "verify/silent.h"
#include "verify/supplied_leaves.h"
#include "verify/table.h"
#include "verify/tenants.h"
#include "verify/unsent.h"
#include "verify/writers.h"
#include "warnings/kept_keys.h"
#include "warnings/refill.h"

/*
 * A column may have taken over the field of a dropped column, and then have been renamed; the table then has both of
 * these warnings.  A consumer that follows the rename gets the dropped column's values from the older records.  So a
 * record that lacks the column's present field must not count as having NULL there.
 */
#define REUSED_AND_MOVED (TK_WARNING_BIT(TK_WARNING_FIELD_REUSED) | TK_WARNING_BIT(TK_WARNING_FIELD_MOVED))

/* Begins a subtransaction, so that end_step() can release the table's locks by rolling it back. */
static void
begin_step(const TkComparison *c)
{
	tk_give_way_at(c->relid);
	BeginInternalSubTransaction(NULL);
}

static void
end_step(void)
{
	RollbackAndReleaseCurrentSubTransaction();
	MemoryContextSwitchTo(TopTransactionContext);
	CurrentResourceOwner = TopTransactionResourceOwner;
	InvalidateCatalogSnapshot();
	tk_give_way_at(InvalidOid);
}

static void
deny_verdict(TkComparison *c, const char *reason)
{
	if (c->no_verdict == NULL)
		c->no_verdict = MemoryContextStrdup(TopTransactionContext, reason);
}

static int
compare_hashes(const void *a, const void *b)
{
	return *(const uint64 *) a < *(const uint64 *) b ? -1 : *(const uint64 *) a > *(const uint64 *) b;
}

/* Sorts hashes, removes duplicates, and returns how many are left. */
static int
make_hash_set(uint64 *hashes, int n)
{
	qsort(hashes, n, sizeof(uint64), compare_hashes);
	return (int) qunique(hashes, n, sizeof(uint64), compare_hashes);
}

static uint64
hash_name_of(Relation relation)
{
	const char *schema = tk_to_utf8(get_namespace_name(RelationGetNamespace(relation)));
	const char *table = tk_to_utf8(RelationGetRelationName(relation));
	TkBytes		schema_bytes = {schema, strlen(schema)};
	TkBytes		table_bytes = {table, strlen(table)};

	return tk_hash_table_name(schema_bytes, table_bytes);
}

static uint64
add_to_signature(uint64 signature, const char *text)
{
	return hash_bytes_extended((const unsigned char *) text, (int) strlen(text) + 1, signature);
}

/* Returns why the member's rows can't be compared, or NULL.  Rows that we can't see would make their keys look stale. */
static const char *
find_hidden_rows(Relation member)
{
	if (member->rd_rel->relkind == RELKIND_PARTITIONED_TABLE)
		return NULL;
	if (member->rd_rel->relkind != RELKIND_RELATION || !RelationIsPermanent(member) ||
		member->rd_tableam != GetHeapamTableAmRoutine())
		return psprintf("the WAL lacks the rows of %s", tk_qualified_name(RelationGetRelid(member)));
	if (tk_has_doubted_copy(list_make1_oid(RelationGetRelid(member))))
		return psprintf("the relay's copy %s may differ from the source", tk_qualified_name(RelationGetRelid(member)));
	if (tk_find_topic_refusal(tk_pipeline->definition, RelationGetRelid(member)) != NULL)
		return "the table is not sent, because it waits for a topic that Kafka refuses";
	return NULL;
}

static void
note_key_column(TkComparison *c, const TkColumn *column)
{
	MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);

	if (column->mask != NULL && !tk_has_column(c->masked_key, column->name))
		c->masked_key = lappend(c->masked_key, pstrdup(column->name));
	MemoryContextSwitchTo(caller);
}

/* Adds the table itself, or one of its partitions or children, to the description. */
static void
describe_member(TkComparison *c, Relation member)
{
	const char *obstacle = find_hidden_rows(member);
	const TkTable *table;

	c->names[c->nnames++] = hash_name_of(member);
	if (obstacle != NULL)
	{
		deny_verdict(c, obstacle);
		return;
	}
	if (RelationGetRelid(member) != c->relid && member->rd_rel->relkind != RELKIND_RELATION)
		return;
	table = tk_get_table(member, TK_OP_INSERT);
	if (table->relation == NULL || table->relation->relid != c->relid)
	{
		c->outdated = true;
		return;
	}
	if (RelationGetRelid(member) == c->relid && table->relation->topic != NULL && table->relation->topic[0] != '\0')
		c->topic = MemoryContextStrdup(TopTransactionContext, table->relation->topic);
	if ((obstacle = tk_find_obstacle(table, member->rd_rel->relkind == RELKIND_RELATION)) != NULL)
	{
		deny_verdict(c, obstacle);
		return;
	}
	tk_make_readable(table->relation);
	if (member->rd_rel->relkind == RELKIND_RELATION)
		c->blocks += RelationGetNumberOfBlocks(member);
	if (table->relation->nkeys > 0 && c->nshapes == 0)
		c->keyed_member = RelationGetRelid(member);
	if (table->relation->nkeys > 0)
		c->key_shapes[c->nshapes++] = tk_key_shape(tk_reader, table->relation);
	for (int i = 0; i < table->relation->nkeys; i++)
		note_key_column(c, &table->relation->columns[table->relation->keys[i]]);
	if (RelationGetRelid(member) == c->relid)
	{
		const TkTableEntry *entry = tk_table_entry(c->relid);
		TkKeyTag	tag = table->relation->key_tag;

		if (tk_has_compression(member))
			deny_verdict(c, "the hypertable has compression, which hides rows from the pipeline");
		c->chosen_topic = tk_names_of_table(tk_pipeline->definition, c->relid, entry)->chosen && tag.field == NULL;
		c->is_filtered = table->filtered;
		c->by_partition = table->relation->partition_by.n > 0;
		c->ncolumns = tk_choose_read_columns(tk_reader, table->relation);
		if (tag.field != NULL && (obstacle = tk_describe_tenants(c, &tag)) != NULL)
			deny_verdict(c, obstacle);
		c->operations = tk_get_table(member, TK_OP_DELETE)->sent;
		if (tk_pipeline->options->layout.deletes == TK_DELETES_DROP)
			c->operations &= ~TK_OP_DELETE;
	}
}

/* Locks the table's members, and returns their OIDs with the table's own first.  NIL: the table is gone. */
static List *
lock_members(Oid relid)
{
	List	   *members;
	List	   *locked = NIL;
	ListCell   *lc;

	LockRelationOid(relid, AccessShareLock);
	if (get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE)
		return find_all_inheritors(relid, AccessShareLock, NULL);
	members = tk_sent_leaves_of(tk_pipeline->definition, relid);
	foreach(lc, members)
	{
		LockRelationOid(lfirst_oid(lc), AccessShareLock);
		if (get_rel_relkind(lfirst_oid(lc)) != '\0')
			locked = lappend_oid(locked, lfirst_oid(lc));
	}
	return locked;
}

/*
 * Has this child rows that no topic gets?  A child with its own topic is compared there.  A TimescaleDB chunk counts as
 * unsent even then, because consumers expect its rows in the hypertable's topic.
 */
static bool
has_unsent_rows(Oid child, bool is_chunk)
{
	if (get_rel_persistence(child) == RELPERSISTENCE_TEMP ||
		(!is_chunk && tk_publishes_leaf(tk_pipeline->definition, child)))
		return false;
	return get_rel_relkind(child) == RELKIND_FOREIGN_TABLE || tk_has_rows(child);
}

static void
find_unsent_child(TkComparison *c, const List *members)
{
	List	   *sent = tk_make_oid_set(list_copy(members));
	List	   *others = tk_oids_not_in_set(tk_tables_below(list_make1_oid(c->relid)), sent);
	Relation	parent = table_open(c->relid, NoLock);
	bool		is_hypertable = others != NIL && tk_is_hypertable(parent);
	const TkTableEntry *entry = tk_table_entry(c->relid);
	ListCell   *lc;

	table_close(parent, NoLock);
	c->unsent_child = NULL;
	foreach(lc, others)
	{
		if (c->unsent_child == NULL && has_unsent_rows(lfirst_oid(lc), is_hypertable))
			c->unsent_child = MemoryContextStrdup(TopTransactionContext, tk_qualified_name(lfirst_oid(lc)));
	}
	c->lacks_rows |= c->unsent_child != NULL && entry != NULL && entry->children;
}

/* Describes the table anew, and returns its locked members.  Returns NIL if the comparison can't go on. */
static List *
describe_table(TkComparison *c)
{
	List	   *members = lock_members(c->relid);
	uint64		former = c->signature;
	uint64		files = 0;
	ListCell   *lc;

	c->outdated |= members == NIL;
	c->names = MemoryContextAlloc(TopTransactionContext, (list_length(members) + 1) * sizeof(uint64));
	c->key_shapes = MemoryContextAlloc(TopTransactionContext, (list_length(members) + 1) * sizeof(uint64));
	c->blocks = c->nnames = c->nshapes = 0;
	c->keyed_member = c->relid;
	foreach(lc, members)
	{
		Relation	member = table_open(lfirst_oid(lc), NoLock);

		describe_member(c, member);
		files += hash_bytes_uint32_extended(member->rd_rel->relfilenode, lfirst_oid(lc));
		table_close(member, NoLock);
	}
	c->needs_read |= files != c->files;
	c->files = files;
	tk_check_reader();
	if (c->outdated || c->no_verdict != NULL)
		return NIL;
	c->nnames = make_hash_set(c->names, c->nnames);
	c->nshapes = make_hash_set(c->key_shapes, c->nshapes);

	c->signature = hash_bytes_extended((const unsigned char *) c->key_shapes, c->nshapes * sizeof(uint64), 1);
	c->signature = add_to_signature(c->signature + c->tenants.signature, c->topic);
	for (int i = 0; i < c->ncolumns; i++)
		c->signature = add_to_signature(c->signature, tk_read_column_name(tk_reader, i));
	c->outdated = former != 0 && former != c->signature;
	return c->outdated ? NIL : members;
}

/* Remembers the warnings that exist now.  Only these may be settled, because all rounds see their causes. */
static void
note_warnings(TkComparison *c)
{
	Datum		seen;

	PushActiveSnapshot(GetTransactionSnapshot());
	SPI_connect();
	c->warned_kinds = tk_find_verifiable_warnings(tk_pipeline->definition, c->relid, &seen);
	c->precedes_refill = tk_has_warning_before_refill(tk_pipeline->definition, c->relid, c->warned_kinds);
	MemoryContextSwitchTo(TopTransactionContext);
	c->seen_warnings = datumCopy(seen, false, -1);
	SPI_finish();
	PopActiveSnapshot();
}

/* Says yes if the topic's cleanup.policy is unknown, so that value_missing isn't settled too early. */
static bool
may_be_compacted(const char *topic)
{
	const TkRow *row = tk_find_written_topic(tk_pipeline->definition, topic);

	return row == NULL || tk_is_null(row, "compacted") || DatumGetBool(tk_get_value(row, "compacted"));
}

static void
note_topic(TkComparison *c)
{
	MemoryContextSwitchTo(TopTransactionContext);
	c->rebuilt = tk_load_offsets(tk_find_written_topic(tk_pipeline->definition, c->topic), "rebuilt_offsets");
	c->seen_kept_keys = tk_find_kept_keys(tk_pipeline->definition, c->relid, c->topic);
	c->loses_values = (c->warned_kinds & TK_WARNING_BIT(TK_WARNING_VALUE_MISSING)) != 0 &&
		(tk_pipeline->options->toast == TK_TOAST_FETCH || may_be_compacted(c->topic));
}

static void
note_unsent(TkComparison *c, const List *members)
{
	const char *reason;

	PushActiveSnapshot(GetTransactionSnapshot());
	SPI_connect();
	reason = tk_explain_unsent_values(c->relid, members);
	c->unsent_values = reason != NULL ? MemoryContextStrdup(TopTransactionContext, reason) : NULL;
	c->has_whole_snapshot = c->sparing == TK_SPARE_ALL && tk_has_whole_snapshot(c);
	SPI_finish();
	PopActiveSnapshot();
}

/*
 * Checks the plan of auto_repair after the snapshot was taken, so the check sees all DDL that the snapshot sees.  If a
 * partition was dropped since the plan, the attempt ends before the partition's keys are found stale.  If a relay's
 * copy has come into doubt, the attempt is postponed, and doesn't count as one that was futile.
 */
static void
check_automatic_repair(const TkComparison *c)
{
	if (!c->request->automatic || tk_is_silent(c->request))
		return;
	SPI_connect();
	tk_check_attempt(c->relid);
	tk_check_attempt_size(c, c->blocks, 0);
	SPI_finish();
}

static void
prepare_silent_comparison(TkComparison *c)
{
	List	   *leaves;

	PushActiveSnapshot(GetTransactionSnapshot());
	SPI_connect();
	leaves = tk_choose_silent_leaves(c);
	MemoryContextSwitchTo(TopTransactionContext);
	c->chosen_leaves = list_copy(leaves);
	tk_choose_excuses(c, tk_find_silent_trust(c->relid) == TK_TRUST_NOTHING);
	SPI_finish();
	PopActiveSnapshot();
}

static List *
filter_members(const TkComparison *c, List *members)
{
	return c->chosen_leaves != NIL ? tk_oids_in_set(members, c->chosen_leaves) : members;
}

void
tk_describe_compared_table(TkComparison *c)
{
	List	   *members;

	begin_step(c);
	if (tk_finds_other_plugin())
		deny_verdict(c, "another library takes the place of pgoutput, and may send rows of other tables as this one's");
	note_warnings(c);
	tk_tell_absent_from_null(tk_reader, (c->warned_kinds & REUSED_AND_MOVED) == REUSED_AND_MOVED);
	if ((members = describe_table(c)) != NIL)
	{
		note_topic(c);
		note_unsent(c, members);
	}
	if (members != NIL && tk_is_silent(c->request))
		prepare_silent_comparison(c);
	(void) tk_set_supplied_apart(c, filter_members(c, members));
	PushActiveSnapshot(GetTransactionSnapshot());
	check_automatic_repair(c);
	PopActiveSnapshot();
	end_step();
}

/* Decides whether this round reads the table, which must have been described.  See rounds.c. */
static bool
choose_reading(TkComparison *c)
{
	c->is_carried = tk_carries_rows(c->request) && c->round > 1 && !c->needs_read && !c->found.needs_whole_pass;
	c->is_by_keys = c->is_carried;
	c->needs_read = false;
	return !c->is_carried;
}

/*
 * A copy has its rows only if it is stored both before and after the snapshot is taken.  Without "reads" the table is
 * only checked.
 */
static void
visit_stored_members(TkComparison *c, bool reads)
{
	List	   *members;
	List	   *stored;
	ListCell   *lc;

	begin_step(c);
	members = describe_table(c);
	stored = reads && choose_reading(c) ? tk_set_supplied_apart(c, filter_members(c, members)) : NIL;

	/*
	 * Lock first, then take the snapshot: a rewriting ALTER TABLE makes a table look empty to older snapshots.
	 */
	PushActiveSnapshot(GetTransactionSnapshot());
	check_automatic_repair(c);
	if (members != NIL && c->request->rebuild)
		tk_load_archiving(c);
	else if (members != NIL && c->request->delete_stale)
		tk_load_protections(c);
	if (tk_carries_rows(c->request))
		tk_load_carriers(c);
	TK_FAILPOINT(VERIFY_TABLE_LOCKED);
	foreach(lc, tk_set_supplied_apart(c, stored))
	{
		Relation	member = table_open(lfirst_oid(lc), NoLock);

		if (member->rd_rel->relkind == RELKIND_RELATION)
			tk_read_compared_rows(c, member);
		table_close(member, NoLock);
	}
	if (members != NIL)
		find_unsent_child(c, members);
	PopActiveSnapshot();
	end_step();
}

/* The reads at the source may have seen DDL that the relay had not applied, so the checks are repeated after them. */
void
tk_read_compared_tables(const List *group)
{
	List	   *supplied = NIL;
	const ListCell *lc;

	foreach(lc, group)
	{
		TkComparison *c = tk_turn_to(lfirst(lc));

		tk_progress.rows_read = 0;
		tk_enter_phase(TK_PHASE_TABLE);
		visit_stored_members(c, true);
		c->outdated |= c->round == 0 && c->scans != NIL;
		if (c->scans == NIL || c->is_carried)
			continue;
		tk_read_supplied_leaves(c);
		supplied = lappend(supplied, c);
	}
	tk_end_supplied_reads(supplied);
	foreach(lc, supplied)
		visit_stored_members(tk_turn_to(lfirst(lc)), false);
}
