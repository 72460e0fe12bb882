# Moves a pipeline to another cluster with the real MirrorMaker 2, by the recipe of examples/README.md, exactly as it is
# written there, but for addresses and replication factors. A second pipeline has topics that were not copied.
use strict;
use warnings;

use IPC::Run ();
use Kcat qw(kcat_write);
use Manual qw(read_section);
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

plan skip_all => 'make recipes fetches MirrorMaker' unless $ENV{TK_MIRROR};

my $old = broker();
my $new = start_broker('new', '--cluster-id=transactionalKafka_2A')->address;
my $node = new_node('main');
my $recipe = read_section('../examples/README', 'Move to another Kafka cluster');
my $mirror;
END { $mirror->kill_kill if $mirror; }

$recipe =~ s/old\.example:9092/$old/g;
$recipe =~ s/new\.example:9092/$new/g;
my ($properties) = $recipe =~ /^ *```properties\n(.*?)^ *```/ms;
my ($comparison) = $recipe =~ /^ *```sh\n(.*?)^ *```/ms;
my ($pause, $move) = $recipe =~ /^ *```sql\n(.*?)^ *```/msg;

sub start_mirror_maker
{
	my $file = PostgreSQL::Test::Utils::tempdir() . '/mm2.properties';
	my $port = PostgreSQL::Test::Cluster::get_free_port();

	PostgreSQL::Test::Utils::append_to_file($file, join "\n", $properties, "listeners=http://127.0.0.1:$port",
		map { "${_}replication.factor=1" } '',
		map({ "$_.topic." } qw(checkpoints heartbeats offset-syncs)), map { "$_.storage." } qw(offset status config));
	return IPC::Run::start([ qw(java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData -Xmx384m
			-Dorg.slf4j.simpleLogger.defaultLogLevel=warn),
			'-cp', "$ENV{TK_MIRROR}/*", 'org.apache.kafka.connect.mirror.MirrorMaker', $file ],
		'<', \undef, '>&', "$PostgreSQL::Test::Utils::log_path/mirror_maker_jvm.log");
}

# Returns what the recipe's comparison prints for the topics.
sub compare_ends
{
	my $output = '';

	IPC::Run::run([ 'bash', '-c', $comparison, 'compare', @_ ], '<', \undef, '>', \$output, '2>', \my $errors);
	return $output;
}

sub read_orders
{
	return [ map { [ @{$_}{qw(partition key payload)} ] } consume('shop.public.orders', broker => $_[0]) ];
}

sub list_warnings
{
	return query($node, "SELECT kind, reason FROM kafka.warnings WHERE pipeline = '$_[0]' ORDER BY reason");
}

create_server($node, name => 'events');
query($node, "CREATE TABLE $_ (id int PRIMARY KEY, n int); INSERT INTO $_ SELECT generate_series(1, 20), 0")
  foreach qw(orders absent hollow narrow);
create_pipeline($node, 'shop', server => 'events', tables => ['orders'],
	options => { topic_partitions => 3, watermark_interval => '1s' });
create_pipeline($node, 'lossy', server => 'events', tables => [qw(absent hollow narrow)],
	options => { topic_partitions => 2 });

# MirrorMaker must leave out the records of an aborted checkpoint.
set_failpoint($node, 'after-flush:exit');
query($node, 'INSERT INTO orders VALUES (21, 0)');
wait_until { consume('shop.public.orders', isolation => 'read_uncommitted') > 20 } 'a record that will be aborted';
set_failpoint($node, '');
start_anew($node, 'shop');
settle($node, 'shop');
cmp_ok(scalar(() = consume('shop.public.orders', isolation => 'read_uncommitted')), '>', 21,
	'the old cluster has an aborted record');

my @progress = map { pipeline_field($node, $_, 'progress_topic') } qw(shop lossy);
isnt(compare_ends('shop.public.orders'), '', 'the comparison notices a topic that is not copied yet');
is(compare_ends('shop.public.ordres'), "shop.public.ordres\n", '... and one that neither cluster has');
query($node, q(CALL kafka.pause('lossy')));
$properties =~ s/^( *old->new\.topics *=.*)/$1, $progress[1]/m or die 'no list of topics';
$mirror = start_mirror_maker();
wait_until { consume('shop.public.orders', broker => $new) >= 21 } 'MirrorMaker to copy the topic';

query($node, 'UPDATE orders SET n = 1; DELETE FROM orders WHERE id = 1');
all_sent($node, 'shop');
query($node, $pause);
query($node, 'UPDATE orders SET n = 2; INSERT INTO orders VALUES (22, 2)');
wait_until { compare_ends('shop.public.orders', @progress) eq '' } 'MirrorMaker to copy the rest';
$mirror->kill_kill;
undef $mirror;
my $sent = read_orders($old);
is_deeply(read_orders($new), $sent, 'the new cluster has each committed record once, in its partition');
is(KafkaRequest::topic_offsets($new, 'shop.watermark'), 'no topic', '... and no watermarks with the old offsets');

query($node, $_) foreach split /;\K.*\n/, $move =~ s/^.*kafka\.verify.*\n//mr;
settle($node, 'shop');
is(list_warnings('shop'), '', 'a copied topic gives no warning');
query($node, $move =~ /(CALL kafka\.verify.*?;)/);
is(query($node, 'SELECT result, matching FROM kafka.verifications'), 'equal|21', 'the topic equals its table');
my @records = consume('shop.public.orders', broker => $new);
is(@records - @$sent, 21, 'the changes of the pause are sent once, and nothing else');
is_deeply(read_orders($old), $sent, 'the old cluster gets nothing more');

subtest 'topics that are no copies' => sub {
	create_topic('lossy.public.hollow', { partitions => 2 }, $new);
	create_topic('lossy.public.narrow', { partitions => 1 }, $new);
	kcat_write($new, 'lossy.public.narrow', "record\n");
	query($node, q(CALL kafka.resume('lossy')));
	settle($node, 'lossy');
	is( list_warnings('lossy'),
		join("\n",
			map { qq(rows_missing|topic "lossy.public.$_->[0]" $_->[1], so it lacks rows of table public.$_->[0]) }
			  [ absent => 'is missing in the new cluster' ],
			[ hollow => 'is empty in the new cluster' ],
			[ narrow => 'has fewer partitions in the new cluster' ]),
		'each gives a warning');
};

subtest 'a topic that is replaced in the new cluster' => sub {
	query($node, $pause);
	is(KafkaRequest::delete_topic($new, 'shop.public.orders'), 0, 'it is deleted');
	wait_until { KafkaRequest::topic_offsets($new, 'shop.public.orders') eq 'no topic' } 'the topic to be gone';
	create_topic('shop.public.orders', { partitions => 3 }, $new);
	kcat_write($new, 'shop.public.orders', "record\n");
	query($node, q(CALL kafka.resume('shop')));
	settle($node, 'shop');
	like(list_warnings('shop'), qr/^rows_missing\|.* was deleted and created again/, 'it is not taken for a copy');
};

$node->stop;
done_testing();
