# Sets a pipeline up as doc/production.md says, and takes it out of a lost slot as doc/runbook.md says.
use strict;
use warnings;

use Manual qw(read_section);
use Test::More;
use TransactionalKafka;

# Other tests have a pipeline named "shop" too, and there is only one broker.
sub read_example
{
	my ($sql) = read_section(@_) =~ /^ *```sql\n(.*?)^ *```/ms or die "no example in @_";
	return $sql =~ s/'shop'/'checklist'/gr =~ s/"topic_replication_factor": 3/"topic_replication_factor": 1/r;
}

my $node = new_node('main');
sub run_as_owner { return $node->safe_psql('postgres', $_[0], extra_params => [ '-U', 'shop_owner' ]); }

create_server($node, name => 'events');
query($node, q(CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1)));
$node->safe_psql('postgres', read_example('production', $_))
  foreach 'Limit the retained WAL', 'Create a role for the pipeline';

my $checklist = read_example('production', 'The checklist');
my $all       = run_as_owner($checklist =~ s/^WHERE .*//mr);
like($all, qr/^max_slot_wal_keep_size\|ok\|/m, 'the WAL is limited');
like($all, qr/^role\|ok\|shop_owner /m, 'the role has its rights');

my $rows = run_as_owner($checklist);
like($rows, qr/^replicas\|warning\|/m, 'one replica is too few');
unlike($rows, qr/\|missing\|/, 'nothing is missing');

run_as_owner(read_example('production', 'Choose the number of partitions'));
settle($node, 'checklist');
is(pipeline_field($node, 'checklist', 'owner'), 'shop_owner', 'an ordinary role owns the pipeline');

run_as_owner(q(SELECT kafka.alter_pipeline('checklist', '{"auto_repair": "off"}'); CALL kafka.pause('checklist')));
like(query($node, read_example('runbook', 'pg_wal is filling')), qr/^postgres\|checklist\|stopped\|.*\|\d+\|\d+$/m,
	'the runbook finds the pipeline that retains WAL');
wait_until { query($node, 'SELECT active FROM pg_replication_slots') eq 'f' } 'the worker to release its slot';
query($node, 'INSERT INTO orders VALUES (2)');
run_as_owner('SELECT pg_drop_replication_slot(slot_name) FROM kafka.pipelines');
$node->psql('postgres', q(CALL kafka.resume('checklist')), stderr => \my $ignored);
wait_for_state($node, 'checklist', 'slot_lost');

run_as_owner(read_example('runbook', 'The state is slot_lost'));
is(query($node, 'SELECT result, matching, repaired FROM kafka.verifications'), 'equal|2|1', 'the lost row is sent');
like(run_as_owner(read_example('runbook', 'A row is missing')), qr/^equal\|/, '... and no other is missing');

$node->stop;
done_testing();
