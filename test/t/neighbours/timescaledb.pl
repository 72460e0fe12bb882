# The real TimescaleDB: a hypertable with the option children, from its first chunk to its drop.
use strict;
use warnings;

use Hints qw(follow_warning_hint);
use KeptSession ();
use Neighbours qw(start_with_extension runs_quietly is_verified has_no_warnings records_of history_of);
use Swaps qw(warnings_of kinds_of);
use Test::More;
use TransactionalKafka;
use Verify qw(verify repair);

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off', children => \0);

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

#
# Compression
#
query($node, 'ALTER DATABASE postgres SET timescaledb.enable_compression_ratio_warnings = off');

# Creates a hypertable with compression, of which the devices 1 and 2 have the rows 1 to 4, on two days.
sub create_compressible
{
	my ($table, $key, $settings) = @_;

	query($node, <<"SQL");
CREATE TABLE $table (id int, device int, at timestamptz NOT NULL, note text $key);
SELECT create_hypertable('$table', by_range('at', interval '1 day'));
ALTER TABLE $table SET (timescaledb.compress, timescaledb.compress_segmentby = 'device',
	timescaledb.compress_orderby = 'at' $settings);
INSERT INTO $table SELECT i, 1 + i % 2, timestamptz '2020-01-01' + (i - 1) * interval '13 hours'
FROM generate_series(1, 4) i;
SQL
	return;
}

sub add_hypertable
{
	my ($table) = @_;
	my $warnings = warnings_of($node, qq(SELECT kafka.add_table('timescale', '$table', '{"children": true}')));

	settle($node, 'timescale');
	return $warnings;
}

sub compress   { return "SELECT compress_chunk(c) FROM show_chunks('$_[0]') c;"; }
sub decompress { return "SELECT decompress_chunk(c) FROM show_chunks('$_[0]') c;"; }

# Returns the kinds of a table's warnings, other than the lasting one, once everything is sent.
sub losses_of
{
	my ($table) = @_;

	settle($node, 'timescale');
	return join ' ', grep { $_ ne 'compressed_chunks' } split / /, kinds_of($node, 'timescale', $table);
}

# Checks that the SQL adds these records to the table's topic and no others, and which warnings the table has then.
sub sends
{
	my ($table, $sql, $records, $losses, $name) = @_;
	my %old = map { ("$_->{partition} $_->{offset}" => 1) } records_of($node, 'timescale', $table);

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	warnings_of($node, $sql);
	my @new = grep { !$old{"$_->{partition} $_->{offset}"} } records_of($node, 'timescale', $table);
	return is(history_of(@new) . '; ' . losses_of($table), "$records; $losses", $name);
}

sub switch_off { return query($node, decompress($_[0]) . "ALTER TABLE $_[0] SET (timescaledb.compress = false)"); }

my $key = ', PRIMARY KEY (device, at, id)';
create_compressible('packed', $key, '');
like(add_hypertable('packed'), qr/may have compressed chunks/, 'a hypertable with compression joins with a WARNING');
is(kinds_of($node, 'timescale', 'packed'), 'compressed_chunks', '... and a row in the view');

sends('packed', compress('packed'), '', '', 'compression sends nothing');
like(verify($node, 'timescale', 'packed'), qr/^no verdict: .*compress/, 'verify() says why it has no verdict');
sends('packed', q(INSERT INTO packed VALUES (5, 1, '2020-01-01 01:00');) . compress('packed'),
	'5:c', '', 'a late row stays when its chunk is compressed again');
sends('packed', q(UPDATE packed SET note = 'a' WHERE device = 1 AND at < '2020-01-01 02:00'),
	'5:u', '', 'an UPDATE of a compressed row sends only that row');
sends('packed', compress('packed') . 'DELETE FROM packed WHERE id + 0 = 5', '5:d', '', '... and so does a DELETE');
sends('packed', compress('packed') . <<'SQL', '1:u', '', '... and an upsert');
INSERT INTO packed VALUES (1, 2, '2020-01-01') ON CONFLICT (device, at, id) DO UPDATE SET note = 'b';
SQL
sends('packed', <<"SQL", '6:cud 7:c', '', 'changes before, between and after moves of one transaction are sent');
BEGIN;
INSERT INTO packed VALUES (6, 1, '2020-01-01 03:00'); ${\ compress('packed')}
UPDATE packed SET note = 'c' WHERE id = 6;
SAVEPOINT s; ${\ decompress('packed')} ROLLBACK TO s;
DELETE FROM packed WHERE id + 0 = 6;
INSERT INTO packed VALUES (7, 1, '2020-01-01 04:00');
COMMIT;
SQL
sends('packed', q(SET timescaledb.enable_segmentwise_recompression = off;) . compress('packed') . <<'SQL',
SELECT compress_chunk(c, recompress => true) FROM show_chunks('packed') c;
SQL
	'', '', 'the other ways of compressing again send nothing');
sends('packed', decompress('packed'), '', '', 'decompression sends nothing');
sends('packed', q(SET timescaledb.compress_truncate_behaviour = truncate_disabled;) . compress('packed'),
	'', '', 'compression that deletes the rows sends nothing');

my $count_partial = <<'SQL';
SELECT count(*) FROM show_chunks('packed') c WHERE 'PARTIAL' = ANY (_timescaledb_functions.chunk_status_text(c))
SQL
query($node, q(INSERT INTO packed VALUES (8, 1, '2020-01-01 05:00')));
is(query($node, $count_partial), 1, 'a chunk has a late row');
query($node, q(SELECT add_compression_policy('packed', compress_after => interval '1 day')));
wait_until { query($node, $count_partial) == 0 } 'the policy to compress the late row';
sends('packed', q(SELECT remove_compression_policy('packed')), '', '', 'a policy compresses without a warning');
like(history_of(records_of($node, 'timescale', 'packed')), qr/ 8:c$/, '... and without a record');

# These transactions are large enough to be packed and filtered.
query($node, <<'SQL');
INSERT INTO packed SELECT i, 3, timestamptz '2020-01-01' + i * interval '1 s', md5(i::text)
FROM generate_series(100, 3099) i;
SQL
sends('packed', compress('packed') . decompress('packed') . compress('packed'), '', '', 'many rows move');

# The new chunk may get a snapshot, and so the warning rows_missing.
$before = records_of($node, 'timescale', 'packed');
query($node, <<'SQL');
SELECT c AS first FROM show_chunks('packed') c LIMIT 1 \gset
CALL split_chunk(:'first', split_at => timestamptz '2020-01-01 00:30');
SQL
is(scalar records_of($node, 'timescale', 'packed'), $before, 'split_chunk() of a compressed chunk sends nothing');

switch_off('packed');
is_verified($node, 'timescale', 'packed', 3006, 'after all that');
is(kinds_of($node, 'timescale', 'packed'), '', 'without compression the warning is gone');
like(
	warnings_of($node, q(ALTER TABLE packed SET (timescaledb.compress, timescaledb.compress_segmentby = 'device'))),
	qr/may have compressed chunks/,
	'switching compression on gives a WARNING');

#
# What is lost
#
create_compressible('lossy', $key, '');
query($node, compress('lossy'));
add_hypertable('lossy');
is(losses_of('lossy'), 'rows_missing', 'a snapshot of compressed chunks gives a warning');
switch_off('lossy');
is(losses_of('lossy'), 'rows_missing', '... which outlasts the compression');
query($node, q(ALTER TABLE lossy SET (timescaledb.compress, timescaledb.compress_segmentby = 'device')));
sends('lossy', q(SELECT kafka.resync('timescale', 'lossy')), '1:r 2:r 3:r 4:r', '', '... until a snapshot has the rows');

my $no_direct_delete = 'SET timescaledb.enable_compressed_direct_batch_delete = off;';
sends('lossy', compress('lossy') . "$no_direct_delete DELETE FROM lossy WHERE device = 1",
	'2:d 4:d', '', 'with the setting that the hint names, the rows of a whole batch get their deletes');
sends('lossy', compress('lossy') . q(DELETE FROM lossy WHERE device = 2 AND at < '2020-01-02'),
	'', 'skipped', 'without it there is a warning');
switch_off('lossy');
is(repair($node, 'timescale', 'lossy', delete_stale => 1), 'equal: 1 matching, 1 deleted', '... and repair() works');
is(losses_of('lossy'), '', '... and settles it');

query($node, q(ALTER TABLE lossy SET (timescaledb.compress);) . compress('lossy'));
sends('lossy', q(SELECT drop_chunks('lossy', older_than => timestamptz '2020-01-03')),
	'', 'partition_removed', 'drop_chunks() of compressed chunks gives a warning');

create_compressible('direct', '', '');
query($node, 'ALTER TABLE direct REPLICA IDENTITY FULL');
add_hypertable('direct');
query($node, q(SELECT kafka.dismiss_warnings('timescale', 'direct')));
sends('direct', <<'SQL', '', 'rows_missing', 'an INSERT that compresses directly gives a warning');
SET timescaledb.enable_direct_compress_insert = on;
INSERT INTO direct SELECT i, 1, '2020-01-01' FROM generate_series(10, 30) i;
SQL

create_compressible('rolled', $key, q(, timescaledb.compress_chunk_time_interval = '2 days'));
add_hypertable('rolled');

# TimescaleDB merges only chunks that have the sparse indexes of their hypertable.
my $rolling = 'SET timescaledb.auto_sparse_indexes = off;'
  . 'SET timescaledb.compress_truncate_behaviour = truncate_disabled;';
sends('rolled', $rolling . compress('rolled'),
	'', 'partition_removed', 'a chunk that is compressed into its neighbour sends nothing, and counts as dropped');
is(query($node, q(SELECT count(*) FROM show_chunks('rolled'))), 1, '... as it is');
query($node, q(SELECT kafka.dismiss_warnings('timescale', 'rolled')));
sends('rolled', <<'SQL', '5:c', 'rows_missing', 'no delete is sent where TimescaleDB writes no markers');
INSERT INTO rolled VALUES (5, 1, '2020-01-01 01:00');
SELECT _timescaledb_functions.recompress_chunk_segmentwise(c) FROM show_chunks('rolled') c;
SQL
query($node, q(SELECT kafka.dismiss_warnings('timescale', 'rolled');) . compress('rolled'));
sends('rolled', q(SELECT c FROM show_chunks('rolled') c \gset) . "\nTRUNCATE :c",
	'', 'truncated', 'TRUNCATE of a compressed chunk gives a warning');

create_compressible('merged', $key, '');
add_hypertable('merged');
sends('merged', <<'SQL', '1:c', '', 'markers that a user writes hide nothing in a chunk that is not compressed');
BEGIN;
SELECT pg_logical_emit_message(true, '::timescaledb-decompression-start', '');
INSERT INTO merged VALUES (1, 3, '2020-01-01');
COMMIT;
SQL
sends('merged', compress('merged') . <<'SQL', '', 'partition_removed', 'merge_chunks() counts as a drop');
SELECT array_agg(c) AS chunks FROM show_chunks('merged') c \gset
CALL merge_chunks(:'chunks'::regclass[]);
SQL
switch_off('merged');
is_verified($node, 'timescale', 'merged', 5, 'after merge_chunks()');
is(losses_of('merged'), '', '... and that settles the warning');

#
# The hints
#
create_compressible('hinted', $key, '');
query($node, compress('hinted'));
add_hypertable('hinted');
follow_warning_hint($node, 'hinted', 'rows_missing', [ qr/decompress_chunk/, qr/resync/ ]);
is(losses_of('hinted'), '', 'the hint of a snapshot without compressed rows settles its warning');
query($node, compress('hinted') . 'DELETE FROM hinted WHERE device = 1');
follow_warning_hint($node, 'hinted', 'skipped', [ qr/decompress_chunk/, qr/^ALTER TABLE/, qr/repair/ ]);
is(kinds_of($node, 'timescale', 'hinted'), '', '... and so does that of a deleted batch');
is_verified($node, 'timescale', 'hinted', 2, 'after these hints');
query($node, q(ALTER TABLE hinted SET (timescaledb.compress, timescaledb.compress_segmentby = 'device')));
follow_warning_hint($node, 'hinted', 'compressed_chunks', [ qr/^ALTER DATABASE/, qr/dismiss/ ]);
sends('hinted', compress('hinted') . 'DELETE FROM hinted WHERE device = 2', '1:d 3:d', '', 'a batch gets events then');
query($node, 'ALTER DATABASE postgres RESET timescaledb.enable_compressed_direct_batch_delete');

#
# A pipeline that lags
#
create_compressible('late', $key, '');
query($node, compress('late') . q(CALL kafka.pause('timescale')));
query($node, q(SELECT kafka.add_table('timescale', 'late', '{"children": true}')));
query($node, decompress('late') . q(CALL kafka.resume('timescale')));
is(history_of(records_of($node, 'timescale', 'late')) . '; ' . losses_of('late'),
	'1:r 2:r 3:r 4:r; ', 'rows that are decompressed before their snapshot are sent once');

sends('late', q(CALL kafka.pause('timescale');) . compress('late') . <<"SQL", '5:c', 'skipped',
INSERT INTO late VALUES (5, 1, '2020-01-01 01:00'); ${\ compress('late')}
DELETE FROM late WHERE device = 2; ${\ decompress('late')}
VACUUM FULL _timescaledb_catalog.chunk;
CALL kafka.resume('timescale');
SQL
	'moves and losses are told apart by the catalog of their time');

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

#
# The end
#
create_compressible('emptied', $key, '');
query($node, <<'SQL');
SELECT kafka.add_table('timescale', 'emptied',
	'{"children": true, "operations": ["insert", "update", "delete", "truncate"]}')
SQL
settle($node, 'timescale');
query($node, compress('emptied') . 'TRUNCATE emptied');
is(join('', sort map { value($_)->{op} } records_of($node, 'timescale', 'emptied')) . '; ' . losses_of('emptied'),
	'rrrrt; ', 'TRUNCATE of a hypertable has its event, and needs no warning');

$before = records_of($node, 'timescale', 'lossy');
query($node, q(INSERT INTO lossy VALUES (9, 1, '2020-02-01');) . compress('lossy') . 'DROP TABLE lossy');
is(records_of($node, 'timescale', 'lossy') - $before, 1, 'a hypertable that is dropped has its last change sent');

# PostgreSQL can't decode changes of a catalog that is dropped, so the paused part must not change a chunk's status.
query($node, compress('late') . q(INSERT INTO late VALUES (6, 3, '2020-01-01 02:00')));
settle($node, 'timescale');
query($node, q(CALL kafka.pause('timescale')));
query($node, <<'SQL');
UPDATE late SET note = 'a' WHERE device = 1 AND at = '2020-01-01 13:00';
DROP EXTENSION timescaledb CASCADE;
SQL

# TimescaleDB fails in a session that had loaded it before it was dropped.
KeptSession::end($node);
query($node, q(CALL kafka.resume('timescale')));
is(history_of(records_of($node, 'timescale', 'late')),
	'1:r 2:ru 3:r 4:r 5:c 6:c', 'moves are left out even if TimescaleDB is gone by then');

done_testing();
