# From PostgreSQL 17 on a standby can copy the primary's logical slots.  A pipeline's slot is one of them, and Kafka gets
# nothing that the standbys of synchronized_standby_slots lack.  So a pipeline goes on after a failover, exactly once.
use strict;
use warnings;

use Scenario qw(is_caught_up);
use Test::More;
use TransactionalKafka;

my $primary = new_node('primary', '', start => 0);
plan skip_all => 'slots are synchronized from PostgreSQL 17 on' if $primary->pg_version < 17;
$primary->append_conf('postgresql.conf', "synchronized_standby_slots = 'standby'");
$primary->start;

my $standby = PostgreSQL::Test::Cluster->new('standby');
query($primary, q(SELECT pg_create_physical_replication_slot('standby', true)));
$primary->backup('online');
$standby->init_from_backup($primary, 'online', has_streaming => 1);
$standby->append_conf('postgresql.conf', join "\n",
	"primary_slot_name = 'standby'",
	'primary_conninfo = ' . quote($primary->connstr('postgres') . ' application_name=standby'),
	'hot_standby_feedback = on',
	"synchronized_standby_slots = ''");
$standby->start;
$primary->wait_for_catchup($standby);

create_server($primary);
table_pipeline($primary, 'synced');
my $slot = pipeline_field($primary, 'synced', 'slot_name');
my $rows = 1;
$primary->wait_for_catchup($standby);

# Until then the standby keeps a slot of its own, which would be in the way of the copy.
wait_for_state($standby, 'synced', 'standby');
is(query($standby, 'SELECT synced FROM pg_replication_slots'), 'f', 'without the setting the standby keeps its own slot');
query($standby, 'ALTER SYSTEM SET sync_replication_slots = on');
query($standby, q(ALTER SYSTEM SET primary_slot_name = ''));
$standby->reload;
wait_until { pipeline_field($standby, 'synced', 'reason') =~ /^PostgreSQL copies its replication slot/ } 'the pipeline to leave it to PostgreSQL';
wait_until
{
	query($standby, 'SELECT problem, hint FROM kafka.check_failover() WHERE pipeline IS NOT NULL') eq 'it has no replication slot on this standby|'
	  . 'sync_replication_slots needs hot_standby_feedback, primary_slot_name and a dbname in primary_conninfo.'
}
'check_failover() to miss the copy';
query($standby, 'ALTER SYSTEM RESET primary_slot_name');
$standby->reload;

sub insert
{
	my ($node) = @_;
	query($node, 'INSERT INTO synced VALUES (' . ++$rows . ')');
	return;
}

is(query($primary, "SELECT failover FROM pg_replication_slots WHERE slot_name = '$slot'"), 't', 'the slot is made for failover');

# All servers of a cluster may have the same settings.
query($primary, 'ALTER SYSTEM SET sync_replication_slots = on');
$primary->reload;
wait_until { query($primary, 'SHOW sync_replication_slots') eq 'on' } 'the setting';
is(query($primary, q(SELECT problem FROM kafka.check_failover() WHERE problem ~ 'has no replication slot on')), '', 'check_failover() finds the slot on the primary');
insert($primary);
is_sent('synced', [ 1 .. $rows ]);

#
# Without the standby
#
$standby->stop;
insert($primary);
is(query($primary, q(SELECT kafka.wait_for(timeout => '1s'))), 'f', 'Kafka does not get what the standby lacks');
is_deeply([ values_of('after.id', consume('synced.public.synced', isolation => 'read_uncommitted')) ],
	[ 1 .. $rows - 1 ], '… not even in an open transaction');
my $late = qr/WARNING:  replication slot "standby" specified in parameter "synchronized_standby_slots" does not have active_pid/;
wait_until { logged($primary, $late) } 'the log to name the standby';
$standby->start;
is_sent('synced', [ 1 .. $rows ]);

# A slot is copied once it has moved beyond what the standby still has of the catalogs.
sub await_copy
{
	return wait_until
	{
		insert($primary);
		query($primary, 'SELECT pg_log_standby_snapshot()');
		query($standby, "SELECT synced AND NOT temporary FROM pg_replication_slots WHERE slot_name = '$slot'") eq 't'
	}
	'the standby to have the slot';
}

#
# The setting is switched off for a while
#
await_copy();
query($standby, 'ALTER SYSTEM SET sync_replication_slots = off');
$standby->reload;
insert($primary);
wait_until { pipeline_field($standby, 'synced', 'reason') =~ /^keeps its replication slot/ } 'the keeper';
is(query($standby, 'SELECT synced, active FROM pg_replication_slots'), 'f|t', 'the keeper takes over the copy');
query($standby, 'ALTER SYSTEM SET sync_replication_slots = on');
$standby->reload;

#
# Failover
#
await_copy();
wait_until { query($_, 'SELECT count(*) FROM kafka.check_failover()') eq '0' } 'a safe failover' foreach $primary, $standby;

# Few enough rows to compare them all, and still a load when the server dies
my $load = background_sql($primary,
	'DO $$BEGIN FOR i IN 1000 .. 1000000 LOOP INSERT INTO synced VALUES (i); COMMIT; PERFORM pg_sleep(0.001); END LOOP; END$$');
wait_until { query($primary, 'SELECT max(id) FROM synced') >= 1100 } 'the load';
is_caught_up($primary, 'synced', 'Kafka has a part of the load');
crash($primary);
$load->{run}->finish;
$standby->append_conf('postgresql.conf', "synchronized_standby_slots = 'standby'");    # as on the old primary
$standby->reload;
$standby->promote;
wait_until { logged($standby, qr/replication slot "standby" specified in parameter "synchronized_standby_slots" does not exist/) } 'the pipeline to wait for a standby';
is(state($standby, 'synced'), 'starting', 'a standby that is still configured holds up the promoted server');
like(pipeline_field($standby, 'synced', 'hint'), qr/correct .*synchronized_standby_slots/, '… and the view says so');
query($standby, q(ALTER SYSTEM SET synchronized_standby_slots = ''));
$standby->reload;
wait_for_state($standby, 'synced', 'running');
query($standby, 'INSERT INTO synced VALUES (2000000)');
is_caught_up($standby, 'synced', 'the pipeline goes on after the promotion');
is_deeply([ values_of('after.id', consume('synced.public.synced')) ],
	[ split /\n/, query($standby, 'SELECT id FROM synced ORDER BY id') ],
	'… and the topic has what the table has, once and in order');

done_testing();
