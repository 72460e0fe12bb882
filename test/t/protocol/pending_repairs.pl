# Watermarks say unfinished_snapshots while the option auto_repair owes a repair, and only then.
#
# The balances in the table always add up to 0. A migration multiplies them, and a transfer then sends two of three rows
# with their new values. So a consumer's sum is wrong until it has the repair.
use strict;
use warnings;

use AutoRepair;
use List::Util qw(first sum0);
use Test::More;
use TransactionalKafka;
use Watermarks;

my $node     = new_node('main');
my $topic    = 'owing.public.accounts';
my $migrate  = 'ALTER TABLE accounts ALTER balance TYPE bigint USING balance * 10';
my $transfer = 'UPDATE accounts SET balance = balance + CASE id WHEN 1 THEN -1 ELSE 1 END WHERE id < 3';

sub await_finished
{
	return await_watermark($node, 'owing', sub { !$_[0]{unfinished_snapshots} });
}

sub is_flagged { return await_watermark($node, 'owing')->{unfinished_snapshots}; }

sub read_after
{
	my ($earlier) = @_;

	return grep { $_->{lsn} > $earlier->{lsn} } read_watermarks('owing');
}

sub add_balances
{
	my ($watermark, @records) = @_;
	my $end = $watermark->{offsets}{$topic}{0};
	my %rows = map { ($_->{key} => value($_)) } grep { $_->{offset} < $end && defined $_->{key} } @records;

	return sum0(map { $_->{after}{balance} } grep { $_ && $_->{after} } values %rows);
}

# Runs the steps, which must lead to a watermark with a wrong sum. Each such watermark must have the flag.
sub flags_wrong_sums
{
	my ($name, $steps) = @_;
	my $before = await_finished();

	$steps->();
	await_finished();
	my @watermarks = read_after($before);
	my @records    = consume($topic);
	my @wrong      = grep { add_balances($_, @records) != 0 } @watermarks;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	ok(scalar @wrong, "$name: a consumer has a wrong sum for a while");
	return is_deeply([ grep { !$_->{unfinished_snapshots} } @wrong ], [], '... but only at flagged watermarks');
}

# Keeps auto_repair from taking up the warnings, until the session ends.
sub lock_warnings
{
	my $session = $node->background_psql('postgres');

	$session->query_safe('BEGIN; SELECT FROM kafka.warning FOR UPDATE');
	return $session;
}

create_server($node);
query($node, <<'SQL');
CREATE TABLE accounts (id int PRIMARY KEY, balance bigint);
INSERT INTO accounts VALUES (1, 5), (2, -2), (3, -3);
CREATE TABLE notes (id int PRIMARY KEY, body text);
CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY LIST (id);
SQL
my @partitions = 1 .. by_tier(3, 100);
query($node, "CREATE TABLE part_$_ PARTITION OF parts FOR VALUES IN ($_); INSERT INTO parts VALUES ($_)")
  foreach @partitions;
create_pipeline($node, 'owing', tables => [qw(accounts notes parts)],
	options => { watermark_interval => '100ms', topic_partitions => 1,
		undeliverable => 'dead_letter' });

flags_wrong_sums('a migration', sub { query($node, "$migrate; $transfer") });
is(query($node, 'SELECT count(*) FROM kafka.warnings'), 0, 'the flag goes with the warning');

flags_wrong_sums('a repair that has to be repeated', sub {
	# The pause keeps the repair from beginning before the lock.
	query($node, q(CALL kafka.pause('owing')));
	query($node, $migrate);
	my $locker = lock_warnings();

	query($node, q(CALL kafka.resume('owing')));
	query($node, "$transfer; CALL kafka.pause('owing')");
	query($node, q(CALL kafka.resume('owing')));
	ok(is_flagged(), 'the flag outlasts a restart');
	$locker->query_safe('LOCK accounts');
	ok(is_flagged(), 'watermarks go on while the table is locked');
	$locker->quit;
});

subtest 'a warning that the worker finds' => sub {
	my $before = await_finished();

	query($node, q(INSERT INTO notes VALUES (1, repeat('x', 9000000))));
	await_finished();
	my $first = first { $_->{offsets}{'owing.dead_letter'}{0} } read_after($before);

	ok($first->{unfinished_snapshots}, 'the first watermark with the dead letter has the flag');
	is(query($node, 'SELECT kind, failures, retry_at FROM kafka.warning'), 'rows_missing|2|',
		'the flag goes when auto_repair has given up');
};

subtest 'warnings that auto_repair leaves alone' => sub {
	my $before = await_finished();

	foreach my $number (@partitions)
	{
		query($node, "DROP TABLE part_$number");
		await_watermark($node, 'owing');
	}
	becomes($node, q(SELECT auto_repair FROM kafka.warnings WHERE kind = 'partition_removed'),
		qr/stale keys stay/, 'the topic keeps the keys of a dropped partition');
	await_finished();
	is_deeply([ grep { $_->{unfinished_snapshots} } read_after($before) ], [], '... and no watermark has the flag');
};

# With remote_apply the commit waits for a standby that has its WAL, so the worker sends what no session sees yet.
my $standby = new_standby($node, 'standby', 'owing');

query($node, q(ALTER SYSTEM SET synchronous_standby_names = '*'));
$node->reload;
becomes($node, 'SELECT sync_state FROM pg_stat_replication', 'sync', 'a standby is synchronous');
flags_wrong_sums('a migration that is not visible yet', sub {
	query($standby, 'SELECT pg_wal_replay_pause()');
	becomes($standby, 'SELECT pg_get_wal_replay_pause_state()', 'paused', 'the standby applies nothing');
	my $migration = background_sql($node, "SET synchronous_commit = remote_apply; $migrate; $transfer");

	await_watermark($node, 'owing', sub { add_balances($_[0], consume($topic)) != 0 });
	query($standby, 'SELECT pg_wal_replay_resume()');
	$migration->{run}->finish;
});

foreach my $deletes (0, 1)
{
	query($node, <<'SQL');
CREATE TABLE part_0 PARTITION OF parts FOR VALUES IN (0);
INSERT INTO parts VALUES (0);
SQL
	query($node, q(SELECT kafka.set_table('owing', 'parts', '{"auto_delete": ["partition_removed"]}'))) if $deletes;
	await_finished();
	query($standby, 'SELECT pg_wal_replay_pause()');
	becomes($standby, 'SELECT pg_get_wal_replay_pause_state()', 'paused', 'the standby applies nothing');
	my $drop = background_sql($node, 'SET synchronous_commit = remote_apply; DROP TABLE part_0');

	becomes($node, q(SELECT wait_event FROM pg_stat_activity WHERE query ~ 'DROP TABLE part_[0]'), 'SyncRep',
		'a dropped partition is not visible yet');
	is(is_flagged() ? 1 : 0, $deletes, '... and has the flag only if auto_repair will delete its keys');
	query($standby, 'SELECT pg_wal_replay_resume()');
	$drop->{run}->finish;
}

flags_wrong_sums('a worker that lags', sub {
	set_failpoint($node, 'transaction-decoded:wait');
	query($node, "BEGIN; $migrate; $transfer; COMMIT");
	wait_until { logged($node, qr/fail-point "transaction-decoded" waits/) } 'the worker';
	my $held = query($node, 'SELECT now()');

	query($node, 'BEGIN; DELETE FROM accounts; DROP TABLE accounts; COMMIT');
	is(query($node, q(SELECT count(*) FROM kafka.warnings WHERE kind = 'rewritten')), 0,
		'the warning is withdrawn before the worker has sent the migration');

	# A watermark comes between the two transactions only if watermark_interval has passed while the worker waits.
	wait_until { query($node, "SELECT now() > '$held'::timestamptz + interval '100ms'") eq 't' } 'a watermark to be due';
	set_failpoint($node, '');
});

done_testing();
