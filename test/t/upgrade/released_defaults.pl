# Consumers notice nothing of an update from 1.8: the pipelines keep their codec, their placeholders and their repairs.
# "make updates" runs this file. pipelines/old_defaults.pl and released_translation.pl need no old binaries.
use strict;
use warnings;

use Container;
use KafkaLog ();
use ManagedSource;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;
use TransactionalKafka;

plan skip_all => 'it needs version 1.8' unless grep { $_ eq '1.8' } split ' ', $ENV{TK_VERSIONS} // '';

# librdkafka compresses a batch only if that makes it smaller.
my $table = q(CREATE TABLE notes (id serial PRIMARY KEY, n int, body text DEFAULT repeat('a', 1000)));

subtest 'a server' => sub {
	my $node = do { local $ENV{TK_STAGE} = "$ENV{TK_RELEASES}/1.8"; new_node('main') };

	create_server($node);
	query($node, <<"SQL");
$table;
INSERT INTO notes (body) SELECT string_agg(md5(i::text), '') FROM generate_series(1, 60000) i;
INSERT INTO notes (n) VALUES (0);
SQL
	create_pipeline($node, 'kept_old', tables => ['notes'],
		options => { snapshot => 'none', auto_repair => 'rows', topic_partitions => 1 });
	$node->append_conf('postgresql.conf', slurp_file("$ENV{TK_STAGE}.conf"));
	$node->restart;
	is($node->safe_psql('postgres', 'UPDATE notes SET n = 1 WHERE id = 1; SELECT kafka.wait_for()'),
		't', 'wait_for() waits for the update');
	settle($node, 'kept_old');
	is(query($node, 'SELECT count(*) FROM kafka.warnings'), 0, 'a value that is too large asks for no repair');

	create_pipeline($node, 'kept_new', tables => ['notes'], options => { snapshot => 'none', topic_partitions => 1 });
	query($node, 'INSERT INTO notes DEFAULT VALUES; SELECT kafka.wait_for()');
	is_deeply([ values_of('op', consume('kept_old.public.notes')) ], [qw(u c)], 'no old row is sent');
	is(KafkaLog::list_codecs(broker(), 'kept_old.public.notes'), 'none', 'the updated pipeline does not compress');
	is(KafkaLog::list_codecs(broker(), 'kept_new.public.notes'), 'lz4',  'a new pipeline of its server does');
	$node->stop;
};

subtest 'the successor of a container with a file' => sub {
	my $source    = new_source('source');
	my $container = Container->new('relay', { URL => address_of($source), BROKERS => broker() });
	my $relay     = $container->{node};
	my $choices   = q(SELECT pipeline, coalesce(options ->> 'auto_repair', 'all'), options ->> 'follow',
		options ->> 'compression' FROM kafka.pipelines ORDER BY 1);

	query($source, "$table; INSERT INTO notes DEFAULT VALUES");
	$container->write_file(<<'END', 'connector.properties');
connector.class=io.debezium.connector.postgresql.PostgresConnector
plugin.name=pgoutput
topic.prefix=kept_connector
END
	$container->write_file(<<'END');
name: kept
source:
  url: ${URL}
  include: public[.].*
kafka:
  bootstrap.servers: ${BROKERS}
pipelines:
  kept_connector: {connector: connector.properties, topic_partitions: 1}
  kept_nulls: {auto_repair: null, follow: null, topic_partitions: 1}
END
	$container->choose_release('1.8');
	$container->start;
	$container->log_shows(qr/agree with the file/, '1.8 applies the file');
	catch_up($relay);
	await_notes($source);
	$container->lose_volume;
	$container->choose_release();
	$container->start;
	$container->log_shows(qr/agree with the file/, 'the successor needs no permission');
	is(query($relay, $choices), "kept_connector|all||\nkept_nulls|off|table|", 'each pipeline keeps its choices');
	query($source, 'INSERT INTO notes DEFAULT VALUES');
	catch_up($relay);
	is(KafkaLog::list_codecs(broker(), "kept_$_.public.notes"), 'lz4', "kept_$_ keeps the codec of a file")
	  foreach qw(connector nulls);
	$container->kill_all;
	$source->stop;
};

done_testing();
