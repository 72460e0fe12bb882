# A Proxy that lets the shared broker answer like another implementation of Kafka: with its ranges of versions, and with
# the answers that are known to differ. Like a broker, it closes the connection at a version outside the range.
#
#   my $proxy = Dialect->new('redpanda');        one of %dialects
#   $proxy->make_server($node);                  the foreign server "kafka", which logs in by SCRAM
#   $proxy->limit(Metadata => '4-9');            replaces the ranges, for new connections; 'none' removes a request
#   $proxy->change(Metadata => '4-9');           replaces only this range
#   $proxy->limit_ours(Fetch => '12-12');        further ranges, which librdkafka doesn't see
#   $proxy->lack_lags;                           Redpanda before 25.2, whose topics have no compaction lags
#   $proxy->refused                              the requests outside the ranges so far, like "Fetch/4"
#   $proxy->ours                                 those of the extension's own connections since the last call
#
# The proxy checks the password itself. Like Redpanda, it doesn't compare the nonce in SCRAM's last message.
package Dialect;

use strict;
use warnings;

use parent 'Proxy';

use Digest::SHA  qw(hmac_sha256 sha256);
use List::Util   qw(max min);
use MIME::Base64 qw(decode_base64 encode_base64);
use Time::HiRes  qw(time);
use TransactionalKafka ();

my %key = (
	Produce              => 0,
	Fetch                => 1,
	ListOffsets          => 2,
	Metadata             => 3,
	FindCoordinator      => 10,
	SaslHandshake        => 17,
	ApiVersions          => 18,
	CreateTopics         => 19,
	InitProducerId       => 22,
	AddPartitionsToTxn   => 24,
	EndTxn               => 26,
	DescribeConfigs      => 32,
	SaslAuthenticate     => 36,
	DescribeTransactions => 65,
	ListTransactions     => 66);
my %name = reverse %key;

# test/t/README says where these come from. A request that isn't named keeps the range of the real broker.
my %dialects = (
	kafka    => '',
	redpanda => 'Produce 0-7 Fetch 4-11 ListOffsets 0-4 Metadata 0-8 FindCoordinator 0-3 CreateTopics 0-6 '
	  . 'InitProducerId 0-3 AddPartitionsToTxn 0-3 EndTxn 0-3 DescribeConfigs 0-4 ListTransactions 0-0',
	msk_serverless => 'Produce 7-9 Fetch 10-12 ListOffsets 5-6 Metadata 7-11 FindCoordinator 2-3 SaslHandshake 1-1 '
	  . 'ApiVersions 2-3 CreateTopics 3-7 InitProducerId 1-4 AddPartitionsToTxn 1-3 EndTxn 1-3 DescribeConfigs 2-4 '
	  . 'DescribeTransactions none ListTransactions none',
	event_hubs => 'Produce 0-7 Fetch 4-6 ListOffsets 0-8 Metadata 0-5 FindCoordinator 0-4 DescribeConfigs 0-2 '
	  . 'SaslAuthenticate 0-1 DescribeTransactions none ListTransactions none');

# Redpanda answers a CreateTopics that only validates with these defaults, whatever settings the request has.
my %redpanda_defaults = (
	'cleanup.policy'        => 'delete',
	'delete.retention.ms'   => -1,
	'max.compaction.lag.ms' => 9_223_372_036_854,
	'max.message.bytes'     => 1_048_576,
	'min.compaction.lag.ms' => 0,
	'retention.bytes'       => -1,
	'retention.ms'          => 604_800_000,
	'segment.ms'            => 1_209_600_000);

my %error = (unknown => -1, invalid_epoch => 47, sasl_failed => 58, fenced => 90, unknown_id => 105);
my ($password, $salt, $iterations) = ('dialect-secret', 'salt', 4096);

sub new
{
	my ($class, $dialect) = @_;
	my $broker = TransactionalKafka::broker();
	my $self   = $class->SUPER::new;

	$self->forward_to($broker);
	$self->ask('advertise');
	$self->ask("dialect $dialect");
	return $self;
}

sub make_server
{
	my ($self, $node) = @_;

	TransactionalKafka::create_server($node,
		broker  => $self->address,
		options => { 'security.protocol' => 'SASL_PLAINTEXT', 'sasl.mechanism' => 'SCRAM-SHA-256' });
	TransactionalKafka::query($node,
		qq(CREATE USER MAPPING FOR PUBLIC SERVER kafka OPTIONS ("sasl.username" 'shop', "sasl.password" '$password')));
	return;
}

# Returns whether the system's librdkafka is older than 2.11.1, and so fails if brokers have dropped old versions.
sub has_old_library
{
	my @version = `kcat -V` =~ /librdkafka (\d+)\.(\d+)\.(\d+)/ or die 'kcat tells no version of librdkafka';

	return pack('C3', @version) lt pack('C3', 2, 11, 1);
}

sub limit      { my ($self, @ranges) = @_; $self->ask("limit ranges @ranges");     return; }
sub change     { my ($self, @ranges) = @_; $self->ask("change @ranges");           return; }
sub limit_ours { my ($self, @ranges) = @_; $self->ask("limit our_ranges @ranges"); return; }
sub lack_lags  { my ($self)          = @_; $self->ask('lack_lags');                return; }
sub refused    { my ($self)          = @_; return $self->ask('refused'); }
sub ours       { my ($self)          = @_; return split ' ', $self->ask('ours'); }

#
# The proxy's process
#

sub obey
{
	my ($self, $command, @arguments) = @_;

	return join ' ', sort keys %{ $self->{refused}     || {} } if $command eq 'refused';
	return join ' ', sort keys %{ delete $self->{ours} || {} } if $command eq 'ours';
	return $self->{lacks_lags} = 1 if $command eq 'lack_lags';
	if ($command eq 'dialect')
	{
		($self->{dialect}) = @arguments;
		($command, @arguments) = ('limit', 'ranges', split ' ', $dialects{ $self->{dialect} });
	}
	($command, @arguments) = ('limit', 'ranges', %{ $self->{ranges} }, @arguments) if $command eq 'change';
	return $self->SUPER::obey($command, @arguments) if $command ne 'limit';
	my ($whose, %ranges) = @arguments;
	$self->{$whose} = {%ranges};
	return '';
}

# Proxy calls this with one whole request or answer, including its length.
sub put
{
	my ($self, $connection, $side, $message) = @_;

	return unless $connection->{client}->opened;
	return $self->take_request($connection, $message) if $side eq 'broker';
	my ($correlation, $body) = unpack 'x4 N a*', $message;
	my ($request, $version, $validates) = @{ delete $connection->{asked}->{$correlation} };

	$body = limit_versions($connection->{ranges}, $version, $body) if $request eq 'ApiVersions';
	$body = $self->answer_as_redpanda($request, $version, $body)   if $self->{dialect} eq 'redpanda';
	$body = $self->answer_with_defaults($version, $body)           if $self->{dialect} eq 'redpanda' && $validates;
	return $self->SUPER::put($connection, 'client', pack 'N/a*', pack('N', $correlation) . $body);
}

sub take_request
{
	my ($self, $connection, $message) = @_;
	my ($key, $version, $correlation, $body) = unpack 'x4 n n N n/x a*', $message;
	my $request = $name{$key} // $key;

	# librdkafka begins with version 3 of ApiVersions, and our own connections with a lower one.
	$connection->{is_ours} //= $version < 3;
	$connection->{ranges}  //= { %{ $self->{ranges} }, %{ $connection->{is_ours} && $self->{our_ranges} || {} } };
	my $range = $connection->{ranges}->{$request};
	my ($lowest, $highest) = split /-/, $range // '0-99';

	if ($lowest eq 'none' || $version < $lowest || $version > $highest)
	{
		$self->{refused}->{"$request/$version"} = 1;
		return $self->end($connection);
	}
	$self->{ours}->{"$request/$version"} = 1 if $connection->{is_ours};
	if ($request =~ /^Sasl/)
	{
		my $answer = $request eq 'SaslHandshake'
		  ? pack('n N n/a*', 0, 1, 'SCRAM-SHA-256')
		  : authenticate($connection, $version, $body);

		return $self->SUPER::put($connection, 'client', pack 'N/a*', pack('N', $correlation) . $answer);
	}
	if ($request eq 'AddPartitionsToTxn')
	{
		my $id = $version >= 3 ? take_compact(\(my $rest = substr $body, 1)) : unpack 'n/a', $body;

		$self->{updated}->{$id} = int(time * 1000);
	}

	# From version 5 on, CreateTopics ends with its flag "validate only" and the tags, and its answer has settings.
	$connection->{asked}->{$correlation} =
	  [ $request, $version, $request eq 'CreateTopics' && $version >= 5 && substr($body, -2, 1) eq "\1" ];
	return $self->SUPER::put($connection, 'broker', $message);
}

# These take a value from the beginning of the bytes.
sub take_varint
{
	my ($bytes) = @_;
	my ($digits) = $$bytes =~ /^([\x80-\xff]*[\x00-\x7f])/;
	my $value = 0;

	substr $$bytes, 0, length $digits, '';
	$value = $value << 7 | $_ & 127 foreach reverse unpack 'C*', $digits;
	return $value;
}

sub take_compact
{
	my ($bytes) = @_;
	my $length = take_varint($bytes) - 1;

	return substr $$bytes, 0, max($length, 0), '';
}

sub varint
{
	my ($value) = @_;
	return $value < 128 ? chr $value : chr($value & 127 | 128) . varint($value >> 7);
}

sub compact
{
	my ($text) = @_;
	return varint(1 + length $text) . $text;
}

sub limit_versions
{
	my ($ranges, $version, $body) = @_;
	my $error    = substr $body, 0, 2, '';
	my $flexible = $version >= 3;
	my $count    = $flexible ? take_varint(\$body) - 1 : unpack 'N', substr $body, 0, 4, '';
	my @entries;

	foreach (1 .. $count)
	{
		my ($key, $lowest, $highest) = unpack 'n3', substr $body, 0, $flexible ? 7 : 6, '';
		my $range = $ranges->{ $name{$key} // $key } // "$lowest-$highest";
		my ($from, $to) = split /-/, $range;

		push @entries, pack('n3', $key, $from, min($to, $highest)) . ($flexible ? "\0" : '') if $range ne 'none';
	}
	return $error . ($flexible ? varint(@entries + 1) : pack 'N', scalar @entries) . join('', @entries) . $body;
}

# Redpanda has no error for an unknown id, and none for a transaction that it can't finish yet. In place of a
# transaction's start it tells the time of its last change. It also has the older error for a fenced producer.
sub answer_as_redpanda
{
	my ($self, $request, $version, $body) = @_;

	if ($request eq 'EndTxn')
	{
		my $at = $version >= 3 ? 5 : 4;

		substr $body, $at, 2, pack 's>', $error{invalid_epoch} if unpack("x$at s>", $body) == $error{fenced};
	}
	return $body if $request ne 'DescribeTransactions';

	# tags, throttle time and the number of ids, which is 1
	my ($head, $error, $rest) = unpack 'a6 s> a*', $body;
	my $id    = take_compact(\$rest);
	my $state = take_compact(\$rest);

	substr $rest, 4, 8, pack 'q>', $self->{updated}->{$id} if $self->{updated}->{$id};
	($error, $state, $rest) = ($error{unknown}, '', "\0" x 22 . "\1\0\0")
	  if $error == $error{unknown_id} || $state =~ /^Prepare/;
	return $head . pack('s>', $error) . compact($id) . compact($state) . $rest;
}

# Replaces the settings of each accepted topic in an answer to CreateTopics.
sub answer_with_defaults
{
	my ($self, $version, $body) = @_;
	my @names    = grep { !$self->{lacks_lags} || !/compaction[.]lag/ } sort keys %redpanda_defaults;
	my $defaults = varint(@names + 1) . join '', map { compact($_) . compact($redpanda_defaults{$_}) . "\0\5\0\0" } @names;
	my $answer   = substr $body, 0, 5, '';    # tags and throttle time
	my $count    = take_varint(\$body) - 1;

	$answer .= varint($count + 1);
	foreach (1 .. $count)
	{
		$answer .= compact(take_compact(\$body)) . substr $body, 0, $version >= 7 ? 16 : 0, '';
		my $error = substr $body, 0, 2, '';

		$answer .= $error . compact(take_compact(\$body)) . substr $body, 0, 6, '';    # partitions and replicas
		foreach (2 .. take_varint(\$body))
		{
			take_compact(\$body) foreach qw(name value);
			substr $body, 0, 4, '';    # three flags and the tags
		}
		foreach (1 .. take_varint(\$body))
		{
			take_varint(\$body);       # a tagged field
			substr $body, 0, take_varint(\$body), '';
		}
		$answer .= ($error eq "\0\0" ? $defaults : "\0") . "\0";
	}
	return $answer . $body;
}

sub salt_password
{
	my $round  = hmac_sha256($salt . pack('N', 1), $password);
	my $salted = $round;

	$salted ^= ($round = hmac_sha256($round, $password)) foreach 2 .. $iterations;
	return $salted;
}
my $salted = salt_password();

# Returns the answer to a message of SCRAM (RFC 5802), or undef for a wrong password.
sub answer_scram
{
	my ($connection, $message) = @_;

	if (my ($first, $nonce) = $message =~ /^n,,(n=[^,]*,r=(.*))/)
	{
		my $answer = "r=${nonce}broker,s=" . encode_base64($salt, '') . ",i=$iterations";

		$connection->{scram} = "$first,$answer";
		return $answer;
	}
	my ($final, $proof) = $message =~ /^(.*),p=(.*)/;
	my $signed     = "$connection->{scram},$final";
	my $client_key = hmac_sha256('Client Key', $salted);

	return if decode_base64($proof) ne ($client_key ^ hmac_sha256($signed, sha256($client_key)));
	return 'v=' . encode_base64(hmac_sha256($signed, hmac_sha256('Server Key', $salted)), '');
}

sub authenticate
{
	my ($connection, $version, $body) = @_;
	my $message = $version >= 2 ? take_compact(\(my $rest = substr $body, 1)) : unpack 'N/a', $body;
	my $answer  = answer_scram($connection, $message);
	my $error   = defined $answer ? 0 : $error{sasl_failed};

	$answer //= '';
	return pack('x n x', $error) . compact($answer) . pack('q> x', 0) if $version >= 2;
	return pack('n s> N/a*', $error, -1, $answer) . ($version >= 1 ? pack 'q>', 0 : '');
}

1;
