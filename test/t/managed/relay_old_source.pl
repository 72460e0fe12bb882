# A source whose catalog rows are more than 2^31 transactions old, so that age(xmin) is negative for them.
use strict;
use warnings;

use ManagedSource;
use OldCluster qw(jump_to_xid);
use Test::More;
use TransactionalKafka;

my $source = new_source('source', "client_min_messages = error\n");
my $relay  = new_relay('relay', "client_min_messages = error\n");

query($source, <<'SQL');
CREATE TABLE added (id int PRIMARY KEY, v int);
CREATE TABLE retyped (id int PRIMARY KEY, v int);
CREATE TABLE log (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE log_1 PARTITION OF log FOR VALUES IN (1);
INSERT INTO added VALUES (1, 0); INSERT INTO retyped VALUES (1, 0); INSERT INTO log VALUES (1);
SQL
jump_to_xid($source, 0, 32768 * $_) foreach 45000, 90000;
cmp_ok(query($source, q(SELECT age(xmin) FROM pg_class WHERE relname = 'added')), '<', 0, 'old rows seem to be young');

create_relay($relay, 'old', $source, q(options => '{"store": false}'));
create_pipeline($relay, 'old_source', options => { include => 'public[.].*', auto_repair => 'off' });
catch_up($relay);

query($source, 'ALTER TABLE added ADD token uuid DEFAULT gen_random_uuid()');
query($source, 'BEGIN; CREATE TEMP TABLE first (); SAVEPOINT s; ALTER TABLE retyped ALTER v TYPE int USING v + 1; END');
catch_up($relay);
is(query($relay, q(SELECT "table", kind FROM kafka.warnings ORDER BY "table"::text)),
	"added|column_added\nretyped|rewritten", 'a rewrite counts only for the columns that it has altered');
is(query($source, q(SELECT kafka_relay_old.add_descendants(ARRAY['log'::regclass::oid])::regclass[])), '{log}',
	'a command on a table has not reached its old partitions');

$_->stop foreach $relay, $source;
done_testing();
