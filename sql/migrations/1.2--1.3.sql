ALTER TABLE kafka.pipeline_table ADD COLUMN named boolean;
ALTER TABLE kafka.unrestored ADD COLUMN named boolean;
CREATE INDEX ON kafka.masked_topic (pipeline_id, topic);
ALTER TABLE kafka.written_topic ADD COLUMN partitions integer NOT NULL DEFAULT 0, ADD COLUMN compacted boolean;
ALTER TABLE kafka.written_topic ADD COLUMN cluster text NOT NULL DEFAULT '';
ALTER TABLE kafka.written_topic ADD COLUMN first_offsets bigint[];
ALTER TABLE kafka.verification ADD COLUMN expired bigint, ADD COLUMN automatic boolean NOT NULL DEFAULT false;
ALTER TABLE kafka.warning
	ADD COLUMN tried_with bigint,
	ADD COLUMN failures integer,
	ADD COLUMN retry_at timestamptz,
	ADD COLUMN auto_repair text;

CREATE TABLE kafka.kept_keys (
	pipeline_id integer NOT NULL,
	topic text COLLATE "C" NOT NULL,
	causes integer NOT NULL,
	latest timestamptz NOT NULL,
	tag text COLLATE "C" NOT NULL DEFAULT ''
);
CREATE INDEX ON kafka.kept_keys (pipeline_id, topic, tag);
ALTER TABLE kafka.kept_keys REPLICA IDENTITY FULL;
ALTER TABLE kafka.kept_keys ENABLE ROW LEVEL SECURITY;

-- An older warning "replaced" may be that of a restore.
INSERT INTO kafka.kept_keys
SELECT pipeline_id, topic, pg_catalog.bit_or(CASE kind WHEN 'partition_removed' THEN 1 ELSE 4 END), pg_catalog.now()
FROM kafka.warning
WHERE kind IN ('partition_removed', 'replaced', 'skipped')
GROUP BY pipeline_id, topic;

CREATE TABLE kafka.written_tag (
	pipeline_id integer NOT NULL,
	topic text COLLATE "C" NOT NULL,
	tag text COLLATE "C" NOT NULL,
	"table" oid NOT NULL
);
CREATE INDEX ON kafka.written_tag (pipeline_id, topic, tag);
ALTER TABLE kafka.written_tag REPLICA IDENTITY FULL;
ALTER TABLE kafka.written_tag ENABLE ROW LEVEL SECURITY;

CREATE TABLE kafka.replica_identity (
	schema name NOT NULL,
	"table" name NOT NULL,
	kind "char" NOT NULL
);
CREATE INDEX ON kafka.replica_identity (schema, "table");
ALTER TABLE kafka.replica_identity REPLICA IDENTITY FULL;
CREATE TRIGGER guard_definitions BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON kafka.replica_identity
	FOR EACH STATEMENT EXECUTE FUNCTION kafka.guard_definitions();
ALTER TABLE kafka.replica_identity ENABLE ALWAYS TRIGGER guard_definitions;
SELECT pg_catalog.pg_extension_config_dump('kafka.replica_identity', '');

SELECT kafka.secure_schema();
GRANT SELECT ON kafka.replica_identity TO PUBLIC;
