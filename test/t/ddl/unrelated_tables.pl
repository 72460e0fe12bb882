# DDL on one table has nothing to do with the pipeline's other tables: it doesn't conflict with their DDL, and doesn't
# get slower with their number.
use strict;
use warnings;

use Swaps qw(warnings_of);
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
	'ALTER TABLE @ RENAME TO @_past; ALTER TABLE @_copy RENAME TO @',
	'CREATE TABLE @_root (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE @_1 PARTITION OF @_root DEFAULT',
	'INSERT INTO @_root VALUES (1); TRUNCATE @_1',
	'DROP TABLE @, @_past, @_root');

# Runs each step for two tables in two open transactions. If the second had to wait, its lock timeout would end it.
sub migrate_side_by_side
{
	my ($names, @steps) = @_;
	my %sessions = map { $_ => $node->background_psql('postgres') } @$names;

	$_->query_safe(q(SET client_min_messages = error; SET lock_timeout = '1min')) foreach values %sessions;
	foreach my $step (@steps)
	{
		$sessions{$_}->query_safe('BEGIN ISOLATION LEVEL SERIALIZABLE; ' . $step =~ s/@/$_/gr) foreach @$names;

		# Only the extension's own functions and the worker write to the other two.
		is( query($node, <<'SQL'), '', "$step: no predicate lock on the tables that DDL writes");
SELECT string_agg(DISTINCT relname, ' ') FROM pg_locks JOIN pg_class c ON c.oid = relation
WHERE mode = 'SIReadLock' AND relnamespace = 'kafka'::regnamespace AND relname !~ '^pipeline(_state)?(_pkey)?$'
SQL
		$_->query_safe('COMMIT') foreach values %sessions;
	}
	$_->quit foreach values %sessions;
	return;
}

subtest 'serializable migrations of two tables' => sub {
	migrate_side_by_side([qw(one two)], @history);
	is(query($node, q(SELECT count(*) FROM kafka.warnings WHERE kind = 'table_gone')), 6, 'both leave their warnings');
};

subtest 'serializable migrations that move options' => sub {
	my $options = q(SELECT t.options FROM kafka.pipeline_table t JOIN kafka.pipeline USING (pipeline_id) )
	  . q(WHERE name = 'unrelated_own' AND dropped_at IS NULL AND "table" = '%s'::regclass);

	query($node, q(CREATE SCHEMA away; SELECT kafka.alter_pipeline('unrelated_own', '{"follow": "name"}')));
	query($node, <<'SQL' =~ s/@/$_/gr) foreach qw(first second);
CREATE TABLE @ (id int PRIMARY KEY, a text); INSERT INTO @ VALUES (1);
CREATE TABLE @_root (id int PRIMARY KEY, a text) PARTITION BY LIST (id); CREATE TABLE @_1 PARTITION OF @_root DEFAULT;
CREATE TABLE @_plain (id int PRIMARY KEY); INSERT INTO @_plain VALUES (1);
SELECT kafka.set_table('unrelated_own', t, '{"mask": {"a": "omit"}}') FROM unnest('{@, @_root}'::regclass[]) t;
ALTER PUBLICATION users ADD TABLE @;
SELECT kafka.set_table('unrelated_users', '@', '{"mask": {"a": "omit"}}')
SQL
	migrate_side_by_side(
		[qw(first second)],
		'ALTER TABLE @ RENAME a TO b',
		'ALTER TABLE @_plain SET SCHEMA away',
		'ALTER TABLE away.@_plain SET SCHEMA public',
		'ALTER TABLE @_plain SET UNLOGGED',
		'ALTER TABLE @_plain SET LOGGED',
		'ALTER TABLE @_root DETACH PARTITION @_1',
		'ALTER TABLE @_root ATTACH PARTITION @_1 DEFAULT',
		'CREATE TABLE away.@ (LIKE @ INCLUDING ALL); INSERT INTO away.@ TABLE @; '
		  . 'ALTER TABLE @ RENAME TO @_past; ALTER INDEX @_pkey RENAME TO @_past_pkey; ALTER TABLE away.@ SET SCHEMA public',
		'DROP TABLE @, @_past; CREATE TABLE @ (id int PRIMARY KEY, b text)');
	is(query($node, sprintf $options, $_), '{"mask": {"a": "omit", "b": "omit"}}', "table $_ has its masks")
	  foreach qw(first second);
	query($node, q(SELECT kafka.alter_pipeline('unrelated_own', '{"follow": null}')));
};

subtest 'a mask moves at REPEATABLE READ while the pipeline changes' => sub {
	my ($one, $two) = map { $node->background_psql('postgres') } 1 .. 2;
	my $waiting = q(SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock');

	$two->query_safe('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
	$one->query_safe(q(SET client_min_messages = error; BEGIN; SELECT kafka.set_table('unrelated_own', 'first', '{}')));
	$two->query_until(qr/begun/, "\\echo begun\nALTER TABLE second RENAME b TO c;\n");
	wait_until { query($node, $waiting) } 'the command to wait for the function';
	$_->query_safe('COMMIT') foreach $one, $two;
	$_->quit foreach $one, $two;
	is(query($node, q(SELECT DISTINCT options #>> '{mask, c}' FROM kafka.pipeline_table WHERE options -> 'mask' ? 'c')),
		'omit', 'a change of the pipeline after the snapshot is no error');
};

subtest 'twenty times the tables' => sub {
	my @commands = (
		join(';', grep { !/RENAME TO/ } @history) =~ s/\@_past/\@_copy/r =~ s/@/three/gr,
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

	# New options make a session scan kafka.pipeline_table once, but it looks up none of the other tables.
	my $set_table = q(SELECT kafka.set_table('unrelated_own', 'hidden', '{"topic": %s}'););
	my @redefinitions = (
		'ALTER TABLE hidden RENAME email TO mail',
		'ALTER TABLE many.t_1 RENAME TO old; CREATE TABLE many.t_1 (id int PRIMARY KEY)',
		sprintf($set_table, '"own.topic"'),
		sprintf($set_table, '"own.topic"') . 'ALTER TABLE hidden RENAME TO veiled',
		q(SELECT kafka.add_table('unrelated_own', 'away.extra')),
		q(SELECT kafka.add_table('unrelated_own', 'away.extra');
		  SELECT kafka.remove_table('unrelated_own', 'away.extra')),
		q(SELECT kafka.resync('unrelated_own', 'hidden')));
	my $lookups = sub {
		my $scans = q(SELECT sum(pg_stat_get_xact_numscans(indexrelid)) FROM pg_index )
		  . q(WHERE indrelid = ANY ('{kafka.pipeline_table, pg_class, pg_publication_rel}'::regclass[]));
		my ($before, $after) = $node->safe_psql('postgres', "BEGIN; $scans; $_[0]; $scans; ROLLBACK") =~ /(\d+)/g;

		return $after - $before;
	};

	query($node, 'CREATE TABLE away.extra (id int PRIMARY KEY)');
	$grow->(1, 20);
	my @few = map { $rows_read->($_) } @commands;
	my @few_lookups = map { $lookups->($_) } @redefinitions;
	$grow->(21, 400);
	cmp_ok($rows_read->($commands[$_]), '<', $few[$_] + 380, "command $_ reads no row of each") foreach 0 .. $#commands;

	query($node, <<'SQL');
SELECT count(kafka.set_table('unrelated_own', ('many.t_' || n)::regclass, jsonb_build_object('topic', 'given.' || n)))
FROM generate_series(201, 400) n
SQL
	cmp_ok($lookups->($redefinitions[$_]), '<', $few_lookups[$_] + 100, "redefinition $_ looks up no other tables")
	  foreach 0 .. $#redefinitions;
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

	my $other = $node->background_psql('postgres');
	$other->query_safe('BEGIN; CREATE TABLE "c d" (id int PRIMARY KEY)');
	like(warnings_of($node, 'CREATE TABLE c_d (id int PRIMARY KEY)'),
		qr/public.c_d .* is not sent: tables public.c_d and public."c d" .* would share/, 'a table of an open transaction');
	$other->query_safe('COMMIT');
	$other->quit;
	is(query($node, q(SELECT DISTINCT tablename FROM pg_publication_tables WHERE tablename LIKE 'c_d')),
		'c d', '... which keeps its topic');
};

$node->stop;
done_testing();
