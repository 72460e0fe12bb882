# accept_position(), by which an operator ends the states diverged, fenced and slot_lost. The pipeline continues exactly
# at the given position.
use strict;
use warnings;

use Kcat qw(kcat_write);
use Scenario qw(hold_at);
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main');
create_server($node);

# Creates a pipeline with one row in Kafka, pauses it, and inserts a row that isn't in Kafka yet.
sub make
{
	my ($name) = @_;

	query($node, "CREATE TABLE $name (id int PRIMARY KEY)");
	create_pipeline($node, $name, tables => [$name]);
	query($node, "INSERT INTO $name VALUES (1)");
	query($node, "SELECT kafka.checkpoint('$name')");
	query($node, "CALL kafka.pause('$name')");
	my $sent = query($node, "SELECT max(end_lsn) FROM kafka.checkpoints WHERE pipeline = '$name'");
	query($node, "INSERT INTO $name VALUES (2)");
	return $sent;
}

sub stops_as
{
	my ($name, $state) = @_;
	my ($status, undef, $stderr) = $node->psql('postgres', "CALL kafka.resume('$name')");

	isnt($status, 0, "$name does not start");
	like($stderr, qr/has stopped \($state\).*accept_position/s, "… as $state, and the hint names the way out");
	return;
}

sub accept_position
{
	my ($name, $lsn) = @_;
	my ($status, undef, $stderr) = $node->psql('postgres', "CALL kafka.accept_position('$name', $lsn)");

	is($status, 0, "$name: a position is accepted") or diag $stderr;
	is(state($node, $name), 'running', '… and the pipeline runs');
	return $stderr;
}

sub holds
{
	my ($name, $ids, $what) = @_;

	query($node, "INSERT INTO $name VALUES (3)");
	query($node, "SELECT kafka.checkpoint('$name')");
	my @got = values_of('after.id', consume_until("$name.public.$name", sub { grep { $_ == 3 } values_of('after.id', @_) }));
	is_deeply(\@got, $ids, "$name: $what");
	terminate_worker($node, $name);
	wait_for_state($node, $name, 'running');
	query($node, "INSERT INTO $name VALUES (4)");
	query($node, "SELECT kafka.checkpoint('$name')");
	@got = values_of('after.id', consume_until("$name.public.$name", sub { grep { $_ == 4 } values_of('after.id', @_) }));
	is_deeply(\@got, [ @$ids, 4 ], '… and the next start keeps it');
	return;
}

sub write_progress
{
	my ($name, $change, $topic) = @_;

	$topic ||= pipeline_field($node, $name, 'progress_topic');
	my $payload = (consume($topic))[-1]->{payload};

	$change->(\$payload);
	kcat_write(broker(), $topic, "progress|$payload\n", qw(-K |));
	return;
}

# Nobody knows what the topic of a diverged pipeline has.
my $only_warning = qr/\A.*WARNING: .* may differ from its topic.*\nHINT: .*\z/;

# Kafka is ahead of this server's catalog: continue behind the records that were sent.
my $sent = make('acc_ahead');
write_progress('acc_ahead', sub { ${ $_[0] } =~ s/"checkpoint":\d+/"checkpoint":77/ or die });
stops_as('acc_ahead', 'diverged');
like(accept_position('acc_ahead', "'$sent'"), $only_warning, 'nothing is skipped or repeated by the position sent last');
holds('acc_ahead', [ 1, 2, 3 ], 'nothing is lost, nothing twice');
cmp_ok(query($node, q(SELECT max(checkpoint_id) FROM kafka.checkpoints WHERE pipeline = 'acc_ahead')), '>', 78,
	'its checkpoints are above all that were');

# Another instance has written to Kafka: take over, and skip the transactions that aren't wanted.
make('acc_fenced');
write_progress('acc_fenced', sub { ${ $_[0] } =~ s/"instance":"\d+"/"instance":"12345"/ or die });
stops_as('acc_fenced', 'fenced');
like(accept_position('acc_fenced', 'pg_current_wal_flush_lsn()'), qr/NOTICE:  transactions that committed between .* are skipped/,
	'a later position: the message names what is skipped');
holds('acc_fenced', [ 1, 3 ], '… and does');

# The progress record can't be read: send the old records again, if the slot still has them.
$sent = make('acc_garbage');
write_progress('acc_garbage', sub { ${ $_[0] } = 'garbage' });
stops_as('acc_garbage', 'diverged');
accept_position('acc_garbage', "'$sent'");
holds('acc_garbage', [ 1, 2, 3 ], 'an unreadable record is stepped over');

# The slot is gone: everything that committed without a slot is lost, and a message says so.
$sent = make('acc_lost');
query($node, q(SELECT pg_drop_replication_slot(slot_name) FROM kafka.pipelines WHERE pipeline = 'acc_lost'));
stops_as('acc_lost', 'slot_lost');
like(accept_position('acc_lost', "'$sent'"), qr/NOTICE:  pipeline "acc_lost" gets a new replication slot/,
	'a new slot is announced');
holds('acc_lost', [ 1, 3 ], 'it continues behind the gap');

# The slot is ahead of the given position: a message says what the slot can't read any more and what is skipped.
$sent = make('acc_further');
query($node, q(SELECT pg_replication_slot_advance(slot_name, pg_current_wal_lsn()) FROM kafka.pipelines WHERE pipeline = 'acc_further'));
stops_as('acc_further', 'slot_lost');
like(accept_position('acc_further', "'$sent'"), qr/NOTICE:  transactions that committed between .* are skipped.*\nDETAIL:  The replication slot is at/,
	'the message names a slot that is further ahead');
holds('acc_further', [ 1, 3 ], '… and the topic matches it');

query($node, "CALL kafka.drop_pipeline('$_', force => true)") foreach qw(acc_ahead acc_fenced acc_garbage acc_further);

# The server crashed with a prepared checkpoint that is still open in Kafka. Either the start that accepts the position
# sends its records again and doesn't commit it as well. Or an earlier start has committed it already, and
# kafka.checkpoints says so.
foreach my $name (qw(acc_open acc_committed))
{
	query($node, "CREATE TABLE $name (id int PRIMARY KEY)");
	create_pipeline($node, $name, tables => [$name]);
	query($node, "INSERT INTO $name VALUES (1)");
	all_sent($node, $name);
	my $topic = pipeline_field($node, $name, 'progress_topic');
	write_progress($name, sub { ${ $_[0] } = 'garbage' }) if $name eq 'acc_open';
	hold_at($node, 'before-kafka-commit', sub { query($node, "INSERT INTO $name VALUES (2)") });
	crash($node);
	clear_failpoint($node);
	write_progress($name, sub { ${ $_[0] } = 'garbage' }, $topic) if $name eq 'acc_committed';
	$node->start;
	is_stopped($node, $name, 'diverged', '');
	$sent = query($node, "SELECT max(end_lsn) FROM kafka.checkpoints WHERE pipeline = '$name' AND state = 'committed'");
	my $notice = accept_position($name, "'$sent'");
	like($notice, $name eq 'acc_open' ? qr/are sent, and so a second time if Kafka has committed them already/ : $only_warning, '… with a message about possible repetitions');
	holds($name, [ 1, 2, 3 ], 'each row is there once');
}

# Calls that are refused
foreach my $case (
	[ "'acc_lost', pg_current_wal_flush_lsn()", qr/"acc_lost" does not ask for a position/, 'a pipeline that runs' ],
	[ "'acc_lost', 'FFFF\/0'", qr/position FFFF\/0+ is not in this server's WAL/, 'a position beyond the WAL' ],
	[ "'acc_lost', NULL", qr/lsn must not be null/, 'no position' ],
	[ "'acc_none', '0\/1'", qr/pipeline "acc_none" does not exist/, 'no pipeline' ])
{
	my ($arguments, $error, $name) = @$case;
	my ($status, undef, $stderr) = $node->psql('postgres', "CALL kafka.accept_position($arguments)");

	like($stderr, $error, "refused: $name");
}

# The slot is lost between the call and the start that carries it out.
{
	my $position = make('acc_late');
	my $warned = q(SELECT "table", kind FROM kafka.warnings WHERE pipeline = 'acc_late');
	my $call;

	write_progress('acc_late', sub { ${ $_[0] } = 'garbage' });
	stops_as('acc_late', 'diverged');
	hold_at($node, 'recovery-start',
		sub { $call = background_sql($node, "CALL kafka.accept_position('acc_late', '$position')") });
	query($node, q(SELECT kafka.dismiss_warnings('acc_late')));
	query($node, q(SELECT pg_drop_replication_slot(slot_name) FROM kafka.pipelines WHERE pipeline = 'acc_late'));
	is(query($node, $warned), '', 'no gap is known yet');
	set_failpoint($node, '');
	ok($call->{run}->finish, 'the start makes a new slot') or diag $call->{errors};
	is(query($node, $warned), 'acc_late|skipped', '… and warns of the gap');
}

done_testing();
