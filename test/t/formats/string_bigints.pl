# The option bigints in the formats with a schema registry. sql/bigints.sql has JSON.
use strict;
use warnings;

use RecordBytes qw(read_bytes);
use SchemaRegistry;
use Test::More;
use TransactionalKafka;
use Verify qw(plant repair verify warning_kinds);

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $registry = SchemaRegistry->new(compatibility => 'BACKWARD');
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
	is(verify($node, $name, $name), 'incomplete: 2 matching', "$name: verify() reads the strings, also with a placeholder");

	my @records = read_bytes($topic);
	like($records[0]{key}, qr/9007199254740993/, '... the key has the digits');
	like($records[0]{value}, qr/9007199254740993.*-9223372036854775808.*123456789/s, '... and so has the value');
	my (undef, $latest) = $registry->ask(GET => "subjects/$topic-value/versions/latest");
	like($latest->{schema}, qr/"name":"id","type":"string"|string id = |"id":\{[^{}]*"type":"string"/,
		'... whose schema has a string');

	plant($topic, $records[2], { key => $records[0]{key} });
	is(repair($node, $name, $name, delete_stale => 1), 'incomplete: 2 matching, 1 repaired, 1 deleted',
		'... and is repaired');
	query($node, "CALL kafka.drop_pipeline('$name', force => true)");
}

# Returns the columns of whose types the call warns.
sub alter
{
	my ($name, $options) = @_;
	my $messages;

	$node->psql('postgres', "SELECT kafka.alter_pipeline('$name', '$options')", stderr => \$messages,
		on_error_die => 1);
	return join ' ', $messages =~ /WARNING:  pipeline "$name" gets an incompatible type for column "(\w+)"/g;
}

#
# A running pipeline
#
query($node, <<'SQL');
CREATE TABLE t (id int PRIMARY KEY, n bigint);
CREATE TABLE small (id int PRIMARY KEY, day date);
INSERT INTO t VALUES (1, 1);
INSERT INTO small VALUES (1, '2000-01-01');
SQL
foreach my $format (qw(avro protobuf), is_check_all() ? 'json_schema' : ())
{
	my $name = "bigints_later_$format";

	create_pipeline($node, $name, tables => [qw(t small)], options => { format => $format });
	is(alter($name, '{"bigints": "string"}'), 'n', "$format: the call warns of a type that the registry refuses");
	query($node, 'UPDATE t SET n = n + 1');
	is_stopped($node, $name, 'failed', 'schema');
	alter($name, '{"bigints": null}');
	query($node, "CALL kafka.resume('$name')");
	is(verify($node, $name, 't'), 'equal: 1 matching', '... and goes on with the option set back');
	is(alter($name, '{"scalars": "debezium"}'), $format eq 'avro' ? '' : 'day', '... other options warn alike');
	query($node, "CALL kafka.drop_pipeline('$name', force => true)");
}

#
# Keys as strings have no quotes.
#
query($node, 'CREATE TABLE large (id bigint PRIMARY KEY); INSERT INTO large VALUES (1)');
create_pipeline($node, 'bigints_keys', tables => [qw(large small)], options => { key_format => 'string' });
is(alter('bigints_keys', '{"bigints": "string"}'), '', 'JSON has no registry that could refuse a type');
is(warning_kinds($node, 'large'), 'rows_missing', 'only the values change');
is(repair($node, 'bigints_keys', 'large'), 'equal: 1 matching, 1 repaired', '... so a repair needs no deletes');
is(warning_kinds($node, 'large'), '', '... to settle the warning');
query($node, 'ALTER TABLE small ALTER id TYPE bigint');
unlike(warning_kinds($node, 'small'), qr/key_changed/, 'an integer that becomes a bigint keeps its keys too');

$node->stop;
done_testing();
