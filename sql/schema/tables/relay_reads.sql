-- What a relay has read at its source, and what it has yet to read

-- How far a copy or comparison is.  Only the supervisor writes to this table.
CREATE TABLE kafka.relay_range (
	"table" regclass PRIMARY KEY,
	doubts bigint NOT NULL,				-- as in kafka.relay_table; with a later doubt the ranges begin anew
	source_key jsonb,				-- the source's index; NULL: there is none, and the table is read at a meeting
	key smallint[],					-- the same columns of the copy
	published xid8,					-- older writers of the table must end before the first read
	is_fill boolean,				-- ranges are fetched without a comparison; NULL: not decided yet
	read_to text[],					-- the last key in the source's order
	is_read boolean NOT NULL DEFAULT false,
	swept_to text[],				-- the last key in the copy's order
	is_swept boolean NOT NULL DEFAULT false,
	ahead_until pg_lsn,				-- the copy may have rows of the source's transactions that commit before this
	had_wrong_rows boolean NOT NULL,		-- the copy has had a row or a value that the source lacks
	sizes jsonb NOT NULL DEFAULT '{}',		-- the rows of each kind of read
	row_bytes bigint,
	rows_total bigint,				-- the source's estimate
	rows_done bigint NOT NULL DEFAULT 0,
	rows_written bigint NOT NULL DEFAULT 0,
	recent_rows double precision NOT NULL DEFAULT 0,
	recent_seconds double precision NOT NULL DEFAULT 0,
	stepped_at timestamptz NOT NULL DEFAULT pg_catalog.clock_timestamp(),
	read_until text[],				-- for each column of the key, its bound in the source's order
	begun_by xid8,					-- the rows of later transactions have come from the source,
	begun_in oid,					-- as long as the copy has this file
	has_right_moves boolean NOT NULL DEFAULT false	-- the keys of the kind m need no comparison any more
);
ALTER TABLE kafka.relay_range ENABLE ROW LEVEL SECURITY;

CREATE TABLE kafka.relay_key (
	"table" regclass NOT NULL,
	kind "char" NOT NULL,				-- c: suspects, f: to be fetched, m: moved there, s: inserted by the stream,
							-- p: none, but a record has had a placeholder
	count integer NOT NULL,
	keys text[] NOT NULL,				-- for each row the texts of the key's columns
	writer xid8					-- of an insert, if known
);
CREATE INDEX ON kafka.relay_key ("table", kind);
ALTER TABLE kafka.relay_key REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY, ALTER keys SET STORAGE EXTERNAL;

-- How far the supervisor has read a supplied table for a pipeline
CREATE TABLE kafka.relay_supply (
	pipeline_id integer NOT NULL,
	"table" regclass NOT NULL,
	by_keys boolean NOT NULL,			-- for kafka.relay_wanted; otherwise for the table's snapshot
	source_key jsonb,				-- this column and the next three are as in kafka.relay_range
	read_to text[],
	read_until text[],
	sizes jsonb NOT NULL DEFAULT '{}',
	rows_done bigint NOT NULL DEFAULT 0,
	rows_total bigint,				-- the source's estimates
	bytes_total bigint,
	is_read boolean NOT NULL DEFAULT false,
	ended_at pg_lsn,				-- the last rows have committed before this position of the relay
	is_refused boolean NOT NULL DEFAULT false,	-- the table has rows, and no ranges
	source_file oid,				-- of a snapshot that goes by blocks; "read_to" is then the place of the last row
	PRIMARY KEY (pipeline_id, "table", by_keys)
);

-- ANALYZE must not keep keys in pg_statistic.
ALTER TABLE kafka.relay_supply ENABLE ROW LEVEL SECURITY, ALTER read_to SET STATISTICS 0,
	ALTER read_until SET STATISTICS 0;

-- The keys of the rows that a pipeline wants from the source
CREATE TABLE kafka.relay_wanted (
	pipeline_id integer NOT NULL,
	"table" regclass NOT NULL,
	noted_at pg_lsn NOT NULL,
	key smallint[] NOT NULL,			-- columns of the copy
	keys text[] NOT NULL,				-- for each row the text of an array with the texts of these columns
	is_in_slot boolean				-- a successor would find the keys again, so the slot waits for them
);
CREATE INDEX ON kafka.relay_wanted (pipeline_id, "table", noted_at);
ALTER TABLE kafka.relay_wanted REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY, ALTER keys SET STATISTICS 0;

-- The tables that aren't stored and have got a new file, until the pipeline has compared its topic with the source
CREATE TABLE kafka.relay_comparison (
	pipeline_id integer NOT NULL,
	"table" regclass NOT NULL,
	attempts integer NOT NULL,
	trust integer					-- what is known of the table: a TkTrust of src/verify/silent.h
);
CREATE INDEX ON kafka.relay_comparison (pipeline_id);
ALTER TABLE kafka.relay_comparison REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY;
