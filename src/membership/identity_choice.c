/*
 * identity_choice.c
 *	  Chooses the replica identity that the option set_replica_identity gives a table.
 *
 *	CREATE TABLE tags (name text NOT NULL UNIQUE);		-- USING INDEX tags_name_key
 *	CREATE TABLE clicks (url text);						-- FULL, but only if the option is set to true
 *
 * A table has one replica identity for all pipelines and publications, so the choice must suit them all.  We take the
 * first of these that does: the primary key; the index that we have chosen before, so that keys stay the same; another
 * unique index; FULL.  The choice depends only on the catalogs, so nothing has to be stored if a locked table is tried
 * again later.
 */
#include "postgres.h"

#include "catalog/pg_class.h"
#include "mb/pg_wchar.h"
#include "parser/scansup.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "base/pg_compat.h"
#include "masks/inherited.h"
#include "masks/selection.h"
#include "masks/table_rules.h"
#include "membership/held_back.h"
#include "membership/identity_choice.h"
#include "membership/withheld.h"
#include "options/option_values.h"
#include "own_catalog/members.h"
#include "own_catalog/relatives.h"
#include "own_catalog/relay_copies.h"
#include "pipelines/gate.h"
#include "publishing/definition_checks.h"
#include "publishing/filter.h"
#include "publishing/publications.h"
#include "publishing/touched.h"
#include "publishing/wanted.h"
#include "tables/column_masks.h"
#include "tables/hypertables.h"
#include "tables/identity.h"
#include "tables/sending.h"
#include "tables/table_key.h"
#include "topics/compaction.h"

/* What pipelines and publications need of a leaf's replica identity.  Columns are given by name. */
typedef struct Needs
{
	Relation	leaf;
	bool		wanted;			/* a pipeline asks for an identity */
	bool		requested;		/* ... because a user has set its option, so FULL will do too */
	bool		writes_need;	/* without one, PostgreSQL would refuse updates and deletes */
	bool		in_use;			/* without one, writes would fail or records would lose their key */
	bool		urgent;			/* it can't wait for the commit */
	bool		keyless;		/* with FULL the records have no key, ... */
	bool		compacted;		/* ... and a compacted topic would refuse them */
	bool		no_full;
	bool		no_index;
	List	   *logged;			/* an index must have these columns ... */
	List	   *hidden;			/* ... and none of these */
} Needs;

bool
tk_sets_identities(const TkDefinition *d)
{
	const TkPipelineOptions *options = tk_options_of(d);

	return options->sets_any_identity ||
		(options->set_replica_identity && d->publication == NULL && d->patterns.include != NULL);
}

static bool
has_identity(Relation table)
{
	return table->rd_rel->relreplident == REPLICA_IDENTITY_FULL || OidIsValid(RelationGetReplicaIndex(table));
}

/* Tables with REPLICA IDENTITY NOTHING are left alone: that is how a user opts out. */
bool
tk_may_need_identity(Oid relid)
{
	Relation	table = get_rel_relkind(relid) == RELKIND_RELATION ? RelationIdGetRelation(relid) : NULL;
	bool		result;

	if (!RelationIsValid(table))
		return false;
	result = table->rd_rel->relpersistence != RELPERSISTENCE_TEMP &&
		table->rd_rel->relreplident != REPLICA_IDENTITY_NOTHING &&
		(table->rd_rel->relreplident != REPLICA_IDENTITY_DEFAULT || !has_identity(table));
	RelationClose(table);
	return result;
}

static char *
convert_name(const char *utf8)
{
	char	   *name = pstrdup(pg_any_to_server(utf8, (int) strlen(utf8), PG_UTF8));

	truncate_identifier(name, (int) strlen(name), false);
	return name;
}

static void
add_filter(Needs *needs, Oid relid, Node *filter)
{
	needs->logged = list_concat(needs->logged, tk_columns_of_filter(relid, filter));
}

/* Marks the columns outside a column list as hidden.  except: "names" lists the columns that are left out. */
static void
add_column_list(Needs *needs, const List *names, bool except)
{
	ListCell   *lc;

	foreach(lc, tk_column_names(RelationGetRelid(needs->leaf)))
	{
		if (tk_has_column(names, lfirst(lc)) == except)
			needs->hidden = lappend(needs->hidden, lfirst(lc));
	}
}

/*
 * A column list counts even in a publication of inserts only, because a pipeline may be withholding the table's updates
 * and deletes (withheld.h).
 */
static void
add_publication(Needs *needs, Oid relid, const Publication *publication)
{
	const TkMembership *membership = tk_read_membership(publication->oid, relid);
	bool		old_rows = publication->pubactions.pubupdate || publication->pubactions.pubdelete;
	List	   *listed = NIL;
	ListCell   *lc;

	foreach(lc, membership->columns)
		listed = lappend(listed, strVal(lfirst(lc)));
	if (listed != NIL)
		add_column_list(needs, listed, false);
	needs->no_full |= listed != NIL;
	needs->in_use |= old_rows;
	needs->writes_need |= old_rows && !tk_is_member(PublicationRelationId, publication->oid);
	if (old_rows && membership->filter != NULL)
		add_filter(needs, relid, stringToNode(membership->filter));
}

static void
add_publications(Needs *needs, Oid relid)
{
	List	   *publications = list_concat(tk_table_publications(relid), GetAllTablesPublications());
	ListCell   *lc;

	foreach(lc, list_concat(publications, tk_schema_publications(get_rel_namespace(relid))))
	{
		const Publication *publication = tk_publication(lfirst_oid(lc));

		if (publication != NULL)
			add_publication(needs, relid, publication);
	}
}

/* The index becomes the records' key, where only a hash may mask a column. */
static void
add_masks(Needs *needs, const TkSentTable *table)
{
	ListCell   *lc;

	foreach(lc, tk_find_column_masks(table->d, table->relid, table->entry))
	{
		const TkColumnMask *column = (const TkColumnMask *) lfirst(lc);

		if (tk_spoils_key(column->mask))
			needs->hidden = lappend(needs->hidden, column->name);
	}
}

/* Returns the key that the records have whatever the leaf's identity is, or that they would have with FULL. */
static List *
find_given_key(const TkSentTable *table, Relation root, Relation leaf)
{
	bool		primary = table->d->routing.primary_key;
	List	   *key = NIL;

	for (int i = 0; i < table->entry->settings.nkeys; i++)
		key = lappend(key, convert_name(table->entry->settings.keys[i]));
	if (key == NIL && root != leaf)
		key = tk_own_key(root, primary);
	if (key == NIL)
		key = primary ? tk_own_key(leaf, true) : tk_primary_key(leaf);
	return key;
}

/*
 * An index must have the columns of the row filter.  The publication's own filter is preferred, because the text of the
 * option "where" misses a RENAME COLUMN that fired no event trigger.  pending: the publications don't have the table's
 * options yet.
 */
static void
add_row_filter(Needs *needs, const TkSentTable *table, Relation root, bool pending)
{
	const TkTableEntry *stored = tk_load_table_entry(table->d, table->relid);
	const char *filter = tk_row_filter(table->relid, tk_publication_of_table(table->d, table->relid));
	const char *where = table->entry->where;

	if (filter != NULL)
		add_filter(needs, table->relid, stringToNode(filter));
	if (!pending || where == NULL ||
		(filter != NULL && stored != NULL && stored->where != NULL && strcmp(stored->where, where) == 0))
		return;
	if (ConditionalLockRelationOid(table->relid, AccessShareLock))
		add_filter(needs, table->relid, tk_parse_filter(root, where, table->d->owner));
	else
		needs->no_index = true;
}

/*
 * Adds what a pipeline needs to send updates and deletes.  refuses: without an identity the application's writes would
 * fail, or the call that adds the table would.
 */
static void
add_old_rows(Needs *needs, const TkSentTable *table, bool pending, bool refuses)
{
	Relation	root = RelationIdGetRelation(table->relid);
	List	   *key;

	if (!RelationIsValid(root))
		return;
	key = find_given_key(table, root, needs->leaf);
	needs->logged = list_concat(list_concat(needs->logged, key), table->entry->partition_by);
	add_row_filter(needs, table, root, pending);
	needs->keyless |= key == NIL;
	needs->writes_need |= refuses && !pending;
	needs->compacted |= key == NIL && !refuses && tk_is_known_as_compacted(table);

	/*
	 * Waiting is unsafe if a partition's inserts are sent meanwhile, or if no snapshot would send the rows later.
	 */
	needs->urgent |= refuses || root != needs->leaf || !table->options->snapshot || table->entry->settings.nkeys > 0 ||
		table->entry->partition_by != NIL;

	/* TimescaleDB would copy an index setting to the chunks, where it wouldn't be recognized as ours. */
	needs->no_index |= tk_is_hypertable(root) ||
		(root != needs->leaf && tk_identity_kind(root) == REPLICA_IDENTITY_FULL);
	RelationClose(root);
}

/* Returns the options with which the pipeline will send a table that it doesn't send yet; NULL: it doesn't want it. */
static const TkTableEntry *
find_waiting_entry(const TkDefinition *d, Oid relid)
{
	const TkVacated *vacated = NULL;
	Jsonb	   *own;

	if (d->publication == NULL && tk_options_of(d)->follow_name && get_rel_persistence(relid) == RELPERSISTENCE_PERMANENT)
		vacated = tk_find_vacated(d, relid);
	if (vacated != NULL && tk_shuts_out_successor(d, relid, vacated))
		vacated = NULL;
	if ((vacated == NULL && (!tk_is_wanted_by_patterns(d, relid) || tk_has_hidden_rows(d, relid, NULL))) ||
		tk_is_scratch_table(d, relid, NULL))
		return NULL;
	own = vacated != NULL ? vacated->options : tk_pick_option(tk_find_selection(d, relid), "columns", "columns");

	/* The types of a stranger's table could run functions while the rule's option where is analysed. */
	if (tk_is_table_of(relid, d->owner))
		own = tk_add_ruled_options(d, relid, own);
	return tk_make_table_entry(relid, own, d->name);
}

/* Will the table be sent as the given one?  The option children that causes this may not be stored yet. */
static bool
is_child_of_given(const TkIdentityCase *given, Oid relid)
{
	return OidIsValid(given->relid) && relid != given->relid && !get_rel_relispartition(relid) &&
		list_member_oid(tk_tables_above(list_make1_oid(relid)), given->relid) &&
		tk_make_table_entry(given->relid, given->options, given->d->name)->children;
}

/* Nobody has asked for a change of a child, which no pattern matches.  A relay's copy gets the source's identity. */
static bool
wants_index(const TkDefinition *d, Oid relid, Oid leaf)
{
	return tk_options_of(d)->set_replica_identity && tk_is_wanted_by_patterns(d, relid) &&
		(leaf == relid || get_rel_relispartition(leaf)) && !tk_is_altered_at_source(leaf);
}

static void
add_pipeline(Needs *needs, const TkDefinition *d, Oid relid, const TkIdentityCase *given)
{
	Oid			leaf = RelationGetRelid(needs->leaf);
	bool		is_given_pipeline = given->d != NULL && d == given->d;
	bool		is_given = is_given_pipeline && relid == given->relid;
	bool		sent = tk_publishes_table(d, relid);
	const TkTableEntry *entry;
	const TkSentTable *table;
	bool		is_owned;

	if (is_given_pipeline && is_child_of_given(given, relid))
		return;
	if (is_given)
		entry = tk_make_table_entry(relid, given->options, d->name);
	else
		entry = sent ? tk_load_table_entry(d, relid) : find_waiting_entry(d, relid);
	if (entry == NULL && !sent)
		return;
	table = tk_make_sent_table(d, relid, entry);
	if (!tk_sends_rows_of(table, leaf))
		return;
	needs->in_use |= sent && OidIsValid(RelationGetReplicaIndex(needs->leaf));
	add_masks(needs, table);
	if (table->entry->columns != NIL)
		add_column_list(needs, table->entry->columns, table->entry->except);
	needs->no_full |= table->entry->columns != NIL && d->publication == NULL;
	if ((table->operations & TK_OPS_WITH_OLD_ROW) == 0)
		return;
	add_old_rows(needs, table, is_given || !sent,
				 (is_given && given->named) || (sent && !tk_may_withhold(d, relid, table->operations)));
	is_owned = tk_is_table_of(relid, d->owner) && tk_is_table_of(leaf, d->owner);
	needs->requested |= (is_given_pipeline && given->advice) || (is_owned && tk_options_of(d)->sets_any_identity);
	needs->wanted |= needs->requested || (is_owned && wants_index(d, relid, leaf));
}

static void
find_needs(Needs *needs, const TkIdentityCase *given)
{
	List	   *definitions = given->d != NULL ? list_make1(unconstify(TkDefinition *, given->d)) : NIL;
	const ListCell *each;
	ListCell   *lc;

	foreach(each, tk_definitions_at_home())
	{
		if (given->d == NULL || given->d->pipeline_id != ((const TkDefinition *) lfirst(each))->pipeline_id)
			definitions = lappend(definitions, lfirst(each));
	}
	foreach(each, tk_tables_above(list_make1_oid(RelationGetRelid(needs->leaf))))
	{
		add_publications(needs, lfirst_oid(each));
		foreach(lc, definitions)
			add_pipeline(needs, (const TkDefinition *) lfirst(lc), lfirst_oid(each), given);
	}
	needs->no_full |= !tk_may_get_full_identity(RelationGetRelid(needs->leaf));

	/* If the library isn't preloaded, no hook could release our index when DROP NOT NULL needs that. */
	needs->no_index |= tk_shared == NULL && !given->advice;
}

static bool
fits(const Needs *needs, const TkUniqueIndex *index)
{
	const ListCell *lc;

	if (index->deferrable || index->nullable || (!index->primary && (index->generated || needs->no_index)))
		return false;
	foreach(lc, needs->logged)
	{
		if (!tk_has_column(index->columns, lfirst(lc)))
			return false;
	}
	foreach(lc, index->columns)
	{
		if (tk_has_column(needs->hidden, lfirst(lc)))
			return false;
	}
	return true;
}

/* The lowest rank wins.  A partitioned index is preferred, because it gives all partitions the same key. */
static int
rank_index(const Needs *needs, const TkUniqueIndex *index)
{
	if (index->primary)
		return -1;
	if (index->oid == RelationGetReplicaIndex(needs->leaf))
		return 0;
	return list_length(index->columns) + (get_rel_relispartition(index->oid) ? 0 : INDEX_MAX_KEYS);
}

/* Of indexes with the same rank, returns the oldest. */
static const TkUniqueIndex *
find_best_index(const Needs *needs)
{
	const TkUniqueIndex *best = NULL;
	ListCell   *lc;

	foreach(lc, tk_list_unique_indexes(needs->leaf))
	{
		const TkUniqueIndex *index = (const TkUniqueIndex *) lfirst(lc);

		if (fits(needs, index) && (best == NULL || rank_index(needs, index) < rank_index(needs, best)))
			best = index;
	}
	return best;
}

/*
 * A setting of ours that no pipeline wants any more is still kept valid for as long as something depends on it.
 * Unrequested, FULL only replaces an index of ours without which the application's writes would fail.
 */
static TkIdentity
choose_identity(const Needs *needs, TkIdentity current, bool own, bool releases)
{
	const TkIdentity none = {REPLICA_IDENTITY_DEFAULT, InvalidOid};
	const TkIdentity full = {REPLICA_IDENTITY_FULL, InvalidOid};
	const TkUniqueIndex *best = find_best_index(needs);
	bool		keeps_full = current.kind == REPLICA_IDENTITY_FULL && !needs->no_full;
	bool		may_get_full = needs->requested || (own && needs->writes_need);

	if (best != NULL && best->primary)
		return none;
	if (!needs->wanted && !needs->in_use)
		return releases || !has_identity(needs->leaf) ? none : current;
	if (best != NULL && (needs->wanted || !keeps_full))
		return (TkIdentity)
	{
		REPLICA_IDENTITY_INDEX, best->oid
	};
	return keeps_full || (may_get_full && !needs->no_full && !needs->compacted) ? full : none;
}

static bool
choose_for_leaf(Relation leaf, const TkIdentityCase *given, TkIdentityChoice *choice)
{
	Needs		needs = {.leaf = leaf};
	TkIdentity	current = {leaf->rd_rel->relreplident, RelationGetReplicaIndex(leaf)};
	bool		own = tk_is_own_identity(leaf);

	if (!own && has_identity(leaf))
		return false;
	find_needs(&needs, given);
	if (!own && !needs.wanted)
		return false;
	choice->identity = choose_identity(&needs, current, own, given->releases);
	if (!own && choice->identity.kind == REPLICA_IDENTITY_DEFAULT && find_best_index(&needs) == NULL)
		return false;
	choice->keyless = needs.keyless && choice->identity.kind == REPLICA_IDENTITY_FULL;
	choice->may_wait = needs.wanted && !needs.urgent && !has_identity(leaf) &&
		choice->identity.kind != REPLICA_IDENTITY_DEFAULT;
	return choice->identity.kind != current.kind || choice->identity.index != current.index;
}

bool
tk_choose_identity(Oid relid, const TkIdentityCase *given, TkIdentityChoice *choice)
{
	Relation	leaf = tk_may_need_identity(relid) ? RelationIdGetRelation(relid) : NULL;
	bool		changes;

	if (!RelationIsValid(leaf))
		return false;
	changes = choose_for_leaf(leaf, given, choice);
	RelationClose(leaf);
	return changes;
}
