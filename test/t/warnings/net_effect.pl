# The warnings of a transaction go by its net effect on the records. States between its commands count only if it writes
# rows meanwhile.
use strict;
use warnings;

use JSON::PP ();
use Swaps qw(warnings_of);
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main');
my @names = qw(t wide sent heirs);

create_server($node);
query($node, <<'SQL');
CREATE TYPE pair AS (x int, y int);
CREATE TABLE t (id int PRIMARY KEY, a int, b int, p pair);
ALTER TABLE t REPLICA IDENTITY FULL;
CREATE TABLE wide (id int PRIMARY KEY);
CREATE TABLE sent (id int PRIMARY KEY, a int, b int);
CREATE TABLE heirs (id int PRIMARY KEY);
SQL
query($node, "INSERT INTO $_ VALUES (1)") foreach @names;
create_pipeline($node, 'net', tables => [qw(t sent heirs)],
	options => { topic_partitions => 1, tables => { heirs => { children => JSON::PP::true } } });
create_pipeline($node, 'net_wide', tables => ['wide'], options => { topic_partitions => 3 });

sub rename_all
{
	my ($table, @pairs) = @_;

	return join '', map { sprintf "ALTER TABLE $table RENAME %s TO %s;", split />/ } @pairs;
}

sub set_table
{
	my ($table, @options) = @_;

	return join '', map {"SELECT kafka.set_table('net', '$table', '{$_}');"} @options;
}

# Runs the commands in one transaction. Returns its WARNINGs without the table's name, after checking that
# kafka.warnings has the same ones.
sub said_by
{
	my ($sql) = @_;
	my @said = sort map {s/^pipeline "\w+": //r} split /\n/, warnings_of($node, "BEGIN; $sql COMMIT");

	is_deeply([ sort split /\n/, query($node, 'SELECT reason FROM kafka.warnings') ], \@said, 'the view agrees');
	query($node, q(SELECT kafka.dismiss_warnings(pipeline) FROM kafka.pipelines));
	return join '; ', map {s/ (?:of )?table public\.\w+//r} @said;
}

sub moved
{
	my ($new, $old) = @_;

	return qq(field "$old" is named "$new" from now on, but its topic's earlier records have the old name);
}

#
# Fields
#
my @swap = ('a>tmp', 'b>a', 'tmp>b');

is(said_by(rename_all('sent', @swap) . 'INSERT INTO sent (id, a, b) VALUES (2, 1, 2);'), moved('b', 'a'),
	'a swap names the fields that were sent');
is( said_by(rename_all('sent', 'a>tmp') . 'INSERT INTO sent VALUES (3);' . rename_all('sent', 'tmp>a')),
	moved('a', 'tmp'), 'a name counts if a row is written meanwhile');
is(said_by('INSERT INTO sent VALUES (4);' . rename_all('sent', 'a>x', 'x>a') . 'INSERT INTO sent VALUES (5);'),
	'', '... but not before or after');
is_deeply([ map { join ',', sort keys %{ value($_)->{after} } } consume_until('net.public.sent', 5) ],
	[ ('a,b,id') x 2, 'b,id,tmp', ('a,b,id') x 2 ], 'the records have these fields');
query($node, q(CALL kafka.pause('net'); CALL kafka.pause('net_wide')));

my $rolled_back = 'SAVEPOINT s; %s ROLLBACK TO s;';

is(said_by(rename_all('t', 'a>x', 'x>a')), '', 'a column gets its name back');
is(said_by(rename_all('t', 'id>x', 'x>id')), '', '... also one of the key');
is(said_by(rename_all('t', @swap, @swap)), '', 'two swaps undo each other');
is(said_by(rename_all('t', 'a>x', 'x>y', 'y>c')), moved('c', 'a'), 'a chain names its ends');
is(said_by(rename_all('t', 'c>a')), moved('a', 'c'), 'a later transaction does not undo it');
is(said_by(join '', map {"ALTER TYPE pair RENAME ATTRIBUTE $_;"} 'x TO z', 'y TO x', 'z TO y'),
	moved('p.y', 'p.x'), 'the attributes of a type swap their names');
like(said_by(rename_all('t', 'id>x', 'a>y', 'y>a')), qr/field "id" is named "x" [^;]*; the keys are different in Kafka/,
	'a renamed key stays renamed');
like(said_by(rename_all('t', 'x>id', 'id>x') . 'UPDATE t SET a = 1;' . rename_all('t', 'x>id')),
	qr/the keys are different in Kafka/, '... also after a write');
is(said_by(rename_all('t', 'a>x') . 'UPDATE t SET b = 1 WHERE false;' . rename_all('t', 'x>a')),
	'', 'an UPDATE of no row writes none');
is(said_by('SET LOCAL track_counts = off; DELETE FROM t WHERE false;' . rename_all('t', 'a>x') . 'UPDATE t SET b = 1;'
		  . rename_all('t', 'x>a')),
	moved('a', 'x'), 'a write counts without statistics too');

is(said_by(rename_all('t', 'a>x') . sprintf($rolled_back, 'UPDATE t SET b = 2;') . rename_all('t', 'x>a')),
	'', 'a write that is rolled back sends nothing');
is(said_by(rename_all('t', 'a>c') . sprintf $rolled_back, rename_all('t', 'c>a')),
	moved('c', 'a'), 'a rollback brings back the warning that was taken back');
is(said_by('SAVEPOINT s;' . rename_all('t', 'c>x') . 'RELEASE s;' . sprintf($rolled_back, rename_all('t', 'x>y'))
		  . rename_all('t', 'x>a')),
	moved('a', 'c'), '... and the history of names');

query($node, 'SET client_min_messages = error;' . rename_all('t', 'a>c'));
my $older = query($node, 'SELECT * FROM kafka.warnings');
is(warnings_of($node, 'BEGIN;' . rename_all('t', 'b>x', 'x>b') . 'COMMIT'), '', 'an older warning is not repeated');
is(query($node, 'SELECT * FROM kafka.warnings'), $older, '... and stays as it is');
said_by(rename_all('t', 'c>a'));

#
# Columns that come and go
#
my $lacks_default = 'public.t has a new column with a default, but the existing rows lack that column in the topic';

is(said_by('ALTER TABLE t ADD helper int DEFAULT 1; ALTER TABLE t DROP helper;'), '', 'a column is added and dropped');
is(said_by('ALTER TABLE t ADD helper int; ALTER TABLE t ADD tmp int;'), '', 'no field that was never sent is reused');
is(said_by('ALTER TABLE t ADD d int DEFAULT 1; ALTER TABLE t ADD e int DEFAULT 1; ALTER TABLE t DROP e;'),
	$lacks_default, 'the warning of another column stays');
is( said_by('ALTER TABLE t ALTER tmp TYPE text; ALTER TABLE t ALTER helper TYPE text; ALTER TABLE t DROP helper;'),
	'column "tmp" was rewritten, but the new values are not in its topic', '... and names that column');
is( said_by('ALTER TABLE t ADD new_b int; ALTER TABLE t DROP b;' . rename_all('t', 'new_b>b')),
	'the earlier records have the values of another column in field "b"', 'a column takes the place of another');
said_by('ALTER TABLE t ADD f int; UPDATE t SET f = 1; ALTER TABLE t DROP f;');
like(said_by('ALTER TABLE t ADD f int;'), qr/another column in field "f"/, 'a field that was sent is reused');

said_by(set_table('t', '"rename": {"a": "shown"}'));
is(said_by(rename_all('t', 'a>g')), moved('g', 'shown'), 'a field has the name that the option rename gives it');
said_by(rename_all('t', 'g>a') . set_table('t', '"rename": null'));

#
# Options. same_records.pl compares those that shape records with their bytes.
#
is(said_by(set_table('t', '"key": ["id", "a"]', '"key": null')), '', 'a new key is undone');
is(said_by(set_table('t', '"key": ["id", "a"]') . 'UPDATE t SET b = 3;' . set_table('t', '"key": null')),
	'', '... and no row that is written meanwhile gets it');
is(said_by(set_table('t', '"topic": "net.other"', '"topic": null')), '', 'a new topic is undone');
is(said_by(set_table('t', '"operations": "insert"', '"operations": null')), '', 'so are operations');
like(said_by(set_table('t', '"operations": "insert"') . 'UPDATE t SET b = 4;' . set_table('t', '"operations": null')),
	qr/deletes sent from now on.*more operations/, '... but not for the changes meanwhile');
is(said_by(set_table('t', '"mask": {"b": "omit"}', '"mask": null')), '', 'a mask is undone');
like(said_by(set_table('t', '"mask": {"b": "omit"}') . 'UPDATE t SET b = 5;' . set_table('t', '"mask": null')),
	qr/other columns or rows sent/, '... but not for the rows meanwhile');
like(said_by(set_table('t', '"key": ["id", "a"]') . sprintf $rolled_back, set_table('t', '"key": null')),
	qr/has a new key/, 'a change stays if its undoing is rolled back');
like(said_by(set_table('t', '"key": null') . 'TRUNCATE t; INSERT INTO t VALUES (1);'
		  . set_table('t', '"key": ["id", "a"]')),
	qr/^TRUNCATE of public.t is not sent/, 'the warning of another cause stays');
is(said_by(set_table('heirs', '"children": false')), '', 'a table has no children to leave');
query($node, set_table('heirs', '"children": true') . 'CREATE TABLE heir (PRIMARY KEY (id)) INHERITS (heirs)');
like(said_by(set_table('heirs', '"children": false')), qr/is sent without its children/, '... and has one');
is(said_by(set_table('t', '"partition_by": ["b"]')), '', 'rows stay in the only partition');
like(said_by(q(SELECT kafka.set_table('net_wide', 'wide', '{"partition_by": ["id"]}');)),
	qr/sent to other partitions/, '... and move among several');

SKIP:
{
	skip 'row filters need PostgreSQL 15', 10 if $node->pg_version < 15;
	is(said_by(set_table('t', '"where": "true"')), '', 'all rows pass a filter');
	is(said_by(set_table('t', '"where": "id > 1"', '"where": null')), '', 'a filter is undone');
	like(said_by(set_table('t', '"where": "id > 0"')), qr/has a new row filter/, 'a new filter has its warning');
	is(said_by(set_table('t', '"where": "(ID>0)"')), '', '... but not its other spelling');
	like(said_by(set_table('t', '"where": "id > 1"') . 'UPDATE t SET b = 6;' . set_table('t', '"where": "id > 0"')),
		qr/other columns or rows sent/, 'a filter may have kept out the rows meanwhile');
}

done_testing();
