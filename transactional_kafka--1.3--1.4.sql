/* transactional_kafka--1.3--1.4.sql */

-- complain if script is sourced in psql, rather than via ALTER EXTENSION
\echo Use "ALTER EXTENSION transactional_kafka UPDATE TO '1.4'" to load this file. \quit

-- Refuses a schema in which another role has created objects. A script that creates objects calls it again after them.
SELECT kafka.secure_schema();

-- The ids of schemas that a pipeline's records have. Its worker asks whether the schema registry still has them.
CREATE TABLE kafka.written_schema (
	pipeline_id integer,				-- a reference would lock the pipeline's row
	hash bigint,					-- of the next six columns
	topic text COLLATE "C" NOT NULL,
	is_key boolean NOT NULL,
	subject bytea NOT NULL,				-- in UTF-8, whatever the database's encoding is
	format text NOT NULL,				-- the registry's schemaType
	schema bytea NOT NULL,				-- in UTF-8
	id integer NOT NULL,
	since timestamptz NOT NULL,
	PRIMARY KEY (pipeline_id, hash)
);
ALTER TABLE kafka.written_schema ENABLE ROW LEVEL SECURITY;

-- The system identifier of a server that was shut down when Kafka had all its changes, until that server starts again
ALTER TABLE kafka.pipeline_state ADD drained_in numeric(20, 0);

SELECT kafka.secure_schema();
