# A relay sends each published change of a partitioned table as a change, also right after a migration of the whole tree.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('relay');

query($source, <<'SQL');
CREATE TABLE lent (id int CONSTRAINT lent_key PRIMARY KEY, v int) PARTITION BY RANGE (id);
CREATE TABLE lent_0 PARTITION OF lent FOR VALUES FROM (0) TO (10);
INSERT INTO lent VALUES (1, 0);
CREATE TABLE deep (id int PRIMARY KEY, v int) PARTITION BY RANGE (id);
CREATE TABLE deep_0 PARTITION OF deep FOR VALUES FROM (0) TO (10) PARTITION BY RANGE (id);
CREATE TABLE deep_0_0 PARTITION OF deep_0 FOR VALUES FROM (0) TO (10);
INSERT INTO deep VALUES (1, 0);
SQL
query($relay, "CALL kafka.create_relay('tr', " . quote(address_of($source)) . store_argument() . ')');
create_pipeline($relay, 'tr', options => { include => 'public.(lent|deep)', topic_partitions => 1 });
query($source, 'CREATE TABLE lent_10 PARTITION OF lent FOR VALUES FROM (10) TO (20); INSERT INTO lent VALUES (11, 0)');
catch_up($relay);

# Runs the statements before the relay can look at the source's catalog.
sub run_unseen
{
	my @statements = @_;

	query($relay, 'ALTER SUBSCRIPTION kafka_relay_tr DISABLE');
	wait_until { !query($relay, 'SELECT count(pid) FROM pg_stat_subscription') } 'the end of the apply worker';
	query($source, $_) foreach @statements;
	query($relay, 'ALTER SUBSCRIPTION kafka_relay_tr ENABLE');
	catch_up($relay);
	return;
}

sub list_streamed
{
	my ($table) = @_;

	return join ' ', map { "$_->{op}$_->{after}{id}" } grep { $_ && $_->{op} =~ /[cu]/ }
	  map { value($_) } consume("tr.public.$table");
}

run_unseen('ALTER TABLE deep DETACH PARTITION deep_0', 'ALTER TABLE deep ATTACH PARTITION deep_0 FOR VALUES FROM (0) TO (10)',
	'INSERT INTO deep VALUES (2, 0)', 'UPDATE deep SET v = 1 WHERE id = 1');
is(list_streamed('deep'), 'c2 u1', 'the ATTACH of a partitioned table holds for the next change of its leaf');

run_unseen('CREATE TABLE deep_10 (v int, id int NOT NULL)', 'ALTER TABLE deep ATTACH PARTITION deep_10 DEFAULT',
	'INSERT INTO deep VALUES (13, 7)', 'DROP TABLE deep_10');
ok(scalar(grep { / c null \{"id":13,"v":7\}/ } list_changes('tr.public.deep')),
	'a partition with another order of columns is sent, although it was dropped unseen');

run_unseen('CREATE TABLE deep_20 (id int NOT NULL, v int)', 'INSERT INTO deep_20 VALUES (20, 0)',
	'ALTER TABLE deep ATTACH PARTITION deep_20 FOR VALUES FROM (20) TO (30)', 'ALTER TABLE deep_20 REPLICA IDENTITY FULL',
	'DELETE FROM deep WHERE id = 20');
is_deeply([ grep { / d \{"id":20,"v":0\}/ } list_changes('tr.public.deep') ], ['{"id":20} d {"id":20,"v":0} null'],
	"the first delete of an attached table with FULL has its parent's key");

# COMMENT takes a lock that keeps ALTER PUBLICATION from adding or dropping a table.
my $locker   = open_session($source);
my $expected = 'c11';

sub replace_key_beside_locks
{
	my ($kind, $name) = @_;

	$locker->('BEGIN');
	$locker->("COMMENT ON PUBLICATION kafka_relay_tr_$kind$_ IS NULL") foreach 0 .. 7;
	run_unseen('ALTER TABLE lent DROP CONSTRAINT lent_key; ALTER TABLE lent ADD CONSTRAINT lent_key PRIMARY KEY (id)',
		'UPDATE lent SET v = v + 1');
	$locker->('ROLLBACK');
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is(list_streamed('lent'), $expected .= ' u1 u11', "the updates after a new key are sent if $name");
}

replace_key_beside_locks('all',     'the partitions can not leave their publications');
replace_key_beside_locks('inserts', 'the partitions can enter no other publication');
query($source, 'CREATE PUBLICATION theirs FOR TABLE lent');
replace_key_beside_locks('all', "another publication also keeps the partitions from borrowing FULL");

done_testing();
