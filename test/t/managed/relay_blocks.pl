# A relay that stores no rows reads a table with random keys by blocks. A row that an UPDATE moves to a block which has
# been read still reaches its topic whole.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('relay');
my $rows   = 1000;
my $point  = 'relay-supply-committed';

# The tables have about 1.5 MB, and free space only in their first blocks. "toasted" in a name gives TOASTed values.
my @tables = qw(toasted unchanged inserts inserts_toasted unpublished repacked crashed sorted other_method);

# Holds the relay after the first read of a snapshot. Returns how that read has gone.
sub begin_snapshot
{
	my ($table) = @_;
	my $waits = logged($relay, qr/fail-point "$point" waits/);

	set_failpoint($relay, "$point:wait");
	query($relay, "SELECT kafka.resync('bl', '$table')");
	wait_until { logged($relay, qr/fail-point "$point" waits/) > $waits } "the first read of $table";
	return query($relay, "SELECT CASE WHEN source_file IS NULL THEN 'keys' ELSE 'blocks' END FROM kafka.relay_supply
		WHERE \"table\" = '$table'::regclass AND NOT by_keys AND NOT is_read");
}

sub end_snapshot
{
	set_failpoint($relay, '');
	catch_up($relay);
	return;
}

# Moves ten rows of the last blocks to the first ones.
sub move_rows
{
	my ($table, $value) = @_;
	my $moved = $source->safe_psql('postgres', "WITH u AS (UPDATE $table SET v = $value WHERE n BETWEEN 901 AND 910
		RETURNING ctid) SELECT count(*) FROM u WHERE ctid < '(10,0)'");

	$moved >= 5 or die "only $moved rows of $table have moved";
	return;
}

# Compares the last record of each key with the source's row, and counts the records.
sub compare_topic
{
	my ($table) = @_;
	my @values = map { value($_)->{after} } consume("bl.public.$table");
	my %latest = map { $_->{n} => join '|', @$_{qw(n v doc)} } @values;
	my @wrong = grep { $latest{s/\|.*//r} ne $_ } split /\n/, query($source, "SELECT n, v, doc FROM $table");

	return @wrong . ' wrong, ' . @values . ' records';
}

query($source, 'CREATE ACCESS METHOD other TYPE TABLE HANDLER heap_tableam_handler');
foreach my $table (@tables)
{
	my ($type, $key) = $table eq 'sorted' ? ('int', 'n') : ('uuid', 'md5(n::text)::uuid');
	my $constraint = $table eq 'unpublished' ? 'NOT NULL UNIQUE' : 'PRIMARY KEY';
	my $method = $table eq 'other_method' ? 'other' : 'heap';

	query($source, <<"SQL");
CREATE TABLE $table (id $type $constraint, n int, v int, pad text, doc text) USING $method;
ALTER TABLE $table ALTER pad SET STORAGE PLAIN, ALTER doc SET STORAGE EXTERNAL;
INSERT INTO $table SELECT $key, n, 0, repeat('p', 1500), repeat('d', @{[ $table =~ /toasted/ ? 2000 : 1 ]})
FROM generate_series(-19, $rows) n;
DELETE FROM $table WHERE n <= 0;
SQL
}
query($source, 'ALTER TABLE unchanged REPLICA IDENTITY FULL; ALTER TABLE unpublished REPLICA IDENTITY NOTHING');
query($source, 'VACUUM ANALYZE ' . join ', ', @tables);
create_relay($relay, 'bl', $source, q(options => '{"store": false}'));
read_no_values($source);
create_pipeline($relay, 'bl', tables => [ grep { !/inserts|unpublished/ } @tables ],
	options => { snapshot => 'none', skip_unchanged => \1, topic_partitions => 1 });
query($relay, qq(SELECT kafka.add_table('bl', '$_', options => '{"operations": ["insert"]}')))
  foreach grep { /inserts|unpublished/ } @tables;
catch_up($relay);

is(begin_snapshot('toasted'), 'blocks', 'a table with random keys is read by blocks');
move_rows('toasted', 1);
end_snapshot();
like(compare_topic('toasted'), qr/^0 wrong, 10[12]\d records/, 'a row that has moved gets its TOASTed value');

begin_snapshot('unchanged');
move_rows('unchanged', 0);
end_snapshot();
like(compare_topic('unchanged'), qr/^0 wrong, 100\d records/, 'an UPDATE that changes nothing hides no row');

is(begin_snapshot('inserts'), 'blocks', 'a table whose updates are not sent is read by blocks');
move_rows('inserts', 1);
end_snapshot();
like(compare_topic('inserts'), qr/^0 wrong, 100\d records/, 'an UPDATE that is not sent hides no row');

my %ways;
foreach my $table (qw(inserts_toasted unpublished sorted other_method))
{
	$ways{$table} = begin_snapshot($table);
	end_snapshot();
}
is($ways{inserts_toasted}, 'keys', 'a table with TOASTed values whose updates are not sent is read by keys');
is($ways{unpublished}, 'keys', 'a table whose updates the source does not publish is read by keys');
is($ways{sorted}, 'keys', 'a table that lies in the order of its key is read by keys');
is($ways{other_method}, 'keys', 'a table with another access method is read by keys');
is(compare_topic('other_method'), "0 wrong, $rows records", 'that table reaches its topic whole');

begin_snapshot('repacked');
query($source, 'CLUSTER repacked USING repacked_pkey');
end_snapshot();
is(compare_topic('repacked'), '0 wrong, ' . ($rows + 64) . ' records',
	'after a new file the snapshot begins again, and repeats only the rows that it has read');

begin_snapshot('crashed');
crash($relay);
clear_failpoint($relay);
$relay->start;
catch_up($relay);
is(compare_topic('crashed'), "0 wrong, $rows records", 'a snapshot by blocks goes on after a crash');
is(query($relay, q(SELECT kind FROM kafka.warnings)), '', 'no warning is left');

done_testing();
