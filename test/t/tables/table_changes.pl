# A worker reads the catalogs only when a command may have changed its tables, and then it always does.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $node = new_node('main');

create_server($node);
query($node, <<'SQL');
CREATE TABLE beats (id serial PRIMARY KEY);
CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE added (id int PRIMARY KEY);
CREATE TABLE attached (id int PRIMARY KEY);
CREATE TABLE prepared (id int PRIMARY KEY);
CREATE TABLE held_up (id int PRIMARY KEY);
CREATE MATERIALIZED VIEW counted AS SELECT count(*) FROM beats;
CREATE PUBLICATION chosen FOR TABLE beats, parted;
INSERT INTO added VALUES (1);
INSERT INTO attached VALUES (1);
INSERT INTO prepared VALUES (1);
INSERT INTO held_up VALUES (1);
SQL
create_pipeline($node, 'changes', publication => 'chosen', options => { topic_partitions => 1 });
query($node, <<'SQL');
SELECT format('ALTER EVENT TRIGGER %I DISABLE', evtname) FROM pg_event_trigger \gexec
SQL

# Every look reads kafka.snapshot. Returns whether the worker sends rows for longer than it waits between two looks while
# that table is locked. The command runs in the meantime.
sub streams_without_looking
{
	my ($command) = @_;
	my $lock = $node->background_psql('postgres', on_error_stop => 1);
	my $waits = q(SELECT count(*) FROM pg_locks WHERE relation = 'kafka.snapshot'::regclass AND NOT granted);
	my $looks;

	$lock->query_safe('BEGIN; LOCK kafka.snapshot');
	query($node, $command);
	my $until = query($node, q(SELECT now() + '2.5s'));
	wait_until
	{
		query($node, 'INSERT INTO beats DEFAULT VALUES');
		$looks = query($node, $waits);
		$looks || query($node, "SELECT now() > '$until' AND kafka.wait_for(timeout => '1s')") eq 't';
	}
	'the worker to send rows or to look';
	$lock->query_safe('ROLLBACK');
	$lock->quit;
	return !$looks;
}

# The last look for an earlier change may still be due, so a few attempts are allowed.
sub settles
{
	my ($command) = @_;

	foreach (1 .. 5)
	{
		return 1 if streams_without_looking($command);
	}
	return 0;
}

sub is_copied
{
	my ($table, $name) = @_;

	is_deeply([ values_of('op', consume_until("changes.public.$table", 1)) ], ['r'], $name);
	return;
}

ok(settles(<<'SQL'), 'rows, temporary tables, VACUUM and a refreshed view cause no look');
CREATE TEMP TABLE scratch (id int PRIMARY KEY);
ALTER TABLE scratch ADD note text;
DROP TABLE scratch;
VACUUM ANALYZE beats;
REFRESH MATERIALIZED VIEW counted;
SQL

query($node, 'ALTER PUBLICATION chosen ADD TABLE added');
is_copied('added', 'without event triggers a table joins by ALTER PUBLICATION');

# ALTER PUBLICATION reads kafka.snapshot, so that couldn't be locked while it is prepared.
query($node, q(BEGIN; ALTER TABLE parted ATTACH PARTITION attached DEFAULT; PREPARE TRANSACTION 'later'));
ok(settles('SELECT'), 'the worker comes to rest while a change is only prepared');
query($node, q(COMMIT PREPARED 'later'));
is_copied('attached', '... and finds the attached partition after COMMIT PREPARED');

query($node, q(BEGIN; ALTER PUBLICATION chosen ADD TABLE prepared; PREPARE TRANSACTION 'later'));
query($node, q(COMMIT PREPARED 'later'));
is_copied('prepared', 'a table joins by a prepared ALTER PUBLICATION');
ok(settles('SELECT'), 'then the worker comes to rest');
query($node, 'DROP TABLE attached');
wait_until { query($node, 'SELECT count(*) FROM kafka.snapshot') < 4 } 'the dropped table to be forgotten';
is(query($node, 'SELECT count(*) FROM kafka.snapshot'), 3, 'a dropped table is forgotten');

# The snapshot of a table that joins waits for all open transactions.
my $open = $node->background_psql('postgres', on_error_stop => 1);
$open->query_safe('BEGIN; SELECT pg_current_xact_id()');
query($node, 'ALTER PUBLICATION chosen ADD TABLE held_up');
wait_until { query($node, 'SELECT count(*) FROM kafka.snapshot') == 4 } 'the table to be found';
ok(settles('SELECT'), 'a snapshot that waits for an open transaction causes no look');
$open->query_safe('ROLLBACK');
$open->quit;
is_copied('held_up', '... and begins when that has ended');

done_testing();
