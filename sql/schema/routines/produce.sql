-- Records that applications send themselves

CREATE FUNCTION kafka.produce(topic text, value text, key text DEFAULT NULL, headers kafka.headers DEFAULT NULL,
	partition integer DEFAULT NULL, pipeline name DEFAULT NULL) RETURNS void
AS 'MODULE_PATHNAME', 'tk_produce' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION kafka.produce(topic text, value bytea, key bytea DEFAULT NULL, headers kafka.headers DEFAULT NULL,
	partition integer DEFAULT NULL, pipeline name DEFAULT NULL) RETURNS void
AS 'MODULE_PATHNAME', 'tk_produce' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION kafka.produce(topic text, value jsonb, key text DEFAULT NULL, headers kafka.headers DEFAULT NULL,
	partition integer DEFAULT NULL, pipeline name DEFAULT NULL) RETURNS void
AS 'MODULE_PATHNAME', 'tk_produce' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.produce(text, text, text, kafka.headers, integer, name) IS
'a record of the caller''s transaction: in Kafka if and when it commits';
COMMENT ON FUNCTION kafka.produce(text, bytea, bytea, kafka.headers, integer, name) IS
'a record of the caller''s transaction: in Kafka if and when it commits';
COMMENT ON FUNCTION kafka.produce(text, jsonb, text, kafka.headers, integer, name) IS
'a record of the caller''s transaction: in Kafka if and when it commits';

-- A literal is text, which would be ambiguous with jsonb and bytea alone.
CREATE FUNCTION kafka.serialize(value text, schema text, pipeline name DEFAULT NULL) RETURNS bytea
AS 'MODULE_PATHNAME', 'tk_serialize_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION kafka.serialize(value jsonb, schema text, pipeline name DEFAULT NULL) RETURNS bytea
AS 'MODULE_PATHNAME', 'tk_serialize_jsonb' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION kafka.serialize(value bytea, schema text, pipeline name DEFAULT NULL) RETURNS bytea
AS 'MODULE_PATHNAME', 'tk_serialize_bytea' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.serialize(text, text, name) IS
'JSON by a schema of the schema registry, for produce()';
COMMENT ON FUNCTION kafka.serialize(jsonb, text, name) IS
'JSON by a schema of the schema registry, for produce()';
COMMENT ON FUNCTION kafka.serialize(bytea, text, name) IS
'an encoded value with the id of its schema in the schema registry, for produce()';

CREATE FUNCTION kafka.set_headers(headers jsonb) RETURNS void
AS 'MODULE_PATHNAME', 'tk_set_headers' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.set_headers(jsonb) IS 'puts headers on all later records of the calling transaction';

CREATE VIEW kafka.produced WITH (security_barrier) AS
SELECT r.number, r.pipeline, r.topic, r.key, r.value, r.key_bytes, r.value_bytes, r.headers, r.partition
FROM kafka.kept_record r
WHERE pg_catalog.pg_has_role(r.producer, 'USAGE') OR pg_catalog.pg_has_role('pg_database_owner', 'USAGE');
COMMENT ON VIEW kafka.produced IS
'the records of produce() with transactional_kafka.mode = development, which are never sent; DELETE removes them';

CREATE FUNCTION kafka.make_key() RETURNS bytea
AS 'MODULE_PATHNAME', 'tk_make_key' LANGUAGE C VOLATILE;

-- The keys of produce() are derived from this secret and from seeds in kafka.produce_key. No publication can have a
-- materialized view, and logical decoding skips what REFRESH writes.
CREATE FUNCTION kafka.keep_key_secret() RETURNS bytea
AS 'MODULE_PATHNAME', 'tk_keep_key_secret' LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION kafka.rotate_key() RETURNS integer
AS 'MODULE_PATHNAME', 'tk_rotate_key' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.rotate_key() IS
'a new key for the signatures of produce(), in force at commit; the old one goes once no message can need it; returns the new one''s id';
