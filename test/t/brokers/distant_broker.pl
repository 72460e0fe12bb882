# A distant broker: each round trip takes 80 ms more. This makes commits slow, but it is no reason to replace producers,
# which would take several round trips for each checkpoint. After a repeated commit they are replaced:
# protocol/lost_requests.pl tests this.
use strict;
use warnings;

use Proxy;
use Scenario qw(hold_at);
use Test::More;
use TransactionalKafka;

my $node = new_node('main');
my $proxy = Proxy->new;
my $broker = $proxy->broker('distant');

$proxy->delay(0.08);

# With a rack in a Fetch request, a broker may send the reader of the progress topic to a follower that lags.
$proxy->watch(1, 'rack-of-ours');
create_server($node, broker => $proxy->address, options => { 'client.rack' => 'rack-of-ours' });
query($node, 'CREATE TABLE far (id serial PRIMARY KEY)');
create_pipeline($node, 'far', tables => ['far'], options => { checkpoint_interval => 0, retained_checkpoints => 1000 });

# kafka.wait_for() asks the coordinator whether the records are visible.
my $rows = by_tier(6, 15);
foreach my $i (1 .. $rows)
{
	hold_at($node, 'after-prepare-commit', sub { query($node, 'INSERT INTO far DEFAULT VALUES') },
		broker => $proxy->address);
	set_failpoint($node, '');
	is(query($node, "SELECT kafka.wait_for(pipeline => 'far', timeout => '5min')"), 't', "row $i is there");
}

my ($checkpoints, $described, $ids, $producers) = split /\|/, query($node, <<'SQL');
SELECT count(*), count(producer_epoch), count(DISTINCT transactional_id),
  count(DISTINCT (transactional_id, producer_id, producer_epoch))
FROM kafka.checkpoints WHERE pipeline = 'far'
SQL
is($checkpoints, $rows, 'each with a checkpoint of its own');
is($described, $rows, '... whose Kafka transaction is known');
is($ids, 2, 'the pipeline has used both transactional ids');
is($producers, 2, '... and none of their producers was replaced');
is_deeply([ values_of('after.id', consume('far.public.far', broker => $broker->address)) ], [ 1 .. $rows ],
	'a consumer has all rows, once and in their order');
is($proxy->watched, 0, 'the start has read the progress topic without client.rack, so from the leader');

$proxy->watch(1, 'transactional_kafka');
with_new_worker { start_anew($node, 'far') } $node, 'far';
cmp_ok($proxy->watched, '>', 0, '... and the proxy does see the Fetch requests of a start');
done_testing();
