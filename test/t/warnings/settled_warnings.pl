# A warning lasts as long as its difference, whatever happens to the table meanwhile.
use strict;
use warnings;

use Test::More;
use Swaps qw(applied kinds_of);
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main');

create_server($node);
query($node, <<'SQL');
CREATE TABLE backlog (id int PRIMARY KEY, old int);
INSERT INTO backlog VALUES (1, 1);
CREATE TABLE later (LIKE backlog INCLUDING ALL) PARTITION BY RANGE (id);
CREATE TABLE together (LIKE backlog INCLUDING ALL) PARTITION BY RANGE (id);
CREATE TABLE moving (LIKE backlog INCLUDING ALL) PARTITION BY RANGE (id);
CREATE TABLE moving_empty PARTITION OF moving FOR VALUES FROM (10) TO (20);
SQL
create_pipeline($node, 'settled', tables => [qw(backlog later together moving)], options => { topic_partitions => 1 });

# Returns a field of the last record of each row.
sub read_field
{
	my ($table, $field) = @_;
	my @records = consume("settled.public.$table");
	my %last;

	@last{ values_of('after.id', @records) } = values_of("after.$field", @records);
	return join ' ', map { $last{$_} // 'null' } sort keys %last;
}

# The first row belongs to the partition's snapshot, and the second to the stream.
sub attach
{
	my ($table) = @_;

	return <<"SQL";
CREATE TABLE ${table}_1 (LIKE $table INCLUDING ALL);
INSERT INTO ${table}_1 VALUES (1, 1);
ALTER TABLE $table ATTACH PARTITION ${table}_1 FOR VALUES FROM (0) TO (10);
INSERT INTO $table VALUES (2, 2);
SQL
}

#
# A snapshot leaves some rows to the stream, which sends them in the form of their time. It settles the warning of a
# migration only if none of those rows is older than the migration.
#
settle($node, 'settled');
query($node, q(CALL kafka.pause('settled')));
query($node, <<'SQL');
INSERT INTO backlog VALUES (2, 2);
ALTER TABLE backlog RENAME old TO new;
SELECT kafka.resync('settled', 'backlog');
SQL
query($node, attach('later') . 'ALTER TABLE later RENAME old TO new');
query($node, 'BEGIN;' . attach('together') . 'ALTER TABLE together RENAME old TO new; COMMIT');
query($node, attach('moving') . 'ALTER TABLE moving RENAME TO moved');
query($node, q(CALL kafka.resume('settled')));
settle($node, 'settled');

is(read_field('backlog', 'new'), '1 2', 'a resync also brings the rows that were not sent at the migration');
is(kinds_of($node, 'settled', 'backlog'), '', '... and settles its warning');
is(read_field('moved', 'old'), '1 2', 'a table that is renamed before its snapshot comes whole to its new topic');
is(kinds_of($node, 'settled', 'moved'), 'table_gone', '... and only its old topic has a warning');
query($node, q(SELECT kafka.dismiss_warnings('settled', 'moved')));
is(kinds_of($node, 'settled', 'later'), 'field_moved', 'the snapshot of an earlier ATTACH settles nothing');
is(kinds_of($node, 'settled', 'together'), 'field_moved', '... also in the same transaction');

query($node, q(SELECT kafka.resync('settled')));
settle($node, 'settled');
is(read_field($_, 'new'), '1 2', "a resync brings the new field of $_") foreach qw(later together);
is(query($node, 'SELECT count(*) FROM kafka.warnings'), 0, '... and leaves no warning');
query($node, q(CALL kafka.drop_pipeline('settled', force => true)));

#
# Stale keys belong to the topic. The pipeline has written nothing yet, but it will.
#
my @tables = qw(swapped dropped renamed readded truncated deleted away untouched);
query($node, join '', map { "CREATE TABLE $_ (id int PRIMARY KEY);" } @tables);
query($node, 'CREATE PUBLICATION stale FOR TABLE truncated, deleted, away, untouched');
create_pipeline($node, 'stale', tables => [ @tables[ 0 .. 3 ] ]);
create_pipeline($node, 'stale_published', publication => 'stale');
settle($node, $_) foreach qw(stale stale_published);
query($node, "CALL kafka.pause('$_')") foreach qw(stale stale_published);
query($node, join '', map { "INSERT INTO $_ VALUES (1);" } @tables);
query($node, <<'SQL');
TRUNCATE swapped, dropped, renamed, readded, truncated;
CREATE TABLE swapped_new (LIKE swapped INCLUDING ALL);
DROP TABLE swapped;
ALTER TABLE swapped_new RENAME TO swapped;
DROP TABLE dropped;
ALTER TABLE renamed RENAME TO other;
ALTER TABLE other RENAME TO renamed;
SELECT kafka.remove_table('stale', 'readded');
SELECT kafka.add_table('stale', 'readded');

BEGIN;
ALTER PUBLICATION stale DROP TABLE truncated, deleted, untouched;
DELETE FROM deleted;
ALTER PUBLICATION stale ADD TABLE truncated, deleted, untouched;
COMMIT;
ALTER PUBLICATION stale DROP TABLE away;
DELETE FROM away;
ALTER PUBLICATION stale ADD TABLE away;
SQL
like(kinds_of($node, 'stale', $_), qr/replaced/, "a table that was truncated is $_") foreach qw(swapped renamed readded);
is(kinds_of($node, 'stale'), 'table_gone', '... or dropped');
is(kinds_of($node, 'stale_published', 'truncated'), 'replaced', '... or leaves a publication within a transaction');
is(kinds_of($node, 'stale_published', 'deleted'), 'replaced', 'a transaction deletes while its table is outside');
is(kinds_of($node, 'stale_published', 'untouched'), '', '... but not from this one');
is(kinds_of($node, 'stale_published', 'away'), 'replaced', 'a table returns before its first records are written');

# A partition has no topic of its own, whatever its name is.
query($node, <<'SQL');
CREATE TABLE root (id int PRIMARY KEY) PARTITION BY RANGE (id);
SELECT kafka.add_table('stale', 'root');
CREATE TABLE dropped PARTITION OF root DEFAULT PARTITION BY RANGE (id);
SQL
is(kinds_of($node, 'stale', 'dropped'), '', 'a partition does not replace a dropped table');
is(kinds_of($node, 'stale'), 'table_gone', '... whose warning stays');

#
# Stale keys outlast a pipeline too.
#
my $create = q(CALL kafka.create_pipeline('stale_anew', 'kafka', tables => '{anew, unwritten}'));
my $drop = q(CALL kafka.drop_pipeline('stale_anew', force => true));
my $kinds = q(SELECT string_agg("table" || ' ' || kind, ', ') FROM kafka.warnings WHERE pipeline = 'stale_anew');

query($node, 'CREATE TABLE anew (id int PRIMARY KEY); CREATE TABLE unwritten (LIKE anew INCLUDING ALL)');
query($node, "INSERT INTO anew VALUES (1), (2); $create");
settle($node, 'stale_anew');
is(query($node, $kinds), '', 'the first pipeline has no warning');
query($node, "$drop; DELETE FROM anew WHERE id = 1; $create");
is(query($node, $kinds), 'anew replaced', 'the next one warns of the topic that the first has written');
query($node, q(CALL kafka.repair('stale_anew', 'anew', delete_stale => true)));
is(applied(consume('stale_anew.public.anew')), 'id=2', 'a repair deletes the key');
is(query($node, $kinds), '', '... and settles the warning');

query($node, "BEGIN; $drop; DROP TABLE anew; CREATE TABLE anew (id int PRIMARY KEY); $create; COMMIT");
settle($node, 'stale_anew');
is(query($node, $kinds), 'anew replaced', 'one transaction replaces pipeline and table');
query($node, qq($drop; CALL kafka.create_pipeline('stale_anew', 'kafka'); SELECT kafka.add_table('stale_anew', 'anew')));
is(query($node, $kinds), 'anew replaced', 'the table joins later, after a pipeline that has written nothing');
my $written = q(SELECT count(*) FROM kafka.written_topic WHERE topic = 'stale_anew.public.anew');
ok(wait_until(sub { query($node, $written) eq '1' }, 'the clean-up'), 'dropped pipelines leave one row for a topic');

#
# ... and a database. Only Kafka knows of them then.
#
my $reborn = sub { query($node, $_[0], database => 'reborn') };
my $all_kinds = q(SELECT string_agg("table" || ' ' || kind, ', ' ORDER BY "table"::text) FROM kafka.warnings);

foreach my $life (1, 2)
{
	query($node, 'DROP DATABASE IF EXISTS reborn WITH (FORCE); CREATE DATABASE reborn');
	create_server($node, database => 'reborn');
	$reborn->("CREATE TABLE $_ (id int PRIMARY KEY)") foreach qw(filled emptied unused log);
	$reborn->("INSERT INTO $_ VALUES ($life)") foreach $life == 1 ? qw(filled emptied log) : qw(filled log);
	create_pipeline($node, 'stale_reborn', tables => [qw(filled emptied unused log)], database => 'reborn',
		options => { tables => { log => { operations => 'insert' } } });
	is($reborn->($all_kinds), $life == 1 ? '' : 'emptied replaced, filled replaced',
		"the warnings of database number $life");
}
$reborn->(q(CALL kafka.repair('stale_reborn', delete_stale => true); CALL kafka.pause('stale_reborn')));
$reborn->(q(CALL kafka.resume('stale_reborn')));
is(applied(consume('stale_reborn.public.filled')), 'id=2', 'a repair deletes the keys of the earlier database');
is($reborn->($all_kinds), '', '... and later starts give no warning');

done_testing();
