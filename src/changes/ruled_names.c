/*
 * ruled_names.c
 *	  Keeps a column hidden when it loses the name by which a rule or a hidden name has hidden it.
 *
 *	ALTER TABLE users RENAME email TO contact;			-- with a rule for public\.users\.email
 *	ALTER TABLE users RENAME TO users_old;
 *	ALTER TABLE users DETACH PARTITION users_eu;
 *
 * After such a command the masks are decided twice, by the former names and by the present ones.  If the present ones
 * reveal a column, the table keeps the former mask (masks/kept_masks.c), which commits with the command.  A table that
 * isn't sent is followed too, because it may join later.
 *
 * Migrations build a table under a name that nobody has allowed, and then put it into the place of a sent one, by a
 * swap or by ATTACH.  Keeping all its columns hidden would empty the records of the sent table.  So in these cases a
 * rule that doesn't tell columns apart may lapse.  A rule that singles out a column never does.  The same holds when
 * a migration widens a key through a new column, because a table with a hidden key would lose all its changes.
 *
 * A transaction may also lead an allowed column through a name that nobody has allowed, as when it exchanges two names.
 * If it writes no rows to the table, the column is judged by the mask that it had at first.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_class.h"
#include "catalog/pg_type.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "base/warning_kinds.h"
#include "changes/ruled_names.h"
#include "masks/column_events.h"
#include "masks/hidden_names.h"
#include "masks/inherited.h"
#include "masks/kept_masks.h"
#include "masks/sent_columns.h"
#include "options/dated_options.h"
#include "options/option_values.h"
#include "own_catalog/journal.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "own_catalog/relay_copies.h"
#include "publishing/sent_table.h"
#include "publishing/touched.h"
#include "review/change_warnings.h"
#include "review/review.h"
#include "tables/column_masks.h"
#include "tables/sending.h"
#include "tables/table_key.h"
#include "tables/table_topic.h"
#include "topics/topic_history.h"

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
	Bitmapset  *singled_out;	/* if it was detached: the columns that no rule for all tables has decided */
} FirstMasks;

typedef struct Renamed
{
	const TkTouched *table;
	const TkVacated *taken;		/* its new name is that of a sent table; or NULL */
	const char *topic;			/* the former one */
} Renamed;

/* Returns the present state, for the caller to take back what the command has done. */
static Former
begin_former(const TkDefinition *d, Oid relid)
{
	Former		former = {.sources = tk_load_lasting_sources(d, relid),.columns = tk_list_columns(relid)};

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

static bool
lapses(const Former *former, Lapse lapse, const TkColumnMask *column)
{
	const ListCell *lc;

	if (lapse == LAPSE_NONE || tk_has_column(former->lasting, column->name))
		return false;

	/*
	 * The column of a new table has its mask only because the table is new.  The one whose place it takes
	 * decides.
	 */
	if (column->origin != TK_BY_RULE)
		return column->origin == TK_BY_NAME && get_attnum(former->sources.relid, column->name) == column->number;
	foreach(lc, former->sources.names)
	{
		const TkRuledName *name = (const TkRuledName *) lfirst(lc);

		if (tk_rule_matches(column->rule, lapse == LAPSE_CATCH_ALL ? psprintf("%s." TK_ANY_NAME, name->schema) :
							name->qualified, TK_ANY_NAME))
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
	foreach(lc, former->columns)
	{
		const TkColumnMask *column = (const TkColumnMask *) lfirst(lc);

		first->columns = lappend(first->columns, tk_make_column_mask(column->number, column->mask));
		if (former->detached && !lapses(former, LAPSE_CATCH_ALL, column))
			first->singled_out = bms_add_member(first->singled_out, column->number);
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

	/* A partition that moves from one table to another was also hidden by the rules of the first one. */
	return (bms_is_member(then->number, first->singled_out) && !returns && former->lapse == LAPSE_CATCH_ALL) ||
		!lapses(former, former->lapse, then);
}

/*
 * A column that was sent in clear stays so after a RENAME COLUMN, unless its own table has hidden its name.  This also
 * covers the columns that weren't renamed, because the new name may give the table all columns of an original.
 */
static void
keep_clear(const TkDefinition *d, Oid relid, const char *column)
{
	TkNamedTable table = tk_name_table(d, relid);

	if (!tk_publishes_table(d, relid) || tk_find_mask_of_name(&table, column).is_of_table)
		return;
	tk_remember_entry(d, tk_name_for_memory(relid), column, NULL, false);
	tk_name_memory_changes();
}

/* Returns the table that has got kept masks, as a list. */
static List *
keep_hidden(const Former *former)
{
	const TkDefinition *d = former->sources.d;
	Oid			relid = tk_find_judged_table(d, former->sources.relid);
	TkMaskSources sources = tk_load_lasting_sources(d, relid);
	const List *present = tk_decide_masks(&sources, tk_list_columns(relid));
	TkNamedTable before = {.d = d,.names = former->sources.names};
	TkNamedTable after = {.d = d,.names = sources.names};
	List	   *kept = NIL;
	bool		shows_more = false;
	const FirstMasks *first;
	ListCell   *lc;

	if (sources.names == NIL)
		return NIL;				/* an outbox */
	(void) tk_decide_masks(&former->sources, former->columns);
	first = note_first_masks(former);
	foreach(lc, former->columns)
	{
		const TkColumnMask *then = (const TkColumnMask *) lfirst(lc);
		const char *name = get_attname(former->sources.relid, then->number, true);
		const TkColumnMask *now = tk_column_by_name(present, name != NULL ? name : "");
		bool		is_left_to_name = now->origin == TK_BY_NAME && then->origin != TK_BY_NAME;
		const TkMask *keeps = NULL;

		if (then->mask == NULL && now->origin == TK_BY_NAME && former->sources.former_columns != NIL)
			keep_clear(d, relid, now->name);

		/* The option columns follows its columns by itself. */
		if (then->origin == TK_BY_NAME && now->number != 0 && tk_is_left_out(d, relid, now->name))
			continue;

		/*
		 * A rule's mask is kept even if the name hides the column too, because a kept mask holds against later
		 * rules.  For the same reason a kept mask goes with its table, even where a rule hides the column now.
		 */
		if (now->number != 0 && must_keep_mask(former, first, then, is_left_to_name ? NULL : now->mask))
			keeps = then->mask;
		else if (now->number != 0 && strcmp(then->name, now->name) == 0 &&
				 tk_is_stricter(tk_find_kept_mask(&before, then->name), tk_find_kept_mask(&after, now->name)))
			keeps = tk_find_kept_mask(&before, then->name);
		else
			shows_more |= tk_is_stricter(then->mask, now->mask);
		if (keeps != NULL)
		{
			kept = lappend(kept, tk_make_column_mask(now->number, keeps));
			((TkColumnMask *) llast(kept))->name = now->name;
		}
	}
	if (shows_more && former->topic != NULL && tk_publishes_table(d, relid) &&
		strcmp(former->topic, tk_topic_of_table(d, relid, tk_load_table_entry(d, relid))) == 0)
		tk_apply_bits(tk_load_sent_table(d, relid), TK_DIFF_MASK_LIFTED);
	tk_keep_masks(d, relid, kept, !former->quiet);
	return kept != NIL ? list_make1_oid(relid) : NIL;
}

/* Does that for a list of Formers.  The kept mask of a root may hide its key, and nothing else reviews that table. */
static void
keep_all_hidden(const TkDefinition *d, const List *formers)
{
	List	   *keeping = NIL;
	List	   *roots = NIL;
	const ListCell *lc;

	foreach(lc, formers)
	{
		List	   *table = keep_hidden(lfirst(lc));

		keeping = list_concat(keeping, table);
		roots = list_concat(roots, list_delete_oid(table, ((const Former *) lfirst(lc))->sources.relid));
	}
	tk_follow_kept_masks(d, keeping);
	if (tk_is_at_home(d->pipeline_id))
		tk_review_tables(d, roots);
}

void
tk_remember_former_key(const TkDefinition *d, const TkRelation *before, const TkRelation *after)
{
	if (tk_rules_of(d) == NIL)
		return;
	for (int i = 0; i < before->nkeys; i++)
	{
		const TkColumn *column = &before->columns[before->keys[i]];

		if (column->mask == NULL &&
			(i >= after->nkeys || strcmp(column->name, after->columns[after->keys[i]].name) != 0))
			tk_store_column_event(d, before->relid, TK_LEFT_KEY, tk_from_utf8(column->name));
	}
}

/* The column needn't be in the key yet, because many migrations rename it first. */
static bool
replaces_key_column(const TkDefinition *d, Oid relid, const char *name)
{
	Oid			type = get_atttype(relid, get_attnum(relid, name));

	if (!OidIsValid(type) || !tk_has_column_event(d, relid, TK_LEFT_KEY, name))
		return false;
	type = getBaseType(type);
	return type == INT2OID || type == INT4OID || type == INT8OID || type == UUIDOID;
}

/* The root of sent leaves has no key of its own, but its mask would hide theirs.  So a rule lapses for all or none. */
void
tk_keep_renamed_column_hidden(const TkDefinition *d, Oid relid, const char *from, const char *to)
{
	List	   *formers = begin_formers(d, tk_list_judged_tables(d, relid));
	bool		replaces_key = false;
	ListCell   *each;
	ListCell   *lc;

	foreach(each, formers)
	{
		Former	   *former = (Former *) lfirst(each);
		List	   *names = NIL;

		replaces_key = replaces_key || replaces_key_column(d, former->sources.relid, to);
		foreach(lc, former->columns)
		{
			if (strcmp(((TkColumnMask *) lfirst(lc))->name, to) == 0)
				((TkColumnMask *) lfirst(lc))->name = pstrdup(from);
			names = lappend(names, ((TkColumnMask *) lfirst(lc))->name);
		}
		former->sources.former_columns = names;
	}
	foreach(each, formers)
		((Former *) lfirst(each))->lapse = replaces_key ? LAPSE_WHOLE_TABLE : LAPSE_NONE;
	keep_all_hidden(d, formers);
}

List *
tk_list_renamed_tables(const TkDefinition *d, const List *touched)
{
	List	   *result = NIL;
	const ListCell *lc;

	if (!tk_goes_by_names(d))
		return NIL;
	foreach(lc, touched)
	{
		Renamed		renamed = {.table = lfirst(lc)};

		if (renamed.table->created || renamed.table->dropped || tk_has_kept_name(renamed.table))
			continue;
		renamed.taken = tk_find_vacated(d, renamed.table->relid);
		if (renamed.taken == NULL)
			tk_pass_on_names(d, renamed.table->relid, psprintf("%s.%s", renamed.table->schema, renamed.table->name));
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
	List	   *formers;
	const ListCell *each;
	const ListCell *lc;

	foreach(lc, renamed)
		judged = list_concat_unique_oid(judged, tk_list_judged_tables(d, ((const Renamed *) lfirst(lc))->table->relid));
	formers = begin_formers(d, judged);
	foreach(each, formers)
	{
		foreach(lc, renamed)
			take_back_rename(lfirst(each), lfirst(lc));
	}
	keep_all_hidden(d, formers);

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

/*
 * A partition's rows stay hidden as they were, and a job for retention would add a warning every day.  So only a child
 * gets the warning, unless its former parent's ignore_warnings silences it.
 */
void
tk_keep_detached_hidden(const TkDefinition *d, const TkRelinking *change, Oid parent)
{
	Oid			relid = change->relid;
	Oid			root = tk_find_former_root(d, relid, parent);
	bool		was_sent_with_root = OidIsValid(root);
	const TkTableEntry *entry = tk_load_table_entry(d, was_sent_with_root ? root : parent);
	ListCell   *lc;

	if (was_sent_with_root && entry != NULL && entry->outbox)
		return;
	foreach(lc, tk_list_judged_tables(d, relid))
	{
		Former		former = {.columns = tk_list_columns(lfirst_oid(lc))};

		/* The root may have a mask only from another partition. */
		if (was_sent_with_root)
			former.sources = tk_load_lasting_sources(d, root);
		else
			former.sources = tk_load_former_sources(d, lfirst_oid(lc), change);
		former.sources.relid = lfirst_oid(lc);
		former.detached = was_sent_with_root;
		former.topic = was_sent_with_root ? NULL : find_own_topic(d, lfirst_oid(lc));
		former.quiet = get_rel_relkind(parent) == RELKIND_PARTITIONED_TABLE ||
			(entry != NULL && (entry->ignored_warnings & TK_WARNING_BIT(TK_WARNING_KEPT_HIDDEN)) != 0);
		keep_all_hidden(d, list_make1(&former));
	}
}

/* Did the table have a topic of its own before this transaction?  It has just got a parent. */
static bool
was_sent_alone(const TkDefinition *d, Oid relid)
{
	TkScope		scope = tk_load_scope(d);
	TkTableFacts *facts = tk_read_table_facts(&scope, relid);

	if (facts == NULL || tk_has_just_joined(d, relid) || tk_test_relation(relid, tk_is_new_relation))
		return false;
	facts->parent = NULL;
	facts->sending_parent = InvalidOid;
	return tk_judge_table(&scope, facts).root == relid;
}

/* An empty table has nothing to reveal, and a partition or an unsent child is like rows inserted into the parent. */
void
tk_keep_attached_hidden(const TkDefinition *d, const TkRelinking *change, Oid parent)
{
	Oid			relid = change->relid;
	ListCell   *lc;

	if (get_rel_persistence(relid) == RELPERSISTENCE_TEMP)
		return;
	foreach(lc, lcons_oid(relid, list_delete_oid(tk_list_judged_tables(d, relid), relid)))
	{
		Former		former = {.columns = tk_list_columns(lfirst_oid(lc))};

		former.sources = tk_load_former_sources(d, lfirst_oid(lc), change);
		former.topic = find_own_topic(d, lfirst_oid(lc));
		if (!tk_may_have_rows_below(lfirst_oid(lc)))
			former.lapse = LAPSE_WHOLE_TABLE;
		else if (get_rel_relispartition(relid) || !was_sent_alone(d, lfirst_oid(lc)))
			former.lapse = LAPSE_CATCH_ALL;
		keep_all_hidden(d, list_make1(&former));
	}

	/* The root keeps these masks now, so that one hint reveals a column. */
	if (tk_find_judged_table(d, relid) != relid)
		tk_forget_kept_masks(d, tk_name_for_memory(relid), tk_column_names(relid));
}

void
tk_keep_rerouted_hidden(const TkDefinition *d, Oid relid)
{
	if (tk_goes_by_names(d))
	{
		Former		former = begin_former(d, relid);

		keep_all_hidden(d, list_make1(&former));
	}
}
