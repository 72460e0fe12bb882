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

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

#include "records/route.h"
#include "server/leaves.h"
#include "server/members.h"
#include "server/pg_compat.h"
#include "sql/masked.h"
#include "sql/masked_topics.h"

/* "sent": the tables $2 with their topics $3 */
#define WITH_MASKS TK_WITH_MASKS ", sent(oid, topic) AS (SELECT pg_catalog.unnest($2), pg_catalog.unnest($3)) "

/* A condition: the table s of "sent" has the topic m.topic, and the column m."column" without a mask. */
#define IN_CLEAR \
	"s.topic = m.topic AND (s.oid, m.\"column\") NOT IN (TABLE masked) AND EXISTS " \
	"(SELECT FROM pg_catalog.pg_attribute a WHERE a.attrelid = s.oid AND a.attname = m.\"column\")"

/* The catalogs of versions 1.0 and 1.1 lack the table, and pg_upgrade brings its rows along. */
static bool
remembers_topics(void)
{
	return !IsBinaryUpgrade && OidIsValid(tk_own_table("masked_topic")) && OidIsValid(tk_own_table("pipeline")) &&
		OidIsValid(tk_own_table("pipeline_table")) && OidIsValid(tk_own_table("pipeline_state"));
}

static bool
is_left_out(const TkDefinition *d, Oid relid, const char *column)
{
	int2vector *columns = tk_column_list(relid, tk_publication_of_table(d, relid));
	AttrNumber	attnum = get_attnum(relid, column);

	for (int i = 0; columns != NULL && i < columns->dim1; i++)
	{
		if (columns->values[i] == attnum)
			return false;
	}
	return columns != NULL;
}

/* values: the parameters of WITH_MASKS */
static void
warn_of_clear_columns(const TkDefinition *d, Datum *values)
{
	static TkStatement find = {
		WITH_MASKS "SELECT s.oid, m.topic, m.\"column\"::text, pg_catalog.bool_or(m.\"table\" = s.oid) "
		"FROM kafka.masked_topic m JOIN sent s ON " IN_CLEAR " WHERE m.pipeline_id = $1 GROUP BY 1, 2, 3 ORDER BY 1, 3",
		3, {INT4OID, OIDARRAYOID, TEXTARRAYOID}, NULL
	};
	static TkStatement forget = {
		"DELETE FROM kafka.masked_topic WHERE pipeline_id = $1 AND topic = $2 AND \"column\" = $3::name",
		3, {INT4OID, TEXTOID, TEXTOID}, NULL
	};
	uint64		n = tk_execute(&find, values, NULL, false);
	SPITupleTable *rows = SPI_tuptable;

	for (uint64 row = 0; row < n; row++)
	{
		bool		isnull;
		Oid			relid = DatumGetObjectId(SPI_getbinval(rows->vals[row], rows->tupdesc, 1, &isnull));
		char	   *topic = SPI_getvalue(rows->vals[row], rows->tupdesc, 2);
		char	   *column = SPI_getvalue(rows->vals[row], rows->tupdesc, 3);
		Datum		key[3] = {values[0], CStringGetTextDatum(topic), CStringGetTextDatum(column)};

		if (is_left_out(d, relid, column))
			continue;

		/* If the table itself has lost the mask, masked.c has said so. */
		if (!DatumGetBool(SPI_getbinval(rows->vals[row], rows->tupdesc, 4, &isnull)))
			ereport(WARNING,
					(errmsg("pipeline \"%s\" sends column \"%s\" of table %s in clear from now on",
							d->name, column, tk_qualified_name(relid)),
					 errdetail("Until now this column was masked or left out in topic \"%s\".", topic),
					 errhint("If that is a mistake, roll back, or hide it at once by kafka.set_table().")));
		tk_execute(&forget, key, NULL, false);
	}
}

/* If tables share a topic, and one has the column in clear, there is nothing to lose. */
static void
remember_masked_columns(Datum *values)
{
	static TkStatement remember = {
		WITH_MASKS "INSERT INTO kafka.masked_topic (pipeline_id, topic, \"column\", \"table\") SELECT $1, m.* "
		"FROM (SELECT topic, name, oid FROM sent JOIN masked USING (oid)) m(topic, \"column\", \"table\") "
		"WHERE NOT EXISTS (SELECT FROM sent s WHERE " IN_CLEAR ") AND NOT EXISTS (SELECT FROM kafka.masked_topic o "
		"WHERE (o.pipeline_id, o.topic, o.\"column\", o.\"table\") = ($1, m.topic, m.\"column\", m.\"table\"))",
		3, {INT4OID, OIDARRAYOID, TEXTARRAYOID}, NULL
	};

	tk_execute(&remember, values, NULL, false);
}

/* tables: of TkTableName, in the order of their OIDs */
static void
compare_tables(const TkDefinition *d, List *tables)
{
	List	   *entries = tk_table_entries(d);
	ListCell   *next = list_head(entries);
	Datum	   *relids = palloc(sizeof(Datum) * Max(list_length(tables), 1));
	Datum	   *topics = palloc(sizeof(Datum) * Max(list_length(tables), 1));
	Datum		values[3];
	int			n = 0;
	ListCell   *lc;

	foreach(lc, tables)
	{
		const TkTableName *table = (const TkTableName *) lfirst(lc);
		const TkTableEntry *entry = NULL;
		char		topic[TK_TOPIC_MAX + 1];

		while (next != NULL && ((const TkTableEntry *) lfirst(next))->relid < table->relid)
			next = lnext(entries, next);
		if (next != NULL && ((const TkTableEntry *) lfirst(next))->relid == table->relid)
			entry = (const TkTableEntry *) lfirst(next);
		if ((entry != NULL && entry->outbox) ||
			tk_route_topic(d->name, table->schema, table->table, entry ? entry->settings.topic : NULL, topic) != NULL)
			continue;
		relids[n] = ObjectIdGetDatum(table->relid);
		topics[n++] = CStringGetTextDatum(topic);
	}
	values[0] = Int32GetDatum(d->pipeline_id);
	values[1] = PointerGetDatum(construct_array(relids, n, OIDOID, sizeof(Oid), true, TYPALIGN_INT));
	values[2] = PointerGetDatum(construct_array(topics, n, TEXTOID, -1, false, TYPALIGN_INT));

	/* The planner overestimates recursive queries.  The end of the privileged section restores the setting. */
	(void) set_config_option("jit", "off", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0, false);
	warn_of_clear_columns(d, values);
	remember_masked_columns(values);
}

/* Returns the ids of the pipelines that have or had masks.  A restored definition counts from resume() on. */
static List *
find_masking_pipelines(void)
{
	static TkStatement find = {
		"SELECT pipeline_id FROM kafka.pipeline p JOIN kafka.pipeline_state s USING (pipeline_id) "
		"WHERE NOT p.dropping AND s.database_oid = $1 AND pipeline_id IN (SELECT pipeline_id FROM kafka.masked_topic "
		"UNION ALL SELECT pipeline_id FROM kafka.pipeline_table WHERE options ? 'mask') ORDER BY 1", 1, {OIDOID}, NULL
	};
	Datum		database = ObjectIdGetDatum(MyDatabaseId);
	uint64		n = tk_execute(&find, &database, NULL, false);
	List	   *result = NIL;
	bool		isnull;

	for (uint64 row = 0; row < n; row++)
		result = lappend_int(result, DatumGetInt32(SPI_getbinval(SPI_tuptable->vals[row], SPI_tuptable->tupdesc, 1,
																 &isnull)));
	return result;
}

void
tk_compare_masked_topics(const TkDefinition *d)
{
	if (remembers_topics() && list_member_int(find_masking_pipelines(), d->pipeline_id))
		compare_tables(d, tk_published_tables(d));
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

static bool
may_change_topics(Node *stmt)
{
	ListCell   *lc;

	foreach(lc, IsA(stmt, AlterTableStmt) ? ((AlterTableStmt *) stmt)->cmds : NIL)
	{
		AlterTableType type = lfirst_node(AlterTableCmd, lc)->subtype;

		if (type == AT_AddColumn || type == AT_SetLogged || type == AT_AttachPartition || type == AT_DetachPartition ||
			type == AT_DetachPartitionFinalize || type == AT_AddInherit)
			return true;
	}

	/* ALTER EXTENSION ... UPDATE creates kafka.masked_topic, which has to learn of the masks that exist. */
	return IsA(stmt, RenameStmt) || IsA(stmt, AlterObjectSchemaStmt) || IsA(stmt, AlterPublicationStmt) ||
		IsA(stmt, AlterExtensionStmt);
}

/* Returns a table as tk_published_tables() would, without the cost of listing all others. */
static List *
list_if_published(const TkDefinition *d, Oid relid)
{
	TkTableName *table;

	if (!tk_is_published(d, relid))
		return NIL;
	table = palloc0(sizeof(TkTableName));
	table->relid = relid;
	table->schema = tk_to_utf8(get_namespace_name(get_rel_namespace(relid)));
	table->table = tk_to_utf8(get_rel_name(relid));
	return list_make1(table);
}

void
tk_remember_left_out(const TkDefinition *d, Oid relid)
{
	static TkStatement remember = {
		"INSERT INTO kafka.masked_topic (pipeline_id, topic, \"column\", \"table\") SELECT $1, $3, attname, 0 "
		"FROM pg_catalog.pg_attribute WHERE attrelid = $2 AND attnum > 0 AND NOT attisdropped AND attgenerated = '' "
		"AND attnum <> ALL ($4)", 4, {INT4OID, OIDOID, TEXTOID, INT2ARRAYOID}, NULL
	};
	List	   *tables = list_if_published(d, relid);
	int2vector *columns = tables != NIL ? tk_column_list(relid, tk_publication_of_table(d, relid)) : NULL;
	ListCell   *lc;

	foreach(lc, columns != NULL && remembers_topics() ? tk_table_entries(d) : NIL)
	{
		const TkTableEntry *entry = (const TkTableEntry *) lfirst(lc);
		const TkTableName *table = (const TkTableName *) linitial(tables);
		char		topic[TK_TOPIC_MAX + 1];

		if (entry->relid == relid && !entry->outbox &&
			tk_route_topic(d->name, table->schema, table->table, entry->settings.topic, topic) == NULL)
		{
			Datum		values[4] = {Int32GetDatum(d->pipeline_id), ObjectIdGetDatum(relid), CStringGetTextDatum(topic),
			PointerGetDatum(columns)};

			tk_execute(&remember, values, NULL, false);
		}
	}
}

void
tk_follow_masked_topics(Node *stmt)
{
	Oid			created = find_created_table(stmt);
	Privileged	saved;
	ListCell   *lc;

	if ((!OidIsValid(created) && !may_change_topics(stmt)) || !remembers_topics())
		return;
	SPI_connect();
	tk_begin_privileged(&saved);
	foreach(lc, find_masking_pipelines())
	{
		const TkDefinition *d = tk_definition_by_id(lfirst_int(lc));
		List	   *tables;

		if (d == NULL)
			continue;			/* It was dropped just now. */
		tables = OidIsValid(created) ? list_if_published(d, created) : tk_published_tables(d);
		if (tables != NIL)
			compare_tables(d, tables);
	}
	tk_end_privileged(&saved);
	SPI_finish();
}
