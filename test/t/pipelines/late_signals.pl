# A signal may reach a pipeline's process at any moment: during its exit, or while it runs PostgreSQL's own code.
use strict;
use warnings;

use Test::More;
use Time::HiRes qw(usleep);
use TransactionalKafka;

my $node = new_node('main');
create_server($node);
table_pipeline($node, 'signalled');

my $last = by_tier(3, 6);
foreach my $id (2 .. $last)
{
	my $pid = wait_until { worker_pid($node, 'signalled') } 'a worker';
	my $deadline = time + $PostgreSQL::Test::Utils::timeout_default;

	# wait_until pauses too long to hit the exit. The short pause lets the worker run between the signals.
	while (grep { kill $_, $pid } qw(TERM HUP INT USR1))
	{
		die 'timed out waiting for the worker to end' if time > $deadline;
		usleep(20);
	}
	query($node, "INSERT INTO signalled VALUES ($id)");
	all_sent($node, 'signalled');
}
is_sent('signalled', [ 1 .. $last ]);

# PostgreSQL's own code doesn't know of the last call. This row filter would keep it busy for hours.
if ($node->pg_version >= 15)
{
	query($node, 'CREATE TABLE costly (id int PRIMARY KEY); CREATE PUBLICATION costly FOR TABLE costly WHERE ('
		  . join(' OR ', map { "factorial(id - $_) < 0" } 1 .. 20) . ')');
	create_pipeline($node, 'costly', publication => 'costly');
	settle($node, 'costly');
	my $pid   = worker_pid($node, 'costly');
	my $ticks = sub { (split ' ', PostgreSQL::Test::Utils::slurp_file("/proc/$pid/stat"))[13] };
	my $idle  = $ticks->();

	query($node, 'INSERT INTO costly SELECT generate_series(29000, 32000)');
	wait_until { $ticks->() > $idle + 30 } 'the worker to compute';
	is(query($node, "SELECT pg_terminate_backend($pid, 300000)"), 't', 'a worker ends in the middle of a row filter');
}
is(logged($node, qr/was terminated by signal/), 0, 'no process of the server has crashed');

done_testing();
