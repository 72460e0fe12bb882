# After DDL that has changed all rows of a large table, auto_repair sends them without a comparison, if that is safe.
use strict;
use warnings;

use AutoRepair;
use Scenario qw(terminate_and_set_failpoint);
use Test::More;
use TransactionalKafka;
use Verify qw(verification);

my $node = new_node('main', "client_min_messages = error\n");
create_server($node, options => { 'message.max.bytes' => 100_000 });

# Each row has a block of its own.
query($node, <<'SQL');
CREATE TABLE t (id int PRIMARY KEY, n int DEFAULT 0, filler char(400) DEFAULT '', large text) WITH (fillfactor = 10);
ALTER TABLE t ALTER large SET STORAGE EXTERNAL;
INSERT INTO t SELECT generate_series(1, 1100);
SQL
create_pipeline($node, 'resend', tables => ['t'], options => { resend_history => \1, topic_partitions => 1 });

my $rewrite = 'ALTER TABLE t ALTER n TYPE int USING n + 1';
my $resent = qr/^no verdict: all rows were sent again without a comparison/;

# Runs the statement, and returns when the worker has sent the first rows of its repair.
sub hold_repair_after
{
	my ($sql) = @_;
	my $log = -s $node->logfile;

	set_failpoint($node, 'mend-rows-sent:wait');
	query($node, $sql);
	wait_until { logged($node, qr/fail-point "mend-rows-sent" waits/, $log) } 'the first rows';
	return;
}

sub is_mended
{
	my ($what, $result) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	set_failpoint($node, '');
	warnings_become($node, '', "$what: the warning is settled");
	like(verification($node, 'resend', 't'), $result, '... by the expected means');
	return is_mirrored($node, 'resend.public.t', 'TABLE t', '... and the topic has the new values');
}

hold_repair_after($rewrite);
query($node, 'UPDATE t SET n = -1 WHERE id = 1100; DELETE FROM t WHERE id = 1099');
is_mended('rows change meanwhile', $resent);
is(query($node, 'SELECT repaired FROM kafka.verifications'), 1098, '... and these rows were left to the stream');

hold_repair_after($rewrite);
terminate_and_set_failpoint($node, 'resend', '');
is_mended('the worker restarts', qr/^equal: 1099 matching/);

query($node, q(UPDATE t SET large = repeat('a', 3000) WHERE id = 1098));
hold_repair_after(q(ALTER TABLE t ALTER large TYPE text USING upper(large), ALTER large SET STORAGE EXTERNAL));
query($node, 'UPDATE t SET n = -1 WHERE id = 1098');
is_mended('the stream sends a placeholder for a changed value', qr/^equal: 1099 matching/);

# The worker passes over the rows of a locked table, and the comparison then waits for the lock.
hold_repair_after($rewrite);
my $locker = $node->background_psql('postgres');
$locker->query_safe('BEGIN; LOCK TABLE t');
set_failpoint($node, '');
warnings_become($node, 't rewritten: the repair has given way to other work...', 'a lock keeps rows from being sent');
$locker->quit;
is_mended('the lock is gone', qr/^equal: 1099 matching/);

query($node, q(ALTER TABLE t ALTER large TYPE text USING CASE id WHEN 1 THEN repeat('x', 200000) END));
warnings_become($node, qr/\At rows_missing: some rows could not be sent.*delivered\z/, 'a row is too large');
is(query($node, 'SELECT state FROM kafka.pipelines'), 'running', '... and the pipeline runs on');

$node->stop;
done_testing();
