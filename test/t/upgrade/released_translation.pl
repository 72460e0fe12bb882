# Version 1.7 gave a connector of Debezium 1 the defaults of 3.7. Its pipeline keeps them when today's image applies the
# same file, and in a successor, which translates the file again. A newer pipeline keeps the defaults of 1.9.
#
# "make updates" runs this with the image of 1.7. Otherwise debezium_version stands in for that image.
use strict;
use warnings;

use Container;
use JSON::PP ();
use List::Util qw(uniq);
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $has_release = grep { $_ eq '1.7' } split ' ', $ENV{TK_VERSIONS} // '';
my $source = new_source('source');

query($source, 'CREATE TABLE orders (id serial PRIMARY KEY); INSERT INTO orders DEFAULT VALUES');
my $container = Container->new('relay', { URL => address_of($source), BROKERS => broker() });
my $relay     = $container->{node};
my $file      = <<'END';
name: translated
source:
  url: ${URL}
  include: public\..*
kafka:
  bootstrap.servers: ${BROKERS}
pipelines:
  translated:
    connector: translated-early.properties
END
my $later = "  translated_later:\n    connector: translated-later.properties\n";

my $connector = <<'END';
connector.class=io.debezium.connector.postgresql.PostgresConnector
table.whitelist=public.orders
transforms=unwrap
transforms.unwrap.type=io.debezium.transforms.ExtractNewRecordState
END

sub write_connector
{
	my ($name, $lines) = @_;

	$container->write_file("${connector}database.server.name=$name\n$lines", "$name.properties");
	return;
}

# Only 1.7 translates these for a new pipeline.
my $refused = "database.whitelist=shop\ndatabase.column.exclude.list=public.orders.pin\n";

write_connector('translated-early', $has_release ? $refused : '');
write_connector('translated-later', '');

# Returns the options in which the defaults of the two versions differ.
sub read_defaults
{
	my ($name) = @_;

	return query($relay, "SELECT concat_ws(' ', options ->> 'deletes', options ->> 'schema_names', "
		  . "options ->> 'context_headers') FROM kafka.pipelines WHERE pipeline = '$name'");
}

my $list_choices = q(SELECT pipeline, options ->> 'auto_repair', options ->> 'compression'
	FROM kafka.pipelines ORDER BY 1);
my $choices      = "translated||\ntranslated_later|off|none";

sub start_and_write
{
	my ($event) = @_;

	$container->start;
	$container->health_becomes(qr/^0: healthy/, "$event: the container runs");
	query($relay, 'SELECT kafka.wait_for_snapshots(pipeline => pipeline) FROM kafka.pipelines');
	query($source, 'INSERT INTO orders DEFAULT VALUES');
	catch_up($relay);
	is(read_defaults('translated'), 'null true', "$event: the first pipeline has the defaults of 3.7");
	return;
}

sub list_key_schemas
{
	my ($topic) = @_;

	return [ uniq map { JSON::PP::decode_json($_->{key})->{schema}{name} } consume($topic) ];
}

$container->choose_release('1.7') if $has_release;
$container->write_file($has_release ? $file : "$file    debezium_version: 3.7\n");
start_and_write('at first');

$container->kill_all;
$container->choose_release(undef);
$container->write_file($file);
start_and_write('after the update');
like($container->run_script(['plan']),
	qr/^0: (?:(?:relay|pipeline) \S+\n|  = the default of an earlier release .*\n)*Nothing would change/,
	'the same file changes nothing');

$container->write_file("$file$later");
like($container->run_script(['apply']), qr/^0: .*The defaults are those of Debezium 1\.9/s, 'the log names the version');
is(read_defaults('translated_later'), 'drop avro', 'a new pipeline has the defaults of 1.9');
query($relay, q(SELECT kafka.wait_for_snapshots(pipeline => 'translated_later')));
query($source, 'INSERT INTO orders DEFAULT VALUES');
catch_up($relay);

# The first pipeline's note becomes one of 1.x, whose translation has left the repairs on and the codec to the file.
$container->lose_volume;
query($source, q(UPDATE kafka_relay_translated.message
	SET body = body #- '{note, old_defaults}' #- '{note, of_takeover}'
	WHERE body @> '{"note": {"is": "pipeline", "pipeline": "translated"}}'));
write_connector('translated-early', $refused);
start_and_write('in a successor');
is(query($relay, $list_choices), $choices, 'in a successor: each pipeline keeps its repairs and its codec');
is(read_defaults('translated_later'), 'drop avro', 'in a successor: the second pipeline has the defaults of 1.9');
is(scalar(() = consume('translated-early.public.orders')), 5, 'each row is sent once');
is_deeply(list_key_schemas('translated-early.public.orders'), ['translated-early.public.orders.Key'],
	'the keys of the first pipeline keep their schema');
is_deeply(list_key_schemas('translated-later.public.orders'), ['translated_later.public.orders.Key'],
	'the keys of the second pipeline keep their adjusted schema');

write_connector('translated-early', "# edited\n");
$container->write_file("$file    debezium_version: 3.7\n$later");
like($container->run_script(['apply']), qr/^0: /, 'an edited connector is translated again');
is(query($relay, $list_choices), $choices, 'that translation changes neither the repairs nor the codec');

$container->kill_all;
$source->stop;
done_testing();
