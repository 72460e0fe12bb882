# A table comes and goes, and its columns and rows are chosen anew, while others write to it: in transactions that are open
# for long, have savepoints, or are prepared; while the pipeline's process is ended, and while it is paused.  Each
# transaction is sent as the pipeline was when it committed, nothing is lost and nothing comes twice.
#
# How do we know what must be in Kafka?  A second pipeline has all tables all the time.  Each change writes a mark in its own
# transaction, so the second pipeline's records say in which order marks and rows have committed.  TK_SEED=… repeats the
# changes, and TK_CHANGES=… says how many there are.
use strict;
use warnings;

use IPC::Run ();
use JSON::PP ();
use Manual qw(read_section);
use Test::More;
use TransactionalKafka;

use PostgreSQL::Test::Utils;

# An automatic repair would send rows again after a change of their columns.
use_options(auto_repair => 'off');

seed();
my $changes = $ENV{TK_CHANGES} || by_tier(6, 16);

my $node = new_node('main', "max_prepared_transactions = 10\nmax_wal_senders = 5");
my $selects = query($node, 'SHOW server_version_num') >= 150000;    # columns and rows
create_server($node);
query($node, <<'SQL');
CREATE TABLE t (id bigserial PRIMARY KEY, version int NOT NULL DEFAULT 0, secret text DEFAULT 's');
CREATE TABLE marks (id serial PRIMARY KEY, options text);
CREATE PUBLICATION everything FOR TABLE t, marks;
SQL

# Without snapshots, because a table that comes back would be copied, and the test compares changes alone.
my %options = (snapshot => 'none', envelope => 'plain', topic_partitions => 1, checkpoint_interval => '20ms');
create_pipeline($node, 'reference', publication => 'everything', options => \%options);
create_pipeline($node, 'comes', options => \%options);

# Receives and flushes WAL, and never says that it has applied some.
sub start_standby
{
	my $directory = "$PostgreSQL::Test::Utils::tmp_check/received";
	mkdir $directory or die "$directory: $!";
	my $run = IPC::Run::start([ 'pg_receivewal', '--synchronous', '-D', $directory, '-d', $node->connstr('postgres') . ' application_name=received' ],
		'<', \undef, '>', \my $output, '2>', \my $errors);

	query($node, q(ALTER SYSTEM SET synchronous_standby_names = 'received'));
	$node->reload;
	wait_until { query($node, q(SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync' AND flush_lsn IS NOT NULL)) } 'the standby';
	return $run;
}

#
# The writers
#
my $loop = <<'SQL';
DO $$
DECLARE new bigint;
BEGIN
	WHILE to_regclass('enough') IS NULL LOOP
		INSERT INTO t DEFAULT VALUES RETURNING id INTO new;
		PERFORM pg_sleep(random() * 0.03);
		BEGIN
			UPDATE t SET version = 1 WHERE id = new;
			IF random() < 0.3 THEN
				RAISE EXCEPTION 'rolled back to the savepoint';
			END IF;
		EXCEPTION WHEN raise_exception THEN NULL;
		END;
		DELETE FROM t WHERE id = new AND id % 5 = 0;
		COMMIT;
	END LOOP;
END $$
SQL

sub start_writers
{
	query($node, 'DROP TABLE IF EXISTS enough');
	return map { background_sql($node, $loop) } 1 .. 3;
}

sub stop_writers
{
	query($node, 'CREATE TABLE enough ()');
	foreach (@_)
	{
		$_->{run}->finish or die "a writer has failed: $_->{errors}";
	}
	return;
}

sub more_rows
{
	my $before = query($node, 'SELECT last_value FROM t_id_seq');
	wait_until { query($node, "SELECT last_value > $before + 15 FROM t_id_seq") eq 't' } 'more rows';
	return;
}

#
# The changes.  A mark holds the options that the table has from then on; null: it is not part of the pipeline.
#
my $json = JSON::PP->new->canonical;
my $current;    # the options as committed
my @ways = ('COMMIT', 'ROLLBACK', 'COMMIT', 'ROLLBACK TO before', 'COMMIT');
my $made = 0;

sub one_of { return $_[ int rand @_ ]; }

sub make_change
{
	# Without columns and rows, set_table() would change nothing and wait for nobody.
	my $next = $current && (!$selects || rand() < 0.4) ? undef : { topic => 'tables_t' };
	my $prepared = 'prepared_' . query($node, q(SELECT nextval('t_id_seq')));
	my $way = $ways[ $made++ % @ways ];

	if ($next && $selects)
	{
		my $columns = one_of(undef, [ 'id', 'version' ], { except => ['version'] });
		my $where = one_of(undef, 'id % 2 = 0', 'id % 3 > 0');
		$next->{columns} = $columns if $columns;
		$next->{where} = $where if $where;
	}
	my %set = $next ? (columns => undef, where => undef, %$next) : ();
	delete @set{ 'columns', 'where' } unless $selects;
	my $call =
		!$next ? "kafka.remove_table('comes', 't')"
	  : $current ? "kafka.set_table('comes', 't', " . quote($json->encode(\%set)) . ')'
	  : "kafka.add_table('comes', 't', " . quote($json->encode($next)) . ')';

	# A table that returns would keep the columns hidden that it has lacked before.
	my $reveal = $next && !$current ?
	  q(SELECT kafka.unmask('comes', NULL, array_agg(DISTINCT "column"::text)) FROM kafka.hidden_name
		WHERE mask IS NOT NULL HAVING count(*) > 0;) : '';
	my $mark = $next ? quote($json->encode($next)) : 'NULL';

	# A transaction that is prepared meanwhile: the change has to wait for it, and it is no part of what the change begins.
	query($node, "BEGIN; INSERT INTO t DEFAULT VALUES; PREPARE TRANSACTION '$prepared'");
	my $change = background_sql($node, <<"SQL");
BEGIN;
INSERT INTO t (version) VALUES (100);
SAVEPOINT before;
$reveal
SELECT $call;
INSERT INTO marks (options) VALUES ($mark);
INSERT INTO t (version) VALUES (101);
$way;
COMMIT;
SQL
	wait_until { query($node, q(SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE '%INTO marks%')) }
	'the change to wait';
	more_rows() if rand() < 0.3;
	query($node, "COMMIT PREPARED '$prepared'");
	$change->{run}->finish or die "the change has failed: $change->{errors}";
	note("$way of $call");
	$current = $next if $way eq 'COMMIT';
	return;
}

my @writers = start_writers();
foreach (1 .. $changes)
{
	more_rows();
	make_change();
	terminate_worker($node, 'comes') if rand() < 0.2;
}
more_rows();

# The same while the pipeline is paused: what it sends later goes by the publications as they were.
query($node, q(CALL kafka.pause('comes')));
foreach (1 .. $changes / 2)
{
	more_rows();
	make_change();
}
stop_writers(@writers);
$node->stop('immediate');
$node->start;
query($node, q(CALL kafka.resume('comes')));
all_sent($node, $_) foreach qw(reference comes);

#
# The comparison
#
sub order { my ($record) = @_; return map { $record->{headers}->{$_} } qw(pg.lsn pg.seq); }

sub shown
{
	my ($record, $options) = @_;
	my $value = value($record);
	my $columns = $options->{columns};
	my %except = ref $columns eq 'HASH' ? map { $_ => 1 } @{ $columns->{except} } : ();

	if ($value)
	{
		my @names = grep { !$except{$_} } ref $columns eq 'ARRAY' ? @$columns : keys %$value;
		$value = { map { $_ => $value->{$_} } @names };
	}
	return join ' ', $record->{headers}->{'pg.op'}, $record->{key}, $json->encode({ value => $value });
}

sub is_selected
{
	my ($record, $options) = @_;
	my ($id) = $record->{key} =~ /(\d+)/;

	return 1 unless $options->{where};
	return $options->{where} eq 'id % 2 = 0' ? $id % 2 == 0 : $id % 3 > 0;
}

my @all = sort { (order($a))[0] <=> (order($b))[0] || (order($a))[1] <=> (order($b))[1] }
  map { consume("reference.public.$_") } qw(t marks);
my ($options, @expected, $marks);
foreach my $record (@all)
{
	if ($record->{topic} eq 'reference.public.marks')
	{
		my $text = value($record)->{options};
		$options = defined $text ? $json->decode($text) : undef;
		$marks++;
	}
	elsif ($options && is_selected($record, $options))
	{
		push @expected, shown($record, $options);
	}
}
my @sent = map { shown($_, {}) } consume('tables_t');
cmp_ok($marks, '>=', 3, "the table has come, gone or changed $marks times");
cmp_ok(scalar @expected, '>', 100, '… and ' . @expected . ' of ' . @all . ' records belong to the pipeline');
is_deeply(\@sent, \@expected, 'exactly these are in Kafka, in order');
is(scalar(() = consume('comes.public.t')), 0, '… and none is where it would go without its options');
is(query($node, q(SELECT count(*) FROM (SELECT FROM pg_publication_rel r JOIN pg_publication p ON p.oid = prpubid WHERE pubname ~ '^tk_'
	GROUP BY prrelid, split_part(pubname, '_', 2) HAVING count(DISTINCT coalesce(to_jsonb(r) ->> 'prattrs', '')) > 1) t)), 0,
	'the publications of each pipeline agree');

# The worker must not read such a transaction while nobody could say how its definition is from then on.
fails_with($node, q(BEGIN; SELECT kafka.add_table('comes', 'marks'); PREPARE TRANSACTION 'p'),
	qr/cannot PREPARE a transaction that has changed a pipeline/, 'a change is not prepared');

#
# Operations of several tables change at the same time, while others write to these tables in any order. Nobody deadlocks.
#
query($node, 'CREATE TABLE x (id bigserial PRIMARY KEY); CREATE TABLE y (id bigserial PRIMARY KEY); DROP TABLE enough');
query($node, "SELECT kafka.add_table('comes', '$_')") foreach qw(x y);
my @crossing = map { background_sql($node, <<"SQL") } [ 'x', 'y' ], [ 'y', 'x' ];
DO \$\$
BEGIN
	WHILE to_regclass('enough') IS NULL LOOP
		INSERT INTO $_->[0] DEFAULT VALUES;
		PERFORM pg_sleep(0.002);
		INSERT INTO $_->[1] DEFAULT VALUES;
		COMMIT;
		PERFORM pg_sleep(0.002); -- on a busy machine the tables would never be free without this
	END LOOP;
END \$\$
SQL
foreach my $operations ('insert', 'insert, update', 'insert, delete', 'insert, update, delete')
{
	query($node, "SELECT kafka.alter_pipeline('comes', '{\"operations\": \"$operations\"}')");
}
stop_writers(@crossing);
is(logged($node, qr/deadlock detected/), 0, 'tables are changed together without a deadlock');
all_sent($node, 'comes');
foreach my $table (qw(x y))
{
	my @rows = split /\n/, query($node, "SELECT id FROM $table ORDER BY id");
	is_deeply([ sort { $a <=> $b } values_of('id', consume("comes.public.$table")) ], \@rows, "… and $table has all of its " . @rows . ' rows');
}

#
# The topic of a new table
#
query($node, <<'SQL');
SELECT kafka.alter_pipeline('comes', '{"create_topics": false}');
CREATE TABLE later (id int PRIMARY KEY);
BEGIN;
INSERT INTO later VALUES (1);
SELECT kafka.add_table('comes', 'later', '{"topic": "tables_later"}');
INSERT INTO later VALUES (2);
COMMIT;
SQL
is_stopped($node, 'comes', 'failed', 'topic "tables_later" does not exist and create_topics is false');
create_topic('tables_later');
query($node, q(CALL kafka.resume('comes')));
is_deeply([ values_of('id', consume_until('tables_later', 1)) ], [2], 'a new table has its topic before its first row, which is the first after add_table()');

#
# A transaction that adds a table and writes to it may be read before its session is done with the commit: here that waits
# for a standby that never applies anything.  The rows have to wait for the new definition, which says their topic.
#
my $standby = start_standby();
query($node, q(CREATE USER MAPPING FOR CURRENT_USER SERVER kafka OPTIONS ("sasl.username" 'anybody'); CREATE TABLE held (id int PRIMARY KEY)));
my $log = -s $node->logfile;
my $held = background_sql($node, <<'SQL');
BEGIN;
SET LOCAL synchronous_commit = remote_apply;
SELECT kafka.add_table('comes', 'held', '{"topic": "tables_held"}');
INSERT INTO held VALUES (1);
COMMIT;
SQL
my $waiting = q(FROM pg_stat_activity WHERE wait_event = 'SyncRep');
wait_until { query($node, "SELECT count(*) $waiting") } 'the commit to wait for the standby';
create_topic('tables_held');
wait_until { logged($node, qr/pipeline "comes" waits for transaction \d+, which changes its definition/, $log) }
'the pipeline to read the commit';

# Another change that concerns the pipeline starts its process anew, which must wait for the same transaction.
$log = -s $node->logfile;
with_new_worker { query($node, 'DROP USER MAPPING FOR CURRENT_USER SERVER kafka') } $node, 'comes';
wait_until { logged($node, qr/pipeline "comes" waits for transaction \d+, which changes its definition/, $log) }
'the next process to read the commit';
query($node, "SELECT pg_cancel_backend(pid) $waiting");
$held->{run}->finish;
query($node, q(ALTER SYSTEM RESET synchronous_standby_names));
$node->reload;
$standby->signal('INT');
$standby->finish;
is_deeply([ values_of('id', consume_until('tables_held', 1)) ], [1], 'a row that was written with add_table() goes by its options');

#
# The example in doc/tables.md, as it is written there
#
SKIP: {
	skip 'columns and rows can be chosen from PostgreSQL 15 on', 5 unless $selects;
	my ($example) = read_section('tables', 'Add or remove a table') =~ /^```sql\n(.*?)^```/ms;
	$example =~ s/'shop'/'comes'/g;
	like(query($node, $example), qr/^customers\|comes\.public\.customers\|\{id\}\|\{id,country\}\|\|\{insert,update,delete\}$/m,
		'the example of the documents works');

	# What the documents say about conditions
	query($node, <<'SQL');
SELECT kafka.alter_pipeline('comes', '{"create_topics": null}');
CREATE TABLE moves (id int PRIMARY KEY, v int);
ALTER TABLE moves REPLICA IDENTITY FULL;
SELECT kafka.add_table('comes', 'moves', '{"where": "100 / v > 0"}');
INSERT INTO moves VALUES (1, 1);
UPDATE moves SET v = -1;
UPDATE moves SET v = 2;
SQL
	all_sent($node, 'comes');
	is_deeply([ map { $_->{headers}->{'pg.op'} } consume('comes.public.moves') ], [ 'c', 'd', 'c' ], 'a row that leaves the condition is deleted, and one that comes is inserted');
	query($node, 'INSERT INTO moves VALUES (2, 0)');

	# The pipeline has hidden columns before, so it shows only the SQLSTATE of a division by zero.
	is_stopped($node, 'comes', 'failed', q(can't be decoded: error 22012));
	query($node, q(CALL kafka.skip('comes')));
}

#
# A dump has the tables as they are now
#
query($node, $selects ? q(SELECT kafka.set_table('comes', 'later', '{"where": "id > 1", "columns": ["id"]}')) : 'SELECT');
query($node, q(SELECT kafka.remove_table('comes', 't'))) if $current;
my $shows = q(SELECT "table", topic, columns, filter, operations FROM kafka.pipeline_tables WHERE pipeline = 'comes' ORDER BY "table"::text);
my $dump = "$PostgreSQL::Test::Utils::tmp_check/tables.dump";
$node->command_ok([ 'pg_dump', '-Fc', '-f', $dump, '-d', $node->connstr('postgres') ], 'pg_dump works');
query($node, 'CREATE DATABASE restored');
$node->command_ok([ 'pg_restore', '--exit-on-error', '-d', $node->connstr('restored'), $dump ], '… and what it wrote can be restored');
is(query($node, $shows, database => 'restored'), query($node, $shows), '… with the tables of its pipelines');
like(query($node, $shows), qr/^later\|tables_later\|/m, '… which are those that were added and not removed');

done_testing();
