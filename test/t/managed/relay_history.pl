# A relay compares its tables if and only if positions, timelines and a replay don't prove that it has all transactions.
# Its heartbeats write nothing at an idle source.
use strict;
use warnings;

use ManagedSource;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('relay');
my $last   = 0;

sub insert_row { return query($source, 'INSERT INTO t VALUES (' . ++$last . ')'); }

sub is_doubted
{
	my ($why, $name) = @_;

	insert_row();
	has_copies($relay, $source, $name, '^public.t');
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is(join('; ', slurp_file($relay->logfile) =~ /compares all tables with the source, because (.*)/g), $why,
		$why ? '... after one comparison' : '... without a comparison');
	truncate $relay->logfile, 0 or die "truncate: $!";
	return;
}

sub read_heartbeat { return query($relay, "SELECT heartbeat #>> '{$_[0]}' FROM kafka.relay"); }

# A copy of the disk has the slot in any version.
sub make_copy
{
	my ($name) = @_;
	my $copy = PostgreSQL::Test::Cluster->new($name, map { (install_path => $_) } $ENV{TK_SOURCE_INSTALL} || ());

	$copy->init_from_backup($source, $name);
	return $copy;
}

# A promotion begins a new timeline.
sub promote_copy
{
	my $copy = make_copy(@_);

	$copy->set_standby_mode;
	$copy->start;
	$copy->promote;
	$source = $copy;
	insert_row();
	query($relay, "CALL kafka.alter_relay('rh', " . quote(address_of($source)) . ')');
	return;
}

query($source, 'CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE unsent (id int)');
create_storing_relay($relay, 'rh', $source, q(include => 'public.t'));
create_pipeline($relay, 'rh', options => { include => '.*', topic_partitions => 1 });

# PostgreSQL itself writes some records after the last commit, so the first attempts may see WAL.
my $usage = 'SELECT pg_current_wal_insert_lsn(), pg_snapshot_xmax(pg_current_snapshot())';
ok( (   wait_until {
			my $before = query($source, $usage);
			catch_up($relay) foreach 1 .. 3;
			my $number = read_heartbeat('number');
			wait_until { read_heartbeat('number') >= $number + 2 } 'two more heartbeats';
			query($source, $usage) eq $before
		} 'a source without WAL'),
	'heartbeats and wait_for_relay() cost an idle source no WAL and no transaction id');

$source->safe_psql('template1', 'CREATE TABLE elsewhere AS SELECT generate_series(1, 1000)');
my $written = query($source, 'SELECT pg_current_wal_lsn()');
my $passed  = "SELECT confirmed_flush_lsn >= '$written' FROM pg_replication_slots";
ok((wait_until { query($source, $passed) eq 't' } 'the slot'), 'the slot passes the WAL of another database');

foreach my $attempt (1 .. 3)
{
	query($source, 'BEGIN; SET LOCAL synchronous_commit = off; INSERT INTO t VALUES (' . ++$last . '); COMMIT');
	catch_up($relay);
	is(query($relay, 'SELECT max(id) FROM t'), $last, "wait_for_relay() covers asynchronous commit $attempt");
}

# A fence on Aurora is a logical message.
query($source, q(CREATE FUNCTION pg_catalog.aurora_version() RETURNS text LANGUAGE sql RETURN '1'));
query($source, 'BEGIN; SET LOCAL synchronous_commit = off; INSERT INTO t VALUES (' . ++$last . '); COMMIT');
catch_up($relay);
is(query($relay, 'SELECT max(id) FROM t'), $last, 'wait_for_relay() covers an asynchronous commit on Aurora');
my $xmax = query($source, 'SELECT pg_snapshot_xmax(pg_current_snapshot())');
catch_up($relay);
is(query($source, 'SELECT pg_snapshot_xmax(pg_current_snapshot())'), $xmax, 'an idle Aurora gets no further commit');
query($source, 'DROP FUNCTION aurora_version');

# The crash takes the slot back to before the last row, so the relay gets that row's transaction again.
insert_row();
catch_up($relay);
my $witness = read_heartbeat('witness, position');
crash($source);
$source->start;
is_doubted('', 'the relay goes on after a crash of the source');
ok(logged($source, qr/START_REPLICATION SLOT \S+ LOGICAL $witness /), 'the stream has begun at the witness');

query($source, 'INSERT INTO unsent VALUES (1)');
$source->stop;
crash($relay);
$source->backup_fs_cold('switched');
$relay->start;
promote_copy('switched');
is_doubted('', '... and after a switchover, whose shutdown it has confirmed just before its own crash');

$source->stop;
$source->backup_fs_cold('behind');
$source->start;
query($source, 'INSERT INTO unsent SELECT generate_series(1, 20000)');
insert_row();
catch_up($relay);
$source->stop;
promote_copy('behind');
is_doubted('a failover of the source has taken back transactions', 'the relay goes on with a standby that was behind');
is_deeply([ map { /^\{"id":(\d+)\} c/ } list_changes('rh.public.t') ], [ 1 .. $last ],
	'... and has skipped no transaction of the new timeline');

# The restored source keeps its timeline, and has more WAL than the relay has applied when the relay reaches it.
foreach my $case ('lacks', 'has')
{
	catch_up($relay);
	$source->stop;
	$source->backup_fs_cold($case);
	$source->start;
	query($source, 'INSERT INTO unsent SELECT generate_series(1, 1000)');
	insert_row() if $case eq 'lacks';
	catch_up($relay);
	$source->stop;
	$source = make_copy($case);
	$source->start;
	insert_row() if $case eq 'has';
	query($source, 'INSERT INTO unsent SELECT generate_series(1, 20000)');
	query($relay, "CALL kafka.alter_relay('rh', " . quote(address_of($source)) . ')');
	is_doubted('the source was restored', "the relay notices a restored source that alone $case a row");
}

foreach my $loss (q(pg_replication_slot_advance('kafka_relay_rh', pg_current_wal_lsn())),
	q(pg_drop_replication_slot('kafka_relay_rh'), pg_create_logical_replication_slot('kafka_relay_rh', 'pgoutput')))
{
	catch_up($relay);
	$relay->stop;
	wait_until { query($source, 'SELECT bool_or(active) FROM pg_replication_slots') eq 'f' } 'the slot to be free';
	insert_row();
	query($source, "SELECT $loss");
	$relay->start;
	is_doubted("the relay's slot has passed transactions that the relay lacks", "the loss by $loss is mended");
}

my $alter = 'ALTER PUBLICATION ' . query($source, q(SELECT pubname FROM pg_publication_tables WHERE tablename = 't'));
query($source, "BEGIN; $alter SET (publish = ''); INSERT INTO t VALUES (0);
	$alter SET (publish = 'insert, update, delete, truncate'); COMMIT");
is_doubted('one of its publications at the source was altered', 'a loss by an altered publication is mended');

# Until version 2.0 each heartbeat has raised the number at the source, and has sent it in a message.
my $beat = q(UPDATE kafka_relay_rh.heartbeat SET number = number + 1;
	SELECT kafka_relay_rh.send(jsonb_build_object('heartbeat', number, 'at', now())) FROM kafka_relay_rh.heartbeat);
query($source, "BEGIN; $beat; $beat; COMMIT");
is_doubted('', 'the relay goes on after the heartbeats of version 2.0');
query($source, "BEGIN; $beat; UPDATE kafka_relay_rh.heartbeat SET number = number + 1; $beat; COMMIT");
is_doubted('heartbeats are missing, so the relay has missed transactions', 'a gap between such heartbeats shows');

query($source, 'DELETE FROM kafka_relay_rh.heartbeat');
run_hint($relay, relay_becomes($relay, qr/^failed\|its objects/, "the loss of the heartbeat's row shows"));
is_doubted('', '... and the hint works');

if (query($source, 'SHOW server_version_num') >= 150000)
{
	query($source, "BEGIN; $alter SET TABLE t WHERE (false); INSERT INTO t VALUES (-1); COMMIT");
	has_copies($relay, $source, 'a table that somebody has given a row filter is copied again', '^public.t');
	is(query($source, 'SELECT count(prqual) FROM pg_publication_rel'), '0', '... and published without it');
}

done_testing();
