# kafka.rotate_key(): a new signing key loses no record under load, and the old key is deleted when nobody can need it
# any more.
use strict;
use warnings;

use IPC::Run ();
use Test::More;
use TransactionalKafka;

my $node = new_node('main');
create_server($node);
create_pipeline($node, $_, options => { envelope => 'plain', topic_partitions => 1, checkpoint_interval => '5ms',
		metadata_headers => 'false' })
  foreach qw(keys_a keys_b);

sub keys_of
{
	return query($node, q(SELECT string_agg(key_id::text, ',' ORDER BY key_id) FROM kafka.produce_key), @_);
}

sub payloads
{
	my ($topic, $enough) = @_;
	return [ map { $_->{payload} } consume_until($topic, $enough) ];
}

# A session that stays open. say($session, SQL) returns when the SQL has been executed.
sub session
{
	my $s = { in => '', out => '' };

	$s->{run} = IPC::Run::start([ 'psql', '-XAtq', '-v', 'ON_ERROR_STOP=1', '-d', $node->connstr('postgres') ],
		'<', \$s->{in}, '>&', \$s->{out});
	return $s;
}

sub say_to
{
	my ($s, $sql) = @_;
	my $said = 'said ' . ++$s->{said} . '.';

	$s->{in} .= "$sql;\nSELECT '$said';\n";
	wait_until { $s->{run}->pump_nb; $s->{out} =~ /\Q$said\E/ } $said;
	return;
}

sub leave
{
	my ($s) = @_;
	$s->{in} .= "\\q\n";
	$s->{run}->finish;
	unlike($s->{out}, qr/ERROR/, 'a session without errors');
	return;
}

sub rejected
{
	return query($node, 'SELECT sum(rejected_messages) FROM kafka.stat_pipelines');
}

my $first = keys_of();
like($first, qr/^\d+$/, 'a single key at first');

#
# Under load
#
my $load = "$PostgreSQL::Test::Utils::tmp_check/keys.pgbench";
PostgreSQL::Test::Utils::append_to_file($load, <<'SQL');
\set n :n + 1
BEGIN;
SELECT kafka.produce('keys_load_a', :client_id || '.' || :n, pipeline => 'keys_a');
SELECT kafka.produce('keys_load_b', :client_id || '.' || :n, pipeline => 'keys_b');
SELECT kafka.produce('keys_load_a', :client_id || '.' || :n || ' again', pipeline => 'keys_a');
COMMIT;
SQL
my ($transactions, $committed) = (0, 0);
my ($bench, $output, $errors);

sub finish_load
{
	$bench->finish or diag($output, $errors);
	$committed += $1 if $output =~ m{actually processed: (\d+)/};
	return;
}

# Starts pgbench again whenever it has ended, so that the load lasts as long as the rotations do.
sub keep_load
{
	my $turns = by_tier(40, 400);
	my @command = (qw(pgbench -n -c 8 -j 2 -R 300 -t), $turns, '-D', "n=$transactions", '-f', $load);

	# pump_nb dies if the process has ended
	return if $bench && eval { $bench->pump_nb; 1 } && $bench->pumpable;
	finish_load() if $bench;
	($output, $errors) = ('', '');
	$bench = IPC::Run::start([ @command, $node->connstr('postgres') ], '<', \undef, '>', \$output, '2>', \$errors);
	$transactions += $turns;
	return;
}

wait_until { keep_load(); query($node, q(SELECT max(records) FROM kafka.stat_pipelines)) > 0 } 'the load to begin';
foreach (1 .. by_tier(2, 8))
{
	my $key = query($node, 'SELECT kafka.rotate_key()');

	wait_until { keep_load(); keys_of() eq $key } "the end of the keys before $key";
}
finish_load();
is($committed, 8 * $transactions, 'every transaction commits while keys are rotated');
is(query($node, q(SELECT kafka.wait_for(timeout => '300s'))), 't', 'all in Kafka');
is(rejected(), 0, '… no message was rejected');
my @wanted = sort map { my $client = $_; map { "$client.$_" } 1 .. $transactions } 0 .. 7;
is_deeply([ sort @{ payloads('keys_load_b', 8 * $transactions) } ], \@wanted, '… each record once');
is_deeply(
	[ sort @{ payloads('keys_load_a', 16 * $transactions) } ],
	[ sort map { ($_, "$_ again") } @wanted ],
	'… and through the other pipeline');

#
# The old key stays as long as an open transaction may have signed with it, or a pipeline hasn't sent all of its
# messages.
#
my $last = query($node, 'SELECT kafka.rotate_key()');
wait_until { keys_of() eq $last } 'the end of the keys of before';

my $old = session();
say_to($old, q(BEGIN; SELECT kafka.produce('keys_old', 'before', pipeline => 'keys_a')));
my $repeatable = session();
say_to($repeatable, q(BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM pg_class));
query($node, q(BEGIN; SELECT kafka.produce('keys_prepared', 'prepared', pipeline => 'keys_a'); PREPARE TRANSACTION 'keys'));
query($node, q(CALL kafka.pause('keys_b')));
query($node, q(SELECT kafka.produce('keys_paused', 'old', pipeline => 'keys_b')));

# The transaction that creates the new key doesn't use it, and nobody does after a rollback.
query($node, <<'SQL');
BEGIN;
SELECT kafka.produce('keys_own', '1', pipeline => 'keys_a');
SAVEPOINT s;
SELECT kafka.rotate_key();
SELECT kafka.produce('keys_own', 'never', pipeline => 'keys_a');
ROLLBACK TO s;
SELECT kafka.produce('keys_own', '2', pipeline => 'keys_a');
COMMIT;
BEGIN;
SELECT kafka.produce('keys_own', 'never', pipeline => 'keys_a');
SELECT kafka.rotate_key();
ROLLBACK;
SELECT kafka.produce('keys_own', '3', pipeline => 'keys_a');
BEGIN;
SELECT kafka.rotate_key();
SELECT kafka.produce('keys_own', '4', pipeline => 'keys_a');
COMMIT;
SQL
is_deeply(payloads('keys_own', 4), [ 1 .. 4 ], 'produce() and rotate_key() in one transaction');
is($node->psql('postgres', q(BEGIN; SELECT kafka.rotate_key(); PREPARE TRANSACTION 'no')), 3, 'rotate_key() can not be prepared');
my ($keep, $new) = split /,/, keys_of();
is($keep, $last, 'the old key is kept');
cmp_ok($new, '>', $last, '… beside the new one');

# $old knows the key of its transaction; the others now read one that is newer than their snapshot
settle($node, 'keys_a');
say_to($old, q(SELECT kafka.produce('keys_old', 'after', pipeline => 'keys_a'); COMMIT));
say_to($repeatable, q(SELECT kafka.produce('keys_old', 'old snapshot', pipeline => 'keys_a'); COMMIT));
is_deeply(payloads('keys_old', 3), [ 'before', 'after', 'old snapshot' ],
	'one transaction, signed with two keys; and one with a snapshot from before its key');

# The last message for the paused pipeline is signed with the old key. This also holds after a restart, when nobody
# knows yet which messages the pipeline has read.
query($node, q(SELECT kafka.produce('keys_paused', 'still old', pipeline => 'keys_b')));
leave($_) foreach $old, $repeatable;
$node->restart;
wait_until { state($node, 'keys_a') eq 'running' } 'keys_a after the restart';
query($node, q(SELECT kafka.produce('keys_paused', 'after a restart', pipeline => 'keys_b')));
query($node, q(COMMIT PREPARED 'keys'));
is_deeply(payloads('keys_prepared', 1), ['prepared'], 'messages that were prepared before the rotation are accepted after it');
is(keys_of(), "$keep,$new", 'a paused pipeline keeps the old key');
query($node, q(CALL kafka.resume('keys_b')));
is_deeply(payloads('keys_paused', 3), [ 'old', 'still old', 'after a restart' ], '… and sends the messages from meanwhile');
wait_until { keys_of() eq $new } 'the end of the old key';
pass('once it has sent all of it the old key goes');
is(rejected(), 0, 'no message was rejected');

# After a crash directly after a rotation, messages from before the workers' first report are accepted too.
query($node, q(CALL kafka.pause('keys_b')));
query($node, q(SELECT kafka.produce('keys_crash', 'before', pipeline => 'keys_b')));
$last = query($node, 'SELECT kafka.rotate_key()');
crash($node);
$node->start;
query($node, "SELECT kafka.produce('keys_crash', 'after', pipeline => '$_')") foreach qw(keys_a keys_b);
query($node, q(CALL kafka.resume('keys_b')));
is_deeply([ sort @{ payloads('keys_crash', 3) } ], [ 'after', 'after', 'before' ], 'a rotation and a crash lose nothing');
wait_until { keys_of() eq $last } 'the end of the old key';
is(rejected(), 0, 'no message was rejected');

# A pipeline that is created after a rotation starts with the newest key only.
create_pipeline($node, 'keys_c', options => { envelope => 'plain', topic_partitions => 1 });
query($node, q(SELECT kafka.produce('keys_c', '1', pipeline => 'keys_c')));
is_deeply(payloads('keys_c', 1), ['1'], 'a new pipeline');

done_testing();
