/*
 * wal_room.c
 *	  Decides when a pipeline must give way, because its slot is about to fill the WAL's disk or to be invalidated.
 *
 * The launcher compares each slot with two limits, and each gives a "goal": the position before which the slot should
 * keep no WAL.
 *
 *	  the disk                The goal is the same for all pipelines.  It is never after the WAL that the server keeps
 *	                          anyway, as for a repack's slot or a failing archive, because giving that up frees nothing.
 *	  max_slot_wal_keep_size  Each slot has its own goal, because it is invalidated whatever the others keep.
 *
 * A pipeline whose slot begins before its goal gets a shedder in place of its worker (worker/shedder.c).  The shedder
 * first finds out how far it could move the slot, and offers that "reach".  For the disk it then moves no further than
 * all other pipelines have offered.  So of two pipelines that keep the same WAL, neither loses changes if the other
 * one can't give way.
 *
 * A pipeline that may be about to send its WAL gets a "respite" first.  That is one that has just committed a
 * checkpoint, or whose WAL other pipelines have kept until just now, as when Kafka is back.  The respite ends early if
 * the room shrinks.
 */
#include "postgres.h"

#include <signal.h>
#include <sys/statvfs.h>

#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "miscadmin.h"
#include "postmaster/bgwriter.h"
#include "replication/slot.h"
#include "storage/fd.h"
#include "utils/memutils.h"

#include "base/failpoint.h"
#include "base/pg_compat.h"
#include "base/process.h"
#include "registry/wal_room.h"
#include "slots/slot.h"

#define MEGABYTE INT64CONST(1048576)
#define NO_LIMIT PG_INT64_MAX

/* The launcher looks again before a server that writes so many bytes in a millisecond has used up the room. */
#define FASTEST_WAL (512 * 1024)
#define SHORTEST_LOOK_MS 200
#define LONGEST_LOOK_MS TK_PAUSE(10000)

/* The pauses after a shedder: if it has met no obstacle, if it has, and if a worker would have to end for the next */
#define SHED_AGAIN_MS 1000
#define HINDERED_MS TK_PAUSE(10000)
#define HINDERED_WORKER_MS 60000

/* How long a respite lasts after a checkpoint, and after others have kept the WAL.  The latter outlasts a back-off. */
#define SENDING_RESPITE_MS TK_PAUSE(30000)
#define HELD_RESPITE_MS 45000

/* A lower max_slot_wal_keep_size leaves no time to give way, because slots move by whole segments. */
#define LEAST_KEPT_SEGMENTS 3

/* The oldest WAL that the server keeps for other reasons than the slots of pipelines */
typedef struct Hold
{
	XLogRecPtr	start;
	const char *holder;			/* for the log; NULL: nothing keeps any WAL */
} Hold;

/* What the launcher has measured of the disk */
typedef struct Disk
{
	int64		room;			/* bytes until the reserve begins; negative within it */
	int64		reserve;
	XLogRecPtr	goal;			/* Invalid: there is room enough */
	XLogRecPtr	needed;			/* the goal if nothing else kept any WAL */
	const char *holder;			/* what keeps the WAL between these two; NULL: they are equal */
} Disk;

/* What the launcher remembers of a pipeline, to decide on its respite */
typedef struct Respite
{
	uint64		checkpoint_id;	/* at the last look */
	int64		reserve;		/* likewise, of the limit that left the least room */
	int64		until_us;
	int64		least_bytes;	/* it ends when TkWalRoom.bytes falls to this */
	bool		lasts;
} Respite;

/* Which of the pipelines that have yet to make their offer count as giving way */
typedef enum Hope
{
	HOPE_NONE,
	HOPE_NOW,					/* those without a respite */
	HOPE_LATER					/* all */
} Hope;

/* Only for the launcher */
static Respite *
get_respite(const TkPipelineEntry *entry)
{
	static Respite *respites = NULL;

	if (respites == NULL)
		respites = MemoryContextAllocZero(TopMemoryContext, tk_shared->nentries * sizeof(Respite));
	return &respites[tk_entry_index(entry)];
}

XLogRecPtr
tk_segment_start(XLogRecPtr position)
{
	return position - position % wal_segment_size;
}

static XLogRecPtr
go_back(XLogRecPtr position, int64 bytes)
{
	return position > (uint64) bytes ? tk_segment_start(position - bytes) : InvalidXLogRecPtr;
}

/* The server must be able to write this much while a shedder reads the WAL, and a checkpoint then removes it. */
static int64
choose_reserve(int64 most)
{
	return Min(Max(2 * max_wal_size_mb * MEGABYTE, 4 * (int64) wal_segment_size), most);
}

/* Finds the segments whose files are in a directory with this suffix.  Both results are unchanged if there is none. */
static void
span_segments(const char *path, const char *suffix, XLogRecPtr *first, XLogRecPtr *end)
{
	DIR		   *directory = AllocateDir(path);
	const struct dirent *file;

	while ((file = ReadDirExtended(directory, path, LOG)) != NULL)
	{
		TimeLineID	timeline;
		XLogSegNo	segment;

		if (strspn(file->d_name, "0123456789ABCDEF") != XLOG_FNAME_LEN ||
			strcmp(file->d_name + XLOG_FNAME_LEN, suffix) != 0)
			continue;
		XLogFromFileName(file->d_name, &timeline, &segment, wal_segment_size);
		*first = Min(*first, segment * wal_segment_size);
		*end = Max(*end, (segment + 1) * wal_segment_size);
	}
	FreeDir(directory);
}

static XLogRecPtr
find_slot_start(const TkPipelineEntry *entry)
{
	char		name[NAMEDATALEN];

	snprintf(name, sizeof(name), "tk_%u_%d", entry->database, entry->pipeline_id);
	return tk_slot_keeps(name);
}

/* Notes that something keeps the WAL from this position on, unless that is invalid. */
static void
add_hold(Hold *hold, XLogRecPtr start, const char *holder)
{
	if (XLogRecPtrIsInvalid(start) || tk_segment_start(start) >= hold->start)
		return;
	hold->start = tk_segment_start(start);
	hold->holder = holder;
}

/* Finds what else keeps WAL.  These are the holders that KeepLogSeg() and RemoveOldXlogFiles() respect. */
static Hold
find_foreign_hold(XLogRecPtr end)
{
	Hold		hold = {go_back(end, wal_keep_size_mb * MEGABYTE), wal_keep_size_mb > 0 ? "wal_keep_size" : NULL};
	XLogRecPtr	unarchived = end;
	XLogRecPtr	ignored = InvalidXLogRecPtr;

	if (RecoveryInProgress() ? XLogArchivingAlways() : XLogArchivingActive())
		span_segments(XLOGDIR "/archive_status", ".ready", &unarchived, &ignored);
	add_hold(&hold, unarchived, "the archiver");
	add_hold(&hold, tk_find_unsummarized_wal(), "the WAL summarizer");
	LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
	for (int i = 0; i < TK_ALL_SLOTS; i++)
	{
		ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];
		ReplicationSlotPersistentData data;
		bool		is_ours = false;

		SpinLockAcquire(&slot->mutex);
		data = slot->data;
		SpinLockRelease(&slot->mutex);
		if (!slot->in_use || tk_slot_is_invalidated(&data))
			continue;
		tk_foreach_entry(entry, data.database)
			is_ours |= strcmp(NameStr(data.name), tk_slot_name(entry->database, entry->pipeline_id)) == 0;
		if (!is_ours)
			add_hold(&hold, data.restart_lsn, psprintf("replication slot \"%s\"", NameStr(data.name)));
	}
	LWLockRelease(ReplicationSlotControlLock);
	return hold;
}

/*
 * Files that the server has recycled for later WAL count as free.  The goal is counted from the oldest file, so it
 * stays the same until a checkpoint has removed what the slots have given up.
 */
static Disk
measure_disk(XLogRecPtr end)
{
	Disk		disk = {.room = NO_LIMIT};
	struct statvfs space;
	XLogRecPtr	first = tk_segment_start(end);
	XLogRecPtr	last = end;
	int64		reserve;
	Hold		hold;

	/* Some file systems don't tell their size. */
	if (statvfs(XLOGDIR, &space) != 0 || space.f_blocks == 0)
		return disk;
	reserve = choose_reserve((int64) ((uint64) space.f_blocks * space.f_frsize / 3));
	disk.reserve = reserve;
	disk.room = (int64) ((uint64) space.f_bavail * space.f_frsize) - reserve;
	if (disk.room > reserve)
		return disk;
	span_segments(XLOGDIR, "", &first, &last);
	disk.room += (int64) (last - end);
	if (disk.room >= 0)
		return disk;

	/*
	 * The server recycles the newest WAL instead of removing it, and a pipeline that keeps up may lag by that
	 * much.
	 */
	disk.needed = tk_segment_start(first - disk.room + reserve / 4) + wal_segment_size;
	disk.needed = Min(disk.needed, go_back(end, reserve / 2));
	hold = find_foreign_hold(end);
	disk.goal = Min(disk.needed, hold.start);
	disk.holder = hold.start < disk.needed ? hold.holder : NULL;
	return disk;
}

/* Returns the room under max_slot_wal_keep_size for a slot that begins at "start", and sets *goal if there is none. */
static int64
measure_limit(XLogRecPtr start, XLogRecPtr end, XLogRecPtr *goal, int64 *its_reserve)
{
	int64		limit = (int64) tk_segment_start(Max(max_slot_wal_keep_size_mb, wal_keep_size_mb) * MEGABYTE);
	int64		reserve = choose_reserve(limit / 4);
	int64		room = limit - reserve - (int64) (end - tk_segment_start(start));

	*goal = InvalidXLogRecPtr;
	*its_reserve = reserve;
	if (max_slot_wal_keep_size_mb < 0 || limit < LEAST_KEPT_SEGMENTS * (int64) wal_segment_size)
		return NO_LIMIT;
	if (room < 0)
		*goal = go_back(end, limit - reserve - reserve / 2);
	return room;
}

/* Could a shedder move the slot to the goal?  A worker that has sent the WAL up to there moves the slot itself. */
static bool
may_reach(TkPipelineEntry *entry, XLogRecPtr goal)
{
	XLogRecPtr	sent = Max(pg_atomic_read_u64(&entry->covered_lsn), pg_atomic_read_u64(&entry->confirmed_lsn));

	if (RecoveryInProgress())
		return !entry->wanted && !tk_server_copies_slots();
	return entry->pid == 0 || (entry->slot_ready && sent < goal);
}

/* After an obstacle, a worker that sends is the best way to free the WAL. */
static bool
is_shedder_due(const TkPipelineEntry *entry, int64 now)
{
	const TkWalRoom *room = &entry->wal_room;
	int64		pause_ms = room->obstacle[0] == '\0' ? SHED_AGAIN_MS : entry->pid == 0 ? HINDERED_MS : HINDERED_WORKER_MS;

	if (entry->pid == 0 && entry->launched_us != 0)
		return false;
	if (room->obstacle[0] != '\0' && entry->pid != 0 && entry->state == TK_STATE_RUNNING)
		return false;
	return now >= room->shed_us + pause_ms * 1000;
}

/* Returns the part of the disk's goal that the other pipelines leave free.  The caller holds the lock. */
static XLogRecPtr
limit_by_others(const TkPipelineEntry *own, XLogRecPtr goal, Hope hope)
{
	XLogRecPtr	limit = goal;

	tk_foreach_entry(entry, InvalidOid)
	{
		const TkWalRoom *room = &entry->wal_room;
		bool		hopeful = hope == HOPE_LATER || (hope == HOPE_NOW && !get_respite(entry)->lasts);

		if (entry != own && !XLogRecPtrIsInvalid(room->start) &&
			!(hopeful && room->obstacle[0] == '\0' && may_reach(entry, goal)))
			limit = Min(limit, tk_segment_start(Max(room->start, room->reach)));
	}
	return limit;
}

/* Returns the reserve of the limit that leaves the least room.  The caller holds the lock. */
static int64
measure_entry(TkPipelineEntry *entry, const Disk *disk, XLogRecPtr end)
{
	TkWalRoom  *room = &entry->wal_room;
	int64		bytes;
	int64		reserve;

	room->start = entry->gone ? InvalidXLogRecPtr : find_slot_start(entry);
	room->start = Min(room->start, end);
	room->disk_goal = disk->goal;
	bytes = measure_limit(room->start, end, &room->limit_goal, &reserve);
	room->bytes = Min(bytes, disk->room);
	room->is_measured = !XLogRecPtrIsInvalid(room->start) && room->bytes != NO_LIMIT;

	/* An offer ends with the shortage, and with a new definition. */
	if (!room->is_measured || room->start >= Max(room->disk_goal, room->limit_goal) ||
		room->generation != entry->generation)
	{
		room->reach = InvalidXLogRecPtr;
		room->obstacle[0] = '\0';
	}
	room->generation = entry->generation;
	return bytes < disk->room ? reserve : disk->reserve;
}

/*
 * A respite may use a quarter of the reserve that was left when the pipeline's turn came, and never the reserve's last
 * quarter.  The caller holds the lock.
 */
static void
judge_respite(TkPipelineEntry *entry, int64 now)
{
	const TkWalRoom *room = &entry->wal_room;
	Respite    *respite = get_respite(entry);
	uint64		checkpoint_id = pg_atomic_read_u64(&entry->checkpoint_id);
	XLogRecPtr	goal = limit_by_others(entry, room->disk_goal, HOPE_LATER);

	if (checkpoint_id > respite->checkpoint_id)
		respite->until_us = Max(respite->until_us, now + SENDING_RESPITE_MS * INT64CONST(1000));
	respite->checkpoint_id = checkpoint_id;
	if (!room->is_measured || room->start >= Max(goal, room->limit_goal))
	{
		int64		left = respite->reserve + Min(room->bytes, 0);

		respite->least_bytes = Max(left - left / 4, respite->reserve / 4) - respite->reserve;
		if (room->is_measured && room->start < room->disk_goal)
			respite->until_us = now + HELD_RESPITE_MS * INT64CONST(1000);
	}
	respite->lasts = entry->wanted && !tk_state_is_sticky(entry->state) && now < respite->until_us &&
		room->bytes > respite->least_bytes;
}

/* Returns the worker that must end first, or 0.  The caller holds the lock. */
static pid_t
order_shedder(TkPipelineEntry *entry, int64 now)
{
	TkWalRoom  *room = &entry->wal_room;
	XLogRecPtr	goal = limit_by_others(entry, room->disk_goal, HOPE_NOW);
	bool		was_ordered = room->is_ordered;

	goal = Max(goal, room->limit_goal);
	room->is_ordered = room->is_measured && room->start < goal &&
		(was_ordered || (!get_respite(entry)->lasts && may_reach(entry, goal) && is_shedder_due(entry, now)));
	return room->is_ordered && !was_ordered ? entry->pid : 0;
}

/* Warns once, when the slot has used half of its room.  A slot with a few segments isn't what fills a disk. */
static void
warn_early(TkPipelineEntry *entry, XLogRecPtr end)
{
	TkWalRoom  *room = &entry->wal_room;
	int64		kept = room->is_measured ? (int64) (end - room->start) : 0;

	if (!room->is_measured || kept < room->bytes / 2)
		room->was_warned = false;
	if (room->was_warned || kept < room->bytes || kept < LEAST_KEPT_SEGMENTS * (int64) wal_segment_size)
		return;
	room->was_warned = true;
	ereport(WARNING,
			(errcode(ERRCODE_DISK_FULL),
			 errmsg("the WAL of pipeline \"%s\" has room for another " INT64_FORMAT " MB", NameStr(entry->name),
					Max(room->bytes, 0) / MEGABYTE),
			 errdetail("Its slot keeps " INT64_FORMAT " MB. When the room is used up, the pipeline passes over its "
					   "oldest changes, if an automatic repair can restore their rows.", kept / MEGABYTE),
			 errhint("Follow the hint in the view kafka.server_pipelines. To gain time, enlarge the disk of pg_wal, "
					 "or raise max_slot_wal_keep_size if it is set.")));
}

/* Names what fills the disk, if a pipeline would otherwise give way.  The same holder is named once for a shortage. */
static void
warn_of_holder(const Disk *disk)
{
	static char named[2 * NAMEDATALEN];
	bool		is_spared = false;

	if (disk->room >= 0)
		named[0] = '\0';
	tk_foreach_entry(entry, InvalidOid)
		is_spared |= entry->wal_room.is_measured && entry->wal_room.start < disk->needed;
	if (disk->holder == NULL || !is_spared || strcmp(named, disk->holder) == 0)
		return;
	strlcpy(named, disk->holder, sizeof(named));
	ereport(WARNING,
			(errcode(ERRCODE_DISK_FULL),
			 errmsg("the disk of pg_wal is nearly full, and %s keeps the same WAL as a pipeline", disk->holder),
			 errdetail("No pipeline gives up that WAL, because the server would not remove it."),
			 errhint("Let that holder release its WAL, or enlarge the disk.")));
}

/* Returns the least room of any pipeline. */
static int64
look_at_entries(int64 now)
{
	XLogRecPtr	end = tk_flush_position(NULL);
	Disk		disk = measure_disk(end);
	int64		least = NO_LIMIT;

	LWLockAcquire(tk_shared->lock, LW_EXCLUSIVE);
	tk_foreach_entry(entry, InvalidOid)
		get_respite(entry)->reserve = measure_entry(entry, &disk, end);
	tk_foreach_entry(entry, InvalidOid)
		judge_respite(entry, now);
	LWLockRelease(tk_shared->lock);
	warn_of_holder(&disk);
	tk_foreach_entry(entry, InvalidOid)
	{
		pid_t		worker;

		warn_early(entry, end);
		LWLockAcquire(tk_shared->lock, LW_EXCLUSIVE);
		worker = order_shedder(entry, now);
		LWLockRelease(tk_shared->lock);
		least = Min(least, entry->wal_room.is_measured ? entry->wal_room.bytes : disk.room);
		if (worker == 0)
			continue;

		/* An orderly stop could wait half a minute for Kafka. */
		ereport(LOG,
				(errmsg("pipeline \"%s\" restarts: the WAL that it keeps has no more room", NameStr(entry->name))));
		(void) kill(worker, SIGTERM);
	}
	return least;
}

int64
tk_watch_wal_room(int64 now, bool at_once)
{
	static int64 due_us = 0;
	MemoryContext look;
	MemoryContext caller;
	int64		pause_ms;

	if (tk_next_entry(InvalidOid, NULL) == NULL)
		return -1;
	if (now < due_us && !at_once)
		return tk_ms_until(due_us);
	look = AllocSetContextCreate(CurrentMemoryContext, "transactional_kafka WAL room", ALLOCSET_SMALL_SIZES);
	caller = MemoryContextSwitchTo(look);
	pause_ms = look_at_entries(now) / FASTEST_WAL;
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(look);
	pause_ms = Max(Min(pause_ms, LONGEST_LOOK_MS), SHORTEST_LOOK_MS);
	due_us = now + pause_ms * 1000;
	return pause_ms;
}

bool
tk_take_shedder_order(TkPipelineEntry *entry)
{
	if (!entry->wal_room.is_ordered)
		return false;
	entry->wal_room.is_ordered = false;
	entry->wal_room.shed_us = tk_now_us();
	return true;
}

TkPipelineEntry *
tk_attach_shedder(int index)
{
	return &tk_shared->entries[index];
}

XLogRecPtr
tk_read_wal_goal(TkPipelineEntry *entry)
{
	XLogRecPtr	goal;

	LWLockAcquire(tk_shared->lock, LW_SHARED);
	goal = Max(entry->wal_room.disk_goal, entry->wal_room.limit_goal);
	LWLockRelease(tk_shared->lock);
	return goal;
}

XLogRecPtr
tk_offer_wal(TkPipelineEntry *entry, XLogRecPtr reach, const char *obstacle)
{
	TkWalRoom  *room = &entry->wal_room;
	XLogRecPtr	goal;
	bool		is_news = obstacle != NULL && room->obstacle[0] == '\0';

	LWLockAcquire(tk_shared->lock, LW_EXCLUSIVE);
	room->reach = reach;
	tk_copy_text(room->obstacle, sizeof(room->obstacle), obstacle != NULL ? obstacle : "");
	goal = limit_by_others(entry, room->disk_goal, HOPE_NONE);
	goal = Max(goal, room->limit_goal);
	LWLockRelease(tk_shared->lock);
	if (is_news)
		ereport(WARNING,
				(errcode(ERRCODE_DISK_FULL),
				 errmsg("pipeline \"%s\" can't give up its WAL: %s", NameStr(entry->name), obstacle),
				 tk_errcause(NameStr(entry->name), TK_BECAUSE(CANNOT_GIVE_WAY))));
	return goal;
}

void
tk_end_shedding(TkPipelineEntry *entry)
{
	LWLockAcquire(tk_shared->lock, LW_EXCLUSIVE);
	entry->wal_room.shed_us = tk_now_us();
	entry->launched_us = 0;
	entry->exiting_pid = MyProcPid;
	LWLockRelease(tk_shared->lock);
	tk_wake_launcher();
}

void
tk_free_shed_wal(void)
{
	if (measure_disk(tk_flush_position(NULL)).room < 0)
		RequestCheckpoint(CHECKPOINT_FAST | CHECKPOINT_FORCE);
}

void
tk_publish_lost_versions(TkPipelineEntry *entry, TimestampTz since, TimestampTz until)
{
	LWLockAcquire(tk_shared->lock, LW_EXCLUSIVE);
	entry->wal_room.lost_since = since;
	entry->wal_room.lost_until = until;
	LWLockRelease(tk_shared->lock);
}
