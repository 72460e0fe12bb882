# Many published tables are created and dropped. The worker's memory is limited, because the worker restarts when most
# of the tables that it knows are dropped. This causes no lost or repeated rows, and doesn't happen too often.
#
# A test build restarts after 200 dropped tables, a normal build after 4000. TK_CHURN=… is the number of tables, and
# TK_CHURN_NAMES=… the number of different names, and so of topics.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $tables = $ENV{TK_CHURN} || 1500;
my $names  = $ENV{TK_CHURN_NAMES} || 20;    # many tables have the same name, one after the other
my $node   = new_node('main', 'log_statement = none');

# Returns the worker's memory in MB, or nothing while it restarts.
sub memory
{
	my $pid = worker_pid($node, 'churn') or return;
	my ($kb) = (eval { PostgreSQL::Test::Utils::slurp_file("/proc/$pid/status") } // '') =~ /^RssAnon:\s+(\d+) kB/m or return;

	return $kb / 1024;
}

create_server($node);
query($node, <<'SQL');
CREATE TABLE stays (id int PRIMARY KEY, at int);
CREATE PUBLICATION all_tables FOR ALL TABLES;

-- Each number comes with a table of its own, which is gone afterwards
CREATE PROCEDURE come_and_go(low int, high int, names int) LANGUAGE plpgsql AS $$
BEGIN
	FOR i IN low .. high LOOP
		EXECUTE format('CREATE TABLE passes_%s (id int PRIMARY KEY, a text, b text, c int[], d numeric)', i % names);
		EXECUTE format('INSERT INTO passes_%s VALUES (%s)', i % names, i);
		INSERT INTO stays VALUES (i);
		COMMIT;
		EXECUTE format('DROP TABLE passes_%s', i % names);
		COMMIT;
	END LOOP;
END
$$;
SQL
create_pipeline($node, 'churn', publication => 'all_tables', options => { topic_partitions => 1, envelope => 'plain' });

my @memory;
foreach my $part (0 .. 9)
{
	query($node, sprintf 'CALL come_and_go(%d, %d, %d)', $part * $tables / 10 + 1, ($part + 1) * $tables / 10, $names);
	query($node, q(SELECT kafka.wait_for(timeout => '60s')));
	push @memory, int wait_until { memory() } 'a worker';
}

# A slow start of the worker delays its next restart, so the memory may not have been released yet.
my $limit = $memory[0] + 5;
my $last = eval { wait_until { my $mb = memory(); $mb && $mb < $limit && $mb } 'less memory' }
  // wait_until { memory() } 'a worker';
my $starts = logged($node, qr/pipeline "churn" restarts to release memory/);
note("MB after each tenth of $tables tables: @memory; in the end: @{[ int $last ]}; starts: $starts");
cmp_ok($last, '<', $limit, "after $tables tables the worker has as much memory as after a tenth of them");
cmp_ok($starts, '>=', 1, '… because it restarts');
cmp_ok($starts, '<=', $tables / 200, '… not more often than worth it');
is(logged($node, qr/ERROR:/), 0, '… and in order');

# as if nothing had happened
my @ids = values_of('id', consume_until('churn.public.stays', $tables));
is_deeply(\@ids, [ 1 .. $tables ], 'a table that stays has each row once, in order');
my @passed = map { values_of('id', consume("churn.public.passes_$_")) } 0 .. ($names > 20 ? 19 : $names - 1);
is_deeply([ sort { $a <=> $b } @passed ], [ grep { $names <= 20 || $_ % $names < 20 } 1 .. $tables ], '… and so have those that are gone');

done_testing();
