# Through a relay, the keys that a swap's new table lacks are deleted once the source has dropped the old table.
# That also holds if the relay loses its disk before or after that DROP.
use strict;
use warnings;

use AutoRepair;
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('relay');
my @tables = qw(before_loss during_loss kept later);

sub start_sending
{
	create_relay($relay, 'swaps', $source, q(include => 'public\..*'));
	create_pipeline($relay, 'swaps', settle => 0, options => { include => 'public\..*', topic_partitions => 1 });
	catch_up($relay);
	return;
}

sub await_warnings
{
	my ($name, @warned) = @_;
	my $lines = join '\n', map { "$_ replaced: [^\n]*[^.]" } @warned;

	catch_up($relay);
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return warnings_become($relay, qr/\A$lines\z/, $name);
}

sub has_rows
{
	my ($table, $last, $name) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is_mirrored($relay, "swaps.public.$table", "SELECT generate_series(1, $last) AS id", $name);
}

query($source, "CREATE TABLE $_ (id int PRIMARY KEY); INSERT INTO $_ SELECT generate_series(1, 4)") foreach @tables;
start_sending();
query($relay, q(SELECT kafka.wait_for_snapshots('swaps')));

query($source, <<"SQL") foreach @tables;
CREATE TABLE ${_}_new (LIKE $_ INCLUDING ALL);
INSERT INTO ${_}_new SELECT * FROM $_ WHERE id <= 3;
BEGIN; ALTER TABLE $_ RENAME TO ${_}_old; ALTER TABLE ${_}_new RENAME TO $_; COMMIT;
SQL
await_warnings('each swap leaves a warning while the old table exists', @tables);
has_rows($_, 4, "$_: the topic keeps the old table's keys") foreach @tables;

query($source, 'DROP TABLE before_loss_old');
await_warnings('the DROP of the old table ends the warning', qw(during_loss kept later));
has_rows('before_loss', 3, '... and deletes the keys that the new table lacks');

await_notes($source, 'swaps');
lose_relay($relay, $source);
query($source, 'DROP TABLE during_loss_old');
$relay = new_relay('successor');
start_sending();
await_warnings('a successor ends the warning of a table that was dropped meanwhile', qw(kept later));
has_rows('during_loss', 3, '... and deletes its keys');

query($source, 'DROP TABLE later_old');
await_warnings('the successor also follows a later DROP', 'kept');
has_rows('later', 3, '... and deletes its keys');
has_rows('kept', 4, 'the keys of an old table that exists stay');

done_testing();
