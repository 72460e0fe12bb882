# Exactly once, at whatever step the worker fails. Runs every fail-point that the library lists with an error, with the
# end of the process, and with SIGKILL, which crashes the whole server. The short tier takes one of the three for each.
use strict;
use warnings;

use Clones qw(move_data_directory);
use IPC::Run ();
use List::Util qw(uniq);
use Scenario qw(hold_at terminate_and_set_failpoint);
use Test::More;
use TransactionalKafka;
use Workload;

my $seed = seed();
my $concurrent = 1 + int(rand(3));
note "seed: TK_SEED=$seed, max_concurrent_checkpoints=$concurrent";

my $pipeline = 'failpoints';
my $node     = new_node('main');
my $workload =
  Workload->new($node, $pipeline,
	options => { checkpoint_interval => '5ms', retained_checkpoints => 10000, max_concurrent_checkpoints => $concurrent });

#
# Ways to make a worker reach a fail-point. Each function returns when that has happened, or can't happen any more.
#

my ($point, $action, $armed_at);    # of this round

# The worker has failed at the expected place: the last lines of its log say so.
sub hit { return logged($node, qr/fail-point "\Q$point\E"/, $armed_at); }

sub until_hit_or
{
	my ($passed, $what) = @_;

	wait_until { hit() || eval { $passed->() } } "$point:$action or $what";
	return;
}

sub all_covered { return query($node, q{SELECT kafka.wait_for(timeout => '0')}) eq 't'; }

# Waits until the pipeline runs in a new process.
sub runs_anew
{
	my ($old) = @_;
	my $pid = worker_pid($node, $pipeline);

	return $pid && $pid ne ($old || '') && state($node, $pipeline) eq 'running';
}

# Makes one checkpoint after the other.
sub by_workload
{
	$workload->run;
	until_hit_or(\&all_covered, 'all in Kafka');
	return;
}

# Makes the worker recover from a prepared checkpoint, which Kafka may or may not have committed. Only in the second
# case the worker commits it again.
sub by_recovery
{
	my $where = $action eq 'kill' && $point !~ /redrive/ ? 'after-kafka-commit' : 'after-prepare-commit';

	return if $point eq $where;
	hold_at($node, $where, sub { $workload->run });
	my $pid = terminate_and_set_failpoint($node, $pipeline, "$point:$action");
	eval { start_anew($node, $pipeline) };
	until_hit_or(sub { runs_anew($pid) }, 'recovery');
	return;
}

# Starts the pipeline on another site, where it asks for its original.
sub by_moving
{
	query($node, "CALL kafka.pause('$pipeline')");
	$node->stop;
	move_data_directory($node);
	$node->start;
	eval { query($node, "CALL kafka.resume('$pipeline')") };
	until_hit_or(sub { runs_anew() }, 'the start');
	return;
}

# Stops the pipeline in an orderly way.
sub by_orderly_stop
{
	my $pid = worker_pid($node, $pipeline);

	# this fails if the server has crashed meanwhile
	eval { start_anew($node, $pipeline) };
	until_hit_or(sub { runs_anew($pid) }, 'a new start');
	return;
}

# Waits for what a pipeline does a second after it has sent everything.
sub by_idling
{
	by_workload();
	until_hit_or(sub { query($node, q{SELECT count(*) FROM kafka.checkpoint WHERE state = 'prepared'}) eq '0' },
		'the mark of the last checkpoint');
	return;
}

# Starts a pipeline for the first time: creates another one on the same tables, and checks that it captures everything
# from then on.  The rows that are there already are copied.
sub by_creation
{
	my $other  = 'other_' . ++$workload->{others};
	my $output = '';
	my $call   = IPC::Run::start(
		[ 'psql', '-XAtq', '-v', 'ON_ERROR_STOP=1', '-d', $node->connstr('postgres'), '-c',
			"CALL kafka.create_pipeline('$other', 'kafka', tables => '{ledger}', options => '{\"snapshot\": \"initial\"}')" ],
		'<', \undef, '>&', \$output);

	until_hit_or(
		sub {
			$call->pump_nb;
			!$call->pumpable && query($node, 'SELECT count(*) FROM kafka.snapshot WHERE finished_at IS NULL') eq '0';
		},
		'the new pipeline');
	return sub {
		# After an error there is no pipeline. After a crash there is one if its definition was committed, and it starts
		# by itself.
		$call->finish;
		create_pipeline($node, $other, tables => ['ledger'])
		  if query($node, "SELECT count(*) FROM kafka.pipelines WHERE pipeline = '$other'") eq '0';
		wait_for_state($node, $other, 'running');
		$workload->run;
		my $run  = $workload->{run};
		my @want = split /\n/, query($node, "SELECT tx FROM ledger WHERE tx LIKE '$run.%' ORDER BY tx");
		my @got  = consume_until("$other.public.ledger",
			sub { @want <= grep { /^$run\./ } values_of('after.tx', @_) });

		is_deeply([ sort grep { /^$run\./ } values_of('after.tx', @got) ], \@want,
			"$point:$action: what committed after the pipeline was made is in it once");
		query($node, "CALL kafka.drop_pipeline('$other', force => true)");
	};
}

my %ways = (
	workload => \&by_workload,
	recovery => \&by_recovery,
	stop     => \&by_orderly_stop,
	idling   => \&by_idling,
	moving   => \&by_moving,
	creation => \&by_creation
);

# The way that is tried first. Each way that is tried in vain costs time.
sub likely_way
{
	return 'creation' if $point =~ /^(after-slot-create|snapshot-)/;
	return 'recovery' if $point =~ /recovery|progress-read|redrive|init-transactions|decide|start/;
	return 'moving'   if $point eq 'after-probes';
	return 'idling'   if $point =~ /-mark$/;
	return 'stop'     if $point =~ /^(orderly-stop|position-recorded)$/;
	return 'workload';
}

sub fail_once
{
	my @ways = uniq(likely_way(), qw(workload idling recovery stop creation));
	my @finish;

	$armed_at = -s $node->logfile;
	# this fails if the worker was faster and the server has crashed already
	eval { set_failpoint($node, "$point:$action") };
	foreach my $way (@ways)
	{
		last if hit();
		push @finish, grep { ref } $ways{$way}->();
	}
	ok(hit(), "$point:$action is met") or diag('tried: ' . join ', ', @ways);

	if ($action eq 'kill' && hit())
	{
		await_crash($node);
		clear_failpoint($node);
		$node->start;
	}
	else
	{
		# meanwhile more transactions commit
		$workload->run(transactions => 5);
		set_failpoint($node, '');
		# after an error an operator resumes the pipeline; after the end of the process the launcher starts it again
		start_anew($node, $pipeline) if $action eq 'error';
	}
	$workload->run(transactions => 5);
	$workload->arrives("$point:$action");
	$_->() for @finish;
	return;
}

# A repair of markers needs an offline partition, so brokers/offline_partition.pl fails there. kafka.repair() needs a damaged
# topic, so verify/repair_faults.pl loops over its fail-points. verify/repairer.pl has that of a verification,
# and pipelines/giving_way.pl those of a shedder.
my @points = grep { $_ ne 'amid-repair' && !/^(?:mend|verify|relay|shed|topic)-/ }
  split /\n/, query($node, 'SELECT kafka.failpoints()');
cmp_ok(scalar @points, '>=', 12, 'the library is built with fail-points');
my @actions = qw(error exit kill);
my $turn    = $seed;
foreach my $name (@points)
{
	foreach my $how (is_check_all() ? @actions : $actions[ $turn++ % @actions ])
	{
		($point, $action) = ($name, $how);
		fail_once();
	}
}

# Fails in the middle of a transaction, at any record of it.
foreach my $i (1 .. by_tier(1, 4))
{
	my $visit = 1 + int(rand(80));

	($point, $action) = ('after-append', "exit\@$visit");
	$armed_at = -s $node->logfile;
	set_failpoint($node, "$point:$action");
	# records are counted from the start of the process
	by_orderly_stop();
	wait_until { $workload->run; hit() } "record $visit";
	set_failpoint($node, '');
	$workload->arrives("$point:$action");
}

#
# kill -9 of the server while the worker stands exactly between two steps
#

sub stand_at
{
	($point) = @_;
	hold_at($node, $point, sub { $workload->run });
	return;
}

sub crash_and_go_on
{
	crash($node);
	clear_failpoint($node);
	$node->start;
	$workload->arrives("crash at $point");
	return;
}

my $newest = q{FROM kafka.checkpoint ORDER BY checkpoint_id DESC LIMIT 1};

stand_at('after-prepare-commit');
my ($id, $state) = split /\|/, query($node, "SELECT checkpoint_id, state $newest");
is($state, 'prepared', 'between prepare and Kafka\'s commit: the row says prepared');
cmp_ok(scalar $workload->consume_new('stream', isolation => 'read_uncommitted'), '>', 0, '... the broker has records');
is(scalar $workload->consume_new('stream'), 0, '... no consumer sees one');
crash_and_go_on();
is(query($node, "SELECT state, attempt, outcome, outcome_reason FROM kafka.checkpoints WHERE checkpoint_id = $id"),
	'committed|1|redriven|', '... the start has committed the checkpoint\'s transaction');

stand_at('after-kafka-commit');
my $seen;
($id, $state) = split /\|/, query($node, "SELECT checkpoint_id, state $newest");
is($state, 'prepared', 'between Kafka\'s commit and the mark: the row says prepared');
wait_until { $seen = $workload->consume_new('ledger') } 'what Kafka has committed';
is(query($node, "SELECT transactions FROM kafka.checkpoint WHERE checkpoint_id = $id"), $seen,
	'... consumers see its transactions');
crash_and_go_on();
is(query($node, "SELECT state, attempt, outcome, transactions FROM kafka.checkpoints WHERE checkpoint_id = $id"),
	"committed|1|already_committed|$seen", '... the checkpoint was committed then, and is not made again');

#
# All of them together
#

$workload->check_all;
my ($committed, $transactions, $records) = split /\|/,
  query($node, q{SELECT count(*), sum(transactions), sum(records) FROM kafka.checkpoints WHERE state = 'committed'});
is($committed, $workload->{log}->{ledger}->transactions,
	'each Kafka transaction is a committed row of kafka.checkpoints');
is($transactions, scalar @{ $workload->{checked}->{ledger} }, '... which counts its transactions');
is($records, $transactions + @{ $workload->{checked}->{stream} }, '... and its records');

done_testing();
