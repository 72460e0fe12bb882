/*
 * plans.h
 *	  Makes the "plan" by which a table is read at the source, and the statements that check it in each read.
 *
 * ../receiver/read_plans.sql has the fields of a plan.
 */
#ifndef TK_RELAY_RANGES_PLANS_H
#define TK_RELAY_RANGES_PLANS_H

#include "postgres.h"

#include "relay/connection.h"

/* ../queries/read_facts.sql explains the horizons.  All members but the first may be NULL. */
typedef struct TkPlanRequest
{
	const char *tables;			/* an array of the source's OIDs */
	const char *published;		/* an array with a horizon or null for each table */
	const char *forgotten;		/* a horizon */
	const char *preferred;		/* the key of a cursor */
} TkPlanRequest;

/* The columns of the rows of tk_make_plans().  The first has the whole plan, and the others some of its fields. */
enum
{
	TK_PLAN, TK_PLAN_HORIZON, TK_PLAN_WRITER, TK_PLAN_SERVER, TK_PLAN_UNSOUND, TK_PLAN_HINT, TK_PLAN_IS_EMPTY,
	TK_PLAN_NEW_READER
};

/* Statements of a read, which return no columns.  They raise serialization_failure if the plan no longer holds. */
typedef struct TkPlanChecks
{
	const char *name;			/* of the table that the read must lock */
	const char *after_lock;
	const char *after_rollback; /* may be empty */
} TkPlanChecks;

/* Returns a row for each table, and creates the functions that these plans need in the connection's session. */
extern TkTextRows tk_make_plans(TkSource *source, const TkPlanRequest *request);

/* Returns a JSON array with the facts about each table, for kafka.relay_make_plan(). */
extern const char *tk_read_plan_facts(TkSource *source, const TkPlanRequest *request);

/* Takes a plan with ranges, and the request of the read or NULL. */
extern TkPlanChecks tk_compose_plan_checks(const char *plan, const char *request);

/* Returns the statement that gives a read's query its request and its keys, which may be NULL. */
extern char *tk_compose_arguments(const char *request, const char *keys);

/* Names the object by which a query of the table could run code of its owner, or returns NULL. */
extern const char *tk_find_owners_code(TkSource *source, const char *source_oid);

/* Returns an array with the OIDs of all tables that have such an object. */
extern const char *tk_list_tables_with_code(TkSource *source);

#endif							/* TK_RELAY_RANGES_PLANS_H */
