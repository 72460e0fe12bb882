/*
 * relations.h
 *	  Follows the source's migrations by the stream's Relation messages.
 */
#ifndef TK_RELAY_TAP_RELATIONS_H
#define TK_RELAY_TAP_RELATIONS_H

#include "postgres.h"

#include "lib/stringinfo.h"
#include "nodes/bitmapset.h"

/*
 * Gives the table's copy the name, columns and key of the message, in the worker's transaction.  nullable: the places
 * of columns in which a null has come.  Returns whether a copy has changed.
 */
extern bool tk_follow_relation(StringInfoData message, const Bitmapset *nullable);

/* That function may have connected to the source. */
extern void tk_close_catalog_connection(void);

/* Returns the message as the receiver takes it. */
extern const char *tk_relation_as_json(StringInfoData body, const Bitmapset *nullable);

/* Returns what the source's catalog says today of a Relation message's table and types, as JSON. */
extern const char *tk_read_table_catalog(StringInfoData message);

#endif							/* TK_RELAY_TAP_RELATIONS_H */
