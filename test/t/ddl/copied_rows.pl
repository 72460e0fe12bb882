# Migrations that copy rows: masked values don't get out unnoticed, and rows come once or are counted.
use strict;
use warnings;

use Swaps qw(warnings_of kinds_of becomes operations_of tables_of);
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main');
my $omit = { mask => { email => 'omit' } };

sub clear_columns
{
	my ($sql) = @_;

	return join ' ', warnings_of($node, $sql) =~ /sends column "(\w+)" of table \S+ in clear/g;
}

sub has_kind
{
	my ($pipeline, $table, $kind, $database) = @_;

	return kinds_of($node, $pipeline, $table, $database) =~ /\b$kind\b/ ? 1 : 0;
}

sub in_own
{
	my ($sql) = @_;

	return query($node, $sql, database => 'own');
}

sub repetitions
{
	settle($node, 'copies_own', database => 'own');
	return in_own(q(SELECT repetitions FROM kafka.stat_pipelines WHERE pipeline = 'copies_own'));
}

query($node, 'CREATE DATABASE own');
create_server($node, database => $_) foreach qw(postgres own);

#
# A publication FOR ALL TABLES with compacted topics
#
query($node, <<'SQL');
CREATE SCHEMA repack;
CREATE TABLE users (id int PRIMARY KEY, email text);
CREATE TABLE parted (LIKE users INCLUDING ALL) PARTITION BY LIST (id);
CREATE TABLE amounts (id int PRIMARY KEY, n numeric(8, 2));
CREATE TABLE grids (id int PRIMARY KEY, m int[]);
CREATE TABLE usual (id int PRIMARY KEY, n numeric[], f float8, words text[]);
CREATE PUBLICATION everything FOR ALL TABLES WITH (publish_via_partition_root);
SQL
my $options = '{"operations": "insert,truncate", "topic_config": {"cleanup.policy": "compact"}}';
my $check = q(SELECT state, found FROM kafka.check('kafka', 'copies_all', '{%s}', options => '%s')
	WHERE item ~ '^table ');

like(query($node, sprintf $check, 'users', $options), qr/^warning\|its TRUNCATEs can't be sent/,
	'check() tells of TRUNCATE in a compacted topic');
query($node, 'CREATE TABLE derived (a int, id int GENERATED ALWAYS AS (a * 2) STORED PRIMARY KEY)');
like(query($node, sprintf $check, 'derived', '{"generated_columns": false}'), qr/^missing\|key column "id" .* is not published/,
	'... and of a generated key');
like(query($node, sprintf $check, 'derived', '{}'), qr/^ok/, '... unless it is sent');
query($node, 'DROP TABLE derived');
create_pipeline(
	$node, 'copies_all',
	publication => 'everything',
	options     => {
		scalars      => 'debezium',
		operations   => 'insert,update,delete,truncate',
		topic_config => { 'cleanup.policy' => 'compact' },
		tables       => { users => $omit, parted => $omit }
	});
settle($node, 'copies_all');

query($node, q(INSERT INTO users VALUES (1, 'secret')));
is(warnings_of($node, <<'SQL'), '', 'the work tables of pg_repack give no warning');
CREATE TABLE repack.table_16500 AS TABLE users;
CREATE TABLE repack.log_16500 AS SELECT users FROM users;
SQL
unlike(tables_of($node, 'copies_all'), qr/repack/, '... and are no part of the pipeline');
is(warnings_of($node, 'DROP TABLE repack.table_16500, repack.log_16500'), '', '... also when they are dropped');
query($node, <<'SQL');
TRUNCATE users;
INSERT INTO usual VALUES (1, '{1.5,NULL}', 'NaN', '{NaN,"{{"}');
INSERT INTO amounts VALUES (1, 'NaN');
INSERT INTO grids VALUES (1, '{{1,2},{3,4}}');
INSERT INTO users VALUES (2, 'secret');
SQL
becomes('copies_all.public.users', 'id=1 id=2', 'neither these nor a TRUNCATE stop the pipeline');
ok(!logged($node, qr/created topic "copies_all\.repack/), '... and they have no topic');
wait_until { has_kind('copies_all', 'grids', 'value_nulled') } 'the warnings of the worker';
is(join('|', map { kinds_of($node, 'copies_all', $_) } qw(users amounts grids usual)),
	'truncated|value_nulled|value_nulled|', 'the TRUNCATE is a warning, and so are values that have become null');

query($node, <<'SQL');
CREATE TABLE shadow (LIKE users INCLUDING ALL);
CREATE TABLE backup AS SELECT * FROM users WHERE false;
CREATE TABLE ids AS SELECT id FROM users WHERE false;
BEGIN; CREATE TABLE safe (LIKE users INCLUDING ALL);
SELECT kafka.set_table('copies_all', 'safe', '{"mask": {"email": "omit"}}'); COMMIT;
BEGIN; CREATE TABLE part_1 (LIKE parted INCLUDING ALL);
ALTER TABLE parted ATTACH PARTITION part_1 FOR VALUES IN (1); COMMIT;
SQL
is(join(' ', grep { has_kind('copies_all', $_, 'hidden_name') } qw(shadow backup ids safe part_1)), 'shadow backup',
	'a copy of a table has a warning if only the name hides its column');
is(query($node, q(SELECT count(*) FROM kafka.pipeline_columns WHERE "column" = 'email' AND sent_as <> 'omit'
	AND pipeline = 'copies_all')), 0, '... and no copy is sent in clear');

# [ table, what it shows, the columns with a WARNING, whether kafka.warnings has it, SQL ]
foreach my $case (
	[ 'users', 'other new columns', '', 0, 'ALTER TABLE users ADD email_verified bool, ADD emailer text' ],
	[ 'users', 'a column that is rolled back', 'email_text', 0,
		'BEGIN; SAVEPOINT s; ALTER TABLE users ADD email_text text; ROLLBACK TO s; COMMIT' ],
	[ 'users', 'a copy that is dropped again', 'email_hex', 0,
		'BEGIN; ALTER TABLE users ADD email_hex text; ALTER TABLE users DROP email_hex; COMMIT' ],
	[ 'users', 'a column of pgroll, which is hidden', '', 0, 'ALTER TABLE users ADD _pgroll_new_email varchar' ],
	[ 'users', 'a likely copy', 'email_lower', 1, 'ALTER TABLE users ADD email_lower varchar' ])
{
	my ($table, $name, $columns, $stored, $sql) = @{$case};

	is(clear_columns($sql), $columns, "$name: the WARNING");
	is(has_kind('copies_all', $table, 'unmasked_copy'), $stored, '... and kafka.warnings');
}
is(query($node, q(SELECT sent_as FROM kafka.pipeline_columns WHERE "column" = '_pgroll_new_email')), 'omit',
	'the column of pgroll is omitted');
query($node, q(CALL kafka.drop_pipeline('copies_all', force => true)));

#
# The pipeline's own publications
#
in_own(<<'SQL');
CREATE TABLE parted (id int PRIMARY KEY, v text) PARTITION BY LIST (id);
CREATE TABLE family (id int PRIMARY KEY);
CREATE TABLE child (PRIMARY KEY (id)) INHERITS (family);
CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text DEFAULT 'copies_own',
	aggregateid text, type text, payload text);
CREATE TABLE ranged (LIKE outbox INCLUDING ALL) PARTITION BY RANGE (id);
CREATE TABLE staged (LIKE outbox, done bool) PARTITION BY LIST (done);
SQL
create_pipeline(
	$node, 'copies_own',
	database => 'own',
	tables   => [qw(family outbox ranged staged)],
	options  => {
		include    => 'public\.part.*',
		follow     => 'name',
		operations => 'insert,update,delete,truncate',
		tables     => { family => { children => \1 }, map { $_ => { route => 'outbox' } } qw(outbox ranged staged) }
	});
is(repetitions(), 0, 'the pipeline begins without repetitions');
is(join('|', map { kinds_of($node, 'copies_own', $_, 'own') } qw(ranged staged)),
	'|events_move', 'an outbox that is partitioned by a state has a warning');

in_own(<<'SQL');
CALL kafka.pause('copies_own');
DO $$ BEGIN
	CREATE TABLE part_1 (LIKE parted INCLUDING ALL);
	ALTER TABLE parted ATTACH PARTITION part_1 FOR VALUES IN (1);
END $$;
INSERT INTO parted VALUES (1);
CREATE TABLE part_2 (LIKE parted INCLUDING ALL);
INSERT INTO part_2 VALUES (2), (3);
ALTER TABLE parted ATTACH PARTITION part_2 FOR VALUES IN (2, 3);
UPDATE parted SET v = 'new' WHERE id = 2;
CREATE TABLE ranged_1 (LIKE ranged INCLUDING ALL);
ALTER TABLE ranged ATTACH PARTITION ranged_1 DEFAULT;
INSERT INTO ranged (id, aggregateid, payload) VALUES (1, 'a', 'first');
VACUUM FULL ranged;
INSERT INTO outbox (id, aggregateid, payload) VALUES (2, 'a', 'second');
INSERT INTO family VALUES (1);
INSERT INTO child VALUES (2);
SQL
like(warnings_of($node, 'TRUNCATE ONLY family', 'own'), qr/TRUNCATE of public.family is not sent/,
	'TRUNCATE ONLY of a parent is a warning');
is(warnings_of($node, q(TRUNCATE family; CALL kafka.resume('copies_own')), 'own'), '', '... and that of all is none');
is(repetitions(), 0, 'new partitions repeat nothing');
is(join(' ', sort split / /, operations_of(consume('copies_own.public.parted'))),
	'c1 r3 u2', '... also if a pattern has matched them before they were attached');
is(join(' ', map { $_->{payload} } consume('outbox.event.copies_own')),
	'first second', '... or an outbox was rewritten afterwards');
is(join(' ', sort(values_of('op', consume('copies_own.public.family')))), 'c c t', 'only the TRUNCATE of all is sent');

in_own(<<'SQL');
BEGIN;
CREATE TABLE fresh (LIKE outbox INCLUDING ALL);
INSERT INTO fresh TABLE outbox;
DROP TABLE outbox;
ALTER TABLE fresh RENAME TO outbox;
COMMIT;
SQL
is(repetitions(), 1, 'the snapshot after a swap is counted');

done_testing();
