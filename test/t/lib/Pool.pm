# What the tests of one run share, each thing with one test at a time: ports, and servers that take long to start.
package Pool;

use strict;
use warnings;

use Fcntl qw(LOCK_EX LOCK_NB);
use IO::Socket::INET ();

my (@locks, %taken);

# Returns the folder of a server of this kind, which belongs to this test until it ends. The folder doesn't exist, or
# an earlier test has left a server there in any state. test/check ends these servers, so without it there is no pool,
# and this returns nothing.
sub lease
{
	my ($kind) = @_;

	return unless $ENV{TK_POOL};
	for (my $number = 1;; $number++)
	{
		my $folder = "$ENV{TK_POOL}/$kind$number";

		open my $lock, '>', "$folder.lock" or die "$folder.lock: $!\n";    ## no critic (RequireBriefOpen)
		next unless flock $lock, LOCK_EX | LOCK_NB;
		push @locks, $lock;
		return $folder;
	}
}

# Returns a free port that no other server of this run gets, even while its own is down. It is below the range from which
# the kernel takes ports for outgoing connections. rand() is of no use, because all tests have the same seed.
sub reserve_port
{
	foreach my $step (0 .. 11_999)
	{
		my $port = 20_000 + ($$ * 37 + $step) % 12_000;

		next if $taken{$port}++ || ($ENV{TK_PORTS} && !mkdir "$ENV{TK_PORTS}/$port");
		return $port if IO::Socket::INET->new(LocalAddr => '127.0.0.1', LocalPort => $port, Listen => 1);
	}
	die "no free port\n";
}

1;
