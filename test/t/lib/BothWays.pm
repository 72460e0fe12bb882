# Compares a pipeline that reads tuples with a twin whose rows all go through pgoutput. Both decode the same WAL, so their
# records must have the same bytes, apart from their names and the times of processing. For records in JSON.
package BothWays;

use strict;
use warnings;

use Exporter qw(import);
use KafkaRequest ();
use RecordBytes qw(read_bytes escape);
use Test::More ();
use TransactionalKafka;

our @EXPORT = qw(twin_of create_twin same_records);

# The name has the same length, so that both pipelines' records have the same size.
sub twin_of
{
	my ($name) = @_;
	return $name =~ s/.$/0/r;
}

# Takes the arguments of create_pipeline(), with the name of the pipeline that reads tuples.
sub create_twin
{
	my ($node, $name, %o) = @_;
	my $twin = twin_of($name);
	my $known = query($node, 'SHOW transactional_kafka.pgoutput_pipelines');
	my $forced = $known eq '' ? $twin : "$known,$twin";

	query($node, 'ALTER SYSTEM SET transactional_kafka.pgoutput_pipelines = ' . quote($forced));
	$node->reload;
	wait_until { query($node, 'SHOW transactional_kafka.pgoutput_pipelines') eq $forced } 'the setting';
	create_pipeline($node, $twin, %o);
	wait_until { logged($node, qr/pipeline "$twin" passes all rows through pgoutput/) } 'the twin to use pgoutput';
	return;
}

# Returns the names of a pipeline's topics, without its own name.
sub list_topics
{
	my ($name) = @_;

	return map { /^\Q$name\E\.(.*)/ } KafkaRequest::list_topics(broker());
}

# The first position of "sequence" is null after each start. Rows of snapshots are read at other times and positions.
sub show_record
{
	my ($name, $rec) = @_;
	my $text = join ' | ', map { $_ // 'null' } @{$rec}{qw(partition key value headers)};

	$text =~ s/(?<!"schema":)"\Q$name\E(?=[."])/"PIPELINE/g;
	$text =~ s/("op":"\w"),"ts_ms":\d+,"ts_us":\d+,"ts_ns":\d+/$1/;
	$text =~ s/("sequence":"\[)[^,]*/$1/;
	$text =~ s/("(?:ts_ms|ts_us|ts_ns|lsn)":|"sequence":"\[,\\"|pg\.(?:lsn|seq|ts)=)\d+/$1/g if is_of_snapshot($text);
	return escape($text);
}

sub is_of_snapshot
{
	my ($text) = @_;
	return $text =~ /"op":"r"|pg\.op=r/;
}

# Compares all topics of both pipelines, and returns the records of the first as { topic => [ text, ... ] }.
# without_snapshots => 1: they may have read different rows for snapshots.
sub same_records
{
	my ($name, %o) = @_;
	my %topics = map { $_ => { map { $_ => 1 } list_topics($_) } } $name, twin_of($name);
	my %all = map { %$_ } values %topics;
	my (%result, @differences);

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	foreach my $topic (sort grep { !/^_*progress$/ } keys %all)
	{
		my @texts;

		foreach my $pipeline ($name, twin_of($name))
		{
			my @records = $topics{$pipeline}{$topic} ? read_bytes("$pipeline.$topic") : ();

			push @texts, [ grep { !($o{without_snapshots} && is_of_snapshot($_)) } map { show_record($pipeline, $_) } @records ];
		}
		my ($ours, $theirs) = @texts;
		my ($first) = grep { ($ours->[$_] // '') ne ($theirs->[$_] // '') } 0 .. (@$ours > @$theirs ? $#$ours : $#$theirs);

		# A million records in this process would slow down each fork of kcat.
		$result{$topic} = defined wantarray ? $ours : [] if @$ours;
		push @differences, sprintf "%s, record %d:\n  tuples:   %.2000s\n  pgoutput: %.2000s", $topic, $first,
		  $ours->[$first] // 'none', $theirs->[$first] // 'none'
		  if defined $first;
	}
	Test::More::is(join("\n", @differences), '', "$name: both ways give the same records in " . keys(%result) . ' topics');
	return \%result;
}

1;
