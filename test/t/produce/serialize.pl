# kafka.serialize(): values by the schemas of a registry, read by a client of Confluent's, which knows only the registry.
# What a schema doesn't allow, and what no registry answers for, fails before anything is sent.
use strict;
use warnings;

use File::Basename qw(dirname);
use JSON::PP ();
use Oracle;
use PostgreSQL::Test::Utils qw(slurp_file);
use RegistryGate;
use SchemaRegistry;
use Test::More;
use TransactionalKafka;

my $json     = JSON::PP->new->canonical->utf8;
my $registry = SchemaRegistry->new;
my $gate     = RegistryGate->new($registry->url);
my $node     = new_node('main', "timezone = 'Asia/Kolkata'");

create_server($node, options => { 'schema.registry.url' => $gate->url });
create_pipeline($node, 'ser', options => { topic_partitions => 1 });

# Registers a schema as the subject's next version, and returns its id.
sub register
{
	my ($subject, $schema, $type) = @_;
	my ($status, $answer) = $registry->ask(POST => "subjects/$subject/versions",
		{ schema => ref $schema ? $json->encode($schema) : $schema, $type ? (schemaType => $type) : () });

	$status == 200 or die "$subject: the registry answers with status $status\n";
	return $answer->{id};
}

# Returns the values of a topic as the foreign client reads them.
sub received
{
	my ($topic) = @_;
	my $file = "$PostgreSQL::Test::Utils::tmp_check/serialize.$topic";
	my $output = '';

	is(query($node, q(SELECT kafka.wait_for(timeout => '300s'))), 't', "$topic is sent");
	ok(run_python('typed_records', \$output, broker(), $registry->url, $file, 'own', $topic),
		"$topic is read by Confluent's client") or diag $output;
	return [ map { $json->decode((split /\t/, $_, 2)[1])->[1] } split /\n/, slurp_file($file) ];
}

#
# A table's rows in a schema of somebody else, which has the fields in another order, and one that the table lacks
#
sub logical { return { type => $_[0], logicalType => $_[1], @_[ 2 .. $#_ ] } }

my @fields = (
	[ note => [ 'null', 'string' ], undef ],
	[ at => logical(long => 'timestamp-micros') ],
	[ amount => logical(bytes => 'decimal', precision => 12, scale => 2) ],
	[ id => 'long' ],
	[ day => logical(int => 'date') ],
	[ photo => 'bytes' ],
	[ state => { type => 'enum', name => 'State', symbols => [qw(open paid)] } ],
	[ tags => { type => 'array', items => 'string' } ],
	[ source => 'string', 'shop' ]);
my %payment = (type => 'record', name => 'Payment', namespace => 'org.example',
	fields => [ map { { name => $_->[0], type => $_->[1], @$_ > 2 ? (default => $_->[2]) : () } } @fields ]);
my $id = register('ser-payment', \%payment);

query($node, <<'SQL');
CREATE TABLE ser_payment (id bigint PRIMARY KEY, amount numeric(12, 2), at timestamptz, day date, note text, photo bytea,
	state text, tags text[]);
INSERT INTO ser_payment VALUES
	(1, 12.50, '2026-12-20 10:11:12.000001+05:30', '2026-12-20', 'café "1"', '\x00ff', 'open', '{a,b}'),
	(9223372036854775807, -9999999999.99, '1969-12-31 23:59:59.999999+00', '0099-02-28', NULL, '', 'paid', '{}');
SELECT kafka.produce('ser_rows', kafka.serialize(to_jsonb(p), schema => 'ser-payment'), convert_to(id::text, 'UTF8'))
FROM ser_payment p ORDER BY id;
SQL
my $rows = query($node, <<'SQL');
SET timezone = 'UTC';
SELECT to_jsonb(p) || jsonb_build_object('amount', amount::text, 'id', id::text, 'source', 'shop')
FROM ser_payment p ORDER BY id;
SQL
is_deeply(
	[ map { { %$_, id => "$_->{id}" } } @{ received('ser_rows') } ],
	[ map { $json->decode($_) } split /\n/, $rows ],
	'each column has its value');

#
# Errors come at once, and nothing of the transaction is sent.
#
my $payment = q({"id": 1, "amount": 1, "at": 0, "day": 0, "photo": "\\\\x", "state": "open", "tags": []});
foreach my $case (
	[ $payment => q('{id}', '"1"') => qr/id: expected an integer of 64 bits, found a string/ ],
	[ $payment => q('{amount}', '0.125') => qr/amount: expected a decimal with at most 10 digits before the point/ ],
	[ $payment => q('{tags}', '["a", null]') => qr/tags\[1\]: expected a string, found null/ ],
	[ $payment => q('{stat}', '"paid"') => qr/the schema has no field "stat"/ ],
	[ '{}' => q('{id}', '1') => qr/the field "at" is missing and has no default/ ])
{
	my ($value, $change, $error) = @$case;

	fails_with($node, "BEGIN; SELECT kafka.produce('ser_refused', 'before'); "
		  . "SELECT kafka.produce('ser_refused', kafka.serialize(jsonb_set('$value', $change), 'ser-payment')); COMMIT",
		qr/the value doesn't fit schema "ser-payment": $error/, "refused: $change");
}
is(query($node, q(SELECT kafka.wait_for(timeout => '300s'))), 't', 'nothing is left to send');
is_deeply([ grep { $_ eq 'ser_refused' } KafkaRequest::list_topics(broker()) ], [], '… and nothing was sent');
fails_with($node, q(SELECT kafka.serialize('{}', 'ser-none')), qr/does not return schema "ser-none": .*404/,
	'a subject that does not exist');
fails_with($node, q(SELECT kafka.serialize('{}', '999999')), qr/does not return schema "999999": .*404/, '… or an id');
fails_with($node, q(SELECT kafka.serialize('{}', NULL)), qr/schema must not be null/, 'no schema');
fails_with($node, q(SELECT kafka.serialize('{', 'ser-payment')), qr/invalid input syntax for type json/, 'no JSON');

#
# Ids and subjects; a session asks once.
#
my $encoded = query($node, "SELECT kafka.serialize('$payment', 'ser-payment')");
like($encoded, qr/^\\x00@{[ sprintf '%08x', $id ]}/, 'a value begins with the id of its schema');
$gate->requests;
my $calls = "SELECT DISTINCT kafka.serialize('$payment', s) FROM unnest('{$id,ser-payment}'::text[]) s, generate_series(1, 9)";
is(query($node, $calls), $encoded, 'a subject stands for its newest version');
is_deeply([ sort $gate->requests ], [ "GET /schemas/ids/$id", 'GET /subjects/ser-payment/versions/latest' ],
	'a session asks for a schema once');
$payment{fields} = [ $payment{fields}[3] ];
my $newer = register('ser-payment', \%payment);
is(query($node, q(SELECT kafka.serialize('{"id": 1}', 'ser-payment'))), sprintf('\x00%08x02', $newer),
	'another session has the next version');
is(query($node, "SELECT kafka.serialize('$payment', '$id')"), $encoded, '… and an id stays');

#
# Other formats, and values that are encoded already
#
register('ser-json', { type => 'object', properties => { name => { type => 'string' } } }, 'JSON');
register('ser-proto', 'syntax = "proto3"; package shop; message Person { optional string name = 1; }', 'PROTOBUF');
query($node, <<"SQL");
SELECT kafka.produce('ser_formats', kafka.serialize('{"name": "json"}', 'ser-json'), '1'),
	kafka.produce('ser_formats', kafka.serialize('\\x00' || '\\x0a0570726f746f'::bytea, 'ser-proto'), '2'),
	kafka.produce('ser_formats', kafka.serialize('\\x02'::bytea, '$newer'), '3'),
	kafka.produce('ser_formats', kafka.serialize(NULL, '$newer'), '4');
SQL
is_deeply(received('ser_formats'), [ { name => 'json' }, { name => 'proto' }, { id => 1 }, undef ],
	'JSON Schema, Protocol Buffers, bytes, and null as a tombstone');
fails_with($node, q(SELECT kafka.serialize('{}', 'ser-proto')),
	qr/JSON can't be written by schema "ser-proto".*HINT:  Pass the encoded message as bytea/s,
	'JSON is nothing for Protocol Buffers');

#
# The example of the documentation
#
my $document = slurp_file(dirname(__FILE__) . '/../../../doc/produce.md');
my ($example) = $document =~ /^```sql\n(SELECT kafka\.produce\('payments'.*?)^```/ms;
$example =~ s/'payments/'ser-payments/g;
register('ser-payments-value', { type => 'record', name => 'P', fields => [
	{ name => 'amount', type => logical(bytes => 'decimal', precision => 4, scale => 2) },
	{ name => 'id', type => 'int' } ] });
query($node, $example);
is_deeply(received('ser-payments'), [ { id => 42, amount => '12.50' } ], 'the example of the documentation');

#
# Rights
#
query($node, 'CREATE ROLE ser_caller');
my $call = "SET ROLE ser_caller; SELECT kafka.serialize('$payment', '$id')";
$gate->requests;
fails_with($node, $call, qr/permission denied to produce through pipeline "ser"/, 'a role without USAGE');
is_deeply([ $gate->requests ], [], '… asks the registry nothing');
query($node, 'GRANT USAGE ON FOREIGN SERVER kafka TO ser_caller');
is(query($node, $call), $encoded, 'USAGE is enough');
$gate->account('Basic c2hvcDpnZWhlaW00NzEx');    # shop:geheim4711
fails_with($node, $call, qr/no answer from the schema registry: .* does not accept the account/,
	'the registry wants an account');
query($node, <<'SQL');
SET log_statement = 'none';
CREATE USER MAPPING FOR ser_caller SERVER kafka OPTIONS ("schema.registry.basic.auth.user.info" 'caller:wrong');
CREATE USER MAPPING FOR CURRENT_USER SERVER kafka OPTIONS ("schema.registry.basic.auth.user.info" 'shop:geheim4711');
SQL
is(query($node, $call), $encoded, '… that of the pipeline\'s owner');
is(logged($node, 'geheim4711'), 0, '… which the log does not have');
$gate->account('');

#
# The registry is away.
#
$gate->answer('silence');
fails_with($node, "SET statement_timeout = '200ms'; SELECT kafka.serialize('{}', 'ser-payment')",
	qr/canceling statement due to statement timeout/, 'a call that waits can be cancelled');
$gate->answer("HTTP/1.1 503 x\r\nConnection: close\r\n\r\n");
fails_with($node, q(SELECT kafka.produce('ser_refused', kafka.serialize('{}', 'ser-payment'))),
	qr/no answer from the schema registry: .*HTTP status 503.*HINT:  Repeat the transaction/s,
	'without a registry the call fails');
query($node, 'ALTER SERVER kafka OPTIONS (DROP "schema.registry.url")');
fails_with($node, q(SELECT kafka.serialize('{}', 'ser-payment')),
	qr/the server of pipeline "ser" has no schema registry/, 'no registry is configured');

$node->stop;
done_testing();
