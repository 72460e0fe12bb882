# The option messages through a relay: over a kill, a takeover and an adoption each message is in its topic once and in
# order. sql/messages.sql has the records themselves, and produce/message_faults.pl the faults in a server.
use strict;
use warnings;

use JSON::PP ();
use ManagedSource;
use MIME::Base64 qw(decode_base64);
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $old    = new_relay('old');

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

# The byte 0x81 has no form in UTF-8, so a walsender that converts the prefix would fail at this message for good.
foreach my $encoding ('WIN1252', is_check_all() ? 'SQL_ASCII' : ())
{
	my $name = lc "msg_$encoding";
	my $euro = $encoding eq 'WIN1252' ? '\x80' : '\xe2\x82\xac';
	my $run  = sub { query($source, $_[0], database => $name) };

	query($source, "CREATE DATABASE $name ENCODING '$encoding' LOCALE 'C' TEMPLATE template0");
	query($old, "CALL kafka.create_relay('$name', " . quote(address_of($source, $name)) . ')');
	create_pipeline($old, $name, options => { include => '.*', messages => 'app.*', topic_partitions => 1 });
	$run->(<<"SQL");
DO \$\$ BEGIN EXECUTE format('CREATE DOMAIN %I AS text; CREATE TABLE prices (id int PRIMARY KEY, %1\$I %1\$I, n int)',
	E'$euro'); END \$\$;
ALTER TABLE prices REPLICA IDENTITY FULL;
SELECT pg_logical_emit_message(t, E'app\\x81', 'odd') FROM unnest('{f, t}'::boolean[]) t;
SELECT pg_logical_emit_message(true, E'app$euro', 'usual');
INSERT INTO prices VALUES (1, E'5 $euro');
UPDATE prices SET n = 2;
DELETE FROM prices;
SQL
	catch_up($old);
	is_deeply([ map { value($_)->{message}{prefix} } consume("$name.message") ], [ 'app?', "app\x{20ac}" ],
		"$encoding: a prefix is converted, and one that can't be stops nothing");
	is(list_messages($name), 'odd usual', "$encoding: both messages have their content");
	is_deeply([ map { ($_->{after} // $_->{before})->{"\x{20ac}"} } map { value($_) }
			grep { defined $_->{payload} } consume("$name.public.prices") ],
		[ ("5 \x{20ac}") x 3 ], "$encoding: names and values are converted");
	query($old, "CALL kafka.$_('$name')") foreach qw(drop_pipeline drop_relay);
}

my %options = (include => 'public.orders', topic_partitions => 1, transaction_metadata => JSON::PP::true);
query($source, 'CREATE TABLE orders (id int PRIMARY KEY)');
create_relay($old, 'msg', $source, q(options => '{"confirm": "kafka", "store": false}'));
create_pipeline($old, 'msg', options => \%options);
query($source, emit('unwanted'));
catch_up($old);

# The stream that is running has not asked for messages.
my $turn_on = q(SELECT kafka.alter_pipeline('msg', '{"messages": "app|tk|pack|dropped|admitted|transactional.*"}'));
query($old, $turn_on);
query($source, emit('r1'));
catch_up($old);
is(list_messages('msg'), 'r1', 'a relay passes the messages that commit after the option is set');

query($source, join '', 'BEGIN;', (map { emit($_, $_) } qw(tk pack dropped admitted)),
	(map { emit('left out', $_) } 'other', 'transactional_kafka', 'transactional_kafka unknown values'),
	q(SELECT pg_logical_emit_message(false, 'app', 'left out') FROM generate_series(1, 3);),
	q(SELECT pg_logical_emit_message(true, 'app', repeat('x', 9000000)); COMMIT));
catch_up($old);
my $sent = 'r1 tk pack dropped admitted';
is(list_messages('msg'), $sent, "no prefix makes a source's message one of ours, and ours are not sent");
is(logged($old, qr/message with the prefix "app" is not sent, because it is not transactional/),
	1, 'the log tells once of three messages that are not transactional');
is_deeply([ map { value($_)->{error} } consume('msg.dead_letter') ],
	['record too large'], "a source's message that is too large becomes a dead letter");

set_failpoint($old, 'relay-change-passed:wait');
query($source, 'BEGIN;' . emit('r2') . 'INSERT INTO orders VALUES (1);' . emit('r3') . 'COMMIT');
wait_until { logged($old, qr/fail-point "relay-change-passed" waits/) } 'the row between the messages';
crash($old);
clear_failpoint($old);
$old->start;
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

if (is_check_all())
{
	my $new       = new_relay('new');
	my $unchanged = JSON::PP::encode_json(\%options);

	# The paused pipeline keeps the slot before r6, which the other pipeline has sent.
	query($old, q(CALL kafka.pause('msg_heir')));
	query($source, emit('r6'));
	wait_until { list_messages('msg') =~ /r6/ } 'the last message of the lost relay';
	lose_relay($old, $source);
	query($source, emit('r7'));
	create_relay($new, 'msg', $source, q(options => '{"confirm": "kafka", "store": false, "adopt": true}'));
	like(try_sql($new, "CALL kafka.create_pipeline('msg', 'kafka', options => '$unchanged')"),
		qr/sends nothing yet, because the lost pipeline had the option "messages"/, 'a successor must have the option');
	query($new, $turn_on);
	query($new, q(CALL kafka.create_pipeline('msg_heir', 'kafka', options => '{"messages": "app"}')));
	query($source, emit('r8'));
	catch_up($new);
	is(list_messages('msg'), "$sent r4 r5 r6 r7 r8", "a successor repeats no message of the lost pipeline");
	is(list_messages('msg_heir'), 'r5 r6 r7 r8', "a successor sends the messages that the lost pipeline hasn't");
	$new->stop;
}
else { $old->stop; }

$source->stop;
done_testing();
