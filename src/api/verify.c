/*
 * verify.c
 *	  kafka.verify() and kafka.repair()
 *
 * The session checks the caller's rights, commits, and waits for a process that does the work (worker/verifier.c).  So it
 * holds neither a lock nor a snapshot meanwhile.  If the call is cancelled, the results of finished tables stay.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/dsm.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "api/operations.h"
#include "api/verify.h"
#include "base/clock.h"
#include "base/pg_compat.h"
#include "base/process.h"
#include "launcher/subscriptions.h"
#include "own_catalog/oids.h"
#include "own_catalog/relay_copies.h"
#include "publishing/definition_checks.h"
#include "registry/verification.h"
#include "tables/leaves.h"
#include "tables/sending.h"
#include "warnings/kept_keys.h"
#include "warnings/warning_hints.h"
#include "warnings/warnings.h"

PG_FUNCTION_INFO_V1(tk_verify);
PG_FUNCTION_INFO_V1(tk_repair);
PG_FUNCTION_INFO_V1(tk_repair_expired);

/* The call gives up if the definition changes so often while one table is compared. */
#define RESTARTS_MAX 5

/* The summary names so many tables. */
#define NAMED_MAX 20

static void
check_table(const TkDefinition *d, Oid relid)
{
	Privileged	saved;

	tk_begin_privileged(&saved);
	if (!tk_publishes_table(d, relid))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("table %s is not part of pipeline \"%s\"", tk_qualified_name(relid), d->name),
				 tk_publishes_leaf(d, relid) ? errdetail("Its rows are sent as those of a table above it.") : 0,
				 errhint("The view kafka.pipeline_tables has the tables that have topics.")));
	tk_end_privileged(&saved);
}

static void
run_verifier(const char *pipeline, dsm_segment *segment)
{
	BackgroundWorker worker = tk_describe_process(psprintf("transactional_kafka verifier %s", pipeline),
												  "transactional_kafka verifier", "tk_verifier_main",
												  UInt32GetDatum(dsm_segment_handle(segment)));

	InvalidateCatalogSnapshot();
	if (!tk_run_process(&worker, 0))
		ereport(ERROR,
				(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
				 errmsg("no free background worker slot for the verification of pipeline \"%s\"", pipeline),
				 errhint("Try again later, or raise max_worker_processes and restart the server.")));
}

static void
check_outcome(const char *pipeline, const TkVerifyRequest *request)
{
	if (request->outcome == TK_VERIFIER_FAILED)
		ereport(ERROR,
				(errcode(request->sqlerrcode),
				 errmsg_internal("%s", request->message),
				 request->detail[0] != '\0' ? errdetail_internal("%s", request->detail) : 0,
				 request->hint[0] != '\0' ? errhint("%s", request->hint) : 0,
				 OidIsValid(request->failed_at) ?
				 errcontext("comparing table %s with its topic", tk_qualified_name(request->failed_at)) : 0));
	if (request->outcome == TK_VERIFIER_VANISHED)
		ereport(ERROR,
				(errcode(ERRCODE_ADMIN_SHUTDOWN),
				 errmsg("the process that verifies pipeline \"%s\" has ended early", pipeline),
				 errhint("The server's log has the reason.")));
	if (request->outcome == TK_VERIFIER_AGAIN)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("pipeline \"%s\" was changed again and again while it was verified", pipeline),
				 errhint("Try again when the migration is over.")));
}

void
tk_have_request_served(const char *pipeline, TkVerifyRequest *original)
{
	dsm_segment *segment = dsm_create(sizeof(TkVerifyRequest), 0);
	TkVerifyRequest *request = memcpy(dsm_segment_address(segment), original, sizeof(TkVerifyRequest));
	int			restarts = 0;

	do
	{
		Oid			done_until = request->done_until;

		request->outcome = TK_VERIFIER_VANISHED;
		run_verifier(pipeline, segment);
		restarts = request->done_until == done_until ? restarts + 1 : 0;
	} while (request->outcome == TK_VERIFIER_AGAIN && restarts < RESTARTS_MAX);
	check_outcome(pipeline, request);
	*original = *request;
	dsm_detach(segment);
}

/* Returns a column of SPI's first row as text; NULL for a null. */
static char *
get_text(int column)
{
	return SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, column);
}

static int64
get_number(int column)
{
	return DatumGetInt64(tk_result_value(0, column));
}

/* Returns the first table with stale keys that the original of a restored pipeline may need, or InvalidOid. */
static Oid
find_table_of_original(const TkVerifyRequest *request)
{
	const TkDefinition *d = tk_definition_by_id(request->pipeline_id);
	ListCell   *lc;

	foreach(lc, tk_find_rows("verification", TK_CELLS(TK_OF_PIPELINE(request->pipeline_id))))
	{
		Oid			table = DatumGetObjectId(tk_get_value(lfirst(lc), "table"));

		if (d != NULL && (!OidIsValid(request->table) || table == request->table) &&
			DatumGetInt64(tk_get_value(lfirst(lc), "stale")) > 0 && tk_publishes_table(d, table) &&
			tk_has_topic_of_original(d, table))
			return table;
	}
	return InvalidOid;
}

/* Returns the call that mends what was found, or NULL. */
static char *
propose_repair(const char *pipeline, const TkVerifyRequest *request, int64 lacking, int64 stale, int64 expired)
{
	char	   *arguments = quote_literal_cstr(pipeline);

	if (OidIsValid(request->table))
		arguments = psprintf("%s, %s", arguments, quote_literal_cstr(tk_qualified_name(request->table)));
	if (lacking > 0 && stale == 0 && !request->repair)
		return psprintf("CALL kafka.repair(%s) sends the missing and different rows.", arguments);
	if (lacking > 0 && !request->repair)
		return psprintf("CALL kafka.repair(%s) sends the missing and different rows. "
						"It keeps the stale keys, because the topic may have the only copy of their rows.", arguments);
	if (stale > 0 && !request->delete_stale)
		return psprintf("CALL kafka.repair(%s, delete_stale => true) deletes the stale keys from the topic, "
						"which may have the only copy of their rows.", arguments);
	if (expired > 0 && !request->send_expired)
		return psprintf("CALL kafka.repair_expired(%s) sends the rows whose records may have expired.", arguments);
	return NULL;
}

/* A snapshot needs no verdict, but it would wait like a repair while a relay can't read the table. */
static const char *
propose_without_verdict(const TkDefinition *d, Oid table)
{
	List	   *leaves = tk_sent_leaves_of(d, table);
	const char *hint;
	ListCell   *lc;

	foreach(lc, leaves)
	{
		if (tk_find_copy_obstacle(lfirst_oid(lc), &hint) != NULL)
			return psprintf("%s Then repeat the call.", hint);
	}
	if (tk_has_doubted_copy(leaves))
		return "The view kafka.relay_tables says what the table waits for. Repeat the call when the table is streaming.";
	return tk_add_storing(d, table, psprintf("SELECT kafka.resync(%s, %s) sends all its rows again, but deletes no keys.",
											 quote_literal_cstr(d->name), quote_literal_cstr(tk_qualified_name(table))));
}

/* If the source has refused a read, the reason ends with a sentence that is its remedy. */
static void
refuse_repair(const TkVerifyRequest *request, const char *pipeline, const char *reason)
{
	const TkDefinition *d = tk_require_definition(pipeline);
	const char *remedy = request->remedy_at > 0 && request->remedy_at < (int) strlen(reason) ?
	reason + request->remedy_at : NULL;
	const char *hint;
	Privileged	saved;

	tk_begin_privileged(&saved);
	hint = remedy != NULL ? psprintf("%s. Then repeat the call.", remedy) :
		propose_without_verdict(d, request->table);
	tk_end_privileged(&saved);
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("cannot repair the topic of table %s", tk_qualified_name(request->table)),
			 errdetail("The table can't be compared with its topic, so there is no verdict: %.*s.",
					   remedy != NULL ? request->remedy_at - 2 : INT_MAX, reason),
			 errhint("%s", hint)));
}

/* Returns the hint of a warning that a repair with delete_stale has not settled, or NULL. */
static const char *
find_next_step(const TkVerifyRequest *request)
{
	const TkDefinition *d = request->delete_stale ? tk_definition_by_id(request->pipeline_id) : NULL;

	return d != NULL && OidIsValid(request->table) ? tk_find_hint_of_stale_keys(d, request->table) : NULL;
}

/* Returns the tables that the summary counts.  No outbox can be compared, so it counts only if the call names it. */
static List *
list_counted_tables(const TkVerifyRequest *request)
{
	const TkDefinition *d = tk_definition_by_id(request->pipeline_id);
	List	   *tables = NIL;
	ListCell   *lc;

	foreach(lc, tk_find_rows("verification", TK_CELLS(TK_OF_PIPELINE(request->pipeline_id))))
		tables = lappend_oid(tables, DatumGetObjectId(tk_get_value(lfirst(lc), "table")));
	return d == NULL || OidIsValid(request->table) ? tables : tk_without_outboxes(d, tables);
}

static void
report_summary(const char *pipeline, const TkVerifyRequest *request, TimestampTz since)
{
	static TkStatement summary = {
		"SELECT count(*) FILTER (WHERE \"table\" = ANY ($4)), count(*) FILTER (WHERE result = 'equal'), "
		"coalesce(sum(matching), 0)::bigint, "
		"coalesce(sum(missing + different), 0)::bigint, coalesce(sum(stale), 0)::bigint, coalesce(sum(repaired), 0)::bigint, "
		"coalesce(sum(deleted), 0)::bigint, min(reason) FILTER (WHERE result = 'no verdict'), "
		"array_to_string((array_agg(format('%s: %s', \"table\"::regclass, concat_ws('; ', "
		"CASE WHEN result = 'no verdict' THEN 'could not be compared (no verdict)' "
		"WHEN result NOT IN ('equal', 'different', 'unsettled') THEN result END, "
		"'rows missing in the topic: ' || nullif(missing, 0), 'rows with different values: ' || nullif(different, 0), "
		"'stale keys, which only the topic has: ' || nullif(stale, 0), "
		"'unsettled keys, which kept changing: ' || nullif(unsettled, 0), "
		"nullif(foreign_records, 0) || ' foreign records', nullif(damaged_records, 0) || ' damaged records', reason)) "
		"ORDER BY result = 'equal', result, \"table\"::regclass::text) "
		"FILTER (WHERE result <> 'equal' OR reason IS NOT NULL OR foreign_records + damaged_records > 0))"
		"[1:" CppAsString2(NAMED_MAX) "], E'\\n'), count(*) FILTER (WHERE result = 'expired') "
		"FROM kafka.verification WHERE pipeline_id = $1 AND started_at >= $2 AND $3 IN (0, \"table\")",
		4, {INT4OID, TIMESTAMPTZOID, OIDOID, OIDARRAYOID}, NULL
	};
	Datum		values[4] = {
		Int32GetDatum(request->pipeline_id), TimestampTzGetDatum(since), ObjectIdGetDatum(request->table)
	};
	Privileged	saved;
	int64		tables;
	char	   *details;
	const char *proposal;
	const char *next_step;
	const char *move = NULL;
	Oid			of_original;

	tk_begin_privileged(&saved);
	next_step = find_next_step(request);
	if (OidIsValid(of_original = find_table_of_original(request)))
		move = tk_propose_leaving_original(tk_definition_by_id(request->pipeline_id), of_original);
	values[3] = tk_make_oid_array(list_counted_tables(request));
	(void) tk_execute(&summary, values, NULL, false);
	tk_end_privileged(&saved);
	if (request->repair && OidIsValid(request->table) && get_text(8) != NULL)
		refuse_repair(request, pipeline, get_text(8));
	tables = get_number(1);
	details = get_text(9);
	proposal = move != NULL ? move : propose_repair(pipeline, request, get_number(4), get_number(5), get_number(10));
	proposal = proposal != NULL ? proposal : next_step;
	ereport(tables == get_number(2) ? NOTICE : WARNING,
			(errmsg("pipeline \"%s\": " INT64_FORMAT " of " INT64_FORMAT " tables equal their topics; matching rows: " INT64_FORMAT "%s",
					pipeline, get_number(2), tables, get_number(3),
					request->repair ? psprintf(", rows sent: " INT64_FORMAT ", keys deleted: " INT64_FORMAT, get_number(6),
											   get_number(7)) : ""),
			 details != NULL ? errdetail_internal("%s", details) : 0,
			 details != NULL ? errhint("The view kafka.verifications has all results, with examples.%s%s",
									   proposal != NULL ? " " : "", proposal != NULL ? proposal : "") : 0));
}

TkVerifyRequest
tk_make_verify_request(const TkDefinition *d, FunctionCallInfo fcinfo)
{
	TkVerifyRequest request = {
		.database = MyDatabaseId,.catalog = tk_catalog_oid(),.pipeline_id = d->pipeline_id,.caller = MyProcPid,
		.table = PG_ARGISNULL(1) ? InvalidOid : PG_GETARG_OID(1),
		.memory_kb = maintenance_work_mem,.temp_file_limit = temp_file_limit
	};

	if (!PG_ARGISNULL(1))
		check_table(d, request.table);
	return request;
}

void
tk_admit_verify_request(const TkDefinition *d, const TkVerifyRequest *request)
{
	if (request->repair)
	{
		Privileged	saved;

		tk_begin_privileged(&saved);
		tk_check_no_subscription_gap(d, request->table);
		tk_end_privileged(&saved);
	}
	if (tk_relay_verify_hook != NULL)
		tk_relay_verify_hook(request->table);
	tk_spi_commit();

	/* This says why a pipeline doesn't run. */
	(void) tk_await_all_sent(d->name, tk_deadline_in(0));
}

static void
serve_call(FunctionCallInfo fcinfo, bool repair, bool send_expired)
{
	const TkDefinition *d = tk_begin_request(fcinfo, repair ? "repair()" : "verify()", false);
	TimestampTz since = GetCurrentTimestamp();
	TkVerifyRequest request = tk_make_verify_request(d, fcinfo);

	request.repair = repair;
	request.delete_stale = repair && !PG_ARGISNULL(2) && PG_GETARG_BOOL(2);
	request.send_expired = send_expired;
	tk_admit_verify_request(d, &request);
	tk_have_request_served(d->name, &request);
	tk_spi_commit();
	report_summary(d->name, &request, since);
	SPI_finish();
}

/* SQL: CALL kafka.verify(pipeline name, "table" regclass) */
Datum
tk_verify(PG_FUNCTION_ARGS)
{
	serve_call(fcinfo, false, false);
	PG_RETURN_VOID();
}

/* SQL: CALL kafka.repair(pipeline name, "table" regclass, delete_stale boolean) */
Datum
tk_repair(PG_FUNCTION_ARGS)
{
	serve_call(fcinfo, true, false);
	PG_RETURN_VOID();
}

/*
 * SQL: CALL kafka.repair_expired(pipeline name, "table" regclass, delete_stale boolean)
 *
 * A procedure can't get an argument without being dropped, and a second one of the same name would make a GRANT without
 * the list of arguments fail.
 */
Datum
tk_repair_expired(PG_FUNCTION_ARGS)
{
	serve_call(fcinfo, true, true);
	PG_RETURN_VOID();
}
