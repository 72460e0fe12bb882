# The copy of existing rows survives crashes at any step, also when the server loses asynchronous commits, and is right with
# a synchronous standby that answers late: the topics are the tables, and each version of a row is there once.
use strict;
use warnings;

use CopiedTables;
use Test::More;
use Time::HiRes qw(usleep);
use TransactionalKafka;

seed();

# An asynchronous commit isn't flushed by itself, so that a crash loses many.
my $node = new_node('main', "synchronous_commit = off\nwal_writer_delay = 10s\nwal_writer_flush_after = 0\n");
create_server($node);

sub is_copied
{
	my ($pipeline) = @_;

	return query($node, "SELECT count(*) > 0 AND bool_and(finished_at IS NOT NULL) FROM kafka.snapshot "
		  . "JOIN kafka.pipeline USING (pipeline_id) WHERE name = '$pipeline'") eq 't';
}

#
# Crashes of the server and ends of the worker, at each step of the copy and at random moments
#
my $tables = CopiedTables->new($node, 'crash', rows => by_tier(8000, 20000));
my $stand = 'snapshot-chunk:wait';

# Waits until the copy stands behind a chunk: without that it would be over too soon.
sub await_stand
{
	my ($log, $has_ended) = @_;

	wait_until { logged($node, qr/fail-point "snapshot-chunk" waits/, $log) || ($has_ended && $has_ended->()) }
	'the copy to stand still';
	return;
}

my $log = -s $node->logfile;
query($node, 'CHECKPOINT');
set_failpoint($node, $stand);
$tables->start_load(rate => by_tier(200, 600));
create_pipeline($node, 'sn_crash', tables => [ 'crash_k', 'crash_n' ], options => { snapshot => 'initial', checkpoint_interval => '5ms' });
await_stand($log);

my @failures = ('snapshot-chunk:kill@2', 'snapshot-chunk:exit@2', 'after-prepare-commit:kill', 'before-kafka-commit:kill',
	'after-kafka-commit:kill', 'after-flush:exit', 'checkpoint-triggered:kill', 'random', 'random');
@failures = @failures[ 0, 1, 2, 4, 7 ] unless is_check_all();
foreach my $failure (@failures)
{
	ok(!is_copied('sn_crash'), "the copy is interrupted by $failure");
	$log = -s $node->logfile;
	if ($failure eq 'random')
	{
		set_failpoint($node, '');
		usleep(rand 50_000);
		crash($node);
	}
	else
	{
		my ($point, $how) = $failure =~ /^(.*):(kill|exit)/;

		# an error here: the server has crashed already
		eval { set_failpoint($node, $failure) };
		wait_until { logged($node, qr/fail-point "$point"/, $log) } $failure;
		if ($how eq 'exit')
		{
			set_failpoint($node, $stand);
			await_stand($log);
			next;
		}
		await_crash($node);
	}
	$tables->{load}->kill_kill;
	clear_failpoint($node);
	$node->append_conf('postgresql.auto.conf', "transactional_kafka.failpoints = '$stand'");
	$log = -s $node->logfile;
	$node->start;
	$tables->roll_back;
	$tables->start_load(rate => by_tier(200, 600));

	# A random crash may come after the last chunk, and then the next start only stores the end of the copy.
	my $has_ended = sub { $failure eq 'random' && is_copied('sn_crash') };
	await_stand($log, $has_ended);
	last if $has_ended->();
}
set_failpoint($node, '');
settle($node, 'sn_crash');
$tables->stop_load;
$tables->check('sn_crash');
query($node, q(CALL kafka.drop_pipeline('sn_crash', force => true)));

#
# A synchronous standby that answers every 50 ms: commits are in the WAL long before others see them
#
$tables = CopiedTables->new($node, 'sync', rows => by_tier(3000, 15000));
my $directory = $node->basedir . '/received';
mkdir $directory or die "$directory: $!";
my ($out, $errors) = ('', '');
my $standby = IPC::Run::start([ 'pg_receivewal', '-D', $directory, '--synchronous', '--no-loop', '-d', $node->connstr('postgres') . " application_name=late" ],
	'<', \undef, '>', \$out, '2>', \$errors);
wait_until { query($node, q(SELECT count(*) FROM pg_stat_replication WHERE application_name = 'late')) eq '1' } 'the standby';
query($node, q(ALTER SYSTEM SET synchronous_standby_names = 'late'));
$node->reload;
wait_until { query($node, q(SELECT sync_state FROM pg_stat_replication WHERE application_name = 'late')) eq 'sync' } 'a synchronous standby';
my $receiver = query($node, q(SELECT 1)) && $standby->{KIDS}->[0]->{PID};
my $brake = fork;
if (!$brake)
{
	for (;;) { kill 'STOP', $receiver; usleep(40_000); kill 'CONT', $receiver; usleep(10_000); }
}
$tables->start_load(rate => 600, settings => '-c synchronous_commit=on');
create_pipeline($node, 'sn_sync', tables => [ 'sync_k', 'sync_n' ], options => { snapshot => 'initial' });
kill 'KILL', $brake;
waitpid $brake, 0;
kill 'CONT', $receiver;
$tables->stop_load;
$tables->check('sn_sync');
query($node, 'ALTER SYSTEM RESET synchronous_standby_names');
$node->reload;
$standby->kill_kill;

done_testing();
