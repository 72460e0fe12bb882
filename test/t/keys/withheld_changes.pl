# A table that has joined by itself stays writable while it, or one of its partitions, has no replica identity.
use strict;
use warnings;

use ManagedSource qw(try_sql);
use Swaps qw(warnings_of kinds_of operations_of tables_of);
use Test::More;
use TransactionalKafka;
use Verify qw(repair);

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main', "transactional_kafka.pgoutput_pipelines = 'withheld_too'");
my %seen;

# Checks the operations that the topic has got since the last call, in both ways of decoding.
sub gets
{
	my ($table, $operations, $name) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	foreach my $pipeline (qw(withheld withheld_too))
	{
		settle($node, $pipeline);
		my @records = consume("$pipeline.public.$table");

		is(operations_of(@records[ ($seen{$pipeline}{$table} // 0) .. $#records ]), $operations, "$pipeline: $name");
		$seen{$pipeline}{$table} = @records;
	}
	return;
}

create_server($node);
query($node, 'CREATE TABLE named (id int PRIMARY KEY)');
create_pipeline($node, $_, tables => ['named'], options => { include => 'public\..*' }) foreach qw(withheld withheld_too);

subtest 'a table without its key' => sub {
	query($node, 'CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1), (2)');
	gets('t', 'c1 c2', 'it has joined');
	is(warnings_of($node, 'BEGIN; ALTER TABLE t DROP CONSTRAINT t_pkey; ALTER TABLE t ADD PRIMARY KEY (id); COMMIT'),
		'', 'a key that returns at once costs nothing');
	query($node, 'CREATE TABLE ins (id int PRIMARY KEY)');
	query($node, 'BEGIN; ALTER TABLE ins DROP CONSTRAINT ins_pkey; INSERT INTO ins VALUES (1); '
		  . 'ALTER TABLE ins ADD PRIMARY KEY (id); COMMIT');
	unlike(kinds_of($node, 'withheld', 'ins'), qr/redefined/, 'an insert meanwhile is no lost change');
	query($node, 'DROP TABLE ins');
	like(warnings_of($node, 'ALTER TABLE t DROP CONSTRAINT t_pkey'),
		qr/updates and deletes of table public.t are not sent, because it has no replica identity/, 'the key is dropped');
	query($node, <<'SQL');
SELECT kafka.alter_pipeline('withheld', '{"tombstones": true}'), kafka.set_table('withheld', 't', '{"operations": null}');
UPDATE t SET n = 1; DELETE FROM t WHERE id = 2;
SQL
	gets('t', '', 'UPDATE and DELETE succeed, also after new options');
	like(warnings_of($node, 'ALTER TABLE t ADD PRIMARY KEY (id)'), qr/are sent again, but its topic lacks/, 'it returns');
	query($node, 'INSERT INTO t VALUES (3); UPDATE t SET n = 2 WHERE id = 3');
	gets('t', 'c3 u3', 'updates are sent again');
	like(repair($node, 'withheld', 't', delete_stale => 1), qr/^equal: 2 matching/, 'repair() mends the topic');
	is(kinds_of($node, 'withheld', 't'), '', '... and settles the warnings');

	query($node, 'CREATE TABLE indexed (id int PRIMARY KEY); INSERT INTO indexed VALUES (1)');
	query($node, <<'SQL');
CREATE UNIQUE INDEX spare ON indexed (id);
BEGIN;
ALTER TABLE indexed DROP CONSTRAINT indexed_pkey;
ALTER TABLE indexed ADD PRIMARY KEY USING INDEX spare;
COMMIT;
UPDATE indexed SET id = 1
SQL
	gets('indexed', 'c1 u1', 'a key that takes an existing index brings the updates back');
};

subtest 'other ways to lose the identity' => sub {
	query($node, 'CREATE TABLE i (id int NOT NULL, k int NOT NULL)');
	my $id = 0;

	foreach my $loss ('DROP INDEX i_k', 'DROP INDEX CONCURRENTLY i_k', 'ALTER TABLE i REPLICA IDENTITY NOTHING',
		'ALTER TABLE i DROP k')
	{
		query($node, 'CREATE UNIQUE INDEX IF NOT EXISTS i_k ON i (k); ALTER TABLE i REPLICA IDENTITY USING INDEX i_k');
		settle($node, $_) foreach qw(withheld withheld_too);
		$id++;
		query($node, "INSERT INTO i VALUES ($id, $id); $loss; DELETE FROM i");
		gets('i', "c$id", $loss);
	}
};

subtest 'partitions' => sub {
	query($node, <<'SQL');
CREATE TABLE p (id int, n int) PARTITION BY LIST (id);
CREATE TABLE p_1 PARTITION OF p (PRIMARY KEY (id)) FOR VALUES IN (1);
CREATE TABLE p_2 PARTITION OF p FOR VALUES IN (2);
CREATE TABLE p_3 PARTITION OF p (PRIMARY KEY (id)) FOR VALUES IN (3);
CREATE TABLE p_4 PARTITION OF p (PRIMARY KEY (id)) FOR VALUES IN (4);
INSERT INTO p VALUES (1), (2), (3);
UPDATE p SET n = 1;
SQL
	gets('p', 'c1 c2 c3 u1 u3', 'one partition without a key does not cost the others their updates');
	is(tables_of($node, 'withheld'), 'i indexed named p t', 'they have no topics of their own');
	is(warnings_of($node, 'DROP TABLE p_4'), '', 'an empty one is dropped without a warning');

	query($node, 'CREATE SCHEMA aside; ALTER TABLE p_3 SET SCHEMA aside');
	query($node, 'ALTER TABLE p DETACH PARTITION aside.p_3 CONCURRENTLY');
	is(query($node, q(SELECT count(*) FROM pg_publication_rel WHERE prrelid = 'aside.p_3'::regclass)),
		0, 'a detached one is not published');

	like(warnings_of($node, 'ALTER TABLE p_2 ADD PRIMARY KEY (id)'), qr/are sent again/, 'the partition gets a key');
	query($node, 'UPDATE p SET n = 2');
	gets('p', 'u1 u2', 'all are sent');

	query($node, 'CREATE TABLE aside.p_5 (LIKE p); ALTER TABLE p ATTACH PARTITION aside.p_5 FOR VALUES IN (5)');
	query($node, 'INSERT INTO p VALUES (5); UPDATE p SET n = 3');
	gets('p', 'c5 u1 u2', 'an attached one has no key');
	query($node, 'DROP TABLE aside.p_5');
	is(query($node, q(SELECT DISTINCT operations FROM kafka.pipeline_tables WHERE "table" = 'p'::regclass)),
		query($node, q(SELECT DISTINCT operations FROM kafka.pipeline_tables WHERE "table" = 'named'::regclass)),
		'without it the root has all operations again');
};

subtest 'a new partition gets its identity in the same transaction' => sub {
	query($node, <<'SQL');
BEGIN;
CREATE TABLE q (id int NOT NULL, n int) PARTITION BY LIST (id);
CREATE TABLE q_1 PARTITION OF q FOR VALUES IN (1);
CREATE UNIQUE INDEX q_1_id ON q_1 (id);
ALTER TABLE q_1 REPLICA IDENTITY USING INDEX q_1_id;
INSERT INTO q VALUES (1);
UPDATE q SET n = 1;
COMMIT;
SQL
	gets('q', 'c1 u1', 'its rows are sent once');
};

subtest 'a new partition gets or loses its identity before the pipeline has noticed it' => sub {
	my $while_paused = sub {
		query($node, "CALL kafka.pause('$_')") foreach qw(withheld withheld_too);
		query($node, $_[0]);
		query($node, "CALL kafka.resume('$_')") foreach qw(withheld withheld_too);
	};

	query($node, 'CREATE TABLE r (id int NOT NULL, n int) PARTITION BY LIST (id)');
	$while_paused->(<<'SQL');
CREATE TABLE r_1 PARTITION OF r FOR VALUES IN (1);
ALTER TABLE r_1 ADD PRIMARY KEY (id);
INSERT INTO r VALUES (1); UPDATE r SET n = 1;
SQL
	gets('r', 'c1 u1', 'in a later transaction: its rows are sent once');
	$while_paused->(<<'SQL');
BEGIN;
CREATE TABLE r_2 PARTITION OF r FOR VALUES IN (2);
INSERT INTO r VALUES (2);
ALTER TABLE r_2 ADD PRIMARY KEY (id);
COMMIT;
SQL
	gets('r', 'c2', 'so they are if it was filled first');
	$while_paused->(<<'SQL');
CREATE TABLE r_3 PARTITION OF r (PRIMARY KEY (id)) FOR VALUES IN (3);
ALTER TABLE r_3 REPLICA IDENTITY NOTHING;
INSERT INTO r VALUES (3);
SQL
	gets('r', 'c3', '... or loses its identity');
	unlike(kinds_of($node, 'withheld', 'r'), qr/redefined/, 'nothing was lost');

	# The root is withheld already, because of the last partition.
	foreach my $case ([ 4, 'BEGIN', 'COMMIT', 'in the same transaction' ], [ 5, '', '', 'in another one' ])
	{
		my ($id, $begin, $commit, $name) = @$case;

		$while_paused->(<<"SQL");
$begin;
CREATE TABLE r_$id PARTITION OF r FOR VALUES IN ($id);
INSERT INTO r VALUES ($id); DELETE FROM r_$id;
ALTER TABLE r_$id ADD PRIMARY KEY (id);
$commit;
SQL
		gets('r', "c$id", "a delete $name is withheld");
		like(kinds_of($node, 'withheld', 'r'), qr/redefined/, '... with a warning');
		query($node, q(SELECT kafka.dismiss_warnings('withheld', 'r', 'redefined')));
		unlike(kinds_of($node, 'withheld', 'r'), qr/redefined/, '... until it is dismissed');
	}

	$while_paused->(<<'SQL');
BEGIN;
CREATE TABLE aside.r_6 (LIKE r); INSERT INTO aside.r_6 VALUES (6); UPDATE aside.r_6 SET n = 1;
ALTER TABLE r ATTACH PARTITION aside.r_6 FOR VALUES IN (6);
ALTER TABLE aside.r_6 ADD PRIMARY KEY (id);
COMMIT;
SQL
	gets('r', 'r6', 'a table is changed before it is attached');
	unlike(kinds_of($node, 'withheld', 'r'), qr/redefined/, '... which is no withheld change');

	my $set = q(SELECT kafka.set_table(p, 'u', '{"operations": %s}') FROM unnest('{withheld, withheld_too}'::name[]) p);
	query($node, 'CREATE TABLE u (id int PRIMARY KEY) PARTITION BY LIST (id)');
	$while_paused->(sprintf <<"SQL", '["update", "delete"]', 'null');
BEGIN;
$set; CREATE TABLE u_1 PARTITION OF u DEFAULT; INSERT INTO u VALUES (1); $set;
COMMIT;
SQL
	gets('u', 'r1', 'new operations still need a snapshot');
};

subtest 'a table that is emptied meanwhile leaves its keys in the topic' => sub {
	my %ends = (
		vacuumed => [ 'ALTER TABLE @ REPLICA IDENTITY DEFAULT', 'redefined' ],
		dropped  => [ 'DROP TABLE @', 'table_gone' ],
		unlogged => [ 'ALTER TABLE @ SET UNLOGGED', 'unlogged' ],
		retired  => [ 'DROP TABLE @', 'partition_removed', 1 ],
		detached => [ 'ALTER TABLE @_root DETACH PARTITION @', 'partition_removed', 1 ]);

	foreach my $table (sort keys %ends)
	{
		my ($end, $kind, $partition) = @{ $ends{$table} };
		my $root = $partition ? "${table}_root" : $table;

		query($node, "CREATE TABLE $root (id int PRIMARY KEY)"
			  . ($partition ? " PARTITION BY LIST (id); CREATE TABLE $table PARTITION OF $root DEFAULT" : ''));
		query($node, "INSERT INTO $root VALUES (1); ALTER TABLE $table REPLICA IDENTITY NOTHING; DELETE FROM $table");
		gets($root, 'c1', "$table: the delete is withheld");
		wait_until { query($node, "VACUUM $table; SELECT pg_relation_size('$table') = 0") eq 't' } 'an empty file';
		query($node, $end =~ s/@/$table/gr);
		like(query($node, "SELECT kind FROM kafka.warnings WHERE pipeline = 'withheld' AND reason ~ 'public.$root'"),
			qr/$kind/, "... and there is a warning $kind");
	}

	query($node, 'CREATE TABLE unused (id int PRIMARY KEY); ALTER TABLE unused REPLICA IDENTITY NOTHING');
	query($node, 'VACUUM ANALYZE unused; ALTER TABLE unused REPLICA IDENTITY DEFAULT');
	is(kinds_of($node, 'withheld', 'unused'), '', 'one that never had rows gets none');
	query($node, 'INSERT INTO unused VALUES (1); DELETE FROM unused');
	is(warnings_of($node, 'DROP TABLE unused'), '', 'nor does one whose deletes were sent');
};

subtest 'the hints work as they stand' => sub {
	my $hint = q(SELECT hint FROM kafka.warnings WHERE pipeline = 'withheld' AND "table" = 'h'::regclass AND kind =);

	query($node, 'CREATE TABLE h (id int PRIMARY KEY); INSERT INTO h VALUES (1), (2)');
	gets('h', 'c1 c2', 'it has joined');
	query($node, 'ALTER TABLE h SET UNLOGGED; DELETE FROM h WHERE id = 2');
	like(query($node, "$hint 'unlogged'"), qr/^After SET LOGGED, CALL kafka.repair/, 'an unlogged table');
	query($node, 'ALTER TABLE h SET LOGGED');
	settle($node, 'withheld');
	like(repair($node, 'withheld', 'h', delete_stale => 1), qr/^equal: 1 matching/, '... is repaired then');
	query($node, 'ALTER TABLE h DROP CONSTRAINT h_pkey');
	like(query($node, "$hint 'key_changed'"), qr/^Give the table a key again before it gets a row, .*\. Then CALL/,
		'a table without a key');
	query($node, 'ALTER TABLE h ADD PRIMARY KEY (id) DEFERRABLE');
	like(query($node, "$hint 'key_not_logged'"), qr/^Use ALTER TABLE public.h REPLICA IDENTITY FULL/, 'a key that is no identity');
};

subtest 'a table that is given away meanwhile' => sub {
	query($node, <<'SQL');
CREATE ROLE keeper REPLICATION; CREATE SCHEMA kept AUTHORIZATION keeper;
GRANT USAGE ON FOREIGN SERVER kafka TO keeper; GRANT CREATE ON DATABASE postgres TO keeper;
SET ROLE keeper; CREATE TABLE kept.t (id int PRIMARY KEY); INSERT INTO kept.t VALUES (1);
CALL kafka.create_pipeline('withheld_kept', 'kafka', options => '{"include": "kept.t"}');
RESET ROLE; ALTER TABLE kept.t OWNER TO CURRENT_USER, REPLICA IDENTITY NOTHING; ALTER TABLE kept.t REPLICA IDENTITY DEFAULT;
SQL
	my $reason = q(SELECT reason FROM kafka.warnings WHERE pipeline = 'withheld_kept' AND kind = 'key_not_logged');

	like(query($node, $reason), qr/are not sent, because the pipeline's owner does not own it/, 'the warning stays');
	like(warnings_of($node, 'ALTER TABLE kept.t OWNER TO keeper'), qr/are sent again/, 'it is given back');
	is(query($node, $reason), '', '... and the warning goes');
};

subtest 'columns and where' => sub {
	plan skip_all => 'they need PostgreSQL 15' if $node->pg_version < 15;
	query($node, <<'SQL');
CREATE TABLE s (id int PRIMARY KEY, pin text) PARTITION BY LIST (id);
CREATE TABLE s_1 PARTITION OF s DEFAULT;
SELECT kafka.set_table(p, 's', '{"columns": {"except": ["pin"]}, "where": "id > 1"}')
FROM unnest('{withheld, withheld_too}'::name[]) p;
SQL
	gets('s', '', 'the table has joined');
	like(warnings_of($node, 'ALTER TABLE s_1 REPLICA IDENTITY FULL'), qr/doesn't fit .* for all partitions/, 'FULL');
	query($node, q(INSERT INTO s VALUES (1, 'secret'), (2, 'secret'), (3, 'secret'); DELETE FROM s WHERE id = 3));
	gets('s', 'c2 c3', '... lets DELETE succeed');
	query($node, q(ALTER TABLE s_1 REPLICA IDENTITY DEFAULT; UPDATE s SET pin = 'other'));
	gets('s', 'u2', 'the identity fits again');

	like(try_sql($node, 'SET client_min_messages = notice; ALTER TABLE s DETACH PARTITION s_1'),
		qr/NOTICE: .* does not send the detached partition public.s_1/, 'a detached partition');
	is(kinds_of($node, 'withheld', 's_1'), '', '... leaves no warning');
	query($node, q(CALL kafka.pause('withheld'); CALL kafka.resume('withheld'); INSERT INTO t VALUES (4)));
	settle($node, 'withheld');
	query($node, 'ALTER TABLE s_1 RENAME TO s_old');
	is(kinds_of($node, 'withheld', 's_old'), 'not_sent', '... does not join, not even by another name');
	query($node, q(SELECT kafka.add_table('withheld', 's_old', '{"where": "id = 2"}')));
	is(operations_of(consume_until('withheld.public.s_old', 1)), 'r2', '... until it is added');
};

subtest 'whoever has named a table wants every change' => sub {
	like(warnings_of($node, 'ALTER TABLE named DROP CONSTRAINT named_pkey'),
		qr/updates and deletes of table public.named will fail/, 'the WARNING says what follows');
	fails_with($node, 'DELETE FROM named', qr/does not have a replica identity/, 'PostgreSQL refuses');
};

$node->stop;
done_testing();
