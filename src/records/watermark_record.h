/*
 * watermark_record.h
 *	  The records of a watermark, as doc/applications.md describes them.
 */
#ifndef TK_WATERMARK_RECORD_H
#define TK_WATERMARK_RECORD_H

#include "records/buffer.h"

typedef struct TkTopicOffsets
{
	const char *name;			/* a legal topic, so JSON needs no escapes for it */
	int64_t    *offsets;		/* for each partition; 0: it has no records, and is left out */
	int			partitions;
} TkTopicOffsets;

typedef struct TkWatermark
{
	const char *source;			/* has only the characters of a topic */
	uint64_t	lsn;
	uint32_t	timeline;
	int64_t		commit_us;		/* since 1970 */
	bool		unfinished_snapshots;
	TkTopicOffsets *topics;
	int			ntopics;
} TkWatermark;

/* Tells what the next record of a watermark begins with.  It is all zeros for the first one. */
typedef struct TkWatermarkCursor
{
	int			part;
	int			topic;
	int			partition;
} TkWatermarkCursor;

/*
 * Appends the key and then the value of the next record to an empty buffer, and returns whether it is the last record.
 * Together they have at most "limit" bytes, unless a single offset needs more.  The caller looks at out->failed.
 */
extern bool tk_format_watermark(const TkWatermark *watermark, TkWatermarkCursor *cursor, size_t limit, TkBuffer *out,
								size_t *key_len);

#endif							/* TK_WATERMARK_RECORD_H */
