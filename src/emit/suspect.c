/*
 * suspect.c
 *	  Sends records alone, to find the one for which Kafka has refused a batch.  worker/refusal.c has the argument.
 */
#include "postgres.h"

#include "emit/suspect.h"

/* More than one change can have: suspects are sent at the end of their change. */
#define SUSPECTS_MAX 64

static TkSuspect with_extras;

void
tk_note_extras(const TkChangeId *id, size_t size)
{
	with_extras.id = *id;
	with_extras.size_with_extras = size;
}

static bool
has_extras(const TkChangeId *id)
{
	return id->op == with_extras.id.op && id->commit_lsn == with_extras.id.commit_lsn && id->number == with_extras.id.number;
}

static bool
is_suspect(const TkChangeId *id, const TkTopicRoute *route)
{
	static int64 counted = 0;	/* records since the transaction from which the refused ones are counted */
	TkRefusal  *refusal = &tk_pipeline->entry->refusal;

	if (refusal->topic && route->chosen_by_data && !route->to.proven)
		return true;

	/* A snapshot makes other records each time, so they aren't counted: each is sent alone. */
	if (id->op == 'r')
		return refusal->first != 0;
	if (refusal->first == 0 || id->commit_lsn < refusal->start_lsn)
		return false;
	counted++;
	if (counted > refusal->last && tk_append_suspects() == 0)
		refusal->first = 0;
	return refusal->first != 0 && counted >= refusal->first && counted <= refusal->last;
}

TkSuspect *
tk_isolate_suspect(const TkChangeId *id, const TkTopicRoute *route, bool is_letter)
{
	static TkSuspect suspects[SUSPECTS_MAX];
	static int	next = 0;

	if (!is_suspect(id, route))
		return NULL;
	Assert(tk_append_suspects() < SUSPECTS_MAX);
	next = (next + 1) % SUSPECTS_MAX;
	suspects[next].id = *id;
	suspects[next].is_letter = is_letter;
	suspects[next].has_columns = false;
	suspects[next].size_with_extras = !is_letter && has_extras(id) ? with_extras.size_with_extras : 0;
	if (suspects[next].row != NULL)
		pfree(suspects[next].row);
	suspects[next].row = NULL;
	tk_append_alone(&suspects[next]);
	return &suspects[next];
}
