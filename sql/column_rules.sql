--
-- The option column_rules: bad values, precedence, the view kafka.pipeline_columns, check(), and copies of columns.
-- test/t/security/column_rules.pl has the migrations.
--
\set include `echo "${PG_ABS_SRCDIR:-.}/sql/include"`
\i :include/records.sql
SET client_min_messages = warning;
CREATE EXTENSION transactional_kafka;
CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" :'broker');
CREATE TABLE users (id int PRIMARY KEY, "Email" text, name text, city text, pin text, note text,
	twice int GENERATED ALWAYS AS (2 * id) STORED);
CREATE TABLE calls (id int PRIMARY KEY, phone text, note text) PARTITION BY LIST (id);
CREATE TABLE calls_1 PARTITION OF calls DEFAULT;
CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, payload text, note text);
CREATE PUBLICATION ruled FOR TABLE users, calls, outbox;
CALL kafka.create_pipeline('regress_rules', 'kafka', publication => 'ruled',
	options => '{"envelope": "plain", "metadata_headers": false, "topic_partitions": 1, "tables": {
		"outbox": {"route": "outbox"},
		"users": {"mask": {"city": {"truncate": 2}}, "columns": ["id", "Email", "name", "city", "pin"]}}}');
CREATE FUNCTION set_rules(rules jsonb) RETURNS void
RETURN kafka.alter_pipeline('regress_rules', jsonb_build_object('column_rules', rules));

-- Bad values
SELECT set_rules('{"pattern": ".*", "mask": "omit"}');
SELECT set_rules('[{"pattern": ".*"}]');
SELECT set_rules('[{"pattern": ".*", "mask": null}]');
SELECT set_rules('[{"pattern": "a", "mask": "none"}, {"pattern": ".*", "mask": "hide"}]');
SELECT set_rules('[{"patern": ".*", "mask": "omit"}]');
SELECT set_rules('[{"pattern": "*.email", "mask": "omit"}]');
SELECT set_rules('[{"pattern": "a)|(b", "mask": "omit"}]');
\set VERBOSITY terse
SELECT set_rules('[{"pattern": ".*", "mask": "hash"}]');
\set VERBOSITY default
SELECT kafka.unmask('regress_rules', 'users', '{pin}');

-- sql/mistyped_patterns.sql has the refusals of patterns that match nothing.
SET transactional_kafka.check_patterns = off;

-- Each of these patterns matches users.pin, however it begins.
CREATE FUNCTION hides_pin(pattern text) RETURNS boolean LANGUAGE sql AS $$
	SELECT set_rules(jsonb_build_array(jsonb_build_object('pattern', pattern, 'mask', 'omit')));
	SELECT decided_by = 'column_rules' FROM kafka.pipeline_columns WHERE "column" = 'pin'
$$;
SELECT bool_and(hides_pin(p)) FROM unnest(ARRAY['PUBLIC[.]Users\.pin', 'publicx?\.users\.pin', 'other\.t\.(a|b)|.*pin',
	'other|public.users.pin', 'pubx{0}lic\.users\.(puk|pin)', 'public\.\.*users\.pin', 'other(a)|.*\.pin']) p;
SELECT bool_or(hides_pin(p)) FROM unnest(ARRAY['pin', 'users\.pin', 'public\.users', 'public\.user\.(pin|puk)']) p;

-- The first match decides, after the options columns and mask. A partition has the names of its ancestors too.
SELECT set_rules('[{"pattern": ".*\\.email|public\\.calls\\.phone", "mask": {"replace": "-"}},
	{"pattern": ".*\\.(id|email|name|city|note)", "mask": "none"}, {"pattern": ".*\\.name", "mask": "omit"},
	{"pattern": "iban", "mask": "omit"}, {"pattern": ".*", "mask": "omit"}]');
SELECT "table", "column", sent_as, mask, decided_by, rule, left(pattern, 12) FROM kafka.pipeline_columns;
SELECT state, found FROM kafka.check('kafka', 'regress_rules') WHERE item = 'option column_rules';
INSERT INTO users VALUES (1, 'a@example.org', 'Ann', 'Berlin', '1234', 'unlisted');
INSERT INTO calls VALUES (1, '555', 'open');
INSERT INTO outbox VALUES (1, 'regress_rules', 'a', 'untouched');
SELECT * FROM records('regress_rules.public.users');
SELECT * FROM records('regress_rules.public.calls_1');
SELECT DISTINCT value FROM records('outbox.event.regress_rules');

-- Other roles see nothing.
CREATE ROLE regress_stranger;
SET ROLE regress_stranger;
SELECT count(*) FROM kafka.pipeline_columns;
RESET ROLE;
DROP ROLE regress_stranger;

-- check() predicts a hidden key.
SELECT state, found FROM kafka.check('kafka', 'regress_planned', '{users}',
	options => '{"column_rules": [{"pattern": ".*", "mask": {"truncate": 1}}]}') WHERE item ^@ 'table';

-- A rule for a partition stays in force when its rows come to be sent as the root's.
\set VERBOSITY terse
SELECT set_rules('[{"pattern": "public\\.calls_1\\.phone|.*\\.(email|pin)", "mask": "omit"}]');
ALTER PUBLICATION ruled SET (publish_via_partition_root = true);
SELECT * FROM records('regress_rules.public.calls');

-- A table that keeps its topic under another name may lose values there.
SELECT set_rules('[{"pattern": "public\\.away\\.(?!id).*", "mask": "omit"}]'),
	kafka.set_table('regress_rules', 'users', '{"topic": "regress_rules.public.users"}');
ALTER TABLE users RENAME TO away;
UPDATE away SET name = 'Bea';
SELECT * FROM records('regress_rules.public.users');
SELECT FROM kafka.dismiss_warnings('regress_rules');
ALTER TABLE away RENAME TO users;
CALL kafka.drop_pipeline('regress_rules', force => true);
DROP PUBLICATION ruled;

-- Columns pass through names that nobody has allowed.
SET client_min_messages = error;
CREATE SCHEMA passing;
SET search_path = passing, public;
CREATE TABLE orders (id int PRIMARY KEY, state text, email text);
CREATE TABLE open (LIKE orders INCLUDING ALL) PARTITION BY LIST (id);
INSERT INTO orders VALUES (1);
CALL kafka.create_pipeline('regress_rules', 'kafka', options => '{"include": "passing\\..*",
	"column_rules": [{"pattern": ".*\\.(id|open\\..*|orders\\.(state|total))", "mask": "none"},
		{"pattern": ".*\\.card", "mask": {"truncate": 4}}, {"pattern": ".*", "mask": "omit"}]}');
CREATE VIEW kept AS SELECT "table", mask, w.kind FROM kafka.pipeline_tables
	LEFT JOIN (SELECT * FROM kafka.warnings WHERE kind = 'kept_hidden') w USING ("table")
	WHERE mask IS NOT NULL OR w.kind IS NOT NULL ORDER BY 1;
-- A rename that is taken back leaves no mask. Nor does a detour without writes.
BEGIN;
ALTER TABLE orders RENAME email TO total;
ALTER TABLE orders RENAME total TO email;
ALTER TABLE orders RENAME state TO tmp;
ALTER TABLE orders RENAME tmp TO state;
TABLE kept;
-- With a write it does, and new masks for other columns leave that one alone.
ALTER TABLE orders RENAME state TO tmp;
UPDATE orders SET tmp = email;
ALTER TABLE orders RENAME tmp TO state;
SELECT FROM kafka.set_table('regress_rules', 'orders', '{"mask": {"email": {"truncate": 1}}}');
TABLE kept;
ROLLBACK;
-- A dismissal leaves a mask a kept one, and the hint of a later warning doesn't reveal that column.
BEGIN;
ALTER TABLE orders ADD card text;
ALTER TABLE orders RENAME card TO total;
SELECT kafka.dismiss_warnings('regress_rules', kind => 'kept_hidden');
SELECT FROM kafka.set_table('regress_rules', 'orders', '{"mask": {"email": {"truncate": 1}}}');
TABLE kept;
ALTER TABLE orders DROP state;
ALTER TABLE orders ADD note text;
ALTER TABLE orders RENAME note TO state;
CREATE TABLE orders_new (LIKE orders INCLUDING ALL);
DROP TABLE orders;
ALTER TABLE orders_new RENAME TO orders;
SELECT hint FROM kafka.warnings WHERE kind = 'kept_hidden';
SELECT FROM set_rules('[{"pattern": ".*\\.total", "mask": {"truncate": 3}}]');
TABLE kept;
-- A mask that the user sets for such a column is an ordinary one.
SELECT FROM kafka.set_table('regress_rules', 'orders', '{"mask": {"state": {"truncate": 2}}}');
SELECT FROM set_rules('[{"pattern": ".*\\.(state|total)", "mask": "omit"}]');
TABLE kept;
ROLLBACK;
-- Neither ignore_warnings nor remove_table() and add_table() end a kept mask.
BEGIN;
CREATE TABLE public.orders (id int PRIMARY KEY, email text);
SELECT FROM kafka.add_table('regress_rules', 'public.orders', '{"ignore_warnings": ["kept_hidden"]}');
ALTER TABLE public.orders RENAME email TO state;
SELECT FROM kafka.remove_table('regress_rules', 'public.orders');
SELECT FROM kafka.add_table('regress_rules', 'public.orders');
TABLE kept;
ROLLBACK;
-- The kept masks of an attached table move to its root, and their copies are kept ones too.
BEGIN;
CREATE TABLE open_1 (id int PRIMARY KEY, note text, email text);
SELECT FROM set_rules('[{"pattern": ".*\\.note", "mask": "omit"}]');
ALTER TABLE open_1 RENAME note TO state;
SELECT FROM kafka.dismiss_warnings('regress_rules');
ALTER TABLE open ATTACH PARTITION open_1 DEFAULT;
TABLE kept;
SAVEPOINT attached;
SELECT FROM kafka.unmask('regress_rules', 'open', '{state}');
SELECT sent_as FROM kafka.pipeline_columns WHERE "table" = 'open'::regclass AND "column" = 'state';
ROLLBACK TO attached;
ALTER TABLE open DETACH PARTITION open_1;
SELECT FROM kafka.add_table('regress_rules', 'open_1');
SELECT FROM kafka.set_table('regress_rules', 'open_1', '{"mask": {"email": "omit"}}');
TABLE kept;
ROLLBACK;
-- A child keeps its mask under a parent. A swap may have renamed a column with a kept mask, so new ones are omitted.
BEGIN;
CREATE TABLE child (id int PRIMARY KEY, note text, email text);
SELECT FROM set_rules('[{"pattern": ".*\\.note", "mask": "omit"}]');
ALTER TABLE child RENAME note TO state;
SELECT FROM kafka.dismiss_warnings('regress_rules');
ALTER TABLE child INHERIT orders;
SELECT "table", sent_as FROM kafka.pipeline_columns WHERE "column" = 'state' ORDER BY "table"::text;
DROP TABLE child;
ALTER TABLE orders DROP state;
ALTER TABLE orders ADD note text;
ALTER TABLE orders RENAME note TO state;
TABLE kept;
CREATE TABLE orders_new (id int PRIMARY KEY, total text, email text);
DROP TABLE orders;
ALTER TABLE orders_new RENAME TO orders;
SELECT FROM kafka.set_table('regress_rules', 'orders', '{"mask": {"email": {"truncate": 1}}}');
TABLE kept;
ROLLBACK;
-- A table that takes a name gets its kept masks with "follow": "table" too.
BEGIN;
SELECT FROM kafka.alter_pipeline('regress_rules', '{"follow": "table"}');
ALTER TABLE orders RENAME email TO total;
DROP TABLE orders;
CREATE TABLE orders (id int PRIMARY KEY, total text);
SELECT FROM kafka.add_table('regress_rules', 'orders');
TABLE kept;
ROLLBACK;
-- The names of many kept masks don't count for the size of the options.
BEGIN;
SELECT format('CREATE TABLE wide (id int PRIMARY KEY, %s)', string_agg('c' || left(md5(g::text), 20) || ' int', ', '))
	AS creation FROM generate_series(1, 250) g \gset
:creation;
CREATE SCHEMA passing_open;
SELECT FROM kafka.alter_pipeline('regress_rules', '{"include": "passing.*",
	"column_rules": [{"pattern": "passing\\.wide\\.c.*", "mask": "omit"}]}');
ALTER TABLE wide SET SCHEMA passing_open;
SELECT sent_as, decided_by, count(*) FROM kafka.pipeline_columns WHERE "table" = 'passing_open.wide'::regclass
GROUP BY 1, 2 ORDER BY 1;
ROLLBACK;
-- A replaced value tells more than an omitted one, namely whether it is null.
BEGIN;
SELECT FROM kafka.dismiss_warnings('regress_rules');
SELECT FROM kafka.set_table('regress_rules', 'orders', '{"mask": {"email": {"replace": "*"}}}');
SELECT "table", kind FROM kafka.warnings WHERE pipeline = 'regress_rules';
ROLLBACK;
-- So a child has to be sent again if the rules of its new parent show more.
BEGIN;
SELECT FROM set_rules('[{"pattern": ".*\\.id", "mask": "none"},
	{"pattern": ".*\\.orders\\.email", "mask": {"replace": "*"}}, {"pattern": ".*", "mask": "omit"}]');
CREATE TABLE child (LIKE orders INCLUDING ALL);
INSERT INTO child VALUES (2);
SELECT FROM kafka.dismiss_warnings('regress_rules');
ALTER TABLE child INHERIT orders;
SELECT kind FROM kafka.warnings WHERE "table" = 'child'::regclass;
ROLLBACK;
-- A table that gets its own name back is no swap.
BEGIN;
ALTER TABLE orders RENAME TO away;
ALTER TABLE away DROP state;
ALTER TABLE away RENAME email TO state;
ALTER TABLE away ADD email text;
ALTER TABLE away RENAME TO orders;
TABLE kept;
ROLLBACK;
BEGIN;
ALTER TABLE orders RENAME TO away;
UPDATE away SET email = NULL;
ALTER TABLE away DROP email;
ALTER TABLE away RENAME TO orders;
TABLE kept;
ROLLBACK;
-- A kept mask passes to the new table of a swap, and gives way to a stricter rule.
BEGIN;
ALTER TABLE orders ADD card text;
ALTER TABLE orders RENAME card TO total;
CREATE TABLE orders_new (LIKE orders INCLUDING ALL);
DROP TABLE orders;
ALTER TABLE orders_new RENAME TO orders;
TABLE kept;
SELECT FROM set_rules('[{"pattern": ".*\\.total", "mask": "omit"}]');
TABLE kept;
ROLLBACK;
-- The stricter rule for a new name wins over a kept truncate. A mask that was taken off doesn't return by a swap.
BEGIN;
ALTER TABLE orders ADD card text;
ALTER TABLE orders RENAME card TO total;
ALTER TABLE orders RENAME TO sales;
SELECT set_rules(options -> 'column_rules') FROM kafka.pipelines;
TABLE kept;
SELECT kafka.unmask('regress_rules', 'sales', '{total}');
CREATE TABLE sales_new (LIKE sales INCLUDING ALL);
DROP TABLE sales;
ALTER TABLE sales_new RENAME TO sales;
TABLE kept;
ROLLBACK;
-- Of the masks of two children the stricter one holds for their parent.
BEGIN;
CREATE TABLE first_child (PRIMARY KEY (id)) INHERITS (orders);
CREATE TABLE second_child (PRIMARY KEY (id)) INHERITS (orders);
SELECT FROM kafka.set_table('regress_rules', 'first_child', '{"mask": {"state": {"truncate": 9}}}');
SELECT FROM kafka.set_table('regress_rules', 'second_child', '{"mask": {"state": {"truncate": 2}}}');
SELECT "table", mask FROM kafka.pipeline_columns WHERE "column" = 'state';
ROLLBACK;
-- A kept truncate holds for relatives too, but must not show what their own rules omit.
BEGIN;
SET LOCAL client_min_messages = error;
SELECT FROM set_rules('[{"pattern": ".*\\.lower\\.a", "mask": "omit"},
	{"pattern": ".*\\.(lower\\.b|upper\\.a)", "mask": {"truncate": 2}},
	{"pattern": ".*\\.upper\\.b", "mask": "omit"}]');
CREATE TABLE upper (id int PRIMARY KEY, a text, b text);
CREATE TABLE lower (PRIMARY KEY (id)) INHERITS (upper);
CREATE VIEW omitted AS SELECT string_agg("table" || '.' || "column", ' ' ORDER BY "column") AS columns
FROM kafka.pipeline_columns WHERE "table"::text ~ 'upper|lower' AND sent_as = 'omit';
SAVEPOINT s;
ALTER TABLE upper RENAME TO upper2;
TABLE omitted;
ROLLBACK TO s;
ALTER TABLE lower RENAME TO lower2;
TABLE omitted;
ROLLBACK TO s;
ALTER TABLE upper RENAME a TO a2;
TABLE omitted;
ROLLBACK TO s;
ALTER TABLE lower NO INHERIT upper;
ALTER TABLE lower RENAME TO lower2;
ALTER TABLE lower2 INHERIT upper;
TABLE omitted;
ROLLBACK TO s;
ALTER TABLE lower NO INHERIT upper;
ALTER TABLE lower RENAME TO lower2;
DROP TABLE upper;
CREATE TABLE upper (id int PRIMARY KEY, a text, b text) PARTITION BY LIST (id);
ALTER TABLE upper ATTACH PARTITION lower2 DEFAULT;
TABLE omitted;
ROLLBACK;
-- The parent keeps its truncate because of one child. That mask must not show what the rule of another child omits.
BEGIN;
SET LOCAL client_min_messages = error;
SELECT FROM set_rules('[{"pattern": ".*\\.sister\\.a", "mask": "omit"},
	{"pattern": ".*\\.brother\\.a", "mask": {"truncate": 5}}, {"pattern": ".*\\.mother\\.a", "mask": {"truncate": 2}}]');
CREATE VIEW masks_of_a AS SELECT "table", mask FROM kafka.pipeline_columns WHERE "column" = 'a' ORDER BY "table"::text;
CREATE TABLE mother (id int PRIMARY KEY, a text);
CREATE TABLE sister (PRIMARY KEY (id)) INHERITS (mother);
CREATE TABLE brother (id int PRIMARY KEY, a text);
ALTER TABLE brother RENAME TO brother2;
ALTER TABLE brother2 INHERIT mother;
TABLE masks_of_a;
-- Nor may it show what the rule of a later child omits, or what a later rule omits.
DROP TABLE sister;
CREATE TABLE sister (PRIMARY KEY (id)) INHERITS (mother);
CREATE TABLE baby (PRIMARY KEY (id)) INHERITS (mother);
TABLE masks_of_a;
SELECT FROM set_rules('[{"pattern": ".*\\.(sister|baby)\\.a", "mask": "omit"}]');
TABLE masks_of_a;
-- A child that leaves gives its truncate to the parent. The other child still omits the column.
DROP TABLE mother CASCADE;
CREATE TABLE father (id int PRIMARY KEY, a text);
CREATE TABLE son (PRIMARY KEY (id)) INHERITS (father);
CREATE TABLE daughter (PRIMARY KEY (id)) INHERITS (father);
SELECT FROM set_rules('[{"pattern": ".*\\.daughter\\.a", "mask": "omit"}]');
SELECT FROM kafka.set_table('regress_rules', 'son', '{"mask": {"a": {"truncate": 5}}}');
SAVEPOINT s;
ALTER TABLE son NO INHERIT father;
TABLE masks_of_a;
ROLLBACK TO s;
DROP TABLE son;
TABLE masks_of_a;
ROLLBACK;
-- A table with several parents: heir.a is omitted by the rule for "closed", and stays so.
BEGIN;
SET LOCAL client_min_messages = error;
SELECT FROM set_rules('[{"pattern": ".*\\.open\\d\\.a", "mask": "none"}, {"pattern": ".*\\.closed\\.a", "mask": "omit"},
	{"pattern": ".*\\.cut\\.a", "mask": {"truncate": 5}}]');
CREATE TABLE cut (id int PRIMARY KEY, a text);
CREATE TABLE closed (PRIMARY KEY (id)) INHERITS (cut);
CREATE TABLE heir (PRIMARY KEY (id)) INHERITS (closed, cut);
CREATE TABLE open1 (PRIMARY KEY (id)) INHERITS (closed);
CREATE TABLE open2 (id int PRIMARY KEY, a text);
CREATE VIEW mask_of_heir AS SELECT mask FROM kafka.pipeline_columns WHERE "table"::text = 'heir' AND "column" = 'a';
SAVEPOINT s;
ALTER TABLE heir INHERIT open1;
TABLE mask_of_heir;
ROLLBACK TO s;
ALTER TABLE heir INHERIT open1, INHERIT open2;
TABLE mask_of_heir;
ROLLBACK TO s;
ALTER TABLE heir NO INHERIT closed, INHERIT open2;
TABLE mask_of_heir;
ROLLBACK TO s;
ALTER TABLE cut RENAME TO cut2;
SAVEPOINT s;
ALTER TABLE heir NO INHERIT cut2;
TABLE mask_of_heir;
ROLLBACK TO s;
ALTER TABLE heir NO INHERIT closed;
TABLE mask_of_heir;
-- A table leaves two parents at once. The truncate of the first parent doesn't pass to the second.
SELECT FROM set_rules('[{"pattern": ".*\\.one\\.b", "mask": {"truncate": 5}}, {"pattern": ".*\\.two\\.b", "mask": "omit"}]');
CREATE TABLE one (id int PRIMARY KEY, b text);
CREATE TABLE two (id int PRIMARY KEY, b text);
CREATE TABLE leaver (PRIMARY KEY (id)) INHERITS (one, two);
ALTER TABLE leaver NO INHERIT one, NO INHERIT two;
SELECT "table", mask FROM kafka.pipeline_columns WHERE "column" = 'b' ORDER BY "table"::text;
-- The parent's name doesn't matter if the table is missing, even if the role may not use that schema.
CREATE ROLE regress_rules_stranger;
SET LOCAL ROLE regress_rules_stranger;
ALTER TABLE IF EXISTS missing INHERIT pg_toast.other;
ROLLBACK;
-- A table becomes the partition of its successor, and then moves to a table that sends more.
BEGIN;
ALTER TABLE orders RENAME TO legacy;
CREATE TABLE orders (LIKE legacy INCLUDING ALL) PARTITION BY LIST (id);
ALTER TABLE orders ATTACH PARTITION legacy DEFAULT;
COMMIT;
BEGIN;
ALTER TABLE orders DETACH PARTITION legacy;
ALTER TABLE open ATTACH PARTITION legacy DEFAULT;
COMMIT;
TABLE kept;
-- It keeps a mask only if a rule of its former root has singled out the column.
BEGIN;
SELECT FROM set_rules('[{"pattern": ".*\\.open\\.state", "mask": "omit"},
	{"pattern": ".*\\.(id|orders\\..*)", "mask": "none"}, {"pattern": ".*", "mask": "omit"}]');
ALTER TABLE open DETACH PARTITION legacy;
ALTER TABLE orders ATTACH PARTITION legacy DEFAULT;
TABLE kept;
ROLLBACK;
-- A mask that a table has only from one partition holds for another one that leaves.
SELECT FROM set_rules('[{"pattern": "passing\\.orders\\.email", "mask": "omit"}]');
CREATE TABLE part_1 PARTITION OF orders FOR VALUES IN (1);
CREATE TABLE part_2 PARTITION OF orders FOR VALUES IN (2);
ALTER TABLE orders DETACH PARTITION part_1;
ALTER TABLE orders ATTACH PARTITION part_1 FOR VALUES IN (1);
ALTER TABLE orders RENAME email TO mail;
ALTER TABLE orders DETACH PARTITION part_2;
SELECT FROM kafka.add_table('regress_rules', 'part_2');
SELECT "table", sent_as FROM kafka.pipeline_columns WHERE "column" = 'mail';
CALL kafka.drop_pipeline('regress_rules', force => true);
DROP SCHEMA passing CASCADE;
RESET search_path;
SET client_min_messages = warning;

-- Calls and migrations say what they reveal or hide.
CREATE ROLE regress_migrator;
CREATE SCHEMA told AUTHORIZATION regress_migrator
	CREATE TABLE t (id int PRIMARY KEY, email text, city text, ssn bigint, wide uuid, n int);
CALL kafka.create_pipeline('regress_rules', 'kafka', options => '{"include": "told.*", "partitions": "leaf",
	"column_rules": [{"pattern": ".*\\.(email|city)", "mask": "omit"}]}');
CREATE VIEW told.lost AS SELECT reason FROM kafka.warnings WHERE kind = 'hidden_name';
BEGIN;
SET LOCAL client_min_messages = notice;
SELECT FROM set_rules('[{"pattern": ".*\\.ssn", "mask": {"truncate": 2}}]');
TABLE told.lost;
-- The warning lasts until something has decided on each of its columns.
SELECT FROM set_rules('[{"pattern": ".*\\.(ssn|city)", "mask": "none"}]');
TABLE told.lost;
SELECT FROM kafka.set_table('regress_rules', 'told.t', '{"mask": {"email": {"replace": "*"}}}');
SELECT FROM kafka.unmask('regress_rules', 'told.t', '{email}');
TABLE told.lost;
ROLLBACK;
-- Only an integer or uuid that no rule singles out can replace a column, and only a column of the key.
SELECT FROM set_rules('[{"pattern": ".*\\.id|told\\.t\\.(city|n)", "mask": "none"},
	{"pattern": ".*\\.ssn", "mask": "omit"}, {"pattern": ".*", "mask": "omit"}]');
CREATE FUNCTION told.replace(t regclass, old name, new name) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
	EXECUTE format('ALTER TABLE %s RENAME %I TO former; ALTER TABLE %1$s RENAME %3$I TO %2$I', t, old, new);
	RAISE '%', (SELECT sent_as FROM kafka.pipeline_columns WHERE "table" = 'told.t'::regclass AND "column" = old);
EXCEPTION WHEN raise_exception THEN
	RETURN SQLERRM;
END $$;
SELECT old, new, told.replace('told.t', old, new)
FROM (VALUES ('id', 'wide'), ('id', 'email'), ('id', 'ssn'), ('n', 'wide')) v (old, new);
CREATE TABLE told.root (LIKE told.t INCLUDING ALL) PARTITION BY LIST (id);
ALTER TABLE told.root ATTACH PARTITION told.t DEFAULT;
SELECT told.replace('told.root', 'id', 'wide');
ALTER TABLE told.root DETACH PARTITION told.t;
-- A role without rights on the pipeline is told too, of the net effect. Its own errors stay PostgreSQL's.
SET ROLE regress_migrator;
BEGIN;
ALTER TABLE told.t RENAME n TO tmp;
ALTER TABLE told.t RENAME tmp TO n;
ALTER TABLE told.t RENAME city TO town;
COMMIT;
ALTER TABLE pg_toast.other RENAME TO another;
RESET ROLE;
ALTER SCHEMA told RENAME TO told_2;
CALL kafka.drop_pipeline('regress_rules', force => true);
DROP SCHEMA told_2 CASCADE;
DROP ROLE regress_migrator;

-- A copy of a column gives a warning however the column is hidden, also if the transaction renames or drops the copy.
CREATE TABLE by_mask (id int PRIMARY KEY, pin text);
CREATE TABLE by_rule (LIKE by_mask INCLUDING ALL);
CREATE TABLE unfilled (LIKE by_mask INCLUDING ALL);
INSERT INTO by_mask VALUES (1, '1234');
INSERT INTO by_rule VALUES (1, '1234');
CALL kafka.create_pipeline('regress_copies', 'kafka', options => '{"include": "public\\.(by_.*|unfilled)",
	"column_rules": [{"pattern": ".*\\.(by_rule|unfilled)\\.pin", "mask": "omit"}],
	"tables": {"by_mask": {"mask": {"pin": "omit"}}}}');
SELECT kafka.wait_for_snapshots('regress_copies');
BEGIN;
CREATE TABLE by_backup (LIKE by_rule INCLUDING ALL);
ALTER TABLE by_mask ADD pin_text text;
UPDATE by_mask SET pin_text = pin;
ALTER TABLE by_mask DROP pin;
ALTER TABLE by_mask RENAME pin_text TO pin;
ALTER TABLE by_rule ADD pin_hex text;
UPDATE by_rule SET pin_hex = pin;
ALTER TABLE by_rule DROP pin_hex;
ALTER TABLE unfilled ADD pin_hex text;
ALTER TABLE unfilled DROP pin_hex;
COMMIT;
SELECT "table" FROM kafka.warnings WHERE kind IN ('unmasked_copy', 'hidden_name') ORDER BY 1;

CALL kafka.drop_pipeline('regress_copies', force => true);
DROP FUNCTION hides_pin, set_rules;
DROP TABLE users, calls, outbox, by_mask, by_rule, by_backup, unfilled;
DROP SERVER kafka;
DROP EXTENSION transactional_kafka;
DROP SCHEMA kafka;
