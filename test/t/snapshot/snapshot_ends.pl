# kafka.wait_for_snapshots(), and the records of the option snapshot_metadata. No test here waits in another way before
# it reads a topic.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $node = new_node('main');
create_server($node);

sub waited
{
	my ($pipeline, $table, $timeout) = @_;

	return query($node, sprintf 'SELECT kafka.wait_for_snapshots(%s, %s, %s)',
		quote($pipeline), defined $table ? quote($table) : 'NULL', quote($timeout // '300s'));
}

sub count { my ($topic) = @_; return scalar(my @records = consume($topic)); }

my %seen;

# Returns the ends that were told since the last call.
sub new_ends
{
	my ($pipeline) = @_;
	my @ends = map { value($_) } consume("$pipeline.snapshot");

	my @new = @ends[ ($seen{$pipeline} // 0) .. $#ends ];
	$seen{$pipeline} = @ends;
	return [ sort map {"$_->{table} $_->{status}"} @new ];
}

# Asks for a snapshot that begins, but can't read the locked table.
sub resync_locked
{
	my ($table, $locked) = @_;

	query($node, "CALL kafka.pause('held'); SELECT kafka.resync('held', '$table')");
	query($node, "BEGIN; LOCK $locked; PREPARE TRANSACTION 'locker'; CALL kafka.resume('held')");
	return wait_until { query($node, 'SELECT waits_for FROM kafka.stat_progress_snapshots') =~ /lock/ }
		'the snapshot to begin';
}

sub unlock { return query($node, q(COMMIT PREPARED 'locker')); }

query($node, <<'SQL');
CREATE TABLE filled (id int PRIMARY KEY);
CREATE TABLE empty (id int PRIMARY KEY);
CREATE TABLE later (id int PRIMARY KEY);
CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE part_1 PARTITION OF parts FOR VALUES FROM (0) TO (100);
CREATE TABLE part_2 PARTITION OF parts FOR VALUES FROM (100) TO (200);
INSERT INTO filled SELECT generate_series(1, 2000);
INSERT INTO later SELECT generate_series(1, 10);
INSERT INTO parts SELECT generate_series(0, 199);
CREATE PUBLICATION p FOR TABLE filled, empty, parts WITH (publish_via_partition_root);
CREATE ROLE stranger;
SQL

subtest 'the first snapshot' => sub {
	create_pipeline($node, 'ends', settle => 0, publication => 'p', options => { snapshot_metadata => 'true' });
	is(waited('ends'), 't', 'the wait ends');
	is_deeply([ map { count("ends.public.$_") } qw(filled parts) ], [ 2000, 200 ], 'consumers see all rows');
	is_deeply(new_ends('ends'), [ map {"$_ COMPLETED"} qw(empty filled parts) ],
		'each table has one end, also the empty one');

	my ($record) = grep { $_->{key} =~ /parts/ } consume('ends.snapshot');
	is($record->{key}, '{"source":"ends","schema":"public","table":"parts"}', 'the key');
	is($record->{payload},
		'{"source":"ends","schema":"public","table":"parts","topic":"ends.public.parts","status":"COMPLETED"}',
		'the value');
};

subtest 'tables that have just joined' => sub {
	query($node, 'ALTER PUBLICATION p ADD TABLE later');
	is(waited('ends', 'later'), 't', 'by ALTER PUBLICATION');
	is(count('ends.public.later'), 10, 'consumers see its rows');
	is_deeply(new_ends('ends'), ['later COMPLETED'], '… and its end');

	query($node, 'BEGIN; CREATE TABLE born (id int PRIMARY KEY); ALTER PUBLICATION p ADD TABLE born; COMMIT');
	is(waited('ends', 'born'), 't', 'a table that never had rows');
	is_deeply(new_ends('ends'), ['born COMPLETED'], '… has an end, too');

	query($node, 'CREATE TABLE part_3 AS SELECT 200 AS id; ALTER TABLE part_3 ADD PRIMARY KEY (id)');
	query($node, 'ALTER TABLE parts ATTACH PARTITION part_3 FOR VALUES FROM (200) TO (300)');
	is(waited('ends', 'parts'), 't', 'by ATTACH PARTITION');
	is(count('ends.public.parts'), 201, 'consumers see its row');
	is_deeply(new_ends('ends'), ['parts COMPLETED'], '… and another end of its table');
};

# With a user's publication, resync() would wait for the transaction that holds the lock.
create_pipeline($node, 'held', settle => 0, tables => [qw(parts later)], options => { snapshot_metadata => 'true' });
is(waited('held'), 't', 'the wait ends');
is_deeply(new_ends('held'), [ 'later COMPLETED', 'parts COMPLETED' ], 'a pipeline with a list of tables');

subtest 'a snapshot that is held up' => sub {
	resync_locked('parts', 'part_3');
	is(waited('held', 'part_2'), 't', 'the wait for one partition ends');
	is(waited('held', $_, '200ms'), 'f', 'that for ' . ($_ // 'all tables') . ' does not') foreach 'parts', undef;
	is(query($node, q(SELECT kafka.wait_for(NULL, 'held', '300s'))), 't', 'wait_for() does not wait for snapshots');
	is_deeply(new_ends('held'), [], 'no end is told before that of the last partition');

	my $waiter = background_sql($node, q(BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT kafka.wait_for_snapshots('held')));
	wait_until { query($node, q(SELECT count(*)
		FROM pg_stat_activity WHERE query ^@ 'BEGIN ISO' AND wait_event_type = 'Extension')) }
	'the session to wait';
	unlock();
	$waiter->{run}->finish;
	is($waiter->{output}, "t\n", 'a transaction with an older snapshot notices the end');
	is(count('held.public.parts'), 402, 'consumers see the rows again');
	is_deeply(new_ends('held'), ['parts COMPLETED'], '… and one end');
};

subtest 'a cancelled snapshot' => sub {
	resync_locked('later', 'later');
	query($node, q(SELECT kafka.cancel_snapshot('held', 'later')));
	unlock();
	is(waited('held'), 't', 'nothing is left to wait for');
	is_deeply(new_ends('held'), ['later CANCELLED'], 'consumers learn that rows are missing');
};

query($node, q(CALL kafka.drop_pipeline('held', force => true)));

subtest 'an end is told once, wherever the worker fails' => sub {
	foreach my $step (qw(snapshot-finished after-prepare-commit after-kafka-commit))
	{
		query($node, q(CALL kafka.pause('ends'); SELECT kafka.resync('ends', 'empty')));
		set_failpoint($node, "$step:exit");
		my $offset = -s $node->logfile;
		$node->psql('postgres', q(CALL kafka.resume('ends')));
		wait_until { logged($node, qr/fail-point "$step" ends/, $offset) } "the failure at $step";
		set_failpoint($node, '');
		is(waited('ends'), 't', "after $step the wait ends");
		is_deeply(new_ends('ends'), ['empty COMPLETED'], '… with one end');
	}
};

subtest 'without the option' => sub {
	create_pipeline($node, 'no_ends', settle => 0, tables => ['filled']);
	query($node, q(SELECT kafka.add_table('no_ends', 'later')));
	is(waited('no_ends'), 't', 'the wait ends');
	is_deeply([ map { count("no_ends.$_") } qw(public.filled public.later snapshot) ], [ 2000, 10, 0 ],
		'rows, and no ends');

	create_pipeline($node, 'no_rows', settle => 0, tables => ['filled'], options => { snapshot => 'none' });
	is(waited('no_rows'), 't', 'a pipeline without snapshots has nothing to wait for');
};

subtest 'bad calls' => sub {
	my $call = 'SELECT kafka.wait_for_snapshots';

	fails_with($node, "$call(NULL)", qr/pipeline must not be null/, 'no pipeline');
	fails_with($node, "$call('absent')", qr/pipeline "absent" does not exist/, 'an unknown pipeline');
	fails_with($node, "$call('no_ends', 'empty')",
		qr/table public.empty is not part of pipeline/, 'a table that is not sent');
	fails_with($node, "SET ROLE stranger; $call('ends')",
		qr/permission denied to wait for the snapshots/, 'another role');
	fails_with($node, "BEGIN; SELECT kafka.resync('ends'); $call('ends')", qr/in a transaction that has written/,
		'a resync that is not committed');
	fails_with($node, "CALL kafka.pause('no_ends'); SELECT kafka.resync('no_ends'); $call('no_ends')",
		qr/is not running/,
		'a paused pipeline');
	fails_with($node, q(SELECT kafka.alter_pipeline('no_rows', '{"snapshot_metadata": true}');
		SELECT kafka.set_table('no_rows', 'filled', '{"topic": "no_rows.snapshot"}')), qr/the pipeline writes to it/,
		'a table with the topic of the ends');
};

query($node, q(CALL kafka.drop_pipeline('ends', force => true)));
is(query($node, 'SELECT count(*) FROM kafka.snapshot_end'), '0', 'drop_pipeline() leaves nothing');

done_testing();
