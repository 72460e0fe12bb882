/*
 * event_sort.c
 *	  Sorts the ranks of an outbox's existing events.
 *
 * PostgreSQL's tuplesort ends with its transaction, and merges in one long call.  This sort lasts for many chunks, and
 * no call takes more than some milliseconds, so the stream goes on meanwhile.
 *
 * The ranks gather in an array.  Whenever that is full, it is sorted and appended to a temporary file as a "run".  At the
 * end each run gets a share of the array as its buffer, and a heap of the runs gives the lowest rank.  So the memory is
 * the array's 1.5 MB, and less than 100 bytes for each run of 65,536 ranks.
 */
#include "postgres.h"

#include "lib/binaryheap.h"
#include "storage/fd.h"
#include "utils/wait_event.h"

#include "snapshot/event_sort.h"

/* In a build for tests a few thousand events have several runs. */
#ifdef TK_FAILPOINTS
#define RUN_RANKS 256
#else
#define RUN_RANKS 65536
#endif

typedef struct Run
{
	TkEventRank *buffer;
	int			next;			/* the buffer has the ranks from here ... */
	int			filled;			/* ... up to here */
	int64		unread;			/* the file has the others, from this index ... */
	int64		end;			/* ... up to this one */
} Run;

struct TkEventSort
{
	MemoryContext context;
	TkEventRank *ranks;
	int			gathered;		/* so many of them are in no run yet */
	File		file;			/* valid if anything is written */
	int64		written;
	int			share;			/* the size of a run's buffer */
	binaryheap *runs;			/* of Run; those that have ranks left */
};

#define ST_SORT sort_ranks
#define ST_ELEMENT_TYPE TkEventRank
#define ST_COMPARE(a, b) tk_compare_event_ranks(a, b)
#define ST_SCOPE static
#define ST_DEFINE
#include "lib/sort_template.h"

/* Returns the lowest rank that the run has left. */
static const TkEventRank *
peek_run(Datum run)
{
	const Run  *its = (const Run *) DatumGetPointer(run);

	return &its->buffer[its->next];
}

/* Compares two runs so that the one with the lowest rank is at the top of the heap. */
static int
compare_runs(Datum a, Datum b, void *arg)
{
	return tk_compare_event_ranks(peek_run(b), peek_run(a));
}

TkEventSort *
tk_begin_event_sort(MemoryContext context)
{
	TkEventSort *sort = MemoryContextAllocZero(context, sizeof(TkEventSort));

	sort->context = context;
	sort->ranks = MemoryContextAlloc(context, RUN_RANKS * sizeof(TkEventRank));
	return sort;
}

void
tk_end_event_sort(TkEventSort *sort)
{
	if (sort->written > 0)
		FileClose(sort->file);
}

/* Sorts the gathered ranks, and appends them to the file. */
static void
write_run(TkEventSort *sort)
{
	int			size = sort->gathered * (int) sizeof(TkEventRank);

	sort_ranks(sort->ranks, sort->gathered);
	if (sort->written == 0)
		sort->file = OpenTemporaryFile(true);
	if (FileWrite(sort->file, (char *) sort->ranks, size, sort->written * (off_t) sizeof(TkEventRank),
				  WAIT_EVENT_BUFFILE_WRITE) != size)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not write to file \"%s\": %m", FilePathName(sort->file))));
	sort->written += sort->gathered;
	sort->gathered = 0;
}

void
tk_add_to_event_sort(TkEventSort *sort, const TkEventRank *rank)
{
	if (sort->gathered == RUN_RANKS)
		write_run(sort);
	sort->ranks[sort->gathered++] = *rank;
}

/* Reads the run's next ranks into its buffer.  Returns false at the run's end. */
static bool
fill_buffer(const TkEventSort *sort, Run *run)
{
	int			count = (int) Min(run->end - run->unread, sort->share);
	int			size = count * (int) sizeof(TkEventRank);

	if (count > 0 && FileRead(sort->file, (char *) run->buffer, size, run->unread * (off_t) sizeof(TkEventRank),
							  WAIT_EVENT_BUFFILE_READ) != size)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not read file \"%s\": %m", FilePathName(sort->file))));
	run->unread += count;
	run->next = 0;
	run->filled = count;
	return count > 0;
}

/* Ranks that fit into the array need no file.  They are one run, whose buffer has them all. */
int64
tk_finish_event_sort(TkEventSort *sort)
{
	MemoryContext caller = MemoryContextSwitchTo(sort->context);
	int64		total = sort->written + sort->gathered;
	int			n = (int) ((total + RUN_RANKS - 1) / RUN_RANKS);
	Run		   *runs = palloc0(n * sizeof(Run));

	sort->runs = binaryheap_allocate(n, compare_runs, NULL);
	MemoryContextSwitchTo(caller);
	if (n > 1)
		write_run(sort);
	else
		sort_ranks(sort->ranks, sort->gathered);
	if (n > RUN_RANKS)
		sort->ranks = repalloc(sort->ranks, n * sizeof(TkEventRank));
	sort->share = Max(RUN_RANKS / Max(n, 1), 1);
	for (int i = 0; i < n; i++)
	{
		Run			run = {sort->ranks + (Size) i * sort->share, 0, sort->gathered, (int64) i * RUN_RANKS, 0};

		run.end = Min(run.unread + RUN_RANKS, sort->written);
		runs[i] = run;
		if (n > 1)
			(void) fill_buffer(sort, &runs[i]);
		binaryheap_add(sort->runs, PointerGetDatum(&runs[i]));
	}
	return total;
}

const TkEventRank *
tk_peek_event_sort(TkEventSort *sort)
{
	return binaryheap_empty(sort->runs) ? NULL : peek_run(binaryheap_first(sort->runs));
}

void
tk_advance_event_sort(TkEventSort *sort)
{
	Run		   *run = (Run *) DatumGetPointer(binaryheap_first(sort->runs));

	if (++run->next < run->filled || fill_buffer(sort, run))
		binaryheap_replace_first(sort->runs, PointerGetDatum(run));
	else
		(void) binaryheap_remove_first(sort->runs);
}
