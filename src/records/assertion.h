/*
 * assertion.h
 *	  assert() for the files that don't include postgres.h.
 *
 * A failed assertion in a worker restarts the whole server, so only the builds for tests have them.
 */
#ifndef TK_ASSERTION_H
#define TK_ASSERTION_H

#if !defined(TK_FAILPOINTS) && !defined(TK_UNIT_TEST) && !defined(NDEBUG)
#define NDEBUG
#endif

#include <assert.h>

#endif							/* TK_ASSERTION_H */
