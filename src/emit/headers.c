/*
 * headers.c
 *	  The headers that kafka.set_headers() has given to the transaction whose changes become records.
 *
 * Nothing of them is stored.  A checkpoint never splits a transaction, so after a restart the message is replayed
 * before the rows that follow it.  Messages of subtransactions that were rolled back aren't replayed at all.
 */
#include "postgres.h"

#include "emit/encoding.h"
#include "emit/headers.h"
#include "protocol/append.h"
#include "records/oversize.h"

/* Both spans are within "bytes". */
typedef struct KeptHeader
{
	TkSpan		name;
	TkSpan		value;
} KeptHeader;

size_t		tk_headers_size = 0;

static KeptHeader headers[TK_SET_HEADERS_MAX];
static int	nheaders = 0;

/* The names, each with a NUL, and the values.  So a record needs a single copy. */
static char bytes[TK_SET_HEADERS_BYTES + TK_SET_HEADERS_MAX];
static size_t nbytes = 0;

StaticAssertDecl(TK_SET_HEADERS_MAX <= sizeof(TkHeaderSet) * BITS_PER_BYTE, "a set has a bit for each header");

void
tk_forget_headers(void)
{
	nheaders = 0;
	nbytes = 0;
	tk_headers_size = 0;
}

static TkSpan
keep_bytes(TkMessageBytes source)
{
	TkSpan		span = {nbytes, source.len};

	if (source.data == NULL)
		return TK_NULL_SPAN;
	memcpy(bytes + nbytes, source.data, source.len);
	nbytes += source.len;
	return span;
}

bool
tk_adopt_headers(const char *content, const TkProduced *message)
{
	size_t		at = message->headers_at;

	if (!tk_headers_are_few(content + at, message->nheaders))
		return false;
	tk_forget_headers();
	while (nheaders < message->nheaders)
	{
		KeptHeader *header = &headers[nheaders++];
		TkMessageBytes name;
		TkMessageBytes value;

		tk_message_header(content, &at, &name, &value);
		header->name = keep_bytes(name);
		bytes[nbytes++] = '\0';
		header->value = keep_bytes(value);
		tk_headers_size += tk_header_size(name.len, header->value);
	}
	return true;
}

TkHeaderSet
tk_find_headers(const char *name, size_t len)
{
	TkHeaderSet found = 0;

	for (int i = 0; i < nheaders; i++)
	{
		if (headers[i].name.len == len && memcmp(bytes + headers[i].name.at, name, len) == 0)
			found |= (TkHeaderSet) 1 << i;
	}
	return found;
}

static TkHeaderSet
choose_headers(const TkRecord *record, TkHeaderSet omitted)
{
	for (int i = 0; i < record->nheaders; i++)
		omitted |= tk_find_headers(record->headers[i].name, strlen(record->headers[i].name));
	return ~omitted;
}

void
tk_count_headers(const TkRecord *record, TkHeaderSet omitted, size_t *size, int *n)
{
	TkHeaderSet chosen = choose_headers(record, omitted);

	for (int i = 0; i < nheaders; i++)
	{
		if ((chosen >> i & 1) == 0)
			continue;
		*size += tk_header_size(headers[i].name.len, headers[i].value);
		(*n)++;
	}
}

void
tk_append_headers(const TkRecord *record, TkHeaderSet omitted)
{
	TkHeaderSet chosen = choose_headers(record, omitted);
	TkBuffer   *buffer = tk_append_buffer();
	size_t		begin = buffer->len;

	tk_buffer_append(buffer, bytes, nbytes);
	tk_check_buffer(buffer, NULL, 0);
	for (int i = 0; i < nheaders; i++)
	{
		TkSpan		value = headers[i].value;

		if ((chosen >> i & 1) == 0)
			continue;
		if (!tk_span_is_null(value))
			value.at += begin;
		tk_append_header(NULL, begin + headers[i].name.at, value);
	}
}
