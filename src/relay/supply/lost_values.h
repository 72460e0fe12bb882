/*
 * lost_values.h
 *	  Warns of TOASTed values that no record will bring.
 */
#ifndef TK_RELAY_SUPPLY_LOST_VALUES_H
#define TK_RELAY_SUPPLY_LOST_VALUES_H

#include "postgres.h"

/* To be called when a key that the pipeline has wanted no longer has a row in this leaf. */
extern void tk_warn_of_lost_values(int32 pipeline_id, Oid leaf);

#endif							/* TK_RELAY_SUPPLY_LOST_VALUES_H */
