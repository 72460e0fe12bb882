# Once a pipeline has hidden a column's name, that name stays hidden until somebody reveals it.
# Each value that must stay hidden is the word "private".
use strict;
use warnings;

use Hints qw(follow_warning_hint);
use PostgreSQL::Test::Utils qw(system_or_bail);
use Swaps qw(kinds_of);
use Test::More;
use TransactionalKafka;

# A table that follows a name would get the masks.
use_options(follow => 'table');

my $node = new_node('main');
my $omit = '{"mask": {"email": "omit"}}';
my $columns = '(id int PRIMARY KEY, email text)';

# Runs SQL that must succeed, and returns the columns of which it says that they have got a mask.
sub hidden_by
{
	my ($sql, $database) = @_;
	my $messages = '';

	$node->psql($database, $sql, stderr => \$messages, on_error_die => 1);
	return join ', ', $messages =~ /table (\S+) (?:is sent with a mask for|keeps the mask that) column "email"/g;
}

sub sent_as
{
	my ($database, $table, $column) = @_;

	return query($node, qq(SELECT sent_as FROM kafka.pipeline_columns WHERE "table" = '$table'::regclass
		AND "column" = '${\ ($column // 'email')}'), database => $database);
}

# After the commands the table's column email is omitted, and the table has a warning.
sub stays_hidden
{
	my ($name, $database, $table, @commands) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	query($node, $_, database => $database) foreach @commands;
	like(sent_as($database, $table) . ' ' . query($node, qq(SELECT kind FROM kafka.warnings
		WHERE "table" = '$table'::regclass AND kind ~ 'hidden'), database => $database),
		qr/^omit (hidden_name|kept_hidden)$/, $name);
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

stays_hidden(
	'two tables swap their names', 'own', 'swapped',
	"CREATE TABLE swapped_new $columns",
	'ALTER TABLE swapped RENAME TO swapped_old; ALTER TABLE swapped_new RENAME TO swapped',
	call('remove_table', 'swapped_old'), call('add_table', 'swapped'));
is(hidden_by('ALTER TABLE swapped ADD note text', 'own'), '', 'the warning is not repeated');

stays_hidden(
	'a table is removed, dropped and created again', 'own', 'again',
	call('remove_table', 'again'), 'DROP TABLE again',
	q(CALL kafka.pause('topics_own')), q(CALL kafka.resume('topics_own')),
	"CREATE TABLE again $columns", call('add_table', 'again'));

stays_hidden('another table joins', 'own', 'other', "CREATE TABLE other $columns", call('add_table', 'other'));
stays_hidden('a table returns', 'own', 'given', call('remove_table', 'given'), call('add_table', 'given'));

stays_hidden(
	'a removed table comes back without the partition that masked it', 'own', 'parted',
	"CREATE TABLE parted $columns PARTITION BY RANGE (id); CREATE TABLE part PARTITION OF parted DEFAULT",
	call('add_table', 'part', $omit), call('remove_table', 'part'),
	call('add_table', 'parted'), call('remove_table', 'parted'),
	'DROP TABLE part', call('add_table', 'parted'));

query($node, "DROP TABLE safe, narrow; CREATE TABLE safe $columns; CREATE TABLE narrow $columns", database => 'own');
is(hidden_by(call('add_table', 'safe', $omit), 'own'), '', 'no warning if the new table has the mask');
SKIP:
{
	skip 'column lists need PostgreSQL 15', 2 if $node->pg_version < 15;
	query($node, $_, database => 'own') foreach 'ALTER TABLE narrow ADD pin text',
	  call('add_table', 'narrow', '{"columns": {"except": ["pin"]}}'), call('remove_table', 'narrow'),
	  call('add_table', 'narrow');
	is(sent_as(qw(own narrow pin)), 'omit', 'a table comes back with a column that was left out');
	query($node, call('set_table', 'narrow', $_), database => 'own')
	  foreach '{"columns": {"except": ["pin"]}}', '{"columns": null}';
	is(sent_as(qw(own narrow pin)), 'clear', 'a change of the option columns reveals what it has left out');
}
query($node, call('set_table', 'freed', '{"mask": null}'), database => 'own');
is(hidden_by("DROP TABLE freed; CREATE TABLE freed $columns; " . call('add_table', 'freed'), 'own')
	  . sent_as(qw(own freed)), 'clear', 'a column that was revealed stays so in the table that replaces its own');
query($node, q(CALL kafka.drop_pipeline('topics_own', force => true)), database => 'own');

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

stays_hidden(
	'all tables: two swap their names', 'everything', 'swapped',
	"CREATE TABLE swapped_new $columns",
	'ALTER TABLE swapped RENAME TO swapped_old',
	'ALTER TABLE swapped_new RENAME TO swapped');
stays_hidden(
	'... one is created again, and a temporary one does not count', 'everything', 'again',
	'DROP TABLE again',
	"CREATE TEMPORARY TABLE again $columns; DROP TABLE again",
	"CREATE TABLE again $columns");
stays_hidden(
	'... or created by a query', 'everything', 'copied',
	'ALTER TABLE copied RENAME TO copied_old',
	'CREATE TABLE copied AS TABLE copied_old');
stays_hidden(
	'... or comes from another schema', 'everything', 'moved',
	"DROP TABLE moved; CREATE SCHEMA staging; CREATE TABLE staging.moved $columns",
	'ALTER TABLE staging.moved SET SCHEMA public');
stays_hidden(
	'... or gets the column later', 'everything', 'late',
	'DROP TABLE late; CREATE TABLE late (id int PRIMARY KEY)',
	'ALTER TABLE late ADD email text');
stays_hidden(
	'... or renames a column to it', 'everything', 'renamed',
	'DROP TABLE renamed; CREATE TABLE renamed (id int PRIMARY KEY, mail text)',
	'ALTER TABLE renamed RENAME mail TO email');
stays_hidden(
	'... or is filled by a function that runs DDL', 'everything', 'computed',
	q(CREATE FUNCTION g() RETURNS text LANGUAGE plpgsql AS 'BEGIN CREATE TEMP TABLE w (); RETURN 1; END'),
	'DROP TABLE computed',
	'CREATE TABLE computed AS SELECT 1 id, g() email');
stays_hidden(
	'... or gets its name under an event trigger that runs commands', 'everything', 'audited', <<"SQL",
CREATE PROCEDURE audit() LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION f() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN CALL audit(); END';
CREATE EVENT TRIGGER audit ON ddl_command_end EXECUTE FUNCTION f();
DROP TABLE audited;
CREATE TABLE unnamed $columns;
SQL
	'ALTER TABLE unnamed RENAME TO audited');
stays_hidden(
	'... where the new name of a masked column is remembered too', 'everything', 'followed',
	'CREATE TABLE followed (id int PRIMARY KEY, mail text)',
	q(SELECT kafka.set_table('topics_all', 'followed', '{"mask": {"mail": "omit"}}')),
	'ALTER TABLE followed RENAME mail TO email',
	'DROP TABLE followed',
	"CREATE TABLE followed $columns");
is(hidden_by(<<'SQL', 'everything'), '', '... and a mask that follows its column gives no warning');
SELECT kafka.set_table('topics_all', 'followed', '{"mask": {"email": "omit"}}');
ALTER TABLE followed RENAME email TO mail;
SQL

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
	stays_hidden(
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
	options => { auto_repair => 'off', tables => { parent => { mask => { email => 'omit' } } } });
consume_until('topics_child.public.child', 1);
query($node, q(SELECT kafka.set_table('topics_child', 'parent', '{"mask": null}')), database => 'own');
is(query($node, q(SELECT kind FROM kafka.warnings WHERE "table"::text ~ 'child'), database => 'own'),
	'rows_missing', "set_table() on a parent warns that its child's topic lacks the column");

query($node, <<'SQL', database => 'own');
SELECT kafka.alter_pipeline('topics_child', '{"generated_columns": false}');
CREATE TABLE staff (id int PRIMARY KEY, email text, login text GENERATED ALWAYS AS (lower(email)) STORED,
	twice int GENERATED ALWAYS AS (2 * id) STORED);
SELECT kafka.add_table('topics_child', 'staff', '{"mask": {"email": "omit"}}');
CREATE TABLE staff_backup (LIKE staff INCLUDING INDEXES);
SELECT kafka.add_table('topics_child', 'staff_backup');
SQL
is(join(' ', map { sent_as(qw(own staff_backup), $_) } qw(login twice)), 'omit clear',
	'a generated column of a hidden one has a hidden name, even if no generated column is sent');

# From version 18 on a generated column can be virtual.
my $storage = $node->pg_version >= 18 ? 'VIRTUAL' : 'STORED';
query($node, <<"SQL", database => 'own');
SELECT kafka.alter_pipeline('topics_child', '{"generated_columns": null}');
ALTER TABLE staff ADD shown text GENERATED ALWAYS AS (upper(email)) $storage;
CREATE TABLE interns (PRIMARY KEY (id), alias text GENERATED ALWAYS AS (email || 'x') STORED,
	thrice int GENERATED ALWAYS AS (3 * id) STORED) INHERITS (staff);
CREATE TABLE interns_backup (LIKE interns INCLUDING INDEXES);
SELECT kafka.add_table('topics_child', 'interns_backup');
SQL
is(join(' ', map { sent_as(qw(own interns_backup), $_) } qw(shown alias thrice)), 'omit omit clear',
	'so has one that is virtual, or that only a child has');

#
# The records, and the ways to reveal a name
#

# The rest reads each topic's last record. A repair after a migration would add records at any moment.
use_options(auto_repair => 'off');
create_server($node);
query($node, <<'SQL');
CREATE USER MAPPING FOR CURRENT_USER SERVER kafka OPTIONS (mask_key 'a secret that is long enough for a hash');
CREATE TABLE users (id int PRIMARY KEY, ssn text, note text, phone text);
CREATE TABLE vendors (id int PRIMARY KEY, ssn text);
INSERT INTO users VALUES (1, 'private', 'private', 'private');
SQL
my $options = {
	include => 'public[.].*', envelope => 'plain', topic_partitions => 1,
	column_rules => [ { pattern => 'public[.]users[.]note', mask => 'omit' }, { pattern => '.*[.]state', mask => 'none' } ]
};
create_pipeline($node, 'names', options =>
	  { %$options, tables => { users => { mask => { ssn => { replace => '*' }, phone => { truncate => 1 } } } } });

# Runs SQL, and checks the topic's last record, and that none has a hidden value.
sub last_is
{
	my ($sql, $table, $expected, $what) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	query($node, $sql) if $sql;
	settle($node, 'names');
	my @records = consume("names.public.$table");
	return is_deeply([ value($records[-1]), grep { /private/ } map { $_->{payload} // '' } @records ], [$expected], $what);
}

last_is('BEGIN; CREATE TABLE backup (LIKE users INCLUDING ALL); INSERT INTO backup TABLE users; COMMIT', 'backup',
	{ id => 1, ssn => '*', phone => 'p' }, 'a copy gets the masks of the table and of its rules');
is(kinds_of($node, 'names', 'backup'), 'hidden_name', '... with a warning');
last_is(q(INSERT INTO vendors VALUES (1, 'open')), 'vendors', { id => 1, ssn => 'open' }, 'a clear column stays so');
last_is(<<'SQL', 'vendors', { id => 2, ssn => 'open' }, '... also after a swap');
CREATE TABLE vendors_new (LIKE vendors INCLUDING ALL);
BEGIN; DROP TABLE vendors; ALTER TABLE vendors_new RENAME TO vendors; COMMIT;
INSERT INTO vendors VALUES (2, 'open');
SQL
last_is(<<'SQL', 'suppliers', { id => 3, ssn => 'open' }, '... and a rename. An added column is hidden');
DELETE FROM vendors;
ALTER TABLE vendors RENAME TO suppliers;
ALTER TABLE suppliers ADD note text, ADD loud text GENERATED ALWAYS AS (lower(note)) STORED;
INSERT INTO suppliers VALUES (3, 'open', 'private');
SQL
last_is(q(ALTER TABLE backup RENAME ssn TO tax_id; INSERT INTO backup VALUES (2, 'private', 'private', 'private')),
	'backup', { id => 2, tax_id => '*', phone => 'p' }, 'a renamed column keeps the mask of its name');
last_is(<<'SQL', 'users', { id => 2, ssn => '*' }, 'a second mask leaves the first, and a rule is not missed');
SELECT kafka.set_table('names', 'users', '{"mask": {"phone": "omit"}}');
SELECT kafka.alter_pipeline('names', '{"column_rules": [{"pattern": ".*[.]state", "mask": "none"}]}');
SELECT kafka.wait_for_snapshots('names');
INSERT INTO users VALUES (2, 'private', 'private', 'private');
SQL
query($node, 'CREATE TABLE calls (id int PRIMARY KEY, phone text)');
is(join(' ', map { sent_as('postgres', $_, 'phone') } qw(calls backup)), 'omit truncate',
	'a new table gets the strictest mask, and an earlier one keeps what it has got');

query($node, q(CALL kafka.pause('names'); INSERT INTO calls VALUES (1, 'private'); UPDATE calls SET phone = 'open'));
follow_warning_hint($node, 'calls', 'hidden_name', [qr/unmask/]);
last_is(q(CALL kafka.resume('names'); SELECT kafka.resync('names', 'calls')), 'calls', { id => 1, phone => 'open' },
	'the hint reveals the column, but not in earlier changes');

query($node, q(CREATE TABLE taxes (ssn text PRIMARY KEY); INSERT INTO taxes VALUES ('open')));
is(kinds_of($node, 'names', 'taxes'), 'hidden_name not_sent', 'a table whose key has a hidden name is not sent');
last_is('INSERT INTO calls VALUES (2)', 'calls', { id => 2, phone => undef }, '... and the others go on');
follow_warning_hint($node, 'taxes', 'not_sent', [qr/unmask/]);
last_is('', 'taxes', { ssn => 'open' }, '... until its hint is followed');

my $session = $node->background_psql('postgres');
$session->query(q(SET client_min_messages = error; BEGIN; CREATE TABLE racing (id int PRIMARY KEY, iban text)));
query($node, q(ALTER TABLE calls ADD iban text; SELECT kafka.set_table('names', 'calls', '{"mask": {"iban": "omit"}}')));
$session->query('COMMIT');
$session->quit;
is(kinds_of($node, 'names', 'racing'), 'hidden_name', 'a table that was being created meanwhile gets the warning');
query($node, q(SELECT kafka.unmask('names', 'calls', '{iban}'), kafka.unmask('names', NULL, '{iban}');
	ALTER TABLE taxes ADD iban text));
is(join(' ', map { sent_as('postgres', $_, 'iban') } qw(racing taxes)), 'clear clear', 'a name is revealed everywhere');
fails_with($node, q(SELECT kafka.unmask('names', NULL, '{iban}')), qr/has no hidden name "iban"/, '... and forgotten');

query($node, <<'SQL');
CREATE TABLE banks (id int PRIMARY KEY, "PIN" text);
CREATE TABLE cards (id int PRIMARY KEY, "Pin" text, "pIN" text);
SELECT kafka.set_table('names', 'cards', '{"mask": {"Pin": "omit"}}');
SQL
last_is(<<'SQL', 'imported', { id => 1, SSN => '*' }, 'a hidden name ignores the case of its letters');
CREATE TABLE imported (id int PRIMARY KEY, "SSN" text, pin text, "PIN" text);
INSERT INTO imported VALUES (1, 'private', 'private', 'private');
SQL
is(kinds_of($node, 'names', 'imported'), 'hidden_name', '... with a warning');
is(sent_as(qw(postgres banks PIN)) . ' ' . sent_as(qw(postgres cards pIN)), 'clear clear',
	'... and clear columns stay so');
query($node, q(SELECT kafka.unmask('names', 'imported', '{PIN, ssn}')));
is(join(' ', map { sent_as(qw(postgres imported), $_) } qw(pin PIN SSN)), 'omit clear clear',
	'... unmask() reveals the column of that spelling, or else of another');
query($node, q(SELECT kafka.unmask('names', 'cards', '{Pin}'), kafka.unmask('names', NULL, '{piN}')));
is(sent_as(qw(postgres imported pin)) . query($node, q(SELECT count(*) FROM kafka.hidden_name
	WHERE pipeline = 'names' AND "column" ILIKE 'pin')), 'clear0', '... or the name in each spelling');

my $decisions = q(SELECT "table", "column", sent_as FROM kafka.pipeline_columns ORDER BY "table"::text, 2);
query($node, 'ALTER TABLE backup RENAME note TO state');
my $before = query($node, $decisions);
my $dump   = $node->basedir . '/dump';
system_or_bail('pg_dump', '-Fc', '-f', $dump, $node->connstr('postgres'));
query($node, 'CREATE DATABASE restored');
system_or_bail('pg_restore', '-d', $node->connstr('restored'), $dump);
is(query($node, $decisions, database => 'restored'), $before, 'a dump has the names');

query($node, q(CALL kafka.drop_pipeline('names', force => true)));
create_pipeline($node, 'names', options => $options);
is(query($node, $decisions), $before, 'so has the next pipeline of that name, even where a rule allows a kept mask');

query($node, <<'SQL');
CALL kafka.drop_pipeline('names', force => true);
CREATE TABLE shops (id int PRIMARY KEY, social_id text);
ALTER TABLE users RENAME ssn TO social_id;
ALTER TABLE users RENAME note TO state;
ALTER TABLE users ADD note text;
SQL
create_pipeline($node, 'names', options => $options);
is(join(' ', map { sent_as('postgres', @$_) } [qw(users social_id)], [qw(users state)], [qw(shops social_id)]),
	'replace omit clear', 'a column that is renamed while its pipeline is dropped stays hidden, and no other one');

query($node, <<'SQL');
CALL kafka.drop_pipeline('names', force => true);
CREATE TABLE first_name (id int PRIMARY KEY, mail text);
SQL
create_pipeline($node, 'names', options => { %$options, column_rules => [
	{ pattern => 'public[.]first_name[.]mail', mask => { truncate => 3 } },
	{ pattern => 'public[.](first|last)_name[.]mail', mask => 'omit' }, { pattern => '.*[.]mail', mask => 'none' } ] });
last_is(q(ALTER TABLE first_name RENAME TO second_name; INSERT INTO second_name VALUES (1, 'private')),
	'second_name', { id => 1, mail => 'pri' }, 'a renamed table keeps the truncate of its rule');
last_is(q(ALTER TABLE second_name RENAME TO last_name; INSERT INTO last_name VALUES (2, 'private')),
	'last_name', { id => 2 }, '... until it gets a name whose rule hides more');

done_testing();
