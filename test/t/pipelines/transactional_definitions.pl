# create_pipeline and drop_pipeline inside a transaction, as migration tools call them, and their conditional variants.
use strict;
use warnings;

use Launcher qw(freeze_launcher);
use Test::More;
use TransactionalKafka;

my $node = new_node('main', "transactional_kafka.max_pipelines = 4\nclient_min_messages = warning\n");
create_server($node);
query($node, <<'SQL');
CREATE TABLE t (id int PRIMARY KEY);
CREATE TABLE outbox (id uuid PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload jsonb);
CREATE FUNCTION run(command text) RETURNS void LANGUAGE plpgsql AS 'BEGIN EXECUTE command; END';
SQL

sub creation { return "CALL kafka.create_pipeline('$_[0]', 'kafka', '{t}', options => '" . ($_[1] // '{}') . "')"; }
sub list_pipelines { return query($node, q(SELECT string_agg(pipeline, ' ' ORDER BY pipeline) FROM kafka.pipelines)); }
sub get_messages { return ($node->psql('postgres', "SET client_min_messages = notice; $_[0]"))[2]; }

sub has_ids
{
	my ($pipeline, $ids, $name) = @_;

	settle($node, $pipeline);
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is_deeply([ sort { $a <=> $b } values_of('after.id', consume("$pipeline.public.t")) ], $ids, $name);
}

sub leaves_nothing
{
	my ($name) = @_;
	my $sql = <<'SQL';
SELECT concat_ws(' ', (SELECT count(*) FROM kafka.pipeline), (SELECT count(*) FROM kafka.pipeline_table),
	(SELECT count(*) FROM kafka.pipeline_state), (SELECT count(*) FROM kafka.checkpoint),
	(SELECT count(*) FROM kafka.written_topic WHERE topic NOT LIKE 'tx\_%'), (SELECT count(*) FROM kafka.live()),
	(SELECT count(*) FROM pg_publication), (SELECT count(*) FROM pg_replication_slots))
SQL
	my $counts;

	wait_until { $counts = query($node, $sql); $counts !~ /[1-9]/ } sub { "the clean-up, with $counts left" };
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is($counts, '0 0 0 0 0 0 0 0', $name);
}

subtest 'what is rolled back leaves nothing' => sub {
	my $create = creation('tx_never');

	query($node, "BEGIN; $create; ROLLBACK");
	query($node, "BEGIN; SAVEPOINT s; $create; ROLLBACK TO s; COMMIT");
	query($node, "BEGIN; $create; CALL kafka.drop_pipeline('tx_never'); COMMIT");
	query($node, "DO \$\$ BEGIN $create; RAISE 'no'; EXCEPTION WHEN raise_exception THEN END \$\$");
	fails_with($node, "BEGIN; $create; PREPARE TRANSACTION 'x'", qr/cannot PREPARE/, 'PREPARE TRANSACTION is refused');
	fails_with($node, join(';', 'BEGIN', (map { creation("tx_never$_") } 1 .. 5), 'COMMIT'),
		qr/no room for pipeline "tx_never5"/, 'so are more pipelines than the server can have');
	leaves_nothing('no trace');
};

subtest 'what relies on the stream is refused' => sub {
	my $create = creation('tx_never');
	my $outbox = '{"route": "outbox"}';
	my %refusals = (
		creation('tx_never', '{"snapshot": "none"}')                              => qr/needs a snapshot until/,
		qq($create; SELECT kafka.alter_pipeline('tx_never', '{"snapshot": "none"}')) => qr/needs a snapshot until/,
		"$create; SELECT kafka.add_table('tx_never', 'outbox', '$outbox')"        => qr/can't be an outbox until/,
		qq(CALL kafka.create_pipeline('tx_never', 'kafka', '{outbox}', NULL, '{"tables": {"outbox": $outbox}}')) =>
		  qr/can't be an outbox until/,
		creation('tx_never', '{"operations": "insert"}')        => qr/must send inserts and deletes of table public.t/,
		creation('tx_never', '{"operations": "update,delete"}') => qr/must send inserts and deletes/,
		qq($create; SELECT kafka.alter_pipeline('tx_never', '{"operations": "insert"}')) => qr/must send inserts and/,
		qq($create; SELECT kafka.set_table('tx_never', 't', '{"operations": "insert"}')) => qr/must send inserts and/,
		q(CREATE PUBLICATION p WITH (publish = 'insert'); CALL kafka.create_pipeline('tx_never', 'kafka', NULL, 'p')) =>
		  qr/must send inserts and deletes of its tables/,
		qq(CREATE PUBLICATION p; CALL kafka.create_pipeline('tx_never', 'kafka', NULL, 'p', '{"start_slot": "s"}')) =>
		  qr/"start_slot" can't be used inside a transaction block/,
		"$create; SELECT kafka.produce('tx_never', 'x')"                         => qr/"tx_never" does not capture yet/,
		"$create; SELECT kafka.produce('tx_never', 'x', pipeline => 'tx_never')" => qr/"tx_never" does not capture yet/);

	fails_with($node, "BEGIN; $_; COMMIT", $refusals{$_}, $_) for sort keys %refusals;
	leaves_nothing('no trace');
};

subtest 'the slot follows the commit, and the snapshot has the rows from before it' => sub {
	my $writer = $node->background_psql('postgres');

	$writer->query_safe('BEGIN; INSERT INTO t VALUES (1)');
	query($node, 'BEGIN; INSERT INTO t VALUES (2); ' . creation('tx_first') . '; INSERT INTO t VALUES (3); COMMIT');
	query($node, 'INSERT INTO t VALUES (4)');
	is(state($node, 'tx_first'), 'starting', 'the commit has not waited for the open transaction');
	my $blocker = $writer->query_safe('SELECT pg_backend_pid()');
	like((wait_until { pipeline_field($node, 'tx_first', 'reason') } 'a reason'),
		qr/slot waits for transaction \d+, which is running in process $blocker$/, 'the reason names it');
	fails_with($node, q(SELECT kafka.produce('tx_produced', 'early')), qr/does not capture yet/, 'produce() fails');
	fails_with($node, q(SELECT kafka.add_table('tx_first', 'outbox', '{"route": "outbox"}')),
		qr/can't be an outbox until/, 'so does a later migration that adds an outbox');

	query($node, 'BEGIN; ' . creation('tx_waiting') . '; COMMIT');
	my $slots = 'SELECT count(*) FROM pg_replication_slots';
	wait_until { query($node, $slots) eq '2' } 'two unfinished slots';
	query($node, q(BEGIN; CALL kafka.drop_pipeline('tx_waiting'); COMMIT));
	ok((wait_until { query($node, $slots) eq '1' } 'the end of a slot'), 'a drop ends the wait for a slot');

	my $migration = $node->background_psql('postgres');
	$migration->query_safe('BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT 1');
	$writer->query_safe('COMMIT');
	$writer->quit;
	is($migration->query_safe(q(SELECT kafka.wait_for(pipeline => 'tx_first', timeout => '300s'))), 't', 'it starts');
	$migration->query_safe(q(SELECT kafka.add_table('tx_first', 'outbox', '{"route": "outbox"}'); COMMIT));
	$migration->quit;
	is(pipeline_field($node, 'tx_first', 'cardinality(tables)'), 2, 'a transaction that is older than the slot adds an outbox');
	all_sent($node, 'tx_first');
	query($node, q(INSERT INTO t VALUES (5); SELECT kafka.produce('tx_produced', 'in time')));
	has_ids('tx_first', [ 1 .. 5 ], 'each row is sent once');
};

subtest 'a drop takes effect at the commit' => sub {
	my $migration = $node->background_psql('postgres');
	my $worker    = worker_pid($node, 'tx_first');

	$migration->query_safe(q(BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1));
	query($node, 'INSERT INTO t VALUES (6)');
	all_sent($node, 'tx_first');
	$migration->query_safe(q(CALL kafka.drop_pipeline('tx_first')));
	is($migration->query_safe('SELECT count(*) FROM kafka.pipelines'), 0, 'the migration sees no pipeline');
	query($node, 'INSERT INTO t VALUES (7)');
	has_ids('tx_first', [ 1 .. 7 ], 'the pipeline sends meanwhile');
	$migration->query_safe(q(ROLLBACK; BEGIN; SAVEPOINT s; CALL kafka.drop_pipeline('tx_first'); ROLLBACK TO s));
	$migration->query_safe('ROLLBACK');
	$migration->quit;
	is(worker_pid($node, 'tx_first'), $worker, 'a rollback leaves its worker alone');

	query($node, q(BEGIN; SAVEPOINT s; CALL kafka.drop_pipeline('tx_first'); ROLLBACK TO s; )
		  . q(SELECT kafka.produce('tx_produced', 'after a savepoint'); COMMIT));
	all_sent($node, 'tx_first');
	is_deeply([ sort map { $_->{payload} } consume('tx_produced') ], [ 'after a savepoint', 'in time' ], 'produce()');
	fails_with($node, q(BEGIN; CALL kafka.drop_pipeline('tx_first'); PREPARE TRANSACTION 'x'),
		qr/cannot PREPARE/, 'PREPARE TRANSACTION is refused');
	fails_with($node, q(BEGIN; CALL kafka.drop_pipeline('tx_first'); SELECT kafka.produce('tx_produced', 'lost')),
		qr/has no pipeline/, 'produce() does not use the dropped pipeline');
	query($node, q(SELECT run($$CALL kafka.drop_pipeline('tx_first')$$)));
	leaves_nothing('a function has dropped it');
};

subtest 'one transaction replaces a pipeline' => sub {
	my $create  = creation('tx_replaced', '{"transactional_id_prefix": "tx_own"}');
	my $replace = "BEGIN; CALL kafka.drop_pipeline('tx_replaced'); $create";

	query($node, 'DELETE FROM t WHERE id > 1');
	query($node, "SELECT run(\$\$$create\$\$)");
	has_ids('tx_replaced', [1], 'a function has created it');
	fails_with($node, "$replace; SELECT kafka.produce('tx_produced', 'lost', pipeline => 'tx_replaced')",
		qr/does not capture yet/, 'produce() does not use the old one');
	my $produce = q(SELECT kafka.produce('tx_produced', 'lost'));
	fails_with($node, "BEGIN; $produce; CALL kafka.drop_pipeline('tx_replaced')",
		qr/cannot drop pipeline "tx_replaced" in a transaction that has called produce/, 'nor before the drop');

	query($node, "BEGIN; $produce; PREPARE TRANSACTION 'produced'");
	fails_with($node, "SET lock_timeout = '50ms'; $_", qr/lock timeout/, "a prepared record holds up: $_")
	  for $replace, q(CALL kafka.drop_pipeline('tx_replaced'));
	query($node, q(ROLLBACK PREPARED 'produced'));

	my @ends     = ('COMMIT', q(PREPARE TRANSACTION 'late'), 'ROLLBACK TO s; COMMIT');
	my %sessions = map { $_ => $node->background_psql('postgres', on_error_stop => 0) } @ends;
	$_->query_safe("BEGIN; SAVEPOINT s; $produce") for values %sessions;
	query($node, "$replace; INSERT INTO t VALUES (2); COMMIT");
	foreach my $end (@ends)
	{
		my ($state) = $sessions{$end}->query("$end;\n\\echo :SQLSTATE");

		is($state, $end =~ /ROLLBACK/ ? '00000' : '55000', "after the drop: $end");
		$sessions{$end}->quit;
	}
	has_ids('tx_replaced', [ 1, 1, 2 ], 'the new one begins with its own snapshot');
};

subtest 'a crash right after the commit' => sub {
	freeze_launcher($node);
	query($node, q(BEGIN; CALL kafka.drop_pipeline('tx_replaced'); ) . creation('tx_crashed') . '; COMMIT');
	query($node, 'INSERT INTO t VALUES (3)');
	is(query($node, q(SELECT count(*) FROM pg_replication_slots LEFT JOIN kafka.pipelines p USING (slot_name) )
			  . 'WHERE p.pipeline IS NULL'), 1, 'the old slot is still there');
	crash($node);
	$node->start;
	has_ids('tx_crashed', [ 1 .. 3 ], 'the new pipeline starts');
	query($node, q(BEGIN; CALL kafka.drop_pipeline('tx_crashed'); COMMIT));
	leaves_nothing('and nothing is left of the old one');
};

subtest 'a script can run twice' => sub {
	my $create = q(CALL kafka.create_pipeline_if_not_exists('tx_twice', 'kafka', tables => '{t}'));
	my $drop   = q(CALL kafka.drop_pipeline_if_exists('tx_twice'));
	my $first  = $node->background_psql('postgres');

	$first->query_safe("BEGIN; $create");
	my $second = background_sql($node, $create);
	wait_until { query($node, 'SELECT count(*) FROM pg_locks WHERE NOT granted') ne '0' } 'the second call to wait';
	$first->query_safe('COMMIT');
	$first->quit;
	ok($second->{run}->finish, 'also at the same time') or diag $second->{errors};
	like(get_messages($create), qr/NOTICE:  pipeline "tx_twice" already exists, skipping/, 'it says what it skips');
	is(list_pipelines(), 'tx_twice', 'there is one pipeline');

	query($node, 'CREATE ROLE stranger');
	fails_with($node, "SET ROLE stranger; $drop", qr/must be owner of pipeline/, 'only the owner drops it');
	query($node, $drop);
	like(get_messages($drop), qr/NOTICE:  pipeline "tx_twice" does not exist, skipping/, 'the second drop is skipped');
	leaves_nothing('no trace');
};

$node->stop;
done_testing();
