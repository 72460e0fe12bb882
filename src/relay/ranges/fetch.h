/*
 * fetch.h
 *	  Stores the rows of a range in their copy.
 */
#ifndef TK_RELAY_RANGES_FETCH_H
#define TK_RELAY_RANGES_FETCH_H

#include "postgres.h"

#include "commands/copy.h"

typedef struct TkFetched
{
	int64		rows;
	char	   *keys;			/* of the rows of a range, as an array's text; NULL: none */
	char	   *last;			/* the last of these, likewise */
	bool		has_displaced;	/* a row with another key was in the way */
} TkFetched;

/*
 * Reads these columns (String) in COPY's text format, and replaces the rows with their keys.  by_keys: each row is
 * followed by the key that was asked for, whose row goes even if the source has found none.  may_skip: the source's
 * index may be unsound, so such a row stays, and is noted for a comparison.  The caller has locked the copy.
 */
extern TkFetched tk_store_fetched_rows(Oid copy, List *columns, bool by_keys, bool may_skip, copy_data_source_cb read);

#endif							/* TK_RELAY_RANGES_FETCH_H */
