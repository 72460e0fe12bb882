/*
 * wall_clock.c
 *	  Loaded before the C library (LD_PRELOAD): gettimeofday(), by which PostgreSQL
 *	  tells the time, is off by as many seconds as the file says that WALL_CLOCK
 *	  names.  Monotonic clocks are left alone, as they are when somebody sets the
 *	  clock.  So is librdkafka, which compares this time with that of the C
 *	  library's waits, whose clock is the real one.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <time.h>

int
gettimeofday(struct timeval *restrict now, void *restrict zone)
{
	const char *name = getenv("WALL_CLOCK");
	FILE	   *file = name != NULL ? fopen(name, "r") : NULL;
	struct timespec real;
	Dl_info		caller;
	long		offset = 0;

	(void) zone;
	if (file != NULL)
	{
		if (fscanf(file, "%ld", &offset) != 1)
			offset = 0;
		fclose(file);
	}
	if (dladdr(__builtin_return_address(0), &caller) != 0 && strstr(caller.dli_fname, "librdkafka") != NULL)
		offset = 0;
	clock_gettime(CLOCK_REALTIME, &real);
	now->tv_sec = real.tv_sec + offset;
	now->tv_usec = real.tv_nsec / 1000;
	return 0;
}
