# Money moves between two tables while the worker, the server and the consumer are killed, and a standby takes over.
# examples/apply_by_watermarks.py never sees a transfer half done. It also follows TOASTed values and TRUNCATE.
use strict;
use warnings;

use File::Basename qw(dirname);
use List::Util qw(shuffle uniq);
use PostgreSQL::Test::Utils qw(append_to_file slurp_file);
use Test::More;
use TransactionalKafka;
use Watermarks;

seed();

my $top      = dirname(__FILE__) . '/../../..';
my $node     = new_node('main', "wal_keep_size = 1GB\n");
my $folder   = PostgreSQL::Test::Utils::tempdir();
my @topics   = map { "bank.public.$_" } qw(checking savings);
my $accounts = 20;
my $total    = 2 * $accounts * 1000;
my $sums     = q(SELECT sum(json_extract(row, '$.balance')), sum(json_extract(row, '$.moves')) FROM rows);
my ($load, $consumer);

append_to_file("$folder/transfer.sql", <<"SQL");
\\set from random(1, $accounts)
\\set to random(1, $accounts)
\\set amount random(1, 100)
BEGIN;
UPDATE checking SET balance = balance - :amount, moves = moves + 1 WHERE id = :from;
UPDATE savings SET balance = balance + :amount WHERE id = :to;
COMMIT;
SQL

sub start_load
{
	$load = IPC::Run::start([ qw(pgbench -n -c 2 -T 600 -R), by_tier(50, 300), '-f', "$folder/transfer.sql",
			$node->connstr('postgres') ], '<', \undef, '>&', "$folder/pgbench.log");
	return;
}

sub stop_load
{
	$load->kill_kill(grace => 5);
	wait_until { query($node, q(SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgbench')) eq '0' }
	'the end of the load';
	return;
}

sub start_consumer
{
	my ($name, $query, @names) = @_;

	local $ENV{PYTHONPATH} = $ENV{TK_PYTHON} || "$top/build/python";
	$consumer = IPC::Run::start([
			'python3.15', "$top/examples/apply_by_watermarks.py", broker(), $name, "$folder/$name.db", @names, '--query',
			$query
		],
		'<', \undef, '>>', "$folder/$name.seen", '2>>', "$folder/errors");
	return;
}

sub kill_consumer
{
	$consumer->signal('KILL');
	$consumer->finish;
	return;
}

# Returns what the consumer has had after each watermark: [all money, number of transfers].
sub list_states { return map { [ (split ' ')[ 1, 2 ] ] } slurp_file("$folder/bank.seen") =~ /(.*)\n/g; }

# Waits until the consumer has all transfers that have committed by now, and so many more.
sub await_consumer
{
	my ($more) = @_;
	my $goal = query($node, 'SELECT sum(moves) FROM checking') + $more;

	wait_until { die slurp_file("$folder/errors") unless $consumer->pumpable; grep { $_->[1] >= $goal } list_states() }
	"the consumer to have $goal transfers";
	return;
}

sub crash_at
{
	my ($step) = @_;
	my $log = -s $node->logfile;

	set_failpoint($node, "$step:wait");
	wait_until { logged($node, qr/fail-point "$step" waits/, $log) } "the worker at $step";
	crash($node);
	clear_failpoint($node);
	$node->start;
	stop_load();
	start_load();
	return;
}

create_server($node);
query($node, <<"SQL");
CREATE TABLE checking (id int PRIMARY KEY, balance int, moves int);
INSERT INTO checking SELECT generate_series(1, $accounts), 1000, 0;
CREATE TABLE savings (LIKE checking INCLUDING ALL);
ALTER TABLE savings REPLICA IDENTITY FULL;
INSERT INTO savings TABLE checking;
SQL

# Each transfer also moves a row of savings, most often to another partition.
create_pipeline($node, 'bank', tables => [qw(checking savings)], settle => 0, options => {
	watermark_interval => by_tier('200ms', '50ms'), topic_partitions => 3, metadata_headers => JSON::PP::true,
	checkpoint_interval => '20ms', max_concurrent_checkpoints => 3,
	tables => { savings => { partition_by => ['balance'] } } });
start_consumer('bank', $sums, @topics);
start_load();
await_consumer(30);

my @steps = qw(after-append checkpoint-triggered after-flush after-prepare-commit after-kafka-commit);
foreach my $step (is_check_all() ? shuffle((@steps) x 2) : 'after-prepare-commit')
{
	terminate_worker($node, 'bank');
	await_consumer(20);
	kill_consumer();
	start_consumer('bank', $sums, @topics);
	crash_at($step);
	await_consumer(20);
}

stop_load();
my $standby = new_standby($node, 'standby', 'bank');
with_new_worker { query($node, q(SELECT kafka.alter_pipeline('bank', '{"standby_confirms": 1}'))) } $node, 'bank';
start_load();
await_consumer(20);
crash($node);
$standby->promote;
$node = $standby;
stop_load();
query($node, q(SELECT kafka.alter_pipeline('bank', '{"standby_confirms": 0}')));
start_load();
await_consumer(20);
stop_load();
await_consumer(0);
kill_consumer();

my @states = list_states();
is_deeply([ uniq map { $_->[0] } @states ], [$total], 'the consumer has always had all the money');
is($states[-1][1], query($node, 'SELECT sum(moves) FROM checking'), '... and in the end all transfers');
is((read_watermarks('bank'))[-1]{timeline}, 2, 'the watermarks name the new timeline');
divides_topics('bank', \@topics, 'all watermarks divide the topics at their positions');

#
# Two tables in one topic of several partitions
#

# Returns the consumer's rows at its first watermark after the statements, each as id:n:length of the text.
sub copy_after
{
	my ($sql) = @_;
	my $copy;

	query($node, $sql);
	my $lsn = query($node, q(SELECT pg_current_wal_lsn() - '0/0'));
	wait_until
	{
		die slurp_file("$folder/errors") unless $consumer->pumpable;
		($copy) = map { /^(\d+) (.*)/ && $1 >= $lsn ? $2 : () } slurp_file("$folder/library.seen") =~ /(.*)\n/g;
		defined $copy;
	}
	"the consumer to have $sql";
	return $copy;
}

query($node, <<'SQL');
CREATE TABLE books (id int PRIMARY KEY, n int, doc text);
ALTER TABLE books ALTER doc SET STORAGE EXTERNAL;
CREATE TABLE papers (LIKE books INCLUDING ALL);
INSERT INTO books VALUES (1, 0, repeat('x', 9000));
INSERT INTO papers VALUES (99, 0, 'x');
SQL
create_pipeline($node, 'library', tables => [qw(books papers)], options => {
	watermark_interval => '200ms', topic_partitions => 3, operations => [qw(insert update delete truncate)],
	topic_rules => [ { pattern => 'library\.public\..*', topic => 'library.all', key_field => 'kind' } ] });
start_consumer('library', <<'SQL', 'library.all');
SELECT group_concat(line) FROM (SELECT json_extract(row, '$.id') || ':' || json_extract(row, '$.n') || ':' ||
	length(json_extract(row, '$.doc')) AS line FROM rows ORDER BY json_extract(row, '$.id'))
SQL
is(copy_after('UPDATE books SET n = 1'), '1:1:9000,99:0:1', 'an UPDATE keeps an unchanged TOASTed value');
is(copy_after(<<'SQL'), join(',', map { "$_:3:1" } 6 .. 15) . ',99:0:1', "a TRUNCATE deletes its table's older rows");
BEGIN;
INSERT INTO books SELECT generate_series(2, 30), 2, 'x';
TRUNCATE books;
INSERT INTO books SELECT generate_series(6, 15), 3, 'x';
COMMIT;
SQL
kill_consumer();

done_testing();

END { local $? = $?; $_->kill_kill(grace => 1) foreach grep { defined } $load, $consumer; }
