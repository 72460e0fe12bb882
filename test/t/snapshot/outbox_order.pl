# The events that an outbox has when it joins come in their order, before all newer ones, and before the rows of other
# tables.
use strict;
use warnings;

use Kcat qw(kcat_write);
use List::Util qw(uniq);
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

#
# The order among the existing events
#

my $shuffled = 600;
my $hour_ago = query($node, q(SELECT quote_literal(now() - interval '1 h') || '::timestamptz'));

# Creates an outbox whose events 1 to 600 lie in a random order. The arguments are SQL, in which i is an event's number:
#
#   id, value  the definition and the value of the column id
#   at         the value of the column at
#   age        the order in which the events are inserted, each in its own transaction
#   is_hashed  the outbox has three partitions
sub create_shuffled
{
	my ($name, %o) = @_;
	my @leaves = $o{is_hashed} ? map { "${name}_$_" } 0 .. 2 : $name;

	query($node, "CREATE TABLE $name (id $o{id}, at timestamptz, aggregatetype text DEFAULT '$name', type text, payload text,
		aggregateid text DEFAULT 'one', pad text DEFAULT repeat('x', 500))" . ($o{is_hashed} ? ' PARTITION BY HASH (id)' : ''));
	query($node, "CREATE TABLE $leaves[$_] PARTITION OF $name FOR VALUES WITH (MODULUS 3, REMAINDER $_)")
	  foreach $o{is_hashed} ? keys @leaves : ();
	query($node, <<"SQL");
DO \$\$
DECLARE
	n int;
BEGIN
	FOR n IN SELECT i FROM generate_series(1, $shuffled) i ORDER BY $o{age} LOOP
		SET LOCAL synchronous_commit = off;
		INSERT INTO $name (id, at, payload) OVERRIDING SYSTEM VALUE SELECT $o{value}, $o{at}, i FROM (VALUES (n)) v (i);
		COMMIT;
	END LOOP;
END \$\$
SQL

	# CLUSTER freezes the rows, and keeps their xmin.
	query($node, "CREATE INDEX ${_}_shuffle ON $_ (md5(payload)); CLUSTER $_ USING ${_}_shuffle") foreach @leaves;
	return;
}

sub create_dated_pipeline
{
	my ($name, @others) = @_;

	create_pipeline($node, $name, tables => [ @others, $name ], settle => 0,
		options => { tables => { $name => { route => 'outbox', outbox => { timestamp => 'at' } } } });
	return;
}

# Whatever must not count has the opposite order.
my $backwards = "$hour_ago - i * interval '1 ms'";
my %serial    = (id => 'bigserial PRIMARY KEY', value => 'i - 300', at => $backwards, age => 'i DESC');
my %assigned  = (id => 'int PRIMARY KEY', value => '-i', at => $backwards);
my %orders    = (
	order_serial   => {%serial},
	order_identity => { %serial,   id  => 'int GENERATED ALWAYS AS IDENTITY PRIMARY KEY', is_hashed => 1 },
	order_time     => { %assigned, at  => "$hour_ago + i * interval '1 ms'",              age       => 'i DESC' },
	order_age      => { %assigned, age => 'i',                                            is_hashed => 1 },
	order_ties     => { %assigned, at  => "CASE WHEN i < 550 THEN $hour_ago + i / 50 * interval '1 s' END",
		age => '-least(i / 50, 11), i' });

foreach my $name (sort keys %orders)
{
	create_shuffled($name, %{ $orders{$name} });
	$name eq 'order_age' ? create_outbox_pipeline($name) : create_dated_pipeline($name);
	is_deeply(list_events($name), [ 1 .. $shuffled ], "$name: the existing events come in order");
	query($node, "CALL kafka.drop_pipeline('$name')");
}

# Creates a pipeline that finds this table locked, and returns the session with the lock when the lead has ended.
sub start_locked
{
	my ($name, $locked, $failpoint, @others) = @_;
	my $locker = $node->background_psql('postgres');

	hold_at($node, 'reading-wal', sub { create_dated_pipeline($name, @others) });
	$locker->query_safe("BEGIN; LOCK TABLE $locked");
	set_failpoint($node, $failpoint);
	wait_until { logged($node, qr/$disorder public\.$locked before/) } 'the stream to go on';
	return $locker;
}

create_shuffled('order_apart', %serial, is_hashed => 1);
$session = start_locked('order_apart', 'order_apart_0', '', 'lead_rows');
consume_until('order_apart.public.lead_rows', 1, settle => 0);
$session->quit;
is_deeply(list_events('order_apart'), [ 1 .. $shuffled ], 'the partitions stay together if a locked one gives way');

# Lets Kafka commit the first events of an outbox, and crashes. The statements run before the snapshot goes on.
sub crash_amid_events
{
	my ($name, $locked, @statements) = @_;
	my $locker = start_locked($name, $locked, 'snapshot-chunk:wait@3');

	hold_at($node, 'snapshot-chunk', sub { $locker->query_safe('COMMIT') }, visit => 3);
	$locker->query_safe("BEGIN; LOCK TABLE $locked");
	set_failpoint($node, '');
	consume_until("outbox.event.$name", 40, settle => 0);
	hold_at($node, 'reading-wal', sub { query($node, 'ALTER TABLE lead_rows SET (fillfactor = 80)') });
	$locker->quit;
	$node->stop('immediate');
	$node->start;
	cmp_ok(scalar consume("outbox.event.$name"), '<', 100, "$name: Kafka has only the first events at the crash");
	query($node, $_) foreach @statements;
	set_failpoint($node, '');
	return;
}

# Only the position keeps events from coming twice, because their ids are forgotten, like those beyond 3.7 million.
create_shuffled('order_crash', %serial, is_hashed => 1);
crash_amid_events('order_crash', 'order_crash_1', 'DELETE FROM kafka.sent_event', 'ALTER TABLE order_crash ALTER id DROP DEFAULT',
	q(DELETE FROM order_crash WHERE payload IN ('1', '2', '599')), 'VACUUM order_crash');
is_deeply(list_events('order_crash'), [ 1 .. 598, 600 ], 'after a crash the events go on in their order, and each comes once');

create_shuffled('order_dropped', %serial, is_hashed => 1);
my $kept = query($node, q(SELECT string_agg(payload, ' ' ORDER BY id) FROM order_dropped
	WHERE tableoid = 'order_dropped_1'::regclass AND payload::int >= 100));
crash_amid_events('order_dropped', 'order_dropped_1', 'DELETE FROM kafka.sent_event', 'DROP TABLE order_dropped_0, order_dropped_2',
	q(SELECT kafka.add_table('order_dropped', 'lead_rows')));
my @events = @{ list_events('order_dropped') };
is(join(' ', grep { $_ >= 100 } @events), $kept, 'the first and the last partition may be dropped meanwhile');
is_deeply(\@events, [ sort { $a <=> $b } uniq @events ], 'the remaining partition keeps its position');
is(scalar consume('order_dropped.public.lead_rows'), 20000, 'a table that joins then does not take that position');

create_shuffled('order_lost', %assigned, id => 'int PRIMARY KEY, number bigserial UNIQUE', age => 'i');
crash_amid_events('order_lost', 'order_lost', 'ALTER TABLE order_lost DROP number');
@events = @{ list_events('order_lost') };
is_deeply([ @events[ 0 .. 39 ] ], [ 1 .. 40 ], 'a unique column with a sequence gives the order too');
is_deeply([ sort { $a <=> $b } @events ], [ 1 .. $shuffled ], 'each event comes once if that column is dropped meanwhile');

# Version 2.0 has read an outbox by blocks. Here its progress record says that Kafka has the first ten.
create_shuffled('order_blocks', %serial);
$session = start_locked('order_blocks', 'order_blocks', '');
query($node, q(CALL kafka.pause('order_blocks')));
$session->quit;
my $topic  = pipeline_field($node, 'order_blocks', 'progress_topic');
my $number = query($node, q(SELECT number FROM kafka.snapshot WHERE "table" = 'order_blocks'::regclass));
my $record = (consume($topic))[-1]{payload} =~ s/"version":\d/"version":2/r =~
  s/(?:,"snapshot":.*)?}\z/,"snapshot":{"number":$number,"block":10}}/r;
kcat_write(broker(), $topic, "$record\n", '-k', 'progress');
query($node, q(CALL kafka.resume('order_blocks')));
is( join(' ', @{ list_events('order_blocks') }),
	query($node, q(SELECT string_agg(payload, ' ' ORDER BY ctid) FROM order_blocks WHERE ctid > '(10,0)')),
	'a snapshot that has begun by blocks sends the remaining blocks');

done_testing();
