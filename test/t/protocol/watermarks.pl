# The option watermark_interval: the record, heartbeats, and the offsets after restarts and changes of topics.
use strict;
use warnings;

use KafkaRequest ();
use List::Util qw(max);
use Test::More;
use TransactionalKafka;
use Watermarks;

my $node  = new_node('main');
my $busy  = 'marks.public.busy';
my $quiet = 'marks.public.quiet';

sub alter
{
	my ($options) = @_;

	return with_new_worker { query($node, "SELECT kafka.alter_pipeline('marks', '$options')") } $node, 'marks';
}

sub count_partitions
{
	my ($topic) = @_;
	my %partitions = KafkaRequest::count_partitions(broker(), $topic);

	return $partitions{$topic};
}

# Returns the offset after the last committed record of each partition that has one.
sub find_ends
{
	my ($topic) = @_;

	return { map { ($_->{partition} => $_->{offset} + 1) } consume($topic) };
}

# Checks that the watermark has exactly the topic's partitions, and all their records.
sub includes_topic
{
	my ($watermark, $topic, $name) = @_;
	my ($ends, $offsets) = (find_ends($topic), $watermark->{offsets}{$topic});

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is_deeply({ map { ($_ => $offsets->{$_} >= ($ends->{$_} // 0)) } keys %$offsets },
		{ map { ($_ => 1) } keys %$ends }, $name);
}

create_server($node, options => { 'topic.metadata.refresh.interval.ms' => 1000 });
query($node, 'CREATE TABLE busy (id int PRIMARY KEY); CREATE TABLE quiet (LIKE busy INCLUDING ALL)');
create_pipeline($node, 'marks', tables => [qw(busy quiet)],
	options => { envelope => 'plain', topic_partitions => 3, source_name => 'marks_a' });
query($node, q(INSERT INTO quiet SELECT generate_series(1, 20); SELECT kafka.produce('marks_events', 'v', 'k')));
settle($node, 'marks');
is(count_partitions('marks.watermark'), undef, 'without the option there is no topic');

subtest 'the record' => sub {
	alter('{"watermark_interval": "100ms"}');
	query($node, 'INSERT INTO busy SELECT generate_series(1, 20)');
	my $watermark = await_watermark($node, 'marks');
	my $record    = (consume('marks.watermark'))[-1];

	is(count_partitions('marks.watermark'), 1, 'the topic has one partition');
	is($record->{key}, '{"source":"marks_a","part":0}', 'the key');
	is($record->{payload} =~ s/("lsn"|"ts_us"):\d+/$1:N/gr =~ s/"offsets":.*\}\},/"offsets":O,/r,
		'{"source":"marks_a","part":0,"lsn":N,"timeline":1,"ts_us":N,"unfinished_snapshots":false,"offsets":O,'
		  . '"last":true}',
		'the value');
	is_deeply([ sort keys %{ $watermark->{offsets} } ], [ $busy, $quiet, 'marks_events' ], 'it names the data topics');
	is_deeply($watermark->{offsets}{$busy}, find_ends($busy), 'an offset is the one after the last record');
	includes_topic($watermark, $quiet,         'it includes what was sent before the option was set');
	includes_topic($watermark, 'marks_events', '... also to a topic of produce()');
	fails_with($node, q(SELECT kafka.set_table('marks', 'busy', '{"topic": "marks.watermark"}')),
		qr/With watermark_interval the pipeline writes to it/, 'no table can have the topic');
	fails_with($node, q(SELECT kafka.alter_pipeline('marks', '{"watermark_interval": "1ms"}')),
		qr/watermark_interval.*from 10 to/s, 'the interval has a minimum');
};

subtest 'an idle database' => sub {
	my $checkpoints = 'SELECT max(checkpoint_id) FROM kafka.checkpoint';
	my $before      = query($node, $checkpoints);
	my $first       = await_watermark($node, 'marks');

	query($node, 'CREATE TABLE unsent AS SELECT 1');
	my $lsn   = current_lsn($node);
	my $later = await_watermark($node, 'marks');

	cmp_ok($later->{lsn}, '>=', $lsn, 'the position follows transactions that send nothing');
	is_deeply($later->{offsets}, $first->{offsets}, 'the offsets stay');
	is(query($node, $checkpoints), $before, 'heartbeats are no checkpoints');
};

subtest 'snapshots' => sub {
	set_failpoint($node, 'snapshot-begun:wait');
	query($node, q(SELECT kafka.resync('marks', 'quiet')));
	wait_until { logged($node, qr/fail-point "snapshot-begun" waits/) } 'the snapshot';
	my $locker = background_sql($node, 'BEGIN; LOCK quiet; SELECT pg_sleep(600)');
	my $sleeping = q(FROM pg_stat_activity WHERE wait_event = 'PgSleep');

	wait_until { query($node, "SELECT count(*) $sleeping") } 'the lock';
	set_failpoint($node, '');
	ok(await_watermark($node, 'marks')->{unfinished_snapshots}, 'a snapshot that waits is unfinished');
	query($node, "SELECT pg_cancel_backend(pid) $sleeping");
	$locker->{run}->finish;
	await_watermark($node, 'marks', sub { !$_[0]{unfinished_snapshots} });
	my @watermarks = read_watermarks('marks');
	my $finished   = 1 + max grep { $watermarks[$_]{unfinished_snapshots} } 0 .. $#watermarks;

	is(scalar(consume($quiet)), 40, 'the rows were sent again');
	includes_topic($watermarks[$finished], $quiet, 'the first watermark without the flag has all of them');

	my $repair = background_sql($node, q(CALL kafka.resync_where('marks', 'quiet', 'pg_sleep(600) IS NULL')));
	wait_until { query($node, "SELECT count(*) $sleeping") } 'the condition';
	ok(await_watermark($node, 'marks')->{unfinished_snapshots}, 'a repair counts as unfinished too');
	query($node, "SELECT pg_cancel_backend(pid) $sleeping");
	$repair->{run}->finish;
	await_watermark($node, 'marks', sub { !$_[0]{unfinished_snapshots} });
};

subtest 'checkpoints without a watermark' => sub {
	my $count = sub { scalar read_watermarks('marks') };

	alter('{"watermark_interval": "1h"}');
	my $started = query($node, q(SELECT (extract(epoch FROM backend_start) * 1000000)::bigint FROM pg_stat_activity )
		  . 'WHERE pid = ' . worker_pid($node, 'marks'));
	wait_until { (read_watermarks('marks'))[-1]{ts_us} > $started } 'the first watermark of the process';
	my $before = $count->();

	query($node, 'INSERT INTO busy SELECT generate_series(21, 30)');
	settle($node, 'marks');
	is($count->(), $before, 'no watermark comes within the interval');
	query($node, q(CALL kafka.pause('marks')));
	wait_until { $count->() > $before } 'the last watermark';
	is_deeply((read_watermarks('marks'))[-1]{offsets}{$busy}, find_ends($busy), 'a pause ends with one that has all');
	query($node, q(CALL kafka.resume('marks')));
};

# The second checkpoint has no watermark, and the next start commits or aborts it.
foreach my $case ([ 'after-prepare-commit', 'redriven', 100 ], [ 'after-flush', '', 200 ])
{
	my ($step, $outcome, $id) = @$case;
	my $log = -s $node->logfile;

	query($node, "INSERT INTO busy VALUES ($id)");
	settle($node, 'marks');
	set_failpoint($node, "$step:wait");
	my $lsn = current_lsn($node);
	query($node, "INSERT INTO quiet SELECT generate_series($id, $id + 9)");
	wait_until { logged($node, qr/fail-point "$step" waits/, $log) } "the worker at $step";
	crash($node);
	clear_failpoint($node);
	$node->start;
	settle($node, 'marks');
	is(query($node, 'SELECT outcome FROM kafka.checkpoint ORDER BY checkpoint_id DESC LIMIT 1'), $outcome,
		"the outcome after a crash at $step");
	my $watermark = wait_until { (grep { $_->{lsn} > $lsn } read_watermarks('marks'))[0] } 'a watermark';
	includes_topic($watermark, $_, "... and the next watermark has all of $_") foreach $quiet, 'marks_events';
}
divides_topics('marks', [ $busy, $quiet ], 'all watermarks divide the topics at their positions');

subtest 'topics that change' => sub {
	alter('{"watermark_interval": "100ms"}');
	await_watermark($node, 'marks');
	is(KafkaRequest::add_partitions(broker(), $busy, 5), 0, 'a topic gets more partitions');
	wait_until { logged($node, qr/topic "$busy" of pipeline "marks" has 5 partitions/) } 'the pipeline to notice';
	query($node, 'INSERT INTO busy SELECT generate_series(301, 350)');
	my $offsets = await_watermark($node, 'marks')->{offsets}{$busy};

	is_deeply([ sort keys %$offsets ], [ 0 .. 4 ], 'the watermark has them');
	is_deeply($offsets, find_ends($busy), '... with their offsets');
	is(KafkaRequest::delete_topic(broker(), 'marks_events'), 0, 'a topic is deleted');
	my $watermark = await_watermark($node, 'marks', sub { !$_[0]{offsets}{marks_events} });
	is_deeply([ sort keys %{ $watermark->{offsets} } ], [ $busy, $quiet ], 'consumers need not wait for it');
	query($node, q(CALL kafka.drop_pipeline('marks', force => true)));
};

subtest 'more partitions than a record can name' => sub {
	my $partitions = by_tier(40, 2000);
	my $topic      = 'marks_' . 'w' x 200;

	# A broker shows no other new topic until it has made so many partitions, and it stays slower afterwards.
	local $ENV{BROKER} = is_check_all() ? start_broker('parts', 'num.partitions=1')->address : broker();
	create_server($node, name => 'parts');
	create_topic('parts.watermark', { 'max.message.bytes' => 700, 'cleanup.policy' => 'compact' });
	create_topic($topic, { partitions => $partitions });
	create_pipeline($node, 'parts', server => 'parts', options => { watermark_interval => '200ms' });
	query($node, "SELECT kafka.produce('$topic', 'v', partition => p) FROM generate_series(0, $partitions - 1) p");
	my $watermark = await_watermark($node, 'parts');

	cmp_ok($watermark->{parts}, '>', 1, 'the watermark has several parts');
	is_deeply($watermark->{offsets}, { $topic => { map { ($_ => 1) } 0 .. $partitions - 1 } }, 'they have all offsets');
};

done_testing();
