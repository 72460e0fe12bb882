/*
 * idle_options.c
 *	  Tells kafka.check() which options can have no effect as things stand.  Other calls warn of those they give.
 *
 * Such an option isn't refused, because a later table or option may give it one.  But usually the user expects
 * something that won't happen.  Options that never go together are refused instead (options/options.c).
 *
 * There is no rule for the options that wait for an event, such as follow and ignore_warnings, or that choose the form
 * of a type: a pipeline has them so that it is ready.
 */
#include "postgres.h"

#include "catalog/pg_class.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "base/pg_compat.h"
#include "base/process.h"
#include "base/subtransaction.h"
#include "check/advice.h"
#include "check/idle_options.h"
#include "check/pattern_review.h"
#include "check/planned_records.h"
#include "masks/table_rules.h"
#include "membership/arguments.h"
#include "options/option_values.h"
#include "own_catalog/members.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "own_catalog/relay_copies.h"
#include "publishing/publications.h"
#include "publishing/wanted.h"
#include "tables/children.h"
#include "tables/column_masks.h"
#include "tables/hypertables.h"
#include "tables/identity.h"
#include "tables/leaves.h"
#include "tables/sending.h"
#include "tables/table_key.h"
#include "tables/table_topic.h"
#include "topics/cluster.h"
#include "topics/compaction.h"
#include "warnings/proposals.h"

/* The options of a call, and those that the pipeline has had before it */
typedef struct CallReview
{
	TkPlannedPipeline pipeline;
	const TkPipelineOptions *applied;
	bool		is_creation;
} CallReview;

static const TkPipelineOptions no_options = {0};

/* What a rule looks at */
typedef struct OptionUse
{
	const TkPlannedPipeline *pipeline;
	const TkPipelineOptions *options;
	const TkSentTable *table;	/* NULL for an option of the pipeline */
} OptionUse;

/* Only the first rule of an option that applies gives a row. */
typedef struct IdleRule
{
	const char *option;
	const char *because;
	bool		(*applies) (const OptionUse *use);	/* NULL: it applies if no table passes "needs" */
	bool		(*needs) (const TkSentTable *table);
	const char *(*propose) (const OptionUse *use);	/* NULL, or it returns NULL: the hint takes the option out */
} IdleRule;

/* ----------------------------------------------------------------
 * What an option needs of some table
 * ----------------------------------------------------------------
 */

static bool
is_full(Relation relation)
{
	return relation->rd_rel->relkind == RELKIND_RELATION && tk_identity_kind(relation) == REPLICA_IDENTITY_FULL;
}

static bool
has_stored_column(Relation relation)
{
	return RelationGetDescr(relation)->constr != NULL && RelationGetDescr(relation)->constr->has_generated_stored;
}

static bool
sends_changes(const TkSentTable *table)
{
	return !table->entry->outbox;
}

static bool
sends_updates(const TkSentTable *table)
{
	return (table->operations & TK_OP_UPDATE) != 0;
}

/* An UPDATE of a key is sent with a delete of the old one. */
static bool
sends_old_rows(const TkSentTable *table)
{
	return (table->operations & TK_OPS_WITH_OLD_ROW) != 0;
}

static bool
sends_whole_old_rows(const TkSentTable *table)
{
	ListCell   *lc;

	if (!sends_updates(table))
		return false;
	foreach(lc, tk_tables_below(list_make1_oid(table->relid)))
	{
		if (tk_sends_rows_of(table, lfirst_oid(lc)) && tk_test_relation(lfirst_oid(lc), is_full))
			return true;
	}
	return false;
}

static bool
has_generated_columns(const TkSentTable *table)
{
	return tk_test_relation(table->relid, has_stored_column);
}

/* The value "root" is the default, which is not expected to do anything. */
static bool
takes_partitions(const TkSentTable *table)
{
	return !table->d->routing.leaves || get_rel_relispartition(table->relid);
}

static bool
takes_operations(const TkSentTable *table)
{
	return table->entry->operations == 0;
}

/* Fields that the envelope adds can be renamed too. */
static bool
takes_renames(const TkSentTable *table)
{
	const TkPipelineOptions *options = table->options;
	bool		found = options->layout.fields.n > 0 || options->layout.deletes == TK_DELETES_REWRITE;

	for (int i = 0; i < options->renames.n; i++)
	{
		const char *column = tk_shown(options->renames.items[i].from);

		found |= strlen(column) < NAMEDATALEN && get_attnum(table->relid, column) > 0;
	}
	return found && sends_changes(table) && table->entry->renames.n == 0;
}

/* The rules also apply to the topics of transaction_metadata and messages. */
static bool
takes_topic_rules(const TkSentTable *table)
{
	TkDefinition plain = *table->d;
	const TkTopicName *name = tk_names_of_table(table->d, table->relid, table->entry);

	plain.routing.naming.rules = NIL;
	return table->options->transaction_metadata || table->options->messages != NIL || name->key_tag.field != NULL ||
		strcmp(name->topic, tk_topic_of_table(&plain, table->relid, table->entry)) != 0;
}

/* ----------------------------------------------------------------
 * What keeps an option idle
 * ----------------------------------------------------------------
 */

static bool
has_no_registry(const OptionUse *use)
{
	return use->options->format == TK_FORMAT_JSON;
}

static bool
has_no_schemas(const OptionUse *use)
{
	return has_no_registry(use) && !use->options->schemas && !use->options->layout.key_schemas;
}

static bool
is_not_protobuf(const OptionUse *use)
{
	return use->options->format != TK_FORMAT_PROTOBUF;
}

static bool
has_no_parameters(const OptionUse *use)
{
	return has_no_schemas(use) || (!is_not_protobuf(use) && !use->options->layout.key_schemas);
}

static bool
has_no_delete_records(const OptionUse *use)
{
	const TkPipelineOptions *options = use->options;

	if (options->envelope == &tk_encoder_unwrapped)
		return options->layout.deletes != TK_DELETES_REWRITE;
	return options->envelope == &tk_encoder_plain || options->layout.deletes == TK_DELETES_DROP;
}

static bool
creates_no_topics(const OptionUse *use)
{
	return !use->options->create_topics;
}

static bool
is_aborted_earlier(const OptionUse *use)
{
	return use->options->transaction_timeout < use->options->checkpoint_timeout;
}

static int
find_operations(const OptionUse *use)
{
	return use->table != NULL ? use->table->entry->operations : use->options->operations;
}

static bool
exceeds_publication(const OptionUse *use)
{
	return (find_operations(use) & ~tk_operations_of_publication(&use->pipeline->d)) != 0;
}

static bool
has_no_truncate_record(const OptionUse *use)
{
	return (find_operations(use) & TK_OP_TRUNCATE) != 0 && use->options->envelope == &tk_encoder_unwrapped;
}

/* Returns the tables (TkSentTable) whose TRUNCATE this option asks for in vain.  A dead letter would tell of it. */
static List *
list_compacted_tables(const OptionUse *use)
{
	List	   *tables = NIL;
	ListCell   *lc;

	if ((find_operations(use) & TK_OP_TRUNCATE) == 0 || use->options->undeliverable == TK_UNDELIVERABLE_DEAD_LETTER)
		return NIL;
	foreach(lc, use->pipeline->tables)
	{
		const TkPlannedTable *table = (const TkPlannedTable *) lfirst(lc);

		if ((use->table != NULL ? table->sent == use->table : takes_operations(table->sent)) &&
			tk_has_compacted_topic(table))
			tables = lappend(tables, table->sent);
	}
	return tables;
}

/* Does a compacted topic keep out a TRUNCATE? */
static bool
truncates_compacted(const OptionUse *use)
{
	return list_compacted_tables(use) != NIL;
}

static bool
deletes_no_keys(const OptionUse *use)
{
	return use->options->auto_repair != TK_AUTO_REPAIR_ALL;
}

static bool
resends_nothing(const OptionUse *use)
{
	return use->options->auto_repair == TK_AUTO_REPAIR_OFF && !use->options->snapshot;
}

static bool
has_no_children(const OptionUse *use)
{
	return list_length(tk_tables_below(list_make1_oid(use->table->relid))) == 1 &&
		!tk_test_relation(use->table->relid, tk_is_hypertable);
}

static bool
masks_only_unsent_columns(const OptionUse *use)
{
	const TkTableEntry *entry = use->table->entry;
	ListCell   *lc;

	foreach(lc, entry->masks)
	{
		if (tk_has_column(entry->columns, tk_shown(((const TkMask *) lfirst(lc))->column)) != entry->except)
			return false;
	}
	return entry->columns != NIL && entry->masks != NIL;
}

/* Returns a table whose topic exists without compaction, although the option topic_config asks for that. */
static const TkPlannedTable *
find_uncompacted_table(const OptionUse *use)
{
	ListCell   *lc;

	foreach(lc, use->pipeline->tables)
	{
		const TkPlannedTable *table = (const TkPlannedTable *) lfirst(lc);

		if (table->topic != NULL && table->topic->exists && table->topic->cleanup == TK_CLEANUP_DELETE &&
			tk_asks_for_compaction(table->sent) && sends_changes(table->sent) && !tk_lacks_key(table->sent))
			return table;
	}
	return NULL;
}

static bool
has_uncompacted_topic(const OptionUse *use)
{
	return find_uncompacted_table(use) != NULL;
}

/* ----------------------------------------------------------------
 * Hints
 * ----------------------------------------------------------------
 */

static const char *
propose_value(const OptionUse *use, const char *option, const char *value)
{
	return tk_propose_option(use->pipeline, use->table != NULL ? use->table->relid : InvalidOid, option, value);
}

static bool
has_column_list(Oid relid)
{
	ListCell   *each;
	ListCell   *lc;

	foreach(each, tk_tables_above(list_make1_oid(relid)))
	{
		foreach(lc, tk_table_publications(lfirst_oid(each)))
		{
			if (tk_column_list(lfirst_oid(each), lfirst_oid(lc)) != NULL)
				return true;
		}
	}
	return false;
}

/* With a column list and REPLICA IDENTITY FULL, PostgreSQL would refuse the application's updates and deletes. */
static const char *
propose_full_identity(const OptionUse *use)
{
	ListCell   *each;
	ListCell   *lc;

	foreach(each, use->pipeline->tables)
	{
		const TkSentTable *table = ((const TkPlannedTable *) lfirst(each))->sent;

		if (!sends_updates(table) || (table->entry->columns != NIL && table->d->publication == NULL))
			continue;
		foreach(lc, tk_leaves_of(table->relid))
		{
			Oid			leaf = lfirst_oid(lc);
			const char *hint;

			if (has_column_list(leaf) || !tk_may_get_full_identity(leaf))
				continue;
			hint = psprintf("Do this for each table whose old and new rows are to be compared: "
							"ALTER TABLE %s REPLICA IDENTITY FULL;", tk_qualified_name(leaf));
			return tk_direct_hint_to_source(leaf, hint);
		}
	}
	return NULL;
}

static const char *
propose_auto_repair(const OptionUse *use)
{
	return tk_propose_option(use->pipeline, InvalidOid, "auto_repair", "\"all\"");
}

/* A mask that is taken off would not protect a column that is sent again later. */
static const char *
propose_sending(const OptionUse *use)
{
	return "If consumers are to get the masked values, let the option columns keep these columns.";
}

static const char *
propose_compaction(const OptionUse *use)
{
	return psprintf("kafka-configs.sh --bootstrap-server %s --alter --topic %s --add-config cleanup.policy=compact",
					tk_name_bootstrap_servers(use->pipeline->d.server), find_uncompacted_table(use)->topic->name);
}

/* No later call can reset the option partitions. */
static const char *
propose_root(const OptionUse *use)
{
	return "Create the pipeline without the option, unless partitions are to join it later.";
}

/* Names the tables with compacted topics.  A new topic isn't compacted by default if its table sends TRUNCATE. */
static const char *
propose_uncompacted_topic(const OptionUse *use)
{
	const List *tables = list_compacted_tables(use);
	List	   *names = NIL;

	for (int i = 0; i < list_length(tables); i++)
		names = lappend(names, tk_qualified_name(((const TkSentTable *) list_nth(tables, i))->relid));
	return psprintf("Use DELETE instead of TRUNCATE for %s. Or give each such table a topic that is not compacted. %s",
					tk_join_first_names(names),
					tk_propose_option(use->pipeline, ((const TkSentTable *) linitial(tables))->relid, "topic",
									  "\"<topic>\""));
}

static const char *
format_operations(int operations)
{
	StringInfoData text;

	initStringInfo(&text);
	for (int i = 0; i < TK_OPERATIONS; i++)
	{
		if ((operations & (1 << i)) != 0)
			appendStringInfo(&text, "%s\"%s\"", text.len > 0 ? ", " : "", tk_operation_names[i]);
	}
	return text.data;
}

/* More operations in the publication could make PostgreSQL refuse the application's writes. */
static const char *
propose_sent_operations(const OptionUse *use)
{
	int			sent = find_operations(use) & tk_operations_of_publication(&use->pipeline->d);

	if (has_no_truncate_record(use))
		sent &= ~TK_OP_TRUNCATE;
	if (sent == 0)
		return NULL;
	return propose_value(use, "operations", psprintf("[%s]", format_operations(sent)));
}

/* ----------------------------------------------------------------
 * The rules
 * ----------------------------------------------------------------
 */

#define NO_EFFECT(cause) "it has no effect, because " cause
#define NO_UPDATES NO_EFFECT("no updates are sent"),.needs = sends_updates
#define NO_OLD_ROWS NO_EFFECT("no updates and deletes are sent"),.needs = sends_old_rows
#define NO_WHOLE_OLD_ROWS \
	NO_EFFECT("no table whose updates are sent has REPLICA IDENTITY FULL"),.needs = sends_whole_old_rows, \
	.propose = propose_full_identity
#define ONLY_OUTBOXES NO_EFFECT("all tables are outboxes"),.needs = sends_changes
#define NO_REGISTRY NO_EFFECT("the format json uses no schema registry"),.applies = has_no_registry
#define NO_CREATION NO_EFFECT("the option create_topics is false"),.applies = creates_no_topics
#define ONLY_REBUILD \
	"only kafka.rebuild() applies it, because the option create_topics is false",.applies = creates_no_topics
#define COMPACTED \
	"TRUNCATE is not sent to a compacted topic, which takes no record without a key",.applies = truncates_compacted, \
	.propose = propose_uncompacted_topic
#define NOT_PUBLISHED \
	"some operations are not sent, because the publication lacks them",.applies = exceeds_publication, \
	.propose = propose_sent_operations
#define NO_TRUNCATE \
	"TRUNCATE is not sent, because the envelope unwrapped has no record for it",.applies = has_no_truncate_record, \
	.propose = propose_sent_operations

static const IdleRule pipeline_rules[] = {
	{"operations", NOT_PUBLISHED},
	{"operations", NO_TRUNCATE},
	{"operations", COMPACTED},
	{"operations", NO_EFFECT("each table has operations of its own"),.needs = takes_operations},
	{"skip_unchanged", NO_UPDATES},
	{"skip_unchanged", NO_WHOLE_OLD_ROWS},
	{"changed_header", NO_UPDATES},
	{"changed_header", NO_WHOLE_OLD_ROWS},
	{"unchanged_header", NO_UPDATES},
	{"unchanged_header", NO_WHOLE_OLD_ROWS},
	{"generated_columns", NO_EFFECT("no table has a stored generated column"),.needs = has_generated_columns},
	{"toast", NO_UPDATES},
	{"resend_shared_keys", NO_OLD_ROWS},
	{"resend_history", NO_EFFECT("auto_repair is off and snapshot is none"),.applies = resends_nothing},
	{"cut_large_values", ONLY_OUTBOXES},
	{"envelope", ONLY_OUTBOXES},
	{"deletes", NO_OLD_ROWS},
	{"tombstones", NO_EFFECT("deletes have no record of their own that a tombstone could follow"),
	.applies = has_no_delete_records},
	{"tombstones", NO_OLD_ROWS},
	{"set_replica_identity", NO_OLD_ROWS},
	{"default_key", ONLY_OUTBOXES},
	{"subject_strategy", NO_REGISTRY},
	{"register_schemas", NO_REGISTRY},
	{"confluent_decimal", NO_EFFECT("the format is not protobuf"),.applies = is_not_protobuf},
	{"schema_names", NO_EFFECT("records have no schemas"),.applies = has_no_schemas},
	{"column_types", NO_EFFECT("records have no schemas with parameters"),.applies = has_no_parameters},
	{"compact_topics", NO_CREATION},
	{"topic_replication_factor", NO_CREATION},
	{"topic_config", "a topic is not compacted, because it exists already",.applies = has_uncompacted_topic,
	.propose = propose_compaction},
	{"checkpoint_timeout", NO_EFFECT("Kafka aborts a checkpoint earlier, after transaction_timeout"),
	.applies = is_aborted_earlier},
	{0}
};

/* These options have names or patterns, which may be mistyped. */
static const IdleRule name_rules[] = {
	{"rename", NO_EFFECT("no table that takes it has such a column"),.needs = takes_renames},
	{"topic_rules", NO_EFFECT("no rule changes the topic of a table"),.needs = takes_topic_rules},
	{0}
};

/* The first option can't be changed afterwards.  A later call may give the others for a rebuild. */
static const IdleRule creation_rules[] = {
	{"partitions", NO_EFFECT("no table is a partition"),.needs = takes_partitions,.propose = propose_root},
	{"topic_partitions", ONLY_REBUILD},
	{"topic_config", ONLY_REBUILD},
	{0}
};

static const IdleRule table_rules[] = {
	{"operations", NOT_PUBLISHED},
	{"operations", NO_TRUNCATE},
	{"operations", COMPACTED},
	{"mask", NO_EFFECT("the option columns leaves these columns out"),.applies = masks_only_unsent_columns,
	.propose = propose_sending},
	{"children", NO_EFFECT("no table inherits from this one"),.applies = has_no_children},
	{"auto_delete", NO_EFFECT("the pipeline's option auto_repair is not \"all\""),.applies = deletes_no_keys,
	.propose = propose_auto_repair},
	{0}
};

/* Without tables nothing is known about those that will come. */
static bool
rule_applies(const IdleRule *rule, const OptionUse *use)
{
	ListCell   *lc;

	if (rule->applies != NULL)
		return rule->applies(use);
	foreach(lc, use->pipeline->tables)
	{
		if (rule->needs(((const TkPlannedTable *) lfirst(lc))->sent))
			return false;
	}
	return use->pipeline->tables != NIL;
}

/* An option that is switched off is not expected to do anything.  Those that are on by default do something then. */
static bool
asks_for_something(Jsonb *given, const char *option)
{
	static const char *const on_by_default[] = {"tombstones", "register_schemas", "resend_shared_keys"};
	const JsonbValue *value = tk_find_option(given, option);

	if (value == NULL || value->type != jbvBool || value->val.boolean)
		return value != NULL;
	for (int i = 0; i < (int) lengthof(on_by_default); i++)
	{
		if (strcmp(option, on_by_default[i]) == 0)
			return true;
	}
	return false;
}

static void
apply_rules(const IdleRule *rules, const OptionUse *use, Jsonb *given)
{
	const char *reported = "";

	for (const IdleRule *rule = rules; rule->option != NULL; rule++)
	{
		const char *hint;

		if (strcmp(rule->option, reported) == 0 || !asks_for_something(given, rule->option) || !rule_applies(rule, use))
			continue;
		reported = rule->option;
		hint = rule->propose != NULL ? rule->propose(use) : NULL;
		(void) tk_report_row(use->pipeline->report,
							 use->table == NULL ? psprintf("option %s", rule->option) :
							 psprintf("option %s of table %s", rule->option, tk_qualified_name(use->table->relid)),
							 TK_CHECK_OK, rule->because,
							 hint != NULL ? hint : propose_value(use, rule->option, "null"));
	}
}

/* ----------------------------------------------------------------
 * Patterns, and tables that are passed over
 * ----------------------------------------------------------------
 */

/*
 * Returns the numbers of those of these rules that are the first to match some column.  is_later: the columns are taken
 * for those of a later table in the same schema, whose name only a wildcard matches.
 */
static Bitmapset *
find_used_rules(const TkPlannedPipeline *pipeline, const List *rules, bool with_masks, bool is_later)
{
	Bitmapset  *used = NULL;
	ListCell   *each;
	ListCell   *lc;

	foreach(each, pipeline->tables)
	{
		const TkSentTable *table = ((const TkPlannedTable *) lfirst(each))->sent;
		TkMaskSources sources = {.d = table->d,.relid = table->relid,.rules = table->entry->outbox ? NIL : rules};

		sources.masks = with_masks ? table->entry->masks : NIL;
		sources.names = tk_list_ruled_names(tk_tables_above(list_make1_oid(table->relid)));
		foreach(lc, is_later ? sources.names : NIL)
		{
			TkRuledName *name = lfirst(lc);

			name->qualified = psprintf("%s.zq0_later_0qz", name->schema);
		}
		foreach(lc, tk_decide_masks(&sources, tk_list_columns(table->relid)))
			used = bms_add_member(used, ((const TkColumnMask *) lfirst(lc))->rule_number);
	}
	return used;
}

/*
 * A mistake in a rule's pattern or place sends a column that was to be hidden.  The rule ".*" is for future columns.  So
 * is a "none" that decides in later tables, as ".*[.]days" does behind "public[.]plans[.]days" with "omit".
 */
static void
advise_on_column_rules(const TkPlannedPipeline *pipeline, const TkPipelineOptions *applied)
{
	const List *rules = pipeline->options->column_rules;
	const Bitmapset *used = find_used_rules(pipeline, rules, true, false);

	for (int number = 1; number <= list_length(rules); number++)
	{
		TkColumnRule *rule = list_nth(rules, number - 1);

		if (!bms_is_member(number, used) && strcmp(rule->pattern, ".*") != 0 &&
			bms_is_member(1, find_used_rules(pipeline, list_make1(rule), false, false)) &&
			(rule->mask != NULL || !bms_is_member(number, find_used_rules(pipeline, rules, false, true))))
			(void) tk_report_row(pipeline->report, "option column_rules", TK_CHECK_OK,
								 psprintf("the pattern \"%s\" of rule %d matches only columns that have an earlier "
										  "rule or a mask", rule->pattern, number),
								 "Move the rule up, or take the masks off, unless it is for future columns.");
	}
	tk_review_column_rules(pipeline, applied);
}

/* Returns the change after which a sent table has the options of its rule.  It is empty if the table has them. */
static Jsonb *
find_unapplied_options(const TkDefinition *d, const TkTableEntry *entry)
{
	Jsonb	   *change = tk_add_ruled_options(d, entry->relid, tk_no_options());
	ListCell   *lc;

	if (tk_has_option(change, "mask"))
		change = tk_set_option(change, "mask",
							   tk_merge_options(tk_get_option(entry->options, "mask"), tk_get_option(change, "mask")));
	foreach(lc, tk_list_option_names(change))
	{
		if (tk_has_same_option(change, entry->options, lfirst(lc)))
			change = tk_remove_option(change, lfirst(lc));
	}
	return change;
}

static char *
propose_following(const TkDefinition *d, Oid relid, Jsonb *change)
{
	const char *missing = tk_find_missing_column(relid, tk_find_table_rule(d, relid)->options);

	if (missing != NULL)
		return psprintf("A rule applies only when a table joins, and this table lacks the rule's column \"%s\". "
						"If it needs other options, %s.", missing, tk_propose_table_options(d, relid, "<options>"));
	return psprintf("A rule applies only when a table joins. If the table is to follow it, %s.",
					tk_propose_table_options(d, relid, tk_format_options(change)));
}

/* A rule changes no table that is sent already, although its author may expect that. */
static void
advise_on_table_rules(const TkPlannedPipeline *pipeline, const TkPipelineOptions *applied)
{
	const TkDefinition *d = &pipeline->d;
	ListCell   *lc;

	foreach(lc, pipeline->tables)
	{
		const TkSentTable *table = ((const TkPlannedTable *) lfirst(lc))->sent;
		Jsonb	   *change = find_unapplied_options(d, table->entry);

		if (JB_ROOT_COUNT(change) > 0 && (pipeline->existing == NULL || tk_publishes_table(table->d, table->relid)))
			(void) tk_report_row(pipeline->report, "option table_rules", TK_CHECK_OK,
								 psprintf("the pattern \"%s\" matches table %s, which is sent with other options",
										  tk_find_table_rule(d, table->relid)->pattern, tk_qualified_name(table->relid)),
								 propose_following(d, table->relid, change));
	}
	tk_review_table_rules(pipeline, applied);
}

/* applied: as for tk_review_table_patterns() */
static void
advise_on_names(const TkPlannedPipeline *pipeline, const TkPipelineOptions *applied)
{
	OptionUse	use = {pipeline, pipeline->options, NULL};

	apply_rules(name_rules, &use, pipeline->given);
	tk_review_table_patterns(pipeline, applied);
	if (pipeline->options->column_rules != NIL && tk_has_option(pipeline->given, "column_rules"))
		advise_on_column_rules(pipeline, applied);
	if (pipeline->options->table_rules != NIL && tk_has_option(pipeline->given, "table_rules"))
		advise_on_table_rules(pipeline, applied);
}

static bool
has_hiding_patterns(Jsonb *given)
{
	return tk_has_option(given, "column_rules") || tk_has_option(given, "table_rules") || tk_has_option(given, "exclude");
}

/* The masks of a child hold for its parent too. */
static void
advise_on_children(const TkPlannedPipeline *pipeline)
{
	ListCell   *each;
	ListCell   *lc;

	foreach(each, pipeline->passed_over)
	{
		foreach(lc, tk_list_option_names(tk_chosen_options(pipeline->choices, lfirst_oid(each))))
		{
			if (strcmp(lfirst(lc), "mask") != 0)
				(void) tk_report_row(pipeline->report,
									 psprintf("option %s of table %s", (const char *) lfirst(lc),
											  tk_qualified_name(lfirst_oid(each))), TK_CHECK_OK,
									 NO_EFFECT("the table is sent as the one that it inherits from"),
									 "Give the option to that table.");
		}
	}
}

void
tk_advise_on_idle_options(const TkPlannedPipeline *pipeline)
{
	OptionUse	use = {pipeline, pipeline->options, NULL};
	Jsonb	   *chosen = pipeline->d.raw_options;
	ListCell   *lc;

	if (pipeline->existing != NULL && pipeline->existing->old_defaults != NULL)
		chosen = tk_merge_options(chosen, tk_make_resets(pipeline->existing->old_defaults));
	apply_rules(pipeline_rules, &use, chosen);
	if (pipeline->existing == NULL)
		apply_rules(creation_rules, &use, pipeline->d.raw_options);
	advise_on_names(pipeline, pipeline->is_heir ? pipeline->options :
					pipeline->existing == NULL && pipeline->d.name[0] != '\0' ? &no_options : NULL);
	foreach(lc, pipeline->tables)
	{
		use.table = ((const TkPlannedTable *) lfirst(lc))->sent;
		apply_rules(table_rules, &use, use.table->entry->options);
	}
	advise_on_children(pipeline);
}

/* ----------------------------------------------------------------
 * The options of a call
 * ----------------------------------------------------------------
 */

/* Has one of these rules an option that is given? */
static bool
has_given_rule(const IdleRule *rules, Jsonb *given)
{
	for (const IdleRule *rule = rules; rule->option != NULL; rule++)
	{
		if (asks_for_something(given, rule->option))
			return true;
	}
	return false;
}

/*
 * Returns the set of tables by which a call's options are judged.  A table that the patterns want may join only later,
 * as when it is busy.
 */
static List *
list_judged_tables(const TkPlannedPipeline *pipeline)
{
	const TkDefinition *d = pipeline->existing;
	List	   *relids = NIL;
	ListCell   *lc;

	if (has_hiding_patterns(pipeline->given) || has_given_rule(name_rules, pipeline->given) ||
		has_given_rule(pipeline_rules, pipeline->given) || has_given_rule(creation_rules, pipeline->given))
		return tk_make_oid_set(list_concat_copy(tk_published_oids(d), tk_tables_wanted_by_patterns(d)));
	foreach(lc, pipeline->choices)
		relids = lappend_oid(relids, ((const TkTableChoice *) lfirst(lc))->relid);
	return tk_published_among(d, tk_make_oid_set(relids));
}

/* Describes a table with its stored options, and with what Kafka has said about its topic. */
static TkPlannedTable *
plan_stored_table(const TkPlannedPipeline *pipeline, Oid relid)
{
	TkPlannedTable *table = palloc0(sizeof(TkPlannedTable));
	const char *name;
	ListCell   *lc;

	table->sent = tk_load_sent_table(pipeline->existing, relid);
	name = pipeline->topics != NIL ? tk_topic_of_table(pipeline->existing, relid, table->sent->entry) : "";
	foreach(lc, pipeline->topics)
	{
		if (strcmp(((const TkPlannedTopic *) lfirst(lc))->name, name) == 0)
			table->topic = lfirst(lc);
	}
	return table;
}

/* Applies the rules to the options that the call has given.  Returns false, which releases the locks that it takes. */
static bool
review_call(void *arg)
{
	CallReview *review = (CallReview *) arg;
	TkPlannedPipeline *pipeline = &review->pipeline;
	OptionUse	use = {pipeline, pipeline->options, NULL};
	ListCell   *lc;

	foreach(lc, list_judged_tables(pipeline))
		pipeline->tables = lappend(pipeline->tables, plan_stored_table(pipeline, lfirst_oid(lc)));
	advise_on_names(pipeline, review->applied);
	apply_rules(pipeline_rules, &use, pipeline->given);
	if (review->is_creation)
		apply_rules(creation_rules, &use, pipeline->given);
	foreach(lc, pipeline->tables)
	{
		use.table = ((const TkPlannedTable *) lfirst(lc))->sent;
		apply_rules(table_rules, &use, tk_chosen_options(pipeline->choices, use.table->relid));
	}
	foreach(lc, pipeline->choices)
	{
		Oid			relid = ((const TkTableChoice *) lfirst(lc))->relid;

		if (review->is_creation && OidIsValid(tk_sending_parent(pipeline->existing->pipeline_id, relid)))
			pipeline->passed_over = lappend_oid(pipeline->passed_over, relid);
	}
	advise_on_children(pipeline);
	return false;
}

/*
 * The tables aren't locked, so reading them can fail.  Advice must not make the call fail, but a pattern that can't be
 * judged does.
 */
void
tk_review_given_options(const TkDefinition *d, const TkCall *call, const TkPipelineOptions *before)
{
	TkCheckReport report = {NIL};
	CallReview	review = {.pipeline = {.report = &report,.d = *d,.options = tk_options_of(d),.existing = d}};
	ErrorData  *error;

	review.pipeline.given = tk_merge_options(tk_no_options(), call->given);
	review.pipeline.choices = call->choices;
	review.pipeline.topics = call->topics;
	review.applied = before != NULL ? before : &no_options;
	review.is_creation = before == NULL;
	error = tk_try_subtransaction(review_call, &review);
	if (error != NULL && tk_checks_patterns && has_hiding_patterns(review.pipeline.given))
		ReThrowError(error);
	tk_raise_pattern_rows(&report, "pipeline", d->name);
}
