# The topic of a table that a relay doesn't store is compared with the source itself, and repaired from there.
use strict;
use warnings;

use Digest::MD5 qw(md5_hex);
use IPC::Run ();
use ManagedSource;
use Pace qw(set_read_rate stop_writers);
use PostgreSQL::Test::Utils;
use Test::More;
use TransactionalKafka;
use Verify qw(await_phase plant repair summary verification verify warning_kinds);

my $source = new_source('source');
my $relay  = new_relay('relay');
my $script = PostgreSQL::Test::Utils::tempdir() . '/load.sql';
my $rows   = by_tier(300, 5000);

sub configure
{
	my ($name, $value) = @_;

	query($relay, "ALTER SYSTEM SET $name = $value");
	$relay->reload;
	return;
}

# Plants a missing, a different and a stale key, by the records of the rows 1 to 3. Returns these as verify() does.
sub damage
{
	my ($table) = @_;
	my %of = map { (value($_) // {})->{after}{id} // 0 => $_ } consume("vy.public.$table");

	plant("vy.public.$table", { key => $of{1}{key} },
		{ key => $of{2}{key}, value => $of{2}{payload} =~ s/"v":0/"v":-1/r },
		{ key => $of{3}{key} =~ s/3/99999/r, value => $of{3}{payload} });
	return '1 missing, 1 stale, 1 different';
}

my $rate = 0;    # What was read at the same rate would still count.

# Runs a function when the call has read its first range, which has up to 64 rows, and waits for max_read_rate.
sub amid_pass
{
	my ($call, $meanwhile) = @_;

	set_read_rate($relay, ++$rate);
	my $session = background_sql($relay, "CALL kafka.$call");
	wait_until { query($relay, 'SELECT rows_read FROM kafka.stat_progress_verify') } 'the first range';
	$meanwhile->();
	set_read_rate($relay, 0);
	$session->{run}->finish or die $session->{errors};
	return;
}

query($source, <<"SQL");
CREATE TABLE docs (tenant text, id int, v int, doc text, PRIMARY KEY (tenant, id));
ALTER TABLE docs ALTER doc SET STORAGE EXTERNAL;
INSERT INTO docs SELECT 't",\\{' || g % 3, g, 0, repeat(md5(g::text), 80) FROM generate_series(1, $rows) g;
CREATE TABLE moving (id int PRIMARY KEY, v int, place int NOT NULL UNIQUE);
CREATE UNIQUE INDEX by_place ON moving (place, id);
ALTER TABLE moving REPLICA IDENTITY USING INDEX by_place;
INSERT INTO moving SELECT g, 0, g FROM generate_series(1, 200) g;
CREATE TABLE parts (id int, v int, day date DEFAULT '2020-02-01', PRIMARY KEY (id, day)) PARTITION BY HASH (id);
CREATE TABLE parts_0 PARTITION OF parts FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE parts_1 (day date NOT NULL, v int, id int NOT NULL);
ALTER TABLE parts ATTACH PARTITION parts_1 FOR VALUES WITH (MODULUS 2, REMAINDER 1);
INSERT INTO parts SELECT g, 0 FROM generate_series(1, 200) g;
CREATE TABLE mixed (id int PRIMARY KEY, v int);
CREATE TABLE mixed_child (PRIMARY KEY (id)) INHERITS (mixed);
INSERT INTO mixed VALUES (1, 0);
INSERT INTO mixed_child SELECT g, 0 FROM generate_series(2, 20) g;
CREATE TABLE large (id int PRIMARY KEY) WITH (autovacuum_enabled = off);
INSERT INTO large SELECT generate_series(1, 20000);
CREATE TABLE kept_rows (id int PRIMARY KEY);
INSERT INTO kept_rows SELECT generate_series(1, 100);
CREATE TABLE rangeless AS SELECT 1 AS id;
ALTER TABLE rangeless REPLICA IDENTITY FULL;
ANALYZE;
SQL
create_relay($relay, 'vy', $source, q(options => '{"store": "public.mixed"}'));
create_pipeline($relay, 'vy', options => { include => 'public\.[a-z]+', topic_partitions => 1, toast => 'fetch',
	auto_repair => 'off',
	tables => { mixed => { children => \1 }, moving => { key => ['id'] }, rangeless => { key => ['id'] } } });
catch_up($relay);

append_to_file($script, <<"SQL");
\\set a random(5, $rows)
\\set b random(5, $rows)
\\set c random(5, $rows)
UPDATE docs SET v = v + 1 WHERE id IN (4, :a);
UPDATE docs SET id = -id WHERE id IN (:b, -:b);
UPDATE docs SET doc = repeat(md5(random()::text), 80) WHERE id = :c;
UPDATE moving SET place = -place WHERE id = :a % 3 + 190;
SQL
my $load = IPC::Run::start([ qw(pgbench -n -R 30 -T 3600 -f), $script, $source->connstr('postgres') ], '>&', \my $output);
foreach my $table ('docs', is_check_all() ? qw(moving parts mixed) : ())
{
	my $planted = damage($table);

	like(verify($relay, 'vy', $table), qr/^different: \d+ matching, $planted$/, "$table: verify finds what was planted");
	like(repair($relay, 'vy', $table, delete_stale => 1), qr/^equal: \d+ matching, 2 repaired, 1 deleted$/,
		'... and repair mends it');
}
ok($load->pumpable, 'the application has written meanwhile') or diag $output;
stop_writers($source, $load);
catch_up($relay);
my %latest = map { $_->{key} => (value($_) // {})->{after} } consume('vy.public.docs');
is_deeply([ sort map { $_ ? "$_->{tenant}|$_->{id}|$_->{v}|" . md5_hex($_->{doc}) : () } values %latest ],
	[ sort split /\n/, query($source, 'SELECT tenant, id, v, md5(doc) FROM docs') ], "a consumer has the source's rows");
like(verify($relay, 'vy', 'rangeless'), qr/^no verdict: .*"store"/, 'a table without ranges has no verdict');

query($source, q(ALTER SYSTEM SET log_statement = 'all'));
$source->reload;
wait_until { query($source, 'SHOW log_statement') eq 'all' } 'the setting';
my $log_end = -s $source->logfile;
query($relay, q(CALL kafka.verify('vy')));
my %readers = map { $_ => 1 } slurp_file($source->logfile, $log_end) =~ /\[(\d+)\].* COPY \(SELECT /g;

# A read that meets its time limit costs its connection.
delete @readers{ slurp_file($source->logfile, $log_end) =~ /\[(\d+)\].*ERROR: .*due to statement timeout/g };
is(scalar keys %readers, 1, 'a verification reads all tables over one connection');
query($source, 'ALTER SYSTEM RESET log_statement');
$source->reload;

amid_pass(q(repair('vy', 'moving', true)), sub {
	query($source, 'UPDATE moving SET place = CASE id WHEN 100 THEN 0 WHEN 101 THEN 999 ELSE 100 END '
		  . "WHERE id = $_") foreach 100, 101, 10;
});
is(verification($relay, 'vy', 'moving'), 'equal: 200 matching', 'a row that a pass finds twice or never is no difference');

if (is_check_all())
{
	amid_pass(q(verify('vy', 'moving')), sub {
		query($source, 'ALTER TABLE moving ADD note text');
		catch_up($relay);
	});
	is(verification($relay, 'vy', 'moving'), 'equal: 200 matching',
		'a migration passes a comparison, which begins again');

	amid_pass(q(verify('vy', 'moving')), sub {
		query($source, q(SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query ~ '^COPY'));
	});
	is(verification($relay, 'vy', 'moving'), 'equal: 200 matching', 'a pass outlasts its connection');

	amid_pass(q(repair('vy', 'moving', true)), sub {
		query($source, 'ALTER TABLE moving ALTER place TYPE int USING -place');
		wait_until { query($relay, q(SELECT count(*) FROM kafka.warnings WHERE "table" = 'moving'::regclass)) }
		'the warning';
	});
	is(verification($relay, 'vy', 'moving'), 'equal: 200 matching, 199 repaired',
		'a rewrite that moves all rows behind the cursor costs no key');

	my $switch;
	amid_pass(q(repair('vy', 'moving', true)), sub {
		$switch = background_sql($relay,
			q(CALL kafka.alter_relay('vy', options => '{"store": "public.(mixed|moving)"}')));
		wait_until { query($relay, q(SELECT keeps_rows FROM kafka.relay_table
			WHERE "table" = 'moving'::regclass)) eq 't' }
		'the switch';
	});
	is(verification($relay, 'vy', 'moving'), 'equal: 200 matching',
		'... and neither does a copy that is filled meanwhile');
	$switch->{run}->finish or die $switch->{errors};
}
query($relay, q(CALL kafka.alter_relay('vy', options => '{"store": false}')));
wait_until { !query($relay, q(SELECT 1 FROM kafka.relay_tables WHERE reason IS DISTINCT FROM 'it is not stored')) }
'the switch';

# A commit that waits for a standby is in the topic, and no query at the source sees it.
query($source, q(ALTER SYSTEM SET synchronous_standby_names = 'absent'));
$source->restart;
my $commit = background_sql($source, 'INSERT INTO mixed_child VALUES (21, 0)');
wait_until { grep { $_->{key} =~ /21/ } consume('vy.public.mixed') } 'the record of the unseen commit';
my $call = background_sql($relay, q(CALL kafka.repair('vy', 'mixed', true)));
await_phase($relay, 'reading the table');
my %plans;
wait_until { $plans{ query($source, q(SELECT max(query_start) FROM pg_stat_activity
	WHERE query ~ 'EXECUTE read_facts' AND pid <> pg_backend_pid())) }++; keys %plans > 5 } 'several attempts to read';
is(query($relay, 'SELECT round FROM kafka.stat_progress_verify'), 1, 'a repair waits until the source shows a commit');
query($source, 'ALTER SYSTEM RESET synchronous_standby_names');
$source->reload;
$_->{run}->finish or die $_->{errors} foreach $commit, $call;
is(verification($relay, 'vy', 'mixed'), 'equal: 21 matching', '... and keeps its key');

damage('moving');
rewrite_unexplained($source, $_, 'v TYPE int USING v + 0') foreach qw(docs moving);
verify($relay, 'vy', 'parts');    # Its survey finds the new files.
catch_up($relay);
is(join('|', map { warning_kinds($relay, $_) } qw(docs moving)), '|skipped',
	'after a new file only a topic that differs has a warning, also without auto_repair');
query($relay, q(INSERT INTO kafka.relay_comparison (pipeline_id, "table", attempts)
	SELECT pipeline_id, 'docs', 10 FROM kafka.pipeline WHERE name = 'vy'));
catch_up($relay);
is(warning_kinds($relay, 'docs'), 'skipped', '... and after ten interrupted comparisons a topic may have stale keys');
verify($relay, 'vy', 'docs');
is(warning_kinds($relay, 'docs'), '', '... until a comparison finds none');

query($relay, q(SELECT kafka.set_table('vy', 'moving', '{"key": ["id"], "operations": ["insert", "delete"]}')));
is(repair($relay, 'vy', 'moving', delete_stale => 1), 'unsettled: 200 matching, 1 unsettled, 2 repaired',
	'no key is deleted if its row can move without a record');

# The disk
my $small = q(SET maintenance_work_mem = '1MB');
like(try_sql($relay, "$small; SET temp_file_limit = 100; CALL kafka.verify('vy', 'large')"),
	qr/would exceed temp_file_limit.*HINT/s, 'the estimate is held against temp_file_limit');
configure('max_wal_size', q('1000TB'));
like(try_sql($relay, "$small; CALL kafka.verify('vy', 'large')"), qr/no room.*need at least 3 MB.*temp_tablespaces/s,
	'... and against the room that the WAL leaves');
query($source, q(UPDATE pg_class SET reltuples = 1 WHERE relname = 'large'));
like(try_sql($relay, "$small; CALL kafka.verify('vy', 'large')"), qr/no room.*need more than.*temp_tablespaces/s,
	'a wrong estimate does not fill the disk');
is(verify($relay, 'vy', 'large'), 'equal: 20000 matching', 'a comparison in memory needs no room');
configure('max_wal_size', 'DEFAULT');

# resync_where()
my $before = () = consume('vy.public.parts');
like(summary($relay, <<'SQL'), qr/matching rows of table public.parts: 4$/, "a condition has the caller's settings");
SET DateStyle = 'SQL, DMY';
CALL kafka.resync_where('vy', 'parts', $$parts.id IN (SELECT generate_series(1, 200, 50)) AND day = '01/02/2020'$$);
SQL
my @sent = map { value($_) } consume('vy.public.parts');
is(join(' ', sort map { "$_->{op}$_->{after}{id}" } @sent[ $before .. $#sent ]), 'r1 r101 r151 r51',
	'resync_where sends the matching rows');
like(try_sql($relay, "CALL kafka.resync_where('vy', $_)"), qr/ERROR.*HINT.*"store"/s, "it refuses $_")
  foreach q('rangeless', 'true'), q('parts', 'id IN (SELECT id FROM moving)'), q('parts', 'id = (SELECT max(id) FROM parts)');

query($relay, <<'SQL');
CREATE ROLE clerk REPLICATION;
GRANT USAGE ON FOREIGN SERVER kafka TO clerk;
CREATE PUBLICATION for_clerk FOR TABLE large;
ALTER PUBLICATION for_clerk OWNER TO clerk;
GRANT SELECT ON large TO clerk;
SET ROLE clerk;
CALL kafka.create_pipeline('vy_clerk', 'kafka', publication => 'for_clerk', options => '{"snapshot": "none"}');
RESET ROLE;
SQL
my $as_clerk = q(SET ROLE clerk; CALL kafka.resync_where('vy_clerk', 'large', $$id = 1 AND current_user = 'clerk'$$));
like(summary($relay, $as_clerk), qr/large: 1$/, 'a condition runs as the caller');
like(try_sql($relay, "ALTER TABLE large ENABLE ROW LEVEL SECURITY; $as_clerk"), qr/permission denied to search/,
	'... who gets around no policy');
query($relay, q(ALTER TABLE large DISABLE ROW LEVEL SECURITY; CALL kafka.drop_pipeline('vy_clerk', force => true)));

# auto_repair
query($relay, q(SELECT kafka.alter_pipeline('vy', options => '{"auto_repair": "all"}')));
query($source, 'ALTER TABLE parts ALTER v TYPE bigint USING v + 1');
catch_up($relay);
wait_until { warning_kinds($relay, 'parts') eq '' && verification($relay, 'vy', 'parts') =~ /repaired/ }
'the automatic repair';
is(verification($relay, 'vy', 'parts'), 'equal: 200 matching, 200 repaired', 'auto_repair settles a rewrite');

query($relay, q(CALL kafka.alter_relay('vy', options => '{"store": "public.kept_rows"}')));
catch_up($relay);

# This function stands for wide rows: a read of many rows runs into the time limit. The planner calls it for each query.
query($source, <<'SQL');
CREATE FUNCTION limit_read() RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
	size int := nullif(current_setting('kafka_relay.request', true), '')::jsonb -> 'limit';
BEGIN
	IF size IS NOT NULL THEN
		RAISE LOG 'a read of % rows', size;
	END IF;
	IF size > 40 THEN
		RAISE query_canceled;
	END IF;
	RETURN 0;
END $$;
CREATE STATISTICS of_parts ON (id + limit_read()) FROM parts_0;
CREATE STATISTICS of_kept_rows ON (id + limit_read()) FROM kept_rows;
SQL
foreach my $call (q(CALL kafka.verify('vy', 'parts')), q(SELECT kafka.resync('vy', 'parts')),
	q(SELECT kafka.relay_doubt('{kept_rows}', 'a test says so')))
{
	my $log = -s $source->logfile;

	query($relay, $call);
	catch_up($relay);
	my ($failed, @next) = slurp_file($source->logfile, $log) =~ /LOG:  a read of (\d+) rows/g;
	ok(@next >= 3 && !grep({ $_ > $failed / 8 + 1 } splice @next, 0, 8), "reads stay small after a timeout: $call");
}

done_testing();
