/*
 * placement.c
 *	  With the table option partition_by, the same key in two Kafka partitions counts as two keys.
 *
 * Consumers of such a topic keep their state by partition.  If orders is partitioned by customer, an UPDATE of customer
 * deletes the order's key in one partition and writes it in another.  So the comparison needs no order between
 * partitions.  A row is missing unless its own partition has it.  In any other partition its key is stale, and a repair
 * deletes it there.  A rebuild deletes no key of a living row, so it goes by the key alone.
 */
#include "postgres.h"

#include "decode/masks.h"
#include "emit/partitions.h"
#include "verify/placement.h"

void
tk_place_key(const TkComparison *c, int32 partition, TkKeyDigest *key)
{
	if (c->by_partition && !c->request->rebuild)
		key->hash[0] += (uint64) partition;
}

/* Reads only the columns that choose the partition, as if they were the key. */
static bool
read_placing_columns(const TkTable *table, const TkTuples *tuples, TkChange *change)
{
	TkRelation	relation = *table->relation;
	TkTable		narrowed = *table;

	relation.keys = relation.partition_by.columns;
	relation.nkeys = relation.partition_by.n;
	narrowed.relation = &relation;
	if (!tk_read_key(&narrowed, tuples, change))
		return false;
	change->relation = table->relation;
	if (relation.masked)
		tk_apply_masks(change);
	return true;
}

bool
tk_place_row(TkComparison *c, const TkTable *table, const TkTuples *tuples, TkKeyDigest *key)
{
	TkChange	change;

	if (table->relation->partition_by.n == 0)
		return true;
	if (!read_placing_columns(table, tuples, &change))
		return false;

	/*
	 * A new number of partitions changes the digests of rows, so they would miss the previous round's suspects.
	 */
	c->outdated |= c->round > 1 && c->before.partitions != c->earlier.partitions;

	/* If the topic doesn't exist, any partition will do: the row is missing anyway. */
	tk_place_key(c, tk_partition_of_row(&change, false, Max(c->before.partitions, 1)), key);
	return true;
}
