# For warnings/hints.pl and managed/*_hints.pl: how each kind of warning about a table is provoked, and the ways that
# its hint and the manual offer.
#
# A case has these fields. In its SQL %t is the table, %p the pipeline, and %s both as arguments.
#
#   kind      of the warning
#   name      of the table, by default the kind
#   create    the table, by default with the columns id and v and three rows
#   options   of the table
#   provoke   SQL, or code that gets the topic. Without it the warning is there from the start
#   ways      each is a list of steps for follow_hint(). The first follows the hint, and the short tier takes only that
#   rounds    so often the hint is followed, because it tells of one partition or one step at a time
#   result    of verify() at the end, if it isn't "equal"
#   only      the one cleanup.policy that makes sense
#   lossy     the pipeline has Debezium's scalars, in a database with SQL_ASCII
package HintCases;

use strict;
use warnings;

use Exporter qw(import);
use KafkaRequest ();
use Manual qw(read_section);
use TransactionalKafka;

our @EXPORT_OK = qw(list_cases list_relay_cases);

my $rows = q(INSERT INTO %t VALUES (1, '1'), (2, '2'), (3, '3'););
my $plain = "CREATE TABLE %t (id int PRIMARY KEY, v text); $rows";
my $full = "$plain ALTER TABLE %t REPLICA IDENTITY FULL;";
my $keyless = "CREATE TABLE %t (id int, v text); ALTER TABLE %t REPLICA IDENTITY FULL; $rows";
my $partitioned = <<"SQL";
CREATE TABLE %t (id int PRIMARY KEY, v text NOT NULL) PARTITION BY RANGE (id);
CREATE TABLE %t_1 PARTITION OF %t FOR VALUES FROM (0) TO (2);
CREATE TABLE %t_2 PARTITION OF %t DEFAULT; $rows
SQL
my $unlogged_keys = $partitioned . join '',
  map { "CREATE UNIQUE INDEX %t_v$_ ON %t_$_ (v); ALTER TABLE %t_$_ REPLICA IDENTITY USING INDEX %t_v$_;" } 1, 2;
my $parent = "$plain CREATE TABLE %t_child () INHERITS (%t); INSERT INTO %t_child VALUES (4);";
my $toasted = "$plain ALTER TABLE %t ALTER v SET STORAGE EXTERNAL; UPDATE %t SET v = repeat('x', 5000) WHERE id = 2;";

# Returns a step that runs these statements of doc/repair.md, whatever the hint says.
sub from_manual
{
	my ($heading, $pattern) = @_;
	my ($sql) = read_section('repair', $heading) =~ /($pattern)/ or die "\"$heading\" lacks $pattern";

	return [ qr/./, $sql =~ s/'shop', 'orders'/%s/gr =~ s/shop\.public\.orders/%p.%t/r ];
}

my ($repair, $dismiss) = (qr/^CALL kafka.repair/, qr/dismiss_warnings/);
my ($rebuild, $ddl) = (qr/^CALL kafka.rebuild/, qr/^(?:ALTER|CREATE)/);
my $other_key = [ qr/set_table.*"key"/, \'id' ];
my $manual_resync = from_manual('Send a table again', qr/SELECT kafka.resync\(.*?\)/);
my $manual_rebuild = from_manual('Rebuild a topic', qr/CALL kafka.rebuild\(.*?\)/);
my $manual_dismissal = from_manual('Dismiss and ignore', qr/SELECT kafka.dismiss_warnings\(.*?\)/);
my @rows_ways = (ways => [ [$repair], [$manual_resync] ]);
my @keys_ways = (ways => [ [$repair] ]);
my @new_keys_ways = (ways => [ [$repair], [$manual_rebuild] ]);
my @no_verdict = (result => 'no verdict');

sub set_table { return "SELECT kafka.set_table(%s, '$_[0]')"; }

sub add_partition
{
	my ($topic) = @_;

	KafkaRequest::add_partitions(broker(), $topic, 5) == 0 or die "topic $topic has got no partitions";
	return;
}

sub compact
{
	my ($topic) = @_;

	KafkaRequest::alter_topic(broker(), $topic, 'cleanup.policy', 'compact') == 0 or die "$topic is not compacted";
	return;
}

my @stale_keys = (
	{ kind => 'truncated', provoke => 'TRUNCATE %t; INSERT INTO %t VALUES (3)', @keys_ways },
	{   kind => 'truncated', name => 'keyless_truncated', create => $keyless, provoke => 'TRUNCATE %t',
		options => { ignore_warnings => ['no_key'] }, only => 'delete',
		ways => [ [$dismiss] ], @no_verdict },
	{   kind => 'truncated', name => 'kept_truncated', provoke => 'TRUNCATE %t', only => 'compact',
		ways => [ undef, [$manual_dismissal] ], result => 'different' },
	{   kind => 'truncated', name => 'tenant_truncated', provoke => 'TRUNCATE %t',
		ways => [ [$dismiss] ], @no_verdict },
	{ kind => 'partition_removed', create => $partitioned, provoke => 'DROP TABLE %t_1', @keys_ways },
	{   kind => 'unlogged', create => $partitioned, provoke => 'ALTER TABLE %t_1 SET UNLOGGED; DELETE FROM %t_1',
		ways => [ [ [ qr/After SET LOGGED/, 'ALTER TABLE %t_1 SET LOGGED' ], $repair ] ] },
	{ kind => 'table_gone', name => 'tenant_gone', provoke => 'DROP TABLE %t', ways => [ [$dismiss] ], result => '' },
	{ kind => 'table_gone', name => 'left_topic', provoke => 'ALTER TABLE %t RENAME TO %t_now', ways => [ [$dismiss] ] },
	{   kind => 'replaced', @keys_ways,
		provoke => 'SELECT kafka.remove_table(%s); DELETE FROM %t WHERE id = 1; SELECT kafka.add_table(%s)' },
	{ kind => 'redefined', create => "$full ALTER TABLE %t ALTER v SET NOT NULL, ADD UNIQUE (v)",
		provoke => set_table('{"key": ["v"]}'), @new_keys_ways },
	{   kind => 'redefined', name => 'more_partitions', provoke => \&add_partition,
		ways => [ [$rebuild] ] },
	{   kind => 'key_changed', provoke => 'ALTER TABLE %t DROP CONSTRAINT %t_pkey, ADD n serial PRIMARY KEY',
		@new_keys_ways },
	{   kind => 'key_missing', create => $unlogged_keys, provoke => 'UPDATE %t SET id = 0 WHERE id = 1', @keys_ways },
	{   kind => 'key_shared', lossy => 1, provoke => q(INSERT INTO %t VALUES (4, '[0:0]={1}')),
		create => q(CREATE TABLE %t (id int NOT NULL UNIQUE, v int[] PRIMARY KEY); INSERT INTO %t VALUES (1, '{1}');)
		  . 'ALTER TABLE %t REPLICA IDENTITY FULL',
		options => { ignore_warnings => ['value_nulled'] }, result => 'incomplete',    # the bounds stay lost
		ways => [ [ $other_key, $repair ] ] });

my @missing_values = (
	{   kind => 'renamed', provoke => 'ALTER TABLE %t RENAME TO %t_now',
		ways => [ [$repair], [ [ qr/./, $manual_resync->[1] =~ s/%s/'%p', '%t_now'/r ] ] ] },
	{ kind => 'field_moved', provoke => 'ALTER TABLE %t RENAME v TO w', @rows_ways },
	{ kind => 'field_reused', provoke => 'ALTER TABLE %t DROP v; ALTER TABLE %t ADD v text', @rows_ways },
	{   kind => 'rows_missing', options => { mask => { v => 'omit' } },
		provoke => set_table('{"mask": null}'), @rows_ways },
	{ kind => 'rewritten', provoke => 'ALTER TABLE %t ALTER v TYPE int USING id + 1', @rows_ways },
	{ kind => 'column_added', provoke => 'ALTER TABLE %t ADD n int DEFAULT 7', @rows_ways },

	# No repair works for these two, so their hints must begin with something else.
	{   kind => 'column_added', name => 'tenant_widened', provoke => 'ALTER TABLE %t ADD n int DEFAULT 7',
		ways => [ [qr/./] ], @no_verdict },
	{   kind => 'column_added', name => 'keyless_widened', create => $keyless, only => 'delete',
		options => { ignore_warnings => ['no_key'] }, provoke => 'ALTER TABLE %t ADD n int DEFAULT 7',
		ways => [ [qr/./] ], @no_verdict },
	{   kind => 'label_renamed', provoke => q(ALTER TYPE %t_enum RENAME VALUE '1' TO 'one'), @rows_ways,
		create => "CREATE TYPE %t_enum AS ENUM ('1', '2', '3');"
		  . "CREATE TABLE %t (id int PRIMARY KEY, v %t_enum); $rows" },
	{ kind => 'value_missing', create => $toasted, provoke => \&compact, only => 'delete', @rows_ways },
	{   kind => 'value_nulled', lossy => 1, create => "CREATE TABLE %t (id int PRIMARY KEY, v numeric); $rows",
		provoke => q(INSERT INTO %t VALUES (4, 'NaN')),
		ways => [ [ [ qr/Replace these values/, 'UPDATE %t SET v = 4 WHERE id = 4' ], qr/./ ] ] },
	{   kind => 'invalid_bytes', lossy => 1, provoke => q(INSERT INTO %t VALUES (4, E'\xff')),
		ways => [ [ [ qr/Convert the values/, q(UPDATE %t SET v = 'y' WHERE id = 4) ], qr/./ ] ] },
	{   kind => 'unmasked_copy', options => { mask => { v => 'omit' } }, provoke => 'ALTER TABLE %t ADD v_text text',
		ways => [ [ qr/set_table/, $dismiss ] ] });

my @conditions = (
	{   kind => 'not_sent', ways => [ [qr/add_table/] ],
		provoke => 'ALTER TABLE %t RENAME TO %t_old; CREATE TABLE %t (id int PRIMARY KEY); INSERT INTO %t VALUES (7)' },
	{   kind => 'children_not_sent', create => "$parent ALTER TABLE %t_child ADD PRIMARY KEY (id)",
		options => { children => 'false' }, ways => [ [qr/set_table/] ] },
	{ kind => 'child_identity', create => $parent, options => { children => 'true' }, ways => [ [$ddl] ] },
	{   kind => 'child_identity', name => 'weaker_partitions', ways => [ [$ddl] ], rounds => 2,
		create => "$partitioned ALTER TABLE %t REPLICA IDENTITY FULL" },
	{   kind => 'events_move', options => { route => 'outbox' }, ways => [ [$dismiss] ], @no_verdict,
		create => 'CREATE TABLE %t (id int, v text, aggregatetype text, aggregateid text, payload jsonb) '
		  . 'PARTITION BY LIST (v)' },
	{   kind => 'no_key', create => $keyless, only => 'delete',
		ways => [ [ [ qr/ADD PRIMARY KEY/, \'id' ] ] ] },
	{ kind => 'key_not_logged', create => $unlogged_keys, ways => [ [$ddl] ], rounds => 2 },
	{ kind => 'key_not_unique', create => $full, options => { key => ['v'] }, ways => [ [$ddl] ], rounds => 2 },
	{   kind => 'key_inexact', lossy => 1,
		create => "CREATE TABLE %t (id int NOT NULL UNIQUE, v interval PRIMARY KEY); $rows"
		  . 'ALTER TABLE %t REPLICA IDENTITY FULL',
		ways => [ [$other_key] ] },
	{   kind => 'large_objects', create => "CREATE TABLE %t (id int PRIMARY KEY, v oid); $rows", ways => [ [$dismiss] ] },
	{   kind => 'partition_not_sent', create => $partitioned, provoke => 'ALTER TABLE %t_1 SET UNLOGGED',
		ways => [ [$ddl] ] });

sub list_cases
{
	return map { +{ name => $_->{kind}, create => $plain, result => 'equal', rounds => 1, %$_ } } @stale_keys,
	  @missing_values, @conditions;
}

# PostgreSQL lets no published table become unlogged.
my $unlog = <<'SQL';
DO $$ BEGIN
	EXECUTE (SELECT format('ALTER PUBLICATION %I DROP TABLE %t_1', pubname)
		FROM pg_publication p JOIN pg_publication_rel ON prpubid = p.oid WHERE prrelid = '%t_1'::regclass);
	ALTER TABLE %t_1 SET UNLOGGED;
END $$
SQL
my $partly_unlogged = <<'SQL';
CREATE TABLE %t (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE UNLOGGED TABLE %t_1 PARTITION OF %t FOR VALUES IN (1);
CREATE TABLE %t_2 PARTITION OF %t DEFAULT;
INSERT INTO %t VALUES (1), (2)
SQL

# How the cases differ on a relay that stores nothing. "short": the case is part of the short tier.
my %differences = (
	rewritten          => { kind => 'skipped', short => 1 },
	unlogged           => { provoke => "$unlog; DELETE FROM %t_1", short => 1 },
	partition_not_sent => { create => $partly_unlogged, provoke => undef, short => 1 },
	keyless_widened    => { short => 1 },
	key_not_unique     => { ways => [ [$dismiss] ], rounds => 1 });

sub list_relay_cases
{
	return map { +{ %$_, %{ $differences{ $_->{name} } // {} } } } grep { $_->{ways}[0] } list_cases();
}

1;
