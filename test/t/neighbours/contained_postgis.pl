# The container's relay creates PostGIS, which PostgreSQL doesn't trust, when the source begins to use it.
use strict;
use warnings;

use Container;
use ManagedSource;
use Test::More;
use TransactionalKafka;

plan skip_all => 'it needs the extension postgis: make neighbours' unless $ENV{TK_NEIGHBOURS};

my $source = new_source('source');

query($source, 'CREATE EXTENSION dblink; CREATE TABLE places (id int PRIMARY KEY)');
my $container = Container->new('relay', {
	RELAY_NAME    => 'mapped',
	RELAY_SOURCE  => address_of($source),
	RELAY_BROKERS => broker(),
	RELAY_INCLUDE => 'public\..*',
	RELAY_STORE   => 'false',
	RELAY_ADOPT   => 'true',
	RELAY_OPTIONS => '{"topic_partitions": 1, "scalars": "debezium"}'
});
my $relay = $container->{node};

sub list_points
{
	catch_up($relay);
	return [ map { value($_)->{after}{geom} } consume('mapped.public.places') ];
}

my $point = { srid => 4326, wkb => 'AQEAACDmEAAAAAAAAAAA8D8AAAAAAAAAQA==', extensions => undef };
$container->start;
$container->health_becomes(qr/^0: healthy/, 'the container starts');
catch_up($relay);
query($source, 'CREATE EXTENSION postgis; ALTER TABLE places ADD geom geometry(Point, 4326)');
query($source, q(INSERT INTO places VALUES (1, 'SRID=4326;POINT(1 2)')));
is_deeply(list_points(), [$point], "a new column of PostGIS arrives in Debezium's form");

$container->lose_volume;
query($source, q(INSERT INTO places VALUES (2, 'SRID=4326;POINT(1 2)')));
$container->start;
$container->health_becomes(qr/^0: healthy/, 'a first start creates the extension too');
is_deeply(list_points(), [ $point, $point ], '... and the column goes on');

query($source, 'CREATE TABLE links (id int PRIMARY KEY, link dblink_pkey_results)');
relay_becomes($relay, qr/^incomplete\|.*CREATE EXTENSION dblink/, 'other untrusted extensions are left to the user');

$container->kill_all;
done_testing();
