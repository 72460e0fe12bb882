/*
 * logical_message.c
 *	  The messages that the option "messages" admits become records in Debezium's form, whatever the envelope is.
 *
 * A message is encoded as a row of two columns, so that it gets all formats and all forms of keys.  Any role can write
 * one, so a fault of the message itself makes a dead letter and never stops the pipeline (dead_letter.c).
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "mb/pg_wchar.h"

#include "emit/encoding.h"
#include "emit/logical_message.h"
#include "emit/overlap.h"
#include "emit/record.h"
#include "emit/row.h"
#include "emit/schemas.h"
#include "emit/transaction.h"
#include "protocol/control.h"
#include "protocol/pipeline.h"

static const int key_column = 0;
static TkColumn columns[] = {
	{.name = "prefix",.number = 1,.type = {.kind = TK_KIND_TEXT,.typmod = -1}},
	{.name = "content",.number = 2,.type = {.kind = TK_KIND_BYTEA,.typmod = -1}}
};
static TkRelation relation = {
	.is_message = true,.schema = "",.table = "",.ncolumns = lengthof(columns),.columns = columns,
	.nkeys = 1,.keys = &key_column
};

void
tk_logical_messages_init(void)
{
	TkTopicName name;
	TkTableTrouble trouble;
	TkRecordSchemas *schemas;
	const char *problem;

	if (tk_pipeline->options->messages == NIL)
		return;
	problem = tk_name_message_topic(&tk_pipeline->definition->routing.naming, &name);
	if (problem != NULL)
		tk_stop_sticky(TK_STATE_FAILED, TK_BECAUSE(OPTION_REFUSED, "Change the option topic_rules."),
					   "topic of logical messages: %s", problem);
	relation.route = tk_reserved_route(name.topic);
	relation.topic = ((const TkTopicRoute *) relation.route)->to.topic;
	tk_choose_form(&columns[1].type, &tk_pipeline->options->modes);
	relation.plan = tk_encoder_debezium.plan(tk_encode_options, &relation);
	if (relation.plan == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OUT_OF_MEMORY),
				 errmsg("out of memory")));
	schemas = tk_encoder_debezium.schemas(relation.plan);
	if (schemas != NULL && !tk_schemas_register(schemas, name.topic, &trouble))
		tk_stop_sticky(TK_STATE_FAILED, trouble.diagnosis, "%s", trouble.reason);

	/*
	 * The plan has taken the empty names for the field "source".  These names are for a transaction's END record.
	 */
	relation.schema = "pg_catalog";
	relation.table = "pg_logical_emit_message";
}

Size
tk_logical_message_limit(void)
{
	return Min(tk_largest_record(relation.route), TK_LOGICAL_MESSAGE_MAX);
}

/* Sets *value to the prefix in UTF-8.  Returns false if a character can't be converted; *value then ends before it. */
static bool
convert_prefix(const char *prefix, TkValue *value)
{
	int			encoding = GetDatabaseEncoding();
	Oid			conversion = encoding != PG_UTF8 ? FindDefaultConversionProc(encoding, PG_UTF8) : InvalidOid;
	int			len = (int) strlen(prefix);
	int			size = len * MAX_CONVERSION_GROWTH + 1;
	char	   *converted;
	int			done;

	if (OidIsValid(conversion))
	{
		converted = palloc(size);
		done = pg_do_encoding_conversion_buf(conversion, encoding, PG_UTF8, (unsigned char *) prefix, len,
											 (unsigned char *) converted, size, true);
	}
	else
	{
		done = pg_encoding_verifymbstr(PG_UTF8, prefix, len);
		converted = pnstrdup(prefix, done);
	}
	value->data = converted;
	value->len = (uint32) strlen(converted);
	return done == len;
}

void
tk_emit_logical_message(const TkChangeId *id, TkLogicalMessage message)
{
	TkValue		row[] = {
		{.kind = TK_VALUE_TEXT},
		{.kind = TK_VALUE_BYTES,.len = (uint32) message.size,.data = message.content}
	};
	TkChange	change = {.operation = TK_INSERT,.relation = &relation,.new = row,.lsn = id->lsn};
	TkDelivery	delivery = {
		.id = id,.transaction = tk_emitted,.lsn = id->lsn,.op = 'm',.keyed = &change,
		.topic = relation.topic,.route = relation.route,.partition = TK_PARTITION_BY_KEY
	};
	TkRecord	record;

	tk_emitted->position = id->lsn;

	/* After a takeover, skip what Debezium has sent.  A message's LSN is its end, so equality means "sent" too. */
	if (tk_is_overlapping(id->xid, id->commit_lsn) && id->lsn <= tk_pipeline->takeover->sent.change_lsn)
	{
		tk_count_sent_event(&relation);
		return;
	}
	if (!convert_prefix(message.prefix, &row[0]))
	{
		delivery.obstacle.error = "change can't be decoded";
		delivery.obstacle.reason = "the prefix of the message has bytes without a form in UTF-8";
	}
	else if (message.oversize > 0)
	{
		delivery.obstacle.error = "record too large";
		delivery.obstacle.reason = psprintf("the message has %u bytes, and the limit is %zu", message.oversize,
											tk_logical_message_limit());
	}
	tk_begin_event(&relation);
	tk_encode_message(tk_encode_options, tk_emitted, &change, tk_append_buffer(), &record);
	tk_check_buffer(tk_append_buffer(), NULL, 0);
	(void) tk_deliver(&delivery, &record, 1);
	tk_end_event(&relation);
}
