# librdkafka may never report the records that are on their way when their topic is deleted and created again. That is a
# race, so a proxy withholds the reports here. The pipeline must not wait for them until checkpoint_timeout.
use strict;
use warnings;

use Outages qw(recreate_topic);
use Proxy;
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $produce = 0;
my $topic   = 'stranded.public.t';
my $proxy   = Proxy->new;
my $broker  = $proxy->broker('proxied');
my $node    = new_node('main');

create_server($node, broker => $proxy->address);
query($node, 'CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)');
create_pipeline($node, 'stranded', tables => ['t'], options => { topic_partitions => 1 });
settle($node, 'stranded');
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
is(query($node, 'SELECT kind FROM kafka.warnings'), 'rows_missing', '... and a warning tells of the earlier rows');

done_testing();
