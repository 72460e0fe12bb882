/*
 * debezium_server.c
 *	  Turns the application.properties of Debezium Server into the settings of a connector.
 *
 * The server gives its connector the properties with certain prefixes, and chooses the converters by words.  Its sink
 * for Kafka takes only the topic, key, value and headers of a record, and headers are always JSON.
 */
#include "postgres.h"

#include "lib/stringinfo.h"

#include "translate/steps.h"

#define SOURCE "debezium.source."
#define FORMAT "debezium.format."
#define FORMATS "json jsonbytearray avro simplestring binary"
#define PRODUCER "debezium.sink.kafka.producer."
#define SERIALIZERS "org.apache.kafka.common.serialization.StringSerializer " \
	"org.apache.kafka.common.serialization.ByteArraySerializer"
#define JSON_HEADERS "Debezium Server writes headers as JSON. The pipeline writes them as text, like Kafka Connect."
#define RUNTIME "the pipeline runs inside the database"

/* Prefixes, and those that take their place.  If two properties get the same name, that of the earlier row counts. */
static const char *const prefixes[][2] = {
	{FORMAT "key.", "key.converter."},
	{FORMAT "value.", "value.converter."},
	{FORMAT "header.", "header.converter."},
	{"debezium.transforms", "transforms"},
	{"debezium.predicates", "predicates"},
	{SOURCE, ""},
	{FORMAT, "key.converter. value.converter. header.converter."},
	{PRODUCER, "producer.override."}
};

static const TkSettingRule server_rules[] = {
	{SOURCE "key.converter " SOURCE "value.converter " SOURCE "header.converter", NULL,
	"Debezium Server chooses its converters by debezium.format"},
	{SOURCE "converter.*", "", "use debezium.format"},
	{SOURCE "producer.override.*", NULL, "only debezium.sink.kafka.producer sets the producer of Debezium Server"},
	{PRODUCER "key.serializer", SERIALIZERS, "keys would have other bytes"},
	{PRODUCER "value.serializer", SERIALIZERS, "values would have other bytes"},
	{"debezium.sink.kafka.wait.message.delivery.timeout.ms debezium.termination.wait "
	"debezium.api.enabled", NULL, RUNTIME},
	{"quarkus.debezium.*", "", "use debezium.source"},
	{"quarkus.*", NULL, RUNTIME},
	{NULL, NULL, NULL}
};

/* The server replaces each ${name} that has no dollar sign or backslash before it. */
static void
read_expressions(TkSetting *setting)
{
	StringInfoData value;

	initStringInfo(&value);
	for (const char *at = setting->value; *at != '\0'; at++)
	{
		if ((*at == '$' || *at == '\\') && strncmp(at + 1, "${", 2) == 0)
			at++;
		else if (strncmp(at, "${", 2) == 0)
			setting->has_expression = true;
		appendStringInfoChar(&value, *at);
	}
	setting->value = value.data;
}

static void
add_setting(TkConnector *c, const TkSetting *model, char *name)
{
	TkSetting  *setting = palloc(sizeof(TkSetting));

	*setting = *model;
	setting->name = name;
	if (tk_find_setting(c, name) == NULL || strcmp(tk_find_setting(c, name)->name, name) != 0)
		c->settings = lappend(c->settings, setting);
}

/* Returns the settings that have no verdict, and leaves the others to the connector. */
static List *
take_unjudged(TkConnector *c)
{
	List	   *unjudged = NIL;
	ListCell   *lc;

	foreach(lc, c->settings)
	{
		if (((const TkSetting *) lfirst(lc))->fate != TK_FATE_UNKNOWN)
			continue;
		unjudged = lappend(unjudged, lfirst(lc));
		c->settings = foreach_delete_current(c->settings, lc);
	}
	return unjudged;
}

/* Gives the connector the settings with this prefix, and returns the others. */
static List *
move_settings(TkConnector *c, List *settings, const char *prefix, const char *replacements)
{
	List	   *names = *replacements != '\0' ? tk_split(replacements, ' ') : list_make1(pstrdup(""));
	ListCell   *lc;
	ListCell   *name;

	foreach(lc, settings)
	{
		const TkSetting *setting = (const TkSetting *) lfirst(lc);

		if (strncmp(setting->name, prefix, strlen(prefix)) != 0)
			continue;
		foreach(name, names)
			add_setting(c, setting, psprintf("%s%s", (const char *) lfirst(name), setting->name + strlen(prefix)));
		settings = foreach_delete_current(settings, lc);
	}
	return settings;
}

static void
rename_settings(TkConnector *c)
{
	TkSetting	key = {.value = tk_name_converter(tk_take_word(c, FORMAT "key", FORMATS))};
	TkSetting	value = {.value = tk_name_converter(tk_take_word(c, FORMAT "value", FORMATS))};
	List	   *rest = take_unjudged(c);
	ListCell   *lc;

	add_setting(c, &key, pstrdup("key.converter"));
	add_setting(c, &value, pstrdup("value.converter"));
	for (size_t i = 0; i < lengthof(prefixes); i++)
		rest = move_settings(c, rest, prefixes[i][0], prefixes[i][1]);
	foreach(lc, rest)
		((TkSetting *) lfirst(lc))->is_stray = true;
	c->settings = list_concat(c->settings, rest);
	tk_sort_settings(c->settings);
}

/* Headers that somebody has asked for have readers, so a comment in the script would not do. */
static void
check_transforms(TkConnector *c)
{
	bool		adds_headers = false;
	ListCell   *lc;

	foreach(lc, tk_find_settings(c, "transforms."))
	{
		const TkSetting *setting = (const TkSetting *) lfirst(lc);

		adds_headers |= (tk_has_suffix(setting, ".add.headers") && *setting->value != '\0') ||
			(tk_has_suffix(setting, ".type") && strstr(setting->value, "EventRouter") != NULL);
		if (tk_has_suffix(setting, ".table.field.event.timestamp") ||
			(tk_has_suffix(setting, ".additional.placement") && strstr(setting->value, ":partition") != NULL))
			tk_refuse_setting(c, setting->name, "Debezium Server does not pass on a record's timestamp or partition");
	}
	if (adds_headers)
		ereport(WARNING,
				(errmsg("the headers that the transformations add will have other bytes"),
				 errdetail(JSON_HEADERS),
				 errhint("Let consumers read both forms before you run the script.")));
}

void
tk_read_debezium_server(TkConnector *c)
{
	ListCell   *lc;

	if (tk_find_settings(c, SOURCE) == NIL)
		return;
	foreach(lc, tk_find_settings(c, ""))
		read_expressions(lfirst(lc));
	(void) tk_take_word(c, "debezium.sink.type", "kafka");
	(void) tk_take_word(c, FORMAT "header", "json jsonbytearray");
	tk_judge_settings(c, "", server_rules);
	rename_settings(c);

	tk_pass_over_settings(c, "header.converter.", "the pipeline writes headers as text");
	tk_add_note(c, JSON_HEADERS);
	check_transforms(c);
}
