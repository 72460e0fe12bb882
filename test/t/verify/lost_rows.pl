# The option auto_repair deletes keys only if no event since the topic last equalled its table can have lost rows.
use strict;
use warnings;

use AutoRepair;
use Test::More;
use TransactionalKafka;

my $node = new_node('main', "client_min_messages = error\n");
my %options = (topic_partitions => 1);
my $replaced = q(stale keys stay, because the topic may have their only copy, and the table's option auto_delete )
  . 'lacks "replaced"';
my $history = qr/stale keys stay, .* after a restore, a failover or skipped transactions/;

sub create_sql
{
	my (@tables) = @_;

	return join '', map { "CREATE TABLE $_ (id int PRIMARY KEY); INSERT INTO $_ VALUES (1), (2);" } @tables;
}

sub list_deleted_keys
{
	my (@topics) = @_;

	return join ' ', sort map { $_->{key} } grep { !defined $_->{payload} } map { consume($_) } @topics;
}

create_server($node);
query($node, create_sql(qw(early ignoring refiltered)) . 'CREATE PUBLICATION tenants FOR TABLE ignoring, refiltered');
create_pipeline($node, 'proof', publication => 'tenants', options => {
	%options, include => 'public[.].*',
	topic_rules => [ { pattern => '.*[.](.*)', topic => 'proof.all', key_field => 'shop', key_value => '\1' } ] });

subtest 'tenants that leave and return by ALTER PUBLICATION' => sub {
	query($node, <<'SQL');
SELECT kafka.set_table('proof', 'ignoring', '{"ignore_warnings": ["replaced"]}');
CALL kafka.pause('proof');
ALTER PUBLICATION tenants ADD TABLE early;
INSERT INTO early VALUES (3);
ALTER PUBLICATION tenants DROP TABLE early, ignoring;
DELETE FROM early WHERE id = 3;
DELETE FROM ignoring WHERE id = 2;
ALTER PUBLICATION tenants ADD TABLE early, ignoring;
BEGIN;
ALTER PUBLICATION tenants DROP TABLE refiltered;
ALTER PUBLICATION tenants ADD TABLE refiltered;
COMMIT;
SELECT kafka.dismiss_warnings('proof');
CALL kafka.resume('proof');
SQL
	settle($node, 'proof');
	query($node, 'TRUNCATE early, ignoring, refiltered');
	warnings_become($node, "early truncated: $replaced\nignoring truncated: $replaced", 'keep their keys');
	is(list_deleted_keys('proof.all'), '{"id":1,"shop":"refiltered"} {"id":2,"shop":"refiltered"}',
		'... unless nobody else has seen them leave');
	query($node, q(CALL kafka.repair('proof', delete_stale => true)));
	is(query($node, 'SELECT count(*) FROM kafka.kept_keys'), 0, 'the events end when the topic equals its tables');
};

query($node, q(CALL kafka.drop_pipeline('proof', force => true)));

subtest 'skip() of a single row loses none' => sub {
	query($node, create_sql('large') . 'ALTER TABLE large ADD v text, REPLICA IDENTITY FULL');
	create_pipeline($node, 'proof_skip', tables => ['large'], options => \%options);
	foreach my $sql (q(UPDATE large SET v = repeat('x', 9000000) WHERE id = 1), 'DELETE FROM large WHERE id = 1')
	{
		query($node, $sql);
		wait_for_state($node, 'proof_skip', 'failed');
		query($node, q(CALL kafka.skip('proof_skip')));
		settle($node, 'proof_skip');
	}
	warnings_become($node, '', 'so the delete that it has left out is made up for');
	is(list_deleted_keys('proof_skip.public.large'), '{"id":1}', '... in the topic');
	query($node, q(CALL kafka.drop_pipeline('proof_skip', force => true)));
};

subtest 'an unlogged child' => sub {
	my $topic = 'proof_child.public.parent';

	query($node, create_sql('parent') . 'CREATE TABLE child (PRIMARY KEY (id)) INHERITS (parent)');
	query($node, 'INSERT INTO child VALUES (7)');
	create_pipeline($node, 'proof_child', tables => ['parent'],
		options => { %options, tables => { parent => { children => \1 } } });
	query($node, q(SELECT kafka.dismiss_warnings('proof_child'); ALTER TABLE child SET UNLOGGED));
	warnings_become($node, qr/parent unlogged: .*stale keys stay, because a child may have their rows/,
		'is not compared');
	query($node, q(CALL kafka.repair('proof_child', delete_stale => true)));
	is(list_deleted_keys($topic), '', '... so neither auto_repair nor a call deletes its keys');
	query($node, q(CALL kafka.drop_pipeline('proof_child', force => true)));
};

subtest 'skip() of a table that has another topic' => sub {
	query($node, create_sql(qw(moved given)));
	create_pipeline($node, 'proof_moved', tables => [qw(moved given)], options => { %options, tables => {
		moved => { auto_delete => ['replaced'] }, given => { auto_delete => ['replaced'], topic => 'proof_given' } } });
	query($node, q(SELECT kafka.produce('proof.a.b', 'x', pipeline => 'proof_moved')));
	foreach my $case ([ moved => 'null' ], [ given => '"proof_given"' ])
	{
		my ($table, $topic) = @$case;

		settle($node, 'proof_moved');
		query($node, <<"SQL");
CALL kafka.pause('proof_moved');
DELETE FROM $table WHERE id = 2;
SELECT kafka.set_table('proof_moved', '$table', '{"topic": "proof.a_b"}');
SQL
		$node->psql('postgres', q(CALL kafka.resume('proof_moved')), stderr => \my $refusal);
		wait_for_state($node, 'proof_moved', 'failed');
		query($node, q(CALL kafka.skip('proof_moved')));
		settle($node, 'proof_moved');
		query($node, qq(SELECT kafka.set_table('proof_moved', '$table', '{"topic": $topic}')));
	}
	warnings_become($node, qr/given replaced: $history.*moved replaced: $history/s, 'counts for its former topic too');
	is(list_deleted_keys(qw(proof_moved.public.moved proof_given)), '', '... so keys stay there');
	query($node, q(CALL kafka.drop_pipeline('proof_moved', force => true)));
};

subtest 'unlogged tables' => sub {
	my @crashes = (database => 'crashes');

	query($node, 'CREATE DATABASE crashes');
	query($node, q(CREATE EXTENSION transactional_kafka), @crashes);
	create_server($node, @crashes);
	query($node, create_sql(qw(trimmed crashed renamed parked)), @crashes);
	query($node, 'CREATE PUBLICATION everything FOR ALL TABLES', @crashes);
	create_pipeline($node, 'proof_unlogged', publication => 'everything',
		options => { auto_repair => 'off', topic_partitions => 1 }, @crashes);
	query($node, <<'SQL', @crashes);
SELECT kafka.alter_pipeline('proof_unlogged', '{"auto_repair": "all"}');
ALTER TABLE crashed SET UNLOGGED;
ALTER TABLE renamed RENAME TO aside;
ALTER TABLE aside SET UNLOGGED;
ALTER TABLE parked RENAME TO away;
SQL
	settle($node, 'proof_unlogged', @crashes);
	crash($node);
	$node->start;
	query($node, <<'SQL', @crashes);
ALTER TABLE trimmed SET UNLOGGED;
DELETE FROM trimmed WHERE id = 1;
ALTER TABLE trimmed SET LOGGED;
ALTER TABLE crashed SET LOGGED;
ALTER TABLE aside SET LOGGED;
SELECT kafka.dismiss_warnings('proof_unlogged', 'aside');
ALTER TABLE aside RENAME TO renamed;
DELETE FROM away WHERE id = 2;
ALTER TABLE away RENAME TO parked;
SELECT kafka.dismiss_warnings('proof_unlogged', t, 'renamed') FROM unnest('{renamed, parked}'::regclass[]) t;
SQL
	warnings_become($node, <<"END", 'a crash may have emptied an unlogged table', @crashes);
crashed unlogged: $replaced
renamed replaced: $replaced
END
	is(list_deleted_keys(map { "proof_unlogged.public.$_" } qw(crashed renamed)), '',
		'... so keys stay, also if the table had another name');
	is(list_deleted_keys('proof_unlogged.public.parked'), '{"id":2}', 'another name alone loses no rows');
	is(list_deleted_keys('proof_unlogged.public.trimmed'), '{"id":1}', 'without a crash they are deleted');
	query($node, q(SELECT kafka.set_table('proof_unlogged', t, '{"auto_delete": ["replaced"]}') )
		  . q(FROM unnest('{crashed, renamed}'::regclass[]) t), @crashes);
	warnings_become($node, '', 'the option auto_delete lets the others go', @crashes);
	is(list_deleted_keys('proof_unlogged.public.crashed'), '{"id":1} {"id":2}', '... from the topic');
};

subtest 'a dump is restored' => sub {
	my @crashes = (database => 'crashes');
	my @restored = (database => 'restored');
	my $dump = $node->basedir . '/dump.sql';

	$node->command_ok([ 'pg_dump', '-f', $dump, $node->connstr('crashes') ], 'pg_dump');
	query($node, 'INSERT INTO crashed VALUES (7)', @crashes);
	settle($node, 'proof_unlogged', @crashes);
	query($node, 'DROP DATABASE crashes WITH (FORCE)');
	query($node, 'CREATE DATABASE restored');
	$node->command_ok([ 'psql', '-Xq', '-v', 'ON_ERROR_STOP=1', '-f', $dump, $node->connstr('restored') ], 'psql');
	query($node, q(CALL kafka.resume('proof_unlogged')), @restored);
	settle($node, 'proof_unlogged', @restored);
	query($node, q(SELECT kafka.dismiss_warnings('proof_unlogged'); INSERT INTO crashed VALUES (8)), @restored);
	query($node, 'TRUNCATE crashed', @restored);
	warnings_become($node, qr/\Acrashed truncated: $history\z/, 'not even auto_delete lets keys go', @restored);
	is(list_deleted_keys('proof_unlogged.public.crashed'), '{"id":1} {"id":2}', '... so the later row stays in the topic');
};

done_testing();
