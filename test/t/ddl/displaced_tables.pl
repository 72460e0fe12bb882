# DDL that ends the sending of a table under its own name as a side effect, and DDL under session_replication_role = replica.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;
use Verify qw(verify repair);

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main', "client_min_messages = error\n");
my $selects = query($node, 'SHOW server_version_num') >= 150000;
create_server($node);
query($node, <<'SQL');
CREATE TABLE t (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE t1 PARTITION OF t FOR VALUES FROM (0) TO (10);
CREATE TABLE t2 PARTITION OF t FOR VALUES FROM (10) TO (20);
INSERT INTO t VALUES (1), (11), (12);
CREATE PUBLICATION leaves FOR TABLE t;
CREATE TABLE p (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE single (id int PRIMARY KEY);
INSERT INTO single VALUES (1), (2);
CREATE TABLE loaded (id int PRIMARY KEY, v int, secret text);
INSERT INTO loaded VALUES (1, 1, 's');
SQL
create_pipeline($node, 'displaced', publication => 'leaves');
create_pipeline($node, 'displaced_own', tables => [qw(p single loaded)]);
settle($node, $_) foreach qw(displaced displaced_own);

# Returns the warnings that the statements leave, and dismisses them.
sub warnings_after
{
	my ($pipeline, $sql) = @_;

	query($node, $sql);
	my $found = query($node, qq(SELECT string_agg("table" || ' ' || kind, ', ' ORDER BY "table"::text, kind) FROM kafka.warnings));
	settle($node, $pipeline);
	query($node, "SELECT kafka.dismiss_warnings('$pipeline')");
	return $found;
}

is(warnings_after('displaced', 'ALTER TABLE t DETACH PARTITION t2'), 't2 table_gone', 'a partition with a topic of its own is detached');
is(warnings_after('displaced', 'DELETE FROM t2 WHERE id = 12; ALTER TABLE t ATTACH PARTITION t2 FOR VALUES FROM (10) TO (20)'),
	't2 replaced', '… and comes back');
is(repair($node, 'displaced', 't2', delete_stale => 1), 'equal: 1 matching, 1 deleted', '… with a stale key');

is(warnings_after('displaced', 'ALTER PUBLICATION leaves SET (publish_via_partition_root = true)'), 't1 table_gone, t2 table_gone',
	'partitions are sent as their root from now on');
is(verify($node, 'displaced', 't'), 'equal: 2 matching', '… whose topic gets their rows');
is(warnings_after('displaced', q(ALTER PUBLICATION leaves SET (publish = 'insert, update, delete'))), '', 'other options do nothing');

is(warnings_after('displaced_own', 'ALTER TABLE p ATTACH PARTITION single DEFAULT'), 'single table_gone',
	'a table becomes a partition of another one that is sent');
fails_with($node, q(CALL kafka.verify('displaced_own', 'single')), qr/sent as those of a table above/, '… and has no topic to verify');
is(warnings_after('displaced_own', 'INSERT INTO p VALUES (3); ALTER TABLE p DETACH PARTITION single'),
	'p partition_removed, single replaced', '… and is detached again');
is(verify($node, 'displaced_own', 'single'), 'equal: 3 matching', '… so that its own topic gets its rows again');

create_pipeline($node, 'displaced_all', tables => ['p'], options => { include => 'public\\.passing' });
query($node, 'CREATE TABLE passing PARTITION OF p FOR VALUES FROM (50) TO (60); INSERT INTO p VALUES (50)');
unlike(warnings_after('displaced_all', 'BEGIN; ALTER TABLE p DETACH PARTITION passing; '
		  . 'ALTER TABLE p ATTACH PARTITION passing FOR VALUES FROM (50) TO (70); COMMIT'),
	qr/table_gone/, 'a partition that is detached and attached in one transaction has never had a topic');
is(verify($node, 'displaced_all', 'p'), 'equal: 1 matching', '… and its rows are in that of its root');
query($node, "CALL kafka.drop_pipeline('displaced_all', force => true)");
query($node, "SELECT kafka.dismiss_warnings('displaced_own')");

if ($selects)
{
	query($node, <<'SQL');
CREATE TYPE mood AS ENUM ('good');
CREATE TABLE listed (id int PRIMARY KEY, v int, w int); CREATE TABLE typed (id int PRIMARY KEY, v mood);
ALTER PUBLICATION leaves ADD TABLE listed (id, v), typed (id, v);
SQL
	is(warnings_after('displaced', 'ALTER TABLE listed DROP w CASCADE'), '', 'a column outside the list is dropped');
	is(warnings_after('displaced', 'ALTER TABLE listed DROP v CASCADE'), 'listed not_sent', 'one in the list takes its table along');
	query($node, 'DROP TYPE mood CASCADE');
	is(query($node, 'SELECT "table", kind FROM kafka.warnings'), 'typed|not_sent', 'so does its type');
	is(warnings_after('displaced', 'ALTER PUBLICATION leaves ADD TABLE typed'), '', '… until the table is added again');
}

my $replica = 'SET session_replication_role = replica';
is(warnings_after('displaced_own', "$replica; ALTER TABLE loaded ALTER v TYPE bigint USING v + 1"), 'loaded rewritten',
	'a rewrite is noticed in the role of a replica');
if ($selects)
{
	query($node, q(SELECT kafka.set_table('displaced_own', 'loaded', '{"columns": {"except": ["secret"]}}')));
	settle($node, 'displaced_own');
	query($node, "$replica; ALTER TABLE loaded ADD n int; UPDATE loaded SET n = 7");
	all_sent($node, 'displaced_own');
	like((consume('displaced_own.public.loaded'))[-1]{payload}, qr/"after":\{"id":1,"v":2,"n":7\}/, 'so is a new column');
}

$node->stop;
done_testing();
