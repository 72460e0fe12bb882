/*
 * give_way.h
 *	  Cancels an automatic repair as soon as another process waits for it.
 */
#ifndef TK_GIVE_WAY_H
#define TK_GIVE_WAY_H

#include "postgres.h"

/*
 * Between these two calls any check for interrupts may raise the error of a cancelled query.  After an error the second
 * must come before the transaction is aborted.  It returns whether this process has given way.
 */
extern void tk_begin_giving_way(void);
extern bool tk_end_giving_way(void);

/* This process is about to lock the table and those below it; InvalidOid: it has released them. */
extern void tk_give_way_at(Oid relid);

#endif							/* TK_GIVE_WAY_H */
