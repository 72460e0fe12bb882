# A real schema registry: Apicurio's, which speaks the protocol of Confluent's. A start takes 10 s of a core, so the
# tests of a run share one for each compatibility mode. Like topics, their subjects must differ, and no test can know
# an id in advance.
#
#   my $registry = SchemaRegistry->new;         with the compatibility mode NONE
#   SchemaRegistry->new(compatibility => 'BACKWARD')
#   SchemaRegistry->new(private => 1)           one that only this test uses
#   $registry->url                              for the option schema.registry.url
#   $registry->ask(GET => 'subjects')           its answer's status and content, as data
#   $registry->stop; $registry->start;          only a private one: the same address and schemas
package SchemaRegistry;

use strict;
use warnings;

use Carp qw(croak);
use Cwd qw(abs_path);
use Fcntl qw(LOCK_EX);
use File::Basename qw(dirname);
use HTTP::Tiny ();
use JSON::PP ();
use Pool ();
use POSIX ();
use PostgreSQL::Test::Utils qw(append_to_file slurp_file);
use TransactionalKafka;

my $jars = $ENV{REGISTRY_JARS} || abs_path(dirname(__FILE__)) . '/../../../build/registry';
my $json = JSON::PP->new->utf8->allow_nonref;
my %samples = (
	AVRO     => '{"type":"record","name":"Sample","fields":[{"name":"id","type":"int"}]}',
	JSON     => '{"type":"object","properties":{"sample":{"type":"integer"}}}',
	PROTOBUF => 'syntax = "proto3"; package sample; message Sample { optional int32 id = 1; }');
my @private;

sub new
{
	my ($class, %options) = @_;
	my $self = bless { compatibility => $options{compatibility} // 'NONE' }, $class;

	# Only test/check can end a registry that outlives its test.
	return $self->join_shared if $ENV{TK_POOL} && !$options{private};
	$self->{port} = Pool::reserve_port();
	$self->{directory} = PostgreSQL::Test::Utils::tempdir();
	$self->{log} = "$PostgreSQL::Test::Utils::log_path/registry_$self->{port}.log";
	push @private, $self;
	$self->start;
	return $self;
}

sub url { my ($self) = @_; return "http://127.0.0.1:$self->{port}/apis/ccompat/v7"; }

# The first test that needs the registry starts it. Its schemas are in memory.
sub join_shared
{
	my ($self) = @_;
	my $folder = $self->{directory} = "$ENV{TK_POOL}/registry_$self->{compatibility}";

	$self->{log} = "$folder/log";
	mkdir $folder;
	open my $lock, '>', "$folder/lock" or croak "$folder/lock: $!";    ## no critic (RequireBriefOpen)
	flock $lock, LOCK_EX or croak "$folder/lock: $!";
	if (!-e "$folder/server")
	{
		$self->{port} = Pool::reserve_port();
		append_to_file("$folder/server", "$self->{port} " . $self->launch);
	}
	($self->{port}, my $pid) = split / /, slurp_file("$folder/server");
	if (!-e "$folder/ready")
	{
		$self->prepare($pid);
		append_to_file("$folder/ready", '');
	}
	close $lock or croak "$folder/lock: $!";
	$self->{shared} = 1;
	return $self;
}

# Returns the process id. test/check finds the process by its working directory.
sub launch
{
	my ($self, @settings) = @_;
	my ($program) = glob "$jars/*-runner.jar" or croak "no registry in $jars";

	# It would open 20 connections to its database at once, and end if that takes 5 s.
	push @settings, map { "-D%prod.quarkus.datasource.jdbc.$_" } qw(initial-size=1 min-size=1 acquisition-timeout=120);
	my $pid = fork // croak "fork: $!";
	return $pid if $pid;

	POSIX::setsid();
	chdir $self->{directory}
	  and open(STDIN, '<', '/dev/null')
	  and open(STDOUT, '>>', $self->{log})
	  and open(STDERR, '>&', \*STDOUT)
	  and exec qw(java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData -XX:-PrintWarnings -Xverify:none),
	  qw(-Xms192m -Xmx384m -XX:MetaspaceSize=128m -XX:+UseTransparentHugePages),
	  qw(-DLOG_LEVEL=WARN -DREGISTRY_LOG_LEVEL=WARN -Dquarkus.http.host=127.0.0.1),
	  "-Dquarkus.http.port=$self->{port}", @settings, '-jar', $program;
	return POSIX::_exit(1);    # without the tests' END blocks
}

sub prepare
{
	my ($self, $pid) = @_;

	wait_until
	{
		croak "the registry has ended, see $self->{log}" if !TransactionalKafka::running($pid);
		($self->ask(GET => 'config'))[0] == 200;
	}
	'the schema registry';

	my @requests = map { [ PUT => 'config', { compatibility => $_ } ] } grep { $_ ne 'NONE' } $self->{compatibility};

	# The first schema of each type loads classes, which on a busy machine takes longer than a pipeline waits.
	foreach my $type (sort keys %samples)
	{
		my %schema = (schemaType => $type, schema => $samples{$type});

		push @requests, map { [ POST => "subjects/warm_up_$type$_", \%schema ] } '/versions', '';
	}
	foreach my $request (@requests)
	{
		my ($status) = $self->ask(@$request);
		croak "the registry answers @$request[0, 1] with status $status" if $status != 200;
	}
	return;
}

sub start
{
	my ($self) = @_;

	croak 'only a private registry can be restarted' if $self->{shared};
	$self->{pid} = $self->launch("-DREGISTRY_DATASOURCE_URL=jdbc:h2:file:$self->{directory}/schemas");
	$self->prepare($self->{pid});
	return;
}

sub stop
{
	my ($self) = @_;
	my $pid = delete $self->{pid} or return;

	kill 'TERM', $pid;
	waitpid $pid, 0;
	return;
}

sub ask
{
	my ($self, $method, $path, $content) = @_;

	croak 'other tests rely on the mode of a shared registry' if $self->{shared} && "$method $path" eq 'PUT config';
	my $answer = HTTP::Tiny->new(timeout => $PostgreSQL::Test::Utils::timeout_default)->request($method,
		$self->url . "/$path",
		$content ? { headers => { 'Content-Type' => 'application/json' }, content => $json->encode($content) } : {});

	return ($answer->{status}, eval { $json->decode($answer->{content}) });
}

END
{
	my $status = $?;
	$_->stop foreach @private;
	$? = $status;    ## no critic (RequireLocalizedPunctuationVars)
}

1;
