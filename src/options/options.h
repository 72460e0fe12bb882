/*
 * options.h
 *	  Options of pipelines and tables (jsonb), of servers and user mappings.
 */
#ifndef TK_OPTIONS_H
#define TK_OPTIONS_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "utils/jsonb.h"

#include "base/checkpoint_data.h"
#include "kafka/client/kafka_progress.h"
#include "options/misreading.h"
#include "options/option_reader.h"
#include "options/outbox_options.h"
#include "options/patterns.h"
#include "options/topic_naming.h"
#include "records/envelope/encode.h"
#include "records/value/mask.h"
#include "records/value/value_form.h"

/* The options of user mappings that aren't properties of librdkafka: see allowed_topics.h, and the secret for TK_MASK_HASH */
#define TK_ALLOWED_TOPICS "allowed_topics"
#define TK_MASK_KEY "mask_key"

/* Bits of the option "operations" */
#define TK_OP_INSERT	1
#define TK_OP_UPDATE	2
#define TK_OP_DELETE	4
#define TK_OP_TRUNCATE	8
#define TK_OPS_WITH_OLD_ROW (TK_OP_UPDATE | TK_OP_DELETE)
#define TK_OPERATIONS	4		/* number of operations */

/* Names of the operations, for the bits 1 << i. pgoutput's option publish has the same names. */
extern const char *const tk_operation_names[TK_OPERATIONS];

/* What happens to a record that can't be sent */
typedef enum TkUndeliverable
{
	TK_UNDELIVERABLE_FAIL,		/* the pipeline stops */
	TK_UNDELIVERABLE_DEAD_LETTER	/* a description of the record is sent to another topic */
} TkUndeliverable;

/* Whether records have the TOASTed values that an UPDATE has left alone, beside those that no earlier record has */
typedef enum TkToastMode
{
	TK_TOAST_FETCH,
	TK_TOAST_PLACEHOLDER,
	TK_TOAST_BY_TOPIC			/* only for a topic that is known to be compacted */
} TkToastMode;

/* What is mended without a call of kafka.repair() */
typedef enum TkAutoRepair
{
	TK_AUTO_REPAIR_OFF,
	TK_AUTO_REPAIR_ROWS,
	TK_AUTO_REPAIR_ALL			/* stale keys too */
} TkAutoRepair;

/* Why a topic may have the only copy of a key.  kafka.kept_keys stores these bits. */
typedef enum TkKeyLoss
{
	TK_LOSS_PARTITION = 1,		/* a partition or child was dropped, detached or truncated */
	TK_LOSS_TABLE = 2,			/* the table has replaced another one, or has returned to its topic */
	TK_LOSS_HISTORY = 4,		/* a restore, a failover, skipped transactions, or another writer before us */
	TK_LOSS_DEPARTURE = 8,		/* a table has left; it counts as TK_LOSS_TABLE until the next one is judged */
	TK_LOSS_UNLOGGED = 16,		/* it counts as TK_LOSS_TABLE once the server has restarted */
	TK_LOSS_KEY = 32,			/* rows have got other keys or Kafka partitions */
	TK_LOSS_DROPPED = 64,		/* the table has taken the name of a dropped one */
	TK_LOSS_PREDECESSOR = 128	/* a swap; counts as TK_LOSS_TABLE until the old table is dropped */
} TkKeyLoss;

/* How the subject is named under which a schema is registered */
typedef enum TkSubjectStrategy
{
	TK_SUBJECT_TOPIC,			/* <topic>-key and <topic>-value */
	TK_SUBJECT_RECORD,			/* <full name of the record> */
	TK_SUBJECT_TOPIC_RECORD		/* <topic>-<full name of the record> */
} TkSubjectStrategy;

/* Where the records of a table go by default, and which key they have */
typedef struct TkRouting
{
	TkNaming	naming;
	bool		primary_key;	/* the default key is the primary key, whatever the replica identity is */
	bool		leaves;			/* the pipeline's own publications have partitions, and not their roots */
} TkRouting;

/* The columns whose schemas name their types: the option column_types */
typedef struct TkTypeChoice
{
	bool		all;
	List	   *columns;		/* of char *: patterns for "schema.table.column" */
	List	   *types;			/* … and for "schema.table.type" */
} TkTypeChoice;

typedef enum TkCodec
{
	TK_CODEC_OF_SERVER,			/* the server's compression.type, or else the default codec */
	TK_CODEC_NONE,
	TK_CODEC_GZIP,
	TK_CODEC_SNAPPY,
	TK_CODEC_LZ4,
	TK_CODEC_ZSTD
} TkCodec;

typedef struct TkPipelineOptions
{
	int			checkpoint_interval;	/* ms; -1: it follows the load */
	int			checkpoint_timeout; /* ms */
	int			checkpoint_max_records;
	int64		checkpoint_max_bytes;
	int			max_concurrent_checkpoints;
	int			tolerable_failed_checkpoints;	/* consecutive failures; -1 = any number */
	int			retained_checkpoints;
	char	   *transactional_id_prefix;	/* NULL: the default */
	int			transaction_timeout;	/* ms */
	char	   *progress_topic; /* NULL: the default */
	TkCodec		compression;
	const TkEncoder *envelope;
	bool		tombstones;
	bool		any_origin;		/* false: replicated changes are left out */
	int			operations;		/* TK_OP_* */
	TkJsonMode	json;
	TkScalars	scalars;
	TkValueModes modes;
	bool		source_defaults;	/* on a relay, keys have the source's defaults that are no constants too */
	TkTypeChoice column_types;
	bool		schemas;
	TkFormat	format;
	TkSubjectStrategy subject_strategy;
	bool		register_schemas;	/* false: only look for their ids */
	bool		confluent_decimal;	/* format protobuf: decimals are confluent.type.Decimal */
	char	   *source_name;	/* NULL: the pipeline's name */
	char	   *source_database;	/* continue_source: the name in records; NULL: that of this database */
	int64		lsn_shift;		/* continue_source: records have their WAL positions plus this */
	bool		metadata_headers;
	bool		transaction_metadata;
	TkLayout	layout;			/* names in UTF-8 */
	TkRenames	renames;		/* likewise */
	TkUndeliverable undeliverable;
	bool		cut_large_values;	/* a record that is too large gets placeholders for its largest values */
	int			standby_confirms;	/* so many standbys must have the WAL that is sent; -1: the fastest one */
	bool		snapshot;		/* existing rows are copied */
	bool		snapshot_metadata;	/* a record tells of each snapshot's end */
	int			watermark_interval; /* ms; 0: no watermarks */
	int			auto_delete;	/* as in TkTableOptions, for all tables */
	bool		resend_history; /* a migration may send rows whose keys the topic lacks */
	bool		resend_shared_keys; /* after a delete, another row with the same key that isn't unique is sent */
	bool		skip_unchanged; /* an UPDATE that changes no sent column has no record */
	TkAutoRepair auto_repair;
	bool		follow_name;	/* a table that gets the name of a sent one takes its place */
	bool		set_replica_identity;	/* a table that matches the patterns gets a unique index as its identity */
	bool		sets_any_identity;	/* the user has set that option: other tables get one too, and FULL is allowed */
	List	   *include;		/* of char *: patterns for tables; NIL: not set */
	List	   *exclude;
	List	   *expect;			/* … for those that give a warning if they are not sent */
	List	   *messages;		/* of char *: patterns for the prefixes of logical messages; NIL: none is sent */
	List	   *column_rules;	/* of TkColumnRule */
	bool		omit_secrets;	/* later columns that look like secrets are omitted */
	List	   *table_rules;	/* of TkTableRule */
	List	   *hosts;			/* of char *: the servers on which it may run; NIL: all */
	TkToastMode toast;
	bool		generated_columns;	/* stored generated columns are sent */
	bool		sends_any_generated;	/* the user has set that option: also those computed from hidden columns */
	bool		children;		/* a child on which nothing else decides is sent as its parent: see children.h */
	TkRouting	routing;		/* as it was set; TkDefinition has it with the defaults */
	bool		create_topics;
	bool		compact_topics; /* a new topic of a table keeps the last record of each key */
	int			topic_partitions;	/* -1: the broker's default */
	int			topic_replication_factor;	/* -1: likewise */
	int			ntopic_configs;
	TkKafkaProperty *topic_configs;
	List	   *misreadings;	/* of TkMisreading: values that don't mean what they say */
} TkPipelineOptions;

/* Does the pipeline hold back, after a migration, each row that it may never have sent? */
static inline bool
tk_holds_old_rows(const TkPipelineOptions *options)
{
	return !options->snapshot && !options->resend_history;
}

typedef enum TkTableRoute
{
	TK_ROUTE_CHANGES,			/* the table's changes are sent as records */
	TK_ROUTE_OUTBOX				/* the table is an outbox: its rows are complete records */
} TkTableRoute;

typedef struct TkTableOptions
{
	char	   *topic;			/* NULL: <pipeline>.<schema>.<table> */
	List	   *keys;			/* of char *, database encoding; NIL: the default key */
	List	   *partition_by;	/* likewise; NIL: the key chooses the partition */
	int			operations;		/* 0 = those of the pipeline */
	TkTableRoute route;
	bool		event_type_header;	/* for an outbox: send the column "type" as a header */
	TkOutboxOptions *outbox;	/* NULL: not set */
	const TkOutboxLayout *layout;	/* follows from these two; NULL: the table is no outbox */
	List	   *columns;		/* of char *, database encoding: the columns that are sent, or … */
	bool		except;			/* … all but these; NIL: all */
	char	   *where;			/* which rows are sent: a condition in SQL; NULL: all */
	bool		children;		/* the rows of tables that inherit from it are sent as its own */
	List	   *masks;			/* of TkMask, database encoding: which columns are not sent in clear */
	TkRenames	renames;		/* UTF-8; none: those of the pipeline */
	uint64		ignored_warnings;	/* TK_WARNING_BIT()s */
	int			auto_delete;	/* TkKeyLoss bits after which auto_repair may delete keys */
	int			topic_partitions;	/* 0 or less: that of the pipeline */
	int			ntopic_configs;
	TkKafkaProperty *topic_configs; /* these come before the pipeline's */
	List	   *misreadings;	/* of TkMisreading: values that don't mean what they say */
} TkTableOptions;

/*
 * Parse and check options.  Raise an error for an unknown name (with the most
 * similar name as a hint), a wrong type and a value out of range.  "what"
 * names the owner in messages, for example 'pipeline "shop"'.  The result is
 * allocated by palloc.  Parsing only lists misread values, because they may be
 * stored ones.  tk_check_pipeline_options() is for new values, and refuses them.
 */
extern TkPipelineOptions *tk_parse_pipeline_options(Jsonb *options, const char *what);
extern void tk_check_pipeline_options(Jsonb *options, const char *what);
extern TkTableOptions *tk_parse_table_options(Jsonb *options, const char *what);

/* Does the pipeline have a topic for dead letters? */
static inline bool
tk_has_dead_letters(const TkPipelineOptions *options)
{
	return options->undeliverable == TK_UNDELIVERABLE_DEAD_LETTER || options->messages != NIL;
}

/* Does the option column_types choose any column? */
static inline bool
tk_has_column_types(const TkPipelineOptions *options)
{
	return options->column_types.all || options->column_types.columns != NIL || options->column_types.types != NIL;
}

/* Returns the topics (char *) of the options transaction_metadata and messages, whose records have schemas too. */
extern List *tk_list_event_topics(const TkPipelineOptions *options, const TkNaming *naming);

/* Returns only the options include and exclude of a pipeline, which were checked before. */
extern TkPatterns tk_parse_patterns(Jsonb *options);

/* The same for the options hosts and column_rules. */
extern List *tk_parse_hosts(Jsonb *options);
extern List *tk_parse_column_rules(Jsonb *options);

/* Likewise returns only the options of TkRouting, with their defaults. */
extern TkRouting tk_parse_routing(Jsonb *options, char *pipeline);

/* Does a change name one of these? */
extern bool tk_has_routing_option(Jsonb *options);

/* Do the bytes of a key depend on the name of its schema? */
static inline bool
tk_keys_have_schemas(const TkPipelineOptions *options)
{
	if (options->layout.key_format != TK_KEY_LIKE_VALUE)
		return options->layout.key_format == TK_KEY_JSON && options->layout.key_schemas && !options->layout.bare_key;
	return options->schemas || options->format != TK_FORMAT_JSON;
}

/* Returns the table's operations, given those of the pipeline. */
extern int	tk_table_operations(const TkTableOptions *table, int pipeline_operations);

/* Returns the column's mask in a List of TkMask, or NULL.  The name must have the list's encoding. */
extern const TkMask *tk_find_mask(const List *masks, const char *column);

/* Raises an error if a table's options don't fit together. */
extern void tk_check_table_options(const TkTableOptions *table, const char *what);

/* Merges a change into stored options.  Null removes an option. */
extern Jsonb *tk_merge_options(Jsonb *stored, Jsonb *change);

/*
 * The options that become a TkLayout: layout_options.c
 */

/* Gives the layout the defaults that depend on other options.  Raises an error if they don't fit together. */
extern void tk_complete_layout(TkPipelineOptions *options, Jsonb *given, const char *what);

/* Warns of names in a table's option "rename" that none of its fields has.  A column may still get such a name. */
extern void tk_warn_of_unknown_renames(Oid relid, const TkRenames *renames, const TkLayout *layout, const char *what);

/* Returns a copy of the options whose format and schemas are those of keys. */
extern TkPipelineOptions tk_options_of_keys(const TkPipelineOptions *options);

/* Returns what the encoders need of them.  The caller adds the names of pipeline, database and version. */
extern TkEncodeOptions tk_make_encode_options(const TkPipelineOptions *options);

#endif							/* TK_OPTIONS_H */
