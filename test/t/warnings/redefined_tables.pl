# New options, and tables that leave and return, can let a topic differ from its table. Each such call gets a warning.
use strict;
use warnings;

use Swaps qw(warnings_of kinds_of);
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main');
my @tables = qw(moved rekeyed same hashed filtered narrowed inserts returned shared plain);

create_server($node);
query($node, "CREATE USER MAPPING FOR PUBLIC SERVER kafka OPTIONS (mask_key '" . 'k' x 32 . "')");
query($node, join '', map { "CREATE TABLE $_ (id int PRIMARY KEY, n int); INSERT INTO $_ VALUES (1, 1);" } @tables);
query($node, <<'SQL');
CREATE TABLE vacant (id int PRIMARY KEY, n int);
CREATE TABLE newcomer (id int PRIMARY KEY, n int);
ALTER TABLE rekeyed REPLICA IDENTITY FULL;
CREATE PUBLICATION mine FOR TABLE returned, filtered, same;
SQL
create_pipeline(
	$node, 'redefined',
	tables  => [ @tables, 'vacant' ],
	options => {
		column_rules => [ { pattern => '.*', mask => 'none' } ],    # a hidden name would reach the later tables
		tables       => { inserts => { operations => 'insert' }, shared => { topic => 'redefined.shared' } } });
create_pipeline($node, 'republished', publication => 'mine');
settle($node, $_) foreach qw(redefined republished);

# Checks the kinds that the call leaves in kafka.warnings, and that it gives a WARNING for each.
sub leaves
{
	my ($pipeline, $table, $sql, $kinds, $name) = @_;
	my @said = split /\n/, warnings_of($node, $sql);

	is(kinds_of($node, $pipeline, $table) . ', ' . @said, "$kinds, " . (() = $kinds =~ /\w+/g), $name);
	return;
}

sub set_leaves
{
	my ($table, $options, $kinds, $name) = @_;

	return leaves('redefined', $table, "SELECT kafka.set_table('redefined', '$table', '$options')", $kinds, $name);
}

# No snapshot settles a warning before the test has seen it.
query($node, q(CALL kafka.pause('redefined')));
set_leaves('moved', '{"topic": "redefined.other"}', 'rows_missing', 'a new topic lacks the rows');
set_leaves('vacant', '{"topic": "redefined.vacant"}', '', '... unless there are none');
set_leaves('same', '{"topic": "redefined.public.same", "key": ["id"]}', '', 'options that say the same change nothing');
set_leaves('rekeyed', '{"key": ["id", "n"]}', 'redefined', 'a new key leaves the old ones');
set_leaves('hashed', '{"mask": {"id": "hash"}}', 'late_mask redefined', '... so does a hash of the key');
set_leaves('inserts', '{"operations": null}', 'redefined rows_missing', 'more operations lack the earlier changes');
SKIP:
{
	skip 'columns and where need PostgreSQL 15', 6 if $node->pg_version < 15;
	set_leaves('filtered', '{"where": "id > 1"}', 'redefined', 'a filter leaves the rows that do not pass it');
	query($node, q(CALL kafka.resume('redefined')));
	all_sent($node, 'redefined');
	query($node, q(CALL kafka.pause('redefined')));
	set_leaves('filtered', '{"topic": "redefined.filtered"}', 'rows_missing', '... which a new topic settles');
	set_leaves('narrowed', '{"columns": ["id"]}', 'late_mask rewritten rows_missing',
		'other columns hold only for later records');
	my $again = 'BEGIN; ALTER PUBLICATION mine DROP TABLE %s; ALTER PUBLICATION mine ADD TABLE %s; COMMIT';
	leaves('republished', 'same', sprintf($again, 'same', 'same'), '', 'a table that leaves and returns at once was not away');
	leaves('republished', 'filtered', sprintf($again, 'filtered', 'filtered WHERE (id > 1)'), 'redefined',
		'... but a new filter leaves rows');
}
leaves('redefined', 'returned',
	q(SELECT kafka.remove_table('redefined', 'returned'); SELECT kafka.add_table('redefined', 'returned')),
	'replaced', 'a table that was removed may have lost rows');
query($node, <<'SQL');
CREATE TABLE unsent (id int PRIMARY KEY);
SELECT kafka.add_table('redefined', 'unsent');
INSERT INTO unsent VALUES (1);
SELECT kafka.remove_table('redefined', 'unsent');
DELETE FROM unsent;
SQL
leaves('redefined', 'unsent', q(SELECT kafka.add_table('redefined', 'unsent')), 'replaced',
	'... also if its first records are not in Kafka yet');
leaves('republished', 'returned', 'ALTER PUBLICATION mine DROP TABLE returned; ALTER PUBLICATION mine ADD TABLE returned',
	'replaced', '... also if it has left a publication');
leaves('republished', 'unsent', <<'SQL', '', 'a table of which nothing was sent can get any key');
BEGIN;
ALTER TABLE unsent ADD n int, REPLICA IDENTITY FULL;
INSERT INTO unsent VALUES (1, 1);
ALTER PUBLICATION mine ADD TABLE unsent;
SELECT kafka.set_table('republished', 'unsent', '{"key": ["id", "n"]}');
COMMIT;
SQL
leaves('redefined', 'newcomer', q(SELECT kafka.add_table('redefined', 'newcomer', '{"topic": "redefined.shared"}')),
	'', 'a topic that tables share on purpose is no warning');
query($node, q(SELECT kafka.alter_pipeline('redefined', '{"operations": "insert,update"}')));
like(warnings_of($node, q(SELECT kafka.alter_pipeline('redefined', '{"operations": null}'))),
	qr/has its deletes sent from now on/, 'the operations of the pipeline count too');
is(kinds_of($node, 'redefined', 'plain'), 'redefined', '... for each table');

query($node, q(SELECT kafka.resync('redefined', 'moved'); CALL kafka.resume('redefined')));
ok(wait_until(sub { kinds_of($node, 'redefined', 'moved') !~ /rows_missing/ }, 'the resync'), 'a resync brings the missing rows');

#
# The form of keys and values
#
query($node, <<'SQL');
CREATE TABLE simple (id int PRIMARY KEY, note text);
CREATE TABLE dated (id int PRIMARY KEY, day date);
CREATE TABLE daily (day date PRIMARY KEY);
INSERT INTO simple VALUES (1, 'x');
INSERT INTO dated VALUES (1, '2020-01-01');
INSERT INTO daily VALUES ('2020-01-01');
SQL
create_pipeline(
	$node, 'reformed',
	tables  => [qw(simple dated daily)],
	options => { tables => { simple => { mask => { id => 'hash', note => 'omit' } } } });
settle($node, 'reformed');
query($node, q(CALL kafka.pause('reformed'); SELECT kafka.dismiss_warnings('reformed')));

foreach my $case (
	[ q(SELECT kafka.alter_pipeline('reformed', '{"scalars": "debezium"}')), 'daily redefined, dated rows_missing' ],
	[ q(SELECT kafka.alter_pipeline('reformed', '{"schemas": true}')),
		'daily redefined, dated redefined, simple redefined' ],
	[ "ALTER USER MAPPING FOR PUBLIC SERVER kafka OPTIONS (SET mask_key '" . 'k' x 32 . "')", '' ],
	[ "ALTER USER MAPPING FOR PUBLIC SERVER kafka OPTIONS (SET mask_key '" . 'n' x 32 . "')", 'simple redefined' ],
	[ q(SELECT kafka.unmask('reformed', 'simple', '{note}')), 'simple rows_missing' ])
{
	query($node, "SET client_min_messages = error; $case->[0]");
	is( query($node, q(SELECT string_agg("table" || ' ' || kind, ', ' ORDER BY "table"::text) FROM kafka.warnings
			WHERE pipeline = 'reformed')),
		$case->[1], $case->[0]);
	query($node, q(SELECT kafka.dismiss_warnings('reformed')));
}

query($node, <<'SQL');
CREATE TABLE documents (id int PRIMARY KEY, doc jsonb);
CREATE TABLE by_document (doc jsonb PRIMARY KEY);
INSERT INTO documents VALUES (1, '{}');
INSERT INTO by_document VALUES ('{}');
SQL
create_pipeline($node, 'replanned', tables => [qw(simple documents by_document)]);
query($node, q(CALL kafka.pause('replanned')));
foreach my $case (
	[ '"envelope": "plain"', 'by_document redefined, documents rows_missing, simple rows_missing' ],
	[ '"json": "inline", "metadata_headers": false, "source_name": "x", "key_format": "json"', '' ],
	[ '"json": "string"', 'by_document redefined, documents rows_missing' ],
	[ '"rename": {"note": "text"}', 'simple rows_missing' ],
	[ '"envelope": "unwrapped"', '' ],
	[ '"add_fields": ["op"]', 'by_document rows_missing, documents rows_missing, simple rows_missing' ],
	[ '"bare_key": true', 'by_document redefined, documents redefined, simple redefined' ])
{
	query($node, "SELECT kafka.dismiss_warnings('replanned'), kafka.alter_pipeline('replanned', '{$case->[0]}')");
	is( query($node, q(SELECT string_agg("table" || ' ' || kind, ', ' ORDER BY "table"::text) FROM kafka.warnings
			WHERE pipeline = 'replanned')),
		$case->[1], "the encoder's plan decides: $case->[0]");
}

#
# Without snapshots nothing brings the changes that a table has had while it was away.
#
query($node, <<'SQL');
CREATE DATABASE streaming;
\c streaming
CREATE SCHEMA aside;
SELECT format('CREATE TABLE %s (id int PRIMARY KEY); INSERT INTO %1$s VALUES (0)', t)
FROM unnest('{removed, unlisted, unlogged, hidden, stranger}'::text[]) t \gexec
CREATE PUBLICATION mine FOR TABLE unlisted, unlogged, hidden;
CREATE PUBLICATION everything FOR ALL TABLES;
SQL
create_server($node, database => 'streaming');
my %streaming = (snapshot => 'none', operations => 'insert,update');
create_pipeline($node, 'by_call', database => 'streaming', tables => ['removed'], options => {%streaming});
create_pipeline($node, 'by_list', database => 'streaming', publication => 'mine', options => {%streaming});
create_pipeline($node, 'by_name', database => 'streaming', publication => 'everything',
	options => { %streaming, include => 'public\.(hidden|unlogged)' });
query($node, join('', map { "INSERT INTO $_ VALUES (1);" } qw(removed unlisted unlogged hidden)) . <<'SQL',
SELECT kafka.wait_for(timeout => '300s');
SELECT kafka.remove_table('by_call', 'removed');
ALTER PUBLICATION mine DROP TABLE unlisted, unlogged, hidden;
ALTER TABLE unlogged SET UNLOGGED;
ALTER TABLE hidden SET SCHEMA aside;
SQL
	database => 'streaming');
foreach my $case (
	[ 'by_call', 'removed', q(SELECT kafka.add_table('by_call', 'removed')) ],
	[ 'by_list', 'unlisted', 'ALTER PUBLICATION mine ADD TABLE unlisted' ],
	[ 'by_name', 'unlogged', 'ALTER TABLE unlogged SET LOGGED' ],
	[ 'by_name', 'hidden', 'ALTER TABLE aside.hidden SET SCHEMA public' ])
{
	my ($pipeline, $table, $sql) = @$case;

	is(warnings_of($node, $sql, 'streaming') . '; ' . kinds_of($node, $pipeline, $table, 'streaming'),
		qq(pipeline "$pipeline": the rows of table public.$table are not copied, because the option snapshot is "none"; )
		  . 'rows_missing', $sql);
}
is(warnings_of($node, q(SELECT kafka.add_table('by_call', 'stranger')), 'streaming'),
	'', 'a table that is sent for the first time has missed nothing');

query($node, <<'SQL', database => 'streaming');
CREATE TABLE emptied (id int PRIMARY KEY);
INSERT INTO emptied VALUES (1);
SQL
create_pipeline($node, 'by_persistence', database => 'streaming', publication => 'everything',
	options => { include => 'public\.emptied', topic_config => { 'cleanup.policy' => 'compact' } });
foreach my $sql ('TRUNCATE emptied', map { "ALTER TABLE emptied SET $_" } qw(UNLOGGED LOGGED))
{
	query($node, $sql, database => 'streaming');
	settle($node, 'by_persistence', database => 'streaming');
}
like(kinds_of($node, 'by_persistence', 'emptied', 'streaming'), qr/^(truncated )?unlogged$/,
	'an empty table that is unlogged for a while keeps a warning of the keys in its topic');

query($node, <<'SQL', database => 'streaming');
CREATE TABLE fickle (id int PRIMARY KEY);
CREATE PUBLICATION fickle;
SQL
create_pipeline($node, 'unnoticed', database => 'streaming', publication => 'fickle');
query($node, <<'SQL', database => 'streaming');
CALL kafka.pause('unnoticed');
ALTER PUBLICATION fickle ADD TABLE fickle;
INSERT INTO fickle VALUES (1);
SQL
is(kinds_of($node, 'unnoticed', 'fickle', 'streaming'), '', 'a table joins during a pause');
query($node, <<'SQL', database => 'streaming');
ALTER PUBLICATION fickle DROP TABLE fickle;
DELETE FROM fickle;
ALTER PUBLICATION fickle ADD TABLE fickle;
SQL
is(kinds_of($node, 'unnoticed', 'fickle', 'streaming'), 'replaced', '... and is away before its first record');

done_testing();
