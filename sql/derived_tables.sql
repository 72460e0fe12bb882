--
-- Derived tables: what a migration makes of an excluded or filtered table stays out, and so does a scratch table.
-- All other tables join. test/t/managed/relay_derived.pl has the same through a relay.
--
\set include `echo "${PG_ABS_SRCDIR:-.}/sql/include"`
\i :include/records.sql
SET client_min_messages = warning;
CREATE EXTENSION transactional_kafka;
CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" :'broker');
SET transactional_kafka.check_patterns = off;
CREATE TABLE orders (id int PRIMARY KEY, state text, total int);
CREATE TABLE orders_bak (LIKE orders INCLUDING ALL);
CREATE TABLE sessions (id int PRIMARY KEY, token text);
CREATE TABLE sessions_1 (LIKE sessions INCLUDING ALL);
CREATE TABLE logins (id int PRIMARY KEY, address text);
CREATE TABLE audits (id int PRIMARY KEY, actor text);
INSERT INTO orders VALUES (1, 'new', 10);
INSERT INTO sessions VALUES (1, 'private');
CREATE SCHEMA backup;
CREATE SCHEMA tenant_1;
CREATE SCHEMA tenant_2;
CREATE TABLE tenant_1.sessions (LIKE sessions INCLUDING ALL);

-- Says for each table of these names whether it is sent, and which warnings it has.
CREATE FUNCTION fate(VARIADIC tables regclass[], OUT "table" regclass, OUT is_sent boolean, OUT warnings text)
RETURNS SETOF record LANGUAGE sql AS $$
	SELECT t, t IN (SELECT "table" FROM kafka.pipeline_tables),
		(SELECT string_agg(kind, ' ' ORDER BY kind) FROM kafka.warnings WHERE "table" = t AND kind ~ 'sent|gone')
	FROM unnest(tables) t
$$;

-- check() and the call name a scratch table that exists already. A derived table that exists already joins.
\set options '{"include": "(public|backup|tenant_.)[.].*", "envelope": "plain", "topic_partitions": 1, '
\set options :options '"exclude": ["(public|tenant_1)[.](sessions|logins|audits)", ".*_tmp"]}'
SELECT item, state, found, hint FROM kafka.check('kafka', 'regress_derived', options => :'options') WHERE item ~ 'bak';
SET client_min_messages = notice;
CALL kafka.create_pipeline('regress_derived', 'kafka', options => :'options');
SELECT * FROM fate('orders', 'orders_bak', 'sessions_1');
SELECT * FROM records('regress_derived.public.orders');

-- A swap writes no second topic, and leaves no warning.
CREATE TABLE orders_new (LIKE orders INCLUDING ALL);
SET client_min_messages = error;
INSERT INTO orders_new VALUES (1, 'paid', 10);
SELECT item, state, found FROM kafka.check('kafka', 'regress_derived') WHERE item ~ 'orders_new';
BEGIN;
ALTER TABLE orders RENAME TO orders_old;
ALTER TABLE orders_new RENAME TO orders;
COMMIT;
UPDATE orders_old SET total = 11;
SELECT * FROM records('regress_derived.public.orders');
SELECT * FROM fate('orders', 'orders_old');
SELECT topic FROM kafka.written_topic WHERE topic ~ 'public';

-- Which names are those of scratch tables
SELECT format('CREATE TABLE %s (LIKE orders INCLUDING ALL)', name)
FROM unnest('{new_orders, _orders_shadow, orders_backup_2027_01, orders__dbt_backup, pgosc_st_orders_3fa9c1,
	_alembic_tmp_orders, \"ordersCopy\", backup.orders, orders_v2, orders_archive, orders_2027, renewed_orders,
	tenant_1.orders}'::text[]) name \gexec
CREATE TABLE orders_temp (id int PRIMARY KEY, degrees int);
CREATE TABLE new_members (LIKE orders INCLUDING ALL);
CREATE TABLE old_orders (PRIMARY KEY (id)) INHERITS (orders_archive);
SELECT oid::regclass, oid IN (SELECT "table" FROM kafka.pipeline_tables) AS is_sent FROM pg_class
WHERE relkind = 'r' AND relname ~ 'orders|new_members' ORDER BY 2, oid;
SELECT count(*) FROM kafka.warnings WHERE kind = 'not_sent';

-- A wrong guess ends with add_table(), with a name in include, or with another name.
SELECT kafka.add_table('regress_derived', 'new_orders');
SELECT kafka.alter_pipeline('regress_derived', '{"include": ["(public|backup|tenant_.)[.].*", "public[.]orders_bak"]}');
ALTER TABLE _orders_shadow RENAME TO purchases;
ALTER TABLE new_orders ADD note text;
SELECT * FROM fate('new_orders', 'orders_bak', 'purchases', 'orders_old');
SELECT kafka.remove_table('regress_derived', 'new_orders');

-- An online migration of an excluded table
SET client_min_messages = warning;
CREATE TABLE sessions_new (LIKE sessions INCLUDING ALL);
SET client_min_messages = error;
INSERT INTO sessions_new TABLE sessions;
ALTER TABLE sessions RENAME TO sessions_old;
ALTER TABLE sessions_new RENAME TO sessions;
CREATE TABLE sessions_2027 AS TABLE sessions;
ALTER TABLE sessions_2027 ADD PRIMARY KEY (id);
CREATE TABLE backup.sessions (LIKE sessions INCLUDING ALL);
CREATE TABLE sessions_3 (id int PRIMARY KEY);
ALTER TABLE sessions_3 ADD token text;
CREATE TABLE tenant_2.sessions (LIKE tenant_1.sessions INCLUDING ALL);
CREATE TABLE sessions_4 (id int PRIMARY KEY, topic text, speaker text);
CREATE TABLE tickets (LIKE sessions INCLUDING ALL);
CREATE TABLE sessions_bkp (token text PRIMARY KEY);
SELECT * FROM fate('sessions', 'sessions_old', 'sessions_2027', 'backup.sessions', 'sessions_3', 'tenant_2.sessions',
	'sessions_4', 'tickets', 'sessions_bkp');

-- The rows stay excluded under any name, in a further copy, and after their table has gone.
ALTER TABLE sessions_old RENAME TO visits;
CREATE TABLE visits_2 (LIKE visits INCLUDING ALL);
ALTER TABLE logins RENAME TO logins_tmp;
ALTER TABLE logins_tmp RENAME TO entries_tmp;
ALTER TABLE entries_tmp RENAME TO entries;
DROP TABLE audits;
CREATE TABLE audits_2026 (id int PRIMARY KEY, actor text);
SELECT * FROM fate('visits', 'visits_2', 'entries', 'audits_2026');

-- A rename that only removes a scratch word ends an exclusion, and so does the name of a sent table.
CREATE TABLE reports_tmp (id int PRIMARY KEY);
ALTER TABLE reports_tmp RENAME TO reports;
CREATE TABLE loaded_tmp (LIKE tickets INCLUDING ALL);
DROP TABLE tickets;
ALTER TABLE loaded_tmp RENAME TO tickets;
CREATE SCHEMA elsewhere;
CREATE TABLE elsewhere.notes (id int PRIMARY KEY);
CREATE TABLE notes_2 (id int PRIMARY KEY);
ALTER TABLE elsewhere.notes SET SCHEMA public;
SELECT * FROM fate('reports', 'tickets', 'notes', 'notes_2');

-- The warning ends when the table is added or excluded, and the next pipeline of this name holds the others back.
SELECT kafka.add_table('regress_derived', 'sessions_2027');
SELECT * FROM records('regress_derived.public.sessions_2027');
SELECT kafka.alter_pipeline('regress_derived', '{"exclude": ["public[.](sessions|logins|visits_2)", ".*_tmp"]}');
SELECT * FROM fate('sessions_2027', 'visits_2', 'visits', 'audits_2026');
CALL kafka.drop_pipeline('regress_derived', force => true);
CALL kafka.create_pipeline('regress_derived', 'kafka', options => :'options');
SELECT * FROM fate('visits', 'entries', 'tickets', 'reports');
CALL kafka.drop_pipeline('regress_derived', force => true);

-- A publication of the user's has the same rules for later tables.
CREATE PUBLICATION everything FOR ALL TABLES;
CALL kafka.create_pipeline('regress_derived_all', 'kafka', publication => 'everything',
	options => '{"exclude": "public[.]sessions", "envelope": "plain", "topic_partitions": 1, "snapshot": "none"}');
CREATE TABLE sessions_5 AS TABLE sessions;
CREATE TABLE reports_new (LIKE reports INCLUDING ALL);
INSERT INTO reports_new VALUES (1);
ALTER TABLE sessions RENAME TO tokens;
INSERT INTO tokens VALUES (2, 'private');
SELECT * FROM fate('sessions_5', 'reports_new', 'tokens', 'visits', 'orders_old');
DROP TABLE reports;
ALTER TABLE reports_new RENAME TO reports;
INSERT INTO reports VALUES (2);
SELECT * FROM records('regress_derived_all.public.reports') WHERE key ~ '2';
SELECT topic FROM kafka.written_topic WHERE topic ~ '_all.public';
SELECT hint FROM kafka.warnings WHERE "table" = 'tokens'::regclass;
SELECT kafka.set_table('regress_derived_all', 'tokens', '{"where": null}');
ALTER TABLE tokens ADD note text;
SELECT * FROM fate('reports', 'tokens');

CALL kafka.drop_pipeline('regress_derived_all', force => true);
DROP PUBLICATION everything;
DROP FUNCTION fate;
DROP SCHEMA backup, tenant_1, tenant_2, elsewhere CASCADE;
SELECT string_agg(oid::regclass::text, ', ') AS tables FROM pg_class
WHERE relkind = 'r' AND relnamespace = 'public'::regnamespace \gset
DROP TABLE :tables;
DROP SERVER kafka;
DROP EXTENSION transactional_kafka;
DROP SCHEMA kafka;
