# A pipeline of the container's file takes over from a connector, as doc/container.md says. A slot at the source stands
# for the connector.
use strict;
use warnings;

use Container;
use JSON::PP ();
use ManagedSource;
use PostgreSQL::Test::Utils qw(slurp_file);
use Takeover qw(list_offsets);
use Test::More;
use TransactionalKafka;

my $source = new_source('source');

query($source, <<'SQL');
CREATE TABLE orders (id serial PRIMARY KEY, card text DEFAULT '4111', email text DEFAULT 'a@example.com');
CREATE PUBLICATION dbz FOR ALL TABLES;
SELECT pg_create_logical_replication_slot('debezium', 'pgoutput');
INSERT INTO orders DEFAULT VALUES;
SQL
my $container = Container->new('relay', { URL => address_of($source), BROKERS => broker() });
my $relay     = $container->{node};
my $file      = <<'END';
name: heir
source:
  url: ${URL}
  password: {file: password}
  include: public\..*
kafka:
  bootstrap.servers: ${BROKERS}
pipelines:
  heir_orders:
    connector: shop.properties
    tables: {orders: {mask: {email: omit}}}
END
$container->write_file($file);
$container->write_file('not_to_be_shown', 'password');
$container->write_file(<<'END' =~ s/\n/\r\n/gr, 'shop.properties');
connector.class=io.debezium.connector.postgresql.PostgresConnector
plugin.name=pgoutput
database.dbname=postgres
database.password=not_to_be_shown
topic.prefix=inherited
publication.name=dbz
table.include.list=public.orders
column.exclude.list=public.orders.card
key.converter=org.apache.kafka.connect.json.JsonConverter
key.converter.schemas.enable=false
value.converter=org.apache.kafka.connect.json.JsonConverter
value.converter.schemas.enable=false
END

like($container->run_script([ 'plan', Container::list_stage_settings() ]), qr/^0: .*takes over from its connector/s,
	'the first plan names the takeover');
$container->start;
$container->health_becomes(qr/^0: healthy\n.*"heir_orders": running: waits for the connector's offset/s,
	'the pipeline waits');

# The connector sends a row and stops. Then the source gets another row.
sub stop_connector
{
	query($source, 'INSERT INTO orders DEFAULT VALUES');
	$container->write_file(JSON::PP::encode_json((grep { $_->{messageType} eq 'COMMIT' } list_offsets($source))[-1]),
		'offset.json');
	query($source, 'INSERT INTO orders DEFAULT VALUES');
	return;
}

stop_connector();
$container->write_file("$file    start_offset: {file: offset.json}\n");
like($container->run_script(['plan']), qr/^0: pipeline "heir_orders"\n  ~ it begins at the connector's offset\nPlan: /,
	'the plan has only the offset');
like($container->run_script(['apply']), qr/^0: .*sends what the source has committed after/s, 'the offset is taken');
catch_up($relay);
is_deeply([ map { value($_)->{after} } consume('inherited.public.orders') ], [ { id => 3 } ],
	'the pipeline goes on there, with the masks of the connector and of the file');
like($container->run_script(['plan']), qr/^0: Nothing would change/, 'the connector and its offset can stay');

my $properties = slurp_file("$container->{folder}/shop.properties");

$container->write_file($properties =~ s/orders\.card\K/,public.orders.note/r, 'shop.properties');
query($source, 'ALTER TABLE orders ADD note text');
catch_up($relay);
like($container->run_script(['apply']), qr/^0: /, 'a changed connector is applied');
is(query($relay, q(SELECT string_agg("column", ' ') FROM kafka.pipeline_columns WHERE sent_as = 'clear')),
	'id', '... and hides its new column');
my $hiding = slurp_file("$container->{folder}/shop.properties");
$container->write_file($hiding =~ s/topic.prefix=inherited/topic.prefix=other/r, 'shop.properties');
like($container->run_script(['apply']), qr/need your permission.*other\.public\.orders/s, 'its changes pass the guards');
$container->write_file($properties = $hiding, 'shop.properties');
like($container->run_script(['apply']), qr/^0: /, 'the former connector is taken again');

$container->write_file('not_to_be_shown_2', 'password');
wait_until { slurp_file($relay->data_dir . '/kafka-relay.pgpass') =~ /_2$/ } 'the new password';

# Two more pipelines wait when the volume is lost. The connector of the second one drops its slot when it stops.
my $offset = "    start_offset: {file: deployed.json}\n";

# The container tries its settings again and again, and would by itself take a new offset from a file that they name.
sub deploy_offset { return $container->write_file(slurp_file("$container->{folder}/offset.json"), 'deployed.json'); }

sub lose_waiting_pipeline
{
	my ($name, $stop) = @_;

	$container->write_file($properties =~ s/inherited/$name\nslot.name=$name/r, "$name.properties");
	deploy_offset();
	$file .= "$offset  $name:\n    connector: $name.properties\n    tables: {orders: {mask: {email: omit}}}\n";
	$container->write_file($file);

	# The container itself may apply the file first, so the output of "apply" may lack the notice.
	like($container->run_script(['apply']), qr/^0: /, "pipeline $name is created");
	$container->health_becomes(qr/"$name": running: waits for the connector's offset/, "pipeline $name waits");
	stop_connector();
	deploy_offset();
	query($source, $stop);
	$container->lose_volume;
	$container->write_file("$file$offset");
	$container->start;
	return;
}

query($source, "SELECT pg_create_logical_replication_slot('$_', 'pgoutput')") foreach qw(resumed dropped);
lose_waiting_pipeline('resumed', 'SELECT');
$container->health_becomes(qr/^1: .*is before pipeline "resumed" began/s,
	"a successor refuses the lost pipeline's offset");
my ($command) = $container->run_script(['apply']) =~ /running container instead: (.*)/;
stop_connector();
like($container->run_shell($command), qr/^0: .*sends what the source has committed after/s, 'the hint gives a new one');
like($container->run_script(['apply']), qr/^0: /, '... and the old one can stay in the file');
catch_up($relay);
is_deeply([ map { value($_)->{after} } consume('resumed.public.orders') ], [ { id => 7 } ], 'the pipeline goes on there');

lose_waiting_pipeline('dropped', q(SELECT pg_drop_replication_slot('dropped')));
$container->health_becomes(qr/^1: .*pipeline "dropped" can't begin at "start_offset"/s,
	"a successor refuses an offset without the connector's slot");
is(query($relay, q(SELECT string_agg(name, ' ' ORDER BY name) FROM kafka.pipeline)), 'heir_orders resumed',
	'... and continues only the pipelines that had taken over');
($command) = $container->run_script(['apply']) =~ /only a topic has: (.*)/;
$container->write_file("$file    start_offset: ''\n");
like($container->run_script(['apply']), qr/^0: /, 'without the offset the pipeline is created');
catch_up($relay);
like($container->run_shell("$command --yes"), qr/^0: /, "the hint's repair works");
is_deeply([ sort map { value($_)->{after}{id} } consume('dropped.public.orders') ], [ 1 .. 9 ],
	'the topic has all rows');
$container->write_file("$file$offset");
like($container->run_script(['plan']), qr/^3: .*can't begin at "start_offset"/s, 'a late offset is refused too');

$container->write_file("$file    start_offset: ''\n");
await_notes($source);
$container->lose_volume;
$container->start;
$container->log_shows(qr/agree with the file/, 'a successor continues all pipelines');
is(query($relay, q(SELECT name, coalesce(options ->> 'snapshot', 'initial') FROM kafka.pipeline ORDER BY 1)),
	"dropped|initial\nheir_orders|none\nresumed|none", 'each successor has snapshots only if its lost pipeline had them');

$container->kill_all;
unlike(slurp_file($_), qr/not_to_be_shown/, 'no password is in ' . s{.*/}{}r)
  foreach "$container->{folder}/outputs", $relay->logfile;
$source->stop;
done_testing();
