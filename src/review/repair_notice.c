/*
 * repair_notice.c
 *	  Tells how much an automatic repair will read and send, and how to cancel it.
 *
 * ADD COLUMN with a default takes a millisecond, and makes a pipeline send the whole table.  The session that runs it
 * gets a NOTICE at its commit.  DDL at a relay's source has no session here, so each repair also begins with a line in
 * the log.
 */
#include "postgres.h"

#include "catalog/pg_class.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "own_catalog/journal.h"
#include "own_catalog/oids.h"
#include "own_catalog/rows.h"
#include "own_catalog/statement.h"
#include "pipelines/supplied.h"
#include "publishing/sent_table.h"
#include "registry/entries.h"
#include "registry/read_rate.h"
#include "review/repair_notice.h"
#include "tables/leaves.h"
#include "warnings/warning_hints.h"
#include "warnings/warning_messages.h"
#include "warnings/warnings.h"

/* The hint names at most so many tables, and otherwise goes by the kinds alone. */
#define NAMED_TABLES 10

/* The sum of some plans of one pipeline */
typedef struct Repairs
{
	List	   *tables;
	uint64		kinds;
	int64		bytes;
	bool		lacks_size;		/* only a relay's source knows it */
	bool		deletes;
	bool		settles;		/* false: each warning needs another remedy, such as a rebuild */
} Repairs;

/* Asks the statistics if another transaction could remove the file.  We must not wait for a lock. */
static int64
estimate_bytes(Oid relid, bool is_locked)
{
	Relation	rel = RelationIdGetRelation(relid);
	int64		bytes;
	Oid			toast;

	if (!RelationIsValid(rel))
		return 0;
	bytes = is_locked && RELKIND_HAS_STORAGE(rel->rd_rel->relkind) ?
		RelationGetNumberOfBlocks(rel) : (BlockNumber) rel->rd_rel->relpages;
	toast = rel->rd_rel->reltoastrelid;
	RelationClose(rel);
	return bytes * BLCKSZ + (OidIsValid(toast) ? estimate_bytes(toast, is_locked) : 0);
}

/* The statistics have no size for a table that was just loaded, so they serve only if the lock is not free. */
static int64
measure_leaf(Oid leaf)
{
	bool		is_locked = ConditionalLockRelationOid(leaf, AccessShareLock);
	int64		bytes = estimate_bytes(leaf, is_locked);

	if (is_locked)
		UnlockRelationOid(leaf, AccessShareLock);
	return bytes;
}

int64
tk_estimate_table_bytes(const TkDefinition *d, Oid table)
{
	int64		bytes = 0;
	ListCell   *lc;

	foreach(lc, tk_sent_leaves_of(d, table))
		bytes += measure_leaf(lfirst_oid(lc));
	return bytes;
}

static void
add_plan(Repairs *repairs, const TkDefinition *d, const TkRepairPlan *plan)
{
	repairs->tables = lappend_oid(repairs->tables, plan->relid);
	repairs->deletes |= plan->deletes;
	repairs->settles |= plan->settled_kinds != 0;
	repairs->kinds |= plan->kinds;
	repairs->bytes += tk_estimate_table_bytes(d, plan->relid);
	repairs->lacks_size |= tk_any_oid(tk_sent_leaves_of(d, plan->relid), tk_is_supplied);
}

static const char *
format_bytes(int64 bytes)
{
	return TextDatumGetCString(DirectFunctionCall1(pg_size_pretty, Int64GetDatum(bytes)));
}

/* Only the repairs' own kinds are dismissed, because another warning of the table may be about a leak. */
static const char *
propose_cancelling(const TkDefinition *d, const Repairs *repairs)
{
	StringInfoData call;
	const char *separator = "";

	initStringInfo(&call);
	appendStringInfo(&call, "SELECT kafka.dismiss_warnings(pipeline, \"table\", kind) FROM kafka.warnings "
					 "WHERE pipeline = %s AND kind IN (", quote_literal_cstr(d->name));
	for (int kind = 0; kind < TK_NUM_WARNING_KINDS; kind++)
	{
		if (repairs->kinds == TK_WARNING_BIT(kind) && list_length(repairs->tables) == 1)
			return tk_propose_dismissal(d, (TkWarningKind) kind, linitial_oid(repairs->tables));
		if ((repairs->kinds & TK_WARNING_BIT(kind)) == 0)
			continue;
		appendStringInfo(&call, "%s'%s'", separator, tk_warning_name((TkWarningKind) kind));
		separator = ", ";
	}
	for (int i = 0; i < list_length(repairs->tables) && list_length(repairs->tables) <= NAMED_TABLES; i++)
		appendStringInfo(&call, "%s%s::regclass", i == 0 ? ") AND \"table\" IN (" : ", ",
						 quote_literal_cstr(tk_qualified_name(list_nth_oid(repairs->tables, i))));
	return psprintf("%s)", call.data);
}

static void
report_repairs(int level, const TkDefinition *d, const Repairs *repairs)
{
	int			rate = tk_get_repair_read_rate();
	bool		is_one = list_length(repairs->tables) == 1;
	const char *tables = is_one ? psprintf("table %s", tk_qualified_name(linitial_oid(repairs->tables))) :
	psprintf("%d tables", list_length(repairs->tables));

	ereport(level,
			(repairs->settles ?
			 errmsg("pipeline \"%s\" will repair the topic%s of %s", d->name, is_one ? "" : "s", tables) :
			 errmsg("pipeline \"%s\" will send rows of %s again, but the warning will stay", d->name, tables),
			 errdetail("It sends the rows that differ%s%s%s.",
					   repairs->lacks_size ? "" : psprintf(", out of about %s", format_bytes(repairs->bytes)),
					   rate == 0 ? "" : psprintf(", and reads at most %s a second", format_bytes(rate)),
					   repairs->deletes ? ". It also deletes the keys that have gone" : ""),
			 errhint("To cancel that, %s.", propose_cancelling(d, repairs))));
}

/* A pipeline that is fenced or has yet to start may never run, as on a clone. */
static bool
is_worth_announcing(int32 pipeline_id)
{
	TkEntryCopy copy;

	if (tk_shared == NULL || !message_level_is_interesting(NOTICE))
		return false;
	copy = tk_copy_entry(tk_catalog_oid(), pipeline_id);
	return copy.wanted && !copy.restored && (copy.state == TK_STATE_FAILED || !tk_state_is_sticky(copy.state));
}

/* Returns the plans of those tables whose repairs are announced. */
static List *
plan_tables(int32 pipeline_id, const List *tables)
{
	const TkDefinition *d = tk_definition_by_id(pipeline_id);
	List	   *plans = NIL;
	const ListCell *lc;

	foreach(lc, tables)
	{
		TkRepairPlan plan = tk_plan_repair(pipeline_id, lfirst_oid(lc));

		if (plan.compares && plan.healing_kinds != 0 && tk_is_comparable(d, plan.relid))
			plans = lappend(plans, memcpy(palloc(sizeof(plan)), &plan, sizeof(plan)));
	}
	return plans;
}

static void
announce_plans(int32 pipeline_id, const List *plans)
{
	const TkDefinition *d = tk_definition_by_id(pipeline_id);
	Repairs		repairs = {0};
	const ListCell *lc;

	foreach(lc, plans)
	{
		if (((const TkRepairPlan *) lfirst(lc))->pipeline_id == pipeline_id)
			add_plan(&repairs, d, lfirst(lc));
	}
	if (repairs.tables != NIL)
		report_repairs(NOTICE, d, &repairs);
}

void
tk_announce_first_repairs(int32 pipeline_id)
{
	Privileged	saved;

	if (!is_worth_announcing(pipeline_id))
		return;
	tk_begin_section(&saved);
	announce_plans(pipeline_id, plan_tables(pipeline_id, tk_list_tables_to_repair(pipeline_id)));
	tk_end_section(&saved);
}

static List *
list_noted_tables(int32 pipeline_id, const List *notes)
{
	List	   *tables = NIL;
	const ListCell *lc;

	foreach(lc, notes)
	{
		if (((const TkNote *) lfirst(lc))->other == (Oid) pipeline_id)
			tables = lappend_oid(tables, ((const TkNote *) lfirst(lc))->relid);
	}
	return tk_make_oid_set(tables);
}

/* The plans outlast the section, because the WARNINGs go by the rights of the user. */
static List *
plan_noted_tables(int32 pipeline_id, const List *notes)
{
	MemoryContext caller = CurrentMemoryContext;
	Privileged	saved;
	List	   *plans;

	if (!is_worth_announcing(pipeline_id))
		return NIL;
	tk_begin_section(&saved);
	MemoryContextSwitchTo(caller);
	plans = plan_tables(pipeline_id, list_noted_tables(pipeline_id, notes));
	tk_end_section(&saved);
	return plans;
}

static bool
is_settled_by(const List *plans, int32 pipeline_id, Oid table, TkWarningKind kind)
{
	const ListCell *lc;

	foreach(lc, plans)
	{
		const TkRepairPlan *plan = lfirst(lc);

		if (plan->pipeline_id == pipeline_id && plan->relid == table)
			return (plan->settled_kinds & TK_WARNING_BIT(kind)) != 0;
	}
	return false;
}

void
tk_report_warnings_and_repairs(void)
{
	const List *notes = tk_list_notes(TK_NOTE_WARNING);
	List	   *pipelines = NIL;
	List	   *plans = NIL;
	Privileged	saved;
	const ListCell *lc;

	foreach(lc, notes != NIL && OidIsValid(tk_catalog_oid()) ? notes : NIL)
		pipelines = list_append_unique_oid(pipelines, ((const TkNote *) lfirst(lc))->other);
	foreach(lc, pipelines)
		plans = list_concat(plans, plan_noted_tables((int32) lfirst_oid(lc), notes));
	tk_send_warning_messages(is_settled_by, plans);
	if (plans == NIL)
		return;
	tk_begin_section(&saved);
	foreach(lc, pipelines)
		announce_plans((int32) lfirst_oid(lc), plans);
	tk_end_section(&saved);
}

void
tk_log_repair(const TkDefinition *d, const TkRepairPlan *plan)
{
	Repairs		repairs = {0};

	if (!tk_is_comparable(d, plan->relid))
		return;
	add_plan(&repairs, d, plan);
	report_repairs(LOG, d, &repairs);
}
