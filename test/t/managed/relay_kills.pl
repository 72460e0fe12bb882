# Clients write at the source, and migrate a table, while either server is killed and their connections are cut. Each
# transaction reaches Kafka once and in the order of the commits, which a slot of test_decoding tells. Comparisons
# beside the writes find no difference. TK_RELAY_KILLS is the number of faults.
use strict;
use warnings;

use IPC::Run ();
use ManagedSource;
use Pace qw(stop_writers);
use PostgreSQL::Test::Utils;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('relay');
my $script = PostgreSQL::Test::Utils::tempdir() . '/load.sql';
my $load;

append_to_file($script, <<'SQL');
\set a random(1, 50)
\set b random(51, 100)
BEGIN;
UPDATE accounts SET balance = balance - 1 WHERE id = :a;
UPDATE accounts SET balance = balance + 1 WHERE id = :b;
INSERT INTO ledger (account) VALUES (:a);
COMMIT;
SQL

sub start_load
{
	$load = IPC::Run::start([ qw(pgbench -n -c 4 -T 3600 -R), by_tier(40, 100), '-f', $script,
		$source->connstr('postgres') ], '>&', \my $output);
	return;
}

sub await_progress
{
	my $newest = 'SELECT coalesce(max(id), 0) FROM ledger';
	my $before = query($source, $newest);

	wait_until { query($source, $newest) > $before + 10 } 'new rows';
	my $position = query($source, 'SELECT pg_current_wal_lsn()');
	wait_until { query($relay, "SELECT count(*) FROM pg_replication_origin_status WHERE remote_lsn > '$position'") }
	'new rows at the relay';
	return;
}

my @faults = (
	sub { crash($relay); $relay->start },
	sub { crash($source); $load->finish; $source->start; start_load() },
	sub { query($source, q(SELECT pg_terminate_backend(pid) FROM pg_stat_activity
		WHERE application_name ~ '^(transactional_)?kafka.relay')) },
	sub { query($relay, q(SELECT pg_terminate_backend(pid) FROM pg_stat_activity
		WHERE backend_type = 'transactional_kafka relay')) });

query($source, <<'SQL');
CREATE TABLE accounts (id int PRIMARY KEY, balance int);
CREATE TABLE heap AS SELECT 1 AS v;
CREATE TABLE ledger (id bigserial PRIMARY KEY, account int);
INSERT INTO accounts SELECT g, 0 FROM generate_series(1, 100) g;
SQL
create_storing_relay($relay, 'rk', $source);
create_pipeline($relay, 'rk', options => { include => '.*', exclude => 'public.heap', auto_repair => 'rows',
	topic_partitions => 1 });
query($source, q(SELECT pg_create_logical_replication_slot('oracle', 'test_decoding')));
start_load();

foreach my $round (1 .. $ENV{TK_RELAY_KILLS} || by_tier(4, 40))
{
	await_progress();

	# Each command has the table compared, and the second one has it copied again.
	query($source, "ALTER TABLE ledger ALTER account TYPE " . ($round % 2 ? 'bigint' : 'int'));
	query($source, 'ALTER TABLE accounts ALTER balance TYPE int USING -balance');
	catch_up($relay) if $round % 3 == 0;
	$faults[ $round % @faults ]->();
}
my $unreached = stores_rows() ? qr/supply|catalog|release/ : qr/range|rows|compared|catalog|release/;
my @points = grep { /^relay-(?!$unreached)/ } split /\n/, query($relay, 'SELECT kafka.failpoints()');
cmp_ok(scalar @points, '>=', 3, 'the library has the fail-points of a relay');
foreach my $point (@points)
{
	catch_up($relay);
	set_failpoint($relay, "$point:wait");
	query($source, 'ALTER TABLE accounts ALTER balance TYPE int USING -balance');
	query($source, 'ALTER TABLE heap ALTER v TYPE int USING -v');
	migrate_unreported($source, 'ALTER TABLE accounts ADD gone int; UPDATE accounts SET gone = 1 WHERE id = 1;
		ALTER TABLE accounts DROP gone; UPDATE accounts SET id = id WHERE id = 1') if $point =~ /relation|change-passed/;
	query($relay, q(SELECT kafka.resync('rk', 'accounts'))) if $point =~ /supply/;
	wait_until { logged($relay, qr/fail-point "$point" waits/) } "the relay to reach $point";
	crash($relay);
	clear_failpoint($relay);
	$relay->start;
}
await_progress();
query($relay, q(CALL kafka.verify('rk', 'ledger'))) foreach 1 .. by_tier(2, 20);
stop_writers($source, $load);

has_copies($relay, $source, 'the copies equal their tables');
is(logged($relay, qr/relay "rk" has copied table public.ledger/), stores_rows() ? 1 : 0,
	'... and no comparison has found a false difference');
my $decoded = query($source, q(SELECT data FROM pg_logical_slot_get_changes('oracle', NULL, NULL)));
is_deeply(
	[ map { @{ $_->{after} }{qw(id balance)} } grep { $_->{op} ne 'r' }
		map { value($_) } consume('rk.public.accounts') ],
	[ $decoded =~ /^table public.accounts: UPDATE: id\S+:(\d+) balance\S+:(\S+)/mg ],
	'the table that was rewritten again and again has sent each change');
is_deeply(
	[ map { "$_->{op} $_->{after}{id}" } map { value($_) } consume('rk.public.ledger') ],
	[
		map { /^table public.ledger: INSERT: id\[bigint\]:(\d+)/ ? "c $1" : () } split /\n/,
		$decoded
	],
	'each transaction has arrived once, in the order of the commits');
wait_until { query($relay, 'SELECT count(*) FROM kafka.warnings') eq '0' }
sub { 'the repair of ' . query($relay, 'TABLE kafka.warning') };
catch_up($relay);
is_deeply(
	fold_topic('rk.public.accounts'),
	[ sort split /\n/, query($source, q(SELECT format('{"balance":%s,"id":%s}', balance, id) FROM accounts)) ],
	'the topic of the table that was copied again has its rows');

done_testing();
