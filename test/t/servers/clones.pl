# A copy of a whole disk has the pipeline and its slot. A running original keeps it from taking the pipeline over. While
# the original is down, only the setting transactional_kafka.mode and the option "hosts" do that.
use strict;
use warnings;

use Clones qw(copy_disk move_data_directory count_probing_starts);
use Kcat qw(kcat_write);
use Scenario qw(hold_at);
use Sys::Hostname;
use Test::More;
use TransactionalKafka;

my $production = new_node('production');
my $here = uc(hostname()) . ':' . $production->port;
my $rows = 1;

create_server($production);
table_pipeline($production, 'cloned');

# Starts a copy of the disk while the original is down, so that nothing in Kafka tells the two apart.
sub start_clone
{
	my ($name, $configuration) = @_;
	my $clone = PostgreSQL::Test::Cluster->new($name);

	$production->stop;
	$production->backup_fs_cold($name);
	$clone->init_from_backup($production, $name);
	$clone->append_conf('postgresql.conf', $configuration);
	$clone->start;
	query($clone, 'INSERT INTO cloned VALUES (1000000)');
	return $clone;
}

# The original would be fenced if the clone had written anything to Kafka.
sub original_goes_on
{
	$production->start;
	query($production, 'INSERT INTO cloned VALUES (' . ++$rows . ')');
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is_sent('cloned', [ 1 .. $rows ]);
}

sub set_mode
{
	my ($node, $mode) = @_;

	query($node, "ALTER SYSTEM SET transactional_kafka.mode = '$mode'");
	$node->reload;
	return;
}

my $progress = pipeline_field($production, 'cloned', 'progress_topic');
my $answered = 'this server is a copy of "' . quotemeta(lc $here) . '", which still has it';

subtest 'a clone of an idle original stops, and the original writes no WAL for that' => sub {
	my $next_xid = 'SELECT pg_snapshot_xmax(pg_current_snapshot())';

	settle($production, 'cloned');
	wait_until { query($production, q(SELECT bool_and(state = 'committed') FROM kafka.checkpoint)) eq 't' }
	'the last write of the original';
	my $clone = copy_disk($production, 'of_idle');
	my @before = (worker_pid($production, 'cloned'), query($production, $next_xid));
	my $records = consume($progress);

	$clone->start;
	query($clone, 'INSERT INTO cloned VALUES (1000000)');
	is_stopped($clone, 'cloned', 'fenced', $answered);
	is_deeply([ worker_pid($production, 'cloned'), query($production, $next_xid) ],
		\@before, 'the original has the same worker, which has had no transaction');
	my @keys = map { $_->{key} } consume($progress);
	like("@keys[$records .. $#keys]", qr/^probe( probe| answer)+$/, 'the progress topic has only probes and answers');
	my $told = 'told a copy of this server .\S+:' . $clone->port;
	ok((wait_until { logged($production, qr/$told/) } 'a line in the log'), "the original's log names the clone");

	$clone->restart;
	resume_stops($clone, 'cloned', 'fenced', $answered);
	query($clone, q(CALL kafka.drop_pipeline('cloned')));
	$clone->stop;
	query($production, 'INSERT INTO cloned VALUES (' . ++$rows . ')');
	is_sent('cloned', [ 1 .. $rows ]);
};

subtest 'an original answers while its worker is amid a checkpoint, and after records that it cannot read' => sub {
	my $worker = worker_pid($production, 'cloned');

	kcat_write(broker(), $progress, join('', map { "probe|$_\n" } '', '{"instance":"', '9' x 2000), qw(-K | -Z));
	hold_at($production, 'after-prepare-commit',
		sub { query($production, 'INSERT INTO cloned VALUES (' . ++$rows . ')') });
	my $clone = copy_disk($production, 'of_busy');

	$clone->start;
	is_stopped($clone, 'cloned', 'fenced', $answered);
	is(logged($clone, qr/found checkpoint \d+ prepared/), 0, "the clone leaves the original's transaction alone");
	$clone->stop;
	set_failpoint($production, '');
	is_sent('cloned', [ 1 .. $rows ]);
	is(worker_pid($production, 'cloned'), $worker, 'the original has the same worker');
};

subtest 'restarts of the worker and of the server do not wait, and a new container goes on by itself' => sub {
	terminate_worker($production, 'cloned');
	settle($production, 'cloned');
	crash($production);
	original_goes_on();
	is(count_probing_starts($production), 0, 'no start has waited');

	hold_at($production, 'after-prepare-commit',
		sub { query($production, 'INSERT INTO cloned VALUES (' . ++$rows . ')') });
	crash($production);
	clear_failpoint($production);
	move_data_directory($production);
	original_goes_on();
	is(count_probing_starts($production), 1, 'the start in another directory has asked, in spite of older answers');
	is(query($production, q(SELECT count(*) FROM kafka.checkpoints WHERE outcome = 'redriven')),
		1, '... and has then committed the prepared checkpoint');
	is(pipeline_field($production, 'cloned', 'reason'), '', '... and has no reason left');
};

subtest 'a clone with the mode off' => sub {
	my $clone = start_clone('switched_off', 'transactional_kafka.mode = off');

	is_stopped($clone, 'cloned', 'off', 'transactional_kafka.mode is off');
	fails_with($clone, $_, qr/has stopped \(off\).*HINT:.*drop_pipeline/s, $_)
	  foreach q(CALL kafka.resume('cloned')), 'SELECT kafka.wait_for()';
	fails_with($clone, q(CALL kafka.create_pipeline('cloned_too', 'kafka', '{cloned}')),
		qr/has stopped \(off\).*was not created/s, 'no pipeline is created');
	query($clone, q(CALL kafka.drop_pipeline('cloned')));
	is(query($clone, 'SELECT count(*) FROM pg_replication_slots'), 0, 'dropping the pipeline releases the WAL');
	$clone->stop;
	original_goes_on();
};

subtest 'the mode changes by a reload' => sub {
	set_mode($production, 'off');
	is_stopped($production, 'cloned', 'off', 'transactional_kafka.mode is off');
	query($production, 'INSERT INTO cloned VALUES (' . ++$rows . ')');
	set_mode($production, 'send');
	is_sent('cloned', [ 1 .. $rows ]);
};

subtest 'a point-in-time restore that lacks transactions of Kafka' => sub {
	my $restored = PostgreSQL::Test::Cluster->new('restored');

	$production->backup('earlier');
	query($production, 'INSERT INTO cloned VALUES (' . ++$rows . ')');
	all_sent($production, 'cloned');
	$restored->init_from_backup($production, 'earlier');
	$restored->append_conf('postgresql.conf', q(restore_command = 'false'));
	$restored->append_conf('recovery.signal', '');
	$restored->start;
	is_stopped($restored, 'cloned', 'diverged', 'but this server left that timeline');
	$restored->stop;
};

subtest 'a clone on a server that is not among the hosts' => sub {
	fails_with($production, q(SELECT kafka.alter_pipeline('cloned', '{"hosts": ["elsewhere", "*:1"]}')),
		qr/could not run here: this server is "\Q$here\E"/i, 'the option must name the server that sets it');
	query($production, qq(SELECT kafka.alter_pipeline('cloned', '{"hosts": ["elsewhere", "$here"]}')));
	all_sent($production, 'cloned');

	my $clone = start_clone('other_host', '');
	is_stopped($clone, 'cloned', 'off', ':' . $clone->port . '", which is not in the option "hosts"');
	fails_with($clone, q(CALL kafka.resume('cloned')), qr/has stopped \(off\)/, 'resume() does not start it');
	$clone->stop;
	original_goes_on();
};

subtest 'a standby that is not among the hosts says so, and goes on when it is added' => sub {
	my $standby = PostgreSQL::Test::Cluster->new('standby');

	$production->backup('online');
	$standby->init_from_backup($production, 'online', has_streaming => 1);
	$standby->append_conf('postgresql.conf', 'hot_standby_feedback = on');
	$standby->start;
	wait_until
	{
		query($production, 'INSERT INTO cloned VALUES (' . ++$rows . '); CHECKPOINT');
		state($standby, 'cloned') eq 'off'
	}
	'the standby to have its slot';
	like(query($standby, 'SELECT reason FROM kafka.pipelines'), qr/not in the option "hosts"/, 'before a failover');
	$production->stop;
	$standby->promote;
	is_stopped($standby, 'cloned', 'off', 'not in the option "hosts"');
	query($standby, 'INSERT INTO cloned VALUES (' . ++$rows . ')');
	query($standby, 'SELECT kafka.alter_pipeline(\'cloned\', ' . quote('{"hosts": "' . hostname() . '"}') . ')');
	is_sent('cloned', [ 1 .. $rows ]);
	is(count_probing_starts($standby), 1, 'the promoted standby has asked once');
	is(count_probing_starts($production), 1, 'the later restarts of the original have not');
};

subtest 'a clone replaces the original as the hint says' => sub {
	my $original = new_node('replaced');

	create_server($original);
	table_pipeline($original, 'moved');
	settle($original, 'moved');
	my $clone = copy_disk($original, 'replacement');

	$clone->start;
	query($clone, 'INSERT INTO moved VALUES (2)');
	is_stopped($clone, 'moved', 'fenced', 'this server is a copy of');
	$original->stop;
	my ($call) = pipeline_field($clone, 'moved', 'hint') =~ /and then (CALL \S+) here\.$/;
	is(($clone->psql('postgres', $call))[2], '', "$call gives no warning");
	is_sent('moved', [ 1, 2 ]);
};

done_testing();
