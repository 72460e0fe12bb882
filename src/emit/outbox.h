/*
 * outbox.h
 *	  Rows of outboxes become records.
 */
#ifndef TK_EMIT_OUTBOX_H
#define TK_EMIT_OUTBOX_H

#include "postgres.h"

#include "emit/record.h"
#include "records/envelope/outbox_layout.h"

/*
 * Makes an outbox of a relation that has its topic, with a plan that lasts as long as the memory context.  Or sets
 * relation->missing_outbox, if its columns don't fit the layout.
 */
extern void tk_plan_outbox(TkRelation *relation, const TkOutboxLayout *layout, MemoryContext context);

/* Sends the record that a new row holds.  "delivery" says where it comes from. */
extern void tk_emit_outbox(TkDelivery *delivery, const TkChange *change);

#endif							/* TK_EMIT_OUTBOX_H */
