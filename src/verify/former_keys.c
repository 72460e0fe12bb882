/*
 * former_keys.c
 *	  Tells the table's own records from others among those whose keys have other fields than its present key.
 *
 * A repair may delete such a key, and its fields are no evidence that it is ours.  So the record must prove that: by a
 * source that names this pipeline and table, or else by the header of a row, in a topic that is named after the table,
 * while a warning says that the table has had another key.
 */
#include "postgres.h"

#include "protocol/pipeline.h"
#include "server/catalog/warnings.h"
#include "server/options/options.h"
#include "verify/former_keys.h"
#include "verify/reading.h"

static bool
has_warning_of_key(const TkComparison *c)
{
	return (c->warned_kinds & TK_WARNINGS_OF_MISPLACED) != 0;
}

/*
 * Struct{a=x,b=y} escapes nothing, so after the key has lost b it reads as one whose a is "x,b=y".  If a row really has
 * such a value, its records still match it, and a delete of it only makes a repair send all rows again.
 */
bool
tk_may_hide_former_fields(const TkComparison *c, TkBytes key)
{
	static TkBuffer json;
	const TkLayout *layout = &tk_pipeline->options->layout;
	bool		in_name = false;

	if (!has_warning_of_key(c) || layout->key_format != TK_KEY_STRING || layout->bare_key)
		return false;
	tk_buffer_reset(&json, BLCKSZ);
	if (!tk_append_key_json(tk_reader, key, &json) || json.failed)
		return false;

	/* A quote follows each comma between the fields that the reader has found. */
	for (size_t i = 0; i < json.len; i++)
	{
		if (in_name && json.data[i] == '=')
			return true;
		in_name = json.data[i] == ',' || (in_name && json.data[i] != '"');
	}
	return false;
}

/* A source also proves a record that has none of the present columns, because all of them may have been renamed. */
static bool
is_proven_own(const TkComparison *c, const TkRawRecord *raw, TkRecordKind kind, const TkRowDigest *row)
{
	if (row->table.data != NULL)
		return row->name.data != NULL;
	return kind == TK_RECORD_ROW && !c->chosen_topic && has_warning_of_key(c) && raw->op.len == 1 &&
		(raw->op.data[0] == 'c' || raw->op.data[0] == 'u' || raw->op.data[0] == 'r');
}

bool
tk_is_former_shape(const TkComparison *c, uint64 shape)
{
	for (int i = 0; i < c->nformer_shapes; i++)
	{
		if (c->former_shapes[i] == shape)
			return true;
	}
	return false;
}

bool
tk_has_former_key(TkComparison *c, const TkRawRecord *raw, TkRecordKind kind, const TkRowDigest *row, uint64 shape)
{
	if (kind == TK_RECORD_DAMAGED || kind == TK_RECORD_TRUNCATE)
		return false;

	/* A tombstone has no proof, but causes no delete.  Compaction may have removed all records of its shape. */
	if (!is_proven_own(c, raw, kind, row))
		return kind == TK_RECORD_DELETE && (tk_is_former_shape(c, shape) || has_warning_of_key(c));
	if (!tk_is_former_shape(c, shape) && c->nformer_shapes < (int) lengthof(c->former_shapes))
		c->former_shapes[c->nformer_shapes++] = shape;
	return true;
}
