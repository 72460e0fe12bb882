/*
 * old_rows.h
 *	  Refuses REPLICA IDENTITY FULL on the relay for a table that the relay doesn't store.
 */
#ifndef TK_RELAY_SUPPLY_OLD_ROWS_H
#define TK_RELAY_SUPPLY_OLD_ROWS_H

#include "postgres.h"

#include "nodes/parsenodes.h"

extern void tk_guard_old_rows(const AlterTableStmt *stmt);

#endif							/* TK_RELAY_SUPPLY_OLD_ROWS_H */
