# A schema registry of a test's own: Apicurio's, which speaks the protocol of Confluent's.
#
#   my $registry = SchemaRegistry->new;         starts it (6 s of a core), with a memory of at most 256 MB
#   $registry->url                              for the option schema.registry.url
#   $registry->ask(GET => 'subjects')           its answer's status and content, as data
#   $registry->ask(PUT => 'config', { compatibility => 'BACKWARD' })    it begins with NONE
#   $registry->stop; $registry->start;          the same address and schemas
#   $registry->suspend; $registry->resume;      connections stay open, and nobody answers
package SchemaRegistry;

use strict;
use warnings;

use Carp qw(croak);
use Cwd qw(abs_path);
use File::Basename qw(dirname);
use HTTP::Tiny ();
use IPC::Run ();
use JSON::PP ();
use PostgreSQL::Test::Utils ();
use Proxy ();
use TransactionalKafka;

my $jars = $ENV{REGISTRY_JARS} || abs_path(dirname(__FILE__)) . '/../../../build/registry';
my $json = JSON::PP->new->utf8->allow_nonref;
my @registries;

sub new
{
	my ($class) = @_;
	my $self = bless { address => Proxy::free_port(), directory => PostgreSQL::Test::Utils::tempdir() }, $class;

	push @registries, $self;
	$self->start;
	return $self;
}

sub url { return "http://$_[0]->{address}/apis/ccompat/v7"; }

sub start
{
	my ($self) = @_;
	my ($host, $port) = split /:/, $self->{address};
	my ($program) = glob "$jars/*-runner.jar" or croak "no registry in $jars";
	my $log = "$PostgreSQL::Test::Utils::log_path/registry_$port.log";

	$self->{run} = IPC::Run::start([
			qw(java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData -Xmx256m),
			"-Dquarkus.http.host=$host", "-Dquarkus.http.port=$port",
			# It would open 20 connections to its database at once, and end if that takes 5 s.
			(map { "-D%prod.quarkus.datasource.jdbc.$_" } qw(initial-size=1 min-size=1 acquisition-timeout=120)),
			"-DREGISTRY_DATASOURCE_URL=jdbc:h2:file:$self->{directory}/schemas", '-jar', $program ],
		'<', \undef, '>>', $log, '2>&1');
	wait_until
	{
		croak "the registry has ended, see $log" if !$self->{run}->pumpable;
		$self->{run}->pump_nb;
		($self->ask(GET => 'subjects'))[0] == 200;
	}
	'the schema registry';
	return;
}

sub stop
{
	my ($self) = @_;
	my $run = delete $self->{run} or return;

	$run->signal('CONT');
	$run->kill_kill;
	return;
}

sub suspend { return freeze($_[0]->{run}{KIDS}[0]{PID}); }
sub resume  { return $_[0]->{run}->signal('CONT'); }

sub ask
{
	my ($self, $method, $path, $content) = @_;
	my $answer = HTTP::Tiny->new(timeout => 30)->request($method, $self->url . "/$path",
		$content ? { headers => { 'Content-Type' => 'application/json' }, content => $json->encode($content) } : {});

	return ($answer->{status}, eval { $json->decode($answer->{content}) });
}

END
{
	my $status = $?;
	$_->stop foreach @registries;
	$? = $status;
}

1;
