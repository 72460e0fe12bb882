# Gives servers to the generator of random scenarios (test/generator/README), and passes its results on.
package Scenarios;

use strict;
use warnings;

use Exporter qw(import);
use File::Basename qw(dirname);
use ManagedSource;
use Test::More;
use TransactionalKafka;

our @EXPORT = qw(test_scenarios);

my $top           = dirname(__FILE__) . '/../../..';
my $configuration = <<'END';
max_connections = 70
max_prepared_transactions = 50
max_locks_per_transaction = 256
shared_buffers = 32MB
jit = off
log_statement = none
log_min_error_statement = panic

# The rules of a scenario also name the columns that its migrations will add.
transactional_kafka.check_patterns = off
END

# Returns the generator's argument for a server with a relay.
sub start_relay_for
{
	my ($node) = @_;
	my $relay = new_relay('relay_' . $node->name, "${configuration}restart_after_crash = on\n");

	return join ',', $node->port, $relay->port, $relay->logfile;
}

sub pass_on
{
	my ($line) = @_;

	return ok(!$1, $2) if $line =~ /^(not )?ok - (.*)/;

	# The TAP module of PostgreSQL sends diag() to the terminal, and all other output to the test's log.
	return diag($line =~ s/^# //r);
}

# With "relay => 1" each server is also the source of a relay.
sub test_scenarios
{
	my (%o) = @_;

	# A round waits for its pipeline most of the time, so several run side by side.
	my $count = ($ENV{TK_SEED} // $ENV{TK_ROUND} // '') =~ /^\d+$/ ? 1 : $ENV{TK_SERVERS} || by_tier(1, 2);
	my @nodes = map { new_node("lane$_", $configuration, restart_after_crash => 1) } 1 .. $count;
	my @lanes = map { $o{relay} ? start_relay_for($_) : $_->port } @nodes;

	broker();
	local $ENV{PGHOST} = $nodes[0]->host;
	local $ENV{PYTHONPATH} = $ENV{TK_PYTHON} || "$top/build/python";
	local $ENV{PYTHONDONTWRITEBYTECODE} = 1;
	local $ENV{PYTHONUTF8} = 1;
	local $ENV{TK_RELAY} = $o{relay} // '';

	open my $results, '-|', 'python3.15', "$top/test/generator/run.py", @lanes or die "python3.15: $!";
	while (my $line = <$results>)
	{
		pass_on($line);
	}
	ok(close($results), 'the generator has ended without an error');
	done_testing();
	return;
}

1;
