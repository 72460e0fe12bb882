# Before max_slot_wal_keep_size is reached a pipeline passes over its oldest WAL, and later repairs the tables. It passes
# over nothing that a repair can't restore. pipelines/disk_full.pl has the same for the disk.
use strict;
use warnings;

use Hints qw(follow_hint follow_warning_hint);
use Scenario qw(hold_at terminate_and_set_failpoint);
use Test::More;
use TransactionalKafka;
use WalRoom;

# A pipeline gives way when it keeps 12 MB, and would lose its slot at 17 MB.
my $limit = 'max_slot_wal_keep_size';
my $node  = new_small_node('main', "$limit = 16MB\nclient_min_messages = error\n", restart_after_crash => 1);
my $next  = 10;

sub run { return query($node, $_[0]); }

sub use_brokers { return run(qq{ALTER SERVER kafka OPTIONS (SET "bootstrap.servers" '$_[0]')}); }

sub make_pipeline
{
	my ($name, $options) = @_;

	run("CREATE TABLE $name (id int PRIMARY KEY, n int)");
	run("INSERT INTO $name VALUES (1, 0), (2, 0), (3, 0)");
	create_pipeline($node, $name, tables => [$name], options => { topic_partitions => 1, %{ $options // {} } });
	return;
}

sub change_rows
{
	my ($table) = @_;

	$next++;
	run("INSERT INTO $table VALUES ($next, 0)");
	run("UPDATE $table SET n = n + 1 WHERE id = $next");
	run("UPDATE $table SET n = n + 1 WHERE id = $next");
	run("DELETE FROM $table WHERE id = (SELECT min(id) FROM $table)");
	return;
}

sub await_room
{
	wait_until {
		eval { run('SELECT bool_and(retained_wal_bytes < 13.5 * 2 ^ 20 OR wal_obstacle IS NOT NULL) FROM kafka.metrics') eq 't' }
	} 'the pipelines to give way, or to say why not';
	return;
}

sub warned
{
	return run(qq{SELECT string_agg("table" || ' ' || kind, ', ' ORDER BY kind) FROM kafka.warnings WHERE pipeline = '$_[0]'});
}

sub is_restored
{
	my ($name, $what) = @_;

	await_repair($node, $name);
	return is(topic_rows("$name.public.$name"), table_rows($node, $name), $what);
}

# Returns what kafka.check() says about giving way, for these arguments after the server.
sub checked
{
	return run("SELECT state, hint IS NOT NULL, found FROM kafka.check('kafka', $_[0]) WHERE item = 'giving way'");
}

create_server($node);

#
# What no repair restores
#
my %obstacles = (
	gw_produce => [ qr/a record of kafka.produce\(\)/, {}, q{SELECT kafka.produce('gw.events', 'x', pipeline => 'gw_produce')} ],
	gw_message => [ qr/a logical message/, { messages => 'gw' }, q{SELECT pg_logical_emit_message(true, 'gw', 'x')} ],
	gw_outbox  => [ qr/gw_events: it is an outbox/, {},
		q{INSERT INTO gw_events VALUES (gen_random_uuid(), 'gw', '1', 'paid', '1')} ],
	gw_dropped => [ qr/gw_dropped_events: it is an outbox/, {},
		q{INSERT INTO gw_dropped_events VALUES (gen_random_uuid(), 'gw_dropped', '1', 'paid', '2'); DROP TABLE gw_dropped_events} ],
	gw_swapped => [ qr/gw_swapped_events: it is an outbox/, {},
		q{INSERT INTO gw_swapped_events VALUES (gen_random_uuid(), 'gw_swapped', '1', 'paid', '3');
		ALTER TABLE gw_swapped_events RENAME TO gw_old_events; CREATE TABLE gw_swapped_events (LIKE gw_events INCLUDING ALL)} ],
	gw_keyless => [ qr/gw_log: its records have no key/, {}, 'INSERT INTO gw_log VALUES (1)' ],
	gw_rows    => [ qr/auto_repair is not "all"/, { auto_repair => 'rows' } ],
	gw_none    => [ qr/snapshot is "none"/, { snapshot => 'none' } ],
	gw_inserts => [ qr/deletes are not all sent/, { operations => [qw(insert update)] } ],
	gw_expires => [ qr/records of its topic expire/, {} ]);

create_topic('gw_expires.public.gw_expires', { 'cleanup.policy' => 'compact,delete', 'retention.ms' => 86400000 });

# The topic of gw_paused begins with aborted records of its own. They are no keys from before the pipeline.
run('CREATE TABLE gw_paused (id int PRIMARY KEY, n int)');
create_pipeline($node, 'gw_paused', tables => ['gw_paused'], options => { topic_partitions => 1 });
settle($node, 'gw_paused');
set_failpoint($node, 'after-flush:error');
run('INSERT INTO gw_paused VALUES (1, 0), (2, 0), (3, 0)');
wait_until { logged($node, qr/fail-point "after-flush"/) } 'the first records to be aborted';
set_failpoint($node, '');
settle($node, 'gw_paused');
cmp_ok((consume('gw_paused.public.gw_paused'))[0]{offset}, '>', 0, 'a topic begins with aborted records');
is(run(q{SELECT first_offsets IS NULL FROM kafka.written_topic WHERE topic = 'gw_paused.public.gw_paused'}), 't',
	'... which count as no earlier keys');

make_pipeline($_, $obstacles{$_}[1]) foreach sort keys %obstacles;
run(q{CREATE TABLE gw_events (id uuid PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload jsonb);
	CREATE TABLE gw_log (n int); ALTER TABLE gw_log REPLICA IDENTITY FULL;
	CREATE TABLE gw_still (id int PRIMARY KEY); CREATE TABLE gw_unsent (n int)});
run(q{SELECT kafka.add_table('gw_outbox', 'gw_events', '{"route": "outbox"}'), kafka.add_table('gw_keyless', 'gw_log'),
	kafka.add_table('gw_paused', 'gw_still')});
run(qq{CREATE TABLE ${_}_events (LIKE gw_events INCLUDING ALL); SELECT kafka.add_table('$_', '${_}_events', '{"route": "outbox"}')})
  foreach qw(gw_dropped gw_swapped);
foreach my $name ('gw_paused', sort keys %obstacles)
{
	settle($node, $name);
	run("CALL kafka.pause('$name')");
}

# kafka.check() names the tables beforehand, with the obstacles that the metrics show below.
foreach my $name (grep { $_ ne 'gw_produce' } sort keys %obstacles)
{
	like(checked("'$name'") =~ s/\((.*)\): (.*)/$2: $1/r, qr/^ok\|t\|.*$obstacles{$name}[0]/m, "$name: check() foresees it");
}
is(checked(q('gw_paused')), 'ok|f|no table prevents it', 'check() names no table that a repair restores');
run(q{CREATE TABLE gw_ranged (id int PRIMARY KEY) PARTITION BY RANGE (id); CREATE TABLE gw_log2 (LIKE gw_log);
	ALTER TABLE gw_log2 REPLICA IDENTITY FULL; CREATE TABLE gw_loose (id int PRIMARY KEY, n int NOT NULL);
	ALTER TABLE gw_loose REPLICA IDENTITY FULL});
is( checked(q('gw_planned', '{gw_still, gw_log, gw_ranged, gw_log2, gw_loose}',
		options => '{"tables": {"gw_loose": {"key": "n"}}}')) =~ s/^ok\|t\|a change of each of these tables prevents it //mgr,
	join("\n",
		'(its records have no key): public.gw_log, public.gw_log2',
		'(the records of its topic expire): public.gw_ranged',
		'(it has the warning key_not_unique): public.gw_loose'),
	'... and each of those that would hinder a planned pipeline');

# None of these is an obstacle for gw_paused: the event is rolled back, and the other changes are not its own.
my $before = run('SELECT clock_timestamp()');
change_rows('gw_paused');
my $after = run('SELECT clock_timestamp()');
run(q{BEGIN; INSERT INTO gw_unsent VALUES (1); SAVEPOINT s; SELECT kafka.produce('gw.events', 'x', pipeline => 'gw_paused');
	INSERT INTO gw_still VALUES (1); ROLLBACK TO s; TRUNCATE gw_unsent; COMMIT});
run($obstacles{$_}[2] // "INSERT INTO $_ VALUES (4, 0)") foreach sort keys %obstacles;
my $events_end = run('SELECT pg_current_wal_lsn()');

write_segments($node, 7);
wait_until { metric($node, 'gw_paused', 'wal_room_bytes < retained_wal_bytes') eq 't' } 'half of the room to be used';
wait_until { logged($node, qr/WARNING:  the WAL of pipeline "gw_paused" has room for another \d MB/) } 'an early warning';
is(warned('gw_paused'), '', 'a pipeline warns early, and keeps all WAL for as long as it can');

write_segments($node, 7, \&await_room);
foreach my $name (sort keys %obstacles)
{
	# A slot that begins late in its segment keeps less than await_room() allows, although it has no more room.
	wait_until { metric($node, $name, 'wal_obstacle') ne '' } "the obstacle of $name";
	like(metric($node, $name, 'wal_obstacle'), $obstacles{$name}[0], "$name: the metric says why it keeps its WAL");
	is(run("SELECT confirmed_flush_lsn < '$events_end' FROM pg_replication_slots JOIN kafka.pipelines USING (slot_name)
		WHERE pipeline = '$name'"), 't', '... and its slot has the change');
}
like(pipeline_field($node, 'gw_produce', 'state, reason, hint'),
	qr/^stopped\|it is paused; it can't give up its WAL.*produce.*\|CALL kafka.resume.*enlarge the disk/, 'so does the reason');
foreach my $name (sort keys %obstacles)
{
	run("CALL kafka.resume('$name')");
	settle($node, $name);
}
is(join(' ', map { $_->{payload} } map { consume_until($_, 1) } qw(gw.events outbox.event.gw outbox.event.gw_dropped
	outbox.event.gw_swapped)), 'x 1 2 3', 'the events arrive');
is(run(q{SELECT count(*) FROM kafka.warnings WHERE kind = 'versions_lost' AND pipeline <> 'gw_paused'}), 0,
	'these pipelines have lost nothing');
run("CALL kafka.drop_pipeline('$_')") foreach sort keys %obstacles;

#
# A paused pipeline gives way
#
write_segments($node, 6, \&await_room);
change_rows('gw_paused');
is(run(q{SELECT state, wal_status <> 'lost' FROM kafka.stat_pipelines}), 'stopped|t', 'a paused pipeline keeps its slot');
is(warned('gw_paused'), 'gw_paused skipped, gw_paused versions_lost', '... and warns only of the table that has changed');
my $span = "versions_lost_since > '$before', versions_lost_since < versions_lost_until, versions_lost_until < '$after'";
wait_until { metric($node, 'gw_paused', 'versions_lost_since') } 'the metric of lost versions';
is(metric($node, 'gw_paused', $span), 't|t|t', '... with the time of the changes that it has passed over');
run(q{CALL kafka.resume('gw_paused')});
is_restored('gw_paused', 'after resume() the topic has the rows of the table, and lacks the deleted ones');
is(join(' ', map { $_->[1] } grep { ($_->[0] // 0) == $next } map { [ values_of('after.id', $_), values_of('after.n', $_) ] }
	grep { defined $_->{payload} } consume('gw_paused.public.gw_paused')), '0 1 2', '... and each version of a later row');
like(run('SELECT kind, reason FROM kafka.warnings'), qr/^versions_lost\|.* from \d{4}-.* to \d{4}-[^\n]*$/, 'one warning lasts');
follow_warning_hint($node, 'gw_paused', 'versions_lost', [qr/dismiss_warnings/]);
wait_until { metric($node, 'gw_paused', 'versions_lost_since') eq '' } 'the end of the alert';
is(warned('gw_paused'), '', '... until its hint is followed');

#
# The worker is stuck amid a checkpoint, and the shedder fails at each of its steps
#
my @steps = grep { /^shed-(?!slot)/ } split /\n/, run('SELECT kafka.failpoints()');
my @stuck = qw(after-flush after-kafka-commit after-prepare-commit);

foreach my $i (0 .. $#steps)
{
	my $log = -s $node->logfile;

	hold_at($node, $stuck[$i], sub { change_rows('gw_paused') });

	# No later worker gets to Kafka before the crash.
	use_brokers('127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port());
	terminate_and_set_failpoint($node, 'gw_paused', "$steps[$i]:kill");

	# Without this id the transaction can't be re-driven. So Kafka lacks a prepared checkpoint that the slot has passed.
	run(q{UPDATE kafka.checkpoint SET producer_id = NULL WHERE state = 'prepared'});
	until (logged($node, qr/fail-point "$steps[$i]"/, $log))
	{
		eval { write_segments($node, 1) };
		wait_until {
			logged($node, qr/fail-point "$steps[$i]"/, $log)
			  || eval { metric($node, 'gw_paused', 'retained_wal_bytes < 13 * 2 ^ 20') eq 't' }
		} "room, or $steps[$i]";
	}
	$node->stop('immediate');
	clear_failpoint($node);
	$node->start;
	use_brokers(broker());
	is_restored('gw_paused', "stuck at $stuck[$i], crash at $steps[$i]: the topic has the rows of the table");
	wait_until {
		write_segments($node, 1);
		run(q{SELECT kafka.wait_for()});
		metric($node, 'gw_paused', 'retained_wal_bytes < 6 * 2 ^ 20') eq 't'
	} 'the running pipeline to release its WAL';
}
run(q{CALL kafka.drop_pipeline('gw_paused')});

#
# Tables leave their topics during an outage. That doesn't end giving way.
#
my @swapped = qw(dropped_after at_once in_steps emptied afterwards);
my @keeping = qw(renamed archived);

# Returns the statements that make a filled successor. It lacks a row of the table, and has another one.
sub copy_table
{
	return "CREATE TABLE m.$_[0]_new (LIKE m.$_[0] INCLUDING ALL);
		INSERT INTO m.$_[0]_new SELECT * FROM m.$_[0] WHERE id <> 2 UNION SELECT 9, 9;";
}

sub take_name { return "ALTER TABLE m.$_[0]_new RENAME TO $_[0];"; }

run('CREATE SCHEMA m; CREATE TABLE m.parts (id int PRIMARY KEY, n int) PARTITION BY LIST (id)');
run("CREATE TABLE m.part_$_ PARTITION OF m.parts FOR VALUES IN ($_, 1$_)") foreach 1 .. 3;
run("CREATE TABLE $_ (id int PRIMARY KEY, n int)") foreach 'removed', map { "m.$_" } @swapped, @keeping, qw(dropped dropped_later);
run("INSERT INTO $_ VALUES (1, 0), (2, 0), (3, 0)") foreach map { "m.$_" } @swapped, @keeping, qw(dropped dropped_later parts);
create_pipeline($node, 'gw_left', tables => ['removed'], options => { include => 'm[.].*', topic_partitions => 1 });
use_brokers('127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port());
wait_for_state($node, 'gw_left', 'retrying');

change_rows($_) foreach 'removed', map { "m.$_" } @swapped, @keeping, qw(dropped dropped_later);
run('BEGIN;' . copy_table('at_once') . 'DROP TABLE m.at_once;' . take_name('at_once') . 'COMMIT');
run($_) foreach copy_table('in_steps'), 'DROP TABLE m.in_steps', take_name('in_steps');
run($_) foreach map { copy_table($_), "BEGIN; ALTER TABLE m.$_ RENAME TO ${_}_old;" . take_name($_) . 'COMMIT' } @keeping,
  'dropped_after';
run($_) foreach 'DROP TABLE m.dropped_after_old', 'DELETE FROM m.emptied', 'DROP TABLE m.emptied', 'DROP TABLE m.dropped';
run($_) foreach 'CREATE TABLE m.scratch (id int PRIMARY KEY)', 'INSERT INTO m.scratch VALUES (1)', 'DROP TABLE m.scratch';
run($_) foreach 'INSERT INTO m.parts VALUES (11, 0), (12, 0), (13, 0)', 'DROP TABLE m.part_1',
  'ALTER TABLE m.parts DETACH PARTITION m.part_2', 'UPDATE m.parts SET n = 1', q{SELECT kafka.remove_table('gw_left', 'removed')};
change_rows("m.$_") foreach qw(at_once in_steps dropped_after), @keeping;

my $changes_end = run('SELECT pg_current_wal_lsn()');
wait_until {
	write_segments($node, 1, \&await_room);
	run("SELECT confirmed_flush_lsn >= '$changes_end' OR wal_status = 'lost' FROM pg_replication_slots") eq 't'
} 'the slot to pass the changes';
is(metric($node, 'gw_left', 'wal_obstacle'), '', 'no table that has left is an obstacle');

# These tables leave, or get their successors, when their changes are passed over already.
run('BEGIN;' . copy_table('afterwards') . 'DROP TABLE m.afterwards;' . take_name('afterwards') . 'COMMIT');
run('DROP TABLE m.dropped_later; CREATE TABLE m.emptied (id int PRIMARY KEY, n int); INSERT INTO m.emptied VALUES (9, 9)');

use_brokers(broker());
wait_for_state($node, 'gw_left', 'running');
my $names = join ', ', map { "'m.$_'::regclass" } @swapped;
wait_until { run(qq{SELECT count(*) FROM kafka.warnings WHERE "table" IN ($names) AND kind <> 'versions_lost'}) eq '0' }
  'the repairs of the swapped tables';
settle($node, 'gw_left');
is(topic_rows("gw_left.m.$_"), table_rows($node, "m.$_"), "swapped $_: the topic equals the table") foreach @swapped;

# The old table still exists, or was a partition. So stale keys stay until the user decides.
foreach my $name (@keeping, 'parts')
{
	wait_until { run(qq{SELECT auto_repair FROM kafka.warnings WHERE "table" = 'm.$name'::regclass AND kind = 'skipped'}) =~ /keys stay/ }
	  "the repair of $name";
	settle($node, 'gw_left');
	is(topic_rows("gw_left.m.$name") =~ s/^1=0 2=0 (?:3=0 )?//r, table_rows($node, "m.$name"),
		"$name: the topic has the table's rows, beside stale keys of which a warning tells");
}
follow_warning_hint($node, 'm.renamed', 'skipped', [qr/delete_stale/]);
is(topic_rows('gw_left.m.renamed'), table_rows($node, 'm.renamed'), '... and its hint makes the topic equal the table');
is(run(q{SELECT count(*) FROM kafka.verifications WHERE "table" = 'm.archived_old'::regclass}), 0, 'the archive gets no repair');

my $lost = q{FROM kafka.warnings WHERE kind = 'versions_lost' AND hint ^@ 'No repair sends'};
is( run(qq{SELECT string_agg(name, ' ' ORDER BY name COLLATE "C") FROM (SELECT substring(reason FROM 'table (\\S+)') AS name $lost) w}),
	'm.afterwards m.dropped m.dropped_later m.emptied m.part_1 m.part_2 m.scratch public.removed',
	'each table that has left with changes that were passed over has a lasting warning');
like(run("SELECT reason $lost AND reason ~ 'part_1'"), qr/^table m.part_1 has left topic "gw_left.m.parts", which lacks its changes from /,
	'... which names the topic');
follow_hint($node, $_, [qr/dismiss_warnings/]) foreach split /\n/, run("SELECT hint $lost");
is(run("SELECT count(*) $lost"), 0, '... until its hint is followed');

is(logged($node, qr/stops as/), 0, 'no start has taken a passed checkpoint for one that Kafka has lost');
is(logged($node, qr/invalidating (?:obsolete )?(?:replication )?slot/), 0, 'no slot was invalidated');

done_testing();
