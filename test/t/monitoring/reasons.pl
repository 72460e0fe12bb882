# A pipeline that runs names the cause when its slot keeps much WAL or it is far behind, and the hint ends that cause.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $node = new_node('main', "max_prepared_transactions = 2\ntransactional_kafka.retained_wal_warning = 16MB\n");

create_server($node);
query($node, 'CREATE ROLE watcher IN ROLE pg_monitor');
query($node, 'CREATE DATABASE other');
table_pipeline($node, 'reasons');

sub write_wal
{
	query($node, q(SELECT count(pg_logical_emit_message(false, 'filler', repeat('x', 1048576))) )
		  . 'FROM generate_series(1, 20); SELECT txid_current()');
	return;
}

# Returns state, reason and hint of a view, as a member of pg_monitor sees them.
sub shown { return query($node, "SET ROLE watcher; SELECT state, reason, hint FROM kafka.$_[0]"); }

sub await_reason
{
	my ($pattern) = @_;

	return wait_until { my $row = shown('metrics'); $row =~ $pattern && $row } sub { "$pattern in " . shown('metrics') };
}

# A CHECKPOINT writes the record at which a slot can move, which otherwise takes 15 seconds.
sub is_released
{
	my ($name) = @_;
	my $released = 'SELECT retained_wal_bytes < 16e6 FROM kafka.metrics';

	wait_until { query($node, "CHECKPOINT; INSERT INTO reasons SELECT max(id) + 1 FROM reasons; $released") eq 't' }
	'the release of the WAL';
	settle($node, 'reasons');
	return is(shown('metrics'), 'running||', $name);
}

sub set
{
	query($node, "SET synchronous_commit = local; ALTER SYSTEM SET $_[0]");
	return $node->reload;
}

is(shown('metrics'), 'running||', 'a healthy pipeline has no reason and no hint');

subtest 'an open transaction in another database' => sub {
	my $session = $node->background_psql('other', on_error_stop => 0);
	my ($pid, $xid) = split /\|/,
	  $session->query_safe('BEGIN; CREATE TABLE secret (); SELECT pg_backend_pid(), txid_current()');
	my $reason = qr/its replication slot keeps \d+ MB of WAL for transaction $xid, which is running in process $pid/;

	settle($node, 'reasons');
	is(shown('metrics'), 'running||', 'is no matter while the slot keeps little WAL');
	write_wal();
	my ($statement) = await_reason(qr/^running\|$reason\|/) =~ /database "other".* (SELECT \w+\($pid\))/;
	like(shown('pipelines'), qr/^running\|$reason\|.*\Q$statement/, 'both views name it');
	unlike(shown('pipelines'), qr/secret/, '... without its query');

	set('transactional_kafka.retained_wal_warning = -1');
	await_reason(qr/^running\|\|$/);
	set(q(max_slot_wal_keep_size = '32MB'));
	like(await_reason($reason), $reason, 'half of max_slot_wal_keep_size is much, too');
	set('max_slot_wal_keep_size = -1');

	# The warning at 16 MB may have come while the worker still read that WAL, and then names the lag.
	set(q(transactional_kafka.retained_wal_warning = '4MB'));
	wait_until { logged($node, qr/The pipeline says: $reason\n.*HINT: .*\Q$statement/) } 'the same in the log';
	set(q(transactional_kafka.retained_wal_warning = '16MB'));

	query($node, $statement);
	is_released('the hint releases the WAL, and the reason goes');
	$session->{run}->kill_kill;
};

subtest 'a prepared transaction that create_pipeline() waits for' => sub {
	my $xid = query($node, q(BEGIN; SELECT txid_current(); PREPARE TRANSACTION 'left'), database => 'other');
	like(query($node, q(SELECT hint FROM kafka.check('kafka') WHERE item = 'open transactions')),
		qr/ROLLBACK PREPARED 'left', in database "other"/, 'check() has its gid and database');

	my $call = background_sql($node, q(CALL kafka.create_pipeline('reasons_late', 'kafka')));
	wait_until { $call->{run}->pump_nb; $call->{errors} =~ /to end\n.*HINT: .*\n/s } 'the notice';
	like($call->{errors}, qr/transaction $xid to end\nDETAIL:  It is prepared\./, 'the notice says what it is');
	my ($statement) = $call->{errors} =~ /(ROLLBACK .*) in database "other"/;
	is($statement, q(ROLLBACK PREPARED 'left'), '... and has its gid and database');
	query($node, $statement, database => 'other');
	ok($call->{run}->finish, 'the hint lets the call return');
	query($node, q(CALL kafka.drop_pipeline('reasons_late', force => true)));
};

subtest 'a lock of a prepared transaction' => sub {
	query($node, q(BEGIN; LOCK kafka.checkpoint IN ACCESS SHARE MODE; PREPARE TRANSACTION 'harmless'));
	my $xid = query($node,
		q(BEGIN; LOCK kafka.checkpoint IN SHARE MODE; SELECT txid_current(); PREPARE TRANSACTION 'locker'));
	query($node, 'INSERT INTO reasons VALUES (-1)');
	wait_until { query($node, 'SELECT count(*) FROM pg_locks WHERE NOT granted') } 'the worker to wait';
	write_wal();
	my ($statement) = await_reason(qr/a lock of transaction $xid, which is prepared\|/) =~ /(ROLLBACK .*) in database/;
	is($statement, q(ROLLBACK PREPARED 'locker'), 'the hint names the one whose lock conflicts');
	query($node, $_) foreach $statement, q(ROLLBACK PREPARED 'harmless');
	is_released('the hint ends the lag');
};

subtest 'a prepared transaction' => sub {
	query($node, q(BEGIN; CREATE TABLE t (); PREPARE TRANSACTION 'it''s mine'), database => 'other');
	write_wal();
	my ($statement) = await_reason(qr/for transaction \d+, which is prepared\|/) =~ /(ROLLBACK .*) in database "other"/;
	is($statement, q(ROLLBACK PREPARED 'it''s mine'), 'the hint has its gid and database');

	query($node, 'REVOKE SELECT ON pg_prepared_xacts FROM PUBLIC');
	like(shown('pipelines'), qr/which is prepared\|(?!.*(?:mine|other))/, '... only for roles that may see them');
	query($node, $statement, database => 'other');
	is_released('the hint releases the WAL');
};

subtest 'plain lag' => sub {
	set_failpoint($node, 'after-append:wait');
	query($node, 'INSERT INTO reasons VALUES (0)');
	wait_until { logged($node, qr/fail-point "after-append" waits/) } 'the worker to be held';
	write_wal();
	my ($statement) = await_reason(qr/^running\|it is \d+ MB of WAL behind, because/) =~ /\|(SELECT .*) shows/;
	like(query($node, $statement), qr/^reasons\|/, 'the query of the hint has a row');
	set_failpoint($node, '');
	is_released('the reason goes with the lag');
};

subtest 'a synchronous standby that is gone' => sub {
	set(q(synchronous_standby_names = 'gone'));
	wait_until {
		query($node, 'SET synchronous_commit = local; UPDATE reasons SET id = 0 WHERE id = 0');
		shown('metrics') =~ /^running\|waits until the standbys of synchronous_standby_names .*\|.*correct that setting/
	}
	'the reason';
	set(q(synchronous_standby_names = ''));
	settle($node, 'reasons');
	is(shown('metrics'), 'running||', 'is named until the setting is corrected');
};

subtest 'a paused pipeline without its slot' => sub {
	query($node, q(CALL kafka.pause('reasons'); SELECT pg_drop_replication_slot(slot_name) FROM kafka.pipelines));
	like(shown('metrics'), qr/^stopped\|it is paused, and has no replication slot .*\|CALL kafka.resume\('reasons'\)/,
		'says that nothing keeps its changes');
};

$node->stop;
done_testing();
