# A mask is never lost silently: the call that would lose it is refused, or the mask is kept.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $node = new_node('main');
my $omit = '{"mask": {"email": "omit"}}';

# Runs SQL that must succeed, and returns the server's messages.
sub messages_of
{
	my ($sql, $database) = @_;
	my $messages = '';

	$node->psql($database // 'postgres', $sql, stderr => \$messages, on_error_die => 1);
	return $messages;
}

# Inserts a row, and returns which of its columns the topic of the table (or that of another one) gets.
my $id = 0;

sub sent_columns
{
	my ($table, $published) = @_;

	$id++;
	query($node, "INSERT INTO $table VALUES ($id, 'private', 'private')");
	my $is_mine = sub { value($_[0])->{id} == $id };
	my @records = consume_until('kept.public.' . ($published // $table), sub { grep { $is_mine->($_) } @_ });
	my ($row) = map { value($_) } grep { $is_mine->($_) } @records;

	return join ' ', sort keys %$row;
}

# A start notes where tables have left the pipeline, and a later one forgets them if all up to there is sent.
sub forget_removed_tables
{
	my $pending = q(SELECT count(*) FROM kafka.pipeline_table WHERE dropped_at IS NOT NULL AND options ? 'topic');

	wait_until {
		sent_columns('plain');
		with_new_worker { start_anew($node, 'kept') } $node, 'kept';
		query($node, $pending) eq '0';
	} 'the pipeline to forget removed tables';
	return;
}

sub create_partitioned
{
	my ($name) = @_;

	query($node, <<"SQL");
CREATE TABLE $name (LIKE plain INCLUDING ALL) PARTITION BY RANGE (id);
CREATE TABLE ${name}_part PARTITION OF $name FOR VALUES FROM (0) TO (100000) PARTITION BY RANGE (id);
CREATE TABLE ${name}_leaf PARTITION OF ${name}_part DEFAULT;
SQL
	return;
}

create_server($node);
query($node, <<'SQL');
CREATE USER MAPPING FOR CURRENT_USER SERVER kafka OPTIONS (mask_key 'a secret that is long enough for a hash');
CREATE TABLE plain (id int PRIMARY KEY, email text, name text);
CREATE TABLE users (LIKE plain INCLUDING ALL);
CREATE PUBLICATION chosen FOR TABLE users;
SQL
create_pipeline($node, 'kept', tables => ['plain'], options => { envelope => 'plain', follow => 'table' });

subtest 'a name is given twice' => sub {
	my $call = q(CALL kafka.create_pipeline('twice', 'kafka', %s, options => '%s'));
	my $twice = qr/table public.users is given twice in option "tables"/;
	my $choices = qq({"tables": {"users": $omit, "%s": {"topic": "people"}}});

	fails_with($node, sprintf($call, q(tables => '{users}'), sprintf($choices, $_)), $twice, "users and $_")
	  foreach 'public.users', 'USERS', '\"users\"', query($node, q(SELECT 'users'::regclass::oid));
	$choices = sprintf $choices, 'public.users';
	fails_with($node, sprintf($call, q(publication => 'chosen'), $choices), $twice, 'with a publication');
	like(query($node, "SELECT state, found FROM kafka.check('kafka', options => '$choices') WHERE item = 'options'"),
		qr/^missing\|$twice/, 'check() finds it');

	my %repeated = (
		users  => qq({"tables": {"users": $omit, "users": {"topic": "people"}}}),
		tables => qq({"tables": {"users": $omit}, "tables": {}}),
		mask   => '{"tables": {"users": {"mask": {"email": "omit"}, "mask": {"name": "omit"}}}}',
		email  => '{"tables": {"users": {"mask": {"email": "omit", "email": {"truncate": 99}}}}}');
	fails_with($node, sprintf($call, q(tables => '{users}'), $repeated{$_}), qr/have the name "$_" twice/,
		"JSON repeats $_")
	  foreach sort keys %repeated;

	my $masks = '{"mask": {"email": {"replace": "n\'a"}}, "mask": {"name": "omit"}}';
	fails_with($node, $_, qr/have the name "mask" twice/, $_)
	  foreach "SELECT kafka.add_table('kept', 'users', " . quote($masks) . ')',
	  "SELECT kafka.alter_pipeline('kept', " . quote(qq({"table_rules": [{"pattern": ".*", "options": $masks}]})) . ')',
	  "SELECT kafka.set_table(options => \$j\$$masks\$j\$::jsonb, pipeline => 'kept', \"table\" => 'plain')";
	is(query($node, 'SELECT pipeline, tables FROM kafka.pipelines'), 'kept|{plain}', 'nothing has changed');
};

subtest 'a partition is detached' => sub {
	create_partitioned($_) foreach qw(orders visits calls moved archive);
	query($node, "SELECT kafka.add_table('kept', '$_', '$omit')") foreach qw(orders visits calls moved);
	query($node, "ALTER TABLE $_ DETACH PARTITION ${_}_part") foreach qw(visits calls moved archive);
	query($node, 'ALTER TABLE orders DETACH PARTITION orders_part CONCURRENTLY');
	is(pipeline_field($node, 'kept', 'tables'), '{calls,moved,orders,plain,visits}', 'it is no part of the pipeline');
	query($node, 'ALTER TABLE orders_part RENAME email TO mail');
	forget_removed_tables();

	is(messages_of(q(SELECT kafka.add_table('kept', 'orders_part'))), '', 'it is added');
	is(sent_columns('orders_part'), 'id name', '... and keeps its masks, also under a new name');
	query($node, q(SELECT kafka.add_table('kept', 'visits_leaf')));
	is(sent_columns('visits_leaf'), 'id name', 'so does a partition of it');
	query($node, q(SELECT kafka.add_table('kept', 'calls_part', '{"mask": {"name": "omit"}}')));
	is(sent_columns('calls_part'), 'id', 'new masks are added to them');
	query($node, q(SELECT kafka.unmask('kept', 'calls_part', '{name}'), kafka.unmask('kept', NULL, '{name}')));

	query($node, q(SELECT kafka.add_table('kept', 'archive')));
	query($node, 'ALTER TABLE archive ATTACH PARTITION moved_part DEFAULT');
	is(sent_columns('moved_part', 'archive'), 'id name', 'they hold when it is attached to another table');
	like(
		messages_of('ALTER TABLE archive DETACH PARTITION moved_part'),
		qr/NOTICE:  pipeline "kept" still masks column "email" of table public.archive/,
		'... which keeps them when it leaves');
	query($node, 'CREATE TABLE archive_next PARTITION OF archive DEFAULT');
	is(sent_columns('archive'), 'id name', '... indeed');
	query($node, q(SELECT kafka.set_table('kept', 'archive', '{"mask": null}')));
	is(sent_columns('archive'), 'email id name', '... until set_table() takes them off');
	query($node, q(SELECT kafka.add_table('kept', 'moved_part', '{"mask": null}')));
	is(sent_columns('moved_part'), 'email id name', 'null takes them off');
};

subtest 'a partition is detached twice' => sub {
	create_partitioned('repeated');
	query($node, <<"SQL");
SELECT kafka.add_table('kept', 'repeated', '{"mask": {"email": {"truncate": 3}}}');
ALTER TABLE repeated DETACH PARTITION repeated_part;
ALTER TABLE repeated ATTACH PARTITION repeated_part DEFAULT;
SELECT kafka.set_table('kept', 'repeated', '$omit');
ALTER TABLE repeated DETACH PARTITION repeated_part;
SELECT kafka.add_table('kept', 'repeated_part');
SQL
	is(sent_columns('repeated_part'), 'id name', 'it has the masks that its parent had last');
};

subtest 'a table is removed' => sub {
	my $warning = qr/^hash\|kept_hidden$/m;

	create_partitioned('family');
	query($node, <<"SQL");
SELECT kafka.add_table('kept', 'users', '{"mask": {"email": "hash"}, "topic": "kept_people"}');
SELECT kafka.add_table('kept', 'family', '$omit');
SELECT kafka.remove_table('kept', 'users');
SELECT kafka.remove_table('kept', 'family');
SELECT kafka.add_table('kept', 'family_leaf');
SQL
	my $add = q(BEGIN; SELECT kafka.add_table('kept', 'users');
		SELECT sent_as, kind FROM kafka.pipeline_columns JOIN kafka.warnings USING ("table")
		WHERE "table" = 'users'::regclass AND "column" = 'email'; ROLLBACK);
	like(query($node, $add), $warning, 'it returns with its masks, and a warning');
	forget_removed_tables();
	like(query($node, $add), $warning, '... also much later');
	is(messages_of("BEGIN; SELECT kafka.add_table('kept', 'users', '$omit'); ROLLBACK"), '', '... but not with masks');

	my $dump = PostgreSQL::Test::Utils::tempdir() . '/kept.dump';
	query($node, 'CREATE DATABASE restored');
	$node->command_ok([ 'pg_dump', '-Fc', '-f', $dump, '-d', $node->connstr('postgres') ], 'pg_dump');
	$node->command_ok([ 'pg_restore', '-d', $node->connstr('restored'), $dump ], 'pg_restore');
	is( query($node, q(SELECT options -> 'mask' FROM kafka.pipeline_table WHERE "table" = 'family'::regclass),
			database => 'restored'),
		'{"email": "omit"}', 'a dump has the masks of a removed table that hold for a table in the pipeline');

	is(sent_columns('family_leaf'), 'id name', 'the masks of a removed table still hold for its partitions');
	query($node, "SELECT kafka.set_table('kept', 'family_leaf', '$omit')");
	like(
		messages_of(q(SELECT kafka.set_table('kept', 'family_leaf', '{"mask": null}'))),
		qr/still masks column "email" of table public.family_leaf.*DETAIL:  The mask of table public.family holds/s,
		'... and a notice says where they come from');
	query($node, q(SELECT kafka.set_table('kept', 'family', '{"mask": null}')));
	is(sent_columns('family_leaf'), 'email id name', 'set_table() takes them off');
	unlike(pipeline_field($node, 'kept', 'tables'), qr/family,/, '... and does not add the table');

	with_new_worker { query($node, 'DROP USER MAPPING FOR CURRENT_USER SERVER kafka') } $node, 'kept';
	is(sent_columns('plain'), 'email id name', 'the hash of a removed table needs no secret');
};

subtest 'a table is dropped' => sub {
	query($node, 'DROP TABLE orders, users, archive CASCADE');
	wait_until {
		sent_columns('plain');
		with_new_worker { start_anew($node, 'kept') } $node, 'kept';
		query($node, 'SELECT count(*) FROM kafka.pipeline_table WHERE "table" NOT IN (SELECT oid FROM pg_class)')
		  eq '0';
	} 'the masks of dropped tables to go';
	query($node, q(CREATE TABLE orders (LIKE plain INCLUDING ALL); SELECT kafka.add_table('kept', 'orders')));
	is(sent_columns('orders'), 'id name', 'their names stay hidden');
};

subtest 'a table is masked only by a table below it, which goes' => sub {
	create_partitioned('events');
	query($node, <<"SQL");
CREATE TABLE ledger (LIKE plain INCLUDING ALL);
SELECT kafka.add_table('kept', 'ledger', '$omit'), kafka.add_table('kept', 'events_leaf', '$omit');
SELECT kafka.remove_table('kept', 'ledger'), kafka.remove_table('kept', 'events_leaf');
ALTER TABLE ledger RENAME TO ledger_legacy;
CREATE TABLE ledger (LIKE plain INCLUDING ALL) PARTITION BY RANGE (id);
ALTER TABLE ledger ATTACH PARTITION ledger_legacy FOR VALUES FROM (MINVALUE) TO (0);
CREATE TABLE ledger_next PARTITION OF ledger DEFAULT;
SQL
	is(messages_of(q(SELECT kafka.add_table('kept', 'ledger'), kafka.add_table('kept', 'events'))),
		'', 'the masks of partitions hold, so nothing is lost yet');
	query($node, 'BEGIN; SAVEPOINT s; DROP TABLE ledger_legacy; ROLLBACK TO s; DROP TABLE ledger_legacy; COMMIT');
	is(sent_columns('ledger'), 'id name', 'a partitioned table keeps the masks of a dropped partition');
	query($node, 'SET session_replication_role = replica; DROP TABLE events_part; RESET session_replication_role');
	query($node, 'CREATE TABLE events_next PARTITION OF events DEFAULT');
	is(sent_columns('events'), 'id name', '... also of one further down, and without event triggers');

	query($node, <<"SQL");
CREATE TABLE base (LIKE plain INCLUDING ALL);
CREATE TABLE heir (PRIMARY KEY (id)) INHERITS (base);
SELECT kafka.add_table('kept', 'base'), kafka.add_table('kept', 'heir', '$omit'), kafka.remove_table('kept', 'heir');
SQL
	is(query($node, qq(BEGIN; $_; SELECT sent_as FROM kafka.pipeline_columns
		WHERE "table" = 'base'::regclass AND "column" = 'email'; ROLLBACK)), 'omit', "so does a parent: $_")
	  foreach 'DROP TABLE heir', 'ALTER TABLE heir NO INHERIT base';
};

subtest 'a column is renamed' => sub {
	query($node, <<"SQL");
CREATE TABLE parents (LIKE plain INCLUDING ALL);
CREATE TABLE children (PRIMARY KEY (id)) INHERITS (parents);
SELECT kafka.add_table('kept', 'parents', '$omit');
SELECT kafka.add_table('kept', 'children');
ALTER TABLE ONLY parents DROP email;
ALTER TABLE children RENAME email TO mail;
SQL
	is(sent_columns('children'), 'id name', 'after the masked parent has dropped it');

	$node->adjust_conf('postgresql.conf', 'shared_preload_libraries', q(''));
	$node->restart;
	query($node, 'ALTER TABLE children RENAME mail TO letter; ALTER TABLE children RENAME letter TO address');
	$node->adjust_conf('postgresql.conf', 'shared_preload_libraries', q('transactional_kafka'));
	$node->restart;
	is(sent_columns('children'), 'id name', 'while the server runs without the library');
};

done_testing();
