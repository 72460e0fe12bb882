# A relay is a guest at its source: no statement of the application fails or waits because of it.
use strict;
use warnings;

use List::Util qw(min);
use ManagedSource;
use Test::More;
use TransactionalKafka;

my ($source, $demote) = new_hosted_source('source');
my $relay = new_relay('relay');

sub list_not_sent
{
	return query($relay, q(SELECT "table", reason, hint FROM kafka.warnings
		WHERE kind = 'not_sent' AND reason ~ 'copied'));
}

query($source, <<'SQL');
CREATE ROLE app LOGIN;
CREATE ROLE stranger;
GRANT app TO admin;
GRANT CREATE ON SCHEMA public TO app, stranger;
ALTER DEFAULT PRIVILEGES FOR ROLE admin GRANT ALL ON TABLES TO app;
SET ROLE app;
CREATE TABLE keyless (v int);
CREATE TABLE keyed (id int PRIMARY KEY, v int);
CREATE TABLE indexed (id int NOT NULL, v int);
CREATE UNIQUE INDEX indexed_id ON indexed (id);
ALTER TABLE indexed REPLICA IDENTITY USING INDEX indexed_id;
CREATE TABLE deferred (id int PRIMARY KEY DEFERRABLE, v int);
INSERT INTO keyless VALUES (1);
INSERT INTO keyed VALUES (1, 1);
INSERT INTO indexed VALUES (1, 1);
INSERT INTO deferred VALUES (1, 1);
SQL
query($relay, "CALL kafka.create_relay('rg', " . quote(address_of($source) . ' user=admin') . store_argument() . ')');
$demote->();
create_pipeline($relay, 'rg', options => { include => '.*', topic_partitions => 1 });

is(try_sql($source, <<'SQL'), '', 'tables that lack or lose a replica identity stay writable');
SET ROLE app;
UPDATE keyless SET v = 2;
UPDATE deferred SET v = 2;
BEGIN;
ALTER TABLE keyed DROP CONSTRAINT keyed_pkey;
UPDATE keyed SET v = 2;
DROP INDEX indexed_id;
UPDATE indexed SET v = 2;
COMMIT;
ALTER TABLE keyed ADD PRIMARY KEY (id);
ALTER TABLE indexed ADD PRIMARY KEY (id), REPLICA IDENTITY DEFAULT;
SQL
has_copies($relay, $source, '... and their updates arrive when they have one again', 'keyed|indexed');
is( query($relay, q(SELECT hint FROM kafka.check('kafka', 'rg') WHERE item = 'replica identity' AND found ~ 'keyless')),
	'ALTER TABLE public.keyless REPLICA IDENTITY FULL; Alter the table at the source, and not on the relay.',
	"check() doesn't propose to alter a copy");
my ($remedy) = query($relay, q(SELECT hint FROM kafka.warnings WHERE "table" = 'deferred'::regclass)) =~
  /use (ALTER TABLE .*) at the source/;
ok($remedy, 'the hint for a table without a replica identity alters it at the source');
query($source, "SET ROLE app; $remedy; UPDATE deferred SET v = 3");
has_copies($relay, $source, '... and then its updates arrive', 'deferred');

# The source hasn't published that update, so the relay copies the table, and the pipeline's snapshot may come first.
my $warned = query($relay, q(SELECT count(*) FROM kafka.warnings WHERE "table" = 'deferred'::regclass
	AND kind = 'rows_missing'));
ok($warned || (list_changes('rg.public.deferred'))[-1] =~ /"v":3/, '... and the topic has that update, or a warning');
query($source, 'UPDATE deferred SET v = 4');
catch_up($relay);
like((list_changes('rg.public.deferred'))[-1], qr/ u .*"v":4/, '... and later updates are sent');
query($relay, q(SELECT kafka.alter_pipeline('rg', '{"set_replica_identity": true}')));
like(
	query($relay, q(SELECT reason, hint FROM kafka.warnings WHERE "table" = 'keyless'::regclass)),
	qr/no replica identity at the source.*ADD PRIMARY KEY.*Alter the table at the source/,
	"a replica identity of the copy doesn't hide that the source has none");
like(try_sql($source, q(SET ROLE app; INSERT INTO kafka_relay_rg.message VALUES ('{}'))),
	qr/permission denied/, "default privileges don't let the application write descriptions");
ok($source->run_log([ 'pg_dump', '-U', 'app', '-n', 'kafka_relay_rg', '-f', '/dev/null', 'postgres' ]),
	'... but it can dump the schema');

my @sessions = map { open_session($source) } 1, 2;
$sessions[$_]->("SET ROLE app; BEGIN ISOLATION LEVEL SERIALIZABLE; CREATE TABLE serial_$_ (id int PRIMARY KEY)")
	foreach 0, 1;
$sessions[$_]->("ALTER TABLE serial_$_ ADD v int; INSERT INTO serial_$_ VALUES (1, 1)") foreach 0, 1;
$_->('COMMIT') foreach @sessions;
has_copies($relay, $source, 'migrations at SERIALIZABLE neither wait nor conflict', 'serial');
is_deeply([ map { list_changes("rg.public.serial_$_") } 0, 1 ], [ ('{"id":1} c null {"id":1,"v":1}') x 2 ],
	'... and both are in the stream from the start');

# The triggers can't tell a partition that a younger transaction has attached from one that the command has attached.
query($source, 'SET ROLE app; CREATE TABLE ledger (id int PRIMARY KEY) PARTITION BY LIST (id)');
$sessions[0]->('BEGIN; CREATE TABLE ledger_2 (LIKE ledger INCLUDING ALL)');
query($source, 'SET ROLE app; CREATE TABLE ledger_1 (id int PRIMARY KEY);
	ALTER TABLE ledger ATTACH PARTITION ledger_1 FOR VALUES IN (1)');
$sessions[1]->('BEGIN; LOCK ledger_1');
$sessions[0]->('ALTER TABLE ledger ATTACH PARTITION ledger_2 FOR VALUES IN (2); INSERT INTO ledger VALUES (2); COMMIT');
$sessions[1]->('COMMIT');
is(logged($source, qr/could not describe \w/), 0, "ATTACH doesn't wait for another partition that is locked");
catch_up($relay);
is_deeply([ grep { / c / } list_changes('rg.public.ledger') ], ['{"id":2} c null {"id":2}'],
	"... and the new partition's first row goes to the topic of its root");

query($source, 'SET ROLE stranger; CREATE TABLE theirs (id int PRIMARY KEY); INSERT INTO theirs VALUES (1)');
my $hint = relay_becomes($relay, qr/^incomplete\|table public.theirs is not copied/,
	'a table that the relay may not publish shows');
like(list_not_sent(), qr/^theirs\|.*may not publish.*GRANT stranger TO admin/, '... and has the warning not_sent');
query($source, $hint =~ /(GRANT .*)\./);
relay_becomes($relay, qr/^running\|/, 'the hint works');
has_copies($relay, $source, '... and the table is copied', 'theirs');
is(list_not_sent(), '', '... without a warning');
is_deeply([ list_changes('rg.public.theirs') ], ['{"id":1} r null {"id":1}'], '... and sent');

query($source, q(CREATE EXTENSION dblink; SET ROLE app;
	CREATE TABLE linked (id int PRIMARY KEY, link dblink_pkey_results); INSERT INTO linked VALUES (1, '(1,a)')));
query($source, 'INSERT INTO indexed VALUES (2, 2)');
$hint = relay_becomes($relay, qr/^incomplete\|.*lacks its type dblink_pkey_results/,
	'a type that the relay lacks shows');
has_copies($relay, $source, '... and stops no other table', 'indexed');
query($relay, $hint =~ /(CREATE EXTENSION .*)\./);
relay_becomes($relay, qr/^running\|/, 'the hint works');
has_copies($relay, $source, '... and the table is copied', 'linked');

# Without an index a comparison needs a meeting. That waits for an open transaction, but the stream doesn't.
query($source, 'SET ROLE app; CREATE TABLE heap (v int); ALTER TABLE heap REPLICA IDENTITY FULL;
	INSERT INTO heap VALUES (1)');
catch_up($relay);
$sessions[0]->('BEGIN; INSERT INTO serial_0 VALUES (2, 2)');
query($source, 'SET ROLE app; ALTER TABLE heap ALTER v TYPE int USING v * 2');
relay_becomes($relay, qr/^copying\|it waits for the open transaction of process \d+/,
	'the state names an open transaction');
query($source, 'INSERT INTO serial_1 VALUES (2, 2)');
wait_until { query($relay, 'SELECT count(*) FROM serial_1') eq '2' } 'the stream';
like(try_sql($relay, q(SET statement_timeout = '1s'; CALL kafka.repair('rg', 'heap'))), qr/statement timeout/,
	'... and a repair waits for the copy');
$sessions[0]->('COMMIT');
has_copies($relay, $source, 'the copy follows when that has ended', 'heap|serial');

query($source, q(BEGIN; INSERT INTO serial_0 VALUES (3, 3); PREPARE TRANSACTION 'order 7'));
query($source, 'SET ROLE app; ALTER TABLE heap ALTER v TYPE int USING v * 2');
relay_becomes($relay, qr/^copying\|it waits for the prepared transaction 'order 7'/,
	'the state names a prepared transaction');
set_failpoint($relay, 'relay-rows-read:wait');
query($source, q(COMMIT PREPARED 'order 7'));
wait_until { logged($relay, qr/fail-point "relay-rows-read" waits/) } 'the last row';
is(try_sql($source, "SET lock_timeout = '60s'; CREATE INDEX CONCURRENTLY ON heap (v)"), '',
	"CREATE INDEX CONCURRENTLY doesn't wait while the relay builds its own indexes");
set_failpoint($relay, '');
has_copies($relay, $source, '... and the copy is completed', 'heap');

# These rows are small on disk, but reading them takes minutes.
query($source, <<'SQL');
SET ROLE app;
CREATE TEMPORARY TABLE seed AS SELECT repeat('x', 10000000) AS filler;
CREATE TABLE large AS SELECT g AS id, 'a' AS a, 'b' AS b, filler FROM seed, generate_series(1, 300) g;
SQL
wait_until { query($source, q(SELECT count(*) FROM pg_stat_progress_copy WHERE tuples_processed > 0)) eq '1' }
	'the copy to begin';
query($source, <<'SQL');
SET ROLE app;
BEGIN;
ALTER TABLE large DROP filler, ADD PRIMARY KEY (id);
ALTER TABLE large RENAME a TO c;
ALTER TABLE large RENAME b TO a;
ALTER TABLE large RENAME c TO b;
UPDATE large SET a = 'new' WHERE id = 1;
COMMIT;
SQL
is(logged($source,
	qr/terminating connection due to administrator command.*\n(?:.*DETAIL.*\n)?.*COPY public\.large /), 1,
	"the relay's read gives way to DDL");
has_copies($relay, $source, '... and columns that swap their names during a copy keep their values', 'large');
is(join('', map { / (\w) / } list_changes('rg.public.large')), 'u' . 'r' x 300,
	'... and the update and each row are sent once');

my $timed = 0;

# Returns how many catalog rows each command reads at the source. The least count has no refill of the caches, and a new
# name meets no dead rows of earlier tables.
sub count_catalog_rows
{
	my $session = open_session($source);
	my $count   = 'SELECT sum(pg_stat_get_xact_tuples_returned(catalog)) FROM generate_series(1, 9999) catalog';
	my %rows;

	foreach my $table (map { 'timed_' . ++$timed } 1 .. 3)
	{
		foreach my $command ('CREATE TABLE timed (id int PRIMARY KEY, v text)', 'ALTER TABLE timed ADD w int',
			'ALTER TABLE timed RENAME w TO x', 'ALTER TABLE timed DROP CONSTRAINT timed_pkey', 'DROP TABLE timed')
		{
			my $before = $session->("BEGIN; SET ROLE app; $count");

			$rows{$command} = min($session->("$command; $count" =~ s/timed/$table/gr) - $before, $rows{$command} // ());
			$session->('COMMIT');
		}
	}
	return \%rows;
}

query($relay, 'ALTER SUBSCRIPTION kafka_relay_rg DISABLE');
my $others    = by_tier(300, 3000);
my $among_few = count_catalog_rows();
query($source, join '', 'SET ROLE app;', map { "CREATE TABLE other_$_ (id int PRIMARY KEY);" } 1 .. $others);
my $among_many = count_catalog_rows();

# Dead catalog rows make the count vary by about a hundred. A scan of a catalog would add one row for each table.
cmp_ok($among_many->{$_}, '<', $among_few->{$_} + 200, "$_ reads no more of the catalog among many tables")
  foreach sort keys %$among_few;
note explain $among_few, $among_many;

query($relay, "CALL kafka.$_") foreach q(drop_pipeline('rg', force => true)), q(drop_relay('rg'));
is(list_leftovers($source), '', "the administrator's rights suffice to remove the relay");

done_testing();
