# A row comes again if another one deletes its key (exchanged_keys.pl). But it must not, if a change that wasn't sent has
# ended it.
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
write_around('eh_skipped', q(UPDATE eh_skipped SET version = 2, note = repeat('x', 2000000)));
is_stopped($node, 'eh_skipped', 'failed', 'stopped at an UPDATE');
query($node, q(CALL kafka.skip('eh_skipped')));
is(list_versions('eh_skipped'), '1 deleted', '... by a change that was skipped');

SKIP:
{
	skip 'rows can be chosen from PostgreSQL 15 on', 1 if query($node, 'SHOW server_version_num') < 150000;
	begin_pipeline('eh_undecodable', undeliverable => 'dead_letter',
		tables => { eh_undecodable => { where => 'note IS NULL OR parse_ident(note) IS NOT NULL' } });
	write_around('eh_undecodable',
		q(UPDATE eh_undecodable SET note = '- -'; UPDATE eh_undecodable SET version = 2, note = NULL));
	is(list_versions('eh_undecodable'), '1 deleted', '... or by changes that have become dead letters');
}

done_testing();
