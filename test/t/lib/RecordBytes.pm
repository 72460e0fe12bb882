# Shows the bytes of records as text that is the same in each run: without the extension's version, times, positions and
# transaction ids. All other bytes stay as they are. Fields are known by their names, so no column may have one of them.
package RecordBytes;

use strict;
use warnings;

use Carp qw(croak);
use Exporter qw(import);
use JSON::PP ();
use Kcat qw(kcat_read);
use TransactionalKafka qw(broker);

our @EXPORT = qw(read_bytes escape show_json show_avro decode_avro show_protobuf show_headers);

my $times = qr/ts_ms|ts_us|ts_ns|pg\.ts/;
my $varying = qr/$times|version|sequence|txId|lsn|id|pg\.xid|pg\.lsn/;

# Returns the records of a topic as { partition, key, value, headers }, ordered by partition and offset.
sub read_bytes
{
	my ($topic) = @_;
	my $output = kcat_read(broker(), $topic, format => '%p %K %S %k%s%h\n');
	my @partitions;

	while ($output =~ /\G(\d+) (-?\d+) (-?\d+) /gc)
	{
		my %record = (partition => $1);
		my %length = (key => $2, value => $3);

		# Taking the bytes away would copy the rest of the output for each record.
		foreach my $part (qw(key value))
		{
			$record{$part} = $length{$part} < 0 ? undef : substr $output, pos $output, $length{$part};
			pos($output) += length($record{$part} // '');
		}
		$record{headers} = $output =~ /\G(.*)\n/gc ? $1 : croak "a record of $topic has no end";
		push @{ $partitions[ $record{partition} ] }, \%record;
	}
	croak "kcat has printed something else than records of $topic" if (pos($output) // 0) != length $output;
	return map { @{ $_ // [] } } @partitions;
}

# Writes "%" and all bytes that are not printable ASCII as "%" and two hex digits.
sub escape
{
	my ($bytes) = @_;
	return $bytes =~ s/([^ -\$&-~])/sprintf '%%%02x', ord $1/ger;
}

# A time keeps its number of digits, which shows its unit. Other values keep what is between their numbers, except
# "sequence", whose first position is null after each start of a worker.
sub hide
{
	my ($name, $value) = @_;

	return $value =~ s/\d/#/gr if $name =~ /^(?:$times)$/;
	return $value =~ s/\[(?:null|\\?"\d+\\?"),/[#,/r =~ s/\d+/#/gr;
}

# For a row of a snapshot, pg.seq is its position among the rows that were read together. Each start of a worker
# has another runId.
sub show_headers
{
	my ($headers) = @_;
	my $names = $headers =~ /\bpg\.op=r\b/ ? 'ts|xid|lsn|seq' : 'ts|xid|lsn';

	return escape($headers) =~ s/\b(pg\.(?:$names))=(\d+)/"$1=" . hide("$1", "$2")/ger
	  =~ s/(\.runId=)([-\da-f]+)/$1 . "$2" =~ tr{-}{#}cr/ger;
}

# A number with the name "version" belongs to a schema of Kafka Connect, and stays.
sub show_json
{
	my ($bytes) = @_;
	return escape($bytes) =~ s/"(?!version":\d)($varying)":(\d+|"(?:[^"\\]|\\.)*")/"\"$1\":" . hide("$1", "$2")/ger;
}

sub take
{
	my ($bytes, $length) = @_;

	croak 'a value ends early' if $length > length $$bytes;
	return substr $$bytes, 0, $length, '';
}

# Returns a varint's value, and its bytes as text.
sub take_varint
{
	my ($bytes) = @_;
	my ($own) = $$bytes =~ /\A([\x80-\xff]*[\x00-\x7f])/ or croak 'a number ends early';
	my $value = 0;

	$value = $value << 7 | $_ & 0x7f foreach reverse unpack 'C*', take($bytes, length $own);
	return ($value, escape($own));
}

sub take_zigzag
{
	my ($bytes) = @_;
	my ($value, $text) = take_varint($bytes);

	return ($value & 1 ? -($value >> 1) - 1 : $value >> 1, $text);
}

# Takes one value of Avro from the bytes. $field is the name of its field.
sub take_avro
{
	my ($bytes, $schema, $field) = @_;

	if (ref $schema eq 'ARRAY')
	{
		my ($branch, $text) = take_zigzag($bytes);
		return $text . take_avro($bytes, $schema->[$branch], $field);
	}

	my $type = $schema->{type};
	my %width = (null => 0, boolean => 1, float => 4, double => 8, fixed => $schema->{size});

	return escape(take($bytes, $width{$type})) if exists $width{$type};
	return join '', map { take_avro($bytes, $_->{type}, $_->{name}) } @{ $schema->{fields} } if $type eq 'record';

	my ($number, $text) = take_zigzag($bytes);
	if ($type eq 'array' || $type eq 'map')
	{
		my @parts = $type eq 'map' ? ({ type => 'string' }, $schema->{values}) : $schema->{items};

		return $text if $number == 0;
		$text .= take_avro($bytes, $_, '') foreach (@parts) x $number;
		return $text . take_avro($bytes, $schema, '');
	}

	my $string = $type eq 'string' || $type eq 'bytes' ? escape(take($bytes, $number)) : undef;
	return $field =~ /^(?:$varying)$/ ? '<' . hide($field, $string // $number) . '>' : $text . ($string // '');
}

# Replaces the names of types in a schema by the types. %$named collects them by their full names.
sub resolve_names
{
	my ($schema, $space, $named) = @_;

	return [ map { resolve_names($_, $space, $named) } @$schema ] if ref $schema eq 'ARRAY';
	return $named->{$schema} // $named->{"$space.$schema"} // { type => $schema } unless ref $schema;

	$space = $schema->{namespace} // $space;
	$named->{"$space.$schema->{name}"} = $schema if $schema->{name};
	$_->{type} = resolve_names($_->{type}, $space, $named) foreach @{ $schema->{fields} // [] };
	$schema->{$_} = resolve_names($schema->{$_}, $space, $named) foreach grep { $schema->{$_} } qw(items values);
	return $schema;
}

sub show_avro
{
	my ($bytes, $text) = @_;
	my $schema = resolve_names(JSON::PP::decode_json($text), '', {});
	my $shown = escape(take(\$bytes, 5)) . take_avro(\$bytes, $schema, '');

	croak 'bytes follow a value of Avro' if length $bytes;
	return $shown;
}

sub take_avro_data
{
	my ($bytes, $schema) = @_;

	$schema = $schema->[ (take_zigzag($bytes))[0] ] if ref $schema eq 'ARRAY';
	return { map { $_->{name} => scalar take_avro_data($bytes, $_->{type}) } @{ $schema->{fields} } } if $schema->{type} eq 'record';
	return if $schema->{type} eq 'null';
	croak "type $schema->{type} of Avro can't be decoded" unless $schema->{type} =~ /^(?:int|long|string)$/;

	my ($number) = take_zigzag($bytes);
	return $schema->{type} eq 'string' ? take($bytes, $number) : $number;
}

# Returns a key or value as data, with nothing hidden. For records, integers and strings.
sub decode_avro
{
	my ($bytes, $text) = @_;

	take(\$bytes, 5);
	my $data = take_avro_data(\$bytes, resolve_names(JSON::PP::decode_json($text), '', {}));

	croak 'bytes follow a value of Avro' if length $bytes;
	return $data;
}

# The length of the messages "source" and "transaction" depends on what is hidden in them, so braces take its place.
sub show_message
{
	my ($bytes, $messages, $name) = @_;
	my $shown = '';

	while (length $bytes)
	{
		my ($tag, $tag_text) = take_varint(\$bytes);
		my ($type, $field) = @{ $messages->{$name}{ $tag >> 3 } // [ '', '' ] };
		my $width = { 1 => 8, 5 => 4 }->{ $tag & 7 };

		$shown .= $tag_text;
		if ($width)
		{
			$shown .= escape(take(\$bytes, $width));
			next;
		}

		my ($number, $text) = take_varint(\$bytes);
		my $content = ($tag & 7) == 2 ? take(\$bytes, $number) : undef;

		$shown .= $field =~ /^(?:source|transaction)$/ ? '{' . show_message($content, $messages, $type) . '}'
		  : $field =~ /^(?:$varying)$/ ? '<' . hide($field, escape($content // $number)) . '>'
		  : $text . escape($content // '');
	}
	return $shown;
}

sub show_protobuf
{
	my ($bytes, $text) = @_;
	my (%messages, @open, $first);

	while ($text =~ /^ *message (\w+) \{|^ *(\})|(\w+) (\w+) = (\d+)/gm)
	{
		if    (defined $1) { push @open, $1; $first //= $1 }
		elsif (defined $2) { pop @open }
		else               { $messages{ $open[-1] }{$5} = [ $3, $4 ] }
	}
	return escape(take(\$bytes, 6)) . show_message($bytes, \%messages, $first);
}

1;
