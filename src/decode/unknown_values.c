/*
 * unknown_values.c
 *	  Turns the nulls that a relay has written for unknown values into values that the WAL lacks.
 *
 * From there on they go the way of TOASTed values that can't be read (missing.c): the record has the placeholder.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "replication/message.h"
#include "utils/memutils.h"

#include "decode/unknown_values.h"

#define NOTE_MAX TK_UNKNOWN_VALUES_SIZE(MaxHeapAttributeNumber)

const TkUnknownValues *tk_noted_unknown_values = NULL;

static bool
is_note(const char *prefix, Size size)
{
	return strcmp(prefix, TK_UNKNOWN_VALUES_PREFIX) == 0 && size >= TK_UNKNOWN_VALUES_SIZE(0) && size <= NOTE_MAX;
}

/* Any role can write a message, but only a privileged one can give it an origin. */
bool
tk_is_unknown_values_note(XLogReaderState *record)
{
	const		xl_logical_message *message = (const xl_logical_message *) XLogRecGetData(record);

	return message->transactional && XLogRecGetOrigin(record) != 0 && is_note(message->message, message->message_size);
}

bool
tk_note_unknown_values(const char *prefix, const char *content, Size size)
{
	static TkUnknownValues *note = NULL;

	if (!is_note(prefix, size))
		return false;
	if (note == NULL)
		note = MemoryContextAlloc(TopMemoryContext, NOTE_MAX);
	memcpy(note, content, size);
	tk_noted_unknown_values = size == TK_UNKNOWN_VALUES_SIZE(note->ncolumns) ? note : NULL;
	return true;
}

static bool
has_number(const TkUnknownValues *note, int number)
{
	for (int i = 0; i < note->ncolumns; i++)
	{
		if (note->columns[i] == number)
			return true;
	}
	return false;
}

bool
tk_is_relayed_value(const TkTable *table, const TkTuples *tuples, int column)
{
	return has_number(tuples->unknown, -(table->attributes[column] + 1));
}

bool
tk_is_unknown_value(const TkTable *table, const TkTuples *tuples, int column)
{
	return has_number(tuples->unknown, table->attributes[column] + 1) || tk_is_relayed_value(table, tuples, column);
}

static const TkValue *
mark_row(const TkTable *table, const TkTuples *tuples, const TkValue *row)
{
	TkValue    *marked = palloc0(table->relation->ncolumns * sizeof(TkValue));

	for (int i = 0; i < table->relation->ncolumns; i++)
	{
		if (tk_is_unknown_value(table, tuples, i))
			marked[i].kind = TK_VALUE_UNCHANGED;
		else
			marked[i] = row[i];
	}
	return marked;
}

static const TkValue *
keep_only_key(const TkRelation *relation, const TkValue *row)
{
	TkValue    *kept = palloc0(relation->ncolumns * sizeof(TkValue));

	for (int i = 0; i < relation->ncolumns; i++)
		kept[i].kind = TK_VALUE_NULL;
	for (int i = 0; i < relation->nkeys; i++)
		kept[relation->keys[i]] = row[relation->keys[i]];
	return kept;
}

/* A copy may have REPLICA IDENTITY FULL while its source sends only the old key. */
const TkChange *
tk_mark_unknown_values(const TkTable *table, const TkTuples *tuples, const TkChange *change)
{
	TkChange   *marked = memcpy(palloc(sizeof(TkChange)), change, sizeof(TkChange));

	if (change->old_kind == 'O' && (tuples->unknown->flags & TK_LACKS_OLD_ROW) != 0)
	{
		marked->old_kind = 'K';
		marked->old = keep_only_key(change->relation, change->old);
	}
	else if (change->old_kind == 'O')
		marked->old = mark_row(table, tuples, change->old);
	if (change->operation != TK_DELETE)
		marked->new = mark_row(table, tuples, change->new);
	return marked;
}

bool
tk_deletes_unknown_key(const TkTuples *tuples, const TkChange *change)
{
	if (change->operation != TK_DELETE || (tuples->unknown->flags & TK_LACKS_OWN_ROW) == 0)
		return false;
	for (int i = 0; i < change->relation->nkeys; i++)
	{
		if (change->old[change->relation->keys[i]].kind == TK_VALUE_NULL)
			return true;
	}
	return false;
}
