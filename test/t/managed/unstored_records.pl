# The schemas "kept" and "lent" have the same tables, and the relay stores only the first. Their snapshots and changes
# become the same bytes, apart from names, times and positions. A snapshot of the source has the usual remedies
# for a row that can't be sent, and can be cancelled or left out.
use strict;
use warnings;

use KafkaRequest ();
use ManagedSource;
use RecordBytes;
use SchemaRegistry;
use Test::More;
use TransactionalKafka;

# A repair would delete the keys of a truncated table while its topics are compared. It would also read the large rows
# again, and use up the rate of a snapshot.
use_options(auto_repair => 'off');

my $source   = new_source('source');
my $relay    = new_relay('relay');
my $registry = SchemaRegistry->new;
my @schemas  = qw(kept lent);
my %shows    = (AVRO => \&show_avro, PROTOBUF => \&show_protobuf, JSON => sub { show_json($_[0]) });
my %schema_of;

sub run_in_both
{
	my ($sql) = @_;

	query($source, join '; ', 'BEGIN', (map { "SET search_path = $_, public; $sql" } @schemas), 'COMMIT');
	catch_up($relay);
	return;
}

# The schema's text takes the place of its id.
sub show_part
{
	my ($bytes) = @_;

	return 'null' unless defined $bytes;
	my ($id, $rest) = $bytes =~ /\A\0(....)(.*)/s or return show_json($bytes);
	my $schema = $schema_of{$id} //= ($registry->ask(GET => 'schemas/ids/' . unpack 'N', $id))[1];
	return $shows{ $schema->{schemaType} // 'AVRO' }->("\0" x 5 . $rest, $schema->{schema}) . $schema->{schema};
}

# The order of the snapshots' ends depends on timing, and so do their headers.
sub show_topic
{
	my ($topic) = @_;

	return map { s/kept/lent/gr } sort map { "$_->{key} $_->{value}" } read_bytes($topic) if $topic =~ /snapshot$/;
	return map { s/kept/lent/gr }
	  map { join ' ', show_part($_->{key}), show_part($_->{value}), show_headers($_->{headers}) } read_bytes($topic);
}

query($source, q(CREATE TYPE mood AS ENUM ('sad', 'glad'); CREATE TYPE pair AS (a int, b text);
	CREATE DOMAIN amount AS numeric(8, 2); CREATE EXTENSION hstore));
query($source, "CREATE SCHEMA $_; SET search_path = $_, public; " . <<'SQL') foreach @schemas;
CREATE TABLE typed (k int PRIMARY KEY, gone int, v int NOT NULL DEFAULT 0, mail text DEFAULT 'a"b\c',
	n numeric DEFAULT 1.500, f float8 DEFAULT pi(), r real DEFAULT '-0', big bigint DEFAULT 9007199254740993,
	a amount DEFAULT 7, m mood[] DEFAULT '[2:3]={sad,NULL}', p pair DEFAULT '(1,"")', h hstore DEFAULT 'a=>NULL',
	j json DEFAULT '{"a" : 1}', jb jsonb DEFAULT '[1.0]', b bytea DEFAULT '\x00ff', bits varbit DEFAULT '101',
	d date DEFAULT '2020-02-03', t timetz DEFAULT '01:02+03', at timestamptz DEFAULT '2020-02-03 04:05:06.789+05',
	i interval DEFAULT '-1 month +2 days -3 s', cash money DEFAULT 12.5, span int4range DEFAULT '[1,5]',
	net inet DEFAULT '::1', spot point DEFAULT '(0.1,2)', yes boolean DEFAULT true, nothing text,
	pin char(6) DEFAULT 'x');
ALTER TABLE typed DROP gone;
CREATE TABLE tree (k int PRIMARY KEY, v int, doc text) PARTITION BY RANGE (k);
CREATE TABLE leaf (doc text, v int, k int NOT NULL);
ALTER TABLE tree ATTACH PARTITION leaf FOR VALUES FROM (0) TO (10);
CREATE TABLE rest PARTITION OF tree DEFAULT;
ALTER TABLE tree REPLICA IDENTITY FULL, ALTER doc SET STORAGE EXTERNAL;
ALTER TABLE leaf REPLICA IDENTITY FULL;
ALTER TABLE rest REPLICA IDENTITY FULL;
CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload jsonb);
SQL
query($source, q(CREATE TABLE docs (k int PRIMARY KEY, doc text);
	INSERT INTO docs SELECT g, repeat('x', CASE WHEN g IN (20, 22) THEN 9000000 ELSE 9 END)
	FROM generate_series(1, 30) g;
	CREATE TABLE many (k int PRIMARY KEY); INSERT INTO many SELECT generate_series(1, 20000)));
query($source, "ALTER DATABASE postgres SET $_")
  foreach q(DateStyle = 'SQL, DMY'), 'IntervalStyle = sql_standard', 'extra_float_digits = -5', 'bytea_output = escape';
query($relay, 'ALTER SERVER kafka OPTIONS ("schema.registry.url" ' . quote($registry->url) . ')');
query($relay,
	q(CREATE USER MAPPING FOR PUBLIC SERVER kafka OPTIONS (mask_key 'a secret that has more than 32 characters')));
create_relay($relay, 'ur', $source, q(options => '{"store": "kept[.].*"}'));

my %filters = $relay->pg_version < 15 ? () :
  (typed => { where => 'k <> 2', columns => { except => ['pin'] } }, tree => { where => 'v <> 1' });
my %cases = (
	metadata => { metadata_headers => \1, transaction_metadata => \1, snapshot_metadata => \1, source_name => 'shard',
		changed_header => 'changed', unchanged_header => 'unchanged',
		operations => [qw(insert update delete truncate)], continue_source => \1 },
	debezium => { conventions => 'debezium', scalars => 'debezium', schemas => \1, context_headers => \1,
		column_defaults => 'replace_null', decimals => 'string', times => 'connect', binaries => 'hex',
		intervals => 'string', hstores => 'map', unknown_types => 'bytes' },
	plain => { envelope => 'plain', bigints => 'string', bare_key => \1, key_format => 'string', tables => \%filters,
		time_precision => 'milliseconds' },
	unwrapped => { envelope => 'unwrapped', deletes => 'rewrite', add_fields => [qw(op table source.snapshot)],
		add_headers => ['op'], rename => { v => 'w' }, skip_unchanged => \1, partitions => 'leaf' },
	avro => { format => 'avro', toast => 'fetch', tombstones => \0,
		column_rules => [ { pattern => '.*doc', mask => 'hash' } ],
		tables => { typed => { mask => { mail => { truncate => 2 }, pin => 'omit', at => 'hash' } } } },
	protobuf => { format => 'protobuf', tables => { tree => { key => [qw(v k)], partition_by => ['k'] } } },
	schema   => { format => 'json_schema', operations => [qw(insert delete)] },
	pgoutput => { tables => \%filters });

query($relay, q(ALTER SYSTEM SET transactional_kafka.pgoutput_pipelines = 'kept_pgoutput,lent_pgoutput'));
$relay->reload;
foreach my $case (sort keys %cases)
{
	my $options = $cases{$case};
	my $tree    = $options->{partitions} ? 'leaf' : 'tree';

	run_in_both(q(TRUNCATE typed, tree, outbox; INSERT INTO typed VALUES (1), (2), (3);
		INSERT INTO tree SELECT g, g, repeat('doc', 1000) FROM generate_series(1, 3) g;
		INSERT INTO outbox VALUES (1, 'a', 'b', 'made', '{"n": 1}')));
	foreach my $schema (@schemas)
	{
		my %tables = (%{ $options->{tables} // {} },
			outbox => { route => 'outbox', event_type_header => \1, outbox => { topic => "${schema}_$case.events" } });

		create_pipeline($relay, "${schema}_$case", settle => 0,
			tables => [ map { "$schema.$_" } 'typed', $tree, 'outbox' ],
			options => { %$options, topic_partitions => 1,
				tables => { map { ("$schema.$_" => $tables{$_}) } keys %tables } });
	}
	catch_up($relay);
	run_in_both(q(INSERT INTO typed (k, mail) VALUES (4, NULL); UPDATE typed SET v = 1;
		UPDATE typed SET k = 5 WHERE k = 2; DELETE FROM typed WHERE k = 3; UPDATE tree SET v = v;
		UPDATE tree SET v = v - 1; UPDATE tree SET k = 11 WHERE k = 1; DELETE FROM tree WHERE k = 3;
		INSERT INTO outbox VALUES (2, 'a', 'b', 'paid', '{"n": 2}'); DELETE FROM outbox));
	query($relay, "CALL kafka.resync_where('${_}_$case', '$_.typed', 'k = 4')") foreach @schemas;
	catch_up($relay);
	run_in_both('TRUNCATE typed');
	foreach my $topic ('kept.typed', "kept.$tree", 'events',
		$options->{snapshot_metadata} ? qw(snapshot transaction) : ())
	{
		my @expected = show_topic("kept_$case.$topic") or die "$case has no record in $topic";

		is_deeply([ show_topic("kept_$case.$topic" =~ s/kept/lent/gr) ], \@expected, "$case: $topic");
	}
	query($relay, "CALL kafka.drop_pipeline('${_}_$case', force => true)") foreach @schemas;
}
is(query($relay, q(SELECT pg_relation_size('kept.leaf') > 0, pg_relation_size('lent.leaf'))), 't|0',
	'only one of the schemas is stored');

sub list_keys { return join ' ', map { $_->{key} =~ /(\d+)/ } consume($_[0]); }

my $small = join ' ', 1 .. 19, 21, 23 .. 30;
create_pipeline($relay, 'ur_skip', tables => ['docs'], settle => 0, options => { topic_partitions => 1 });
foreach my $key (20, 22)
{
	wait_for_state($relay, 'ur_skip', 'failed');
	like(try_sql($relay, q(CALL kafka.skip('ur_skip'))), qr/an existing row of table "public.docs", key \{"k":$key\}/,
		"skip() names the large row $key");
}
catch_up($relay);
is(list_keys('ur_skip.public.docs'), $small, '... and the snapshot has each other row once');

create_pipeline($relay, 'ur_letter', tables => ['docs'],
	options => { topic_partitions => 1, undeliverable => 'dead_letter' });
is(list_keys('ur_letter.public.docs'), $small, 'with dead letters nothing stops');
is(list_keys('ur_letter.dead_letter'), '20 22', '... and each large row has one');

create_pipeline($relay, 'ur_none', tables => ['many'], options => { snapshot => 'none' });
query($source, 'UPDATE many SET k = k WHERE k = 5');
catch_up($relay);
is(list_keys('ur_none.public.many'), '5', 'without a snapshot only the change comes');
$relay->stop;
cmp_ok(count_scanned($source, 'many'), '<', 10, '... and nothing has scanned the table');
$relay->start;
catch_up($relay);

# One range is held when the snapshot is cancelled. No other read may be under way, because all share the rate.
# The supervisor writes no notes while it is held, and with "confirm": "kafka" settle() would wait for them.
query($relay, q(CALL kafka.alter_relay('ur', options => '{"confirm": "disk"}')));
catch_up($relay);
query($relay, q(ALTER SYSTEM SET transactional_kafka.max_read_rate = '1kB'));
$relay->reload;
create_pipeline($relay, 'ur_cancel', tables => ['many'], settle => 0, options => { topic_partitions => 1 });
wait_until { query($relay, 'SELECT sum(rows) FROM kafka.stat_progress_snapshots') } 'the first rows';
set_failpoint($relay, 'relay-supply-held:wait');
wait_until { logged($relay, qr/fail-point "relay-supply-held" waits/) } 'a held range';
like(try_sql($relay, q(SELECT kafka.cancel_snapshot('ur_cancel'))), qr/leaves out .* of table public.many/,
	'cancel_snapshot() says what it leaves out');
settle($relay, 'ur_cancel');
my $sent = list_keys('ur_cancel.public.many');
query($relay, 'ALTER SYSTEM RESET transactional_kafka.max_read_rate');
set_failpoint($relay, '');
query($source, 'INSERT INTO many VALUES (0)');
catch_up($relay);
is(list_keys('ur_cancel.public.many'), "$sent 0", '... and then only changes come');
is(query($relay, q(SELECT kind FROM kafka.warnings WHERE pipeline = 'ur_cancel')), 'rows_missing',
	'... with a warning');
query($relay, q(SELECT kafka.resync('ur_cancel')));
catch_up($relay);
ok(list_keys('ur_cancel.public.many') eq join(' ', $sent, 0, 0 .. 20000), 'a resync begins at the first row');
is(query($relay, q(SELECT kind FROM kafka.warnings WHERE pipeline = 'ur_cancel')), '', '... and settles the warning');

# Only the broker knows that the first fetched row is too large.
query($relay, q(CALL kafka.drop_pipeline('ur_skip', force => true)));
query($source, q(INSERT INTO docs SELECT 31, string_agg(md5(g::text), '') FROM generate_series(1, 3000) g));
catch_up($relay);
KafkaRequest::alter_topic(broker(), 'ur_letter.public.docs', 'max.message.bytes' => 9000) == 0 or die 'no new limit';
wait_until { KafkaRequest::topic_setting(broker(), 'ur_letter.public.docs', 'max.message.bytes') == 9000 } 'the limit';
foreach my $key (31, 20)
{
	query($relay, q(SELECT kafka.dismiss_warnings('ur_letter')));
	query($source, "UPDATE docs SET k = k + 100 WHERE k = $key");
	catch_up($relay);
	like((wait_until { query($relay, q(SELECT kind FROM kafka.warnings WHERE pipeline = 'ur_letter')) } 'a warning'),
		qr/^(rows|value)_missing$/, "the fetched row $key can't be sent, and leaves a warning");
}
is(list_keys('ur_letter.public.docs'), "$small 31 31 31 131 20 20 120", '... and each change has come once');

done_testing();
