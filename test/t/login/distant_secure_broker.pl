# A broker on another continent: each round trip takes 300 or 400 ms, and a connection with TLS and SASL needs seven of
# them. That is longer than the worker waits at a time, so each wait must continue where the previous one has ended.
use strict;
use warnings;

use Test::More;
use LockedBroker;
use TransactionalKafka;

# SCRAM takes the most round trips, but the system's librdkafka may be too old for it.
my $newer = $ENV{TK_NEWER_LIBRDKAFKA};
local $ENV{LD_LIBRARY_PATH} = $newer if $newer;

my $locked = LockedBroker->new;
my $proxy  = $locked->start_proxy;
my $node   = new_node('main');

$locked->grant_pipeline('User:shop', 'far');
$locked->grant('User:shop', topic => 'far', 'DescribeConfigs');
$locked->make_server($node, 'PROXIED', mechanism => 'SCRAM-SHA-512');

# A broker's first login takes long, which must not add to the distance.
wait_until { query($node, q(SELECT state FROM kafka.check('kafka') WHERE item = 'Kafka')) eq 'ok' } 'a first login';
$proxy->delay(by_tier(0.3, 0.4));
query($node, 'CREATE TABLE far (id int PRIMARY KEY); INSERT INTO far VALUES (1)');
create_pipeline($node, 'far', tables => ['far'], options => { snapshot => 'initial' });

is(query($node, q(SELECT string_agg(item || ': ' || found, E'\n') FROM kafka.check('kafka')
	WHERE found ~ 'no answer|not done|in time' OR state = 'missing')), '', 'kafka.check() gets all of its answers');

wait_for_state($node, 'far', 'running');
my $worker = worker_pid($node, 'far');
is_sent('far', [1], broker => $locked->address);
query($node, 'INSERT INTO far VALUES (2)');
is(query($node, q(SELECT kafka.wait_for(pipeline => 'far', timeout => '5min'))), 't', 'kafka.wait_for() returns');
is_deeply([ values_of('after.id', consume('far.public.far', broker => $locked->address)) ], [ 1, 2 ],
	'... when the row is visible');
is(query($node, q(SELECT count(*) FROM kafka.kafka_transactions WHERE pipeline = 'far' AND state IS NOT NULL)),
	2, 'kafka.kafka_transactions describes both transactional ids');
is(logged($node, qr/ERROR:/), 0, 'the first start has succeeded');
is(worker_pid($node, 'far'), $worker, '... and its worker is still running');

$locked->is_redriven($node, 'far', 'INSERT INTO far VALUES (3)');
wait_for_state($node, 'far', 'running');
query($node, 'INSERT INTO far VALUES (4)');
is_sent('far', [ 1 .. 4 ], broker => $locked->address);

query($node, q(CALL kafka.pause('far')));
is(state($node, 'far'), 'stopped', 'the pipeline can be paused');
query($node, q(CALL kafka.drop_pipeline('far', force => true)));
is(query($node, 'SELECT count(*) FROM pg_replication_slots'), 0, '... and dropped');
done_testing;
