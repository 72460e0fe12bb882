# Stands before any single broker and lets a test edit whole requests and answers. It replaces the broker's address in
# the answers by its own, so the broker needs no listener for it.
#
#   my $relay = Relay->new($broker, name => sub { my ($kind, $request) = @_; ...; return sub { my ($answer) = @_; ... } });
#   $relay->apply('name');      from now on this function sees each request; apply() without a name: none does
#
# The function gets the request's kind and a reference to its bytes, which it may change, but not their number. It can
# return a function that does the same for the answer. Both run in the relay's process.
package Relay;

use strict;
use warnings;

use IO::Select;
use IO::Socket::INET;
use POSIX ();
use PostgreSQL::Test::Utils ();

my %has_addresses = (3 => 'Metadata', 10 => 'FindCoordinator');

sub new
{
	my ($class, $broker, %edits) = @_;
	my $listener = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 64) or die "no port: $!";
	my $self = bless {
		address => '127.0.0.1:' . $listener->sockport,
		broker  => $broker,
		edits   => \%edits,
		chosen  => PostgreSQL::Test::Utils::tempdir() . '/chosen'
	}, $class;

	pipe my $ended, $self->{alive} or die "pipe: $!";
	my $pid = fork // die "fork: $!";
	if (!$pid)
	{
		local @SIG{qw(INT TERM ALRM PIPE)} = (('DEFAULT') x 3, 'IGNORE');
		close $self->{alive};
		eval { $self->serve($listener, $ended); 1 } or warn $@;
		POSIX::_exit(0);    # without the tests' END blocks
	}
	return $self;
}

sub address { my ($self) = @_; return $self->{address}; }

sub apply
{
	my ($self, $name) = @_;

	unlink $self->{chosen};
	symlink $name, $self->{chosen} or die "$self->{chosen}: $!" if defined $name;
	return;
}

# Runs until the test's process has ended.
sub serve
{
	my ($self, $listener, $ended) = @_;
	my $select = IO::Select->new($listener, $ended);
	my %sides;

	while (1)
	{
		foreach my $socket ($select->can_read)
		{
			return if $socket == $ended;
			if ($socket == $listener)
			{
				my $client = $listener->accept or next;
				my $broker = IO::Socket::INET->new(PeerAddr => $self->{broker}) or next;
				my %asked;

				$sides{$client} = { to => $broker, bytes => '', asked => \%asked, edit => \&edit_request };
				$sides{$broker} = { to => $client, bytes => '', asked => \%asked, edit => \&edit_answer };
				$select->add($client, $broker);
			}
			elsif ($sides{$socket} && !$self->forward($socket, $sides{$socket}))
			{
				my @both = ($socket, $sides{$socket}->{to});

				$select->remove(@both);
				delete @sides{@both};
				close $_ foreach @both;
			}
		}
	}
	return;
}

# Returns false when the connection has ended.
sub forward
{
	my ($self, $socket, $side) = @_;

	return 0 unless sysread $socket, $side->{bytes}, 65536, length $side->{bytes};
	while (length $side->{bytes} >= 4 && length $side->{bytes} >= 4 + unpack 'N', $side->{bytes})
	{
		my $message = substr $side->{bytes}, 0, 4 + unpack('N', $side->{bytes}), '';

		$side->{edit}->($self, $side->{asked}, \$message);
		$side->{to}->print($message) or return 0;
	}
	return 1;
}

sub edit_request
{
	my ($self, $asked, $request) = @_;
	my ($kind, $correlation) = unpack 'x4 n x2 N', $$request;
	my $edit = $self->{edits}->{ readlink($self->{chosen}) // '' };

	$asked->{$correlation} = [ $kind, $edit ? scalar $edit->($kind, $request) : undef ];
	return;
}

sub edit_answer
{
	my ($self, $asked, $answer) = @_;
	my ($kind, $edit) = @{ delete $asked->{ unpack 'x4 N', $$answer } };
	my ($theirs, $ours) = map { pack 'a* N', split /:/ } @$self{qw(broker address)};

	$$answer =~ s/\Q$theirs\E/$ours/g if $has_addresses{$kind};
	$edit->($answer) if $edit;
	return;
}

1;
