# A hot standby keeps the pipelines' slots by itself. So a pipeline goes on there after a failover, and each version of a
# row is in Kafka once. If Kafka has what the new primary lacks, the pipeline stops and says so.
use strict;
use warnings;

use CopiedTables;
use Hints qw(list_statements follow_state_hint);
use Kcat qw(kcat_write);
use Test::More;
use TransactionalKafka;

my $primary = new_node('node0', "wal_keep_size = 1GB\n");    # for the standbys
my $nodes = 0;
my $rate = by_tier(100, 600);

# Adds a standby of the current primary, and returns it when a failover to it is safe.
sub add_standby
{
	my ($feedback) = @_;
	return new_standby($primary, 'node' . ++$nodes, 'failover', "hot_standby_feedback = $feedback");
}

sub cut_off
{
	my ($standby) = @_;

	query($standby, q(ALTER SYSTEM SET primary_conninfo = ''));
	$standby->reload;
	return wait_until { query($primary, 'SELECT count(*) FROM pg_stat_replication') eq '0' } 'the end of streaming';
}

sub slot_position { return query($_[0], 'SELECT confirmed_flush_lsn FROM pg_replication_slots') }

create_server($primary);
my $tables = CopiedTables->new($primary, 'fo', rows => by_tier(500, 5000));
create_pipeline($primary, 'failover', tables => [ 'fo_k', 'fo_n' ], options => { snapshot => 'initial' });

# The load goes on until the primary is killed. The new one has no standby, which standby_confirms would wait for.
sub fail_over
{
	my ($standby) = @_;
	my $from = slot_position($standby);
	my $bytes = by_tier(100_000, 1_000_000);

	# the slot follows the pipeline
	wait_until { query($standby, "SELECT confirmed_flush_lsn > '$from'::pg_lsn + $bytes FROM pg_replication_slots") eq 't' }
	'the slot to follow';
	crash($primary);
	$tables->{load}->kill_kill;
	$standby->promote;
	$primary = $tables->{node} = $standby;
	delete $tables->{load};
	$tables->roll_back;
	query($primary, q(SELECT kafka.alter_pipeline('failover', '{"standby_confirms": 0}')));
	return wait_until { my $state = state($standby, 'failover'); $state =~ /^(?:running|diverged)$/ && $state } 'the pipeline to go on';
}

# Without hot_standby_feedback, versions from 16 on may invalidate the standby's slot at any moment: see doc/servers.md.
foreach my $feedback ('on', is_check_all() && $primary->pg_version < 16 ? 'off' : ())
{
	subtest "an asynchronous standby, hot_standby_feedback $feedback" => sub {
		$tables->start_load(rate => $rate);
		my $standby = add_standby($feedback);

		# Kafka must not get what the standby lacks.
		query($primary, q(SELECT kafka.alter_pipeline('failover', '{"standby_confirms": 1}')));
		settle($primary, 'failover');
		is(fail_over($standby), 'running', 'the pipeline goes on');
		$tables->check('failover');
	};
}

subtest 'a synchronous standby has all that Kafka has' => sub {
	my $standby = add_standby('on');

	query($primary, "ALTER SYSTEM SET synchronous_standby_names = '*'");
	$primary->reload;
	wait_until { query($primary, 'SELECT sync_state FROM pg_stat_replication') eq 'sync' } 'a synchronous standby';
	$tables->start_load(rate => $rate);
	is(fail_over($standby), 'running', 'the pipeline goes on');
	$tables->check('failover');
};

subtest 'accept_position() that the old primary has carried out is not carried out again' => sub {
	table_pipeline($primary, 'accepting');
	my $position = query($primary, q(SELECT max(end_lsn) FROM kafka.checkpoints WHERE pipeline = 'accepting'));
	my $standby = add_standby('on');
	wait_for_state($standby, 'accepting', 'standby');
	query($primary, q(CALL kafka.pause('accepting')));
	query($primary, 'INSERT INTO accepting VALUES (2)');
	kcat_write(broker(), pipeline_field($primary, 'accepting', 'progress_topic'), "progress|garbage\n", qw(-K |));
	resume_stops($primary, 'accepting', 'diverged', 'has no .* at byte 0');

	# The standby has the call when it is cut off, and nothing of what follows.
	my $log = -s $primary->logfile;
	set_failpoint($primary, 'recovery-start:wait');
	my $call = background_sql($primary, "CALL kafka.accept_position('accepting', '$position')");
	wait_until { logged($primary, qr/fail-point "recovery-start" waits/, $log) } 'the start that accepts the position';
	$primary->wait_for_catchup($standby);
	cut_off($standby);
	set_failpoint($primary, '');
	ok($call->{run}->finish, 'the position is accepted') or diag $call->{errors};
	all_sent($primary, 'accepting');
	is_sent('accepting', [ 1, 2 ]);
	crash($primary);
	$standby->promote;
	$primary = $tables->{node} = $standby;
	query($primary, 'ALTER SYSTEM RESET primary_conninfo');    # the next standby copies the settings
	wait_until { pipeline_field($primary, 'accepting', 'reason') !~ /at byte 0/ } 'a scout to see the call';
	is_stopped($primary, 'accepting', 'diverged', 'was called before this server was promoted');
	resume_stops($primary, 'accepting', 'diverged', 'was called before this server was promoted');
	my ($held) = pipeline_field($primary, 'accepting', 'reason') =~ m{everything up to ([0-9A-F]+/[0-9A-F]+)$};
	query($primary, "CALL kafka.accept_position('accepting', '$held')");
	query($primary, 'INSERT INTO accepting VALUES (3)');
	is_sent('accepting', [ 1 .. 3 ]);
	query($primary, q(CALL kafka.drop_pipeline('accepting', force => true)));
};

subtest 'an asynchronous standby that lacks what Kafka has' => sub {
	my $standby = add_standby('on');

	cut_off($standby);
	query($primary, 'INSERT INTO fo_n VALUES (1, 1)');
	all_sent($primary, 'failover');
	crash($primary);
	$standby->promote;
	is_stopped($standby, 'failover', 'diverged',
		'Kafka holds transactions up to [0-9A-F]+/[0-9A-F]+ of timeline \d, but this server left that timeline at [0-9A-F]+/[0-9A-F]+');

	# Another promotion comes between accept_position() and its start.
	my ($fork) = pipeline_field($standby, 'failover', 'reason') =~ /(\S+)$/;
	set_failpoint($standby, 'recovery-start:wait');
	my ($hinted) = list_statements(pipeline_field($standby, 'failover', 'hint'));
	is($hinted, "CALL kafka.accept_position('failover', '$fork')", 'the hint has the position of the promotion');
	my $call = background_sql($standby, $hinted);
	wait_until { logged($standby, qr/fail-point "recovery-start" waits/) } 'the start that accepts the position';
	$standby->stop;
	$call->{run}->finish;
	clear_failpoint($standby);
	$standby->set_standby_mode;
	$standby->start;
	$standby->promote;
	wait_until { pipeline_field($standby, 'failover', 'reason') =~ /was called before/ } 'the question for a position';
	is_stopped($standby, 'failover', 'diverged', "everything up to $fork, and transactions that this server lacks");
	follow_state_hint($standby, 'failover', 'diverged', [qr/accept_position.*'$fork'/]);
};

done_testing();
