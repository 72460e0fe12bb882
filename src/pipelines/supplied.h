/*
 * supplied.h
 *	  Tables whose existing rows a relay supplies through its WAL, because it doesn't store them.
 *
 * A relay has a "copy" of each table of its source.  If the option "store" leaves a table out, its copy is only a
 * definition.  When a pipeline needs existing rows of that table, the relay reads them at the source, and writes them
 * into its WAL: it "supplies" them.  For a snapshot it reads in "ranges", short reads that need a unique index.  Single
 * rows are "wanted" by their keys.  See "Tables that aren't stored" in relay/README.
 *
 * While a table changes between stored and supplied, its copy may have some rows, on which callers must not rely.  No
 * function here needs SPI.
 */
#ifndef TK_SERVER_CATALOG_SUPPLIED_H
#define TK_SERVER_CATALOG_SUPPLIED_H

#include "postgres.h"

#include "access/attnum.h"
#include "access/htup.h"
#include "access/xlogdefs.h"
#include "lib/stringinfo.h"
#include "nodes/pg_list.h"
#include "utils/relcache.h"

/* How far the rows of a snapshot are in the WAL */
typedef struct TkSupply
{
	bool		has_begun;
	bool		is_stalled;		/* the relay can't read the table at present */
	bool		is_refused;		/* the table has no ranges, and so gets no snapshot */
	XLogRecPtr	ended_at;		/* the last rows have committed before this position; Invalid: more will come */
	int64		blocks_done;	/* by the source's estimates */
	int64		blocks_total;
} TkSupply;

/* The columns by which the rows of a supplied table are asked for */
typedef struct TkSupplyKey
{
	int			n;
	AttrNumber	columns[INDEX_MAX_KEYS];
} TkSupplyKey;

/* One call of tk_want_rows() should name at most so many rows. */
#define TK_WANTED_BATCH 1000

/* Tells the relay that a pipeline waits for rows. */
extern void (*tk_supply_wanted_hook) (void);

extern bool tk_has_supplied_tables(void);
extern bool tk_has_wanted_rows(void);
extern bool tk_is_supplied(Oid relid);

/* Is the table supplied, and not known to be empty? */
extern bool tk_may_have_supplied_rows(Oid relid);

/* Does the option "store" leave the table out?  After a change of that option, tk_is_supplied() follows later. */
extern bool tk_is_unstored(Oid relid);

/* Is the leaf supplied, and can't be read by ranges, as far as the relay knows? */
extern bool tk_lacks_ranges(Oid relid);

/* For hints.  The first returns the CALL that stores the table, and the second a sentence that adds the wait. */
extern char *tk_format_storing(Oid relid);
extern char *tk_propose_storing(Oid relid);

/* Fills in the progress of the pipeline's snapshot of the table.  Returns false if the table isn't supplied. */
extern bool tk_find_supply(int32 pipeline_id, Oid relid, TkSupply *supply);

/* Has a reader at this position got all rows of that snapshot? */
static inline bool
tk_has_passed_supply(const TkSupply *supply, XLogRecPtr position)
{
	return !XLogRecPtrIsInvalid(supply->ended_at) && position >= supply->ended_at;
}

/* A snapshot of the table begins, so the relay must begin with the first range. */
extern void tk_reset_supply(int32 pipeline_id, Oid relid);

/* Returns the replica identity's index, or else the primary key.  Takes no lock, and works in decoding too. */
extern TkSupplyKey tk_find_supply_key(Relation copy);

/* Appends a column's text to the literal of a key, which then lacks only its closing brace. */
extern void tk_append_key_part(StringInfo key, const char *value);

/* Returns the row's key as the literal of a text array, such as {"7","eu"}.  NULL: no key, or a null in it. */
extern char *tk_print_supply_key(Relation copy, const TkSupplyKey *key, HeapTuple row);

/*
 * Asks for the rows with these keys (char *, from tk_print_supply_key()).  After this transaction has committed, the
 * pipeline sends them with the operation "r", each in the version that is current at that point of the stream.  A row
 * that can't be sent is left out with a warning.  tk_await_snapshots() waits for the rows.
 *
 * is_in_slot: the keys come from changes that the source's slot still has, so a relay that replaces this one would ask
 * for the same rows by itself.
 */
extern void tk_want_rows(int32 pipeline_id, Oid relid, const TkSupplyKey *key, const List *keys, bool is_in_slot);

#endif							/* TK_SERVER_CATALOG_SUPPLIED_H */
