# The machine's clock is set back, or far ahead. All delays and timeouts keep their length.
use strict;
use warnings;

use File::Basename qw(dirname);
use Test::More;
use TransactionalKafka;

my $library = "$PostgreSQL::Test::Utils::tmp_check/wall_clock.so";
my $offset  = "$PostgreSQL::Test::Utils::tmp_check/wall_clock.offset";

system('gcc', '-shared', '-fPIC', '-o', $library, dirname(__FILE__) . '/../tools/wall_clock.c') == 0 or die 'no compiler';

sub set_clock
{
	my ($seconds) = @_;

	open my $out, '>', "$offset.new" or die "$offset: $!";
	print $out "$seconds\n";
	close $out or die "$offset: $!";
	chmod 0644, "$offset.new";
	rename "$offset.new", $offset or die "$offset: $!";
	return;
}

set_clock(0);

# The real back-off is long enough for the clock to jump within it.
my $node = new_node('main', 'transactional_kafka.test_speedup = 1', start => 0);
{
	local $ENV{LD_PRELOAD} = $library;
	local $ENV{WALL_CLOCK} = $offset;
	$node->start;
}
create_server($node);
table_pipeline($node, 'clock');
my $now = sub { query($node, 'SELECT extract(epoch FROM clock_timestamp())::bigint') };

my $id = 1;
# Not more than an hour ahead, because the broker refuses records with such a time.
foreach my $seconds (-36000, 3000)
{
	my $what = $seconds < 0 ? 'set back' : 'set ahead';
	my $log = -s $node->logfile;

	# The pipeline is waiting for its next start when the clock jumps.
	set_failpoint($node, 'recovery-start:error');
	start_anew($node, 'clock');
	wait_until { logged($node, qr/ERROR:  fail-point "recovery-start"/, $log) >= 3 } 'three starts that fail';
	my $before = $now->();
	set_clock($seconds);
	cmp_ok(abs($now->() - $before), '>', 2000, "$what: the server sees the other time");
	set_failpoint($node, '');
	wait_until { state($node, 'clock') eq 'running' } "$what: the next start of a pipeline that had failed";
	query($node, 'INSERT INTO clock VALUES (' . ++$id . ')');
	is_sent('clock', [ 1 .. $id ]);

	# A session's timeout keeps its length too, if the clock is set back meanwhile.
	set_failpoint($node, 'before-kafka-commit:wait');
	query($node, 'INSERT INTO clock VALUES (' . ++$id . ')');
	my $call = background_sql($node, q(SELECT kafka.wait_for(timeout => '3s')));
	wait_until { query($node, q(SELECT count(*) FROM pg_stat_activity WHERE query LIKE '%kafka.wait_for%' AND wait_event = 'Extension')) > 0
		  || !$call->{run}->pumpable } 'a session that waits';
	set_clock(0);
	wait_until { $call->{run}->pump_nb if $call->{run}->pumpable; !$call->{run}->pumpable } "$what: the end of a wait";
	ok($call->{run}->finish, "$what, and right again: wait_for() ends at its timeout");
	is($call->{output}, "f\n", '… and says that it has waited in vain');
	set_failpoint($node, '');
	is_sent('clock', [ 1 .. $id ]);
}

$node->stop;
done_testing();
