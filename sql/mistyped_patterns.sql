--
-- A call refuses a new pattern that is to hide data and looks mistyped, unless the session insists.
-- test/t/pipelines/check_options.pl has the hints, and managed/relay_storing.pl the patterns of a relay.
--
\set include `echo "${PG_ABS_SRCDIR:-.}/sql/include"`
\i :include/records.sql
SET client_min_messages = warning;
CREATE EXTENSION transactional_kafka;
CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" :'broker');
CREATE TABLE users (id int PRIMARY KEY, email text, phone text, "addr:street" text);
CREATE TABLE api_keys (id int PRIMARY KEY, secret text);
INSERT INTO users VALUES (1, 'a@example.org', '555', 'Main Street');

-- create_pipeline() refuses what check() reports as missing, and leaves nothing.
\set slip '{"include": "public[.].*", "column_rules": [{"pattern": ".*[.](email|phnoe)", "mask": "omit"}]}'
SELECT state, found FROM kafka.check('kafka', 'regress_slips', options => :'slip') WHERE item ~ '^option ';
CALL kafka.create_pipeline('regress_slips', 'kafka', options => :'slip');
\echo :LAST_ERROR_SQLSTATE
\set VERBOSITY terse
CALL kafka.create_pipeline('regress_slips', 'kafka',
	options => '{"include": "public[.].*", "column_rules": [{"pattern": "phone", "mask": "omit"}]}');
CALL kafka.create_pipeline('regress_slips', 'kafka', options => '{"include": "public[.].*", "exclude": "api_keys"}');
CALL kafka.create_pipeline('regress_slips', 'kafka', options => '{"include": "public[.].*",
	"table_rules": [{"pattern": "public[.]uesrs", "options": {"mask": {"phone": "omit"}}}]}');
SELECT count(*) AS pipelines FROM kafka.pipeline;

-- What is near no name may be for the future, and a rule that hides nothing reveals nothing by a slip.
CALL kafka.create_pipeline('regress_slips', 'kafka', options => '{"include": "public[.].*", "envelope": "plain",
	"metadata_headers": false, "exclude": "public[.]sessions", "column_rules": [
	{"pattern": ".*[.](email|phone|addr:street|birthday)", "mask": "omit"}, {"pattern": ".*[.]idd", "mask": "none"}]}');
SELECT * FROM records('regress_slips.public.users');

-- alter_pipeline() judges only the new words.
CREATE FUNCTION omit(pattern text) RETURNS void RETURN kafka.alter_pipeline('regress_slips',
	jsonb_build_object('column_rules', jsonb_build_array(jsonb_build_object('pattern', pattern, 'mask', 'omit'))));
\set all '.*[.](email|phone|addr:street|birthday)'
SELECT omit(:'all' || '|.*[.]iban');
SELECT omit(:'all' || '|.*[.](id|secert)');
SELECT omit(:'all' || '|.*[.]idd');
SELECT kafka.alter_pipeline('regress_slips', '{"exclude": "public[.](sessions|api_key)"}');
BEGIN;
SET LOCAL transactional_kafka.check_patterns = off;
SELECT omit(:'all' || '|.*[.]iban');
COMMIT;
SELECT omit(:'all' || '|.*[.]iban|.*[.]secret');
SELECT "column" FROM kafka.pipeline_columns WHERE sent_as = 'omit' ORDER BY 1;
CALL kafka.drop_pipeline('regress_slips');

-- Each alternative of a group is a word of its own.
SELECT pattern, ARRAY(SELECT kafka.expand_pattern(pattern)) AS words
FROM unnest(ARRAY['s[.](?:a|b)_x|y', '(a|b).(c.*|d(e|[|)]))', 'a(b|c)?', '(?!a|b).*', 'a\(b\)']) pattern;

-- A few wrong letters are near.  Future tables and partitions are not near their neighbours.
CREATE FUNCTION near(word text, names text[]) RETURNS text[] RETURN ARRAY(SELECT kafka.list_near_names(word,
	ARRAY(SELECT DISTINCT string_to_table(name, '.') FROM unnest(names) name), names));
SELECT word, near(word, ARRAY(SELECT 's.' || unnest('{api_keys, addresses, oauth2_tokens, payment_cards, audit_log,
	log}'::text[])))
FROM unnest(ARRAY['s\.api_key', '.*[.]apikeys$', 'api-keys', 's\.API_kyes', 's\.api_keyss', 's\.address',
	'oauth_tokens', 'payment_crad.*', 'audit_', 'lgo']) word;
SELECT word, near('s\.' || word, ARRAY(SELECT 's.' || unnest('{orders, order_items, orders_items, orders_2030,
	orders_new, card_transactions, logins, threshold}'::text[])))
FROM unnest(ARRAY['orders_2031', 'orders_p.*', 'orders_p\d{4,6}', 'orders_old', 'card_transactions_.*',
	'card_transactions_p.*', 'card_transactions_old', 'log_.*', '.*_old']) word;
SELECT word, near(word, '{s.users.iban, s.users.id, s.users.first_name, s.banks.iban}')
FROM unnest(ARRAY['s\.users\.ibna', '.*\.ip', '.*\.last_name']) word;

DROP FUNCTION omit, near;
DROP TABLE users, api_keys;
DROP SERVER kafka;
DROP EXTENSION transactional_kafka;
DROP SCHEMA kafka;
