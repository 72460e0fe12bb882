/*
 * row.c
 *	  Changes of tables become records.
 *
 * This is the hot path.  A record's bytes are written once, into the checkpoint's buffer, and copied once, by librdkafka.
 * All that is the same for the rows of a table, such as the encoder's plan and the topic, is kept with its description.
 */
#include "postgres.h"

#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "base/process.h"
#include "emit/cut.h"
#include "emit/encoding.h"
#include "emit/outbox.h"
#include "emit/overlap.h"
#include "emit/partitions.h"
#include "emit/record.h"
#include "emit/row.h"
#include "emit/schemas.h"
#include "emit/skips.h"
#include "emit/suspect.h"
#include "emit/transaction.h"
#include "emit/waiting.h"
#include "emit/warn.h"
#include "protocol/pipeline.h"
#include "records/envelope/encode_delete.h"
#include "records/envelope/encode_row.h"
#include "tables/dated_entries.h"
#include "warnings/proposals.h"

void
tk_plan_relation(TkRelation *relation, MemoryContext context)
{
	MemoryContext caller = MemoryContextSwitchTo(context);
	const TkTableEntry *entry = tk_date_entry(tk_table_entry(relation->relid), relation);
	TkRenames	renames = entry != NULL && entry->renames.n > 0 ? entry->renames : tk_pipeline->options->renames;
	TkTopicName name;

	renames = tk_date_renames(renames, relation);
	MemoryContextSwitchTo(caller);

	/* If the table can't have a topic, its first row says why.  So an empty table never disturbs a pipeline. */
	(void) tk_table_topic(relation->relid, relation->schema, relation->table, &name);
	relation->topic = MemoryContextStrdup(context, name.topic);
	relation->schema_prefix = MemoryContextStrdup(context, name.schemas);

	/*
	 * An outbox has the topic only in the names of schemas.  With all of its columns it needs no plan for
	 * changes.
	 */
	if (entry != NULL && entry->outbox)
		tk_plan_outbox(relation, entry->layout, context);
	if (relation->outbox.routed)
		return;
	relation->key_tag.field = name.key_tag.field;
	relation->key_tag.value = name.key_tag.field != NULL ? MemoryContextStrdup(context, name.key_tag.value) : NULL;
	relation->renames = renames;
	tk_plan_records(relation, context);
	if (entry != NULL && entry->partition_by != NIL)
		tk_plan_partitions(relation, entry->partition_by, context);
}

static inline char
name_operation(TkOperation operation)
{
	if (operation == TK_INSERT)
		return tk_emitted->copied ? 'r' : 'c';
	return operation == TK_UPDATE ? 'u' : operation == TK_DELETE ? 'd' : 't';
}

static inline void
begin_delivery(TkDelivery *delivery, const TkRowChange *row)
{
	const TkChange *change = &row->change;
	TkDelivery	begun = {
		.id = &row->id,.transaction = tk_emitted,.lsn = change->lsn,.op = name_operation(change->operation),
		.relid = change->relation->relid,.schema = change->relation->schema,.table = change->relation->table,
		.partition = TK_PARTITION_BY_KEY
	};

	*delivery = begun;
}

/* advice: what these options of the table do */
static pg_noinline const char *
propose_options(const TkRelation *relation, const char *advice, const char *options)
{
	return psprintf("%s: %s.", advice, tk_propose_table_options(tk_pipeline->definition, relation->relid, options));
}

static pg_noinline const char *
propose_fit(const TkRelation *relation)
{
	if (relation->partition_by.incomplete)
		return propose_options(relation, "Choose other columns for partition_by", "{\"partition_by\": [\"<column>\"]}");
	if (tk_tag_clashes(relation->plan))
		return psprintf("Choose another key_field: %s.",
						tk_propose_pipeline_options(tk_pipeline->definition, "{\"topic_rules\": <rules>}"));
	return propose_options(relation, "Choose another key or other names", "<options>");
}

/* Another key would have to be in the replica identity, which the source of a relay's copy has chosen. */
static pg_noinline const char *
propose_hashed_key(const TkRelation *relation)
{
	return psprintf("Hash the column: %s.",
					tk_propose_hash(tk_pipeline->definition, relation->relid, tk_shown(relation->masked_key)));
}

/*
 * Other tables refuse a replica identity that lacks a column of these options.  A relay's copy can't refuse it.  A
 * DELETE that is older than the option only gives a warning, as in other tables (decode/key.c).
 */
static TkTableTrouble
find_unlogged_option(const TkRowChange *row)
{
	const TkRelation *relation = row->change.relation;
	TkTableTrouble trouble = {0};

	for (int i = 0; i < relation->nkeys + relation->partition_by.n && trouble.reason == NULL; i++)
	{
		bool		is_key = i < relation->nkeys;
		int			column = is_key ? relation->keys[i] : relation->partition_by.columns[i - relation->nkeys];
		const char *option = is_key ? "key" : "partition_by";

		if (row->change.old[column].kind != TK_VALUE_NULL || relation->columns[column].identity ||
			!tk_is_loaded_copy(relation->relid) || !tk_has_option(tk_table_entry(relation->relid)->options, option) ||
			!tk_has_named_column(tk_table_entry(relation->relid), option, relation->columns[column].name))
			continue;
		trouble.reason = psprintf("column \"%s\" of table \"%s.%s\" is not in its replica identity, "
								  "but the option %s needs it",
								  relation->columns[column].name, relation->schema, relation->table, option);
		trouble.diagnosis = TK_BECAUSE(TABLE_UNFIT,
									   propose_options(relation, "Take the option off",
													   psprintf("{\"%s\": null}", option)));
	}
	return trouble;
}

/* Returns why the table doesn't fit its options, or can't have a topic.  Otherwise the table has its route. */
static inline TkTableTrouble
find_misfit(const TkRowChange *row)
{
	TkRelation *relation = row->change.relation;
	bool		needs_key = row->change.operation != TK_TRUNCATE;
	TkTableTrouble trouble = {0};

	if (relation->missing_outbox != NULL)
	{
		trouble.reason = psprintf("table \"%s.%s\" with the route \"outbox\" %s",
								  relation->schema, relation->table, relation->missing_outbox);
		trouble.diagnosis = TK_BECAUSE(TABLE_UNFIT,
									   propose_options(relation, "Name another column", "{\"outbox\": <options>}"));
	}
	else if (relation->missing_key != NULL && needs_key)
	{
		trouble.reason = psprintf("key column \"%s\" of table \"%s.%s\" is not among the published columns",
								  relation->missing_key, relation->schema, relation->table);
		trouble.diagnosis = TK_BECAUSE(TABLE_UNFIT, propose_options(relation, "Choose another key", TK_OTHER_KEY));
	}
	else if (relation->masked_key != NULL && needs_key)
	{
		trouble.reason = psprintf("key column \"%s\" of table \"%s.%s\" is masked, and not by a hash: different rows would have the same key",
								  relation->masked_key, relation->schema, relation->table);
		trouble.diagnosis = TK_BECAUSE(TABLE_UNFIT,
									   tk_is_loaded_copy(relation->relid) ? propose_hashed_key(relation) :
									   propose_options(relation, "Choose another key", TK_OTHER_KEY));
	}
	else if (relation->misfit != NULL)
	{
		trouble.reason = psprintf("table \"%s.%s\" does not fit the options: %s", relation->schema, relation->table,
								  relation->misfit);
		trouble.diagnosis = TK_BECAUSE(TABLE_UNFIT, propose_fit(relation));
	}
	else if (relation->route == NULL)
		relation->route = tk_table_route(&row->id, relation->relid, relation->schema, relation->table, &trouble);
	if (trouble.reason == NULL && row->change.operation == TK_DELETE && row->change.old_kind == 'K')
		trouble = find_unlogged_option(row);
	return trouble;
}

/* Returns why the topic or the schema registry refuses the rows of a table that fits. */
static inline TkTableTrouble
find_refusal(const TkRowChange *row)
{
	TkRelation *relation = row->change.relation;
	bool		needs_key = row->change.operation != TK_TRUNCATE;
	TkTableTrouble trouble = {0};

	Assert(relation->route != NULL);
	if (relation->nkeys == 0 && needs_key && ((const TkTopicRoute *) relation->route)->compacted)
	{
		trouble.reason = psprintf("table \"%s.%s\" has no key, and topic \"%s\" is compacted and takes no record without one",
								  relation->schema, relation->table, relation->topic);
		trouble.diagnosis = TK_BECAUSE(TABLE_UNFIT,
									   propose_options(relation, "This stop loses no change. Choose key columns that "
													   "the table had when the waiting rows were written",
													   TK_OTHER_KEY));
	}
	else if (relation->schemas != NULL)
		tk_register_table(relation, &trouble);
	return trouble;
}

/* Returns why no row of the table can be sent.  This is asked at each row, because the reason may pass. */
static inline TkTableTrouble
find_trouble(const TkRowChange *row)
{
	TkTableTrouble trouble = find_misfit(row);

	return trouble.reason != NULL ? trouble : find_refusal(row);
}

static inline void
warn_of_lost_value(const TkChange *change)
{
	int			column;
	TkLoss		loss;

	if (change->operation != TK_INSERT && change->operation != TK_UPDATE)
		return;
	loss = tk_find_row_loss(change, &column);
	if (unlikely(loss != TK_LOSS_NONE))
		tk_warn_of_loss(change->relation, column, loss);
}

/* Returns the number of records.  is_sendable: find_trouble() has found none. */
static inline int
encode_row(const TkRowChange *row, TkRecord *records, bool is_sendable)
{
	TkRelation *relation = row->change.relation;
	TkTransaction *transaction = tk_emitted;
	TkBuffer   *buffer = tk_append_buffer();
	size_t		begin = buffer->len;
	uint64		sequence = transaction->sequence;
	uint64		total_order = transaction->total_order;
	bool		copied = transaction->copied;
	int			n;

	transaction->copied |= row->as_snapshot;
	n = tk_pipeline->options->envelope->encode(tk_encode_options, relation->plan, transaction, &row->change, buffer, records);
	if (unlikely(tk_pipeline->options->cut_large_values) && is_sendable && !buffer->failed &&
		row->change.operation != TK_TRUNCATE)
		tk_cut_large_values(&row->id, &row->change, row->leaf, records, n, begin,
							transaction->total_order - total_order);
	transaction->copied = copied;
	if (unlikely(buffer->failed))
	{
		/* The change comes again, and counts then. */
		transaction->total_order = total_order;
		transaction->sequence = sequence;
		tk_check_buffer(buffer, relation, begin);
	}
	return n;
}

/* ----------------------------------------------------------------
 * The rows and deletes of kafka.repair()
 *
 * They open the checkpoint only when it is certain that they can be sent, because a checkpoint must have a record.
 * ----------------------------------------------------------------
 */

/* reason: in UTF-8 */
static void
leave_out_mended(Oid relid, bool removes_key, const char *reason)
{
	const char *what = HistoricSnapshotActive() ? "the row that the relay has read at its source can't be sent" :
	"kafka.repair() can't send it";

	tk_warn_of_left_out(relid, removes_key, psprintf("%s: %s", what, tk_shown(reason)));
}

/* Returns false if the table has no route.  Otherwise the delivery has it. */
static bool
begin_mended(TkDelivery *delivery, const TkRowChange *row)
{
	const TkRelation *relation = row->change.relation;
	TkTableTrouble trouble = find_trouble(row);

	if (trouble.reason != NULL)
	{
		leave_out_mended(relation->relid, row->change.operation == TK_DELETE, trouble.reason);
		return false;
	}
	begin_delivery(delivery, row);
	delivery->keyed = &row->change;
	delivery->topic = relation->topic;
	delivery->route = relation->route;
	return true;
}

/* begin: where the bytes of the records begin in the buffer.  Returns false if they are left out. */
static bool
deliver_mended(const TkDelivery *delivery, const TkRecord *records, int n, size_t begin)
{
	const char *reason = tk_find_undeliverable(delivery, records, n);

	if (reason != NULL)
	{
		tk_buffer_take_back(tk_append_buffer(), begin);
		if (OidIsValid(delivery->relid))
			leave_out_mended(delivery->relid, delivery->op == 'd', reason);
		return false;
	}

	/* If the broker refuses this size, the next request can do without such records. */
	tk_note_extras(delivery->id, records[0].key.len + records[0].value.len);
	tk_begin_event(NULL);
	(void) tk_deliver(delivery, records, n);
	tk_end_event(NULL);
	return true;
}

static pg_noinline void
emit_mended(const TkRowChange *row)
{
	size_t		begin = tk_append_buffer()->len;
	TkRecord	records[TK_MAX_RECORDS];
	TkDelivery	delivery;

	if (!begin_mended(&delivery, row))
		return;
	(void) deliver_mended(&delivery, records, encode_row(row, records, true), begin);
	warn_of_lost_value(&row->change);
}

static void
encode_tombstone(TkRecord *record)
{
	tk_emitted->sequence++;
	tk_record_init(record, TK_NULL_SPAN, TK_NULL_SPAN);
	if (tk_encode_options->metadata_headers)
		tk_record_add_metadata(record, 'd', tk_encode_options, tk_emitted, tk_append_buffer());
}

/* Compaction compares bytes, and today's schema may give the key other ones. */
static void
set_key_bytes(TkRecord *records, int n, const TkMendKey *key)
{
	TkBuffer   *buffer = tk_append_buffer();

	for (int i = 0; i < n; i++)
	{
		records[i].key.at = buffer->len;
		records[i].key.len = key->len;
	}
	tk_buffer_append(buffer, key->bytes, key->len);
}

/* Returns the number of records.  A key that doesn't fit the table's present one gets a tombstone alone. */
static int
encode_stale_key(const TkChange *change, const TkMendKey *key, TkRecord *records)
{
	TkBuffer   *buffer = tk_append_buffer();
	int			n = tk_encode_delete(tk_pipeline->options->envelope, tk_encode_options, tk_emitted, change, key->json,
									 key->json_len, buffer, records);

	if (n > 0)
		return n;
	encode_tombstone(records);
	return 1;
}

int
tk_emit_stale_key(const TkRowChange *row, const TkMendKey *key)
{
	TkBuffer   *buffer = tk_append_buffer();
	size_t		begin = buffer->len;
	TkRecord	records[TK_MAX_RECORDS];
	TkDelivery	delivery;
	int			n;

	tk_emitted->xid = InvalidTransactionId;
	if (!begin_mended(&delivery, row))
		return 0;
	delivery.partition = key->partition;
	n = encode_stale_key(&row->change, key, records);
	set_key_bytes(records, n, key);
	tk_check_buffer(buffer, row->change.relation, begin);
	return deliver_mended(&delivery, records, n, begin) ? n : 0;
}

bool
tk_emit_tombstone(const TkChangeId *id, TkTopicRoute *route, const TkMendKey *key)
{
	size_t		begin = tk_append_buffer()->len;
	TkRecord	record;
	TkDelivery	delivery = {
		.id = id,.transaction = tk_emitted,.topic = route->to.topic,.route = route,.partition = key->partition
	};

	tk_emitted->xid = InvalidTransactionId;
	encode_tombstone(&record);
	set_key_bytes(&record, 1, key);
	tk_check_buffer(tk_append_buffer(), NULL, begin);
	return deliver_mended(&delivery, &record, 1, begin);
}

/* ----------------------------------------------------------------
 * The rows that a connector has sent: see overlap.c
 * ----------------------------------------------------------------
 */

static inline TkOverlap
find_overlap(const TkChangeId *id, Oid relid)
{
	return tk_is_overlapping(id->xid, id->commit_lsn) ? tk_find_overlap(id, relid) : TK_OVERLAP_NONE;
}

void
tk_count_sent_event(TkRelation *relation)
{
	tk_begin_counting(relation);
	if (relation != NULL)
		tk_count_event(tk_emitted, relation);
	tk_end_counting(relation);
}

/* The row is encoded all the same, because that counts its events: an UPDATE of the key is two. */
static pg_noinline void
pass_sent_row(const TkRowChange *row, bool may_lack_records)
{
	TkRelation *relation = row->change.relation;
	size_t		begin = tk_append_buffer()->len;
	TkRecord	records[TK_MAX_RECORDS];
	TkDelivery	delivery;
	int			n;
	int			sent;

	if (relation->outbox.routed ||
		!tk_has_records(tk_pipeline->options->envelope, tk_encode_options, row->change.operation))
	{
		tk_count_sent_event(relation);
		return;
	}
	may_lack_records = may_lack_records && find_trouble(row).reason == NULL;
	tk_begin_counting(relation);
	n = encode_row(row, records, may_lack_records);
	tk_end_counting(relation);
	sent = may_lack_records ? tk_count_sent_records(&row->change, tk_append_buffer(), records, n) : n;
	if (sent == n)
	{
		tk_buffer_take_back(tk_append_buffer(), begin);
		return;
	}
	begin_delivery(&delivery, row);
	delivery.keyed = &row->change;
	delivery.topic = relation->topic;
	delivery.route = relation->route;
	tk_begin_event(NULL);
	(void) tk_deliver(&delivery, records + sent, n - sent);
	tk_end_event(NULL);
}

/* ----------------------------------------------------------------
 * All other rows
 * ----------------------------------------------------------------
 */

/* A compacted topic takes no record without a key.  A dead letter tells of the TRUNCATE, or else a warning does. */
static pg_noinline bool
leave_out_truncation(const TkRelation *relation)
{
	if (!((const TkTopicRoute *) relation->route)->compacted || tk_wants_dead_letters())
		return false;
	tk_warn_later(TK_WARNING_TRUNCATED, relation->relid,
				  psprintf("TRUNCATE of %s is not sent, because its topic is compacted, so its rows stay there",
						   tk_qualified_name(relation->relid)), NULL);
	return true;
}

/*
 * A compacted topic takes no record without a key.  If the user has not chosen that compaction, it must not stop the
 * other tables.  The repair after the key's return brings what is left out here.
 */
static inline bool
leave_out_keyless(const TkChange *change)
{
	const TkRelation *relation = change->relation;
	bool		lacks_key = change->operation == TK_DELETE ? !tk_has_old_key(change) :
	change->operation != TK_TRUNCATE && relation->nkeys == 0;

	if (likely(!lacks_key) || tk_wants_dead_letters() || !tk_is_compacted_by_default(relation->route, relation->relid))
		return false;
	tk_warn_of_left_out(relation->relid, change->operation != TK_INSERT, "it has no key, and its topic is compacted");
	return true;
}

/* The options ask for no deletes, but a topic that keeps truncated rows needs a warning. */
static pg_noinline void
leave_out_change(const TkChange *change)
{
	if (change->operation == TK_TRUNCATE)
		tk_warn_later(TK_WARNING_TRUNCATED, change->relation->relid,
					  psprintf("TRUNCATE of %s is not sent, because the envelope has no record for it, "
							   "so its rows stay in its topic", tk_qualified_name(change->relation->relid)), NULL);
}

/* Returns true if the table is new and can wait for its topic.  Its snapshot then takes the place of this change. */
static pg_noinline bool
leave_to_snapshot(const TkRowChange *row, const char *reason)
{
	const TkRelation *relation = row->change.relation;
	bool		has_key = relation->nkeys > 0 || row->change.operation == TK_TRUNCATE ||
	tk_precedes_wait(relation->relid, row->id.commit_lsn);

	if (!has_key || !tk_let_table_wait(relation->relid, reason))
		return false;
	if (row->change.operation != TK_TRUNCATE)
		tk_leave_to_later_snapshot(relation->relid, row->leaf);
	return true;
}

void
tk_emit_row(const TkRowChange *row)
{
	TkRelation *relation = row->change.relation;
	TkOverlap	overlap = find_overlap(&row->id, relation->relid);
	TkRecord	records[TK_MAX_RECORDS];
	TkTableTrouble trouble;
	TkDelivery	delivery;
	int			n;

	Assert(tk_emitted->copied == (row->id.op == 'r'));
	tk_emitted->xid = row->id.xid;
	tk_emitted->position = row->change.lsn;
	if (unlikely(overlap != TK_OVERLAP_NONE))
	{
		pass_sent_row(row, overlap == TK_OVERLAP_LAST);
		return;
	}
	if (relation->outbox.routed)
	{
		begin_delivery(&delivery, row);
		tk_emit_outbox(&delivery, &row->change);
		return;
	}
	if (unlikely(!tk_has_records(tk_pipeline->options->envelope, tk_encode_options, row->change.operation) ||
				 tk_truncates_others(tk_pipeline->options->envelope, &row->change)))
	{
		leave_out_change(&row->change);
		return;
	}
	if (unlikely(tk_is_mended(&row->id)))
	{
		emit_mended(row);
		return;
	}

	begin_delivery(&delivery, row);

	/* A misfit stops the pipeline on any topic, and its remedy lets the change be sent. */
	trouble = find_misfit(row);
	if (likely(trouble.reason == NULL))
	{
		if (leave_out_keyless(&row->change))
			return;
		trouble = find_refusal(row);
	}
	if (unlikely(trouble.reason != NULL))
	{
		if ((trouble.is_refused && leave_to_snapshot(row, trouble.reason)) ||
			tk_is_table_skipped(relation->relid, row->id.commit_lsn))
			return;
		if (!tk_wants_dead_letters())
			tk_stop_at_table(&row->id, relation->relid, relation->schema, relation->table, &trouble);
		delivery.obstacle.error = "table can't be sent";
		delivery.obstacle.reason = trouble.reason;
		delivery.obstacle.diagnosis = trouble.diagnosis;
	}
	else if (unlikely(row->change.operation == TK_TRUNCATE) && leave_out_truncation(relation))
		return;
	delivery.keyed = &row->change;
	delivery.topic = relation->topic;
	delivery.route = relation->route;

	tk_begin_event(relation);
	n = encode_row(row, records, trouble.reason == NULL);
	warn_of_lost_value(&row->change);
	(void) tk_deliver(&delivery, records, n);
	tk_end_event(relation);
}

/* Appends the key of a change that has nothing else.  Returns null if it has no form in the pipeline's format either. */
static TkSpan
encode_key_alone(const TkChange *change)
{
	TkBuffer   *buffer = tk_append_buffer();
	size_t		begin = buffer->len;
	TkSpan		key = tk_has_json_keys(tk_encode_options) ? tk_append_new_key(change->relation->plan, change, buffer) :
	tk_encode_json_key(tk_encode_options, change, buffer);

	if (!buffer->failed)
		return key;
	tk_buffer_take_back(buffer, begin);
	change->relation->unfit = NULL;
	return TK_NULL_SPAN;
}

void
tk_emit_undecodable(const TkRowChange *row, Oid relid, const char *schema, const char *table, const char *error)
{
	TkRelation *relation = row->change.relation;
	TkRecord	record;
	TkDelivery	delivery = {
		.id = &row->id,.transaction = tk_emitted,.lsn = row->id.lsn,.op = row->id.op,
		.relid = relid,.schema = schema,.table = table,.partition = TK_PARTITION_BY_KEY,
		.obstacle = {.error = "change can't be decoded",.diagnosis = TK_BECAUSE(CHANGE_UNREADABLE)}
	};

	if (tk_is_mended(&row->id))
	{
		leave_out_mended(relid, false, error);
		return;
	}
	if (find_overlap(&row->id, relation != NULL ? relation->relid : relid) != TK_OVERLAP_NONE)
	{
		tk_count_sent_event(relation);
		return;
	}
	delivery.obstacle.reason = psprintf(row->id.op == 'r' ? "an existing row of table \"%s.%s\" can't be read: %s" :
										"a change of table \"%s.%s\" can't be decoded: %s", schema, table, error);
	tk_emitted->xid = row->id.xid;
	tk_emitted->position = row->id.lsn;
	tk_begin_event(relation);
	tk_record_init(&record, TK_NULL_SPAN, TK_NULL_SPAN);
	if (relation != NULL)
	{
		Assert(relation->plan != NULL);
		delivery.schema = relation->schema;
		delivery.table = relation->table;
		delivery.topic = relation->topic;
		record.key = encode_key_alone(&row->change);
		tk_count_event(tk_emitted, relation);
		tk_emitted->sequence++;
		if (tk_encode_options->metadata_headers)
			tk_record_add_metadata(&record, row->id.op, tk_encode_options, tk_emitted, tk_append_buffer());
	}
	(void) tk_deliver(&delivery, &record, 1);
	tk_end_event(relation);
}
