/*
 * gate.h
 *	  Lets the supervisor hold a relay's apply worker at an exact position of the source's WAL.
 */
#ifndef TK_RELAY_GATE_H
#define TK_RELAY_GATE_H

#include "postgres.h"

#include "access/xlogdefs.h"

extern void tk_gate_init(void);

/* The apply worker may commit the transactions that end up to here.  TK_GATE_OPEN: all.  Invalid: it can't start. */
extern void tk_set_gate(XLogRecPtr limit);

#endif							/* TK_RELAY_GATE_H */
