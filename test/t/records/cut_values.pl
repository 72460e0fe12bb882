# The option cut_large_values: a row that is too large is sent with placeholders for its largest values, and a repair
# sends these once the limits are raised.
use strict;
use warnings;

use Hints qw(follow_state_hint follow_warning_hint);
use KafkaRequest ();
use LockedBroker;
use ManagedSource;
use RecordBytes;
use SchemaRegistry;
use Test::More;
use TransactionalKafka;

# Only the pipelines that ask for it repair their cut values.
use_options(auto_repair => 'off');

my $node = new_relay('main', 'client_min_messages = error');
my $registry = SchemaRegistry->new;
my %narrow = (topic_partitions => 1, topic_config => { 'max.message.bytes' => 50_000 });
my %cutting = (%narrow, cut_large_values => \1);
my $placeholder = '__debezium_unavailable_value';
my $noise = q((SELECT string_agg(md5(g::text), '') FROM generate_series(1, 5000) g));

# Returns the lengths of the columns a and b, with "?" for a placeholder.
sub show_row
{
	my ($row) = @_;
	return !$row ? '-' : join '/', map { !defined $_ ? 0 : $_ eq $placeholder ? '?' : length } @$row{qw(a b)};
}

sub show_event
{
	my ($record) = @_;
	my $value = value($record);

	return join ' ', $value->{op}, (map { show_row($_) } @$value{qw(before after)}),
	  map { "$_=$record->{headers}{$_}" } grep { /cut/ } sort keys %{ $record->{headers} };
}

sub list_events
{
	my (@topic) = @_;
	return [ map { show_event($_) } grep { defined $_->{payload} } consume(@topic) ];
}

sub compare
{
	my ($procedure, $pipeline, $table) = @_;

	query($node, "CALL kafka.$procedure('$pipeline', '$table')");
	return query($node, qq(SELECT result, different, damaged_records, reason FROM kafka.verifications
		WHERE pipeline = '$pipeline' AND "table" = '$table'::regclass));
}

sub raise_limit
{
	my ($topic, $broker) = @_;

	$broker //= broker();
	KafkaRequest::alter_topic($broker, $topic, 'max.message.bytes' => 9 << 20) == 0 or die 'the limit stays';
	wait_until { KafkaRequest::topic_setting($broker, $topic, 'max.message.bytes') == 9 << 20 } 'the limit';
	return;
}

sub await_giving_up
{
	my ($table) = @_;

	return wait_until {
		query($node, qq(SELECT auto_repair FROM kafka.warning
			WHERE "table" = '$table'::regclass AND failures > 0 AND retry_at IS NULL))
	} "auto_repair to give $table up";
}

sub drop_pipeline { return query($node, "CALL kafka.drop_pipeline('$_[0]', force => true)"); }

query($node, 'ALTER SERVER kafka OPTIONS ("schema.registry.url" ' . quote($registry->url) . ')');
query($node, 'CREATE TABLE t (k int PRIMARY KEY, n int, a text, b text)');

# The default limits, from the stop to the repair
create_pipeline($node, 'cv', tables => ['t'], options => { auto_repair => 'all', toast => 'placeholder' });
query($node, q(INSERT INTO t VALUES (1, 0, repeat('a', 9000000), repeat('b', 1000))));
follow_state_hint($node, 'cv', 'failed', [ qr/cut_large_values/, qr/resume/ ]);
is(list_events('cv.public.t')->[0], 'c - ?/1000 pg.cut=["a"]', 'only the largest value is cut');
like(await_giving_up('t'), qr/^1 rows lack values/, 'auto_repair gives up, and says why');
cmp_ok(scalar(grep { /^r/ } @{ list_events('cv.public.t') }), '<', 6, '... and does not send the row in each round');
query($node, 'UPDATE t SET n = 1');
like(compare('verify', 'cv', 't'), qr/^different\|1\|0\|1 rows lack values that the option cut_large_values/,
	'verify() tells of the row, also after an UPDATE that leaves the value alone');
follow_warning_hint($node, 't', 'value_missing', [
	[ qr/max.message.bytes=9437184 for the topic\./, sub { settle($node, 'cv'); raise_limit('cv.public.t') } ], qr/repair/ ]);
is(list_events('cv.public.t')->[-1], 'r - 9000000/1000', 'the hint of the warning brings the value');
wait_until { compare('repair', 'cv', 't'); query($node, 'TABLE kafka.warnings') eq '' } 'the end of the warning';
drop_pipeline('cv');

# Old and new rows
query($node, q(ALTER TABLE t REPLICA IDENTITY FULL; UPDATE t SET a = repeat('a', 30000), b = repeat('b', 40000)));
create_pipeline($node, 'cv_full', tables => ['t'],
	options => { %cutting, transaction_metadata => \1, metadata_headers => \1, tombstones => \0 });
query($node, q(BEGIN; UPDATE t SET b = 'b'; UPDATE t SET n = 2; UPDATE t SET b = repeat('b', 90000), a = 'a';
	UPDATE t SET k = 2; DELETE FROM t; COMMIT));
all_sent($node, 'cv_full');
is_deeply(
	list_events('cv_full.public.t'),
	[   'r - 30000/? pg.cut=["b"]', 'u ?/? 30000/1 pg.cut_before=["a","b"]', 'u ?/1 30000/1 pg.cut_before=["a"]',
		'u 30000/1 1/? pg.cut=["b"]', 'd 1/? - pg.cut_before=["b"]', 'c - 1/? pg.cut=["b"]',
		'd 1/? - pg.cut_before=["b"]' ],
	'the old row gives way to the new one, and neither loses more than it must');
is_deeply(
	[   map { [ $_->{headers}{'pg.seq'}, @{ value($_)->{transaction} }{qw(total_order data_collection_order)} ] }
		  (consume('cv_full.public.t'))[ 1 .. 6 ] ],
	[ map { [ $_, $_, $_ ] } 1 .. 6 ], '... and each record counts once');
follow_warning_hint($node, 't', 'old_value_cut', [qr/dismiss/]);
drop_pipeline('cv_full');

# Required fields, and types with and without a placeholder
query($node, q(CREATE TABLE typed (k int PRIMARY KEY, j jsonb NOT NULL, y bytea, f float8[] NOT NULL, v text);
	ALTER TABLE typed REPLICA IDENTITY FULL));
my %formats = (json => [], connect => [ schemas => \1, scalars => 'debezium' ],
	map { ($_ => [ format => $_ ]) } qw(avro protobuf json_schema));
foreach my $format (sort keys %formats)
{
	foreach my $envelope (qw(debezium plain unwrapped))
	{
		my $name = "cv_${format}_$envelope";

		query($node, qq(TRUNCATE typed; INSERT INTO typed
			SELECT 1, to_jsonb(n), n::bytea, array_fill(0.5, '{20000}'), 'stays' FROM $noise s (n)));
		create_pipeline($node, $name, tables => ['typed'], options => { %cutting, @{ $formats{$format} },
			envelope => $envelope, $envelope eq 'unwrapped' ? (deletes => 'rewrite') : () });
		query($node, q(UPDATE typed SET k = 2; UPDATE typed SET v = 'stays too'));
		like(compare('verify', $name, 'typed'), qr/^different\|1\|0\|1 rows lack/, "$name: the records can be read");
		my @records = grep { ($_->{value} // '') =~ /stays/ } read_bytes("$name.public.typed");

		is(join('|', map { join ' ', $_->{headers} =~ /pg\.(cut\w*)=\["j","y","f"\]/g } @records),
			{ debezium => 'cut|cut_before|cut|cut_before cut', plain => 'cut|cut|cut',
				unwrapped => 'cut|cut_before|cut|cut' }->{$envelope}, '... and name the columns');
		like($records[0]{headers}, qr/pg\.unavailable=\["j","y","f"\]/, '... also as unavailable')
		  if $envelope eq 'plain';
		is($records[0]{value} =~ /$placeholder/ ? 1 : 0, $name eq 'cv_json_plain' ? 0 : 1,
			'... and have a placeholder, unless the column is left out');
		drop_pipeline($name);
	}
}

# What is never cut
query($node, q(CREATE TABLE keyed (a text, b text); ALTER TABLE keyed REPLICA IDENTITY FULL;
	CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, payload jsonb)));
create_pipeline($node, 'cv_never', tables => [qw(keyed outbox t)], options => { %cutting,
	undeliverable => 'dead_letter', tables => { keyed => { key => ['a'] }, t => { partition_by => ['a'] },
		outbox => { route => 'outbox', outbox => { topic => 'cv_events' } } } });
query($node, qq(INSERT INTO keyed VALUES ($noise, $noise), (repeat('a', 20000), repeat('b', 15000));
	INSERT INTO t VALUES (1, 0, $noise); INSERT INTO outbox VALUES (1, 'a', 'b', to_jsonb($noise));
	SELECT kafka.produce(topic => 'cv_produced', value => $noise)));
all_sent($node, 'cv_never');
is_deeply([ values_of('topic', consume('cv_never.dead_letter')) ],
	[qw(cv_never.public.keyed cv_never.public.t cv_events cv_produced)],
	'keys, the columns of partition_by, outboxes and produce() are not cut');
is_deeply(list_events('cv_never.public.keyed'), ['c - 20000/? pg.cut=["b"]'], '... but a smaller value is');
drop_pipeline('cv_never');

# Only the broker can tell.
my $locked = LockedBroker->new;
$locked->grant('User:shop', transactional_id => 'pg.', 'Write');
$locked->grant('User:shop', topic => 'pg.', $_) foreach qw(Write Read Create DescribeConfigs);
$locked->grant('User:shop', topic => 'cv_', $_) foreach qw(Write Read Create);
$locked->make_server($node, 'SASL_SSL', name => 'locked');
create_server($node, name => 'gzip', options => { 'compression.type' => 'gzip' });
foreach my $server (qw(gzip locked))
{
	my $name = "cv_$server";
	my $broker = $server eq 'locked' ? $locked->address : broker();

	query($node, "TRUNCATE t; INSERT INTO t VALUES (1, 0, $noise, $noise)");
	create_pipeline($node, $name, server => $server, tables => ['t'], options => { %narrow, snapshot => 'none' });
	query($node, "INSERT INTO t VALUES (2, 0, $noise || $noise, 'b')");
	follow_state_hint($node, $name, 'failed', [ qr/cut_large_values/, qr/resume/ ]);
	query($node, "SELECT kafka.resync('$name')");
	all_sent($node, $name);
	settle($node, $name);
	is_deeply(list_events("$name.public.t", broker => $broker),
		[ 'c - ?/1 pg.cut=["a"]', 'r - ?/? pg.cut=["a","b"]', 'r - ?/1 pg.cut=["a"]' ],
		"$server: a record that the broker refuses is cut");
	raise_limit("$name.public.t", $broker);
	query($node, "CALL kafka.pause('$name'); CALL kafka.resume('$name')") if $server eq 'locked';
	is(compare('repair', $name, 't'), 'equal|0|0|', '... until the limit is raised');
	drop_pipeline($name);
}

# Through a relay, which fetches the rows of "lent" from its source
my $source = new_source('source');
query($source, "CREATE TABLE $_ (k int PRIMARY KEY, n int, a text, b text); INSERT INTO $_ VALUES (1, 0, $noise, 'b')")
  foreach qw(kept lent);
query($node, 'DROP TABLE t, typed, keyed, outbox');
create_relay($node, 'cv', $source, q(options => '{"store": "public[.]kept"}'));
create_pipeline($node, 'cv_relay', tables => [qw(kept lent)], options => { %cutting, toast => 'fetch' });
foreach my $table (qw(kept lent))
{
	catch_up($node);
	query($source, "INSERT INTO $table VALUES (2, 0, $noise, 'bb'); UPDATE $table SET k = 3 WHERE k = 1");
	catch_up($node);
	like(compare('verify', 'cv_relay', $table), qr/^different\|2\|0\|2 rows lack/, "$table: verify() tells of cuts");
	is_deeply(list_events("cv_relay.public.$table"),
		[ 'r - ?/1 pg.cut=["a"]', 'c - ?/2 pg.cut=["a"]', 'd 0/0 -', 'c - ?/1 pg.cut=["a"]' ],
		'... and no row is sent twice');
}
query($node, q(SELECT kafka.alter_pipeline('cv_relay', '{"auto_repair": "all"}')));
foreach my $table (qw(kept lent))
{
	like(await_giving_up($table), qr/^2 rows lack values/, "$table: auto_repair gives up");
	raise_limit("cv_relay.public.$table");
	is(compare('repair', 'cv_relay', $table), 'equal|0|0|', '... and a repair sends the values under a higher limit');
}

done_testing();
