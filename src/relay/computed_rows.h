/*
 * computed_rows.h
 *	  Adds the generated columns to the rows of a plain COPY, which can't return them.
 */
#ifndef TK_RELAY_COMPUTED_ROWS_H
#define TK_RELAY_COMPUTED_ROWS_H

#include "postgres.h"

#include "commands/copy.h"

#include "relay/checksum.h"

typedef struct TkComputedRows TkComputedRows;

/*
 * "read" will return the rows in COPY's text format.  Sets *plain to the columns (String) that these rows must have.
 * Returns NULL unless the relay can compute each generated column of the table.  The caller has locked the copy.
 */
extern TkComputedRows *tk_plan_computed_rows(const TkSummedTable *table, copy_data_source_cb read, List **plain);

/* Returns the next bytes of the same rows with all columns of the table, and 0 at their end. */
extern int	tk_read_computed_rows(TkComputedRows *rows, void *buffer, int most);

#endif							/* TK_RELAY_COMPUTED_ROWS_H */
