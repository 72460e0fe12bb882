/*
 * supplied_rows.h
 *	  Sends the existing rows that a relay has read at its source, and written into the WAL.
 */
#ifndef TK_DECODE_SUPPLIED_ROWS_H
#define TK_DECODE_SUPPLIED_ROWS_H

#include "postgres.h"

#include "replication/reorderbuffer.h"

#include "server/relayed/passed_rows.h"

/* Has the message, whose head and rest these are, supplied rows for another pipeline? */
extern bool tk_is_supply_of_others(const TkPassedHead *head, StringInfoData rest);

/* To be called in the replay of such a message, outside tk_begin_changes() and tk_end_changes() */
extern void tk_send_supplied_rows(const ReorderBufferTXN *txn, const char *content, Size size);

#endif							/* TK_DECODE_SUPPLIED_ROWS_H */
