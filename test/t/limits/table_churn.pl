# Published tables are created and dropped. The worker restarts to release their memory when, and only when, the rule of
# src/worker/churn.c says so, and no row is lost or repeated.
#
# In a test build the rule is: at least 200 of the tables that the worker has read are dropped, they are at least half
# of these tables, and the worker has run five times as long as its start took. The worker counts them when it has read
# 200 tables, and again after each 50. Each step here is one transaction, so the counts don't depend on its lag.
use strict;
use warnings;

use List::Util qw(sum0);
use Test::More;
use Time::HiRes qw(time);
use TransactionalKafka;

my $node = new_node('main', "log_statement = none\nlog_min_messages = debug1");
my $passed = 0;    # the number of tables that have come and gone

create_server($node);
query($node, <<'SQL');
CREATE TABLE stays (id int PRIMARY KEY);

-- Partitions are tables that stay without needing a topic each.
CREATE TABLE parted (id int) PARTITION BY LIST (id);
SELECT format('CREATE TABLE part_%1$s PARTITION OF parted FOR VALUES IN (%1$s)', i)
FROM generate_series(1, 250) i \gexec
CREATE PUBLICATION all_tables FOR ALL TABLES WITH (publish = 'insert', publish_via_partition_root = true);

CREATE PROCEDURE come_and_go(low int, high int, commits bool) LANGUAGE plpgsql AS $$
BEGIN
	SET client_min_messages = error;
	FOR i IN low .. high LOOP
		CREATE TABLE passes (id int);
		INSERT INTO passes VALUES (i);
		INSERT INTO stays VALUES (i);
		IF commits THEN
			COMMIT;
		END IF;
		DROP TABLE passes;
	END LOOP;
END
$$;
SQL
create_pipeline($node, 'churn',
	publication => 'all_tables',
	options     => { topic_partitions => 1, envelope => 'plain', operations => 'insert', snapshot => 'none' });

sub pass_tables
{
	my ($number, %o) = @_;

	query($node, sprintf 'CALL come_and_go(%d, %d, %s)', $passed + 1, $passed + $number, $o{commits} ? 'true' : 'false');
	$passed += $number;
	return;
}

# Returns { verb, dropped, read } for each time that a worker has counted its tables.
sub list_decisions
{
	my $log = PostgreSQL::Test::Utils::slurp_file($node->logfile);
	my @decisions;

	while ($log =~ /pipeline "churn" (continues|restarts)[a-z ]*: (\d+) of the (\d+) tables/g)
	{
		push @decisions, { verb => $1, dropped => $2, read => $3 };
	}
	return @decisions;
}

# The worker may put a decision off by five times its start, which can't have taken longer than this test.
sub await_decision
{
	my ($number) = @_;
	my $timeout = $PostgreSQL::Test::Utils::timeout_default + 5 * (time - $^T);
	my $decision = wait_until { (list_decisions())[ $number - 1 ] } "decision $number of the worker", $timeout;

	return "$decision->{verb} with $decision->{dropped}";
}

my $first = worker_pid($node, 'churn');
pass_tables(199);
is(await_decision(1), 'continues with 199', '199 dropped tables are too few, although they are nearly all');
query($node, 'INSERT INTO parted SELECT generate_series(1, 250)');
is(await_decision(2), 'continues with 199', 'tables that stay do not count as dropped');
pass_tables(50);
is(await_decision(3), 'continues with 249', 'more than 200 are too few while they are less than half');
settle($node, 'churn');
is(worker_pid($node, 'churn'), $first, '... so the first worker still runs');

set_failpoint($node, 'recovery-start:wait');
pass_tables(50);
is(await_decision(4), 'restarts with 299', 'more than half are enough');
wait_until { logged($node, qr/fail-point "recovery-start" waits/) } 'the next worker';
my $second = worker_pid($node, 'churn');
isnt($second, $first, '... and another worker starts');

# This start takes at least as long as the next tables take. Load can only make it longer, and the restart later.
my $held = time;
pass_tables(200);
my $released = time;
set_failpoint($node, '');
is(await_decision(5), 'restarts with 200', 'the new worker counts from zero, and 200 are enough');
cmp_ok(time - $released, '>=', 5 * ($released - $held), '... after it has run five times as long as its start took');
wait_until { (worker_pid($node, 'churn') // $second) != $second } 'the third worker';

# With a transaction for each table, the moments of the restarts depend on the worker's lag, but the rule doesn't.
pass_tables(by_tier(20, 1500), commits => 1);
foreach my $table (qw(stays passes))
{
	is_deeply([ values_of('id', consume_until("churn.public.$table", $passed)) ],
		[ 1 .. $passed ], "$table has each row once, in order");
}
my @decisions = list_decisions();
is_deeply(
	[ map { $_->{verb} } @decisions ],
	[ map { $_->{dropped} >= 200 && $_->{dropped} >= int($_->{read} / 2) ? 'restarts' : 'continues' } @decisions ],
	'each decision has followed the rule');
cmp_ok(sum0(map { $_->{dropped} } grep { $_->{verb} eq 'restarts' } @decisions),
	'<=', $passed, 'no table has counted for two restarts');
is(logged($node, qr/ERROR:/), 0, 'no worker has failed');

done_testing();
