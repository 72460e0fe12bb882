# The options for Debezium's modes, and for defaults and types in schemas: keys, values and their schemas are compared
# with those of a real connector that has the same settings, also through a relay. Intended differences are in
# %differences.
use strict;
use warnings;

use ConnectWorker;
use ManagedSource qw(catch_up create_relay new_relay);
use Oracle;
use SchemaRegistry;
use Test::More;
use TransactionalKafka;
use Verify qw(verify repair);

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off', toast => 'placeholder');

$ENV{PGCLIENTENCODING} = 'UTF8';
my $worker = ConnectWorker->new;
my $node = new_node('main', "listen_addresses = '127.0.0.1'\nclient_min_messages = error\n");
my $registry = SchemaRegistry->new;
create_server($node, options => { 'schema.registry.url' => $registry->url });

# The type, then literals, each for one row
my @types = (
	[ 'numeric', '0', '-0.10', '100', '0.001', '12345678901234567890.123', '1e400', '-1e-400', 'NaN', 'Infinity', '-Infinity' ],
	[ 'numeric(6,2)', '0', '-0.01', '1234.5', 'NaN' ],
	[ 'numeric(38,19)', '0', '0.1', '-1234567.9876543210987654321' ],
	[ 'numeric(5,0)', '-1' ],
	[ 'numeric(6,2)[]', '{1.10,NULL}', '{}' ],
	[ 'numeric[]', '{1.10,2}' ],
	[ 'price', '12.3' ],
	[ 'money', '0', '-1234567.89' ],
	[ 'date', '2016-11-04', '1969-12-31', '0044-03-15 BC', '10000-01-01', 'infinity', '-infinity' ],
	[ 'date[]', '{2016-11-04,NULL}' ],
	[ 'time', '13:51:30.123456', '00:00', '13:51:30.5', '24:00' ],
	[ 'time(3)', '13:51:30.123' ],
	[ 'time[]', '{13:51:30.123456}' ],
	[ 'timetz', '13:51:30.123456+02:30' ],
	[ 'timestamp', '2016-11-04 13:51:30.123456', '1969-12-31 23:59:59.999999', '2000-01-01', '0044-03-15 10:00 BC', 'infinity', '-infinity' ],
	[ 'timestamp(3)', '2016-11-04 13:51:30.12' ],
	[ 'timestamp[]', '{2016-11-04 13:51:30.123456}' ],
	[ 'timestamptz', '2016-11-04 13:51:30.123456+02' ],
	[ 'interval', '1 year 2 mons -3 days 04:05:06.789', '0', '-14 mons', '100:00:00', '-00:01:00.5', '1.118 s', '-1.118 s', '0.000001 s' ],
	[ 'bytea', '\\x', '\\xfbff', '\\x00ff10' ],
	[ 'bytea[]', '{"\\\\xfbff",NULL}' ],
	[ 'bit(11)', '10000000001' ],
	[ 'hstore', '', 'zebra=>1, "b c"=>NULL, "q\\"q"=>"x\\\\y", é=>🐘' ],
	[ 'hstore[]', '{a=>1}' ],
	[ 'pair', '(1,é)' ],
	[ 'pair[]', '{"(1,x)"}' ],
	[ 'pg_lsn', '1/2' ],
	[ 'int8multirange', '{[1,3)}' ],
	[ 'money[]', '{1.50}' ]);

# The type, then defaults, each for one column
my @defaults = (
	[ 'bool', 'true', 'false', '1 < 2', 'pg_is_in_recovery()' ],
	[ 'int2', '7' ],
	[ 'int4', '-1', '1 + 2', q(nextval('counter')), '1.5', '5::int8' ],
	[ 'int8', '9223372036854775807', 'extract(epoch FROM now())' ],
	[ 'float4', '1.5', '0' ],
	[ 'float8', '0.10', '1e7', '0.7236150129874551', q('-Infinity'), '3.14159265358979323846' ],
	[ 'numeric', '1.50', '0', 'abs(1.0)' ],
	[ 'numeric(6,2)', '0', '-1.5', '1.500', '1.005', '2.55', 'abs(1.0)', '0::numeric', 'NULL', q('NaN') ],
	[ 'numeric(5,0)', '3', 'abs(1.0)' ],
	[ 'text', q(''), q('it''s "é🐘" \\'), 'CURRENT_USER', q('A-' || nextval('counter')), q(lower('X')), '5', 'gen_random_uuid()::text' ],
	[ 'varchar(5)', q('x'), 'NULL' ],
	[ 'char(5)', q('ab') ],
	[ 'uuid', 'gen_random_uuid()', q('A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11') ],
	[ 'json', q('{"a":  1}') ],
	[ 'jsonb', q('[]'), 'jsonb_build_array()' ],
	[ 'xml', q('<a/>') ],
	[ 'mood', q('sad'), q(enum_first(NULL::mood)) ],
	[ 'date', q('2020-02-29'), 'CURRENT_DATE', 'now()', 'CURRENT_DATE + 1', q('infinity'), q('-infinity') ],
	[ 'time', q('13:51:30.123456'), 'LOCALTIME' ],
	[ 'timetz', q('13:51:30+02') ],
	[ 'timestamp', q('2020-02-29 13:51:30.5'), 'now()', 'CURRENT_TIMESTAMP', q(now() AT TIME ZONE 'utc'), q(date '2020-02-29'),
		q(now() + '1 day'), q('infinity'), q('-infinity') ],
	[ 'timestamp(3)', 'CURRENT_TIMESTAMP(3)', q('infinity') ],
	[ 'timestamptz', q('2020-02-29 13:51:30.5+02'), 'now()', q('infinity'), q('-infinity') ],
	[ 'timestamptz(0)', 'now()' ],
	[ 'interval', q('1 day 02:00:00.5'), 'make_interval(1)' ],
	[ 'bit(1)', q(B'1') ],
	[ 'bit(8)', q(B'10100001') ],
	[ 'varbit(9)', q(B'101') ],
	[ 'money', '1' ],
	[ 'bytea', q('\\x00') ],
	[ 'inet', q('10.0.0.1') ],
	[ 'price', '1' ],
	[ 'int4[]', q('{}') ]);

# Further types, whose lengths and scales only column_types shows
my @declared = (
	qw(varchar char "char" name oid bit varbit time(0) time(1) timetz(2) timestamp(1) timestamptz(4) interval(2)
	  cidr tsvector int4range point box mood[] code short_code varchar(7)[] char(3)[] bool[] int2[] int8[] float4[]
	  float8[] text[] uuid[] oid[] jsonb[] timetz[] timestamptz(3)[] interval[] bit(3)[] other.colour),
	'interval day', 'interval day to second(1)');

my (%described, @typed, @defaulted);

# Returns a column's definition. Its name is one that Avro keeps.
sub column
{
	my ($definition) = @_;
	my $name = 'c' . keys %described;

	$described{qq("$name")} = $definition;
	return "$name $definition";
}

push @typed, column($_->[0]) foreach @types;
foreach my $type (@defaults) { push @defaulted, column("$type->[0] DEFAULT ($_)") foreach @$type[ 1 .. $#$type ]; }
my @large = map { column($_) } 'bytea', 'bytea[]', 'hstore', 'numeric', 'pair';
my @tables = qw(typed declared defaulted large by_uuid by_identity by_time);

query($node, <<"SQL");
CREATE EXTENSION hstore;
CREATE TYPE mood AS ENUM ('sad', 'ok');
CREATE TYPE pair AS (a int, b text);
CREATE DOMAIN price AS numeric(6,2);
CREATE DOMAIN code AS varchar(12);
CREATE DOMAIN short_code AS code;
CREATE SCHEMA other;
CREATE TYPE other.colour AS ENUM ('red');
CREATE SEQUENCE counter;
CREATE TABLE declared (id varchar(12) PRIMARY KEY, @{[ join ', ', map { column($_) } @declared ]});
CREATE TABLE typed (id serial PRIMARY KEY, @{[ join ', ', @typed ]});
CREATE TABLE defaulted (id bigserial PRIMARY KEY, @{[ join ', ', @defaulted ]});
CREATE TABLE large (id smallserial PRIMARY KEY, n int, @{[ join ', ', @large ]});
ALTER TABLE large @{[ join ', ', map { s/ .*//r =~ s/(.+)/ALTER $1 SET STORAGE EXTERNAL/r } @large ]};
CREATE TABLE by_uuid (id uuid PRIMARY KEY DEFAULT gen_random_uuid());
CREATE TABLE by_identity (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY);
CREATE TABLE by_time (at timestamp DEFAULT now(), n numeric(6,2) DEFAULT 1, b bytea, note text DEFAULT 'x', PRIMARY KEY (at, n, b));
CREATE PUBLICATION vm FOR TABLE @{[ join ', ', @tables ]};
SQL

my %cases = (
	a => { decimals => 'double', times => 'connect', binaries => 'base64', hstores => 'map',
		column_defaults => 'replace_null', column_types =>
		  { columns => [ 'public.by_time.*', '.*[.]c1.' ], types => [ '.*[.]VARCHAR', 'public.large.smallserial' ] } },
	b => { decimals => 'string', times => 'isostring', binaries => 'hex', intervals => 'string', unknown_types => 'bytes',
		column_defaults => 'schema' },
	c => { times => 'nanoseconds', unknown_types => 'bytes', column_defaults => 'schema', column_types => \1 },
	d => { times => 'adaptive_time_microseconds', binaries => 'base64-url-safe', column_defaults => 'replace_null' });
my %formats = (json => { schemas => \1 }, bare => {}, map { $_ => { format => $_ } } qw(avro protobuf json_schema));
my @pipelines = (qw(a_json a_avro a_protobuf b_json b_json_schema c_json d_bare),
	is_check_all() ? qw(b_avro c_avro) : ());

foreach my $pipeline (@pipelines)
{
	my ($case, $format) = split /_/, $pipeline, 2;

	create_pipeline($node, "vm_$pipeline", publication => 'vm',
		options => { scalars => 'debezium', snapshot => 'none', topic_partitions => 1, %{ $cases{$case} }, %{ $formats{$format} } });
}

my $relay   = new_relay('relay');
my @relayed = qw(a_relayed c_relayed);
create_relay($relay, 'vm', $node, q(include => 'public[.].*'));
create_pipeline($relay, "vm_$_", options => { include => '.*', scalars => 'debezium', schemas => \1, snapshot => 'none',
	topic_partitions => 1, %{ $cases{ substr $_, 0, 1 } } }) foreach @relayed;
catch_up($relay);
query($node, "SELECT pg_create_logical_replication_slot('them_$_', 'pgoutput')") foreach keys %cases;

my $rows = join ', ', map { my $row = $_; "($row, " . join(', ', map { defined $_->[$row] ? quote($_->[$row]) : 'NULL' } @types) . ')' } 1 .. 10;
query($node, <<"SQL");
INSERT INTO typed VALUES $rows;
INSERT INTO declared VALUES ('a');
INSERT INTO defaulted VALUES (1, @{[ join ', ', ('NULL') x @defaulted ]});
INSERT INTO large SELECT 1, 1, b, ARRAY[b], hstore('k', t), t::numeric, (1, t)::pair
	FROM repeat('12', 3000) t, decode(t, 'hex') b;
UPDATE large SET n = 2;
INSERT INTO by_uuid DEFAULT VALUES;
INSERT INTO by_identity DEFAULT VALUES;
INSERT INTO by_time VALUES ('2020-02-29 13:51:30.5', 1.5, '\\xfbff', NULL), ('2020-02-29 13:51:30.123456', 2, '', 'y');
SQL
is(query($node, q(SELECT kafka.wait_for(timeout => '5min'))), 't', 'all pipelines have sent the rows')
  or die 'not in Kafka';
catch_up($relay);
query($relay, "CALL kafka.$_") foreach (map { "drop_pipeline('vm_$_')" } @relayed), "drop_relay('vm')";
$relay->stop;

#
# The comparison
#
sub run_connector
{
	my ($case) = @_;
	my $modes = $cases{$case};
	my %names = (decimals => 'decimal.handling.mode', times => 'time.precision.mode', binaries => 'binary.handling.mode',
		intervals => 'interval.handling.mode', hstores => 'hstore.handling.mode');
	my $typed = ref $modes->{column_types} eq 'SCALAR' ? { columns => ['.*'] } : $modes->{column_types} // {};

	$worker->start($node, {
		(map { ($_ eq 'types' ? 'datatype' : 'column') . '.propagate.source.type' => join ',', @{ $typed->{$_} } }
			  keys %$typed),
		'slot.name' => "them_$case", 'publication.name' => 'vm', 'publication.autocreate.mode' => 'disabled',
		'topic.prefix' => 'vm_them', 'snapshot.mode' => 'no_data', 'schema.exclude.list' => 'kafka',
		'include.unknown.datatypes' => $modes->{unknown_types} ? 'true' : 'false',
		(map { $names{$_} => $modes->{$_} } grep { $names{$_} } keys %$modes),
		map { ("$_.converter" => 'org.apache.kafka.connect.json.JsonConverter',
			"$_.converter.schemas.enable" => $case eq 'd' ? 'false' : 'true',
			"$_.converter.replace.null.with.default" => $modes->{column_defaults} eq 'schema' ? 'false' : 'true') } qw(key value) });
	$worker->await_streaming;
	my @records = $worker->catch_up;
	$worker->stop;
	return \@records;
}

sub member
{
	my ($json, $name) = @_;
	return (map { $_->[1] } grep { $_->[0] eq qq("$name") } json_fields($json))[0];
}

# Returns the key, and each column's schema and value in "after", by a description.
sub parts
{
	my ($key, $value) = @_;
	my %parts = (key => $key =~ s/"vm_\w+\./"vm./gr);

	if (my $schema = member($value, 'schema'))
	{
		foreach my $field (json_elements(member((json_elements(member($schema, 'fields')))[1], 'fields')))
		{
			my $name = member($field, 'field');
			$parts{ 'schema of ' . ($described{$name} // $name) } = $field;
		}
		$value = member($value, 'payload');
	}
	$parts{ 'value of ' . ($described{ $_->[0] } // $_->[0]) } = $_->[1] foreach json_fields(member($value, 'after'));
	return \%parts;
}

# Each gets a part's description, Debezium's text, ours, the pipeline and the table, and tells whether they differ on purpose.
my %differences = (
	'Debezium has null for some TOASTed values, which would be a wrong value' =>
	  sub { $_[1] eq 'null' && $_[2] =~ /__debezium_unavailable_value/ },
	'without the conventions of Debezium, one that has no placeholder is left out and named in a header' =>
	  sub { $_[0] eq 'value of numeric' && $_[1] eq 'null' && $_[2] eq 'nothing' && $_[4] eq 'large' },
	'a relay that stores its rows has that value' =>
	  sub { $_[0] eq 'value of numeric' && $_[1] eq 'null' && $_[3] =~ /relayed/ && $_[4] eq 'large' },
	'Avro defines a record once for all columns, so it cannot have the name of each' =>
	  sub { $_[3] =~ /avro/ && $_[1] =~ /^\{"type":"struct"/ && $_[1] =~ s/,"parameters":\{.*?\}//r eq $_[2] },
	'the reader of Avro puts the pairs of a map into an order of its own' => sub {
		return 0 if $_[3] !~ /avro/ || $_[0] ne 'value of hstore';
		my @sorted = map { /^\{/ ? json_object(sort { $a->[0] cmp $b->[0] } json_fields($_)) : $_ } @_[ 1, 2 ];
		return $sorted[0] eq $sorted[1];
	},
	'Avro has no infinite default' => sub { $_[3] =~ /avro/ && $_[1] =~ s/,"default":"-Infinity"//r eq $_[2] },
);

sub compare
{
	my ($pipeline, $theirs, $ours) = @_;

	foreach my $table (@tables)
	{
		my @theirs = map { parts($_->{key}, $_->{value}) } grep { $_->{topic} eq "vm_them.public.$table" } @$theirs;
		my @ours = map { parts(@$_) } @{ $ours->{"vm_$pipeline.public.$table"} };
		my (@problems, %seen);

		push @problems, @theirs . ' records, ours are ' . @ours if @theirs != @ours || !@ours;
		foreach my $i (@problems ? () : 0 .. $#ours)
		{
			foreach my $part (sort keys %{ { %{ $theirs[$i] }, %{ $ours[$i] } } })
			{
				my @texts = map { $_->[$i]{$part} // 'nothing' } \@theirs, \@ours;

				push @problems, sprintf('%s: %.400s, ours is %.400s', $part, @texts)
				  if $texts[0] ne $texts[1] && !grep { $_->($part, @texts, $pipeline, $table) } values %differences;
			}
		}
		is(join("\n", grep { !$seen{$_}++ } @problems), '', "$pipeline: $table is written as Debezium does");
	}
	return;
}

my $file = PostgreSQL::Test::Utils::tempdir() . '/avro';
my $avro = start_java('AvroRecords', broker(), $registry->url, $file,
	map { my $pipeline = $_; map { "vm_$pipeline.public.$_" } @tables } grep { /avro/ } @pipelines);
my %theirs = map { $_ => run_connector($_) } sort keys %cases;
my %ours;

ok($avro->{run}->finish, 'Kafka Connect reads the Avro records') or diag $avro->{errors};
is($avro->{output}, '', 'their schemas are those that its converter would write');
foreach my $line (split /\n/, PostgreSQL::Test::Utils::slurp_file($file))
{
	my ($topic, @record) = split /\t/, $line;
	push @{ $ours{$topic} }, \@record;
}
foreach my $pipeline (@relayed, grep { /^._(?:json|bare|avro)$/ } @pipelines)
{
	$ours{$_} ||= [ map { [ @$_{qw(key value)} ] } raw_records($_) ] foreach map { "vm_$pipeline.public.$_" } @tables;
	compare($pipeline, $theirs{ substr $pipeline, 0, 1 }, \%ours);
}

sub warnings_of
{
	my ($pipeline, $table) = @_;
	return query($node,
		"SELECT string_agg(kind, ' ' ORDER BY kind) FROM kafka.warnings WHERE pipeline = '$pipeline' AND \"table\" = '$table'::regclass");
}

is(warnings_of('vm_a_json', 'by_time'), 'key_shared', 'a key that loses its microseconds gives a warning');
is(warnings_of('vm_b_json', 'by_time'), '', '… and one that keeps them gives none');

#
# kafka.verify() and kafka.repair()
#
# Each mode drops a part of some value, so all rows match, but the result is not "equal".
is(verify($node, "vm_$_", 'typed'), 'incomplete: 10 matching', "$_: verify() reads the records")
  foreach qw(a_avro a_protobuf b_json_schema);
is(verify($node, 'vm_c_json', 'typed'), 'incomplete: 10 matching', 'verify() reads the schemas of column_types');
is(verify($node, 'vm_a_json', 'defaulted'), 'equal: 1 matching', 'a default in the place of NULL is what the table has');
query($node, 'TRUNCATE by_time');
is(repair($node, "vm_$_", 'by_time', delete_stale => 1), 'equal: 2 deleted', "$_: repair() deletes keys") foreach qw(a_avro b_json);
query($node, "CALL kafka.drop_pipeline('vm_$_', force => true)") foreach @pipelines;

#
# DDL, masks and options
#
query($node, <<'SQL');
CREATE FUNCTION forbidden() RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN RAISE 'a default is evaluated'; END $$;
CREATE TABLE follows (id int PRIMARY KEY, v mood DEFAULT 'sad', n int DEFAULT forbidden(), pin text DEFAULT 'secret');
INSERT INTO follows VALUES (0, NULL, NULL, NULL);
SQL
create_pipeline($node, 'vm_ddl', options => { scalars => 'debezium', schemas => \1, column_defaults => 'replace_null', topic_partitions => 1 });
query($node, q(SELECT kafka.add_table('vm_ddl', 'follows', '{"mask": {"pin": {"truncate": 1}}}')));
settle($node, 'vm_ddl');
query($node, q(CALL kafka.pause('vm_ddl')));
query($node, <<'SQL');
ALTER TABLE follows ALTER v SET DEFAULT 'ok';
INSERT INTO follows VALUES (1, NULL, NULL, NULL);
ALTER TYPE mood RENAME VALUE 'ok' TO 'fine';
INSERT INTO follows VALUES (2, NULL, NULL, NULL);
ALTER TABLE follows ALTER v DROP DEFAULT;
INSERT INTO follows VALUES (3, NULL, NULL, NULL);
SQL
unlike(warnings_of('vm_ddl', 'follows'), qr/key_changed/, 'the default of another column leaves the keys alone');
query($node, q(ALTER TABLE follows ALTER id SET DEFAULT 9; INSERT INTO follows VALUES (4, NULL, NULL, NULL)));
like(warnings_of('vm_ddl', 'follows'), qr/key_changed/, 'that of a key column changes them, with a warning');
query($node, q(CALL kafka.resume('vm_ddl')));

my @records = consume_until('vm_ddl.public.follows', 5);
is_deeply([ values_of('payload.after.v', @records) ], [ 'sad', 'ok', 'fine', undef, undef ], 'each row has the default of its time');
is_deeply([ map { $_->{key} =~ /"default":(\d)/ ? $1 : undef } @records ], [ (undef) x 4, 9 ], '… and so has its key');
is_deeply([ values_of('payload.after.n', @records) ], [ (0) x 5 ], 'a function is not called');
is_deeply([ map { $_->{payload} =~ /secret|"pin":"[^"]*"/g } @records ], [], 'a masked column has no default');

query($node, 'CREATE TABLE numbered (id serial PRIMARY KEY, n numeric); INSERT INTO numbered DEFAULT VALUES');
query($node, q(SELECT kafka.add_table('vm_ddl', 'numbered')));
settle($node, 'vm_ddl');
query($node, q(SELECT kafka.alter_pipeline('vm_ddl', '{"times": "connect"}')));
settle($node, 'vm_ddl');
is(warnings_of('vm_ddl', 'numbered'), '', 'a mode that concerns no column gives no warning');
query($node, q(SELECT kafka.alter_pipeline('vm_ddl', '{"decimals": "string"}')));
is(warnings_of('vm_ddl', 'numbered'), 'rows_missing', 'one that changes values does');
query($node, 'DROP SEQUENCE numbered_id_seq CASCADE');
like(warnings_of('vm_ddl', 'numbered'), qr/key_changed/, 'so does the default of a key that goes with its sequence');

query($node, q(CREATE TABLE widened (id varchar(5) PRIMARY KEY, v mood, pin varchar(4))));
create_pipeline($node, 'vm_types', tables => ['widened'], options => { schemas => \1, envelope => 'plain',
	column_types => \1, topic_partitions => 1,
	column_rules => [ { pattern => '.*[.]pin', mask => { truncate => 1 } } ] });
query($node, "$_; INSERT INTO widened VALUES ('a') ON CONFLICT (id) DO UPDATE SET v = NULL")
  foreach 'SELECT', 'ALTER TABLE widened ALTER id TYPE varchar(9)', 'ALTER TYPE mood RENAME TO temper';
@records = consume_until('vm_types.public.widened', 3);
is_deeply([ map { join ' ', $_->{payload} =~ /column[.](?:type|length)":"(\w{1,9})"/g } @records ],
	[ 'VARCHAR 5 MOOD', 'VARCHAR 9 MOOD', 'VARCHAR 9 TEMPER' ],
	'column_types follows DDL, and leaves out a masked column');
is_deeply([ map { $_->{key} } @records ], [ ($records[0]{key}) x 3 ], 'a wider key column keeps its keys');
is(warnings_of('vm_types', 'widened'), '', 'a wider column gives no warning with column_types');

fails_with($node, q(SELECT kafka.alter_pipeline('vm_ddl', '{"scalars": "readable"}')),
	qr/option "decimals" of pipeline "vm_ddl" needs the scalars "debezium"/, 'readable scalars have no modes');
fails_with($node, q(SELECT kafka.alter_pipeline('vm_ddl', '{"binaries": "base32"}')),
	qr/must be "bytes", "base64", "base64-url-safe" or "hex"/, 'an unknown mode is refused');
done_testing();
