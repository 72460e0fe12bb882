# Kafka is down: at the server's start, under load, for longer than its transactions live, and for a moment. PostgreSQL
# continues, the views show the reason, and the WAL is retained. When Kafka is back, everything arrives by itself,
# exactly once, in commit order.
use strict;
use warnings;

use Test::More;
use KafkaRequest ();
use TransactionalKafka;
use Workload;

# If a broker aborts old transactions after its start, before it has found the leaders of its partitions, it writes no
# markers for them, and they stay open forever. This is a bug in Kafka. So let it look for old transactions only some
# seconds after its start; the default is 10 s. A broker that hangs for a moment must not be fenced.
my $broker = start_broker('own', 'transaction.abort.timed.out.transaction.cleanup.interval.ms=5000',
	'broker.session.timeout.ms=15000');
my $address  = $broker->address;
my $node     = new_node('main', "log_line_prefix = '%n '\nlog_min_messages = debug1\n");
my $workload = Workload->new($node, 'outage',
	broker  => $address,
	options => { transaction_timeout => '4s', checkpoint_interval => '20ms', retained_checkpoints => 10000 });

sub status
{
	my ($name) = @_;
	my ($live, $stat) = map { query($node, "SELECT state, reason FROM kafka.$_ WHERE pipeline = '$name'") }
	  qw(pipelines stat_pipelines);

	return $live eq $stat ? $live : "$live, but stat_pipelines: $stat";
}

# Both views show the state and its reason.
sub retries_because
{
	my ($pattern, $what) = @_;
	my $status = '';

	eval { wait_until { ($status = status('outage')) =~ /^retrying\|.*$pattern/ } $what };
	return like($status, qr/^retrying\|.*$pattern/, "$what: the views say why");
}

# Waits until the pipeline has recovered by itself, and checks that everything is in Kafka.
sub heals
{
	my ($what) = @_;

	$workload->heals($what);
	is(status('outage'), 'running|', "$what: and the reason is gone");
	return;
}

sub set_timeout
{
	my ($timeout) = @_;

	query($node, qq(SELECT kafka.alter_pipeline('outage', '{"transaction_timeout": "$timeout"}')));
	settle($node, 'outage');
	return;
}

sub position
{
	return query($node, q{SELECT confirmed_flush_lsn FROM pg_replication_slots WHERE slot_name LIKE 'tk\_%'});
}

#
# At the server's start
#
$broker->stop;
my $offset = -s $node->logfile;
$node->restart;
pass('Kafka is down: the server starts');
ok($workload->run, '... sessions write');
retries_because('Kafka failed while looking for the progress topic: .*refused', 'Kafka is down at the start');
is(query($node, q{SELECT kafka.wait_for(timeout => '0')}), 'f', '... no change of it is reported as sent');

# The pauses between starts grow: 1 s, 2 s, … Each start fails once and logs this once.
wait_until { query($node, q{SELECT failures FROM kafka.stat_pipelines}) >= 3 } 'three failures';
my @failed = PostgreSQL::Test::Utils::slurp_file($node->logfile, $offset) =~
  /^(\d+\.\d+) ERROR:  pipeline "outage": Kafka failed while looking for the progress topic/mg;
cmp_ok(scalar @failed, '<=', query($node, q{SELECT failures FROM kafka.stat_pipelines}), '... each failure is reported once');
my @starts = PostgreSQL::Test::Utils::slurp_file($node->logfile, $offset) =~
  /^(\d+\.\d+) DEBUG:  starting background worker process ".*pipeline.*outage/mg;
my $speedup = query($node, 'SHOW transactional_kafka.test_speedup');
foreach my $i (1 .. 2)
{
	my ($next) = grep { $_ > $failed[ $i - 1 ] } @starts;

	# The log's times are whole milliseconds.
	cmp_ok($next - $failed[ $i - 1 ] + 0.002, '>=', 2**($i - 1) / $speedup,
		"... failure $i is followed by a pause that doubles");
}
$broker->start;
heals('Kafka comes after the server');

#
# For longer than Kafka's transactions live, under load
#
foreach my $how ('stop', is_check_all() ? qw(suspend kill9) : ())
{
	$workload->start(rate => by_tier(15, 40));
	$workload->await_progress(20);
	my $log = -s $node->logfile;

	# The first time a transaction commits after the outage began and before the next transaction's records. librdkafka
	# gives up on its requests, and this must not be taken for an answer from Kafka.
	if ($how eq 'stop')
	{
		$workload->stop;
		is(query($node, q{SELECT kafka.wait_for(timeout => '5min')}), 't', 'a pipeline that has nothing to do');
		set_failpoint($node, 'before-kafka-commit:wait');
		query($node, q{BEGIN; INSERT INTO item VALUES (1000, 1, '1000.0.1', 1, 'kept'); INSERT INTO ledger VALUES ('1000.0.1', 8); COMMIT});
		wait_until { logged($node, qr/fail-point "before-kafka-commit" waits/, $log) } 'a checkpoint that is prepared';
	}
	$broker->$how;
	set_failpoint($node, '');
	$workload->start(rate => by_tier(15, 40)) if $how eq 'stop';
	retries_because('(no answer from Kafka|Kafka failed) while ', "$how of the broker under load");
	my $at = position();
	$workload->await_commits(60);
	pass("$how: commits don't wait for Kafka");
	is(position(), $at, '... and the WAL from the last checkpoint on is kept');

	# a session may wait for its commit
	is(query($node, q{SELECT kafka.wait_for(timeout => '10ms')}), 'f', '... wait_for() does not say that it is there');

	# The broker's transactions from before the outage are too old, and so are librdkafka's requests. But the same
	# process waits for a commit that was under way, or for its markers, as long as checkpoint_timeout.
	wait_until
	{
		logged($node, qr/ERROR:  pipeline "outage": Kafka failed while/, $offset) > @failed
		  || pipeline_field($node, 'outage', 'reason') =~ /while (committing a transaction|waiting for transaction markers)/
	}
	'a start that failed';
	is(logged($node, qr/has an answer from Kafka again/, $log), 0, '... nothing is taken for an answer of Kafka');
	$offset = -s $node->logfile;
	@failed = ();
	$how eq 'suspend' ? $broker->resume : $broker->start;
	$workload->await_progress(20);
	$workload->stop;
	heals("$how of the broker under load");
}

#
# For a shorter time: nothing restarts
#
set_timeout('5min');
my $pid = worker_pid($node, 'outage');
set_failpoint($node, 'after-flush:wait');
$offset = -s $node->logfile;
$workload->run;
wait_until { logged($node, qr/fail-point "after-flush" waits/, $offset) } 'records in an open Kafka transaction';
$broker->suspend;
set_failpoint($node, '');
is(query($node, q{SELECT kafka.wait_for(timeout => '1s')}), 'f', 'a broker that hangs for a moment');
$broker->resume;
heals('a broker that hung for a moment');
is(worker_pid($node, 'outage'), $pid, '... was waited for by the same process');

#
# Kafka aborts the transaction of a worker that is too slow (FLINK-8086)
#
set_timeout('4s');
my @ids = query($node, q{SELECT DISTINCT transactional_id FROM kafka.checkpoints}) =~ /(\S+)/g;
foreach my $point ((is_check_all() ? 'after-append' : ()), qw(after-flush after-prepare-commit))
{
	my %epoch = map { $_ => KafkaRequest::describe_transaction($address, $_)->{epoch} } @ids;

	$offset = -s $node->logfile;
	set_failpoint($node, "$point:wait");
	$workload->run;
	wait_until { logged($node, qr/fail-point "$point" waits/, $offset) } "the worker at $point";
	my $id = query($node, q{SELECT max(checkpoint_id) FROM kafka.checkpoints WHERE state = 'prepared'});
	is($id ne '' ? 1 : 0, $point eq 'after-prepare-commit' ? 1 : 0, "$point: whether a checkpoint is prepared");

	# The broker raises the epoch when it aborts a transaction because of its age. The next checkpoint may have
	# begun too.
	my $aborted = sub {
		my %now = map { $_ => KafkaRequest::describe_transaction($address, $_) } @ids;

		return 0 if grep { $_->{state} =~ /Ongoing|Prepare/ } values %now;
		return scalar grep { $now{$_}{state} eq 'CompleteAbort' && $now{$_}{epoch} > $epoch{$_} } @ids;
	};
	ok((wait_until { $aborted->() } 'the end of its transaction by the broker'), "$point: the broker has aborted it");
	set_failpoint($node, '');
	heals("$point: a transaction that the broker has ended");
	next unless $id ne '';
	is(query($node, "SELECT state, attempt > 1 FROM kafka.checkpoints WHERE checkpoint_id = $id"), 'committed|t',
		'... the checkpoint was repeated');
}

is(logged($node, qr/(?:ERROR|WARNING): .*(?:stops as|has stopped)/), 0, 'no outage has stopped the pipeline');
is(logged($node, qr/PANIC|was terminated by signal/), 0, 'no process of the server has crashed');
$workload->check_all;
done_testing();
