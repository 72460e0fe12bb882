# The steps of "kafka-relay status" that reveal hidden names and kept masks work as they stand.
use strict;
use warnings;

use Container;
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');

query($source, q(CREATE TABLE staff (id int PRIMARY KEY, email text, "it's" text)));
my $container = Container->new(
	'relay',
	{   RELAY_NAME    => 'cn',
		RELAY_SOURCE  => address_of($source),
		RELAY_BROKERS => broker(),
		RELAY_INCLUDE => 'public\..*',
		RELAY_OPTIONS => '{"column_rules": [{"pattern": "public[.]staff[.](email|it.s)", "mask": "omit"}]}'
	});
my $relay = $container->{node};

$container->start;
$container->health_becomes(qr/^0: healthy/, 'the container runs');
catch_up($relay);
query($source, 'CREATE TABLE backup (LIKE staff INCLUDING ALL); ALTER TABLE staff RENAME email TO mail');
catch_up($relay);
my @commands = $container->run_script(['status']) =~ /(kafka-relay sql .*unmask.*)/g;
is(scalar @commands, 2, 'status has a step for the hidden names, and one for the kept mask');
$container->run_shell($_) foreach @commands;
is(query($relay, q(SELECT "table", "column" FROM kafka.pipeline_columns WHERE sent_as <> 'clear')),
	"staff|it's", 'the steps reveal all columns of their warnings');

done_testing();
