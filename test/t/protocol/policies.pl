# Settings for checkpoints: consecutive failures, transactions that take too long, the number of transactional ids, and
# what wait_for() guarantees.
use strict;
use warnings;

use File::Basename qw(dirname);
use IPC::Run qw(start pump finish);
use Scenario qw(let_worker_fail is_caught_up);
use Test::More;
use TransactionalKafka;

# An automatic repair would send the row that a test skips.
use_options(auto_repair => 'off');

my $node = new_node('main');
query($node, 'CREATE EXTENSION transactional_kafka');
create_server($node);
query($node, "CREATE TABLE $_ (id int PRIMARY KEY)") foreach qw(failing slow pool);

# Returns the states of the pipeline's transactional ids, as Kafka's coordinator reports them.
sub states
{
	my ($pipeline) = @_;

	return query($node, "SELECT string_agg(state, ' ' ORDER BY transactional_id) FROM kafka.kafka_transactions "
		  . "WHERE pipeline = '$pipeline'");
}

# Returns when this many workers have waited at the fail-point since that size of the log.
sub await_worker_at
{
	my ($point, $number, $since) = @_;

	wait_until { logged($node, qr/fail-point "$point" waits/, $since) >= $number } "worker $number at $point";
	return;
}

#
# tolerable_failed_checkpoints
#
create_pipeline($node, 'failing', tables => ['failing'], options => { tolerable_failed_checkpoints => 2 });
my $log = -s $node->logfile;
set_failpoint($node, 'after-flush:error');
query($node, 'INSERT INTO failing VALUES (1)');
wait_for_state($node, 'failing', 'failed');
like(pipeline_field($node, 'failing', 'reason'),
	qr/^3 checkpoints in a row have failed \(tolerable_failed_checkpoints is 2\); the last one: fail-point "after-flush"/,
	'the third consecutive failure is one too many');
is(logged($node, qr/ERROR:  fail-point "after-flush"/, $log), 3, '... and not the second');
set_failpoint($node, '');
query($node, q(CALL kafka.resume('failing')));
wait_for_state($node, 'failing', 'running');
is_sent('failing', [1]);

# After two failures and a success, the count starts again.
foreach my $round (1, 2)
{
	$log = -s $node->logfile;
	set_failpoint($node, 'checkpoint-triggered:wait');
	query($node, 'INSERT INTO failing VALUES (10 + ' . $round . ')');
	foreach my $failure (1, 2)
	{
		await_worker_at('checkpoint-triggered', $failure, $log);
		let_worker_fail($node, 'failing', 'after-flush:error', 'checkpoint-triggered:wait');
	}
	await_worker_at('checkpoint-triggered', 3, $log);
	is(logged($node, qr/ERROR:  fail-point "after-flush"/, $log), 2, 'two checkpoints have failed');
	set_failpoint($node, '');
	is_caught_up($node, 'failing', 'two failures in a row are tolerated');
}
query($node, q(CALL kafka.drop_pipeline('failing', force => true)));

#
# A transaction that takes longer than transaction_timeout, although Kafka answers
#
create_pipeline($node, 'slow', tables => ['slow'], options => { transaction_timeout => '5s', checkpoint_timeout => '5s' });
$log = -s $node->logfile;
set_failpoint($node, 'after-append:wait');
query($node, 'INSERT INTO slow VALUES (20)');
foreach my $time (1, 2)
{
	await_worker_at('after-append', $time, $log);
	if ($time == 2)
	{
		ok(logged($node, qr/pipeline "slow": Kafka failed/, $log), 'a transaction has timed out');
		isnt(state($node, 'slow'), 'failed', 'the first time it is tried again');
	}
	wait_until { states('slow') =~ /CompleteAbort/ } 'the broker to abort it';
	let_worker_fail($node, 'slow', '', 'after-append:wait');
}
wait_for_state($node, 'slow', 'failed');
set_failpoint($node, '');
like(pipeline_field($node, 'slow', 'reason'),
	qr/^checkpoint \d+ \(\d+ transactions, 1 records, \d+ bytes so far\) was not done within transaction_timeout \(5000 ms\), for the second time/,
	'... the second time it stops, and names it, its size and the setting');
query($node, q(SELECT kafka.alter_pipeline('slow', '{"transaction_timeout": null}')));    # the rest may take longer
my (undef, undef, $notice) = $node->psql('postgres', q(INSERT INTO slow VALUES (21); CALL kafka.skip('slow')));
like($notice, qr/NOTICE:  pipeline "slow" leaves out the transaction that committed at [0-9A-F\/]+, as a whole/, 'skip() leaves out this transaction');
wait_for_state($node, 'slow', 'running');
is_sent('slow', [21]);
query($node, q(CALL kafka.drop_pipeline('slow', force => true)));

my ($result, $out, $error) = $node->psql('postgres',
	q(CALL kafka.create_pipeline('too_long', 'kafka', '{slow}', options => '{"transaction_timeout": "20min"}')));
isnt($result, 0, 'a transaction_timeout above the limit of the broker');
like($error, qr/Transaction timeout is larger than the maximum value allowed by the broker/, '... is an error with this reason');
query($node, q(CALL kafka.drop_pipeline('too_long', force => true)));

#
# max_concurrent_checkpoints
#
create_pipeline($node, 'pool', tables => ['pool'],
	options => { max_concurrent_checkpoints => 3, checkpoint_interval => 0, topic_partitions => 1 });
is(query($node, q(SELECT count(*) FROM kafka.kafka_transactions WHERE pipeline = 'pool')), 4, 'one transactional id more');
query($node, 'INSERT INTO pool SELECT 100 + i FROM generate_series(1, 50) i');
my %used;
foreach my $i (1 .. 8)
{
	query($node, "INSERT INTO pool VALUES (200 + $i)");
	settle($node, 'pool');
}
$used{$_}++ foreach split /\n/, query($node, q(SELECT transactional_id FROM kafka.checkpoints WHERE pipeline = 'pool'));
is(scalar keys %used, 4, '... and all of them are used in turn');

# The number is lowered while a transaction is open and can't be committed. It is aborted, so that it doesn't hold back
# consumers.
set_failpoint($node, 'after-append:wait');
query($node, 'INSERT INTO pool VALUES (300)');
wait_until { states('pool') =~ /Ongoing/ } 'an open transaction';
query($node, q(SELECT kafka.alter_pipeline('pool', '{"max_concurrent_checkpoints": 1}')));
set_failpoint($node, '');
is_caught_up($node, 'pool', 'the pool becomes smaller while it runs');
wait_until { states('pool') !~ /Ongoing|Prepare/ } 'no transaction that is open';
is_sent('pool', [ 101 .. 150, 201 .. 208, 300 ]);

#
# After wait_for() a read_committed consumer can read the record at once.
#
my $program = "$PostgreSQL::Test::Utils::tmp_check/last_stable_offset";
my @flags   = split ' ', `pkg-config --cflags --libs rdkafka`;
is(system('cc', '-o', $program, dirname(__FILE__) . '/../tools/last_stable_offset.c', @flags), 0, 'the consumer is compiled');
my ($question, $answer) = ('', '');
my $consumer = start([ $program, broker(), 'pool.public.pool' ], '<', \$question, '>', \$answer);
my $session = $node->background_psql('postgres');

sub readable
{
	$answer = '';
	$question .= "\n";
	pump $consumer until $answer =~ /(\d+)\n/;
	return $1;
}

my $before = readable();
my $late   = 0;
my $times  = by_tier(100, 1000);
foreach my $i (1 .. $times)
{
	$session->query_safe("INSERT INTO pool VALUES (1000 + $i)");
	$session->query_safe(q(SELECT kafka.wait_for(pipeline => 'pool', timeout => '5min'))) eq 't'
	  or die "row $i was not sent\n";
	my $now = readable();
	# the record and its marker
	$late++ if $now < $before + 2;
	$before = $now;
}
is($late, 0, "after wait_for() the record is visible, $times times");
$session->quit;
finish $consumer;

$node->stop;
done_testing();
