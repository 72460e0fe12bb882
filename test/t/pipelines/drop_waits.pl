# drop_pipeline() loses nothing unasked: it waits for Kafka, or refuses without "force".
use strict;
use warnings;

use AutoRepair;
use Clones qw($REAL_PROBES);
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $node = new_node('main', "wal_keep_size = 64MB\n");
create_server($node);

# Such a pipeline sends a change only when somebody asks for it.
my %slow = (options => { checkpoint_interval => '10min', topic_partitions => 1 });

sub list_ids { return join ' ', values_of('after.id', consume($_[0])); }
sub count_pipelines { return query($_[0], 'SELECT count(*) FROM kafka.pipelines'); }

sub is_refused
{
	my ($name, $detail, $what) = @_;

	fails_with($node, "CALL kafka.drop_pipeline('$name')",
		qr/cannot drop pipeline "$name", because Kafka may lack.*DETAIL:  $detail.*\('$name', force => true\)/s, $what);
	return;
}

query($node, 'CREATE TABLE t (id int PRIMARY KEY)');
foreach my $case ([ dw_alone => '%s' ], [ dw_within => 'BEGIN; %s; COMMIT' ])
{
	my ($name, $frame) = @$case;

	create_pipeline($node, $name, tables => ['t'], %slow);
	query($node, "INSERT INTO t SELECT generate_series(1, 2000); SELECT kafka.produce('$name.events', 'paid')");
	query($node, sprintf $frame, "CALL kafka.drop_pipeline('$name')");
	is(list_ids("$name.public.t"), join(' ', 1 .. 2000), "$name: Kafka has each row");
	is_deeply([ map { $_->{payload} } consume("$name.events") ], ['paid'], "$name: Kafka has the event");
	query($node, 'DELETE FROM t');
}

query($node, 'INSERT INTO t SELECT generate_series(1, 2000)');
query($node, q(CALL kafka.create_pipeline('dw_new', 'kafka', tables => '{t}', options => '{"topic_partitions": 1}');
	CALL kafka.drop_pipeline_if_exists('dw_new')));
is(list_ids('dw_new.public.t'), join(' ', 1 .. 2000), 'the call waits for a snapshot');
query($node, 'DELETE FROM t');

subtest 'a record of produce() is sent, or its transaction fails' => sub {
	create_pipeline($node, 'dw_race', %slow);
	my $migration = $node->background_psql('postgres');

	foreach my $end (qw(ROLLBACK COMMIT))
	{
		$migration->query_safe(q(BEGIN; SET LOCAL client_min_messages = warning; CALL kafka.drop_pipeline('dw_race')));
		my $producer = background_sql($node, "SELECT kafka.produce('dw_race.events', '$end')");
		wait_until { query($node, 'SELECT count(*) FROM pg_locks WHERE NOT granted') ne '0' } 'the commit to wait';
		$migration->query_safe($end);
		$producer->{run}->finish;
		like($producer->{errors}, $end eq 'COMMIT' ? qr/was dropped after this transaction/ : qr/\A\z/, $end);
	}
	$migration->quit;
	is_deeply([ map { $_->{payload} } consume('dw_race.events') ], ['ROLLBACK'], 'Kafka has the committed record');
};

subtest 'the call waits for an automatic repair' => sub {
	my $call = q(CALL kafka.drop_pipeline('%s'));

	foreach my $case (
		[ dw_truncated => 'TRUNCATE %s', $call ],
		[ dw_widened => 'ALTER TABLE %s ADD n int DEFAULT 7', q(CALL kafka.drop_pipeline_if_exists('%s')) ],
		[ dw_migrated => 'TRUNCATE %s', "BEGIN ISOLATION LEVEL REPEATABLE READ; CREATE TEMP TABLE x (); $call; COMMIT" ])
	{
		my ($name, @statements) = @$case;

		table_pipeline($node, $name);
		query($node, sprintf $_, $name) foreach @statements;
		is_mirrored($node, "$name.public.$name", "TABLE $name", "$name: the topic equals its table");
	}

	query($node, 'CREATE SCHEMA s; CREATE TABLE s.t (id int PRIMARY KEY); INSERT INTO s.t VALUES (1), (2)');
	create_pipeline($node, 'dw_swap', options => { include => 's[.].*' });
	query($node, 'CREATE TABLE s.fresh (id int PRIMARY KEY); INSERT INTO s.fresh VALUES (2)');
	settle($node, 'dw_swap');
	query($node, 'BEGIN; DROP TABLE s.t; ALTER TABLE s.fresh RENAME TO t; COMMIT');
	query($node, sprintf $call, 'dw_swap');
	is_mirrored($node, 'dw_swap.s.t',     'TABLE s.t', 'after a swap the topic has the new table');
	is_mirrored($node, 'dw_swap.s.fresh', 'TABLE s.t', 'the topic that the swap has left gets no tombstone');
};

subtest 'the call waits for no repair that will not come, and refuses if one fails' => sub {
	query($node, <<'SQL');
CREATE TABLE keyless (n int); ALTER TABLE keyless REPLICA IDENTITY FULL; INSERT INTO keyless VALUES (1);
CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE parts_1 PARTITION OF parts DEFAULT;
INSERT INTO parts VALUES (1);
SQL
	create_pipeline($node, 'dw_lasting', tables => [qw(keyless parts)]);
	table_pipeline($node, $_) foreach qw(dw_own dw_owing);
	create_pipeline($node, 'dw_manual', tables => ['dw_owing'], options => { auto_repair => 'off' });

	set_failpoint($node, 'verify-table-locked:error');
	query($node, 'ALTER TABLE keyless ADD m int DEFAULT 1; DROP TABLE parts_1; TRUNCATE dw_owing');
	my $holder = $node->background_psql('postgres');
	$holder->query_safe('BEGIN; LOCK keyless');    # so that auto_repair can't give this table up
	is(query($node, "SELECT kafka.find_unsent('$_', '1min')"), '', "$_ owes no repair") foreach qw(dw_lasting dw_manual);
	$holder->quit;
	like(try_sql($node, q(CALL kafka.drop_pipeline('dw_lasting'))),
		qr/"dw_lasting" leaves topics that may differ.*\nDETAIL: .*: public.keyless, public.parts\.$/m,
		'the call names the tables whose warnings it drops');
	query($node, q(CALL kafka.drop_pipeline('dw_manual')));
	query($node, q(BEGIN; TRUNCATE dw_own; CALL kafka.drop_pipeline('dw_own'); COMMIT));

	# The next attempt is put off, as after many failures.
	wait_until {
		query($node, q(UPDATE kafka.warning SET retry_at = now() + '1 day' WHERE auto_repair ~ 'failed' RETURNING 1))
	}
	'a failed repair';
	fails_with($node, q(CALL kafka.drop_pipeline('dw_owing')),
		qr/DETAIL:  The pipeline has yet to repair the topic of table public.dw_owing: the repair has failed.*force/s,
		'a repair that fails is still owed');
	query($node, q(CALL kafka.drop_pipeline('dw_owing', force => true)));
	is(count_pipelines($node) . list_ids('dw_owing.public.dw_owing'), '01', 'force gives the repair up');
	set_failpoint($node, '');
};

subtest 'a standby that is promoted beside production drops its pipeline without sending' => sub {
	table_pipeline($node, 'dw_cloned');
	my $clone = new_standby($node, 'clone', 'dw_cloned', $REAL_PROBES);

	$clone->promote;
	query($clone, 'INSERT INTO dw_cloned VALUES (666)');
	wait_until { pipeline_field($clone, 'dw_cloned', 'cause') =~ /^(awaits_old_primary|clone)$/ } 'an answer';
	query($clone, q(CALL kafka.drop_pipeline('dw_cloned')));
	$clone->stop;
	query($node, q(INSERT INTO dw_cloned VALUES (2); CALL kafka.drop_pipeline('dw_cloned')));
	is(list_ids('dw_cloned.public.dw_cloned'), '1 2', 'the topic has only the rows of production');
};

subtest 'a pipeline that does not get on is dropped only by force' => sub {
	create_server($node, name => 'moved');
	create_pipeline($node, $_, tables => ['t']) foreach qw(dw_paused dw_off);
	create_pipeline($node, 'dw_away', tables => ['t'], server => 'moved');
	query($node, "CALL kafka.pause('$_')") foreach qw(dw_paused dw_off);
	query($node, q(ALTER SERVER moved OPTIONS (SET "bootstrap.servers" '127.0.0.1:1')));
	query($node, 'INSERT INTO t VALUES (1)');

	is_refused('dw_paused', 'The pipeline is paused', 'a paused pipeline');
	query($node, q(CALL kafka.resume('dw_paused'); CALL kafka.drop_pipeline('dw_paused')));
	is(list_ids('dw_paused.public.t'), '1', 'the refusal has kept its change');

	is_refused('dw_away', q(The pipeline's state is "retrying"), 'Kafka is away');
	query($node, q(CALL kafka.drop_pipeline('dw_away', force => true)));

	$node->append_conf('postgresql.conf', 'transactional_kafka.mode = off');
	$node->restart;
	query($node, q(CALL kafka.drop_pipeline('dw_off')));
	is(list_ids('dw_off.public.t'), '', 'in the mode off a pipeline is dropped without sending');
	is(count_pipelines($node) . query($node, 'SELECT count(*) FROM pg_replication_slots'), '00', 'nothing is left');
};

subtest 'a relay waits for the changes at its source' => sub {
	my ($source, $relay) = (new_source('source'), new_relay('relay'));

	query($source, 'CREATE TABLE orders (id int PRIMARY KEY)');
	create_relay($relay, 'dw', $source);
	create_pipeline($relay, 'dw_relay', options => { include => '.*', topic_partitions => 1 });
	stop_applying($relay, $source);
	query($source, 'INSERT INTO orders SELECT generate_series(1, 2000)');
	like(query($relay, q(SELECT kafka.find_unsent('dw_relay', '200ms'))), qr/^The relay has not received all changes/,
		'the wait of kafka-relay names a relay that lags');
	query($relay, q(ALTER SUBSCRIPTION kafka_relay_dw ENABLE));
	relay_becomes($relay, qr/^running/, 'the relay goes on');
	query($source, 'INSERT INTO orders SELECT generate_series(2001, 4000)');
	unlike(try_sql($relay, q(CALL kafka.drop_pipeline('dw_relay'))), qr/ERROR|may differ/,
		'the call names no table of a pipeline without warnings');
	is(list_ids('dw_relay.public.orders'), join(' ', 1 .. 4000), 'Kafka has each row');
	is(count_pipelines($relay), 0, 'the pipeline is gone');

	query($source, 'CREATE TABLE prices (id int PRIMARY KEY); INSERT INTO prices VALUES (1), (2)');
	catch_up($relay);
	query($relay, 'CREATE TABLE own (id int PRIMARY KEY)');
	create_pipeline($relay, "dw_$_", tables => [$_]) foreach qw(own prices);
	query($relay, "CALL kafka.pause('dw_$_')") foreach qw(own prices);
	query($source, 'BEGIN; TRUNCATE prices; INSERT INTO prices VALUES (3); COMMIT');
	fails_with($relay, q(CALL kafka.drop_relay('dw')),
		qr/cannot drop relay "dw", because Kafka may lack changes of pipeline "dw_prices".*is paused/s,
		'drop_relay refuses for a paused pipeline that sends a copy');
	query($relay, q(CALL kafka.resume('dw_prices'); CALL kafka.drop_relay('dw')));
	is_mirrored($source, 'dw_prices.public.prices', 'TABLE prices', 'drop_relay waits for the changes and the repair');
};

done_testing();
