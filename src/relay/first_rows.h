/*
 * first_rows.h
 *	  Has the first rows of a copy sent by a snapshot, without those that the stream has sent.
 */
#ifndef TK_RELAY_FIRST_ROWS_H
#define TK_RELAY_FIRST_ROWS_H

#include "postgres.h"

#include "relay/checksum.h"
#include "server/catalog/catalog.h"

/*
 * The transaction that fills the copy calls these in this order, and replaces the rows after the first one.  That one
 * returns NULL if the copy is empty.  The last one returns false if a row of the stream has changed outside it.
 */
extern const char *tk_list_streamed_rows(const TkSummedTable *table);
extern void tk_request_first_rows(const TkDefinition *d, Oid relid);
extern bool tk_spare_streamed_rows(const TkSummedTable *table, const char *streamed);

#endif							/* TK_RELAY_FIRST_ROWS_H */
