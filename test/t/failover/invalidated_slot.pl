# From PostgreSQL 16 on replay invalidates a standby's slot if the primary has removed catalog rows that the slot needs.
# Replay then waits for the slot's process, which must give way even if the request interrupts its query.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $primary = new_node('primary', '', start => 0);
plan skip_all => 'slots are invalidated by replay from PostgreSQL 16 on' if $primary->pg_version < 16;
$primary->start;
create_server($primary);
table_pipeline($primary, 'conflict');
my $standby = new_standby($primary, 'standby', 'conflict', 'hot_standby_feedback = off');
my $slot = pipeline_field($primary, 'conflict', 'slot_name');
my $keeper = worker_pid($standby, 'conflict');
my $locker = $primary->background_psql('postgres');

# The primary loses its slot, so that VACUUM may remove the rows. A locked index makes the keeper's query last.
set_failpoint($primary, 'recovery-start:wait');
terminate_worker($primary, 'conflict');
wait_until { logged($primary, qr/fail-point "recovery-start" waits/) } 'the next start';
query($primary, "SELECT pg_drop_replication_slot('$slot'); CREATE TABLE gone (); DROP TABLE gone");
$locker->query_safe('BEGIN; REINDEX INDEX kafka.pipeline_pkey; SELECT pg_switch_wal()');
$primary->wait_for_catchup($standby);
query($standby, 'SELECT pg_wal_replay_pause()');
query($primary, 'VACUUM pg_class');
$locker->quit;
query($primary, 'CREATE TABLE replayed ()');
wait_until { query($standby, "SELECT 1, pg_wal_replay_resume() FROM pg_locks WHERE pid = $keeper AND NOT granted") }
'the keeper in its query';

wait_until { query($standby, q(SELECT to_regclass('replayed'))) } 'replay to go on';
is(logged($standby, qr/terminating process $keeper to release replication slot/), 1, 'replay has asked for the slot');
ok((wait_until { (worker_pid($standby, 'conflict') // 0) != $keeper } 'the end of the keeper'),
	'… and the keeper has ended');

done_testing();
