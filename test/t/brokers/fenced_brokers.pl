# A broker that has just started, or was too busy to answer its controller, is fenced and creates no topics for a while.
# Its answer looks like that for a wrong replication factor, but the condition is temporary, so the pipeline must not
# stop.
use strict;
use warnings;

use Test::More;
use KafkaRequest ();
use TransactionalKafka;

# A cordoned log directory causes the same answer, for as long as the test needs.
my $broker = start_broker('own', 'cordoned.log.dirs=*');
my $node   = new_node('main');

create_server($node, broker => $broker->address);
query($node, 'CREATE TABLE t (id int PRIMARY KEY)');
create_pipeline($node, 'waits', tables => ['t'], settle => 0);
query($node, 'INSERT INTO t VALUES (1)');
wait_until { pipeline_field($node, 'waits', 'reason') =~ /All brokers are currently fenced/ } 'the answer of the broker';
is(state_between_starts($node, 'waits'), 'retrying', 'a broker that takes no topics now is asked again');

# IncrementalAlterConfigs, for broker 1
my $request = pack 'l> c n/a* l> n/a* c n/a* c', 1, 4, '1', 1, 'cordoned.log.dirs', 0, '', 0;
my $answer = KafkaRequest::call($broker->address, 44, 0, $request);
unpack('x8 s>', $answer) == 0 or die "the directory stays cordoned: $answer";
is_deeply([ values_of('after.id', consume_until('waits.public.t', 1, broker => $broker->address)) ], [1], '… until it does');

done_testing();
