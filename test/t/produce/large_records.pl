# produce() refuses a record at which its pipeline would stop, in the caller's transaction.
use strict;
use warnings;

use KafkaLog;
use KafkaRequest ();
use Test::More;
use TransactionalKafka;

my $node = new_node('main');

sub produce
{
	my ($topic, $size, $before, $end) = @_;
	my (undef, undef, $errors) = $node->psql('postgres', "\\set VERBOSITY verbose\nSET ROLE app; BEGIN; " . ($before // '')
		  . "SELECT kafka.produce('large.$topic', repeat('a', $size)); " . ($end // 'COMMIT'));

	return $errors;
}

# Kafka has only some seconds to tell a topic's limit, which a busy machine may miss.
sub refuse
{
	my ($topic, $size, $before) = @_;

	return wait_until { produce($topic, $size, $before, 'ROLLBACK') } 'a refusal';
}

sub list_sizes
{
	my ($topic) = @_;

	all_sent($node, 'large');
	return join ' ', map { length $_->{payload} } consume("large.$topic");
}

sub refusal { return qr/ERROR:  54000: the record is too large for topic "large\.$_[0]".*DETAIL: .* and $_[1]\.\n/s; }

create_server($node);
create_pipeline($node, 'large');
query($node, 'CREATE ROLE app; GRANT USAGE ON FOREIGN SERVER kafka TO app');

like(produce('new', 9_000_000), refusal('new', 'max.message.bytes is 8388608'), 'a missing topic has its future limit');
is(produce('new', 2_000_000) . list_sizes('new'), 2_000_000, '... and takes a record below that');

# The pipeline doesn't know this topic. A batch adds 72 bytes to such a value.
create_topic('large.made', { 'max.message.bytes' => 1_010_000 });
query($node, q(CALL kafka.pause('large')));
like(refuse('made', 1_010_000 - 71), refusal('made', 'max.message.bytes is 1010000'), 'a topic has its own limit');
is(produce('made', 1_010_000 - 72), '', '... to the byte');
like(refuse('made', 1_010_000 - 72, q(SELECT kafka.set_headers('{"a": "b"}');)),
	refusal('made', 'max.message.bytes is 1010000'), "the transaction's headers count");
query($node, q(CALL kafka.resume('large')));
is(list_sizes('made'), 1_010_000 - 72, 'the pipeline sends what produce() has taken');

my ($needed) = refuse('made', 1_500_000) =~ /HINT: .* a max\.message\.bytes of at least (\d+)/;
KafkaRequest::alter_topic(broker(), 'large.made', 'max.message.bytes' => $needed) == 0 or die 'the limit stays';
wait_until { produce('made', 1_500_000) eq '' } 'the new limit';
is(list_sizes('made'), 1_010_000 - 72 . ' 1500000', 'the hint works at once, also for the worker');

create_topic('large.small', { 'max.message.bytes' => 20_000 });
is(produce('small', 1) . list_sizes('small'), 1, 'the worker meets a topic with a low limit');
like(refuse('small', 20_000), refusal('small', 'max.message.bytes is 20000'), '... which counts from then on');

# With a chosen codec only the broker can judge a record. The pipeline's codec replaces that of the server.
sub send_compressed
{
	my ($codec, $size) = @_;

	query($node, qq(SELECT kafka.alter_pipeline('large', '{"compression": $codec}')));
	settle($node, 'large');
	is(produce('packed', $size), '', "with the compression $codec a record of $size bytes passes");
	return all_sent($node, 'large');
}

create_topic('large.packed', { 'max.message.bytes' => 20_000 });
send_compressed('null', 5_000);
send_compressed('"gzip"', 100_000);
query($node, q(ALTER SERVER kafka OPTIONS ("compression.codec" 'zstd')));
send_compressed('"none"', 5_000);
like(refuse('packed', 100_000), refusal('packed', 'max.message.bytes is 20000'),
	"without compression a record must fit as it is, whichever codec the server has");
send_compressed('"snappy"', 100_000);
send_compressed('null', 100_000);
is(KafkaLog::list_codecs(broker(), 'large.packed'), 'lz4 gzip none snappy zstd',
	"the codec is the pipeline's, else the server's, else lz4");
query($node, q(ALTER SERVER kafka OPTIONS (DROP "compression.codec")));

query($node, q(ALTER SERVER kafka OPTIONS ("message.max.bytes" '51200')));
like(produce('new', 60_000), refusal('new', 'message.max.bytes is 51200'), "the foreign server's limit counts");

query($node, q(CALL kafka.pause('large');
	ALTER SERVER kafka OPTIONS (DROP "message.max.bytes"); ALTER SYSTEM SET transactional_kafka.mode = off));
$node->restart;
is(produce('made', 1_500_000), '', 'without an answer of Kafka a record may be as large as in a new topic');
like(produce('made', 9_000_000), qr/HINT:  Kafka has not told the topic's limit/, '... but no larger');

done_testing();
