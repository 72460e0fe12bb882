CREATE TABLE kafka.written_schema (
	pipeline_id integer,
	hash bigint,
	topic text COLLATE "C" NOT NULL,
	is_key boolean NOT NULL,
	subject bytea NOT NULL,
	format text NOT NULL,
	schema bytea NOT NULL,
	id integer NOT NULL,
	since timestamptz NOT NULL,
	PRIMARY KEY (pipeline_id, hash)
);
ALTER TABLE kafka.written_schema ENABLE ROW LEVEL SECURITY;
ALTER TABLE kafka.pipeline_state ADD drained_in numeric(20, 0);
ALTER TABLE kafka.pipeline_state ADD restored_at timestamptz;

-- Thousands of tables may mask columns in one topic.
DROP INDEX kafka.masked_topic_pipeline_id_topic_idx;
CREATE INDEX ON kafka.masked_topic (pipeline_id, topic, "column");
ALTER TABLE kafka.kept_keys ADD "table" oid, ADD lsn pg_lsn;

-- Version 1.3 stored no event for these warnings. Nothing tells whether a crash has emptied an unlogged table.
INSERT INTO kafka.kept_keys (pipeline_id, topic, causes, latest, tag)
SELECT w.pipeline_id, w.topic, 2, pg_catalog.max(w.latest), coalesce(t.tag, '')
FROM kafka.warning w LEFT JOIN kafka.written_tag t USING (pipeline_id, topic, "table")
WHERE w.kind = 'unlogged' OR (w.kind = 'replaced' AND w.reason LIKE 'topic %')
GROUP BY w.pipeline_id, w.topic, t.tag;

CREATE TABLE kafka.relay (
	name name NOT NULL,
	id uuid NOT NULL DEFAULT pg_catalog.gen_random_uuid(),
	include text NOT NULL,
	exclude text,
	created boolean NOT NULL DEFAULT false,
	cluster text,
	heartbeat jsonb
);
CREATE UNIQUE INDEX relay_expr_idx ON kafka.relay ((true));

CREATE TABLE kafka.relay_type (
	type regtype PRIMARY KEY,
	source_oid oid UNIQUE,
	description jsonb
);

CREATE TABLE kafka.relay_table (
	"table" regclass PRIMARY KEY,
	source_oid oid UNIQUE,
	description jsonb,
	filled boolean NOT NULL,
	doubt text,
	doubts bigint NOT NULL DEFAULT 0,
	difference integer NOT NULL DEFAULT 0,
	lost boolean NOT NULL DEFAULT false,
	inserts_only boolean NOT NULL DEFAULT false,
	primary_key name[],
	identity_index name[],
	obstacle text,
	obstacle_hint text,
	failure text,
	retry_at timestamptz
);
CREATE INDEX ON kafka.relay_table ("table") WHERE doubt IS NOT NULL;
ALTER TABLE kafka.relay REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY;
ALTER TABLE kafka.relay_type ENABLE ROW LEVEL SECURITY;
ALTER TABLE kafka.relay_table ENABLE ROW LEVEL SECURITY;

SELECT kafka.secure_schema();
