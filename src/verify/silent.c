/*
 * silent.c
 *	  Finds out whether a rewrite at a relay's source has changed the rows of a table that the relay doesn't store.
 *
 * VACUUM FULL and ALTER ... TYPE ... USING with the same type both give a table a new file, and the source's catalog
 * doesn't always tell them apart.  Only the topic has the old rows.  So the repairer (the process of auto_repair)
 * compares the table with its topic, even if that option is off.  The comparison is "silent": it sends nothing, and
 * stores no result.  It also checks the user's claim that nobody has written to the source during an upgrade.
 *
 * A request is a row of kafka.relay_comparison, which is deleted in the transaction that gives the warning, if any.
 * A difference that the options don't explain gives one (excuses.c), and so does a possible rewrite of rows that can't
 * be compared.  No outcome removes a warning.
 *
 * Only the requested leaves are read.  But a record doesn't name its leaf, so only a read of all leaves shows a stale
 * key, one that the topic has and the table lacks.  If a leaf may have lost keys, a further request names the sent
 * table itself, and stands for all its leaves.
 */
#include "postgres.h"

#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "own_catalog/relay_copies.h"
#include "protocol/pipeline.h"
#include "publishing/sent_table.h"
#include "registry/entries.h"
#include "registry/repairer.h"
#include "registry/table_changes.h"
#include "tables/snapshot_request.h"
#include "verify/comparison.h"
#include "verify/silent.h"
#include "warnings/warnings.h"

#define REQUESTS "relay_comparison"
#define START_MS TK_PAUSE(5000)

/* A comparison that is interrupted so often counts as failed. */
#define ATTEMPTS_MAX 10

#define LEAF_OF(request) DatumGetObjectId(tk_get_value(request, "table"))
#define ATTEMPTS_OF(request) DatumGetInt32(tk_get_value(request, "attempts"))
#define TRUST_OF(request) ((TkTrust) DatumGetInt32(tk_get_value(request, "trust")))

/* Returns the tables (TkSentTable) under whose names pipelines send the leaf's rows, without outboxes. */
static List *
find_senders(Oid leaf)
{
	List	   *senders = tk_find_sent_by_any(tk_tables_above(list_make1_oid(leaf)));
	ListCell   *lc;

	foreach(lc, senders)
	{
		if (!tk_sends_rows_of(lfirst(lc), leaf) || ((const TkSentTable *) lfirst(lc))->entry->outbox)
			senders = foreach_delete_current(senders, lc);
	}
	return senders;
}

static void
add_request(const TkSentTable *table, Oid relid, TkTrust trust)
{
	tk_insert_row(REQUESTS, TK_CELLS(TK_OF_PIPELINE(table->d->pipeline_id), TK_CELL("table", ObjectIdGetDatum(relid)),
									 TK_CELL("attempts", Int32GetDatum(0)), TK_CELL("trust", Int32GetDatum(trust))));
}

void
tk_request_silent_comparison(Oid relid, bool keeps_keys, TkTrust trust)
{
	Privileged	saved;
	ListCell   *lc;

	tk_begin_section(&saved);
	foreach(lc, find_senders(relid))
	{
		const TkSentTable *table = lfirst(lc);

		add_request(table, relid, trust);
		if (!keeps_keys && table->relid != relid)
			add_request(table, table->relid, trust);
	}
	tk_end_section(&saved);
}

void
tk_start_silent_comparisons(void)
{
	static int64 earliest_us = 0;
	List	   *pipelines = NIL;
	ListCell   *lc;

	if (tk_now_us() < earliest_us || !OidIsValid(tk_catalog_oid()))
		return;
	foreach(lc, tk_find_rows(REQUESTS, NULL))
	{
		int32		id = DatumGetInt32(tk_get_value(lfirst(lc), "pipeline_id"));

		if (list_member_int(pipelines, id) || tk_find_row("pipeline", TK_CELLS(TK_OF_PIPELINE(id))) != NULL)
			pipelines = list_append_unique_int(pipelines, id);
		else
			(void) tk_delete_row(lfirst(lc));
		earliest_us = tk_deadline_in(START_MS);
	}
	foreach(lc, pipelines != NIL ? tk_copy_entries(MyDatabaseId) : NIL)
	{
		const TkEntryCopy *pipeline = lfirst(lc);

		if (list_member_int(pipelines, pipeline->pipeline_id) && pipeline->state == TK_STATE_RUNNING &&
			pipeline->entry->repairer == 0)
			tk_start_repairer(pipeline->entry);
	}
}

static Oid
find_sent_table(int32 pipeline_id, Oid leaf)
{
	ListCell   *lc;

	foreach(lc, find_senders(leaf))
	{
		if (((const TkSentTable *) lfirst(lc))->d->pipeline_id == pipeline_id)
			return ((const TkSentTable *) lfirst(lc))->relid;
	}
	return InvalidOid;
}

static bool
is_in_doubt(Oid relid)
{
	return tk_has_doubted_copy(tk_tables_below(list_make1_oid(relid)));
}

List *
tk_list_silent_comparisons(int32 pipeline_id, List **tried)
{
	List	   *tables = NIL;
	ListCell   *lc;

	*tried = NIL;
	foreach(lc, tk_find_rows(REQUESTS, TK_CELLS(TK_OF_PIPELINE(pipeline_id))))
	{
		Oid			relid = find_sent_table(pipeline_id, LEAF_OF(lfirst(lc)));

		if (OidIsValid(relid))
			tables = lappend_oid(tables, relid);
		else
			(void) tk_delete_row(lfirst(lc));
		if (ATTEMPTS_OF(lfirst(lc)) > 0)
			*tried = lappend_oid(*tried, relid);
	}
	*tried = tk_make_oid_set(*tried);
	return tk_make_oid_set(tables);
}

static List *
find_requests(Oid relid)
{
	List	   *leaves = tk_tables_below(list_make1_oid(relid));
	int32		pipeline_id = tk_pipeline->definition->pipeline_id;
	List	   *requests = tk_find_rows(REQUESTS, TK_CELLS(TK_OF_PIPELINE(pipeline_id)));
	ListCell   *lc;

	foreach(lc, requests)
	{
		if (!tk_oid_set_has(leaves, LEAF_OF(lfirst(lc))) || find_sent_table(pipeline_id, LEAF_OF(lfirst(lc))) != relid)
			requests = foreach_delete_current(requests, lc);
	}
	return requests;
}

TkTrust
tk_find_silent_trust(Oid relid)
{
	TkTrust		trust = TK_TRUST_USER;
	ListCell   *lc;

	foreach(lc, find_requests(relid))
	{
		if (ATTEMPTS_OF(lfirst(lc)) > 0)
			trust = Min(trust, TRUST_OF(lfirst(lc)));
	}
	return trust;
}

/*
 * Deletes the requests that the comparison has answered, and warns.  A request with 0 attempts has come during the
 * comparison, and stays.  what: ends the sentence "its topic ..."; NULL if the topic is right.
 */
static void
conclude(Oid relid, TkWarningKind kind, const char *what)
{
	TkWarning	warning = {.kind = kind,.table = relid};
	bool		has_stale_keys = kind == TK_WARNING_SKIPPED;
	bool		has_new_file = tk_find_silent_trust(relid) != TK_TRUST_USER;
	List	   *leaves = NIL;
	ListCell   *lc;

	foreach(lc, find_requests(relid))
	{
		if (ATTEMPTS_OF(lfirst(lc)) > 0 && tk_delete_row(lfirst(lc)) &&
			get_rel_relkind(LEAF_OF(lfirst(lc))) != RELKIND_PARTITIONED_TABLE)
			leaves = lappend_oid(leaves, LEAF_OF(lfirst(lc)));
	}
	if (what == NULL)
		ereport(LOG, (errmsg("pipeline \"%s\" has checked table %s after %s, and has nothing to report",
							 tk_pipeline->name, tk_qualified_name(relid),
							 has_new_file ? "a new file at the source" : "the release of the source")));
	if (what == NULL || (leaves = tk_make_oid_set(leaves)) == NIL)
		return;

	/* An upgrade by dump and restore may have lost rows, whose keys auto_repair must not delete. */
	warning.loses_no_rows = has_new_file;
	warning.members = has_stale_keys ? NIL : leaves;
	warning.reason = psprintf("table %s %s, and its topic %s", tk_qualified_name(relid),
							  has_new_file ? "has got a new file at the source" :
							  "may have been changed while the relay was released", what);
	tk_warn(tk_pipeline->definition, &warning);
	tk_note_table_change();
}

/* The rewrite may have changed keys.  So the warning is "skipped", which a comparison removes, but no snapshot. */
void
tk_fail_silent_comparison(Oid relid, const char *why)
{
	conclude(relid, TK_WARNING_SKIPPED,
			 psprintf("may lack rows, values and deletes, because it could not be compared: %s", why));
}

bool
tk_begin_silent_comparison(Oid relid)
{
	int			attempts = 0;
	ListCell   *lc;

	foreach(lc, find_requests(relid))
	{
		attempts = Max(attempts, ATTEMPTS_OF(lfirst(lc)) + 1);
		(void) tk_update_row(lfirst(lc), TK_CELLS(TK_CELL("attempts", Int32GetDatum(attempts))));
	}
	if (attempts > ATTEMPTS_MAX)
		tk_fail_silent_comparison(relid, "each attempt was interrupted, or the relay had doubts about the table");
	return attempts > 0 && attempts <= ATTEMPTS_MAX;
}

/*
 * With a row filter, "key" or partition_by, a new value in any column can leave a stale key.  So all leaves are read.
 */
List *
tk_choose_silent_leaves(const TkComparison *c)
{
	const TkTableEntry *entry = tk_load_table_entry(tk_pipeline->definition, c->relid);
	List	   *leaves = NIL;
	ListCell   *lc;

	if (c->is_filtered || c->by_partition || (entry != NULL && entry->settings.nkeys > 0))
		return NIL;
	foreach(lc, find_requests(c->relid))
	{
		if (ATTEMPTS_OF(lfirst(lc)) > 0)
			leaves = lappend_oid(leaves, LEAF_OF(lfirst(lc)));
	}
	return list_member_oid(leaves, c->relid) ? NIL : tk_make_oid_set(leaves);
}

/* Says why consumers may have rewritten rows with their old values, although no difference was found; or NULL. */
static const char *
find_unproved_rows(const TkComparison *c)
{
	if (!c->excuses.may_be_rewritten || (c->operations & TK_OP_UPDATE) == 0)
		return NULL;
	if (c->excuses.has_excused_rows && c->lost_records)
		return "can't show whether values have changed, because records have expired";
	if (c->found.keys[TK_FOUND_UNSETTLED] > 0)
		return "may lack values of rows that are updated all the time";
	return NULL;
}

/*
 * Gives the warning that the findings call for.  Stale keys alone give none if the topic is expected to have some, as
 * after a dropped partition, unless they may be the old keys of excused rows.  If a table can never be compared, as one
 * without a key, the user's claim after an upgrade is believed.
 */
void
tk_end_silent_comparison(const TkComparison *c)
{
	const int64 *keys = c->found.keys;
	bool		lacks_rows = keys[TK_FOUND_DIFFERENT] + keys[TK_FOUND_MISSING] > 0;
	bool		has_new_file = tk_find_silent_trust(c->relid) != TK_TRUST_USER;
	bool		keeps_older_columns = tk_find_silent_trust(c->relid) == TK_TRUST_TOASTED;
	bool		may_have_new_keys = c->excuses.may_be_rewritten && c->excuses.has_excused_rows;

	if (c->outdated || is_in_doubt(c->relid))
		return;
	if (c->no_verdict != NULL && (has_new_file || c->round > 0))
		conclude(c->relid, TK_WARNING_ROWS_MISSING,
				 psprintf("may lack rows or values, because it can't be compared: %s", c->no_verdict));
	else if (keys[TK_FOUND_STALE] > 0 && (lacks_rows || may_have_new_keys || !c->excuses.expects_stale_keys))
		conclude(c->relid, TK_WARNING_SKIPPED, "lacks deletes, and maybe rows or values");
	else if (!lacks_rows)
		conclude(c->relid, TK_WARNING_REWRITTEN, find_unproved_rows(c));
	else if (has_new_file && !tk_pipeline->options->resend_history && keys[TK_FOUND_MISSING] == 0)
		conclude(c->relid, keeps_older_columns ? TK_WARNING_COLUMN_ADDED : TK_WARNING_REWRITTEN, "lacks values");
	else
		conclude(c->relid, TK_WARNING_ROWS_MISSING, "lacks rows or values");
}
