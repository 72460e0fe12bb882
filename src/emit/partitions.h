/*
 * partitions.h
 *	  The table option "partition_by": which partition a record goes to.
 */
#ifndef TK_PARTITIONS_H
#define TK_PARTITIONS_H

#include "postgres.h"

#include "emit/topics.h"
#include "records/change.h"

/* Gives a planned description the columns with these names, or a misfit.  They last as long as "context". */
extern void tk_plan_partitions(TkRelation *relation, const List *names, MemoryContext context);

/* Returns the partition of the old or the new row among so many; TK_PARTITION_BY_KEY if the WAL lacks a value. */
extern int32 tk_partition_of_row(const TkChange *change, bool old, int partitions);

/* The same for a record of the change in this topic.  is_last: the change has no further record. */
extern int32 tk_partition_of_record(const TkChangeId *id, TkTopicRoute *route, const TkChange *change, bool is_last);

#endif							/* TK_PARTITIONS_H */
