# Shared by the TAP tests: PostgreSQL servers with the extension, real brokers, an independent consumer, and waiting for
# a condition. No test waits for a fixed time.
#
# test/check starts one broker for all tests (environment variable BROKER, here broker()). A test that stops or suspends
# a broker starts its own (start_broker).
package TransactionalKafka;

use strict;
use warnings;

use Barrier qw(settle);
use Carp qw(croak);
use Cwd qw(abs_path);
use Exporter qw(import);
use File::Basename qw(basename dirname);
use InitdbTemplate ();
use IPC::Run ();
use JSON::PP ();
use JSON::XS ();
use KafkaRequest ();
use Kcat qw(kcat_read);
use KeptSession ();
use List::Util qw(max min);
use POSIX qw(WNOHANG);
use Pool ();
use Session ();
use Tier qw(is_check_all by_tier seed);
use Time::HiRes qw(time);
use UnreadInput ();

use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More ();

our @EXPORT = qw(broker start_broker create_topic kafka_tool new_node freeze crash await_crash create_server create_pipeline pipeline_field state
  wait_for_state worker_pid peak_memory with_new_worker terminate_worker query quote consume consume_until value values_of
  wait_until set_failpoint clear_failpoint logged start_anew table_pipeline is_sent all_sent fails_with is_stopped resume_stops background_sql
  new_standby fast_compression settle is_check_all by_tier seed state_between_starts use_options);

# No server may use the caller's AWS credentials or proxy, or ask an endpoint or name server on another machine.
# test/run/run_as does the same, but a test can also be started by prove.
delete @ENV{ grep { /^AWS_|_proxy$/i } keys %ENV };
$ENV{RES_OPTIONS}               = 'attempts:0';
$ENV{AWS_EC2_METADATA_DISABLED} = 'true';
$ENV{$_} = 'http://127.0.0.1:1' foreach qw(AWS_EC2_METADATA_SERVICE_ENDPOINT AWS_ENDPOINT_URL_STS);

# PostgreSQL's modules give all clients the test's name. Tests wait for the sessions of pgbench by its own one.
delete $ENV{PGAPPNAME};

# A test that hangs ends after this time, and the other tests run.
my $limit = $ENV{TK_TEST_LIMIT} || by_tier(600, 1800);
$SIG{ALRM} = sub { die "the test ran for more than $limit s\n" };
$SIG{INT} = $SIG{TERM} = sub { die "killed by SIG$_[0]\n" };
alarm $limit;

# If a server doesn't start, only this test ends.
{
	no warnings 'redefine';
	*PostgreSQL::Test::Cluster::BAIL_OUT = sub { die "@_\n" };
}

# Make orphaned processes children of this process (PR_SET_CHILD_SUBREAPER = 36), so that crash() can reap a killed
# postmaster. As long as its process id exists, even as a zombie, PostgreSQL doesn't start there again. A container may
# have no init process that would do it.
eval { require 'sys/syscall.ph'; syscall(SYS_prctl(), 36, 1, 0, 0, 0); };

my $script = abs_path(dirname(__FILE__)) . '/../../programs/kafka/broker';
my $default_timeout = $PostgreSQL::Test::Utils::timeout_default || 180;
my @brokers;

# During a wait_until, {topics} has what consume() has read.
our $polls;

# wait_until { condition } $what [, $timeout in s]: returns the condition's value when it is true. After the timeout,
# dies with "timed out waiting for $what", which may be a function that returns the text. A long wait asks less often, and
# so does one whose condition is costly, so that polls leave the CPU to the servers that they wait for.
sub wait_until(&$;$)
{
	my ($condition, $what, $timeout) = @_;
	my $begin = time;
	my $end = $begin + ($timeout || $default_timeout);

	local $polls = {};
	for (;;)
	{
		my $asked = time;
		my $value = $condition->();

		return $value if $value;
		croak 'timed out waiting for ' . (ref $what ? $what->() : $what) if time > $end;
		select undef, undef, undef, max(min(0.02 + (time - $begin) / 10, 0.25), min(2 * (time - $asked), 1));
	}
}

#
# Brokers
#

# Returns the address of the broker that all tests share.
sub broker
{
	$ENV{BROKER} ||= start_broker('shared')->address;
	return $ENV{BROKER};
}

# Returns a broker without topics that only this test uses: start_broker($name, 'broker.setting=value', ...). One with
# settings is new, and ends with the test. One without may have served an earlier test, so its log and its
# transactional ids are not only this test's.
sub start_broker
{
	my ($name, @settings) = @_;
	my $lent = !@settings && Pool::lease('broker');
	my $self = bless {
		directory => $lent || "$PostgreSQL::Test::Utils::tmp_check/" . basename($0, '.pl') . "_broker_$name",
		settings  => \@settings
	}, 'TransactionalKafka::Broker';

	push @brokers, $self unless $lent;
	$self->command('recycle') if $lent;
	$self->start;
	$self->delete_topics if $lent;
	return $self;
}

# Creates a topic as an administrator would: create_topic($topic, { partitions => 3, 'cleanup.policy' => 'compact' },
# $broker). This is rarely needed, because pipelines create their topics.
sub create_topic
{
	my ($topic, $options, $broker) = @_;
	my %config = %{ $options || {} };
	my $partitions = delete $config{partitions} || 1;

	$broker ||= broker();
	my $error = KafkaRequest::make_topic($broker, $topic, $partitions, %config);
	croak "creating topic $topic: error $error" if $error;

	# The controller answers before the broker has the topic.
	wait_until { !grep { KafkaRequest::partition_error($broker, $topic, $_) } 0 .. $partitions - 1 } "topic $topic";
	return;
}

# Runs one of Kafka's own commands, given by its class in org.apache.kafka.tools: kafka_tool('TopicCommand', $broker or
# undef for the shared one, '--list'). Returns its output. If the last argument is a reference to text, it is the
# standard input.
sub kafka_tool
{
	my ($class, $broker, @arguments) = @_;
	my $input = ref $arguments[-1] ? pop @arguments : \undef;
	my $output = '';

	IPC::Run::run([ $script, 'java', PostgreSQL::Test::Utils::tempdir(), "org.apache.kafka.tools.$class",
			'--bootstrap-server', $broker || broker(), @arguments ],
		'<', $input, '>&', \$output, IPC::Run::timeout($default_timeout))
	  or croak "$class @arguments: $output";
	return $output;
}

package TransactionalKafka::Broker;

sub address   { return $_[0]->{address}; }
sub directory { return $_[0]->{directory}; }

sub start
{
	my ($self) = @_;
	$self->{address} = $self->command('start', @{ $self->{settings} });
	return;
}

sub stop    { $_[0]->command('stop');    return; }
sub kill9   { $_[0]->command('kill');    return; }
sub suspend { $_[0]->command('suspend'); return; }
sub resume  { $_[0]->command('resume');  return; }

sub delete_topics
{
	my ($self) = @_;

	TransactionalKafka::wait_until {
		my @topics = grep { !/^__(consumer_offsets|transaction_state)$/ } KafkaRequest::list_topics($self->address);

		KafkaRequest::delete_topic($self->address, $_) foreach @topics;
		!@topics;
	}
	'a broker without topics';
	unlink glob "$PostgreSQL::Test::Utils::tmp_check/" . ($self->address =~ s/.*://r) . ',*';    # see claim_topic()
	return;
}

sub restart
{
	my ($self) = @_;
	$self->stop;
	$self->start;
	return;
}

sub command
{
	my ($self, $command, @arguments) = @_;
	my ($output, $errors) = ('', '');

	IPC::Run::run([ $script, $command, $self->{directory}, @arguments ],
		'<', \undef, '>', \$output, '2>', \$errors, IPC::Run::timeout($default_timeout))
	  or Carp::croak("broker $command: $errors");
	chomp $output;
	return $output;
}

package TransactionalKafka;

#
# PostgreSQL
#

# Starts a server with the library preloaded: new_node($name, "more = configuration\n", %parameters of init). A crash of
# any process stops it permanently, so that no test overlooks it, unless restart_after_crash => 1. install_path is the
# folder of another PostgreSQL.
#
# Autovacuum is off, and back-offs and scans take a fifth of their time. A test about them sets "autovacuum = on" or
# "transactional_kafka.test_speedup = 1".
sub new_node
{
	my ($name, $configuration, %parameters) = @_;
	my $restart = delete $parameters{restart_after_crash};
	my $start   = delete $parameters{start};
	my @install = map { defined ? (install_path => $_) : () } delete $parameters{install_path};
	my $node    = PostgreSQL::Test::Cluster->new($name, @install);

	$node->{shares_sessions} = $name =~ /^(?:source|relay)$/;    # see KeptSession.pm
	InitdbTemplate::init($node, allows_streaming => 'logical', %parameters);

	# The module of version 18 writes this setting for an older server too.
	$node->adjust_conf('postgresql.conf', 'autovacuum_worker_slots', undef) if @install && $node->pg_version < 18;
	$node->append_conf('postgresql.conf', join "\n",
		"shared_preload_libraries = 'transactional_kafka'",
		$ENV{TK_STAGE} ? slurp_file("$ENV{TK_STAGE}.conf") : '',
		$ENV{TK_PGOUTPUT} ? "transactional_kafka.pgoutput_pipelines = '*'" : '',
		'shared_buffers = 16MB',
		'max_connections = 40',
		'max_worker_processes = 40',
		'max_replication_slots = 40',
		'max_prepared_transactions = 10',
		'wal_keep_size = 0',
		'autovacuum = off',
		'autovacuum_naptime = 10s',
		$ENV{TK_SPEEDUP} ? "transactional_kafka.test_speedup = $ENV{TK_SPEEDUP}" : '',
		'log_statement = ddl',
		'restart_after_crash = ' . ($restart ? 'on' : 'off'),
		$configuration || '');
	$node->start unless defined $start && !$start;
	return $node;
}

# Starts a standby with hot_standby_feedback, and returns it when a failover of the pipeline to it is safe.
sub new_standby
{
	my ($primary, $name, $pipeline, $configuration) = @_;
	my $standby = PostgreSQL::Test::Cluster->new($name);

	$primary->backup($name);
	$standby->init_from_backup($primary, $name, has_streaming => 1);
	$standby->append_conf('postgresql.conf', "hot_standby_feedback = on\n" . ($configuration // ''));
	$standby->start;
	wait_for_state($standby, $pipeline, 'standby');
	return $standby;
}

# Suspends a process by SIGSTOP. Returns when it is suspended, and whether it is: it may have ended.
sub freeze
{
	my ($pid) = @_;
	my $state;

	kill 'STOP', $pid;
	wait_until { (undef, undef, $state) = process_stat("/proc/$pid/stat"); !defined $state || $state =~ /[TZX]/ }
	"process $pid to stand still";
	return defined $state && $state eq 'T';
}

# Kills the server with all its processes by SIGKILL. Returns when the last one is gone, so that the caller can start it
# again.
sub crash
{
	my ($node) = @_;
	my $postmaster = (split /\n/, slurp_file($node->data_dir . '/postmaster.pid'))[0];

	# kill the postmaster first: it must neither start other processes nor notice that its children die
	freeze($postmaster);
	my @processes = ($postmaster, children($postmaster));

	$node->kill9;
	kill 'KILL', @processes;
	wait_until { my $left = grep { running($_) } @processes; waitpid $_, WNOHANG foreach @processes; !$left }
	'the end of a killed server';
	return;
}

# The same for a server one of whose processes was killed: it ends by itself, because restart_after_crash is off.
sub await_crash
{
	my ($node) = @_;
	my $postmaster = $node->{_pid};

	wait_until { !running($postmaster) } 'the end of a crashed server';
	waitpid $postmaster, WNOHANG;
	$node->_update_pid(0);
	return;
}

sub children
{
	my ($parent) = @_;
	my @children;

	foreach my $file (glob '/proc/[0-9]*/stat')
	{
		my ($pid, $ppid) = process_stat($file);
		push @children, $pid if defined $ppid && $ppid == $parent;
	}
	return @children;
}

sub running
{
	my ($pid) = @_;
	my (undef, undef, $state) = process_stat("/proc/$pid/stat");
	return defined $state && $state ne 'Z';
}

# process id, parent, state
sub process_stat
{
	my ($file) = @_;
	open my $in, '<', $file or return;
	my $line = <$in>;
	return unless defined $line && $line =~ /^(\d+) \(.*\) (\S) (\d+) /s;
	return ($1, $3, $2);
}

# Runs a query and returns its rows as psql prints them unaligned. If it fails, dies with the server's message.
#
# Each call has a session that is as good as new: see KeptSession.pm.
#
# If the caller discards the rows, a wait_for() that has timed out is an error.
sub query
{
	my ($node, $sql, %parameters) = @_;
	my $rows = fetch_rows($node, $sql, %parameters);

	croak "timed out in: $sql" if !defined wantarray && $sql =~ /\bkafka\.wait_for/ && $rows =~ /(^|\|)f(\||$)/m;
	return $rows;
}

sub fetch_rows
{
	my ($node, $sql, %parameters) = @_;
	my $database = delete $parameters{database} || 'postgres';
	my $simple = !%parameters && Session::is_one_statement($sql);
	my @script = $simple || %parameters ? () : Session::split_script($sql);
	my ($rows, $error) =
	    $simple ? KeptSession::run($node, $database, $sql)
	  : @script ? KeptSession::run_script($node, $database, @script)
	  :           ();

	return $node->safe_psql($database, $sql, %parameters) unless defined $rows;
	croak "error running SQL: '$error'\nwith sql '$sql'" if defined $error;
	return $rows;
}

# query_safe() of a background session dies of any message. A warning that a topic may differ from its table is no
# failure of the statement, and tests that are about these warnings count them themselves.
{
	no warnings 'redefine';
	require PostgreSQL::Test::BackgroundPsql;

	*PostgreSQL::Test::BackgroundPsql::query_safe = sub {
		my ($session, @arguments) = @_;
		my $output = $session->query(@arguments);

		$session->{stderr} =~ s/^psql:\S+ WARNING:  pipeline "[^"]*": .*\nHINT:  .*\n?//mg;
		die "query failed: $session->{stderr}" if $session->{stderr} =~ /\S/;
		$session->{stderr} = '';
		return $output;
	};
}

sub quote
{
	my ($text) = @_;
	$text =~ s/'/''/g;
	return "'$text'";
}

# Creates the extension and a server ("kafka") in a database: create_server($node, name =>, broker =>, database =>,
# options => { property => value }).
sub create_server
{
	my ($node, %o) = @_;
	my %options = ('bootstrap.servers' => $o{broker} || broker(), %{ $o{options} || {} });
	my $list = join ', ', map { "\"$_\" " . quote($options{$_}) } sort keys %options;
	my $name = $o{name} || 'kafka';

	$node->{databases_with_extension}{ $o{database} } = 1 if $o{database};    # for Barrier.pm
	query($node, <<"SQL", database => $o{database});
SET client_min_messages = warning;
CREATE EXTENSION IF NOT EXISTS transactional_kafka;
CREATE SERVER IF NOT EXISTS $name FOREIGN DATA WRAPPER transactional_kafka OPTIONS ($list);
SQL
	return;
}

my %file_options;

# Gives these options to each later call of create_pipeline() that doesn't name them.  It is for a file whose subject
# needs another value than the default: a file about lasting warnings calls use_options(auto_repair => 'off').
sub use_options
{
	%file_options = @_;
	return;
}

# Creates a pipeline: create_pipeline($node, $name, tables => [...] | publication => ..., options => {...}, server =>
# 'kafka', database => ...). Returns when it has settled or stopped, or with settle => 0 as soon as the SQL call does.
sub create_pipeline
{
	my ($node, $name, %o) = @_;
	my @arguments = (quote($name), quote($o{server} || 'kafka'));

	push @arguments, 'tables => ' . quote('{' . join(',', map { s/(["\\])/\\$1/gr =~ s/(.*)/"$1"/sr } @{ $o{tables} }) . '}')
	  if $o{tables};
	push @arguments, 'publication => ' . quote($o{publication}) if $o{publication};

	# pass plain bytes, like the names in tests; otherwise Perl would encode them twice
	my $options = JSON::PP->new->canonical->ascii->encode({ %file_options, %{ $o{options} || {} } });
	utf8::downgrade($options);
	push @arguments, 'options => ' . quote($options);
	query($node, 'CALL kafka.create_pipeline(' . join(', ', @arguments) . ')', database => $o{database});
	Barrier::settle_if_running($node, $name, database => $o{database}) if $o{settle} // 1;
	return;
}

# Returns a column of the pipeline's row in kafka.pipelines.
sub pipeline_field
{
	my ($node, $pipeline, $column, %parameters) = @_;

	return query($node, "SELECT $column FROM kafka.pipelines WHERE pipeline = " . quote($pipeline), %parameters);
}

sub state
{
	my ($node, $pipeline, %parameters) = @_;
	return pipeline_field($node, $pipeline, 'state', %parameters);
}

# A pipeline is "starting" before its first failure, and when it restarts to release the memory of dropped tables.
# This returns the state between the starts.
sub state_between_starts
{
	my ($node, $pipeline, %parameters) = @_;

	return wait_until { state($node, $pipeline, %parameters) =~ s/^starting$//r } "pipeline $pipeline to end its start";
}

sub wait_for_state
{
	my ($node, $pipeline, $state, $timeout) = @_;
	my $last = '';

	return wait_until { $last = state($node, $pipeline); $last eq $state }
	sub { "state $state of pipeline $pipeline, whose state is $last" }, $timeout;
}

# Returns the worker's process id, or undef if there is none.
sub worker_pid
{
	my ($node, $pipeline) = @_;
	my $pid = query($node,
		'SELECT pid FROM pg_stat_activity WHERE backend_type = ' . quote("transactional_kafka pipeline $pipeline"));

	return $pid eq '' ? undef : $pid;
}

# Returns the most memory that a process has had so far, in kB.
sub peak_memory
{
	my ($pid) = @_;

	return (slurp_file("/proc/$pid/status") =~ /^VmHWM:\s+(\d+) kB/m)[0];
}

# with_new_worker { ... } $node, $pipeline: does something that makes the worker restart, such as altering its pipeline.
# Returns when the next worker runs.
sub with_new_worker(&$$)
{
	my ($change, $node, $pipeline) = @_;
	my $old = worker_pid($node, $pipeline) || '';

	$change->();
	return wait_until { (worker_pid($node, $pipeline) || $old) ne $old && state($node, $pipeline) eq 'running' }
	"another worker of pipeline $pipeline";
}

# Ends the worker by pg_terminate_backend(), in the middle of whatever it does, without a crash of the server. Returns
# when the process is gone; the launcher starts the next one.
sub terminate_worker
{
	my ($node, $pipeline) = @_;
	my $pid = wait_until { worker_pid($node, $pipeline) } "a worker of pipeline $pipeline";

	query($node, "SELECT pg_terminate_backend($pid)");
	wait_until { !running($pid) } "the end of worker $pid";
	return $pid;
}

# Returns the method of compression for huge values. A server may have been built without lz4.
sub fast_compression
{
	return query($_[0], q(SELECT 'lz4' = ANY (enumvals) FROM pg_settings WHERE name = 'default_toast_compression')) eq 't' ? 'lz4' : 'pglz';
}

# Sets a fail-point: set_failpoint($node, 'after-flush:exit'), 'after-append:kill@150' for the n-th visit of a process,
# '' for none. Every process that starts afterwards knows it, and running processes learn of it soon.
sub set_failpoint
{
	my ($node, $setting) = @_;

	# An earlier snapshot, perhaps of another pipeline, must not be the one that gets there.
	Barrier::settle_if_running($node, $_->[1], database => $_->[0], unless_retrying => 1)
	  foreach $setting =~ /^snapshot-/ ? Barrier::list_running($node, 'postgres') : ();
	query($node, 'ALTER SYSTEM SET transactional_kafka.failpoints = ' . quote($setting));
	$node->reload;

	# A worker that comes by the fail-point at once may have crashed the server already.
	wait_until {
		my $shown = eval { query($node, 'SHOW transactional_kafka.failpoints') };
		die $@ unless defined $shown || $setting =~ /:kill/;
		!defined $shown || $shown eq $setting
	}
	"fail-point '$setting' in force";
	return;
}

# The same as set_failpoint($node, ''), for a server that is down.
sub clear_failpoint
{
	my ($node) = @_;
	my $file   = $node->data_dir . '/postgresql.auto.conf';
	my $conf   = slurp_file($file);

	$conf =~ s/^transactional_kafka\.failpoints.*\n//mg;
	open my $out, '>', $file or die "$file: $!";
	print $out $conf;
	close $out or die "$file: $!";
	return;
}

# Returns how often a regular expression matches the server's log, from an offset on, such as an earlier -s
# $node->logfile.
sub logged
{
	my ($node, $pattern, $offset) = @_;
	my $log = slurp_file($node->logfile, $offset || 0);

	return scalar(() = $log =~ /$pattern/g);
}

# Makes a worker restart at once, also if it waits after a failure, as any change of the definition does.
sub start_anew
{
	my ($node, $pipeline) = @_;

	query($node, 'SELECT kafka.alter_pipeline(' . quote($pipeline) . ", '{}')");
	return;
}

#
# The independent consumer: kcat, read_committed, from the beginning to the last stable offset
#

# All files share a broker. One that reads a topic must be the only one, or it would see the records of others.
sub claim_topic
{
	my ($topic, $broker) = @_;
	my ($port) = $broker =~ /(\d+)$/;    # a file's name can't be much longer than a topic's
	my $claim = "${PostgreSQL::Test::Utils::tmp_check}/$port,$topic";

	return if symlink(basename($0), $claim) || readlink($claim) eq basename($0);
	croak "topic $topic is also read by " . readlink($claim) . ': choose another name';
}

# consume($topic, broker =>, isolation => 'read_uncommitted', from => offset): returns the records as hashes { topic,
# partition, offset, ts, key, payload, headers => { name => value }, header_list => [name, value, ...] }, ordered by
# partition and offset. Key, payload and header values are text or undef. For a topic that doesn't exist the list is
# empty.
#
# Within a wait_until, a poll starts kcat only if the topic's offsets have moved. Compaction doesn't move them, so the
# last reading also ends after two seconds.
sub consume
{
	my ($topic, %o) = @_;

	return read_topic($topic, %o) unless $polls;
	my $offsets = KafkaRequest::topic_offsets($o{broker} || broker(), $topic);
	my $last = $polls->{topics}{ join "\0", $topic, map { $o{$_} // '' } qw(broker isolation from) } ||= {};

	%$last = (offsets => $offsets, records => [ read_topic($topic, %o) ], at => time)
	  unless defined $offsets && ($last->{offsets} // '') eq $offsets && time - $last->{at} < 2;
	return @{ $last->{records} };
}

sub read_topic
{
	my ($topic, %o) = @_;
	my @records;
	my $broker = $o{broker} || broker();

	claim_topic($topic, $broker);
	foreach my $line (split /\n/, kcat_read($broker, $topic, %o{qw(isolation from)}, if_exists => 1))
	{
		my $record = JSON::XS::decode_json($line);
		my @list = @{ $record->{headers} || [] };

		$record->{header_list} = [@list];
		$record->{headers} = {@list};
		push @records, $record;
	}
	@records = sort { $a->{partition} <=> $b->{partition} || $a->{offset} <=> $b->{offset} } @records;
	return @records;
}

# Consumes repeatedly until there are $enough records (a number, or a function that decides this for the list). Then it
# lets the topic's pipelines settle, and returns all records, so that the test's comparison sees a late duplicate. They
# don't settle before, because waiting for a pipeline wakes it, and would hide that it doesn't send by itself.
#
# settle => 0 is for a pipeline that the test holds up.
sub consume_until
{
	my ($topic, $enough, %o) = @_;
	my $timeout = delete $o{timeout};
	my $settle = delete $o{settle} // 1;
	my @records;
	my $what = ref $enough ? "records of $topic" : "$enough records of $topic";

	wait_until {
		@records = consume($topic, %o);
		my $arrived = ref $enough ? $enough->(@records) : @records >= $enough;

		if ($arrived && $settle)
		{
			Barrier::settle_writers($topic);
			@records = consume($topic, %o);
			croak "$what were as expected only until the pipelines had settled" if ref $enough && !$enough->(@records);
		}
		$arrived;
	}
	sub { "$what; it has " . @records . (@records ? ', the last one ' . ($records[-1]{payload} // 'null') : '') },
	  $timeout;
	return @records;
}

my $exact_json = JSON::PP->new->allow_nonref->allow_bignum;
my $fast_json = JSON::XS->new->allow_nonref;

# Returns a record's payload as data; undef for a tombstone. The fast parser would round fractions, and integers of 2^63
# and more. The exact parser is much slower, so a string such as "10:25:32.6" must not pass for a fraction.
sub value
{
	my ($record) = @_;
	my $payload = $record->{payload};

	return undef unless defined $payload;
	my $unquoted = $payload =~ s/\\.//gr =~ s/"[^"]*"//gr;
	return ($unquoted =~ /[0-9][.eE]|[0-9]{20}|9[0-9]{18}/ ? $exact_json : $fast_json)->decode($payload);
}

# Returns one field of each record's payload: values_of('after.id', @records). Dots lead into nested objects.
sub values_of
{
	my ($path, @records) = @_;

	return map {
		my $value = value($_);
		$value = ref $value eq 'HASH' ? $value->{$_} : undef foreach split /\./, $path;
		$value;
	} @records;
}

#
# Pipelines with a single table of the same name, whose only column is id
#

# Creates table and pipeline, and sends a first row, 1.
sub table_pipeline
{
	my ($node, $name, %o) = @_;
	my %consumer = $o{broker} ? (broker => delete $o{broker}) : ();

	query($node, "CREATE TABLE $name (id int PRIMARY KEY)");
	create_pipeline($node, $name, tables => [$name], %o);
	query($node, "INSERT INTO $name VALUES (1)");
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is_sent($name, [1], %consumer);
}

# Checks that exactly these ids are in Kafka, each once, in this order.
sub is_sent
{
	my ($name, $ids, %consumer) = @_;
	my $last = $ids->[-1];
	my @records = consume_until("$name.public.$name",
		sub { my @seen = values_of('after.id', @_); grep { $_ == $last } @seen }, %consumer);

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return Test::More::is_deeply([ values_of('after.id', @records) ], $ids, "$name: Kafka holds $ids->[0] .. $last, each once");
}

# Checks that the pipeline is in this state, shows a reason and a hint, and has no worker.
sub is_stopped
{
	my ($node, $name, $state, $reason) = @_;
	my ($seen, $hint, $why);

	wait_until
	{
		($seen, $hint, $why) = split /\|/, query($node,
			q(SELECT p.state || coalesce(' in process ' || s.pid, ''), p.hint, p.reason FROM kafka.pipelines p )
			  . q(JOIN kafka.stat_pipelines s USING (pipeline) WHERE pipeline = ) . quote($name)), 3;
		$seen eq $state;
	}
	"state $state of pipeline $name";
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	Test::More::like($why, qr/$reason/, "$name: $state, with its reason");
	Test::More::isnt($hint, '', "$name: and a hint");
	return;
}

# Checks that everything that has committed so far is in Kafka. Unlike settle(), it doesn't wait for snapshots.
sub all_sent
{
	my ($node, $name) = @_;
	my $sql = "SELECT kafka.wait_for(pipeline => '$name', timeout => '${default_timeout}s')";

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return Test::More::is(query($node, $sql), 't', "$name has sent all");
}

# Checks that the SQL is refused with this error.
sub fails_with
{
	my ($node, $sql, $pattern, $name, $database) = @_;
	my ($status, undef, $errors) = $node->psql($database || 'postgres', $sql);

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	Test::More::isnt($status, 0, $name);
	Test::More::like($errors, $pattern, '… and says why');
	return;
}

# Checks that resume() starts the pipeline, and that it stops again in this state, which the call, the view and the log
# show.
sub resume_stops
{
	my ($node, $name, $state, $reason) = @_;
	my $log = -s $node->logfile;
	my $errors;
	my $failed = $node->psql('postgres', "CALL kafka.resume('$name')", stderr => \$errors);

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	Test::More::isnt($failed, 0, "$name: resume fails");
	Test::More::like($errors, qr/pipeline "$name" has stopped \($state\): .*$reason/, "$name: with the reason");
	is_stopped($node, $name, $state, $reason);
	my $wal = query($node, "SELECT count(*) FROM kafka.pipelines JOIN pg_replication_slots USING (slot_name) "
		  . "WHERE pipeline = '$name' AND plugin = 'pgoutput' AND database = 'postgres' AND wal_status <> 'lost'")
	  ? 'the server keeps the changes that wait to be sent, so pg_wal grows' : 'no replication slot keeps its changes';
	wait_until
	{
		logged($node,
			qr/WARNING:  pipeline "$name" has stopped \($state\): $wal/, $log);
	}
	"the warning that $name has stopped: $wal";
	return;
}

# Starts psql with some SQL in the background: { run => IPC::Run's handle, output =>, errors => }. End it by
# ->{run}->finish.
sub background_sql
{
	my ($node, $sql) = @_;
	my $call = { output => '', errors => '' };

	$call->{run} = IPC::Run::start([ 'psql', '-XAtq', '-v', 'ON_ERROR_STOP=1', '-d', $node->connstr('postgres'), '-c', $sql ],
		'<', \undef, '>', \$call->{output}, '2>', \$call->{errors});
	return $call;
}

END
{
	my $status = $?;
	alarm 0;
	$_->kill9 foreach @brokers;
	$? = $status;
}

1;
