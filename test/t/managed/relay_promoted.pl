# A relay on three servers that Patroni manages fails over while clients write at its source. Its pipeline waits for
# standbys, so Kafka gets each change once and in the order that a slot of test_decoding tells: those of a stored table,
# of a table that isn't stored, and of an outbox that deletes its events.
use strict;
use warnings;

use IPC::Run ();
use ManagedSource;
use Patroni;
use PostgreSQL::Test::Utils qw(append_to_file);
use Test::More;
use TransactionalKafka;

plan skip_all => 'it needs Patroni: make patroni' if !$ENV{TK_PATRONI} || Patroni->missing;

my $source  = new_source('source');
my $cluster = Patroni->new({
		ttl                     => 20,
		loop_wait               => 1,
		retry_timeout           => 9,
		maximum_lag_on_failover => 2**30,
		ignore_slots            => [ { type => 'logical', plugin => 'pgoutput' } ],
		postgresql              => {
			use_pg_rewind => JSON::PP::true,
			parameters    => {
				shared_preload_libraries     => 'transactional_kafka',
				wal_level                    => 'logical',
				hot_standby_feedback         => 'on',
				max_worker_processes         => 20,
				wal_receiver_status_interval => '1s',
				wal_retrieve_retry_interval  => '1s'
			}
		}
	},
	qw(a b c));
my $relay  = $cluster->leader;
my $script = PostgreSQL::Test::Utils::tempdir() . '/load.sql';

append_to_file($script, <<'SQL');
\set account random(1, 20)
BEGIN;
UPDATE stored SET version = version + 1 WHERE id = :account;
INSERT INTO unstored DEFAULT VALUES RETURNING id \gset
UPDATE unstored SET version = 1 WHERE id = :id;
DELETE FROM unstored WHERE id = :id - 10;
INSERT INTO outbox VALUES (:id, 'promoted', 'key', ':id');
DELETE FROM outbox WHERE id = :id;
COMMIT;
SQL

sub await_safe_failover
{
	foreach my $node ($cluster->running)
	{
		my $problems;

		wait_until { ($problems = eval { query($node, 'SELECT problem FROM kafka.check_failover()') } // $@) eq '' }
		sub { 'a safe failover; server ' . $node->name . " says: $problems" };
	}
	return;
}

# Returns when the relay has applied new transactions of the load.
sub await_changes
{
	my $sum    = 'SELECT sum(version) FROM stored';
	my $before = query($source, $sum);

	wait_until { query($relay, $sum) > $before + 20 } 'new changes at the relay';
	return;
}

# The relay flushes changes that no standby gets, and has the occasion to confirm them to the source.
sub leave_standbys_behind
{
	freeze($_) foreach split /\n/, query($relay, 'SELECT pid FROM pg_stat_replication');
	await_changes();
	query($relay, 'CHECKPOINT');
	my $now = query($source, 'SELECT now()');
	wait_until { query($source, "SELECT count(*) FROM pg_stat_replication WHERE reply_time > '$now'") } 'its feedback';
	return;
}

sub compare_changes
{
	my $decoded = query($source, q(SELECT data FROM pg_logical_slot_peek_changes('oracle', NULL, NULL)));
	my %names   = (c => 'INSERT', u => 'UPDATE', d => 'DELETE', r => 'a repeated row');

	foreach my $table (qw(stored unstored))
	{
		my @expected = map { s/ \w+\[integer\]:/ /gr } $decoded =~ /^table public\.$table: (.*)/mg;
		my @sent =
		  map { join ' ', "$names{ $_->{op} }:", $_->{after} ? @{ $_->{after} }{qw(id version)} : $_->{before}{id} }
		  map { value($_) // () } consume("promoted.public.$table");

		is_deeply(\@sent, \@expected, "$table: each of " . @expected . ' changes is in Kafka once');
	}
	my @events = $decoded =~ /^table public\.outbox: INSERT: id\S+:(\d+)/mg;
	is_deeply([ map { $_->{payload} } consume('outbox.event.promoted') ], \@events, 'so are ' . @events . ' events');
	return;
}

sub fail_over_under_load
{
	my ($fault) = @_;
	my $old     = $relay;
	my $address = $source->connstr('postgres') . ' application_name=load';
	my $load    = IPC::Run::start([ qw(pgbench -n -c 2 -R 30 -T 3600 -f), $script, $address ], '>&', \my $output);

	await_safe_failover();
	await_changes();
	$fault->();
	wait_until { ($relay = $cluster->leader) != $old } 'another leader';
	$cluster->start($old) unless grep { $_ == $old } $cluster->running;
	await_changes();
	$load->kill_kill;
	wait_until { !query($source, q(SELECT count(*) FROM pg_stat_activity WHERE application_name = 'load')) }
	'the end of the load';

	catch_up($relay);
	compare_changes();
	is(query($relay, 'TABLE stored ORDER BY id'), query($source, 'TABLE stored ORDER BY id'), 'the copy is right');
	is(query($relay, 'SELECT "table", kind, reason FROM kafka.warnings'), '', 'no table has a warning');
	is(logged($relay, qr/compares all tables/), 0, 'the relay knows that it has missed nothing');
	return;
}

sub switch_over { return $cluster->call($relay, POST => 'switchover', { leader => $relay->name }); }
sub kill_leader { return $cluster->kill($relay); }

query($source, <<'SQL');
CREATE TABLE stored (id int PRIMARY KEY, version int DEFAULT 0);
CREATE TABLE unstored (id serial PRIMARY KEY, version int DEFAULT 0);
CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, payload jsonb);
INSERT INTO stored SELECT generate_series(1, 20);
SQL
create_server($relay);
create_relay($relay, 'promoted', $source, q(options => '{"store": "public.stored"}'));
create_pipeline($relay, 'promoted', options => { include => '.*', snapshot => 'none', standby_confirms => 1,
	topic_partitions => 1, tables => { outbox => { route => 'outbox' } } });
query($source, q(SELECT pg_create_logical_replication_slot('oracle', 'test_decoding')));

subtest 'a switchover', \&fail_over_under_load, \&switch_over;
subtest 'the leader is killed while it is ahead of its standbys', \&fail_over_under_load,
  sub { leave_standbys_behind(); kill_leader() };

query($relay, q(CALL kafka.alter_relay('promoted', options => '{"confirm": "kafka"}')));
subtest 'the leader is killed, and has confirmed what Kafka has', \&fail_over_under_load, \&kill_leader;

query($relay, q(CALL kafka.alter_relay('promoted', options => '{"confirm": "disk"}')));
$cluster->call($relay, PATCH => 'config', { synchronous_mode => JSON::PP::true }) or die 'no synchronous_mode';
wait_until { grep { $cluster->call($_, GET => 'synchronous') } $cluster->running } 'a synchronous standby';
subtest 'the leader is killed while it is ahead of a synchronous standby', \&fail_over_under_load, sub {
	query($relay, q(SELECT kafka.alter_pipeline('promoted', '{"standby_confirms": 0}')));
	catch_up($relay);
	leave_standbys_behind();
	kill_leader();
};

done_testing();
