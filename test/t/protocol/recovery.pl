# What a start concludes from the progress record in Kafka and from the server's catalog, as src/README describes. Each
# verdict is provoked by changing Kafka, the slot or the catalog accordingly. A wrong verdict is worse than a crash:
# continuing wrongly loses or repeats records, and stopping wrongly is an outage.
use strict;
use warnings;

use KafkaRequest ();
use Kcat qw(kcat_write);
use Test::More;
use TransactionalKafka;

sub slot
{
	my ($node, $name) = @_;
	return pipeline_field($node, $name, 'slot_name');
}

sub slot_field
{
	my ($node, $name, $field) = @_;
	return query($node, "SELECT $field FROM pg_replication_slots WHERE slot_name = " . quote(slot($node, $name)));
}

# drops a slot in a way that the event trigger would refuse
sub by_passing
{
	my ($node, $sql) = @_;

	query($node, "ALTER EVENT TRIGGER transactional_kafka_drop DISABLE; $sql; ALTER EVENT TRIGGER transactional_kafka_drop ENABLE");
	return;
}

sub newest_progress
{
	my ($node, $name) = @_;
	my @records = consume(pipeline_field($node, $name, 'progress_topic'));

	return $records[-1]->{payload};
}

# Writes a record, as anybody can who may write to the topic. '' is Kafka's null. No value may contain a bar.
sub write_progress
{
	my ($node, $name, $value) = @_;

	kcat_write(broker(), pipeline_field($node, $name, 'progress_topic'), "progress|$value\n", qw(-K | -Z));
	return;
}

# Sets a topic's cleanup.policy, and empties the topic as soon as the broker allows it. With "compact" it refuses (44).
sub set_policy_and_empty
{
	my ($topic, $policy) = @_;
	my $error = KafkaRequest::alter_topic(broker(), $topic, 'cleanup.policy' => $policy);

	die "altering topic $topic: error $error\n" if $error;
	wait_until { KafkaRequest::empty_partition(broker(), $topic) == ($policy eq 'compact' ? 44 : 0) } "policy $policy";
	return;
}

sub remove_topic
{
	my ($topic) = @_;

	KafkaRequest::delete_topic(broker(), $topic);
	wait_until { !grep { $_ eq $topic } KafkaRequest::list_topics(broker()) } "the end of topic $topic";
	return;
}

# Returns a progress record with some fields changed.
sub with
{
	my ($record, %changes) = @_;

	foreach my $field (keys %changes)
	{
		$record =~ s/("$field":"?)([^",}]*)/$1 . $changes{$field}/e
		  or die "no $field in $record";
	}
	return $record;
}

my $node = new_node('main', undef, extra => [ '--wal-segsize', '1' ]);
create_server($node);
table_pipeline($node, 'bystander');
my $bystander = 1;

# The other pipelines continue, whatever happens to one of them.
sub bystander_goes_on
{
	query($node, 'INSERT INTO bystander VALUES (' . ++$bystander . ')');
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is_sent('bystander', [ 1 .. $bystander ]);
}

# name => [state, reason, what is changed while the pipeline is paused, what repairs it]
my %original;
sub written
{
	my (%changes) = @_;
	return sub { write_progress($node, $_[0], with($original{ $_[0] }, %changes)) };
}
my $write_back = sub { write_progress($node, $_[0], $original{ $_[0] }) };
my @cases = (
	[ other_uuid => 'diverged', 'the progress record belongs to pipeline 01234567-89ab-cdef-0123-456789abcdef',
		written(uuid => '01234567-89ab-cdef-0123-456789abcdef'), $write_back ],
	[ other_system => 'diverged', 'written by system 42, ', written(system_identifier => 42), $write_back ],
	[ other_database => 'diverged', 'database 9999999; this is', written(database => 9999999), $write_back ],
	[ other_timeline => 'diverged', 'timeline 7 .* is no ancestor', written(timeline => 7), $write_back ],
	[ beyond_ours => 'diverged', 'Kafka holds checkpoint 1001 .* newest that this server knows is 1',
		written(checkpoint => 1001), $write_back ],
	[ lost_by_kafka => 'diverged', 'checkpoint 1 was committed, but the newest that Kafka holds is 0',
		written(checkpoint => 0), $write_back ],
	[ foreign_instance => 'fenced', 'another live instance .* 000000000000002a', written(instance => 42), $write_back ],
	[ unreadable => 'diverged', 'the progress record has format version 5, this build knows 4',
		written(version => 5), $write_back ],
	[ edited => 'diverged', 'the progress record is not in the form this build writes',
		written(checkpoint => '01'), $write_back ],
	[ record_deleted => 'diverged', 'somebody deleted the progress record',
		sub { write_progress($node, $_[0], '') }, $write_back ],
	[ emptied => 'diverged', 'the progress topic holds no record',
		sub {
			my $topic = pipeline_field($node, $_[0], 'progress_topic');

			set_policy_and_empty($topic, $_) foreach qw(delete compact);
			is_deeply([ consume($topic) ], [], 'the progress topic is empty');
		},
		$write_back ],
	[ topic_deleted => 'diverged', 'the progress topic holds no record',
		sub { remove_topic(pipeline_field($node, $_[0], 'progress_topic')) },
		sub {
			create_topic(pipeline_field($node, $_[0], 'progress_topic'), { 'cleanup.policy' => 'compact' });
			$write_back->(@_);
		} ],
	[ slot_dropped => 'slot_lost', 'its replication slot was dropped',
		sub { query($node, 'SELECT pg_drop_replication_slot(' . quote(slot($node, $_[0])) . ')') } ],
	[ slot_anew => 'slot_lost', 'beyond .* the last position of the pipeline',
		sub {
			my $slot = quote(slot($node, $_[0]));
			query($node, "SELECT pg_drop_replication_slot($slot)");
			query($node, "INSERT INTO $_[0] VALUES (100)");
			query($node, "SELECT pg_create_logical_replication_slot($slot, 'pgoutput')");
		} ],
	[ slot_advanced => 'slot_lost', 'beyond .* the last position of the pipeline',
		sub {
			query($node, "INSERT INTO $_[0] VALUES (100)");
			query($node, 'SELECT pg_replication_slot_advance(' . quote(slot($node, $_[0])) . ', pg_current_wal_lsn())');
		} ],
	[ slot_of_another_kind => 'slot_lost', 'is not one of this database with plugin pgoutput',
		sub {
			my $slot = quote(slot($node, $_[0]));
			query($node, "SELECT pg_drop_replication_slot($slot); SELECT pg_create_physical_replication_slot($slot, true)");
		} ],
	[ publication_dropped => 'failed', 'its publication "tk_\d+_delete" was dropped',
		sub {
			my ($id) = slot($node, $_[0]) =~ /_(\d+)$/;
			by_passing($node, "DROP PUBLICATION tk_${id}_delete");
		} ],
);

subtest 'if Kafka or the slot contradicts the catalog, this pipeline stops permanently, with a reason' => sub {
	my %repeated;

	foreach my $case (@cases)
	{
		my ($name, $state, $reason, $tamper) = @$case;

		table_pipeline($node, $name);
		query($node, "CALL kafka.pause('$name')");
		$original{$name} = newest_progress($node, $name);
		$tamper->($name);
		query($node, "INSERT INTO $name VALUES (2)");
		resume_stops($node, $name, $state, $reason);

		# resume() checks again
		resume_stops($node, $name, $state, $reason) if is_check_all() || !$repeated{$state}++;
	}
	bystander_goes_on();
	return;
};

subtest 'the publication of a user: dropped, it is named' => sub {
	query($node, 'CREATE PUBLICATION mine');
	query($node, 'CREATE TABLE users_publication (id int PRIMARY KEY); ALTER PUBLICATION mine ADD TABLE users_publication');
	create_pipeline($node, 'users_publication', publication => 'mine');
	query($node, 'INSERT INTO users_publication VALUES (1)');
	is_sent('users_publication', [ 1 ]);
	query($node, q(CALL kafka.pause('users_publication')));
	by_passing($node, 'DROP PUBLICATION mine');
	resume_stops($node, 'users_publication', 'failed', 'publication "mine" was dropped');
	push @cases, [ users_publication => 'failed', 'publication "mine" was dropped' ];
	return;
};

subtest 'the state survives changes of the definition and restarts of the server, and the WAL is retained' => sub {
	my $restart_lsn = slot_field($node, 'other_uuid', 'restart_lsn');
	my $log = -s $node->logfile;

	start_anew($node, 'other_uuid');
	foreach my $stop (sub { $node->restart }, sub { crash($node); $node->start })
	{
		$stop->();
		wait_for_state($node, 'bystander', 'running');
		is_stopped($node, @$_[ 0 .. 2 ]) foreach @cases;
		bystander_goes_on();
	}
	is(logged($node, qr/stops as/, $log), 0, 'none was started again to find that out');
	query($node, 'CHECKPOINT');
	is(slot_field($node, 'other_uuid', 'restart_lsn'), $restart_lsn, 'the slot has not moved');
	is_deeply([ values_of('after.id', consume("$$_[0].public.$$_[0]")) ], [1], "$$_[0]: nothing was sent meanwhile")
	  foreach @cases;
	return;
};

subtest 'after the cause is gone, resume continues exactly where Kafka is' => sub {
	foreach my $case (grep { $$_[4] } @cases)
	{
		my $name = $$case[0];

		$$case[4]->($name);
		query($node, "CALL kafka.resume('$name')");
		is(state($node, $name), 'running', "$name: runs");
		is(pipeline_field($node, $name, 'coalesce(reason, hint)'), '', "$name: nothing is wrong any more");
		query($node, "INSERT INTO $name VALUES (3)");
		is_sent($name, [ 1, 2, 3 ]);
		query($node, "CALL kafka.drop_pipeline('$name', force => true)") if $name ne 'topic_deleted';
	}
	return;
};

subtest 'a pipeline that can not continue can be dropped and created again' => sub {
	foreach my $name (map { $$_[0] } grep { !$$_[4] && $$_[0] ne 'users_publication' } @cases)
	{
		my $slot = slot($node, $name);

		query($node, "CALL kafka.drop_pipeline('$name', force => true)");
		is(query($node, 'SELECT count(*) FROM pg_replication_slots WHERE slot_name = ' . quote($slot)),
			0, "$name: its slot is gone with it");
		create_pipeline($node, $name, tables => [$name]);
		my @existing = split /\n/, query($node, "SELECT id FROM $name ORDER BY ctid");
		query($node, "INSERT INTO $name VALUES (3)");

		# The old pipeline sent row 1. The new one sends the existing rows, and then the change.
		is_sent($name, [ 1, @existing, 3 ]);
		query($node, "CALL kafka.drop_pipeline('$name', force => true)");
	}
	return;
};

subtest 'a running pipeline notices that its progress topic was deleted, and sends nothing more' => sub {
	my $topic = pipeline_field($node, 'topic_deleted', 'progress_topic');

	remove_topic($topic);
	query($node, 'INSERT INTO topic_deleted VALUES (4)');

	# librdkafka gives up at once or continues to ask, depending on whether the partitions were in the same request.
	$node->restart;
	wait_until { state($node, 'topic_deleted') =~ /^(failed|diverged)$/ } 'the end of the pipeline';
	resume_stops($node, 'topic_deleted', 'diverged', 'the progress topic holds no record');
	is_sent('topic_deleted', [ 1, 2, 3 ]);
	query($node, q(CALL kafka.drop_pipeline('topic_deleted', force => true)));
	return;
};

subtest 'a progress topic that Kafka would empty, or with more than one partition, is refused' => sub {
	create_topic('deleting.progress', { 'cleanup.policy' => 'delete' });
	create_topic('wide.progress', { partitions => 2, 'cleanup.policy' => 'compact' });
	foreach my $case ([ 'deleting', 'cleanup.policy "delete"' ], [ 'wide', 'has 2 partitions instead of 1' ])
	{
		my ($name, $reason) = @$case;
		my $errors;

		query($node, "CREATE TABLE $name (id int PRIMARY KEY)");
		isnt($node->psql('postgres',
				qq(CALL kafka.create_pipeline('$name', 'kafka', '{$name}', options => '{"progress_topic": "$name.progress"}')),
				stderr => \$errors), 0, "$name: create_pipeline fails");
		like($errors, qr/"$name.progress" has? .*$reason|$reason/, "$name: with the reason");
		is_stopped($node, $name, 'failed', $reason);
	}
	set_policy_and_empty('deleting.progress', 'compact');
	query($node, q(CALL kafka.resume('deleting'); INSERT INTO deleting VALUES (1)));
	is_sent('deleting', [ 1 ]);
	query($node, "CALL kafka.drop_pipeline('$_', force => true)") foreach qw(deleting wide);
	return;
};

subtest 'a slot whose WAL was removed (max_slot_wal_keep_size) is lost' => sub {
	table_pipeline($node, 'invalidated');

	# Drop the other pipelines, because this setting would invalidate their slots too.
	query($node, "CALL kafka.drop_pipeline('$_', force => true)")
	  foreach split /\n/, query($node, q(SELECT pipeline FROM kafka.pipelines WHERE pipeline NOT IN ('invalidated', 'bystander')));
	query($node, q(CALL kafka.pause('invalidated'); INSERT INTO invalidated VALUES (2)));
	query($node, q(ALTER SYSTEM SET max_slot_wal_keep_size = '4MB'));
	$node->reload;
	wait_until
	{
		my $lsn = query($node, 'SELECT pg_switch_wal()');

		wait_until
		{
			# the slot of an idle pipeline follows later
			query($node, 'INSERT INTO bystander VALUES (' . ++$bystander . '); CHECKPOINT');
			slot_field($node, 'bystander', "restart_lsn >= '$lsn'") eq 't';
		}
		'the WAL of the bystander';
		slot_field($node, 'invalidated', 'wal_status') eq 'lost';
	}
	'the end of a slot';
	resume_stops($node, 'invalidated', 'slot_lost', 'its replication slot was invalidated: .*max_slot_wal_keep_size');
	$node->restart;
	is_stopped($node, 'invalidated', 'slot_lost', 'invalidated');
	bystander_goes_on();
	return;
};
$node->stop;

done_testing();
