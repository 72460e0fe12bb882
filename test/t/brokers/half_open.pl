# The network between pipeline and broker fails: requests and answers are lost while the connection stays open, or the
# connection breaks in the middle of a request. Whatever is lost, in particular the answer to a commit, everything
# arrives exactly once, in commit order.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;
use Proxy;
use Workload;

# the numbers of Kafka's requests
my %kinds = (Produce => 0, Metadata => 3, InitProducerId => 22, AddPartitionsToTxn => 24, EndTxn => 26);
my @rules = qw(lose-request lose-answer cut-request cut-answer);
my %one_rule = (Produce => 'cut-request', Metadata => 'cut-answer', InitProducerId => 'lose-answer',
	AddPartitionsToTxn => 'lose-request', EndTxn => 'cut-answer');

my $proxy  = Proxy->new;
my $broker = $proxy->broker('proxied');
my $direct = $broker->address;

# The workload reads from the broker directly. The pipeline's server connects through the proxy.
my $node = new_node('main');
create_server($node, broker => $proxy->address);
my $workload = Workload->new($node, 'half_open',
	broker  => $direct,
	options => { transaction_timeout => '4s', checkpoint_interval => '20ms', retained_checkpoints => 10000 });

sub set_timeout
{
	my ($timeout) = @_;

	query($node, qq(SELECT kafka.alter_pipeline('half_open', '{"transaction_timeout": "$timeout"}')));
	settle($node, 'half_open');
	return;
}

$workload->heals('through the proxy');
foreach my $kind (sort keys %kinds)
{
	foreach my $rule (is_check_all() ? @rules : $one_rule{$kind})
	{
		my $what = "$kind, $rule";

		$proxy->rule($rule, $kinds{$kind});
		$workload->run(transactions => 3);
		# requests that only a start sends
		query($node, q{SELECT kafka.alter_pipeline('half_open', '{}')}) if $kind =~ /InitProducerId|Metadata/;
		ok((wait_until { $proxy->hits } $what), "$what: met");
		$proxy->rule('pass');
		$workload->heals($what);
	}
}

#
# The answer to a commit is lost forever, because the worker ends before it could be repeated. Kafka must not abort the
# transaction meanwhile.
#
set_timeout('5min');
foreach my $rule (qw(lose-request lose-answer))
{
	$proxy->rule($rule, $kinds{EndTxn});
	$workload->run(transactions => 3);
	wait_until { $proxy->hits } 'a commit';
	my ($id, $state) = split /\|/,
	  query($node, q{SELECT checkpoint_id, state FROM kafka.checkpoint ORDER BY checkpoint_id DESC LIMIT 1});
	is($state, 'prepared', "EndTxn, $rule: the worker does not know whether Kafka has the checkpoint");
	if ($rule eq 'lose-answer')
	{
		# it has
		my $seen;
		wait_until { $seen = $workload->consume_new('ledger') } 'the commit that was not confirmed';
		cmp_ok($seen, '>', 0, '... consumers do');
	}
	else
	{
		is(scalar $workload->consume_new('ledger'), 0, '... consumers see nothing of it');
	}
	set_failpoint($node, 'recovery-start:wait');
	terminate_worker($node, 'half_open');
	$proxy->rule('pass');
	set_failpoint($node, '');
	$workload->heals("EndTxn, $rule, and the end of its worker");
	is(query($node, "SELECT state, attempt, outcome FROM kafka.checkpoints WHERE checkpoint_id = $id"),
		'committed|1|' . ($rule eq 'lose-answer' ? 'already_committed' : 'redriven'),
		'... the start has committed it, unless Kafka had done so already');
}

#
# No answer at all arrives. This is reported in time, and stopping the server doesn't wait for an answer.
#
set_timeout('4s');
$workload->start(rate => 40);
$workload->await_progress(10);
$proxy->rule('lose-answer', $kinds{Produce});
like((wait_until { pipeline_field($node, 'half_open', q(CASE state WHEN 'retrying' THEN reason END)) } 'the outage'),
	qr/(no answer from Kafka|Kafka failed) while /, 'no answers: the view shows it');
$workload->await_commits(40);
pass('... commits go on');
$proxy->rule('pass');
$workload->await_progress(10);
$workload->stop;
$workload->heals('no answers for a while');

is(logged($node, qr/stops as|has stopped/), 0, 'nothing of it has stopped the pipeline');
is(logged($node, qr/PANIC|was terminated by signal/), 0, 'no process of the server has crashed');
$workload->check_all;
done_testing();
