# The real pg_repack. It copies a table, applies the writes that its trigger has logged meanwhile, and swaps the files.
# No row changes by that, so a topic must get the application's writes and nothing else.
use strict;
use warnings;

use IPC::Run ();
use Neighbours qw(start_with_extension is_verified has_no_warnings records_of history_of);
use Swaps qw(tables_of);
use Test::More;
use TransactionalKafka;

my $node = start_with_extension('pg_repack');
my @pipelines = qw(repack_named repack_pattern);

sub start_repack
{
	my (@arguments) = @_;
	my $call = { output => '' };

	$call->{run} = IPC::Run::start([ 'pg_repack', '-h', $node->host, '-p', $node->port, '-d', 'postgres', @arguments ],
		'<', \undef, '>&', \$call->{output});
	return $call;
}

sub file_of { my ($relation) = @_; return query($node, "SELECT pg_relation_filenode('$relation')"); }

# Checks that the relation gets a new file while the function runs pg_repack, which must not warn.
sub is_repacked
{
	my ($relation, $name, $start) = @_;
	my $file = file_of($relation);
	my $call = $start->();

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	ok($call->{run}->finish, "$name: pg_repack succeeds") or diag $call->{output};
	unlike($call->{output}, qr/WARNING|ERROR/, '... without a WARNING');
	isnt(file_of($relation), $file, "... and $relation has a new file");
	return;
}

# pg_repack applies its log until all transactions have ended that are older than its copy. So an open one keeps it
# between the copy and the swap.
sub start_repack_amid_writes
{
	my ($sql) = @_;
	my $oid = query($node, q(SELECT 'orders'::regclass::oid));
	my $older = Session->new($node, 'postgres');

	$older->run('BEGIN');
	my $call = start_repack('--table=orders');
	wait_until { query($node, "SELECT to_regclass('repack.table_$oid')") } 'the copy of the table';
	query($node, $sql);
	wait_until { query($node, "SELECT count(*) FROM repack.log_$oid") eq '0' } 'pg_repack to apply its log';
	$older->finish;
	return $call;
}

query($node, <<'SQL');
CREATE TABLE orders (id int PRIMARY KEY, obsolete int, amount int, note text);
ALTER TABLE orders DROP obsolete, ALTER note SET STORAGE EXTERNAL;
INSERT INTO orders SELECT i, 10 - i, repeat(md5(i::text), 200) FROM generate_series(1, 5) i;
CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE parted_low PARTITION OF parted FOR VALUES FROM (1) TO (3);
CREATE TABLE parted_high PARTITION OF parted DEFAULT;
INSERT INTO parted VALUES (1), (3);
SQL
create_pipeline($node, 'repack_named', tables => [qw(orders parted)]);
create_pipeline($node, 'repack_pattern', options => { include => '.*' });

is_repacked('orders', 'amid writes', sub { start_repack_amid_writes(<<'SQL') });
INSERT INTO orders VALUES (6, 0, 'meanwhile');
UPDATE orders SET amount = 100 WHERE id = 1;
DELETE FROM orders WHERE id = 2;
SQL
is_verified($node, $_, 'orders', 5, $_) foreach @pipelines;

is_repacked('orders',      'in another order',    sub { start_repack('--table=orders', '--order-by=amount') });
is_repacked('orders_pkey', 'only the indexes',    sub { start_repack('--table=orders', '--only-indexes') });
is_repacked('parted_low',  'a partitioned table', sub { start_repack('--parent-table=parted') });

query($node, <<'SQL');
UPDATE orders SET amount = 200 WHERE id = 3;
DELETE FROM orders WHERE id = 4;
INSERT INTO parted VALUES (2), (4);
DELETE FROM parted WHERE id = 1;
SQL
is_repacked('orders', 'the whole database', sub { start_repack() });
query($node, q(INSERT INTO orders VALUES (7, 0, 'afterwards')));

foreach my $pipeline (@pipelines)
{
	is(history_of(records_of($node, $pipeline, 'orders')),
		'1:ru 2:rd 3:ru 4:rd 5:r 6:c 7:c', "$pipeline: the topic has each write once, and no copied row");
	is(history_of(records_of($node, $pipeline, 'parted')), '1:rd 2:c 3:r 4:c', '... and so has that of the partitions');
	is_verified($node, $pipeline, 'orders', 5, "$pipeline, orders");
	is_verified($node, $pipeline, 'parted', 3, "$pipeline, parted");
	is(tables_of($node, $pipeline), 'orders parted', '... and it has the same tables');
}
is_deeply([ grep { /^repack_\w+\.repack\./ } KafkaRequest::list_topics(broker()) ], [], 'no work table has a topic');
has_no_warnings($node);

done_testing();
