# What hosted clusters do: a policy refuses settings of topics, the broker hides its own settings, a quota throttles,
# and idle transactional ids expire.
use strict;
use warnings;

use Test::More;
use HostedPolicy qw(compile_policy);
use KafkaRequest ();
use Relay;
use TransactionalKafka;

local $ENV{KAFKA_CLASSES} = compile_policy();
my $broker = start_broker('hosted', 'create.topic.policy.class.name=HostedPolicy', 'transactional.id.expiration.ms=5000',
	'transaction.remove.expired.transaction.cleanup.interval.ms=200')->address;
my $relay = Relay->new($broker, hide => sub { ${ $_[1] } =~ s/transaction\.max\.timeout\.ms/transaction.max.timeout.xx/; return });
my $node = new_node('main');

create_server($node, broker => $broker);
create_server($node, name => 'relayed', broker => $relay->address);

# Compressed records would stay below the quota.
my %limited = ('client.id' => 'limited', 'compression.type' => 'none');
create_server($node, name => 'limited', broker => $broker, options => \%limited);
create_server($node, name => 'queued', broker => $broker, options => { %limited, 'queue.buffering.max.messages' => 1 });

# Returns a setting of a topic (DescribeConfigs).
sub setting
{
	my ($topic, $name) = @_;
	my $answer = KafkaRequest::call($broker, 32, 1, pack('l> c n/a* l> n/a* c', 1, 2, $topic, 1, $name, 0));

	return unpack 'n/a', substr $answer, index($answer, $name) + length $name;
}

sub checked
{
	my ($arguments, $condition) = @_;

	return query($node, "SELECT concat_ws(' | ', item, state, found) FROM kafka.check($arguments) WHERE $condition");
}

# policies
table_pipeline($node, 'open', broker => $broker, options => { tolerable_failed_checkpoints => 0 });
is(setting(pipeline_field($node, 'open', 'progress_topic'), 'segment.bytes'), 1048576, 'the progress topic has small segments where it may');
foreach my $name (qw(cloud serverless))
{
	like(checked("'kafka', '$name'", q(item ~ '^topic')), qr/\Atopic \S+ \| ok \| it will be created\z/, "$name: kafka.check() accepts the progress topic");
	table_pipeline($node, $name, broker => $broker);
	is(setting(pipeline_field($node, $name, 'progress_topic'), 'cleanup.policy'), 'compact', '... which is compacted');
}
like(checked(q('kafka', 'forbidden'), q(item ~ '^topic')), qr/\| missing \| Kafka would not create it: this name is forbidden\z/,
	'kafka.check() finds a progress topic that is refused in any case');
fails_with($node, q(CALL kafka.create_pipeline('forbidden', 'kafka')), qr/has stopped \(failed\): refused configuration .*this name is forbidden/,
	'... and so does the pipeline');
is( checked(
		q('kafka', 'cloud2', options => '{"undeliverable": "dead_letter", "transaction_metadata": true, "topic_config": {"segment.bytes": "2000000"}}'),
		q(state = 'missing')),
	join("\n", map { "topic cloud2.$_ | missing | Kafka would not create it: segment.bytes must be at least 52428800" } qw(transaction dead_letter)),
	"kafka.check() validates the pipeline's own topics, too");

query($node, q(SELECT kafka.alter_pipeline('cloud', '{"undeliverable": "dead_letter"}')));
settle($node, 'cloud');
query($node, q(SELECT kafka.produce('forbidden', 'x', pipeline => 'cloud')));
like(value(consume_until('cloud.dead_letter', 1, broker => $broker))->{reason}, qr/this name is forbidden/, "a policy's refusal is a verdict");

# a broker that doesn't tell its limit
is(checked(q('relayed'), q(item ~ 'timeout')), 'transaction.max.timeout.ms | ok | 900000', "kafka.check() shows the broker's limit");
$relay->apply('hide');
is(checked(q('relayed', 'hidden'), q(item ~ 'timeout' OR state = 'missing')), '', '... and advises nothing if the broker hides it');
like(checked(q('relayed', 'hidden'), q(item ~ '^topic')), qr/it will be created/, '... but goes on');

# Sets or removes the client's quota of bytes per second (AlterClientQuotas).
sub set_quota
{
	my ($rate) = @_;
	my $answer = KafkaRequest::call($broker, 49, 0,
		pack('l> l> n/a* n/a* l> n/a* d> c c', 1, 1, 'client-id', 'limited', 1, 'producer_byte_rate', $rate // 0, defined $rate ? 0 : 1, 0));

	unpack('x8 s>', $answer) == 0 or die 'the broker refuses the quota';

	# DescribeClientQuotas
	my $question = pack 'l> n/a* c n/a* c', 1, 'client-id', 0, 'limited', 0;
	wait_until { defined $rate xor KafkaRequest::call($broker, 48, 0, $question) !~ /producer_byte_rate/ } 'the quota';
	return;
}

# A quota holds up one pipeline at its checkpoint, and the other at its full queue.
my %doing = (limited => 'waiting for acknowledgements', queued => 'appending a record');
my @throttled = sort keys %doing;
create_pipeline($node, $_, server => $_) foreach @throttled;
set_quota(5000);
query($node, "SELECT kafka.produce('$_', repeat(n::text, 600000), pipeline => '$_') FROM generate_series(1, 3) n") foreach @throttled;
foreach my $name (@throttled)
{
	my ($reason, $hint);

	wait_until
	{
		($reason, $hint) = split /\|/, pipeline_field($node, $name, 'reason, hint'), 2;
		$reason =~ /quota.*$doing{$name}/;
	}
	sub { "pipeline $name to be held up by the quota: $reason" };
	like($reason, qr/^throttled by a quota of Kafka while .*: broker \S+ delays requests for \d+ ms/,
		"$name: a quota is shown as such");
	like($hint, qr/raise the quota/, '... with its remedy');
	ok((wait_until { logged($node, qr/WARNING:  pipeline "$name" is throttled by a quota of Kafka/) } 'the warning'),
		'... also in the log');
}
set_quota(undef);
terminate_worker($node, $_) foreach @throttled;
is_deeply([ map { substr $_->{payload}, 0, 1 } consume_until($_, 3, broker => $broker) ], [ 1 .. 3 ], "$_: each record arrives once")
  foreach @throttled;

# expired ids; 105 is TRANSACTIONAL_ID_NOT_FOUND
my $ids = pipeline_field($node, 'open', 'progress_topic') =~ s/\.\w+\.progress$//r;
foreach my $last (2, 50_000)
{
	my $log = -s $node->logfile;

	wait_until { !grep { KafkaRequest::describe_transaction($broker, "$ids.$_")->{error} != 105 } 0, 1 } 'the ids to expire';
	query($node, "INSERT INTO open SELECT generate_series(max(id) + 1, $last) FROM open");
	is(query($node, q(SELECT kafka.wait_for(pipeline => 'open', timeout => '5min'))), 't', "rows up to $last after the ids have expired");
	cmp_ok(logged($node, qr/LOG:  pipeline "open" restarts: a transactional id has expired/, $log), '>=', 1, '... by a restart');
}
is(query($node, q(SELECT failed, last_error FROM kafka.stat_checkpoints JOIN kafka.stat_pipelines USING (pipeline) WHERE pipeline = 'open')),
	'0|', '... which is neither a failed checkpoint nor an error');
is_deeply([ map { $_->{key} } consume('open.public.open', broker => $broker) ], [ map { qq({"id":$_}) } 1 .. 50_000 ], '... and each row arrives once');

done_testing();
