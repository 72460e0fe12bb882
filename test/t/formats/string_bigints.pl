# The option bigints in the formats with a schema registry. sql/bigints.sql has JSON.
use strict;
use warnings;

use RecordBytes qw(read_bytes);
use SchemaRegistry;
use Test::More;
use TransactionalKafka;
use Verify qw(plant repair verify);

my $registry = SchemaRegistry->new;
my $node = new_node('main');
my @variants = (
	{ format => 'avro' },
	{ format => 'protobuf', envelope => 'plain' },
	{ format => 'json_schema', envelope => 'unwrapped', scalars => 'debezium' },
	{ format => 'avro', scalars => 'debezium', conventions => 'debezium', column_defaults => 'schema' },
	{ format => 'protobuf', scalars => 'debezium' },
	{ format => 'avro', key_format => 'string', bare_key => \1 });

create_server($node, options => { 'schema.registry.url' => $registry->url });
foreach my $i (0 .. by_tier(1, $#variants))
{
	my $name = "string_bigints_$i";
	my $topic = "$name.public.$name";

	query($node, <<"SQL");
CREATE TABLE $name (id bigint PRIMARY KEY, n bigint NOT NULL DEFAULT 7, list bigint[] NOT NULL);
ALTER TABLE $name ALTER list SET STORAGE EXTERNAL;
INSERT INTO $name VALUES (9007199254740993, -9223372036854775808, '{123456789}'),
	(2, 2, array_fill(1, '{1000}')), (3, 3, '{}');
SQL
	create_pipeline($node, $name, tables => [$name],
		options => { %{ $variants[$i] }, bigints => 'string', toast => 'placeholder', topic_partitions => 1 });
	query($node, "UPDATE $name SET n = 0 WHERE id = 2; DELETE FROM $name WHERE id = 3");
	is(verify($node, $name, $name), 'equal: 2 matching', "$name: verify() reads the strings, also with a placeholder");

	my @records = read_bytes($topic);
	like($records[0]{key}, qr/9007199254740993/, '... the key has the digits');
	like($records[0]{value}, qr/9007199254740993.*-9223372036854775808.*123456789/s, '... and so has the value');
	my (undef, $latest) = $registry->ask(GET => "subjects/$topic-value/versions/latest");
	like($latest->{schema}, qr/"name":"id","type":"string"|string id = |"id":\{[^{}]*"type":"string"/,
		'... whose schema has a string');

	plant($topic, $records[2], { key => $records[0]{key} });
	is(repair($node, $name, $name, delete_stale => 1), 'equal: 2 matching, 1 repaired, 1 deleted',
		'... and is repaired');
	query($node, "CALL kafka.drop_pipeline('$name')");
}

$node->stop;
done_testing();
