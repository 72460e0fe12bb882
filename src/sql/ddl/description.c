/*
 * description.c
 *	  What a pipeline makes of a table's rows, and how two such descriptions differ.
 *
 * No list says which options change records.  The digests are made of what the pipeline's own encoder plans for the
 * table, so an option counts exactly if it changes that plan.  They leave out what tells of an event rather than of its
 * row, such as headers and the name of the source.
 */
#include "postgres.h"

#include "common/hashfn.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "records/envelope/encode_row.h"
#include "records/schema/evolution.h"
#include "records/value/mask.h"
#include "server/catalog/proposals.h"
#include "server/table/field_names.h"
#include "server/table/table_topic.h"
#include "server/table/types.h"
#include "sql/ddl/changed_keys.h"
#include "sql/ddl/description.h"
#include "sql/ddl/moved_fields.h"
#include "sql/ddl/moved_rows.h"
#include "sql/ddl/shapes.h"

static void
add_bytes(uint64 *digest, const void *bytes, size_t length)
{
	*digest = hash_bytes_extended(bytes, (int) length, *digest);
}

static void
add_number(uint64 *digest, int number)
{
	add_bytes(digest, &number, sizeof(number));
}

static void
add_text(uint64 *digest, const char *string)
{
	add_bytes(digest, string != NULL ? string : "", string != NULL ? strlen(string) : 0);
}

static void
add_piece(uint64 *digest, const TkRowPlan *plan, TkPiece piece)
{
	add_bytes(digest, plan->text.data + piece.at, piece.len);
}

/* Returns the TK_STYLE_* bits that may change how a value of this kind is written. */
static int
find_styles(TkKind kind)
{
	switch (kind)
	{
		case TK_KIND_TEXT:
		case TK_KIND_UUID:
		case TK_KIND_ENUM:
		case TK_KIND_BOOL:
		case TK_KIND_SMALLINT:
		case TK_KIND_INTEGER:
		case TK_KIND_BIGINT:
			return 0;
		case TK_KIND_JSON:
			return TK_STYLE_INLINE_JSON;
		case TK_KIND_HSTORE:
		case TK_KIND_COMPOSITE:
			return ~0;
		default:
			return ~TK_STYLE_INLINE_JSON;
	}
}

static void
add_type(uint64 *digest, const TkType *type, int style)
{
	add_number(digest, (int) type->kind);
	add_number(digest, (int) type->form);
	add_number(digest, style & find_styles(type->kind));
	if (type->kind == TK_KIND_ARRAY)
		add_type(digest, type->element, style);
	for (int i = 0; i < type->nattributes; i++)
		add_type(digest, &type->attributes[i].type, style);
}

static void
add_column(uint64 *digest, const TkRowPlan *plan, const TkColumnPlan *planned, const TkColumn *column)
{
	if (!planned->sent)
		return;
	add_number(digest, column->number);
	add_number(digest, column->mask != NULL);
	add_piece(digest, plan, planned->before);
	if (!column->not_null)
		add_piece(digest, plan, planned->null);
	add_type(digest, &column->type, plan->style);
}

/* The shape must not have its key yet. */
static uint64
digest_values(const TkSentTable *table, TkRelation *shape)
{
	const TkRowPlan *plan = tk_plan_sent_shape(table, shape);
	uint64		digest = 0;

	add_text(&digest, table->options->envelope->name);
	add_piece(&digest, plan, plan->value_head);
	add_text(&digest, plan->registered.value.text);
	for (int i = 0; i < shape->ncolumns; i++)
		add_column(&digest, plan, &plan->columns[i], &shape->columns[i]);
	if (plan->layout.deletes == TK_DELETES_REWRITE)
		add_text(&digest, tk_rename_field(&shape->renames, TK_DELETED_FIELD));
	for (int i = 0; i < plan->layout.fields.n; i++)
	{
		add_number(&digest, plan->layout.fields.items[i].field);
		add_text(&digest, tk_rename_field(&shape->renames, plan->layout.fields.items[i].name));
	}
	return digest;
}

static uint64
digest_key(const TkSentTable *table, TkRelation *shape)
{
	const TkRowPlan *plan = tk_plan_sent_shape(table, shape);
	uint64		digest = 0;

	if (shape->nkeys == 0)
		return digest;
	add_number(&digest, plan->layout.key_format == TK_KEY_STRING);
	if (plan->key_plan != NULL)
		plan = plan->key_plan;
	add_piece(&digest, plan, plan->key_head);
	add_piece(&digest, plan, plan->key_tag);
	add_text(&digest, plan->registered.key.text);
	for (int i = 0; i < shape->nkeys; i++)
	{
		TkColumn	column = tk_get_key_column(table, shape, i);

		add_column(&digest, plan, &plan->keys[i], &column);
	}
	return digest;
}

static const TkMask *
find_mask(const List *masks, const char *column)
{
	const ListCell *lc;

	foreach(lc, masks)
	{
		if (strcmp(((const TkMask *) lfirst(lc))->column, column) == 0)
			return (const TkMask *) lfirst(lc);
	}
	return NULL;
}

static bool
is_hashed(const TkSentTable *table, const TkColumn *column)
{
	const TkMask *mask = find_mask(table->entry->masks, column->name);

	return mask != NULL && mask->kind == TK_MASK_HASH;
}

static uint64
digest_unmasked(const TkSentTable *table)
{
	TkTableEntry entry = *table->entry;
	TkSentTable unmasked = *table;
	TkRelation *shape;

	entry.masks = NIL;
	unmasked.entry = &entry;
	shape = tk_describe_shape(&unmasked);
	return shape != NULL ? digest_values(&unmasked, shape) : 0;
}

/* Returns whether a column is hashed. */
static bool
describe_records(TkDescription *description, TkRelation *shape)
{
	const TkSentTable *table = description->table;
	const TkTopicName *name = tk_names_of_table(table->d, table->relid, table->entry);
	bool		hashed = false;

	description->ncolumns = shape->ncolumns;
	description->values = digest_values(table, shape);
	description->unmasked_values = table->entry->masks != NIL ? digest_unmasked(table) : description->values;
	tk_describe_shape_key(table, shape, NIL);
	shape->schema_prefix = name->schemas;
	shape->key_tag = name->key_tag;
	description->key = digest_key(table, shape);
	for (int i = 0; i < shape->nkeys; i++)
		description->hashed_key |= is_hashed(table, &shape->columns[shape->keys[i]]);
	for (int i = 0; i < shape->ncolumns; i++)
		hashed |= is_hashed(table, &shape->columns[i]);
	return hashed;
}

/* Shapes and plans are large, and a caller may describe all tables. */
static void
describe_options(TkDescription *description)
{
	const TkSentTable *table = description->table;
	MemoryContext work = AllocSetContextCreate(CurrentMemoryContext, "transactional_kafka description",
											   ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(work);
	TkRelation *shape = tk_describe_shape(table);
	bool		hashed;

	hashed = shape != NULL && describe_records(description, shape);
	MemoryContextSwitchTo(caller);
	description->topic = shape != NULL ? pstrdup(shape->topic) : "";
	description->secret = hashed ? tk_mask_key(table->d) : NULL;
	description->operations = table->operations;
	if (table->options->layout.deletes == TK_DELETES_DROP)
		description->operations &= ~TK_OP_DELETE;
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
		description->present = tk_tables_with_topics(table->d, list_make1_oid(table->relid)) != NIL;
	else if (aspect == TK_ASPECT_OPTIONS)
		describe_options(description);
	else
		describe_columns(description, command);
	return description;
}

static int
diff_masks(const List *before, const List *after)
{
	int			bits = list_length(before) != list_length(after) ? TK_DIFF_MASKS : 0;
	const ListCell *lc;

	foreach(lc, before)
	{
		const TkMask *old = (const TkMask *) lfirst(lc);
		const TkMask *new = find_mask(after, old->column);

		if (new == NULL || (new->kind != old->kind && new->kind != TK_MASK_OMIT && new->kind != TK_MASK_REPLACE) ||
			(new->kind == TK_MASK_TRUNCATE && new->length > old->length))
			bits |= TK_DIFF_MASKS | TK_DIFF_MASK_LIFTED;
		else if (new->kind != old->kind || new->length != old->length ||
				 (new->kind == TK_MASK_REPLACE && strcmp(new->text, old->text) != 0))
			bits |= TK_DIFF_MASKS;
	}
	return bits;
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
	if (before != NULL && after != NULL && strcmp(before, after) == 0)
		return 0;
	return (after != NULL ? TK_DIFF_FILTER_SET : 0) | (before != NULL ? TK_DIFF_FILTER_LIFTED : 0);
}

/* Returns the name of a column whose new field can't follow its old one, or NULL.  Masks let any type follow. */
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
static void
check_field_types(const TkSentTable *before, const TkSentTable *after)
{
	MemoryContext work;
	MemoryContext caller;
	const char *column;

	if (after->options->format == TK_FORMAT_JSON || before->options->format != after->options->format ||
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
				 errhint("Move the table and its consumers to a new topic: %s. "
						 "If the pipeline has stopped, then CALL kafka.resume(%s).",
						 tk_propose_new_topic(after->d, after->relid), quote_literal_cstr(after->d->name))));
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(work);
}

static int
diff_options(const TkDescription *before, const TkDescription *after)
{
	const TkTableEntry *old = before->table->entry;
	const TkTableEntry *new = after->table->entry;
	bool		rehashed = before->secret != NULL && after->secret != NULL && strcmp(before->secret, after->secret) != 0;
	int			bits = diff_masks(old->masks, new->masks);

	if (strcmp(before->topic, after->topic) != 0)
		return TK_DIFF_TOPIC;
	if (after->topic[0] == '\0')
		return 0;
	if (before->unmasked_values != after->unmasked_values)
		check_field_types(before->table, after->table);
	if (rehashed || (bits != 0 ? before->unmasked_values != after->unmasked_values : before->values != after->values))
		bits |= TK_DIFF_VALUE_FORM;
	if (before->key != after->key || (rehashed && after->hashed_key))
		bits |= TK_DIFF_KEY_BYTES;
	if (tk_options_move_rows(old, new, rehashed))
		bits |= TK_DIFF_PARTITIONS;
	if (!before->table->options->generated_columns && after->table->options->generated_columns &&
		after->ncolumns > before->ncolumns)
		bits |= TK_DIFF_GENERATED;
	if (old->children && !new->children)
		bits |= TK_DIFF_CHILDREN_LEFT;
	return bits | tk_diff_filters(old->where, new->where) | tk_diff_operations(before->operations, after->operations);
}

/* Other columns need not give other bytes, as when an integer key becomes a bigint.  So digests wouldn't do. */
static void
diff_columns(const TkDescription *before, const TkDescription *after, const TkCommand *command, TkDiff *diff)
{
	TkKeyChange change = {before->shape, after->shape, command->altered, command->relabels, NIL};

	if (tk_was_rewritten(&before->storage))
		change.computed = tk_find_rewritten_columns(before->shape, after->shape, command);
	tk_diff_fields(after->table, before->shape, after->shape, diff);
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
	if (before->shape != NULL && after->shape != NULL)
		diff_columns(before, after, command, &diff);
	return diff;
}
