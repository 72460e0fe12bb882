# A change of options gives a warning exactly if it changes a table's records. After each change all rows are written
# again, and their bytes say which warning was right: "redefined" for other keys, "rows_missing" for other values.
use strict;
use warnings;

use Digest::MD5 qw(md5);
use HttpServer;
use JSON::PP ();
use RecordBytes qw(read_bytes show_json);
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

# A registry that takes every schema, also one that can't follow its predecessor
my $registry = HttpServer->new(sub {
	my ($request, undef, $body) = @_;

	return '[]' unless $request =~ m{^POST /subjects/};
	return '{"id":' . (unpack('N', md5(JSON::PP::decode_json($body)->{schema})) >> 1) . '}';
});
my $node = new_node('main', 'client_min_messages = error');

# Each table has a column c of a type, with a usual and an extreme value. In the tables by_* it is the key.
my %types = (
	texts      => [ 'text',         'a', '' ],
	names      => [ 'name',         'a', '' ],
	oids       => [ 'oid',          '1', '4294967295' ],
	bigints    => [ 'bigint',       '1', '9007199254740993' ],
	floats     => [ 'float8',       '1.5', '1e20' ],
	decimals   => [ 'numeric(6,2)', '1.50', 'NaN' ],
	binaries   => [ 'bytea',        '\xfbff', '' ],
	documents  => [ 'jsonb',        '{"a": 1}', '[]' ],
	dates      => [ 'date',         '2016-11-04', 'infinity' ],
	times      => [ 'time',         '13:51:30.123456', '24:00' ],
	millis     => [ 'timestamp(3)', '2016-11-04 13:51:30.123', 'infinity' ],
	micros     => [ 'timestamp',    '2016-11-04 13:51:30.123456', 'infinity' ],
	intervals  => [ 'interval',     '1 day', '0' ],
	maps       => [ 'hstore',       'a=>1', 'b=>NULL' ],
	paths      => [ 'jsonpath',     '$.a', '"~~~"' ],
	lists      => [ 'int[]',        '{1}', '{{1},{2}}' ],
	domains    => [ 'required',     '1', '2' ],
	by_bigint  => [ 'bigint',       '1', '9007199254740993' ],
	by_text    => [ 'text',         'a', 'b' ],
	by_instant => [ 'timestamp',    '2016-11-04 13:51:30.123456', '1969-12-31' ]);
my @tables = sort keys %types, 'people';

create_server($node, options => { 'schema.registry.url' => $registry->url });
query($node, 'CREATE EXTENSION hstore; CREATE DOMAIN required AS int NOT NULL');
foreach my $table (keys %types)
{
	my ($type, $usual, $extreme) = @{ $types{$table} };
	my $key = $table =~ /^by_/ ? 'c' : 'n';

	query($node, "CREATE TABLE $table (n int, c $type, PRIMARY KEY ($key)); "
		  . "INSERT INTO $table VALUES (1, '$usual'), (2, '$extreme')");
}
query($node, <<'SQL');
CREATE TABLE people (n int PRIMARY KEY, name text DEFAULT '-', pin text, gone text,
	twice int GENERATED ALWAYS AS (2 * n) STORED);
INSERT INTO people VALUES (1, NULL, 'secret'), (2, 'b', 'other');
SQL
create_pipeline($node, 'same', tables => \@tables, options => {
		topic_partitions => 1, tables => { people => { mask => { map { $_ => 'omit' } qw(pin gone twice) } } } });
query($node, 'ALTER TABLE people DROP gone');

sub alter { return map {"SELECT kafka.alter_pipeline('same', '{$_}');"} @_ }
sub set_people { return map {"SELECT kafka.set_table('same', 'people', '{$_}');"} @_ }

# Each change is one transaction, and starts from the result of the one before.
my @changes = (
	[ alter('"envelope": "debezium", "json": "string", "bigints": "number", "key_format": "json", "toast": "fetch"') ],
	[ alter('"confluent_decimal": true, "schema_names": "avro", "default_key": "primary_key", "tombstones": false') ],
	[ alter('"generated_columns": true, "operations": ["delete", "update", "insert"], "rename": {"other": "x"}') ],
	[ alter('"envelope": "plain"', '"bigints": "string"', '"envelope": null, "bigints": null') ],
	[ alter('"envelope": "plain"', '"bigints": "string"', '"envelope": null') ],
	[ alter('"envelope": "plain", "bigints": null') ],
	[ alter('"envelope": "unwrapped"') ],
	[ alter('"json": "inline"') ],
	[ set_people('"mask": {"pin": "omit", "twice": "omit"}, "key": ["n"], "rename": {"name": "name"}') ],
	$node->pg_version < 15 ? () : (
		[ set_people('"mask": {"twice": "omit"}, "columns": ["name", "n"]') ],
		[ set_people('"mask": {"pin": "omit", "twice": "omit"}, "columns": null') ]),
	[ set_people('"mask": {"twice": "omit"}') ],
	[ alter('"json": null, "scalars": "debezium"') ],
	[ alter('"conventions": "debezium", "binaries": "base64", "times": "microseconds"') ],
	[ alter('"binaries": "base64-url-safe", "times": "connect", "decimals": "string", "column_defaults": "schema"') ],
	[ alter('"times": "adaptive_time_microseconds", "intervals": "string"', '"hstores": "map"',
			'"unknown_types": "bytes"') ],
	[ alter('"column_defaults": "replace_null", "times": null') ],
	[ alter('"bare_key": true') ],
	[ alter('"key_format": "string"') ],
	[ alter('"bigints": "string"') ],
	[ alter('"key_format": null, "bare_key": null, "schemas": true, "key_schemas": false') ],
	[ alter('"times": "microseconds", "binaries": "base64"') ],
	[ alter('"format": "avro", "schemas": null, "key_format": "json"') ],
	[ alter('"times": null, "decimals": null, "subject_strategy": "topic_record"') ],
	[ alter('"format": "protobuf", "key_format": null, "key_schemas": null') ],
	[ alter('"confluent_decimal": false') ]);

sub write_rows
{
	query($node, join '', 'BEGIN;', (map {"UPDATE $_ SET n = n;"} @tables), 'COMMIT');
	settle($node, 'same');
	return;
}

my @warned;
write_rows();
foreach my $change (@changes)
{
	query($node, join '', q(BEGIN; SELECT kafka.dismiss_warnings('same');), @$change, 'COMMIT');
	push @warned, query($node, <<'SQL');
SELECT string_agg("table" || ' ' || kind, ', ' ORDER BY "table"::text COLLATE "C")
FROM kafka.warnings
WHERE kind IN ('redefined', 'rows_missing', 'column_added', 'replaced')
SQL
	settle($node, 'same');
	write_rows();
}

# The first two records of a topic are those of the snapshot.
my %records = map { $_ => [ read_bytes("same.public.$_") ] } @tables;

sub differs
{
	my ($table, $step, $part) = @_;
	my ($before, $after) =
	  map { join ' ', map { show_json($_->{$part}) } @{ $records{$table} }[ 2 * $_, 2 * $_ + 1 ] } $step + 1, $step + 2;

	return $before ne $after;
}

is_deeply([ map { scalar @{ $records{$_} } } @tables ], [ (2 * @changes + 4) x @tables ], 'each write has one record');
foreach my $step (0 .. $#changes)
{
	my @right =
	  map { differs($_, $step, 'key') ? "$_ redefined" : differs($_, $step, 'value') ? "$_ rows_missing" : () } @tables;

	is($warned[$step], join(', ', @right), join ' ', map {/'(\{.*\})'/} @{ $changes[$step] });
}

done_testing();
