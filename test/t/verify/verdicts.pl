# What follows from a result of kafka.verify(): which warnings it settles, and what the summary counts.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;
use Verify qw(verify repair verification warning_kinds);

my $node = new_node('main', "client_min_messages = error\n");
create_server($node);
query($node, <<'SQL');
CREATE TYPE mood AS ENUM ('good', 'unused');
CREATE TABLE t (id int PRIMARY KEY, secret text, mood mood); INSERT INTO t VALUES (1, 'a', 'good'), (2, 'b', 'good');
SQL
create_pipeline($node, 'verdicts', tables => ['t'],
	options => { topic_partitions => 1, tables => { t => { mask => { secret => 'omit' } } } });

#
# Warnings
#
query($node, q(TRUNCATE t; INSERT INTO t VALUES (1, 'a', 'good'); ALTER TABLE t ADD n int DEFAULT 7, ADD secret_2 text));
query($node, 'UPDATE t SET n = 8');
is(verify($node, 'verdicts', 't'), 'different: 1 matching, 1 stale', 'a table differs');
is(warning_kinds($node, 't'), 'column_added truncated unmasked_copy', '... and keeps its warnings');
query($node, 'INSERT INTO t VALUES (2)');
is(verify($node, 'verdicts', 't'), 'equal: 2 matching', 'the application makes it equal');
is(warning_kinds($node, 't'), 'unmasked_copy', '... which settles those about values and keys');
query($node, q(SELECT kafka.dismiss_warnings('verdicts')));

# The verifier has begun, and waits for its lock, when a warning commits that has an earlier time.
my $migration = $node->background_psql('postgres');
$migration->query_safe(q(BEGIN; LOCK t; ALTER TYPE mood RENAME VALUE 'unused' TO 'spare'));
my $call = background_sql($node, q(CALL kafka.verify('verdicts')));
wait_until { query($node, <<'SQL') } 'the verifier to wait for the lock';
SELECT count(*) FROM pg_locks WHERE NOT granted AND pid = (SELECT verifier_pid FROM kafka.stat_progress_verify)
SQL
$migration->query_safe('COMMIT');
$migration->quit;
$call->{run}->finish;
is(verification($node, 'verdicts', 't'), 'equal: 2 matching', 'a table is equal while a migration commits');
is(warning_kinds($node, 't'), 'label_renamed', '... whose warning stays');
verify($node, 'verdicts', 't');
is(warning_kinds($node, 't'), '', '... until the next verification');

$node->stop;
done_testing();
