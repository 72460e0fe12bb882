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
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

/* PostgreSQL's handler of SIGALRM tells the time, so this must not allocate memory, as fopen() would. */
static long
read_offset(void)
{
	const char *name = getenv("WALL_CLOCK");
	int			saved_errno = errno;
	int			file = name != NULL ? open(name, O_RDONLY | O_CLOEXEC) : -1;
	char		text[32] = "";
	long		offset = 0;

	if (file >= 0)
	{
		if (read(file, text, sizeof(text) - 1) > 0)
			offset = strtol(text, NULL, 10);
		close(file);
	}
	errno = saved_errno;
	return offset;
}

int
gettimeofday(struct timeval *restrict now, void *restrict zone)
{
	struct timespec real;
	Dl_info		caller;
	long		offset = read_offset();

	(void) zone;
	if (dladdr(__builtin_return_address(0), &caller) != 0 && strstr(caller.dli_fname, "librdkafka") != NULL)
		offset = 0;
	clock_gettime(CLOCK_REALTIME, &real);
	now->tv_sec = real.tv_sec + offset;
	now->tv_usec = real.tv_nsec / 1000;
	return 0;
}
