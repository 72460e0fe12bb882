# The hints of a relay with "confirm": "kafka" lose and repeat no event: after a restore from a backup, after the loss
# of a pipeline's slot, and on a relay that was replaced. A relay whose slot somebody has advanced goes on by itself.
use strict;
use warnings;

use Hints qw(follow_hint follow_warning_hint);
use ManagedSource;
use Test::More;
use TransactionalKafka;
use Verify qw(plant);

my $source = new_source('source');
my $relay  = new_relay('first');
my $slot   = q(FROM pg_replication_slots WHERE slot_name = 'kafka_relay_rr');
my $last   = 0;

sub set_up
{
	create_relay($relay, 'rr', $source, q(options => '{"store": false, "confirm": "kafka", "adopt": true}'));
	create_pipeline($relay, 'rr', settle => 0, tables => ['outbox'], options => { topic_partitions => 1,
		tables => { outbox => { route => 'outbox' } } });
	return catch_up($relay);
}

sub write_event
{
	my $id = $_[0] // ++$last;

	return query($source, "BEGIN; INSERT INTO outbox VALUES ($id, 'rr', 'k', 't', $id); DELETE FROM outbox; COMMIT");
}

sub has_all_events
{
	my ($name) = @_;

	catch_up($relay);
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is(join(' ', map({ $_->{payload} } consume('outbox.event.rr')),
			split /\n/, query($relay, 'SELECT kind FROM kafka.warnings')), join(' ', 1 .. $last), $name);
}

sub await_confirmation
{
	my $position = query($source, 'SELECT pg_current_wal_lsn()');

	wait_until { query($source, "SELECT confirmed_flush_lsn >= '$position' $slot") eq 't' } 'the slot to move';
	return;
}

sub read_handover
{
	return query($source,
		"SELECT confirmed_flush_lsn, ARRAY(SELECT body::text FROM kafka_relay_rr.message ORDER BY 1) $slot");
}

sub await_hint
{
	my ($states) = @_;

	return wait_until { query($relay, "SELECT hint FROM kafka.pipelines WHERE state ~ '$states'") } "the state $states";
}

sub hint_for_checkpoint
{
	my ($id) = @_;
	my $topic = pipeline_field($relay, 'rr', 'progress_topic');
	my $newest = (consume($topic))[-1];

	plant($topic, { key => $newest->{key}, value => $newest->{payload} =~ s/"checkpoint":"?\K\d+/$id/r });
	try_sql($relay, q(CALL kafka.resume('rr')));
	return await_hint('diverged');
}

sub follow_adoption_hint
{
	my ($hint, $name) = @_;

	unlike($hint, qr/accept_position|resync_relay/, "the hint that leads to the relay \"$name\" gives up no change");
	return follow_hint($relay, $hint, [
		[ qr/Shut this server down/, sub { lose_relay($relay, $source, comes_back => 1) } ],
		[ qr/create the relay on an empty server with "adopt": true, and then its pipelines/,
			sub { $relay = new_relay($name); set_up() } ] ]);
}

query($source, <<'SQL');
CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload text);
CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY RANGE (id);
SQL
set_up();

#
# A restore. The backup lacks a table that has all columns of a partitioned one.
#
$relay->stop;
$relay->backup_fs_cold('old');
$relay->start;
query($source, 'CREATE TABLE later (id int PRIMARY KEY)');
write_event();
catch_up($relay);
await_confirmation();
lose_relay($relay, $source, comes_back => 1);
query($source, 'INSERT INTO later VALUES (1)');
write_event();

my $handover = read_handover();
my $restored = PostgreSQL::Test::Cluster->new('restored');
$restored->init_from_backup($relay, 'old');
$restored->start;
$relay = $restored;
like(relay_becomes($relay, qr/^failed\|.*as after a restore of the relay/, 'a restored relay does not stream'),
	qr/kafka.pipelines/, 'the hint of a restored relay leads to those of its pipelines');
my $hint = await_hint('diverged|fenced');
is(read_handover(), $handover, 'a restored relay changes neither the slot nor the notes at the source');
follow_adoption_hint($hint, 'second');
has_all_events('after a restore each event comes once, without a warning');

#
# The replaced relay comes back.
#
$restored->start;
relay_becomes($restored, qr/^failed\|.*belong to another relay.*shut this server down/, 'a replaced relay says so');
$restored->stop;

#
# Somebody advances the slot past an event, and past the description of a table.
#
await_confirmation();
$relay->stop;
wait_until { query($source, "SELECT active $slot") eq 'f' } 'the slot to be free';
query($source, 'CREATE TABLE missed (id int PRIMARY KEY)');
write_event();
query($source, q(SELECT pg_replication_slot_advance('kafka_relay_rr', pg_current_wal_lsn())));
query($source, 'INSERT INTO missed VALUES (1)');
$relay->start;
catch_up($relay);
is(query($relay, q(SELECT state FROM kafka.relay_tables WHERE "table" = 'missed'::regclass)), 'streaming',
	'a relay goes on after its slot was advanced, and takes no plain table for a former partition');
follow_warning_hint($relay, 'outbox', 'skipped',
	[ [ qr/Insert the missing events again at the source/, sub { write_event($last) } ], qr/dismiss/ ]);
has_all_events('the hint of the warning brings the event that the slot has lost');

#
# The pipeline loses its own slot, with an event that the source's slot still has.
#
await_confirmation();
query($relay, q(CALL kafka.pause('rr')));
write_event();
query($relay, 'SELECT pg_drop_replication_slot(slot_name) FROM kafka.pipelines');
try_sql($relay, q(CALL kafka.resume('rr')));
$hint = await_hint('slot_lost');
if (is_check_all())
{
	follow_adoption_hint($hint, 'third');
	has_all_events("after the loss of a pipeline's slot each event comes once, without a warning");

	# An unreported partition has had a change, and is gone.
	stop_applying($relay, $source);
	migrate_unreported($source, q(CREATE TABLE gone PARTITION OF parted DEFAULT; INSERT INTO parted VALUES (1);
		DROP TABLE gone));
	write_event();
	query($relay, 'ALTER SUBSCRIPTION kafka_relay_rr ENABLE');
	follow_adoption_hint(relay_becomes($relay, qr/^failed\|.*gone was a partition/, 'the relay stops for a partition'),
		'fourth');
	has_all_events('the events after the change of an unknown partition come once');

	stop_applying($relay, $source);
	write_event();
	follow_warning_hint($relay, 'outbox', 'subscription_stopped', [ [ qr/FROM kafka.relays says why/,
		sub { run_hint($relay, relay_becomes($relay, qr/^stopped/, 'the relay says why it applies nothing')) } ] ]);
	wait_until { !query($relay, 'SELECT count(*) FROM kafka.warnings') } 'the end of the warning';
	has_all_events('the hint of subscription_stopped leads to that of the relay, which loses no event');

	# pg_upgrade leaves a subscription without its tables.
	stop_applying($relay, $source);
	write_event();
	query($relay, 'SELECT kafka.relay_subscribe(srrelid, false) FROM pg_subscription_rel');
	$relay->restart;
	like((wait_until { query($relay, q(SELECT hint FROM kafka.warnings WHERE kind = 'subscription_copying')) }
		'the warning'), qr/FROM kafka.relays says why/, 'the hint of subscription_copying leads to that of the relay');
	$hint = relay_becomes($relay, qr/^failed\|its subscription has no tables/, 'the relay stops without its tables');
	follow_adoption_hint($hint =~ s/^If a call of resync_relay was interrupted.*?Otherwise//r, 'fifth');
	has_all_events('the events that have waited for a subscription without tables come once');

	# Kafka has a later checkpoint than the pipeline knows, or has lost one.
	query($relay, q(CALL kafka.pause('rr')));
	like(hint_for_checkpoint(777777), qr/^Shut this server down/, 'if Kafka is ahead, the hint is an adoption');
	like(hint_for_checkpoint(1), qr/^Unless this server is a clone, CALL kafka.accept_position\('rr', /,
		'if Kafka has lost a checkpoint, the hint is no adoption');
	query($relay, q(CALL kafka.alter_relay('rr', options => '{"confirm": "disk"}')));
	like(hint_for_checkpoint(777777), qr/^If a new relay has replaced this one, shut .* CALL kafka.accept_position/,
		'with "confirm": "disk" the hint keeps a replaced relay from fencing its successor');
}
else
{
	like($hint, qr/^Shut this server down.*"adopt": true/, "the hint for the loss of a pipeline's slot is an adoption");
}

done_testing();
