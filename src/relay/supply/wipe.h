/*
 * wipe.h
 *	  Removes deleted keys from the files of the extension's own tables.
 */
#ifndef TK_RELAY_SUPPLY_WIPE_H
#define TK_RELAY_SUPPLY_WIPE_H

#include "postgres.h"

/* Has kafka.<table> an empty file? */
extern bool tk_is_wiped(const char *table);

/* Gives kafka.<table> a new file, unless the table has rows or another process has locked it. */
extern void tk_wipe_if_empty(const char *table);

#endif							/* TK_RELAY_SUPPLY_WIPE_H */
