/*
 * kafka_headers.c
 *	  Lists of headers in librdkafka's form, which are used again and again.
 *
 * librdkafka allocates a list in two blocks, and one more for each header.  With the metadata headers, making, reading
 * and freeing these scattered blocks costs several times as much as the rest of a record.  But most records have the
 * same shape as earlier ones: the same names, and values of the same lengths.  So the list of a delivered record is
 * kept, and the values of a later record are written over its values.  librdkafka has no function for that, but it tells
 * where a value is, and it reads the bytes only when it builds a request.  test_kafka_records.c checks the result.
 *
 * A slab has lists of one shape.  They are created in a row, so that they lie side by side in memory, and they are lent
 * in that order.  A slab is used again only when all of its lists are back.  If a producer is destroyed with records,
 * librdkafka frees their lists, so their slabs never become complete and are not touched again.
 */
#include <librdkafka/rdkafka.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "kafka/client/kafka_headers.h"
#include "records/assertion.h"

/* The slabs have lists for a full queue (QUEUE_HEADED), which take 30 MB with the metadata headers.  Slab 0 is none. */
#define SLABS (1u << TK_SLAB_BITS)
#define SLAB_LISTS 512

/* Larger lists aren't kept.  The bytes are those of all names and values. */
#define HEADERS_MAX 10
#define BYTES_MAX 256

#define BUCKETS 31

typedef struct Slab
{
	int			nheaders;
	TkRecordHeader shape[HEADERS_MAX];	/* the names are in "names"; a value only tells whether it is null */
	char		names[BYTES_MAX + HEADERS_MAX];
	int			lent;			/* lists from the first on */
	int			returned;		/* of these; atomic */
	rd_kafka_headers_t *lists[SLAB_LISTS];
	void	   *values[];		/* where librdkafka keeps them; nheaders for each list */
} Slab;

/* For all shapes with the same hash */
typedef struct Bucket
{
	unsigned	slab;			/* the number of the slab that lends lists; 0: none */
	int			misses;			/* records that got no list since it was chosen */
} Bucket;

static Slab *slabs[SLABS];
static Bucket buckets[BUCKETS];

/* librdkafka ends the process if it has no memory, so this can't fail. */
static rd_kafka_headers_t *
create_list(const TkRecordHeader *headers, int n)
{
	rd_kafka_headers_t *list = rd_kafka_headers_new((size_t) n);

	for (int i = 0; i < n; i++)
		(void) rd_kafka_header_add(list, headers[i].name, -1, headers[i].value, (ssize_t) headers[i].len);
	return list;
}

static bool
is_small(const TkRecordHeader *headers, int n)
{
	size_t		bytes = 0;

	for (int i = 0; i < n; i++)
		bytes += strlen(headers[i].name) + headers[i].len;
	return n <= HEADERS_MAX && bytes <= BYTES_MAX;
}

/* Returns NULL if there is no memory. */
static Slab *
create_slab(const TkRecordHeader *headers, int n)
{
	Slab	   *slab = calloc(1, sizeof(Slab) + SLAB_LISTS * (size_t) n * sizeof(void *));
	char	   *name;

	if (slab == NULL)
		return NULL;
	assert(is_small(headers, n));
	slab->nheaders = n;
	name = slab->names;
	for (int i = 0; i < n; i++)
	{
		slab->shape[i].name = name;
		slab->shape[i].value = headers[i].value != NULL ? "" : NULL;
		slab->shape[i].len = headers[i].len;
		name = stpcpy(name, headers[i].name) + 1;
	}
	for (int list = 0; list < SLAB_LISTS; list++)
	{
		slab->lists[list] = create_list(headers, n);
		for (int i = 0; i < n; i++)
		{
			const char *ignored;
			const void *value = NULL;
			size_t		len;

			(void) rd_kafka_header_get_all(slab->lists[list], (size_t) i, &ignored, &value, &len);
			slab->values[list * n + i] = (void *) value;
		}
	}
	return slab;
}

static void
destroy_slab(Slab *slab)
{
	for (int list = 0; list < SLAB_LISTS; list++)
		rd_kafka_headers_destroy(slab->lists[list]);
	free(slab);
}

static inline bool
has_shape(const Slab *slab, const TkRecordHeader *headers, int n)
{
	if (slab->nheaders != n)
		return false;
	for (int i = 0; i < n; i++)
	{
		const TkRecordHeader *shape = &slab->shape[i];

		if (shape->len != headers[i].len || (shape->value == NULL) != (headers[i].value == NULL) ||
			strcmp(shape->name, headers[i].name) != 0)
			return false;
	}
	return true;
}

/* Has the slab all of its lists, and does no bucket use it? */
static bool
is_idle(unsigned number)
{
	if (__atomic_load_n(&slabs[number]->returned, __ATOMIC_ACQUIRE) != slabs[number]->lent)
		return false;
	for (int i = 0; i < BUCKETS; i++)
		if (buckets[i].slab == number)
			return false;
	return true;
}

/* Returns a slab of this shape that has lent nothing; 0 if there is none, and no room for one. */
static unsigned
choose_slab(const TkRecordHeader *headers, int n)
{
	unsigned	unused = 0;
	unsigned	other = 0;

	for (unsigned number = SLABS - 1; number > 0; number--)
	{
		if (slabs[number] == NULL)
			unused = number;
		else if (!is_idle(number))
			continue;
		else if (!has_shape(slabs[number], headers, n))
			other = number;
		else
		{
			slabs[number]->lent = 0;
			__atomic_store_n(&slabs[number]->returned, 0, __ATOMIC_RELAXED);
			return number;
		}
	}
	if (unused == 0 && other != 0)
	{
		destroy_slab(slabs[other]);
		unused = other;
	}
	if (unused != 0)
		slabs[unused] = create_slab(headers, n);
	return slabs[unused] != NULL ? unused : 0;
}

static Bucket *
find_bucket(const TkRecordHeader *headers, int n)
{
	size_t		hash = 0;

	for (int i = 0; i < n; i++)
		hash = hash * 3 + headers[i].len;
	return &buckets[hash % BUCKETS];
}

/*
 * Gives the bucket a slab that can lend a list of this shape, if that is worth it.  A shape gets its first slab only after
 * as many records as a slab has lists.  So records of ever new shapes at most double the work.
 */
static bool
prepare_bucket(Bucket *bucket, const TkRecordHeader *headers, int n)
{
	const Slab *slab = slabs[bucket->slab];

	if (slab != NULL && has_shape(slab, headers, n))
	{
		if (slab->lent < SLAB_LISTS)
			return true;
	}
	else if (++bucket->misses < SLAB_LISTS)
		return false;
	bucket->misses = 0;
	bucket->slab = 0;
	if (is_small(headers, n))
		bucket->slab = choose_slab(headers, n);
	return bucket->slab != 0;
}

rd_kafka_headers_t *
tk_headers_make(const TkRecordHeader *headers, int n, unsigned *slab)
{
	Bucket	   *bucket = find_bucket(headers, n);
	Slab	   *lender;
	void	  **values;

	*slab = prepare_bucket(bucket, headers, n) ? bucket->slab : 0;
	if (*slab == 0)
		return create_list(headers, n);
	lender = slabs[*slab];
	assert(lender->lent < SLAB_LISTS);
	values = &lender->values[(size_t) lender->lent * (size_t) n];
	for (int i = 0; i < n; i++)
	{
		if (headers[i].value != NULL)
			memcpy(values[i], headers[i].value, headers[i].len);

		/* librdkafka's thread has read these lists last, so they aren't in this core's cache. */
		if (lender->lent + 2 < SLAB_LISTS)
			__builtin_prefetch(values[2 * n + i], 1);
	}
	return lender->lists[lender->lent++];
}

void
tk_headers_return(unsigned slab)
{
	assert(slab > 0 && slab < SLABS && slabs[slab] != NULL);
	__atomic_fetch_add(&slabs[slab]->returned, 1, __ATOMIC_RELEASE);
}
