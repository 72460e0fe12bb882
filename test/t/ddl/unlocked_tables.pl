# Calls and DDL describe tables and types without locking them, so a migration can commit amid such a description.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main');

create_server($node);
query($node, <<'SQL');
CREATE TYPE mood AS ENUM ('calm');
CREATE TYPE form AS (mood mood, extra int);
CREATE TABLE plain (id int PRIMARY KEY, mood mood, extra int DEFAULT 1);
CREATE TABLE nested (id int PRIMARY KEY, form form);
SQL

# The lock stops the call where it reads the labels of "mood", after it has opened the table and the composite type.
# Only a server with assertions overwrites a descriptor that is freed meanwhile.
foreach my $case ([ plain => 'ALTER TABLE plain DROP extra' ], [ nested => 'ALTER TYPE form DROP ATTRIBUTE extra' ])
{
	my ($table, $migration) = @$case;
	my $session = $node->background_psql('postgres');

	create_pipeline($node, "unlocked_$table", tables => [$table]);
	$session->query_safe("BEGIN; SET client_min_messages = error; $migration; LOCK pg_enum");
	my $call = background_sql($node, qq(SELECT kafka.alter_pipeline('unlocked_$table', '{"envelope": "plain"}')));
	wait_until {
		query($node, q(SELECT count(*) FROM pg_locks JOIN pg_stat_activity USING (pid)
			WHERE relation = 'pg_enum'::regclass AND NOT granted AND query ~ 'alter_pipeline'))
	} 'the call to read the labels';
	$session->query_safe('COMMIT');
	$session->quit;
	$call->{run}->finish;
	is($call->{errors}, '', "alter_pipeline() outlasts $migration");

	settle($node, "unlocked_$table");
	query($node, "INSERT INTO $table VALUES (1)");
	is_deeply([ values_of('id', consume_until("unlocked_$table.public.$table", 1)) ], [1], '... and its option holds');
}

# Runs a call during which a migration commits, and returns the kinds of the warnings. The lock stops the call after it
# has described the table by the old options.
sub warnings_beside
{
	my ($call, $locked, $migration) = @_;
	my $session = $node->background_psql('postgres');

	$session->query_safe("BEGIN; LOCK kafka.$locked IN SHARE MODE");
	my $caller = background_sql($node, "SELECT kafka.$call");
	wait_until { query($node, "SELECT count(*) FROM pg_locks WHERE relation = 'kafka.$locked'::regclass AND NOT granted
		AND pid IN (SELECT pid FROM pg_stat_activity WHERE backend_type = 'client backend')") } 'the call to wait';
	query($node, $migration);
	$session->query_safe('COMMIT');
	$session->quit;
	$caller->{run}->finish or die $caller->{errors};
	settle($node, 'unlocked_people');
	return query($node, q(SELECT string_agg(kind, ' ') FROM kafka.warnings WHERE pipeline = 'unlocked_people'));
}

query($node, 'CREATE TABLE people (id int PRIMARY KEY, visits bigint, a int); INSERT INTO people VALUES (1, 1)');
create_pipeline($node, 'unlocked_people', tables => ['people']);
is(warnings_beside(q(alter_pipeline('unlocked_people', '{"exclude": "public.other"}')), 'pipeline',
		'ALTER TABLE people DROP a, ADD b int'),
	'', 'alter_pipeline() takes no migration that commits during the call for its own effect');
is(warnings_beside(q(set_table('unlocked_people', 'people', '{"ignore_warnings": ["truncated"]}')), 'pipeline_table',
		'ALTER TABLE people ADD c int'),
	'', 'set_table() takes no migration that commits during the call for its own effect');
is(warnings_beside(q(alter_pipeline('unlocked_people', '{"bigints": "string"}')), 'pipeline',
		'ALTER TABLE people ADD d int'),
	'rows_missing', 'an option that changes the records has its warning beside a migration');

# The call has listed the tables that get other operations, and waits for the lock of one of them.
query($node, 'CREATE TABLE stays (id int PRIMARY KEY); CREATE TABLE goes (id int PRIMARY KEY)');
create_pipeline($node, 'unlocked_drop', tables => [qw(stays goes)]);
my $drop = $node->background_psql('postgres');
$drop->query_safe('BEGIN; LOCK goes IN ROW EXCLUSIVE MODE');
my $call = background_sql($node, q(SELECT kafka.alter_pipeline('unlocked_drop', '{"operations": "insert"}')));
wait_until {
	query($node, q(SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query ~ '^SELECT kafka.alter'))
} 'the call to wait for the table';
$drop->query_safe('SET client_min_messages = error; DROP TABLE goes; COMMIT');
$drop->quit;
$call->{run}->finish;
unlike($call->{errors}, qr/ERROR/, 'alter_pipeline() outlasts the DROP of one of its tables');
settle($node, 'unlocked_drop');
query($node, 'INSERT INTO stays VALUES (1); DELETE FROM stays; INSERT INTO stays VALUES (2)');
is_deeply([ values_of('after.id', consume_until('unlocked_drop.public.stays', 2)) ], [ 1, 2 ], '... and its option holds');

done_testing();
