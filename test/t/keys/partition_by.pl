# The table option partition_by: the partitions of records, rows that move, and what is refused.
use strict;
use warnings;

use Manual qw(read_section);
use RecordBytes qw(read_bytes);
use SchemaRegistry;
use Test::More;
use TransactionalKafka;
use Verify qw(verify repair warning_kinds);

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $partitions = 6;
my $registry = SchemaRegistry->new;
my $node = new_node('main', "client_min_messages = error\n");
create_server($node, name => 'events');
create_server($node, options => { 'schema.registry.url' => $registry->url });

# Returns the partition that Java's producers choose for a key, by MurmurHash2.
sub home
{
	my ($text) = @_;
	my $mix = sub { return ($_[0] * 0x5bd1e995) & 0xffffffff; };
	my $hash = 0x9747b28c ^ length $text;

	foreach my $word (unpack 'V*', $text)
	{
		my $mixed = $mix->($word);

		$hash = $mix->($hash) ^ $mix->($mixed ^ $mixed >> 24);
	}
	$hash = $mix->($hash ^ unpack 'V', substr($text, -(length($text) % 4)) . "\0\0\0") if length($text) % 4;
	$hash = $mix->($hash ^ $hash >> 13);
	return (($hash ^ $hash >> 15) & 0x7fffffff) % $partitions;
}

my ($here, $there) = (1, grep { home($_) != home(1) } 2 .. 20);

sub set_table { return query($node, "SELECT kafka.set_table('pby', '$_[0]', '$_[1]')"); }
sub add_table { return query($node, "SELECT kafka.add_table('pby', '$_[0]', '$_[1]')"); }

sub records
{
	my ($topic) = @_;

	settle($node, 'pby');
	return consume($topic);
}

# Returns "key op" for each record of a partition, where the op of a tombstone is "-".
sub events_in
{
	my ($partition, @records) = @_;

	return join ', ', map { ($_->{key} // 'null') . ' ' . (value($_) // { op => '-' })->{op} }
	  grep { $_->{partition} == $partition } @records;
}

#
# The example of the manual
#
my $page = read_section('topics', 'Choose the partition by columns');
my ($example) = $page =~ /^```sql\n(.*?)^```/ms;

query($node, $example =~ s/'shop'/'pby'/r);
query($node, <<'SQL');
INSERT INTO customers SELECT generate_series(1, 20);
INSERT INTO orders SELECT 100 + n, n FROM generate_series(1, 20) n;
SELECT kafka.produce('pby.produced', n::text, key => n::text) FROM generate_series(1, 20) n;
SQL
my %homes = map { ($_ => home($_)) } 1 .. 20;
is_deeply({ map { (value($_)->{after}{id} => $_->{partition}) } records('pby.public.customers') },
	\%homes, 'a customer is in the partition of their id');
is_deeply({ map { (value($_)->{after}{customer_id} => $_->{partition}) } records('pby.public.orders') },
	\%homes, '... and so are their orders');
is_deeply({ map { ($_->{key} => $_->{partition}) } records('pby.produced') },
	\%homes, '... and records with that id as key');

#
# Equal values of different types, by snapshots and the stream.  A row filter takes the way through pgoutput.
#
my $uuid = q(format('00000000-0000-0000-0000-0000000000a%s', n));
my $can_filter = query($node, 'SHOW server_version_num') >= 150000;
my @types = (
	[ small => 'a smallint', '-n', '-n' ],
	[ filtered => 'a bigint', '-n', '-n', $can_filter ? '{"where": "id > 0"}' : () ],
	[ scaled => 'a numeric(8, 2)', '10 * n', '10 * n' ],
	[ fraction => 'a numeric(8, 3)', 'n + 0.5', 'n + 0.5' ],
	[ padded => 'a char(9)', q('"' || n), q('"' || n) ],
	[ uuids => 'a uuid', "${uuid}::uuid", $uuid ],
	[ days => 'a date', q(date '2030-01-01' + n - 1), q('2030-01-0' || n) ],
	[ nulls => 'a int', 'NULL', q('') ],
	[ cut => 'a text', q(n || 'secret'), 'n', '{"mask": {"a": {"truncate": 1}}}' ],
	[ pair => q(b text DEFAULT 'x', a int), 'n', q(n || '|x'), '{"partition_by": ["a", "b"]}' ]);
my @inserts;
foreach my $type (@types)
{
	my ($table, $columns, $value, $text) = @$type;

	query($node, "CREATE TABLE $table (id int PRIMARY KEY, $columns, expected text)");
	push @inserts, "INSERT INTO $table (id, a, expected) SELECT n, $value, $text FROM generate_series";
}
query($node, join '', map { "$_(1, 4) n;" } @inserts);
query($node, join '', 'BEGIN;', (map { <<"SQL" } @types), 'COMMIT');
SELECT kafka.add_table('pby', '$_->[0]',
	'{"topic": "pby.types", "operations": "insert", "partition_by": "a"}'::jsonb || '@{[ $_->[4] // '{}' ]}');
SQL
settle($node, 'pby');
query($node, join '', map { "$_(5, 9) n;" } @inserts);
my @typed = records('pby.types');
is(scalar @typed, 9 * @types, 'tables with all kinds of values are sent');
is_deeply([ map { $_->{payload} } grep { $_->{partition} != home(value($_)->{after}{expected} =~ tr/|/\0/r) } @typed ],
	[], '... each row to the partition of its text');

#
# A row that moves, with an index as replica identity, so that the WAL lacks its TOASTed value
#
my $body = join '', map { sprintf '%05d', $_ } 1 .. 1000;
my @variants = (
	[ debezium => 'row row row null row null' ],
	[ plain => 'row row null null', envelope => 'plain', format => 'avro' ],
	[ unwrapped => 'row row null null', envelope => 'unwrapped', format => 'protobuf', key_format => 'string' ],
	[ rewritten => 'row row row null row null', envelope => 'unwrapped', deletes => 'rewrite' ],
	[ bare => 'row row row row', tombstones => 'false', format => 'json_schema', bare_key => 'true',
		key_format => 'json' ],
	[ schemas => 'row row row null row null', schemas => 'true', scalars => 'debezium' ]);
foreach my $variant (@variants[ 0 .. by_tier(2, 5) ])
{
	my ($label, $left, %options) = @$variant;
	my $name = "pby_$label";

	query($node, <<"SQL");
CREATE TABLE $name (id int PRIMARY KEY, customer int NOT NULL, n int, body text);
CREATE UNIQUE INDEX ${name}_by ON $name (id, customer);
ALTER TABLE $name REPLICA IDENTITY USING INDEX ${name}_by, ALTER body SET STORAGE EXTERNAL;
INSERT INTO $name VALUES (7, $here, 0, '$body'), (8, $here, 0, NULL);
SQL
	create_pipeline($node, $name, tables => [$name], options => {
			%options, topic_partitions => $partitions,
			tables => { $name => { key => ['id'], partition_by => ['customer'] } } });
	query($node, "UPDATE $name SET customer = $there WHERE id = 7; DELETE FROM $name WHERE id = 8");
	query($node, "UPDATE $name SET n = 1");
	all_sent($node, $name);

	my @records = read_bytes("$name.public.$name");
	my @old = grep { $_->{partition} == home($here) } @records;
	my @new = grep { $_->{partition} == home($there) } @records;

	is(join(' ', map { defined $_->{value} ? 'row' : 'null' } @old), $left,
		"$label: the old partition has two rows, and the deletes of the moved and the deleted one");
	is(@new . ' of ' . (@records - @old), '2 of 2', '... the new one has the row and its next update');
	is_deeply([ map { $_->{key} } $old[2], @new ], [ ($old[0]{key}) x 3 ], '... all with the same key');
	like($new[0]{value}, qr/$body/, '... and the row has its TOASTed value');
	is(verify($node, $name, $name), 'equal: 1 matching', '... and the topic is equal');
	query($node, "CALL kafka.drop_pipeline('$name', force => true)");
}

#
# Masks, NULL, and a table without a key
#
query($node, <<"SQL");
CREATE TABLE notes (author text, v int);
ALTER TABLE notes REPLICA IDENTITY FULL;
SELECT kafka.add_table('pby', 'notes', '{"partition_by": "author", "mask": {"author": {"truncate": 1}}}');
SQL
my ($initial) = grep { home($_) != home('') } 'a' .. 'z';
settle($node, 'pby');
query($node, "INSERT INTO notes VALUES ('${initial}1'); UPDATE notes SET author = '${initial}2'");
query($node, 'UPDATE notes SET author = NULL; DELETE FROM notes');
my @notes = records('pby.public.notes');
is(events_in(home($initial), @notes), 'null c, null u, null d', 'only a change of the masked value moves a row');
is(events_in(home(''), @notes), 'null c, null d', '... also to NULL, and without a key');

#
# A partitioned table, one of whose partitions doesn't log the column
#
query($node, <<'SQL');
CREATE TABLE visits (id int, day int, customer int, PRIMARY KEY (id, day)) PARTITION BY LIST (day);
CREATE TABLE visits_1 (customer int, day int NOT NULL, id int NOT NULL);
ALTER TABLE visits ATTACH PARTITION visits_1 FOR VALUES IN (1);
CREATE TABLE visits_2 PARTITION OF visits FOR VALUES IN (2);
ALTER TABLE visits REPLICA IDENTITY FULL;
ALTER TABLE visits_1 REPLICA IDENTITY FULL;
SQL
add_table('visits', '{"partition_by": ["customer"], "ignore_warnings": ["child_identity"]}');
like(query($node, q(SELECT kind, reason FROM kafka.warnings WHERE "table" = 'visits'::regclass)),
	qr/^key_not_logged\|deletes of table public.visits_2 miss .* lacks "customer"$/, 'such a partition has a warning');
settle($node, 'pby');
query($node, "INSERT INTO visits VALUES (1, 1, $here); UPDATE visits SET day = 2, customer = $there");
my @visits = records('pby.public.visits');
is(events_in(home($here), @visits), join(', ', map { qq({"id":1,"day":1} $_) } qw(c d -)),
	'a row that leaves a partition of the table is deleted where it was');
is(events_in(home($there), @visits), '{"id":1,"day":2} c', '... and created where it belongs');
query($node, "UPDATE visits SET customer = $here");
wait_until { warning_kinds($node, 'visits') eq 'key_missing key_not_logged' } 'the warning key_missing';
is(verify($node, 'pby', 'visits'), 'different: 1 matching, 1 stale', 'an UPDATE without the old value leaves a key');
query($node, 'ALTER TABLE visits_2 REPLICA IDENTITY FULL');
is(repair($node, 'pby', 'visits', delete_stale => 1), 'equal: 1 matching, 1 deleted', '... which a repair deletes');
is(warning_kinds($node, 'visits'), '', '... and that settles the warnings');

#
# What is refused
#
query($node, <<'SQL');
CREATE TABLE lines (id int PRIMARY KEY, a int NOT NULL, twice int GENERATED ALWAYS AS (2 * id) STORED);
CREATE TABLE outbox (id uuid PRIMARY KEY, aggregatetype text, aggregateid text, payload jsonb);
SQL

# From version 18 on, FULL would make the UPDATEs of a table with a generated column fail.
query($node, q(SELECT kafka.alter_pipeline('pby', '{"generated_columns": false}')));
my $identity = $node->pg_version < 18 ? 'FULL' : 'USING INDEX';
foreach my $case (
	[ '"partition_by": []', qr/invalid value for option "partition_by".*a list of column names/s ],
	[ '"partition_by": ["ctid"]', qr/column "ctid" of table public.lines does not exist.*partition_by/s ],
	[ '"partition_by": ["id", "id"]', qr/column "id" appears twice in the option partition_by/ ],
	[ '"partition_by": ["a"]', qr/column "a" .* is not in its replica identity.*HINT: .*IDENTITY $identity/s ],
	[ '"partition_by": ["a"], "operations": "insert", "mask": {"a": "omit"}', qr/leave out column "a".*another mask/s ],
	[ '"partition_by": ["twice"], "operations": "insert"', qr/leave out column "twice".*generated_columns/s ],
	$can_filter ? [ '"partition_by": ["a"], "operations": "insert", "columns": ["id"]', qr/leave out column "a"/ ] : ())
{
	fails_with($node, "SELECT kafka.add_table('pby', 'lines', '{$case->[0]}')", $case->[1], "$case->[0] is refused");
}
fails_with($node, q(SELECT kafka.add_table('pby', 'outbox', '{"route": "outbox", "partition_by": ["id"]}')),
	qr/option "partition_by" .* can't be set with the route "outbox"/, 'so is an outbox');
fails_with($node, "ALTER TABLE orders $_", qr/column "customer_id" of table public.orders .*partition_by/s, "and $_")
  foreach 'DROP customer_id', 'RENAME customer_id TO buyer', 'REPLICA IDENTITY DEFAULT';

#
# A change from before the column
#
query($node, q(CALL kafka.pause('pby')));
query($node, 'INSERT INTO customers VALUES (21); ALTER TABLE customers ADD region int');
query($node, 'ALTER TABLE customers REPLICA IDENTITY FULL');
set_table('customers', '{"partition_by": ["region"]}');
query($node, q(CALL kafka.resume('pby')));
all_sent($node, 'pby');
set_table('customers', '{"partition_by": ["id"]}');
is(verify($node, 'pby', 'customers'), 'equal: 21 matching', 'a change from before the column has the former partition');

#
# set_replica_identity chooses an identity that has the column.
#
query($node, <<'SQL');
SELECT kafka.alter_pipeline('pby', '{"set_replica_identity": true}');
CREATE TABLE loose (id int NOT NULL UNIQUE, b int NOT NULL, UNIQUE (id, b));
SELECT kafka.add_table('pby', 'loose', '{"partition_by": ["b"], "topic": "pby.types"}');
SQL
is(query($node, q(SELECT indexrelid::regclass FROM pg_index WHERE indrelid = 'loose'::regclass AND indisreplident)),
	'loose_id_b_key', 'set_replica_identity passes over an index without the column');

done_testing();
