# After a failover the pipeline decodes WAL of the old primary with the standby's catalogs, from which VACUUM may have
# removed rows. The old primary's replication slot prevents that, also without hot_standby_feedback. If that slot was
# lost, the pipeline stops and leaves nothing out in silence.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

# A repair would send the rows that accept_position() has skipped.
use_options(auto_repair => 'off');

my $primary = new_node('one', 'wal_keep_size = 1GB');    # for the standby
plan skip_all => 'from PostgreSQL 16 on the server invalidates such slots' if $primary->pg_version >= 16;
my $standby = PostgreSQL::Test::Cluster->new('two');

# VACUUM can't remove what any open snapshot still sees, and the pipeline's processes may have one.
sub vacuum_catalogs
{
	my ($held) = @_;
	my $kept = 0;

	wait_until
	{
		$primary->psql('postgres', 'VACUUM (VERBOSE) pg_class, pg_attribute', stderr => \my $report);
		$kept = $report =~ /\b[1-9]\d* (?:are dead but not yet removable|dead row versions cannot be removed yet)/;
		$held || !$kept
	}
	'VACUUM to remove the old rows';
	return $kept;
}

# The pipeline is paused while a table changes, so all of this is decoded after the failover.
sub write_unsent
{
	my ($id, $column) = @_;

	query($primary, "INSERT INTO altered VALUES ($id)");

	# At once, so that no position between them can be the first that is readable again.
	query($primary, "ALTER TABLE altered ADD COLUMN $column int; INSERT INTO altered VALUES ($id + 1)");
	return;
}

sub fail_over
{
	$primary->wait_for_catchup($standby);
	$primary->stop;
	$standby->promote;
	($primary, $standby) = ($standby, $primary);
	return;
}

create_server($primary);
table_pipeline($primary, 'altered');
$primary->backup('one');
$standby->init_from_backup($primary, 'one', has_streaming => 1);
$standby->append_conf('postgresql.conf', 'hot_standby_feedback = off');
$standby->start;
wait_for_state($standby, 'altered', 'standby');

# A transaction that gets its id early and writes late. Meanwhile both slots give up the rows that were deleted before it.
query($primary, 'CHECKPOINT; CREATE TABLE dropped (); DROP TABLE dropped');
my $late = $primary->background_psql('postgres');
my $xid = $late->query_safe('BEGIN; SELECT pg_current_xact_id()');
wait_until
{
	query($primary, 'CHECKPOINT');
	query($primary, q(SELECT kafka.produce('altered.noise', 'x', pipeline => 'altered')));
	settle($primary, 'altered');
	query($primary, "SELECT catalog_xmin FROM pg_replication_slots WHERE slot_type = 'logical'") eq $xid
}
"the primary's slot to need nothing older";
ok(!vacuum_catalogs(0), 'VACUUM removes what was deleted before');

query($primary, q(CALL kafka.pause('altered')));
$late->query_safe('INSERT INTO altered VALUES (2); COMMIT');
$late->quit;
write_unsent(3, 'a');
ok(vacuum_catalogs(1), "the primary's slot protects the catalogs");

# VACUUM may remove the rows of a table that is no catalog, and that a prepared transaction then empties.
query($primary, $_) foreach 'CREATE TABLE stage AS SELECT 1 AS id', 'DELETE FROM stage';
wait_until { query($primary, 'VACUUM stage'); query($primary, q(SELECT pg_relation_size('stage'))) eq '0' } 'VACUUM to remove the row';
query($primary, $_) foreach q(BEGIN; TRUNCATE stage; PREPARE TRANSACTION 'stage'), q(COMMIT PREPARED 'stage');
query($primary, $_) foreach 'REINDEX TABLE pg_class', 'VACUUM FULL pg_attribute', 'VACUUM FULL pg_class';
query($primary, q(BEGIN; INSERT INTO altered VALUES (5); PREPARE TRANSACTION 'open'));
fail_over();
query($primary, q(CALL kafka.resume('altered')));
query($primary, q(COMMIT PREPARED 'open'));
is_sent('altered', [ 1 .. 5 ]);

$standby->enable_streaming($primary);
$standby->start;
wait_for_state($standby, 'altered', 'standby');
query($primary, q(CALL kafka.pause('altered')));
query($primary, 'SELECT pg_drop_replication_slot(' . quote(pipeline_field($primary, 'altered', 'slot_name')) . ')');
write_unsent(6, 'b');
ok(!vacuum_catalogs(0), 'without the slot VACUUM removes what decoding needs');
query($primary, 'CHECKPOINT');
query($primary, 'INSERT INTO altered VALUES (8)');
fail_over();
query($primary, 'VACUUM FULL');    # new files hide nothing
resume_stops($primary, 'altered', 'slot_lost', 'VACUUM has removed rows of the catalogs') foreach 1, 2;
my ($accept) = pipeline_field($primary, 'altered', 'hint') =~ /^(CALL kafka\.accept_position\(.*?\))/;
query($primary, $accept);
query($primary, 'INSERT INTO altered VALUES (9)');
is_sent('altered', [ 1 .. 5, 8, 9 ]);

done_testing();
