/*
 * pending_repairs.h
 *	  Tells watermarks whether the option auto_repair owes consumers a repair at the reader's position.
 */
#ifndef TK_PENDING_REPAIRS_H
#define TK_PENDING_REPAIRS_H

#include "postgres.h"

/* To be called outside of transactions, between two WAL records.  The answer errs only towards true. */
extern bool tk_owes_repair(void);

/* Has the pipeline a warning of a kind that a repair can settle?  To be called outside a transaction. */
extern bool tk_has_repairable_warnings(void);

#endif							/* TK_PENDING_REPAIRS_H */
