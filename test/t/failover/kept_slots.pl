# The slots that a hot standby keeps for pipelines: they come and go with the primary's pipelines, hold up neither WAL nor
# replay, and survive switchovers.
use strict;
use warnings;

use File::Copy qw(copy);
use Test::More;
use TransactionalKafka;

my $primary = new_node('one', "wal_keep_size = 1GB\nwal_log_hints = on\n");    # for the standby, and for pg_rewind
my $standby = PostgreSQL::Test::Cluster->new('two');
my %rows = (kept => 1, other => 1);

sub insert
{
	my ($node, $table) = @_;
	query($node, "INSERT INTO $table VALUES (" . ++$rows{$table} . ')');
	return;
}

sub sent
{
	my ($table) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is_sent($table, [ 1 .. $rows{$table} ]);
}

sub slots { return query($_[0], 'SELECT count(*) FROM pg_replication_slots') }

sub switch_over
{
	my ($from, $to) = @_;

	$from->wait_for_catchup($to);
	$from->stop;
	$to->promote;
	wait_for_state($to, 'kept', 'running');
	insert($to, 'kept');
	sent('kept');
	$from->enable_streaming($to);
	$from->start;
	wait_for_state($from, 'kept', 'standby');
	return;
}

create_server($primary);
table_pipeline($primary, 'kept');
$primary->backup('one');
$standby->init_from_backup($primary, 'one', has_streaming => 1);
$standby->append_conf('postgresql.conf', "hot_standby_feedback = on\nrecovery_end_command = 'while [ -e hold_promotion ]; do sleep 0.1; done'");
$standby->start;
wait_for_state($standby, 'kept', 'standby');

subtest 'a pipeline without anything to send, created and failed over on an idle server' => sub {
	table_pipeline($primary, 'other');
	wait_for_state($standby, 'other', 'standby');
	is(pipeline_field($standby, 'other', 'reason'), 'keeps its replication slot for a failover', 'it says what it does');
	is(query($standby, 'SELECT count(*) FROM pg_replication_slots WHERE active AND NOT temporary'), '2', 'its slot is there');
};

subtest 'an idle pipeline keeps no WAL that others write' => sub {
	my $from = query($standby, 'SELECT min(restart_lsn) FROM pg_replication_slots');
	my $keeper = worker_pid($standby, 'kept');
	my $memory = peak_memory($keeper);

	query($primary, "SELECT pg_logical_emit_message(false, 'noise', repeat('x', 1000000)) FROM generate_series(1, 4)");
	query($primary, "SELECT pg_logical_emit_message(false, 'noise', repeat('x', 60000000))");
	wait_until
	{
		query($primary, 'CHECKPOINT');
		query($standby, "SELECT min(restart_lsn) - '$from' > 50000000 FROM pg_replication_slots") eq 't'
	}
	'the slots to follow';
	insert($primary, 'kept');
	sent('kept');
	cmp_ok(peak_memory($keeper) - $memory, '<', 30000, 'a large message takes no memory on the standby');
};

subtest 'create_pipeline() waits for an open transaction, and each commit for the standby that replays it' => sub {
	my $writer = $primary->background_psql('postgres');

	query($primary, 'CREATE TABLE applied (id int PRIMARY KEY)');
	query($primary, "ALTER SYSTEM SET $_") foreach q(synchronous_standby_names = '*'), 'synchronous_commit = remote_apply';
	$primary->reload;
	wait_until { query($primary, 'SELECT sync_state FROM pg_stat_replication') eq 'sync' } 'a synchronous standby';
	$writer->query_safe('BEGIN; INSERT INTO applied VALUES (0)');
	my $call = background_sql($primary, q(CALL kafka.create_pipeline('applied', 'kafka', tables => '{applied}')));
	wait_until { $call->{run}->pump_nb; $call->{errors} =~ /waits for transaction/ } 'create_pipeline() to wait';
	is(query($standby, q(SELECT count(*) FROM kafka.pipeline WHERE name = 'applied')), '1', 'the standby has what is committed so far');
	$writer->query_safe('COMMIT');
	$writer->quit;
	ok($call->{run}->finish, 'the call returns') or diag $call->{errors};
	settle($primary, 'applied');
	query($primary, 'INSERT INTO applied VALUES (1)');
	is_sent('applied', [ 0, 1 ]);
	wait_for_state($standby, 'applied', 'standby');
	query($primary, q(CALL kafka.drop_pipeline('applied', force => true)));
	query($primary, "ALTER SYSTEM RESET $_") foreach qw(synchronous_standby_names synchronous_commit);
	$primary->reload;
	wait_until { slots($standby) == 2 } 'the slot to go with its pipeline';
};

subtest 'pause, resume and drop on the primary, beside a database that no scout can enter' => sub {
	query($primary, q(CREATE DATABASE closed ENCODING 'LATIN1' LOCALE 'C' TEMPLATE template0));
	query($primary, q(ALTER DATABASE closed SET client_encoding = 'EUC_JP'));
	wait_until { logged($standby, qr/FATAL:  conversion between EUC_JP and LATIN1/) } 'a scout that fails';
	query($primary, q(CALL kafka.pause('other')));
	wait_for_state($standby, 'other', 'stopped');
	is(slots($standby), 2, 'a paused pipeline keeps its slot');
	query($primary, q(CALL kafka.resume('other')));
	wait_for_state($standby, 'other', 'standby');
	query($primary, q(CALL kafka.drop_pipeline('other', force => true)));
	wait_until { slots($standby) == 1 } 'the slot to go with its pipeline';
	is(state($standby, 'kept'), 'standby', 'the other one is untouched');
	query($primary, 'DROP DATABASE closed');
};

subtest 'switchovers there and back' => sub {
	foreach (1 .. by_tier(1, 2))
	{
		switch_over($primary, $standby);
		switch_over($standby, $primary);
	}
	my $from = query($standby, 'SELECT restart_lsn FROM pg_replication_slots');
	wait_until
	{
		insert($primary, 'kept');
		query($primary, 'CHECKPOINT');
		query($standby, "SELECT restart_lsn > '$from' FROM pg_replication_slots") eq 't'
	}
	'the old slot to follow';
	sent('kept');
};

subtest 'DROP DATABASE and DROP EXTENSION' => sub {
	my $log = -s $standby->logfile;

	foreach my $database (qw(doomed bare))
	{
		query($primary, "CREATE DATABASE $database");
		create_server($primary, database => $database);
		query($primary, "CREATE TABLE $database (id int PRIMARY KEY)", database => $database);
		create_pipeline($primary, $database, tables => [$database], database => $database);
		$primary->wait_for_catchup($standby);
		wait_until { state($standby, $database, database => $database) eq 'standby' } "the slot in $database";
	}
	query($primary, q(CALL kafka.pause('doomed')), database => 'doomed');
	query($primary, 'DROP DATABASE doomed');
	query($primary, 'DROP EXTENSION transactional_kafka CASCADE', database => 'bare');
	$primary->wait_for_catchup($standby);
	wait_until { slots($standby) == 1 } 'their slots to go';
	is(query($standby, q(SELECT count(*) FROM pg_database WHERE datname = 'doomed')), '0', 'replay goes on');
	is(logged($standby, qr/PANIC|was terminated by signal|canceling statement/, $log), 0, 'nothing has crashed');
	insert($primary, 'kept');
	sent('kept');
};

subtest 'a recovery.signal that PostgreSQL refuses changes nothing' => sub {
	my $signal = $primary->data_dir . '/recovery.signal';

	$primary->stop;
	PostgreSQL::Test::Utils::append_to_file($signal, '');
	ok(!$primary->start(fail_ok => 1), 'there is no restore_command');
	unlink $signal;
	$primary->start;
	wait_for_state($primary, 'kept', 'running');
	insert($primary, 'kept');
	sent('kept');
};

foreach my $hot_standby ('on', 'off')
{
	subtest "a server that is restored from a backup is no standby, and takes nothing over, hot_standby = $hot_standby" => sub {
		my $restored = PostgreSQL::Test::Cluster->new("restored_$hot_standby");

		# pg_basebackup leaves the slots out, but a snapshot of the disk contains them.
		$primary->backup("restored_$hot_standby");
		$restored->init_from_backup($primary, "restored_$hot_standby");
		my $slot = 'pg_replslot/' . query($primary, 'SELECT slot_name FROM pg_replication_slots');
		mkdir $restored->data_dir . "/$slot" or die "mkdir: $!";
		copy($primary->data_dir . "/$slot/state", $restored->data_dir . "/$slot/state") or die "copy: $!";
		$restored->append_conf('postgresql.conf', join "\n",
			q(restore_command = 'false'), q(recovery_target = 'immediate'), "hot_standby = $hot_standby",
			'recovery_target_action = ' . ($hot_standby eq 'on' ? 'pause' : 'promote'));
		$restored->append_conf('recovery.signal', '');
		$restored->start;
		if ($hot_standby eq 'on')
		{
			wait_until { query($restored, 'SELECT pg_get_wal_replay_pause_state()') eq 'paused' } 'the end of the backup';
			is(state($restored, 'kept'), 'stopped', 'nothing runs during recovery');
			like(pipeline_field($restored, 'kept', 'hint'), qr/is in recovery/, '... and the hint says why');
			query($restored, 'SELECT pg_wal_replay_resume()');
		}
		$restored->poll_query_until('postgres', 'SELECT NOT pg_is_in_recovery()') or die 'recovery does not end';
		$restored->restart;
		is_stopped($restored, 'kept', 'slot_lost', 'promoted before it had one');
		is(slots($restored), 0, "the primary's slot, which came with the files, is dropped");
		$restored->stop;
		insert($primary, 'kept');
		sent('kept');
	};
}

subtest 'a slot file that was copied from the primary without its snapshot is replaced' => sub {
	my $slot = query($primary, 'SELECT slot_name FROM pg_replication_slots');
	my $open = $primary->background_psql('postgres');
	my $state = $standby->data_dir . "/pg_replslot/$slot/state";

	# An open transaction: decoding can start only with a snapshot from before it.
	$open->query_safe('BEGIN; SELECT pg_current_xact_id()');
	my $since = query($primary, 'SELECT pg_current_wal_insert_lsn()');
	wait_until
	{
		insert($primary, 'kept');
		query($primary, 'CHECKPOINT');
		query($primary, "SELECT restart_lsn > '$since' FROM pg_replication_slots") eq 't'
	}
	'the primary\'s slot to pass its beginning';
	sent('kept');
	$primary->wait_for_catchup($standby);
	$standby->stop;
	copy($primary->data_dir . "/pg_replslot/$slot/state", $state) or die "copy: $!";
	unlink glob($standby->data_dir . '/pg_logical/snapshots/*');
	my $log = -s $standby->logfile;
	$standby->start;
	wait_until { logged($standby, qr/logical decoding found initial starting point|is replaced/, $log) } 'a look at the slot';
	is(state($standby, 'kept'), 'starting', 'a failover would not be safe yet');
	$open->query_safe('COMMIT');
	eval { $open->quit };
	wait_until { logged($standby, qr/replication slot "$slot" is replaced/, $log) } 'the slot to be replaced';
	wait_until { insert($primary, 'kept'); query($primary, 'CHECKPOINT'); state($standby, 'kept') eq 'standby' } 'the new slot';
	$primary->wait_for_catchup($standby);
};

subtest 'a standby is promoted while the primary lives but is silent: it takes over, and the old one stops' => sub {
	my $hold = $standby->data_dir . '/hold_promotion';
	my $processes = q(FROM pg_stat_activity WHERE backend_type LIKE 'transactional_kafka %');
	my $launcher = "SELECT pid $processes AND backend_type LIKE '% launcher'";
	my $silent = worker_pid($primary, 'kept');

	freeze($silent);

	# Another launcher has its first look when the promotion has removed standby.signal, and recovery hasn't ended.
	PostgreSQL::Test::Utils::append_to_file($hold, '');
	query($standby, 'SELECT pg_promote(false)');
	wait_until { !-e $standby->data_dir . '/standby.signal' } 'the promotion to begin';
	my $old = query($standby, $launcher);
	query($standby, "SELECT pg_terminate_backend(pid) $processes");
	wait_until { (query($standby, "$launcher AND wait_event_type = 'Extension'") || $old) ne $old } 'another launcher';
	unlink $hold;
	wait_for_state($standby, 'kept', 'running');
	kill 'CONT', $silent;
	query($primary, 'INSERT INTO kept VALUES (1000000)');
	is_stopped($primary, 'kept', 'diverged', 'was written on timeline \d+ .*no ancestor of this server');
	insert($standby, 'kept');
	sent('kept');
};

subtest 'pg_rewind makes the old primary a standby that keeps slots' => sub {
	my $conf = $primary->data_dir . '/postgresql.conf';

	query($standby, 'CHECKPOINT');    # pg_rewind finds the new timeline in the control file
	$primary->stop;
	copy($conf, $primary->basedir . '/conf') or die "copy: $!";
	ok(PostgreSQL::Test::Utils::run_log([ 'pg_rewind', '--no-sync', '-D', $primary->data_dir, '--source-server', $standby->connstr('postgres') ]),
		'pg_rewind');
	copy($primary->basedir . '/conf', $conf) or die "copy: $!";
	$primary->enable_streaming($standby);
	$primary->start;
	insert($standby, 'kept');
	wait_for_state($primary, 'kept', 'standby');
	$standby->wait_for_catchup($primary);
	$standby->stop;
	$primary->promote;
	wait_for_state($primary, 'kept', 'running');
	insert($primary, 'kept');
	sent('kept');
};

done_testing();
