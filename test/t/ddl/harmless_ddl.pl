# A statement that succeeds without the extension succeeds with it, and waits for no other lock.
use strict;
use warnings;

use IPC::Run;
use Swaps qw(warnings_of kinds_of operations_of tables_of applied);
use Test::More;
use TransactionalKafka;

my $node = new_node('main');

sub records_of
{
	my ($table, $pipeline) = @_;

	settle($node, $pipeline //= 'guest');
	return consume("$pipeline.public.$table");
}

sub begin_session
{
	my ($sql) = @_;
	my $session = $node->background_psql('postgres');

	$session->query_safe("BEGIN; $sql");
	return $session;
}

sub commit
{
	my ($session, $sql) = @_;

	$session->query_safe(($sql // '') . '; COMMIT');
	$session->quit;
	return;
}

sub including { my ($names) = @_; return qq(SELECT kafka.alter_pipeline('guest', '{"include": "public.($names)"}')); }

create_server($node);
query($node, 'CREATE TABLE counter (n int); INSERT INTO counter VALUES (0)');

subtest 'the first pipeline comes while a table is being created' => sub {
	my $session = begin_session('CREATE TABLE t_early (id int PRIMARY KEY); INSERT INTO t_early VALUES (1)');

	query($node, q(BEGIN; CALL kafka.create_pipeline('guest', 'kafka', options => '{"include": "public.t_.*"}'); COMMIT));
	commit($session);
	is(operations_of(records_of('t_early')), 'r1', 'the table joins at its commit');
};

subtest 'transactions that create tables do not wait for each other' => sub {
	my $one = begin_session('CREATE TABLE t_a (id int PRIMARY KEY); INSERT INTO t_a VALUES (1)');
	my $two = begin_session('UPDATE counter SET n = n + 1; CREATE TABLE t_b (id int PRIMARY KEY)');

	commit($two, 'INSERT INTO t_b VALUES (2)');
	commit($one, 'UPDATE counter SET n = n + 1');
	is(operations_of(records_of('t_a'), records_of('t_b')), 'c1 c2', 'their first inserts are sent once');
};

subtest 'new patterns beside open DDL' => sub {
	my $ddl = begin_session('CREATE TABLE u_1 (id int PRIMARY KEY); INSERT INTO u_1 VALUES (1)');

	query($node, including('t_.*|u_.*'));
	commit($ddl, 'INSERT INTO u_1 VALUES (2)');
	is(operations_of(records_of('u_1')), 'r1 r2', 'the DDL commits second');

	my $call = begin_session(including('t_.*|v_.*'));
	query($node, "CREATE TABLE $_ (id int PRIMARY KEY); INSERT INTO $_ VALUES (1)") foreach qw(u_2 v_1);
	commit($call);
	is(operations_of(records_of('v_1')), 'r1', 'the patterns commit second');

	$ddl = begin_session('CREATE TABLE v_2 (id int PRIMARY KEY)');
	query($node, including('t_.*'));
	commit($ddl);
	is(tables_of($node, 'guest'), 't_a t_b t_early', 'tables that have joined by the old patterns leave');

	query($node, q(SELECT kafka.alter_pipeline('guest', '{"operations": "insert"}')));
	$ddl = begin_session('CREATE TABLE t_c (id int PRIMARY KEY)');
	query($node, q(SELECT kafka.alter_pipeline('guest', '{"operations": null}')));
	commit($ddl);
	query($node, q(INSERT INTO t_c VALUES (1); DELETE FROM t_c; SELECT kafka.dismiss_warnings('guest')));
	is(operations_of(records_of('t_c')), 'c1 d1', 'a table that was being created gets new operations too');
};

subtest 'a table that cannot join' => sub {
	query($node, 'CREATE TABLE t_keyless (n int); ALTER TABLE t_keyless ADD CONSTRAINT c CHECK (n > 0) NOT VALID');
	my $writer = begin_session('INSERT INTO t_keyless VALUES (1)');

	is(warnings_of($node, "ALTER TABLE t_keyless $_"), '', "$_ does not wait for its writer")
	  foreach 'VALIDATE CONSTRAINT c', 'ALTER n SET STATISTICS 10';
	commit($writer);
	is(kinds_of($node, 'guest', 't_keyless'), 'not_sent', 'it keeps its warning');
};

subtest 'prepared and read-only transactions' => sub {
	query($node, <<'SQL');
CREATE TABLE t_masked (id int PRIMARY KEY, pin text);
SELECT kafka.set_table('guest', 't_masked', '{"mask": {"pin": "omit"}}');
BEGIN; CREATE TABLE t_p (id int PRIMARY KEY); INSERT INTO t_p VALUES (1); PREPARE TRANSACTION 'created';
BEGIN; ALTER TABLE t_keyless ADD id serial PRIMARY KEY; PREPARE TRANSACTION 'keyed';
SQL
	$node->restart;
	settle($node, 'guest');
	query($node, <<'SQL');
COMMIT PREPARED 'created';
COMMIT PREPARED 'keyed';
BEGIN; ALTER TABLE t_masked RENAME pin TO code; INSERT INTO t_masked VALUES (1, 'secret'); PREPARE TRANSACTION 'masked';
COMMIT PREPARED 'masked';
SQL
	is(operations_of(records_of('t_p'), records_of('t_keyless')), 'c1 r1', 'tables join after a restart');
	is(applied(records_of('t_masked')), 'id=1', 'a mask follows its column');

	query($node, <<'SQL');
SELECT kafka.alter_pipeline('guest', '{"follow": "name"}');
CREATE TABLE t_moved (id int PRIMARY KEY);
SELECT kafka.set_table('guest', 't_moved', '{"topic": "guest.public.chosen"}');
BEGIN; DROP TABLE t_moved; CREATE TABLE t_moved (id int PRIMARY KEY); INSERT INTO t_moved VALUES (1);
PREPARE TRANSACTION 'swapped';
SQL
	settle($node, 'guest');
	query($node, q(COMMIT PREPARED 'swapped'));
	is(operations_of(records_of('chosen')), 'c1', 'the rows of a prepared swap go by the inherited options');

	like(warnings_of($node, 'BEGIN; ALTER TABLE t_p DROP CONSTRAINT t_p_pkey; SET TRANSACTION READ ONLY; COMMIT'),
		qr/keys of table public.t_p are different in Kafka/, 'a transaction that has become read-only commits');
};

subtest 'a snapshot that is older than the options of a table' => sub {
	plan skip_all => 'columns needs PostgreSQL 15' if $node->pg_version < 15;
	query($node, 'CREATE TABLE late (id int PRIMARY KEY, pin text)');
	my $old = begin_session('SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT 1');

	query($node, q(SELECT kafka.add_table('guest', 'late', '{"columns": {"except": ["pin"]}}')));
	commit($old, 'ALTER TABLE late RENAME pin TO code; ALTER TABLE late ADD n int');
	query($node, q(INSERT INTO late VALUES (1, 'secret', 7)));
	is(applied(records_of('late')), 'id=1,n=7', 'the new column is sent, and the hidden one is not');
};

subtest 'event triggers come before the lock' => sub {
	query($node, <<'SQL');
CREATE FUNCTION impatient() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN SET LOCAL lock_timeout = 1; END';
CREATE FUNCTION idle() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END';
CREATE EVENT TRIGGER a ON ddl_command_start EXECUTE FUNCTION idle();
CREATE EVENT TRIGGER z ON ddl_command_start EXECUTE FUNCTION impatient();
SQL
	my $reader = begin_session('TABLE t_a');

	fails_with($node, 'ALTER TABLE t_a RENAME id TO n', qr/lock timeout/, 'the timeout of the last trigger holds');
	commit($reader, 'ALTER EVENT TRIGGER z DISABLE');
	like(warnings_of($node, 'ALTER TABLE t_a RENAME id TO n'), qr/keys of table public.t_a are different in Kafka/,
		'the table is compared all the same');
	query($node, 'DROP EVENT TRIGGER a, z');
};

subtest 'everyday commands do not wait for an update of the extension' => sub {
	my $update = begin_session('LOCK kafka.pipeline');

	is(scalar $node->psql('postgres', "SET lock_timeout = '10s'; $_"), 0, $_)
	  foreach 'DISCARD PLANS', 'COPY t_a TO STDOUT', 'EXPLAIN TABLE t_a', 'VACUUM ANALYZE t_a', q(DO 'BEGIN END'),
	  'CREATE TEMP TABLE brief (n int); TRUNCATE brief', 'CREATE TEMP TABLE brief AS TABLE t_a';
	commit($update);
};

subtest 'SET UNLOGGED' => sub {
	like(warnings_of($node, 'ALTER TABLE t_b SET UNLOGGED'), qr/t_b is unlogged and no longer sent/, 'the table leaves');
	query($node, 'INSERT INTO t_b VALUES (3); ALTER TABLE t_b SET LOGGED');
	is(operations_of(records_of('t_b')), 'c2 r2 r3', '... and joins again');
	fails_with($node, 'ALTER TABLE t_masked SET UNLOGGED', qr/(part of|referenced by) a publication/,
		'options are not given up');
};

subtest 'tables that a command concerns are dropped meanwhile' => sub {
	query($node, q(CREATE TYPE mood AS ENUM ('a')));
	$node->pgbench('-n -c 3 -t 100', 0, [qr{processed: 300/300}], [], 'no command fails', { unlocked => <<'SQL' });
\if :client_id = 0
CREATE TABLE t_brief (id int PRIMARY KEY, m mood, n int DEFAULT 1);
DROP TABLE t_brief;
\else
ALTER TYPE mood ADD VALUE IF NOT EXISTS 'b';
ALTER TYPE mood ADD VALUE IF NOT EXISTS 'c';
\endif
SQL
};

subtest 'a schema is renamed beside other transactions' => sub {
	query($node, 'CREATE SCHEMA s_live; CREATE TABLE s_live.t (id int PRIMARY KEY); CREATE SCHEMA "s new"');
	create_pipeline($node, 'schemas', options => { include => 's.(live|new)\\..*' });

	my $writer = begin_session('INSERT INTO s_live.t VALUES (1)');
	query($node, q(SET lock_timeout = '1min'; ALTER SCHEMA s_live RENAME TO gone));
	is(tables_of($node, 'schemas'), '', 'a table leaves without waiting for its writers');
	settle($node, 'schemas');
	commit($writer);
	settle($node, 'schemas');
	is(operations_of(consume('schemas.s_live.t')), 'c1', '... whose earlier changes are sent');

	my $rename = begin_session('ALTER SCHEMA gone RENAME TO s_new');
	like(warnings_of($node, 'CREATE TABLE "s new".t (id int PRIMARY KEY)'), qr/is not sent: .* would share the topic/,
		'a table does not get the topic that another one is about to get by its schema');
	commit($rename);
	settle($node, 'schemas');
	is(operations_of(consume('schemas.s_new.t')), 'r1', '... and that one is sent');
	query($node, q(CALL kafka.drop_pipeline('schemas', force => true)));
};

# The writer has t2 and then wants t1, which the swap would lock first.
subtest "schemas are swapped beside a writer, follow $_" => sub {
	my $name = "swap_$_";
	my $live = "${name}_live";

	query($node, "CREATE SCHEMA $_; CREATE TABLE $_.t1 (id int PRIMARY KEY); CREATE TABLE $_.t2 (id int PRIMARY KEY)")
	  foreach $live, "${name}_new";
	query($node, "INSERT INTO ${name}_new.t2 VALUES (2)");
	create_pipeline($node, $name, options => { include => "$live.t.", follow => $_ });

	my $writer = begin_session("INSERT INTO $live.t2 VALUES (1)");
	my $swap = IPC::Run::start(
		[ 'psql', '-Xq', '-d', $node->connstr('postgres'), '-c',
			"ALTER SCHEMA $live RENAME TO ${name}_old; ALTER SCHEMA ${name}_new RENAME TO $live" ],
		'2>', \my $said);
	$node->poll_query_until('postgres', q(SELECT count(*) = 1 FROM pg_locks WHERE NOT granted)) or die 'no wait';
	commit($writer, "INSERT INTO $live.t1 VALUES (1)");
	ok($swap->finish, 'both commit');
	settle($node, $name);
	is(tables_of($node, $name), "$live.t1 $live.t2", 'both successors join');
	is(join(' ', sort split ' ', operations_of(consume("$name.$live.t2"))), 'c1 r2', 'their topic has the rows of both');
	like($said, qr/$live.t2 has replaced another one/, '... and is warned of a row that had not committed');
	query($node, "CALL kafka.drop_pipeline('$name', force => true)");
} foreach qw(table name);

subtest 'damaged tables' => sub {
	my @tables = ((map { [ postgres => $_ ] } qw(t_bad t_lost bad lost)), map { [ template1 => $_ ] } qw(bad lost));

	push @$_, $node->data_dir . '/' . query($node, <<"SQL", database => $_->[0]) foreach @tables;
CREATE TABLE $_->[1] (id int PRIMARY KEY); INSERT INTO $_->[1] VALUES (1); SELECT pg_relation_filepath('$_->[1]')
SQL
	settle($node, 'guest');
	is( query($node, <<'SQL'), 0, 'no hook reads a table that is not sent');
BEGIN; SELECT 'bad'::regclass::oid \gset
TRUNCATE t_bad; ALTER TABLE bad ADD n int DEFAULT 1; DROP TABLE bad; SELECT pg_stat_get_xact_numscans(:oid); ROLLBACK;
SQL
	$node->stop;
	foreach my $table (@tables)
	{
		unlink $table->[2] or die "$table->[2]: $!";
		PostgreSQL::Test::Utils::append_to_file($table->[2], 'y' x 8192) if $table->[1] =~ /bad/;
	}
	$node->start;
	foreach my $table (@tables)
	{
		my ($database, $name) = @$table;

		is(scalar $node->psql($database, "BEGIN; $_; ROLLBACK"), 0, "$database: $_")
		  foreach "TRUNCATE $name", "DROP TABLE $name", "ALTER TABLE $name RENAME TO t_other";
	}
	like(warnings_of($node, 'DROP TABLE t_bad'), qr/its rows stay in its topic/, 'in doubt a table has had rows');
};

$node->stop;
done_testing();
