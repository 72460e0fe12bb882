# The default "resend_history": false, with large tables, TOASTed values, and the ways to detach a partition.
# managed/relayed_history.pl has the migrations.
use strict;
use warnings;

use AutoRepair qw(warnings_become);
use Barrier qw(settle);
use KafkaRequest ();
use Session ();
use Test::More;
use TransactionalKafka;
use Verify qw(plant verification verify);

my $node = new_node('main', "client_min_messages = error\n");
create_server($node);
query($node, <<'SQL');
CREATE TABLE large (id int PRIMARY KEY, filler text) WITH (fillfactor = 10);
INSERT INTO large SELECT generate_series(1, 1100), repeat('x', 900);
CREATE TABLE toasted (id int PRIMARY KEY, n int, body text);
ALTER TABLE toasted ALTER body SET STORAGE EXTERNAL;
INSERT INTO toasted SELECT generate_series(1, 5), 0, repeat('x', 5000);
CREATE TABLE planted (id int PRIMARY KEY);
INSERT INTO planted VALUES (1), (2);
SQL

sub await_result
{
	my ($table) = @_;

	wait_until { verification($node, 'spared', $table) } "the repair of $table";
	return verification($node, 'spared', $table);
}

create_pipeline($node, 'spared', tables => [qw(large toasted planted)],
	options => { auto_repair => 'rows', topic_partitions => 1 });
KafkaRequest::empty_partition(broker(), "spared.public.$_") == 0 or die "$_ keeps records" foreach qw(large toasted);
query($node, 'UPDATE large SET id = id WHERE id <= 2; UPDATE toasted SET n = 1 WHERE id = 1');
plant('spared.public.planted', { key => '{"id":1}' });
settle($node, 'spared');
query($node, "ALTER TABLE $_ ADD urgent boolean DEFAULT false") foreach qw(large toasted planted);
is(await_result('large'), 'expired: 2 matching, 1098 expired, 2 repaired', 'a large table is not sent as a whole');
is(await_result('toasted'), 'expired: 1 matching, 4 expired, 1 repaired',
	'a row is sent if only its TOASTed value has expired');
is(await_result('planted'), 'equal: 2 matching, 2 repaired', 'a row is sent if its key was wrongly deleted');
warnings_become($node, qr/\Alarge column_added: 1098 rows were not .*\ntoasted column_added: 4 rows were not .*found\z/,
	'the warning of a new column stays where records have expired');
query($node, q(SELECT kafka.dismiss_warnings('spared')));

# The records of an old partition have usually expired before it is dropped, so no comparison finds a stale key.
query($node, <<'SQL' =~ s/@/$_/gr) foreach qw(aged verified);
CREATE TABLE @ (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE @_1 PARTITION OF @ FOR VALUES FROM (1) TO (3);
CREATE TABLE @_2 PARTITION OF @ DEFAULT;
INSERT INTO @ SELECT generate_series(1, 5);
SQL
create_pipeline($node, 'spared_aged', tables => [qw(aged verified)],
	options => { topic_partitions => 1 });
foreach my $table (qw(aged verified))
{
	KafkaRequest::empty_partition(broker(), "spared_aged.public.$table") == 0 or die "$table keeps records";
	query($node, $_) foreach "DROP TABLE ${table}_1", "INSERT INTO $table VALUES (6)";
	verify($node, 'spared_aged', $table) if $table eq 'verified';
	query($node, "ALTER TABLE $table ADD urgent boolean DEFAULT false");
}
warnings_become($node,
	qr/\A(?:\w+ column_added: 3 rows were not .*found\n\w+ partition_removed: .* lacks "partition_removed"\n?){2}\z/,
	'a dropped partition asks for no repair, even after a comparison has found no stale key');
is(list_ids("spared_aged.public.$_"), 'c6 r6', "the topic of $_ gets no old row") foreach qw(aged verified);
query($node, q(CALL kafka.drop_pipeline('spared_aged', force => true)));

# After a new key the repair sends all rows, and the warning stays only for the stale keys.
query($node, 'CREATE TABLE rekeyed (id int PRIMARY KEY, n int); INSERT INTO rekeyed SELECT generate_series(1, 3), 0');
create_pipeline($node, 'spared_rekeyed', tables => ['rekeyed'],
	options => { auto_repair => 'rows', topic_partitions => 1 });
query($node, 'ALTER TABLE rekeyed DROP CONSTRAINT rekeyed_pkey, ADD PRIMARY KEY (id, n)');
my $only_keys = qr/\Arekeyed key_changed: stale keys stay, .* is "rows"\z/;
warnings_become($node, $only_keys, 'the warning of a new key outlasts its repair');
KafkaRequest::empty_partition(broker(), 'spared_rekeyed.public.rekeyed') == 0 or die 'rekeyed keeps records';
query($node, $_) foreach 'INSERT INTO rekeyed VALUES (4, 0)', 'ALTER TABLE rekeyed ADD urgent boolean DEFAULT false';
warnings_become($node, qr/\Arekeyed column_added: 3 rows were not .*found\nrekeyed key_changed: .* is "rows"\z/,
	'that warning also outlasts the repair after a migration');
is(list_ids('spared_rekeyed.public.rekeyed'), 'c4 r4', 'a warning whose rows were repaired brings no old row again');
query($node, q(SELECT kafka.alter_pipeline('spared_rekeyed', '{"auto_repair": "all"}')));
warnings_become($node, qr/\Arekeyed key_changed: the topic has lost its oldest records.*found\z/,
	'other options bring another repair, which finds none of the old keys because they have expired');
query($node, q(CALL kafka.drop_pipeline('spared_rekeyed', force => true)));

# An unlogged partition changes after its warning, so the first repair is not the last one.
query($node, <<'SQL');
CREATE TABLE frail (id int PRIMARY KEY, n int) PARTITION BY LIST (id);
CREATE TABLE frail_1 PARTITION OF frail FOR VALUES IN (1);
CREATE TABLE frail_2 PARTITION OF frail DEFAULT;
INSERT INTO frail SELECT generate_series(1, 3), 0;
SQL
create_pipeline($node, 'spared_frail', tables => ['frail'],
	options => { auto_repair => 'rows', topic_partitions => 1 });
query($node, 'ALTER TABLE frail_2 SET UNLOGGED; DELETE FROM frail WHERE id = 3');
warnings_become($node, qr/^frail unlogged: .*[^.\n]$/m, 'the repair gives up while a partition is unlogged');
query($node, $_) foreach 'UPDATE frail SET n = 1 WHERE id = 2; INSERT INTO frail VALUES (3, 0)',
  'ALTER TABLE frail_2 SET LOGGED';
warnings_become($node, '', 'SET LOGGED brings another repair');
is(value((grep { $_->{key} eq '{"id":2}' } consume('spared_frail.public.frail'))[-1])->{after}{n}, 1,
	'the topic gets what has changed in the unlogged partition');
query($node, q(CALL kafka.drop_pipeline('spared_frail', force => true)));

# The topic has the keys 1 and 3, and only a placeholder for the body of 3.
query($node, <<'SQL');
CREATE TABLE pruned (id int PRIMARY KEY, body text) PARTITION BY RANGE (id);
ALTER TABLE pruned ALTER body SET STORAGE EXTERNAL;
CREATE TABLE pruned_1 PARTITION OF pruned FOR VALUES FROM (1) TO (3);
CREATE TABLE pruned_2 PARTITION OF pruned DEFAULT;
INSERT INTO pruned SELECT generate_series(1, 5), repeat('x', 5000);
SQL
create_pipeline($node, 'spared_pruned', tables => ['pruned'], options => {
	topic_partitions => 1, toast => 'placeholder', tables => { pruned => { auto_delete => ['partition_removed'] } } });
KafkaRequest::empty_partition(broker(), 'spared_pruned.public.pruned') == 0 or die 'pruned keeps records';
query($node, $_) foreach 'UPDATE pruned SET id = id WHERE id IN (1, 3)', 'DROP TABLE pruned_1';
warnings_become($node, qr/\Apruned partition_removed: 3 rows were not sent.*found\z/,
	'even with auto_delete the warning of a dropped partition stays, because one of its keys has expired');
is(verification($node, 'spared_pruned', 'pruned'), 'expired: 3 expired, 1 deleted',
	'the repair after a dropped partition deletes its keys, and sends no expired row');
query($node, q(CALL kafka.drop_pipeline('spared_pruned', force => true)));

if ($node->pg_version >= 15)
{
	query($node, "CREATE TABLE filtered (id int PRIMARY KEY, v text); INSERT INTO filtered VALUES (1, 'a')");
	create_pipeline($node, 'spared_filtered', tables => ['filtered'], options => { auto_repair => 'rows',
		snapshot => 'none', tables => { filtered => { where => 'id > 0' } } });
	query($node, "INSERT INTO filtered VALUES (2, 'a'); ALTER TABLE filtered ALTER v TYPE text USING upper(v)");
	warnings_become($node, qr/^filtered rewritten: 1 rows were not sent, .* resend_history is false\z/,
		'the warning of a rewrite stays if spared rows may have come to pass a filter');
}

#
# Detached partitions, with the pipeline's own publications and with the user's
#
query($node, 'CREATE DATABASE parts');
query($node, <<"SQL", database => 'parts');
CREATE EXTENSION transactional_kafka;
CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" '@{[ broker() ]}');
CREATE TABLE root (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE other (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE plain PARTITION OF root FOR VALUES IN (1, 11);
CREATE TABLE deep PARTITION OF root FOR VALUES IN (2) PARTITION BY LIST (id);
CREATE TABLE deep_1 PARTITION OF deep FOR VALUES IN (2);
CREATE TABLE concurrent PARTITION OF root FOR VALUES IN (3);
CREATE TABLE unfinished PARTITION OF root FOR VALUES IN (4);
CREATE TABLE moved PARTITION OF root FOR VALUES IN (5);
INSERT INTO root SELECT generate_series(1, 5);
CREATE PUBLICATION everything FOR ALL TABLES WITH (publish_via_partition_root);
SQL

sub run { return query($node, $_[0], database => 'parts'); }

my @pipelines = qw(detached_own detached_users detached_resending);
my %spares = (topic_partitions => 1);
create_pipeline($node, 'detached_own', database => 'parts', options => { %spares, include => 'public[.].*' });
create_pipeline($node, 'detached_users', database => 'parts', publication => 'everything', options => \%spares);
create_pipeline($node, 'detached_resending', database => 'parts',
	publication => 'everything', options => { resend_history => \1 });

run('ALTER TABLE root DETACH PARTITION plain; INSERT INTO plain VALUES (11)');
run('ALTER TABLE root DETACH PARTITION deep');
run('BEGIN; ALTER TABLE root DETACH PARTITION moved; ALTER TABLE other ATTACH PARTITION moved FOR VALUES IN (5); END');

# The workers see the state between the two transactions of the command.
my $reader = Session->new($node, 'parts');
$reader->run($_) foreach 'BEGIN', 'TABLE root';
my $detach = Session->new($node, 'parts');
$detach->run($_) foreach "SET lock_timeout = '100ms'", 'ALTER TABLE root DETACH PARTITION concurrent CONCURRENTLY';
$reader->run('COMMIT');
is(run('SELECT count(*) FROM pg_inherits WHERE inhdetachpending'), 1, 'a partition is half detached');
run('CREATE TABLE noticed (id int PRIMARY KEY)');
settle($node, $_, database => 'parts') foreach @pipelines;
run('ALTER TABLE root DETACH PARTITION concurrent FINALIZE');
settle($node, $_, database => 'parts') foreach @pipelines;

# The worker of a paused pipeline has noticed neither the snapshot nor the new partition.
run("CALL kafka.pause('$_')") foreach @pipelines;
run("SELECT kafka.resync('$_', 'unfinished')") foreach @pipelines;
run($_) foreach 'ALTER TABLE root DETACH PARTITION unfinished',
  'CREATE TABLE young PARTITION OF root FOR VALUES IN (6)',
  'INSERT INTO root VALUES (6)', 'ALTER TABLE root DETACH PARTITION young';
run("CALL kafka.resume('$_')") foreach @pipelines;
settle($node, $_, database => 'parts') foreach @pipelines;

sub list_ids
{
	my ($topic) = @_;

	return '' unless grep { $_ eq $topic } KafkaRequest::list_topics(broker());
	return join ' ', sort map { value($_)->{op} . value($_)->{after}{id} } consume($topic);
}

is(list_ids('detached_users.public.plain'), 'c11', "a user's publication sends the later changes of a detached partition");
is(list_ids('detached_users.public.deep'), '', 'it sends no rows of a detached partitioned table');
is(list_ids('detached_users.public.concurrent'), '', 'it sends no rows after DETACH CONCURRENTLY');
is(list_ids('detached_users.public.unfinished'), 'r4', 'it finishes the snapshot of a detached partition');
is(list_ids("detached_own.public.$_"), '', "a pattern leaves out the detached partition $_")
  foreach qw(plain deep concurrent unfinished young);
is(list_ids("$_.public.other"), 'r5', "$_ sends a partition that is attached to another table")
  foreach qw(detached_own detached_users);
is(list_ids('detached_resending.public.deep'), 'r2', 'with resend_history a detached partition gets a snapshot');

# The topic of that partition lacks a row, although no record has expired.
run(q(SELECT kafka.alter_pipeline('detached_users', '{"auto_repair": "rows"}'); ALTER TABLE plain ADD n int DEFAULT 1));
wait_until { verification($node, 'detached_users', 'plain', database => 'parts') } 'the repair of plain';
is(verification($node, 'detached_users', 'plain', database => 'parts'), 'different: 1 matching, 1 missing, 1 repaired',
	'a spared row counts as missing if neither retention nor the option snapshot explains it');

$node->stop;
done_testing();
