# Who may call kafka.verify(), what it holds while it waits, and what happens around it meanwhile.
use strict;
use warnings;

use PlayedStandby;
use Test::More;
use TransactionalKafka;
use Verify qw(verify verification await_phase);

my $kafka = start_broker('verified');
my $node = new_node('main');
create_server($node, broker => $kafka->address);
query($node, <<'SQL');
CREATE ROLE stranger LOGIN; CREATE ROLE watcher LOGIN IN ROLE pg_monitor;
GRANT USAGE ON SCHEMA kafka TO PUBLIC;
CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t SELECT generate_series(1, 10);
CREATE TABLE unsent (id int PRIMARY KEY);
SQL
create_pipeline($node, 'vc', tables => ['t']);
is(verify($node, 'vc', 't'), 'equal: 10 matching', 'the table matches');

#
# Bad calls
#
foreach my $call (qw(verify repair))
{
	fails_with($node, "SET ROLE $_; CALL kafka.$call('vc')", qr/must be owner of pipeline "vc"/, "$_ can't $call")
	  foreach qw(stranger watcher);
	fails_with($node, "BEGIN; CALL kafka.$call('vc')", qr/$call\(\) cannot run inside a transaction block/, 'nor can a transaction');
	fails_with($node, "CALL kafka.$call('none')", qr/pipeline "none" does not exist/, 'the pipeline must exist');
	fails_with($node, "CALL kafka.$call(NULL)", qr/pipeline.*null/, '… and be named');
	fails_with($node, "CALL kafka.$call('vc', 'unsent')", qr/table public.unsent is not part of pipeline "vc"/, '… and have the table');
}
is(query($node, 'SET ROLE stranger; SELECT count(*) FROM kafka.verifications'), 0, 'a stranger sees no result');
is(query($node, 'SET ROLE watcher; SELECT result, examples IS NULL FROM kafka.verifications'), 'equal|t',
	'pg_monitor sees it without the keys');

my $read = q(SELECT count(*) FROM kafka.read('vc', 'vc.public.t', 3));
is(query($node, $read), 3, 'kafka.read() returns as many records as wanted');
query($node, 'GRANT EXECUTE ON FUNCTION kafka.read TO watcher');
fails_with($node, "SET ROLE watcher; $read", qr/must be owner of pipeline "vc"/, 'only the owner can read records');

query($node, q(SET client_min_messages = error; CALL kafka.pause('vc')));
fails_with($node, q(CALL kafka.verify('vc')), qr/pipeline "vc" is not running\n.*\nHINT: .*CALL kafka.resume\('vc'\)/,
	'a paused pipeline is not verified');
query($node, q(CALL kafka.resume('vc')));

#
# While Kafka doesn't answer
#
all_sent($node, 'vc');
$kafka->suspend;
my $call = background_sql($node, q(CALL kafka.verify('vc')));
my $pid = wait_until {
	query($node, q(SELECT pid FROM kafka.stat_progress_verify WHERE round = 1 AND command = 'verify' AND "table" = 't'::regclass));
}
'the first round';
my $both = "($pid, (SELECT verifier_pid FROM kafka.stat_progress_verify))";
wait_until { query($node, "SELECT count(*) FROM pg_stat_activity WHERE pid IN $both AND backend_xmin IS NULL AND backend_xid IS NULL") == 2 }
'both processes to hold no snapshot';
is(query($node, "SELECT count(*) FROM pg_locks WHERE pid IN $both AND locktype = 'relation'"), 0, 'the call waits without locks');
fails_with($node, q(CALL kafka.repair('vc')), qr/pipeline "vc" is being verified already\nDETAIL:  Process $pid has called kafka.verify/,
	'a second call is refused');
query($node, "SELECT pg_cancel_backend($pid)");
$call->{run}->finish;
like($call->{errors}, qr/canceling statement due to user request/, 'the first one can be cancelled');
is(query($node, 'SELECT count(*) FROM kafka.stat_progress_verify'), 0, '… which ends its process');
$kafka->resume;
is(verification($node, 'vc', 't'), 'equal: 10 matching', '… and leaves the last result');

#
# Migrations meanwhile
#
sub verify_beside
{
	my ($sql) = @_;
	my $session = $node->background_psql('postgres');

	$session->query_safe('SET client_min_messages = error; BEGIN; LOCK TABLE t');
	my $waiting = background_sql($node, q(CALL kafka.verify('vc')));
	wait_until { query($node, q(SELECT count(*) FROM pg_locks WHERE NOT granted AND pid = (SELECT verifier_pid FROM kafka.stat_progress_verify))) }
	'the verifier to wait for the lock';
	$session->query_safe("$sql; COMMIT");
	$session->quit;
	$waiting->{run}->finish;
	return $waiting->{errors};
}

like(verify_beside('ALTER TABLE t ADD n int; UPDATE t SET n = id'), qr/1 of 1 tables equal their topics; matching rows: 10/,
	'a table that is altered meanwhile matches');
like(verify_beside(q(SELECT kafka.set_table('vc', 't', '{"topic": "vc.other"}'); SELECT kafka.resync('vc', 't'))),
	qr/1 of 1 tables equal their topics; matching rows: 10/, 'so does one that gets other options');
is(query($node, 'SELECT topic FROM kafka.verifications'), 'vc.other', '… by which it is compared');

#
# A commit that Kafka has, and that other sessions don't see yet
#
my $standby = PlayedStandby->new($node);
$node->append_conf('postgresql.conf', "synchronous_standby_names = '*'\nsynchronous_commit = local\n");
$node->reload;
wait_until { $standby->confirm(1) && query($node, 'SELECT sync_state FROM pg_stat_replication') eq 'sync' } 'a synchronous standby';
my $unseen = background_sql($node, q(SET synchronous_commit = remote_apply; UPDATE t SET v = 'unseen' WHERE id = 1));
my $writer = wait_until { query($node, q(SELECT pid FROM pg_stat_activity WHERE wait_event = 'SyncRep')) } 'a commit that waits';
$standby->confirm(2**60);
wait_until { grep { $_->{payload} =~ /unseen/ } consume('vc.other', broker => $kafka->address) } 'its record';
is(query($node, q(SELECT count(*) FROM t WHERE v = 'unseen')), 0, 'Kafka has a commit that the table does not show');
$call = background_sql($node, q(CALL kafka.verify('vc')));
await_phase($node, 'waiting for commits');
query($node, "SELECT pg_cancel_backend($writer)");
$_->{run}->finish foreach $unseen, $call;
like($call->{errors}, qr/1 of 1 tables equal their topics; matching rows: 10/, 'the call waits for it, and raises no alarm');
$standby->disconnect;
$node->append_conf('postgresql.conf', "synchronous_standby_names = ''\n");
$node->reload;

like(verify_beside('DROP TABLE t'), qr/0 of 0 tables/, 'a table that is dropped meanwhile gets no result');

query($node, q(SELECT kafka.add_table('vc', 'unsent')));
settle($node, 'vc');
my $lock = $node->background_psql('postgres');
$lock->query_safe('BEGIN; LOCK TABLE unsent');
$call = background_sql($node, q(CALL kafka.verify('vc')));
wait_until { query($node, 'SELECT count(*) FROM pg_locks WHERE NOT granted') } 'the verifier to wait for the lock';
query($node, q(SET client_min_messages = error; CALL kafka.drop_pipeline('vc', force => true)));
$lock->quit;
$call->{run}->finish;
like($call->{errors}, qr/ERROR: .*pipeline.* was dropped/, 'a pipeline that is dropped meanwhile ends the call');
is(logged($node, qr/temporary file leak|was not closed|reference leak|terminated by signal/), 0, 'nothing was left behind');

$node->stop;
done_testing();
