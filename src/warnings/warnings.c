/*
 * warnings.c
 *	  The table kafka.warning: see warnings.h.
 *
 * It has a row for each member of a table, and the view shows one for each table and kind.  The application's DDL writes
 * here, and must neither wait nor fail because of that.  So the table has no key, rows that another transaction has locked
 * are left alone, and statements see what has committed whatever the isolation level is.  At worst a row is there twice.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_class.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/pg_lsn.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"
#include "utils/xid8.h"

#include "own_catalog/journal.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "own_catalog/rows.h"
#include "registry/entries.h"
#include "registry/table_changes.h"
#include "tables/leaves.h"
#include "tables/table_topic.h"
#include "warnings/kept_keys.h"
#include "warnings/warning_hints.h"
#include "warnings/warning_messages.h"
#include "warnings/warnings.h"

/* The condition for the rows of pipeline $1 that fulfil another one, and that nobody else has locked */
#define UNLOCKED(condition) \
	"ctid = ANY (ARRAY(SELECT ctid FROM kafka.warning WHERE pipeline_id = $1 AND " condition " FOR UPDATE SKIP LOCKED))"

/* The condition that the set of a snapshot has the DDL of a warning; null if the warning has none */
#define IS_IN_SET(set) "pg_catalog.pg_visible_in_snapshot(changed_by, " set "::pg_catalog.pg_snapshot)"

/* This transaction may have changed the number of warnings, or the tables whose changes are left out. */
static bool count_changes = false;

/* A scout counts them for kafka.metrics, which shows all databases, and paused pipelines too. */
void
tk_announce_warnings(bool committed)
{
	if (committed && count_changes)
		tk_request_scout(MyDatabaseId);
	count_changes = false;
}

void
tk_recount_warnings_at_commit(void)
{
	count_changes = true;
}

static Datum
make_kind_array(uint64 kinds)
{
	Datum		names[TK_NUM_WARNING_KINDS];
	int			n = 0;

	for (int kind = 0; kind < TK_NUM_WARNING_KINDS; kind++)
	{
		if ((kinds & TK_WARNING_BIT(kind)) != 0)
			names[n++] = CStringGetTextDatum(tk_warning_name((TkWarningKind) kind));
	}
	return PointerGetDatum(construct_array(names, n, TEXTOID, -1, false, TYPALIGN_INT));
}

uint64
tk_kinds_with_remedy(TkRemedy remedy)
{
	uint64		kinds = 0;

	for (int kind = 0; kind < TK_NUM_WARNING_KINDS; kind++)
	{
		if (tk_warning_remedy((TkWarningKind) kind) == remedy)
			kinds |= TK_WARNING_BIT(kind);
	}
	return kinds;
}

uint64
tk_verifiable_kinds(void)
{
	return (tk_kinds_with_remedy(TK_REMEDY_RESYNC) | tk_kinds_with_remedy(TK_REMEDY_DELETE_STALE)) &
		~TK_WARNINGS_OF_REPLACED_VALUES;
}

/* After the commit the worker starts a process that looks at the warnings (registry/repairer.c). */
static void
wake_auto_repair(const TkDefinition *d)
{
	if (tk_options_of(d)->auto_repair != TK_AUTO_REPAIR_OFF)
		tk_note_table_change();
}

static void
remove_rows(TkStatement *statement, Datum *values)
{
	if (tk_execute(statement, values, NULL, false) > 0)
		count_changes = true;
}

static bool
has_kind(const TkRow *row, uint64 kinds)
{
	return (TK_WARNING_BIT(tk_find_warning_kind(tk_get_text(row, "kind"))) & kinds) != 0;
}

List *
tk_list_warnings(const TkDefinition *d, const char *column, Oid relid, uint64 kinds)
{
	const TkCell *keys = TK_CELLS(TK_OF_PIPELINE(d->pipeline_id), TK_CELL(column, ObjectIdGetDatum(relid)));
	List	   *rows = tk_find_rows("warning", keys);
	ListCell   *lc;

	foreach(lc, rows)
	{
		if (kinds != TK_ALL_WARNINGS && !has_kind(lfirst(lc), kinds))
			rows = foreach_delete_current(rows, lc);
	}
	return rows;
}

/* A worker that lags must still tell its consumers that the repair was pending (worker/pending_repairs.c). */
static void
count_withdrawal(int32 pipeline_id)
{
	TkEntryCopy copy = tk_copy_entry(tk_catalog_oid(), pipeline_id);

	if (copy.entry != NULL)
		(void) pg_atomic_fetch_add_u32(&copy.entry->withdrawals, 1);
}

static void
remove_row(const TkRow *row)
{
	if (has_kind(row, tk_verifiable_kinds()))
		count_withdrawal(DatumGetInt32(tk_get_value(row, "pipeline_id")));
	count_changes |= tk_delete_row(row);
}

static Datum
make_topic_text(const TkDefinition *d, Oid table)
{
	return CStringGetTextDatum(tk_topic_of_table(d, table, tk_load_table_entry(d, table)));
}

/* A worker warns without a lock on the table.  If that has just been dropped, the hint has no name to act on. */
void
tk_report_warning(const TkDefinition *d, const TkWarning *warning)
{
	const char *hint = tk_make_warning_hint(d, warning);

	if (warning->kind != TK_WARNING_TABLE_GONE && OidIsValid(warning->table) &&
		!SearchSysCacheExists1(RELOID, ObjectIdGetDatum(warning->table)))
		return;
	tk_queue_warning_message(d, warning->kind, warning->table, warning->reason, hint,
							 tk_lacks_events(d, warning->kind, warning->table), warning->hint != NULL);
}

static List *
list_members(const TkDefinition *d, const TkWarning *warning)
{
	if (warning->members != NIL)
		return warning->members;
	if (tk_warning_remedy(warning->kind) == TK_REMEDY_RESYNC)
		return tk_sent_leaves_of(d, warning->table);
	return list_make1_oid(warning->table);
}

/*
 * The stream makes a record by the catalog of its time.  After such DDL the rows that it has still to send are as
 * outdated as those in the topic.
 */
static bool
outdates_unsent_rows(TkWarningKind kind)
{
	return tk_warning_remedy(kind) == TK_REMEDY_RESYNC && kind != TK_WARNING_ROWS_MISSING &&
		kind != TK_WARNING_INVALID_BYTES && kind != TK_WARNING_VALUE_MISSING;
}

/* What auto_repair has failed to mend is not tried again only because it has happened again (verify/attempts.c). */
static TkCell
inherit_attempt(const TkRow *known, const char *column)
{
	TkCell		cell = {.column = column,.isnull = true};

	if (known != NULL && DatumGetInt32(tk_get_value(known, "failures")) > 0)
	{
		cell.value = tk_get_value(known, column);
		cell.isnull = tk_is_null(known, column);
	}
	return cell;
}

static bool
is_of_left_topic(const TkRow *row)
{
	return (tk_load_traits(row) & TK_TRAIT_LEFT_TOPIC) != 0;
}

/* A table may leave several topics, and each keeps its row, because another table may come to only one of them. */
static bool
is_of_other_left_topic(const TkRow *row, const TkWarning *warning)
{
	return is_of_left_topic(row) && (warning->topic == NULL || strcmp(tk_get_text(row, "topic"), warning->topic) != 0);
}

/* A row replaces the member's earlier one, so a table that is truncated every minute has only one. */
bool
tk_store_warning(const TkDefinition *d, const TkWarning *warning)
{
	Datum		table = ObjectIdGetDatum(warning->table);
	Datum		kind = CStringGetTextDatum(tk_warning_name(warning->kind));
	List	   *members = list_members(d, warning);
	TimestampTz now;
	TimestampTz since;
	const TkRow *known;
	Datum		topic;
	Datum		reason;
	TkAdvice	advice;
	Datum		dismissed;
	ListCell   *member;
	ListCell   *lc;

	if (members == NIL)
		return false;
	tk_keep_keys_of_warning(d, warning);
	since = now = GetCurrentTimestamp();
	known = tk_find_row("warning", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id), TK_CELL("table", table),
											TK_CELL("kind", kind)));
	foreach(member, members)
	{
		TkCell		of_kind = TK_CELL("kind", kind);
		TkCell		of_member = TK_CELL("member", ObjectIdGetDatum(lfirst_oid(member)));

		/* The order chooses the index, and thousands of tables may have the member 0. */
		foreach(lc, tk_find_rows("warning", OidIsValid(lfirst_oid(member)) ?
								 TK_CELLS(TK_OF_PIPELINE(d->pipeline_id), of_member, TK_CELL("table", table), of_kind) :
								 TK_CELLS(TK_OF_PIPELINE(d->pipeline_id), TK_CELL("table", table), of_kind, of_member)))
		{
			if (!is_of_other_left_topic(lfirst(lc), warning) && tk_delete_row(lfirst(lc)))
				since = Min(since, DatumGetTimestampTz(tk_get_value(lfirst(lc), "since")));
		}
	}
	dismissed = BoolGetDatum(warning->is_ignored || (known != NULL && DatumGetBool(tk_get_value(known, "dismissed"))));
	topic = warning->topic != NULL ? CStringGetTextDatum(warning->topic) : make_topic_text(d, warning->table);
	reason = CStringGetTextDatum(warning->reason);
	advice = tk_choose_remedy(d, warning);
	foreach(member, members)
	{
		TkCell		changed_by = TK_CELL("changed_by", FullTransactionIdGetDatum(GetTopFullTransactionId()));

		/* The view shows the latest row, which shall be that of the first member that is left. */
		if (warning->parts != NIL)
		{
			const TkWarning *part = list_nth(warning->parts, foreach_current_index(member));

			reason = CStringGetTextDatum(part->reason);
			advice = tk_choose_remedy(d, part);
			now--;
		}
		changed_by.isnull = !outdates_unsent_rows(warning->kind);
		tk_insert_row("warning",
					  TK_CELLS(TK_OF_PIPELINE(d->pipeline_id), TK_CELL("table", table), TK_CELL("kind", kind),
							   TK_CELL("member", ObjectIdGetDatum(lfirst_oid(member))), TK_CELL("topic", topic),
							   TK_CELL("reason", reason), TK_ADVICE_CELLS(advice),
							   TK_CELL("since", TimestampTzGetDatum(since)), TK_CELL("latest", TimestampTzGetDatum(now)),
							   TK_CELL("lsn", LSNGetDatum(GetXLogInsertRecPtr())), changed_by,
							   TK_CELL("dismissed", dismissed),
							   inherit_attempt(known, "tried_with"), inherit_attempt(known, "failures"),
							   inherit_attempt(known, "retry_at"), inherit_attempt(known, "auto_repair")));
	}
	wake_auto_repair(d);
	count_changes |= known == NULL || tk_warning_remedy(warning->kind) == TK_REMEDY_DEFINITION;
	return known == NULL;
}

void
tk_warn(const TkDefinition *d, const TkWarning *warning)
{
	const TkTableEntry *entry = tk_load_table_entry(d, warning->table);

	/* A review stores the lasting conditions, but sees no table that has left the pipeline. */
	Assert(tk_warning_remedy(warning->kind) != TK_REMEDY_DEFINITION || warning->kind == TK_WARNING_NOT_SENT);
	if (entry != NULL && (entry->ignored_warnings & TK_WARNING_BIT(warning->kind)) != 0)
	{
		tk_keep_keys_of_warning(d, warning);
		return;
	}
	tk_report_warning(d, warning);
	(void) tk_store_warning(d, warning);
}

/*
 * A snapshot leaves the rows of transactions outside its set to the stream.  So it must not only begin after a warning,
 * but also have the transaction of its DDL, and with it those that have written to the table before.
 */
void
tk_settle_warnings(const TkDefinition *d, Oid leaf, const char *set, TimestampTz began_at)
{
	static TkStatement settle = {
		"DELETE FROM kafka.warning WHERE "
		UNLOCKED("member = $2 AND kind = ANY ($3) AND latest <= $4 AND " IS_IN_SET("$5") " IS NOT FALSE"),
		5, {INT4OID, OIDOID, TEXTARRAYOID, TIMESTAMPTZOID, TEXTOID}, NULL
	};
	Datum		values[5] = {Int32GetDatum(d->pipeline_id), ObjectIdGetDatum(leaf),
	make_kind_array(tk_kinds_with_remedy(TK_REMEDY_RESYNC)), TimestampTzGetDatum(began_at), CStringGetTextDatum(set)};

	remove_rows(&settle, values);
}

bool
tk_has_later_warning(const TkDefinition *d, Oid leaf, const char *set)
{
	static TkStatement find = {
		"SELECT FROM kafka.warning WHERE pipeline_id = $1 AND member = $2 AND NOT " IS_IN_SET("$3"),
		3, {INT4OID, OIDOID, TEXTOID}, NULL
	};
	Datum		values[3] = {Int32GetDatum(d->pipeline_id), ObjectIdGetDatum(leaf), CStringGetTextDatum(set)};

	return tk_execute(&find, values, NULL, false) > 0;
}

/* The condition for the warnings of table $2 that a verification settles; describe_verifiable() gives $3 to $5. */
#define IS_VERIFIABLE "\"table\" = $2 AND (kind = ANY ($3) OR (kind = ANY ($4) AND topic = $5))"

static void
describe_verifiable(const TkDefinition *d, Oid table, uint64 kinds, Datum *values)
{
	values[0] = Int32GetDatum(d->pipeline_id);
	values[1] = ObjectIdGetDatum(table);
	values[2] = make_kind_array(kinds & tk_kinds_with_remedy(TK_REMEDY_RESYNC));
	values[3] = make_kind_array(kinds & tk_kinds_with_remedy(TK_REMEDY_DELETE_STALE));
	values[4] = make_topic_text(d, table);
}

uint64
tk_find_verifiable_warnings(const TkDefinition *d, Oid table, Datum *seen)
{
	static TkStatement find = {
		"SELECT DISTINCT kind, latest FROM kafka.warning WHERE pipeline_id = $1 AND " IS_VERIFIABLE,
		5, {INT4OID, OIDOID, TEXTARRAYOID, TEXTARRAYOID, TEXTOID}, NULL
	};
	Datum		values[5];
	Datum	   *times;
	uint64		kinds = 0;
	int			n;

	describe_verifiable(d, table, tk_verifiable_kinds(), values);
	n = (int) tk_execute(&find, values, NULL, false);
	times = palloc(n * sizeof(Datum));
	for (int i = 0; i < n; i++)
	{
		kinds |= TK_WARNING_BIT(tk_find_warning_kind(SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 1)));
		times[i] = tk_result_value(i, 2);
	}
	*seen = PointerGetDatum(construct_array(times, n, TIMESTAMPTZOID, sizeof(TimestampTz), FLOAT8PASSBYVAL,
											TYPALIGN_DOUBLE));
	return kinds;
}

/* An earlier time doesn't prove that the verification has seen a warning's cause, which may have committed later. */
void
tk_settle_verified(const TkDefinition *d, Oid table, Datum seen, uint64 kinds)
{
	static TkStatement settle = {
		"DELETE FROM kafka.warning WHERE " UNLOCKED(IS_VERIFIABLE " AND latest = ANY ($6)"),
		6, {INT4OID, OIDOID, TEXTARRAYOID, TEXTARRAYOID, TEXTOID, TIMESTAMPTZARRAYOID}, NULL
	};
	Datum		values[6];

	describe_verifiable(d, table, kinds, values);
	values[5] = seen;
	remove_rows(&settle, values);
}

List *
tk_find_warned_tables(const TkDefinition *d, uint64 kinds)
{
	static TkStatement find = {
		"SELECT DISTINCT \"table\" FROM kafka.warning WHERE pipeline_id = $1 AND kind = ANY ($2)",
		2, {INT4OID, TEXTARRAYOID}, NULL
	};
	Datum		values[2] = {Int32GetDatum(d->pipeline_id), make_kind_array(kinds)};

	(void) tk_execute(&find, values, NULL, false);
	return tk_result_oids();
}

static bool
is_of_hidden_key(const TkRow *row)
{
	return (tk_load_traits(row) & TK_TRAIT_HIDDEN_KEY) != 0;
}

bool
tk_has_hidden_key_warning(const TkDefinition *d, Oid table)
{
	ListCell   *lc;

	foreach(lc, tk_find_warnings(d->pipeline_id, table, TK_WARNING_NOT_SENT))
	{
		if (is_of_hidden_key(lfirst(lc)))
			return true;
	}
	return false;
}

void
tk_withdraw_warnings(const TkDefinition *d, Oid table, uint64 kinds, const List *members)
{
	List	   *rows = members == NIL ? tk_list_warnings(d, "table", table, kinds) : NIL;
	const ListCell *lc;

	foreach(lc, members)
		rows = list_concat(rows, tk_list_warnings(d, "member", lfirst_oid(lc), kinds));
	foreach(lc, rows)
	{
		if (DatumGetObjectId(tk_get_value(lfirst(lc), "table")) == table &&
			(members != NIL || !(is_of_hidden_key(lfirst(lc)) || is_of_left_topic(lfirst(lc)))))
			remove_row(lfirst(lc));
	}
}

void
tk_withdraw_left_topic(const TkDefinition *d, Oid table, const char *topic)
{
	ListCell   *lc;

	foreach(lc, tk_find_warnings(d->pipeline_id, table, TK_WARNING_TABLE_GONE))
	{
		if (is_of_left_topic(lfirst(lc)) && strcmp(tk_get_text(lfirst(lc), "topic"), topic) == 0)
			remove_row(lfirst(lc));
	}
}

bool
tk_has_warnings(const TkDefinition *d, Oid table)
{
	return tk_find_row("warning", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id), TK_CELL("table", ObjectIdGetDatum(table))));
}

bool
tk_has_caused_warning(const TkDefinition *d, Oid member, uint64 kinds)
{
	return tk_list_warnings(d, "member", member, kinds) != NIL;
}

/* A parent may have a row of another kind for each of thousands of partitions, so there each kind is looked up. */
static List *
find_rows_of_stale_keys(const TkDefinition *d, Oid table)
{
	uint64		kinds = tk_kinds_with_remedy(TK_REMEDY_DELETE_STALE);
	bool		parent = get_rel_relkind(table) == RELKIND_PARTITIONED_TABLE || tk_may_have_children(table);
	List	   *rows = parent ? NIL : tk_list_warnings(d, "table", table, kinds);
	ListCell   *lc;

	for (int kind = 0; parent && kind < TK_NUM_WARNING_KINDS; kind++)
	{
		if ((kinds & TK_WARNING_BIT(kind)) != 0)
			rows = list_concat(rows, tk_find_warnings(d->pipeline_id, table, (TkWarningKind) kind));
	}
	foreach(lc, rows)
	{
		if (is_of_left_topic(lfirst(lc)))
			rows = foreach_delete_current(rows, lc);
	}
	return rows;
}

bool
tk_has_stale_keys(const TkDefinition *d, Oid table)
{
	return find_rows_of_stale_keys(d, table) != NIL;
}

const char *
tk_find_hint_of_stale_keys(const TkDefinition *d, Oid table)
{
	List	   *rows = find_rows_of_stale_keys(d, table);

	return rows != NIL ? tk_get_text(linitial(rows), "hint") : NULL;
}

/* Returns a position before which Kafka has all of the pipeline's transactions. */
static XLogRecPtr
find_sent_position(const TkDefinition *d)
{
	TkEntryCopy copy = tk_copy_entry(tk_catalog_oid(), d->pipeline_id);
	XLogRecPtr	position = copy.entry != NULL ? pg_atomic_read_u64(&copy.entry->covered_lsn) : InvalidXLogRecPtr;

	return tk_refresh_copy(&copy, NULL) ? position : InvalidXLogRecPtr;
}

static bool
is_of_this_transaction(const TkRow *warning)
{
	return DatumGetTimestampTz(tk_get_value(warning, "latest")) >= GetCurrentTransactionStartTimestamp();
}

/* The pipeline passes the changes of an open transaction, such as this one, and sends them only after its commit. */
bool
tk_may_follow_unsent_changes(const TkDefinition *d, const TkRow *row)
{
	return is_of_this_transaction(row) || tk_is_null(row, "lsn") ||
		DatumGetLSN(tk_get_value(row, "lsn")) > find_sent_position(d);
}

/*
 * Changes that aren't sent yet go to the new topic.  If they are older than a warning, it holds there too.  But they
 * get today's format, so a warning that has no other cause than a new format ends here.  table_gone stays with
 * the topic that the table has lost.
 */
void
tk_settle_old_topics(const TkDefinition *d, Oid table)
{
	ListCell   *lc;

	if (tk_find_warnings(d->pipeline_id, table, TK_WARNING_TABLE_GONE) != NIL)
		tk_withdraw_left_topic(d, table, TextDatumGetCString(make_topic_text(d, table)));
	foreach(lc, find_rows_of_stale_keys(d, table))
	{
		const TkRow *row = (const TkRow *) lfirst(lc);
		Datum		topic = make_topic_text(d, table);
		bool		is_of_second_format = (tk_load_traits(row) & TK_TRAIT_SECOND_FORMAT) != 0;
		bool		has_one_cause = DatumGetTimestampTz(tk_get_value(row, "since")) ==
		DatumGetTimestampTz(tk_get_value(row, "latest"));

		if (strcmp(tk_get_text(row, "topic"), TextDatumGetCString(topic)) == 0 ||
			has_kind(row, TK_WARNING_BIT(TK_WARNING_TABLE_GONE)))
			continue;
		if (!tk_may_follow_unsent_changes(d, row) || (is_of_second_format && has_one_cause))
		{
			remove_row(row);
			continue;
		}
		tk_pass_on_kept_keys(d, table, tk_get_text(row, "topic"));
		if (is_of_second_format)
		{
			TkWarning	usual = {.kind = tk_find_warning_kind(tk_get_text(row, "kind")),.table = table};
			TkAdvice	advice = tk_choose_remedy(d, &usual);

			(void) tk_update_row(row, TK_CELLS(TK_CELL("topic", topic), TK_ADVICE_CELLS(advice)));
		}
		else
			(void) tk_update_row(row, TK_CELLS(TK_CELL("topic", topic)));
	}
}

/* Another table may get the old name, and a repair of that one could delete keys that must stay. */
void
tk_rename_in_hints(const TkDefinition *d, Oid table, const char *old_name)
{
	ListCell   *lc;

	foreach(lc, tk_list_warnings(d, "table", table, TK_ALL_WARNINGS))
	{
		const TkRow *row = (const TkRow *) lfirst(lc);
		Datum		hint;

		if (tk_is_null(row, "hint"))
			continue;
		if (!SearchSysCacheExists1(RELOID, ObjectIdGetDatum(table)))
			hint = CStringGetTextDatum(tk_make_nameless_hint(d, tk_find_warning_kind(tk_get_text(row, "kind")),
															 tk_get_text(row, "reason")));
		else
			hint = DirectFunctionCall3Coll(replace_text, C_COLLATION_OID, tk_get_value(row, "hint"),
										   CStringGetTextDatum(quote_literal_cstr(old_name)),
										   CStringGetTextDatum(quote_literal_cstr(tk_qualified_name(table))));
		(void) tk_update_row(row, TK_CELLS(TK_CELL("hint", hint)));
	}
}

/* A table that becomes logged again may return to its publication by itself, and then the warning must be there. */
static bool
is_still_unlogged(const TkRow *row)
{
	Datum		table = tk_get_value(row, "table");

	return has_kind(row, TK_WARNING_BIT(TK_WARNING_UNLOGGED)) && SearchSysCacheExists1(RELOID, table) &&
		get_rel_persistence(DatumGetObjectId(table)) == RELPERSISTENCE_UNLOGGED;
}

static bool
outlasts_table(const TkDefinition *d, const TkRow *row)
{
	Datum		member = tk_get_value(row, "member");

	if (is_still_unlogged(row))
		return true;
	if (has_kind(row, TK_WARNING_BIT(TK_WARNING_KEPT_HIDDEN)))
		return SearchSysCacheExists1(RELOID, member);
	if (has_kind(row, TK_WARNING_BIT(TK_WARNING_NOT_SENT)) && !is_of_hidden_key(row))
		return SearchSysCacheExists1(RELOID, member) && !OidIsValid(tk_find_sending(d, DatumGetObjectId(member)).root);
	return has_kind(row, TK_WARNING_BIT(TK_WARNING_TABLE_GONE) | TK_WARNING_BIT(TK_WARNING_UNMASKED_COPY) |
					TK_WARNING_BIT(TK_WARNING_LATE_MASK) | TK_WARNING_BIT(TK_WARNING_VERSIONS_LOST));
}

/* A table that was dropped or has become a partition leaves its stale keys behind.  A removed one needs no warning. */
static void
warn_of_left_keys(const TkDefinition *d, const TkRow *row)
{
	Oid			table = DatumGetObjectId(tk_get_value(row, "table"));
	TkWarning	warning = {.kind = TK_WARNING_TABLE_GONE,.table = table};

	warning.reason = psprintf("%s; the table no longer has that topic", tk_get_text(row, "reason"));
	if (tk_find_warnings(d->pipeline_id, table, warning.kind) == NIL &&
		(!SearchSysCacheExists1(RELOID, ObjectIdGetDatum(table)) || OidIsValid(tk_find_sending(d, table).root)))
		tk_warn(d, &warning);
}

static void
forget_table(const TkDefinition *d, Oid table, bool may_return)
{
	ListCell   *lc;

	foreach(lc, tk_list_warnings(d, "table", table, TK_ALL_WARNINGS))
	{
		const TkRow *row = (const TkRow *) lfirst(lc);
		bool		of_keys = has_kind(row, tk_kinds_with_remedy(TK_REMEDY_DELETE_STALE));

		if (outlasts_table(d, row))
			continue;
		if (of_keys && may_return && is_of_this_transaction(row))
		{
			tk_note(TK_NOTE_SPARED, table, (Oid) d->pipeline_id, NULL);
			continue;
		}
		remove_row(row);
		if (of_keys)
			warn_of_left_keys(d, row);
	}
}

void
tk_forget_warnings(const TkDefinition *d, Oid table)
{
	forget_table(d, table, true);
}

void
tk_forget_spared_warnings(const TkDefinition *d, Oid table)
{
	forget_table(d, table, false);
}

void
tk_forget_dropped(const TkDefinition *d, const List *relids)
{
	const ListCell *relid;
	ListCell   *lc;

	foreach(relid, relids)
	{
		forget_table(d, lfirst_oid(relid), false);
		foreach(lc, tk_list_warnings(d, "member", lfirst_oid(relid), TK_ALL_WARNINGS))
		{
			if (!outlasts_table(d, lfirst(lc)))
				remove_row(lfirst(lc));
		}
	}
}

/* The rows of a condition stay, or the next review would find it anew.  So does the mark of an archive. */
int64
tk_dismiss_warnings(const TkDefinition *d, Oid table, uint64 kinds)
{
	static TkStatement dismiss = {
		"WITH events AS (DELETE FROM kafka.warning WHERE "
		UNLOCKED("$2 IN (0, \"table\") AND kind = ANY ($3) AND kind <> ALL ($4) AND NOT dismissed")
		" RETURNING \"table\", kind), "
		"conditions AS (UPDATE kafka.warning SET dismissed = true WHERE "
		UNLOCKED("$2 IN (0, \"table\") AND kind = ANY ($3) AND kind = ANY ($4) AND NOT dismissed")
		" RETURNING \"table\", kind) TABLE events UNION TABLE conditions",
		4, {INT4OID, OIDOID, TEXTARRAYOID, TEXTARRAYOID}, NULL
	};
	Datum		values[4] = {Int32GetDatum(d->pipeline_id), ObjectIdGetDatum(table), make_kind_array(kinds),
	make_kind_array(tk_kinds_with_remedy(TK_REMEDY_DEFINITION) | tk_kinds_with_remedy(TK_REMEDY_SUBSCRIPTION))};

	count_changes = true;
	wake_auto_repair(d);
	return (int64) tk_execute(&dismiss, values, NULL, false);
}
