# A table that joins a pipeline sends each version of a row once, whatever the joining transaction and others write to it.
# Where that is impossible, nothing is lost and the pipeline counts a repetition.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

# The test lists the records of snapshots. A repair after new options would add rows at any moment.
use_options(auto_repair => 'off');

my $node = new_node('main');
create_server($node);

# The events of a topic, such as "c2 r1", sorted.
sub events
{
	my ($topic) = @_;
	return join ' ', sort map { $_->{op} . $_->{after}{id} } map { value($_) } consume($topic);
}

sub repetitions
{
	my ($pipeline) = @_;
	return query($node, "SELECT repetitions FROM kafka.stat_pipelines WHERE pipeline = '$pipeline'");
}

query($node, <<'SQL');
CREATE TABLE other (id int);
CREATE TABLE parts (id int PRIMARY KEY, v int, large text) PARTITION BY RANGE (id);
ALTER TABLE parts ALTER large SET STORAGE EXTERNAL;
CREATE TABLE logs (id int PRIMARY KEY, v int) PARTITION BY RANGE (id);
CREATE TABLE holes (id int PRIMARY KEY);
INSERT INTO holes SELECT generate_series(1, 500);
DELETE FROM holes WHERE id < 500;
CREATE TABLE late (id int PRIMARY KEY);
CREATE TABLE busy (id int PRIMARY KEY);
INSERT INTO late VALUES (1);
CREATE PUBLICATION theirs;
SQL
query($node, 'VACUUM holes');
create_pipeline($node, 'own', tables => [ 'parts', 'logs' ], options => { tables => { logs => { operations => ['insert'] } } });
create_pipeline($node, 'pub', publication => 'theirs');

# No snapshot waits for this transaction, and what it writes later comes once.
my $open = $node->background_psql('postgres', on_error_stop => 1);
$open->query_safe('BEGIN; INSERT INTO other VALUES (1)');

query($node, <<'SQL');
BEGIN;
CREATE TABLE fresh (id int PRIMARY KEY);
SELECT kafka.add_table('own', 'fresh');
INSERT INTO fresh VALUES (1);
CREATE TABLE seeded (id int PRIMARY KEY);
SAVEPOINT s;
INSERT INTO seeded VALUES (1);
RELEASE s;
INSERT INTO seeded VALUES (2);
SELECT kafka.add_table('own', 'seeded');
SELECT kafka.set_table('own', 'seeded', '{"topic": "own_seeded"}');
INSERT INTO seeded VALUES (3);
SELECT kafka.add_table('own', 'holes');
INSERT INTO holes VALUES (1);
COMMIT;
SQL
$open->query_safe('INSERT INTO holes VALUES (2)');
settle($node, 'own');
is(events('own.public.fresh'), 'c1', 'CREATE TABLE, add_table() and INSERT in one transaction');
is(events('own_seeded'), 'c3 r1 r2', 'rows before and after add_table()');
is(events('own.public.holes'), 'c1 r500', 'a row that fills a gap of an older table');

# This is how pg_partman makes partitions, and how it moves rows into them.
query($node, <<'SQL');
BEGIN;
CREATE TABLE parts1 (LIKE parts INCLUDING ALL);
ALTER TABLE parts ATTACH PARTITION parts1 FOR VALUES FROM (10) TO (20);
INSERT INTO parts VALUES (10);
CREATE TABLE parts2 (LIKE parts INCLUDING ALL);
INSERT INTO parts2 VALUES (20);
ALTER TABLE parts ATTACH PARTITION parts2 FOR VALUES FROM (20) TO (30);
INSERT INTO parts VALUES (21);
COMMIT;
INSERT INTO parts VALUES (11), (22);
SQL
settle($node, 'own');
is(events('own.public.parts'), 'c10 c11 c21 c22 r20', 'the first rows of attached partitions');

query($node, <<'SQL');
BEGIN;
CREATE TABLE migrated (id int PRIMARY KEY);
ALTER PUBLICATION theirs ADD TABLE migrated;
INSERT INTO migrated VALUES (1);
ALTER PUBLICATION theirs ADD TABLE late;
INSERT INTO late VALUES (3);
COMMIT;
INSERT INTO late VALUES (2);
SQL
settle($node, 'pub');
is(events('pub.public.migrated'), 'c1', 'CREATE TABLE, ALTER PUBLICATION and INSERT in one transaction');
is(events('pub.public.late'), 'c2 c3 r1', 'rows that are written right after ALTER PUBLICATION');
$open->query_safe('COMMIT');
all_sent($node, 'own');
is(events('own.public.holes'), 'c1 c2 r500', 'a transaction that is older than add_table()');

# The stream knows of a snapshot before the worker has read the request.
query($node, <<'SQL');
CREATE TABLE parts3 (LIKE parts INCLUDING ALL);
INSERT INTO parts3 VALUES (30, 1, repeat('x', 5000));
CREATE TABLE logs1 (LIKE logs INCLUDING ALL);
INSERT INTO logs1 VALUES (1, 1), (2, 1);
BEGIN;
ALTER TABLE parts ATTACH PARTITION parts3 FOR VALUES FROM (30) TO (40);
ALTER TABLE logs ATTACH PARTITION logs1 DEFAULT;
UPDATE parts SET v = 2 WHERE id = 30;
UPDATE logs SET v = 2 WHERE id = 1;
COMMIT;
SQL
settle($node, 'own');
is_deeply([ map { "$_->{op} " . length $_->{after}{large} } grep { $_->{after}{id} == 30 } map { value($_) } consume('own.public.parts') ],
	['u 5000'], 'a row that is updated right after ATTACH PARTITION has its TOASTed value');
is(events('own.public.logs'), 'r1 r2', '... and is sent even if updates are not');
query($node, <<'SQL');
BEGIN;
ALTER TABLE logs DETACH PARTITION logs1;
ALTER TABLE logs ATTACH PARTITION logs1 DEFAULT;
ROLLBACK;
UPDATE logs SET v = 3;
SQL
all_sent($node, 'own');
is(events('own.public.logs'), 'r1 r2', '... but not if ATTACH PARTITION is rolled back');

# The worker is held up, so that it reads all of this in one go.
query($node, <<'SQL');
CREATE TABLE parts4 (LIKE parts INCLUDING ALL);
INSERT INTO parts4 VALUES (40, 1, repeat('x', 5000));
SQL
set_failpoint($node, 'after-append:wait');
query($node, 'INSERT INTO parts VALUES (31)');
wait_until { logged($node, qr/fail-point "after-append" waits/) } 'the worker to wait';
query($node, <<'SQL');
VACUUM FULL kafka.copy_request;
ALTER TABLE parts ATTACH PARTITION parts4 FOR VALUES FROM (40) TO (50);
UPDATE parts SET v = 2 WHERE id = 40;
SQL
set_failpoint($node, '');
settle($node, 'own');
is(join(' ', map { length $_->{large} } grep { $_->{id} == 40 } values_of('after', consume('own.public.parts'))),
	5000, 'the stream also learns of a snapshot after VACUUM FULL of the requests');
is(repetitions('own') . repetitions('pub'), '00', 'no repetition is counted so far');

$open->query_safe('BEGIN; INSERT INTO busy VALUES (1)');
query($node, 'ALTER PUBLICATION theirs ADD TABLE busy');
$open->query_safe('INSERT INTO busy VALUES (2); COMMIT');
$open->quit;
settle($node, 'pub');
like(events('pub.public.busy'), qr/\br1 r2$/, 'ALTER PUBLICATION neither waits for a writer nor loses its rows');
is(repetitions('pub'), 1, '... and counts a repetition');
is(logged($node, qr/pipeline "pub" may send rows of table public.busy again: open transactions/), 1, '... with its reason');

query($node, q(SELECT kafka.resync('own', 'fresh')));
settle($node, 'own');
is(events('own.public.fresh'), 'c1 r1', 'resync() sends a row again');
is(query($node, q(SELECT repetitions_total FROM kafka.metrics WHERE pipeline = 'own')), 1, '... which the metric counts');

# What the new topic gets from the stream is left out of the snapshot that begins again.
query($node, <<'SQL');
CALL kafka.pause('own');
CREATE TABLE moved (id int PRIMARY KEY);
INSERT INTO moved VALUES (1);
SELECT kafka.add_table('own', 'moved');
INSERT INTO moved VALUES (2);
SELECT kafka.set_table('own', 'moved', '{"topic": "own_moved"}');
INSERT INTO moved VALUES (3);
CALL kafka.resume('own');
SQL
settle($node, 'own');
is(events('own_moved'), 'c2 c3 r1', 'a table that gets another topic before its snapshot');

# The worker has not run since set_table(), so only the session knows that the partition was published from its start.
query($node, <<'SQL');
CALL kafka.pause('own');
SELECT kafka.set_table('own', 'logs', '{"operations": ["insert", "update"]}');
CREATE TABLE logs2 PARTITION OF logs FOR VALUES FROM (100) TO (200);
INSERT INTO logs VALUES (100, 1);
CALL kafka.resume('own');
SQL
settle($node, 'own');
is(events('own.public.logs'), 'c100 r1 r2', 'a partition that is created while the pipeline is paused');

done_testing();
