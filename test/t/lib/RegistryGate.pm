# Stands between a pipeline and its schema registry: counts the requests, and passes them on or answers them itself.
#
#   my $gate = RegistryGate->new($registry->url);
#   $gate->url                              for the option schema.registry.url
#   $gate->answer('silence')                from now on the requests get no answer
#   $gate->answer('flood')                  … one that doesn't end
#   $gate->answer("HTTP/1.1 503 x\r\n…")    … this one
#   $gate->answer('pass')                   … the registry's own, as at the beginning
#   $gate->requests                         returns those since the last call, as "POST /subjects/x", and forgets them
#   $gate->account('Basic …')               from now on others than this account are refused
package RegistryGate;

use strict;
use warnings;

use HTTP::Tiny ();
use IO::Socket::INET;
use PostgreSQL::Test::Utils ();

sub new
{
	my ($class, $url) = @_;
	my ($host, $path) = $url =~ m{^(http://[^/]+)(.*)} or die "no URL: $url\n";
	my $listener = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 64) or die "no port: $!\n";
	my $self = bless { host => $host, path => $path, port => $listener->sockport, dir => PostgreSQL::Test::Utils::tempdir() }, $class;

	$self->answer('pass');
	$self->account('');
	defined($self->{pid} = fork) or die "fork: $!\n";
	if (!$self->{pid})
	{
		$SIG{$_} = 'DEFAULT' foreach qw(INT TERM ALRM);
		$SIG{PIPE} = 'IGNORE';
		eval { $self->serve($listener) };
		warn $@ if $@;
		require POSIX;
		POSIX::_exit(0);    # without the tests' END blocks
	}
	return $self;
}

sub url     { return "http://127.0.0.1:$_[0]->{port}$_[0]->{path}"; }
sub answer  { return $_[0]->put('answer', $_[1]); }
sub account { return $_[0]->put('account', $_[1]); }

sub requests
{
	my ($self) = @_;
	my @all = split /\n/, -e "$self->{dir}/requests" ? PostgreSQL::Test::Utils::slurp_file("$self->{dir}/requests") : '';
	my @new = @all[ ($self->{seen} || 0) .. $#all ];

	$self->{seen} = @all;
	return map { s/ \Q$self->{path}\E/ /r } @new;
}

# The other process sees the old text or the new one.
sub put
{
	my ($self, $name, $text) = @_;

	open my $file, '>', "$self->{dir}/$name.new" or die "$name: $!\n";
	print $file $text;
	close $file or die "$name: $!\n";
	rename "$self->{dir}/$name.new", "$self->{dir}/$name" or die "$name: $!\n";
	return;
}

sub serve
{
	my ($self, $listener) = @_;
	my @silent;

	while (my $client = $listener->accept)
	{
		my ($head, $body) = ('', '');

		while ($head !~ /\r\n\r\n$/ && defined(my $line = <$client>)) { $head .= $line }
		my ($method, $path) = $head =~ /^(\S+) (\S+)/ or next;
		read $client, $body, $1 if $head =~ /^Content-Length: (\d+)/im;
		open my $log, '>>', "$self->{dir}/requests" or die "requests: $!\n";
		print $log "$method $path\n";
		close $log;

		my $answer  = PostgreSQL::Test::Utils::slurp_file("$self->{dir}/answer");
		my $account = PostgreSQL::Test::Utils::slurp_file("$self->{dir}/account");
		if ($answer eq 'silence') { push @silent, $client; next }
		if ($answer eq 'flood')
		{
			print $client "HTTP/1.1 200 x\r\n\r\n";
			1 while print $client ' ' x 65536;
			next;
		}
		$answer = "HTTP/1.1 401 x\r\nConnection: close\r\n\r\n{\"error_code\":401,\"message\":\"Unauthorized\"}"
		  if $account ne '' && $head !~ /^Authorization: \Q$account\E\r$/m;
		$answer = $self->ask($method, $path, $body) if $answer eq 'pass';
		print $client $answer;
	}
	return;
}

sub ask
{
	my ($self, $method, $path, $body) = @_;
	my $answer = HTTP::Tiny->new(timeout => $PostgreSQL::Test::Utils::timeout_default)->request($method,
		"$self->{host}$path",
		$method eq 'GET' ? {} : { headers => { 'Content-Type' => 'application/json' }, content => $body });

	return "HTTP/1.1 $answer->{status} x\r\nConnection: close\r\n\r\n$answer->{content}";
}

sub DESTROY
{
	my ($self) = @_;

	return unless $self->{pid};
	local $?;
	kill 'KILL', $self->{pid};
	waitpid $self->{pid}, 0;
	return;
}

1;
