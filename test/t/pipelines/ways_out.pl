# Records that can't be sent or decoded. produce() refuses what it can recognize. Anything else stops the pipeline at
# that change, and kafka.skip() lets it continue directly behind it. Or a dead letter replaces the record.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $node = new_node('main');
create_server($node, options => { 'message.max.bytes' => 100_000 });

# Calls kafka.skip() and checks that the pipeline runs again and that the NOTICE says what is skipped.
sub skips
{
	my ($name, $pattern, $database) = @_;
	my ($status, undef, $stderr) = $node->psql($database || 'postgres', "CALL kafka.skip('$name')");

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is($status, 0, "$name: it continues after skip()") or diag $stderr;
	like($stderr, qr/NOTICE:  pipeline "$name" leaves out $pattern/, '… which names what it leaves out');
	return;
}

# Returns the payloads of a topic, after waiting for the last of them.
sub holds
{
	my ($topic, $expected, $name) = @_;
	my @records = consume_until($topic, sub { grep { ($_->{payload} || '') eq $expected->[-1] } @_ });

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is_deeply([ map { $_->{payload} } @records ], $expected, $name);
}

#
# produce() refuses what it can recognize
#
create_pipeline($node, 'wo_out');
foreach my $topic (qw(__consumer_offsets __transaction_state __share_group_state __cluster_metadata))
{
	fails_with($node, "SELECT kafka.produce('$topic', 'x')", qr/invalid topic "$topic": Kafka keeps that topic for itself/,
		"produce() to $topic is refused");
}
fails_with($node, q(SELECT kafka.produce('wo_out.t', 'x', partition => -1)), qr/partition must not be negative/, 'a negative partition is refused');
fails_with($node, q(SELECT kafka.produce('wo_out.t', 'x', partition => 2147483647)), qr/partition 2147483647 cannot exist/,
	'a partition that no topic has is refused');

#
# A partition that doesn't exist
#
create_topic('wo_out.t');
query($node, <<'SQL');
BEGIN;
SELECT kafka.produce('wo_out.t', 'first', key => 'a');
SELECT kafka.produce('wo_out.t', 'nowhere', key => 'b', partition => 99);
SELECT kafka.produce('wo_out.t', 'last', key => 'c');
COMMIT;
SQL
is_stopped($node, 'wo_out', 'failed', 'topic "wo_out\.t" has no partition 99');
like(pipeline_field($node, 'wo_out', 'hint'), qr/then CALL kafka\.resume\('wo_out'\)\.$/, '… and the remedy');
$node->psql('postgres', q(CALL kafka.resume('wo_out')));
is_stopped($node, 'wo_out', 'failed', 'topic "wo_out\.t" has no partition 99');
skips('wo_out', 'a record of kafka\.produce\(\) for topic "wo_out\.t", key b: change 2 of transaction \d+, at [0-9A-F/]+\nDETAIL:  topic "wo_out\.t" has no partition 99');
holds('wo_out.t', [qw(first last)], 'the record is left out, and nothing else');
is(query($node, q(SELECT pipeline, skipped_by = current_user, number, reason, skipped_at <= now() FROM kafka.skipped)),
	'wo_out|t|2|topic "wo_out.t" has no partition 99|t', 'kafka.skipped shows it');
fails_with($node, q(CALL kafka.skip('wo_out')), qr/pipeline "wo_out" has not stopped at a change.*It runs/s, 'a second skip() is an error');
crash($node);
$node->start;
wait_for_state($node, 'wo_out', 'running');
query($node, q(SELECT kafka.produce('wo_out.t', 'after the crash')));
holds('wo_out.t', [ 'first', 'last', 'after the crash' ], '… and the crash of the server brings it not back');

# the partition is created later
query($node, q(SELECT kafka.produce('wo_out.t', 'later', partition => 1)));
is_stopped($node, 'wo_out', 'failed', 'topic "wo_out\.t" has no partition 1');
KafkaRequest::add_partitions(broker(), 'wo_out.t', 2) == 0 or die 'no partition was added';
wait_until { !KafkaRequest::partition_error(broker(), 'wo_out.t', 1) } 'the new partition';
query($node, q(CALL kafka.resume('wo_out')));
holds('wo_out.t', [ 'first', 'last', 'after the crash', 'later' ], 'a partition that appears gets its record');
fails_with($node, q(CALL kafka.skip('wo_out')), qr/has not stopped at a change/, 'what was sent after all can\'t be skipped');

# only the owner may do this
query($node, 'CREATE ROLE wo_stranger LOGIN REPLICATION');
fails_with($node, q(SET ROLE wo_stranger; CALL kafka.skip('wo_out')), qr/must be owner of pipeline "wo_out"/, 'only the owner may skip');
is(query($node, 'SET ROLE wo_stranger; SELECT count(*) FROM kafka.skipped'), 0, '… and can see the reason');
query($node, q(CALL kafka.pause('wo_out')));
fails_with($node, q(CALL kafka.skip('wo_out')), qr/has not stopped at a change.*paused.*kafka\.resume/s, 'a paused pipeline has nothing to skip');
query($node, q(CALL kafka.resume('wo_out')));

#
# The same as dead letters
#
create_topic('wo_out.dead_letter');
query($node, q(SELECT kafka.alter_pipeline('wo_out', '{"undeliverable": "dead_letter", "create_topics": false}')));
settle($node, 'wo_out');
query($node, <<'SQL');
BEGIN;
SELECT kafka.produce('wo_out.t', 'before', key => 'a');
SELECT kafka.produce('wo_out.t', 'nowhere', key => 'b', partition => 99);
SELECT kafka.produce('wo_out.missing', 'nowhere', key => 'c');
SELECT kafka.produce('wo_out.t', 'behind', key => 'd');
COMMIT;
SQL
all_sent($node, 'wo_out');
my @letters = consume('wo_out.dead_letter');
is_deeply([ map { [ $_->{key}, @{ value($_) }{qw(error reason topic key)} ] } @letters ],
	[ [ 'b', 'no such partition', 'topic "wo_out.t" has no partition 99', 'wo_out.t', 'b' ],
	  [ 'c', "topic can't be used", 'topic "wo_out.missing" does not exist and create_topics is false', 'wo_out.missing', 'c' ] ],
	'dead letters tell of records without a place') or diag explain [ map { $_->{payload} } @letters ];
is(query($node, q(SELECT dead_letters FROM kafka.stat_pipelines WHERE pipeline = 'wo_out')), 2, '… and are counted');

#
# A compacted topic refuses a record without a key.
#
create_topic('wo_compact', { 'cleanup.policy' => 'compact' });
query($node, q(SELECT kafka.alter_pipeline('wo_out', '{"undeliverable": "fail"}')));
settle($node, 'wo_out');
my $produce = q(SELECT kafka.produce('wo_compact', n::text, key => nullif(n, %d)::text) FROM generate_series(%d, %d) n);
query($node, sprintf($produce, 50, 1, 100));
is_stopped($node, 'wo_out', 'failed', 'topic "wo_compact" is compacted and takes no record without a key');
skips('wo_out', 'a record of kafka\.produce\(\) for topic "wo_compact", no key: change 50 of transaction');
holds('wo_compact', [ 1 .. 49, 51 .. 100 ], '… only one record of the batch, and nothing else');
query($node, q(SELECT kafka.alter_pipeline('wo_out', '{"undeliverable": "dead_letter"}')));
settle($node, 'wo_out');
query($node, sprintf("$produce; $produce", 150, 101, 200, 201, 201, 300));
all_sent($node, 'wo_out');
holds('wo_compact', [ 1 .. 49, 51 .. 100, 101 .. 149, 151 .. 200, 202 .. 300 ], '… or dead letters take the places of several');
is_deeply([ map { value($_)->{error} } (consume('wo_out.dead_letter'))[ 2, 3 ] ], [ ('no key') x 2 ], '… and say why');

#
# Kafka refuses the dead letter too. The pipeline must not repeat it forever.
#
create_topic('wo_loop.t');
create_topic('wo_loop.dead_letter', { 'cleanup.policy' => 'compact' });
create_pipeline($node, 'wo_loop', options => { undeliverable => 'dead_letter' });
query($node, q(SELECT kafka.produce('wo_loop.t', 'nowhere', partition => 99, pipeline => 'wo_loop'); SELECT kafka.produce('wo_loop.t', 'behind', pipeline => 'wo_loop')));
is_stopped($node, 'wo_loop', 'failed', 'dead letter refused: record refused by Kafka: topic "wo_loop\.dead_letter"');
like(pipeline_field($node, 'wo_loop', 'hint'), qr/without a key, then CALL kafka\.resume\('wo_loop'\)\.$/, '… and the remedy');
skips('wo_loop', 'a record for topic "wo_loop\.dead_letter", no key: change 1 of transaction');
holds('wo_loop.t', ['behind'], '… without the record and its letter');
query($node, q(CALL kafka.drop_pipeline('wo_loop', force => true)));

# The topic for dead letters that a pipeline creates takes them, although its other topics are compacted.
create_pipeline($node, 'wo_kept',
	options => { undeliverable => 'dead_letter', topic_config => { 'cleanup.policy' => 'compact' } });
query($node, q(SELECT kafka.produce('wo_kept.t', 'no key', pipeline => 'wo_kept')));
all_sent($node, 'wo_kept');
is_deeply([ map { value($_)->{error} } consume('wo_kept.dead_letter') ], ['no key'], 'topic_config spares dead letters');
query($node, q(CALL kafka.drop_pipeline('wo_kept', force => true)));

#
# Rows that can't be decoded
#
# This value takes gigabytes of memory. The short tier has the rows in another encoding, further down.
if (is_check_all())
{
	query($node, 'CREATE TABLE wo_blobs (id int PRIMARY KEY, body bytea COMPRESSION ' . fast_compression($node) . ')');
	create_pipeline($node, 'wo_blobs', tables => ['wo_blobs']);
	query($node, <<'SQL');
BEGIN;
INSERT INTO wo_blobs VALUES (1, 'a');
INSERT INTO wo_blobs SELECT 2, convert_to(repeat($$x$$, 540000000), 'UTF8');
INSERT INTO wo_blobs VALUES (3, 'c');
COMMIT;
SQL
	is_stopped($node, 'wo_blobs', 'failed', 'a change of table "public\.wo_blobs" can\'t be decoded: column "body": invalid memory alloc request size');
	skips('wo_blobs', 'an INSERT into table "public\.wo_blobs", key \{"id":2\}: change 2 of transaction');
	is_sent('wo_blobs', [ 1, 3 ]);
	query($node, q(SELECT kafka.alter_pipeline('wo_blobs', '{"undeliverable": "dead_letter"}')));
	query($node, <<'SQL');
BEGIN;
INSERT INTO wo_blobs VALUES (4, 'd');
UPDATE wo_blobs SET body = b.body FROM wo_blobs b WHERE b.id = 2 AND wo_blobs.id IN (1, 3);
INSERT INTO wo_blobs VALUES (5, 'e');
COMMIT;
SQL
	is_sent('wo_blobs', [ 1, 3, 4, 5 ]);
	@letters = consume('wo_blobs.dead_letter');
	is_deeply([ sort map { join '|', $_->{key}, @{ value($_) }{qw(error table op key)} } @letters ],
		[ map { qq({"id":$_}|change can't be decoded|wo_blobs|u|{"id":$_}) } 1, 3 ],
		'… or dead letters tell of them, by their keys: with the option\'s old name too') or diag explain [ map { $_->{payload} } @letters ];
}

# an error whose message repeats a value that is larger than message.max.bytes
SKIP: {
	skip 'rows can be chosen from PostgreSQL 15 on', 2 if query($node, 'SHOW server_version_num') < 150000;
	query($node, 'CREATE TABLE wo_where (id int PRIMARY KEY, note text); ALTER TABLE wo_where REPLICA IDENTITY FULL');
	create_pipeline($node, 'wo_where', options => { undeliverable => 'dead_letter' });
	query($node, q(SELECT kafka.add_table('wo_where', 'wo_where', '{"where": "note IS NULL OR parse_ident(note) IS NOT NULL"}')));
	settle($node, 'wo_where');
	query($node, q(INSERT INTO wo_where VALUES (1, repeat('- ', 60000)), (2, 'fine')));
	is_sent('wo_where', [2]);
	is_deeply([ map { [ $_->{key}, value($_)->{key}, value($_)->{reason} =~ /(: string is not a valid identifier: "- - )/ ] } consume('wo_where.dead_letter') ],
		[ [ '{"id":1}', '{"id":1}', ': string is not a valid identifier: "- - ' ] ], '… and a long error is cut');
}

# bytes that aren't valid UTF-8, in a value and in a key
query($node, q(CREATE DATABASE wo_latin ENCODING 'WIN1252' LOCALE 'C' TEMPLATE template0));
create_server($node, database => 'wo_latin');

# Many transactions of a checkpoint can have such rows. The first one costs a restart, and those that soon follow cost
# none.
query($node, 'CREATE TABLE many (id int PRIMARY KEY, t text)', database => 'wo_latin');
create_pipeline($node, 'wo_many', tables => ['many'], database => 'wo_latin', options => { undeliverable => 'dead_letter', topic_partitions => 1 });
my $undecodable = qr/ERROR:  character with byte sequence 0x81/;
my $before = logged($node, $undecodable);
query($node, q(CALL kafka.pause('wo_many')), database => 'wo_latin');
query($node, "INSERT INTO many VALUES ($_, CASE WHEN $_ % 3 > 0 THEN chr(129) END)", database => 'wo_latin') foreach 1 .. 12;
query($node, q(CALL kafka.resume('wo_many')), database => 'wo_latin');
is_deeply([ values_of('after.id', consume_until('wo_many.public.many', 4)) ], [ 3, 6, 9, 12 ], 'transactions with rows that can\'t be decoded are got over');
is_deeply([ map { $_->{key} } consume('wo_many.dead_letter') ], [ map { qq({"id":$_}) } grep { $_ % 3 } 1 .. 12 ], '… with a dead letter for each row');
is(logged($node, $undecodable) - $before, 1, '… after one failed start');

# Later the pipeline decodes normally again: the next such row, far enough behind in the WAL, costs a restart again.
query($node, $_, database => 'wo_latin') foreach 'SELECT pg_switch_wal()', 'INSERT INTO many VALUES (13)', 'SELECT pg_switch_wal()', q(INSERT INTO many VALUES (14, chr(129)), (15, ''));
is_deeply([ values_of('after.id', consume_until('wo_many.public.many', 6)) ], [ 3, 6, 9, 12, 13, 15 ], 'it is got over later too');
is(logged($node, $undecodable) - $before, 2, '… after one more');

query($node, 'CREATE TABLE words (word text PRIMARY KEY, meaning text)', database => 'wo_latin');
create_pipeline($node, 'wo_latin', tables => ['words'], database => 'wo_latin');
query($node, q(INSERT INTO words VALUES ('a', 'x'), ('b', chr(129)), (chr(129), 'y'), ('d', 'z')), database => 'wo_latin');
foreach my $case ([ meaning => 'key \{"word":"b"\}: change 2' ], [ word => 'no key: change 3' ])
{
	my ($column, $key) = @$case;

	wait_until { state($node, 'wo_latin', database => 'wo_latin') eq 'failed' } 'the pipeline to stop at a character';
	like(pipeline_field($node, 'wo_latin', 'reason', database => 'wo_latin'),
		qr/can't be decoded: column "$column": .* has no equivalent in encoding "UTF8"/,
		'a character without an equivalent stops it, and the reason names its column');
	my (undef, undef, $stderr) = $node->psql('wo_latin', q(CALL kafka.skip('wo_latin')));
	like($stderr, qr/leaves out an INSERT into table "public\.words", $key/, '… and skip() leaves out that row');
}
is_deeply([ values_of('after.word', consume_until('wo_latin.public.words', 2)) ], [qw(a d)], 'the others are there');

# several transactions of one checkpoint with such rows
query($node, q(SELECT kafka.alter_pipeline('wo_latin', '{"undeliverable": "dead_letter"}'); CALL kafka.pause('wo_latin')), database => 'wo_latin');
query($node, "INSERT INTO words VALUES ('$_', chr(129))", database => 'wo_latin') foreach qw(e f);
query($node, q(INSERT INTO words VALUES ('g', 'z'); CALL kafka.resume('wo_latin')), database => 'wo_latin');
is_deeply([ values_of('after.word', consume_until('wo_latin.public.words', 3)) ], [qw(a d g)], 'two such transactions at a time are passed');
is_deeply([ map { $_->{key} } consume('wo_latin.dead_letter') ], [ '{"word":"e"}', '{"word":"f"}' ], '… with a dead letter each');

# Names in reasons are in the database's encoding. It has I with an acute accent ("\xC3\x8D"), but not C with a caron
# ("\xC4\x8C").
my $index = "\xC3\x8Dndice";
query($node, qq(SET client_encoding = 'UTF8'; CREATE TABLE "$index" (id int PRIMARY KEY, t text)), database => 'wo_latin');
query($node, qq(SET client_encoding = 'UTF8'; CALL kafka.create_pipeline('wo_name', 'kafka', '{"$index"}')), database => 'wo_latin');
query($node, qq(SET client_encoding = 'UTF8'; INSERT INTO "$index" VALUES (1, ''), (2, repeat('x', 9000000)), (3, '')), database => 'wo_latin');
my ($reason, $stderr);
wait_until
{
	$node->psql('wo_latin', q(SET client_encoding = 'UTF8'; SELECT reason FROM kafka.pipelines WHERE pipeline = 'wo_name' AND state = 'failed'),
		stdout => \$reason, stderr => \$stderr);
	$reason || $stderr;
} 'the pipeline to stop at a table with an accent';
is($stderr, '', 'the reason can be read');
like($reason, qr/table "public\.$index"/, '… and has the name');
$node->psql('wo_latin', q(SET client_encoding = 'UTF8'; CALL kafka.skip('wo_name')), stderr => \$stderr);
like($stderr, qr/leaves out an INSERT into table "public\.$index", key \{"id":2\}/, '… and so has the NOTICE of skip()');

done_testing();
