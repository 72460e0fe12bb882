/*
 * unstored_doubts.c
 *	  Settles the doubts of the tables that aren't stored.  There is no copy to compare, so the pipelines are told at once.
 */
#include "postgres.h"

#include "relay/doubts.h"
#include "relay/supply/unstored_doubts.h"

void
tk_settle_unstored_doubts(const TkRelay *relay)
{
	ListCell   *lc;

	foreach(lc, tk_list_readable(relay, "doubt IS NOT NULL AND NOT keeps_rows"))
	{
		TkDoubt    *doubt = lfirst(lc);

		if (strcmp(doubt->kind, "verification") != 0)
			doubt->difference = Max(doubt->difference, TK_COPY_KEYS);
		(void) tk_settle_doubt(doubt, NULL, 0);
		tk_relay_commit();
	}
}
