/*
 * machine_load.c
 *	  How busy the machine's cores are, by Linux's /proc/stat.
 */

#include <stdbool.h>
#include <stdio.h>

#include "server/runtime/clock.h"
#include "server/runtime/machine_load.h"

/* The kernel counts in hundredths of a second, so a shorter time would tell little. */
#define LOOK_US 250000

/* The columns of the first line, which adds up all cores */
enum
{
	USER, NICE, SYSTEM, IDLE, IOWAIT, IRQ, SOFTIRQ, STEAL, COLUMNS
};

typedef struct Ticks
{
	long long	idle;
	long long	all;
} Ticks;

static bool
read_ticks(Ticks *ticks)
{
	FILE	   *file = fopen("/proc/stat", "re");
	long long	t[COLUMNS];
	int			found;

	if (file == NULL)
		return false;
	found = fscanf(file, "cpu %lld %lld %lld %lld %lld %lld %lld %lld", &t[USER], &t[NICE], &t[SYSTEM], &t[IDLE],
				   &t[IOWAIT], &t[IRQ], &t[SOFTIRQ], &t[STEAL]);
	(void) fclose(file);
	if (found != COLUMNS)
		return false;
	ticks->idle = t[IDLE] + t[IOWAIT];
	ticks->all = 0;
	for (int i = 0; i < COLUMNS; i++)
		ticks->all += t[i];
	return true;
}

int
tk_idle_percent(void)
{
	static int64_t looked_us;
	static Ticks before;
	static int	percent;
	int64_t		now_us = tk_now_us();
	Ticks		now;
	int			latest;

	if (looked_us != 0 && now_us - looked_us < LOOK_US)
		return percent;
	looked_us = now_us;
	if (!read_ticks(&now) || now.all == before.all)
		return percent;
	latest = (int) (100 * (now.idle - before.idle) / (now.all - before.all));
	percent = before.all == 0 ? latest : (percent + latest) / 2;
	before = now;
	return percent;
}
