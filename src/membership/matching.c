/*
 * matching.c
 *	  Makes a pipeline's tables agree with its options "include" and "exclude", and compares them with "expect".
 *
 *	SELECT kafka.alter_pipeline('shop', '{"include": "public\\..*", "exclude": ".*_old"}');
 *	ALTER TABLE orders RENAME TO orders_old;
 *
 * A table leaves if it is excluded, or if the patterns wanted it before a change and don't afterwards.  So a table that
 * add_table() has added stays, even if "include" has never matched it.
 */
#include "postgres.h"

#include "catalog/pg_class.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "base/pg_compat.h"
#include "masks/inherited.h"
#include "masks/masked.h"
#include "masks/selection.h"
#include "masks/sent_columns.h"
#include "masks/table_rules.h"
#include "membership/admission.h"
#include "membership/held_back.h"
#include "membership/identities.h"
#include "membership/matching.h"
#include "membership/table_functions.h"
#include "membership/withheld.h"
#include "options/dated_options.h"
#include "options/option_values.h"
#include "own_catalog/handover.h"
#include "own_catalog/journal.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "publishing/definition_checks.h"
#include "publishing/detached.h"
#include "publishing/resync.h"
#include "publishing/snapshot_bounds.h"
#include "publishing/vacated.h"
#include "publishing/wanted.h"
#include "review/review.h"
#include "review/review_children.h"
#include "tables/children.h"
#include "tables/leaves.h"
#include "tables/table_topic.h"
#include "topics/topic_history.h"
#include "warnings/proposals.h"
#include "warnings/warnings.h"

/* Nobody reviews a table that joins by itself, so it stays out if it might reveal what was hidden until now. */
bool
tk_is_held_back(const TkDefinition *d, Oid relid, TkWarning *warning)
{
	const TkVacated *vacated = tk_find_vacated(d, relid);
	bool		succeeds = vacated != NULL && tk_hides_anything(vacated);
	const char *doubt = succeeds ? "the table that had its name hid columns or rows" :
	tk_find_reason_to_hold_back(d, relid);

	if (tk_has_hidden_rows(d, relid, warning))
		return true;
	if (doubt == NULL)
		return false;
	warning->reason = psprintf("table %s " TK_BY_PATTERN ", but is not sent: %s", tk_qualified_name(relid), doubt);
	if (!succeeds && tk_has_unknown_selection(tk_load_table_entry(d, relid)))
		warning->hint = psprintf("If the table is to stay out, %s. Otherwise %s, with options that hide them.",
								 tk_propose_pattern(d, "exclude", relid), tk_propose_adding(d, relid, "<options>"));
	else
		warning->hint = psprintf("Add it with %s: %s.",
								 succeeds ? "the options that its predecessor had" : "options that hide them",
								 tk_propose_return(d, relid, succeeds ? vacated : NULL, tk_no_options()));
	return true;
}

/*
 * A job for retention detaches a partition every day, and nobody wants a topic for it.  So the warning is stored as a
 * dismissed one, which later attempts to join leave dismissed.  A table that has a sent table's former name is
 * no such case.
 */
bool
tk_hold_back_quietly(const TkDefinition *d, Oid relid)
{
	TkWarning	warning = {.kind = TK_WARNING_NOT_SENT,.table = relid,.is_ignored = true};

	if (!tk_is_wanted_by_patterns(d, relid) || tk_find_vacated(d, relid) != NULL || !tk_is_held_back(d, relid, &warning))
		return false;
	(void) tk_store_warning(d, &warning);
	return true;
}

/*
 * If each partition has a topic of its own, the patterns never go by the root's name.  A table is meant to be sent if a
 * user's publication names it, or if it has kept options that say which of its columns and rows are.
 */
bool
tk_is_excluded_with_root(const TkDefinition *d, Oid relid, TkWarning *warning)
{
	const Publication *publication = d->publication != NULL ? tk_publication(d->publication_oid) : NULL;

	if (!tk_has_left_excluded(d, relid) ||
		(d->publication == NULL ? d->routing.leaves || JB_ROOT_COUNT(tk_find_selection(d, relid)) > 0 :
		 publication == NULL || !publication->pubviaroot || tk_is_published_by(relid, publication->oid)))
		return false;
	if (warning == NULL)
		return true;
	warning->reason = psprintf("table %s is not sent, because it was a partition of a table that matches the option "
							   "exclude", tk_qualified_name(relid));
	warning->hint = psprintf("If the table is to be sent, %s.",
							 d->publication == NULL ? tk_propose_adding(d, relid, NULL) :
							 tk_propose_table_options(d, relid, "{\"where\": null}"));
	return true;
}

/* We don't alter a user's publication, so a mark hides the table from tk_judge_table(). */
static void
mark_as_waiting(const TkDefinition *d, Oid relid)
{
	const TkTableEntry *entry = tk_load_table_entry(d, relid);

	tk_protect(d, relid, tk_merge_options(entry != NULL ? entry->options : tk_no_options(), tk_make_unknown_selection()));
}

/*
 * The table gets the mark even if it isn't published or selected yet, because a RENAME or ALTER PUBLICATION may come.
 */
static void
hide_from_publication(const TkDefinition *d, Oid relid)
{
	TkWarning	warning = {0};

	if (tk_waits_for_rule(d, relid) || !tk_is_excluded_with_root(d, relid, &warning))
		return;
	if (tk_publishes_table(d, relid))
		ereport(NOTICE,
				(errmsg("pipeline \"%s\" does not send the detached partition %s", d->name, tk_qualified_name(relid)),
				 errdetail("Its former root matches the option exclude."),
				 errhint("%s", warning.hint)));
	mark_as_waiting(d, relid);
}

static bool
has_written_topic(const TkDefinition *d, Oid relid)
{
	return tk_find_written_topic(d, tk_topic_of_table(d, relid, tk_load_table_entry(d, relid))) != NULL;
}

/* An empty table that has joined by itself has sent nothing, and its further columns may show that it is derived. */
bool
tk_hold_back_new_table(const TkDefinition *d, Oid relid, bool is_new)
{
	bool		is_sent = OidIsValid(tk_find_sending(d, relid).root);

	if (d->publication != NULL ? !is_new :
		is_sent && (!tk_has_joined_by_itself(d, relid) || has_written_topic(d, relid) || tk_may_have_rows_below(relid)))
		return false;
	tk_follow_derived(d, relid);
	if (!tk_has_hidden_rows(d, relid, NULL) && !tk_is_scratch_table(d, relid, NULL))
		return false;
	if (d->publication != NULL && !tk_waits_for_rule(d, relid))
		mark_as_waiting(d, relid);
	else if (d->publication == NULL && is_sent)
		tk_leave(d, relid);
	return true;
}

/* If the publication lacks the parent, it may have sent the partition under its own name, and goes on to do so. */
void
tk_hide_detached(const TkDefinition *d, Oid relid, Oid parent)
{
	if (d->publication != NULL &&
		(tk_find_sending(d, parent).fate == TK_TABLE_UNSELECTED || !tk_publishes_table(d, relid)))
		hide_from_publication(d, relid);
}

/* For new patterns.  A table that is sent stays so, and so does one to which a new pipeline has given options. */
static void
hide_earlier_detached(const TkDefinition *before, const TkDefinition *d)
{
	ListCell   *lc;

	if (d->publication == NULL || d->patterns.exclude == NULL)
		return;
	foreach(lc, tk_list_all_tables())
	{
		Oid			relid = lfirst_oid(lc);
		bool		is_derived = tk_has_hidden_rows(d, relid, NULL);

		if ((!is_derived && !tk_has_left_excluded(d, relid)) ||
			(before != NULL ? tk_publishes_table(before, relid) : tk_load_table_entry(d, relid) != NULL))
			continue;
		if (is_derived)
		{
			mark_as_waiting(d, relid);
			tk_apply_table_rule(d, relid);
		}
		else
			hide_from_publication(d, relid);
	}
}

/* A table that was removed or detached joins with the options that it has kept, which are those that hide data. */
static bool
join_by_pattern(const TkDefinition *d, TkJoin *join)
{
	TkVacated	nothing = {.options = tk_no_options()};
	TkWarning	warning = {.kind = TK_WARNING_NOT_SENT,.table = join->relid};
	const ErrorData *refusal;

	if (tk_is_excluded_with_root(d, join->relid, NULL))
	{
		tk_store_unknown_selection(d, join->relid);
		if (join->one_of_many && tk_hold_back_quietly(d, join->relid))
			return false;
	}
	if (tk_is_held_back(d, join->relid, &warning))
	{
		tk_warn_not_sent(d, warning);
		return false;
	}
	if (tk_is_scratch_table(d, join->relid, NULL))
		return false;
	join->options = tk_gather_own_options(d, join->relid, &nothing);
	refusal = tk_try_join(d, join);
	if (refusal != NULL)
		tk_warn_of_refusal(d, join->relid, TK_BY_PATTERN, refusal);
	else
		tk_note(TK_NOTE_MATCHED, join->relid, (Oid) d->pipeline_id, NULL);
	return refusal == NULL;
}

static bool
is_member(const TkDefinition *d, Oid relid)
{
	return OidIsValid(tk_publication_of_table(d, relid)) || tk_find_note(TK_NOTE_SET_ASIDE, relid, InvalidOid) != NULL;
}

bool
tk_join_if_wanted(const TkDefinition *d, Oid relid)
{
	TkJoin		join = {.relid = relid,.copy = true};

	return tk_is_wanted_by_patterns(d, relid) && !is_member(d, relid) && join_by_pattern(d, &join);
}

void
tk_join_like_lost(const TkDefinition *d, Oid relid)
{
	TkVacated	nothing = {.options = tk_no_options()};
	TkJoin		join = {.relid = relid,.copy = true};
	const ErrorData *refusal;

	if (d->publication != NULL || is_member(d, relid))
		return;
	tk_withdraw_warnings(d, relid, TK_WARNING_BIT(TK_WARNING_NOT_SENT), NIL);
	join.options = tk_gather_own_options(d, relid, &nothing);
	refusal = tk_try_join(d, &join);
	if (refusal != NULL)
		tk_warn_of_refusal(d, relid, "was sent by the lost pipeline", refusal);
}

void
tk_apply_table_rule(const TkDefinition *d, Oid relid)
{
	const TkTableEntry *entry = tk_load_table_entry(d, relid);
	TkJoin		join = {.relid = relid,.options = entry != NULL ? entry->options : tk_no_options()};
	TkWarning	warning = {.kind = TK_WARNING_NOT_SENT,.table = relid};
	bool		waits = tk_waits_for_rule(d, relid);
	const ErrorData *refusal;

	if (waits && !tk_selects_table(&d->patterns, relid))
	{
		tk_withdraw_warnings(d, relid, TK_WARNING_BIT(TK_WARNING_NOT_SENT), NIL);
		return;
	}
	if (waits && tk_has_hidden_rows(d, relid, &warning))
	{
		if (tk_find_sending(d, relid).fate == TK_TABLE_UNSELECTED)
			tk_warn_not_sent(d, warning);
		return;
	}
	if (waits && (tk_is_excluded_with_root(d, relid, NULL) || tk_is_scratch_table(d, relid, NULL)))
		return;
	if (!waits && (tk_find_table_rule(d, relid) == NULL || !tk_publishes_table(d, relid) ||
				   (d->publication == NULL && !tk_has_joined_by_itself(d, relid))))
		return;
	refusal = tk_try_join(d, &join);
	if (refusal != NULL)
		tk_warn_of_refusal(d, relid, d->publication != NULL ? TK_BY_PUBLICATION : TK_BY_PATTERN, refusal);
	else if (waits)
	{
		tk_warn_of_used_topic(d, relid);
		tk_copy_attached(d, relid);
	}
}

void
tk_apply_first_rules(const TkDefinition *d, bool is_restored)
{
	ListCell   *lc;

	if (d->publication == NULL || tk_options_of(d)->table_rules == NIL)
		return;
	foreach(lc, tk_published_oids(d))
	{
		/* A restored table has a lower OID than the publication, and must keep the options that it has had. */
		if (tk_load_table_entry(d, lfirst_oid(lc)) == NULL &&
			(!is_restored || (int32) (lfirst_oid(lc) - d->publication_oid) > 0))
			tk_apply_table_rule(d, lfirst_oid(lc));
	}
}

/*
 * A table that was attached as a partition stops matching, unless the option partitions is "leaf".  So does one that
 * was renamed into a scratch table.
 */
bool
tk_has_stopped_matching(const TkDefinition *d, const TkTouched *table)
{
	Oid			relid = table->relid;

	return tk_table_matches(d->patterns.exclude, relid) ||
		(d->patterns.include != NULL && tk_selects_name(&d->patterns, table->schema, table->name) &&
		 (d->routing.leaves || !table->partition) &&
		 (!tk_selects_table(&d->patterns, relid) || (!d->routing.leaves && get_rel_relispartition(relid)) ||
		  (!tk_has_kept_name(table) && tk_is_scratch_table(d, relid, NULL))));
}

/* By its new name a child may begin or cease to be sent as its parent, and so may its own children. */
static void
follow_renamed_child(const TkDefinition *d, const TkTouched *table)
{
	Oid			relid = table->relid;
	List	   *parents = get_rel_relispartition(relid) ? NIL : tk_parents_of(relid);
	bool		was_unmatched;
	ListCell   *lc;

	if (parents == NIL || !tk_sends_unmatched_children(d) || OidIsValid(tk_sending_parent(d->pipeline_id, relid)))
		return;
	was_unmatched = tk_is_unmatched_name(d, relid, table->schema, table->name);
	if (was_unmatched == tk_is_unmatched(d, relid))
		return;
	tk_masks_change(relid);
	tk_definition_follows(d->pipeline_id);
	tk_note(TK_NOTE_CHANGED, relid, InvalidOid, NULL);
	if (!was_unmatched)
	{
		tk_copy_attached(d, relid);
		return;
	}
	foreach(lc, parents)
	{
		Oid			root = tk_find_sending(d, lfirst_oid(lc)).root;

		if (OidIsValid(root) && !tk_refuses_children(d->pipeline_id, root))
			tk_warn_of_departed_child(d, root, relid);
	}
}

void
tk_match_again(const TkDefinition *d, const TkTouched *table)
{
	Oid			relid = table->relid;

	follow_renamed_child(d, table);
	if (d->publication != NULL)
	{
		if (!tk_selects_name(&d->patterns, table->schema, table->name) && tk_publishes_table(d, relid))
			tk_copy_attached(d, relid);
	}
	else if (tk_has_stopped_matching(d, table))
	{
		tk_withdraw_warnings(d, relid, TK_WARNING_BIT(TK_WARNING_NOT_SENT), NIL);
		if (!is_member(d, relid))
			return;
		tk_leave(d, relid);

		/* tk_leave() has cancelled the table's snapshot, but as a new partition of a sent table it needs one. */
		tk_follow_joining_tables(d, list_make1_oid(relid));
	}
}

static List *
find_leaving(const TkDefinition *before, const TkDefinition *d)
{
	List	   *leaving = NIL;
	ListCell   *lc;

	foreach(lc, tk_published_oids(d))
	{
		Oid			relid = lfirst_oid(lc);

		if (tk_table_matches(d->patterns.exclude, relid) ||
			(tk_is_wanted_by_patterns(before, relid) && !tk_is_wanted_by_patterns(d, relid)))
			leaving = lappend_oid(leaving, relid);
	}
	return leaving;
}

static List *
find_joining(const TkDefinition *d)
{
	return tk_oids_not_in_set(tk_tables_wanted_by_patterns(d), tk_published_oids(d));
}

/* Tables without a replica identity are often many, so check before locking: their writers needn't wait for us. */
bool
tk_may_join(const TkDefinition *d, Oid relid)
{
	const TkTableOptions *ruled = tk_parse_table_options(tk_add_ruled_options(d, relid, tk_no_options()), d->name);

	return is_member(d, relid) || !OidIsValid(tk_without_replica_identity(relid)) ||
		(tk_table_operations(ruled, tk_options_of(d)->operations) & TK_OPS_WITH_OLD_ROW) == 0;
}

/*
 * A restored table that matches the patterns but is in no publication wasn't sent by the original either, and the dump
 * doesn't tell why.  It may have columns to hide, so it is kept out.  The exception is a table without a replica
 * identity in a pipeline without masks, because the missing identity explains why it wasn't sent.
 */
void
tk_hold_back_restored(const TkDefinition *d)
{
	Oid			publication = tk_find_owned_publication(d->pipeline_id, 0);
	bool		has_masks = tk_tables_with_masks(d->pipeline_id) != NIL || tk_options_of(d)->column_rules != NIL;
	ListCell   *lc;

	foreach(lc, find_joining(d))
	{
		Oid			relid = lfirst_oid(lc);

		/*
		 * pg_restore creates the publications last, so restored tables have lower OIDs.  Subtracting allows for
		 * OID wraparound.
		 */
		if ((int32) (relid - publication) < 0 && tk_find_vacated(d, relid) == NULL &&
			tk_find_reason_to_hold_back(d, relid) == NULL && !tk_has_hidden_rows(d, relid, NULL) &&
			!tk_is_scratch_table(d, relid, NULL) && (has_masks || tk_may_join(d, relid)))
			tk_store_unknown_selection(d, relid);
	}
}

List *
tk_tables_to_match(const TkDefinition *before, const TkDefinition *d)
{
	List	   *owned = NIL;
	ListCell   *lc;

	if (d->publication != NULL)
		return NIL;
	foreach(lc, list_concat(find_leaving(before, d), find_joining(d)))
	{
		Oid			relid = lfirst_oid(lc);

		if (tk_is_table_of(relid, d->owner) && tk_may_join(d, relid))
			owned = lappend_oid(owned, relid);
	}
	return tk_make_oid_set(owned);
}

static void
let_leave(const TkDefinition *before, const TkDefinition *d, Oid relid)
{
	tk_note_departure(tk_find_table_with_topic(before, relid), false);
	tk_leave(d, relid);
}

/* A new relay knows only from the lost one's notes that a table is a detached partition. */
static void
hold_back_like_lost(const TkDefinition *d)
{
	ListCell   *lc;

	foreach(lc, tk_list_held_by_lost(d->name))
	{
		if (!tk_is_wanted_by_patterns(d, lfirst_oid(lc)) || is_member(d, lfirst_oid(lc)))
			continue;
		tk_store_unknown_selection(d, lfirst_oid(lc));
		(void) tk_hold_back_quietly(d, lfirst_oid(lc));
	}
}

/* A new pipeline (before == NULL) requests no snapshots here.  All its tables get them when its slot is created. */
static void
fill_own_publications(const TkDefinition *before, const TkDefinition *d)
{
	ListCell   *lc;

	if (before != NULL)
	{
		foreach(lc, find_leaving(before, d))
			let_leave(before, d, lfirst_oid(lc));
		foreach(lc, tk_oids_not_in_set(tk_tables_wanted_by_patterns(before), tk_tables_wanted_by_patterns(d)))
			tk_withdraw_warnings(d, lfirst_oid(lc), TK_WARNING_BIT(TK_WARNING_NOT_SENT), NIL);
	}
	hold_back_like_lost(d);
	foreach(lc, find_joining(d))
	{
		TkJoin		join = {.relid = lfirst_oid(lc),.copy = before != NULL,.one_of_many = true};

		/* A relay's successor meets the tables that have come while no relay has followed the source. */
		if (tk_is_adopting())
			tk_follow_derived(d, join.relid);
		if ((before == NULL || !tk_is_wanted_by_patterns(before, join.relid)) && !tk_has_hidden_rows(d, join.relid, NULL))
			(void) tk_tell_of_scratch_table(d, join.relid);
		if (!join_by_pattern(d, &join) || before == NULL)
			continue;
		tk_warn_of_used_topic(d, join.relid);
		tk_occupy_name(d, join.relid);
	}
}

static void
filter_publication(const TkDefinition *before, const TkDefinition *d)
{
	List	   *old = tk_published_oids(before);
	List	   *new = tk_published_oids(d);
	ListCell   *lc;

	foreach(lc, tk_oids_not_in_set(old, new))
	{
		tk_note_departure(tk_find_table_with_topic(before, lfirst_oid(lc)), false);
		tk_forget_copy(d, lfirst_oid(lc));
	}
	foreach(lc, tk_oids_not_in_set(new, old))
	{
		tk_apply_table_rule(d, lfirst_oid(lc));
		if (tk_waits_for_rule(d, lfirst_oid(lc)))
			continue;
		tk_check_default_keys(d, lfirst_oid(lc));
		tk_warn_of_used_topic(d, lfirst_oid(lc));
		tk_copy_returned(d, lfirst_oid(lc));
	}
	foreach(lc, tk_tables_awaiting_rules(d->pipeline_id))
		tk_apply_table_rule(d, lfirst_oid(lc));
}

/* Returns a copy of the definition with the option expect in place of include, or NULL if expect isn't set. */
static TkDefinition *
make_expectation(const TkDefinition *d)
{
	TkDefinition *expectation;

	if (d == NULL || tk_options_of(d)->expect == NIL)
		return NULL;
	expectation = memcpy(palloc(sizeof(TkDefinition)), d, sizeof(TkDefinition));
	expectation->patterns.include = tk_join_patterns(tk_options_of(d)->expect);
	return expectation;
}

/* Does the table match "expect" but not "include"?  If it matches both and can't join, it has a better warning. */
static bool
is_left_aside(const TkDefinition *d, const TkDefinition *expectation, Oid relid)
{
	return expectation != NULL && tk_selects_table(&expectation->patterns, relid) &&
		(d->patterns.include == NULL || !tk_selects_table(&d->patterns, relid));
}

static bool
is_missed(const TkDefinition *d, const TkDefinition *expectation, Oid relid)
{
	return is_left_aside(d, expectation, relid) && !tk_publishes_table(d, relid) &&
		(d->publication != NULL ? tk_publishes_table(expectation, relid) : tk_is_wanted_by_patterns(expectation, relid));
}

TkWarning
tk_make_missed_warning(const TkDefinition *d, Oid relid)
{
	TkWarning	warning = {.kind = TK_WARNING_NOT_SENT,.table = relid};

	warning.reason = psprintf("table %s matches the option expect, but is not sent", tk_qualified_name(relid));
	warning.hint = psprintf("In one transaction, add it to the option include: %s. Give it its options: %s.%s",
							tk_propose_pattern(d, "include", relid), tk_propose_table_options(d, relid, "<options>"),
							tk_options_of(d)->snapshot ? "" :
							psprintf(" Then SELECT kafka.resync(%s) sends its rows.", tk_quote_arguments(d, relid)));
	return warning;
}

static void
warn_of_missed(const TkDefinition *d, Oid relid)
{
	tk_warn_not_sent(d, tk_make_missed_warning(d, relid));
}

void
tk_check_expected(const TkDefinition *d, const List *relids)
{
	const TkDefinition *expectation = make_expectation(d);
	const ListCell *lc;

	foreach(lc, expectation != NULL ? tk_tables_below(relids) : NIL)
	{
		if (is_missed(d, expectation, lfirst_oid(lc)))
			warn_of_missed(d, lfirst_oid(lc));
		else if (is_left_aside(d, expectation, lfirst_oid(lc)))
			tk_withdraw_warnings(d, lfirst_oid(lc), TK_WARNING_BIT(TK_WARNING_NOT_SENT), NIL);
	}
}

List *
tk_list_missed_tables(const TkDefinition *d)
{
	const TkDefinition *expectation = make_expectation(d);
	List	   *missed = NIL;
	ListCell   *lc;

	if (expectation == NULL)
		return NIL;
	foreach(lc, tk_list_all_tables())
	{
		if (is_missed(d, expectation, lfirst_oid(lc)))
			missed = lappend_oid(missed, lfirst_oid(lc));
	}
	return missed;
}

static void
apply_expectation(const TkDefinition *before, const TkDefinition *d)
{
	const TkDefinition *old = make_expectation(before);
	const TkDefinition *new = make_expectation(d);
	ListCell   *lc;

	if (old == NULL && new == NULL)
		return;
	foreach(lc, tk_list_all_tables())
	{
		Oid			relid = lfirst_oid(lc);

		if (is_missed(d, new, relid))
			warn_of_missed(d, relid);
		else if (is_missed(before, old, relid))
			tk_withdraw_warnings(d, relid, TK_WARNING_BIT(TK_WARNING_NOT_SENT), NIL);
	}
}

/* The option expect comes first, because it withdraws warnings not_sent, which a failed join is about to give. */
void
tk_apply_patterns(const TkDefinition *before, const TkDefinition *d)
{
	/* The new patterns of a restored pipeline must not take in what resume() would hold back. */
	if (before != NULL && !tk_is_at_home(d->pipeline_id))
		tk_hold_back_restored(before);
	apply_expectation(before, d);
	hide_earlier_detached(before, d);
	if (before == NULL)
	{
		tk_apply_first_rules(d, false);
		tk_provide_identities(d, true);
	}
	if (d->publication == NULL)
		fill_own_publications(before, d);
	else if (before != NULL)
		filter_publication(before, d);
	if (before == NULL)
		return;
	tk_check_topics(d, InvalidOid);
}

/* A table that this transaction has added itself, after it changed the patterns, stays. */
void
tk_apply_patterns_again(const TkDefinition *before, const TkDefinition *d)
{
	List	   *matched = tk_tables_to_match(before, d);
	ListCell   *lc;

	apply_expectation(before, d);
	if (d->publication != NULL)
		return;

	/*
	 * Lock first: within a join, a lock timeout would be caught and reported as a reason not to send the table.
	 */
	if (matched != NIL)
		(void) tk_hold_up_writers(matched, d->owner);
	foreach(lc, find_leaving(before, d))
	{
		TkPublishers publishers;

		tk_find_publishers(d, lfirst_oid(lc), &publishers);
		if (!tk_is_own_publisher(publishers.sent))
			let_leave(before, d, lfirst_oid(lc));
	}
	foreach(lc, find_joining(d))
	{
		if (!tk_join_if_wanted(d, lfirst_oid(lc)))
			continue;
		tk_warn_of_used_topic(d, lfirst_oid(lc));
		tk_occupy_name(d, lfirst_oid(lc));
	}
	tk_arrange_own_tables(d, tk_table_entries(d));
}

void
tk_reconsider_join(const TkDefinition *d, Oid relid)
{
	if (d->publication != NULL || !is_member(d, relid))
		return;
	if (tk_table_matches(d->patterns.exclude, relid) ||
		(tk_find_note(TK_NOTE_MATCHED, relid, (Oid) d->pipeline_id) != NULL &&
		 (d->patterns.include == NULL || !tk_selects_table(&d->patterns, relid))))
		tk_leave(d, relid);
	else
		tk_arrange_own_tables(d, tk_load_table_entries(d, list_make1_oid(relid)));
}
