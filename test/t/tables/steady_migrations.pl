# Tables join, leave and are swapped by the application's DDL, and the worker follows without a restart. So a pipeline
# makes progress however often migrations come.
use strict;
use warnings;

use AutoRepair;
use IPC::Run ();
use KafkaRequest qw(delete_topic);
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main', "log_statement = none\nclient_min_messages = error");
my $columns = '(id int PRIMARY KEY, email text)';

sub has_topic
{
	my ($topic) = @_;

	IPC::Run::run([ 'kcat', '-L', '-b', broker() ], '>', \my $listing, '2>', \my $errors) or die 'kcat has failed';
	return $listing =~ /topic "\Q$topic\E"/;
}

sub count_secrets
{
	my ($topic) = @_;

	return scalar grep { ($_->{payload} // '') =~ /secret/ } consume($topic);
}

create_server($node);
query($node, <<"SQL");
CREATE SCHEMA archive;
CREATE TABLE beat (id int PRIMARY KEY);
CREATE TABLE people $columns;
CREATE TABLE large $columns;
INSERT INTO people VALUES (0, 'secret');
INSERT INTO large SELECT i, 'none' FROM generate_series(1, 10000) i;

-- The new table gets a row before and after it takes the name, in the transaction that passes the mask on.
CREATE PROCEDURE swap(i int) LANGUAGE plpgsql AS \$\$
BEGIN
	CREATE TABLE archive.people $columns;
	INSERT INTO archive.people SELECT * FROM public.people;
	DROP TABLE public.people;
	ALTER TABLE archive.people SET SCHEMA public;
	INSERT INTO public.people VALUES (i, 'secret');
	INSERT INTO beat VALUES (i);
END
\$\$;
SQL

#
# A new pipeline starts and takes its snapshot while a masked table is swapped all the time. After 200 dropped tables
# the tests' build would restart the worker on purpose (worker/churn.c).
#
set_failpoint($node, 'after-progress-read:wait');
create_pipeline(
	$node, 'steady',
	settle  => 0,
	options => {
		include          => 'public[.].*',
		follow           => 'name',
		topic_partitions => 1,

		# Other tables have a column "email" too, which the mask would hide.
		column_rules => [ { pattern => '.*', mask => 'none' } ],
		tables       => { people => { mask => { email => { replace => 'x' } } } }
	});
wait_until { logged($node, qr/fail-point "after-progress-read" waits/) } 'the first worker';
my $pid = worker_pid($node, 'steady');
my $swaps = 0;
query($node, 'CALL swap(' . ++$swaps . ')');
set_failpoint($node, '');
wait_until {
	query($node, 'CALL swap(' . ++$swaps . ')');
	$swaps >= by_tier(20, 150) && logged($node, qr/has copied table public.large: 10000 rows/)
}
'the snapshot to end amid swaps';
settle($node, 'steady');
is(worker_pid($node, 'steady'), $pid, 'swaps interrupt neither the start nor the running worker');
is_deeply([ sort { $a <=> $b } values_of('after.id', consume('steady.public.beat')) ], [ 1 .. $swaps ],
	'another table has each row once');
is(count_secrets('steady.public.people'), 0, 'no row of the swapped table is sent without its mask');
is_mirrored($node, 'steady.public.people', q(SELECT id, 'x' AS email FROM people), '... and its topic has all rows');

#
# Tables that join, leave and return
#
query($node, "CREATE TABLE empty $columns");
wait_until { has_topic('steady.public.empty') } 'the topic of an empty table';
pass('a table that joins gets its topic before it has a row');

query($node, "BEGIN; CREATE TABLE visitor $columns; INSERT INTO visitor VALUES (1, 'a'); COMMIT");
settle($node, 'steady');
query($node, <<'SQL');
ALTER TABLE visitor SET SCHEMA archive;
INSERT INTO archive.visitor VALUES (2, 'b');
SQL
settle($node, 'steady');
is_deeply([ values_of('after.id', consume('steady.public.visitor')) ], [1], 'a table that has left sends nothing');
query($node, q(ALTER TABLE archive.visitor SET SCHEMA public; INSERT INTO visitor VALUES (3, 'c')));
settle($node, 'steady');
is_mirrored($node, 'steady.public.visitor', 'TABLE visitor', '... and gets a snapshot when it returns');

my $dropped = 'SELECT count(*) FROM kafka.pipeline_table WHERE "table"::oid NOT IN (SELECT oid FROM pg_class)';
my $beats = $swaps;
wait_until {
	query($node, "CREATE TABLE passing (id int PRIMARY KEY); INSERT INTO beat VALUES (" . ++$beats . ')');
	query($node, 'ALTER TABLE passing SET SCHEMA archive; ALTER TABLE archive.passing RENAME TO passing_' . $beats
		  . "; ALTER INDEX archive.passing_pkey RENAME TO passing_${beats}_pkey");
	query($node, $dropped) == 0
}
'the rows of dropped tables to be deleted';
is(worker_pid($node, 'steady'), $pid, 'the same worker has deleted the options of dropped tables');

query($node, <<"SQL");
CREATE TABLE pay $columns;
SELECT kafka.set_table('steady', 'pay', '{"topic": "steady.payments"}');
INSERT INTO pay VALUES (1, 'a');
SQL
settle($node, 'steady');
query($node, 'BEGIN; ALTER TABLE pay RENAME TO pay_2025; CREATE TABLE pay (LIKE pay_2025 INCLUDING ALL); COMMIT');
is(query($node, q(SELECT kind FROM kafka.warnings WHERE "table" = 'pay_2025'::regclass)),
	'', 'an old table that passes its option topic on is an archive, and has no warning');
query($node, <<'SQL');
SELECT kafka.set_table('steady', 'pay_2025', '{"topic": "steady.old_payments"}');
INSERT INTO pay VALUES (2, 'b');
SQL
settle($node, 'steady');
unlike(query($node, <<'SQL'), qr/renamed/, 'tables that exchange their names get no warning of the name in between');
BEGIN;
ALTER TABLE pay RENAME TO pay_swap;
ALTER TABLE pay_2025 RENAME TO pay;
ALTER TABLE pay_swap RENAME TO pay_2025;
SELECT kind FROM kafka.warnings WHERE "table" IN ('pay'::regclass, 'pay_2025'::regclass);
COMMIT;
SQL

#
# A comparison goes on while other tables join.
#
set_failpoint($node, 'verify-table-locked:wait');
my $log = -s $node->logfile;
my $call = background_sql($node, q(CALL kafka.verify('steady', 'large')));
wait_until { logged($node, qr/fail-point "verify-table-locked" waits/, $log) } 'the verifier to hold its table';
query($node, "CREATE TABLE latecomer $columns");
query($node, 'ALTER SYSTEM SET transactional_kafka.failpoints = ' . quote('verify-table-locked:error'));
$node->reload;
ok($call->{run}->finish, 'the table is locked only once, so its comparison has not begun again') or diag $call->{errors};
set_failpoint($node, '');
is(query($node, q(SELECT result FROM kafka.verifications WHERE "table" = 'large'::regclass)), 'equal', '... and ends');

#
# Only new producers can write to a topic that was deleted.
#
query($node, 'DROP TABLE visitor');
settle($node, 'steady');
delete_topic(broker(), 'steady.public.visitor');
wait_until { !has_topic('steady.public.visitor') } 'the topic to be gone';
query($node, "BEGIN; CREATE TABLE visitor $columns; INSERT INTO visitor VALUES (4, 'd'); COMMIT");
is_deeply([ values_of('after.id', consume_until('steady.public.visitor', 1)) ],
	[4], 'a table whose topic was deleted with its predecessor gets a new one');

done_testing();
