# For tests of partitions without a leader: further brokers of a cluster, and what Kafka says of leaders and of a
# pipeline's transactional ids; and other producers' transactions, which look like missing markers.
package Outages;

use strict;
use warnings;

use Exporter qw(import);
use IPC::Run ();
use JSON::XS ();
use Kcat qw(kcat_start_writer);
use PostgreSQL::Test::Utils qw(slurp_file);

use KafkaRequest ();
use TransactionalKafka;

our @EXPORT_OK =
  qw(join_broker create_topic_on recreate_topic await_metadata leaders await_leaders transaction_states hold_at
  begin_foreign abort_foreign);

# Starts another broker in the cluster of the first one, which has the controller.
sub join_broker
{
	my ($first, $id, @settings) = @_;
	my ($voters) = slurp_file($first->directory . '/server.properties') =~ /^(controller\.quorum\.voters=.*)/m;

	return start_broker("node$id", 'process.roles=broker', "node.id=$id", $voters, 'listeners=PLAINTEXT://@ADDRESS@',
		@settings);
}

# Creates a topic whose only replica is on the broker with this id. The controller refuses until it knows that broker.
sub create_topic_on
{
	my ($address, $topic, $id) = @_;
	my $request = pack 'l> n/a* l>s> l>l>l>l> l> l>c', 1, $topic, -1, -1, 1, 0, 1, $id, 0, 60_000, 0;

	wait_until { unpack('x4 x4 n/x s>', KafkaRequest::call($address, 19, 2, $request)) == 0 } "topic $topic";
	await_leaders($address, $topic, 1);
	return;
}

# Deletes a topic, and creates it again as soon as the controller allows that.
sub recreate_topic
{
	my ($address, $topic, $partitions) = @_;

	KafkaRequest::delete_topic($address, $topic) == 0 or die "$topic is not deleted";
	wait_until { KafkaRequest::make_topic($address, $topic, $partitions) == 0 } "$topic to be created again";
	return;
}

# Returns when a single broker has applied all that its controller has answered so far. It applies batches of changes in
# their order, but the topics of a batch first, so it takes two topics to know.
my $markers = 0;

sub await_metadata
{
	my ($address) = @_;

	create_topic("applied.$$." . ++$markers, undef, $address) foreach 1, 2;
	return;
}

# Returns the leaders of a topic's partitions, as the broker at this address knows them; -1 is none.
sub leaders
{
	my ($address, $topic) = @_;
	my ($output, $errors) = ('', '');

	IPC::Run::run([ qw(kcat -L -J -m 2 -b), $address, '-t', $topic ], '<', \undef, '>', \$output, '2>', \$errors) or return;
	return map { $_->{leader} } @{ JSON::XS::decode_json($output)->{topics}[0]{partitions} };
}

# Waits until all partitions of the topic have a leader, or until none has.
sub await_leaders
{
	my ($address, $topic, $online) = @_;

	wait_until {
		my @leaders = leaders($address, $topic);
		@leaders && !grep { $online ? $_ < 0 : $_ >= 0 } @leaders
	}
	"topic $topic to be " . ($online ? 'online' : 'offline');
	return;
}

# Returns the states of the two transactional ids that begin like this, sorted and joined by blanks.
sub transaction_states
{
	my ($address, $ids) = @_;

	return join ' ', sort map { KafkaRequest::describe_transaction($address, "$ids.$_")->{state} } 0, 1;
}

# Runs a statement, or a function, and returns when the worker waits at the fail-point.
sub hold_at
{
	my ($node, $point, $cause) = @_;
	my $log = -s $node->logfile;

	set_failpoint($node, "$point:wait");
	ref $cause ? $cause->() : query($node, $cause);
	wait_until { logged($node, qr/fail-point "$point" waits/, $log) } "the worker at $point";
	return;
}

# Leaves a transaction of another producer open in a topic. The records have a key, which a compacted topic needs.
sub begin_foreign
{
	my ($address, $topic, $id) = (@_, 'foreign');
	my $input = "foreign\n" x 2000;
	my $producer = kcat_start_writer($address, $topic, \$input,
		-X => "transactional.id=$id", qw(-X transaction.timeout.ms=600000 -k foreign));

	wait_until {
		$producer->pump_nb;
		grep { $_->{payload} eq 'foreign' } consume($topic, broker => $address, isolation => 'read_uncommitted');
	}
	'a foreign transaction';
	$producer->signal('KILL');
	$producer->finish;
	return;
}

sub abort_foreign
{
	my ($address, $id) = (@_, 'foreign');
	my $open = KafkaRequest::describe_transaction($address, $id);

	KafkaRequest::end_transaction($address, $id, $open->{producer_id}, $open->{epoch}, 0);
	return;
}

1;
