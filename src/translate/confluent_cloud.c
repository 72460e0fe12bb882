/*
 * confluent_cloud.c
 *	  Turns the settings of Confluent Cloud's PostgresCdcSource and PostgresCdcSourceV2 into those of a connector.
 *
 * Both are Debezium behind a template, which chooses converters and a transformation by words, and has defaults of its
 * own.  They run only there, so the tests can't compare records with them.  The script therefore names each default
 * that it takes from Confluent's manual and templates, and a setting that these lack is refused.
 */
#include "postgres.h"

#include "translate/json_text.h"
#include "translate/steps.h"
#include "translate/version.h"

#define V1 "PostgresCdcSource"
#define V2 "PostgresCdcSourceV2"
#define UNWRAP "transforms.unwrap."
#define OTHER_FORMAT "it belongs to another format"

/* What the templates pass on, of the settings that become options */
#define OFFERED "connector.class output. json.output.decimal.format after.state.only after.state.only. " \
	"key.converter value.converter key.converter. value.converter. header.converter transforms transforms. " \
	"predicates predicates. topic.creation. plugin.name slot.name slot.drop.on.stop publication.name " \
	"publication.autocreate.mode snapshot.mode table.include.list table.exclude.list column.exclude.list " \
	"tombstones.on.delete provide.transaction.metadata decimal.handling.mode binary.handling.mode " \
	"hstore.handling.mode interval.handling.mode time.precision.mode datatype.propagate.source.type " \
	"event.processing.failure.handling.mode errors.tolerance include.schema.comments unavailable.value.placeholder " \
	"producer.override.compression.type "
#define OFFERED_BY_V1 OFFERED "database.server.name table.whitelist table.blacklist cleanup.policy"
#define OFFERED_BY_V2 OFFERED "topic.prefix topic.transaction schema.include.list schema.exclude.list " \
	"column.include.list column.propagate.source.type message.key.columns message.prefix. skipped.operations " \
	"skip.messages.without.change publish.via.partition.root include.unknown.datatypes money.fraction.digits " \
	"schema.name.adjustment.mode field.name.adjustment.mode"

/* The console writes the settings of converters for every format.  A converter that reads one has taken it before. */
#define WITHOUT_EFFECT "kafka.auth.mode kafka.api.key kafka.api.secret kafka.service.account. kafka.user.id " \
	"kafka.endpoint kafka.region kafka.dedicated schema.registry.url sr.service.account.id cloud.environment " \
	"cloud.provider authentication.method provider.integration.id secret.manager secret.manager. " \
	"connector.egress.whitelist auto.restart.on.user.error datapreview.schemas.enable converter.schemas.enable " \
	"converter.replace.null.with.default converter.ignore.default.for.nullables converter.key.subject.name.strategy " \
	"converter.value.subject.name.strategy converter.reference.subject.name.strategy"

static const TkSettingRule cloud_rules[] = {
	{"exactly.once.enabled", NULL, "the pipeline always sends exactly once"},
	{"schema.context.name", "default", "add /contexts/.NAME to the server's schema.registry.url, and remove it"},
	{"value.converter.connect.meta.data", "true", "schemas would differ"},
	{"value.converter.flatten.singleton.unions", "false", "schemas would differ"},
	{"json.output.decimal.format", NULL, OTHER_FORMAT},
	{"after.state.only.replace.null.with.default", NULL, "after.state.only is off"},
	{NULL, NULL, NULL}
};

const char *
tk_find_cloud_version(const TkConnector *c)
{
	const TkSetting *class = tk_find_setting(c, "connector.class");

	if (class == NULL || !tk_is_among(class->value, V1 " " V2))
		return NULL;
	return tk_is_among(class->value, V1) ? "1.9" : "3.2";
}

/* Gives the connector a setting that it lacks, and returns whether it did. */
static bool
add_setting(TkConnector *c, const char *name, const char *value)
{
	TkSetting	setting = {.name = pstrdup(name),.value = pstrdup(value)};

	if (tk_find_setting(c, name) != NULL)
		return false;
	c->settings = lappend(c->settings, memcpy(palloc(sizeof(setting)), &setting, sizeof(setting)));
	return true;
}

static void
assume_default(TkConnector *c, List **assumed, const char *name, const char *value)
{
	if (add_setting(c, name, value))
		*assumed = lappend(*assumed, psprintf("%s=%s", name, value));
}

/* Gives a setting of the template the connector's name for it. */
static void
rename_setting(TkConnector *c, const char *name, const char *new_name)
{
	if (tk_find_setting(c, name) == NULL)
		return;
	if (!add_setting(c, new_name, tk_take(c, name, "")) &&
		!tk_is_among(tk_take(c, name, ""), tk_find_setting(c, new_name)->value))
		tk_refuse_setting(c, name, "it contradicts %s", new_name);
}

/* side: "key" or "value".  formats: the words that the setting may have. */
static void
choose_converter(TkConnector *c, List **assumed, const char *side, const char *setting, const char *formats)
{
	char	   *converter = psprintf("%s.converter", side);
	TkSetting  *strategy = tk_find_setting(c, psprintf("%s.%s.subject.name.strategy", converter, side));
	const char *format;
	const char *class;

	assume_default(c, assumed, setting, "JSON");
	format = tk_take_word(c, setting, formats);
	class = tk_name_converter(format);
	if (!add_setting(c, converter, class) && strcmp(tk_take(c, converter, ""), class) != 0)
		tk_refuse_setting(c, converter, "Confluent Cloud chooses it by %s", setting);
	if (strcmp(format, "JSON") == 0)
		assume_default(c, assumed, psprintf("%s.schemas.enable", converter), "false");
	if (strcmp(format, "AVRO") == 0)
		tk_pass_over_settings(c, psprintf("%s.decimal.format", converter), OTHER_FORMAT);
	else if (strcmp(side, "value") == 0)
		rename_setting(c, "json.output.decimal.format", "value.converter.decimal.format");
	if (strategy != NULL && strchr(strategy->value, '.') == NULL)
		strategy->value = psprintf("io.confluent.kafka.serializers.subject.%s", strategy->value);
}

/* The template's transformation is named unwrap. */
static void
add_unwrapping(TkConnector *c, List **assumed)
{
	TkSetting  *chain;

	if (tk_find_settings(c, UNWRAP) != NIL)
		tk_refuse_setting(c, "after.state.only", "it needs the name unwrap for a transformation of its own");
	(void) add_setting(c, "transforms", "");
	chain = tk_find_setting(c, "transforms");
	chain->value = psprintf("unwrap,%s", chain->value);
	(void) add_setting(c, UNWRAP "type", "io.debezium.transforms.ExtractNewRecordState");
	rename_setting(c, "after.state.only.replace.null.with.default", UNWRAP "replace.null.with.default");
	if (tk_is_before(c, 3, 2))
	{
		(void) add_setting(c, UNWRAP "delete.handling.mode", "rewrite");
		(void) add_setting(c, UNWRAP "drop.tombstones", "false");
	}
	else
		(void) add_setting(c, UNWRAP "delete.tombstone.handling.mode", "rewrite-with-tombstone");
	*assumed = lappend(*assumed, "after.state.only adds the field __deleted, keeps deletes and tombstones, and comes "
					   "before other transformations");
}

void
tk_read_confluent_cloud(TkConnector *c)
{
	List	   *assumed = NIL;
	bool		is_v1;

	if (tk_find_cloud_version(c) == NULL)
		return;
	is_v1 = tk_is_among(tk_take(c, "connector.class", ""), V1);
	c->cloud_settings = tk_find_settings(c, "");
	c->cloud_offers = is_v1 ? OFFERED_BY_V1 : OFFERED_BY_V2;
	tk_find_setting(c, "connector.class")->value = "PostgresConnector";

	assume_default(c, &assumed, "plugin.name", "pgoutput");
	choose_converter(c, &assumed, "value", "output.data.format", "JSON AVRO JSON_SR");
	choose_converter(c, &assumed, "key", "output.key.format", "JSON AVRO JSON_SR STRING");
	rename_setting(c, "cleanup.policy", "topic.creation.default.cleanup.policy");
	rename_setting(c, "topic.creation.topic_prefix_match.partitions", "topic.creation.default.partitions");
	assume_default(c, &assumed, "topic.creation.default.partitions", "1");
	assume_default(c, &assumed, "topic.creation.default.max.message.bytes", TK_CLOUD_RECORD_BYTES);
	assume_default(c, &assumed, "after.state.only", is_v1 ? "true" : "false");
	if (tk_take_bool(c, "after.state.only", is_v1))
		add_unwrapping(c, &assumed);
	if (!is_v1 && tk_take_bool(c, "provide.transaction.metadata", false) &&
		strchr(tk_take(c, "topic.transaction", "{"), '{') != NULL)
		tk_refuse_setting(c, "topic.transaction", "its default has the connector's id; write it, as in "
						  "lcc-abc123.transaction");
	tk_sort_settings(c->settings);
	tk_add_note(c, psprintf("Confluent Cloud's connector is assumed to be Debezium with these defaults: %s. COMPARE "
							"THEM WITH A RECORD OF THE CONNECTOR.", tk_join(assumed, "; ")));
}

void
tk_judge_cloud_settings(TkConnector *c)
{
	ListCell   *lc;

	tk_judge_settings(c, "", cloud_rules);
	foreach(lc, c->cloud_settings)
	{
		TkSetting  *setting = (TkSetting *) lfirst(lc);
		bool		of_converter = tk_is_listed(setting->name, "key.converter. value.converter.");

		if (setting->fate == TK_FATE_TRANSLATED && !tk_is_listed(setting->name, c->cloud_offers))
			tk_refuse_setting(c, setting->name, "Confluent documents no such property for this connector, which may "
							  "ignore it; if the records show that, remove it");
		else if (setting->fate == TK_FATE_UNKNOWN &&
				 tk_is_listed(of_converter ? strchr(setting->name, '.') + 1 : setting->name, WITHOUT_EFFECT))
		{
			setting->fate = TK_FATE_NO_EFFECT;
			setting->reason = of_converter ? OTHER_FORMAT : "the account and hosting at Confluent Cloud";
		}
	}
}
