/*
 * repair_plan.h
 *	  Decides what auto_repair does about a table's warnings, and when.
 */
#ifndef TK_REPAIR_PLAN_H
#define TK_REPAIR_PLAN_H

#include "postgres.h"

#include "pipelines/definitions.h"

#define TK_OLD_KEYS_STAY "stale keys stay, because they may be the old keys of rows that have got new ones"

/* Does a repair leave out the rows whose keys the topic lacks?  See verify/spared_rows.c. */
typedef enum TkSparing
{
	TK_SPARE_NONE,
	TK_SPARE_IF_SAME_KEYS,		/* yes, unless the topic has stale keys */
	TK_SPARE_ALL,
	TK_SPARE_VALUES				/* yes, and also the rows of which the topic lacks only TOASTed values */
} TkSparing;

typedef struct TkRepairPlan
{
	int32		pipeline_id;
	Oid			relid;
	List	   *warnings;		/* the rows of kafka.warning to act on; NIL: there is nothing to do */
	bool		compares;		/* a repair can help, and so the table is read */
	bool		is_silent;		/* the plan has only relid, and is for verify/silent.c */
	const char *scratch_topic;	/* the plan has only this, and is for verify/scratch_topics.c; or NULL */
	bool		awaits_relay;	/* another plan follows when the relay has compared the table */
	bool		deletes;
	bool		resends;		/* the repair may send all rows instead of comparing them */
	TkSparing	sparing;
	const char *limit;			/* why it does less than the warnings ask for (static); or NULL */

	/* A hash of "deletes", "sparing", "limit", the table's catalog rows, its options and those of the pipeline */
	int64		signature;
	int64		signature_of_options;	/* a hash of only these options */

	int			failures;		/* failed attempts with this signature */
	TimestampTz due_at;			/* DT_NOEND: no further attempt is planned */

	/* What becomes of the warnings, as TK_WARNING_BIT()s.  Each set has the next one. */
	uint64		kinds;			/* of all of them */
	uint64		healing_kinds;	/* the repair may settle these, as by finding no stale key */
	uint64		settled_kinds;	/* it carries out the remedy of these */
} TkRepairPlan;

/*
 * Both functions need SPI and a snapshot.  The first returns the tables with a warning that a verification can settle,
 * or NIL if the pipeline is gone or paused, or has auto_repair off.
 */
extern List *tk_list_tables_to_repair(int32 pipeline_id);
extern TkRepairPlan tk_plan_repair(int32 pipeline_id, Oid relid);

/* Returns healing_kinds of the table's plan.  d may be NULL. */
extern uint64 tk_find_healing_kinds(const TkDefinition *d, Oid relid);

/*
 * Returns why a repair that a new warning asks for would not be made, or with "deletes" would delete no key; or NULL.
 * Keys that stay only because a table or a partition has left the topic don't count.
 */
extern const char *tk_find_repair_ban(const TkDefinition *d, Oid relid, bool deletes);

/* Is a repair of any table due, under way, or to be repeated?  Also true while the pipeline is paused.  Needs SPI. */
extern bool tk_has_pending_repair(int32 pipeline_id);

/* Might a plan act on this row of kafka.warning?  For a row that no snapshot sees yet, so only options decide. */
extern bool tk_may_ask_for_repair(int32 pipeline_id, const TkRow *warning);

#endif							/* TK_REPAIR_PLAN_H */
