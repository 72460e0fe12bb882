# The slot is never ahead of the positions that are stored in the catalog. So if somebody drops the slot and creates it
# again, the next start notices this, however the worker had ended, and our own slot never looks like that. Also, a
# pipeline doesn't continue with a slot that was copied to a standby without the snapshot that it needs.
use strict;
use warnings;

use File::Copy qw(copy);
use Scenario qw(hold_at let_worker_fail terminate_and_set_failpoint is_caught_up);
use Hints qw(follow_state_hint);
use Test::More;
use TransactionalKafka;

# A repair would send the rows that accept_position() has skipped.
use_options(auto_repair => 'off');

my $node = new_node('main', "max_wal_size = 64MB\nmin_wal_size = 32MB");
create_server($node);

sub slot { return pipeline_field($_[0], $_[1], 'slot_name'); }

sub slot_field
{
	my ($server, $name, $field) = @_;
	return query($server, "SELECT $field FROM pg_replication_slots WHERE slot_name = " . quote(slot($server, $name)));
}

my $no_start = 'recovery-start:error';

# The function ends the worker and sets $no_start. Each start after it fails, so nobody has the slot.
sub keep_down
{
	my ($name, $end) = @_;
	my $log = -s $node->logfile;

	$end->($name);
	wait_until { logged($node, qr/ERROR:  fail-point "recovery-start"/, $log) } "$name to be down";
	return;
}

sub insert_and_hold
{
	my ($name, $point) = @_;
	return hold_at($node, $point, sub { query($node, "INSERT INTO $name VALUES (0)") });
}

sub terminate { return terminate_and_set_failpoint($node, $_[0], $no_start); }

sub make_slot_anew
{
	my ($name) = @_;
	my $slot = quote(slot($node, $name));

	query($node, "INSERT INTO $name VALUES (2)");
	wait_until { ($node->psql('postgres', "SELECT pg_drop_replication_slot($slot)"))[0] == 0 } 'the slot to be dropped';
	query($node, "SELECT pg_create_logical_replication_slot($slot, 'pgoutput'); INSERT INTO $name VALUES (3)");
	return;
}

# name => how the worker ends before the slot is created again
my @ends = (
	[ by_a_crash => sub { set_failpoint($node, $no_start); crash($node); $node->start } ],
	[ prepared   => sub { insert_and_hold($_[0], 'after-prepare-commit'); terminate($_[0]) } ],
	[ idle       => sub {
			query($node, 'SELECT count(pg_logical_emit_message(false, \'filler\', repeat(\'x\', 1024 * 1024))) FROM generate_series(1, 20)');
			all_sent($node, $_[0]);
			terminate($_[0]);
		} ],
	[ by_an_error => sub {
			insert_and_hold($_[0], 'after-begin');
			let_worker_fail($node, $_[0], 'after-append:error', $no_start);
		} ]);
push @ends, [ terminated => \&terminate ] if is_check_all();

subtest 'a slot that was dropped and created again is noticed, however the worker ended' => sub {
	foreach my $case (@ends)
	{
		my ($name, $end) = @$case;

		table_pipeline($node, $name);
		keep_down($name, $end);
		make_slot_anew($name);
		set_failpoint($node, '');
		start_anew($node, $name);
		is_stopped($node, $name, 'slot_lost', 'its replication slot stands at .*, beyond .*: somebody has advanced it or created it again');
		is(scalar(grep { $_ == 3 } values_of('after.id', consume("$name.public.$name"))), 0, "$name: nothing was sent from the new slot");

		# this is the documented way out
		my $position = slot_field($node, $name, 'confirmed_flush_lsn');
		query($node, "CALL kafka.accept_position('$name', '$position')");
		wait_until { grep { $_ == 3 } values_of('after.id', consume("$name.public.$name")) } "$name: what the new slot has";
		terminate_worker($node, $name);
		query($node, "INSERT INTO $name VALUES (4)");
		is_caught_up($node, $name, "$name: continues afterwards, also after a restart");
		is_deeply([ grep { $_ > 1 } values_of('after.id', consume("$name.public.$name")) ], [ 3, 4 ], "$name: with each row once");
		query($node, "CALL kafka.drop_pipeline('$name', force => true)");
	}
	return;
};

subtest 'a pipeline\'s own slot never stands beyond what the catalog says, and follows an idle pipeline' => sub {
	my $name = 'own';

	# Read the slot first, because the catalog may advance meanwhile.
	my $invariant = sub {
		my $confirmed = slot_field($node, $name, 'confirmed_flush_lsn');
		return query($node, "SELECT '$confirmed' <= greatest(stop_lsn, (SELECT max(end_lsn) FROM kafka.checkpoint)) FROM kafka.pipeline_state") eq 't';
	};
	my ($broken, $id) = (0, 1);

	table_pipeline($node, $name);
	foreach my $round (is_check_all() ? (1 .. 12) : (1, 2, 5))
	{
		my $from = slot_field($node, $name, 'confirmed_flush_lsn');
		my $log = -s $node->logfile;

		# an open transaction also keeps the slot's snapshot in use
		my $open = $node->background_psql('postgres');
		$open->query_safe('BEGIN; SELECT pg_current_xact_id()');
		set_failpoint($node, 'position-recorded:' . (qw(error exit kill))[ $round % 3 ]) if $round % 2;
		eval {
			query($node, 'SELECT count(pg_logical_emit_message(false, \'filler\', repeat(\'x\', 1024 * 1024))) FROM generate_series(1, 20)');
		};
		if ($round % 2)
		{
			wait_until { logged($node, qr/fail-point "position-recorded"/, $log) } "round $round: the fail-point";
			await_crash($node) if $round % 3 == 2;
			$round % 3 == 2 ? clear_failpoint($node) : set_failpoint($node, '');
			$node->start if $round % 3 == 2;
		}
		else
		{
			wait_until { $broken++ unless $invariant->(); slot_field($node, $name, "confirmed_flush_lsn > '$from'") eq 't' }
			"round $round: the slot to follow";
		}
		eval { $open->{run}->kill_kill; 1 } or eval { $open->quit };
		start_anew($node, $name);
		$broken++ unless $invariant->();
		query($node, "INSERT INTO $name VALUES (" . ++$id . ')');
		is_sent($name, [ 1 .. $id ]);
		$broken++ unless $invariant->();
	}
	is($broken, 0, 'the catalog had each position of the slot');
	is(logged($node, qr/"own" stops as/), 0, 'no start has mistaken its own slot for a foreign one');
	query($node, "CALL kafka.drop_pipeline('$name', force => true)");
	return;
};

# On a running standby the pipeline's process replaces such a slot (failover/kept_slots.pl). Here nobody has had the time for it.
subtest 'a slot file that was copied from another server without its snapshot loses nothing silently' => sub {
	my $standby = PostgreSQL::Test::Cluster->new('standby');

	table_pipeline($node, 'copied');
	$node->backup('copied');
	$standby->init_from_backup($node, 'copied', has_streaming => 1);
	$standby->start;

	# A transaction without a change: the slot may advance beyond its beginning, but needs the snapshot for that.
	my $open = $node->background_psql('postgres');
	$open->query_safe('BEGIN; SELECT pg_current_xact_id()');
	my $since = query($node, 'SELECT pg_current_wal_insert_lsn()');
	my $id = 1;
	wait_until
	{
		$id++;
		query($node, "INSERT INTO copied VALUES ($id); CHECKPOINT");
		is_caught_up($node, 'copied', 'sent') if $id == 2;
		slot_field($node, 'copied', "restart_lsn > '$since'") eq 't';
	}
	'the slot to pass the open transaction\'s beginning';
	is_sent('copied', [ 1 .. $id ]);

	my $slot = slot($node, 'copied');
	my $copy = $standby->basedir . '/state';
	copy($node->data_dir . "/pg_replslot/$slot/state", $copy) or die "copy: $!";

	# These rows no longer reach Kafka from the primary.
	set_failpoint($node, 'after-append:wait');
	start_anew($node, 'copied');
	query($node, 'INSERT INTO copied SELECT generate_series(1001, 1010)');
	$node->wait_for_catchup($standby);
	crash($node);
	$standby->stop;
	my $data = $standby->data_dir;
	mkdir "$data/pg_replslot/$slot";
	copy($copy, "$data/pg_replslot/$slot/state") or die "copy: $!";
	unlink glob("$data/pg_logical/snapshots/*"), "$data/standby.signal";
	$standby->start;
	is_stopped($standby, 'copied', 'slot_lost', 'it was copied without its snapshot');
	is(scalar(grep { $_ > 1000 } values_of('after.id', consume('copied.public.copied'))), 0, 'Kafka lacks the changes that would have been left out');
	$standby->psql('postgres', q(CALL kafka.resume('copied')));
	is_stopped($standby, 'copied', 'slot_lost', 'it was copied without its snapshot');

	follow_state_hint($standby, 'copied', 'slot_lost', [ qr/pg_drop_replication_slot/, qr/accept_position/ ]);
	query($standby, 'INSERT INTO copied VALUES (2000)');
	is_sent('copied', [ 1 .. $id, 2000 ]);
	eval { $open->{run}->kill_kill };
	$standby->stop;
	return;
};

done_testing();
