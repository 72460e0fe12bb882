# The broker refuses a producer's first batch for a moment, and accepts the second one, because a partition takes any
# sequence number from a producer that it doesn't know yet. librdkafka concludes that the first batch is stored too, and
# reports it as delivered. The pipeline must not believe that.
use strict;
use warnings;

use Relay;
use Test::More;
use TransactionalKafka;

my ($produce, $not_enough_replicas) = (0, 19);
my @tables = map { "t$_" } 1 .. 5;
my %refused;

# The first request for a table's topic has no effect, and gets an error that a client retries.
sub refuse_first
{
	my ($kind, $request) = @_;
	my ($topic) = $kind == $produce ? $$request =~ /(overtaken\.public\.t\d)/ : ();

	return if !$topic || $refused{$topic}++;
	my $absent = $topic =~ s/.$/?/r;

	$$request =~ s/\Q$topic\E/$absent/;
	return sub { ${ $_[0] } =~ s/\Q$absent\E(.{8})../$topic . $1 . pack 's>', $not_enough_replicas/se };
}

my $relay = Relay->new(broker(), refuse_first => \&refuse_first);
my $node = new_node('main');

# With one record in a batch, the batches of a transaction are in flight together. By default that needs two commits in
# the same checkpoint.
create_server($node, broker => $relay->address, options => { 'batch.num.messages' => 1 });
query($node, "CREATE TABLE $_ (id int PRIMARY KEY)") foreach @tables;
create_pipeline($node, 'overtaken', tables => \@tables, options => { topic_partitions => 1 });
$relay->apply('refuse_first');

# A busy broker may refuse the later batches too, and the client then repeats all in order. So the test goes on with
# another table until the broker's log shows that a batch was overtaken.
my ($topic, $is_overtaken);
foreach my $table (@tables)
{
	$topic = "overtaken.public.$table";
	query($node, "INSERT INTO $table VALUES (1), (2), (3)");
	settle($node, 'overtaken');
	is_deeply([ values_of('after.id', consume($topic)) ], [ 1, 2, 3 ], 'each row is in Kafka once, in order');
	$is_overtaken = (values_of('after.id', consume($topic, isolation => 'read_uncommitted')))[0] != 1;
	last if $is_overtaken;
}
ok($is_overtaken, 'the broker has accepted a later batch first');
is(logged($node, qr/(?:ERROR|WARNING): .*topic "\Q$topic\E" partition 0 .*has not acknowledged/), 1,
	'... because the transaction was aborted and sent again');
is(state($node, 'overtaken'), 'running', '... and the pipeline goes on by itself');

done_testing();
