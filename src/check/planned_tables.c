/*
 * planned_tables.c
 *	  Tells kafka.check() which tables a pipeline would send, which it would refuse, and their warnings.
 *
 * Creating the pipeline and rolling back would keep writers out of its tables.  So this file only takes the tables in
 * the order of create_pipeline(), and calls the same checks and reviewers, each table in a subtransaction.  A check
 * that create_pipeline() has and this file lacks makes test/t/pipelines/check_predictions.pl fail.
 *
 * The tables of an existing pipeline are only reviewed.  Their stored options may name columns that were renamed
 * since, which the checks of new options would refuse.
 */
#include "postgres.h"

#include "catalog/partition.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"

#include "base/subtransaction.h"
#include "check/planned_identities.h"
#include "check/planned_tables.h"
#include "launcher/subscriptions.h"
#include "masks/inherited.h"
#include "masks/table_rules.h"
#include "membership/admission.h"
#include "membership/arguments.h"
#include "membership/held_back.h"
#include "membership/matching.h"
#include "membership/table_functions.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "own_catalog/relay_copies.h"
#include "publishing/definition_checks.h"
#include "publishing/publications.h"
#include "publishing/wanted.h"
#include "records/route.h"
#include "review/generated_identity.h"
#include "review/review.h"
#include "tables/children.h"
#include "tables/identity.h"
#include "tables/leaves.h"
#include "tables/table_topic.h"
#include "warnings/warnings.h"

/* Why a table is looked at */
typedef enum Reason
{
	REASON_NAMED,				/* by the argument "tables", or by the option if the patterns want it */
	REASON_PUBLISHED,			/* a user's publication has it */
	REASON_MATCHED,				/* only the patterns want it, so a refusal is a warning */
	REASON_MASKED,				/* it only has the masks of its partitions, which a user's publication has */
	REASON_SENT					/* the existing pipeline sends it */
} Reason;

typedef struct Candidate
{
	struct TablePlanning *planning;
	Oid			relid;
	Reason		reason;
	List	   *ancestors;		/* OIDs; only of a partition with REASON_NAMED */
	const char *item;
	const TkTableEntry *entry;	/* NULL until its options are parsed */
	Node	   *filter;
	const TkPlannedTopic *topic;
	bool		adds;			/* the option "tables" makes it a part of the pipeline */
	bool		by_rule;		/* it joins by itself and has a rule in table_rules, so a refusal is a warning */
} Candidate;

typedef struct TablePlanning
{
	TkPlannedPipeline *pipeline;
	List	   *candidates;		/* of Candidate */
	List	   *members;		/* the set of tables that were given, are published or are sent */
	List	   *roots;			/* OIDs of the partitioned tables that are accepted so far */
	List	   *entries;		/* the TkTableEntry of each candidate that the pipeline is to have */
	HTAB	   *topics;			/* of TkPlannedTopic */
} TablePlanning;

static char *
name_item(Oid relid)
{
	return psprintf("table %s", tk_qualified_name(relid));
}

/* Returns whether the check has passed.  Otherwise the table has got the row "missing". */
static bool
passes(Candidate *table, bool (*check) (void *table))
{
	return tk_report_error(table->planning->pipeline->report, table->item, tk_try_subtransaction(check, table));
}

/* ----------------------------------------------------------------
 * The candidates
 * ----------------------------------------------------------------
 */

static Candidate *
make_candidate(TablePlanning *planning, Oid relid, Reason reason)
{
	Candidate  *table = palloc0(sizeof(Candidate));

	table->planning = planning;
	table->relid = relid;
	table->reason = reason;
	if (reason == REASON_NAMED && get_rel_relispartition(relid))
		table->ancestors = get_partition_ancestors(relid);
	table->item = name_item(relid);
	return table;
}

static bool
parse_options(void *arg)
{
	Candidate  *table = (Candidate *) arg;
	const TkPlannedPipeline *pipeline = table->planning->pipeline;
	Jsonb	   *options = tk_chosen_options(pipeline->choices, table->relid);

	if (table->reason == REASON_MATCHED && pipeline->keeps_tables)
		options = tk_find_kept_options(pipeline->existing, table->relid, NULL);
	table->by_rule = tk_find_table_rule(&pipeline->d, table->relid) != NULL &&
		(table->reason == REASON_MATCHED || (table->reason == REASON_PUBLISHED && JB_ROOT_COUNT(options) == 0));
	options = tk_add_ruled_options(&pipeline->d, table->relid, options);

	/* An error in the options names the table. */
	(void) tk_parse_table_options(options, psprintf("%s of pipeline \"%s\"", table->item, pipeline->d.name));
	table->entry = tk_make_table_entry(table->relid, options, pipeline->d.name);
	return true;
}

static void
add_candidates(TablePlanning *planning, const List *relids, Reason reason)
{
	const ListCell *lc;

	foreach(lc, relids)
	{
		Candidate  *table = make_candidate(planning, lfirst_oid(lc), reason);

		if (!passes(table, parse_options))
			continue;
		planning->candidates = lappend(planning->candidates, table);
		if (reason != REASON_MASKED)
			planning->entries = lappend(planning->entries, unconstify(TkTableEntry *, table->entry));
	}
}

static void
add_sent_tables(TablePlanning *planning)
{
	const TkDefinition *existing = planning->pipeline->existing;
	Privileged	saved;
	List	   *sent;
	ListCell   *lc;

	tk_begin_privileged(&saved);
	planning->members = tk_published_oids(existing);
	sent = tk_find_sent_tables(existing, planning->members);
	tk_end_privileged(&saved);
	foreach(lc, sent)
	{
		const TkSentTable *each = (const TkSentTable *) lfirst(lc);
		Candidate  *table = make_candidate(planning, each->relid, REASON_SENT);

		table->entry = each->entry;
		planning->candidates = lappend(planning->candidates, table);
		planning->entries = lappend(planning->entries, unconstify(TkTableEntry *, table->entry));
	}
}

/* Adds those of the tables that aren't candidates yet. */
static void
add_members(TablePlanning *planning, const List *relids, Reason reason)
{
	List	   *added = tk_oids_not_in_set(relids, planning->members);

	add_candidates(planning, added, reason);
	planning->members = tk_make_oid_set(list_concat(planning->members, added));
}

static bool
check_choice_has_table(void *arg)
{
	Candidate  *table = (Candidate *) arg;
	const TkPlannedPipeline *pipeline = table->planning->pipeline;

	table->adds = tk_choice_adds_table(&pipeline->d, table->planning->members, table->relid,
									   tk_chosen_options(pipeline->choices, table->relid));
	return true;
}

static void
add_chosen_tables(TablePlanning *planning)
{
	List	   *named = NIL;
	List	   *masked = NIL;
	ListCell   *lc;

	foreach(lc, planning->pipeline->choices)
	{
		Candidate  *table = make_candidate(planning, ((const TkTableChoice *) lfirst(lc))->relid, REASON_NAMED);

		if (!passes(table, check_choice_has_table))
			continue;
		if (table->adds)
			named = lappend_oid(named, table->relid);
		else
			masked = lappend_oid(masked, table->relid);
	}
	add_members(planning, named, REASON_NAMED);
	add_members(planning, masked, REASON_MASKED);
}

static void
find_candidates(TablePlanning *planning, const List *given)
{
	const TkPlannedPipeline *pipeline = planning->pipeline;

	if (pipeline->keeps_tables)
		add_sent_tables(planning);
	add_members(planning, given, REASON_NAMED);
	if (!pipeline->keeps_tables && pipeline->d.publication != NULL)
		add_members(planning, tk_published_oids(&pipeline->d), REASON_PUBLISHED);
	add_chosen_tables(planning);

	/* create_pipeline() has stored the options of all these tables when it comes to the patterns. */
	tk_assume_tables(planning->entries);
	add_members(planning, tk_tables_wanted_by_patterns(&pipeline->d), REASON_MATCHED);
	tk_assume_tables(planning->entries);
}

/* ----------------------------------------------------------------
 * Topics
 * ----------------------------------------------------------------
 */

/* Names that differ only in "." and "_" are the same key, as they are for Kafka. */
static uint32
hash_topic(const void *key, Size size)
{
	uint32		hash = 0;

	for (const char *c = (const char *) key; *c != '\0'; c++)
		hash = hash_combine(hash, *c == '.' ? '_' : (unsigned char) *c);
	return murmurhash32(hash);
}

static int
match_topics(const void *a, const void *b, Size size)
{
	return tk_compare_topics((const char *) a, (const char *) b);
}

static HTAB *
create_topic_table(void)
{
	HASHCTL		control = {
		.keysize = TK_TOPIC_MAX + 1,.entrysize = sizeof(TkPlannedTopic),.hash = hash_topic,.match = match_topics,
		.hcxt = CurrentMemoryContext
	};

	return hash_create("transactional_kafka planned topics", 64, &control,
					   HASH_ELEM | HASH_FUNCTION | HASH_COMPARE | HASH_CONTEXT);
}

/* object: the table whose errors count; InvalidOid: all */
static void
check_topics_of(const TkDefinition *d, List *entries, Oid object)
{
	List	   *relids = NIL;
	ListCell   *lc;

	list_sort(entries, tk_compare_entries);
	foreach(lc, entries)
		relids = lappend_oid(relids, ((const TkTableEntry *) lfirst(lc))->relid);
	tk_check_topics_among(d, tk_name_tables(relids), entries, object);
}

/* A table may share its topic with all others if it may share it with the first one. */
static bool
check_topic(void *arg)
{
	Candidate  *table = (Candidate *) arg;
	TkPlannedPipeline *pipeline = table->planning->pipeline;
	const char *given = tk_given_topic(table->entry);
	char		name[TK_TOPIC_MAX + 1] = {0};
	List	   *entries = list_make1(unconstify(TkTableEntry *, table->entry));
	TkPlannedTopic *topic;

	strlcpy(name, given != NULL ? given : tk_topic_of_table(&pipeline->d, table->relid, table->entry), sizeof(name));
	topic = hash_search(table->planning->topics, name, HASH_FIND, NULL);
	if (topic != NULL)
		entries = lappend(entries, unconstify(TkTableEntry *, topic->first));
	check_topics_of(&pipeline->d, entries, table->relid);
	if (topic == NULL && name[0] != '\0')
	{
		topic = hash_search(table->planning->topics, name, HASH_ENTER, NULL);
		topic->first = table->entry;
		topic->exists = false;
		topic->partitions = 0;
		topic->settings = NULL;
		topic->cleanup = TK_CLEANUP_UNKNOWN;
		pipeline->topics = lappend(pipeline->topics, topic);
	}
	table->topic = topic;
	return true;
}

/* Any two tables of a topic may have the same key_field, and not only the first one and another. */
static bool
check_all_topics(void *arg)
{
	const TkPlannedPipeline *pipeline = (const TkPlannedPipeline *) arg;
	List	   *entries = NIL;
	ListCell   *lc;

	foreach(lc, pipeline->tables)
		entries = lappend(entries, unconstify(TkTableEntry *, ((const TkPlannedTable *) lfirst(lc))->sent->entry));
	check_topics_of(&pipeline->d, entries, InvalidOid);
	return true;
}

/* ----------------------------------------------------------------
 * Refusals
 * ----------------------------------------------------------------
 */

/* Does the table go to an ancestor's topic, as a partition that is named beside its root or by the option children? */
static bool
is_sent_as_ancestor(const Candidate *table)
{
	ListCell   *lc;

	foreach(lc, table->ancestors)
	{
		if (list_member_oid(table->planning->roots, lfirst_oid(lc)))
			return true;
	}
	return OidIsValid(tk_sending_parent(0, table->relid));
}

/* Of the caller's publication every table may be looked at. */
static bool
check_table(void *arg)
{
	Candidate  *table = (Candidate *) arg;
	const TkDefinition *d = &table->planning->pipeline->d;

	if (table->reason == REASON_NAMED)
		tk_check_table(d->name, table->relid);
	else if (table->reason == REASON_MATCHED || table->by_rule)
		tk_check_may_join(d, table->relid);
	if (table->reason != REASON_PUBLISHED || JB_ROOT_COUNT(table->entry->options) > 0)
		table->filter = tk_check_choice(d, table->relid, table->entry->options, table->by_rule);
	if (table->reason != REASON_MASKED && !is_sent_as_ancestor(table))
		tk_check_records_key(d, table->relid, table->entry);
	return true;
}

/* A migration may have changed the table's key, or added a partition with another one. */
static bool
check_sent_table(void *arg)
{
	const Candidate *table = (const Candidate *) arg;

	tk_check_key_field(table->planning->pipeline->existing, table->relid, table->entry);
	return true;
}

static void
report_unsent(const TkPlannedPipeline *pipeline, const TkWarning *warning)
{
	TkReportRow *row = tk_report_row(pipeline->report, name_item(warning->table), TK_CHECK_WARNING, warning->reason,
									 warning->hint);

	row->kind = tk_warning_name(warning->kind);
}

/* The kind of the row of a derived table that no pattern sends (membership/held_back.c) */
#define HELD_BACK "held_back"

/* Reports a table that is held back, with the state "ok".  Returns true. */
static bool
report_held_back(const TkPlannedPipeline *pipeline, const TkWarning *warning)
{
	tk_report_row(pipeline->report, name_item(warning->table), TK_CHECK_OK, warning->reason,
				  warning->hint)->kind = HELD_BACK;
	return true;
}

static const TkDefinition *
find_definition(const Candidate *table)
{
	const TkPlannedPipeline *pipeline = table->planning->pipeline;

	return table->reason == REASON_SENT ? pipeline->existing : &pipeline->d;
}

static void
accept_table(const Candidate *table)
{
	TkPlannedPipeline *pipeline = table->planning->pipeline;
	TkPlannedTable *planned = palloc(sizeof(TkPlannedTable));

	planned->sent = tk_make_sent_table(find_definition(table), table->relid, table->entry);
	planned->sent->planned_filter = table->filter;
	planned->sent->planned_by_pattern = table->reason == REASON_MATCHED;
	planned->topic = table->topic;
	planned->row = tk_report_row(pipeline->report, table->item, TK_CHECK_OK,
								 table->reason == REASON_SENT ? "it is published" : "it can be published", NULL);
	pipeline->tables = lappend(pipeline->tables, planned);
	if (get_rel_relkind(table->relid) == RELKIND_PARTITIONED_TABLE)
		table->planning->roots = lappend_oid(table->planning->roots, table->relid);
}

/*
 * Returns whether the pipeline holds back a table that its patterns want.  With a dismissed warning, as a
 * detached partition has, the row is only advice.
 */
static bool
report_if_held_back(const Candidate *table)
{
	const TkPlannedPipeline *pipeline = table->planning->pipeline;
	const TkDefinition *d = pipeline->keeps_tables ? pipeline->existing : &pipeline->d;
	TkWarning	warning = {.kind = TK_WARNING_NOT_SENT,.table = table->relid};
	Privileged	saved;
	bool		held;
	List	   *stored;

	if (!pipeline->keeps_tables &&
		(table->reason == REASON_MATCHED ||
		 (table->reason == REASON_PUBLISHED && JB_ROOT_COUNT(tk_chosen_options(pipeline->choices, table->relid)) == 0)) &&
		(tk_has_hidden_rows(&pipeline->d, table->relid, &warning) ||
		 tk_is_excluded_with_root(&pipeline->d, table->relid, &warning)))
		return report_held_back(pipeline, &warning);
	if (table->reason == REASON_MATCHED && !tk_has_hidden_rows(d, table->relid, NULL) &&
		tk_is_scratch_table(d, table->relid, &warning))
		return report_held_back(pipeline, &warning);
	if (table->reason != REASON_MATCHED || !pipeline->keeps_tables)
		return false;
	tk_begin_privileged(&saved);
	held = tk_is_held_back(pipeline->existing, table->relid, &warning);
	stored = held ? tk_list_warnings(pipeline->existing, "table", table->relid, TK_WARNING_BIT(warning.kind)) : NIL;
	tk_end_privileged(&saved);
	if (stored != NIL && DatumGetBool(tk_get_value(linitial(stored), "dismissed")))
		(void) tk_report_row(pipeline->report, name_item(table->relid), TK_CHECK_OK, warning.reason, warning.hint);
	else if (held)
		report_unsent(pipeline, &warning);
	if (held && tk_has_hidden_rows(d, table->relid, NULL))
		((TkReportRow *) llast(pipeline->report->rows))->kind = HELD_BACK;
	return held;
}

/* Even a table that only matches a pattern makes create_pipeline() fail if it can't have its topic. */
static void
judge_candidate(Candidate *table)
{
	TkPlannedPipeline *pipeline = table->planning->pipeline;
	bool		passed_over = is_sent_as_ancestor(table);
	const ErrorData *refusal;

	if (report_if_held_back(table))
		return;
	if (!passed_over || table->reason == REASON_NAMED)
		tk_plan_identities(pipeline->report, find_definition(table), table->entry, table->reason == REASON_NAMED);
	refusal = tk_try_subtransaction(table->reason == REASON_SENT ? check_sent_table : check_table, table);
	if (refusal != NULL && (table->reason == REASON_MATCHED || table->by_rule))
	{
		const char *because = table->reason == REASON_MATCHED ? TK_BY_PATTERN : TK_BY_PUBLICATION;
		TkWarning	warning = tk_make_refusal_warning(&pipeline->d, table->relid, because, refusal);

		report_unsent(pipeline, &warning);
		return;
	}
	(void) tk_report_error(pipeline->report, table->item, refusal);
	if (passed_over)
		pipeline->passed_over = lappend_oid(pipeline->passed_over, table->relid);
	else if (table->reason != REASON_MASKED && passes(table, check_topic) && refusal == NULL)
		accept_table(table);
}

/* Keeps the order of the candidates, but judges a partition after those of its ancestors that are candidates too. */
static void
judge_candidates(const TablePlanning *planning)
{
	int			left = list_length(planning->candidates);
	ListCell   *lc;

	for (int level = 0; left > 0; level++)
	{
		foreach(lc, planning->candidates)
		{
			Candidate  *table = (Candidate *) lfirst(lc);

			CHECK_FOR_INTERRUPTS();
			if (list_length(tk_oids_in_set(table->ancestors, planning->members)) != level)
				continue;
			judge_candidate(table);
			left--;
		}
	}
}

static void
report_missed_tables(const TablePlanning *planning)
{
	const TkPlannedPipeline *pipeline = planning->pipeline;
	ListCell   *lc;

	foreach(lc, tk_oids_not_in_set(tk_list_missed_tables(&pipeline->d), planning->members))
	{
		TkWarning	warning = tk_make_missed_warning(&pipeline->d, lfirst_oid(lc));

		report_unsent(pipeline, &warning);
	}
}

/* ----------------------------------------------------------------
 * Warnings
 * ----------------------------------------------------------------
 */

void
tk_report_table_warning(const TkPlannedPipeline *pipeline, const TkPlannedTable *table, const char *kind,
						const char *found, const char *hint)
{
	TkReportRow warning = {table->row->item, TK_CHECK_WARNING, found, hint, kind};

	if (strcmp(table->row->state, TK_CHECK_OK) == 0)
		*table->row = warning;
	else
		tk_report_row(pipeline->report, warning.item, warning.state, found, hint)->kind = kind;
}

/* If an existing pipeline's own publications make writes fail, report_findings() says so. */
static void
report_refused_writes(const TkPlannedPipeline *pipeline, const TkPlannedTable *table)
{
	const TkDefinition *d = table->sent->d;
	int			operations = d->publication != NULL ? tk_operations_of_publication(d) : table->sent->operations;
	const TkMembership *membership;
	ListCell   *lc;

	if ((d->publication == NULL && d->pipeline_id != 0) || (operations & TK_OPS_WITH_OLD_ROW) == 0)
		return;
	membership = tk_find_membership(table->sent);
	foreach(lc, tk_leaves_of(table->sent->relid))
	{
		Oid			leaf = lfirst_oid(lc);
		const char *name;
		const char *cause;
		const char *hint;
		const char *for_generated;

		if (!tk_is_logged_table(leaf) || tk_has_fitting_identity(membership, leaf) || tk_is_withheld(table->sent, leaf))
			continue;
		name = tk_qualified_name(leaf);
		cause = OidIsValid(tk_without_replica_identity(leaf)) ? "has no replica identity" :
			"has a replica identity that doesn't fit its column list or row filter";
		hint = membership->columns == NIL ? psprintf("%s;", tk_propose_first_identity(leaf)) :
			psprintf("Choose a unique index that has only listed columns, and all that select rows: "
					 "ALTER TABLE %s REPLICA IDENTITY USING INDEX <index>;", name);
		if ((for_generated = tk_propose_for_generated(table->sent, membership, leaf)) != NULL)
		{
			cause = "has a replica identity that " TK_GENERATED_MISFIT;
			hint = for_generated;
		}
		tk_report_table_warning(pipeline, table, "refused_writes",
								psprintf("%s %s, so PostgreSQL refuses its UPDATEs and DELETEs while it publishes them",
										 name, cause), tk_direct_hint_to_source(leaf, hint));
		return;
	}
}

/* Adds what kafka.warnings would show of the table.  problems: of TkSubscriptionProblem. */
static void
report_findings(const TkPlannedPipeline *pipeline, const TkPlannedTable *table, const TkSubscriptionProblem *problem)
{
	const TkTableEntry *entry = table->sent->entry;
	const char *generated = tk_list_uncopied_columns(entry->relid);
	const ListCell *lc;

	if (generated != NULL)
		(void) tk_report_row(pipeline->report, "generated columns", TK_CHECK_OK,
							 psprintf("the relay does not copy these columns of table %s: %s",
									  tk_qualified_name(entry->relid), generated), TK_GENERATED_HINT);
	foreach(lc, tk_list_findings(table->sent))
	{
		const TkWarning *finding = (const TkWarning *) lfirst(lc);

		tk_report_table_warning(pipeline, table, tk_warning_name(finding->kind), finding->reason, finding->hint);
	}
	if (problem != NULL && (entry->ignored_warnings & TK_WARNING_BIT(problem->kind)) == 0 &&
		tk_problem_concerns(problem, tk_sent_leaves_of(&pipeline->d, entry->relid)))
		tk_report_table_warning(pipeline, table, tk_warning_name(problem->kind), problem->reason, problem->hint);
}

/* A parent's review depends on which of its children are sent, so it comes when all tables are judged. */
static void
review_tables(const TkPlannedPipeline *pipeline)
{
	List	   *relids = NIL;
	const TkSubscriptionProblem *problem;
	Privileged	saved;
	ListCell   *lc;

	tk_begin_privileged(&saved);
	problem = tk_find_subscription_problem();
	tk_end_privileged(&saved);
	foreach(lc, pipeline->tables)
		relids = lappend_oid(relids, ((const TkPlannedTable *) lfirst(lc))->sent->relid);
	relids = tk_make_oid_set(list_concat(relids, pipeline->passed_over));
	foreach(lc, pipeline->tables)
	{
		const TkPlannedTable *table = (const TkPlannedTable *) lfirst(lc);

		CHECK_FOR_INTERRUPTS();
		table->sent->planned = relids;
		report_refused_writes(pipeline, table);
		report_findings(pipeline, table, problem);
	}
}

void
tk_forget_assumptions(void)
{
	tk_assume_tables(NIL);
	tk_forget_assumed_identities();
}

void
tk_plan_tables(TkPlannedPipeline *pipeline, const List *given)
{
	TablePlanning planning = {.pipeline = pipeline,.topics = create_topic_table()};

	find_candidates(&planning, given);
	judge_candidates(&planning);
	if (tk_has_key_fields(pipeline->d.routing.naming.rules))
		(void) tk_report_error(pipeline->report, "options", tk_try_subtransaction(check_all_topics, pipeline));
	report_missed_tables(&planning);
	review_tables(pipeline);
}
