# For tests of tables that join a pipeline by themselves: what a command says, and what a consumer ends up with.
package Swaps;

use strict;
use warnings;

use Exporter qw(import);
use Test::More ();
use TransactionalKafka;

our @EXPORT_OK = qw(warnings_of kinds_of applied becomes operations_of tables_of);

# Runs SQL that must succeed, and returns its WARNINGs, one line for each table that they name.
sub warnings_of
{
	my ($node, $sql, $database) = @_;
	my $messages = '';

	$node->psql($database || 'postgres', $sql, stderr => \$messages, on_error_die => 1);
	return join "\n", $messages =~ /(?|WARNING:  (.*)|this kind for \d+ more tables?:\n((?s:.*?))\nHINT:)/g;
}

# Returns the kinds that kafka.warnings has for a table, or without one for tables that are gone.
sub kinds_of
{
	my ($node, $pipeline, $table, $database) = @_;
	my $which = defined $table ? "= '$table'::regclass" : 'NOT IN (SELECT oid FROM pg_class)';

	return query($node,
		"SELECT string_agg(kind, ' ' ORDER BY kind) FROM kafka.warnings WHERE pipeline = '$pipeline' AND \"table\" $which",
		database => $database);
}

sub tables_of
{
	my ($node, $pipeline, $database) = @_;

	return query($node,
		qq(SELECT string_agg("table"::text, ' ' ORDER BY "table"::text COLLATE "C") FROM kafka.pipeline_tables )
		  . "WHERE pipeline = '$pipeline'",
		database => $database);
}

# Applies records by their keys, and returns the rows as "column=value,... column=value,...", sorted.
sub applied
{
	my (@records) = @_;
	my %rows;

	foreach my $record (@records)
	{
		my $row = (value($record) || {})->{after};

		delete $rows{ $record->{key} };
		$rows{ $record->{key} } = join ',', map { "$_=" . ($row->{$_} // 'null') } sort keys %{$row} if $row;
	}
	return join ' ', sort values %rows;
}

# Returns the rows that more than one record has with the same values, once for each repetition, in the same form.
sub repeated
{
	my (@records) = @_;
	my %seen;

	return join ' ', sort grep { $_ ne '' && $seen{$_}++ } map { applied($_) } @records;
}

# Checks that a consumer of the topic has these rows when its pipeline has settled, and that only the rows of $again have
# come more than once. Returns the records.
sub becomes
{
	my ($topic, $rows, $name, $again) = @_;
	my @records;

	# This leaves the last reading in @records for the comparison.
	my $arrived = eval { @records = consume_until($topic, sub { applied(@records = @_) eq $rows }); 1 };

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	Test::More::is(applied(@records) . '; again: ' . repeated(@records), "$rows; again: " . ($again // ''), $name);
	die "$topic: $@" unless $arrived;
	return @records;
}

# Returns "r1 c2 d1": the operation and id of each record but tombstones.
sub operations_of
{
	my (@records) = @_;

	return join ' ', map { $_->{op} . ($_->{after} || $_->{before})->{id} } grep { defined } map { value($_) } @records;
}

1;
