# DDL on one table has nothing to do with the pipeline's other tables: it doesn't conflict with their DDL, and doesn't
# get slower with their number.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $node = new_node('main', 'max_locks_per_transaction = 256');

create_server($node);
query($node, <<'SQL');
CREATE SCHEMA many;
CREATE TABLE hidden (id int PRIMARY KEY, email text);
CREATE PUBLICATION users FOR TABLE hidden;
CREATE FUNCTION run(command text) RETURNS void LANGUAGE plpgsql AS 'BEGIN EXECUTE command; END';
SQL
my %masks = (tables => { hidden => { mask => { email => 'omit' } } });
create_pipeline($node, 'unrelated_own', options => { include => '(public|many)\..*', %masks });
create_pipeline($node, 'unrelated_users', publication => 'users', options => \%masks);
query($node, "CALL kafka.pause('$_')") foreach qw(unrelated_own unrelated_users);

# The life of a table, whose name stands for @
my @history = (
	'CREATE TABLE @ (id int PRIMARY KEY, n int); INSERT INTO @ VALUES (1, 1)',
	'ALTER TABLE @ ADD flag boolean DEFAULT true',
	'ALTER TABLE @ ALTER n TYPE bigint',
	'ALTER TABLE @ RENAME n TO m',
	'ALTER TABLE @ DROP m; ALTER TABLE @ ADD m text',
	'ALTER TABLE @ DROP CONSTRAINT @_pkey; ALTER TABLE @ ADD PRIMARY KEY (id, flag)',
	'CREATE TABLE @_copy (LIKE @ INCLUDING ALL); CREATE INDEX ON @ (m)',
	'ALTER TABLE @ RENAME TO @_old; ALTER TABLE @_copy RENAME TO @',
	'CREATE TABLE @_root (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE @_1 PARTITION OF @_root DEFAULT',
	'INSERT INTO @_root VALUES (1); TRUNCATE @_1',
	'DROP TABLE @, @_old, @_root');

subtest 'serializable migrations of two tables' => sub {
	my %sessions = map { $_ => $node->background_psql('postgres') } qw(one two);

	$_->query_safe('SET client_min_messages = error') foreach values %sessions;
	foreach my $step (@history)
	{
		$sessions{$_}->query_safe('BEGIN ISOLATION LEVEL SERIALIZABLE; ' . $step =~ s/@/$_/gr) foreach qw(one two);

		# Only the extension's own functions and the exceptions of the manual write to the other two.
		is( query($node, <<'SQL'), '', "$step: no predicate lock on the tables that DDL writes");
SELECT string_agg(DISTINCT relname, ' ') FROM pg_locks JOIN pg_class c ON c.oid = relation
WHERE mode = 'SIReadLock' AND relnamespace = 'kafka'::regnamespace AND relname !~ '^pipeline(_state)?(_pkey)?$'
SQL
		$_->query_safe('COMMIT') foreach values %sessions;
	}
	$_->quit foreach values %sessions;
	is(query($node, q(SELECT count(*) FROM kafka.warnings WHERE kind = 'table_gone')), 6, 'both leave their warnings');
};

subtest 'masks move at REPEATABLE READ' => sub {
	my ($one, $two) = map { $node->background_psql('postgres') } 1 .. 2;
	my $waiting = q(SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock');

	query($node, <<"SQL") foreach qw(first second);
CREATE TABLE $_ (id int PRIMARY KEY, a text);
SELECT kafka.set_table('unrelated_own', '$_', '{"mask": {"a": "omit"}}')
SQL
	$two->query_safe('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
	query($node, 'ALTER TABLE first RENAME a TO b');
	$one->query_safe('BEGIN; ALTER TABLE first RENAME b TO c');
	$two->query_until(qr/begun/, "\\echo begun\nALTER TABLE second RENAME a TO b;\n");
	wait_until { query($node, $waiting) } 'the second command to wait for the pipeline';
	$_->query_safe('COMMIT') foreach $one, $two;
	$_->quit foreach $one, $two;
	is(query($node, q(SELECT options -> 'mask' FROM kafka.pipeline_table WHERE "table" = 'second'::regclass)),
		'{"a": "omit", "b": "omit"}', 'a change of the pipeline after the snapshot is no error');
};

subtest 'twenty times the tables' => sub {
	my @commands = (
		join(';', @history) =~ s/@/three/gr,
		'ALTER TABLE hidden ADD c int; ALTER TABLE hidden RENAME c TO d; ALTER TABLE hidden DROP d',
		'CREATE TABLE four (id int PRIMARY KEY); ALTER PUBLICATION users ADD TABLE four; '
		  . 'ALTER PUBLICATION users DROP TABLE four; DROP TABLE four');
	my $grow = sub {
		query($node, <<"SQL");
SELECT count(run(format('CREATE TABLE many.t_%s (id int PRIMARY KEY)', n))) FROM generate_series($_[0], $_[1]) n;
SELECT run('ALTER PUBLICATION users ADD TABLE ' || string_agg('many.t_' || n, ',')) FROM generate_series($_[0], $_[1]) n
SQL
	};

	# A session reads the options of all tables once, so the second run counts. Rows don't depend on the machine's load.
	my $rows_read = sub {
		my $run = 'SELECT FROM run(' . quote($_[0]) . ')';
		my $read = q(SELECT sum(pg_stat_get_xact_tuples_returned(t) + pg_stat_get_xact_tuples_fetched(t)) FROM )
		  . q(unnest('{kafka.pipeline_table, kafka.pipeline_table_pkey, pg_publication_rel}'::regclass[]) t);
		my ($before, $after) = query($node, "BEGIN; $run; $read; $run; $read; ROLLBACK") =~ /(\d+)/g;

		return $after - $before;
	};

	$grow->(1, 20);
	my @few = map { $rows_read->($_) } @commands;
	$grow->(21, 400);
	cmp_ok($rows_read->($commands[$_]), '<', $few[$_] + 380, "command $_ reads no row of each") foreach 0 .. $#commands;
};

subtest 'tables whose topics Kafka takes for the same' => sub {
	query($node, 'CREATE SCHEMA many_a; CREATE TABLE many_a.b (id int PRIMARY KEY); CREATE TABLE many.x (LIKE hidden)');
	query($node, 'ALTER TABLE many.x ADD PRIMARY KEY (id); ALTER PUBLICATION users ADD TABLE many_a.b');
	foreach my $name ('t 7', 't.7', 't:7', 't^7', 't`7', 't~7', "t\xc3\xa47")
	{
		fails_with($node, qq(ALTER TABLE many.x RENAME TO "$name"), qr/would share the topic/, "$name beside t_7");
	}
	query($node, 'ALTER TABLE many.x RENAME TO "u v w"');
	fails_with($node, 'ALTER TABLE many.t_7 RENAME TO u_v_w', qr/would share the topic/, 'the usual name comes second');
	query($node, 'ALTER TABLE many."u v w" RENAME TO a_b');
	fails_with($node, 'ALTER PUBLICATION users ADD TABLE many.a_b', qr/would share the topic/, 'another schema');
	fails_with($node, q(SELECT kafka.set_table('unrelated_own', 'hidden', '{"topic": "unrelated_own_many.t.8"}')),
		qr/would share the topic/, 'a chosen topic');
};

$node->stop;
done_testing();
