# The partitions of topics change under load. When a topic gets more partitions, a key moves only once, although the
# pipeline's producers learn of the change at different times. If a topic is deleted and created again, it receives the
# later records, and kafka.warnings says that it lacks the earlier ones.
use strict;
use warnings;

use KafkaRequest;
use Outages qw(await_metadata recreate_topic);
use Proxy;
use Swaps qw(kinds_of);
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

# number of the request that ends a transaction
my $end_txn = 26;

my $node = new_node('main', 'max_worker_processes = 30');
my $proxy = Proxy->new;
my $broker = $proxy->broker('own');

create_server($node, broker => $proxy->address);
query($node, 'CREATE TABLE busy (name text PRIMARY KEY)');

# Updates all rows of a table, in one transaction after the other, until end_load().
sub begin_load
{
	my ($table) = @_;

	query($node, "INSERT INTO busy VALUES ('$table')");
	return background_sql($node, <<"SQL");
DO \$\$ BEGIN
  WHILE EXISTS (SELECT FROM busy WHERE name = '$table') LOOP
    UPDATE $table SET version = version + 1;
    COMMIT;
    PERFORM pg_sleep(0.02);
  END LOOP;
END \$\$
SQL
}

sub end_load
{
	my ($table, $load) = @_;

	query($node, "DELETE FROM busy WHERE name = '$table'");
	$load->{run}->finish or die "the load of $table: $load->{errors}";
	all_sent($node, $table);
	return;
}

# Waits until this many more checkpoints are in Kafka.
sub await_checkpoints
{
	my ($pipeline, $n) = @_;
	my $newest = sub { return query($node, "SELECT coalesce(max(checkpoint_id), 0) FROM kafka.checkpoints WHERE pipeline = '$pipeline'"); };
	my $until = $newest->() + $n;

	return wait_until { $newest->() >= $until } "$n checkpoints of $pipeline";
}

sub set_partitions
{
	my ($topic, $n) = @_;

	KafkaRequest::add_partitions($broker->address, $topic, $n) == 0 or die "$topic gets no $n partitions";
	wait_until { KafkaRequest::partition_error($broker->address, $topic, $n - 1) == 0 } "$n partitions of $topic";
	return;
}

# For each key: its versions in the order of the partitions' logs, and the partitions in the order of the versions.
sub keys_of
{
	my (@records) = @_;
	my %key;

	foreach my $record (@records)
	{
		my $row = value($record)->{after};

		push @{ $key{ $row->{id} } }, { version => $row->{version}, partition => $record->{partition}, offset => $record->{offset} };
	}
	return \%key;
}

foreach my $concurrent (is_check_all() ? (1, 3) : 3)
{
	my $name = "more_$concurrent";

	subtest "a topic gets more partitions, max_concurrent_checkpoints $concurrent" => sub {
		query($node, "CREATE TABLE $name (id int PRIMARY KEY, version int); INSERT INTO $name SELECT i, 0 FROM generate_series(1, 12) i");
		create_pipeline($node, $name, tables => [$name], options => {
			topic_partitions => 4, max_concurrent_checkpoints => $concurrent, checkpoint_interval => 0, transaction_timeout => '4s' });
		my $load = begin_load($name);

		await_checkpoints($name, 20);
		set_partitions("$name.public.$name", 7);

		# One producer is replaced and learns of the new partitions at once. The others would learn of them minutes
		# later.
		$proxy->rule('lose-answer', $end_txn);
		wait_until { $proxy->hits } 'a commit';
		$proxy->rule('pass');
		await_checkpoints($name, 40);
		end_load($name, $load);

		my $key = keys_of(consume("$name.public.$name", broker => $broker->address));
		my $last = query($node, "SELECT max(version) FROM $name");
		my ($moves, $moved, $incomplete, $disorder) = (0, 0, 0, 0);

		foreach my $records (values %$key)
		{
			my @by_version = sort { $a->{version} <=> $b->{version} } @$records;
			my $changes = grep { $by_version[$_]->{partition} != $by_version[ $_ - 1 ]->{partition} } 1 .. $#by_version;
			my %offset;

			$moved++ if $changes;
			$moves = $changes if $changes > $moves;
			$incomplete++ unless join(' ', map { $_->{version} } @by_version) eq join(' ', 0 .. $last);
			foreach my $record (@by_version)
			{
				$disorder++ if ($offset{ $record->{partition} } // -1) > $record->{offset};
				$offset{ $record->{partition} } = $record->{offset};
			}
		}
		is(scalar(keys %$key), 12, 'all keys are there');
		is($incomplete, 0, '... each with all its versions, once');
		is($disorder, 0, '... in their order in each partition');
		cmp_ok($moved, '>', 0, 'some keys have another partition now');
		is($moves, 1, '... and none has moved more than once');
	};
}

subtest 'a record for a partition that the producer has not heard of' => sub {
	create_pipeline($node, 'given', tables => ['busy'], options => { topic_partitions => 2 });
	query($node, "SELECT kafka.produce('given.messages', 'first', partition => 1, pipeline => 'given')");
	all_sent($node, 'given');
	set_partitions('given.messages', 4);
	query($node, "SELECT kafka.produce('given.messages', 'second', partition => 3, pipeline => 'given')");
	all_sent($node, 'given');
	is_deeply([ map { "$_->{partition} $_->{payload}" } consume('given.messages', broker => $broker->address) ],
		[ '1 first', '3 second' ], 'it is there');
};

# recreated_topics.pl has a topic that keeps its number of partitions.
foreach my $partitions (is_check_all() ? (2, 4) : 2)
{
	my $name = "anew_$partitions";
	my $topic = "$name.public.$name";

	subtest "a topic with 4 partitions is deleted, and made anew with $partitions" => sub {
		query($node, "CREATE TABLE $name (id int PRIMARY KEY, version int); INSERT INTO $name SELECT i, 0 FROM generate_series(1, 12) i");
		create_pipeline($node, $name, tables => [$name], options => { topic_partitions => 4, checkpoint_interval => 0 });
		my $load = begin_load($name);
		my $log = -s $node->logfile;

		await_checkpoints($name, 20);
		recreate_topic($broker->address, $topic, $partitions);
		await_metadata($broker->address);
		my $version = query($node, "SELECT max(version) FROM $name");
		wait_until { query($node, "SELECT max(version) FROM $name") > $version + 60 } 'versions to compare';
		await_checkpoints($name, 20);
		end_load($name, $load);

		my $key = keys_of(consume($topic, broker => $broker->address));
		my $last = query($node, "SELECT max(version) FROM $name");

		is(scalar(keys %$key), 12, 'all keys are in the new topic');
		is_deeply(
			[ map { join ' ', sort { $a <=> $b } grep { $_ > $version + 50 } map { $_->{version} } @$_ } values %$key ],
			[ (join ' ', $version + 51 .. $last) x 12 ],
			'... each with all of its versions from then on, once');
		wait_until { logged($node, qr/WARNING:  pipeline "$name".*topic "$topic" (?:was deleted and created again|have started again)/, $log) }
		'a warning';
		ok((wait_until { kinds_of($node, $name, $name) eq 'rows_missing' } 'the view'), 'kafka.warnings has it');
		is(logged($node, qr/pipeline "$name" has stopped/, $log), 0, 'the pipeline has recovered by itself');
	};
}

subtest 'a topic is deleted, and stays so' => sub {
	query($node, 'CREATE TABLE gone (id int PRIMARY KEY, version int); INSERT INTO gone VALUES (1, 0)');
	create_pipeline($node, 'gone', tables => ['gone'], options => { checkpoint_interval => 0 });
	my $load = begin_load('gone');

	await_checkpoints('gone', 5);
	is(delete_topic($broker->address, 'gone.public.gone'), 0, 'deleted');
	is_stopped($node, 'gone', 'failed', 'topic "gone\.public\.gone" was deleted');
	query($node, "CALL kafka.resume('gone')");
	end_load('gone', $load);
	cmp_ok(scalar(consume('gone.public.gone', broker => $broker->address)), '>', 0, 'resume() has created it again');
	is(kinds_of($node, 'gone', 'gone'), 'rows_missing', '... and warns of the rows that it lacks');
};

subtest 'topics are deleted while nothing is written to them' => sub {
	my @tables = qw(remade removed emptied untouched);
	my $shown = sub {
		return query($node, q(SELECT reason FROM kafka.warnings WHERE pipeline = 'idle' ORDER BY "table"::text));
	};
	my $remade = 'topic "idle.public.remade" was deleted and created again, so it lacks rows of table public.remade';

	query($node, "CREATE TABLE $_ (id int PRIMARY KEY); INSERT INTO $_ VALUES (1)") foreach @tables;
	create_server($node, name => 'idle', broker => $proxy->address);
	create_pipeline($node, 'idle', server => 'idle', tables => \@tables, options => { topic_partitions => 1 });
	query($node, q(DELETE FROM emptied; CALL kafka.pause('idle')));
	recreate_topic($broker->address, "idle.public.$_", 1) foreach qw(remade emptied);
	await_metadata($broker->address);
	is(delete_topic($broker->address, 'idle.public.removed'), 0, 'another one stays deleted');
	wait_until { KafkaRequest::partition_error($broker->address, 'idle.public.removed', 0) != 0 } 'the deletion';
	query($node, q(CALL kafka.resume('idle')));
	all_sent($node, 'idle');
	is($shown->(), qq($remade\ntopic "idle.public.removed" was deleted, so it lacks rows of table public.removed),
		'the next start warns of the tables that have rows');

	query($node, q(SELECT kafka.dismiss_warnings('idle', 'removed'); SELECT kafka.resync('idle', 'remade')));
	settle($node, 'idle');
	is($shown->(), '', 'a resync settles that, and a further start does not repeat it');

	query($node, <<'SQL');
CALL kafka.pause('idle');
ALTER SERVER idle OPTIONS (ADD "topic.metadata.refresh.interval.ms" '1000');
CALL kafka.resume('idle');
SQL
	settle($node, 'idle');
	recreate_topic($broker->address, 'idle.public.remade', 1);
	await_metadata($broker->address);
	like((wait_until { $shown->() } 'the warning'), qr/^topic "idle.public.remade" was deleted.*remade$/,
		'a pipeline that runs notices it too');
};

done_testing();
