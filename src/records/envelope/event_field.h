/*
 * event_field.h
 *	  Single fields of Debezium's envelope, for records that have them without the envelope.
 */
#ifndef TK_EVENT_FIELD_H
#define TK_EVENT_FIELD_H

#include "records/envelope/encode_row.h"
#include "records/format/binary.h"

/* "field" is a result of tk_find_event_field(). */
extern bool tk_is_op_field(int field);

/* Returns the field's schema, which is an optional string or int64. */
extern TkSchema tk_event_field_schema(int field);

/* Returns its value: NULL, a text or an integer.  A text may lie in "room" or in the event. */
extern TkValue tk_event_field_value(int field, const TkEncodeOptions *options, const TkEvent *event,
									char room[TK_ID_MAX]);

#endif							/* TK_EVENT_FIELD_H */
