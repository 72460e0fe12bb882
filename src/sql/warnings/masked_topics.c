/*
 * masked_topics.c
 *	  Warns when a table takes over a topic in which a column was masked: see masked_topics.h.
 *
 * Masks belong to a table, but a migration often replaces a table by another one with the same name, and so with the
 * same topic.  By then the old table may be gone.  So kafka.masked_topic remembers which columns were masked in each
 * topic.  Every command that can bring a table and a topic together compares that with the masks that hold now, and
 * then brings it up to date.  Thus there is one warning, at the command that causes the loss.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/catcache.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "server/catalog/members.h"
#include "server/oids.h"
#include "server/pg_compat.h"
#include "server/table/generated_columns.h"
#include "server/table/leaves.h"
#include "server/table/relatives.h"
#include "server/table/table_topic.h"
#include "server/table/types.h"
#include "sql/tables/masked_columns.h"
#include "sql/tables/sent.h"
#include "sql/warnings/masked_copies.h"
#include "sql/warnings/masked_topics.h"

/* "sent": the tables $2 with their topics $3 */
#define WITH_MASKS TK_WITH_MASKS ", sent(oid, topic) AS (SELECT pg_catalog.unnest($2), pg_catalog.unnest($3)) "

/*
 * "clear": the sent tables that have a topic and a column of "wanted", and no mask for it.  "wanted" has each pair
 * once, because thousands of tables may share a topic.
 */
#define CLEAR \
	"clear AS MATERIALIZED (SELECT s.oid, w.topic, w.name FROM wanted w JOIN sent s ON s.topic = w.topic " \
	"WHERE NOT EXISTS (SELECT FROM masked m WHERE m.oid = s.oid AND m.name = w.name) " \
	"AND (SELECT true FROM pg_catalog.pg_attribute a WHERE a.attrelid = s.oid AND a.attname = w.name)) "

/* The catalogs of versions 1.0 and 1.1 lack the table, and pg_upgrade brings its rows along. */
static bool
remembers_topics(void)
{
	return !IsBinaryUpgrade && OidIsValid(tk_own_table("masked_topic")) && OidIsValid(tk_own_table("pipeline")) &&
		OidIsValid(tk_own_table("pipeline_table")) && OidIsValid(tk_own_table("pipeline_state"));
}

static Datum
make_text_array(Datum *texts, int n)
{
	return PointerGetDatum(construct_array(texts, n, TEXTOID, -1, false, TYPALIGN_INT));
}

/* values: the parameters of WITH_MASKS */
static void
warn_of_clear_columns(const TkDefinition *d, Datum *values)
{
	static TkStatement find = {
		WITH_MASKS ", wanted(topic, name) AS (SELECT DISTINCT topic, \"column\" FROM kafka.masked_topic "
		"WHERE pipeline_id = $1), " CLEAR "SELECT DISTINCT c.oid, c.topic, c.name::text, m.topic IS NOT NULL "
		"FROM clear c LEFT JOIN kafka.masked_topic m ON m.pipeline_id = $1 "
		"AND (m.topic, m.\"column\", m.\"table\") = (c.topic, c.name, c.oid) ORDER BY 1, 3",
		3, {INT4OID, OIDARRAYOID, TEXTARRAYOID}, NULL
	};
	static TkStatement forget = {
		"DELETE FROM kafka.masked_topic WHERE pipeline_id = $1 "
		"AND (topic, \"column\") IN (SELECT pg_catalog.unnest($2), pg_catalog.unnest($3)::name)",
		3, {INT4OID, TEXTARRAYOID, TEXTARRAYOID}, NULL
	};
	uint64		n = tk_execute_join(&find, values, false);
	Datum	   *topics = palloc(sizeof(Datum) * Max(n, 1));
	Datum	   *columns = palloc(sizeof(Datum) * Max(n, 1));
	int			lost = 0;
	SPITupleTable *rows = SPI_tuptable;

	for (uint64 row = 0; row < n; row++)
	{
		bool		isnull;
		Oid			relid = DatumGetObjectId(SPI_getbinval(rows->vals[row], rows->tupdesc, 1, &isnull));
		char	   *topic = SPI_getvalue(rows->vals[row], rows->tupdesc, 2);
		char	   *column = SPI_getvalue(rows->vals[row], rows->tupdesc, 3);

		if (tk_is_left_out(d, relid, column))
			continue;

		/* If the table itself has lost the mask, masked.c has said so. */
		if (!DatumGetBool(SPI_getbinval(rows->vals[row], rows->tupdesc, 4, &isnull)))
			ereport(WARNING,
					(errmsg("pipeline \"%s\" sends column \"%s\" of table %s in clear from now on",
							d->name, column, tk_qualified_name(relid)),
					 errdetail("Until now this column was masked or left out in topic \"%s\".", topic),
					 errhint("If that is a mistake, roll back, or hide it at once by kafka.set_table().")));
		topics[lost] = CStringGetTextDatum(topic);
		columns[lost++] = CStringGetTextDatum(column);
	}
	if (lost > 0)
	{
		Datum		keys[3] = {values[0], make_text_array(topics, lost), make_text_array(columns, lost)};

		tk_execute_join(&forget, keys, false);
	}
}

/* If tables share a topic, and one has the column in clear, there is nothing to lose. */
static void
remember_masked_columns(Datum *values)
{
	static TkStatement remember = {
		WITH_MASKS ", hidden AS (SELECT topic, name, oid FROM sent JOIN masked USING (oid)), "
		"wanted AS (SELECT DISTINCT topic, name FROM hidden), " CLEAR
		"INSERT INTO kafka.masked_topic (pipeline_id, topic, \"column\", \"table\") SELECT $1, h.* FROM hidden h "
		"WHERE NOT EXISTS (SELECT FROM clear c WHERE c.topic = h.topic AND c.name = h.name) "
		"AND NOT EXISTS (SELECT FROM kafka.masked_topic o "
		"WHERE (o.pipeline_id, o.topic, o.\"column\", o.\"table\") = ($1, h.topic, h.name, h.oid))",
		3, {INT4OID, OIDARRAYOID, TEXTARRAYOID}, NULL
	};

	tk_execute_join(&remember, values, false);
}

/* tables: the set of their OIDs */
static void
compare_tables(const TkDefinition *d, List *tables)
{
	List	   *entries = tk_load_table_entries(d, tables);
	Datum	   *relids = palloc(sizeof(Datum) * Max(list_length(tables), 1));
	Datum	   *topics = palloc(sizeof(Datum) * Max(list_length(tables), 1));
	Datum		values[3];
	int			n = 0;
	ListCell   *lc;

	foreach(lc, tables)
	{
		Oid			relid = lfirst_oid(lc);
		const char *topic = tk_topic_of_table(d, relid, tk_find_table_entry(entries, relid));

		if (topic[0] == '\0')
			continue;
		relids[n] = ObjectIdGetDatum(relid);
		topics[n++] = CStringGetTextDatum(topic);
	}
	values[0] = Int32GetDatum(d->pipeline_id);
	values[1] = PointerGetDatum(construct_array(relids, n, OIDOID, sizeof(Oid), true, TYPALIGN_INT));
	values[2] = make_text_array(topics, n);
	warn_of_clear_columns(d, values);
	remember_masked_columns(values);
}

/* Tells whether the pipeline has or had masks.  A restored definition counts from resume() on. */
static bool
is_masking(const TkDefinition *d)
{
	static TkStatement find = {
		"SELECT FROM kafka.pipeline_state WHERE pipeline_id = $1 AND database_oid = $2 "
		"AND (EXISTS (SELECT FROM kafka.masked_topic WHERE pipeline_id = $1) "
		"OR EXISTS (SELECT FROM kafka.pipeline_table WHERE pipeline_id = $1 AND options ? 'mask'))",
		2, {INT4OID, OIDOID}, NULL
	};
	Datum		values[2] = {Int32GetDatum(d->pipeline_id), ObjectIdGetDatum(MyDatabaseId)};

	return !d->dropping && tk_execute(&find, values, NULL, false) > 0;
}

void
tk_compare_masked_topics(const TkDefinition *d)
{
	if (remembers_topics() && is_masking(d))
		compare_tables(d, tk_published_oids(d));
}

void
tk_warn_at_return(const TkDefinition *d, Oid relid, const char *column)
{
	static TkStatement disown = {
		"UPDATE kafka.masked_topic SET \"table\" = 0 WHERE pipeline_id = $1 AND \"table\" = $2 "
		"AND \"column\" = $3::name", 3, {INT4OID, OIDOID, TEXTOID}, NULL
	};
	Datum		values[3] = {Int32GetDatum(d->pipeline_id), ObjectIdGetDatum(relid), CStringGetTextDatum(column)};

	if (remembers_topics())
		tk_execute(&disown, values, NULL, false);
}

/* Returns the table that the command has created, if a publication could have it. */
static Oid
find_created_table(Node *stmt)
{
	const		RangeVar *name = IsA(stmt, CreateStmt) ? ((CreateStmt *) stmt)->relation :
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
add_table_by_name(List *tables, const RangeVar * name)
{
	return lappend_oid(tables, RangeVarGetRelid(name, NoLock, true));
}

/* After a table has got another name or schema, the search path may find another one.  So all schemas are searched. */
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
find_altered_tables(const AlterTableStmt * stmt)
{
	List	   *result = NIL;
	ListCell   *lc;

	foreach(lc, stmt->cmds)
	{
		const		AlterTableCmd *command = lfirst_node(AlterTableCmd, lc);
		AlterTableType type = command->subtype;

		if (type == AT_AttachPartition || type == AT_DetachPartition || type == AT_DetachPartitionFinalize)
			result = add_table_by_name(result, castNode(PartitionCmd, command->def)->name);
		else if (type != AT_AddColumn && type != AT_SetLogged && type != AT_AddInherit)
			continue;
		result = add_table_by_name(result, stmt->relation);
	}
	return result;
}

/* Returns the tables to which the command may have given another topic or column, and perhaps others. */
static List *
find_changed_tables(Node *stmt)
{
	const		RenameStmt *rename = IsA(stmt, RenameStmt) ? (RenameStmt *) stmt : NULL;
	const		AlterObjectSchemaStmt *move = IsA(stmt, AlterObjectSchemaStmt) ? (AlterObjectSchemaStmt *) stmt : NULL;

	if (IsA(stmt, AlterTableStmt))
		return find_altered_tables((AlterTableStmt *) stmt);
	if ((rename == NULL || rename->relation == NULL) && (move == NULL || move->relation == NULL))
		return NIL;
	CommandCounterIncrement();
	if (move != NULL)
		return find_namesakes(move->relation->relname);
	if (rename->renameType == OBJECT_COLUMN || rename->renameType == OBJECT_ATTRIBUTE)
		return add_table_by_name(NIL, rename->relation);
	return find_namesakes(rename->newname);
}

/* ALTER EXTENSION ... UPDATE creates kafka.masked_topic, which has to learn of the masks that exist. */
static bool
may_change_any_table(Node *stmt)
{
	return IsA(stmt, AlterPublicationStmt) || IsA(stmt, AlterExtensionStmt) ||
		(IsA(stmt, RenameStmt) && ((RenameStmt *) stmt)->renameType == OBJECT_SCHEMA) ||
		(IsA(stmt, AlterObjectSchemaStmt) && ((AlterObjectSchemaStmt *) stmt)->objectType == OBJECT_EXTENSION);
}

/* Does the pipeline send one of the tables in this set, or have options for one? */
static bool
concerns_pipeline(const TkDefinition *d, List *relids)
{
	ListCell   *lc;

	foreach(lc, relids)
	{
		if (tk_publishes_table(d, lfirst_oid(lc)))
			return true;
	}
	return tk_load_table_entries(d, relids) != NIL;
}

void
tk_remember_left_out(const TkDefinition *d, Oid relid)
{
	static TkStatement remember = {
		"INSERT INTO kafka.masked_topic (pipeline_id, topic, \"column\", \"table\") SELECT $1, $3, attname, 0 "
		"FROM pg_catalog.pg_attribute WHERE attrelid = $2 AND attnum > 0 AND NOT attisdropped AND attgenerated = '' "
		"AND attnum <> ALL ($4)", 4, {INT4OID, OIDOID, TEXTOID, INT2ARRAYOID}, NULL
	};
	int2vector *columns = tk_is_published(d, relid) ? tk_column_list(relid, tk_publication_of_table(d, relid)) : NULL;
	const TkTableEntry *entry = columns != NULL && remembers_topics() ? tk_load_table_entry(d, relid) : NULL;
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
	static TkStatement remember = {
		"INSERT INTO kafka.masked_topic (pipeline_id, topic, \"column\", \"table\") SELECT $1, $2, $3::name, 0 "
		"WHERE NOT EXISTS (SELECT FROM kafka.masked_topic "
		"WHERE (pipeline_id, topic, \"column\", \"table\") = ($1, $2, $3::name, 0))",
		3, {INT4OID, TEXTOID, TEXTOID}, NULL
	};
	const TkTableEntry *entry = d->publication != NULL ? tk_load_table_entry(d, table->relid) : NULL;
	TkTopicName name;
	const ListCell *lc;

	if (entry == NULL || entry->columns == NIL || !remembers_topics() ||
		tk_name_table_topic(&d->routing.naming, tk_copy_name(table->schema), tk_copy_name(table->name),
							entry->settings.topic, &name) != NULL)
		return;
	foreach(lc, columns)
	{
		Datum		values[3] = {Int32GetDatum(d->pipeline_id), CStringGetTextDatum(name.topic),
		CStringGetTextDatum(lfirst(lc))};

		if (tk_is_unlisted(d, entry, lfirst(lc)))
			tk_execute(&remember, values, NULL, false);
	}
}

/* Most new tables have neither a topic that is remembered nor masks from a table above them. */
static void
compare_created_table(const TkDefinition *d, Oid relid)
{
	static TkStatement find = {
		"SELECT FROM kafka.masked_topic WHERE pipeline_id = $1 AND topic = $2 LIMIT 1", 2, {INT4OID, TEXTOID}, NULL
	};
	List	   *tables = list_make1_oid(relid);
	List	   *entries;
	const char *topic;
	Datum		values[2] = {Int32GetDatum(d->pipeline_id)};

	if (!tk_is_published(d, relid))
		return;
	entries = tk_load_table_entries(d, tk_tables_above(tables));
	topic = tk_topic_of_table(d, relid, tk_find_table_entry(entries, relid));
	if (topic[0] == '\0')
		return;
	values[1] = CStringGetTextDatum(topic);
	if ((entries != NIL || tk_execute(&find, values, NULL, false) > 0) && is_masking(d))
		compare_tables(d, tables);
}

/* Other tables matter only if they may share a topic with one in this set, now or before the command. */
static void
compare_changed_tables(const TkDefinition *d, List *changed)
{
	List	   *published = NIL;
	bool		shared = false;
	ListCell   *lc;

	foreach(lc, d->routing.naming.rules)
		shared |= ((const TkTopicRule *) lfirst(lc))->shared;
	foreach(lc, tk_load_table_entries(d, changed))
		shared |= ((const TkTableEntry *) lfirst(lc))->settings.topic != NULL;
	foreach(lc, changed)
	{
		if (tk_publishes_table(d, lfirst_oid(lc)))
			published = lappend_oid(published, lfirst_oid(lc));
	}
	compare_tables(d, shared ? tk_published_oids(d) : published);
}

void
tk_follow_masked_topics(Node *stmt, const List *sources)
{
	const		AlterTableStmt *alter = IsA(stmt, AlterTableStmt) ? (AlterTableStmt *) stmt : NULL;
	Oid			created = find_created_table(stmt);
	List	   *changed = find_changed_tables(stmt);
	Oid			altered = alter != NULL ? RangeVarGetRelid(alter->relation, NoLock, true) : InvalidOid;
	bool		any = may_change_any_table(stmt);
	Privileged	saved;
	ListCell   *lc;

	if ((!OidIsValid(created) && changed == NIL && !any) || !remembers_topics())
		return;
	SPI_connect();
	tk_begin_privileged(&saved);
	CommandCounterIncrement();
	changed = tk_make_oid_set(list_concat(tk_tables_above(changed), tk_tables_below(changed)));
	foreach(lc, tk_all_definitions())
	{
		const TkDefinition *d = (const TkDefinition *) lfirst(lc);

		if (OidIsValid(created))
		{
			if (!d->dropping)
				tk_warn_of_copied_table(d, created, sources);
			compare_created_table(d, created);
		}
		else if (any)
			tk_compare_masked_topics(d);
		else if (concerns_pipeline(d, changed) && is_masking(d))
		{
			if (OidIsValid(altered))
				tk_warn_of_copied_columns(d, alter, altered);
			compare_changed_tables(d, changed);
		}
	}
	tk_end_privileged(&saved);
	SPI_finish();
}
