/*
 * kafka_names.c
 *	  Makes librdkafka 2.4 to 2.9 know topics only by their names.
 *
 * If a topic is deleted and created again, it has a new id.  The metadata cache of these versions then keeps a pointer
 * to freed memory (librdkafka's issue 4964), and the crash restarts the server.  Debian 13 has version 2.8.
 *
 * The fault needs ids, and librdkafka gets none from a broker before Kafka 2.8.  So we lower the versions of two
 * requests to those of such a broker.  We lose nothing by that, because kafka_topic_ids.c asks for the ids itself.
 *
 * No property or callback can lower a version.  A short metadata.max.age.ms is no substitute: records then wait for
 * metadata each second, and a broker that hangs keeps entries in the cache.  But librdkafka passes each broker's table
 * of versions to qsort(), so we replace the library's own pointer to that function.  This relies on its source, which
 * won't change any more in these versions.  Handles of other extensions keep their versions.
 *
 * Delete this file when 2.10 is the oldest supported version.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif

#include <link.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <syslog.h>
#include <unistd.h>

#include "kafka/client/kafka_names.h"
#include "kafka/kafka_log.h"

#define CACHE_BROKEN 0x02040000
#define CACHE_FIXED 0x020a0000

/* librdkafka's table has one such row for each request.  Nothing else that it sorts has this size. */
typedef struct ApiVersions
{
	int16_t		request;
	int16_t		oldest;
	int16_t		newest;
} ApiVersions;

/* These are the last versions without topic ids.  librdkafka 2.5 would fetch by id even if it has none. */
static const struct
{
	int16_t		request;
	int16_t		version;
}			without_ids[] = {
	{1, 12},					/* Fetch */
	{3, 9},						/* Metadata */
};

typedef void (*Sorter) (void *base, size_t n, size_t size, int (*compare) (const void *, const void *));

static Sorter real_qsort;
static _Thread_local bool serves_our_handle;

static void
lower_version(ApiVersions *api)
{
	for (size_t i = 0; i < sizeof(without_ids) / sizeof(without_ids[0]); i++)
	{
		int16_t		version = without_ids[i].version;

		if (api->request == without_ids[i].request && api->oldest <= version && version < api->newest)
			api->newest = version;
	}
}

static void
lower_and_sort(void *base, size_t n, size_t size, int (*compare) (const void *, const void *))
{
	if (serves_our_handle && size == sizeof(ApiVersions))
		for (size_t i = 0; i < n; i++)
			lower_version((ApiVersions *) base + i);
	real_qsort(base, n, size, compare);
}

/* This does what librdkafka would do.  The thread that calls it is the one that will read the broker's versions. */
static int
open_socket(int domain, int type, int protocol, void *opaque)
{
	serves_our_handle = true;
	return socket(domain, type | SOCK_CLOEXEC, protocol);
}

/* Returns the segment of this type that contains the address, or NULL. */
static const
ElfW(Phdr) *
find_segment(const struct dl_phdr_info *library, uint32_t type, uintptr_t address)
{
	for (int i = 0; i < library->dlpi_phnum; i++)
	{
		const		ElfW(Phdr) * segment = &library->dlpi_phdr[i];

		if (segment->p_type == type && address - (library->dlpi_addr + segment->p_vaddr) < segment->p_memsz)
			return segment;
	}
	return NULL;
}

/* The dynamic linker has made a page read-only if the page's last byte is in the segment PT_GNU_RELRO. */
static bool
replace_pointer(const struct dl_phdr_info *library, Sorter *pointer)
{
	uintptr_t	size = (uintptr_t) sysconf(_SC_PAGESIZE);
	uintptr_t	page = (uintptr_t) pointer & ~(size - 1);
	bool		read_only = find_segment(library, PT_GNU_RELRO, page + size - 1) != NULL;

	if (read_only && mprotect((void *) page, size, PROT_READ | PROT_WRITE) != 0)
		return false;
	__atomic_store_n(pointer, lower_and_sort, __ATOMIC_SEQ_CST);
	if (read_only)
		(void) mprotect((void *) page, size, PROT_READ);
	return true;
}

/*
 * Replaces the pointers to qsort() in the library's data, if it is librdkafka, and returns their number.  They are all
 * there, because PostgreSQL loads libraries with RTLD_NOW.
 */
static int
replace_in_library(struct dl_phdr_info *library, size_t size, void *address_in_librdkafka)
{
	int			replaced = 0;

	if (find_segment(library, PT_LOAD, (uintptr_t) address_in_librdkafka) == NULL)
		return 0;
	for (int i = 0; i < library->dlpi_phnum; i++)
	{
		const		ElfW(Phdr) * segment = &library->dlpi_phdr[i];
		uintptr_t	start = library->dlpi_addr + segment->p_vaddr;
		Sorter	   *pointer = (Sorter *) ((start + sizeof(Sorter) - 1) & ~(sizeof(Sorter) - 1));

		if (segment->p_type != PT_LOAD || (segment->p_flags & PF_W) == 0)
			continue;
		for (; (uintptr_t) (pointer + 1) <= start + segment->p_filesz; pointer++)
			if (*pointer == real_qsort && replace_pointer(library, pointer))
				replaced++;
	}
	return replaced;
}

static void
replace_qsort(void)
{
	const char *text_in_librdkafka = rd_kafka_err2str(RD_KAFKA_RESP_ERR_NO_ERROR);

	real_qsort = qsort;
	if (dl_iterate_phdr(replace_in_library, (void *) text_in_librdkafka) == 0)
		tk_kafka_add_log(LOG_WARNING, "", "VERSION",
						 "this librdkafka can crash if a topic is deleted and created again: install version 2.10 or later");
}

void
tk_conf_names_only(rd_kafka_conf_t *conf)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	if (rd_kafka_version() < CACHE_BROKEN || rd_kafka_version() >= CACHE_FIXED)
		return;
	pthread_once(&once, replace_qsort);
	rd_kafka_conf_set_socket_cb(conf, open_socket);
}
