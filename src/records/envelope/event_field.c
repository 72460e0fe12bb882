/*
 * event_field.c
 *	  Single fields of Debezium's envelope: see event_field.h.
 */
#include "records/envelope/event_field.h"

typedef enum EventField
{
	FIELD_OP,
	FIELD_TS_MS,
	FIELD_TS_US,
	FIELD_TS_NS,
	FIELD_VERSION,
	FIELD_CONNECTOR,
	FIELD_NAME,
	FIELD_COMMIT_MS,
	FIELD_SNAPSHOT,
	FIELD_DB,
	FIELD_SEQUENCE,
	FIELD_COMMIT_US,
	FIELD_COMMIT_NS,
	FIELD_SCHEMA,
	FIELD_TABLE,
	FIELD_XID,
	FIELD_LSN,
	FIELD_XMIN,
	FIELD_ORIGIN,
	FIELD_ORIGIN_LSN,
	FIELD_TRANSACTION_ID,
	FIELD_TOTAL_ORDER,
	FIELD_COLLECTION_ORDER
} EventField;

/* The fields at the top come first, because a name alone means the first field that has it. */
static const char *const paths[] = {
	[FIELD_OP] = "op",
	[FIELD_TS_MS] = "ts_ms",
	[FIELD_TS_US] = "ts_us",
	[FIELD_TS_NS] = "ts_ns",
	[FIELD_VERSION] = "source.version",
	[FIELD_CONNECTOR] = "source.connector",
	[FIELD_NAME] = "source.name",
	[FIELD_COMMIT_MS] = "source.ts_ms",
	[FIELD_SNAPSHOT] = "source.snapshot",
	[FIELD_DB] = "source.db",
	[FIELD_SEQUENCE] = "source.sequence",
	[FIELD_COMMIT_US] = "source.ts_us",
	[FIELD_COMMIT_NS] = "source.ts_ns",
	[FIELD_SCHEMA] = "source.schema",
	[FIELD_TABLE] = "source.table",
	[FIELD_XID] = "source.txId",
	[FIELD_LSN] = "source.lsn",
	[FIELD_XMIN] = "source.xmin",
	[FIELD_ORIGIN] = "source.origin",
	[FIELD_ORIGIN_LSN] = "source.origin_lsn",
	[FIELD_TRANSACTION_ID] = "transaction.id",
	[FIELD_TOTAL_ORDER] = "transaction.total_order",
	[FIELD_COLLECTION_ORDER] = "transaction.data_collection_order"
};

int
tk_find_event_field(const char *path)
{
	for (int i = 0; i < (int) (sizeof(paths) / sizeof(paths[0])); i++)
	{
		const char *dot = strchr(paths[i], '.');

		if (strcmp(path, paths[i]) == 0 || (dot != NULL && strcmp(path, dot + 1) == 0))
			return i;
	}
	return -1;
}

bool
tk_is_op_field(int field)
{
	return field == FIELD_OP;
}

/* As in Debezium, the field loses its default. */
TkSchema
tk_event_field_schema(int field)
{
	const TkSchema *whole = tk_find_event_schema(paths[field]);
	TkSchema	schema = {
		.type = whole->type,.optional = true,.name = whole->name,.version = whole->version,
		.nparameters = whole->nparameters,.parameters = whole->parameters
	};

	return schema;
}

static TkValue
make_text(const char *text, size_t len)
{
	TkValue		value = {.kind = TK_VALUE_TEXT,.len = (uint32_t) len,.data = text};

	return value;
}

static TkValue
make_string(const char *text)
{
	return make_text(text, strlen(text));
}

static TkValue
make_integer(int64_t n)
{
	TkValue		value = {.kind = TK_VALUE_INTEGER,.integer = n};

	return value;
}

TkValue
tk_event_field_value(int field, const TkEncodeOptions *options, const TkEvent *event, char room[TK_ID_MAX])
{
	static const TkValue null = {.kind = TK_VALUE_NULL};
	TkTransaction *transaction = event->transaction;
	const TkRelation *relation = event->change->relation;

	switch ((EventField) field)
	{
		case FIELD_OP:
			return make_text(&event->op, 1);
		case FIELD_TS_MS:
			return make_integer(tk_to_ms(transaction->processing_us));
		case FIELD_TS_US:
			return make_integer(transaction->processing_us);
		case FIELD_TS_NS:
			return make_integer(tk_to_ns(transaction->processing_us));
		case FIELD_VERSION:
			return make_string(options->version);
		case FIELD_CONNECTOR:
			return make_string("postgresql");
		case FIELD_NAME:
			return make_string(options->source_name != NULL ? options->source_name : options->pipeline);
		case FIELD_COMMIT_MS:
			return make_integer(tk_to_ms(transaction->commit_us));
		case FIELD_SNAPSHOT:
			return transaction->copied ? make_string(tk_snapshot_word(options)) : null;
		case FIELD_DB:
			return make_string(options->database);
		case FIELD_SEQUENCE:
			return make_text(room, tk_write_sequence(room, transaction, event->change));
		case FIELD_COMMIT_US:
			return make_integer(transaction->commit_us);
		case FIELD_COMMIT_NS:
			return make_integer(tk_to_ns(transaction->commit_us));
		case FIELD_SCHEMA:
			return make_string(relation->schema);
		case FIELD_TABLE:
			return make_string(relation->table);
		case FIELD_XID:
			return make_integer(transaction->xid);
		case FIELD_LSN:
			return make_integer((int64_t) tk_shift_lsn(transaction, event->change->lsn));
		case FIELD_XMIN:
			break;
		case FIELD_ORIGIN:
			return transaction->origin != NULL ? make_string(transaction->origin) : null;
		case FIELD_ORIGIN_LSN:
			return transaction->origin != NULL ? make_integer((int64_t) transaction->origin_lsn) : null;
		case FIELD_TRANSACTION_ID:
			return event->numbered ? make_text(room, tk_write_transaction_id(room, transaction)) : null;
		case FIELD_TOTAL_ORDER:
			return event->numbered ? make_integer((int64_t) transaction->total_order) : null;
		case FIELD_COLLECTION_ORDER:
			return event->numbered ? make_integer((int64_t) relation->order) : null;
	}
	return null;
}
