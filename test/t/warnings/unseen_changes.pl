# A topic that differs from its table has a warning, also if no session could see the records that make the difference.
use strict;
use warnings;

use AutoRepair qw(becomes);
use Hints qw(follow_hint);
use Swaps qw(kinds_of);
use Test::More;
use TransactionalKafka;
use Verify qw(repair verify);

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main', "client_min_messages = error\n");
create_server($node);

# In the statements @ is the table. Each way has those by which it joins and leaves, and the source of its pipeline.
my %ways = (
	publication => [ 'ALTER PUBLICATION listed ADD TABLE @', 'ALTER PUBLICATION listed DROP TABLE @', 'listed' ],
	call => [ q(SELECT kafka.add_table('unseen_call', '@')), q(SELECT kafka.remove_table('unseen_call', '@')) ],
	partition =>
	  [ 'ALTER TABLE root ATTACH PARTITION @ FOR VALUES IN (#)', 'ALTER TABLE root DETACH PARTITION @', 'leaves' ]);

query($node, <<'SQL');
CREATE TABLE root (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE PUBLICATION listed;
CREATE PUBLICATION leaves FOR TABLE root;
SQL
foreach my $way (sort keys %ways)
{
	my ($join, $leave, $publication) = @{ $ways{$way} };
	my ($pipeline, $id) = ("unseen_$way", 0);
	my ($pause, $resume) = map { "CALL kafka.$_('$pipeline')" } qw(pause resume);
	my $visit = "$join; INSERT INTO @ VALUES (#); $leave";
	my %stories = (
		paused => "$pause; $visit; DELETE FROM @; $join; $resume",
		committed => "$pause; BEGIN; $visit; COMMIT; DELETE FROM @; $join; $resume",
		at_once => "BEGIN; $visit; DELETE FROM @; $join; COMMIT",
		succeeded => "$pause; $visit; DROP TABLE @; CREATE TABLE @ (id int PRIMARY KEY); $join; $resume");

	create_pipeline($node, $pipeline, publication => $publication, options => { topic_partitions => 1 });
	foreach my $story (sort keys %stories)
	{
		my $table = "${way}_$story";

		$id++;
		query($node, "CREATE TABLE @ (id int PRIMARY KEY); $stories{$story}" =~ s/@/$table/gr =~ s/#/$id/gr);
		settle($node, $pipeline);
		is(scalar(consume("$pipeline.public.$table")), 1, "$way, $story: the topic has the insert without its delete");
		is(kinds_of($node, $pipeline, $table), 'replaced', '... and the table has a warning');
	}
	query($node, "CREATE TABLE @ (id int PRIMARY KEY); $join; $leave; $join" =~ s/@/${way}_empty/gr =~ s/#/9/gr);
	is(kinds_of($node, $pipeline, "${way}_empty"), '', "$way: a table that never had a row gets none");
	query($node, "CALL kafka.drop_pipeline('$pipeline', force => true)");
}

subtest 'a table that is filled while it is away, without snapshots' => sub {
	query($node, 'CREATE TABLE uncopied (id int PRIMARY KEY); CREATE PUBLICATION uncopied FOR TABLE uncopied');
	create_pipeline($node, 'unseen_none', publication => 'uncopied', options => { snapshot => 'none' });
	query($node, 'ALTER PUBLICATION uncopied DROP TABLE uncopied; INSERT INTO uncopied VALUES (1)');
	settle($node, 'unseen_none');
	query($node, 'ALTER PUBLICATION uncopied ADD TABLE uncopied');
	like(kinds_of($node, 'unseen_none', 'uncopied'), qr/rows_missing/, 'has a warning');
	query($node, q(CALL kafka.drop_pipeline('unseen_none', force => true)));
};

subtest 'rows that are loaded before their key' => sub {
	create_pipeline($node, 'unseen_keys',
		options => { include => 'public[.]loaded', set_replica_identity => \1, auto_repair => 'all' });
	query($node, 'CREATE TABLE loaded (id int NOT NULL); INSERT INTO loaded VALUES (1), (2)');
	settle($node, 'unseen_keys');
	query($node, 'ALTER TABLE loaded ADD PRIMARY KEY (id)');
	becomes($node, 'SELECT kind, auto_repair, retry_at FROM kafka.warnings',
		qr/\Akey_changed\|2 records are from a time when the table had no key.*\|\z/,
		'keep a warning after the repair');
	is(verify($node, 'unseen_keys', 'loaded'), 'incomplete: 2 matching', '... and their records are not foreign');
	follow_hint($node, query($node, 'SELECT hint FROM kafka.warnings'),
		[ [ qr/consumers discard .* records without a key/, 'SELECT 1' ], qr/dismiss_warnings/ ]);
	is(verify($node, 'unseen_keys', 'loaded'), 'equal: 2 matching', '... until the hint is followed');
	query($node, q(CALL kafka.drop_pipeline('unseen_keys', force => true)));
};

subtest 'schemas are swapped without a lock' => sub {
	query($node, "CREATE SCHEMA $_ CREATE TABLE late (id int PRIMARY KEY) CREATE TABLE soon (id int PRIMARY KEY)")
	  foreach qw(live next);
	query($node, 'CREATE PUBLICATION swapped FOR TABLE live.late, live.soon, next.late, next.soon');
	create_pipeline($node, 'unseen_swap', publication => 'swapped',
		options => { follow => 'table', topic_partitions => 1 });
	my ($writer, $swap) = map { $node->background_psql('postgres') } 1, 2;

	$writer->query_safe('BEGIN; INSERT INTO live.late VALUES (1)');
	$swap->query_safe('BEGIN; ALTER SCHEMA live RENAME TO former; ALTER SCHEMA next RENAME TO live');
	query($node, 'INSERT INTO live.soon VALUES (1)');
	$swap->query_safe('COMMIT');
	like(kinds_of($node, 'unseen_swap', 'live.soon'), qr/replaced/, 'an empty table may get a row during the swap');

	query($node, q(CALL kafka.repair('unseen_swap', delete_stale => true)));
	query($node, q(SELECT kafka.dismiss_warnings('unseen_swap')));
	$writer->query_safe('COMMIT');
	settle($node, 'unseen_swap');
	is(scalar(consume('unseen_swap.live.late')), 1, 'a writer that commits after the repair reaches the old topic');
	is(kinds_of($node, 'unseen_swap', 'live.late'), 'replaced', '... so the successor gets a warning');
	is(kinds_of($node, 'unseen_swap', 'former.late'), 'skipped', '... and so does the table, whose new topic lacks it');
	is(repair($node, 'unseen_swap', 'live.late', delete_stale => 1), 'equal: 1 deleted', 'a repair deletes the key');

	query($node, q(SELECT kafka.dismiss_warnings('unseen_swap')));
	query($node, q(BEGIN; INSERT INTO live.soon VALUES (2); SAVEPOINT s; ALTER SCHEMA live RENAME TO own; )
		  . q(SELECT kafka.dismiss_warnings('unseen_swap'); COMMIT));
	settle($node, 'unseen_swap');
	is(query($node, 'SELECT kind FROM kafka.warnings'), '', 'a transaction that renames the schema itself is not late');
	$_->quit foreach $writer, $swap;
};

done_testing();
