# Settings of the server, of a database, and of the role that our processes run as. None of them may end, block or
# change the processes, and no database may keep the pipelines of the others from starting.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $node = new_node('main');
my $version = query($node, q(SELECT current_setting('server_version_num')::int / 10000));

# The launcher finds the slot of "hostage" first, so it sends a scout there before all other databases.
query($node, 'CREATE DATABASE hostage');
foreach my $database (qw(hostage postgres))
{
	create_server($node, database => $database);
	query($node, 'CREATE TABLE settings (id int PRIMARY KEY, at timestamptz, bytes bytea)', database => $database);
	create_pipeline($node, "in_$database", tables => ['settings'], database => $database);
}

# These values would end a process, make it wait, or change what it sends.
my %hostile = (
	statement_timeout                   => '100ms',
	lock_timeout                        => '100ms',
	idle_in_transaction_session_timeout => '100ms',
	idle_session_timeout                => '100ms',
	exit_on_error                       => 'on',
	temp_file_limit                     => '0',
	default_transaction_read_only       => 'on',
	default_transaction_isolation       => 'serializable',
	default_transaction_deferrable      => 'on',
	row_security                        => 'off',
	synchronous_commit                  => 'remote_apply',
	session_replication_role            => 'replica',
	search_path                         => 'nowhere',
	transform_null_equals               => 'on',
	array_nulls                         => 'off',
	quote_all_identifiers               => 'on',
	datestyle                           => 'SQL, DMY',
	timezone                            => 'Asia/Kathmandu',
	bytea_output                        => 'escape',
	jit_above_cost                      => '0',
	plan_cache_mode                     => 'force_generic_plan',
	enable_indexscan                    => 'off',
	enable_hashjoin                     => 'off',
	track_counts                        => 'off');
$hostile{transaction_timeout} = '100ms' if $version >= 17;
$hostile{standard_conforming_strings} = 'off' if $version < 19;
my %mine = (map({ ($_ => '0') } grep { /_timeout$/ } keys %hostile),
	exit_on_error => 'off', default_transaction_read_only => 'off', default_transaction_isolation => 'read\ committed',
	default_transaction_deferrable => 'off', synchronous_commit => 'local', search_path => 'public',
	session_replication_role => 'origin', standard_conforming_strings => 'on', row_security => 'on',
	transform_null_equals => 'off', array_nulls => 'on', temp_file_limit => '-1', jit_above_cost => '100000');
delete $mine{standard_conforming_strings} if $version >= 19;
$ENV{PGOPTIONS} = join ' ', map { "-c $_=$mine{$_}" } sort keys %mine;

# Checks that the pipeline of a database sends this row in the usual form.
sub sends
{
	my ($database, $id, $what) = @_;

	query($node, "INSERT INTO settings VALUES ($id, '2024-02-03 04:05:06+00', '\\x0102')", database => $database);
	my @records = consume_until("in_$database.public.settings", sub { grep { $_ == $id } values_of('after.id', @_) });

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is(join('|', map { (values_of("after.$_", $records[-1]))[0] } qw(id at bytes)), "$id|2024-02-03T04:05:06Z|AQI=", $what);
}

sub await_running
{
	my ($database) = @_;

	return wait_until { query($node, 'SELECT state FROM kafka.pipelines', database => $database) eq 'running' }
	"the pipeline in $database to run";
}

subtest 'settings of the server, the database and the role change nothing' => sub {
	my $role = query($node, 'SELECT current_user');
	my @names = sort keys %hostile;
	my %setter = (
		server   => sub { "ALTER SYSTEM SET $_[0] = '$_[1]'" },
		database => sub { "ALTER DATABASE postgres SET $_[0] = '$_[1]'" },
		role     => sub { "ALTER ROLE \"$role\" SET $_[0] = '$_[1]'" });

	sends('postgres', 1, 'as it is without them');
	foreach my $where (is_check_all() ? qw(server database role) : 'server')
	{
		query($node, join(";\n", map { $setter{$where}->($_, $hostile{$_}) } @names));
		my $log = -s $node->logfile;
		$node->restart;
		await_running($_) foreach qw(postgres hostage);

		# Creating a slot waits for open transactions, within a transaction that lasts longer than any of those
		# timeouts.
		my $open = $node->background_psql('postgres');
		$open->query_safe('BEGIN; SELECT pg_current_xact_id()');
		my $call = background_sql($node, "CALL kafka.create_pipeline('late_$where', 'kafka', '{settings}')");
		wait_until { $call->{run}->pump_nb; $call->{errors} =~ /waits for transaction/ } 'create_pipeline to wait';
		query($node, 'SELECT pg_sleep(1)');
		$open->query_safe('COMMIT');
		$open->quit;
		ok($call->{run}->finish, "$where: a pipeline can be created") or diag $call->{errors};
		sends('postgres', { server => 2, database => 3, role => 4 }->{$where}, "$where: records are the same");
		query($node, "CALL kafka.drop_pipeline('late_$where', force => true)");
		is(logged($node, qr/(?:canceling|terminating) .*due to .*timeout/, $log), 0, "$where: no process of ours met a timeout");
		query($node, join(";\n", map { my $set = $setter{$where}->($_, ''); $set =~ s/ SET (\w+) = ''/ RESET $1/r } @names));
	}
	$node->restart;
	await_running('postgres');
	return;
};

subtest 'a database that waits for a safe snapshot for ever does not keep the others from starting' => sub {
	query($node, <<'SQL', database => 'hostage');
ALTER DATABASE hostage SET default_transaction_isolation = 'serializable';
ALTER DATABASE hostage SET default_transaction_read_only = on;
ALTER DATABASE hostage SET default_transaction_deferrable = on;
SQL
	query($node, q(BEGIN ISOLATION LEVEL SERIALIZABLE; INSERT INTO settings VALUES (100); PREPARE TRANSACTION 'left open'), database => 'hostage');
	$node->restart;
	await_running('postgres');
	await_running('hostage');
	sends($_, 5, "the pipeline of $_ sends") foreach qw(postgres hostage);
	query($node, q(ROLLBACK PREPARED 'left open'), database => 'hostage');
	return;
};

# Leaves a slot that belongs to nobody, which only a scout can find out. This waits for open transactions.
sub leave_orphan
{
	my ($database) = @_;

	query($node, <<'SQL', database => $database);
SELECT pg_create_logical_replication_slot(('tk_' || oid || '_9001')::name, 'pgoutput') FROM pg_database
WHERE datname = current_database()
	AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE database = datname AND slot_name ~ '_9001')
SQL
	return;
}

# Asks for a scout, and returns when it has dropped that slot.
sub await_scout
{
	my ($database) = @_;
	my $orphans = "SELECT count(*) FROM pg_replication_slots WHERE database = '$database' AND slot_name ~ '_9001'";

	query($node, "ALTER DATABASE $database CONNECTION LIMIT -1");
	wait_until { query($node, $orphans) eq '0' } "a scout in database $database";
	return;
}

# Suspends a scout that waits for the session's lock, and returns its process id. A scout waits only for a short time,
# and the launcher warns only of the first in a row that fails. So if that one has given up, this undoes everything.
sub try_to_hang_scout
{
	my ($session) = @_;
	my $log = -s $node->logfile;
	my $has_given_up = sub { logged($node, qr/canceling statement due to lock timeout/, $log) };
	my $waiting = q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'transactional_kafka scout' )
	  . q(AND datname = 'hostage' AND wait_event_type = 'Lock');
	my $scout;

	leave_orphan('postgres');
	$session->query_safe('BEGIN; LOCK TABLE kafka.pipeline');
	query($node, 'ALTER DATABASE hostage CONNECTION LIMIT -1');
	wait_until { $scout = query($node, $waiting) } 'a scout that waits';
	return $scout if freeze($scout) && query($node, $waiting) eq $scout && !$has_given_up->();

	kill 'CONT', $scout;
	$session->query_safe('COMMIT');
	leave_orphan('hostage');
	await_scout('hostage');
	return;
}

subtest 'a scout that does not return is abandoned' => sub {
	my $lock = $node->background_psql('hostage');
	my $log = -s $node->logfile;
	my $scout = wait_until { try_to_hang_scout($lock) } 'a scout that hangs';

	await_scout('postgres');
	ok(logged($node, qr/WARNING:  the pipelines of database "hostage" could not be read within \d+ s/, $log),
		'the log names the database that delays the others');
	kill 'CONT', $scout;
	$lock->query_safe('COMMIT');
	$lock->quit;

	# The scout is repeated, and this time it succeeds.
	leave_orphan('hostage');
	await_scout('hostage');
	sends('hostage', 6, 'its pipeline continues');
	return;
};

done_testing();
