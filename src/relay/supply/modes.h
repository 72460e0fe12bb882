/*
 * modes.h
 *	  Says whether a copy keeps rows, and where pipelines get the existing rows of its table.
 */
#ifndef TK_RELAY_SUPPLY_MODES_H
#define TK_RELAY_SUPPLY_MODES_H

#include "postgres.h"

typedef enum TkCopyMode
{
	TK_MODE_STORED,				/* the copy has the rows, and pipelines read it */
	TK_MODE_EMPTYING,			/* the source supplies the rows, but earlier changes may still need the copy's */
	TK_MODE_UNSTORED,			/* the source supplies the rows, and the copy is empty */
	TK_MODE_FILLING				/* the source supplies the rows until the copy has them all */
} TkCopyMode;

/* Needs a transaction. */
extern void tk_set_copy_mode(Oid copy, TkCopyMode mode);

#endif							/* TK_RELAY_SUPPLY_MODES_H */
