# Updates from the binaries of the released versions. Whatever they leave behind in PostgreSQL and Kafka, every record
# comes exactly once, before and after ALTER EXTENSION UPDATE. "make updates" builds them and runs this file.
use strict;
use warnings;

use ExtensionObjects;
use KafkaRequest;
use Test::More;
use TransactionalKafka;

use PostgreSQL::Test::Utils;

plan skip_all => 'run by "make updates"' unless $ENV{TK_RELEASES};

# Since version 1.2 an odd timeout of a Kafka transaction has a meaning. In earlier versions it was only a number.
my $odd = 600001;

# Where the old worker is when its server crashes: the fail-point, the state of its Kafka transaction then, the state
# of the newest row in kafka.checkpoint, and transaction_timeout. A transaction that is "CompleteAbort" is aborted by the test,
# as the coordinator would do at the timeout. At "checkpoint-triggered" it lacks the progress record, so a commit would
# repeat its records.
my %interruptions = (
	prepared             => [ 'after-prepare-commit', 'Ongoing',        'prepared',  600000 ],
	odd_open             => [ 'checkpoint-triggered', 'Ongoing',        'committed', $odd ],
	odd_aborted          => [ 'checkpoint-triggered', 'CompleteAbort',  'committed', $odd ],
	odd_prepared         => [ 'after-prepare-commit', 'Ongoing',        'prepared',  $odd ],
	odd_prepared_aborted => [ 'after-prepare-commit', 'CompleteAbort',  'prepared',  $odd ],
	odd_committed        => [ 'after-kafka-commit',   'CompleteCommit', 'prepared',  $odd ]);

# A worker gathers some hundred records before it sends the first of them.
my $backlog_rows = 600;
my $snapshot_rows = 1500;
my $more_rows = "SELECT generate_series(2, $backlog_rows)";

# Creates a table and a pipeline of this name, with the defaults of the version that runs, and sends row 1.
sub begin_pipeline
{
	my ($node, $name, $options) = @_;

	query($node, "CREATE TABLE $name (id int PRIMARY KEY)");
	query($node, "CALL kafka.create_pipeline('$name', 'kafka', tables => '{$name}', options => '{$options}')");
	query($node, "INSERT INTO $name VALUES (1)");
	all_sent($node, $name);
	return;
}

# Returns the transactional id that the pipeline has used last, and what the coordinator knows of it.
sub find_last_transaction
{
	my ($node, $name) = @_;
	my $prefix = query($node,
		"SELECT DISTINCT regexp_replace(transactional_id, '\\d+\$', '') FROM kafka.checkpoints WHERE pipeline = '$name'");
	my ($last) = sort { $b->{start} <=> $a->{start} } grep { !$_->{error} }
	  map { +{ id => "$prefix$_", %{ describe_transaction(broker(), "$prefix$_") } } } 0 .. 7;

	return $last;
}

# Writes more rows, and suspends the worker in the middle of their checkpoint.
sub interrupt_checkpoint
{
	my ($node, $name, $point, $kafka_state, $row_state, $timeout) = @_;

	# A worker that isn't listening yet would pass the fail-point, so the next one starts with it.
	query($node, "CALL kafka.pause('$name')");
	query($node, "INSERT INTO $name $more_rows");
	set_failpoint($node, "$point:wait");
	my $resume = background_sql($node, "CALL kafka.resume('$name')");
	my $pid = wait_until { worker_pid($node, $name) } "a worker of $name";
	wait_until { logged($node, qr/\[$pid\].*fail-point "$point" waits/) } "$name to reach $point";
	consume_until("$name.public.$name", 2, isolation => 'read_uncommitted');
	freeze($pid);
	set_failpoint($node, '');

	my $transaction = find_last_transaction($node, $name);
	end_transaction(broker(), @$transaction{qw(id producer_id epoch)}, 0) if $kafka_state eq 'CompleteAbort';
	wait_until { ($transaction = find_last_transaction($node, $name))->{state} !~ /^Prepare/ } "the markers of $name";
	is("$transaction->{state} $transaction->{timeout}", "$kafka_state $timeout", "$name: Kafka has such a transaction");
	my $newest = "SELECT state FROM kafka.checkpoint JOIN kafka.pipeline USING (pipeline_id) WHERE name = '$name' "
	  . 'ORDER BY checkpoint_id DESC LIMIT 1';
	is(query($node, $newest), $row_state, "… and the newest row is $row_state");
	return $resume;
}

# A lock stops the snapshot in the middle, when some of its rows are committed in Kafka. Returns who has the lock.
sub interrupt_snapshot
{
	my ($node, $name) = @_;
	my $lock = "FROM pg_locks WHERE relation = '$name'::regclass AND mode = 'AccessExclusiveLock'";

	wait_until { logged($node, qr/fail-point "snapshot-chunk" waits/) } 'the third part of the snapshot';
	my $locker = background_sql($node, "BEGIN; LOCK TABLE $name; SELECT pg_sleep(3600)");
	wait_until { query($node, "SELECT count(*) $lock") } 'the lock to be asked for';
	set_failpoint($node, '');
	wait_until { query($node, "SELECT count(*) $lock AND granted") } 'the lock';
	cmp_ok(scalar(() = consume_until("$name.public.$name", 1)), '<', $snapshot_rows, "$name: the snapshot is under way");
	return $locker;
}

sub has_all_rows_once
{
	my ($node, $name) = @_;

	settle($node, $name);
	all_sent($node, $name);
	return is_deeply([ values_of('after.id', consume("$name.public.$name")) ], [ 1 .. $snapshot_rows ],
		"$name: the snapshot has each row once");
}

# Writes one more row for each pipeline, and checks all that it has sent.
sub send_more
{
	my ($node, $id, @pipelines) = @_;

	query($node, join ';', map { "INSERT INTO $_ VALUES ($id)" } @pipelines);
	foreach my $name (@pipelines)
	{
		all_sent($node, $name);
		is_sent($name, [ 1 .. $id ]);
	}
	return;
}

# $way: "stop" is an orderly shutdown. After "crash" the new library recovers with the old catalog, and after "late" only
# when the catalog has been updated.
sub update_from
{
	my ($version, $way) = @_;
	my $tag = 'from_' . ($version =~ tr/./_/r) . "_$way";
	my @interrupted = $way eq 'stop' ? () : sort keys %interruptions;
	my @pipelines = map { "${tag}_$_" } 'idle', 'backlog', @interrupted;
	my ($idle, $backlog, $copied) = map { "${tag}_$_" } qw(idle backlog copied);
	my @sessions;

	# The old version works.
	my $node = do { local $ENV{TK_STAGE} = "$ENV{TK_RELEASES}/$version"; new_node($tag) };
	create_server($node);
	query($node, 'CREATE ROLE reader; GRANT SELECT ON kafka.checkpoint TO reader');
	begin_pipeline($node, $idle, qq("transaction_timeout": $odd));
	begin_pipeline($node, $backlog, '');
	begin_pipeline($node, "${tag}_$_", qq("transaction_timeout": $interruptions{$_}[3])) foreach @interrupted;
	is_deeply([ values_of('source.version', consume("$idle.public.$idle")) ], [$version], "the library of $version sends");

	query($node, "INSERT INTO $idle $more_rows");
	all_sent($node, $idle);
	query($node, "CALL kafka.pause('$backlog')");
	query($node, "INSERT INTO $backlog $more_rows");
	query($node, "SELECT kafka.produce('$tag', '$_', pipeline => '$backlog')") foreach 1, 2;
	if ($version ne '1.0')
	{
		query($node, "CREATE TABLE $copied (id int PRIMARY KEY, pad text) WITH (fillfactor = 10); "
			  . "INSERT INTO $copied SELECT n, repeat('x', 300) FROM generate_series(1, $snapshot_rows) n");
		set_failpoint($node, 'snapshot-chunk:wait@3');
		query($node, "CALL kafka.create_pipeline('$copied', 'kafka', tables => '{$copied}')");
		push @sessions, interrupt_snapshot($node, $copied);
	}
	push @sessions, interrupt_checkpoint($node, "${tag}_$_", @{ $interruptions{$_} }) foreach @interrupted;
	if   ($way eq 'stop') { $node->stop }
	else                  { crash($node) }
	$_->{run}->finish foreach @sessions;

	# The new library finds what it has left.
	$node->append_conf('postgresql.conf', slurp_file("$ENV{TK_STAGE}.conf"));
	$node->append_conf('postgresql.auto.conf', "transactional_kafka.failpoints = 'recovery-start:wait'") if $way eq 'late';
	$node->start;
	if ($way eq 'late')
	{
		query($node, 'ALTER EXTENSION transactional_kafka UPDATE');
		set_failpoint($node, '');
	}
	query($node, "CALL kafka.resume('$backlog')");
	send_more($node, $backlog_rows + 1, @pipelines);
	has_all_rows_once($node, $copied) if $version ne '1.0';

	if ($way ne 'late')
	{
		is(extension_version($node), $version, "all that was done with the catalog of $version");
		query($node, 'ALTER EXTENSION transactional_kafka UPDATE');
	}
	is(query($node, 'SET ROLE reader; SELECT count(*) > 0 FROM kafka.checkpoint'), 't', 'a grant still shows rows');
	query($node, 'REVOKE SELECT ON kafka.checkpoint FROM reader');
	has_objects_of_new_installation($node, 'postgres', "a database that was updated from $version");
	query($node, "SELECT kafka.produce('$tag', '3', pipeline => '$backlog')");
	send_more($node, $backlog_rows + 2, @pipelines);
	$node->restart;
	send_more($node, $backlog_rows + 3, @pipelines);
	has_all_rows_once($node, $copied) if $version ne '1.0';
	is_deeply([ map { $_->{payload} } consume($tag) ], [ 1 .. 3 ], 'the records of produce() come once');
	is((values_of('source.version', consume("$idle.public.$idle")))[-1], extension_version($node), 'the new library sends');
	$node->stop;
	return;
}

foreach my $version ('1.0', '1.1')
{
	update_from($version, $_) foreach qw(stop crash late);
}

done_testing();
