# A row is sent by the description that its table had when the row was written. The description follows the catalog, also
# within a transaction and for tables that PostgreSQL doesn't report as changed.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $node = new_node('main');
create_server($node);

sub start_pipeline
{
	my ($name, $table, %options) = @_;

	create_pipeline($node, $name, tables => [$table], options => { topic_partitions => 1, %options });
	return;
}

sub list_events
{
	my ($topic) = @_;
	return map { my $v = value($_); "$v->{op} " . ($v->{after} || $v->{before})->{id} } grep { defined $_->{payload} } consume($topic);
}

# Updates were published when this one was written, so it doesn't stand in for the snapshot.
query($node, 'CREATE TABLE readded (id int PRIMARY KEY, n int)');
start_pipeline('de_readded', 'readded');
query($node, $_) foreach q(CALL kafka.pause('de_readded')), 'INSERT INTO readded VALUES (1, 1)', 'UPDATE readded SET n = 2',
  q(SELECT kafka.remove_table('de_readded', 'readded')),
  q(SELECT kafka.add_table('de_readded', 'readded', '{"operations": ["insert"]}')), q(CALL kafka.resume('de_readded'));
settle($node, 'de_readded');
is_deeply([ list_events('de_readded.public.readded') ], [ 'c 1', 'u 1', 'r 1' ],
	'an UPDATE stays one if its table later joins again without updates');

# PostgreSQL tells only the parent that a partition was attached, but the partition's masks hold for the root.
query($node, <<'SQL');
CREATE TABLE tree (id int PRIMARY KEY, secret text) PARTITION BY RANGE (id);
CREATE TABLE branch PARTITION OF tree FOR VALUES FROM (0) TO (100) PARTITION BY RANGE (id);
CREATE TABLE first_leaf PARTITION OF branch FOR VALUES FROM (0) TO (10);
CREATE TABLE masked_leaf (id int PRIMARY KEY, secret text);
SQL
create_pipeline($node, 'de_tree', tables => [qw(tree masked_leaf)],
	options => { topic_partitions => 1, tables => { masked_leaf => { mask => { secret => 'omit' } } } });
query($node, <<'SQL');
BEGIN;
INSERT INTO tree VALUES (1, 'public');
ALTER TABLE branch ATTACH PARTITION masked_leaf FOR VALUES FROM (10) TO (20);
INSERT INTO tree VALUES (11, 'hidden');
COMMIT;
SQL
all_sent($node, 'de_tree');
is_deeply([ map { $_->{after} } grep { $_->{op} eq 'c' } map { value($_) } consume('de_tree.public.tree') ],
	[ { id => 1, secret => 'public' }, { id => 11 } ], 'a partition two levels below the root keeps its mask');

# A table's events are counted across a change of its description.
query($node, 'CREATE TABLE counted (id int PRIMARY KEY)');
start_pipeline('de_counted', 'counted', transaction_metadata => \1);
query($node, <<'SQL');
BEGIN;
INSERT INTO counted VALUES (1), (2);
ALTER TABLE counted ADD COLUMN n int;
INSERT INTO counted VALUES (3);
COMMIT;
INSERT INTO counted VALUES (4);
SQL
all_sent($node, 'de_counted');
is_deeply([ values_of('transaction.data_collection_order', consume('de_counted.public.counted')) ], [ 1, 2, 3, 1 ],
	'ALTER TABLE does not begin the count anew');
is_deeply([ map { $_->{data_collections} } grep { $_->{status} eq 'END' } map { value($_) } consume('de_counted.transaction') ],
	[ map { [ { data_collection => 'public.counted', event_count => $_ } ] } 3, 1 ], '… and END names the table once');

# The key of a change that can't be decoded doesn't depend on what else is published.
query($node, q(CREATE DATABASE latin ENCODING 'WIN1252' LOCALE 'C' TEMPLATE template0));
create_server($node, database => 'latin');
query($node, 'CREATE TABLE words (id int PRIMARY KEY, code text, word text)', database => 'latin');
create_pipeline($node, 'de_words', tables => ['words'], database => 'latin', options => {
		undeliverable    => 'dead_letter',
		metadata_headers => \1,
		operations       => ['insert'],
		tables           => { words => { key => ['code'] } } });
query($node, q(INSERT INTO words VALUES (1, chr(233), chr(129))), database => 'latin');
is_deeply([ map { [ $_->{key}, $_->{headers}{'pg.op'}, value($_)->{error} ] } consume_until('de_words.dead_letter', 1) ],
	[ [ qq({"code":"\x{e9}"}), 'c', "change can't be decoded" ] ], 'a dead letter has the chosen key, without published deletes');

done_testing();
