# Through a relay, an outbox's existing events come once, in their order, and before newer ones, also after a crash.
use strict;
use warnings;

use List::Util qw(uniq);
use ManagedSource;
use Scenario qw(hold_at);
use Test::More;
use TransactionalKafka;

# A slow machine must not end a lead by its limit of time, which the speedup shortens.
my $source = new_source('source');
my $relay  = new_relay('relay', 'transactional_kafka.test_speedup = 1');
my $writer = open_session($source);

sub add_events
{
	my ($table, $first, $last) = @_;

	return query($source, join '', map { "INSERT INTO $table (payload) VALUES ($_);\n" } $first .. $last);
}

# All events of an outbox have the same key, and so the same partition.
sub create_outbox
{
	my ($table, $columns, $clause) = @_;

	return query($source, "CREATE TABLE $table ($columns, aggregatetype text DEFAULT 'relayed_$table',
		aggregateid text DEFAULT 'one', payload text) " . ($clause // ''));
}

# The relay reads no row of this outbox until the writer, which is older than the table's publication, has ended.
sub add_blocked_outbox
{
	my ($table) = @_;

	$writer->($_) foreach 'BEGIN', "INSERT INTO $table DEFAULT VALUES";
	query($relay, "CALL kafka.alter_relay('leading', include => 'public[.](by_.*|marks|in_store|$table)')");
	wait_until { query($relay, "SELECT to_regclass('$table')") } 'the empty copy';
	return query($relay, qq(SELECT kafka.add_table('relayed_leading', '$table', '{"route": "outbox"}')));
}

# Waits until the pipeline has decoded all that the source has committed. This needs no supervisor.
sub await_reader
{
	my $mark = query($source, 'INSERT INTO marks SELECT count(*) FROM marks RETURNING id');

	wait_until { query($relay, "SELECT true FROM marks WHERE id = $mark") } 'the relay to apply the events';
	my $position = query($relay, 'SELECT pg_current_wal_lsn()');

	wait_until { query($relay, "SELECT true FROM kafka.stat_pipelines WHERE read_lsn >= '$position'") } 'the reader';
	return;
}

sub list_events
{
	catch_up($relay);
	settle($relay, 'relayed_leading');
	return join ' ', map { $_->{payload} } consume("outbox.event.relayed_$_[0]");
}

my $random_id = 'id uuid PRIMARY KEY DEFAULT gen_random_uuid()';

create_outbox('by_age',  $random_id, 'PARTITION BY HASH (id)');
create_outbox('by_time', "$random_id, at timestamptz DEFAULT now(), pad text DEFAULT repeat('x', 500)");
create_outbox($_, 'id bigserial PRIMARY KEY') foreach qw(in_store stalled);
query($source, "CREATE TABLE by_age_$_ PARTITION OF by_age FOR VALUES WITH (MODULUS 2, REMAINDER $_)") foreach 0, 1;
query($source, 'CREATE TABLE marks (id int PRIMARY KEY)');
add_events($_, 1, 20) foreach qw(by_age in_store stalled);

# These rows need at least three turns of reads, and the oldest one has the latest time.
query($source, q(INSERT INTO by_time (payload, at)
	SELECT 1001 - i, now() - i * interval '1 s' FROM generate_series(1, 1000) i));
create_relay($relay, 'leading', $source,
	q(include => 'public[.](by_.*|marks)', options => '{"store": "auto|public[.](in_store|marks)"}'));

# The stream brings these events before a pipeline exists.
add_events('by_age', 21, 40);
catch_up($relay);

hold_at($relay, 'relay-supply-held', sub {
	create_pipeline($relay, 'relayed_leading', settle => 0, tables => [qw(by_age by_time)], options => {
		metadata_headers => \1,
		tables => { by_age => { route => 'outbox' }, by_time => { route => 'outbox', outbox => { timestamp => 'at' } } }
	});
}, visit => 2);
add_events('by_age',  41,   43);
add_events('by_time', 1001, 1003);
await_reader();
crash($relay);
clear_failpoint($relay);
$relay->start;
is(list_events('by_age'), join(' ', 1 .. 43), 'events with random ids come by age across partitions, before new ones');
is(list_events('by_time'), join(' ', 1 .. 1003), 'events that need several reads come by timestamp, before new ones');

my @versions = map { sprintf '%020s %09s', @{ $_->{headers} }{qw(pg.lsn pg.seq)} }
  consume('outbox.event.relayed_by_age');
is_deeply([ uniq sort @versions ], \@versions, 'the headers pg.lsn and pg.seq rise with each event');

add_blocked_outbox('in_store');
add_events('in_store', 21, 23);
await_reader();
$writer->('ROLLBACK');
is(list_events('in_store'), join(' ', 1 .. 23), 'new events wait until a stored outbox is filled and sent');

# The limit of time is now a second.
query($relay, 'ALTER SYSTEM SET transactional_kafka.test_speedup = 30');
$relay->reload;
add_blocked_outbox('stalled');
add_events('stalled', 21, 21);
wait_until { logged($relay, qr/outbox public.stalled before existing ones: a snapshot takes too long/) } 'the limit';
consume_until('outbox.event.relayed_stalled', 1, settle => 0);
$writer->('ROLLBACK');
is(list_events('stalled'), join(' ', 21, 1 .. 20), 'at the limit a new event goes first, and no event is repeated');

done_testing();
