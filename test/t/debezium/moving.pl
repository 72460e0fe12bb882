# doc/debezium.md: a pipeline with the name of the connector's topic.prefix continues in the same topics, with the same
# keys in the same partitions. No row is missing, and none is sent twice.
use strict;
use warnings;

use KafkaRequest ();
use Test::More;
use TransactionalKafka;

my $topic = 'shop.public.orders';
my $kafka = start_broker('moving')->address;
my $node  = new_node('main');

query($node, 'CREATE EXTENSION transactional_kafka');
create_server($node, broker => $kafka);
query($node, 'CREATE TABLE orders (id int PRIMARY KEY, state text); CREATE PUBLICATION dbz_publication FOR TABLE orders');

# The records that the connector has written. Java's producer chose the partitions by the bytes of Connect's JSON keys.
create_topic($topic, { partitions => 8 }, $kafka);
my @old = (1 .. 60);
query($node, q{INSERT INTO orders SELECT i, 'new' FROM generate_series(1, 60) i});
kafka_tool(
	'ConsoleProducer', $kafka, '--topic', $topic, '--reader-property', 'parse.key=true', '--reader-property', 'key.separator=|',
	\join('', map { qq({"id":$_}|{"before":null,"after":{"id":$_,"state":"new"},"op":"c"}\n) } @old));
my %partition = map { ($_->{key} => $_->{partition}) } consume($topic, broker => $kafka);
is(scalar keys %partition, 60, 'the connector has sent 60 rows');
my %used = map { ($_ => 1) } values %partition;
cmp_ok(scalar keys %used, '>', 4, '... over the partitions');

# Writers wait while the pipeline replaces the connector. create_pipeline() doesn't wait for this lock, because the
# transaction has written nothing. There is no snapshot, because the connector has sent the existing rows.
my $lock = $node->background_psql('postgres');
$lock->query_safe('BEGIN; LOCK TABLE orders IN SHARE MODE');
my $writer = background_sql($node, q{INSERT INTO orders VALUES (61, 'new')});
wait_until { query($node, q{SELECT count(*) FROM pg_locks WHERE NOT granted AND relation = 'orders'::regclass}) } 'a writer that waits';
query($node, q(CALL kafka.create_pipeline('shop', 'kafka', publication => 'dbz_publication', options => '{"scalars": "debezium", "snapshot": "none"}')));
$lock->query_safe('COMMIT');
$lock->quit;
$writer->{run}->finish;
query($node, q{UPDATE orders SET state = 'paid'});
all_sent($node, 'shop');

my @new = grep { $_->{payload} =~ /"connector":"postgresql"/ } consume($topic, broker => $kafka);
is_deeply([ sort { $a <=> $b } map { $_->{key} =~ /(\d+)/ } @new ], [ 1 .. 61, 61 ],
	'the row that waited and all later ones are there, each once');
is_deeply([ grep { defined $partition{ $_->{key} } && $partition{ $_->{key} } != $_->{partition} } @new ], [],
	'each key is in the partition where it was before');
is_deeply([ grep { !defined $partition{ $_->{key} } } @new ],
	[ grep { $_->{key} eq '{"id":61}' } @new ], '... by the same bytes');
is(scalar(grep { /^shop\./ } KafkaRequest::list_topics($kafka)), 1, 'no other topic was created');

$node->stop;
done_testing();
