# kafka.rebuild() renews a topic under its own name. It deletes no living row, and takes no record from a group.
use strict;
use warnings;

use KafkaRequest ();
use Rebuild qw(commit_offsets commit_all_read start_share_group list_ops call_rebuild await_notice);
use Relay;
use Test::More;
use TransactionalKafka;
use Verify qw(plant verify warning_kinds);

my $node = new_node('main', 'client_min_messages = notice');
my $done = qr/NOTICE:  topic "\S+" is rebuilt/;

sub rebuild { my ($table, @more) = @_; return call_rebuild($node, join ', ', "'renew'", "'$table'", @more); }
sub ops_of  { return list_ops("renew.public.$_[0]"); }
sub start_rebuild { return background_sql($node, "CALL kafka.rebuild('renew', '$_[0]')"); }

sub write_rows
{
	my ($sql) = @_;

	query($node, $sql);
	return settle($node, 'renew');
}

sub list_settings
{
	my ($table, @names) = @_;

	return join ' ', map { KafkaRequest::topic_setting(broker(), "renew.public.$table", $_) } @names;
}

sub has_settings
{
	my ($table, $names, $expected, $name) = @_;
	my $found;

	eval { wait_until { ($found = list_settings($table, @$names)) eq $expected } 'the settings' };
	return is($found, $expected, $name);
}

my @keyed = qw(people wide old rekeyed planted large one two queued);
query($node, "CREATE TABLE $_ (id int PRIMARY KEY, v text); INSERT INTO $_ VALUES (1, 'a'), (2, 'b'), (3, 'c')") foreach @keyed;
query($node, <<'SQL');
CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE parted_1 PARTITION OF parted FOR VALUES IN (1); CREATE TABLE parted_2 PARTITION OF parted FOR VALUES IN (2);
INSERT INTO parted VALUES (1), (2);
CREATE TABLE keyless (v int); ALTER TABLE keyless REPLICA IDENTITY FULL; INSERT INTO keyless VALUES (1);
CREATE TABLE events (id int PRIMARY KEY, aggregatetype text, aggregateid text, payload jsonb);
SQL
create_server($node);
create_topic('renew.public.old', { 'cleanup.policy' => 'compact', 'max.message.bytes' => 20_000_000 });
create_pipeline($node, 'renew', tables => [ @keyed, qw(parted keyless events) ],
	options => { auto_repair => 'off', topic_partitions => 1,
		tables => { events => { route => 'outbox' }, map { $_ => { topic => 'renew.both' } } qw(one two) } });

#
# A group that lags
#
my $topic = 'renew.public.people';
commit_all_read(broker(), 'renew-slow', $topic);
write_rows(q(DELETE FROM people WHERE id = 3; BEGIN; TRUNCATE people; INSERT INTO people VALUES (1, 'new'); COMMIT));
my $call = start_rebuild('people');
await_notice($call, qr/waits for these consumer groups: "renew-slow"/);
like($call->{errors}, qr/can't see consumers that keep their offsets elsewhere, such as Spark/, 'the call names its limit');
is(query($node, q(SELECT command, "table", phase FROM kafka.stat_progress_verify)),
	'rebuild|people|waiting for consumer groups', 'the view shows what the call waits for');
is(ops_of('people'), '-2 -3 c1 d2 d3 r1 r1 r2 r3', 'the stale key is deleted and the row is sent, but no record is removed');
fails_with($node, q(CALL kafka.rebuild('renew', 'wide')), qr/a topic of pipeline "renew" is being rebuilt/, 'one at a time');
write_rows(q(INSERT INTO wide VALUES (4, 'd')));
is(ops_of('wide'), 'c4 r1 r2 r3', 'other tables go on meanwhile');

query($node, 'SELECT pg_cancel_backend(pid) FROM kafka.stat_progress_verify');
$call->{run}->finish;
is(warning_kinds($node, 'people'), 'truncated', 'a cancelled call leaves the warning');
commit_all_read(broker(), 'renew-slow', $topic);
my $committed = (consume($topic))[-1]{offset} + 1;
like(rebuild('people'), qr/stopped groups go on: "renew-slow".*$done/s, 'a marker does not count as lag');
is(ops_of('people'), 'r1', 'the topic has each row once');
is((KafkaRequest::list_offsets(broker(), $topic, 1, 0, -2))[0], $committed, "the group's offset is still valid");
is(warning_kinds($node, 'people'), '', 'the finished call settles the warning');
has_settings('people', ['segment.ms'], 86_400_000, 'the topic has its usual segments again');

plant($topic, { key => '{"id":1}' });
is(verify($node, 'renew', 'people'), 'different: 1 missing', 'a verification does not take the removal for retention');
like(rebuild('people', 'force => true'), $done, 'a forced call does not wait for the group');
is(ops_of('people'), 'r1', 'the forced call removes the records too');

SKIP:
{
	skip 'the broker has no share groups', 3 unless start_share_group(broker(), 'renew-share', 'renew.public.queued');
	like(rebuild('large'), $done, 'a share group of another topic is not awaited');
	$call = start_rebuild('queued');
	await_notice($call, qr/waits for these consumer groups: "renew-share"/);
	is(ops_of('queued'), 'r1 r1 r2 r2 r3 r3', 'no record is removed while a share group lags');
	kafka_tool('consumer.ConsoleShareConsumer', undef, qw(--group renew-share --topic renew.public.queued --max-messages 6));
	$call->{run}->finish;
	is(ops_of('queued'), 'r1 r2 r3', 'the records go when the share group has read them');
}

#
# More partitions. A row that is deleted while a group lags has its delete in another partition than its record.
#
$topic = 'renew.public.wide';
commit_offsets(broker(), 'renew-wide', $topic, 0 => 0);
query($node, q(SELECT kafka.set_table('renew', 'wide', '{"topic_partitions": 7}')));
$call = start_rebuild('wide');
await_notice($call, qr/"renew-wide"/);
write_rows('DELETE FROM wide WHERE id > 1');
is(ops_of('wide') =~ tr/r//, 3, 'no row is sent before the group has read the old partition');
my %deleted_in_first;
wait_until
{
	my @records = consume($topic);

	$deleted_in_first{ $_->{key} } = 1 foreach grep { $_->{partition} == 0 && !defined $_->{payload} } @records;
	commit_offsets(broker(), 'renew-wide', $topic, map { $_->{partition} => $_->{offset} + 1 } @records) if @records;
	$call->{run}->pump_nb if $call->{run}->pumpable;
	$call->{errors} =~ /$done|ERROR/;
}
'the end of the rebuild';
$call->{run}->finish;
is(join(' ', sort keys %deleted_in_first), '{"id":2} {"id":3} {"id":4}', 'the old partition gets the deletes too');
is({ KafkaRequest::count_partitions(broker(), $topic) }->{$topic}, 7, 'the topic has the partitions of the option');
is(ops_of('wide') . warning_kinds($node, 'wide'), 'r1', 'only the living row is left, without a warning');

#
# A topic that is only compacted, as users of 1.8 have them
#
query($node, q(SELECT kafka.set_table('renew', 'old', '{"topic_config": {"cleanup.policy": "compact"}}')));
write_rows('DELETE FROM old WHERE id = 2');
like(rebuild('old'), $done, 'a topic that is only compacted is rebuilt');
is(ops_of('old'), 'r1 r3', 'the deleted row is gone');
has_settings('old', [qw(cleanup.policy max.message.bytes)], 'compact 20000000', 'the topic keeps its policy and its limit');
query($node, q(SELECT kafka.set_table('renew', 'old', '{"topic_config": null}')));
rebuild('old');
has_settings('old', [qw(cleanup.policy retention.ms max.compaction.lag.ms max.message.bytes)],
	'compact,delete -1 864000000 20000000', 'without the option it gets the settings of a new topic');

#
# A new primary key
#
$topic = 'renew.public.rekeyed';
commit_offsets(broker(), 'renew-rekeyed', $topic, 0 => 0);
write_rows('ALTER TABLE rekeyed DROP CONSTRAINT rekeyed_pkey, ADD PRIMARY KEY (v)');
$call = start_rebuild('rekeyed');
await_notice($call, qr/"renew-rekeyed"/);
is(ops_of('rekeyed'), 'r1 r2 r3', 'the old keys of living rows get no delete');
commit_all_read(broker(), 'renew-rekeyed', $topic);
$call->{run}->finish;
like($call->{errors}, qr/had records with another key.*$done/s, 'the call says that consumers have old keys');
is(ops_of('rekeyed') . warning_kinds($node, 'rekeyed'), 'ra rb rc', 'the topic has only the new keys');

#
# Refusals
#
write_rows('DROP TABLE parted_1');
my ($permission) = rebuild('parted') =~ /ERROR.*only copy of 1 rows.*(CALL kafka.rebuild.*true\))/s;
is(ops_of('parted'), 'r1 r2', 'an archived key needs permission');
query($node, $permission);
is(ops_of('parted') . warning_kinds($node, 'parted'), 'r2', "the hint's call removes it");

plant('renew.public.planted', { key => 'theirs', value => 'of another program' });
like(rebuild('planted', 'true', 'true'), qr/ERROR.*is shared: 1 of its records/s, "another program's record is refused");
is(scalar consume('renew.public.planted'), 4, 'the refused call has changed nothing');
like(rebuild('one'),     qr/ERROR.*the topic is shared/s,   'a topic of two tables is refused');
like(rebuild('events'),  qr/ERROR.*is an outbox/s,          'an outbox is refused');
like(rebuild('keyless'), qr/ERROR.*the table has no key/s, 'a table without a key is refused');
like(call_rebuild($node, q('renew', NULL)), qr/ERROR:  table must not be null/, 'a call needs a table');

write_rows(q(UPDATE large SET v = repeat('x', 300000) WHERE id = 1));
query($node, q(SELECT kafka.set_table('renew', 'large', '{"topic_config": {"max.message.bytes": 200000}}')));
like(rebuild('large'), qr/ERROR.*1 of its rows can't be sent/s, 'a row that would not fit is refused');
is(list_settings('large', 'max.message.bytes'), 8_388_608, 'the refused call has changed no setting');

#
# Keys that become stale while the call waits
#
$call = start_rebuild('people');
await_notice($call, qr/"renew-slow"/);
write_rows('TRUNCATE people');
commit_all_read(broker(), 'renew-slow', 'renew.public.people');
$call->{run}->finish;
like($call->{errors}, qr/ERROR:  the rebuild of topic \S+ was disturbed/, 'a TRUNCATE during the call ends it');
is(ops_of('people') . ' ' . warning_kinds($node, 'people'), 'r1 r1 truncated', 'the records and the warning stay');

# The offsets of the cut must not be applied to another topic of the same name.
commit_offsets(broker(), 'renew-old', 'renew.public.old', 0 => 0);
$call = start_rebuild('old');
await_notice($call, qr/"renew-old"/);
KafkaRequest::delete_topic(broker(), 'renew.public.old');
wait_until { !KafkaRequest::make_topic(broker(), 'renew.public.old', 1) } 'the new topic';
$call->{run}->finish;
like($call->{errors}, qr/ERROR: .* was deleted during its rebuild/, 'a deleted topic ends the call');

#
# Hosted clusters, outages and crashes. The proxy lets the broker refuse a setting by misspelling its name.
#
my ($METADATA, $OFFSET_FETCH, $LIST_GROUPS, $DESCRIBE_CONFIGS, $ALTER_CONFIGS) = (3, 9, 16, 32, 44);
my $fetches = PostgreSQL::Test::Utils::tempdir() . '/fetches';
my ($is_compacted, $listings);

sub refuse_setting { my ($request, $name) = @_; $$request =~ s/\Q$name\E/uc $name/e; return; }

my $proxy = Relay->new(broker(),
	fixed => sub { refuse_setting($_[1], 'cleanup.policy') if $_[0] == $ALTER_CONFIGS; return },
	stepwise => sub {
		my ($kind, $request) = @_;

		return if $kind != $ALTER_CONFIGS;
		return refuse_setting($request, 'cleanup.policy') if $$request =~ /compact,delete/ && !$is_compacted;
		$is_compacted ||= $$request =~ /cleanup\.policy..compact.*\0\0\z/s;    # it does more than validate
		return;
	},
	single => sub { refuse_setting($_[1], 'cleanup.policy') if $_[0] == $ALTER_CONFIGS && ${ $_[1] } =~ /,delete/; return },
	slow => sub { $_[0] == $DESCRIBE_CONFIGS ? sub { ${ $_[0] } =~ s/(segment\.ms..?)503/${1}999/s } : undef },
	deaf => sub { refuse_setting($_[1], 'segment.ms') if $_[0] == $ALTER_CONFIGS; return },
	redpanda => sub { $_[0] == $METADATA ? sub { ${ $_[0] } =~ s/transactional(Kafka_1A)/redpanda.0000$1/ } : undef },
	moving => sub {
		PostgreSQL::Test::Utils::append_to_file($fetches, '.') if $_[0] == $OFFSET_FETCH;
		return $_[0] == $LIST_GROUPS && ++$listings % 2 == 0 ? sub { ${ $_[0] } =~ s/hosted-moving/hosted-absent/ } : undef;
	});
my @hosted = qw(tiered frozen stepped single busy idle);

sub rebuild_hosted
{
	my ($cluster, $table) = @_;

	$proxy->apply($cluster);
	return call_rebuild($node, "'hosted', '$table'");
}

# Starts a rebuild, and holds it while the topic has the short segment.ms.
sub hold_rebuild
{
	$proxy->apply('slow');
	my $held = background_sql($node, q(CALL kafka.rebuild('hosted', 'busy')));
	wait_until { list_settings('busy', 'segment.ms') == 503 } 'the short segment.ms';
	return $held;
}

query($node, q(CALL kafka.drop_pipeline('renew', force => true)));
query($node, "CREATE TABLE $_ (id int PRIMARY KEY); INSERT INTO $_ VALUES (1), (2)") foreach @hosted;
create_topic("renew.public.$_", { 'cleanup.policy' => 'delete' }) foreach qw(tiered stepped);
create_topic("renew.public.$_", { 'cleanup.policy' => 'compact' }) foreach qw(frozen single);
create_topic('renew.public.busy', { 'segment.ms' => 7_200_000 });
create_server($node, name => 'hosted', broker => $proxy->address, options => { 'topic.metadata.refresh.interval.ms' => 1000 });
create_pipeline($node, 'hosted', server => 'hosted', tables => \@hosted,
	options => { topic_prefix => 'renew', topic_partitions => 1,
		tables => { busy => { topic_config => { 'cleanup.policy' => 'delete' } } } });
query($node, "DELETE FROM $_ WHERE id = 2") foreach qw(tiered frozen stepped single);
settle($node, 'hosted');

like(rebuild_hosted('fixed', 'tiered'), qr/keeps its cleanup.policy and its retention.*$done/s, 'a policy may have to stay');
is(ops_of('tiered'), 'r1', 'a topic that keeps the policy "delete" is rebuilt');
has_settings('tiered', [qw(cleanup.policy retention.ms segment.ms max.message.bytes)], 'delete 604800000 604800000 8388608',
	'it keeps its retention, and gets the other settings');

like(rebuild_hosted('fixed', 'frozen'), qr/keeps its old records until Kafka compacts them.*$done/s,
	'the call says that a topic with a fixed policy "compact" loses no record');
is(ops_of('frozen'), '-2 d2 r1 r1 r2', 'that topic gets all rows again');
query($node, q(SELECT kafka.set_table('hosted', 'frozen', '{"topic_partitions": 2}')));
like(rebuild_hosted('fixed', 'frozen'), qr/ERROR.*would keep records that no new one replaces.*HINT:  Move the table/s,
	'more partitions are refused, because the old records would stay for ever');
is({ KafkaRequest::count_partitions(broker(), 'renew.public.frozen') }->{'renew.public.frozen'}, 1, 'no partition is added');

unlike(rebuild_hosted('stepwise', 'stepped'), qr/WARNING|ERROR/, 'a cluster may want the policy "compact" in between');
has_settings('stepped', [qw(cleanup.policy retention.ms)], 'compact,delete -1', 'the topic gets its policy in two steps');
like(rebuild_hosted('single', 'single'), $done, 'a cluster may allow only one policy at a time');
is(ops_of('stepped') . ' ' . ops_of('single'), 'r1 r1', 'both topics have lost their old records');
has_settings('single', ['cleanup.policy'], 'compact', 'the topic with one policy is compacted again');

$call = hold_rebuild();
$proxy->apply('deaf');
query($node, q(SELECT pg_cancel_backend(pid) FROM kafka.stat_progress_verify));
$call->{run}->finish;
wait_until { logged($node, qr/could not reset the short segment.ms/) } 'an attempt of the worker';
$proxy->apply;
has_settings('busy', ['segment.ms'], 7_200_000, "the worker restores the topic's own segment.ms if the call can't");

$call = hold_rebuild();
$node->stop('immediate');
$call->{run}->finish;
is(list_settings('busy', 'segment.ms'), 503, 'a crash leaves the short segment.ms');
$proxy->apply;
$node->start;
has_settings('busy', ['segment.ms'], 7_200_000, 'the worker restores segment.ms after the crash');
KafkaRequest::alter_topic(broker(), 'renew.public.idle', 'segment.ms' => 503);
wait_until { logged($node, qr/has reset the short segment.ms .* "renew.public.idle"/) } 'the reset';
has_settings('idle', ['segment.ms'], 86_400_000, 'a topic on which 2.0 has left the setting gets that of a new topic');

$call = hold_rebuild();
plant('renew.public.busy', { key => '{"id":9}', value => (consume('renew.public.busy'))[0]{payload} });
$proxy->apply;
$call->{run}->finish;
like($call->{errors}, qr/ERROR.*another producer has written to the topic/s, 'a record that follows the comparison ends the call');
like(ops_of('busy'), qr/r9/, "the other producer's record stays");

#
# Many groups, and one that every other listing misses
#
my @groups = map { "hosted-$_" } 1 .. 520;
commit_offsets(broker(), $_, 'renew.public.idle', 0 => 0) foreach @groups;
$proxy->apply('moving');
$call = background_sql($node, q(CALL kafka.rebuild('hosted', 'idle')));
await_notice($call, qr/waits for these consumer groups: ("hosted-\d+", ){10}and 510 more/);
cmp_ok(-s $fetches, '<', scalar @groups, 'one request asks about many groups');
commit_offsets(broker(), 'hosted-moving', 'renew.public.idle', 0 => 0);
KafkaRequest::call(broker(), 42, 1, pack 'l> (n/a*)*', scalar @groups, @groups);    # DeleteGroups
await_notice($call, qr/waits for these consumer groups: "hosted-moving"$/m);
my $asked = -s $fetches;
wait_until { -s $fetches > $asked + 8 || !$call->{run}->pumpable } 'more listings';
is(ops_of('idle'), 'r1 r1 r2 r2', 'a listing that misses a group does not end the wait');
commit_all_read(broker(), 'hosted-moving', 'renew.public.idle');
$call->{run}->finish;
is(ops_of('idle'), 'r1 r2', 'the call ends when that group has read on');

like(rebuild_hosted('redpanda', 'stepped'), qr/files may keep the removed records.*Redpanda.*$done/s,
	'the call says that Redpanda ends no segment');

done_testing();
