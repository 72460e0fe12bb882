--
-- The limits of inputs (doc/limits.md), and long lists below them.  test/unit/relay has those of a relay's file.
--
\set broker `echo "$BROKER"`
\set VERBOSITY terse
SET client_min_messages = error;
CREATE EXTENSION transactional_kafka;
CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" :'broker');
CREATE TABLE "Orders_7" (id int PRIMARY KEY, email text);
CREATE TABLE "orders_X" (id int PRIMARY KEY);
\pset format unaligned
\pset tuples_only on

CREATE FUNCTION pg_temp.list(form text, count int, separator text = ',') RETURNS text LANGUAGE sql
	AS $$ SELECT string_agg(format(form, i), separator) FROM generate_series(1, count) i $$;
CREATE FUNCTION pg_temp.nest(levels int) RETURNS text LANGUAGE sql
	AS $$ SELECT repeat('(', levels) || 'a' || repeat(')', levels) $$;
CREATE FUNCTION pg_temp.alter(option text, value anyelement) RETURNS void LANGUAGE sql
	AS $$ SELECT kafka.alter_pipeline('regress_limits', jsonb_build_object(option, value)) $$;
CREATE VIEW sent AS SELECT string_agg("table"::text, ' ' ORDER BY "table"::text) FROM kafka.pipeline_tables;

-- A long list ignores case as a short one does, also with brackets or escapes that know case.
CALL kafka.create_pipeline('regress_limits', 'kafka',
	options => jsonb_build_object('include', pg_temp.list('PUBLIC\.oRDERS_%s', 3000)));
TABLE sent;
SELECT pg_temp.alter('include', pg_temp.list('public[.]absent_%s', 200) || ',public[.]orders_\D');
TABLE sent;
SELECT pg_temp.alter('include', pg_temp.list('public[.]absent_%s', 200) || ',public[.]orders_[0-Z]');
TABLE sent;

-- Options
SELECT pg_temp.alter('include', pg_temp.list('public[.]orders_%s', 7000));
\echo :LAST_ERROR_SQLSTATE
SELECT pg_temp.alter('exclude', repeat('[', 3000000));
SELECT pg_temp.alter('expect', pg_temp.nest(30) || repeat('[(]\(', 40));
SELECT pg_temp.alter('exclude', pg_temp.nest(31));
SELECT pg_temp.alter('column_rules', jsonb_build_array(jsonb_build_object('pattern', pg_temp.nest(9999), 'mask', 'omit')));
SELECT pg_temp.alter('column_rules', ('[' || pg_temp.list('{"pattern": "%s", "mask": "omit"}', 10001) || ']')::jsonb);
SELECT pg_temp.alter('envelope', repeat('x', 5000000));
SELECT kafka.set_table('regress_limits', '"Orders_7"', jsonb_build_object('columns', repeat('x', 5000000)));
SELECT kafka.prepare_source_sql('shop', 'relay', pg_temp.nest(31));
SELECT kafka.prepare_source_sql('shop', 'relay', '.*', options => jsonb_build_object('store', repeat('a.', 70000)));
CALL kafka.drop_pipeline('regress_limits', force => true);

-- A guess reads all names, so only the first of many unmatched rules get one.
SELECT count(*), count(*) FILTER (WHERE hint ~ 'Perhaps') FROM kafka.review_patterns('option column_rules',
	string_to_array(pg_temp.list('public[.]t%s[.]emial', 100), ','),
	string_to_array(pg_temp.list('public.t%s.email', 100), ','), '{}');

-- Connectors
\set connector 'connector.class=PostgresConnector\ntopic.prefix=regress_limits\n'
SELECT kafka.from_debezium(:'connector' || repeat('#', 5000000), 'kafka');
SELECT kafka.from_debezium(:'connector' || pg_temp.list('a.%s=1', 2000, E'\n'), 'kafka');
SELECT kafka.from_debezium(:'connector' || 'table.include.list=' || pg_temp.list('public.orders_%s', 9000), 'kafka');
SELECT kafka.from_debezium(repeat('[', 1000000), 'kafka');
\set VERBOSITY default
SELECT kafka.from_debezium(:'connector' || 'table.include.list=' || pg_temp.nest(26), 'kafka');

-- Odd patterns take linear time.  Eight times the size may take 24 times the CPU time, and quadratic code takes 64.
CREATE FUNCTION pg_temp.measure(call text, size int) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
	start CONSTANT bigint := split_part(pg_read_file('/proc/self/schedstat'), ' ', 1);
BEGIN
	BEGIN
		EXECUTE 'SELECT count(*) FROM ' || call USING size;
	EXCEPTION WHEN feature_not_supported THEN
	END;
	RETURN split_part(pg_read_file('/proc/self/schedstat'), ' ', 1)::bigint - start;
END $$;
SELECT name, EXISTS (SELECT FROM generate_series(1, 3)
	WHERE pg_temp.measure(call, 8 * size) < 24 * greatest(pg_temp.measure(call, size), 10000000))
FROM (VALUES
	('open brackets', 'kafka.split_pattern(repeat(''['', $1))', 16000),
	('groups in a row', 'kafka.expand_pattern(repeat(''(a)'', $1))', 500),
	('words of a connector', format('kafka.from_debezium(%L || pg_temp.list(''a%%sx'', $1, ''|'') || %L, ''kafka'')',
		:'connector' || 'table.include.list=(', ')\\p'), 2000)) v (name, call, size);
SELECT count(*) FROM kafka.expand_pattern('(' || pg_temp.list('s%s', 300, '|') || ')[.](' || pg_temp.list('t%s', 300, '|') || ')');
SELECT count(*) FROM kafka.expand_pattern(repeat('(a)', 1000));

-- Each of 300 patterns meets each of 3,000 columns, which needs no memory for each pair.
SELECT format('CREATE TABLE wide_%s (id int PRIMARY KEY, email text, %s)', i, pg_temp.list('c%s int', 8))
FROM generate_series(1, 300) i \set ECHO none \gexec
\set ECHO all
\connect
SELECT substring(pg_read_file('/proc/self/status') FROM 'VmHWM:\s*(\d+)')::int AS peak \gset
SELECT count(*) FROM kafka.from_debezium(:'connector' || 'column.exclude.list=' ||
	(SELECT string_agg(format('(public).wide_%s.email', i), ',') FROM generate_series(1, 300) i), 'kafka') line
WHERE line ~ 'column_rules": .*wide_300[.]email';
SELECT substring(pg_read_file('/proc/self/status') FROM 'VmHWM:\s*(\d+)')::int - :peak < 64 * 1024;

SET client_min_messages = error;
SELECT 'DROP TABLE ' || string_agg('wide_' || i, ', ') FROM generate_series(1, 300) i \set ECHO none \gexec
\set ECHO all
DROP VIEW sent;
DROP TABLE "Orders_7", "orders_X";
DROP SERVER kafka;
DROP EXTENSION transactional_kafka;
DROP SCHEMA kafka;
