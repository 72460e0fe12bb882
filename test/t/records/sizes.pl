# Sizes. A record that is larger than the client or its topic allows stops the pipeline with an error that names it, or
# a description on another topic replaces it. The transaction stays complete. Batches are never larger than a topic
# allows.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;
use KafkaLog;
use KafkaRequest ();
use LockedBroker;
use RecordBytes qw(read_bytes);
use Records;

use PostgreSQL::Test::Utils qw(slurp_file);

my $node = new_node('main');
create_server($node);
create_server($node, name => 'large', options => { 'message.max.bytes' => 10_000_000 });
create_server($node, name => 'compressing', options => { 'message.max.bytes' => 10_000_000, 'compression.type' => 'lz4' });
create_server($node, name => 'small', options => { 'message.max.bytes' => 60_000 });

sub stat_of
{
	my ($pipeline, $column) = @_;
	return query($node, "SELECT $column FROM kafka.stat_pipelines WHERE pipeline = '$pipeline'");
}

# Returns the new descriptions on a pipeline's topic for them, without values that differ between two runs.
sub dead_letters
{
	my ($pipeline, $n) = @_;
	my @letters;

	foreach my $record (new_records("$pipeline.dead_letter", $n))
	{
		my $letter = value($record);
		ok($letter->{lsn} > 0 && $letter->{commit_lsn} >= $letter->{lsn}, 'a description has positions');
		ok($letter->{xid} > 0 && $letter->{commit_ts_us} > 1e15, '… the transaction and its time');
		delete @$letter{qw(lsn commit_lsn xid commit_ts_us)};
		push @letters, { record_key => $record->{key}, partition => $record->{partition}, headers => $record->{headers}, %$letter };
	}
	return @letters;
}

sub letter
{
	my ($pipeline, %fields) = @_;
	return {
		headers => {}, partition => 0, error => 'record too large', pipeline => $pipeline, schema => 'public', op => 'c',
		key => $fields{record_key}, key_size => length($fields{record_key} // ''), %fields
	};
}

#
# A row of 2 MB among small ones, and a topic that accepts 1 MB
#
query($node, 'CREATE TABLE docs (id int PRIMARY KEY, body text)');
create_topic('docs.public.docs', { 'max.message.bytes' => 1_000_000 });
create_pipeline($node, 'docs', server => 'large', tables => ['docs'], options => { envelope => 'plain', topic_partitions => 1 });
my $log = -s $node->logfile;
query($node, <<'SQL');
INSERT INTO docs VALUES (1, 'before');
BEGIN;
INSERT INTO docs SELECT i, 'small' FROM generate_series(2, 100) i;
INSERT INTO docs VALUES (101, repeat('x', 2000000));
INSERT INTO docs SELECT i, 'small' FROM generate_series(102, 200) i;
COMMIT;
INSERT INTO docs VALUES (201, 'after');
SQL
my $two_megabytes = length('{"id":101}') + length('{"id":101,"body":""}') + 2_000_000;
is_stopped($node, 'docs', 'failed',
	qr/record too large: topic "docs\.public\.docs": a record of table "public\.docs" \(key \{"id":101\}\) of \d+ bytes is larger than max\.message\.bytes \(1000000\), at /);
my $reason = pipeline_field($node, 'docs', 'reason');
my ($bytes) = $reason =~ /of (\d+) bytes/;
cmp_ok($bytes, '>=', $two_megabytes, 'cockroach#65211: … it names table, key, size');
cmp_ok($bytes, '<', $two_megabytes + 200, '… that of key, value and headers');
like(pipeline_field($node, 'docs', 'hint'), qr/max\.message\.bytes.*kafka\.resume/, '… and the remedy');
unlike(slurp_file($node->logfile, $log), qr/xxxxxxxxxx/, '… without the record');
is_deeply([ values_of('id', grep { value($_)->{id} > 1 } consume('docs.public.docs')) ], [], '… of its transaction nothing is there');

query($node, q(SELECT kafka.alter_pipeline('docs', '{"undeliverable": "dead_letter"}')));
query($node, q(CALL kafka.resume('docs')));
all_sent($node, 'docs');
my @docs = new_records('docs.public.docs', 200);
is_deeply([ values_of('id', @docs) ], [ 1 .. 100, 102 .. 201 ], 'cockroach#80199, maxwell#1122: with undeliverable => dead_letter all others are there, in order');
my ($letter) = dead_letters('docs', 1);
my $headers  = delete $letter->{headers};
my $expected = letter('docs', topic => 'docs.public.docs', table => 'docs', record_key => '{"id":101}', size => $bytes,
	limit => 1_000_000, limit_name => 'max.message.bytes');
delete $expected->{headers};
is_deeply($letter, $expected, '… and the large one is described, with its key');
is($headers->{'pg.seq'}, 100, '… at its place in the transaction');
is($headers->{'pg.xid'}, $docs[1]->{headers}->{'pg.xid'}, '… of which it is');
is(stat_of('docs', 'dead_letters || \' \' || records'), '1 201', '… and counted');
like(slurp_file($node->logfile, $log), qr/WARNING:  pipeline "docs" left out an INSERT into table "public\.docs", key \{"id":101\}: .*\n.*DETAIL:  record too large: topic "docs\.public\.docs": .* of $bytes bytes/,
	'… with a warning');

# all in one Kafka transaction
my %ids;
foreach my $topic ('docs.public.docs', 'docs.dead_letter')
{
	my $kafka = KafkaLog->new(broker(), $topic);
	$kafka->read_on;
	my @offsets = $topic eq 'docs.dead_letter' ? (0) : ($docs[1]->{offset}, $docs[198]->{offset});
	$ids{ ($kafka->transaction_of($_) =~ /^(\d+)/)[0] } = 1 foreach @offsets;
}
is(scalar keys %ids, 1, '… by one producer');

# A record is described only once, and counted when Kafka has the description.
set_failpoint($node, 'after-flush:exit');
query($node, q(UPDATE docs SET id = 301, body = repeat('u', 1800000) WHERE id = 101));
wait_until { stat_of('docs', 'failures') > 0 } 'the worker to end at the fail-point';
is(stat_of('docs', 'dead_letters'), 1, 'a description that Kafka does not have is not counted');
set_failpoint($node, '');
start_anew($node, 'docs');
all_sent($node, 'docs');
is(stat_of('docs', 'dead_letters'), 2, '… a description that Kafka has is counted once');
is_deeply([ map { shown($_) } new_records('docs.public.docs', 1) ], ['{"id":101} -'], 'a changed key: the tombstone of the old one is sent');
my ($moved) = dead_letters('docs', 1);
is_deeply([ @$moved{qw(record_key op limit)} ], [ '{"id":301}', 'u', 1_000_000 ], '… and the row under the new one described');
is($moved->{headers}->{'pg.last'}, 'true', '… as the last of its transaction');

# Several such records cause a single warning.
$log = -s $node->logfile;
my $begin = time;
query($node, q(INSERT INTO docs SELECT i, repeat('y', 1500000) FROM generate_series(400, 404) i));
all_sent($node, 'docs');
is(stat_of('docs', 'dead_letters'), 7, 'five more');
is_deeply([ map { $_->{record_key} } dead_letters('docs', 5) ], [ map { "{\"id\":$_}" } 400 .. 404 ], '… all described');
cmp_ok(logged($node, qr/WARNING:  pipeline "docs" left out/, $log), '<=', 1 + int((time + 1 - $begin) / 60),
	'… with at most one warning a minute');

# Each start asks for the limit again.
is(KafkaRequest::alter_topic(broker(), 'docs.public.docs', 'max.message.bytes' => 5_000_000), 0, 'the limit is raised');
wait_until { KafkaRequest::topic_setting(broker(), 'docs.public.docs', 'max.message.bytes') == 5_000_000 }
'the new limit';
start_anew($node, 'docs');
settle($node, 'docs');
query($node, q(INSERT INTO docs VALUES (500, repeat('z', 3000000))));
all_sent($node, 'docs');

# The automatic repair may have sent the rows by now that were dead letters.
is_deeply([ grep { !/^\{"id":(301|40[0-4])\}$/ } map { $_->{key} } new_records('docs.public.docs', 1) ],
	['{"id":500}'], 'a limit that was raised is known at the next start');
query($node, q(CALL kafka.drop_pipeline('docs', force => true)));

#
# A huge row
#
my $megabytes = by_tier(8, 64);
query($node, 'CREATE TABLE blobs (id int PRIMARY KEY, b bytea); ALTER TABLE blobs ALTER b SET STORAGE EXTERNAL');
create_pipeline($node, 'blobs', tables => ['blobs'], options => { undeliverable => 'dead_letter', topic_partitions => 1 });
my $worker = worker_pid($node, 'blobs');
query($node, <<"SQL");
INSERT INTO blobs VALUES (1, '\\x00');
INSERT INTO blobs SELECT 2, decode(repeat('00112233445566778899aabbccddeeff', 65536 * $megabytes), 'hex');
INSERT INTO blobs VALUES (3, '\\xff');
SQL
all_sent($node, 'blobs');
is_deeply([ values_of('after.id', new_records('blobs.public.blobs', 2)) ], [ 1, 3 ],
	'bottledwater#36: a huge row does not hold the others up');
my ($blob) = dead_letters('blobs', 1);
cmp_ok($blob->{size}, '>', $megabytes * 1024 * 1024, '… and is described');
is_deeply([ @$blob{qw(record_key limit_name limit)} ],
	[ '{"id":2}', @{ by_tier([ 'max.message.bytes', 8 << 20 ], [ 'message.max.bytes', 64_000_000 ]) } ], '… with the limit');
is(worker_pid($node, 'blobs'), $worker, '… by the same worker');
query($node, q(CALL kafka.drop_pipeline('blobs', force => true)));

#
# Limits are exact to the byte.
#
sub produced
{
	my ($topic, $n) = @_;
	return [ map { length $_->{payload} } new_records($topic, $n) ];
}

create_topic('exact', { 'max.message.bytes' => 50_000 });
create_pipeline($node, 'exact', server => 'small', options => { undeliverable => 'dead_letter', envelope => 'debezium', topic_partitions => 1 });

# 61 bytes for the batch's header; 3 for the length, 3 for attributes, timestamp and offset, 1 for the key's length, 3
# for the value's length, 1 for the number of headers
query($node, q(SELECT kafka.produce('exact', repeat('a', 49928)); SELECT kafka.produce('exact', repeat('b', 49929))));
all_sent($node, 'exact');
is_deeply(produced('exact', 1), [49928], 'a batch of just max.message.bytes is sent, and taken');
is_deeply([ dead_letters('exact', 1) ],
	[ letter('exact', topic => 'exact', schema => undef, table => undef, op => undef, record_key => undef, size => 49929, limit => 50_000, limit_name => 'max.message.bytes') ],
	'… but not with one byte more');

# null, with a key and a header: names and lengths count too
query($node, q(SELECT kafka.produce('exact', repeat('a', 49928 - 2 - 8), key => 'kk', headers => '{"abc": "xyz"}')));
query($node, q(SELECT kafka.produce('exact', repeat('a', 49929 - 2 - 8), key => 'kk', headers => '{"abc": "xyz"}')));
query($node, q(SELECT kafka.produce('exact', NULL::text, key => repeat('k', 100000), headers => '{"abc": "xyz"}', partition => 0)));
all_sent($node, 'exact');
is_deeply(produced('exact', 1), [ 49928 - 10 ], 'key and headers count');
my @exact = dead_letters('exact', 2);
is_deeply([ @{ $exact[0] }{qw(record_key size headers)} ], [ 'kk', 49929 - 10 + 2 + 8, {} ], '… to the byte');
is_deeply($exact[1],
	letter('exact', topic => 'exact', schema => undef, table => undef, op => undef, record_key => undef, key => 'k' x 1000,
		key_size => 100_000, size => 100_008, limit => 60_000, limit_name => 'message.max.bytes'),
	'of a key that is too large itself, only the beginning is in the description');

query($node, q(SELECT kafka.produce('exact_client', repeat('a', 60000 - 36)); SELECT kafka.produce('exact_client', repeat('b', 60000 - 35))));
all_sent($node, 'exact');
is_deeply(produced('exact_client', 1), [59964], 'message.max.bytes is what librdkafka makes of it');
is_deeply([ map { [ @$_{qw(size limit limit_name)} ] } dead_letters('exact', 1) ], [ [ 59965, 60_000, 'message.max.bytes' ] ], '… to the byte');

# The records of produce() stay in their transaction and in order.
query($node, q(BEGIN; SELECT kafka.produce('exact', '1'); SELECT kafka.produce('exact', repeat('x', 90000)); SELECT kafka.produce('exact', '2'); COMMIT));
all_sent($node, 'exact');
is_deeply([ map { $_->{payload} } new_records('exact', 2) ], [ 1, 2 ], 'a transaction of produce() stays whole');
new_records('exact.dead_letter', 1);
# a key that isn't text, which the consumer's JSON can't show
query($node, q(SELECT kafka.produce('exact', decode(repeat('00', 70000), 'hex'), key => '\xff00'::bytea)));
all_sent($node, 'exact');
like((read_bytes('exact.dead_letter'))[-1]{value},
	qr/"key":null,"key_size":2,"size":70002,/, 'a key that is not text is not shown as text');

# A role that may produce to the topic of the descriptions can't stop the pipeline by that.
query($node, q(SELECT kafka.produce('exact.dead_letter', repeat('x', 70001))));
all_sent($node, 'exact');
like((read_bytes('exact.dead_letter'))[-1]{value},
	qr/"size":70001,.*"topic":"exact\.dead_letter"|"topic":"exact\.dead_letter".*"size":70001,/,
	'a record for the topic of dead letters itself is described as well');
query($node, q(CALL kafka.drop_pipeline('exact', force => true)));

#
# The old row of a DELETE
#
query($node, 'CREATE TABLE whole (id int PRIMARY KEY, body text); ALTER TABLE whole REPLICA IDENTITY FULL');
query($node, q(INSERT INTO whole VALUES (1, repeat('w', 70000))));
create_pipeline($node, 'whole', server => 'small', tables => ['whole'], options => { undeliverable => 'dead_letter', topic_partitions => 1, transaction_metadata => \1,
	auto_repair => 'off' });
query($node, q(UPDATE whole SET body = 'short'; UPDATE whole SET body = repeat('w', 70000); DELETE FROM whole));
all_sent($node, 'whole');
is_deeply([ map { brief($_) } new_records('whole.public.whole', 1) ], ['{"id":1} -'], 'a DELETE whose old row is too large: the tombstone is sent');
is_deeply([ map { "$_->{op} $_->{record_key}" } dead_letters('whole', 4) ],
	[ 'r {"id":1}', 'u {"id":1}', 'u {"id":1}', 'd {"id":1}' ], '… the rest described');
is_deeply([ map { $_->{event_count} } grep { $_->{status} eq 'END' } map { value($_) } new_records('whole.transaction', 6) ], [ 1, 1, 1 ],
	'… and counted as events of their transactions');
query($node, q(CALL kafka.drop_pipeline('whole', force => true)));

#
# Compressed records: only the broker knows their size
#
query($node, 'TRUNCATE docs');
create_topic('compressed.public.docs', { 'max.message.bytes' => 1_000_000 });
create_pipeline($node, 'compressed', server => 'compressing', tables => ['docs'], options => { envelope => 'plain', topic_partitions => 1 });
query($node, q(INSERT INTO docs VALUES (600, repeat('c', 3000000))));
all_sent($node, 'compressed');
is_deeply([ map { $_->{key} } new_records('compressed.public.docs', 1) ], ['{"id":600}'], 'a record that fits after compression is sent');
query($node, q(SELECT kafka.alter_pipeline('compressed', '{"undeliverable": "dead_letter"}')));
settle($node, 'compressed');
query($node, q(INSERT INTO docs VALUES (601, repeat('c', 3000000))));
all_sent($node, 'compressed');
is_deeply([ map { $_->{record_key} } dead_letters('compressed', 1) ], ['{"id":601}'], '… with dead_letter the size before compression counts');
query($node, q(CALL kafka.drop_pipeline('compressed', force => true)));

#
# Batches: many rows of 300 bytes, and a topic that accepts 128 kB
#
my $many = by_tier(1500, 5000);
query($node, 'CREATE TABLE many (id int PRIMARY KEY, pad text)');
create_topic('many.public.many', { 'max.message.bytes' => 128 * 1024 });
foreach my $case ([ 'many', {}, 'a topic that was there' ], [ 'made', { topic_config => { 'max.message.bytes' => 128 * 1024 } }, 'one that the pipeline made' ])
{
	my ($name, $options, $what) = @$case;

	create_pipeline($node, $name, server => 'large', tables => ['many'], options => { envelope => 'plain', topic_partitions => 1, %$options });
	query($node, "INSERT INTO many SELECT i, repeat('p', 300) FROM generate_series(1, $many) i");
	all_sent($node, $name);
	is_deeply([ values_of('id', consume("$name.public.many")) ], [ 1 .. $many ],
		"cockroach#80199: batches that $what takes");
	is(stat_of($name, "state || ' ' || failures || ' ' || coalesce(last_error, 'no error')"), 'running 0 no error', '… at once');
	query($node, "CALL kafka.drop_pipeline('$name', force => true)");
	query($node, 'TRUNCATE many');
}

# a topic that is new to the running pipeline
create_topic('many_produced', { 'max.message.bytes' => 128 * 1024 });
create_pipeline($node, 'later', server => 'large', tables => ['many'],
	options => { envelope => 'plain', topic_partitions => 1, tolerable_failed_checkpoints => 0 });
$log = -s $node->logfile;
query($node, "SELECT count(kafka.produce('many_produced', repeat('p', 300) || i)) FROM generate_series(1, $many) i");
all_sent($node, 'later');
my @later = consume('many_produced');
is_deeply([ map { substr $_->{payload}, 300 } @later ], [ 1 .. $many ], '… of a topic that it meets while it runs');
is(logged($node, qr/LOG:  pipeline "later" restarts with smaller batches: topic "many_produced" allows at most 131072 bytes/, $log), 1,
	'… after a new start');
is(stat_of('later', "state || ' ' || failures || ' ' || coalesce(last_error, 'no error')"), 'running 0 no error', '… which is no failure');
query($node, "SELECT count(kafka.produce('many_produced', repeat('p', 300) || i)) FROM generate_series(1, $many) i");
terminate_worker($node, 'later');
all_sent($node, 'later');
is(scalar(() = consume('many_produced')), 2 * $many, '… once more');
is(logged($node, qr/restarts with smaller batches/, $log), 1, '… and the next start knows the limit');
query($node, q(CALL kafka.drop_pipeline('later', force => true)));

#
# The option
#
my ($failed, undef, $stderr) = $node->psql('postgres', q(CALL kafka.create_pipeline('option', 'kafka', tables => '{docs}', options => '{"undeliverable": "drop"}')));
isnt($failed, 0, 'another value of the option');
like($stderr, qr/invalid value for option "undeliverable" of pipeline "option": "drop".*"fail" or "dead_letter"/s, '… is refused');
create_pipeline($node, 'option', tables => ['docs'], options => { undeliverable => 'dead_letter' });
($failed, undef, $stderr) = $node->psql('postgres', q(SELECT kafka.set_table('option', 'docs', '{"topic": "option.dead_letter"}')));
like($stderr, qr/table public\.docs of pipeline "option" can't have the topic "option\.dead_letter".*undeliverable/s, 'the topic of descriptions is no table\'s');
query($node, q(CALL kafka.drop_pipeline('option', force => true)));

#
# We may not ask for the topics' limits
#
my $locked = LockedBroker->new;
$locked->grant('User:shop', transactional_id => 'pg.', 'Write');
$locked->grant('User:shop', topic => 'pg.', $_) foreach qw(Write Read Create DescribeConfigs);
$locked->grant('User:shop', topic => 'silent', $_) foreach qw(Write Create);
$locked->make_server($node, 'SASL_SSL', name => 'locked');
query($node, 'TRUNCATE docs');
$log = -s $node->logfile;
create_pipeline($node, 'silent', server => 'locked', tables => ['docs'],
	options => { envelope => 'plain', undeliverable => 'dead_letter', topic_partitions => 1, topic_config => { 'max.message.bytes' => 50_000 } });
query($node, q(INSERT INTO docs VALUES (1, 'small'); INSERT INTO docs VALUES (2, repeat('x', 2000000))));
all_sent($node, 'silent');
my $address = $locked->address;
is_deeply([ values_of('id', consume('silent.public.docs', broker => $address)) ], [1], 'without DescribeConfigs the pipeline runs');
ok(logged($node, qr/pipeline "silent" may not ask for the max\.message\.bytes of topic "silent\.[a-z._]+".*\n.*\n.*ACL DescribeConfigs/, $log), '… with a message');
is_deeply([ values_of('limit_name', consume('silent.dead_letter', broker => $address)) ], ['message.max.bytes'], '… the client\'s limit is known');
query($node, q(INSERT INTO docs SELECT 3, string_agg(md5(g::text), '') FROM generate_series(1, 1875) g));    # lz4 saves nothing
all_sent($node, 'silent');
my $refused = value((consume('silent.dead_letter', broker => $address))[1]);
is_deeply([ @$refused{qw(error key table)} ], [ 'record refused by Kafka', '{"id":3}', 'docs' ], '… the topic\'s is found out by the broker\'s refusal');
like($refused->{reason}, qr/record too large.*topic "silent\.public\.docs" partition 0 \(key \{"id":3\}/, '… with the reason');
$locked->grant('User:shop', topic => 'silent', 'DescribeConfigs');
start_anew($node, 'silent');
settle($node, 'silent');
query($node, q(INSERT INTO docs VALUES (4, repeat('x', 60000))));
all_sent($node, 'silent');
is_deeply([ values_of('limit', consume('silent.dead_letter', broker => $address)) ], [ 1_000_000, undef, 50_000 ], '… or is known, once it may be asked for');
query($node, q(CALL kafka.drop_pipeline('silent', force => true)));

done_testing();
