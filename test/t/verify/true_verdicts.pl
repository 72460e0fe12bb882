# What follows from a result of kafka.verify(): which warnings it settles, and what the summary counts.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;
use Verify qw(verify repair summary verification warning_kinds);

# The test makes its repairs by hand.
use_options(auto_repair => 'off');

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
query($node, q(TRUNCATE t; INSERT INTO t VALUES (1, 'a', 'good')));
query($node, q(ALTER TABLE t ADD n int DEFAULT 7, ADD secret_text text));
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

#
# Rows that a SELECT returns, and that are not sent
#
query($node, <<'SQL');
CREATE TABLE parent (id int PRIMARY KEY); CREATE TABLE child (PRIMARY KEY (id)) INHERITS (parent);
SELECT kafka.add_table('verdicts', 'parent', '{"children": false}');
INSERT INTO parent VALUES (1);
SQL
is(verify($node, 'verdicts', 'parent'), 'equal: 1 matching', 'an empty child hides nothing');
query($node, 'INSERT INTO child VALUES (2)');
is(verify($node, 'verdicts', 'parent'), 'incomplete: 1 matching', 'a parent without its child is not equal');
like(summary($node, q(CALL kafka.verify('verdicts'))),
	qr/WARNING: .* 1 of 2 .*\nDETAIL:  public.parent: incomplete; the rows of its child public.child are not sent/,
	'... which the summary says');
query($node, q(SELECT kafka.set_table('verdicts', 'parent', '{"children": true}')));
is(verify($node, 'verdicts', 'parent'), 'equal: 2 matching', 'with the option children it is');
query($node, 'CREATE UNLOGGED TABLE fleeting () INHERITS (child); INSERT INTO fleeting VALUES (3)');
is(verify($node, 'verdicts', 'parent'), 'incomplete: 2 matching', '... unless the WAL lacks the rows of a child');
query($node, q(DROP TABLE fleeting; SELECT kafka.set_table('verdicts', 'parent', '{"children": false}')));
is(repair($node, 'verdicts', 'parent', delete_stale => 1), 'incomplete: 1 matching, 1 deleted',
	'what is sent can be repaired all the same');
is(warning_kinds($node, 'parent'), 'children_not_sent', '... and only the lasting warning stays');
query($node, q(SELECT kafka.add_table('verdicts', 'child')));
is(verify($node, 'verdicts', 'parent'), 'equal: 1 matching', 'a child may have a topic of its own');

#
# Tables that match the option include, and are not sent
#
query($node, <<'SQL');
CREATE SCHEMA app; CREATE TABLE app.keyed (id int PRIMARY KEY); CREATE TABLE app.keyless (v text);
SELECT kafka.alter_pipeline('verdicts', '{"include": "app[.].*"}');
SQL
like(summary($node, q(CALL kafka.verify('verdicts'))),
	qr/WARNING: .* 4 of 5 .*\nDETAIL:  app.keyless: could not be compared .*should be sent, but is not/,
	'the summary counts a table that has not joined');
like(summary($node, q(CALL kafka.verify('verdicts', 'app.keyed'))), qr/NOTICE: .* 1 of 1 tables/,
	'... but not in a call for another table');

$node->stop;
done_testing();
