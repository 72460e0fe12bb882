# Runs the image's entrypoint (docker/) as a server of the tests, with the stand-ins of test/container/images for the
# official scripts.
package Container;

use strict;
use warnings;

use Cwd qw(abs_path);
use File::Basename qw(dirname);
use File::Path qw(remove_tree);
use IPC::Run ();
use JSON::PP qw(decode_json);
use PostgreSQL::Test::Utils qw(append_to_file slurp_file);
use Test::More ();
use TransactionalKafka;

my $top = abs_path(dirname(__FILE__) . '/../../..');
my @containers;

# The caller may change the hash of variables later. Programs in the folder come first in PATH.
sub new
{
	my ($class, $name, $variables) = @_;
	my $node   = PostgreSQL::Test::Cluster->new($name);
	my $folder = PostgreSQL::Test::Utils::tempdir();
	my %server = (
		PATH                 => "$folder:$top/test/container/images:$top/test/t/tools/quick_initdb:$ENV{PATH}",
		TK_INITDB_TEMPLATES  => $PostgreSQL::Test::Utils::tmp_check,
		PGDATA               => $node->data_dir,
		PGHOST               => $node->host,
		PGPORT               => $node->port,
		POSTGRES_INITDB_ARGS => '--no-sync --auth=trust');

	append_to_file($node->logfile, '');
	push @containers, bless { node => $node, folder => $folder, variables => $variables, server => \%server }, $class;
	return $containers[-1];
}

# From its next start on, the container has the image of this release (test/run/releases), or without one that of this
# tree.
sub choose_release
{
	my ($self, $version) = @_;

	$self->{release} = $version && "$ENV{TK_RELEASES}/$version";
	return;
}

sub find_script
{
	my ($self) = @_;

	return ($self->{release} ? "$self->{release}.docker" : "$top/docker") . '/kafka-relay';
}

# Returns the exit status and the output, as "0: text". The file "outputs" in the folder collects all outputs.
sub run_script
{
	my ($self, $arguments, %changes) = @_;
	local %ENV = (%ENV, %{ $self->{server} }, %{ $self->{variables} }, %changes);

	IPC::Run::run([ $self->find_script, @$arguments ], '<', \undef, '>&', \my $output);
	my $status = $? >> 8;
	append_to_file("$self->{folder}/outputs", $output);
	return "$status: $output";
}

# Runs a line as a user pastes it, in the folder. The result is that of run_script().
sub run_shell
{
	my ($self, $line) = @_;
	local %ENV = (%ENV, %{ $self->{server} }, %{ $self->{variables} });
	local $ENV{PATH} = dirname($self->find_script) . ":$ENV{PATH}";

	IPC::Run::run([ 'sh', '-c', "cd '$self->{folder}' && $line" ], '<', \undef, '>&', \my $output);
	return ($? >> 8) . ": $output";
}

# Returns the exit status, stdout and stderr. With an answer, stdin and stderr are a terminal on which that is typed.
sub run_apart
{
	my ($self, $arguments, $answer) = @_;
	my ($result, $log) = ('', '');
	local %ENV = (%ENV, %{ $self->{server} }, %{ $self->{variables} });

	IPC::Run::run([ $self->find_script, @$arguments ],
		defined $answer ? ('<pty<', \$answer, '1>', \$result, '2>pty>', \$log) : ('<', \undef, '>', \$result, '2>', \$log));
	my $status = $? >> 8;
	append_to_file("$self->{folder}/outputs", $result . $log);
	return ($status, $result, $log);
}

# Returns the exit status, and the object that a command prints with --json.
sub run_json
{
	my ($self, @arguments) = @_;
	my ($status, $result) = $self->run_apart([ @arguments, '--json' ]);

	return ($status, decode_json($result));
}

# Writes the file of RELAY_CONFIG_FILE, or another file beside it.
sub write_file
{
	my ($self, $text, $name) = @_;
	my $path = "$self->{folder}/" . ($name // 'relay.yaml');

	unlink $path;
	append_to_file($path, $text);
	$self->{variables}{RELAY_CONFIG_FILE} = $path unless $name;
	return;
}

# Runs the command that the hint of a refusal names.
sub allow
{
	my ($self, $refusal) = @_;

	return $self->run_script([ split ' ', $refusal =~ /run: kafka-relay (apply --allow \S+)/ ? $1 : die $refusal ]);
}

# Returns the arguments with which a server finds the extension that is being tested.
sub list_stage_settings
{
	return map { ('-c', s/ = /=/r =~ s/'//gr) } split /\n/, slurp_file("$ENV{TK_STAGE}.conf");
}

# Writes the file, and runs the script of "kafka-relay prepare" at the source.
sub prepare_source
{
	my ($self, $source, $text, $role) = @_;

	$self->write_file($text);
	my ($status, $script, $log) = $self->run_apart([ 'prepare', $role, list_stage_settings() ]);
	die $log if $status;
	return $source->safe_psql('postgres', $script);
}

# The script and the server get a process group, as they would get a container.
sub spawn
{
	my ($self) = @_;
	my $node = $self->{node};
	my @settings = map { ('-c', s/ = /=/r =~ s/'//gr) } 'listen_addresses = ',
	  'unix_socket_directories = ' . $node->host,
	  qw(wal_level=logical shared_preload_libraries=transactional_kafka fsync=off shared_buffers=16MB log_statement=all
	  log_min_duration_statement=0 wal_retrieve_retry_interval=200ms),
	  "transactional_kafka.test_speedup=$ENV{TK_SPEEDUP}";
	local %ENV = (%ENV, %{ $self->{server} }, %{ $self->{variables} });
	local $ENV{TK_STAGE} = $self->{release} || $ENV{TK_STAGE};

	$self->{log_start} = -s $node->logfile;
	$self->{run} = IPC::Run::start(
		[ 'setsid', $self->find_script, 'start', @settings, list_stage_settings() ],
		'<', '/dev/null', '>>', $node->logfile, '2>&1');
	return;
}

sub await_end
{
	my ($self) = @_;

	(delete $self->{run} // return)->finish;
	return;
}

sub read_log
{
	my ($self) = @_;

	return slurp_file($self->{node}->logfile, $self->{log_start});
}

sub start
{
	my ($self) = @_;

	$self->spawn;
	wait_until { $self->read_log =~ /statement: SET log_min_messages/ } 'the server';
	$self->{node}->_update_pid(1);
	return;
}

sub kill_all
{
	my ($self) = @_;
	my $group = $self->{node}{_pid};

	crash($self->{node}) if $group;
	$group ||= $self->{run} && $self->{run}{KIDS}[0]{PID};
	kill 'KILL', -$group if $group;
	$self->await_end;
	return;
}

sub lose_volume
{
	my ($self) = @_;

	$self->kill_all;
	remove_tree($self->{node}->data_dir);
	return;
}

sub log_shows
{
	my ($self, $pattern, $name) = @_;

	wait_until { $self->read_log =~ $pattern } $name;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return Test::More::pass($name);
}

sub health_becomes
{
	my ($self, $pattern, $name, %changes) = @_;
	my $shown;

	wait_until { ($shown = $self->run_script(['health'], %changes)) =~ $pattern }
	sub { "\"$name\"; the check says $shown" };
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return Test::More::pass($name);
}

END { local $? = $?; $_->kill_all foreach @containers }

1;
