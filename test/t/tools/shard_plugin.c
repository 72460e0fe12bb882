/*
 * shard_plugin.c
 *	  An output plugin that stands before PostgreSQL's own, as that of Citus does.
 *
 * servers/shard_plugin.pl puts it first in dynamic_library_path, also under the name
 * pgoutput.  It gives pgoutput a change of the table orders_1 as one of the table
 * orders, if that exists.  The shard may have columns that were dropped, so each row
 * is made anew with the columns of the other table.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "replication/logical.h"
#include "replication/output_plugin.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

PG_MODULE_MAGIC;

extern PGDLLEXPORT void _PG_output_plugin_init(OutputPluginCallbacks *callbacks);

static LogicalDecodeChangeCB pgoutput_change;

/* Returns the table that a shard belongs to; Invalid: the table is no shard. */
static Oid
find_whole_table(Relation relation)
{
	char	   *name = pstrdup(RelationGetRelationName(relation));
	char	   *number = strrchr(name, '_');

	if (number == NULL || number[1] == '\0' || strspn(number + 1, "0123456789") != strlen(number + 1))
		return InvalidOid;
	*number = '\0';
	return get_relname_relid(name, RelationGetNamespace(relation));
}

/* Both tables have the same columns in the same order, except for those that were dropped. */
static HeapTuple
convert(HeapTuple tuple, TupleDesc from, TupleDesc to)
{
	Datum	   *values = palloc0(from->natts * sizeof(Datum));
	bool	   *nulls = palloc0(from->natts * sizeof(bool));
	int			n = 0;

	heap_deform_tuple(tuple, from, values, nulls);
	for (int i = 0; i < from->natts; i++)
	{
		if (TupleDescAttr(from, i)->attisdropped)
			continue;
		values[n] = values[i];
		nulls[n++] = nulls[i];
	}
	if (n != to->natts)
		elog(ERROR, "the shard has %d columns instead of %d", n, to->natts);
	return heap_form_tuple(to, values, nulls);
}

static void
change_row(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, Relation relation, ReorderBufferChange *change)
{
	Oid			whole = find_whole_table(relation);
	Relation	target;

	if (!OidIsValid(whole))
	{
		pgoutput_change(ctx, txn, relation, change);
		return;
	}
	target = RelationIdGetRelation(whole);
#if PG_VERSION_NUM >= 170000
	if (change->data.tp.newtuple != NULL)
		change->data.tp.newtuple = convert(change->data.tp.newtuple, RelationGetDescr(relation), RelationGetDescr(target));
	if (change->data.tp.oldtuple != NULL)
		change->data.tp.oldtuple = convert(change->data.tp.oldtuple, RelationGetDescr(relation), RelationGetDescr(target));
#else
	if (change->data.tp.newtuple != NULL)
		change->data.tp.newtuple->tuple =
			*convert(&change->data.tp.newtuple->tuple, RelationGetDescr(relation), RelationGetDescr(target));
	if (change->data.tp.oldtuple != NULL)
		change->data.tp.oldtuple->tuple =
			*convert(&change->data.tp.oldtuple->tuple, RelationGetDescr(relation), RelationGetDescr(target));
#endif
	pgoutput_change(ctx, txn, target, change);
	RelationClose(target);
}

void
_PG_output_plugin_init(OutputPluginCallbacks *callbacks)
{
	LogicalOutputPluginInit init = (LogicalOutputPluginInit)
	load_external_function(psprintf("%s/pgoutput", pkglib_path), "_PG_output_plugin_init", true, NULL);

	init(callbacks);
	pgoutput_change = callbacks->change_cb;
	callbacks->change_cb = change_row;
}
