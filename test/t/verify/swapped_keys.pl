# After a swap, the keys that the new table lacks stay in the topic as long as the old table exists.
use strict;
use warnings;

use AutoRepair;
use Test::More;
use TransactionalKafka;

my $node = new_node('main', "client_min_messages = error\n");
my @tables = qw(archived back dropped guarded kept twice);

# Gives the table's name to a copy that has only the rows up to this id. The old table gets the name $old.
sub swap
{
	my ($table, $old, $last) = @_;

	query($node, <<"SQL");
CREATE TABLE aside.$table (LIKE $table INCLUDING ALL);
INSERT INTO aside.$table SELECT * FROM $table WHERE id <= $last;
BEGIN;
ALTER TABLE $table SET SCHEMA old;
ALTER TABLE old.$table RENAME TO $old;
ALTER INDEX old.${table}_pkey RENAME TO ${old}_pkey;
ALTER TABLE aside.$table SET SCHEMA public;
COMMIT;
SQL
	return;
}

sub await_warnings
{
	my ($name, @warned) = @_;
	my $lines = join '\n', map { "$_ replaced: stale keys stay[^\n]*" } @warned;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return warnings_become($node, qr/\A$lines\z/, $name);
}

sub has_rows
{
	my ($table, $last, $name) = @_;
	my $pipeline = $table eq 'guarded' ? 'wary' : 'swapping';

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is_mirrored($node, "$pipeline.public.$table", "SELECT generate_series(1, $last) AS id", $name);
}

create_server($node);
query($node, 'CREATE SCHEMA aside; CREATE SCHEMA old;'
	  . join '', map { "CREATE TABLE $_ (id int PRIMARY KEY); INSERT INTO $_ SELECT generate_series(1, 4);" } @tables);
create_pipeline($node, 'swapping', options => { include => 'public[.].*', exclude => 'public[.]guarded' });
create_pipeline($node, 'wary', options => { include => 'public[.]guarded', auto_delete => [] });
query($node, "SELECT kafka.wait_for_snapshots('$_')") for qw(swapping wary);

swap($_, "${_}_1", 3) for @tables;
await_warnings('each swap leaves a warning while the old table exists', @tables);
has_rows($_, 4, "$_: the topic keeps the old table's keys") for @tables;

swap('twice', 'twice_2', 2);
query($node, <<'SQL');
UPDATE kafka.kept_keys SET latest = latest - interval '8 days' WHERE topic = 'swapping.public.archived';
DROP TABLE old.archived_1, old.dropped_1, old.guarded_1, old.twice_2;

INSERT INTO back VALUES (5);
BEGIN;
ALTER TABLE back SET SCHEMA aside;
ALTER TABLE old.back_1 RENAME TO back;
ALTER TABLE old.back SET SCHEMA public;
COMMIT;
DROP TABLE aside.back;
SQL
await_warnings('the DROP of the old table ends the warning', qw(archived guarded kept twice));
has_rows('dropped', 3, 'the keys that the new table lacks are deleted');
has_rows('back', 4, 'after a swap back the topic equals the first table');
has_rows('kept', 4, 'the keys of an old table that exists stay');
has_rows('archived', 4, 'the DROP of an old table after more than a week deletes nothing');
has_rows('guarded', 4, 'with "auto_delete": [] the DROP deletes nothing');
has_rows('twice', 4, 'after two swaps the keys stay while one of the old tables exists');

query($node, 'DROP TABLE old.twice_1');
await_warnings('the DROP of the other one ends the warning', qw(archived guarded kept));
has_rows('twice', 2, 'the keys of both old tables are deleted');

done_testing();
