# The real TimescaleDB: a hypertable with the option children, from its first chunk to retention and compression.
use strict;
use warnings;

use Neighbours qw(start_with_extension runs_quietly is_verified has_no_warnings records_of history_of);
use Swaps qw(warnings_of kinds_of);
use Test::More;
use TransactionalKafka;
use Verify qw(verify repair);

my $node = start_with_extension(
	'timescaledb',
	preload       => 1,
	configuration => "timescaledb.telemetry_level = off\ntimezone = UTC\n",
	remedy        => 'Install its community edition (2.28 is the last for PostgreSQL 15), either into PostgreSQL, or '
	  . 'with DESTDIR=DIR for "make neighbours NEIGHBOURS=DIR".');

sub count_chunks { return query($node, q(SELECT count(*) FROM show_chunks('metrics'))); }
sub history      { return history_of(records_of($node, 'timescale', 'metrics')); }

query($node, <<'SQL');
CREATE TABLE metrics (id int, at timestamptz, value float8, PRIMARY KEY (id, at));
SELECT create_hypertable('metrics', by_range('at', interval '1 day'));
SQL
like(query($node, q(SELECT found FROM kafka.check('kafka', 'planned', '{metrics}'))),
	qr/is a hypertable/, 'check() knows a hypertable before it has a chunk');

query($node, q(INSERT INTO metrics VALUES (1, '2020-01-01', 1.5), (2, '2020-01-02', 2.5)));
create_pipeline($node, 'timescale', tables => ['metrics']);
is(kinds_of($node, 'timescale', 'metrics'), 'children_not_sent', 'without the option children it has a warning');
query($node, q(SELECT kafka.set_table('timescale', 'metrics', '{"children": true}')));
is(history(), '1:r 2:r', 'with it, the rows of the chunks are copied');

runs_quietly($node, <<'SQL', 'new chunks');
INSERT INTO metrics VALUES (3, '2020-01-02', 3.5), (4, '2020-01-03', 4.5);
COPY metrics FROM STDIN;
5	2020-01-04	5.5
6	2020-01-04	6.5
\.
SQL
is(count_chunks(), 4, 'INSERT and COPY have created chunks');
is(history(), '1:r 2:r 3:c 4:c 5:c 6:c', 'a new chunk is sent from its first row on');

my ($record) = grep { value($_)->{after}{id} == 4 } records_of($node, 'timescale', 'metrics');
is($record->{key}, '{"id":4,"at":"2020-01-03T00:00:00Z"}', 'a record has the key of the hypertable');
is(join('.', @{ value($record)->{source} }{qw(schema table)}), 'public.metrics', '... and its name');

runs_quietly($node, <<'SQL', 'updates, deletes and maintenance');
UPDATE metrics SET value = 0 WHERE id IN (2, 4);
INSERT INTO metrics VALUES (5, '2020-01-04', 0) ON CONFLICT (id, at) DO UPDATE SET value = excluded.value;
DELETE FROM metrics WHERE id = 6;
CREATE INDEX ON metrics (value);
ALTER TABLE metrics ADD unit text;
UPDATE metrics SET unit = 'K' WHERE id = 3;
VACUUM FULL metrics;
SQL
is(history(), '1:r 2:ru 3:cu 4:cu 5:cu 6:cd', 'each change has one record');
is_verified($node, 'timescale', 'metrics', 5, 'a hypertable');
has_no_warnings($node);

like(
	warnings_of($node, q(SELECT drop_chunks('metrics', older_than => timestamptz '2020-01-02'))),
	qr/was detached or dropped/,
	'drop_chunks() gives a WARNING');
is(kinds_of($node, 'timescale', 'metrics'), 'partition_removed', '... and a row in the view');
is(verify($node, 'timescale', 'metrics'), 'different: 4 matching, 1 stale', '... because the key stays in the topic');
is(repair($node, 'timescale', 'metrics', delete_stale => 1), 'equal: 4 matching, 1 deleted', 'repair() deletes it');
has_no_warnings($node);

die "this TimescaleDB is the Apache edition, and the remaining cases need the community edition\n"
  if query($node, 'SHOW timescaledb.license') eq 'apache';

my $before = history();
runs_quietly($node, <<'SQL', 'a continuous aggregate and reorder_chunk()');
CREATE MATERIALIZED VIEW daily WITH (timescaledb.continuous) AS
	SELECT time_bucket('1 day', at), avg(value) FROM metrics GROUP BY 1;
SELECT reorder_chunk(c, 'metrics_pkey') FROM show_chunks('metrics') c;
INSERT INTO metrics VALUES (7, '2020-01-04', 7.5);
CALL refresh_continuous_aggregate('daily', NULL, NULL);
SQL
is(history(), "$before 7:c", 'neither adds a record');
is_verified($node, 'timescale', 'metrics', 5, 'beside a continuous aggregate');

# The policy runs in a background worker of TimescaleDB, as soon as it is added.
query($node, <<'SQL');
INSERT INTO metrics VALUES (8, now(), 8.5);
SELECT add_retention_policy('metrics', drop_after => now() - timestamptz '2020-01-03 12:00');
SQL
wait_until { count_chunks() == 3 } 'the retention policy to drop a chunk';
is(kinds_of($node, 'timescale', 'metrics'), 'partition_removed', 'a retention policy gives the warning too');
is(repair($node, 'timescale', 'metrics', delete_stale => 1), 'equal: 4 matching, 2 deleted', '... and repair() works');

query($node, <<'SQL');
CREATE TABLE packed (id int, at timestamptz, value float8, PRIMARY KEY (id, at));
SELECT create_hypertable('packed', 'at');
ALTER TABLE packed SET (timescaledb.compress, timescaledb.compress_segmentby = 'id');
INSERT INTO packed VALUES (1, '2020-01-01', 1.5), (2, '2020-01-01', 2.5);
SQL
like(
	warnings_of($node, q(SELECT kafka.add_table('timescale', 'packed', '{"children": true}'))),
	qr/may have compressed chunks/,
	'a hypertable with compression joins with a WARNING');
is(kinds_of($node, 'timescale', 'packed'), 'compressed_chunks', '... and a row in the view');
settle($node, 'timescale');

is(query($node, q(SELECT count(compress_chunk(c)) FROM show_chunks('packed') c)), 1, 'a chunk is compressed');
is(history_of(records_of($node, 'timescale', 'packed')), '1:r 2:r', '... and its topic stays as it is');
like(verify($node, 'timescale', 'packed'), qr/^no verdict: .*compress/, 'verify() says why it has no verdict');

query($node, <<'SQL');
UPDATE packed SET value = 0 WHERE id = 1;
SELECT decompress_chunk(c) FROM show_chunks('packed') c;
SQL
is(history_of(records_of($node, 'timescale', 'packed')), '1:rcu 2:rc', 'unpacked rows come again as inserts');

query($node, 'ALTER TABLE packed SET (timescaledb.compress = false)');
is_verified($node, 'timescale', 'packed', 2, 'without compression');
is(kinds_of($node, 'timescale', 'packed'), '', '... the warning is gone');
like(warnings_of($node, 'ALTER TABLE packed SET (timescaledb.compress)'),
	qr/may have compressed chunks/, '... and returns with the compression');

query($node, q(SELECT kafka.alter_pipeline('timescale', '{"include": "public.joined.*"}')));
foreach my $case ([ joined_now => '' ], [ joined_before => 'COMMIT; BEGIN;' ])
{
	my ($table, $between) = @$case;

	like(warnings_of($node, <<"SQL"), qr/$table is a hypertable/, "$table becomes a hypertable");
BEGIN; CREATE TABLE $table (id int, at timestamptz, PRIMARY KEY (id, at)); $between
SELECT create_hypertable('$table', by_range('at')); COMMIT;
SQL
	query($node, qq(SELECT kafka.set_table('timescale', '$table', '{"children": true}')));
	query($node, "INSERT INTO $table VALUES (1, '2020-01-01'); DELETE FROM $table");
	is(history_of(records_of($node, 'timescale', $table)), '1:cd', '... and is sent with the option children');
}

done_testing();
