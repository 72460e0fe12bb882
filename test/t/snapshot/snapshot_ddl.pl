# What happens to a table while its rows are copied, under load: VACUUM FULL, CLUSTER, TRUNCATE, partitions that leave and
# come, DROP TABLE. The topics are the tables in the end, and nothing old comes behind something new.
use strict;
use warnings;

use CopiedTables;
use Test::More;
use TransactionalKafka;

my $node = new_node('main');
create_server($node);
my $step = by_tier(2000, 6000);
my $tables = CopiedTables->new($node, 'ddl', rows => 5 * $step, partitions => 5);
query($node, <<'SQL');
CREATE TABLE ddl_late (LIKE ddl_k INCLUDING ALL);
INSERT INTO ddl_late SELECT i, 1 FROM generate_series(5000000, 5002000) i;
CREATE TABLE ddl_gone (id int PRIMARY KEY, pad text);
INSERT INTO ddl_gone SELECT i, repeat('x', 1000) FROM generate_series(1, 1000) i;
SQL

# Lets the copy go on until it stands amid a table that it hasn't stood in before. Returns the table.
my ($visit, %seen) = (0);

sub stand_in_next
{
	for (;;)
	{
		my $log = -s $node->logfile;
		$visit++;
		set_failpoint($node, "snapshot-chunk:wait\@$visit");
		create_pipeline($node, 'ddl', tables => [ 'ddl_k', 'ddl_n', 'ddl_gone' ], options => { snapshot => 'initial', operations => [qw(insert update delete truncate)], topic_partitions => 1 })
		  if $visit == 1;
		wait_until { logged($node, qr/fail-point "snapshot-chunk" waits/, $log) } "chunk $visit";
		my $table = query($node, 'SELECT "table" FROM kafka.stat_progress_snapshots WHERE blocks_done BETWEEN 1 AND blocks_total - 1');
		return $table if $table ne '' && !$seen{$table}++;
	}
}

# Each of these happens to another table.
my %changes = (
	'VACUUM FULL' => 'VACUUM FULL %1$s',
	'CLUSTER'     => 'CLUSTER %1$s USING %1$s_pkey',
	'TRUNCATE'    => 'BEGIN; LOCK %1$s; CREATE TEMP TABLE kept AS SELECT * FROM %1$s; TRUNCATE %1$s; '
	  . 'INSERT INTO %1$s SELECT id, v + 1, big, pad FROM kept; COMMIT',
	'DETACH and ATTACH' => 'ALTER TABLE ddl_k DETACH PARTITION %1$s; UPDATE %1$s SET v = v + 1; '
	  . 'ALTER TABLE ddl_k ATTACH PARTITION %1$s FOR VALUES FROM (%2$s) TO (%3$s)',
	'ATTACH' => 'ALTER TABLE ddl_k ATTACH PARTITION ddl_late FOR VALUES FROM (5000000) TO (5003000)',
);
$tables->start_load(rate => by_tier(150, 600));
foreach my $change (sort keys %changes)
{
	my $table = stand_in_next();
	my ($n) = $table =~ /^ddl_k(\d)$/ or die "$change meets table $table";

	note "$change: $table";
	query($node, sprintf $changes{$change}, $table, 1 + ($n - 1) * $step, 1 + $n * $step);
}
my $table = stand_in_next();
$table = stand_in_next() while $table ne 'ddl_n';
query($node, 'TRUNCATE ddl_n; INSERT INTO ddl_n SELECT i, 1 FROM generate_series(100001, 102000) i');
$table = stand_in_next() while $table ne 'ddl_gone';
my $gone = query($node, q(SELECT 'ddl_gone'::regclass::oid));
query($node, 'DROP TABLE ddl_gone');
set_failpoint($node, '');

# Waits until the copy of all tables is over, and these are among them.
sub await_copy_with
{
	my ($with) = @_;

	wait_until
	{
		query($node, qq(SELECT bool_and(finished_at IS NOT NULL) AND array_agg("table") @> '{$with}'::regclass[]::oid[] FROM kafka.snapshot)) eq 't'
	}
	"the copy, with $with";
	settle($node, 'ddl');
	return;
}
await_copy_with('ddl_late');

# New partitions: one is filled before it is attached, which no event tells; one is filled as a partition
query($node, <<'SQL');
BEGIN;
CREATE TABLE ddl_filled (LIKE ddl_k INCLUDING ALL);
INSERT INTO ddl_filled SELECT i, 1 FROM generate_series(6000001, 6000100) i;
ALTER TABLE ddl_k ATTACH PARTITION ddl_filled FOR VALUES FROM (6000000) TO (7000000);
COMMIT;
BEGIN;
CREATE TABLE ddl_born PARTITION OF ddl_k FOR VALUES FROM (7000000) TO (8000000);
INSERT INTO ddl_k SELECT i, 1 FROM generate_series(7000001, 7000100) i;
COMMIT;
SQL
await_copy_with('ddl_filled,ddl_born');

# A partition that was away for a moment, after its copy
query($node, <<'SQL');
BEGIN;
ALTER TABLE ddl_k DETACH PARTITION ddl_late;
UPDATE ddl_late SET v = v + 1;
ALTER TABLE ddl_k ATTACH PARTITION ddl_late FOR VALUES FROM (5000000) TO (5003000);
COMMIT;
SQL
wait_until { logged($node, qr/has copied table public.ddl_late/) == 2 } 'the copy of a partition that was away';
await_copy_with('ddl_late');
$tables->stop_load;
$tables->check('ddl', again => 1);
is(scalar(grep { $_->[0] eq 'r' && $_->[1] > 7000000 && $_->[1] < 8000000 } CopiedTables::events('ddl.public.ddl_k')), 0,
	'a table that was created as a partition has nothing to copy');
is(logged($node, qr/has no table (?:public\.ddl_gone|$gone) to copy any more/), 1, 'the copy of a table that was dropped ends');
is(state($node, 'ddl'), 'running', '… and the pipeline runs');

done_testing();
