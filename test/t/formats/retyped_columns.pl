# DDL that changes the values or keys of records without an event, and columns that take the names of others.
use strict;
use warnings;

use JSON::PP ();
use Oracle;
use PostgreSQL::Test::Utils qw(slurp_file);
use RecordBytes qw(read_bytes);
use SchemaRegistry;
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $registry = SchemaRegistry->new(compatibility => 'BACKWARD');
my $node = new_node('main', 'client_min_messages = warning');
my $json = JSON::PP->new->utf8->canonical;

create_server($node, options => { 'schema.registry.url' => $registry->url });

sub messages_of
{
	my ($sql) = @_;
	my $messages = '';

	$node->psql('postgres', $sql, stderr => \$messages, on_error_die => 1);
	return $messages;
}

#
# Each case has its own table. The columns: its columns, a row, the migration, and the warnings with readable scalars and
# with Debezium's, if these differ.
#
my $drop_key = 'ALTER TABLE t DROP CONSTRAINT t_pkey';
my $add_key = 'ALTER TABLE t ADD PRIMARY KEY (id)';
my @cases = (
	[ 'id int', '1', 'ALTER TABLE t ALTER id TYPE int USING id + 100', 'key_changed rewritten' ],
	[ 'id int', '1', 'ALTER TABLE t ALTER id TYPE bigint USING "id"::bigint', '' ],
	[ 'id int, a int', '1, -1', 'ALTER TABLE t ALTER a TYPE oid', 'large_objects rewritten' ],
	[ 'id int, a text', q(1, 'ab  '), 'ALTER TABLE t ALTER a TYPE varchar(2)', 'rewritten' ],
	[ 'id int, a varchar(2)', q(1, 'ab'), 'ALTER TABLE t ALTER id TYPE bigint, ALTER a TYPE varchar(3)', '' ],
	[ 'id int, a text', q(1, '[1, 3]'),
		'CREATE TYPE span AS RANGE (subtype = int); ALTER TABLE t ALTER a TYPE span USING a::span', 'rewritten', '' ],
	[ 'id text', q('ab  '), 'ALTER TABLE t ALTER id TYPE varchar(2)', 'key_changed rewritten' ],
	[ 'id int, a timestamptz(3)', '1, now()', 'ALTER TABLE t ALTER a TYPE timestamptz', '', 'rewritten' ],
	[ 'id int, a timestamptz(6)', '1, now()', 'ALTER TABLE t ALTER a TYPE timestamptz', '' ],
	[ 'id int', '1', 'ALTER TABLE t ADD a int GENERATED ALWAYS AS (id * 2) STORED', 'column_added' ],
	[ 'id int, a int', '1, 1', 'ALTER TABLE t ALTER a TYPE int USING a + 1', 'rewritten' ],
	[ 'id varchar(5)', q('abc'), 'ALTER TABLE t ALTER id TYPE varchar(2) USING id::varchar(2)', 'key_changed rewritten' ],
	[ 'id text', q(repeat('A', 32)), 'ALTER TABLE t ALTER id TYPE uuid USING id::uuid', 'key_changed rewritten' ],
	[ 'id int, a timestamp(3)', '1, now()', 'ALTER TABLE t ALTER a TYPE timestamp(6)', '', 'rewritten' ],
	[ 'id int, a timestamp(4)', '1, now()', 'ALTER TABLE t ALTER a TYPE timestamp(6)', '' ],
	[ 'id int, a timestamp', '1, now()', 'SET TimeZone = UTC; ALTER TABLE t ALTER a TYPE timestamptz', 'rewritten' ],
	[ 'id oid, a oid[]', q(4294967295, '{4294967295}'), 'ALTER TABLE t ALTER id TYPE bigint, ALTER a TYPE bigint[]',
		'' ],
	[ 'id bigint', '4294967295', 'ALTER TABLE t ALTER id TYPE oid', 'large_objects' ],
	[ 'id int, a oid', '1, 4294967295', 'ALTER TABLE t ALTER a TYPE int', 'rewritten' ],
	[ 'id int, a jsonb', q(1, '{"b":1.0,"a":"\n"}'), 'ALTER TABLE t ALTER a TYPE json', '' ],
	[ 'id int, a json', q(1, '{"b":1.0,"a":"\n"}'), 'ALTER TABLE t ALTER a TYPE jsonb', 'rewritten' ],
	[ 'id bit(3), a bit(3)', q('010', '010'), 'ALTER TABLE t ALTER id TYPE varbit, ALTER a TYPE varbit(3)',
		'', 'key_inexact' ],
	[ 'id bit(1)', q('1'), 'ALTER TABLE t ALTER id TYPE varbit', '', 'key_changed key_inexact rewritten' ],
	[ 'id int, a bit(3)', q(1, '010'), 'CREATE DOMAIN two AS varbit(2); ALTER TABLE t ALTER a TYPE two USING a::two',
		'rewritten' ],
	[ 'id timestamp(3)', q('2020-01-01 00:00:00.12'), 'ALTER TABLE t ALTER id TYPE timestamp',
		'', 'key_changed rewritten' ],
	[ 'id time(1)', q('00:00:00.1'), 'ALTER TABLE t ALTER id TYPE time(3)', '' ],
	[ 'id timestamptz(3)', 'now()', 'ALTER TABLE t ALTER id TYPE timestamptz', '', 'key_changed rewritten' ],
	[ 'id timestamp', 'now()', 'ALTER TABLE t ALTER id TYPE timestamp(4)', 'key_changed rewritten' ],
	[ 'id int, a numeric(8,2)', '1, 1', 'ALTER TABLE t ALTER a TYPE numeric', '', 'rewritten' ],
	[ 'id int, a numeric(8,2), b varchar(5)', '1, 1', 'ALTER TABLE t ALTER a TYPE numeric(9,2), ALTER b TYPE text', '' ],
	[ 'id int, a int GENERATED ALWAYS AS (id * 2) STORED', '1', 'ALTER TABLE t ALTER a DROP EXPRESSION', '' ],
	[ 'id int, a doomed', '1, 1', 'DROP DOMAIN doomed CASCADE; ALTER TABLE t ADD a int', 'field_reused' ],
	[ 'id doomed, a int', '1, 1', 'CREATE DOMAIN other AS int; ALTER TABLE t ADD b other UNIQUE; DROP DOMAIN other CASCADE', '' ],
	[ 'id doomed, a int', '1, 1', 'DROP DOMAIN doomed CASCADE', 'key_changed no_key' ],
	[ 'id int, a doomed', '1, 1', 'DO $$BEGIN DROP DOMAIN doomed CASCADE; RAISE division_by_zero; '
		  . 'EXCEPTION WHEN division_by_zero THEN END$$; ALTER TABLE t ADD b int', '' ],
	[ 'id int', '1', "BEGIN; $drop_key; $add_key; COMMIT", '' ],
	[ 'id int', '1', "BEGIN; SAVEPOINT s; $drop_key; ROLLBACK TO s; COMMIT", '' ],
	[ 'id int', '1', "BEGIN; $drop_key; SAVEPOINT s; $add_key; ROLLBACK TO s; COMMIT", 'key_changed no_key' ],

	# The compacted topic takes no row without a key.
	[ 'id int', '1', "BEGIN; $drop_key; INSERT INTO t VALUES (2); $add_key; COMMIT", 'key_changed rows_missing' ],
	[ 'id int', '1', "BEGIN; $drop_key; ALTER TABLE t ALTER id TYPE int USING -id; $add_key; COMMIT",
		'key_changed rewritten' ],
	[ 'id int, a int', '1, 1', "BEGIN; $drop_key; ALTER TABLE t ADD PRIMARY KEY (a); COMMIT", 'key_changed' ]);

query($node, join '', map {
			"CREATE SCHEMA c$_; SET search_path = c$_; CREATE DOMAIN doomed AS int;"
		  . "CREATE TABLE t ($cases[$_][0], PRIMARY KEY (id)); INSERT INTO t VALUES ($cases[$_][1]);" } 0 .. $#cases);
create_pipeline($node, "retyped_$_", tables => [ map { "c$_.t" } 0 .. $#cases ],
	options => { scalars => $_, topic_partitions => 1 }) foreach qw(readable debezium);

messages_of(join '', map { "SET search_path = c$_; $cases[$_][2];" } 0 .. $#cases);
settle($node, "retyped_$_") foreach qw(readable debezium);
my %kinds = map { /^(.*)\|(.*)/ } split /\n/,
  query($node, q(SELECT pipeline, "table", string_agg(kind, ' ' ORDER BY kind) FROM kafka.warnings GROUP BY 1, 2));
foreach my $i (0 .. $#cases)
{
	my ($columns, undef, $sql, $readable, $debezium) = @{ $cases[$i] };

	is_deeply([ map { $kinds{"retyped_$_|c$i.t"} // '' } qw(readable debezium) ], [ $readable, $debezium // $readable ],
		"($columns): $sql");
}

query($node, <<'SQL');
CREATE TABLE parent (id int PRIMARY KEY);
CREATE TABLE child (extra text, PRIMARY KEY (id)) INHERITS (parent);
INSERT INTO child VALUES (1, 'x');
SELECT kafka.add_table('retyped_readable', 'parent', '{"children": true, "ignore_warnings": ["key_not_unique"]}');
CREATE TABLE timed (id int PRIMARY KEY, at timestamp(3));
INSERT INTO timed VALUES (1, '2020-01-01');
SQL
is(messages_of('ALTER TABLE parent ADD other text'), '', 'a parent gets a column without values');
like(messages_of('ALTER TABLE parent ADD extra text'), qr/column "extra" of table public.parent is sent from now on/,
	'… and one that a child has');
is(messages_of('CREATE TABLE grandchild (PRIMARY KEY (id)) INHERITS (child)'), '',
	'a new child is reviewed when it has its key');

query($node, q(CREATE USER MAPPING FOR PUBLIC SERVER kafka OPTIONS (mask_key '1f0c6a52d7e94b38a5c1e07d9b3f6428')));
foreach my $case ([ 'cidr', '10.0.0.1/32', 'inet', 'key_changed rewritten' ], [ 'int', 1, 'bigint', '' ],
	[ 'varchar(5)', 'a', 'varchar(9)', '' ], [ 'numeric(3,2)', '1.25', 'numeric(3,1)', 'key_changed rewritten' ])
{
	my ($type, $value, $new_type, $kinds) = @$case;
	my $table = 'hashed_' . ($type =~ s/\W.*//r);

	query($node, "CREATE TABLE $table (id $type PRIMARY KEY); INSERT INTO $table VALUES ('$value');"
		  . qq(SELECT kafka.add_table('retyped_readable', '$table', '{"mask": {"id": "hash"}}')));
	settle($node, 'retyped_readable');
	messages_of("ALTER TABLE $table ALTER id TYPE $new_type");
	is(query($node, qq(SELECT string_agg(kind, ' ' ORDER BY kind) FROM kafka.warnings WHERE "table" = '$table'::regclass)),
		$kinds, "a hashed $type becomes $new_type");
}

create_pipeline($node, 'resynced', tables => ['timed'],
	options => { scalars => 'debezium', auto_repair => 'all', topic_partitions => 1 });
query($node, 'ALTER TABLE timed ALTER at TYPE timestamp(6)');
is_deeply([ map { value($_)->{after}{at} } consume_until('resynced.public.timed', 2) ],
	[ 1577836800000, 1577836800000000 ], 'an automatic repair brings the values in their new unit');

query($node, 'DROP SCHEMA ' . join(', ', map { "c$_" } 0 .. $#cases) . ' CASCADE');
query($node, "CALL kafka.drop_pipeline('$_', force => true)") foreach qw(retyped_readable retyped_debezium resynced);

#
# The casts that give no warning leave the bytes of keys and values as they are, in each format.
#
my %tables_of = map { ("${_}_readable" => [qw(same finer)], "${_}_debezium" => ['same']) }
  qw(json avro json_schema protobuf);

query($node, <<'SQL');
CREATE TABLE same (id oid, at timestamp(1), doc jsonb, bits bit(3), PRIMARY KEY (id, at));
CREATE TABLE finer (at timestamp(3), zoned timestamptz(3), clock time(3), bits bit(1),
	PRIMARY KEY (at, zoned, clock, bits));
SQL
create_pipeline($node, $_, tables => $tables_of{$_},
	options => { format => s/_[a-z]+$//r, scalars => s/.*_//r, envelope => 'unwrapped', topic_partitions => 1 })
  foreach sort keys %tables_of;
is(messages_of(<<'SQL'), '', 'casts that keep the values give no warning in any format');
INSERT INTO same VALUES (4294967295, '2020-01-01 00:00:00.1', '{"b":1.0,"a":["\n",1e2]}', '010');
INSERT INTO finer VALUES ('2020-01-01 00:00:00.12', '2020-01-01 00:00:00.12Z', '00:00:00.12', '1');
ALTER TABLE same ALTER id TYPE bigint, ALTER at TYPE timestamp(3), ALTER doc TYPE json, ALTER bits TYPE varbit(3);
ALTER TABLE finer ALTER at TYPE timestamp, ALTER zoned TYPE timestamptz, ALTER clock TYPE time, ALTER bits TYPE varbit;
UPDATE same SET id = id;
UPDATE finer SET at = at;
SQL
foreach my $pipeline (sort keys %tables_of)
{
	all_sent($node, $pipeline);
	foreach my $topic (map { "$pipeline.public.$_" } @{ $tables_of{$pipeline} })
	{
		my @records = map { [ @$_{qw(key value)} ] } read_bytes($topic);

		is_deeply(\@records, [ ($records[0]) x 2 ], "… and $topic gets the same record again");
	}
	query($node, "CALL kafka.drop_pipeline('$pipeline', force => true)");
}

#
# No record is sent while a field has no column, so the registry sees only another type.
#
my @formats = qw(avro json_schema protobuf);
my %taken = (
	at_once => 'ALTER TABLE at_once DROP a, ADD a boolean',
	in_turn => 'ALTER TABLE in_turn DROP a; ALTER TABLE in_turn ADD a boolean',
	swapped => 'BEGIN; ALTER TABLE swapped RENAME a TO c; ALTER TABLE swapped RENAME b TO a; '
	  . 'ALTER TABLE swapped RENAME c TO b; COMMIT');

query($node, join '', map { "CREATE TABLE $_ (id int PRIMARY KEY, a int NOT NULL, b bigint); INSERT INTO $_ VALUES (1, 1, 1);" }
	  sort keys %taken);
query($node, 'CREATE TABLE arrays (id int PRIMARY KEY, a text[]); CREATE TABLE replaced (id int PRIMARY KEY, a int)');
create_pipeline($node, "taken_$_", tables => [ sort(keys %taken), qw(arrays replaced) ],
	options => { format => $_, topic_partitions => 1 }) foreach @formats;

sub refusals_of
{
	my ($sql) = @_;

	return join ' ', sort(messages_of($sql) =~ /"taken_(\w+)" gets an incompatible type for column "a"/g);
}

is(refusals_of($taken{$_}), '', "no warning of the type: $taken{$_}") foreach sort keys %taken;
is(refusals_of('ALTER TABLE arrays DROP a; ALTER TABLE arrays ADD a int[]'), 'avro json_schema',
	'a union has only one array');
is(refusals_of('DROP TABLE replaced; CREATE TABLE replaced (id int PRIMARY KEY, a text)'), "@formats",
	'a table replaces one with another type');

query($node, <<'SQL');
INSERT INTO at_once (id, a) VALUES (2, true);
INSERT INTO in_turn (id, a) VALUES (2, true);
INSERT INTO swapped (id, a, b) VALUES (2, 5000000000, 7);
SQL
all_sent($node, "taken_$_") foreach @formats;

my $file = PostgreSQL::Test::Utils::tempdir . '/records';
my ($output, %last) = ('');
my @topics = map { my $table = $_; map { "taken_$_.public.$table" } @formats } sort keys %taken;
run_python('typed_records', \$output, broker(), $registry->url, $file, 'own', @topics) or die $output;
foreach my $line (split /\n/, slurp_file($file))
{
	my ($topic, $record) = split /\t/, $line, 2;
	my $row = $json->decode($record)->[1]{after};

	# Protocol Buffers has new fields, whose names end with their numbers.
	$last{$topic} = { map { s/_\d+$//r => 0 + $row->{$_} } grep { defined $row->{$_} } keys %$row };
}
is_deeply($last{$_}, /swapped/ ? { id => 2, a => 5000000000, b => 7 } : { id => 2, a => 1 }, "$_ has the new columns")
  foreach @topics;

$node->stop;
done_testing();
