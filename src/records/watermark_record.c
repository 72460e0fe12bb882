/*
 * watermark_record.c
 *	  Writes a watermark as JSON.
 *
 * A watermark names all partitions, so that a consumer can begin with any one.  There is no limit to their number, but
 * there is one to the size of a record.  So a watermark may have several records, each of which is valid JSON.
 */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "records/route.h"
#include "records/watermark_record.h"

#define LONGEST_END "}},\"last\":false}"

static void append_format(TkBuffer *out, const char *format,...) __attribute__((format(printf, 2, 3)));

/* The text has at most one name, and some numbers. */
static void
append_format(TkBuffer *out, const char *format,...)
{
	char		text[2 * TK_TOPIC_MAX];
	va_list		args;

	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	tk_buffer_string(out, text);
}

/* Moves the cursor past partitions without records.  Returns false if none is left. */
static bool
find_offset(const TkWatermark *watermark, TkWatermarkCursor *cursor)
{
	for (; cursor->topic < watermark->ntopics; cursor->topic++, cursor->partition = 0)
	{
		const TkTopicOffsets *topic = &watermark->topics[cursor->topic];

		for (; cursor->partition < topic->partitions; cursor->partition++)
			if (topic->offsets[cursor->partition] > 0)
				return true;
	}
	return false;
}

/* Appends as many offsets as fit, and at least one.  Returns whether none is left. */
static bool
append_offsets(const TkWatermark *watermark, TkWatermarkCursor *cursor, size_t limit, TkBuffer *out)
{
	int			open = -1;		/* the topic whose object has begun */
	bool		more;

	while ((more = find_offset(watermark, cursor)) && !out->failed)
	{
		const TkTopicOffsets *topic = &watermark->topics[cursor->topic];
		size_t		before = out->len;

		if (cursor->topic == open)
			tk_buffer_char(out, ',');
		else
			append_format(out, "%s\"%s\":{", open >= 0 ? "}," : "", topic->name);
		append_format(out, "\"%d\":%" PRId64, cursor->partition, topic->offsets[cursor->partition]);
		if (open >= 0 && out->len + strlen(LONGEST_END) > limit)
		{
			tk_buffer_take_back(out, before);
			break;
		}
		open = cursor->topic;
		cursor->partition++;
	}
	if (open >= 0)
		tk_buffer_char(out, '}');
	return !more;
}

bool
tk_format_watermark(const TkWatermark *watermark, TkWatermarkCursor *cursor, size_t limit, TkBuffer *out,
					size_t *key_len)
{
	bool		last;

	append_format(out, "{\"source\":\"%s\",\"part\":%d}", watermark->source, cursor->part);
	*key_len = out->len;
	append_format(out, "{\"source\":\"%s\",\"part\":%d,", watermark->source, cursor->part);
	append_format(out, "\"lsn\":%" PRIu64 ",\"timeline\":%" PRIu32 ",\"ts_us\":%" PRId64 ",", watermark->lsn,
				  watermark->timeline, watermark->commit_us);
	append_format(out, "\"unfinished_snapshots\":%s,\"offsets\":{", watermark->unfinished_snapshots ? "true" : "false");
	last = append_offsets(watermark, cursor, limit, out);
	append_format(out, "},\"last\":%s}", last ? "true" : "false");
	cursor->part++;
	return last;
}
