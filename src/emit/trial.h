/*
 * trial.h
 *	  Finds out, before a change is emitted, what its records would lack and whether they could be sent.
 */
#ifndef TK_TRIAL_H
#define TK_TRIAL_H

#include "postgres.h"

#include "emit/row.h"
#include "emit/topics.h"

/* Do the records have this column? */
extern bool tk_records_have(const TkRelation *relation, int column);

/* Do they have it in the new row, but no value for it? */
extern bool tk_records_lack(const TkChange *change, int column);

/* Returns the route of the change's table; NULL: its rows can't be sent, or it is an outbox. */
extern const TkTopicRoute *tk_route_of_row(const TkRowChange *row);

/*
 * Can the change's records be made, and are they small enough, as far as is known?  The table must have a route.  If
 * other values must be cut even without these bytes of extras, the answer is yes, because that makes room.
 */
extern bool tk_try_row(const TkRowChange *row, size_t extras);

#endif							/* TK_TRIAL_H */
