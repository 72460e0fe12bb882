# What later versions have changed for the users of 1.1 and 1.2, and the help that doc/installing.md gives them.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use Test::More;
use TransactionalKafka;

my $node = new_node('main');
my $dump = PostgreSQL::Test::Utils::tempdir() . '/old.dump';
my $create = q(CREATE EXTENSION transactional_kafka VERSION '1.1');
my $update = 'ALTER EXTENSION transactional_kafka UPDATE';

# The keys of "parted" were null, because only its partition has a primary key. Nothing asks the registry.
query($node, $create);
create_server($node, options => { 'schema.registry.url' => 'http://' . broker() });
query($node, <<'SQL');
CREATE TABLE keyed (id int PRIMARY KEY);
CREATE TABLE parted (id int NOT NULL) PARTITION BY RANGE (id);
CREATE TABLE parted_all PARTITION OF parted (PRIMARY KEY (id)) DEFAULT;
CALL kafka.create_pipeline('old_avro', 'kafka', tables => '{keyed, parted}',
	options => '{"format": "avro", "register_schemas": false}');
CALL kafka.pause('old_avro');
CREATE TABLE history AS SELECT s AS statistics FROM kafka.stat_pipelines s;
SQL
system_or_bail('pg_dump', '-Fc', '-f', $dump, '-d', $node->connstr('postgres'));

my (undef, undef, $messages) = $node->psql('postgres', $update, on_error_die => 1);
is_deeply([ $messages =~ /WARNING:  pipeline "old_avro" stops at table (\S+)/g ],
	['public.parted'], 'the update names the table that needs a schema for its keys');

query($node, 'CREATE DATABASE restored');
query($node, $create, database => 'restored');
(undef, $messages) = run_command([ 'pg_restore', '-d', $node->connstr('restored'), $dump ]);
is_deeply([ $messages =~ /ERROR:  (.*)/g ], ['schema "kafka" already exists'],
	'a column with the row type of a view loads into version 1.1');
is(query($node, "$update; SELECT (statistics).pipeline FROM history", database => 'restored'),
	'old_avro', '... and survives the update');

# Version 1.3 has added columns to two views.
my $create_1_2 = q(CREATE EXTENSION transactional_kafka VERSION '1.2');
query($node, "CREATE DATABASE $_") foreach qw(later later_restored);
query($node, $create_1_2, database => $_) foreach qw(later later_restored);
query($node, <<'SQL', database => 'later');
CREATE TABLE history AS SELECT jsonb_populate_record(NULL::kafka.warnings, '{"kind": "truncated"}') AS warning,
	jsonb_populate_record(NULL::kafka.verifications, '{"result": "equal"}') AS verification
SQL
system_or_bail('pg_dump', '-Fc', '-f', $dump, '-d', $node->connstr('later'));
(undef, $messages) = run_command([ 'pg_restore', '-d', $node->connstr('later_restored'), $dump ]);
is_deeply([ $messages =~ /ERROR:  (.*)/g ], ['schema "kafka" already exists'], 'the same for a dump of version 1.2');
is(query($node, "$update; SELECT (warning).kind, (verification).result FROM history", database => 'later_restored'),
	'truncated|equal', '... whose values survive the update');

done_testing();
