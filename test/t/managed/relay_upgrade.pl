# release_source() and resync_relay(unchanged => true) take a relay with a role of its own through pg_upgrade and through
# a dump and restore. They send nothing again, and the comparison finds writes that the user has overlooked.
use strict;
use warnings;

use KafkaRequest ();
use ManagedSource;
use SourceUpgrade;
use Test::More;
use TransactionalKafka;

my $source  = new_source('source');
my $relay   = new_relay('relay');
my $address = address_of($source) . ' user=reader';
my $options = '"confirm": "kafka", "store": "public.(stored.*)"';
my $release = q(CALL kafka.release_source('ru'));
my @keyed   = qw(stored supplied expired parted);
my @topics  = ((map { "ru.public.$_" } @keyed, qw(stored_log log)), 'outbox.event.ru', 'ru_new.public.supplied');
my $written = 0;

# Only the first relay is given the mask, which its successors must inherit.
sub create_pipelines
{
	my @masked = @_;
	my %tables = (@masked, (map { $_ => { route => 'outbox' } } qw(outbox stored_outbox)),
		map { $_ => { operations => ['insert'] } } qw(log stored_log));

	create_pipeline($relay, 'ru', settle => 0, options => { include => 'public.*', topic_partitions => 1,
		topic_config => { 'cleanup.policy' => 'delete' }, tables => \%tables });
	create_pipeline($relay, 'ru_new', settle => 0, tables => ['supplied'],
		options => { snapshot => 'none', topic_partitions => 1, tables => {@masked} });
	return;
}

sub list_slots { return query($source, 'SELECT slot_name FROM pg_replication_slots WHERE NOT temporary ORDER BY 1'); }
sub count_records { return { map { $_ => scalar(() = consume($_)) } @topics }; }

sub list_warnings
{
	return query($relay, q(SELECT string_agg("table" || ':' || kind, ' ' ORDER BY "table"::text, kind)
		FROM kafka.warnings WHERE kind <> 'kept_hidden'));
}

# Makes one record in each topic.
sub write_all
{
	my $id = 1000 + ++$written;

	query($source, join '; ', 'BEGIN', (map { "INSERT INTO $_ (id) VALUES ($id)" } @keyed, qw(stored_log log)),
		"INSERT INTO outbox VALUES ($id, 'ru', 'k', 't', 'p')", 'DELETE FROM outbox', 'COMMIT');
	return;
}

sub sends_only_new_changes
{
	my ($counts, $event) = @_;

	write_all();
	catch_up($relay);
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is_deeply(count_records(), { map { $_ => $counts->{$_} + 1 } @topics },
		"$event: each topic gets only the new change");
	is(list_warnings(), '', "$event: there is no warning");
	return;
}

sub replace_relay
{
	my ($name) = @_;

	lose_relay($relay, $source);
	$relay = new_relay($name);
	query($relay, "CALL kafka.create_relay('ru', '$address', options => '{$options, \"adopt\": true}')");
	create_pipelines();
	return;
}

query($source, <<'SQL');
CREATE ROLE admin SUPERUSER LOGIN;
CREATE ROLE reader LOGIN REPLICATION;
CREATE TYPE mood AS ENUM ('sad', 'glad');
CREATE TABLE stored (gone int, id int PRIMARY KEY, n int, mood mood DEFAULT 'glad');
CREATE TABLE supplied (LIKE stored INCLUDING ALL, email text DEFAULT 'secret');
CREATE TABLE expired (id int PRIMARY KEY);
CREATE TABLE parted (id int PRIMARY KEY, n int) PARTITION BY RANGE (id);
CREATE TABLE part1 PARTITION OF parted FOR VALUES FROM (0) TO (10);
CREATE TABLE part2 PARTITION OF parted DEFAULT;
CREATE TABLE log (id int);
CREATE TABLE stored_log (id int);
CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload text);
CREATE TABLE stored_outbox (LIKE outbox INCLUDING ALL);
CREATE TABLE widened (id int PRIMARY KEY, n int);
CREATE TABLE renamed (gone int, id int PRIMARY KEY, name text, phone text, city text, card text, pin text);
ALTER TABLE renamed DROP gone;
INSERT INTO stored (id) SELECT generate_series(1, 20);
INSERT INTO supplied (id) SELECT id FROM stored;
INSERT INTO expired SELECT id FROM stored;
INSERT INTO parted SELECT id FROM stored;
INSERT INTO widened VALUES (1, 1);
ALTER TABLE stored DROP gone, ADD added int DEFAULT 7;
ALTER TABLE supplied DROP gone, ADD added int DEFAULT 7;
SQL
prepare_source($relay, $source, "'ru', 'reader'");
query($relay, "CALL kafka.create_relay('ru', '$address', options => '{$options}')");
query($relay, 'ALTER TABLE stored REPLICA IDENTITY FULL');
create_pipelines(supplied => { mask => { email => 'omit' } });
catch_up($relay);
KafkaRequest::empty_partition(broker(), 'ru.public.expired') == 0 or die 'the topic keeps its records';
write_all();
query($source, 'DELETE FROM stored_log');    # which the source doesn't publish
catch_up($relay);

#
# Refusals
#
fails_with($relay, q(CALL kafka.resync_relay('ru', unchanged => true)), qr/relay "ru" has not released its source/,
	'only a released relay takes "unchanged"');
fails_with($relay, "SET ROLE pg_monitor; $release", qr/must be superuser/, 'only a superuser releases a source');

query($relay, q(CALL kafka.pause('ru_new')));
write_all();
fails_with($relay, $release, qr/pipeline "ru_new" is not running/, 'a paused pipeline prevents the release');
query($relay, q(CALL kafka.resume('ru_new')));
if (is_check_all())
{
	set_failpoint($relay, 'after-flush:error');
	write_all();
	fails_with($relay, $release, qr/pipeline "\w+" cannot send\nDETAIL: .*after-flush/,
		'a pipeline that retries prevents the release');
	set_failpoint($relay, '');
}

my $writer = open_session($source);
$writer->('BEGIN; UPDATE parted SET n = 1 WHERE id = 1');
fails_with($relay, $release, qr/still writes\nDETAIL: +Table public.part\w+ has uncommitted changes of process \d+/,
	'an open writer prevents the release');
$writer->('COMMIT');

set_failpoint($relay, 'relay-release-quiet:wait');
my $call = background_sql($relay, $release);
wait_until { logged($relay, qr/fail-point "relay-release-quiet" waits/) } 'the end of the wait';
query($source, 'UPDATE stored SET n = 1 WHERE id = 1');
wait_until { query($relay, 'SELECT n FROM stored WHERE id = 1') } 'the late change';
set_failpoint($relay, '');
$call->{run}->finish;
like($call->{errors}, qr/still writes\nDETAIL: +Table public.stored was changed during this call/,
	'a change in the last moment prevents the release');
catch_up($relay);
is(list_slots(), 'kafka_relay_ru', 'after each refusal the relay goes on with its slot');

#
# The user releases the source, and then cancels the upgrade.
#
query($source, 'CREATE TABLE stored_sums (id int, twice int GENERATED ALWAYS AS (2 * id) STORED);
	ALTER TABLE stored_sums REPLICA IDENTITY FULL') if $source->pg_version < 18;
query($source, q(SELECT FROM pg_create_logical_replication_slot('connector', 'pgoutput')));
catch_up($relay);
my $counts = count_records();
write_all();
set_failpoint($relay, 'relay-release-stored:error');
fails_with($relay, $release, qr/may still have its slot. Repeat CALL/, 'a release is interrupted');
set_failpoint($relay, '');
$_++ foreach values %$counts;
is_deeply(count_records(), $counts, 'Kafka has the last change before the release');
my $messages = release_source($relay)->{messages};
is(list_slots(), 'connector', "the repeated call drops the relay's slot, and no other one");
like($messages, qr/other logical slots may hinder an upgrade too: connector\./, 'the call names the other slot');
is(($messages =~ /PostgreSQL 18 cannot publish .*: (.*)/)[0], $source->pg_version < 18 ? 'public.stored_sums' : undef,
	'the call names the table that has FULL and a generated column');
resync_unchanged($relay);
query($source, q(DROP TABLE IF EXISTS stored_sums; SELECT pg_drop_replication_slot('connector')));
sends_only_new_changes($counts, 'a cancelled upgrade');

#
# pg_upgrade
#
$counts = count_records();
my $statements = release_source($relay);
$relay->restart;
relay_becomes($relay, qr/^stopped\|it has released its source.*unchanged => true/, 'a restart keeps the release');
is(query($relay, 'SELECT num_nonnulls(lag_seconds, source_retained_wal_bytes) FROM kafka.relays'), 0,
	'a released relay has no lag and retains no WAL');
query($relay, qq(CALL kafka.alter_relay('ru', source => '$address connect_timeout=60')));
relay_becomes($relay, qr/^stopped\|it has released/, 'a new connection string keeps the release');
is(list_slots(), '', 'a released relay creates no slot');
ok( (   wait_until {
			!query($source, q(SELECT count(*) FROM pg_stat_activity WHERE application_name ~ 'kafka.relay'))
		} "the end of the relay's sessions"),
	'a released relay has no connection for heartbeats');
$source->safe_psql('postgres', $statements->{before}, extra_params => [ '-U', 'admin' ]);
is(query($source, 'SELECT count(*) FROM pg_event_trigger'), 0, 'the first statements drop the event triggers');
my $old_version = $source->pg_version;
$source = run_pg_upgrade($source, 'upgraded');
cmp_ok($source->pg_version, '>', $old_version, "from version $old_version to " . $source->pg_version)
  if $ENV{TK_NEW_PG_CONFIG};
$source->safe_psql('postgres', $statements->{after}, extra_params => [ '-U', 'admin' ]);
wait_for_state($relay, $_, 'running') foreach qw(ru ru_new);
is(list_warnings(), '', 'the pipelines of a released relay run, and warn of no stopped subscription');

set_failpoint($relay, 'relay-ranges-settled:wait');
unlike(resync_unchanged($relay), qr/WARNING/, 'the second statement brings the event triggers back');
is(query($relay, q(SELECT state FROM kafka.relay_tables WHERE "table" = 'stored'::regclass)), 'comparing',
	'resync_relay() does not wait for the comparison');
set_failpoint($relay, '');
sends_only_new_changes($counts, 'pg_upgrade');
is(query($relay, q(SELECT relreplident FROM pg_class WHERE relname = 'stored')), 'f', 'a copy keeps its own FULL');

#
# A dump and restore, which renumbers the columns, and after which the source's positions are lower
#
skip_wal($source);
$counts = count_records();
my $old_end = query($source, 'SELECT pg_current_wal_lsn()');
$source = upgrade_source($relay, $source, 'restored', by => \&restore_dump, administrator => 'admin');
is(query($source, "SELECT pg_current_wal_lsn() < '$old_end'"), 't', "the source's positions have gone back");
sends_only_new_changes($counts, 'a dump and restore');

#
# The relay is lost after an upgrade, and amid one.
#
if (is_check_all())
{
	$counts = count_records();
	release_source($relay);
	resync_unchanged($relay);
	replace_relay('second');
	sends_only_new_changes($counts, 'a lost relay right after the upgrade');
}

skip_wal($source);
$counts = count_records();
release_source($relay);
replace_relay('third');
relay_becomes($relay, qr/^stopped\|it has released/, 'the successor of a released relay is released');
wait_until { pipeline_field($relay, 'ru', 'reason') =~ /^sends nothing yet.*released/ } 'the pipeline to wait';
is(list_slots(), '', 'the successor creates no slot');
$source = restore_dump($source, 'restored_again');
resync_unchanged($relay);
sends_only_new_changes($counts, 'a lost relay amid the upgrade');

my @records = map { value($_) } consume('ru.public.supplied');
my @lsns    = map { $_->{source}{lsn} } grep { $_->{op} eq 'c' } @records;
is_deeply([ grep { $lsns[$_] <= $lsns[ $_ - 1 ] } 1 .. $#lsns ], [], 'source.lsn has never gone back');
is(scalar(grep { exists $_->{after}{email} } @records), 0, 'the mask has held all the time');

#
# Somebody writes after all. The adoptions must not have given stale keys an excuse. Without auto_repair the
# warnings stay.
#
query($relay, q(SELECT kafka.alter_pipeline(name, '{"auto_repair": "off"}') FROM kafka.pipeline));
my $kept = q(SELECT count(*) FROM kafka.kept_keys WHERE topic = 'ru.public.expired');
is(query($relay, $kept), 0, 'the topic keeps no keys');
release_source($relay);
query($source, <<'SQL');
UPDATE stored SET n = -1 WHERE id = 2;
UPDATE supplied SET n = -1 WHERE id = 1001;
UPDATE parted SET n = -1 WHERE id = 2;
DELETE FROM expired WHERE id = 1001;
ALTER TABLE widened ALTER n TYPE bigint;
SQL
resync_unchanged($relay);
catch_up($relay);
is(query($relay, q(SELECT string_agg(DISTINCT pipeline || ':' || "table", ' ') FROM kafka.warnings
		WHERE kind IN ('skipped', 'rows_missing'))),
	'ru:expired ru:parted ru:stored ru:supplied ru:widened ru_new:supplied',
	'each table that was written or migrated gets a warning');
is(query($relay, 'SELECT n FROM stored WHERE id = 2'), -1, 'the stored copy gets the overlooked change');
is(query($relay, $kept), 1, 'auto_repair may not delete the key of a row that a restore may have left out');

release_source($relay);
query($relay, q(CALL kafka.resync_relay('ru')));
like(list_warnings(), qr/ parted:skipped/, 'without "unchanged" the relay assumes that it has missed changes');

#
# Columns are renamed between the calls, and a restore renumbers them.
#
query($relay, <<'SQL');
SELECT kafka.set_table('ru', 'renamed', '{"mask": {"phone": {"truncate": 1}, "pin": {"replace": "*"}}}');
SELECT kafka.alter_pipeline('ru', '{"column_rules": [{"pattern": ".*[.]card", "mask": "omit"}]}');
SQL
catch_up($relay);
release_source($relay);
query($source, join '; ', map { "ALTER TABLE renamed RENAME $_ TO new_$_" } qw(name phone card pin));
$source = restore_dump($source, 'with_new_names');
resync_unchanged($relay);
query($source, q(INSERT INTO renamed VALUES (1, 'Ann', '555', 'Rome', '4111', '1234')));
catch_up($relay);
is_deeply(value((consume('ru.public.renamed'))[-1])->{after},
	{ id => 1, new_name => 'Ann', new_phone => '5', city => 'Rome', new_pin => '*' },
	'renamed columns keep their masks');

# The column card may be hidden under a new name, or under that of another column.
foreach my $case (
	[ '(id, name, new_card, city)', 'id name card city', 'new_card' ],
	[ '(id, card, name, city)',     'id name card city', 'name' ],
	[ '(id, name)',                 'id name card',      'name' ])
{
	my ($new, $old, $expected) = @$case;
	my $number = 0;
	my $columns = join ', ', map { sprintf '{"name": "%s", "number": %d}', $_, ++$number } $new =~ /\w+/g;

	is(query($relay, 'CREATE TEMP TABLE t (' . join(', ', map { $_ eq 'id' ? 'id int' : "$_ text" } split ' ', $old)
		  . qq[); SELECT string_agg(new_name, ' ') FROM kafka.relay_list_renames('t', '{"columns": [$columns]}')
		WHERE old_name = 'card' AND new_name <> 'id']), $expected, "($old) has become $new");
}

done_testing();
