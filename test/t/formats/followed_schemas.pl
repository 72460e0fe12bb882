# Which version of a subject a table uses, after its schema has had to follow an older one.
use strict;
use warnings;

use PostgreSQL::Test::Utils qw(slurp_file);
use RecordBytes;
use SchemaRegistry;
use Test::More;
use TransactionalKafka;

my $registry = SchemaRegistry->new(compatibility => 'BACKWARD');
my $node = new_node('main', 'client_min_messages = error');
my %options = (format => 'avro', scalars => 'debezium', topic_partitions => 1);

create_server($node, options => { 'schema.registry.url' => $registry->url });
query($node, 'CREATE TABLE t (id int PRIMARY KEY, n int)');
create_pipeline($node, 'followed', tables => ['t'], options => \%options);

# Runs the statements in a new process, and returns the ids of the last record's schemas.
sub ids_after
{
	my ($sql) = @_;

	with_new_worker { start_anew($node, 'followed') } $node, 'followed';
	query($node, $sql);
	all_sent($node, 'followed');
	my $record = (read_bytes('followed.public.t'))[-1];
	return { map { $_ => scalar unpack 'xN', $record->{$_} } qw(key value) };
}

my $first = ids_after('INSERT INTO t VALUES (1, 1)');
my $narrow = ids_after('ALTER TABLE t RENAME id TO nr; UPDATE t SET n = 2');
isnt($narrow->{$_}, $first->{$_}, "the $_ follows its first schema") foreach qw(key value);

# Rows of an older shape also come when they are decoded again after a crash.
ids_after('ALTER TABLE t ALTER n TYPE bigint, ADD b int NOT NULL DEFAULT 0; UPDATE t SET n = 3');
is_deeply(ids_after('ALTER TABLE t ALTER n TYPE int, DROP b; UPDATE t SET n = 4'), $narrow,
	'an earlier shape finds its version, although it can not follow the latest one');

$registry->ask(PUT => 'config/followed.public.t-key', { compatibility => 'NONE' });
is(ids_after('UPDATE t SET n = 5')->{key}, $narrow->{key},
	'a key keeps its version when the registry would accept another one');

query($node, q(SELECT kafka.alter_pipeline('followed', '{"register_schemas": false}')));
is_deeply(ids_after('UPDATE t SET n = 6'), $narrow, 'a pipeline that registers nothing finds both');

my $size = -s $node->logfile;
query($node, 'ALTER TABLE t ALTER n TYPE bigint, ADD c boolean NOT NULL DEFAULT true; UPDATE t SET n = 7');
is_stopped($node, 'followed', 'failed', 'does not have the schema, and register_schemas is false');
my ($schema) = slurp_file($node->logfile, $size) =~
	/needs a schema under subject "followed.public.t-value"\n.*DETAIL:  (.*)/;
my ($status, $answer) = $registry->ask(POST => 'subjects/followed.public.t-value/versions', { schema => $schema });
is($status, 200, 'the log has a schema that the registry accepts');
query($node, q(CALL kafka.resume('followed')));
settle($node, 'followed');
is(ids_after('UPDATE t SET n = 8')->{value}, $answer->{id}, '… and the pipeline uses it');

$node->stop;
done_testing();
