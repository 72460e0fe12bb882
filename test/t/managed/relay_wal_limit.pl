# With "confirm": "kafka" a stopped pipeline doesn't cost the slot of a source that limits max_slot_wal_keep_size.
use strict;
use warnings;

use ManagedSource;
use Manual qw(read_section);
use Metrics qw(exporter_queries);
use Test::More;
use TransactionalKafka;

my $source  = new_source('source');
my $relay   = new_relay('relay');
my $slot    = q(FROM pg_replication_slots WHERE slot_name = 'kafka_relay_wl');
my $options = q(options => '{"store": false, "confirm": "kafka", "adopt": true}');
my $matters = qr/the relay's disk now matters/;
my $holds   = qr/^running\|the source keeps its WAL until pipeline "wl" has committed it in Kafka\|/;
my $create  = q(CALL kafka.create_pipeline('wl', 'kafka', options => '{"include": "public.t", "topic_partitions": 1,
	"column_rules": [{"pattern": ".*[.]email", "mask": "omit"}]}'));
my ($metrics)   = map { $_->{query} } grep { $_->{name} eq 'transactional_kafka_relay' } exporter_queries();
my ($at_source) = read_section('runbook', 'A relay is down') =~ /```sql\n(.*?);\n```/s;
my $version     = 0;

# Returns a position after the change.
sub change_row
{
	query($source, 'UPDATE t SET n = ' . ++$version);
	return query($source, 'SELECT pg_current_wal_lsn()');
}

sub has_passed { return query($source, "SELECT confirmed_flush_lsn >= '$_[0]' $slot") eq 't'; }

sub await_slot
{
	my ($position) = @_;

	wait_until { has_passed($position) } "the slot to pass $position";
	return;
}

# Writes segments of 16 MB. The limit is 8 of them. Beyond 6 the source waits for the relay, as a slower one would.
sub write_wal
{
	my ($segments) = @_;

	foreach (1 .. $segments)
	{
		change_row();
		query($source, 'SELECT pg_switch_wal()');
		wait_until {
			query($source, 'CHECKPOINT');
			query($source, "SELECT pg_current_wal_lsn() - restart_lsn < 6 * 2 ^ 24 $slot") eq 't'
		} 'the source to release WAL';
	}
	return;
}

sub release_wal
{
	wait_until {
		query($source, 'CHECKPOINT');
		query($source, "SELECT pg_current_wal_lsn() - restart_lsn < 2 ^ 23 $slot") eq 't'
	} 'the source to release all WAL';
	return;
}

sub read_metric { return query($relay, "SET ROLE pg_monitor; SELECT relies_on_disk FROM ($metrics) q"); }

query($source, q(CREATE TABLE t (id int PRIMARY KEY, n int, email text); INSERT INTO t VALUES (1, 0, 'secret');
	CREATE ROLE watcher));
create_relay($relay, 'wl', $source, $options);

# Without a limit, and without a pipeline, nothing but an open transaction retains this WAL.
my $session = open_session($source);
$session->('BEGIN; SELECT txid_current()');
query($source, 'SELECT pg_logical_emit_message(false, current_user, current_user); SELECT pg_switch_wal()') for 1 .. 5;
await_slot(query($source, 'SELECT pg_current_wal_lsn()'));
query($source, q(ALTER SYSTEM SET max_slot_wal_keep_size = '128MB'; SELECT pg_reload_conf()));
query($relay, $create);
catch_up($relay);
query($relay, q(CALL kafka.pause('wl')));
my $position = change_row();
relay_becomes($relay, $holds, 'the slot waits for Kafka if a confirmation would release next to nothing');
is(query($relay, 'SELECT source_retained_wal_bytes > source_wal_until_slot_lost_bytes FROM kafka.relays'), 't',
	'the open transaction keeps that slot above half of its limit');
ok(!has_passed($position), 'the slot has the change that Kafka lacks');
is(read_metric(), 0, 'the metric for the alert is 0');
$session->('COMMIT');

write_wal(10);
relay_becomes($relay, qr/^running\|pipeline "wl" is behind; $matters.*\|The view .* Keep the relay's disk/,
	'above half of the limit the reason says that the disk matters, and for which pipeline');
is(read_metric(), 1, 'the metric for the alert is 1');
release_wal();
wait_until { query($relay, 'SELECT relies_on_disk FROM kafka.relay') eq 't' } 'the relay to store its state';
crash($relay);
$relay->start;
relay_becomes($relay, $matters, 'the reason outlasts a crash, although the slot now retains little');
await_slot(change_row());

query($relay, q(SELECT kafka.alter_pipeline('wl', '{"standby_confirms": 1}')));
$position = change_row();
my $since = query($source, q(SELECT now() + interval '4s'));
wait_until { query($relay, "SELECT (heartbeat ->> 'at')::timestamptz > '$since' FROM kafka.relay") eq 't' }
'two later heartbeats';
ok(!has_passed($position), 'the slot still waits for the standbys that a pipeline awaits');
query($relay, q(SELECT kafka.alter_pipeline('wl', '{"standby_confirms": 0}')));
await_slot($position);

query($relay, q(CALL kafka.resume('wl')));
catch_up($relay);
is_deeply([ values_of('after.n', consume('wl.public.t')) ], [ 0 .. $version ], 'each change comes once');
relay_becomes($relay, qr/^running\|\|/, 'the reason ends when the pipeline has caught up');

# The relay can't write its notes, which hold the slot too.
query($source, q(ALTER TABLE kafka_relay_wl.message ADD CONSTRAINT broken CHECK (NOT body ? 'note') NOT VALID;
	CREATE TABLE other (id int PRIMARY KEY)));
relay_becomes($relay, qr/^running\|it can't keep its notes[^;]*\|/, 'notes that are outdated hold the slot');
write_wal(9);
relay_becomes($relay, qr/^running\|it can't keep its notes.*; $matters/, 'outdated notes do not cost the slot');
query($source, 'ALTER TABLE kafka_relay_wl.message DROP CONSTRAINT broken');
relay_becomes($relay, qr/^running\|\|/, 'the reason ends when the notes are written');

release_wal();
wait_until { query($relay, 'SELECT relies_on_disk FROM kafka.relay') eq 'f' } 'the relay to store its state';
catch_up($relay);
query($relay, q(CALL kafka.pause('wl')));
my $sent = $version;
$position = change_row();
$relay->restart;
relay_becomes($relay, $holds, 'below half of the limit the slot waits for Kafka again, also after a restart');
ok(!has_passed($position), 'the slot again has the change that Kafka lacks');

# The relay is lost while its disk matters. By then no rule matches the hidden column.
query($source, 'ALTER TABLE t RENAME email TO contact');
write_wal(6);
relay_becomes($relay, $matters, 'the disk matters a third time');
await_slot(change_row());
like(query($source, "SET ROLE watcher; $at_source"), qr/^kafka_relay_wl\|t\|reserved\|\d+\|\d+$/,
	"the runbook's query at the source shows a relay that runs");
wait_until { query($source, q(SELECT count(*) FROM kafka_relay_wl.message
	WHERE NOT body ? 'until' AND body @> '{"note": {"relies_on_disk": true}}')) } 'the note that the disk matters';
lose_relay($relay, $source);
like(query($source, "SET ROLE watcher; $at_source"), qr/^kafka_relay_wl\|f\|reserved\|\d+\|\d+$/,
	"the runbook's query at the source shows a relay that is down");
change_row();

$relay = new_relay('successor');
create_relay($relay, 'wl', $source, $options);
query($relay, $create);
wait_until { pipeline_field($relay, 'wl', 'cause') eq 'needs_lost_disk' } 'the successor to ask';

# A relay may be lost before it has written that note. The positions show the gap too.
query($relay, q(UPDATE kafka.relay_lost_note SET note = note - 'relies_on_disk'));
is( query($relay, q(SELECT gap, cause FROM kafka.relay r, kafka.pipeline p, generate_series(0, 1) gap,
		kafka.relay_check_heir(p, (r.adoption ->> 'confirmed')::pg_lsn - gap, true) WHERE reason IS NOT NULL)),
	'1|needs_lost_disk', 'without the note a successor asks only if Kafka ends before the slot');
query($relay, pipeline_field($relay, 'wl', 'hint') =~ /for good, (SELECT .*)\./);
catch_up($relay);

# The automatic repair may have removed the warning from the view by now.
is(logged($relay, qr/WARNING:  pipeline "wl": table public.t .* no longer has transactions that Kafka may lack/), 1,
	'a successor warns of the gap');
my @records = consume('wl.public.t');
is_deeply([ values_of('after.n', @records) ], [ 0 .. $sent, $version ], 'the successor sends what the slot has');
is(scalar(grep { $_->{payload} =~ /secret/ } @records), 0, 'the successor hides the renamed column');

done_testing();
