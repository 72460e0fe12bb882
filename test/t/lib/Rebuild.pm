# For tests of kafka.rebuild(): plays a consumer group that has stopped, and shows what a topic has.
package Rebuild;

use strict;
use warnings;

use Exporter qw(import);
use KafkaRequest ();
use TransactionalKafka;

our @EXPORT_OK = qw(commit_offsets commit_all_read start_share_group list_ops call_rebuild await_notice);

# commit_offsets($broker, $group, $topic, partition => offset, ...). A new broker first creates its topic of offsets.
sub commit_offsets
{
	my ($broker, $group, $topic, %offsets) = @_;
	my $request = pack 'n/a* l> n/a* q> l> n/a* l> (l> q> n/a*)*', $group, -1, '', -1, 1, $topic, scalar keys %offsets,
	  map { ($_, $offsets{$_}, '') } keys %offsets;

	wait_until
	{
		KafkaRequest::call($broker, 10, 0, pack 'n/a*', $group);
		!grep { $_ } unpack 'x4 n/x l>/(x4 s>)', KafkaRequest::call($broker, 8, 2, $request);
	}
	"the commit of group $group";
	return;
}

# Commits the offset after each partition's last record, as Kafka Connect does. A marker follows that offset.
sub commit_all_read
{
	my ($broker, $group, $topic) = @_;

	return commit_offsets($broker, $group, $topic,
		map { $_->{partition} => $_->{offset} + 1 } consume($topic, broker => $broker));
}

# Makes a share group that begins at offset 0 of partition 0 (AlterShareGroupOffsets). Returns false if the broker has no
# such groups, as before Kafka 4.2.
sub start_share_group
{
	my ($broker, $group, $topic) = @_;
	my %highest = unpack 'x2 l>/(s> x2 s>)', KafkaRequest::call($broker, 18, 0, '');
	my $request = pack 'C a* C C a* C l> q> x3', length($group) + 1, $group, 2, length($topic) + 1, $topic, 2, 0, 0;

	return 0 if ($highest{90} // 0) < 1;
	wait_until
	{
		KafkaRequest::call($broker, 10, 0, pack 'n/a*', $group);
		!unpack 'x4 s>', KafkaRequest::call($broker, 91, 0, $request, 1);
	}
	"share group $group";
	return 1;
}

# Returns the op and key of each record, sorted, as "r1 r2 d3 -3". A tombstone has "-".
sub list_ops
{
	my ($topic, %o) = @_;

	return join ' ', sort map { (defined $_->{payload} ? value($_)->{op} : '-') . join ',', $_->{key} =~ /:"?(\w+)/g }
	  consume($topic, %o);
}

# Returns the messages of the call, also its error.
sub call_rebuild
{
	my ($node, $arguments) = @_;

	$node->psql('postgres', "SET client_min_messages = notice; CALL kafka.rebuild($arguments)", stderr => \my $messages);
	return $messages;
}

# Waits until a call of background_sql() has had this message.
sub await_notice
{
	my ($call, $pattern) = @_;

	return wait_until { $call->{run}->pump_nb; $call->{errors} =~ $pattern } sub { "$pattern in: $call->{errors}" };
}

1;
