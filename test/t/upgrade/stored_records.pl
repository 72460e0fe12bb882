# The records of version 1.1 keep their bytes: keys, values, headers, partitions and schemas, in each format and envelope.
# test/upgrade/records has what the binary of 1.1 made of the statements below. After a change of these statements,
# "make stored-records" runs this file with that binary, and stores the records anew.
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

local $ENV{TK_STAGE} = $ENV{TK_STORE} ? "$ENV{TK_RELEASES}/1.1" : $ENV{TK_STAGE};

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
SQL

my %formats = (
	json        => {},
	connect     => { schemas => JSON::PP::true },
	avro        => { format  => 'avro' },
	protobuf    => { format  => 'protobuf' },
	json_schema => { format  => 'json_schema' });
my %envelopes = (
	debezium => {},
	plain    => { envelope => 'plain' },
	full     => {
		scalars              => 'debezium',
		metadata_headers     => JSON::PP::true,
		transaction_metadata => JSON::PP::true,
		source_name          => 'origin',
		topic_partitions     => 1,    # the key of a transaction's BEGIN and END is a position
		operations           => [qw(insert update delete truncate)] });
my %topics;

foreach my $format (sort keys %formats)
{
	foreach my $envelope (sort keys %envelopes)
	{
		my $name = "stored_${format}_$envelope";

		create_pipeline($node, $name, tables => [qw(types orders)],
			options => { topic_partitions => 3, %{ $formats{$format} }, %{ $envelopes{$envelope} } });
		$topics{"${format}_$envelope"} =
		  [ "$name.public.types", "$name.public.orders", $envelope eq 'full' ? "$name.transaction" : () ];
	}
}

create_pipeline($node, 'stored_outbox', tables => ['outbox'], options => {
		envelope => 'plain', topic_partitions => 3,
		tables   => { outbox => { route => 'outbox', event_type_header => JSON::PP::true } } });
$topics{outbox_and_produce} = [ 'outbox.event.stored', 'stored_produced' ];
settle($node, $_) foreach split /\n/, query($node, 'SELECT pipeline FROM kafka.pipelines');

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
SELECT kafka.produce('stored_produced', 'text', key => 'a', headers => '{"h": "1", "i": null}', pipeline => 'stored_outbox');
SELECT kafka.produce('stored_produced', '\\x00ff'::bytea, key => '\\x01'::bytea, pipeline => 'stored_outbox');
SELECT kafka.produce('stored_produced', '{"b": 1, "a": [1.50]}'::jsonb, partition => 2, pipeline => 'stored_outbox');
COMMIT;

TRUNCATE orders;
SQL
is(query($node, q(SELECT kafka.wait_for(timeout => '240s'))), 't', 'all is in Kafka');

# Returns a key or value as lines. A schema stands before its first use, and only there.
sub show_bytes
{
	my ($label, $bytes, $format, $seen) = @_;

	return "$label is null" unless defined $bytes;
	if ($format eq 'connect')
	{
		my ($schema, $rest) = $bytes =~ /\A\{"schema":(.*?)(,"payload":.*)\z/s or die "no schema in $bytes";
		my $id = unpack 'N', md5($schema);

		return (($seen->{$id}++ ? () : "schema $id " . escape($schema)), qq($label {"schema":<$id>) . show_json($rest));
	}
	return "$label " . show_json($bytes) unless $formats{$format}{format};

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

foreach my $name (sort keys %topics)
{
	my $format = $name eq 'outbox_and_produce' ? 'json' : $name =~ s/_[a-z]+$//r;
	my @lines = map { show_topic($_, $format) } @{ $topics{$name} };

	if ($ENV{TK_STORE})
	{
		append_to_file("$ENV{TK_STORE}/$name.txt", join '', map { "$_\n" } @lines);
		next;
	}
	is_deeply(\@lines, [ split /\n/, slurp_file(dirname(__FILE__) . "/../../upgrade/records/$name.txt") ],
		"$name: the bytes are those of version 1.1");
}
is(extension_version($node), '1.1', 'the records that are stored come from version 1.1') if $ENV{TK_STORE};

done_testing();
