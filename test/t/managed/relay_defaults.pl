# A relay without options keeps each change at the source until Kafka has it, and the same calls replace it when it is
# lost.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my ($first, $second) = map { new_relay($_) } qw(first second);
my $create_relay    = "CALL kafka.create_relay('df', " . quote(address_of($source)) . ", include => 'public[.].*')";
my $create_pipeline = q(CALL kafka.create_pipeline('df', 'kafka', options => '{"include": "public[.].*"}'));
my $options         = 'SELECT store, confirm FROM kafka.relay';

sub list_states { return join ' ', map { value($_)->{after}{state} } consume('df.public.orders'); }

query($source, q(CREATE TABLE orders (id int PRIMARY KEY, state text); INSERT INTO orders VALUES (1, 'new')));
query($first, "$create_relay; $create_pipeline");
catch_up($first);
is(query($first, $options), '"auto"|kafka', 'the defaults of a relay');
query($first, q(CALL kafka.alter_relay('df', options => '{"store": false, "confirm": "disk"}')));
query($first, q(CALL kafka.alter_relay('df', options => '{}')));
is(query($first, $options), 'false|disk', 'alter_relay() keeps the options that it does not name');
query($first, q(CALL kafka.alter_relay('df', options => '{"store": null, "confirm": null}')));
is(query($first, $options), '"auto"|kafka', 'a null gives an option its default');

# Only the relay's disk and the source's slot have the two updates when the relay is lost.
catch_up($first);
await_notes($source);
query($first, q(CALL kafka.pause('df')));
query($source, "UPDATE orders SET state = '$_'") foreach qw(paid shipped);
my $written = query($source, 'SELECT pg_current_wal_lsn()');
relay_becomes($first, qr/^running\|the source keeps its WAL until pipeline "df"/, 'a paused pipeline holds the slot');
is(query($source, "SELECT confirmed_flush_lsn < '$written' FROM pg_replication_slots"), 't',
	'the source keeps the changes that Kafka lacks');
lose_relay($first, $source);
query($second, "$create_relay; $create_pipeline");
catch_up($second);
is(list_states(), 'new paid shipped', 'the same calls replace the lost relay, and each change comes once');

done_testing();
