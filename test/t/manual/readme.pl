# Runs the first pipeline of README.md: the statements and the consumer's command, exactly as they are written there.
use strict;
use warnings;

use File::Basename qw(dirname);
use IPC::Run ();
use Test::More;
use TransactionalKafka;

my $readme = PostgreSQL::Test::Utils::slurp_file(dirname(__FILE__) . '/../../../README.md');
my ($section) = $readme =~ /^## A first pipeline in five minutes\n(.*?)^## /ms;
my ($sql)     = $section =~ /^```sql\n(.*?)^```/ms;
my ($consume) = $section =~ /^    (kcat .*)$/m;
isnt($consume, undef, 'a first pipeline, and a consumer');

# This test needs its own broker, because other tests have a pipeline named "shop" too.
my $broker = start_broker('readme')->address;
my $node   = new_node('main');
s/localhost:9092/$broker/ or die 'no address of a broker' for $sql, $consume;

query($node, $sql);
is(query($node, q(SELECT kafka.wait_for(timeout => '300s'))), 't', 'the row is in Kafka');
IPC::Run::run([ split ' ', $consume ], '>', \my $records, '2>', \my $ignored) or die "$consume failed";
like($records, qr/^\{"before":null,"after":\{"id":1,"state":"new"\},.*"op":"c"/, 'the consumer sees it');

$node->stop;
done_testing();
