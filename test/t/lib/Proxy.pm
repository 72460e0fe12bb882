# A TCP proxy between a pipeline and its broker, which disturbs chosen requests like a network that fails in one
# direction, or in the middle of a message. Of Kafka's protocol it only knows that a request begins with its length and
# its kind.
#
#   my $proxy = Proxy->new;                     listens at $proxy->address, whose port may be given
#   $proxy->forward_to('127.0.0.1:9092');
#   $proxy->rule('lose-answer', 26);            from now on; returns when the rule is in force
#   $proxy->hits                                number of requests to which the rule was applied
#   $proxy->slow_down(1_000_000);               limits the bytes per second to the broker, for all connections together; 0 = no limit
#   $proxy->delay(0.08);                        from now on a round trip takes this many seconds more
#   $proxy->opaque;                             for TLS: new connections are forwarded as bytes, without rules, and take a
#                                               round trip to open
#   $proxy->connections                         number of connections that it has accepted
#   $proxy->suspend;                            nothing passes until resume(), while the broker itself keeps running
#   $proxy->watch(1, 'text');                   $proxy->watched is the number of requests of this kind with the text
#
# Rules, for requests of the given kind (KINDS in Kafka's protocol guide):
#   pass          nothing
#   lose-request  this request and all later ones on this connection are lost; the connection stays open (half-open)
#   lose-answer   the broker receives it, but nothing from the broker arrives on this connection any more
#   cut-request   the broker receives the first half of it, then both sides are closed
#   cut-answer    the worker receives the first half of the answer, then both sides are closed
#   hold-request  the first one is held back until deliver(), and its connection is half-open; the others pass
#   hold-and-cut  the same, but the worker's side is closed immediately
#   fail-answer   for Produce requests: the broker stores the records, but the worker receives an error for one partition;
#                 $proxy->rule('fail-answer', 0, $topic, $partition, $error)
#
#   $proxy->deliver           sends the held request to the broker; returns its answers, as bytes without their length
#   $proxy->hang_up           closes all connections, including half-open ones
package Proxy;

use strict;
use warnings;

use Carp qw(croak);
use IO::Handle;
use IO::Select;
use IO::Socket::INET;
use List::Util qw(max);
use Pool ();
use Socket qw(AF_UNIX SOCK_STREAM PF_UNSPEC);
use Time::HiRes qw(time);

my %has_addresses = (3 => 'Metadata', 10 => 'FindCoordinator', 60 => 'DescribeCluster');

sub new
{
	my ($class, $port) = @_;
	my $listener =
	  IO::Socket::INET->new(LocalAddr => '127.0.0.1', LocalPort => $port, ReuseAddr => !!$port, Listen => 64)
	  or die "no port: $!";
	my ($ours, $theirs);
	my $self = bless { address => '127.0.0.1:' . $listener->sockport, rule => 'pass', kind => -1, hits => 0 }, $class;

	socketpair($ours, $theirs, AF_UNIX, SOCK_STREAM, PF_UNSPEC) or die "socketpair: $!";
	$_->autoflush(1) foreach $ours, $theirs;
	my $pid = fork;
	die "fork: $!" unless defined $pid;
	if (!$pid)
	{
		$SIG{$_} = 'DEFAULT' foreach qw(INT TERM ALRM);
		$SIG{PIPE} = 'IGNORE';
		close $ours;
		eval { $self->serve($listener, $theirs) };
		warn $@ if $@;
		require POSIX;
		POSIX::_exit(0);    # without the tests' END blocks
	}
	close $theirs;
	close $listener;
	@$self{qw(control pid)} = ($ours, $pid);
	return $self;
}

sub address { return $_[0]->{address}; }

# Returns a broker of TransactionalKafka::start_broker(), and stands before it. Answers get the proxy's address in place
# of the broker's, so the broker needs no listener for it, and may be a lent one. $broker->address goes around
# the proxy.
sub broker
{
	my ($self, $name, @settings) = @_;
	my $broker = TransactionalKafka::start_broker($name, @settings);

	$self->forward_to($broker->address);
	$self->ask('advertise');
	return $broker;
}

sub suspend { my ($self) = @_; TransactionalKafka::freeze($self->{pid}); return; }
sub resume  { my ($self) = @_; kill CONT => $self->{pid}; return; }

sub free_port { return '127.0.0.1:' . Pool::reserve_port(); }

# Sends a line and receives a line. The proxy ends when this side of the socket pair is closed.
sub ask
{
	my ($self, $line) = @_;
	my $control = $self->{control};

	print $control "$line\n";
	my $answer = <$control>;
	croak 'the proxy has ended' unless defined $answer;
	chomp $answer;
	return $answer;
}

sub forward_to { my ($self, $target) = @_; $self->ask("target $target"); return; }

sub rule
{
	my ($self, $rule, $kind, @of) = @_;

	$self->ask(join ' ', 'rule', $rule, defined $kind ? $kind : -1, @of);
	return;
}

sub hits { my ($self) = @_; return $self->ask('hits'); }
sub connections { my ($self) = @_; return $self->ask('connections'); }
sub slow_down { my ($self, $rate) = @_; $self->ask("rate $rate"); return; }
sub delay { my ($self, $seconds) = @_; $self->ask("delay $seconds"); return; }
sub opaque { my ($self) = @_; $self->ask('opaque'); return; }
sub watch { my ($self, $kind, $text) = @_; $self->ask("watch $kind $text"); return; }
sub watched { my ($self) = @_; return $self->ask('watched'); }
sub hang_up { my ($self) = @_; $self->ask('hang_up'); return; }
sub deliver { my ($self) = @_; return map { pack 'H*', $_ } split ' ', $self->ask('deliver'); }

#
# The proxy's process
#

sub serve
{
	my ($self, $listener, $control) = @_;

	$self->{select} = IO::Select->new($listener, $control);
	for (;;)
	{
		my $late = $self->{late} ||= [];

		while (@$late && $late->[0]->{due} <= time)
		{
			my $next = shift @$late;
			$self->pass_on(@$next{qw(connection side bytes)}) if $next->{connection}->{client}->opened;
		}
		my $wait = @$late ? $late->[0]->{due} - time : undef;
		foreach my $socket ($self->{select}->can_read(defined $wait && $wait < 0 ? 0 : $wait))
		{
			if ($socket == $listener) { $self->accept_from($listener); }
			elsif ($socket == $control)
			{
				# a command is a single line, and is answered before the next one
				return unless sysread $control, my $line, 1000;
				print $control $self->obey(split ' ', $line), "\n";
			}
			elsif ($self->{connection}->{$socket}) { $self->read_from($socket); }
		}
	}
}

sub obey
{
	my ($self, $command, @arguments) = @_;

	if    ($command eq 'target') { ($self->{target}) = @arguments; }
	elsif ($command eq 'rate')   { ($self->{rate})   = @arguments; }
	elsif ($command eq 'delay')  { ($self->{delay})  = @arguments; }
	elsif ($command eq 'opaque') { $self->{opaque} = 1; }
	elsif ($command eq 'advertise')   { $self->{advertises} = 1; }
	elsif ($command eq 'connections') { return $self->{accepted} || 0; }
	elsif ($command eq 'watch')  { @$self{qw(watched watched_kind watched_text)} = (0, @arguments); }
	elsif ($command eq 'watched') { return $self->{watched}; }
	elsif ($command eq 'rule')
	{
		@$self{qw(rule kind)} = splice @arguments, 0, 2;
		$self->{of} = [@arguments];
		$self->{hits} = 0;
	}
	elsif ($command eq 'hang_up')
	{
		# each of them is contained twice
		my @all = values %{ $self->{connection} };
		$_->{client}->opened && $self->end($_) foreach @all;
	}
	elsif ($command eq 'deliver') { return join ' ', map { unpack 'H*', $self->bring($_) } splice @{ $self->{kept} }; }
	return $self->{hits};
}

# Sends a request to the broker over a separate connection. Returns the answer without its length.
sub bring
{
	my ($self, $request) = @_;
	my $broker = IO::Socket::INET->new(PeerAddr => $self->{target}, Timeout => 10) or die "connection to $self->{target}: $!";
	my ($length, $answer) = (4, '');

	print $broker $request;
	while (length $answer < $length)
	{
		sysread $broker, $answer, $length - length $answer, length $answer or die 'no answer of the broker';
		$length = 4 + unpack 'N', $answer if length $answer == 4;
	}
	return substr $answer, 4;
}

sub accept_from
{
	my ($self, $listener) = @_;
	my $client = $listener->accept or return;
	my $broker = $self->{target} && IO::Socket::INET->new(PeerAddr => $self->{target}) or return;
	my $connection = { client => $client, broker => $broker, requests => '', answers => '' };

	$self->{accepted}++;
	$connection->{opens} = time + ($self->{delay} || 0) if $self->{opaque};
	$self->{connection}->{$_} = $connection foreach $client, $broker;
	$self->{select}->add($client, $broker);
	return;
}

sub read_from
{
	my ($self, $socket) = @_;
	my $connection = $self->{connection}->{$socket};

	return $self->end($connection) unless sysread $socket, my $bytes, 65536;
	return $self->put($connection, $socket == $connection->{client} ? 'broker' : 'client', $bytes) if $connection->{opens};
	if ($socket == $connection->{client})
	{
		# nothing else is sent meanwhile, so the limit applies to all connections together
		select undef, undef, undef, length($bytes) / $self->{rate} if $self->{rate};
		$self->requests($connection, $bytes);
	}
	elsif ($connection->{cut_answer})
	{
		$self->put($connection, 'client', substr $bytes, 0, length($bytes) / 2);
		$self->end($connection);
	}
	elsif (!$connection->{deaf}) { $self->answers($connection, $bytes); }
	return;
}

# Forwards complete answers, one at a time.
sub answers
{
	my ($self, $connection, $bytes) = @_;

	$connection->{answers} .= $bytes;
	while (length $connection->{answers} >= 8)
	{
		my ($length, $correlation) = unpack 'N N', $connection->{answers};

		return if length $connection->{answers} < 4 + $length;
		my $answer = substr $connection->{answers}, 0, 4 + $length, '';
		my $of = delete $connection->{to_fail}->{$correlation};
		fail_partition(\$answer, @$of) if $of;
		$self->advertise(\$answer) if delete $connection->{with_addresses}->{$correlation};
		$self->put($connection, 'client', $answer);
	}
	return;
}

sub advertise
{
	my ($self, $answer) = @_;
	my ($theirs, $ours) = map { pack 'a* N', split /:/ } @$self{qw(target address)};

	$$answer =~ s/\Q$theirs\E/$ours/g;
	return;
}

# The partition's error follows its number.
sub fail_partition
{
	my ($answer, $partition, $error) = @_;
	my $place = index $$answer, $partition;

	die 'not the answer that was expected' if $place < 0;
	substr $$answer, $place + length $partition, 2, pack 's>', $error;
	return;
}

# Forwards complete requests, one at a time.
sub requests
{
	my ($self, $connection, $bytes) = @_;

	$connection->{requests} .= $bytes;
	while (!$connection->{dumb} && length $connection->{requests} >= 6)
	{
		my ($length, $kind) = unpack 'N n', $connection->{requests};

		return if length $connection->{requests} < 4 + $length;
		my $request = substr $connection->{requests}, 0, 4 + $length, '';
		$self->{watched}++
		  if defined $self->{watched} && $kind == $self->{watched_kind} && index($request, $self->{watched_text}) >= 0;
		my $rule = $kind == $self->{kind} ? $self->{rule} : 'pass';

		my $partition = $rule eq 'fail-answer' ? only_partition($request, @{ $self->{of} }) : '';

		$rule = 'pass' if $rule eq 'fail-answer' && index($request, $partition) < 0;
		$self->{hits}++ if $rule ne 'pass';
		if ($rule eq 'cut-request')
		{
			$self->put($connection, 'broker', substr $request, 0, length($request) / 2);
			return $self->end($connection);
		}
		if ($rule eq 'lose-request')
		{
			$connection->{dumb} = 1;
			return;
		}
		if ($rule =~ /^hold-/)
		{
			push @{ $self->{kept} }, $request;
			$self->{rule} = 'pass';
			return $self->end($connection) if $rule eq 'hold-and-cut';
			$connection->{dumb} = 1;
			return;
		}
		$connection->{to_fail}->{ unpack 'x8 N', $request } = [ $partition, $self->{of}->[2] ] if $rule eq 'fail-answer';
		$connection->{with_addresses}->{ unpack 'x8 N', $request } = 1 if $self->{advertises} && $has_addresses{$kind};
		$connection->{deaf} = 1 if $rule eq 'lose-answer';
		$connection->{cut_answer} = 1 if $rule eq 'cut-answer';
		$self->put($connection, 'broker', $request);
	}
	$connection->{requests} = '' if $connection->{dumb};
	return;
}

# Builds the bytes by which Produce requests and answers of this version name this partition as the only one: a name,
# one partition, its number. librdkafka sends a separate request for each partition.
sub only_partition
{
	my ($request, $topic, $partition) = @_;
	my $compact = unpack('x6 n', $request) >= 9;

	return $compact ? pack 'C a* C l>', 1 + length $topic, $topic, 2, $partition : pack 'n/a* l> l>', $topic, 1, $partition;
}

# One half of the delay is on the way to the broker, the other half on the way back.
sub put
{
	my ($self, $connection, $side, $bytes) = @_;

	return $self->pass_on($connection, $side, $bytes) unless $self->{delay};
	my $late = $self->{late};
	my $due  = max(time, $connection->{opens} || 0) + $self->{delay} / 2;
	my $at   = @$late;

	# Bytes overtake only those of other connections, which are still being opened.
	$at-- while $at > 0 && $late->[ $at - 1 ]->{due} > $due && $late->[ $at - 1 ]->{connection} != $connection;
	splice @$late, $at, 0, { due => $due, connection => $connection, side => $side, bytes => $bytes };
	return;
}

sub pass_on
{
	my ($self, $connection, $side, $bytes) = @_;

	while (length $bytes)
	{
		my $n = syswrite $connection->{$side}, $bytes;
		return unless $n;    # that side has closed the connection; its end is read soon
		substr $bytes, 0, $n, '';
	}
	return;
}

sub end
{
	my ($self, $connection) = @_;

	foreach my $side (qw(client broker))
	{
		$self->{select}->remove($connection->{$side});
		delete $self->{connection}->{ $connection->{$side} };
		close $connection->{$side};
	}
	return;
}

1;
