/*
 * masked_topics.c
 *	  Warns when a table takes over a topic in which a column was masked, and has no mask for it.
 *
 *	DROP TABLE users;						-- email was masked
 *	ALTER TABLE users_new RENAME TO users;	-- the same topic, but email is in clear
 *
 * Masks belong to a table, and the old table may be gone when the new one gets its topic.  So kafka.masked_topic
 * remembers which columns were masked in each topic.  Every command that can give a topic a new table or column
 * compares these rows with the present masks, and then updates them.  Thus there is exactly one WARNING, at the command
 * that exposes the column.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "utils/builtins.h"
#include "utils/catcache.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "server/oids.h"
#include "server/options/dated_options.h"
#include "server/pg_compat.h"
#include "server/table/generated_columns.h"
#include "server/table/relatives.h"
#include "server/table/sending.h"
#include "server/table/table_topic.h"
#include "sql/ddl/command.h"
#include "sql/masks/masked.h"
#include "sql/masks/masked_copies.h"
#include "sql/masks/masked_topics.h"
#include "sql/tables/sent.h"

/* A table that has a topic */
typedef struct Sender
{
	Oid			relid;
	char	   *topic;
	List	   *masked;			/* names of its masked columns, from tk_masked_columns() */
} Sender;

static char *
find_topic(const TkDefinition *d, Oid relid)
{
	return tk_topic_of_table(d, relid, tk_load_table_entry(d, relid));
}

/* Returns the topic's rows in kafka.masked_topic: those for one column, or all if "column" is NULL. */
static List *
find_remembered(const TkDefinition *d, const char *topic, const char *column)
{
	TkCell		name = TK_CELL(column != NULL ? "column" : NULL, column != NULL ? tk_make_name(column) : (Datum) 0);

	return tk_find_rows("masked_topic",
						TK_CELLS(TK_OF_PIPELINE(d->pipeline_id), TK_CELL("topic", CStringGetTextDatum(topic)), name));
}

/* Returns the names (String) of the columns that were masked in the topic. */
static List *
list_remembered(const TkDefinition *d, const char *topic)
{
	List	   *names = NIL;
	ListCell   *lc;

	foreach(lc, find_remembered(d, topic, NULL))
		names = list_append_unique(names, makeString(tk_get_text(lfirst(lc), "column")));
	return names;
}

/* Stores that a column is masked in a topic.  relid: the table that has the mask, or InvalidOid. */
static void
remember(const TkDefinition *d, const char *topic, const char *column, Oid relid)
{
	TkCell		cells[] = {
		TK_OF_PIPELINE(d->pipeline_id), TK_CELL("table", ObjectIdGetDatum(relid)),
		TK_CELL("topic", CStringGetTextDatum(topic)), TK_CELL("column", tk_make_name(column)), {.column = NULL}
	};

	if (tk_find_row("masked_topic", cells) == NULL)
		tk_insert_row("masked_topic", cells);
}

static bool
has_in_clear(const Sender *table, char *column)
{
	return get_attnum(table->relid, column) != InvalidAttrNumber && !list_member(table->masked, makeString(column));
}

/* Warns of each of a topic's tables that sends a remembered column in clear.  If any does, the mask is forgotten. */
static void
compare_column(const TkDefinition *d, const List *tables, char *column)
{
	List	   *rows = find_remembered(d, ((const Sender *) linitial(tables))->topic, column);
	List	   *masking = NIL;
	List	   *clear = NIL;
	const ListCell *lc;

	foreach(lc, rows)
		masking = lappend_oid(masking, DatumGetObjectId(tk_get_value(lfirst(lc), "table")));
	foreach(lc, tables)
	{
		const Sender *table = (const Sender *) lfirst(lc);

		if (!has_in_clear(table, column) || tk_is_left_out(d, table->relid, column))
			continue;
		clear = lappend_oid(clear, table->relid);

		/* If this very table has lost the mask, sql/masks/masked.c has warned already. */
		if (!list_member_oid(masking, table->relid))
			tk_warn_of_clear_column(d, table->relid, column,
									psprintf("Until now this column was masked or left out in topic \"%s\".",
											 table->topic));
	}
	if (clear == NIL)
		return;
	foreach(lc, rows)
		(void) tk_delete_row(lfirst(lc));

	/* The rows of a table's former topics must not give the mask to its successor (auto_join/vacated.c). */
	foreach(lc, clear)
		tk_warn_at_return(d, lfirst_oid(lc), column);
}

/* Remembers a mask, unless another table of the same topic sends the column in clear anyway. */
static void
remember_column(const TkDefinition *d, const List *tables, char *column)
{
	const ListCell *lc;

	foreach(lc, tables)
	{
		if (has_in_clear(lfirst(lc), column))
			return;
	}
	foreach(lc, tables)
	{
		const Sender *table = (const Sender *) lfirst(lc);

		if (list_member(table->masked, makeString(column)))
			remember(d, table->topic, column, table->relid);
	}
}

static int
compare_names(const ListCell *a, const ListCell *b)
{
	return strcmp(strVal(lfirst(a)), strVal(lfirst(b)));
}

static void
compare_topic(const TkDefinition *d, const List *tables)
{
	List	   *remembered = list_remembered(d, ((const Sender *) linitial(tables))->topic);
	List	   *masked = NIL;
	const ListCell *lc;

	list_sort(remembered, compare_names);
	foreach(lc, remembered)
		compare_column(d, tables, strVal(lfirst(lc)));
	foreach(lc, tables)
		masked = list_concat_unique(masked, ((const Sender *) lfirst(lc))->masked);
	foreach(lc, masked)
		remember_column(d, tables, strVal(lfirst(lc)));
}

static int
compare_senders(const ListCell *a, const ListCell *b)
{
	const Sender *first = (const Sender *) lfirst(a);
	const Sender *second = (const Sender *) lfirst(b);
	int			order = strcmp(first->topic, second->topic);

	return order != 0 ? order : (first->relid > second->relid) - (first->relid < second->relid);
}

/* Groups a set of published tables by topic, and compares the masks of each topic. */
static void
compare_tables(const TkDefinition *d, const List *relids)
{
	List	   *tables = NIL;
	List	   *sharing = NIL;
	const ListCell *lc;

	foreach(lc, relids)
	{
		Sender	   *table = palloc(sizeof(Sender));

		table->relid = lfirst_oid(lc);
		table->topic = find_topic(d, table->relid);
		table->masked = tk_masked_columns(d, table->relid);
		if (table->topic[0] != '\0')
			tables = lappend(tables, table);
	}
	list_sort(tables, compare_senders);
	foreach(lc, tables)
	{
		const ListCell *next = lnext(tables, lc);

		sharing = lappend(sharing, lfirst(lc));
		if (next != NULL && strcmp(((const Sender *) lfirst(next))->topic, ((const Sender *) lfirst(lc))->topic) == 0)
			continue;
		compare_topic(d, sharing);
		sharing = NIL;
	}
}

/* Has the pipeline masks, or had it any?  A restored pipeline counts only after resume(). */
static bool
is_masking(const TkDefinition *d)
{
	return !d->dropping &&
		(tk_find_row("masked_topic", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id))) != NULL ||
		 tk_tables_with_masks(d->pipeline_id) != NIL) && tk_is_at_home(d->pipeline_id);
}

void
tk_compare_masked_topics(const TkDefinition *d)
{
	if (is_masking(d))
		compare_tables(d, tk_published_oids(d));
}

static bool
has_chosen_topic(const TkDefinition *d, const List *relids)
{
	const ListCell *lc;

	foreach(lc, relids)
	{
		if (tk_names_of_table(d, lfirst_oid(lc), tk_load_table_entry(d, lfirst_oid(lc)))->chosen)
			return true;
	}
	return false;
}

/* Does any table of the pipeline mask a column that this one has in clear? */
static bool
has_column_masked_elsewhere(const TkDefinition *d, const Sender *table)
{
	static TkStatement find = {
		"SELECT FROM kafka.pipeline_table WHERE pipeline_id = $1 AND options -> 'mask' ?| $2 LIMIT 1",
		2, {INT4OID, TEXTARRAYOID}, NULL
	};
	List	   *clear = NIL;
	Datum		values[2] = {Int32GetDatum(d->pipeline_id)};
	ListCell   *lc;

	foreach(lc, tk_column_names(table->relid))
	{
		if (has_in_clear(table, lfirst(lc)))
			clear = lappend(clear, lfirst(lc));
	}
	values[1] = PointerGetDatum(strlist_to_textarray(clear));
	return clear != NIL && tk_execute(&find, values, NULL, false) > 0;
}

/* Has another sent table a column of this name?  No index tells, but a scan is far cheaper than asking each table. */
static bool
is_common_name(const TkDefinition *d, Oid relid, const char *column)
{
	static TkStatement find = {
		"SELECT attrelid FROM pg_catalog.pg_attribute WHERE attname = $2 AND attrelid <> $1", 2, {OIDOID, NAMEOID}, NULL
	};
	Datum		values[2] = {ObjectIdGetDatum(relid), tk_make_name(column)};

	return tk_execute(&find, values, NULL, false) > 0 && tk_published_among(d, tk_result_oids()) != NIL;
}

static bool
is_remembered(const TkDefinition *d, const char *topic, const char *column)
{
	return tk_find_row("masked_topic", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id),
												TK_CELL("topic", CStringGetTextDatum(topic)),
												TK_CELL("column", tk_make_name(column)))) != NULL;
}

/*
 * A shortcut that avoids reading the topic's other tables, which may be thousands.  If the table masks the columns
 * that kafka.masked_topic lists for its topic, and at most such others as it alone has, stores them and returns true.
 *
 * A table that has left needs nothing, unless it sent a column in clear that another table masks.  remember_column()
 * has skipped that mask until now, so false is returned, and the whole topic is compared.
 */
static bool
settle_alone(const TkDefinition *d, Oid relid)
{
	Sender		table = {relid, find_topic(d, relid), tk_masked_columns(d, relid)};
	ListCell   *lc;

	if (!tk_publishes_table(d, relid))
		return !has_column_masked_elsewhere(d, &table);
	foreach(lc, tk_column_names(relid))
	{
		if (has_in_clear(&table, lfirst(lc)) && is_remembered(d, table.topic, lfirst(lc)))
			return false;
	}
	foreach(lc, table.masked)
	{
		if (!is_remembered(d, table.topic, strVal(lfirst(lc))) && is_common_name(d, relid, strVal(lfirst(lc))))
			return false;
		remember(d, table.topic, strVal(lfirst(lc)), relid);
	}
	return true;
}

/* Besides these tables and their relatives, only the tables that may share a topic with them are compared. */
void
tk_compare_masked_tables(const TkDefinition *d, const List *relids)
{
	List	   *changed;
	const char *topic = NULL;
	bool		shared = false;
	ListCell   *lc;

	if (!is_masking(d))
		return;
	changed = list_delete_oid(tk_tables_above_and_below(relids), InvalidOid);
	foreach(lc, d->routing.naming.rules)
		shared |= ((const TkTopicRule *) lfirst(lc))->shared;
	shared = shared && has_chosen_topic(d, changed);
	foreach(lc, tk_load_table_entries(d, changed))
	{
		const char *its = ((const TkTableEntry *) lfirst(lc))->settings.topic;

		/* For several topics one pass over all tables is cheaper than a search for each. */
		shared |= its != NULL && topic != NULL && strcmp(its, topic) != 0;
		topic = its != NULL ? its : topic;
	}
	if ((shared || topic != NULL) && list_length(changed) == 1 && settle_alone(d, linitial_oid(changed)))
		return;
	if (topic != NULL)
		changed = tk_make_oid_set(list_concat(changed, tk_tables_with_given_topic(d->pipeline_id, topic)));
	compare_tables(d, shared ? tk_published_oids(d) : tk_published_among(d, changed));
}

static bool
may_vacate_names(const Node *stmt)
{
	ObjectType	type = IsA(stmt, DropStmt) ? ((const DropStmt *) stmt)->removeType :
	IsA(stmt, RenameStmt) ? ((const RenameStmt *) stmt)->renameType : OBJECT_TYPE;

	return type == OBJECT_TABLE || type == OBJECT_SCHEMA || IsA(stmt, AlterObjectSchemaStmt) ||
		IsA(stmt, DropOwnedStmt);
}

void
tk_remember_restored_masks(const Node *stmt)
{
	Privileged	saved;
	ListCell   *each;
	ListCell   *table;
	ListCell   *lc;

	if (!may_vacate_names(stmt) || IsBinaryUpgrade)
		return;
	tk_begin_section(&saved);
	foreach(each, tk_load_definitions(false))
	{
		const TkDefinition *d = (const TkDefinition *) lfirst(each);
		List	   *related = tk_tables_above_and_below(tk_tables_with_masks(d->pipeline_id));

		foreach(table, tk_published_among(d, related))
		{
			foreach(lc, tk_masked_columns(d, lfirst_oid(table)))
				remember(d, find_topic(d, lfirst_oid(table)), strVal(lfirst(lc)), lfirst_oid(table));
		}
	}
	tk_end_section(&saved);
}

void
tk_warn_at_return(const TkDefinition *d, Oid relid, const char *column)
{
	const TkCell *keys = TK_CELLS(TK_OF_PIPELINE(d->pipeline_id), TK_CELL("table", ObjectIdGetDatum(relid)),
								  TK_CELL("column", tk_make_name(column)));
	const TkRow *row;

	while ((row = tk_lock_row("masked_topic", keys, LockTupleNoKeyExclusive)) != NULL)
		(void) tk_update_row(row, TK_CELLS(TK_CELL("table", ObjectIdGetDatum(InvalidOid))));
}

/* Returns the table that the command has created, if a publication could have it. */
static Oid
find_created_table(Node *stmt)
{
	const RangeVar *name = IsA(stmt, CreateStmt) ? ((CreateStmt *) stmt)->relation :
	IsA(stmt, CreateTableAsStmt) ? ((CreateTableAsStmt *) stmt)->into->rel : NULL;
	Oid			relid;

	if (name == NULL || name->relpersistence != RELPERSISTENCE_PERMANENT)
		return InvalidOid;
	CommandCounterIncrement();
	relid = get_relname_relid(name->relname, RangeVarGetCreationNamespace(name));
	if (get_rel_relkind(relid) != RELKIND_RELATION && get_rel_relkind(relid) != RELKIND_PARTITIONED_TABLE)
		return InvalidOid;
	return get_rel_persistence(relid) == RELPERSISTENCE_PERMANENT ? relid : InvalidOid;
}

static List *
add_table_by_name(List *tables, const RangeVar *name)
{
	return lappend_oid(tables, RangeVarGetRelid(name, NoLock, true));
}

/*
 * Returns the relations with this name in all schemas.  After RENAME or SET SCHEMA the search path may find another
 * table than the one that the command has altered.
 */
static List *
find_namesakes(const char *name)
{
	CatCList   *rows = SearchSysCacheList1(RELNAMENSP, CStringGetDatum(name));
	List	   *result = NIL;

	for (int i = 0; i < rows->n_members; i++)
		result = lappend_oid(result, ((Form_pg_class) GETSTRUCT(&rows->members[i]->tuple))->oid);
	ReleaseSysCacheList(rows);
	return result;
}

static List *
find_altered_tables(const AlterTableStmt *stmt)
{
	List	   *result = NIL;
	ListCell   *lc;

	foreach(lc, stmt->cmds)
	{
		const AlterTableCmd *command = lfirst_node(AlterTableCmd, lc);
		AlterTableType type = command->subtype;

		if (type == AT_AttachPartition || type == AT_DetachPartition || type == AT_DetachPartitionFinalize)
			result = add_table_by_name(result, castNode(PartitionCmd, command->def)->name);
		else if (type != AT_AddColumn && type != AT_SetLogged && type != AT_AddInherit)
			continue;
		result = add_table_by_name(result, stmt->relation);
	}
	return result;
}

/*
 * Returns the tables to which the command may have given another topic or column, and perhaps others.  The journal
 * can't tell, because a command within this one, as of an event trigger, takes its notes before the masks follow.
 */
static List *
find_changed_tables(Node *stmt)
{
	const RenameStmt *rename = IsA(stmt, RenameStmt) ? (RenameStmt *) stmt : NULL;
	const		AlterObjectSchemaStmt *move = IsA(stmt, AlterObjectSchemaStmt) ? (AlterObjectSchemaStmt *) stmt : NULL;

	if (IsA(stmt, AlterTableStmt))
		return find_altered_tables((AlterTableStmt *) stmt);
	if (IsA(stmt, AlterPublicationStmt))
		return tk_find_republished(stmt);
	if ((rename == NULL || rename->relation == NULL) && (move == NULL || move->relation == NULL))
		return NIL;
	CommandCounterIncrement();
	if (move != NULL)
		return find_namesakes(move->relation->relname);
	if (rename->renameType == OBJECT_COLUMN || rename->renameType == OBJECT_ATTRIBUTE)
		return add_table_by_name(NIL, rename->relation);
	return find_namesakes(rename->newname);
}

/* Must all tables be compared?  That includes ALTER EXTENSION UPDATE, which may have created an empty masked_topic. */
static bool
may_change_any_table(Node *stmt)
{
	return (IsA(stmt, AlterPublicationStmt) && tk_find_republished(stmt) == NIL) || IsA(stmt, AlterExtensionStmt) ||
		(IsA(stmt, RenameStmt) && ((RenameStmt *) stmt)->renameType == OBJECT_SCHEMA) ||
		(IsA(stmt, AlterObjectSchemaStmt) && ((AlterObjectSchemaStmt *) stmt)->objectType == OBJECT_EXTENSION);
}

void
tk_remember_left_out(const TkDefinition *d, Oid relid)
{
	static TkStatement remember = {
		"INSERT INTO kafka.masked_topic (pipeline_id, topic, \"column\", \"table\") SELECT $1, $3, attname, 0 "
		"FROM pg_catalog.pg_attribute WHERE attrelid = $2 AND attnum > 0 AND NOT attisdropped AND attgenerated = '' "
		"AND attnum <> ALL ($4)", 4, {INT4OID, OIDOID, TEXTOID, INT2ARRAYOID}, NULL
	};
	int2vector *columns = tk_column_list(relid, tk_publication_of_table(d, relid));
	const TkTableEntry *entry = columns != NULL ? tk_load_table_entry(d, relid) : NULL;
	const char *topic = entry != NULL ? tk_topic_of_table(d, relid, entry) : "";

	if (topic[0] != '\0')
	{
		Datum		values[4] = {Int32GetDatum(d->pipeline_id), ObjectIdGetDatum(relid), CStringGetTextDatum(topic),
		PointerGetDatum(columns)};

		tk_execute(&remember, values, NULL, false);
	}
}

void
tk_remember_unlisted(const TkDefinition *d, const TkTouched *table, const List *columns)
{
	const TkTableEntry *entry = d->publication != NULL ? tk_load_table_entry(d, table->relid) : NULL;
	const char *topic = tk_names_of_former_table(d, table->schema, table->name, tk_given_topic(entry))->topic;
	const ListCell *lc;

	if (entry == NULL || entry->columns == NIL || topic[0] == '\0')
		return;
	foreach(lc, columns)
	{
		if (tk_is_unlisted(d, entry, lfirst(lc)))
			remember(d, topic, lfirst(lc), InvalidOid);
	}
}

void
tk_follow_masked_topics(Node *stmt, const List *sources)
{
	const AlterTableStmt *alter = IsA(stmt, AlterTableStmt) ? (AlterTableStmt *) stmt : NULL;
	Oid			created = find_created_table(stmt);
	List	   *changed = find_changed_tables(stmt);
	Oid			altered = alter != NULL ? RangeVarGetRelid(alter->relation, NoLock, true) : InvalidOid;
	bool		any = may_change_any_table(stmt);
	Privileged	saved;
	ListCell   *lc;

	if ((!OidIsValid(created) && changed == NIL && !any) || IsBinaryUpgrade)
		return;
	CommandCounterIncrement();
	tk_begin_section(&saved);
	foreach(lc, tk_all_definitions())
	{
		const TkDefinition *d = (const TkDefinition *) lfirst(lc);

		if (OidIsValid(created) && !d->dropping)
		{
			if (sources != NIL)
				tk_warn_of_copied_table(d, created, sources, list_remembered(d, find_topic(d, created)));
			if (tk_publishes_table(d, created))
				tk_compare_masked_tables(d, list_make1_oid(created));
		}
		else if (any)
			tk_compare_masked_topics(d);
		else if (!d->dropping)
		{
			if (OidIsValid(altered))
				tk_warn_of_copied_columns(d, alter, altered);
			tk_compare_masked_tables(d, changed);
		}
	}
	tk_end_section(&saved);
}
