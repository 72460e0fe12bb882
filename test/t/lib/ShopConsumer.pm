# Follows all topics of AgedShop.pm without the extension, and sorts their records into the application's changes and
# "further" ones. After a placeholder one more record of that key belongs to the change, because it brings the value.
package ShopConsumer;

use strict;
use warnings;

use AgedShop qw($PLACEHOLDER);
use JSON::XS qw(decode_json);
use KafkaRequest ();
use TransactionalKafka;

sub new
{
	my ($class, $broker) = @_;
	my $self = bless { broker => $broker }, $class;

	$self->take_counts;
	return $self;
}

sub list_topics { my ($self) = @_; return grep { !/^(?:__|pg\.)/ } KafkaRequest::list_topics($self->{broker}); }

sub poll
{
	my ($self) = @_;

	foreach my $topic ($self->list_topics)
	{
		my $offsets = KafkaRequest::topic_offsets($self->{broker}, $topic);

		next if defined $offsets && $offsets eq ($self->{offsets}{$topic} // '');
		$self->{offsets}{$topic} = $offsets;
		foreach my $record (consume($topic, broker => $self->{broker}, from => $self->{next}{$topic}))
		{
			$self->{next}{$topic} = $record->{offset} + 1;
			$topic =~ /^outbox/ ? $self->apply_event($record) : $self->apply_row($topic =~ s/.*\.//r, $record);
		}
	}
	return;
}

sub apply_event
{
	my ($self, $record) = @_;

	push @{ $self->{counts}{changes}{"outbox $record->{key}"} }, [ 'c', $record->{payload} ];
	return;
}

sub apply_row
{
	my ($self, $table, $record) = @_;
	my $id     = decode_json($record->{key})->{id};
	my $value  = decode_json($record->{payload} // '{"op": "tombstone"}');
	my $counts = $self->{counts};
	my $rows   = $self->{rows}{$table} ||= {};
	my $row    = $value->{after};

	if ($value->{op} eq 'tombstone') { $counts->{further}{$table}++ if $rows->{$id}; }
	elsif ($value->{op} ne 'r' && $value->{source}{txId})
	{
		push @{ $counts->{changes}{"$table $id"} }, [ $value->{op}, $row && {%$row} ];
	}
	elsif ($row && $counts->{owed}{"$table $id"}) { $counts->{owed}{"$table $id"}--; }
	else
	{
		$counts->{further}{$table}++;
		$counts->{revived}{$table}++ unless $rows->{$id};
	}

	if (!$row)
	{
		delete $rows->{$id};
		return;
	}
	if (($row->{body} // '') eq $PLACEHOLDER)
	{
		$counts->{owed}{"$table $id"}++;
		$counts->{fetches}{$table}++;
	}
	$rows->{$id} = $row;
	return;
}

# Returns what has come since the last call. All but the changes are counts by table.
#
#   changes  as AgedShop::take_journal() returns them, but without keeps_value
#   further  the other records
#   revived  those of them whose keys the topic didn't have
#   fetches  the changes whose TOASTed values must follow
sub take_counts
{
	my ($self) = @_;
	my $counts = $self->{counts};

	$self->{counts} = { map { $_ => {} } qw(changes further revived fetches owed) };
	return $counts;
}

# Returns { id => row } of the keys that a table's topic has.
sub get_rows { my ($self, $table) = @_; return $self->{rows}{$table} || {}; }

# Removes all records of the topics with this prefix, as their retention would.
sub expire
{
	my ($self, $prefix) = @_;

	foreach my $topic (grep { /^\Q$prefix/ } $self->list_topics)
	{
		KafkaRequest::empty_partition($self->{broker}, $topic) and die "$topic keeps its records\n";
		delete $self->{next}{$topic};
		delete $self->{rows}{ $topic =~ s/.*\.//r };
	}
	return;
}

1;
