# A relay's pipeline takes over from a slot at the source that stands for a connector's: what is refused, what
# from_debezium() makes of the source's publication, and the option continue_source. debezium/takeover_relayed.pl has
# the real connector.
use strict;
use warnings;

use JSON::PP ();
use Kcat qw(kcat_write);
use ManagedSource;
use Takeover qw(list_offsets changes_in);
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('relay');
my $json   = JSON::PP->new->canonical;

query($source, q(SELECT pg_logical_emit_message(false, 'filler', ''), pg_switch_wal())) foreach 1 .. 6;
query($source, <<'SQL');
CREATE TABLE orders (id serial PRIMARY KEY, card text);
CREATE TABLE secrets (id int PRIMARY KEY);
CREATE TABLE uncopied (id int PRIMARY KEY);
CREATE PUBLICATION dbz FOR TABLE orders;
CREATE PUBLICATION wide FOR TABLE orders, uncopied;
CREATE PUBLICATION inserts FOR TABLE orders WITH (publish = 'insert');
SELECT pg_create_logical_replication_slot('debezium', 'pgoutput');
INSERT INTO orders VALUES (1);
SQL
query($source, "SELECT pg_create_physical_replication_slot('wal_${_}_slot')") foreach qw(proposer retention);
unlike(try_sql($relay, "CALL kafka.create_relay('heir', " . quote(address_of($source)) . ", exclude => '.*uncopied')"),
	qr/ERROR|standby|Patroni/, "Neon's own slots are not taken for standbys");

sub translate
{
	my $config = $json->encode({
		'connector.class' => 'io.debezium.connector.postgresql.PostgresConnector', 'plugin.name' => 'pgoutput',
		'topic.prefix' => 'heir', 'publication.name' => 'dbz', 'database.dbname' => 'postgres', @_ });
	my (undef, $script, $error) = $relay->psql('postgres', "SELECT kafka.from_debezium('$config', 'kafka')");

	return $error . $script;
}

sub create
{
	my ($name, %options) = @_;

	return try_sql($relay, "CALL kafka.create_pipeline('$name', 'kafka', options => "
		  . quote($json->encode({ include => 'public\.(orders|later)', %options })) . ')');
}

sub alter
{
	my ($name, %options) = @_;

	return try_sql($relay, "SELECT kafka.alter_pipeline('$name', " . quote($json->encode(\%options)) . ')');
}

sub position_of { return query($_[0], q(SELECT pg_current_wal_insert_lsn() - '0/0')); }

like(translate(), qr/"start_slot": "debezium".*"include": \["public\\\\\.orders"\]/s,
	"the translation sends only the tables of the connector's publication");
like(translate('slot.name' => 'none'), qr/\{\s*"continue_source": true,(?!.*"(?:snapshot|start_slot)")/s,
	'without a slot it takes a snapshot, and continues the source');
like(translate('database.dbname' => 'other'), qr/it is not the relay's source/, 'refused: another database');
like(translate('publication.name' => 'wide'), qr/table public.uncopied, but the relay has no copy/,
	'... a table without a copy');
like(translate('publication.name' => 'wide', 'table.exclude.list' => 'public.uncopied'), qr/CALL kafka.create_pipeline/,
	"... unless the connector doesn't capture it");
unlike(translate('publication.name' => 'wide', 'schema.exclude.list' => 'kafka_relay_.*',
		'table.exclude.list' => 'public.uncopied,kafka_relay_heir.heartbeat'),
	qr/WARNING: |ERROR: /, 'patterns may exclude tables that only the source has');
like(translate('schema.exclude.list' => 'kafka_rely_.*'), qr/WARNING: .*matches no schema/,
	'... but a misspelt one gets a warning');
like(translate() =~ s/\n--\s+/ /gr, qr/to the topic heir\.message\..* adds the option "messages": \["\.\*"\]/,
	'the translation says how messages go on');
like(translate('publication.name' => 'none'), qr/A later table is sent only if the relay/,
	"... and that the relay's patterns limit the connector's");
like(translate('publication.name' => 'inserts'), qr/skipped.operations: it must name/, '... unpublished operations');
like(translate('replica.identity.autoset.values' => 'public.orders:FULL'),
	qr/at the source, first run ALTER TABLE public.orders REPLICA IDENTITY FULL/, '... another replica identity');
foreach my $part (query($source, 'SHOW server_version_num') >= 150000 ? ('(id)', 'WHERE (id > 5)') : ())
{
	query($source, "DROP PUBLICATION IF EXISTS narrow; CREATE PUBLICATION narrow FOR TABLE orders $part");
	like(translate('publication.name' => 'narrow'), qr/has a column list or a row filter/, "... a table with $part");
}

like(create('heir', start_slot => 'none'), qr/has no replication slot "none"/, 'the slot must be at the source');
like(create('heir', start_slot => 'debezium', start_offset => { lsn => 1 }),
	qr/must be created before the connector stops/, 'the offset comes later');
like(create('heir', continue_source => { lsn_shift => -1 }), qr/invalid value for option "lsn_shift"/, 'a bad shift');
create('heir_dropped', start_slot => 'debezium');
query($relay, q(CREATE ROLE deputy REPLICATION; GRANT USAGE ON FOREIGN SERVER kafka TO deputy));
my $plain = query($relay, q(SET ROLE deputy; SELECT kafka.from_debezium('{"topic.prefix": "plain",
	"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput"}', 'kafka')));
like($plain, qr/create_pipeline/, 'another role than a superuser gets a translation for the copies');
unlike($plain, qr/start_slot|continue_source/, "... which has not used the relay's login");
query($relay, q(CALL kafka.drop_pipeline('heir_dropped', force => true)));
is(query($relay, 'SELECT count(*) FROM pg_replication_slots'), 0, 'a pipeline that waits can be dropped');
query($source, 'INSERT INTO orders VALUES (2)');
create('heir', start_slot => 'debezium', topic_partitions => 1, metadata_headers => JSON::PP::true,
	watermark_interval => 100, tables => { orders => { mask => { card => 'omit' } } });

# The connector sends 3, and stops after 4 of a transaction with 4 and 5. The transaction of 6 has begun before both.
stop_applying($relay, $source);
my $early = open_session($source);
$early->(q(BEGIN; INSERT INTO orders VALUES (6, '4666')));
query($source, 'INSERT INTO orders VALUES (3)');
query($source, 'INSERT INTO orders VALUES (4), (5)');
$early->('COMMIT');
query($source, q(ALTER TABLE orders RENAME card TO number; INSERT INTO orders VALUES (7, '4777')));
my @offsets = grep { $_->{messageType} eq 'INSERT' } list_offsets($source);

query($relay, q(SELECT kafka.resync('heir'); SELECT kafka.cancel_snapshot('heir', 'orders')));
crash($relay);
$relay->start;
wait_until { query($relay, 'SELECT reason FROM kafka.pipelines') =~ /waits for the connector's offset/ } 'the wait';
query($relay, q(CALL kafka.pause('heir')));
query($relay, q(CALL kafka.resume('heir')));
is(changes_in('heir.public.orders'), '', 'the pipeline sends nothing while it waits, also after restarts');
create_topic('heir.message', { partitions => 1 });
kcat_write(broker(), 'heir.message', qq({"op":"m"}\n));
is(query($relay, q(SELECT item, state FROM kafka.check('kafka', 'heir') WHERE item ~ '^messages')),
	'messages in topic heir.message|warning', "check() finds the connector's messages");
like(alter('heir', messages => '.*'), qr/can't be set while pipeline "heir" waits/,
	'the option messages is refused when the relay has not kept them');

like(alter('heir', start_offset => $offsets[1]), qr/is before pipeline "heir" began/, 'refused: an offset with a gap');
like(alter('heir', start_offset => 'slot'), qr/is before pipeline "heir" began/, '... such a slot');
like(alter('heir', start_offset => { lsn => 2**40, lsn_proc => 2**40 }), qr/beyond the end of the source's WAL/,
	'... an offset of another server');
like(alter('heir', start_offset => { partition => { server => 'other' }, offset => $offsets[3] }),
	qr/offset of another connector/, '... of another connector');
like(alter('heir', start_offset => { %{ $offsets[3] }, snapshot => 'INITIAL' }), qr/has not finished its snapshot/,
	'... of a snapshot');
my $end = position_of($source);
my $change = quote($json->encode({ start_offset => $offsets[3] }));
my $call   = background_sql($relay, "SELECT kafka.alter_pipeline('heir', $change)");
wait_until { query($relay, q(SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep')) } 'the call to wait';
my $rival = background_sql($relay, "SELECT kafka.alter_pipeline('heir', $change)");
wait_until { query($relay, q(SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock')) } 'the second call';
query($relay, 'ALTER SUBSCRIPTION kafka_relay_heir ENABLE');
$_->{run}->finish foreach $call, $rival;
like($call->{errors}, qr/sends what the source has committed after/,
	'the offset is taken when the relay has reached it');
like(alter('heir', start_offset => $offsets[3]), qr/starting point of pipeline "heir" can't be changed/, '... once');
like($rival->{errors}, qr/starting point of pipeline "heir" can't be changed/, '... also by two sessions');
catch_up($relay);
is(changes_in('heir.public.orders'), 'c4 c5 c6 c7', 'the transactions that commit after the offset are sent');
unlike(join('', map { $_->{payload} } consume('heir.public.orders')), qr/"4666"|"4777"/,
	'the mask has followed a migration');

# A consumer keeps the record of a key with the highest position. The connector has sent the key 99.
my %origin = (lsn => 0 + $end, db => 'postgres', name => 'heir', schema => 'public', table => 'orders');
kcat_write(broker(), 'heir.public.orders',
	'{"id":99}|' . $json->encode({ before => undef, after => { id => 99 }, source => \%origin, op => 'c' }) . "\n",
	'-K|');
query($relay, q(CALL kafka.repair('heir', 'orders', delete_stale => true)));
query($relay, q(SELECT kafka.resync('heir')));
catch_up($relay);
query($source, 'DELETE FROM orders WHERE id = 7');
catch_up($relay);
my (%highest, %operations, @late);
my @records = grep { $_->{payload} } consume('heir.public.orders');
foreach my $record (@records)
{
	my $lsn = value($record)->{source}{lsn};

	push @late, $record->{payload} if $lsn < $end || $lsn <= ($highest{ $record->{key} } // 0);
	$highest{ $record->{key} } = $lsn;
	$operations{ $record->{key} } .= value($record)->{op};
}
is_deeply([ @operations{ map { qq({"id":$_}) } 1, 7, 99 } ], [qw(rr crd cd)], 'repairs and a snapshot are sent');
is_deeply(\@late, [], "... and each record of a key has a higher position, beginning with the source's");
cmp_ok(position_of($relay), '<', $end, "... although the relay's own are lower");
cmp_ok(JSON::PP::decode_json(value($records[0])->{source}{sequence})->[0], '>=', $end, 'so has the first sequence');
my $last = $records[-1]{headers}{'pg.lsn'};
cmp_ok($last, '>', $highest{'{"id":7}'}, '... the header pg.lsn');
wait_until { grep { value($_)->{lsn} > $last } consume('heir.watermark') } 'a watermark';
pass('... and watermarks');

# A new pipeline has the source's defaults that are no constants. relay_schemas.pl tests the pipelines of 1.7.
my %with_schemas = (scalars => 'debezium', schemas => JSON::PP::true, column_defaults => 'schema', snapshot => 'none');
create('heir_plain', %with_schemas);
create('heir_true', %with_schemas, continue_source => JSON::PP::true);
query($source, 'CREATE TABLE later (id serial PRIMARY KEY); INSERT INTO later DEFAULT VALUES');
query($source, 'ALTER TABLE later ADD note text; INSERT INTO later DEFAULT VALUES');
catch_up($relay);
foreach my $name (qw(heir_plain heir_true))
{
	my @keys = map { JSON::PP::decode_json($_->{key}) } consume("$name.public.later");

	is_deeply([ map { $_->{schema}{fields}[0]{default} } @keys ], [ 0, 0 ],
		"the default of a serial key in $name");
}
is(query($relay, q(SELECT pipeline, kind FROM kafka.warnings WHERE pipeline <> 'heir')), '', '... gives no warning');

$relay->stop;
$source->stop;
done_testing();
