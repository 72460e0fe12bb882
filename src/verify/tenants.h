/*
 * tenants.h
 *	  Tells a table's keys from those of the other tables in its topic, by their tags.
 */
#ifndef TK_TENANTS_H
#define TK_TENANTS_H

#include "postgres.h"

#include "server/catalog/catalog.h"
#include "verify/comparison.h"

/* Does a pipeline of this database write to the same Kafka cluster as ours? */
extern bool tk_writes_to_our_cluster(const TkDefinition *d);

/*
 * Finds out by the present catalog whose the tags in the topic are.  The reader must have the table's columns.  Returns
 * why there can be no verdict, or NULL.
 */
extern const char *tk_describe_tenants(TkComparison *c, const TkKeyTag *own);

/*
 * For a record whose key lacks the table's tag: returns whether it concerns a key that the table has had.  If somebody
 * else has taken that key since, *kind becomes that of a delete.  source: the TK_ITEM_OTHER_* bits of its source.
 */
extern bool tk_has_former_tag(TkComparison *c, uint64 tag, TkRecordKind *kind, const TkRowDigest *row, uint8 source);

/*
 * The plan of auto_repair goes by the table's present tag, but keys with an earlier one count as the table's too.  The
 * first function needs SPI.  The second tells whether the records so far had such a tag whose keys must stay.
 */
extern void tk_load_protected_tags(TkComparison *c);
extern bool tk_has_had_protected_tag(const TkComparison *c);

#endif							/* TK_TENANTS_H */
