/*
 * plans.c
 *	  Makes the "plan" by which a table is read at the source, and the statements that check it in each read.
 *
 * One plain query returns facts from the source's catalog, and ../receiver/read_plans.sql decides.  So the relay needs
 * none of its objects at the source to read a table.  A plan may be outdated by the time of a read.  Hence the read
 * locks the table, and then checks all that the plan takes for granted.
 */
#include "postgres.h"

#include "fmgr.h"
#include "nodes/pg_list.h"
#include "utils/builtins.h"

#include "base/clock.h"
#include "base/subtransaction.h"
#include "relay/ranges/plans.h"

PG_FUNCTION_INFO_V1(tk_relay_get_code_query);

/* After a table was found locked, the queries for facts look into pg_locks for this time, and so don't fail. */
#define CAREFUL_MS 5000

#define MAKE_PLANS \
	"SELECT p, p ->> 'horizon', p ->> 'writer', p ->> 'server', p ->> 'unsound', p ->> 'hint', " \
	"p -> 'has_blocks' = 'false', p ->> 'new_reader' " \
	"FROM jsonb_array_elements($1::jsonb) WITH ORDINALITY f (facts, place), " \
	"kafka.relay_make_plan(facts, $2::jsonb, $3::boolean) p ORDER BY place"

/* The first three are subqueries about the table wanted.id. */
static const char read_facts[] =
#include "relay/queries/read_facts.inc"
		   ;
static const char read_state[] =
#include "relay/queries/read_state.inc"
		   ;
static const char owners_code[] =
#include "relay/queries/owners_code.inc"
		   ;
static const char create_reader[] =
#include "relay/queries/create_reader.inc"
		   ;

typedef struct FactsQuery
{
	TkSource   *source;
	const TkPlanRequest *request;
	bool		skips_locked;
	const char *facts;
} FactsQuery;

/* A source before version 15 records no version of the database's collation, and has no function that tells it. */
static bool
query_facts(void *arg)
{
	FactsQuery *query = (FactsQuery *) arg;
	const TkPlanRequest *request = query->request;
	const char *version = tk_source_version(query->source) < 150000 ? "NULL::text" :
	"pg_database_collation_actual_version(oid) FROM pg_database WHERE datname = current_database()";
	const char *sql = psprintf("SELECT jsonb_agg(jsonb_strip_nulls((%s) || jsonb_build_object('state', (%s), "
							   "'code', (%s))) ORDER BY place) "
							   "FROM unnest($1::oid[], $2::xid8[]) WITH ORDINALITY wanted (id, published, place), "
							   "(SELECT %s) of_database (version)", read_facts, read_state, owners_code, version);

	query->facts = tk_text_at(tk_query_catalog(query->source, "read_facts", sql,
											   TK_ARGS(request->tables, request->published, request->forgotten,
													   query->skips_locked ? "t" : "f")), 0, 0);
	return true;
}

/* pg_locks briefly holds up the source's lock manager, so the query reads it only once a table's lock was in the way. */
const char *
tk_read_plan_facts(TkSource *source, const TkPlanRequest *request)
{
	static int64 careful_until_us = 0;
	FactsQuery	query = {.source = source,.request = request,.skips_locked = tk_now_us() < careful_until_us};
	ErrorData  *error = tk_try_subtransaction(query_facts, &query);

	if (error == NULL)
		return query.facts;
	if (error->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE)
		ReThrowError(error);
	careful_until_us = tk_deadline_in(CAREFUL_MS);
	query.skips_locked = true;
	(void) query_facts(&query);
	return query.facts;
}

/* Tries to create the functions that these plans lack.  Returns false if they lack none. */
static bool
create_readers(TkSource *source, TkTextRows plans)
{
	List	   *owners = NIL;
	ListCell   *lc;

	for (int i = 0; i < plans.nrows; i++)
	{
		if (tk_text_at(plans, i, TK_PLAN_NEW_READER) != NULL)
			owners = list_append_unique_oid(owners, (Oid) tk_int_at(plans, i, TK_PLAN_NEW_READER));
	}
	foreach(lc, owners)
		(void) tk_source_query(source, psprintf("SELECT set_config('kafka_relay.owner', '%u', true); %s",
												lfirst_oid(lc), create_reader), TK_NO_ARGS);
	return owners != NIL;
}

TkTextRows
tk_make_plans(TkSource *source, const TkPlanRequest *request)
{
	TkTextRows	plans = tk_relay_query(MAKE_PLANS, TK_ARGS(tk_read_plan_facts(source, request), request->preferred, "f"));

	if (!create_readers(source, plans))
		return plans;
	return tk_relay_query(MAKE_PLANS, TK_ARGS(tk_read_plan_facts(source, request), request->preferred, "t"));
}

/* Returns a statement that raises "error" unless a condition on the table wanted.id is true. */
static char *
compose_check(const char *source_oid, const char *condition, const char *error)
{
	return psprintf("SELECT FROM (VALUES (%s::oid)) wanted (id) WHERE CASE WHEN %s THEN false ELSE %s END;",
					source_oid, condition, error);
}

/* The read's snapshot doesn't see an index that is created meanwhile, so the second check follows its transaction. */
TkPlanChecks
tk_compose_plan_checks(const char *plan, const char *request)
{
	TkTextRows	fields = tk_relay_query("SELECT p ->> 'oid', p ->> 'name', p ->> 'state', p ? 'is_checked', "
										"concat(p ->> 'premise', ' AND pg_relation_filenode(wanted.id) = ' || "
										"quote_literal($2::jsonb ->> 'file')), "
										"kafka.relay_compose_error('40001', 'the table has changed', '') "
										"FROM CAST($1 AS jsonb) p", TK_ARGS(plan, request));
	const char *source_oid = tk_text_at(fields, 0, 0);
	bool		is_checked = tk_bool_at(fields, 0, 3);
	const char *error = tk_text_at(fields, 0, 5);
	const char *lacks_code = is_checked ? psprintf("NOT EXISTS (%s)", owners_code) : "true";
	TkPlanChecks checks = {.name = tk_text_at(fields, 0, 1)};

	if (source_oid == NULL)
		ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE), errmsg("the table has lost its ranges")));
	checks.after_lock = compose_check(source_oid,
									  psprintf("(%s) = %s AND %s AND %s", read_state,
											   quote_literal_cstr(tk_text_at(fields, 0, 2)), tk_text_at(fields, 0, 4),
											   lacks_code), error);
	checks.after_rollback = is_checked ? compose_check(source_oid, lacks_code, error) : "";
	return checks;
}

char *
tk_compose_arguments(const char *request, const char *keys)
{
	return psprintf("SELECT WHERE set_config('kafka_relay.request', %s, true) || "
					"set_config('kafka_relay.keys', %s, true) IS NULL;",
					quote_literal_cstr(request), quote_literal_cstr(keys != NULL ? keys : ""));
}

const char *
tk_find_owners_code(TkSource *source, const char *source_oid)
{
	const char *sql = psprintf("SELECT (%s) FROM (VALUES ($1::oid)) wanted (id)", owners_code);

	return tk_text_at(tk_source_query(source, sql, TK_ARGS(source_oid)), 0, 0);
}

const char *
tk_list_tables_with_code(TkSource *source)
{
	const char *sql = psprintf("SELECT array_agg(id) FROM (SELECT indrelid FROM pg_index "
							   "WHERE num_nonnulls(indexprs, indpred) > 0 UNION SELECT stxrelid FROM pg_statistic_ext "
							   "OFFSET 0) wanted (id) WHERE (%s) IS NOT NULL", owners_code);

	return tk_text_at(tk_source_query(source, sql, TK_NO_ARGS), 0, 0);
}

/* SQL: kafka.relay_get_code_query() returns text.  With that query the container's "plan" foresees such tables. */
Datum
tk_relay_get_code_query(PG_FUNCTION_ARGS)
{
	PG_RETURN_TEXT_P(cstring_to_text(owners_code));
}
