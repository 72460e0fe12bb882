# A new relay, with a role of its own, adopts the slot of a lost one: what it sends, hides, warns of and waits for.
# Without auto_repair the warnings stay. relay_losses.pl counts the changes under load.
use strict;
use warnings;

use KafkaRequest ();
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source  = new_source('source');
my $old     = new_relay('old');
my $relay   = new_relay('new');
my $address = quote(address_of($source) . ' user=reader');
my $options = '"confirm": "kafka", "store": "public.(stored|whole)"';
my $adopt   = "CALL kafka.create_relay('ra', $address, options => '{$options, \"adopt\": true}')";
my $slot    = q(FROM pg_replication_slots WHERE slot_name = 'kafka_relay_ra');
my $filters = $relay->pg_version >= 15;
my $create  = q(CALL kafka.create_pipeline('ra', 'kafka', options => '{"include": "public.*", "topic_partitions": 1,
	"column_rules": [{"pattern": ".*[.]email", "mask": "omit"}], "auto_repair": "off",
	"tables": {"outbox": {"route": "outbox"}, "whole": {"key": ["id", "v"]}}}'));
my $narrow = q(SELECT kafka.set_table('ra', 'narrow', '{"where": "id < 777000"}'));

sub list_rows
{
	my ($table) = @_;

	return join ' ', map { s/^\S+ (\w) \S+ /$1/r =~ s/"//gr } list_changes("ra.public.$table");
}

sub list_events { return join ' ', map { $_->{payload} } consume('outbox.event.ra'); }

sub list_warnings
{
	return query($relay, q(SELECT string_agg("table" || ':' || kind, ' ' ORDER BY "table"::text, kind)
		FROM kafka.warnings));
}

sub write_all
{
	my ($id) = @_;

	query($source, "BEGIN; INSERT INTO stored VALUES ($id); INSERT INTO people VALUES ($id, 'secret');
		INSERT INTO outbox VALUES ($id, 'ra', 'k', 't', $id); DELETE FROM outbox WHERE id > 1; COMMIT");
	return;
}

sub await_wait
{
	my ($pipeline) = @_;

	return wait_until { (pipeline_field($relay, $pipeline, 'reason') =~ /^(sends nothing.*)/)[0] } "$pipeline to wait";
}

sub await_confirmation
{
	my $position = query($source, 'SELECT pg_current_wal_lsn()');

	wait_until { query($source, "SELECT confirmed_flush_lsn >= '$position' $slot") eq 't' } 'the slot to move';
	return;
}

query($source, <<'SQL');
CREATE ROLE admin SUPERUSER LOGIN;
CREATE ROLE reader LOGIN REPLICATION;
CREATE TYPE mood AS ENUM ('sad', 'glad');
CREATE TABLE stored (id int PRIMARY KEY);
CREATE TABLE narrow (id int PRIMARY KEY);
CREATE TABLE removed (id int PRIMARY KEY);
CREATE TABLE widened (id int PRIMARY KEY);
CREATE TABLE warned (id int PRIMARY KEY);
CREATE TABLE moods (id int PRIMARY KEY, mood mood);
CREATE TABLE people (id int PRIMARY KEY, email text);
CREATE TABLE reused (id int PRIMARY KEY, email text);
CREATE TABLE twin (id int PRIMARY KEY, email text);
CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE part1 PARTITION OF parted FOR VALUES IN (1);
CREATE TABLE part2 PARTITION OF parted DEFAULT;
CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload text)
	PARTITION BY LIST (id);
CREATE TABLE outbox1 PARTITION OF outbox DEFAULT;
CREATE TYPE size AS ENUM ('s');
CREATE TABLE mild (id int PRIMARY KEY, v varchar(5), size size);
CREATE TABLE named (id int PRIMARY KEY); INSERT INTO named VALUES (1);
CREATE TABLE whole (id int PRIMARY KEY, v int);
INSERT INTO whole VALUES (1, 1);
INSERT INTO warned VALUES (1);
SQL
write_all(1);
prepare_source($old, $source, "'ra', 'reader'");
like(try_sql($old, $adopt =~ s/"kafka"/"Kafka"/r), qr/invalid value for option "confirm".*\nHINT: .*"kafka" or "disk"/,
	'a wrong value is refused');
query($old, "$adopt; ALTER TABLE whole REPLICA IDENTITY FULL; $create");
create_pipeline($old, 'ra_other', tables => ['stored']);
catch_up($old);
query($source, 'ALTER TABLE people ADD a int; ALTER TABLE people DROP a, ADD b int');
query($source, 'ALTER TABLE twin ADD email_text text');
query($old, $narrow) if $filters;
query($old, q(SELECT kafka.alter_pipeline('ra', '{"exclude": "public.removed"}')));
query($source, 'ALTER TABLE people RENAME email TO contact; ALTER TABLE reused RENAME email TO note; TRUNCATE warned');
write_all(2);
catch_up($old);
await_confirmation();
like(try_sql($relay, $adopt), qr/already has a relay "ra", and process \d+ there uses its slot/,
	'a slot in use is not taken');

# The slot stays before a transaction that only one of the pipelines has sent.
query($old, q(CALL kafka.pause('ra_other')));
write_all(3);
wait_until { list_events() eq '1 2 3' } 'the third event';
relay_becomes($old, qr/^running\|the source keeps its WAL until pipeline "ra_other" has committed/,
	'the relay names the pipeline that holds the slot');
query($old, q(CALL kafka.pause('ra')));
write_all(4);
wait_until { query($old, 'SELECT max(id) FROM stored') == 4 } 'the fourth row';
$source->restart;
is(query($source, "SELECT bool_or(get_byte(data, 0) = ascii('I')) FROM pg_logical_slot_peek_binary_changes(
	(pg_copy_logical_replication_slot('kafka_relay_ra', 'peek', true)).slot_name, NULL, NULL, 'proto_version', '1',
	'publication_names', (SELECT string_agg(pubname, ',') FROM pg_publication WHERE pubname ~ '_all'))"), 't',
	'the source shuts down, and its slot keeps what Kafka lacks');
unlike(query($source, 'TABLE kafka_relay_ra.message'), qr/secret|777000/, 'the notes at the source have no values');
KafkaRequest::delete_topic(broker(), query($old, q(SELECT progress_topic
	FROM kafka.pipeline_state JOIN kafka.pipeline USING (pipeline_id) WHERE name = 'ra_other')));
lose_relay($old, $source, comes_back => 1);

query($source, 'CREATE TABLE outbox2 PARTITION OF outbox FOR VALUES IN (5)');
write_all(5);
query($source, <<'SQL');
INSERT INTO narrow VALUES (1), (777000);
INSERT INTO removed VALUES (1);
INSERT INTO widened VALUES (1); ALTER TABLE widened ADD v int DEFAULT 0; INSERT INTO widened VALUES (2, 2);
INSERT INTO mild VALUES (1, 'a', 's'); ALTER TYPE size ADD VALUE 'm';
ALTER TABLE mild ALTER v TYPE varchar(9), ALTER v SET NOT NULL, ALTER v SET DEFAULT 'b', ADD w int;
DELETE FROM whole; TRUNCATE outbox;
ALTER TABLE named RENAME TO named2;
INSERT INTO moods VALUES (1, 'sad'), (2, NULL), (3, 'glad'); DELETE FROM moods WHERE id = 2;
ALTER TYPE mood RENAME VALUE 'sad' TO 'blue'; ALTER TABLE moods ALTER mood SET NOT NULL;
INSERT INTO reused VALUES (1, 'secret'); ALTER TABLE reused DROP note, ADD note text;
INSERT INTO parted VALUES (1), (2); TRUNCATE part1; DROP TABLE part1;
CREATE TABLE born AS SELECT 1 AS id; ALTER TABLE born ADD PRIMARY KEY (id);
SQL
like(try_sql($relay, $adopt =~ s/"adopt": true/"adopt": false/r),
	qr/already has a relay.*HINT:  If that relay is lost, leave "adopt": false out/s, 'the hint proposes to adopt');
like(try_sql($relay, $adopt =~ s/\)$/, include => 'public.stored')/r), qr/had other patterns.*include => '\.\*'/s,
	'other patterns are refused');
query($relay, 'CREATE SCHEMA kafka_relay_ra');
like(try_sql($relay, $adopt), qr/ERROR/, 'an adoption fails');
is(query($source, "SELECT count(*) $slot"), 1, '... and leaves the slot');
like(try_sql($relay, $adopt), qr/has taken the place.*\nHINT: .*: ra, ra_other/, 'the relay names the lost pipelines');
like(try_sql($relay, $create =~ s/'ra'/'rra'/r), qr/ERROR:  the lost relay had no pipeline "rra"/,
	'... and takes no other');
query($relay, $create);
like(try_sql($relay, q(CALL kafka.drop_relay('ra'))), qr/HINT:  First CALL kafka.drop_pipeline/, 'a user starts over');
unlike(try_sql($relay, q(CALL kafka.drop_pipeline('ra'))), qr/ERROR|--delete/, '... keeps the progress topic');
like(try_sql($relay, q(CALL kafka.drop_relay('ra'))), qr/the adopted slot has changes/, '... and the slot');
query($relay, $adopt);
my $adopted = query($source, "SELECT confirmed_flush_lsn $slot");

my $difference = 'did not send table public.removed'
  . ($filters ? ', and had the option "where" for table public.narrow' : '');
like(try_sql($relay, $create),
	qr/WARNING:  pipeline "ra" sends nothing yet, because the lost pipeline \Q$difference\E$/m,
	'a pipeline that would show more rows waits');
like(await_wait('ra'), qr/\Q$difference/, '... and says so');
query($relay, $narrow) if $filters;
query($relay, q(SELECT kafka.alter_pipeline('ra', '{"exclude": "public.removed"}')));
my $hint = relay_becomes($relay, qr/^starting\|it waits for pipeline "ra_other"/, 'the relay waits for each pipeline');

$old->start;
relay_becomes($old, qr/^failed\|.*another relay.*shut this server down/, 'the old relay comes back, and fails');
like(try_sql($old, q(CALL kafka.resume('ra'))), qr/another relay has adopted the slot/, '... and so does its pipeline');
wait_until { logged($old, qr/ERROR: .*does not belong to this relay/) } 'the end of the old apply worker';
is(list_events(), '1 2 3', '... which sends nothing');

is(query($source, "SELECT confirmed_flush_lsn $slot"), $adopted, 'nobody moves the slot');
query($relay, q(CALL kafka.create_pipeline('ra_other', 'kafka', tables => '{stored}')));
like(await_wait('ra_other'), qr/lacks the position of the lost/, 'a pipeline without its progress record waits');
query($relay, q(CALL kafka.drop_pipeline('ra_other')));
query($relay, $hint =~ /(SELECT .*)\.$/);
write_all(6);
has_copies($relay, $source, 'the stored table is copied again', 'stored');

is(list_events(), '1 2 3 4 5 6', 'each event comes once');
is(list_rows('stored'), join(' ', 'r{id:1}', map { "c{id:$_}" } 2 .. 6), '... and each change, and no snapshot');
is(list_rows('people') =~ s/b:null,//gr, list_rows('stored'), 'a renamed column stays hidden');
is(list_rows('narrow'), $filters ? 'c{id:1}' : 'c{id:1} c{id:777000}', '... and so does a filtered row');
is(list_rows('reused'),  'c{id:1}', '... and a hidden column that was replaced');
is(list_rows('removed'), '',        '... and a removed table');
is(list_rows('widened'), 'c{id:1} c{id:2,v:2}', 'a migrated table sends each change with the columns of its time');
is(list_rows('moods'), 'c{id:1,mood:sad} c{id:2,mood:null} c{id:3,mood:glad} dnull {id:2}', '... and with those values');
is(list_rows('mild'),   'c{id:1,size:s,v:a}', '... also before a new column without a value');
is(list_rows('parted'), 'c{id:1} c{id:2}',    '... and so does a dropped partition');
is(list_rows('born'),   'r{id:1}',            'a new table sends its rows');
is(list_rows('whole'), 'r{id:1,v:1}', 'a DELETE whose key only the lost copy had is left out');

# The warning of part1's TRUNCATE comes only if the pipeline is quicker than the survey that finds its DROP.
is(list_warnings() =~ s/ parted:truncated//r,
	'moods:label_renamed named2:renamed named2:table_gone parted:partition_removed people:kept_hidden '
	  . 'reused:kept_hidden twin:unmasked_copy warned:truncated whole:skipped widened:column_added',
	'these tables have warnings');
like(query($relay, q(SELECT reason FROM kafka.warnings WHERE kind = 'unmasked_copy')), qr/values that should be hidden/,
	'an inherited warning about masks says what is at stake');
is(logged($relay, qr/has records already/), 0, '... and the log takes no topic for that of another table');
my @lsns = map { value($_)->{source}{lsn} } consume('ra.public.stored');
is_deeply(\@lsns, [ sort { $a <=> $b } @lsns ], 'source.lsn has not gone back');
unlike(try_sql($old, q(CALL kafka.drop_pipeline('ra'); CALL kafka.drop_relay('ra');
	CALL kafka.drop_pipeline('ra_other', force => true))), qr/ERROR|--delete/,
	"no hint deletes the successor's progress topics");

# With "confirm": "disk" the slot passes what Kafka lacks, but not what an awaited standby lacks.
query($relay, q(SELECT kafka.dismiss_warnings('ra')));
catch_up($relay);
query($relay, q(CALL kafka.alter_relay('ra', options => '{"confirm": "disk"}'); CALL kafka.pause('ra');
	SELECT kafka.alter_pipeline('ra', '{"standby_confirms": 1}')));
write_all(7);
my $written = query($source, 'SELECT pg_current_wal_lsn()');
relay_becomes($relay, qr/^running\|the source keeps its WAL until the relay's standbys have/, 'a standby is awaited');
is(query($source, "SELECT confirmed_flush_lsn < '$written' $slot"), 't', '... before the slot moves');
query($relay, q(SELECT kafka.alter_pipeline('ra', '{"standby_confirms": 0}')));
await_confirmation();

# A successor leaves the lost relay the chance to send what only its disk has.
my $lost = $relay;
lose_relay($lost, $source, comes_back => 1);
$relay = $old;
query($relay, $adopt);
query($relay, $create =~ s/"include"/"exclude": "public.removed", $&/r);
query($relay, $narrow) if $filters;
wait_until { pipeline_field($relay, 'ra', 'cause') eq 'needs_lost_disk' } 'the successor to ask';
$lost->start;
relay_becomes($relay, qr/^failed\|another relay of this name has the slot/, 'the lost disk gets the slot back');
query($relay, q(CALL kafka.drop_pipeline('ra', force => true); CALL kafka.drop_relay('ra')));
$relay = $lost;
query($relay, q(CALL kafka.resume('ra')));
catch_up($relay);
is(list_events(), '1 2 3 4 5 6 7', 'the event that only that disk had is sent');

query($relay, q(CALL kafka.pause('ra')));
query($source, q(INSERT INTO stored VALUES (70)));
await_confirmation();
lose_relay($relay, $source);
write_all(8);
$relay = $old;
like(try_sql($relay, $adopt), qr/WARNING:  the lost relay had the options \{"confirm": "disk"\}/,
	'the call tells of other options');
my $objection = try_sql($relay, $create);
like($objection, qr/, and the disk of the lost relay may have changes/, 'a difference does not hide the disk');
query($relay, $objection =~ /original, .*(SELECT kafka.forget_lost_pipeline.*)\.$/m);
catch_up($relay);
is(list_events(), '1 2 3 4 5 6 7 8', 'after a gap a relay sends what the slot has');
like(list_warnings(), qr/outbox:skipped .* stored:skipped/, '... and warns of each table');
is(list_rows('removed'), 'r{id:1}', 'the user can decide to send more');
unlike(list_rows('people'), qr/secret/, '... and a kept mask outlasts two relays');

done_testing();
