# With no option a record has the whole row: TOASTed values, generated columns, and the rows of children.
# managed/relayed_whole_rows.pl has the same through a relay.
use strict;
use warnings;

use AutoRepair;
use IPC::Run ();
use Test::More;
use TransactionalKafka;

my $node = new_node('main', "client_min_messages = error\n");

sub mirrors
{
	my ($table, $sql, $name) = @_;

	settle($node, 'whole');
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is_mirrored($node, "whole.app.$table", $sql, $name);
}

sub kinds_of
{
	return query($node, qq(SELECT kind FROM kafka.warnings WHERE "table" = '$_[0]'::regclass));
}

sub identity_of { return query($node, "SELECT relreplident FROM pg_class WHERE oid = '$_[0]'::regclass"); }

create_server($node);
query($node, <<'SQL');
CREATE SCHEMA app;
CREATE TABLE app.docs (id int PRIMARY KEY, views int, body text);
INSERT INTO app.docs SELECT 1, 0, string_agg(md5(i::text), '') FROM generate_series(1, 500) i;
CREATE TABLE app.lines (id int PRIMARY KEY, price int, n int, total int GENERATED ALWAYS AS (price * n) STORED);
INSERT INTO app.lines VALUES (1, 5, 2);
CREATE TABLE app.users (id int PRIMARY KEY, email text, folded text GENERATED ALWAYS AS (lower(email)) STORED,
	twice int GENERATED ALWAYS AS (2 * id) STORED);
INSERT INTO app.users VALUES (1, 'Secret');
CREATE TABLE app.events (id int PRIMARY KEY, note text);
CREATE TABLE app.matched (PRIMARY KEY (id)) INHERITS (app.events);
CREATE TABLE unmatched (PRIMARY KEY (id)) INHERITS (app.events);
INSERT INTO app.events VALUES (1); INSERT INTO app.matched VALUES (2); INSERT INTO unmatched VALUES (3);
CREATE TABLE app.tags (name text NOT NULL UNIQUE, n int);
INSERT INTO app.tags VALUES ('a', 0), ('b', 0);
CREATE TABLE app.clicks (url text);
CREATE TABLE outside (name text NOT NULL UNIQUE);
SQL
create_pipeline($node, 'whole', options => { include => 'app[.].*', exclude => '.*_private',
	column_rules => [ { pattern => '.*[.]email', mask => 'omit' } ] });

query($node, 'UPDATE app.docs SET views = 1');
mirrors('docs', 'TABLE app.docs', 'an UPDATE has the TOASTed value that it has left alone');

#
# Generated columns
#
query($node, 'INSERT INTO app.lines VALUES (2, 7, 3); INSERT INTO app.users VALUES (2, $$Secret$$)');
mirrors('lines', 'TABLE app.lines', 'the snapshot and the stream have a stored generated column');
mirrors('users', 'SELECT id, twice FROM app.users', 'a column that is computed from a hidden one is omitted');
is(query($node, q(SELECT sent_as, decided_by FROM kafka.pipeline_columns WHERE "column" = 'folded')),
	'omit|generated_columns', 'the view of columns tells why that column is omitted');

query($node, 'ALTER TABLE app.lines ADD half int GENERATED ALWAYS AS (price / 2) STORED');
becomes($node, q(SELECT count(*) FROM kafka.warnings WHERE "table" = 'app.lines'::regclass), 0, 'the repair ends');
mirrors('lines', 'TABLE app.lines', 'a new generated column reaches the existing rows');

#
# Children
#
query($node, <<'SQL');
CREATE TABLE late (PRIMARY KEY (id)) INHERITS (app.events);
CREATE TABLE events_private (PRIMARY KEY (id)) INHERITS (app.events);
INSERT INTO late VALUES (4), (5); INSERT INTO events_private VALUES (6);
UPDATE app.events SET note = 'changed';
DELETE FROM app.events WHERE id = 5;
SQL
mirrors('events', 'SELECT * FROM app.events WHERE id NOT IN (2, 6)',
	"a child goes to its parent's topic unless a pattern matches or excludes it");
mirrors('matched', 'TABLE app.matched', 'a child that matches has its own topic');

query($node, q(SELECT kafka.alter_pipeline('whole', '{"exclude": null}')));
mirrors('events', 'SELECT * FROM app.events WHERE id <> 2', 'a child that is no longer excluded gets its snapshot');
becomes($node, q(SELECT count(*) FROM kafka.warnings WHERE kind = 'children_not_sent'), 0, 'all children are sent');
query($node, 'ALTER TABLE late ADD own int');
becomes($node, q(SELECT reason FROM kafka.warnings WHERE kind = 'children_not_sent'),
	qr/^column "own" of public.late is not sent/, "a child's own column gives a warning");
query($node, q(SELECT kafka.add_table('whole', 'unmatched')));
query($node, q(SELECT kafka.remove_table('whole', 'unmatched'); INSERT INTO unmatched VALUES (9)));
settle($node, 'whole');
is(scalar(grep { $_->{key} =~ /9/ } consume('whole.app.events')), 0, 'a removed child is not sent as its parent');
IPC::Run::run([ 'pg_dump', $node->connstr('postgres') ], '>', \my $dump) or die 'pg_dump has failed';
like($dump, qr/^\d+\tpublic\.unmatched\t/m, 'a dump remembers the removed child');

query($node, q(SELECT kafka.set_table('whole', 'app.events', '{"children": false}'); INSERT INTO late VALUES (7)));
settle($node, 'whole');
is(scalar(grep { $_->{key} =~ /7/ } consume('whole.app.events')), 0, 'with "children": false no child is sent');

#
# Replica identities
#
query($node, q(UPDATE app.tags SET n = 1; DELETE FROM app.tags WHERE name = 'b'));
mirrors('tags', 'TABLE app.tags', 'a table with a unique index is sent by that key');
is(join(' ', map { identity_of($_) } qw(app.tags app.clicks outside)), 'i d d',
	'neither a table without an index nor one that no pattern matches is altered');
is(kinds_of('app.clicks'), 'not_sent', 'a table without an index has a warning');

query($node, <<'SQL');
BEGIN;
CREATE TABLE app.codes (code int NOT NULL);
INSERT INTO app.codes VALUES (1), (2);
CREATE UNIQUE INDEX ON app.codes (code);
COMMIT;
DELETE FROM app.codes WHERE code = 2;
SQL
mirrors('codes', 'TABLE app.codes', 'a new table gets its index as its identity');

query($node, 'ALTER TABLE app.codes ALTER code DROP NOT NULL');
is(identity_of('app.codes'), 'd', 'a migration takes that index back, and the table does not get FULL');
is(query($node, 'UPDATE app.codes SET code = 3 RETURNING code'), 3, 'the table stays writable');

done_testing();
