/*
 * test_snapshot_set.c
 *	  Tests which rows the copy of a table sends, by the transactions that wrote
 *	  them.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "protocol/snapshot_set.h"
#include "unit.h"

#define EPOCH (UINT64_C(1) << 32)

static void
the_text_is_that_of_pg_snapshot(void)
{
	uint64_t	streamed[] = {25, 20, 23, 20};
	char	   *text = tk_snapshot_set_text(30, streamed, 4);

	CHECK_STR(text, "20:30:20,23,25");
	free(text);
	text = tk_snapshot_set_text(30, NULL, 0);
	CHECK_STR(text, "30:30:");
	free(text);
}

static void
other_texts_are_refused(void)
{
	static const char *const bad[] = {
		"", "20", "20:30", "0:30:", "30:20:", "20:30:19", "20:30:30", "20:30:23,22", "20:30:23,23", "20:30:23,", "20:30:x",
		"-1:30:", "20:30:21;22"
	};
	TkSnapshotSet set;
	size_t		i;

	for (i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
		if (!CHECK(!tk_snapshot_set_parse(bad[i], &set)))
			printf("\taccepted: %s\n", bad[i]);
}

static void
rows_of_older_transactions_are_copied(void)
{
	TkSnapshotSet set;

	if (!CHECK(tk_snapshot_set_parse("20:30:20,23,25", &set)))
		return;
	CHECK(tk_snapshot_set_has(&set, 19, false, 40));
	CHECK(!tk_snapshot_set_has(&set, 20, false, 40));
	CHECK(tk_snapshot_set_has(&set, 21, false, 40));
	CHECK(!tk_snapshot_set_has(&set, 23, false, 40));
	CHECK(!tk_snapshot_set_has(&set, 25, false, 40));
	CHECK(tk_snapshot_set_has(&set, 29, false, 40));
	CHECK(!tk_snapshot_set_has(&set, 30, false, 40));
	CHECK(!tk_snapshot_set_has(&set, 39, false, 40));

	/* Freezing changes nothing, but for rows of initdb, and those that were frozen before 9.4. */
	CHECK(tk_snapshot_set_has(&set, 21, true, 40));
	CHECK(!tk_snapshot_set_has(&set, 23, true, 40));
	CHECK(!tk_snapshot_set_has(&set, 31, true, 40));
	CHECK(tk_snapshot_set_has(&set, 1, false, 40));
	CHECK(tk_snapshot_set_has(&set, 2, true, 40));
	tk_snapshot_set_free(&set);
}

static void
rows_of_half_an_epoch_ago_are_copied(void)
{
	TkSnapshotSet set;

	if (!CHECK(tk_snapshot_set_parse("3000000000:3000000000:", &set)))
		return;
	CHECK(tk_snapshot_set_has(&set, 100, true, 3000000010));
	CHECK(tk_snapshot_set_has(&set, 852516351, true, 3000000010));
	CHECK(tk_snapshot_set_has(&set, 852516353, true, 3000000010));
	CHECK(!tk_snapshot_set_has(&set, 3000000001, true, 3000000010));
	tk_snapshot_set_free(&set);
}

static void
ids_begin_again_after_an_epoch(void)
{
	TkSnapshotSet set;
	uint64_t	streamed[] = {EPOCH - 5, EPOCH + 4};
	char	   *text = tk_snapshot_set_text(EPOCH + 10, streamed, 2);

	if (!CHECK(tk_snapshot_set_parse(text, &set)))
		return;
	free(text);
	CHECK(tk_snapshot_set_has(&set, UINT32_MAX - 10, false, EPOCH + 20));
	CHECK(!tk_snapshot_set_has(&set, UINT32_MAX - 4, false, EPOCH + 20));
	CHECK(tk_snapshot_set_has(&set, UINT32_MAX, false, EPOCH + 20));
	CHECK(!tk_snapshot_set_has(&set, 4, false, EPOCH + 20));
	CHECK(tk_snapshot_set_has(&set, 5, false, EPOCH + 20));
	CHECK(!tk_snapshot_set_has(&set, 12, false, EPOCH + 20));

	/* A frozen row may be of the epoch before: rather once more than never. */
	CHECK(tk_snapshot_set_has(&set, 12, true, EPOCH + 20));
	CHECK(tk_snapshot_set_has(&set, 4, true, EPOCH + 20));
	tk_snapshot_set_free(&set);
}

static void
a_set_expires(void)
{
	TkSnapshotSet set;

	if (!CHECK(tk_snapshot_set_parse("20:30:20", &set)))
		return;
	CHECK(!tk_snapshot_set_has_expired(&set, 25));
	CHECK(!tk_snapshot_set_has_expired(&set, 30 + (UINT64_C(1) << 30)));
	CHECK(tk_snapshot_set_has_expired(&set, 31 + (UINT64_C(1) << 30)));
	tk_snapshot_set_free(&set);
}

/* Whatever the ids are, the set that is read back has exactly what was not streamed. */
static void
random_sets_are_read_back(void)
{
	int			round;

	for (round = 0; round < 2000; round++)
	{
		uint64_t	xmax = 1000 + (random_u64() % (3 * EPOCH));
		uint64_t	streamed[20];
		uint64_t	copy[20];
		int			n = (int) (random_u32() % 20);
		int			i;
		char	   *text;
		TkSnapshotSet set;

		for (i = 0; i < n; i++)
			copy[i] = streamed[i] = xmax - 1 - random_u32() % 200;
		text = tk_snapshot_set_text(xmax, streamed, n);
		if (!CHECK(text != NULL && tk_snapshot_set_parse(text, &set)))
			return;
		free(text);
		for (i = 0; i < 250; i++)
		{
			uint64_t	id = xmax - 220 + (uint64_t) i;
			bool		expected = id < xmax;
			int			j;

			for (j = 0; j < n; j++)
				expected = expected && copy[j] != id;
			if ((uint32_t) id >= 3 && tk_snapshot_set_has(&set, (uint32_t) id, false, xmax + 100) != expected)
				CHECK_INT(id, -1);
		}
		tk_snapshot_set_free(&set);
	}
	CHECK_INT(round, 2000);
}

static void
check_union(const char *first, const char *second, const char *expected)
{
	TkSnapshotSet sets[2];

	CHECK(tk_snapshot_set_parse(first, &sets[0]) && tk_snapshot_set_parse(second, &sets[1]));
	for (int i = 0; i < 2; i++)
	{
		char	   *text = tk_snapshot_set_unite(&sets[i], &sets[1 - i]);

		CHECK_STR(text, expected);
		free(text);
	}
	tk_snapshot_set_free(&sets[0]);
	tk_snapshot_set_free(&sets[1]);
}

static void
a_union_has_the_transactions_of_both(void)
{
	check_union("20:20:", "30:30:", "30:30:");
	check_union("25:25:", "20:30:20,23,25,28", "25:30:25,28");
	check_union("20:26:20,22,23", "21:30:21,23,27", "23:30:23,27");
	check_union("20:30:20,21", "21:30:21,29", "21:30:21");
}

int
main(void)
{
	(void) unit_seed();
	the_text_is_that_of_pg_snapshot();
	other_texts_are_refused();
	rows_of_older_transactions_are_copied();
	rows_of_half_an_epoch_ago_are_copied();
	ids_begin_again_after_an_epoch();
	a_set_expires();
	a_union_has_the_transactions_of_both();
	random_sets_are_read_back();
	return unit_done();
}
