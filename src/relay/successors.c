/*
 * successors.c
 *	  Gives receiver/heirs.sql access to the warnings, kept masks and snapshots of a pipeline.
 *
 * An "heir" is a pipeline that continues the one of the same name on a lost relay ("A lost relay" in README).  With
 * these functions it gets that pipeline's warnings, masks, detached partitions and unfinished snapshots.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "fmgr.h"
#include "replication/logicalworker.h"
#include "utils/builtins.h"

#include "masks/hidden_names.h"
#include "masks/kept_masks.h"
#include "masks/masked.h"
#include "membership/arguments.h"
#include "membership/matching.h"
#include "options/option_values.h"
#include "own_catalog/relatives.h"
#include "publishing/sent_table.h"
#include "registry/registry.h"
#include "review/review.h"
#include "tables/leaves.h"
#include "tables/name_memory.h"
#include "tables/sending.h"
#include "tables/snapshot_request.h"
#include "topics/left_topics.h"
#include "warnings/warnings.h"

PG_FUNCTION_INFO_V1(tk_relay_warn);
PG_FUNCTION_INFO_V1(tk_relay_keep_masks);
PG_FUNCTION_INFO_V1(tk_relay_inherit_names);
PG_FUNCTION_INFO_V1(tk_relay_add_detached);
PG_FUNCTION_INFO_V1(tk_relay_set_snapshot);

#define FOLDED_COLUMN "pg_catalog.lower(\"column\" COLLATE pg_catalog.\"C\")"

/* Begins a function whose first argument is a pipeline's id. */
static const TkDefinition *
begin_call(FunctionCallInfo fcinfo, Privileged *saved)
{
	const TkDefinition *d;

	tk_begin_section(saved);
	if ((d = tk_definition_by_id(PG_GETARG_INT32(0))) == NULL)
		elog(ERROR, "pipeline %d does not exist", PG_GETARG_INT32(0));
	return d;
}

/*
 * SQL: kafka.relay_warn(pipeline_id integer, copy regclass, kind text, why text, members regclass[]) returns void
 *
 * Warns of each table as which the pipeline sends the copy's rows.  Warnings of lasting conditions, such as no_key, are
 * left out, because the pipeline finds these by itself (review/review.h).  As in review/change_warnings.c, a removed
 * partition is no cause for a warning if the pipeline sends no deletes.
 */
Datum
tk_relay_warn(PG_FUNCTION_ARGS)
{
	Privileged	saved;
	const TkDefinition *d = begin_call(fcinfo, &saved);
	Oid			copy = PG_GETARG_OID(1);
	TkWarning	warning = {.kind = tk_find_warning_kind(text_to_cstring(PG_GETARG_TEXT_PP(2)))};
	TkRemedy	remedy = tk_warning_remedy(warning.kind);
	bool		reveals = warning.kind == TK_WARNING_UNMASKED_COPY || warning.kind == TK_WARNING_RULE_LOST ||
	warning.kind == TK_WARNING_SENT_OTHERWISE || warning.kind == TK_WARNING_LATE_MASK;
	ListCell   *lc;

	warning.members = tk_list_given_tables(d->name, PG_GETARG_ARRAYTYPE_P(4));
	foreach(lc, tk_find_sent_tables(d, tk_tables_above(list_make1_oid(copy))))
	{
		const TkSentTable *table = lfirst(lc);

		if (warning.kind == TK_WARNING_PARTITION_REMOVED && (table->operations & TK_OP_DELETE) == 0)
			continue;
		if (warning.kind == TK_WARNING_TABLE_GONE)
			warning = tk_describe_left_topic(d, table->relid, "");
		warning.table = table->relid;
		warning.reason = psprintf(reveals ? "table %s may be sent with values that should be hidden, because %s" :
								  "table %s may differ from what Kafka has, because %s",
								  tk_qualified_name(warning.table), text_to_cstring(PG_GETARG_TEXT_PP(3)));
		if (remedy != TK_REMEDY_DEFINITION && remedy != TK_REMEDY_SUBSCRIPTION &&
			(warning.table == copy || tk_sends_rows_of(table, copy)))
			tk_warn(d, &warning);
	}
	tk_end_section(&saved);
	PG_RETURN_VOID();
}

/*
 * SQL: kafka.relay_keep_masks(pipeline_id integer, root regclass, masks jsonb) returns void
 *
 * Gives the table those of these masks that it lacks.  All become kept ones (masks/kept_masks.c), because no user
 * has set them on this relay.  Only a table that is sent gets the warning.
 */
Datum
tk_relay_keep_masks(PG_FUNCTION_ARGS)
{
	Privileged	saved;
	const TkDefinition *d = begin_call(fcinfo, &saved);
	Oid			relid = PG_GETARG_OID(1);
	Jsonb	   *masks = PG_GETARG_JSONB_P(2);

	tk_add_masks(d, relid, masks, tk_no_options());
	tk_keep_given_masks(d, relid, masks, tk_publishes_table(d, relid));
	tk_end_section(&saved);
	PG_RETURN_VOID();
}

/*
 * SQL: kafka.relay_inherit_names(pipeline name) returns void
 *
 * The lost relay's rows of kafka.hidden_name replace this relay's rows for the same pipeline and names.  An heir has
 * taken all its columns for ones that are sent already, although some may have come while the relay was lost.  So it
 * also forgets that it sends email_new in clear if the lost relay has hidden email.  If the pipeline doesn't exist, the
 * rows hold for a later one of that name.
 */
Datum
tk_relay_inherit_names(PG_FUNCTION_ARGS)
{
	static TkStatement replace = {
		"WITH lost AS (SELECT h.* FROM kafka.relay_list_lost($1, 'row'), "
		"pg_catalog.jsonb_populate_record(NULL::kafka.hidden_name, note -> 'row') h "
		"WHERE is_current AND note ->> 'of' = 'hidden_name'), "
		"names (name) AS (SELECT DISTINCT " FOLDED_COLUMN " FROM lost), "
		"own AS (DELETE FROM kafka.hidden_name WHERE pipeline = $1 "
		"AND (" FOLDED_COLUMN " IN (TABLE names) OR (mask IS NULL AND EXISTS (SELECT FROM names "
		"WHERE name <> '' AND pg_catalog.strpos(" FOLDED_COLUMN ", name) > 0)))) "
		"INSERT INTO kafka.hidden_name SELECT $1, \"column\", \"table\", mask, kind, columns FROM lost",
		1, {NAMEOID}, NULL
	};
	Privileged	saved;
	Datum		name = PG_GETARG_DATUM(0);

	tk_begin_section(&saved);
	if (tk_execute(&replace, &name, NULL, false) > 0)
	{
		const TkDefinition *d = tk_definition_by_name(NameStr(*DatumGetName(name)));

		tk_name_memory_changes();
		if (d != NULL)
		{
			tk_follow_secrets_option(d);
			tk_review_pipeline(d);
		}
	}
	tk_end_section(&saved);
	PG_RETURN_VOID();
}

/* SQL: kafka.relay_add_detached(pipeline_id integer, copy regclass) returns void */
Datum
tk_relay_add_detached(PG_FUNCTION_ARGS)
{
	Privileged	saved;
	const TkDefinition *d = begin_call(fcinfo, &saved);

	tk_join_like_lost(d, PG_GETARG_OID(1));
	tk_end_section(&saved);
	PG_RETURN_VOID();
}

/*
 * SQL: kafka.relay_set_snapshot(pipeline_id integer, leaf regclass, is_owed boolean) returns void
 *
 * Requests a new snapshot of the leaf if is_owed.  Otherwise the leaf gets none, and a first snapshot counts as done.
 */
Datum
tk_relay_set_snapshot(PG_FUNCTION_ARGS)
{
	Privileged	saved;
	const TkDefinition *d = begin_call(fcinfo, &saved);
	Oid			leaf = PG_GETARG_OID(1);

	/* The heir's own worker has locked the pipeline, and restarts afterwards.  The apply worker acts as DDL does. */
	if (IsLogicalWorker() && tk_share_definition(d->pipeline_id))
		tk_definition_follows(d->pipeline_id);
	tk_withdraw_requests(d, leaf);
	tk_forget_snapshot(d, tk_load_snapshot(d, leaf));
	if (PG_GETARG_BOOL(2))
		tk_request_copy(d, leaf, TK_REPEAT_GAP);
	else if (tk_options_of(d)->snapshot)
		(void) tk_end_snapshot(d, tk_load_snapshot(d, leaf), TK_ON_BORN, tk_published_by(d, leaf));
	tk_end_section(&saved);
	PG_RETURN_VOID();
}
