# Two servers with the same pipeline and an undecided checkpoint: a standby is promoted while the old primary still
# runs, and a copy takes over while the original is starting. The slower server never writes anything again.
#
# recovery_copies.pl tests the same without an undecided checkpoint.
use strict;
use warnings;

use Clones qw($REAL_PROBES);
use Scenario qw(hold_at);
use Test::More;
use KafkaRequest;
use TransactionalKafka;

# the row of the latest checkpoint
sub newest
{
	my ($node, $columns) = @_;
	return query($node, "SELECT $columns FROM kafka.checkpoints ORDER BY checkpoint_id DESC LIMIT 1");
}

sub is_open
{
	my ($id, $expected, $what) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is(describe_transaction(broker(), $id)->{state}, $expected, $what);
}

# Inserts three rows in one transaction and stops its checkpoint at a fail-point. Returns its transactional id.
sub stand_at
{
	my ($node, $table, $from, $point) = @_;

	hold_at($node, $point, sub { query($node, "INSERT INTO $table SELECT generate_series($from, $from + 2)") });
	return newest($node, 'transactional_id');
}

sub ids_of
{
	my ($table, %o) = @_;
	return [ values_of('after.id', consume("$table.public.$table", %o)) ];
}

subtest 'a physical standby promoted, the old primary still alive as a zombie' => sub {
	my $primary = new_node('primary');
	my $standby = PostgreSQL::Test::Cluster->new('standby');

	create_server($primary);

	# A repair would send the rows of the aborted checkpoint, and so hide whether the zombie has committed them.
	table_pipeline($primary, 'promoted', options => { auto_repair => 'off' });
	$primary->backup('online');
	$standby->init_from_backup($primary, 'online', has_streaming => 1);
	$standby->append_conf('postgresql.conf', "hot_standby = off\n$REAL_PROBES");    # so it has no slot at the promotion
	$standby->start;

	# 2 .. 4 are prepared on both servers, and not committed in Kafka
	my $id = stand_at($primary, 'promoted', 2, 'after-prepare-commit');
	# By its name: from PostgreSQL 19 on this would otherwise ask the standby, which takes no connections.
	$primary->wait_for_catchup($standby->name);
	$standby->promote;
	is_stopped($standby, 'promoted', 'slot_lost', 'its replication slot was dropped');
	is(newest($standby, 'state, outcome, outcome_reason'), 'prepared||', 'the promoted server writes no verdict');
	is_open($id, 'Ongoing', '... and does not touch the transaction, which was prepared on another timeline');
	resume_stops($standby, 'promoted', 'slot_lost', 'its replication slot was dropped');
	is_open($id, 'Ongoing', '... not by a further try either');

	my $accept = q{CALL kafka.accept_position('promoted', pg_current_wal_flush_lsn())};
	my ($status, undef, $messages) = $standby->psql('postgres', $accept);
	like($messages, qr/gets a new replication slot\n.*commit after [0-9A-F\/]+ and before the slot is ready are skipped, unless Kafka has them/,
		'accept_position names the consequences');
	like($messages, qr/has stopped \(fenced\): .* not carried out, because server "\S+:${\ $primary->port}" still has.*HINT: .*stop the other/s,
		'... and is refused while the old primary answers');
	is_open($id, 'Ongoing', '... whose transaction stays');

	# the old primary hangs, and the operator lets this server take over
	my $zombie = worker_pid($primary, 'promoted');
	freeze($zombie);
	($accept) = pipeline_field($standby, 'promoted', 'hint') =~ /(CALL kafka\.accept_position\(.*?\))/;
	($status, undef, $messages) = $standby->psql('postgres', $accept);
	kill 'CONT', $zombie;
	is($status, 0, 'the hinted call takes over') or diag $messages;
	is(state($standby, 'promoted'), 'running', '... the promoted server runs');
	is(query($standby, q{SELECT state, outcome, outcome_reason FROM kafka.checkpoints WHERE state = 'aborted'}),
		'aborted||kafka.accept_position() went on without it', '... the checkpoint in doubt is aborted, with its reason');
	query($standby, 'INSERT INTO promoted VALUES (100)');
	is_sent('promoted', [ 1, 100 ]);

	# the old primary continues where it was
	query($primary, 'INSERT INTO promoted VALUES (5)');
	set_failpoint($primary, '');
	is_stopped($primary, 'promoted', 'diverged', 'was written on timeline 2 .*no ancestor of this server\'s timeline 1');
	resume_stops($primary, 'promoted', 'diverged', 'timeline 2');
	query($standby, 'INSERT INTO promoted VALUES (101)');
	is_sent('promoted', [ 1, 100, 101 ]);
	is(logged($standby, qr/ERROR:  pipeline "promoted": Kafka failed/), 0, 'the promoted server never noticed');
	$standby->stop;
	$primary->stop;
};

# two instances with one transactional id
subtest 'an old worker during its recovery; two instances with one id and one undecided checkpoint' => sub {
	my $original = new_node('original');
	my $copy = PostgreSQL::Test::Cluster->new('copy');
	my $log;

	create_server($original);
	table_pipeline($original, 'twin');
	my $id = stand_at($original, 'twin', 2, 'after-prepare-commit');
	my @offsets = map { $_->{offset} } consume('twin.public.twin', isolation => 'read_uncommitted');
	crash($original);
	$original->backup_fs_cold('equal');
	$copy->init_from_backup($original, 'equal');
	clear_failpoint($_) foreach $original, $copy;

	# the original has decided that it may continue, and is about to commit what it had prepared
	$original->append_conf('postgresql.conf', "transactional_kafka.failpoints = 'before-redrive:wait'");
	$log = -s $original->logfile;
	$original->start;
	wait_until { logged($original, qr/fail-point "before-redrive" waits/, $log) } 'the original before its re-drive';
	$copy->start;
	wait_for_state($copy, 'twin', 'running');
	is(query($copy, 'SELECT state, attempt, outcome FROM kafka.checkpoints WHERE outcome IS NOT NULL'), 'committed|1|redriven',
		'the copy commits the checkpoint in doubt');
	is_sent('twin', [ 1 .. 4 ]);
	is_deeply([ map { $_->{offset} } consume('twin.public.twin') ], \@offsets, '... the same offsets');

	# the copy's next transaction with this id is open when the original continues
	foreach (1 .. 2)
	{
		last if stand_at($copy, 'twin', query($copy, 'SELECT max(id) + 1 FROM twin'), 'after-prepare-commit') eq $id;
		set_failpoint($copy, '');
		settle($copy, 'twin');
	}
	is(newest($copy, 'transactional_id'), $id, 'the copy has the next transaction of that id open');
	my $rows = query($copy, 'SELECT max(id) FROM twin');
	my $visible = ids_of('twin');
	$log = -s $original->logfile;
	set_failpoint($original, 'before-decide:wait');
	wait_until { logged($original, qr/fail-point "before-decide" waits/, $log) } 'the original after its re-drive';
	like(PostgreSQL::Test::Utils::slurp_file($original->logfile, $log),
		qr/found checkpoint \d+ prepared; its Kafka transaction is not committed by this start/, 'the zombie commits nothing');
	is_deeply(ids_of('twin'), $visible, '... no consumer sees the open transaction of the copy');
	set_failpoint($original, '');
	is_stopped($original, 'twin', 'fenced', 'another live instance of this database owns the pipeline');
	is(newest($original, 'state, outcome'), 'prepared|', '... the zombie writes no verdict');
	query($original, 'INSERT INTO twin VALUES (1000)');
	resume_stops($original, 'twin', 'fenced', 'another live instance');

	# the original has aborted this transaction by fencing, and the copy sends it again
	set_failpoint($copy, '');
	query($copy, "INSERT INTO twin VALUES ($rows + 1)");
	is_sent('twin', [ 1 .. $rows + 1 ]);
	is(state($copy, 'twin'), 'running', 'the copy continues');
	$copy->stop;
	$original->stop;
};

done_testing();
