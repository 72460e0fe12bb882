/*
 * restorable.c
 *	  Tells whether auto_repair would restore a topic that lacks some changes, so that a pipeline may give them up.
 *
 * A repair sends the rows that differ, and deletes the keys that only the topic has.  So consumers end with the table's
 * rows, and lack only the versions in between.  That needs a verdict (verify/README), and a topic that still has each
 * key that a consumer may have.  In doubt a table counts as one that can't be restored.
 *
 * There is one exception.  After a swap or a removed partition the repair may have to keep all stale keys, because it
 * can't tell deleted rows from archived ones.  Such a topic has stale keys anyway, so it is no obstacle, and the warning
 * "skipped" stays until the user decides.
 */
#include "postgres.h"

#include "catalog/pg_class.h"
#include "utils/lsyscache.h"

#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "own_catalog/takeover.h"
#include "pipelines/supplied.h"
#include "publishing/shapes.h"
#include "review/restorable.h"
#include "review/review.h"
#include "tables/hypertables.h"
#include "tables/leaves.h"
#include "tables/table_topic.h"
#include "topics/topic_history.h"
#include "warnings/repair_plan.h"
#include "warnings/warnings.h"

#define KIND(name) TK_WARNING_BIT(TK_WARNING_##name)

/* With these warnings a comparison has no verdict, or can't tell which row a key belongs to. */
#define KINDS_WITHOUT_VERDICT \
	(KIND(NO_KEY) | KIND(KEY_NOT_UNIQUE) | KIND(KEY_INEXACT) | KIND(PARTITION_NOT_SENT) | KIND(COMPRESSED_CHUNKS))

#define ROW_OPERATIONS (TK_OP_INSERT | TK_OP_UPDATE | TK_OP_DELETE)

/* Gives list_sort() the order of topics. */
static int
compare_topics(const ListCell *a, const ListCell *b)
{
	return strcmp(((const TkTopicName *) lfirst(a))->topic, ((const TkTopicName *) lfirst(b))->topic);
}

List *
tk_list_planned_topics(const char *pipeline, const List *tables)
{
	List	   *topics = NIL;
	ListCell   *each;
	const ListCell *lc;

	foreach(each, tk_load_definitions(true))
	{
		const TkDefinition *d = lfirst(each);

		if (pipeline != NULL && strcmp(d->name, pipeline) == 0)
			continue;
		foreach(lc, tk_published_oids(d))
			topics = lappend(topics, tk_names_of_table(d, lfirst_oid(lc), tk_load_table_entry(d, lfirst_oid(lc))));
	}
	foreach(lc, tables)
	{
		const TkSentTable *table = lfirst(lc);

		topics = lappend(topics, tk_names_of_table(table->d, table->relid, table->entry));
	}
	list_sort(topics, compare_topics);
	return topics;
}

List *
tk_list_used_topics(void)
{
	return tk_list_planned_topics(NULL, NIL);
}

/* Returns the place of the first topic in the sorted list that is not before this one. */
static int
find_first_user(const List *topics, const char *topic)
{
	int			low = 0;
	int			high = list_length(topics);

	while (low < high)
	{
		int			middle = low + (high - low) / 2;

		if (strcmp(((const TkTopicName *) list_nth(topics, middle))->topic, topic) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

/* Does a key_field keep the keys of two tables apart? */
static bool
have_different_tags(const TkKeyTag *a, const TkKeyTag *b)
{
	return a->field != NULL && b->field != NULL && strcmp(a->field, b->field) == 0 && strcmp(a->value, b->value) != 0;
}

/* May another table have the same keys in this topic?  The list has the table's own topic too. */
static bool
shares_keys(const TkTopicName *own, const List *topics)
{
	int			users = 0;

	for (int i = find_first_user(topics, own->topic); i < list_length(topics) && users <= 1; i++)
	{
		const TkTopicName *other = list_nth(topics, i);

		if (strcmp(own->topic, other->topic) != 0)
			break;
		users += !have_different_tags(&own->key_tag, &other->key_tag);
	}
	return users > 1;
}

const char *
tk_judge_restoring_options(const TkSentTable *table)
{
	if (table->entry->outbox)
		return TK_OUTBOX_OBSTACLE;
	if (table->options->auto_repair != TK_AUTO_REPAIR_ALL)
		return "the option auto_repair is not \"all\"";
	if (!table->options->snapshot)
		return "the option snapshot is \"none\"";
	if (!table->options->any_origin)
		return "the option origin leaves out replicated changes";
	if ((table->operations & ROW_OPERATIONS) != ROW_OPERATIONS || table->options->layout.deletes == TK_DELETES_DROP)
		return "its inserts, updates and deletes are not all sent";
	if ((table->entry->ignored_warnings & KIND(SKIPPED)) != 0)
		return "its option ignore_warnings has \"skipped\"";
	return NULL;
}

/* Returns the kind of a warning that leaves the table without a verdict, or NULL.  A planned pipeline has stored none. */
static const char *
find_warning_without_verdict(const TkSentTable *table)
{
	List	   *stored;
	ListCell   *lc;

	if (table->d->pipeline_id != 0)
	{
		stored = tk_list_warnings(table->d, "table", table->relid, KINDS_WITHOUT_VERDICT);
		return stored != NIL ? tk_get_text(linitial(stored), "kind") : NULL;
	}
	foreach(lc, tk_list_findings(table))
	{
		TkWarningKind kind = ((const TkWarning *) lfirst(lc))->kind;

		if ((TK_WARNING_BIT(kind) & KINDS_WITHOUT_VERDICT) != 0)
			return tk_warning_name(kind);
	}
	return NULL;
}

/* Returns why a repair can't compare the table's rows with their records, or NULL. */
static const char *
judge_rows(const TkSentTable *table)
{
	TkRelation *shape = tk_describe_shape(table);
	const char *warning;
	ListCell   *lc;

	if (shape != NULL)
		tk_describe_shape_key(table, shape, NIL);
	if (shape == NULL || shape->nkeys == 0 || shape->missing_key != NULL || shape->masked_key != NULL)
		return "its records have no key";
	warning = find_warning_without_verdict(table);
	if (warning != NULL)
		return psprintf("it has the warning %s", warning);
	if (tk_test_relation(table->relid, tk_has_compression))
		return "it has compression";
	foreach(lc, tk_sent_leaves_of(table->d, table->relid))
	{
		Oid			leaf = lfirst_oid(lc);

		if (get_rel_relkind(leaf) != RELKIND_RELATION || get_rel_persistence(leaf) != RELPERSISTENCE_PERMANENT)
			return psprintf("the WAL lacks the rows of %s", tk_qualified_name(leaf));
		if (tk_is_withheld(table, leaf))
			return "its updates and deletes are not sent";
		if (tk_lacks_ranges(leaf))
			return "the relay can't read it by ranges";
	}
	return NULL;
}

/* Has the pipeline provably sent nothing to the topics that kafka.written_topic lacks? */
static bool
knows_written_topics(const TkDefinition *d)
{
	TkState		state;

	tk_state_load(d, &state);
	return !state.started || tk_find_written_topic(d, state.progress_topic) != NULL;
}

/* Returns why the topic may lose keys that consumers have, or NULL.  written: its row in kafka.written_topic, or NULL. */
static const char *
judge_expiry(const TkSentTable *table, const TkRow *written, const TkTopicSettings *foreseen)
{
	const char *const expire = "the records of its topic expire";
	const char *const may_expire = "the records of its topic may expire";

	if (written != NULL && tk_is_null(written, "expires"))
		return may_expire;
	if (written != NULL)
		return DatumGetBool(tk_get_value(written, "expires")) ? expire : NULL;
	if (foreseen != NULL && foreseen->cleanup != TK_CLEANUP_UNKNOWN)
		return tk_records_expire(foreseen) ? expire : NULL;
	return table->options->create_topics && table->options->compact_topics && knows_written_topics(table->d) ?
		NULL : may_expire;
}

/*
 * Returns why the topic doesn't let a repair restore the table, or NULL.  The repair deletes no key that is older than
 * the pipeline's first record (verify/protected_keys.c).
 */
static const char *
judge_topic(const TkSentTable *table, bool removes_keys, const List *topics, const TkTopicSettings *foreseen)
{
	const TkTopicName *names = tk_names_of_table(table->d, table->relid, table->entry);
	const TkRow *written = tk_find_written_topic(table->d, names->topic);
	const char *expiry = judge_expiry(table, written, foreseen);

	if (shares_keys(names, topics))
		return "its topic is shared with another table";
	if (expiry != NULL)
		return expiry;
	if (removes_keys && (written != NULL ? !tk_is_null(written, "first_offsets") :
						 tk_find_row("takeover", TK_CELLS(TK_OF_PIPELINE(table->d->pipeline_id))) != NULL))
		return "its topic has keys from before the pipeline, which no automatic repair deletes";
	return NULL;
}

const char *
tk_judge_restoring(const TkSentTable *table, bool removes_keys, const List *topics, const TkTopicSettings *foreseen)
{
	const char *why = tk_judge_restoring_options(table);

	if (why == NULL)
		why = judge_rows(table);
	if (why == NULL)
		why = judge_topic(table, removes_keys, topics, foreseen);
	if (why == NULL)
		why = tk_find_repair_ban(table->d, table->relid, removes_keys);
	return why;
}

const char *
tk_describe_obstacle(const char *table, const char *obstacle)
{
	return obstacle != NULL ? psprintf("no automatic repair restores table %s: %s", table, obstacle) : NULL;
}
