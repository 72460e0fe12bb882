# A container takes over from the real Debezium with the connector's publication and login, and so needs no step of the
# source's administrator. It then loses its volume.
use strict;
use warnings;

use ConnectWorker;
use Container;
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $worker    = ConnectWorker->new;
my $source    = new_source('source', "listen_addresses = '127.0.0.1'\n");
my $container = Container->new('relay', { SOURCE_PASSWORD => 'not_to_be_shown' });
my %connector = (
	name                          => 'pub',
	'topic.prefix'                => 'pub',
	'slot.name'                   => 'debezium',
	'publication.name'            => 'cdc',
	'publication.autocreate.mode' => 'disabled',
	'tombstones.on.delete'        => 'false',
	'column.exclude.list'         => 'public.orders.card',
	map { ("$_.converter" => 'org.apache.kafka.connect.json.JsonConverter', "$_.converter.schemas.enable" => 'false') }
	  qw(key value));

sub list_states
{
	catch_up($container->{node});
	return join ' ', map { join ':', $_->{op}, @{ $_->{after} }{ sort keys %{ $_->{after} } } }
	  map { value($_) } consume('pub.public.orders');
}

sub count_objects
{
	return query($source, 'SELECT ' . join ', ', map { "(SELECT count(*) FROM pg_$_)" }
		  qw(class proc namespace publication publication_rel event_trigger));
}

query($source, <<'SQL');
CREATE ROLE debezium LOGIN REPLICATION;
REVOKE CREATE, TEMPORARY ON DATABASE postgres FROM PUBLIC;
CREATE TABLE orders (id int PRIMARY KEY, card text DEFAULT '4111', state text);
CREATE TABLE private (id int PRIMARY KEY);
INSERT INTO orders (id, state) VALUES (1, 'new');
GRANT SELECT ON orders TO debezium;
CREATE PUBLICATION cdc FOR TABLE orders;
SQL
my $objects = count_objects();
create_topic('pub.public.orders', { partitions => 1 });
$worker->start($source, \%connector, broker => broker());
$worker->await_streaming;

my %login = (hostname => '127.0.0.1', port => $source->port, user => 'debezium', dbname => 'postgres');
$container->write_file(
	join('', "connector.class=io.debezium.connector.postgresql.PostgresConnector\nplugin.name=pgoutput\n",
		(map { "database.$_=$login{$_}\n" } keys %login), map { "$_=$connector{$_}\n" } keys %connector),
	'pub.properties');
my ($status, $file, $log) = $container->run_apart([ 'init', '--connector', "$container->{folder}/pub.properties",
	'--name', 'pub', '--brokers', broker(), Container::list_stage_settings() ]);
like($file, qr{url: postgresql://debezium@.*^  publication: cdc\n  include: 'public\\\.orders'$}ms,
	"init takes the connector's login, its publication and that publication's tables") or diag $log;
$container->write_file($file);
like($container->run_script([ 'plan', Container::list_stage_settings() ]), qr/^[02]: (?!.*ERROR).*takes over/s,
	'plan asks for no step of the administrator');
$container->start;
$container->health_becomes(qr/^0: healthy\n.*waits for the connector's offset/s, 'the pipeline waits');

query($source, q(UPDATE orders SET state = 'paid'));
$worker->catch_up;
$container->write_file($worker->stop, 'offset.json');
query($source, q(UPDATE orders SET state = 'packed'));
$container->write_file($file =~ s/# start_offset/start_offset/r);
like($container->run_script(['apply']), qr/^0: .*sends what the source has committed after/s, 'the offset is taken');

# The connector's last transaction may come again.
like(list_states(), qr/^r:1:new( u:1:paid){1,2} u:1:packed$/, "the pipeline goes on, without the connector's column");
query($source, q(SELECT pg_drop_replication_slot('debezium')));
await_notes($source);

$container->lose_volume;
query($source, q(UPDATE orders SET state = 'shipped'));
like($container->run_script([ 'plan', Container::list_stage_settings() ]), qr/^[02]: .*continues the lost pipeline/s,
	'a plan without the volume finds the notes');
$container->start;
$container->health_becomes(qr/^0: healthy\n(?!.*waits)/s, 'a container with an empty volume goes on');
like(list_states(), qr/ u:1:paid u:1:packed u:1:shipped$/, '... and sends each change once');
is(count_objects(), $objects, 'the source has no new object');

sub await_status
{
	my ($pattern) = @_;
	my $shown;

	wait_until { ($shown = $container->run_script(['status'])) =~ $pattern } sub { "$pattern in: $shown" };
	return $shown;
}

query($source, 'ALTER ROLE debezium NOREPLICATION');
unlike(await_status(qr/Grant the right/), qr/prepare/, 'status proposes no script for a missing right');
query($source, 'ALTER ROLE debezium REPLICATION; ALTER PUBLICATION cdc DROP TABLE orders');
unlike(await_status(qr/does not publish it/), qr/ done /, '... and shows no snapshot of an unpublished table as done');
query($source, 'ALTER PUBLICATION cdc ADD TABLE orders');

query($source, 'CREATE TABLE notes (body text); ALTER PUBLICATION cdc ADD TABLE notes');
like($container->run_script(['plan']), qr/updates and deletes of table public.notes fail at the source/,
	'plan names a table whose UPDATEs the publication makes fail');
like($container->run_script([qw(remove --yes)]), qr/^0: (?!.*DROP).*its publications stay/s, 'remove prints no script');
is(list_leftovers($source), '', '... and leaves nothing');

$container->kill_all;
$source->stop;
done_testing();
