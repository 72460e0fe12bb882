# A transaction detaches partitions and attaches them again. The warnings go only if the topic is as right as before.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;
use Verify qw(verify);

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main', "client_min_messages = warning\ntrack_counts = off\n");
create_server($node);

my ($detach, $detach_2) = map { "ALTER TABLE t DETACH PARTITION t$_" } 1, 2;
my $attach = 'ALTER TABLE t ATTACH PARTITION t1 FOR VALUES FROM (-5) TO (10)';
my $attach_2 = 'ALTER TABLE t ATTACH PARTITION t2 FOR VALUES FROM (10) TO (20)';
my $nest = 'CREATE TABLE t3 PARTITION OF t FOR VALUES FROM (20) TO (30) PARTITION BY RANGE (id); COMMIT; BEGIN';
my $both = 'partition_removed rows_missing';

# Each case has its own schema. The columns: what happens, the transaction, and its warnings if "snapshot" is "none".
my @cases = (
	[ 'new bounds', "$detach; $attach", '' ],
	[ 'twice', "$detach; $attach; $detach; $attach", '' ],
	[ 'two partitions', "$detach; $detach_2; $attach; $attach_2", '' ],
	[ 'a constraint and a new partition', "$detach; ALTER TABLE t1 ADD CONSTRAINT c CHECK (id < 10); "
		  . "CREATE TABLE t3 PARTITION OF t DEFAULT; ALTER TABLE t1 DROP CONSTRAINT c; $attach", '' ],
	[ 'writes elsewhere and afterwards', "$detach; DELETE FROM t; $attach; DELETE FROM t WHERE id = 1", '' ],
	[ 'changes that are rolled back', "$detach; SAVEPOINT s; DELETE FROM t1; TRUNCATE t1; ROLLBACK TO s; $attach", '' ],
	[ 'a second attempt', "SAVEPOINT r; $detach; RELEASE r; SAVEPOINT s; $attach; ROLLBACK TO s; $attach", '' ],
	[ 'all levels are locked', "$nest; LOCK t; $detach; $attach", '' ],
	[ 'others could remove partitions too', "$nest; $detach; $attach", $both ],
	[ 'ATTACH is rolled back', "$detach; SAVEPOINT s; $attach; ROLLBACK TO s", 'partition_removed' ],
	[ 'one of two returns', "$detach_2; $detach; $attach", 'partition_removed' ],
	[ 'another one is dropped', "$detach; DROP TABLE t2; $attach", $both ],
	[ 'another one was dropped', "DROP TABLE t2; $detach; $attach", $both ],
	[ 'another one has left earlier', "$detach_2; COMMIT; BEGIN; $detach; $attach", $both ],
	[ 'two transactions', "$detach; COMMIT; BEGIN; $attach", $both ],
	[ 'INSERT', "$detach; INSERT INTO t1 VALUES (3); $attach", $both ],
	[ 'UPDATE', "$detach; SAVEPOINT s; UPDATE t1 SET v = 0; RELEASE s; $attach", $both ],
	[ 'DELETE', "$detach; DELETE FROM t1 WHERE id = 1; $attach", $both ],
	[ 'its key passes through the default partition', "CREATE TABLE t3 PARTITION OF t DEFAULT; COMMIT; BEGIN; "
		  . "$detach; INSERT INTO t VALUES (1); DELETE FROM t WHERE id = 1; $attach", $both ],
	[ 'its key passes through a stand-in', "$detach; CREATE TABLE t3 PARTITION OF t FOR VALUES FROM (0) TO (10); "
		  . "INSERT INTO t3 VALUES (1); DELETE FROM t3; ALTER TABLE t DETACH PARTITION t3; $attach", $both ],
	[ 'TRUNCATE', "$detach; TRUNCATE t1; $attach", 'partition_removed' ],
	[ 'a rewrite', "$detach; ALTER TABLE t1 ALTER id TYPE int USING id + 2; $attach", $both ],
	[ 'a column is replaced', "$detach; ALTER TABLE t1 DROP v, ADD v int; $attach", $both ],
	[ 'it has had a warning', "ALTER TABLE t ADD w int DEFAULT 1; DELETE FROM t2; COMMIT; BEGIN; $detach; $attach",
		"column_added $both" ],
	[ 'the root is renamed', "$detach; $detach_2; ALTER TABLE t RENAME TO u; " . "$attach; $attach_2" =~ s/ t / u /gr,
		"$both table_gone" ],
	[ 'the root gets another topic', "$detach; $detach_2; "
		  . qq(SELECT kafka.set_table('returning', 't', '{"topic": "returning.other"}'); $attach; $attach_2), $both ]);

query($node, join '', map { <<"SQL" } 0 .. $#cases);
CREATE SCHEMA c$_; SET search_path = c$_;
CREATE TABLE t (id int PRIMARY KEY, v int) PARTITION BY RANGE (id);
CREATE TABLE t1 PARTITION OF t FOR VALUES FROM (0) TO (10);
CREATE TABLE t2 PARTITION OF t FOR VALUES FROM (10) TO (20);
SQL
create_pipeline($node, 'returning', tables => [ map { "c$_.t" } 0 .. $#cases ],
	options => { snapshot => 'none', topic_partitions => 1 });
create_pipeline($node, 'returning_copied', tables => [ map { "c$_.t" } 0, 4 ], options => { topic_partitions => 1 });
query($node, join '', map { "INSERT INTO c$_.t VALUES (1, 1), (2, 2), (11, 11);" } 0 .. $#cases);

my @messages = ('') x @cases;
$node->psql('postgres', "SET search_path = c$_; BEGIN; $cases[$_][1]; COMMIT",
	stderr => \$messages[$_], on_error_die => 1) foreach 0 .. $#cases;
settle($node, $_) foreach qw(returning returning_copied);
foreach my $i (0 .. $#cases)
{
	my ($name, undef, $kinds) = @{ $cases[$i] };
	my $of_case = qq(FROM kafka.warnings WHERE "table"::text LIKE 'c$i.%');

	is(query($node, "SELECT string_agg(kind, ' ' ORDER BY kind) $of_case"), $kinds, $name);
	like(query($node, "SELECT reason $of_case"), qr/^c$i.t2 was detached/, '… and the warning names the other')
	  if $name eq 'one of two returns';
	next if $kinds ne '';
	is($messages[$i], '', '… the client hears nothing');
	like(verify($node, 'returning', "c$i.t"), qr/^equal/, '… and the topic equals the table');
}
like(verify($node, 'returning_copied', "c$_.t"), qr/^equal/, "with snapshots too: $cases[$_][0]") foreach 0, 4;

# The pipeline passes the DETACH while its transaction is open. The rows from before it still go to the new topic.
my $session = $node->background_psql('postgres');
$session->query_safe("SET search_path = c1; BEGIN; INSERT INTO t VALUES (3, 3); $detach");
query($node, 'INSERT INTO c2.t VALUES (3, 3)');
all_sent($node, 'returning');
$session->query_safe(q(SELECT kafka.set_table('returning', 't', '{"topic": "returning.late"}'); COMMIT));
$session->quit;
settle($node, 'returning');
is(query($node, q(SELECT count(*) FROM kafka.warnings WHERE "table" = 'c1.t'::regclass AND kind = 'partition_removed')),
	1, 'the warning passes to a topic that the table gets later in the transaction');
like(verify($node, 'returning', 'c1.t'), qr/\b1 stale/, '… which has the stale key');

$node->stop;
done_testing();
