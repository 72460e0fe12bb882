# Rows whose keys differ in PostgreSQL have different keys in Kafka, or there is a warning: in advance if the definition
# says so, and otherwise when such a value is sent.
use strict;
use warnings;

use BothWays;
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main', 'client_min_messages = error');
create_server($node);
my $version = query($node, 'SHOW server_version_num');

# table => [ type of the key, values, the warning with readable scalars, with Debezium's, and with Debezium's and
# schemas ]
my %cases = (
	special  => [ 'numeric',      [qw(NaN Infinity -Infinity 0)], '', '', 'key_shared' ],
	scaled   => [ 'numeric(5,2)', [qw(NaN 1.5)],                  '', '', 'key_shared' ],
	floats   => [ 'float8',       [qw(NaN Infinity -Infinity 0)], '', '', '' ],
	ranges   => [ 'int4multirange', [ '{[1,2)}', '{[2,3)}' ],     '', '', '' ],
	pairs    => [ 'pair',         [ '(1,1)', '(1,2)' ],           '', '', '' ],
	lists    => [ 'int[]',        [ '{1}', '{1,NULL}', '{}' ],    '', '', '' ],
	times    => [ 'timestamp',    [qw(infinity 2020-01-01 294246-12-31)], '', '', '' ],
	late     => [ 'timestamp',    [qw(294250-01-01 294251-01-01)], '', ('key_shared') x 2 ],
	nested   => [ 'pair',         [ '(1,NaN)', '(1,Infinity)' ],  '', ('key_shared') x 2 ],
	matrices => [ 'int[]',        [ '{{1}}', '{{2}}' ],           '', ('key_shared') x 2 ],
	bounds   => [ 'int[]',        [ '{1}', '[0:0]={1}' ],         ('key_shared') x 3 ],
	spans    => [ 'interval',     [ '1 month', '30 days 10:30' ], '', ('key_inexact') x 2 ],
	zones    => [ 'zoned',        [ '12:00+00', '13:00+01' ],     '', ('key_inexact') x 2 ],
	bits     => [ 'varbit',       [qw(1 01)],                     '', ('key_inexact') x 2 ],
	clocks   => [ 'time[]',       [ '{00:00:00.0001}', '{00:00:00.0002}' ], '', ('key_inexact') x 2 ]);
my @tables = sort keys %cases;
my @styles = ({}, { scalars => 'debezium' }, { scalars => 'debezium', schemas => \1 });

query($node, 'CREATE TYPE pair AS (a int, b numeric); CREATE DOMAIN zoned AS timetz;'
	  . join '', map { "CREATE TABLE $_ (k $cases{$_}[0] PRIMARY KEY);" } @tables);

# All tables of a pipeline share a topic.
my @pipelines = map { ("inexact_${_}x", twin_of("inexact_${_}x")) } 0 .. $#styles;
foreach my $i (0 .. $#pipelines)
{
	my $name = $pipelines[$i];
	my %o = (tables => \@tables, options => {
			%{ $styles[ $i / 2 ] }, snapshot => 'none', topic_partitions => 1,
				tables => { map { $_ => { topic => $name } } @tables } });

	if   ($i % 2) { create_twin($node, $pipelines[ $i - 1 ], %o); }
	else          { create_pipeline($node, $name, %o); }
}
query($node, join '',
	map { my $table = $_; map { "INSERT INTO $table VALUES ('$_');" } @{ $cases{$table}[1] } } @tables);

sub warnings_of
{
	my ($pipeline) = @_;
	my $sql = qq(SELECT "table", kind FROM kafka.warnings WHERE pipeline = '$pipeline' AND kind ~ 'key');

	return { split /[|\n]/, query($node, $sql) };
}

sub event_of
{
	my ($rec) = @_;
	return value($rec)->{payload} // value($rec);
}

foreach my $i (0 .. $#pipelines)
{
	my $name = $pipelines[$i];
	my %expected = map { $_ => $cases{$_}[ 2 + $i / 2 ] } grep { $cases{$_}[ 2 + $i / 2 ] } @tables;
	my %keys;

	all_sent($node, $name);
	is_deeply(warnings_of($name), \%expected, "$name: the warnings");
	$keys{ event_of($_)->{source}{table} }{ $_->{key} } = 1 foreach consume($name);
	is_deeply([ grep { !$expected{$_} && keys %{ $keys{$_} } != @{ $cases{$_}[1] } } @tables ],
		[], "$name: all other tables have a key for each row");
}
query($node, "CALL kafka.drop_pipeline('$_')") foreach @pipelines;

#
# Values that are equal in PostgreSQL, and have different texts
#
query($node, 'CREATE TABLE scales (k numeric PRIMARY KEY)');
create_pipeline($node, "inexact_$_", tables => ['scales'],
	options => { scalars => $_, envelope => 'plain', snapshot => 'none', topic_partitions => 1 })
  foreach qw(readable debezium);
query($node, q(INSERT INTO scales VALUES (1.0), ('NaN'); UPDATE scales SET k = 1.00 WHERE k = 1;
	DELETE FROM scales WHERE k = 'NaN'));
my %live = (readable => '{"k":"1.00"}', debezium => '{"k":{"scale":0,"value":"AQ=="}}');
foreach my $scalars (sort keys %live)
{
	all_sent($node, "inexact_$scalars");
	my %rows = map { $_->{key} => $_->{payload} } consume("inexact_$scalars.public.scales");

	is_deeply([ grep { defined $rows{$_} } keys %rows ], [ $live{$scalars} ],
		"$scalars: 1.0 becomes 1.00, and one key is left");
	ok(exists $rows{'{"k":"NaN"}'}, '... and the tombstone of NaN has its key');
}

#
# Keys that no unique index covers
#
query($node, <<'SQL');
CREATE TABLE people (id int PRIMARY KEY, mail text, team int NOT NULL);
ALTER TABLE people REPLICA IDENTITY FULL;
CREATE TABLE bag (a int);
ALTER TABLE bag REPLICA IDENTITY FULL;
CREATE TABLE log (a int);
SQL
create_pipeline($node, 'inexact_people', tables => [qw(people bag log)],
	options => { tables => { log => { operations => 'insert' } } });
is_deeply(warnings_of('inexact_people'), { bag => 'no_key' }, 'a table needs a key only for updates and deletes');

my @steps = (
	[ q(SELECT kafka.set_table('inexact_people', 'people', '{"key": ["mail"]}')),
		qr/same key \(mail\): no unique index/ ],
	[ 'CREATE UNIQUE INDEX ON people (mail) WHERE team > 0',                      qr/no unique index/ ],
	[ 'CREATE UNIQUE INDEX ON people (mail, team)',                               qr/no unique index/ ],
	[ 'CREATE UNIQUE INDEX by_mail ON people (mail)',                             qr/any number of rows with a null/ ],
	[ 'ALTER TABLE people ALTER mail SET NOT NULL',                               qr/^$/ ],
	[ 'DROP INDEX by_mail',                                                       qr/no unique index/ ],
	$version >= 150000
	? [ 'ALTER TABLE people ALTER mail DROP NOT NULL, ADD UNIQUE NULLS NOT DISTINCT (mail)', qr/^$/ ]
	: ());
foreach my $step (@steps)
{
	query($node, $step->[0]);
	like(query($node, q(SELECT reason FROM kafka.warnings WHERE kind = 'key_not_unique')), $step->[1],
		"after $step->[0]");
}

done_testing();
