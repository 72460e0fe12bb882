# The events that an outbox has when it joins come before all newer ones, and before the rows of other tables.
use strict;
use warnings;

use Scenario qw(hold_at);
use Test::More;
use TransactionalKafka;
use Verify qw(summary);

# A busy machine must not end a lead by its limit of time.
my $node = new_node('main', 'transactional_kafka.test_speedup = 1');
create_server($node);

my $existing = 2000;

sub add_events
{
	my ($name, $from, $to) = @_;

	query($node, "INSERT INTO $name (id, payload) SELECT i, i FROM generate_series($from, $to) i");
	return;
}

sub create_outbox
{
	my ($name, $clause, @partitions) = @_;

	query($node, "CREATE TABLE $name (id int PRIMARY KEY, aggregatetype text DEFAULT '$name', type text, payload text,
		aggregateid text DEFAULT 'one', pad text DEFAULT repeat('x', 500)) " . ($clause // ''));
	query($node, "CREATE TABLE ${name}_$_ PARTITION OF $name FOR VALUES $partitions[$_]") foreach keys @partitions;
	add_events($name, 1, $existing);
	return;
}

sub create_outbox_pipeline
{
	my ($name, @others) = @_;

	create_pipeline($node, $name, tables => [ @others, $name ], settle => 0,
		options => { tables => { $name => { route => 'outbox' } } });
	return;
}

sub list_snapshots
{
	my ($name) = @_;

	return query($node, qq(SELECT string_agg("table"::regclass::text, ' ' ORDER BY number)
		FROM kafka.snapshot JOIN kafka.pipeline USING (pipeline_id) WHERE name = '$name'));
}

# All events have the same key, and so the same partition.
sub list_events
{
	my ($name) = @_;

	settle($node, $name);
	return [ map { $_->{payload} } consume("outbox.event.$name") ];
}

# The outbox has a higher OID than the table, and a new event waits in the WAL from its first chunk on.
query($node, 'CREATE TABLE lead_rows AS SELECT i AS id FROM generate_series(1, 20000) i');
query($node, 'ALTER TABLE lead_rows ADD PRIMARY KEY (id)');
create_outbox('lead_first');
hold_at($node, 'snapshot-chunk', sub { create_outbox_pipeline('lead_first', 'lead_rows') }, visit => 1);
is(list_snapshots('lead_first'), 'lead_first lead_rows', "an outbox's snapshot comes before other snapshots");
add_events('lead_first', $existing + 1, $existing + 1);
set_failpoint($node, '');
is_deeply(list_events('lead_first'), [ 1 .. $existing + 1 ], 'a new pipeline sends existing events before a new one');
like(summary($node, q(CALL kafka.verify('lead_first'))), qr/NOTICE: .* 1 of 1 tables equal .* matching rows: 20000\n/,
	'the other table follows, and verify() counts no outbox as unequal');

create_outbox('lead_crash', 'PARTITION BY RANGE (id)', 'FROM (1) TO (1001)', 'FROM (1001) TO (9999)');
hold_at($node, 'snapshot-chunk', sub { create_outbox_pipeline('lead_crash') }, visit => 7);
add_events('lead_crash', $existing + 1, $existing + 1);
$node->stop('immediate');
clear_failpoint($node);
$node->start;
is_deeply(list_events('lead_crash'), [ 1 .. $existing + 1 ], 'a crash in the second partition keeps the order');

# The new event is in the WAL before the worker has heard of the outbox.
table_pipeline($node, 'lead_added');
create_outbox('lead_events');
query($node, q(CALL kafka.pause('lead_added')));
query($node, q(SELECT kafka.add_table('lead_added', 'lead_events', '{"route": "outbox"}')));
add_events('lead_events', $existing + 1, $existing + 1);
query($node, q(CALL kafka.resume('lead_added')));
settle($node, 'lead_added');
is_deeply([ map { $_->{payload} } consume('outbox.event.lead_events') ], [ 1 .. $existing + 1 ],
	'add_table() sends existing events before a new one');

# Kafka has some rows of the first table when the outbox joins, and none of the second.
query($node, "CREATE TABLE $_ (id int PRIMARY KEY); INSERT INTO $_ TABLE lead_rows") foreach qw(lead_begun lead_later);
create_outbox('lead_behind');
query($node, q(ALTER SYSTEM SET transactional_kafka.max_read_rate = '8kB'));
$node->reload;
create_pipeline($node, 'lead_behind', tables => [qw(lead_begun lead_later)], settle => 0);
consume_until('lead_behind.public.lead_begun', 1, settle => 0);
query($node, q(CALL kafka.pause('lead_behind')));
query($node, q(SELECT kafka.add_table('lead_behind', 'lead_behind', '{"route": "outbox"}')));
add_events('lead_behind', $existing + 1, $existing + 1);
query($node, 'ALTER SYSTEM RESET transactional_kafka.max_read_rate');
$node->reload;
query($node, q(CALL kafka.resume('lead_behind')));
is_deeply(list_events('lead_behind'), [ 1 .. $existing + 1 ], "the order holds during another table's snapshot");
is(list_snapshots('lead_behind'), 'lead_begun lead_behind lead_later', 'the table that has sent no row gives way');
is_deeply([ sort { $a <=> $b } values_of('after.id', consume("lead_behind.public.$_")) ], [ 1 .. 20000 ],
	"each row of $_ comes once")
  foreach qw(lead_begun lead_later);

# The worker runs on while DDL lets the outbox join.
create_outbox('lead_moved');
query($node, 'CREATE SCHEMA lead');
my $rule = { pattern => 'lead[.].*', options => { route => 'outbox' } };
create_pipeline($node, 'lead_moved', options => { include => 'lead[.].*', table_rules => [$rule] });
hold_at($node, 'reading-wal', sub { query($node, 'ALTER TABLE lead_rows SET (fillfactor = 90)') });
query($node, 'ALTER TABLE lead_moved SET SCHEMA lead');
add_events('lead.lead_moved', $existing + 1, $existing + 1);
set_failpoint($node, '');
is_deeply(list_events('lead_moved'), [ 1 .. $existing + 1 ], 'an outbox that joins by DDL keeps the order');

my $disorder = qr/may send new events of outbox/;
is(logged($node, $disorder), 0, 'the log reports no disorder so far');

#
# The other tables don't wait for long
#

# Returns once a change of the other table has arrived, while the outbox's snapshot is still held up.
sub goes_on_beside
{
	my ($name, $reason) = @_;

	query($node, "INSERT INTO ${name}_rows VALUES (1)");
	consume_until("$name.public.${name}_rows", 1, settle => 0);
	local $Test::Builder::Level = $Test::Builder::Level + 1;    ## no critic (ProhibitPackageVars)
	is(logged($node, qr/$disorder public\.$name before existing ones: $reason/), 1, "the stream goes on if $reason");
	return;
}

query($node, 'CREATE TABLE lead_locked_rows (id int PRIMARY KEY)');
create_outbox('lead_locked');
my $session = $node->background_psql('postgres');
hold_at($node, 'reading-wal', sub { create_outbox_pipeline('lead_locked', 'lead_locked_rows') });
$session->query_safe('BEGIN; LOCK TABLE lead_locked');
set_failpoint($node, '');
goes_on_beside('lead_locked', 'a session holds a lock');
$session->quit;
is_deeply(list_events('lead_locked'), [ 1 .. $existing ], 'the events come when the lock is gone');

query($node, 'CREATE TABLE lead_slow_rows (id int PRIMARY KEY)');
create_outbox('lead_slow');
query($node, q(ALTER SYSTEM SET transactional_kafka.max_read_rate = '8kB'));
query($node, 'ALTER SYSTEM SET transactional_kafka.test_speedup = 30');
hold_at($node, 'reading-wal', sub { create_outbox_pipeline('lead_slow', 'lead_slow_rows') });
set_failpoint($node, '');
goes_on_beside('lead_slow', 'a snapshot takes too long');
query($node, 'ALTER SYSTEM RESET transactional_kafka.max_read_rate');
$node->reload;
is_deeply(list_events('lead_slow'), [ 1 .. $existing ], 'the snapshot goes on beside the stream, and repeats no event');

done_testing();
