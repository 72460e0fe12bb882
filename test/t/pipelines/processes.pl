# Processes: launcher and workers, start and stop of the server, sticky states, several databases, changes of a running
# pipeline, an idle pipeline.
use strict;
use warnings;

use IO::Socket::INET;
use IPC::Run ();
use Kcat qw(kcat_read);
use Test::More;
use Time::HiRes qw(time);
use TransactionalKafka;

my $broker  = start_broker('own');
my $address = $broker->address;
my $node    = new_node('main');

# returns the payloads of a topic, as the plain envelope writes rows
sub payloads
{
	my ($topic, $n, %o) = @_;
	return [ map { $_->{payload} } consume_until($topic, $n, broker => $address, %o) ];
}

# The obstacle lasts until after this has returned, so a shutdown that waited for it would not end.
sub stop_fast
{
	my ($name) = @_;
	my $log = -s $node->logfile;

	$node->stop('fast');

	# The postmaster writes this line after it has removed its pid file, which is all that pg_ctl waits for.
	is((wait_until { logged($node, qr/LOG:  database system is shut down/, $log) } 'the last line of the postmaster'),
		1, "$name: a fast shutdown ends");
	return;
}

sub rows { return map { "{\"id\":$_}" } @_; }

#
# Pipelines of several databases start by themselves with the server.
#
query($node, 'CREATE DATABASE other');
foreach my $database ('postgres', 'other')
{
	query($node, 'CREATE TABLE t (id int PRIMARY KEY)', database => $database);
	create_server($node, broker => $address, database => $database);
}
create_pipeline($node, 'proc_shop', tables => ['t'], options => { envelope => 'plain' });
create_pipeline($node, 'proc_other', tables => ['t'], options => { envelope => 'plain' }, database => 'other');
is(query($node, q(SELECT string_agg(backend_type || ' in ' || coalesce(datname, 'no database'), ', ' ORDER BY backend_type)
	FROM pg_stat_activity WHERE backend_type LIKE 'transactional_kafka%' AND backend_type NOT LIKE '% scout')),
	'transactional_kafka launcher in no database, transactional_kafka pipeline proc_other in other, '
	  . 'transactional_kafka pipeline proc_shop in postgres',
	'processes have names');
$node->restart;
query($node, 'INSERT INTO t VALUES (1)');
query($node, 'INSERT INTO t VALUES (1)', database => 'other');
is_deeply(payloads('proc_shop.public.t', 1),  [ rows(1) ], 'a pipeline starts with the server');
is_deeply(payloads('proc_other.public.t', 1), [ rows(1) ], '… including one of another database');
is(query($node, 'SELECT pipeline FROM kafka.pipelines'), 'proc_shop', 'a database sees its own pipelines');
is(query($node, 'SELECT pipeline FROM kafka.stat_pipelines', database => 'other'), 'proc_other', '… each its own');

#
# The launcher
#
my $launcher = q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'transactional_kafka launcher');
my $pid = query($node, $launcher);
query($node, "SELECT pg_terminate_backend($pid)");
wait_until { my $new = query($node, $launcher); $new ne '' && $new ne $pid } 'another launcher';
pass('a terminated launcher comes back');
query($node, 'INSERT INTO t VALUES (2)');
is_deeply(payloads('proc_shop.public.t', 2), [ rows(1, 2) ], '… pipelines continue meanwhile');
my $worker = terminate_worker($node, 'proc_shop');
query($node, 'INSERT INTO t VALUES (3)');
is_deeply(payloads('proc_shop.public.t', 3), [ rows(1 .. 3) ], '… and it starts a worker that was terminated');
isnt(worker_pid($node, 'proc_shop'), $worker, '… as another process');
is(query($node, q(SELECT count(*) FROM pg_stat_activity WHERE backend_type LIKE 'transactional_kafka pipeline%')), 2,
	'no pipeline runs twice');

#
# Changes of a running pipeline apply to all later commits, and nothing is lost or sent twice.
#
# The automatic repair would send the rows again in each new envelope.
create_pipeline($node, 'proc_change', tables => ['t'], options => { envelope => 'plain', auto_repair => 'off' });
my $id = 1000;
foreach my $envelope ('debezium', 'plain', 'debezium')
{
	query($node, "INSERT INTO t SELECT generate_series($id, $id + 99)");
	all_sent($node, 'proc_change');
	query($node, "SELECT kafka.alter_pipeline('proc_change', '{\"envelope\": \"$envelope\"}')");
	settle($node, 'proc_change');
	$id += 100;
}
query($node, "INSERT INTO t SELECT generate_series($id, $id + 99)");
is_deeply([ map { s/.*?"id":(\d+).*/$1/r } @{ payloads('proc_change.public.t', 403) } ], [ 1 .. 3, 1000 .. $id + 99 ],
	'options of a running pipeline change without loss');
my @shapes;
foreach my $i (1 .. by_tier(3, 8))
{
	my $envelope = $i % 2 ? 'debezium' : 'plain';
	query($node, "SELECT kafka.alter_pipeline('proc_change', '{\"envelope\": \"$envelope\"}')");
	query($node, "INSERT INTO t VALUES (2000 + $i)");
	all_sent($node, 'proc_change');
	push @shapes, $envelope;
}
is_deeply([ map { /"op":"c"/ ? 'debezium' : 'plain' } map { $_->{payload} }
	grep { $_->{payload} =~ /"id":200[1-8]\b/ } consume('proc_change.public.t', broker => $address) ],
	\@shapes, '… and apply to the very next transaction');

# The same with a pause around the change
query($node, "CALL kafka.pause('proc_change')");
query($node, q(SELECT kafka.alter_pipeline('proc_change', '{"envelope": "plain"}')));
is(worker_pid($node, 'proc_change'), undef, 'a paused pipeline has no process');
query($node, 'INSERT INTO t VALUES (5000)');
query($node, "CALL kafka.resume('proc_change')");
all_sent($node, 'proc_change');
is((consume('proc_change.public.t', broker => $address))[-1]->{payload}, '{"id":5000}', 'a change while it is paused');
query($node, "CALL kafka.drop_pipeline('proc_change', force => true)");

#
# An idle pipeline lets the server remove WAL that others write. It writes nothing itself, except its position from time
# to time.
#
query($node, 'CREATE TABLE foreign_wal (id int, filler text)');
my $positions = sub {
	return query($node, q(SELECT restart_lsn - '0/0', confirmed_flush_lsn - '0/0'
		FROM pg_replication_slots JOIN kafka.pipelines USING (slot_name) WHERE pipeline = 'proc_shop'));
};
all_sent($node, 'proc_shop');
wait_until { query($node, q(SELECT count(*) FROM kafka.checkpoint WHERE state = 'prepared')) eq '0' } 'the last checkpoint is marked';
my $checkpoints = query($node, q(SELECT count(*), max(checkpoint_id) FROM kafka.checkpoints WHERE pipeline = 'proc_shop'));
my $tuples = q(SELECT md5(string_agg(row, ' ' ORDER BY row)) FROM
	(SELECT concat(xmin, ctid) AS row FROM kafka.checkpoint) AS versions);
my $positions_written = q(SELECT s.xmin, stop_lsn FROM kafka.pipeline_state s JOIN kafka.pipeline USING (pipeline_id) WHERE name = 'proc_shop');
query($node, 'CHECKPOINT');
my $written = query($node, $tuples);
my ($restart, $confirmed) = split /\|/, $positions->();
my $goal = $restart + by_tier(1, 3) * 16 * 1024 * 1024;
wait_until {
	query($node, q(INSERT INTO foreign_wal SELECT i, repeat('x', 500) FROM generate_series(1, 5000) i; CHECKPOINT));
	my ($r, $c) = split /\|/, $positions->();
	$r > $goal && $c >= $r;
}
'restart_lsn and confirmed_flush_lsn of the idle pipeline follow';
pass('the slot of an idle pipeline follows the WAL of others');
is(query($node, q(SELECT kafka.wait_for(pipeline => 'proc_shop', timeout => '300s'))), 't', '… and so does the covered position');
is(query($node, q(SELECT count(*), max(checkpoint_id) FROM kafka.checkpoints WHERE pipeline = 'proc_shop')), $checkpoints,
	'… without a checkpoint');
is(query($node, $tuples), $written, '… and without a write to the checkpoints');

# The WAL of before may still be worth one write.
my %versions = (query($node, $positions_written) => 1);
foreach (1 .. 5)
{
	query($node, q(INSERT INTO foreign_wal SELECT i FROM generate_series(1, 10) i));
	is(query($node, q(SELECT kafka.wait_for(pipeline => 'proc_shop', timeout => '300s'))), 't', 'a little of foreign WAL is covered');
	$versions{ query($node, $positions_written) } = 1;
}
cmp_ok(scalar keys %versions, '<=', 2, '… without a write of its own');

#
# Two pipelines: if the cluster of one is unreachable, the other one goes on sending.
#
my $closed = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 1) or die "no port: $!";
my $nowhere = '127.0.0.1:' . $closed->sockport;
close $closed;
create_server($node, name => 'nowhere', broker => $nowhere);
create_pipeline($node, 'proc_cut_off', tables => ['t'], server => 'nowhere', settle => 0);
foreach my $i (10000 .. by_tier(10002, 10040))
{
	is(query($node, "INSERT INTO t VALUES ($i); SELECT kafka.wait_for(pipeline => 'proc_shop', timeout => '300s')"), 't',
		'beside a pipeline that is cut off, a commit reaches Kafka');
}
is(state($node, 'proc_cut_off') =~ /^(retrying|starting)$/ ? 1 : 0, 1, '… which is still cut off');
cmp_ok(query($node, q(SELECT lag_bytes FROM kafka.stat_pipelines WHERE pipeline = 'proc_cut_off')), '>', 0, '… with a lag that is shown');

#
# Sticky states survive a restart of the server and end by resume().
#
query($node, 'CREATE TABLE sticky (id int PRIMARY KEY)');
eval { create_pipeline($node, 'proc_sticky', tables => ['sticky'], options => { envelope => 'plain', create_topics => \0 }) };
like($@, qr/has stopped \(failed\)/, 'a pipeline in a sticky state');
my $sticky = query($node, q(SELECT state, reason, hint FROM kafka.pipelines WHERE pipeline = 'proc_sticky'));
like($sticky, qr/^failed\|topic .* does not exist.*\|.*resume/, 'state, reason and hint');
query($node, 'INSERT INTO sticky VALUES (1)');
stop_fast('a cut off and a failed pipeline');
$node->start;
all_sent($node, 'proc_shop');
is(query($node, q(SELECT state, reason, hint FROM kafka.pipelines WHERE pipeline = 'proc_sticky')), $sticky, 'they outlive a restart of the server');
is(worker_pid($node, 'proc_sticky'), undef, '… without a process');
query($node, q(SELECT kafka.alter_pipeline('proc_sticky', '{"create_topics": null}')));
query($node, q(CALL kafka.resume('proc_sticky')));
is_deeply(payloads('proc_sticky.public.sticky', 1), [ rows(1) ], 'resume ends it, nothing is lost');
is(query($node, q(SELECT state, reason, hint FROM kafka.pipelines WHERE pipeline = 'proc_sticky')), 'running||', '… and the reason is gone');
query($node, "CALL kafka.drop_pipeline('$_', force => true)") foreach 'proc_sticky', 'proc_cut_off';

#
# A fast shutdown works, whatever Kafka does.
#
# The broker hangs, with an open transaction and records in flight.
query($node, 'INSERT INTO t VALUES (20000)');
all_sent($node, 'proc_shop');
my $last = by_tier(20500, 25000);
$broker->suspend;
query($node, "INSERT INTO t SELECT generate_series(20001, $last)");
wait_until { query($node, q(SELECT read_lsn >= pg_current_wal_flush_lsn() OR lag_bytes > 0 FROM kafka.stat_pipelines WHERE pipeline = 'proc_shop')) eq 't' }
'the worker has the data';
my $cover = query($node, q(SELECT kafka.wait_for(pipeline => 'proc_shop', timeout => '300ms')));
is($cover, 'f', 'data is in flight to a broker that hangs');
stop_fast('the broker hangs');
# The broker hangs while the pipeline starts.
$node->start;
wait_until { worker_pid($node, 'proc_shop') } 'a worker';
stop_fast('the broker hangs at the start');
$broker->resume;
$node->start;
my @shop = map { value($_)->{id} } consume_until('proc_shop.public.t', sub { grep { defined $_->{payload} && $_->{payload} eq qq({"id":$last}) } @_ }, broker => $address);
is_deeply([ grep { $_ >= 20000 } @shop ], [ 20000 .. $last ], 'all that was in flight arrives exactly once');
# A long transaction is being sent.
query($node, 'CREATE TABLE long (id int PRIMARY KEY, filler text)');
create_pipeline($node, 'proc_long', tables => ['long'], options => { topic_partitions => 1 });
my $before = -s $node->logfile;
my $length = by_tier(3000, 30000);
set_failpoint($node, 'after-append:wait@100');
query($node, qq(INSERT INTO long SELECT i, repeat('x', 500) FROM generate_series(1, $length) i));
wait_until { logged($node, qr/fail-point "after-append" waits/, $before) } 'the first records';
set_failpoint($node, '');
$node->stop('fast');
$node->start;
is(query($node, q(SELECT kafka.wait_for(pipeline => 'proc_long', timeout => '300s'))), 't', 'it is sent');
my $keys = kcat_read($address, 'proc_long.public.long', format => '%k\n');
is($keys, join('', map { "{\"id\":$_}\n" } 1 .. $length), '… once');
query($node, q(CALL kafka.drop_pipeline('proc_long', force => true)));
# The broker is down, with records in flight. The short tier has only the pipeline that is cut off, further up.
$broker->kill9 if is_check_all();
query($node, 'INSERT INTO t SELECT generate_series(30000, 30999)');
if (is_check_all())
{
	is(query($node, q(SELECT kafka.wait_for(pipeline => 'proc_shop', timeout => '300ms'))), 'f', 'data for a broker that is gone');
	stop_fast('the broker is gone');
	$node->start;
}
# create_pipeline() waits for a transaction to end, in the long tier while the broker is down.
my $writer = $node->background_psql('postgres', on_error_die => 0);
$writer->query('BEGIN; INSERT INTO t VALUES (40000)');
my ($in, $out) = ("CALL kafka.create_pipeline('proc_wait', 'kafka', tables => '{t}');\n\\q\n", '');
my $waiting = IPC::Run::start([ 'psql', '-XAtq', '-d', $node->connstr('postgres') ], '<', \$in, '>&', \$out);
wait_until { $waiting->pump_nb; $out =~ /waits for transaction/ } 'create_pipeline waits for the transaction';
stop_fast('create_pipeline waits');
eval { $waiting->finish };
like($out, qr/terminating connection due to administrator command/, 'its session ends with the server');
eval { $writer->quit };
$broker->start if is_check_all();
$node->start;
is(query($node, q(SELECT enabled FROM kafka.pipelines WHERE pipeline = 'proc_wait')), 't', '… its definition stays');
settle($node, 'proc_wait');
my @existing = split /\n/, query($node, 'SELECT id FROM t ORDER BY ctid');
query($node, 'INSERT INTO t VALUES (50000)');
is_deeply([ values_of('after.id', consume_until('proc_wait.public.t', @existing + 1, broker => $address)) ],
	[ @existing, 50000 ],
	'… and starts with the server');
@shop = map { value($_)->{id} } consume_until('proc_shop.public.t', sub { grep { defined $_->{payload} && $_->{payload} eq '{"id":50000}' } @_ }, broker => $address);
is_deeply([ grep { $_ >= 30000 } @shop ], [ 30000 .. 30999, 50000 ], 'after all that each row is in Kafka once');

# A client may still commit, so the pipeline waits for it, for two seconds at most. Who reads decoded changes is no such client.
query($node, q(SELECT pg_create_logical_replication_slot('decoder', 'test_decoding')));
my $decoder = IPC::Run::start([ 'pg_recvlogical', '-d', $node->connstr('postgres'), '-S', 'decoder', '--start', '-n', '-f', '/dev/null' ]);
wait_until { query($node, q(SELECT active FROM pg_replication_slots WHERE slot_name = 'decoder')) eq 't' } 'a reader of decoded changes';
my $client = $node->background_psql('postgres', on_error_die => 0);
my $backend = $client->query('SELECT pg_backend_pid()');
my $sender = worker_pid($node, 'proc_shop');
freeze($backend);
my $begun = time;
my $stop = IPC::Run::start([ 'pg_ctl', '-D', $node->data_dir, '-m', 'fast', 'stop' ], '>', \my $ignored);
wait_until { !TransactionalKafka::running($sender) } 'the end of the pipeline\'s process';
cmp_ok(time - $begun, '>', 1.5, 'a pipeline waits for a client that doesn\'t end');
kill 'CONT', $backend;
$_->finish foreach $stop, $decoder;
eval { $client->quit };
$node->_update_pid(0);
$node->start;
query($node, q(SELECT pg_drop_replication_slot('decoder')));

#
# DROP DATABASE works after the pipelines are dropped.
#
wait_until { query($node, q(SELECT active FROM pg_replication_slots WHERE database = 'other')) eq 't' } 'a pipeline that has its slot';
isnt($node->psql('postgres', 'DROP DATABASE other'), 0, 'DROP DATABASE is refused while a pipeline has its slot there');
query($node, q(CALL kafka.drop_pipeline('proc_other', force => true)), database => 'other');
query($node, 'DROP DATABASE other');
is(query($node, q(SELECT count(*) FROM pg_replication_slots WHERE database = 'other')), 0, 'DROP DATABASE after drop_pipeline');
query($node, "CALL kafka.drop_pipeline('$_', force => true)") foreach 'proc_shop', 'proc_wait';
is(query($node, q(SELECT count(*) FROM pg_replication_slots)), 0, 'no slot is left');
$node->stop;
my $log = PostgreSQL::Test::Utils::slurp_file($node->logfile);
unlike($log, qr/PANIC|was terminated by signal/, 'no process of the server has crashed');

done_testing();
