# pg_upgrade: pipelines go on in the new server, and nothing is lost or sent twice. The new server has the same major
# version as the old one, unless test/check was given another PostgreSQL for it (TK_NEW_PG_CONFIG, see test/run/matrix).
use strict;
use warnings;

use Hints qw(follow_state_hint follow_warning_hint);
use Installation qw(install);
use Test::More;
use TransactionalKafka;
use Verify qw(repair verify);

use PostgreSQL::Test::RecursiveCopy;
use PostgreSQL::Test::Utils;

my $old_install = install('pg_config', delete $ENV{TK_STAGE});
my $new_install = $ENV{TK_NEW_PG_CONFIG} ? install($ENV{TK_NEW_PG_CONFIG}, $ENV{TK_NEW_STAGE}) : $old_install;

# Whether there are checksums depends on the version, and pg_upgrade refuses a difference.
my @init = (extra => ['--data-checksums']);
my $old = new_node('old', undef, install_path => $old_install, @init);
my $new = new_node('new', undef, install_path => $new_install, @init, start => 0);
plan skip_all => 'nobody upgrades to PostgreSQL 14, the first that the extension supports' if $new->pg_version < 15;
my $keeps_slots = $old->pg_version >= 17;    # before that the new server has none
cmp_ok($new->pg_version, '>', $old->pg_version, 'from version ' . $old->pg_version . ' to ' . $new->pg_version)
  if $ENV{TK_NEW_PG_CONFIG};
my @pipelines = qw(sold rested chosen);
my $identity = q(SELECT string_agg(concat_ws(' ', pipeline, uuid, progress_topic), ', ' ORDER BY pipeline) FROM kafka.pipelines);
my $ids = q(SELECT DISTINCT regexp_replace(transactional_id, '\d+$', '') FROM kafka.checkpoints WHERE pipeline = 'rested');

# Runs pg_upgrade; returns whether it was successful, and what it has printed.
sub pg_upgrade
{
	my ($from, $to, @options) = @_;
	my $output = '';
	my $done = IPC::Run::run([ "$new_install/bin/pg_upgrade", '--no-sync', '-d', $from->data_dir, '-D', $to->data_dir,
			'-b', "$old_install/bin", '-B', "$new_install/bin",
			'-s', $from->host, '-p', $from->port, '-P', $to->port, '-U', scalar getpwuid($<), @options ],
		'<', \undef, '>&', \$output, init => sub { chdir $PostgreSQL::Test::Utils::tmp_check });

	note $output;
	return ($done, $output);
}

# Resumes a pipeline and returns what the call has told.
sub resume
{
	my ($node, $pipeline) = @_;
	my $told = '';

	$node->psql('postgres', "CALL kafka.resume('$pipeline')", stderr => \$told, on_error_die => 1);

	# On a busy machine the call returns before the start is over.
	wait_for_state($node, $pipeline, 'running');
	return $told =~ s/^.*WARNING: .* captures changes, but does not send them yet\nHINT: .*\n?//mr;
}

create_server($old);

# The warnings of these pipelines stay, so that the test can read them and follow their hints.
foreach my $name (qw(sold rested))
{
	table_pipeline($old, $name, options => { auto_repair => 'off' });
}

# Version 1.1 has stored values that CREATE SERVER refuses.
create_server($old, name => 'misread');
query($old, q(UPDATE pg_foreign_server SET srvoptions = srvoptions || '{linger.ms=30s}' WHERE srvname = 'misread'));

# An application's trigger calls kafka.produce(). Its role has only what it needs.
query($old, <<'SQL');
CREATE ROLE app LOGIN;
CREATE TABLE prices (id int PRIMARY KEY, price int);
INSERT INTO prices VALUES (1, 100);
CREATE FUNCTION tell() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
	PERFORM kafka.produce('upgrade_prices', new.price::text, pipeline => 'sold');
	RETURN new;
END $$;
CREATE TRIGGER tell AFTER UPDATE ON prices FOR EACH ROW EXECUTE FUNCTION tell();
GRANT SELECT, UPDATE ON prices TO app;
GRANT USAGE ON FOREIGN SERVER kafka TO app;
SQL
my $change = 'SET ROLE app; UPDATE prices SET price = price + 1';
query($old, $change);

# a masked column, and from version 15 on a row filter
my @seen = $old->pg_version >= 15 ? (1) : (0, 1);
my $options = q("mask": {"name": {"replace": "***"}}) . (@seen == 1 ? q(, "where": "id > 0") : '');
query($old, "CREATE TABLE customers (id int PRIMARY KEY, name text); SELECT kafka.add_table('sold', 'customers', '{$options}')");

# a replica identity that the pipeline has set
query($old, <<'SQL');
CREATE TABLE indexed (id int NOT NULL UNIQUE);
SELECT kafka.alter_pipeline('sold', '{"set_replica_identity": true}');
SELECT kafka.add_table('sold', 'indexed');
SQL

# keys that PostgreSQL 19 prints with leading zeros, and tables whose keys stay
my @respelled = $new->pg_version->major >= 19 ? qw(spans spots) : ();
query($old, <<'SQL');
CREATE TYPE span AS (ends pg_lsn[]);
CREATE TABLE spans (id span PRIMARY KEY);
CREATE TABLE spots (id pg_lsn PRIMARY KEY);
CREATE TABLE no_spots (id pg_lsn PRIMARY KEY);
CREATE TABLE spot_values (id int PRIMARY KEY, spot pg_lsn);
INSERT INTO spans VALUES (ROW('{1/2}'));
INSERT INTO spots VALUES ('1/2');
INSERT INTO spot_values VALUES (1, '1/2');
SELECT kafka.add_table('sold', t) FROM unnest('{spans,spots,no_spots,spot_values}'::regclass[]) t;
SQL
settle($old, $_) foreach qw(sold rested);

# a publication of the user's, a partition, and existing rows, whose copy is finished
query($old, 'CREATE TABLE chosen (id int PRIMARY KEY) PARTITION BY RANGE (id); '
	  . 'CREATE TABLE chosen_1 PARTITION OF chosen FOR VALUES FROM (0) TO (100); INSERT INTO chosen VALUES (1); '
	  . 'CREATE PUBLICATION choice FOR TABLE chosen WITH (publish_via_partition_root = true)');
create_pipeline($old, 'chosen', publication => 'choice');
is_sent('chosen', [1]);

#
# The check of the old server
#
query($old, q(CALL kafka.pause('rested'); INSERT INTO rested VALUES (2)));
if ($keeps_slots)
{
	table_pipeline($old, 'pushed');
	query($old, q(CALL kafka.pause('pushed'); INSERT INTO pushed VALUES (2)));
	query($old, q(SELECT pg_replication_slot_advance(slot_name, pg_current_wal_lsn()) FROM kafka.pipelines WHERE pipeline = 'pushed'));
	$old->stop;
	my ($done, $output) = pg_upgrade($old, $new, '--check');
	ok(!$done, 'pg_upgrade refuses a pipeline that has not sent everything');
	is_deeply([ $output =~ /WARNING:  pipeline "(.*)" has not sent everything to Kafka/g ], [ 'rested', 'pushed' ],
		'… and names it, like a pipeline whose slot somebody has advanced');
	$old->start;
	query($old, q(CALL kafka.drop_pipeline('pushed', force => true)));
}
query($old, q(CALL kafka.resume('rested')));
is_sent('rested', [ 1, 2 ]);

# The slot stays before a message of produce(), because a standby lacks the position at which the pipeline stops.
query($old, q(CREATE TABLE unpublished (id int); SELECT kafka.produce('upgrade_other', 'x', pipeline => 'sold')));
all_sent($old, $_) foreach @pipelines;
query($old, q(ALTER SYSTEM SET synchronous_standby_names = 'gone'));
$old->reload;
wait_until { query($old, q(SET synchronous_commit = local; INSERT INTO unpublished VALUES (0); SELECT kafka.wait_for(timeout => '1s'))) eq 'f' }
'the pipelines to wait for the standby';
query($old, q(SET synchronous_commit = local; CALL kafka.pause('rested'); ALTER SYSTEM RESET synchronous_standby_names));

# After this the check moves the slots' restart_lsn to the checkpoint of a shutdown.
$old->restart;
query($old, 'BEGIN; INSERT INTO unpublished VALUES (1); CHECKPOINT; COMMIT');
$old->stop;
ok((pg_upgrade($old, $new, '--check'))[0], 'pg_upgrade accepts pipelines that have sent everything, also if one is paused')
  if $keeps_slots || is_check_all();    # without slots the rehearsal checks the same

# Another consumer's slot passes the check if the consumer reads it while the pipelines are off.
my $read_other = q(SELECT string_agg(substring(data FROM '^table (\S+):'), ' ')
	FROM pg_logical_slot_get_changes('other', NULL, NULL));
if ($keeps_slots)
{
	$old->start;
	query($old, q(SELECT pg_create_logical_replication_slot('other', 'test_decoding')));
	all_sent($old, $_) foreach qw(sold chosen);
	query($old, 'ALTER SYSTEM SET transactional_kafka.mode = off');
	$old->restart;

	# The first scout commits a transaction before it publishes the pipelines.
	wait_until { query($old, q(SELECT count(*) FROM kafka.server_pipelines)) == @pipelines } 'the first scout';
	query($old, "ALTER SYSTEM RESET transactional_kafka.mode; $read_other");
	$old->stop;
}

#
# A rehearsal on a copy, while the old server goes on
#
my $copy = PostgreSQL::Test::Cluster->new('copy');
my $rehearsal = new_node('rehearsal', undef, install_path => $new_install, @init, start => 0);
PostgreSQL::Test::RecursiveCopy::copypath($old->data_dir, $copy->data_dir);
chmod 0700, $copy->data_dir;
$old->start;
query($old, q(SELECT pg_drop_replication_slot('other'))) if $keeps_slots;
my ($accepted) = pg_upgrade($copy, $rehearsal);
ok($accepted, 'pg_upgrade of a copy');
$rehearsal->start;
is_stopped($rehearsal, 'sold', 'upgraded', 'pg_upgrade has made this server');
is(query($rehearsal, <<'SQL'), 't', 'our tables were hidden from logical decoding before the first scout came')
SELECT bool_and(c.relrewrite = c.oid AND age(c.xmin) > age(p.xmin)) FROM pg_class c, kafka.pipeline p
WHERE c.relnamespace = 'kafka'::regnamespace AND c.relkind = 'r'
SQL
  if query($rehearsal, 'SHOW server_version_num') < 190000;
fails_with($rehearsal, q(CALL kafka.skip('sold')), qr/\(upgraded\).*HINT:  .*CALL kafka\.resume\('sold'\)/s, 'skip() has nothing to skip');
fails_with($rehearsal, q(SELECT kafka.end_transaction(max(transactional_id), false) FROM kafka.checkpoints WHERE pipeline = 'sold'),
	qr/may be another instance's.*HINT:  CALL kafka\.resume\('sold'\)/s, "end_transaction() leaves alone what may be the old server's");
wait_for_state($old, $_, 'running') foreach qw(sold chosen);
resume_stops($rehearsal, 'sold', 'fenced', 'the server from which pg_upgrade has made this one still runs the pipeline');
is(query($rehearsal, "INSERT INTO unpublished VALUES (2); $read_other"), 'public.unpublished',
	"another consumer's slot goes on, and has no row of ours")
  if $keeps_slots && query($rehearsal, 'SHOW server_version_num') < 190000;
$rehearsal->stop;
resume($old, 'rested');
all_sent($old, 'rested');
query($old, q(CALL kafka.pause('rested')));
is(state($old, 'sold'), 'running', 'the old server is not disturbed');

# A pipeline has a gap before the upgrade.
table_pipeline($old, 'slotless');
query($old, q(CALL kafka.pause('slotless'); INSERT INTO slotless VALUES (2)));
query($old, q(SELECT pg_drop_replication_slot(slot_name) FROM kafka.pipelines WHERE pipeline = 'slotless'));
resume_stops($old, 'slotless', 'slot_lost', 'was dropped');

#
# Clients write and rows are copied when the server is stopped
#
my $writer = background_sql($old, <<'SQL');
DO $$
BEGIN
	FOR i IN 2 .. 1000000 LOOP
		INSERT INTO sold VALUES (i);
		COMMIT;
		PERFORM pg_sleep(0.001);	-- few enough to compare them all
	END LOOP;
END $$
SQL
wait_until { query($old, 'SELECT count(*) > 100 FROM sold') eq 't' } 'rows that are written';

# A lock stops the copy of existing rows in the middle. There are few rows in each block.
query($old, q(CREATE TABLE half_copied (id int PRIMARY KEY, pad text) WITH (fillfactor = 10); )
	  . q(INSERT INTO half_copied SELECT n, repeat('x', 300) FROM generate_series(1, 1500) n));
set_failpoint($old, 'snapshot-chunk:wait@3');
create_pipeline($old, 'half_copied', tables => ['half_copied'], options => { envelope => 'plain' }, settle => 0);
wait_until { logged($old, qr/fail-point "snapshot-chunk" waits/) } 'the third part of the copy';
my $locker = background_sql($old, 'BEGIN; LOCK TABLE half_copied; SELECT pg_sleep(3600)');
my $lock = q(FROM pg_locks WHERE relation = 'half_copied'::regclass AND mode = 'AccessExclusiveLock');
wait_until { query($old, "SELECT count(*) $lock") } 'the lock to be asked for';
set_failpoint($old, '');
wait_until { query($old, "SELECT count(*) $lock AND granted") } 'the lock';
is(query($old, 'SELECT rows BETWEEN 1 AND 1499 FROM kafka.stat_progress_snapshots'), 't', 'a copy is under way');
my ($was, $ids_were) = (query($old, $identity), query($old, $ids));
$old->stop;
$_->{run}->finish foreach $writer, $locker;
my @sold = values_of('after.id', consume('sold.public.sold'));
my ($done) = pg_upgrade($old, $new);
ok($done, 'pg_upgrade of a server that was stopped while clients wrote');

#
# The new server captures from the first moment, or says that it does not
#
$new->start;
if ($keeps_slots) { query($new, $change) }
else              { fails_with($new, $change, qr/pipeline "sold" does not capture in the state "upgraded"/, 'before version 17 produce() fails until resume()') }
like(query($new, q(SELECT srvoptions FROM pg_foreign_server WHERE srvname = 'misread')), qr/,linger\.ms=30s\}/,
	'a server keeps a value that is misread');
query($new, 'INSERT INTO rested VALUES (3)');
wait_for_state($new, 'sold', 'upgraded');

# This session has just reported its statistics, so PostgreSQL would keep those of the second statement back.
my $early = $new->background_psql('postgres');
$early->query_safe(q(SELECT pg_stat_force_next_flush()));
$early->query_safe(q(INSERT INTO spot_values VALUES (2, '1/2'); TRUNCATE indexed));
is_deeply(\@sold, [ split /\n/, query($new, 'SELECT id FROM sold ORDER BY id') ], 'Kafka had all ' . @sold . ' rows before the upgrade');
wait_for_state($new, 'chosen', 'upgraded');
query($new, 'CREATE TABLE chosen_2 PARTITION OF chosen FOR VALUES FROM (100) TO (200); INSERT INTO chosen VALUES (100)')
  if $keeps_slots;
follow_state_hint($new, 'half_copied', 'upgraded', [qr/resume/]);
foreach my $pipeline (@pipelines)
{
	is_stopped($new, $pipeline, 'upgraded', 'pg_upgrade has made this server');
	my $told = resume($new, $pipeline);
	my $warning = $told =~ s/^(.*WARNING: .*leading zeros\nDETAIL: .*\n.*leading zeros)\nHINT: .*\n?//m ? $1 : '';
	my @warned = $warning =~ /keys of table public\.(\w+) /g;

	is_deeply([ sort @warned ], $pipeline eq 'sold' ? \@respelled : [],
		"$pipeline: resume() warns of the keys that may change");
	if ($keeps_slots) { is($told, '', "$pipeline: resume() has nothing to tell") }
	elsif ($pipeline eq 'rested')
	{
		like($told, qr/WARNING: .* no replication slot\n.*may not have sent are lost/, 'resume() says that changes may be lost');
	}
	else { like($told, qr/NOTICE: .* no replication slot\n.*has sent everything/, "$pipeline: the old server has lost nothing") }
}
$early->quit;
is(query($new, q(SELECT string_agg("table"::text, ' ' ORDER BY "table"::text) FROM kafka.warnings )
		  . q(WHERE kind = 'skipped' AND pipeline <> 'half_copied')),
	$keeps_slots ? '' : 'indexed rested spot_values',
	'the tables of a paused pipeline and those that were written to too early have a warning, and no others');
is(query($new, q(SELECT count(*) FROM kafka.kept_keys WHERE topic ~ 'rested|spot_values')), 0,
	'the upgrade loses no row, so an automatic repair may delete their stale keys');
is(query($new, $identity) =~ s/half_copied [^,]*, //r, $was =~ s/half_copied [^,]*, //r, 'the pipelines are the same, with their progress topics');

my $next = $sold[-1] + 1;
query($new, "$change; RESET ROLE; INSERT INTO rested VALUES (4); INSERT INTO chosen VALUES (2); INSERT INTO sold VALUES ($next)");
is_sent('rested', $keeps_slots ? [ 1 .. 4 ] : [ 1, 2, 4 ]);
settle($new, 'chosen');
is_sent('chosen', [ 1, $keeps_slots ? 100 : (), 2 ]);
is_sent('sold', [ @sold, $next ]);

query($new, q(INSERT INTO customers VALUES (0, 'Ada'), (1, 'Ada')));
my @customers = consume_until('sold.public.customers', scalar @seen);
is_deeply([ map { value($_)->{after} } @customers ], [ map { { id => $_, name => '***' } } @seen ], 'masks and row filters are still in force');
is(query($new, $ids), $ids_were, 'the transactional ids are the same, so that ACLs still fit') or diag $ids_were;
my @prices = map { $_->{payload} } consume_until('upgrade_prices', $keeps_slots ? 3 : 2);
is_deeply(\@prices, $keeps_slots ? [ 101 .. 103 ] : [ 101, 102 ], 'the records of produce() are there');

settle($new, 'half_copied');
my @copied = values_of('id', consume('half_copied.public.half_copied'));
my %copied = map { $_ => 1 } @copied;
is(scalar keys %copied, 1500, 'all rows are copied');
is(scalar @copied, 1500, '… each once') if $keeps_slots;

my $changed_keys = q(SELECT "table"::text FROM kafka.warnings WHERE kind = 'key_changed' ORDER BY 1);
is(query($new, $changed_keys), join("\n", @respelled), 'the view has the keys that may change');
repair($new, 'sold', $_, delete_stale => 1) foreach @respelled;
is(query($new, $changed_keys), '', '… until they are repaired');
is(verify($new, 'sold', 'spots'), 'equal: 1 matching', 'a table whose key is a pg_lsn equals its topic');

my $setting = q(SELECT relreplident FROM pg_class WHERE oid = 'indexed'::regclass);
is(query($new, "$setting; ALTER TABLE indexed ALTER id DROP NOT NULL; DELETE FROM indexed; $setting"), "i\nf",
	'a replica identity of the pipeline is kept, and still gives way');

# The gap still needs the operator's consent. After that, the automatic repair sends the lost row.
resume_stops($new, 'slotless', 'slot_lost', 'was dropped');
query($new, q(CALL kafka.accept_position('slotless', pg_current_wal_flush_lsn())));
is_sent('slotless', [ 1, 2 ]);
query($new, 'INSERT INTO slotless VALUES (3)');
is_sent('slotless', [ 1 .. 3 ]);

#
# The old server was started again by mistake
#
$old->start;
is_stopped($old, 'sold', 'diverged', 'the progress record was written by system');
is(query($old, 'SELECT count(drained_in) FROM kafka.pipeline_state'), 0,
	'another upgrade could not rely on what the pipelines had sent before this start');
all_sent($new, 'sold');

# the way to what was written too early
if (!$keeps_slots)
{
	query($new, q(SELECT kafka.resync('rested', 'rested')));
	settle($new, 'rested');
	is_deeply([ values_of('after.id', consume('rested.public.rested')) ], [ 1, 2, 4, 1 .. 4 ],
		'resync() sends the row that was written too early');
	follow_warning_hint($new, 'spot_values', 'skipped', [qr/repair/]);
	is(verify($new, 'sold', 'spot_values'), 'equal: 2 matching', 'so does the hint of the warning');
}

done_testing();
