# Two standbys are promoted one after the other, and neither has seen the other's timeline.  Both timelines have the same
# number, so a pipeline must not take the other standby's records in Kafka for its own.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $primary = new_node('primary', 'wal_keep_size = 1GB');
create_server($primary);
table_pipeline($primary, 'twice');

my ($first, $second) = map { new_standby($primary, $_, 'twice') } 'first', 'second';

sub write_wal { return query($_[0], "SELECT pg_logical_emit_message(false, 'noise', repeat('x', 1000000)) FROM generate_series(1, $_[1])"); }

$primary->wait_for_catchup($_) foreach $first, $second;
crash($primary);
$first->promote;
wait_for_state($first, 'twice', 'running');
write_wal($first, 2);
query($first, 'INSERT INTO twice VALUES (2)');
all_sent($first, 'twice');
crash($first);

# The pipeline can't start on the second one before that is switched over once more.
$second->append_conf('postgresql.conf', q(transactional_kafka.failpoints = 'recovery-start:error'));
$second->reload;
wait_until { query($second, 'SHOW transactional_kafka.failpoints') ne '' } 'the fail-point';
$second->promote;
query($second, 'INSERT INTO twice VALUES (3)');
wait_for_state($second, 'twice', 'retrying');
write_wal($second, 4);
$second->stop;
$second->set_standby_mode;
$second->append_conf('postgresql.conf', q(transactional_kafka.failpoints = ''));
$second->start;
$second->promote;
is_stopped($second, 'twice', 'diverged', 'which this server does not know: it is the record of another standby that was promoted');
is_deeply([ values_of('after.id', consume('twice.public.twice')) ], [ 1, 2 ], 'nothing was left out in silence');

done_testing();
