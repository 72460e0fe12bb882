# A start that crashes at any point is repeated, and it never draws wrong conclusions from what the crashed start has
# left.
use strict;
use warnings;

use List::Util qw(shuffle);
use Scenario qw(hold_at terminate_and_set_failpoint);
use Test::More;
use TransactionalKafka;

seed();

subtest 'a start that is crashed between any two of its steps, with Kafka down too, succeeds in the end' => sub {
	my $broker = start_broker('start');
	my $start = new_node('start');
	my $points = join '|', grep { !/^(after-slot-create|after-probes|reading-wal|transaction-decoded)$/ }	# not every start reaches these
	  (query($start, 'CREATE EXTENSION transactional_kafka; SELECT kafka.failpoints()') =~ /\A(.*)^after-begin$/ms)[0] =~ /\S+/g;
	my @points = split /\|/, $points;
	my @doubts = qw(after-flush before-prepare-commit after-prepare-commit after-kafka-commit after-slot-confirm);
	my $n = 0;

	cmp_ok(scalar @points, '>=', 7, "fail-points of a start: @points");
	create_server($start, broker => $broker->address);
	query($start, 'CREATE TABLE s (id int PRIMARY KEY)');

	# In the very first start, the crash leaves a slot that the next start doesn't know.
	my $log = -s $start->logfile;
	set_failpoint($start, 'after-slot-create:kill');
	my $call = background_sql($start, q(CALL kafka.create_pipeline('s', 'kafka', '{s}')));
	wait_until { logged($start, qr/fail-point "after-slot-create" crashes/, $log) } 'the crash after the slot was made';
	await_crash($start);
	$call->{run}->finish;
	clear_failpoint($start);
	$start->start;
	wait_for_state($start, 's', 'running');
	is(query($start, 'SELECT count(*) FROM pg_replication_slots'), 1, 'one slot after a first start that crashed');

	# failpoints.pl reaches each of the fail-points, so the short tier takes one for each action.
	my @rounds = shuffle map { my $point = $_; map { [ $point, $_ ] } qw(error exit kill hang) } @points;
	my %taken;
	foreach my $round (grep { is_check_all() || !$taken{ $_->[1] }++ } @rounds)
	{
		my ($point, $action) = @$round;
		my $doubt = $point =~ /redrive/ ? 'after-prepare-commit' : $doubts[ rand @doubts ];

		# A checkpoint is interrupted at some step,
		hold_at($start, $doubt, sub { query($start, 'INSERT INTO s VALUES (' . ++$n . ')') }, broker => $broker->address);

		# and the following start as well.
		$log = -s $start->logfile;
		terminate_and_set_failpoint($start, 's', "$point:" . ($action eq 'hang' ? 'wait' : $action));
		eval { start_anew($start, 's') };    # this fails if the server has crashed already
		wait_until { logged($start, qr/fail-point "$point"/, $log) } "$doubt, then $point:$action";
		$broker->suspend if $action eq 'hang';
		if ($action eq 'kill')
		{
			await_crash($start);
			clear_failpoint($start);
			$start->start;
		}
		else
		{
			set_failpoint($start, '');
		}
		if ($action eq 'hang')
		{
			# The next start meets a broker that doesn't answer.
			terminate_worker($start, 's');
			$broker->resume;
		}
		start_anew($start, 's');
		next if rand() < 0.5;    # or it crashes again before it ran
		settle($start, 's');
	}

	# the broker is down, and doesn't only hang
	$broker->kill9;
	query($start, 'INSERT INTO s VALUES (' . ++$n . ')');
	terminate_worker($start, 's');
	wait_until { pipeline_field($start, 's', q(state || ': ' || reason)) =~ /^retrying: .*Kafka failed while looking for/ }
	'a start without Kafka to fail, and to say so';
	$broker->start;
	start_anew($start, 's');
	wait_for_state($start, 's', 'running');

	is_sent('s', [ 1 .. $n ], broker => $broker->address);
	is(logged($start, qr/stops as/), 0, 'there was no verdict against the pipeline');
	$start->stop;
	return;
};

done_testing();
