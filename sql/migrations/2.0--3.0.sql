-- Changes of tables and rows.  Today's functions and views follow them in the same script, and then finish.sql.

ALTER TABLE kafka.written_topic ADD COLUMN segment_ms bigint;

ALTER TABLE kafka.hidden_name ADD COLUMN kind "char", ADD COLUMN columns integer[];
ALTER TABLE kafka.hidden_name ALTER columns SET STORAGE PLAIN;
ALTER TABLE kafka.detached_partition ADD COLUMN is_derived boolean, ADD COLUMN filtered_by name;

-- A relay keeps its records as they are.  finish.sql converts the relay of an earlier release than 2.0.
UPDATE kafka.relay SET options = options || '{"computed_columns": false}',
	old_defaults = old_defaults || '{"computed_columns": false}'
WHERE old_defaults IS NOT NULL;

ALTER TABLE kafka.relay ADD COLUMN notes_place jsonb, ADD COLUMN first_xid xid8;

-- An ordinary login no longer reads as a table's owner, so "store": "auto" must ask again which tables have ranges.
ALTER TABLE kafka.relay_table ADD COLUMN is_withheld boolean NOT NULL DEFAULT false;
UPDATE kafka.relay_table SET source_bytes = NULL FROM kafka.relay WHERE is_automatic AND role IS NOT NULL;

-- An adoption of 2.0 has created all copies from the present catalog, so its backlog may be older than any of them.
UPDATE kafka.relay_table SET description = description || '{"adopted": true}' FROM kafka.relay WHERE adoption IS NOT NULL;

CREATE TABLE kafka.relay_placement (
	source_oid oid PRIMARY KEY,
	placement jsonb NOT NULL
);
ALTER TABLE kafka.relay_placement ENABLE ROW LEVEL SECURITY;

CREATE TABLE kafka.excluded_table (
	schema name NOT NULL,
	"table" name NOT NULL,
	columns text[] NOT NULL,
	source_oid oid,
	seen_at timestamptz NOT NULL
);
CREATE INDEX ON kafka.excluded_table ("table");
ALTER TABLE kafka.excluded_table REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY;

CREATE TABLE kafka.relay_reading (
	place bigint PRIMARY KEY,
	heartbeat bigint NOT NULL,
	snapshot text NOT NULL,
	read_at pg_lsn,
	kind text NOT NULL,
	source_oid oid NOT NULL,
	ancestry oid[] NOT NULL,
	signature text,
	message jsonb NOT NULL,
	is_overdue boolean NOT NULL,
	is_discarded boolean NOT NULL DEFAULT false
);
COMMENT ON TABLE kafka.relay_reading IS 'internal: the migrations that a relay has yet to follow';
ALTER TABLE kafka.relay_reading ENABLE ROW LEVEL SECURITY;

CREATE TABLE kafka.relay_streamed (
	source_oid oid PRIMARY KEY,
	xid bigint NOT NULL,
	noted_at pg_lsn NOT NULL
);
COMMENT ON TABLE kafka.relay_streamed IS 'internal: what a relay''s readings of the catalog must not undo';
ALTER TABLE kafka.relay_streamed ENABLE ROW LEVEL SECURITY;
