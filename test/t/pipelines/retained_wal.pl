# The WAL that a pipeline retains while it is stopped or Kafka is down. The server's log warns when this begins and
# while it grows, and says what to do. If the server gives up the slot (max_slot_wal_keep_size), one call repairs the
# pipeline.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $broker  = start_broker('own');
my $address = $broker->address;
my $node    = new_node('main', "min_wal_size = 32MB\nmax_wal_size = 64MB\n");

create_server($node);
create_server($node, name => 'away', broker => $address);

# Writes this many MB of WAL that no pipeline sends.
sub write_wal
{
	my ($megabytes) = @_;

	query($node, "SELECT count(pg_logical_emit_message(false, 'filler', repeat('x', 1024 * 1024)))"
		. "FROM generate_series(1, $megabytes)");
	return;
}

my $log = 0;

# Returns the latest warning about this pipeline's WAL since forget(): (state, MB, whole text).
sub warning
{
	my ($name, $more_than) = @_;
	my $pattern = qr/WARNING:  pipeline "$name" of database "postgres" \((\w+)\) keeps (\d+) MB of WAL\n(.*\n.*)\n/;

	return wait_until {
		my @all = PostgreSQL::Test::Utils::slurp_file($node->logfile, $log) =~ /$pattern/g;
		@all && $all[-2] > ($more_than || 0) ? [ @all[ -3 .. -1 ] ] : undef;
	}
	"a warning of $name\'s WAL";
}

sub warnings_of { return logged($node, qr/WARNING:  pipeline "$_[0]" of database/, $log); }
sub forget      { $log = -s $node->logfile; return; }

sub set
{
	my ($name, $value) = @_;

	query($node, "ALTER SYSTEM SET $name = " . quote($value));
	$node->reload;
	wait_until { query($node, "SHOW $name") eq $value } "$name = $value";
	return;
}

#
# When a pipeline stops, a message says that it retains WAL.
#
is(query($node, 'SHOW transactional_kafka.retained_wal_warning'), '1GB', 'by default it takes 1 GB to warn again');
table_pipeline($node, 'paused');
table_pipeline($node, 'failed');
table_pipeline($node, 'cut_off', server => 'away', broker => $address);
forget();
query($node, q{CALL kafka.pause('paused')});
wait_until
{
	logged($node, qr/WARNING:  pipeline "paused" is paused: the server keeps the changes that wait to be sent, so pg_wal grows\n.*HINT:  .*kafka\.resume\('paused'\)/, $log)
}
'a warning that a paused pipeline retains WAL';
pass('a pause says that WAL is kept, and what to do');
forget();
KafkaRequest::delete_topic(broker(), 'failed.public.failed') == 0 or die 'the topic was not deleted';
wait_until { !KafkaRequest::count_partitions(broker(), 'failed.public.failed') } 'the end of the topic';
query($node, q{SELECT kafka.alter_pipeline('failed', '{"create_topics": false}')});
wait_for_state($node, 'failed', 'failed');
wait_until
{
	logged($node, qr/WARNING:  pipeline "failed" has stopped \(failed\): the server keeps the changes that wait to be sent, so pg_wal grows\n.*DETAIL:  .*failed\.public\.failed.*\n.*HINT:  Create the topic.*CALL kafka\.resume\('failed'\)/, $log)
}
'a warning that a failed pipeline retains WAL';
pass('a sticky state says so too');
table_pipeline($node, 'dropped');
forget();
query($node, q{CALL kafka.drop_pipeline('dropped', force => true)});
is(logged($node, qr/WARNING.*"dropped"/, $log), 0, 'a dropped pipeline retains none and causes no warning');
forget();
$broker->stop;
query($node, 'INSERT INTO cut_off VALUES (2)');
wait_for_state($node, 'cut_off', 'retrying');
wait_until
{
	logged($node, qr/WARNING:  pipeline "cut_off" has no answer from Kafka while .*\n.*DETAIL:  .*\n.*HINT:  .*pg_wal grows/, $log)
}
'a warning that Kafka does not answer';
pass('a pipeline that loses Kafka says so');

#
# The retained WAL grows
#
is(warnings_of('\w+'), 0, 'little WAL is no matter');
set('transactional_kafka.retained_wal_warning', '8MB');
write_wal(10);
my %hints = (
	paused  => [ 'stopped',  qr/HINT:  CALL kafka\.resume\('paused'\)/ ],
	failed  => [ 'failed',   qr/The pipeline says: topic .*HINT:  Create the topic.*CALL kafka\.resume\('failed'\)/s ],
	cut_off => [ 'retrying', qr/The pipeline says: .*Kafka.*HINT:  The pipeline (?:goes on|tries again) by itself/s ]);
my %kept;
foreach my $name (sort keys %hints)
{
	my ($state, $megabytes, $text) = @{ warning($name) };
	my ($slot, $from, $really) = split /\|/, query($node, "SELECT slot_name, restart_lsn,
		pg_wal_lsn_diff(pg_current_wal_flush_lsn(), restart_lsn) / 1048576 FROM pg_replication_slots
		JOIN kafka.pipelines USING (slot_name) WHERE pipeline = '$name'");

	is($state, $hints{$name}->[0], "$name: the warning says the state");
	cmp_ok($megabytes, '>=', 8, '... above the configured amount');
	cmp_ok($megabytes, '<=', $really, '... and no more than there is');
	like($text, qr/slot "$slot" needs all WAL from \Q$from\E on/, '... which slot, and from where on');
	like($text, $hints{$name}->[1], '... with the reason and a hint');
	$kept{$name} = $megabytes;
}

# The warning is repeated when the amount has doubled, and not earlier, however often the launcher checks.
$node->reload foreach 1 .. 3;
write_wal($kept{paused} + 6);
foreach my $name (sort keys %hints)
{
	my (undef, $megabytes) = @{ warning($name, $kept{$name}) };
	cmp_ok($megabytes, '>=', 16, "$name: the warning is repeated when the amount has doubled");
	is(warnings_of($name), 2, '... and only then');
}

# no warnings, if the setting says so
set('transactional_kafka.retained_wal_warning', '-1');
forget();
write_wal(40);
query($node, q{SELECT kafka.alter_pipeline('cut_off', '{}')});
wait_until { logged($node, qr/ERROR:  pipeline "cut_off": Kafka failed/, $log) } 'another start of cut_off';
is(warnings_of('\w+'), 0, 'with -1: never');

# After a recovery the sequence starts again, with the next problem.
query($node, q{CALL kafka.drop_pipeline('failed', force => true)});

sub release_wal
{
	query($node, q{CALL kafka.resume('paused')});
	wait_until
	{
		query($node, 'CHECKPOINT; INSERT INTO paused SELECT max(id) + 1 FROM paused');
		query($node, q{SELECT retained_wal_bytes < 1e6 FROM kafka.metrics WHERE pipeline = 'paused'}) eq 't';
	}
	'the slot of a pipeline that runs moves on';
	return;
}
release_wal();
set('transactional_kafka.retained_wal_warning', '8MB');
warning('cut_off', 30);
is(warnings_of('paused'), 0, 'a pipeline that runs has let its WAL go');

# Each lower setting gives cut_off another warning, which shows that the launcher has looked at both pipelines.
foreach my $limit (8, 4)
{
	query($node, q{CALL kafka.pause('paused')});
	write_wal($limit + 1);
	cmp_ok(warning('paused')->[1], '<', 2 * $limit, 'the next problem is reported at the first limit again');
	release_wal();
	forget();
	set('transactional_kafka.retained_wal_warning', $limit / 2 . 'MB');
	warning('cut_off');
}
query($node, q{CALL kafka.drop_pipeline('paused', force => true)});

#
# Kafka is down until the server gives up the slot.
#
forget();
set('max_slot_wal_keep_size', '16MB');
my $id = 2;
my $insert = sub { $id++; query($node, "INSERT INTO cut_off VALUES ($id)"); };
$insert->();
write_wal(40);
query($node, 'CHECKPOINT');
is(query($node, q{SELECT wal_status FROM pg_replication_slots JOIN kafka.pipelines USING (slot_name) WHERE pipeline = 'cut_off'}),
	'lost', 'the server invalidates the slot of a pipeline that can not reach Kafka');
$insert->();
pass('... sessions write on');
my $reason;
wait_until { ($reason = pipeline_field($node, 'cut_off', 'reason')) =~ /invalidated/ } 'the reason';
is(state_between_starts($node, 'cut_off'), 'retrying', '... the pipeline cannot know yet what Kafka has');
like($reason, qr/Kafka failed while .*besides, its replication slot was invalidated \(see max_slot_wal_keep_size\): it will stop as slot_lost/,
	'... but names what is lost');
$broker->start;
is_stopped($node, 'cut_off', 'slot_lost', 'its replication slot was invalidated: .*max_slot_wal_keep_size');
is(logged($node, qr/WARNING:  pipeline "cut_off" has stopped \(slot_lost\)/, $log), 1, '... and so does the log, once');
is(logged($node, qr/\(slot_lost\): no replication slot keeps its changes\n.*\n.*HINT: .*accept_position\('cut_off', '/,
	$log), 1, '... with the whole call, and without claiming that WAL is kept');
resume_stops($node, 'cut_off', 'slot_lost', 'invalidated');
is(warnings_of('cut_off'), 0, 'a lost slot retains no WAL');
my ($status, undef, $messages) = $node->psql('postgres', q{CALL kafka.accept_position('cut_off', pg_current_wal_flush_lsn())});
is($status, 0, 'one call repairs the pipeline') or diag $messages;
like($messages, qr/NOTICE:  pipeline "cut_off" gets a new replication slot\n.*Transactions that commit after [0-9A-F\/]+ and before the slot is ready are skipped, unless Kafka has them/,
	'... and names what is lost');
ok(wait_for_state($node, 'cut_off', 'running'), '... it runs');
$insert->();
is_sent('cut_off', [ 1, $id ], broker => $address);

#
# The same with a running worker, which waits for Kafka and loses its slot
#
$broker->suspend;
$insert->();
wait_for_state($node, 'cut_off', 'retrying');
write_wal(40);
query($node, 'CHECKPOINT');
is(query($node, q{SELECT wal_status FROM pg_replication_slots JOIN kafka.pipelines USING (slot_name) WHERE pipeline = 'cut_off'}),
	'lost', 'the server invalidates the slot of a worker that waits for Kafka');
$broker->resume;
is_stopped($node, 'cut_off', 'slot_lost', 'its replication slot was invalidated');
query($node, q{CALL kafka.accept_position('cut_off', pg_current_wal_flush_lsn())});
ok(wait_for_state($node, 'cut_off', 'running'), 'one call repairs the pipeline');
my @sent = (1, $id - 1);
$insert->();
is_sent('cut_off', [ @sent, $id ], broker => $address);

is(logged($node, qr/PANIC|was terminated by signal/), 0, 'no process of the server has crashed');
done_testing();
