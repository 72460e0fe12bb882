# A topic is deleted and created again, with the same number of partitions, while a transaction is being sent to it. The
# new topic receives the whole transaction, and not only its second half.
use strict;
use warnings;

use Test::More;
use KafkaRequest;
use TransactionalKafka;

my $node = new_node('main');
my $topic = 'torn.public.torn';
create_server($node);
query($node, 'CREATE TABLE torn (id int PRIMARY KEY)');
create_pipeline($node, 'torn', tables => ['torn'], options => { topic_partitions => 1 });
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
ok(logged($node, qr/WARNING:  pipeline "torn" restarts: topic "\Q$topic\E" was deleted and created again/), '… after a new start, which the log explains');

done_testing();
