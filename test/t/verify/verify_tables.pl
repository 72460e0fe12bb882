# What kafka.verify() says of tables with options, of unusual topics, and where it can give no verdict.
use strict;
use warnings;

use KafkaRequest ();
use RecordBytes qw(read_bytes);
use Test::More;
use TransactionalKafka;
use Verify qw(plant verify repair verification warning_kinds);

# The test makes its repairs by hand.
use_options(auto_repair => 'off');

my $node = new_node('main', "client_min_messages = error\n");
my $selects = query($node, 'SHOW server_version_num') >= 150000;
create_server($node);
query($node, q(CREATE USER MAPPING FOR CURRENT_USER SERVER kafka OPTIONS (mask_key 'a secret that is long enough for a hash')));
# The tables share their names of columns, so one must not hide those of another.
create_pipeline($node, 'vt',
	options => { topic_partitions => 1, column_rules => [ { pattern => '.*', mask => 'none' } ] });

# Creates a table, and adds it to the pipeline.
sub add
{
	my ($table, $sql, $options) = @_;

	query($node, $sql);
	query($node, "SELECT kafka.add_table('vt', '$table', " . quote($options // '{}') . ')');
	settle($node, 'vt');
	return;
}

sub field
{
	my ($table, $column) = @_;
	return query($node, "SELECT $column FROM kafka.verifications WHERE \"table\" = '$table'::regclass");
}

sub simple
{
	my ($table, $options) = @_;
	return add($table, "CREATE TABLE $table (id int PRIMARY KEY, v text); INSERT INTO $table SELECT i, 'v' FROM generate_series(1, 5) i",
		$options);
}

#
# Masks, filters, partitions
#
add('people', q(CREATE TABLE people (email text PRIMARY KEY, name text, iban text);
	INSERT INTO people VALUES ('ann@example.com', 'Ann', 'DE01'), ('bob@example.com', 'Bob', 'DE02')));
query($node, q(SELECT kafka.set_table('vt', 'people', '{"mask": {"email": "hash", "name": {"truncate": 1}, "iban": "omit"}}')));
is(verify($node, 'vt', 'people'), 'different: 2 missing, 2 stale', 'records from before a mask are not what would be sent now');
unlike(field('people', 'examples'), qr/example\.com|Ann|Bob|DE0/, '… and no example shows a masked value');
is(repair($node, 'vt', 'people', delete_stale => 1), 'equal: 2 matching, 2 repaired, 2 deleted', '… and repair() replaces them');
unlike(join('', map { $_->{value} // '' } splice @{ [ read_bytes('vt.public.people') ] }, 2), qr/example\.com|Ann|Bob|DE0/,
	'… without sending a masked value again');
query($node, 'TRUNCATE people');
is(repair($node, 'vt', 'people', delete_stale => 1), 'equal: 2 deleted', 'hashed keys are deleted');
is(scalar(grep { ($_->{value} // '') =~ /"before":\{"email":"[0-9a-f]{64}"/ } read_bytes('vt.public.people')), 2, '… by events');

simple('hidden');
query($node, q(SELECT kafka.set_table('vt', 'hidden', '{"mask": {"v": "omit"}}')));
is(repair($node, 'vt', 'hidden'), 'equal: 5 matching, 5 repaired', 'records that show an omitted column are replaced');

add('parts', <<'SQL');
CREATE TABLE parts (id int, day int, v text, PRIMARY KEY (id, day)) PARTITION BY LIST (day);
CREATE TABLE parts_1 PARTITION OF parts FOR VALUES IN (1);
CREATE TABLE parts_2 (v text, gone int, day int NOT NULL, id int NOT NULL);
ALTER TABLE parts_2 DROP gone;
ALTER TABLE parts ATTACH PARTITION parts_2 FOR VALUES IN (2);
INSERT INTO parts SELECT i, 1 + i % 2, 'v' || i FROM generate_series(1, 10) i
SQL
is(verify($node, 'vt', 'parts'), 'equal: 10 matching', 'partitions with columns in another order match');
fails_with($node, q(CALL kafka.verify('vt', 'parts_1')), qr/not part of pipeline "vt"\nDETAIL:  Its rows are sent as those of a table above/,
	'a partition has no topic of its own');
query($node, 'DROP TABLE parts_1');
is(verify($node, 'vt', 'parts'), 'different: 5 matching, 5 stale', 'a dropped partition leaves stale keys');
is(repair($node, 'vt', 'parts') . '; ' . warning_kinds($node, 'parts'),
	'different: 5 matching, 5 stale; partition_removed', '… which stay, with their warning');
is(repair($node, 'vt', 'parts', delete_stale => 1) . '; ' . warning_kinds($node, 'parts'),
	'equal: 5 matching, 5 deleted; ', '… until they are deleted');
like((grep { defined $_->{value} } read_bytes('vt.public.parts'))[-1]{value}, qr/^\{"before":\{"id":\d+,"day":1\},"after":null,.*"op":"d"/,
	'… by events like those of a DELETE');

if ($selects)
{
	query($node, q(SELECT kafka.set_table('vt', 'parts', '{"where": "id > 4"}')));
	is(verify($node, 'vt', 'parts'), 'different: 3 matching, 2 stale', 'rows that a filter leaves out are not expected');
	simple('narrow', '{"columns": ["id"], "where": "id <> 3"}');
	query($node, q(UPDATE narrow SET v = 'w'));
	is(verify($node, 'vt', 'narrow'), 'equal: 4 matching', 'neither are columns that are not sent');
}

add('parent', <<'SQL', '{"children": true}');
CREATE TABLE parent (id int PRIMARY KEY, v text);
CREATE TABLE child (own text, PRIMARY KEY (id)) INHERITS (parent);
INSERT INTO parent VALUES (1, 'a'); INSERT INTO child VALUES (2, 'b', 'c')
SQL
is(verify($node, 'vt', 'parent'), 'incomplete: 2 matching', 'children that are sent as their parent match, apart from their own columns');
query($node, q(INSERT INTO child VALUES (1, 'b', 'c')));
is(verify($node, 'vt', 'parent'), 'no verdict: several rows have the same key', '… unless they repeat a key');

#
# Operations
#
simple('kept', '{"operations": ["insert", "update"]}');
query($node, 'DELETE FROM kept WHERE id = 1');
is(repair($node, 'vt', 'kept', delete_stale => 1), 'different: 4 matching, 1 stale', 'a table that sends no deletes gets none');
like(field('kept', 'reason'), qr/sends no deletes/, '… and the view says why');

query($node, q(SELECT kafka.alter_pipeline('vt', '{"topic_partitions": 3}')));
simple('emptied', '{"operations": ["insert", "update", "delete", "truncate"]}');
query($node, q(BEGIN; UPDATE emptied SET v = 'w'; TRUNCATE emptied; INSERT INTO emptied SELECT generate_series(4, 9); COMMIT));
is(verify($node, 'vt', 'emptied'), 'equal: 6 matching', 'a TRUNCATE that was sent removes the older keys of all partitions');
query($node, q(SELECT kafka.alter_pipeline('vt', '{"topic_partitions": 1}')));

query($node, 'CREATE TABLE bare (id int PRIMARY KEY, v text); INSERT INTO bare SELECT generate_series(1, 9)');
create_pipeline($node, 'vt_bare', tables => ['bare'], options => { envelope => 'plain', metadata_headers => \0, topic_partitions => 3,
	operations => [qw(insert update delete truncate)], tables => { bare => { topic => 'vt.chosen' } } });
query($node, q(BEGIN; UPDATE bare SET v = 'w'; TRUNCATE bare; INSERT INTO bare VALUES (1), (2), (17); COMMIT));
is(verify($node, 'vt_bare', 'bare'), 'equal: 3 matching', '… also if the records have no positions');

query($node, q(SELECT kafka.produce('vt.chosen', '{"id":100,"v":"x"}', key => '{"id":100}', pipeline => 'vt')));
all_sent($node, 'vt');
is(repair($node, 'vt_bare', 'bare', delete_stale => 1), 'different: 3 matching, 1 stale', 'a key that may be anybody\'s is not deleted');

query($node, q(SELECT kafka.alter_pipeline('vt_bare', '{"origin": "none"}'); SELECT pg_replication_origin_create('peer')));
query($node, q(SELECT pg_replication_origin_session_setup('peer'); INSERT INTO bare VALUES (18)));
like(verify($node, 'vt_bare', 'bare'), qr/^no verdict: .*the option origin/, 'replicated changes that are left out are not mended');
query($node, q(CALL kafka.drop_pipeline('vt_bare', force => true)));

#
# Records that others have written
#
sub event
{
	my ($id, $after, %source) = @_;
	my %named = (name => 'vt', db => 'postgres', schema => 'public', %source);
	my $source = join ',', map { qq("$_":"$named{$_}") } sort keys %named;

	return { key => qq({"id":$id}), value => qq({"before":null,"after":$after,"source":{$source},"op":"c"}) };
}

my $key_schema = '{"type":"struct","fields":[{"type":"int32","optional":false,"default":0,"field":"id"}],"optional":false}';
create_topic('vt.public.moved', { partitions => 2 });
query($node, q(CREATE TABLE moved (id int PRIMARY KEY, v text); INSERT INTO moved SELECT i, 'v' FROM generate_series(1, 6) i));
foreach my $partition (0, 1)
{
	plant('vt.public.moved', map { +{ %$_, partition => $partition, key => qq({"schema":$key_schema,"payload":$_->{key}}) } }
		  map { event($_, qq({ "v": "old", "id": $_ }), table => 'moved') } 1 .. 6);
}
add('moved', 'SELECT');
is(verify($node, 'vt', 'moved'), 'equal: 6 matching', 'the newest record counts if a key has had other bytes and partitions');
query($node, 'DELETE FROM moved WHERE id = 1');
is(verify($node, 'vt', 'moved'), 'different: 5 matching, 1 stale', '… but a delete leaves these to compaction');
is(repair($node, 'vt', 'moved', delete_stale => 1), 'equal: 5 matching, 1 deleted', '… so repair() deletes them');
is(join(' ', map { $_->{partition} } grep { !defined $_->{value} && $_->{key} =~ /payload/ } read_bytes('vt.public.moved')), '0 1',
	'… in the partitions that have them');

create_topic('vt.public.grown', { partitions => 2 });
simple('grown');
my $last = (read_bytes('vt.public.grown'))[-1];
my ($last_id) = $last->{key} =~ /(\d+)/;
plant('vt.public.grown',
	{ %{ event($last_id, qq({"id":$last_id,"v":"__debezium_unavailable_value"}), table => 'grown') }, partition => 1 - $last->{partition} });
query($node, q(SELECT kafka.alter_pipeline('vt', '{"toast": "placeholder"}')));
is(verify($node, 'vt', 'grown'), 'incomplete: 5 matching', 'a record in its former partition supplies the value of a placeholder');
query($node, q(SELECT kafka.alter_pipeline('vt', '{"toast": null}')));

create_topic('vt.public.heir');
plant('vt.public.heir', { key => '{"id":76}' }, event(77, '{"id":77,"v":"v"}', table => 'heir', name => 'other'));
simple('heir');
plant('vt.public.heir', { value => 'no key' }, { key => '{"order":1}', value => '{"total":3}' }, { value => '{"total":3}' });
is(repair($node, 'vt', 'heir', delete_stale => 1), 'different: 5 matching, 1 stale, 3 foreign_records, 1 damaged_records',
	'foreign records are counted, and a key of another server is never deleted');
like(field('heir', 'reason'), qr/^1 of the stale keys are never deleted/, '… and the view says why');
plant('vt.public.heir', event(78, '{"id":78,"v":"v"}', table => 'another'));
like(verify($node, 'vt', 'heir'), qr/^no verdict: the topic is shared: another table or server/, 'another writer allows no verdict');

simple('renamed', '{"topic": "vt.renamed"}');
query($node, q(ALTER TABLE renamed RENAME TO tried; UPDATE tried SET v = 'w' WHERE id = 1; ALTER TABLE tried RENAME TO renamed));
is(verify($node, 'vt', 'renamed'), 'equal: 5 matching, 1 foreign_records', 'a name that the table has had meanwhile is no other writer');

#
# No verdict
#
add('keyless', 'CREATE TABLE keyless (v text); ALTER TABLE keyless REPLICA IDENTITY FULL');
add('outbox', 'CREATE TABLE outbox (id uuid PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload jsonb)',
	'{"route": "outbox"}');
simple($_, '{"topic": "vt.both"}') foreach qw(one two);
simple('changes', '{"operations": ["update"]}');
simple('deleted');
KafkaRequest::delete_topic(broker(), 'vt.public.deleted');
wait_until { KafkaRequest::partition_error(broker(), 'vt.public.deleted', 0) } 'the topic to be gone';

my $summary = '';
$node->psql('postgres', q(SET client_min_messages = notice; CALL kafka.verify('vt')), stderr => \$summary);
my %reasons = (
	keyless => 'the table has no key',
	outbox => 'the table is an outbox',
	one => 'the topic is shared',
	two => 'the topic is shared',
	changes => 'the pipeline sends no inserts',
	deleted => 'the topic does not exist');
foreach my $table (sort keys %reasons)
{
	like(verification($node, 'vt', $table), qr/^no verdict: $reasons{$table}/, "$table gets no verdict");
	like($summary, qr/public\.$table: could not be compared \(no verdict\); $reasons{$table}/,
		'… which the summary says');
	next if $table eq 'deleted';
	fails_with($node, "CALL kafka.repair('vt', '$table', true)",
		qr/cannot repair the topic of table public.$table\nDETAIL:  The table can't be compared .* no verdict: $reasons{$table}/, '… and no repair');
}
like(repair($node, 'vt', 'deleted'), qr/\Aequal: (\d+) matching, \1 repaired\z/, 'a repair fills a deleted topic');
is(query($node, q(SELECT kind FROM kafka.warnings WHERE "table" = 'deleted'::regclass)), '', '… without a warning');
is(logged($node, qr/restarts: a repair needs a topic that is missing/), 1, '… and the log explains the restart');

query($node, 'DROP TABLE keyless, deleted');
query($node, q(SELECT kafka.remove_table('vt', 'outbox')));
verify($node, 'vt', 'moved');
is(query($node, q(SELECT count(*) FROM kafka.verification WHERE result = 'no verdict')), 5,
	'tables that have left lose their rows');

#
# Another encoding
#
query($node, q(CREATE DATABASE latin ENCODING 'LATIN1' LOCALE 'C' TEMPLATE template0));
create_server($node, database => 'latin');
query($node, q(CREATE TABLE t (name text PRIMARY KEY, U&"gr\00F6\00DFe" text); INSERT INTO t VALUES (chr(233), chr(255))), database => 'latin');
create_pipeline($node, 'vt_latin', tables => ['t'], options => { topic_partitions => 1 }, database => 'latin');
is(verify($node, 'vt_latin', 't', database => 'latin'), 'equal: 1 matching', 'a database in LATIN1 matches');
plant('vt_latin.public.t', event(1, 'null'), { key => qq({"name":"\xf0\x9f\x90\x98\\u0000"}), value => '{"after":{"name":"x"},"op":"c"}' });
like(verify($node, 'vt_latin', 't', database => 'latin'), qr/^different: 1 matching, 1 stale/, '… and shows keys that it cannot store');

# Only the partitions have a key, and a compacted topic takes no record without one.
query($node, <<'SQL');
CREATE TABLE leafy (id int NOT NULL) PARTITION BY LIST (id);
CREATE TABLE leafy_1 PARTITION OF leafy (PRIMARY KEY (id)) DEFAULT;
INSERT INTO leafy VALUES (1);
SQL
create_pipeline($node, 'vt_leafy', tables => ['leafy'],
	options => { topic_partitions => 1, topic_config => { 'cleanup.policy' => 'compact' } });
query($node, 'SET client_min_messages = error; TRUNCATE leafy_1');
is(repair($node, 'vt_leafy', 'leafy', delete_stale => 1), 'equal: 1 deleted', "a partition's key is deleted");
is(join(' ', map { defined $_->{payload} ? value($_)->{op} : 'tombstone' } consume('vt_leafy.public.leafy')),
	'r d tombstone', '... by the records of a DELETE');

$node->stop;
done_testing();
