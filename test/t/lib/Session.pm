# A connection to a test server, for plain SQL. Starting psql costs several times as much as the statement and
# its backend, and tests ask tens of thousands of times. This speaks the simple query protocol, with a server that trusts
# its clients.
package Session;

use strict;
use warnings;

use IO::Socket::UNIX ();
use Socket qw(MSG_NOSIGNAL);

# libpq's environment variables that become parameters of the session
my %variables = (
	PGAPPNAME        => 'application_name',
	PGCLIENTENCODING => 'client_encoding',
	PGOPTIONS        => 'options',
	PGTZ             => 'timezone',
	PGDATESTYLE      => 'datestyle',
	PGUSER           => 'user');

# This is DISCARD ALL without DISCARD PLANS.
my $reset = 'CLOSE ALL; SET SESSION AUTHORIZATION DEFAULT; RESET ALL; DEALLOCATE ALL; UNLISTEN *; '
  . 'SELECT pg_catalog.pg_advisory_unlock_all(); DISCARD TEMP; DISCARD SEQUENCES';

my $needs_psql = qr/\\|\bCOPY\b|[^\x01-\xff]/i;
my $quoted = qr/'[^']*'|"[^"]*"|(?<tag>\$(?!\d)\w*\$).*?\k<tag>/as;
my $word = qr/[A-Za-z_\x80-\xff][\w\$\x80-\xff]*/a;

# Returns whether psql would send this text unchanged as one statement. In doubt it says no.
sub is_one_statement
{
	my ($sql) = @_;
	return $sql !~ /;\s*\S/ && $sql !~ $needs_psql;
}

# Returns the statements that psql would send for this text, one by one. In doubt it returns nothing.
sub split_script
{
	my ($sql) = @_;
	my ($start, $depth, @statements) = (0, 0);

	return if $sql =~ $needs_psql || $sql =~ m{/\*|\bATOMIC\b}i;
	while ($sql =~ /\G(?:$quoted|--.*|$word|(?<sign>[^'"\$]))/gc)
	{
		my $sign = $+{sign} // next;

		$depth++ if $sign eq '(';
		$depth-- if $sign eq ')' && $depth > 0;
		next if $sign ne ';' || $depth > 0;
		push @statements, substr $sql, $start, pos($sql) - $start;
		$start = pos $sql;
	}
	return if (pos $sql // 0) < length $sql;    # an open quote, or a parameter
	return grep { length } map { s/\A(?:\s|--.*)+|\n+\z//agr } @statements, substr $sql, $start;
}

# Returns a text that is the same for two calls only if they would get the same kind of session.
sub kind
{
	my ($node, $database) = @_;
	return join "\0", $$, $node->host, $node->port, $database, map { $ENV{$_} // '' } sort keys %variables;
}

# Returns nothing if the server doesn't let us in at once. Then psql can log in, or say why not.
sub new
{
	my ($class, $node, $database) = @_;
	my $socket = IO::Socket::UNIX->new(Peer => $node->host . '/.s.PGSQL.' . $node->port) or return;
	my $self = bless { socket => $socket, received => '', kind => kind($node, $database) }, $class;
	my %parameters = (
		user     => scalar getpwuid($>),
		database => $database,
		map { defined $ENV{$_} ? ($variables{$_} => $ENV{$_}) : () } keys %variables);

	$self->put('', pack('N(Z*)*', 3 << 16, %parameters, ''));
	while (my ($type, $body) = $self->get)
	{
		return $self if $type eq 'Z';
		last if $type eq 'E' || ($type eq 'R' && unpack 'N', $body);
	}
	return;
}

# Makes the session like a new one of this kind. Returns false if it is of another kind, or has ended.
sub renew
{
	my ($self, $node, $database) = @_;
	return $self->{kind} eq kind($node, $database) && !defined(($self->run($reset))[1]);
}

# Runs statements until one fails. Returns the rows as "psql -At" prints them, and the error or undef. Notices go to the
# test's log.
sub run
{
	my ($self, @statements) = @_;
	my ($rows, $error) = ('');

  STATEMENT:
	while (@statements && !defined $error)
	{
		$self->put('Q', shift(@statements) . "\0");
		while (my ($type, $body) = $self->get)
		{
			$self->{status} = $body if $type eq 'Z';
			next STATEMENT          if $type eq 'Z';
			$rows .= row($body)     if $type eq 'D';
			$error = message($body) if $type eq 'E';
			print message($body)    if $type eq 'N';
		}
		return ('', ($error // '') . "server closed the connection unexpectedly\n");
	}
	return ($rows =~ s/\n\z//r, $error);
}

# Has the last statement left no transaction open?
sub is_idle { my ($self) = @_; return ($self->{status} // '') eq 'I'; }

# Returns when the backend has ended: it never closes its socket before that.
sub finish
{
	my ($self) = @_;

	$self->put('X', '');
	1 while () = $self->get;
	return;
}

sub row
{
	my ($body) = @_;
	my ($at, @values) = (2);

	foreach (1 .. unpack 'n', $body)
	{
		my $length = unpack 'l>', substr $body, $at, 4;

		$length = 0 if $length < 0;    # null
		push @values, substr $body, $at + 4, $length;
		$at += 4 + $length;
	}
	return @values ? join('|', @values) . "\n" : '';
}

sub message
{
	my ($body) = @_;
	my %field = $body =~ /([^\0])([^\0]*)\0/g;
	my %label = (S => $field{S}, D => 'DETAIL', H => 'HINT', W => 'CONTEXT');

	$field{S} = $field{M};
	return join '', map { "$label{$_}:  $field{$_}\n" } grep { defined $field{$_} } qw(S D H W);
}

sub put
{
	my ($self, $type, $body) = @_;
	my $bytes = $type . pack('N', 4 + length $body) . $body;

	# If the server has gone, get() finds that out.
	while (length $bytes)
	{
		my $sent = send $self->{socket}, $bytes, MSG_NOSIGNAL;

		last if !defined $sent && !$!{EINTR};
		substr $bytes, 0, $sent // 0, '';
	}
	return;
}

# Returns the type and the body of the next message, or nothing at the end of the connection.
sub get
{
	my ($self) = @_;
	my $bytes = \$self->{received};

	while (length $$bytes < 5 || length $$bytes <= unpack 'xN', $$bytes)
	{
		my $read = sysread $self->{socket}, $$bytes, 65536, length $$bytes;

		return if defined $read ? $read == 0 : !$!{EINTR};
	}
	return unpack 'a x4 a*', substr $$bytes, 0, 1 + unpack('xN', $$bytes), '';
}

1;
