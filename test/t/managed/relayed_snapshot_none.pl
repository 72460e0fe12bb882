# With "snapshot": "none" no migration sends the rows that the pipeline never sent: in the server, and through a relay
# with and without rows. Each table has the old rows 1 to 3, and the row 4 that was sent.
use strict;
use warnings;

use Barrier ();
use Hints qw(follow_hint);
use List::Util qw(uniq);
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source', "client_min_messages = error\n");
my $relay  = new_relay('relay', "client_min_messages = error\nmax_worker_processes = 20\n");

# The relay stores the tables of the schema "stored". Those of "direct" are its own.
my @schemas = qw(direct stored unstored);

# For each table: its migration, the ids of the rows that then come again, and the warnings that stay.
my %histories = (
	column_renamed => [ 'ALTER TABLE @ RENAME day TO night', '4', '' ],
	widened => [ 'ALTER TABLE @ ALTER id TYPE bigint', '', '' ],
	rekeyed => [ 'ALTER TABLE @ DROP CONSTRAINT @_pkey, ADD PRIMARY KEY (id, day)', '', 'key_changed' ],
	unkeyed => [ 'ALTER TABLE @ DROP CONSTRAINT @_pkey', '', 'key_changed redefined' ],
	renamed => [ 'ALTER TABLE @ RENAME TO @_on', '', 'renamed' ],
	swapped => [
		'CREATE TABLE @_new (LIKE @ INCLUDING ALL); INSERT INTO @_new SELECT id, 2 FROM @; DROP TABLE @; '
		  . 'ALTER TABLE @_new RENAME TO @', '4', 'replaced rows_missing'
	],
	parted => [
		'CREATE TABLE @_2 (LIKE @ INCLUDING ALL); INSERT INTO @_2 VALUES (10); '
		  . 'ALTER TABLE @ ATTACH PARTITION @_2 DEFAULT', '', 'rows_missing'
	]);

sub migrate { return run_in_schemas($relay, $source, $_[0], @schemas); }

sub await_repairs
{
	catch_up($relay);
	wait_until { query($relay, <<'SQL') eq '' } sub { 'the repairs: ' . query($relay, 'TABLE kafka.warnings') };
SELECT kind FROM kafka.warning WHERE kafka.is_healing(pipeline_id, "table", kind)
UNION ALL SELECT 'comparison' FROM kafka.relay_comparison
SQL
	Barrier::settle($relay, 'no_rows');
	return;
}

sub list_read_ids
{
	my ($table) = @_;

	return join ' ', uniq sort { $a <=> $b } map { value($_)->{after}{id} }
	  grep { value($_) && value($_)->{op} eq 'r' } consume("no_rows.$table");
}

create_relay($relay, 'no_rows', $source, q(options => '{"store": "stored[.].*"}'));
query($source, 'CREATE SCHEMA stored; CREATE SCHEMA unstored');
query($relay,  'CREATE SCHEMA direct');
migrate("CREATE TABLE $_ (id int PRIMARY KEY, day int NOT NULL DEFAULT 1)") foreach grep { $_ ne 'parted' } keys %histories;
migrate('CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY RANGE (id); '
	  . 'CREATE TABLE parted_1 PARTITION OF parted FOR VALUES FROM (1) TO (10)');
migrate("INSERT INTO $_ SELECT generate_series(1, 3)") foreach keys %histories;
catch_up($relay);
create_pipeline($relay, 'no_rows', options => { include => '(direct|stored|unstored)[.].*', snapshot => 'none' });
migrate("INSERT INTO $_ VALUES (4)") foreach keys %histories;
await_repairs();

migrate($histories{$_}[0] =~ s/@/$_/gr) foreach sort keys %histories;
catch_up($relay);
migrate('INSERT INTO renamed_on VALUES (5); ALTER TABLE unkeyed ADD PRIMARY KEY (id)');
$histories{renamed_on} = delete $histories{renamed};
await_repairs();

foreach my $name (sort keys %histories)
{
	foreach my $table (map { "$_.$name" } @schemas)
	{
		is(list_read_ids($table), $histories{$name}[1], "$table: no old row is sent");
		is(query($relay, qq(SELECT string_agg(kind, ' ' ORDER BY kind) FROM kafka.warnings
			WHERE "table" = '$table'::regclass AND kind <> 'table_gone')), $histories{$name}[2], '... and its warnings');
	}
}

my %all_ids = (renamed_on => qr/^1 2 3 4( 5)?$/, swapped => qr/^1 2 3 4$/, parted => qr/\b10$/);
foreach my $name (sort keys %all_ids)
{
	foreach my $table (map { "$_.$name" } @schemas)
	{
		follow_hint($relay, query($relay, qq(SELECT hint FROM kafka.warnings
			WHERE "table" = '$table'::regclass AND kind IN ('renamed', 'rows_missing'))), [qr/kafka[.](repair|resync)/]);
		Barrier::settle($relay, 'no_rows');
		like(list_read_ids($table), $all_ids{$name}, "$table: the hint sends the rows that were held back");
	}
}

done_testing();
