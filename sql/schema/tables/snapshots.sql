-- The snapshots of existing rows

-- The copies of existing rows, one a table: under way, or done.  Only the server that copies them can go on with that.
CREATE TABLE kafka.snapshot (
	pipeline_id integer NOT NULL REFERENCES kafka.pipeline ON DELETE CASCADE,
	"table" oid NOT NULL,				-- a partition rather than what it is a partition of
	number bigint,					-- they are copied in this order; the progress record says which one is at which block
	existing pg_snapshot,				-- what these transactions have written is copied, the rest streamed; NULL: to be begun
	filenode oid,					-- the file that this is true for
	attached xid[],					-- what had published it when the copy was asked for, or began
	joined xid8,					-- it was published when this transaction began: those before must have ended; NULL: it was all the time
	began_at timestamptz,
	finished_at timestamptz,			-- Kafka has it
	last_row bigint,				-- 65536 * block + offset: later rows were written when the table had joined
	repetition text,				-- why it may send rows again
	cancelled boolean NOT NULL DEFAULT false,
	PRIMARY KEY (pipeline_id, "table")
);
ALTER TABLE kafka.snapshot ENABLE ROW LEVEL SECURITY;

-- Copies that are asked for without locking the pipeline, because DDL may go on for long.  The pipeline's process takes them
-- up within a second.
CREATE TABLE kafka.copy_request (
	pipeline_id integer NOT NULL,			-- a reference would lock the pipeline's row
	"table" oid NOT NULL,
	kind text NOT NULL,				-- copy; join = only if it is known, as if it joined now; forget = it will join again;
							-- topic = when its topic exists

	-- A session that publishes a table while it locks out writers knows which rows to copy.  The worker also reads the
	-- first five columns from the WAL.
	locked_at pg_lsn,				-- NULL = there was no such lock, and only "repetition" is set
	last_row bigint,
	existing pg_snapshot,
	joined xid8,
	filenode oid,
	attached xid[],
	repetition text,
	fixed_at timestamptz,				-- the time of "locked_at", which becomes the snapshot's "began_at"
	refusal text					-- with the kind topic: why Kafka refuses it
);
CREATE INDEX ON kafka.copy_request (pipeline_id, "table");

-- With a key, an open transaction would hold up others.
ALTER TABLE kafka.copy_request REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY;

-- The tables whose latest snapshot is over, and whose consumers were told so (option snapshot_metadata).
CREATE TABLE kafka.snapshot_end (
	pipeline_id integer,				-- a reference would lock the pipeline's row
	"table" oid,					-- the one that records name
	PRIMARY KEY (pipeline_id, "table")
);
ALTER TABLE kafka.snapshot_end ENABLE ROW LEVEL SECURITY;

-- The events of an outbox that were sent while its snapshot is not finished. An UPDATE sends an event that isn't here.
CREATE TABLE kafka.sent_event (
	pipeline_id integer NOT NULL REFERENCES kafka.pipeline ON DELETE CASCADE,
	"table" oid NOT NULL,
	checkpoint_id bigint NOT NULL,
	commit_lsn pg_lsn NOT NULL,			-- Kafka has the events if it has this transaction
	number bigint NOT NULL,				-- and this block of this snapshot
	block bigint NOT NULL,
	hashes bytea NOT NULL,
	PRIMARY KEY (pipeline_id, "table", checkpoint_id)
);
ALTER TABLE kafka.sent_event ALTER hashes SET STORAGE EXTERNAL, ENABLE ROW LEVEL SECURITY;
