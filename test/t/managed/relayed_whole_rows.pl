# With no option a relay's record has the whole row, as in records/whole_rows.pl. relay_computed.pl has the columns that
# a relay computes. Here generated columns need a source of version 18, which TK_SOURCE_INSTALL can name.
use strict;
use warnings;

use AutoRepair;
use JSON::XS ();
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source        = new_source('source', "client_min_messages = error\n");
my $relay         = new_relay('relay', "client_min_messages = error\n");
my $has_generated = query($source, 'SHOW server_version_num') >= 180000;
my $json          = JSON::XS->new->canonical;

# The rows of a table that isn't stored may follow later.
sub mirrors
{
	my ($table, $sql, $name) = @_;
	my @rows = sort map { $json->encode($json->decode($_)) }
	  split /\n/, query($source, "SELECT to_json(r) FROM ($sql) r");
	my $found;

	catch_up($relay);
	settle($relay, 'whole_relayed');
	wait_until { ($found = "@{ fold_topic(qq(whole_relayed.app.$table)) }") eq "@rows" }
	sub { "\"$name\"; the topic has: " . substr $found, 0, 500 };
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is($found, "@rows", $name);
}

sub identity_of { return query($source, "SELECT relreplident FROM pg_class WHERE oid = '$_[0]'::regclass"); }

sub list_warnings
{
	catch_up($relay);
	return query($relay, qq(SELECT kind, reason FROM kafka.warnings WHERE "table" = '$_[0]'::regclass ORDER BY 1));
}

sub lacks_generated
{
	my ($table, $columns, $name) = @_;
	my $reasons = qq(SELECT reason FROM kafka.warnings WHERE "table" = 'app.$table'::regclass AND kind = 'not_sent');

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	catch_up($relay);
	return becomes($relay, $reasons, $has_generated || !$columns ? '' : qr/older than PostgreSQL 18: $columns$/, $name);
}

query($source, 'CREATE SCHEMA app');
query($source, <<"SQL") foreach qw(stored unstored);
CREATE TABLE app.${_}_docs (id int PRIMARY KEY, views int, body text);
INSERT INTO app.${_}_docs SELECT 1, 0, string_agg(md5(i::text), '') FROM generate_series(1, 500) i;
CREATE TABLE app.${_}_users (id int PRIMARY KEY, email text, folded text GENERATED ALWAYS AS (lower(email)) STORED,
	twice int GENERATED ALWAYS AS (2 * id) STORED);
INSERT INTO app.${_}_users VALUES (1, 'Secret');
CREATE TABLE app.${_}_events (id int PRIMARY KEY, note text);
CREATE TABLE app.${_}_matched (PRIMARY KEY (id)) INHERITS (app.${_}_events);
CREATE TABLE ${_}_unmatched (PRIMARY KEY (id)) INHERITS (app.${_}_events);
INSERT INTO app.${_}_events VALUES (1); INSERT INTO app.${_}_matched VALUES (2); INSERT INTO ${_}_unmatched VALUES (3);
CREATE TABLE app.${_}_tags (name text NOT NULL UNIQUE, n int);
INSERT INTO app.${_}_tags VALUES ('a', 0), ('b', 0);
SQL
query($source, 'CREATE TABLE app.clicks (url text); CREATE TABLE outside (name text NOT NULL UNIQUE)');
create_relay($relay, 'whole', $source, q(include => 'app[.].*', exclude => '.*_private',
	options => '{"store": ".*[.]stored_.*", "computed_columns": false}'));
create_pipeline($relay, 'whole_relayed',
	options => { include => '.*', column_rules => [ { pattern => '.*[.]email', mask => 'omit' } ] });

foreach my $mode (qw(stored unstored))
{
	mirrors("${mode}_docs", "TABLE app.${mode}_docs", "$mode: the snapshot arrives");
	query($source, <<"SQL");
UPDATE app.${mode}_docs SET views = 1;
INSERT INTO app.${mode}_users VALUES (2, 'Secret');
CREATE TABLE app.${mode}_later (id int PRIMARY KEY, email text, folded text GENERATED ALWAYS AS (lower(email)) STORED);
INSERT INTO app.${mode}_later VALUES (1, 'Secret');
CREATE TABLE ${mode}_late (PRIMARY KEY (id)) INHERITS (app.${mode}_events);
CREATE TABLE ${mode}_private (PRIMARY KEY (id)) INHERITS (app.${mode}_events);
INSERT INTO ${mode}_late VALUES (4), (5); INSERT INTO ${mode}_private VALUES (6);
UPDATE app.${mode}_events SET note = 'changed';
DELETE FROM app.${mode}_events WHERE id = 5;
UPDATE app.${mode}_tags SET n = 1; DELETE FROM app.${mode}_tags WHERE name = 'b';
SQL
	mirrors("${mode}_docs", "TABLE app.${mode}_docs", "$mode: an UPDATE keeps the TOASTed value");
	mirrors("${mode}_users", 'SELECT id' . ', twice' x $has_generated . " FROM app.${mode}_users",
		"$mode: a generated column is sent if the source publishes it, unless its input is hidden");
	mirrors("${mode}_later", "SELECT id FROM app.${mode}_later", "$mode: the same holds for a new table");
	lacks_generated("${mode}_users", '"twice"', "$mode: a column that the source can't publish gives a warning");
	lacks_generated("${mode}_later", '', "$mode: one with a hidden input gives none");
	mirrors("${mode}_events", "SELECT * FROM app.${mode}_events WHERE id NOT IN (2, 6)",
		"$mode: a child goes to its parent's topic unless a pattern matches or excludes it");
	mirrors("${mode}_matched", "TABLE app.${mode}_matched", "$mode: a child that matches has its own topic");
	mirrors("${mode}_tags", "TABLE app.${mode}_tags", "$mode: a table with a unique index is sent by that key");

	query($source, <<"SQL");
ALTER TABLE app.${mode}_users ADD thrice int GENERATED ALWAYS AS (3 * id) STORED,
	ADD upper text GENERATED ALWAYS AS (upper(email)) STORED;
INSERT INTO app.${mode}_users VALUES (3, 'Secret');
SQL
	mirrors("${mode}_users", 'SELECT id' . ', twice, thrice' x $has_generated . " FROM app.${mode}_users",
		"$mode: a new generated column reaches the existing rows");
	lacks_generated("${mode}_users", '"twice", "thrice"', "$mode: the warning names a new column too");
	my @records = map { consume("whole_relayed.app.${mode}_$_") } qw(users later);
	is(scalar(grep { ($_->{payload} // '') =~ /secret/i } @records), 0,
		"$mode: no record has ever shown the hidden value");
}
is(query($relay, q(SELECT count(*) FROM kafka.pipeline_tables WHERE "table"::text !~ '^app[.]')), 0,
	"an unmatched child has no topic of its own, although the pipeline's pattern matches its copy");
is(join(' ', map { identity_of($_) } qw(app.stored_tags app.clicks outside)), 'i d d',
	'neither a table without an index nor one that no pattern matches is altered');

like(list_warnings("app.${_}_events"), qr/^key_not_unique\|.*unique only within/,
	"$_: a child can have a key of its parent")
  foreach qw(stored unstored);

query($source, <<'SQL');
CREATE TABLE app.visits (id int PRIMARY KEY, note text);
CREATE TABLE old_visits () INHERITS (app.visits);
CREATE TABLE app.sums (id int PRIMARY KEY, a int);
INSERT INTO app.sums VALUES (1, 1);
SQL
my $warnings = list_warnings('app.visits');
like($warnings, qr/^child_identity\|public.old_visits has no replica identity, so its updates and deletes don't/,
	'the warning of a child without a replica identity names its updates too');
unlike($warnings, qr/sent without a key/, 'no warning says that its deletes are sent');
query($source, 'ALTER TABLE old_visits REPLICA IDENTITY FULL');
unlike(list_warnings('app.visits'), qr/child_identity/, 'a replica identity ends that warning');

mirrors('sums', 'TABLE app.sums', 'a table has no generated column yet');
my $doubts = q(SELECT doubts FROM kafka.relay_table WHERE "table" = 'app.sums'::regclass);
my $before = query($relay, $doubts);
query($source, 'ALTER TABLE app.sums ADD d int GENERATED ALWAYS AS (2 * a) STORED');
lacks_generated('sums', '"d"', 'its first one gives the warning');
is(query($relay, $doubts), $before + $has_generated, 'a column that the stream lacks causes no repair');
foreach my $case (
	[ '{"generated_columns": false}', '' ],
	[ '{"generated_columns": null}',  '"d"' ],
	[ '{"column_rules": [{"pattern": ".*[.](email|d)", "mask": "omit"}]}', '' ],

	# The name stays hidden without its rule, until a rule reveals it.
	[ '{"column_rules": [{"pattern": ".*[.]email", "mask": "omit"}]}', '' ],
	[ '{"column_rules": [{"pattern": ".*[.]email", "mask": "omit"}, {"pattern": ".*[.]d", "mask": "none"}]}', '"d"' ])
{
	query($relay, "SELECT kafka.alter_pipeline('whole_relayed', '$case->[0]')");
	lacks_generated('sums', $case->[1], "the warning follows the options $case->[0]");
}
if ($relay->pg_version >= 15)
{
	query($relay, q(SELECT kafka.set_table('whole_relayed', 'app.sums', '{"columns": ["id", "a"]}')));
	lacks_generated('sums', '', 'a list of columns ends the warning');
	query($relay, q(SELECT kafka.set_table('whole_relayed', 'app.sums', '{"columns": null}')));
	lacks_generated('sums', '"d"', 'the warning returns without that list');
}
query($relay, q(SELECT kafka.dismiss_warnings('whole_relayed', 'app.sums')));
query($source, 'ALTER TABLE app.sums ADD note text');
lacks_generated('sums', '', 'a dismissed warning stays away');

query($source, 'ALTER TABLE stored_late ADD own int');
becomes($relay, q(SELECT reason FROM kafka.warnings WHERE kind = 'children_not_sent'),
	qr/column "own" of public.stored_late is not sent/, "a child's own column gives a warning");

query($source, <<'SQL');
BEGIN;
CREATE TABLE app.codes (code int NOT NULL);
INSERT INTO app.codes VALUES (1), (2);
CREATE UNIQUE INDEX ON app.codes (code);
COMMIT;
DELETE FROM app.codes WHERE code = 2;
SQL
mirrors('codes', 'TABLE app.codes', 'a new table gets its index as its identity');
is(query($relay, q(SELECT kind FROM kafka.warnings WHERE "table" = 'app.codes'::regclass AND reason ~ 'identity')), '',
	'no warning stays from the moment without it');
query($source, 'ALTER TABLE app.codes ALTER code DROP NOT NULL');
is(identity_of('app.codes'), 'd', 'a migration takes that index back, and the table does not get FULL');
is(query($source, 'UPDATE app.codes SET code = 3 RETURNING code'), 3, 'the table stays writable');

#
# The options that turn all this off
#
query($relay, q(CALL kafka.alter_relay('whole',
	options => '{"children": false, "generated_columns": false, "set_replica_identity": false}')));
query($source, <<'SQL');
CREATE TABLE unsent (PRIMARY KEY (id)) INHERITS (app.stored_events);
CREATE TABLE app.unaltered (name text NOT NULL UNIQUE);
INSERT INTO app.stored_users VALUES (4, 'Secret');
SQL
catch_up($relay);
is(query($relay, q(SELECT to_regclass('unsent'))), '', 'with "children": false the relay copies no unmatched child');
is(identity_of('app.unaltered'), 'd', 'with "set_replica_identity": false the relay alters no table');
becomes($relay, q(SELECT columns FROM kafka.pipeline_tables WHERE "table" = 'app.stored_users'::regclass),
	'{id,email}', 'with "generated_columns": false the relay copies no generated column');
lacks_generated('stored_users', '', 'nor does a warning miss one');

query($source, q(INSERT INTO unsent VALUES (8); INSERT INTO app.unaltered VALUES ('a');
	INSERT INTO app.unstored_users VALUES (4, 'Secret')));
query($relay, q(CALL kafka.alter_relay('whole',
	options => '{"children": null, "generated_columns": null, "set_replica_identity": null}')));
mirrors('stored_events', 'SELECT * FROM app.stored_events WHERE id NOT IN (2, 6)', 'after a reset the child is sent');
mirrors('unaltered', 'TABLE app.unaltered', 'after a reset the table with an index is sent');
mirrors("${_}_users", 'SELECT id' . ', twice, thrice' x $has_generated . " FROM app.${_}_users",
	"$_: after a reset all rows have their generated columns")
  foreach qw(stored unstored);
lacks_generated('stored_users', '"twice", "thrice"', 'after a reset the warning is back');

$_->stop foreach $relay, $source;
done_testing();
