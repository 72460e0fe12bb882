# The option standby_confirms: Kafka gets only what an asynchronous standby has, so that a failover can't lose it.
use strict;
use warnings;

use IPC::Run ();
use Test::More;
use TransactionalKafka;

my $primary = new_node('primary', 'wal_keep_size = 1GB');    # for the standbys
$primary->backup('online');
my $standby = PostgreSQL::Test::Cluster->new('standby');
$standby->init_from_backup($primary, 'online', has_streaming => 1);
$standby->start;

create_server($primary);
table_pipeline($primary, 'confirmed', options => { standby_confirms => 1, checkpoint_interval => 0 });

#
# Nobody but a standby counts
#
$standby->stop;
my $backup = IPC::Run::start(
	[ 'pg_basebackup', '-d', $primary->connstr('postgres'), '-D', $primary->backup_dir . '/slow', '--checkpoint=fast', '--max-rate=32' ],
	'>&', \my $progress);
wait_until { query($primary, q(SELECT string_agg(state, ' ' ORDER BY state) FROM pg_stat_replication WHERE flush_lsn IS NOT NULL OR state = 'backup')) eq 'backup streaming' }
'pg_basebackup, which copies files and streams WAL';
query($primary, q(SELECT pg_create_logical_replication_slot('decoder', 'test_decoding')));
my $decoder = IPC::Run::start([ 'pg_recvlogical', '-d', $primary->connstr('postgres'), '-S', 'decoder', '--start', '-n', '-f', '/dev/null' ]);
wait_until { query($primary, q(SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming')) eq '2' } 'a reader of decoded changes';
query($primary, 'INSERT INTO confirmed VALUES (2)');
is(query($primary, q(SELECT kafka.wait_for(timeout => '1s'))), 'f', 'Kafka does not get what no standby has');
is_deeply([ values_of('after.id', consume('confirmed.public.confirmed', isolation => 'read_uncommitted')) ], [1], '… not even in an open transaction');
wait_until { pipeline_field($primary, 'confirmed', 'reason') =~ /waits until 1 standbys have the newest WAL .* 0 are connected/ }
'the pipeline to say that it waits';
is(state($primary, 'confirmed'), 'running', '… while it is running');
$standby->start;
is_sent('confirmed', [ 1, 2 ]);
is(pipeline_field($primary, 'confirmed', 'reason'), '', '… and the reason goes when the standby is back');

$_->kill_kill foreach $decoder, $backup;

#
# A process that starts without a standby can't read up to its start position. Its copy must have the rows before it.
#
table_pipeline($primary, 'recopied', options => { standby_confirms => 1 });
$standby->stop;
with_new_worker {
	query($primary, q(SELECT kafka.set_table('recopied', 'recopied', '{"topic": "recopied"}'), kafka.resync('recopied')))
} $primary, 'recopied';
wait_until { pipeline_field($primary, 'recopied', 'reason') =~ /waits until 1 standbys/ } 'the new process to wait';
$standby->start;
settle($primary, 'recopied');
is_deeply([ values_of('after.id', consume('recopied')) ], [1], 'resync() without a standby leaves out no row');

#
# A standby that is promoted must know which transactional ids to fence.
#
$standby->stop;
query($primary, q(SELECT kafka.alter_pipeline('recopied', '{"transactional_id_prefix": "unconfirmed"}')));
wait_until {
	query($primary, q(SELECT state = 'starting' AND reason ~ 'standbys' FROM kafka.pipelines WHERE pipeline = 'recopied')) eq 't'
}
'the start to wait';
is(query($primary, q(SELECT DISTINCT state FROM kafka.kafka_transactions WHERE transactional_id ^@ 'unconfirmed.')),
	'Empty', 'new transactional ids are not used before a standby knows them');
$standby->start;
query($primary, 'INSERT INTO recopied VALUES (2)');
settle($primary, 'recopied');
is_deeply([ values_of('after.id', consume('recopied')) ], [ 1, 2 ], '… and then they are');
query($primary, q(CALL kafka.drop_pipeline('recopied', force => true)));

#
# PostgreSQL or Patroni may copy the slot's position to a standby, so it must not be ahead of the standby's catalog.
#
query($primary, 'CREATE TABLE unpublished ()');
all_sent($primary, 'confirmed');
$standby->stop;
query($primary, q(CALL kafka.pause('confirmed')));
is(query($primary, q(SELECT confirmed_flush_lsn < stop_lsn FROM pg_replication_slots, kafka.pipeline_state WHERE plugin = 'pgoutput')),
	't', 'pause() without a standby does not move the slot');
query($primary, q(CALL kafka.resume('confirmed')));

#
# The way out without a standby
#
query($primary, 'INSERT INTO confirmed VALUES (3)');
query($primary, q(SELECT kafka.alter_pipeline('confirmed', '{"standby_confirms": 0}')));
is_sent('confirmed', [ 1 .. 3 ]);

#
# Two failovers in a row: the second standby has never heard of the first one, which then has written nothing to Kafka
#
$standby->start;
$primary->backup('second');
my $second = PostgreSQL::Test::Cluster->new('second');
$second->init_from_backup($primary, 'second', has_streaming => 1);
$second->start;
wait_for_state($_, 'confirmed', 'standby') foreach $standby, $second;
query($primary, q(SELECT kafka.alter_pipeline('confirmed', '{"standby_confirms": 1}')));
query($primary, 'INSERT INTO confirmed VALUES (4)');
is_sent('confirmed', [ 1 .. 4 ]);
$primary->wait_for_catchup($_) foreach $standby, $second;
crash($primary);
$standby->promote;
wait_until { pipeline_field($standby, 'confirmed', 'reason') =~ /waits until 1 standbys have the newest WAL/ } 'the first one to wait for a standby';
crash($standby);
$second->promote;
query($second, q(SELECT kafka.alter_pipeline('confirmed', '{"standby_confirms": 0}')));
query($second, 'INSERT INTO confirmed VALUES (5)');
is_sent('confirmed', [ 1 .. 5 ]);

done_testing();
