/*
 * failures.c
 *	  Keeps a pipeline "retrying" until it has got past what has failed.
 *
 * A start that succeeds proves little, because the worker may fail again at the same change.  So a worker that fails
 * notes in the registry how far it had read the WAL and the tables.  The registry keeps state, reason and hint until a
 * later worker finds that Kafka has everything up to there.
 *
 * Some failures leave nothing unsent, like that of a heartbeat.  If such a failure repeats itself, it is over only when
 * Kafka has committed a checkpoint, or when the worker has run for some time.
 */
#include "postgres.h"

#include "base/clock.h"
#include "decode/copies.h"
#include "decode/retry.h"
#include "decode/wal_source.h"
#include "pipelines/repair_queue.h"
#include "protocol/append.h"
#include "protocol/control.h"
#include "protocol/pipeline.h"
#include "registry/entries.h"
#include "worker/failures.h"
#include "worker/trouble.h"

/* A worker that has run so long without a failure has no failures to count any more. */
#define SOUND_AFTER_US INT64CONST(10000000)

static int64 running_since_us;
static TkCopied sent_rows;		/* Kafka has the snapshots up to here */
static bool recovering = false; /* the state is "retrying" because of an earlier process */

static bool
is_before(TkCopied a, TkCopied b)
{
	return a.number < b.number || (a.number == b.number && a.block < b.block);
}

static bool
has_sent_all(const TkFailure *failure)
{
	TkPipelineEntry *entry = tk_pipeline->entry;

	return pg_atomic_read_u64(&entry->covered_lsn) >= failure->lsn &&
		(!is_before(sent_rows, failure->rows) || pg_atomic_read_u32(&entry->owes_rows) == 0);
}

/* Returns the end of the rows that the snapshots have read, with the block that is in work. */
static TkCopied
find_read_rows(void)
{
	const TkChangeId *id = tk_error_scope.id;
	TkCopied	rows = tk_current_checkpoint->copied;

	if (id == NULL || id->op != 'r' || tk_is_mended(id) || tk_copies_is_supplying())
		return rows;
	if (id->commit_lsn <= rows.events.last)
		rows.block++;			/* an outbox counts events, and not blocks */
	else
	{
		rows.number = (int64) id->commit_lsn;
		rows.block = TK_BLOCK_OF(id) + 1;
	}
	return rows;
}

void
tk_note_failure(void)
{
	static bool noted = false;
	TkFailure  *failure = &tk_pipeline->entry->failure;

	if (noted)
		return;
	noted = true;
	if (!failure->lasts)
	{
		failure->lsn = InvalidXLogRecPtr;
		memset(&failure->rows, 0, sizeof(failure->rows));
	}
	failure->needs_time = false;

	/* A pipeline that waits for the user is "running" before it has begun to decode. */
	if (!tk_is_running() || !tk_wal_is_open())
		return;

	/* A WAL record that can't be read begins at the reader's position. */
	failure->lsn = Max(failure->lsn, tk_wal_position() + (tk_wal_is_reading() ? 1 : 0));
	if (is_before(failure->rows, find_read_rows()))
		failure->rows = find_read_rows();
	failure->needs_time = tk_pipeline->entry->failures > 0 && has_sent_all(failure);
}

void
tk_await_recovery(void)
{
	running_since_us = tk_now_us();
	sent_rows = tk_current_checkpoint->copied;
	recovering = tk_pipeline->entry->failure.lasts;
	tk_show_running();
	tk_check_recovery(NULL);
}

void
tk_check_recovery(const TkCheckpoint *committed)
{
	TkPipelineEntry *entry = tk_pipeline->entry;
	bool		sound;

	if (committed != NULL)
		sent_rows = committed->copied;
	if (!tk_is_running() || (!recovering && entry->failures == 0))
		return;
	sound = committed != NULL || tk_now_us() - running_since_us > SOUND_AFTER_US;

	/* A session that has asked for another start must not take this one for it. */
	if (recovering && (tk_stop_wanted() || !has_sent_all(&entry->failure) || (entry->failure.needs_time && !sound)))
		return;
	if (recovering)
	{
		recovering = false;
		TK_SET_FIELD(entry->failure.lasts, false);
		tk_show_running();
	}

	/* The latest failures may not be in the log, so it needs their end. */
	if (sound && entry->failures > 0)
	{
		ereport(LOG,
				(errmsg("pipeline \"%s\" runs again, after %d failures in a row", NameStr(entry->name),
						entry->failures)));
		TK_SET_FIELD(entry->failures, 0);
	}
}
