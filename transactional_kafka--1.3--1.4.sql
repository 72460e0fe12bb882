/* transactional_kafka--1.3--1.4.sql */

-- complain if script is sourced in psql, rather than via ALTER EXTENSION
\echo Use "ALTER EXTENSION transactional_kafka UPDATE TO '1.4'" to load this file. \quit

-- Refuses a schema in which another role has created objects. A script that creates objects calls it again after them.
SELECT kafka.secure_schema();

-- The system identifier of a server that was shut down when Kafka had all its changes, until that server starts again
ALTER TABLE kafka.pipeline_state ADD drained_in numeric(20, 0);
