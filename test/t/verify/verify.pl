# kafka.verify() finds each kind of difference in each format, and kafka.repair() mends it.
use strict;
use warnings;

use JSON::XS qw(decode_json);
use RecordBytes qw(read_bytes);
use SchemaRegistry;
use Test::More;
use TransactionalKafka;
use Verify qw(plant verify repair verification);

# The test makes its repairs by hand.
use_options(auto_repair => 'off');

my $registry = SchemaRegistry->new;
my $node = new_node('main', "max_worker_processes = 24\nmax_replication_slots = 16\n");
create_server($node, options => { 'schema.registry.url' => $registry->url });
query($node, q(CREATE TYPE pair AS (a int, b text)));

my @variants = (
	[ json => {} ],
	[ plain => { envelope => 'plain' } ],
	[ connect => { schemas => \1, scalars => 'debezium', tombstones => \0 } ],
	[ avro => { format => 'avro', scalars => 'debezium' } ],
	[ plain_avro => { format => 'avro', envelope => 'plain' } ],
	[ protobuf => { format => 'protobuf' } ],
	[ json_schema => { format => 'json_schema', envelope => 'plain' } ]);

# Each format and each envelope comes once in the short tier.
@variants = @variants[ 0, 2, 3, 5, 6 ] unless is_check_all();
foreach my $variant (@variants)
{
	my ($table, $options) = ("v_$variant->[0]", $variant->[1]);
	my $topic = "$table.public.$table";

	query($node, <<"SQL");
CREATE TABLE $table (id int PRIMARY KEY, n int NOT NULL, amount numeric(12,2), at timestamptz, doc jsonb, tags text[],
	raw bytea, ratio float8, pair pair, large text);
ALTER TABLE $table ALTER large SET STORAGE EXTERNAL;
INSERT INTO $table SELECT i, 0, i * 1.25, '2020-03-02'::timestamptz + i * interval '1 s', jsonb_build_object('é', i, 'b', NULL),
	ARRAY['a"', NULL], '\\x00ff', i / 7.0, (i, 'x')::pair, CASE WHEN i % 2 = 0 THEN repeat(md5(i::text), 100) END
FROM generate_series(1, 20) i
SQL
	create_pipeline($node, $table, settle => 0, tables => [$table],
		options => { %$options, topic_partitions => 1, toast => 'placeholder' });

	# Debezium's scalars leave out the column "pair".
	my $whole = $options->{scalars} ? 'incomplete' : 'equal';
	is(verify($node, $table, $table), "$whole: 20 matching", "$table: the call waits for the snapshot, and all rows match");

	# Half of the last records now lack a TOASTed value.
	my @first = read_bytes($topic);
	query($node, "UPDATE $table SET n = 1; DELETE FROM $table WHERE id <= 2");
	is(verify($node, $table, $table), 'incomplete: 18 matching', '… also with placeholders and deletes');

	query($node, "ALTER TABLE $table ADD added int, DROP ratio; UPDATE $table SET added = 1 WHERE id = 20");
	is(verify($node, $table, $table), 'incomplete: 18 matching', '… and with records of an older shape');

	plant($topic, $first[0], @first[ 4, 5 ], (map { +{ key => $_->{key} } } @first[ 6 .. 8 ]),
		{ key => $first[9]{key}, value => "\xff damaged" }, { key => "\xff", value => $first[0]{value} });
	my $length = () = read_bytes($topic);
	is(verify($node, $table, $table), 'different: 12 matching, 3 missing, 1 stale, 3 different, 2 damaged_records',
		'planted differences are counted');
	is(scalar(() = read_bytes($topic)), $length, '… and the topic is as it was');
	my $examples = decode_json(query($node, "SELECT examples FROM kafka.verifications WHERE pipeline = '$table'"));
	is(join(' ', sort map { join ':', $_->{kind}, $_->{key}{id}, @{ $_->{columns} || [] } } @$examples),
		'different:10 different:5:n different:6:n missing:7 missing:8 missing:9 stale:1', '… with their keys and columns');

	is(repair($node, $table, $table), 'different: 18 matching, 1 stale, 2 damaged_records, 6 repaired',
		'repair() sends the rows, and leaves the stale key');
	is(scalar(() = read_bytes($topic)), $length + 6, '… and nothing else');
	is(repair($node, $table, $table, delete_stale => 1), 'incomplete: 18 matching, 2 damaged_records, 1 deleted',
		'on request it deletes that');
	is((read_bytes($topic))[-1]{key}, $first[0]{key}, '… by the bytes that the topic has');

	query($node, "SET client_min_messages = error; ALTER TABLE $table ADD filled int DEFAULT 7");
	is(verify($node, $table, $table), 'different: 18 different, 2 damaged_records', 'a default that no record has is found');
	is(repair($node, $table, $table), "$whole: 18 matching, 2 damaged_records, 18 repaired", '… and sent');
	is(query($node, "SELECT kind FROM kafka.warnings WHERE pipeline = '$table'"),
		$options->{scalars} ? 'value_nulled' : '', '… which settles its warning');
	query($node, "SET client_min_messages = error; CALL kafka.drop_pipeline('$table', force => true)");
}
is(query($node, 'SELECT count(*) FROM kafka.verification'), 0, 'the results go with their pipelines');

#
# Under load
#
query($node, <<'SQL');
CREATE TABLE busy (id int PRIMARY KEY, n int NOT NULL DEFAULT 0);
INSERT INTO busy SELECT generate_series(1, 3000);
CREATE TABLE go_on (); INSERT INTO go_on DEFAULT VALUES;
CREATE PROCEDURE write() LANGUAGE plpgsql AS $$
DECLARE
	moved int;
BEGIN
	SET synchronous_commit = off;
	WHILE EXISTS (SELECT FROM go_on) LOOP
		UPDATE busy SET n = n + 1 WHERE id IN (101, 102, 103 + (random() * 1000)::int);
		SELECT min(id) INTO moved FROM busy WHERE id > 2000;
		UPDATE busy SET id = (SELECT max(id) + 1 FROM busy) WHERE id = moved;
		COMMIT;
		PERFORM pg_sleep(0.002);	-- this bounds the load
	END LOOP;
END $$;
SQL
create_pipeline($node, 'v_busy', tables => ['busy'], options => { topic_partitions => 4 });
my %first = map { (decode_json($_->{key})->{id} => $_) } read_bytes('v_busy.public.busy');
query($node, 'UPDATE busy SET n = 1 WHERE id <= 100; DELETE FROM busy WHERE id <= 10');
my $writer = background_sql($node, 'CALL write()');
wait_until { query($node, 'SELECT n > 10 FROM busy WHERE id = 101') eq 't' } 'the load';

# The small memory lets the sorts use files.
query($node, q(ALTER DATABASE postgres SET maintenance_work_mem = '1MB'));
is(verify($node, 'v_busy', 'busy'), 'equal: 2990 matching', "under load there is no alarm, call $_") foreach 1 .. 3;
plant('v_busy.public.busy', @first{ 1 .. 7 }, @first{ 21 .. 33 }, map { +{ %$_, value => undef } } @first{ 51 .. 61 });
is(verify($node, 'v_busy', 'busy'), 'different: 2966 matching, 11 missing, 7 stale, 13 different',
	'under load the counts are exact');
wait_until { query($node, q(SELECT verified_differences FROM kafka.metrics WHERE pipeline = 'v_busy')) eq '31' } 'the metric';

my $summary = '';
$node->psql('postgres', q(CALL kafka.verify('v_busy')), stderr => \$summary);
like($summary, qr/WARNING:  pipeline "v_busy": 0 of 1 tables equal their topics; matching rows: 2966\n/, 'the call prints a summary');
my $counts = 'rows missing in the topic: 11; rows with different values: 13; stale keys, which only the topic has: 7';
like($summary, qr/DETAIL:  public.busy: $counts\nHINT: .*CALL kafka.repair\('v_busy'\)/,
	'… with the differences and their remedy');

$node->psql('postgres', q(CALL kafka.repair('v_busy', delete_stale => true)), stderr => \$summary);
like($summary, qr/NOTICE:  .*1 of 1 tables equal their topics; matching rows: 2990, rows sent: 24, keys deleted: 7$/,
	'under load they are mended');
wait_until { query($node, q(SELECT verified_differences FROM kafka.metrics WHERE pipeline = 'v_busy')) eq '0' } 'the metric';
query($node, 'DELETE FROM go_on');
$writer->{run}->finish;
query($node, 'UPDATE busy SET n = 0 WHERE id = 101');    # This flushes the writer's commits.
all_sent($node, 'v_busy');
is($writer->{errors}, '', 'the application has noticed nothing');

my %applied;
foreach my $record (consume('v_busy.public.busy'))
{
	my $id = decode_json($record->{key})->{id};
	my $after = defined $record->{payload} && decode_json($record->{payload})->{after};

	$after ? ($applied{$id} = $after->{n}) : delete $applied{$id};
}
is(join("\n", map { "$_|$applied{$_}" } sort { $a <=> $b } keys %applied), query($node, 'TABLE busy ORDER BY id'),
	'an independent consumer has the table');

$node->stop;
done_testing();
