/*
 * writers.h
 *	  Proves that a record is this pipeline's, by the id of its Kafka producer.
 */
#ifndef TK_WRITERS_H
#define TK_WRITERS_H

#include "verify/comparison.h"

/* Reads what the catalog knows of the pipeline's producers.  Call this in each round, before the next function. */
extern void tk_load_own_producers(TkComparison *c);

/* Is the record provably the pipeline's, and does its key concern no other database?  It may read the whole topic. */
extern bool tk_is_own_record(TkComparison *c, const TkItem *record);

/* Is this known as one of the pipeline's producers?  That function may have learnt of more. */
extern bool tk_is_own_producer(const TkComparison *c, int64 id);

/* After that function: has another producer written the record, although the pipeline was using its partition? */
extern bool tk_has_interloper(const TkComparison *c, const TkItem *record);

/* Does for the next function what the first one does. */
extern void tk_load_carriers(TkComparison *c);

/* Has provably only the pipeline written the records from c->before up to c->read?  It reads only that part. */
extern bool tk_is_own_window(const TkComparison *c);

#endif							/* TK_WRITERS_H */
