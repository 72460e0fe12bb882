# What costs no memory, however long it lasts: a pipeline looks for tables that have joined its publication, and
# it waits for a table that is locked while others are written to.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

use PostgreSQL::Test::Utils;

my $node = new_node('main');

# The size of a memory context of the pipeline's process
sub memory_of
{
	my ($context) = @_;
	my $pid = query($node, 'SELECT pid FROM kafka.stat_pipelines', database => 'idle');
	my $log = -s $node->logfile;

	query($node, "SELECT pg_log_backend_memory_contexts($pid)");
	return wait_until { slurp_file($node->logfile, $log) =~ /; \Q$context\E: .* (\d+) used/ ? $1 : 0 } 'the process to log its memory';
}

# The same, but not in the middle of a look, which needs more memory for a moment
sub lasting_memory_of
{
	my ($context) = @_;
	my $size = 0;

	return wait_until { my $last = $size; ($size = memory_of($context)) == $last && $size } 'a steady size';
}

# The pipeline notes each new table when it has looked.
sub await_looks
{
	my ($n) = @_;

	foreach (1 .. $n)
	{
		query($node, 'CREATE TABLE passing (id int)', database => 'idle');
		my $oid = query($node, q(SELECT 'passing'::regclass::oid), database => 'idle');

		wait_until { query($node, qq(SELECT count(*) FROM kafka.snapshot WHERE "table" = $oid), database => 'idle') }
		'a look for tables';
		query($node, 'DROP TABLE passing', database => 'idle');
	}
	return;
}

query($node, q(CREATE DATABASE idle ENCODING 'WIN1252' LOCALE 'C' TEMPLATE template0));
create_server($node, database => 'idle');
query($node, q(DO $$BEGIN FOR i IN 1 .. 100 LOOP EXECUTE format('CREATE TABLE t%s (id int)', i); END LOOP; END$$), database => 'idle');
query($node, q(CREATE PUBLICATION everything FOR ALL TABLES WITH (publish = 'insert')), database => 'idle');
create_pipeline($node, 'idle_memory', publication => 'everything', database => 'idle', options => { snapshot => 'initial', topic_partitions => 1 });
wait_until { query($node, 'SELECT count(finished_at) FROM kafka.snapshot', database => 'idle') == 100 } 'the copies';
await_looks(2);
my $before = lasting_memory_of('transactional_kafka pipeline');
await_looks(by_tier(2, 4));

# A poll of Kafka holds its list of topics until the answer comes. So either size may include such a list.
my $after;
eval { wait_until { ($after = memory_of('transactional_kafka pipeline')) <= $before } 'the former size' };
cmp_ok($after, '<=', $before, 'a look for tables leaves nothing in the memory that lasts');

# From here on a pipeline has its own publications, because the copy of a user's publication waits for all open transactions,
# also for the one that locks a table.
query($node, q(CALL kafka.drop_pipeline('idle_memory', force => true); CREATE TABLE bad (id int, t text)), database => 'idle');
create_pipeline($node, 'copy_memory', tables => [ 'bad', map { "t$_" } 1 .. 100 ], database => 'idle',
	options => { operations => ['insert'], topic_partitions => 1, undeliverable => 'dead_letter' });

# The snapshot of a copy must see all transactions that were sent, so the process remembers those that may be missing there.
query($node, <<'SQL', database => 'idle');
CREATE PROCEDURE write_each(n int) LANGUAGE plpgsql AS $$ BEGIN FOR i IN 1 .. n LOOP INSERT INTO t2 VALUES (i); COMMIT; END LOOP; END $$;
INSERT INTO t1 VALUES (0);
SQL
settle($node, 'copy_memory', database => 'idle');
my $lock = $node->background_psql('idle', on_error_stop => 1);
$lock->query_safe('BEGIN; INSERT INTO t3 VALUES (0); LOCK t1');
query($node, q(SELECT kafka.resync('copy_memory', 't1')), database => 'idle');
wait_until { query($node, 'SELECT waits_for FROM kafka.stat_progress_snapshots', database => 'idle') eq 'a lock on the table' } 'the copy to wait';

sub write_and_send
{
	my ($n) = @_;

	query($node, "SET synchronous_commit = off; CALL write_each($n)", database => 'idle');
	query($node, q(SELECT kafka.wait_for(pg_current_wal_insert_lsn(), 'copy_memory', timeout => '5min')),
		database => 'idle') eq 't'
	  or die 'the transactions are not sent';
	return;
}
write_and_send(100);
$before = memory_of('TopMemoryContext');
write_and_send(4000) foreach 1 .. by_tier(5, 10);
cmp_ok(memory_of('TopMemoryContext') - $before, '<', 65536, 'nor do transactions that are sent while a table is locked');
$lock->query_safe('COMMIT');
$lock->quit;
is(scalar(grep { value($_)->{op} eq 'r' } consume_until('copy_memory.public.t1', 2)), 1, '… which is copied then');

# Whenever tables are finished, the process reads which ones are still to come.
$before = memory_of('transactional_kafka snapshot');
query($node, q(SELECT kafka.resync('copy_memory', ('t' || i)::regclass) FROM generate_series(1, 100) i), database => 'idle');
settle($node, 'copy_memory', database => 'idle');
cmp_ok(memory_of('transactional_kafka snapshot') - $before, '<', 16384, 'neither does the copy of many tables');

# Each row of an UPDATE is looked at while the copy of its table is still to come.
query($node, 'INSERT INTO t4 SELECT generate_series(1, 5000)', database => 'idle');
settle($node, 'copy_memory', database => 'idle');
$lock = $node->background_psql('idle', on_error_stop => 1);
$lock->query_safe('BEGIN; LOCK t4');
query($node, q(SELECT kafka.resync('copy_memory', 't4')), database => 'idle');
wait_until { query($node, 'SELECT waits_for FROM kafka.stat_progress_snapshots', database => 'idle') eq 'a lock on the table' } 'the copy to wait';
set_failpoint($node, 'transaction-decoded:wait');
$lock->query_safe('UPDATE t4 SET id = -id; COMMIT');
$lock->quit;
wait_until { logged($node, qr/"transaction-decoded" waits/) } 'the UPDATE to be decoded';
cmp_ok(memory_of('TopTransactionContext'), '<', 65536, 'nor does an UPDATE of many rows');
set_failpoint($node, '');
settle($node, 'copy_memory', database => 'idle');

# Rows that can't be decoded, because UTF-8 doesn't have the character
my $log = -s $node->logfile;
set_failpoint($node, 'transaction-decoded:wait');
query($node, 'INSERT INTO bad SELECT i, chr(129) FROM generate_series(1, 1000) i', database => 'idle');
wait_until { logged($node, qr/"transaction-decoded" waits/, $log) } 'the rows to be decoded';
cmp_ok(memory_of('TopTransactionContext'), '<', 65536, 'nor do many rows that can\'t be decoded');
set_failpoint($node, '');

done_testing();
