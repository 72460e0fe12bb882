/*
 * stored_rows.h
 *	  Supplies the wanted rows of a table that is stored again, from its copy.
 */
#ifndef TK_RELAY_SUPPLY_STORED_ROWS_H
#define TK_RELAY_SUPPLY_STORED_ROWS_H

#include "postgres.h"

/* Serves one batch of wanted keys.  Returns whether there may be more to do at once. */
extern bool tk_supply_stored_rows(void);

#endif							/* TK_RELAY_SUPPLY_STORED_ROWS_H */
