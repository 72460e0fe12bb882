/*
 * planned_records.c
 *	  Tells kafka.check() which tables have records that can't be sent.
 *
 * create_pipeline() accepts these tables, and the worker stops at their first row (emit/row.c).  Only causes count that
 * hold for all rows of a table or partition, whatever their values are.  The encoder itself says whether a table fits
 * the options.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "base/process.h"
#include "base/subtransaction.h"
#include "check/advice.h"
#include "check/planned_records.h"
#include "check/planned_tables.h"
#include "membership/arguments.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "own_catalog/relay_copies.h"
#include "publishing/publications.h"
#include "publishing/shapes.h"
#include "records/envelope/encode_row.h"
#include "review/review.h"
#include "tables/field_names.h"
#include "tables/table_key.h"
#include "topics/compaction.h"

typedef struct RecordTrial
{
	const TkPlannedPipeline *pipeline;
	const TkPlannedTable *table;
	Oid			unlogging;		/* a leaf whose deletes have no key; invalid: there is none */
	const char *problem;		/* NULL: all its records can be sent */
	const char *hint;
	bool		lacks_key;
} RecordTrial;

/* The option topic_config doesn't apply to a topic that exists. */
bool
tk_has_compacted_topic(const TkPlannedTable *table)
{
	if (table->topic != NULL && table->topic->exists && table->topic->cleanup != TK_CLEANUP_UNKNOWN)
		return table->topic->cleanup == TK_CLEANUP_COMPACT;
	return !table->sent->entry->outbox && tk_is_known_as_compacted(table->sent);
}

/* Returns the columns that are the key of a leaf's records, in the database's encoding. */
static List *
find_key(const TkSentTable *table, Relation root, Relation leaf)
{
	List	   *chosen = tk_parse_table_options(table->entry->options, table->d->name)->keys;

	return chosen != NIL ? chosen : tk_leaf_key(root, leaf, table->operations, table->d->routing.primary_key);
}

/* A leaf whose replica identity doesn't fit its publication or the row filter has no deletes that could be sent. */
static bool
has_keyless_deletes(const TkSentTable *table, Relation leaf, const List *key)
{
	return (table->operations & TK_OP_DELETE) != 0 && table->options->layout.deletes != TK_DELETES_DROP &&
		tk_find_unlogged(leaf, key) != NULL && !tk_is_withheld(table, RelationGetRelid(leaf)) &&
		tk_logs_filtered_columns(table, leaf) &&
		tk_has_fitting_identity(tk_read_membership(table->d->publication_oid, table->relid), RelationGetRelid(leaf));
}

/* Adds the key as a List of String in UTF-8, unless it is there already. */
static List *
add_key(List *keys, const List *key)
{
	List	   *names = NIL;
	const ListCell *lc;

	foreach(lc, key)
		names = lappend(names, makeString(tk_to_utf8(lfirst(lc))));
	return list_append_unique(keys, names);
}

/* Partitions and children have keys of their own if their table has none.  Returns each key once. */
static List *
list_keys(RecordTrial *trial)
{
	const TkSentTable *table = trial->table->sent;
	Relation	root = RelationIdGetRelation(table->relid);
	List	   *keys = NIL;
	ListCell   *lc;

	if (!RelationIsValid(root))
		return NIL;
	foreach(lc, tk_tables_below(list_make1_oid(table->relid)))
	{
		Oid			member = lfirst_oid(lc);
		Relation	leaf = RelationIdGetRelation(member);

		if (!RelationIsValid(leaf))
			continue;
		if (leaf->rd_rel->relkind == RELKIND_RELATION && RelationIsPermanent(leaf) && tk_sends_rows_of(table, member))
		{
			List	   *key = find_key(table, root, leaf);

			keys = add_key(keys, key);
			if (has_keyless_deletes(table, leaf, key))
				trial->unlogging = member;
		}
		RelationClose(leaf);
	}
	if (keys == NIL)
		keys = add_key(NIL, find_key(table, root, root));
	RelationClose(root);
	return keys;
}

/* The catalog lacks the masks that the table's relatives are planned to get. */
static List *
list_masks(const RecordTrial *trial)
{
	const TkSentTable *table = trial->table->sent;
	List	   *own = list_make1_oid(table->relid);
	List	   *masks = list_copy(table->entry->masks);
	ListCell   *lc;

	if (trial->pipeline->choices == NIL)
		return masks;
	foreach(lc, tk_oids_not_in_set(tk_tables_above_and_below(own), own))
	{
		Jsonb	   *options = tk_chosen_options(trial->pipeline->choices, lfirst_oid(lc));

		if (tk_find_option(options, "mask") != NULL)
			masks = list_concat(masks, tk_make_table_entry(lfirst_oid(lc), options, table->d->name)->masks);
	}
	return masks;
}

static const char *
find_unusable_column(const TkRelation *shape, const List *key, const List *columns)
{
	const ListCell *lc;

	foreach(lc, key)
	{
		const char *name = strVal(lfirst(lc));
		const TkColumnMask *column = tk_column_by_name(columns, tk_from_utf8(name));
		bool		published = false;

		for (int i = 0; i < shape->ncolumns; i++)
			published |= strcmp(shape->columns[i].name, name) == 0 &&
				(shape->columns[i].mask == NULL || shape->columns[i].mask->kind != TK_MASK_OMIT);
		if (column->origin == TK_BY_MASK && tk_spoils_key(column->mask))
			return psprintf("its key column \"%s\" is masked, and not by a hash", tk_shown(name));
		if (!published)
			return psprintf("its key column \"%s\" is not among the published columns", tk_shown(name));
	}
	return NULL;
}

/* Notes it if the table's records can't have this key and the layout of the options. */
static void
try_key(RecordTrial *trial, const List *key, const List *masks)
{
	const TkSentTable *table = trial->table->sent;
	TkSentTable keyed = *table;
	TkTableEntry entry = *table->entry;
	TkRelation *shape;
	const TkRowPlan *plan;
	const List *columns;
	const ListCell *lc;

	entry.masks = unconstify(List *, masks);
	entry.settings.keyless = key == NIL;
	entry.settings.nkeys = 0;
	entry.settings.keys = palloc((list_length(key) + 1) * sizeof(char *));
	foreach(lc, key)
		entry.settings.keys[entry.settings.nkeys++] = strVal(lfirst(lc));
	keyed.entry = &entry;
	shape = tk_describe_shape(&keyed);
	if (shape == NULL)
		return;
	tk_describe_shape_key(&keyed, shape, NIL);
	columns = tk_find_column_masks(table->d, table->relid, &entry);
	if (shape->masked_key != NULL && tk_spares_hidden_key(tk_rules_of(table->d), columns))
		return;					/* the table gets the warning not_sent, and stops nothing */
	trial->problem = find_unusable_column(shape, key, columns);
	trial->hint = tk_propose_option(trial->pipeline, table->relid, "key", "[\"<column>\"]");
	if (trial->problem != NULL)
		return;
	if (tk_has_field_names(table->options->format))
		tk_set_field_names(table->d->pipeline_id, shape);
	plan = tk_plan_sent_shape(&keyed, shape);
	if (plan->misfit == NULL)
		return;
	trial->problem = psprintf("it does not fit the options: %s", tk_shown(plan->misfit));
	if (plan->key_plan == NULL || plan->key_plan->misfit != plan->misfit)
		trial->hint = tk_propose_option(trial->pipeline, table->relid, "rename", "{\"<column>\": \"<field>\"}");
}

static bool
try_records(void *arg)
{
	RecordTrial *trial = (RecordTrial *) arg;
	const TkSentTable *table = trial->table->sent;
	List	   *masks = list_masks(trial);
	ListCell   *lc;

	foreach(lc, list_keys(trial))
	{
		if (lfirst(lc) == NIL && tk_has_compacted_topic(trial->table))
		{
			trial->lacks_key = true;
			trial->problem = trial->table->topic->exists ? "it has no key, and its topic is compacted" :
				"it has no key, and the option topic_config asks for compaction";
			trial->hint = psprintf("A compacted topic takes no record without a key: "
								   "ALTER TABLE %s ADD PRIMARY KEY (<column>);", tk_qualified_name(table->relid));
			trial->hint = tk_direct_hint_to_source(table->relid, trial->hint);
			return true;
		}
		try_key(trial, lfirst(lc), masks);
		if (trial->problem != NULL)
			return true;
	}
	if (OidIsValid(trial->unlogging) && tk_has_compacted_topic(trial->table))
	{
		trial->lacks_key = true;
		trial->problem = psprintf("rows that are deleted from %s have no key, and its topic is compacted",
								  tk_qualified_name(trial->unlogging));
		trial->hint = psprintf("Choose a unique index that has all columns of the key: "
							   "ALTER TABLE %s REPLICA IDENTITY USING INDEX <index>;",
							   tk_qualified_name(trial->unlogging));
		trial->hint = tk_direct_hint_to_source(trial->unlogging, trial->hint);
	}
	return true;
}

/* Shapes and plans are large, and a pipeline may have thousands of tables.  Other rows report errors in options. */
static void
report_unsendable_rows(const TkPlannedPipeline *pipeline, const TkPlannedTable *table)
{
	MemoryContext work = AllocSetContextCreate(CurrentMemoryContext, "transactional_kafka planned records",
											   ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(work);
	RecordTrial trial = {.pipeline = pipeline,.table = table};
	const char *consequence = pipeline->options->undeliverable == TK_UNDELIVERABLE_DEAD_LETTER ?
	"Each such row becomes a dead letter." : "The first such row stops the pipeline.";

	(void) tk_try_subtransaction(try_records, &trial);
	MemoryContextSwitchTo(caller);
	if (trial.lacks_key && table->topic->exists)
		consequence = tk_describe_keyless_rows(table->sent);
	if (trial.problem != NULL)
		tk_report_table_warning(pipeline, table, "unsendable_rows",
								psprintf("%s. %s", trial.problem, consequence), pstrdup(trial.hint));
	MemoryContextDelete(work);
}

void
tk_plan_records_of_tables(const TkPlannedPipeline *pipeline)
{
	List	   *spread = NIL;
	ListCell   *lc;

	foreach(lc, pipeline->tables)
	{
		const TkPlannedTable *table = (const TkPlannedTable *) lfirst(lc);

		CHECK_FOR_INTERRUPTS();
		if (table->sent->entry->outbox)
			continue;
		report_unsendable_rows(pipeline, table);
		if ((table->sent->operations & TK_OP_TRUNCATE) != 0 && tk_has_compacted_topic(table))
			tk_report_table_warning(pipeline, table, "unsendable_truncate",
									"its TRUNCATEs can't be sent, "
									"because a compacted topic takes no record without a key",
									psprintf("Use DELETE FROM %s instead.", tk_qualified_name(table->sent->relid)));
		else if ((table->sent->operations & TK_OP_TRUNCATE) != 0 && table->topic != NULL &&
				 table->topic->partitions > 1 && pipeline->options->envelope != &tk_encoder_unwrapped)
			spread = lappend(spread, tk_qualified_name(table->sent->relid));
	}
	if (spread != NIL)
		(void) tk_report_row(pipeline->report, "TRUNCATE", TK_CHECK_OK,
							 psprintf("a TRUNCATE reaches only one partition of a topic, and the topics of these "
									  "tables have several: %s", tk_join_first_names(spread)),
							 "Use DELETE instead. Or take \"truncate\" out of the option operations. With the "
							 "default \"auto_repair\": \"all\" the pipeline then sends a delete for each key.");
}
