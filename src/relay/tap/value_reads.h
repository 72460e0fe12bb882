/*
 * value_reads.h
 *	  Reads some columns of some rows at the source, for the apply worker.
 */
#ifndef TK_RELAY_TAP_VALUE_READS_H
#define TK_RELAY_TAP_VALUE_READS_H

#include "postgres.h"

#include "access/xlogdefs.h"
#include "nodes/pg_list.h"

#include "relay/rows.h"

/* The columns of TkValueRead.rows, as in kafka.relay_compose_values().  A row of nulls: no key was found. */
enum
{
	TK_VALUES_PLACE, TK_VALUES_WRITER, TK_VALUES_IS_READ, TK_VALUES_FIRST
};

typedef struct TkValueRead
{
	Oid			table;			/* at the source, as are all numbers of columns here */
	const char *columns;		/* their numbers, as a JSON array */

	/* Returns the keys as the text of an array with two dimensions, given the key's columns.  NULL: it can't. */
	const char *(*print_keys) (const List *numbers, void *arg);
	void	   *arg;

	/* The result, in the current memory context */
	Datum		seen;			/* the read's pg_snapshot */
	XLogRecPtr	position;		/* all transactions that it sees have committed before this */
	Oid			file;			/* the table's relfilenode */
	TkTextRows	rows;
} TkValueRead;

/*
 * Makes the read, in a snapshot that sees the transaction which the worker applies.  Returns false if that can't be done
 * now.  No failure of the source is raised, and a failure keeps further attempts back for a while.
 */
extern bool tk_read_values(TkValueRead *read);

/* Would tk_read_values() try to read this table now? */
extern bool tk_may_read_values(Oid table);

/* Returns the time until which changes should gather for the next read. */
extern int64 tk_get_next_value_read(void);

extern void tk_close_idle_value_reader(void);

#endif							/* TK_RELAY_TAP_VALUE_READS_H */
