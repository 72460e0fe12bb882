/*
 * repetition.h
 *	  Counts the occasions on which a pipeline may send rows again.
 */
#ifndef TK_REPETITION_H
#define TK_REPETITION_H

#include "postgres.h"

/* Counts one in the statistics, and says it in the server's log. */
extern void tk_count_repetition(const char *table, const char *reason);

#endif							/* TK_REPETITION_H */
