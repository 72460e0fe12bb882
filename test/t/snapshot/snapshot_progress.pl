# A snapshot advances whenever the stream does: beside open transactions of another database, while commits wait for a
# standby to apply them, and beside a standby that is far behind.
use strict;
use warnings;

use PlayedStandby;
use Session;
use Test::More;
use TransactionalKafka;

my $node = new_node('main', "wal_sender_timeout = 0\nsynchronous_commit = local\n");
create_server($node);

sub events
{
	my ($topic) = @_;
	my @values = map { value($_) } grep { defined $_->{payload} } consume($topic);

	return [ map { "$_->{op} " . join '=', @{ $_->{after} || $_->{before} }{ $_->{after} ? qw(id v) : 'id' } } @values ];
}

sub is_copying
{
	my ($pipeline) = @_;
	return query($node, "SELECT count(*) > 0 FROM kafka.stat_progress_snapshots WHERE pipeline = '$pipeline'") eq 't';
}

sub create_table
{
	my ($name) = @_;

	query($node, "CREATE TABLE $name (id int PRIMARY KEY, v int); INSERT INTO $name SELECT generate_series(1, 3), 1");
	return;
}

# Returns the end of a new record. The flushed WAL may end within a record.
sub mark { return query($node, q(SELECT pg_logical_emit_message(true, 'test', '') - '0/0')); }

subtest 'open transactions of another database' => sub {
	create_table('joining');
	query($node, $_) foreach 'CREATE PUBLICATION own', 'CREATE DATABASE other';
	create_pipeline($node, 'neighbour', publication => 'own');

	my $idle = Session->new($node, 'other');
	$idle->run($_) foreach 'BEGIN', 'SELECT pg_current_xact_id()';
	query($node, q(BEGIN; CREATE TABLE t (); PREPARE TRANSACTION 'elsewhere'), database => 'other');

	# The table waits for this writer, of which the stream sends nothing, and for nobody else.
	query($node, q(BEGIN; INSERT INTO joining VALUES (4, 1); PREPARE TRANSACTION 'here'));
	query($node, 'ALTER PUBLICATION own ADD TABLE joining');
	wait_until { is_copying('neighbour') } 'the table to join';
	query($node, q(COMMIT PREPARED 'here'));
	settle($node, 'neighbour');
	is_deeply(events('neighbour.public.joining'), [ map {"r $_=1"} 1 .. 4 ], 'the table is copied');

	$idle->finish;
	query($node, q(ROLLBACK PREPARED 'elsewhere'), database => 'other');
	query($node, q(CALL kafka.drop_pipeline('neighbour', force => true)));
};

my $standby = PlayedStandby->new($node);

subtest 'commits that wait for a standby to apply them' => sub {
	create_table('applied');
	create_pipeline($node, 'applying', tables => ['applied']);
	query($node, q(ALTER SYSTEM SET synchronous_standby_names = '*'));
	$node->reload;
	wait_until { $standby->confirm(mark()); query($node, 'SELECT sync_state FROM pg_stat_replication') eq 'sync' }
	'a synchronous standby';

	my $writer = background_sql($node, <<'SQL');
SET synchronous_commit = remote_apply;
UPDATE applied SET v = 2 WHERE id = 1; DELETE FROM applied WHERE id = 2; INSERT INTO applied VALUES (4, 1)
SQL
	wait_until { $standby->confirm(mark()); @{ events('applying.public.applied') } == 6 }
		'the stream to send the commit';
	query($node, q(SELECT kafka.resync('applying')));
	wait_until { $standby->confirm(mark()); !is_copying('applying') } 'the snapshot';
	wait_until { $standby->confirm(mark()); query($node, q(SELECT kafka.wait_for(NULL, 'applying', '100ms'))) eq 't'
		  || @{ events('applying.public.applied') } >= 9 } 'its rows';

	is(query($node, 'SELECT array_agg(id * 10 + v ORDER BY id) FROM applied'),
		'{11,21,31}', 'queries do not see the commit yet');
	is_deeply(
		events('applying.public.applied'),
		[ 'r 1=1', 'r 2=1', 'r 3=1', 'u 1=2', 'd 2', 'c 4=1', 'r 3=1', 'r 1=2', 'r 4=1' ],
		'the snapshot has the rows as the commit has left them');

	query($node, 'ALTER SYSTEM RESET synchronous_standby_names');
	$node->reload;
	$writer->{run}->finish;
	query($node, q(CALL kafka.drop_pipeline('applying', force => true)));
};

subtest 'a standby that is always five segments behind' => sub {
	create_table('lagging');
	create_pipeline($node, 'far', tables => ['lagging']);
	query($node, q(CALL kafka.pause('far'); SELECT kafka.alter_pipeline('far', '{"standby_confirms": 1}');
		CALL kafka.resume('far')));

	my @ends = (mark());
	my $step = sub {
		query($node, 'SELECT pg_switch_wal()');
		push @ends, mark();
		$standby->confirm($ends[ @ends > 6 ? -7 : 0 ]);
	};
	$step->() foreach 1 .. 6;
	query($node, q(UPDATE lagging SET v = 2 WHERE id = 1; SELECT kafka.resync('far')));
	wait_until { $step->(); @{ events('far.public.lagging') } >= 6 } 'the snapshot';
	is_deeply(
		[ sort @{ events('far.public.lagging') } ],
		[ 'r 1=1', 'r 2=1', 'r 2=1', 'r 3=1', 'r 3=1', 'u 1=2' ],
		'the snapshot has the rows that the stream does not send');
};

$standby->disconnect;
done_testing();
