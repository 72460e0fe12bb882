-- The definitions of pipelines.  The extension's functions write them for their callers, and dumps have them.

CREATE SEQUENCE kafka.pipeline_id_seq AS integer;
SELECT pg_catalog.pg_extension_config_dump('kafka.pipeline_id_seq', '');

CREATE TABLE kafka.pipeline (
	pipeline_id integer PRIMARY KEY DEFAULT pg_catalog.nextval('kafka.pipeline_id_seq'),
	name name NOT NULL UNIQUE,
	owner regrole NOT NULL,
	server name NOT NULL,
	server_oid oid NOT NULL,
	publication name,				-- a publication that the user has made; NULL = the pipeline's own ones
	publication_oid oid,
	options jsonb NOT NULL DEFAULT '{}',
	enabled boolean NOT NULL DEFAULT true,		-- false = paused
	dropping boolean NOT NULL DEFAULT false,
	generation bigint NOT NULL DEFAULT 1,		-- counts all changes of the definition
	resumes bigint NOT NULL DEFAULT 0,		-- number of calls of resume(); each ends an older sticky state
	accept_lsn pg_lsn,				-- position of accept_position() (NULL = a move), for the start
	accept_resumes bigint,				-- after this number of resumes
	accept_timeline integer,				-- the call belongs to the server that was on this timeline
	has_source_defaults boolean,			-- dumps of 1.8 name it; it becomes the option source_defaults, and NULL
	old_defaults jsonb				-- see ../routines/old_defaults.sql; NULL = the row is not converted yet
);
SELECT pg_catalog.pg_extension_config_dump('kafka.pipeline', 'WHERE NOT dropping');

-- Decoding reads the tables' masks as they were when a row was written, so "options" must not be TOASTed.  There is no
-- reference to kafka.pipeline, because pg_restore --jobs loads the two tables in any order.
CREATE TABLE kafka.pipeline_table (
	pipeline_id integer NOT NULL,
	"table" regclass NOT NULL,
	options jsonb NOT NULL DEFAULT '{}',
	dropped_at pg_lsn,				-- the table was dropped, but its WAL up to here may not be sent yet
	named boolean,					-- "tables" or add_table() has named it; NULL in rows from before version 1.3
	kept_hidden jsonb,				-- from a release before 3.0, until src/masks/kept_masks.c has taken it over
	PRIMARY KEY (pipeline_id, "table")
) WITH (user_catalog_table = true);
ALTER TABLE kafka.pipeline_table ALTER options SET STORAGE MAIN;

-- A table that is no part of its pipeline has its row in a dump if it hides anything, because it may join later.  A
-- removed child has its row there too, or it would be sent as its parent after the restore.
SELECT pg_catalog.pg_extension_config_dump('kafka.pipeline_table', $$WHERE "table" IN (
	SELECT oid FROM pg_catalog.pg_class)
AND pipeline_id IN (SELECT pipeline_id FROM kafka.pipeline WHERE NOT dropping)
AND (dropped_at IS NULL OR options ?| '{mask,columns,where}' OR "table" IN (
	SELECT inhrelid FROM pg_catalog.pg_inherits JOIN pg_catalog.pg_class c ON c.oid = inhrelid
	WHERE NOT c.relispartition))$$);

-- The progress topic with which a pipeline has started.  A restored or cloned pipeline asks there whether its original
-- still exists.  The worker writes this table, so it is no column of kafka.pipeline, whose row a user may have locked.
CREATE TABLE kafka.pipeline_home (
	pipeline_id integer PRIMARY KEY,		-- a reference would lock the pipeline's row
	progress_topic text NOT NULL
);
SELECT pg_catalog.pg_extension_config_dump('kafka.pipeline_home',
	'WHERE pipeline_id IN (SELECT pipeline_id FROM kafka.pipeline WHERE NOT dropping)');

-- What resume() must know about a restore. The columns are those of kafka.pipeline_table, whose rows arrive here first.
CREATE TABLE kafka.unrestored (
	pipeline_id integer,				-- NULL = the COPY into kafka.pipeline_table has succeeded
	"table" text,					-- it did not exist; NULL = the pipeline depends on that COPY
	options jsonb DEFAULT '{}',
	dropped_at pg_lsn,
	named boolean,
	kept_hidden jsonb
);
ALTER TABLE kafka.unrestored REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY;

-- Where a pipeline has taken over from a connector. Decoding reads this table as a catalog, to tell the changes that are
-- older than the pipeline.
CREATE TABLE kafka.takeover (
	pipeline_id integer PRIMARY KEY,
	slot name NOT NULL,				-- the connector's
	start_lsn pg_lsn NOT NULL,			-- it has sent the transactions that commit before,
	xid xid NOT NULL,				-- and of this one (0 = none)
	change_lsn pg_lsn NOT NULL,			-- the changes before this position,
	changes bigint NOT NULL,			-- and so many at it
	created_lsn pg_lsn NOT NULL,			-- the end of the WAL when the pipeline was created
	tables jsonb NOT NULL,				-- the options that tables had then, by their OIDs
	source_end pg_lsn				-- not null: this and start_lsn are positions of a relay's source
) WITH (user_catalog_table = true);
ALTER TABLE kafka.takeover ENABLE ROW LEVEL SECURITY;
