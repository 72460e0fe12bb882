/*
 * results.c
 *	  Stores the result of a comparison in kafka.verification, and settles the warnings that it disproves.
 *
 * Only warnings that the comparison saw before its first round are settled, because DDL during the comparison may have
 * changed rows that were read already.  The result and its effects on the warnings commit together.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "own_catalog/oids.h"
#include "protocol/pipeline.h"
#include "tables/table_topic.h"
#include "verify/attempts.h"
#include "verify/examples.h"
#include "verify/results.h"
#include "verify/silent.h"
#include "verify/spared_rows.h"
#include "verify/topic.h"
#include "verify/unsent.h"
#include "warnings/kept_keys.h"
#include "warnings/warning_hints.h"
#include "warnings/warnings.h"

/* May consumers still have rows that were sent without a key?  No delete removes those, but a later TRUNCATE does. */
static bool
has_keyless_rows(const TkComparison *c)
{
	return c->keyless_rows > 0 && (c->truncated_in == 0 || tk_is_later(&c->last_keyless, &c->truncated));
}

/*
 * Returns the kinds of the table's warnings that no comparison can disprove, because records have expired.  The stale
 * keys that such a warning tells of may be among them, and consumers that have read them still have their rows.
 * The same holds for the records that a move has left in the former cluster.
 */
static uint64
find_kinds_of_expired_keys(const TkComparison *c)
{
	return c->lost_records || c->precedes_refill ? c->warned_kinds & tk_kinds_with_remedy(TK_REMEDY_DELETE_STALE) : 0;
}

/* Returns the result of the comparison with the records that the pipeline can make. */
static const char *
name_match(const TkComparison *c)
{
	const int64 *keys = c->found.keys;

	if (c->no_verdict != NULL)
		return "no verdict";
	if (tk_count_found(c, TK_FOUND_MISSING) + keys[TK_FOUND_STALE] + keys[TK_FOUND_DIFFERENT] > 0)
		return "different";
	if (keys[TK_FOUND_UNSETTLED] > 0)
		return "unsettled";
	if (tk_count_found(c, TK_FOUND_EXPIRED) > 0)
		return "expired";
	if (c->unsent_child != NULL || (has_keyless_rows(c) && (c->warned_kinds & TK_WARNINGS_OF_MISPLACED) != 0))
		return "incomplete";
	return "equal";
}

/* May consumers differ from the table even if each row matches its records? */
static bool
is_incomplete(const TkComparison *c)
{
	return c->lossy_rows + c->placeholders > 0 || c->unsent_values != NULL || find_kinds_of_expired_keys(c) != 0;
}

static const char *
name_result(const TkComparison *c)
{
	const char *match = name_match(c);

	return is_incomplete(c) && strcmp(match, "equal") == 0 ? "incomplete" : match;
}

/* Explains to the user why differences are left.  Returns NULL if there is nothing to say. */
static const char *
explain_differences(const TkComparison *c)
{
	const int64 *keys = c->found.keys;

	if (c->request->repair && tk_count_lacking_rows(c) > c->found.cut && c->unknown_schemas > 0)
		return "some rows could not be sent: the schema registry may not take their schema, or they were locked";
	if (c->request->repair && tk_count_lacking_rows(c) > c->found.cut)
		return "some rows could not be sent: they were locked or kept changing, or their records can't be made or delivered";
	if (keys[TK_FOUND_STALE] > 0 && c->lacks_rows)
		return "stale keys stay, because a child may have their rows";
	if (c->found.not_ours > 0)
		return psprintf(INT64_FORMAT " of the stale keys are never deleted, because their records don't prove them to be this "
						"table's keys; if they are, rebuild the topic",
						c->found.not_ours);
	if (c->found.protected_keys > 0)
		return c->found.protection;
	if (keys[TK_FOUND_STALE] > 0 && (c->operations & TK_OP_DELETE) == 0)
		return "the pipeline sends no deletes of the table, so stale keys stay";
	if (keys[TK_FOUND_STALE] > 0 && c->request->repair && !c->request->delete_stale)
		return "stale keys are deleted only with delete_stale => true";
	if (keys[TK_FOUND_DIFFERENT] > 0 && (c->operations & TK_OP_UPDATE) == 0)
		return "the pipeline sends no updates of the table";
	if (keys[TK_FOUND_UNSETTLED] > 0 && c->moves_unseen)
		return "no key can be found stale, because its row may have moved between ranges without a record; "
			"add the table to the relay's option \"store\"";
	if (keys[TK_FOUND_UNSETTLED] > 0)
		return "some keys did not match in any round, but have got new records each time";
	return NULL;
}

static void
add_reason(StringInfo reasons, const char *reason)
{
	if (reason != NULL)
		appendStringInfo(reasons, "%s%s", reasons->len > 0 ? "; " : "", reason);
}

/* Returns the text of the column "reason", which has what the counts don't tell, or NULL. */
static const char *
explain_result(const TkComparison *c)
{
	StringInfoData reasons;

	if (c->no_verdict != NULL)
		return c->no_verdict;
	initStringInfo(&reasons);
	add_reason(&reasons, explain_differences(c));
	add_reason(&reasons, tk_explain_spared(c));
	if (c->found.cut > 0)
		add_reason(&reasons, psprintf(INT64_FORMAT " rows lack values that the option cut_large_values has cut; a "
									  "repair sends them once the size limits are raised", c->found.cut));
	if (c->lossy_rows > 0)
		add_reason(&reasons, psprintf(INT64_FORMAT " rows have values that consumers don't get in this format, as in "
									  "column \"%s\"; no repair changes that", c->lossy_rows, c->lossy_column));
	add_reason(&reasons, c->unsent_values);
	if (c->placeholders > 0)
		add_reason(&reasons, psprintf(INT64_FORMAT " rows have a placeholder for a TOASTed value in their last record; "
									  "with \"toast\": \"fetch\" a repair sends them whole", c->placeholders));
	if (c->unknown_schemas > 0)
		add_reason(&reasons, psprintf(INT64_FORMAT " records have ids that the schema registry does not know, so "
									  "consumers must skip them; a rebuild removes them", c->unknown_schemas));
	if (c->misplaced > 0)
		add_reason(&reasons, psprintf(INT64_FORMAT " rows have records that their deletes will miss, in another "
									  "partition or with other bytes of the key; a rebuild removes them", c->misplaced));
	if (has_keyless_rows(c))
		add_reason(&reasons, psprintf(INT64_FORMAT " records are from a time when the table had no key, so consumers "
									  "must discard them; a rebuild removes them", c->keyless_rows));
	if (c->tenants.has_doubt)
		add_reason(&reasons, "the topic has keys that may be this table's from before it got new ones, but their "
				   "records don't prove that; a new topic has none");
	if (c->unsent_child != NULL)
		add_reason(&reasons, psprintf("the rows of its child %s are not sent, and were not compared", c->unsent_child));
	if (c->found.keys[TK_FOUND_EXPIRED] > 0)
		add_reason(&reasons, psprintf("the records of " INT64_FORMAT " rows have expired, or were never sent",
									  c->found.keys[TK_FOUND_EXPIRED]));
	if (c->lost_records)
		add_reason(&reasons, "the topic has lost its oldest records, so keys that only consumers still have "
				   "can't be found");
	else if (c->precedes_refill)
		add_reason(&reasons, "the pipeline has moved to an empty cluster, so keys that only consumers still have "
				   "can't be found");
	return reasons.len > 0 ? reasons.data : NULL;
}

static void
replace_row(const TkComparison *c)
{
	static TkStatement forget = {
		"DELETE FROM kafka.verification WHERE pipeline_id = $1 AND \"table\" = $2", 2, {INT4OID, OIDOID}, NULL
	};
	static TkStatement insert = {
		"INSERT INTO kafka.verification SELECT $1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15::json, $16, "
		"pg_catalog.clock_timestamp(), $17, $18 FROM kafka.pipeline WHERE pipeline_id = $1",
		18, {INT4OID, OIDOID, TEXTOID, TEXTOID, TEXTOID, INT8OID, INT8OID, INT8OID, INT8OID, INT8OID, INT8OID, INT8OID, INT8OID,
		INT8OID, TEXTOID, TIMESTAMPTZOID, INT8OID, BOOLOID}, NULL
	};
	const int64 *keys = c->found.keys;
	const char *reason = explain_result(c);
	char		judged = c->no_verdict == NULL ? ' ' : 'n';
	char		read = c->round > 0 ? ' ' : 'n';
	char		repairs = c->request->repair ? ' ' : 'n';
	Datum		values[] = {
		Int32GetDatum(c->request->pipeline_id), ObjectIdGetDatum(c->relid),
		CStringGetTextDatum(c->topic != NULL ? c->topic : ""), CStringGetTextDatum(name_result(c)),
		CStringGetTextDatum(reason != NULL ? reason : ""),
		Int64GetDatum(c->matching), Int64GetDatum(tk_count_found(c, TK_FOUND_MISSING)),
		Int64GetDatum(keys[TK_FOUND_STALE]),
		Int64GetDatum(keys[TK_FOUND_DIFFERENT]), Int64GetDatum(keys[TK_FOUND_UNSETTLED]),
		Int64GetDatum(c->foreign_records), Int64GetDatum(c->damaged_records),
		Int64GetDatum(c->repaired), Int64GetDatum(c->deleted),
		CStringGetTextDatum(tk_format_examples(c)), TimestampTzGetDatum(c->started_at),
		Int64GetDatum(tk_count_found(c, TK_FOUND_EXPIRED)), BoolGetDatum(c->request->automatic)
	};
	char		nulls[] = {
		' ', ' ', c->topic != NULL ? ' ' : 'n', ' ', reason != NULL ? ' ' : 'n',
		judged, judged, judged, judged, judged, read, read, repairs, repairs, judged, ' ', judged, ' '
	};

	StaticAssertStmt(lengthof(values) == lengthof(nulls), "each value needs its flag");
	(void) tk_execute(&forget, values, NULL, false);
	(void) tk_execute(&insert, values, nulls, false);
}

/*
 * Gives the table's warnings of these kinds a new hint, because the comparison has shown that no repair settles them.
 * advice: what helps instead, and "remedy" is its name; NULL: propose a rebuild.
 */
static void
replace_hints(const TkComparison *c, uint64 kinds, const char *remedy, const char *advice)
{
	const TkDefinition *d = tk_pipeline->definition;
	ListCell   *lc;

	foreach(lc, tk_find_rows("warning", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id),
												 TK_CELL("table", ObjectIdGetDatum(c->relid)))))
	{
		TkWarning	warning = {.kind = tk_find_warning_kind(tk_get_text(lfirst(lc), "kind")),.table = c->relid};
		TkAdvice	accept = {.remedy = remedy};

		if ((TK_WARNING_BIT(warning.kind) & kinds) == 0 || strcmp(tk_get_text(lfirst(lc), "topic"), c->topic) != 0 ||
			DatumGetTimestampTz(tk_get_value(lfirst(lc), "latest")) > c->started_at)
			continue;
		warning.needs_new_topic = true;
		if (advice != NULL)
			accept.hint = psprintf("%s Then %s.", advice, tk_propose_dismissal(d, warning.kind, c->relid));
		tk_replace_hint(lfirst(lc), advice != NULL ? accept : tk_choose_remedy(d, &warning));
	}
}

/*
 * A verification settles warnings only if the topic matches, whatever is_incomplete() says.  A repair settles those
 * about rows and values as soon as all rows match, even if stale keys or unsent children are left.
 */
static void
settle_warnings(const TkComparison *c)
{
	const int64 *keys = c->found.keys;
	uint64		kinds = tk_verifiable_kinds() & tk_kinds_despite_spared(c) & ~find_kinds_of_expired_keys(c);
	uint64		of_keyless;

	if (keys[TK_FOUND_STALE] > 0 || c->resent)
		kinds &= ~tk_kinds_with_remedy(TK_REMEDY_DELETE_STALE);
	if (c->misplaced > 0 || c->tenants.has_doubt)
		kinds &= ~TK_WARNINGS_OF_MISPLACED;
	of_keyless = has_keyless_rows(c) ? kinds & TK_WARNINGS_OF_MISPLACED : 0;
	if (c->found.has_lost_values || (c->loses_values && !c->request->repair))
		kinds &= ~TK_WARNING_BIT(TK_WARNING_VALUE_MISSING);
	if ((c->no_verdict != NULL && !c->resent) ||
		keys[TK_FOUND_MISSING] + keys[TK_FOUND_DIFFERENT] + keys[TK_FOUND_EXPIRED] + keys[TK_FOUND_UNSETTLED] > 0)
		return;
	if (c->request->repair || strcmp(name_match(c), "equal") == 0)
		tk_settle_verified(tk_pipeline->definition, c->relid, c->seen_warnings, kinds & ~of_keyless);
	replace_hints(c, of_keyless, "accept",
				  "All rows have come again with a key, and no delete reaches their earlier records. "
				  "Let consumers discard what they have from the records without a key.");
	if (c->found.has_lost_values)
		replace_hints(c, TK_WARNING_BIT(TK_WARNING_VALUE_MISSING), "accept", TK_LOST_VALUES_HINT);

	/*
	 * Only a call of kafka.repair() shows that the keys can't be deleted, because auto_repair spares more keys.
	 */
	if (!c->request->delete_stale || c->request->automatic || c->resent || c->lacks_rows)
		return;
	replace_hints(c, tk_kinds_with_remedy(TK_REMEDY_DELETE_STALE) & ~kinds, "dismiss",
				  c->found.protected_keys == 0 ? NULL :
				  "The keys that are left may be those of another pipeline in this topic, so let consumers keep them.");
}

/* When a repair has done all that it can about keys that may have expired, only the consumers can do the rest. */
static void
advise_on_expired_keys(const TkComparison *c)
{
	const int64 *keys = c->found.keys;
	uint64		kinds = find_kinds_of_expired_keys(c);

	if (kinds == 0 || c->no_verdict != NULL || keys[TK_FOUND_STALE] + keys[TK_FOUND_UNSETTLED] > 0)
		return;
	if (keys[TK_FOUND_MISSING] + keys[TK_FOUND_DIFFERENT] + keys[TK_FOUND_EXPIRED] + c->spared > 0)
		kinds &= TK_WARNINGS_OF_KEYS_ONLY;
	replace_hints(c, kinds, "accept_expired", c->precedes_refill ?
				  "Earlier records are in the former cluster, so no repair finds the keys that only consumers still "
				  "have. Let consumers delete the rows that the table lacks." :
				  "Records of the topic have expired, so no repair finds the keys that only consumers still have. "
				  "Let consumers delete the rows that the table lacks.");
}

static void
publish_result(const TkComparison *c)
{
	if (tk_publishes_table(tk_pipeline->definition, c->relid))
		replace_row(c);
	settle_warnings(c);
	advise_on_expired_keys(c);
	if (c->no_verdict == NULL && c->found.keys[TK_FOUND_STALE] + c->found.keys[TK_FOUND_UNSETTLED] == 0)
		tk_forget_kept_keys(tk_pipeline->definition, c->relid, c->topic, c->seen_kept_keys);
	if (c->request->automatic)
		tk_finish_attempt(c, explain_result(c));
}

void
tk_store_result(const TkComparison *c)
{
	PushActiveSnapshot(GetTransactionSnapshot());
	SPI_connect();
	if (tk_is_silent(c->request))
		tk_end_silent_comparison(c);
	else
		publish_result(c);
	SPI_finish();
	PopActiveSnapshot();
}

/* The results of unsent tables have no topic, and only a request for all tables renews them. */
void
tk_renew_results_of_others(const List *published, bool of_all)
{
	static TkStatement forget = {
		"DELETE FROM kafka.verification WHERE pipeline_id = $1 AND \"table\" NOT IN (SELECT pg_catalog.unnest($2)) "
		"AND ($3 OR topic IS NOT NULL)", 3, {INT4OID, OIDARRAYOID, BOOLOID}, NULL
	};
	TkVerifyRequest request = {.pipeline_id = tk_pipeline->definition->pipeline_id};
	Datum		values[] = {Int32GetDatum(request.pipeline_id), tk_make_oid_array(published), BoolGetDatum(of_all)};
	ListCell   *lc;

	(void) tk_execute(&forget, values, NULL, false);
	if (!of_all)
		return;
	foreach(lc, tk_list_unsent_tables(published))
	{
		TkComparison c = {.request = &request,.relid = lfirst_oid(lc),.started_at = GetCurrentTimestamp()};

		c.no_verdict = get_rel_persistence(c.relid) == RELPERSISTENCE_UNLOGGED ?
			"the table is not sent, because it is unlogged; if that is intended, add it to the option exclude" :
			"the table should be sent, but is not; the view kafka.warnings says why";
		replace_row(&c);
	}
}
