/*
 * giving_way.c
 *	  Tells kafka.check() which tables would keep a pipeline from giving way when its WAL has no more room.
 *
 * The shedder's own rule decides (review/restorable.h).  An outbox keeps its WAL on purpose, so the rows are advice.
 * There is a row for each obstacle, and it names all of its tables, because a change of any of them can fill the disk.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"

#include "check/giving_way.h"
#include "own_catalog/statement.h"
#include "review/restorable.h"

#define ITEM "giving way"

/* The tables that have the same obstacle */
typedef struct Hindrance
{
	const char *obstacle;
	StringInfo	tables;
} Hindrance;

/* Adds the table to the list of Hindrance, and returns the list. */
static List *
add_hindrance(List *hindrances, const char *obstacle, Oid table)
{
	Hindrance  *added;
	ListCell   *lc;

	foreach(lc, hindrances)
	{
		const Hindrance *known = lfirst(lc);

		if (strcmp(known->obstacle, obstacle) == 0)
		{
			appendStringInfo(known->tables, ", %s", tk_qualified_name(table));
			return hindrances;
		}
	}
	added = palloc(sizeof(Hindrance));
	added->obstacle = obstacle;
	added->tables = makeStringInfo();
	appendStringInfoString(added->tables, tk_qualified_name(table));
	return lappend(hindrances, added);
}

/* Returns a Hindrance for each obstacle that any change of the pipeline's tables would meet. */
static List *
list_hindrances(const TkPlannedPipeline *pipeline)
{
	List	   *sent = NIL;
	List	   *hindrances = NIL;
	List	   *topics;
	ListCell   *lc;

	foreach(lc, pipeline->tables)
		sent = lappend(sent, ((const TkPlannedTable *) lfirst(lc))->sent);
	topics = tk_list_planned_topics(pipeline->d.name, sent);
	foreach(lc, pipeline->tables)
	{
		const TkPlannedTable *table = lfirst(lc);
		const char *obstacle;

		CHECK_FOR_INTERRUPTS();
		obstacle = tk_judge_restoring(table->sent, true, topics, table->topic != NULL ? table->topic->settings : NULL);
		if (obstacle != NULL)
			hindrances = add_hindrance(hindrances, obstacle, table->sent->relid);
	}
	return hindrances;
}

/* Adds a row about changes for which the pipeline keeps its WAL. */
static void
report_kept_wal(const TkPlannedPipeline *pipeline, const char *found)
{
	(void) tk_report_row(pipeline->report, ITEM, TK_CHECK_OK, found, max_slot_wal_keep_size_mb < 0 ?
						 "Leave room on the disk of pg_wal for your longest outage of Kafka. "
						 "To lose these changes rather than stop the server, set max_slot_wal_keep_size." :
						 "Let max_slot_wal_keep_size cover your longest outage of Kafka, or the pipeline loses its slot.");
}

void
tk_advise_on_giving_way(const TkPlannedPipeline *pipeline)
{
	List	   *hindrances;
	Privileged	saved;
	ListCell   *lc;

	tk_begin_privileged(&saved);
	hindrances = pipeline->tables != NIL ? list_hindrances(pipeline) : NIL;
	tk_end_privileged(&saved);
	foreach(lc, hindrances)
	{
		const Hindrance *hindrance = lfirst(lc);

		report_kept_wal(pipeline, psprintf("a change of each of these tables prevents it (%s): %s",
										   hindrance->obstacle, hindrance->tables->data));
	}
	if (pipeline->options->messages != NIL)
		report_kept_wal(pipeline, "a logical message prevents it, because no repair restores one");
	if (pipeline->tables != NIL && hindrances == NIL)
		(void) tk_report_row(pipeline->report, ITEM, TK_CHECK_OK, "no table prevents it", NULL);
}
