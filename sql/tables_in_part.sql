--
-- set_table: which columns and rows of its tables a pipeline sends, and what is refused
--
\set broker `echo "$BROKER"`
SET client_min_messages = warning;
-- Publications have column lists and row filters since PostgreSQL 15.
SELECT current_setting('server_version_num')::int < 150000 AS has_neither \gset
\if :has_neither
	\quit
\endif
CREATE EXTENSION transactional_kafka;
CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" :'broker');
CREATE TABLE orders (id int PRIMARY KEY, region text NOT NULL, note text, total numeric GENERATED ALWAYS AS (id * 2) STORED);
CREATE TABLE lines (order_id int, line int, item text, PRIMARY KEY (order_id, line));
CREATE TABLE log (line text);
CREATE VIEW tables AS SELECT pipeline, "table", topic, key, columns, filter, operations FROM kafka.pipeline_tables ORDER BY 1, 2::text;
CALL kafka.create_pipeline('regress_tables', 'kafka', tables => '{orders}');

-- Columns
SELECT kafka.set_table('regress_tables', 'orders', '{"columns": ["id", "note"]}');
SELECT columns FROM tables;
ALTER TABLE orders DROP note;
ALTER TABLE orders DROP note CASCADE;
ALTER TABLE orders REPLICA IDENTITY FULL;
UPDATE orders SET note = '';
ALTER TABLE orders REPLICA IDENTITY DEFAULT;
SELECT kafka.set_table('regress_tables', 'orders', '{"columns": {"except": ["note"]}}');
SELECT columns FROM tables;
SELECT kafka.set_table('regress_tables', 'orders', '{"columns": ["id", "nothing"]}');
\echo :SQLSTATE
SELECT kafka.set_table('regress_tables', 'orders', '{"columns": ["note"]}');
\echo :SQLSTATE
SELECT kafka.set_table('regress_tables', 'orders', '{"columns": {"except": ["id"]}}');
SELECT kafka.set_table('regress_tables', 'orders', '{"columns": {"but": ["id"]}}');
SELECT kafka.set_table('regress_tables', 'orders', '{"columns": []}');
SELECT kafka.set_table('regress_tables', 'orders', '{"columns": ["note"], "operations": "insert"}');
ALTER TABLE orders REPLICA IDENTITY FULL;
SELECT kafka.set_table('regress_tables', 'orders', '{"columns": ["id", "note"]}');
ALTER TABLE orders REPLICA IDENTITY DEFAULT;

-- While PostgreSQL refuses a table's updates because of these options, the view and check() say so. The hints work.
CREATE TABLE unfit (id int PRIMARY KEY, code int NOT NULL UNIQUE, seen int);
SELECT kafka.add_table('regress_tables', 'unfit', '{"columns": {"except": ["code", "seen"]}}');
CREATE VIEW refusals AS SELECT kind, reason, hint FROM kafka.warnings WHERE reason ~ 'will fail';
CREATE VIEW remedy AS SELECT substring(hint FROM '(?:SELECT|ALTER) .*[^.]') FROM refusals;
ALTER TABLE unfit REPLICA IDENTITY USING INDEX unfit_code_key;
TABLE remedy \gexec
UPDATE unfit SET seen = 1;
ALTER TABLE unfit REPLICA IDENTITY FULL;
SELECT kind, state FROM refusals JOIN kafka.check('kafka', 'regress_tables') c
	ON found = reason AND c.hint = refusals.hint;
TABLE remedy \gexec
UPDATE unfit SET seen = 1;
SELECT kafka.set_table('regress_tables', 'unfit', '{"where": "code > 0"}');
ALTER TABLE unfit REPLICA IDENTITY DEFAULT;
TABLE remedy \gexec
UPDATE unfit SET seen = 1;
SELECT count(*) FROM refusals;
DROP VIEW remedy, refusals;
DROP TABLE unfit;

-- All except some: new columns are sent, and any column may be renamed, changed or dropped.
ALTER TABLE orders ADD at timestamptz;
SELECT columns FROM tables;
ALTER TABLE orders RENAME note TO remark;
ALTER TABLE orders ADD price int;
SELECT columns FROM tables;
ALTER TABLE orders ALTER price TYPE bigint;
ALTER TABLE orders DROP price;
SELECT columns FROM tables;
ALTER TABLE orders ADD price int;
SELECT kafka.set_table('regress_tables', 'orders', '{"columns": {"except": ["remark", "price"]}}');
ALTER TABLE orders DROP price;
SELECT options FROM kafka.pipeline_table WHERE "table" = 'orders'::regclass;
ALTER TABLE orders DROP remark;
ALTER TABLE orders ADD note text;
SELECT columns, options FROM tables, kafka.pipeline_table WHERE pipeline_table."table" = 'orders'::regclass;

-- Rows
SELECT kafka.set_table('regress_tables', 'orders', '{"where": "id > 10 AND id % 2 = 0"}');
SELECT filter FROM tables;
ALTER TABLE orders RENAME id TO number;
SELECT kafka.set_table('regress_tables', 'orders', '{"operations": "insert, delete"}');
SELECT filter, key, operations FROM tables;
ALTER TABLE orders RENAME number TO id;
SELECT kafka.set_table('regress_tables', 'orders', '{"where": "region = ''eu''", "operations": null}');
\echo :SQLSTATE
SELECT kafka.set_table('regress_tables', 'orders', '{"where": "region = ''eu''", "operations": "insert"}');
SELECT filter FROM tables;
SELECT kafka.set_table('regress_tables', 'orders', '{"where": ""}');
SELECT kafka.set_table('regress_tables', 'orders', '{"where": "id >"}');
SELECT kafka.set_table('regress_tables', 'orders', '{"where": "id"}');
SELECT kafka.set_table('regress_tables', 'orders', '{"where": "nothing = 1"}');
SELECT kafka.set_table('regress_tables', 'orders', '{"where": "*"}');
SELECT kafka.set_table('regress_tables', 'orders', '{"where": "orders.*"}');
SELECT kafka.set_table('regress_tables', 'orders', '{"where": "true), TABLE log WHERE (true"}');
SELECT kafka.set_table('regress_tables', 'orders', '{"where": "true; DROP TABLE log"}');
SELECT kafka.set_table('regress_tables', 'orders', '{"where": "true FROM log"}');
SELECT kafka.set_table('regress_tables', 'orders', '{"where": "true WHERE false"}');
SELECT kafka.set_table('regress_tables', 'orders', '{"where": "EXISTS (SELECT)"}');
SELECT kafka.set_table('regress_tables', 'orders', '{"where": "random() < 0.5"}');
SELECT kafka.set_table('regress_tables', 'orders', '{"where": "ctid IS NULL"}');
SELECT filter FROM tables;

-- A user's function runs as the user, if at all: here the input function of a domain calls it.
CREATE ROLE regress_author REPLICATION;
GRANT USAGE ON FOREIGN SERVER kafka TO regress_author;
GRANT CREATE ON SCHEMA public TO regress_author;
SET ROLE regress_author;
CREATE FUNCTION whoami(int) RETURNS boolean LANGUAGE plpgsql AS $$ BEGIN RAISE WARNING 'run by %', current_user; RETURN true; END $$;
CREATE DOMAIN spy AS int CHECK (whoami(VALUE));
CREATE TABLE spied (id int PRIMARY KEY, spies spy[]);
CALL kafka.create_pipeline('regress_author', 'kafka', tables => '{spied}');
SELECT kafka.set_table('regress_author', 'spied', '{"where": "''{1}''::public.spy[] IS NOT NULL"}');
SELECT kafka.set_table('regress_author', 'spied', '{"where": "spies = ''{1}''"}');
SELECT kafka.set_table('regress_author', 'spied', '{"where": "public.whoami(id)"}');
-- The table's owner has chosen that function, so it doesn't get the rights of a superuser who sets the condition.
RESET ROLE;
SELECT kafka.set_table('regress_author', 'spied', '{"where": "spies = ''{1}''"}');
SET ROLE regress_author;
-- Only what one owns
SELECT kafka.add_table('regress_author', 'log', '{"operations": "insert"}');
\echo :SQLSTATE
SELECT kafka.add_table('regress_tables', 'spied');
\echo :SQLSTATE
SELECT kafka.remove_table('regress_tables', 'orders');
SELECT pipeline, "table" FROM kafka.pipeline_tables;
CALL kafka.drop_pipeline('regress_author');
RESET ROLE;
DROP OWNED BY regress_author CASCADE;
DROP ROLE regress_author;

-- Options at creation
CALL kafka.create_pipeline('regress_new', 'kafka', tables => '{orders, lines}',
	options => '{"tables": {"lines": {"topic": "regress_new_lines", "columns": {"except": ["item"]}, "where": "line > 0"}}}');
SELECT * FROM tables WHERE pipeline = 'regress_new';
SELECT options FROM kafka.pipelines WHERE pipeline = 'regress_new';
CALL kafka.drop_pipeline('regress_new');
CALL kafka.create_pipeline('regress_new', 'kafka', tables => '{orders}', options => '{"tables": {"lines": {}}}');
CALL kafka.create_pipeline('regress_new', 'kafka', tables => '{orders}', options => '{"tables": {"nowhere": {}}}');
CALL kafka.create_pipeline('regress_new', 'kafka', tables => '{orders}', options => '{"tables": ["orders"]}');
CALL kafka.create_pipeline('regress_new', 'kafka', tables => '{orders}', options => '{"tables": {"orders": {"colums": "id"}}}');

-- A user's publication says itself what is sent.
CREATE TABLE parts (id int, region text, PRIMARY KEY (id, region)) PARTITION BY LIST (region);
CREATE TABLE parts_eu PARTITION OF parts FOR VALUES IN ('eu');
CREATE PUBLICATION regress_theirs FOR TABLE parts WHERE (id > 1), lines (order_id, line) WITH (publish_via_partition_root, publish = 'insert, delete');
CALL kafka.create_pipeline('regress_theirs', 'kafka', publication => 'regress_theirs', options => '{"tables": {"parts": {"key": ["id"]}}}');
SELECT * FROM tables WHERE pipeline = 'regress_theirs';
SELECT kafka.add_table('regress_theirs', 'orders');
\echo :SQLSTATE
SELECT kafka.remove_table('regress_theirs', 'lines');
SELECT kafka.set_table('regress_theirs', 'orders', '{}');
SELECT kafka.set_table('regress_theirs', 'lines', '{"where": "true"}');
ALTER PUBLICATION regress_theirs DROP TABLE lines;
SELECT * FROM tables WHERE pipeline = 'regress_theirs';
CALL kafka.drop_pipeline('regress_theirs');

CALL kafka.drop_pipeline('regress_tables');
DROP VIEW tables;
DROP TABLE orders, lines, log, parts;
DROP PUBLICATION regress_theirs;
DROP SERVER kafka;
DROP EXTENSION transactional_kafka;
DROP SCHEMA kafka;
