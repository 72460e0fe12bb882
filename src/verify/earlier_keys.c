/*
 * earlier_keys.c
 *	  Tells which records a topic had before the pipeline's first one, so that auto_repair doesn't delete their keys.
 *
 * Such records are another producer's, or predate a restore of the database.  In both cases kafka.kept_keys knows
 * nothing of them, although the topic may have the only copy of their rows.
 *
 * Before the worker commits its first record in a topic, it stores the end offsets of the topic's partitions in
 * kafka.written_topic.  All records below these offsets are "earlier".  Aborted records of ours may be among them, but
 * a repair reads only committed ones.
 */
#include "postgres.h"

#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/pg_lsn.h"

#include "protocol/pipeline.h"
#include "server/catalog/rows.h"
#include "sql/warnings/topic_history.h"
#include "verify/earlier_keys.h"

/*
 * If the topic has no row in kafka.written_topic, the pipeline has not written to it, and all its keys are earlier.
 * That follows only if the progress topic has a row, because otherwise the pipeline stores no topics
 * (protocol/markers.h).
 */
void
tk_load_first_offsets(TkComparison *c)
{
	const TkRow *row = tk_find_written_topic(tk_pipeline->definition, c->topic);
	const TkRow *takeover = tk_find_row("takeover", TK_CELLS(TK_OF_PIPELINE(tk_pipeline->definition->pipeline_id)));
	ArrayType  *offsets;
	Size		size;

	c->takeover_lsn = takeover == NULL ? 0 :
		DatumGetLSN(tk_get_value(takeover, tk_is_null(takeover, "source_end") ? "created_lsn" : "source_end"));
	c->keeps_all_keys = row == NULL &&
		tk_find_written_topic(tk_pipeline->definition, tk_pipeline->progress_topic) != NULL;
	if (row == NULL || tk_is_null(row, "first_offsets"))
		return;
	offsets = DatumGetArrayTypeP(tk_get_value(row, "first_offsets"));
	c->first_offsets.partitions = ARR_HASNULL(offsets) ? 0 : ArrayGetNItems(ARR_NDIM(offsets), ARR_DIMS(offsets));
	size = c->first_offsets.partitions * sizeof(int64);
	c->first_offsets.offsets = memcpy(MemoryContextAlloc(TopTransactionContext, size), ARR_DATA_PTR(offsets), size);
}

/* A Debezium connector kept the topic up to date until the takeover, so its records count as the pipeline's. */
bool
tk_is_earlier_record(const TkComparison *c, const TkItem *record)
{
	if (c->takeover_lsn != 0 && record->stamp.position[0] <= c->takeover_lsn)
		return false;
	return c->keeps_all_keys || tk_item_offset(record) < tk_offset_in(&c->first_offsets, tk_item_partition(record));
}
