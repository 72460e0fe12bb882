# The container takes over from the real Debezium, by the connector as people keep it: a manifest of Strimzi, the
# properties of Debezium Server, and JSON within the relay's file. Config providers stand for the logins.
use strict;
use warnings;

use ConnectWorker;
use Container;
use KafkaLog;
use ManagedSource;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;
use TransactionalKafka;

my @forms     = qw(strimzi server inline);
my $worker    = ConnectWorker->new;
my $source    = new_source('source', "listen_addresses = '127.0.0.1'\n");
my $container = Container->new('relay', { URL => address_of($source), BROKERS => broker() });
my $file      = <<'END';
name: kept
source:
  url: ${URL}
  include: public\..*
kafka:
  bootstrap.servers: ${BROKERS}
pipelines:
  strimzi_orders:
    connector: kafka.yaml
  server:
    connector: application.properties
  inline:
    connector: {"name": "inline", "config": {
      "connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput",
      "database.user": "${env:DB_USER}", "database.password": "${file:/run/db.properties:password}",
      "topic.prefix": "kept_inline", "slot.name": "inline", "tombstones.on.delete": false,
      "schema.exclude.list": "kafka_relay_.*",
      "column.exclude.list": "public\\.orders\\.card", "column.truncate.to.2.chars": "public.orders.name",
      "key.converter": "org.apache.kafka.connect.json.JsonConverter", "key.converter.schemas.enable": false,
      "value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable": false}}
END
my $manifest = <<'END';
apiVersion: v1
kind: Secret
metadata: {name: db}
stringData: {password: not_to_be_shown}
---
apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaConnector
metadata: {name: strimzi-audit}
spec:
  class: io.debezium.connector.postgresql.PostgresConnector
  config: {topic.prefix: audit}
---
apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaConnector
metadata:
  name: strimzi-orders
  labels: {strimzi.io/cluster: workers}
spec:
  class: io.debezium.connector.postgresql.PostgresConnector
  tasksMax: 1
  autoRestart: {enabled: true}
  config:
    plugin.name: pgoutput
    database.hostname: ${configmaps:kafka/db:host}
    database.port: 5432
    database.dbname: ${env:DB_NAME}
    database.user: ${directory:/mnt/db:user}
    database.password: ${secrets:kafka/db:password}
    producer.override.sasl.jaas.config: >-
      org.apache.kafka.common.security.plain.PlainLoginModule required
      username="${env:USER}" password="not_to_be_shown";
    producer.override.compression.type: gzip
    topic.prefix: kept_strimzi
    slot.name: 'strimzi'
    tombstones.on.delete: no
    topic.creation.default.partitions: 3
    topic.creation.default.replication.factor: -1
    schema.exclude.list: kafka_relay_.*
    column.exclude.list: "public\\.orders\\.card"  # never to Kafka
    column.truncate.to.2.chars: public.orders.name
    key.converter: &json org.apache.kafka.connect.json.JsonConverter
    key.converter.schemas.enable: False
    value.converter: *json
    value.converter.schemas.enable: false
END
$container->write_file("# f\xc3\xbcr die Bestellungen\n" . <<'END', 'application.properties');
debezium.sink.type=kafka
debezium.sink.kafka.producer.bootstrap.servers=${KAFKA:kafka:9092}
debezium.sink.kafka.producer.key.serializer=org.apache.kafka.common.serialization.StringSerializer
debezium.sink.kafka.producer.value.serializer=org.apache.kafka.common.serialization.StringSerializer
debezium.sink.kafka.producer.compression.type=zstd
debezium.format.schemas.enable=false
debezium.source.connector.class=io.debezium.connector.postgresql.PostgresConnector
debezium.source.offset.storage.file.filename=data/offsets.dat
debezium.source.plugin.name=pgoutput
debezium.source.database.user=${DB_USER}
debezium.source.database.password=${DB_PASSWORD:not_to_be_shown}
debezium.source.topic.prefix=kept_server
debezium.source.slot.name=server
debezium.source.tombstones.on.delete=false
debezium.source.schema.exclude.list=kafka_relay_.*
debezium.source.column.exclude.list=public\\.orders\\.card
debezium.source.column.truncate.to.2.chars=public.orders.name
quarkus.log.console.json=false
END

# Runs a connector until it has sent what the statement changes, and returns its offset.
sub run_connector
{
	my ($form, $sql, @offset) = @_;
	my %properties = (
		name => $form, 'topic.prefix' => "kept_$form", 'slot.name' => $form, 'tombstones.on.delete' => 'false',
		'schema.exclude.list' => 'kafka_relay_.*',
		'column.exclude.list' => 'public\.orders\.card', 'column.truncate.to.2.chars' => 'public.orders.name',
		map { ("$_.converter" => 'org.apache.kafka.connect.json.JsonConverter', "$_.converter.schemas.enable" => 'false') }
		  qw(key value));

	$worker->start($source, \%properties, broker => broker(), @offset);
	$worker->await_streaming;
	query($source, $sql);
	$worker->catch_up;
	return $worker->stop;
}

sub read_changes
{
	my ($form) = @_;
	my %changes;

	foreach my $record (consume("kept_$form.public.orders"))
	{
		my $value = value($record);

		push @{ $changes{"$record->{partition} $record->{key}"} }, join ':', $value->{op},
		  map { $value->{after}{$_} } sort keys %{ $value->{after} // {} };
	}
	return \%changes;
}

query($source, <<'SQL');
CREATE TABLE orders (id int PRIMARY KEY, card text DEFAULT '4111', name text);
INSERT INTO orders (id, name) VALUES (1, 'aaa'), (2, 'bbb');
SQL
create_topic("kept_$_.public.orders", { partitions => 3 }) foreach @forms;
my %offsets = map { ($_ => run_connector($_, 'SELECT')) } @forms;

$container->write_file($file);
$container->write_file($manifest =~ s/strimzi-orders/orders/r, 'kafka.yaml');
like($container->run_script([ 'plan', Container::list_stage_settings() ]),
	qr/^3: .*"strimzi_orders" has several connectors.*strimzi-audit, orders/s, 'the first plan finds a wrong manifest');
$container->write_file($manifest, 'kafka.yaml');
$container->start;
$container->health_becomes(qr/^0: healthy\n(.*waits for the connector's offset){3}/s, 'the pipelines wait');

# Each connector stops at another change, so the pipelines must send what follows it.
foreach my $form (@forms)
{
	my $name = $form eq 'strimzi' ? 'strimzi_orders' : $form;

	$container->write_file(run_connector($form, "UPDATE orders SET name = '$form' WHERE id = 1",
		offset => $offsets{$form}), "$form.json");
	$file =~ s/^  $name:\n\K/    start_offset: {file: $form.json}\n/m;
}
query($source, q(DELETE FROM orders WHERE id = 2; UPDATE orders SET name = 'zzz'));
$container->write_file($file);
like($container->run_script(['apply']), qr/^0: (.*sends what the source has committed after){3}/s,
	'the offsets are taken');
catch_up($container->{node});
foreach my $form (@forms)
{
	my $changes = read_changes($form);
	my $own     = 'u:1:' . substr $form, 0, 2;

	# The connector's last transaction may come again. A key with two partitions would have two lines.
	is_deeply([ sort map { s/^\d+ //r . " @{ $changes->{$_} }" =~ s/ $own\K $own//r } keys %$changes ],
		[ '{"id":1} r:1:aa u:1:st u:1:se u:1:in u:1:zz', '{"id":2} r:2:bb d' ],
		"$form: the pipeline goes on with the connector's keys, partitions and hidden columns");
}

query($source, q(INSERT INTO orders (id, name) SELECT generate_series(3, 60), 'new'));
catch_up($container->{node});
is(join(' ', map { KafkaLog::list_codecs(broker(), "kept_$_.public.orders") =~ /(\w+)$/ } @forms),
	'gzip zstd none', 'each pipeline has the codec that its connector names');

$container->write_file("---\nbroken: [", 'kafka.yaml');
like($container->run_script(['plan']), qr/^[13]: .*the connector of pipeline "strimzi_orders"/s, 'a broken connector is refused');

$container->kill_all;
unlike(slurp_file($_), qr/not_to_be_shown/, 'no password is in ' . s{.*/}{}r)
  foreach "$container->{folder}/outputs", $container->{node}->logfile;
$source->stop;
done_testing();
