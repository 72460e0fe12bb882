/*
 * kafka_wire.h
 *	  Kafka's wire format: big-endian numbers, strings, arrays.
 */
#ifndef TK_KAFKA_WIRE_H
#define TK_KAFKA_WIRE_H

#include "records/buffer.h"

/*
 * An answer that is being read.  If a value is missing or impossible, "bad" is
 * set and the value is read as 0. So the caller checks "bad" once, at the end.
 */
typedef struct TkAnswer
{
	const unsigned char *at;
	const unsigned char *end;
	bool		bad;
} TkAnswer;

extern void tk_put_i8(TkBuffer *b, int8_t value);
extern void tk_put_i16(TkBuffer *b, int16_t value);
extern void tk_put_i32(TkBuffer *b, int32_t value);
extern void tk_put_i64(TkBuffer *b, int64_t value);
extern void tk_put_uvarint(TkBuffer *b, uint32_t value);
extern void tk_put_string(TkBuffer *b, const char *value);
extern void tk_put_compact_string(TkBuffer *b, const char *value);

extern int16_t tk_get_i16(TkAnswer *a);
extern int32_t tk_get_i32(TkAnswer *a);
extern int64_t tk_get_i64(TkAnswer *a);
extern uint32_t tk_get_uvarint(TkAnswer *a);
extern const char *tk_get_bytes(TkAnswer *a, size_t len);
extern const char *tk_get_string(TkAnswer *a, size_t *len); /* returns NULL for null */
extern const char *tk_get_compact_string(TkAnswer *a, size_t *len);
extern int	tk_get_count(TkAnswer *a, size_t element_min);
extern int	tk_get_compact_count(TkAnswer *a, size_t element_min);
extern void tk_skip_tags(TkAnswer *a);
extern bool tk_answer_is_whole(const TkAnswer *a);

#endif							/* TK_KAFKA_WIRE_H */
