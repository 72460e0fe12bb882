# drop_pipeline() loses nothing unasked: it waits for Kafka, or refuses without "force".
use strict;
use warnings;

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
	query($relay, q(CALL kafka.drop_pipeline('dw_relay')));
	is(list_ids('dw_relay.public.orders'), join(' ', 1 .. 4000), 'Kafka has each row');
	is(count_pipelines($relay), 0, 'the pipeline is gone');
};

done_testing();
