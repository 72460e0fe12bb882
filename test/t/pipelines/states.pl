# For each state that stops a pipeline there is a way out, which doc/runbook.md describes. This file tests those that
# no other test has: protocol/accept_position.pl tests diverged, fenced and slot_lost, pipelines/ways_out.pl records
# and changes, and login/locked_acls.pl ACLs.
use strict;
use warnings;

use Launcher qw(freeze_launcher accept_position_while_failing);
use Manual qw(read_page);
use PostgreSQL::Test::Utils;
use Test::More;
use TransactionalKafka;

# No repair may send the rows that the test skips.
use_options(auto_repair => 'off');

my $node = new_node('main');
create_server($node);

sub is_past
{
	my ($name, $ids) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	ok(wait_for_state($node, $name, 'running'), "$name: it runs");
	is_sent($name, $ids);
	return;
}

sub remove_topic
{
	my ($topic) = @_;

	KafkaRequest::delete_topic(broker(), $topic) == 0 or die "topic $topic was not deleted";
	wait_until { !KafkaRequest::count_partitions(broker(), $topic) } 'the end of the topic';
	return;
}

# The page describes every state.
my $page = read_page('runbook');
my ($table) = $page =~ /^## States\n(.*?)^## /ms;
foreach my $state (qw(stopped starting retrying failed slot_lost upgraded diverged fenced off development subscription_stopped))
{
	like($table, qr/^\| `$state` \|.*\| .*\w.* \|$/m, "the page has a way out of $state");
}

#
# A whole transaction that can't be decoded: the second failure stops the pipeline
#
# PostgreSQL 19 decodes the pipeline's own transactions too, so none of them may commit between the two inserts.
query($node, 'CREATE TABLE st_whole (id int PRIMARY KEY)');
create_pipeline($node, 'st_whole', tables => ['st_whole'], options => { max_concurrent_checkpoints => 1 });
query($node, 'INSERT INTO st_whole VALUES (0)');    # the worker stores the name of a topic before its first checkpoint
all_sent($node, 'st_whole');
set_failpoint($node, 'before-prepare-commit:wait');
query($node, 'INSERT INTO st_whole VALUES (1)');
wait_until { logged($node, qr/fail-point "before-prepare-commit" waits/) } 'the first checkpoint';
query($node, 'INSERT INTO st_whole VALUES (2), (3)');
set_failpoint($node, 'transaction-decoded:data');
is_stopped($node, 'st_whole', 'failed', 'transaction \d+, which committed at [0-9A-F/]+, can\'t be decoded: fail-point');
set_failpoint($node, '');
query($node, 'INSERT INTO st_whole VALUES (4)');
my (undef, undef, $notice) = $node->psql('postgres', q(CALL kafka.skip('st_whole')));
like($notice, qr/NOTICE:  pipeline "st_whole" leaves out transaction \d+, which committed at [0-9A-F\/]+, as a whole/, 'skip() says that it leaves out a transaction');
is_past('st_whole', [ 0, 1, 4 ]);
terminate_worker($node, 'st_whole');
settle($node, 'st_whole');
query($node, 'INSERT INTO st_whole VALUES (5)');
is_past('st_whole', [ 0, 1, 4, 5 ]);

# An error that occurs only once isn't caused by the data. Only the next start examines each change.
my $log = -s $node->logfile;
my $launcher = freeze_launcher($node);
set_failpoint($node, 'transaction-decoded:data');
query($node, 'INSERT INTO st_whole VALUES (6)');
wait_until { logged($node, qr/fail-point "transaction-decoded" does not like the data/, $log) } 'the error';
set_failpoint($node, '');
wait_until { !worker_pid($node, 'st_whole') } 'the end of the worker';
kill 'CONT', $launcher;
settle($node, 'st_whole');
is_past('st_whole', [ 0, 1, 4, 5, 6 ]);
query($node, q(CALL kafka.drop_pipeline('st_whole', force => true)));

#
# accept_position() is the last resort for a pipeline that is failed or retrying.
#
table_pipeline($node, 'st_failed', options => { topic_partitions => 1 });
query($node, 'ALTER TABLE st_failed ADD body text; INSERT INTO st_failed VALUES (2, repeat($$x$$, 9000000)); INSERT INTO st_failed VALUES (3)');
is_stopped($node, 'st_failed', 'failed', 'record too large');
my $status;
($status, undef, $notice) = $node->psql('postgres', q(CALL kafka.accept_position('st_failed', pg_current_wal_flush_lsn())));
is($status, 0, 'accept_position() ends failed');
like($notice, qr/transactions that committed between .* are skipped/, '… and names what it skips');
query($node, 'INSERT INTO st_failed VALUES (4)');
is_past('st_failed', [ 1, 4 ]);
query($node, q(CALL kafka.drop_pipeline('st_failed', force => true)));

table_pipeline($node, 'st_retrying');
my $call =
  accept_position_while_failing($node, 'st_retrying', 'transaction-decoded', 'INSERT INTO st_retrying VALUES (2)');
ok($call->{run}->finish, 'accept_position() ends retrying') or diag $call->{errors};
set_failpoint($node, '');
settle($node, 'st_retrying');
query($node, 'INSERT INTO st_retrying VALUES (3)');
is_past('st_retrying', [ 1, 3 ]);

#
# A publication was dropped in spite of the check. drop_pipeline() works, and a new pipeline continues in the same
# topic.
#
table_pipeline($node, 'st_dropped');
my $publication = query($node, q(SELECT p.pubname FROM pg_publication p JOIN pg_publication_rel r ON r.prpubid = p.oid WHERE r.prrelid = 'st_dropped'::regclass AND p.pubinsert));
query($node, "SET session_replication_role = replica; DROP PUBLICATION $publication");
query($node, 'INSERT INTO st_dropped VALUES (0)');
is_stopped($node, 'st_dropped', 'failed', "its publication \"$publication\" was dropped");
query($node, q(CALL kafka.drop_pipeline('st_dropped', force => true)));
create_pipeline($node, 'st_dropped', tables => ['st_dropped']);
query($node, 'INSERT INTO st_dropped VALUES (2)');
is_past('st_dropped', [ 1, 1, 0, 2 ]);    # the old pipeline's row, the existing rows, and the change

#
# A progress topic with several partitions
#
create_topic('st_wide.position', { partitions => 2, 'cleanup.policy' => 'compact' });
query($node, 'CREATE TABLE st_wide (id int PRIMARY KEY)');
fails_with($node, q(CALL kafka.create_pipeline('st_wide', 'kafka', tables => '{st_wide}', options => '{"progress_topic": "st_wide.position"}')),
	qr/has 2 partitions instead of 1.*If nothing else uses that topic, delete it/s, 'a progress topic with two partitions stops it');
query($node, 'INSERT INTO st_wide VALUES (1)');
remove_topic('st_wide.position');
query($node, q(CALL kafka.resume('st_wide')));
is_past('st_wide', [1]);

# Later its position is lost with the topic. The page has the position that leaves out nothing.
my ($accept) = $page =~ /^### Which position\?\n.*?^```sql\n(.*?)^```/ms;
$accept =~ s/'shop'/'st_wide'/g;
query($node, q(CALL kafka.pause('st_wide')));
query($node, 'INSERT INTO st_wide VALUES (2)');
remove_topic('st_wide.position');
create_topic('st_wide.position', { partitions => 2, 'cleanup.policy' => 'compact' });
fails_with($node, q(CALL kafka.resume('st_wide')),
	qr/has 2 partitions instead of 1.*delete it and CALL kafka\.accept_position\('st_wide', '/s, '… also later');
remove_topic('st_wide.position');
query($node, $accept);
is_past('st_wide', [ 1, 2 ]);

done_testing();
