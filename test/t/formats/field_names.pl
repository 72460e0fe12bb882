# Fields of Avro and Protocol Buffers keep their columns, and odd names and types give valid schemas. The registry is a
# real one, and Confluent's client reads the records.
use strict;
use warnings;

use Clones qw(forget_original);
use JSON::PP ();
use Oracle;
use PostgreSQL::Test::Utils qw(slurp_file);
use RecordBytes;
use SchemaRegistry;
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

local $ENV{PGCLIENTENCODING} = 'UTF8';
my $registry = SchemaRegistry->new(compatibility => 'BACKWARD');
my $node = new_node('main', 'client_min_messages = error');
my $file = PostgreSQL::Test::Utils::tempdir . '/records';
my $json = JSON::PP->new->utf8;
my @formats = qw(avro protobuf);

query($node, 'CREATE EXTENSION hstore');
create_server($node, options => { 'schema.registry.url' => $registry->url });

sub without_nulls
{
	my ($value) = @_;

	return $value unless ref $value eq 'HASH';
	return { map { $_ => without_nulls($value->{$_}) } grep { defined $value->{$_} } keys %$value };
}

# Returns the values of topics, as { topic => [value, ...] }.
sub read_values
{
	my ($server, @topics) = @_;
	my ($output, %values) = ('');

	is(query($server, q(SELECT kafka.wait_for(timeout => '5min'))), 't', 'all is in Kafka')
	  or diag query($server, 'SELECT pipeline, state, reason FROM kafka.pipelines');
	run_python('typed_records', \$output, broker(), $registry->url, $file, 'own', @topics) or die $output;
	foreach my $line (split /\n/, slurp_file($file))
	{
		my ($topic, $record) = split /\t/, $line, 2;
		push @{ $values{$topic} }, without_nulls($json->decode($record)->[1]);
	}
	return \%values;
}

sub make_pipelines
{
	my ($prefix, $tables, $formats, %options) = @_;

	create_pipeline($node, "${prefix}_$_", tables => $tables,
		options => { envelope => 'plain', format => $_, topic_partitions => 1, %options })
	  foreach @$formats;
	return;
}

#
# Schemas that a reader can compile
#
my $scaled = $node->pg_version >= 15;
query($node, <<'SQL' . ($scaled ? 'ALTER TABLE scales ADD a numeric(5,-2), ADD b numeric(2,5), ADD c numeric(5,-2)[]' : ''));
CREATE TYPE pair AS (x int);
CREATE TABLE odd (id int PRIMARY KEY, tags hstore, "TagsEntry" int, "MoreEntry" pair, more hstore, "String" int,
	string pair,
	note text, "姓名" int, "电话" hstore, "$ref" int, "$id" int);
CREATE TABLE scales (id int PRIMARY KEY);
SQL
make_pipelines('odd', ['odd'], [ @formats, 'json_schema' ]);
make_pipelines('scales', ['scales'], ['avro'], scalars => 'debezium');
query($node, q(INSERT INTO odd VALUES (1, 'a=>b', 2, ROW(3), 'c=>d', 4, ROW(5), 'e', 6, 'f=>g', 7, 8)));
query($node, $scaled ? q(INSERT INTO scales VALUES (1, 9999900, 0.00012, '{-100}')) : 'INSERT INTO scales VALUES (1)');
my $values = read_values($node, 'scales_avro.public.scales', map { "odd_$_.public.odd" } @formats, 'json_schema');
is_deeply($values->{'odd_protobuf.public.odd'}, [ {
			id => 1, tags => { a => 'b' }, TagsEntry_3 => 2, MoreEntry => { x => 3 }, more_5 => { c => 'd' },
				String => 4,
			string_7 => { x => 5 }, note => 'e', __ => 6, ___2 => { f => 'g' }, _ref => 7, _id_12 => 8 } ],
	'protobuf: no name clashes with the entry of a map, or with a type');
is(scalar keys %{ $values->{"odd_$_.public.odd"}[0] }, 12, "$_: the same columns") foreach 'avro', 'json_schema';
is_deeply($values->{'scales_avro.public.scales'},
	[ { id => 1, $scaled ? (a => '9999900', b => '0.00012', c => ['-100']) : () } ],
	'avro: scales below 0 and above the precision');
query($node, "CALL kafka.drop_pipeline('$_', force => true)")
  foreach 'scales_avro', map { "odd_$_" } @formats, 'json_schema';

#
# Each value is the English name of its column. All is decoded later, when the table has its last shape.
#
query($node, <<'SQL');
CREATE DOMAIN doomed AS text;
CREATE TYPE contact AS ("姓名" text, "电话" text, "地址" text);
CREATE TABLE people (id int PRIMARY KEY, "姓名" text DEFAULT 'name', "电话" doomed DEFAULT 'phone',
	"地址" text DEFAULT 'address',
	"城市" text DEFAULT 'city', "国家" text DEFAULT 'country');
CREATE TABLE nested (id int PRIMARY KEY, c contact[]);
CREATE TABLE keyed ("my-col" int, my_col int, "my col" int PRIMARY KEY);
CREATE TABLE plain (id int PRIMARY KEY, a text, b_c text DEFAULT 'b_c', d text);
SQL
my @tables = qw(people nested keyed plain);
make_pipelines('names', \@tables, \@formats);
query($node, "CALL kafka.pause('names_$_')") foreach @formats;
query($node, <<'SQL');
INSERT INTO people VALUES (1);
ALTER TABLE people DROP "姓名";
INSERT INTO people VALUES (2);
BEGIN;
ALTER TABLE people ADD "邮件" text DEFAULT 'mail';
INSERT INTO people VALUES (3);
DROP DOMAIN doomed CASCADE;
INSERT INTO people VALUES (4);
ALTER TABLE people RENAME "地址" TO address;
ALTER TABLE people RENAME "国家" TO "国名";
ALTER TABLE people ADD "国家" text DEFAULT 'nation';
INSERT INTO people VALUES (5);
COMMIT;

INSERT INTO nested VALUES (1, ARRAY[('name', 'phone', 'address')::contact]);
ALTER TYPE contact DROP ATTRIBUTE "姓名";
ALTER TYPE contact RENAME ATTRIBUTE "电话" TO phone;
INSERT INTO nested VALUES (2, ARRAY[('phone', 'address')::contact]);

INSERT INTO keyed VALUES (1, 2, 3);
ALTER TABLE keyed DROP my_col;
DELETE FROM keyed;

INSERT INTO plain VALUES (1, 'a');
ALTER TABLE plain DROP d;
SQL
is(query($node, q(SELECT count(*) FROM kafka.field_name WHERE topic LIKE '%plain')), 0, 'ordinary names need no rows');
query($node, q(ALTER TABLE plain RENAME a TO "b c"; INSERT INTO plain VALUES (2, 'a')));
query($node, "CALL kafka.resume('names_$_')") foreach @formats;

my @people = (
	{ id => 1, __ => 'name', ___2 => 'phone', ___3 => 'address', ___4 => 'city', ___5 => 'country' },
	{ id => 2, ___2 => 'phone', ___3 => 'address', ___4 => 'city', ___5 => 'country' },
	{ id => 3, ___2 => 'phone', ___3 => 'address', ___4 => 'city', ___5 => 'country', ___6 => 'mail' },
	{ id => 4, ___3 => 'address', ___4 => 'city', ___5 => 'country', ___6 => 'mail' },
	{ id => 5, address => 'address', ___4 => 'city', ___5 => 'country', ___6 => 'mail', ___7 => 'nation' });
$values = read_values($node, map { my $format = $_; map { "names_$format.public.$_" } @tables } @formats);
foreach my $format (@formats)
{
	is_deeply($values->{"names_$format.public.people"}, \@people, "$format: DROP, ADD and RENAME of columns");
	is_deeply([ map { without_nulls($_->{c}[0]) } @{ $values->{"names_$format.public.nested"} } ],
		[ { __ => 'name', ___2 => 'phone', ___3 => 'address' }, { phone => 'phone', ___3 => 'address' } ],
		"$format: the same for attributes");
	is_deeply($values->{"names_$format.public.plain"}[1], { id => 2, b_c_2 => 'a', b_c => 'b_c' },
		"$format: a renamed column doesn't take the field of a later one");

	my ($inserted, $deleted) = read_bytes("names_$format.public.keyed");
	is($deleted->{key}, $inserted->{key}, "$format: a key keeps its bytes when another column is dropped");
}
is(query($node, q(SELECT count(*) FROM kafka.warnings WHERE kind = 'key_changed')), 0, '… and nothing warns of keys');

if ($node->pg_version >= 15)
{
	query($node, qq(SELECT kafka.set_table('names_$_', 'people', '{"columns": {"except": ["城市"]}}'))) foreach @formats;
	settle($node, "names_$_") foreach @formats;
	query($node, 'INSERT INTO people VALUES (6)');
	push @people, { %{ $people[-1] }, id => 6 };
	delete $people[-1]{___4};
	$values = read_values($node, map { "names_$_.public.people" } @formats);
	is_deeply($values->{"names_$_.public.people"}, \@people, "$_: a column is left out") foreach @formats;
}

#
# A new topic gets the changes that were not sent yet.
#
query($node, q(CREATE TABLE moved (id int PRIMARY KEY, "姓名" text, "电话" text)));
make_pipelines('moved', ['moved'], ['avro']);
query($node, <<'SQL');
CALL kafka.pause('moved_avro');
INSERT INTO moved VALUES (1, 'name', 'phone');
ALTER TABLE moved DROP "姓名";
INSERT INTO moved VALUES (2, 'phone');
SELECT kafka.set_table('moved_avro', 'moved', '{"topic": "moved_avro.second"}');
INSERT INTO moved VALUES (3, 'phone');
CALL kafka.resume('moved_avro');
SQL
is_deeply(
	read_values($node, 'moved_avro.second')->{'moved_avro.second'},
	[ { id => 1, __ => 'name', ___2 => 'phone' }, { id => 2, ___2 => 'phone' }, { id => 3, ___2 => 'phone' } ],
	'a field keeps its column in a new topic');
query($node, q(CALL kafka.drop_pipeline('moved_avro', force => true)));

#
# A restore numbers the columns anew.
#
query($node, "CALL kafka.pause('names_$_')") foreach @formats;
my $dump = PostgreSQL::Test::Utils::tempdir . '/dump';
my $restored = new_node('restored');
$node->command_ok([ 'pg_dump', '-Fc', '-f', $dump, 'postgres' ], 'pg_dump');
$restored->command_ok([ 'pg_restore', '--exit-on-error', '-d', 'postgres', $dump ], 'pg_restore');
query($restored, 'DELETE FROM people WHERE id < (SELECT max(id) FROM people)');
forget_original($restored, 'postgres');
query($restored, "CALL kafka.resume('names_$_')") foreach @formats;
settle($restored, "names_$_") foreach @formats;
$values = read_values($restored, map { "names_$_.public.people" } @formats);
is_deeply($values->{"names_$_.public.people"}, [ @people, $people[-1] ], "$_: the fields are the same after a restore")
  foreach @formats;

query($restored, q(CALL kafka.drop_pipeline('names_avro', force => true)));
is(query($restored, q(SELECT string_agg(DISTINCT split_part(topic, '.', 1), ',') FROM kafka.field_name)),
	'names_protobuf',
	'the names go with their pipeline');
query($node, q(DROP TABLE keyed; DROP EXTENSION transactional_kafka CASCADE));
is(query($node, 'SELECT count(*) FROM pg_publication'), 0, 'tables and the extension can be dropped');

$_->stop foreach $node, $restored;
done_testing();
