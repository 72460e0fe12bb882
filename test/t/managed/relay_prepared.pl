# The administrator runs a script once, and the relay logs in with REPLICATION and what that script grants.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source  = new_source('source', "log_statement = all\n");
my $relay   = new_relay('relay');
my $limited = quote(address_of($source) . ' user=reader');
my $include = q(include => '(public|shop)\..*');
my $create  = "CALL kafka.create_relay('rp', $limited, $include" . store_argument() . ')';

sub try_as { return try_sql($source, "SET SESSION AUTHORIZATION $_[0];\n$_[1]"); }
sub count_copies { return logged($relay, qr/relay "rp" has copied/); }

# Only a superuser can create an event trigger here, so the administrator is one while it runs a script.
sub as_administrator
{
	my ($work) = @_;

	query($source, 'ALTER ROLE admin SUPERUSER');
	$work->();
	query($source, 'ALTER ROLE admin NOSUPERUSER');
	return;
}

sub follow_hint
{
	my ($hint) = @_;
	return as_administrator(sub { run_script_hint($relay, $source, $hint) });
}

query($source, <<'SQL');
CREATE ROLE app LOGIN;
CREATE ROLE admin LOGIN REPLICATION IN ROLE app;
CREATE ROLE reader LOGIN REPLICATION;
GRANT CREATE ON DATABASE postgres TO admin, app;
GRANT CREATE ON SCHEMA public TO app;
ALTER DEFAULT PRIVILEGES FOR ROLE admin GRANT ALL ON FUNCTIONS TO app;
ALTER DEFAULT PRIVILEGES FOR ROLE admin, app, CURRENT_USER REVOKE ALL ON FUNCTIONS FROM PUBLIC;
ALTER DEFAULT PRIVILEGES FOR ROLE admin, app, CURRENT_USER REVOKE ALL ON TYPES FROM PUBLIC;
SET ROLE app;
CREATE TABLE orders (id int PRIMARY KEY, n int);
INSERT INTO orders VALUES (1, 1);
CREATE SCHEMA private;
CREATE TABLE private.secrets (id int PRIMARY KEY);
CREATE SCHEMA kafka_relay_rp;
SQL

as_administrator(sub {
	my $script = query($relay, q(SELECT kafka.prepare_source_sql('rp', 'reader')));

	like(try_as('admin', $script), qr/schema "kafka_relay_rp" belongs to role app/,
		"the script doesn't take an ordinary role's schema");
	query($source, 'DROP SCHEMA kafka_relay_rp');
	like(try_as('admin', $script =~ s/"role": "reader"/"role": "nobody"/r), qr/role "nobody" does not exist/,
		'... and needs its role');
});
like(try_sql($relay, q(SELECT kafka.prepare_source_sql('rp'))), qr/role must not be null/, '... as does the function');
like(try_sql($relay, q(SELECT kafka.prepare_source_sql('r p', 'reader'))), qr/invalid name/, '... and a valid name');
follow_hint(try_sql($relay, $create));
like(try_sql($relay, "CALL kafka.create_relay('rp', $limited)"), qr/prepared for other patterns/,
	"the relay's role can't choose the tables");
query($source, 'SET ROLE app; ALTER TABLE orders ALTER n SET DEFAULT 0');
is(query($source, q(SELECT pg_relation_size('kafka_relay_rp.message'))), '0', 'the objects do nothing without a relay');

my $writer = open_session($source);
$writer->('BEGIN; INSERT INTO orders VALUES (2, 2)');
my $call = background_sql($relay, $create);
wait_until { query($source, 'SELECT count(*) FROM pg_replication_slots') eq '1' } 'the slot';
query($relay, q(SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query = 'CALL kafka.create_relay()'));
$call->{run}->finish;
$writer->('COMMIT');
is(query($source, 'SELECT slot_name FROM pg_replication_slots UNION ALL SELECT pubname FROM pg_publication'), '',
	'a call that is cancelled leaves no slot and no publication');
query($relay, $create);
create_pipeline($relay, 'rp', options => { include => '.*', auto_repair => 'all', topic_partitions => 1 });
has_copies($relay, $source, '... and the next call needs no administrator', '^public');

is(try_as('app', <<'SQL'), '', 'the application migrates');
CREATE SCHEMA shop;
CREATE TABLE shop.items AS SELECT 1 AS id;
ALTER TABLE shop.items ADD PRIMARY KEY (id);
ALTER TABLE orders DROP CONSTRAINT orders_pkey;
UPDATE orders SET n = 3;
ALTER TABLE orders ADD PRIMARY KEY (id), ALTER n TYPE bigint USING n * 2;
SQL
migrate_unreported($source, 'SET ROLE app; CREATE TABLE shop.late AS SELECT 1 AS id; RESET ROLE');
wait_until { query($relay, q(SELECT to_regclass('shop.late'))) } 'the survey';
has_copies($relay, $source, '... and the relay may read the new tables', '^(public|shop)');
query($source, 'SET ROLE app; DELETE FROM shop.items');
catch_up($relay);
like((list_changes('rp.shop.items'))[1], qr/^\{"id":1\} d /, '... and sends their changes');

query($_, 'CREATE EXTENSION citext') foreach $source, $relay;
query($source, <<'SQL');
CREATE ROLE plain ROLE admin;
GRANT USAGE ON SCHEMA shop TO plain;
CREATE TYPE private.mood AS ENUM ('', 'good');
CREATE TYPE private.pair AS (a int, b bool);
CREATE DOMAIN private.code AS char(3);
CREATE COLLATION private.bytes FROM "C";
BEGIN;
CREATE TABLE shop.typed AS
SELECT id, m::private.mood, p::private.pair, ARRAY[m::private.mood] AS ms, c::private.code
FROM (VALUES (1, '', '(,)', 'a'), (2, NULL, NULL, NULL), (3, 'good', '(1,t)', E'\\N')) v (id, m, p, c);
CREATE TABLE shop.by_type AS SELECT 'good'::private.mood AS id;
CREATE TABLE shop.by_collation AS SELECT 'a' COLLATE private.bytes AS id;
CREATE TABLE shop.by_operator AS SELECT 'a'::citext AS id;
SELECT format('ALTER TABLE shop.%s ADD PRIMARY KEY (id), OWNER TO plain', t)
FROM unnest('{typed, by_type, by_collation, by_operator}'::text[]) t \gexec
COMMIT;
SQL
has_copies($relay, $source, "neither the role nor a table's owner needs a right on the table's types", '^shop');
is(logged($source, qr/COPY shop\.typed/), 0, '... and a table is read by ranges if the role can compare the key');
is(logged($relay, qr/can't be copied/), 0, '... without a failed attempt');
query($source, 'DROP TABLE shop.by_type, shop.by_collation, shop.by_operator');

my $secrets = query($source, q(SELECT 'private.secrets'::regclass::oid));
is(try_as('reader', "SELECT kafka_relay_rp.repeat('table', $secrets)"), '', 'the role may ask for any table');
is(query($source, "SELECT count(*) FROM pg_publication_rel WHERE prrelid = $secrets"), '0',
	'... but only those of the patterns are published');
foreach my $statement ('TABLE private.secrets', 'DELETE FROM orders', q(SELECT kafka_relay_rp.send('{}')),
	"SELECT kafka_relay_rp.add_to_publication($secrets, 'all')", 'CREATE TABLE kafka_relay_rp.mine ()',
	q(SELECT kafka_relay_rp.swap_identity('orders'::regclass, 'f')), 'SET ROLE admin',
	'ALTER FUNCTION kafka_relay_rp.matches RENAME TO other')
{
	like(try_as('reader', $statement), qr/permission denied|must be owner/, "the role may not run $statement");
}
like(try_as('app', "SELECT kafka_relay_rp.$_"), qr/permission denied for function/, "no other role may call $_")
  foreach 'release()', q(repeat('table', 0)), 'adopt(NULL)', 'claim(NULL)', 'unpublish_unmatched()';
is(try_as('reader', <<'SQL'), '', "a type of the caller's session doesn't get into the functions");
CREATE FUNCTION pg_temp.is_caller() RETURNS boolean LANGUAGE plpgsql
	AS $$BEGIN RAISE WARNING 'runs as %', current_user; RETURN true; END$$;
CREATE DOMAIN pg_temp.jsonb AS pg_catalog.jsonb CHECK (pg_temp.is_caller());
SELECT kafka_relay_rp.list_published();
SELECT kafka_relay_rp.repeat('table', 'orders'::regclass);
SQL

is(logged($source, qr/COPY public\.orders/), 0, 'the role reads by ranges');

query($source, 'ALTER TABLE shop.typed ENABLE ROW LEVEL SECURITY');
query($source, relay_becomes($relay, qr/^incomplete\|row-level/, 'a table has policies') =~ /refuses.* (GRANT .*)\./);
relay_becomes($relay, qr/^running\|/, '... and the hint has a remedy without BYPASSRLS');
query($source, 'DROP TABLE shop.typed; REVOKE plain FROM reader');

foreach my $case (
	[ 'REVOKE SELECT ON orders FROM reader',          'reader may not read table public.orders' ],
	[ 'REVOKE USAGE ON SCHEMA shop FROM reader',      'reader may not use the schema' ],
	[ 'ALTER TABLE orders ENABLE ROW LEVEL SECURITY', 'row-level security hides' ],
	[ 'ALTER ROLE reader NOREPLICATION',              'reader may not replicate' ],
	[ 'CREATE ROLE heir; REASSIGN OWNED BY app TO heir', 'admin may no longer publish' ])
{
	query($source, $case->[0]);
	my $hint = relay_becomes($relay, qr/^incomplete\|[^|]*$case->[1]/, "the relay says: $case->[1]");
	query($source, $hint =~ /run (.*?)(?:, or |\.$)/);
	relay_becomes($relay, qr/^running\|/, '... and the hint works');
}

query($source, <<'SQL');
REVOKE USAGE ON SCHEMA public FROM PUBLIC, heir;
CREATE TABLE unseen (id int PRIMARY KEY);
ALTER TABLE unseen OWNER TO heir;
INSERT INTO unseen VALUES (1);
SQL
foreach my $role (qw(admin reader))
{
	my $grant = "GRANT USAGE ON SCHEMA public TO $role";
	my $hints = q(SELECT hint FROM kafka.relay_tables WHERE "table"::text = 'unseen');

	wait_until { query($relay, $hints) eq "At the source, run $grant." } sub { "$grant: " . query($relay, $hints) };
	query($source, $grant);
}
relay_becomes($relay, qr/^running\|/, "a table that can't be published or read has the grants in its hints");
query($source, 'GRANT USAGE ON SCHEMA public TO PUBLIC');

query($source, 'CREATE ROLE rds_iam; CREATE ROLE iam IN ROLE rds_iam; GRANT CREATE ON SCHEMA public TO iam');
my $is_16 = query($source, 'SHOW server_version_num') >= 160000;
query($source, 'GRANT iam TO admin WITH ADMIN TRUE, INHERIT FALSE, SET FALSE') if $is_16;    # as for its creator
query($source, 'SET ROLE iam; CREATE TABLE tokens (id int PRIMARY KEY); INSERT INTO tokens VALUES (1)');
my $hint = relay_becomes($relay, qr/^incomplete\|table public.tokens is not copied/, 'an owner has rds_iam');
unlike($hint, qr/GRANT/, "... so the hint doesn't make the administrator its member");
my ($as_admin, $as_owner) = $hint =~ /run (.*?)\.(?: |$)/g;
query($source, "$as_admin; SET ROLE iam; $as_owner");
relay_becomes($relay, qr/^running\|/, '... and works');
has_copies($relay, $source, '... so that the table is copied', 'tokens');
query($source, 'REVOKE iam FROM admin') if $is_16;
is(query($source, q(SELECT pg_has_role('admin', 'rds_iam', 'MEMBER'))), 'f', '... and the password still counts');

# The event triggers are there, so the administrator needs no superuser. It may not grant the role.
my $script = query($relay, q(SELECT kafka.prepare_source_sql('rp')));
is(try_as('admin', $script), '', "the script runs although the administrator can't grant the relay's role");
like(try_as('admin', $script =~ s/"event_triggers": true/"event_triggers": false/r), qr/HINT: .*admin has created/,
	'... but only with event triggers');
query($source, 'ALTER ROLE admin CREATEROLE; GRANT rds_iam TO reader');
is(try_as('admin', $script) . query($source, q(SELECT pg_has_role('admin', 'rds_iam', 'MEMBER'))), 'f',
	"the relay's role may have rds_iam, and the administrator doesn't get that");
query($source, 'ALTER ROLE admin NOCREATEROLE; REVOKE rds_iam FROM reader; DROP EVENT TRIGGER kafka_relay_rp_ddl');
relay_becomes($relay, qr/^failed\|.*but to role admin/, 'only the event trigger has proved the schema');
follow_hint(query($relay, 'SELECT hint FROM kafka.relays'));
relay_becomes($relay, qr/^running\|\|/, '... and the hint brings it back');

query($source, <<'SQL');
REVOKE ALL ON DATABASE postgres FROM PUBLIC;
GRANT CONNECT ON DATABASE postgres TO admin;
ALTER ROLE reader NOREPLICATION;
SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'reader';
SQL
query($source, relay_becomes($relay, qr/^retrying\|[^|]*$_.*\|At the source/, "a new connection fails: $_")
	=~ /run (.*?)[,.]/)
  foreach 'permission denied for database', 'may not replicate';
query($source, <<'SQL');
REVOKE ALL ON SCHEMA kafka_relay_rp FROM PUBLIC;
REVOKE ALL ON ALL TABLES IN SCHEMA kafka_relay_rp FROM PUBLIC;
REVOKE ALL ON ALL FUNCTIONS IN SCHEMA kafka_relay_rp FROM PUBLIC;
GRANT CONNECT, TEMPORARY ON DATABASE postgres TO PUBLIC;
ALTER TABLE tokens ALTER id TYPE bigint USING id + 1;
SQL
has_copies($relay, $source, "the hints work, and PUBLIC needs no right on the relay's own objects", 'tokens');

my $copies = count_copies();
my $set_version = 'CREATE OR REPLACE FUNCTION kafka_relay_rp.version() RETURNS text LANGUAGE sql RETURN';
query($source, "$set_version '1.8'");
$relay->restart;
relay_becomes($relay, qr/^running\|it can't update .* needs the administrator/, 'an update shows');
query($source, 'INSERT INTO orders VALUES (3, 3)');
has_copies($relay, $source, 'the relay works with the objects of 1.8', 'orders');

$relay->stop;
query($source, "$set_version '1.7'; UPDATE orders SET id = -3 WHERE id = 3");
$relay->start;
my $script_hint = relay_becomes($relay, qr/^failed\|.*older than version 1\.8/, 'with older objects the relay waits');
wait_until { logged($relay, qr/ERROR: .*at the source are older than/) > 1 } 'two attempts of the apply worker';
is(query($relay, 'SELECT id FROM orders WHERE abs(id) = 3'), 3, 'the waiting relay applies no change');
follow_hint($script_hint);
relay_becomes($relay, qr/^running\|\|/, 'the script of the hint ends the wait');
has_copies($relay, $source, 'the slot has kept the changes', 'orders');
query($source, 'UPDATE orders SET id = 3 WHERE id = -3');

my $alter = q(CALL kafka.alter_relay('rp', include => 'public\..*'));
follow_hint(try_sql($relay, $alter));
query($relay, $alter);
catch_up($relay);
is(query($relay, q(SELECT to_regclass('shop.items'))), '', 'other patterns need the script again');

stop_applying($relay, $source);
query($source, q(SELECT pg_drop_replication_slot('kafka_relay_rp'); DROP PUBLICATION kafka_relay_rp_all7));
query($relay,  q(CALL kafka.resync_relay('rp')));
has_copies($relay, $source, 'a new slot needs no administrator', '^public');
is(count_copies(), $copies, 'none of these steps has copied a table');

query($relay, q(CALL kafka.drop_pipeline('rp', force => true)));
my ($removal) = try_sql($relay, q(CALL kafka.drop_relay('rp'))) =~ /WARNING: +only the administrator.*database: (.*)/s;
is(list_leftovers($source), "kafka_relay_rp\nkafka_relay_rp_ddl\nkafka_relay_rp_pre\nkafka_relay_rp_sql",
	'the role drops the slot and the publications');
is(try_as('heir', 'CREATE TABLE shop.after (id int PRIMARY KEY)') . logged($source, qr/could not describe \w/), '0',
	'... and the event triggers do nothing');
query($source, "SET ROLE admin; $removal");
is(list_leftovers($source), '', '... until the administrator removes them');

query($source, 'DROP OWNED BY reader');
as_administrator(sub { query($relay, "CALL kafka.create_relay('rp', $limited" =~ s/user=reader/user=admin/r
	. store_argument() . ')') });
$copies = count_copies();
$alter  = "CALL kafka.alter_relay('rp', source => $limited)";
follow_hint(try_sql($relay, $alter));
query($relay,  $alter);
query($source, q(ALTER ROLE admin NOLOGIN; INSERT INTO orders VALUES (4, 4)));
wait_until { query($source, q(SELECT count(*) FROM pg_stat_activity WHERE usename = 'admin')) eq '0' } 'the change';
has_copies($relay, $source, "a relay with the administrator's password changes to the role");
relay_becomes($relay, qr/^running\|\|/, '... and is well');
is(count_copies(), $copies, '... without a copy');

query($relay, 'CREATE DATABASE second');
query($relay, 'CREATE EXTENSION transactional_kafka', database => 'second');
stop_applying($relay, $source);
$create = qq(CALL kafka.create_relay('rp', $limited, options => '{"store": true, "adopt": false}'));
($removal) = try_sql($relay, "\\c second\n$create") =~ /source already has a relay "rp".*at the source: (.*)/s;
ok($removal, "another relay can't take the objects");
is(try_as('reader', $removal), '', '... until the role has followed the hint for a relay that is gone');
query($source, 'REVOKE TEMPORARY ON DATABASE postgres FROM PUBLIC');
unlike(try_sql($relay, "\\c second\n$create"), qr/TEMPORARY/, "the role needs no TEMPORARY for the tables' owners");
is(query($relay, 'SELECT count(*) FROM orders', database => 'second'), '4', 'the new relay needs no administrator');

done_testing();
