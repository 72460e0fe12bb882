# The server updates an older catalog by itself. While it can't, the state says why, slots stay, produce() works, and no
# DDL takes a mask off. The older catalog here is today's under another number, so that this tree can fill it.
# upgrade/released_binaries.pl has the real ones.
use strict;
use warnings;

use ExtensionObjects;
use Test::More;
use TransactionalKafka;

use PostgreSQL::Test::Utils;

my $node = new_node_with_scripts('main', '0.9--' . library_version() => read_script('2.0--' . library_version())
	  =~ s/^SELECT kafka\.secure_schema\(\);\n\K.*?(?=^-- The functions of triggers)//msr);
my $outdate = q(UPDATE pg_extension SET extversion = '0.9' WHERE extname = 'transactional_kafka');
my $refusal = qr/ERROR:  cannot change .* before the extension transactional_kafka is updated.*HINT: .*ALTER EXTENSION/s;
my $slots = q(SELECT string_agg(slot_name || ' ' || confirmed_flush_lsn, ', ' ORDER BY slot_name) FROM pg_replication_slots);

create_server($node);
query($node, <<'SQL');
CREATE TYPE mood AS ENUM ('good');
CREATE SCHEMA shop;
CREATE TABLE shop.people (id int PRIMARY KEY, email text, mood mood);
CREATE TABLE shop.visits (id int PRIMARY KEY, email text) PARTITION BY LIST (id);
CREATE TABLE first_visit PARTITION OF shop.visits FOR VALUES IN (1);
CREATE TABLE scratch (id int PRIMARY KEY, email text);
CREATE TABLE outdated_paused (id int PRIMARY KEY);
INSERT INTO shop.people VALUES (1, 'secret');
SQL
create_pipeline($node, 'outdated', options => {
		include => 'shop\..*', topic_partitions => 1, column_rules => [ { pattern => '.*\.email', mask => 'omit' } ] });
create_pipeline($node, 'outdated_paused', tables => ['outdated_paused']);
query($node, q(CALL kafka.pause('outdated_paused')));
my $standby = new_standby($node, 'standby', 'outdated');

#
# An update that fails, because a prepared transaction has read one of the views
#
query($node, "$outdate; BEGIN; SELECT FROM kafka.skipped; PREPARE TRANSACTION 'reader'");
$node->restart;
wait_for_state($node, 'outdated', 'retrying');
like(pipeline_field($node, 'outdated', q(reason || '|' || hint)),
	qr/has version 0\.9, and its update to .* has failed: .*lock timeout\|End the transactions/, 'the state says why');
is(query($node, q(SELECT string_agg(state, ' ' ORDER BY pipeline) FROM kafka.metrics)),
	'retrying stopped', 'exporters see it, and a paused pipeline stays so');
is(pipeline_field($node, 'outdated', 'cause'), 'catalog_update_fails', 'the state has its cause');
my $positions = query($node, $slots);

query($node, <<'SQL');
BEGIN;
SELECT kafka.set_headers('{"while": "outdated"}');
INSERT INTO shop.people VALUES (2, 'secret');
SELECT kafka.produce('outdated_events', 'first');
COMMIT;
SQL

foreach my $command (
	'ALTER TABLE shop.people RENAME email TO contact', 'ALTER TABLE shop.people RENAME TO folk',
	'ALTER TABLE shop.people SET SCHEMA public', 'ALTER SCHEMA shop RENAME TO store',
	'ALTER TABLE shop.people ADD copy text GENERATED ALWAYS AS (email) STORED',
	'ALTER TABLE shop.people REPLICA IDENTITY NOTHING', 'ALTER TABLE shop.visits DETACH PARTITION first_visit',
	'ALTER TABLE shop.visits ATTACH PARTITION scratch DEFAULT', 'DROP TABLE first_visit', 'TRUNCATE first_visit',
	'CREATE TABLE shop.backup AS TABLE shop.people', 'ALTER TABLE scratch SET SCHEMA shop', 'DROP TYPE mood CASCADE',
	q(ALTER TYPE mood RENAME VALUE 'good' TO 'fine'), 'ALTER PUBLICATION tk_1_insert ADD TABLE scratch',
	'DROP SERVER kafka CASCADE', 'DROP TABLE outdated_paused',
	'SET session_replication_role = replica; DO $$ BEGIN ALTER TABLE shop.people RENAME email TO contact; END $$')
{
	like(($node->psql('postgres', $command))[2], $refusal, "refused: $command");
}
is(($node->psql('postgres', <<'SQL'))[2], '', 'DDL that concerns no pipeline runs');
ALTER TABLE scratch RENAME email TO contact;
CREATE TABLE other (id int PRIMARY KEY);
TRUNCATE scratch;
DROP TABLE other;
CREATE TEMP TABLE people (id int);
CREATE INDEX ON shop.people (mood);
CREATE VIEW shop.moods AS SELECT mood FROM shop.people;
GRANT SELECT ON shop.people TO PUBLIC;
VACUUM FULL shop.people;
SQL

foreach my $call (
	(map { "CALL kafka.$_" } q(resume('outdated_paused')), q(drop_pipeline('outdated')), q(verify('outdated')),
		q(create_pipeline('outdated_new', 'kafka')), q(create_relay('r', 'host=/nowhere')), q(resync_relay('r'))),
	(map { "SELECT kafka.$_" } q(alter_pipeline('outdated', '{}')), q(unmask('outdated', 'shop.people', '{email}')),
		q(add_table('outdated', 'scratch')), q(check('kafka')), q(resync('outdated')), q(dismiss_warnings('outdated')),
		q(wait_for(timeout => '1 min')), q(checkpoint('outdated')), q(from_debezium('{}', 'kafka')), 'rotate_key()'))
{
	like(($node->psql('postgres', $call))[2], qr/is not updated yet\nDETAIL:  Its catalog has version 0\.9/, "refused: $call");
}
is(query($node, $slots), $positions, 'the slots stay where they are');

$node->wait_for_catchup($standby);
$standby->restart;
wait_until { pipeline_field($standby, 'outdated', 'reason') =~ /version 0\.9, and this standby's library/ }
'the standby to find the older catalog';
is(pipeline_field($standby, 'outdated', 'cause'), 'libraries_differ', 'the state of the standby has its cause');
is(query($standby, 'SELECT count(*) FROM pg_replication_slots'), 1, 'the standby keeps its slot');

#
# The next try succeeds.
#
query($node, q(COMMIT PREPARED 'reader'));
wait_for_state($node, 'outdated', 'running');
is(extension_version($node), library_version(), 'the server has repeated the update');
is(state($node, 'outdated_paused'), 'stopped', 'the paused pipeline has not started');
wait_until { pipeline_field($standby, 'outdated', 'reason') eq 'keeps its replication slot for a failover' }
'the standby to follow again';

#
# An event trigger makes the update fail, because the script has another search_path.
#
query($node, <<"SQL");
CREATE TABLE ddl_log (tag text);
CREATE FUNCTION log_ddl() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO ddl_log VALUES (tg_tag); END';
CREATE EVENT TRIGGER "Logger" ON ddl_command_end EXECUTE FUNCTION log_ddl();
$outdate;
SQL
$node->restart;
wait_for_state($node, 'outdated', 'retrying');
my ($disable) = pipeline_field($node, 'outdated', 'hint') =~ /until the update is done: (.*?)\./;
is($disable, 'ALTER EVENT TRIGGER "Logger" DISABLE', "the hint names the user's event trigger, and none of ours");

# The call follows the update's commit at once, so no scout has read the new catalog yet.
is( $node->safe_psql('postgres', "BEGIN; $disable; ALTER EXTENSION transactional_kafka UPDATE; COMMIT;"
		  . q(SELECT kafka.wait_for(pipeline => 'outdated'))),
	't', 'the hint lets the update pass, and wait_for() waits for the pipeline to start');
fails_with($node, q(SELECT kafka.wait_for(pipeline => 'outdated_paused')), qr/is not running\nDETAIL:  It is paused/,
	'wait_for() still refuses the paused pipeline');

#
# A standby that is promoted on the older catalog updates it, and DDL waits for that.
#
query($node, "$outdate; INSERT INTO shop.people VALUES (3, 'secret')");
$node->wait_for_catchup($standby);
$standby->restart;
$node->stop;
$standby->promote;
query($standby, q(ALTER TABLE shop.people RENAME email TO contact; INSERT INTO shop.people VALUES (4, 'secret')));
settle($standby, 'outdated');

my @records = consume('outdated.shop.people');
is_deeply([ values_of('after', @records) ], [ map { +{ id => $_, mood => undef } } 1 .. 4 ],
	'each row has come once, and the masked column never');
is_deeply([ map {"$_->{payload} @{ $_->{header_list} }"} consume('outdated_events') ], ['first while outdated'],
	'so has the record of produce(), with its header');

#
# Without the hooks, the event trigger refuses the DDL, and the update is the administrator's.
#
query($standby, $outdate);
$standby->append_conf('postgresql.conf', q(shared_preload_libraries = ''));
$standby->restart;
like(($standby->psql('postgres', 'ALTER TABLE shop.visits RENAME email TO contact'))[2], $refusal,
	'a server that has not preloaded the library refuses DDL too');
query($standby, 'ALTER EXTENSION transactional_kafka UPDATE; ALTER TABLE shop.visits RENAME email TO contact');
is(extension_version($standby), library_version(), 'the hint works');

done_testing();
