# A start looks for its topics and creates them in batches, with the same results as for a single topic.
use strict;
use warnings;

use KafkaRequest ();
use Proxy;
use Test::More;
use TransactionalKafka;

my $create_topics = 19;
my @tables = map { "t$_" } 10 .. 29;
my $proxy  = Proxy->new;
my $broker = $proxy->broker('many');
my $node   = new_node('main');

# Returns the messages of the call.
sub create
{
	my ($name, $options) = @_;
	my $list = join ',', @tables;
	my (undef, undef, $said) = $node->psql('postgres',
		"CALL kafka.create_pipeline('$name', 'kafka', tables => '{$list}', options => '$options')");

	return $said;
}

# Returns the partitions of each table's topic; 0: it doesn't exist.
sub count_partitions
{
	my ($name) = @_;
	my %found = KafkaRequest::count_partitions($broker->address, map { "$name.public.$_" } @tables);

	return [ map { $found{"$name.public.$_"} // 0 } @tables ];
}

sub drop { my ($name) = @_; return query($node, "CALL kafka.drop_pipeline('$name', force => true)"); }

create_server($node, broker => $proxy->address);
query($node, join '', map { "CREATE TABLE $_ (id int PRIMARY KEY);" } @tables);

create_topic('many.public.t12', { partitions => 3 }, $broker->address);
$proxy->watch($create_topics, 'many.public.');
unlike(create('many', '{"topic_partitions": 2, "topic_config": {"cleanup.policy": "compact"}}'),
	qr/WARNING|ERROR/, 'a pipeline starts without a warning');
like($proxy->watched, qr/^[4-7]$/,
	'three requests find the settings of all topics, and one creates them; the call validates its options if Kafka answers in time');
is_deeply(count_partitions('many'), [ 2, 2, 3, (2) x 17 ], 'new topics have their partitions, and an old one stays');
is(KafkaRequest::topic_setting($broker->address, 'many.public.t29', 'cleanup.policy'), 'compact', '... and settings');
is(logged($node, qr/created topic "many\.public\./), 19, 'the log names each new topic');
query($node, 'INSERT INTO t29 VALUES (1)');
is(scalar(consume_until('many.public.t29', 1, broker => $broker->address)), 1, 'a row arrives');

drop('many');

# Kafka refuses a name that differs from an existing one only in "." and "_".
create_topic("many_$_.public_t15", {}, $broker->address) foreach qw(stops letters);
like(create('many_stops', '{"topic_partitions": 1}'),
	qr/has stopped \(failed\): refused configuration while creating topic "many_stops\.public\.t15"/,
	'a refused topic stops the pipeline');
is_deeply(count_partitions('many_stops'), [ (1) x 5, (0) x 15 ], '... and no later topic is created');
query($node, q(SELECT kafka.set_table('many_stops', 't15', '{"topic": "many_other"}')));
query($node, q(CALL kafka.resume('many_stops')));
is_deeply(count_partitions('many_stops'), [ (1) x 5, 0, (1) x 14 ], '... until the table has another one');
drop('many_stops');

create('many_letters', '{"topic_partitions": 1, "undeliverable": "dead_letter"}');
is_deeply(count_partitions('many_letters'), [ (1) x 5, 0, (1) x 14 ], 'with dead letters only that topic is missing');
ok(logged($node, qr/"many_letters" has no topic for table public\.t15: refused/), '... and the log says so');
drop('many_letters');

create_topic('many_none.position', { 'cleanup.policy' => 'compact' }, $broker->address);
like(create('many_none', '{"create_topics": false, "progress_topic": "many_none.position"}'),
	qr/topic "many_none\.public\.t10" does not exist and create_topics is false/, 'create_topics holds for batches');
is_deeply(count_partitions('many_none'), [ (0) x 20 ], '... and none is created');
drop('many_none');

if (is_check_all())
{
	$proxy->delay(0.4);
	unlike(create('many_far', '{}'), qr/WARNING/, 'a start that takes long but gets on is no reason for a warning');
	is(state($node, 'many_far'), 'running', '... and the call waits for it');
}

done_testing();
