# Records as an independent consumer receives them, byte for byte. Values that differ between two runs are replaced by
# N.
package Records;

use strict;
use warnings;

use Encode ();
use Exporter qw(import);
use Test::More ();
use TransactionalKafka;

our @EXPORT = qw(shown mask brief new_records records_are);

# Returns a record's key and value as bytes (- is Kafka's null), with times and positions replaced.
sub shown
{
	my ($record) = @_;

	return join ' ', map { defined $_ ? mask(Encode::encode_utf8($_)) : '-' } $record->{key}, $record->{payload};
}

sub mask
{
	my ($text) = @_;

	$text =~ s/"(ts_ms|ts_us|ts_ns|txId|lsn)":\d+/"$1":N/g;
	$text =~ s/"sequence":"\[(?:null|\\"\d+\\"),\\"\d+\\"\]"/"sequence":"N"/g;
	return $text;
}

# Returns op, before and after of a change in the envelope "debezium".
sub brief
{
	my ($record) = @_;
	my $text = shown($record);

	$text =~ s/"source":\{.*?\},"transaction":null,//;
	$text =~ s/,"ts_ms":N,"ts_us":N,"ts_ns":N//;
	return $text;
}

my %consumed;

# Returns the new records of a topic since the last call. There must be as many as expected.
sub new_records
{
	my ($topic, $enough) = @_;
	my $before = $consumed{$topic} || 0;
	my @records = consume_until($topic, $before + $enough);

	$consumed{$topic} = @records;
	return splice @records, $before;
}

# Checks that the new records of a topic since the last call are exactly these.
sub records_are
{
	my ($topic, $show, $expected, $name) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return Test::More::is_deeply([ map { $show->($_) } new_records($topic, scalar @$expected) ], $expected, $name);
}

1;
