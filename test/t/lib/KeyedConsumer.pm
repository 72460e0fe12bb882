# A consumer that keeps the last row of each key, as a sink does, and compares what it has with a SELECT. It uses
# nothing of the extension, and expects the records of the default options.
package KeyedConsumer;

use strict;
use warnings;

use Exporter qw(import);
use JSON::XS ();
use TransactionalKafka;

our @EXPORT_OK = qw(compare_with_topic);

my $json = JSON::XS->new->canonical->ascii;

# These types have another form in records than by to_json().
my %form_of = (
	bytea       => q(translate(encode(%s, 'base64'), E'\n', '')),
	json        => '%s::text',
	jsonb       => '%s::text',
	numeric     => '%s::text',
	timestamptz => q((to_json(%s AT TIME ZONE 'UTC') #>> '{}') || 'Z'));

# Returns the names of the columns, and the rows.
sub select_rows
{
	my ($node, $database, $table) = @_;
	my %type_of = map { split /\|/ } split /\n/, query($node, <<"SQL", database => $database);
SELECT attname, typname FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
WHERE attrelid = '"$table"'::regclass AND attnum > 0
SQL
	my $list = join ', ', map { sprintf($form_of{ $type_of{$_} } // '%s', qq("$_")) . qq( AS "$_") } sort keys %type_of;
	my $rows = query($node, qq(SELECT to_json(r) FROM (SELECT $list FROM "$table") r), database => $database);

	return ([ keys %type_of ], map { JSON::XS::decode_json($_) } split /\n/, $rows);
}

# Returns the row of each key, by the key's bytes. Records from a time when the table had no key can't be applied.
sub apply_records
{
	my ($topic) = @_;
	my %row_of;

	foreach my $record (grep { defined $_->{key} } consume($topic))
	{
		my $row = defined $record->{payload} ? $json->decode($record->{payload})->{after} : undef;

		if ($row) { $row_of{ $record->{key} } = $row; }
		else      { delete $row_of{ $record->{key} }; }
	}
	return \%row_of;
}

# A column that was added after a record is NULL in the consumer's row, and a dropped one is gone.
sub format_fields
{
	my ($row, $columns) = @_;
	return $json->encode({ map { $_ => $row->{$_} } @$columns });
}

# compare_with_topic($node, $database, { name =>, topic =>, key => [columns] }) returns "equal", "stale keys" if the
# consumer has all rows and more, or else a row that it lacks.
sub compare_with_topic
{
	my ($node, $database, $table) = @_;
	my ($columns, @rows) = select_rows($node, $database, $table->{name});
	my $row_of = apply_records($table->{topic});
	my %held = map { $json->encode($json->decode($_)) => format_fields($row_of->{$_}, $columns) } keys %$row_of;

	foreach my $row (@rows)
	{
		my $wanted = format_fields($row, $columns);
		my $got = $held{ format_fields($row, $table->{key}) } // 'nothing';

		return "$got instead of $wanted" if $got ne $wanted;
	}
	return keys %$row_of > @rows ? 'stale keys' : 'equal';
}

1;
