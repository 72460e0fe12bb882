# The table option "outbox": topic, columns and formats of an outbox's records, as in Debezium's event router.
use strict;
use warnings;

use JSON::PP ();
use Manual qw(read_section);
use Test::More;
use TransactionalKafka;
use Records;

my $node = new_node('main');
create_server($node, name => 'events');

sub event
{
	my ($record) = @_;

	return join ' ', map { $_ // '-' } $record->{key}, $record->{payload}, @{ $record->{header_list} };
}

sub set_outbox
{
	my ($table, %members) = @_;
	my $options = JSON::PP->new->canonical->encode({ route => 'outbox', outbox => \%members });

	return "SELECT kafka.set_table('bank', '$table', '$options')";
}

# the example in doc/produce.md, exactly as it is written there
my $page = read_section('produce', 'Adapt an outbox to your columns');
query($node, $page =~ /```sql\n(.*?)```/s);
all_sent($node, 'bank');
my ($id, $ms) = split /\|/, query($node, 'SELECT id, floor(extract(epoch FROM created_at) * 1000) FROM events');
my ($first) = new_records('bank-events.transfer', 1);
is(event($first), qq(42 {"amount": 19.90} id $id event_type booked),
	'topic, key and headers come from the chosen columns');
is($first->{ts}, $ms, '… and so does the timestamp');
query($node, q(CALL kafka.drop_pipeline('bank', force => true)));

#
# Formats, from the first record of a snapshot on
#
query($node, <<'SQL');
CREATE TYPE mood AS ENUM ('good', 'bad');
CREATE TABLE box (id bigint PRIMARY KEY, aggregatetype text, aggregateid mood, payload jsonb, at timestamp, part int,
	blob bytea, tags text[]) PARTITION BY RANGE (id);
CREATE TABLE box_all PARTITION OF box DEFAULT;
INSERT INTO box VALUES (1, 'old', 'good', '{"n": 19.90, "gone": null}', '2020-01-02 03:04:05.678901', NULL, '\xff00');
CREATE ROLE banker REPLICATION;
GRANT USAGE ON FOREIGN SERVER events TO banker;
SQL
my %layout = (
	topic => 'bank-box', headers => [ 'at', { data => 'blob' } ], header_format => 'string',
	key_format => 'json_with_schema', value_format => 'json', expand => \1, fields => [ { kind => 'aggregatetype' } ]);
create_pipeline($node, 'bank', server => 'events', tables => ['box'],
	options => {
		scalars => 'debezium', undeliverable => 'dead_letter', topic_partitions => 2, progress_topic => 'bank-position',
		tables => { 'public.box' => { route => 'outbox', outbox => \%layout } }
	});
is(event(new_records('bank-box', 1)),
	'{"schema":{"type":"string","optional":true,"name":"io.debezium.data.Enum","version":1,'
	  . '"parameters":{"allowed":"good,bad"}},"payload":"good"} {"payload":{"n":19.9},"kind":"old"} '
	  . 'id 1 at 1577934245678901 data /wA=',
	'a constant topic, a key with its schema, an expanded payload with fields, and headers as Connect writes them');

#
# Rows that choose their topic, partition and timestamp
#
query($node,
	set_outbox('box', topic => '{value}', topic_rules => [ { pattern => '(.*)\.v[0-9]', topic => 'bank-\1' } ],
		partition => 'part', timestamp => 'at'));
settle($node, 'bank');
create_topic('bank-dated', { partitions => 2, 'message.timestamp.after.max.ms' => 3_600_000 });
query($node, <<'SQL');
INSERT INTO box (id, aggregatetype, aggregateid, payload, at, part) VALUES
	(2, 'bank-dated', 'good', '2', '2200-01-01', 0),
	(3, 'bank-dated', 'good', '3', date_trunc('day', now() AT TIME ZONE 'UTC') + '0.1239s', 0),
	(4, 'dated.v2', 'good', '4', NULL, 1),
	(5, 'bank-dated', 'good', '5', 'infinity', 0),
	(6, 'bank-dated', 'good', '6', NULL, -1),
	(7, 'bank-dated', 'good', '7', NULL, 2),
	(8, 'elsewhere.other.0123abcd.progress', 'good', '8', NULL, NULL);
SQL
all_sent($node, 'bank');
my @dated = new_records('bank-dated', 2);
is_deeply([ map { "$_->{partition} $_->{payload}" } @dated ], [ '0 3', '1 4' ],
	'a row names its partition, and its topic by a rule or without one');
is($dated[0]->{ts} % 86_400_000, 123, '… and its timestamp');
cmp_ok($dated[1]->{ts}, '>=', $ms, '… or has the time of sending');
my @letters = map { value($_) } new_records('bank.dead_letter', 5);
is_deeply([ map { $_->{error} } @letters ],
	[ 'record refused by Kafka', 'no timestamp', 'no partition', 'no such partition', 'no topic' ],
	'a timestamp or partition that is of no use makes a dead letter');
like($letters[-1]->{reason}, qr/is a progress topic/, '… and so does the progress topic of another server');
is(scalar(() = consume('bank-box')), 1, 'new options send no event again');

#
# Values that don't reach the record
#
query($node, <<'SQL');
CREATE TABLE sums (id int PRIMARY KEY, aggregatetype text, aggregateid text, payload numeric);
SELECT kafka.add_table('bank', 'sums', '{"route": "outbox", "outbox": {"topic": "bank-sums", "value_format": "json"}}');
SQL
settle($node, 'bank');
query($node, q(INSERT INTO sums VALUES (1, 't', 'k', 'NaN')));
all_sent($node, 'bank');
is(event(new_records('bank-sums', 1)), 'k null id 1', 'Debezium has null for NaN');
my $warning = q(SELECT kind, reason, hint FROM kafka.warnings WHERE "table" = 'sums'::regclass);
wait_until { query($node, $warning) ne '' } 'the warning';
like(query($node, $warning), qr/^value_nulled\|column "payload" .*\|Insert the events again/, '… which is a warning');

query($node, <<'SQL');
SELECT kafka.set_table('bank', 'sums', '{"route": null, "outbox": null, "mask": {"payload": "omit"}}');
SQL
settle($node, 'bank');
query($node, <<'SQL');
CALL kafka.pause('bank');
INSERT INTO sums VALUES (2, 't', 'k', 7);
SELECT kafka.set_table('bank', 'sums',
	'{"mask": null, "route": "outbox", "outbox": {"topic": "bank-sums", "value_format": "json_with_schema"}}');
CALL kafka.resume('bank');
SQL
all_sent($node, 'bank');
@letters = map { value($_) } consume_until('bank.dead_letter', 6);
is(scalar(@letters) . ' ' . grep({ $_->{reason} =~ /has no column "payload", .* a mask omits it/ } @letters), '6 1',
	'a row is no event if a mask of its time omits the payload');

#
# What a definition refuses
#
fails_with($node, set_outbox('box', @$_[ 1 .. $#$_ ]), $_->[0], "refused: @$_[ 1 .. $#$_ ]" =~ s/ARRAY\S+/[...]/gr)
  foreach (
	[ qr/unrecognized option "topik" of "outbox" of table.*Perhaps you meant the option "topic"/s, topik => 't' ],
	[ qr/"a\.\{kind\}" gives no legal topic/, topic => 'a.{kind}' ],
	[ qr/refers to group 2/, topic_rules => [ { pattern => '(.*)', topic => '\2' } ] ],
	[ qr/It is the progress topic of pipeline "bank"/, topic => 'bank-position' ],
	[ qr/can't have the topic "bank\.dead_letter"/, topic => 'bank.dead_letter' ],
	[ qr/column "ctid" of table public\.box does not exist/, key => 'ctid' ],
	[ qr/column "part" of outbox public\.box .* can't have the type integer/, timestamp => 'part' ],
	[ qr/"string" is only for/, headers => ['tags'], header_format => 'string' ],
	[ qr/"string" has no form for a bytea/, payload => 'blob', value_format => 'string' ],
	[ qr/must be an array of "column" or/, headers => [ { a => 'at', b => 'part' } ] ],
	[ qr/header "pg\.last" has a name like/, headers => [ { 'pg.last' => 'at' } ] ],
	[ qr/at most 16 headers/, headers => [ ('at') x 17 ] ],
	[ qr/"header_format" must be/, header_format => 'json' ],
	[ qr/"fields" needs the value_format/, fields => ['at'] ],
	[ qr/two fields named "payload"/, fields => ['payload'], value_format => 'json' ],
	[ qr/need "expand"/, keep_nulls => 'true' ]);
fails_with($node, q(SELECT kafka.set_table('bank', 'box', '{"route": null}')), qr/option "outbox" .* needs the route/,
	'the option without the route');
fails_with($node, q(SELECT kafka.set_table('bank', 'box', '{"columns": {"except": ["at"]}}')),
	qr/can't leave out column "at"/, 'a column that the option names is not left out')
  if $node->pg_version >= 15;
fails_with($node, 'ALTER TABLE box RENAME part TO p', qr/column "part" of table public\.box does not exist/,
	'… nor renamed');
fails_with($node, 'ALTER TABLE box ALTER at TYPE date', qr/can't have the type date/, '… nor given an unfit type');
query($node, q(CALL kafka.drop_pipeline('bank', force => true)));

#
# The allowed_topics of the pipeline's owner
#
query($node, <<'SQL');
CREATE TABLE own_box (id int PRIMARY KEY, aggregatetype text, aggregateid text, payload text);
ALTER TABLE own_box OWNER TO banker;
CREATE USER MAPPING FOR banker SERVER events OPTIONS (allowed_topics 'bank-allowed');
SET ROLE banker;
CALL kafka.create_pipeline('bank', 'events', tables => '{own_box}',
	options => '{"tables": {"own_box": {"route": "outbox", "outbox": {"topic": "bank-{value}"}}}}');
SQL
settle($node, 'bank');
fails_with($node, set_outbox('own_box', topic => 'bank-other'), qr/permission denied to produce to topic "bank-other"/,
	'a constant topic must be allowed');
query($node, q(INSERT INTO own_box VALUES (1, 'allowed', 'k', 'v')));
all_sent($node, 'bank');
is(event(new_records('bank-allowed', 1)), 'k v id 1', 'a row reaches a topic that is allowed');
query($node, q(INSERT INTO own_box VALUES (2, 'other', 'k', 'w')));
is_stopped($node, 'bank', 'failed', '"bank-other" is not among the allowed_topics');
query($node, q(ALTER USER MAPPING FOR banker SERVER events OPTIONS (SET allowed_topics '^bank-.*')));
query($node, q(CALL kafka.resume('bank')));
all_sent($node, 'bank');
is(event(new_records('bank-other', 1)), 'k w id 2', '… and the other one when it is allowed too');

done_testing();
