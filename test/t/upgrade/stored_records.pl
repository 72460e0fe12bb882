# Records keep their bytes: keys, values, headers, partitions and schemas, in each format and envelope. Each folder of
# test/t/upgrade/records has what the binary of a release made of the statements below, with the options that were new
# in it. After a change of these statements, "make stored-records" runs this file with each of the binaries
# (TK_STORED_VERSION), and stores the records anew (in TK_RECORDS).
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
my $stored = $storing ? $ENV{TK_RECORDS} : dirname(__FILE__) . '/records';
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

my $node = new_node('main', "client_min_messages = warning\nmax_worker_processes = 64\nmax_replication_slots = 64");
create_server($node, options => { 'schema.registry.url' => $registry->url, 'message.max.bytes' => 1_000_000 });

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

#
# Version 1.3: the same for its options, and the records of its functions
#
my @tenants = map { "tenant_$_.items" } 1, 2;
my %by_tenant = (pattern => '.*\.tenant_(\d+)\.items', rename_schemas => $true, key_field => 'tenant');

# A pipeline with these options and members of the rule. It has bigints as strings, and two tenants in one topic.
sub plan_tenants
{
	my ($name, $options, %rule) = @_;
	my $topic = "stored_$name.items";

	return $name => {
		tables  => [ 'counters', @tenants ],
		topics  => [ "stored_$name.public.counters", $topic ],
		options => { %$options, bigints => 'string', topic_rules => [ +{ %by_tenant, topic => $topic, %rule } ] } };
}

# Each of these tables has a column of one type, whose null, usual value and extreme value choose partitions.
my @spread = 0 .. $#types;
my @spread_tables = map { "by_c$_" } @spread;

$pipelines{'1.3'} = {
	(map { plan_tenants("${_}_tenants", { %{ $formats{$_} }, envelope => 'plain' }, key_value => '\1') } keys %formats),
	plan_tenants('string_key_tenants', { key_format => 'string', envelope => 'unwrapped', add_fields => ['lsn:lsn'] }),
	plan_tenants(
		'debezium_tenants',
		{ format => 'avro', key_format => 'json', scalars => 'debezium', column_defaults => 'schema' },
		key_pattern => '.*\.(t)enant_(\d+)\..*', key_value => '\2-\1'),
	partition_by_types => {
		tables  => \@spread_tables,
		topics  => ['stored_spread'],
		options => {
			envelope => 'unwrapped', topic_partitions => 31,
			tables   => { map { ($_ => { topic => 'stored_spread', partition_by => ['c'] }) } @spread_tables } } },
	partition_by => {
		tables  => [qw(parcels secret_parcels)],
		options => {
			topic_partitions => 7,
			tables => {
				parcels        => { partition_by => [qw(region customer)] },
				secret_parcels => { partition_by => ['region'], mask => { region => 'hash' } } } } },
	skip_unchanged => {
		tables  => ['parcels'],
		options => { skip_unchanged => $true, tables => { parcels => { mask => { note => 'omit' } } } } },
	(
		map {
			("shared_keys_$_" => {
					tables  => ['seats'],
					options => {
						envelope => 'plain', resend_shared_keys => $_ eq 'resent' ? $true : JSON::PP::false,
						tables   => { seats => { key => ['seat'] } } } })
		} qw(resent unsent)),
	set_replica_identity => {
		tables  => [qw(indexed keyless)],
		options => { set_replica_identity => $true, topic_partitions => 1 } },    # no key chooses a partition
	set_headers          => {
		tables  => [qw(traced traced_outbox)],
		topics  => [qw(stored_set_headers.public.traced stored_traced_events stored_traced_produced)],
		options => {
			metadata_headers => $true,
			tables => { traced_outbox => { route => 'outbox', outbox => { topic => 'stored_traced_events' } } } } },
	sent_again    => { tables => ['mended'], options => { metadata_headers => $true } },
	auto_repaired => { tables => ['migrated'], options => { envelope => 'plain', auto_repair => 'all' } },
	watermarks    => {
		tables    => ['marked'],
		watermark => 'stored_watermarks.watermark',
		options   => { watermark_interval => '1s', topic_partitions => 1, source_name => 'east' } } };

sub create_tables_of_1_3
{
	my $spread = join '', map { "CREATE TABLE by_c$_ (n int PRIMARY KEY, c $types[$_][0]);" } @spread;
	my $full = join '', map { "ALTER TABLE $_ REPLICA IDENTITY FULL;" } @spread_tables,
	  qw(parcels secret_parcels seats);

	query($node, <<"SQL");
CREATE USER MAPPING FOR PUBLIC SERVER kafka OPTIONS (mask_key '0123456789abcdef0123456789abcdef');
CREATE TYPE counted AS (total bigint, unit text);
CREATE TABLE counters (n bigint PRIMARY KEY, total bigint DEFAULT 7, totals bigint[], part counted, small int);
INSERT INTO counters VALUES (1, 9007199254740993, '{1,NULL}', '(2,kg)', 3);
CREATE SCHEMA tenant_1 CREATE TABLE items (n int PRIMARY KEY, name text);
CREATE SCHEMA tenant_2 CREATE TABLE items (n int PRIMARY KEY, name text);
INSERT INTO tenant_1.items VALUES (1, 'copied');
CREATE TABLE parcels (n int PRIMARY KEY, region text, customer bigint, note text);
CREATE TABLE secret_parcels (LIKE parcels INCLUDING ALL);
INSERT INTO parcels VALUES (1, 'north', 42, 'copied');
CREATE TABLE seats (n int PRIMARY KEY, seat int NOT NULL);
CREATE TABLE indexed (n int NOT NULL, code text NOT NULL UNIQUE, UNIQUE (n, code));
CREATE TABLE keyless (n int, note text);
CREATE TABLE traced (n int PRIMARY KEY);
CREATE TABLE traced_outbox (LIKE outbox INCLUDING ALL);
CREATE TABLE mended (n int PRIMARY KEY, note text);
CREATE TABLE migrated (n int PRIMARY KEY);
CREATE TABLE marked (n int PRIMARY KEY);
$spread
$full
SQL
	return;
}

# The rows of the tables by_c* are numbered through, so that the records of their one topic tell the type.
sub write_rows_of_1_3
{
	query($node, join '', map { sprintf "INSERT INTO by_c%d VALUES (%1\$d0, NULL), (%1\$d1, E'%s'), (%1\$d2, E'%s');",
				$_, @{ $types[$_] }[ 1, 2 ] } @spread);
	query($node, <<'SQL');
INSERT INTO counters VALUES (-9223372036854775808, NULL, '{}', '(,)', NULL);
DELETE FROM counters WHERE n = 1;
INSERT INTO tenant_2.items VALUES (1, 'inserted');
UPDATE tenant_1.items SET n = 2;
DELETE FROM tenant_2.items;

INSERT INTO parcels VALUES (2, 'south', 42, NULL), (3, NULL, -1, NULL), (4, E's\u00fcd', NULL, NULL);
INSERT INTO secret_parcels TABLE parcels ORDER BY n;
UPDATE parcels SET note = 'only this' WHERE n = 1;
UPDATE parcels SET customer = 43 WHERE n = 2;
DELETE FROM parcels WHERE n = 3;

INSERT INTO seats VALUES (1, 1), (2, 2);
UPDATE seats SET seat = 3 - seat;
INSERT INTO indexed VALUES (1, 'a');
UPDATE indexed SET code = 'b';
INSERT INTO keyless VALUES (1, 'a');
UPDATE keyless SET note = 'b';
DELETE FROM keyless;

BEGIN;
INSERT INTO traced VALUES (1);
SELECT kafka.set_headers('{"trace": "a b", "count": 1.50, "flag": true, "none": null, "id": "not the event"}');
INSERT INTO traced VALUES (2);
DELETE FROM traced WHERE n = 1;
INSERT INTO traced_outbox VALUES ('a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a05', 'order', '42', 'Paid', '{}');
SELECT kafka.produce('stored_traced_produced', 'text', 'a', '{"trace": "own"}', pipeline => 'stored_set_headers');
SELECT kafka.set_headers('{}');
INSERT INTO traced VALUES (3);
COMMIT;

INSERT INTO mended VALUES (1, 'truncated');
INSERT INTO migrated VALUES (1);
INSERT INTO marked VALUES (1);
SQL
	return;
}

# Each step sends a single record, because a repair sends its rows and deletes in no fixed order.
sub send_again_in_1_3
{
	query($node, <<'SQL');
SET client_min_messages = error;
TRUNCATE mended;
INSERT INTO mended VALUES (2, 'sent again');
CALL kafka.repair('stored_sent_again', 'mended', delete_stale => true);
CALL kafka.resync_where('stored_sent_again', 'mended', 'n = 2');
SQL
	foreach my $migration ('ALTER TABLE migrated ADD c int DEFAULT 1', 'TRUNCATE migrated')
	{
		query($node, "SET client_min_messages = error; $migration");
		wait_until { !query($node, q(SELECT count(*) FROM kafka.warnings WHERE pipeline = 'stored_auto_repaired')) }
		'the automatic repair';
	}
	return;
}

#
# Version 1.5: its two options, on tables of the earlier versions
#
$pipelines{'1.5'} = {
	column_rules => {
		tables  => [qw(accounts parcels)],
		options => {
			format => 'avro', scalars => 'debezium', column_defaults => 'schema',
			column_rules => [
				{ pattern => '.*\.(email|customer)',      mask => 'hash' },
				{ pattern => '.*\.region',                mask => { truncate => 2 } },
				{ pattern => 'public\.accounts\.state',   mask => { replace  => '***' } },
				{ pattern => '.*\.(n|balance)',           mask => 'none' },
				{ pattern => '.*',                        mask => 'omit' } ] } },
	continue_source => {
		tables  => ['notes'],
		options => { metadata_headers => $true, continue_source => { database => 'shop', lsn_shift => 1000 } } } };

#
# Version 1.6: cut_large_values, for a snapshot, new rows and old rows. A record may have about 1 MB.
#
my %cut_layouts = (
	json     => {},
	debezium => { format => 'avro', scalars => 'debezium' },
	plain    => { format => 'protobuf', envelope => 'plain' });
$pipelines{'1.6'}{"cut_$_"} =
  { tables => ['articles'], options => { cut_large_values => $true, %{ $cut_layouts{$_} } } }
  foreach keys %cut_layouts;

sub create_tables_of_1_6
{
	query($node, <<'SQL');
CREATE TABLE articles (n int PRIMARY KEY, title text, body text NOT NULL, scan bytea);
ALTER TABLE articles REPLICA IDENTITY FULL;
INSERT INTO articles VALUES (1, 'copied', repeat('x', 1100000), NULL);
SQL
	return;
}

sub write_rows_of_1_6
{
	query($node, <<'SQL');
INSERT INTO articles VALUES (2, repeat('kept', 70), repeat('x', 1100000), repeat('y', 1200000)::bytea);
UPDATE articles SET body = 'short' WHERE n = 1;
DELETE FROM articles WHERE n = 2;
SQL
	return;
}

#
# Version 1.7: the headers that name changed columns, logical messages, and table_rules
#
my %message_layouts = (
	json     => { transaction_metadata => $true },
	debezium => { format => 'avro', scalars => 'debezium' },
	plain    => { format => 'protobuf', envelope => 'plain' });
$pipelines{'1.7'} = {
	changed_headers => {
		tables  => ['tickets'],
		options => { changed_header => 'changed', unchanged_header => 'unchanged' } },
	table_rules => {
		tables  => ['tickets'],
		topics  => ['stored_ruled_tickets'],
		options => { resend_history => JSON::PP::false, table_rules => [ {
					pattern => 'public[.]tick.*',
					options => { topic => 'stored_ruled_tickets', mask => { owner => { truncate => 1 } } } } ] } },
	map {
		("messages_$_" => {
				tables  => ['tickets'],
				topics  => ["stored_messages_$_.message"],
				options => { messages => 'ticket.*', %{ $message_layouts{$_} } } })
	} keys %message_layouts };

sub create_tables_of_1_7
{
	query($node, <<'SQL');
CREATE TABLE tickets (n int PRIMARY KEY, owner text, state text);
ALTER TABLE tickets REPLICA IDENTITY FULL;
INSERT INTO tickets VALUES (1, 'Ann', 'copied');
SQL
	return;
}

sub write_rows_of_1_7
{
	query($node, <<'SQL');
BEGIN;
INSERT INTO tickets VALUES (2, 'Bob', 'open');
SELECT pg_logical_emit_message(true, 'ticket', '{"n":2}'), pg_logical_emit_message(true, 'tickets', '\x00ff'::bytea);
COMMIT;
UPDATE tickets SET state = 'closed' WHERE n = 2;
UPDATE tickets SET n = 3, owner = NULL WHERE n = 1;
DELETE FROM tickets WHERE n = 2;
SQL
	return;
}

#
# Version 1.8: its two options, on a table of an earlier version
#
$pipelines{'1.8'} = {
	column_types => { tables => ['accounts'], options => { schemas => $true, column_types => $true } },
	microseconds => { tables => ['accounts'], options => { time_precision => 'microseconds' } },
	milliseconds => { tables => ['accounts'], options => { format => 'avro', time_precision => 'milliseconds' } } };

#
# Version 2.0: its defaults for TOASTed values, generated columns and children, and a table's own topic_partitions.
# A repair after the last TRUNCATE would race with the reading of the topics.
#
$pipelines{'2.0'} = {
	defaults      => { tables => [qw(orders accounts notes)], options => { auto_repair => 'off' } },
	avro_defaults => { tables => [qw(orders accounts notes)], options => { auto_repair => 'off', format => 'avro' } },
	table_partitions => {
		tables  => [qw(notes parcels)],
		options => { children => JSON::PP::false, tables => { parcels => { topic_partitions => 11 } } } } };

# Returns the options that a pipeline of this release has after the update. Version 2.0 has changed "toast" for the
# existing pipelines too.
sub convert_options
{
	my ($version, $options) = @_;
	my $is_before_2_0 = $version lt '2.0';
	my $given = quote(JSON::PP->new->ascii->encode({ $is_before_2_0 ? (toast => 'placeholder') : (), %$options }));
	my $note = quote($is_before_2_0 ? '{}' : '{"old_defaults": {}}');

	return JSON::PP::decode_json(query($node, "SELECT options FROM kafka.convert_options('heir', $given, $note)"));
}

# A binary that stores its records is compared with those of the releases before it.
my @versions = grep { !$storing || $_ le $storing } sort keys %pipelines;
my @names = map { sort keys %{ $pipelines{$_} } } @versions;
my $has_1_3 = $versions[-1] ge '1.3';
my $has_1_6 = $versions[-1] ge '1.6';
my $has_1_7 = $versions[-1] ge '1.7';
my $has_2_0 = $versions[-1] ge '2.0';

create_tables_of_1_3() if $has_1_3;
create_tables_of_1_6() if $has_1_6;
create_tables_of_1_7() if $has_1_7;
foreach my $version (@versions)
{
	foreach my $name (sort keys %{ $pipelines{$version} })
	{
		my $pipeline = $pipelines{$version}{$name};
		my $options = { topic_partitions => 3, %{ $pipeline->{options} } };

		create_pipeline($node, "stored_$name", tables => $pipeline->{tables}, settle => 0,
			options => $has_2_0 ? convert_options($version, $options) : $options);
	}
}
settle($node, "stored_$_") foreach @names;

if ($has_1_3)
{
	write_rows_of_1_3();
	settle($node, "stored_$_") foreach qw(sent_again auto_repaired);
	send_again_in_1_3();
}
write_rows_of_1_6() if $has_1_6;
write_rows_of_1_7() if $has_1_7;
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

# Returns the first watermark after the snapshot that names an offset. The offset is hidden, because it depends on the
# number of Kafka's transactions.
sub show_watermark
{
	my ($topic) = @_;
	my $record = wait_until { (grep { $_->{value} =~ /false,"offsets":\{"/ } read_bytes($topic))[0] } 'a watermark';

	return "watermark of $topic in partition $record->{partition}",
	  length $record->{headers} ? 'headers ' . show_headers($record->{headers}) : (),
	  map { s/(?<="\d":)\d+/#/gr } map { show_bytes($_, $record->{$_}) } qw(key value);
}

foreach my $version (@versions)
{
	foreach my $name (sort keys %{ $pipelines{$version} })
	{
		my $pipeline = $pipelines{$version}{$name};
		my $topics = $pipeline->{topics} // [ map { "stored_$name.public.$_" } @{ $pipeline->{tables} } ];
		my @lines = map { show_topic($_, $pipeline->{options}{format}) } @$topics;

		push @lines, show_watermark($pipeline->{watermark}) if $pipeline->{watermark};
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
