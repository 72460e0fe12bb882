# With default options migrations heal by themselves, and archiving sends nothing: in the server, and through a relay.
use strict;
use warnings;

use AutoRepair qw(becomes);
use Barrier ();
use KafkaRequest ();
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source', "client_min_messages = error\n");
my $relay  = new_relay('relay', "client_min_messages = error\nmax_worker_processes = 20\n");
my @plain  = qw(truncated recreated swapped rotated shelved rekeyed reindexed gapped);
my @parted = qw(emptied thinned detached);

# The relay stores the tables of the schema "stored". Those of "direct" are its own.
my @schemas = qw(direct stored unstored);

sub migrate { return run_in_schemas($relay, $source, $_[0], @schemas); }

sub await_repairs
{
	catch_up($relay);
	wait_until { query($relay, <<'SQL') eq '' } sub { 'the repairs: ' . query($relay, 'TABLE kafka.warnings') };
SELECT kind FROM kafka.warnings WHERE kind <> 'table_gone'
	AND (auto_repair IS NULL OR auto_repair ~ 'until the relay' OR retry_at IS NOT NULL)
UNION ALL SELECT 'comparison' FROM kafka.relay_comparison
UNION ALL SELECT 'doubt' FROM kafka.relay_table WHERE doubt IS NOT NULL
SQL
	Barrier::settle($relay, 'heal');
	return;
}

# Expects the keys that a consumer has, and the table's warnings, in each schema.
sub is_left
{
	my ($table, $keys, $warnings, $name) = @_;
	my (%got, %expected);

	foreach my $schema (@schemas)
	{
		my %last = map { ($_->{key} =~ s/[{}]|"id"://gr => $_->{payload}) } consume("heal.$schema.$table");

		$got{$schema} = join(' ', sort grep { defined $last{$_} } keys %last) . '; ' . query($relay, <<"SQL");
SELECT string_agg(kind, ' ' ORDER BY kind) FROM kafka.warnings WHERE "table" = '$schema.$table'::regclass
SQL
		$expected{$schema} = "$keys; $warnings";
	}
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is_deeply(\%got, \%expected, $name) || diag explain \%got;
}

create_server($relay);
create_relay($relay, 'heal', $source, q(exclude => '.*[.]on_shelf', options => '{"store": "stored[.].*"}'));
query($_ eq 'direct' ? $relay : $source, "CREATE SCHEMA $_") foreach @schemas;
migrate(join '; ', (map { "CREATE TABLE $_ (id int PRIMARY KEY)" } @plain), (map { <<"SQL" } @parted),
CREATE TABLE $_ (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE ${_}_1 PARTITION OF $_ FOR VALUES FROM (1) TO (2);
CREATE TABLE ${_}_2 PARTITION OF $_ FOR VALUES FROM (2) TO (9)
SQL
	map { "INSERT INTO $_ VALUES (1), (2), (3)" } @plain, @parted);
catch_up($relay);
create_pipeline($relay, 'heal', options => { include => '(direct|stored|unstored)[.].*' });
await_repairs();
KafkaRequest::empty_partition(broker(), "heal.$_.reindexed") == 0 or die 'the records stay' foreach @schemas;

my $successor = 'CREATE TABLE swapped_new (id int PRIMARY KEY); INSERT INTO swapped_new VALUES (3), (4)';
migrate($_) foreach 'TRUNCATE truncated; INSERT INTO truncated VALUES (3), (4)',
  'DROP TABLE recreated',
  'CREATE TABLE recreated (id int PRIMARY KEY); INSERT INTO recreated VALUES (3), (4)',
  $successor,
  'ALTER TABLE swapped RENAME TO gone; ALTER TABLE swapped_new RENAME TO swapped; DROP TABLE gone',
  'ALTER TABLE rotated RENAME TO archive; CREATE TABLE rotated (id int PRIMARY KEY); INSERT INTO rotated VALUES (4)',
  'ALTER TABLE shelved RENAME TO on_shelf; CREATE TABLE shelved (id int PRIMARY KEY); INSERT INTO shelved VALUES (4)',
  'ALTER TABLE rekeyed ALTER id TYPE text',
  'ALTER TABLE reindexed DROP CONSTRAINT reindexed_pkey; ALTER TABLE reindexed ADD PRIMARY KEY (id)',
  'ALTER TABLE gapped DROP CONSTRAINT gapped_pkey; DELETE FROM gapped WHERE id = 1; '
  . 'ALTER TABLE gapped ADD PRIMARY KEY (id)',
  'TRUNCATE emptied; INSERT INTO emptied VALUES (4)',
  'TRUNCATE thinned_1',
  'ALTER TABLE detached DETACH PARTITION detached_1',
  'INSERT INTO detached_1 VALUES (0); ALTER TABLE detached_1 ADD note text';
await_repairs();

is_left('truncated', '3 4', '', 'TRUNCATE deletes the keys that have gone');
is_left('emptied',   '4',   '', 'TRUNCATE of a partitioned table deletes them too');
is_left('recreated', '3 4', '', 'a table with the name of a dropped one deletes the keys that it lacks');
is_left('swapped',   '3 4', '', 'a swap deletes them if its transaction drops the old table');
is_left('rotated', '1 2 3 4', 'replaced',          'a table that lives on under another name keeps its keys');
is_left('shelved', '1 2 3 4', 'replaced',          'a table that only leaves the relay keeps them too');
is_left('thinned', '1 2 3',   'truncated',         'a truncated partition keeps its keys');
is_left('detached', '1 2 3',  'partition_removed', 'a detached partition keeps its keys');
is_left('detached_1', '', '', 'a detached partition gets no topic and no warning');
is_left('gapped', '2 3', '', 'a DELETE while the table has no key is repaired');
is(scalar(grep { !defined $_->{payload} } consume("heal.$_.rekeyed")), 0, "a new key deletes nothing in schema $_")
  foreach @schemas;

query($relay, q(CALL kafka.verify('heal')));
is(query($relay, q(SELECT count(*) FROM kafka.verifications WHERE "table"::text ~ 'detached_1')), 0,
	'verify() does not miss a detached partition');

query($relay, <<'SQL');
SELECT kafka.alter_pipeline('heal', '{"auto_delete": ["replaced", "partition_removed"]}');
SELECT kafka.add_table('heal', (s || '.detached_1')::regclass) FROM unnest('{direct, stored, unstored}'::text[]) s;
SQL
becomes($relay, q(SELECT count(*) FROM kafka.warnings WHERE "table"::text ~ 'rotated|thinned|detached'), 0,
	'auto_delete lets the repair delete archived rows');
await_repairs();
is_left('rotated',    '4',   '', 'the keys of the replaced table are deleted');
is_left($_,           '2 3', '', "the keys of the partition of table $_ are deleted") foreach qw(thinned detached);
is_left('detached_1', '0 1', '', 'add_table() sends a detached partition');

$_->stop foreach $relay, $source;
done_testing();
