# A relay without options keeps each change at the source until Kafka has it, and the same calls replace it when it is
# lost. While it is alive, a second relay of its name takes nothing from it.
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

my $claimed = 'SELECT relay FROM kafka_relay_df.heartbeat';
my $id      = query($first, 'SELECT id FROM kafka.relay');
my $refusal = qr/ERROR:  the source already has a relay "df", .*HINT:  Choose another name/s;

# The versions of the notes, of the publications' tables and of the relay's functions
sub list_objects
{
	return query($source, q(SELECT xmin::text FROM kafka_relay_df.message WHERE body #>> '{note, is}' = 'pipeline'
			AND NOT body ? 'until'
		UNION ALL SELECT xmin::text FROM pg_publication_rel
		UNION ALL SELECT xmin::text FROM pg_proc WHERE pronamespace = 'kafka_relay_df'::regnamespace ORDER BY 1));
}

sub pause_first
{
	query($first, q(CALL kafka.pause('df')));
	wait_until { query($source, q(SELECT count(*) FROM kafka_relay_df.message
		WHERE NOT body ? 'until' AND body -> 'note' ? 'paused')) } 'the note of the pause';
	return;
}

catch_up($first);
await_notes($source);
my $objects = list_objects();
like(try_sql($second, $create_relay), $refusal, 'a second relay is refused while the first one streams');
is(list_objects(), $objects, 'that attempt has changed nothing at the source');
pause_first();
stop_applying($first, $source);
$objects = list_objects();

# Heartbeats aren't faster in a test, so the second relay must watch for the usual time.
query($second, 'ALTER SYSTEM SET transactional_kafka.test_speedup = 1');
$second->reload;
like(try_sql($second, $create_relay), $refusal, 'a relay with a free slot and a paused pipeline is alive too');
query($second, 'ALTER SYSTEM RESET transactional_kafka.test_speedup');
$second->reload;
is(query($second, 'SELECT count(*) FROM kafka.relays'), 0, 'the refused relay is gone');
is(list_objects() . query($source, $claimed), $objects . $id, 'the refused relay has changed nothing at the source');
query($first, q(ALTER SUBSCRIPTION kafka_relay_df ENABLE; CALL kafka.resume('df')));

# A relay that is down looks like a lost one.
lose_relay($first, $source, comes_back => 1);
query($second, $create_relay);
isnt(query($source, $claimed), $id, 'a relay that is down is adopted');
query($second, q(CALL kafka.drop_relay('df')));
is(query($source, $claimed), $id, 'it gets its slot back when the second relay is dropped');

query($second, "$create_relay; " . $create_pipeline =~ s/\}/, "envelope": "plain"}/r);
query($source, q(UPDATE orders SET state = 'open'));
$first->start;
relay_becomes($second, qr/^failed\|another relay of this name has the slot\|.*drop_relay/,
	'the second relay gives way when the first one comes back');
wait_until { list_states() eq 'new open' } 'the first relay to send';
is(pipeline_field($first, 'df', 'state'), 'running', 'the first relay goes on by itself');
query($second, q(CALL kafka.drop_pipeline('df', force => true); CALL kafka.drop_relay('df')));
relay_becomes($first, qr/^running\|\|/, 'the first relay outlasts the second one');

# Only the relay's disk and the source's slot have the two updates when the relay is lost.
catch_up($first);
await_notes($source);
pause_first();
query($source, "UPDATE orders SET state = '$_'") foreach qw(paid shipped);
my $written = query($source, 'SELECT pg_current_wal_lsn()');
relay_becomes($first, qr/^running\|the source keeps its WAL until pipeline "df"/, 'a paused pipeline holds the slot');
is(query($source, "SELECT confirmed_flush_lsn < '$written' FROM pg_replication_slots"), 't',
	'the source keeps the changes that Kafka lacks');
lose_relay($first, $source, comes_back => 1, keeps_pauses => 1);
query($second, "$create_relay; $create_pipeline");
wait_until { query($second, 'SELECT adoption IS NULL FROM kafka.relay') eq 't' } 'the end of the adoption';
wait_until { pipeline_field($second, 'df', 'state') eq 'stopped' } 'the pause';
is(list_states(), 'new open', 'the new relay keeps the pause');
query($second, q(CALL kafka.resume('df')));
catch_up($second);
is(list_states(), 'new open paid shipped', 'the same calls replace the lost relay, and each change comes once');

$first->start;
relay_becomes($first, qr/^failed\|.*another relay.*shut this server down/, 'a replaced relay gets nothing back');
like(try_sql($first, q(CALL kafka.resume('df'))), qr/another relay has adopted the slot/, 'its pipeline stays off');
query($source, q(UPDATE orders SET state = 'closed'));
catch_up($second);
is(list_states(), 'new open paid shipped closed', 'only the new relay sends');

done_testing();
