/*
 * tables.h
 *	  Verifies or repairs the tables of a request, one after the other.
 */
#ifndef TK_VERIFY_TABLES_H
#define TK_VERIFY_TABLES_H

#include "server/runtime/verification.h"

/* To be called outside a transaction.  Returns false if a new process must go on, because the definition has changed. */
extern bool tk_verify_tables(TkVerifyRequest *request);

#endif							/* TK_VERIFY_TABLES_H */
