# A large transaction with savepoints is rolled back before it is decoded. PostgreSQL 18 discards it instead of spilling
# it, and reports the abort of its subtransactions as if they had been streamed.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $node = new_node('main');

create_server($node);
table_pipeline($node, 'discarded');
query($node, <<'SQL');
ALTER TABLE discarded ADD v text, ALTER v SET STORAGE EXTERNAL;
CALL kafka.pause('discarded');
BEGIN;
SAVEPOINT a;
INSERT INTO discarded VALUES (0);
SAVEPOINT b;
INSERT INTO discarded SELECT i, repeat('x', 100000) FROM generate_series(101, 500) i;
ROLLBACK;
INSERT INTO discarded VALUES (2);
CALL kafka.resume('discarded');
SQL
settle($node, 'discarded');
is_sent('discarded', [ 1, 2 ]);
is(logged($node, qr/ERROR|TRAP/), 0, 'the worker has not failed');

$node->stop;
done_testing();
