/*
 * catalog_position.h
 *	  Begins a transaction at the source that sees its catalog as of a known position of the stream.
 *
 * "reader" is a replication connection, which gets that transaction.  "control" is an ordinary connection.  While one
 * of these functions waits, kafka.relays names the transaction for which it waits.
 */
#ifndef TK_RELAY_CATALOG_POSITION_H
#define TK_RELAY_CATALOG_POSITION_H

#include "postgres.h"

#include "relay/connection.h"
#include "relay/definition.h"

/* Returns the connection to pass as "reader". */
extern TkSource *tk_connect_catalog_reader(const TkRelay *relay);

/* Creates the relay's slot, and returns its position.  That waits for the open writers of all databases. */
extern XLogRecPtr tk_read_catalog_at_new_slot(const TkRelay *relay, TkSource *reader, TkSource *control);

/* For a slot that exists: returns a position near the end of the WAL.  That waits only for open migrations. */
extern XLogRecPtr tk_read_present_catalog(const TkRelay *relay, TkSource *reader, TkSource *control);

#endif							/* TK_RELAY_CATALOG_POSITION_H */
