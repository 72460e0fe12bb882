/*
 * earlier_keys.c
 *	  Tells which records a topic had before the pipeline's first one, so that auto_repair doesn't delete their keys.
 *
 * They are another producer's, or from a history that a restore has taken from the catalog, so no row of
 * kafka.kept_keys tells of them.  A topic gets its row in kafka.written_topic before our first record there commits,
 * with the offsets at which its partitions ended.  Our aborted records may be before those, but no repair reads them.
 */
#include "postgres.h"

#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/pg_lsn.h"

#include "protocol/pipeline.h"
#include "server/catalog/catalog.h"
#include "server/catalog/rows.h"
#include "verify/earlier_keys.h"

static const TkRow *
find_written_topic(const char *topic)
{
	return tk_find_row("written_topic", TK_CELLS(TK_OF_PIPELINE(tk_pipeline->definition->pipeline_id),
												 TK_CELL("topic", CStringGetTextDatum(topic))));
}

/* A pipeline that hasn't stored its progress topic stores none (protocol/markers.h), so a missing row says nothing. */
void
tk_load_first_offsets(TkComparison *c)
{
	const TkRow *row = find_written_topic(c->topic);
	const TkRow *takeover = tk_find_row("takeover", TK_CELLS(TK_OF_PIPELINE(tk_pipeline->definition->pipeline_id)));
	ArrayType  *offsets;
	Size		size;

	c->takeover_lsn = takeover != NULL ? DatumGetLSN(tk_get_value(takeover, "created_lsn")) : 0;
	c->keeps_all_keys = row == NULL && find_written_topic(tk_pipeline->progress_topic) != NULL;
	if (row == NULL || tk_is_null(row, "first_offsets"))
		return;
	offsets = DatumGetArrayTypeP(tk_get_value(row, "first_offsets"));
	c->first_offsets.partitions = ARR_HASNULL(offsets) ? 0 : ArrayGetNItems(ARR_NDIM(offsets), ARR_DIMS(offsets));
	size = c->first_offsets.partitions * sizeof(int64);
	c->first_offsets.offsets = memcpy(MemoryContextAlloc(TopTransactionContext, size), ARR_DATA_PTR(offsets), size);
}

/* A connector has kept the topics up to date until its takeover, so its records count as the pipeline's. */
bool
tk_is_earlier_record(const TkComparison *c, const TkItem *record)
{
	if (c->takeover_lsn != 0 && record->stamp.position[0] <= c->takeover_lsn)
		return false;
	return c->keeps_all_keys || tk_item_offset(record) < tk_offset_in(&c->first_offsets, tk_item_partition(record));
}
