# A migration gives the name of a sent table to another one. That is a warning, or with "follow": "name" the new table
# takes over topic, options and masks.
use strict;
use warnings;

use Swaps qw(warnings_of kinds_of becomes tables_of);
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main');
my $columns = '(id int PRIMARY KEY, email text)';
$node->append_conf('postgresql.conf', 'client_min_messages = warning');
$node->reload;
my $hidden = { email => { replace => 'x' } };

# Each way to swap, for a table in a schema of its own. The new table has the rows 1 and 2.
my $fill = q{VALUES (1, 'secret'), (2, 'secret')};
my %ways = (
	drop_rename => "CREATE TABLE S.n (LIKE S.t INCLUDING ALL); INSERT INTO S.n $fill; DROP TABLE S.t; ALTER TABLE S.n RENAME TO t",
	renames => "CREATE TABLE S.n $columns; INSERT INTO S.n $fill; ALTER TABLE S.t RENAME TO o; ALTER TABLE S.n RENAME TO t",
	drop_create => "DROP TABLE S.t; CREATE TABLE S.t $columns; INSERT INTO S.t $fill",
	set_schema  => "CREATE SCHEMA S_n CREATE TABLE t $columns; INSERT INTO S_n.t $fill; CREATE SCHEMA S_o; "
	  . 'ALTER TABLE S.t SET SCHEMA S_o; ALTER TABLE S_n.t SET SCHEMA S',
	schemas => "CREATE SCHEMA S_n CREATE TABLE t $columns; INSERT INTO S_n.t $fill; ALTER SCHEMA S RENAME TO S_o; "
	  . 'ALTER SCHEMA S_n RENAME TO S',
	create_as => "DROP SCHEMA S CASCADE; CREATE SCHEMA S; CREATE TABLE S.t (id, email) AS $fill; "
	  . 'ALTER TABLE S.t ADD PRIMARY KEY (id)');
my %swaps = map {
	($_ => $ways{$_} =~ s/\bS(?=\b|_)/$_/gr, "${_}_tx" => "BEGIN; $ways{$_}; COMMIT" =~ s/\bS(?=\b|_)/${_}_tx/gr)
} keys %ways;

# The short tier has each way once, half of them in a transaction.
my @schemas = is_check_all() ? sort keys %swaps : qw(create_as_tx drop_create_tx drop_rename renames schemas_tx set_schema);
my @tables = map { "$_.t" } @schemas;

sub create_tables
{
	my ($database, @names) = @_;

	query($node, join('', map { "CREATE TABLE $_ $columns; INSERT INTO $_ VALUES (1, 'secret');" } @names),
		database => $database);
	return;
}

sub has_no_secret
{
	my ($name, @records) = @_;

	is(scalar(grep { ($_->{payload} // '') =~ /secret/ } @records), 0, "$name: no value in clear");
	return;
}

query($node, 'CREATE DATABASE everything; CREATE DATABASE named; CREATE ROLE stranger; CREATE ROLE keeper REPLICATION');
create_server($node, database => $_) foreach qw(postgres everything named);

#
# The pipeline's own publications: one pipeline follows names, and one doesn't.
#
query($node, join '', map { "CREATE SCHEMA $_;" } @schemas);
create_tables('postgres', @tables);
create_pipeline($node, 'swap_plain', tables => \@tables, options => { follow => 'table' });
create_pipeline(
	$node, 'swap_own',
	tables  => \@tables,
	options => { tables => { map { $_ => { mask => $hidden, topic => "swap_own.$_" } } @tables } });

foreach my $schema (@schemas)
{
	my $said = warnings_of($node, $swaps{$schema});

	like($said, qr/"swap_plain": table $schema\.t has the name of a table that was sent, but is not sent/,
		"$schema: a warning without the option");
	like($said, qr/"swap_own": table $schema\.t has replaced another one, and the topic may have keys that it lacks/,
		'... and with it one about keys');
	unlike($said, qr/in clear|are dropped with it/, '... but none about masks');
	is(kinds_of($node, 'swap_plain', "$schema.t") . '|' . kinds_of($node, 'swap_own', "$schema.t"),
		'not_sent|replaced', '... which kafka.warnings shows');
}
is(tables_of($node, 'swap_own'), join(' ', sort @tables), 'the new tables are in the pipeline, and the old ones have left');
query($node, join '', map { "INSERT INTO $_ VALUES (3, 'secret');" } @tables);

# Row 1 comes from the old table and from the new one.
has_no_secret($_,
	becomes("swap_own.$_", 'email=x,id=1 email=x,id=2 email=x,id=3', "$_: the topic has the new table", 'email=x,id=1'))
  foreach @tables;

query($node, q(SELECT kafka.add_table('swap_plain', 'drop_rename.t')));
is(kinds_of($node, 'swap_plain', 'drop_rename.t'), 'replaced', 'after add_table() only the keys are in doubt');
query($node, q(SELECT kafka.alter_pipeline('swap_plain', '{"follow": null}')));
is(tables_of($node, 'swap_plain'), join(' ', sort @tables), 'the option also takes in the tables that wait');
becomes('swap_plain.renames.t', 'email=secret,id=1 email=secret,id=2 email=secret,id=3', '... and they are copied',
	'email=secret,id=1');
query($node, q(CALL kafka.drop_pipeline('swap_plain', force => true)));
is(query($node, 'SELECT count(*) FROM kafka.vacated_name WHERE pipeline_id NOT IN (SELECT pipeline_id FROM kafka.pipeline)'),
	'0', 'drop_pipeline() leaves no names');

#
# Single cases
#
create_tables('postgres', qw(first second moved gone routine lost undone removed narrow));
query($node, "CREATE TABLE vacant $columns");
query($node, "SELECT kafka.add_table('swap_own', '$_')") foreach qw(moved gone vacant removed undone);
query($node, <<'SQL');
SELECT kafka.add_table('swap_own', 'first', '{"topic": "swap_own.first", "mask": {"email": "omit"}}');
SELECT kafka.add_table('swap_own', 'second', '{"topic": "swap_own.second"}');
SELECT kafka.add_table('swap_own', 'routine', '{"ignore_warnings": ["table_gone"]}');
SELECT kafka.unmask('swap_own', NULL, '{email}');
SELECT kafka.add_table('swap_own', 'lost', '{"mask": {"email": "omit"}}');
SQL
settle($node, 'swap_own');

like(warnings_of($node, 'DROP TABLE gone'), qr/table public.gone was dropped, but its rows stay in its topic/,
	'DROP alone is a warning');
like(kinds_of($node, 'swap_own'), qr/table_gone/, '... which outlasts the table');
is(warnings_of($node, 'DROP TABLE vacant, routine'), '', '... unless the table is empty, or ignores it');
is(warnings_of($node, "CREATE TABLE vacant $columns"), '', 'the successor of an empty table lacks no keys');

like(warnings_of($node, 'ALTER TABLE moved RENAME TO moved2'), qr/its new topic lacks the rows/, 'RENAME alone is a warning');
is(kinds_of($node, 'swap_own', 'moved2'), 'renamed table_gone', '... which kafka.warnings shows');
query($node, q(SELECT kafka.resync('swap_own', 'moved2')));
ok(wait_until(sub { kinds_of($node, 'swap_own', 'moved2') eq 'table_gone' }, 'the resync'),
	'a resync leaves only the warning about the old topic');
query($node, q(SELECT kafka.dismiss_warnings('swap_own', 'moved2')));
query($node, 'BEGIN; CREATE TABLE moved_new (LIKE moved2 INCLUDING ALL); INSERT INTO moved_new TABLE moved2; '
	  . 'ALTER TABLE moved2 RENAME TO moved_old; ALTER TABLE moved_new RENAME TO moved2; COMMIT');
is(kinds_of($node, 'swap_own', 'moved_old') . '|' . kinds_of($node, 'swap_own', 'moved2'),
	'|replaced', 'a table that has left by a swap keeps no warning');

my $before = tables_of($node, 'swap_own');
query($node, "BEGIN; SAVEPOINT s; DROP TABLE undone; CREATE TABLE undone $columns; ROLLBACK TO s; COMMIT");
is(tables_of($node, 'swap_own') . kinds_of($node, 'swap_own', 'undone'), $before, 'a swap that is rolled back leaves nothing');
is(warnings_of($node, "BEGIN; SELECT kafka.remove_table('swap_own', 'removed'); DROP TABLE removed; CREATE TABLE removed $columns; COMMIT"),
	'', 'a table that was removed first has no successor');
unlike(tables_of($node, 'swap_own'), qr/removed/, '... so its name is not followed');

query($node, 'BEGIN; ALTER TABLE first RENAME TO a; ALTER TABLE second RENAME TO b; '
	  . 'ALTER TABLE a RENAME TO second; ALTER TABLE b RENAME TO first; COMMIT');
is( query($node, q(SELECT "table", topic, mask FROM kafka.pipeline_tables WHERE topic ~ '(first|second)$' ORDER BY 2)),
	qq(first|swap_own.first|{"email": "omit"}\nsecond|swap_own.second|{"email": "omit"}),
	'two sent tables exchange names and topics, and neither loses a mask');

like(warnings_of($node, <<'SQL'), qr/omits column "mail"/, 'a masked column may have another name in the new table');
CREATE TABLE lost_new (id int PRIMARY KEY, mail text);
INSERT INTO lost_new VALUES (1, 'secret'), (2, 'secret');
DROP TABLE lost;
ALTER TABLE lost_new RENAME TO lost;
SQL
has_no_secret('lost', becomes('swap_own.public.lost', 'id=1 id=2', '... so unknown columns are omitted', 'id=1'));

SKIP:
{
	skip 'column lists need PostgreSQL 15', 2 if $node->pg_version < 15;
	query($node, q(SELECT kafka.add_table('swap_own', 'narrow',
		'{"columns": {"except": ["email"]}, "where": "id <> 2"}')));
	settle($node, 'swap_own');
	query($node, <<"SQL");
DROP TABLE narrow;
CREATE TABLE narrow (email text, id int PRIMARY KEY);
INSERT INTO narrow VALUES ('secret', 1), ('secret', 2), ('secret', 3);
SQL
	has_no_secret('narrow', becomes('swap_own.public.narrow', 'id=1 id=3', 'columns and where are inherited', 'id=1'));
}
query($node, q(CALL kafka.drop_pipeline('swap_own', force => true)));

#
# A name that "include" has given up
#
sub set_include
{
	query($node, qq(SELECT kafka.alter_pipeline('swap_given_up', '{"include": $_[0]}')));
	return;
}

query($node, 'CREATE SCHEMA crm');
create_tables('postgres', qw(crm.early crm.held crm.late crm.stays crm.wanted by_hand));
create_pipeline($node, 'swap_given_up', tables => ['by_hand'],
	options => { include => 'crm[.].*', tables => { 'crm.late' => { mask => $hidden, topic => 'swap_given_up.late' } } });
query($node, 'DROP TABLE crm.early, crm.held, crm.wanted, by_hand; ALTER TABLE crm.late SET SCHEMA public');
query($node, q(SELECT kafka.alter_pipeline('swap_given_up', '{"exclude": "crm[.]held"}')));
create_tables('postgres', 'crm.held');
set_include('"crm[.](stays|wanted)", "exclude": null');
create_tables('postgres', qw(crm.early crm.late crm.wanted by_hand));
is(tables_of($node, 'swap_given_up'), 'by_hand crm.stays crm.wanted', 'a name that has stopped matching has no successor');
set_include('"crm[.](stays|late)"');
is(tables_of($node, 'swap_given_up'), 'by_hand crm.late crm.stays', '... until it matches again');
has_no_secret('... then', consume_until('swap_given_up.late', 1));
is(query($node, q(SELECT topic FROM kafka.pipeline_tables WHERE "table" = 'crm.late'::regclass)),
	'swap_given_up.late', '... and the table has the options of the old one');

# A trial shows what the COMMIT would do, and the successor gets options that hide nothing too.
query($node, <<'SQL');
SELECT kafka.set_table('swap_given_up', 'crm.stays', '{"topic": "swap_given_up.stays"}');
DROP TABLE crm.late, crm.stays;
SELECT kafka.alter_pipeline('swap_given_up', '{"exclude": "crm[.].*"}');
SQL
create_tables('postgres', qw(crm.late crm.stays));
my (undef, $tried, $told) = $node->psql('postgres', <<'SQL');
BEGIN;
SELECT FROM kafka.alter_pipeline('swap_given_up', '{"exclude": null}');
SELECT topic FROM kafka.pipeline_tables WHERE "table"::text LIKE 'crm.%' ORDER BY 1;
ROLLBACK;
SQL
is($tried =~ s/^\n//r, "swap_given_up.late\nswap_given_up.stays", 'successors join within the call that admits them');
unlike($told, qr/is not sent/, '... which does not warn that they stay out');
query($node, q(SELECT kafka.alter_pipeline('swap_given_up', '{"exclude": null}')));
query($node, 'DROP TABLE crm.stays');
set_include('null');
create_tables('postgres', 'crm.stays');
is(tables_of($node, 'swap_given_up'), 'by_hand', 'a reset of the option gives up all its names');
query($node, q(CALL kafka.drop_pipeline('swap_given_up', force => true)));

#
# Only a table that the pipeline's owner may publish
#
query($node, <<"SQL");
GRANT USAGE ON FOREIGN SERVER kafka TO keeper;
GRANT CREATE ON SCHEMA public TO keeper, stranger;
SET ROLE keeper;
CREATE TABLE kept $columns;
CALL kafka.create_pipeline('swap_kept', 'kafka', '{kept}');
DROP TABLE kept;
SQL
like(warnings_of($node, "SET ROLE stranger; CREATE TABLE kept $columns; INSERT INTO kept VALUES (1, 'a')"),
	qr/is not sent: role "keeper", the pipeline's owner, does not own it/, 'the table of another role is not taken');
is(tables_of($node, 'swap_kept'), '', '... and not published');
query($node, 'ALTER TABLE kept OWNER TO keeper');
becomes('swap_kept.public.kept', 'email=a,id=1', '... until it is handed over');
is(kinds_of($node, 'swap_kept', 'kept'), '', '... which settles the warning');
query($node, q(CALL kafka.drop_pipeline('swap_kept', force => true)));

#
# A publication FOR ALL TABLES sends the new table in any case. The pipeline is paused, so that all changes are decoded
# after the swaps.
#
my @all = grep { !/^create_as/ } @schemas;
query($node, join('', map { "CREATE SCHEMA $_;" } @all) . 'CREATE PUBLICATION everything FOR ALL TABLES',
	database => 'everything');
create_tables('everything', 'copied', map { "$_.t" } @all);
create_pipeline($node, 'swap_bare', database => 'everything', publication => 'everything',
	options => { include => 'renames.t', follow => 'table' });
create_pipeline(
	$node, 'swap_all',
	database    => 'everything',
	publication => 'everything',
	options     => {
		tables => {

			# A compacted topic would not take the rows of CREATE TABLE AS, which have no key.
			copied => { mask => $hidden, topic_config => { 'cleanup.policy' => 'delete' } },
			map { ("$_.t" => { mask => $hidden, topic => "swap_all.given.$_" }) } @all
		}
	});
query($node, q(CALL kafka.pause('swap_all')), database => 'everything');
query($node, q(INSERT INTO renames.t VALUES (8, 'secret')), database => 'everything');
query($node, q(DELETE FROM renames.t WHERE id = 8), database => 'everything');
unlike(warnings_of($node, $swaps{$_}, 'everything'), qr/\.t in clear/, "all tables, $_: no mask is lost")
  foreach @all;
query($node, <<'SQL', database => 'everything');
INSERT INTO renames.o VALUES (9, 'secret');
ALTER TABLE copied RENAME TO copied_old;
CREATE TABLE copied AS TABLE copied_old;
CALL kafka.resume('swap_all');
SQL
foreach my $schema (@all)
{
	# A table that was filled under another name is copied when it gets this one, although the stream has sent its rows.
	my $again = $schema =~ /^drop_create/ ? 'email=x,id=1' : 'email=x,id=1 email=x,id=1 email=x,id=2';

	has_no_secret($schema, becomes("swap_all.given.$schema", 'email=x,id=1 email=x,id=2',
		"all tables, $schema: the topic has the new table", $again));
}
is(scalar(grep { $_->{key} eq '{"id":8}' } consume('swap_all.given.renames')), 3, 'changes from before the swap keep their topic');
becomes('swap_all.renames.o', 'email=x,id=9', 'later ones of the old table go by its new name, with its masks');
has_no_secret('CREATE TABLE AS', consume_until('swap_all.public.copied', 2));
is(kinds_of($node, 'swap_bare', 'renames.t', 'everything'), 'replaced', 'without the option the swap is a warning');

#
# A user's publication that names its tables isn't ours to change.
#
create_tables('named', 't');
query($node, 'CREATE PUBLICATION named FOR TABLE t', database => 'named');
create_pipeline(
	$node, 'swap_named',
	database    => 'named',
	publication => 'named',
	options     => { tables => { t => { mask => $hidden, topic => 'swap_named.given' } } });
like(warnings_of($node, $ways{drop_rename} =~ s/\bS\b/public/gr, 'named'), qr/but is not sent/, 'the new table is not published');
is(query($node, q(SELECT hint FROM kafka.warnings WHERE kind = 'not_sent'), database => 'named'),
	'Use ALTER PUBLICATION named ADD TABLE public.t.', '... and the hint says how');
query($node, 'ALTER PUBLICATION named ADD TABLE t', database => 'named');
has_no_secret('named',
	becomes('swap_named.given', 'email=x,id=1 email=x,id=2', '... then it has the options of the old one', 'email=x,id=1'));
is(kinds_of($node, 'swap_named', 't', 'named'), 'replaced', '... and only the keys are in doubt');

done_testing();
