/*
 * read_rate.c
 *	  Each read moves the time of the next one by what its bytes cost.
 */
#include "postgres.h"

#include <limits.h>

#include "utils/guc.h"

#include "server/runtime/clock.h"
#include "server/runtime/read_rate.h"
#include "server/runtime/registry.h"

int			tk_max_read_rate = 0;

void
tk_read_rate_init(void)
{
	DefineCustomIntVariable("transactional_kafka.max_read_rate",
							"The bytes a second that snapshots, and the copies and comparisons of relays, may read.",
							"0 means no limit.", &tk_max_read_rate, 0, 0, INT_MAX, PGC_SIGHUP, GUC_UNIT_BYTE,
							NULL, NULL, NULL);
}

/* The cost at an earlier rate doesn't count, so that a higher rate takes effect at once. */
long
tk_await_read_rate(void)
{
	if (tk_max_read_rate == 0 || pg_atomic_read_u64(&tk_shared->read_rate) != (uint64) tk_max_read_rate)
		return 0;
	return (long) tk_ms_until((int64) pg_atomic_read_u64(&tk_shared->next_read_us));
}

void
tk_count_read_bytes(int64 bytes, int64 begun_us)
{
	uint64		due;

	if (tk_max_read_rate == 0)
		return;
	if (pg_atomic_exchange_u64(&tk_shared->read_rate, tk_max_read_rate) != (uint64) tk_max_read_rate)
		pg_atomic_write_u64(&tk_shared->next_read_us, 0);
	due = pg_atomic_read_u64(&tk_shared->next_read_us);
	while (!pg_atomic_compare_exchange_u64(&tk_shared->next_read_us, &due,
										   Max((int64) due, begun_us) + bytes * 1000000 / tk_max_read_rate))
		continue;
}
