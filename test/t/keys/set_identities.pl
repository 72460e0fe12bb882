# The option set_replica_identity beside other sessions, publications and roles. sql/replica_identities.sql has the
# choice of identities, and the DDL that they give way to.
use strict;
use warnings;

use Swaps qw(becomes warnings_of kinds_of operations_of);
use Test::More;
use TransactionalKafka;

my $node = new_node('main', 'max_prepared_transactions = 2');
my %options = (include => 'public\..*', set_replica_identity => JSON::PP::true, topic_partitions => 1);

# Returns the index of the table's replica identity, or else the letter of pg_class.
sub identity_of
{
	my ($table, $database) = @_;

	return query($node, <<"SQL", database => $database);
SELECT coalesce((SELECT indexrelid::regclass::text FROM pg_index WHERE indrelid = c.oid AND indisreplident),
	relreplident::text) FROM pg_class c WHERE oid = '$table'::regclass
SQL
}

sub comes_to
{
	my ($table, $identity, $name) = @_;

	wait_until { identity_of($table) eq $identity } $name;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is(identity_of($table), $identity, $name);
	return;
}

sub alter_options
{
	my (%change) = @_;

	query($node, "SELECT kafka.alter_pipeline('set_identities', " . quote(JSON::PP::encode_json(\%change)) . ')');
	return;
}

create_server($node);
query($node, <<'SQL');
CREATE SCHEMA aside;
CREATE TABLE aside.busy (id int NOT NULL UNIQUE);
CREATE TABLE aside.idle (id int);
CREATE TABLE aside.log (line text);
SQL
create_pipeline($node, 'set_identities', options => \%options);

subtest 'locks' => sub {
	my $writer = $node->background_psql('postgres');
	my $reader = $node->background_psql('postgres');

	$writer->query_safe('BEGIN; INSERT INTO aside.busy VALUES (1)');
	$reader->query_safe('BEGIN; TABLE aside.busy; TABLE aside.idle');
	alter_options(include => 'public\..*, aside.(busy|idle)');
	is(identity_of('aside.idle'), 'f', 'a reader is no obstacle');
	is(identity_of('aside.busy'), 'd', 'the call does not wait for a writer');
	is(kinds_of($node, 'set_identities', 'aside.busy'), 'not_sent', '... and warns');

	# Only the worker can set this one, so it has tried the other one too.
	query($node, 'CREATE SCHEMA later; CREATE TABLE later.t (id int)');
	query($node, q(BEGIN; INSERT INTO later.t VALUES (1); PREPARE TRANSACTION 'writer'));
	alter_options(include => '(public|later)\..*, aside.(busy|idle)');
	query($node, q(COMMIT PREPARED 'writer'));
	comes_to('later.t', 'f', 'the worker takes a table that was busy');
	query($node, 'INSERT INTO aside.busy VALUES (2)');
	is(identity_of('aside.busy'), 'd', '... and no writer queues behind it for one that still is');

	terminate_worker($node, 'set_identities');
	$writer->query_safe('COMMIT');
	comes_to('aside.busy', 'aside.busy_id_key', 'it tries again, also after a restart');
	becomes('set_identities.aside.busy', 'id=1 id=2', 'the table joins');
	query($node, 'DELETE FROM aside.busy WHERE id = 1');
	settle($node, 'set_identities');
	is(operations_of(consume('set_identities.aside.busy')), 'r1 r2 d1', '... and its deletes are sent');
	is(kinds_of($node, 'set_identities', 'aside.busy'), '', '... and its warning is gone');
	$_->quit foreach $reader, $writer;
};

subtest 'column lists' => sub {
	plan skip_all => 'they need PostgreSQL 15' if $node->pg_version < 15;
	query($node, <<'SQL');
BEGIN;
CREATE TABLE listed (a int NOT NULL UNIQUE, b int NOT NULL, c int);
CREATE PUBLICATION theirs FOR TABLE listed (b, c) WITH (publish = 'insert');
COMMIT;
CREATE TABLE chosen (a int, unchosen int);
SELECT kafka.set_table('set_identities', 'chosen', '{"columns": ["a"]}');
UPDATE listed SET c = 1; UPDATE chosen SET a = 1;
SQL
	is(identity_of('listed'), 'd', 'neither FULL nor an index with other columns is set beside a list');
	is(identity_of('chosen'), 'd', 'FULL gives way to the option columns');
	query($node, 'CREATE UNIQUE INDEX ON listed (b); UPDATE listed SET c = 1');
	is(identity_of('listed'), 'listed_b_idx', 'an index within the list is set');
	query($node, 'ALTER PUBLICATION theirs ADD TABLE aside.idle (id)');
	is(identity_of('aside.idle'), 'd', 'FULL gives way to a later list');
	query($node, 'DELETE FROM aside.idle');
};

create_topic('set_identities_compacted', { 'cleanup.policy' => 'compact' });
my $adding = q(BEGIN; SELECT kafka.add_table('set_identities', 'aside.log', '{"operations": "insert", "topic": "%s"}'));

# Kafka has only some seconds for its answer, which a loaded machine may miss.
my $warning;
wait_until { $warning = warnings_of($node, sprintf $adding, 'set_identities_compacted') } 'a WARNING';
is($warning, 'table aside.log has no key, and its topic "set_identities_compacted" is compacted',
	'add_table() asks Kafka whether the topic of a table without a key is compacted');
is(warnings_of($node, sprintf $adding, 'set_identities_retained'), '', '... and says nothing of another topic');

unless (is_check_all())
{
	done_testing();
	exit;
}

subtest 'a table that leaves' => sub {
	query($node, 'ALTER TABLE later.t SET SCHEMA aside');
	comes_to('aside.t', 'd', 'it loses its setting');
	query($node, 'CREATE TABLE kept (a int NOT NULL UNIQUE)');
	alter_options(set_replica_identity => JSON::PP::false);
	query($node, 'CREATE TABLE untouched (a int)');
	is(identity_of('kept') . ' ' . identity_of('untouched'), 'kept_a_key d', 'without the option nothing new is set');
	query($node, 'ALTER TABLE kept ALTER a DROP NOT NULL; DELETE FROM kept');
	is(identity_of('kept'), 'f', '... but a setting still gives way');
	alter_options(set_replica_identity => JSON::PP::true);
};

subtest 'a named table that is busy' => sub {
	my $writer = $node->background_psql('postgres');

	$writer->query_safe('BEGIN; INSERT INTO aside.log VALUES (1)');
	fails_with($node,
		q(CALL kafka.create_pipeline('refused', 'kafka', '{aside.log}', options => '{"set_replica_identity": true}')),
		qr/could not set the replica identity of table aside\.log/, 'create_pipeline() says so');
	$writer->quit;
};

subtest 'transactions' => sub {
	query($node, q(BEGIN; CREATE TABLE prepared (id int NOT NULL UNIQUE); PREPARE TRANSACTION 'p'));
	query($node, q(COMMIT PREPARED 'p'));
	is(identity_of('prepared'), 'prepared_id_key', 'a prepared one');
	query($node, <<'SQL');
BEGIN ISOLATION LEVEL SERIALIZABLE;
CREATE TABLE serial (id int NOT NULL);
SAVEPOINT s; ALTER TABLE serial ADD PRIMARY KEY (id); ROLLBACK TO s;
SET TRANSACTION READ ONLY;
COMMIT;
SQL
	is(identity_of('serial'), 'f', 'a serializable one with a savepoint, which becomes read-only');
};

subtest 'owners and dumps' => sub {
	query($node, 'CREATE ROLE app LOGIN REPLICATION; CREATE ROLE other; CREATE DATABASE shop OWNER app');
	create_server($node, database => 'shop');
	query($node, <<'SQL', database => 'shop');
GRANT USAGE ON FOREIGN SERVER kafka TO app;
GRANT ALL ON ALL ROUTINES IN SCHEMA kafka TO app;
GRANT CREATE ON SCHEMA public TO app, other;
SET ROLE app;
CREATE TABLE named (a int NOT NULL UNIQUE, b int);
CALL kafka.create_pipeline('set_identities_shop', 'kafka', '{named}',
	options => '{"include": "public\\..*", "set_replica_identity": true}');
CREATE TABLE indexed (a int NOT NULL UNIQUE);
CREATE TABLE whole (a int);
CREATE TABLE left_out (a int);
CREATE TABLE given (a int NOT NULL UNIQUE);
CREATE TABLE users (a int);
ALTER TABLE users REPLICA IDENTITY FULL;
SET ROLE other;
CREATE TABLE foreign_owned (a int);
RESET ROLE;
ALTER TABLE given OWNER TO other;
SET ROLE other;
ALTER TABLE given ALTER a DROP NOT NULL;
DELETE FROM given;
SQL
	is(identity_of('named', 'shop'), 'named_a_key', 'create_pipeline() sets that of a named table');
	is(identity_of('foreign_owned', 'shop'), 'd', 'the table of another role is left alone');
	is(identity_of('given', 'shop'), 'f', 'one that was given away still gives way, and stays writable');

	my $dump = $node->basedir . '/shop.sql';
	query($node, 'GRANT SELECT ON given, foreign_owned TO app', database => 'shop');
	$node->command_ok([ 'pg_dump', '--role=app', '--exclude-table=left_out', '-f', $dump, 'shop' ],
		'the owner of the database can dump it');

	# Newer versions of pg_dump leave an excluded table in its publications, also without this extension.
	PostgreSQL::Test::Utils::system_or_bail(qw(sed -i), '/^ALTER PUBLICATION .* public[.]left_out;$/d', $dump);
	query($node, 'CREATE DATABASE copy');
	$node->command_ok([ 'psql', '-Xq', '-v', 'ON_ERROR_STOP=1', '-f', $dump, 'copy' ], '... without one of the tables');
	is(identity_of('indexed', 'copy') . ' ' . identity_of('whole', 'copy'), 'indexed_a_key f',
		'a restore keeps the settings');
	query($node, <<'SQL', database => 'copy');
ALTER TABLE indexed ALTER a DROP NOT NULL;
DELETE FROM indexed;
ALTER TABLE whole ADD PRIMARY KEY (a);
ALTER TABLE users ADD PRIMARY KEY (a);
SQL
	is(join(' ', map { identity_of($_, 'copy') } qw(indexed whole users)), 'f d f', '... and knows whose they are');

	my $writer = $node->background_psql('shop');
	$writer->query_safe('BEGIN; INSERT INTO whole VALUES (1)');
	my (undef, undef, $notices) = $node->psql('shop',
		q(CALL kafka.drop_pipeline('set_identities_shop', force => true)));
	is(join(' ', $notices =~ /table (\S+) keeps the replica identity/g), 'public.whole',
		'drop_pipeline() does not wait for a writer, and names the setting that stays');
	$writer->quit;
};

subtest 'a publication of the user' => sub {
	query($node, <<'SQL');
CREATE TABLE aside.theirs (a int NOT NULL UNIQUE);
INSERT INTO aside.theirs VALUES (1);
CREATE PUBLICATION own FOR TABLE aside.theirs;
SQL
	create_pipeline($node, 'set_identities_theirs', publication => 'own',
		options => { set_replica_identity => JSON::PP::true });
	is(identity_of('aside.theirs'), 'aside.theirs_a_key', 'its tables get identities');
	is(kinds_of($node, 'set_identities_theirs', 'aside.theirs'), '', '... without a warning');
	query($node, 'CREATE TABLE aside.added (a int NOT NULL UNIQUE); INSERT INTO aside.added VALUES (1)');
	is(warnings_of($node, 'ALTER PUBLICATION own ADD TABLE aside.added; UPDATE aside.added SET a = 1'), '',
		'so do later ones');
	is(identity_of('aside.added'), 'aside.added_a_key', '... by the commit');
};

subtest 'without snapshots' => sub {
	query($node, 'CREATE SCHEMA streamed');
	create_pipeline($node, 'set_identities_none',
		options => { %options, include => 'streamed\..*', snapshot => 'none' });
	query($node, 'BEGIN; CREATE TABLE streamed.t (id int); INSERT INTO streamed.t VALUES (1); COMMIT');
	settle($node, 'set_identities_none');
	is(operations_of(consume('set_identities_none.streamed.t')), 'c1', 'a new table joins before its first row');
};

subtest 'the statements of check()' => sub {
	my $check = q(kafka.check('kafka', 'planned', '{"\"Odd one\".t"}'));

	query($node, <<"SQL");
CREATE SCHEMA "Odd one";
CREATE TABLE "Odd one".t (a int NOT NULL) PARTITION BY LIST (a);
CREATE TABLE "Odd one"."T 1" PARTITION OF "Odd one".t (UNIQUE (a)) FOR VALUES IN (1);
CREATE TABLE "Odd one"."T 2" PARTITION OF "Odd one".t DEFAULT;
SELECT hint FROM $check WHERE item = 'replica identity' \\gexec
SQL
	is(identity_of('"Odd one"."T 1"') . ' ' . identity_of('"Odd one"."T 2"'), '"Odd one"."T 1_a_key" f', 'they run');
	is(query($node, "SELECT count(*) FROM $check WHERE item = 'replica identity'"), 0, '... and leave nothing to do');
};

subtest 'row filters and generated columns' => sub {
	plan skip_all => 'they need PostgreSQL 15' if $node->pg_version < 15;
	query($node, <<'SQL');
CREATE TABLE aside.filtered (a int NOT NULL UNIQUE, b int NOT NULL, UNIQUE (a, b));
SELECT kafka.add_table('set_identities', 'aside.filtered', '{"where": "b > 0"}');
DELETE FROM aside.filtered;
CREATE TABLE computed (a int);
ALTER TABLE computed ADD b int NOT NULL GENERATED ALWAYS AS (a) STORED UNIQUE;
UPDATE computed SET a = 1;
SQL
	is(identity_of('aside.filtered'), 'aside.filtered_a_b_key', 'the index has the columns of the filter');
	is(identity_of('computed'), $node->pg_version < 18 ? 'f' : 'd', 'no generated column makes writes fail');
};

# The same script runs on a table that matches, and on one that doesn't.
subtest 'random migrations' => sub {
	my @commands = (
		(map { ("ALTER TABLE r ALTER $_ SET NOT NULL", "ALTER TABLE r ALTER $_ DROP NOT NULL",
			"ALTER TABLE r DROP CONSTRAINT IF EXISTS r_${_}_not_null", "CREATE UNIQUE INDEX i_$_ ON r ($_)",
			"DROP INDEX i_$_", "ALTER TABLE r ADD CONSTRAINT u_$_ UNIQUE USING INDEX i_$_",
			"ALTER TABLE r DROP CONSTRAINT u_$_", "ALTER TABLE r ALTER $_ TYPE bigint",
			"ALTER TABLE r DROP $_, ADD $_ serial") } qw(a b c)),
		'ALTER TABLE r ADD CONSTRAINT k PRIMARY KEY (a)', 'ALTER TABLE r ADD CONSTRAINT k PRIMARY KEY (b) DEFERRABLE',
		('ALTER TABLE r DROP CONSTRAINT k') x 3, 'CREATE UNIQUE INDEX i_c ON r (a, b)');
	my $script = "CREATE TABLE r (a serial, b serial, c serial); INSERT INTO r DEFAULT VALUES;\n";

	srand(seed());
	foreach (1 .. 100)
	{
		$script .= join '', "BEGIN;\n", (map { "$commands[rand @commands];\nUPDATE r SET a = a;\n" } 0 .. rand 3),
		  "COMMIT;\nUPDATE r SET a = a;\n",
		  q(SELECT relreplident = 'f' OR pg_get_replica_identity_index(oid) IS NOT NULL OR current_schema = 'aside' ),
		  "FROM pg_class WHERE oid = 'r'::regclass;\n";
	}
	my @results = map {
		[ $node->psql('postgres', "SET search_path = $_; SET client_min_messages = error;\n$script",
			on_error_stop => 0, extra_params => [qw(-v VERBOSITY=terse -v ON_ERROR_ROLLBACK=on)]) ]
	} qw(public aside);
	cmp_ok(scalar(() = $results[0][1] =~ /^t$/mg), '==', 100, 'each commit leaves an identity');
	is_deeply($results[0], $results[1], 'the same commands succeed and fail');
	settle($node, 'set_identities');
	is(state_between_starts($node, 'set_identities'), 'running', 'the pipeline runs');
};

unlike(PostgreSQL::Test::Utils::slurp_file($node->logfile), qr/LOG: +could not set the replica identity/,
	'no setting has met an error');

done_testing();
