# Exactly once with other implementations of Kafka, as far as Dialect.pm can imitate them. CI takes Redpanda.
use strict;
use warnings;

use Dialect;
use KafkaRequest;
use Outages  qw(begin_foreign abort_foreign);
use Scenario qw(hold_at);
use Test::More;
use TopicSettings qw(settings_of);
use TransactionalKafka;
use Workload;

my $no_ids         = 'request Metadata|ok';
my $no_description = "Kafka's version|warning\nrequest ListTransactions|ok";
my %lacks          = (
	redpanda       => $no_ids,
	msk_serverless => $no_description,
	event_hubs     => "$no_description\n$no_ids");
my @points = by_tier(1, 0) ? 'after-prepare-commit' : qw(after-begin after-append after-flush before-prepare-commit
  after-prepare-commit after-kafka-commit after-slot-confirm);
my $has_old_library = Dialect::has_old_library();

sub check_rows
{
	my ($node, $condition) = @_;

	return query($node, "SELECT item, state FROM kafka.check('kafka', 'planned') WHERE $condition");
}

# Ends the worker at each step of a checkpoint, and then kills the server there and under load.
sub survives_crashes
{
	my ($node, $workload, $dialect) = @_;
	my $scenario = Scenario->new($workload);

	foreach my $point (@points)
	{
		hold_at($node, $point, sub { $workload->run(transactions => 5) });
		$scenario->replace_worker;
		$scenario->heals("$dialect: the worker ends at $point");
		next unless is_check_all();

		hold_at($node, $point, sub { $workload->run(transactions => 5) });
		query($node, q(ALTER SYSTEM SET transactional_kafka.failpoints = ''));
		crash($node);
		$node->start;
		$scenario->heals("$dialect: kill -9 at $point");
	}
	foreach (1 .. by_tier(0, 2))
	{
		$workload->start;
		$workload->await_progress(20 + int rand 30);
		crash($node);
		$node->start;
		$workload->stop;
		$scenario->heals("$dialect: kill -9 under load");
	}
	$workload->check_all;
	return;
}

# Another producer's open transaction looks like a missing marker, so a start writes the markers of its ids.
sub repairs_markers
{
	my ($node, $pipeline) = @_;
	my $log = -s $node->logfile;

	query($node, 'CREATE TABLE shared (id int PRIMARY KEY); INSERT INTO shared VALUES (1)');
	create_pipeline($node, "${pipeline}_shared", tables => ['shared']);
	begin_foreign(broker(), "${pipeline}_shared.public.shared", 'dialects');
	terminate_worker($node, "${pipeline}_shared");
	query($node, 'INSERT INTO shared VALUES (2)');
	all_sent($node, "${pipeline}_shared");
	ok(logged($node, qr/writes its transaction markers again/, $log), 'a start repairs the markers of known ids');
	abort_foreign(broker(), 'dialects');
	return;
}

sub warnings_of
{
	my ($node, $pipeline) = @_;

	return query($node, "SELECT kind, reason FROM kafka.warnings WHERE pipeline = '$pipeline' ORDER BY kind");
}

sub notices_changed_topics
{
	my ($node, $proxy) = @_;
	my $topic  = 'no_ids.public.no_ids';
	my $id     = "SELECT id FROM kafka.written_topic WHERE topic = '$topic'";
	my $paused = sub {
		query($node, q(SELECT kafka.dismiss_warnings('no_ids')));
		query($node, q(CALL kafka.pause('no_ids')));
		$_[0]->();
		query($node, q(CALL kafka.resume('no_ids')));
		settle($node, 'no_ids');
		return warnings_of($node, 'no_ids');
	};
	my $grow = sub {
		KafkaRequest::add_partitions(broker(), $topic, 2) == 0 or die 'no new partition';
		wait_until { KafkaRequest::partition_error(broker(), $topic, 1) == 0 } 'the new partition';
	};
	my $delete = sub {
		delete_topic(broker(), $topic) == 0 or die 'not deleted';
		wait_until { KafkaRequest::partition_error(broker(), $topic, 0) != 0 } 'the deletion';
	};

	query($node, 'CREATE TABLE no_ids (id int PRIMARY KEY); INSERT INTO no_ids VALUES (1)');
	create_pipeline($node, 'no_ids', tables => ['no_ids'], options => { topic_partitions => 1 });
	like($paused->($grow), qr/^redefined\|topic "$topic" has 2 partitions instead of 1/, 'more partitions are noticed');
	return unless is_check_all();

	like($paused->($delete), qr/topic "$topic" was deleted/, 'so is a deleted topic');
	query($node, 'INSERT INTO no_ids VALUES (2)');
	all_sent($node, 'no_ids');
	is($paused->(sub { }), '', '... once');

	my $placeholder = query($node, $id);
	is($paused->(sub { $proxy->limit }), '', 'an upgrade to brokers with ids gives no warning');
	my $real = query($node, $id);
	isnt($real, $placeholder, '... and the id is stored');
	is($paused->(sub { $proxy->limit(Metadata => '0-8') }), '', 'neither does a broker that is not upgraded yet');
	is(query($node, $id), $real, '... and the id stays');
	return;
}

# Redpanda's answers have only its defaults, so they don't tell whether it takes a setting.
sub gives_settings
{
	my ($node, $proxy) = @_;
	my @names = qw(cleanup.policy retention.ms min.compaction.lag.ms max.message.bytes);
	my $costs = q(SELECT found FROM kafka.check('kafka', 'planned', '{kept}') WHERE item = 'settings of topics');

	query($node, 'CREATE TABLE kept (id int PRIMARY KEY); CREATE TABLE chosen (id int PRIMARY KEY)');
	is(query($node, $costs), '', 'kafka.check() expects all settings');
	create_pipeline($node, 'rp_new', tables => [qw(kept chosen)],
		options => { tables => { chosen => { topic_config => { 'min.compaction.lag.ms' => 5000 } } } });
	is(settings_of(broker(), 'rp_new.public.kept', @names), 'compact,delete -1 604800000 8388608', 'a new topic gets them');
	is(settings_of(broker(), 'rp_new.public.chosen', @names), 'compact,delete -1 5000 8388608', "so does one with the user's lag");
	query($node, q(CALL kafka.drop_pipeline('rp_new', force => true)));

	$proxy->lack_lags;
	like(query($node, $costs), qr/^Kafka refuses compaction with min.compaction.lag.ms/, 'kafka.check() misses the lags');
	create_pipeline($node, 'rp_old', tables => ['kept']);
	is(settings_of(broker(), 'rp_old.public.kept', @names), 'delete 604800000 0 8388608',
		'a topic is not compacted where the lag would be ignored');
	query($node, q(CALL kafka.drop_pipeline('rp_old', force => true)));
	return;
}

# No librdkafka can send with the published ranges of MSK Serverless. The further tests allow the one that it needs.
sub meets_dropped_versions
{
	my ($node, $proxy) = @_;

	is( check_rows($node, q(state = 'missing')),
		($has_old_library ? "librdkafka|missing\n" : '') . 'request AddPartitionsToTxn|missing',
		'kafka.check() names the dropped versions that librdkafka needs');
	$proxy->change(AddPartitionsToTxn => '0-3');
	return unless $has_old_library;
	my ($newer) = glob "$ENV{TK_PYTHON}/confluent_kafka.libs/librdkafka-*.so.1";
	$ENV{LD_LIBRARY_PATH} = $node->basedir;
	symlink $newer, "$ENV{LD_LIBRARY_PATH}/librdkafka.so.1" or die "no newer librdkafka: $!";
	$node->stop;
	$node->start;
	return;
}

seed();
foreach my $dialect (is_check_all() ? sort keys %lacks : 'redpanda')
{
	my $proxy = Dialect->new($dialect);
	my $node  = new_node($dialect);

	local %ENV = %ENV;
	$proxy->make_server($node);
	meets_dropped_versions($node, $proxy) if $dialect eq 'msk_serverless';
	is(check_rows($node, q(state = 'missing')), '', "$dialect: kafka.check() misses nothing, also with SCRAM");
	is(check_rows($node, q(item LIKE 'request %' OR item = 'Kafka''s version' AND found <> '3.0 or later')),
		$lacks{$dialect}, '... and names what the brokers lack');

	my $workload = Workload->new($node, $dialect, options => { checkpoint_interval => '5ms' });
	survives_crashes($node, $workload, $dialect);
	if ($dialect eq 'redpanda')
	{
		is(pipeline_field($node, $dialect, 'state'), 'running', 'the pipeline runs');
		is(logged($node, qr/can't ask Kafka about its transactions/), 0, '... and asks the coordinator');
		ok(logged($node, qr/pipeline "$dialect" gets no ids of topics/), '... and its log names what the brokers lack');
		repairs_markers($node, $dialect) if is_check_all();
		gives_settings($node, $proxy);
		notices_changed_topics($node, $proxy);
	}
	else
	{
		ok(logged($node, qr/does not know the request DescribeTransactions/), 'the log names what the brokers lack');
		is(logged($node, qr/can't ask for the limits|can't check that/), 0, 'the settings of topics are read');
	}
	is($proxy->refused, '', "$dialect: no request had a version that the brokers lack");
	$node->stop;
}
done_testing();
