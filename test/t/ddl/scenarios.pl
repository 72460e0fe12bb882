# Random schemas, changes and migrations under faults: each topic equals its table, or kafka.warnings says why not.
#
# test/generator has the generator, the consumer and a README. This file gives it servers, and passes its results on.
use strict;
use warnings;

use File::Basename qw(dirname);
use Test::More;
use TransactionalKafka;

my $configuration = <<'END';
max_connections = 70
max_prepared_transactions = 50
max_locks_per_transaction = 256
shared_buffers = 32MB
jit = off
log_statement = none
log_min_error_statement = panic
END

# A round waits for its pipeline most of the time, so several run side by side.
my $servers = ($ENV{TK_SEED} // $ENV{TK_ROUND} // '') =~ /^\d+$/ ? 1 : $ENV{TK_SERVERS} || by_tier(1, 2);
my @nodes = map { new_node("lane$_", $configuration, restart_after_crash => 1) } 1 .. $servers;

broker();
local $ENV{PGHOST} = $nodes[0]->host;
local $ENV{PYTHONPATH} = $ENV{TK_PYTHON} || dirname(__FILE__) . '/../../../build/python';
local $ENV{PYTHONDONTWRITEBYTECODE} = 1;
local $ENV{PYTHONUTF8} = 1;

open my $results, '-|', 'python3', dirname(__FILE__) . '/../../generator/run.py', map { $_->port } @nodes
  or die "python3: $!";
while (my $line = <$results>)
{
	pass_on($line);
}
ok(close($results), 'the generator has ended without an error');

done_testing();

sub pass_on
{
	my ($line) = @_;

	return ok(!$1, $2) if $line =~ /^(not )?ok - (.*)/;

	# The TAP module of PostgreSQL sends diag() to the terminal, and all other output to the test's log.
	return diag($line =~ s/^# //r);
}
