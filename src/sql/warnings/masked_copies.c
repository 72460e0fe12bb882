/*
 * masked_copies.c
 *	  Warns of copies of masked columns: see masked_copies.h.
 *
 * Online migrations copy a table into a shadow table, or a column into a new one, and give that the old name only at
 * their end.  Masks go by the name, so the copy has none until then.
 *
 * The command that makes the copy gets the WARNING.  The row of kafka.warnings waits for the commit, because the same
 * transaction may still set the mask, or attach the empty table as a partition.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "mb/pg_wchar.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "records/value/mask.h"
#include "server/catalog/journal.h"
#include "server/catalog/members.h"
#include "server/catalog/warnings.h"
#include "server/oids.h"
#include "server/table/leaves.h"
#include "server/table/table_topic.h"
#include "sql/auto_join/wanted.h"
#include "sql/tables/masked_columns.h"
#include "sql/tables/sent.h"
#include "sql/warnings/masked_copies.h"

#define HINT "Hide it by kafka.set_table() before it gets values, or keep a new table out by the option exclude."

typedef struct ClearCopy
{
	int32		pipeline_id;
	Oid			relid;
	AttrNumber	column;
	char	   *reason;
} ClearCopy;

List *
tk_find_source_tables(const Node *stmt)
{
	const Node *query = IsA(stmt, CreateTableAsStmt) ? ((const CreateTableAsStmt *) stmt)->query : NULL;
	List	   *sources = NIL;
	const ListCell *lc;

	foreach(lc, IsA(stmt, CreateStmt) ? ((const CreateStmt *) stmt)->tableElts : NIL)
	{
		if (IsA(lfirst(lc), TableLikeClause))
			sources = lappend_oid(sources, RangeVarGetRelid(lfirst_node(TableLikeClause, lc)->relation, NoLock, true));
	}
	foreach(lc, query != NULL && IsA(query, Query) ? ((const Query *) query)->targetList : NIL)
		sources = list_append_unique_oid(sources, lfirst_node(TargetEntry, lc)->resorigtbl);
	return sources;
}

/* A table that matches the patterns may be waiting for its primary key. */
static bool
may_be_sent(const TkDefinition *d, Oid relid)
{
	return tk_is_published(d, relid) || tk_is_wanted_by_patterns(d, relid);
}

/* Only its own masks count, because those of a table to which it was attached don't hold for its earlier rows. */
static bool
is_hidden(const TkDefinition *d, Oid relid, const char *column)
{
	const TkTableEntry *entry = tk_load_table_entry(d, relid);
	const char *name = pg_server_to_any(column, (int) strlen(column), PG_UTF8);
	ListCell   *lc;

	foreach(lc, entry != NULL ? entry->masks : NIL)
	{
		if (strcmp(((const TkMask *) lfirst(lc))->column, name) == 0)
			return true;
	}
	return tk_is_left_out(d, relid, column);
}

/* A column that doesn't exist any more was dropped with its table. */
static void
store_copy(const ClearCopy *copy)
{
	const TkDefinition *d = tk_definition_by_id(copy->pipeline_id);
	char	   *column = get_attname(copy->relid, copy->column, true);
	TkWarning	warning = {.kind = TK_WARNING_UNMASKED_COPY,.table = copy->relid,.reason = copy->reason};

	if (d == NULL || d->dropping || column == NULL || is_hidden(d, copy->relid, column) ||
		(!may_be_sent(d, copy->relid) && !tk_sends_any_rows(d, copy->relid)))
		return;
	warning.hint = HINT " If its topic has values already, delete the topic. Then dismiss this warning.";
	(void) tk_store_warning(d, &warning);
}

void
tk_store_clear_copies(void)
{
	List	   *noted = tk_take_payloads(TK_NOTE_CLEAR_COPY);
	Privileged	saved;
	ListCell   *lc;

	if (noted == NIL || !OidIsValid(tk_own_table("warning")))
		return;
	tk_begin_section(&saved);
	foreach(lc, noted)
		store_copy((const ClearCopy *) lfirst(lc));
	tk_end_section(&saved);
}

/* A new table has no options, so those of the source say whether such copies are routine. */
static void
warn_of_copy(const TkDefinition *d, Oid relid, const char *column, Oid source, const char *original)
{
	const TkTableEntry *entry = tk_load_table_entry(d, source);
	MemoryContext caller;
	ClearCopy  *copy;

	if ((entry != NULL && (entry->ignored_warnings & TK_WARNING_BIT(TK_WARNING_UNMASKED_COPY)) != 0) ||
		tk_is_left_out(d, relid, column))
		return;
	ereport(WARNING,
			(errmsg("pipeline \"%s\" sends column \"%s\" of table %s in clear from now on",
					d->name, column, tk_qualified_name(relid)),
			 errdetail("It seems to be a copy of column \"%s\" of table %s, which is masked or left out.",
					   original, tk_qualified_name(source)),
			 errhint(HINT)));
	caller = MemoryContextSwitchTo(TopTransactionContext);
	copy = palloc(sizeof(ClearCopy));
	copy->pipeline_id = d->pipeline_id;
	copy->relid = relid;
	copy->column = get_attnum(relid, column);
	copy->reason = psprintf("column \"%s\" of table %s seems to copy the hidden column \"%s\" of table %s, "
							"and is sent in clear",
							column, tk_qualified_name(relid), original, tk_qualified_name(source));
	tk_note(TK_NOTE_CLEAR_COPY, relid, (Oid) d->pipeline_id, copy);
	MemoryContextSwitchTo(caller);
}

/* A column that the table's topic has been hiding gets the warning of masked_topics.c instead. */
void
tk_warn_of_copied_table(const TkDefinition *d, Oid relid, const List *sources)
{
	static TkStatement find = {
		TK_WITH_MASKS "SELECT s.attrelid, a.attname::text, (s.attrelid, a.attname) IN (TABLE masked) "
		"FROM pg_catalog.pg_attribute a JOIN pg_catalog.pg_attribute s USING (attname) "
		"WHERE a.attrelid = $2 AND a.attnum > 0 AND s.attrelid = ANY ($3) AND ($2, a.attname) NOT IN (TABLE masked) "
		"AND NOT EXISTS (SELECT FROM kafka.masked_topic WHERE (pipeline_id, topic, \"column\") = ($1, $4, a.attname)) "
		"AND (s.attgenerated = '' OR (s.attrelid, a.attname) IN (TABLE masked)) ORDER BY a.attnum",
		4, {INT4OID, OIDOID, OIDARRAYOID, TEXTOID}, NULL
	};
	Datum		values[4] = {Int32GetDatum(d->pipeline_id), ObjectIdGetDatum(relid), tk_make_oid_array(sources)};
	SPITupleTable *rows;
	uint64		n;

	if (sources == NIL || !may_be_sent(d, relid))
		return;
	values[3] = CStringGetTextDatum(tk_topic_of_table(d, relid, tk_load_table_entry(d, relid)));
	n = tk_execute(&find, values, NULL, false);
	rows = SPI_tuptable;
	for (uint64 row = 0; row < n; row++)
	{
		bool		isnull;
		Oid			source = DatumGetObjectId(SPI_getbinval(rows->vals[row], rows->tupdesc, 1, &isnull));
		char	   *column = SPI_getvalue(rows->vals[row], rows->tupdesc, 2);
		bool		masked = DatumGetBool(SPI_getbinval(rows->vals[row], rows->tupdesc, 3, &isnull));

		if (masked || tk_is_left_out(d, source, column))
			warn_of_copy(d, relid, column, source, column);
	}
}

/*
 * The new name must have the masked one between underscores or before digits, as in _pgroll_new_email or email2.  The
 * types must be of one category, because email_verified is no copy.
 */
void
tk_warn_of_copied_columns(const TkDefinition *d, const AlterTableStmt * stmt, Oid relid)
{
	static TkStatement find = {
		TK_WITH_MASKS ", typed AS (SELECT attname, typcategory FROM pg_catalog.pg_attribute "
		"JOIN pg_catalog.pg_type t ON t.oid = atttypid WHERE attrelid = $2 AND attgenerated <> 'v') "
		"SELECT o.attname::text FROM typed n JOIN typed o USING (typcategory) WHERE n.attname = $3::name "
		"AND ($2, o.attname) IN (TABLE masked) AND ($2, n.attname) NOT IN (TABLE masked) AND EXISTS (SELECT "
		"FROM (VALUES ($3), (pg_catalog.rtrim($3, '0123456789'))) v(name) "
		"WHERE pg_catalog.strpos('_' || v.name || '_', '_' || o.attname::text || '_') > 0) ORDER BY 1 LIMIT 1",
		3, {INT4OID, OIDOID, TEXTOID}, NULL
	};
	const ListCell *lc;

	foreach(lc, stmt->cmds)
	{
		const		AlterTableCmd *command = lfirst_node(AlterTableCmd, lc);
		const char *column = command->subtype == AT_AddColumn ? castNode(ColumnDef, command->def)->colname : NULL;
		Datum		values[3] = {Int32GetDatum(d->pipeline_id), ObjectIdGetDatum(relid)};

		if (column == NULL)
			continue;
		values[2] = CStringGetTextDatum(column);
		if (tk_execute(&find, values, NULL, false) > 0)
			warn_of_copy(d, relid, column, relid, SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1));
	}
}
