# With default options a relay waits for its own standby, and so does the slot at its source. So a failover of the relay
# neither loses nor repeats a change.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my ($source, $relay) = (new_source('source'), new_relay('relay'));

sub list_ids { return join ' ', values_of('after.id', consume('relay_standby.public.orders')); }

query($source, 'CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1)');
create_relay($relay, 'rs', $source, q(options => '{"confirm": "disk"}'));
create_pipeline($relay, 'relay_standby', options => { include => '.*', topic_partitions => 1 });
query($relay, q(SELECT pg_create_physical_replication_slot('seat')));
my $standby = new_standby($relay, 'standby', 'relay_standby', "primary_slot_name = 'seat'");
wait_until { query($relay, 'SELECT count(*) FROM kafka.check_failover()') eq '0' } 'a safe failover';
catch_up($relay);

freeze(query($relay, 'SELECT pid FROM pg_stat_replication'));
query($source, 'INSERT INTO orders VALUES (2)');
relay_becomes($relay, qr/^running\|the source keeps its WAL until the relay's standbys have/, 'the standby is awaited');
is(list_ids(), '1', 'Kafka lacks what the standby lacks');

crash($relay);
$standby->promote;
query($source, 'INSERT INTO orders VALUES (3)');
catch_up($standby);
is(list_ids(), '1 2 3', 'the promoted relay sends each change once');

done_testing();
