# A signal may reach a pipeline's process at any moment of its exit, also after it has left the shared memory.
use strict;
use warnings;

use Test::More;
use Time::HiRes qw(usleep);
use TransactionalKafka;

my $node = new_node('main');
create_server($node);
table_pipeline($node, 'signalled');

foreach my $id (2 .. 6)
{
	my $pid = wait_until { worker_pid($node, 'signalled') } 'a worker';

	usleep(20) while grep { kill $_, $pid } qw(TERM HUP INT USR1);
	query($node, "INSERT INTO signalled VALUES ($id)");
	all_sent($node, 'signalled');
}
is_sent('signalled', [ 1 .. 6 ]);
is(logged($node, qr/was terminated by signal/), 0, 'no process of the server has crashed');

done_testing();
