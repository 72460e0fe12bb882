# With default options a failover to an asynchronous standby leaves consumers no row that the database has lost.
use strict;
use warnings;

use PlayedStandby;
use Test::More;
use TransactionalKafka;

my $primary = new_node('primary');
my $gives_up = qr/WARNING:  pipelines go on without a standby/;

sub is_safe { return query($primary, 'SELECT count(*) FROM kafka.check_failover()') eq '0'; }
sub sends_all { return query($_[0], "SELECT kafka.wait_for(timeout => '300s')") eq 't'; }
sub list_ids { return join ' ', values_of('after.id', consume('fastest.public.fastest', @_)); }

create_server($primary);
table_pipeline($primary, 'fastest');

# This receiver of WAL never confirms anything.
my $receiver = PlayedStandby->new($primary);
query($primary, 'INSERT INTO fastest VALUES (2)');
ok(sends_all($primary), 'a standby that keeps no slot is not awaited');
$receiver->disconnect;

query($primary, q(SELECT pg_create_physical_replication_slot('seat')));
my $standby = new_standby($primary, 'standby', 'fastest', "primary_slot_name = 'seat'");
wait_until { is_safe() } 'the primary to know that the standby keeps the slot';
query($primary, 'INSERT INTO fastest VALUES (3)');
all_sent($primary, 'fastest');

$standby->stop;
query($primary, 'INSERT INTO fastest VALUES (4)');
ok(sends_all($primary), 'the pipeline goes on after its standby has gone');
is(logged($primary, $gives_up), 1, '... with a warning');
with_new_worker { start_anew($primary, 'fastest') } $primary, 'fastest';
query($primary, 'INSERT INTO fastest VALUES (5)');
all_sent($primary, 'fastest');
is(logged($primary, $gives_up), 1, 'the next worker does not wait again');

$standby->start;
$primary->wait_for_catchup($standby);
query($primary, 'INSERT INTO fastest VALUES (6)');
all_sent($primary, 'fastest');
$primary->wait_for_catchup($standby);
wait_for_state($standby, 'fastest', 'standby');

freeze(query($primary, 'SELECT pid FROM pg_stat_replication'));
query($primary, 'INSERT INTO fastest VALUES (666)');
wait_until { pipeline_field($primary, 'fastest', 'cause') eq 'awaits_standby_confirms' } 'the pipeline to wait';
is(list_ids(isolation => 'read_uncommitted'), '1 2 3 4 5 6', 'Kafka lacks what the standby lacks');

crash($primary);
$standby->promote;
query($standby, 'INSERT INTO fastest VALUES (7)');
ok(sends_all($standby), 'the promoted server goes on');
is(list_ids(), '1 2 3 4 5 6 7', 'consumers have the rows of the new primary');
is(logged($standby, $gives_up), 0, 'it has not waited for a standby');

done_testing();
