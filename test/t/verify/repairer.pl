# The process of the option auto_repair: when it runs, whom it gives way to, and when it gives up.
use strict;
use warnings;

use AutoRepair;
use Test::More;
use TransactionalKafka;
use Verify qw(verification);

my $node = new_node('main', "client_min_messages = error\nmax_logical_replication_workers = 0\n");
create_server($node, options => { 'message.max.bytes' => 100_000 });
query($node, <<'SQL');
CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (2);
CREATE TABLE other (id int PRIMARY KEY);
CREATE TABLE large (id int PRIMARY KEY, size int); INSERT INTO large VALUES (1, 1), (2, 200000);
SQL
create_pipeline($node, 'repairer', tables => [qw(t other large)],
	options => { topic_partitions => 1 });

my $log;

# Runs the statements, and returns when the next repair has its table's lock and a snapshot.
sub hold_repair_after
{
	my ($sql) = @_;

	$log = -s $node->logfile;
	query($node, $sql);
	wait_until { logged($node, qr/fail-point "verify-table-locked" waits/, $log) } 'a repair to hold its table';
	return;
}

sub restart_with_slots
{
	my ($slots) = @_;

	$node->append_conf('postgresql.conf', "max_worker_processes = $slots");
	$log = -s $node->logfile;
	$node->restart;
	wait_for_state($node, 'repairer', 'running');
	return;
}

#
# Nobody waits for it. These statements would never end otherwise, because the fail-point lasts.
#
set_failpoint($node, 'verify-table-locked:wait');
hold_repair_after('ALTER TABLE t ADD n int DEFAULT 7');
is(query($node, 'SELECT command, "table", phase FROM kafka.stat_progress_verify'), 'auto_repair|t|reading the table',
	'the view shows a repair under way');
query($node, 'INSERT INTO other VALUES (1)');
all_sent($node, 'repairer');

hold_repair_after('CREATE INDEX CONCURRENTLY ON other (id)');
pass('it gives way to a statement that waits for its snapshot, and begins again');

# The time is taken under the lock, and so before the commit.
hold_repair_after('BEGIN; ALTER TABLE t ALTER n SET DEFAULT 8; CREATE TABLE altered AS SELECT clock_timestamp(); END');
becomes($node, <<'SQL', 't', 'it gives way to DDL too, and begins when the table has had none for a while');
SELECT started_at >= (TABLE altered) + interval '5 s' / current_setting('transactional_kafka.test_speedup')::int
FROM kafka.stat_progress_verify WHERE phase = 'reading the table'
SQL
is(query($node, 'SELECT failures FROM kafka.warning'), 1, '... and attempts that have given way are no failures');

my $call = background_sql($node, q(CALL kafka.verify('repairer', 'other')));
becomes($node, q(SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'transactional_kafka verifier'), 1,
	'a call waits for it');
set_failpoint($node, '');
ok($call->{run}->finish, '... and then has its turn');
is(verification($node, 'repairer', 't'), 'equal: 2 matching, 2 repaired', 'the table is repaired');

#
# Restarts, and background worker slots. The launcher and the worker take two.
#
restart_with_slots(2);
query($node, 'ALTER TABLE other ADD note text');
all_sent($node, 'repairer');
is(pipeline_field($node, 'repairer', 'reason'), '', 'a pipeline without warnings asks for no second slot');
restart_with_slots(10);
set_failpoint($node, 'verify-table-locked:wait');
hold_repair_after('ALTER TABLE t ALTER n TYPE text');
restart_with_slots(2);
set_failpoint($node, '');
wait_until { logged($node, qr/auto_repair of pipeline "repairer" waits for a free background worker slot/, $log) }
'the lack of a slot';
query($node, 'INSERT INTO other VALUES (2)');
all_sent($node, 'repairer');
is(query($node, 'SELECT state, reason, hint, kind FROM kafka.pipelines, (SELECT kind FROM kafka.warnings) w'),
	'running|it has no free background worker slot for automatic repairs and comparisons|'
	  . 'Raise max_worker_processes and restart the server.|rewritten',
	'without a slot the pipeline runs and says so, and the warning stays');
restart_with_slots(10);
warnings_become($node, '', 'a repair that a restart has ended is made up for');
is_mirrored($node, 'repairer.public.t', 'TABLE t', '... and the topic has the new values');

#
# A table that it can't mend
#
query($node, q(ALTER TABLE large ALTER size TYPE text USING repeat('x', size)));
my $left = qr/some rows could not be sent.*delivered/;
warnings_become($node, qr/\Alarge rewritten: $left\nlarge rows_missing: $left\z/, 'a row is too large');
query($node, q(TRUNCATE other));
becomes($node, q(SELECT kind FROM kafka.warnings WHERE "table" = 'other'::regclass), '', 'other tables are repaired');
is(logged($node, qr/auto_repair of pipeline "repairer" has compared table public.large;/), 2,
	'... and that one is left alone after two attempts');
query($node, q(ALTER TABLE large ALTER size TYPE int USING length(size)));
warnings_become($node, '', '... until it is altered');

$node->stop;
done_testing();
