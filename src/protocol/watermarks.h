/*
 * watermarks.h
 *	  The option watermark_interval: records that tell consumers up to which offsets they have whole transactions.
 *
 * Without the option these functions do nothing.
 */
#ifndef TK_WATERMARKS_H
#define TK_WATERMARKS_H

#include "kafka/client/kafka_producer.h"

/* At a start, after tk_markers_settled().  It stops the pipeline if there can't be watermarks. */
extern void tk_watermarks_init(void);

/* The topic may have records of the pipeline at unknown offsets, so the next watermark asks its leaders. */
extern void tk_forget_offsets(const char *topic);

/* All WAL up to "limit" was read. */
extern void tk_advance_watermark_time(uint64_t limit);

/* Returns in how many ms the next watermark is due, but at most "most". */
extern long tk_ms_until_watermark(long most);

/*
 * Decides whether the current Kafka transaction, which gets no more data, has a watermark.  stopping: it is the last
 * one of this process.  It reads the catalog, so it may be called between two WAL records only.
 */
extern bool tk_plan_watermark(bool stopping);

/*
 * To be called whenever the broker has acknowledged all records of the producer's transaction, and before any later
 * record is sent.  Returns true if it has added the planned watermark, which needs another flush.
 */
extern bool tk_send_watermark(TkProducer *producer);

#endif							/* TK_WATERMARKS_H */
