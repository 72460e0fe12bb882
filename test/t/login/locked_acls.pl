# ACLs: those in doc/connecting.md are sufficient, and each of them is needed. If one is missing, the pipeline stops
# with a message that names it, and makes no further attempts.
use strict;
use warnings;

use Clones qw(copy_disk);
use Cwd qw(abs_path);
use File::Basename qw(dirname);
use IPC::Run ();
use Manual qw(read_section);
use Test::More;
use KafkaRequest;
use LockedBroker;
use Outages qw(begin_foreign abort_foreign);
use TransactionalKafka;

my $locked  = LockedBroker->new;
my $address = $locked->address;
my $node    = new_node('main');
my $section = read_section('connecting', 'Grant ACLs');
my ($prefix_sql) = $section =~ /^```sql\n(SELECT.*?)^```/ms;
my ($commands)   = $section =~ /^```sh\n(.*?)^```/ms;

$locked->make_server($node, 'SASL_SSL', name => 'events');
query($node, 'CREATE TABLE shop (id int PRIMARY KEY)');
my $prefix = query($node, $prefix_sql);
my @transactions = ('User:shop', transactional_id => "$prefix.shop.");
my @progress     = ('User:shop', topic => "$prefix.shop.");
my @topics       = ('User:shop', topic => 'shop.');
my $progress     = qr/topic "\Q$prefix\E\.shop\.\w+\.progress"/;
my $next         = 0;

# Returns what the broker's authorizer has denied since an offset of its log, except for the group that librdkafka asks
# for.
sub denied
{
	my ($offset) = @_;
	my $log = PostgreSQL::Test::Utils::slurp_file($locked->file('log'), $offset);

	# A list of transactions also leaves out those of the tests that have used this broker before.
	return grep { !/Group:|= DESCRIBE .* TransactionalId:LITERAL:(?!\Q$prefix\E\.)/ }
	  $log =~ /Principal = (User:\S+ is Denied operation = \S+ .* on resource = \S+)/g;
}

# Checks that the pipeline has stopped, names the missing ACL, and sends the broker nothing more.
sub lacks
{
	my ($what, $reason, $log, $broker_log) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is_stopped($node, 'shop', 'failed', $reason);
	like(pipeline_field($node, 'shop', 'hint'), qr/^Give the pipeline's Kafka user the missing ACL, then CALL kafka\.resume\('shop'\)\./, "$what: ... that says what to do");
	cmp_ok(logged($node, qr/ERROR:  pipeline "shop" stops as failed: not authorized while .*$reason/, $log), '>=', 1, '... in the log as well');
	is((wait_until { logged($node, qr/WARNING:  pipeline "shop" has stopped \(failed\)/, $log) } 'the warning'),
		1, '... once');
	my @denied = denied($broker_log);
	note join "\n", @denied;
	cmp_ok(scalar @denied, '>=', 1, '... the broker has denied it');

	# The denials can't be counted, because librdkafka asks for unknown topics by a timer as long as the worker lives.
	is(logged($node, qr/ERROR:  pipeline "shop": .*needs the ACL/, $log), 0, '... and no denial was tried again');
	return;
}

# Without this ACL the pipeline stops as soon as it sends something.
sub needs
{
	my ($what, $acl, $reason, $trigger) = @_;
	my ($log, $broker_log) = (-s $node->logfile, $locked->log_size);

	$locked->revoke(@$acl);
	$next++;
	query($node, $trigger || "INSERT INTO shop VALUES ($next)");
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	lacks($what, $reason, $log, $broker_log);
	return;
}

# A start needs it as well.
sub start_needs
{
	my ($what, $reason) = @_;
	my ($log, $broker_log) = (-s $node->logfile, $locked->log_size);
	my $errors;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	isnt($node->psql('postgres', q(CALL kafka.resume('shop')), stderr => \$errors), 0, "$what: resume() fails");
	like($errors, qr/pipeline "shop" has stopped \(failed\): .*$reason/, '... and says why');
	lacks($what, $reason, $log, $broker_log);
	return;
}

sub heals
{
	my ($what, $acl) = @_;

	$locked->grant(@$acl);
	query($node, q(CALL kafka.resume('shop')));
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is(query($node, q(SELECT kafka.wait_for(timeout => '5min'))), 't', "$what: it recovers after that is granted");
	my @rows = split /\n/, query($node, 'SELECT id FROM shop ORDER BY id');
	is_sent('shop', \@rows, broker => $address) if @rows;
	return;
}

# kafka.check() names all missing ACLs at once. A broker that has just started may not answer in time.
sub missing
{
	my $found;

	wait_until
	{
		$found = query($node, <<'SQL');
SELECT concat_ws(': ', item, found) FROM kafka.check('events', 'shop', '{shop}')
WHERE state <> 'ok' AND item ~ '^(Kafka|transaction|topic)'
SQL
		$found !~ /not done after/;
	}
	'answers for kafka.check()';
	return $found =~ s/\Q$prefix\E/<prefix>/gr;
}
is(missing(), <<'ROWS' =~ s/\n\z//r, 'kafka.check() finds all ACLs that are missing');
transactional ids: the ACL is missing for: Write
topic <prefix>.shop.00000000.progress: the ACL is missing for: Write, Read, Create, DescribeConfigs
topic shop.public.shop: the ACL is missing for: Write, Read, Create, DescribeConfigs
ROWS

# nothing is granted
my ($log, $broker_log, $errors) = (-s $node->logfile, $locked->log_size);
isnt($node->psql('postgres', q(CALL kafka.create_pipeline('shop', 'events', tables => '{shop}')), stderr => \$errors), 0, 'no ACL: create_pipeline fails');
like($errors, qr/has stopped \(failed\): not authorized .*$progress.*Describe on the topic/, '... and names the first missing ACL');
lacks('no ACL', qr/$progress.*needs the ACL Describe on the topic/, $log, $broker_log);

# the commands of the documentation, exactly as they are written there
my $output;
my $script = abs_path(dirname(__FILE__) . '/../../programs/kafka/broker');
my $tool = "kafka-acls.sh() { '$script' java . org.apache.kafka.tools.AclCommand \"\$@\"; }\n";
my $properties = PostgreSQL::Test::Utils::tempdir();
PostgreSQL::Test::Utils::append_to_file("$properties/admin.properties", '');
IPC::Run::run([ 'bash', '-euc', "cd $properties\nprefix=$prefix broker=$address\n$tool$commands" ], '<', \undef, '>&', \$output)
  or die "the documents' ACLs: $output";
my @given = ([ @transactions, 'Write' ], (map { [ @progress, $_ ] } qw(Write Read Create DescribeConfigs)), map { [ @topics, $_ ] } qw(Write Read Create DescribeConfigs));
wait_until { $locked->count_acls >= 9 } 'the broker to apply the ACLs';
is(scalar(grep { $locked->granted(@$_) } @given), 9, 'the documents grant nine');
is($locked->count_acls, 9, '... and no more');
is(missing(), '', '... and then kafka.check() has nothing to say');

# A new topic needs Create at its first start.
$locked->revoke(@progress, 'Create');
start_needs('Create, progress topic', qr/creating $progress.*needs the ACL Create on the topic/);
$locked->grant(@progress, 'Create');
$locked->revoke(@topics, 'Create');
start_needs('Create', qr/creating topic "shop\.public\.shop".*needs the ACL Create on the topic/);
($broker_log) = ($locked->log_size);
heals('Create', [ @topics, 'Create' ]);
query($node, q(INSERT INTO shop VALUES (0); SELECT kafka.produce('shop.audit', 'x')));
all_sent($node, 'shop');
is_sent('shop', [0], broker => $address);
is(query($node, q(SELECT count(*) FROM kafka.kafka_transactions WHERE state IS NOT NULL)), 2, 'its transactions are listed');
query($node, q(CALL kafka.pause('shop'); CALL kafka.resume('shop')));
settle($node, 'shop');
my $clone = copy_disk($node, 'clone');
$clone->start;
is_stopped($clone, 'shop', 'fenced', 'this server is a copy of');
$clone->stop;
is_deeply([ denied($broker_log) ], [], 'with these ACLs nothing is denied');
$locked->revoke(@$_) foreach [ @progress, 'Create' ], [ @topics, 'Create' ];
query($node, q(CALL kafka.pause('shop'); CALL kafka.resume('shop')));
settle($node, 'shop');
is(state($node, 'shop'), 'running', 'Create is not needed where the topics are there');

# The pipeline doesn't need to know the limits of the tables' topics.
$locked->revoke(@topics, 'DescribeConfigs');
query($node, q(CALL kafka.pause('shop'); CALL kafka.resume('shop')));
settle($node, 'shop');
is(state($node, 'shop'), 'running', 'without DescribeConfigs on the tables\' topics it runs as well');
$locked->grant(@topics, 'DescribeConfigs');

# kafka.verify() needs Read on the table's topic, and nothing else. Write and Read each include Describe.
sub verify_needs
{
	my ($acl) = @_;
	my $message;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$node->psql('postgres', "\\set VERBOSITY verbose\nCALL kafka.verify('shop')", stderr => \$message);
	like($message, qr/ERROR:  42501: .*topic "shop\.public\.shop".*needs the ACL $acl on the topic/,
		"verify() without $acl names the ACL and the topic");
	like($message, qr/HINT:  Grant the ACL Read/, '... and says what to do');
	is(query($node, 'SELECT count(*) FROM kafka.verifications'), 0, '... and leaves no result');
	fails_with($node, q(SELECT kafka.read('shop', 'shop.public.shop')), qr/needs the ACL $acl on the topic.*\nHINT:  Grant/,
		"read() without $acl is refused");
	return;
}
$locked->revoke(@topics, 'Read');
is(missing(), 'topic shop.public.shop: the ACL is missing for: Read', 'kafka.check() names the ACL that repairs need');
verify_needs('Read');
$locked->revoke(@topics, 'Write');
verify_needs('Describe');
$locked->grant(@topics, $_) foreach qw(Write Read);
$broker_log = $locked->log_size;
query($node, q(CALL kafka.verify('shop')));
is(query($node, 'SELECT result, matching FROM kafka.verifications'), 'equal|1', 'with Read it compares the topic');
unlike(PostgreSQL::Test::Utils::slurp_file($locked->file('log'), $broker_log),
	qr/is Denied (?!.*\.progress)/, '... and nothing is denied, not even a group');
$locked->revoke(@topics, 'Read');

# each of the other ACLs
needs('Write', [ @topics, 'Write' ], qr/topic "?shop\.public\.shop.*needs the ACL Write on the topic/);
start_needs('Write, at the start', qr/topic "shop\.public\.shop".*needs the ACL Describe on the topic/);
heals('Write', [ @topics, 'Write' ]);
needs('Write, progress topic', [ @progress, 'Write' ], qr/$prefix\.shop\.\w+\.progress.*needs the ACL Write on the topic/);
heals('Write, progress topic', [ @progress, 'Write' ]);
needs('Write, transactional id', [ @transactions, 'Write' ], qr/transactional id "\Q$prefix\E\.shop\.\d+".*needs the ACL Write on the transactional id/);
start_needs('Write, transactional id, at the start', qr/transactional id "\Q$prefix\E\.shop\.\d+".*needs the ACL Write on the transactional id/);
heals('Write, transactional id', [ @transactions, 'Write' ]);
needs('Read, progress topic', [ @progress, 'Read' ], qr/reading $progress.*needs the ACL Read on the topic/, q(SELECT kafka.alter_pipeline('shop', '{}')));
heals('Read, progress topic', [ @progress, 'Read' ]);
needs('DescribeConfigs, progress topic', [ @progress, 'DescribeConfigs' ], qr/configuration of $progress.*needs the ACL DescribeConfigs on the topic/, q(SELECT kafka.alter_pipeline('shop', '{}')));
heals('DescribeConfigs, progress topic', [ @progress, 'DescribeConfigs' ]);

# produce() names a topic that we may describe but not write to. Kafka refuses the transaction without naming the
# record, and the pipeline finds it.
$locked->grant('User:shop', topic => 'readonly', $_) foreach qw(Describe Create);
create_topic('readonly', undef, $address);
begin_foreign($address, 'readonly');    # it looks like a missing marker, which we may not write either
query($node, <<'SQL');
BEGIN;
SELECT kafka.produce('shop.audit', 'first');
SELECT kafka.produce('readonly', 'x', key => $$k$$) FROM generate_series(1, 3);
SELECT kafka.produce('shop.audit', 'last');
COMMIT;
SQL
is_stopped($node, 'shop', 'failed', 'not authorized: .*readonly');
like(pipeline_field($node, 'shop', 'reason'), qr/; stopped at /, '... at the record, so that it can be skipped');
$locked->grant(@topics, 'Create');
query($node, q(SELECT kafka.alter_pipeline('shop', '{"undeliverable": "dead_letter"}'); CALL kafka.resume('shop')));
is(query($node, q(SELECT kafka.wait_for(timeout => '5min'))), 't', '... or a dead letter takes its place');
is_deeply([ map { "$_->{key} " . value($_)->{topic} } consume('shop.dead_letter', broker => $address) ], [ ('k readonly') x 3 ], '... and that of the others for the topic');
is_deeply([ (map { $_->{payload} } consume('shop.audit', broker => $address))[ -2, -1 ] ], [qw(first last)], '... the rest of the transaction is there');
abort_foreign($address);
$locked->grant('User:shop', topic => 'readonly', 'Write');
query($node, q(SELECT kafka.alter_pipeline('shop', '{}'); SELECT kafka.produce('readonly', 'granted')));
is(query($node, q(SELECT kafka.wait_for(timeout => '5min'))), 't', '... once it may be written the pipeline tries again');
is_deeply([ map { $_->{payload} } consume('readonly', broker => $address) ], ['granted'], '... after a change of its definition');
is(logged($node, qr/PANIC|terminated by signal/), 0, 'no process of the server has crashed');
# We may not read the configuration of a compacted topic. Kafka refuses a record without a key, together with its whole
# batch, and the pipeline finds this record.
create_topic('compacted', { 'cleanup.policy' => 'compact' }, $address);
$locked->grant('User:shop', topic => 'compacted', 'Write');
my $produce = q(SELECT kafka.produce('compacted', n::text, key => nullif(n, %d)::text) FROM generate_series(%d, %d) n);
query($node, q(SELECT kafka.alter_pipeline('shop', '{"undeliverable": "fail"}')));
settle($node, 'shop');
query($node, sprintf($produce, 50, 1, 100));
is_stopped($node, 'shop', 'failed', 'record refused by Kafka: topic "compacted" partition 0 \(no key');
$node->psql('postgres', q(CALL kafka.skip('shop')), stderr => \$errors);
like($errors, qr/leaves out a record for topic "compacted", no key: change 50 of transaction/, '... so that it can be skipped');
is(query($node, q(SELECT kafka.wait_for(timeout => '5min'))), 't', '... and nothing else is');
query($node, q(SELECT kafka.alter_pipeline('shop', '{"undeliverable": "dead_letter"}')));
settle($node, 'shop');
query($node, sprintf("$produce; $produce", 150, 101, 200, 201, 201, 300));
is(query($node, q(SELECT kafka.wait_for(timeout => '5min'))), 't', '... or dead letters take the places of several');
is_deeply([ map { $_->{payload} } consume('compacted', broker => $address) ], [ 1 .. 49, 51 .. 100, 101 .. 149, 151 .. 200, 202 .. 300 ],
	'... and the others are there');
is_deeply([ map { value($_)->{error} } (consume('shop.dead_letter', broker => $address))[ -2, -1 ] ], [ ('record refused by Kafka') x 2 ],
	'... which say why');
is(query($node, q(SELECT string_agg(number::text, ' ' ORDER BY commit_lsn) FROM kafka.skipped WHERE skipped_by IS NULL AND reason ~ 'compacted')), '50 1',
	'... and so does kafka.skipped');

# A topic without records and settings counts as new only if the pipeline may both create and alter it.
my %rights = (neither => [], create => ['Create'], alter => ['AlterConfigs'], both => [qw(Create AlterConfigs)]);
foreach my $name (sort keys %rights)
{
	create_topic("blank.$name", { blank => 1 }, $address);
	$locked->grant('User:shop', topic => "blank.$name", $_) foreach qw(Write DescribeConfigs), @{ $rights{$name} };
	query($node, "SELECT kafka.produce('blank.$name', 'first')");
	is(query($node, q(SELECT kafka.wait_for(timeout => '5min'))), 't', "the record for blank.$name is sent");
	is(KafkaRequest::topic_setting($address, "blank.$name", 'max.message.bytes'), $name eq 'both' ? 8 << 20 : 1_048_588,
		"the ACLs decide whether blank.$name is altered");
}
is(logged($node, qr/empty topic "blank.create": it lacks the ACL AlterConfigs/), 1, 'the log names the missing ACL');

# Before a takeover, check() warns of a connector's messages only if it knows of them.
query($node, $_) foreach q(SELECT kafka.produce('shop.message', 'an event')),
  q(SELECT kafka.wait_for(timeout => '5min')), 'CREATE PUBLICATION dbz',
  q(SELECT pg_create_logical_replication_slot('debezium', 'pgoutput'));
my $messages = q(SELECT state, found FROM kafka.check('events', 'heir', publication => 'dbz',
	options => '{"start_slot": "debezium", "topic_prefix": "%s"}') WHERE item ~ '^messages');
like(query($node, sprintf $messages, 'shop'), qr/^warning.*is not empty/, 'messages are noticed without the ACL Read');
like(query($node, sprintf $messages, 'closed'), qr/^ok.*can't be read/, '... and without any ACL the row is advice');

done_testing();
