/*
 * connector_slot.h
 *	  Makes the slot of a pipeline that takes over from a connector, as a copy of the connector's.
 */
#ifndef TK_CONNECTOR_SLOT_H
#define TK_CONNECTOR_SLOT_H

#include "postgres.h"

#include "access/xlogdefs.h"

/* Must the slot that this start makes be such a copy? */
extern bool tk_is_taking_over(void);

/*
 * Creates and acquires the slot, and returns its position.  Stops the pipeline if the connector's slot doesn't allow
 * that.
 */
extern XLogRecPtr tk_copy_connector_slot(void);

/* Replaces a missing slot by a new copy, if that is still possible.  To be called before recovery. */
extern void tk_restore_connector_slot(void);

/* If a relay's pipeline lacks the connector's offset, waits until the process is to end, and returns true. */
extern bool tk_wait_for_offset(void);

#endif							/* TK_CONNECTOR_SLOT_H */
