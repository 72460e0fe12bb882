/*
 * review.c
 *	  Finds lasting conditions: properties of a table or its options that let its topic differ from it.
 *
 *	ALTER TABLE orders_2025 SET UNLOGGED;	-- a partition: gives partition_not_sent
 *	ALTER TABLE orders_2025 SET LOGGED;		-- removes that warning
 *
 * No repair ends such a condition.  So a table is reviewed after each change of its definition, and its rows in
 * kafka.warning are made to match the findings.  kafka.check() uses the same reviewers, so it predicts what
 * kafka.warnings will show.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_class.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "masks/hidden_names.h"
#include "masks/selection.h"
#include "masks/table_rules.h"
#include "options/option_values.h"
#include "own_catalog/journal.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "own_catalog/relay_copies.h"
#include "publishing/definition_checks.h"
#include "review/review.h"
#include "tables/sending.h"
#include "tables/snapshot_request.h"
#include "warnings/proposals.h"
#include "warnings/warning_hints.h"

/* The WAL has the rows of neither foreign nor unlogged partitions. */
static void
review_partition(TkReview *review)
{
	Form_pg_class form = review->member->rd_rel;
	bool		foreign = form->relkind == RELKIND_FOREIGN_TABLE;

	if ((foreign || (form->relkind == RELKIND_RELATION && form->relpersistence == RELPERSISTENCE_UNLOGGED)) &&
		tk_sends_rows_of(review->table, RelationGetRelid(review->member)))
		tk_add_finding(review, TK_WARNING_PARTITION_NOT_SENT,
					   psprintf("the rows of %s %s are not sent with table %s", foreign ? "foreign table" : "unlogged table",
								tk_qualified_name(RelationGetRelid(review->member)), tk_qualified_name(review->table->relid)),
					   foreign ? psprintf("Send them from the server that stores them. Then %s.",
										  tk_propose_dismissal(review->table->d, TK_WARNING_PARTITION_NOT_SENT,
															   review->table->relid)) :
					   tk_suggest_altering(RelationGetRelid(review->member), "SET LOGGED"));
}

/*
 * Reviews a relay's copy of a remote table.  The replica identity at the source decides what arrives, even if the copy
 * has one of its own, as from the option set_replica_identity.
 */
static void
review_copy(TkReview *review)
{
	Oid			relid = RelationGetRelid(review->member);
	const char *hint;
	const char *obstacle = tk_find_copy_obstacle(relid, &hint);
	const char *publishing_hint;
	const char *lacking = tk_find_unpublished_changes(relid, &publishing_hint);

	if (obstacle != NULL && tk_sends_rows_of(review->table, relid))
		tk_add_finding(review, TK_WARNING_NOT_SENT, obstacle, hint);
	else if (lacking != NULL)
	{
		int			operations = (strstr(lacking, "updates") != NULL ? TK_OP_UPDATE : 0) |
		(strstr(lacking, "deletes") != NULL ? TK_OP_DELETE : 0);

		if (tk_sends_rows_of(review->table, relid) && !review->table->entry->outbox &&
			(review->table->operations & operations) != 0)
			tk_add_finding(review, TK_WARNING_NOT_SENT,
						   psprintf("the source does not publish the %s of table %s", lacking, tk_qualified_name(relid)),
						   publishing_hint);
	}
	else if (tk_gets_only_inserts(relid) && !OidIsValid(tk_without_replica_identity(relid)) &&
			 tk_sends_rows_of(review->table, relid) && !review->table->entry->outbox &&
			 (review->table->operations & (TK_OP_UPDATE | TK_OP_DELETE)) != 0)
		tk_add_finding_with(review, TK_WARNING_NO_KEY, TK_TRAIT_WITHHELD,
							psprintf("table %s has no replica identity at the source, so its updates and deletes "
									 "are not sent", tk_qualified_name(relid)),
							tk_suggest_altering(relid, TK_ADD_PRIMARY_KEY));
}

/* The worker has found that Kafka refuses the topic of a new table (emit/waiting.h). */
static void
review_refused_topic(TkReview *review)
{
	const TkSentTable *table = review->table;
	const char *refusal = tk_find_topic_refusal(table->d, RelationGetRelid(review->member));

	if (refusal != NULL)
		tk_add_finding(review, TK_WARNING_NOT_SENT,
					   psprintf("table %s waits for its topic: %s", tk_qualified_name(table->relid), refusal),
					   psprintf("Create the topic, or remove the cause of the refusal. The pipeline then sends the table's "
								"rows by itself. Or choose another topic: %s.",
								tk_propose_table_options(table->d, table->relid, "{\"topic\": \"<topic>\"}")));
}

/* The events of an outbox lack nothing, because the relay stops if they need such a column. */
static void
review_missing_types(TkReview *review)
{
	const TkSentTable *table = review->table;
	const char *hint = review->member == review->root ? tk_propose_missing_types(table->relid) : NULL;

	if (hint == NULL || table->entry->outbox)
		return;
	for (int number = 1; number <= RelationGetNumberOfAttributes(review->root); number++)
	{
		const char *name = get_attname(table->relid, (AttrNumber) number, false);

		if (tk_has_missing_type(table->relid, number) && !tk_is_left_out(table->d, table->relid, name))
			tk_add_finding_with(review, TK_WARNING_NOT_SENT, TK_TRAIT_OF_COLUMN,
								psprintf("column \"%s\" of table %s is not sent, because the relay lacks its type", name,
										 tk_qualified_name(table->relid)), hint);
	}
}

/* A child may generate a column that is an ordinary one in its parent.  Its records have nulls there. */
static void
review_unpublished_generated(TkReview *review)
{
	const TkSentTable *table = review->table;
	Oid			member = RelationGetRelid(review->member);
	char	   *names = NULL;
	ListCell   *lc;

	foreach(lc, table->entry->outbox ? NIL : tk_list_unpublished_generated(member))
	{
		const TkUnpublishedColumn *column = lfirst(lc);

		if ((member == table->relid || get_attnum(table->relid, column->name) != InvalidAttrNumber) &&
			tk_would_send_generated(table->d, table->relid, table->entry, column->name, column->inputs))
			names = psprintf("%s\"%s\"", names != NULL ? psprintf("%s, ", names) : "", column->name);
	}
	if (names != NULL && (member == table->relid || tk_sends_rows_of(table, member)))
		tk_add_finding_with(review, TK_WARNING_NOT_SENT, TK_TRAIT_OF_COLUMN,
							psprintf("the generated columns of table %s are not sent, because the source is older than "
									 "PostgreSQL 18: %s", tk_qualified_name(member), names),
							psprintf(TK_GENERATED_HINT " If consumers don't need them, %s.",
									 tk_propose_dismissal(table->d, TK_WARNING_NOT_SENT, table->relid)));
}

/* Is it oid, a domain over oid such as "lo", or an array of these? */
static bool
may_name_large_objects(Oid type)
{
	Oid			base = getBaseType(type);

	return base == OIDOID || (base != OIDVECTOROID && type_is_array(base) && may_name_large_objects(get_element_type(base)));
}

/*
 * Logical decoding skips pg_largeobject, so a record has only the number of a large object.  No row is read to see
 * whether the numbers are such, because the table may get its first large object later.
 */
static void
review_large_objects(TkReview *review)
{
	const TkSentTable *table = review->table;
	StringInfoData names = {0};

	if (review->member != review->root || table->entry->outbox)
		return;
	for (int i = 0; i < RelationGetNumberOfAttributes(review->root); i++)
	{
		Form_pg_attribute column = TupleDescAttr(RelationGetDescr(review->root), i);
		const char *name = NameStr(column->attname);

		if (column->attisdropped || !may_name_large_objects(column->atttypid) ||
			tk_is_left_out(table->d, table->relid, name) || tk_reviewed_column(review, name)->mask != NULL)
			continue;
		if (names.data == NULL)
			initStringInfo(&names);
		appendStringInfo(&names, "%s\"%s\"", names.len > 0 ? ", " : "", name);
	}
	if (names.data != NULL)
		tk_add_finding(review, TK_WARNING_LARGE_OBJECTS,
					   psprintf("table %s may have large objects in %s, but its records have only their numbers",
								tk_qualified_name(table->relid), names.data),
					   psprintf("To send the contents, keep them in a column of type bytea or text%s. If consumers "
								"need only the numbers, %s.", tk_where_to_alter(table->relid),
								tk_propose_dismissal(table->d, TK_WARNING_LARGE_OBJECTS, table->relid)));
}

/* An outbox joins by table_rules even if its columns don't fit, so that no event is lost. */
static void
review_ruled_outbox(TkReview *review)
{
	const TkSentTable *table = review->table;
	const TkTableRule *rule = table->entry->outbox && review->member == review->root ?
	tk_find_table_rule(table->d, table->relid) : NULL;
	const char *column = rule != NULL ? tk_check_outbox(table->d, table->relid, table->entry->layout, 0) : NULL;

	if (column != NULL)
		tk_add_finding_with(review, TK_WARNING_NOT_SENT, TK_TRAIT_OF_COLUMN | TK_TRAIT_QUOTES_RULE,
							psprintf("column \"%s\" of outbox %s is missing or has an unfit type, so its events can't be "
									 "sent; " TK_BY_TABLE_RULE " %s", column, tk_qualified_name(table->relid),
									 tk_format_options(rule->options)),
							psprintf("Alter the table%s before its first event, or name other columns: %s.",
									 tk_where_to_alter(table->relid),
									 tk_propose_table_options(table->d, table->relid, "{\"outbox\": <options>}")));
}

/* A member has only the first finding of each kind, so a hidden key comes before a column that isn't sent. */
static void (*const reviewers[]) (TkReview *review) =
{
	review_partition,
		review_copy,
		tk_review_key,
		review_refused_topic,
		review_missing_types,
		review_unpublished_generated,
		review_large_objects,
		tk_review_partition_by,
		tk_review_children,
		tk_review_outbox,
		review_ruled_outbox,
};

/* Runs all reviewers, and skips tables that were just dropped.  The members of each finding are an OID set. */
static List *
review_members(const TkSentTable *table, const List *members)
{
	TkReview	review = {.table = table,.root = RelationIdGetRelation(table->relid)};
	const ListCell *lc;

	if (!RelationIsValid(review.root))
		return NIL;
	foreach(lc, members)
	{
		review.member = RelationIdGetRelation(lfirst_oid(lc));
		if (!RelationIsValid(review.member))
			continue;
		for (int i = 0; i < (int) lengthof(reviewers) && review.member->rd_rel->relpersistence != RELPERSISTENCE_TEMP; i++)
			reviewers[i] (&review);
		RelationClose(review.member);
	}
	RelationClose(review.root);
	return review.findings;
}

List *
tk_list_findings(const TkSentTable *table)
{
	List	   *findings = review_members(table, tk_tables_below(list_make1_oid(table->relid)));
	ListCell   *lc;

	foreach(lc, findings)
	{
		if (((const TkWarning *) lfirst(lc))->is_ignored)
			findings = foreach_delete_current(findings, lc);
	}
	return findings;
}

/* Removes the stored conditions of these members that weren't found again. */
static void
withdraw_vanished(const TkSentTable *table, const List *members, const List *findings)
{
	uint64		vanished = table->entry->ignored_warnings | tk_kinds_with_remedy(TK_REMEDY_DEFINITION);
	const ListCell *lc;

	foreach(lc, findings)
	{
		const TkWarning *warning = (const TkWarning *) lfirst(lc);
		List	   *mended = tk_oids_not_in_set(members, warning->members);

		vanished &= ~TK_WARNING_BIT(warning->kind);
		if (mended != NIL)
			tk_withdraw_warnings(table->d, table->relid, TK_WARNING_BIT(warning->kind), mended);
	}
	tk_withdraw_warnings(table->d, table->relid, vanished, members);
	tk_settle_old_topics(table->d, table->relid);
	if (list_member_oid(members, table->relid))
		tk_renew_keyless_hints(table->d, table->relid);
}

/* Stores and reports new conditions, and removes ended ones.  warned: the set of tables with rows in kafka.warning. */
static void
review_table(const TkSentTable *table, const List *members, const List *warned)
{
	List	   *findings = review_members(table, members);
	bool		had_hidden_key = tk_oid_set_has(warned, table->relid) &&
	tk_has_hidden_key_warning(table->d, table->relid);
	ListCell   *lc;

	foreach(lc, findings)
	{
		if (tk_store_warning(table->d, (const TkWarning *) lfirst(lc)))
			tk_report_warning(table->d, (const TkWarning *) lfirst(lc));
	}
	tk_warn_of_overruled_selections(table, members);
	if (tk_oid_set_has(warned, table->relid))
		withdraw_vanished(table, members, findings);
	if (had_hidden_key && !tk_has_hidden_key_warning(table->d, table->relid))
		tk_follow_allowed_key(table);
	if (!had_hidden_key && findings != NIL && tk_has_hidden_key_warning(table->d, table->relid) &&
		tk_is_locked_here(table->relid, AccessExclusiveLock))
		tk_note(TK_NOTE_HIDDEN_KEY, table->relid, (Oid) table->d->pipeline_id, NULL);
}

/* Returns those of the changed tables that are the table "sent" or its descendants. */
static List *
find_changed_members(Oid sent, const List *changed)
{
	List	   *members = NIL;
	const ListCell *lc;

	if (tk_oid_set_has(changed, sent))
		return tk_tables_below(list_make1_oid(sent));
	foreach(lc, changed)
	{
		if (tk_oid_set_has(tk_tables_above(list_make1_oid(lfirst_oid(lc))), sent))
			members = lappend_oid(members, lfirst_oid(lc));
	}
	return members;
}

void
tk_review_tables(const TkDefinition *d, const List *relids)
{
	List	   *changed;
	List	   *related;
	List	   *warned;
	List	   *sent = NIL;
	ListCell   *lc;

	if (relids == NIL || IsBinaryUpgrade)
		return;
	CommandCounterIncrement();
	changed = tk_tables_below(relids);
	related = tk_tables_above(changed);
	tk_follow_hidden_names(d, related);
	warned = tk_filter_tables(d, related, tk_has_warnings);
	foreach(lc, tk_find_sent_tables(d, related))
	{
		const TkSentTable *table = (const TkSentTable *) lfirst(lc);

		review_table(table, find_changed_members(table->relid, changed), warned);
		sent = lappend_oid(sent, table->relid);
	}
	foreach(lc, tk_oids_not_in_set(warned, sent))
		tk_forget_warnings(d, lfirst_oid(lc));
}

void
tk_review_departed_tables(void)
{
	List	   *notes = tk_take_notes(TK_NOTE_SPARED);
	Privileged	saved;
	ListCell   *lc;

	if (notes == NIL || !OidIsValid(tk_catalog_oid()))
		return;
	tk_begin_section(&saved);
	foreach(lc, notes)
	{
		const TkNote *note = (const TkNote *) lfirst(lc);
		const TkDefinition *d = tk_definition_by_id((int32) note->other);

		if (d != NULL && !tk_publishes_table(d, note->relid))
			tk_forget_spared_warnings(d, note->relid);
	}
	tk_end_section(&saved);
}

void
tk_review_pipeline(const TkDefinition *d)
{
	List	   *tables = NIL;
	ListCell   *lc;

	foreach(lc, tk_find_rows("warning", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id))))
	{
		Datum		table = tk_get_value(lfirst(lc), "table");

		if (SearchSysCacheExists1(RELOID, table))
			tables = lappend_oid(tables, DatumGetObjectId(table));
	}
	tk_review_tables(d, list_concat(tables, tk_published_oids(d)));
}
