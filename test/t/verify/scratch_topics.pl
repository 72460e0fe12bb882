# A swap's tables have topics of their own if their names have no scratch word. The old table isn't copied to its topic.
# The automatic repair empties the first topic of the new table only if release 2.0 has asked for that.
use strict;
use warnings;

use AutoRepair;
use KafkaRequest ();
use Rebuild qw(commit_offsets commit_all_read list_ops await_notice);
use Swaps qw(warnings_of);
use Test::More;
use TransactionalKafka;
use Verify qw(plant);

my $node = new_node('main', 'client_min_messages = notice');

sub ops_of { return list_ops("scratch.public.$_[0]"); }

sub run
{
	query($node, $_[0]);
	return settle($node, 'scratch');
}

sub create_table
{
	my ($table, @ids) = @_;

	return run("CREATE TABLE $table (id int PRIMARY KEY); INSERT INTO $table VALUES " . join ', ', map { "($_)" } @ids);
}

# Swaps as release 2.0 did, with a request to empty the topic.
sub swap
{
	my ($table) = @_;

	return query($node, <<"SQL");
BEGIN; DROP TABLE $table; ALTER TABLE ${table}_next RENAME TO $table;
INSERT INTO kafka.kept_keys SELECT pipeline_id, 'scratch.public.${table}_next', 64, now(), '~', '$table'::regclass,
	pg_current_wal_insert_lsn() FROM kafka.pipeline;
SELECT kafka.dismiss_warnings('scratch', '$table', 'table_gone');
COMMIT
SQL
}

sub list_requests { return query($node, q(SELECT topic FROM kafka.kept_keys WHERE tag = '~' ORDER BY 1)); }

sub await_emptied
{
	my ($table) = @_;

	return wait_until { list_requests() !~ /\.$table$/m } "the topic of $table to be emptied";
}

create_server($node);
create_pipeline($node, 'scratch', options => { include => 'public[.].*', topic_partitions => 3 });

create_table('orders', 1, 2);
create_table('orders_next', 1, 2, 3);
run('DELETE FROM orders_next WHERE id = 3');
swap('orders');
await_emptied('orders_next');
is(ops_of('orders_next'), '-1 -2 -3 c1 c2 c3 d3', 'each living key of the scratch topic gets one tombstone');
my %partitions;
$partitions{"$_->{key} $_->{partition}"} = 1 foreach consume('scratch.public.orders_next');
is(scalar keys %partitions, 3, '... in the partition that has the key');
is_mirrored($node, 'scratch.public.orders', 'TABLE orders', 'the topic of the name has the rows');

create_table('orders_next', 4);
plant('scratch.public.orders_next', { key => '{"id":9}', value => '{"op":"x"}' });
swap('orders');
await_emptied('orders_next');
is(ops_of('orders_next'), '-1 -2 -3 -4 c1 c2 c3 c4 d3 x9', "a second swap empties it, but for another writer's key");

create_table('crashed', 1);
create_table('crashed_next', 1, 2);
warnings_become($node, '', 'no other repair is left');
set_failpoint($node, 'mend-keys-sent:wait');
swap('crashed');
wait_until { logged($node, qr/"mend-keys-sent" waits/) } 'the tombstones';
crash($node);
$node->start;
set_failpoint($node, '');
await_emptied('crashed_next');
is(ops_of('crashed_next'), '-1 -2 c1 c2', 'a crash neither loses nor repeats a tombstone');

create_table('raced', 1);
create_table('raced_next', 1, 2);
warnings_become($node, '', 'no other repair is left');
my $log = -s $node->logfile;
set_failpoint($node, 'mend-keys-found:wait');
swap('raced');
wait_until { logged($node, qr/"mend-keys-found" waits/, $log) } 'the keys';
query($node, 'CREATE TABLE raced_next (id int PRIMARY KEY); INSERT INTO raced_next VALUES (2), (3)');
set_failpoint($node, '');
settle($node, 'scratch');
my %last = map { ($_->{key} => $_->{payload}) } consume('scratch.public.raced_next');
ok(defined $last{'{"id":2}'} && defined $last{'{"id":3}'}, 'a table that takes the name meanwhile keeps its rows');

# The old table of a swap is an archive.
sub retire { return "ALTER TABLE $_[0] RENAME TO $_[0]_past; ALTER TABLE $_[0]_next RENAME TO $_[0]"; }

# The pipeline has done the repairs that were due before those of a later rename.
sub await_repairs
{
	my ($witness, $lasting) = @_;

	create_table($witness, 1);
	run("ALTER TABLE $witness RENAME TO ${witness}_moved");
	becomes($node, q(SELECT count(*) FROM kafka.warnings WHERE kind = 'renamed'), $lasting // 0, 'a plain rename is repaired');
	is(ops_of("${witness}_moved"), 'r1', '... by sending its rows');
	return query($node, "SELECT kafka.dismiss_warnings('scratch', '${witness}_moved')");
}

sub is_unsent
{
	my ($table, $name) = @_;

	return is(query($node, "SELECT count(*) FROM kafka.written_topic WHERE topic = 'scratch.public.${table}'"), 0, $name);
}

query($node, q(SELECT kafka.dismiss_warnings('scratch')));
my @retired = qw(idle changed asked undone brief moved);
run(join ';', map { "CREATE TABLE $_ (id int PRIMARY KEY, phone text); INSERT INTO $_ VALUES (1, 'a'), (2, 'b')" }
	  map { ($_, "${_}_next") } @retired);
unlike(warnings_of($node, 'BEGIN;' . retire($_) . '; COMMIT'), qr/lacks the rows/, "$_: a swap doesn't warn of the old table")
  foreach qw(idle changed asked undone moved);
unlike(warnings_of($node, 'BEGIN;' . retire('brief') . '; DROP TABLE brief_past; COMMIT'), qr/brief_past/,
	'... nor if it drops that table');
await_repairs('first');
is_unsent("${_}_past", "$_: the rows of the old table are not sent") foreach @retired;
is(query($node, q(SELECT count(*) FROM kafka.warnings WHERE reason ~ '_past')), 0, '... and no warning is left');

query($node, q(SELECT kafka.dismiss_warnings('scratch')));
run('INSERT INTO changed_past VALUES (3); ALTER TABLE changed_past ADD n int DEFAULT 1');
warnings_become($node, '', 'an archive gets a column');
is(ops_of('changed_past'), 'c3 r3', '... and only its later rows are sent');
like(warnings_of($node, 'DROP TABLE changed_past'), qr/rows stay in its topic/, '... so that its DROP warns');
query($node, q(SELECT kafka.dismiss_warnings('scratch')));
is(warnings_of($node, 'DROP TABLE idle_past'), '', 'the DROP of an unchanged archive does not');
warnings_become($node, '', '... and leaves no warning');
query($node, q(CALL kafka.repair('scratch', 'asked_past')));
is(ops_of('asked_past'), 'r1 r2', "a user's repair sends an archive");

run(q(UPDATE undone SET phone = 'new'; UPDATE undone_past SET phone = 'old' WHERE id = 1));
run('BEGIN; ALTER TABLE undone RENAME TO undone_failed; ALTER TABLE undone_past RENAME TO undone; COMMIT');
run('CREATE TABLE idle_next (LIKE idle INCLUDING ALL); INSERT INTO idle_next TABLE idle');
run('BEGIN;' . retire('idle') . '; COMMIT');
await_repairs('second');
is_mirrored($node, 'scratch.public.undone', 'TABLE undone', 'a swap that is undone leaves the topic equal to its table');
is_unsent('idle_past', "the next migration's archive is not sent either");

sub migrate_masked
{
	run('CREATE TABLE idle_next (LIKE idle INCLUDING ALL); INSERT INTO idle_next TABLE idle');
	return run('BEGIN;' . retire('idle') . '; COMMIT');
}
run(q(DROP TABLE idle_past; ALTER TABLE idle ADD pin int; SELECT kafka.set_table('scratch', 'idle', '{"mask": {"pin": "omit"}}')));
migrate_masked();
run('DROP TABLE idle_past');
migrate_masked();
run(q(CREATE SCHEMA attic; SELECT kafka.alter_pipeline('scratch', '{"include": "(public|attic)[.].*"}')));
await_repairs('third');
is_unsent('idle_past', '... nor if the earlier archive had masks');
run('DROP TABLE idle_past; CREATE TABLE idle_past (LIKE idle INCLUDING ALL)');
is(query($node, q(SELECT sent_as FROM kafka.pipeline_columns WHERE "table" = 'idle_past'::regclass AND "column" = 'pin')),
	'omit', "a new table with an archive's name hides the masked column");

unlike(warnings_of($node, 'ALTER TABLE moved_past SET SCHEMA attic'), qr/lacks the rows/, 'an archive moves quietly');
await_repairs('fourth');
like(warnings_of($node, 'ALTER TABLE attic.moved_past RENAME TO moved_2026'), qr/lacks the rows/,
	'... and is warned of under another name');
await_repairs('fifth', 1);
is(query($node, q(SELECT count(*) FROM kafka.written_topic WHERE topic ~ 'attic')), 0, '... but its rows are not sent');
query($node, q(SELECT kafka.dismiss_warnings('scratch')));

is(ops_of('brief_next'), 'c1 c2', 'a swap of this release sends no tombstones to a former topic');
query($node, q(SELECT kafka.set_table('scratch', 'brief', '{"mask": {"phone": {"replace": "*"}}}')));
settle($node, 'scratch');
like(warnings_of($node, q(CALL kafka.rebuild('scratch', 'brief'))), qr/former topic "scratch.public.brief_next"/,
	'a rebuild names that topic');
like(query($node, q(SELECT reason FROM kafka.warnings WHERE kind = 'late_mask')), qr/^former topic "scratch.public.brief_next"/,
	'... and so does late_mask');

# These topics keep their rows.
run(q(SELECT kafka.alter_pipeline('scratch', '{"auto_repair": "rows"}')));
create_table($_, 1) foreach qw(plain spared spared_next retaken retaken_next last last_next);
run('ALTER TABLE plain RENAME TO renamed');
swap($_) foreach qw(spared retaken);
run(q(SELECT kafka.alter_pipeline('scratch', '{"auto_repair": "all", "auto_delete": []}')));
create_table('retaken_next', 2);
run('DROP TABLE retaken_next');
create_table('witness', 1);
run('TRUNCATE witness');
wait_until { ops_of('witness') eq '-1 c1 d1' } 'another repair';
is(ops_of('spared_next'), 'c1', 'the topic stays while auto_delete lacks "dropped"');
run(q(SELECT kafka.alter_pipeline('scratch', '{"auto_delete": null}')));
swap('last');
await_emptied($_) foreach qw(spared_next last_next);
is(ops_of('spared_next'),  '-1 c1', '... and no longer');
is(ops_of('plain'),       'c1',    'a plain rename deletes nothing');
is(ops_of('retaken_next'), 'c1 c2', 'nor is a topic emptied whose later table was dropped');

# A rebuild has the pipeline's only place for comparisons.
create_table('rebuilt', 1);
commit_offsets(broker(), 'scratch-slow', 'scratch.public.rebuilt', map { $_ => 0 } 0 .. 2);
my $call = background_sql($node, q(CALL kafka.rebuild('scratch', 'rebuilt')));
await_notice($call, qr/waits for these consumer groups/);
run('TRUNCATE last');
wait_until { ops_of('last') =~ /d1/ } 'the repair';
becomes($node, q(SELECT command, phase FROM kafka.stat_progress_verify), 'rebuild|waiting for consumer groups',
	'other tables are repaired while a rebuild waits');
commit_all_read(broker(), 'scratch-slow', 'scratch.public.rebuilt');
$call->{run}->finish;
is(ops_of('rebuilt'), 'r1', '... and the rebuild ends');

done_testing();
