/*
 * row.h
 *	  Changes of tables become records.
 */
#ifndef TK_ROW_H
#define TK_ROW_H

#include "postgres.h"

#include "base/change_id.h"
#include "emit/topics.h"
#include "pipelines/repair_queue.h"
#include "records/change.h"

/* A change of a table, whose masks are applied already */
typedef struct TkRowChange
{
	TkChangeId	id;
	bool		as_snapshot;	/* the stream sends this row in place of the snapshot, with op "r" */
	TkChange	change;
	Oid			leaf;			/* the table or partition that has the row */
} TkRowChange;

/* Finds the name of a new description's topic, and has the encoder plan its rows.  The plan lasts as long as "context". */
extern void tk_plan_relation(TkRelation *relation, MemoryContext context);

extern void tk_emit_row(const TkRowChange *row);

/*
 * Deletes a key that only Kafka has, in the partition that has it.  The row is a DELETE without values.  Returns the
 * number of records, or 0 if the delete is left out.
 */
extern int	tk_emit_stale_key(const TkRowChange *row, const TkMendKey *key);

/* The same in a topic that no table has, and by only a tombstone.  Returns false if that is left out. */
extern bool tk_emit_tombstone(const TkChangeId *id, TkTopicRoute *route, const TkMendKey *key);

/*
 * A change can't be decoded.  row->change.relation is NULL, or row->change.new has the columns of the key.  schema, table:
 * of the table that was changed.  All texts are UTF-8.
 */
extern void tk_emit_undecodable(const TkRowChange *row, Oid relid, const char *schema, const char *table,
								const char *error);

/* Counts an event that a connector has sent.  relation: NULL if it isn't known. */
extern void tk_count_sent_event(TkRelation *relation);

#endif							/* TK_ROW_H */
