-- "kafka-relay prepare": prints the script that prepares the source.  It runs in a temporary server.

\set name `printenv RELAY_NAME`
\set role `printenv SOURCE_ROLE`
\set include `printenv RELAY_INCLUDE`
\set exclude `printenv RELAY_EXCLUDE`
\set relay_options `printenv OPTIONS_OF_RELAY`

SET client_min_messages = warning;
CREATE EXTENSION transactional_kafka;
SELECT kafka.prepare_source_sql(coalesce(nullif(:'name', ''), 'relay'), :'role', :'include', :'exclude',
	:'relay_options');
