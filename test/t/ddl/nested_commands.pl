# The extension's work on DDL and its own functions meet subtransactions of other programs, and locks of other sessions.
use strict;
use warnings;

use Swaps qw(kinds_of tables_of);
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main', 'deadlock_timeout = 100ms');

create_server($node);
query($node, <<'SQL');
CREATE TABLE emptied (id int PRIMARY KEY);
CREATE TABLE dropped (id int PRIMARY KEY);
CREATE TABLE late (id int PRIMARY KEY);
CREATE TABLE people (id int PRIMARY KEY, email text) PARTITION BY RANGE (id);
CREATE TABLE people_1 PARTITION OF people DEFAULT;
CREATE TABLE visitors (id int PRIMARY KEY, email text);
INSERT INTO emptied VALUES (1);
INSERT INTO dropped VALUES (1);
SQL
create_pipeline(
	$node, 'nested',
	tables  => [qw(emptied dropped people visitors)],
	options => { include => 'public\.new.*', tables => { visitors => { mask => { email => 'omit' } } } });
	settle($node, 'nested');
query($node, <<'SQL');
SELECT kafka.remove_table('nested', 'visitors');
ALTER TABLE people DETACH PARTITION people_1;
ALTER TABLE people ATTACH PARTITION visitors DEFAULT;
SQL
settle($node, 'nested');

#
# A trigger runs commands of its own in a block that is rolled back.
#
my $attempt = q(BEGIN SET LOCAL work_mem = '1MB'; DROP FUNCTION IF EXISTS absent; RAISE 'no'; )
  . 'EXCEPTION WHEN raise_exception THEN NULL; END;';
query($node, <<"SQL");
CREATE FUNCTION attempt_at_ddl() RETURNS event_trigger LANGUAGE plpgsql AS \$\$ BEGIN $attempt END \$\$;
CREATE FUNCTION attempt_at_truncate() RETURNS trigger LANGUAGE plpgsql AS \$\$ BEGIN $attempt RETURN NULL; END \$\$;
CREATE TRIGGER attempt AFTER TRUNCATE ON emptied EXECUTE FUNCTION attempt_at_truncate();
CREATE EVENT TRIGGER attempt ON ddl_command_end WHEN TAG IN ('CREATE TABLE', 'DROP TABLE') EXECUTE FUNCTION attempt_at_ddl();
SQL
query($node, 'TRUNCATE emptied');
is(kinds_of($node, 'nested', 'emptied'), 'truncated', 'the warning about a TRUNCATE outlasts the block of a trigger');
query($node, 'DROP TABLE dropped');
is(kinds_of($node, 'nested'), 'table_gone', '... and so does that about a DROP');
query($node, 'CREATE TABLE new_table (id int PRIMARY KEY)');
is(tables_of($node, 'nested'), 'emptied new_table people', 'a new table joins by its pattern all the same');
query($node, 'DROP TABLE visitors');
is(query($node, q(SELECT options -> 'mask' FROM kafka.pipeline_table WHERE "table" = 'people'::regclass)),
	'{"email": "omit"}', 'a dropped partition leaves its mask to its parent all the same');
query($node, 'DROP EVENT TRIGGER attempt');

query($node, <<'SQL');
SELECT kafka.dismiss_warnings('nested');
INSERT INTO new_table VALUES (1);
DO $$ BEGIN TRUNCATE new_table; RAISE 'no'; EXCEPTION WHEN raise_exception THEN NULL; END $$;
SQL
is(kinds_of($node, 'nested', 'new_table'), '', 'a TRUNCATE that is rolled back leaves no warning');

#
# A function fails while it waits for the pipeline, and its caller catches the error.
#
my $holder = $node->background_psql('postgres');

$holder->query_safe(q(BEGIN; SELECT kafka.alter_pipeline('nested', '{}')));
foreach my $call (q(alter_pipeline('nested', '{}')), q(add_table('nested', 'late')))
{
	query($node, <<"SQL");
SET lock_timeout = '10ms';
DO \$\$ BEGIN PERFORM kafka.$call; EXCEPTION WHEN lock_not_available THEN INSERT INTO emptied VALUES (2); END \$\$;
SQL
	is(query($node, 'WITH gone AS (DELETE FROM emptied RETURNING id) TABLE gone'),
		2, "the handler's work is committed after a lock timeout in $call");
}
$holder->query_safe('ROLLBACK');

#
# A migration meets a change of the patterns that wants its table.
#
$holder->query_safe(q(BEGIN; SELECT kafka.alter_pipeline('nested', '{"follow": "name"}')));
query($node, 'ALTER TABLE late ADD note text');
$holder->query(q(SELECT kafka.alter_pipeline('nested', '{"include": "public.(new.*|late)"}'); COMMIT));
unlike($holder->{stderr}, qr/ERROR/, 'ALTER TABLE and new patterns do not wait for each other');
is(tables_of($node, 'nested'), 'emptied late new_table people', '... and the table has joined');
$holder->quit;

#
# Partitions are dropped while another session lists them.
#
my $days = by_tier(60, 150);
query($node, 'CREATE TABLE new_days (id int PRIMARY KEY) PARTITION BY LIST (id);' . join '',
	map { "CREATE TABLE day_$_ PARTITION OF new_days FOR VALUES IN ($_);" } 1 .. $days);
my $drops = background_sql($node,
	"DO \$\$ BEGIN FOR i IN REVERSE $days .. 1 LOOP EXECUTE 'DROP TABLE day_' || i; COMMIT; END LOOP; END \$\$");
my $errors = '';

while (query($node, q(SELECT to_regclass('day_1') IS NOT NULL)) eq 't' && $drops->{run}->pumpable)
{
	$drops->{run}->pump_nb;

	# The call may time out, but must not fail.
	$errors .= $@ unless defined eval { query($node, q(SELECT kafka.wait_for_snapshots('nested', timeout => '1ms'))) };
}
$drops->{run}->finish;
is($errors . $drops->{errors}, '', 'a partition that is dropped meanwhile makes no other call fail');

done_testing();
