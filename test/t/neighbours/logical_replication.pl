# Other users of logical replication don't notice the extension. A subscriber to a publication FOR ALL TABLES, and a
# slot with another plugin, continue next to a busy pipeline, and no row of the schema kafka leaves the server. From
# PostgreSQL 19 on this holds for a publication that excludes the schema's tables.
use strict;
use warnings;

use SigningKeys;
use Test::More;
use TransactionalKafka;

use PostgreSQL::Test::Utils;

my $node = new_node('main');
my $subscriber = new_node('subscriber');
my $rows = 0;
my $hides = query($node, 'SHOW server_version_num') < 190000;
my $refusal = qr/ERROR:  logical replication target relation/;

# Inserts and changes rows of t, each in a transaction of its own.
sub write_rows
{
	query($node, join "\n", map { ++$rows; "INSERT INTO t VALUES ($rows, 0);\nUPDATE t SET n = $rows WHERE id = $rows;" } 1 .. 20);
	return;
}

# Checks that the subscriber has all rows of t, and has received nothing else.
sub subscriber_goes_on
{
	my ($why) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	write_rows();
	my $sum = query($node, 'SELECT count(*), sum(n) FROM t');
	wait_until { query($subscriber, 'SELECT count(*), sum(n) FROM t') eq $sum || logged($subscriber, $refusal) } 'the subscriber to have all rows';
	is(query($subscriber, 'SELECT count(*), sum(n) FROM t'), $sum, "$why: the subscriber has all rows");
	is(logged($subscriber, $refusal), 0, '… and has not missed a table');
	return;
}

# Reads another plugin's slot to its end, and checks that it has rows of t and none of ours.
sub stream_is_clean
{
	my ($why) = @_;

	# The messages of produce() are binary, and test_decoding prints them as they are.
	my @changes = split /\n/,
	  query($node, q(SELECT encode(data, 'escape') FROM pg_logical_slot_get_binary_changes('other', NULL, NULL)));
	my $key = join '|', map { unpack 'H*', $_ } map { @$_{qw(key secret)} } signing_keys($node);
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	cmp_ok(scalar(grep { /^table public\.t: / } @changes), '>=', 40, "$why: another plugin has the rows of t");
	is_deeply([ grep { /^table (?!public\.)/ } @changes ], [], '… and none of schema kafka');
	is_deeply([ grep { /$key/ } @changes ], [], '… nor a key of produce()');
	return;
}

# Returns the publications of which the SQL warns.
sub warned_of
{
	my ($sql) = @_;

	$node->psql('postgres', $sql, stderr => \my $messages, on_error_die => 1);
	return join ',', $messages =~ /WARNING:  publication "(\w+)" includes the tables of extension transactional_kafka/g;
}

is(warned_of('CREATE PUBLICATION early FOR ALL TABLES; CREATE PUBLICATION empty'), '', 'no warning without the extension');
is(warned_of('CREATE EXTENSION transactional_kafka'), $hides ? '' : 'early',
	'CREATE EXTENSION warns of a publication FOR ALL TABLES only if its changes cannot be hidden');
is(warned_of('CREATE PUBLICATION late FOR ALL TABLES; CREATE PUBLICATION other'), $hides ? '' : 'late', 'and so does CREATE PUBLICATION');
is(warned_of('CREATE PUBLICATION named FOR TABLE kafka.produce_key; DROP PUBLICATION named'), $hides ? '' : 'named',
	'also of one that names a table of ours');
is(warned_of('ALTER PUBLICATION other ADD TABLE kafka.pipeline'), $hides ? '' : 'other', 'and so does ALTER PUBLICATION');
is(warned_of(q(ALTER PUBLICATION other SET (publish = 'insert'); ALTER PUBLICATION other DROP TABLE kafka.pipeline)), '',
	'but not if it adds none');
if (query($node, 'SHOW server_version_num') >= 150000)
{
	is(warned_of('ALTER PUBLICATION other ADD TABLES IN SCHEMA public'), '', 'nor for another schema');
	is(warned_of('ALTER PUBLICATION other ADD TABLES IN SCHEMA kafka'), $hides ? '' : 'other', 'but for ours');
}
query($node, 'DROP PUBLICATION early, empty, late, other; DROP EXTENSION transactional_kafka');

# PostgreSQL 19 can't hide tables from logical decoding. There the publication excludes ours, as doc/limits.md says.
if (!$hides)
{
	query($_, 'CREATE TABLE t (id int PRIMARY KEY, n int)') foreach $node, $subscriber;
	create_server($node);
	my $ours = query($node, q(SELECT string_agg('TABLE ' || oid::regclass, ', ') FROM pg_class WHERE relnamespace = 'kafka'::regnamespace AND relkind = 'r'));
	is(warned_of("CREATE PUBLICATION everything FOR ALL TABLES EXCEPT ($ours)"), '', 'no warning if it leaves ours out');
	query($subscriber, 'CREATE SUBSCRIPTION mirror CONNECTION ' . quote($node->connstr('postgres')) . ' PUBLICATION everything');
	create_pipeline($node, 'neighbour', tables => ['t'], options => { checkpoint_interval => '1ms', topic_partitions => 1 });
	create_pipeline($node, 'all_tables', publication => 'everything', options => { checkpoint_interval => '1ms', topic_partitions => 1 });
	subscriber_goes_on('a publication without our tables');
	all_sent($node, $_) foreach qw(neighbour all_tables);
	is_deeply([ grep { /^all_tables\.kafka\./ } KafkaRequest::list_topics(broker()) ], [],
		'a pipeline with all other tables does not send ours either');
	query($subscriber, 'DROP SUBSCRIPTION mirror');
	done_testing();
	exit;
}

sub visible_tables
{
	return query($node, <<'SQL');
SELECT string_agg(c.oid::regclass::text, ', ') FROM pg_class c, pg_class t
WHERE t.relnamespace = 'kafka'::regnamespace AND t.relkind = 'r' AND c.oid IN (t.oid, t.reltoastrelid) AND c.relrewrite <> c.oid
SQL
}

#
# The subscriber and the slot exist before the extension.
#
query($_, 'CREATE TABLE t (id int PRIMARY KEY, n int); CREATE TABLE large (id int PRIMARY KEY, text text)') foreach $node, $subscriber;
query($node, q(CREATE PUBLICATION everything FOR ALL TABLES; SELECT pg_create_logical_replication_slot('other', 'test_decoding')));
query($subscriber, 'CREATE SUBSCRIPTION mirror CONNECTION ' . quote($node->connstr('postgres')) . ' PUBLICATION everything');
subscriber_goes_on('at first');

create_server($node);
subscriber_goes_on('after CREATE EXTENSION');
stream_is_clean('after CREATE EXTENSION');

#
# Everything that writes to the extension's tables
#
create_pipeline($node, 'neighbour', tables => ['t'], options => { checkpoint_interval => '1ms', topic_partitions => 1 });
create_pipeline($node, 'all_tables', publication => 'everything', options => { checkpoint_interval => '1ms', topic_partitions => 1 });
write_rows();
query($node, <<'SQL');
SELECT kafka.produce('neighbours_produced', 'x', pipeline => 'neighbour');
SELECT kafka.set_table('neighbour', 't', '{"topic": "neighbours_t"}');
SELECT kafka.alter_pipeline('neighbour', '{"checkpoint_interval": "2ms"}');
SELECT kafka.rotate_key();
SELECT kafka.produce('neighbours_produced', 'y', pipeline => 'neighbour');
CALL kafka.pause('neighbour');
CALL kafka.resume('neighbour');
SQL
# a value in the TOAST table, together with one of another table
query($node, <<'SQL');
ALTER TABLE large ALTER text SET STORAGE EXTERNAL;
BEGIN;
UPDATE kafka.pipeline_state SET sticky_hint = (SELECT string_agg(md5(i::text), '') FROM generate_series(1, 1000) i);
INSERT INTO large SELECT 1, string_agg(md5(i::text), '') FROM generate_series(1, 1000) i;
COMMIT;
SQL
subscriber_goes_on('a busy pipeline');
stream_is_clean('a busy pipeline');
all_sent($node, $_) foreach qw(neighbour all_tables);
is_deeply([ grep { /^all_tables\.kafka\./ } KafkaRequest::list_topics(broker()) ], [],
	'a pipeline with all tables does not send ours either');

#
# What administrators do with tables, and pg_upgrade, which creates them again
#
is(visible_tables(), '', 'all our tables are hidden');
query($node, "VACUUM $_; ANALYZE $_; VACUUM FULL $_; ALTER TABLE $_ SET (autovacuum_enabled = true)") foreach map { "kafka.$_" } qw(pipeline pipeline_state checkpoint produce_key);
query($node, 'CREATE INDEX ON kafka.checkpoint (end_lsn); REINDEX TABLE kafka.checkpoint');
$node->command_ok([ 'pg_dump', '-f', "$PostgreSQL::Test::Utils::tmp_check/neighbours.sql", '-d', $node->connstr('postgres') ], 'pg_dump works');
subscriber_goes_on('after maintenance');
stream_is_clean('after maintenance');
$node->restart;
wait_until { visible_tables() eq '' } 'a scout to hide what VACUUM FULL has shown';

# No process of the extension runs during pg_upgrade. The first scout afterwards has rows to update: here drained_in.
$node->append_conf('postgresql.auto.conf', q(shared_preload_libraries = ''));
$node->restart;
query($node, 'UPDATE kafka.pipeline_state SET drained_in = system_identifier');
query($node, q(UPDATE pg_class SET relrewrite = 0 WHERE relnamespace = 'kafka'::regnamespace AND relkind = 'r'));
isnt(visible_tables(), '', 'tables as pg_upgrade makes them can be seen');
query($node, 'ALTER SYSTEM RESET shared_preload_libraries');
$node->restart;
wait_until { visible_tables() eq '' } 'a scout to hide them';
wait_for_state($node, $_, 'running') foreach qw(neighbour all_tables);
is(query($node, 'SELECT count(drained_in) FROM kafka.pipeline_state'), 0, 'the scout has written to a table of ours');
subscriber_goes_on('after a restart');
stream_is_clean('after a restart');

#
# A subscriber does not learn of our tables, whether it has the extension or not.
#
my $subscribed = q(SELECT string_agg(srrelid::regclass || ' ' || srsubstate::text, ', ' ORDER BY srrelid::regclass::text) FROM pg_subscription_rel);
query($subscriber, 'ALTER SUBSCRIPTION mirror REFRESH PUBLICATION');
is(query($subscriber, $subscribed), 'large r, t r', 'REFRESH PUBLICATION finds only the tables of the application');
foreach my $extension ('without', 'with')
{
	query($subscriber, 'DROP SUBSCRIPTION mirror');
	query($subscriber, 'TRUNCATE t, large');
	create_server($subscriber) if $extension eq 'with';
	query($subscriber, 'CREATE SUBSCRIPTION mirror CONNECTION ' . quote($node->connstr('postgres')) . ' PUBLICATION everything');
	wait_until { query($subscriber, $subscribed) !~ / [^r](,|\z)/ } 'all tables to be ready';
	is(query($subscriber, $subscribed), 'large r, t r', "a new subscriber $extension the extension copies only these");
	subscriber_goes_on("$extension the extension");
}
query($subscriber, 'DROP SUBSCRIPTION mirror');

my $listed = q(SELECT string_agg(relid::regclass::text, ' ' ORDER BY relid)
	FROM (SELECT (pg_get_publication_tables(pubname::text)).* FROM pg_publication WHERE pubname = 'everything') gpt);
is($node->safe_psql('postgres', $listed, replication => 'database'), 't large', 'the query of subscribers from version 16 on')
  if query($node, 'SHOW server_version_num') >= 150000;
isnt(query($node, q(SELECT count(*) FROM pg_publication_tables WHERE schemaname = 'kafka')), 0,
	'other sessions get the list as PostgreSQL has it');

done_testing();
