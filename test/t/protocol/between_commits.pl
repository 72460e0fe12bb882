# Between PostgreSQL's commit and Kafka's: the outcome of a checkpoint if the worker dies there, and if somebody else
# interferes with its Kafka transaction meanwhile.
#
# Related cases are tested in other files:
#   each step, with an error, exit and SIGKILL: failpoints.pl
#   a crash between Kafka's commit and the row's update: failpoints.pl (after-kafka-commit: already_committed)
#   the broker dies during EndTxn: brokers/broker_restarts.pl; it hangs there: lost_requests.pl
#   a missing partition, records that are too large: pipelines/bad_input.pl, recovery.pl
#   two instances with one transactional id: recovery_copies.pl; with an undecided checkpoint: zombies.pl
#   somebody empties the progress topic: recovery.pl (emptied)
#   a single record and a checkpoint directly after it: positions.pl
#   consecutive failures, two transactions over transaction_timeout: policies.pl
#   a record of one partition fails during the flush: lost_requests.pl
#   the transaction or its id has expired before recovery: timeouts.pl
#   a promoted standby while the old primary still runs: zombies.pl
use strict;
use warnings;

use Kcat qw(kcat_start_writer);
use Test::More;
use KafkaRequest;
use Scenario qw(is_caught_up);
use TransactionalKafka;
use Workload;

my $node     = new_node('main');
my $workload = Workload->new($node, 'between',
	options => { checkpoint_interval => '20ms', retained_checkpoints => 10000 });
my $scenario = Scenario->new($workload);

# Writes records of another producer. The pipeline must not commit any of them.
create_topic('between.foreign');

sub is_unseen
{
	my ($what) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is_deeply([ consume('between.foreign') ], [], "$what: no consumer sees records of the other producer");
	return;
}

subtest 'die between prepare and COMMIT' => sub {
	my $held = $scenario->stand_at('before-prepare-commit');

	is($held->{checkpoint_id}, '', 'no row is there yet');
	my @open = @{ $held->{offsets} };
	crash($node);
	clear_failpoint($node);
	$node->start;
	$scenario->heals('die between prepare and COMMIT');
	my %checked = map { $_ => 1 } @{ $workload->{checked}->{ledger} };
	cmp_ok(scalar @open, '>', 0, 'the broker had records of it');
	is(scalar(grep { $checked{$_} } @open), 0, '... which were aborted, and produced again');
	is(query($node, q{SELECT count(*) FROM kafka.checkpoints WHERE outcome IS NOT NULL OR attempt > 1 OR state = 'aborted'}),
		0, '... no checkpoint was in doubt');
};

subtest 'die between COMMIT and Kafka\'s commit' => sub {
	my $held = $scenario->stand_at('after-prepare-commit');
	my $found = $scenario->describe($held);

	is($held->{state}, 'prepared', 'the row is prepared');
	is(join('|', @$held{qw(producer_id producer_epoch kafka_start_ms)}), join('|', @$found{qw(producer_id epoch start)}),
		'... and says which Kafka transaction it is');
	is($found->{state}, 'Ongoing', '... which is open');
	$scenario->replace_worker;
	$scenario->heals('die between COMMIT and Kafka\'s commit');
	$scenario->became($held, 'committed|1|redriven', 're-drive');
	$scenario->same_offsets($held, 're-drive');

	# what a process from before this start may still send
	my @of = ($workload->{broker}, @$held{qw(transactional_id producer_id producer_epoch)});
	is(end_transaction(@of, 1), 90, 'zombie worker: its commit is refused');
	is(end_transaction(@of, 0), 90, '... its abort too');
	is(add_partition(@of, 'between.foreign', 0), 47, '... it can begin no transaction');
	isnt(send_record(@of, 'between.foreign', 0, 'zombie'), 0, '... nor write anything');
	is_unseen('zombie worker');
};

subtest 'duplicate completion' => sub {
	my $held = $scenario->stand_at('after-prepare-commit');

	$scenario->replace_worker('after-redrive:wait');
	is(end_transaction($workload->{broker}, @$held{qw(transactional_id producer_id producer_epoch)}, 1), 0,
		'a second commit of the same transaction is none');
	is($scenario->newest->{state}, 'prepared', 'the start dies after the re-drive: the row is still prepared');
	$scenario->replace_worker;
	$scenario->heals('duplicate completion');
	$scenario->became($held, 'committed|1|already_committed', 'duplicate completion');
	$scenario->same_offsets($held, 'duplicate completion');
};

#
# Interference by others
#

# a transaction with the same producer id and epoch that isn't the checkpoint's
sub open_another
{
	my ($held) = @_;
	my @of = ($workload->{broker}, @$held{qw(transactional_id producer_id producer_epoch)});

	is(add_partition(@of, 'between.foreign', 0), 0, 'the next transaction of the same id is open');
	is(send_record(@of, 'between.foreign', 0, 'of the next one'), 0, '... with a record');
	return;
}

my %reasons = (
	fenced  => qr/^the transactional id is producer \d+, epoch \d+ now, and was .*: the transaction timed out or was fenced$/,
	ended   => qr/^the transaction has ended already: CompleteAbort$/,
	another => qr/^another transaction of the same producer is open: it began at \d+, the row's at \d+$/);

subtest 'foreign InitProducerId on a pending id, the worker lives' => sub {
	my $held = $scenario->stand_at('after-prepare-commit');
	my $pid = worker_pid($node, 'between');

	my ($error) = take_over($workload->{broker}, $held->{transactional_id});
	is($error, 0, 'somebody else takes the id over');
	$scenario->go_on;
	$scenario->heals('foreign InitProducerId, the worker lives');
	isnt(worker_pid($node, 'between'), $pid, 'its worker was fenced, and another one has started');
	$scenario->became($held, 'committed|2|replayed', 'foreign InitProducerId, the worker lives', $reasons{fenced});
	$scenario->other_offsets($held, 'foreign InitProducerId, the worker lives');
};

subtest 'foreign InitProducerId on a pending id, with a transaction of its own: librdkafka\'s, of another program' => sub {
	my $held = $scenario->stand_at('after-prepare-commit');
	my $input = '';
	my $foreign;

	$scenario->replace_worker('after-progress-read:wait');
	$foreign = kcat_start_writer($workload->{broker}, 'between.foreign', \$input, '-X', "transactional.id=$held->{transactional_id}");
	# kcat sends after it has read a few kB, and keeps its transaction open while more input may come
	$input = "of another program\n" x 20000;
	wait_until { $foreign->pump_nb; consume('between.foreign', isolation => 'read_uncommitted') > 0 } 'a foreign record';
	is($scenario->describe($held)->{state}, 'Ongoing', 'another program has a transaction open by our id');
	$scenario->go_on;
	$scenario->heals('foreign transaction on a pending id');
	$scenario->became($held, 'committed|2|replayed', 'foreign transaction on a pending id', $reasons{fenced});
	$scenario->other_offsets($held, 'foreign transaction on a pending id');

	# kcat would commit at the end of its input, unless it has noticed the problem and stopped reading, which causes an
	# exception here
	ok(!eval { $foreign->finish }, 'the other program is fenced: it can\'t commit');
	$foreign->kill_kill;
	is_unseen('foreign transaction on a pending id');
};

subtest 'transaction aborted by an admin, the worker lives' => sub {
	my $held = $scenario->stand_at('after-prepare-commit');

	is(end_transaction($workload->{broker}, @$held{qw(transactional_id producer_id producer_epoch)}, 0), 0, 'it is aborted');
	$scenario->go_on;
	$scenario->heals('aborted by an admin, the worker lives');
	$scenario->became($held, 'committed|2|replayed', 'aborted by an admin, the worker lives', $reasons{ended});
	$scenario->other_offsets($held, 'aborted by an admin, the worker lives');
};

subtest 'transaction aborted by an admin, with Kafka\'s own tool, between two workers' => sub {
	my $held = $scenario->stand_at('after-prepare-commit');

	$scenario->replace_worker('after-progress-read:wait');
	kafka_tool('TransactionsCommand', $workload->{broker}, 'forceTerminateTransaction',
		'--transactionalId', $held->{transactional_id});
	isnt($scenario->describe($held)->{state}, 'Ongoing', 'it is aborted');
	$scenario->go_on;
	$scenario->heals('aborted by an admin');
	$scenario->became($held, 'committed|2|replayed', 'aborted by an admin', $reasons{fenced});
	$scenario->other_offsets($held, 'aborted by an admin');
};

subtest 'FLINK-8132: crash after EndTxn(k), with k+1 already open on the same id' => sub {
	my $held = $scenario->stand_at('after-prepare-commit');
	my @of = ($workload->{broker}, @$held{qw(transactional_id producer_id producer_epoch)});

	# before the start reads the position in Kafka
	$scenario->replace_worker('recovery-start:wait');
	is(end_transaction(@of, 1), 0, 'k is committed');
	open_another($held);
	$scenario->go_on;
	$scenario->heals('FLINK-8132');
	$scenario->became($held, 'committed|1|already_committed', 'FLINK-8132');
	$scenario->same_offsets($held, 'FLINK-8132');
	is_unseen('FLINK-8132: k+1 is not committed by the re-drive');
};

subtest 'FLINK-8132, where k was aborted: another transaction with the same producer id and epoch is never touched' => sub {
	my $held = $scenario->stand_at('after-prepare-commit');
	my @of = ($workload->{broker}, @$held{qw(transactional_id producer_id producer_epoch)});

	$scenario->replace_worker('after-progress-read:wait');
	is(end_transaction(@of, 0), 0, 'k is aborted');
	open_another($held);
	my $found = $scenario->describe($held);
	is(join('|', @$found{qw(state producer_id epoch)}), join('|', 'Ongoing', @$held{qw(producer_id producer_epoch)}),
		'only its start tells the two apart');
	$scenario->go_on;
	$scenario->heals('FLINK-8132, aborted');
	$scenario->became($held, 'committed|2|replayed', 'FLINK-8132, aborted', $reasons{another});
	$scenario->other_offsets($held, 'FLINK-8132, aborted');
	is_unseen('FLINK-8132, aborted: k+1 is not committed by the re-drive');
};

subtest 'FLINK-31363: nothing to send is no checkpoint and no Kafka transaction, and the slot still moves' => sub {
	my @ids = split /\n/, query($node, 'SELECT DISTINCT transactional_id FROM kafka.checkpoints ORDER BY 1');
	my $slot = 'SELECT confirmed_flush_lsn FROM pg_replication_slots JOIN kafka.pipelines USING (slot_name)';
	my $seen = sub {
		my @of_kafka = map { describe_transaction($workload->{broker}, $_) } @ids;
		my @progress = consume(pipeline_field($node, 'between', 'progress_topic'), isolation => 'read_uncommitted');

		return [ query($node, 'SELECT max(checkpoint_id), count(*) FROM kafka.checkpoints'), @of_kafka, scalar @progress ];
	};

	is(scalar @ids, 2, 'two transactional ids');
	wait_until { query($node, q{SELECT count(*) FROM kafka.checkpoint WHERE state = 'prepared'}) eq '0' } 'an idle pipeline';
	my ($before, $from) = ($seen->(), query($node, $slot));
	query($node, 'CREATE TABLE elsewhere AS SELECT generate_series(1, 10000)');
	my $end = query($node, 'SELECT pg_current_wal_flush_lsn()');
	query($node, q{SELECT count(pg_logical_emit_message(false, 'filler', repeat('x', 1024 * 1024))) FROM generate_series(1, 20)});
	is_caught_up($node, 'between', 'all that was written is covered');
	wait_until { query($node, "$slot WHERE confirmed_flush_lsn >= '$end'") ne '' } 'the slot behind it';
	isnt(query($node, $slot), $from, 'the slot has moved');
	is_deeply($seen->(), $before, '... and neither the coordinator nor kafka.checkpoints nor the progress topic knows of it');
};

$scenario->ends_well;
done_testing();
