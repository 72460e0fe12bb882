/*
 * redefined.c
 *	  Warns when a change of the definition lets a topic differ from its table: see redefined.h.
 *
 * A new definition holds for later records only.  A snapshot can bring the rows and values that the topic then lacks,
 * but doesn't delete the keys that it has too many.
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/xact.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "server/field_names.h"
#include "server/members.h"
#include "server/oids.h"
#include "server/pg_compat.h"
#include "server/relatives.h"
#include "server/snapshot_state.h"
#include "server/table_topic.h"
#include "server/warnings.h"
#include "sql/checks.h"
#include "sql/redefined.h"
#include "sql/sent.h"
#include "sql/shapes.h"

/* What a user's publication had before the transaction first altered it */
typedef struct Publishing
{
	int32		pipeline_id;
	List	   *tables;			/* a set of OIDs */
	List	   *filters;		/* for each of them its row filter (char *), or NULL */
	int			operations;		/* TK_OP_* bits that were published */
	List	   *stale;			/* the set of tables that had a warning of stale keys */
	List	   *away;			/* the set of tables that a command has removed */
} Publishing;

typedef struct MaskKey
{
	int32		pipeline_id;
	char	   *key;
} MaskKey;

#define NEW_KEY "has a new key, but its rows stay in its topic under the old one"

static List *publishings = NIL; /* in TopTransactionContext */

/* sharing: it also counts if the option topic has given it to another table of the pipeline. */
static bool
is_written(const TkDefinition *d, Oid relid, const char *topic, bool sharing)
{
	static TkStatement find = {
		"SELECT FROM kafka.written_topic WHERE pipeline_id = $1 AND topic = $3 AND ($4 OR NOT EXISTS "
		"(SELECT FROM kafka.pipeline_table WHERE pipeline_id = $1 AND \"table\" <> $2::regclass AND dropped_at IS NULL "
		"AND options ->> 'topic' = $3))", 4, {INT4OID, OIDOID, TEXTOID, BOOLOID}, NULL
	};
	Datum		values[4] = {Int32GetDatum(d->pipeline_id), ObjectIdGetDatum(relid), CStringGetTextDatum(topic),
	BoolGetDatum(sharing)};

	return OidIsValid(tk_own_table("written_topic")) && tk_execute_latest(&find, values) > 0;
}

/* The condition for the rows of kafka.written_topic that a dropped pipeline has left */
#define OF_DROPPED_PIPELINE "pipeline_id NOT IN (SELECT pipeline_id FROM kafka.pipeline WHERE NOT dropping)"

/* Has a dropped pipeline written to the topic, and this one not yet? */
static bool
is_abandoned(const TkDefinition *d, const char *topic)
{
	static TkStatement find = {
		"SELECT FROM kafka.written_topic WHERE topic = $2 AND " OF_DROPPED_PIPELINE
		" AND NOT EXISTS (SELECT FROM kafka.written_topic WHERE pipeline_id = $1 AND topic = $2)",
		2, {INT4OID, TEXTOID}, NULL
	};
	Datum		values[2] = {Int32GetDatum(d->pipeline_id), CStringGetTextDatum(topic)};

	return OidIsValid(tk_own_table("written_topic")) && tk_execute_latest(&find, values) > 0;
}

/* Returns NULL if the pipeline doesn't send the table's rows under its name. */
static const TkSentTable *
find_sent_table(const TkDefinition *d, Oid relid)
{
	List	   *tables = tk_find_sent_tables(d, list_make1_oid(relid));

	return tables != NIL && !((const TkSentTable *) linitial(tables))->entry->outbox ? linitial(tables) : NULL;
}

static void
warn(const TkSentTable *table, TkWarningKind kind, const char *what)
{
	TkWarning	warning = {.kind = kind,.table = table->relid};

	warning.reason = psprintf("table %s %s", tk_qualified_name(table->relid), what);
	tk_warn(table->d, &warning);
}

static void
warn_of_uncopied(const TkSentTable *table, const List *leaves)
{
	TkWarning	warning = {.kind = TK_WARNING_ROWS_MISSING,.table = table->relid};
	const ListCell *lc;

	if (table->options->snapshot || table->entry->outbox || (table->operations & TK_OP_INSERT) == 0)
		return;
	foreach(lc, leaves)
	{
		if (tk_sends_rows_of(table, lfirst_oid(lc)) && tk_has_rows(lfirst_oid(lc)))
			warning.members = lappend_oid(warning.members, lfirst_oid(lc));
	}
	warning.reason = psprintf("the rows of table %s are not copied, because the option snapshot is \"none\"",
							  tk_qualified_name(table->relid));
	if (warning.members != NIL)
		tk_warn(table->d, &warning);
}

/* A user's publication may send the partitions as tables of their own. */
void
tk_warn_of_uncopied(const TkDefinition *d, Oid relid)
{
	List	   *below = tk_tables_below(list_make1_oid(relid));
	List	   *related = tk_make_oid_set(list_concat(tk_tables_above(list_make1_oid(relid)), below));
	ListCell   *lc;

	foreach(lc, tk_find_sent_tables(d, related))
	{
		const TkSentTable *table = (const TkSentTable *) lfirst(lc);

		warn_of_uncopied(table, tk_oids_in_set(tk_sent_leaves(table), below));
	}
}

void
tk_warn_of_earlier_records(const TkSentTable *table)
{
	if ((table->operations & TK_OP_DELETE) != 0)
		warn(table, TK_WARNING_REPLACED,
			 "gets a topic that has records already, perhaps with keys that the table lacks");
}

/* The topic has missed what has happened to the table meanwhile. */
static void
warn_of_absence(const TkSentTable *table)
{
	warn_of_uncopied(table, tk_sent_leaves(table));
	tk_warn_of_earlier_records(table);
}

void
tk_warn_of_used_topic(const TkDefinition *d, Oid relid)
{
	const TkSentTable *table = find_sent_table(d, relid);
	const TkTopicName *name = table != NULL ? tk_names_of_table(d, relid, table->entry) : NULL;

	if (name == NULL)
		return;

	/* A shared rule says that the topic has the records of other tables. */
	if (((!name->chosen || table->entry->settings.topic != NULL) && is_written(d, relid, name->topic, false)) ||
		is_abandoned(d, name->topic))
		warn_of_absence(table);
}

void
tk_warn_of_abandoned_topics(const TkDefinition *d)
{
	static TkStatement find = {"SELECT FROM kafka.written_topic WHERE " OF_DROPPED_PIPELINE " LIMIT 1", 0, {0}, NULL};
	ListCell   *lc;

	if (!OidIsValid(tk_own_table("written_topic")) || tk_execute_latest(&find, NULL) == 0)
		return;
	foreach(lc, tk_find_sent_tables(d, tk_published_oids(d)))
	{
		const TkSentTable *table = (const TkSentTable *) lfirst(lc);

		if (!table->entry->outbox && is_abandoned(d, tk_topic_of_table(d, table->relid, table->entry)))
			warn_of_absence(table);
	}
}

/* The fields of a topic that has records belong to those. */
static void
pass_on_fields(const TkSentTable *table, const char *old_topic, const char *topic)
{
	if (topic[0] != '\0' && !is_written(table->d, table->relid, topic, true))
		tk_pass_on_field_names(table->d->pipeline_id, old_topic, topic);
}

/* Deleted rows count too, until VACUUM has removed their blocks.  So does a file that TRUNCATE may have replaced. */
static bool
has_had_rows(const TkSentTable *table)
{
	bool		result = false;
	ListCell   *lc;

	foreach(lc, tk_sent_leaves(table))
	{
		Relation	rel = result ? NULL : try_relation_open(lfirst_oid(lc), AccessShareLock);

		if (rel == NULL)
			continue;
		result = RelationGetNumberOfBlocks(rel) > 0 || rel->rd_rel->relfilenode != RelationGetRelid(rel);
		relation_close(rel, AccessShareLock);
	}
	return result;
}

/* The pipeline may not have written the table's first records yet.  Until it has, the table keeps its old options. */
void
tk_warn_of_return(const TkDefinition *d, const TkTableEntry *old)
{
	const TkSentTable *table = find_sent_table(d, old->relid);
	const char *old_topic = tk_topic_of_table(d, old->relid, old);
	const char *topic;

	if (table == NULL)
		return;
	topic = tk_topic_of_table(d, old->relid, table->entry);
	pass_on_fields(table, old_topic, topic);
	if (strcmp(old_topic, topic) == 0 && has_had_rows(table))
		warn_of_absence(table);
	else
		tk_warn_of_used_topic(d, old->relid);
}

/*
 * Has the table rows, and is it too late for its first snapshot to send them by the new definition?  topic: it is also
 * too late if this one has any records; NULL: a snapshot that begins again makes up for them.
 */
static bool
has_settled_rows(const TkSentTable *table, const char *topic)
{
	ListCell   *lc;

	if (!tk_has_snapshots() || !tk_sends_any_rows(table->d, table->relid))
		return false;
	foreach(lc, tk_sent_leaves(table))
	{
		if (tk_load_snapshot(table->d, lfirst_oid(lc))->state == TK_SNAPSHOT_DONE)
			return true;
	}
	if (topic == NULL && !table->options->snapshot)
		topic = tk_topic_of_table(table->d, table->relid, table->entry);
	return topic != NULL && is_written(table->d, table->relid, topic, true);
}

/* Returns a text that differs if the same row gets another key.  schemas: as in TkTopicName. */
static char *
describe_key(const TkDefinition *d, const TkSentTable *table, const TkTableOptions *options, const char *schemas)
{
	StringInfoData key;
	ListCell   *lc;
	ListCell   *mask;
	List	   *columns = options->keys != NIL ? options->keys : tk_default_key(d, table->relid, table->operations);

	initStringInfo(&key);
	if (columns != NIL && tk_keys_have_schemas(table->options))
		appendStringInfoString(&key, schemas);
	foreach(lc, columns)
	{
		appendStringInfo(&key, " %s", quote_identifier((const char *) lfirst(lc)));
		foreach(mask, options->masks)
		{
			if (strcmp(((const TkMask *) lfirst(mask))->column, (const char *) lfirst(lc)) == 0)
				appendStringInfoString(&key, ":masked");
		}
	}
	return key.data;
}

static bool
same_text(const char *a, const char *b)
{
	return a == NULL || b == NULL ? a == b : strcmp(a, b) == 0;
}

static bool
same_columns(const TkTableOptions *a, const TkTableOptions *b)
{
	if (a->except != b->except || list_length(a->columns) != list_length(b->columns))
		return false;
	for (int i = 0; i < list_length(a->columns); i++)
	{
		if (!same_text(list_nth(a->columns, i), list_nth(b->columns, i)))
			return false;
	}
	return true;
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

/* Do later records show what a mask has hidden in earlier ones? */
static bool
lifts_mask(const TkTableOptions *old, const TkTableOptions *new)
{
	const ListCell *lc;

	foreach(lc, old->masks)
	{
		const TkMask *before = (const TkMask *) lfirst(lc);
		const TkMask *after = find_mask(new->masks, before->column);

		if (after == NULL ||
			(after->kind != before->kind && after->kind != TK_MASK_OMIT && after->kind != TK_MASK_REPLACE) ||
			(after->kind == TK_MASK_TRUNCATE && after->length > before->length))
			return true;
	}
	return false;
}

/* A table without rows may have lost them while deletes weren't sent. */
static void
warn_of_operations(const TkSentTable *table, int before)
{
	int			gained = table->operations & ~before;
	const char *topic = gained != 0 ? tk_topic_of_table(table->d, table->relid, table->entry) : NULL;

	if ((gained & TK_OP_DELETE) != 0 && is_written(table->d, table->relid, topic, true))
		warn(table, TK_WARNING_REDEFINED, "has its deletes sent from now on, but its topic lacks the earlier ones");
	if ((gained & (TK_OP_INSERT | TK_OP_UPDATE)) != 0 && has_settled_rows(table, NULL))
		warn(table, TK_WARNING_ROWS_MISSING,
			 "has more operations sent from now on, but its topic lacks the earlier changes");
}

static void
warn_of_filter(const TkSentTable *table, const char *topic)
{
	if ((table->operations & TK_OP_DELETE) != 0 && has_settled_rows(table, topic))
		warn(table, TK_WARNING_REDEFINED, "has a new row filter, but rows that don't pass it stay in its topic");
}

static void
warn_of_new_topic(const TkSentTable *table, const char *old_topic, const char *topic)
{
	pass_on_fields(table, old_topic, topic);
	if (table->options->snapshot && has_settled_rows(table, NULL))
		warn(table, TK_WARNING_ROWS_MISSING, "has a new topic, which lacks the rows that it has");
	tk_warn_of_used_topic(table->d, table->relid);
}

bool
tk_warn_of_new_routing(const TkDefinition *old, const TkDefinition *d, Oid relid)
{
	const TkSentTable *table = find_sent_table(d, relid);
	const TkTableOptions *options;
	const TkTopicName *before;
	const TkTopicName *after;

	if (table == NULL)
		return false;
	before = tk_names_of_table(old, relid, table->entry);
	after = tk_names_of_table(d, relid, table->entry);
	if (strcmp(before->topic, after->topic) != 0)
	{
		warn_of_new_topic(table, before->topic, after->topic);
		return true;
	}
	options = tk_parse_table_options(table->entry->options, d->name);
	if (strcmp(describe_key(old, table, options, before->schemas),
			   describe_key(d, table, options, after->schemas)) == 0)
		return false;
	if (has_settled_rows(table, after->topic))
		warn(table, TK_WARNING_REDEFINED, NEW_KEY);
	return true;
}

void
tk_warn_of_new_options(const TkDefinition *d, Oid relid, Jsonb *before)
{
	const TkSentTable *table = find_sent_table(d, relid);
	const TkTableOptions *old = tk_parse_table_options(before, d->name);
	const TkTableOptions *new;
	const TkTopicName *before_name;
	const TkTopicName *name;
	const char *topic;

	if (table == NULL)
		return;
	new = tk_parse_table_options(table->entry->options, d->name);
	name = tk_names_of_table(d, relid, table->entry);
	before_name = tk_names_of_table(d, relid, tk_make_table_entry(relid, before, d->name));
	topic = name->topic;
	if (strcmp(topic, before_name->topic) != 0)
	{
		warn_of_new_topic(table, before_name->topic, topic);
		return;
	}
	if (strcmp(describe_key(d, table, old, before_name->schemas), describe_key(d, table, new, name->schemas)) != 0 &&
		has_settled_rows(table, topic))
		warn(table, TK_WARNING_REDEFINED, NEW_KEY);
	else if (new->where != NULL && !same_text(old->where, new->where))
		warn_of_filter(table, topic);
	if (old->children && !new->children && is_written(d, relid, topic, true))
		warn(table, TK_WARNING_REDEFINED, "is sent without its children from now on, but their rows stay in its topic");
	if (((old->where != NULL && !same_text(old->where, new->where)) || !same_columns(old, new) ||
		 lifts_mask(old, new) || !tk_same_renames(&old->renames, &new->renames)) && has_settled_rows(table, NULL))
		warn(table, TK_WARNING_ROWS_MISSING,
			 "has other columns or rows sent from now on, but its topic keeps what it has");
	warn_of_operations(table, tk_table_operations(old, table->options->operations));
}

void
tk_warn_of_new_operations(const TkDefinition *d, int before)
{
	ListCell   *lc;

	foreach(lc, tk_find_sent_tables(d, tk_published_oids(d)))
	{
		const TkSentTable *table = (const TkSentTable *) lfirst(lc);

		if (table->entry->operations == 0)
			warn_of_operations(table, before);
	}
}

/* Later records are written in another way.  keys: so are their keys. */
static void
warn_of_form(const TkSentTable *table, const TkRelation *shape, bool keys, const char *why)
{
	if (keys && shape->nkeys > 0 && has_settled_rows(table, shape->topic))
		warn(table, TK_WARNING_REDEFINED,
			 psprintf("has other keys %s, but its rows stay in its topic under the old ones", why));
	else if (has_settled_rows(table, NULL))
		warn(table, TK_WARNING_ROWS_MISSING, psprintf("has other values %s, but its topic keeps the old ones", why));
}

/* Returns NULL as tk_describe_shape() does. */
static const TkRelation *
describe_with_key(const TkSentTable *table)
{
	TkRelation *shape = tk_describe_shape(table);

	if (shape != NULL)
		tk_describe_shape_key(table, shape, NIL);
	return shape;
}

/* Has the column the same JSON whatever the option scalars says?  False in doubt. */
static bool
is_alike_in_all_scalars(const TkColumn *column)
{
	const TkType *type = &column->type;

	return column->mask != NULL || type->oid == INT2OID || type->oid == INT4OID || type->oid == INT8OID ||
		type->oid == BOOLOID || type->oid == TEXTOID || type->oid == VARCHAROID || type->oid == BPCHAROID ||
		type->oid == UUIDOID || type->kind == TK_KIND_ENUM;
}

/* Do other modes write the column otherwise?  Unless it replaces NULL, a default shows only in schemas. */
static bool
differs_by_modes(const TkColumn *old, const TkColumn *new, const TkPipelineOptions *options)
{
	const TkType *before = tk_scalar_type(&old->type);
	const TkType *after = tk_scalar_type(&new->type);

	return before->kind != after->kind || before->form != after->form ||
		(old->replaces_null != new->replaces_null && !new->not_null) ||
		((old->default_value == NULL) != (new->default_value == NULL) &&
		 (options->schemas || options->format == TK_FORMAT_AVRO || options->format == TK_FORMAT_JSON_SCHEMA));
}

/* Sets *values and *keys if the former modes have written them otherwise. */
static void
compare_modes(const TkSentTable *table, const TkRelation *shape, const TkValueModes *former, bool *values, bool *keys)
{
	TkPipelineOptions options = *table->options;
	TkPipelineOptions of_keys = tk_options_of_keys(&options);
	TkSentTable described = *table;
	const TkRelation *old;

	options.modes = *former;
	described.options = &options;
	old = tk_describe_shape(&described);
	if (old == NULL || old->ncolumns != shape->ncolumns)
		return;
	for (int i = 0; i < shape->ncolumns; i++)
		*values |= differs_by_modes(&old->columns[i], &shape->columns[i], &options);
	for (int i = 0; i < shape->nkeys; i++)
		*keys |= differs_by_modes(&old->columns[shape->keys[i]], &shape->columns[shape->keys[i]], &of_keys);
}

void
tk_warn_of_new_form(const TkDefinition *d, const TkPipelineOptions *before, const TkPipelineOptions *after)
{
	bool		framed = before->format != after->format || before->schemas != after->schemas;
	bool		rekeyed = !tk_same_key_layout(before, after);
	bool		renamed = !tk_same_renames(&before->renames, &after->renames);
	bool		deletes = before->layout.deletes == TK_DELETES_DROP && after->layout.deletes != TK_DELETES_DROP;
	TkPipelineOptions of_keys = tk_options_of_keys(after);
	bool		scalars = before->scalars != after->scalars;
	bool		modes = !tk_same_modes(&before->modes, &after->modes);
	bool		conventions = before->layout.like_debezium != after->layout.like_debezium &&
	(of_keys.format != TK_FORMAT_JSON || of_keys.schemas);
	ListCell   *lc;

	if (!framed && !rekeyed && !renamed && !deletes && !scalars && !modes && !conventions)
		return;
	foreach(lc, tk_find_sent_tables(d, tk_published_oids(d)))
	{
		const TkSentTable *table = (const TkSentTable *) lfirst(lc);
		const TkRelation *shape = describe_with_key(table);
		bool		keys = rekeyed || (scalars && (of_keys.format != TK_FORMAT_JSON || of_keys.schemas));
		bool		values = framed || (renamed && table->entry->renames.n == 0) ||
		(scalars && (after->format != TK_FORMAT_JSON || after->schemas));

		if (deletes)
			warn_of_operations(table, table->operations & ~TK_OP_DELETE);
		if (shape == NULL)
			continue;
		for (int i = 0; scalars && i < shape->ncolumns; i++)
			values |= !is_alike_in_all_scalars(&shape->columns[i]);
		for (int i = 0; scalars && i < shape->nkeys; i++)
			keys |= !is_alike_in_all_scalars(&shape->columns[shape->keys[i]]);
		for (int i = 0; conventions && i < shape->nkeys; i++)
			keys |= shape->columns[shape->keys[i]].domain_not_null;
		if (modes)
			compare_modes(table, shape, &before->modes, &values, &keys);
		if (values || (keys && shape->nkeys > 0))
			warn_of_form(table, shape, keys, "by the new options");
	}
}

/* ----------------------------------------------------------------
 * ALTER USER MAPPING
 * ----------------------------------------------------------------
 */

static bool
is_hashed(const TkSentTable *table, const TkColumn *column)
{
	const TkMask *mask = find_mask(table->entry->masks, column->name);

	return mask != NULL && mask->kind == TK_MASK_HASH;
}

static void
warn_of_new_hashes(const TkDefinition *d)
{
	ListCell   *lc;

	foreach(lc, tk_find_sent_tables(d, tk_published_oids(d)))
	{
		const TkSentTable *table = (const TkSentTable *) lfirst(lc);
		const TkRelation *shape = table->entry->masks != NIL ? describe_with_key(table) : NULL;
		bool		values = false;
		bool		keys = false;

		for (int i = 0; shape != NULL && i < shape->ncolumns; i++)
			values |= is_hashed(table, &shape->columns[i]);
		for (int i = 0; shape != NULL && i < shape->nkeys; i++)
			keys |= is_hashed(table, &shape->columns[shape->keys[i]]);
		if (values)
			warn_of_form(table, shape, keys, "by the new mask_key");
	}
}

List *
tk_follow_mask_keys(const Node *stmt, const List *before)
{
	MemoryContext caller = CurrentMemoryContext;
	List	   *keys = NIL;
	Privileged	saved;
	ListCell   *lc;
	const ListCell *old;

	if ((!IsA(stmt, AlterUserMappingStmt) && !IsA(stmt, CreateUserMappingStmt) && !IsA(stmt, DropUserMappingStmt)) ||
		!OidIsValid(tk_own_table("warning")) || !OidIsValid(tk_catalog_oid()))
		return NIL;
	CommandCounterIncrement();
	SPI_connect();
	tk_begin_privileged(&saved);
	foreach(lc, tk_definitions_at_home())
	{
		const TkDefinition *d = (const TkDefinition *) lfirst(lc);
		const char *key = tk_mask_key(d);
		MemoryContext spi;
		MaskKey    *noted;

		if (key == NULL)
			continue;
		foreach(old, before)
		{
			noted = (MaskKey *) lfirst(old);
			if (noted->pipeline_id == d->pipeline_id && strcmp(noted->key, key) != 0)
				warn_of_new_hashes(d);
		}
		spi = MemoryContextSwitchTo(caller);
		noted = palloc(sizeof(MaskKey));
		noted->pipeline_id = d->pipeline_id;
		noted->key = pstrdup(key);
		keys = lappend(keys, noted);
		MemoryContextSwitchTo(spi);
	}
	tk_end_privileged(&saved);
	SPI_finish();
	return keys;
}

/* ----------------------------------------------------------------
 * ALTER PUBLICATION
 * ----------------------------------------------------------------
 */

static Publishing *
find_publishing(const TkDefinition *d)
{
	ListCell   *lc;

	foreach(lc, publishings)
	{
		if (((Publishing *) lfirst(lc))->pipeline_id == d->pipeline_id)
			return (Publishing *) lfirst(lc);
	}
	return NULL;
}

static void
note_publishing(const TkDefinition *d)
{
	List	   *tables;
	List	   *stale;
	MemoryContext caller;
	Publishing *publishing;
	ListCell   *lc;

	if (find_publishing(d) != NULL)
		return;
	tables = tk_published_oids(d);
	stale = tk_tables_with_stale_keys(d);
	caller = MemoryContextSwitchTo(TopTransactionContext);
	publishing = palloc0(sizeof(Publishing));
	publishing->stale = list_copy(stale);
	publishing->pipeline_id = d->pipeline_id;
	publishing->tables = list_copy(tables);
	publishing->operations = tk_operations_of_publication(d);
	foreach(lc, tables)
		publishing->filters = lappend(publishing->filters, tk_row_filter(lfirst_oid(lc), d->publication_oid));
	publishings = lappend(publishings, publishing);
	MemoryContextSwitchTo(caller);
}

static bool
has_written_to(const TkSentTable *table)
{
	bool		result = false;
	ListCell   *lc;

	foreach(lc, tk_sent_leaves(table))
	{
		Relation	rel = result ? NULL : RelationIdGetRelation(lfirst_oid(lc));

		if (!RelationIsValid(rel))
			continue;
		result = CheckRelationLockedByMe(rel, RowExclusiveLock, false) || tk_has_new_file(rel);
		RelationClose(rel);
	}
	return result;
}

/*
 * Others don't see that a table leaves and returns in one transaction.  But the changes of that transaction in between
 * aren't sent, and the table's warnings went when it left.
 */
static void
warn_of_short_absence(const TkDefinition *d, const Publishing *before, Oid relid)
{
	const TkSentTable *table = find_sent_table(d, relid);

	if (table != NULL && (tk_oid_set_has(before->stale, relid) || has_written_to(table)))
		warn_of_absence(table);
}

/* A table that the worker still knows has left a moment ago, and its first records may not be written yet. */
static void
warn_of_arrival(const TkDefinition *d, const Publishing *before, Oid relid)
{
	const TkSentTable *table = find_sent_table(d, relid);
	bool		known = false;
	ListCell   *lc;

	foreach(lc, table != NULL && tk_has_snapshots() ? tk_oids_not_in_set(tk_sent_leaves(table), before->tables) : NIL)
		known = known || tk_load_snapshot(d, lfirst_oid(lc))->state != TK_SNAPSHOT_NONE;
	if (known && has_had_rows(table))
		warn_of_absence(table);
	else
		tk_warn_of_used_topic(d, relid);
}

/* If the pipeline makes snapshots, the worker copies these tables again by itself. */
static void
compare_publishing(const TkDefinition *d)
{
	Publishing *before = find_publishing(d);
	List	   *tables = tk_published_oids(d);
	bool		more_operations;
	MemoryContext caller;
	ListCell   *lc;
	ListCell   *filter;

	if (before == NULL)
		return;
	more_operations = (tk_operations_of_publication(d) & ~before->operations) != 0;
	foreach(lc, tk_oids_not_in_set(tables, before->tables))
		warn_of_arrival(d, before, lfirst_oid(lc));
	foreach(lc, tk_oids_in_set(before->away, tables))
		warn_of_short_absence(d, before, lfirst_oid(lc));
	caller = MemoryContextSwitchTo(TopTransactionContext);
	before->away = tk_make_oid_set(list_concat(before->away, tk_oids_not_in_set(before->tables, tables)));
	MemoryContextSwitchTo(caller);
	forboth(lc, before->tables, filter, before->filters)
	{
		const char *now = tk_row_filter(lfirst_oid(lc), d->publication_oid);
		bool		filtered = now != NULL && !same_text(now, lfirst(filter));
		bool		widened = lfirst(filter) != NULL && !same_text(now, lfirst(filter));
		const TkSentTable *table = filtered || widened || more_operations ? find_sent_table(d, lfirst_oid(lc)) : NULL;

		if (table != NULL && widened)
			warn_of_uncopied(table, tk_sent_leaves(table));
		if (table != NULL && filtered)
			warn_of_filter(table, tk_topic_of_table(d, table->relid, table->entry));
		if (table != NULL && more_operations)
			warn_of_operations(table, before->operations);
	}
}

static void
visit_pipelines(const Node *stmt, void (*visit) (const TkDefinition *d))
{
	Privileged	saved;
	ListCell   *lc;

	if (!IsA(stmt, AlterPublicationStmt) || !OidIsValid(tk_own_table("warning")) || !OidIsValid(tk_catalog_oid()))
		return;
	CommandCounterIncrement();
	SPI_connect();
	tk_begin_privileged(&saved);
	foreach(lc, tk_definitions_at_home())
	{
		const TkDefinition *d = (const TkDefinition *) lfirst(lc);

		if (same_text(d->publication, ((const AlterPublicationStmt *) stmt)->pubname))
			visit(d);
	}
	tk_end_privileged(&saved);
	SPI_finish();
}

void
tk_note_publication(const Node *stmt)
{
	visit_pipelines(stmt, note_publishing);
}

void
tk_compare_publication(const Node *stmt)
{
	visit_pipelines(stmt, compare_publishing);
}

void
tk_reset_publications(void)
{
	publishings = NIL;
}
