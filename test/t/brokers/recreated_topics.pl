# Topics are deleted and created again so quickly that no client sees them missing. A client only sees that their ids
# have changed, which can corrupt the memory of librdkafka 2.4 to 2.9. "test/run/matrix 17" has such a version.
use strict;
use warnings;

use Outages qw(await_metadata recreate_topic);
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

$node->stop;
is(logged($node, qr/was terminated by signal/), 0, 'no process has crashed');

done_testing();
