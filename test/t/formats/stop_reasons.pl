# The reason of a pipeline that has stopped at a change names the table, the key, and the column if one is to blame.
# It shows no value that a mask hides.
use strict;
use warnings;

use JSON::PP ();
use Test::More;
use TransactionalKafka;

my $node = new_node('main');

create_server($node, name => 'masked');
query($node, <<'SQL');
CREATE USER MAPPING FOR CURRENT_USER SERVER masked OPTIONS (mask_key '0123456789abcdef0123456789abcdef');
CREATE TABLE people (email text PRIMARY KEY, name text, photo text);
CREATE TABLE events (id int PRIMARY KEY, aggregatetype text, aggregateid text, payload jsonb, created_at timestamp,
	part int);
SQL
create_topic('sr_events', { 'message.timestamp.after.max.ms' => 3_600_000 });
create_pipeline($node, 'stops', server => 'masked', tables => [qw(people events)], options => {
	schemas => JSON::PP::true, tables => {
		people => { mask => { email => 'hash' } },
		events => { route => 'outbox',
			outbox => { topic => 'sr_{value}', timestamp => 'created_at', partition => 'part' } } } });

# Returns the reason, and lets the pipeline go on without the change.
sub stop_at
{
	my ($statement, $expected) = @_;

	query($node, $statement);
	is_stopped($node, 'stops', 'failed', $expected);
	my $reason = pipeline_field($node, 'stops', 'reason');

	query($node, q(SET client_min_messages = error; CALL kafka.skip('stops')));
	settle($node, 'stops');
	return $reason;
}

my $person = qr/stopped at an INSERT into table "public.people", key \{"email":"[^"]+/;
my $event = qr/stopped at an INSERT into table "public.events", key k/;

unlike(
	stop_at(q(INSERT INTO people VALUES ('secret@example.com', 'Ann', repeat('x', 9000000))),
		qr/^record too large: .*its largest value is in column "photo"; $person/),
	qr/secret/, 'a masked key is shown as it is sent');

stop_at(q(INSERT INTO events VALUES (1, 'events', 'k1', '{}', NULL, 9)), qr/has no partition 9; ${event}1: change 1 /);
unlike(
	stop_at(q(INSERT INTO events VALUES (2, 'events', 'k2', '{}', '2200-01-02 03:04:05', 0)),
		qr/Invalid timestamp.*; ${event}2, timestamp 2200-01-02 03:04:05 UTC from column "created_at"/),
	qr/clocks/, 'no clock is blamed for the timestamp of a row');

done_testing();
