# Plays a standby, because a real one can't be told which position to confirm. It applies nothing.
#
#   my $standby = PlayedStandby->new($node);
#   $standby->confirm($position);    # a number: the WAL is flushed up to there
package PlayedStandby;

use strict;
use warnings;

use IO::Socket::UNIX ();
use TransactionalKafka;

sub new
{
	my ($class, $node) = @_;
	my $socket = IO::Socket::UNIX->new(Peer => $node->host . '/.s.PGSQL.' . $node->port) or die "no connection: $!";
	my $self = bless { socket => $socket }, $class;
	my $user = query($node, 'SELECT current_user');

	$self->send_message('', pack('n n (Z*)*', 3, 0, user => $user, replication => 'true', ''));
	$self->send_message('Q', pack('Z*', 'START_REPLICATION ' . query($node, 'SELECT pg_current_wal_flush_lsn()')));
	wait_until { query($node, 'SELECT state FROM pg_stat_replication') eq 'streaming' } 'the walsender';
	return $self;
}

sub send_message
{
	my ($self, $type, $body) = @_;
	return syswrite($self->{socket}, $type . pack('N', 4 + length $body) . $body) || die "could not send: $!";
}

sub confirm
{
	my ($self, $position) = @_;
	return $self->send_message('d', pack('a Q>4 C', 'r', $position, $position, 1, 0, 0));
}

sub disconnect
{
	my ($self) = @_;
	return close $self->{socket};
}

1;
