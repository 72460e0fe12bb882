/*
 * oversize.h
 *	  Records that can't be sent: their size for Kafka, and the record that
 *	  replaces them.  Pure C.
 */
#ifndef TK_OVERSIZE_H
#define TK_OVERSIZE_H

#include "records/envelope/encode.h"

typedef struct TkRecordSize
{
	size_t		bytes;			/* size of key, value and headers */
	size_t		client;			/* size that librdkafka compares with message.max.bytes */
	size_t		batch;			/* size of a batch with only this record, not compressed; the topic's
								 * max.message.bytes limits it */
} TkRecordSize;

/* Returns the size of one header. */
extern size_t tk_header_size(size_t name_len, TkSpan value);

/* "headers" is the sum of tk_header_size() for all headers. */
extern TkRecordSize tk_record_size(TkSpan key, TkSpan value, size_t headers, int nheaders);

typedef struct TkDeadLetter
{
	const char *error;			/* NULL: the record is too large */
	const char *reason;			/* description of an error other than that */
	const char *pipeline;
	const char *topic;			/* the topic for which the record was meant; NULL = not known */
	const char *schema;			/* NULL = the record isn't about a table */
	const char *table;
	char		op;				/* 'c' | 'u' | 'd' | 't'; 'm': a logical message; 0 = neither */
	const char *key;			/* NULL = the record has no key */
	size_t		key_len;
	const TkTransaction *transaction;
	uint64_t	lsn;			/* position of the change */
	size_t		size;			/* for a record that is too large */
	size_t		limit;
	const char *limit_name;
} TkDeadLetter;

/* Appends the value of the record that replaces the original.  The caller must check out->failed. */
extern TkSpan tk_encode_dead_letter(const TkDeadLetter *letter, TkBuffer *out);

/* This many bytes of the original's key are repeated in it. */
#define TK_DEAD_LETTER_KEY_MAX 1000

#endif							/* TK_OVERSIZE_H */
