# What the filter of large transactions saves, what its wrong guesses cost, and what the views show meanwhile. All
# with the default thresholds.
use strict;
use warnings;

use Session ();
use Test::More;
use TransactionalKafka;

# The test lists the records of changes. A repair after an ATTACH would add rows at any moment.
use_options(auto_repair => 'off');

my $node = new_node('main');
create_server($node);
query($node, <<'SQL');
CREATE TABLE t (id int PRIMARY KEY, v text);
CREATE TABLE parts (id int PRIMARY KEY, v text) PARTITION BY RANGE (id);
CREATE TABLE joiner (LIKE t INCLUDING ALL);
CREATE TABLE middle (LIKE t INCLUDING ALL) PARTITION BY RANGE (id);
CREATE TABLE leaf PARTITION OF middle FOR VALUES FROM (0) TO (100000);
CREATE TABLE unsent (LIKE t INCLUDING ALL);
ALTER TABLE unsent ALTER v SET STORAGE EXTERNAL;
CREATE MATERIALIZED VIEW report AS SELECT i, repeat('x', 1500) FROM generate_series(1, 30000) i WITH NO DATA;
CREATE PUBLICATION of_others FOR ALL TABLES WITH (publish = insert);
CREATE PUBLICATION pub FOR TABLE t, parts WITH (publish_via_partition_root);
SQL
create_pipeline($node, 'wf', publication => 'pub', options => { snapshot => 'none', topic_partitions => 1 });

my $open = Session->new($node, 'postgres');

# Runs statements in the open session, and flushes their WAL by the commit of another.
sub in_open
{
	my ($sql) = @_;
	my (undef, $error) = $open->run($sql);

	die $error if defined $error;
	query($node, q(SELECT pg_logical_emit_message(true, 'flush', '')));
	all_sent($node, 'wf');
	return;
}

sub progress      { return query($node, "SELECT $_[0] FROM kafka.stat_progress_decoding"); }
sub metrics       { return query($node, "SELECT $_[0] FROM kafka.metrics"); }
sub ids           { return [ values_of('after.id', consume("wf.public.$_[0]")) ]; }
sub wrong_guesses { return logged($node, qr/restarts: it has passed over changes/); }

sub spill_files
{
	return query($node, <<'SQL');
SELECT count(*), coalesce(sum((pg_stat_file(d || f)).size), 0)
FROM (SELECT 'pg_replslot/' || slot_name || '/' AS d FROM kafka.pipelines) s, pg_ls_dir(d) f WHERE f LIKE '%.spill'
SQL
}

#
# Each of these writes more than the 32 MB that the reorder buffer keeps in memory.
#
my $toasted = q(INSERT INTO unsent SELECT i, repeat('x', 20000) FROM generate_series(1, 2000) i);
my $id = 0;
my @cases = (
	[ 'REFRESH MATERIALIZED VIEW', 'REFRESH MATERIALIZED VIEW report' ],
	[ 'CREATE TABLE AS',           'CREATE TABLE copied AS TABLE report' ],
	[ 'TRUNCATE and TOASTed rows', "TRUNCATE unsent; $toasted" ],
	[ 'a rewrite',                 'ALTER TABLE copied ALTER i TYPE bigint' ]);
foreach my $case (is_check_all() ? @cases : @cases[ 0, 2 ])
{
	my ($what, $sql) = @$case;

	$id++;
	in_open("BEGIN; $sql; INSERT INTO t VALUES ($id)");
	is(progress('phase, filtered_changes > changes * 0.9, memory_bytes < 1000000, spilled_bytes'), 'reading|t|t|0',
		"$what: the changes are not kept");
	in_open('COMMIT');
}
my $filtered = by_tier(45_000, 100_000);
is(metrics("spilled_bytes_total, filtered_changes_total > $filtered, large_transaction_changes"), '0|t|',
	'nothing was spilled');
is(progress('count(*)'), 0, 'no transaction is shown after its end');
is_deeply(ids('t'), [ 1 .. $id ], 'the published rows are sent');
is(wrong_guesses(), 0, 'no guess was wrong');

#
# Subtransactions of a large transaction have no files of their own.
#
in_open(<<'SQL');
BEGIN;
DO $$
BEGIN
	FOR i IN 101 .. 25100 LOOP
		BEGIN
			INSERT INTO t VALUES (i, repeat('x', 1800));
			IF i % 1000 <> 0 THEN
				RAISE division_by_zero;
			END IF;
		EXCEPTION WHEN division_by_zero THEN
		END;
	END LOOP;
END $$
SQL
my ($xid) = $open->run('SELECT pg_current_xact_id()');
my ($files, $bytes) = split /\|/, spill_files();
is(progress('xid, phase, subtransactions > 24000, changes > 23000, current_lsn > first_lsn, commit_lsn'),
	"$xid|reading|t|t|t|", 'the view shows the open transaction');
cmp_ok($files, '<', 40, 'it has a file for each segment of the WAL, and few more');
is(progress("spilled_bytes BETWEEN $bytes * 0.95 AND $bytes * 1.05, spilled_bytes > 30e6"), 't|t',
	'... whose size the view shows');
is(metrics('large_transaction_spilled_bytes = spilled_bytes_total'), 't', '... and the metrics');
is(query($node, 'CREATE ROLE stranger; SET ROLE stranger; SELECT count(*) FROM kafka.stat_progress_decoding'), 0,
	'... but not to other roles');
set_failpoint($node, 'transaction-decoded:wait');
$open->run('COMMIT');
wait_until { logged($node, qr/fail-point "transaction-decoded" waits/) } 'the end of the decoding';
wait_until { progress('phase') eq 'sending' } 'the replay';
is(progress('xid, commit_lsn > first_lsn'), "$xid|t", 'then it is being sent');
set_failpoint($node, '');
all_sent($node, 'wf');
is_deeply(ids('t'), [ 1 .. $id, map { $_ * 1000 } 1 .. 25 ], 'no row of a subtransaction that was rolled back');
is(spill_files(), '0|0', 'the files are removed');

#
# Long changes are not restored by the thousand. These have 56 MB.
#
with_new_worker { set_failpoint($node, 'after-append:wait@40'); start_anew($node, 'wf') } $node, 'wf';
query($node,
	q(SELECT count(kafka.produce('wf.long', repeat('x', 80000), key => i::text)) FROM generate_series(1, 700) i));
wait_until { logged($node, qr/fail-point "after-append" waits/) } 'the middle of the transaction';
wait_until { progress('phase, current_lsn > first_lsn + 1000000') eq 'sending|t' } 'the replay';
is(progress('memory_bytes < 36e6, spilled_bytes > 55e6'), 't|t', 'only some of the long changes are in memory');
set_failpoint($node, '');
all_sent($node, 'wf');
is_deeply([ map { $_->{key} } consume('wf.long', from => -3) ], [ 699, 700 ], '... and the last of them are sent');

#
# An open transaction doesn't keep a snapshot for each commit of DDL. These would take 18 MB.
#
in_open('BEGIN; INSERT INTO t VALUES (30000)');
query($node, <<'SQL');
SET synchronous_commit = off;
DO $$
BEGIN
	FOR i IN 1 .. 3000 LOOP
		EXECUTE format('ALTER TABLE unsent ALTER id SET STATISTICS %s', i);
		COMMIT;
	END LOOP;
END $$
SQL
query($node, q(ALTER TABLE parts ADD added text DEFAULT 'seen'));
query($node, q(CREATE TABLE late PARTITION OF parts FOR VALUES FROM (-9) TO (0)));
in_open('INSERT INTO parts VALUES (-1); INSERT INTO unsent SELECT generate_series(10001, 12000)');
is(progress('memory_bytes < 2000000, spilled_bytes'), 't|0', 'the DDL of others takes little room');
in_open('COMMIT');
is_deeply([ values_of('after.added', consume('wf.public.parts')) ], ['seen'], '... and the transaction sees all of it');
query($node, 'ALTER TABLE parts DROP added');

#
# Wrong guesses. The table joins while its changes are dropped, and the rows from then on are sent.
#
my $filler = q(repeat('x', 200));
in_open("BEGIN; INSERT INTO t VALUES (30001); INSERT INTO joiner SELECT i, $filler FROM generate_series(1, 3000) i");
query($node, 'ALTER PUBLICATION pub ADD TABLE joiner');
in_open('INSERT INTO joiner SELECT generate_series(3001, 3010); COMMIT');
is(wrong_guesses(), 1, 'a table joins beside the transaction: the worker restarts once');
is_deeply(ids('joiner'), [ 3001 .. 3010 ], '... and sends the rows after that');

in_open(<<"SQL");
BEGIN;
INSERT INTO t VALUES (30002);
INSERT INTO leaf SELECT i, $filler FROM generate_series(1, 3000) i;
ALTER TABLE parts ATTACH PARTITION middle FOR VALUES FROM (0) TO (100000);
INSERT INTO leaf SELECT generate_series(3001, 3100);
COMMIT
SQL
is(wrong_guesses(), 2, 'its parent is attached within the transaction: the same');
is_deeply(ids('parts'), [ -1, 3001 .. 3100 ], '... and the rows after that are sent');
is_deeply([ grep { $_ >= 30000 } @{ ids('t') } ], [ 30000 .. 30002 ], 'what was sent before a restart arrives once');
is(metrics('failed_checkpoints_total'), 0, 'such a restart is no failure');

query($node, 'SELECT kafka.stat_reset()');
in_open("INSERT INTO unsent SELECT i, $filler FROM generate_series(20001, 30000) i");
is(metrics('filtered_changes_total > 8000'), 't', 'later transactions are filtered again');

done_testing();
