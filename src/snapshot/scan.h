/*
 * scan.h
 *	  Sends the rows that a table has already, while the stream goes on.
 */
#ifndef TK_SCAN_H
#define TK_SCAN_H

#include "postgres.h"

/*
 * Sends existing rows into the open checkpoint for some milliseconds.  Returns true if there is more to do.  Otherwise
 * it lowers *timeout to the time in ms after which another call is worthwhile.
 */
extern bool tk_scan_tables(long *timeout);

/* The same, but no snapshot begins or is finished.  The reader must have reached the start position. */
extern bool tk_scan_current_table(long *timeout);

#endif							/* TK_SCAN_H */
