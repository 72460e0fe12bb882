/*
 * headers.h
 *	  The headers that kafka.set_headers() has given to the transaction whose changes become records.
 */
#ifndef TK_EMIT_HEADERS_H
#define TK_EMIT_HEADERS_H

#include "postgres.h"

#include "records/envelope/encode.h"
#include "records/message.h"

/* A set of these headers, with a bit for each */
typedef uint32 TkHeaderSet;

#define TK_ALL_HEADERS PG_UINT32_MAX

/* The bytes that all of them take in a record; 0: there are none.  Only headers.c changes it. */
extern size_t tk_headers_size;

/* Replaces them by those of a parsed message.  Returns false, and changes nothing, if these exceed the limits. */
extern bool tk_adopt_headers(const char *content, const TkProduced *message);
extern void tk_forget_headers(void);

/* Returns those that have this name. */
extern TkHeaderSet tk_find_headers(const char *name, size_t len);

/*
 * A record gets all but those that are omitted, and those with the name of one of its own.  The first function adds
 * their size and number to the counts.  The second one appends them to the last record of the checkpoint.
 */
extern void tk_count_headers(const TkRecord *record, TkHeaderSet omitted, size_t *size, int *n);
extern void tk_append_headers(const TkRecord *record, TkHeaderSet omitted);

#endif							/* TK_EMIT_HEADERS_H */
