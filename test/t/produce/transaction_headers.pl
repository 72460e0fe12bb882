# kafka.set_headers() with large transactions, restarts, size limits, forgeries and new keys. sql/set_headers.sql has
# the rest.
use strict;
use warnings;

use Manual qw(read_section);
use Test::More;
use TransactionalKafka;
use Verify qw(verify);

# The second pipeline reads its rows through pgoutput. Each transaction is packed and spilled like a large one.
my $node = new_node('main', <<'CONF');
transactional_kafka.pgoutput_pipelines = 'headed_twin'
transactional_kafka.test_reorder = spill
CONF
my @pipelines = qw(headed headed_twin);
my %seen;    # the number of records that has_actors() has checked

create_server($node);
create_topic('headed.public.narrow', { partitions => 1, 'max.message.bytes' => 4000 });
query($node, <<'SQL');
CREATE TABLE orders (id int PRIMARY KEY, state text);
CREATE TABLE narrow (id int PRIMARY KEY, note text);
INSERT INTO orders VALUES (42, 'new');
SQL
create_pipeline($node, 'headed', tables => [qw(orders narrow)],
	options => { topic_partitions => 1, undeliverable => 'dead_letter', auto_repair => 'off' });
create_pipeline($node, 'headed_twin', tables => ['orders'], options => { topic_partitions => 1 });

# Checks the header "actor" of the records that are new in both pipelines.
sub has_actors
{
	my ($expected, $what) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	foreach my $pipeline (@pipelines)
	{
		all_sent($node, $pipeline);
		my @actors = map { $_->{headers}{actor} // '-' } consume("$pipeline.public.orders");
		is("@actors[ ($seen{$pipeline} // 0) .. $#actors ]", "@$expected", "$pipeline: $what");
		$seen{$pipeline} = @actors;
	}
	return;
}

sub count_rejected
{
	return query($node, q(SELECT string_agg(rejected_messages::text, ' ' ORDER BY pipeline) FROM kafka.stat_pipelines));
}

# Runs the statements, and returns the messages that they have written to the WAL, in hex.
sub messages_of
{
	my ($sql) = @_;

	query($node, q(SELECT pg_create_logical_replication_slot('messages', 'test_decoding')));
	query($node, $sql);
	my @messages = split /\n/, query($node, <<'SQL');
SELECT encode(substr(data, position('content:' IN data) + 8), 'hex')
FROM pg_logical_slot_get_binary_changes('messages', NULL, NULL) WHERE position('message:' IN data) = 1
SQL
	query($node, q(SELECT pg_drop_replication_slot('messages')));
	return @messages;
}

sub insert_as
{
	my ($actor, $id) = @_;
	return qq(BEGIN; SELECT kafka.set_headers('{"actor": "$actor"}'); INSERT INTO orders VALUES ($id); COMMIT);
}

my $page = read_section('produce', 'Set headers for a transaction');
my @messages = messages_of($page =~ /^```sql\n(.*?)^```/ms);
is(scalar @messages, 1, 'the example of the manual writes one message for both pipelines');
has_actors([qw(- ada)], 'the snapshot has no headers, and the change has');

# Neither a copy of that message, nor one that is signed by no key, replaces the headers.
query($node, <<"SQL");
BEGIN;
SELECT kafka.set_headers('{"actor": "bob"}');
SELECT pg_logical_emit_message(true, 'transactional_kafka', m)
FROM (SELECT '\\x$messages[0]'::bytea) c(copied),
	LATERAL (VALUES (copied), (overlay(copied PLACING int8send(txid_current()) || int4send(9) FROM 10))) f(m);
INSERT INTO orders VALUES (1);
COMMIT;
SQL
has_actors(['bob'], 'forged headers are ignored');
is(count_rejected(), '2 2', '... and counted');

# The message of one subtransaction is directly followed by a row of another one.
my $log = -s $node->logfile;
set_failpoint($node, 'transaction-decoded:exit');
query($node, <<'SQL');
DO $$ BEGIN
	FOR i IN 1 .. 300 LOOP
		BEGIN
			PERFORM kafka.set_headers(jsonb_build_object('actor', i));
			IF i % 3 = 0 THEN RAISE 'undo'; END IF;
		EXCEPTION WHEN raise_exception THEN
		END;
		INSERT INTO orders VALUES (1000 + i, repeat('x', 1000));
	END LOOP;
END $$
SQL
wait_until { logged($node, qr/fail-point "transaction-decoded"/, $log) } 'a worker to end within the transaction';
set_failpoint($node, '');
has_actors([ map { $_ % 3 ? $_ : $_ - 1 } 1 .. 300 ], 'subtransactions of a spilled transaction, after a restart');

# A running worker has retired the old key, and a paused one has not reported the new one.
query($node, q(CALL kafka.pause('headed_twin')));
query($node, 'SELECT kafka.rotate_key()');
my $id = 100;
wait_until { messages_of(insert_as('cy', ++$id)) == 2 } 'a message for each key';
query($node, q(CALL kafka.resume('headed_twin')));
has_actors([ ('cy') x ($id - 100) ], 'headers during a change of keys');
if (is_check_all())
{
	is(messages_of(insert_as('di', ++$id)), 1, 'one message when both know the new key');
	has_actors(['di'], '... which both accept');
}
is(count_rejected(), '2 2', 'none of these was rejected');

query($node, <<'SQL');
BEGIN;
SELECT kafka.set_headers(jsonb_build_object('actor', repeat('e', 4000)));
INSERT INTO narrow VALUES (1, 'too large only with the headers');
SELECT kafka.set_headers('{"actor": "flo"}');
INSERT INTO narrow VALUES (2, 'fits');
COMMIT;
SQL
all_sent($node, 'headed');
is_deeply([ values_of('after.id', consume('headed.public.narrow')) ], [2], 'the headers count for the size');
is_deeply(
	[ map { [ $_->{key}, value($_)->{limit_name}, $_->{headers}{actor} ] } consume('headed.dead_letter') ],
	[ [ '{"id":1}', 'max.message.bytes', 'e' x 4000 ] ],
	'... and the dead letter has them');
is(verify($node, 'headed', 'orders'), 'equal: ' . (202 + $id) . ' matching', 'verify() is not disturbed');

$node->stop;
done_testing();
