/*
 * known_settings.c
 *	  The settings of Kafka Connect and of the connector, up to Debezium 3.7, that become no option.
 *
 * The first rule that fits a name counts.  A star stands only for names of which none can change a record, or which an
 * earlier step or rule has dealt with.  unknown_names.c still refuses those of them that resemble a list or a mask.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "utils/lsyscache.h"

#include "translate/steps.h"

/* Why a setting has no effect */
#define CONNECTION "the pipeline runs inside the database"
#define CLIENT "the server's options say how to reach Kafka"
#define TUNING "tuning and monitoring of the connector"
#define OWN_SLOT "the pipeline manages its own slot"
#define OWN_SNAPSHOT "the pipeline takes snapshots in its own way"
#define HEARTBEATS "the pipeline releases WAL without heartbeats: it sends none, and runs no query"
#define SIGNALS "kafka.resync() replaces signals; a signal table is sent only if the patterns match it"
#define UNUSED "the connector for PostgreSQL does not use it"
#define ENCRYPTION "the pipeline would send encrypted fields in clear; hide them by column.exclude.list"
#define BASE64 "decimals are base64 unless decimal.handling.mode is string or double"
#define NO_TABLE "with it Debezium sends no table; use schema.include.list or table.include.list"

static const TkSettingRule connector_rules[] = {
	/* Kafka Connect */
	{"name", NULL, "the pipeline is named after topic.prefix"},
	{"tasks.max tasks.max.enforce config.action.reload connector.plugin.version key.converter.plugin.version "
		"value.converter.plugin.version errors.retry.timeout errors.retry.delay.max.ms errors.log.enable "
	"errors.log.include.messages", NULL, TUNING},
	{"errors.deadletterqueue.*", NULL, "only sink connectors use it"},
	{"exactly.once.support transaction.boundary transaction.boundary.interval.ms", NULL,
	"the pipeline always sends exactly once"},
	{"header.converter", "org.apache.kafka.connect.storage.SimpleHeaderConverter",
	"headers would have other bytes; remove it when consumers can read them as text"},
	{"header.converter.*", NULL, "SimpleHeaderConverter has no settings"},
	{"offsets.storage.topic offset.storage* offset.flush.* internal.key.converter* internal.value.converter*", NULL,
	OWN_SLOT},
	{"topic.creation.*", NULL, "no topic is in this group"},
	{"consumer.override.* admin.override.*", NULL, CLIENT},

	/* the connection, the slot and the publication */
	{"database.server.name", NULL, "its newer name is set too"},
	{"database.include.list", "", NO_TABLE},
	{"database.exclude.list", "", "use schema.exclude.list or table.exclude.list"},
	{"database.history* internal.database.history.* schema.history.* internal.schema.history.* "
	"include.schema.changes include.schema.comments", NULL, UNUSED},
	{"database.initial.statements", "", "settings of the session may change values; remove it if they do not"},
	{"database.* driver.* connection.validation.timeout.ms status.update.interval.ms read.only", NULL, CONNECTION},
	{"slot.stream.params", "", "parameters of the plugin may filter changes"},
	{"offset.mismatch.strategy flush.lsn.source lsn.flush.mode lsn.flush.timeout.ms lsn.flush.timeout.action "
		"internal.slot.seek.to.known.offset.on.start internal.create.slot.command.timeout "
		"internal.log.position.check.enable slot.drop.on.stop slot.drop_on_stop slot.failover slot.max.retries "
	"slot.retry.delay.ms", NULL, OWN_SLOT},
	{"publication.name publication.autocreate.mode publish.via.partition.root", NULL,
	"only the plugin pgoutput uses it"},

	/* snapshots, signals and heartbeats */
	{"snapshot.include.collection.list", NULL, "the pipeline takes no first snapshot"},
	{"snapshot.delay.ms snapshot.fetch.size snapshot.isolation.mode snapshot.lock.timeout.ms snapshot.locking.mode* "
		"snapshot.max.threads* snapshot.query.mode* snapshot.tables.order.by.row.count legacy.snapshot.max.threads "
	"internal.legacy.snapshot.max.threads internal.snapshot.scan.all.columns.force", NULL, OWN_SNAPSHOT},
	{"snapshot.mode.configuration.based.* snapshot.mode.custom.name "
	"snapshot.custom.class", NULL, "it belongs to another snapshot.mode"},
	{"snapshot.select.statement.overrides*", NULL, "it is not used for a first snapshot of the pipeline"},
	{"incremental.snapshot.* signal.* internal.signal.*", NULL, SIGNALS},
	{"notification.*", NULL, "the pipeline sends no notifications; see its option snapshot_metadata"},
	{"heartbeat.interval.ms", NULL, "the pipeline releases WAL without heartbeats, and sends none; "
	"its option watermark_interval writes records of another form"},
	{"heartbeat.action.query heartbeat.topics.prefix topic.heartbeat.prefix topic.heartbeat.name", NULL, HEARTBEATS},

	/* records */
	{"converters", "", "custom converters change values"},
	{"csfle.enabled", "false", ENCRYPTION},
	{"rule.*", "", ENCRYPTION},
	{"post.processors", "", "post processors change values; the option toast replaces ReselectColumnsPostProcessor"},
	{"post.processors.*", NULL, "no post processor is in use"},
	{"key.converter.decimal.format value.converter.decimal.format", "base64", BASE64},
	{"money.fraction.digits", "2", "money always has two digits after the point"},
	{"unavailable.value.placeholder toasted.value.placeholder", "__debezium_unavailable_value",
	"the placeholder cannot be changed"},
	{"xmin.fetch.interval.ms", "0", "source.xmin is always null"},
	{"truncate.handling.mode", "skip", "use skipped.operations"},
	{"source.struct.version", "v2", "source would have other fields"},
	{"sourceinfo.struct.maker", "io.debezium.connector.postgresql.PostgresSourceInfoStructMaker",
	"source would have other fields"},
	{"transaction.metadata.factory", "io.debezium.pipeline.txmetadata.DefaultTransactionMetadataFactory",
	"transaction would have other fields"},
	{"topic.naming.strategy", "io.debezium.schema.SchemaTopicNamingStrategy", "topics would have other names"},
	{"topic.regex topic.replacement topic.key.*", NULL, "it belongs to another topic.naming.strategy"},
	{"multi.partition.mode", "false", "topics would have other names"},
	{"task.id", "0", "the header __debezium.context.taskId is always 0"},
	{"transaction.topic", "", "use topic.transaction"},
	{"topic.transaction", NULL, "provide.transaction.metadata is off"},
	{"message.prefix.include.list message.prefix.exclude.list", NULL,
	"the connector sends no messages of pg_logical_emit_message()"},
	{"event.converting.failure.handling.mode", NULL, "the option undeliverable says what becomes of such a record"},
	{"schema.refresh.mode", NULL, "the pipeline always has the table's definition at the time of a change"},

	/* the connector's process */
	{"max.batch.size max.queue.size max.queue.size.in.bytes queue.provider.type poll.interval.ms "
		"poll.dispatch.interval.ms query.fetch.size streaming.delay.ms topic.cache.size errors.max.retries "
		"retriable.restart.connector.wait.ms executor.shutdown.timeout.ms custom.metric.tags custom.sanitize.pattern "
		"statistics.metrics.enabled guardrail.collections.* memory.management.* openlineage.integration.* "
		"internal.custom.retriable.exception internal.advanced.metrics.enable "
	"internal.offset.activity.monitor.interval.ms", NULL, TUNING},
	{NULL, NULL, NULL}
};

static const TkSettingRule producer_rules[] = {
	{"partitioner.class", "org.apache.kafka.clients.producer.internals.DefaultPartitioner",
	"keys would go to other partitions"},
	{"partitioner.ignore.keys", "false", "keys would go to other partitions"},
	{"partitioner.adaptive.partitioning.enable partitioner.availability.timeout.ms", NULL, TUNING},
	{"interceptor.classes", "", "an interceptor may change records"},
	{"key.serializer", "org.apache.kafka.common.serialization.ByteArraySerializer", "keys would have other bytes"},
	{"value.serializer", "org.apache.kafka.common.serialization.ByteArraySerializer", "values would have other bytes"},
	{"max.request.size", NULL, "a record may be as large as its topic allows"},
	{"compression.*", NULL, "the option compression says how batches are compressed"},
	{"bootstrap.* security.* sasl.* ssl.* client.* socket.* metadata.* reconnect.* connections.max.idle.ms "
	"send.buffer.bytes receive.buffer.bytes request.timeout.ms", NULL, CLIENT},
	{"auto.create.topics.enable", NULL, "only brokers have this setting"},
	{"acks batch.size buffer.memory delivery.timeout.ms enable.idempotence enable.metrics.push linger.ms "
	"max.block.ms max.in.flight.requests.per.connection metric* retries retry.* transaction*", NULL, TUNING},
	{NULL, NULL, NULL}
};

/* Has a captured column this type, also as the base of a domain or in an array? */
static bool
captures_type(const TkConnector *c, Oid type)
{
	ListCell   *lc;

	for (int i = 0; i < list_length(c->tables); i++)
	{
		foreach(lc, ((const TkCapturedTable *) list_nth(c->tables, i))->columns)
		{
			Oid			own = ((const TkCapturedColumn *) lfirst(lc))->type;
			Oid			element = get_base_element_type(own);

			if (getBaseType(OidIsValid(element) ? element : own) == type)
				return true;
		}
	}
	return false;
}

void
tk_judge_other_settings(TkConnector *c)
{
	bool		precise = tk_is_among(tk_take(c, "decimal.handling.mode", "precise"), "precise");

	if (!precise || (!captures_type(c, NUMERICOID) && !captures_type(c, MONEYOID)))
	{
		tk_pass_over_settings(c, "key.converter.decimal.format", "no column is a precise decimal now; " BASE64);
		tk_pass_over_settings(c, "value.converter.decimal.format", "no column is a precise decimal now; " BASE64);
	}
	if (!captures_type(c, MONEYOID))
		tk_pass_over_settings(c, "money.fraction.digits", "no column is money now; a later one gets two digits");

	/* The connector's tables belong to no database, so none passes this list.  Only here does Debezium skip it. */
	if (tk_find_setting(c, "schema.include.list") != NULL && tk_find_setting(c, "table.include.list") == NULL &&
		tk_find_setting(c, "table.exclude.list") == NULL)
	{
		tk_pass_over_settings(c, "database.include.list", UNUSED);
		tk_pass_over_settings(c, "database.whitelist", UNUSED);
	}
	else if (tk_is_before(c, 2, 0) && tk_take(c, "database.whitelist", NULL) != NULL)
		tk_refuse_setting(c, "database.whitelist", NO_TABLE);
	tk_supersede_old_lists(c);
	tk_judge_settings(c, "", connector_rules);
	tk_judge_settings(c, "producer.override.", producer_rules);
}
