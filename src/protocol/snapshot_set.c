/*
 * snapshot_set.c
 *	  Which rows of a table the copy sends: see snapshot_set.h.
 *
 * A row has the lower 32 bits of the id of the transaction that wrote it, also
 * after it was frozen.  They are compared with the set's by their distance to it,
 * as PostgreSQL does.  That is unambiguous for a row that is not frozen, because
 * PostgreSQL freezes rows before their ids could be met again.  A frozen row may
 * be older by whole epochs, and look like a young one.  Such a row is sent: it
 * then comes once more than it should, but none is ever missing.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "protocol/snapshot_set.h"

/* Ids below this one are special: the rows of initdb, and rows that were frozen before 9.4 */
#define FIRST_NORMAL_XID 3

/* The longest distance; half of what could be told apart. */
#define DISTANCE_MAX (UINT64_C(1) << 30)

int
tk_compare_ids(const void *a, const void *b)
{
	uint64_t	first = *(const uint64_t *) a;
	uint64_t	second = *(const uint64_t *) b;

	return first < second ? -1 : first > second;
}

char *
tk_snapshot_set_text(uint64_t xmax, uint64_t *streamed, int nstreamed)
{
	size_t		size = 21 * ((size_t) nstreamed + 2) + 1;
	char	   *text = malloc(size);
	size_t		len;
	const char *separator = "";
	int			i;

	if (text == NULL)
		return NULL;
	if (nstreamed > 0)
		qsort(streamed, (size_t) nstreamed, sizeof(uint64_t), tk_compare_ids);
	len = (size_t) snprintf(text, size, "%" PRIu64 ":%" PRIu64 ":", nstreamed > 0 ? streamed[0] : xmax, xmax);
	for (i = 0; i < nstreamed; i++)
	{
		if (i > 0 && streamed[i] == streamed[i - 1])
			continue;
		len += (size_t) snprintf(text + len, size - len, "%s%" PRIu64, separator, streamed[i]);
		separator = ",";
	}
	return text;
}

/* Reads a number and moves behind it.  0: there is none. */
static uint64_t
read_id(const char **text)
{
	char	   *end;
	uint64_t	id;

	if (**text < '0' || **text > '9')
		return 0;
	id = strtoull(*text, &end, 10);
	*text = end;
	return id;
}

bool
tk_snapshot_set_parse(const char *text, TkSnapshotSet *set)
{
	const char *c;
	size_t		capacity = 1;

	memset(set, 0, sizeof(*set));
	for (c = text; *c != '\0'; c++)
		capacity += *c == ',';
	set->xmin = read_id(&text);
	if (set->xmin == 0 || *text++ != ':')
		return false;
	set->xmax = read_id(&text);
	if (set->xmax < set->xmin || *text++ != ':')
		return false;
	set->streamed = malloc(capacity * sizeof(uint64_t));
	if (set->streamed == NULL)
		return false;
	while (*text != '\0')
	{
		uint64_t	id = read_id(&text);

		if (id < set->xmin || id >= set->xmax ||
			(set->nstreamed > 0 && id <= set->streamed[set->nstreamed - 1]) ||
			(*text != '\0' && (*text++ != ',' || *text == '\0')))
		{
			tk_snapshot_set_free(set);
			return false;
		}
		set->streamed[set->nstreamed++] = id;
	}
	return true;
}

void
tk_snapshot_set_free(TkSnapshotSet *set)
{
	free(set->streamed);
	memset(set, 0, sizeof(*set));
}

static bool
has_id(const TkSnapshotSet *set, uint64_t id)
{
	return id < set->xmin || (id < set->xmax && (set->nstreamed == 0 ||
												 bsearch(&id, set->streamed, (size_t) set->nstreamed,
														 sizeof(uint64_t), tk_compare_ids) == NULL));
}

char *
tk_snapshot_set_unite(const TkSnapshotSet *a, const TkSnapshotSet *b)
{
	const TkSnapshotSet *newer = a->xmax > b->xmax ? a : b;
	const TkSnapshotSet *older = newer == a ? b : a;
	uint64_t   *streamed = malloc(((size_t) newer->nstreamed + 1) * sizeof(uint64_t));
	int			n = 0;
	char	   *text;

	if (streamed == NULL)
		return NULL;
	for (int i = 0; i < newer->nstreamed; i++)
	{
		if (!has_id(older, newer->streamed[i]))
			streamed[n++] = newer->streamed[i];
	}
	text = tk_snapshot_set_text(newer->xmax, streamed, n);
	free(streamed);
	return text;
}

bool
tk_snapshot_set_has(const TkSnapshotSet *set, uint32_t xid, bool frozen, uint64_t next)
{
	int32_t		distance = (int32_t) (xid - (uint32_t) set->xmax);
	uint64_t	id;

	if (xid < FIRST_NORMAL_XID || (distance < 0 && (uint64_t) -(int64_t) distance > set->xmax))
		return true;
	id = set->xmax + (uint64_t) (int64_t) distance;
	if (has_id(set, id))
		return true;

	/* No id is above the next one: the row is so old that its distance has wrapped around. */
	return id >= next || (frozen && next > UINT32_MAX);
}

bool
tk_snapshot_set_has_expired(const TkSnapshotSet *set, uint64_t next)
{
	return next > set->xmax && next - set->xmax > DISTANCE_MAX;
}
