/*
 * registry.h
 *	  Shared memory: the running pipelines and their positions.
 *
 * The catalog says which pipelines shall run.  The registry repeats this for
 * processes that can't read the catalog, such as the launcher, which has no
 * database.  It also contains what changes too often for tables: positions and
 * states.  It is empty after the server's start, and scouts fill it.
 *
 * Only tk_registry_publish() changes an entry's definition (wanted,
 * generation), and only if the new generation isn't older than the entry's.
 * So a scout that has read the catalog before a change can't undo the change.
 * The other fields belong to the pipeline's worker, or to the launcher while
 * there is no worker.
 *
 * Only the files of this folder take the lock.  Others use entries.h.
 */
#ifndef TK_REGISTRY_H
#define TK_REGISTRY_H

#include "postgres.h"

#include "access/xlogdefs.h"
#include "datatype/timestamp.h"
#include "port/atomics.h"
#include "storage/condition_variable.h"
#include "storage/dsm.h"
#include "storage/latch.h"
#include "storage/lwlock.h"

#include "base/report.h"
#include "kafka/client/kafka_progress.h"
#include "records/route.h"
#include "registry/remedies.h"
#include "registry/repair_request.h"
#include "registry/stats.h"
#include "registry/verification.h"

#define TK_HEALING_TABLES 32

/* A table with warnings that a repair is expected to settle */
typedef struct TkHealingTable
{
	Oid			table;
	uint32		warnings;		/* the number of these */
	TimestampTz progressed_at;	/* when its repair has last progressed, or else when the oldest warning has arisen */
	int			setbacks;		/* attempts in a row that have not repaired it */
	bool		awaits_snapshot;
} TkHealingTable;

/* What the metric "warnings" is computed from; see healing.c */
typedef struct TkHealing
{
	uint32		warnings;		/* all rows in kafka.warnings, as the latest scout has counted them */
	int			ntables;
	TkHealingTable tables[TK_HEALING_TABLES];	/* those with the oldest warnings */
	TkHealingTable others;		/* the sum of all further tables, and of the topics that swaps have left */
} TkHealing;

/* The failure that has ended a worker; see worker/failures.c */
typedef struct TkFailure
{
	bool		lasts;			/* no worker has got past it, so the state stays "retrying" */
	XLogRecPtr	lsn;			/* it is over when Kafka has the WAL up to here, … */
	TkCopied	rows;			/* … and the snapshots up to here */
	bool		needs_time;		/* Kafka had all that already */
	TkExplanation why;
} TkFailure;

/* A transaction of any database whose end the worker has not read yet */
typedef struct TkOpenTransaction
{
	TransactionId xid;			/* Invalid: none has been open for long */
	XLogRecPtr	first_lsn;
} TkOpenTransaction;

/* What is known from failures of decoding; see decode/retry.c */
typedef struct TkCaution
{
	XLogRecPtr	failed;			/* commit record of the transaction in which decoding has failed; Invalid = none */
	XLogRecPtr	retry_until;	/* transactions that commit before this position are decoded in retry mode */
	XLogRecPtr	retry_snapshots;	/* the same for snapshots of tables with lower numbers */
	XLogRecPtr	unfiltered_until;	/* no change before this position is dropped by a guess; see wal_filter.c */
	bool		unreadable;		/* a WAL record can't be read; accept_position() then needs a slot behind it */
} TkCaution;

/* What is known from records or topics that Kafka has refused; see worker/refusal.c */
#define TK_REFUSED_TOPICS 8

typedef struct TkRefusal
{
	XLogRecPtr	start_lsn;		/* they belong to the transactions that commit from here on */
	int64		first;			/* numbers of these records, beginning with 1; 0 = none */
	int64		last;
	bool		topic;			/* we may not write to some topic, so check each of them */
	bool		codec;			/* the brokers lack the default codec, so batches aren't compressed */
	int			timeout;		/* ms; replaces the default transaction_timeout, which was refused; 0 = none */
	size_t		oversize;		/* records get no extra TOASTed values that make them as large as this; 0 = no
								 * limit */
	int			ntopics;		/* the topics that this check has found; a new one replaces the oldest */
	char		topics[TK_REFUSED_TOPICS][TK_TOPIC_MAX + 1];
} TkRefusal;

/* What the copy of a table waits for */
typedef enum TkCopyWait
{
	TK_COPY_WAITS_NOT,
	TK_COPY_WAITS_LOCK,			/* somebody has locked the table */
	TK_COPY_WAITS_COMMIT,		/* a transaction that was sent isn't in the commit log yet */
	TK_COPY_WAITS_STANDBY,		/* it lags by more than a Kafka transaction can wait */
	TK_COPY_WAITS_RATE,			/* max_read_rate */
	TK_COPY_WAITS_RELAY,		/* it is copying the table by ranges */
	TK_COPY_WAITS_KAFKA			/* Kafka hasn't acknowledged what was sent */
} TkCopyWait;

/* What a worker has done about the rows that kafka.repair() has named */
typedef struct TkMendTally
{
	int64		sought;			/* it has read their blocks */
	int64		found;			/* nobody had replaced these, so it has sent them, or has warned of them */
	pid_t		worker;			/* that has answered the latest request */
} TkMendTally;

/* A request of kafka.repair(), and its answer; see repair_queue.c */
typedef struct TkMendBox
{
	TkMendRequest request;
	dsm_handle	segment;		/* has its rows or keys */
	pid_t		taker;			/* the worker that has taken it; 0 = none yet */
	bool		answered;
	XLogRecPtr	position;
	TkMendTally tally;
} TkMendBox;

#define TK_IDS_MAX (TK_PREFIX_MAX + NAMEDATALEN)
#define TK_NOTED_TOPICS 256

/* A topic to which a pipeline writes (shared_topics.c) */
typedef struct TkNotedTopic
{
	uint64		hash;
	Oid			sharer;			/* another database that writes to it, until a scout has stored that */
} TkNotedTopic;

/* A relay's apply worker, as a scout has seen it (subscriptions.c) */
typedef struct TkApplyWorker
{
	Oid			subscription;
	pid_t		pid;			/* 0 = none, or it isn't connected */
	XLogRecPtr	applied_lsn;	/* the publisher's position */
	int			misses;			/* looks that found it missing or replaced since it last made progress */
} TkApplyWorker;

typedef struct TkSubscriptionWatch
{
	TkApplyWorker worker;		/* without a subscription the database needs no regular scout */
	int64		looked_us;
	TkExplanation why;			/* no cause: no problem concerns the pipeline's tables */
} TkSubscriptionWatch;

/* How much WAL the pipeline's slot may still keep, and what becomes of it then (wal_room.c) */
typedef struct TkWalRoom
{
	/* The launcher measures these. */
	bool		is_measured;	/* the pipeline has a slot, and a limit is known */
	int64		bytes;			/* the server can write so many before the pipeline must give way; may be negative */
	XLogRecPtr	start;			/* the oldest WAL that the slot keeps */
	XLogRecPtr	disk_goal;		/* it should keep none before this position; Invalid: the disk has room */
	XLogRecPtr	limit_goal;		/* likewise for max_slot_wal_keep_size */
	int64		generation;		/* of the definition at that time */
	bool		was_warned;
	bool		is_ordered;		/* the next process is a shedder */
	bool		has_shedder;	/* the present one is, if there is any */

	/* The last shedder has left these. */
	int64		shed_us;		/* when it has ended */
	XLogRecPtr	reach;			/* it could have moved "start" up to here */
	char		obstacle[TK_REASON_MAX];	/* why not up to the goal; "": it could */

	/* The time that the warnings versions_lost name, as the latest scout has found it; 0: there are none */
	TimestampTz lost_since;
	TimestampTz lost_until;
} TkWalRoom;

typedef struct TkPipelineEntry
{
	/*
	 * Identity of the pipeline, fixed while in_use is set.  TkShared->lock protects these fields and all others
	 * up to the atomic ones.  "catalog" is the OID of kafka.pipeline, which changes when the extension is dropped
	 * and created again.
	 */
	bool		in_use;
	Oid			database;
	Oid			catalog;
	int32		pipeline_id;
	NameData	name;
	Oid			owner;
	Oid			server;
	char		progress_topic[TK_TOPIC_MAX + 1];	/* "" = none yet */
	char		transactional_ids[TK_IDS_MAX + 1];	/* beginning of the transactional ids, "<prefix>.<pipeline>";
													 * "" = none yet */

	/* What the catalog says */
	int64		generation;
	bool		wanted;			/* the pipeline shall run */
	bool		gone;			/* its definition was dropped */
	bool		restored;		/* its definition comes from another database, and it has never run here */
	bool		no_worker;		/* no worker slot was free for it */
	bool		altered;		/* its definition was changed after the worker had read it */
	uint32		table_edits;	/* counts the commits of DDL that has changed its rows in kafka.pipeline_table */
	TransactionId altered_by;	/* this transaction changes its definition and is committing; Invalid: none */

	/* The worker */
	pid_t		pid;			/* 0 = none */
	Latch	   *latch;
	int64		launched_us;	/* time of the registration with the postmaster, by tk_now_us(); 0 = none.  The
								 * worker may not have started yet */
	pid_t		exiting_pid;	/* a worker that has left the entry, but still has its background worker slot; 0 =
								 * none.  The launcher clears it */
	int			failures;		/* number of consecutive failures */
	int64		retry_us;
	int			logged_error;	/* SQLSTATE of the latest failure, as errcode() has it; 0 = none */

	/* For the launcher: how often the retained WAL has doubled since the first warning, plus 1; 0 = no warning */
	int			wal_warned;
	TkWalRoom	wal_room;

	/* When the launcher may start a sentry; see sentries.c */
	int64		sentry_due_us;

	/* What the worker reports */
	TkPipelineStateKind state;
	TimestampTz since;
	TimestampTz caught_up_at;	/* as far as the catalog knows: Kafka had everything about then, or the pipeline
								 * was created; 0 = it was never created here */
	bool		slot_ready;		/* its slot exists and is durable */
	TkExplanation why;			/* of a sticky state, a wait, or the latest failure */
	int			failed_checkpoints; /* number of consecutive failed checkpoints */
	int64		batch_limit;	/* lowest max.message.bytes of its topics so far, if librdkafka's batches must be
								 * smaller because of it; 0 = no limit */
	int64		outlived_checkpoint;	/* a transaction that is older than transaction_timeout; 0 = none */
	TkFailure	failure;
	TkOpenTransaction oldest_open;	/* the slot can't pass its first record */
	TkExplanation blockage;		/* what keeps consumers from reading; see worker/blockages.c */
	char		left_out[TK_REASON_MAX];	/* names the tables whose changes are left out; see launcher/scout.c */
	TkCaution	caution;
	TkRefusal	refusal;
	char		redrive_off[TK_HINT_MAX];	/* why the coordinator can't be asked; "" = it can */
	char		doubted_topic[TK_TOPIC_MAX + 1];	/* see tk_doubt_topic(); "" = none */
	bool		registry_failed;	/* the schema registry has ended the last process */

	/* The first topics of its latest worker; see shared_topics.h */
	int			ntopics;
	TkNotedTopic topics[TK_NOTED_TOPICS];

	TkMendBox	mending;
	TkSubscriptionWatch subscriptions;

	/* kafka.verify() */
	uint64		alterations;	/* counts the changes of its definition */
	TkVerifyProgress verifying;
	int64		schemas_awaited_us; /* a verifier waits for an audit of the schemas' ids that begins after this
									 * time */
	int64		schemas_audited_us; /* when the worker's latest finished audit began */
	int64		differences;	/* in kafka.verifications, as the latest scout has counted them */
	TimestampTz verified_at;	/* begin of the oldest verification there; 0 = there is none */

	/* The option auto_repair; see repairer.c */
	TkHealing	healing;
	pid_t		repairer;		/* 0 = none */
	int64		repairer_due_us;
	int64		repairer_refused_us;	/* of the last start, if it has found no worker slot; else 0 */

	/* Only workers use these; see worker/pending_repairs.c */
	XLogRecPtr	repaired_lsn;	/* no repair was pending when the WAL ended here; Invalid: one may be */
	uint32		repaired_withdrawals;	/* "withdrawals" at that time */

	/* All fields from here on are initialized only once, whichever pipeline has the entry. */

	/* These are used without the lock. */
	pg_atomic_uint32 waiting;	/* the worker sleeps, and a commit shall wake it */
	pg_atomic_uint64 wanted_lsn;	/* a session waits for a checkpoint that covers this position */
	pg_atomic_uint64 read_lsn;
	pg_atomic_uint64 covered_lsn;	/* Kafka has committed all transactions up to here */
	pg_atomic_uint64 visible_lsn;	/* and read_committed consumers can see them up to here */
	pg_atomic_uint64 visible_wanted;	/* a session waits until they can see this position */
	pg_atomic_uint64 confirmed_lsn; /* position of the slot */
	pg_atomic_uint64 checkpoint_id; /* latest checkpoint that Kafka has committed */
	pg_atomic_uint64 rejected;	/* number of messages with our prefix that produce() has not written */
	pg_atomic_uint32 signing_key;	/* the key by which produce() signs: the newest that the worker knows; 0 = not
									 * known yet */
	pg_atomic_uint32 settled_key;	/* all messages that were signed by an older key are processed */
	pg_atomic_uint32 table_changes; /* counts the commits that may have changed its tables; see table_changes.h */
	pg_atomic_uint32 owes_rows; /* a snapshot is asked for or under way */
	pg_atomic_uint64 kept_until_us; /* until then its checkpoint awaits an outbox's rows (decode/kept_events.c) */
	pg_atomic_uint32 withdrawals;	/* counts the warnings that have gone without their repair */
	pg_atomic_uint32 steps;		/* changes as long as its worker gets on, as with each answer of Kafka */

	/* The table whose rows are being copied */
	pg_atomic_uint32 copied_table;	/* 0: none */
	pg_atomic_uint32 copy_waits;	/* TkCopyWait */
	pg_atomic_uint64 copied_block;
	pg_atomic_uint64 copied_blocks; /* so many there are */
	pg_atomic_uint64 copied_rows;	/* by this process, since … */
	pg_atomic_uint64 copying_since; /* … this time, and … */
	pg_atomic_uint64 copied_first;	/* … from this block on */

	ConditionVariable changed;	/* announces changes of state, pid, slot_ready, covered_lsn and visible_lsn */
} TkPipelineEntry;

/* Databases that need a scout */
#define TK_MAX_SCOUT_REQUESTS 64

typedef struct TkShared
{
	LWLock	   *lock;
	Latch	   *launcher_latch; /* NULL = there is no launcher */
	pid_t		launcher_pid;
	bool		restored;		/* the server was started to be restored from an archive */
	bool		upgraded;		/* a pipeline has had the state "upgraded" since the server's start */
	Oid			scouted;		/* the latest database whose scout was successful */
	int			nrequests;		/* more than TK_MAX_SCOUT_REQUESTS means all databases */
	Oid			requests[TK_MAX_SCOUT_REQUESTS];
	pg_atomic_uint32 nwaiting;	/* number of workers whose "waiting" is set */
	pg_atomic_uint64 next_read_us;	/* see read_rate.c */
	pg_atomic_uint64 read_rate; /* by which that time was computed */
	int			nentries;
	TkPipelineEntry entries[FLEXIBLE_ARRAY_MEMBER];
} TkShared;

extern TkShared *tk_shared;		/* NULL = the library is not preloaded */

/* Returns the entry's number, which stats.c uses too. */
#define tk_entry_index(entry) ((int) ((entry) - tk_shared->entries))

/* Amount of retained WAL, in MB, from which on the launcher logs a warning; -1 = never */
extern int	tk_retained_wal_warning;

/* Called by _PG_init(). */
extern void tk_registry_init(void);
extern void tk_define_default_setting(void);

/* Returns the setting transactional_kafka.default_pipeline, or NULL if it isn't set. */
extern const char *tk_chosen_default(void);

extern const char *tk_state_name(TkPipelineStateKind state);

/* Returns TK_STATE_STOPPED for an unknown name. */
extern TkPipelineStateKind tk_state_find(const char *name);

/* Raises an error with a hint if the library is not preloaded. */
extern void tk_require_preloaded(void);

/*
 * Publishes a pipeline's definition with its generation.  Adds the entry if it
 * is new.  Doesn't change an entry with a newer generation.  Returns the
 * entry, or NULL if there is no room, or if a dropped pipeline has no entry.
 */
typedef struct TkPublication
{
	Oid			database;
	Oid			catalog;
	int32		pipeline_id;
	const char *name;
	Oid			owner;
	Oid			server;
	const char *progress_topic; /* NULL: not known */
	const char *transactional_ids;	/* NULL: not known */
	bool		slot_ready;		/* as far as the caller knows */
	int64		generation;
	bool		wanted;
	bool		gone;
	bool		restored;
	TimestampTz caught_up_at;	/* 0 = the caller doesn't know */
	TkPipelineStateKind state;	/* state of a pipeline that shall not run: STOPPED or a sticky state */
	const char *reason;			/* may be NULL */
	TkDiagnosis diagnosis;
} TkPublication;

extern TkPipelineEntry *tk_registry_publish(const TkPublication *publication);

/* Visits the entries in use of a database, or (Invalid) of all.  NULL stands before the first and after the last. */
extern TkPipelineEntry *tk_next_entry(Oid database, const TkPipelineEntry *previous);

#define tk_foreach_entry(entry, database) \
	for (TkPipelineEntry *entry = NULL; (entry = tk_next_entry(database, entry)) != NULL;)

/* Finds a pipeline's entry, or returns NULL.  The caller holds the lock. */
extern TkPipelineEntry *tk_registry_find(Oid database, Oid catalog, int32 pipeline_id);

/* Tells whether a worker of the pipeline has a background worker slot.  The caller holds the lock. */
extern bool tk_has_process(const TkPipelineEntry *entry);

/* Raises the error that the registry is full. */
extern void tk_report_registry_full(int elevel, const char *name);

/* Tells whether it is the progress topic of a pipeline of this server, or has the default name of one. */
extern bool tk_is_progress_topic(const char *topic);

/*
 * Raises an error if the topic is a progress topic, because nobody else may
 * write there.  "what" is for example 'table x'.
 */
extern void tk_check_not_progress_topic(const char *topic, const char *what);

/*
 * Raises an error if a new pipeline can't use the topic that its creator has
 * chosen as progress topic: it must not belong to another pipeline, and its
 * name must not be like that of a topic for another pipeline's tables.
 */
extern void tk_check_new_progress_topic(const char *topic, const char *pipeline);

/*
 * Raises an error if another pipeline of this server has these transactional
 * ids, because they would fence each other.
 */
extern void tk_check_transactional_ids(const char *ids, int32 pipeline_id, const char *pipeline);

/*
 * Called by the worker: claims the topic and the transactional ids for this
 * pipeline.  Raises an error if another pipeline has them.
 */
extern void tk_claim_progress_topic(TkPipelineEntry *entry, const char *topic);
extern void tk_claim_transactional_ids(TkPipelineEntry *entry, const char *ids);

/* From now on the commits of this process wake no worker, because that would find nothing to send yet. */
extern void tk_commit_quietly(void);

/* Wake a worker, or the launcher, if it is running. */
extern void tk_wake_worker(TkPipelineEntry *entry);
extern void tk_wake_launcher(void);

/* Asks for a scout in this database. */
extern void tk_request_scout(Oid database);

/*
 * When this transaction commits, makes the pipeline's worker read its
 * definition again before it sends later transactions, and asks for a scout.
 * The rows that this transaction writes go by the new definition too.  It
 * can't be prepared.
 */
extern void tk_definition_changes(int32 pipeline_id);

/* The same after a change of what the pipeline uses, or of what all pipelines use, which needs no lock. */
extern void tk_used_object_changes(int32 pipeline_id);
extern void tk_all_definitions_change(void);

/* Called by the worker: sets "waiting", so that commits wake it. */
extern void tk_set_waiting(TkPipelineEntry *entry, bool waiting);

/*
 * Changes only an entry's state, and since when it has that.  An attempt to start
 * again doesn't end an outage, so starting and retrying count as one period.  While a
 * failure lasts, "retrying" takes the place of "starting" and "running".
 * The caller holds the lock.
 */
extern void tk_move_state(TkPipelineEntry *entry, TkPipelineStateKind state);

/* The same with a reason, which may be NULL.  A failure that lasts stays explained unless there is a new cause. */
extern void tk_note_state(TkPipelineEntry *entry, TkPipelineStateKind state, const char *reason, TkDiagnosis diagnosis);

/* Changes an entry's state and wakes everybody who waits for that.  "reason" may be NULL. */
extern void tk_set_state(TkPipelineEntry *entry, TkPipelineStateKind state, const char *reason, TkDiagnosis diagnosis);

/*
 * The application's DDL has changed the pipeline's rows in kafka.pipeline_table, and perhaps in kafka.snapshot.  The
 * worker reads these rows again before it sends this transaction, and doesn't restart.  PREPARE is allowed.
 */
extern void tk_definition_follows(int32 pipeline_id);

/* To be called last before the commit or PREPARE, and when the transaction has ended. */
extern void tk_announce_commit(void);
extern void tk_announce_prepare(void);
extern void tk_announce_end(bool committed);

/* Wakes the workers of this database that wait for WAL.  A commit does so by itself. */
extern void tk_wake_waiting_workers(void);

#endif							/* TK_REGISTRY_H */
