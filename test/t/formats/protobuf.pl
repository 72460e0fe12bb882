# The formats protobuf and json_schema: Confluent's client for Python reads each type, in both envelopes, and gets what the
# format json has for the same rows. records/types.pl and records/to_jsonb.pl compare that format with the rows. Then the table
# changes, and programs that know only its first schema go on.
use strict;
use warnings;

use JSON::PP ();
use Oracle;
use PostgreSQL::Test::Utils qw(slurp_file);
use SchemaRegistry;
use Test::More;
use TransactionalKafka;

$ENV{PGCLIENTENCODING} = 'UTF8';
my $registry = SchemaRegistry->new;
my $node = new_node('main');
my $file = PostgreSQL::Test::Utils::tempdir . '/records';
my $json = JSON::PP->new->utf8->canonical;

create_server($node, options => { 'schema.registry.url' => $registry->url });

# Returns what the client reads from topics, as { topic => [[key, value], ...] }. "first" is described in
# typed_records.py.
sub typed_records
{
	my ($reader, @topics) = @_;
	my ($output, %records) = ('');

	is(query($node, q(SELECT kafka.wait_for(timeout => '5min'))), 't', 'all is in Kafka');
	run_python('typed_records', \$output, broker(), $registry->url, $file, $reader, @topics) or die $output;
	foreach my $line (split /\n/, slurp_file($file))
	{
		my ($topic, $record) = split /\t/, $line, 2;
		push @{ $records{$topic} }, $json->decode($record);
	}
	return \%records;
}

#
# Types: the name, then expressions, each for one row
#
query($node, <<'SQL');
CREATE EXTENSION hstore;
CREATE TYPE mood AS ENUM ('sad', 'o"k');
CREATE TYPE place AS (x float8, label text, tags text[]);
SQL
my @types = (
	[ 'bool',           'true', 'false' ],
	[ 'int2',           '-32768' ],
	[ 'int4',           '0', '2147483647' ],
	[ 'int8',           '-9223372036854775808' ],
	[ 'oid',            '4294967295' ],
	[ 'float4',         '1.1', '0' ],
	[ 'float8',         '1e300' ],
	[ 'numeric',        '0.10', '12345678901234567890.123' ],
	[ 'numeric(6,2)',   '-1.29' ],
	[ 'money',          "'-1234.5'" ],
	[ 'text',           "''", "E'\\u00e9\"\\\\ \\x1f\\U0001F418'", "repeat('x', 300)" ],
	[ 'uuid',           "'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'" ],
	[ 'mood',           "'o\"k'" ],
	[ 'inet',           "'10.0.0.1/8'" ],
	[ 'int4range',      "'(1,5]'" ],
	[ 'bit(9)',         "B'100000000'" ],
	[ 'bytea',          "''", "'\\x00ff'" ],
	[ 'jsonb',          "'{\"b\": [1.50]}'", "'null'" ],
	[ 'date',           "'2016-11-04'", "'infinity'" ],
	[ 'time',           "'13:51:30.123456'" ],
	[ 'timetz',         "'13:51:30+02:30'" ],
	[ 'timestamp',      "'2016-11-04 13:51:30.5'" ],
	[ 'timestamptz',    "'2016-11-04 13:51:30.5+02'", "'-infinity'" ],
	[ 'interval',       "'1 year -3 days 04:05:06.789'" ],
	[ 'point',          "'(1,-0.5)'" ],
	[ 'path',           "'((1,2),(0,0))'" ],
	[ 'circle',         "'<(1,2),3>'" ],
	[ 'hstore',         "''", "'a=>1, \"q\\\"\"=>NULL'", "'a=>1'" ],
	[ 'int4[]',         "'{}'", "'{1,2}'", "'{1,NULL}'" ],
	[ 'text[]',         "ARRAY['a', '', 'x \"y\"']" ],
	[ 'numeric(6,2)[]', "'{1.27}'" ],
	[ 'place',          "ROW(1, 'a \"b\"', '{c}')", 'ROW(NULL, NULL, NULL)' ],
	[ 'place[]',        "ARRAY[ROW(1.5, 'x,y', NULL)]::place[]" ]);
query($node, 'CREATE TABLE types (id int PRIMARY KEY, ' . join(', ', map { "c$_ $types[$_]->[0]" } 0 .. $#types) . ');'
	  . 'ALTER TABLE types REPLICA IDENTITY FULL');

my %variants = (
	plain => { envelope => 'plain',    json    => 'string' },
	event => { scalars  => 'debezium' });
foreach my $variant (sort keys %variants)
{
	create_pipeline($node, "${variant}_$_", tables => ['types'], options => { %{ $variants{$variant} }, format => $_ })
	  foreach 'json', 'protobuf', 'json_schema';
}

my ($id, $rows) = (0, '');
foreach my $i (0 .. $#types)
{
	my ($type, @values) = @{ $types[$i] };
	$rows .= join '', map { 'INSERT INTO types (id, c' . "$i) VALUES (" . ++$id . ", $_);\n" } @values;
}
query($node, "$rows UPDATE types SET c0 = true WHERE id = 3; DELETE FROM types WHERE id = 4;");

# Leaves out the times and the pipeline's name.
sub comparable
{
	my ($record) = @_;
	my ($key, $value) = @$record;

	if (defined $value && $value->{source})
	{
		delete @$value{qw(ts_ms ts_us ts_ns)};
		delete $value->{source}{name};
	}
	return $json->encode([ $key, $value ]);
}

my @topics = map { my $variant = $_; map { "${variant}_$_.public.types" } 'json', 'protobuf', 'json_schema' } sort keys %variants;
my $records = typed_records('own', @topics);
foreach my $variant (sort keys %variants)
{
	my @expected = map { comparable($_) } @{ $records->{"${variant}_json.public.types"} };

	cmp_ok(scalar @expected, '>=', $id + 2, "$variant: all rows");
	foreach my $format ('protobuf', 'json_schema')
	{
		my @got = map { comparable($_) } @{ $records->{"${variant}_$format.public.types"} };
		is_deeply(\@got, \@expected, "$variant, $format: as in the format json");
	}
}
$node->safe_psql('postgres', "CALL kafka.drop_pipeline('$_', force => true)") foreach map { s/\..*//r } @topics;

#
# A table that changes between its rows, and within a transaction
#
query($node, 'CREATE TABLE changed (id int PRIMARY KEY, a text, "b c" int, note text)');
create_pipeline($node, "ddl_$_", tables => ['changed'], options => { envelope => 'plain', format => $_, auto_repair => 'off' })
  foreach 'protobuf', 'json_schema';
query($node, <<'SQL');
INSERT INTO changed VALUES (1, 'x', 1, 'one');
ALTER TABLE changed ADD total numeric;
INSERT INTO changed VALUES (2, 'y', 2, 'two', 2.50);
BEGIN;
ALTER TABLE changed DROP a;
INSERT INTO changed VALUES (3, 3, 'three', 3);
ALTER TABLE changed RENAME note TO remark;
INSERT INTO changed VALUES (4, 4, 'four', 4);
COMMIT;
SQL

my %read = (
	own   => typed_records('own',   map { "ddl_$_.public.changed" } 'protobuf', 'json_schema'),
	first => typed_records('first', 'ddl_protobuf.public.changed'));

sub values_of_changed
{
	my ($reader, $format) = @_;
	return [ map { $_->[1] } @{ $read{$reader}{"ddl_$format.public.changed"} } ];
}

my @rows = (
	{ id => 1, a => 'x', 'b c' => 1, note   => 'one' },
	{ id => 2, a => 'y', 'b c' => 2, note   => 'two', total => '2.50' },
	{ id => 3, 'b c' => 3, note   => 'three', total => '3' },
	{ id => 4, 'b c' => 4, remark => 'four',  total => '4' });
is_deeply(values_of_changed('own', 'json_schema'), \@rows, 'json_schema: each row has its own shape');
$_->{b_c} = delete $_->{'b c'} foreach @rows;
is_deeply(values_of_changed('own', 'protobuf'), \@rows, 'protobuf: each row has its own shape');
is_deeply(
	values_of_changed('first', 'protobuf'),
	[
		{ id => 1, a => 'x',   b_c => 1, note => 'one' },
		{ id => 2, a => 'y',   b_c => 2, note => 'two' },
		{ id => 3, a => undef, b_c => 3, note => 'three' },
		{ id => 4, a => undef, b_c => 4, note => 'four' }
	],
	'… and the columns keep their numbers for a program that knows only the first schema');
done_testing();
