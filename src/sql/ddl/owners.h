/*
 * owners.h
 *	  Keeps a pipeline with a role that exists.
 */
#ifndef TK_OWNERS_H
#define TK_OWNERS_H

#include "postgres.h"

#include "nodes/parsenodes.h"

/* To be called before the one command, and after the other. */
extern void tk_check_drop_owned(const DropOwnedStmt * stmt);
extern void tk_follow_owners(const ReassignOwnedStmt * stmt);

#endif							/* TK_OWNERS_H */
