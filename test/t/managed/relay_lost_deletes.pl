# A relay's automatic repair deletes what a swap or a dropped slot has left in a topic, but no key that may be an only copy.
use strict;
use warnings;

use AutoRepair;
use ManagedSource;
use Rebuild qw(list_ops);
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('relay');
my $slot   = q(FROM pg_replication_slots WHERE slot_name = 'kafka_relay_gone');
my @plain  = qw(stored unstored);
my @parted = qw(dropped detached truncated);

sub list_deletes { return join ' ', map { "$_:" . join '', list_ops("gone.public.$_") =~ /-(\d)/g } @_; }

sub lose_slot
{
	my ($sql) = @_;

	$relay->stop;
	wait_until { query($source, "SELECT active $slot") eq 'f' } 'the slot to be free';
	query($source, "SELECT pg_drop_replication_slot(slot_name) $slot");
	query($source, $sql);
	return;
}

sub take_new_slot
{
	$relay->start;
	relay_becomes($relay, qr/^slot_lost\|/, 'the relay has lost its slot');
	query($relay, q(CALL kafka.resync_relay('gone')));
	return catch_up($relay);
}

query($source, "CREATE TABLE $_ (id int PRIMARY KEY); INSERT INTO $_ VALUES (1), (2), (3)") foreach @plain;
query($source, <<"SQL") foreach @parted;
CREATE TABLE $_ (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE ${_}_1 PARTITION OF $_ FOR VALUES IN (1);
CREATE TABLE ${_}_2 PARTITION OF $_ FOR VALUES IN (2);
INSERT INTO $_ VALUES (1), (2);
SQL
query($source, 'CREATE TABLE events (id int PRIMARY KEY, aggregatetype text, aggregateid text, payload jsonb)');
create_relay($relay, 'gone', $source, q(options => '{"store": "public[.](stored|events)"}'));
query($relay, <<'SQL');
CALL kafka.create_pipeline('gone', 'kafka', options => '{"include": "public[.].*", "topic_partitions": 1,
	"table_rules": [{"pattern": "public[.]events", "options": {"route": "outbox"}}]}')
SQL
catch_up($relay);
settle($relay, 'gone');

query($source, 'CREATE TABLE unstored_new (id int PRIMARY KEY)');
query($source, 'INSERT INTO unstored_new TABLE unstored');
catch_up($relay);
settle($relay, 'gone');
query($source, 'BEGIN; DROP TABLE unstored; ALTER TABLE unstored_new RENAME TO unstored; COMMIT');
catch_up($relay);
warnings_become($relay, '', 'a swap leaves neither keys nor warnings');

lose_slot(<<'SQL');
DELETE FROM stored WHERE id = 1;
DELETE FROM unstored WHERE id = 1;
INSERT INTO stored VALUES (4);
INSERT INTO unstored VALUES (4);
DROP TABLE dropped_1;
ALTER TABLE detached DETACH PARTITION detached_1;
TRUNCATE truncated_1;
SQL
take_new_slot();
becomes($relay, <<'SQL', qr/\Adetached dropped events\S* truncated\z/, 'the repairs end, and the outbox has a warning');
SELECT string_agg(DISTINCT "table" || CASE WHEN auto_repair IS NULL OR retry_at IS NOT NULL THEN '...' ELSE '' END, ' ')
FROM kafka.warnings WHERE kind = 'skipped'
SQL
is(list_deletes(@plain), 'stored:1 unstored:1', 'rows that were deleted without a slot get their deletes');
is_mirrored($relay, "gone.public.$_", 'SELECT generate_series(2, 4) AS id', "... and $_ has its new row") foreach @plain;
is(list_deletes(@parted), 'dropped: detached: truncated:', 'the keys of partitions stay');

lose_slot('DELETE FROM stored WHERE id = 2; DELETE FROM unstored WHERE id = 2');
$source->restart;
take_new_slot();
warnings_become($relay, qr/^stored skipped: stale keys stay.*^unstored skipped: stale keys stay/ms,
	'a source that has restarted without the slot may have been restored');
is(list_deletes(@plain), 'stored:1 unstored:1', '... so its keys stay');

done_testing();
