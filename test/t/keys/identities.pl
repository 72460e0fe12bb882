# PostgreSQL logs a change by the replica identity of the partition, and records are named after the root. For every
# pair of the two, "before" has exactly the logged columns, and a record has its whole key, or none and a warning.
use strict;
use warnings;

use BothWays;
use Digest::MD5 qw(md5);
use HttpServer;
use JSON::PP ();
use RecordBytes qw(read_bytes decode_avro);
use Test::More;
use TransactionalKafka;

use PostgreSQL::Test::Utils;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

# A registry that takes every schema
my $schemas = PostgreSQL::Test::Utils::tempdir;
my $registry = HttpServer->new(sub {
	my ($request, undef, $body) = @_;
	return '[]' unless $request =~ m{^POST /subjects/};
	my $schema = JSON::PP::decode_json($body)->{schema};
	my $id = unpack('N', md5($schema)) >> 1;

	append_to_file("$schemas/$id", $schema) unless -e "$schemas/$id";
	return qq({"id":$id});
});
my $node = new_node('main', 'client_min_messages = error');
create_server($node, options => { 'schema.registry.url' => $registry->url });

my @columns = qw(id d u n note);
my $definition = 'id int NOT NULL, d int NOT NULL, u int NOT NULL, n int NOT NULL, note text';
my @kinds = qw(pk index full full_pk none nothing nothing_pk);
my @logging = @kinds[ 0 .. 3 ];    # PostgreSQL refuses UPDATE and DELETE for the other partitions

# Returns the statements that give a table this identity, with these columns in its primary key and its index.
sub identity_sql
{
	my ($table, $kind, $primary, $index) = @_;

	return join '', ($kind =~ /pk/ && $primary ? "ALTER TABLE $table ADD PRIMARY KEY ($primary);" : ()),
	  ($kind =~ /^(full|nothing)/ ? "ALTER TABLE $table REPLICA IDENTITY $1;" : ()),
	  $kind eq 'index'
	  ? "CREATE UNIQUE INDEX ${table}_u ON $table ($index); ALTER TABLE $table REPLICA IDENTITY USING INDEX ${table}_u;"
	  : ();
}

# Each root has a partition of each kind, whose d is its number. The partitions have their columns in another order.
sub create_root
{
	my ($name, $kind, @leaves) = @_;
	my $sql = "CREATE TABLE $name ($definition) PARTITION BY LIST (d);" . identity_sql($name, $kind, 'id, d', 'u, d');

	foreach my $d (0 .. $#leaves)
	{
		$sql .= "CREATE TABLE ${name}_$d (" . join(',', reverse split /,/, $definition) . ');'
		  . "ALTER TABLE $name ATTACH PARTITION ${name}_$d FOR VALUES IN ($d);"
		  . identity_sql("${name}_$d", $leaves[$d], $kind =~ /pk/ ? undef : 'id', 'u');
	}
	query($node, $sql);
	return;
}

sub root_key
{
	my ($root) = @_;
	return $root =~ /pk/ ? qw(id d) : $root eq 'index' ? qw(u d) : ();
}

sub leaf_key
{
	my ($root, $leaf) = @_;
	return root_key($root) if root_key($root);
	return $leaf =~ /pk/ ? 'id' : $leaf eq 'index' ? 'u' : ();
}

sub logged_columns
{
	my ($root, $leaf) = @_;
	return $leaf =~ /full/ ? @columns : $leaf eq 'index' ? 'u' : $root =~ /pk/ ? qw(id d) : 'id';
}

sub lacks_key
{
	my ($root, $leaf) = @_;
	my %logged = map { $_ => 1 } logged_columns($root, $leaf);
	return scalar grep { !$logged{$_} } leaf_key($root, $leaf);
}

sub part_of
{
	my ($row, @names) = @_;
	return @names ? { map { $_ => $row->{$_} } @names } : undef;
}

# Returns [ key, op, before, after ] for each record of the statements below.
sub expected_records
{
	my ($root, $d) = @_;
	my $leaf = $logging[$d];
	my @key = leaf_key($root, $leaf);
	my @logged = logged_columns($root, $leaf);
	my $keyed = @key && !lacks_key($root, $leaf);
	my $delete = sub {
		my $key = $keyed ? part_of($_[0], @key) : undef;
		return [ $key, 'd', part_of($_[0], @logged), undef ], $keyed ? [$key] : ();
	};
	my $row = { id => 1, d => $d, u => 1, n => 1, note => 'a' };
	my @records = [ part_of($row, @key), 'c', undef, $row ];

	foreach my $column (qw(n id u))
	{
		my $new = { %$row, $column => 2 };
		my $before = (grep { $_ eq $column } @logged) ? part_of($row, @logged) : undef;

		push @records, $keyed && (grep { $_ eq $column } @key)
		  ? ($delete->($row), [ part_of($new, @key), 'c', undef, $new ])
		  : [ part_of($new, @key), 'u', $before, $new ];
		$row = $new;
	}
	return @records, $delete->($row);
}

sub decode_bytes
{
	my ($bytes) = @_;

	return $bytes unless defined $bytes;
	return JSON::PP::decode_json($bytes) if $bytes =~ /^\{/;
	return decode_avro($bytes, slurp_file("$schemas/" . unpack 'xN', $bytes));
}

# Avro has null for a column that isn't logged. In JSON that would be a false value, and stays for the comparison.
sub decode_record
{
	my ($rec) = @_;
	my ($key, $value) = map { decode_bytes($_) } @{$rec}{qw(key value)};
	my $before = $value && $value->{before};

	return [$key] unless $value;
	delete @{$before}{ grep { !defined $before->{$_} } keys %$before } if $before && $rec->{value} !~ /^\{/;
	return [ $key, @{$value}{qw(op before after)} ];
}

# pgoutput trips an assertion of PostgreSQL when it sends an UPDATE as that of a root with REPLICA IDENTITY NOTHING.
my @roots = query($node, 'SHOW debug_assertions') eq 'on' ? grep { !/^nothing/ } @kinds : @kinds;
create_root("r_$_", $_, @logging) foreach @roots;
my @pipelines;
foreach my $format (qw(json avro))
{
	my %o = (tables => [ map { "r_$_" } @roots ],
		options => { format => $format, snapshot => 'none', topic_partitions => 1 });

	create_pipeline($node, "identities_$format", %o);
	create_twin($node, "identities_$format", %o);
	push @pipelines, "identities_$format", twin_of("identities_$format");
}

# Returns the roots with warnings of this kind.
sub warned
{
	my ($kind) = @_;
	return [ sort split /\n/, query($node,
			qq(SELECT substr("table"::text, 3) FROM kafka.warnings
				WHERE pipeline = 'identities_json' AND kind = '$kind')) ];
}
my @lacking = sort grep { my $root = $_; grep { lacks_key($root, $_) } @logging } @roots;
my @keyless = sort grep { !root_key($_) } @roots;

is_deeply(warned('key_not_logged'), \@lacking, 'partitions that lack the key in the WAL are known in advance');
is_deeply(warned('no_key'),         \@keyless, '... and those without a key');
is_deeply(warned('key_not_unique'), \@keyless, '... and those whose key is unique only among their own rows');
is_deeply(warned('child_identity'), [qw(full full_pk)], '... and those that log the key, but less than their root');
is_deeply(warned('key_missing'),    [],        'no key is missing yet');

foreach my $root (@roots)
{
	query($node, join '', map { <<"SQL" } 0 .. $#logging);
INSERT INTO r_$root VALUES (1, $_, 1, 1, 'a');
UPDATE r_$root SET n = 2;
UPDATE r_$root SET id = 2;
UPDATE r_$root SET u = 2;
DELETE FROM r_$root;
SQL
}
foreach my $pipeline (@pipelines)
{
	all_sent($node, $pipeline);
	foreach my $root (@roots)
	{
		is_deeply([ map { decode_record($_) } read_bytes("$pipeline.public.r_$root") ],
			[ map { expected_records($root, $_) } 0 .. $#logging ],
				"$pipeline: a root with $root, and each kind of partition");
	}
}
is_deeply(warned('key_missing'), \@lacking, 'a key that the WAL lacks is a warning when it happens');

query($node, 'ALTER TABLE r_pk_1 REPLICA IDENTITY DEFAULT');
is_deeply(warned('key_not_logged'), [ grep { $_ ne 'pk' } @lacking ],
	'the warning ends when the partition logs the key');
query($node, "CALL kafka.drop_pipeline('$_', force => true)") foreach @pipelines;

#
# Partitions that log no old rows
#
create_root("i_$_", $_, qw(pk none nothing nothing_pk)) foreach @kinds;
fails_with($node, q(CALL kafka.create_pipeline('refused', 'kafka', tables => '{i_full}')),
	qr/table public\.i_full_\d has no replica identity/, 'their updates and deletes are refused');
my %o = (tables => [ map { "i_$_" } @kinds ],
	options => { operations => 'insert', snapshot => 'none', topic_partitions => 1 });
create_pipeline($node, 'identities_insert', %o);
create_twin($node, 'identities_insert', %o);
query($node, join '', map { "INSERT INTO i_$_ SELECT 1, d, 1, 1 FROM generate_series(0, 3) d;" } @kinds);
foreach my $pipeline ('identities_insert', twin_of('identities_insert'))
{
	all_sent($node, $pipeline);
	is_deeply(
		[ map { decode_bytes($_->{key}) } map { read_bytes("$pipeline.public.i_$_") } @kinds ],
		[ map { my @key = root_key($_); map { part_of({ id => 1, d => $_, u => 1 }, @key) } 0 .. 3 } @kinds ],
		"$pipeline: inserts alone have the root's key, or none");
}
is(query($node, 'SELECT count(*) FROM kafka.warnings'), 0, '... without a warning');

#
# What the definition shows and accepts
#
query($node, <<'SQL');
CREATE TABLE events (id int, d int, kind text NOT NULL) PARTITION BY RANGE (d);
CREATE TABLE events_1 PARTITION OF events (PRIMARY KEY (id)) DEFAULT;
CREATE TABLE days (id int, d int) PARTITION BY RANGE (d);
CREATE TABLE days_1 PARTITION OF days (PRIMARY KEY (id, d)) DEFAULT;
SQL
like(query($node, q(SELECT string_agg(c::text, ' ')
	FROM kafka.check('kafka', pipeline => 'identities_shown', tables => '{events}') c)),
	qr/same key \(id\): it is unique only within public\.events_1/, 'kafka.check() tells of a key of partitions');
create_pipeline($node, 'identities_shown', tables => [qw(events days)]);
is(query($node, q(SELECT "table", key FROM kafka.pipeline_tables WHERE pipeline = 'identities_shown' ORDER BY 1)),
	"events|{id}\ndays|{id,d}", 'the view shows the key of the partitions');
is(query($node, q(SELECT "table", kind FROM kafka.warnings)),
	'events|key_not_unique', 'a key with the partition column is unique across partitions');
is(query($node, q(SELECT key IS NULL OR key = '{}' FROM kafka.pipeline_tables
	WHERE pipeline = 'identities_insert' AND "table" = 'i_none'::regclass)),
	't', 'the view shows no key for inserts alone');
fails_with($node, q(SELECT kafka.set_table('identities_shown', 'events', '{"key": ["kind"]}')),
	qr/key column "kind" of table public\.events is not in its replica identity/,
		'a key that no table logs is refused');
query($node, q(ALTER TABLE events_1 REPLICA IDENTITY FULL;
	SELECT kafka.set_table('identities_shown', 'events', '{"key": ["kind"]}')));
like(query($node, 'SELECT reason FROM kafka.warnings'), qr/same key \(kind\): no unique index covers it/,
	'... and accepted if all partitions log it');

done_testing();
