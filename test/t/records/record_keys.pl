# A record's key comes from the table's replica identity or primary key. If a column of this isn't published, the record
# would have a null key, which a compacted topic refuses. So such a table is refused, or it stops the pipeline, and both
# messages say what to do.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $node = new_node('main');
my $version = query($node, 'SHOW server_version_num');
my %remedy = (double => 'option generated_columns', id => 'REPLICA IDENTITY USING INDEX');
my $unpublished = sub { qr/key column "$_[1]" of table public\.$_[0] is not published.*$remedy{$_[1]}/s };
create_server($node);

# Checks that the topic holds these records, as "key value" (envelope "plain").
sub holds
{
	my ($topic, $records, $name) = @_;
	my @seen = map { defined $_->{key} ? "$_->{key} $_->{payload}" : "- $_->{payload}" } consume_until($topic, scalar @$records);

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is_deeply(\@seen, $records, $name);
}

#
# When a pipeline is defined
#
query($node, 'CREATE TABLE priced (a int NOT NULL, double int GENERATED ALWAYS AS (a * 2) STORED, PRIMARY KEY (a, double))');
fails_with($node, q(CALL kafka.create_pipeline('listed', 'kafka', tables => '{priced}', options => '{"generated_columns": false}')),
	$unpublished->('priced', 'double'), 'a primary key with a generated column that is not sent is refused');
query($node, 'CREATE TABLE doubled (LIKE priced INCLUDING ALL); INSERT INTO doubled VALUES (1)');
create_pipeline($node, 'generating', tables => ['doubled'], options => { envelope => 'plain' });
holds('generating.public.doubled', ['{"a":1,"double":2} {"a":1,"double":2}'], '… by default that column is sent');
query($node, 'CREATE UNIQUE INDEX by_a ON priced (a); ALTER TABLE priced REPLICA IDENTITY USING INDEX by_a');
create_pipeline($node, 'listed', tables => ['priced'], options => { envelope => 'plain', generated_columns => \0 });
query($node, 'INSERT INTO priced VALUES (1)');
all_sent($node, 'listed');
holds('listed.public.priced', ['{"a":1} {"a":1}'], '… and another replica identity does without it');

#
# When a table is added later or changes
#
query($node, q(CREATE PUBLICATION inserts WITH (publish = 'insert')));

# Without snapshots, because the copy of a table that joins a publication can repeat its first rows.
create_pipeline($node, 'later', publication => 'inserts',
	options => { snapshot => 'none', envelope => 'plain', operations => 'insert', generated_columns => \0, auto_repair => 'off' });
query($node, <<'SQL');
CREATE TABLE joins (a int NOT NULL, double int GENERATED ALWAYS AS (a * 2) STORED, PRIMARY KEY (double));
CREATE TABLE keyless (a int);
CREATE TABLE changes (a int PRIMARY KEY);
ALTER PUBLICATION inserts ADD TABLE joins, keyless, changes;
SQL
query($node, 'INSERT INTO keyless VALUES (1); INSERT INTO changes VALUES (1)');
all_sent($node, 'later');
holds('later.public.keyless', ['- {"a":1}'], 'a table without any key has null keys');

query($node, 'INSERT INTO joins VALUES (1)');
is_stopped($node, 'later', 'failed', 'key column "double" of table "public\.joins" is not among the published columns');
like(pipeline_field($node, 'later', 'hint'), qr/kafka\.set_table\(/, '… and the hint says how to choose another key');
query($node, q(SELECT kafka.set_table('later', 'joins', '{"key": ["a"]}'); CALL kafka.resume('later')));
all_sent($node, 'later');
holds('later.public.joins', ['{"a":1} {"a":1}'], '… which the row that it stopped at gets too');
fails_with($node, q(SELECT kafka.set_table('later', 'joins', '{"key": null}')), $unpublished->('joins', 'double'),
	'… and which can\'t be taken back');

query($node, 'ALTER TABLE changes DROP CONSTRAINT changes_pkey, ADD g int GENERATED ALWAYS AS (a % 10) STORED, ADD PRIMARY KEY (a, g)');
query($node, 'INSERT INTO changes VALUES (2)');
is_stopped($node, 'later', 'failed', 'key column "g" of table "public\.changes" is not among the published columns');
query($node, q(SELECT kafka.set_table('later', 'changes', '{"key": ["a"]}'); CALL kafka.resume('later')));
all_sent($node, 'later');
holds('later.public.changes', [ map { "{\"a\":$_} {\"a\":$_}" } 1, 2 ], 'the same for a table with another primary key');

# a table that was dropped meanwhile can't get a key, so its row is skipped
query($node, <<'SQL');
CREATE TABLE gone (a int, g int GENERATED ALWAYS AS (a) STORED PRIMARY KEY);
ALTER PUBLICATION inserts ADD TABLE gone;
SQL
query($node, 'BEGIN; INSERT INTO gone VALUES (1); INSERT INTO changes VALUES (3); DROP TABLE gone; COMMIT');
is_stopped($node, 'later', 'failed', 'key column "g" of table "public\.gone" is not among the published columns');
query($node, q(CALL kafka.skip('later')));
all_sent($node, 'later');
holds('later.public.changes', [ map { "{\"a\":$_} {\"a\":$_}" } 1 .. 3 ], '… and the rest of its transaction is sent');

#
# What a publication selects
#
if ($version >= 150000)
{
	query($node, q(CREATE TABLE columns (id int PRIMARY KEY, a int); CREATE PUBLICATION columns FOR TABLE columns (a) WITH (publish = 'insert')));
	fails_with($node, q(CALL kafka.create_pipeline('columns', 'kafka', publication => 'columns')), $unpublished->('columns', 'id'),
		'a column list without the key is refused');
}
if ($version >= 180000)
{
	query($node, <<'SQL');
CREATE TABLE generated (a int NOT NULL, g int GENERATED ALWAYS AS (a * 2) STORED, PRIMARY KEY (a, g));
CREATE PUBLICATION generated FOR TABLE generated WITH (publish_generated_columns = stored);
SQL
	create_pipeline($node, 'generated', publication => 'generated', options => { envelope => 'plain' });
	query($node, 'INSERT INTO generated VALUES (1)');
	all_sent($node, 'generated');
	holds('generated.public.generated', ['{"a":1,"g":2} {"a":1,"g":2}'], 'a publication that has generated columns has their keys');
}

done_testing();
