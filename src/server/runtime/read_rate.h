/*
 * read_rate.h
 *	  The setting transactional_kafka.max_read_rate, which all snapshots and all ranges of relays in a server share.
 */
#ifndef TK_READ_RATE_H
#define TK_READ_RATE_H

#include "postgres.h"

/* Bytes a second; 0: no limit */
extern int	tk_max_read_rate;

extern void tk_read_rate_init(void);

/* Returns the milliseconds until more may be read. */
extern long tk_await_read_rate(void);

/* Counts a read that has begun at this time of tk_now_us(). */
extern void tk_count_read_bytes(int64 bytes, int64 begun_us);

#endif							/* TK_READ_RATE_H */
