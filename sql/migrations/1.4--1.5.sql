CREATE DOMAIN kafka.missing_type AS pg_catalog.text;
COMMENT ON DOMAIN kafka.missing_type IS 'internal: stands for a type that a relay lacks; records omit such a column';
ALTER TABLE kafka.relay ADD unfinished boolean NOT NULL DEFAULT false;
ALTER TABLE kafka.relay_table ADD trusted_membership oid;

CREATE TABLE kafka.relay_range (
	"table" regclass PRIMARY KEY,
	doubts bigint NOT NULL,
	source_key jsonb,
	key smallint[],
	published xid8,
	is_fill boolean,
	read_to text[],
	is_read boolean NOT NULL DEFAULT false,
	swept_to text[],
	is_swept boolean NOT NULL DEFAULT false,
	ahead_until pg_lsn,
	had_wrong_rows boolean NOT NULL,
	sizes jsonb NOT NULL DEFAULT '{}',
	row_bytes bigint,
	rows_total bigint,
	rows_done bigint NOT NULL DEFAULT 0,
	rows_written bigint NOT NULL DEFAULT 0,
	recent_rows double precision NOT NULL DEFAULT 0,
	recent_seconds double precision NOT NULL DEFAULT 0,
	stepped_at timestamptz NOT NULL DEFAULT pg_catalog.clock_timestamp()
);

CREATE TABLE kafka.relay_key (
	"table" regclass NOT NULL,
	kind "char" NOT NULL,
	count integer NOT NULL,
	keys text[] NOT NULL,
	writer xid8
);
CREATE INDEX ON kafka.relay_key ("table", kind);
ALTER TABLE kafka.relay_range ENABLE ROW LEVEL SECURITY;
ALTER TABLE kafka.relay_key REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY, ALTER keys SET STORAGE EXTERNAL;
ALTER TABLE kafka.relay
	ADD options jsonb NOT NULL DEFAULT '{}',
	ADD role name;
ALTER TABLE kafka.takeover ADD COLUMN source_end pg_lsn;

CREATE TABLE kafka.dated_rules (
	pipeline_id integer,
	start integer,
	part bytea NOT NULL,
	PRIMARY KEY (pipeline_id, start)
) WITH (user_catalog_table = true);
ALTER TABLE kafka.dated_rules ENABLE ROW LEVEL SECURITY, ALTER part SET STORAGE PLAIN;
ALTER TABLE kafka.vacated_name
	ADD numbers text[],
	ADD kept_hidden jsonb;
ALTER TABLE kafka.pipeline_table ADD kept_hidden jsonb;
ALTER TABLE kafka.unrestored ADD kept_hidden jsonb;

SELECT pg_catalog.pg_extension_config_dump('kafka.pipeline_table', $$WHERE (dropped_at IS NULL OR options ? 'mask')
AND "table" IN (SELECT oid FROM pg_catalog.pg_class) AND (pipeline_id, "table"::oid) IN (WITH RECURSIVE
	sent(id, oid) AS (SELECT pipeline_id, t."table"::oid FROM kafka.pipeline_table t JOIN kafka.pipeline p
		USING (pipeline_id) WHERE (t.dropped_at IS NULL OR t.kept_hidden IS NOT NULL) AND NOT p.dropping),
	above AS (TABLE sent UNION SELECT id, inhparent FROM above JOIN pg_catalog.pg_inherits ON inhrelid = oid),
	below AS (TABLE sent UNION SELECT id, inhrelid FROM below JOIN pg_catalog.pg_inherits ON inhparent = oid)
	TABLE above UNION TABLE below)$$);

SELECT kafka.secure_schema();
