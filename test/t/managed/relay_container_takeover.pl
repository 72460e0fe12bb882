# The image takes a connector's file: its pipeline waits, begins at the offset, and keeps the connector's options. A
# slot at the source stands for the connector.
use strict;
use warnings;

use Container;
use JSON::PP ();
use Kcat qw(kcat_write);
use ManagedSource;
use PostgreSQL::Test::Utils qw(append_to_file slurp_file);
use Takeover qw(list_offsets);
use Test::More;
use TransactionalKafka;

my $folder = PostgreSQL::Test::Utils::tempdir();
my $source = new_source('source');
my $topic  = 'crated.public.orders';

query($source, <<'SQL');
CREATE TABLE orders (id serial PRIMARY KEY, card text DEFAULT '4111', email text DEFAULT 'a@example.com',
	pin text DEFAULT '1234');
CREATE PUBLICATION dbz FOR ALL TABLES;
SELECT pg_create_logical_replication_slot('debezium', 'pgoutput');
INSERT INTO orders DEFAULT VALUES;
SQL
append_to_file("$folder/connector", <<'END');
connector.class=io.debezium.connector.postgresql.PostgresConnector
plugin.name=pgoutput
database.dbname=postgres
database.password=not_to_be_shown
topic.prefix=crated
publication.name=dbz
table.include.list=public.orders
column.exclude.list=public.orders.card
key.converter=org.apache.kafka.connect.json.JsonConverter
key.converter.schemas.enable=false
value.converter=org.apache.kafka.connect.json.JsonConverter
value.converter.schemas.enable=false
END
create_topic($topic, { partitions => 1 });
kcat_write(broker(), $topic, qq({"id":1}|{"op":"c","after":{"id":1}}\n), '-K|');
create_topic('crated.message', { partitions => 1 });
kcat_write(broker(), 'crated.message', qq({"op":"m"}\n));

my $masks = '"tables": {"orders": {"mask": {"email": "omit"}}}, '
  . '"column_rules": [{"pattern": ".*pin", "mask": "omit"}, {"pattern": ".*", "mask": "none"}]';
my %variables = (
	RELAY_SOURCE         => address_of($source),
	RELAY_BROKERS        => broker(),
	RELAY_INCLUDE        => 'public\..*',
	RELAY_CONNECTOR_FILE => "$folder/connector",
	RELAY_OPTIONS        => "{$masks}");
my $container = Container->new('relay', \%variables);
my $relay     = $container->{node};

sub list_rows { return [ map { value($_)->{after} } consume($topic) ]; }

$container->start;
$container->health_becomes(qr/^0: healthy\n.*pipeline "relay": running: waits for the connector's offset/s,
	'the pipeline waits');
like($container->read_log, qr/pipeline "relay" is translated.*isolation.level=read_committed/s, 'the log has the notes');
like($container->read_log, qr/WARNING: +messages in topic crated.message: .*has records/, '... and warns of messages');

query($source, 'INSERT INTO orders DEFAULT VALUES') foreach 2 .. 3;
my $offset = JSON::PP::encode_json((grep { $_->{messageType} eq 'COMMIT' } list_offsets($source))[-1]);
query($source, 'INSERT INTO orders DEFAULT VALUES');
like(
	$container->run_script(['apply'], RELAY_CONNECTOR_OFFSET => $offset,
		RELAY_OPTIONS => qq({"bare_key": true, $masks})),
	qr/^3: .*keys of topic $topic: 1 of 1 keys would have other bytes/s, 'other keys prevent the takeover');
like($container->run_script(['apply'], RELAY_CONNECTOR_OFFSET => $offset),
	qr/^0: .*sends what the source has committed after/s, 'the offset is taken');
catch_up($relay);
is_deeply(list_rows(), [ { id => 1 }, { id => 4 } ], 'the pipeline goes on there, with the masks of both variables');

query($source, q(SELECT pg_drop_replication_slot('debezium')));
like($container->run_script(['apply'], RELAY_CONNECTOR_OFFSET => $offset), qr/^0: /, 'the variables can stay');

# The stored options may leave out "snapshot" if it is "none".
my $read_options = q(SELECT '{"snapshot": "none"}' || options FROM kafka.pipelines);
my $options      = query($relay, $read_options);
$container->kill_all;
delete $variables{RELAY_CONNECTOR_FILE};
$container->start;
$container->health_becomes(qr/^0: healthy\n.*pipeline "relay": running$/s, '... or go');
is(query($relay, $read_options), $options, 'the pipeline keeps its options');
query($source, 'INSERT INTO orders DEFAULT VALUES');
catch_up($relay);
is_deeply(list_rows(), [ { id => 1 }, { id => 4 }, { id => 5 } ], '... and its masks');

$container->lose_volume;
query($source, 'DROP PUBLICATION dbz; INSERT INTO orders DEFAULT VALUES');
@variables{qw(RELAY_CONNECTOR_FILE RELAY_CONNECTOR_OFFSET)} = ("$folder/connector", $offset);
$container->start;
$container->health_becomes(qr/^0: healthy\n.*pipeline "relay": running$/s, "an empty volume needs no connector's slot");
catch_up($relay);
is_deeply(list_rows(), [ map { { id => $_ } } 1, 4, 5, 6 ], '... and continues the lost pipeline');
is(query($relay, $read_options), $options, '... with the same options');

$container->kill_all;
unlike(slurp_file($_), qr/not_to_be_shown/, 'no password is in ' . s{.*/}{}r)
  foreach "$container->{folder}/outputs", $relay->logfile;
$source->stop;
done_testing();
