# Large transactions are filtered and packed while they are decoded. One pipeline for each value of
# transactional_kafka.test_reorder reads the same WAL. All send the records that PostgreSQL's own reorder buffer
# gives, and their changes have the same numbers.
use strict;
use warnings;

use Session ();
use Test::More;
use TransactionalKafka;

# A repair after a migration would add to the records that the test counts.
use_options(auto_repair => 'off');

my @modes = (qw(never default), (is_check_all() ? 'always' : ()), qw(spill drop_all));
my $node  = new_node('main');
create_server($node, options => { 'message.max.bytes' => 100_000 });

# The tables whose names begin with "un" are not published. A row in "probe" is too large, and stops a pipeline.
query($node, <<'SQL');
CREATE FUNCTION noise(n int, seed int) RETURNS text LANGUAGE sql
AS $$ SELECT string_agg(md5(seed || ' ' || i), '') FROM generate_series(1, n / 32) i $$;
CREATE TABLE t (id int PRIMARY KEY, v text);
CREATE TABLE whole (id int PRIMARY KEY, v text, w int);
ALTER TABLE whole REPLICA IDENTITY FULL;
CREATE TABLE parts (id int PRIMARY KEY, v text) PARTITION BY RANGE (id);
CREATE TABLE part_1 PARTITION OF parts FOR VALUES FROM (0) TO (1000);
CREATE TABLE probe (id serial PRIMARY KEY, v text DEFAULT repeat('x', 150000));
CREATE TABLE joiner (id int PRIMARY KEY, v text);
CREATE TABLE leaver (id int PRIMARY KEY, v text);
CREATE TABLE unsent (id int PRIMARY KEY, v text);
CREATE TABLE unkeyed (id int);
CREATE TABLE unmoved (id int);
CREATE TABLE unattached (id int PRIMARY KEY, v text);
CREATE MATERIALIZED VIEW unviewed AS SELECT v FROM unsent;
CREATE PUBLICATION pub FOR TABLE t, whole, parts, probe, leaver WITH (publish_via_partition_root);

-- A negative id conflicts only after its row was inserted speculatively, because the index's function moves its key.
CREATE SEQUENCE calls;
CREATE FUNCTION moving(id int) RETURNS int LANGUAGE sql IMMUTABLE
AS $$ SELECT CASE WHEN id < 0 AND nextval('public.calls') > 1 THEN 1 ELSE id END $$;
CREATE TABLE racing (id int, v text);
CREATE UNIQUE INDEX ON racing (moving(id));
CREATE TABLE unracing (LIKE racing INCLUDING ALL);
ALTER PUBLICATION pub ADD TABLE racing;
SQL
my $has_schemas = $node->pg_version >= 15;
query($node, 'CREATE SCHEMA s');
query($node, 'ALTER PUBLICATION pub ADD TABLES IN SCHEMA s') if $has_schemas;
foreach my $mode (@modes)
{
	create_pipeline($node, "lt_$mode",
		publication => 'pub',
		options     => {
			envelope   => 'plain', snapshot => 'none', topic_partitions => 1,
			operations => [qw(insert update delete truncate)]
		});
	query($node, "CALL kafka.pause('lt_$mode')");
}

my $file   = $node->basedir . '/rows';
my $probes = 0;
my $open   = Session->new($node, 'postgres');

sub in_open
{
	my ($sql) = @_;
	my (undef, $error) = $open->run($sql);

	die $error if defined $error;
	return;
}

# The beginning of a transaction that makes it large, and the end that shows how many changes it has had
my $large = q(BEGIN; INSERT INTO unkeyed SELECT generate_series(1, 3000););
sub probe { $probes++; return 'INSERT INTO probe DEFAULT VALUES;'; }

# Returns the statements for a published table and for one that isn't.
sub both
{
	my ($sql, @tables) = @_;
	return join '', map { $sql =~ s/%t/$_/gr } @tables ? @tables : qw(t unsent);
}

# Rows with and without TOASTed values, by every kind of WAL record
query($node,
	"COPY (SELECT i, noise(CASE WHEN i % 3 = 0 THEN 5000 ELSE 64 END, i) FROM generate_series(201, 400) i) TO '$file'");
query($node, $large
	  . both('INSERT INTO %t SELECT i, noise(32 + i % 2 * 5000, i) FROM generate_series(1, 100) i;')
	  . both("COPY %t FROM '$file';")
	  . both('INSERT INTO %t SELECT i, noise(4000, -i) FROM generate_series(50, 150) i '
		  . 'ON CONFLICT (id) DO UPDATE SET v = excluded.v;')
	  . both('UPDATE %t SET v = noise(3000, id) WHERE id % 5 = 0; DELETE FROM %t WHERE id % 7 = 0;')
	  . both(<<'SQL', qw(racing unracing))
INSERT INTO %t SELECT i, noise(4000, i) FROM generate_series(1, 50) i ON CONFLICT DO NOTHING;
SELECT setval('calls', 1, false);
INSERT INTO %t VALUES (-1, noise(4000, 0)) ON CONFLICT DO NOTHING;
INSERT INTO %t VALUES (51, 'after the failed speculation');
SQL
	  . 'INSERT INTO whole SELECT i, noise(12000, i), 0 FROM generate_series(1, 5) i;'
	  . 'UPDATE whole SET w = 1; DELETE FROM whole WHERE id = 2;'
	  . 'DELETE FROM unkeyed WHERE id < 100;'
	  . probe() . 'COMMIT');

# Subtransactions: nested, rolled back, failing between their chunks and their row, with DDL, TRUNCATE and messages.
# Only the last DDL is rolled back: PostgreSQL fails an assertion if a transaction uses the place of an aborted
# catalog row again.
query($node, 'CREATE TABLE unfit (id int, v text, w char(8130)); ALTER TABLE unfit ALTER w SET STORAGE PLAIN');
query($node, <<'SQL' . probe() . 'COMMIT');
BEGIN;
DO $$
BEGIN
	FOR i IN 1001 .. 1300 LOOP
		BEGIN
			INSERT INTO unsent VALUES (i, noise(CASE WHEN i % 4 = 0 THEN 4000 ELSE 32 END, i));
			BEGIN
				INSERT INTO t VALUES (i, noise(CASE WHEN i % 6 = 0 THEN 4000 ELSE 32 END, i)) ON CONFLICT DO NOTHING;
				IF i IN (1100, 1150, 1250, 1299) THEN
					EXECUTE format('ALTER TABLE t ADD c%s int DEFAULT %s', i, i);
					TRUNCATE whole;
				END IF;
				IF i % 5 = 1 THEN
					INSERT INTO unfit VALUES (i, noise(4000, i), '');
				END IF;
				UPDATE t SET v = 'updated' WHERE id = i - 2;
				DELETE FROM t WHERE id = i - 10 AND i % 2 = 0;
			EXCEPTION WHEN program_limit_exceeded THEN
				INSERT INTO t VALUES (-i, 'instead');
			END;
			PERFORM 1 / (i % 3);
		EXCEPTION WHEN division_by_zero THEN
		END;
	END LOOP;
END $$;
SQL
query($node, $large . join('', map { <<"SQL" } @modes) . probe() . 'COMMIT');
SAVEPOINT a; SELECT kafka.produce('lt_$_.messages', 'rolled back', pipeline => 'lt_$_'); ROLLBACK TO a;
SELECT kafka.produce('lt_$_.messages', 'kept', pipeline => 'lt_$_'); INSERT INTO unkeyed VALUES (1);
SQL

# A subtransaction with a change that is too large to be packed, between dropped ones
query($node, $large . <<'SQL' . 'SAVEPOINT b; INSERT INTO unkeyed VALUES (2);' . probe() . 'COMMIT');
INSERT INTO unkeyed VALUES (1);
SAVEPOINT a;
INSERT INTO unkeyed VALUES (1);
CREATE TABLE unwhole AS SELECT 1 AS id, repeat('x', 2000000) AS v;
ALTER TABLE unwhole REPLICA IDENTITY FULL, ALTER v SET STORAGE EXTERNAL;
UPDATE unwhole SET v = v || 'y';
UPDATE unwhole SET id = 2;
INSERT INTO unkeyed VALUES (1);
SQL

# Files that the transaction itself makes, and tables that join in it
query($node, $large . both("TRUNCATE %t; COPY %t (id, v) FROM '$file';") . <<'SQL' . probe() . 'COMMIT');
ALTER TABLE t ALTER id TYPE bigint;
UPDATE t SET v = 'rewritten' WHERE id < 300;
ALTER TABLE unsent ALTER id TYPE bigint;
UPDATE unsent SET v = 'rewritten' WHERE id < 300;
REFRESH MATERIALIZED VIEW unviewed;
CREATE TABLE uncopied AS SELECT * FROM unsent;
CREATE TABLE s.created AS SELECT generate_series(1, 100) AS id;
CREATE MATERIALIZED VIEW s.unviewed AS SELECT * FROM s.created;
INSERT INTO unmoved SELECT generate_series(1, 100);
ALTER TABLE unmoved SET SCHEMA s;
INSERT INTO s.unmoved SELECT generate_series(1, 100);
CREATE TABLE part_2 PARTITION OF parts FOR VALUES FROM (1000) TO (2000);
INSERT INTO parts SELECT i, 'both partitions' FROM generate_series(900, 1100) i;
INSERT INTO unattached SELECT i, 'before' FROM generate_series(2000, 2100) i;
ALTER TABLE parts ATTACH PARTITION unattached FOR VALUES FROM (2000) TO (3000);
INSERT INTO unattached SELECT i, 'attached' FROM generate_series(2101, 2200) i;
INSERT INTO joiner SELECT i, 'before' FROM generate_series(1, 100) i;
ALTER PUBLICATION pub ADD TABLE joiner;
INSERT INTO joiner SELECT i, 'joined' FROM generate_series(101, 200) i;
SQL

# Others commit, change the catalog, roll back and prepare beside an open transaction, and a table leaves the
# publication.
in_open("BEGIN; INSERT INTO leaver VALUES (0, 'published')");
query($node, 'ALTER PUBLICATION pub DROP TABLE leaver');
in_open("INSERT INTO leaver SELECT i, 'left' FROM generate_series(1, 3000) i");
query($node, $large . "INSERT INTO t (id, v) SELECT i, 'rolled back' FROM generate_series(5001, 5100) i; ROLLBACK");
query($node,
	$large . "SAVEPOINT a; INSERT INTO t (id, v) VALUES (5200, 'prepared');" . probe() . "PREPARE TRANSACTION 'kept'");
query($node, $large . "INSERT INTO t (id, v) VALUES (5201, 'rolled back'); PREPARE TRANSACTION 'undone'");
query($node, "COMMIT PREPARED 'kept'");
query($node, "ROLLBACK PREPARED 'undone'");
foreach my $i (1 .. 3)
{
	query($node, "CREATE TABLE unneeded_$i ()");
	query($node, "ALTER TABLE whole ADD c$i int DEFAULT $i");
	query($node, "DROP TABLE unneeded_$i");
	in_open("SAVEPOINT a; INSERT INTO parts VALUES ($i, 'beside'); INSERT INTO unkeyed VALUES ($i)");
}
in_open("INSERT INTO whole (id) VALUES (100);" . probe() . 'COMMIT');

# A crash cuts a large transaction off.
in_open($large . "INSERT INTO t (id, v) VALUES (5300, 'crashed')");
query($node, "INSERT INTO t (id, v) VALUES (5301, 'before the crash')");
crash($node);
$node->start;
query($node, 'CHECKPOINT');
query($node, $large . "INSERT INTO t (id, v) VALUES (5302, 'last'); COMMIT");

my $end = query($node, 'SELECT pg_current_wal_flush_lsn()');

sub set_mode
{
	my ($mode) = @_;

	query($node, "ALTER SYSTEM SET transactional_kafka.test_reorder = '$mode'");
	$node->reload;
	wait_until { query($node, 'SHOW transactional_kafka.test_reorder') eq $mode } "mode $mode";
	return;
}

# Returns true if the pipeline has stopped, and false if it has read everything.
sub stops
{
	my ($name) = @_;

	return 'stopped' eq wait_until
	{
		query($node, "SELECT CASE WHEN state = 'failed' THEN 'stopped' WHEN read_lsn >= '$end' THEN 'read' END "
			  . "FROM kafka.stat_pipelines WHERE pipeline = '$name'");
	}
	"the end of $name";
}

sub as_text
{
	my ($record) = @_;

	return join ' ', map { $_ // '' } $record->{key}, $record->{payload}, @{ $record->{header_list} };
}

sub records
{
	my ($name) = @_;

	return {
		map { $_ => [ map { as_text($_) } consume("$name.$_") ] }
		  'messages', 's.created', 's.unmoved', map { "public.$_" } qw(t whole parts racing joiner leaver)
	};
}

sub wrong_guesses { return logged($node, qr/pipeline "$_[0]" restarts: it has passed over changes/); }

# The reference stops at each probe, and stores its number.
set_mode('never');

# The call fails if the worker has reached the next probe before the call sees it run.
sub go_on_by
{
	my ($procedure) = @_;

	eval { query($node, "CALL kafka.$procedure('lt_never')"); 1 } or $@ =~ /"lt_never" has stopped \(failed\)/ or die $@;
	return;
}
go_on_by('resume');
go_on_by('skip') while stops('lt_never');
all_sent($node, 'lt_never');
query($node, q(CALL kafka.pause('lt_never')));
is(query($node, q(SELECT count(*) FROM kafka.skipped)), $probes, 'the reference has skipped each probe');
my $expected = records('lt_never');
is_deeply(
	{ map { $_ => scalar @{ $expected->{$_} } } qw(messages public.racing public.joiner public.leaver public.parts) },
	{ messages => 1, 'public.racing' => 51, 'public.joiner' => 100, 'public.leaver' => 1, 'public.parts' => 304 },
	'... and has sent what was published');
is(@{ $expected->{'s.created'} } + @{ $expected->{'s.unmoved'} }, $has_schemas ? 200 : 0, '... also by its schema');
is(query($node, q(SELECT last_value > 1 FROM calls)), 't', '... also after a failed speculative insertion');

# The others get these skips. They would stop if a probe had another number.
query($node, <<'SQL');
INSERT INTO kafka.skipped_change
SELECT (jsonb_populate_record(s, jsonb_build_object('pipeline_id', p.pipeline_id))).*
FROM kafka.skipped_change s JOIN kafka.pipeline p ON p.pipeline_id <> s.pipeline_id
SQL
foreach my $mode (@modes[ 1 .. $#modes ])
{
	my $name = "lt_$mode";

	set_mode($mode);

	# One process ends amid the first transaction, after its first pack.
	set_failpoint($node, 'after-append:wait@200') if $mode eq 'spill';
	query($node, "CALL kafka.resume('$name')");
	if ($mode eq 'spill')
	{
		wait_until { logged($node, qr/fail-point "after-append" waits/) } 'the fail-point';
		wait_until { query($node, "SELECT phase FROM kafka.stat_progress_decoding") eq 'sending' } 'the replay';
		my $pid = worker_pid($node, $name);
		query($node, "SELECT pg_terminate_backend($pid)");
		set_failpoint($node, '');
		wait_until { (worker_pid($node, $name) // $pid) != $pid } 'the next worker';
	}
	ok(!stops($name), "$mode: the probes have the same numbers") or diag pipeline_field($node, $name, 'reason');
	all_sent($node, $name);
	query($node, "CALL kafka.pause('$name')");
	is_deeply(records($name), $expected, "$mode: the same records");
	is(wrong_guesses($name), $mode eq 'drop_all' ? 1 : 0, "$mode: restarts because of a wrong guess");
	is(query($node, "SELECT last_error FROM kafka.stat_pipelines WHERE pipeline = '$name'"), '', "$mode: no failure")
	  unless $mode eq 'spill';
	next if $mode eq 'drop_all';
	is(query($node,
			"SELECT filtered_changes_total > 5000, spilled_bytes_total > 0 "
			  . "FROM kafka.metrics WHERE pipeline = '$name'"),
		$mode eq 'spill' ? 't|t' : 't|f', "$mode: what was filtered and spilled");
}

done_testing();
