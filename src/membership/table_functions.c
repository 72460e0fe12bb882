/*
 * table_functions.c
 *	  Which tables a pipeline sends, and what of them: add_table, remove_table,
 *	  set_table, and the publications that say it.
 *
 * A pipeline has a publication of the user's, or four of its own: one an
 * operation, because PostgreSQL refuses the UPDATEs of a table without replica
 * identity as soon as any of its publications has updates.
 *
 * PostgreSQL decodes each row by the publications as they were when the row was
 * written.  So a transaction that writes to a table before its publications change
 * and commits after that would be sent in part.  (PostgreSQL's minor releases
 * before May 2025 would even go on by the old publications for all later
 * transactions.)  That can't happen here: each change first waits for the
 * transactions that have written to the table, and holds up new writers until it
 * has committed.  So every transaction is sent wholly by the old options or wholly
 * by the new ones, and the commits decide which.  Only the transaction that makes
 * the change has rows before and after it.
 *
 * The publications are changed by the tables' OIDs, and not by ALTER PUBLICATION:
 * whoever owns a schema can give a table's name to another table at any time.
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/sysattr.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_publication_rel.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "nodes/value.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/json.h"
#include "utils/jsonb.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/relcache.h"
#include "utils/syscache.h"

#include "base/pg_compat.h"
#include "base/process.h"
#include "changes/comparison.h"
#include "changes/ruled_names.h"
#include "launcher/shared_topics.h"
#include "masks/column_lists.h"
#include "masks/hidden_names.h"
#include "masks/inherited.h"
#include "masks/kept_masks.h"
#include "masks/masked.h"
#include "masks/selection.h"
#include "masks/sent_columns.h"
#include "masks/table_rules.h"
#include "membership/identities.h"
#include "membership/restored.h"
#include "membership/table_functions.h"
#include "membership/withheld.h"
#include "options/dated_options.h"
#include "options/option_values.h"
#include "options/permit.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "own_catalog/relay_copies.h"
#include "pipelines/development.h"
#include "publishing/deferred.h"
#include "publishing/definition_checks.h"
#include "publishing/definition_row.h"
#include "publishing/filter.h"
#include "publishing/partition_by.h"
#include "publishing/publications.h"
#include "publishing/repeated_names.h"
#include "publishing/resync.h"
#include "publishing/touched.h"
#include "publishing/vacated.h"
#include "publishing/wanted.h"
#include "review/review.h"
#include "review/review_children.h"
#include "tables/children.h"
#include "tables/column_masks.h"
#include "tables/copy_options.h"
#include "tables/generated_columns.h"
#include "tables/identity.h"
#include "tables/leaves.h"
#include "tables/name_memory.h"
#include "tables/table_key.h"
#include "topics/compaction.h"
#include "topics/topic_history.h"
#include "warnings/proposals.h"

PG_FUNCTION_INFO_V1(tk_remove_table);
PG_FUNCTION_INFO_V1(tk_unmask);

/* How often it is tried to lock several tables at the same time */
#define LOCK_ATTEMPTS 2000

/* ----------------------------------------------------------------
 * The publications
 * ----------------------------------------------------------------
 */

static Oid
require_publication(const TkDefinition *d, int operation)
{
	Oid			publication = tk_find_owned_publication(d->pipeline_id, operation);

	if (!OidIsValid(publication))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("publication \"%s\" of pipeline \"%s\" does not exist",
						tk_owned_publication(d->pipeline_id, operation), d->name),
				 errhint("Drop the pipeline and create it again.")));
	return publication;
}

/* Takes the table out of all of the pipeline's own publications.  Returns whether any had it. */
static bool
unpublish_table(const TkDefinition *d, Oid relid)
{
	bool		any = false;

	for (int i = 0; i < TK_OPERATIONS; i++)
		any |= tk_unpublish(require_publication(d, i), relid);
	tk_remove_stand_ins(d, relid);
	CommandCounterIncrement();
	return any;
}

/*
 * Is a generated column in the column list?  Before version 18 PostgreSQL refuses that, and the worker adds the column.  From
 * then on it must be there if it is a part of the replica identity.
 */
static bool
lists_generated(const TkDefinition *d, Relation rel, Form_pg_attribute attribute, const TkTableEntry *entry)
{
	if (attribute->attgenerated != ATTRIBUTE_GENERATED_STORED || !tk_sends_generated(d))
		return !entry->except;
	return TK_PUBLISHES_GENERATED && bms_is_member(attribute->attnum - FirstLowInvalidHeapAttributeNumber,
												   RelationGetIndexAttrBitmap(rel, INDEX_ATTR_BITMAP_IDENTITY_KEY));
}

/* The names (char *) of the columns that the options choose for the column list; NIL: all. */
static List *
choose_columns(const TkDefinition *d, Relation rel, const TkTableEntry *entry)
{
	TupleDesc	descriptor = RelationGetDescr(rel);
	List	   *result = NIL;

	PinTupleDesc(descriptor);
	for (int i = 0; entry->columns != NIL && i < descriptor->natts; i++)
	{
		Form_pg_attribute attribute = TupleDescAttr(descriptor, i);
		bool		named = !attribute->attisdropped && tk_has_column(entry->columns, NameStr(attribute->attname));

		if (!attribute->attisdropped && named != entry->except &&
			(attribute->attgenerated == '\0' || lists_generated(d, rel, attribute, entry)))
			result = lappend(result, pstrdup(NameStr(attribute->attname)));
	}
	ReleaseTupleDesc(descriptor);
	return result;
}

/* Returns the names (char *) in the table's column list in the publication; NIL: it has none. */
static List *
listed_columns(Oid relid, Oid publication)
{
	int2vector *list = OidIsValid(publication) ? tk_column_list(relid, publication) : NULL;
	List	   *names = NIL;

	for (int i = 0; list != NULL && i < list->dim1; i++)
		names = lappend(names, get_attname(relid, list->values[i], false));
	return names;
}

/* The options that a call has set, with or without a value.  Otherwise what the publications say stays as it is. */
#define NEW_COLUMNS 1
#define NEW_FILTER 2

/*
 * The columns that the publications are to have.  The names in the option decide only
 * when it is set: later a column may have another name.  The publications know it by
 * its number.  Before version 1.1 people have chosen columns by ALTER PUBLICATION.
 */
static List *
wanted_columns(const TkDefinition *d, Relation rel, const TkTableEntry *entry, int set)
{
	Oid			relid = RelationGetRelid(rel);
	List	   *current = (set & NEW_COLUMNS) == 0 ? listed_columns(relid, tk_publication_of_table(d, relid)) : NIL;

	return current != NIL ? current : choose_columns(d, rel, entry);
}

/* PostgreSQL would refuse the column list too, but kafka.check() can't ask it. */
static void
check_listable(const TkDefinition *d, Oid relid, const char *column)
{
	char		generated = get_attgenerated(relid, get_attnum(relid, column));

	if (generated != '\0' && (generated != ATTRIBUTE_GENERATED_STORED || !TK_PUBLISHES_GENERATED))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_COLUMN_REFERENCE),
				 errmsg("cannot use generated column \"%s\" in publication column list", column),
				 errdetail("The option columns of table %s in pipeline \"%s\" names it.", tk_qualified_name(relid), d->name),
				 generated == ATTRIBUTE_GENERATED_STORED ?
				 errhint("Set the pipeline's option \"generated_columns\": true.") :
				 errhint("Take it out of that option.")));
}

/* is_new: the option is set now.  Later, names that it leaves out may be missing. */
static void
check_column_names(const TkDefinition *d, const TkTableEntry *entry, bool is_new)
{
	Relation	rel = table_open(entry->relid, AccessShareLock);
	ListCell   *lc;

	foreach(lc, is_new || !entry->except ? entry->columns : NIL)
	{
		char	   *name = (char *) lfirst(lc);

		if (get_attnum(entry->relid, name) <= 0 && !(entry->except && tk_may_lack_column(d, entry->relid, name)))
			ereport(ERROR,
					(errcode(ERRCODE_UNDEFINED_COLUMN),
					 errmsg("column \"%s\" of table %s does not exist", name, tk_qualified_name(entry->relid)),
					 errdetail("The option columns of the table in pipeline \"%s\" names it.", d->name)));
	}
	if (entry->columns != NIL && choose_columns(d, rel, entry) == NIL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("no column of table %s is left for pipeline \"%s\"", tk_qualified_name(entry->relid), d->name)));
	if (d->publication == NULL)
	{
		foreach(lc, choose_columns(d, rel, entry))
			check_listable(d, entry->relid, (const char *) lfirst(lc));
	}
	table_close(rel, AccessShareLock);
}

/* Are these the columns that the publication has of the table? */
static bool
has_columns(Oid relid, Oid publication, List *columns)
{
	List	   *current = listed_columns(relid, publication);
	ListCell   *lc;

	foreach(lc, current)
	{
		if (!tk_has_column(columns, lfirst(lc)))
			return false;
	}
	return list_length(current) == list_length(columns);
}

/* The operations (bits) whose publications have the table and should not, or the other way round, or with other columns. */
static int
misarranged_operations(const TkDefinition *d, const TkTableEntry *entry, int wanted, int set)
{
	Relation	rel = RelationIdGetRelation(entry->relid);
	List	   *columns;
	int			result = 0;

	if (!RelationIsValid(rel))
		return 0;				/* a table that was dropped keeps its row, for what the WAL still holds of it */
	columns = wanted_columns(d, rel, entry, set);
	for (int i = 0; i < TK_OPERATIONS; i++)
	{
		Oid			publication = require_publication(d, i);
		bool		published = tk_is_published_by(entry->relid, publication);

		if (published != ((wanted & (1 << i)) != 0) || (published && !has_columns(entry->relid, publication, columns)))
			result |= 1 << i;
	}
	RelationClose(rel);
	return result;
}

/* ----------------------------------------------------------------
 * What PostgreSQL, or a consumer, would have to go without
 * ----------------------------------------------------------------
 */

#define WOULD_REFUSE "PostgreSQL refuses every UPDATE and DELETE of a table that is published like this."

/* One table that holds rows: the published one, or a partition of it.  False: see check_identity(). */
static bool
check_identity_of(const TkDefinition *d, Oid published, Relation rel, List *columns, List *filtered, int elevel)
{
	Oid			relid = RelationGetRelid(rel);
	bool		full = tk_identity_kind(rel) == REPLICA_IDENTITY_FULL;
	List	   *identity = tk_identity_columns(rel);
	ListCell   *lc;

	if (full && columns != NIL)
	{
		ereport(elevel,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("pipeline \"%s\" can't leave out columns of table %s, because all columns are its replica identity",
						d->name, tk_qualified_name(relid)),
				 errdetail(WOULD_REFUSE),
				 errhint("%s", tk_propose_masks(d, published, columns, elevel))));
		return false;
	}
	foreach(lc, identity)
	{
		char	   *name = (char *) lfirst(lc);

		if (columns == NIL || tk_has_column(columns, name))
			continue;
		ereport(elevel,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("pipeline \"%s\" can't leave out column \"%s\" of table %s, which is in its replica identity",
						d->name, name, tk_qualified_name(relid)),
				 errdetail(WOULD_REFUSE),
				 errhint("Let the option columns keep it.")));
		return false;
	}
	foreach(lc, full ? NIL : filtered)
	{
		char	   *name = (char *) lfirst(lc);

		if (tk_has_column(identity, name))
			continue;
		ereport(elevel,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("pipeline \"%s\" can't select rows by column \"%s\" of table %s, which is not in its replica identity",
						d->name, name, tk_qualified_name(relid)),
				 errdetail(WOULD_REFUSE),
				 errhint("Use ALTER TABLE %s REPLICA IDENTITY %s%s.", tk_qualified_name(relid),
						 columns == NIL && tk_may_get_full_identity(relid) ? "FULL" :
						 "USING INDEX <an index that has the column>", tk_where_to_widen(relid))));
		return false;
	}
	return true;
}

/*
 * A publication of updates or deletes must have the replica identity, and select rows
 * by nothing else.  If elevel is less than ERROR, returns false where that isn't so.
 */
static bool
check_identity(const TkDefinition *d, Relation rel, int operations, List *columns, Node *filter, int elevel)
{
	List	   *filtered = tk_columns_of_filter(RelationGetRelid(rel), filter);
	List	   *tables = list_make1_oid(RelationGetRelid(rel));
	bool		fits = true;
	ListCell   *lc;

	if ((operations & (TK_OP_UPDATE | TK_OP_DELETE)) == 0 || (columns == NIL && filtered == NIL))
		return true;

	/*
	 * Without locks: ALTER TABLE has locked the partitioned table, and others may have locked partitions for
	 * long.
	 */
	if (rel->rd_rel->relkind == RELKIND_PARTITIONED_TABLE)
		tables = tk_leaves_of(RelationGetRelid(rel));
	foreach(lc, tables)
	{
		Relation	holder = get_rel_relkind(lfirst_oid(lc)) == RELKIND_RELATION ? RelationIdGetRelation(lfirst_oid(lc)) : NULL;

		if (!RelationIsValid(holder))
			continue;
		fits = fits && check_identity_of(d, RelationGetRelid(rel), holder, columns, filtered, elevel);
		RelationClose(holder);
	}
	return fits;
}

/* Records need their key, and an outbox its columns. */
static void
check_needed_columns(const TkDefinition *d, const TkTableEntry *entry, List *columns)
{
	List	   *needed = NIL;	/* in UTF-8, as the key is */
	List	   *sent = NIL;
	ListCell   *lc;

	if (columns == NIL)
		return;
	for (int i = 0; i < entry->settings.nkeys; i++)
		needed = lappend(needed, entry->settings.keys[i]);
	for (int i = 0; entry->outbox && i < entry->layout->nparts; i++)
	{
		if (entry->layout->parts[i].column != NULL)
			needed = lappend(needed, unconstify(char *, entry->layout->parts[i].column));
	}
	foreach(lc, columns)
		sent = lappend(sent, tk_to_utf8((char *) lfirst(lc)));
	foreach(lc, needed)
	{
		if (!tk_has_column(sent, (char *) lfirst(lc)))
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("pipeline \"%s\" can't leave out column \"%s\" of table %s", d->name,
							tk_shown((char *) lfirst(lc)), tk_qualified_name(entry->relid)),
					 entry->outbox ? errdetail("The route \"outbox\" needs it.") : errdetail("It is part of the records' key.")));
	}
}

/* ----------------------------------------------------------------
 * Changing what is published of a table
 * ----------------------------------------------------------------
 */

/* Waits without a lock, so that new writers don't have to wait for an old one, or for a VACUUM. */
static void
wait_for_writers(List *tables)
{
	List	   *tags = NIL;
	ListCell   *lc;

	foreach(lc, tables)
	{
		LOCKTAG    *tag = palloc(sizeof(LOCKTAG));

		SET_LOCKTAG_RELATION(*tag, MyDatabaseId, lfirst_oid(lc));
		tags = lappend(tags, tag);
	}
	WaitForLockersMultiple(tags, ShareRowExclusiveLock, false);
}

static void
unlock_tables(List *tables)
{
	ListCell   *lc;

	foreach(lc, tables)
		UnlockRelationOid(lfirst_oid(lc), ShareRowExclusiveLock);
}

Oid
tk_try_hold_up_writers(const List *tables)
{
	for (int i = 0; i < list_length(tables); i++)
	{
		if (!ConditionalLockRelationOid(list_nth_oid(tables, i), ShareRowExclusiveLock))
		{
			unlock_tables(list_truncate(list_copy(tables), i));
			return list_nth_oid(tables, i);
		}
	}
	return InvalidOid;
}

/*
 * Locks the tables against writers.  It waits only for the first one, while it has
 * no other: else a transaction that writes to several of them could deadlock with
 * this one, and fail.  If another table is in use, returns false without any lock,
 * and this table is the one to begin with.
 */
static bool
lock_tables(List *tables, Oid *first)
{
	Oid			busy;

	LockRelationOid(*first, ShareRowExclusiveLock);
	busy = tk_try_hold_up_writers(list_delete_oid(list_copy(tables), *first));
	if (!OidIsValid(busy))
		return true;
	UnlockRelationOid(*first, ShareRowExclusiveLock);
	*first = busy;
	return false;
}

/*
 * Waits until the transactions that write to the tables have ended, and holds up
 * new ones until this transaction ends.  Returns the tables that are locked; NIL, and
 * there is no lock, if one belongs to somebody else by now.
 */
static List *
hold_up_writers(List *relids, Oid caller)
{
	List	   *tables = tk_tables_below(relids);	/* DDL must not take those away from new masks. */
	Oid			first = linitial_oid(relids);
	ListCell   *lc;

	for (int attempt = 0;; attempt++)
	{
		if (attempt == LOCK_ATTEMPTS)
			ereport(ERROR,
					(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
					 errmsg("could not lock %d tables at the same time", list_length(tables)),
					 errdetail("There has always been a transaction that writes to one of them."),
					 errhint("Try again when fewer transactions write.")));
		CHECK_FOR_INTERRUPTS();
		wait_for_writers(tables);
		if (!lock_tables(tables, &first))
			continue;
		if (tk_oids_not_in_set(tk_tables_below(relids), tables) == NIL)
			break;
		unlock_tables(tables);	/* a table was added below just now */
		tables = tk_tables_below(relids);
	}
	foreach(lc, relids)
	{
		if (tk_is_table_of(lfirst_oid(lc), caller))
			continue;
		unlock_tables(tables);
		return NIL;
	}
	return tables;
}

bool
tk_hold_up_writers(List *relids, Oid role)
{
	return hold_up_writers(relids, role) != NIL;
}

static bool
table_exists(Oid relid)
{
	return SearchSysCacheExists1(RELOID, ObjectIdGetDatum(relid));
}

pg_noreturn static void
refuse_given_away(const char *pipeline)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_IN_USE),
			 errmsg("a table of pipeline \"%s\" was given to another role at the same time", pipeline),
			 errhint("Try again.")));
}

/* The filter that the publications have already: its text may name columns that were renamed since. */
static Node *
stored_filter(const TkDefinition *d, Oid relid)
{
	char	   *filter = tk_row_filter(relid, tk_publication_of_table(d, relid));

	return filter != NULL ? (Node *) stringToNode(filter) : NULL;
}

/* Publishes these columns and rows of the table for these operations, and no others. */
static void
publish_columns(const TkDefinition *d, Relation rel, int operations, List *columns, Node *filter)
{
	List	   *names = NIL;
	ListCell   *lc;

	foreach(lc, columns)
		names = lappend(names, makeString((char *) lfirst(lc)));
	(void) unpublish_table(d, RelationGetRelid(rel));
	for (int i = 0; i < TK_OPERATIONS; i++)
		if ((operations & (1 << i)) != 0)
			tk_publish_relation(require_publication(d, i), rel, names, filter);
	CommandCounterIncrement();
}

/* Publishes the table for these operations, and no others.  The caller holds a lock on it. */
static void
publish_table(const TkDefinition *d, const TkTableEntry *entry, int operations, int set, Oid author)
{
	Relation	rel = table_open(entry->relid, NoLock);
	List	   *columns = wanted_columns(d, rel, entry, set);
	Node	   *filter = NULL;

	if ((set & NEW_FILTER) == 0)
		filter = stored_filter(d, entry->relid);
	if (entry->where != NULL && filter == NULL)
		filter = tk_parse_filter(rel, entry->where, author);
	(void) check_identity(d, rel, operations, columns, filter, ERROR);
	publish_columns(d, rel, operations, columns, filter);
	table_close(rel, NoLock);
}

static void
check_columns(const TkDefinition *d, const TkTableEntry *entry, int set)
{
	Relation	rel = entry->columns != NIL ? try_relation_open(entry->relid, AccessShareLock) : NULL;
	List	   *columns;
	Bitmapset  *added;

	if (rel == NULL)
		return;					/* all columns, or the table was dropped just now */
	columns = wanted_columns(d, rel, entry, set);
	added = columns != NIL && tk_sends_generated(d) ? tk_added_columns(rel, NULL, entry) : NULL;
	for (int number = -1; (number = bms_next_member(added, number)) >= 0;)
		columns = lappend(columns, get_attname(entry->relid, (AttrNumber) number, false));
	check_needed_columns(d, entry, columns);
	relation_close(rel, AccessShareLock);
}

/* A table whose publications don't agree with its options */
typedef struct Misarranged
{
	const TkTableEntry *entry;
	int			wanted;			/* operations (bits) */
	int			changes;		/* those whose publications have to change */
} Misarranged;

/* Returns NULL if the publications are as they should be. */
static Misarranged *
find_misarranged(const TkDefinition *d, const TkTableEntry *entry, int default_operations, int set)
{
	Misarranged *result = palloc(sizeof(Misarranged));
	int			operations = entry->operations ? entry->operations : default_operations;

	if (entry->removed || !SearchSysCacheExists1(RELOID, ObjectIdGetDatum(entry->relid)))
		return NULL;
	check_columns(d, entry, set);
	result->entry = entry;
	result->wanted = tk_publishable_operations(d, entry->relid, operations);
	result->changes = misarranged_operations(d, entry, result->wanted, set);
	result->changes |= tk_misfit_of_stand_ins(d, entry->relid, operations);
	return result->changes != 0 || (set & NEW_FILTER) != 0 ? result : NULL;
}

/* The process of the pipeline leaves out operations that aren't wanted any more, but can't get more. */
static void
warn_of_owner(const TkDefinition *d, const Misarranged *table)
{
	if ((table->changes & table->wanted) != 0)
		ereport(WARNING,
				(errmsg("pipeline \"%s\" can't get more operations of table %s than it gets",
						d->name, tk_qualified_name(table->entry->relid)),
				 errdetail("Meanwhile the table belongs to another role."),
				 errhint("A superuser, or a role that has the rights of both owners, can repeat this call.")));
}

/*
 * Makes the publications agree with the options of these tables.  Tables that the
 * caller doesn't own are not even locked.
 */
static void
arrange_tables(const TkDefinition *d, List *entries, int default_operations, int set, Oid caller)
{
	List	   *tables = NIL;	/* of Misarranged */
	List	   *relids = NIL;
	ListCell   *lc;

	foreach(lc, entries)
	{
		Misarranged *table = find_misarranged(d, (TkTableEntry *) lfirst(lc), default_operations, set);

		if (table == NULL)
			continue;
		if (!tk_is_table_of(table->entry->relid, caller))
		{
			warn_of_owner(d, table);
			continue;
		}
		tables = lappend(tables, table);
		relids = lappend_oid(relids, table->entry->relid);
	}
	if (tables == NIL)
		return;

	/* Another session, or a relay, may have dropped one of the tables meanwhile. */
	while (relids != NIL && hold_up_writers(relids, caller) == NIL)
	{
		List	   *left = tk_filter_oids(relids, table_exists);

		if (list_length(left) == list_length(relids))
			refuse_given_away(d->name);
		relids = left;
	}
	foreach(lc, tables)
	{
		const Misarranged *table = (const Misarranged *) lfirst(lc);

		if (table_exists(table->entry->relid))
			publish_table(d, table->entry, table->wanted, set, caller);
	}
}

void
tk_arrange_publications(const TkDefinition *d, int default_operations, Oid caller)
{
	arrange_tables(d, tk_table_entries(d), default_operations, 0, caller);
}

void
tk_arrange_own_tables(const TkDefinition *d, const List *entries)
{
	int			operations = tk_options_of(d)->operations;
	const ListCell *lc;

	foreach(lc, entries)
	{
		TkTableEntry *entry = (TkTableEntry *) lfirst(lc);

		if (entry->operations == 0 && tk_is_table_of(entry->relid, d->owner) &&
			tk_published_operations(d, entry->relid) != operations)
			arrange_tables(d, list_make1(entry), operations, 0, d->owner);
	}
}

List *
tk_tables_to_arrange(const TkDefinition *d, int default_operations, Oid caller)
{
	List	   *result = NIL;
	ListCell   *lc;

	foreach(lc, tk_table_entries(d))
	{
		const TkTableEntry *entry = (const TkTableEntry *) lfirst(lc);

		if (tk_is_table_of(entry->relid, caller) && find_misarranged(d, entry, default_operations, 0) != NULL)
			result = lappend_oid(result, entry->relid);
	}
	return result;
}

/* The table's options so far; NULL if the pipeline doesn't have it.  removed: also if it was removed a moment ago. */
static Jsonb *
load_options(const TkDefinition *d, Oid relid, bool removed)
{
	const TkRow *row = tk_find_table_row(d->pipeline_id, relid);

	if (row != NULL && (removed || tk_is_null(row, "dropped_at")))
		return DatumGetJsonbP(tk_get_value(row, "options"));
	if (tk_publishes_table(d, relid))
		return tk_no_options();
	return NULL;
}

void
tk_follow_columns(const TkDefinition *d, const TkTableEntry *entry, List *added)
{
	Oid			relid = entry->relid;
	int			operations = d->publication == NULL && entry->except ? tk_published_operations(d, relid) : 0;
	Relation	rel;
	List	   *columns;

	if (operations == 0)
		return;
	rel = table_open(relid, AccessShareLock);
	columns = wanted_columns(d, rel, entry, 0);
	for (int i = 0; i < RelationGetNumberOfAttributes(rel); i++)
	{
		Form_pg_attribute attribute = TupleDescAttr(RelationGetDescr(rel), i);
		char	   *name = NameStr(attribute->attname);

		if (attribute->attisdropped || attribute->attgenerated != '\0' || tk_has_column(columns, name) ||
			tk_has_column(entry->columns, name))
			continue;
		if (tk_has_column(added, name))
			tk_list_new_column(d, relid, attribute->attnum);
		else
			ereport(WARNING,
					(errmsg("pipeline \"%s\" does not get column \"%s\" of table %s", d->name, name, tk_qualified_name(relid)),
					 errdetail("It was added or renamed while event triggers were disabled, so it may be a column that is to be left out."),
					 errhint("Set the option columns anew: %s.", tk_propose_table_options(d, relid, "{\"columns\": <columns>}"))));
	}
	table_close(rel, AccessShareLock);
}

void
tk_warn_of_identity(const TkDefinition *d, const TkTableEntry *entry)
{
	Oid			relid = entry->relid;
	uint64		kinds = TK_WARNING_BIT(TK_WARNING_NO_KEY) | TK_WARNING_BIT(TK_WARNING_KEY_NOT_LOGGED);
	bool		is_reviewed = (entry->ignored_warnings & kinds) == 0;
	Oid			publication = d->publication == NULL ? tk_publication_of_table(d, relid) : InvalidOid;
	Relation	rel;

	if (is_reviewed || !OidIsValid(publication) ||
		(tk_column_list(relid, publication) == NULL && tk_row_filter(relid, publication) == NULL) ||
		tk_may_withhold(d, relid, tk_published_operations(d, relid)))
		return;
	rel = table_open(relid, AccessShareLock);
	(void) check_identity(d, rel, tk_published_operations(d, relid), listed_columns(relid, publication),
						  stored_filter(d, relid), WARNING);
	table_close(rel, AccessShareLock);
}

/* A column has got a name that the option leaves out, say that of a column that was dropped. */
static void
leave_out_column(const TkDefinition *d, const TkTableEntry *entry, const char *name)
{
	int			operations = tk_published_operations(d, entry->relid);
	int			elevel = tk_is_table_of(entry->relid, d->owner) ? ERROR : WARNING;
	Relation	rel = table_open(entry->relid, AccessShareLock);
	Node	   *filter = stored_filter(d, entry->relid);
	List	   *columns = NIL;
	bool		published = false;
	ListCell   *lc;

	foreach(lc, wanted_columns(d, rel, entry, 0))
	{
		if (strcmp((char *) lfirst(lc), name) == 0)
			published = true;
		else
			columns = lappend(columns, lfirst(lc));
	}
	if (published && columns != NIL && check_identity(d, rel, operations, columns, filter, elevel))
	{
		publish_columns(d, rel, operations, columns, filter);
		ereport(WARNING,
				(errmsg("pipeline \"%s\" no longer gets column \"%s\" of table %s", d->name, name, tk_qualified_name(entry->relid)),
				 errdetail("The option columns leaves out this name."),
				 errhint("If the column is to be sent, set the option anew: %s.",
						 tk_propose_table_options(d, entry->relid, "{\"columns\": <columns>}"))));
	}
	table_close(rel, AccessShareLock);
}

/*
 * Changes some options in the table's row, but not whether the table is part of the pipeline.  The other options are
 * read under the row's lock, because a concurrent set_table() may have changed them.
 */
static void
update_options(const TkDefinition *d, Oid relid, Jsonb *change)
{
	const TkRow *row = tk_lock_table_row(d->pipeline_id, relid);
	Jsonb	   *options;

	if (row == NULL)
		return;
	options = tk_merge_options(DatumGetJsonbP(tk_get_value(row, "options")), change);
	(void) tk_update_row(row, TK_CELLS(TK_CELL("options", JsonbPGetDatum(options))));
}

void
tk_follow_column_name(const TkDefinition *d, const TkTableEntry *entry, const char *old_name, const char *new_name)
{
	Oid			relid = entry->relid;
	bool		was_named = tk_has_column(entry->columns, old_name);
	Jsonb	   *where;
	List	   *names = NIL;
	ListCell   *lc;

	/* A table that inherits from the altered one may have another column with that name. */
	if (get_attnum(relid, old_name) > 0 || get_attnum(relid, new_name) <= 0)
		return;
	if (tk_is_relay_copy(relid))
		tk_follow_with_options(d, relid, tk_rename_in_options(entry, old_name, new_name));
	where = tk_make_renamed_where_option(entry, old_name, new_name);
	if (where != NULL)
		update_options(d, relid, where);
	if (tk_has_column(entry->columns, new_name) && (entry->except || !entry->removed))
	{
		if (entry->except && !entry->removed && !was_named)
			leave_out_column(d, entry, new_name);
		return;
	}
	if (!was_named && !tk_has_column(entry->columns, new_name))
		return;

	/*
	 * A name that is left out remains so: often another column gets it soon.  The list of a removed table may
	 * have the new name from a dropped column, which must not reveal this one.  An empty list would mean all
	 * columns.
	 */
	foreach(lc, entry->columns)
	{
		if (entry->except || (strcmp(lfirst(lc), old_name) != 0 && strcmp(lfirst(lc), new_name) != 0))
			names = lappend(names, lfirst(lc));
	}
	if (was_named || names == NIL)
		names = lappend(names, pstrdup(was_named ? new_name : old_name));
	update_options(d, relid, tk_make_columns_option(names, entry->except));

	/* The worker chooses generated columns by these names, as they were at the time of each change. */
	tk_masks_change(relid);
}

/* ----------------------------------------------------------------
 * Options
 * ----------------------------------------------------------------
 */

/*
 * Checks the options that a table is to have.  by_rule: the table joins by itself, and has a rule in table_rules.  An
 * outbox then joins whatever its columns are, because the worker must see each event.  And the role that runs the DDL
 * gets no WARNING that quotes the rule.
 */
static void
check_options(const TkDefinition *d, Oid relid, Jsonb *raw, bool owned, bool by_rule)
{
	char	   *what = psprintf("table %s of pipeline \"%s\"", tk_qualified_name(relid), d->name);
	TkTableOptions *table = tk_parse_table_options(raw, what);
	int			operations = tk_table_operations(table, tk_options_of(d)->operations);
	TkTableOptions published = *table;

	/* The worker itself leaves out columns of a user's publication, so that needs no column lists of PostgreSQL. */
	if (d->publication != NULL)
		published.columns = NIL;
	tk_check_table_options(&published, what);
	tk_check_partitioned(d, relid);
	tk_check_children(d, relid, table);
	if (!by_rule)
		tk_warn_of_unknown_renames(relid, &table->renames, &tk_options_of(d)->layout, what);
	if (d->publication != NULL && table->columns != NIL && table->route == TK_ROUTE_CHANGES && table->except)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("option \"columns\" of %s can't have \"except\"", what),
				 errdetail("The pipeline has your publication \"%s\".", d->publication),
				 errhint("List the columns that are sent, or give the others the mask \"omit\".")));
	if (d->publication != NULL && ((table->columns != NIL && table->route != TK_ROUTE_CHANGES) || table->where != NULL))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("option \"%s\" of %s can't be set", table->where != NULL ? "where" : "columns", what),
				 errdetail("The pipeline has your publication \"%s\", which says what is sent.", d->publication),
				 errhint("In one transaction, ALTER PUBLICATION %s DROP TABLE %s, and ADD TABLE %s (<columns>) WHERE (<condition>).",
						 quote_identifier(d->publication), tk_qualified_name(relid), tk_qualified_name(relid))));
	if (table->route == TK_ROUTE_OUTBOX && !by_rule)
	{
		(void) tk_check_outbox(d, relid, table->layout, ERROR);
		tk_check_outbox_topic(d, psprintf("table %s", tk_qualified_name(relid)), table->layout);
	}
	tk_check_key(d, relid, table->keys, operations, ERROR);
	tk_check_sent_key(d, relid, table, ERROR);
	tk_check_partition_by(d, relid, table, operations);
	if (d->publication == NULL && owned && !tk_may_withhold(d, relid, operations))
		tk_check_replica_identity(d->name, relid, operations);
}

/*
 * DDL locks a table, and then its row here.  So nobody may wait for the table's lock
 * after this.
 */
void
tk_store_table_options(const TkDefinition *d, Oid relid, Jsonb *raw)
{
	const TkRow *row = tk_lock_table_row(d->pipeline_id, relid);
	TkCell		options = TK_CELL("options", JsonbPGetDatum(raw));
	TkCell		not_dropped = {.column = "dropped_at",.isnull = true};

	/* The pipeline or the table is locked, so nobody else inserts the row. */
	if (row != NULL)
		(void) tk_update_row(row, TK_CELLS(options, not_dropped));
	else
		tk_insert_row("pipeline_table",
					  TK_CELLS(TK_OF_PIPELINE(d->pipeline_id), TK_CELL("table", ObjectIdGetDatum(relid)), options));

	/*
	 * Each process would read the options of all tables again.  A new row without any changes nothing for it, but
	 * the table's children get another root.
	 */
	if (row == NULL && JB_ROOT_COUNT(raw) == 0 && !tk_may_have_children(relid))
		return;
	tk_check_stored_masks(d->pipeline_id, relid);
	tk_masks_change(relid);
	CommandCounterIncrement();
}

void
tk_change_table_options(const TkDefinition *d, Oid relid, Jsonb *change)
{
	const TkRow *row = tk_lock_table_row(d->pipeline_id, relid);
	bool		is_member = row != NULL && tk_is_null(row, "dropped_at");
	Jsonb	   *options = is_member ? DatumGetJsonbP(tk_get_value(row, "options")) : tk_no_options();

	tk_store_table_options(d, relid, tk_merge_options(options, change));
}

/*
 * DDL that renames a column, or takes a table away from the one above it, takes the masks along.  It doesn't see
 * masks that have not committed yet, so it has to wait for them.  Returns the locked tables.
 *
 * Only masks hold for the tables below, too.  Without them those aren't locked, because somebody may hold one for long.
 */
static List *
hold_up_ddl(Oid relid, bool masks)
{
	LockRelationOid(relid, AccessShareLock);
	return masks ? find_all_inheritors(relid, AccessShareLock, NULL) : list_make1_oid(relid);
}

/* is_new: a caller sets the options now, so the columns that they hide must exist. */
static void
include_table(const TkDefinition *d, Oid relid, Jsonb *options, Oid caller, bool is_new)
{
	char	   *what = psprintf("table %s of pipeline \"%s\"", tk_qualified_name(relid), d->name);
	TkTableEntry *entry;

	(void) hold_up_ddl(relid, true);
	if (is_new)
		tk_refuse_misreadings(tk_parse_table_options(options, what)->misreadings);
	tk_check_not_excluded(d, relid);
	if (is_new)
		tk_provide_identity(d, relid, options, true);
	check_options(d, relid, options, true, !is_new && tk_find_table_rule(d, relid) != NULL);
	if (is_new)
		tk_check_masks(d, relid, tk_parse_table_options(options, d->name));
	tk_store_table_options(d, relid, options);
	entry = tk_make_table_entry(relid, options, d->name);
	check_column_names(d, entry, is_new);
	if (d->publication != NULL)
		return;
	tk_store_named(d, relid, is_new);
	check_columns(d, entry, NEW_COLUMNS);
	publish_table(d, entry, tk_make_sent_table(d, relid, entry)->operations, NEW_COLUMNS | NEW_FILTER, caller);
}

void
tk_include_table(const TkDefinition *d, Oid relid, Jsonb *options, Oid caller)
{
	include_table(d, relid, options, caller, true);
}

/* A column that the rule hides must exist, or the table may have its values under another name. */
static void
check_ruled_columns(const TkDefinition *d, Oid relid, Jsonb *own)
{
	Jsonb	   *ruled = tk_add_ruled_options(d, relid, tk_no_options());
	Jsonb	   *masks = tk_get_option(ruled, "mask");
	ListCell   *lc;

	foreach(lc, tk_list_option_names(tk_get_option(own, "mask")))
		masks = tk_remove_option(masks, lfirst(lc));
	tk_check_masks(d, relid, tk_parse_table_options(tk_make_mask_option(masks), d->name));
	if (tk_has_option(ruled, "columns") && !tk_has_option(own, "columns"))
		check_column_names(d, tk_make_table_entry(relid, ruled, d->name), true);
}

void
tk_admit_table(const TkDefinition *d, Oid relid, Jsonb *options)
{
	/* With a user's publication, where can only be the mark of a table that has waited for its rule. */
	if (d->publication != NULL)
		options = tk_remove_option(options, "where");
	check_ruled_columns(d, relid, options);
	include_table(d, relid, tk_add_ruled_options(d, relid, options), d->owner, false);

	/*
	 * From version 18 on even a table with a replica identity may have to be withheld, for a generated column.  A
	 * lost relay's table may join without an identity.
	 */
	if (TK_PUBLISHES_GENERATED || OidIsValid(tk_without_replica_identity(relid)))
		tk_fit_publications(d, list_make1_oid(relid));
}

Node *
tk_check_choice(const TkDefinition *d, Oid relid, Jsonb *options, bool by_rule)
{
	TkTableOptions *table = tk_parse_table_options(options, psprintf("table %s of pipeline \"%s\"", tk_qualified_name(relid), d->name));
	TkTableEntry *entry = tk_make_table_entry(relid, options, d->name);
	Relation	rel = table_open(relid, AccessShareLock);
	Node	   *filter = NULL;

	tk_refuse_misreadings(table->misreadings);
	tk_check_not_excluded(d, relid);
	check_options(d, relid, options, true, by_rule);
	tk_check_masks(d, relid, table);
	check_column_names(d, entry, true);
	if (d->publication == NULL)
	{
		check_columns(d, entry, NEW_COLUMNS);
		filter = entry->where != NULL ? tk_parse_filter(rel, entry->where, GetUserId()) : NULL;
		(void) check_identity(d, rel, tk_make_sent_table(d, relid, entry)->operations, choose_columns(d, rel, entry),
							  filter, ERROR);
	}
	table_close(rel, AccessShareLock);
	return filter;
}

/* ----------------------------------------------------------------
 * SQL
 * ----------------------------------------------------------------
 */

TkDefinition *
tk_begin_table_call(FunctionCallInfo fcinfo, const char *function)
{
	bool		unmasks = strcmp(function, "unmask()") == 0;
	char	   *name;

	tk_check_may_define(function);
	PreventCommandIfReadOnly(function);
	SPI_connect();
	name = tk_required_name(fcinfo, 0, "pipeline");
	for (int i = 1; i < PG_NARGS(); i++)
		if (PG_ARGISNULL(i) && !(unmasks && i == 1))
			ereport(ERROR,
					(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
					 errmsg("%s must not be null",
							unmasks ? "columns" : PG_NARGS() > 2 ? "table and options" : "table")));
	return tk_owned_definition(name);
}

/* The pipeline goes by its changed tables from the commit on. */
static void
end_call(const TkDefinition *d, Oid relid, const Privileged *saved)
{
	tk_check_snapshot_suffices(d, relid);
	if (!tk_is_developing())
		tk_warn_of_shared_topics(d, list_make1_oid(relid));
	tk_compare_sent_columns();
	tk_review_tables(d, list_make1_oid(relid));
	(void) tk_update_definition(d->pipeline_id, "enabled = enabled", false);
	tk_end_privileged(saved);
	tk_definition_changes(d->pipeline_id);
}

static void
refuse_publication(const TkDefinition *d, Oid relid, const char *action)
{
	if (d->publication == NULL)
		return;
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("the tables of pipeline \"%s\" are those of publication \"%s\"", d->name, d->publication),
			 errhint("Use ALTER PUBLICATION %s %s TABLE %s.", quote_identifier(d->publication), action, tk_qualified_name(relid))));
}

TkDefinition *
tk_lock_with_tables(const char *pipeline, List *relids)
{
	ListCell   *lc;

	if (relids == NIL)
		return tk_locked_definition(pipeline);
	for (;;)
	{
		List	   *locked = hold_up_writers(relids, GetUserId());
		TkDefinition *d = locked != NIL ? tk_try_locked_definition(pipeline) : NULL;

		if (d != NULL)
			return d;
		if (locked == NIL)
			break;
		unlock_tables(locked);
		tk_await_definition(pipeline);
	}
	foreach(lc, relids)
		tk_check_table(pipeline, lfirst_oid(lc));
	refuse_given_away(pipeline);
}

/* Locks the pipeline, and the table against DDL.  As above, nobody waits for one with the other locked. */
static TkDefinition *
lock_against_ddl(const char *pipeline, Oid relid, bool masks)
{
	for (;;)
	{
		List	   *locked = hold_up_ddl(relid, masks);
		TkDefinition *d = tk_try_locked_definition(pipeline);
		ListCell   *lc;

		tk_check_table(pipeline, relid);	/* again, because it may have changed meanwhile */
		if (d != NULL)
			return d;
		foreach(lc, locked)
			UnlockRelationOid(lfirst_oid(lc), AccessShareLock);
		tk_await_definition(pipeline);
	}
}

/* A table that comes to the pipeline keeps the masks that it has had, of which the caller may not know. */
static void
keep_former_masks(const TkDefinition *d, Oid relid, Jsonb *former, Jsonb *given, bool warns)
{
	Jsonb	   *kept = tk_no_options();
	ListCell   *lc;

	tk_add_masks(d, relid, tk_no_options(), tk_merge_options(former, given));
	foreach(lc, tk_parse_table_options(tk_make_mask_option(former), d->name)->masks)
	{
		const TkMask *mask = (const TkMask *) lfirst(lc);

		if (tk_has_option(given, mask->column))
			continue;
		if (mask->kind == TK_MASK_HASH)
			tk_check_secret(d, psprintf("column \"%s\" of table %s", mask->column, tk_qualified_name(relid)));
		if (warns && get_attnum(relid, mask->column) > 0)
			kept = tk_set_option(kept, mask->column, tk_format_mask(mask));
	}
	tk_keep_given_masks(d, relid, kept, true);
	check_options(d, relid, load_options(d, relid, false), true, false);
}

/* Returns the columns (char *) that the table's option mask or its kept masks hide. */
static List *
list_masked_columns(const TkDefinition *d, Oid relid)
{
	return list_concat(tk_list_option_names(tk_load_mask_option(d, relid)),
					   tk_list_kept_columns(d, tk_name_for_memory(relid), tk_column_names(relid)));
}

void
tk_add_given_table(TkDefinition *d, Oid relid, Jsonb *given)
{
	Jsonb	   *nothing = tk_no_options();
	Jsonb	   *options = tk_merge_options(nothing, given);
	bool		unmasked = tk_has_option(given, "mask") && !tk_has_option(options, "mask");
	bool		detached;
	bool		compacted;
	Oid			former_root;
	const TkTableEntry *entry;
	Jsonb	   *former_masks;
	Privileged	saved;

	tk_check_table(d->name, relid);
	refuse_publication(d, relid, "ADD");
	compacted = tk_is_keyless_and_compacted(d, relid, tk_add_ruled_options(d, relid, given));
	d = tk_lock_with_tables(d->name, list_make1_oid(relid));

	tk_begin_privileged(&saved);
	tk_check_not_sent_as_parent(d, relid);
	former_root = tk_root_of_child(d, relid);
	entry = tk_load_table_entry(d, relid);
	if (entry != NULL && !entry->removed)
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("table %s is part of pipeline \"%s\" already", tk_qualified_name(relid), d->name),
				 errhint("To change its options, %s.", tk_propose_table_options(d, relid, "<options>"))));
	detached = entry != NULL && tk_was_never_sent(d, relid);
	tk_note_sent_columns(d, tk_tables_above_and_below(list_make1_oid(relid)), false);

	tk_note_chosen_masks(d, relid, options);
	former_masks = tk_load_mask_option(d, relid);
	if (unmasked)
		tk_reveal_names(d, relid, list_masked_columns(d, relid));
	tk_include_table(d, relid, tk_add_ruled_options(d, relid, given), saved.user);
	if (!unmasked && JB_ROOT_COUNT(former_masks) > 0)
		keep_former_masks(d, relid, former_masks, tk_get_option(options, "mask"), !detached);
	tk_check_topics(d, relid);
	tk_check_default_keys(d, relid);
	if (compacted)
		tk_warn_of_compaction(d, relid);
	if (entry != NULL && !detached)
		tk_warn_of_return(d, entry);
	else
		tk_warn_of_used_topic(d, relid);
	if (tk_find_vacated(d, relid) != NULL)
		tk_warn_of_repeated_events(d, relid, false);
	tk_warn_of_departed_child(d, former_root, relid);
	tk_occupy_name(d, relid);
	tk_copy_joined(d, relid);	/* now, while nobody else can write to it: who begins later is sent by the stream */
	end_call(d, relid, &saved);
}

bool
tk_exclude_table(const TkDefinition *d, Oid relid)
{
	/* Its options are needed until all that has committed is sent. */
	const TkRow *row = tk_lock_table_row(d->pipeline_id, relid);
	bool		known = row != NULL && tk_is_null(row, "dropped_at") && tk_mark_dropped(row);
	bool		published = unpublish_table(d, relid);

	/* Its children aren't sent any more, and it doesn't become an unmatched child itself. */
	if (known && (tk_may_have_children(relid) || tk_parents_of(relid) != NIL))
		tk_masks_change(relid);
	return known || published;
}

/* SQL: kafka.remove_table(pipeline name, table regclass) → void */
Datum
tk_remove_table(PG_FUNCTION_ARGS)
{
	TkDefinition *d = tk_begin_table_call(fcinfo, "remove_table()");
	Oid			relid = PG_GETARG_OID(1);
	Privileged	saved;

	refuse_publication(d, relid, "DROP");

	/* The pipeline's owner may also remove a table that was given away since, but not hold up its writers. */
	if (tk_is_table_of(relid, GetUserId()))
		d = tk_lock_with_tables(d->name, list_make1_oid(relid));
	else
		d = tk_locked_definition(d->name);

	tk_begin_privileged(&saved);
	tk_check_not_included(d, relid);
	tk_note_departure(tk_find_table_with_topic(d, relid), false);
	tk_forget_copy(d, relid);	/* while its children count as its own */
	if ((!OidIsValid(tk_publication_of_table(d, relid)) && load_options(d, relid, false) == NULL) ||
		!tk_exclude_table(d, relid))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("table %s is not part of pipeline \"%s\"", tk_qualified_name(relid), d->name)));
	end_call(d, relid, &saved);
	SPI_finish();
	PG_RETURN_VOID();
}

/* What PostgreSQL publishes of a table is its owner's business; topic and key of the records are the pipeline's owner's. */
static bool
changes_publication(Jsonb *options)
{
	return tk_has_option(options, "operations") || tk_has_option(options, "columns") || tk_has_option(options, "where");
}

/* The table's owner also decides what is sent in clear. */
static bool
needs_owner(Jsonb *options)
{
	return changes_publication(options) || tk_has_option(options, "mask") || tk_has_option(options, "children");
}

/* The table has new masks.  Those that it had are in "before". */
static void
change_masks(const TkDefinition *d, Oid relid, Jsonb *before, Jsonb *after)
{
	Jsonb	   *masks = tk_get_option(after, "mask");
	ListCell   *lc;

	/* A table's masks include the former names of its columns. */
	foreach(lc, tk_list_option_names(tk_get_option(before, "mask")))
	{
		if (get_attnum(relid, lfirst(lc)) <= 0)
			masks = tk_remove_option(masks, lfirst(lc));
	}
	if (JB_ROOT_COUNT(masks) > 0)
		tk_check_masks(d, relid, tk_parse_table_options(tk_set_option(after, "mask", masks), d->name));
	tk_tell_of_unmasked(d, relid, before, after);
}

/* A table that is no part of the pipeline may have kept options.  Returns false if the change isn't about these. */
static bool
change_kept_options(const TkDefinition *d, Oid relid, Jsonb *change)
{
	Jsonb	   *before = load_options(d, relid, true);

	if (before == NULL || !tk_changes_kept_options(before, change))
		return false;
	if (tk_has_option(change, "mask"))
		change_masks(d, relid, before, tk_merge_options(before, change));
	update_options(d, relid, change);
	tk_check_stored_masks(d->pipeline_id, relid);
	tk_masks_change(relid);
	return true;
}

static void
refuse_stranger(const TkDefinition *d, Oid relid, Jsonb *change)
{
	const TkVacated *vacated = tk_find_vacated(d, relid);
	const TkVacated *inherited = vacated != NULL && tk_hides_anything(vacated) ? vacated : NULL;
	char	   *table = tk_qualified_name(relid);

	tk_check_not_sent_as_parent(d, relid);
	ereport(ERROR,
			(errcode(ERRCODE_UNDEFINED_OBJECT),
			 errmsg("table %s is not part of pipeline \"%s\"", table, d->name),
			 d->routing.leaves && get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE ?
			 errhint("Set the options of each partition. The pipeline's option column_rules hides columns of all.") :
			 tk_find_sending(d, relid).fate == TK_TABLE_UNSELECTED ?
			 errhint("Let the pipeline's patterns select it: %s.",
					 tk_propose_pipeline_options(d, "{\"include\": <patterns>, \"exclude\": <patterns>}")) :
			 d->publication != NULL ?
			 errhint("Use ALTER PUBLICATION %s ADD TABLE %s.", quote_identifier(d->publication), table) :
			 errhint("Add it: %s.", tk_propose_return(d, relid, inherited, change))));
}

void
tk_follow_children(const TkDefinition *d, Oid relid, const List *before)
{
	List	   *after;
	ListCell   *lc;

	CommandCounterIncrement();
	after = tk_sent_children(d, relid);
	foreach(lc, tk_tables_below(list_make1_oid(relid)))
	{
		tk_keep_rerouted_hidden(d, lfirst_oid(lc));
		if (tk_oid_set_has(before, lfirst_oid(lc)) == tk_oid_set_has(after, lfirst_oid(lc)))
			continue;
		if (tk_publishes_leaf(d, lfirst_oid(lc)))
			tk_copy_joined(d, lfirst_oid(lc));
		else
			tk_forget_copy(d, lfirst_oid(lc));
	}
}

/* A table's masks also hold for its relatives that are sent under their own names. */
static List *
describe_relatives(const TkDefinition *d, Oid relid)
{
	List	   *relids = list_delete_oid(tk_tables_above_and_below(list_make1_oid(relid)), relid);
	List	   *relatives = tk_find_sent_tables(d, relids);
	ListCell   *lc;

	foreach(lc, relatives)
		lfirst(lc) = tk_describe(lfirst(lc), TK_ASPECT_OPTIONS, NULL);
	return relatives;
}

static void
compare_relatives(const TkDefinition *d, const List *described)
{
	ListCell   *lc;

	foreach(lc, described != NIL ? tk_compare_pipeline(d, described) : NIL)
		tk_follow_options(d, lfirst_oid(lc), false);
}

/* Returns the columns (char *) that the options hide, and that a change of "mask" or "columns" may reveal. */
static List *
list_released_columns(const TkDefinition *d, Oid relid, Jsonb *change)
{
	List	   *names = NIL;
	ListCell   *lc;

	if (tk_has_option(change, "mask") && tk_find_option(change, "mask") == NULL)
		names = list_masked_columns(d, relid);
	foreach(lc, tk_has_option(change, "columns") ? tk_column_names(relid) : NIL)
	{
		const TkTableEntry *entry = tk_load_table_entry(d, relid);

		if (entry != NULL && entry->columns != NIL && tk_has_column(entry->columns, lfirst(lc)) == entry->except)
			names = lappend(names, lfirst(lc));
	}
	return names;
}

/* Ends the call too.  unmasked: the columns (char *) of kafka.unmask(), whose change has all masks that stay. */
static void
set_table(TkDefinition *d, Oid relid, Jsonb *change, const List *unmasked)
{
	bool		owned = tk_is_table_of(relid, GetUserId());
	Privileged	saved;
	Jsonb	   *before;
	Jsonb	   *stored;
	const TkDescription *described;
	List	   *relatives = NIL;
	List	   *sent_before;
	List	   *released;
	bool		other_records;
	bool		waited;
	char	   *what;

	if (owned || needs_owner(change))
		tk_check_table(d->name, relid);
	else
		tk_check_kind_of_table(d->name, relid);
	what = psprintf("table %s of pipeline \"%s\"", tk_qualified_name(relid), d->name);
	tk_refuse_misreadings(tk_parse_table_options(change, what)->misreadings);
	if (owned && ((d->publication == NULL && changes_publication(change)) || tk_has_option(change, "children")))
		d = tk_lock_with_tables(d->name, list_make1_oid(relid));
	else if (owned && (tk_has_option(change, "mask") || tk_has_option(change, "key") || tk_has_option(change, "route") ||
					   tk_has_option(change, "outbox") || tk_has_option(change, "partition_by") ||
					   tk_has_option(change, "columns")))
		d = lock_against_ddl(d->name, relid, tk_has_option(change, "mask"));
	else
		d = tk_locked_definition(d->name);

	tk_begin_privileged(&saved);
	tk_find_restored_publication(d);
	tk_note_sent_columns(d, tk_tables_above_and_below(list_make1_oid(relid)), false);
	released = unmasked != NIL ? list_copy(unmasked) : list_released_columns(d, relid, change);
	if (unmasked == NIL && tk_find_option(change, "mask") != NULL)
	{
		tk_note_chosen_masks(d, relid, change);
		change = tk_set_option(change, "mask",
							   tk_merge_options(tk_load_mask_option(d, relid), tk_get_option(change, "mask")));
	}
	waited = tk_waits_for_rule(d, relid);
	if (owned && waited && !tk_has_option(change, "where"))
	{
		tk_reveal_names(d, relid, released);
		tk_change_table_options(d, relid, change);
		tk_touch_table(relid);	/* the next try to join checks the options */
		end_call(d, relid, &saved);
		return;
	}
	if (tk_has_option(change, "mask"))
		relatives = describe_relatives(d, relid);
	before = load_options(d, relid, false);
	if (before == NULL && owned)
		tk_reveal_names(d, relid, released);
	if (before == NULL && owned &&
		(change_kept_options(d, relid, change) || (released != NIL && JB_ROOT_COUNT(change) == 1 &&
												   JB_ROOT_COUNT(tk_load_mask_option(d, relid)) == 0)))
	{
		compare_relatives(d, relatives);
		end_call(d, relid, &saved);
		return;
	}
	if (before == NULL && owned && tk_masks_partitions(d, relid, change))
		before = tk_no_options();
	if (before == NULL && !owned)
		aclcheck_error(ACLCHECK_NOT_OWNER, OBJECT_TABLE, get_rel_name(relid));
	if (before == NULL)
		refuse_stranger(d, relid, change);
	tk_provide_identity(d, relid, tk_merge_options(before, change), false);
	described = tk_describe(tk_make_sent_table(d, relid, tk_make_table_entry(relid, before, d->name)),
							TK_ASPECT_OPTIONS, NULL);
	sent_before = tk_sent_children(d, relid);
	tk_reveal_names(d, relid, released);
	stored = tk_merge_options(before, change);
	check_options(d, relid, stored, owned, false);
	if (tk_has_option(change, "mask"))
		change_masks(d, relid, before, stored);
	if (tk_has_option(change, "columns"))
		check_column_names(d, tk_make_table_entry(relid, stored, d->name), true);
	if (d->publication == NULL)
	{
		TkTableEntry *entry = tk_make_table_entry(relid, stored, d->name);

		arrange_tables(d, list_make1(entry), tk_options_of(d)->operations,
					   (tk_has_option(change, "columns") ? NEW_COLUMNS : 0) | (tk_has_option(change, "where") ? NEW_FILTER : 0),
					   saved.user);
	}
	tk_change_table_options(d, relid, change);
	tk_fit_publications(d, list_make1_oid(relid));
	tk_check_topics(d, relid);
	tk_check_default_keys(d, relid);
	other_records = tk_compare_table(d, described);
	if (d->publication == NULL && changes_publication(change) && compareJsonbContainers(&before->root, &stored->root) != 0)
		tk_follow_options(d, relid, true);
	else if (other_records)
		tk_follow_options(d, relid, false);
	if (waited && tk_publishes_table(d, relid))
		tk_copy_attached(d, relid);
	if (!tk_has_same_option(before, stored, "children"))
		tk_follow_children(d, relid, sent_before);
	compare_relatives(d, relatives);
	end_call(d, relid, &saved);
}

void
tk_set_given_options(TkDefinition *d, Oid relid, Jsonb *change)
{
	set_table(d, relid, change, NIL);
}

/* The review remembers a name again if a mask or rule still hides it.  Ends the call too. */
static void
forget_names(const TkDefinition *d, const List *columns)
{
	Privileged	saved;
	List	   *described;
	const ListCell *lc;

	tk_begin_privileged(&saved);
	described = tk_describe_pipeline(d);
	foreach(lc, columns)
	{
		if (!tk_is_hidden_name(d, lfirst(lc)))
			ereport(ERROR,
					(errcode(ERRCODE_UNDEFINED_OBJECT),
					 errmsg("pipeline \"%s\" has no hidden name \"%s\"", d->name, (char *) lfirst(lc)),
					 errhint("The table kafka.hidden_name lists the hidden names.")));
		tk_forget_hidden_name(d, lfirst(lc));
	}
	tk_name_memory_changes();
	compare_relatives(d, described);
	tk_review_pipeline(d);
	(void) tk_update_definition(d->pipeline_id, "enabled = enabled", false);
	tk_end_privileged(&saved);
	tk_definition_changes(d->pipeline_id);
}

/* Replaces each name that no column has by the table's columns that it hides: "email" by "Email". */
static List *
respell_names(const TkDefinition *d, Oid relid, const List *names)
{
	const List *present = tk_find_column_masks(d, relid, tk_load_table_entry(d, relid));
	List	   *columns = NIL;
	const ListCell *each;
	const ListCell *lc;

	foreach(each, names)
	{
		List	   *found = NIL;

		foreach(lc, tk_column_by_name(present, lfirst(each))->number == 0 ? present : NIL)
		{
			const TkColumnMask *column = (const TkColumnMask *) lfirst(lc);

			if (column->origin == TK_BY_NAME && strcmp(tk_fold_name(column->name), tk_fold_name(lfirst(each))) == 0)
				found = lappend(found, column->name);
		}
		columns = list_concat(columns, found != NIL ? found : list_make1(lfirst(each)));
	}
	return columns;
}

/* SQL: kafka.unmask(pipeline name, table regclass, columns text[]) → void */
Datum
tk_unmask(PG_FUNCTION_ARGS)
{
	TkDefinition *d = tk_begin_table_call(fcinfo, "unmask()");
	Oid			relid = PG_GETARG_OID(1);
	List	   *columns = tk_read_text_array(PG_GETARG_DATUM(2));

	if (PG_ARGISNULL(1))
	{
		forget_names(tk_locked_definition(d->name), columns);
		SPI_finish();
		PG_RETURN_VOID();
	}
	tk_check_table(d->name, relid);
	d = lock_against_ddl(d->name, relid, true);
	columns = respell_names(d, relid, columns);
	set_table(d, relid, tk_take_off_masks(d, relid, columns), columns);
	SPI_finish();
	PG_RETURN_VOID();
}
