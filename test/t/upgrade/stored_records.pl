# Records keep their bytes: keys, values, headers, partitions and schemas, in each format and envelope. Each folder of
# test/upgrade/records has what the binary of a release made of the statements below, with the options that were new in
# it. After a change of these statements, "make stored-records" runs this file with each of the binaries
# (TK_STORED_VERSION), and stores the records anew (in TK_STORE).
use strict;
use warnings;

use Digest::MD5 qw(md5);
use ExtensionObjects;
use File::Basename qw(dirname);
use HttpServer;
use JSON::PP ();
use RecordBytes;
use Test::More;
use TransactionalKafka;

use PostgreSQL::Test::Utils;

my $storing = $ENV{TK_STORED_VERSION};
my $stored = $storing ? $ENV{TK_STORE} : dirname(__FILE__) . '/../../upgrade/records';
local $ENV{TK_STAGE} = $storing ? "$ENV{TK_RELEASES}/$storing" : $ENV{TK_STAGE};

# A registry that knows every schema. The id depends on subject and schema alone, so it is the same in each run.
my $schemas = PostgreSQL::Test::Utils::tempdir;
my $registry = HttpServer->new(sub {
	my ($request, undef, $body) = @_;
	my ($subject) = $request =~ m{^POST /subjects/([^/?]+)} or return '[]';
	my $schema = JSON::PP::decode_json($body)->{schema};

	utf8::encode($schema);
	my $id = unpack('N', md5("$subject $schema")) >> 1;
	append_to_file("$schemas/$id", "$subject $schema") unless -e "$schemas/$id";
	return qq({"id":$id});
});

my $node = new_node('main', 'client_min_messages = warning');
create_server($node, options => { 'schema.registry.url' => $registry->url });

# Each type has a usual value and an extreme one.
my @types = (
	[ 'bool',           'true', 'false' ],
	[ 'int2',           '1', '-32768' ],
	[ 'int4',           '300', '2147483647' ],
	[ 'int8',           '9007199254740993', '-9223372036854775808' ],
	[ 'oid',            '7', '4294967295' ],
	[ 'float4',         '1.1', 'NaN' ],
	[ 'float8',         '1e20', '-Infinity' ],
	[ 'numeric',        '0.10', '-12345678901234567890.123' ],
	[ 'numeric(6,2)',   '-1.29', 'NaN' ],
	[ 'money',          '12.5', '-1234.5' ],
	[ 'text',           'plain', '\u00e9"\\\\ \x1f\n\U0001F418' ],
	[ 'varchar(5)',     'abc', '' ],
	[ 'char(3)',        'a', 'abc' ],
	[ 'uuid',           'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '00000000-0000-0000-0000-000000000000' ],
	[ 'mood',           'sad', 'o"k' ],
	[ 'positive',       '1', '99' ],
	[ 'inet',           '10.0.0.1/8', '::1' ],
	[ 'int4range',      '(1,5]', 'empty' ],
	[ 'bit(9)',         '100000000', '000000001' ],
	[ 'bytea',          '\\\\x00ff', '' ],
	[ 'json',           '{"b": [1.50], "a": null}', '"text"' ],
	[ 'jsonb',          '{"b": [1.50], "a": null}', 'null' ],
	[ 'date',           '2016-11-04', 'infinity' ],
	[ 'time',           '13:51:30.123456', '24:00:00' ],
	[ 'timetz',         '13:51:30+02:30', '00:00:00-11' ],
	[ 'timestamp',      '2016-11-04 13:51:30.5', '0044-03-15 12:00 BC' ],
	[ 'timestamp(3)',   '2016-11-04 13:51:30.123', '1969-12-31 23:59:59.999' ],
	[ 'timestamptz',    '2016-11-04 13:51:30.5+02', '-infinity' ],
	[ 'interval',       '1 year 2 months -3 days 04:05:06.789', '0' ],
	[ 'point',          '(1,-0.5)', '(0,0)' ],
	[ 'circle',         '<(1,2),3>', '<(0,0),0>' ],
	[ 'hstore',         'a=>1, b=>2', 'q=>NULL' ],
	[ 'int4[]',         '{1,2}', '{{1,NULL},{3,4}}' ],
	[ 'text[]',         '{a,"","x y"}', '{}' ],
	[ 'numeric(6,2)[]', '{1.27}', '{NULL}' ],
	[ 'place',          '(1,"a b",{c})', '(,,)' ],

	# PostgreSQL 19 prints shorter ones with leading zeros, and records have the server's text.
	[ 'pg_lsn',         '1/20000003', 'FFFFFFFF/FFFFFFFF' ]);
my $columns = join ', ', map { "c$_ $types[$_][0]" } 0 .. $#types;
my ($usual, $extreme) = map { my $i = $_; join ', ', map { "E'$_->[$i]'" } @types } 1, 2;

query($node, <<"SQL");
CREATE EXTENSION hstore;
CREATE TYPE mood AS ENUM ('sad', 'o"k');
CREATE DOMAIN positive AS int CHECK (VALUE > 0);
CREATE TYPE place AS (x float8, label text, tags text[]);
CREATE TABLE types (n int PRIMARY KEY, $columns);
ALTER TABLE types REPLICA IDENTITY FULL;
INSERT INTO types VALUES (1, $usual), (2, $extreme);

CREATE TABLE orders (shop text, day date, n bigint, "total sum" numeric(10,2) NOT NULL, note text, PRIMARY KEY (n, shop, day));
ALTER TABLE orders ALTER note SET STORAGE EXTERNAL;
INSERT INTO orders VALUES ('north', '2020-02-29', 1, 19.90, NULL);

CREATE TABLE outbox (id uuid PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload jsonb);

CREATE TABLE accounts (n int PRIMARY KEY, email text NOT NULL, balance numeric(8,2) NOT NULL DEFAULT 1.5,
	state text DEFAULT 'new', number serial, since timestamptz DEFAULT now(),
	twice int GENERATED ALWAYS AS (2 * n) STORED);
CREATE UNIQUE INDEX by_email ON accounts (email, n);
ALTER TABLE accounts REPLICA IDENTITY USING INDEX by_email;
CREATE TABLE visits (n int PRIMARY KEY) PARTITION BY RANGE (n);
CREATE TABLE visits_1 PARTITION OF visits DEFAULT;
CREATE TABLE notes (title text PRIMARY KEY, body text);
CREATE TABLE old_notes (PRIMARY KEY (title), shelf int) INHERITS (notes);
INSERT INTO notes VALUES ('first', 'copied');
CREATE TABLE prices (amount numeric PRIMARY KEY);
CREATE TABLE events (n uuid PRIMARY KEY, kind text, account bigint, action text, day date, lane int, body jsonb);
CREATE TABLE expanded_events (LIKE events INCLUDING ALL);
CREATE TABLE described_events (LIKE events INCLUDING ALL);
SQL

my $true = JSON::PP::true;

# The pipelines of each version, by the names of their files. Unless "topics" says otherwise, each table has its own.
my %pipelines;

#
# Version 1.1: each format in each envelope
#
my %formats = (
	json        => {},
	connect     => { schemas => $true },
	avro        => { format  => 'avro' },
	protobuf    => { format  => 'protobuf' },
	json_schema => { format  => 'json_schema' });
my %envelopes = (
	debezium => {},
	plain    => { envelope => 'plain' },
	full     => {
		scalars              => 'debezium',
		metadata_headers     => $true,
		transaction_metadata => $true,
		source_name          => 'origin',
		topic_partitions     => 1,    # the key of a transaction's BEGIN and END is a position
		operations           => [qw(insert update delete truncate)] });

foreach my $format (keys %formats)
{
	foreach my $envelope (keys %envelopes)
	{
		my @topics = ('public.types', 'public.orders', $envelope eq 'full' ? 'transaction' : ());

		$pipelines{'1.1'}{"${format}_$envelope"} = {
			tables  => [qw(types orders)],
			topics  => [ map { "stored_${format}_$envelope.$_" } @topics ],
			options => { %{ $formats{$format} }, %{ $envelopes{$envelope} } } };
	}
}
$pipelines{'1.1'}{outbox_and_produce} = {
	tables  => ['outbox'],
	topics  => [ 'outbox.event.stored', 'stored_produced' ],
	options => { envelope => 'plain', tables => { outbox => { route => 'outbox', event_type_header => $true } } } };

#
# Version 1.2: each value of each new option that changes bytes, at least once
#
my %outbox = (id => 'n', route_by => 'kind', key => 'account', payload => 'body');

$pipelines{'1.2'} = {
	json_unwrapped => {
		tables  => [qw(types orders accounts)],
		options => {
			envelope => 'unwrapped', deletes => 'rewrite', conventions => 'debezium', key_format => 'string',
			add_fields => [qw(op table source.schema source.ts_ms:ts_ms)], add_headers => [qw(op source.table db:base)],
			rename => { note => 'remark', __deleted => 'gone' }, context_headers => $true, generated_columns => $true,
			scalars => 'debezium', decimals => 'string', times => 'isostring', binaries => 'hex', intervals => 'string',
			hstores => 'map', unknown_types => 'bytes', column_defaults => 'replace_null' } },
	connect_conventions => {
		tables  => [qw(types orders accounts)],
		topics  => [ map { "stored-connect__$_" } qw(public__types public__orders public__accounts transaction) ],
		options => {
			schemas => $true, conventions => 'debezium', default_key => 'primary_key',
			topic_prefix => 'stored-connect', topic_delimiter => '__', schema_names => 'avro',
			transaction_metadata => $true, topic_partitions => 1,
			scalars => 'debezium', decimals => 'double', times => 'connect', binaries => 'base64', hstores => 'map',
			column_defaults => 'schema' } },
	avro_unwrapped => {
		tables  => [qw(types orders accounts visits_1)],
		topics  => [ map { "stored_renamed.$_" } qw(types orders accounts visits_1) ],
		options => {
			format => 'avro', envelope => 'unwrapped', add_fields => [qw(op lsn:lsn)], toast => 'fetch',
			key_format => 'json', key_schemas => $true, partitions => 'leaf',
			topic_rules => [ { pattern => '.*\.(.*)', topic => 'stored_renamed.\1', rename_schemas => $true } ],
			scalars => 'debezium', times => 'microseconds', binaries => 'base64-url-safe', hstores => 'map',
			unknown_types => 'bytes', column_defaults => 'schema' } },
	protobuf_conventions => {
		tables  => [qw(types orders accounts)],
		options => {
			format => 'protobuf', confluent_decimal => $true, conventions => 'debezium', deletes => 'drop',
			rename => { note => 'remark' }, scalars => 'debezium', times => 'nanoseconds', intervals => 'string' } },
	json_schema_unwrapped => {
		tables  => [qw(types orders accounts)],
		options => {
			format => 'json_schema', envelope => 'unwrapped', deletes => 'drop', key_format => 'json',
			scalars => 'debezium', times => 'adaptive_time_microseconds', column_defaults => 'schema' } },
	bare_json_keys => {
		tables  => [qw(notes prices)],
		options => {
			envelope => 'unwrapped', deletes => 'null', key_format => 'json', bare_key => $true, scalars => 'debezium',
			tables => { notes => { children => $true, rename => { body => 'text' } } } } },
	bare_string_keys => {
		tables  => ['notes'],
		topics  => [ map { "stored_bare_string_keys.$_" } qw(public.notes snapshot) ],
		options => { key_format => 'string', bare_key => $true, snapshot_metadata => $true } },
	outboxes => {
		tables  => [qw(events expanded_events described_events)],
		topics  => [qw(stored_routed.paid stored_expanded stored_described)],
		options => {
			scalars => 'debezium',
			tables  => {
				events => { route => 'outbox', outbox => {
						%outbox, topic => 'stored.{value}', partition => 'lane', tombstones => $true,
						topic_rules => [ { pattern => 'stored\.(.*)', topic => 'stored_routed.\1' } ],
						headers => [ 'day', { event_type => 'action' } ],
						key_format => 'json', value_format => 'string' } },
				expanded_events => { route => 'outbox', outbox => {
						%outbox, topic => 'stored_expanded', headers => ['day'],
						fields => [ 'day', { type => 'action' } ],
						key_format => 'string', value_format => 'json', header_format => 'string', expand => $true } },
				described_events => { route => 'outbox', outbox => {
						%outbox, topic => 'stored_described', key_format => 'json_with_schema',
						value_format => 'json_with_schema', expand => $true, keep_nulls => $true,
						keep_empty_arrays => $true } } } } } };

# A binary that stores its records is compared with those of the releases before it.
my @versions = grep { !$storing || $_ le $storing } sort keys %pipelines;
my @names = map { sort keys %{ $pipelines{$_} } } @versions;

foreach my $version (@versions)
{
	foreach my $name (sort keys %{ $pipelines{$version} })
	{
		my $pipeline = $pipelines{$version}{$name};

		create_pipeline($node, "stored_$name", tables => $pipeline->{tables}, settle => 0,
			options => { topic_partitions => 3, %{ $pipeline->{options} } });
	}
}
settle($node, "stored_$_") foreach @names;

query($node, <<"SQL");
INSERT INTO types VALUES (3, $usual), (4, $extreme);
INSERT INTO types VALUES (5);
UPDATE types SET c0 = false WHERE n = 3;
DELETE FROM types WHERE n = 4;

BEGIN;
INSERT INTO orders VALUES (E's\\u00fcd', '2020-03-01', 2, 5, repeat('x', 2100)), ('west', '2020-03-02', 3, 0, 'short');
UPDATE orders SET "total sum" = 25 WHERE n = 2;
COMMIT;
UPDATE orders SET n = 4 WHERE n = 3;
DELETE FROM orders WHERE n = 1;

BEGIN;
INSERT INTO outbox VALUES ('a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a01', 'stored', '42', 'Paid', '{"total": 19.90}'),
	('a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a02', 'stored', '43', 'Forgotten', NULL);
SET LOCAL transactional_kafka.default_pipeline = stored_outbox_and_produce;
SELECT kafka.produce('stored_produced', 'text', key => 'a', headers => '{"h": "1", "i": null}');
SELECT kafka.produce('stored_produced', '\\x00ff'::bytea, key => '\\x01'::bytea);
SELECT kafka.produce('stored_produced', '{"b": 1, "a": [1.50]}'::jsonb, partition => 2);
COMMIT;

INSERT INTO accounts (n, email, state, since) VALUES (1, 'a\@example.com', NULL, NULL);
INSERT INTO accounts VALUES (2, 'b\@example.com', 20, 'open', 7, '2016-11-04 13:51:30+02');
UPDATE accounts SET email = 'c\@example.com' WHERE n = 2;
DELETE FROM accounts WHERE n = 1;
INSERT INTO visits VALUES (1);
INSERT INTO prices VALUES (19.90), ('NaN');
INSERT INTO old_notes VALUES ('old', 'inherited', 1);
INSERT INTO notes VALUES (E'\\u00e9"', 'quoted');
UPDATE notes SET title = 'second' WHERE title = 'first';
DELETE FROM notes WHERE title = 'second';

INSERT INTO events VALUES
	('a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a03', 'paid', 42, 'a"b', '2016-11-04', 2,
		'{"a": 19.90, "b": null, "c": [], "d": [{"x": 1}, {"y": 2}]}'),
	('a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a04', 'paid', 43, NULL, NULL, NULL, NULL);
INSERT INTO expanded_events TABLE events;
INSERT INTO described_events TABLE events;

SELECT pg_replication_origin_create('elsewhere'), pg_replication_origin_session_setup('elsewhere');
BEGIN;
SELECT pg_replication_origin_xact_setup('1/20', now());
INSERT INTO notes VALUES ('replicated', NULL);
COMMIT;
SQL

# A TOASTed value can be fetched only before the TRUNCATE.
settle($node, "stored_$_") foreach @names;
query($node, 'TRUNCATE orders');
settle($node, "stored_$_") foreach @names;

# Returns a key or value as lines. A schema stands before its first use, and only there. $format is the pipeline's
# option, which keys need not follow.
sub show_bytes
{
	my ($label, $bytes, $format, $seen) = @_;

	return "$label is null" unless defined $bytes;
	if ($bytes =~ /\A\{"schema":/)
	{
		my ($schema, $rest) = $bytes =~ /\A\{"schema":(.*?)(,"payload":.*)\z/s or die "no schema in $bytes";
		my $id = unpack 'N', md5($schema);

		return (($seen->{$id}++ ? () : "schema $id " . escape($schema)), qq($label {"schema":<$id>) . show_json($rest));
	}
	return "$label " . show_json($bytes) unless $format && $bytes =~ /\A\0/;

	my $id = unpack 'xN', $bytes;
	my ($subject, $schema) = split / /, slurp_file("$schemas/$id"), 2;
	my $show = { avro => \&show_avro, protobuf => \&show_protobuf, json_schema => \&show_json }->{$format};

	return (($seen->{$id}++ ? () : "schema $id $subject " . escape($schema)), "$label " . $show->($bytes, $schema));
}

sub show_topic
{
	my ($topic, $format) = @_;
	my (%seen, @lines);

	foreach my $record (read_bytes($topic))
	{
		push @lines, "record of $topic in partition $record->{partition}",
		  length $record->{headers} ? 'headers ' . show_headers($record->{headers}) : (),
		  map { show_bytes($_, $record->{$_}, $format, \%seen) } qw(key value);
	}
	die "$topic has no records" unless @lines;
	return @lines;
}

foreach my $version (@versions)
{
	foreach my $name (sort keys %{ $pipelines{$version} })
	{
		my $pipeline = $pipelines{$version}{$name};
		my $topics = $pipeline->{topics} // [ map { "stored_$name.public.$_" } @{ $pipeline->{tables} } ];
		my @lines = map { show_topic($_, $pipeline->{options}{format}) } @$topics;

		if ($storing && $version eq $storing)
		{
			append_to_file("$stored/$version/$name.txt", join '', map { "$_\n" } @lines);
			next;
		}
		is_deeply(\@lines, [ split /\n/, slurp_file("$stored/$version/$name.txt") ],
			"$name: the bytes are those of version $version");
	}
}
is(extension_version($node), $storing, "the records that are stored come from version $storing") if $storing;

done_testing();
