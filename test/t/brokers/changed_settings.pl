# Somebody changes a topic's settings while the pipeline runs. It makes no dead letters by outdated ones, and stops
# before Kafka deletes its position. It warns if a compacted topic begins to delete rows.
use strict;
use warnings;

use Hints qw(follow_warning_hint);
use KafkaRequest ();
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main');

sub alter_topic
{
	my ($topic, @setting) = @_;

	KafkaRequest::alter_topic(broker(), $topic, @setting) == 0 or die "$topic is not altered\n";
	return;
}

# Inserts rows until one of them is sent.
sub is_sent_at_last
{
	my ($table, $values, $name) = @_;

	wait_until
	{
		query($node, "INSERT INTO $table VALUES ($values)");
		settle($node, 'cs');
		consume("cs.public.$table");
	}
	"a record of $table";
	return is(state($node, 'cs'), 'running', $name);
}

create_server($node, options => { 'topic.metadata.refresh.interval.ms' => 1000 });
create_topic('cs.public.large', { 'max.message.bytes' => 20_000 });
create_topic('cs.public.keyless', { 'cleanup.policy' => 'compact' });
create_topic('cs.public.kept', { 'cleanup.policy' => 'compact' });
query($node, <<'SQL');
CREATE TABLE kept (id int PRIMARY KEY);
INSERT INTO kept VALUES (1);
CREATE TABLE large (id serial PRIMARY KEY, body text);
CREATE TABLE keyless (n int);
ALTER TABLE keyless REPLICA IDENTITY FULL;
SQL
create_pipeline($node, 'cs', tables => [qw(kept large keyless)], options => { undeliverable => 'dead_letter' });
query($node, q(INSERT INTO large (body) VALUES (repeat('x', 30000)); INSERT INTO keyless VALUES (1)));
is(scalar consume_until('cs.dead_letter', 2), 2, 'two topics take no record');

my $pid = worker_pid($node, 'cs');

alter_topic('cs.public.large', 'max.message.bytes' => 100_000);
alter_topic('cs.public.keyless', 'cleanup.policy' => 'delete');
is_sent_at_last('large', q(DEFAULT, repeat('x', 30000)), 'a higher limit is noticed');
is_sent_at_last('keyless', '2', '... and so is the end of compaction');
is(worker_pid($node, 'cs'), $pid, '... without a restart');

my $partitions = 1;

foreach my $policy ('compact,delete', 'delete')
{
	my $reason = q(SELECT reason FROM kafka.warnings WHERE "table" = 'kept'::regclass);
	my $compacted = q(SELECT compacted FROM kafka.written_topic WHERE topic = 'cs.public.kept');

	alter_topic('cs.public.kept', 'cleanup.policy' => $policy);
	like((wait_until { query($node, $reason) } 'a warning'), qr/^topic "cs.public.kept" has got a retention/,
		"a compacted topic that gets the policy $policy gives a warning");
	query($node, q(CALL kafka.repair('cs', 'kept')));
	isnt(query($node, $reason), '', '... which no repair settles');
	follow_warning_hint($node, 'kept', 'topic_expires', [
		[ qr/--topic cs.public.kept --add-config cleanup.policy=compact /,
			sub { alter_topic('cs.public.kept', 'cleanup.policy' => 'compact') } ],
		qr/repair_expired/, qr/dismiss/ ]);
	is(query($node, $reason), '', '... but its hint does');

	# The poll that notices the new partition has also seen the policy.
	KafkaRequest::add_partitions(broker(), 'cs.public.large', ++$partitions) == 0 or die "no new partition\n";
	wait_until { logged($node, qr/"cs.public.large" .* has $partitions partitions/) } 'the next poll';
	wait_until { query($node, q(SELECT partitions FROM kafka.written_topic WHERE topic = 'cs.public.large'))
		== $partitions } 'its commit';
	is(query($node, $compacted), 't', '... and the topic counts as compacted again');
}

my $progress = pipeline_field($node, 'cs', 'progress_topic');

alter_topic($progress, 'cleanup.policy' => 'compact,delete');
is_stopped($node, 'cs', 'failed', 'has cleanup.policy "compact,delete"');
alter_topic($progress, 'cleanup.policy' => 'compact');
wait_until { KafkaRequest::topic_setting(broker(), $progress, 'cleanup.policy') eq 'compact' } 'the policy';
query($node, q(CALL kafka.resume('cs')));
settle($node, 'cs');
is(state($node, 'cs'), 'running', 'with the right policy of its progress topic the pipeline goes on');

$node->stop;
done_testing();
