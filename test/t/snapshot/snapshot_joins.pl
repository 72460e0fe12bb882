# Tables that join a pipeline, leave it, come back, or are published in another way, at awkward moments. What the stream
# doesn't send of them must be copied, so that the topic always ends up as the table.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $node = new_node('main');
create_server($node);

# From PostgreSQL 15 on publications can have schemas, column lists and row filters. Before, a publication of all tables
# replaces that of a schema. So its pipeline is dropped before other tests create tables.
my $has_schemas = $node->pg_version >= 15;

sub tables_in
{
	my ($schema) = @_;
	return $has_schemas ? "TABLES IN SCHEMA $schema" : 'ALL TABLES';
}

# Waits until the pipeline has copied the table, and sent everything.
sub await_copies
{
	my ($pipeline, $table) = @_;

	wait_until
	{
		query($node, "SELECT count(*) FROM kafka.snapshot s JOIN kafka.pipeline USING (pipeline_id) WHERE name = '$pipeline' AND \"table\" = '$table'::regclass AND finished_at IS NOT NULL")
	}
	"the copy of $table";
	settle($node, $pipeline);
	return;
}

# What a consumer has in the end of the columns id and v, and of the table
sub compare
{
	my ($table, $topic, $name, $columns) = @_;
	my @columns = @{ $columns || [ 'id', 'v' ] };
	my %row;

	foreach my $record (consume($topic))
	{
		my $value = defined $record->{payload} ? value($record) : next;
		$value->{op} eq 'd' ? delete $row{ $value->{before}{id} } : ($row{ $value->{after}{id} } = join '|', map { $_ // '' } @{ $value->{after} }{@columns});
	}
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is(join("\n", map { $row{$_} } sort { $a <=> $b } keys %row), query($node, 'SELECT ' . join(', ', @columns) . " FROM $table ORDER BY id"), $name);
	return;
}

# The number of events with this op
sub count_op
{
	my ($op, $topic) = @_;
	return scalar grep { $_ eq $op } values_of('op', consume($topic));
}

subtest 'tables that were filled before they were published' => sub {
	my $tables = tables_in('s');
	query($node, <<"SQL");
CREATE TABLE root (id int PRIMARY KEY, v int) PARTITION BY RANGE (id);
CREATE TABLE root1 PARTITION OF root FOR VALUES FROM (0) TO (100);
CREATE TABLE log (id serial PRIMARY KEY, v int);
CREATE SCHEMA s;
CREATE TABLE s.first (id int PRIMARY KEY, v int);
CREATE PUBLICATION ps FOR $tables;
SQL
	create_pipeline($node, 'own', tables => [ 'root', 'log' ], options => { snapshot => 'initial' });
	create_pipeline($node, 'named', publication => 'ps', options => { snapshot => 'initial' });
	await_copies('own', $_) foreach 'root1', 'log';
	await_copies('named', 's.first');

	query($node, <<'SQL');
BEGIN;
CREATE TABLE root2 (LIKE root INCLUDING ALL);
INSERT INTO root2 SELECT i, i FROM generate_series(100, 105) i;
ALTER TABLE root ATTACH PARTITION root2 FOR VALUES FROM (100) TO (200);
COMMIT;
BEGIN;
CREATE TABLE root3 (LIKE root INCLUDING ALL) PARTITION BY RANGE (id);
SAVEPOINT s;
CREATE TABLE root3a PARTITION OF root3 FOR VALUES FROM (200) TO (250);
INSERT INTO root3 SELECT i, i FROM generate_series(200, 205) i;
RELEASE s;
ALTER TABLE root ATTACH PARTITION root3 FOR VALUES FROM (200) TO (300);
COMMIT;
SQL
	await_copies('own', $_) foreach 'root2', 'root3a';
	compare('root', 'own.public.root', 'partitions that were created, filled and attached in one transaction');

	query($node, <<'SQL');
BEGIN;
INSERT INTO log (v) VALUES (1);
SAVEPOINT s;
CREATE TABLE months (id int PRIMARY KEY, v int) PARTITION BY RANGE (id);
CREATE TABLE months1 PARTITION OF months FOR VALUES FROM (0) TO (100);
INSERT INTO months VALUES (1, 1), (2, 2);
RELEASE s;
SELECT kafka.add_table('own', 'months');
COMMIT;
SQL
	await_copies('own', 'months1');
	compare('months', 'own.public.months', 'add_table() of a table that was filled behind a savepoint');

	query($node, 'BEGIN; CREATE TABLE moved (id int PRIMARY KEY, v int); INSERT INTO moved VALUES (1, 1); ALTER TABLE moved SET SCHEMA s; COMMIT');
	await_copies('named', 's.moved');
	compare('s.moved', 'named.s.moved', 'a table that was created, filled and moved to a published schema in one transaction');

	query($node, 'CREATE SCHEMA s2; CREATE TABLE r (id int PRIMARY KEY, v int) PARTITION BY RANGE (id)');
	my $migration = $node->background_psql('postgres', on_error_stop => 1);
	$migration->query_safe('BEGIN; INSERT INTO log (v) VALUES (1)');
	query($node, 'CREATE TABLE s2.other (id int PRIMARY KEY, v int); CREATE TABLE r1 PARTITION OF r FOR VALUES FROM (0) TO (100)');
	query($node, 'INSERT INTO s2.other VALUES (1, 1); INSERT INTO r VALUES (1, 1)');
	$migration->query_safe('ALTER PUBLICATION ps ADD TABLES IN SCHEMA s2') if $has_schemas;
	$migration->query_safe(q(SELECT kafka.add_table('own', 'r'); COMMIT));
	$migration->quit;
	await_copies('named', 's2.other');
	await_copies('own', 'r1');
	compare('s2.other', 'named.s2.other', 'a schema that was published by a transaction that is older than its table');
	compare('r', 'own.public.r', 'add_table() by a transaction that is older than the partition');
};

subtest 'tables that are rewritten before their copy' => sub {
	query($node, 'CREATE TABLE rewritten (id int PRIMARY KEY, v int); INSERT INTO rewritten VALUES (1, 1), (2, 2)');
	my $older = $node->background_psql('postgres', on_error_stop => 1);
	$older->query_safe('BEGIN; INSERT INTO log (v) VALUES (1)');
	query($node, q(SELECT kafka.add_table('own', 'rewritten')));
	query($node, 'ALTER TABLE rewritten ALTER v TYPE bigint');
	$older->query_safe('GRANT SELECT ON rewritten TO PUBLIC; COMMIT');
	$older->quit;
	await_copies('own', 'rewritten');
	compare('rewritten', 'own.public.rewritten', 'an older transaction has written the table\'s row in pg_class since');
};

# Waits until the pipeline "more" knows that the table is to be copied, or has copied it.
sub await_request
{
	my ($table) = @_;

	wait_until { query($node, "SELECT joined IS NOT NULL OR finished_at IS NOT NULL FROM kafka.snapshot JOIN kafka.pipeline USING (pipeline_id) "
		  . "WHERE name = 'more' AND \"table\" = '$table'::regclass") eq 't' } "the copy of $table to be taken up";
	return;
}

subtest 'publications that change amid open transactions' => sub {
	query($node, q(CREATE TABLE more (id int PRIMARY KEY, v int); CREATE TABLE late (id int PRIMARY KEY, v int)));

	# The slot waits for the transactions that are open, and then for those that are open by then.
	my @sessions = map { $node->background_psql('postgres', on_error_stop => 1) } 1 .. 3;
	my $await = sub {
		my $pid = $_[0]->query_safe('SELECT pg_backend_pid()');
		wait_until { query($node, "SELECT count(*) FROM pg_locks WHERE NOT granted AND $pid = ANY (pg_blocking_pids(pid))") } 'the slot to wait';
	};
	$sessions[0]->query_safe('BEGIN; INSERT INTO log (v) VALUES (1)');
	query($node, 'CREATE PUBLICATION pm FOR TABLE more');
	my $call = background_sql($node, q(CALL kafka.create_pipeline('more', 'kafka', publication => 'pm')));
	$await->($sessions[0]);
	$sessions[1]->query_safe('BEGIN; INSERT INTO log (v) VALUES (1)');
	$sessions[0]->query_safe('COMMIT');
	$await->($sessions[1]);
	$sessions[2]->query_safe('BEGIN; INSERT INTO late VALUES (1, 1); INSERT INTO more VALUES (2, 2)');
	query($node, 'ALTER PUBLICATION pm ADD TABLE late');
	$sessions[1]->query_safe('COMMIT');
	$call->{run}->finish;
	await_request('late');
	$sessions[2]->query_safe('COMMIT');
	await_copies('more', 'late');
	compare('late', 'more.public.late', 'a table that is added while the slot is made');

	await_copies('more', 'more');
	is(join(' ', values_of('op', consume('more.public.more'))), 'c', 'a row of a table that was published while an older transaction was open comes once');
	query($node, q(ALTER PUBLICATION pm SET (publish = 'update, delete')));
	$sessions[2]->query_safe('BEGIN; INSERT INTO more VALUES (1, 1)');
	query($node, $_) foreach q(ALTER PUBLICATION pm SET (publish = 'insert, update, delete')), q(SELECT kafka.resync('more', 'more'));
	await_request('more');
	$sessions[2]->query_safe('COMMIT');
	$_->quit foreach @sessions;
	await_copies('more', 'more');
	compare('more', 'more.public.more', 'resync() after the publication has got more operations');
	query($node, q(CALL kafka.drop_pipeline('more', force => true)));
};

subtest 'tables that the stream has whole' => sub {
	query($node, 'CREATE TABLE s.born (id int PRIMARY KEY, v int); INSERT INTO s.born VALUES (1, 1)');
	query($node, 'BEGIN; CREATE TABLE root4 PARTITION OF root FOR VALUES FROM (300) TO (400); INSERT INTO root VALUES (300, 1); COMMIT');
	await_copies('named', 's.born');
	await_copies('own', 'root4');
	compare('s.born', 'named.s.born', 'a table that was created in a published schema');
	is(count_op('r', 'named.s.born'), 0, '… is not copied');
	is(scalar(grep { $_->{op} eq 'r' && $_->{after}{id} == 300 } map { value($_) } consume('own.public.root')), 0, 'nor is a partition of a published table');

	# Nobody looks meanwhile.
	query($node, $_) foreach q(CALL kafka.pause('named')), 'CREATE TABLE s.paused (id int PRIMARY KEY, v int)', 'INSERT INTO s.paused VALUES (1, 1)', q(CALL kafka.resume('named'));
	await_copies('named', 's.paused');
	is(join(' ', values_of('op', consume('named.s.paused'))), 'c', 'nor one that was created while the pipeline was paused');

	query($node, 'CREATE TABLE added (id int PRIMARY KEY, v int); INSERT INTO added VALUES (1, 1)');
	query($node, q(SELECT kafka.add_table('own', 'added')));
	query($node, 'INSERT INTO added VALUES (2, 2)');
	await_copies('own', 'added');
	is(join(' ', sort(values_of('after.id', consume('own.public.added')))), '1 2', 'a row that is written after add_table() comes once');
	query($node, q(CALL kafka.drop_pipeline('named', force => true)));
};

subtest 'tables that leave and come back' => sub {
	query($node, 'CREATE TABLE back (id int PRIMARY KEY, v int); INSERT INTO back VALUES (1, 1); CREATE PUBLICATION pb FOR TABLE back' . ($has_schemas ? ', TABLES IN SCHEMA s' : ''));
	create_pipeline($node, 'back', publication => 'pb', options => { snapshot => 'initial' });
	await_copies('back', 'back');

	# Waits until so many snapshots of the table have begun, and the last has ended. An earlier one may be given up.
	my $await = sub {
		my ($table, $times) = @_;
		wait_until { logged($node, qr/pipeline "back" copies table \Q$table\E from block 0 /) >= $times } "copy $times of $table";
		await_copies('back', $table);
	};
	query($node, 'ALTER PUBLICATION pb DROP TABLE back; INSERT INTO back VALUES (2, 2); UPDATE back SET v = 3 WHERE id = 1; ALTER PUBLICATION pb ADD TABLE back');
	$await->('public.back', 2);
	compare('back', 'back.public.back', 'ALTER PUBLICATION … DROP and ADD within a moment');
	query($node, $_) foreach q(CALL kafka.pause('back')), 'ALTER PUBLICATION pb DROP TABLE back', 'INSERT INTO back VALUES (4, 4)', 'ALTER PUBLICATION pb ADD TABLE back', q(CALL kafka.resume('back'));
	$await->('public.back', 3);
	compare('back', 'back.public.back', 'the same while the pipeline is paused');
	if ($has_schemas)
	{
		await_copies('back', 's.born');
		query($node, 'ALTER TABLE s.born SET SCHEMA public; INSERT INTO born VALUES (2, 2); ALTER TABLE born SET SCHEMA s');
		$await->('s.born', 2);
		compare('s.born', 'back.s.born', 'a table that was in another schema');
		query($node, 'ALTER TABLE s.born SET UNLOGGED; INSERT INTO s.born VALUES (3, 3); ALTER TABLE s.born SET LOGGED');
		$await->('s.born', 3);
		compare('s.born', 'back.s.born', 'a table that was unlogged');
	}

	query($node, q(CREATE TABLE long (id int PRIMARY KEY, v int, pad text); ALTER TABLE long ALTER pad SET STORAGE PLAIN; INSERT INTO long SELECT i, i, repeat('x', 1900) FROM generate_series(1, 600) i));
	my $log = -s $node->logfile;
	set_failpoint($node, 'snapshot-chunk:wait@1');
	query($node, $_) foreach q(CALL kafka.pause('back')), 'ALTER PUBLICATION pb ADD TABLE long', q(CALL kafka.resume('back'));
	wait_until { logged($node, qr/"snapshot-chunk" waits/, $log) } 'the first blocks';
	query($node, 'ALTER PUBLICATION pb DROP TABLE long');
	$log = -s $node->logfile;
	set_failpoint($node, 'snapshot-chunk:wait@4');
	wait_until { logged($node, qr/"snapshot-chunk" waits/, $log) } 'more blocks';
	query($node, 'ALTER PUBLICATION pb ADD TABLE long');
	set_failpoint($node, '');
	$await->('public.long', 2);
	compare('long', 'back.public.long', 'a table that was away during its copy');
	query($node, q(CALL kafka.drop_pipeline('back', force => true)));
};

# From PostgreSQL 19 on a publication of all tables can leave out some of them.
subtest 'tables that are excepted for a while' => sub {
	my $ours = query($node, q(SELECT string_agg('TABLE ' || oid::regclass, ', ') FROM pg_class WHERE relnamespace = 'kafka'::regnamespace AND relkind = 'r'));
	my $await = sub {
		my ($table, $times, $name) = @_;
		wait_until { logged($node, qr/pipeline "away" has copied table public\.$table:/) == $times } "copy $times of $table";
		await_copies('away', $table);
		compare($table, "away.public.$table", $name);
	};

	query($node, "CREATE TABLE away (id int PRIMARY KEY, v int); INSERT INTO away VALUES (1, 1); CREATE PUBLICATION pe FOR ALL TABLES EXCEPT ($ours)");
	create_pipeline($node, 'away', publication => 'pe', options => { snapshot => 'initial' });
	await_copies('away', 'away');
	query($node, $_) foreach q(CALL kafka.pause('away')), "ALTER PUBLICATION pe SET ALL TABLES EXCEPT ($ours, TABLE away)", 'INSERT INTO away VALUES (2, 2)',
	  "ALTER PUBLICATION pe SET ALL TABLES EXCEPT ($ours)", q(CALL kafka.resume('away'));
	$await->('away', 2, 'while the pipeline is paused');
	query($node, $_) foreach 'CREATE TABLE excepted (id int PRIMARY KEY, v int)', "ALTER PUBLICATION pe SET ALL TABLES EXCEPT ($ours, TABLE excepted)", 'INSERT INTO excepted VALUES (1, 1)';
	settle($node, 'away');
	query($node, "ALTER PUBLICATION pe SET ALL TABLES EXCEPT ($ours)");
	$await->('excepted', 1, 'a table that was created meanwhile');
	query($node, q(CALL kafka.drop_pipeline('away', force => true); DROP PUBLICATION pe));
} if query($node, 'SHOW server_version_num') >= 190000;

subtest 'set_table() before the copy' => sub {
	my %cases = (
		operations => [ '{"operations": ["insert"]}', '{"operations": null}' ],
		!$has_schemas ? () : (
			where => [ '{"where": "id > 5"}', '{"where": null}' ],
			columns => [ '{"columns": ["id"]}', '{"columns": null}' ]));
	my @names = sort keys %cases;
	my $log = -s $node->logfile;
	my $tables = join ',', map { "s_$_" } @names;
	my $options = join ', ', map { qq("s_$_": $cases{$_}[0]) } @names;

	query($node, "CREATE TABLE s_$_ (id int PRIMARY KEY, v int); INSERT INTO s_$_ SELECT i, i FROM generate_series(1, 10) i") foreach @names;
	set_failpoint($node, 'after-started:wait');
	my $call = background_sql($node, qq(CALL kafka.create_pipeline('set', 'kafka', '{$tables}', options => '{"tables": {$options}}')));
	wait_until { logged($node, qr/"after-started" waits/, $log) } 'a pipeline that has not copied anything';
	query($node, "UPDATE s_$_ SET v = 0 WHERE id <= 3") foreach @names;
	query($node, "SELECT kafka.set_table('set', 's_$_', '$cases{$_}[1]')") foreach @names;
	set_failpoint($node, '');
	$call->{run}->finish;
	foreach (@names)
	{
		await_copies('set', "s_$_");
		compare("s_$_", "set.public.s_$_", "$_: rows that were updated before are complete");
	}
};

subtest 'another topic during the copy' => sub {
	my $ids = sub { my %ids = map { $_ => 1 } values_of('after.id', consume($_[0])); return join ' ', sort { $a <=> $b } keys %ids; };
	my $all = join ' ', 1 .. 100;

	# Lets a pipeline copy the first blocks of a table, and returns a function that lets it go on.
	my $begin_copy = sub {
		my ($pipeline, $table, %options) = @_;
		my $log = -s $node->logfile;

		set_failpoint($node, 'snapshot-chunk:wait@1');
		create_pipeline($node, $pipeline, tables => [$table], options => { snapshot => 'initial', topic_partitions => 1, %options });
		wait_until { logged($node, qr/"snapshot-chunk" waits/, $log) } "the first blocks of $table";
		return;
	};

	query($node, <<'SQL');
CREATE SCHEMA old;
CREATE TABLE topics (id int PRIMARY KEY, pad text);
ALTER TABLE topics ALTER pad SET STORAGE PLAIN;
INSERT INTO topics SELECT i, repeat('x', 1900) FROM generate_series(1, 100) i;
CREATE TABLE old.t (LIKE topics INCLUDING ALL);
INSERT INTO old.t TABLE topics;
CREATE TABLE events (id int PRIMARY KEY, aggregatetype text DEFAULT 'renamed', aggregateid text, type text, payload text);
ALTER TABLE events ALTER payload SET STORAGE PLAIN;
INSERT INTO events (id, aggregateid, type, payload) SELECT id, id, 'x', pad FROM topics;
SQL
	$begin_copy->('topics', 'topics');
	my $call = background_sql($node, q(SELECT kafka.set_table('topics', 'topics', '{"topic": "topics_new"}')));
	wait_until { query($node, q(SELECT count(*) FROM kafka.pipeline_table WHERE options ? 'topic')) } 'the new topic';
	set_failpoint($node, '');
	$call->{run}->finish;
	await_copies('topics', 'topics');
	is($ids->('topics_new'), $all, 'a topic that set_table() has given has all rows');

	$begin_copy->('schemas', 'old.t');
	my $session = $node->background_psql('postgres', on_error_stop => 1);
	$session->query_safe(q(BEGIN; SET LOCAL client_min_messages = error; ALTER SCHEMA old RENAME TO new; SELECT kafka.add_table('schemas', 'log')));
	query($node, 'INSERT INTO old.t VALUES (101)');
	$session->query_safe('COMMIT');
	$session->quit;
	set_failpoint($node, '');
	wait_until { logged($node, qr/pipeline "schemas" has copied table new.t:/) } 'the copy under the new name';
	await_copies('schemas', 'new.t');
	is($ids->('schemas.new.t'), "$all 101", '… and one that a schema\'s new name brings, also those that are written meanwhile');

	$begin_copy->('events', 'events', tables => { events => { route => 'outbox' } });
	query($node, 'ALTER TABLE events RENAME TO happenings');
	set_failpoint($node, '');
	await_copies('events', 'happenings');
	is(scalar(consume('outbox.event.renamed')), 100, 'the events of an outbox that is renamed come once');

	query($node, 'CREATE TABLE waits (id int PRIMARY KEY); INSERT INTO waits VALUES (1)');
	$session = $node->background_psql('postgres', on_error_stop => 1);
	$session->query_safe('BEGIN; INSERT INTO log (v) VALUES (1)');
	query($node, q(SELECT kafka.add_table('topics', 'waits')));
	query($node, 'INSERT INTO waits VALUES (2)');
	all_sent($node, 'topics');
	query($node, q(BEGIN; SELECT kafka.set_table('topics', 'waits', '{"topic": "waits_new"}'); SELECT kafka.resync('topics', 'waits'); COMMIT));
	$session->query_safe('COMMIT');
	$session->quit;
	settle($node, 'topics');
	is($ids->('waits_new'), '1 2', 'a table whose copy waits for older transactions is copied with what was sent to the old topic');
};

subtest 'the option snapshot changes' => sub {
	query($node, 'CREATE SCHEMA later; CREATE PUBLICATION pl FOR ' . tables_in('later') . '; CREATE TABLE later.t (id int PRIMARY KEY, v int); INSERT INTO later.t VALUES (1, 1), (2, 2)');
	create_pipeline($node, 'later', publication => 'pl', options => { snapshot => 'none' });
	query($node, 'INSERT INTO later.t VALUES (3, 3)');
	query($node, q(SELECT kafka.alter_pipeline('later', '{"snapshot": "initial"}')));
	await_copies('later', 'later.t');
	compare('later.t', 'later.later.t', 'from "none" to "initial": a table that is younger than the publication is copied');
	query($node, q(CALL kafka.drop_pipeline('later', force => true)));

	my $log = -s $node->logfile;
	query($node, 'CREATE TABLE never (id int PRIMARY KEY, v int); INSERT INTO never VALUES (1, 1)');
	set_failpoint($node, 'after-started:wait');
	my $call = background_sql($node, q(CALL kafka.create_pipeline('never', 'kafka', '{never}')));
	wait_until { logged($node, qr/"after-started" waits/, $log) } 'a pipeline that has not copied anything';
	query($node, q(SELECT kafka.alter_pipeline('never', '{"snapshot": "none"}')));
	set_failpoint($node, '');
	$call->{run}->finish;
	query($node, 'INSERT INTO never VALUES (2, 2)');
	settle($node, 'never');
	is(query($node, q(SELECT count(*) FROM kafka.snapshot JOIN kafka.pipeline USING (pipeline_id) WHERE name = 'never')), 0, 'from "initial" to "none": no copy waits any more');
	is(join(' ', values_of('op', consume('never.public.never'))), 'c', '… and only changes are sent');
};

subtest 'a published table becomes a partition' => sub {
	query($node, 'CREATE SCHEMA v; CREATE PUBLICATION pv FOR ' . tables_in('v') . ' WITH (publish_via_partition_root); CREATE TABLE v.root (id int PRIMARY KEY, v int) PARTITION BY RANGE (id); CREATE TABLE v.leaf (LIKE v.root INCLUDING ALL); INSERT INTO v.leaf VALUES (1, 1), (2, 2)');
	create_pipeline($node, 'via', publication => 'pv', options => { snapshot => 'initial' });
	await_copies('via', 'v.leaf');
	query($node, 'ALTER TABLE v.root ATTACH PARTITION v.leaf FOR VALUES FROM (0) TO (100)');
	wait_until { logged($node, qr/pipeline "via" has copied table v.leaf:/) == 2 } 'its second copy';
	await_copies('via', 'v.leaf');
	compare('v.root', 'via.v.root', 'the topic of its root has its rows');
	query($node, q(CALL kafka.drop_pipeline('via', force => true)));
};

# The short tier has this in snapshot_states.pl, for a table that the pipeline had from the start.
subtest 'accept_position() during the copy of a table that joined later' => sub {
	query($node, q(CREATE TABLE acc (id int PRIMARY KEY, v int, pad text DEFAULT repeat('x', 1500)); ALTER TABLE acc ALTER pad SET STORAGE PLAIN; INSERT INTO acc SELECT i, 1 FROM generate_series(1, 200) i));
	create_pipeline($node, 'acc', tables => ['log'], options => { snapshot => 'initial' });
	my $log = -s $node->logfile;
	set_failpoint($node, 'snapshot-chunk:wait@1');
	query($node, q(SELECT kafka.add_table('acc', 'acc')));
	wait_until { logged($node, qr/"snapshot-chunk" waits/, $log) } 'the first blocks';
	my $pause = background_sql($node, q(CALL kafka.pause('acc')));
	wait_until { query($node, q(SELECT NOT enabled FROM kafka.pipeline WHERE name = 'acc')) eq 't' } 'the order to pause';
	set_failpoint($node, '');
	$pause->{run}->finish;
	query($node, 'UPDATE acc SET v = 2 WHERE id > 100');
	query($node, q(SELECT pg_replication_slot_advance(slot_name, pg_current_wal_lsn()) FROM pg_replication_slots WHERE slot_name LIKE 'tk\_%\_' || (SELECT pipeline_id FROM kafka.pipeline WHERE name = 'acc')));
	$node->psql('postgres', q(CALL kafka.resume('acc')));
	is(state($node, 'acc'), 'slot_lost', 'the pipeline has lost WAL');
	query($node, q(CALL kafka.accept_position('acc', pg_current_wal_lsn())));
	await_copies('acc', 'acc');
	compare('acc', 'acc.public.acc', 'rows that were updated in what is left out are copied');
} if is_check_all();

done_testing();
