# A role that may create a table, or call produce(), can cause changes that can't be sent: the table's topic can't exist
# next to another one, or its key isn't published. One call of kafka.skip() skips all rows of this table and nothing
# else. Or dead letters replace them.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $node = new_node('main');
create_server($node);
query($node, 'CREATE ROLE creator; GRANT CREATE ON DATABASE postgres TO creator');
query($node, 'CREATE TABLE order_items (id int PRIMARY KEY); CREATE PUBLICATION everything FOR ALL TABLES');
create_pipeline($node, 'every', publication => 'everything',
	options => { transaction_metadata => 'true', generated_columns => 'false' });

# Checks that kafka.skip() skips what its NOTICE says, and that the pipeline runs again.
sub skips
{
	my ($table) = @_;
	my ($status, undef, $stderr) = $node->psql('postgres', q(CALL kafka.skip('every')));

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is($status, 0, "skip() gets past table $table") or diag $stderr;
	like($stderr, qr/NOTICE:  pipeline "every" leaves out the changes of table "\Q$table\E" that can't be sent and committed before [0-9A-F\/]+\n/,
		'… and names what it leaves out');
	return;
}

# Checks that the topic of order_items has exactly these rows.
sub holds
{
	my ($ids, $name) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	query($node, "INSERT INTO order_items VALUES ($ids->[-1])");
	all_sent($node, 'every');
	return is_deeply([ values_of('after.id', consume('every.public.order_items')) ], $ids, $name);
}

#
# A topic that belongs to another table
#
query($node, <<'SQL');
SET ROLE creator;
CREATE SCHEMA public_order;
CREATE TABLE public_order.items (id int PRIMARY KEY);
RESET ROLE;
INSERT INTO order_items VALUES (1);
BEGIN;
INSERT INTO public_order.items SELECT generate_series(1, 5000);
INSERT INTO order_items VALUES (2);
COMMIT;
INSERT INTO public_order.items VALUES (0);
SQL
is_stopped($node, 'every', 'failed', 'tables public\.order_items and "public_order\.items" would share the topic "every\.public\.order_items"');
skips('public_order.items');
holds([ 1, 2, 3 ], 'one call leaves out all rows of the table, and no row of another one');
is(query($node, q(SELECT number = -'public_order.items'::regclass::oid::bigint, skipped_by = current_user, description LIKE 'the changes of table "public_order.items"%' FROM kafka.skipped)),
	't|t|t', 'kafka.skipped shows it');
terminate_worker($node, 'every');
settle($node, 'every');
holds([ 1 .. 4 ], 'a start doesn\'t ask for its topic');
query($node, 'INSERT INTO public_order.items VALUES (5001)');
is_stopped($node, 'every', 'failed', 'would share the topic');
query($node, 'DROP TABLE public_order.items');
skips('public_order.items');
holds([ 1 .. 5 ], 'later rows stop it again and are left out too, although the table was dropped');

#
# A key that isn't published
#
query($node, 'CREATE TABLE keyed (a int, id int GENERATED ALWAYS AS (a * 2) STORED PRIMARY KEY)');
query($node, 'INSERT INTO keyed VALUES (1)');
query($node, 'INSERT INTO keyed VALUES (2)');
is_stopped($node, 'every', 'failed', 'key column "id" of table "public\.keyed" is not among the published columns');
skips('public.keyed');
holds([ 1 .. 6 ], 'its rows are left out');

#
# A table whose topic can't be created because of a topic that exists in Kafka; and dead letters
#
query($node, q(SELECT kafka.alter_pipeline('every', '{"undeliverable": "dead_letter"}')));
settle($node, 'every');
query($node, q(SELECT kafka.produce('every.public_next', 'x')));
all_sent($node, 'every');
query($node, 'CREATE TABLE next (id int PRIMARY KEY); INSERT INTO next VALUES (1), (2); INSERT INTO keyed VALUES (3)');
holds([ 1 .. 7 ], 'with dead letters it doesn\'t stop');
terminate_worker($node, 'every');
settle($node, 'every');
query($node, 'INSERT INTO next VALUES (3)');
holds([ 1 .. 8 ], '… and starts');
is_deeply([ map { [ $_->{key}, @{ value($_) }{qw(error table)} ] } consume('every.dead_letter') ],
	[ [ '{"id":1}', "table can't be sent", 'next' ], [ '{"id":2}', "table can't be sent", 'next' ],
	  [ undef, "table can't be sent", 'keyed' ], [ '{"id":3}', "table can't be sent", 'next' ] ],
	'… and each row has its dead letter') or diag explain [ map { $_->{payload} } consume('every.dead_letter') ];
like((value((consume('every.dead_letter'))[0]))->{reason}, qr/topic "every\.public\.next" can't exist beside "every\.public_next"/, '… that says why');

done_testing();
