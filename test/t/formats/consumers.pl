# Common consumers can rebuild the tables from the topics: Flink's formats debezium-json, debezium-avro-confluent and
# avro-confluent, Kafka Connect with Debezium's ExtractNewRecordState, Confluent's client for Python, and a consumer of
# plain rows. The workload is mixed, and the workers end meanwhile.
use strict;
use warnings;

use Encode ();
use JSON::PP ();
use Oracle;
use SchemaRegistry;
use Test::More;
use TransactionalKafka;

my $seed = seed();

$ENV{PGCLIENTENCODING} = 'UTF8';
my $node = new_node('main');
my $registry = SchemaRegistry->new;
create_server($node, options => { 'schema.registry.url' => $registry->url });

#
# Two tables with the same columns: one with the whole old row in the WAL, which Flink needs to retract it, and one with
# only the key
#
query($node, <<'SQL');
CREATE EXTENSION hstore;
CREATE TYPE con_mood AS ENUM ('sad', 'ok', 'it''s "ok"');
CREATE DOMAIN con_price AS numeric(12,2);
CREATE TYPE con_pair AS (a int, "B" text);
CREATE TABLE con_full (
	id int, part text, b boolean, small int2, big int8, f4 float4, f8 float8, n numeric(20,6), price con_price, t text, vc varchar(10),
	bin bytea, u uuid, d date, ts timestamp, ts3 timestamp(3), tz timestamptz, mood con_mood, ints int[], texts text[], nested int[],
	pair con_pair, h hstore, j jsonb, PRIMARY KEY (part, id));
ALTER TABLE con_full REPLICA IDENTITY FULL;
CREATE TABLE con_key (LIKE con_full INCLUDING ALL);

-- A value for a column, or NULL
CREATE FUNCTION maybe(anyelement) RETURNS anyelement LANGUAGE sql VOLATILE AS 'SELECT CASE WHEN random() < 0.85 THEN $1 END';

CREATE FUNCTION random_row(id int, part text) RETURNS con_full LANGUAGE sql VOLATILE AS $$
SELECT ROW (id, part, maybe(random() < 0.5), maybe((random() * 65535 - 32768)::int2), maybe((random() * 1.8e19 - 9e18)::int8),
	maybe(random()::float4), maybe((random() * 1e30)::float8), maybe((random() * 1e9 - 5e8)::numeric(20,6)), maybe((random() * 1e6 - 5e5)::con_price),
	maybe(repeat(chr(32 + (random() * 1000)::int), (random() * 20)::int) || E'\n"\\' || chr(128024)), maybe(left(md5(random()::text), (random() * 10)::int)),
	maybe(decode(md5(random()::text), 'hex')), maybe(gen_random_uuid()), maybe('1969-12-01'::date + (random() * 20000)::int),
	maybe('1960-01-01'::timestamp + random() * interval '80 years'), maybe(('1960-01-01'::timestamp + random() * interval '80 years')::timestamp(3)),
	maybe('1960-01-01 00:00+00'::timestamptz + random() * interval '80 years'),
	maybe((enum_range(NULL::con_mood))[1 + random() * 2]), maybe(ARRAY[1, NULL, (random() * 100)::int]),
	maybe(ARRAY['a "b"', NULL, '', md5(random()::text)]), maybe('{}'::int[]),
	maybe(ROW ((random() * 10)::int, maybe('x,"y"'::text))::con_pair), maybe(hstore(ARRAY['k', 'q"'], ARRAY[md5(random()::text), NULL])),
	maybe(jsonb_build_object('a', random(), 'b', ARRAY[1, 2])))::con_full
$$;

-- n transactions: inserts, updates, changed keys, deletes and inserts after them, rolled-back parts and wholes
CREATE PROCEDURE con_workload(name text, n int) LANGUAGE plpgsql AS $$
DECLARE
	row con_full;
	kind int;
BEGIN
	FOR i IN 1..n LOOP
		FOR step IN 1..1 + random() * 6 LOOP
			kind := random() * 9;
			row := random_row((random() * 40)::int, (ARRAY['a', 'b c', 'é"'])[1 + random() * 2]);
			IF kind < 5 THEN
				EXECUTE format('INSERT INTO %I SELECT $1.* ON CONFLICT (part, id) DO UPDATE SET (b, small, big, f4, f8, n, price, t, vc, bin, u, '
					'd, ts, ts3, tz, mood, ints, texts, nested, pair, h, j) = (SELECT $1.b, $1.small, $1.big, $1.f4, $1.f8, $1.n, $1.price, $1.t, $1.vc, '
					'$1.bin, $1.u, $1.d, $1.ts, $1.ts3, $1.tz, $1.mood, $1.ints, $1.texts, $1.nested, $1.pair, $1.h, $1.j)', name) USING row;
			ELSIF kind = 5 THEN
				EXECUTE format('UPDATE %I SET t = $1, n = n + 1 WHERE part = $2', name) USING row.t, row.part;
			ELSIF kind = 6 THEN
				EXECUTE format('UPDATE %I t SET id = id + 1000 WHERE id = $1 AND NOT EXISTS '
					'(SELECT FROM %1$I o WHERE o.part = t.part AND o.id = t.id + 1000)', name) USING row.id;
			ELSIF kind = 7 THEN
				EXECUTE format('DELETE FROM %I WHERE id IN ($1, $1 + 1000)', name) USING row.id;
			ELSE
				BEGIN
					EXECUTE format('DELETE FROM %I WHERE part = $1', name) USING row.part;
					RAISE EXCEPTION 'rolled back';
				EXCEPTION WHEN raise_exception THEN
				END;
			END IF;
		END LOOP;
		IF i % 7 = 0 THEN
			ROLLBACK;
		ELSE
			COMMIT;
		END IF;
	END LOOP;
END
$$;

CREATE PROCEDURE con_round(seed float8, n int) LANGUAGE plpgsql AS $$
BEGIN
	PERFORM setseed(seed);
	CALL con_workload('con_full', n);
	CALL con_workload('con_key', n);
END
$$;
SQL

my @tables = ('con_full', 'con_key');
my %pipelines = (
	con_readable => {},
	con_schemas => { schemas => \1 },
	con_debezium => { schemas => \1, scalars => 'debezium' },
	con_plain => { envelope => 'plain' },
	con_avro => { format => 'avro' },
	con_avro_debezium => { format => 'avro', scalars => 'debezium' },
	con_avro_plain => { format => 'avro', envelope => 'plain' });

# In Avro, one table each
my %only = (con_avro => ['con_full'], con_avro_debezium => ['con_key'], con_avro_plain => ['con_key']);
create_pipeline($node, $_, tables => $only{$_} || [@tables], options => { topic_partitions => 2, %{ $pipelines{$_} } })
  foreach sort keys %pipelines;

foreach my $round (1, is_check_all() ? -1 : ())
{
	my $session = background_sql($node, 'CALL con_round(' . $round * $seed / 1e9 . ', ' . by_tier(50, 100) . ')');

	terminate_worker($node, $_) foreach sort keys %pipelines;
	$session->{run}->finish;
	is($session->{errors}, '', 'a workload while the workers end');
}

#
# An UPDATE leaves TOASTed values of all kinds alone, in columns that may be null and in columns that may not. The types of
# PostGIS and pgvector are known by their names, so a text type stands in for them.
#
my %toasted = (
	floats => [ 'float8[]', 'array_fill(1.5, ARRAY[500])' ],
	flags  => [ 'bool[]', 'array_fill(true, ARRAY[3000])' ],
	texts  => [ 'text[]', q(array_fill('a'::text, ARRAY[500])) ],
	days   => [ 'date[]', 'array_fill(current_date, ARRAY[800])' ],
	bin    => [ 'bytea', q(repeat('a', 3000)::bytea) ],
	bits   => [ 'varbit', q(repeat('1', 30000)::varbit) ],
	number => [ 'numeric', q(repeat('1', 6000)::numeric) ],
	h      => [ 'hstore', q(hstore('k', repeat('a', 3000))) ],
	pair   => [ 'con_pair', q(ROW(1, repeat('a', 3000))::con_pair) ],
	shape  => [ 'polygon', q(polygon(200, '<(0,0),1>')) ],
	map { $_ => [ $_, qq(repeat('0', 3000)::text::$_) ] } qw(geometry geography vector));
my @toasted = sort keys %toasted;
query($node, <<"SQL") foreach qw(geometry geography vector);
SET client_min_messages = warning;
CREATE TYPE $_;
CREATE FUNCTION ${_}_in(cstring) RETURNS $_ LANGUAGE internal IMMUTABLE STRICT AS 'textin';
CREATE FUNCTION ${_}_out($_) RETURNS cstring LANGUAGE internal IMMUTABLE STRICT AS 'textout';
CREATE TYPE $_ (INPUT = ${_}_in, OUTPUT = ${_}_out, LIKE = text);
SQL
foreach my $case ([ con_nullable => 'NULL' ], [ con_required => 'NOT NULL' ])
{
	my ($table, $null) = @$case;

	query($node, "CREATE TABLE $table (id int PRIMARY KEY, n int, " . join(', ', map { "$_ $toasted{$_}[0] $null" } @toasted) . ');'
		  . "ALTER TABLE $table " . join(', ', map { "ALTER $_ SET STORAGE EXTERNAL" } @toasted) . ';'
		  . "INSERT INTO $table VALUES (1, 1, " . join(', ', map { $toasted{$_}[1] } @toasted) . ')');
}
my %placeholders = (con_left => { schemas => \1 }, con_left_debezium => { schemas => \1, scalars => 'debezium' },
	con_left_avro => { format => 'avro', scalars => 'debezium' });
create_pipeline($node, $_, tables => [ 'con_nullable', 'con_required' ],
	options => { snapshot => 'none', toast => 'placeholder', %{ $placeholders{$_} } })
  foreach sort keys %placeholders;
query($node, 'UPDATE con_nullable SET n = 2; UPDATE con_required SET n = 2');

is(query($node, q(SELECT kafka.wait_for(timeout => '5min'))), 't', 'all in Kafka') or die 'not in Kafka';

#
# The consumers
#
my $row_type = 'ROW<id INT, part STRING, b BOOLEAN, small SMALLINT, big BIGINT, f4 FLOAT, f8 DOUBLE, n DECIMAL(20,6), price DECIMAL(12,2), '
  . 't STRING, vc STRING, bin BYTES, u STRING, d DATE, ts TIMESTAMP(6), ts3 TIMESTAMP(3), tz TIMESTAMP_LTZ(6), mood STRING, '
  . 'ints ARRAY<INT>, texts ARRAY<STRING>, nested ARRAY<INT>, pair ROW<a INT, `B` STRING>, h MAP<STRING, STRING>, j STRING>';
# Flink's Avro formats know timestamps of milliseconds only.
my $avro_type = $row_type =~ s/ TIMESTAMP\w*\(\d\)/ BIGINT/gr;
my @consumers = (
	[ 'flink', 'con_readable.public.con_full', 'debezium-json', $row_type ],
	[ 'flink', 'con_schemas.public.con_full', 'debezium-json with schemas', $row_type ],
	[ 'flink', 'con_avro.public.con_full', 'debezium-avro-confluent', $avro_type ],
	[ 'upsert', 'con_avro_plain.public.con_key', 'avro-confluent', $avro_type ],
	[ 'connect', 'con_avro_debezium.public.con_key', 'avro', '-' ],
	map({ [ 'connect', "con_debezium.public.$_", 'json', '-' ] } @tables),
	map({ [ 'connect', "con_schemas.public.$_", 'json', '-' ] } @tables),
	map({ [ 'plain', "con_plain.public.$_", '-', '-' ] } @tables));
my @left = map { ('connect', $_, /avro/ ? 'avro' : 'json', '-') }
  map { ("$_.public.con_nullable", "$_.public.con_required") } sort keys %placeholders;
my $file = PostgreSQL::Test::Utils::tempdir() . '/rows';
my $output = '';
ok( IPC::Run::run([ java_program('Consumers', broker(), $registry->url, $file, @left, map { @$_ } @consumers) ], '<', \undef, '>&', \$output,
		IPC::Run::timeout($PostgreSQL::Test::Utils::timeout_default)),
	'the consumers read all topics') or diag $output;

push @consumers, [ 'python', 'con_avro_plain.public.con_key' ];
ok(run_python('consumer', \$output, broker(), $registry->url, "$file.python", $consumers[-1]->[1]), 'Confluent\'s client for Python reads one')
  or diag $output;

#
# Compare the rebuilt tables with the originals
#
query($node, "CREATE TABLE rebuilt (consumer text, value text)");
foreach my $rows ($file, "$file.python")
{
	open my $in, '<:raw', $rows or die "$rows: $!";
	open my $out, '>:raw', "$rows.copy" or die "$rows.copy: $!";
	while (my $line = readline $in) { print $out $line =~ s/\\/\\\\/gr; }
	close $out or die "$rows.copy: $!";
	query($node, "COPY rebuilt FROM '$rows.copy'");
}

# hstore as an object, without the columns that Debezium leaves out
query($node, <<'SQL');
CREATE FUNCTION seen(con_full, composites boolean) RETURNS jsonb LANGUAGE sql AS $$
SELECT to_jsonb($1) || jsonb_build_object('h', hstore_to_jsonb($1.h), 'pair', CASE WHEN composites THEN to_jsonb($1.pair) END)
$$;
CREATE FUNCTION with_times(jsonb) RETURNS jsonb LANGUAGE sql AS $$
SELECT $1 || coalesce(jsonb_object_agg(key, 'epoch'::timestamptz + value::text::bigint * interval '1 microsecond'), '{}')
FROM jsonb_each($1) WHERE key IN ('ts', 'ts3', 'tz') AND value <> 'null'
$$;
SQL
foreach my $consumer (@consumers)
{
	my ($kind, $topic, undef, $type) = @$consumer;
	my ($table) = $topic =~ /(\w+)$/;
	my $composites = $topic =~ /debezium/ ? 'false' : 'true';
	my $value = 'value::jsonb';

	# without schemas, a consumer can't know that this text is base64
	$value .= q( || CASE jsonb_typeof(value::jsonb->'bin') WHEN 'string' )
	  . q(THEN jsonb_build_object('bin', decode(value::jsonb->>'bin', 'base64')) ELSE '{}' END)
	  if $kind eq 'plain';

	$value = "with_times($value)" if $type && $type eq $avro_type;

	# h and j may be text in it; all others are converted back to their column's type, whatever the consumer made of
	# them
	my $wrong = query($node, <<"SQL");
SET timezone = 'UTC';
WITH theirs AS (
	SELECT seen(jsonb_populate_record(NULL::con_full, ($value) - '{h,j}'::text[]), $composites)
		|| jsonb_build_object('h', CASE jsonb_typeof(value::jsonb->'h') WHEN 'string' THEN (value::jsonb->>'h')::jsonb ELSE value::jsonb->'h' END,
			'j', CASE jsonb_typeof(value::jsonb->'j') WHEN 'string' THEN (value::jsonb->>'j')::jsonb ELSE value::jsonb->'j' END) AS r
	FROM rebuilt WHERE consumer = '$kind $topic'),
ours AS (
	SELECT seen(src::text::con_full, $composites) || jsonb_build_object('h', coalesce(hstore_to_jsonb(h), 'null'), 'j', coalesce(j, 'null')) AS r
	FROM $table src)
(SELECT 'missing: ' || o.r::text FROM (SELECT r FROM ours EXCEPT ALL SELECT r FROM theirs) o LIMIT 3)
UNION ALL
(SELECT 'too much: ' || t.r::text FROM (SELECT r FROM theirs EXCEPT ALL SELECT r FROM ours) t LIMIT 3)
SQL
	is($wrong, '', "$kind rebuilds $table from $topic");
}

# What Kafka Connect has made of the placeholders. The header names all columns that don't have one of Debezium's.
my $text = '__debezium_unavailable_value';
my $bytes = '\\x' . unpack 'H*', $text;
my @codes = unpack 'C*', $text;
my %known = (id => 1, n => 2, texts => [$text], bin => $bytes);
my %readable = (%known, map { $_ => $text } qw(bits number shape geometry geography vector));
my %debezium = (%known, h => qq({"$text":"$text"}), days => [ map { query($node, "SELECT 'epoch'::date + $_") } @codes ]);
my $number = query($node, "SELECT sum(get_byte('$text', i) * 256::numeric ^ (27 - i))::numeric(100) FROM generate_series(0, 27) i");
foreach my $case (
	[ 'con_left.public.con_nullable', \%readable, {} ],
	[ 'con_left.public.con_required', \%readable,
		{ floats => \@codes, flags => [JSON::PP::false], days => [$text], h => { $text => $text }, pair => { a => 0, B => $text } } ],
	[ 'con_left_debezium.public.con_nullable', \%debezium, {} ],
	[ 'con_left_debezium.public.con_required', \%debezium,
		{ floats => \@codes, flags => [JSON::PP::false], bits => $bytes, number => $number, vector => \@codes,
			geography => { wkb => $bytes, srid => 0 } } ],
	[ 'con_left_avro.public.con_nullable', \%debezium, {} ],
	[ 'con_left_avro.public.con_required', \%debezium, { number => $number } ])
{
	my ($topic, $known, $filled) = @$case;
	my $row = JSON::PP::decode_json(query($node, "SELECT value FROM rebuilt WHERE consumer = 'connect $topic'"));
	my @others = grep { !exists $known->{$_} && ($_ ne 'pair' || $known == \%readable) } @toasted;

	is_deeply($row, { (map { $_ => undef } @others), %$known, %$filled }, "Connect reads the placeholders of $topic");
	is((raw_records($topic))[0]{headers}, 'pg.unavailable=' . JSON::PP::encode_json(\@others), '... and the header names the others');
}
cmp_ok(query($node, "SELECT count(*) FROM $_"), '>', 20, "$_ has rows in the end") foreach @tables;
done_testing();
