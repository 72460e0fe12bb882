-- What pipelines remember of DDL.  Most of these tables have no key, because with one an open transaction would hold up
-- others.

-- The names that sent tables have given up. A table that gets one is a warning, or inherits the options.
CREATE TABLE kafka.vacated_name (
	pipeline_id integer NOT NULL,			-- a reference would lock the pipeline's row
	schema name NOT NULL,
	name name NOT NULL,
	"table" oid NOT NULL,				-- it had the name, and may be gone; 0 = it has taken over another one
	options jsonb NOT NULL,
	columns text[] NOT NULL,
	types text[] NOT NULL,				-- of each column: the OID and the typmod
	had_rows boolean NOT NULL,
	since timestamptz NOT NULL DEFAULT pg_catalog.clock_timestamp(),
	numbers text[],					-- the attnum of each column
	kept_hidden jsonb,				-- the columns with kept masks, each with whether a warning names it
	needs_include boolean NOT NULL DEFAULT false	-- a change of the option include has given the name up
);
CREATE INDEX ON kafka.vacated_name (pipeline_id, schema, name);
CREATE INDEX ON kafka.vacated_name (pipeline_id, "table");
ALTER TABLE kafka.vacated_name REPLICA IDENTITY FULL;

-- A dump has the names whose tables hid anything.  It gets them without the OIDs, which mean nothing after a restore.
SELECT pg_catalog.pg_extension_config_dump('kafka.vacated_name', $$WHERE false UNION ALL
SELECT pipeline_id, schema, name, 0::pg_catalog.oid, options, columns, '{}', had_rows, since, NULL, kept_hidden,
	needs_include
FROM kafka.vacated_name WHERE options ?| '{mask,columns,where}'
AND pipeline_id IN (SELECT pipeline_id FROM kafka.pipeline WHERE NOT dropping)$$);

-- The tables whose rows another table has: the former root of a detached partition, or a table that a pipeline excludes
-- or filters, and from which the other one was renamed or derived (src/publishing/detached.c)
CREATE TABLE kafka.detached_partition (
	schema name NOT NULL,
	"table" name NOT NULL,
	root text COLLATE "C" NOT NULL,			-- schema.table, without quotes
	is_derived boolean,				-- NULL = the table was a partition
	filtered_by name				-- the pipeline that has filtered the rows of "root"
);
CREATE INDEX ON kafka.detached_partition (schema, "table");
ALTER TABLE kafka.detached_partition REPLICA IDENTITY FULL;
SELECT pg_catalog.pg_extension_config_dump('kafka.detached_partition', '');

-- The excluded tables that the catalog lacks: dropped or renamed ones, and those of a relay's source
CREATE TABLE kafka.excluded_table (
	schema name NOT NULL,
	"table" name NOT NULL,
	columns text[] NOT NULL,
	source_oid oid,
	seen_at timestamptz NOT NULL
);
CREATE INDEX ON kafka.excluded_table ("table");
ALTER TABLE kafka.excluded_table REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY;

-- The names that columns have in a topic of Avro or Protobuf. Decoding reads this table as a catalog, so no value may be
-- TOASTed.
CREATE TABLE kafka.field_name (
	pipeline_id integer NOT NULL,			-- a reference would lock the pipeline's row
	topic text COLLATE "C" NOT NULL,
	path text COLLATE "C" NOT NULL,			-- of a composite type: the fields around it, each with a dot;
							-- '<' = "field" is the topic from which this one has its fields
	"column" text COLLATE "C",			-- NULL = no column may have the field again
	field text COLLATE "C" NOT NULL
) WITH (user_catalog_table = true);
ALTER TABLE kafka.field_name REPLICA IDENTITY FULL, ALTER topic SET STORAGE PLAIN, ALTER path SET STORAGE PLAIN,
	ALTER "column" SET STORAGE PLAIN, ALTER field SET STORAGE PLAIN;
SELECT pg_catalog.pg_extension_config_dump('kafka.field_name', '');

-- The fields that have lost a column, with its type. A column that gets such a field gets a warning, and the row goes if
-- it has the same type. Decoding reads this table as a catalog too.
CREATE TABLE kafka.former_field (
	pipeline_id integer NOT NULL,			-- a reference would lock the pipeline's row
	topic text COLLATE "C" NOT NULL,
	field text COLLATE "C" NOT NULL,
	type oid NOT NULL,				-- it may be gone
	typmod integer NOT NULL
) WITH (user_catalog_table = true);
CREATE INDEX ON kafka.former_field (pipeline_id, topic);
ALTER TABLE kafka.former_field REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY, ALTER topic SET STORAGE PLAIN,
	ALTER field SET STORAGE PLAIN;

-- The replica identities that the option set_replica_identity has set. With names, a dump may leave out tables.
CREATE TABLE kafka.replica_identity (
	schema name NOT NULL,
	"table" name NOT NULL,
	kind "char" NOT NULL				-- as in pg_class.relreplident
);
CREATE INDEX ON kafka.replica_identity (schema, "table");
ALTER TABLE kafka.replica_identity REPLICA IDENTITY FULL;
SELECT pg_catalog.pg_extension_config_dump('kafka.replica_identity', '');

-- A copy of the option column_rules, which decoding reads as a catalog.  The parts together are JSON.
CREATE TABLE kafka.dated_rules (
	pipeline_id integer,
	start integer,
	part bytea NOT NULL,
	PRIMARY KEY (pipeline_id, start)
) WITH (user_catalog_table = true);
ALTER TABLE kafka.dated_rules ENABLE ROW LEVEL SECURITY, ALTER part SET STORAGE PLAIN;

-- What later transactions must know of a column
CREATE TABLE kafka.column_event (
	pipeline_id integer NOT NULL,
	"table" oid NOT NULL,
	event text COLLATE "C" NOT NULL,
	"column" text COLLATE "C" NOT NULL
);
CREATE INDEX ON kafka.column_event (pipeline_id, "table");
ALTER TABLE kafka.column_event REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY;

-- The names of the columns that pipelines have hidden (src/masks/hidden_names.c).  Decoding reads this table as a
-- catalog.  The rows outlast a dropped pipeline, because the next one of that name has its topics.
CREATE TABLE kafka.hidden_name (
	pipeline name NOT NULL,
	"column" name NOT NULL,
	"table" text COLLATE "C" NOT NULL,		-- schema.table, without quotes; '' = each table without a row
	mask jsonb,					-- NULL = the column is sent in clear
	kind "char",					-- k = a kept mask; o = an original; g = one that omit_secrets has guessed
	columns integer[]				-- of an original, whose "table" is the stem of its name: digests
) WITH (user_catalog_table = true);
CREATE INDEX ON kafka.hidden_name (pipeline, "column", "table");
ALTER TABLE kafka.hidden_name REPLICA IDENTITY FULL, ALTER "table" SET STORAGE PLAIN, ALTER mask SET STORAGE MAIN,
	ALTER columns SET STORAGE PLAIN;
SELECT pg_catalog.pg_extension_config_dump('kafka.hidden_name', '');
