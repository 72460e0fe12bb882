/*
 * buffer.h
 *	  A growing byte buffer on malloc, for code that must not depend on the
 *	  server.
 *
 * One buffer is reused for every record, so normally nothing is allocated.
 * Running out of memory never ends the process: it sets "failed", later
 * appends do nothing, and the caller checks "failed" once, after the last
 * append.
 */
#ifndef TK_BUFFER_H
#define TK_BUFFER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

typedef struct TkBuffer
{
	char	   *data;
	size_t		len;
	size_t		cap;
	bool		failed;			/* out of memory, or over TK_BUFFER_MAX */
} TkBuffer;

/*
 * Kafka's sizes have 32 bits.  A value in PostgreSQL has up to 1 GB, and
 * escaping it for JSON can make it larger than this.
 */
#define TK_BUFFER_MAX	((size_t) 0x7fffffff)

extern bool tk_buffer_grow(TkBuffer *b, size_t more);
extern void tk_buffer_free(TkBuffer *b);

/*
 * Empties the buffer.  Its memory is kept for reuse unless an exceptionally
 * large record made it grow beyond "keep" bytes.
 */
extern void tk_buffer_reset(TkBuffer *b, size_t keep);

/* Removes the bytes from "len" on, and clears a failure. */
extern void tk_buffer_take_back(TkBuffer *b, size_t len);

/* Makes room for "more" bytes at data + len.  Returns false if that is impossible. */
static inline bool
tk_buffer_reserve(TkBuffer *b, size_t more)
{
	return b->cap - b->len >= more || tk_buffer_grow(b, more);
}

/*
 * For code that writes by a pointer: makes room for "more" bytes, at least one, and returns where they go; NULL if that
 * is impossible.  tk_buffer_end_at() then takes the end of what was written.
 */
static inline char *
tk_buffer_room(TkBuffer *b, size_t more)
{
	return tk_buffer_reserve(b, more) ? b->data + b->len : NULL;
}

static inline void
tk_buffer_end_at(TkBuffer *b, const char *end)
{
	b->len = (size_t) (end - b->data);
}

static inline void
tk_buffer_append(TkBuffer *b, const char *bytes, size_t len)
{
	if (tk_buffer_reserve(b, len))
	{
		memcpy(b->data + b->len, bytes, len);
		b->len += len;
	}
}

static inline void
tk_buffer_char(TkBuffer *b, char c)
{
	if (tk_buffer_reserve(b, 1))
		b->data[b->len++] = c;
}

static inline void
tk_buffer_string(TkBuffer *b, const char *s)
{
	tk_buffer_append(b, s, strlen(s));
}

/* Appends the low "bytes" bytes of a number, big-endian. */
static inline void
tk_buffer_number(TkBuffer *b, uint64_t n, int bytes)
{
	while (bytes-- > 0)
		tk_buffer_char(b, (char) (n >> (8 * bytes)));
}

#endif							/* TK_BUFFER_H */
