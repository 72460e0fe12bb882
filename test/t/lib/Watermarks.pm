# Reads the watermarks of a pipeline, and compares them with its topics.
package Watermarks;

use strict;
use warnings;

use Exporter qw(import);
use Test::More;
use TransactionalKafka;

our @EXPORT = qw(read_watermarks await_watermark current_lsn divides_topics);

# Returns the complete watermarks among these records, each with the offsets of all its parts, and their number.
sub join_parts
{
	my (@records) = @_;
	my (@watermarks, %offsets);

	foreach my $part (map { JSON::XS::decode_json($_->{payload}) } @records)
	{
		%offsets = () if $part->{part} == 0;
		$offsets{$_} = { %{ $offsets{$_} || {} }, %{ $part->{offsets}{$_} } } foreach keys %{ $part->{offsets} };
		push @watermarks, { %$part, offsets => {%offsets}, parts => $part->{part} + 1 } if $part->{last};
	}
	return @watermarks;
}

sub read_watermarks
{
	my ($pipeline) = @_;

	return join_parts(consume("$pipeline.watermark"));
}

sub current_lsn
{
	my ($node) = @_;

	return query($node, q(SELECT pg_current_wal_flush_lsn() - '0/0'));
}

# Returns the newest watermark, once it has all that has committed by now and the optional function accepts it. The
# pipeline isn't woken.
sub await_watermark
{
	my ($node, $pipeline, $accept) = @_;
	my $now = query($node, 'SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::bigint');

	return wait_until {
		my $newest = (read_watermarks($pipeline))[-1];
		$newest && $newest->{ts_us} >= $now && (!$accept || $accept->($newest)) && $newest;
	}
	"a watermark of $pipeline";
}

# A partition's changes are in commit order, so only those on both sides of each watermark's position are compared.
sub find_misplaced
{
	my ($changes, @watermarks) = @_;
	my ($topic, $partition) = @{ $changes->[0] }{qw(topic partition)};
	my $included = 0;
	my @faults;

	foreach my $watermark (@watermarks)
	{
		my $offset = $watermark->{offsets}{$topic}{$partition} // 0;

		$included++ while $included < @$changes && $changes->[$included]{headers}{'pg.lsn'} < $watermark->{lsn};
		push @faults, "offset $offset of $topic, partition $partition, at $watermark->{lsn}"
		  if ($included > 0 && $changes->[ $included - 1 ]{offset} >= $offset)
		  || ($included < @$changes && $changes->[$included]{offset} < $offset);
	}
	return @faults;
}

# Checks all watermarks: a change is below its partition's offset if and only if it has committed before their position.
# The records need the metadata headers.
sub divides_topics
{
	my ($pipeline, $topics, $name) = @_;
	my @watermarks = read_watermarks($pipeline);
	my @faults = map { "watermark $_ goes back" } grep { $watermarks[$_]{lsn} < $watermarks[ $_ - 1 ]{lsn} }
	  1 .. $#watermarks;
	my %partitions;

	push @{ $partitions{"$_->{topic} $_->{partition}"} }, $_
	  foreach grep { $_->{headers}{'pg.op'} ne 'r' } map { consume($_) } @$topics;
	push @faults, map { find_misplaced($_, @watermarks) } values %partitions;
	push @faults, 'nothing was compared' unless @watermarks && %partitions;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is(join("\n", splice @faults, 0, 10), '', $name);
}

1;
