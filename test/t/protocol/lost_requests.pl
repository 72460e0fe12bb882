# Requests and answers of the two commits are lost, late, or never completed. A proxy between pipeline and broker holds
# them back, and another one between the broker and itself keeps it from ending a transaction.
#
# brokers/half_open.pl tests that the protocol survives the loss of any single request. This file tests the checkpoint's
# outcome, and what a late request does.
use strict;
use warnings;

use Test::More;
use KafkaRequest;
use Proxy;
use Scenario;
use TransactionalKafka;
use Workload;

# the numbers of Kafka's requests
my ($produce, $end_txn, $write_markers, $describe) = (0, 26, 27, 65);

my $proxy   = Proxy->new;
my $between = Proxy->new;

# The broker has two more listeners, whose advertised addresses are those of the proxies: one for the pipeline, and one
# for the connections between brokers, which this broker also uses for itself. It must not be fenced while it is
# suspended, or it may omit markers (KAFKA-20734).
my ($clients, $brokers) = (Proxy::free_port(), Proxy::free_port());
$proxy->forward_to($clients);
$between->forward_to($brokers);
my $broker = start_broker('own', 'broker.session.timeout.ms=600000',
	"listeners=PLAINTEXT://\@ADDRESS\@,CONTROLLER://\@CONTROLLER\@,CLIENTS://$clients,BROKERS://$brokers",
	"advertised.listeners=CLIENTS://${\ $proxy->address},BROKERS://${\ $between->address},PLAINTEXT://\@ADDRESS\@",
	'listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENTS:PLAINTEXT,BROKERS:PLAINTEXT',
	'inter.broker.listener.name=BROKERS');

# The workload reads from the broker directly. The pipeline's server connects through the proxy.
# librdkafka repeats a request after half of transaction_timeout, and the other half must last for a busy machine.
my $node = new_node('main');
create_server($node, broker => $proxy->address);
my $workload = Workload->new($node, 'lost',
	broker  => $broker->address,
	options => { transaction_timeout => '20s', checkpoint_interval => '20ms', retained_checkpoints => 10000 });
my $scenario = Scenario->new($workload);

# Makes exactly one checkpoint, so that the other transactional id comes next.
sub take_turn
{
	query($node, <<'SQL');
BEGIN;
UPDATE account SET tx = '0.0.' || txid_current(), step = 1 WHERE id = (SELECT min(id) FROM account);
INSERT INTO ledger VALUES ('0.0.' || txid_current(), 8);
COMMIT;
SQL
	all_sent($node, 'lost');
	return $workload->check('a single transaction');
}

# Stops the next checkpoint with the same transactional id as the given one, while its transaction is open.
sub stand_at_next_of
{
	my ($held, $point) = @_;
	my $next;

	foreach (1 .. 10)
	{
		take_turn() if $scenario->newest->{transactional_id} eq $held->{transactional_id};
		$next = $scenario->stand_at($point);
		last if $next->{transactional_id} eq $held->{transactional_id} && $next->{checkpoint_id} > $held->{checkpoint_id};
		$scenario->go_on;
		$scenario->heals('a checkpoint of the other id');
	}
	return $next;
}

# Sends the request that the proxy has held back to the broker. EndTxn's answer is correlation id, throttle time, error
# (0 = none).
sub deliver
{
	my @errors = map { unpack 'x8 s>', $_ } $proxy->deliver;
	return join ' ', @errors;
}

# The late EndTxn arrives while the next transaction with the same id is open. It must not commit that one.
sub late_is_harmless
{
	my ($held, $what) = @_;
	my $next = stand_at_next_of($held, 'after-prepare-commit');

	is($next->{transactional_id}, $held->{transactional_id}, "$what: the next transaction of the same id is open");
	cmp_ok(($next->{producer_epoch} <=> $held->{producer_epoch}) || ($next->{producer_id} <=> $held->{producer_id}), '>', 0,
		'... in a later epoch');
	like(deliver(), qr/^(47|90)$/, '... the late commit arrives and is refused (INVALID_PRODUCER_EPOCH, PRODUCER_FENCED)');
	is($scenario->describe($next)->{state}, 'Ongoing', '... the open transaction stays open');
	my %offset = map { $_->{offset} => 1 } $workload->consume_new('ledger');
	is(scalar(grep { $offset{$_} } $scenario->of($next)), 0, '... no consumer sees a record of it');
	$scenario->go_on;
	$scenario->heals($what);
	$scenario->became($next, 'committed|1|', $what);
	$scenario->same_offsets($next, $what);
	return;
}

subtest 'EndTxn answer lost' => sub {
	my $pid = worker_pid($node, 'lost');
	my $held = $scenario->stand_at('after-prepare-commit');

	$proxy->rule('lose-answer', $end_txn);
	$scenario->go_on;
	wait_until { $proxy->hits } 'a commit';
	$proxy->rule('pass');
	$scenario->heals('EndTxn answer lost');
	$scenario->became($held, 'committed|1|', 'EndTxn answer lost');
	$scenario->same_offsets($held, 'EndTxn answer lost');
	is(worker_pid($node, 'lost'), $pid, '... the same process asked again');
	my $next = stand_at_next_of($held, 'after-prepare-commit');
	cmp_ok($next->{producer_epoch}, '>', $held->{producer_epoch}, '... and has fenced its id before the next transaction');
	$scenario->go_on;
};

subtest 'EndTxn answer lost, and with it the worker' => sub {
	my $held = $scenario->stand_at('after-prepare-commit');

	$proxy->rule('lose-answer', $end_txn);
	$scenario->go_on;
	wait_until { $proxy->hits } 'a commit';
	$scenario->await_transaction($held, 'CompleteCommit');
	is($scenario->newest->{state}, 'prepared', 'Kafka has committed, and this server does not know it');
	$proxy->rule('pass');
	$scenario->replace_worker;
	$scenario->heals('EndTxn answer lost, and with it the worker');
	$scenario->became($held, 'committed|1|already_committed', 'EndTxn answer lost, and with it the worker');
	$scenario->same_offsets($held, 'EndTxn answer lost, and with it the worker');
};

foreach my $how (is_check_all() ? 'hold-request' : (), 'hold-and-cut')
{
	my $what = "EndTxn delayed past the next transaction ($how)";

	subtest $what => sub {
		my $held = $scenario->stand_at('after-prepare-commit');

		$proxy->rule($how, $end_txn);
		$scenario->go_on;
		wait_until { $proxy->hits } 'a commit that is kept back';
		$scenario->heals($what);
		$scenario->became($held, 'committed|1|', $what);
		late_is_harmless($held, $what);
	};
}

subtest 'EndTxn delayed past the end of its worker, the re-drive, and the next transaction' => sub {
	my $held = $scenario->stand_at('after-prepare-commit');

	$proxy->rule('hold-request', $end_txn);
	$scenario->go_on;
	wait_until { $proxy->hits } 'a commit that is kept back';
	$scenario->replace_worker;
	$scenario->heals('EndTxn delayed past its worker');
	$scenario->became($held, 'committed|1|redriven', 'EndTxn delayed past its worker');
	$scenario->same_offsets($held, 'EndTxn delayed past its worker');
	late_is_harmless($held, 'EndTxn delayed past its worker');
};

subtest 'EndTxn of the re-drive delayed past the next transaction' => sub {
	my $held = $scenario->stand_at('after-prepare-commit');

	$scenario->replace_worker('before-redrive:wait');
	$proxy->rule('hold-request', $end_txn);
	$scenario->go_on;
	wait_until { $proxy->hits } 'the commit of the re-drive';
	$scenario->heals('EndTxn of the re-drive delayed');
	$scenario->became($held, 'committed|1|redriven', 'EndTxn of the re-drive delayed');
	late_is_harmless($held, 'EndTxn of the re-drive delayed');
};

# This isn't done by a restart of the broker, which may omit the markers (KAFKA-20734), so the result would be
# random. brokers/broker_restarts.pl tests restarts at all steps.
subtest 'coordinator stuck in mid-EndTxn: PrepareCommit resolves' => sub {
	my $held = $scenario->stand_at('after-prepare-commit');

	# the coordinator decides, but its markers reach no partition
	$between->rule('lose-request', $write_markers);
	$proxy->rule('lose-answer', $end_txn);
	$scenario->go_on;
	wait_until { $between->hits } 'markers on their way';
	$scenario->await_transaction($held, 'PrepareCommit');
	is(scalar $workload->consume_new('ledger'), 0, 'the commit is decided, and no consumer sees anything of it');
	$proxy->rule('pass');
	$scenario->replace_worker('after-progress-read:wait');
	my $log = -s $node->logfile;
	set_failpoint($node, 'before-decide:wait');
	is($scenario->describe($held)->{state}, 'PrepareCommit', 'a start finds it undecided');
	is($scenario->newest->{state}, 'prepared', '... and writes no verdict');

	# the coordinator loses its connection and opens another one
	$between->rule('pass');
	$between->hang_up;
	$scenario->await('before-decide', $log);
	is($scenario->newest->{state}, 'prepared', '... before it knows that nothing of it is open any more');
	$scenario->go_on;
	$scenario->heals('PrepareCommit');
	$scenario->became($held, 'committed|1|already_committed', 'PrepareCommit');
	$scenario->same_offsets($held, 'PrepareCommit');
};

subtest 'Materialize: broker suspended in EndTxn for longer than anybody waits' => sub {
	my $held = $scenario->stand_at('after-prepare-commit');
	my $log = -s $node->logfile;

	# the commit reaches the broker's socket
	$broker->suspend;
	$scenario->go_on;
	is(query($node, q{SELECT kafka.wait_for(timeout => '2500ms')}), 'f', 'the commit has no answer');
	$scenario->replace_worker;
	wait_until { logged($node, qr/ERROR:  pipeline "lost": Kafka failed while/, $log) } 'a start that failed';
	is($scenario->newest->{state}, 'prepared', 'as long as Kafka does not answer the checkpoint is in doubt');
	$broker->resume;
	$scenario->heals('broker suspended in EndTxn');
	my ($state, $attempt, $outcome) = split /\|/,
	  query($node, "SELECT state, attempt, outcome FROM kafka.checkpoints WHERE checkpoint_id = $held->{checkpoint_id}");

	# either may come first: the commit in the socket, or the transaction's timeout
	is($state, 'committed', 'broker suspended in EndTxn: resolved');
	if ($outcome eq 'replayed') { is($attempt, 2, '... repeated once'); $scenario->other_offsets($held, 'aborted'); }
	else                        { is($attempt, 1, '... not repeated'); $scenario->same_offsets($held, $outcome); }
};

subtest 'the coordinator does not describe the transaction' => sub {
	my $held;

	$scenario->heals('no description');

	# Both ids are proven now, so the next checkpoint gets as far as its row without an answer of the coordinator.
	$proxy->rule('lose-answer', $describe);
	$held = $scenario->stand_at('after-prepare-commit');
	is(join('|', @$held{qw(state producer_id producer_epoch kafka_start_ms)}), 'prepared|||', 'the row does not say it either');
	$proxy->rule('pass');
	$scenario->replace_worker;
	$scenario->heals('no description, and the worker dies');
	$scenario->became($held, 'committed|2|replayed', 'no description',
		qr/^the coordinator had not described the transaction when it was prepared$/);
	$scenario->other_offsets($held, 'no description');
};

subtest 'the coordinator is slow to describe the first transaction of a producer' => sub {
	query($node, q(CALL kafka.pause('lost')));
	query($node, 'UPDATE kafka.written_topic SET producers = NULL');
	query($node, q(CALL kafka.resume('lost')));
	wait_for_state($node, 'lost', 'running');
	$proxy->rule('lose-answer', $describe);
	$workload->run(transactions => 1);
	is(query($node, q{SELECT kafka.wait_for(timeout => '1500ms')}), 'f', 'the first checkpoint waits for the description');
	$proxy->rule('pass');
	$proxy->hang_up;
	$scenario->heals('a slow first description');
	isnt(query($node, 'SELECT count(producers) FROM kafka.written_topic'), 0, "the producer's id is stored");
};

subtest 'one partition\'s delivery fails at flush' => sub {
	my $pid = worker_pid($node, 'lost');
	my $newest = query($node, 'SELECT max(checkpoint_id) FROM kafka.checkpoint');
	my $log = -s $node->logfile;

	# the other record is acknowledged; 87 is INVALID_RECORD
	$proxy->rule('fail-answer', $produce, 'lost.ledger', 0, 87);
	set_failpoint($node, 'recovery-start:wait');
	$workload->run(transactions => 5);
	$scenario->await('recovery-start', $log);
	cmp_ok($proxy->hits, '>', 0, 'one partition refuses a batch');
	like(PostgreSQL::Test::Utils::slurp_file($node->logfile, $log),
		qr/ERROR:  pipeline "lost": Kafka has refused a record while .*"lost\.ledger"/,
		'... the worker ends, naming the topic');
	is(query($node, 'SELECT max(checkpoint_id) FROM kafka.checkpoint'), $newest, '... no checkpoint was prepared');
	is(scalar $workload->consume_new($_), 0, "... no consumer sees anything in $_") foreach qw(stream ledger);
	$proxy->rule('pass');
	$scenario->go_on;
	$scenario->heals('one partition\'s delivery fails at flush');
	isnt(worker_pid($node, 'lost'), $pid, '... repeated by another worker');
};

subtest 'a pause gives a slow broker the time to abort' => sub {
	$scenario->stand_at('after-flush');
	my $pause = background_sql($node, q(CALL kafka.pause('lost')));

	wait_until { !defined eval { query($node, q(SELECT kafka.wait_for(timeout => '100ms'))) } } 'the pause to begin';
	$proxy->rule('hold-request', $end_txn);
	my $pid = worker_pid($node, 'lost');
	my $begun = query($node, "SELECT now() FROM pg_terminate_backend($pid)");
	$pause->{run}->finish or die $pause->{errors};
	is(query($node, "SELECT now() - '$begun' > '4s'"), 't', 'the worker waits for the answer');
	is($proxy->hits, 1, '... to its abort');
	$proxy->rule('pass');
	$scenario->go_on;
	query($node, q(CALL kafka.resume('lost')));
	$scenario->heals('a pause amid a checkpoint');
};

$scenario->ends_well;

subtest 'a failure that stops the pipeline gives a slow broker the time to abort' => sub {
	query($node, q(CALL kafka.pause('lost')));
	query($node, q(SELECT kafka.alter_pipeline('lost', '{"tolerable_failed_checkpoints": 0}')));
	query($node, q(CALL kafka.resume('lost')));
	take_turn();
	set_failpoint($node, 'after-flush:error');
	$proxy->rule('hold-request', $end_txn);
	$workload->run(transactions => 5);
	wait_for_state($node, 'lost', 'failed');
	wait_until { !defined worker_pid($node, 'lost') } 'the worker to end';
	is(query($node, q(SELECT now() - last_failed_at > '4s' FROM kafka.stat_checkpoints)), 't',
		'the worker waits for the answer');
	is($proxy->hits, 1, '... to its abort');
	$proxy->rule('pass');
	$scenario->go_on;
	query($node, q(CALL kafka.resume('lost')));
	$scenario->heals('a failure amid a checkpoint');
};

done_testing();
