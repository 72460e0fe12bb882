# Two oddities of Debezium: it takes a column whose domain is NOT NULL for a NOT NULL column, and its snapshot has other
# numbers for infinite dates than its changes.
use strict;
use warnings;

use RecordBytes qw(read_bytes);
use SchemaRegistry;
use Test::More;
use TransactionalKafka;
use Verify qw(plant verify);

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $registry = SchemaRegistry->new;
my $node = new_node('main', "client_min_messages = error\n");
create_server($node, options => { 'schema.registry.url' => $registry->url });

query($node, <<'SQL');
CREATE DOMAIN positive AS int NOT NULL;
CREATE DOMAIN label AS text NOT NULL;
CREATE TABLE items (id int PRIMARY KEY, n positive, l label);
CREATE TABLE keyed (id int PRIMARY KEY, l label UNIQUE);
ALTER TABLE keyed REPLICA IDENTITY FULL;
CREATE TABLE periods (id int PRIMARY KEY, since date, until date);
CREATE TABLE days (day date PRIMARY KEY);
SQL

my %like_debezium = (conventions => 'debezium');
my %variants = (
	odd_own => { schemas => \1 },
	odd_json => { %like_debezium, schemas => \1 },
	odd_bare => {%like_debezium},
	odd_avro => { %like_debezium, format => 'avro' },
	odd_protobuf => { %like_debezium, format => 'protobuf' });
my @refusing = qw(odd_json odd_avro odd_protobuf);

foreach my $name (sort keys %variants)
{
	create_pipeline($node, $name, tables => [ 'items', $name eq 'odd_bare' ? qw(periods days) : () ],
		options => { %{ $variants{$name} }, scalars => 'debezium', snapshot => 'none', topic_partitions => 1 });
}

# Tells of each record whether the schema of its new row allows null in the column n.
sub optional
{
	my @records = @_;
	return join ' ', map { value($_)->{schema}{fields}[1]{fields}[1]{optional} ? 'optional' : 'required' }
	  grep { defined $_->{payload} } @records;
}

my $null = '(SELECT n FROM items WHERE false)';
query($node, <<"SQL");
INSERT INTO items VALUES (1, 1, 'a');
DELETE FROM items;
INSERT INTO items VALUES (2, $null, 'b');
SQL

is(optional(consume_until('odd_own.public.items', 4)), 'optional optional optional', 'our conventions ignore the domain');
my @records = consume_until('odd_bare.public.items', 4);
is_deeply(value($records[1])->{before}, { id => 1, n => 0, l => '' }, "with Debezium's a delete has zeros");
is_deeply(value($records[3])->{after}, { id => 2, n => undef, l => 'b' }, 'a record without a schema has a stored NULL');
foreach my $name (@refusing)
{
	is_stopped($node, $name, 'failed', 'column "n" of table "public.items" has a NOT NULL domain');
	query($node, "CALL kafka.skip('$name')");
}

query($node, <<'SQL');
INSERT INTO items VALUES (3, 3, 'c');
ALTER DOMAIN positive DROP NOT NULL;
INSERT INTO items VALUES (4, NULL, 'd');
DELETE FROM items WHERE n IS NULL;
SQL
is(query($node, q(SELECT kafka.wait_for(timeout => '5min'))), 't', 'all formats send NULL once the domain allows it');
is(optional(consume_until('odd_json.public.items', 9)), 'required required required optional optional optional',
	'each schema follows the domain of its time');

# The schema is a part of the key.
sub warnings_of
{
	my ($pipeline) = @_;
	return query($node,
		qq(SELECT string_agg(kind, ' ') FROM kafka.warnings WHERE pipeline = '$pipeline' AND "table" = 'keyed'::regclass));
}

query($node, qq(SELECT kafka.add_table('$_', 'keyed', '{"key": ["l"]}'))) foreach qw(odd_own odd_json);
query($node, q(INSERT INTO keyed VALUES (1, 'a')));
settle($node, $_) foreach qw(odd_own odd_json);
query($node, 'ALTER DOMAIN label DROP NOT NULL');
like(warnings_of('odd_json'), qr/key_changed/, 'ALTER DOMAIN on a column of the key gives a warning');
unlike(warnings_of('odd_own'), qr/key_changed/, '… unless the pipeline ignores the domain');
query($node, 'ALTER DOMAIN label SET NOT NULL');
query($node, q(SELECT kafka.alter_pipeline('odd_own', '{"conventions": "debezium"}')));
like(warnings_of('odd_own'), qr/redefined/, 'so do other conventions');

# Writes the first record of a table again, with these numbers replaced.
sub plant_changed
{
	my ($table, %numbers) = @_;
	my ($record) = read_bytes("odd_bare.public.$table");

	s{:(-?\d+)}{":" . ($numbers{$1} // $1)}ge foreach @$record{qw(key value)};
	plant("odd_bare.public.$table", $record);
	return;
}

query($node, <<'SQL');
INSERT INTO periods VALUES (1, '-infinity', 'infinity');
INSERT INTO days VALUES ('infinity');
SQL
settle($node, 'odd_bare');
plant_changed('periods', 2146033979 => -625821272);
is(verify($node, 'odd_bare', 'periods'), 'different: 1 different', 'verify() tells the infinities apart');
plant_changed('periods', 2146033979 => -622191234, -2147472691 => -625821272);
is(verify($node, 'odd_bare', 'periods'), 'equal: 1 matching', "… and knows those of Debezium's snapshot");
plant_changed('days', 2146033979 => -622191234);
is(verify($node, 'odd_bare', 'days'), 'different: 1 matching, 1 stale', '… but such a key is another key');
done_testing();
