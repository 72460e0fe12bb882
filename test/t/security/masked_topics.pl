# A table that takes over the topic of a masked table, and lacks the mask, gets one warning at the command that does it.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

# A table that follows a name would get the masks.
use_options(follow => 'table');

my $node = new_node('main');
my $omit = '{"mask": {"email": "omit"}}';
my $columns = '(id int PRIMARY KEY, email text)';

# Runs SQL that must succeed, and returns the columns of which it says that they are sent in clear.
sub exposed_by
{
	my ($sql, $database) = @_;
	my $messages = '';

	$node->psql($database, $sql, stderr => \$messages, on_error_die => 1);
	my @found = $messages =~ /WARNING:  pipeline "\w+" sends column ("\w+" of table \S+) in clear/g;
	return join ', ', @found;
}

# The commands run one after the other. Only the last one may warn, of the column email of this table.
sub last_one_warns
{
	my ($name, $database, $table, @commands) = @_;

	is_deeply([ map { exposed_by($_, $database) } @commands ],
		[ ('') x $#commands, qq("email" of table public.$table) ], $name);
	return;
}

query($node, 'CREATE DATABASE own; CREATE DATABASE everything');
create_server($node, database => $_) foreach qw(own everything);

#
# The pipeline's own publications
#
my @own = qw(swapped again given safe narrow freed);
query($node, "CREATE TABLE $_ $columns", database => 'own') foreach @own;
create_pipeline(
	$node, 'topics_own',
	database => 'own',
	tables   => \@own,
	options  => { tables => { map { $_ => { mask => { email => 'omit' } } } @own } });

sub call
{
	my ($function, @arguments) = @_;

	return "SELECT kafka.$function(" . join(', ', map { "'$_'" } 'topics_own', @arguments) . ')';
}

last_one_warns(
	'two tables swap their names', 'own', 'swapped',
	"CREATE TABLE swapped_new $columns",
	'ALTER TABLE swapped RENAME TO swapped_old; ALTER TABLE swapped_new RENAME TO swapped',
	call('remove_table', 'swapped_old'), call('add_table', 'swapped'));
is(exposed_by('ALTER TABLE swapped ADD note text', 'own'), '', 'the warning is not repeated');

last_one_warns(
	'a table is removed, dropped and created again', 'own', 'again',
	call('remove_table', 'again'), 'DROP TABLE again',
	q(CALL kafka.pause('topics_own')), q(CALL kafka.resume('topics_own')),
	"CREATE TABLE again $columns", call('add_table', 'again'));

last_one_warns(
	'a table is given the topic', 'own', 'other',
	call('set_table', 'given', '{"topic": "topics_given"}'), call('remove_table', 'given'),
	"CREATE TABLE other $columns", call('add_table', 'other'),
	call('set_table', 'other', '{"topic": "topics_given"}'));

last_one_warns(
	'a removed table comes back without the partition that masked it', 'own', 'parted',
	"CREATE TABLE parted $columns PARTITION BY RANGE (id); CREATE TABLE part PARTITION OF parted DEFAULT",
	call('add_table', 'part', $omit), call('remove_table', 'part'),
	call('add_table', 'parted'), call('remove_table', 'parted'),
	'DROP TABLE part', call('add_table', 'parted'));

query($node, "DROP TABLE safe, narrow; CREATE TABLE safe $columns; CREATE TABLE narrow $columns", database => 'own');
is(exposed_by(call('add_table', 'safe', $omit), 'own'), '', 'no warning if the new table has the mask');
SKIP:
{
	skip 'column lists need PostgreSQL 15', 2 if $node->pg_version < 15;
	last_one_warns(
		'nor as long as the column is left out', 'own', 'narrow',
		call('add_table', 'narrow', '{"columns": ["id"]}'), call('set_table', 'narrow', '{"columns": null}'));
	last_one_warns(
		'a table comes back with a column that was left out', 'own', 'narrow',
		call('set_table', 'narrow', '{"columns": {"except": ["email"]}}'), call('remove_table', 'narrow'),
		call('add_table', 'narrow'));
}
query($node, call('set_table', 'freed', '{"mask": null}'), database => 'own');
is(exposed_by("DROP TABLE freed; CREATE TABLE freed $columns; " . call('add_table', 'freed'), 'own'),
	'', 'nor if the mask was taken off before');

query($node, q(CALL kafka.drop_pipeline('topics_own', force => true)), database => 'own');
is(query($node, 'SELECT count(*) FROM kafka.masked_topic', database => 'own'), '0', 'drop_pipeline() leaves nothing');

#
# A publication FOR ALL TABLES needs no call of ours.
#
my @tables = qw(swapped again copied moved late renamed audited computed);
query($node, "CREATE TABLE $_ $columns", database => 'everything') foreach @tables;
query($node, 'CREATE PUBLICATION everything FOR ALL TABLES', database => 'everything');
create_pipeline(
	$node, 'topics_all',
	database    => 'everything',
	publication => 'everything',
	options     => { tables => { map { $_ => { mask => { email => 'omit' } } } @tables } });

last_one_warns(
	'all tables: two swap their names', 'everything', 'swapped',
	"CREATE TABLE swapped_new $columns",
	'ALTER TABLE swapped RENAME TO swapped_old',
	'ALTER TABLE swapped_new RENAME TO swapped');
last_one_warns(
	'... one is created again, and a temporary one does not count', 'everything', 'again',
	'DROP TABLE again',
	"CREATE TEMPORARY TABLE again $columns; DROP TABLE again",
	"CREATE TABLE again $columns");
last_one_warns(
	'... or created by a query', 'everything', 'copied',
	'ALTER TABLE copied RENAME TO copied_old',
	'CREATE TABLE copied AS TABLE copied_old');
last_one_warns(
	'... or comes from another schema', 'everything', 'moved',
	"DROP TABLE moved; CREATE SCHEMA staging; CREATE TABLE staging.moved $columns",
	'ALTER TABLE staging.moved SET SCHEMA public');
last_one_warns(
	'... or gets the column later', 'everything', 'late',
	'DROP TABLE late; CREATE TABLE late (id int PRIMARY KEY)',
	'ALTER TABLE late ADD email text');
last_one_warns(
	'... or renames a column to it', 'everything', 'renamed',
	'DROP TABLE renamed; CREATE TABLE renamed (id int PRIMARY KEY, mail text)',
	'ALTER TABLE renamed RENAME mail TO email');
last_one_warns(
	'... or is filled by a function that runs DDL', 'everything', 'computed',
	q(CREATE FUNCTION g() RETURNS text LANGUAGE plpgsql AS 'BEGIN CREATE TEMP TABLE w (); RETURN 1; END'),
	'DROP TABLE computed',
	'CREATE TABLE computed AS SELECT 1 id, g() email');
last_one_warns(
	'... or gets its name under an event trigger that runs commands', 'everything', 'audited', <<"SQL",
CREATE PROCEDURE audit() LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION f() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN CALL audit(); END';
CREATE EVENT TRIGGER audit ON ddl_command_end EXECUTE FUNCTION f();
DROP TABLE audited;
CREATE TABLE unnamed $columns;
SQL
	'ALTER TABLE unnamed RENAME TO audited');
last_one_warns(
	'... where the new name of a masked column is remembered too', 'everything', 'followed',
	'CREATE TABLE followed (id int PRIMARY KEY, mail text)',
	q(SELECT kafka.set_table('topics_all', 'followed', '{"mask": {"mail": "omit"}}')),
	'ALTER TABLE followed RENAME mail TO email',
	'DROP TABLE followed',
	"CREATE TABLE followed $columns");
is(exposed_by(<<'SQL', 'everything'), '', '... and a mask that follows its column gives no warning');
SELECT kafka.set_table('topics_all', 'followed', '{"mask": {"email": "omit"}}');
ALTER TABLE followed RENAME email TO mail;
SQL
is(exposed_by('ALTER TABLE swapped_old ADD email_new text', 'everything'),
	'"email_new" of table public.swapped_old', 'a new column that is named after a masked one');

SKIP:
{
	skip 'TABLES IN SCHEMA needs PostgreSQL 15', 1 if $node->pg_version < 15;
	query($node, <<"SQL", database => 'everything');
CREATE SCHEMA sent;
CREATE TABLE leaf $columns;
CREATE PUBLICATION by_schema FOR TABLE leaf, TABLES IN SCHEMA sent;
CALL kafka.drop_pipeline('topics_all', force => true);
SQL
	create_pipeline($node, 'topics_schema', database => 'everything', publication => 'by_schema',
		options => { tables => { leaf => { mask => { email => 'omit' } } } });
	last_one_warns(
		'a partition is published because its parent, itself a partition, gets another schema', 'everything', 'leaf',
		"DROP TABLE leaf; CREATE TABLE root $columns PARTITION BY RANGE (id)",
		'CREATE TABLE middle PARTITION OF root DEFAULT PARTITION BY RANGE (id)',
		'CREATE TABLE leaf PARTITION OF middle DEFAULT',
		'ALTER TABLE middle SET SCHEMA sent');
}

#
# A parent's mask that is taken off has also held for the topic of its child
#
query($node, "CREATE TABLE parent $columns; CREATE TABLE child (PRIMARY KEY (id)) INHERITS (parent);
	INSERT INTO child VALUES (1, 'a')", database => 'own');
create_pipeline($node, 'topics_child', database => 'own', tables => [qw(parent child)],
	options => { tables => { parent => { mask => { email => 'omit' } } } });
consume_until('topics_child.public.child', 1);
query($node, q(SELECT kafka.set_table('topics_child', 'parent', '{"mask": null}')), database => 'own');
is(query($node, q(SELECT kind FROM kafka.warnings WHERE "table"::text ~ 'child'), database => 'own'),
	'rows_missing', "set_table() on a parent warns that its child's topic lacks the column");

done_testing();
