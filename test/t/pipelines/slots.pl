# Orphaned slots, and dropped databases. A slot is dropped only if a scout has found that it belongs to no definition.
use strict;
use warnings;

use IPC::Run ();
use Test::More;
use TransactionalKafka;

my $node = new_node('main', 'transactional_kafka.max_pipelines = 8');
create_server($node);

sub slots
{
	my ($database) = @_;
	return query($node,
		q(SELECT coalesce(string_agg(slot_name, ' ' ORDER BY slot_name COLLATE "C"), '') FROM pg_replication_slots WHERE database = ) . quote($database));
}

sub oid { return query($node, 'SELECT oid FROM pg_database WHERE datname = ' . quote($_[0])); }

sub make_slot
{
	my ($name, $database, $plugin) = @_;
	$plugin ||= 'pgoutput';
	query($node, "SELECT pg_create_logical_replication_slot('$name', '$plugin')", database => $database);
	return $name;
}

sub pipeline_in
{
	my ($database, $name) = @_;
	query($node, 'CREATE TABLE IF NOT EXISTS t (id int PRIMARY KEY)', database => $database);
	create_pipeline($node, $name, tables => ['t'], database => $database);
	return;
}

#
# Definitions in every state, and slots of every kind
#
my $here = oid('postgres');
my $first = make_slot("tk_${here}_9001");
pipeline_in('postgres', $_) foreach qw(running paused failed restored dropping without);
query($node, "CALL kafka.pause('$_')") foreach qw(paused restored dropping without);

# a failed pipeline: a sticky state
my ($id) = split /\|/, query($node, q(SELECT pipeline_id FROM kafka.pipeline WHERE name = 'failed'));
query($node, "SET session_replication_role = replica; DROP PUBLICATION tk_${id}_insert");
is_stopped($node, 'failed', 'failed', 'publication "tk_\d+_insert" was dropped');

# "restored" has a definition without state; "dropping" is a drop_pipeline() that was interrupted; "without" is a state
# without its pipeline
query($node, q(DELETE FROM kafka.pipeline_state s USING kafka.pipeline p WHERE p.pipeline_id = s.pipeline_id AND name = 'restored'));
query($node, q(UPDATE kafka.pipeline SET dropping = true, enabled = false WHERE name = 'dropping'));
my $nobodys = pipeline_field($node, 'without', 'slot_name');
query($node, q(DELETE FROM kafka.pipeline WHERE name = 'without'));
my @claimed = map { pipeline_field($node, $_, 'slot_name') } qw(running paused failed restored dropping);
my @other = (
	make_slot("tk_${here}_9002", undef, 'test_decoding'),    # another plugin
	make_slot("tk_${here}_09003"),                           # a number that is written otherwise
	make_slot("tk_${here}_0"), make_slot("tk_${here}_9004_x"), make_slot("tk_${here}_99999999999"),
	make_slot('tk_1_9005'),                                  # of this database, named as of another one
	make_slot('mine'));
query($node, "SELECT pg_create_physical_replication_slot('tk_${here}_9006')");
my $last = make_slot("tk_${here}_9007");

$node->restart;
wait_until { my $slots = slots('postgres'); !grep { $slots =~ /\b$_\b/ } $first, $last, $nobodys } 'the slots that are nobody\'s to go';
is(slots('postgres'), join(' ', sort @claimed, @other), 'slots of all definitions, and of others, stay');
is(query($node, "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'tk_${here}_9006'"), 1, '… a physical one too');
wait_for_state($node, 'running', 'running');
query($node, q(CALL kafka.drop_pipeline('dropping', force => true)));
is(query($node, q(SELECT count(*) FROM kafka.pipeline WHERE name = 'dropping')), 0, 'a drop_pipeline() that did not end is called again');
query($node, "CALL kafka.drop_pipeline('$_', force => true)") foreach qw(paused failed restored running);
is(slots('postgres'), join(' ', sort @other), '… and each pipeline takes its slot along');
query($node, "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots");

#
# A scout that can't read the definitions drops nothing.
#
query($node, "CREATE DATABASE $_") foreach qw(closed crowded);
create_server($node, database => $_) foreach qw(closed crowded);
pipeline_in('closed', 'closed_runs');
pipeline_in('crowded', 'crowded_runs');
my ($closed, $crowded) = map { query($node, 'SELECT slot_name FROM kafka.pipelines', database => $_) } qw(closed crowded);
my $orphan = make_slot('tk_' . oid('closed') . '_9001', 'closed');
query($node, 'ALTER DATABASE closed ALLOW_CONNECTIONS false');
query($node, 'ALTER DATABASE crowded CONNECTION LIMIT 0');
make_slot("tk_${here}_9001");
$node->restart;
wait_until { slots('postgres') eq '' } 'a slot that is nobody\'s in a database that can be looked into';
is(slots('closed'), join(' ', sort $closed, $orphan), 'in a database that allows no connection no slot is dropped');
query($node, 'INSERT INTO t VALUES (1)', database => 'crowded');
is(query($node, q(SELECT kafka.wait_for(timeout => '300s')), database => 'crowded'), 't', 'a connection limit of 0 is no obstacle to a pipeline');
is(slots('crowded'), $crowded, '… and its slot is the same');
query($node, 'ALTER DATABASE closed ALLOW_CONNECTIONS true');
wait_until { slots('closed') eq $closed } 'the orphan of a database that is open again to go';
query($node, 'INSERT INTO t VALUES (1)', database => 'closed');
is(query($node, q(SELECT kafka.wait_for(timeout => '300s')), database => 'closed'), 't', 'a pipeline of a database that was closed continues');
is_deeply([ values_of('after.id', consume_until('closed_runs.public.t', 1)) ], [1], '… and its records arrive once');

# a database that was closed while a pipeline runs, and one whose DROP DATABASE was interrupted
query($node, 'CREATE DATABASE invalid');
query($node, q(UPDATE pg_database SET datconnlimit = -2 WHERE datname = 'invalid'));
query($node, 'ALTER DATABASE closed ALLOW_CONNECTIONS false');
my $log = -s $node->logfile;
make_slot("tk_${here}_9001");
$node->restart;
wait_until { slots('postgres') eq '' } 'a slot that is nobody\'s to go';
make_slot("tk_${here}_9001");
query($node, 'ALTER DATABASE postgres CONNECTION LIMIT -1');
wait_until { slots('postgres') eq '' } 'one that is looked at after all databases to go';
is(logged($node, qr/FATAL:  (database "closed" is not currently|cannot connect to invalid)/, $log), 0,
	'no scout knocks at a database that can\'t be connected to');
query($node, 'ALTER DATABASE closed ALLOW_CONNECTIONS true');
wait_until { query($node, 'SELECT state FROM kafka.pipelines', database => 'closed') eq 'running' } 'a pipeline to start when its database opens';
query($node, 'DROP DATABASE invalid');

#
# The cost of a new pipeline for the others
#
my (undef, undef, $notices) = $node->psql('postgres', q(CALL kafka.create_pipeline('bounded', 'kafka')));
unlike($notices, qr/max_slot_wal_keep_size/, 'create_pipeline() asks for no limit, because a pipeline gives way by itself');
query($node, q(CALL kafka.drop_pipeline('bounded', force => true)));

#
# DROP DATABASE
#
fails_with($node, 'DROP DATABASE closed',
	qr/database "closed" is in use by pipeline "closed_runs" of transactional_kafka.*HINT:  Use DROP DATABASE/s,
	'a database with a running pipeline is not dropped');
is(query($node, q(SELECT state FROM kafka.pipelines), database => 'closed'), 'running', '… and nothing happened to the pipeline');
query($node, 'CREATE ROLE stranger');
fails_with($node, 'SET SESSION AUTHORIZATION stranger; DROP DATABASE closed', qr/must be owner of database closed/, '… and a role without permission learns nothing more');

my $way = <<'SQL';
\c closed
SELECT format('CALL kafka.pause(%L)', pipeline) FROM kafka.pipelines \gexec
\c postgres
DROP DATABASE closed;
SQL
my $errors;
ok(IPC::Run::run([ 'psql', '-Xq', '-v', 'ON_ERROR_STOP=1', '-d', $node->connstr('postgres') ], '<', \$way, '>', \my $output, '2>', \$errors),
	'a database whose pipelines are paused')
  or diag $errors;
is(query($node, q(SELECT count(*) FROM pg_database WHERE datname = 'closed')), 0, '… is dropped');
is(query($node, "SELECT count(*) FROM pg_replication_slots WHERE slot_name IN ('$closed', '$orphan')"), 0, '… with its slots');
query($node, q(CALL kafka.drop_pipeline('crowded_runs', force => true)), database => 'crowded');
query($node, 'DROP DATABASE crowded');

# Pipelines that were stopped in different ways. Afterwards the server gets as many as it can have at a time, so the
# dropped ones must leave nothing behind.
foreach my $round (1 .. by_tier(1, 3))
{
	query($node, 'CREATE DATABASE doomed');
	create_server($node, database => 'doomed');
	pipeline_in('doomed', "doomed_$_") foreach 1 .. 5;
	is(query($node, 'SELECT count(*) FROM kafka.stat_pipelines WHERE pid IS NOT NULL', database => 'doomed'), 5, "round $round: five pipelines run");

	# 1, 2: sticky; 3, 4: paused; 5: its Kafka cluster is down
	query($node, join(';', 'SET session_replication_role = replica', map { "DROP PUBLICATION tk_${_}_insert" } 1, 2), database => 'doomed');
	query($node, "CALL kafka.pause('doomed_$_')", database => 'doomed') foreach 3, 4;
	wait_until { query($node, q(SELECT count(*) FROM kafka.pipelines WHERE state = 'failed'), database => 'doomed') eq '2' } 'two sticky states';
	query($node, q(ALTER SERVER kafka OPTIONS (SET "bootstrap.servers" 'localhost:1')), database => 'doomed');
	wait_until { query($node, q(SELECT state FROM kafka.pipelines WHERE pipeline = 'doomed_5'), database => 'doomed') eq 'retrying' } 'one that is retried';

	# FORCE may or may not find a process of the last one
	query($node, 'DROP DATABASE doomed WITH (FORCE)');
	is(query($node, 'SELECT count(*) FROM pg_replication_slots'), 0, '… and its slots are gone with it');
}
my $workers = q(SELECT count(*) FROM pg_stat_activity WHERE backend_type LIKE 'transactional_kafka pipeline%');
ok((wait_until { query($node, $workers) eq '0' } 'the end of all workers'), 'no process is left');
pipeline_in('postgres', "again_$_") foreach 1 .. 8;
is(query($node, q(SELECT count(*) FROM kafka.pipelines WHERE state = 'running')), 8, 'all places for pipelines are free again');
query($node, "CALL kafka.drop_pipeline('again_$_', force => true)") foreach 1 .. 8;

done_testing();
