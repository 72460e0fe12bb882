# The option messages in a server that is killed, and with a broker that refuses. A fault of a message makes a dead
# letter, and a fault of its topic stops the pipeline.
use strict;
use warnings;

use LockedBroker;
use MIME::Base64 qw(decode_base64);
use Test::More;
use TransactionalKafka;

my $node   = new_node('main');
my @in_win = (database => 'win');

sub emit
{
	return join '', map { "SELECT pg_logical_emit_message(true, 'app', '$_');" } @_;
}

sub list_messages
{
	my ($pipeline, @options) = @_;

	return join ' ', map { decode_base64(value($_)->{message}{content}) } consume("$pipeline.message", @options);
}

# The producer compresses, so only the broker can refuse a message for the topic's limit.
query($node, q(CREATE DATABASE win ENCODING 'WIN1252' LOCALE 'C' TEMPLATE template0));
create_server($node, options => { 'compression.type' => 'lz4' }, @in_win);
create_topic('msg_own.message', { 'max.message.bytes' => 20000 });
create_pipeline($node, 'msg_own', options => { messages => 'app.*', topic_partitions => 1 }, @in_win);

my @points = qw(after-append after-prepare-commit after-kafka-commit);
foreach my $point (@points)
{
	set_failpoint($node, "$point:wait");
	query($node, 'BEGIN;' . emit($point, 'again') . 'COMMIT', @in_win);
	wait_until { logged($node, qr/fail-point "$point" waits/) } "the fail-point $point";
	crash($node);
	clear_failpoint($node);
	$node->start;
	query($node, q(SELECT kafka.wait_for(timeout => '5min')), @in_win);
}
query($node, emit('of another database'));
query($node, <<'SQL' . emit('last'), @in_win);
BEGIN;
SELECT pg_logical_emit_message(true, 'app' || chr(128), 'euro');
SELECT pg_logical_emit_message(true, 'app' || chr(129), 'undefined in WIN1252');
SELECT pg_logical_emit_message(true, 'app', string_agg(md5(g::text), '')) FROM generate_series(1, 3000) g;
COMMIT;
SQL
wait_until { list_messages('msg_own') =~ /last/ } 'the last message';
is(list_messages('msg_own'), join(' ', (map { "$_ again" } @points), 'euro last'),
	'each message of the database is sent once over kills');
is((consume('msg_own.message'))[-2]{key}, qq({"prefix":"app\x{20ac}"}), 'the prefix is converted to UTF-8');
is_deeply(
	[ map { value($_)->{error} } consume('msg_own.dead_letter') ],
	[ "change can't be decoded", 'record refused by Kafka' ],
	'a prefix without a form in UTF-8 and a message that the broker refuses become dead letters');
query($node, q(CALL kafka.drop_pipeline('msg_own', force => true)), @in_win);

my $locked  = LockedBroker->new;
my @writing = ('User:shop', topic => 'msg_acl.message', 'Write');
$locked->grant_pipeline('User:shop', 'msg_acl.dead_letter');
$locked->grant('User:shop', topic => 'msg_acl.message', 'Create');
$locked->grant('User:shop', topic => 'msg_acl.message', 'Describe');
$locked->make_server($node, 'SASL_SSL');
create_pipeline($node, 'msg_acl', options => { messages => 'app', topic_partitions => 1 });
query($node, emit('denied'));
wait_until { pipeline_field($node, 'msg_acl', 'state') eq 'failed' } 'the stop';
like(pipeline_field($node, 'msg_acl', 'reason'), qr/not authorized/, 'a missing ACL stops the pipeline');
$locked->grant(@writing);
query($node, q(CALL kafka.resume('msg_acl')));
all_sent($node, 'msg_acl');
is(list_messages('msg_acl', broker => $locked->address), 'denied', 'the message is sent when the ACL is granted');
is(scalar consume('msg_acl.dead_letter', broker => $locked->address), 0, 'a missing ACL makes no dead letter');

$node->stop;
done_testing();
