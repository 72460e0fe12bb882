# Each event of an outbox comes exactly once, whatever happens to its row and to the pipeline during the snapshot.
use strict;
use warnings;

use Scenario qw(hold_at);
use Test::More;
use TransactionalKafka;

my $node = new_node('main');
create_server($node);

# A block has about four rows.
sub create_outbox
{
	my ($name, $rows) = @_;

	query($node, <<"SQL");
CREATE TABLE $name (id int PRIMARY KEY, aggregatetype text DEFAULT '$name', aggregateid text, type text, payload text,
	done int DEFAULT 0, pad text DEFAULT repeat('x', 1900));
ALTER TABLE $name ALTER pad SET STORAGE PLAIN, ALTER payload SET STORAGE EXTERNAL;
INSERT INTO $name (id, payload) SELECT i, i || repeat(' ', 3000) FROM generate_series(1, $rows) i;
SQL
	return;
}

sub has_events
{
	my ($pipeline, $expected, $name) = @_;

	settle($node, $pipeline);
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is_deeply([ sort { $a <=> $b } map { $_->{payload} =~ /^(\d+)/ } consume("outbox.event.$pipeline") ], $expected, $name);
	return;
}

# The snapshot of the empty table is still to come when it gets its route.
create_outbox('once_example', 0);
hold_at($node, 'snapshot-chunk', sub { create_pipeline($node, 'once_example', tables => ['once_example']) });
query($node, q(SELECT kafka.set_table('once_example', 'once_example', '{"route": "outbox", "event_type_header": true}')));
query($node, q(INSERT INTO once_example (id, payload) VALUES (1, '1')));
set_failpoint($node, '');
has_events('once_example', [1], 'an event that is inserted right after set_table()');

sub hold_new_pipeline
{
	my ($failpoint, $name, %hold) = @_;
	my %options = (tables => { $name => { route => 'outbox' } });

	hold_at($node, $failpoint, sub { create_pipeline($node, $name, tables => [$name], options => \%options) }, %hold);
	return;
}

# Both let a pipeline send the first blocks of an outbox. Then the other blocks come before the stream, or beside it.
sub begin_before_stream
{
	my ($name) = @_;

	hold_new_pipeline('snapshot-chunk', $name, visit => 1);
	return;
}

sub begin_beside_stream
{
	my ($name) = @_;
	my $session = $node->background_psql('postgres');

	hold_new_pipeline('reading-wal', $name);
	$session->query_safe("BEGIN; LOCK TABLE $name");
	set_failpoint($node, 'snapshot-chunk:wait@1');
	wait_until { logged($node, qr/may send new events of outbox public\.$name before/) } 'the stream to go on';
	hold_at($node, 'snapshot-chunk', sub { $session->quit }, visit => 1);
	return;
}

foreach my $case ([ once_updated => \&begin_beside_stream ], [ once_led => \&begin_before_stream ])
{
	my ($name, $begin_snapshot) = @$case;

	create_outbox($name, 200);
	$begin_snapshot->($name);
	query($node, <<"SQL");
INSERT INTO $name (id, payload) VALUES (201, '201');
UPDATE $name SET done = 1 WHERE id % 2 = 1;
UPDATE $name SET done = 2 WHERE id % 3 = 0;
DELETE FROM $name WHERE id = 199;
SQL
	set_failpoint($node, '');
	has_events($name, [ 1 .. 201 ], "$name: rows that are updated before and after their turn");
	is(query($node, 'SELECT count(*) FROM kafka.sent_event'), 0, "$name: the events' ids are forgotten at the end");
	query($node, "UPDATE $name SET done = 3");
	has_events($name, [ 1 .. 201 ], "$name: later updates send nothing");
}

# The new process must know which events Kafka has, and which were only about to be committed.
foreach my $step ('after-prepare-commit', 'after-kafka-commit')
{
	my $name = 'once_' . $step =~ tr/-/_/r;

	create_outbox($name, 200);
	begin_beside_stream($name);
	query($node, "INSERT INTO $name (id, payload) VALUES (201, '201'); UPDATE $name SET done = 1 WHERE id > 190");
	hold_at($node, $step, sub { });
	query($node, "UPDATE $name SET done = 2 WHERE id % 2 = 1");
	$node->stop('immediate');
	clear_failpoint($node);
	$node->start;
	has_events($name, [ 1 .. 201 ], "a crash at $step");
}

create_outbox('once_rewritten', 200);
begin_beside_stream('once_rewritten');
query($node, 'ALTER TABLE once_rewritten ALTER done TYPE bigint');
set_failpoint($node, '');
has_events('once_rewritten', [ 1 .. 200 ], 'an outbox that is rewritten during its snapshot');

# Without a key two events may have the same id. Here the rows 1 and 200 have, and the snapshot has sent only the first.
sub create_keyless
{
	my ($name) = @_;

	create_outbox($name, 200);
	query($node, "ALTER TABLE $name DROP CONSTRAINT ${name}_pkey, REPLICA IDENTITY FULL;
		UPDATE $name SET id = 1 WHERE id = 200");
	return;
}

create_keyless('once_keyless');
begin_beside_stream('once_keyless');
query($node, <<'SQL');
INSERT INTO once_keyless (id, payload) VALUES (201, '201');
UPDATE once_keyless SET done = 1 WHERE id % 2 = 1;
UPDATE once_keyless SET payload = NULL WHERE id % 2 = 1;
UPDATE once_keyless SET done = 2 WHERE id % 3 = 0;
SQL
set_failpoint($node, '');
has_events('once_keyless', [ 1 .. 201 ], 'an outbox without a key has updated rows, and two events with one id');

# An open writer keeps ALTER PUBLICATION from locking the table, so the snapshot also reads rows that the stream sends.
foreach my $name (qw(once_keyed once_unkeyed))
{
	my $writer = $node->background_psql('postgres');

	query($node, "CREATE TABLE $name (LIKE once_updated INCLUDING ALL); CREATE PUBLICATION $name FOR TABLE $name");
	create_pipeline($node, $name, publication => $name,
		options => { tables => { $name => { route => 'outbox' } } });
	query($node, "DROP TABLE $name");
	$name eq 'once_keyed' ? create_outbox($name, 200) : create_keyless($name);
	settle($node, $name);
	$writer->query_safe("BEGIN; INSERT INTO $name (id, payload) VALUES (201, '201')");
	hold_at($node, 'reading-wal', sub { query($node, "ALTER TABLE once_updated SET (fillfactor = 90)") });
	query($node, "ALTER PUBLICATION $name ADD TABLE $name");
	query($node, "INSERT INTO $name (id, payload) VALUES (202, '202'), (203, '203')");
	set_failpoint($node, '');
	wait_until { query($node, "SELECT count(*) FROM kafka.snapshot WHERE \"table\" = '$name'::regclass") }
	'the worker to notice the table';
	$writer->query_safe("UPDATE $name SET done = 1 WHERE id % 2 = 0; COMMIT");
	$writer->quit;
	has_events($name, [ 1 .. 203 ], "the outbox $name joins by ALTER PUBLICATION beside a writer");
}

query($node, q(SELECT kafka.resync('once_example')));
has_events('once_example', [ 1, 1 ], 'resync() sends the events again');

done_testing();
