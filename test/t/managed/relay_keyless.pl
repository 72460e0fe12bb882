# A relay finds the rows of a table with REPLICA IDENTITY FULL and no key without scanning the copy for each change.
use strict;
use warnings;

use Hints qw(follow_warning_hint);
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('relay');
my $same   = join ', ', map { "0 AS c$_" } 1 .. 400;

# A worker that ends reports its statistics. The DELETE in "pay" shows that they have arrived.
sub count_reads
{
	my ($table) = @_;
	my $deleted = q(SELECT n_tup_del FROM pg_stat_user_tables WHERE relname = 'pay');
	my $before  = query($relay, $deleted);

	query($source, 'INSERT INTO pay VALUES (1); DELETE FROM pay');
	catch_up($relay);
	stop_applying($relay, $source);
	wait_until { query($relay, $deleted) > $before } 'the statistics';
	query($relay, 'ALTER SUBSCRIPTION kafka_relay_rk ENABLE');
	return query($relay, "SELECT sum(seq_tup_read + coalesce(idx_tup_fetch, 0)) FROM pg_stat_user_tables "
		  . "WHERE relname ~ '^$table'");
}

# Each statement changes 200 of 2,000 rows. Scans would read about 200,000, and building an index reads 2,000.
sub reads_few
{
	my ($limit, $name, @statements) = @_;
	my $before = count_reads('k_');

	query($source, $_) foreach @statements;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	cmp_ok(count_reads('k_') - $before, '<=', $limit, $name);
	is(query($relay, 'SELECT count(*) FROM kafka.relay_table WHERE doubt IS NOT NULL'), 0, '... without a doubt');
	return has_copies($relay, $source, '... and the copies are right');
}

sub count_hashes
{
	my ($table) = @_;
	return query($relay, "SELECT count(*) FROM pg_indexes WHERE tablename = '$table' AND indexname ~ '^hash_'");
}

query($source, <<"SQL");
CREATE TABLE pay (id int PRIMARY KEY, n int);
CREATE TYPE pair AS (a int, b text);
CREATE VIEW g AS SELECT generate_series(1, 2000) g;
CREATE FUNCTION noise(int) RETURNS text LANGUAGE sql
	AS 'SELECT string_agg(md5(\$1 || ''-'' || n), '''') FROM generate_series(1, 300) n';
CREATE TABLE k_plain AS SELECT g AS id, 0 AS n, ROW(1, 'x')::pair AS p, NULL::text AS note FROM g;
CREATE TABLE k_text AS SELECT true AS flag, 0 AS n, CASE WHEN g % 100 = 0 THEN noise(g) ELSE g::text END AS body FROM g;
CREATE TABLE k_json AS SELECT 0 AS n, json_build_object('id', g) AS body FROM g;
CREATE TABLE k_wide AS SELECT $same, g AS id FROM g;
CREATE TABLE k_deferred (id int PRIMARY KEY DEFERRABLE, n int);
INSERT INTO k_deferred SELECT g, 0 FROM g;
CREATE TABLE k_parts (id int, n int) PARTITION BY RANGE (id);
CREATE TABLE k_part PARTITION OF k_parts DEFAULT;
INSERT INTO k_parts SELECT g, 0 FROM g;
CREATE TABLE k_late AS SELECT 0 AS n FROM g;
CREATE TABLE twins (n numeric, body text);
INSERT INTO twins VALUES (1.0, NULL), (1.00, NULL), (2, NULL), (2, NULL), (3, noise(3));
SQL
query($source, "ALTER TABLE $_ REPLICA IDENTITY FULL")
  foreach qw(k_plain k_text k_json k_wide k_deferred k_parts k_part k_late twins);
create_storing_relay($relay, 'rk', $source);
create_pipeline($relay, 'rk',
	options => { include => 'public.(twins|couples|pairs|links)', topic_partitions => 1, snapshot => 'none' });

reads_few(
	1400,
	'a change reads one row, whatever the columns are',
	'UPDATE k_plain SET n = 1 WHERE id > 1800',
	'DELETE FROM k_plain WHERE id BETWEEN 1601 AND 1800',
	q(UPDATE k_text SET n = 1 WHERE ctid IN (SELECT ctid FROM k_text OFFSET 1800)),
	q(UPDATE k_json SET n = 1 WHERE (body ->> 'id')::int > 1800),
	'UPDATE k_wide SET c200 = 1 WHERE id > 1800',
	'UPDATE k_deferred SET id = 3801 - id WHERE id > 1800',
	'UPDATE k_parts SET n = 1 WHERE id > 1800');

query($source, <<'SQL');
UPDATE twins SET n = 4 WHERE n::text = '1.00';
DELETE FROM twins WHERE ctid = (SELECT min(ctid) FROM twins WHERE n = 2);
UPDATE twins SET n = 5 WHERE n = 3;
SQL
has_copies($relay, $source, 'one of two equal rows is changed, and 1.0 is not taken for 1.00', 'twins');
my $noise = query($source, 'SELECT noise(3)');
is_deeply(
	[ map { s/$noise/noise/gr } list_changes('rk.public.twins') ],
	[
		'null u {"body":null,"n":"1.00"} {"body":null,"n":"4"}',
		'null d {"body":null,"n":"2"} null',
		'null u {"body":"noise","n":"3"} {"body":"noise","n":"5"}'
	],
	'... and the records have no key, and all values');

reads_few(
	200,
	'new columns and attributes need no new index',
	q(ALTER TABLE k_plain ADD extra text DEFAULT 'x'; ALTER TABLE k_plain RENAME n TO m),
	'ALTER TYPE pair ADD ATTRIBUTE c int',
	'UPDATE k_plain SET m = 2 WHERE id > 1800');
reads_few(
	2000,
	'the index is built once after columns are dropped',
	'ALTER TABLE k_plain DROP note',
	'ALTER TABLE k_plain DROP extra',
	'UPDATE k_plain SET m = 3 WHERE id > 1800');
query($source, 'ALTER TABLE k_plain ALTER m TYPE json USING to_json(m); ALTER TABLE k_parts ALTER n TYPE money');
has_copies($relay, $source, 'a column can get a type that has no hash');
reads_few(
	4200, '... and the index comes back',
	q(UPDATE k_plain SET m = '4' WHERE id > 1800),
	'DELETE FROM k_parts WHERE id > 1800');

query($source, 'ALTER TABLE k_late ADD id serial');
catch_up($relay);
reads_few(15000, 'the index gets a later column that tells the rows apart', 'DELETE FROM k_late WHERE id > 1800');

query($source, 'ALTER TABLE k_late ADD PRIMARY KEY (id); ALTER TABLE k_json REPLICA IDENTITY NOTHING');
catch_up($relay);
is(count_hashes('k_late') + count_hashes('k_json'), 0, 'a copy that needs no such index loses it');

query($relay, 'DELETE FROM twins');
query($source, 'UPDATE twins SET n = n + 10');
has_copies($relay, $source, 'a copy that lacks the rows is mended', 'twins');
is(scalar(grep { /^null u .*"n":"1\d[.0]*"\}$/ } list_changes('rk.public.twins')), 4, '... and each change is sent');

# A unique index can be the replica identity, and so the key, only if its columns are NOT NULL.
query($source, $_)
  foreach 'CREATE TABLE couples (a int NOT NULL UNIQUE); INSERT INTO couples VALUES (1)', 'DELETE FROM couples';
catch_up($relay);
is(join(' ', grep { / d / } list_changes('rk.public.couples')), '{"a":1} d {"a":1} null',
	'a new table gets such an index as its identity');
is(query($relay, q(SELECT kind FROM kafka.warnings WHERE "table" = 'couples'::regclass)), '', 'it keeps no warning');

query($relay, q(CALL kafka.alter_relay('rk', options => '{"set_replica_identity": false}')));
foreach my $case ([ 'pairs', 'NOT NULL', ('{"a":1,"b":1}') x 2 ], [ 'links', 'NULL', 'null' ])
{
	my ($table, $nullness, $key, @tombstone) = @$case;

	query($source, "CREATE TABLE $table (a int NOT NULL, b int $nullness, UNIQUE (a, b));
		INSERT INTO $table VALUES (1, 1)");
	my $hint = wait_until { query($relay, qq(SELECT hint FROM kafka.warnings WHERE "table"::text = '$table'
		AND kind = 'not_sent')) } 'the warning of a new table without a key';
	query($source, $hint =~ /(ALTER TABLE .*) at the source/ ? $1 : die "no statement for the source in: $hint");
	query($source, "DELETE FROM $table");
	catch_up($relay);
	is_deeply([ list_changes("rk.public.$table") ], [ qq($key d {"a":1,"b":1} null), @tombstone ],
		"the hint of $table loses no delete");
}
my $warnings = q(SELECT hint FROM kafka.warnings WHERE "table"::text = 'links' AND kind = );
query($relay, q(SELECT kafka.set_table('rk', 'links', '{"key": ["a", "b"]}')));
follow_warning_hint($relay, 'links', 'key_not_unique', [qr/dismiss/]);
is(query($relay, "$warnings 'key_not_unique'"), '', 'the hint for a key creates no index on the copy');
like(try_sql($relay, q(SELECT kafka.add_table('rk', 'pay', '{"key": ["n"]}'))),
	qr/HINT: .* FULL at the source/, 'a wider replica identity is proposed for the source');

my $holder = open_session($relay);
$holder->('BEGIN; LOCK k_text');
query($source, 'UPDATE k_text SET n = 2 WHERE n = 1');
relay_becomes($relay, qr/^running\|its apply worker is busy with changes of table public\.k_text\|/,
	'the reason names the table that holds the stream up');
$holder->('COMMIT');
relay_becomes($relay, qr/^running\|(?!its apply worker)/, '... until that has passed');

done_testing();
