/*
 * ruled_names.c
 *	  Keeps a column hidden when it loses the name by which a rule has hidden it.
 *
 *	ALTER TABLE users RENAME email TO contact;			-- with a rule for public\.users\.email
 *	ALTER TABLE users RENAME TO users_old;
 *	ALTER TABLE users DETACH PARTITION users_eu;
 *
 * After such a command the masks are decided twice, by the former names and by the present ones.  If the present ones
 * reveal a column, the rule's mask is stored in the table's option mask, which comes before the rules.  It commits with
 * the command, and from then on it follows the column as any mask does (moved_masks.c).  A table that isn't sent is
 * followed too, because it may join later.
 *
 * Migrations build a table under a name that nobody has allowed, and then put it into the place of a sent one, by a
 * swap or by ATTACH.  Keeping all its columns hidden would empty the records of the sent table.  So in these cases a
 * rule that doesn't tell columns apart may lapse.  A rule that singles out a column never does.
 *
 * A transaction may also lead an allowed column through a name that nobody has allowed, as when it exchanges two names.
 * If it writes no rows to the table, the column is judged by the mask that it had at first.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "server/catalog/journal.h"
#include "server/catalog/relay_copies.h"
#include "server/catalog/warning_kinds.h"
#include "server/oids.h"
#include "server/options/dated_options.h"
#include "server/options/option_values.h"
#include "server/table/column_masks.h"
#include "server/table/relatives.h"
#include "server/table/sending.h"
#include "server/table/table_key.h"
#include "server/table/table_topic.h"
#include "sql/auto_join/touched.h"
#include "sql/auto_join/vacated.h"
#include "sql/ddl/ruled_names.h"
#include "sql/ddl/rules.h"
#include "sql/tables/masked.h"
#include "sql/tables/sent.h"
#include "sql/warnings/kept_hidden.h"
#include "sql/warnings/review.h"
#include "sql/warnings/topic_history.h"

/* A pattern that matches this name of a table or column is taken to match any. */
#define ANY_NAME "zqxj"

/* Which of the former rules may lapse */
typedef enum Lapse
{
	LAPSE_NONE,
	LAPSE_CATCH_ALL,			/* those for all columns of all tables in the schema */
	LAPSE_WHOLE_TABLE			/* those for all columns of the table */
} Lapse;

/* How things were for a table before the command */
typedef struct Former
{
	TkMaskSources sources;
	List	   *columns;		/* from tk_list_columns() */
	Lapse		lapse;
	List	   *lasting;		/* the names of the columns for which no rule lapses */
	bool		detached;		/* its rows were sent as those of a former ancestor */
	bool		quiet;
	const char *topic;			/* set if nothing else compares the table's records */
} Former;

/* How things were before the first such command of the transaction */
typedef struct FirstMasks
{
	Jsonb	   *options;		/* of the pipeline */
	List	   *columns;		/* of TkColumnMask, with only number and mask */
	bool		detached;
} FirstMasks;

typedef struct Renamed
{
	const TkTouched *table;
	const TkVacated *taken;		/* its new name is that of a sent table; or NULL */
	const char *topic;			/* the former one */
} Renamed;

/* The option columns may be taken off later, so it doesn't count. */
static TkMaskSources
load_sources(const TkDefinition *d, Oid relid)
{
	TkMaskSources sources = tk_load_mask_sources(d, relid, tk_load_table_entry(d, relid));

	sources.listing = NULL;
	return sources;
}

/* Returns the present state, for the caller to take back what the command has done. */
static Former
begin_former(const TkDefinition *d, Oid relid)
{
	Former		former = {.sources = load_sources(d, relid),.columns = tk_list_columns(relid)};

	return former;
}

/* A table's mask holds for its relatives too, so all former states are read before any mask is stored. */
static List *
begin_formers(const TkDefinition *d, const List *relids)
{
	List	   *formers = NIL;
	const ListCell *lc;

	foreach(lc, relids)
	{
		Former	   *former = palloc(sizeof(Former));

		*former = begin_former(d, lfirst_oid(lc));
		formers = lappend(formers, former);
	}
	return formers;
}

/* Returns the table whose name and masks count for the rows of this one. */
static Oid
find_judged_table(const TkDefinition *d, Oid relid)
{
	Oid			root = tk_find_sending(d, relid).root;

	return OidIsValid(root) ? root : relid;
}

static bool
is_judged_itself(const TkDefinition *d, Oid relid)
{
	char		kind = get_rel_relkind(relid);

	return (kind == RELKIND_RELATION || kind == RELKIND_PARTITIONED_TABLE) &&
		get_rel_persistence(relid) != RELPERSISTENCE_TEMP && find_judged_table(d, relid) == relid;
}

/* Returns those among a table and its descendants.  The table comes first, because its masks hold for the others. */
static List *
list_judged_tables(const TkDefinition *d, Oid top)
{
	return tk_filter_tables(d, lcons_oid(top, list_delete_oid(tk_tables_below(list_make1_oid(top)), top)),
							is_judged_itself);
}

/* Returns the ancestors whose records can change by the table's masks.  A root of sent leaves has no records. */
static List *
list_judged_ancestors(const TkDefinition *d, Oid relid)
{
	if (get_rel_relispartition(relid) && find_judged_table(d, relid) == relid)
		return NIL;
	return tk_filter_tables(d, list_delete_oid(tk_tables_above(list_make1_oid(relid)), relid), is_judged_itself);
}

static bool
lapses(const Former *former, const TkColumnMask *column)
{
	const ListCell *lc;

	if (former->lapse == LAPSE_NONE || column->origin != TK_BY_RULE || tk_has_column(former->lasting, column->name))
		return false;
	foreach(lc, former->sources.names)
	{
		const TkRuledName *name = (const TkRuledName *) lfirst(lc);

		if (tk_rule_matches(column->rule, former->lapse == LAPSE_CATCH_ALL ? psprintf("%s." ANY_NAME, name->schema) :
							name->qualified, ANY_NAME))
			return true;
	}
	return false;
}

/* The former columns must be decided.  New options void an earlier note. */
static const FirstMasks *
note_first_masks(const Former *former)
{
	const TkDefinition *d = former->sources.d;
	const TkNote *note = tk_find_note(TK_NOTE_FIRST_MASKS, former->sources.relid, (Oid) d->pipeline_id);
	FirstMasks *first = note != NULL ? note->payload : NULL;
	MemoryContext caller;
	ListCell   *lc;

	if (first != NULL && compareJsonbContainers(&first->options->root, &d->raw_options->root) == 0)
		return first;
	caller = MemoryContextSwitchTo(CurTransactionContext);
	first = palloc0(sizeof(FirstMasks));
	first->options = DatumGetJsonbPCopy(JsonbPGetDatum(d->raw_options));
	first->detached = former->detached;
	foreach(lc, former->columns)
	{
		const TkColumnMask *column = (const TkColumnMask *) lfirst(lc);

		first->columns = lappend(first->columns, tk_make_column_mask(column->number, column->mask));
	}
	MemoryContextSwitchTo(caller);
	tk_note(TK_NOTE_FIRST_MASKS, former->sources.relid, (Oid) d->pipeline_id, first);
	return first;
}

static bool
must_keep_mask(const Former *former, const FirstMasks *first, const TkColumnMask *then, const TkMask *now)
{
	const TkColumnMask *at_first = tk_column_by_number(first->columns, then->number);
	bool		returns = at_first->number != 0 && !tk_reveals(at_first->mask, now);

	if (!tk_reveals(then->mask, now) ||
		(returns && !tk_any_oid(tk_tables_below(list_make1_oid(former->sources.relid)), tk_is_written_here)))
		return false;

	/* A partition that moves from one table to another was sent, although not under its own name. */
	return (first->detached && !returns && former->lapse == LAPSE_CATCH_ALL) || !lapses(former, then);
}

/* Returns the columns, with their former masks, of which the table's present masks reveal more. */
static List *
list_revealed_columns(const Former *former)
{
	TkMaskSources sources = load_sources(former->sources.d, former->sources.relid);
	const List *present = tk_decide_masks(&sources, tk_list_columns(sources.relid));
	List	   *revealed = NIL;
	ListCell   *lc;

	foreach(lc, tk_decide_masks(&former->sources, former->columns))
	{
		TkColumnMask *then = (TkColumnMask *) lfirst(lc);
		const TkColumnMask *now = tk_column_by_number(present, then->number);

		if (now->number != 0 && tk_reveals(then->mask, now->mask))
			revealed = lappend(revealed, then);
	}
	return revealed;
}

/*
 * Stores the masks of these columns in the table's options.  There they hold for the table's relatives too, and come
 * before the relatives' rules.  So if a parent keeps "truncate", a child whose rule omits the column must keep "omit".
 */
static void
keep_masks(const TkDefinition *d, Oid relid, const List *columns, bool warns)
{
	Jsonb	   *masks = tk_no_options();
	bool		truncates = false;
	List	   *relatives = NIL;
	const ListCell *lc;

	if (columns == NIL)
		return;
	check_stack_depth();
	foreach(lc, columns)
	{
		const TkColumnMask *column = (const TkColumnMask *) lfirst(lc);

		masks = tk_set_option(masks, column->name, tk_format_mask(column->mask));
		truncates |= column->mask->kind == TK_MASK_TRUNCATE;
	}
	if (truncates)
		relatives = begin_formers(d, list_concat(list_judged_ancestors(d, relid),
												 list_delete_oid(list_judged_tables(d, relid), relid)));
	tk_add_masks(d, relid, tk_no_options(), masks);
	tk_masks_change(relid);
	tk_mark_kept_masks(d, relid, tk_list_option_names(masks), warns);
	foreach(lc, relatives)
		keep_masks(d, ((const Former *) lfirst(lc))->sources.relid, list_revealed_columns(lfirst(lc)), warns);
}

static void
keep_hidden(const Former *former)
{
	const TkDefinition *d = former->sources.d;
	Oid			relid = find_judged_table(d, former->sources.relid);
	TkMaskSources sources = load_sources(d, relid);
	const List *present = tk_decide_masks(&sources, tk_list_columns(relid));
	List	   *kept = NIL;
	bool		shows_more = false;
	const FirstMasks *first;
	ListCell   *lc;

	if (sources.rules == NIL)
		return;					/* an outbox */
	(void) tk_decide_masks(&former->sources, former->columns);
	first = note_first_masks(former);
	foreach(lc, former->columns)
	{
		const TkColumnMask *then = (const TkColumnMask *) lfirst(lc);
		const char *name = get_attname(former->sources.relid, then->number, true);
		const TkColumnMask *now = tk_column_by_name(present, name != NULL ? name : "");

		if (now->number != 0 && must_keep_mask(former, first, then, now->mask))
		{
			TkColumnMask *column = tk_make_column_mask(now->number, then->mask);

			column->name = now->name;
			kept = lappend(kept, column);
		}
		else
			shows_more |= tk_shows_more(then->mask, now->mask);
	}
	if (shows_more && former->topic != NULL && tk_publishes_table(d, relid) &&
		strcmp(former->topic, tk_topic_of_table(d, relid, tk_load_table_entry(d, relid))) == 0)
		tk_apply_bits(tk_load_sent_table(d, relid), TK_DIFF_MASK_LIFTED);
	keep_masks(d, relid, kept, !former->quiet);
	if (kept != NIL && tk_is_at_home(d->pipeline_id) && relid != former->sources.relid)
		tk_review_tables(d, list_make1_oid(relid));
}

void
tk_keep_renamed_column_hidden(const TkDefinition *d, Oid relid, const char *from, const char *to)
{
	List	   *formers = begin_formers(d, list_judged_tables(d, relid));
	ListCell   *each;
	ListCell   *lc;

	foreach(each, formers)
	{
		const Former *former = (const Former *) lfirst(each);

		tk_rename_kept_hidden(d, former->sources.relid, from, to);
		foreach(lc, former->columns)
		{
			if (strcmp(((TkColumnMask *) lfirst(lc))->name, to) == 0)
				((TkColumnMask *) lfirst(lc))->name = pstrdup(from);
		}
	}
	foreach(each, formers)
		keep_hidden(lfirst(each));
}

List *
tk_list_renamed_tables(const TkDefinition *d, const List *touched)
{
	List	   *result = NIL;
	const ListCell *lc;

	if (tk_rules_of(d) == NIL)
		return NIL;
	foreach(lc, touched)
	{
		Renamed		renamed = {.table = lfirst(lc)};

		if (renamed.table->created || renamed.table->dropped || tk_has_kept_name(renamed.table))
			continue;
		renamed.taken = tk_find_vacated(d, renamed.table->relid);
		renamed.topic = tk_names_of_former_table(d, renamed.table->schema, renamed.table->name,
												 tk_given_topic(tk_load_table_entry(d, renamed.table->relid)))->topic;
		result = lappend(result, memcpy(palloc(sizeof(Renamed)), &renamed, sizeof(Renamed)));
	}
	return result;
}

/*
 * The name users_old is vacated too, if an earlier swap has used it.  Its former table has kept columns hidden, and so
 * must the next one.  A table that gets its own name back is no new one, so no rule lapses for its renamed columns.
 */
static List *
list_lasting_columns(const Renamed *renamed)
{
	const TkVacated *taken = renamed->taken;
	List	   *lasting = tk_list_option_names(tk_get_option(taken->options, "mask"));
	ListCell   *name;
	ListCell   *number;

	if (taken->relid != renamed->table->relid)
		return lasting;
	forboth(name, taken->columns, number, taken->numbers)
	{
		char	   *present = get_attname(taken->relid, pg_strtoint16(lfirst(number)), true);

		if (present != NULL && strcmp(present, lfirst(name)) != 0)
			lasting = lappend(lasting, present);
	}
	return lasting;
}

static void
take_back_rename(Former *former, const Renamed *renamed)
{
	const ListCell *lc;

	foreach(lc, former->sources.names)
	{
		TkRuledName *name = (TkRuledName *) lfirst(lc);

		if (name->relid != renamed->table->relid)
			continue;
		name->schema = renamed->table->schema;
		name->qualified = psprintf("%s.%s", name->schema, renamed->table->name);
		former->topic = renamed->topic;
		if (renamed->taken == NULL)
			continue;
		former->lapse = LAPSE_WHOLE_TABLE;
		former->lasting = list_lasting_columns(renamed);
	}
}

void
tk_keep_renamed_tables_hidden(const TkDefinition *d, const List *renamed)
{
	List	   *judged = NIL;
	const ListCell *each;
	const ListCell *lc;

	foreach(lc, renamed)
		judged = list_concat(judged, list_judged_tables(d, ((const Renamed *) lfirst(lc))->table->relid));
	foreach(each, begin_formers(d, judged))
	{
		foreach(lc, renamed)
			take_back_rename(lfirst(each), lfirst(lc));
		keep_hidden(lfirst(each));
	}

	/* The new names may hide a key, and nothing else reviews the tables of a renamed schema. */
	if (judged != NIL && tk_is_at_home(d->pipeline_id))
		tk_review_tables(d, judged);
}

/* Returns NULL if the table isn't sent under its own name. */
static const char *
find_own_topic(const TkDefinition *d, Oid relid)
{
	return tk_publishes_table(d, relid) ? tk_topic_of_table(d, relid, tk_load_table_entry(d, relid)) : NULL;
}

/* A partition has no options yet, so it is its former root's ignore_warnings that can silence the warning. */
void
tk_keep_detached_hidden(const TkDefinition *d, Oid relid, Oid parent)
{
	Oid			root = tk_find_sending(d, parent).root;
	bool		was_sent_with_root = OidIsValid(root) &&
	(get_rel_relkind(parent) == RELKIND_PARTITIONED_TABLE || tk_sends_children(d->pipeline_id, root));
	const TkTableEntry *entry = tk_load_table_entry(d, was_sent_with_root ? root : parent);
	ListCell   *lc;

	if (was_sent_with_root && entry != NULL && entry->outbox)
		return;
	foreach(lc, list_judged_tables(d, relid))
	{
		Former		former = begin_former(d, lfirst_oid(lc));

		/* The root may have a mask only from another partition. */
		if (was_sent_with_root)
			former.sources = load_sources(d, root);
		else
			former.sources.names = tk_list_ruled_names(tk_tables_above(list_make2_oid(parent, lfirst_oid(lc))));
		former.sources.relid = lfirst_oid(lc);
		former.detached = was_sent_with_root;
		former.topic = was_sent_with_root ? NULL : find_own_topic(d, lfirst_oid(lc));
		former.quiet = entry != NULL && (entry->ignored_warnings & TK_WARNING_BIT(TK_WARNING_KEPT_HIDDEN)) != 0;
		keep_hidden(&former);
	}
}

static bool
is_new(Relation relation)
{
	return relation->rd_createSubid != InvalidSubTransactionId;
}

/* Did the table have a topic of its own before this transaction?  It has just got a parent. */
static bool
was_sent_alone(const TkDefinition *d, Oid relid)
{
	TkScope		scope = tk_load_scope(d);
	TkTableFacts *facts = tk_read_table_facts(&scope, relid);

	if (facts == NULL || tk_has_just_joined(d, relid) || tk_test_relation(relid, is_new))
		return false;
	facts->parent = NULL;
	facts->sending_parent = InvalidOid;
	return tk_judge_table(&scope, facts).root == relid;
}

static bool
may_have_rows(Oid relid)
{
	return tk_has_rows(relid) || tk_may_lack_source_rows(relid);
}

/* Returns how things were before the table got these relatives. */
static Former
begin_former_without(const TkDefinition *d, Oid relid, const List *new_relatives)
{
	List	   *own = list_make1_oid(relid);
	List	   *relatives = tk_oids_not_in_set(tk_tables_above_and_below(own), new_relatives);
	Former		former = begin_former(d, relid);

	former.sources.names = tk_list_ruled_names(tk_oids_not_in_set(tk_tables_above(own), new_relatives));
	former.sources.masks = list_concat(tk_load_masks(d, own), tk_load_masks(d, relatives));
	return former;
}

/* The masks of a new child come before the rules for its ancestors, which may have hidden more. */
static void
keep_ancestors_hidden(const TkDefinition *d, Oid relid)
{
	List	   *arrived = tk_tables_below(list_make1_oid(relid));
	ListCell   *lc;

	foreach(lc, tk_load_masks(d, arrived) != NIL ? list_judged_ancestors(d, relid) : NIL)
	{
		Former		former = begin_former_without(d, lfirst_oid(lc), arrived);

		keep_hidden(&former);
	}
}

/* An empty table has nothing to reveal, and one that wasn't sent is like rows that are inserted into the parent. */
void
tk_keep_attached_hidden(const TkDefinition *d, Oid relid, Oid parent)
{
	List	   *new_ancestors = tk_tables_above(list_make1_oid(parent));
	ListCell   *lc;

	if (get_rel_persistence(relid) == RELPERSISTENCE_TEMP)
		return;
	foreach(lc, lcons_oid(relid, list_delete_oid(list_judged_tables(d, relid), relid)))
	{
		Former		former = begin_former_without(d, lfirst_oid(lc), new_ancestors);

		former.topic = find_own_topic(d, lfirst_oid(lc));
		if (!tk_any_oid(tk_tables_below(list_make1_oid(lfirst_oid(lc))), may_have_rows))
			former.lapse = LAPSE_WHOLE_TABLE;
		else if (!was_sent_alone(d, lfirst_oid(lc)))
			former.lapse = LAPSE_CATCH_ALL;
		keep_hidden(&former);
	}
	keep_ancestors_hidden(d, relid);
	foreach(lc, tk_oids_in_set(tk_tables_below(list_make1_oid(relid)), tk_tables_with_masks(d->pipeline_id)))
	{
		Oid			judged = find_judged_table(d, lfirst_oid(lc));

		if (judged != lfirst_oid(lc))
			tk_move_kept_masks(d, lfirst_oid(lc), judged);
		else if (tk_publishes_table(d, parent))
			tk_renew_kept_warning(d, judged, parent);
	}
}

void
tk_keep_rerouted_hidden(const TkDefinition *d, Oid relid)
{
	if (tk_rules_of(d) != NIL)
	{
		Former		former = begin_former(d, relid);

		keep_hidden(&former);
	}
}
