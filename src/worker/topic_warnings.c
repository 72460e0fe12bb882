/*
 * topic_warnings.c
 *	  Warns of a table whose topic has lost records, has got more partitions or has another cleanup.policy.
 *
 * The worker calls this while it runs, so nothing here waits for a lock on the table.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/rel.h"

#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "pipelines/supplied.h"
#include "publishing/shapes.h"
#include "topics/cluster.h"
#include "warnings/warnings.h"
#include "worker/topic_warnings.h"

/* The rows that are deleted by now are missed by nobody. */
static void
warn_of_loss(const TkSentTable *table, const char *topic, const char *loss)
{
	TkWarning	warning = {.kind = TK_WARNING_ROWS_MISSING,.table = table->relid};

	warning.members = tk_filter_oids(tk_sent_leaves(table), tk_has_rows);
	warning.reason = psprintf("topic \"%s\" %s, so it lacks rows of table %s", topic, loss,
							  tk_qualified_name(table->relid));
	if (!table->options->create_topics)
		warning.hint = "If the topic is still missing, create it.";
	if (warning.members != NIL)
		tk_warn(table->d, &warning);
}

/* True in doubt, because this waits for no lock. */
static bool
has_key(const TkSentTable *table)
{
	TkRelation *shape;

	if (!ConditionalLockRelationOid(table->relid, AccessShareLock))
		return true;
	shape = tk_describe_shape(table);
	if (shape != NULL)
		tk_describe_shape_key(table, shape, NIL);
	UnlockRelationOid(table->relid, AccessShareLock);
	return shape != NULL && shape->nkeys > 0;
}

/*
 * An empty table gets the warning too, because the deletes that have emptied it may have missed their rows.  No repair
 * moves a row, because consumers could get the delete in its old partition after the record in its new one.
 */
static void
warn_of_partitions(const TkSentTable *table, const char *topic, int partitions, int had_partitions)
{
	TkWarning	warning = {.kind = TK_WARNING_REDEFINED,.table = table->relid,.needs_new_topic = true};
	const char *name = tk_qualified_name(table->relid);

	warning.reason = psprintf("topic \"%s\" has %d partitions instead of %d, so updates and deletes of table %s "
							  "can go to another partition than the earlier records of their rows",
							  topic, partitions, had_partitions, name);
	tk_warn(table->d, &warning);
}

/* Can an UPDATE of the leaf have been sent with a placeholder?  True in doubt, because this waits for no lock. */
static bool
may_have_placeholders(Oid leaf)
{
	FormData_pg_class form;
	Relation	relation;
	bool		used;

	if (!tk_read_class(leaf, &form) || form.relreplident == REPLICA_IDENTITY_FULL || !OidIsValid(form.reltoastrelid))
		return false;
	if (!ConditionalLockRelationOid(form.reltoastrelid, AccessShareLock) ||
		(relation = try_relation_open(form.reltoastrelid, NoLock)) == NULL)
		return true;
	used = RelationGetNumberOfBlocks(relation) > 0 || tk_is_supplied(leaf);
	relation_close(relation, AccessShareLock);
	return used;
}

static void
warn_of_compaction(const TkSentTable *table, const char *topic)
{
	TkWarning	warning = {.kind = TK_WARNING_VALUE_MISSING,.table = table->relid};
	const char *name = tk_qualified_name(table->relid);

	warning.members = tk_filter_oids(tk_filter_oids(tk_sent_leaves(table), may_have_placeholders), tk_has_rows);
	warning.reason = psprintf("topic \"%s\" has become compacted, so it loses the TOASTed values of table %s "
							  "that earlier updates may have been sent without", topic, name);
	if (warning.members != NIL)
		tk_warn(table->d, &warning);
}

/* No repair settles the warning, and an empty table gets it too, because later rows will expire. */
static void
warn_of_expiry(const TkSentTable *table, const char *topic)
{
	TkWarning	warning = {.kind = TK_WARNING_TOPIC_EXPIRES,.table = table->relid};

	warning.reason = psprintf("topic \"%s\" has got a retention, so it loses the rows of table %s "
							  "that don't change within that time", topic, tk_qualified_name(table->relid));
	warning.hint = psprintf("Run kafka-configs.sh --bootstrap-server %s --alter --topic %s "
							"--add-config cleanup.policy=compact to keep them. "
							"CALL kafka.repair_expired(%s, %s) sends those that are gone.",
							tk_name_bootstrap_servers(table->d->server), topic, quote_literal_cstr(table->d->name),
							quote_literal_cstr(tk_qualified_name(table->relid)));
	tk_warn(table->d, &warning);
}

void
tk_warn_of_changed_topic(const TkSentTable *table, const char *topic, int partitions, const TkTopicChange *change)
{
	if (change->loss != NULL && (table->operations & (TK_OP_INSERT | TK_OP_UPDATE)) != 0)
		warn_of_loss(table, topic, change->loss);
	if (table->entry->outbox)
		return;
	if (change->newly_expires && (table->operations & (TK_OP_INSERT | TK_OP_UPDATE)) != 0)
		warn_of_expiry(table, topic);
	if (change->had_partitions > 0 && (table->operations & (TK_OP_UPDATE | TK_OP_DELETE)) != 0 && has_key(table))
		warn_of_partitions(table, topic, partitions, change->had_partitions);

	/* The topic may have placeholders from a time with another option or another default. */
	if (change->newly_compacted && (table->operations & TK_OP_UPDATE) != 0 &&
		table->options->toast != TK_TOAST_PLACEHOLDER)
		warn_of_compaction(table, topic);
}
