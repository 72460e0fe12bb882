# Wrong input and faults of the environment. Each gets an error that tells a DBA what to do, harms nothing else, and the
# pipeline works again after the correction.
use strict;
use warnings;

use IO::Socket::INET;
use IPC::Run ();
use Pool ();
use Session ();
use Test::More;
use Time::HiRes qw(time);
use TransactionalKafka;

# Runs a command that may fail. Returns "success" or "failure", and psql's messages.
sub attempt
{
	my ($node, $sql, $database) = @_;
	my ($errors, $output) = ('', '');
	my $status = $node->psql($database || 'postgres', $sql, stdout => \$output, stderr => \$errors);

	return ($status == 0 ? 'success' : 'failure', $errors);
}

sub fails
{
	my ($node, $sql, $pattern, $name) = @_;
	my ($result, $message) = attempt($node, $sql);

	is($result, 'failure', $name);
	like($message, $pattern, '… with a message that helps');
	return;
}

# Runs a command in the background. The result has { in, out, err, run }.
sub background
{
	my ($node, $sql) = @_;
	my %b = (in => "$sql;\n\\q\n", out => '', err => '');

	$b{run} = IPC::Run::start(
		[ 'psql', '-XAtq', '-d', $node->connstr('postgres'), '-v', 'ON_ERROR_STOP=1' ],
		'<', \$b{in}, '>', \$b{out}, '2>', \$b{err});
	return \%b;
}

# Counts what a failed attempt to create a pipeline has left: definitions, states, publications, slots.
sub leavings
{
	my ($server, $name) = @_;

	return query($server, "SELECT (SELECT count(*) FROM kafka.pipeline WHERE name = '$name'),
		(SELECT count(*) FROM kafka.pipeline_state WHERE pipeline_id NOT IN (SELECT pipeline_id FROM kafka.pipeline)),
		(SELECT count(*) FROM pg_publication WHERE pubname ~ '^tk_'
			AND split_part(pubname, '_', 2)::int NOT IN (SELECT pipeline_id FROM kafka.pipeline)),
		(SELECT count(*) FROM pg_replication_slots WHERE slot_name ~ '^tk_'
			AND split_part(slot_name, '_', 3)::int NOT IN (SELECT pipeline_id FROM kafka.pipeline))");
}

sub says
{
	my ($b, $pattern, $what) = @_;
	wait_until { $b->{run}->pump_nb; $b->{err} =~ $pattern } $what;
	return;
}

# an address where nobody listens
sub closed_port
{
	my $socket = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 1) or die "no port: $!";
	my $port = $socket->sockport;
	close $socket;
	return "127.0.0.1:$port";
}

#
# The server lacks something
#
my $poor = new_node('poor', "shared_preload_libraries = ''\nwal_level = minimal\nmax_wal_senders = 0\n");
query($poor, 'CREATE EXTENSION transactional_kafka; CREATE TABLE t (id int PRIMARY KEY)');
create_server($poor, broker => closed_port());
my @calls = (
	q(CALL kafka.create_pipeline('bad', 'kafka')), q(CALL kafka.drop_pipeline('bad', force => true)),
	q(CALL kafka.pause('bad')), q(CALL kafka.resume('bad')),
	q(SELECT kafka.alter_pipeline('bad', '{}')), q(SELECT kafka.set_table('bad', 't', '{}')),
	q(SELECT kafka.checkpoint('bad')), q(SELECT kafka.wait_for()));
foreach my $call (@calls)
{
	fails($poor, $call, qr/must be loaded via shared_preload_libraries.*HINT:  Add transactional_kafka to shared_preload_libraries/s,
		"not preloaded: $call");
}
is(query($poor, 'SELECT count(*) FROM kafka.pipelines, kafka.stat_pipelines, kafka.checkpoints'), 0,
	'not preloaded: the views work');

$poor->append_conf('postgresql.conf', "shared_preload_libraries = 'transactional_kafka'");
$poor->restart;
# From PostgreSQL 19 on the first logical slot raises the level from replica to logical.
my $level = query($poor, 'SHOW server_version_num') < 190000 ? 'logical' : 'replica';
fails($poor, $calls[0], qr/requires wal_level = $level.*HINT:  Set wal_level to $level/s, 'wal_level is too low');

# no free slot
$poor->append_conf('postgresql.conf', "wal_level = $level\nmax_wal_senders = 1\nmax_replication_slots = 1\n");
$poor->restart;
query($poor, q(SELECT pg_create_physical_replication_slot('taken')));
fails($poor, $calls[0], qr/all replication slots are in use.*max_replication_slots/s, 'no free replication slot');
is(leavings($poor, 'bad'), '0|0|0|0', '… and nothing is left of the pipeline');
query($poor, q(SELECT pg_drop_replication_slot('taken')));
my ($made, $warning) = attempt($poor, $calls[0]);
is($made, 'success', '… once there is a slot the same call makes it');
like($warning, qr/WARNING:  pipeline "bad" captures changes, but does not send them yet/, '… also without Kafka');
query($poor, q(CALL kafka.drop_pipeline('bad', force => true)));
$poor->stop;

#
# Kafka is missing, not found, or refuses us
#
my $broker = start_broker('own');
my $address = $broker->address;
my $node = new_node('main', "log_min_messages = info\nmax_worker_processes = 6\n");
my $log = sub { PostgreSQL::Test::Utils::slurp_file($node->logfile) };

create_server($node);
query($node, 'CREATE TABLE t (id int PRIMARY KEY, note text)');
create_pipeline($node, 'bad_good', tables => ['t'], options => { envelope => 'plain' });

# The short tier has a wrong port instead, because brokers/outages.pl has a broker that comes back.
$broker->kill9 if is_check_all();
create_server($node, name => 'down', broker => is_check_all() ? $address : '127.0.0.1:' . Pool::reserve_port());
create_server($node, name => 'unresolved', broker => 'kafka.invalid:9092');
my ($result, $message) = attempt($node,
	q(CALL kafka.create_pipeline('bad_down', 'down', tables => '{t}', options => '{"envelope": "plain"}')));
is($result, 'success', 'the broker is down: create_pipeline returns');
like($message, qr/WARNING:  pipeline "bad_down" captures changes, but does not send them yet.*DETAIL:.*refused.*HINT:  The pipeline keeps trying/s,
	'… with a warning that says why');
($result, $message) = attempt($node, q(CALL kafka.create_pipeline('bad_name', 'unresolved', tables => '{t}')));
is($result, 'success', 'a name that does not resolve');
like($message, qr/WARNING:.*kafka\.invalid/s, '… is named in the warning');
query($node, q(INSERT INTO t VALUES (1, 'one')));
all_sent($node, 'bad_good');
is(query($node, q(SELECT kafka.wait_for(pipeline => 'bad_down', timeout => '10ms'))), 'f',
	'records that Kafka lacks are not reported as sent');
fails($node, q(SELECT kafka.checkpoint('bad_down', '10ms')), qr/checkpoint of pipeline "bad_down" was not committed within the timeout/,
	'checkpoint() says that too');
wait_for_state($node, 'bad_down', 'retrying');
like(pipeline_field($node, 'bad_down', 'reason'), qr/progress topic.*refused/, 'the view says why');

# There is no busy loop. Two more failures include a whole pause and a whole start, which load can only make longer.
my $failures = sub { query($node, "SELECT failures FROM kafka.stat_pipelines WHERE pipeline = 'bad_down'") };
my $since = time;
my $n = $failures->();
wait_until { $failures->() > $n + 1 } 'two more failures';
cmp_ok(time - $since, '>', 4, 'starts are seconds apart');
my $lines = () = $log->() =~ /bad_down/g;
cmp_ok($lines, '<', 15 * ($failures->() + 1), 'each writes a handful of log lines');

if (is_check_all())
{
	$broker->start;
	is($broker->address, $address, 'the broker starts again on the same port');
}
else
{
	query($node, qq(ALTER SERVER down OPTIONS (SET "bootstrap.servers" '$address')));
}
is_deeply([ map { $_->{payload} } consume_until('bad_down.public.t', 1, broker => $address) ],
	['{"id":1,"note":"one"}'], '… and all arrives without resume()');
wait_for_state($node, 'bad_down', 'running');
is(pipeline_field($node, 'bad_down', "coalesce(reason, '') || coalesce(hint, '')"), '', 'the reason is gone with it');

# After the host name is corrected, the pipeline works.
query($node, qq(ALTER SERVER unresolved OPTIONS (SET "bootstrap.servers" '$address')));
query($node, q(CALL kafka.resume('bad_name')));
is_deeply([ values_of('after.id', consume_until('bad_name.public.t', 1, broker => $address)) ], [1],
	'a corrected option of the server applies after resume');
query($node, "CALL kafka.drop_pipeline('$_', force => true)") foreach 'bad_name', 'bad_down';

#
# Topics
#
fails($node, q(CALL kafka.create_pipeline('bad_topics', 'kafka', options => '{"create_topics": false}')),
	qr/pipeline "bad_topics" has stopped \(failed\): topic "pg\.\d+\.\d+\.bad_topics\.\w+\.progress" does not exist.*HINT:  Create the topic.*resume/s,
	'create_topics => false names the missing progress topic');
query($node, q(CALL kafka.drop_pipeline('bad_topics', force => true)));
create_topic('bad_topic.progress', { 'cleanup.policy' => 'compact' });
fails($node, q(CALL kafka.create_pipeline('bad_topic', 'kafka', tables => '{t}',
	options => '{"create_topics": false, "progress_topic": "bad_topic.progress", "envelope": "plain"}')),
	qr/pipeline "bad_topic" has stopped \(failed\): .*topic "bad_topic\.public\.t".*HINT:  .*resume/s, 'create_topics => false names the missing topic of a table');
is(pipeline_field($node, 'bad_topic', 'state'), 'failed', '… and the pipeline stays stopped');
query($node, q(INSERT INTO t VALUES (2, 'two')));
ok((wait_until { logged($node, qr/WARNING:  pipeline "bad_topic" has stopped \(failed\): the server keeps the changes/) }
	'the warning'), '… with a warning in the log');
fails($node, q(SELECT kafka.wait_for(pipeline => 'bad_topic')), qr/pipeline "bad_topic" has stopped \(failed\)/, 'wait_for does not wait for it');
create_topic('bad_topic.public.t');
query($node, q(CALL kafka.resume('bad_topic')));
is_deeply([ sort map { $_->{payload} } consume_until('bad_topic.public.t', 2) ], [ '{"id":1,"note":"one"}', '{"id":2,"note":"two"}' ],
	'the pipeline continues after resume, and nothing is lost');
query($node, q(CALL kafka.drop_pipeline('bad_topic', force => true)));

# a transaction timeout that is longer than the broker allows
fails($node, q(CALL kafka.create_pipeline('bad_timeout', 'kafka', options => '{"transaction_timeout": "1h"}')),
	qr/pipeline "bad_timeout" has stopped \(failed\): .*timeout/s, 'a transaction_timeout over the broker\'s limit');
query($node, q(SELECT kafka.alter_pipeline('bad_timeout', '{"transaction_timeout": null}')));
query($node, q(CALL kafka.resume('bad_timeout')));
settle($node, 'bad_timeout');
is(pipeline_field($node, 'bad_timeout', 'state'), 'running', '… heals');
query($node, q(CALL kafka.drop_pipeline('bad_timeout', force => true)));

#
# create_pipeline() waits for a transaction that has written, names it, and can be cancelled.
#
query($node, 'TRUNCATE t');
my $writer = $node->background_psql('postgres');
$writer->set_query_timer_restart;
my ($xid) = $writer->query_safe('BEGIN; INSERT INTO t VALUES (100, NULL); SELECT pg_current_xact_id()') =~ /(\d+)/;
my $waiting = background($node, q(CALL kafka.create_pipeline('bad_wait', 'kafka', tables => '{t}', options => '{"envelope": "plain"}')));
says($waiting, qr/NOTICE:  pipeline "bad_wait" waits for transaction $xid to end\s+DETAIL:  It is running in process \d+/, 'the notice');
pass('create_pipeline says which transaction it waits for');
my $pid = query($node, q(SELECT pid FROM pg_stat_activity WHERE query LIKE 'CALL kafka.create%' AND state = 'active'));
query($node, "SELECT pg_cancel_backend($pid)");
says($waiting, qr/ERROR:  canceling statement/, 'the cancelled call');
$waiting->{run}->finish;
pass('it can be cancelled');
like($waiting->{err}, qr/DETAIL:  The pipeline was not created\./, '… and says what is left');
is(leavings($node, 'bad_wait'), '0|0|0|0', '… nothing');
$writer->query_safe('COMMIT');
create_pipeline($node, 'bad_wait', tables => ['t'], options => { envelope => 'plain' });
query($node, 'INSERT INTO t VALUES (101, NULL)');
is_deeply([ map { $_->{payload} } consume_until('bad_wait.public.t', 2) ], [ map { qq({"id":$_,"note":null}) } 100, 101 ],
	'… the same call makes it when the transaction is over; its row is an existing one');
$writer->quit;
query($node, q(CALL kafka.drop_pipeline('bad_wait', force => true)));

#
# No secret appears in the log, even with all of librdkafka's debugging.
#
query($node, qq(CREATE SERVER secret FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" '$address', debug 'all',
	"security.protocol" 'sasl_plaintext', "sasl.mechanism" 'PLAIN')));
query($node, q(SET log_statement = none; SET log_min_error_statement = panic;
	CREATE USER MAPPING FOR CURRENT_USER SERVER secret OPTIONS ("sasl.username" 'shop', "sasl.password" 'Open-Sesame-42')));
($result, $message) = attempt($node, q(CALL kafka.create_pipeline('bad_secret', 'secret')));
my $views = query($node, "SELECT p::text FROM kafka.pipelines p") . query($node, "SELECT p::text FROM kafka.stat_pipelines p")
  . query($node, "SELECT p::text FROM kafka.pipeline_state p");
like($log->(), qr/librdkafka.*bad_secret/, 'debug lines are in the log');
unlike($log->(), qr/Open-Sesame/, 'no secret in the log');
unlike("$message $views", qr/Open-Sesame/, '… nor in messages and views');
query($node, q(CALL kafka.drop_pipeline('bad_secret', force => true)));

#
# No free worker process
#

# Runs a statement that ends a pipeline's worker, while the postmaster is suspended and so can't free the worker's slot.
# Returns the first answer to a question after the statement's session, whose pid replaces $caller, and the launcher
# have reacted to the exit. The exiting worker wakes both, so they have reacted when they sleep again.
sub ask_before_reaping
{
	my ($pipeline, $statement, $question) = @_;
	my ($caller, $observer) = map { Session->new($node, 'postgres') } 1, 2;
	my ($caller_pid) = $caller->run('SELECT pg_backend_pid()');
	my $launcher = query($node, q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'transactional_kafka launcher'));
	my $worker = worker_pid($node, $pipeline);

	$question =~ s/\$caller/$caller_pid/;
	freeze($node->{_pid});
	my $answer = eval {
		$caller->put('Q', "$statement\0");
		await_process_state($worker, 'Z');
		await_process_state($_, 'S') foreach $caller_pid, $launcher;
		wait_until { ($observer->run($question))[0] } "an answer to $question";
	};
	kill 'CONT', $node->{_pid};
	die $@ unless defined $answer;
	$_->finish foreach $caller, $observer;
	return $answer;
}

sub await_process_state
{
	my ($pid, $state) = @_;

	wait_until { (TransactionalKafka::process_stat("/proc/$pid/stat"))[2] eq $state } "state $state of process $pid";
	return;
}

# The repair after the TRUNCATE has a slot for a while.
wait_until {
	query($node, q(SELECT NOT EXISTS (SELECT FROM kafka.warnings WHERE pipeline = 'bad_good')
		AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'transactional_kafka repairer'))) eq 't'
}
'the end of the repair';
my $free = query($node, q(SELECT current_setting('max_worker_processes')::int - count(*) FROM pg_stat_activity
	WHERE backend_type ~ 'transactional_kafka (?!scout|sentry)|logical replication launcher'));
my @fillers = map { "bad_fill$_" } 1 .. $free;
create_pipeline($node, $_) foreach @fillers;
fails($node, q(CALL kafka.create_pipeline('bad_worker', 'kafka')),
	qr/no free background worker slot for pipeline "bad_worker".*The pipeline was not created.*HINT:  Raise max_worker_processes/s,
	'all worker slots are in use');
is(leavings($node, 'bad_worker'), '0|0|0|0', '… nothing is left');
query($node, "CALL kafka.pause('bad_fill1')");
create_pipeline($node, 'bad_worker');
is(state($node, 'bad_worker'), 'running', '… and the same call succeeds when a process is free');

# A worker has its slot until the postmaster has reaped it.
is(ask_before_reaping('bad_worker', q(SELECT kafka.alter_pipeline('bad_worker', '{}')),
		q(SELECT state FROM kafka.pipelines WHERE pipeline = 'bad_worker')),
	'starting', 'a worker that restarts does not fail for lack of a second slot');
settle($node, 'bad_worker');
foreach my $case ([qw(pause bad_worker)], [qw(drop_pipeline bad_fill2)])
{
	my ($procedure, $pipeline) = @$case;
	my $waits = q(SELECT wait_event FROM pg_stat_activity
		WHERE pid = $caller AND wait_event IN ('Extension', 'ClientRead'));

	is(ask_before_reaping($pipeline, "CALL kafka.$procedure('$pipeline')", $waits),
		'Extension', "$procedure() waits while its worker has the slot");
	create_pipeline($node, "bad_after_$procedure");
	is(state($node, "bad_after_$procedure"), 'running', '… which is free when it returns');
}

#
# A standby
#
$node->backup('backup');
my $standby = PostgreSQL::Test::Cluster->new('standby');
$standby->init_from_backup($node, 'backup', has_streaming => 1);
$standby->start;
foreach my $call (@calls)
{
	next if $call =~ /wait_for|checkpoint/;
	fails($standby, $call, qr/cannot execute \w+\(\) during recovery/, "standby: $call");
}
fails($standby, q(SELECT kafka.wait_for()), qr/cannot execute wait_for\(\) during recovery/, 'standby: wait_for');
fails($standby, q(SELECT kafka.checkpoint('bad_good')), qr/cannot execute checkpoint\(\) during recovery/, 'standby: checkpoint');
ok(query($standby, q(SELECT count(*) FROM kafka.pipelines)) > 0, 'standby: the views work');
is(query($standby, q(SELECT count(*) FROM kafka.pipelines WHERE state = 'running')), 0, 'standby: no pipeline runs');
$standby->stop;
all_sent($node, 'bad_good');
is(pipeline_field($node, 'bad_good', 'state'), 'running', 'the good pipeline still runs');
unlike($log->(), qr/PANIC|was terminated by signal/, 'no process of the server has crashed');

done_testing();
