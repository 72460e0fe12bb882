# The option messages beside the real Debezium: both make the same bytes of the same WAL, and a pipeline takes over
# between two messages of a transaction. Confluent's client then reads messages in the formats of a schema registry.
use strict;
use warnings;

use ConnectWorker;
use JSON::PP ();
use MIME::Base64 qw(decode_base64);
use Oracle;
use PostgreSQL::Test::Utils qw(slurp_file);
use SchemaRegistry;
use Takeover;
use Test::More;
use TransactionalKafka;

my $worker   = ConnectWorker->new;
my $registry = SchemaRegistry->new;
my $node     = new_node('main', "listen_addresses = '127.0.0.1'\n");
my $json     = JSON::PP->new->canonical;
my %options  = (messages => 'app.*|', topic_partitions => 1);

# Without a list of tables Debezium also reads the definitions of the extension's tables.
my %connector = ('publication.name' => 'dbz', 'snapshot.mode' => 'no_data');
my %like_debezium = (%options, scalars => 'debezium', conventions => 'debezium', context_headers => JSON::PP::true);

create_server($node, options => { 'schema.registry.url' => $registry->url });
query($node, 'CREATE TABLE orders (id serial PRIMARY KEY); CREATE PUBLICATION dbz FOR TABLE orders');

sub write_messages
{
	query($node, <<'SQL');
BEGIN;
INSERT INTO orders DEFAULT VALUES;
SELECT pg_logical_emit_message(true, 'app', '{"id": 1}');
INSERT INTO orders DEFAULT VALUES;
COMMIT;
SELECT pg_logical_emit_message(true, E'APP "\n', '\x00ff7e3f'::bytea);
SELECT pg_logical_emit_message(true, 'other', 'left out');
SELECT pg_logical_emit_message(true, '', '');
SQL
	return;
}

# Hides the version, the time of processing, and the end of the previous commit, which depends on what is sent.
sub hide_varying
{
	my ($value) = @_;

	return $value =~ s/"version":"\K[^"]+|"op":"m","ts_ms":\K\d+|"sequence":"\[\K[^,]+//gr;
}

foreach my $case (
	[ 'msg_schemas', { 'provide.transaction.metadata' => 'true' },
		{ schemas => JSON::PP::true, transaction_metadata => JSON::PP::true } ],
	[   'msg_hex',
		{   'binary.handling.mode' => 'hex', 'key.converter' => 'org.apache.kafka.connect.storage.StringConverter',
			'value.converter' => 'org.apache.kafka.connect.json.JsonConverter',
			'value.converter.schemas.enable' => 'false', transforms => 'unwrap',
			'transforms.unwrap.type' => 'io.debezium.transforms.ExtractNewRecordState' },
		{ binaries => 'hex', key_format => 'string', envelope => 'unwrapped' } ])
{
	my ($name, $properties, $own) = @$case;

	$worker->start($node, { %connector, name => $name, 'topic.prefix' => $name, 'slot.name' => $name,
			'message.prefix.include.list' => 'app(?s:.*),(),connect_worker_.*', %$properties });
	$worker->await_streaming;
	create_pipeline($node, $name, publication => 'dbz', options => { %like_debezium, %$own });
	write_messages();
	my @theirs = grep { $_->{topic} eq "$name.message" } $worker->catch_up;
	$worker->stop;
	all_sent($node, $name);
	is(scalar @theirs, 3, "Debezium sends three messages to $name.message");
	is_deeply(
		[ map { [ $_->{key}, hide_varying($_->{payload}), scalar keys %{ $_->{headers} // {} } ] }
			  consume("$name.message") ],
		[ map { [ $_->{key}, hide_varying($_->{value}), scalar @{ $_->{headers} } ] } @theirs ],
		"$name has Debezium's keys, values and headers");
	query($node, "CALL kafka.drop_pipeline('$name', force => true)");
}

# The connector stops after a message, or after the row that has the same position as that message.
foreach my $limit (2, 3)
{
	my $name = "msg_moved$limit";

	create_topic("$name.$_") foreach qw(message public.orders);
	$worker->start($node, { %connector, name => $name, 'topic.prefix' => $name },
		broker => broker(), limit => $limit);
	$worker->await_streaming;
	query($node, <<"SQL");
SELECT pg_logical_emit_message(true, 'app', '1');
BEGIN;
SELECT pg_logical_emit_message(true, 'app', '2');
INSERT INTO orders VALUES (${limit}01);
SELECT pg_logical_emit_message(true, 'app', '3');
INSERT INTO orders VALUES (${limit}02);
COMMIT;
SQL
	$worker->await_records($limit);
	my $offset = $worker->stop;
	is($json->decode($offset)->{messageType}, $limit == 2 ? 'MESSAGE' : 'INSERT', "the connector's last record");
	query($node, takeover_call($name, %like_debezium, schemas => JSON::PP::true, start_offset => $offset));
	all_sent($node, $name);
	is(join(' ', map { decode_base64(value($_)->{payload}{message}{content}) } consume("$name.message")),
		'1 2 3', "a takeover after $limit records leaves each message once");
	is(join(' ', map { value($_)->{payload}{after}{id} } consume("$name.public.orders")),
		"${limit}01 ${limit}02", "a takeover after $limit records leaves each row once");
	query($node, "CALL kafka.drop_pipeline('$name', force => true)");
	query($node, q(SELECT pg_drop_replication_slot('debezium')));
}

my @formats = qw(json avro protobuf json_schema);
my $file    = PostgreSQL::Test::Utils::tempdir() . '/records';
my ($output, %read) = ('');
create_pipeline($node, "msg_$_", options => { %options, format => $_, transaction_metadata => JSON::PP::true })
  foreach @formats;
write_messages();
all_sent($node, "msg_$_") foreach @formats;
run_python('typed_records', \$output, broker(), $registry->url, $file, 'own', map { "msg_$_.message" } @formats)
  or die $output;
foreach my $line (split /\n/, slurp_file($file))
{
	my ($topic, $record) = split /\t/, $line, 2;
	my ($key, $value) = @{ $json->decode($record) };
	my $content = $value->{message}{content};

	$content = $topic =~ /avro/ ? pack('H*', substr $content, 2) : decode_base64($content);
	push @{ $read{$topic} },
	  [ $key, $value->{op}, $value->{source}{lsn}, $value->{transaction}, $value->{message}{prefix}, $content ];
}
is_deeply([ map { $_->[-1] } @{ $read{'msg_json.message'} } ], [ '{"id": 1}', "\x00\xff\x7e\x3f", '' ],
	'JSON has the bytes of the messages');
is_deeply($read{"msg_$_.message"}, $read{'msg_json.message'}, "the format $_ has the same messages")
  foreach @formats[ 1 .. 3 ];

$node->stop;
done_testing();
