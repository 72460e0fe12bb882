# The progress topic tells where a pipeline continues. Somebody who may write to this topic must not be able to make the
# pipeline silently skip or repeat transactions.
use strict;
use warnings;

use Kcat qw(kcat_write);
use Test::More;
use TransactionalKafka;

my $node = new_node('main');
create_server($node);
table_pipeline($node, 'forged');
my $topic = query($node, 'SELECT progress_topic FROM kafka.pipelines');

# Writes the latest progress record again, with another position.
sub forge
{
	my ($change) = @_;
	my $record = (consume($topic))[-1]->{payload};

	$record =~ s{"end_lsn":"\K(\w+)/(\w+)}{my $end = $change->((hex($1) << 32) + hex $2); sprintf '%X/%X', $end >> 32, $end & 0xFFFFFFFF}e
	  or die "no position in $record";
	kcat_write(broker(), $topic, "progress|$record\n", qw(-K |));
	return;
}

foreach my $case ([ 'later', sub { $_[0] + (16 << 20) } ], [ 'earlier', sub { $_[0] - 8 } ])
{
	my ($which, $change) = @$case;
	my $sent = query($node, 'INSERT INTO forged SELECT coalesce(max(id), 0) + 1 FROM forged RETURNING id');

	all_sent($node, 'forged');
	my $end = query($node, 'SELECT end_lsn FROM kafka.checkpoints ORDER BY checkpoint_id DESC LIMIT 1');
	query($node, q(CALL kafka.pause('forged')));
	forge($change);
	my $missing = query($node, 'INSERT INTO forged SELECT max(id) + 1 FROM forged RETURNING id');
	fails_with($node, q(CALL kafka.resume('forged')), qr/diverged.*somebody else has written the record/, "a $which position is not believed");
	is(pipeline_field($node, 'forged', 'state'), 'diverged', '... and the pipeline says so');
	query($node, "CALL kafka.accept_position('forged', '$end')");
	all_sent($node, 'forged');
	is_deeply([ (values_of('after.id', consume('forged.public.forged')))[ -2, -1 ] ], [ $sent, $missing ],
		'... and continues where the operator says, without a missing or repeated row');
}

$node->stop;
done_testing();
