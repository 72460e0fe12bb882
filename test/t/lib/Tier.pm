# What differs between the short tier and "make check-all", and the seed of random choices.
#
# In the short tier a file has one case of each behaviour, and makes the same choices in each run. "make check-all"
# adds the repetitions, the permutations and the large sizes, with a fresh seed.
package Tier;

use strict;
use warnings;

use Exporter qw(import);
use Test::More ();

our @EXPORT_OK = qw(is_check_all by_tier seed);

sub is_check_all { return !!$ENV{TK_ALL}; }

# Returns the first value in the short tier and the second one in "make check-all": by_tier(3, 20).
sub by_tier
{
	my ($short, $long) = @_;
	return is_check_all() ? $long : $short;
}

# Seeds rand(), and returns the seed, which is between 1 and 10^9. test/check chooses and prints it.
sub seed
{
	my $seed = $ENV{TK_SEED} || $ENV{TK_RUN_SEED} || 1;

	Test::More::note("TK_SEED=$seed");
	srand $seed;
	return $seed;
}

1;
