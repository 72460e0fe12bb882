/*
 * swaps.c
 *	  What becomes of a topic when its table gives up its name, and when another table takes that name.
 *
 *	ALTER TABLE orders RENAME TO orders_old;	-- or DROP, SET SCHEMA, ALTER SCHEMA ... RENAME
 *	ALTER TABLE orders_new RENAME TO orders;	-- or CREATE TABLE, or one of the above
 *
 * Publications know a table by its OID, but consumers know it by its name.  Every swap has these two steps, which may
 * be in different transactions.  In the first a sent table, the "predecessor", vacates its name, and we store the name
 * with the table's options (vacated.h).  In the second a "successor" takes the name.  With "follow": "name" it gets the
 * topic and the stored options.  Otherwise it gets a warning.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "commands/extension.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "base/pg_compat.h"
#include "changes/retyped.h"
#include "changes/ruled_names.h"
#include "masks/column_events.h"
#include "masks/inherited.h"
#include "masks/kept_masks.h"
#include "masks/late_masks.h"
#include "masks/name_warnings.h"
#include "masks/selection.h"
#include "masks/table_rules.h"
#include "membership/admission.h"
#include "membership/held_back.h"
#include "membership/identities.h"
#include "membership/matching.h"
#include "membership/swaps.h"
#include "membership/withheld.h"
#include "options/option_values.h"
#include "own_catalog/journal.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "own_catalog/relay_copies.h"
#include "pipelines/gate.h"
#include "publishing/definition_checks.h"
#include "publishing/detached.h"
#include "publishing/own_identity.h"
#include "publishing/resync.h"
#include "publishing/sent_table.h"
#include "publishing/snapshot_bounds.h"
#include "publishing/touched.h"
#include "publishing/vacated.h"
#include "publishing/wanted.h"
#include "registry/table_changes.h"
#include "review/change_warnings.h"
#include "tables/children.h"
#include "tables/leaves.h"
#include "tables/snapshot_request.h"
#include "tables/table_topic.h"
#include "topics/archives.h"
#include "topics/left_topics.h"
#include "topics/topic_history.h"
#include "warnings/kept_keys.h"
#include "warnings/proposals.h"
#include "warnings/warnings.h"

#define BY_NAME "has the name of a table that was sent"

/* Does a table with these options send deletes?  If not, its topic has stale keys anyway, and they need no warning. */
static bool
sends_deletes(const TkDefinition *d, Jsonb *options)
{
	const TkTableOptions *table = tk_parse_table_options(options, d->name);

	return (tk_table_operations(table, tk_options_of(d)->operations) & TK_OP_DELETE) != 0;
}

/* ----------------------------------------------------------------
 * A table gives up its name
 * ----------------------------------------------------------------
 */

/* Reconstructs the facts about a table as it was before the command.  A dropped table's parents may be gone too. */
static TkTableFacts *
recall_facts(const TkScope *scope, const TkTouched *table)
{
	TkTableFacts *facts = table->dropped ? NULL : tk_read_table_facts(scope, table->relid);
	int32		id = scope->d->pipeline_id;
	const ListCell *lc;

	if (facts == NULL)
	{
		facts = palloc0(sizeof(TkTableFacts));
		facts->named_by = table->named_by;
	}
	foreach(lc, table->parents)
	{
		if (table->partition)
			facts->parent = tk_read_table_facts(scope, lfirst_oid(lc));
		else if (tk_sends_children(id, lfirst_oid(lc)) || OidIsValid(tk_sending_parent(id, lfirst_oid(lc))))
			facts->sending_parent = lfirst_oid(lc);
	}
	facts->relid = table->relid;
	facts->schema = table->schema;
	facts->name = table->name;
	facts->kind = table->partitioned ? RELKIND_PARTITIONED_TABLE : RELKIND_RELATION;
	facts->logged = table->logged;
	facts->schema_in = table->dropped ? table->schema_in : tk_schema_publications(table->schema_oid);
	if (!table->partition)
		facts->parent = NULL;
	return facts;
}

/*
 * Did the table have a topic of its own before the command?  An unlogged table counts as long as it has a warning of
 * stale keys.  A dropped partition counts only if it was added by name, and not as a stand-in (withheld.c).
 */
static bool
was_sent(const TkDefinition *d, const TkTouched *table)
{
	TkScope		scope = tk_load_scope(d);

	if (!table->logged)
		return tk_has_stale_keys(d, table->relid);
	if (table->dropped && table->partition &&
		(d->publication != NULL ? !list_member_oid(table->named_by, d->publication_oid) :
		 tk_load_table_entry(d, table->relid) == NULL))
		return false;
	return tk_judge_table(&scope, recall_facts(&scope, table)).root == table->relid;
}

static bool
hides_columns(Jsonb *options)
{
	return tk_has_option(options, "mask") || tk_has_option(options, "columns");
}

/*
 * Must a successor get the options of a table that had no topic?  With a user's publication such a table may have masks
 * for its partitions, or be waiting for ALTER PUBLICATION.  It may also be a dropped partition that was sent under its
 * own name.
 */
static bool
has_options_to_leave(const TkDefinition *d, const TkTouched *table)
{
	const Publication *publication = d->publication != NULL ? tk_publication(d->publication_oid) : NULL;
	const TkTableEntry *entry;

	if (d->publication == NULL ||
		(table->partition && (!tk_options_of(d)->follow_name || publication == NULL || publication->pubviaroot)))
		return false;
	entry = tk_load_table_entry(d, table->relid);
	return entry != NULL && (table->partition ? JB_ROOT_COUNT(entry->options) > 0 : hides_columns(entry->options));
}

/*
 * The worker withdraws the warning if the topic has never got a record (worker/used_topics.c).  It can't tell that
 * after ALTER SCHEMA ... RENAME, which doesn't wait for the table's writers.  is_unused: only changes that the pipeline
 * has yet to send can reach the topic, so the client gets no message.
 */
static void
warn_of_loss(const TkDefinition *d, const TkTouched *table, bool is_unused)
{
	const char *name = quote_qualified_identifier(table->schema, table->name);
	TkWarning	warning = {.kind = TK_WARNING_TABLE_GONE,.table = table->relid};
	const TkTableEntry *entry = tk_load_table_entry(d, table->relid);
	const char *topic = tk_names_of_former_table(d, table->schema, table->name, tk_given_topic(entry))->topic;

	if ((table->dropped || tk_is_locked_here(table->relid, AccessExclusiveLock)) &&
		(entry == NULL || !entry->outbox) && topic[0] != '\0')
	{
		ForceSyncCommit();
		warning.members = TK_PRESUMED_USE;
		warning.topic = topic;
		tk_note_table_change();
	}
	warning.reason = table->dropped ?
		psprintf("table %s was dropped%s, but its rows stay in its topic", name,
				 tk_is_relay_copy(table->relid) ? " or has left the relay's patterns" : "") :
		psprintf("table %s has become %s, which is not sent, but its rows stay in its topic", name,
				 tk_qualified_name(table->relid));
	if (!is_unused || warning.members == NIL || (entry != NULL && (entry->ignored_warnings & TK_WARNING_BIT(warning.kind)) != 0))
		tk_warn(d, &warning);
	else
		(void) tk_store_warning(d, &warning);
}

/* Do the topic rules give the old and the new name the same topic?  If so, warns if the keys' schema or tag changes. */
static bool
keeps_topic(const TkDefinition *d, const TkTouched *table)
{
	const TkTopicName *now = tk_names_of_table(d, table->relid, NULL);
	const TkTopicName *before = tk_names_of_former_table(d, table->schema, table->name, NULL);

	if (d->routing.naming.rules == NIL || before->topic[0] == '\0' || strcmp(before->topic, now->topic) != 0)
		return false;
	if ((tk_keys_have_schemas(tk_options_of(d)) && strcmp(before->schemas, now->schemas) != 0) ||
		!tk_is_same_tag(&before->key_tag, &now->key_tag))
		tk_apply_bits(tk_make_sent_table(d, table->relid, NULL), TK_DIFF_KEY_COLUMNS);
	return true;
}

static bool
has_option_topic(const TkDefinition *d, Oid relid)
{
	const TkTableEntry *entry = tk_load_table_entry(d, relid);

	return entry != NULL && (entry->settings.topic != NULL || entry->outbox);
}

static bool
will_take_over(const TkDefinition *d, Oid relid)
{
	return tk_options_of(d)->follow_name && tk_find_vacated(d, relid) != NULL;
}

/*
 * Warns that a renamed table's new topic lacks its rows, unless tk_follow_rename() has just restarted the table's
 * snapshot.  An archive stays one.  It may be in use if it gets another name, and only then its warning shows again.
 */
static void
warn_of_new_topic(const TkDefinition *d, const TkTouched *table)
{
	TkWarning	warning = {.kind = TK_WARNING_RENAMED,.table = table->relid};
	bool		has_rows = false;
	ListCell   *lc;

	foreach(lc, tk_sent_leaves_of(d, table->relid))
	{
		if (tk_has_own_request(d, lfirst_oid(lc), TK_REPEAT_OPTIONS))
			continue;
		warning.members = lappend_oid(warning.members, lfirst_oid(lc));
		has_rows = has_rows || tk_has_rows(lfirst_oid(lc));
	}
	if (tk_is_archive(d, table->relid))
	{
		if (strcmp(table->name, get_rel_name(table->relid)) == 0)
			return;
		tk_withdraw_warnings(d, table->relid, TK_WARNING_BIT(TK_WARNING_RENAMED), NIL);
		warning.traits = TK_TRAIT_CHOSEN;
	}
	if (!has_rows)
		return;
	warning.reason = psprintf("table %s has become %s, and its new topic lacks the rows that exist already",
							  quote_qualified_identifier(table->schema, table->name), tk_qualified_name(table->relid));
	tk_warn(d, &warning);
}

/* Has the pipeline never written to the topic that the table had before the command? */
static bool
had_unwritten_topic(const TkDefinition *d, const TkTouched *table)
{
	const char *given = tk_given_topic(tk_load_table_entry(d, table->relid));

	return tk_find_written_topic(d, tk_names_of_former_table(d, table->schema, table->name, given)->topic) == NULL;
}

/*
 * May the topic have keys of the table?  Not of a partition that one transaction detaches and drops or renames: it
 * has that topic for a moment, but the topic never gets the snapshot.  Nor of a table that one renames and drops.
 */
static bool
has_sent_keys(const TkDefinition *d, const TkTouched *table)
{
	if (!table->dropped)
	{
		bool		is_passing = tk_find_note(TK_NOTE_DETACHED, table->relid, InvalidOid) != NULL &&
		tk_has_just_joined(d, table->relid) &&
		tk_filter_oids(tk_sent_leaves_of(d, table->relid), tk_is_written_here) == NIL;

		return is_passing ? tk_has_stale_keys(d, table->relid) : tk_has_any_keys(d, table->relid);
	}
	if (!table->written && tk_has_just_moved(d, table->relid) && had_unwritten_topic(d, table))
		return false;
	return (table->had_rows && (table->written || !tk_has_just_joined(d, table->relid))) ||
		tk_has_stale_keys(d, table->relid);
}

/*
 * Stores the table's old name.  Returns whether its topic may have keys of it; even an empty table may have stale ones.
 *
 * The next migration gives the name of an archive to its own old table, which would be sent whole as a successor.  So if
 * the archive's topic is unused, that name is stored only for a filter or the option topic.  Hidden columns stay hidden
 * by their names.
 */
static bool
vacate(const TkDefinition *d, const TkTouched *table, bool sent, bool is_unused)
{
	const TkTableEntry *entry = is_unused ? tk_load_table_entry(d, table->relid) : NULL;
	TkVacated	vacated = {.relid = table->relid};

	if (!sent && !has_options_to_leave(d, table))
		return false;
	vacated.columns = table->dropped ? table->columns : tk_column_names(table->relid);
	vacated.types = table->dropped ? table->types : tk_column_types(table->relid, vacated.columns);
	vacated.had_rows = sent && has_sent_keys(d, table);
	vacated.kept_hidden = tk_describe_kept_warning(d, table->relid);
	if (!is_unused || (entry != NULL && (tk_has_option(entry->options, "where") || entry->settings.topic != NULL)))
		tk_vacate_name(d, table->schema, table->name, &vacated);
	return vacated.had_rows;
}

/*
 * A renamed table leaves its old topic, which consumers may still read, so the table gets a warning.  If it takes over
 * another topic, it loses its warnings of stale keys, which must not keep the repair of that topic from deleting.
 */
static void
leave_topic(const TkDefinition *d, const TkTouched *table, bool had_rows)
{
	const char *old_topic = pstrdup(tk_names_of_former_table(d, table->schema, table->name, NULL)->topic);
	bool		takes_over = will_take_over(d, table->relid);

	if (takes_over && tk_find_vacated(d, table->relid)->relid != table->relid &&
		strcmp(old_topic, tk_names_of_table(d, table->relid, NULL)->topic) != 0)
	{
		tk_withdraw_warnings(d, table->relid, tk_kinds_with_remedy(TK_REMEDY_DELETE_STALE), NIL);

		/* tk_list_left_topics() needs this row, which the worker stores only for automatic deletes. */
		if (tk_options_of(d)->auto_repair != TK_AUTO_REPAIR_ALL && d->routing.naming.rules == NIL && had_rows)
			tk_store_written_tag(d, old_topic, TK_WHOLE_TOPIC, table->relid);
	}
	tk_warn_of_left_topic(d, table->relid, table->schema, table->name, had_rows && !takes_over);
}

/* A job for retention may move a detached partition to a schema of archives.  Its warning then stays dismissed. */
static bool
is_moved_archive(const TkDefinition *d, const TkTouched *table)
{
	return tk_find_reason_to_hold_back(d, table->relid) != NULL && tk_is_wanted_by_patterns(d, table->relid) &&
		strcmp(table->name, get_rel_name(table->relid)) == 0;
}

static void
follow_departure(const TkDefinition *d, const TkTouched *table)
{
	bool		renamed = !tk_has_kept_name(table);
	bool		had_topic = renamed && was_sent(d, table);
	bool		is_unused = had_topic && tk_is_archive(d, table->relid) && had_unwritten_topic(d, table);
	bool		had_rows = renamed && vacate(d, table, had_topic, is_unused);

	if (renamed)
		tk_follow_excluded(d, table);
	if (renamed && !table->dropped && !had_topic && d->publication != NULL && !will_take_over(d, table->relid))
		(void) tk_hold_back_new_table(d, table->relid, true);
	if (table->dropped)
		(void) tk_take_column_events(d, table->relid, NULL);
	else if (renamed && !is_moved_archive(d, table))
		tk_withdraw_warnings(d, table->relid, TK_WARNING_BIT(TK_WARNING_NOT_SENT), NIL);
	if (renamed)
		tk_rename_in_hints(d, table->relid, quote_qualified_identifier(table->schema, table->name));
	if (renamed && !table->dropped)
		tk_readdress_late_masks(d, table->relid, table->relid);
	if (!table->dropped && (renamed || table->partition != get_rel_relispartition(table->relid)))
		tk_match_again(d, table);
	if (had_topic && !table->dropped && tk_publishes_table(d, table->relid) && !has_option_topic(d, table->relid))
		leave_topic(d, table, had_rows);
	if (!had_rows)
		return;
	if (table->dropped || !tk_publishes_table(d, table->relid))
		warn_of_loss(d, table, is_unused);
	else if (!has_option_topic(d, table->relid) && !will_take_over(d, table->relid) && !keeps_topic(d, table))
		warn_of_new_topic(d, table);
}

/* ----------------------------------------------------------------
 * A table takes a name
 * ----------------------------------------------------------------
 */

static bool
has_left(const TkDefinition *d, Oid predecessor, Oid successor)
{
	return predecessor != successor && !tk_publishes_table(d, predecessor);
}

/*
 * May transactions still be writing to the predecessor under the old name?  Their records would overwrite the
 * successor's.  Only ALTER SCHEMA ... RENAME takes a name away without waiting for writers, and it leaves both tables
 * with the same relname.
 */
static bool
may_have_late_writers(Oid predecessor, Oid successor)
{
	const char *name = get_rel_name(predecessor);
	const char *taken = get_rel_name(successor);

	return predecessor != successor && name != NULL && taken != NULL && strcmp(name, taken) == 0;
}

/*
 * Protects the topic's keys from auto_repair, unless a plain table gets its own name back and so finds only its own
 * keys.  A table with partitions or children may have lost one while it had another name.
 */
static void
keep_earlier_keys(const TkDefinition *d, Oid relid, const TkVacated *vacated, bool lost)
{
	bool		has_members = tk_may_have_had_members(relid, vacated->options);

	if (OidIsValid(vacated->relid) && vacated->relid != relid && !lost)
		tk_keep_keys_of_predecessor(d, relid, vacated->relid);
	else if (vacated->relid != relid || has_members)
		tk_keep_keys(d, relid, TK_LOSS_TABLE);
	if (has_members && (vacated->relid == relid || !OidIsValid(vacated->relid)))
		tk_keep_keys(d, relid, TK_LOSS_PARTITION);
}

/*
 * Gives the warning "replaced".  We don't check whether the new table really lacks keys: the old one may be gone, and
 * comparing two large tables would prolong the migration's lock.  lost: the new table has not got the old one's
 * options.
 */
static void
warn_of_replacement(const TkDefinition *d, Oid relid, const TkVacated *vacated, bool lost)
{
	/* With a user's publication we don't block late writers, so an empty predecessor may still get rows. */
	bool		had_rows = vacated->had_rows ||
	(may_have_late_writers(vacated->relid, relid) && !tk_is_locked_here(vacated->relid, AccessExclusiveLock) &&
	 (d->publication != NULL || tk_sends_any_rows(d, vacated->relid)));
	bool		keys = had_rows && sends_deletes(d, vacated->options);
	TkWarning	warning = {.kind = TK_WARNING_REPLACED,.table = relid,.loses_no_rows = true};

	tk_withdraw_left_topic(d, vacated->relid, tk_topic_of_table(d, relid, tk_load_table_entry(d, relid)));
	tk_readdress_late_masks(d, vacated->relid, relid);
	if (vacated->relid != relid)
		tk_make_archive(d, vacated->relid);

	/* If the predecessor isn't sent any more, the new warning replaces all its warnings of stale keys. */
	tk_withdraw_warnings(d, vacated->relid, keys && has_left(d, vacated->relid, relid) ?
						 tk_kinds_with_remedy(TK_REMEDY_DELETE_STALE) : TK_WARNING_BIT(TK_WARNING_TABLE_GONE), NIL);
	if (!lost || !tk_has_option(vacated->options, "topic"))
		tk_check_successor(d, relid, vacated->columns, vacated->types);

	/* A table with the option topic has kept its topic under the other name, and so has missed nothing. */
	if (vacated->relid == relid && tk_has_option(vacated->options, "topic") && !tk_has_patterns(&d->patterns) &&
		d->publication == NULL)
		return;

	/* Protect the keys even if no deletes are sent and so no warning is given: that option may change. */
	if (had_rows || lost)
		keep_earlier_keys(d, relid, vacated, lost);
	if (!keys && !lost)
		return;
	warning.reason = psprintf("table %s %s%s%s", tk_qualified_name(relid),
							  vacated->relid == relid ? "has its name back" : "has replaced another one",
							  lost ? " without getting its options" : "",
							  keys ? ", and the topic may have keys that it lacks" : "");
	if (lost)
	{
		char	   *options = tk_format_options(tk_find_kept_options(d, relid, vacated));

		warning.hint = psprintf("Set them: %s.", tk_propose_table_options(d, relid, options));
	}
	tk_warn(d, &warning);
}

static const char *
propose_adding(const TkDefinition *d, Oid relid, const TkVacated *vacated)
{
	if (d->publication != NULL)
		return psprintf("Use ALTER PUBLICATION %s ADD TABLE %s.", quote_identifier(d->publication),
						tk_qualified_name(relid));
	return psprintf("Add it%s: %s.",
					JB_ROOT_COUNT(vacated->options) > 0 ? " with the options that its predecessor had" : "",
					tk_propose_return(d, relid, vacated, tk_no_options()));
}

/* Warns that a table has a vacated name, but isn't sent. */
static void
warn_of_stranger(const TkDefinition *d, Oid relid, const TkVacated *vacated)
{
	TkWarning	warning = {.kind = TK_WARNING_NOT_SENT,.table = relid};
	char	   *table = tk_qualified_name(relid);
	const char *hint = propose_adding(d, relid, vacated);

	if (tk_find_sending(d, relid).fate == TK_TABLE_UNLOGGED)
		hint = psprintf("ALTER TABLE %s SET LOGGED%s. If the warning stays: %s", table, tk_where_to_alter(relid), hint);
	warning.reason = psprintf("table %s " BY_NAME ", but is not sent", table);
	warning.hint = hint;
	tk_warn_not_sent(d, warning);
}

/* Are any rows of the table sent?  A user's publication may have only its partitions. */
static bool
is_sent(const TkDefinition *d, Oid relid)
{
	TkSending	sending = tk_find_sending(d, relid);

	return OidIsValid(sending.root) || sending.fate == TK_TABLE_SPLIT;
}

/* The successor's snapshot sends rows that the topic may have from the predecessor, so it counts as a repetition. */
static void
count_as_repetition(const TkDefinition *d, Oid relid)
{
	(void) tk_request_locked_joins(d, tk_filter_oids(tk_sent_leaves_of(d, relid), tk_has_rows), TK_REPEAT_REWRITE);
}

/*
 * Gives the successor the topic and options of its predecessor.  A user's publication may send the table even if that
 * fails.  So the options that hide columns are stored first, even if they name columns that the table lacks.
 */
static void
take_over(const TkDefinition *d, Oid relid, const TkVacated *stored, bool created)
{
	const TkVacated *vacated = tk_respell_filter(d, relid, stored);
	Jsonb	   *own = tk_gather_own_options(d, relid, vacated);
	Jsonb	   *hiding = d->publication != NULL ? tk_inherit_columns(own, vacated) : own;
	TkJoin		join = {.relid = relid,.options = tk_inherit_options(own, vacated),.copy = d->publication == NULL};
	bool		optionless = d->publication != NULL && JB_ROOT_COUNT(join.options) == 0 && JB_ROOT_COUNT(own) == 0 &&
	tk_find_table_rule(d, relid) == NULL;
	bool		returns = !is_sent(d, relid);
	const ErrorData *refusal = NULL;
	bool		had_topic;

	if (vacated->kept_hidden != NULL && vacated->relid != relid)
		tk_inherit_kept_warning(d, relid, vacated->kept_hidden);
	if (d->publication != NULL ? hides_columns(hiding) : is_sent(d, relid) && tk_has_option(hiding, "mask"))
		tk_protect(d, relid, hiding);
	join.predecessor = vacated->relid != relid ? vacated->relid : InvalidOid;
	join.predecessor_stays = d->publication != NULL ||
		(tk_is_wanted_by_patterns(d, join.predecessor) && !tk_is_scratch_table(d, join.predecessor, NULL));
	had_topic = OidIsValid(join.predecessor) && has_option_topic(d, join.predecessor);
	if (!optionless)
		refusal = tk_try_join(d, &join);
	if (refusal == NULL && returns)
		tk_warn_of_added_selection(d, relid, vacated->options, join.options);

	/* A predecessor that is still sent has lost its option topic, and so goes to the topic of its new name. */
	if (had_topic && !has_option_topic(d, join.predecessor) && tk_publishes_table(d, join.predecessor) &&
		!will_take_over(d, join.predecessor))
	{
		TkTouched	former = {.relid = join.predecessor,.name = get_rel_name(relid)};

		former.schema = get_namespace_name(get_rel_namespace(relid));
		warn_of_new_topic(d, &former);
	}
	if (!is_sent(d, relid))
	{
		if (refusal != NULL && get_rel_persistence(relid) != RELPERSISTENCE_UNLOGGED)
			tk_warn_of_refusal(d, relid, BY_NAME, refusal);
		else
			warn_of_stranger(d, relid, vacated);
		if (d->publication != NULL && get_rel_persistence(relid) == RELPERSISTENCE_PERMANENT)
		{
			if (vacated->had_rows)
				tk_note_filled_predecessor(d, relid);
			tk_occupy_name(d, relid);
		}
		return;
	}
	tk_occupy_name(d, relid);

	/* That warning was about the topic of the table's last name. */
	tk_withdraw_warnings(d, relid, TK_WARNING_BIT(TK_WARNING_RENAMED), NIL);
	if (refusal == NULL)
		ereport(NOTICE,
				(errmsg("table %s takes the place of its predecessor in pipeline \"%s\"",
						tk_qualified_name(relid), d->name)));
	else
		ereport(WARNING,
				(errmsg("table %s gets only the %s of its predecessor in pipeline \"%s\": %s",
						tk_qualified_name(relid), hiding != own ? "masks and the option columns" : "masks", d->name,
						refusal->message)));
	warn_of_replacement(d, relid, vacated, refusal != NULL);
	tk_warn_of_repeated_events(d, relid, created);
	if (!created && (!join.copy || refusal != NULL))
		tk_copy_attached(d, relid);
	if (tk_options_of(d)->snapshot && vacated->had_rows && (!created || (join.copy && refusal == NULL)))
		count_as_repetition(d, relid);
	if (!created || d->publication == NULL)
		tk_warn_of_uncopied(d, relid);
}

/* Is the table a partition that is sent to an ancestor's topic?  Then its own name doesn't matter. */
static bool
is_sent_with_root(const TkDefinition *d, Oid relid)
{
	Oid			root = get_rel_relispartition(relid) ? tk_find_sending(d, relid).root : InvalidOid;

	return OidIsValid(root) && root != relid;
}

/*
 * Must a table that is published already get the options of its rule?  It must if it begins a topic, by entering a
 * user's publication or by a new name that has another rule.
 */
static bool
comes_under_rule(const TkDefinition *d, const TkTouched *table)
{
	const TkTableRule *rule = tk_find_table_rule(d, table->relid);
	const Publication *publication = d->publication != NULL ? tk_publication(d->publication_oid) : NULL;

	if (rule == NULL || will_take_over(d, table->relid))
		return false;
	if (table->created || !was_sent(d, table) ||
		(table->partition && !get_rel_relispartition(table->relid) && publication != NULL && publication->pubviaroot))
		return publication != NULL;
	return rule != tk_find_rule_of_name(d, table->schema, table->name) && !has_option_topic(d, table->relid);
}

/*
 * Lets a table join or take over a topic if its name asks for that, or warns.  arrived: it has a new name, or has
 * become logged.  Without "arrived" this retries a table that could not join, say for lack of a key, after each ALTER
 * TABLE.
 */
static void
follow_arrival(const TkDefinition *d, const TkTouched *table, bool arrived)
{
	Oid			relid = table->relid;
	const TkVacated *vacated;
	bool		joined;

	/* A scratch table takes over no topic, not even that which an earlier one of its name has had. */
	if (tk_hold_back_new_table(d, relid, table->created) &&
		(!will_take_over(d, relid) || tk_is_scratch_table(d, relid, NULL)))
	{
		if (arrived && !tk_has_hidden_rows(d, relid, NULL) &&
			(d->publication != NULL || tk_find_reason_to_hold_back(d, relid) == NULL))
			(void) tk_tell_of_scratch_table(d, relid);
		else if (d->publication != NULL)
			tk_apply_table_rule(d, relid);
		else
			(void) tk_join_if_wanted(d, relid);
		return;
	}
	if (tk_waits_for_rule(d, relid) && !(arrived && will_take_over(d, relid)))
	{
		tk_apply_table_rule(d, relid);
		if (tk_waits_for_rule(d, relid))
			return;
	}
	if (!arrived && (d->publication != NULL || is_sent(d, relid)))
		return;
	vacated = tk_find_vacated(d, relid);

	/*
	 * A detached partition has a dismissed warning.  Under another name it may be in use, and so is warned of
	 * anew.
	 */
	if (arrived && !table->created && tk_find_reason_to_hold_back(d, relid) != NULL &&
		(vacated != NULL || strcmp(table->name, get_rel_name(relid)) != 0))
		tk_withdraw_warnings(d, relid, TK_WARNING_BIT(TK_WARNING_NOT_SENT), NIL);
	if (vacated != NULL && (d->publication != NULL ? !tk_selects_table(&d->patterns, relid) :
							tk_shuts_out_successor(d, relid, vacated)))
		return;
	if (vacated != NULL && !tk_hides_anything(vacated) && is_sent_with_root(d, relid))
		return;
	if (vacated != NULL && tk_options_of(d)->follow_name)
	{
		/* The masks depend on the table's columns, and ALTER SCHEMA ... RENAME hasn't locked the table. */
		if (tk_hides_anything(vacated))
			LockRelationOid(relid, AccessShareLock);
		if (SearchSysCacheExists1(RELOID, ObjectIdGetDatum(relid)))
			take_over(d, relid, vacated, table->created);
		return;
	}
	joined = tk_join_if_wanted(d, relid);
	if (vacated != NULL && is_sent(d, relid))
	{
		const TkTableEntry *entry = tk_load_table_entry(d, relid);

		tk_occupy_name(d, relid);
		warn_of_replacement(d, relid, vacated,
							JB_ROOT_COUNT(tk_find_kept_options(d, relid, vacated)) > 0 &&
							(entry == NULL || JB_ROOT_COUNT(entry->options) == 0));
		if (joined || (!table->created && !was_sent(d, table)))
			tk_warn_of_uncopied(d, relid);
	}
	else if (joined || (table->created && d->publication != NULL && is_sent(d, relid)))
		tk_warn_of_used_topic(d, relid);
	else if (!is_sent(d, relid) && !tk_is_wanted_by_patterns(d, relid))
	{
		/* An earlier warning may say why the table could not join by a pattern.  Now no pattern wants it. */
		if (vacated != NULL && (arrived || tk_has_caused_warning(d, relid, TK_WARNING_BIT(TK_WARNING_NOT_SENT))))
			warn_of_stranger(d, relid, vacated);
		else if (d->publication == NULL && tk_table_matches(d->patterns.include, relid))
			tk_withdraw_warnings(d, relid, TK_WARNING_BIT(TK_WARNING_NOT_SENT), NIL);
	}
}

void
tk_follow_waiting_tables(const TkDefinition *d)
{
	ListCell   *lc;

	if (!tk_options_of(d)->follow_name)
		return;
	foreach(lc, tk_tables_with_vacated_names(d))
	{
		Oid			relid = lfirst_oid(lc);
		const TkVacated *vacated = tk_find_vacated(d, relid);

		if (vacated != NULL && !is_sent(d, relid) && !tk_shuts_out_successor(d, relid, vacated) &&
			!tk_is_scratch_table(d, relid, NULL))
			take_over(d, relid, vacated, false);
	}
}

/* ----------------------------------------------------------------
 * A command
 * ----------------------------------------------------------------
 */

static bool
has_become_logged(const TkTouched *table)
{
	return !table->created && !table->dropped && !table->logged &&
		get_rel_persistence(table->relid) == RELPERSISTENCE_PERMANENT;
}

/*
 * Was the table created as a partition or child?  A child that a function has created and filled is left to the worker,
 * because its rows are decoded from the WAL anyway.
 */
static bool
is_born_below(const TkTouched *table)
{
	return table->created && !table->dropped && has_superclass(table->relid) &&
		(get_rel_relispartition(table->relid) || !tk_has_sent_rows(table->relid));
}

/* Returns the tables whose writers must be blocked while this table joins under its new name. */
static List *
list_tables_of_join(const TkDefinition *d, const TkTouched *table)
{
	const TkVacated *vacated = tk_find_vacated(d, table->relid);
	bool		joins;

	if (vacated != NULL && tk_options_of(d)->follow_name)
		joins = !tk_shuts_out_successor(d, table->relid, vacated) && !is_sent_with_root(d, table->relid);
	else
		joins = (vacated != NULL ? !tk_hides_anything(vacated) : !table->created) &&
			tk_is_wanted_by_patterns(d, table->relid) && !is_sent(d, table->relid);
	if (!joins || !tk_is_table_of(table->relid, d->owner) || !tk_may_join(d, table->relid))
		return NIL;
	if (vacated != NULL && may_have_late_writers(vacated->relid, table->relid))
		return list_make2_oid(table->relid, vacated->relid);
	return list_make1_oid(table->relid);
}

/*
 * ALTER SCHEMA renames tables without locking them, so we lock those that join, all in one step.  If any leaving table
 * needs a lock, all of them get one: a later command must not wait for the others while it holds that lock.
 */
static void
hold_up_renamed(const TkDefinition *d, const List *touched)
{
	List	   *joining = NIL;
	List	   *leaving = NIL;
	bool		waits = false;
	const ListCell *lc;

	foreach(lc, touched)
	{
		const TkTouched *table = (const TkTouched *) lfirst(lc);

		if (table->dropped || tk_has_kept_name(table))
			continue;
		if (!table->created && tk_has_stopped_matching(d, table) && is_sent(d, table->relid))
		{
			leaving = lappend_oid(leaving, table->relid);
			waits = waits || tk_waits_to_leave(d, table->relid);
		}
		joining = list_concat(joining, list_tables_of_join(d, table));
	}
	tk_hold_up_together(d, waits ? list_concat(joining, leaving) : joining);
}

/*
 * A name that no successor is expected to take needs no kept masks.  Otherwise each detached partition would leave
 * some.
 */
static void
forget_masks_of_free_names(const TkDefinition *d, const List *touched)
{
	const ListCell *lc;

	foreach(lc, touched)
	{
		const TkTouched *table = (const TkTouched *) lfirst(lc);

		if (!table->created && !tk_has_kept_name(table) && tk_read_vacated_name(d, table->schema, table->name) == NULL &&
			!OidIsValid(get_relname_relid(table->name, get_namespace_oid(table->schema, true))))
			tk_forget_kept_masks(d, psprintf("%s.%s", table->schema, table->name),
								 table->dropped ? table->columns : tk_column_names(table->relid));
	}
}

static void
follow_pipeline(const TkDefinition *d, const List *touched)
{
	const List *renamed = tk_list_renamed_tables(d, touched);
	bool		dropped = false;
	const ListCell *lc;

	if (d->publication == NULL)
		hold_up_renamed(d, touched);
	foreach(lc, touched)
	{
		const TkTouched *table = (const TkTouched *) lfirst(lc);

		if (!table->created)
			follow_departure(d, table);
		dropped |= table->dropped;
	}
	foreach(lc, touched)
	{
		const TkTouched *table = (const TkTouched *) lfirst(lc);

		if (!table->dropped)
		{
			if (comes_under_rule(d, table))
				tk_apply_table_rule(d, table->relid);
			follow_arrival(d, table, !tk_has_kept_name(table) || has_become_logged(table));
			tk_check_expected(d, list_make1_oid(table->relid));
		}
		if (table->created && !table->dropped)
			tk_prefer_stricter_rules(d, list_make1_oid(table->relid), NIL);
		if (has_become_logged(table))
			tk_warn_of_uncopied(d, table->relid);
		if (is_born_below(table))
		{
			/* Fit the publications first, because the bounds of the snapshot depend on them. */
			tk_fit_publications(d, list_make1_oid(table->relid));
			tk_follow_joining_tables(d, list_make1_oid(table->relid));
		}
	}
	tk_keep_renamed_tables_hidden(d, renamed);
	if (tk_has_kept_masks(d))
		forget_masks_of_free_names(d, touched);
	if (dropped && d->publication != NULL)
		tk_forget_old_names(d);
}

/*
 * A restored pipeline follows only swaps, so that a successor gets its masks or stays out.  Other tables wait for
 * resume(), because pg_restore alters tables before it publishes them, and would fail on one that has joined already.
 */
static void
follow_restored(const TkDefinition *d, const List *touched)
{
	List	   *swapped = NIL;
	const ListCell *lc;

	foreach(lc, touched)
	{
		TkTouched  *table = (TkTouched *) lfirst(lc);

		if ((!table->created && !tk_has_kept_name(table)) || tk_find_vacated(d, table->relid) != NULL)
			swapped = lappend(swapped, table);
	}
	if (swapped != NIL)
		follow_pipeline(d, swapped);
}

void
tk_match_restored(const TkDefinition *d)
{
	ListCell   *lc;

	tk_provide_identities(d, true);
	tk_hold_back_restored(d);
	tk_apply_first_rules(d, true);
	foreach(lc, tk_tables_with_vacated_names(d))
	{
		TkTouched	table = {.relid = lfirst_oid(lc)};

		if (!is_sent(d, table.relid))
			follow_arrival(d, &table, true);
	}
	if (tk_options_of(d)->include != NIL || tk_options_of(d)->expect != NIL)
		tk_apply_patterns_again(d, d);
}

/* The script of an extension is followed as a whole, because our own tables may be incomplete until its end. */
void
tk_follow_tables(void)
{
	List	   *touched;
	uint64		version;
	Privileged	saved;
	ListCell   *lc;

	if (creating_extension)
		return;
	CommandCounterIncrement();
	tk_follow_identity_names();
	tk_follow_detached_names();
	touched = tk_take_touched();
	if (touched == NIL)
		return;
	version = tk_definitions_version();
	foreach(lc, touched)
	{
		TkTouched  *table = (TkTouched *) lfirst(lc);

		table->followed_by = version;
		if (!table->dropped)
			tk_note(TK_NOTE_FOLLOWED, table->relid, InvalidOid, table);
	}
	if (version == 0 || IsBinaryUpgrade)
		return;
	tk_begin_section(&saved);
	foreach(lc, tk_definitions_at_home())
		follow_pipeline((const TkDefinition *) lfirst(lc), touched);
	foreach(lc, tk_load_definitions(false))
		follow_restored((const TkDefinition *) lfirst(lc), touched);
	tk_end_section(&saved);
}

/* A successor that inherits masks must wait until all of its columns are renamed: see tk_note_touched_by(). */
void
tk_retry_table_rules(Oid relid)
{
	Privileged	saved;
	ListCell   *lc;

	if (get_rel_relkind(relid) != RELKIND_RELATION && get_rel_relkind(relid) != RELKIND_PARTITIONED_TABLE)
		return;
	tk_begin_section(&saved);
	foreach(lc, tk_definitions_at_home())
	{
		const TkDefinition *d = (const TkDefinition *) lfirst(lc);
		TkTouched	table = {.relid = relid};

		if (tk_find_table_rule(d, relid) != NULL &&
			(tk_find_vacated(d, relid) == NULL || !tk_hides_anything(tk_find_vacated(d, relid))))
			follow_arrival(d, &table, false);
	}
	tk_end_section(&saved);
}

static bool
is_created_here(Relation table)
{
	return table->rd_createSubid != InvalidSubTransactionId;
}

void
tk_follow_tables_again(List *relids)
{
	Privileged	saved;
	ListCell   *each;
	ListCell   *lc;

	relids = tk_make_oid_set(relids);
	tk_begin_section(&saved);
	foreach(each, tk_definitions_at_home())
	{
		const TkDefinition *d = (const TkDefinition *) lfirst(each);

		foreach(lc, relids)
		{
			TkTouched	table = {.relid = lfirst_oid(lc)};
			const TkTableEntry *entry = tk_load_table_entry(d, table.relid);

			tk_reconsider_join(d, table.relid);
			if ((entry == NULL || JB_ROOT_COUNT(entry->options) == 0) && tk_test_relation(table.relid, is_created_here))
				tk_apply_table_rule(d, table.relid);
			follow_arrival(d, &table, false);
		}
		tk_check_expected(d, relids);
	}
	tk_end_section(&saved);
}
