# A value that is read straight from the tuple gives the same bytes as its text from pgoutput: edge values and random
# ones, in each format, with both kinds of scalars, by the stream and by a snapshot.
# The seed is printed. TK_SEED=... repeats a run, TK_ROWS=... makes it longer.
use strict;
use warnings;

use HttpServer;
use JSON::PP ();
use List::Util qw(uniq);
use RecordBytes;
use Test::More;
use TransactionalKafka;

use PostgreSQL::Test::Utils;

my $seed = seed();
my $random_rows = $ENV{TK_ROWS} || by_tier(5, 150);

my %variants;
foreach my $scalars (qw(readable debezium))
{
	$variants{"${_}_$scalars"} = { format => $_, scalars => $scalars } foreach qw(json json_schema avro protobuf);
	$variants{"json_as_string_$scalars"} = { json => 'string', scalars => $scalars };
}

# The short tier has each way to write a value, and each kind of scalars.
delete @variants{qw(json_schema_readable json_schema_debezium json_as_string_debezium avro_readable protobuf_debezium)}
  unless is_check_all();

my $registry = HttpServer->new(sub { return $_[0] =~ /^POST/ ? '{"id":1}' : '[]' });
my $node = new_node('main', <<"CONF");
client_min_messages = warning
log_statement = none
transactional_kafka.pgoutput_pipelines = '@{[ join ',', map { "pgoutput_$_" } keys %variants ]}'
CONF
create_server($node, options => { 'schema.registry.url' => $registry->url });

query($node, <<'SQL');
CREATE EXTENSION citext;
CREATE TYPE mood AS ENUM ('sad', 'o"k', 'NULL');
CREATE TYPE pair AS (x float8, label text);
CREATE DOMAIN price AS numeric(8,2);
CREATE DOMAIN moment AS timestamptz(3);
CREATE DOMAIN later_moment AS moment;
CREATE DOMAIN numbers AS int[];
CREATE DOMAIN document AS jsonb;

CREATE FUNCTION below(n float8) RETURNS bigint RETURN floor(random() * n);
CREATE FUNCTION any_sign() RETURNS int RETURN below(2) * 2 - 1;
CREATE FUNCTION any_integer(bits int) RETURNS bigint RETURN any_sign() * below(2 ^ below(bits));
CREATE FUNCTION any_digits(most int) RETURNS text
RETURN (SELECT coalesce(string_agg(greatest(below(15) - 5, 0)::text, ''), '0') FROM generate_series(1, below(most + 1)));
CREATE FUNCTION any_numeric(before int, after int) RETURNS numeric
RETURN any_sign() * (any_digits(before) || CASE below(4) WHEN 0 THEN '' ELSE '.' || any_digits(after) END)::numeric;
CREATE FUNCTION any_float(exponent int) RETURNS float8
RETURN CASE below(3) WHEN 0 THEN any_numeric(8, 5) ELSE any_sign() * (1 + random()) * 10 ^ (any_sign() * below(exponent)) END;
CREATE FUNCTION any_text() RETURNS text
RETURN (SELECT coalesce(string_agg((ARRAY['a', 'plain words of some length', ' ', '"', '\', ',', '{', '}', 'NULL', E'\n',
	E'\x1f', E'\x7f', E'\u00e9', E'\u20ac', E'\U0001F418'])[1 + below(15)], ''), '') FROM generate_series(1, below(12)));
CREATE FUNCTION any_time() RETURNS time RETURN time '0:00' + round((random() * 86400)::numeric, below(7)::int) * interval '1 s';
CREATE FUNCTION any_date() RETURNS date
RETURN date '2000-01-01' + CASE below(3) WHEN 0 THEN -below(2451545) ELSE below(10 ^ below(9)) END::int;
CREATE FUNCTION any_jsonb(depth int) RETURNS jsonb LANGUAGE plpgsql AS $$
BEGIN
	RETURN CASE below(CASE WHEN depth > 0 THEN 9 ELSE 4 END)
		WHEN 0 THEN 'null'
		WHEN 1 THEN to_jsonb(below(2) = 0)
		WHEN 2 THEN to_jsonb(any_numeric(12, 12))
		WHEN 3 THEN to_jsonb(any_text())
		WHEN 4 THEN (SELECT coalesce(jsonb_agg(any_jsonb(depth - 1)), '[]') FROM generate_series(1, below(5)))
		WHEN 5 THEN (SELECT coalesce(jsonb_object_agg(any_text(), any_jsonb(0)), '{}') FROM generate_series(1, below(50)))
		ELSE (SELECT coalesce(jsonb_object_agg(any_text(), any_jsonb(depth - 1)), '{}') FROM generate_series(1, below(5)))
	END;
END $$;
SQL

# The edge values are texts. An array stands for an expression. Large ones get compressed, TOASTed, or both.
my @floats = qw(0 -0 NaN -NaN Infinity -Infinity 1 0.01 0.010000001 0.001 0.0001 99999.5 100000.5 1234567.5 1e7 1e15 1e16);
my @timestamps = ('infinity', '-infinity', '4714-11-24 00:00 BC', '0001-12-31 23:59:59.999999 BC', '0001-01-01',
	'1969-12-31 23:59:59.999999', '1999-12-31 23:59:59.9', '2000-01-01', '2000-02-29 00:00:00.000001', '1900-03-01',
	'9999-12-31 23:59:59.99', '10000-01-01', '294247-01-10 04:00:54.775807', '294247-01-10 04:00:54.775808',
	'294276-12-31 23:59:59.499');
my @jsons = ('null', '"null"', '[null]', '{}', '[]', '[[], {}]', '0', '-0.00', '1e400', '1e-70', '""', '{"": ""}',
	'"\u001f\b\f\r\t\u007f \\\\ \" \ud83d\udc18"', '[' x 300 . '1, {"a": [2]}' . ']' x 300,
	[q{(SELECT jsonb_agg(jsonb_build_object('n', n / 7.0, 'hash', md5(n::text))) FROM generate_series(1, 300) n)}]);
my $long_text = q{(SELECT string_agg(md5(n::text), E'"\u00e9') FROM generate_series(1, 600) n)};
my $any_timestamp = 'any_date() + any_time()';
my @scalars = (
	[ 'bool',          'below(2) = 0',       qw(t f) ],
	[ 'int2',          'any_integer(16)',    qw(0 -32768 32767) ],
	[ 'int4',          'any_integer(32)',    qw(-2147483648 2147483647 99999999 100000000) ],
	[ 'int8',          'any_integer(63)',    qw(-9223372036854775808 9223372036854775807 10000000000000000) ],
	[ 'oid',           'below(2 ^ 32)',      qw(0 4294967295) ],
	[ 'float4',        'any_float(37)',      @floats, qw(1e-45 1.17549435e-38 3.4028235e38) ],
	[ 'float8',        'any_float(307)',     @floats, qw(5e-324 1e-323 2.2250738585072014e-308 1.7976931348623157e308) ],
	[ 'numeric',       'any_numeric(40, 70)',
		qw(0 0.000 NaN Infinity -Infinity 10000 0.0001 0.00001 -1.28 1e-63 1e-64 1e255 1e256 1e-300),
		[q{repeat('1234567', 600)}], [q{'-0.' || repeat('0012', 1000)}] ],
	[ 'numeric(12,2)', 'any_numeric(9, 3)',  qw(0 NaN 1.27 1.28 -1.28 -1.29 9999999999.99) ],
	[ 'numeric(50,9)', 'any_numeric(40, 9)', qw(0.000000001 -9223372036.854775808 1e40) ],
	[ 'numeric(20)',   'any_numeric(19, 0)', qw(18446744073709551616) ],
	[ 'price',         'any_numeric(5, 2)',  qw(NaN) ],
	[ 'text',          'any_text()',         '', 'NULL', [q{repeat('"ab', 2000)}], [$long_text] ],
	[ 'varchar(400)',  'any_text()' ],
	[ 'char(5)',       'any_text()',         '' ],
	[ 'name',          'any_text()',         '', 'n' x 63 ],
	[ 'citext',        'any_text()' ],
	[ 'uuid',          'md5(random()::text)', '00000000-0000-0000-0000-000000000000' ],
	[ 'bytea',         q{convert_to(any_text(), 'UTF8')}, '\x', '\x00', '\xff00', [q{repeat('ab', 3000)}],
		["convert_to($long_text, 'UTF8')"] ],
	[ 'json',          'any_jsonb(2)',       ' null ', @jsons ],
	[ 'jsonb',         'any_jsonb(3)',       @jsons ],
	[ 'document',      'any_jsonb(1)',       'null' ],
	[ 'date',          'any_date()',         'infinity', '-infinity', '4714-11-24 BC', '0001-12-31 BC', '5874897-12-31' ],
	[ 'time',          'any_time()',         qw(00:00 24:00 23:59:59.999999 00:00:00.000001) ],
	[ 'time(3)',       'any_time()' ],
	[ 'timestamp',     $any_timestamp,       @timestamps ],
	[ 'timestamp(3)',  $any_timestamp,       @timestamps ],
	[ 'timestamptz',   $any_timestamp,       @timestamps ],
	[ 'timestamptz(0)', $any_timestamp,      @timestamps ],
	[ 'later_moment',  $any_timestamp ],

	# These come as text, but their arrays are typed.
	[ 'timetz',        'any_time()' ],
	[ 'interval',      q{any_time() - time '12:00'} ],
	[ 'money',         'any_numeric(9, 2)' ],
	[ 'bit(3)',        'below(8)' ],
	[ 'mood',          '(enum_range(NULL::mood))[1 + below(3)]' ],
	[ 'pair',          'ROW(any_float(9), any_text())', '(,)' ],
	[ 'box',           'box(point(any_float(9), 1), point(0, any_float(9)))' ],
	[ 'numbers',       'ARRAY[any_integer(9), any_integer(9)]', '{}', '{NULL}', '{{1},{2}}', '[0:0]={1}' ]);

sub literal
{
	my ($type, $value) = @_;
	return (ref $value ? "($value->[0])" : "\$\$$value\$\$") . "::$type";
}

# Each column is [ type, expression for a random value, expressions for edge values ].
my @columns = ([ 'int2vector', q{'1 2'::int2vector} ], [ 'oidvector', q{'1 2'::oidvector} ]);
foreach my $scalar (@scalars)
{
	my ($type, $expression, @values) = @$scalar;
	my $any = "($expression)::$type";
	my @edges = map { literal($type, $_) } @values;
	# The array has fewer copies of a large value, so that the record stays below message.max.bytes.
	my $many = "(SELECT array_fill(v, ARRAY[least(300, 1 + 50000 / (1 + length(v::text)))]) FROM (SELECT $any OFFSET 0) one(v))";
	my @shapes = ("'{}'", "'{NULL}'", "ARRAY[$any, NULL]", "array_fill($any, '{2}', '{0}')", "array_fill($any, '{2,2}')",
		"array_fill($any, '{1}', '{1}')", $many, "array_fill(NULL::$type, '{9}')");

	push @columns, [ $type, $any, @edges ], [ "$type\[]", "(SELECT array_agg($any) FROM generate_series(1, below(4) + 0 * n))",
		map { "${_}::$type\[]" } @shapes, map { "ARRAY[$any, $_]" } @edges ];
}
$_->[1] = 'array_fill(ARRAY[any_integer(9)]::numbers, ARRAY[1 + below(3)::int])' foreach grep { $_->[0] eq 'numbers[]' } @columns;

sub choose_by_row
{
	my ($type, $any, @edges) = @_;
	my $n = 0;

	return "CASE WHEN n = 0 THEN NULL::$type " . join('', map { 'WHEN n = ' . ++$n . " THEN $_ " } @edges) . "ELSE $any END";
}

my $rows = 30 + $random_rows;
query($node, <<"SQL");
SET jit = off;
SET TimeZone = UTC;
SELECT setseed($seed / 1e9);
CREATE TABLE source (n int PRIMARY KEY, @{[ join ', ', map { "c$_ $columns[$_][0]" } 0 .. $#columns ]});
INSERT INTO source SELECT n, @{[ join ",\n", map { choose_by_row(@$_) } @columns ]} FROM generate_series(0, $rows - 1) n;
SQL

# A key has changed if its text has, even if the values are equal or have the same bytes in a format.
my @key_updates = (
	[ 'numeric',     '1.0',            '1.0',          '1.00' ],
	[ 'float8',      '0',              '-0',           '-0',   'NaN', '-NaN', '1' ],
	[ 'timestamptz', '2020-01-01',     '2020-01-01',   'infinity', 'infinity' ],
	[ 'bytea',       '\x00',           '\x00',         '\x0000', [q{repeat('ab', 3000)}], [q{repeat('ab', 3000)}] ],
	[ 'jsonb',       '{"a": [1.0]}',   '{"a": [1.0]}', '{"a": [1.00]}' ],
	[ 'int[]',       '{1,NULL}',       '{1,NULL}',     '[0:1]={1,NULL}', '[0:1]={1,NULL}', '{1,NULL}', '{1,2}', '{1}' ]);
my @keys = map { "k$_" } 0 .. $#key_updates;
my @updates;
foreach my $i (0 .. $#key_updates)
{
	my ($type, undef, @values) = @{ $key_updates[$i] };
	push @updates, map { "UPDATE keys SET k$i = " . literal($type, $_) . ';' } @values;
}

sub read_records
{
	my ($topic) = @_;
	return [ map { join ' ', $_->{key}, $_->{value} // 'tombstone', $_->{headers} } read_bytes($topic) ];
}

# Sends the rows in one way. Returns the records by variant and table.
sub send_rows
{
	my ($way) = @_;
	my %records;

	query($node, <<"SQL");
CREATE TABLE copied (LIKE source INCLUDING INDEXES);
CREATE TABLE streamed (LIKE source INCLUDING INDEXES);
CREATE TABLE keys (@{[ map { "k$_ $key_updates[$_][0]," } 0 .. $#keys ]} PRIMARY KEY (@{[ join ', ', @keys ]}));
ALTER TABLE keys REPLICA IDENTITY FULL;
INSERT INTO copied SELECT * FROM source ORDER BY n;
SQL
	foreach my $variant (sort keys %variants)
	{
		create_pipeline($node, "${way}_$variant", tables => [qw(copied streamed keys)],
			options => { envelope => 'plain', metadata_headers => JSON::PP::false, topic_partitions => 1, %{ $variants{$variant} } });
	}
	query($node, <<"SQL");
INSERT INTO streamed SELECT * FROM source ORDER BY n;
INSERT INTO keys VALUES (@{[ join ', ', map { literal(@$_) } @key_updates ]});
@updates
DELETE FROM keys;
SQL
	is(query($node, q(SELECT kafka.wait_for(timeout => '5min'))), 't', "$way: all is in Kafka");
	foreach my $variant (keys %variants)
	{
		$records{$variant}{$_} = read_records("${way}_$variant.public.$_") foreach qw(copied streamed keys);
		query($node, "CALL kafka.drop_pipeline('${way}_$variant', force => true)");
	}
	query($node, 'DROP TABLE copied, streamed, keys');
	return \%records;
}

# The records are long, so a failure shows only the surroundings of the first difference.
sub is_same_records
{
	my ($got, $expected, $count, $name) = @_;
	my ($row) = grep { ($got->[$_] // '') ne ($expected->[$_] // '') } 0 .. $count - 1;

	return is(@$got . ' ' . @$expected, "$count $count", $name) unless defined $row;
	my @pair = map { $_->[$row] // '' } $got, $expected;
	my $at = ($pair[0] ^ $pair[1]) =~ /[^\0]/ ? $-[0] : 0;
	return is(escape(substr $pair[0], $at > 80 ? $at - 80 : 0, 160), escape(substr $pair[1], $at > 80 ? $at - 80 : 0, 160),
		"$name: record $row, byte $at");
}

my $text = send_rows('pgoutput');
my $typed = send_rows('tuple');
is(join(' ', sort { $a cmp $b } uniq slurp_file($node->logfile) =~ /pipeline "(\w+)" passes all rows through pgoutput/g),
	join(' ', map { "pgoutput_$_" } sort keys %variants), 'only the reference has used pgoutput');

my $changed_keys = 12;
foreach my $variant (sort keys %variants)
{
	my $reference = $text->{$variant};

	is_same_records($typed->{$variant}{streamed}, $reference->{streamed}, $rows, "$variant: the stream has the same bytes");
	is_same_records($typed->{$variant}{copied}, $reference->{copied}, $rows, "$variant: the snapshot has the same bytes");
	is_same_records($reference->{copied}, $reference->{streamed}, $rows, "$variant: the snapshot has those of the stream");
	is_same_records($typed->{$variant}{keys}, $reference->{keys}, 2 + @updates + $changed_keys, "$variant: the same keys change");
}

done_testing();
