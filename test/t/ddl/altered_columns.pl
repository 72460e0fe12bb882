# ALTER TABLE beside the option columns, and the warnings about keys and types that need no registry to be seen.
use strict;
use warnings;

use HttpServer;
use JSON::PP ();
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $registry = HttpServer->new(sub { return $_[0] =~ /^POST/ ? '{"id":1}' : '[]'; });
my $node = new_node('main', 'client_min_messages = warning');

create_server($node, options => { 'schema.registry.url' => $registry->url });

#
# Each case has its own table. The columns: the table, the migration, and the pipelines that warn of its keys.
#
my %formats = (json => {}, connect => { schemas => JSON::PP::true }, avro => { format => 'avro' });
my $all = 'avro connect json';
my $keyless = '(id int, a int); ALTER TABLE t REPLICA IDENTITY FULL';
my @cases = (
	[ '(id varchar(5) PRIMARY KEY)',   'ALTER TABLE t ALTER id TYPE text',          '' ],
	[ '(id int PRIMARY KEY)',          'ALTER TABLE t ALTER id TYPE bigint',        'avro connect' ],
	[ '(id numeric(5,1) PRIMARY KEY)', 'ALTER TABLE t ALTER id TYPE numeric(9,1)',  'avro' ],
	[ '(id numeric(5,1) PRIMARY KEY)', 'ALTER TABLE t ALTER id TYPE numeric(9,2)',  $all ],
	[ '(id char(5) PRIMARY KEY)',      'ALTER TABLE t ALTER id TYPE text',          $all ],
	[ '(id int PRIMARY KEY, a int)',   'ALTER TABLE t RENAME a TO b',               '' ],
	[ '(id int PRIMARY KEY, a int)',   'ALTER TABLE t DROP id',                     $all ],
	[ '(id int PRIMARY KEY, a int)',   'ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (id)', '' ],
	[ $keyless,                        'ALTER TABLE t ADD PRIMARY KEY (id)',        '' ],
	[ $keyless,                        'INSERT INTO t VALUES (1); ALTER TABLE t ADD PRIMARY KEY (id)', $all ],
	[ '(id int PRIMARY KEY, a int NOT NULL UNIQUE)', 'ALTER TABLE t REPLICA IDENTITY USING INDEX t_a_key', $all ],
	[ '(id int PRIMARY KEY, a int NOT NULL); CREATE UNIQUE INDEX i ON t (a); ALTER TABLE t REPLICA IDENTITY USING INDEX i',
		'DROP INDEX CONCURRENTLY i', $all ],
	[ '(id mood PRIMARY KEY)',         q(ALTER TYPE mood ADD VALUE 'glad'),         'avro connect' ],
	[ '(id mood[] PRIMARY KEY)',       q(ALTER TYPE mood RENAME VALUE 'sad' TO 'blue'), $all ],
	[ '(id int PRIMARY KEY, m mood)',  q(ALTER TYPE mood RENAME VALUE 'sad' TO 'blue'), '' ],
	[ '(id place PRIMARY KEY)',        'ALTER TYPE place RENAME ATTRIBUTE x TO y',  $all ],
	[ '(id int, d int) PARTITION BY RANGE (d); CREATE TABLE t1 PARTITION OF t (PRIMARY KEY (id)) DEFAULT',
		'ALTER TABLE t1 DROP CONSTRAINT t1_pkey, ADD PRIMARY KEY (id, d)', $all ],
	[ '(id int) PARTITION BY LIST (id); CREATE TABLE t1 PARTITION OF t (PRIMARY KEY (id)) FOR VALUES IN (1)',
		'CREATE TABLE t2 PARTITION OF t DEFAULT; ALTER TABLE t2 ADD PRIMARY KEY (id)', '' ]);

# A table that has a key gets a row.
sub insert_row
{
	my ($table) = @_;
	my %values = (mood => 'sad', 'mood[]' => '{sad}', place => '(1)');
	my ($type) = $table =~ /^\(id ([^ ,]+)/;

	return '' if $table eq $keyless;
	return "INSERT INTO t VALUES ('" . ($values{$type} // 1) . q(') . ($table =~ /, [ad] int/ ? ', 1' : '') . ');';
}

query($node, join '', map {
			"CREATE SCHEMA k$_; SET search_path = k$_; CREATE TYPE mood AS ENUM ('sad'); CREATE TYPE place AS (x int);"
		  . "CREATE TABLE t $cases[$_][0];" . insert_row($cases[$_][0]) } 0 .. $#cases);
query($node, 'CREATE TABLE swapped (id int PRIMARY KEY, a int, b int)');
create_pipeline($node, "altered_$_", tables => [ 'swapped', map { "k$_.t" } 0 .. $#cases ], options => $formats{$_})
  foreach sort keys %formats;

sub messages_of
{
	my ($sql) = @_;
	my $messages = '';

	$node->psql('postgres', $sql, stderr => \$messages, on_error_die => 1);
	return $messages;
}

foreach my $i (0 .. $#cases)
{
	my ($table, $sql, $expected) = @{ $cases[$i] };
	my $told = join ' ', sort(messages_of("SET search_path = k$i; $sql") =~ /"altered_(\w+)".*the keys of table/g);
	my $stored = query($node, qq(SELECT string_agg(substr(pipeline, 9), ' ' ORDER BY pipeline) FROM kafka.warnings )
		  . qq(WHERE "table" = 'k$i.t'::regclass AND kind = 'key_changed'));

	is("$told|$stored", "$expected|$expected", "$table: $sql");
}

unlike(messages_of('ALTER TABLE swapped RENAME id TO nr'), qr/WARNING/, 'a table without rows has no keys to lose');

my $swap = 'BEGIN; ALTER TABLE swapped ADD new %s; ALTER TABLE swapped DROP %s; ALTER TABLE swapped RENAME new TO %2$s; COMMIT';
unlike(messages_of(sprintf $swap, 'text', 'a'), qr/incompatible/, 'a column takes the name of one with another type');
unlike(messages_of(sprintf $swap, 'bigint', 'b'), qr/incompatible/, '… or with a narrower one');

query($node, q(INSERT INTO swapped VALUES (1, 'a', 2); ALTER TABLE swapped DROP a));
unlike(messages_of('ALTER TABLE swapped ADD c text'), qr/WARNING/, 'a new name is no warning');
is_deeply([ sort(messages_of('ALTER TABLE swapped ADD a text') =~
	/"altered_(\w+)".*values of another column in field "a"/g) ],
	[ split / /, $all ], 'a column gets the name of one that was dropped before');
like(messages_of('ALTER TABLE swapped DROP c, ADD c text'), qr/another column in field "c"/,
	'… or by the same command');
like(messages_of('ALTER TYPE k15.place RENAME ATTRIBUTE y TO z'), qr/field "id.y" of table \S+ is named "id.z"/,
	'an attribute is renamed');

#
# Column lists, which PostgreSQL has from version 15 on
#
if ($node->pg_version >= 15)
{
	query($node, <<'SQL');
CREATE TABLE listed (id int PRIMARY KEY, a int, b text, c text, secret text) PARTITION BY RANGE (id);
CREATE TABLE listed_1 PARTITION OF listed DEFAULT;
CREATE TABLE chosen (id int PRIMARY KEY, a int, secret text);
SQL
	create_pipeline($node, 'relisted', tables => [qw(listed chosen)], options => {
			envelope => 'plain',
			tables => { listed => { columns => { except => ['secret'] }, where => 'id > 0' },
				chosen => { columns => [qw(id a)] } } });
	query($node, <<'SQL');
INSERT INTO listed VALUES (1, 1, 'b', 'c', 'hidden');
ALTER TABLE listed ALTER a TYPE bigint;
INSERT INTO listed VALUES (2, 5000000000, 'b', 'c', 'hidden');
BEGIN;
ALTER TABLE listed DROP b;
INSERT INTO listed VALUES (3, 3, 'c', 'hidden');
ALTER TABLE listed DROP c, ADD d int, ALTER a TYPE text;
INSERT INTO listed VALUES (4, 'a', 'hidden', 4), (-1, 'a', 'hidden', 4);
COMMIT;
ALTER TABLE listed ALTER d TYPE bigint;
UPDATE listed SET d = 5 WHERE id = 4;
ALTER TABLE chosen ALTER a TYPE bigint;
INSERT INTO chosen VALUES (1, 5000000000, 'hidden');
SQL
	all_sent($node, 'relisted');
	is_deeply([ map { $_->{payload} } consume('relisted.public.listed') ],
		[ '{"id":1,"a":1,"b":"b","c":"c"}', '{"id":2,"a":5000000000,"b":"b","c":"c"}', '{"id":3,"a":3,"c":"c"}',
			'{"id":4,"a":"a","d":4}', '{"id":4,"a":"a","d":5}' ],
		'columns beside one that is left out change their types and are dropped');
	is((consume('relisted.public.chosen'))[0]{payload}, '{"id":1,"a":5000000000}', 'a chosen column changes its type');
	fails_with($node, 'ALTER TABLE chosen DROP a', qr/other objects depend on it/, '… and is still needed');
	fails_with($node, 'ALTER TABLE chosen DROP id', qr/other objects depend on it/, '… like the others');
	is(query($node, q(SELECT string_agg(refobjsubid::text, ' ' ORDER BY refobjsubid) FROM pg_depend d )
			  . q(JOIN pg_publication_rel r ON classid = r.tableoid AND objid = r.oid JOIN pg_publication p ON p.oid = prpubid )
			  . q(WHERE refobjid = 'listed'::regclass AND refobjsubid > 0 AND pubinsert)),
		'1 1 2 6', 'the list and the filter have their dependencies');

	query($node, q(SELECT kafka.set_table('relisted', 'chosen', '{"columns": {"except": ["secret"]}, "where": "id > 0"}')));
	settle($node, 'relisted');
	fails_with($node, 'ALTER TABLE chosen ALTER id TYPE bigint', qr/used by a publication WHERE clause/,
		'a column of the row filter keeps its type');

	# The worker waits after the first chunk of the snapshot.
	query($node, 'CREATE TABLE copied (id int PRIMARY KEY, a text, secret text)');
	my $rows = by_tier(3000, 20_000);
	query($node, qq(INSERT INTO copied SELECT n, repeat('x', 200) FROM generate_series(1, $rows) n));
	set_failpoint($node, 'snapshot-chunk:wait@2');
	query($node, q(SELECT kafka.add_table('relisted', 'copied', '{"columns": {"except": ["secret"]}}')));
	wait_until { logged($node, qr/fail-point "snapshot-chunk" waits/) } 'the snapshot to wait';
	query($node, 'ALTER TABLE copied ADD b int; ALTER TABLE copied DROP a');
	set_failpoint($node, '');
	settle($node, 'relisted');
	my @copied = map { $_->{payload} } consume('relisted.public.copied');
	is(scalar @copied, $rows, 'a snapshot goes on when its column list changes');
	is($copied[-1], qq({"id":$rows,"b":null}), '… with the new columns');

	query($node, 'CREATE ROLE stranger');
	fails_with($node, 'SET ROLE stranger; ALTER TABLE chosen DROP a', qr/must be owner of table chosen/,
		'only the owner drops columns');
}

$node->stop;
done_testing();
