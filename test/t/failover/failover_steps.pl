# A failover to an asynchronous standby at each step of a checkpoint, and at random moments: under load, after DDL and
# VACUUM of the catalogs, and with open transactions. With default options the pipeline always goes on by itself,
# and each version of a row is in Kafka once.
#
# TK_FAILOVERS is the number of failovers; "make failovers" has enough for all cases. TK_SEED repeats the choices.
use strict;
use warnings;

use CopiedTables;
use File::Path qw(remove_tree);
use List::Util qw(shuffle);
use Test::More;
use TransactionalKafka;

seed();

my $primary = new_node('node0', "wal_keep_size = 1GB\n");    # for the standbys
my $standby;

create_server($primary);
my $tables = CopiedTables->new($primary, 'steps', rows => by_tier(500, 2000));
create_pipeline($primary, 'steps', tables => [ 'steps_k', 'steps_n' ], options => { snapshot => 'initial' });

# Prepares a standby as the manual says, and returns when a failover to it is safe.
sub add_standby
{
	my ($name) = @_;

	query($primary, "SELECT pg_create_physical_replication_slot('$name')");
	$standby = new_standby($primary, $name, 'steps', "primary_slot_name = '$name'");
	wait_until { query($primary, 'SELECT count(*) FROM kafka.check_failover()') eq '0' } 'the primary to know that';
	return;
}

sub insert_statement { return q{INSERT INTO steps_k VALUES (nextval('steps_ids'), 1)} }

# Leaves a transaction that ends with the primary, and a prepared transaction that survives it. Returns the session.
sub open_transactions
{
	my $session = background_sql($primary, insert_statement() . '; SELECT pg_sleep(600)');

	query($primary, 'BEGIN; ' . insert_statement() . q{; PREPARE TRANSACTION 'survivor'});
	wait_until { query($primary, q(SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep')) } 'the session';
	$primary->wait_for_catchup($standby);
	return $session;
}

sub await_load
{
	my $goal = query($primary, 'SELECT last_value FROM steps_ids') + 10 + int(rand(200));

	return wait_until { query($primary, 'SELECT last_value FROM steps_ids') >= $goal } 'the load';
}

sub start_load
{
	$tables->start_load(clients => 4, rate => by_tier(100, 300));
	return await_load();
}

# Returns when the load runs and the worker waits at the step. Only an idle worker marks its checkpoint separately.
sub stand_at
{
	my ($step) = @_;
	my $needs_idleness = $step =~ /-mark$/;

	start_load() unless $needs_idleness;
	set_failpoint($primary, "$step:wait");
	query($primary, insert_statement());
	wait_until { logged($primary, qr/fail-point "$step" waits/) } "the worker at $step";
	start_load() if $needs_idleness;
	return;
}

# The next primary has to decode rows by definitions that have been replaced since.
sub change_catalogs
{
	query($primary, 'ALTER TABLE steps_n ADD extra int');
	await_load();
	query($primary, 'ALTER TABLE steps_n DROP extra; VACUUM pg_class, pg_attribute');
	return;
}

sub fail_over
{
	my ($end) = @_;

	$end eq 'kill -9' ? crash($primary) : $primary->stop('fast');
	remove_tree($primary->data_dir, $primary->backup_dir);
	$standby->promote;
	$primary = $tables->{node} = $standby;
	$tables->stop_load;
	return;
}

my @steps = grep { $_ eq 'reading-wal' .. $_ eq 'after-mark' } split /\n/, query($primary, 'SELECT kafka.failpoints()');
cmp_ok(scalar @steps, '>=', 14, 'the library lists the steps of a checkpoint');
my @cases = shuffle((map { ([ 'kill -9', $_ ], [ 'fast stop', $_ ]) } @steps), (['kill -9']) x 36, (['fast stop']) x 6);

add_standby('node1');
settle($primary, 'steps');
foreach my $round (1 .. $ENV{TK_FAILOVERS} || by_tier(1, 2))
{
	my ($end, $step) = @{ $cases[ $round % @cases ] };

	subtest "failover $round: $end at " . ($step // 'a random moment') => sub {
		my $session = ($round == 1 || rand() < 0.5) && open_transactions();

		$step ? stand_at($step) : start_load();
		change_catalogs();
		fail_over($end);
		if ($session)
		{
			$session->{run}->finish;
			query($primary, q(COMMIT PREPARED 'survivor'));
		}

		# The standby may have lacked the last ALTER TABLE.
		query($primary, 'SET client_min_messages = warning; ALTER TABLE steps_n DROP IF EXISTS extra');
		add_standby('node' . ($round + 1));
		$tables->check('steps');
	};
}

done_testing();
