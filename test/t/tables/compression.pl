# Rows that TimescaleDB moves between a chunk and its compressed form. This is a model with the catalog of version 2.29;
# neighbours/timescaledb.pl runs the real extension.
use strict;
use warnings;

use Neighbours qw(records_of history_of);
use Swaps qw(kinds_of);
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main');

sub marker { return "SELECT pg_logical_emit_message(true, '::timescaledb-$_[0]', '');"; }
sub marked { return marker("$_[0]-start") . $_[1] . marker("$_[0]-end"); }

sub outcome_of
{
	my ($table) = @_;

	return history_of(records_of($node, 'moves', $table)) . '; ' . kinds_of($node, 'moves', $table);
}

create_server($node);
query($node, <<'SQL');
CREATE TABLE plain (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE plain_1 PARTITION OF plain FOR VALUES IN (1);
CREATE TABLE plain_2 PARTITION OF plain FOR VALUES IN (2);
CREATE TABLE metrics (id int PRIMARY KEY);
CREATE TABLE cold (PRIMARY KEY (id)) INHERITS (metrics);
CREATE TABLE hot (PRIMARY KEY (id)) INHERITS (metrics);
CREATE TABLE cold_compressed (_ts_meta_count int);
INSERT INTO cold VALUES (1), (2);
CREATE SCHEMA _timescaledb_catalog CREATE TABLE chunk (relid regclass, status int) WITH (user_catalog_table);
INSERT INTO _timescaledb_catalog.chunk VALUES ('cold', 0), ('hot', 0);
INSERT INTO pg_extension SELECT 1000000, 'timescaledb', extowner, extnamespace, false, '2'
FROM pg_extension WHERE extname = 'plpgsql';
ALTER EXTENSION timescaledb ADD TABLE _timescaledb_catalog.chunk;
SQL
create_pipeline(
	$node, 'moves',
	tables  => [ 'plain', 'metrics' ],
	options => { tables => { metrics => { children => 'true', ignore_warnings => ['key_not_unique'] } } });

my $compress = marked('compression', <<'SQL');
UPDATE _timescaledb_catalog.chunk SET status = 1 WHERE relid = 'cold'::regclass;
INSERT INTO cold_compressed VALUES (2); DELETE FROM cold;
SQL
my $decompress = marked('decompression', <<'SQL');
DELETE FROM cold_compressed; INSERT INTO cold VALUES (1), (2);
INSERT INTO plain VALUES (1); UPDATE plain SET id = 2;
INSERT INTO hot VALUES (3), (4); DELETE FROM hot WHERE id = 4;
SQL
my $undone = 'SAVEPOINT s;' . marker('compression-start') . 'ROLLBACK TO s;';
query($node, "BEGIN; $compress COMMIT; BEGIN; $decompress $undone DELETE FROM cold WHERE id = 2; COMMIT");
is(outcome_of('metrics'), '1:r 2:rd 3:c 4:cd; ', 'between markers only the rows of a compressed chunk are left out');
is(outcome_of('plain'), '1:cd 2:c; ', '... and none of an ordinary table, though it changes its partition');

# So many changes would be dropped unseen if their table didn't matter.
query($node, 'INSERT INTO cold_compressed SELECT 1 FROM generate_series(1, 3000)');
is(outcome_of('metrics'), '1:r 2:rd 3:c 4:cd; rows_missing', 'a batch inserted outside of markers is a warning');
query($node, 'DELETE FROM cold_compressed');
is(outcome_of('metrics'), '1:r 2:rd 3:c 4:cd; rows_missing skipped', '... and so is one that is deleted');

query($node, q(SELECT kafka.dismiss_warnings('moves'); SELECT kafka.resync('moves', 'metrics')));
settle($node, 'moves');
wait_until { kinds_of($node, 'moves', 'metrics') ne '' } 'a warning, whose repetition may take a second';
is(outcome_of('metrics'), '1:rr 2:rd 3:cr 4:cd; rows_missing', '... and a snapshot of a compressed chunk');

done_testing();
