# Sessions create, alter, rename and drop the same tables, schemas, types and publications at the same time, in a
# database whose tables are all published. They may get PostgreSQL's own errors, but none that the extension causes. No
# process may crash, and at the end the topics must match the tables. TK_SEED=… repeats the statements, but not their
# timing. TK_STATEMENTS=… is their number.
use strict;
use warnings;

use TableNotes;
use Test::More;
use TransactionalKafka;

use constant SESSIONS => 6;

seed();
my $statements = $ENV{TK_STATEMENTS} || by_tier(600, 3000);
my $many = by_tier(40, 400);

my $node = new_node('main', "deadlock_timeout = 50ms\nlog_statement = none");
query($node, 'CREATE DATABASE busy');
publish_all_tables($node, 'busy', auto_repair => 'off');

#
# A table is dropped while a command of another session reads all published tables and waits for its lock.
#
query($node, 'CREATE SCHEMA elsewhere; CREATE TABLE moves (id int); CREATE TABLE goes (id int); CREATE TABLE "goes.too" (id int)',
	database => 'busy');
my $drops = $node->background_psql('busy');
$drops->query_safe('BEGIN; LOCK TABLE kafka.pipeline_table');
my $move = IPC::Run::start([ 'psql', '-XAtq', '-d', $node->connstr('busy'), '-c', 'ALTER TABLE moves SET SCHEMA elsewhere' ],
	'<', \undef, '>&', \my $moved);
wait_until { query($node, q(SELECT count(*) FROM pg_locks WHERE NOT granted AND relation IS NOT NULL)) } 'a command that waits for it';
$drops->query_safe('DROP TABLE goes, "goes.too"; COMMIT');
$drops->quit;
$move->finish;
is($moved, '', 'a table is dropped while another one gets another schema');

sub one_of { return $_[ int rand @_ ]; }
sub schema { return 's' . int rand 3; }
sub table  { return schema() . '.t' . int rand 6; }
sub many   { return 'many.t' . int rand $many; }
sub column { return one_of(qw(a b c d)); }
sub type   { return one_of('int', 'text', 'numeric', 'timestamptz', 'int[]', 'public.pair', 'public.mood'); }

# [weight, a statement]
my @kinds = (
	[ 10, sub { 'CREATE TABLE ' . table() . ' (id serial PRIMARY KEY, a int, b text)' } ],
	[ 3, sub { 'CREATE TABLE ' . table() . ' AS SELECT g AS a, g::text AS b FROM generate_series(1, 20) g' } ],
	[ 20, sub { 'CREATE TABLE ' . many() . ' (a int)' } ],
	[ 20, sub { 'DROP TABLE ' . many() } ],
	[ 2, sub { 'CREATE TABLE ' . table() . ' (a int, b text) PARTITION BY RANGE (a)' } ],
	[ 2, sub { 'CREATE TABLE ' . table() . ' PARTITION OF ' . table() . ' FOR VALUES FROM (' . int(rand 50) . ') TO (100)' } ],
	[ 2, sub { 'ALTER TABLE ' . table() . ' ATTACH PARTITION ' . table() . ' DEFAULT' } ],
	[ 2, sub { 'ALTER TABLE ' . table() . ' DETACH PARTITION ' . table() } ],
	[ 1, sub { 'CREATE TABLE ' . table() . ' (d int) INHERITS (' . table() . ')' } ],
	[ 8, sub { 'DROP TABLE ' . table() . ' CASCADE' } ],
	[ 12, sub { 'ALTER TABLE ' . table() . ' RENAME TO t' . int rand 6 } ],
	[ 5, sub { 'ALTER TABLE ' . table() . ' SET SCHEMA ' . schema() } ],
	[ 4, sub { 'ALTER SCHEMA ' . schema() . ' RENAME TO ' . schema() } ],
	[ 2, sub { 'CREATE SCHEMA ' . schema() } ],
	[ 1, sub { 'DROP SCHEMA ' . schema() . ' CASCADE' } ],
	[ 4, sub { 'ALTER TABLE ' . table() . ' ADD ' . column() . ' ' . type() } ],
	[ 2, sub { 'ALTER TABLE ' . table() . ' DROP ' . column() } ],
	[ 2, sub { 'ALTER TABLE ' . table() . ' RENAME ' . column() . ' TO ' . column() } ],
	[ 2, sub { 'ALTER TABLE ' . table() . ' ALTER a TYPE bigint' } ],
	[ 1, sub { 'ALTER TABLE ' . table() . ' REPLICA IDENTITY ' . one_of(qw(FULL DEFAULT)) } ],
	[ 1, sub { 'ALTER TYPE public.pair ADD ATTRIBUTE z' . int(rand 1e6) . ' int' } ],
	[ 1, sub { 'ALTER TYPE public.mood ADD VALUE IF NOT EXISTS ' . quote('m' . int rand 1e6) } ],
	[ 2, sub { 'CREATE PUBLICATION p' . int(rand 4) . ' FOR TABLE ' . table() . ', ' . table() } ],
	[ 2, sub { 'ALTER PUBLICATION p' . int(rand 4) . ' ' . one_of(qw(ADD DROP SET)) . ' TABLE ' . table() } ],
	[ 2, sub { 'ALTER PUBLICATION p' . int(rand 4) . ' RENAME TO p' . int rand 4 } ],
	[ 2, sub { 'DROP PUBLICATION p' . int rand 4 } ],
	[ 1, sub { 'TRUNCATE ' . table() } ],
	[ 30, sub { 'INSERT INTO ' . table() . ' (a, b) SELECT g, md5(g::text) FROM generate_series(1, ' . int(rand 30) . ') g' } ],
	[ 8, sub { 'UPDATE ' . table() . ' SET b = b || a WHERE a < ' . int rand 30 } ],
	[ 5, sub { 'DELETE FROM ' . table() . ' WHERE a > ' . int rand 30 } ]);
my @often = map { ($_->[1]) x $_->[0] } @kinds;

sub script
{
	my @script;

	while (@script < $statements / SESSIONS)
	{
		my @transaction = map { one_of(@often)->() . ';' } 1 .. one_of(1, 1, 1, 2, 4);

		@transaction = ('BEGIN;', @transaction, one_of('COMMIT;', 'COMMIT;', 'ROLLBACK;')) if @transaction > 1;
		push @script, @transaction;
	}
	return join "\n", @script;
}

query($node, "CREATE TYPE pair AS (x int, y text); CREATE TYPE mood AS ENUM ('ok'); "
	  . join('', map { "CREATE SCHEMA s$_;" } 0 .. 2)
	  . 'CREATE SCHEMA many;' . join('', map { "CREATE TABLE many.t$_ (a int);" } 0 .. $many - 1), database => 'busy');

my @sessions = map { { script => script(), errors => '' } } 1 .. SESSIONS;
$_->{run} = IPC::Run::start([ 'psql', '-XAtq', '-d', $node->connstr('busy') ], '<', \$_->{script}, '>', \my $ignored, '2>', \$_->{errors})
  foreach @sessions;
$_->{run}->finish foreach @sessions;

my $errors = join '', map { $_->{errors} } @sessions;
my %kinds;
$kinds{ $1 =~ s/"[^"]*"/…/gr }++ while $errors =~ /^ERROR:  (.*)/mg;
note("$kinds{$_} × $_") foreach sort { $kinds{$b} <=> $kinds{$a} } keys %kinds;
unlike($errors, qr/server closed the connection|terminat/, 'no session has ended');

# These say that a topic may differ from its table, and the command succeeds.
$errors =~ s/WARNING:  pipeline "noted": .*\n(?:DETAIL:  .*\n(?:(?![A-Z]+:  ).*\n)*)?HINT:  .*//g;
$errors =~ s/NOTICE:  pipeline "noted" will (?:repair|send rows) .*\nDETAIL:  .*\nHINT:  .*//g;
$errors =~ s/NOTICE:  table \S+ takes the place of its predecessor in pipeline "noted"//g;
is(join("\n", grep { /kafka|pipeline|cache lookup failed for publication|could not open relation/ } split /\n/, $errors),
	'', 'no command fails because of the pipeline');
settle($node, 'noted', database => 'busy');
is(state_between_starts($node, 'noted', database => 'busy'), 'running', 'the pipeline runs');
is(logged($node, qr/pipeline "noted".*(?:stops as|failed)/), 0, '… and has never stopped');
tables_are_in_kafka($node, 'busy');

done_testing();
