/*
 * keyless.c
 *	  Updates and deletes the rows of a copy that has no key, without scanning it.
 *
 * Under REPLICA IDENTITY FULL, PostgreSQL scans such a copy for each change.  From version 16 on it could use an index,
 * but only one of plain columns, which refuses a wide value.  So the copy has an index on a hash of its columns
 * (../receiver/keys.sql), and the tap finds and changes the row.
 *
 * A change whose row the index doesn't find is left to PostgreSQL.  If that misses it too, the copy is in doubt, and
 * from then on a missing row costs no scan.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/stratnum.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/pg_opfamily.h"
#include "catalog/pg_type.h"
#include "commands/trigger.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "replication/logicalrelation.h"
#include "replication/origin.h"
#include "utils/datum.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "relay/tap/keyless.h"
#include "relay/tap/relations.h"
#include "relay/tap/upstream.h"
#include "server/pg_compat.h"
#include "server/relay_writes.h"

#define INDEX_PREFIX "hash_"
#define NO_INDEX (-1)
#define NEEDS_NONE (-2)

/* If searches have met so many other rows, the index may lack the columns that were added since it was built. */
#define STRANGERS_MAX 10000

static int	strangers = 0;

/* The user may have added a trigger or a column, which only PostgreSQL serves. */
static bool
is_plain_copy(const LogicalRepRelMapEntry *map)
{
	const TriggerDesc *triggers = map->localrel->trigdesc;

	for (int i = 0; triggers != NULL && i < triggers->numtriggers; i++)
	{
		if (triggers->triggers[i].tgenabled == TRIGGER_FIRES_ALWAYS ||
			triggers->triggers[i].tgenabled == TRIGGER_FIRES_ON_REPLICA)
			return false;
	}
	for (int i = 0; i < map->attrmap->maplen; i++)
	{
		if (map->attrmap->attnums[i] < 0 && !TupleDescAttr(RelationGetDescr(map->localrel), i)->attisdropped)
			return false;
	}
	return map->localrel->rd_rel->relkind == RELKIND_RELATION;
}

/* Returns the place of the hash among the copy's indexes, or NO_INDEX.  A copy with a key NEEDS_NONE. */
static int
find_hash_index(const ResultRelInfo *copy)
{
	int			place = NO_INDEX;

	for (int i = 0; i < copy->ri_NumIndices; i++)
	{
		Relation	index = copy->ri_IndexRelationDescs[i];

		if (index->rd_index->indimmediate && (index->rd_index->indisprimary || index->rd_index->indisreplident))
			return NEEDS_NONE;
		if (strncmp(RelationGetRelationName(index), INDEX_PREFIX, strlen(INDEX_PREFIX)) == 0 &&
			index->rd_index->indisvalid && index->rd_index->indkey.values[0] == 0 &&
			index->rd_opfamily[0] == INTEGER_BTREE_FAM_OID && index->rd_opcintype[0] == INT8OID)
			place = i;
	}
	return place;
}

/* A TOASTed value that an UPDATE has left alone is that of "stored". */
static TupleTableSlot *
read_row(EState *estate, const LogicalRepRelMapEntry *map, const LogicalRepTupleData *data,
		 const TupleTableSlot *stored)
{
	TupleDesc	columns = RelationGetDescr(map->localrel);
	TupleTableSlot *row = ExecInitExtraTupleSlot(estate, columns, &TTSOpsVirtual);

	for (int i = 0; i < columns->natts; i++)
	{
		int			place = map->attrmap->attnums[i];
		int			status = place >= 0 && place < data->ncols ? data->colstatus[place] : LOGICALREP_COLUMN_NULL;
		Oid			input;
		Oid			parameter;

		row->tts_isnull[i] = status != LOGICALREP_COLUMN_TEXT;
		if (status == LOGICALREP_COLUMN_TEXT)
		{
			getTypeInputInfo(TupleDescAttr(columns, i)->atttypid, &input, &parameter);
			row->tts_values[i] = OidInputFunctionCall(input, data->colvalues[place].data, parameter,
													  TupleDescAttr(columns, i)->atttypmod);
		}
		else if (status == LOGICALREP_COLUMN_UNCHANGED && stored != NULL)
		{
			row->tts_values[i] = stored->tts_values[i];
			row->tts_isnull[i] = stored->tts_isnull[i];
		}
	}
	return ExecStoreVirtualTuple(row);
}

/* The operator = would take 1.0 for 1.00.  Equal values can differ in their bytes, as after ALTER TYPE ... ADD. */
static bool
are_same_rows(const TupleTableSlot *a, const TupleTableSlot *b)
{
	for (int i = 0; i < a->tts_tupleDescriptor->natts; i++)
	{
		Form_pg_attribute column = TupleDescAttr(a->tts_tupleDescriptor, i);
		Oid			output;
		bool		is_varlena;

		if (column->attisdropped || (a->tts_isnull[i] && b->tts_isnull[i]))
			continue;
		if (a->tts_isnull[i] || b->tts_isnull[i])
			return false;
		if (datum_image_eq(a->tts_values[i], b->tts_values[i], column->attbyval, column->attlen))
			continue;
		getTypeOutputInfo(column->atttypid, &output, &is_varlena);
		if (strcmp(OidOutputFunctionCall(output, a->tts_values[i]),
				   OidOutputFunctionCall(output, b->tts_values[i])) != 0)
			return false;
	}
	return true;
}

/* Returns a row of the copy that is the same as "old".  NULL: there is none. */
static TupleTableSlot *
find_row(EState *estate, const ResultRelInfo *copy, int index, TupleTableSlot *old)
{
	TupleTableSlot *row = ExecInitExtraTupleSlot(estate, old->tts_tupleDescriptor, &TTSOpsHeapTuple);
	MemoryContext caller = CurrentMemoryContext;
	Datum		values[INDEX_MAX_KEYS];
	bool		nulls[INDEX_MAX_KEYS];
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	found;

	GetPerTupleExprContext(estate)->ecxt_scantuple = old;
	FormIndexDatum(copy->ri_IndexRelationInfo[index], old, estate, values, nulls);

	/* The number 0 stands for the index's expression. */
	ScanKeyInit(&key, 0, BTEqualStrategyNumber, F_INT8EQ, values[0]);
	scan = systable_beginscan(copy->ri_RelationDesc, RelationGetRelid(copy->ri_IndexRelationDescs[index]), true,
							  SnapshotSelf, 1, &key);
	while ((found = systable_getnext(scan)) != NULL)
	{
		bool		is_same;

		slot_getallattrs(ExecStoreHeapTuple(heap_copytuple(found), row, true));
		MemoryContextSwitchTo(GetPerTupleMemoryContext(estate));
		is_same = are_same_rows(row, old);
		MemoryContextSwitchTo(caller);
		ResetPerTupleExprContext(estate);
		if (is_same)
			break;
		strangers++;
	}
	systable_endscan(scan);
	return found != NULL ? row : NULL;
}

/* Returns whether the copy has had the row.  Its indexes and constraints are evaluated as its owner. */
static bool
change_row(EState *estate, ResultRelInfo *copy, int index, const LogicalRepRelMapEntry *map, char kind,
		   StringInfoData body)
{
	LogicalRepTupleData old_data;
	LogicalRepTupleData new_data;
	TupleTableSlot *row;
	bool		has_old;
	Oid			user;
	int			context;
	int			level = NewGUCNestLevel();

	if (kind == LOGICAL_REP_MSG_UPDATE)
		(void) logicalrep_read_update(&body, &has_old, &old_data, &new_data);
	else
		(void) logicalrep_read_delete(&body, &old_data);
	GetUserIdAndSecContext(&user, &context);
	SetUserIdAndSecContext(map->localrel->rd_rel->relowner, context | SECURITY_RESTRICTED_OPERATION);
	row = find_row(estate, copy, index, read_row(estate, map, &old_data, NULL));
	if (row != NULL && kind == LOGICAL_REP_MSG_UPDATE)
		ExecSimpleRelationUpdate(copy, estate, NULL, row, read_row(estate, map, &new_data, row));
	else if (row != NULL)
		ExecSimpleRelationDelete(copy, estate, NULL, row);
	AtEOXact_GUC(false, level);
	SetUserIdAndSecContext(user, context);
	CommandCounterIncrement();
	return row != NULL;
}

/* Returns false, and does nothing, if the copy needs the index and lacks it. */
static bool
try_change(const TkStreamedTable *table, char kind, StringInfoData body, bool is_quiet, bool *is_done)
{
	LogicalRepRelMapEntry *map = logicalrep_rel_open(table->id, RowExclusiveLock);
	EState	   *estate = CreateExecutorState();
	ResultRelInfo *copy = makeNode(ResultRelInfo);
	RepOriginId origin = tk_write_origin;
	int			index;

	InitResultRelInfo(copy, map->localrel, 0, NULL, 0);
	copy->ri_TrigDesc = NULL;
	ExecOpenIndices(copy, false);
	index = is_plain_copy(map) ? find_hash_index(copy) : NEEDS_NONE;
	tk_write_origin = is_quiet ? TK_QUIET_ORIGIN : origin;
	*is_done = index >= 0 && (change_row(estate, copy, index, map, kind, body) || is_quiet);
	tk_write_origin = origin;
	ExecCloseIndices(copy);
	ExecResetTupleTable(estate->es_tupleTable, false);
	FreeExecutorState(estate);
	logicalrep_rel_close(map, NoLock);
	return index != NO_INDEX;
}

/* The index is built here if a migration has dropped it, or if the copy had rows when it lost its key. */
bool
tk_apply_keyless(const TkStreamedTable *table, char kind, StringInfoData body, bool is_quiet)
{
	bool		is_done;
	bool		has_index;

	/* After the table's id, this byte announces a whole old row. */
	if (body.len <= body.cursor + 4 || body.data[body.cursor + 4] != 'O')
		return false;
	tk_join_transaction();
	PushActiveSnapshot(GetTransactionSnapshot());
	has_index = try_change(table, kind, body, is_quiet, &is_done);
	if ((!has_index || strangers > STRANGERS_MAX) && tk_follows_relations())
	{
		(void) tk_relay_query("SELECT kafka.relay_hash_rows($1::oid)", TK_ARGS(psprintf("%u", table->copy)));
		strangers = 0;
		if (!has_index)
			(void) try_change(table, kind, body, is_quiet, &is_done);
	}
	PopActiveSnapshot();
	return is_done;
}
