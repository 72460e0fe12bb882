# kafka.check_failover() names each thing that a failover lacks, on the primary and on the standby, and then nothing more.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $primary = new_node('primary', "wal_keep_size = 1GB\n");    # for the standby
my $standby = PostgreSQL::Test::Cluster->new('standby');

sub problems { return query($_[0], q(SELECT concat_ws(': ', pipeline, standby, problem) FROM kafka.check_failover() ORDER BY 1)) }

# Waits until the server names exactly these problems, because a standby needs a moment for everything.
sub finds
{
	my ($node, $expected, $name) = @_;
	my $last = '';

	eval { wait_until { ($last = problems($node)) =~ /^$expected$/ } 'the problems' };
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return like($last, qr/^$expected$/, $name);
}

sub restart_with
{
	my (%settings) = @_;

	query($standby, "ALTER SYSTEM SET $_ = '$settings{$_}'") foreach sort keys %settings;
	return $standby->restart;
}

create_server($primary);
table_pipeline($primary, 'checked');
finds($primary, 'no standby is connected', 'a server alone');

query($primary, q(SELECT pg_create_physical_replication_slot('seat', true)));
$primary->backup('online');
$standby->init_from_backup($primary, 'online', has_streaming => 1);
$standby->append_conf('postgresql.conf', <<'CONF');
primary_slot_name = 'seat'
shared_preload_libraries = ''
wal_receiver_status_interval = 1s
CONF
$standby->start;

my $feedback = 'hot_standby_feedback is off on this standby, so .*';
finds($standby, "$feedback\nthe library is not preloaded on this standby", 'a standby without any setting');
finds($primary, 'standby: the standby has no replication slot of a pipeline, or its hot_standby_feedback is off', 'what the primary sees of it');

restart_with(shared_preload_libraries => 'transactional_kafka', hot_standby_feedback => 'on', wal_level => 'replica');
finds($standby, 'checked: .*wal_level.*', 'wal_level') if query($primary, 'SHOW server_version_num') < 190000;

query($standby, q(SELECT pg_create_physical_replication_slot('other')));
restart_with(wal_level => 'logical', max_replication_slots => 1);
finds($standby, 'checked: all replication slots are in use', 'max_replication_slots');

restart_with(max_replication_slots => 10);
finds($standby, '', 'nothing is left on the standby');
is(state($standby, 'checked'), 'standby', 'which keeps the slot');
finds($primary, '', 'nor on the primary');
query($primary, q(SELECT kafka.alter_pipeline('checked', '{"standby_confirms": 0}')));
finds($primary, 'checked: standby: Kafka may get transactions that this asynchronous standby lacks, .*', 'a pipeline that does not wait');
query($primary, q(SELECT kafka.alter_pipeline('checked', '{"standby_confirms": null}')));

restart_with(primary_slot_name => '');
finds($standby, 'this standby has no replication slot on the server that it streams from, so .* holds up VACUUM there, for all tables', 'feedback without a slot');
finds($primary, 'standby: the standby has no replication slot here, so .* holds up VACUUM, for all tables', '... as the primary sees it');
restart_with(primary_slot_name => 'seat');
finds($primary, '', 'the slot is in use again');

query($primary, q(CALL kafka.pause('checked')));
wait_for_state($standby, 'checked', 'stopped');
finds($standby, '', 'a paused pipeline has its slot');
query($standby, 'SELECT pg_drop_replication_slot(' . quote(pipeline_field($standby, 'checked', 'slot_name')) . ')');
finds($standby, 'checked: it has no replication slot on this standby', 'unless somebody drops it');
query($primary, q(CALL kafka.resume('checked')));
finds($standby, '', 'and a running one gets it again');

query($primary, 'CREATE ROLE watcher IN ROLE pg_monitor; CREATE ROLE somebody');
is(query($primary, 'SET ROLE watcher; SELECT count(*) FROM kafka.check_failover()'), '0', 'pg_monitor may ask');
fails_with($primary, 'SET ROLE somebody; SELECT kafka.check_failover()', qr/permission denied for function check_failover/, 'others may not');

query($primary, q(CALL kafka.pause('checked')));
query($primary, 'SELECT pg_drop_replication_slot(' . quote(pipeline_field($primary, 'checked', 'slot_name')) . ')');
finds($primary, 'checked: it has no replication slot on the primary, so .*', 'a slot that is lost on the primary');

$primary->stop;
finds($standby, 'this standby is not connected to the primary, so it may lack transactions that Kafka has', 'a standby alone');

done_testing();
