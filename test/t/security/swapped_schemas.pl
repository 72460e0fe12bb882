# ALTER SCHEMA ... RENAME locks no table. Still a table that takes another's place by it is masked by the columns that
# it has in the end.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $node = new_node('main');

create_server($node);
query($node, <<'SQL');
CREATE SCHEMA app;
CREATE SCHEMA later;
CREATE TABLE app.t (id int PRIMARY KEY, email text);
CREATE TABLE later.t (LIKE app.t INCLUDING ALL);
INSERT INTO later.t VALUES (1, 'secret')
SQL
create_pipeline($node, 'schemas_swap', tables => ['app.t'],
	options => { tables => { 'app.t' => { mask => { email => 'omit' } } } });

my $other = $node->background_psql('postgres');
$other->query_safe('BEGIN; ALTER TABLE later.t RENAME email TO address');
my $swap = background_sql($node, 'BEGIN; ALTER SCHEMA app RENAME TO former; ALTER SCHEMA later RENAME TO app; COMMIT');
wait_until { query($node, q(SELECT count(*) FROM pg_locks WHERE NOT granted)) }
'the swap to wait for the table';
$other->query_safe('COMMIT');
$other->quit;
$swap->{run}->finish;

ok(logged($node, qr/WARNING: .* keeps the mask that column "address" had before/), 'the renamed column gives a warning');
query($node, q(INSERT INTO app.t VALUES (2, 'secret')));
my @rows = sort { $a->{id} <=> $b->{id} } values_of('after', consume_until('schemas_swap.app.t', 2));
is_deeply(\@rows, [ { id => 1 }, { id => 2 } ], '... and neither snapshot nor stream has its values');

done_testing();
