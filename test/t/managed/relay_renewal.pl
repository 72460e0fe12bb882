# A relay whose slot the source has invalidated takes a new one and repairs its topics, if a repair restores all tables.
# Its pipelines give way as those of any server do.
use strict;
use warnings;

use Hints qw(follow_warning_hint);
use ManagedSource;
use Test::More;
use TransactionalKafka;
use WalRoom;

my $source = new_source('source');
my $relay  = new_relay('relay');
my $slot   = q(FROM pg_replication_slots WHERE slot_name = 'kafka_relay_rn');
my @tables = qw(stored unstored);
my $next   = 10;

sub limit_wal { return query($source, "ALTER SYSTEM SET max_slot_wal_keep_size = $_[0]; SELECT pg_reload_conf()"); }

sub change_rows
{
	$next++;
	query($source, "INSERT INTO $_ VALUES ($next, 0); UPDATE $_ SET n = n + 1; DELETE FROM $_ WHERE id = (SELECT min(id) FROM $_)")
	  foreach @tables;
	return;
}

# The relay is down while the source changes rows, and then invalidates the slot. These statements are lost too.
sub lose_slot
{
	my @statements = @_;

	$relay->stop;
	change_rows();
	query($source, $_) foreach @statements;
	limit_wal(0);
	wait_until { write_segments($source, 1); query($source, "SELECT wal_status $slot") eq 'lost' } 'the loss of the slot';
	limit_wal(-1);
	wait_until { query($source, 'SHOW max_slot_wal_keep_size') eq '-1' } 'the end of the limit';
	$relay->start;
	return;
}

sub are_restored
{
	my ($what) = @_;

	relay_becomes($relay, qr/^running\|/, "$what: the relay runs");
	catch_up($relay);
	await_repair($relay, 'rn');
	is(topic_rows("rn.public.$_"), table_rows($source, $_), "... and the topic of the $_ table has its rows and deletes")
	  foreach @tables;
	return;
}

query($source, "CREATE TABLE $_ (id int PRIMARY KEY, n int); INSERT INTO $_ VALUES (1, 0), (2, 0), (3, 0)") foreach @tables;
query($source, 'CREATE TABLE gone (id int PRIMARY KEY)');
create_relay($relay, 'rn', $source, q(options => '{"store": "public[.]stored"}'));
query($relay, q(CALL kafka.create_pipeline('rn', 'kafka', options => '{"include": "public[.].*", "topic_partitions": 1}')));
catch_up($relay);

my $before = query($source, 'SELECT clock_timestamp()');
my $gone   = query($relay, q(SELECT 'gone'::regclass::oid));
lose_slot('INSERT INTO gone VALUES (1)', 'DROP TABLE gone');
are_restored('the slot is invalidated');
like(query($relay, qq(SELECT kind, reason, hint FROM kafka.warnings WHERE "table" = $gone)),
	qr/^versions_lost\|.*public\.gone.*\|No repair sends/, 'a table that was dropped within the gap has a lasting warning');
follow_warning_hint($relay, $gone, 'versions_lost', [qr/dismiss_warnings/]);
is(query($relay, "SELECT count(*) FROM kafka.warnings WHERE kind = 'versions_lost' AND reason LIKE '%invalidated the relay%'"),
	2, 'each table has the lasting warning');
wait_until { metric($relay, 'rn', 'versions_lost_since') } 'the metric of lost versions';
is(metric($relay, 'rn', "versions_lost_until > '$before' AND versions_lost_since < versions_lost_until"), 't',
	'... and the metric names the time');

query($relay, q(SELECT kafka.alter_pipeline('rn', '{"messages": "app"}')));
lose_slot();
relay_becomes($relay, qr/^slot_lost\|.*takes no new one by itself, because pipeline "rn" sends logical messages.*resync_relay/,
	'a relay that may have lost events waits for the user, and says why');
is(query($source, "SELECT wal_status $slot"), 'lost', '... and leaves the slot alone');

set_failpoint($relay, 'shed-slot-renewed:error');
query($relay, q(SELECT kafka.alter_pipeline('rn', '{"messages": null}')));
wait_until { logged($relay, qr/fail-point "shed-slot-renewed"/) } 'a renewal that is interrupted';
set_failpoint($relay, '');
are_restored('the renewal is repeated');

# The relay's own WAL has room for five segments.
query($relay, q(SELECT kafka.dismiss_warnings('rn'); ALTER SYSTEM SET max_slot_wal_keep_size = '80MB'; SELECT pg_reload_conf()));
query($relay, q(CALL kafka.pause('rn')));
change_rows();
wait_until { table_rows($relay, 'stored') eq table_rows($source, 'stored') } 'the stored rows';
my $changed_at = query($source, 'SELECT clock_timestamp()');
wait_until { query($relay, "SELECT (heartbeat ->> 'at')::timestamptz > '$changed_at' FROM kafka.relay") eq 't' } 'all rows';

my $has_room = 'SELECT bool_and(safe_wal_size > 16 * 2 ^ 20) FROM pg_replication_slots';
write_segments($relay, 7, sub { wait_until { query($relay, $has_room) eq 't' } 'room for one more segment' });
is(query($relay, "SELECT count(*) FROM kafka.warnings WHERE kind = 'versions_lost'"), 2,
	"a relay's pipeline passes over the changes of both tables");
query($relay, q(CALL kafka.resume('rn')));
are_restored('the pipeline has given way');

done_testing();
