/*
 * protected_keys.c
 *	  Tells by a stale key's records whether auto_repair must keep it.
 *
 * kafka.kept_keys forbids all deletes after certain events.  These three rules need no event, and spare single keys:
 *
 * - The key has an old form: other fields, another tag, or values of other types than the keys of the table's rows.  A
 *   consumer may apply the delete of {"id":1} to the row {"id":"1"}, or be unable to take the rows that replace it.
 *
 * - Its record is older than the pipeline's first one in the topic, so kafka.kept_keys knows nothing of its history.
 *   Before the worker commits that record, it stores the end offsets of the topic's partitions in kafka.written_topic.
 *
 * - Its record is not provably the pipeline's (writers.c).
 *
 * kafka.repair() with delete_stale has none of these limits.  But it too keeps the keys of another pipeline that is
 * still running, because the hints of a shard's warnings propose that call.
 */
#include "postgres.h"

#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

#include "own_catalog/rows.h"
#include "protocol/pipeline.h"
#include "topics/topic_history.h"
#include "verify/keys.h"
#include "verify/other_pipelines.h"
#include "verify/protected_keys.h"
#include "verify/reading.h"
#include "verify/writers.h"

/* The forms of the table's keys are those of so many rows. */
#define SAMPLED_ROWS 100

TkOffsets
tk_load_offsets(const TkRow *topic, const char *column)
{
	TkOffsets	loaded = {0};
	ArrayType  *array;
	Size		size;

	if (topic == NULL || tk_is_null(topic, column))
		return loaded;
	array = DatumGetArrayTypeP(tk_get_value(topic, column));
	loaded.partitions = ARR_HASNULL(array) ? 0 : ArrayGetNItems(ARR_NDIM(array), ARR_DIMS(array));
	size = loaded.partitions * sizeof(int64);
	loaded.offsets = memcpy(MemoryContextAlloc(TopTransactionContext, size), ARR_DATA_PTR(array), size);
	return loaded;
}

/*
 * If the topic has no row in kafka.written_topic, the pipeline has not written to it, and all its keys are earlier.
 * That follows only if the progress topic has a row, because otherwise the pipeline stores no topics
 * (protocol/markers.h).
 */
static void
load_first_offsets(TkComparison *c)
{
	const TkRow *row = tk_find_written_topic(tk_pipeline->definition, c->topic);

	c->keeps_all_keys = row == NULL &&
		tk_find_written_topic(tk_pipeline->definition, tk_pipeline->progress_topic) != NULL;
	c->first_offsets = tk_load_offsets(row, "first_offsets");
}

void
tk_load_protections(TkComparison *c)
{
	load_first_offsets(c);
	tk_load_own_producers(c);
}

/* The key is taken as JSON, because a row's key has no real schema id. */
static uint64
hash_form(const TkItem *item)
{
	static TkBuffer json;
	TkBytes		bytes;

	tk_buffer_reset(&json, BLCKSZ);
	if (!tk_append_key_json(tk_reader, tk_item_key(item), &json) || json.failed)
		return 0;
	bytes.data = json.data;
	bytes.len = json.len;
	return tk_hash_key_form(bytes);
}

static bool
is_present_form(const TkComparison *c, uint64 form)
{
	for (int i = 0; i < c->nkey_forms; i++)
	{
		if (c->key_forms[i] == form)
			return true;
	}
	return false;
}

void
tk_note_key_form(TkComparison *c, const TkItem *row)
{
	uint64		form;

	if (c->writers == NULL || c->sampled_rows == SAMPLED_ROWS || c->nkey_forms == (int) lengthof(c->key_forms))
		return;
	c->sampled_rows++;
	form = hash_form(row);
	if (!is_present_form(c, form))
		c->key_forms[c->nkey_forms++] = form;
}

bool
tk_has_old_key_form(const TkComparison *c, const TkItem *record)
{
	return (record->flags & TK_ITEM_FORMER_KEY) != 0 || (c->nkey_forms > 0 && !is_present_form(c, hash_form(record)));
}

bool
tk_is_earlier_record(const TkComparison *c, const TkItem *record)
{
	return c->keeps_all_keys || tk_item_offset(record) < tk_offset_in(&c->first_offsets, tk_item_partition(record));
}

const char *
tk_explain_protection(TkComparison *c, const TkItem *record)
{
	if (c->writers == NULL)
		return NULL;
	if (!c->request->automatic)
		return !tk_is_own_record(c, record) && tk_find_other_pipeline(c) == TK_OTHER_LIVING ?
			"stale keys stay, because another pipeline that is still running has written to the topic" : NULL;
	if (tk_has_old_key_form(c, record))
		return TK_OLD_KEYS_STAY;
	if (tk_is_earlier_record(c, record))
		return "stale keys stay, because the topic may have their only copy: "
			"it had them before the pipeline's first record there, as after a restore or from another producer";
	if (!tk_is_own_record(c, record))
		return "stale keys stay, because they may be another producer's, such as a shard's with the same pipeline name";
	return NULL;
}
