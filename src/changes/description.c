/*
 * description.c
 *	  What a pipeline makes of a table's rows, and how two such descriptions differ.
 *
 *	SELECT kafka.alter_pipeline('shop', '{"bigints": "string"}');		-- TK_ASPECT_OPTIONS
 *	ALTER TABLE orders ALTER id TYPE bigint;							-- TK_ASPECT_COLUMNS
 *	ALTER TABLE orders DETACH PARTITION orders_2025;					-- TK_ASPECT_PRESENCE
 *
 * A description is of the records, not of the options or the command.  So the first statement makes no difference for a
 * table without a bigint column, and gives it no warning.
 *
 * The names of fields are compared by moved_fields.c, which also knows what earlier commands have done to them.
 */
#include "postgres.h"

#include "catalog/pg_class.h"
#include "storage/lmgr.h"
#include "storage/sinval.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "base/pg_compat.h"
#include "changes/changed_keys.h"
#include "changes/description.h"
#include "changes/digests.h"
#include "changes/moved_rows.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "publishing/shapes.h"
#include "records/envelope/encode_row.h"
#include "records/schema/evolution.h"
#include "records/value/mask.h"
#include "tables/children.h"
#include "tables/column_masks.h"
#include "tables/field_names.h"
#include "tables/former_fields.h"
#include "tables/table_topic.h"
#include "tables/types.h"
#include "warnings/proposals.h"

static bool
is_hashed(const TkColumn *column)
{
	return column->mask != NULL && column->mask->kind == TK_MASK_HASH;
}

static bool
has_hidden_key(const TkSentTable *table, const TkRelation *shape)
{
	return shape->masked_key != NULL &&
		tk_spares_hidden_key(tk_rules_of(table->d), tk_find_column_masks(table->d, table->relid, table->entry));
}

static uint64
digest_unmasked(const TkSentTable *table)
{
	TkMaskSources sources = {.d = table->d,.relid = table->relid,.listing = table->entry};
	TkRelation *shape = tk_describe_masked_shape(table, tk_decide_masks(&sources, tk_list_columns(table->relid)));

	return shape != NULL ? tk_digest_planned_values(table, shape) : 0;
}

static void
describe_fields(TkDescription *description, const TkRelation *shape)
{
	for (int i = 0; i < shape->ncolumns; i++)
	{
		const TkColumn *column = &shape->columns[i];
		const TkMask *mask = column->mask;

		if (!tk_has_field(description->table, column))
			continue;
		description->sent = bms_add_member(description->sent, column->number);
		if (mask == NULL)
			continue;
		tk_digest_number(&description->masks, (uint64) column->number);
		tk_digest_number(&description->masks, (uint64) mask->kind);
		tk_digest_number(&description->masks, (uint64) mask->length);
		tk_digest_text(&description->masks, mask->kind == TK_MASK_REPLACE ? mask->text : NULL);
	}
}

/* Fills in the digests of keys, values and masks.  Returns whether any column is masked by a hash. */
static bool
describe_records(TkDescription *description, TkRelation *shape)
{
	const TkSentTable *table = description->table;
	const TkTopicName *name = tk_names_of_table(table->d, table->relid, table->entry);
	bool		hashed = false;

	describe_fields(description, shape);
	description->values = tk_digest_planned_values(table, shape);
	description->unmasked_values = shape->masked ? digest_unmasked(table) : description->values;
	tk_describe_shape_key(table, shape, NIL);
	description->hidden_key = has_hidden_key(table, shape);
	shape->schema_prefix = name->schemas;
	shape->key_tag = name->key_tag;
	description->key = tk_digest_planned_key(table, shape);
	for (int i = 0; i < shape->nkeys; i++)
		description->hashed_key |= is_hashed(&shape->columns[shape->keys[i]]);
	for (int i = 0; i < shape->ncolumns; i++)
		hashed |= is_hashed(&shape->columns[i]);
	return hashed;
}

/* Returns NULL for a filter that all rows pass.  stringToNode() drops the locations, so spelling doesn't count. */
static Node *
read_filter(const char *tree)
{
	Node	   *filter = tree != NULL ? stringToNode(tree) : NULL;
	const		Const *constant = filter != NULL && IsA(filter, Const) ? (const Const *) filter : NULL;

	return constant != NULL && !constant->constisnull && DatumGetBool(constant->constvalue) ? NULL : filter;
}

/* The filters of a user's publication are compared by republished.c. */
static const char *
describe_filter(const TkSentTable *table)
{
	Node	   *filter;

	if (table->d->publication != NULL || table->entry->where == NULL)
		return NULL;
	filter = read_filter(tk_row_filter(table->relid, tk_publication_of_table(table->d, table->relid)));
	return filter != NULL ? nodeToString(filter) : NULL;
}

static void
digest_description(TkDescription *description)
{
	ListCell   *lc;

	description->selection = 0;
	tk_digest_number(&description->selection, (uint64) description->operations);
	foreach(lc, description->children)
		tk_digest_number(&description->selection, lfirst_oid(lc));
	tk_digest_number(&description->selection, description->masks);
	tk_digest_text(&description->selection, description->filter);
	for (int number = -1; (number = bms_next_member(description->sent, number)) >= 0;)
		tk_digest_number(&description->selection, (uint64) number);

	description->records = description->selection;
	tk_digest_text(&description->records, description->topic);
	tk_digest_number(&description->records, description->key);
	tk_digest_number(&description->records, description->values);
	tk_digest_text(&description->records, description->secret);
	foreach(lc, description->table->entry->partition_by)
		tk_digest_text(&description->records, lfirst(lc));
}

/* Shapes and plans are large, and a caller may describe all tables, so they are made in a temporary context. */
static void
describe_options(TkDescription *description)
{
	const TkSentTable *table = description->table;
	MemoryContext work = AllocSetContextCreate(CurrentMemoryContext, "transactional_kafka description",
											   ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(work);
	List	   *columns = tk_decide_masks(&description->mask_sources, tk_list_columns(table->relid));
	TkRelation *shape = tk_describe_masked_shape(table, columns);
	bool		hashed = shape != NULL && describe_records(description, shape);
	List	   *named = NIL;
	ListCell   *lc;

	MemoryContextSwitchTo(caller);
	foreach(lc, columns)
	{
		const TkColumnMask *column = (const TkColumnMask *) lfirst(lc);

		if (column->mask == NULL || column->origin < TK_BY_MASK || column->origin > TK_BY_NAME)
			continue;
		description->column_masks = lappend(description->column_masks,
											tk_copy_mask(column->mask, tk_copy_name(column->name)));
		if (column->origin == TK_BY_NAME || column->origin == TK_BY_KEPT)
			named = lappend(named, llast(description->column_masks));
	}

	/* tk_describe_again() must not see the names that the caller reveals meanwhile. */
	description->mask_sources.named = named;
	description->mask_sources.is_fixed = true;
	description->topic = shape != NULL ? pstrdup(shape->topic) : "";
	description->sent = bms_copy(description->sent);
	description->filter = describe_filter(table);
	description->secret = hashed ? tk_mask_key(table->d) : NULL;
	description->operations = table->operations;
	if (table->options->layout.deletes == TK_DELETES_DROP)
		description->operations &= ~TK_OP_DELETE;
	description->children = tk_sent_children(table->d, table->relid);
	digest_description(description);
	MemoryContextDelete(work);
}

static void
describe_columns(TkDescription *description, const TkCommand *command)
{
	const TkSentTable *table = description->table;
	TkColumnRename rename = {.relids = command->altered};

	description->storage = tk_describe_storage(table, command->retyped != NIL);
	description->shape = tk_describe_shape(table);
	if (description->shape == NULL)
		return;
	tk_describe_shape_key(table, description->shape, command->altered);
	description->hidden_key = has_hidden_key(table, description->shape);
	if (!tk_has_field_names(table->options->format))
		return;
	if (command->rename == NULL)
	{
		tk_set_field_names(description->pipeline_id, description->shape);
		return;
	}
	rename.from = tk_copy_name(command->rename->subname);
	rename.to = tk_copy_name(command->rename->newname);
	tk_keep_field_names(description->pipeline_id, description->shape, &rename);
}

TkDescription *
tk_describe(const TkSentTable *table, TkAspect aspect, const TkCommand *command)
{
	TkDescription *description = palloc0(sizeof(TkDescription));

	description->aspect = aspect;
	description->pipeline_id = table->d->pipeline_id;
	description->relid = table->relid;
	description->table = table;
	if (aspect == TK_ASPECT_PRESENCE)
		description->present = tk_publishes_table(table->d, table->relid);
	else if (aspect == TK_ASPECT_COLUMNS)
		describe_columns(description, command);
	else
	{
		description->invalidations = SharedInvalidMessageCounter;
		description->mask_sources = tk_load_mask_sources(table->d, table->relid, table->entry);
		describe_options(description);
	}
	return description;
}

static bool
keeps_out_migrations(Relation rel)
{
	return CheckRelationLockedByMe(rel, ShareUpdateExclusiveLock, true);
}

static bool
may_be_altered_here(Oid relid)
{
	return tk_test_relation(relid, keeps_out_migrations);
}

/*
 * The caller's own changes must not pass for a migration.  It can't change a table's publication or replica identity
 * without a lock.  What else it may have changed is taken from the earlier description.
 */
const TkDescription *
tk_describe_again(const TkDescription *earlier)
{
	TkDescription again = {.aspect = TK_ASPECT_OPTIONS,.pipeline_id = earlier->pipeline_id,.relid = earlier->relid};

	again.invalidations = SharedInvalidMessageCounter;
	if (again.invalidations == earlier->invalidations ||
		tk_any_oid(tk_tables_below(list_make1_oid(earlier->relid)), may_be_altered_here))
		return earlier;
	again.table = earlier->table;
	again.mask_sources = earlier->mask_sources;
	describe_options(&again);
	again.children = earlier->children;
	if (again.secret != NULL && earlier->secret != NULL)
		again.secret = earlier->secret;
	digest_description(&again);
	return again.records == earlier->records ? earlier : memcpy(palloc(sizeof(again)), &again, sizeof(again));
}

static bool
has_masked_field(const TkDescription *description, const TkMask *mask)
{
	AttrNumber	number = get_attnum(description->relid, tk_from_utf8(mask->column));

	return number > 0 && bms_is_member(number, description->sent);
}

/* Does a mask omit a column that had a field? */
static bool
omits_field(const TkDescription *before, const TkDescription *after)
{
	ListCell   *lc;

	foreach(lc, after->column_masks)
	{
		const TkMask *new = (const TkMask *) lfirst(lc);

		if (new->kind == TK_MASK_OMIT && has_masked_field(before, new))
			return true;
	}
	return false;
}

/* A mask counts only for a column that has a field, before or after. */
static int
diff_masks(const TkDescription *before, const TkDescription *after)
{
	ListCell   *lc;

	foreach(lc, before->column_masks)
	{
		const TkMask *old = (const TkMask *) lfirst(lc);

		if (has_masked_field(after, old) && tk_is_stricter(old, tk_find_mask(after->column_masks, old->column)))
			return TK_DIFF_MASKS | TK_DIFF_MASK_LIFTED;
	}
	return before->masks != after->masks || omits_field(before, after) ? TK_DIFF_MASKS : 0;
}

int
tk_diff_operations(int before, int after)
{
	int			gained = after & ~before;

	return ((gained & TK_OP_DELETE) != 0 ? TK_DIFF_MORE_DELETES : 0) |
		((gained & (TK_OP_INSERT | TK_OP_UPDATE)) != 0 ? TK_DIFF_MORE_WRITES : 0);
}

int
tk_diff_filters(const char *before, const char *after)
{
	const Node *old = read_filter(before);
	const Node *new = read_filter(after);

	if (equal(old, new))
		return 0;
	return (new != NULL ? TK_DIFF_FILTER_SET : 0) | (old != NULL ? TK_DIFF_FILTER_LIFTED : 0);
}

/* Returns a column whose new type a schema registry refuses for its field, or NULL.  A masked field takes any type. */
static const char *
find_incompatible_column(const TkSentTable *before, const TkSentTable *after)
{
	TkRelation *old = tk_describe_shape(before);
	TkRelation *new = tk_describe_shape(after);
	const TkRowPlan *old_plan;
	const TkRowPlan *new_plan;

	if (old == NULL || new == NULL)
		return NULL;
	old_plan = tk_plan_sent_shape(before, old);
	new_plan = tk_plan_sent_shape(after, new);
	for (int i = 0, j = 0; i < new->ncolumns; i++)
	{
		const TkSchema *field = new_plan->columns[i].schema;
		const TkSchema *former;

		while (j < old->ncolumns && old->columns[j].number < new->columns[i].number)
			j++;
		if (j == old->ncolumns || old->columns[j].number != new->columns[i].number)
			continue;
		former = old_plan->columns[j].schema;
		if (field != NULL && former != NULL && !former->masked && strcmp(field->field, former->field) == 0 &&
			!tk_can_follow_type(after->options->format, field, former))
			return get_attname(after->relid, (AttrNumber) new->columns[i].number, true);
	}
	return NULL;
}

/* An option such as bigints or scalars changes the types of fields, as ALTER COLUMN ... TYPE does (retyped.c). */
void
tk_check_field_types(const TkDescription *old, const TkDescription *new)
{
	const TkSentTable *before = old->table;
	const TkSentTable *after = new->table;
	MemoryContext work;
	MemoryContext caller;
	const char *column;

	if (strcmp(old->topic, new->topic) != 0 || old->unmasked_values == new->unmasked_values ||
		after->options->format == TK_FORMAT_JSON || before->options->format != after->options->format ||
		before->options->envelope != after->options->envelope)
		return;
	work = AllocSetContextCreate(CurrentMemoryContext, "transactional_kafka field types", ALLOCSET_DEFAULT_SIZES);
	caller = MemoryContextSwitchTo(work);
	column = find_incompatible_column(before, after);
	if (column != NULL)
		ereport(WARNING,
				(errmsg("pipeline \"%s\" gets an incompatible type for column \"%s\" of table %s", after->d->name,
						column, tk_qualified_name(after->relid)),
				 errdetail("If the subject has the old type, a schema registry in the compatibility mode BACKWARD "
						   "refuses the new schema, and then the table's rows can't be sent."),
				 errhint("%s", tk_advise_on_refused_type(after->d, after->relid))));
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(work);
}

static int
diff_options(const TkDescription *before, const TkDescription *after)
{
	const TkTableEntry *new = after->table->entry;
	bool		rehashed = before->secret != NULL && after->secret != NULL && strcmp(before->secret, after->secret) != 0;
	int			bits = diff_masks(before, after);

	if (strcmp(before->topic, after->topic) != 0)
		return TK_DIFF_TOPIC;

	/* When a hidden key is allowed, the whole table is sent anew (review/hidden_key.c). */
	if (after->topic[0] == '\0' || before->hidden_key || after->hidden_key)
		return 0;
	if (rehashed || (bits != 0 ? before->unmasked_values != after->unmasked_values : before->values != after->values))
		bits |= TK_DIFF_VALUE_FORM;
	if (before->key != after->key || (rehashed && after->hashed_key))
		bits |= TK_DIFF_KEY_BYTES;
	if (tk_options_move_rows(before->table->entry->partition_by, before->column_masks, new->partition_by,
							 after->column_masks, rehashed))
		bits |= TK_DIFF_PARTITIONS;
	if (!before->table->options->generated_columns && after->table->options->generated_columns &&
		!bms_is_subset(after->sent, before->sent))
		bits |= TK_DIFF_GENERATED;
	if (tk_oids_not_in_set(before->children, after->children) != NIL)
		bits |= TK_DIFF_CHILDREN_LEFT;
	return bits | tk_diff_filters(before->filter, after->filter) |
		tk_diff_operations(before->operations, after->operations);
}

/* The shapes are compared instead of digests, because another type need not give other bytes: see int and bigint. */
static void
diff_columns(const TkDescription *before, const TkDescription *after, const TkCommand *command, TkDiff *diff)
{
	TkKeyChange change = {before->shape, after->shape, command->altered, command->relabels, NIL};

	if (tk_was_rewritten(&before->storage))
		change.computed = tk_find_rewritten_columns(before->shape, after->shape, command);
	if (after->table->options->format != TK_FORMAT_JSON)
		tk_mark_reused_fields(after->pipeline_id, after->shape);
	tk_diff_columns(after->table, before->shape, after->shape, &before->storage, change.computed, diff);
	tk_diff_keys(after->table, &change, diff);
	if (tk_command_moves_rows(after->table, &change))
		diff->bits |= TK_DIFF_PARTITIONS;
}

TkDiff
tk_diff(const TkDescription *before, const TkDescription *after, const TkCommand *command)
{
	TkDiff		diff = {0};

	Assert(before->aspect == after->aspect);
	if (before->present != after->present)
		diff.bits = after->present ? TK_DIFF_JOINED : TK_DIFF_LEFT;
	if (before->aspect == TK_ASPECT_OPTIONS)
		diff.bits = diff_options(before, after);
	if (before->shape != NULL && after->shape != NULL && !before->hidden_key && !after->hidden_key)
		diff_columns(before, after, command, &diff);
	return diff;
}
