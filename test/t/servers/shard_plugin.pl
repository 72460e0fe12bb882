# Another library named pgoutput stands first in dynamic_library_path, as Citus does it: pgoutput gets the changes of a
# shard as those of the whole table. Pipelines send them like this, also the rows that the shards have already.
use strict;
use warnings;

use File::Basename qw(dirname);
use Test::More;
use TransactionalKafka;

my $node = new_node('main');
plan skip_all => 'row filters came with PostgreSQL 15' if query($node, 'SHOW server_version_num') < 150000;

my $plugins = "$PostgreSQL::Test::Utils::tmp_check/plugins";
chomp(my $headers = `pg_config --includedir-server`);
mkdir $plugins or die "$plugins: $!";
system('gcc', '-shared', '-fPIC', '-I', $headers, '-o', "$plugins/pgoutput.so", dirname(__FILE__) . '/../tools/shard_plugin.c') == 0
  or die 'the plugin is not compiled';
my $path = query($node, 'SHOW dynamic_library_path');
query($node, 'ALTER SYSTEM SET dynamic_library_path = ' . quote("$plugins:$path"));
$node->reload;
wait_until { query($node, 'SHOW dynamic_library_path') =~ /^\Q$plugins\E:/ } 'the plugin in the path';

# Tests with a database in this encoding. $bad: makes a value that can't be decoded; undef: there is none.
sub test_database
{
	my ($name, $encoding, $bad) = @_;
	my @bad = defined $bad ? (601, 703) : ();
	my %in = (database => $name);

	query($node, "CREATE DATABASE $name ENCODING '$encoding' LOCALE 'C' TEMPLATE template0");
	create_server($node, %in);
	query($node, <<'SQL', %in);
CREATE TABLE orders (id int PRIMARY KEY, total int, note text);
CREATE TABLE orders_1 (id int PRIMARY KEY, dropped text, total int, note text);
CREATE TABLE orders_2 (LIKE orders INCLUDING ALL);
CREATE TABLE customers (id int PRIMARY KEY);
ALTER TABLE orders_1 DROP COLUMN dropped;
INSERT INTO orders_1 SELECT i, i, 'one' FROM generate_series(1, 300) i;
INSERT INTO orders_2 SELECT i, i, 'two' FROM generate_series(301, 600) i;
INSERT INTO customers VALUES (1);
CREATE PUBLICATION shards FOR TABLE orders WHERE (id % 5 > 0), orders_1, orders_2, customers;
SQL
	query($node, "INSERT INTO orders_1 VALUES (601, 1, $bad)", %in) if @bad;

	# Existing rows
	create_pipeline($node, $name, publication => 'shards', options => { snapshot => 'initial', undeliverable => 'dead_letter' }, %in);
	my @ids = grep { $_ % 5 } 1 .. 600;
	my @records = consume_until("$name.public.orders", scalar @ids);
	is_deeply([ sort { $a <=> $b } values_of('after.id', @records) ], \@ids,
		"$encoding: existing rows of both shards are sent as the whole table's, and its row filter applies");
	is_deeply([ grep { $_->{payload} !~ /"table":"orders".*"op":"r"/ } @records ], [], '… with its name');
	consume_until("$name.dead_letter", 1) if @bad;

	# New rows
	query($node, q(INSERT INTO orders_1 VALUES (701, 1, 'one'), (705, 1, 'one')), %in);
	query($node, "INSERT INTO orders_1 VALUES (702, 1, 'one'), (703, 1, $bad)", %in) if @bad;
	query($node, $_, %in) foreach q(INSERT INTO orders_2 VALUES (704, 1, 'two')), 'DELETE FROM orders_1 WHERE id = 1', 'INSERT INTO customers VALUES (2)';
	my @new = (701, @bad ? 702 : (), 704, undef, undef);
	@records = consume_until("$name.public.orders", @ids + @new);
	is_deeply([ sort { ($a || 0) <=> ($b || 0) } values_of('after.id', @records) ], [ undef, undef, @ids, grep { defined } @new ], '… like new rows');
	is_deeply([ map { $_->{key} } grep { !defined $_->{payload} } @records ], ['{"id":1}'], '… and deleted ones');
	is_deeply([ map { $_->{key} } consume_until("$name.dead_letter", scalar @bad) ], [ map { qq({"id":$_}) } @bad ],
		'… and the keys of rows that can\'t be decoded') if @bad;
	is_deeply([ values_of('after.id', consume_until("$name.public.customers", 2)) ], [ 1, 2 ], 'other tables are sent as usual');
	is_deeply([ map { consume("$name.public.orders_$_") } 1, 2 ], [], 'nothing is sent as a shard');
	return;
}

test_database('shards_utf8', 'UTF8');
test_database('shards_latin', 'WIN1252', 'chr(129)');

$node->stop;
done_testing();
