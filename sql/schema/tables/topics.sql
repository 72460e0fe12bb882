-- What pipelines have written to each topic.  The tables that DDL writes have no key, because with one an open
-- transaction would hold up others.

-- The topics in which a pipeline may have committed records. A start looks there for missing transaction markers,
-- and compares their ids. The rows outlast a dropped pipeline, for a warning when another one gets such a topic.
CREATE TABLE kafka.written_topic (
	pipeline_id integer NOT NULL,			-- a reference would lock the pipeline's row
	topic text COLLATE "C" NOT NULL,
	checkpoint_id bigint NOT NULL,			-- this checkpoint commits only when the awaited standbys have the row
	id uuid,					-- Kafka's; zeros = it was deleted, NULL = not known
	partitions integer NOT NULL DEFAULT 0,		-- when the topic was last asked about; 0 = not known
	compacted boolean,				-- likewise; NULL = not known
	cluster text NOT NULL DEFAULT '',		-- the id of the Kafka cluster in which "id" holds; empty = not known
	first_offsets bigint[],				-- where each partition ended before this row; NULL = empty, or not known
	producers bigint[],				-- in the progress topic's row: Kafka's ids of the pipeline's producers
	producers_cluster text,				-- the cluster that has given them these ids
	expires boolean,				-- its records had a retention when it was last asked about; NULL = not known
	rebuilt_offsets bigint[],			-- the records from here on are the whole table; NULL = it was never rebuilt
	segment_ms bigint,				-- its segment.ms before a rebuild last shortened that; 0 = the default
	PRIMARY KEY (pipeline_id, topic)
);
CREATE INDEX ON kafka.written_topic (topic);
ALTER TABLE kafka.written_topic ENABLE ROW LEVEL SECURITY;

-- The tables that are not new to a pipeline, so that it stops if Kafka refuses their topics (src/emit/written_tables.c)
CREATE TABLE kafka.written_table (
	pipeline_id integer,				-- a reference would lock the pipeline's row
	"table" oid,					-- 0 = the first start has stored its tables
	dropped_before pg_lsn,
	PRIMARY KEY (pipeline_id, "table")
);
ALTER TABLE kafka.written_table ENABLE ROW LEVEL SECURITY;

-- The values that a key_field has had in a topic, and the table whose records have had each of them last
CREATE TABLE kafka.written_tag (
	pipeline_id integer NOT NULL,
	topic text COLLATE "C" NOT NULL,
	tag text COLLATE "C" NOT NULL,			-- '' = the topic of a single table, with auto_repair
	"table" oid NOT NULL
);
CREATE INDEX ON kafka.written_tag (pipeline_id, topic, tag);
ALTER TABLE kafka.written_tag REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY;

-- The ids of schemas that a pipeline's records have. Its worker asks whether the schema registry still has them.
CREATE TABLE kafka.written_schema (
	pipeline_id integer,				-- a reference would lock the pipeline's row
	hash bigint,					-- of the next six columns
	topic text COLLATE "C" NOT NULL,
	is_key boolean NOT NULL,
	subject bytea NOT NULL,				-- in UTF-8, whatever the database's encoding is
	format text NOT NULL,				-- the registry's schemaType
	schema bytea NOT NULL,				-- in UTF-8
	id integer NOT NULL,
	since timestamptz NOT NULL,
	PRIMARY KEY (pipeline_id, hash)
);
ALTER TABLE kafka.written_schema ENABLE ROW LEVEL SECURITY;

-- Topics that may have the only copy of some keys, which auto_repair doesn't delete
CREATE TABLE kafka.kept_keys (
	pipeline_id integer NOT NULL,			-- a reference would lock the pipeline's row
	topic text COLLATE "C" NOT NULL,
	causes integer NOT NULL,			-- bits: 1 = a removed partition, 2 = a replaced table, 4 = another history,
							-- 8 = "table" has left, with unsent changes up to lsn,
							-- 16 = "table" was unlogged at lsn, 32 = a new key, 64 = a dropped table,
							-- 128 = "table" was replaced, and may still exist
	latest timestamptz NOT NULL,
	tag text COLLATE "C" NOT NULL DEFAULT '',	-- the keys' value in a key_field; '' = all keys,
							-- '*' = those of tables that come to the topic later,
							-- '~' = "table" has left by a swap, so auto_repair empties the topic
	"table" oid,
	lsn pg_lsn
);
CREATE INDEX ON kafka.kept_keys (pipeline_id, topic, tag);
ALTER TABLE kafka.kept_keys REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY;
