/* transactional_kafka--1.6--1.7.sql */

-- complain if script is sourced in psql, rather than via ALTER EXTENSION
\echo Use "ALTER EXTENSION transactional_kafka UPDATE TO '1.7'" to load this file. \quit

-- Refuses a schema in which another role has created objects. A script that creates objects calls it again after them.
-- It also locks what the script alters, by the list in src/server/catalog/update_locks.c.
SELECT kafka.secure_schema();

-- In spite of "confirm": "kafka", the source's slot has passed what Kafka has (src/relay/tap/confirmation.c).
ALTER TABLE kafka.relay ADD relies_on_disk boolean NOT NULL DEFAULT false;

-- Begin of the part that "make schema" generates from src/relay/receiver

-- End of the generated part

SELECT kafka.secure_schema();
