# A transaction is aborted while one of its partitions has no leader. Kafka 4.3 and 4.4 write no marker there, so the
# producer's next commit makes the aborted records visible (KAFKA-20734). README.md and doc/operating.md warn of these
# versions. If this test fails with another release of the broker, the warning must be corrected.
use strict;
use warnings;

use Test::More;
use KafkaRequest;
use TransactionalKafka;

my $has_bug = grep { m{/kafka-metadata-4\.[34]\.} } glob "$ENV{KAFKA_JARS}/*.jar";

# The first broker gets the coordinator and the progress topic, because it is still alone.
my $first = start_broker('first', 'broker.session.timeout.ms=60000');
my $node  = new_node('main');
create_server($node, broker => $first->address);
table_pipeline($node, 'near', broker => $first->address, options => { transactional_id_prefix => 'offline' });

my ($voters) = PostgreSQL::Test::Utils::slurp_file($first->directory . '/server.properties') =~ /^(controller\.quorum\.voters=.*)/m;
my $second = start_broker('second', 'process.roles=broker', 'node.id=2', $voters, 'listeners=PLAINTEXT://@ADDRESS@');
kafka_tool('TopicCommand', $first->address, '--create', '--topic', 'near.public.far', '--replica-assignment', 2);
query($node, q(CREATE TABLE far (id int PRIMARY KEY); SELECT kafka.add_table('near', 'far'); INSERT INTO far VALUES (1)));
all_sent($node, 'near');

sub describe { return KafkaRequest::describe_transaction($first->address, "offline.near.$_[0]"); }

query($node, q(CALL kafka.pause('near')));
query($node, 'INSERT INTO far VALUES (2)');
set_failpoint($node, 'after-flush:wait');
query($node, q(CALL kafka.resume('near')));
wait_until { logged($node, qr/fail-point "after-flush" waits/) } 'a record in an open Kafka transaction';
my ($open) = grep { describe($_)->{state} eq 'Ongoing' } 0, 1;
my $epoch = describe($open)->{epoch};

$second->stop;
terminate_worker($node, 'near');
set_failpoint($node, '');
wait_until { my $now = describe($open); $now->{state} ne 'Ongoing' || $now->{epoch} > $epoch } 'the abort of the transaction';
$second->start;

# Both transactional ids get their turn.
foreach my $id (3 .. 6)
{
	query($node, "INSERT INTO far VALUES ($id)");
	all_sent($node, 'near');
}
is_deeply(
	[ values_of('after.id', consume_until('near.public.far', 6, broker => $first->address)) ],
	$has_bug ? [ 1, 2, 2, 3 .. 6 ] : [ 1 .. 6 ],
	$has_bug ? 'the warning is true: this broker shows an aborted record' : 'each record is in Kafka once');

done_testing();
