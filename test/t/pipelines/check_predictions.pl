# For random tables and options, what kafka.check() predicts is what happens: to create_pipeline(), the tables, their
# warnings, their records and the application's writes. test/generator/README tells how to repeat a seed.
use strict;
use warnings;

use File::Basename qw(dirname);
use List::Util qw(uniq);
use Test::More;
use TransactionalKafka;

# Together the short tier's seeds have each outcome.
my @short = (0, 4, 9, 16, 19, 38, 46, 95, 190);

# These seeds name a partition beside its root, or have FULL with a generated column, which matters from version 18 on.
push @short, 169187877, 169187836, 169187844;

# This seed has a child whose deletes would have no key, but don't pass the parent's row filter.
push @short, 195379816;

# This seed has a table that can have neither its key nor its topic. Its warning must name the same reason as check().
push @short, 20384733;

# This seed has a published child that is sent as a parent of another owner, and so gets no identity.
push @short, 130555631;

# This seed has a key_field with the name of a column that only the key of a later partition has.
push @short, 189529980;

# This seed has a table without a key, whose topic somebody else has compacted.
push @short, 319;
my $first = $ENV{TK_FIRST_SEED} // (seed() % 1_000_000) * 200;
my @seeds = uniq(@short, $first .. $first + by_tier(0, 200) - 1);
my $chosen = $ENV{TK_SEEDS} || defined $ENV{TK_SEED};

@seeds = ($first .. $first + $ENV{TK_SEEDS} - 1) if $ENV{TK_SEEDS};
@seeds = split /,/, $ENV{TK_SEED} if defined $ENV{TK_SEED};

my $node = new_node('main', "log_statement = none\n");

broker();
local $ENV{PGHOST} = $node->host;
local $ENV{PGPORT} = $node->port;
local $ENV{PYTHONPATH} = $ENV{TK_PYTHON} || dirname(__FILE__) . '/../../../build/python';
local $ENV{PYTHONDONTWRITEBYTECODE} = 1;
local $ENV{PYTHONUTF8} = 1;

open my $results, '-|', 'python3.15', dirname(__FILE__) . '/../../generator/predictions.py', @seeds or die "python3.15: $!";
my @lines = <$results>;
ok(close($results), 'the generator has ended without an error');
pass_on($_) foreach @lines;

foreach my $outcome ($chosen ? () : ('refusal', 'warnings', 'new identities', 'refused writes', 'stop', 'dead letters'))
{
	ok(scalar(grep { /^(not )?ok - .*\Q$outcome/ } @lines), "a seed has had the outcome: $outcome");
}

done_testing();

sub pass_on
{
	my ($line) = @_;

	return ok(!$1, $2) if $line =~ /^(not )?ok - (.*)/;
	return diag($line =~ s/^# //r);
}
