# Our own connections send each request in every version that they know, and a real broker reads it. Then the broker
# lacks one request after the other.
use strict;
use warnings;

use Dialect;
use List::Util qw(max min);
use Outages    qw(begin_foreign abort_foreign);
use Test::More;
use TransactionalKafka;

my %ranges = (
	Produce            => [ 3, 11 ],
	Fetch              => [ 4, 12 ],
	ListOffsets        => [ 2, 9 ],
	Metadata           => [ 4, 12 ],
	FindCoordinator    => [ 1, 3 ],
	CreateTopics       => [ 2, 7 ],
	InitProducerId     => [ 0, 4 ],
	AddPartitionsToTxn => [ 0, 3 ],
	EndTxn             => [ 0, 4 ],
	DescribeConfigs    => [ 1, 4 ],
	SaslAuthenticate   => [ 0, 2 ]);
my $proxy = Dialect->new('kafka');
my $node  = new_node('main');

$proxy->make_server($node);
query($node, 'CREATE TABLE versions (id int PRIMARY KEY); CREATE TABLE unsent (id int PRIMARY KEY)');
query($node, 'INSERT INTO versions VALUES (0)');
create_pipeline($node, 'versions', tables => ['versions']);

# One of the two topics exists, and Kafka would refuse to create the other one.
sub checked
{
	return query($node, <<'SQL');
SELECT item, state, found
FROM kafka.check('kafka', 'planned', '{versions, unsent}',
	options => '{"topic_prefix": "versions", "topic_config": {"retention.ms": "long"}}')
WHERE item ~ '^(topic |transaction.max|transactional ids|replicas)'
SQL
}

sub restart_worker
{
	my ($pipeline) = @_;

	query($node, "CALL kafka.$_('$pipeline')") foreach qw(pause resume);
	return;
}

my $usual = checked();
like($usual, qr/public\.versions\|ok\|it exists/,                       'kafka.check() finds a topic');
like($usual, qr/public\.unsent\|missing\|Kafka would not create it: ./, '... and a refusal');

# With this open transaction each start writes markers, which takes all requests for transactions.
begin_foreign(broker(), 'versions.public.versions', 'request_versions');
my $steps = max map { $_->[1] - $_->[0] } values %ranges;
foreach my $step (0 .. $steps)
{
	my %version = map { $_ => min($ranges{$_}->[0] + $step, $ranges{$_}->[1]) } keys %ranges;

	query($node, q(CALL kafka.pause('versions')));
	$proxy->limit_ours(map { $_ => "$version{$_}-$version{$_}" } keys %version);
	$proxy->ours;
	query($node, q(CALL kafka.resume('versions')));
	is(checked(), $usual, "step $step: kafka.check() finds the same");
	query($node, "INSERT INTO versions VALUES ($step + 1)");
	all_sent($node, 'versions');
	my %sent = map { $_ => 1 } $proxy->ours;
	is_deeply([ grep { !$sent{"$_/$version{$_}"} } sort keys %version ], [], '... and all requests were sent');
}
abort_foreign(broker(), 'request_versions');
is_sent('versions', [ 0 .. $steps + 1 ]);
is(logged($node, qr/ERROR|can't ask/),                  0, 'no start has failed');
is(query($node, 'SELECT count(*) FROM kafka.warnings'), 0, 'no answer has looked like a changed topic');
query($node, q(CALL kafka.drop_pipeline('versions', force => true)));
$proxy->limit_ours;

#
# Missing requests
#
sub lacking
{
	my ($pipeline, $options) = @_;

	return query($node, <<"SQL");
SELECT item, state FROM kafka.check('kafka', '$pipeline', '{$pipeline}', options => '$options')
WHERE state = 'missing' OR item LIKE 'request %'
SQL
}

query($node, "CREATE TABLE $_ (id int PRIMARY KEY); INSERT INTO $_ VALUES (1)")
  foreach qw(no_configs new_configs no_creation no_list no_transactions);

foreach my $range ('Produce 7-9', 'Fetch 10-12', 'InitProducerId 1-4', 'SaslHandshake 1-1')
{
	$proxy->limit(split ' ', $range);
	is(lacking('unsent', '{}'), Dialect::has_old_library() ? 'librdkafka|missing' : '',
		"with only $range kafka.check() tells whether librdkafka is too old");
}

$proxy->limit(DescribeConfigs => 'none');
is(lacking('no_configs', '{}'), 'request DescribeConfigs|ok', 'kafka.check() names a lack of DescribeConfigs');
create_pipeline($node, 'no_configs', tables => ['no_configs']);
restart_worker('no_configs');
query($node, 'INSERT INTO no_configs VALUES (2)');
is_sent('no_configs', [ 1, 2 ]);
ok(logged($node, qr/"no_configs" can't $_: .* does not know the request DescribeConfigs/), "the log says: can't $_")
  foreach 'ask for the limits of its topics', 'check that its progress topic is compacted';

# librdkafka doesn't know these versions.
$proxy->limit(DescribeConfigs => '2-4');
create_topic('new_configs.progress', { 'cleanup.policy' => 'compact,delete' });
eval {
	create_pipeline($node, 'new_configs',
		tables  => ['new_configs'],
		options => { progress_topic => 'new_configs.progress' },
		settle  => 0);
};
wait_until { logged($node, qr/"new_configs.progress" has cleanup.policy "compact,delete"/) } 'the refusal';
pass('a progress topic that expires is refused if only our own connections can read its policy');

$proxy->limit(CreateTopics => 'none');
my $options = '{"progress_topic": "no_creation.progress"}';
is( lacking('no_creation', $options),
	"request CreateTopics|ok\ntopic no_creation.progress|missing\ntopic no_creation.public.no_creation|missing",
	'without CreateTopics kafka.check() misses the topics');
create_topic('no_creation.progress', { 'cleanup.policy' => 'compact' });
create_topic('no_creation.public.no_creation');
is(lacking('no_creation', $options), 'request CreateTopics|ok', '... until they exist');
create_pipeline($node, 'no_creation',
	tables  => ['no_creation'],
	options => { progress_topic => 'no_creation.progress' });
is_sent('no_creation', [1]);
query($node, q(CREATE TABLE later (id int PRIMARY KEY); SELECT kafka.add_table('no_creation', 'later')));
ok((wait_until { logged($node, qr/lack the request CreateTopics.*"no_creation.public.later"/) } 'the reason'),
	'a pipeline that needs another topic names the request');
create_topic('no_creation.public.later');
settle($node, 'no_creation');

$proxy->limit(ListTransactions => 'none');
is(lacking('no_list', '{}'), 'request ListTransactions|ok', 'kafka.check() names a lack of ListTransactions');
create_pipeline($node, 'no_list', tables => ['no_list']);
is_sent('no_list', [1]);

$proxy->limit(map { $_ => 'none' } qw(AddPartitionsToTxn EndTxn));
is(lacking('no_transactions', '{}'), 'transactions|missing', 'no pipeline can do without transactions');

is($proxy->refused, '', 'no request had a version that the broker lacks');
done_testing();
