# Existing rows are copied whatever happens to their tables and to the pipeline meanwhile: none is lost in silence, and nobody
# waits for the copy.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $node = new_node('main');
create_server($node);

# Checks that each of the rows 1 .. $n is there; with $once: by one record.
sub has_rows
{
	my ($topic, $n, $once, $name) = @_;
	my %seen;

	$seen{$_}++ foreach values_of('after.id', consume($topic));
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is(scalar(grep { $seen{$_} } 1 .. $n), $n, $name);
	is(scalar(grep { $_ > 1 } values %seen), 0, '… each once') if $once;
	return;
}

# Creates a pipeline that waits at a fail-point.
sub create_waiting
{
	my ($pipeline, $tables, $failpoint, $server, $options) = @_;
	my $log = -s $node->logfile;

	$server ||= 'kafka';
	$options ||= '';

	set_failpoint($node, "$failpoint:wait");
	my $call = background_sql($node, qq(CALL kafka.create_pipeline('$pipeline', '$server', '{$tables}', options => '{"snapshot": "initial"$options}')));
	wait_until { logged($node, qr/"\Q$failpoint\E" waits/, $log) } "fail-point $failpoint";
	return $call;
}

sub go_on
{
	my ($call) = @_;

	set_failpoint($node, '');
	$call->{run}->finish or die $call->{errors};
	return;
}

# A rewrite gives all rows the transaction id of the ALTER TABLE, and decoding sends nothing for it.
query($node, 'CREATE TABLE slot (id int PRIMARY KEY, v int); INSERT INTO slot SELECT i, i FROM generate_series(1, 100) i');
my $call = create_waiting('st_slot', 'slot', 'after-slot-create');
query($node, 'ALTER TABLE slot ALTER v TYPE bigint');
go_on($call);
settle($node, 'st_slot');
has_rows('st_slot.public.slot', 100, 1, 'a table that is rewritten when its slot was just made');

query($node, <<'SQL');
CREATE TABLE early (id int PRIMARY KEY, v int);
INSERT INTO early SELECT i, i FROM generate_series(1, 100) i;
CREATE TABLE midway (id int PRIMARY KEY, v int, pad text DEFAULT repeat('x', 1500));
ALTER TABLE midway ALTER pad SET STORAGE PLAIN;
INSERT INTO midway SELECT i, i FROM generate_series(1, 200) i;
CREATE TABLE toasted (id int PRIMARY KEY, v int, large text);
ALTER TABLE toasted ALTER large SET STORAGE EXTERNAL;
INSERT INTO toasted SELECT i, i, repeat('x', 5000) FROM generate_series(1, 10) i;
SQL
query($node, q(CALL kafka.pause('st_slot')));
query($node, q(SELECT kafka.add_table('st_slot', 'early')));
query($node, 'ALTER TABLE early ALTER v TYPE bigint');
query($node, q(SELECT kafka.add_table('st_slot', 'toasted')));
query($node, 'UPDATE toasted SET v = 0 WHERE id <= 4');
query($node, q(CALL kafka.resume('st_slot')));
settle($node, 'st_slot');
has_rows('st_slot.public.early', 100, 1, '… while its copy waits');
is(scalar(grep { length(value($_)->{after}{large}) == 5000 } consume('st_slot.public.toasted')), 10,
	'updates that come before the copy begins have the large values that they left alone');

my $log = -s $node->logfile;
set_failpoint($node, 'snapshot-chunk:wait@1');
query($node, q(SELECT kafka.add_table('st_slot', 'midway')));
wait_until { logged($node, qr/"snapshot-chunk" waits/, $log) } 'the first blocks';
query($node, 'ALTER TABLE midway ALTER v TYPE bigint');
set_failpoint($node, '');
settle($node, 'st_slot');
has_rows('st_slot.public.midway', 200, 0, '… after its first blocks were copied');

# Tables are numbered in the order of their copies.  A number that was used is never used again.
query($node, "CREATE TABLE n$_ (id int PRIMARY KEY); INSERT INTO n$_ VALUES (1)") foreach 1 .. 3;
create_pipeline($node, 'st_numbers', tables => [ 'n1', 'n2' ], options => { snapshot => 'initial' });
query($node, q(SELECT kafka.remove_table('st_numbers', 'n2')));
query($node, q(SELECT kafka.remove_table('st_numbers', 'n1')));
wait_until { query($node, q(SELECT count(*) FROM kafka.snapshot WHERE "table" IN ('n1'::regclass, 'n2'::regclass))) eq '0' } 'forgotten copies';
query($node, q(CALL kafka.pause('st_numbers')));
query($node, q(SELECT kafka.add_table('st_numbers', 'n3')));
my $slot = q(SELECT slot_name FROM pg_replication_slots WHERE slot_name LIKE 'tk\_%\_' || (SELECT pipeline_id FROM kafka.pipeline WHERE name = 'PIPELINE'));
query($node, 'SELECT pg_drop_replication_slot((' . $slot =~ s/PIPELINE/st_numbers/r . '))');
$node->psql('postgres', q(CALL kafka.resume('st_numbers')));
query($node, q(CALL kafka.accept_position('st_numbers', pg_current_wal_lsn())));
settle($node, 'st_numbers');
has_rows('st_numbers.public.n3', 1, 1, 'a table that joins before a new slot is made');

# What accept_position() leaves out may have replaced rows that were still to be copied.
query($node, q(CREATE TABLE accepted (LIKE midway INCLUDING ALL); INSERT INTO accepted SELECT i, 1 FROM generate_series(1, 200) i));
$log = -s $node->logfile;
set_failpoint($node, 'snapshot-chunk:wait@1');
create_pipeline($node, 'st_accepted', tables => ['accepted'], options => { snapshot => 'initial' });
wait_until { logged($node, qr/"snapshot-chunk" waits/, $log) } 'the first blocks';
my $pause = background_sql($node, q(CALL kafka.pause('st_accepted')));
wait_until { query($node, q(SELECT NOT enabled FROM kafka.pipeline WHERE name = 'st_accepted')) eq 't' } 'the order to pause';
go_on($pause);
query($node, 'UPDATE accepted SET v = 2 WHERE id > 100');
query($node, 'SELECT pg_replication_slot_advance((' . $slot =~ s/PIPELINE/st_accepted/r . '), pg_current_wal_lsn())');
$node->psql('postgres', q(CALL kafka.resume('st_accepted')));
is(state($node, 'st_accepted'), 'slot_lost', 'a slot that was advanced is noticed during a copy');
query($node, q(CALL kafka.accept_position('st_accepted', pg_current_wal_lsn())));
settle($node, 'st_accepted');
has_rows('st_accepted.public.accepted', 200, 0, 'rows that were updated in what accept_position() left out');

# A pipeline that sends no updates still has all rows.
query($node, 'CREATE TABLE inserts (id int PRIMARY KEY, v int); INSERT INTO inserts SELECT i, i FROM generate_series(1, 100) i');
$call = create_waiting('st_inserts', 'inserts', 'after-started', undef, ', "operations": ["insert"]');
query($node, 'INSERT INTO inserts VALUES (101, 0); UPDATE inserts SET v = 0 WHERE id <= 40');
go_on($call);
settle($node, 'st_inserts');
has_rows('st_inserts.public.inserts', 101, 1, 'rows that are updated before they are copied, without updates in the stream');
is(scalar(grep { $_ eq 'r' } values_of('op', consume('st_inserts.public.inserts'))), 100, '… as existing rows');

# What commits just before the last rows are read comes by the stream after them, which must still know of the copy.
sub resync_with
{
	my ($pipeline, $table, $sql) = @_;
	my $from = -s $node->logfile;

	set_failpoint($node, 'snapshot-begun:wait');
	query($node, "SELECT kafka.resync('$pipeline', '$table')");
	wait_until { logged($node, qr/"snapshot-begun" waits/, $from) } "the copy of $table to begin";
	query($node, $sql);
	set_failpoint($node, '');
	settle($node, $pipeline);
	return;
}
resync_with('st_inserts', 'inserts', 'UPDATE inserts SET v = 1000 WHERE id <= 40');
my %newest = map { value($_)->{after}{id} => value($_)->{after}{v} } consume('st_inserts.public.inserts');
is(scalar(grep { ($newest{$_} || 0) == 1000 } 1 .. 40), 40, '… also if they are updated at the last moment');
resync_with('st_slot', 'toasted', 'UPDATE toasted SET v = 1000 WHERE id <= 4');
is(scalar(grep { value($_)->{after}{v} == 1000 && length(value($_)->{after}{large}) == 5000 } consume('st_slot.public.toasted')), 4,
	'… and rows with large values have them');

# An outbox's rows are events. Each comes once, also if its row is updated.
query($node, <<'SQL');
CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text NOT NULL, aggregateid text, type text, payload jsonb);
INSERT INTO outbox SELECT i, 'st', i, 'Happened', jsonb_build_object('id', i) FROM generate_series(1, 3) i;
SQL

# The only copy must be that of the resync below.
create_pipeline($node, 'st_outbox', tables => ['outbox'], options => { snapshot => 'none', operations => ['insert'], topic_partitions => 1 });
query($node, q(SELECT kafka.set_table('st_outbox', 'outbox', '{"route": "outbox"}')));
settle($node, 'st_outbox');
resync_with('st_outbox', 'outbox', q(INSERT INTO outbox VALUES (4, 'st', 4, 'Happened', '{"id": 4}'); UPDATE outbox SET type = 'Seen' WHERE id IN (2, 4)));
settle($node, 'st_outbox');
is_deeply([ sort { $a <=> $b } values_of('id', consume('outbox.event.st')) ], [ 1, 2, 3, 4 ],
	'an existing row of an outbox that is updated before its copy is sent');

# A table that stays locked doesn't keep the others waiting.
query($node, "CREATE TABLE l$_ (id int PRIMARY KEY); INSERT INTO l$_ VALUES (1)") foreach 1 .. 3;
$call = create_waiting('st_locked', 'l1,l2,l3', 'after-started');
my $lock = $node->background_psql('postgres', on_error_stop => 1);
$lock->query_safe('BEGIN; LOCK TABLE l2');
go_on($call);
consume_until('st_locked.public.l3', 1, settle => 0);
is(scalar(consume('st_locked.public.l2')), 0, 'a table is copied while the one before is locked');
$lock->query_safe('COMMIT');
$lock->quit;
settle($node, 'st_locked');
has_rows('st_locked.public.l2', 1, 1, '… which comes later');

# The WAL may end at the end of a page, behind which nothing is written yet.
query($node, 'CREATE TABLE page (id int PRIMARY KEY); INSERT INTO page VALUES (1)');
$log = -s $node->logfile;

# The record of this commit takes 48 bytes. The long tier also allows for other sizes.
foreach my $commit (is_check_all() ? (40, 48, 56, 64) : 48)
{
	$call = create_waiting('st_page', 'page', 'after-started');
	$lock = $node->background_psql('postgres', on_error_stop => 1);
	$lock->query_safe('BEGIN; LOCK TABLE page');
	go_on($call);
	$lock->query_safe(<<"SQL");
DO \$\$
DECLARE room int;
BEGIN
	LOOP
		room := 8192 - (pg_current_wal_insert_lsn() - '0/0')::numeric % 8192 - $commit;
		EXIT WHEN room BETWEEN 400 AND 7000;
		PERFORM pg_logical_emit_message(false, 'x', repeat('z', 500));
	END LOOP;
	PERFORM pg_logical_emit_message(false, 'x', repeat('y', room - 24 - 5 - 26));
END \$\$;
COMMIT
SQL
	$lock->quit;
	settle($node, 'st_page');
	query($node, q(CALL kafka.drop_pipeline('st_page', force => true)));
}
is(logged($node, qr/flush request|flush past end/, $log), 0, 'a copy at the end of a page of the WAL flushes no more than there is');

# While Kafka doesn't answer, the worker has no lock on the table and no snapshot.
my $broker = start_broker('own');
create_server($node, name => 'own', broker => $broker->address, options => { 'queue.buffering.max.kbytes' => 2000 });
query($node, <<'SQL');
CREATE TABLE away (id int PRIMARY KEY, large text);
ALTER TABLE away ALTER large SET STORAGE EXTERNAL;
INSERT INTO away SELECT i, repeat('x', 100000) FROM generate_series(1, 100) i;
SQL
$call = create_waiting('st_away', 'away', 'after-started', 'own');
$broker->suspend;
go_on($call);
wait_for_state($node, 'st_away', 'retrying');
query($node, q(SET lock_timeout = '180s'; ALTER TABLE away ADD new int));
is(query($node, 'SELECT backend_xmin FROM pg_stat_activity WHERE pid = ' . worker_pid($node, 'st_away')), '', 'rows that wait for Kafka hold up neither DDL nor VACUUM');
$broker->resume;
settle($node, 'st_away');
is(scalar(consume('st_away.public.away', broker => $broker->address)), 100, '… and are sent then');

done_testing();
