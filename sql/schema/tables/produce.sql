-- The tables and the type of kafka.produce()

-- The seeds of the keys by which produce() signs its messages.  Only the extension reads them, so they get no statistics.
CREATE TABLE kafka.produce_key (
	key_id integer PRIMARY KEY GENERATED ALWAYS AS IDENTITY,
	key bytea NOT NULL,
	created_at timestamptz NOT NULL DEFAULT pg_catalog.now()
);
ALTER TABLE kafka.produce_key ENABLE ROW LEVEL SECURITY, ALTER key SET STATISTICS 0;

-- What produce() writes instead of the WAL if transactional_kafka.mode is development
CREATE TABLE kafka.kept_record (
	number bigint PRIMARY KEY GENERATED ALWAYS AS IDENTITY,
	pipeline name,
	topic text NOT NULL,
	key text, value text,
	key_bytes bytea, value_bytes bytea,
	headers json,
	partition integer,
	producer oid NOT NULL
);
ALTER TABLE kafka.kept_record ENABLE ROW LEVEL SECURITY;

-- The type of headers is a copy of json. json keeps the order and the repeated names of an object, and jsonb doesn't.
-- With a function for each of them, a call with a literal or an untyped parameter would be ambiguous.
CREATE TYPE kafka.headers;
CREATE FUNCTION kafka.headers_in(cstring) RETURNS kafka.headers
AS 'json_in' LANGUAGE internal IMMUTABLE STRICT PARALLEL SAFE;

CREATE FUNCTION kafka.headers_out(kafka.headers) RETURNS cstring
AS 'json_out' LANGUAGE internal IMMUTABLE STRICT PARALLEL SAFE;

CREATE FUNCTION kafka.headers_recv(internal) RETURNS kafka.headers
AS 'json_recv' LANGUAGE internal IMMUTABLE STRICT PARALLEL SAFE;

CREATE FUNCTION kafka.headers_send(kafka.headers) RETURNS bytea
AS 'json_send' LANGUAGE internal IMMUTABLE STRICT PARALLEL SAFE;
CREATE TYPE kafka.headers (INPUT = kafka.headers_in, OUTPUT = kafka.headers_out, RECEIVE = kafka.headers_recv,
	SEND = kafka.headers_send, INTERNALLENGTH = VARIABLE, STORAGE = extended);
COMMENT ON TYPE kafka.headers IS
'headers of a record: a JSON object, its order and repeated names kept; json and jsonb cast to it';
CREATE CAST (json AS kafka.headers) WITHOUT FUNCTION AS IMPLICIT;
CREATE CAST (jsonb AS kafka.headers) WITH INOUT AS IMPLICIT;
