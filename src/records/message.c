/*
 * message.c
 *	  Writes and reads the logical message of kafka.produce().
 *
 * Every role can write messages with our prefix into the WAL, so the reader
 * trusts nothing.  It checks each length against the bytes that are left
 * before it uses the length, and it reads the whole message, including all
 * headers, before it accepts any of it.
 */
#include "records/message.h"

typedef struct Cursor
{
	const char *bytes;
	size_t		len;
	size_t		at;
	bool		bad;
} Cursor;

static uint64_t
get_number(Cursor *c, int bytes)
{
	uint64_t	n = 0;

	if (c->len - c->at < (size_t) bytes)
	{
		c->bad = true;
		return 0;
	}
	while (bytes-- > 0)
		n = n << 8 | (unsigned char) c->bytes[c->at++];
	return n;
}

static void
put_bytes(TkBuffer *out, TkMessageBytes b)
{
	if (b.data == NULL)
	{
		tk_buffer_number(out, UINT32_MAX, 4);
		return;
	}
	tk_buffer_number(out, b.len, 4);
	tk_buffer_append(out, b.data, b.len);
}

static TkMessageBytes
take_bytes(Cursor *c, uint32_t len)
{
	TkMessageBytes b = {NULL, 0};

	if (c->bad || c->len - c->at < len)
	{
		c->bad = true;
		return b;
	}
	b.data = c->bytes + c->at;
	b.len = len;
	c->at += len;
	return b;
}

static TkMessageBytes
read_bytes(Cursor *c)
{
	uint32_t	len = (uint32_t) get_number(c, 4);
	TkMessageBytes null = {NULL, 0};

	return len == UINT32_MAX ? null : take_bytes(c, len);
}

static TkMessageBytes
read_name(Cursor *c)
{
	return take_bytes(c, (uint32_t) get_number(c, 2));
}

void
tk_message_format(TkBuffer *out, const TkProduced *m)
{
	tk_buffer_number(out, TK_MESSAGE_VERSION, 1);
	tk_buffer_number(out, m->key_id, 4);
	tk_buffer_number(out, (uint32_t) m->pipeline_id, 4);
	tk_buffer_number(out, m->xid, 8);
	tk_buffer_number(out, m->number, 4);
	for (int i = 0; i < TK_MAC_SIZE; i++)
		tk_buffer_char(out, '\0');
	tk_buffer_number(out, m->topic.len, 2);
	tk_buffer_append(out, m->topic.data, m->topic.len);
	tk_buffer_number(out, (uint32_t) m->partition, 4);
	put_bytes(out, m->key);
	put_bytes(out, m->value);
	tk_buffer_number(out, (uint64_t) m->nheaders, 2);
}

void
tk_message_add_header(TkBuffer *out, TkMessageBytes name, TkMessageBytes value)
{
	tk_buffer_number(out, name.len, 2);
	tk_buffer_append(out, name.data, name.len);
	put_bytes(out, value);
}

bool
tk_message_parse(const char *bytes, size_t len, TkProduced *m)
{
	Cursor		c = {bytes, len, 0, false};

	if (get_number(&c, 1) != TK_MESSAGE_VERSION)
		return false;
	m->key_id = (uint32_t) get_number(&c, 4);
	m->pipeline_id = (int32_t) get_number(&c, 4);
	m->xid = get_number(&c, 8);
	m->number = (uint32_t) get_number(&c, 4);
	(void) take_bytes(&c, TK_MAC_SIZE);
	m->topic = read_name(&c);
	m->partition = (int32_t) get_number(&c, 4);
	m->key = read_bytes(&c);
	m->value = read_bytes(&c);
	m->nheaders = (int) get_number(&c, 2);
	if (c.bad || m->nheaders > TK_MESSAGE_HEADERS_MAX)
		return false;
	m->headers_at = c.at;
	for (int i = 0; i < m->nheaders; i++)
	{
		(void) read_name(&c);
		(void) read_bytes(&c);
	}
	return !c.bad && c.at == len;
}

void
tk_message_header(const char *bytes, size_t *at, TkMessageBytes *name, TkMessageBytes *value)
{
	/* tk_message_parse() has checked that the header is complete. */
	Cursor		c = {bytes, SIZE_MAX, *at, false};

	*name = read_name(&c);
	*value = read_bytes(&c);
	*at = c.at;
}

bool
tk_message_is_for(const TkProduced *m, int32_t pipeline_id)
{
	Cursor		c = {m->key.data, m->key.len, 0, false};

	if (!tk_message_sets_headers(m))
		return m->pipeline_id == pipeline_id;
	while (c.len - c.at >= sizeof(int32_t))
	{
		if ((int32_t) get_number(&c, sizeof(int32_t)) == pipeline_id)
			return true;
	}
	return false;
}

bool
tk_headers_are_few(const char *headers, int n)
{
	size_t		at = 0;
	size_t		bytes = 0;

	for (int i = 0; i < n; i++)
	{
		TkMessageBytes name;
		TkMessageBytes value;

		tk_message_header(headers, &at, &name, &value);
		bytes += (size_t) name.len + value.len;
	}
	return n <= TK_SET_HEADERS_MAX && bytes <= TK_SET_HEADERS_BYTES;
}
