# A pipeline of an earlier release keeps its defaults as ordinary options, until the user resets them.
use strict;
use warnings;

use IPC::Run ();
use JSON::PP ();
use KafkaLog ();
use Manual qw(read_section);
use Test::More;
use TransactionalKafka;

my $node = new_node('main');
my $rows = '"children": false, "generated_columns": false, "set_replica_identity": false';
my $of_relay = qq($rows, "computed_columns": false);
my $of_2_0   = '"children": true, "generated_columns": true, "set_replica_identity": null';
my $file = qq("compact_topics": false, "toast": "by_topic", $rows);
my $all  = qq("compression": "none", $file);
my $old  = qq("follow": "table", "auto_repair": "off", "resend_history": true, $all);
my ($reset) = read_section('../CHANGELOG', 'Take the new defaults') =~ /^```sql\n(.*?)^```/ms;

sub is_json
{
	my ($sql, $expected, $name, %o) = @_;

	return is_deeply(JSON::PP::decode_json(query($node, $sql, %o)), JSON::PP::decode_json($expected), $name);
}

create_server($node);
query($node, q(CREATE SERVER packed FOREIGN DATA WRAPPER transactional_kafka
	OPTIONS ("bootstrap.servers" 'kafka.example:9092', "compression.codec" 'gzip')));

# The subject, the given options and the earlier row or note; then the old defaults and the other resulting options
foreach my $case (
	[ 'a stored pipeline', 'stored', '{}', '{"old_defaults": null}', $old, '"snapshot": "none"' ],
	[ 'options that the user has set', 'stored', '{"snapshot": "initial", "follow": "name", "auto_repair": "rows"}',
		'{}', qq("resend_history": true, $all), '"snapshot": "initial", "follow": "name", "auto_repair": "rows"' ],
	[ 'the removed options', 'stored', '{"oversize": "dead_letter", "resync_after_rewrite": "on"}', '{}',
		$old =~ s/"off"/"rows"/r, '"snapshot": "none", "undeliverable": "dead_letter"' ],
	[ 'removed options without an effect', 'stored',
		'{"oversize": "dead_letter", "undeliverable": "fail", "resync_after_rewrite": false}',
		'{}', $old, '"snapshot": "none", "undeliverable": "fail"' ],
	[ 'a pipeline that deletes keys', 'stored', '{"auto_repair": "all"}', '{}',
		$old =~ s/"auto_repair": "off"/"auto_delete": []/r, '"snapshot": "none", "auto_repair": "all"' ],
	[ 'a successor that SQL creates', 'heir', '{}', '{}', $old ],
	[ 'a pipeline whose server has a codec', 'stored', '{}', '{"server": "packed"}',
		$old =~ s/"compression": "none", //r, '"snapshot": "none"' ],
	[ 'a successor in a container', 'container', '{}', '{}', qq("auto_delete": [], $all) ],
	[ 'a successor with a file, which has had lz4', 'container', '{}', '{"has_file": true, "nulls": []}',
		qq("auto_delete": [], $file) ],
	[ 'a successor whose file has taken the defaults away', 'container', '{}',
		'{"has_file": true, "nulls": ["auto_repair", "follow", "snapshot", "compression.type"]}',
		qq("auto_repair": "off", "follow": "table", $all), '"snapshot": "none"' ],
	[ 'a successor of 2.0, where null has given the default', 'container', '{}',
		'{"old_defaults": {}, "nulls": ["auto_repair", "snapshot"]}', '' ],
	[ 'a successor that spells an old default out', 'container', '{"children": false}', '{}',
		qq("auto_delete": [], $all) ],
	[ "a successor of today's release", 'heir', '{}', '{"old_defaults": {}}', '' ],
	[ 'a successor of an upgraded pipeline', 'container', '{"follow": "name"}', qq({"old_defaults": {$old}}),
		$old =~ s/"follow": "table", //r, '"follow": "name"' ],
	[ 'a relay with the defaults', 'relay', '{}', '{"store": true, "confirm": "disk"}',
		qq("store": true, "confirm": "disk", $of_relay) ],
	[ 'a successor that names an option', 'relay', '{"confirm": "kafka"}', '{"store": true, "confirm": "disk"}',
		qq("store": true, $of_relay), '"confirm": "kafka"' ],
	[ 'a relay that gives identities', 'relay', '{}', '{"options": {"set_replica_identity": true}}',
		'"children": false, "generated_columns": false, "computed_columns": false' ],
	[ 'a new relay', 'relay', '{}', '{}', '' ],
	[ 'an older relay without notes', 'relay', '{}', '{"options": {"event_triggers": true}}', $of_relay ],
	[ 'a relay of 2.0 without notes', 'relay', '{}', qq({"options": {$of_2_0}}), '"computed_columns": false' ],
	[ 'a relay of 2.0', 'relay', '{}', '{"old_defaults": {}}', '"computed_columns": false' ],
	[ 'a relay of today without notes', 'relay', '{}', qq({"options": {$of_2_0, "computed_columns": true}}), '' ],
	[ 'a relay of today', 'relay', '{}', '{"old_defaults": {}, "can_compute": true}', '' ],
	[ 'the relay of a file', 'relay', '{}', '{"store": "auto", "confirm": "kafka"}', $of_relay ])
{
	my ($name, $subject, $given, $earlier, $kept, $other) = @$case;
	my $options = join ', ', $kept || (), $other // ();

	is_json("SELECT to_jsonb(c) FROM kafka.convert_options('$subject', '$given', '$earlier') c",
		qq({"old_defaults": {$kept}, "options": {$options}}), "the options of $name");
}
foreach my $case (
	[ '1.8',                     '{}',                                     '{}' ],
	[ '1.8 that 2.0 has run',    '{"old_defaults": {"auto_delete": []}}',  '{}' ],
	[ '2.0',                     '{"old_defaults": {}}',                   '{"auto_repair": "off"}' ],
	[ 'today', '{"old_defaults": {}, "of_takeover": {"compression": "zstd"}}', '{"compression": "zstd"}' ])
{
	my ($name, $note, $expected) = @$case;

	is_json(qq(SELECT kafka.convert_translation('{"auto_repair": "off", "compression": "none"}', '$note')),
		$expected, "the translation for the successor of a pipeline of $name");
}
is(query($node, <<'SQL'), "f|false\nt|", "only a relay's pipeline from before 1.8 keeps the defaults out of its keys");
BEGIN;
INSERT INTO kafka.relay (name, include) VALUES ('r', '.*');
SELECT has, options -> 'source_defaults' FROM unnest('{f, t}'::boolean[]) has,
	kafka.convert_options('stored', '{"column_defaults": "schema"}', jsonb_build_object('has_source_defaults', has));
ROLLBACK;
SQL

query($node, <<'SQL');
CREATE TABLE orders (id int PRIMARY KEY);
CREATE TABLE swapped (id int PRIMARY KEY);
CREATE TABLE notes (id int PRIMARY KEY, body text);
ALTER TABLE notes ALTER body SET STORAGE EXTERNAL;
CREATE TABLE pages (LIKE notes INCLUDING ALL);
SQL
create_pipeline($node, 'aged', tables => [qw(orders swapped)], options => { undeliverable => 'dead_letter' });
IPC::Run::run([ 'pg_dump', $node->connstr('postgres') ], '>', \my $dump) or die 'pg_dump has failed';
query($node, q(CALL kafka.drop_pipeline('aged', force => true)));

sub restore
{
	my ($database, $sql) = @_;

	query($node, "CREATE DATABASE $database");
	$node->safe_psql($database, $sql);
	return (database => $database);
}

my $stored = q(SELECT jsonb_build_array(options, old_defaults) FROM kafka.pipeline);
is_json($stored, '[{"undeliverable": "dead_letter"}, {}]', "today's dump keeps today's defaults",
	restore('today', $dump));

# Version 1.8 has dumped the pipeline without the last column, and its user has written "oversize".
$dump =~ s/^(COPY kafka\.pipeline .*), old_defaults(\).*\n.*)"undeliverable"(.*)\\N\t\{\}$/$1$2"oversize"$3t/m
  or die 'the dump lacks the pipeline';
my $converted = qq([{$old, "snapshot": "none", "undeliverable": "dead_letter"}, {$old}]);
my %in = restore('untriggered',
	$dump =~ s/^COPY kafka\.pipeline .*?^\\\.\n/ALTER TABLE kafka.pipeline DISABLE TRIGGER ALL;\n${^MATCH}/mspr
	  . 'ALTER TABLE kafka.pipeline ENABLE TRIGGER ALL;');
query($node, q(CALL kafka.resume('aged')), %in);
is_json($stored, $converted, 'resume() converts a pipeline that was restored without triggers', %in);
query($node, q(CALL kafka.drop_pipeline('aged', force => true)), %in);

%in = restore('earlier', $dump);
is_json($stored, $converted, 'a restore converts the pipeline of an earlier dump', %in);
query($node, q(CALL kafka.resume('aged')), %in);
query($node, 'DROP TABLE swapped; CREATE TABLE swapped (id int PRIMARY KEY)', %in);
is(pipeline_field($node, 'aged', 'tables', %in), '{orders}', 'the restored pipeline follows no name');

# Only a compacted topic gets the TOASTed value of an UPDATE, as from 1.8.
query($node, <<'SQL', %in);
SELECT kafka.add_table('aged', 'notes', '{"topic_partitions": 1}');
SELECT kafka.add_table('aged', 'pages', '{"topic_config": {"cleanup.policy": "compact"}}');
SQL
foreach my $case ([ notes => '__debezium_unavailable_value' ], [ pages => 'a' x 5000 ])
{
	my ($table, $body) = @$case;

	query($node, "INSERT INTO $table VALUES (1, repeat('a', 5000)); UPDATE $table SET id = 1", %in);
	settle($node, 'aged', %in);
	is((values_of('after.body', consume("aged.public.$table")))[1], $body, "the UPDATE of $table has the old form");
}
is(KafkaLog::list_codecs(broker(), 'aged.public.notes'), 'none', 'the restored pipeline does not compress');
query($node, "SELECT kafka.remove_table('aged', '$_')", %in) foreach qw(notes pages);

my $advice = q(SELECT state, found, hint FROM kafka.check('kafka', 'aged') WHERE item ~ '^(old defaults|option )');
my $kept   = query($node, "SELECT jsonb '{$old}'");
is( query($node, $advice, %in),
	"ok|these defaults of an earlier release are kept: $kept|To take today's defaults: SELECT kafka.alter_pipeline("
	  . "'aged', '" . $kept =~ s/: [^,}]+/: null/gr . "');",
	'kafka.check() lists the old defaults, and calls none of them idle');

query($node, q(SELECT kafka.alter_pipeline('aged', '{"resend_history": true}')), %in);
query($node, $reset, %in);
is_json($stored, '[{"resend_history": true, "snapshot": "none", "undeliverable": "dead_letter"}, {}]',
	'the reset takes out the old defaults, except one that the user has chosen since', %in);
is(pipeline_field($node, 'aged', 'tables', %in), '{orders,swapped}', 'after the reset the pipeline follows names');
is(query($node, $advice, %in), '', 'after the reset kafka.check() has no such advice');

done_testing();
