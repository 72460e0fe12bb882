# New topics on three brokers with Kafka's default for replicas, a retention of two weeks, and a policy that refuses
# settings by the topic's name. A proxy plays the services that cap or hide settings.
use strict;
use warnings;

use Test::More;
use AutoRepair;
use HostedPolicy qw(compile_policy);
use KafkaRequest ();
use Outages qw(join_broker);
use Relay;
use TopicSettings qw(settings_of count_replicas);
use TransactionalKafka;

my $WEEKS  = 14 * 86_400_000;
my $KEPT   = "compact,delete -1 $WEEKS";
my $PASSES = "delete $WEEKS 0";
my $SIZE   = 8 << 20;

my ($CREATE_TOPICS, $DESCRIBE_CONFIGS) = (19, 32);

local $ENV{KAFKA_CLASSES} = compile_policy();
my @settings = ('log.retention.hours=336', 'create.topic.policy.class.name=HostedPolicy');
my $first    = start_broker('node1', @settings);
my $broker   = $first->address;
my $node     = new_node('main');

create_server($node, broker => $broker);

sub describe_topic
{
	my ($topic) = @_;

	return join ' | ', settings_of($broker, $topic, qw(cleanup.policy retention.ms min.compaction.lag.ms)),
	  settings_of($broker, $topic, 'max.message.bytes'),
	  count_replicas($broker, $topic) . '/' . settings_of($broker, $topic, 'min.insync.replicas');
}

# Sends a table, and returns the description of its topic, and that of the progress topic.
sub send_table
{
	my ($name, %o) = @_;

	table_pipeline($node, $name, broker => $broker, %o);
	my @found = map { describe_topic($_) } "$name.public.$name", pipeline_field($node, $name, 'progress_topic');
	query($node, "CALL kafka.drop_pipeline('$name', force => true)");
	return wantarray ? @found : $found[0];
}

# Sets a default of all brokers (IncrementalAlterConfigs), or removes it.
sub set_default
{
	my ($name, $value) = @_;
	my $request = pack 'l> c n/a* l> n/a* c n/a* c', 1, 4, '', 1, $name, defined $value ? 0 : 1, $value // '', 0;

	unpack('x8 s>', KafkaRequest::call($broker, 44, 0, $request)) == 0 or die "the brokers refuse $name";
	return;
}

# One broker, behind the proxy. An unlimited retention comes back as 99 ms.
my $cap = sub {
	my ($kind) = @_;
	return sub {
		return $_[0] == $kind ? sub { ${ $_[0] } =~ s/((?<!\.)retention\.ms\0?.)-1/${1}99/gs } : undef;
	};
};
my $proxy = Relay->new(
	$broker,
	caps        => $cap->($CREATE_TOPICS),
	caps_later  => $cap->($DESCRIBE_CONFIGS),
	ignores_lag => sub { return $_[0] == $CREATE_TOPICS ? sub { ${ $_[0] } =~ s/min\.compaction/xxx.compaction/g } : undef });
create_server($node, name => 'proxied', broker => $proxy->address);

is(scalar send_table('single'), "$KEPT | $SIZE | 1/1", "one broker has the only replica, and the history is the brokers'");
$proxy->apply('caps');
is(scalar send_table('capped', server => 'proxied'), "compact $WEEKS $WEEKS | $SIZE | 1/1",
	'a capped retention would lose keys, so the policy lacks "delete"');
$proxy->apply('ignores_lag');
is(scalar send_table('ignored', server => 'proxied'), "$PASSES | $SIZE | 1/1", 'a topic is not compacted if the lag is ignored');
$proxy->apply('caps_later');
table_pipeline($node, 'cheated', broker => $broker, server => 'proxied');
becomes($node, q(SELECT kind, reason FROM kafka.warnings WHERE pipeline = 'cheated'),
	qr/^topic_expires\|Kafka has created topic "cheated.public.cheated" with other settings/,
	'a retention that is capped only at the creation gives a warning');
query($node, q(CALL kafka.drop_pipeline('cheated', force => true)));

# Three brokers
my @others = map { join_broker($first, $_, @settings) } 2, 3;
my ($table, $progress) = send_table('triple');
is($table, "$KEPT | $SIZE | 3/2", 'three brokers have three replicas, two of them in sync');
like($progress, qr{^compact .* 3/2\z}, 'the progress topic has three replicas too');
is(scalar send_table('chosen', options => { topic_replication_factor => 2, topic_config => { 'max.message.bytes' => 2_000_000 } }),
	"$KEPT | 2000000 | 2/1", "the user's replicas and size win");

# The topic, and what kafka.check() and the log say that it costs
my $EXPIRES = qr/refuses compaction with min.compaction.lag.ms \(.+\), so rows that don't change expire/;
my %cases   = (
	nolag      => [ "$PASSES | $SIZE | 3/2", $EXPIRES ],
	tiered     => [ "$PASSES | $SIZE | 3/2", $EXPIRES ],
	serverless => [ "$PASSES | 1048588 | 3/1", qr/min.insync.replicas=2 \(min.insync.replicas can't be set\), so it may/ ],
	nomaxlag   => [ "$KEPT | $SIZE | 3/2", qr/refuses max.compaction.lag.ms \(.+\), so old values/ ],
	small      => [ "$KEPT | 1048588 | 3/2", qr/refuses max.message.bytes=8388608 \(.+\), so records above/ ],
	onefold    => [ "$KEPT | $SIZE | 1/1", qr/refuses 3 replicas \(a topic must have 1 replica\), so fewer/ ],
	onepolicy  => ["compact $WEEKS $WEEKS | $SIZE | 3/2"],
	threefold  => ["$KEPT | $SIZE | 3/2"]);

query($node, 'CREATE TABLE sample (id int PRIMARY KEY)');
foreach my $name (sort keys %cases)
{
	my ($expected, $cost) = @{ $cases{$name} };
	my $checked = query($node, <<"SQL");
SELECT found FROM kafka.check('kafka', '$name', '{sample}') WHERE state = 'missing' OR item = 'settings of topics'
SQL

	like($checked, $cost // qr/\A\z/, "$name: kafka.check() says what the policy costs");
	is(scalar send_table($name), $expected, "$name: the topic has all that the policy allows");
	is(logged($node, qr/created topic "$name\.public\.$name"\n.*DETAIL: .*$cost/), 1, "$name: the log says the cost") if $cost;
}
is(scalar send_table('counted'), "$PASSES | $SIZE | 3/2", 'a limit that only the creation meets costs only the compaction');

# Many topics are planned together.
query($node, join ';', map { "CREATE TABLE t_$_ (id int PRIMARY KEY)" } sort keys %cases);
create_pipeline($node, 'batch', options => { include => 'public[.]t_.*' });
is(describe_topic("batch.public.t_$_"), $cases{$_}[0], "$_: the same topic in a batch") foreach sort keys %cases;

$others[1]->stop;
is(scalar send_table('stopped'), "$KEPT | $SIZE | 3/2", 'a broker that is stopped still gets its replica');

# Higher defaults stay.
set_default('log.retention.ms',  -1);
set_default('message.max.bytes', 20 << 20);
wait_until { settings_of($broker, 'nolag.public.nolag', 'retention.ms') == -1 } 'the new retention';
wait_until { settings_of($broker, 'small.public.small', 'max.message.bytes') == 20 << 20 } 'the new limit';
is(scalar send_table('generous'), 'delete -1 0 | ' . (20 << 20) . ' | 3/2', 'unlimited retention and a higher limit stay');

done_testing();
