-- Changes of tables and rows.  Today's functions and views follow them in the same script, and then finish.sql.

ALTER TABLE kafka.written_topic ADD COLUMN segment_ms bigint;

ALTER TABLE kafka.hidden_name ADD COLUMN kind "char", ADD COLUMN columns integer[];
ALTER TABLE kafka.hidden_name ALTER columns SET STORAGE PLAIN;
ALTER TABLE kafka.detached_partition ADD COLUMN is_derived boolean, ADD COLUMN filtered_by name;

CREATE TABLE kafka.excluded_table (
	schema name NOT NULL,
	"table" name NOT NULL,
	columns text[] NOT NULL,
	source_oid oid,
	seen_at timestamptz NOT NULL
);
CREATE INDEX ON kafka.excluded_table ("table");
ALTER TABLE kafka.excluded_table REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY;
