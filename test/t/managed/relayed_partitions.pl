# A table's description can commit after DDL that its snapshot hasn't seen, such as an ATTACH. The changes of each
# partition must still go to the topic of its root.
use strict;
use warnings;

use List::Util qw(uniq);
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('relay');
my $older  = open_session($source);
my $repeatable = 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT';
my $unlocked   = 'BEGIN; ALTER SCHEMA public OWNER TO CURRENT_USER';
my $attach     = 'ALTER TABLE @ ATTACH PARTITION @_1 FOR VALUES IN (1)';
my $detach     = 'ALTER TABLE @ DETACH PARTITION @_0';
my $replace    = "$detach; ALTER TABLE @ ATTACH PARTITION \@_1 FOR VALUES IN (0, 1)";

# A case has the beginning of the older transaction, what another one commits meanwhile, and the older one's end.
my %cases = (
	sibling => [ $repeatable, 'CREATE TABLE @_2 PARTITION OF @ FOR VALUES IN (1)',
		'ALTER TABLE @ ATTACH PARTITION @_1 FOR VALUES IN (2)' ],
	altered  => [ $repeatable, $attach, 'ALTER TABLE @_1 ALTER id SET STATISTICS 10' ],
	doubled  => [ $repeatable, 'ALTER TABLE @_1 ALTER id SET DEFAULT 5, CLUSTER ON @_1_pkey',
		"ALTER TABLE \@_1 ALTER id SET DEFAULT 6, SET WITHOUT CLUSTER; $attach" ],
	widened  => [ $repeatable, 'ALTER TABLE @ ADD k int; ALTER TABLE @_1 ADD k int', $replace ],
	archived => [ $repeatable, $replace, 'ALTER TABLE @_0 RENAME TO @_9; INSERT INTO @_9 VALUES (0)' ],
	evicted  => [ $repeatable, 'CREATE TABLE @_2 PARTITION OF @ FOR VALUES IN (1)',
		"ALTER TABLE @ DETACH PARTITION \@_2; $attach" ],
	owned    => [ $unlocked, $replace, '' ],
	rotated  => [ $unlocked, 'DROP TABLE @_0; CREATE TABLE @_2 PARTITION OF @ FOR VALUES IN (0, 1)', '' ],
	swapped  => [ $unlocked, 'DROP TABLE @; ALTER TABLE @_1 RENAME TO @', '' ],
	surveyed => [ q(BEGIN; SELECT kafka_relay_rq.repeat('table', '@_0'::regclass)), $attach, '' ],
	returned => [ "$attach; ALTER TABLE @ DETACH PARTITION \@_1; COMMIT; $repeatable", $attach, $detach ],
	replaced => [ $repeatable, q(SELECT kafka_relay_rq.repeat('table', '@_0'::regclass)), $replace ],
	undone   => [ $repeatable, 'SELECT', "$detach; ALTER TABLE @ ATTACH PARTITION \@_0 FOR VALUES IN (1); $replace" ]);

query($source, <<'SQL' =~ s/@/$_/gr) foreach sort keys %cases;
CREATE TABLE @ (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE @_0 PARTITION OF @ FOR VALUES IN (0);
CREATE TABLE @_1 (id int PRIMARY KEY);
SQL
create_storing_relay($relay, 'rq', $source);
query($relay, 'ALTER ROLE ALL SET transactional_kafka.check_patterns = off');    # a later table has the column
create_pipeline($relay, 'rq', options => { include => '\w+\.[a-z]+', topic_partitions => 1,
	column_rules => [ { pattern => '.*\.email', mask => 'omit' } ] });

# The INSERT and the DELETE leave no row, so only the stream can bring them.
foreach my $table (sort keys %cases)
{
	my ($begin, $other, $end) = map { s/@/$table/gr } @{ $cases{$table} };

	$older->($begin);
	query($source, $other);
	$older->("$end; INSERT INTO $table VALUES (1); DELETE FROM $table; COMMIT");
	has_copies($relay, $source, "$table: the copies have the source's partitions", $table);
	is_deeply([ map { / ([cd]) / } list_changes("rq.public.$table") ], [qw(c d)], '... and each change is sent');
}

query($source, 'CREATE TABLE users (id int PRIMARY KEY)');
$older->($repeatable);
query($source, q(ALTER TABLE users ADD email text; INSERT INTO users VALUES (1, 'private')));
$older->('ALTER TABLE users ADD age int; ALTER TABLE users RENAME email TO note; COMMIT');
query($source, 'UPDATE users SET age = 7');
catch_up($relay);
is_deeply([ grep { !/ r / || /private/ } list_changes('rq.public.users') ],
	[ '{"id":1} c null {"id":1}', '{"id":1} u null {"age":7,"id":1}' ],
	'a hidden column that the older transaction renames unseen stays hidden');

$older->($repeatable);
query($source, 'ALTER TABLE users ADD k int');
is($older->('ALTER TABLE users REPLICA IDENTITY NOTHING', 'UPDATE users SET age = 8 RETURNING age', 'COMMIT'), '8',
	'a table that loses its replica identity in the older transaction stays writable');

# ALTER SCHEMA locks no table, so it can miss DDL at READ COMMITTED too.
query($source, 'CREATE SCHEMA shop CREATE TABLE buyers (id int PRIMARY KEY) CREATE TABLE carts (id int PRIMARY KEY)');
$older->('BEGIN; ALTER SCHEMA shop RENAME TO store; ALTER SCHEMA store OWNER TO CURRENT_USER');
query($source, 'ALTER TABLE shop.buyers ADD email text');
$older->('ALTER TABLE store.buyers RENAME email TO note; COMMIT');
$older->(q(BEGIN; INSERT INTO store.buyers VALUES (1, 'private'); INSERT INTO store.carts VALUES (1);
	DELETE FROM store.buyers; DELETE FROM store.carts; COMMIT));
catch_up($relay);
is_deeply([ grep { / [crud] / } list_changes("rq.store.$_") ],
	[ '{"id":1} c null {"id":1}', '{"id":1} d {"id":1} null' ],
	"a schema is renamed beside a migration: $_ has each change and nothing hidden")
  foreach qw(buyers carts);

# The source repeats the Relation messages of all tables when it publishes a new one.
query($source, q(ALTER SYSTEM SET log_statement = 'all'; SELECT pg_reload_conf()));
query($source, 'CREATE TABLE guests (id int PRIMARY KEY, email text)');
catch_up($relay);
my @reads = map {
	query($source, "CREATE TABLE new_$_ (id int PRIMARY KEY); INSERT INTO guests VALUES ($_)");
	catch_up($relay);
	scalar logged($source, qr/EXECUTE table_history/);
} 1 .. 3;
query($source, q(ALTER SYSTEM RESET log_statement; SELECT pg_reload_conf()));
is("@reads", '1 1 1', 'a table with a hidden column is described once, and not again for each new table');

# Each of the first partitions differs from the others in one respect.
query($source, <<'SQL');
CREATE SCHEMA far;
CREATE TABLE t_days (day int, k int, n int, at date DEFAULT now(), PRIMARY KEY (day, k)) PARTITION BY LIST (day);
SELECT format('CREATE TABLE t_days_%s PARTITION OF t_days FOR VALUES IN (%1$s) %s', i,
	CASE WHEN i > 30 THEN 'PARTITION BY LIST (k)' WHEN i = 30 THEN 'PARTITION BY RANGE (k)' END)
FROM generate_series(1, 33) i \gexec
SELECT format('CREATE TABLE t_days_%s_k PARTITION OF t_days_%1$s DEFAULT', i) FROM generate_series(30, 33) i \gexec
ALTER TABLE t_days ADD old int DEFAULT 1;
VACUUM FULL t_days_2, t_days_33_k;
ALTER TABLE t_days_3 ALTER n SET DEFAULT 3;
ALTER TABLE t_days_4 ALTER n SET NOT NULL;
ALTER TABLE t_days_5 REPLICA IDENTITY FULL;
ALTER TABLE t_days_6 REPLICA IDENTITY USING INDEX t_days_6_pkey;
ALTER TABLE t_days_7 SET SCHEMA far;
CREATE TABLE t_days_0 (old int, at date DEFAULT now(), n int, k int, day int, PRIMARY KEY (day, k));
CREATE TABLE t_base (id int);
SELECT format('CREATE TABLE t_base_%s (%s) INHERITS (t_base)', i, CASE WHEN i > 2 THEN 'PRIMARY KEY (id)' END)
FROM generate_series(1, 4) i \gexec
SQL
catch_up($relay);
query($source, $_)
  foreach 'ALTER TABLE t_days ATTACH PARTITION t_days_0 FOR VALUES IN (0)',
  q(ALTER TABLE t_days ADD note text DEFAULT 'x'),
  "$repeatable 1 WHERE false; ALTER TABLE t_days RENAME note TO said; COMMIT", 'ALTER TABLE t_base ADD n int';
query($source, 'INSERT INTO t_days SELECT i, i, i FROM generate_series(0, 33) i');
has_copies($relay, $source, 'the copies of unlike partitions follow their migrations', 't_days.*|t_base.*');
query($source, <<'SQL');
BEGIN;
ALTER EVENT TRIGGER kafka_relay_rq_ddl DISABLE;
ALTER TABLE t_days ADD unreported int;
ALTER EVENT TRIGGER kafka_relay_rq_ddl ENABLE ALWAYS;
COMMIT;
SQL
my $surveyed = q(SELECT count(*) FROM kafka.relay_table WHERE description @> '{"columns": [{"name": "unreported"}]}');
ok(wait_until(sub { query($relay, $surveyed) == 39 }, 'the survey'), 'a survey finds a migration of many partitions');
is(try_sql($source, 'BEGIN; ALTER TABLE t_days DROP CONSTRAINT t_days_pkey; DELETE FROM t_days; ROLLBACK'),
	'', 'many partitions stay writable without their key');
query($source, 'DROP TABLE t_days, t_base CASCADE');

# These commands describe a table apart from its other DDL. "loosened" loses its key, which a compacted topic needs.
# An automatic repair would remove the warning that the test asserts.
query($relay, q(SELECT kafka.alter_pipeline('rq', '{"compact_topics": false, "auto_repair": "off"}')));
query($relay, q(CALL kafka.alter_relay('rq', options => '{"set_replica_identity": true}')));
foreach my $case (
	[ loosened    => 'ALTER TABLE loosened ALTER id DROP NOT NULL', '' ],
	[ unpublished => 'ALTER PUBLICATION @ DROP TABLE unpublished',  'skipped' ])
{
	my ($table, $command, $loss) = @$case;

	query($source, "CREATE TABLE $table (id int NOT NULL UNIQUE); INSERT INTO $table VALUES (1)");
	catch_up($relay);
	my $publication = query($source, "SELECT pubname FROM pg_publication_tables WHERE tablename = '$table'");
	$older->($repeatable);
	query($source, "ALTER TABLE $table ADD email text; INSERT INTO $table VALUES (2, 'private')");
	$older->($command =~ s/@/$publication/r, "ALTER TABLE $table RENAME email TO note", 'COMMIT');
	query($source, "INSERT INTO $table VALUES (3, 'private')");
	has_copies($relay, $source, "$table in the older transaction: the copy follows", $table);
	is_deeply([ uniq sort map { / [cru] \S+ (.*)/ } list_changes("rq.public.$table") ],
		[ map { qq({"id":$_}) } 1 .. 3 ], '... and the unseen column stays hidden');
	is(query($relay, qq(SELECT kind FROM kafka.warnings WHERE "table" = '$table'::regclass AND kind = 'skipped')),
		$loss, '... with a warning if changes may be missing');
}

# Version 1.4 could leave a copy like this.
query($relay, 'ALTER TABLE sibling DETACH PARTITION sibling_2');
query($source, 'INSERT INTO sibling VALUES (1)');
$relay->restart;
wait_until { query($relay, 'SELECT count(*) FROM sibling') } 'the survey';
catch_up($relay);
is_deeply(fold_topic('rq.public.sibling'), ['{"id":1}'], 'a copy that was wrongly detached returns with its rows');

done_testing();
