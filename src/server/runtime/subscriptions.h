/*
 * subscriptions.h
 *	  The health of the subscriptions that write to a pipeline's tables.
 *
 * If a subscription has stopped, its pipeline has nothing to send and no lag, while the topics fall behind the publisher.
 */
#ifndef TK_SUBSCRIPTIONS_H
#define TK_SUBSCRIPTIONS_H

#include "postgres.h"

#include "server/catalog/warnings.h"
#include "server/runtime/registry.h"

/* Interval of the scouts in a database that has a pipeline and a subscription */
#define TK_SUBSCRIPTION_LOOK_MS 3000

/* What is wrong with one subscription.  It names no connection string, and no error that could quote one. */
typedef struct TkSubscriptionProblem
{
	TkWarningKind kind;
	const char *reason;
	const char *hint;
	List	   *leaves;			/* the set of the tables that are concerned and hold rows */
	bool		concerns_all;	/* it is unknown which tables the subscription is meant for */
} TkSubscriptionProblem;

/* For kafka.check(): returns the TkSubscriptionProblems of this database at this moment.  Needs SPI and privileges. */
extern List *tk_find_subscription_problems(void);

/* Tells whether a problem concerns one of these tables that hold rows. */
extern bool tk_problem_concerns(const TkSubscriptionProblem *problem, const List *leaves);

/*
 * Gives the warning subscription_gap to the tables that subscriptions write to.  The caller has reason to think that
 * this server has lost the end of its WAL.  Needs SPI and privileges.
 */
extern void tk_warn_of_subscription_gaps(const TkDefinition *d);

/* Raises an error if the table has that warning.  table: InvalidOid for all.  Needs SPI and privileges. */
extern void tk_check_no_subscription_gap(const TkDefinition *d, Oid table);

/* For a worker: the launcher sends regular scouts only after one of them has seen the pipeline and a subscription. */
extern void tk_request_first_subscription_look(const TkPipelineEntry *entry);

/* For a scout: brings kafka.warnings and the registry up to date, in a transaction of its own. */
extern void tk_watch_subscriptions(void);

#endif							/* TK_SUBSCRIPTIONS_H */
