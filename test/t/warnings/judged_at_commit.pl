# A client hears of the warnings that its transaction leaves, whichever command has caused them, and of no others.
use strict;
use warnings;

use Swaps qw(warnings_of kinds_of);
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main');

create_server($node);
create_pipeline($node, 'judged', options => { include => 'public\..*' });

is(warnings_of($node, 'BEGIN; CREATE TABLE a (id int); ALTER TABLE a ADD PRIMARY KEY (id); COMMIT'),
	'', 'a table gets its key a statement later');
is(warnings_of($node, 'BEGIN; CREATE TABLE b (id int); DROP TABLE b; COMMIT'), '', '... or is dropped again');
is(warnings_of($node, 'BEGIN; SAVEPOINT s; CREATE TABLE b (id int); ROLLBACK TO s; COMMIT'), '', '... or rolled back');

my $create = join '', map { "CREATE TABLE k$_ (id int);" } 1 .. 13;
my (undef, undef, $said) = $node->psql('postgres', "BEGIN; $create ALTER TABLE k1 ADD PRIMARY KEY (id); COMMIT");
is(scalar(() = $said =~ /WARNING/g), 1, 'the warnings of one kind come as one message');
is(join(' ', $said =~ /table public.(\w+) matches/g), join(' ', map { "k$_" } 2 .. 12), '... that names the first ones');
like($said, qr/DETAIL:  The view kafka.warnings has this kind for 11 more tables/, '... and counts the others');

query($node, 'CREATE SCHEMA s');
SKIP:
{
	skip 'column lists need PostgreSQL 15', 4 if $node->pg_version < 15;
	query($node, <<'SQL');
SET search_path = s;
CREATE ROLE leaver;
CREATE TYPE owned AS ENUM ('a');
ALTER TYPE owned OWNER TO leaver;
CREATE TABLE stored (i int);
CREATE VIEW viewed AS SELECT 1 i;
CREATE FUNCTION gap(int, int) RETURNS float8 IMMUTABLE LANGUAGE sql AS 'SELECT $1 - $2';
CREATE TYPE ranged AS RANGE (subtype = int, subtype_diff = gap);
CREATE PUBLICATION listed;
SELECT format('CREATE TABLE has_%s (id int PRIMARY KEY, c %1$s); ALTER PUBLICATION listed ADD TABLE has_%1$s (id, c)', t)
FROM unnest('{owned, stored, viewed, ranged}'::text[]) t \gexec
SQL
	create_pipeline($node, 'cascaded', publication => 'listed');
	my %drop = (owned => 'OWNED BY leaver', stored => 'TABLE s.stored', viewed => 'VIEW s.viewed', ranged => 'FUNCTION s.gap');

	like(warnings_of($node, "DROP $drop{$_} CASCADE") . ': ' . kinds_of($node, 'cascaded', "s.has_$_"),
		qr/table s.has_$_ has left publication "listed".*: not_sent$/, "DROP $drop{$_} takes a table along")
	  foreach sort keys %drop;
}

{
	query($node, <<'SQL');
CREATE TABLE s.toggled (id int PRIMARY KEY); INSERT INTO s.toggled VALUES (1), (2);
CREATE PUBLICATION toggling FOR TABLE s.toggled
SQL
	create_pipeline($node, 'toggled', publication => 'toggling');
	my $toggle = q(BEGIN; ALTER PUBLICATION toggling SET (publish = 'insert, update'); %s; )
	  . q(ALTER PUBLICATION toggling SET (publish = 'insert, update, delete, truncate'); COMMIT);

	is(warnings_of($node, sprintf $toggle, 'SELECT'), '', 'a transaction takes an operation away and gives it back');
	like(warnings_of($node, sprintf $toggle, 'DELETE FROM s.toggled WHERE id = 1'),
		qr/s.toggled has its deletes sent from now on/, '... and writes in between');
	is(warnings_of($node, <<'SQL'), '', '... but not if it was rolled back');
SELECT kafka.dismiss_warnings('toggled');
BEGIN; ALTER PUBLICATION toggling SET (publish_via_partition_root);
SAVEPOINT s; ALTER PUBLICATION toggling SET (publish = 'insert'); ROLLBACK TO s;
INSERT INTO s.toggled VALUES (3); ALTER PUBLICATION toggling SET (publish_via_partition_root); COMMIT
SQL

	query($node, <<'SQL');
CREATE TABLE s.whole (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE s.part PARTITION OF s.whole DEFAULT;
INSERT INTO s.whole VALUES (1); ALTER PUBLICATION toggling ADD TABLE s.whole
SQL
	settle($node, 'toggled');
	query($node, 'BEGIN; ALTER TABLE s.whole DETACH PARTITION s.part; ALTER PUBLICATION toggling ADD TABLE s.part; COMMIT');
	is(kinds_of($node, 'toggled', 's.part'), '', 'a former partition gets a new topic, without a warning');
}

{
	query($node, q(CREATE TYPE hue AS ENUM ('red'); CREATE TABLE painted (id int PRIMARY KEY, hue hue)));
	my $session = $node->background_psql('postgres');

	$session->query_safe(q(BEGIN; ALTER TYPE hue RENAME VALUE 'red' TO 'rose'));
	query($node, q(INSERT INTO painted VALUES (1, 'red')));
	$session->query_safe('COMMIT');
	$session->quit;
	is(kinds_of($node, 'judged', 'painted'), 'label_renamed', 'a row gets a label while that is being renamed');
}

$node->stop;
done_testing();
