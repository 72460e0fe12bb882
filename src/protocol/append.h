/*
 * append.h
 *	  The open checkpoint: records that are encoded, on their way to librdkafka.
 */
#ifndef TK_APPEND_H
#define TK_APPEND_H

#include "protocol/checkpoint.h"
#include "protocol/pool.h"
#include "records/buffer.h"
#include "records/change.h"
#include "records/envelope/encode.h"
#include "records/route.h"

/* A topic, and each producer's handle of it */
typedef struct TkDestination
{
	char		topic[TK_TOPIC_MAX + 1];
	bool		proven;			/* Kafka has taken a record that was sent alone */
	int			partitions;		/* that keys are spread over; 0: no handle has been told yet */
	int64_t		agreed_for;		/* the checkpoint for which all producers agreed on that number */
	int			last_gathered;	/* the index of its last record that waits in append.c, if any does */
	struct
	{
		TkProducerTopic *topic;
		unsigned	generation; /* of the producer; 0: there is no handle yet */
	}			handles[TK_PRODUCERS];
} TkDestination;

/* The open checkpoint, or the next one if none is open.  To read; only append.c changes it. */
extern const TkCheckpoint *const tk_current_checkpoint;

/* Changes a checkpoint's state and reports that; an illegal move is an error. */
extern void tk_move_checkpoint(TkCheckpoint *checkpoint, TkCheckpointState to);

/* A start, which has this instance number, begins with this checkpoint, for the attempt-th time. */
extern void tk_append_init(uint64_t instance, int64_t checkpoint_id, int attempt, uint64_t start_lsn);

/* A transaction is about to append a record: opens the checkpoint.  To be called only if it isn't open.  commit_us: since 1970. */
extern void tk_open_checkpoint(int64_t commit_us);

/*
 * A transaction that has appended records is complete.  Only here does the
 * checkpoint's position move, so it holds whole transactions.
 */
extern void tk_append_commit(uint64_t commit_lsn, uint64_t end_lsn, int64_t commit_us);

/*
 * Existing rows were copied into the checkpoint: so far, with what is in it.  They
 * rely on the WAL up to "horizon", so the checkpoint is to hold all transactions up to there.
 */
extern void tk_append_copied(const TkCopied *copied, uint64_t horizon);

/* Was tk_append_commit() called since this was asked last? */
extern bool tk_is_at_boundary(void);

/* A record of the open checkpoint takes the place of one that can't be sent. */
extern void tk_count_dead_letter(void);

/* Returns the buffer to which the bytes of the next record are written.  The caller looks at "failed". */
extern TkBuffer *tk_append_buffer(void);

/* Appends the pipeline's next record, in order.  Its bytes are in that buffer. */
extern void tk_append(TkDestination *to, int32_t partition, TkSpan key, TkSpan value);

/* Adds a header to the last record.  name: static; or NULL, then it is in the buffer, with a NUL, at name_at. */
extern void tk_append_header(const char *name, size_t name_at, TkSpan value);

/* Gives the last record, which has headers, a timestamp in place of the time of sending.  ms: since 1970, positive. */
extern void tk_append_timestamp(int64_t ms);

/*
 * Kafka may refuse the last record, so it is sent by itself.  change: what
 * tk_judge_refused() is told if that happens.
 */
extern void tk_append_alone(const void *change);

/* Returns how many such records haven't been sent yet. */
extern int	tk_append_suspects(void);

/* Is it worth a call to librdkafka to send what has gathered? */
extern bool tk_is_worth_sending(void);

/* Has so much gathered that it must be sent? */
extern bool tk_is_too_much(void);

/*
 * Gives librdkafka all that has gathered; keep_last: all but the last record,
 * which may get another header.  True: many records were sent since this was said last,
 * so it is time to look after other things.
 */
extern bool tk_send_gathered(bool keep_last);

/*
 * From now on no gathered record is sent, and so the open checkpoint stays open.  Before each attempt to send, "review"
 * is called, which may end that.  NULL ends it.
 */
extern void tk_keep_gathered(void (*review) (void));
extern bool tk_is_keeping_gathered(void);

/* Returns the number of gathered records.  While they are kept, that is the index of the next one. */
extern int	tk_count_gathered(void);

/* Gives a kept record's header with this static name another number, if the record has that header. */
extern void tk_renumber_header(int index, const char *name, uint64_t number);

/* Moves the n kept records with these indexes, none below "first", to that place.  The others follow in their order. */
extern void tk_move_gathered(int first, const int *indexes, int n);

/* Gives the producer a record for partition 0 that is no part of a checkpoint's data. */
extern void tk_send_own_record(TkProducer *producer, TkProducerTopic *topic, const char *key, size_t key_len,
							   const char *value, size_t value_len);

/* Appends a progress record to the current Kafka transaction. */
extern void tk_append_progress(int64_t checkpoint_id, bool start);

/* Step 1: the checkpoint gets no more transactions.  read_lsn: up to where the WAL was read. */
extern void tk_close_checkpoint(uint64_t read_lsn);

/* Returns the closed checkpoint; the next one begins where it ended. */
extern TkCheckpoint tk_take_checkpoint(void);

#endif							/* TK_APPEND_H */
