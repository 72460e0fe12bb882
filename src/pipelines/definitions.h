/*
 * definitions.h
 *	  Reads and writes the extension's tables.
 */
#ifndef TK_DEFINITIONS_H
#define TK_DEFINITIONS_H

#include "postgres.h"

#include "access/xlogdefs.h"
#include "catalog/pg_publication.h"
#include "nodes/pg_list.h"
#include "utils/jsonb.h"

#include "kafka/client/kafka_progress.h"
#include "options/options.h"
#include "own_catalog/rows.h"
#include "own_catalog/statement.h"
#include "registry/registry.h"

/* A pipeline's definition, from the tables pipeline and pipeline_table */
typedef struct TkDefinition
{
	int32		pipeline_id;
	char	   *name;
	Oid			owner;
	char	   *server_name;
	Oid			server;
	char	   *publication;	/* a publication that the user has made; NULL = the pipeline's own ones */
	Oid			publication_oid;
	Jsonb	   *raw_options;
	TkPatterns	patterns;		/* from these */
	TkRouting	routing;		/* likewise */
	TkPipelineOptions **parsed; /* the cache of tk_options_of(), shared by copies of the definition */
	bool		enabled;
	bool		dropping;
	bool		is_takeover;	/* only while it is created or checked: it has the option start_slot */
	Jsonb	   *old_defaults;	/* the options that an upgrade has written in, and no user has chosen; or NULL */
	int64		generation;
	int64		resumes;
	XLogRecPtr	accept_lsn;		/* position of accept_position(), for the start after "accept_resumes" resumes;
								 * Invalid = none */
	int64		accept_resumes;
	TimeLineID	accept_timeline;	/* the timeline of the server that was called; 0 = version 1.0 doesn't say */
} TkDefinition;

/* A pipeline's state, from the table pipeline_state */
typedef struct TkState
{
	bool		exists;			/* there is a row, and it belongs to this cluster and database */
	char		uuid[37];
	char	   *progress_topic; /* NULL before the first start */
	bool		slot_created;
	bool		started;
	uint64		instances[2];
	char	   *prefix;			/* NULL = none yet */
	int			pool_size;
	XLogRecPtr	settled_lsn;	/* all changes up to here are sent; Invalid if version 1.0 has written the row */
	uint64		upgraded_from;	/* the server that pg_upgrade has made this one from; 0 = none, or Kafka has a
								 * record of this server */
	int64		accepted_resumes;	/* calls of accept_position() with up to this number of resumes are settled */
	TimestampTz caught_up_at;	/* of the newest committed checkpoint, or of the pipeline's creation; 0 = not
								 * known */
	char	   *sticky_state;	/* NULL = the pipeline isn't in a sticky state */
	char	   *sticky_reason;
	TkDiagnosis sticky_diagnosis;
} TkState;

/*
 * Return a pipeline's definition, allocated in the current context, or NULL if
 * there is no such pipeline.  To be called in a transaction with SPI.
 */
extern TkDefinition *tk_definition_by_name(const char *name);
extern TkDefinition *tk_definition_by_id(int32 pipeline_id);

/* Returns a copy of the definition with these options. */
extern TkDefinition *tk_with_options(const TkDefinition *d, Jsonb *options);

/* Parses the options at the first call, and not with the definition: invalid ones must not hinder drop_pipeline(). */
extern const TkPipelineOptions *tk_options_of(const TkDefinition *d);

/* Returns the definitions of all pipelines, as a List of TkDefinition. */
extern List *tk_all_definitions(void);

/*
 * A condition that is true for a pipeline of this database.  Until a restored
 * or cloned definition is resumed, its OIDs belong to another database.
 */
#define AT_HOME \
	"EXISTS (SELECT FROM kafka.pipeline_state s, pg_catalog.pg_database d, pg_catalog.pg_control_system() c " \
	"WHERE s.pipeline_id = p.pipeline_id AND s.database_oid = d.oid AND d.datname = pg_catalog.current_database() " \
	"AND s.system_identifier = c.system_identifier)"

extern bool tk_is_at_home(int32 pipeline_id);

/*
 * Returns the pipelines whose tk_is_at_home() equals at_home.  The pipelines that aren't at home wait for resume(), and
 * get the OIDs that their publications have in this database.  Pipelines that are being dropped are left out.
 */
extern List *tk_load_definitions(bool at_home);

extern void tk_state_load(const TkDefinition *definition, TkState *state);

/* Inserts the state of a new pipeline, or of one that comes from another database, with a new uuid. */
extern void tk_state_create(int32 pipeline_id);

/* Stores that a new slot was created at this position.  Returns false if the pipeline's row is gone. */
extern bool tk_state_slot_created(int32 pipeline_id, const char *progress_topic, XLogRecPtr position);

/*
 * Stores, before the first record is sent, which two instances may have
 * written to Kafka, with which transactional ids.
 */
extern void tk_state_instances(int32 pipeline_id, const uint64 instances[2], const char *prefix, int pool_size);

/*
 * Stores that the pipeline runs from this position on, and that
 * accept_position() for this many resumes is settled.  upgraded: this is the
 * first start after pg_upgrade, and Kafka has a record of this server now.
 */
extern void tk_state_started(int32 pipeline_id, bool upgraded, int64 accepted_resumes, XLogRecPtr position);

/*
 * Locks the pipeline's row until the end of the transaction; false: another one has
 * it.  Sessions hold this lock when they write to kafka.snapshot, and may leave their
 * transaction open.  A worker must not wait for them, so it tries again later.
 */
extern bool tk_try_lock_definition(int32 pipeline_id);

/*
 * The application's DDL takes that lock in a shared mode, and leaves the generation alone.  So it keeps out the worker
 * and our functions, but not DDL on other tables.  Returns false if the pipeline has been dropped.
 */
extern bool tk_share_definition(int32 pipeline_id);

/*
 * Deletes the rows of tables that were dropped, or removed from the pipeline,
 * before a position that is in Kafka.  The next start looks again at rows that an open transaction has locked.  TK_DROPPED_NOW: what dropped_at is until the
 * next start of the pipeline's process.  A table that still exists keeps the options that hide data
 * (masks/masked.c, selection.c).
 */
#define TK_DROPPED_NOW "FFFFFFFF/FFFFFFFF"

extern void tk_forget_dropped_tables(int32 pipeline_id, XLogRecPtr position);

/* Stores that all changes up to this position are sent.  When this is durable, the slot may advance to it. */
extern void tk_state_settled(int32 pipeline_id, XLogRecPtr position);
extern void tk_state_sticky(const TkDefinition *definition, const char *state, const char *reason,
							TkDiagnosis diagnosis);

/* Converts text from the database's encoding to UTF-8, for Kafka.  The result is a copy. */
extern char *tk_to_utf8(const char *text);

/* Converts such a result back.  The result is a copy too. */
extern char *tk_from_utf8(const char *text);

/* Returns the default of the option transactional_id_prefix for a new pipeline. */
extern char *tk_default_prefix(void);

/*
 * Returns the same for a pipeline that exists.  Kafka's ACLs may name its
 * transactional ids, so after pg_upgrade it keeps the prefix with the old system
 * identifier.
 */
extern char *tk_kept_prefix(const TkState *state);

/* Returns the beginning of the pipeline's transactional ids.  A dot and a number follow. */
extern char *tk_transactional_ids(const char *prefix, const char *pipeline);

/* Returns the names of the pipeline's publications as pgoutput expects them: quoted, separated by commas. */
extern char *tk_publication_list(const TkDefinition *definition);

/*
 * Returns the name of the pipeline's own publication for an operation, which
 * is an index into tk_operation_names.
 */
extern char *tk_owned_publication(int32 pipeline_id, int operation);

/*
 * Returns the OID of that publication.  Invalid if there is none, or if
 * somebody else has created one with this name.
 */
extern Oid	tk_find_owned_publication(int32 pipeline_id, int operation);

/* Returns the options of the server and of the owner's user mapping together, allocated by palloc. */
extern TkKafkaConf *tk_server_conf(const TkDefinition *definition);

/* Returns the secret for the hashes of masked columns in UTF-8, from the owner's user mapping or that for PUBLIC; NULL: there is none. */
extern char *tk_mask_key(const TkDefinition *definition);

/* The settings that kafka.set_table() has stored for a table */
typedef struct TkTableSettings
{
	char	   *topic;			/* NULL = the default name */
	int			nkeys;			/* 0 = the default key */
	char	  **keys;			/* column names, UTF-8 */
	bool		keyless;		/* the rows themselves are never sent, so the table needs no key */
} TkTableSettings;

/* A row of kafka.pipeline_table */
typedef struct TkTableEntry
{
	Oid			relid;
	Jsonb	   *options;		/* as they are stored */
	TkTableSettings settings;	/* keys in UTF-8 */
	int			operations;		/* 0 = those of the pipeline */
	int			published;		/* operations that the pipeline's own publications had at the process's start */
	bool		outbox;			/* it is an outbox: its rows are complete records */
	const struct TkOutboxLayout *layout;	/* of an outbox; else NULL */
	List	   *columns;		/* as in TkTableOptions */
	bool		except;
	char	   *where;
	bool		children;
	List	   *partition_by;
	List	   *masks;			/* of TkMask, UTF-8 */
	TkRenames	renames;		/* as in TkTableOptions */
	List	   *misreadings;	/* as in TkTableOptions */
	uint64		ignored_warnings;	/* as in TkTableOptions */
	int			auto_delete;	/* as in TkTableOptions */
	bool		removed;		/* dropped, or no part of the pipeline any more; the WAL may still have rows of it */
	TransactionId writer;		/* the transaction that has written this version of the row */
} TkTableEntry;

/* Returns the entries of all tables that have one, in the order of their OIDs. */
extern List *tk_table_entries(const TkDefinition *definition);

/* The same for a set of tables (oids.h), and for one table.  NULL: it has no entry. */
extern List *tk_load_table_entries(const TkDefinition *d, const List *relids);
extern TkTableEntry *tk_load_table_entry(const TkDefinition *d, Oid relid);

/*
 * Reads the entries again, given an earlier result of tk_table_entries().  Unchanged entries are shared with that list,
 * and new ones are allocated in "context".  *changed gets the set of tables whose row is new, changed or gone.
 */
extern List *tk_reload_table_entries(const TkDefinition *d, const List *loaded, MemoryContext context, List **changed);

/* Gives list_sort() the order of such a list. */
extern int	tk_compare_entries(const ListCell *a, const ListCell *b);

/* Searches such a list, in logarithmic time.  NULL: the table has no entry. */
extern TkTableEntry *tk_find_table_entry(const List *entries, Oid relid);

extern TkTableEntry *tk_make_table_entry(Oid relid, Jsonb *options, const char *pipeline);

/* A table may be dropped or renamed at any time, so this has everything that a caller needs to name it. */
typedef struct TkTableName
{
	Oid			relid;
	Oid			schema_oid;
	char	   *schema;			/* in UTF-8 */
	char	   *table;			/* in UTF-8 */
	char	   *qualified;		/* "schema.table" for messages, quoted if necessary */
} TkTableName;

extern TkTableName *tk_make_table_name(Oid relid, Oid schema_oid, const char *schema, const char *table);

/* Returns a TkTableName for each table of a set.  All names are those of one moment. */
extern List *tk_name_tables(const List *relids);

/* Returns the table's row in kafka.pipeline_table, or NULL.  The second function waits for the row's lock. */
extern TkRow *tk_find_table_row(int32 pipeline_id, Oid relid);
extern TkRow *tk_lock_table_row(int32 pipeline_id, Oid relid);

/* Says in such a row that the table leaves with this transaction.  Returns false if another one has locked the row. */
extern bool tk_mark_dropped(const TkRow *row);

/* Does the publication name that table? */
extern bool tk_is_published_by(Oid relid, Oid publication);

/* Which of the pipeline's own publications have the table (bits of operations); 0 also if one of them does not exist. */
extern int	tk_published_operations(const TkDefinition *definition, Oid relid);

/* The publication that says which columns and rows of a table the pipeline gets; Invalid: none has the table. */
extern Oid	tk_publication_of_table(const TkDefinition *definition, Oid relid);

/*
 * Returns "schema.table" for a message, quoted if necessary, or the OID if the
 * table is gone.  Not to be used in SQL.
 */
extern char *tk_qualified_name(Oid relid);

/* Returns NULL if the publication was dropped. */
extern Publication *tk_publication(Oid publication);

/*
 * Returns the OID of the table kafka.pipeline, which is a new one after each
 * CREATE EXTENSION.  Invalid if the extension doesn't exist, or if its tables
 * can't be trusted (members.h).  Then the caller has nothing to do.
 */
extern Oid	tk_catalog_oid(void);

/* The same, and locks that table.  DROP EXTENSION locks it first, so reading another one before could deadlock. */
extern Oid	tk_lock_catalog(void);

#endif							/* TK_DEFINITIONS_H */
