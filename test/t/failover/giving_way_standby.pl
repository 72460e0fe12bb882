# The slot of a paused pipeline has no keeper on a standby. It still follows the primary's when its WAL has no more room,
# and the pipeline goes on giving way after a failover.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;
use WalRoom;

my $primary = new_small_node('primary', "max_slot_wal_keep_size = 16MB\nclient_min_messages = error\n");

sub await_room
{
	foreach my $node (@_)
	{
		wait_until { metric($node, 'gws', 'retained_wal_bytes < 13.5 * 2 ^ 20') eq 't' } 'room on ' . $node->name;
	}
	return;
}

create_server($primary);
query($primary, 'CREATE TABLE gws (id int PRIMARY KEY, n int); INSERT INTO gws VALUES (1, 0), (2, 0), (3, 0)');
create_pipeline($primary, 'gws', tables => ['gws']);
my $standby = new_standby($primary, 'standby', 'gws');
query($primary, q{CALL kafka.pause('gws')});
query($primary, 'UPDATE gws SET n = 1; DELETE FROM gws WHERE id = 1');
write_segments($primary, 20, sub { $primary->wait_for_catchup($standby); await_room($primary, $standby) });
query($standby, 'CHECKPOINT');
isnt(query($standby, 'SELECT wal_status FROM pg_replication_slots'), 'lost', "the standby's slot outlasts its limit");

$primary->stop;
$standby->promote;
query($standby, 'INSERT INTO gws VALUES (4, 0); DELETE FROM gws WHERE id = 2');
write_segments($standby, 20, sub { await_room($standby) });
query($standby, q{CALL kafka.resume('gws')});
await_repair($standby, 'gws');
is(topic_rows('gws.public.gws'), '3=1 4=0', 'the promoted server repairs what both servers have passed over');

done_testing();
