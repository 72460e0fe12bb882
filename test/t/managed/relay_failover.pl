# From version 17 on, a relay's slot survives a failover of the source. create_relay() tells if it would not.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source  = new_source('source', "hot_standby_feedback = on\n");
my $relay   = new_relay('relay');
my $standby = PostgreSQL::Test::Cluster->new('standby', map { (install_path => $_) } $ENV{TK_SOURCE_INSTALL} || ());
my $slot    = q(FROM pg_replication_slots WHERE slot_name = 'kafka_relay_rf');
my $emitted = 0;

sub emit
{
	my ($node) = @_;

	$emitted++;
	query($node, "BEGIN; INSERT INTO outbox VALUES ($emitted, 'rf', 'k', '$emitted'); DELETE FROM outbox; COMMIT");
	return;
}

query($source, 'CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, payload jsonb)');
query($source, q(SELECT pg_create_physical_replication_slot('spare', true)));
$source->backup('base');
$standby->init_from_backup($source, 'base', has_streaming => 1);
$standby->append_conf('postgresql.conf', 'primary_slot_name = spare');
$standby->start;
$source->wait_for_catchup($standby);

my $create = "CALL kafka.create_relay('rf', " . quote(sprintf 'host=%s,%s port=%d,%d dbname=postgres %s',
	$source->host, $standby->host, $source->port, $standby->port, 'target_session_attrs=primary') . ')';
my $said = try_sql($relay, $create);
like($said, qr/WARNING: .*would not survive a failover/, 'create_relay() tells of a standby that would lack the slot');
if (query($source, 'SHOW server_version_num') < 170000)
{
	like($said, qr/Before version 17/, '... because of its version');
	done_testing();
	exit;
}
like($said, qr/sync_replication_slots = on.*synchronized_standby_slots to 'spare'/s, '... with the settings');
$source->append_conf('postgresql.conf', 'synchronized_standby_slots = spare');
$source->reload;
$standby->append_conf('postgresql.conf',
	"sync_replication_slots = on\nprimary_conninfo = " . quote(address_of($source)));
$standby->restart;
wait_until { query($source, q(SELECT pid FROM pg_stat_activity WHERE application_name ~ 'slotsync')) } 'the standby';
unlike(try_sql($relay, "CALL kafka.drop_relay('rf'); $create"), qr/WARNING|ERROR/, '... which end the warning');
is(query($source, "SELECT failover $slot"), 't', 'a new relay has a failover slot');
query($relay, q(CALL kafka.resync_relay('rf')));
is(query($source, "SELECT failover $slot"), 't', '... also after resync_relay()');

stop_applying($relay, $source);
$source->safe_psql('postgres', 'ALTER_REPLICATION_SLOT kafka_relay_rf (FAILOVER false)', replication => 'database');
query($relay, 'ALTER SUBSCRIPTION kafka_relay_rf ENABLE');
catch_up($relay);
is(query($source, "SELECT failover $slot"), 't', 'the slot of an existing relay becomes one');

create_pipeline($relay, 'rf', options => { include => '.*', tables => { outbox => { route => 'outbox' } } });
emit($source);
$standby->stop;
emit($source);
relay_becomes($relay, qr/^retrying\|its slot waits for a standby.*"spare"/, 'the state names a missing standby');
$standby->start;
wait_until {
	query($source, 'SELECT pg_log_standby_snapshot()');
	query($standby, "SELECT synced AND NOT temporary AND invalidation_reason IS NULL $slot") eq 't'
} 'the copy of the slot';
emit($source);
catch_up($relay);

stop_applying($relay, $source);
emit($source);
$source->stop;
$standby->promote;
emit($standby);
query($relay, 'ALTER SUBSCRIPTION kafka_relay_rf ENABLE');
catch_up($relay);
is_deeply([ map { $_->{payload} } consume('outbox.event.rf') ], [ 1 .. $emitted ], 'a failover loses no event');
is(query($relay, q(SELECT count(*) FROM kafka.warnings WHERE kind = 'skipped')), '0',
	'... and gives no warning of that');

done_testing();
