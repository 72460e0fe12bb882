/*
 * message.h
 *	  The logical message that kafka.produce() writes into the WAL.  Pure C.
 *
 * Layout, big-endian:
 *	  version u8 = 1, key id u32, pipeline i32, xid u64, number u32, mac 32 bytes,
 *	  topic u16 + bytes, partition i32, key i32 + bytes (-1 = null), value likewise,
 *	  headers u16, each: name u16 + bytes, value i32 + bytes (-1 = null)
 * The MAC covers all bytes except itself.
 *
 * A message of kafka.set_headers() has the pipeline 0 and an empty topic.  Its key is the list of the pipelines that it
 * is for, each as i32.  Older releases take it for another pipeline's, and pass over it.
 */
#ifndef TK_MESSAGE_H
#define TK_MESSAGE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "records/buffer.h"

#define TK_MESSAGE_PREFIX	"transactional_kafka"
#define TK_MESSAGE_VERSION	1
#define TK_MAC_AT			21
#define TK_MAC_SIZE			32
#define TK_MESSAGE_HEADERS_MAX 1000

/* The most headers of kafka.set_headers(), and the most bytes of their names and values.  Each record repeats them. */
#define TK_SET_HEADERS_MAX 32
#define TK_SET_HEADERS_BYTES 4096

/* The largest message: half of PostgreSQL's largest allocation */
#define TK_PRODUCED_MAX ((size_t) 0x1fffffff)

typedef struct TkMessageBytes
{
	const char *data;			/* NULL = Kafka's null */
	uint32_t	len;
} TkMessageBytes;

typedef struct TkProduced
{
	uint32_t	key_id;			/* id of the HMAC key */
	int32_t		pipeline_id;
	uint64_t	xid;			/* 64-bit id of the top-level transaction */
	uint32_t	number;			/* increases within the transaction, perhaps with gaps */
	TkMessageBytes topic;
	int32_t		partition;		/* -1: chosen by the key */
	TkMessageBytes key;
	TkMessageBytes value;
	int			nheaders;
	size_t		headers_at;		/* where the headers begin, for tk_message_header() */
} TkProduced;

/*
 * Appends the message with a MAC of zeros.  The caller then appends nheaders
 * headers by tk_message_add_header().
 */
extern void tk_message_format(TkBuffer *out, const TkProduced *message);
extern void tk_message_add_header(TkBuffer *out, TkMessageBytes name, TkMessageBytes value);

/*
 * Parses a message; the result points into "bytes".  Returns false if it is no
 * message, is incomplete, or has extra bytes.
 */
extern bool tk_message_parse(const char *bytes, size_t len, TkProduced *message);

/* Reads the header at *at and moves *at behind it.  To be called at most nheaders times. */
extern void tk_message_header(const char *bytes, size_t *at, TkMessageBytes *name, TkMessageBytes *value);

/* Tells whether a parsed message is one of kafka.set_headers(). */
static inline bool
tk_message_sets_headers(const TkProduced *message)
{
	return message->pipeline_id == 0 && message->topic.len == 0;
}

/* Tells whether a parsed message of either kind is meant for this pipeline. */
extern bool tk_message_is_for(const TkProduced *message, int32_t pipeline_id);

/* Tells whether n headers, which begin at "headers", are within the limits of kafka.set_headers(). */
extern bool tk_headers_are_few(const char *headers, int n);

#endif							/* TK_MESSAGE_H */
