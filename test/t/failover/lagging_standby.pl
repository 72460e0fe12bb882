# A pipeline releases WAL and commits checkpoints although the standby that it waits for never has the newest WAL.
use strict;
use warnings;

use PlayedStandby;
use Test::More;
use TransactionalKafka;

my $node = new_node('primary');
query($node, 'ALTER SYSTEM SET wal_sender_timeout = 0');
$node->reload;
create_server($node);
table_pipeline($node, 'laggard');
query($node, 'CREATE TABLE unpublished (id int)');
query($node, q(ALTER TABLE laggard ADD large text; ALTER TABLE laggard ALTER large SET STORAGE EXTERNAL; UPDATE laggard SET large = repeat('x', 9000)));
all_sent($node, 'laggard');

my $standby = PlayedStandby->new($node);

sub confirm
{
	my ($position) = @_;

	$standby->confirm($position);
	return wait_until { query($node, qq(SELECT read_lsn - '0/0' >= $position FROM kafka.stat_pipelines)) eq 't' }
	'the pipeline to read what is confirmed';
}

# Returns the end of a new record. The flushed WAL may end within a record.
sub mark { return query($node, q(SELECT pg_logical_emit_message(true, 'test', '') - '0/0')); }

# Writes more WAL than an idle pipeline retains, and returns its end.
sub write_wal
{
	query($node, 'SELECT pg_switch_wal(); INSERT INTO unpublished VALUES (1);' x 2);
	return mark();
}

sub slot_position { return query($node, q(SELECT confirmed_flush_lsn - '0/0' FROM pg_replication_slots)); }

query($node, q(CALL kafka.pause('laggard'); SELECT kafka.alter_pipeline('laggard', '{"standby_confirms": 1}'); CALL kafka.resume('laggard')));
wait_for_state($node, 'laggard', 'running');

my @ends = (write_wal());
while (@ends <= 12 && slot_position() < $ends[0])
{
	push @ends, write_wal();
	confirm($ends[-2]);
}
cmp_ok(slot_position(), '>=', $ends[0], 'the slot follows a standby that is always one step behind');
cmp_ok(slot_position(), '<', $ends[-2], '… and does not overtake it');

#
# A large value is locked, so each UPDATE of the key asks for a copy, and the checkpoint waits for that request.
#
my $index = query($node, q(SELECT indexrelid::regclass FROM pg_index JOIN pg_class ON indrelid = reltoastrelid WHERE relname = 'laggard'));
query($node, "BEGIN; REINDEX INDEX $index; PREPARE TRANSACTION 'locker'; UPDATE laggard SET id = id + 1");
@ends = (mark());

# The standby stays behind however long Kafka takes.
wait_until
{
	query($node, 'UPDATE laggard SET id = id + 1');
	push @ends, mark();
	confirm($ends[-2]);
	slot_position() >= $ends[0];
}
'a checkpoint';
cmp_ok(slot_position(), '>=', $ends[0], 'checkpoints are committed while a large value is locked');
query($node, q(ROLLBACK PREPARED 'locker'));

$standby->disconnect;
done_testing();
