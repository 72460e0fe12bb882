# Staging is made from production, with no option: by a promotion, from a disk snapshot, or from a dump. It must not
# write to production's topics, also while production's pipeline doesn't run. Once production is gone, the same steps
# are a failover or a restore.
use strict;
use warnings;

use Clones qw(copy_disk move_data_directory await_sentry count_sentries $REAL_PROBES);
use IPC::Run ();
use Proxy ();
use Test::More;
use TransactionalKafka;

my $production = new_node('production');
my $answered   = 'this server is a copy of ".*:' . $production->port . '", which still has it';
my $rows       = 1;

create_server($production);
table_pipeline($production, 'staged');

sub goes_on
{
	my ($node) = @_;

	query($node, 'INSERT INTO staged VALUES (' . ++$rows . ')');
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is_sent('staged', [ 1 .. $rows ]);
}

sub restore_dump
{
	my ($node, $database) = @_;

	IPC::Run::run([ 'pg_dump', $production->connstr('postgres') ], '>', \my $dump) or die 'pg_dump has failed';
	$node->safe_psql($database, $dump);
	return;
}

sub promote_beside_production
{
	my ($name) = @_;
	my $standby = new_standby($production, $name, 'staged', $REAL_PROBES);
	my $waits   = 'waits, because its old primary ".*:' . $production->port . '" still has it';

	$production->wait_for_catchup($standby);
	$standby->promote;
	wait_until { pipeline_field($standby, 'staged', 'reason') =~ /$waits/ } "$name to wait for its old primary";
	return $standby;
}

subtest 'a dump, while production runs and while it is paused' => sub {
	my $staging = new_node('from_dump', $REAL_PROBES);
	my $worker  = worker_pid($production, 'staged');

	restore_dump($staging, 'postgres');
	query($staging, 'INSERT INTO staged VALUES (1000000)');
	resume_stops($staging, 'staged', 'fenced', $answered);
	goes_on($production);
	is(worker_pid($production, 'staged'), $worker, 'production has the same worker');

	query($production, q(CALL kafka.pause('staged')));
	await_sentry($production, 'staged');
	resume_stops($staging, 'staged', 'fenced', $answered);
	is(query($production, 'SELECT state, pid FROM kafka.stat_pipelines'), 'stopped|', 'production stays paused');
	$staging->stop;
};

subtest 'a disk snapshot of the paused production' => sub {
	my $staging = copy_disk($production, 'from_disk');
	my $connect = sub { query($staging, qq[ALTER SERVER kafka OPTIONS (SET "bootstrap.servers" '$_[0]')]) };

	# At first its probes don't reach Kafka.
	$staging->append_conf('postgresql.auto.conf', 'transactional_kafka.mode = off');
	$staging->start;
	$connect->(Proxy::free_port());
	query($staging, 'ALTER SYSTEM RESET transactional_kafka.mode');
	$staging->restart;
	wait_until { logged($staging, qr/pipeline "staged" (has no answer from Kafka|can't answer copies)/) }
	'the silence of Kafka';
	is(state($staging, 'staged'), 'stopped', 'a copy without Kafka stays paused');
	$connect->(broker());
	is_stopped($staging, 'staged', 'fenced', $answered);
	query($staging, 'INSERT INTO staged VALUES (1000000)');
	resume_stops($staging, 'staged', 'fenced', $answered);

	$production->stop;
	move_data_directory($production);
	$production->start;
	await_sentry($production, 'staged');
	resume_stops($staging, 'staged', 'fenced', $answered);
	query($production, q(CALL kafka.resume('staged')));
	goes_on($production);
	is(count_sentries($production), 0, 'after a reboot production goes on beside staging, and needs no sentry');
	$staging->stop;
};

subtest 'a sentry is in nobody\'s way, and a template counts as an original' => sub {
	my $node = new_node('small', "max_worker_processes = 4\nmax_logical_replication_workers = 0\n$REAL_PROBES");
	my %in   = (database => 'first');

	query($node, 'CREATE DATABASE first');
	create_server($node, %in);
	create_pipeline($node, 'staged_first', %in);
	query($node, q(CALL kafka.pause('staged_first')), %in);
	foreach my $command ('ALTER DATABASE first RENAME TO second', 'CREATE DATABASE copy TEMPLATE second')
	{
		await_sentry($node, 'staged_first');
		is(scalar $node->psql('postgres', $command), 0, $command);
	}
	await_sentry($node, 'staged_first');
	fails_with($node, q(CALL kafka.resume('staged_first')), qr/\(fenced\): .*a copy of/, 'the copy stays off', 'copy');

	create_server($node);
	await_sentry($node, 'staged_first');
	create_pipeline($node, "staged_$_", options => { auto_repair => 'off' }) foreach 1 .. 3;
	is(query($node, q(SELECT count(*) FROM kafka.pipelines WHERE state = 'running')), 3, 'it yields its worker slot');
	$node->stop;
} if is_check_all();

subtest 'a pipeline answers between its attempts, and when it has failed' => sub {
	my $node = new_node('troubled', $REAL_PROBES);

	create_server($node);
	table_pipeline($node, 'staged_trouble');
	set_failpoint($node, 'recovery-start:error');
	terminate_worker($node, 'staged_trouble');
	await_sentry($node, 'staged_trouble');
	is(state($node, 'staged_trouble'), 'retrying', 'a long back-off has a sentry');
	set_failpoint($node, '');
	query($node, 'INSERT INTO staged_trouble VALUES (2)');
	is_sent('staged_trouble', [ 1, 2 ]);

	query($node, 'ALTER TABLE staged_trouble ADD body text');
	query($node, q(INSERT INTO staged_trouble VALUES (3, repeat('x', 20000000))));
	await_sentry($node, 'staged_trouble');
	is(state($node, 'staged_trouble'), 'failed', 'so has a failed pipeline');
	$node->stop;
} if is_check_all();

subtest 'a standby is promoted for a test' => sub {
	# Otherwise production would wait for the standby that it has lost.
	query($production, q(SELECT kafka.alter_pipeline('staged', '{"standby_confirms": 0}')));
	settle($production, 'staged');
	my $worker  = worker_pid($production, 'staged');
	my $staging = promote_beside_production('for_test');

	query($staging, 'INSERT INTO staged VALUES (1000000)');
	goes_on($production);
	is_stopped($staging, 'staged', 'diverged', 'but this server left that timeline');
	goes_on($production);
	is(worker_pid($production, 'staged'), $worker, 'production has the same worker');
	$staging->stop;
};

subtest 'a failover in which the old primary ends after the promotion' => sub {
	my $standby = promote_beside_production('for_good');

	$production->stop;
	goes_on($production = $standby);
};

subtest 'a dump replaces production as the hint says' => sub {
	my $successor = new_node('successor', $REAL_PROBES);

	restore_dump($successor, 'postgres');
	query($successor, q(SELECT kafka.alter_pipeline('staged', '{"snapshot": "none", "auto_repair": "off"}')));
	resume_stops($successor, 'staged', 'fenced', 'this server is a copy of');
	my ($there, $here) = pipeline_field($successor, 'staged', 'hint') =~ /(CALL \S+) there, and then (CALL \S+) here/;

	query($production, $there);
	query($successor, 'ALTER SYSTEM SET transactional_kafka.test_speedup = 20');
	$successor->restart;
	query($successor, $here);
	goes_on($successor);
	is(query($successor, 'SELECT progress_topic FROM kafka.pipeline_home'),
		pipeline_field($successor, 'staged', 'progress_topic'), 'its own dumps name its own progress topic');
} if is_check_all();

done_testing();
