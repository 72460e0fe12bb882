# Staging gets a clone of the source, and a relay with "adopt" and production's Kafka. Production must not notice.
use strict;
use warnings;

use Clones qw(copy_disk);
use IPC::Run ();
use JSON::PP ();
use ManagedSource;
use PostgreSQL::Test::Cluster;
use Test::More;
use TransactionalKafka;

my $source     = new_source('source');
my $production = new_relay('production');

# Production's heartbeats aren't faster in a test, so staging must watch for the usual time.
my $staging = do { local $ENV{TK_SPEEDUP} = ''; new_relay('staging') };
my %options = (include => 'public.*', topic_partitions => 1);
my $rows    = 1;

sub create_call
{
	my (%more) = @_;

	return "CALL kafka.create_pipeline('rc', 'kafka', options => "
	  . quote(JSON::PP::encode_json({ %options, %more })) . ')';
}

# Returns the messages of create_pipeline().
sub adopt
{
	my ($clone, %more) = @_;

	query($clone, q(UPDATE t SET v = 'staging'));
	create_relay($staging, 'rc', $clone, q(options => '{"store": false, "confirm": "kafka", "adopt": true}'));
	return try_sql($staging, create_call(%more));
}

sub start_over
{
	query($staging, $_) foreach q(CALL kafka.drop_pipeline('rc', force => true)), q(CALL kafka.drop_relay('rc'));
	return;
}

sub list_values { return join ' ', values_of('after.v', consume("$_[0].public.t")); }

sub is_undisturbed
{
	my ($pid, $name) = @_;

	query($source, "INSERT INTO t VALUES (${\ ++$rows}, 'production')");
	catch_up($production);
	is(worker_pid($production, 'rc'), $pid, "production's worker has outlasted $name");
	return is(list_values('rc'), join(' ', ('production') x $rows), "its topic has only its own rows after $name");
}

sub await_wait
{
	my ($pattern) = @_;

	return wait_until { (pipeline_field($staging, 'rc', 'reason') =~ /^(sends nothing.*$pattern.*)/)[0] }
	sub { "$pattern; staging shows " . query($staging, 'SELECT state, reason FROM kafka.pipelines') };
}

sub follow_hint
{
	my ($case) = @_;
	my $hint   = pipeline_field($staging, 'rc', 'hint');
	my ($part) = $hint =~ /If the source is $case(.*?)(?:If the source|$)/ or die "no advice for $case in: $hint";

	query($staging, $_) foreach $part =~ /((?:CALL|SELECT) kafka\.\w+\(.*?\))/g;
	return;
}

query($source, q(CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'production')));
create_relay($production, 'rc', $source, q(options => '{"store": false, "confirm": "kafka", "adopt": true}'));
query($production, create_call());
catch_up($production);
my $pid = worker_pid($production, 'rc');

subtest 'a base backup, and a pipeline with names of its own' => sub {
	my %own   = (topic_prefix => 'rc_staging', transactional_id_prefix => 'rc_staging');
	my $clone = PostgreSQL::Test::Cluster->new('backup');

	$source->backup('base');
	$clone->init_from_backup($source, 'base');
	$clone->start;
	my $said = adopt($clone, %own);
	like($said, qr/WARNING:  pipeline "rc" sends nothing yet, because .*\Q$_/, "the call says: $_")
	  foreach 'had no option "topic_prefix"', 'had the transactional_id_prefix "pg.', 'the source lacks the slot';
	follow_hint('a clone');
	query($staging, create_call(%own));
	catch_up($staging);
	is(list_values('rc_staging'), 'staging', "after the hint for a clone, staging sends to its own topic");
	is_undisturbed($pid, 'a base backup');
	start_over();
	$clone->stop;
};

subtest 'a dump, and equal options' => sub {
	my $clone = new_source('dumped');
	my $dump;

	IPC::Run::run([ 'pg_dump', $source->connstr('postgres') ], '>', \$dump) or die 'pg_dump has failed';
	query($source, 'CREATE DATABASE beside');
	$source->safe_psql('beside', $dump);
	like(try_sql($staging, "CALL kafka.create_relay('rc', " . quote(address_of($source, 'beside'))
			  . q{, options => '{"adopt": true}')}),
		qr/already has a relay "rc".*HINT:  Choose another name/s, "a dump on production's server is not adopted");

	$clone->safe_psql('postgres', $dump);
	like(adopt($clone), qr/sends nothing yet, because the source lacks the slot/, 'the pipeline waits');
	$staging->restart;
	is(logged($staging, qr/terminated by signal/), 0, 'a waiting pipeline ends in order when its server stops');
	ok(await_wait('lacks the slot'), 'the pipeline waits again after a restart');
	start_over();
	like(adopt($clone), qr/sends nothing yet, because the source lacks the slot/,
		'a second adoption does not take the slot of the first one for the original');
	follow_hint('the original');
	like(await_wait('still runs'), qr/still runs on ".*:${\ $production->port}" and follows another database/,
		'the hint for the original stops no relay that still runs');
	is_undisturbed($pid, 'a dump');
	start_over();
	$clone->stop;
};

# With "confirm": "disk" an idle relay writes no progress record, so its position in Kafka stands still.
query($production, q(CALL kafka.alter_relay('rc', options => '{"confirm": "disk"}')));
catch_up($production);
settle($production, 'rc');
$pid = worker_pid($production, 'rc');
my $snapshot = copy_disk($source, 'snapshot');
$snapshot->start;

subtest 'a snapshot of the disk, which has the slot, and equal options' => sub {
	is(query($snapshot, 'SELECT slot_name FROM pg_replication_slots'), 'kafka_relay_rc', 'the clone has the slot');
	query($snapshot, 'SELECT pg_switch_wal()');
	like(adopt($snapshot), qr/sends nothing yet, because the relay that it would replace still runs/,
		'an idle relay of production is noticed');
	is_undisturbed($pid, 'a snapshot');
	query($production, q(CALL kafka.pause('rc')));
	query($staging,    q(CALL kafka.pause('rc')));
	like(try_sql($staging, q(CALL kafka.resume('rc'))), qr/sends nothing yet/, 'staging waits while production pauses');
	start_over();
};

subtest 'a source that was restored from that snapshot' => sub {
	query($production, q(CALL kafka.resume('rc')));
	query($source, 'SELECT pg_switch_wal(); CREATE TEMPORARY TABLE filler ()') foreach 1 .. 2;
	is_undisturbed(worker_pid($production, 'rc'), 'its pause');
	lose_relay($production, $source);
	like(adopt($snapshot), qr/sends nothing yet, because Kafka has transactions up to \S+, which the source lacks/,
		"the pipeline waits, although production's pipeline is gone");
	follow_hint('the original');
	query($snapshot, q(INSERT INTO t VALUES (100, 'restored')));
	catch_up($staging);
	like(list_values('rc'), qr/^(?:production ){$rows}restored$/, 'after the hint for the original, it goes on');
	like(query($staging, 'SELECT kind, reason FROM kafka.warnings'), qr/^skipped\|.*the source has lost transactions/,
		'the table has a warning');
};

done_testing();
