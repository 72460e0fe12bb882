/*
 * migrations.c
 *	  DDL that changes the columns or the key of a table that is sent.
 *
 * The tables that a command can change are described before and after it.  Comparing the two shapes finds all changes
 * of keys and types, however the command has spelt them.  Before a column goes or is renamed, the names of the fields
 * are stored (server/table/field_names.h).  This is the work of hooks, because event triggers can be disabled.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_attrdef.h"
#include "catalog/pg_publication_rel.h"
#include "catalog/pg_type.h"
#include "commands/tablecmds.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parse_type.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "records/schema/schema.h"
#include "server/catalog/gate.h"
#include "server/catalog/members.h"
#include "server/oids.h"
#include "server/table/field_names.h"
#include "server/table/relatives.h"
#include "server/table/table_key.h"
#include "server/table/types.h"
#include "sql/ddl/changed_keys.h"
#include "sql/ddl/migrations.h"
#include "sql/ddl/moved_fields.h"
#include "sql/ddl/retyped.h"
#include "sql/ddl/shapes.h"
#include "sql/tables/column_lists.h"

/* A table of a pipeline before the command */
typedef struct Before
{
	int32		pipeline_id;
	TkRelation *shape;
	TkStorage	storage;
} Before;

struct TkMigration
{
	MemoryContext context;
	List	   *altered;		/* set of the tables and composite types whose own definitions may change */
	bool		relabelled;		/* a label of an enum is renamed */
	bool		retypes;		/* a column gets a type */
	List	   *computed;		/* by tk_list_computed_columns() */
	List	   *tables;			/* of Before */
	List	   *released;		/* for tk_hold_listed_columns() */
	MemoryContextCallback at_end;
};

/* The DROP ... CASCADE under way.  Which columns it takes along is known only when they go. */
static TkMigration *cascading = NULL;

/*
 * The tables that a command concerns
 */

/* DROP EXTENSION drops these tables one by one, and pg_upgrade brings their rows along. */
static bool
has_catalog(void)
{
	return !IsBinaryUpgrade && !XactReadOnly && tk_has_pipelines();
}

/* Adds the relations with a column of a type, also within arrays, domains and other composite types. */
static bool
add_user_of_type(const ObjectAddress * dependent, char kind, void *users)
{
	Oid			type = dependent->classId == TypeRelationId ? dependent->objectId : InvalidOid;

	check_stack_depth();
	if (dependent->classId == RelationRelationId && dependent->objectSubId > 0 &&
		!list_member_oid(*(List **) users, dependent->objectId))
	{
		*(List **) users = lappend_oid(*(List **) users, dependent->objectId);
		type = get_rel_type_id(dependent->objectId);
	}
	if (OidIsValid(type))
		(void) tk_find_dependent(TypeRelationId, type, add_user_of_type, users);
	return false;
}

/* Returns the set of tables whose records may change with these relations. */
static List *
find_concerned(const List *altered)
{
	List	   *users = NIL;
	const ListCell *lc;

	foreach(lc, altered)
		(void) tk_find_dependent(TypeRelationId, get_rel_type_id(lfirst_oid(lc)), add_user_of_type, &users);
	return tk_make_oid_set(list_concat(tk_tables_above(altered), users));
}

/* Returns a TkSentTable for each of these tables in each pipeline.  Needs SPI and privileges. */
static List *
find_sent_tables(const List *relids)
{
	List	   *tables = NIL;
	ListCell   *lc;

	foreach(lc, tk_definitions_at_home())
		tables = list_concat(tables, tk_find_sent_tables((const TkDefinition *) lfirst(lc), relids));
	return tables;
}

static bool
may_change_shape(const AlterTableCmd * command)
{
	switch (command->subtype)
	{
		case AT_AddColumn:
		case AT_DropColumn:
		case AT_AlterColumnType:
		case AT_ColumnDefault:
		case AT_SetNotNull:
		case AT_DropNotNull:
		case AT_DropConstraint:
		case AT_DropExpression:
		case AT_ReplicaIdentity:
			return true;
		case AT_AddConstraint:
			return IsA(command->def, Constraint) && (((const Constraint *) command->def)->contype == CONSTR_PRIMARY ||
													 ((const Constraint *) command->def)->contype == CONSTR_UNIQUE);
		default:
			return false;
	}
}

static bool
renames_column(const Node *stmt)
{
	return IsA(stmt, RenameStmt) && (((const RenameStmt *) stmt)->renameType == OBJECT_COLUMN ||
									 ((const RenameStmt *) stmt)->renameType == OBJECT_ATTRIBUTE);
}

static bool
is_migration(const Node *stmt)
{
	const ListCell *lc;

	switch (nodeTag(stmt))
	{
		case T_AlterTableStmt:
			foreach(lc, ((const AlterTableStmt *) stmt)->cmds)
			{
				if (may_change_shape(lfirst_node(AlterTableCmd, lc)))
					return true;
			}
			return false;
		case T_RenameStmt:
			return renames_column(stmt) || ((const RenameStmt *) stmt)->renameType == OBJECT_INDEX ||
				((const RenameStmt *) stmt)->renameType == OBJECT_TABLE ||
				((const RenameStmt *) stmt)->renameType == OBJECT_TABCONSTRAINT;
		case T_IndexStmt:
			return ((const IndexStmt *) stmt)->unique && !((const IndexStmt *) stmt)->isconstraint;
		case T_DropStmt:
			return ((const DropStmt *) stmt)->removeType == OBJECT_INDEX;
		case T_AlterDomainStmt:
			/* SET NOT NULL and DROP NOT NULL; from version 17 on also adding and dropping a constraint */
			return strchr("ONCX", ((const AlterDomainStmt *) stmt)->subtype) != NULL;
		default:
			return IsA(stmt, AlterEnumStmt);
	}
}

/* With the option default_key the unique indexes of such a table, and their names, decide about its key. */
static bool
lacks_primary_key(Oid relid)
{
	char		kind = get_rel_relkind(relid);
	bool		is_table = kind == RELKIND_RELATION || kind == RELKIND_PARTITIONED_TABLE;
	Relation	rel = is_table ? RelationIdGetRelation(relid) : NULL;
	bool		lacks;

	if (!RelationIsValid(rel))
		return false;
	lacks = tk_primary_key(rel) == NIL;
	RelationClose(rel);
	return lacks;
}

/* Returns the table that gets a unique index, or whose index may get another name, if that can change its key. */
static List *
find_reindexed(const Node *stmt)
{
	const		RenameStmt *rename = IsA(stmt, RenameStmt) ? (const RenameStmt *) stmt : NULL;
	Oid			relid = RangeVarGetRelid(rename != NULL ? rename->relation : ((const IndexStmt *) stmt)->relation,
										 NoLock, true);

	if (rename != NULL && rename->renameType != OBJECT_TABCONSTRAINT)
		relid = IndexGetRelation(relid, true);
	if (!lacks_primary_key(relid))
		return NIL;

	/* PostgreSQL tells nobody that the table's index has a new name. */
	if (rename != NULL)
		CacheInvalidateRelcacheByRelid(relid);
	return list_make1_oid(relid);
}

/* Without the index of its replica identity a table has another key. */
static List *
find_tables_of_indexes(const DropStmt * stmt)
{
	List	   *tables = NIL;
	ListCell   *lc;

	foreach(lc, stmt->objects)
	{
		Oid			index = RangeVarGetRelid(makeRangeVarFromNameList(lfirst_node(List, lc)), NoLock, true);

		if (get_index_isreplident(index) || lacks_primary_key(IndexGetRelation(index, true)))
			tables = lappend_oid(tables, IndexGetRelation(index, true));
	}
	return tables;
}

/*
 * Returns the set of relations whose definitions the command changes.  If it may change columns, the relation is locked
 * with the command's own mode and check of the owner, so that nobody changes it in between.
 */
static List *
find_altered(Node *stmt)
{
	List	   *found = NIL;
	Oid			relid;

	if (IsA(stmt, DropStmt))
		return tk_tables_below(find_tables_of_indexes((DropStmt *) stmt));
	if (IsA(stmt, IndexStmt) || (IsA(stmt, RenameStmt) && !renames_column(stmt)))
		return tk_tables_below(find_reindexed(stmt));
	if (IsA(stmt, AlterEnumStmt) || IsA(stmt, AlterDomainStmt))
	{
		bool		is_enum = IsA(stmt, AlterEnumStmt);
		List	   *name = is_enum ? ((AlterEnumStmt *) stmt)->typeName : ((AlterDomainStmt *) stmt)->typeName;
		Oid			type = LookupTypeNameOid(NULL, makeTypeNameFromNameList(name), true);

		if (get_typtype(type) == (is_enum ? TYPTYPE_ENUM : TYPTYPE_DOMAIN))
			(void) tk_find_dependent(TypeRelationId, type, add_user_of_type, &found);
		return tk_make_oid_set(found);
	}
	if (IsA(stmt, AlterTableStmt))
		relid = AlterTableLookupRelation((AlterTableStmt *) stmt,
										 AlterTableGetLockLevel(((AlterTableStmt *) stmt)->cmds));
	else
		relid = RangeVarGetRelidExtended(((RenameStmt *) stmt)->relation, AccessExclusiveLock, RVR_MISSING_OK,
										 RangeVarCallbackOwnsRelation, NULL);
	return OidIsValid(relid) ? tk_tables_below(list_make1_oid(relid)) : NIL;
}

/*
 * Before the command
 */

/* Returns NULL as tk_describe_shape() does. */
static TkRelation *
describe_table(const TkMigration *migration, const TkSentTable *table, const TkColumnRename *rename)
{
	TkRelation *shape = tk_describe_shape(table);

	if (shape == NULL)
		return NULL;
	tk_describe_shape_key(table, shape, migration->altered);
	if (tk_has_field_names(table->options->format) && rename != NULL)
		tk_keep_field_names(table->d->pipeline_id, shape, rename);
	else if (tk_has_field_names(table->options->format))
		tk_set_field_names(table->d->pipeline_id, shape);
	return shape;
}

/* stmt: NULL within a DROP ... CASCADE */
static void
prepare_table(TkMigration *migration, const TkSentTable *table, Node *stmt)
{
	MemoryContext caller = MemoryContextSwitchTo(migration->context);
	Before	   *before = palloc(sizeof(Before));
	TkColumnRename rename = {.relids = migration->altered};

	if (stmt != NULL && renames_column(stmt))
	{
		rename.from = tk_copy_name(((RenameStmt *) stmt)->subname);
		rename.to = tk_copy_name(((RenameStmt *) stmt)->newname);
	}
	before->pipeline_id = table->d->pipeline_id;
	before->storage = tk_describe_storage(table, migration->retypes);
	before->shape = describe_table(migration, table, rename.from != NULL ? &rename : NULL);
	if (before->shape != NULL)
		migration->tables = lappend(migration->tables, before);
	if (stmt != NULL && IsA(stmt, AlterTableStmt) && tk_oid_set_has(migration->altered, table->relid))
		migration->released = tk_release_listed_columns(migration->released, table, (AlterTableStmt *) stmt);
	MemoryContextSwitchTo(caller);
}

static TkMigration *
create_migration(MemoryContext parent)
{
	MemoryContext context = AllocSetContextCreate(parent, "transactional_kafka migration", ALLOCSET_SMALL_SIZES);
	TkMigration *migration = MemoryContextAllocZero(context, sizeof(TkMigration));

	migration->context = context;
	return migration;
}

static bool
is_cascade(const Node *stmt)
{
	if (IsA(stmt, DropOwnedStmt))
		return ((const DropOwnedStmt *) stmt)->behavior == DROP_CASCADE;
	return IsA(stmt, DropStmt) && ((const DropStmt *) stmt)->behavior == DROP_CASCADE &&
		((const DropStmt *) stmt)->removeType != OBJECT_INDEX;
}

static void
end_cascade(void *migration)
{
	if (cascading == migration)
		cascading = NULL;
}

/* If the command fails, the end of its subtransaction deletes the context. */
static TkMigration *
begin_cascade(void)
{
	cascading = create_migration(CurTransactionContext);
	cascading->at_end.func = end_cascade;
	cascading->at_end.arg = cascading;
	MemoryContextRegisterResetCallback(cascading->context, &cascading->at_end);
	return cascading;
}

static bool
changes_type(const Node *stmt)
{
	const ListCell *lc;

	foreach(lc, IsA(stmt, AlterTableStmt) ? ((const AlterTableStmt *) stmt)->cmds : NIL)
	{
		if (lfirst_node(AlterTableCmd, lc)->subtype == AT_AlterColumnType)
			return true;
	}
	return false;
}

TkMigration *
tk_begin_migration(Node *stmt)
{
	List	   *altered = is_migration(stmt) && !XactReadOnly ? find_altered(stmt) : NIL;
	TkMigration *migration;
	Privileged	saved;
	ListCell   *lc;

	/* What an event trigger drops meanwhile belongs to the outer command. */
	if (is_cascade(stmt) && cascading == NULL)
		return begin_cascade();
	if (altered == NIL || !has_catalog())
		return NULL;
	migration = create_migration(CurrentMemoryContext);
	migration->retypes = changes_type(stmt);
	migration->computed = tk_list_computed_columns(stmt);
	migration->altered = altered;
	migration->relabelled = IsA(stmt, AlterEnumStmt) && ((AlterEnumStmt *) stmt)->oldVal != NULL;
	SPI_connect();
	tk_begin_privileged(&saved);
	foreach(lc, find_sent_tables(find_concerned(altered)))
		prepare_table(migration, (const TkSentTable *) lfirst(lc), stmt);
	tk_end_privileged(&saved);
	SPI_finish();
	return migration;
}

/* Could a field of this table or composite type go to another column?  This is cheap, because each DROP TABLE asks. */
static bool
has_made_up_names(Oid relid)
{
	bool		found = false;

	for (AttrNumber column = 1; !found; column++)
	{
		HeapTuple	row = SearchSysCache2(ATTNUM, ObjectIdGetDatum(relid), Int16GetDatum(column));

		if (!HeapTupleIsValid(row))
			break;
		found = !((Form_pg_attribute) GETSTRUCT(row))->attisdropped &&
			!tk_is_identifier(NameStr(((Form_pg_attribute) GETSTRUCT(row))->attname));
		ReleaseSysCache(row);
	}
	return found;
}

static void
keep_field_names(Oid relid)
{
	Privileged	saved;
	ListCell   *lc;

	if (!has_made_up_names(relid) || !has_catalog())
		return;
	SPI_connect();
	tk_begin_privileged(&saved);
	foreach(lc, find_sent_tables(find_concerned(list_make1_oid(relid))))
	{
		const TkSentTable *table = (const TkSentTable *) lfirst(lc);
		TkRelation *shape = tk_has_field_names(table->options->format) ? tk_describe_shape(table) : NULL;

		if (shape != NULL)
			tk_keep_field_names(table->d->pipeline_id, shape, NULL);
	}
	tk_end_privileged(&saved);
	SPI_finish();
}

static bool
is_prepared(const TkMigration *migration, const TkSentTable *table)
{
	ListCell   *lc;

	foreach(lc, migration->tables)
	{
		const Before *before = (const Before *) lfirst(lc);

		if (before->shape->relid == table->relid && before->pipeline_id == table->d->pipeline_id)
			return true;
	}
	return false;
}

/* The command under way is about to drop a column of this table or composite type, or only its default. */
static void
prepare_cascade(Oid relid, bool only_default)
{
	Privileged	saved;
	ListCell   *lc;

	if (cascading == NULL || !has_catalog())
		return;
	SPI_connect();
	tk_begin_privileged(&saved);
	foreach(lc, find_sent_tables(find_concerned(list_make1_oid(relid))))
	{
		const TkSentTable *table = (const TkSentTable *) lfirst(lc);

		if (!is_prepared(cascading, table) && (!only_default || table->options->modes.defaults != TK_DEFAULTS_NONE))
			prepare_table(cascading, table, NULL);
	}
	tk_end_privileged(&saved);
	SPI_finish();
}

/* The index of a key goes before its column does.  Only a type that isn't built in can take a column along. */
static bool
is_index_of_own_type(Oid relid)
{
	char		kind = get_rel_relkind(relid);

	for (AttrNumber column = 1; kind == RELKIND_INDEX || kind == RELKIND_PARTITIONED_INDEX; column++)
	{
		Oid			type = get_atttype(relid, column);

		if (!OidIsValid(type) || type >= FirstNormalObjectId)
			return OidIsValid(type);
	}
	return false;
}

/* A default goes with its sequence or function, and may be a part of the key's schema. */
static void
prepare_default_drop(Oid object)
{
	Relation	catalog = table_open(AttrDefaultRelationId, AccessShareLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	row;
	Oid			relid;

	/* get_catalog_object_by_oid() doesn't know this catalog in all versions. */
	ScanKeyInit(&key, Anum_pg_attrdef_oid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(object));
	scan = systable_beginscan(catalog, AttrDefaultOidIndexId, true, NULL, 1, &key);
	row = systable_getnext(scan);
	relid = HeapTupleIsValid(row) ? ((Form_pg_attrdef) GETSTRUCT(row))->adrelid : InvalidOid;
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	if (OidIsValid(relid))
		prepare_cascade(relid, true);
}

/* A column can go with its type too.  A table leaves a publication before it gets another column list. */
void
tk_prepare_column_drop(Oid class, Oid object, int column)
{
	HeapTuple	member = class == PublicationRelRelationId ?
	SearchSysCacheCopy1(PUBLICATIONREL, ObjectIdGetDatum(object)) : NULL;

	if (HeapTupleIsValid(member))
		keep_field_names(((Form_pg_publication_rel) GETSTRUCT(member))->prrelid);
	else if (class == RelationRelationId && column > 0)
	{
		keep_field_names(object);
		prepare_cascade(object, false);
		tk_unlist_column(object, (AttrNumber) column);
	}
	else if (class == RelationRelationId && cascading != NULL && is_index_of_own_type(object))
		prepare_cascade(IndexGetRelation(object, false), false);
	else if (class == AttrDefaultRelationId && cascading != NULL)
		prepare_default_drop(object);
}

/*
 * After the command
 */

/* Returns true if the shape is needed until the end of the transaction. */
static bool
compare_shapes(const TkMigration *migration, const Before *before)
{
	const TkDefinition *d = tk_definition_by_id(before->pipeline_id);
	List	   *found = d != NULL ? tk_find_sent_tables(d, list_make1_oid(before->shape->relid)) : NIL;
	const TkSentTable *table = found != NIL ? linitial(found) : NULL;
	TkRelation *after = table != NULL ? describe_table(migration, table, NULL) : NULL;
	TkKeyChange change = {before->shape, after, migration->altered, migration->relabelled, NIL};

	if (after == NULL)
		return false;
	tk_check_moved_fields(table, before->shape, after);
	tk_check_columns(table, before->shape, after, &before->storage);
	if (tk_was_rewritten(&before->storage))
		change.computed = migration->computed;
	return tk_check_key_change(table, &change);
}

void
tk_end_migration(TkMigration *migration)
{
	bool		needed = false;
	Privileged	saved;
	ListCell   *lc;

	if (migration == NULL)
		return;
	end_cascade(migration);
	CommandCounterIncrement();
	tk_hold_listed_columns(migration->released);
	if (migration->tables != NIL && has_catalog())
	{
		SPI_connect();
		tk_begin_privileged(&saved);
		foreach(lc, migration->tables)
			needed |= compare_shapes(migration, (const Before *) lfirst(lc));
		tk_end_privileged(&saved);
		SPI_finish();
	}
	if (needed)
		MemoryContextSetParent(migration->context, TopTransactionContext);
	else
		MemoryContextDelete(migration->context);
}
