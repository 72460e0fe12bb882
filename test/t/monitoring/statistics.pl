# kafka.stat_pipelines, kafka.stat_checkpoints and kafka.stat_progress_checkpoints show what has really happened, show
# the same after the process was restarted, and start from zero where they should.
use strict;
use warnings;

use List::Util qw(sum0);
use Test::More;
use KafkaRequest;
use Proxy;
use TransactionalKafka;

# The proxy is suspended and not the broker, which would be fenced if that took long.
my $proxy  = Proxy->new;
my $broker = $proxy->broker('own');
my $node   = new_node('main', "track_commit_timestamp = on\n");
create_server($node, broker => $proxy->address);

sub pipelines   { return query($node, "SELECT $_[0] FROM kafka.stat_pipelines WHERE pipeline = 'stats'"); }
sub checkpoints { return query($node, "SELECT $_[0] FROM kafka.stat_checkpoints WHERE pipeline = 'stats'"); }
sub progress    { return query($node, "SELECT $_[0] FROM kafka.stat_progress_checkpoints WHERE pipeline = 'stats' ORDER BY checkpoint_id"); }
sub reset_all   { query($node, q{SELECT kafka.stat_reset('stats')}); return; }

# Each row names the transaction that wrote it, and all rows have the same length in Kafka.
my $next = 1000;

sub commit_rows
{
	my ($rows) = @_;
	my $first = $next;

	$next += $rows;
	return query($node, "INSERT INTO stats SELECT generate_series($first, $next - 1)");
}

# Inserts this many rows and sends them in a checkpoint of their own.
sub send_rows
{
	commit_rows(@_);
	query($node, q{SELECT kafka.checkpoint('stats')});
	return;
}

# triggered = completed + failed + in progress, if nothing failed before the trigger
sub adds_up
{
	my ($what) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	return is(checkpoints('triggered - completed - failed - in_progress'), 0, "$what: every triggered checkpoint is accounted for");
}

query($node, 'CREATE TABLE stats (id int PRIMARY KEY)');
create_pipeline($node, 'stats', tables => ['stats'], options => { envelope => 'plain', transaction_timeout => '5min' });

subtest 'a pipeline that has sent nothing yet' => sub {
	is(checkpoints('triggered, in_progress, completed, failed, consecutive_failures, redriven, already_committed, replayed, alarms, pool_waits'),
		'0|0|0|0|0|0|0|0|0|0', 'all counters are 0');
	is(checkpoints('duration_ms_min, duration_ms_avg, duration_ms_p50, records_p99, bytes_max, last_completed_id, last_failed_id, last_failed_reason'),
		'|||||||', 'values without any event are null');
	is(checkpoints('restored, last_restored_id, last_restored_outcome'), '1|0|', 'its first start went on from nothing');
	is(pipelines('checkpoints, transactions, records, bytes, transactions_per_second, queued_records, last_error'), '0|0|0|0|0|0|',
		'… nor has it failed');
	is(progress('1'), '', 'nothing is under way');
	wait_until { pipelines('waits_for') eq 'KafkaIdle' } 'an idle worker to say so';
	wait_until { pipelines('lag_bytes, lag_time') eq '0|00:00:00' } 'an idle pipeline without lag';
};

subtest 'sizes and times of checkpoints' => sub {
	reset_all();
	send_rows($_) foreach reverse 1 .. 20;

	is(checkpoints('triggered, in_progress, completed, failed'), '20|0|20|0', 'as many as there were');
	is(checkpoints('records_min, records_avg, records_p50, records_p95, records_p99, records_max'), '1|10.5|10|19|20|20',
		'records of a checkpoint: 1 to 20');

	my @records = grep { $_->{key} =~ /^\{"id":\d{4}\}$/ } consume_until('stats.public.stats', 210, broker => $broker->address);
	my $each    = length($records[0]{key}) + length($records[0]{payload});
	is(scalar(@records), 210, 'in Kafka');
	is_deeply([ grep { length($_->{key}) + length($_->{payload}) != $each } @records ], [], '… each of the same size');
	is(checkpoints('bytes_min, bytes_avg, bytes_max'), join('|', $each, 10.5 * $each, 20 * $each), 'bytes are those of keys and values, exactly');
	foreach my $case ([ 50, 10 ], [ 95, 19 ], [ 99, 20 ])
	{
		my ($percent, $rows) = @$case;
		my $found = checkpoints("bytes_p$percent");

		cmp_ok(abs($found - $rows * $each), '<=', 0.032 * $rows * $each, "p$percent of the bytes, $found, is within the stated 3.2 % of " . $rows * $each);
	}
	is(pipelines('checkpoints, transactions, records, bytes'), join('|', 20, 20, 210, 210 * $each), 'stat_pipelines has their sums');

	foreach my $what (qw(duration flush postgres_commit kafka_commit))
	{
		is(checkpoints("${what}_ms_min > 0 AND ${what}_ms_min <= ${what}_ms_p50 AND ${what}_ms_p50 <= ${what}_ms_p95 AND "
				  . "${what}_ms_p95 <= ${what}_ms_p99 AND ${what}_ms_p99 <= ${what}_ms_max AND ${what}_ms_avg BETWEEN ${what}_ms_min AND ${what}_ms_max"),
			't', "$what: in the right order");
	}
	is(checkpoints('round((flush_ms_avg + postgres_commit_ms_avg + kafka_commit_ms_avg - duration_ms_avg)::numeric, 3)'), '0.000',
		'the parts are the whole');
	is(query($node, <<'SQL'), 't', 'the times are those of kafka.checkpoints, in milliseconds');
SELECT abs(s.last_completed_flush_ms + s.last_completed_postgres_commit_ms + s.last_completed_kafka_commit_ms
		- s.last_completed_duration_ms) < 0.001
	AND s.last_completed_flush_ms <= 1000 * extract(epoch FROM c.prepared_at - c.triggered_at) + 1
	AND s.last_completed_duration_ms <= 1000 * extract(epoch FROM s.last_completed_at - c.triggered_at) + 1
FROM kafka.stat_checkpoints s JOIN kafka.checkpoints c ON c.checkpoint_id = s.last_completed_id
SQL
	is(checkpoints('last_completed_transactions, last_completed_records, last_completed_bytes'), "1|1|$each", 'the last one');
	is(query($node, 'SELECT max(checkpoint_id) = max(last_completed_id) FROM kafka.checkpoints, kafka.stat_checkpoints'), 't', '… by its id');
	is(query($node, 'SELECT s.last_commit_at = c.last_completed_at FROM kafka.stat_pipelines s JOIN kafka.stat_checkpoints c USING (pipeline)'),
		't', '… and its time');
};

subtest 'rates are over the time since the reset, up to a minute' => sub {
	reset_all();
	send_rows(300);
	is(query($node, <<'SQL'), 't', '300 records in the time that has passed');
SELECT 300 BETWEEN records_per_second * shortest * 0.99 AND records_per_second * longest * 1.01
	AND 1 BETWEEN transactions_per_second * shortest * 0.99 AND transactions_per_second * longest * 1.01
	AND bytes BETWEEN bytes_per_second * shortest * 0.99 AND bytes_per_second * longest * 1.01
FROM kafka.stat_pipelines,
	greatest(least(extract(epoch FROM statement_timestamp() - stats_reset), 60), 1) AS shortest,
	greatest(least(extract(epoch FROM clock_timestamp() - stats_reset), 60), 1) AS longest
SQL
};

subtest 'while Kafka does not answer: progress, lag, queue, reason for waiting' => sub {
	reset_all();
	$proxy->suspend;
	my $start = query($node, 'SELECT clock_timestamp()');
	commit_rows(700);
	my $oldest = query($node, "SELECT pg_xact_commit_timestamp(xmin) FROM stats WHERE id = $next - 1");

	wait_until { pipelines('waits_for') eq 'KafkaAcknowledgements' } 'a worker that waits for acknowledgements';
	commit_rows(2000);
	my $newest = query($node, "SELECT pg_xact_commit_timestamp(xmin) FROM stats WHERE id = $next - 1");
	wait_until { progress('state, transactions, records') eq "triggered|1|700\nopen|1|2000" } 'the next one to be filled meanwhile';
	is(checkpoints('triggered, in_progress, completed, failed'), '1|1|0|0', 'one checkpoint is in progress');
	is(progress('first_commit_at'), "$oldest\n$newest", 'from which transaction on, by the time of its commit');
	is(progress("since >= opened_at AND opened_at >= first_commit_at AND opened_at >= '$start' AND since <= clock_timestamp()"), "t\nt", 'since when');
	is(progress('bytes > records'), "t\nt", 'its bytes');
	is(pipelines('oldest_unsent_commit_at'), $oldest, 'the oldest transaction that is not in Kafka');
	is(pipelines("lag_time BETWEEN statement_timestamp() - '$oldest' AND clock_timestamp() - '$oldest'"), 't',
		'… its age is the lag');
	is(pipelines("sent_until < '$oldest'"), 't', 'only earlier commits are known to be sent');
	cmp_ok(pipelines('lag_bytes'), '>', 700 * 50, 'the lag in bytes');
	is(pipelines('retained_wal_bytes >= lag_bytes'), 't', '… and the WAL of it is kept');
	is(pipelines('wal_status'), 'reserved', '… in the bounds that are set');
	is(pipelines('queued_records'), 701, 'with the client are its records and its progress record');

	# The end of the process doesn't count as a failed checkpoint, because somebody wanted it.
	terminate_worker($node, 'stats');
	is(checkpoints('triggered, in_progress, completed, failed, consecutive_failures'), '1|0|0|1|0',
		'a checkpoint of a worker that was terminated has failed, but not for a row of failures');
	is(checkpoints('last_failed_state, last_failed_reason'), 'triggered|its process was ended', '… because of that');
	is(progress('1'), '', '… and is not under way any more');
	is(pipelines('queued_records'), 0, '… nor queued');
	is(pipelines('oldest_unsent_commit_at'), $oldest, 'its records are still not in Kafka');

	$proxy->resume;
	start_anew($node, 'stats');
	is(query($node, q{SELECT kafka.wait_for(timeout => '5min')}), 't', 'Kafka gets it');
	wait_until { pipelines('lag_bytes, lag_time, oldest_unsent_commit_at') eq '0|00:00:00|' } 'no lag';
	is(pipelines("sent_until >= '$newest'"), 't', 'all that had committed is sent');
	wait_until { pipelines('waits_for') eq 'KafkaIdle' } 'an idle worker';
	is(pipelines('queued_records'), 0, 'an empty queue');
	is(progress('1'), '', 'nothing under way');
	is(pipelines('transactions, records'), '2|2700', 'each counted once, though sent twice');
	adds_up('after an end in the middle');
};

subtest 'a full checkpoint with no transactional id for the next one' => sub {
	query($node, q(SELECT kafka.alter_pipeline('stats', '{"checkpoint_max_records": 10}')));
	settle($node, 'stats');
	reset_all();
	$proxy->suspend;
	commit_rows(10);
	wait_until { pipelines('waits_for') eq 'KafkaAcknowledgements' } 'the first';
	is(checkpoints('pool_waits'), 0, 'with one on its way the next can be filled');
	commit_rows(10);
	wait_until { pipelines('waits_for') eq 'KafkaTransactionalId' } 'the second to be full';
	is(checkpoints('triggered, in_progress, failed, pool_waits'), '1|1|0|1', 'it waits, which is counted and no error');
	is(progress('state, records'), "triggered|10\nopen|10", 'it is still open');
	$proxy->resume;
	is(query($node, q{SELECT kafka.wait_for(timeout => '5min')}), 't', 'Kafka gets both');
	is(checkpoints('completed, failed, pool_waits'), '2|0|1', '… in two checkpoints');
	query($node, q(SELECT kafka.alter_pipeline('stats', '{"checkpoint_max_records": null}')));
	settle($node, 'stats');
	return;
};

subtest 'a checkpoint that an error ends' => sub {
	reset_all();
	set_failpoint($node, 'after-flush:error');
	commit_rows(3);
	my $oldest = query($node, "SELECT pg_xact_commit_timestamp(xmin) FROM stats WHERE id = $next - 1");

	wait_until { checkpoints('failed') >= 2 } 'two failures';
	is(checkpoints('consecutive_failures = failed AND completed = 0'), 't', 'they are in a row');
	is(checkpoints('last_failed_state, last_failed_reason'), 'acknowledged|fail-point "after-flush"', 'how far it was, and why it failed');
	is(query($node, 'SELECT s.last_failed_id = p.checkpoint_id + 1 FROM kafka.stat_checkpoints s, kafka.stat_pipelines p'), 't', 'its id is that of the next');
	is(pipelines('last_error'), 'fail-point "after-flush"', 'the last error of the pipeline');
	is(pipelines('last_failure_at >= stats_reset'), 't', '… and its time');
	is(pipelines('oldest_unsent_commit_at'), $oldest, 'unsent records count as such between two attempts too');
	set_failpoint($node, '');
	start_anew($node, 'stats');
	is(query($node, q{SELECT kafka.wait_for(timeout => '5min')}), 't', 'it heals');
	is(checkpoints('completed, consecutive_failures, failed >= 2'), '1|0|t', 'which ends the row, and the count stays');
	is(pipelines('last_error'), 'fail-point "after-flush"', 'the last error is still shown');
	adds_up('after failures');

	# a failure before the trigger
	reset_all();
	set_failpoint($node, 'after-append:error');
	commit_rows(2000);
	wait_until { checkpoints('failed') > 0 } 'a failure before the trigger';
	is(checkpoints('completed, last_failed_state'), '0|open', 'fails as well');
	set_failpoint($node, '');
	start_anew($node, 'stats');
	is(query($node, q{SELECT kafka.wait_for(timeout => '5min')}), 't', 'it heals, too');
};

subtest 'an error that is no checkpoint\'s' => sub {
	reset_all();
	my $restored = checkpoints('restored');
	set_failpoint($node, 'recovery-start:error');
	start_anew($node, 'stats');
	wait_until { pipelines('last_error') eq 'fail-point "recovery-start"' } 'a start that fails';
	is(checkpoints('failed, consecutive_failures, restored'), "0|0|$restored", 'a start that fails is no checkpoint that fails');
	set_failpoint($node, '');
	start_anew($node, 'stats');
	settle($node, 'stats');
};

subtest 'the outcome of a prepared checkpoint at the next start' => sub {
	reset_all();
	set_failpoint($node, 'after-kafka-commit:exit');
	commit_rows(2);
	wait_until { checkpoints('restored') == 1 } 'the start after that';
	is(checkpoints('redriven, already_committed, replayed, last_restored_outcome'), '0|1|0|already_committed',
		'Kafka had committed it when the process ended');
	is(checkpoints('triggered, completed, failed'), '1|1|0', '… so it is completed');
	is(query($node, 'SELECT last_restored_id = checkpoint_id AND last_restored_lsn = end_lsn FROM kafka.stat_checkpoints JOIN kafka.checkpoints USING (pipeline) ORDER BY checkpoint_id DESC LIMIT 1'),
		't', '… and where the start went on');
	is(pipelines('transactions, records'), '1|2', '… and counted once');

	# The checkpoint is prepared and not committed. The next start commits it or sends it again.
	set_failpoint($node, 'after-prepare-commit:wait');
	reset_all();
	commit_rows(5);
	wait_until { progress('state, records') eq 'prepared|5' } 'a prepared checkpoint';
	is(checkpoints('triggered, in_progress, completed, failed'), '1|1|0|0', 'it is in progress');
	terminate_worker($node, 'stats');
	set_failpoint($node, '');
	is(query($node, q{SELECT kafka.wait_for(timeout => '5min')}), 't', 'Kafka gets it');
	is(checkpoints('redriven, already_committed, replayed, last_restored_outcome, restored'), '1|0|0|redriven|1',
		'the start has committed it');
	is(checkpoints('completed, failed, alarms, consecutive_failures'), '1|0|0|0', '… so it is completed');
	is(checkpoints('last_completed_records, last_completed_duration_ms, records_max'), '5||', '… but its duration is unknown');
	is(pipelines('transactions, records'), '1|5', 'its records are counted once');
	adds_up('after a start with a prepared checkpoint');

	# Kafka has aborted the transaction.
	set_failpoint($node, 'after-prepare-commit:wait');
	reset_all();
	commit_rows(7);
	wait_until { progress('state, records') eq 'prepared|7' } 'a prepared checkpoint';
	my $id = query($node, q{SELECT transactional_id FROM kafka.checkpoints WHERE state = 'prepared'});
	my $open = describe_transaction($broker->address, $id);
	is(end_transaction($broker->address, $id, $open->{producer_id}, $open->{epoch}, 0), 0, 'its transaction is aborted');
	wait_until { describe_transaction($broker->address, $id)->{state} eq 'CompleteAbort' } 'the end of the abort';
	terminate_worker($node, 'stats');
	set_failpoint($node, '');
	is(query($node, q{SELECT kafka.wait_for(timeout => '5min')}), 't', 'Kafka gets it');
	is(checkpoints('redriven, already_committed, replayed, alarms'), '0|0|1|1', 'it is sent again, which is an alarm');
	is(checkpoints('triggered, completed, failed, consecutive_failures'), '2|1|1|0', '… so the first attempt has failed');
	is(checkpoints('last_failed_state, last_failed_reason'), 'prepared|Kafka did not commit it; its range is sent again', '… for that reason');
	is(pipelines('transactions, records'), '1|7', 'its records are counted once');
	adds_up('after an alarm');
};

subtest 'a restart of the process keeps everything' => sub {
	my $columns = 'triggered, completed, failed, redriven, already_committed, replayed, duration_ms_p50, duration_ms_max, records_max, bytes_avg, last_completed_id, stats_reset';
	my $before   = checkpoints($columns);
	my $counters = pipelines('checkpoints, transactions, records, bytes, last_commit_at');
	my $restored = checkpoints('restored');

	terminate_worker($node, 'stats');
	wait_until { checkpoints('restored') == $restored + 1 } 'the next start';
	is(checkpoints($columns), $before, 'of checkpoints');
	is(pipelines('checkpoints, transactions, records, bytes, last_commit_at'), $counters, 'of the pipeline');
	is(checkpoints('last_restored_id = last_completed_id, last_restored_outcome'), 't|', 'the start found nothing to decide');
	query($node, q{CALL kafka.pause('stats')});
	is(checkpoints($columns), $before, 'so does a pause');
	is(pipelines('state, pid, waits_for'), 'stopped||', '… in which nothing is waited for');
	query($node, q{CALL kafka.resume('stats')});
	is(checkpoints($columns), $before, 'and a resume');
};

subtest 'a reset, and who may do what' => sub {
	my $facts = pipelines('last_commit_at, last_error, checkpoint_id, sent_until IS NOT NULL');
	my $reset = pipelines('stats_reset');

	query($node, 'CREATE ROLE stranger; CREATE ROLE monitor IN ROLE pg_monitor; CREATE ROLE owner REPLICATION; '
		  . 'GRANT USAGE ON FOREIGN SERVER kafka TO owner');
	query($node, q{SET ROLE owner; CALL kafka.create_pipeline('theirs', 'kafka')});
	my $as = sub { return query($node, "SET ROLE $_[0]; $_[1]") };
	my $refusal = sub { my ($status, $out, $errors) = $node->psql('postgres', "SET ROLE $_[0]; $_[1]"); return $errors };

	foreach my $view (qw(stat_pipelines stat_checkpoints))
	{
		is($as->('stranger', "SELECT pipeline FROM kafka.$view"), '', "$view: nothing for a stranger");
		is($as->('owner', "SELECT pipeline FROM kafka.$view"), 'theirs', '… its own for an owner');
		is($as->('monitor', "SELECT pipeline FROM kafka.$view ORDER BY 1"), "stats\ntheirs", '… all for who monitors');
	}
	is($as->('stranger', 'SELECT (SELECT count(*) FROM kafka.live()) + (SELECT count(*) FROM kafka.live_checkpoints()) + '
			  . '(SELECT count(*) FROM kafka.live_progress()) + (SELECT count(*) FROM kafka.stat_progress_checkpoints)'), 0,
		'nor by the functions behind the views');
	like($refusal->($_, q{SELECT kafka.stat_reset('stats')}), qr/must be owner of pipeline "stats"/, "no reset for $_")
	  foreach qw(stranger monitor owner);
	like($refusal->('postgres', q{SELECT kafka.stat_reset('nobody')}), qr/pipeline "nobody" does not exist/, 'nor for a pipeline that does not exist');

	$as->('owner', 'SELECT kafka.stat_reset()');
	is(pipelines('stats_reset'), $reset, 'a reset without a name applies to the pipelines that the caller owns');
	is($as->('owner', "SELECT stats_reset > '$reset' FROM kafka.stat_pipelines"), 't', '… which it is');
	query($node, 'SELECT kafka.stat_reset()');
	is(checkpoints("triggered, completed, failed, restored, redriven, already_committed, replayed, duration_ms_max, last_failed_id, last_completed_id, last_restored_id, stats_reset > '$reset'"),
		'0|0|0|0|0|0|0|||||t', 'counting starts again');
	is(pipelines('checkpoints, transactions, records, bytes, records_per_second'), '0|0|0|0|0', '… in both views');
	is(pipelines('last_commit_at, last_error, checkpoint_id, sent_until IS NOT NULL'), $facts, 'facts stay');
	query($node, q{CALL kafka.drop_pipeline('theirs', force => true)});
	query($node, 'DROP OWNED BY owner; DROP ROLE stranger, monitor, owner');
};

subtest 'a standby can be asked' => sub {
	my $standby = PostgreSQL::Test::Cluster->new('standby');

	$node->backup('backup');
	$standby->init_from_backup($node, 'backup', has_streaming => 1);
	$standby->start;
	$node->wait_for_catchup($standby, 'replay', $node->lsn('flush'));
	wait_for_state($standby, 'stats', 'standby');
	is(query($standby, q(SELECT pipeline, checkpoints, confirmed_lsn > '0/0' FROM kafka.stat_pipelines)), 'stats|0|t',
		'its pipelines have a slot and send nothing');
	is(query($standby, 'SELECT pipeline, completed, records_max FROM kafka.stat_checkpoints'), 'stats|0|', '… and have no statistics');
	$standby->stop;
};

subtest 'after a restart of the server, while Kafka is down, counting starts again' => sub {
	send_rows(1);
	$proxy->suspend;
	my $start = query($node, 'SELECT clock_timestamp()');
	$node->restart;
	wait_until { pipelines('pid') ne '' } 'a worker';
	is(checkpoints("triggered, completed, failed, restored, records_max, last_completed_id, stats_reset > '$start'"), '0|0|0|0|||t', 'all counters are 0');
	commit_rows(100);
	is(query($node, <<'SQL'), 't', 'the lag in bytes is measured from the confirmed position of the slot');
SELECT lag_bytes BETWEEN 1 AND retained_wal_bytes
	AND lag_bytes <= pg_wal_lsn_diff(pg_current_wal_flush_lsn(), confirmed_flush_lsn) AND lag_bytes < 10000000
FROM kafka.stat_pipelines, pg_replication_slots WHERE slot_name LIKE 'tk\_%'
SQL
	my $last = query($node, 'SELECT max(committed_at) FROM kafka.checkpoints');
	my $is_its_age = "lag_time BETWEEN statement_timestamp() - '$last' AND clock_timestamp() - '$last'";
	is(pipelines("oldest_unsent_commit_at, $is_its_age"), '|t',
		'the lag in time is from the last checkpoint on, until more is known');
	wait_until { pipelines('waits_for') eq 'KafkaRequest' } 'a start that waits for Kafka';
	$proxy->resume;
	start_anew($node, 'stats');
	is(query($node, q{SELECT kafka.wait_for(timeout => '5min')}), 't', 'it is sent');
	is(checkpoints('completed, records_max'), '1|100', 'and counted');
};

$node->stop;
done_testing();
