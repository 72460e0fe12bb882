# Runs the queries and solutions of doc/runbook.md, exactly as they are written there.
use strict;
use warnings;

use Manual qw(read_section);
use Test::More;
use TransactionalKafka;

my $page = join '',
  map { read_section('runbook', $_) } 'The state is failed', 'The lag grows', 'Consumers receive nothing';
my ($aborted, $long, $busy, $orphans) = $page =~ /^```sql\n(.*?)^```/msg;
isnt($orphans, undef, 'four troubles');

# This test needs its own broker, because other tests have a pipeline named "shop" too.
my $broker = start_broker('readme', 'transaction.max.timeout.ms=3600000');
my $node = new_node('main');
query($node, 'CREATE EXTENSION transactional_kafka');
create_server($node, broker => $broker->address);
query($node, 'CREATE TABLE shop (id int PRIMARY KEY)');
create_pipeline($node, 'shop', tables => ['shop']);
query($node, 'INSERT INTO shop VALUES (1)');
settle($node, 'shop');

# "Checkpoints take long": their steps, and the distributions
wait_until { query($node, 'SELECT committed_at IS NOT NULL FROM kafka.checkpoints') eq 't' } 'the mark of the checkpoint';
my $seen = query($node, $long);
like($seen, qr/^1\|1\|00:[:.\d]+\|00:[:.\d]+$/m, 'which part of a checkpoint takes long');
like($seen, qr/^flush_ms_p99\|[\d.]+$/m, '... and of most');

# "Kafka aborts transactions": a checkpoint that was repeated, and the solution
my $timeouts = q(SELECT kafka.alter_pipeline('shop', '{"transaction_timeout": %1$s, "checkpoint_timeout": %1$s}'));
query($node, sprintf $timeouts, '"4s"');
settle($node, 'shop');
my $log = -s $node->logfile;
set_failpoint($node, 'after-prepare-commit:wait');
query($node, 'INSERT INTO shop VALUES (2)');
wait_until { logged($node, qr/fail-point "after-prepare-commit" waits/, $log) } 'a prepared checkpoint';
wait_until { query($node, q(SELECT string_agg(state, ' ') FROM kafka.kafka_transactions)) =~ /CompleteAbort/ } 'the broker to abort it';
query($node, sprintf $timeouts, 'null');    # The repetition may take any time.
set_failpoint($node, '');
is(query($node, q(SELECT kafka.wait_for(timeout => '300s'))), 't', 'a transaction that took too long');
like(query($node, $aborted), qr/^2\|2\|replayed\|./m, '... is found');
is(query($node, q(SELECT options->>'transaction_timeout' FROM kafka.pipelines)), '1h', '... and its way out taken');
wait_for_state($node, 'shop', 'running');

# "All transactional ids are busy"
like(query($node, $busy), qr/^\d+\|\d+\n\S+\.shop\.0\|/m, 'the waits for an id, and the state of each');
is(query($node, q(SELECT options->>'max_concurrent_checkpoints' FROM kafka.pipelines)), 3, '... and more of them');
wait_for_state($node, 'shop', 'running');

# "A transaction was left open": protocol/kafka_transactions.pl tests one; here there is none.
is(query($node, $orphans), '', 'there is no orphan');

is_sent('shop', [ 1, 2 ], broker => $broker->address);
$node->stop;
done_testing();
