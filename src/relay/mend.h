/*
 * mend.h
 *	  Compares the copies that are in doubt with the source, and copies those again that differ.
 */
#ifndef TK_RELAY_MEND_H
#define TK_RELAY_MEND_H

#include "postgres.h"

#include "relay/definition.h"

/* For the supervisor, in a transaction.  Commits, and returns whether there was anything to do. */
extern bool tk_mend_copies(const TkRelay *relay);

#endif							/* TK_RELAY_MEND_H */
