# For tests of failures between the two commits: the pipeline of a workload is stopped at a step of a checkpoint while
# something fails, and then the checkpoint's outcome is checked.
#
#   my $scenario = Scenario->new($workload);
#   my $held = $scenario->stand_at('after-prepare-commit');     the row of kafka.checkpoint, as a hash, and more (below)
#   $scenario->replace_worker;                                  its process ends there, the next one starts
#   $scenario->heals('what happened');                          all is in Kafka once, in commit order, whole
#   $scenario->same_offsets($held, 'what happened');            the broker's own records of it were committed
#   $scenario->became($held, 'committed|1|redriven', 'what happened');
#
# The functions that it exports on request need no workload.
package Scenario;

use strict;
use warnings;

use Exporter qw(import);
use Session ();
use Test::More;
use KafkaRequest;
use TransactionalKafka;

our @EXPORT_OK = qw(hold_at let_worker_fail terminate_and_set_failpoint is_caught_up);

sub await_failpoint
{
	my ($node, $point, $log) = @_;

	wait_until { logged($node, qr/fail-point "\Q$point\E" waits/, $log) } "the worker at $point";
	return;
}

# Calls $write, which must cause a checkpoint, and returns when the worker waits at the fail-point. With
# visit => N the worker waits only at its N-th visit.
#
# A checkpoint can be re-driven only if it has the description of its Kafka transaction, for which the worker waits half
# a second. That is too short on a busy machine, so the worker is held until the broker has answered a later question.
sub hold_at
{
	my ($node, $point, $write, %o) = @_;
	my $log = -s $node->logfile;
	my $first = $point =~ /^(after-prepare-commit|before-kafka-commit)$/ ? 'before-prepare-commit' : $point;

	set_failpoint($node, "$first:wait" . ($o{visit} ? "\@$o{visit}" : ''));
	$write->();
	await_failpoint($node, $first, $log);
	return if $first eq $point;
	describe_transaction($o{broker} || broker(), 'later');
	set_failpoint($node, "$point:wait");
	return await_failpoint($node, $point, $log);
}

# Lets the worker, which waits at a fail-point, continue with a setting under which it fails. The next worker has the
# other setting. The postmaster is suspended meanwhile, so that the next worker can't start too early.
sub let_worker_fail
{
	my ($node, $pipeline, $setting, $next) = @_;
	my $pid = worker_pid($node, $pipeline);
	my $session = Session->new($node, 'postgres');
	my $set = sub {
		my (undef, $error) = $session->run('ALTER SYSTEM SET transactional_kafka.failpoints = ' . quote($_[0]));
		die $error if defined $error;
	};

	$set->($setting);
	freeze($node->{_pid});
	kill 'HUP', $pid;
	wait_until { !TransactionalKafka::running($pid) } "the end of worker $pid";
	$set->($next);
	kill $_, $node->{_pid} foreach qw(HUP CONT);
	$session->finish;
	return;
}

# Ends the worker where it is, and sets a fail-point that only the next worker knows, because a worker reads the
# configuration when it starts. Returns the old process id.
sub terminate_and_set_failpoint
{
	my ($node, $pipeline, $setting) = @_;

	query($node, 'ALTER SYSTEM SET transactional_kafka.failpoints = ' . quote($setting));
	my $pid = terminate_worker($node, $pipeline);

	# The next worker may have crashed the server already.
	kill 'HUP', $node->{_pid};
	return $pid;
}

# The same as all_sent(), with a name for the assertion.
sub is_caught_up
{
	my ($node, $pipeline, $name) = @_;
	my $timeout = $PostgreSQL::Test::Utils::timeout_default;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is(query($node, "SELECT kafka.wait_for(pipeline => '$pipeline', timeout => '${timeout}s')"), 't', $name);
}

sub new
{
	my ($class, $workload) = @_;
	return bless { workload => $workload, map { $_ => $workload->{$_} } qw(node pipeline broker) }, $class;
}

# Returns the latest checkpoint as { column => value }. Nulls are '', and so are all values if there is none.
sub newest
{
	my ($self) = @_;
	my @columns = qw(checkpoint_id state attempt transactional_id producer_id producer_epoch kafka_start_ms transactions records);
	my %row;

	my @values = split /\|/,
	  query($self->{node}, 'SELECT ' . join(', ', @columns) . ' FROM kafka.checkpoint ORDER BY checkpoint_id DESC LIMIT 1'), -1;

	@row{@columns} = @values ? @values : ('') x @columns;
	return \%row;
}

# Runs the workload until the worker waits at a fail-point in a checkpoint. Returns the columns of the latest row, and
# "offsets": those of the ledger's records that the broker has and no test has checked yet, committed or not.
sub stand_at
{
	my ($self, $point) = @_;

	hold_at($self->{node}, $point, sub { $self->{workload}->run(transactions => 5) }, broker => $self->{broker});
	my $held = $self->newest;
	$held->{offsets} = [ map { $_->{offset} } $self->{workload}->consume_new('ledger', isolation => 'read_uncommitted') ];
	return $held;
}

sub await
{
	my ($self, $point, $log) = @_;

	return await_failpoint($self->{node}, $point, $log);
}

# Ends the worker where it is. The launcher starts the next one, which reaches this fail-point.
sub replace_worker
{
	my ($self, $failpoint) = @_;
	my $setting = defined $failpoint ? $failpoint : '';
	my $log = -s $self->{node}->logfile;

	terminate_and_set_failpoint($self->{node}, $self->{pipeline}, $setting);
	$self->await($1, $log) if $setting =~ /^(.*):wait/;
	return;
}

sub go_on { my ($self) = @_; set_failpoint($self->{node}, ''); return; }

# Waits until the pipeline has recovered by itself, and checks that everything is in Kafka.
sub heals
{
	my ($self, $what) = @_;
	my $node = $self->{node};

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$self->{workload}->heals($what);
	is(query($node, 'SELECT state, reason FROM kafka.pipelines WHERE pipeline = ' . quote($self->{pipeline})), 'running|',
		'... and the pipeline runs, without a complaint');
	return;
}

# Checks what the view shows for this checkpoint: "state|attempt|outcome", and a reason that matches, or none if none is
# given.
sub became
{
	my ($self, $held, $expected, $what, $reason) = @_;
	my ($row, $why) = query($self->{node}, 'SELECT state, attempt, outcome, outcome_reason FROM kafka.checkpoints '
		  . "WHERE checkpoint_id = $held->{checkpoint_id}") =~ /^(.*?\|.*?\|.*?)\|(.*)$/;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is($row, $expected, "$what: the checkpoint is $expected");
	return like($why, defined $reason ? $reason : qr/^$/, '... with its reason');
}

# Returns the offsets of its ledger records, one for each transaction. They come first; the broker may also have those
# of the next checkpoint.
sub of
{
	my ($self, $held) = @_;
	my @offsets = @{ $held->{offsets} };

	splice @offsets, $held->{transactions} if @offsets > $held->{transactions};
	return @offsets;
}

# Returns how many of them were committed there.
sub kept
{
	my ($self, $held) = @_;
	my %checked = map { $_ => 1 } @{ $self->{workload}->{checked}->{ledger} };

	return scalar grep { $checked{$_} } $self->of($held);
}

sub same_offsets
{
	my ($self, $held, $what) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	cmp_ok($held->{transactions}, '>', 0, "$what: the checkpoint had transactions");
	return is($self->kept($held), $held->{transactions}, '... whose records are committed where they were: the same offsets');
}

sub other_offsets
{
	my ($self, $held, $what) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	cmp_ok(scalar @{ $held->{offsets} }, '>', 0, "$what: the broker had records of the checkpoint");
	return is($self->kept($held), 0, '... of which none was committed: they were produced again, at other offsets');
}

# Returns what Kafka's coordinator says about the checkpoint's transactional id.
sub describe { my ($self, $held) = @_; return describe_transaction($self->{broker}, $held->{transactional_id}); }

sub await_transaction
{
	my ($self, $held, $state) = @_;
	my $found;

	wait_until { $found = $self->describe($held); $found->{state} eq $state } "$state of $held->{transactional_id}";
	return $found;
}

# Returns a column of the pipeline's statistics.
sub stat_of
{
	my ($self, $column) = @_;
	return query($self->{node}, "SELECT $column FROM kafka.stat_checkpoints WHERE pipeline = " . quote($self->{pipeline}));
}

# Checks that there was no sticky state and no crash, and that the counters match the rows.
sub ends_well
{
	my ($self) = @_;
	my $outcomes = q{SELECT count(*) FILTER (WHERE outcome = 'redriven'), count(*) FILTER (WHERE outcome = 'already_committed'),
		count(*) FILTER (WHERE outcome = 'replayed') FROM kafka.checkpoints};

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is($self->stat_of('redriven, already_committed, replayed'), query($self->{node}, $outcomes), 'the counters of outcomes');
	is(logged($self->{node}, qr/stops as|has stopped/), 0, 'nothing of it has stopped the pipeline');
	is(logged($self->{node}, qr/PANIC|was terminated by signal/), 0, 'no process of the server has crashed');
	$self->{workload}->check_all;
	return;
}

1;
