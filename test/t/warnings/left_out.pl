# Changes that are skipped or become dead letters appear in kafka.warnings.
use strict;
use warnings;

use AutoRepair qw(becomes);
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main');

create_server($node, options => { 'message.max.bytes' => 100_000 });
query($node, <<'SQL');
CREATE TABLE docs (id int PRIMARY KEY, body text) PARTITION BY RANGE (id);
CREATE TABLE docs_1 PARTITION OF docs DEFAULT;
ALTER TABLE docs REPLICA IDENTITY FULL;
ALTER TABLE docs_1 REPLICA IDENTITY FULL;
CREATE TABLE log (id serial PRIMARY KEY);
CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text DEFAULT 'left_out', aggregateid text, type text, payload text);
SQL
create_pipeline($node, 'left_out', tables => [qw(docs log)], options => { tables => { log => { operations => 'insert' } } });

sub shows
{
	my ($expected, $name) = @_;

	all_sent($node, 'left_out');
	is(query($node, q(SELECT string_agg("table" || ' ' || kind, ', ' ORDER BY "table"::text, kind) FROM kafka.warnings)),
		$expected, $name);
	query($node, q(SELECT kafka.dismiss_warnings('left_out')));
	return;
}

sub skip_change
{
	query($node, $_[0]);
	wait_for_state($node, 'left_out', 'failed');
	return query($node, q(CALL kafka.skip('left_out')));
}

skip_change(q(INSERT INTO docs VALUES (1, repeat('x', 200000))));
shows('docs rows_missing', 'a skipped insert is missing in the topic');
skip_change('DELETE FROM docs');
shows('docs skipped', 'a skipped delete may leave a key there; the dismissed insert stays away, though it is passed again');

with_new_worker { query($node, q(SELECT kafka.alter_pipeline('left_out', '{"undeliverable": "dead_letter"}'))) } $node, 'left_out';
query($node, q(INSERT INTO docs VALUES (2, repeat('x', 200000))));
shows('docs rows_missing', 'so it is with the dead letter of an insert');
query($node, 'DELETE FROM docs');
shows('docs skipped', '... and of a delete');

query($node, q(CALL kafka.pause('left_out')));
query($node, 'SELECT pg_drop_replication_slot(slot_name) FROM kafka.pipelines');
$node->psql('postgres', q(CALL kafka.resume('left_out')));
wait_for_state($node, 'left_out', 'slot_lost');
my (undef, undef, $errors) = $node->psql('postgres', q(CALL kafka.accept_position('left_out', pg_current_wal_flush_lsn())));
is(scalar(() = $errors =~ /WARNING: .* may differ from its topic/g), 1, 'accept_position() gives one WARNING');
shows('docs skipped, log rows_missing', '... and a row for each table');

query($node, q(SELECT kafka.add_table('left_out', 'outbox', '{"route": "outbox"}')));
settle($node, 'left_out');
query($node, q(CALL kafka.pause('left_out'); INSERT INTO outbox (id, payload) VALUES (1, 'lost')));
query($node, 'SELECT pg_drop_replication_slot(slot_name) FROM kafka.pipelines');
$node->psql('postgres', q(CALL kafka.resume('left_out')));
wait_for_state($node, 'left_out', 'slot_lost');
fails_with($node, q(SELECT kafka.produce('left_out_produced', 'lost')), qr/does not capture/,
	'produce() fails without a slot');
$node->psql('postgres', q(CALL kafka.accept_position('left_out', pg_current_wal_flush_lsn())), stderr => \$errors);
like($errors, qr/WARNING: .* may lack events of outbox public.outbox.*\nHINT:  Insert the missing events again/,
	'an outbox has a WARNING of its own');
query($node, q(CALL kafka.repair('left_out', delete_stale => true)));
shows('outbox skipped', '... which a repair does not settle, unlike those of the other tables');

query($node, q(INSERT INTO outbox (id, payload) VALUES (2, repeat('x', 200000))));
shows('outbox skipped', 'a single event that is left out has the same warning');

query($node, q(CALL kafka.drop_pipeline('left_out', force => true); CREATE TABLE visits (id int PRIMARY KEY)));
create_pipeline($node, 'left_keyless', tables => ['visits']);
query($node, $_) foreach q(SELECT kafka.set_table('left_keyless', 'visits', '{"operations": "insert"}')),
  'ALTER TABLE visits DROP CONSTRAINT visits_pkey', 'INSERT INTO visits VALUES (1)';
becomes($node, q(SELECT kind FROM kafka.warnings WHERE reason ~ 'has no key, and its topic is compacted'),
	'rows_missing', 'a table that sends only inserts since it has lost its key does not stop at its compacted topic');

done_testing();
