# The options that give a table the topic, schema names and key that a Debezium connector gave it.
use strict;
use warnings;

use JSON::PP qw(decode_json);
use Swaps qw(warnings_of kinds_of becomes operations_of tables_of);
use Test::More;
use TransactionalKafka;
use Verify qw(verify);

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main');

sub key_of
{
	my ($table) = @_;

	return query($node, qq(SELECT key FROM kafka.pipeline_tables WHERE pipeline = 'keyed' AND "table" = '$table'::regclass),
		database => 'keys');
}

# Returns the records of a topic once the pipeline has sent all.
sub sent
{
	my ($pipeline, $topic, @where) = @_;

	settle($node, $pipeline, @where);
	return consume($topic);
}

sub schema_names
{
	my ($record) = @_;

	return join ' ', map { decode_json($record->{$_})->{schema}->{name} } qw(key payload);
}

query($node, 'CREATE DATABASE keys; CREATE DATABASE leaves');
create_server($node, database => $_) foreach qw(postgres keys leaves);

#
# Topics, on a publication as a connector leaves it
#
query($node, <<'SQL');
CREATE TABLE orders (id int PRIMARY KEY, note text, secret text);
ALTER TABLE orders REPLICA IDENTITY FULL;
CREATE TABLE events (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE events_1 PARTITION OF events FOR VALUES FROM (0) TO (10);
CREATE TABLE shard_1 (id int PRIMARY KEY);
CREATE TABLE shard_2 (id int PRIMARY KEY);
INSERT INTO orders VALUES (1, 'a', 'hidden');
INSERT INTO events VALUES (1);
CREATE PUBLICATION everything FOR ALL TABLES;
SQL
my $options = <<'JSON';
{"topic_prefix": "Routed-1.eu", "schemas": true, "transaction_metadata": true, "exclude": ["public\\.private.*"],
 "tables": {"orders": {"columns": ["id", "note"]}}, "topic_rules": [
  {"pattern": "Routed-1\\.eu\\.(?:public\\.)?(.*)", "topic": "routed.\\1"},
  {"pattern": "(routed\\.shard)_\\d", "topic": "\\1", "shared": true, "rename_schemas": true}]}
JSON
is( query($node, "SELECT string_agg(item, ', ' ORDER BY item COLLATE \"C\") FROM kafka.check('kafka', 'routed', "
		  . "publication => 'everything', options => '$options') WHERE item ~ '^topic routed' OR state = 'missing'"),
	'topic routed.events_1, topic routed.orders, topic routed.shard, topic routed.transaction',
	'check() knows the topics of the rules');
query($node, "CALL kafka.create_pipeline('routed', 'kafka', publication => 'everything', options => '$options')");
settle($node, 'routed');
query($node, <<'SQL');
UPDATE orders SET note = 'b';
ALTER TABLE orders RENAME note TO remark;
ALTER TABLE orders ADD later text;
INSERT INTO orders VALUES (2, 'c', 'hidden', 'hidden');
INSERT INTO events VALUES (2);
CREATE TABLE shard_3 (id int PRIMARY KEY);
INSERT INTO shard_1 VALUES (1);
INSERT INTO shard_3 VALUES (3);
SQL

my @orders = sent('routed', 'routed.orders');
my @values = map { decode_json($_->{payload})->{payload} } @orders;
is(schema_names($orders[0]), 'Routed-1.eu.public.orders.Key Routed-1.eu.public.orders.Envelope',
	'schemas are named by the prefix, and not by the rule');
is($values[0]->{source}->{name}, 'Routed-1.eu', 'the prefix is the name of the source');
is_deeply([ map { $_->{after} } @values ], [ { id => 1, note => 'a' }, { id => 1, note => 'b' }, { id => 2, remark => 'c' } ],
	'only the listed columns are sent, from the first record on, also after DDL');
is_deeply($values[1]->{before}, { id => 1, note => 'a' }, '... and in old rows');
is(verify($node, 'routed', 'events_1'), 'equal: 2 matching', 'verify() finds the topic of a rule');
is_deeply([ map { decode_json($_->{payload})->{payload}->{source}->{table} } consume('routed.events_1') ],
	[qw(events_1 events_1)], 'a partition is sent under its own name');
is_deeply([ map { schema_names($_) } consume('routed.shard') ], [ ('routed.shard.Key routed.shard.Envelope') x 2 ],
	'tables share a topic and its schemas, also a new one');
like(verify($node, 'routed', 'shard_1'), qr/the topic is shared/, '... which has no verdict');
ok(scalar(consume('routed.transaction')), 'the transaction metadata follows the rules');
is(warnings_of($node, 'ALTER TABLE shard_1 RENAME TO shard_4'), '', 'a new name with the same topic and schemas is harmless');

like(warnings_of($node, q(SELECT kafka.alter_pipeline('routed', '{"schema_names": "avro"}'))),
	qr/table public.events_1 has a new key/, 'new names of schemas are new keys');
settle($node, 'routed');
query($node, 'INSERT INTO events VALUES (3)');
is(schema_names((sent('routed', 'routed.events_1'))[-1]),
	'Routed_1.eu.public.events_1.Key Routed_1.eu.public.events_1.Envelope', '... which have the characters of Avro');

# Nobody checks a table that the publication gets by CREATE TABLE.
query($node, 'CREATE TABLE shard (id int PRIMARY KEY); INSERT INTO shard VALUES (1)');
wait_for_state($node, 'routed', 'failed');
like(query($node, q(SELECT p::text FROM kafka.pipelines p)), qr/would share the topic/,
	'a table that the shared rule does not match stays out of its topic');
like(
	warnings_of($node, q(SELECT kafka.alter_pipeline('routed', '{"topic_rules": null}'))),
	qr/table public.orders has a new topic, which lacks the rows/,
	'new rules are new topics');
query($node, q(CALL kafka.resume('routed')));
is(scalar(my @shard = sent('routed', 'Routed-1.eu.public.shard')), 1, '... for the changes that were not sent');
query($node, q(CALL kafka.drop_pipeline('routed', force => true)));

#
# Keys
#
my @keys = (database => 'keys');
query($node, <<'SQL', @keys);
CREATE TABLE covered (a int, b int, code text NOT NULL, PRIMARY KEY (b, a), CONSTRAINT wide UNIQUE (code, a, b));
ALTER TABLE covered REPLICA IDENTITY USING INDEX wide;
CREATE TABLE apart (id int PRIMARY KEY, code text NOT NULL UNIQUE);
ALTER TABLE apart REPLICA IDENTITY USING INDEX apart_code_key;
CREATE TABLE indexed (x int NOT NULL, y int NOT NULL);
ALTER TABLE indexed REPLICA IDENTITY FULL;
CREATE UNIQUE INDEX by_y ON indexed (y);
CREATE UNIQUE INDEX by_a_sum ON indexed ((x + y));
INSERT INTO covered VALUES (1, 2, 'c');
INSERT INTO apart VALUES (1, 'c');
INSERT INTO indexed VALUES (1, 2);
CALL kafka.create_pipeline('keyed', 'kafka', '{covered, apart, indexed}', options => '{"default_key": "primary_key"}');
SQL
settle($node, 'keyed', @keys);
is(kinds_of($node, 'keyed', 'apart', 'keys'), 'key_not_logged', 'a primary key outside the replica identity is a warning');
query($node, q(UPDATE covered SET code = 'd'; INSERT INTO covered VALUES (3, 4, 'e'); DELETE FROM covered WHERE a = 3; )
	  . q(UPDATE apart SET code = 'd'; DELETE FROM apart), @keys);
is(join(' ', map { $_->{key} } sent('keyed', 'keyed.public.covered', @keys)),
	join(' ', ('{"b":2,"a":1}') x 2, ('{"b":4,"a":3}') x 3), 'the key is the primary key, in its order');
is(verify($node, 'keyed', 'covered', @keys), 'equal: 1 matching', '... also for verify()');
is(join(' ', sort map { $_->{key} // 'null' } consume('keyed.public.apart')), 'null {"id":1} {"id":1}',
	'a delete that lacks it has no key');
is((consume('keyed.public.indexed'))[0]->{key}, '{"y":2}', 'without one it is the first unique index of plain columns');

foreach my $step (
	[ 'CREATE UNIQUE INDEX CONCURRENTLY by_x ON indexed (x)', '{x}' ],
	[ 'ALTER INDEX by_x RENAME TO by_z', '{y}' ],
	[ 'DROP INDEX CONCURRENTLY by_y', '{x}' ],
	[ 'ALTER TABLE indexed ADD CONSTRAINT a_pair UNIQUE (y, x)', '{y,x}' ])
{
	query($node, q(SELECT kafka.dismiss_warnings('keyed', 'indexed')), @keys);
	query($node, $step->[0], @keys);
	is(key_of('indexed') . ' ' . kinds_of($node, 'keyed', 'indexed', 'keys'), "$step->[1] key_changed", $step->[0]);
}
query($node, q(SELECT kafka.alter_pipeline('keyed', '{"default_key": null}')), @keys);
is(key_of('covered') . ' ' . kinds_of($node, 'keyed', 'covered', 'keys'), '{code,a,b} redefined',
	'a new default key is a warning');
query($node, q(CALL kafka.drop_pipeline('keyed', force => true)), @keys);

#
# Partitions in the pipeline's own publications
#
my @leaves = (database => 'leaves');
query($node, <<'SQL', @leaves);
CREATE TABLE days (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE days_1 PARTITION OF days FOR VALUES FROM (10) TO (20);
CREATE TABLE days_3 (id int PRIMARY KEY);
INSERT INTO days VALUES (10);
INSERT INTO days_3 VALUES (30);
CALL kafka.create_pipeline('leaves', 'kafka', options => '{"partitions": "leaf", "include": "public\\.days.*"}');
SQL
like(($node->psql($leaves[1], q(SELECT kafka.set_table('leaves', 'days', '{"topic": "days"}'))))[2],
	qr/HINT:  Set the options of each partition/, 'no hint proposes to add a table whose partitions are sent');
settle($node, 'leaves', @leaves);
query($node, <<'SQL', @leaves);
CREATE TABLE days_2 PARTITION OF days FOR VALUES FROM (20) TO (30);
ALTER TABLE days ATTACH PARTITION days_3 FOR VALUES FROM (30) TO (40);
INSERT INTO days VALUES (11), (21), (31);
ALTER TABLE days DETACH PARTITION days_1;
INSERT INTO days_1 VALUES (12);
SQL
is(tables_of($node, 'leaves', 'leaves'), 'days_1 days_2 days_3', 'patterns choose partitions, and not their root');
is(join(', ', map { operations_of(sent('leaves', "leaves.public.days_$_", @leaves)) } 1 .. 3), 'r10 c11 c12, c21, r30 c31',
	'each has its own topic, and each row once, whether it is created, attached or detached');
is(query($node, 'SELECT count(*) FROM kafka.warnings', @leaves), 0, '... without a warning');
query($node, 'ALTER TABLE days_2 RENAME TO old_2', @leaves);
is(tables_of($node, 'leaves', 'leaves'), 'days_1 days_3', 'a partition leaves when it stops matching');

done_testing();
