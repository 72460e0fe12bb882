CREATE TYPE kafka.relay_doubt_kind AS ENUM ('verification', 'refill', 'new_file', 'only_inserts', 'general');
COMMENT ON TYPE kafka.relay_doubt_kind IS 'internal: how far a relay trusts a copy that is in doubt';
ALTER TABLE kafka.relay_table ADD doubt_kind kafka.relay_doubt_kind NOT NULL DEFAULT 'general';
UPDATE kafka.relay_table SET doubt_kind = 'verification' WHERE doubt = 'a verification has compared it with the source';
UPDATE kafka.relay_table SET doubt_kind = 'only_inserts' WHERE doubt = 'the source has published only its inserts';
ALTER TABLE kafka.relay_range
	ADD read_until text[],
	ADD begun_by xid8,
	ADD begun_in oid,
	ADD has_right_moves boolean NOT NULL DEFAULT false;
ALTER TABLE kafka.relay ADD store jsonb NOT NULL DEFAULT 'true';
ALTER TABLE kafka.relay_table
	ADD is_stored boolean NOT NULL DEFAULT true,
	ADD keeps_rows boolean NOT NULL DEFAULT true,
	ADD is_supplied boolean NOT NULL DEFAULT false,
	ADD is_switching boolean NOT NULL DEFAULT false,
	ADD switched_at pg_lsn,
	ADD is_empty boolean NOT NULL DEFAULT false,
	ADD has_unseen_rows boolean NOT NULL DEFAULT false,
	ADD has_ranges boolean,
	ADD published xid8,
	ADD had_wrong_rows boolean NOT NULL DEFAULT false;
CREATE INDEX relay_table_switches ON kafka.relay_table ("table") WHERE is_stored <> keeps_rows OR is_switching;

CREATE TABLE kafka.relay_supply (
	pipeline_id integer NOT NULL,
	"table" regclass NOT NULL,
	by_keys boolean NOT NULL,
	source_key jsonb,
	read_to text[],
	read_until text[],
	sizes jsonb NOT NULL DEFAULT '{}',
	rows_done bigint NOT NULL DEFAULT 0,
	rows_total bigint,
	bytes_total bigint,
	is_read boolean NOT NULL DEFAULT false,
	ended_at pg_lsn,
	is_refused boolean NOT NULL DEFAULT false,
	PRIMARY KEY (pipeline_id, "table", by_keys)
);

CREATE TABLE kafka.relay_wanted (
	pipeline_id integer NOT NULL,
	"table" regclass NOT NULL,
	noted_at pg_lsn NOT NULL,
	key smallint[] NOT NULL,
	keys text[] NOT NULL
);
CREATE INDEX ON kafka.relay_wanted (pipeline_id, "table", noted_at);

CREATE TABLE kafka.relay_comparison (
	pipeline_id integer NOT NULL,
	"table" regclass NOT NULL,
	attempts integer NOT NULL
);
CREATE INDEX ON kafka.relay_comparison (pipeline_id);
ALTER TABLE kafka.relay_comparison REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY;

CREATE TABLE kafka.column_event (
	pipeline_id integer NOT NULL,
	"table" oid NOT NULL,
	event text COLLATE "C" NOT NULL,
	"column" text COLLATE "C" NOT NULL
);
CREATE INDEX ON kafka.column_event (pipeline_id, "table");
ALTER TABLE kafka.column_event REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY;
ALTER TABLE kafka.relay_supply ENABLE ROW LEVEL SECURITY, ALTER read_to SET STATISTICS 0,
	ALTER read_until SET STATISTICS 0;
ALTER TABLE kafka.relay_wanted REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY, ALTER keys SET STATISTICS 0;
ALTER TABLE kafka.relay_table ADD failure_hint text;
ALTER TABLE kafka.relay
	ADD confirm text NOT NULL DEFAULT 'disk',
	ADD adoption jsonb;
ALTER TABLE kafka.relay_table ADD adopted_shape jsonb;

CREATE TABLE kafka.relay_lost_note (
	note jsonb NOT NULL,
	is_current boolean NOT NULL
);
COMMENT ON TABLE kafka.relay_lost_note IS 'internal: the notes of a lost relay';

CREATE TABLE kafka.relay_heir (
	name name,
	pipeline_id integer,
	is_accepted boolean NOT NULL DEFAULT false,
	sent_lsn pg_lsn,
	lsn_shift bigint NOT NULL DEFAULT 0
);
COMMENT ON TABLE kafka.relay_heir IS 'internal: the pipelines that continue those of a lost relay';
ALTER TABLE kafka.relay_lost_note REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY;
ALTER TABLE kafka.relay_heir REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY;

SELECT kafka.secure_schema();
