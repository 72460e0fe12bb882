# Sessions lock what belongs to a table whose rows are being copied: the index of its TOAST table, or a type. The copy waits
# for them, and nobody else does. Large values that can't be read while a change is decoded come later.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $node = new_node('main');
create_server($node);
query($node, <<'SQL');
CREATE TYPE address AS (city text);
CREATE TABLE large (id int PRIMARY KEY, body text);
ALTER TABLE large ALTER body SET STORAGE EXTERNAL;
INSERT INTO large SELECT i, repeat('x', 5000) FROM generate_series(1, 10) i;
CREATE TABLE people (id int PRIMARY KEY, addresses address[]);
INSERT INTO people VALUES (1, ARRAY[ROW('Oslo')::address]);
CREATE TABLE other (id serial PRIMARY KEY);
SQL

# Most cases take a lock first, and then cause a copy or rule one out. An initial snapshot would have sent the rows before.
my %no_initial = (snapshot => 'none');

# The rows of a table that have come as existing ones
sub copied
{
	return grep { value($_)->{op} eq 'r' } consume("$_[0].public.$_[1]");
}

sub waits_for
{
	return query($node, "SELECT waits_for FROM kafka.stat_progress_snapshots WHERE pipeline = '$_[0]' AND \"table\" = '$_[1]'::regclass");
}

foreach my $case ([ 'REINDEX TABLE large', 'large', 10 ], [ 'ALTER TYPE address ADD ATTRIBUTE street text', 'people', 1 ])
{
	my ($command, $table, $rows) = @$case;
	my $pipeline = "locks_$table";

	create_pipeline($node, $pipeline, tables => [ $table, 'other' ], options => { %no_initial, topic_partitions => 1 });
	my $session = $node->background_psql('postgres', on_error_stop => 1);
	$session->query_safe("BEGIN; $command");
	query($node, "SELECT kafka.resync('$pipeline', '$table')");
	wait_until { waits_for($pipeline, $table) =~ /lock/ } "$command to hold up the copy";
	query($node, 'INSERT INTO other DEFAULT VALUES');
	is(query($node, "SELECT kafka.wait_for(pipeline => '$pipeline', timeout => '300s')"), 't', "$command: changes of other tables are sent meanwhile");
	is(query($node, q(SELECT count(*) FROM pg_locks WHERE NOT granted)), 0, '… and nobody waits for a lock');

	query($node, "SELECT kafka.cancel_snapshot('$pipeline')");
	wait_until { waits_for($pipeline, $table) eq '' } 'the end of the copy';
	query($node, "SELECT kafka.resync('$pipeline', '$table')");
	query($node, "CALL kafka.pause('$pipeline')");
	is(state($node, $pipeline), 'stopped', '… the copy can be cancelled, and the pipeline paused');
	query($node, "CALL kafka.resume('$pipeline')");
	wait_until { waits_for($pipeline, $table) =~ /lock/ } 'the copy to wait again';

	$session->query_safe("ALTER TABLE $table ADD added int; COMMIT");
	$session->quit;
	settle($node, $pipeline);
	is(scalar(copied($pipeline, $table)), $rows, '… and the rows come once the session, which goes on with its migration, is done');
	query($node, "CALL kafka.drop_pipeline('$pipeline', force => true)");
}

#
# Decoding can't avoid the lock on a type, as everywhere in PostgreSQL. But the pipeline can be paused meanwhile.
#
create_pipeline($node, 'locks_type', tables => ['people'], options => { %no_initial, topic_partitions => 1 });
query($node, q(CALL kafka.pause('locks_type')));
query($node, q(INSERT INTO people (id, addresses) VALUES (2, ARRAY[ROW('Rome', 'Via Appia')::address])));
my $session = $node->background_psql('postgres', on_error_stop => 1);
$session->query_safe('BEGIN; ALTER TYPE address ADD ATTRIBUTE zip text');
query($node, q(CALL kafka.resume('locks_type')));
wait_until { query($node, q(SELECT count(*) FROM pg_locks WHERE NOT granted)) } 'decoding to wait for the type';
query($node, q(CALL kafka.pause('locks_type')));
is(state($node, 'locks_type'), 'stopped', 'a pipeline that waits for the lock on a type can be paused');
$session->query_safe('COMMIT');
$session->quit;
query($node, q(CALL kafka.drop_pipeline('locks_type', force => true)));

#
# An UPDATE that gives a row a new key leaves its large value alone, and so the WAL doesn't have it
#

# The ids in a topic, with the length of their last value
sub lengths
{
	my ($pipeline, $table) = @_;
	my %last;

	foreach my $row (grep { $_ } map { value($_)->{after} } grep { defined $_->{payload} } consume("$pipeline.public.$table"))
	{
		$last{ $row->{id} } = length $row->{body};
	}
	return join ' ', map { "$_:$last{$_}" } sort { $a <=> $b } keys %last;
}

sub expected
{
	return query($node, "SELECT string_agg(id || ':' || length(body), ' ' ORDER BY id) FROM $_[0]");
}

sub create_keyed
{
	my ($table, $rows) = @_;

	$rows ||= 30;
	query($node, "CREATE TABLE $table (id int PRIMARY KEY, body text); ALTER TABLE $table ALTER body SET STORAGE EXTERNAL; "
		  . "INSERT INTO $table SELECT i, repeat('x', 5000) FROM generate_series(1, $rows) i");
	return;
}

create_keyed('reindexed');
create_pipeline($node, 'locks_reindexed', tables => ['reindexed'], options => { %no_initial, topic_partitions => 1 });
query($node, q(CALL kafka.pause('locks_reindexed')));
query($node, 'UPDATE reindexed SET id = id + 100');
query($node, 'REINDEX TABLE CONCURRENTLY reindexed');
query($node, q(CALL kafka.resume('locks_reindexed')));
all_sent($node, 'locks_reindexed');
is(lengths('locks_reindexed', 'reindexed'), expected('reindexed'), 'rows with new keys have their large values after REINDEX CONCURRENTLY');

# A wait of one second for each of these rows would outlast all_sent().
create_keyed($_, 400) foreach 'emptied', 'unsent';
create_pipeline($node, 'locks_emptied', tables => ['emptied'], options => { %no_initial, topic_partitions => 1, checkpoint_max_records => 10 });
query($node, q(CALL kafka.pause('locks_emptied')));
query($node, 'UPDATE unsent SET id = id + 1000');
query($node, 'UPDATE emptied SET id = id + 1000');
query($node, q(SELECT pg_logical_emit_message(false, 'noise', repeat('x', 10000000)) FROM generate_series(1, 8)));
query($node, q(INSERT INTO emptied VALUES (5000, 'last')));
$session = $node->background_psql('postgres', on_error_stop => 1);
$session->query_safe('BEGIN; SET LOCAL client_min_messages = error; TRUNCATE emptied, unsent');
query($node, q(CALL kafka.resume('locks_emptied')));
all_sent($node, 'locks_emptied');
like(lengths('locks_emptied', 'emptied'), qr/\b1001:28/,
	'a session that has begun to empty a table delays nobody for long, though large values can\'t be read');
is(query($node, q(SELECT max(transactions) FROM kafka.checkpoints WHERE pipeline = 'locks_emptied')), 1, '… and a backlog still goes into more than one checkpoint');
is(logged($node, qr/will copy the existing rows of table "public.unsent"/), 0, '… and those of a table that isn\'t sent are of no interest');
terminate_worker($node, 'locks_emptied');
$session->query_safe('ROLLBACK');
$session->quit;
settle($node, 'locks_emptied');
is(lengths('locks_emptied', 'emptied'), expected('emptied'),
	'… and the rows come once more when they can be, also after a restart');

# These are other ways to the same request for a copy.
if (is_check_all())
{
	create_keyed('inserted');
	my $log = -s $node->logfile;
	set_failpoint($node, 'after-started:wait');
	my $call = background_sql($node, q(CALL kafka.create_pipeline('locks_inserted', 'kafka', '{inserted}', options => '{"operations": ["insert"], "topic_partitions": 1}')));
	wait_until { logged($node, qr/"after-started" waits/, $log) } 'the start';
	query($node, 'UPDATE inserted SET id = id + 100 WHERE id > 10');
	$session = $node->background_psql('postgres', on_error_stop => 1);
	$session->query_safe('BEGIN; SET LOCAL client_min_messages = error; TRUNCATE inserted');
	set_failpoint($node, '');
	$call->{run}->finish;
	consume_until('locks_inserted.public.inserted', 20, settle => 0);
	$session->query_safe('ROLLBACK');
	$session->quit;
	settle($node, 'locks_inserted');
	is(lengths('locks_inserted', 'inserted'), expected('inserted'),
		'so do existing rows that the stream sends, because they were updated before their copy');

	# The same for a table that has joined and waits for older transactions: its copy would leave out what was written since.
	create_keyed('waiting');
	create_pipeline($node, 'locks_waiting', tables => ['other'], options => { %no_initial, topic_partitions => 1, snapshot => 'initial' });
	my $older = $node->background_psql('postgres', on_error_stop => 1);
	$older->query_safe('BEGIN; INSERT INTO other DEFAULT VALUES');
	query($node, q(SELECT kafka.add_table('locks_waiting', 'waiting')));
	query($node, q(CALL kafka.pause('locks_waiting')));
	query($node, 'UPDATE waiting SET id = id + 100');
	$session = $node->background_psql('postgres', on_error_stop => 1);
	$session->query_safe('BEGIN; SET LOCAL client_min_messages = error; TRUNCATE waiting');
	query($node, q(CALL kafka.resume('locks_waiting')));
	all_sent($node, 'locks_waiting');
	$_->query_safe('ROLLBACK'), $_->quit foreach $session, $older;
	settle($node, 'locks_waiting');
	is(lengths('locks_waiting', 'waiting'), expected('waiting'),
		'so do those of a table whose copy waits for older transactions');
}

#
# A migration that goes on for long holds up no other one, though both need repairs
#
query($node, 'CREATE TABLE long_a (id int PRIMARY KEY, v int); CREATE TABLE long_b (LIKE long_a INCLUDING ALL); INSERT INTO long_a VALUES (1, 1); INSERT INTO long_b VALUES (1, 1)');
create_pipeline($node, 'locks_migrations', tables => [ 'long_a', 'long_b' ], options => { %no_initial, topic_partitions => 1, auto_repair => 'all', resend_history => JSON::PP::true });
$session = $node->background_psql('postgres', on_error_stop => 1);
$session->query_safe('BEGIN; ALTER TABLE long_a ALTER v TYPE text');
query($node, q(SET lock_timeout = '180s'; ALTER TABLE long_b ALTER v TYPE text USING v + 1));
is_deeply([ values_of('after.v', consume_until('locks_migrations.public.long_b', 1)) ], [2], 'a table is rewritten and copied while another ALTER TABLE is open');
query($node, q(CALL kafka.pause('locks_migrations')));
$session->query_safe('COMMIT');
$session->quit;
query($node, q(CALL kafka.resume('locks_migrations')));
is_deeply([ values_of('after.v', consume_until('locks_migrations.public.long_a', 1)) ], [1], '… and the other one is copied after its commit');

#
# The rows of an outbox are events, and never come twice for such a reason
#
query($node, <<'SQL');
CREATE TABLE events (id int PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload text);
ALTER TABLE events ALTER payload SET STORAGE EXTERNAL;
INSERT INTO events VALUES (1, 'order', '1', 'placed', repeat('x', 5000));
SQL
create_pipeline($node, 'locks_events', tables => [ 'events', 'other' ], options => { %no_initial, topic_partitions => 1, tables => { events => { route => 'outbox' } } });
query($node, q(CALL kafka.pause('locks_events')));
query($node, 'UPDATE events SET id = 2; INSERT INTO other DEFAULT VALUES');
$session = $node->background_psql('postgres', on_error_stop => 1);
$session->query_safe('BEGIN; SET LOCAL client_min_messages = error; TRUNCATE events');
query($node, q(CALL kafka.resume('locks_events')));
all_sent($node, 'locks_events');
$session->query_safe('ROLLBACK');
$session->quit;
is(query($node, q(SELECT count(*) FROM (TABLE kafka.copy_request) r FULL JOIN kafka.snapshot s USING ("table") WHERE "table" = 'events'::regclass)),
	0, 'an outbox is not copied again');

#
# A block can have more large rows than librdkafka takes. Then the worker has to wait for Kafka in the middle.
#
my $broker = start_broker('own');
create_server($node, name => 'own', broker => $broker->address);
query($node, <<'SQL');
CREATE TABLE wide (id int PRIMARY KEY, body text, pad text);
ALTER TABLE wide ALTER pad SET STORAGE PLAIN;
INSERT INTO wide (id, pad) SELECT i, repeat('x', 2000) FROM generate_series(1, 100) i;    -- full blocks
INSERT INTO wide (id, body) SELECT i, repeat('x', 900000) FROM generate_series(101, 220) i;
SQL
my $log = -s $node->logfile;
set_failpoint($node, 'snapshot-chunk:wait@1');
create_pipeline($node, 'locks_wide', server => 'own', tables => ['wide'], options => { snapshot => 'initial', topic_partitions => 1 });
wait_until { logged($node, qr/"snapshot-chunk" waits/, $log) } 'the first blocks';
$broker->suspend;
set_failpoint($node, '');
wait_until { query($node, q(SELECT count(*) FROM pg_locks WHERE relation = 'wide'::regclass AND pid <> pg_backend_pid())) } 'the copy to lock the table';
query($node, q(SET lock_timeout = '180s'; ALTER TABLE wide ADD added int));
my $failure = qr/^retrying\|pipeline "locks_wide": Kafka failed while/;
ok((wait_until { pipeline_field($node, 'locks_wide', 'state, reason') =~ $failure } 'the failure'),
	'an outage of Kafka during a copy doesn\'t keep the table locked');
$broker->resume;

# The short tier has this with fewer bytes, in snapshot_states.pl.
if (is_check_all())
{
	settle($node, 'locks_wide');
	is(logged($node, qr/pipeline "locks_wide" has copied table public.wide/), 1, '… and the copy goes on after it');
}

done_testing();
