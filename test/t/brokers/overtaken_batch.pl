# The broker refuses a producer's first batch for a moment, and accepts the second one, because a partition takes any
# sequence number from a producer that it doesn't know yet. librdkafka concludes that the first batch is stored too, and
# reports it as delivered. The pipeline must not believe that.
use strict;
use warnings;

use Relay;
use Test::More;
use TransactionalKafka;

my ($produce, $not_enough_replicas) = (0, 19);
my $topic = 'overtaken.public.t';
my $absent = 'overtaken.public.?';
my $refused;

# The first request for the topic has no effect, and gets an error that a client retries.
sub refuse_first
{
	my ($kind, $request) = @_;

	return if $refused || $kind != $produce || $$request !~ s/\Q$topic\E/$absent/;
	$refused = 1;
	return sub { ${ $_[0] } =~ s/\Q$absent\E(.{8})../$topic . $1 . pack 's>', $not_enough_replicas/se };
}

my $relay = Relay->new(broker(), refuse_first => \&refuse_first);
my $node = new_node('main');

# With one record in a batch, the batches of a transaction are in flight together. By default that needs two commits in
# the same checkpoint.
create_server($node, broker => $relay->address, options => { 'batch.num.messages' => 1 });
query($node, 'CREATE TABLE t (id int PRIMARY KEY)');
create_pipeline($node, 'overtaken', tables => ['t'], options => { topic_partitions => 1 });
$relay->apply('refuse_first');
query($node, 'INSERT INTO t VALUES (1), (2), (3)');
settle($node, 'overtaken');

is_deeply([ values_of('after.id', consume($topic)) ], [ 1, 2, 3 ], 'each row is in Kafka once, in order');
is(logged($node, qr/(?:ERROR|WARNING): .*topic "\Q$topic\E" partition 0 .*has not acknowledged/), 1,
	'... because the transaction was aborted and sent again');
is(state($node, 'overtaken'), 'running', '... and the pipeline goes on by itself');

done_testing();
