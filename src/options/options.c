/*
 * options.c
 *	  The options of pipelines and tables, their defaults, and whether they fit together.
 *
 * These options are jsonb objects, which option_reader.c reads by the tables
 * below.  The worker parses stored options by the same code that checked them.
 */
#include "postgres.h"

#include <limits.h>

#include "miscadmin.h"

#include "base/pg_compat.h"
#include "options/option_reader.h"
#include "options/option_values.h"
#include "options/options.h"
#include "options/permit.h"
#include "own_catalog/relay_copies.h"

const char *const tk_operation_names[TK_OPERATIONS] = {"insert", "update", "delete", "truncate"};

/* A row has the name, the kind and the field, and then the default and the words or range if the kind has these. */
#define FIELD(type, field) .offset = offsetof(type, field), .size = sizeof(((type *) NULL)->field)
#define PIPELINE(field) FIELD(TkPipelineOptions, field)
#define TABLE(field) FIELD(TkTableOptions, field)
#define OUTBOX(field) FIELD(TkOutboxOptions, field)
#define RANGE(from, to) .min = (from), .max = (to)
#define AT_MOST(length) .max = (length)
#define EXPECTED(text) .expected = (text)

#define LOSSES \
	{{"dropped", TK_LOSS_DROPPED}, {"partition_removed", TK_LOSS_PARTITION}, {"replaced", TK_LOSS_TABLE}}, \
	EXPECTED("a list of dropped, partition_removed and replaced")
#define OPERATIONS \
	{{"insert", TK_OP_INSERT}, {"update", TK_OP_UPDATE}, {"delete", TK_OP_DELETE}, {"truncate", TK_OP_TRUNCATE}}, \
	EXPECTED("a list of insert, update, delete and truncate")
#define PATTERNS EXPECTED("a list of regular expressions for \"schema.table\"")
#define OUTBOX_FORMATS \
	{{"raw", TK_OUTBOX_RAW}, {"string", TK_OUTBOX_STRING}, {"json", TK_OUTBOX_JSON}, \
	 {"json_with_schema", TK_OUTBOX_JSON_WITH_SCHEMA}}

static const OptionSpec source_specs[] = {
	{"database", OPTION_STRING, PIPELINE(source_database)},
	{"lsn_shift", OPTION_SIZE, PIPELINE(lsn_shift), 0, RANGE(0, INT64CONST(1) << 53)},
	{0}
};

static const OptionSpec type_choice_specs[] = {
	{"columns", OPTION_PATTERNS, PIPELINE(column_types.columns),
	EXPECTED("a list of regular expressions for \"schema.table.column\"")},
	{"types", OPTION_PATTERNS, PIPELINE(column_types.types),
	EXPECTED("a list of regular expressions for \"schema.table.type\"")},
	{0}
};

static const OptionSpec rule_specs[] = {
	{"pattern", OPTION_STRING, FIELD(TkColumnRule, pattern)},
	{"mask", OPTION_RULE_MASK, FIELD(TkColumnRule, mask)},
	{0}
};

static const OptionSpec table_rule_specs[] = {
	{"pattern", OPTION_STRING, FIELD(TkTableRule, pattern)},
	{"options", OPTION_JSON, FIELD(TkTableRule, options), EXPECTED("an object with options of a table")},
	{0}
};

static const OptionSpec pipeline_specs[] = {
	{"checkpoint_interval", OPTION_DURATION, PIPELINE(checkpoint_interval), -1, RANGE(0, INT_MAX)},
	{"checkpoint_timeout", OPTION_DURATION, PIPELINE(checkpoint_timeout), 10 * 60 * 1000, RANGE(1000, INT_MAX)},
	{"checkpoint_max_records", OPTION_INT, PIPELINE(checkpoint_max_records), 1000000, RANGE(1, INT_MAX)},
	{"checkpoint_max_bytes", OPTION_SIZE, PIPELINE(checkpoint_max_bytes), 1 << 30, RANGE(1024, INT64CONST(1) << 40)},
	{"max_concurrent_checkpoints", OPTION_INT, PIPELINE(max_concurrent_checkpoints), 1,
	RANGE(1, TK_MAX_CONCURRENT_CHECKPOINTS)},
	{"tolerable_failed_checkpoints", OPTION_INT, PIPELINE(tolerable_failed_checkpoints), -1, RANGE(-1, INT_MAX)},
	{"retained_checkpoints", OPTION_INT, PIPELINE(retained_checkpoints), 100, RANGE(2, 10000)},
	{"transactional_id_prefix", OPTION_PREFIX, PIPELINE(transactional_id_prefix), AT_MOST(TK_PREFIX_MAX)},
	{"transaction_timeout", OPTION_DURATION, PIPELINE(transaction_timeout), 15 * 60 * 1000, RANGE(1000, INT_MAX)},
	{"progress_topic", OPTION_TOPIC, PIPELINE(progress_topic)},
	{"compression", OPTION_WORD, PIPELINE(compression), TK_CODEC_OF_SERVER,
		{{"none", TK_CODEC_NONE}, {"gzip", TK_CODEC_GZIP}, {"snappy", TK_CODEC_SNAPPY}, {"lz4", TK_CODEC_LZ4},
	{"zstd", TK_CODEC_ZSTD}}},
	{"envelope", OPTION_ENVELOPE, PIPELINE(envelope)},
	{"tombstones", OPTION_BOOL, PIPELINE(tombstones), true},
	{"deletes", OPTION_WORD, PIPELINE(layout.deletes), TK_DELETES_TOMBSTONE,
		{{"tombstone", TK_DELETES_TOMBSTONE}, {"null", TK_DELETES_NULL}, {"rewrite", TK_DELETES_REWRITE},
	{"drop", TK_DELETES_DROP}}},
	{"add_fields", OPTION_ADDITIONS, PIPELINE(layout.fields), AT_MOST(TK_ADDED_FIELDS_MAX)},
	{"add_headers", OPTION_ADDITIONS, PIPELINE(layout.headers), AT_MOST(TK_ADDED_HEADERS_MAX)},
	{"rename", OPTION_RENAMES, PIPELINE(renames)},
	{"key_format", OPTION_WORD, PIPELINE(layout.key_format), TK_KEY_LIKE_VALUE,
	{{"json", TK_KEY_JSON}, {"string", TK_KEY_STRING}}},
	{"key_schemas", OPTION_BOOL, PIPELINE(layout.key_schemas)},
	{"bare_key", OPTION_BOOL, PIPELINE(layout.bare_key), false},
	{"conventions", OPTION_WORD, PIPELINE(layout.like_debezium), false, {{"own", false}, {"debezium", true}}},
	{"context_headers", OPTION_BOOL, PIPELINE(layout.context_headers), false},
	{"changed_header", OPTION_PREFIX, PIPELINE(layout.changed_header), AT_MOST(TK_HEADER_NAME_MAX)},
	{"unchanged_header", OPTION_PREFIX, PIPELINE(layout.unchanged_header), AT_MOST(TK_HEADER_NAME_MAX)},
	{"operations", OPTION_FLAGS, PIPELINE(operations), TK_OP_INSERT | TK_OP_UPDATE | TK_OP_DELETE, OPERATIONS},
	{"skip_unchanged", OPTION_BOOL, PIPELINE(skip_unchanged), false},
	{"origin", OPTION_WORD, PIPELINE(any_origin), true, {{"any", true}, {"none", false}}},
	{"json", OPTION_WORD, PIPELINE(json), TK_JSON_DEFAULT, {{"string", TK_JSON_STRING}, {"inline", TK_JSON_INLINE}}},
	{"scalars", OPTION_WORD, PIPELINE(scalars), TK_SCALARS_READABLE,
	{{"readable", TK_SCALARS_READABLE}, {"debezium", TK_SCALARS_DEBEZIUM}}},
	{"bigints", OPTION_WORD, PIPELINE(modes.string_bigints), false, {{"number", false}, {"string", true}}},
	{"time_precision", OPTION_WORD, PIPELINE(modes.time_digits), 0, {{"milliseconds", 3}, {"microseconds", 6}}},
	{"decimals", OPTION_WORD, PIPELINE(modes.decimals), TK_DECIMALS_PRECISE,
	{{"precise", TK_DECIMALS_PRECISE}, {"string", TK_DECIMALS_STRING}, {"double", TK_DECIMALS_DOUBLE}}},
	{"times", OPTION_WORD, PIPELINE(modes.times), TK_TIMES_ADAPTIVE,
		{{"adaptive", TK_TIMES_ADAPTIVE}, {"adaptive_time_microseconds", TK_TIMES_ADAPTIVE_TIME_MICROSECONDS},
		{"connect", TK_TIMES_CONNECT}, {"isostring", TK_TIMES_ISOSTRING}, {"microseconds", TK_TIMES_MICROSECONDS},
	{"nanoseconds", TK_TIMES_NANOSECONDS}}},
	{"binaries", OPTION_WORD, PIPELINE(modes.binaries), TK_BINARIES_BYTES,
		{{"bytes", TK_BINARIES_BYTES}, {"base64", TK_BINARIES_BASE64}, {"base64-url-safe", TK_BINARIES_BASE64_URL},
	{"hex", TK_BINARIES_HEX}}},
	{"intervals", OPTION_WORD, PIPELINE(modes.string_intervals), false, {{"numeric", false}, {"string", true}}},
	{"hstores", OPTION_WORD, PIPELINE(modes.map_hstores), false, {{"json", false}, {"map", true}}},
	{"unknown_types", OPTION_WORD, PIPELINE(modes.unknown_as_bytes), false, {{"omit", false}, {"bytes", true}}},
	{"column_defaults", OPTION_WORD, PIPELINE(modes.defaults), TK_DEFAULTS_NONE,
	{{"none", TK_DEFAULTS_NONE}, {"schema", TK_DEFAULTS_SCHEMA}, {"replace_null", TK_DEFAULTS_REPLACE_NULL}}},
	{"source_defaults", OPTION_BOOL, PIPELINE(source_defaults), true},
	{"column_types", OPTION_BOOL_OR_OBJECT, PIPELINE(column_types.all),.members = type_choice_specs,
		EXPECTED("true, false or an object such as "
				 "{\"columns\": [\"public[.]orders[.].*\"], \"types\": [\".*[.]varchar\"]}")},
	{"schemas", OPTION_BOOL, PIPELINE(schemas), false},
	{"format", OPTION_WORD, PIPELINE(format), TK_FORMAT_JSON,
		{{"json", TK_FORMAT_JSON}, {"avro", TK_FORMAT_AVRO}, {"protobuf", TK_FORMAT_PROTOBUF},
	{"json_schema", TK_FORMAT_JSON_SCHEMA}}},
	{"subject_strategy", OPTION_WORD, PIPELINE(subject_strategy), TK_SUBJECT_TOPIC,
	{{"topic", TK_SUBJECT_TOPIC}, {"record", TK_SUBJECT_RECORD}, {"topic_record", TK_SUBJECT_TOPIC_RECORD}}},
	{"register_schemas", OPTION_BOOL, PIPELINE(register_schemas), true},
	{"confluent_decimal", OPTION_BOOL, PIPELINE(confluent_decimal), false},
	{"source_name", OPTION_PREFIX, PIPELINE(source_name), AT_MOST(TK_PREFIX_MAX)},
	{"continue_source", OPTION_OBJECT,.members = source_specs,
	EXPECTED("an object such as {\"database\": \"shop\", \"lsn_shift\": 26734520}, or on a relay true")},
	{"metadata_headers", OPTION_BOOL, PIPELINE(metadata_headers)},
	{"transaction_metadata", OPTION_BOOL, PIPELINE(transaction_metadata), false},
	{"watermark_interval", OPTION_DURATION, PIPELINE(watermark_interval), 0, RANGE(10, INT_MAX)},
	{"undeliverable", OPTION_WORD, PIPELINE(undeliverable), TK_UNDELIVERABLE_FAIL,
	{{"fail", TK_UNDELIVERABLE_FAIL}, {"dead_letter", TK_UNDELIVERABLE_DEAD_LETTER}}},
	{"cut_large_values", OPTION_BOOL, PIPELINE(cut_large_values), false},
	{"standby_confirms", OPTION_INT, PIPELINE(standby_confirms), -1, RANGE(0, 100)},
	{"snapshot", OPTION_WORD, PIPELINE(snapshot), true, {{"initial", true}, {"none", false}}},
	{"snapshot_metadata", OPTION_BOOL, PIPELINE(snapshot_metadata), false},
	{"resend_history", OPTION_BOOL, PIPELINE(resend_history), false},
	{"resend_shared_keys", OPTION_BOOL, PIPELINE(resend_shared_keys), true},
	{"auto_repair", OPTION_WORD, PIPELINE(auto_repair), TK_AUTO_REPAIR_ALL,
	{{"off", TK_AUTO_REPAIR_OFF}, {"rows", TK_AUTO_REPAIR_ROWS}, {"all", TK_AUTO_REPAIR_ALL}}},
	{"auto_delete", OPTION_FLAGS, PIPELINE(auto_delete), TK_LOSS_DROPPED, LOSSES,.may_be_empty = true},
	{"follow", OPTION_WORD, PIPELINE(follow_name), true, {{"table", false}, {"name", true}}},
	{"set_replica_identity", OPTION_BOOL, PIPELINE(set_replica_identity), true},
	{"include", OPTION_PATTERNS, PIPELINE(include), PATTERNS},
	{"exclude", OPTION_PATTERNS, PIPELINE(exclude), PATTERNS},
	{"expect", OPTION_PATTERNS, PIPELINE(expect), PATTERNS},
	{"messages", OPTION_PATTERNS, PIPELINE(messages), EXPECTED("a list of regular expressions for prefixes")},
	{"column_rules", OPTION_COLUMN_RULES, PIPELINE(column_rules),.members = rule_specs},
	{"omit_secrets", OPTION_BOOL, PIPELINE(omit_secrets), false},
	{"table_rules", OPTION_TABLE_RULES, PIPELINE(table_rules),.members = table_rule_specs},
	{"hosts", OPTION_LIST, PIPELINE(hosts), EXPECTED("a list of the names of hosts")},
	{"toast", OPTION_WORD, PIPELINE(toast), TK_TOAST_FETCH,
	{{"fetch", TK_TOAST_FETCH}, {"placeholder", TK_TOAST_PLACEHOLDER}, {"by_topic", TK_TOAST_BY_TOPIC}}},
	{"generated_columns", OPTION_BOOL, PIPELINE(generated_columns), true},
	{"children", OPTION_BOOL, PIPELINE(children), true},
	{"topic_prefix", OPTION_PREFIX, PIPELINE(routing.naming.prefix), AT_MOST(TK_PREFIX_MAX)},
	{"topic_delimiter", OPTION_PREFIX, PIPELINE(routing.naming.delimiter), AT_MOST(TK_DELIMITER_MAX)},
	{"topic_rules", OPTION_TOPIC_RULES, PIPELINE(routing.naming.rules)},
	{"schema_names", OPTION_WORD, PIPELINE(routing.naming.avro_names), false, {{"topic", false}, {"avro", true}}},
	{"default_key", OPTION_WORD, PIPELINE(routing.primary_key), false, {{"identity", false}, {"primary_key", true}}},
	{"partitions", OPTION_WORD, PIPELINE(routing.leaves), false, {{"root", false}, {"leaf", true}}},
	{"create_topics", OPTION_BOOL, PIPELINE(create_topics), true},
	{"compact_topics", OPTION_BOOL, PIPELINE(compact_topics), true},
	{"topic_partitions", OPTION_INT, PIPELINE(topic_partitions), -1, RANGE(1, TK_PARTITIONS_MAX)},
	{"topic_replication_factor", OPTION_INT, PIPELINE(topic_replication_factor), -1, RANGE(1, 1000)},
	{"topic_config", OPTION_CONFIGS, PIPELINE(topic_configs),
	.second_offset = offsetof(TkPipelineOptions, ntopic_configs)},
	{0}
};

static const OptionSpec outbox_specs[] = {
	{"topic", OPTION_STRING, OUTBOX(topic)},
	{"topic_rules", OPTION_TOPIC_RULES, OUTBOX(rules)},
	{"route_by", OPTION_STRING, OUTBOX(columns[TK_OUTBOX_ROUTE_BY])},
	{"id", OPTION_STRING, OUTBOX(columns[TK_OUTBOX_ID])},
	{"key", OPTION_STRING, OUTBOX(columns[TK_OUTBOX_KEY])},
	{"payload", OPTION_STRING, OUTBOX(columns[TK_OUTBOX_PAYLOAD])},
	{"timestamp", OPTION_STRING, OUTBOX(columns[TK_OUTBOX_TIMESTAMP])},
	{"partition", OPTION_STRING, OUTBOX(columns[TK_OUTBOX_PARTITION])},
	{"headers", OPTION_OUTBOX_PARTS, OUTBOX(headers)},
	{"fields", OPTION_OUTBOX_PARTS, OUTBOX(fields)},
	{"key_format", OPTION_WORD, OUTBOX(key_format), TK_OUTBOX_RAW, OUTBOX_FORMATS},
	{"value_format", OPTION_WORD, OUTBOX(value_format), TK_OUTBOX_RAW, OUTBOX_FORMATS},
	{"header_format", OPTION_WORD, OUTBOX(header_format), TK_OUTBOX_RAW, OUTBOX_FORMATS},
	{"expand", OPTION_BOOL, OUTBOX(expand), false},
	{"keep_nulls", OPTION_BOOL, OUTBOX(expansion.keep_nulls), false},
	{"keep_empty_arrays", OPTION_BOOL, OUTBOX(expansion.keep_empty_arrays), false},
	{"tombstones", OPTION_BOOL, OUTBOX(tombstones), false},
	{0}
};

static const OptionSpec table_specs[] = {
	{"topic", OPTION_TOPIC, TABLE(topic)},
	{"key", OPTION_LIST, TABLE(keys), EXPECTED("a list of column names")},
	{"partition_by", OPTION_LIST, TABLE(partition_by), EXPECTED("a list of column names")},
	{"operations", OPTION_FLAGS, TABLE(operations), 0, OPERATIONS},
	{"route", OPTION_WORD, TABLE(route), TK_ROUTE_CHANGES, {{"outbox", TK_ROUTE_OUTBOX}}},
	{"event_type_header", OPTION_BOOL, TABLE(event_type_header), false},
	{"outbox", OPTION_OUTBOX, TABLE(outbox),.members = outbox_specs},
	{"columns", OPTION_COLUMNS, TABLE(columns),.second_offset = offsetof(TkTableOptions, except)},
	{"where", OPTION_CONDITION, TABLE(where)},
	{"mask", OPTION_MASKS, TABLE(masks)},
	{"rename", OPTION_RENAMES, TABLE(renames)},
	{"children", OPTION_BOOL, TABLE(children), false},
	{"ignore_warnings", OPTION_WARNINGS, TABLE(ignored_warnings)},
	{"auto_delete", OPTION_FLAGS, TABLE(auto_delete), 0, LOSSES},
	{"topic_partitions", OPTION_INT, TABLE(topic_partitions), -1, RANGE(1, TK_PARTITIONS_MAX)},
	{"topic_config", OPTION_CONFIGS, TABLE(topic_configs),.second_offset = offsetof(TkTableOptions, ntopic_configs)},
	{0}
};

/* The names that a release has had for options of pipelines.  kafka.convert_options() converts the stored ones. */
static const struct
{
	const char *name;
	const char *hint;
}			removed_options[] = {
	{"oversize", "Use the option \"undeliverable\", which takes the same values."},
	{"resync_after_rewrite",
	"Use the option \"auto_repair\" with \"rows\" or \"all\", which is the default of a new pipeline."}
};

/* Is the option's field inside this member of TkPipelineOptions? */
#define IS_PART_OF(spec, member) \
	((spec)->offset >= offsetof(TkPipelineOptions, member) && \
	 (spec)->offset < offsetof(TkPipelineOptions, member) + sizeof(((TkPipelineOptions *) NULL)->member))

/* DDL statements parse options again and again, so a process collects the defaults only once. */
static const TkPipelineOptions *
get_defaults(void)
{
	static TkPipelineOptions defaults;

	if (defaults.envelope == NULL)
	{
		tk_set_default_options(pipeline_specs, &defaults);
		defaults.envelope = &tk_encoder_debezium;
	}
	return &defaults;
}

static void
check_value_modes(const TkPipelineOptions *options, const char *what)
{
	const TkPipelineOptions *defaults = get_defaults();

	if (options->scalars == TK_SCALARS_DEBEZIUM && options->modes.time_digits != 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("option \"time_precision\" of %s needs the scalars \"readable\"", what),
				 errdetail("With Debezium's scalars the option \"times\" chooses the precision."),
				 errhint("Set the option \"time_precision\" to null in the same call.")));
	if (options->scalars == TK_SCALARS_DEBEZIUM || memcmp(&options->modes, &defaults->modes, sizeof(TkValueModes)) == 0)
		return;
	for (const OptionSpec *spec = pipeline_specs; spec->name != NULL; spec++)
	{
		if (IS_PART_OF(spec, modes) && !IS_PART_OF(spec, modes.string_bigints) &&
			!IS_PART_OF(spec, modes.time_digits) &&
			memcmp((const char *) options + spec->offset, (const char *) defaults + spec->offset, spec->size) != 0)
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("option \"%s\" of %s needs the scalars \"debezium\"", spec->name, what),
					 errdetail("Readable scalars have one form for each type, and no defaults."),
					 errhint("Set the option \"scalars\" to \"debezium\" in the same call, or this one to null.")));
	}
}

TkPipelineOptions *
tk_parse_pipeline_options(Jsonb *options, const char *what)
{
	TkPipelineOptions *result = palloc(sizeof(TkPipelineOptions));

	/* A row may not be converted yet, as before the extension's update.  Its pipeline doesn't run until then. */
	for (int i = 0; i < (int) lengthof(removed_options); i++)
	{
		if (tk_has_option(options, removed_options[i].name))
			options = tk_remove_option(options, removed_options[i].name);
	}
	*result = *get_defaults();
	result->misreadings = tk_read_options(pipeline_specs, &options->root, result, what);

	/* These defaults depend on other options. */
	if (!tk_has_option(options, "metadata_headers"))
		result->metadata_headers = result->envelope->metadata_headers;
	result->sets_any_identity = result->set_replica_identity && tk_has_option(options, "set_replica_identity");
	result->sends_any_generated = result->generated_columns && tk_has_option(options, "generated_columns");
	tk_complete_layout(result, options, what);
	check_value_modes(result, what);

	if (result->checkpoint_interval >= result->transaction_timeout)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("checkpoint_interval (%d ms) of %s must be less than transaction_timeout (%d ms)",
						result->checkpoint_interval, what, result->transaction_timeout),
				 errdetail("Kafka would abort each transaction before its checkpoint.")));
	if (result->schemas && result->format != TK_FORMAT_JSON)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("option \"schemas\" of %s needs the format \"json\"", what),
				 errdetail("The schemas of the other formats are in a schema registry.")));
	if ((result->schemas || result->format != TK_FORMAT_JSON) && result->json == TK_JSON_INLINE)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("option \"json\" of %s cannot be \"inline\" together with \"%s\"", what,
						result->schemas ? "schemas" : "format"),
				 errdetail("A schema has no type for any JSON.")));
	return result;
}

static void
refuse_removed_options(Jsonb *options, const char *what)
{
	for (int i = 0; i < (int) lengthof(removed_options); i++)
	{
		if (tk_has_option(options, removed_options[i].name))
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("option \"%s\" of %s was removed", removed_options[i].name, what),
					 errhint("%s", removed_options[i].hint)));
	}
}

#define MAX_RULES 10000

/*
 * Checks each option alone.  Whether they fit together is known only after the
 * change was merged with the stored options.
 */
void
tk_check_pipeline_options(Jsonb *options, const char *what)
{
	TkPipelineOptions alone = {.any_origin = true};
	ListCell   *lc;

	refuse_removed_options(options, what);
	tk_refuse_misreadings(tk_read_options(pipeline_specs, &options->root, &alone, what));
	if (Max(list_length(alone.column_rules), list_length(alone.table_rules)) > MAX_RULES)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("option \"%s\" of %s has more than %d rules",
						list_length(alone.column_rules) > MAX_RULES ? "column_rules" : "table_rules", what, MAX_RULES),
				 errhint("Let one rule match many names, as \".*[.](email|phone)\" does.")));
	tk_check_patterns(alone.include, "include", what);
	tk_check_patterns(alone.exclude, "exclude", what);
	tk_check_patterns(alone.expect, "expect", what);
	tk_check_patterns(alone.column_types.columns, "column_types", what);
	tk_check_patterns(alone.column_types.types, "column_types", what);
	if (alone.messages != NIL && !superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("must be superuser to set option \"messages\" of %s", what),
				 errdetail("The pipeline would send the messages of all roles, and no mask applies to them.")));
	tk_check_patterns(alone.messages, "messages", what);
	foreach(lc, alone.column_rules)
		tk_check_patterns(list_make1(((TkColumnRule *) lfirst(lc))->pattern), "column_rules", what);
	foreach(lc, alone.table_rules)
	{
		const TkTableRule *rule = (const TkTableRule *) lfirst(lc);

		tk_check_patterns(list_make1(rule->pattern), "table_rules", what);
		(void) tk_parse_table_options(rule->options,
									  psprintf("table rule %d of %s", foreach_current_index(lc) + 1, what));
	}
	tk_check_topic_rules(alone.routing.naming.rules, what);
	tk_check_hosts(alone.hosts, what);
	if (!alone.any_origin)
		tk_refuse_on_relay("origin", what, "All changes of a relay are replicated ones, so none would be sent.");
}

List *
tk_list_event_topics(const TkPipelineOptions *options, const TkNaming *naming)
{
	List	   *topics = NIL;
	TkTopicName name;

	if (options->transaction_metadata && tk_name_transaction_topic(naming, &name) == NULL)
		topics = lappend(topics, pstrdup(name.topic));
	if (options->messages != NIL && tk_name_message_topic(naming, &name) == NULL)
		topics = lappend(topics, pstrdup(name.topic));
	return topics;
}

List *
tk_parse_hosts(Jsonb *options)
{
	const JsonbValue *value = tk_find_option(options, "hosts");

	return value != NULL ? tk_read_strings(value) : NIL;
}

List *
tk_parse_column_rules(Jsonb *options)
{
	static const OptionSpec spec = {"column_rules", OPTION_COLUMN_RULES,.members = rule_specs};
	const JsonbValue *value = tk_find_option(options, spec.name);
	List	   *rules = NIL;

	if (value != NULL)
		(void) tk_read_option(&spec, value, (void *) &rules, "a pipeline");
	return rules;
}

static text *
parse_pattern_option(Jsonb *options, const char *name)
{
	const JsonbValue *value = tk_find_option(options, name);
	List	   *patterns = value != NULL ? tk_read_patterns(value) : NIL;

	return patterns != NIL ? tk_join_patterns(patterns) : NULL;
}

TkPatterns
tk_parse_patterns(Jsonb *options)
{
	TkPatterns	patterns = {parse_pattern_option(options, "include"), parse_pattern_option(options, "exclude")};

	return patterns;
}

TkRouting
tk_parse_routing(Jsonb *options, char *pipeline)
{
	TkPipelineOptions parsed = *get_defaults();

	parsed.routing.naming.prefix = pipeline;
	parsed.routing.naming.delimiter = ".";
	for (const OptionSpec *spec = pipeline_specs; spec->name != NULL; spec++)
	{
		const JsonbValue *value = IS_PART_OF(spec, routing) ? tk_find_option(options, spec->name) : NULL;

		if (value != NULL)
			(void) tk_read_option(spec, value, &parsed, "a pipeline");
	}
	return parsed.routing;
}

bool
tk_has_routing_option(Jsonb *options)
{
	for (const OptionSpec *spec = pipeline_specs; spec->name != NULL; spec++)
	{
		if (IS_PART_OF(spec, routing) && tk_has_option(options, spec->name))
			return true;
	}
	return false;
}

const TkMask *
tk_find_mask(const List *masks, const char *column)
{
	const ListCell *lc;

	foreach(lc, masks)
	{
		if (strcmp(((const TkMask *) lfirst(lc))->column, column) == 0)
			return (const TkMask *) lfirst(lc);
	}
	return NULL;
}

TkTableOptions *
tk_parse_table_options(Jsonb *options, const char *what)
{
	TkTableOptions *result = palloc0(sizeof(TkTableOptions));

	tk_set_default_options(table_specs, result);
	result->misreadings = tk_read_options(table_specs, &options->root, result, what);
	if (result->route == TK_ROUTE_OUTBOX)
		result->layout = tk_make_outbox_layout(result->outbox, result->event_type_header, what);
	return result;
}

int
tk_table_operations(const TkTableOptions *table, int pipeline_operations)
{
	if (table->route == TK_ROUTE_OUTBOX)
		return TK_OP_INSERT;
	return table->operations ? table->operations : pipeline_operations;
}

void
tk_check_table_options(const TkTableOptions *table, const char *what)
{
	const char *other = NULL;

	if (!TK_CAN_SELECT && (table->columns != NIL || table->where != NULL))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("option \"%s\" of %s needs PostgreSQL 15 or later", table->columns != NIL ? "columns" : "where", what)));
	if (table->route != TK_ROUTE_OUTBOX)
	{
		if (table->event_type_header || table->outbox != NULL)
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("option \"%s\" of %s needs the route \"outbox\"",
							table->event_type_header ? "event_type_header" : "outbox", what)));
		return;
	}
	if (table->outbox != NULL)
		tk_check_topic_rules(table->outbox->rules, what);
	if (table->topic != NULL)
		other = "topic";
	else if (table->keys != NIL)
		other = "key";
	else if (table->partition_by != NIL)
		other = "partition_by";
	else if (table->operations != 0 && table->operations != TK_OP_INSERT)
		other = "operations";
	else if (table->masks != NIL)
		other = "mask";
	else if (table->renames.n > 0)
		other = "rename";
	else if (table->outbox != NULL && tk_has_key_fields(table->outbox->rules))
		other = "key_field";
	if (other != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("option \"%s\" of %s can't be set with the route \"outbox\"", other, what),
				 errdetail("Each inserted row is a record and contains its own topic and key."),
				 errhint("Set it to null in the same call.")));
}

Jsonb *
tk_merge_options(Jsonb *stored, Jsonb *change)
{
	TkJsonb		merged = {0};
	JsonbIterator *it;
	JsonbValue	key;
	JsonbValue	v;

	if (!JB_ROOT_IS_OBJECT(change))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("options must be a JSON object")));

	tk_push_jsonb(&merged, WJB_BEGIN_OBJECT, NULL);
	it = JsonbIteratorInit(&stored->root);
	(void) JsonbIteratorNext(&it, &key, false);
	while (JsonbIteratorNext(&it, &key, true) == WJB_KEY)
	{
		(void) JsonbIteratorNext(&it, &v, true);
		if (findJsonbValueFromContainer(&change->root, JB_FOBJECT, &key) != NULL)
			continue;
		tk_push_jsonb(&merged, WJB_KEY, &key);
		tk_push_jsonb(&merged, WJB_VALUE, &v);
	}
	it = JsonbIteratorInit(&change->root);
	(void) JsonbIteratorNext(&it, &key, false);
	while (JsonbIteratorNext(&it, &key, true) == WJB_KEY)
	{
		(void) JsonbIteratorNext(&it, &v, true);
		if (v.type == jbvNull)
			continue;
		tk_push_jsonb(&merged, WJB_KEY, &key);
		tk_push_jsonb(&merged, WJB_VALUE, &v);
	}
	tk_push_jsonb(&merged, WJB_END_OBJECT, NULL);
	return JsonbValueToJsonb(merged.result);
}
