# An error meets the worker at a row that a subtransaction has written with a TOASTed value. PostgreSQL then frees the
# subtransaction before the value's chunks, unless decode/reorder.c prevents that. "make cassert" would crash.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $node = new_node('main');
my $long = q((SELECT string_agg(md5(i::text), '') FROM generate_series(1, 200) i));

plan skip_all => 'row filters need PostgreSQL 15' if $node->pg_version < 15;
create_server($node);
query($node, 'CREATE TABLE failed_replay (id int PRIMARY KEY, v text)');
create_pipeline($node, 'failed_replay', tables => ['failed_replay'], options => {
	topic_partitions => 1, undeliverable => 'dead_letter', tables => { failed_replay => { where => '2 / id > 0' } } });
all_sent($node, 'failed_replay');
query($node, "BEGIN; SAVEPOINT s; INSERT INTO failed_replay VALUES (1, $long), (0, $long), (2, $long); COMMIT");
wait_until { logged($node, qr/division by zero|was terminated by signal/) } 'the error';
is(logged($node, qr/was terminated by signal/), 0, 'the worker does not crash');
all_sent($node, 'failed_replay');
is_sent('failed_replay', [ 1, 2 ]);

done_testing();
