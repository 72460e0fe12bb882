# The hint for a rounded interval works with a schema registry that refuses a field's new type.
use strict;
use warnings;

use SchemaRegistry;
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main');
my $registry = SchemaRegistry->new(compatibility => 'BACKWARD');
create_server($node, options => { 'schema.registry.url' => $registry->url });
query($node, 'CREATE TABLE laps (id int PRIMARY KEY, took interval); CREATE TABLE rests (LIKE laps INCLUDING ALL)');
create_pipeline($node, 'lapped', tables => [qw(laps rests)], options => { format => 'avro', scalars => 'debezium' });
query($node, q(INSERT INTO laps VALUES (1, '1.001 s'); INSERT INTO rests VALUES (1, '1 s')));
settle($node, 'lapped');
like(query($node, 'SELECT reason FROM kafka.warnings'), qr/laps has a value whose months or fraction/,
	'a fraction gives a warning');

my $hint = query($node, 'SELECT hint FROM kafka.warnings');
query($node, $_) foreach $hint =~ /(SELECT .*?\))(?:\. Otherwise| sends)/g;
query($node, q(INSERT INTO rests VALUES (2, '1 month')));
settle($node, 'lapped');
wait_until { query($node, 'SELECT count(*) FROM kafka.warnings') == 0 } 'the snapshots to settle all warnings';
is(query($node, q(SELECT state, options ->> 'intervals' FROM kafka.pipelines)), 'running|string',
	'the pipeline sends intervals as text');
done_testing();
