# Changes that a subscription has applied: source.origin and source.origin_lsn, and the option "origin".
use strict;
use warnings;

use Session;
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main');
create_server($node);

# Returns "operation id origin" for each event.
sub events
{
	my ($topic) = @_;
	my @values = map { value($_) } grep { defined $_->{payload} } consume($topic);

	return [ map { join ' ', $_->{op}, ($_->{after} || $_->{before} || { id => '*' })->{id}, $_->{source}->{origin} // '-' }
		  @values ];
}

# Runs the statements as a replication tool does. Their transaction has committed at 0/ABCD on the other server.
sub replicate
{
	my ($sql) = @_;

	query($node, <<"SQL");
SELECT pg_replication_origin_session_setup('east "1"');
BEGIN;
SELECT pg_replication_origin_xact_setup('0/ABCD', now());
$sql;
COMMIT;
SELECT pg_replication_origin_session_reset();
SQL
	return;
}

query($node, <<'SQL');
SELECT pg_replication_origin_create('east "1"');
CREATE TABLE t (id int PRIMARY KEY, v text);
CREATE DATABASE publisher;
SQL
my %all = (operations => 'insert, update, delete, truncate');
create_pipeline($node, 'origin_any', tables => ['t'], options => {%all});
create_pipeline($node, 'origin_none', tables => ['t'], options => { %all, origin => 'none' });

subtest 'changes with an origin' => sub {
	query($node, 'INSERT INTO t VALUES (1)');
	replicate(<<'SQL');
INSERT INTO t VALUES (2); UPDATE t SET v = 'x' WHERE id = 1; DELETE FROM t WHERE id = 2; TRUNCATE t;
SELECT kafka.produce('origin_produced', 'by a trigger', pipeline => 'origin_none')
SQL
	query($node, 'INSERT INTO t VALUES (3)');
	all_sent($node, $_) foreach qw(origin_any origin_none);

	is_deeply(events('origin_any.public.t'), [ 'c 1 -', (map {qq($_ east "1")} 'c 2', 'u 1', 'd 2', 't *'), 'c 3 -' ],
		'by default they are sent, with the name of their origin');
	is_deeply([ map { value($_)->{source}->{origin_lsn} } (consume('origin_any.public.t'))[ 0, 1, -1 ] ],
		[ undef, 0xABCD, undef ], '… and the position of their commit there');
	is_deeply(events('origin_none.public.t'), [ 'c 1 -', 'c 3 -' ], 'with "none" they are left out');
	is_deeply([ map { $_->{payload} } consume('origin_produced') ], ['by a trigger'],
		'… but not what this server produces');
};

subtest 'a subscription' => sub {
	query($node, <<'SQL');
CREATE TABLE whole (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE whole_1 PARTITION OF whole DEFAULT;
CREATE TABLE partly (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE partly_1 PARTITION OF partly DEFAULT;
CREATE TABLE plain (id int PRIMARY KEY);
SELECT kafka.add_table('origin_any', t) FROM unnest('{whole, partly}'::regclass[]) t;
SELECT kafka.add_table(p, 'plain', '{"operations": "insert,update,delete"}') FROM unnest('{origin_any, origin_none}'::name[]) p;
INSERT INTO whole VALUES (1);
INSERT INTO partly VALUES (1);
INSERT INTO plain VALUES (1);
SQL
	settle($node, $_) foreach qw(origin_any origin_none);
	query($node, <<'SQL', database => 'publisher');
CREATE TABLE t (id int PRIMARY KEY, v text);
CREATE TABLE whole (id int PRIMARY KEY);
CREATE TABLE partly_1 (id int PRIMARY KEY);
CREATE TABLE plain (id int PRIMARY KEY);
CREATE PUBLICATION p FOR ALL TABLES;
SELECT pg_create_logical_replication_slot('s', 'pgoutput');
INSERT INTO t VALUES (4);
SQL
	query($node, 'CREATE SUBSCRIPTION s CONNECTION ' . quote($node->connstr('publisher'))
		  . ' PUBLICATION p WITH (create_slot = false, copy_data = false, synchronous_commit = local)');
	wait_until { query($node, 'SELECT count(*) FROM t WHERE id = 4') eq '1' } 'the subscription';
	all_sent($node, $_) foreach qw(origin_any origin_none);

	my $source = value((consume('origin_any.public.t'))[-1])->{source};
	is("$source->{origin}|$source->{origin_lsn}",
		query($node, q(SELECT external_id, remote_lsn - '0/0'
			FROM pg_replication_origin_status WHERE external_id LIKE 'pg\_%')),
		'origin and position are those of the subscription');
	is_deeply(events('origin_none.public.t'), [ 'c 1 -', 'c 3 -' ], 'with "none" its changes are left out');

	query($node, 'TRUNCATE t, whole, partly_1, plain; INSERT INTO t VALUES (3), (4)',
		database => 'publisher');
	wait_until { query($node, 'SELECT count(*), (SELECT count(*) FROM plain) FROM t') eq '2|0' } 'the subscription to truncate';
	all_sent($node, $_) foreach qw(origin_any origin_none);
	is(query($node, q(SELECT pipeline, "table", kind FROM kafka.warnings ORDER BY "table"::text)),
		"origin_any|partly|truncated\norigin_any|plain|truncated", 'a TRUNCATE that it applies is a warning unless it is sent');
	query($node, 'ALTER SUBSCRIPTION s DISABLE');
};

subtest 'a snapshot with "none"' => sub {
	query($node, q(CALL kafka.pause('origin_none'); SELECT kafka.resync('origin_none', 't')));

	# The snapshot begins, but can't read the table before this session has updated a row.
	my $replicator = Session->new($node, 'postgres');
	$replicator->run($_) foreach q(SELECT pg_replication_origin_session_setup('east "1"')), 'BEGIN',
	  'REINDEX INDEX ' . query($node, q(SELECT indexrelid::regclass
		FROM pg_index JOIN pg_class ON indrelid = reltoastrelid WHERE relname = 't'));
	query($node, q(CALL kafka.resume('origin_none')));
	wait_until { query($node, 'SELECT waits_for FROM kafka.stat_progress_snapshots') =~ /lock/ }
		'the snapshot to begin';
	$replicator->run($_) foreach q(UPDATE t SET v = 'new' WHERE id = 3), 'COMMIT';
	$replicator->finish;
	settle($node, 'origin_none');
	is_deeply([ sort @{ events('origin_none.public.t') } ], [ 'c 1 -', 'c 3 -', 'r 3 east "1"', 'r 4 -' ],
		'it has all rows, also one that a replicated UPDATE has replaced before its turn');
};

fails_with($node, q(SELECT kafka.alter_pipeline('origin_any', '{"origin": "local"}')), qr/must be "any" or "none"/,
	'another value is refused');

done_testing();
