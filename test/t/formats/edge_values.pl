# Each value arrives, or its table gets a warning. The edge values of each type, alone and as elements of arrays, are
# sent in each format and read by real decoders. No list says which values are lost: the decoders' results decide.
use strict;
use warnings;

use File::Basename qw(dirname);
use JSON::PP ();
use Oracle;
use PostgreSQL::Test::Utils qw(slurp_file);
use SchemaRegistry;
use Test::More;
use TransactionalKafka;
use Verify qw(verify);

my @floats = qw(0 -0 1.5 NaN Infinity -Infinity);
my @times = ('00:00', '08:00:00.5', '23:59:59.999999', '24:00');
my @timestamps = ('2031-05-01 08:00:00.5', '1969-12-31 23:59:59.999999', '0044-03-15 12:00 BC', '10000-01-01',
	'294276-12-31 23:59:59', 'infinity', '-infinity');
my %values = (
	boolean         => [qw(t f)],
	smallint        => [qw(-32768 32767)],
	integer         => [qw(-2147483648 2147483647)],
	bigint          => [qw(-9223372036854775808 9223372036854775807)],
	oid             => [qw(0 4294967295)],
	float4          => [ @floats, qw(3.4028235e38 1e-45) ],
	float8          => [ @floats, qw(1.7976931348623157e308 5e-324) ],
	numeric         => [qw(0 -1.50 1e-20 1e400 NaN Infinity -Infinity)],
	'numeric(10,2)' => [qw(0 -99999999.99 NaN)],
	money           => [qw(0 -1000.01)],
	text            => [ '', 'NULL', 'null NaN', '{{"a\\', "line\n" ],
	mood            => ['ok'],
	tsvector        => [ '', 'a:1' ],
	bytea           => [ '', '\\x00ff' ],
	uuid            => ['ffffffff-ffff-ffff-ffff-ffffffffffff'],
	jsonb           => [ 'null', '{"a": [1e400, null]}' ],
	hstore          => [ '', 'a=>NULL, b=>""' ],
	inet            => ['::1/64'],
	int4range       => [ 'empty', '[1,)' ],
	pg_lsn          => ['1/0'],
	date            => [ '2031-05-01', '4714-11-24 BC', '5874897-12-31', 'infinity', '-infinity' ],
	time            => \@times,
	'time(3)'       => [ '08:00:00.5', '24:00' ],
	timetz          => [ '08:00:00.123456+00', '24:00+00', '08:00+05:30' ],
	timestamp       => \@timestamps,
	'timestamp(3)'  => [ grep { !/999999/ } @timestamps ],
	timestamptz     => \@timestamps,
	interval        => [ '0', '1 day 0.5 s', '-1 microsecond', '1.001 s', '1 month', '100000000 days 0.000001 s' ],
	'bit(1)'        => [qw(0 1)],
	'bit(9)'        => [qw(000000000 010000001)],
	varbit          => [ '', qw(0 10 0010) ],
	point           => [ '(1.5,-2)', '(NaN,1)', '(1,-Infinity)' ],
	circle          => [ '<(1,2),3>', '<(1,2),Infinity>' ],
	reading         => [
		'(,,)', '(1.5,"{1,NULL}","2031-05-01 08:00:00.123456")', '(NaN,{},)', '(,{{1}},)', '(,[0:0]={1},)',
		'(,,infinity)'
	]);
my %arrays = (
	integer => [ '{}', '{NULL}', '{{1,2},{3,4}}', '{{NULL,NULL},{1,2}}', '[0:1]={1,2}', '[0:0][0:0]={{1}}' ],
	text    => [ '{a,NULL}', '{{null},{null}}' ],
	numeric => ['{NaN,NULL}'],
	float8  => [ '{1,NULL,NaN}', '{{1},{NaN}}' ],
	map({ $_ => ['{NULL}'] } qw(mood tsvector pg_lsn timestamp reading)));

# The decoder of DecodedValues.java, or "python" for Confluent's client, and the options
my %debezium = (scalars => 'debezium');
my %connect = (%debezium, schemas => \1);
my %variants = (
	json                 => [ json => {} ],
	json_debezium        => [ json => \%debezium ],
	schemas              => [ json_with_schemas => { schemas => \1 } ],
	schemas_ms           => [ json_with_schemas => { schemas => \1, time_precision => 'milliseconds' } ],
	schemas_debezium     => [ json_with_schemas => \%connect ],
	schemas_connect      => [ json_with_schemas => { %connect, times => 'connect', decimals => 'double' } ],
	schemas_nanos        => [ json_with_schemas => { %connect, times => 'nanoseconds', unknown_types => 'bytes' } ],
	schemas_strings      =>
	  [ json_with_schemas => { %connect, times => 'isostring', decimals => 'string', intervals => 'string' } ],
	avro                 => [ avro => { format => 'avro' } ],
	avro_ms              => [ avro => { format => 'avro', time_precision => 'milliseconds' } ],
	avro_debezium        => [ connect_avro => { format => 'avro', %debezium } ],
	protobuf             => [ python => { format => 'protobuf' } ],
	protobuf_us          => [ python => { format => 'protobuf', time_precision => 'microseconds' } ],
	protobuf_debezium    => [ python => { format => 'protobuf', %debezium } ],
	json_schema          => [ python => { format => 'json_schema' } ],
	json_schema_debezium => [ python => { format => 'json_schema', %debezium } ]);
my @variants = sort keys %variants;

my $node = new_node('main');
my $registry = SchemaRegistry->new;
create_server($node, options => { 'schema.registry.url' => $registry->url });

#
# The table "edges" has a column for each type and its array, and a row for each value. A table edge_N has row N alone.
#
my @cases;
foreach my $type (sort keys %values)
{
	push @cases, map { [ $type, $_ ] } @{ $values{$type} };
	push @cases, map { [ "$type\[]", $_ ] } @{ $arrays{$type} // [] },
	  map { '{"' . s/(["\\])/\\$1/gr . '"}' } @{ $values{$type} };
}
query($node, q(ALTER DATABASE postgres SET timezone = 'UTC'));
query($node, <<'SQL' . slurp_file(dirname(__FILE__) . '/../tools/restore_values.sql'));
CREATE EXTENSION hstore;
CREATE TYPE mood AS ENUM ('ok');
CREATE TYPE reading AS (level float8, list integer[], at timestamptz);
CREATE TABLE edges (id integer PRIMARY KEY);
CREATE TABLE cases (id serial, type text, value text, name text);
CREATE TABLE decoded (topic text, record jsonb);
SQL
query($node, 'INSERT INTO cases (type, value) VALUES ' . join ', ', map { "('$_->[0]', '$_->[1]')" } @cases);
query($node, <<'SQL');
SET client_min_messages = warning;
SET timezone = 'UTC';
UPDATE cases SET name = 'c_' || translate(type, '(,)[]', '____a');
DO $$
DECLARE
	c cases;
BEGIN
	FOR c IN TABLE cases LOOP
		EXECUTE format('ALTER TABLE edges ADD IF NOT EXISTS %I %s', c.name, c.type);
		EXECUTE format('INSERT INTO edges (id, %I) VALUES (%s, %L)', c.name, c.id, c.value);
		EXECUTE format('CREATE TABLE edge_%s (id integer PRIMARY KEY, v %s)', c.id, c.type);
		EXECUTE format('INSERT INTO edge_%s VALUES (1, %L)', c.id, c.value);
	END LOOP;
END $$;
SQL
create_pipeline($node, "edge_$_", tables => ['edges'],
	options => { envelope => 'plain', json => 'string', topic_partitions => 1, %{ $variants{$_}[1] } })
  foreach @variants;

#
# The decoders
#
my $file = PostgreSQL::Test::Utils::tempdir() . '/decoded';
my $output = '';
my @by_python = grep { $variants{$_}[0] eq 'python' } @variants;
my @by_java = map { ($variants{$_}[0], "edge_$_.public.edges") } grep { $variants{$_}[0] ne 'python' } @variants;

IPC::Run::run([ java_program('DecodedValues', broker(), $registry->url, "$file.java", @by_java) ], '<', \undef, '>&',
	\$output, IPC::Run::timeout($PostgreSQL::Test::Utils::timeout_default))
  or die $output;
note $output;
run_python('typed_records', \$output, broker(), $registry->url, "$file.python", 'lenient',
	map { "edge_$_.public.edges" } @by_python)
  or die $output;
query($node, "COPY decoded FROM '$file.$_' (FORMAT csv, DELIMITER E'\\t', QUOTE E'\\1')") foreach qw(java python);
is(query($node, 'SELECT count(*) FROM decoded'), @cases * @variants, 'the decoders have got each record');

#
# The values that have arrived share a table. Each other value has its own.
#
foreach my $variant (@variants)
{
	my $pipeline = "edge_$variant";
	my $options = JSON::PP::encode_json($variants{$variant}[1]);

	query($node, <<"SQL");
SET client_min_messages = error;
SET timezone = 'UTC';
CREATE TABLE lost_$variant AS
SELECT c.*, record -> 1 -> name AS got FROM cases c JOIN decoded ON id = (record -> 0 ->> 'id')::integer
WHERE topic = '$pipeline.public.edges' AND NOT arrives(record -> 1 -> name, type, '$options', value);
CREATE TABLE arrived_$variant (LIKE edges INCLUDING ALL);
INSERT INTO arrived_$variant SELECT * FROM edges WHERE id NOT IN (SELECT id FROM lost_$variant);
SELECT kafka.add_table('$pipeline', 'arrived_$variant'), count(kafka.add_table('$pipeline', ('edge_' || id)::regclass))
FROM lost_$variant;
SELECT kafka.dismiss_warnings('$pipeline', kind => 'large_objects');
SQL
	settle($node, $pipeline);
	note query($node, "SELECT '$variant loses', type, value, left(got::text, 60) FROM lost_$variant ORDER BY id");

	my $warned = "SELECT \"table\"::text FROM kafka.warnings WHERE pipeline = '$pipeline' AND kind = 'value_nulled'";
	is(query($node, "SELECT type, value, got FROM lost_$variant WHERE 'edge_' || id NOT IN ($warned)"),
		'', "$variant: each value that a decoder changes or refuses gives a warning");
	is(query($node, "SELECT reason FROM kafka.warnings WHERE \"table\" = 'arrived_$variant'::regclass"),
		'', '... and the values that arrive give none');
	like(verify($node, $pipeline, "arrived_$variant"), qr/^equal: \d{3} matching$/, '... verify() calls these equal');

	# The numbers for infinity and 24:00 stand for no other value.
	my $stand_ins = $variant =~ /strings/ ? 'infinity' : 'infinity|24:00[^+]*$';
	my $dropped = query($node, <<"SQL");
SELECT count(*) FROM lost_$variant WHERE value !~ '$stand_ins'
	OR NOT EXISTS (SELECT FROM decoded WHERE topic = '$pipeline.public.edges' AND record -> 1 ? name)
SQL
	is(verify($node, $pipeline, 'edges'), 'incomplete: ' . @cases . ' matching', '... but not the table of all values');
	like(query($node, "SELECT reason FROM kafka.verifications WHERE pipeline = '$pipeline' AND result <> 'equal'"),
		qr/^$dropped rows have values that consumers don't get/, '... and counts the dropped ones');
	query($node, "CALL kafka.drop_pipeline('$pipeline', force => true)");
}

$node->stop;
done_testing();
