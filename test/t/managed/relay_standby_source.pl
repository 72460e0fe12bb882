# A relay with the option "publication" follows a standby, also through its restart and its promotion.
# "make standby-source" fetches a PostgreSQL that can decode on a standby.
use strict;
use warnings;

use IPC::Run ();
use ManagedSource;
use PostgreSQL::Test::Utils qw(append_to_file);
use Test::More;
use TransactionalKafka;

my $primary = new_source('primary');
plan skip_all => 'a standby decodes from PostgreSQL 16 on' if $primary->pg_version < 16;

my $ROWS   = 20000;
my $script = PostgreSQL::Test::Utils::tempdir() . '/writes.sql';
my ($relay, $writers);

# Transactions commit in another order than that of their ids, so a standby's snapshot claims to see running ones.
append_to_file($script, <<"SQL");
\\set id random(1, $ROWS - 50)
\\set ms random(0, 40)
BEGIN;
SELECT pg_current_xact_id(), pg_sleep(:ms / 1000.0);
UPDATE counters SET n = n + 1 WHERE id IN (SELECT id FROM counters WHERE id BETWEEN :id AND :id + 50 ORDER BY id FOR UPDATE);
COMMIT;
SELECT pg_log_standby_snapshot() WHERE :ms = 0;
SQL

sub start_writers
{
	$writers = IPC::Run::start([ qw(pgbench -n -c 4 -R 60 -T 3600 -f), $script, $primary->connstr('postgres') ],
		'>&', '/dev/null');
	return;
}

sub create_call
{
	my ($source, $options) = @_;

	return "CALL kafka.create_relay('sb', " . quote(address_of($source) . ' user=reader') . ", options => '$options')";
}

sub create_heir
{
	create_pipeline($relay, 'sb', options => { include => '.*', topic_partitions => 1 });
	return;
}

# Checks that the topic ends with the table's rows, that no row has gone back, and that each change has come once.
sub has_counters
{
	my ($source, $name) = @_;
	my (%last, $steps_back);

	catch_up($relay);
	query($relay, q(SELECT kafka.wait_for_snapshots('sb')));
	foreach my $value (map { value($_) } consume('sb.public.counters'))
	{
		my ($id, $n) = @{ $value->{after} }{qw(id n)};

		$steps_back++ if defined $last{$id} && $n != $last{$id} + ($value->{op} eq 'u');
		$last{$id} = $n;
	}
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is($steps_back, undef, "no version is old, missing or repeated $name");
	return is(join(',', @last{ 1 .. $ROWS }), query($source, q(SELECT string_agg(n::text, ',' ORDER BY id) FROM counters)),
		"the topic equals the table $name");
}

query($primary, <<"SQL");
CREATE ROLE reader LOGIN REPLICATION IN ROLE pg_read_all_data;
CREATE TABLE counters (id int PRIMARY KEY, n int);
INSERT INTO counters SELECT generate_series(1, $ROWS), 0;
CREATE TABLE keyless (n int);
ALTER TABLE keyless REPLICA IDENTITY FULL;
INSERT INTO keyless VALUES (1);
CREATE TABLE docs (id int PRIMARY KEY, state text, body text);
ALTER TABLE docs ALTER body SET STORAGE EXTERNAL;
INSERT INTO docs VALUES (1, 'new', repeat('x', 3000));
CREATE PUBLICATION cdc FOR ALL TABLES;
SELECT pg_create_physical_replication_slot('standby');
SQL
$primary->backup('base');
my $standby = PostgreSQL::Test::Cluster->new('standby', install_path => $ENV{TK_SOURCE_INSTALL});
$standby->init_from_backup($primary, 'base', has_streaming => 1);
$standby->start;
$relay = new_relay('relay', "transactional_kafka.max_read_rate = 200kB\n");

like(try_sql($relay, create_call($standby, '{"allow_publications": ["cdc"]}')), qr/It is a standby/, 'a standby needs the option publication');
like(try_sql($relay, create_call($standby, '{"publication": "cdc"}')), qr/hot_standby_feedback.*primary_slot_name/s,
	'the error names each setting that the standby lacks');
$standby->append_conf('postgresql.conf', "hot_standby_feedback = on\nprimary_slot_name = standby");
$standby->restart;

start_writers();
query($relay, create_call($standby, '{"publication": "cdc"}'));
create_heir();
query($relay, q(SELECT kafka.wait_for_snapshots('sb')));
$standby->restart;
query($relay, q(SELECT kafka.resync('sb', 'counters')));
query($primary, $_) foreach q(ALTER TABLE docs RENAME state TO status), q(UPDATE docs SET status = 'read'),
  'CREATE TABLE later (id int PRIMARY KEY)', 'INSERT INTO later VALUES (1)';
query($relay, q(SELECT kafka.wait_for_snapshots('sb')));
$writers->kill_kill;
$primary->wait_for_catchup($standby);
has_counters($standby, 'after snapshots beside writers, and a restart');
is(query($primary, q(SELECT count(*) FROM pg_stat_activity WHERE usename = 'reader')), 0, 'the primary has no session');
is(scalar consume('sb.public.keyless'), 1, 'a table without ranges has its snapshot');
like((list_changes('sb.public.docs'))[-1], qr/ u .*"body":"x{3000}".*"status":"read"/,
	'an UPDATE after a migration has its large value');
is_deeply(fold_topic('sb.public.later'), ['{"id":1}'], 'a new table joins');

# An open transaction of the primary must not hold up a migration.
my $open = open_session($primary);
$open->('BEGIN; SELECT pg_current_xact_id()');
query($primary, $_) foreach 'ALTER TABLE later ADD n int', 'INSERT INTO later VALUES (2, 2)',
  'ALTER TABLE later ADD m int DEFAULT 3';
$primary->wait_for_catchup($standby);
catch_up($relay);
is(query($relay, q(SELECT count(*) FROM pg_attribute WHERE attrelid = 'later'::regclass AND attname IN ('n', 'm'))), 2,
	'the survey follows a migration beside an open transaction');
$open->('COMMIT');

# The source is idle, so the slot is at the end of its WAL.
$primary->wait_for_catchup($standby);
wait_until { query($standby, 'SELECT confirmed_flush_lsn = pg_last_wal_replay_lsn() FROM pg_replication_slots') eq 't' }
'the confirmed slot';
wait_until { "@{ fold_topic('sb.public.later') }" =~ /^(\{[^}]*"m":3[^}]*\} ?){2}$/ } 'the repair after ADD COLUMN';
lose_relay($relay, $standby);
$relay = new_relay('successor');
query($relay, create_call($standby, '{"publication": "cdc"}'));
create_heir();
start_writers();
relay_becomes($relay, qr/^running\|/, "a successor adopts the standby's slot");
$writers->kill_kill;
$primary->wait_for_catchup($standby);
$primary->stop;
$standby->promote;
query($standby, 'UPDATE counters SET n = n + 1 WHERE id <= 10');
has_counters($standby, 'after a promotion');
wait_until { query($standby, 'SELECT failover FROM pg_replication_slots') eq 't' } 'the failover slot'
  if $standby->pg_version >= 17;
$standby->restart;
query($standby, 'UPDATE counters SET n = n + 1 WHERE id <= 10');
has_counters($standby, 'after a restart on the new timeline');
ok(!logged($relay, qr/compares all tables/), 'nothing of this counts as a loss');

done_testing();
