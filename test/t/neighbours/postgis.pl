# The real PostGIS: its types in both kinds of scalars, its indexes, and its functions that alter tables.
use strict;
use warnings;

use MIME::Base64 qw(encode_base64);
use Neighbours qw(start_with_extension runs_quietly is_verified has_no_warnings records_of history_of);
use Swaps qw(warnings_of kinds_of tables_of);
use Test::More;
use TransactionalKafka;
use Verify qw(repair);

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = start_with_extension('postgis');
my @pipelines = qw(postgis postgis_debezium);

# Returns a column of the last record of each row, by id.
sub sent_values
{
	my ($pipeline, $table, $column) = @_;

	return { map { $_->{id} => $_->{$column} } grep { $_ } values_of('after', records_of($node, $pipeline, $table)) };
}

query($node, <<'SQL');
CREATE TABLE places (id int PRIMARY KEY, name text, geom geometry(Point, 4326), geog geography(Point));
INSERT INTO places VALUES (1, 'first', 'SRID=4326;POINT(1 2)', 'POINT(1 2)');
CREATE TABLE shapes (id int PRIMARY KEY, name text, geom geometry);
SQL
create_pipeline($node, 'postgis', options => { include => 'public\..*' });
create_pipeline($node, 'postgis_debezium', tables => [qw(places shapes)], options => { scalars => 'debezium' });
is(tables_of($node, 'postgis'), 'places shapes', 'a pattern leaves out spatial_ref_sys, which belongs to PostGIS');

query($node, q(INSERT INTO places SELECT 2, 'second', geom, geog FROM places));
my $text = '0101000020E6100000000000000000F03F0000000000000040';
my %point = (wkb => 'AQEAACDmEAAAAAAAAAAA8D8AAAAAAAAAQA==', srid => 4326);
is_deeply(sent_values('postgis', 'places', $_), { 1 => $text, 2 => $text }, "snapshot and insert have the text of $_")
  foreach qw(geom geog);
is_deeply(
	sent_values('postgis_debezium', 'places', 'geom'),
	{ map { $_ => { %point, extensions => undef } } 1, 2 },
	"a geometry with Debezium's scalars");
is_deeply(sent_values('postgis_debezium', 'places', 'geog'), { 1 => \%point, 2 => \%point }, '... and a geography');

runs_quietly($node, <<'SQL', 'geometries of many kinds');
INSERT INTO shapes (id, geom) VALUES
	(1, 'POINT(1 2)'),
	(2, 'SRID=4326;POINT ZM (1 2 3 4)'),
	(3, 'SRID=3857;LINESTRING M (0 0 1, 1 1 2)'),
	(4, 'SRID=4326;MULTIPOLYGON(((0 0, 4 0, 4 4, 0 0), (2 1, 3 1, 3 2, 2 1)))'),
	(5, 'GEOMETRYCOLLECTION(POINT(1 1), LINESTRING(0 0, 1 1))'),
	(6, 'SRID=25832;CIRCULARSTRING(0 0, 1 1, 2 0)'),
	(7, 'SRID=4326;POINT EMPTY'),
	(8, ST_Buffer(ST_Point(1, 2, 4326), 1, 1000));
SQL
my (%texts, %structs);
foreach my $row (split /\n/, query($node, 'SELECT id, geom, ST_SRID(geom) FROM shapes'))
{
	my ($id, $hex, $srid) = split /\|/, $row;

	$texts{$id} = $hex;
	$structs{$id} = { wkb => encode_base64(pack('H*', $hex), ''), srid => $srid || undef, extensions => undef };
}
is_deeply(sent_values('postgis', 'shapes', 'geom'), \%texts, 'each has the text that PostGIS prints');
is_deeply(sent_values('postgis_debezium', 'shapes', 'geom'), \%structs, '... or its bytes and SRID');

cmp_ok(query($node, q(SELECT pg_relation_size(reltoastrelid) FROM pg_class WHERE oid = 'shapes'::regclass)),
	'>', 0, 'the large polygon is TOASTed');
runs_quietly($node, <<'SQL', 'indexes, spatial writes and CLUSTER');
CREATE INDEX shapes_geom ON shapes USING gist (geom);
CREATE INDEX CONCURRENTLY ON places USING gist (geog);
UPDATE shapes SET name = 'circle' WHERE id = 8;
UPDATE shapes SET geom = ST_Transform(geom, 3857) WHERE id = 4;
DELETE FROM shapes WHERE ST_IsEmpty(geom);
UPDATE places SET geom = ST_Translate(geom, 1, 1) WHERE ST_DWithin(geog, 'POINT(1 2.001)', 200);
CLUSTER shapes USING shapes_geom;
VACUUM ANALYZE shapes, places;
SQL
is(history_of(records_of($node, 'postgis', 'shapes')),
	'1:c 2:c 3:c 4:cu 5:c 6:c 7:cd 8:cu', 'each change has one record');
foreach my $pipeline (@pipelines)
{
	is_verified($node, $pipeline, 'shapes', 7, "$pipeline, shapes");
	is_verified($node, $pipeline, 'places', 2, "$pipeline, places");
}

runs_quietly($node, <<'SQL', 'AddGeometryColumn()');
SELECT AddGeometryColumn('places', 'area', 4326, 'POLYGON', 2);
UPDATE places SET area = ST_Expand(geom, 1);
SQL
is_verified($node, $_, 'places', 2, "$_, with the new column") foreach @pipelines;

# The function rewrites the table by ALTER COLUMN ... TYPE, and the WAL has no changes of rows for that.
like(warnings_of($node, q(SELECT UpdateGeometrySRID('places', 'geom', 4258))),
	qr/rewritten/, 'a new SRID is a WARNING');
foreach my $pipeline (@pipelines)
{
	is(kinds_of($node, $pipeline, 'places'), 'rewritten', "$pipeline: the view has it");
	is(repair($node, $pipeline, 'places'), 'equal: 2 matching, 2 repaired', '... and repair() sends the rows');
}
is(sent_values('postgis_debezium', 'places', 'geom')->{1}{srid}, 4258, '... with the new SRID');
has_no_warnings($node);

done_testing();
