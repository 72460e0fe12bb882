# What the reads of a relay that stores nothing cost its source: connections, and entries in pg_stat_statements. Also
# in which order wanted rows are read, and which tables with row-level security can be read.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source', "shared_preload_libraries = pg_stat_statements\nlog_connections = on\n");
my $relay  = new_relay('relay');

sub count_rows { return scalar grep { $_->{payload} !~ /unavailable/ } consume("sp.public.$_[0]"); }

sub count_entries
{
	return query($source,
		"SELECT count(*) FROM pg_stat_statements WHERE query ~ '$_[0]' AND userid = 'reader'::regrole");
}

sub set_rate
{
	query($relay, "ALTER SYSTEM SET transactional_kafka.max_read_rate = '$_[0]'");
	$relay->reload;
	return;
}

query($source, <<'SQL');
CREATE EXTENSION pg_stat_statements;
CREATE ROLE admin SUPERUSER LOGIN;
CREATE ROLE reader LOGIN REPLICATION BYPASSRLS;
CREATE ROLE free BYPASSRLS;
CREATE ROLE bound;
CREATE ROLE app;
CREATE TABLE users (email text PRIMARY KEY, n int, body text);
ALTER TABLE users ALTER body SET STORAGE EXTERNAL;
CREATE TABLE docs (LIKE users INCLUDING ALL);
INSERT INTO users SELECT g || '@example.org', 0, repeat('x', 3000) FROM generate_series(1, 10) g;
INSERT INTO docs SELECT g, 0, repeat('x', 3000) FROM generate_series(1, 3000) g;
SQL
query($source, 'ALTER TABLE users OWNER TO app');
query($source, join ';', map { "CREATE TABLE small_$_ (id int PRIMARY KEY); INSERT INTO small_$_ VALUES (1)" } 1 .. 150);
query($source, <<"SQL") foreach qw(free bound);
CREATE TABLE of_$_ (id int PRIMARY KEY);
INSERT INTO of_$_ VALUES (1), (2);
CREATE POLICY only_one ON of_$_ USING (id = 1);
ALTER TABLE of_$_ OWNER TO $_, ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
SQL
prepare_source($relay, $source, "'sp', 'reader'");
query($relay, "CALL kafka.create_relay('sp', " . quote(address_of($source) . ' user=reader')
	  . q[, options => '{"store": false}')]);
catch_up($relay);
cmp_ok(logged($source, qr/connection authorized: user=reader/), '<=', 10, 'many tables share their connections');

create_pipeline($relay, 'sp', tables => [qw(users docs of_free of_bound)],
	options => { snapshot => 'none', toast => 'fetch', topic_partitions => 1 });
query($relay, "SELECT kafka.resync('sp', '$_')") foreach qw(of_free of_bound);
catch_up($relay);
is(count_rows($_), 2, "$_ has ranges in spite of forced policies, because the relay's role bypasses these")
  foreach qw(of_free of_bound);

my $entries;
foreach my $user (1 .. 10)
{
	query($source, "UPDATE users SET n = 1 WHERE email = '$user\@example.org'");
	catch_up($relay);
	$entries //= count_entries('kafka_relay\.(request|keys)|^COPY');
}
is(count_rows('users'), 10, 'each row has come whole');
is(count_entries('kafka_relay\.(request|keys)|^COPY'), $entries,
	'a further read of a table makes no entry in pg_stat_statements');
query($source, 'ALTER ROLE reader NOBYPASSRLS');
query($relay, q(SELECT kafka.resync('sp', 'of_bound')));
wait_until { query($relay, 'SELECT count(*) FROM kafka.warnings') } 'the warning';
like(query($relay, 'SELECT reason FROM kafka.warnings'),
	qr/^\N*of_bound\N*has FORCE ROW LEVEL SECURITY, and role reader lacks BYPASSRLS$/,
	'a table whose policies bind the role has no ranges, and its warning names the obstacle');
query($source, 'ALTER ROLE reader BYPASSRLS');
is(count_entries('example'), 0, 'no entry has a key');

# At this rate the backfill would take three minutes.
set_rate('50kB');
query($source, 'UPDATE docs SET n = 1');
my $backlog = q(SELECT rows_total FROM kafka.relay_progress WHERE "table" = 'docs'::regclass AND phase = 'copying');
wait_until { query($relay, $backlog) } 'the backlog to show';
query($source, q(UPDATE users SET n = 2 WHERE email = '1@example.org'));
wait_until { count_rows('users') == 11 } 'the value of another table';
cmp_ok(query($relay, $backlog), '>=', 1000, 'a value of another table does not wait for a backfill');
set_rate(0);
catch_up($relay);
is(count_rows('docs'), 3000, 'each row of the backfill comes once');
is(query($relay, 'SELECT DISTINCT phase FROM kafka.relay_progress'), 'done', 'no backlog shows afterwards');

done_testing();
