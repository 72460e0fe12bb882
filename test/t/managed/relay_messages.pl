# The option messages over kills: first in a server, and then through a relay, with a takeover and an adoption. Each
# message must be in its topic once and in order. sql/messages.sql has the records themselves.
use strict;
use warnings;

use JSON::PP ();
use ManagedSource;
use MIME::Base64 qw(decode_base64);
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $old    = new_relay('old');
my $new    = new_relay('new');

# Returns the statement that emits a transactional message.
sub emit
{
	my ($content, $prefix) = @_;

	return "SELECT pg_logical_emit_message(true, '@{[ $prefix // 'app' ]}', '$content');";
}

sub list_messages
{
	my ($pipeline) = @_;

	return join ' ', map { decode_base64(value($_)->{message}{content}) } consume("$pipeline.message");
}

sub kill_at
{
	my ($node, $point, $action) = @_;

	set_failpoint($node, "$point:wait");
	$action->();
	wait_until { logged($node, qr/fail-point "$point" waits/) } "the fail-point $point";
	crash($node);
	clear_failpoint($node);
	$node->start;
	return;
}

#
# In a server. The producer compresses, so only the broker can refuse a message for the topic's limit.
#
my @in_win = (database => 'win');
query($new, q(CREATE DATABASE win ENCODING 'WIN1252' LOCALE 'C' TEMPLATE template0));
create_server($new, options => { 'compression.type' => 'lz4' }, @in_win);
create_topic('msg_own.message', { 'max.message.bytes' => 20000 });
create_pipeline($new, 'msg_own', options => { messages => 'app.*', topic_partitions => 1 }, @in_win);
kill_at($new, 'after-kafka-commit', sub { query($new, emit('a1') . emit('a2'), @in_win) });
query($new, emit('of another database'));
query($new, <<'SQL' . emit('a4'), @in_win);
BEGIN;
SELECT pg_logical_emit_message(true, 'app' || chr(128), 'a3');
SELECT pg_logical_emit_message(true, 'app' || chr(129), 'undefined in WIN1252');
SELECT pg_logical_emit_message(true, 'app', string_agg(md5(g::text), '')) FROM generate_series(1, 3000) g;
COMMIT;
SQL
wait_until { list_messages('msg_own') =~ /a4/ } 'the last message';
is(list_messages('msg_own'), 'a1 a2 a3 a4', 'a server sends each message of its database once over a kill');
is((consume('msg_own.message'))[2]{key}, qq({"prefix":"app\xe2\x82\xac"}), 'the prefix is converted to UTF-8');
is_deeply(
	[ map { value($_)->{error} } consume('msg_own.dead_letter') ],
	[ "change can't be decoded", 'record refused by Kafka' ],
	'a prefix without a form in UTF-8 and a message that the broker refuses become dead letters');
query($new, q(CALL kafka.drop_pipeline('msg_own')), @in_win);

#
# Through a relay
#
my %options = (include => 'public.orders', topic_partitions => 1, transaction_metadata => JSON::PP::true);
query($source, 'CREATE TABLE orders (id int PRIMARY KEY)');
create_relay($old, 'msg', $source, q(options => '{"confirm": "kafka", "store": false}'));
create_pipeline($old, 'msg', options => \%options);
query($source, emit('unwanted'));
catch_up($old);

# The stream that is running doesn't have this transaction at all.
query($old, q(SELECT kafka.alter_pipeline('msg', '{"messages": "app|tk|pack|dropped|admitted|transactional_kafka.*"}')));
query($source, emit('r1'));
catch_up($old);
is(list_messages('msg'), 'r1', 'a relay passes the messages that commit after the option is set');

query($source, join '', 'BEGIN;', (map { emit($_, $_) } qw(tk pack dropped admitted)),
	(map { emit('left out', $_) } 'other', 'transactional_kafka', 'transactional_kafka unknown values'),
	q(SELECT pg_logical_emit_message(false, 'app', 'left out') FROM generate_series(1, 3);),
	q(SELECT pg_logical_emit_message(true, 'app', repeat('x', 2000000)); COMMIT));
catch_up($old);
my $sent = 'r1 tk pack dropped admitted';
is(list_messages('msg'), $sent, "no prefix makes a source's message one of ours, and ours are not sent");
is(logged($old, qr/message with the prefix "app" is not sent, because it is not transactional/),
	1, 'the log tells once of three messages that are not transactional');
is_deeply([ map { value($_)->{error} } consume('msg.dead_letter') ],
	['record too large'], "a source's message that is too large becomes a dead letter");

kill_at($old, 'relay-change-passed',
	sub { query($source, 'BEGIN;' . emit('r2') . 'INSERT INTO orders VALUES (1);' . emit('r3') . 'COMMIT') });
catch_up($old);
is(list_messages('msg'), $sent .= ' r2 r3', 'a relay that is killed amid a transaction sends its messages once');
my @events = ((consume('msg.message'))[ -2, -1 ], consume('msg.public.orders'));
my $id     = value($events[0])->{transaction}{id};
is_deeply([ map { @{ value($_)->{transaction} }{qw(id total_order)} } @events ],
	[ $id, 1, $id, 3, $id, 2 ], 'messages have their places among the rows of their transaction');

# The slot stands for a connector that has sent r4, and has then stopped.
query($source, q(SELECT pg_create_logical_replication_slot('debezium', 'pgoutput')));
query($old, q(CALL kafka.create_pipeline('msg_heir', 'kafka',
	options => '{"messages": "app", "start_slot": "debezium", "topic_partitions": 1}')));
query($source, emit('r4'));
query($source, q(SELECT pg_replication_slot_advance('debezium', pg_current_wal_flush_lsn())));
query($source, emit('r5'));
query($old, q(SELECT kafka.alter_pipeline('msg_heir', '{"start_offset": "slot"}')));
catch_up($old);
is(list_messages('msg_heir'), 'r5', "a takeover sends the messages after the connector's offset");

# The paused pipeline keeps the slot before r6, which the other pipeline has sent.
query($old, q(CALL kafka.pause('msg_heir')));
query($source, emit('r6'));
wait_until { list_messages('msg') =~ /r6/ } 'the last message of the lost relay';
my $messages = query($old, q(SELECT options -> 'messages' FROM kafka.pipeline WHERE name = 'msg'));
lose_relay($old, $source);
query($source, emit('r7'));
create_relay($new, 'msg', $source, q(options => '{"confirm": "kafka", "store": false, "adopt": true}'));
like(try_sql($new, "CALL kafka.create_pipeline('msg', 'kafka', options => '@{[ JSON::PP::encode_json(\%options) ]}')"),
	qr/sends nothing yet, because the lost pipeline had the option "messages"/, 'a successor must have the option');
query($new, qq(SELECT kafka.alter_pipeline('msg', '{"messages": $messages}')));
query($new, q(CALL kafka.create_pipeline('msg_heir', 'kafka', options => '{"messages": "app"}')));
query($source, emit('r8'));
catch_up($new);
is(list_messages('msg'), "$sent r4 r5 r6 r7 r8", "a successor doesn't repeat a message that the lost pipeline has sent");
is(list_messages('msg_heir'), 'r5 r6 r7 r8', "a successor sends the messages that the lost pipeline hasn't");

$new->stop;
$source->stop;
done_testing();
