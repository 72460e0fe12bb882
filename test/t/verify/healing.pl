# An automatic repair announces itself, keeps to its rate, can be cancelled, and raises no alert unless it is stuck.
use strict;
use warnings;

use AutoRepair;
use Hints qw(follow_hint);
use Test::More;
use Time::HiRes qw(time);
use TransactionalKafka;

my $node = new_node('main', "client_min_messages = error\ntransactional_kafka.test_speedup = 20\n");

# Returns the NOTICE of a repair that the statements get, with its detail and hint.
sub migrate
{
	my ($sql) = @_;

	$node->psql('postgres', "SET client_min_messages = notice; $sql", stderr => \my $told, on_error_die => 1);
	return join '', $told =~ /NOTICE:  (.* will repair .*\nDETAIL: .*\nHINT: .*)/g;
}

sub set_rate
{
	my ($rate) = @_;

	query($node, "ALTER SYSTEM SET transactional_kafka.max_read_rate = '$rate'; SELECT pg_reload_conf()");
	wait_until { query($node, 'SHOW transactional_kafka.max_read_rate') eq $rate } 'the new rate';
	return;
}

create_server($node);
query($node, <<'SQL');
CREATE TABLE small (id int PRIMARY KEY);
CREATE TABLE wide (id int PRIMARY KEY) WITH (fillfactor = 10);
INSERT INTO small VALUES (1);
INSERT INTO wide SELECT generate_series(1, 2200);
CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE parts_1 PARTITION OF parts FOR VALUES IN (1);
CREATE TABLE parts_2 PARTITION OF parts FOR VALUES IN (2);
INSERT INTO parts VALUES (1), (2);
SQL
create_pipeline($node, 'heal', tables => [qw(small wide parts)]);

is(migrate('TRUNCATE small'), <<'END' =~ s/\\\n|\n\z//gr, 'DDL tells of its repair');
pipeline "heal" will repair the topic of table public.small
DETAIL:  It sends the rows that differ, out of about 0 bytes, and reads at most 20 MB a second. \
It also deletes the keys that have gone.
HINT:  To cancel that, SELECT kafka.dismiss_warnings('heal', 'public.small', 'truncated').
END
warnings_become($node, '', 'the repair follows');
is(migrate('DROP TABLE parts_1'), '', 'DDL that causes no repair announces none');
becomes($node, 'SELECT warnings FROM kafka.metrics', 1, 'its warning raises the alert');
query($node, q(SELECT kafka.dismiss_warnings('heal')));

subtest 'only a repair that will come is announced, and then no hint proposes another one' => sub {
	query($node, <<'SQL');
CREATE TABLE keyless (n int); ALTER TABLE keyless REPLICA IDENTITY FULL; INSERT INTO keyless VALUES (1);
CREATE TABLE widened (id int PRIMARY KEY, n int); INSERT INTO widened VALUES (1, 1);
SELECT kafka.add_table('heal', 'keyless'), kafka.add_table('heal', 'widened');
SQL
	settle($node, 'heal');
	is(migrate($_), '', "no repair follows $_")
	  foreach 'ALTER TABLE keyless ADD m int DEFAULT 1', 'ALTER TABLE widened ALTER id TYPE bigint, ALTER n TYPE bigint';
	$node->psql('postgres', 'SET client_min_messages = notice; ALTER TABLE widened ADD m int DEFAULT 1', stderr => \my $told);
	like($told, qr/new column.*\nHINT: +Only if .*\n.*NOTICE: .*will repair/, 'the hint asks for no manual repair');
	query($node, q(SELECT kafka.remove_table('heal', 'keyless'), kafka.dismiss_warnings('heal', 'keyless')));
	warnings_become($node, '', 'that repair has come');

	query($node, 'CREATE TABLE typed (id int PRIMARY KEY); INSERT INTO typed VALUES (1)');
	create_pipeline($node, 'typed', tables => ['typed'], options => { schemas => \1 });
	settle($node, 'typed');
	$node->psql('postgres', 'SET client_min_messages = notice; ALTER TABLE typed ALTER id TYPE bigint', stderr => \$told);
	like($told, qr/HINT: +CALL kafka.rebuild.*\n.*NOTICE: .*the warning will stay/, 'new keys need a rebuild');
	query($node, q(CALL kafka.drop_pipeline('typed')));
};

subtest 'a swap while the worker is down' => sub {
	query($node, q(CREATE TABLE swapped (id int PRIMARY KEY); SELECT kafka.add_table('heal', 'swapped')));
	settle($node, 'heal');
	query($node, $_) foreach q(CALL kafka.pause('heal')), 'INSERT INTO swapped VALUES (1), (2)',
	  'BEGIN; DROP TABLE swapped; CREATE TABLE swapped (id int PRIMARY KEY); INSERT INTO swapped VALUES (2); COMMIT',
	  q(CALL kafka.resume('heal'));
	warnings_become($node, '', "the dropped table's last changes protect no key");
	is_mirrored($node, 'heal.public.swapped', 'TABLE swapped', 'the topic has the new table');
};

subtest 'a nightly swap' => sub {
	query($node, 'CREATE SCHEMA night; CREATE TABLE night.t (id int PRIMARY KEY); INSERT INTO night.t SELECT generate_series(1, 9)');
	create_pipeline($node, 'night', options => { include => 'night[.].*' });
	foreach my $night (1 .. 4)
	{
		my $load = "CREATE TABLE night.fresh (LIKE night.t INCLUDING ALL); INSERT INTO night.fresh SELECT id FROM night.t WHERE id > $night";
		my $swap = 'DROP TABLE night.t; ALTER TABLE night.fresh RENAME TO t';

		query($node, "BEGIN; $_; COMMIT") foreach $night % 2 ? ($load, $swap) : "$load; $swap";
		settle($node, 'night');
		warnings_become($node, '', "swap $night heals, although the new table always has the same name at first");
		is_mirrored($node, 'night.night.t', 'TABLE night.t', '... and the topic has its rows');
	}
	query($node, q(CALL kafka.drop_pipeline('night', force => true)));
};

subtest 'a slow repair' => sub {
	set_rate('8kB');
	my $notice = migrate('BEGIN; ALTER TABLE wide ADD a int DEFAULT 1; TRUNCATE parts; ALTER TABLE parts ADD a int; '
		  . 'INSERT INTO small VALUES (2); ALTER TABLE small ADD a int DEFAULT 1; COMMIT');
	like($notice, qr/topics of 2 tables\n.* about 8\d\d kB, and reads at most 8192 bytes a second[.]\n/,
		'one NOTICE sums up the tables');
	becomes($node, q(SELECT count(*) FROM kafka.stat_progress_verify WHERE "table" = 'wide'::regclass), 1, 'it begins');
	becomes($node, 'SELECT warnings FROM kafka.metrics', 1, 'only the warning without a repair raises the alert');
	is(query($node, q(SELECT kind FROM kafka.warnings WHERE "table" = 'wide'::regclass)), 'column_added',
		'the view shows the other one too');

	follow_hint($node, $notice =~ s/.*HINT:  //sr, [qr/dismiss_warnings/]);
	becomes($node, 'SELECT count(*) FROM kafka.stat_progress_verify', 0, 'the hint cancels the repair');
	is(scalar(consume('heal.public.wide')), 2200, 'no row was sent again');
	is(query($node, 'SELECT kind FROM kafka.warnings'), 'truncated', 'the hint leaves other warnings alone');
	query($node, q(SELECT kafka.dismiss_warnings('heal')));
	set_rate('-1');
};

subtest 'the default rate' => sub {
	query($node, <<'SQL');
CREATE TABLE sparse (id int PRIMARY KEY, pad text) WITH (fillfactor = 10);
INSERT INTO sparse SELECT i, repeat('x', 500) FROM generate_series(1, 5120) i;
SELECT kafka.add_table('heal', 'sparse', '{"columns": {"except": ["pad"]}}');
SQL
	settle($node, 'heal');
	my $begun = time;
	like(migrate('ALTER TABLE sparse ADD a int DEFAULT 1'), qr/about 40 MB/, 'a table of 40 MB gets a column');
	warnings_become($node, '', 'it is repaired');
	cmp_ok(time - $begun, '>', 3.5, 'reading it to compare and again to send has taken 2 seconds each');
	is_mirrored($node, 'heal.public.sparse', 'SELECT id, a FROM sparse', 'the topic has the column');
};

subtest 'tables whose DDL does not pause' => sub {
	query($node, <<'SQL');
ALTER SYSTEM SET transactional_kafka.test_speedup = 5; SELECT pg_reload_conf();
CREATE TABLE reloaded (id int PRIMARY KEY); CREATE TABLE stop ();
SELECT kafka.add_table('heal', 'reloaded');
SQL
	settle($node, 'heal');
	my $job = background_sql($node, <<'SQL');
DO $$ DECLARE n int := 0; BEGIN
	ALTER TABLE sparse ADD b int DEFAULT 1;
	WHILE NOT EXISTS (TABLE stop) LOOP
		n := n + 1;
		TRUNCATE reloaded; INSERT INTO reloaded VALUES (n); ALTER TABLE sparse SET (fillfactor = 10);
		COMMIT;
		PERFORM pg_sleep(0.3);
	END LOOP;
END $$
SQL
	my $repaired = q(SELECT started_at FROM kafka.verifications WHERE "table" = 'reloaded'::regclass AND deleted > 0);

	wait_until { query($node, $repaired) } 'a repair amid the reloads';
	is(query($node, q(SELECT kafka.dismiss_warnings('heal', 'sparse'))), 1, 'the large table has not been repaired');
	is(query($node, q(SELECT kafka.find_unsent('heal', '4min'))), '', 'a drop does not wait for the later reloads');
	is(value((grep { $_->{key} eq '{"id":1}' } consume('heal.public.reloaded'))[-1]), undef,
		'the small table has lost its first key while the job runs');
	query($node, 'INSERT INTO stop DEFAULT VALUES');
	ok($job->{run}->finish, 'no reload has failed') or diag $job->{errors};
	warnings_become($node, '', 'the last repair follows the last reload');
	is_mirrored($node, 'heal.public.reloaded', 'TABLE reloaded', 'the topic has only the last load');
};

subtest 'the progress of one repair does not silence the alert for another table' => sub {
	query($node, 'ALTER SYSTEM SET transactional_kafka.test_speedup = 100');
	set_rate('8kB');
	query($node, 'ALTER TABLE wide ADD b int DEFAULT 1');
	becomes($node, q(SELECT count(*) FROM kafka.stat_progress_verify WHERE "table" = 'wide'::regclass), 1, 'one begins');
	query($node, 'ALTER TABLE small ADD c int DEFAULT 1');
	becomes($node, q(SELECT min(now() - since) > '6s', count(*), (SELECT warnings FROM kafka.metrics) FROM kafka.warnings),
		't|2|1', 'only the table that waits raises the alert');
	query($node, q(SELECT kafka.dismiss_warnings('heal', 'wide')));
	set_rate('-1');
	warnings_become($node, '', 'its repair follows');
};

subtest 'a repair that is stuck' => sub {
	my $holder = $node->background_psql('postgres');

	query($node, q(CALL kafka.pause('heal'); ALTER TABLE small ADD b int DEFAULT 1));
	becomes($node, 'SELECT warnings FROM kafka.metrics', 1, 'a paused pipeline heals nothing');
	$holder->query_safe('BEGIN; LOCK small');
	query($node, q(CALL kafka.resume('heal')));
	becomes($node, q(SELECT now() - since > '6s' AND (SELECT warnings FROM kafka.metrics) = 1 FROM kafka.warnings), 't',
		'the warning of a table that stays locked raises the alert');
	$holder->quit;
	becomes($node, 'SELECT warnings FROM kafka.metrics', 0, 'the alert ends with the lock');
};

$node->stop;
done_testing();
