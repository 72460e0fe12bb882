/*
 * skips.c
 *	  The changes that kafka.skip() has left out, and those that Kafka has refused.
 *
 * A start reads them from kafka.skipped_change.  Each new one restarts the worker, so they don't change here.
 */
#include "postgres.h"

#include "utils/hsearch.h"

#include "emit/skips.h"
#include "protocol/pipeline.h"

static HTAB *changes = NULL;	/* of TkSkip, by commit_lsn and number; NULL: there is none */
static List *tables = NIL;		/* of TkSkip */

void
tk_skips_init(List *skips)
{
	HASHCTL		control = {.keysize = offsetof(TkSkip, lsn),.entrysize = sizeof(TkSkip),.hcxt = tk_pipeline->context};
	ListCell   *lc;

	Assert(changes == NULL && tables == NIL);
	foreach(lc, skips)
	{
		TkSkip	   *skip = (TkSkip *) lfirst(lc);

		if (skip->number < TK_CHANGE_END)
		{
			tables = lappend(tables, skip);
			continue;
		}
		if (changes == NULL)
			changes = hash_create("transactional_kafka skips", 16, &control, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
		*(TkSkip *) hash_search(changes, skip, HASH_ENTER, NULL) = *skip;
	}
}

static const TkSkip *
find_skip(const TkChangeId *id)
{
	TkSkip		key = {.commit_lsn = id->commit_lsn,.number = id->number};
	const TkSkip *skip = hash_search(changes, &key, HASH_FIND, NULL);

	return skip != NULL && (id->number <= 0 || skip->lsn == id->lsn) ? skip : NULL;
}

bool
tk_is_skipped(const TkChangeId *id)
{
	const TkSkip *skip = likely(changes == NULL) ? NULL : find_skip(id);

	return skip != NULL && skip->refused == NULL;
}

const char *
tk_find_refusal(const TkChangeId *id)
{
	const TkSkip *skip = likely(changes == NULL) ? NULL : find_skip(id);

	return skip != NULL ? skip->refused : NULL;
}

bool
tk_is_table_skipped(Oid relid, XLogRecPtr commit_lsn)
{
	ListCell   *lc;

	foreach(lc, tables)
	{
		const TkSkip *skip = (const TkSkip *) lfirst(lc);

		if (skip->number == TK_CHANGES_OF_TABLE(relid) && commit_lsn < skip->lsn)
			return true;
	}
	return false;
}
