# Answers that the tests' real registry never gives: those of a proxy, and those of Confluent's registry with its rules,
# contexts and tokens. Only a verdict about a schema may cost a row, and nothing is sent in clear against a rule.
use strict;
use warnings;

use HttpServer;
use JSON::PP ();
use RegistryGate;
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $json = JSON::PP->new->canonical;
my %encrypt = (ruleSet => { domainRules =>
	  [ { name => 'hide', kind => 'TRANSFORM', mode => 'WRITEREAD', type => 'ENCRYPT', tags => ['PII'] } ] });
my %tagged = (%encrypt, metadata => { tags => { '**.note' => ['PII'] } });
my @wide   = map { "field_$_" } 1 .. 1600;
my %schemas = (
	'/subjects/secret/versions/latest'          => { id     => 2, schema => '"string"', %tagged },
	'/schemas/ids/2'                            => { schema => '"string"', %tagged },
	'/schemas/ids/3'                            => { schema => '"string"' },
	'/schemas/ids/3?subject=%3A.staging%3A'     => { schema => '"int"' },
	'/subjects/%3A.staging%3A4/versions/latest' => { id     => 5, schema => '"int"' },
	'/schemas/ids/6'                            => {
		schema => $json->encode({
				type  => 'array',
				items => {
					type   => 'record',
					name   => 'r',
					fields => [ map { { name => $_, type => 'null', default => undef } } @wide ] } }) });

# Knows every schema of a pipeline, and gives it the rules that its subject's name asks for.
sub answer_as_registry
{
	my ($request) = @_;
	my $path = $request =~ s/^\S+ //r;

	return '["AVRO"]' if $path eq '/schemas/types';
	return $schemas{$path} && $json->encode($schemas{$path}) if $request =~ /^GET/;
	return $json->encode({ id => 1, $path =~ /\.ra_tagged-/ ? %tagged : $path =~ /\.ra_untagged-/ ? %encrypt : () });
}

my $gate = RegistryGate->new(HttpServer->new(\&answer_as_registry)->url);
my $node = new_node('main');

create_server($node, options => { 'schema.registry.url' => $gate->url });

# Creates a table with row 1, which its new pipeline must copy.
sub make_table
{
	my ($name) = @_;

	query($node, "CREATE TABLE $name (id int PRIMARY KEY, note text); INSERT INTO $name VALUES (1, 'row 1')");
	create_pipeline($node, $name, tables => [$name], settle => 0,
		options => { format => 'avro', envelope => 'plain', undeliverable => 'dead_letter' });
	return;
}

sub has_rows
{
	my ($topic, $count, $name) = @_;

	return is_deeply([ map { $_->{payload} =~ /row (\d+)/ } consume_until($topic, $count) ], [ 1 .. $count ], $name);
}

#
# Answers that are no verdict. The first meets the snapshot, and each other one a row of a new shape.
#
my $row = 0;
foreach my $case (
	[ 404, '404 page not found',                                       'Check the path' ],
	[ 403, '{"error_code":40301,"message":"User is denied"}',          'Let the account' ],
	[ 422, '{"error_code":42205,"message":"It is in read-only mode"}', 'read-only' ],
	[ 409, '<html>Conflict</html>',                                    'proxy' ])
{
	my ($status, $body, $hint) = @$case;

	$gate->answer("HTTP/1.1 $status x\r\nConnection: close\r\n\r\n$body");
	make_table('ra_rows') if ++$row == 1;
	query($node, "ALTER TABLE ra_rows ADD c$row int; INSERT INTO ra_rows VALUES ($row, 'row $row')") if $row > 1;

	# An error that comes twice at the same change must not pass for a fault of the change.
	wait_until { logged($node, "ERROR: .*no id from the schema registry.*HTTP status $status") >= 2 } "two tries at $status";
	my $shown = wait_until
	{
		my $text = pipeline_field($node, 'ra_rows', q(concat_ws('|', state, reason, hint)));
		$text =~ /^retrying\|.*HTTP status $status/ && $text;
	}
	"the reason of $status";
	like($shown, qr/\|.*\|.*$hint/, "$status: the pipeline is retrying, with a reason and a hint");
	$gate->answer('pass');
	start_anew($node, 'ra_rows');
	has_rows('ra_rows.public.ra_rows', $row, "$status: no row is lost");
}
is_deeply([ consume('ra_rows.dead_letter') ], [], 'there are no dead letters');

$gate->answer("HTTP/1.1 422 x\r\nConnection: close\r\n\r\n" . '{"error_code":42201,"message":"Invalid schema"}');
query($node, q(ALTER TABLE ra_rows ADD last int; INSERT INTO ra_rows VALUES (99, 'row 99')));
like(value((consume_until('ra_rows.dead_letter', 1))[0])->{reason}, qr/Invalid schema/, 'a verdict makes a dead letter');

$gate->answer("HTTP/1.1 404 x\r\nConnection: close\r\n\r\n404 page not found");
fails_with($node, q(SELECT kafka.serialize('1', '3')), qr/HTTP status 404\nHINT:  Check the path/,
	'serialize() tells a wrong path from a missing schema');
$gate->answer('pass');

#
# Rules
#
foreach my $arguments (q('"x"', 'secret'), q('"x"', '2'), q('\x0278'::bytea, 'secret'))
{
	fails_with($node, "SELECT kafka.serialize($arguments)", qr/it has the rule "hide" of type ENCRYPT/,
		"serialize($arguments) is refused");
}

make_table('ra_tagged');
is_stopped($node, 'ra_tagged', 'failed', 'has the rule "hide" of type ENCRYPT');
is_deeply([ map { consume("ra_tagged.$_") } qw(public.ra_tagged dead_letter) ], [], 'nothing is sent in clear');
query($node, q(SELECT kafka.set_table('ra_tagged', 'ra_tagged', '{"topic": "ra_open"}'); CALL kafka.resume('ra_tagged')));
has_rows('ra_open', 1, 'a topic without the rule gets the row');

make_table('ra_untagged');
has_rows('ra_untagged.public.ra_untagged', 1, 'a rule for tags that no field has stops nothing');
ok(logged($node, 'WARNING: .*encrypts nothing for subject "ra_untagged.public.ra_untagged-value"'), 'the log warns');

#
# Contexts
#
is(query($node, q(SELECT kafka.serialize('""', '3'), kafka.serialize('1', ':.staging:3'))),
	'\x000000000300|\x000000000302', 'each context has its own ids');
is(query($node, q(SELECT kafka.serialize('1', ':.staging:4'))), '\x000000000502', 'a subject may consist of digits');

#
# A large value: 1.6 billion fields, which need no bytes. If the timeout were noticed only after the call, the sequence
# would move.
#
query($node, 'CREATE SEQUENCE ra_calls');
fails_with($node, <<'SQL', qr/canceling statement due to statement timeout/, 'serialize() obeys statement_timeout');
CREATE TEMPORARY TABLE large AS SELECT ('[' || repeat('{},', 1000000) || '{}]')::jsonb AS value;
SET statement_timeout = '500ms';
SELECT setval('ra_calls', length(kafka.serialize(value, '6'))) FROM large;
SQL
is(query($node, 'SELECT is_called FROM ra_calls'), 'f', 'the call itself is cancelled');

#
# OAuth, and confluent.type.Decimal. This registry wants a new token each time, and gives id 7 to a schema with that type.
#
my $tokens   = 0;
my $provider = HttpServer->new(
	sub {
		my (undef, $header) = @_;
		return if $header->{authorization} ne 'Basic c2hvcDpnZWhlaW00NzEx';    # shop:geheim4711
		return $json->encode({ access_token => 'token' . ++$tokens, expires_in => 0 });
	});
my $latest = '';
my $cloud  = HttpServer->new(
	sub {
		my ($request, $header, $body) = @_;
		return if "@{$header}{qw(target-sr-cluster confluent-identity-pool-id)}" ne 'lsrc-a1 pool-b2';
		return if $header->{authorization} !~ /^Bearer token/ || $header->{authorization} eq $latest;
		$latest = $header->{authorization};
		return $body =~ /\.confluent\.type\.Decimal total/ ? '{"id":7}' : answer_as_registry($request);
	});
my $bearer = 'schema.registry.bearer.auth';

create_server($node, name => 'cloud', options => {
		'schema.registry.url'         => $cloud->url,
		"$bearer.issuer.endpoint.url" => $provider->url . '/token',
		"$bearer.logical.cluster"     => 'lsrc-a1',
		"$bearer.identity.pool.id"    => 'pool-b2' });
query($node, <<"SQL");
SET log_statement = 'none';
CREATE USER MAPPING FOR CURRENT_USER SERVER cloud OPTIONS ("$bearer.client.id" 'shop', "$bearer.client.secret" 'geheim4711');
CREATE TABLE ra_cloud (id int PRIMARY KEY, total numeric(10, 2));
CREATE ROLE ra_owner;
GRANT USAGE ON FOREIGN DATA WRAPPER transactional_kafka TO ra_owner;
SQL
create_pipeline($node, 'ra_cloud', server => 'cloud', tables => ['ra_cloud'],
	options => { format => 'protobuf', envelope => 'plain', scalars => 'debezium', confluent_decimal => JSON::PP::true });
query($node, 'INSERT INTO ra_cloud VALUES (1, 0.65)');
is(unpack('H*', (consume_until('ra_cloud.public.ra_cloud', 1))[0]{payload}), '000000000700' . '0801' . '12050a01411802',
	'a pipeline renews its token, and its decimals have the type confluent.type.Decimal');
is(query($node, q(SELECT kafka.serialize('""', '3', 'ra_cloud'))), '\x000000000300', 'serialize() gets a token too');
is(logged($node, 'geheim4711|token\d'), 0, 'the log has neither secret nor token');

fails_with($node, qq(ALTER SERVER cloud OPTIONS (ADD "$bearer.client.secret" 'x')), qr/belongs to a user mapping/,
	'the secret is no option of a server');
fails_with($node, qq(ALTER SERVER cloud OPTIONS (SET "$bearer.logical.cluster" E'a\\r\\nb: c')), qr/invalid value/,
	'an id adds no header');
fails_with($node,
	qq(SET ROLE ra_owner; CREATE SERVER own FOREIGN DATA WRAPPER transactional_kafka )
	  . qq(OPTIONS ("bootstrap.servers" '@{[ broker() ]}', "$bearer.issuer.endpoint.url" '@{[ $provider->url ]}')),
	qr/only a superuser can set/, 'only a superuser names the provider');

#
# Confluent's registry lets the numbers of Protobuf change their names, and refuses only another type.
#
my @versions;

sub answer_by_numbers
{
	my ($request, undef, $body) = @_;

	return '["PROTOBUF"]' if $request =~ m{/schemas/types};
	return '{"id":100}'   if $request !~ /-value/;
	my $missing = '{"error_code":40403,"message":"Schema not found"}';
	my ($number) = $request =~ m{^GET .*/versions/(\d+)} ? $1 : scalar @versions;
	if ($request =~ /^POST/)
	{
		my $text  = $json->decode($body)->{schema};
		my %types = reverse(($versions[-1] // '') =~ /(\w+) \w+ = (\d+)/g);
		my %new   = reverse $text =~ /(\w+) \w+ = (\d+)/g;

		return ('409 Conflict', '{"error_code":409,"message":"Schema being registered is incompatible"}')
		  if $request =~ m{/versions} && grep { ($types{$_} // $new{$_}) ne $new{$_} } keys %new;
		push @versions, $text if $request =~ m{/versions};
		($number) = grep { $versions[ $_ - 1 ] eq $text } 1 .. @versions;
	}
	return ('404 Not Found', $missing) unless $number;
	return $json->encode(
		{ id => $number, version => 0 + $number, schemaType => 'PROTOBUF', schema => $versions[ $number - 1 ] });
}

my $by_numbers = HttpServer->new(\&answer_by_numbers);
create_server($node, name => 'numbers', options => { 'schema.registry.url' => $by_numbers->url });
query($node, q(CREATE TABLE ra_swap (id int PRIMARY KEY, a text, b text); INSERT INTO ra_swap VALUES (1, 'A', 'B')));
create_pipeline($node, 'ra_swap', server => 'numbers', tables => ['ra_swap'],
	options => { format => 'protobuf', envelope => 'plain', topic_partitions => 1 });

# Replaces the table, and returns the next record without its frame.
sub swap_table
{
	my ($columns) = @_;

	query($node, "BEGIN; DROP TABLE ra_swap; CREATE TABLE ra_swap (id int PRIMARY KEY, $columns); COMMIT");
	query($node, q(INSERT INTO ra_swap (id, a, b) VALUES (1, '7', 'B')));
	settle($node, 'ra_swap');
	return unpack('x6 H*', (consume('ra_swap.public.ra_swap'))[-1]{payload});
}

my $count_moved = q(SELECT count(*) FROM kafka.warnings WHERE pipeline = 'ra_swap' AND kind = 'field_moved');
is(swap_table('b text, a text'), '0801' . '1a0142' . '120137', 'the fields of a swapped table keep their numbers');
is(query($node, $count_moved), 0, 'kept numbers give no warning');
is(swap_table('b text, x text, a int'), '0801' . '120142' . '2007', 'if the registry refuses these, the table goes on');
wait_until { query($node, $count_moved) } 'the warning';
is(query($node, $count_moved), 1, 'new numbers give a warning');

$node->stop;
done_testing();
