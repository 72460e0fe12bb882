# A row comes again if another one deletes its key (exchanged_keys.pl). But it must not, if it has ended unseen.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $node = new_node('main', 'client_min_messages = error');
create_server($node);

# Creates a table and a pipeline with this name.
sub begin_pipeline
{
	my ($name, %options) = @_;

	query($node, "CREATE TABLE $name (id int PRIMARY KEY DEFERRABLE, version int, note text)");
	query($node, "ALTER TABLE $name REPLICA IDENTITY FULL");
	create_pipeline($node, $name, tables => [$name],
		options => { envelope => 'plain', snapshot => 'none', topic_partitions => 1, %options });
	return;
}

# The row is inserted before the statements, and deleted after them.
sub write_around
{
	my ($name, $statements) = @_;

	return query($node, "BEGIN; INSERT INTO $name VALUES (1, 1); $statements; DELETE FROM $name; COMMIT");
}

sub list_versions
{
	my ($name) = @_;

	all_sent($node, $name);
	return join ' ', map { value($_) ? value($_)->{version} : 'deleted' } consume("$name.public.$name");
}

begin_pipeline('eh_away');
write_around('eh_away', <<'SQL');
SELECT kafka.remove_table('eh_away', 'eh_away');
UPDATE eh_away SET version = 2;
SELECT kafka.add_table('eh_away', 'eh_away')
SQL
is(list_versions('eh_away'), '1 deleted', 'the row was updated while its table was outside the pipeline');

begin_pipeline('eh_origin', origin => 'none');
query($node, q(SELECT pg_replication_origin_create('elsewhere')));
write_around('eh_origin', <<'SQL');
SELECT pg_replication_origin_session_setup('elsewhere');
UPDATE eh_origin SET version = 2;
SELECT pg_replication_origin_session_reset()
SQL
is(list_versions('eh_origin'), '1 deleted', '... by a change of another origin');

begin_pipeline('eh_skipped');
write_around('eh_skipped', q(UPDATE eh_skipped SET version = 2, note = repeat('x', 9000000)));
is_stopped($node, 'eh_skipped', 'failed', 'stopped at an UPDATE');
query($node, q(CALL kafka.skip('eh_skipped')));
is(list_versions('eh_skipped'), '1 deleted', '... by a change that was skipped');

SKIP:
{
	skip 'rows can be chosen from PostgreSQL 15 on', 2 if query($node, 'SHOW server_version_num') < 150000;
	begin_pipeline('eh_undecodable', undeliverable => 'dead_letter',
		tables => { eh_undecodable => { where => 'note IS NULL OR parse_ident(note) IS NOT NULL' } });
	write_around('eh_undecodable',
		q(UPDATE eh_undecodable SET note = '- -'; UPDATE eh_undecodable SET version = 2, note = NULL));
	is(list_versions('eh_undecodable'), '1 deleted', '... by changes that have become dead letters');

	my $filter = sub { qq(SELECT kafka.set_table('eh_filter', 'eh_filter', '{"where": "id < $_[0]"}')) };
	begin_pipeline('eh_filter');
	query($node, $filter->(9));
	write_around('eh_filter', $filter->(0) . '; UPDATE eh_filter SET version = 2;' . $filter->(9));
	is(list_versions('eh_filter'), '1 deleted', 'another filter has hidden the update');
}

my $new_key = 'SET CONSTRAINTS ALL IMMEDIATE; ALTER TABLE eh_key DROP CONSTRAINT eh_key_pkey, ADD PRIMARY KEY (id)';
begin_pipeline('eh_key');
write_around('eh_key', "$new_key; UPDATE eh_key SET version = 2; $new_key DEFERRABLE");
is(list_versions('eh_key'), '1 2 deleted', 'the key was always unique during the update');

begin_pipeline('eh_rewrite');
write_around('eh_rewrite', 'ALTER TABLE eh_rewrite ALTER version TYPE int USING 2');
is(list_versions('eh_rewrite'), '1 deleted', 'a rewrite has changed the row');

# Two rows exchange their keys around changes that are left out: of an older row, and of another table's new one.
begin_pipeline('eh_kept', origin => 'none');
query($node, <<'SQL');
CREATE TABLE eh_other (LIKE eh_kept INCLUDING ALL);
ALTER TABLE eh_other REPLICA IDENTITY FULL;
SELECT kafka.add_table('eh_kept', 'eh_other');
INSERT INTO eh_kept VALUES (1, 10), (2, 20), (3, 30);
BEGIN;
SET CONSTRAINTS ALL DEFERRED;
INSERT INTO eh_other VALUES (1, 1);
UPDATE eh_kept SET id = 2 WHERE version = 10;
SELECT pg_replication_origin_session_setup('elsewhere');
UPDATE eh_kept SET note = 'left out' WHERE id = 3;
UPDATE eh_other SET version = 2;
SELECT pg_replication_origin_session_reset();
UPDATE eh_kept SET id = 1 WHERE version = 20;
COMMIT;
SQL
is(list_versions('eh_kept'), '10 20 30 deleted 10 deleted 20 10', 'a row that is known to hold its key still comes again');

# The two roots have their columns in different orders.
query($node, <<'SQL');
CREATE TABLE eh_first (id int NOT NULL, version int NOT NULL, note text, n bigint) PARTITION BY RANGE (version);
CREATE TABLE eh_second (id int NOT NULL, version int NOT NULL, n bigint, note text) PARTITION BY RANGE (version);
CREATE TABLE eh_leaf PARTITION OF eh_first (PRIMARY KEY (id, version)) DEFAULT;
ALTER TABLE eh_leaf ALTER note SET STORAGE EXTERNAL;
ALTER TABLE eh_first REPLICA IDENTITY FULL;
ALTER TABLE eh_second REPLICA IDENTITY FULL;
SQL
create_pipeline($node, 'eh_second', tables => [qw(eh_first eh_second)], options => {
		envelope => 'plain', snapshot => 'none', topic_partitions => 1,
		tables   => { map { $_ => { key => ['id'] } } qw(eh_first eh_second) } });
query($node, <<'SQL');
BEGIN;
INSERT INTO eh_first VALUES (1, 1, repeat('x', 9000), 4242);
ALTER TABLE eh_first DETACH PARTITION eh_leaf;
ALTER TABLE eh_second ATTACH PARTITION eh_leaf DEFAULT;
UPDATE eh_second SET n = 7;
INSERT INTO eh_second VALUES (1, 2);
DELETE FROM eh_second WHERE version = 2;
COMMIT;
SQL
is(list_versions('eh_second'), '1 2 deleted 1', 'a row comes again after its partition has got another root');
is_deeply(value((consume('eh_second.public.eh_second'))[-1]), { id => 1, version => 1, n => 7, note => 'x' x 9000 },
	'... with its values');

# The changes of a large transaction are dropped early if their table seems unpublished, from its 32nd change on.
query($node, <<'SQL');
ALTER SYSTEM SET logical_decoding_work_mem = '64kB';
SELECT pg_reload_conf();
CREATE TABLE eh_filler (n int);
CREATE TABLE eh_large (LIKE eh_kept INCLUDING ALL);
ALTER TABLE eh_large REPLICA IDENTITY FULL;
CREATE PUBLICATION eh_large FOR TABLE eh_large;
SQL
create_pipeline($node, 'eh_large', publication => 'eh_large',
	options => { envelope => 'plain', snapshot => 'none', topic_partitions => 1 });
my $writer = $node->background_psql('postgres');
$writer->query_safe(<<'SQL');
BEGIN;
INSERT INTO eh_filler SELECT generate_series(1, 5000);
INSERT INTO eh_large SELECT i, i FROM generate_series(1, 31) i;
SQL
query($node, 'ALTER PUBLICATION eh_large DROP TABLE eh_large');
$writer->query_safe('UPDATE eh_large SET version = 32 WHERE id = 1');
query($node, 'ALTER PUBLICATION eh_large ADD TABLE eh_large');
$writer->query_safe('ALTER TABLE eh_filler ADD m int; DELETE FROM eh_large WHERE id = 1; COMMIT');
$writer->quit;
is(list_versions('eh_large'), join(' ', 1 .. 31, 'deleted'), 'a large transaction has updated an unpublished row');

done_testing();
