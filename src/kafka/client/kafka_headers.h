/*
 * kafka_headers.h
 *	  Lists of headers in librdkafka's form, which are used again and again.
 */
#ifndef TK_KAFKA_HEADERS_H
#define TK_KAFKA_HEADERS_H

#include <stddef.h>

typedef struct TkRecordHeader
{
	const char *name;
	const void *value;			/* NULL is Kafka's null */
	size_t		len;
} TkRecordHeader;

/* The number of a slab has so many bits. */
#define TK_SLAB_BITS 7

/*
 * Returns a list with these headers.  If *slab is 0, the list is the caller's, to destroy or to leave to librdkafka.
 * Otherwise it is lent, and tk_headers_return() must follow.  Only one thread of a process may call this.
 */
extern struct rd_kafka_headers_s *tk_headers_make(const TkRecordHeader *headers, int n, unsigned *slab);

/* Tells that librdkafka doesn't have a list of this slab any more.  Any thread may call this. */
extern void tk_headers_return(unsigned slab);

#endif							/* TK_KAFKA_HEADERS_H */
