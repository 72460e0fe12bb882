-- The first part of each of the extension's scripts.  The Makefile puts the scripts together from the files in
-- sql/schema and sql/migrations, so change those.

-- complain if script is sourced in psql, rather than via CREATE EXTENSION or ALTER EXTENSION
\echo Use "CREATE EXTENSION transactional_kafka" or "ALTER EXTENSION transactional_kafka UPDATE" to load this file. \quit

-- For privileges.sql, which must leave the objects alone that exist already
SELECT pg_catalog.set_config('kafka.earlier_members', coalesce(pg_catalog.array_agg(d.objid), '{}')::pg_catalog.text, true)
FROM pg_catalog.pg_depend d JOIN pg_catalog.pg_extension e ON e.oid OPERATOR(pg_catalog.=) d.refobjid
WHERE e.extname OPERATOR(pg_catalog.=) 'transactional_kafka' AND d.deptype OPERATOR(pg_catalog.=) 'e';

-- Refuses a schema in which another role has created objects, or may do so.  So the names below can only mean objects of
-- PostgreSQL and of this extension.  It also takes the locks of an update.  A script that creates objects calls it again
-- after them, which revokes what ALTER DEFAULT PRIVILEGES has granted on these.
CREATE OR REPLACE FUNCTION kafka.secure_schema() RETURNS void
AS 'MODULE_PATHNAME', 'tk_secure_schema' LANGUAGE C;
SELECT kafka.secure_schema();
