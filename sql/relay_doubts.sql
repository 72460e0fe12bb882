--
-- Which doubt a description raises on a relay, and how doubts add up. src/relay/receiver/README has the fields.
--
SET client_min_messages = warning;
CREATE EXTENSION transactional_kafka;
\pset format unaligned
\pset tuples_only on
\pset fieldsep ' | '

-- The arguments are the differences from a published table with a good copy. Its second column is generated.
CREATE FUNCTION choose(earlier jsonb, received jsonb, state text[] DEFAULT '{}') RETURNS text LANGUAGE sql AS $$
	SELECT coalesce(d.why || '; ' || d.difference || '; ' || d.kind, 'no doubt')
	FROM CAST('{"membership": 1, "file": 1, "last_column": 2, "columns": [{"number": 1}]}' AS jsonb) usual,
		kafka.relay_choose_doubt(jsonb_strip_nulls(usual || earlier), jsonb_strip_nulls(usual || received),
			is_late => state @> '{late}', is_new => state @> '{new}', is_filled => NOT state @> '{unfilled}',
			is_doubted => state @> '{doubted}', has_obstacle => state @> '{obstacle}',
			are_both_empty => state @> '{empty}') d
$$;

-- New tables
SELECT choose(NULL, '{}', '{new}');
SELECT choose(NULL, '{}', '{new, unfilled}');
SELECT choose(NULL, '{}', '{new, unfilled, late}');
SELECT choose(NULL, '{"unwanted_before": true}', '{new, unfilled, late}');
SELECT choose(NULL, '{"bound": "DEFAULT"}', '{new, unfilled, late}');
SELECT choose(NULL, '{}', '{new, unfilled, obstacle}');
SELECT choose(NULL, '{"membership": null}', '{new, unfilled}');
SELECT choose(NULL, '{"membership": null, "inserts_published": true}', '{new, unfilled}');
SELECT choose(NULL, '{"membership": null, "inserts_published": true}', '{new}');

-- A first copy begins anew only for a reason.
SELECT choose('{}', '{}', '{unfilled, doubted, late}');
SELECT choose('{}', '{"membership": 2}', '{unfilled, doubted, late}');
SELECT choose('{}', '{"file": 2}', '{unfilled, doubted}');

-- Publications
SELECT choose('{}', '{"membership": 2}');
SELECT choose('{}', '{"membership": null}');
SELECT choose('{"membership": null, "inserts_published": true}', '{}', '{late}');
SELECT choose('{"inserts_only": true}', '{"membership": 2}');
SELECT choose('{"inserts_only": true}', '{"membership": 2}', '{empty}');
SELECT choose('{"inserts_only": true}', '{"membership": 2}', '{late}');
SELECT choose('{}', '{"membership": 2, "inserts_only": true}');

-- Migrations: none, a rewrite, ADD COLUMN at once and late, DROP EXPRESSION, and an obstacle
SELECT choose('{}', '{}', '{late}');
SELECT choose('{}', '{"file": 2}');
SELECT choose('{}', '{"columns": [{"number": 1}, {"number": 3}]}');
SELECT choose('{}', '{"columns": [{"number": 1}, {"number": 3}]}', '{late}');
SELECT choose('{}', '{"columns": [{"number": 1}, {"number": 2}]}');
SELECT choose('{}', '{}', '{obstacle}');

-- Late migrations: DROP COLUMN, a replaced column, a column with a default, and columns that had to be guessed
SELECT choose('{}', '{"columns": []}', '{late}');
SELECT choose('{}', '{"columns": [{"number": 3}]}', '{late}');
SELECT choose('{}', '{"columns": [{"number": 1}, {"number": 3, "missing": "5"}]}', '{late}');
SELECT choose('{}', '{"guessed": true}', '{late}');

-- Two doubts in a row, of which the second knows of missed changes. A settled doubt leaves its kind behind.
CREATE TABLE t ();
INSERT INTO kafka.relay_table ("table", filled) VALUES ('t', true);
CREATE FUNCTION add_up(a kafka.relay_doubt_kind, b kafka.relay_doubt_kind) RETURNS text LANGUAGE sql AS $$
	UPDATE kafka.relay_table SET doubt = NULL, doubts = 0, difference = DEFAULT;
	SELECT kafka.relay_doubt('{t}', 'first', kind => a);
	SELECT kafka.relay_doubt('{t}', 'second', kafka.relay_difference('changes'), kind => b);
	SELECT format('%s reason; %s; counts %s; difference %s', doubt, doubt_kind, doubts, difference)
	FROM kafka.relay_table
$$;
SELECT a, b, add_up(a, b)
FROM enum_range(NULL::kafka.relay_doubt_kind) kinds, unnest(kinds) a, unnest(kinds) b ORDER BY a, b;

-- Older versions have stored these numbers.
SELECT name, kafka.relay_difference(name) FROM unnest('{same, values, keys, changes}'::text[]) name;
\set VERBOSITY sqlstate
SELECT kafka.relay_difference('key');

DROP FUNCTION choose, add_up;
DROP EXTENSION transactional_kafka;
DROP TABLE t;
DROP SCHEMA kafka;
