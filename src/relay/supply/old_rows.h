/*
 * old_rows.h
 *	  Keeps a copy without rows from promising old values that the source doesn't log.
 */
#ifndef TK_RELAY_SUPPLY_OLD_ROWS_H
#define TK_RELAY_SUPPLY_OLD_ROWS_H

#include "postgres.h"

#include "nodes/parsenodes.h"

extern void tk_guard_old_rows(const AlterTableStmt *stmt);

#endif							/* TK_RELAY_SUPPLY_OLD_ROWS_H */
