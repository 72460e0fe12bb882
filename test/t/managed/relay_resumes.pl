# A copy by ranges loses no work, waits for no transaction that it needn't, and shows how far it is. With max_read_rate
# the test decides when a copy ends.
use strict;
use warnings;

use ManagedSource;
use Pace qw(set_read_rate);
use Test::More;
use TransactionalKafka;

my $source = new_source('source', "max_prepared_transactions = 1\n");
my $relay  = new_relay('relay', "transactional_kafka.max_read_rate = 4kB\n");
my $create = "CALL kafka.create_relay('ru', " . quote(address_of($source)) . store_argument()
  . ", exclude => '.*_later')";
my $rows   = 50000;

sub count_read_rows
{
	return query($relay, q(SELECT coalesce(max(rows_done), 0) FROM kafka.relay_progress WHERE "table"::text ~ 'large'));
}

# The count never goes back, or the copy would have begun anew.
sub goes_on
{
	my ($name, $event) = @_;
	my $before = count_read_rows();
	my $least  = $before;

	$event->();
	wait_until { my $now = count_read_rows(); $least = $now if $now < $least; $now > $before + 100 } "more rows $name";
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is($least, $before, "the copy goes on $name");
}

query($source, <<"SQL");
CREATE TABLE large (id int PRIMARY KEY, v text);
INSERT INTO large SELECT g, md5(g::text) FROM generate_series(1, $rows) g;
CREATE TABLE pay (id int PRIMARY KEY);
CREATE TABLE open_later (id int PRIMARY KEY);
ANALYZE large;
SQL

# On Aurora this position may be unrelated to those of the stream.
query($source, q(CREATE OR REPLACE FUNCTION pg_catalog.pg_current_wal_insert_lsn() RETURNS pg_lsn
	LANGUAGE sql RETURN '100/0'::pg_lsn;
	CREATE FUNCTION pg_catalog.aurora_version() RETURNS text LANGUAGE sql RETURN '1'));

my $call = background_sql($relay, $create);
wait_until { count_read_rows() > 0 } 'the first range';
query($relay, q(SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query = 'CALL kafka.create_relay()'));
$call->{run}->finish;
is(list_leftovers($source), '', 'a call that is cancelled amid its copy leaves nothing at the source');

$call = background_sql($relay, $create);
wait_until { count_read_rows() > 0 } 'the first range';
is(query($relay, q(SELECT phase, rows_total, rows_per_second > 0,
		round(remaining_seconds * rows_per_second) + rows_done FROM kafka.relay_progress
			WHERE "table" = 'large'::regclass)),
	"copying|$rows|t|$rows", 'the view has the phase, the rows, the rate and the remaining time');
wait_until { logged($relay, qr/Table public.large: copying, \d+ of about $rows rows, \d+ rows a second/) } 'the log';

query($source, 'INSERT INTO pay VALUES (1); UPDATE large SET v = NULL WHERE id IN (1, 40000)');
ok((wait_until { query($relay, 'SELECT count(*) FROM pay') eq '1' } 'the payment'), 'the stream goes on meanwhile');

goes_on('after CREATE INDEX CONCURRENTLY', sub { query($source, 'CREATE INDEX CONCURRENTLY ON large (v)') });
goes_on('after REINDEX CONCURRENTLY',      sub { query($source, 'REINDEX TABLE CONCURRENTLY large') });
goes_on('after migrations', sub { query($source, 'ALTER TABLE large ADD w int DEFAULT 7;
	ALTER TABLE large RENAME id TO number; ALTER TABLE large ALTER v TYPE varchar') });
goes_on('after a cut connection', sub { query($source, q(SELECT pg_terminate_backend(pid) FROM pg_stat_activity
	WHERE application_name ~ 'kafka.relay')) });
goes_on('after a crash of the source', sub { crash($source); $source->start });
ok($call->{run}->pumpable, '... and the call still waits');
goes_on('after a restart of the relay', sub { $relay->restart });
$call->{run}->finish;
like($call->{errors}, qr/Repeat the call to wait for it, or CALL kafka.drop_relay\('ru'\)/,
	'... whose error says that the relay stays');
goes_on('after a crash amid a range', sub {
	set_failpoint($relay, 'relay-range-fetched:wait');
	wait_until { logged($relay, qr/fail-point "relay-range-fetched" waits/) } 'the range';
	crash($relay);
	clear_failpoint($relay);
	$relay->start;
});

# A meeting would wait for this transaction.
my $open = open_session($source);
$open->('BEGIN; UPDATE large SET w = 8 WHERE number = 45000');
set_read_rate($relay, 0);
like(try_sql($relay, $create), qr/^\S*\s*NOTICE: .*exists from an interrupted call/, 'the same call waits for the end');
like(try_sql($relay, $create), qr/already has the relay/, '... but only once');
my ($written) = PostgreSQL::Test::Utils::slurp_file($relay->logfile) =~ /has copied table public.large.*rows: (\d+)/;
cmp_ok($written, '<', $rows * 1.01, 'all that has repeated only a few rows');
$open->('COMMIT');
has_copies($relay, $source, 'an open transaction has held nothing up', 'large|pay');

# The stream brings the rows that come after the present tenant's last one, and after the last tenant.
my $tenants_read = q(SELECT coalesce(max(rows_done), 0) FROM kafka.relay_progress WHERE "table"::text ~ 'tenants');
set_read_rate($relay, '1kB');
query($source, 'BEGIN; CREATE TABLE tenants AS SELECT 1 + g / 5000 AS tenant, g AS id FROM generate_series(1, 5000) g;
	ALTER TABLE tenants ADD PRIMARY KEY (tenant, id); COMMIT');
wait_until { query($relay, $tenants_read) > 1 } 'the second range';
query($source, 'INSERT INTO tenants SELECT 1 + 2 * (g % 2), g FROM generate_series(6001, 8000) g');
set_read_rate($relay, 0);
has_copies($relay, $source, 'a table grows during its copy', 'tenants');
is(logged($relay, qr/has copied table public.tenants.*rows: 5000$/m), 1, '... which reads only the older rows');

# The stream lacks what a transaction has written before its table was published.
$open->(q(BEGIN; INSERT INTO open_later VALUES (1); PREPARE TRANSACTION 'early'));
query($relay, q(CALL kafka.alter_relay('ru', exclude => '')));
relay_becomes($relay, qr/^copying\|it waits for the prepared transaction 'early'/,
	'a new table waits for its earlier writers');
query($source, q(COMMIT PREPARED 'early'));
has_copies($relay, $source, '... whose rows it gets');

# The stream has a commit that no query sees, because it waits for a standby.
query($source, q(ALTER SYSTEM SET synchronous_standby_names = 'absent'));
$source->reload;
my $unseen = q(FROM pg_stat_activity WHERE wait_event = 'SyncRep');
my $writer;
wait_until {
	$writer = background_sql($source, 'UPDATE pay SET id = id + 1') unless $writer && $writer->{run}->pumpable;
	query($source, "SELECT count(*) $unseen") eq '1';
} 'a commit that waits';
my $id = query($source, 'SELECT id + 1 FROM pay');
wait_until { query($relay, 'SELECT id FROM pay') eq $id } 'the stream';
foreach my $known (0, 2)
{
	my $due = q(SELECT retry_at FROM kafka.relay_table WHERE "table" = 'pay'::regclass);

	query($relay, "SELECT kafka.relay_doubt('{pay}', 'a test says so', $known)");
	wait_until { query($relay, $due) } 'a read that gives up';
	is(query($relay, q(SELECT id, difference FROM pay, kafka.relay_table WHERE "table" = 'pay'::regclass)),
		"$id|$known",
		'a read that lacks an applied commit ' . ($known ? 'is not stored' : 'proves no difference'));
}
query($source, 'ALTER SYSTEM RESET synchronous_standby_names');
$source->reload;
$writer->{run}->finish;
has_copies($relay, $source, '... and is repeated when the commit is visible');

set_read_rate($relay, 1);
create_pipeline($relay, 'ru', options => { include => 'public.large' }, settle => 0);
wait_until { query($relay, 'SELECT waits_for FROM kafka.stat_progress_snapshots') eq 'max_read_rate' } 'the snapshot';
cmp_ok(query($relay, 'SELECT blocks_done FROM kafka.stat_progress_snapshots'), '<=', 1,
	'the setting also slows a snapshot');
set_read_rate($relay, 0);
catch_up($relay);
is(scalar consume('ru.public.large'), $rows, '... until a reload ends that');

done_testing();
