# kafka.check() goes through the checklist of doc/production.md. Its advice is never a warning, and following a hint
# ends it.
use strict;
use warnings;

use IPC::Run ();
use LockedBroker;
use Manual qw(read_page);
use Sys::Hostname qw(hostname);
use Test::More;
use TransactionalKafka;

my $locked = LockedBroker->new;
my $node = new_node('main', "max_wal_size = 64MB\n");

create_server($node, broker => $locked->address);
query($node, 'CREATE TABLE orders (id int PRIMARY KEY)');

# Returns the rows of an item as "state|found|hint": advice($item, server =>, options =>, publication =>, role =>).
sub advice
{
	my ($item, %o) = @_;
	my $tables = $o{publication} ? "publication => '$o{publication}'" : q('{orders}');
	my ($server, $options, $role) = ($o{server} // 'kafka', $o{options} // '', $o{role} // 'NONE');

	return $node->safe_psql('postgres', <<"SQL");
SET ROLE $role;
SELECT state, found, hint FROM kafka.check('$server', 'advised', $tables, options => '{$options}') WHERE item = '$item'
SQL
}

# Runs the statements at the end of a hint.
sub follow
{
	my ($statements) = $_[0] =~ /((?:ALTER|CREATE) [A-Z]+ .*;)\z/ or die "no statement in \"$_[0]\"\n";

	return $node->safe_psql('postgres', $statements);
}

# Returns the option that a hint names.
sub option_of { return ($_[0] =~ /Set the option ("\w+": (?:\[.*\]|\d+))/)[0]; }

sub change_setting
{
	my ($name, $value) = @_;

	query($node, "ALTER SYSTEM SET $name = '$value'");
	$node->reload;
	wait_until { $node->safe_psql('postgres', "SHOW $name") eq $value } "the setting $name";
	return;
}

wait_until { advice('topic advised.public.orders') =~ /^ok/ } 'the broker to have a coordinator';

subtest 'the query of the manual' => sub {
	my $all = q(SELECT string_agg(item, ' ') FROM kafka.check('kafka', 'advised', '{orders}'));
	my $wanted = query($node, "$all WHERE hint <> '' OR state IN ('warning', 'missing')");

	like($wanted, qr/disk owner hosts .*TLS login .*replicas/, 'there is advice, and a warning');
	foreach my $page (qw(connecting production runbook tables))
	{
		my @conditions = read_page($page) =~ /^ *SELECT \* FROM kafka\.check\([^;]*?\)\s*(WHERE [^;]*);/mg;

		is_deeply([ map { query($node, "$all $_") } @conditions ], [$wanted], "$page.md shows exactly these rows");
	}
};

subtest 'the disk' => sub {
	my $too_small = qr/\Aok\|pg_wal has [1-9]\d* MB, and its disk has \d+ MB free, so it can be full before/;

	like(advice('disk'), $too_small, 'no limit');
	change_setting('max_slot_wal_keep_size', '2000TB');
	like(my $row = advice('disk'), $too_small, 'a limit beyond the disk');
	follow($row);
	wait_until { $node->safe_psql('postgres', 'SHOW max_slot_wal_keep_size') ne '2000TB' } 'the new limit';
	like(advice('disk'), qr/\Aok\|.* MB free\|\z/, 'the limit of the hint fits');
	change_setting('max_wal_size', '2000TB');
	like(advice('disk'), qr/\|Enlarge the disk/, 'no limit fits');
	change_setting('max_wal_size', '64MB');
};

subtest 'a server whose settings somebody else manages' => sub {
	my $managed = new_node('managed', '', start => 0);
	my $hint_of = sub { query($managed, "SELECT hint FROM kafka.check('kafka') WHERE item = '$_[0]'") };
	my $elsewhere = qr/ALTER SYSTEM can't change it on this server\. Set/;

	# As Patroni does
	PostgreSQL::Test::Utils::system_or_bail('pg_ctl', 'start', '-w', '-D', $managed->data_dir, '-l', $managed->logfile,
		'-o', '-c max_replication_slots=0');
	$managed->_update_pid(1);
	create_server($managed, broker => $locked->address);
	like($hint_of->('max_replication_slots'), qr/^$elsewhere max_replication_slots = \d+ in .*, and restart/,
		'a setting of the command line');
	like($hint_of->('disk'), qr/: ALTER SYSTEM SET max_slot_wal_keep_size/, 'another one');

	# As CloudNativePG does
	if (query($managed, 'SHOW server_version_num') >= 170000)
	{
		$managed->append_conf('postgresql.conf', 'allow_alter_system = off');
		$managed->restart;
	}
	else { chmod 0400, $managed->data_dir . '/postgresql.auto.conf' or die "chmod: $!" }
	isnt($managed->psql('postgres', 'ALTER SYSTEM RESET work_mem', stderr => \my $ignored), 0, 'ALTER SYSTEM fails');
	like($hint_of->('disk'), qr/$elsewhere max_slot_wal_keep_size = '\d+MB' in /, '... and no hint has it');
	$managed->stop;
};

subtest 'the owner' => sub {
	like(my $row = advice('owner'), qr/\Aok\|\S+ is a superuser, so/, 'a superuser');
	follow($row);
	is(advice('owner', role => 'pipeline_owner'), 'ok|pipeline_owner is not a superuser|', 'the role of the hint');
	like(advice('role', role => 'pipeline_owner'), qr/\Aok\|/, '... may create pipelines');
	query($node, 'ALTER ROLE pipeline_owner NOREPLICATION');
	is(advice($_, role => 'pipeline_owner'), '', "a role that may not learns nothing of: $_") foreach qw(disk standbys);
};

subtest 'hosts' => sub {
	like(my $row = advice('hosts'), qr/\Aok\|the option hosts is not set/, 'not set');
	is(advice('hosts', options => option_of($row)), 'ok|the pipeline runs only on ' . hostname() . '|', 'as hinted');
};

subtest 'standbys' => sub {
	my $receive = sub {
		my @command = ('pg_receivewal', '--synchronous', '-D', PostgreSQL::Test::Utils::tempdir(), @_);
		my $run = IPC::Run::start([ @command, '-d', $node->connstr('postgres') . ' application_name=second' ]);

		wait_until { query($node, q(SELECT count(flush_lsn) FROM pg_stat_replication WHERE state = 'streaming')) }
		'a receiver of WAL';
		return $run;
	};
	my $connected = qr/\Aok\|these are connected: second\|.*kafka\.check_failover\(\);/;

	is(advice('standbys'), 'ok|no standby is connected|', 'none');
	like(advice('standbys', options => '"standby_confirms": 1'), qr/\Amissing\|0 are connected, .* doesn't start/,
		'... which keeps a pipeline from starting if an option needs one');
	my $receiver = $receive->();
	like(advice('standbys'), qr/^ok\|these have no replication slot.*: second\|/m, 'one without a slot');
	$receiver->kill_kill;
	wait_until { !query($node, 'SELECT count(*) FROM pg_stat_replication') } 'the end of its connection';

	query($node, q(SELECT pg_create_physical_replication_slot('second')));
	$receiver = $receive->('-S', 'second');
	like(advice('standbys', options => '"standby_confirms": 0'),
		qr/$connected\nok\|these are asynchronous.*: second\|Leave the option out\.\z/,
		'an asynchronous one is ignored');
	like(advice('standbys'), qr/$connected\z/, '... but not by default');
	change_setting('synchronous_standby_names', 'second');
	wait_until { query($node, 'SELECT sync_state FROM pg_stat_replication') eq 'sync' } 'it to be synchronous';
	like(advice('standbys', options => '"standby_confirms": 0'), qr/$connected\z/, 'a synchronous one needs no option');
	change_setting('synchronous_standby_names', '');
	$receiver->kill_kill;
};

subtest 'min.insync.replicas' => sub {
	my $item = 'min.insync.replicas';
	my $progress = qr/\Aok\|it is 1, so .*: pg\.\S+\.progress/;
	my $needs_all = qr/$progress\|.*\nok\|it needs all replicas.*: advised\.public\.orders\|/;

	like(advice($item), qr/$progress, advised\.public\.orders\|/, "new topics have the brokers' default");
	like(advice($item, options => qq("topic_config": {"$item": "2"})), $needs_all, '... or the value of the option');
	create_topic('advised.public.orders', { $item => 2 }, $locked->address);
	like(advice($item), $needs_all, 'an existing topic has its own');
};

subtest 'TLS and the login' => sub {
	my %careless = (
		'enable.ssl.certificate.verification' => 'false',
		'ssl.endpoint.identification.algorithm' => 'none');
	my $connect = sub {
		my ($server, $listener, %options) = @_;
		my %secrets = $locked->secrets($listener);
		my $list = join ', ', map { "\"$_\" '$secrets{$_}'" } sort keys %secrets;

		create_server($node, name => $server, broker => $locked->listener($listener),
			options => { $locked->options($listener), %options });
		query($node, "CREATE USER MAPPING FOR CURRENT_USER SERVER $server OPTIONS ($list)");
		wait_until { advice('Kafka', server => $server) =~ /^ok/ } 'a first login';
	};

	like(advice('TLS'), qr/\Aok\|the connections to Kafka are not encrypted\|.* to 'SSL'/, 'no TLS');
	like(advice('login'), qr/\Aok\|there is none.*\|Use SASL/, 'no login');
	$connect->('by_password', 'SASL_SSL');
	is(advice('login', server => 'by_password'), 'ok|by SASL|', 'a password');
	is(advice('min.insync.replicas', server => 'by_password'), '', 'no advice on topics without the ACLs');
	$connect->('by_certificate', 'SSL', %careless);
	is(advice('login', server => 'by_certificate'), 'ok|by a client certificate|', 'a certificate');
	foreach my $unverified ("the brokers' certificates", "the names in the brokers' certificates")
	{
		like(my $row = advice('TLS', server => 'by_certificate'), qr/\Aok\|$unverified are not verified/, $unverified);
		follow($row);
	}
	like(advice('TLS', server => 'by_certificate'), qr/\Aok\|.* are verified\|\z/, 'after the hints all is verified');
};

$node->stop;
done_testing();
