# A failover while existing rows are copied: the standby goes on with the copy, and each version of a row is in Kafka once.
use strict;
use warnings;

use CopiedTables;
use Test::More;
use Time::HiRes qw(usleep);
use TransactionalKafka;

seed();

my $primary = new_node('node0', "wal_keep_size = 1GB\n");    # for the standbys
my $tables;

sub is_copied
{
	return query($primary, q(SELECT count(*) = 2 AND bool_and(finished_at IS NOT NULL) FROM kafka.snapshot s )
		  . "WHERE \"table\"::regclass IN ('$tables->{k}'::regclass, '$tables->{n}'::regclass)") eq 't';
}

create_server($primary);
query($primary, 'CREATE TABLE first (id int PRIMARY KEY)');
create_pipeline($primary, 'copying', tables => ['first'], options => { snapshot => 'initial', checkpoint_interval => '5ms' });

# Once behind a chunk, and once at a random moment
foreach my $round (1 .. by_tier(1, 2))
{
	my $standby = PostgreSQL::Test::Cluster->new("node$round");
	my $log = -s $primary->logfile;

	$tables = CopiedTables->new($primary, "fc$round", rows => by_tier(5000, 20000));
	$primary->backup("node$round");
	$standby->init_from_backup($primary, "node$round", has_streaming => 1);
	$standby->append_conf('postgresql.conf', 'hot_standby_feedback = on');
	$standby->start;
	$tables->start_load(rate => by_tier(100, 500));
	wait_for_state($standby, 'copying', 'standby');

	# Kafka must not get what the standby lacks.
	query($primary, q(SELECT kafka.alter_pipeline('copying', '{"standby_confirms": 1}')));
	settle($primary, 'copying');
	set_failpoint($primary, 'snapshot-chunk:wait@3');
	query($primary, "SELECT kafka.add_table('copying', '$_')") foreach @$tables{qw(k n)};
	wait_until { logged($primary, qr/fail-point "snapshot-chunk" waits/, $log) } 'the copy to stand still';
	if ($round == 2)
	{
		set_failpoint($primary, '');
		usleep(rand 300_000);
	}
	note 'the copy has ended before the failover' if is_copied();
	crash($primary);
	$tables->{load}->kill_kill;
	delete $tables->{load};
	$standby->promote;
	$primary = $tables->{node} = $standby;
	$tables->roll_back;
	$tables->start_load(rate => by_tier(100, 500));
	query($primary, q(SELECT kafka.alter_pipeline('copying', '{"standby_confirms": 0}')));    # there is none any more
	wait_for_state($standby, 'copying', 'running');
	settle($primary, 'copying');
	ok(is_copied(), 'the copy is finished');
	$tables->stop_load;
	$tables->check('copying', joined => 1);
}

#
# What a checkpoint relies on must be in the WAL before its end: that a table was dropped during its copy, and that one has to be
# copied again. Here the standby has neither, so Kafka must not get that checkpoint.
#
$primary = new_node('lagged');
create_server($primary);
query($primary, q(CREATE TABLE other (id int PRIMARY KEY); CREATE TABLE dropped (id int PRIMARY KEY); INSERT INTO dropped VALUES (1), (2);
	CREATE TABLE keyed (id int PRIMARY KEY, body text); ALTER TABLE keyed ALTER body SET STORAGE EXTERNAL; INSERT INTO keyed VALUES (1, repeat('x', 5000))));
$primary->backup('late');
my $standby = PostgreSQL::Test::Cluster->new('late');
$standby->init_from_backup($primary, 'late', has_streaming => 1);
$standby->append_conf('postgresql.conf', 'hot_standby_feedback = on');
$standby->start;

# The only copies must be the two that the failover interrupts, so there is no initial one.
create_pipeline($primary, 'late', tables => [ 'other', 'dropped', 'keyed' ],
	options => { snapshot => 'none', topic_partitions => 1, checkpoint_interval => '10min', standby_confirms => 1 });
wait_for_state($standby, 'late', 'standby');

# This checkpoint is made at once, and the next one waits for the interval.
my ($dropper, $locker) = map { $primary->background_psql('postgres', on_error_stop => 1) } 1, 2;
$dropper->query_safe('BEGIN; LOCK TABLE dropped');
query($primary, q(SELECT kafka.resync('late', 'dropped')));
query($primary, 'INSERT INTO other VALUES (1)');
all_sent($primary, 'late');

# The next one has an UPDATE without its large value, and then a table is gone. The standby has the UPDATE, and nothing behind it.
my $log = -s $primary->logfile;
set_failpoint($primary, 'transaction-decoded:wait');
query($primary, 'INSERT INTO other VALUES (2)');
wait_until { logged($primary, qr/"transaction-decoded" waits/, $log) } 'the worker to wait';
query($primary, 'UPDATE keyed SET id = 2');
$locker->query_safe('BEGIN; TRUNCATE keyed');
my $end = query($primary, 'SELECT pg_current_wal_insert_lsn()');
wait_until { query($primary, "SELECT flush_lsn >= '$end' FROM pg_stat_replication") eq 't' } 'the standby';
freeze(query($primary, 'SELECT pid FROM pg_stat_replication'));
set_failpoint($primary, '');
wait_until { logged($primary, qr/will copy the existing rows of table "public.keyed"/) } 'the request';
$dropper->query_safe('DROP TABLE dropped; COMMIT');
wait_until { logged($primary, qr/has no table \S+ to copy any more/, $log) } 'the worker to notice';
query($primary, q(CALL kafka.pause('late')));
crash($primary);
$_->{run}->kill_kill foreach $dropper, $locker;

$standby->promote;
query($standby, q(SELECT kafka.alter_pipeline('late', '{"standby_confirms": 0, "checkpoint_interval": 0}')));
wait_for_state($standby, 'late', 'running');
wait_until { !query($standby, 'SELECT (SELECT count(*) FROM kafka.copy_request) + (SELECT count(*) FROM kafka.snapshot WHERE finished_at IS NULL)') } 'all copies';
query($standby, 'INSERT INTO other VALUES (3)');
all_sent($standby, 'late');
is(join(' ', values_of('after.id', consume('late.public.dropped'))), '1 2', 'a table that was dropped only on the old primary is copied');
is(join(' ', map { length } values_of('after.body', grep { defined $_->{payload} && value($_)->{after} } consume('late.public.keyed'))), '5000', 'a large value that was locked there is sent');
is(join(' ', values_of('after.id', consume('late.public.other'))), '1 2 3', 'other changes are sent once');

done_testing();
