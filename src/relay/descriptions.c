/*
 * descriptions.c
 *	  Describes the source's tables and types from its catalog.
 */
#include "postgres.h"

#include "relay/descriptions.h"
#include "relay/source.h"

#define READ_DIGESTS \
	"SELECT jsonb_object_agg(concat(d ->> 'is', d ->> 'oid'), d -> 'digest') " \
	"FROM kafka_relay_NAME.describe_table($1) d"

const char *
tk_read_digests(TkSource *source, const TkRelay *relay, const char *source_oid)
{
	return tk_text_at(tk_ask_source(source, relay, READ_DIGESTS, TK_ARGS(source_oid)), 0, 0);
}
