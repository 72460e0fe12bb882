# The stream sends the rows of a table that is created in a publication, and a snapshot only those that it lacks.
use strict;
use warnings;

use Swaps qw(operations_of);
use Test::More;
use TransactionalKafka;

my $node = new_node('main');

create_server($node);
query($node, 'CREATE PUBLICATION everything FOR ALL TABLES');
create_pipeline($node, 'births', publication => 'everything', options => { topic_partitions => 1 });
my $session = $node->background_psql('postgres', on_error_stop => 1);
$session->query_safe('BEGIN; CREATE TABLE slow (id int PRIMARY KEY); INSERT INTO slow VALUES (1)');
query($node, q(CALL kafka.pause('births'); CALL kafka.resume('births')));

# When this table is known, the new worker has looked for tables.
query($node, 'CREATE TABLE quick (id int PRIMARY KEY)');
wait_until { query($node, q(SELECT count(*) FROM kafka.snapshot WHERE "table" = 'quick'::regclass)) } 'a look';
$session->query_safe('COMMIT');
$session->quit;
settle($node, 'births');
is(operations_of(consume('births.public.slow')), 'c1', 'a table whose creation spans the start of a worker is not copied');
query($node, q(CALL kafka.drop_pipeline('births', force => true)));

# An open transaction holds up the slot. The partition is empty when it joins, but not when the stream begins.
query($node, 'CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY RANGE (id)');
$session = $node->background_psql('postgres', on_error_stop => 1);
$session->query_safe('BEGIN; INSERT INTO slow VALUES (2)');
my $creation = background_sql($node, q(CALL kafka.create_pipeline('unborn', 'kafka', '{parted}')));
wait_until { query($node, q(SELECT count(*) FROM kafka.pipelines WHERE pipeline = 'unborn')) } 'the definition';
query($node, 'CREATE TABLE part PARTITION OF parted DEFAULT; INSERT INTO parted VALUES (1)');
$session->query_safe('COMMIT');
$session->quit;
$creation->{run}->finish;
settle($node, 'unborn');
is(operations_of(consume('unborn.public.parted')), 'r1', 'a partition that is created before the slot is copied');

done_testing();
