# A command that changes rows without events gets a WARNING, and kafka.warnings shows it until it is settled or dismissed.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main');

create_server($node);
query($node, <<'SQL');
CREATE TYPE mood AS ENUM ('good', 'bad');
CREATE TYPE diary AS (moods mood[]);
CREATE TABLE plain (id int PRIMARY KEY, n int, d diary);
CREATE TABLE empty (id int PRIMARY KEY, n int);
CREATE TABLE log (id int PRIMARY KEY, n int);
CREATE TABLE parted (id int PRIMARY KEY, n int) PARTITION BY LIST (id);
SELECT format('CREATE TABLE part%s PARTITION OF parted FOR VALUES IN (%1$s)', i) FROM generate_series(1, 9) i \gexec
CREATE TABLE unsent AS SELECT 1 AS id;
INSERT INTO plain VALUES (1, 1);
INSERT INTO log VALUES (1, 1);
INSERT INTO parted SELECT generate_series(1, 8);
INSERT INTO empty VALUES (1);
DELETE FROM empty;
CREATE ROLE stranger;
SQL
create_pipeline(
	$node, 'warned',
	tables => [qw(plain empty log parted)],
	options => { topic_partitions => 1, tables => { log => { operations => 'insert' } } });
settle($node, 'warned');

sub shown
{
	return query($node, q(SELECT string_agg("table" || ' ' || kind, ', ' ORDER BY "table"::text, kind) FROM kafka.warnings));
}

sub metric_becomes
{
	my ($count) = @_;

	return ok((wait_until { query($node, 'SELECT warnings FROM kafka.metrics') == $count } 'the metric'), "the metric is $count");
}

# Checks the WARNINGs of some SQL, and the view after it.
sub warns
{
	my ($sql, $count, $expected) = @_;
	my ($failed, undef, $errors) = $node->psql('postgres', $sql);

	is($failed, 0, "$sql succeeds") or diag($errors);
	is(scalar(() = $errors =~ /WARNING:  pipeline "warned": /g), $count, "it gives $count WARNINGs") or diag($errors);
	return is(shown(), $expected, "the view has '$expected'");
}

sub dismiss
{
	return query($node, q(SELECT kafka.dismiss_warnings('warned')));
}

sub resync
{
	query($node, "SELECT kafka.resync('warned', '$_[0]')");
	return settle($node, 'warned');
}

# Nothing is lost.
warns('TRUNCATE empty, unsent, part9', 0, '');
warns('ALTER TABLE empty ADD a int DEFAULT 1, ALTER n TYPE bigint', 0, '');
warns('ALTER TABLE log ALTER n TYPE bigint; TRUNCATE log', 0, '');
warns('ALTER TABLE plain ADD a int; VACUUM FULL plain; DROP TABLE part9', 0, '');
warns('CREATE DOMAIN amount AS int CHECK (VALUE > 0); ALTER TABLE plain ADD checked amount', 0, '');
warns('BEGIN; TRUNCATE plain; ROLLBACK', 0, '');
warns('DO $$BEGIN TRUNCATE plain, no_such_table; EXCEPTION WHEN undefined_table THEN CREATE TABLE other (); END$$', 0, '');

# A snapshot brings new values.
warns('ALTER TABLE plain ADD b int DEFAULT 7', 1, 'plain column_added');
is(query($node, 'SELECT hint FROM kafka.warnings'),
	q(CALL kafka.repair('warned', 'public.plain') sends the rows that differ.),
	'the hint says what to do');
is(query($node, 'SET ROLE stranger; SELECT count(*) FROM kafka.warnings'), 0, 'other roles see nothing');
fails_with($node, q(SET ROLE stranger; SELECT kafka.dismiss_warnings('warned')), qr/must be owner/,
	'other roles dismiss nothing');
metric_becomes(1);
warns(q(ALTER TYPE mood RENAME VALUE 'bad' TO 'poor'), 1, 'plain column_added, plain label_renamed');
warns(q(BEGIN; SELECT kafka.resync('warned', 'plain'); SELECT kafka.cancel_snapshot('warned'); COMMIT),
	1, 'plain column_added, plain label_renamed, plain rows_missing');
resync('plain');
is(shown(), '', 'a resync settles them');
is((values_of('after.b', consume('warned.public.plain')))[-1], 7, 'and the topic has the value');
metric_becomes(0);

warns(q(BEGIN; ALTER TABLE plain ADD counted serial; PREPARE TRANSACTION 'counted'), 1, '');
warns(q(COMMIT PREPARED 'counted'), 0, 'plain column_added');
metric_becomes(1);
dismiss();
warns('ALTER TABLE parted ALTER n TYPE bigint', 0, '');
warns('ALTER TABLE parted ALTER n TYPE bigint USING n + 1', 1, 'parted rewritten');
resync('part1');
is(shown(), 'parted rewritten', 'one partition is not enough');
resync('parted');
is(shown(), '', 'all of them are');

# No snapshot removes keys.
warns('TRUNCATE plain', 1, 'plain truncated');
my $since = query($node, 'SELECT since FROM kafka.warnings');
warns('INSERT INTO plain VALUES (2); BEGIN ISOLATION LEVEL SERIALIZABLE; TRUNCATE plain; COMMIT', 1, 'plain truncated');
is(query($node, 'SELECT count(*), min(since) FROM kafka.warning'), "1|$since", 'a repetition stores no further row');
resync('plain');
is(shown(), 'plain truncated', 'a resync leaves the old keys, and so the warning');
query($node, q(CALL kafka.pause('warned')));
warns('INSERT INTO plain VALUES (4); TRUNCATE plain', 1, 'plain truncated');
warns(q(SELECT kafka.set_table('warned', 'plain', '{"topic": "warned.plain.1"}')), 0, 'plain truncated');
query($node, q(CALL kafka.resume('warned')));
all_sent($node, 'warned');
is_deeply([ values_of('after.id', consume('warned.plain.1')) ], [4], 'a new topic gets what was not sent before');
warns('ALTER TABLE plain ADD later int', 0, 'plain truncated');
warns(q(SELECT kafka.set_table('warned', 'plain', '{"topic": "warned.plain.2", "operations": "insert,update,delete,truncate"}')),
	0, '');
warns('INSERT INTO plain VALUES (3); TRUNCATE plain', 0, '');

query($node, q(SELECT kafka.set_table('warned', 'parted', '{"operations": "insert,update,delete,truncate"}')));
warns('TRUNCATE part1, part2', 1, 'parted truncated');
is(dismiss(), 1, 'a user dismisses it');
foreach my $sql ('DROP TABLE part3', 'ALTER TABLE parted DETACH PARTITION part4',
	'ALTER TABLE parted DETACH PARTITION part5 CONCURRENTLY')
{
	warns($sql, 1, 'parted partition_removed');
	dismiss();
}

# A paused pipeline has its metric too.
query($node, q(CALL kafka.pause('warned')));
warns('ALTER TABLE part6 SET UNLOGGED', 2, 'parted partition_not_sent, parted unlogged');
metric_becomes(2);
query($node, q(CALL kafka.resume('warned')));
like(query($node, q(SELECT c::text FROM kafka.check('kafka', 'planned', '{parted}') c WHERE item LIKE 'table%')),
	qr/warning.*unlogged table public.part6/, 'check() tells of a condition in advance');
is(query($node, q(SELECT kafka.dismiss_warnings('warned', 'parted', 'unlogged'))), 1, 'one kind is dismissed');
warns('ALTER TABLE part6 SET LOGGED', 0, '');
warns('CREATE UNLOGGED TABLE part10 PARTITION OF parted FOR VALUES IN (10)', 1, 'parted partition_not_sent');
warns('ALTER TABLE parted DETACH PARTITION part10', 0, '');
warns('ALTER TABLE parted ATTACH PARTITION part10 FOR VALUES IN (10)', 1, 'parted partition_not_sent');
dismiss();
warns('CREATE UNLOGGED TABLE part11 PARTITION OF parted FOR VALUES IN (11); ALTER TABLE parted ADD c int', 0, '');

# Dropping old partitions is routine.
fails_with($node, q(SELECT kafka.set_table('warned', 'parted', '{"ignore_warnings": ["dropped"]}')),
	qr/unrecognized kind of warning "dropped"/, 'an unknown kind is refused');
warns('DROP TABLE part7', 1, 'parted partition_removed');
warns(q(SELECT kafka.set_table('warned', 'parted', '{"ignore_warnings": ["partition_removed"]}')), 0, '');
warns('DROP TABLE part8', 0, '');
warns('TRUNCATE part6', 1, 'parted truncated');

# Nobody waits for a transaction that has dismissed a warning.
my $open = $node->background_psql('postgres', on_error_stop => 1);
$open->query_safe(q(BEGIN; SELECT kafka.dismiss_warnings('warned')));
warns(q(SET lock_timeout = '10s'; INSERT INTO parted VALUES (1); TRUNCATE part1), 1, 'parted truncated');
$open->query_safe('COMMIT');
$open->quit;
is(shown(), 'parted truncated', 'and its dismissal is not for what happened meanwhile');

warns(q(SELECT kafka.remove_table('warned', 'parted')), 0, '');
metric_becomes(0);

done_testing();
