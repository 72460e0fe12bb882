# Sends single requests to a broker, like another client, an administrator, or a delayed packet: what does the
# coordinator know about a transaction, and requests in the name of a producer that isn't ours. For a single broker
# without security.
package KafkaRequest;

use strict;
use warnings;

use Exporter qw(import);
use IO::Socket::INET;
use List::Util ();

our @EXPORT = qw(delete_topic make_topic describe_transaction end_transaction add_partition send_record take_over);

# Returns the answer without its length and correlation id.
sub call
{
	my ($broker, $kind, $version, $body, $flexible) = @_;
	my $socket = IO::Socket::INET->new(PeerAddr => $broker, Timeout => 10) or die "connection to $broker: $!";
	my $request = pack('s>s>l>n/a*', $kind, $version, 7, 'test') . ($flexible ? "\0" : '') . $body;

	$socket->print(pack('N/a*', $request));
	my $answer = receive($socket, unpack 'N', receive($socket, 4));
	close $socket;
	return substr $answer, $flexible ? 5 : 4;
}

sub receive
{
	my ($socket, $length) = @_;
	my $bytes = '';

	while (length $bytes < $length)
	{
		$socket->read($bytes, $length - length $bytes, length $bytes) or die 'no answer of the broker';
	}
	return $bytes;
}

# DescribeTransactions: { error, state, timeout, start, producer_id, epoch }. Error 105 means that the id is unknown.
sub describe_transaction
{
	my ($broker, $id) = @_;
	my $compact = chr(length($id) + 1) . $id;
	my %found;

	die 'too long for one byte of length' if length $id > 126;
	my $bytes = call($broker, 65, 0, chr(2) . $compact . "\0", 1);

	# throttle time, number of answers + 1, then this answer
	@found{qw(error rest)} = unpack 'x4 x s> a*', $bytes;
	my ($id_length) = unpack 'C', $found{rest};
	my ($state_length) = unpack 'x' . $id_length . 'C', $found{rest};
	@found{qw(state timeout start producer_id epoch)} =
	  unpack 'x' . ($id_length + 1) . 'a' . ($state_length - 1) . 'l>q>q>s>', delete $found{rest};
	return \%found;
}

# EndTxn in a producer's name. Returns the error, 0 = none. Like every client it repeats the request while the
# coordinator is still ending the transaction (51).
sub end_transaction
{
	my ($broker, $id, $producer_id, $epoch, $commit) = @_;

	return settled(sub {
		return unpack 'x4 s>', call($broker, 26, 2, pack('n/a* q>s>c', $id, $producer_id, $epoch, $commit ? 1 : 0));
	});
}

sub settled
{
	my ($request) = @_;
	my @answer;

	foreach (1 .. 500)
	{
		@answer = $request->();
		last if $answer[0] != 51;
		select undef, undef, undef, 0.02;
	}
	return wantarray ? @answer : $answer[0];
}

# AddPartitionsToTxn in a producer's name. Begins a transaction if none is open.
sub add_partition
{
	my ($broker, $id, $producer_id, $epoch, $topic, $partition) = @_;

	return settled(sub {
		return unpack 'x4 x4 n/x x4 x4 s>', call($broker, 24, 0,
			pack('n/a* q>s> l>n/a*l>l>', $id, $producer_id, $epoch, 1, $topic, 1, $partition));
	});
}

# InitProducerId, which aborts an open transaction: (error, producer id, epoch)
sub take_over
{
	my ($broker, $id, $timeout_ms) = @_;
	return settled(sub { return unpack 'x4 s>q>s>', call($broker, 22, 0, pack('n/a* l>', $id, $timeout_ms || 60000)); });
}

# DeleteTopics and CreateTopics, for which Kafka's own tools need seconds. Return the error, 0 = none.
sub delete_topic
{
	my ($broker, $topic) = @_;
	return unpack 'x4 x4 n/x s>', call($broker, 20, 1, pack('l> n/a* l>', 1, $topic, 10000));
}

# A pipeline would alter a topic without any setting, so the topic gets one. With "blank => 1" it gets none, like a topic
# that a broker creates for a consumer.
sub make_topic
{
	my ($broker, $topic, $partitions, %config) = @_;

	%config = ('cleanup.policy' => 'delete') unless delete $config{blank} || %config;
	my $settings = pack 'l> (n/a*)*', scalar keys %config, %config;

	return unpack 'x4 x4 n/x s>', call($broker, 19, 2, pack('l> n/a* l>s>l> a* l>c', 1, $topic, $partitions, 1, 0, $settings, 60000, 0));
}

# DeleteRecords, up to the end of partition 0. Returns the error, which is 44 for a topic that is only compacted.
sub empty_partition
{
	my ($broker, $topic) = @_;
	return unpack 'x4 x4 n/x x4 x4 x8 s>', call($broker, 21, 1, pack('l> n/a* l> l>q> l>', 1, $topic, 1, 0, -1, 60000));
}

# CreatePartitions: the topic shall have so many.
sub add_partitions
{
	my ($broker, $topic, $partitions) = @_;
	return unpack 'x4 x4 n/x s>', call($broker, 37, 1, pack('l> n/a* l>l> l>c', 1, $topic, $partitions, -1, 60000, 0));
}

# ListOffsets. Returns the error, which is 0 once this broker leads the partition.
sub partition_error
{
	my ($broker, $topic, $partition) = @_;
	return unpack 'x4 n/x x4 x4 s>', call($broker, 2, 1, pack('l> l> n/a* l> l>q>', -1, 1, $topic, 1, $partition, -1));
}

# Metadata: for these topics, or for all, a hash of each name and its number of partitions. Unknown topics are left out.
sub count_partitions
{
	my ($broker, @topics) = @_;
	my $answer = call($broker, 3, 4, (@topics ? pack('l>/(n/a*)', @topics) : pack('l>', -1)) . "\0");
	my $take = sub {
		my @values = unpack "$_[0] .", $answer;
		substr $answer, 0, pop @values, '';
		return @values;
	};
	my $skip_string = sub { my ($length) = $take->('s>'); $take->("x$length") if $length > 0 };
	my %partitions;

	foreach (1 .. ($take->('x4 l>'))[0])
	{
		$take->('x4 n/x x4');    # a broker
		$skip_string->();
	}
	$skip_string->();
	foreach (1 .. ($take->('x4 l>'))[0])
	{
		my ($error, $name, $count) = $take->('s> n/a x l>');

		$take->('x10 l>/(x4) l>/(x4)') foreach 1 .. $count;
		$partitions{$name} = $count if $error != 3;
	}
	return %partitions;
}

sub list_topics
{
	my ($broker) = @_;
	my %partitions = count_partitions($broker);
	my @names = sort keys %partitions;

	return @names;
}

# ListOffsets: a text that changes whenever a consumer of the topic could read more, or less at its start. Returns undef
# if this broker can't tell.
sub topic_offsets
{
	my ($broker, $topic) = @_;

	return scalar eval {
		my $count = { count_partitions($broker, $topic) }->{$topic} or return 'no topic';

		join ' ', map { list_offsets($broker, $topic, $count, @$_) } [ 0, -2 ], [ 0, -1 ], [ 1, -1 ];
	};
}

# $time is -2 for the start of each partition, and -1 for its end.
sub list_offsets
{
	my ($broker, $topic, $partitions, $committed, $time) = @_;
	my $request = pack 'l>c l> n/a* l>(l>q>)*', -1, $committed, 1, $topic, $partitions,
	  map { ($_, $time) } 0 .. $partitions - 1;
	my @answers = unpack 'x4 x4 n/x l>/(x4 s> x8 q>)', call($broker, 2, 2, $request);

	return List::Util::pairmap { $a ? die "offsets of $topic: error $a\n" : $b } @answers;
}

# IncrementalAlterConfigs. Returns the error, 0 = none.
sub alter_topic
{
	my ($broker, $topic, %config) = @_;
	my $settings = pack 'l> (n/a* c n/a*)*', scalar keys %config, map { ($_, 0, $config{$_}) } sort keys %config;

	return unpack 'x4 x4 s>', call($broker, 44, 0, pack('l> c n/a* a* c', 1, 2, $topic, $settings, 0));
}

# DescribeConfigs. Returns the value that this broker knows.
sub topic_setting
{
	my ($broker, $topic, $name) = @_;
	my $answer = call($broker, 32, 1, pack('l> c n/a* l> n/a* c', 1, 2, $topic, 1, $name, 0));
	my ($error, $message_length) = unpack 'x4 x4 s> s>', $answer;

	die "settings of $topic: error $error\n" if $error;
	return unpack 'x' . (12 + List::Util::max($message_length, 0)) . ' x n/x x4 n/x n/a', $answer;
}

# Sends a single record in a transaction, with the first sequence number of its epoch unless another one is given.
# The value is also the key, which a compacted topic needs.
sub send_record
{
	my ($broker, $id, $producer_id, $epoch, $topic, $partition, $value, $sequence) = @_;
	my $record = pack('c', 0) . varint(0) . varint(0) . (varint(length $value) . $value) x 2 . varint(0);
	my $now = time * 1000;
	my $records = varint(length $record) . $record;

	# the checksum covers everything from the attributes on
	my $body = pack('s>l>q>q>q>s>l>l>', 0x10, 0, $now, $now, $producer_id, $epoch, $sequence || 0, 1) . $records;
	my $batch = pack('q>l>l>cN', 0, 4 + 1 + 4 + length $body, -1, 2, crc32c($body)) . $body;

	return unpack 'x4 n/x x4 x4 s>', call($broker, 0, 3,
		pack('n/a* s>l>l> n/a* l>l> N/a*', $id, -1, 10000, 1, $topic, 1, $partition, $batch));
}

sub varint
{
	my ($number) = @_;
	my $zigzag = $number < 0 ? -2 * $number - 1 : 2 * $number;
	my $bytes = '';

	while ($zigzag > 127)
	{
		$bytes .= chr($zigzag & 127 | 128);
		$zigzag >>= 7;
	}
	return $bytes . chr $zigzag;
}

sub crc32c
{
	my ($bytes) = @_;
	my $crc = 0xffffffff;

	foreach my $byte (unpack 'C*', $bytes)
	{
		$crc ^= $byte;
		$crc = $crc & 1 ? $crc >> 1 ^ 0x82f63b78 : $crc >> 1 foreach 1 .. 8;
	}
	return $crc ^ 0xffffffff;
}

1;
