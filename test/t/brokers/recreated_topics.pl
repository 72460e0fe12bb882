# Topics are deleted and created again so quickly that no client sees them missing. A client only sees that their ids
# have changed, which can corrupt the memory of librdkafka 2.4 to 2.9. "test/run/matrix 17" has such a version.
# Topics are also replaced while records are on their way.
use strict;
use warnings;

use KafkaRequest qw(delete_topic);
use Outages qw(await_metadata recreate_topic);
use Proxy;
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

# glibc overwrites all memory that is freed, so that a later use of it doesn't go unnoticed.
local $ENV{GLIBC_TUNABLES} = 'glibc.malloc.tcache_count=0:glibc.malloc.perturb=165';

my $node = new_node('main');
my @tables = map { "t$_" } 1 .. 6;

create_server($node, options => { 'topic.metadata.refresh.interval.ms' => 1000 });
query($node, "CREATE TABLE $_ (id int PRIMARY KEY); INSERT INTO $_ VALUES (0)") foreach @tables;
create_pipeline($node, 'recreated', tables => \@tables, options => { topic_partitions => 1 });

foreach my $round (1 .. by_tier(2, 4))
{
	recreate_topic(broker(), "recreated.public.$_", 1) foreach @tables;
	await_metadata(broker());
	wait_until { query($node, q(SELECT count(*) FROM kafka.warnings WHERE kind = 'rows_missing')) == @tables }
	'a warning for each table';

	query($node, q(CALL kafka.repair('recreated')));
	query($node, "INSERT INTO $_ VALUES ($round)") foreach @tables;
	settle($node, 'recreated');
	is_deeply(
		[ map { [ sort { $a <=> $b } values_of('after.id', consume("recreated.public.$_")) ] } @tables ],
		[ ([ 0 .. $round ]) x @tables ],
		"round $round: after a repair each new topic has each row once");
}
query($node, q(CALL kafka.drop_pipeline('recreated')));

subtest 'a topic that is replaced amid a transaction receives all of it, and not only its second half' => sub {
	my $topic = 'torn.public.torn';

	create_server($node, name => 'torn');
	query($node, 'CREATE TABLE torn (id int PRIMARY KEY)');
	create_pipeline($node, 'torn', server => 'torn', tables => ['torn'], options => { topic_partitions => 1 });
	query($node, 'INSERT INTO torn VALUES (0)');
	all_sent($node, 'torn');

	set_failpoint($node, 'after-append:wait@600');
	query($node, 'INSERT INTO torn SELECT generate_series(1, 3000)');
	wait_until { logged($node, qr/fail-point "after-append" waits/) } 'the middle of the transaction';
	wait_until { consume($topic, isolation => 'read_uncommitted') > 100 } 'its first records at the broker';
	delete_topic(broker(), $topic) == 0 or die "$topic is not deleted";
	wait_until { KafkaRequest::partition_error(broker(), $topic, 0) != 0 } 'the deletion';
	create_topic($topic);
	set_failpoint($node, '');
	all_sent($node, 'torn');
	is_deeply([ values_of('after.id', consume($topic)) ], [ 1 .. 3000 ], 'the transaction is whole');
	ok(logged($node, qr/WARNING:  pipeline "torn" restarts: topic "\Q$topic\E" was deleted and created again/),
		'the log explains the new start');
};

# librdkafka may never report these records. That is a race, so a proxy withholds the reports here.
subtest 'records on their way to a replaced topic are not awaited until checkpoint_timeout' => sub {
	my $produce = 0;
	my $topic   = 'stranded.public.t';
	my $proxy   = Proxy->new;
	my $broker  = $proxy->broker('proxied');

	create_server($node, name => 'proxied', broker => $proxy->address);
	query($node, 'CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)');
	create_pipeline($node, 'stranded', server => 'proxied', tables => ['t'], options => { topic_partitions => 1 });
	wait_until { query($node, "SELECT id FROM kafka.written_topic WHERE topic = '$topic'") } 'the id of the topic';

	$proxy->rule('lose-request', $produce);
	query($node, 'INSERT INTO t VALUES (2)');
	wait_until { $proxy->hits } 'the record to be on its way';
	recreate_topic($broker->address, $topic, 1);
	ok((wait_until { logged($node, qr/restarts: topic "\Q$topic\E" was deleted and created again/) } 'the restart'),
		'the worker gives up its producers');
	$proxy->rule('pass');
	$proxy->hang_up;
	all_sent($node, 'stranded');
	is_deeply([ values_of('after.id', consume($topic, broker => $broker->address)) ], [2], 'the new topic has the record');
	is(query($node, q(SELECT kind FROM kafka.warnings WHERE pipeline = 'stranded')), 'rows_missing',
		'a warning tells of the earlier rows');
};

$node->stop;
is(logged($node, qr/was terminated by signal/), 0, 'no process has crashed');

done_testing();
