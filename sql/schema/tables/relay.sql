-- A relay, and its copies of the tables of a source that can't load the extension.  src/relay/README explains them.

-- A database has at most one relay.  Its subscription has the connection string.
CREATE TABLE kafka.relay (
	name name NOT NULL,
	id uuid NOT NULL DEFAULT pg_catalog.gen_random_uuid(),	-- proves that the objects at the source are this relay's
	include text NOT NULL,
	exclude text,
	created boolean NOT NULL DEFAULT false,		-- create_relay() has returned; otherwise the relay is removed
	cluster text,					-- the source's cluster and database, in which its OIDs hold
	heartbeat jsonb,					-- the last one that has arrived; NULL: none since the slot was made
	unfinished boolean NOT NULL DEFAULT false,	-- create_relay() has not returned since copying began
	options jsonb NOT NULL DEFAULT '{}',
	role name,					-- with which it logs in at the source; NULL: that is the administrator
	store jsonb NOT NULL DEFAULT 'true',		-- the option "store", which the source doesn't know
	confirm text NOT NULL DEFAULT 'disk',
	adoption jsonb,					-- the source's positions, until the adopted slot's backlog is passed
	relies_on_disk boolean NOT NULL DEFAULT false,	-- in spite of "confirm": "kafka", the slot has passed what Kafka has
	wanted_passed pg_lsn NOT NULL DEFAULT '0/0',	-- the slot doesn't wait for the wanted keys noted up to here
	released jsonb,					-- the note of release_source(), until resync_relay()
	old_defaults jsonb DEFAULT '{}',			-- see ../routines/old_defaults.sql
	dropped_pipelines name[] NOT NULL DEFAULT '{}',	-- neither this container nor a successor creates them again
	notes_place jsonb,				-- where Kafka has its notes (src/relay/receiver/topic_notes.sql)
	first_xid xid8,					-- from this transaction of the source on, the present patterns hold

	-- Without a primary key Debezium takes the unique index below for one, and fails at its expression.
	PRIMARY KEY (name)
);
CREATE UNIQUE INDEX relay_expr_idx ON kafka.relay ((true));
ALTER TABLE kafka.relay REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY;

CREATE DOMAIN kafka.missing_type AS pg_catalog.text;
COMMENT ON DOMAIN kafka.missing_type IS 'internal: stands for a type that a relay lacks; records omit such a column';

CREATE TABLE kafka.relay_type (
	type regtype PRIMARY KEY,
	source_oid oid UNIQUE,
	description jsonb
);
ALTER TABLE kafka.relay_type ENABLE ROW LEVEL SECURITY;

-- The kinds of a relay's doubts, the mildest first
CREATE TYPE kafka.relay_doubt_kind AS ENUM ('verification', 'refill', 'new_file', 'only_inserts', 'general');
COMMENT ON TYPE kafka.relay_doubt_kind IS 'internal: how far a relay trusts a copy that is in doubt';

CREATE TABLE kafka.relay_table (
	"table" regclass PRIMARY KEY,
	source_oid oid UNIQUE,
	description jsonb,
	filled boolean NOT NULL,			-- the copy has had the source's rows at some time
	doubt text,					-- why the copy may differ from the source; NULL: it is equal
	doubts bigint NOT NULL DEFAULT 0,		-- counts them, so that a comparison settles no later one
	difference integer NOT NULL DEFAULT 0,		-- known to differ: 1 = values, 2 = keys, 3 = even inserts
	lost boolean NOT NULL DEFAULT false,		-- transactions may be lost, so the topic may have the only copy of keys
	inserts_only boolean NOT NULL DEFAULT false,	-- the table has no replica identity at the source
	primary_key name[],				-- at the source; the copy of a partitioned table may lack it
	identity_index name[],				-- likewise
	obstacle text,					-- why no copy is possible, by the description
	obstacle_hint text,
	failure text,					-- why the last comparison or copy has failed
	retry_at timestamptz,

	-- Transactions that were open when a table got another row in a publication may have changes that the stream lacks.
	trusted_membership oid,				-- the table's row there when the copy was last right
	doubt_kind kafka.relay_doubt_kind NOT NULL DEFAULT 'general',	-- counts only while "doubt" is set

	-- A table that isn't stored has "is_supplied" without "keeps_rows".  It has both while its copy is filled again.
	is_stored boolean NOT NULL DEFAULT true,	-- what the option "store" wants
	keeps_rows boolean NOT NULL DEFAULT true,	-- the stream and ranges write to the copy
	is_supplied boolean NOT NULL DEFAULT false,	-- pipelines get existing rows from the source, and not from the copy
	is_switching boolean NOT NULL DEFAULT false,	-- the copy has yet to be emptied, or to be used again
	switched_at pg_lsn,				-- for that, the pipelines must pass this position of the relay

	-- These five count only for a supplied table.
	is_empty boolean NOT NULL DEFAULT false,	-- the stream has had no change since its begin or the last TRUNCATE
	has_unseen_rows boolean NOT NULL DEFAULT false,	-- the table may have rows that the stream has not had
	has_ranges boolean,				-- NULL: the copy's key tells
	published xid8,					-- this column and the next are as in kafka.relay_range
	had_wrong_rows boolean NOT NULL DEFAULT false,

	failure_hint text,				-- counts only while "failure" is set
	adopted_shape jsonb,				-- how a successor has begun the copy (src/relay/receiver/noted_tables.sql)

	-- For "store": "auto" (src/relay/receiver/automatic.sql)
	is_automatic boolean NOT NULL DEFAULT false,
	is_too_large boolean NOT NULL DEFAULT false,
	source_bytes bigint,

	waits_for text,					-- what has held up the last attempt; counts only while "retry_at" is set
	is_withheld boolean NOT NULL DEFAULT false,	-- for "store": "auto": only its login's rights deny the relay ranges

	-- The four modes of a copy (src/relay/supply/modes.h).  Any of them goes with either value of "is_stored".
	CONSTRAINT relay_table_mode CHECK (CASE WHEN keeps_rows THEN is_supplied = is_switching ELSE is_supplied END)
);
CREATE INDEX ON kafka.relay_table ("table") WHERE doubt IS NOT NULL;
CREATE INDEX relay_table_switches ON kafka.relay_table ("table") WHERE is_stored <> keeps_rows OR is_switching;
ALTER TABLE kafka.relay_table ENABLE ROW LEVEL SECURITY;

-- What the source's event triggers have said of a table's publication and parents, until the table's next description
CREATE TABLE kafka.relay_placement (
	source_oid oid PRIMARY KEY,
	placement jsonb NOT NULL
);
ALTER TABLE kafka.relay_placement ENABLE ROW LEVEL SECURITY;

-- What the surveys have found, until the apply worker follows it (src/relay/receiver/readings.sql)
CREATE TABLE kafka.relay_reading (
	place bigint PRIMARY KEY,			-- the rows are followed in this order
	heartbeat bigint NOT NULL,			-- the last one that was sent before; it names the reading
	snapshot text NOT NULL,				-- of the source
	read_at pg_lsn,					-- for a standby: the relay's WAL position before that snapshot
	kind text NOT NULL,				-- table or type
	source_oid oid NOT NULL,
	ancestry oid[] NOT NULL,			-- that OID, and those of the table's ancestors
	signature text,					-- of the description; NULL: the copy is to be dropped
	message jsonb NOT NULL,
	is_overdue boolean NOT NULL,
	is_discarded boolean NOT NULL DEFAULT false
);
COMMENT ON TABLE kafka.relay_reading IS 'internal: the migrations that a relay has yet to follow';
ALTER TABLE kafka.relay_reading ENABLE ROW LEVEL SECURITY;

CREATE TABLE kafka.relay_streamed (
	source_oid oid PRIMARY KEY,
	xid bigint NOT NULL,				-- the last transaction in which the stream has told of the table or type
	noted_at pg_lsn NOT NULL			-- the relay's WAL position at that time
);
COMMENT ON TABLE kafka.relay_streamed IS 'internal: what a relay''s readings of the catalog must not undo';
ALTER TABLE kafka.relay_streamed ENABLE ROW LEVEL SECURITY;

-- What the lost relay has left at the source
CREATE TABLE kafka.relay_lost_note (
	note jsonb NOT NULL,
	is_current boolean NOT NULL
);
COMMENT ON TABLE kafka.relay_lost_note IS 'internal: the notes of a lost relay';
ALTER TABLE kafka.relay_lost_note REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY;

CREATE TABLE kafka.relay_heir (
	name name,					-- NULL: any pipeline
	pipeline_id integer,				-- NULL: it has not been created yet
	is_accepted boolean NOT NULL DEFAULT false,	-- the user wants it to differ from the lost pipeline
	sent_lsn pg_lsn,				-- of the source; NULL: the progress record has not been read yet
	lsn_shift bigint NOT NULL DEFAULT 0
);
COMMENT ON TABLE kafka.relay_heir IS 'internal: the pipelines that continue those of a lost relay';
ALTER TABLE kafka.relay_heir REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY;
