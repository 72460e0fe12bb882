# Before a takeover kafka.check() says whether the pipeline's keys would have the bytes and partitions of those in the
# topics. The pipeline of from_debezium() also has the connector's codec.
use strict;
use warnings;

use JSON::PP ();
use KafkaLog;
use SchemaRegistry;
use Takeover;
use Test::More;
use TransactionalKafka;
use Verify qw(plant);

my $registry = SchemaRegistry->new;
my $node     = new_node('main');

create_server($node, options => { 'schema.registry.url' => $registry->url });

# check() reads tables for a limited time, but at least 256 rows of each partition. So none has more.
query($node, <<'SQL');
CREATE TABLE days (day date PRIMARY KEY, secret text);
CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY HASH (id);
SELECT format('CREATE TABLE parts_%s PARTITION OF parts FOR VALUES WITH (MODULUS 8, REMAINDER %1$s)', i)
FROM generate_series(0, 7) i \gexec
CREATE TABLE log (line text);
CREATE TABLE queue (id int PRIMARY KEY, job int NOT NULL DEFAULT 0);
INSERT INTO queue VALUES (1), (2);
INSERT INTO days SELECT date '2024-01-01' + i, 'hidden' || i FROM generate_series(1, 10) i;
INSERT INTO parts SELECT generate_series(1, 1500);
INSERT INTO log VALUES ('one');
CREATE PUBLICATION dbz FOR ALL TABLES WITH (publish_via_partition_root);
SELECT pg_create_logical_replication_slot('debezium', 'pgoutput');
SQL

# Pipelines stand for the connector.
foreach ([ kc_json => 'json' ], [ kc_avro => 'avro' ])
{
	my ($name, $format) = @$_;

	create_pipeline($node, $name, publication => 'dbz', options => { format => $format, scalars => 'debezium',
		topic_partitions => 4 });
	settle($node, $name);
	query($node, "CALL kafka.drop_pipeline('$name', force => true)");
}

sub keys_of
{
	my ($name, $table, %options) = @_;

	return check_takeover($node, $name, '^keys', include => ["public.$table"], scalars => 'debezium', %options);
}

my $same = 'of its newest keys were compared, and have the same bytes and partitions';
is(keys_of('kc_json', 'days'), "ok: 10 $same", 'the same options make the same keys');
is(keys_of('kc_json', 'parts'), "ok: 1000 $same",
	'of a larger topic the last records are read, and all partitions of a table');
is(keys_of('kc_json', 'log'), q{ok: its records have no keys, like the pipeline's}, 'a table without a key');
like(keys_of('kc_json', 'days', scalars => 'readable'),
	qr/^missing: none of its newest keys .*; the topic has \{"day":\d+\}, and the pipeline would write \{"day":"2024-/,
	'values in another form');
like(keys_of('kc_json', 'days', schemas => JSON::PP::true), qr/^missing: .* would write \{"schema":/,
	'keys with schemas');
is(keys_of('kc_json', 'log', operations => 'insert', tables => { log => { key => ['line'] } }),
	q{missing: its records have no keys, and the pipeline's would}, 'a key that the connector has not had');
is(keys_of('kc_other', 'days'), 'warning: the topic does not exist', 'another topic');

my $masked = keys_of('kc_json', 'days', scalars => 'readable', tables => { days => { mask => { secret => 'omit' } } });
like($masked, qr/^missing: none of its newest keys [^{]*; no key is shown[^{]*$/,
	'keys of a table with masks are not shown');

my %avro = (format => 'avro');
my $subjects = ($registry->ask(GET => 'subjects/kc_avro.public.days-key/versions'))[1];
is(keys_of('kc_avro', 'days', %avro), "ok: 10 $same", 'in Avro the keys begin with the same id');
like(keys_of('kc_avro', 'days', %avro, times => 'connect'), qr/^missing: the schema registry doesn't have the schema/,
	'... but not with another schema');
is_deeply(($registry->ask(GET => 'subjects/kc_avro.public.days-key/versions'))[1], $subjects,
	'... which is not registered');
like(keys_of('kc_avro', 'days'), qr/^missing: .*the topic has \\x00/, 'JSON is not Avro');

my @other_key = (operations => 'insert', tables => { queue => { key => ['job'] } });
query($node, 'DELETE FROM queue');
is(keys_of('kc_json', 'queue'), 'warning: none of its newest keys has a row', 'an empty table proves nothing');
like(keys_of('kc_json', 'queue', @other_key), qr/^missing: none of its newest keys has the columns/,
	'... but its key may have other columns');
query($node, 'INSERT INTO queue VALUES (-300)');
my $no_row = qr/^warning: no row that was read has one of its newest keys/;
like(keys_of('kc_json', 'queue'), $no_row, 'nor does a table that has only other rows by now');
like(keys_of('kc_avro', 'queue', %avro), $no_row, '... also in Avro');
my $other_form = qr/^missing: none of its newest keys has the form/;
like(keys_of('kc_json', 'queue', schemas => JSON::PP::true), $other_form, '... but a schema is noticed');
like(keys_of('kc_avro', 'queue'), $other_form, '... and another converter');
like(keys_of('kc_json', 'queue', @other_key), $other_form, '... and another column');

foreach ([ kc_schema => 'kc_schema', $no_row ], [ kc_named => 'other', $other_form ])
{
	my ($name, $prefix, $verdict) = @$_;

	create_topic("$name.public.queue", { partitions => 1 });
	plant("$name.public.queue", { value => '{}',
		key => '{"schema":{"type":"struct","fields":[{"type":"int32","optional":false,"field":"id"}],"optional":false,'
		  . qq("name":"$prefix.public.queue.Key"},"payload":{"id":1}}) });
	like(keys_of($name, 'queue', schemas => JSON::PP::true), $verdict, "a key without a row, in the schema of $prefix");
}

my ($old) = consume('kc_json.public.days');
plant('kc_json.public.days', { key => $old->{key}, value => $old->{payload},
	partition => ($old->{partition} + 1) % 4 });
is(keys_of('kc_json', 'days'),
	'missing: 1 of its newest 11 records are in another partition than the pipeline would choose',
	'another partitioner');

sub check_messages { return check_takeover($node, 'kc_json', '^messages', include => ['public.log'], @_); }

sub route { return (topic_rules => [ { pattern => $_[0], topic => $_[1] } ]); }

is(check_messages(), '', 'without a topic of messages there is no row about them');
create_topic('kc_json.message', { partitions => 1 });
is(check_messages(), '', '... nor with an empty one');
plant('kc_json.message', { key => '{"prefix":"app"}', value => '{"op":"m"}' });
like(check_messages(topic_delimiter => '_'), qr/^warning: .*pg_logical_emit_message/,
	'a message gets a warning, whatever the delimiter');
like(check_messages(topic_prefix => 'kc_routed', route('kc_routed(.*)', 'kc_json\1')), qr/^warning: /,
	'... also after a router');
like(check_messages(route('.*log', 'kc_json.message')), qr/^ok: .*other records/,
	"... but a table's records are not taken for messages");

my $session = $node->background_psql('postgres');
$session->query_safe('BEGIN; LOCK TABLE parts_1');
like(keys_of('kc_json', 'parts'), qr/^warning: they can't be compared: .*lock timeout/,
	'a locked table does not hold the call up');
$session->quit;

query($node, 'CREATE ROLE curious; GRANT USAGE ON FOREIGN SERVER kafka TO curious;
	CREATE PUBLICATION own FOR TABLE days; ALTER PUBLICATION own OWNER TO curious');
is(query($node, q{SET ROLE curious; SELECT item, state FROM kafka.check('kafka', 'kc_json', publication => 'own',
	options => '{"start_slot": "debezium"}') WHERE item ~ '^(slot|keys)'}), 'slot debezium|missing',
	'a role that may not create the pipeline learns nothing of keys');

subtest "a takeover keeps the connector's codec, and a new pipeline on the same server has lz4" => sub {
	my $connector = <<'END';
connector.class=io.debezium.connector.postgresql.PostgresConnector
plugin.name=pgoutput
publication.name=packed
slot.name=packed
END
	my $of_server = $connector =~ s/^/debezium.source./mgr . "debezium.sink.type=kafka\ndebezium.source.";
	my $of_cloud = $connector =~ s/io\S+/PostgresCdcSourceV2/r;
	my %configs = (
		kc_unnamed  => "${connector}topic.prefix=NAME",
		kc_override => "${connector}topic.prefix=NAME\nproducer.override.compression.type=gzip",
		kc_server   => "${of_server}topic.prefix=NAME\ndebezium.sink.kafka.producer.compression.type=snappy",
		kc_cloud    => "${of_cloud}topic.prefix=NAME\nproducer.override.compression.type=zstd");
	my @names = (sort(keys %configs), 'kc_new');

	query($node, 'CREATE TABLE packed (id int PRIMARY KEY, pad text); CREATE PUBLICATION packed FOR TABLE packed');
	query($node, q(SELECT pg_create_logical_replication_slot('packed', 'pgoutput')));
	create_topic("$_.public.packed") foreach @names;
	$node->safe_psql('postgres', query($node, 'SELECT kafka.from_debezium(' . quote($configs{$_} =~ s/NAME/$_/r)
			  . ", 'kafka')"))
	  foreach sort keys %configs;
	create_pipeline($node, 'kc_new', tables => ['packed']);
	query($node, q(INSERT INTO packed VALUES (1, repeat('x', 1000))));
	settle($node, $_) foreach @names;
	is_deeply({ map { $_ => KafkaLog::list_codecs(broker(), "$_.public.packed") } @names },
		{ kc_unnamed => 'none', kc_override => 'gzip', kc_server => 'snappy', kc_cloud => 'zstd', kc_new => 'lz4' },
		'the batches in Kafka have these codecs');
};

$node->stop;
done_testing();
