/*
 * late_masks.h
 *	  Acts on a mask that comes when the table's topic has records already.
 */
#ifndef TK_LATE_MASKS_H
#define TK_LATE_MASKS_H

#include "postgres.h"

#include "publishing/sent_table.h"

/*
 * Before the commit of a transaction that hides these columns (TkColumnMask), of which the topic has earlier values.
 * Warns, and has the rows sent again.  Needs SPI, in a privileged section.
 */
extern void tk_follow_late_masks(const TkSentTable *table, const char *topic, const List *columns);

/*
 * A table has got another name, or has taken the name of the table "former".  The warnings of old records go to the
 * table that has their topic now, and get the hint that works there.  After a mere RENAME both OIDs are the same.
 */
extern void tk_readdress_late_masks(const TkDefinition *d, Oid former, Oid relid);

#endif							/* TK_LATE_MASKS_H */
