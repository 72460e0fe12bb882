# A relay is lost amid the snapshot of an outbox. Its successor sends the events that the topic lacks.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('lost');
my $create = q(CALL kafka.create_pipeline('lo', 'kafka', tables => '{outbox}', options => '{"topic_partitions": 1,
	"tables": {"outbox": {"route": "outbox", "outbox": {"topic": "lo.events"}}}}'));

sub list_events { return join ' ', sort { $a <=> $b } map { $_->{payload} } consume('lo.events'); }

sub add_events
{
	my ($table, @ids) = @_;

	return query($source, "INSERT INTO $table VALUES " . join ', ', map { "($_, 'k', $_)" } @ids);
}

sub await_snapshots
{
	catch_up($relay);
	settle($relay, 'lo');
	return;
}

query($source, <<'SQL');
CREATE TABLE outbox (id int PRIMARY KEY, aggregateid text, payload text) PARTITION BY RANGE (id);
CREATE TABLE finished PARTITION OF outbox FOR VALUES FROM (10) TO (20);
CREATE TABLE supplied PARTITION OF outbox FOR VALUES FROM (20) TO (30);
CREATE TABLE stored PARTITION OF outbox FOR VALUES FROM (30) TO (40);
CREATE SCHEMA staging;
SQL
add_events('outbox', 10, 11, 20, 21, 30, 31);
create_relay($relay, 'lo', $source, q(include => 'public[.].*'));
catch_up($relay);

# The locks keep the relay from reading two of the partitions.
my $holder = open_session($source);
$holder->('BEGIN; LOCK supplied, stored');
query($relay, $create);
wait_until {
	query($source, q(SELECT string_agg(body #>> '{note, name}', ' ' ORDER BY body #>> '{note, name}')
		FROM kafka_relay_lo.message WHERE NOT body ? 'until' AND body -> 'note' ? 'unfinished')) eq
	  'public.stored public.supplied'
}
'the notes on the unfinished snapshots';
is(list_events(), '10 11', 'the lost relay has sent one partition');
lose_relay($relay, $source);
$holder->('ROLLBACK');

add_events('outbox', 12, 22, 23, 32, 33);
query($source, q(DELETE FROM outbox WHERE id IN (23, 33); UPDATE outbox SET aggregateid = 'l' WHERE id IN (20, 30)));
$relay = new_relay('successor');
create_relay($relay, 'lo', $source, q(include => 'public[.].*', options => '{"store": "public.stored"}'));
query($relay, $create);
await_snapshots();
my $events = '10 11 12 20 21 22 23 30 31 32 33';
is(list_events(), $events, 'the unfinished snapshots are sent, and neither a finished one nor a streamed event again');
is(query($relay, 'SELECT kind, reason FROM kafka.warnings'), '', 'the outbox has no warning');

await_notes($source);
lose_relay($relay, $source);
query($source, 'CREATE TABLE staging.attached (LIKE outbox INCLUDING ALL)');
add_events('staging.attached', 40);
query($source, 'ALTER TABLE outbox ATTACH PARTITION staging.attached DEFAULT');
add_events('outbox', 41);
$relay = new_relay('last_successor');
create_relay($relay, 'lo', $source, q(include => 'public[.].*', options => '{"store": "public.stored"}'));
query($relay, $create);
await_snapshots();
is(list_events(), "$events 40 41", 'a partition that has come with rows sends each event once');

done_testing();
