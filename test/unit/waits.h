/*
 * waits.h
 *	  How the unit tests wait, so that no result depends on the machine's load.
 *
 * A call that must succeed is "patient".  A call that must end for another reason than its time limit is "endless" or
 * "interrupted", and a call that must keep its limit meets a fault that lasts until it has returned.  So the return is
 * the proof, and test/check ends a program that hangs.  No test has an upper bound for a duration.
 */
#ifndef TK_WAITS_H
#define TK_WAITS_H

#include <stdbool.h>
#include <time.h>
#include <unistd.h>

#include "kafka/kafka_wait.h"

#define PATIENT_MS	120000
#define ENDLESS_MS	(24 * 3600 * 1000)
#define BRIEF_MS	100

static inline bool
always(void)
{
	return true;
}

static const TkKafkaWait patient = {PATIENT_MS, NULL};
static const TkKafkaWait endless = {ENDLESS_MS, NULL};
static const TkKafkaWait interrupted = {ENDLESS_MS, always};

/* Returns seconds. */
static inline double
now(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (double) t.tv_sec + (double) t.tv_nsec / 1e9;
}

/* Waits for a condition, and gives up after PATIENT_MS.  The caller checks what it expects. */
#define AWAIT(condition) \
	for (double await_end = now() + PATIENT_MS / 1e3; !(condition) && now() < await_end;) \
		usleep(2000)

/*
 * Runs the following statement with a brief TkKafkaWait "wait", and then with twice the time until the condition holds.
 * This is for calls that use up their time, and must have got to a certain point by then.
 */
#define WITH_MORE_TIME_UNTIL(condition) \
	for (TkKafkaWait wait = {BRIEF_MS, NULL}; \
		 wait.timeout_ms == BRIEF_MS || (!(condition) && wait.timeout_ms < PATIENT_MS); wait.timeout_ms *= 2)

#endif							/* TK_WAITS_H */
