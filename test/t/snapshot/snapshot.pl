# Existing rows are copied while they are changed: each version of a row comes once, in order, and the topic is the table.
use strict;
use warnings;

use CopiedTables;
use Test::More;
use TransactionalKafka;

my $node = new_node('main', "wal_level = logical\n");
create_server($node);

my $tables = CopiedTables->new($node, 'load', rows => by_tier(10000, 40000));

# A snapshot gets only the time that the stream leaves. On a busy machine that may be none, so the load ends by itself.
$tables->start_load(seconds => 60);
create_pipeline($node, 'snapshot_load', tables => [ 'load_k', 'load_n' ], options => { snapshot => 'initial' });
$tables->stop_load;
$tables->check('snapshot_load');

# Many small tables are copied together, and the copy goes on amid them after an end of the process.
query($node, 'CREATE TABLE small (id int PRIMARY KEY) PARTITION BY RANGE (id)');
query($node, join ';', map { "CREATE TABLE small_$_ PARTITION OF small FOR VALUES FROM ($_) TO ($_ + 1)" } 1 .. 200);
query($node, 'INSERT INTO small SELECT generate_series(1, 200)');
my $log = -s $node->logfile;
set_failpoint($node, 'snapshot-chunk:exit@3');
create_pipeline($node, 'snapshot_small', tables => ['small'], options => { snapshot => 'initial' });
wait_until { logged($node, qr/fail-point "snapshot-chunk" ends/, $log) } 'the end of the process';
set_failpoint($node, '');
settle($node, 'snapshot_small');
is_deeply([ sort { $a <=> $b } values_of('after.id', consume('snapshot_small.public.small')) ], [ 1 .. 200 ], 'many small tables: each row comes once');
cmp_ok(query($node, q(SELECT max(checkpoint_id) FROM kafka.checkpoints WHERE pipeline = 'snapshot_small')),
	'<', 200, '… by fewer checkpoints than tables');
unlike(join(' ', KafkaRequest::list_topics(broker())), qr/small_\d/, '… and their partitions have no topics of their own');

# Tables that are copied together, and look the same
query($node, "CREATE TABLE twin_$_ (id int PRIMARY KEY, t text); INSERT INTO twin_$_ SELECT i, '$_' FROM generate_series(1, 3) i") foreach qw(a b c);
create_pipeline($node, 'snapshot_twins', tables => [qw(twin_a twin_b twin_c)], options => { snapshot => 'initial' });
is_deeply([ map { join '', sort { $a cmp $b } values_of('after.t', consume("snapshot_twins.public.twin_$_")) } qw(a b c) ], [qw(aaa bbb ccc)],
	'each topic has the rows of its table');

done_testing();
