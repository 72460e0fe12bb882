# A row that the application updates amid a repair costs no further read of its table. A record of another program
# does. Each round passes the fail-point.
use strict;
use warnings;

use AutoRepair;
use Kcat qw(kcat_write);
use Test::More;
use TransactionalKafka;

# The test makes its repair by hand.
use_options(auto_repair => 'off');

my $node  = new_node('main', "client_min_messages = error\n");
my $topic = 'repair_reads.public.t';

create_server($node);
query($node, 'CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t SELECT generate_series(1, 3), 0');
create_pipeline($node, 'repair_reads', tables => ['t'], options => { topic_partitions => 1 });
query($node, 'ALTER TABLE t ALTER n TYPE int USING n + 1');

# Each process reports its scans when it ends.
sub count_scans
{
	$node->restart;
	wait_for_state($node, 'repair_reads', 'running');
	return query($node, q(SELECT seq_scan FROM pg_stat_user_tables WHERE relname = 't'));
}

my $scans = count_scans();

set_failpoint($node, 'verify-table-locked:wait@2');
my $call = background_sql($node, q(CALL kafka.repair('repair_reads')));
wait_until { logged($node, qr/fail-point "verify-table-locked" waits/) } 'the second round';
query($node, 'SET enable_seqscan = off; UPDATE t SET n = 5 WHERE id = 1');
set_failpoint($node, 'verify-table-locked:error@4');

ok($call->{run}->finish, 'three rounds find the differences, confirm them and check the repair') or diag $call->{errors};
is(query($node, 'SELECT result, matching, repaired FROM kafka.verifications'),
	'equal|3|2', 'the repair sends only the other rows, and finds the updated one equal');
set_failpoint($node, '');
is(count_scans() - $scans, 1, 'only the first round has scanned the table');
is_mirrored($node, $topic, 'TABLE t', 'the topic equals its table');

# The other program writes before the first round, and again while that round reads the table.
foreach my $case ([ 'a tombstone', '{"id":2}|' ], [ 'an old record', '{"id":1}|' . (consume($topic))[0]{payload} ])
{
	my ($what, $record) = @$case;
	my $log = -s $node->logfile;

	kcat_write(broker(), $topic, "$record\n", qw(-K | -Z));
	set_failpoint($node, 'verify-table-locked:wait@1');
	$call = background_sql($node, q(CALL kafka.repair('repair_reads')));
	wait_until { logged($node, qr/fail-point "verify-table-locked" waits/, $log) } 'the first round';
	kcat_write(broker(), $topic, "$record\n", qw(-K | -Z));
	set_failpoint($node, '');
	$call->{run}->finish;
	is(query($node, 'SELECT result, matching, repaired FROM kafka.verifications'),
		'equal|3|1', "a repair doesn't take $what from another program for a change of the row");
	is_mirrored($node, $topic, 'TABLE t', 'the topic has the row again');
}

done_testing();
