/*
 * options.c
 *	  Parses and checks the options of pipelines and tables.
 *
 * These options are jsonb objects.  Scalars may be written as JSON or as text,
 * and durations and sizes as in postgresql.conf.  One table lists all options.
 * The worker parses stored options by the same code that checked them.
 */
#include "postgres.h"

#include <limits.h>
#include <math.h>

#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/jsonb.h"
#include "utils/varlena.h"

#include "records/route.h"
#include "server/catalog/warning_kinds.h"
#include "server/options/options.h"
#include "server/pg_compat.h"
#include "server/runtime/permit.h"
#include "server/table/value_modes.h"

const char *const tk_operation_names[TK_OPERATIONS] = {"insert", "update", "delete", "truncate"};

/* The formats that the encoders can write, in the order of TkFormat */
static const char *const formats[] = {"json", "avro", "protobuf", "json_schema", NULL};

/* in the order of TkDecimalMode, TkTimeMode, TkBinaryMode and TkDefaultsMode */
static const char *const decimal_modes[] = {"precise", "string", "double", NULL};
static const char *const time_modes[] = {
	"adaptive", "adaptive_time_microseconds", "connect", "isostring", "microseconds", "nanoseconds", NULL
};
static const char *const binary_modes[] = {"bytes", "base64", "base64-url-safe", "hex", NULL};
static const char *const defaults_modes[] = {"none", "schema", "replace_null", NULL};

/* in the order of TkSubjectStrategy */
static const char *const subject_strategies[] = {"topic", "record", "topic_record", NULL};

/* in the order of TkDeletes */
static const char *const ways_to_delete[] = {"tombstone", "null", "rewrite", "drop", NULL};

typedef enum OptionKind
{
	OPTION_BOOL,
	OPTION_INT,
	OPTION_DURATION,			/* int, ms */
	OPTION_SIZE,				/* int64, bytes */
	OPTION_TOPIC,				/* char *, a legal topic name */
	OPTION_PREFIX,				/* char *, [a-zA-Z0-9._-]+ */
	OPTION_ENVELOPE,
	OPTION_DELETES,
	OPTION_ADDITIONS,
	OPTION_RENAMES,
	OPTION_KEY_FORMAT,
	OPTION_CONVENTIONS,			/* bool */
	OPTION_JSON_MODE,
	OPTION_SCALARS,
	OPTION_DECIMALS,
	OPTION_TIMES,
	OPTION_BINARIES,
	OPTION_INTERVALS,			/* bool */
	OPTION_HSTORES,				/* bool */
	OPTION_UNKNOWN_TYPES,		/* bool */
	OPTION_COLUMN_DEFAULTS,
	OPTION_FORMAT,
	OPTION_SUBJECT_STRATEGY,
	OPTION_UNDELIVERABLE,
	OPTION_SNAPSHOT,			/* bool */
	OPTION_FOLLOW,				/* bool */
	OPTION_TOPIC_RULES,			/* List of TkTopicRule * */
	OPTION_SCHEMA_NAMES,		/* bool */
	OPTION_DEFAULT_KEY,			/* bool */
	OPTION_PARTITIONS,			/* bool */
	OPTION_PATTERNS,			/* List of char * */
	OPTION_HOSTS,				/* List of char * */
	OPTION_TOAST,
	OPTION_ORIGIN,				/* bool */
	OPTION_ROUTE,
	OPTION_OUTBOX,				/* TkOutboxOptions *, an object with the members in outbox_specs */
	OPTION_OUTBOX_FORMAT,
	OPTION_OUTBOX_PARTS,		/* List of TkOutboxPart * */
	OPTION_STRING,				/* char *, not empty */
	OPTION_OPERATIONS,			/* int, bits */
	OPTION_CONFIGS,				/* object of strings */
	OPTION_KEYS,				/* List of char * */
	OPTION_COLUMNS,				/* List of char *, and whether it names the columns that are left out */
	OPTION_WARNINGS,			/* uint64, bits */
	OPTION_TEXT,				/* char * */
	OPTION_MASKS				/* List of TkMask * */
} OptionKind;

typedef struct OptionSpec
{
	const char *name;
	OptionKind	kind;
	size_t		offset;
	int64		min;
	int64		max;
} OptionSpec;

#define PIPELINE(field) offsetof(TkPipelineOptions, field)

static const OptionSpec pipeline_specs[] = {
	{"checkpoint_interval", OPTION_DURATION, PIPELINE(checkpoint_interval), 0, INT_MAX},
	{"checkpoint_timeout", OPTION_DURATION, PIPELINE(checkpoint_timeout), 1000, INT_MAX},
	{"checkpoint_max_records", OPTION_INT, PIPELINE(checkpoint_max_records), 1, INT_MAX},
	{"checkpoint_max_bytes", OPTION_SIZE, PIPELINE(checkpoint_max_bytes), 1024, INT64CONST(1) << 40},
	{"max_concurrent_checkpoints", OPTION_INT, PIPELINE(max_concurrent_checkpoints), 1, TK_MAX_CONCURRENT_CHECKPOINTS},
	{"tolerable_failed_checkpoints", OPTION_INT, PIPELINE(tolerable_failed_checkpoints), -1, INT_MAX},
	{"retained_checkpoints", OPTION_INT, PIPELINE(retained_checkpoints), 2, 10000},
	{"transactional_id_prefix", OPTION_PREFIX, PIPELINE(transactional_id_prefix), 1, TK_PREFIX_MAX},
	{"transaction_timeout", OPTION_DURATION, PIPELINE(transaction_timeout), 1000, INT_MAX},
	{"progress_topic", OPTION_TOPIC, PIPELINE(progress_topic), 0, 0},
	{"envelope", OPTION_ENVELOPE, PIPELINE(envelope), 0, 0},
	{"tombstones", OPTION_BOOL, PIPELINE(tombstones), 0, 0},
	{"deletes", OPTION_DELETES, PIPELINE(layout.deletes), 0, 0},
	{"add_fields", OPTION_ADDITIONS, PIPELINE(layout.fields), 1, TK_ADDED_FIELDS_MAX},
	{"add_headers", OPTION_ADDITIONS, PIPELINE(layout.headers), 1, TK_ADDED_HEADERS_MAX},
	{"rename", OPTION_RENAMES, PIPELINE(renames), 0, 0},
	{"key_format", OPTION_KEY_FORMAT, PIPELINE(layout.key_format), 0, 0},
	{"key_schemas", OPTION_BOOL, PIPELINE(layout.key_schemas), 0, 0},
	{"bare_key", OPTION_BOOL, PIPELINE(layout.bare_key), 0, 0},
	{"conventions", OPTION_CONVENTIONS, PIPELINE(layout.like_debezium), 0, 0},
	{"context_headers", OPTION_BOOL, PIPELINE(layout.context_headers), 0, 0},
	{"operations", OPTION_OPERATIONS, PIPELINE(operations), 0, 0},
	{"origin", OPTION_ORIGIN, PIPELINE(any_origin), 0, 0},
	{"json", OPTION_JSON_MODE, PIPELINE(json), 0, 0},
	{"scalars", OPTION_SCALARS, PIPELINE(scalars), 0, 0},
	{"decimals", OPTION_DECIMALS, PIPELINE(modes.decimals), 0, 0},
	{"times", OPTION_TIMES, PIPELINE(modes.times), 0, 0},
	{"binaries", OPTION_BINARIES, PIPELINE(modes.binaries), 0, 0},
	{"intervals", OPTION_INTERVALS, PIPELINE(modes.string_intervals), 0, 0},
	{"hstores", OPTION_HSTORES, PIPELINE(modes.map_hstores), 0, 0},
	{"unknown_types", OPTION_UNKNOWN_TYPES, PIPELINE(modes.unknown_as_bytes), 0, 0},
	{"column_defaults", OPTION_COLUMN_DEFAULTS, PIPELINE(modes.defaults), 0, 0},
	{"schemas", OPTION_BOOL, PIPELINE(schemas), 0, 0},
	{"format", OPTION_FORMAT, PIPELINE(format), 0, 0},
	{"subject_strategy", OPTION_SUBJECT_STRATEGY, PIPELINE(subject_strategy), 0, 0},
	{"register_schemas", OPTION_BOOL, PIPELINE(register_schemas), 0, 0},
	{"confluent_decimal", OPTION_BOOL, PIPELINE(confluent_decimal), 0, 0},
	{"source_name", OPTION_PREFIX, PIPELINE(source_name), 1, TK_PREFIX_MAX},
	{"metadata_headers", OPTION_BOOL, PIPELINE(metadata_headers), 0, 0},
	{"transaction_metadata", OPTION_BOOL, PIPELINE(transaction_metadata), 0, 0},
	{"undeliverable", OPTION_UNDELIVERABLE, PIPELINE(undeliverable), 0, 0},
	{"oversize", OPTION_UNDELIVERABLE, PIPELINE(oversize), 0, 0},
	{"standby_confirms", OPTION_INT, PIPELINE(standby_confirms), 0, 100},
	{"snapshot", OPTION_SNAPSHOT, PIPELINE(snapshot), 0, 0},
	{"snapshot_metadata", OPTION_BOOL, PIPELINE(snapshot_metadata), 0, 0},
	{"resync_after_rewrite", OPTION_BOOL, PIPELINE(resync_after_rewrite), 0, 0},
	{"resend_shared_keys", OPTION_BOOL, PIPELINE(resend_shared_keys), 0, 0},
	{"follow", OPTION_FOLLOW, PIPELINE(follow_name), 0, 0},
	{"include", OPTION_PATTERNS, PIPELINE(include), 0, 0},
	{"exclude", OPTION_PATTERNS, PIPELINE(exclude), 0, 0},
	{"expect", OPTION_PATTERNS, PIPELINE(expect), 0, 0},
	{"hosts", OPTION_HOSTS, PIPELINE(hosts), 0, 0},
	{"toast", OPTION_TOAST, PIPELINE(toast), 0, 0},
	{"generated_columns", OPTION_BOOL, PIPELINE(generated_columns), 0, 0},
	{"topic_prefix", OPTION_PREFIX, PIPELINE(routing.naming.prefix), 1, TK_PREFIX_MAX},
	{"topic_delimiter", OPTION_PREFIX, PIPELINE(routing.naming.delimiter), 1, TK_DELIMITER_MAX},
	{"topic_rules", OPTION_TOPIC_RULES, PIPELINE(routing.naming.rules), 0, 0},
	{"schema_names", OPTION_SCHEMA_NAMES, PIPELINE(routing.naming.avro_names), 0, 0},
	{"default_key", OPTION_DEFAULT_KEY, PIPELINE(routing.primary_key), 0, 0},
	{"partitions", OPTION_PARTITIONS, PIPELINE(routing.leaves), 0, 0},
	{"create_topics", OPTION_BOOL, PIPELINE(create_topics), 0, 0},
	{"topic_partitions", OPTION_INT, PIPELINE(topic_partitions), 1, TK_PARTITIONS_MAX},
	{"topic_replication_factor", OPTION_INT, PIPELINE(topic_replication_factor), 1, 1000},
	{"topic_config", OPTION_CONFIGS, PIPELINE(topic_configs), 0, 0},
	{NULL, 0, 0, 0, 0}
};

#define TABLE(field) offsetof(TkTableOptions, field)

static const OptionSpec table_specs[] = {
	{"topic", OPTION_TOPIC, TABLE(topic), 0, 0},
	{"key", OPTION_KEYS, TABLE(keys), 0, 0},
	{"operations", OPTION_OPERATIONS, TABLE(operations), 0, 0},
	{"route", OPTION_ROUTE, TABLE(route), 0, 0},
	{"event_type_header", OPTION_BOOL, TABLE(event_type_header), 0, 0},
	{"outbox", OPTION_OUTBOX, TABLE(outbox), 0, 0},
	{"columns", OPTION_COLUMNS, TABLE(columns), 0, 0},
	{"where", OPTION_TEXT, TABLE(where), 0, 0},
	{"mask", OPTION_MASKS, TABLE(masks), 0, 0},
	{"rename", OPTION_RENAMES, TABLE(renames), 0, 0},
	{"children", OPTION_BOOL, TABLE(children), 0, 0},
	{"ignore_warnings", OPTION_WARNINGS, TABLE(ignored_warnings), 0, 0},
	{NULL, 0, 0, 0, 0}
};

#define OUTBOX(field) offsetof(TkOutboxOptions, field)

static const OptionSpec outbox_specs[] = {
	{"topic", OPTION_STRING, OUTBOX(topic), 0, 0},
	{"topic_rules", OPTION_TOPIC_RULES, OUTBOX(rules), 0, 0},
	{"route_by", OPTION_STRING, OUTBOX(columns[TK_OUTBOX_ROUTE_BY]), 0, 0},
	{"id", OPTION_STRING, OUTBOX(columns[TK_OUTBOX_ID]), 0, 0},
	{"key", OPTION_STRING, OUTBOX(columns[TK_OUTBOX_KEY]), 0, 0},
	{"payload", OPTION_STRING, OUTBOX(columns[TK_OUTBOX_PAYLOAD]), 0, 0},
	{"timestamp", OPTION_STRING, OUTBOX(columns[TK_OUTBOX_TIMESTAMP]), 0, 0},
	{"partition", OPTION_STRING, OUTBOX(columns[TK_OUTBOX_PARTITION]), 0, 0},
	{"headers", OPTION_OUTBOX_PARTS, OUTBOX(headers), 0, 0},
	{"fields", OPTION_OUTBOX_PARTS, OUTBOX(fields), 0, 0},
	{"key_format", OPTION_OUTBOX_FORMAT, OUTBOX(key_format), 0, 0},
	{"value_format", OPTION_OUTBOX_FORMAT, OUTBOX(value_format), 0, 0},
	{"header_format", OPTION_OUTBOX_FORMAT, OUTBOX(header_format), 0, 0},
	{"expand", OPTION_BOOL, OUTBOX(expand), 0, 0},
	{"keep_nulls", OPTION_BOOL, OUTBOX(expansion.keep_nulls), 0, 0},
	{"keep_empty_arrays", OPTION_BOOL, OUTBOX(expansion.keep_empty_arrays), 0, 0},
	{"tombstones", OPTION_BOOL, OUTBOX(tombstones), 0, 0},
	{NULL, 0, 0, 0, 0}
};

/* in the order of TkOutboxFormat */
static const char *const outbox_formats[] = {"raw", "string", "json", "json_with_schema", NULL};

/* Returns the option whose name is most like "name", or NULL if none is similar. */
static const char *
closest_name(const OptionSpec *specs, const char *name)
{
	const char *best = NULL;
	int			best_distance = 4;

	for (; specs->name != NULL; specs++)
	{
		int			distance = varstr_levenshtein_less_equal(name, strlen(name), specs->name, strlen(specs->name),
															 1, 1, 1, best_distance, true);

		if (distance < best_distance && distance < (int) strlen(specs->name) / 2 + 1)
		{
			best = specs->name;
			best_distance = distance;
		}
	}
	return best;
}

static const OptionSpec *
find_spec(const OptionSpec *specs, const char *name, const char *what)
{
	const char *closest;
	StringInfoData names;

	for (const OptionSpec *s = specs; s->name != NULL; s++)
		if (strcmp(s->name, name) == 0)
			return s;

	closest = strlen(name) < NAMEDATALEN ? closest_name(specs, name) : NULL;
	initStringInfo(&names);
	for (const OptionSpec *s = specs; s->name != NULL; s++)
		appendStringInfo(&names, "%s%s", s == specs ? "" : ", ", s->name);
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("unrecognized option \"%s\" of %s", name, what),
			 closest != NULL ? errhint("Perhaps you meant the option \"%s\".", closest) :
			 errhint("Valid options are: %s.", names.data)));
	return NULL;				/* keep compiler quiet */
}

static void
bad_value(const char *what, const OptionSpec *spec, const char *value, const char *expected)
{
	/* Reports a value that is an array or object, or isn't one, contrary to the option's type. */
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 value != NULL ?
			 errmsg("invalid value for option \"%s\" of %s: \"%s\"", spec->name, what, value) :
			 errmsg("invalid value for option \"%s\" of %s", spec->name, what),
			 errdetail("The value must be %s.", expected)));
}

static void
note_misreading(List **misreadings, const char *what, const char *option, TkNumber number)
{
	TkMisreading *misreading = tk_find_misread_number(option, what, &number);

	if (misreading != NULL)
		*misreadings = lappend(*misreadings, misreading);
}

static char *
scalar_text(const JsonbValue *value)
{
	switch (value->type)
	{
		case jbvString:
			return pnstrdup(value->val.string.val, value->val.string.len);
		case jbvNumeric:
			return DatumGetCString(DirectFunctionCall1(numeric_out, NumericGetDatum(value->val.numeric)));
		case jbvBool:
			return pstrdup(value->val.boolean ? "true" : "false");
		default:
			return NULL;
	}
}

/* Reads a JSON array of strings, or one string with commas, into a List of char *. */
static List *
string_list(const JsonbValue *value)
{
	List	   *result = NIL;

	if (value->type == jbvString)
	{
		char	   *copy = scalar_text(value);
		char	   *rest = copy;
		char	   *part;

		while ((part = strsep(&rest, ",")) != NULL)
		{
			while (*part == ' ')
				part++;
			for (size_t n = strlen(part); n > 0 && part[n - 1] == ' '; n--)
				part[n - 1] = '\0';
			if (*part != '\0')
				result = lappend(result, part);
		}
		return result;
	}
	if (value->type == jbvBinary)
	{
		JsonbIterator *it = JsonbIteratorInit(value->val.binary.data);
		JsonbValue	v;
		JsonbIteratorToken token = JsonbIteratorNext(&it, &v, false);

		if (token != WJB_BEGIN_ARRAY)
			return NIL;
		while ((token = JsonbIteratorNext(&it, &v, true)) == WJB_ELEM)
		{
			char	   *text = v.type == jbvString ? scalar_text(&v) : NULL;

			if (text == NULL)
				return NIL;
			result = lappend(result, text);
		}
	}
	return result;
}

static int
parse_operations(const JsonbValue *value)
{
	int			bits = 0;
	ListCell   *lc;

	foreach(lc, string_list(value))
	{
		int			i;

		for (i = 0; i < TK_OPERATIONS; i++)
			if (pg_strcasecmp(lfirst(lc), tk_operation_names[i]) == 0)
				break;
		if (i == TK_OPERATIONS)
			return 0;
		bits |= 1 << i;
	}
	return bits;
}

static uint64
parse_warning_kinds(const JsonbValue *value)
{
	uint64		bits = 0;
	ListCell   *lc;

	foreach(lc, string_list(value))
		bits |= pg_strcasecmp(lfirst(lc), "all") == 0 ? PG_UINT64_MAX : TK_WARNING_BIT(tk_find_warning_kind(lfirst(lc)));
	return bits;
}

/* Reads an object of scalars.  Returns NULL if it isn't one. */
static TkKafkaProperty *
parse_configs(const JsonbValue *value, int *n)
{
	TkKafkaProperty *configs;
	JsonbIterator *it;
	JsonbValue	v;

	*n = 0;
	if (value->type != jbvBinary)
		return NULL;
	it = JsonbIteratorInit(value->val.binary.data);
	if (JsonbIteratorNext(&it, &v, false) != WJB_BEGIN_OBJECT)
		return NULL;
	configs = palloc(sizeof(TkKafkaProperty) * Max(v.val.object.nPairs, 1));
	while (JsonbIteratorNext(&it, &v, true) == WJB_KEY)
	{
		configs[*n].name = scalar_text(&v);
		(void) JsonbIteratorNext(&it, &v, true);
		configs[*n].value = scalar_text(&v);
		if (configs[*n].value == NULL)
			return NULL;
		(*n)++;
	}
	return configs;
}

/* Reads an object with a single pair: returns its name, and the value in *content.  "": the value is something else. */
static const char *
parse_pair(const JsonbValue *value, JsonbValue *content)
{
	JsonbIterator *it;
	JsonbValue	v;

	if (value->type != jbvBinary)
		return "";
	it = JsonbIteratorInit(value->val.binary.data);
	if (JsonbIteratorNext(&it, &v, false) != WJB_BEGIN_OBJECT || v.val.object.nPairs != 1)
		return "";
	(void) JsonbIteratorNext(&it, &v, true);
	(void) JsonbIteratorNext(&it, content, true);
	return scalar_text(&v);
}

/* The list of {"except": […]}.  Returns NIL if the value is something else. */
static List *
parse_except(const JsonbValue *value)
{
	JsonbValue	list;

	return strcmp(parse_pair(value, &list), "except") == 0 ? string_list(&list) : NIL;
}

/* Reads what a column's values become: "hash", "omit", {"truncate": n} or {"replace": "…"}. */
static bool
parse_mask(const JsonbValue *value, TkMask *mask, const char *what, List **misreadings)
{
	const char *word = value->type == jbvString ? scalar_text(value) : "";
	JsonbValue	content;
	const char *name = parse_pair(value, &content);
	int			length;

	if (strcmp(word, "hash") == 0)
		mask->kind = TK_MASK_HASH;
	else if (strcmp(word, "omit") == 0)
		mask->kind = TK_MASK_OMIT;
	else if (strcmp(name, "replace") == 0 && content.type == jbvString)
	{
		mask->kind = TK_MASK_REPLACE;
		mask->text = scalar_text(&content);
	}
	else if (strcmp(name, "truncate") == 0 && scalar_text(&content) != NULL &&
			 parse_int(scalar_text(&content), &length, 0, NULL) && length > 0)
	{
		TkNumber	number = {scalar_text(&content), length, 0, INT_MAX};

		mask->kind = TK_MASK_TRUNCATE;
		mask->length = length;
		note_misreading(misreadings, what, "mask", number);
	}
	else
		return false;
	return true;
}

/* Reads an object with a mask for each column.  Returns NIL if the value is something else. */
static List *
parse_masks(const JsonbValue *value, const char *what, List **misreadings)
{
	List	   *result = NIL;
	JsonbIterator *it;
	JsonbValue	v;

	if (value->type != jbvBinary)
		return NIL;
	it = JsonbIteratorInit(value->val.binary.data);
	if (JsonbIteratorNext(&it, &v, false) != WJB_BEGIN_OBJECT)
		return NIL;
	while (JsonbIteratorNext(&it, &v, true) == WJB_KEY)
	{
		TkMask	   *mask = palloc0(sizeof(TkMask));

		mask->column = scalar_text(&v);
		(void) JsonbIteratorNext(&it, &v, true);
		if (!parse_mask(&v, mask, what, misreadings))
			return NIL;
		result = lappend(result, mask);
	}
	return result;
}

/* Reads an array of "column" and {"name": "column"}.  Returns false if the value is something else. */
static bool
parse_outbox_parts(const JsonbValue *value, List **parts)
{
	if (value->type != jbvBinary || !JsonContainerIsArray(value->val.binary.data))
		return false;
	for (uint32 i = 0; i < JsonContainerSize(value->val.binary.data); i++)
	{
		const JsonbValue *element = getIthJsonbValueFromContainer(value->val.binary.data, i);
		JsonbValue	column = *element;
		TkOutboxPart *part = palloc0(sizeof(TkOutboxPart));

		part->name = element->type == jbvString ? scalar_text(element) : parse_pair(element, &column);
		if (part->name[0] == '\0' || column.type != jbvString)
			return false;
		part->column = scalar_text(&column);
		*parts = lappend(*parts, part);
	}
	return true;
}

/* Returns the index of the word among those that are allowed.  The list ends with NULL. */
static int
find_word(const char *what, const OptionSpec *spec, const char *text, const char *const *words)
{
	StringInfoData expected;

	for (int i = 0; text != NULL && words[i] != NULL; i++)
		if (strcmp(text, words[i]) == 0)
			return i;
	initStringInfo(&expected);
	for (int i = 0; words[i] != NULL; i++)
		appendStringInfo(&expected, "%s\"%s\"", i == 0 ? "" : words[i + 1] == NULL ? " or " : ", ", words[i]);
	bad_value(what, spec, text, expected.data);
	return 0;					/* keep compiler quiet */
}

/* Tells which of two words it is. */
static bool
is_first(const char *what, const OptionSpec *spec, const char *text, const char *first, const char *second)
{
	const char *const words[] = {first, second, NULL};

	return find_word(what, spec, text, words) == 0;
}

/* Says so if a number is out of range only because it is misread. */
static void
refuse_number(const char *what, const OptionSpec *spec, TkNumber number, const char *expected)
{
	List	   *misreadings = NIL;

	note_misreading(&misreadings, what, spec->name, number);
	tk_refuse_misreadings(misreadings);
	bad_value(what, spec, number.text, expected);
}

static int
parse_count_or_duration(const char *what, const OptionSpec *spec, const char *text, List **misreadings)
{
	bool		duration = spec->kind == OPTION_DURATION;
	TkNumber	number = {text, 0, duration ? GUC_UNIT_MS : 0, (double) spec->max};
	int			n = 0;

	if (text == NULL || !parse_int(text, &n, number.unit, NULL))
		bad_value(what, spec, text, duration ? "a duration such as '100ms' or '15min'" : "a whole number");
	number.read = n;
	if (n < spec->min || n > spec->max)
		refuse_number(what, spec, number,
					  psprintf("a value from " INT64_FORMAT " to " INT64_FORMAT "%s", spec->min, spec->max,
							   duration ? " ms" : ""));
	note_misreading(misreadings, what, spec->name, number);
	return n;
}

/*
 * Digits alone are bytes.  Versions 1.0 and 1.1 took any other number without a
 * unit, such as 1048576.0, for kilobytes, and a stored one keeps this meaning.
 */
static int64
parse_size(const char *what, const OptionSpec *spec, const char *text, List **misreadings)
{
	TkNumber	number = {text, 0, GUC_UNIT_BYTE, (double) spec->max};
	double		n = 0;

	/* parse_real() also accepts sizes over 2 GB. */
	if (text == NULL || !parse_real(text, &n, GUC_UNIT_KB, NULL))
		bad_value(what, spec, text, "a size such as '64MB'");
	number.read = strspn(text, "0123456789") == strlen(text) ? n : trunc(n * 1024);
	if (number.read < spec->min || number.read > spec->max)
		refuse_number(what, spec, number, "a size from 1kB to 1TB");
	note_misreading(misreadings, what, spec->name, number);
	return (int64) number.read;
}

static List *parse_options(Jsonb *options, const OptionSpec *specs, char *target, const char *what);

static void
parse_value(const OptionSpec *spec, const JsonbValue *value, char *target, const char *what, List **misreadings)
{
	char	   *text = scalar_text(value);
	void	   *field = target + spec->offset;

	switch (spec->kind)
	{
		case OPTION_BOOL:
			if (text == NULL || !parse_bool(text, (bool *) field))
				bad_value(what, spec, text, "true or false");
			return;
		case OPTION_INT:
		case OPTION_DURATION:
			*(int *) field = parse_count_or_duration(what, spec, text, misreadings);
			return;
		case OPTION_SIZE:
			*(int64 *) field = parse_size(what, spec, text, misreadings);
			return;
		case OPTION_TOPIC:
			{
				const char *problem = NULL;

				if (text == NULL || value->type != jbvString || (problem = tk_topic_problem(text)) != NULL)
					bad_value(what, spec, text,
							  problem ? psprintf("a legal topic name (%s)", problem) : "a topic name");
				*(char **) field = text;
				return;
			}
		case OPTION_PREFIX:
			if (text == NULL || value->type != jbvString || text[0] == '\0' || strlen(text) > (size_t) spec->max ||
				strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-") != strlen(text))
				bad_value(what, spec, text,
						  psprintf("1 to %d characters of [a-zA-Z0-9._-]", (int) spec->max));
			*(char **) field = text;
			return;
		case OPTION_ENVELOPE:
			{
				const TkEncoder *encoder = text ? tk_encoder_find(text) : NULL;

				if (encoder == NULL)
					bad_value(what, spec, text, "\"debezium\", \"plain\" or \"unwrapped\"");
				*(const TkEncoder **) field = encoder;
				return;
			}
		case OPTION_DELETES:
			*(TkDeletes *) field = (TkDeletes) find_word(what, spec, text, ways_to_delete);
			return;
		case OPTION_ADDITIONS:
			if (!tk_parse_additions(string_list(value), (int) spec->max, field))
				bad_value(what, spec, text,
						  psprintf("a list of at most %d fields of the envelope \"debezium\" other than the rows, "
								   "such as [\"op\", \"source.ts_ms\", \"table:new_name\"]", (int) spec->max));
			return;
		case OPTION_RENAMES:
			{
				int			n;
				const TkKafkaProperty *pairs = parse_configs(value, &n);

				if (!tk_parse_renames(pairs, n, field))
					bad_value(what, spec, text, "an object such as {\"client_id\": \"clientId\"}");
				return;
			}
		case OPTION_KEY_FORMAT:
			*(TkKeyFormat *) field = is_first(what, spec, text, "json", "string") ? TK_KEY_JSON : TK_KEY_STRING;
			return;
		case OPTION_CONVENTIONS:
			*(bool *) field = !is_first(what, spec, text, "own", "debezium");
			return;
		case OPTION_JSON_MODE:
			*(TkJsonMode *) field = is_first(what, spec, text, "string", "inline") ? TK_JSON_STRING : TK_JSON_INLINE;
			return;
		case OPTION_SCALARS:
			*(TkScalars *) field = is_first(what, spec, text, "readable", "debezium") ? TK_SCALARS_READABLE :
				TK_SCALARS_DEBEZIUM;
			return;
		case OPTION_DECIMALS:
			*(TkDecimalMode *) field = (TkDecimalMode) find_word(what, spec, text, decimal_modes);
			return;
		case OPTION_TIMES:
			*(TkTimeMode *) field = (TkTimeMode) find_word(what, spec, text, time_modes);
			return;
		case OPTION_BINARIES:
			*(TkBinaryMode *) field = (TkBinaryMode) find_word(what, spec, text, binary_modes);
			return;
		case OPTION_INTERVALS:
			*(bool *) field = !is_first(what, spec, text, "numeric", "string");
			return;
		case OPTION_HSTORES:
			*(bool *) field = !is_first(what, spec, text, "json", "map");
			return;
		case OPTION_UNKNOWN_TYPES:
			*(bool *) field = !is_first(what, spec, text, "omit", "bytes");
			return;
		case OPTION_COLUMN_DEFAULTS:
			*(TkDefaultsMode *) field = (TkDefaultsMode) find_word(what, spec, text, defaults_modes);
			return;
		case OPTION_FORMAT:
			*(TkFormat *) field = (TkFormat) find_word(what, spec, text, formats);
			return;
		case OPTION_SUBJECT_STRATEGY:
			*(TkSubjectStrategy *) field = (TkSubjectStrategy) find_word(what, spec, text, subject_strategies);
			return;
		case OPTION_UNDELIVERABLE:
			*(TkUndeliverable *) field = is_first(what, spec, text, "fail", "dead_letter") ? TK_UNDELIVERABLE_FAIL :
				TK_UNDELIVERABLE_DEAD_LETTER;
			return;
		case OPTION_SNAPSHOT:
			*(bool *) field = is_first(what, spec, text, "initial", "none");
			return;
		case OPTION_FOLLOW:
			*(bool *) field = !is_first(what, spec, text, "table", "name");
			return;
		case OPTION_TOPIC_RULES:
			{
				const char *expected = tk_parse_topic_rules(value, (List **) field);

				if (expected != NULL)
					bad_value(what, spec, text, expected);
				return;
			}
		case OPTION_SCHEMA_NAMES:
			*(bool *) field = !is_first(what, spec, text, "topic", "avro");
			return;
		case OPTION_DEFAULT_KEY:
			*(bool *) field = !is_first(what, spec, text, "identity", "primary_key");
			return;
		case OPTION_PARTITIONS:
			*(bool *) field = !is_first(what, spec, text, "root", "leaf");
			return;
		case OPTION_PATTERNS:
			*(List **) field = string_list(value);
			if (*(List **) field == NIL)
				bad_value(what, spec, text, "a list of regular expressions for \"schema.table\"");
			return;
		case OPTION_HOSTS:
			*(List **) field = string_list(value);
			if (*(List **) field == NIL)
				bad_value(what, spec, text, "a list of the names of hosts");
			return;
		case OPTION_TOAST:
			*(TkToastMode *) field = is_first(what, spec, text, "fetch", "placeholder") ? TK_TOAST_FETCH : TK_TOAST_PLACEHOLDER;
			return;
		case OPTION_ORIGIN:
			*(bool *) field = is_first(what, spec, text, "any", "none");
			return;
		case OPTION_ROUTE:
			if (text == NULL || strcmp(text, "outbox") != 0)
				bad_value(what, spec, text, "\"outbox\"");
			*(TkTableRoute *) field = TK_ROUTE_OUTBOX;
			return;
		case OPTION_OUTBOX:
			if (value->type != jbvBinary || !JsonContainerIsObject(value->val.binary.data))
				bad_value(what, spec, text, "an object such as {\"topic\": \"events.{value}\"}");
			*(TkOutboxOptions **) field = palloc0(sizeof(TkOutboxOptions));
			(void) parse_options(JsonbValueToJsonb(unconstify(JsonbValue *, value)), outbox_specs,
								 (char *) *(TkOutboxOptions **) field, psprintf("\"outbox\" of %s", what));
			return;
		case OPTION_OUTBOX_FORMAT:
			*(TkOutboxFormat *) field = (TkOutboxFormat) find_word(what, spec, text, outbox_formats);
			return;
		case OPTION_OUTBOX_PARTS:
			if (!parse_outbox_parts(value, (List **) field))
				bad_value(what, spec, text, "an array of \"column\" or {\"name\": \"column\"}");
			return;
		case OPTION_STRING:
			if (value->type != jbvString || text[0] == '\0')
				bad_value(what, spec, text, "a string that is not empty");
			*(char **) field = text;
			return;
		case OPTION_OPERATIONS:
			*(int *) field = parse_operations(value);
			if (*(int *) field == 0)
				bad_value(what, spec, text,
						  "a list of insert, update, delete and truncate");
			return;
		case OPTION_CONFIGS:
			{
				TkPipelineOptions *options = (TkPipelineOptions *) target;

				options->topic_configs = parse_configs(value, &options->ntopic_configs);
				if (options->topic_configs == NULL)
					bad_value(what, spec, text,
							  "an object such as {\"retention.ms\": \"604800000\"}");
				return;
			}
		case OPTION_KEYS:
			*(List **) field = string_list(value);
			if (*(List **) field == NIL)
				bad_value(what, spec, text, "a list of column names");
			return;
		case OPTION_COLUMNS:
			{
				TkTableOptions *options = (TkTableOptions *) target;

				options->columns = parse_except(value);
				options->except = options->columns != NIL;
				if (!options->except)
					options->columns = string_list(value);
				if (options->columns == NIL)
					bad_value(what, spec, text, "a list of column names, or {\"except\": [\"...\"]}");
				return;
			}
		case OPTION_WARNINGS:
			*(uint64 *) field = parse_warning_kinds(value);
			if (*(uint64 *) field == 0)
				bad_value(what, spec, text, "a list of kinds of warnings, such as [\"partition_removed\"], or \"all\"");
			return;
		case OPTION_TEXT:
			if (value->type != jbvString || strspn(text, " \t\r\n") == strlen(text))
				bad_value(what, spec, text, "a condition such as \"region = 'eu'\"");
			*(char **) field = text;
			return;
		case OPTION_MASKS:
			*(List **) field = parse_masks(value, what, misreadings);
			if (*(List **) field == NIL)
				bad_value(what, spec, text,
						  "an object that says for each column \"hash\", \"omit\", {\"truncate\": 3} or {\"replace\": \"...\"}");
			return;
	}
}

/* Returns the values that are misread, as a List of TkMisreading. */
static List *
parse_options(Jsonb *options, const OptionSpec *specs, char *target, const char *what)
{
	JsonbIterator *it;
	JsonbValue	v;
	List	   *misreadings = NIL;

	if (!JB_ROOT_IS_OBJECT(options))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("options of %s must be a JSON object", what)));
	it = JsonbIteratorInit(&options->root);
	(void) JsonbIteratorNext(&it, &v, false);
	while (JsonbIteratorNext(&it, &v, true) == WJB_KEY)
	{
		const OptionSpec *spec = find_spec(specs, scalar_text(&v), what);

		(void) JsonbIteratorNext(&it, &v, true);
		if (v.type != jbvNull)
			parse_value(spec, &v, target, what, &misreadings);
	}
	return misreadings;
}

bool
tk_has_option(Jsonb *options, const char *name)
{
	JsonbValue	key;

	key.type = jbvString;
	key.val.string.val = unconstify(char *, name);
	key.val.string.len = strlen(name);
	return findJsonbValueFromContainer(&options->root, JB_FOBJECT, &key) != NULL;
}

TkPipelineOptions *
tk_parse_pipeline_options(Jsonb *options, const char *what)
{
	TkPipelineOptions *result = palloc0(sizeof(TkPipelineOptions));

	result->checkpoint_interval = -1;
	result->checkpoint_timeout = 10 * 60 * 1000;
	result->checkpoint_max_records = 1000000;
	result->checkpoint_max_bytes = INT64CONST(1024) * 1024 * 1024;
	result->max_concurrent_checkpoints = 1;
	result->tolerable_failed_checkpoints = -1;
	result->retained_checkpoints = 100;
	result->transaction_timeout = 15 * 60 * 1000;
	result->envelope = &tk_encoder_debezium;
	result->tombstones = true;
	result->any_origin = true;
	result->operations = TK_OP_INSERT | TK_OP_UPDATE | TK_OP_DELETE;
	result->json = TK_JSON_DEFAULT;
	result->scalars = TK_SCALARS_READABLE;
	result->register_schemas = true;
	result->resend_shared_keys = true;
	result->create_topics = true;
	result->topic_partitions = -1;
	result->topic_replication_factor = -1;

	result->misreadings = parse_options(options, pipeline_specs, (char *) result, what);

	/* These defaults depend on other options. */
	if (result->undeliverable == TK_UNDELIVERABLE_DEFAULT)
		result->undeliverable = result->oversize;
	if (!tk_has_option(options, "metadata_headers"))
		result->metadata_headers = result->envelope->metadata_headers;
	tk_complete_layout(result, options, what);
	tk_check_value_modes(&result->modes, result->scalars, what);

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

/*
 * Checks each option alone.  Whether they fit together is known only after the
 * change was merged with the stored options.
 */
void
tk_check_pipeline_options(Jsonb *options, const char *what)
{
	TkPipelineOptions alone = {0};

	tk_refuse_misreadings(parse_options(options, pipeline_specs, (char *) &alone, what));
	tk_check_patterns(alone.include, "include", what);
	tk_check_patterns(alone.exclude, "exclude", what);
	tk_check_patterns(alone.expect, "expect", what);
	tk_check_topic_rules(alone.routing.naming.rules, what);
	tk_check_hosts(alone.hosts, what);
}

JsonbValue *
tk_find_option(Jsonb *options, const char *name)
{
	JsonbValue *value = NULL;

	if (JB_ROOT_IS_OBJECT(options))
		value = getKeyJsonValueFromContainer(&options->root, name, (int) strlen(name), NULL);
	return value != NULL && value->type != jbvNull ? value : NULL;
}

static List *
parse_list_option(Jsonb *options, const char *name)
{
	JsonbValue *value = tk_find_option(options, name);

	return value != NULL ? string_list(value) : NIL;
}

List *
tk_parse_hosts(Jsonb *options)
{
	return parse_list_option(options, "hosts");
}

static text *
parse_pattern_option(Jsonb *options, const char *name)
{
	List	   *patterns = parse_list_option(options, name);

	return patterns != NIL ? tk_join_patterns(patterns) : NULL;
}

TkPatterns
tk_parse_patterns(Jsonb *options)
{
	TkPatterns	patterns = {parse_pattern_option(options, "include"), parse_pattern_option(options, "exclude")};

	return patterns;
}

static bool
is_routing_option(const OptionSpec *spec)
{
	return spec->offset >= PIPELINE(routing) && spec->offset < PIPELINE(routing) + sizeof(TkRouting);
}

TkRouting
tk_parse_routing(Jsonb *options, char *pipeline)
{
	TkPipelineOptions parsed = {.routing.naming = {.prefix = pipeline,.delimiter = "."}};
	JsonbValue	value;

	for (const OptionSpec *spec = pipeline_specs; spec->name != NULL && JB_ROOT_IS_OBJECT(options); spec++)
	{
		if (is_routing_option(spec) &&
			getKeyJsonValueFromContainer(&options->root, spec->name, (int) strlen(spec->name), &value) != NULL &&
			value.type != jbvNull)
			parse_value(spec, &value, (char *) &parsed, "a pipeline", &parsed.misreadings);
	}
	return parsed.routing;
}

bool
tk_has_routing_option(Jsonb *options)
{
	for (const OptionSpec *spec = pipeline_specs; spec->name != NULL; spec++)
	{
		if (is_routing_option(spec) && tk_has_option(options, spec->name))
			return true;
	}
	return false;
}

TkTableOptions *
tk_parse_table_options(Jsonb *options, const char *what)
{
	TkTableOptions *result = palloc0(sizeof(TkTableOptions));

	result->misreadings = parse_options(options, table_specs, (char *) result, what);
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
	else if (table->operations != 0 && table->operations != TK_OP_INSERT)
		other = "operations";
	else if (table->masks != NIL)
		other = "mask";
	else if (table->renames.n > 0)
		other = "rename";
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
