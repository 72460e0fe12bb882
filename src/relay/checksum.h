/*
 * checksum.h
 *	  Checksums of a table's rows and keys, which don't depend on the order of the rows.
 */
#ifndef TK_RELAY_CHECKSUM_H
#define TK_RELAY_CHECKSUM_H

#include "postgres.h"

#include "commands/copy.h"
#include "utils/snapshot.h"

#include "relay/connection.h"

typedef struct TkChecksum
{
	uint64		rows;
	uint64		keys;
} TkChecksum;

/* What is summed */
typedef struct TkSummedTable
{
	Oid			copy;
	List	   *columns;		/* String */
	List	   *key;			/* the same; NIL: there is none */
} TkSummedTable;

/* Returns the names (String) as a list for a statement, in any version of PostgreSQL. */
extern char *tk_quote_names(const List *names);

/* Sums the rows that come in COPY's text format, or those of the copy.  The caller has locked the copy. */
extern TkChecksum tk_sum_copy_text(const TkSummedTable *table, copy_data_source_cb read);
extern TkChecksum tk_sum_copy(const TkSummedTable *table, Snapshot snapshot, TkTick tick);

#endif							/* TK_RELAY_CHECKSUM_H */
