/*
 * unit.h
 *	  Assertions for tests of the pure C parts.
 *
 * A failed check prints its place and the difference, and the test continues.
 * main() returns unit_done(), which prints the line "N passed, N failed".
 *
 * These are numbers of cases.  A case is a place in the source that asserts something.  It counts once, however often a
 * loop comes by, and it has failed if any turn has.
 */
#ifndef TK_UNIT_H
#define TK_UNIT_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Random numbers (xorshift64).  A test that uses them calls unit_seed() first. */
static uint64_t random_state;

static inline int64_t
unit_setting(const char *variable, int64_t otherwise)
{
	const char *value = getenv(variable);

	return value != NULL && *value != '\0' ? strtoll(value, NULL, 10) : otherwise;
}

/* Seeds the random numbers by TK_SEED, or else by the seed of the whole test run.  Prints the seed and returns it. */
static inline int64_t
unit_seed(void)
{
	int64_t		seed = unit_setting("TK_SEED", unit_setting("TK_RUN_SEED", 1));

	/* A sanitizer ends the program without a flush. */
	printf("# seed %lld\n", (long long) seed);
	(void) fflush(stdout);

	/* The state must not be 0, and a small one would begin with small numbers. */
	random_state = ((uint64_t) seed * 2 + 1) * UINT64_C(0x9E3779B97F4A7C15);
	return seed;
}

/* Tells whether this is "make check-all". */
static inline bool
unit_runs_all(void)
{
	static int	all = -1;

	if (all < 0)
		all = unit_setting("TK_ALL", 0) != 0;
	return all;
}

/* Returns the size of a random test: all rounds in "make check-all", and otherwise a twentieth. */
static inline int
unit_rounds(int all)
{
	return unit_runs_all() ? all : all / 20;
}

static inline uint64_t
random_u64(void)
{
	random_state ^= random_state << 13;
	random_state ^= random_state >> 7;
	random_state ^= random_state << 17;
	return random_state;
}

static inline uint32_t
random_u32(void)
{
	return (uint32_t) (random_u64() >> 32);
}

#define UNIT_CASES_MAX 4096

typedef struct UnitCase
{
	const char *file;			/* NULL: the entry is free */
	int			line;
	bool		failed;
} UnitCase;

static int	unit_cases;
static int	unit_failed;

/* Returns the case at this place, which is counted at the first call. */
static inline UnitCase *
unit_find_case(const char *file, int line)
{
	static UnitCase cases[UNIT_CASES_MAX];

	for (int i = 0; i < UNIT_CASES_MAX; i++)
	{
		UnitCase   *entry = &cases[(line + i) % UNIT_CASES_MAX];

		if (entry->file == NULL)
		{
			entry->file = file;
			entry->line = line;
			unit_cases++;
		}
		if (entry->line == line && (entry->file == file || strcmp(entry->file, file) == 0))
			return entry;
	}
	printf("%s:%d: more cases than UNIT_CASES_MAX\n", file, line);
	exit(1);
}

static inline bool
unit_check(bool ok, const char *file, int line, const char *what)
{
	UnitCase   *entry = unit_find_case(file, line);

	if (!ok)
	{
		unit_failed += !entry->failed;
		entry->failed = true;
		printf("%s:%d: %s\n", file, line, what);
	}
	return ok;
}

static inline bool
unit_check_int(long long actual, long long expected, const char *file, int line, const char *what)
{
	if (!unit_check(actual == expected, file, line, what))
		printf("\texpected: %lld\n\tactual:   %lld\n", expected, actual);
	return actual == expected;
}

/* NULL is equal to NULL only.  It stands for Kafka's null, or for "no problem found". */
static inline bool
unit_check_bytes(const char *actual, size_t actual_len, const char *expected, size_t expected_len,
				 const char *file, int line, const char *what)
{
	bool		ok;

	if (actual == NULL || expected == NULL)
		ok = actual == expected;
	else
		ok = actual_len == expected_len && (actual_len == 0 || memcmp(actual, expected, actual_len) == 0);

	if (!unit_check(ok, file, line, what))
		printf("\texpected: %.*s\n\tactual:   %.*s\n",
			   expected ? (int) expected_len : 6, expected ? expected : "(null)",
			   actual ? (int) actual_len : 6, actual ? actual : "(null)");
	return ok;
}

static inline bool
unit_check_str(const char *actual, const char *expected, const char *file, int line, const char *what)
{
	return unit_check_bytes(actual, actual != NULL ? strlen(actual) : 0,
							expected, expected != NULL ? strlen(expected) : 0, file, line, what);
}

static inline int
unit_done(void)
{
	printf("%d passed, %d failed\n", unit_cases - unit_failed, unit_failed);
	return unit_failed > 0;
}

#define CHECK(condition) \
	unit_check((condition), __FILE__, __LINE__, #condition)
#define CHECK_INT(actual, expected) \
	unit_check_int((actual), (expected), __FILE__, __LINE__, #actual)
#define CHECK_BYTES(actual, len, expected, expected_len) \
	unit_check_bytes((actual), (len), (expected), (expected_len), __FILE__, __LINE__, #actual)

#define CHECK_STR(actual, expected) \
	unit_check_str((actual), (expected), __FILE__, __LINE__, #actual)

#endif							/* TK_UNIT_H */
