# A small HTTP server for tests, in a process of its own.
#
#   my $server = HttpServer->new(sub { my ($request, $header, $body) = @_; ... });
#
# The function gets "GET /path", the headers by their names in small letters, and the body. It returns the answer, or
# undef for status 403, or a status and the answer.
#
#   $server->url       http://127.0.0.1:PORT
#   $server->suspend   nobody answers; resume() ends that
package HttpServer;

use strict;
use warnings;

use IO::Socket::INET ();

my @started;

sub new
{
	my ($class, $answer) = @_;
	my $socket = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 20) or die "no socket: $!";
	my $self = bless { url => 'http://127.0.0.1:' . $socket->sockport, pid => fork // die "no process: $!" }, $class;

	if (!$self->{pid})
	{
		local $SIG{PIPE} = 'IGNORE';    # a client that doesn't wait for its answer
		while (1)
		{
			my $client = $socket->accept or next;
			eval { serve($client, $answer); 1 } or warn $@;
		}
	}
	push @started, $self;
	return $self;
}

sub url     { my ($self) = @_; return $self->{url}; }
sub suspend { my ($self) = @_; kill STOP => $self->{pid}; return; }
sub resume  { my ($self) = @_; kill CONT => $self->{pid}; return; }

# one request on each connection
sub serve
{
	my ($client, $answer) = @_;
	my ($request) = (readline($client) // '') =~ /^(\S+ \S+)/ or return;
	my (%header, $body);

	while (defined(my $line = readline $client))
	{
		my ($name, $value) = $line =~ /^([^:]+): *(.*?)\r?\n/ or last;
		$header{ lc $name } = $value;
	}
	read $client, $body, $header{'content-length'} || 0;
	my @answer = $answer->($request, \%header, $body);
	my $text   = pop @answer;
	my $status = $answer[0] // (defined $text ? '200 OK' : '403 Forbidden');
	$text //= 'not for you';
	print $client "HTTP/1.1 $status\r\nConnection: close\r\nContent-Type: application/json\r\nContent-Length: " . length($text) . "\r\n\r\n$text";
	close $client;
	return;
}

END
{
	my $status = $?;
	kill KILL => $_->{pid} foreach @started;
	$? = $status;
}

1;
