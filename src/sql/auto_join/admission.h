/*
 * admission.h
 *	  Lets a table join or leave a pipeline without a call of add_table() or remove_table().
 *
 * The pipeline's owner has asked for that in advance, by an option.  So it is the owner's rights that count, and not
 * those of the role that has changed the table.  All functions need SPI, in a privileged section.
 */
#ifndef TK_ADMISSION_H
#define TK_ADMISSION_H

#include "postgres.h"

#include "server/catalog/catalog.h"
#include "server/catalog/warnings.h"

typedef struct TkJoin
{
	Oid			relid;
	Jsonb	   *options;
	Oid			predecessor;	/* a table that leaves the topic to this one; Invalid: none */
	bool		predecessor_stays;	/* it is still sent, to the topic of its new name */
	bool		copy;			/* the topic lacks the rows that the table has */
	bool		one_of_many;	/* the caller has changed the definition, and checks all topics afterwards */
} TkJoin;

/*
 * Gives the table its options, and publishes it unless the pipeline has a user's publication.  If that can't be done,
 * nothing has changed, and the reason is returned.  Otherwise the result is NULL.
 */
extern ErrorData *tk_try_join(const TkDefinition *d, const TkJoin *join);

/*
 * Locks tables that are about to join or leave against writers.  If each took its lock by itself, a transaction that
 * writes to two of them could deadlock with this one.
 */
extern void tk_hold_up_together(const TkDefinition *d, const List *relids);

/* Does tk_leave() lock the table against writers? */
extern bool tk_waits_to_leave(const TkDefinition *d, Oid relid);

/* Takes the table out of the pipeline's own publications. */
extern void tk_leave(const TkDefinition *d, Oid relid);

/* Stores options that only add masks to a table.  Unlike tk_try_join() this raises its errors. */
extern void tk_protect(const TkDefinition *d, Oid relid, Jsonb *options);

/* Reports that a table isn't sent although its name asks for that.  The WARNING isn't repeated. */
extern void tk_warn_not_sent(const TkDefinition *d, Oid relid, const char *reason, const char *hint);

/* The same with the reason that tk_try_join() has returned.  because: why the table should be sent. */
extern void tk_warn_of_refusal(const TkDefinition *d, Oid relid, const char *because, const ErrorData *refusal);

/* For kafka.check(): that warning, and the checks with which a join begins.  They need no SPI. */
extern TkWarning tk_make_refusal_warning(const TkDefinition *d, Oid relid, const char *because,
										 const ErrorData *refusal);
extern void tk_check_may_join(const TkDefinition *d, Oid relid);

#endif							/* TK_ADMISSION_H */
