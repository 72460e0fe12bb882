# Three brokers with three replicas, under load: coordinators and leaders move, and the whole cluster stops. It needs
# some minutes, so only "make cluster" runs it.
use strict;
use warnings;

use Test::More;
use Outages qw(join_broker leaders await_leaders hold_at);
use TransactionalKafka;
use Workload;

plan skip_all => 'run by "make cluster"' unless $ENV{TK_CLUSTER};

my @settings = qw(default.replication.factor=3 min.insync.replicas=2 offsets.topic.replication.factor=3
  transaction.state.log.replication.factor=3 transaction.state.log.min.isr=2 transaction.state.log.num.partitions=6
  broker.session.timeout.ms=4000 auto.leader.rebalance.enable=false);
my @brokers = (start_broker('node1', @settings));
push @brokers, map { join_broker($brokers[0], $_, @settings) } 2, 3;

my $node     = new_node('main');
my $workload = Workload->new($node, 'cluster',
	broker  => $brokers[0]->address,
	options => { retained_checkpoints => 10000 });

# Only the first broker has a controller, so the others can't answer before it is there.
sub start_all
{
	$_->start foreach @brokers;
	return;
}

sub heals
{
	my ($what) = @_;

	$workload->await_progress(5);
	$workload->stop;

	# The check reads the topics' logs, which only a leader hands out.
	foreach my $log (values %{ $workload->{log} })
	{
		await_leaders($brokers[0]->address, $log->{topic}, 1);
		$log->{broker} = $brokers[ (leaders($brokers[0]->address, $log->{topic}))[0] - 1 ]->address;
	}
	$workload->heals($what);
	return;
}

$workload->start(rate => 20);
foreach my $broker (@brokers[ 1, 2 ])
{
	$workload->await_progress(5);
	$broker->restart;
}
heals('one broker after the other restarts');

foreach my $how (qw(stop kill9))
{
	$workload->start(rate => 20);
	$workload->await_progress(5);
	$_->$how foreach reverse @brokers;
	start_all();
	heals("$how of the whole cluster");

	foreach my $point (qw(after-flush before-kafka-commit))
	{
		hold_at($node, $point, sub { $workload->start(rate => 20) });
		$_->$how foreach reverse @brokers;
		terminate_worker($node, 'cluster') if $point eq 'after-flush';
		set_failpoint($node, '');
		start_all();
		heals("$how of the whole cluster at $point");
	}
}

is(logged($node, qr/stops as|has stopped/), 0, 'no outage has stopped the pipeline');
diag 'repairs: ', logged($node, qr/writes its transaction markers again/);
$workload->check_all;
done_testing();
