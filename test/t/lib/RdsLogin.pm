# Stands in for the part of Amazon RDS that judges tokens, in a process of its own on loopback. A source asks it for
# each login by the method "ldap" of pg_hba.conf, and so wants the password in clear, as RDS does.
#
#   my $rds = RdsLogin->new(address => 'host:5432', region => ..., keys => { ID => SECRET }, clock => sub { time });
#   $rds->method    for pg_hba.conf
#   $rds->logins    each attempt so far, as [verdict, token]
package RdsLogin;

use strict;
use warnings;

use Digest::SHA qw(hmac_sha256 hmac_sha256_hex sha256_hex);
use IO::Socket::INET ();
use List::Util qw(reduce);
use PostgreSQL::Test::Utils qw(append_to_file slurp_file);
use Time::Local qw(timegm);

my ($bind_response, $invalid_credentials) = (0x61, 49);
my @started;

sub new
{
	my ($class, %settings) = @_;
	my $socket = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 20) or die "no socket: $!";
	my $self = bless { %settings, port => $socket->sockport, log => PostgreSQL::Test::Utils::tempdir() . '/logins' },
	  $class;

	append_to_file($self->{log}, '');
	my $pid = fork // die "no process: $!";
	while (!$pid)
	{
		local $SIG{PIPE} = 'IGNORE';
		my $client = $socket->accept or next;

		eval { $self->answer_bind($client); 1 } or warn $@;
	}
	push @started, $pid;
	return $self;
}

sub method { my ($self) = @_; return qq(ldap ldapserver=127.0.0.1 ldapport=$self->{port} ldapprefix=""); }
sub logins { my ($self) = @_; return map { [ split /\t/ ] } slurp_file($self->{log}) =~ /^(.*)\n/mg; }

# Returns the content of the next element in BER.
sub read_element
{
	my ($handle) = @_;

	read($handle, my $head, 2) == 2 or die "a request is cut off\n";
	my $length = unpack 'x C', $head;
	if ($length & 0x80)
	{
		read $handle, my $digits, $length & 0x7f;
		$length = hex unpack 'H*', $digits;
	}
	read $handle, my $content, $length;
	return $content;
}

sub split_elements
{
	my ($bytes) = @_;
	my @elements;

	open my $handle, '<', \$bytes or die "no handle: $!";
	push @elements, read_element($handle) until eof $handle;
	close $handle;
	return @elements;
}

sub answer_bind
{
	my ($self, $client) = @_;
	my ($id, $bind) = split_elements(read_element($client));
	my (undef, $user, $token) = split_elements($bind);
	my $verdict = $self->judge_token($user, $token);
	my $result = pack 'C*', 0x0a, 1, $verdict eq 'valid' ? 0 : $invalid_credentials, 4, 0, 4, 0;

	append_to_file($self->{log}, "$verdict\t$token\n");
	print $client pack 'C C/a', 0x30, pack('C C/a C C/a', 2, $id, $bind_response, $result);
	return;
}

sub judge_token
{
	my ($self, $user, $token) = @_;
	my ($query, $signature) = $token =~ m{^\Q$self->{address}\E/\?(.*)&X-Amz-Signature=(\w+)\z} or return 'foreign';
	my %field = map { split /=/ } split /&/, $query;
	my ($key) = split /%2F/, $field{'X-Amz-Credential'};
	my $date = $field{'X-Amz-Date'};
	my @scope = (substr($date, 0, 8), $self->{region}, 'rds-db', 'aws4_request');
	my $request = join "\n", 'GET', '/', join('&', map { "$_=$field{$_}" } sort keys %field),
	  "host:$self->{address}", '', 'host', sha256_hex('');
	my $signing_key = reduce { hmac_sha256($b, $a) } 'AWS4' . ($self->{keys}->{$key} // ''), @scope;
	my $text = join "\n", 'AWS4-HMAC-SHA256', $date, join('/', @scope), sha256_hex($request);
	my ($year, $month, $day, @time) = unpack 'A4 A2 A2 x A2 A2 A2', $date;

	return 'forged' if $signature ne hmac_sha256_hex($text, $signing_key);
	return 'foreign' if $field{Action} ne 'connect' || $field{DBUser} ne $user;
	return 'expired' if timegm(reverse(@time), $day, $month - 1, $year) + $field{'X-Amz-Expires'} < $self->{clock}->();
	return 'valid';
}

END
{
	local $? = $?;
	kill KILL => @started;
}

1;
