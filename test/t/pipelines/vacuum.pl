# A pipeline that waits for Kafka in the middle of a large transaction doesn't hold back VACUUM, and doesn't block
# CREATE INDEX CONCURRENTLY.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $broker = start_broker('own');
my $node   = new_node('main');
my $rows   = by_tier(20_000, 400_000);

create_server($node, broker => $broker->address, options => { 'queue.buffering.max.messages' => 1000 });
query($node, 'CREATE TABLE large (id int PRIMARY KEY); CREATE TABLE other (id int PRIMARY KEY, v int); INSERT INTO other SELECT i FROM generate_series(1, 1000) i');
create_pipeline($node, 'vacuum', tables => ['large']);

# This makes a new process read the table's definition within the transaction.
terminate_worker($node, 'vacuum');
settle($node, 'vacuum');

# The broker is suspended after the first acknowledgement. So a record of the transaction has been sent by then.
my $log = -s $node->logfile;
set_failpoint($node, 'after-append:wait@2000');
query($node, "INSERT INTO large SELECT generate_series(1, $rows)");
wait_until { logged($node, qr/fail-point "after-append" waits/, $log) } 'the middle of the transaction';
$broker->suspend;
set_failpoint($node, '');
wait_until { query($node, q(SELECT waits_for FROM kafka.stat_pipelines)) =~ /Queue|Acknowledgement/ } 'the queue to be full';
is(query($node, 'SELECT transactions, records > 1000 FROM kafka.stat_progress_checkpoints'), '0|t', 'the transaction is sent in part');

# Rows that die now are newer than everything that the worker has read.
query($node, 'UPDATE other SET v = 1');
wait_until
{
	my (undef, undef, $output) = $node->psql('postgres', 'VACUUM (VERBOSE) other');
	$output =~ /\b0 are dead but not yet removable|\b0 dead row versions cannot be removed yet/;
}
'VACUUM to remove dead rows';
pass('VACUUM removes what is dead');
query($node, q(SET statement_timeout = '300s'; CREATE INDEX CONCURRENTLY ON other (v)));
pass('CREATE INDEX CONCURRENTLY ends');
is(query($node, q(SELECT backend_xmin FROM pg_stat_activity WHERE backend_type = 'transactional_kafka pipeline vacuum')), '',
	'the worker holds back no horizon');
is(query($node, 'SELECT transactions FROM kafka.stat_progress_checkpoints'), '0', 'all that while it was in the middle of the transaction');

$broker->resume;
is(query($node, q(SELECT kafka.wait_for(timeout => '300s'))), 't', 'the transaction arrives');
is(query($node, 'SELECT sum(records) FROM kafka.checkpoints'), $rows, '… whole');
done_testing();
