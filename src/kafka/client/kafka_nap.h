/*
 * kafka_nap.h
 *	  Lets the main thread of an old librdkafka sleep where it would spin.
 *
 * Only files of this layer include this header, because it needs rdkafka.h.
 */
#ifndef TK_KAFKA_NAP_H
#define TK_KAFKA_NAP_H

#include <librdkafka/rdkafka.h>

typedef struct TkNap TkNap;

/* Returns NULL if this version of librdkafka doesn't spin, or if there is no memory.  All functions accept NULL. */
extern TkNap *tk_nap_create(rd_kafka_t *rk);

/* librdkafka is about to start a timer of 1 ms, so its main thread sleeps that long.  Any thread may call this. */
extern void tk_nap_begin(TkNap *nap);

/* The main thread is about to get work, so it stops sleeping.  Any thread may call this. */
extern void tk_nap_end(TkNap *nap);

/* Must be called before the handle is destroyed.  From then on the functions above do nothing. */
extern void tk_nap_close(TkNap *nap);

/* May be called after librdkafka's threads have ended. */
extern void tk_nap_free(TkNap *nap);

#endif							/* TK_KAFKA_NAP_H */
