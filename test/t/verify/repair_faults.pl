# kafka.repair() beside writers of the very keys that it mends, and with a fault at each of its steps. It must never
# overwrite a newer change, delete a live row, or send a row twice.
use strict;
use warnings;

use IPC::Run ();
use JSON::XS ();
use KafkaRequest;
use Kcat qw(kcat_write);
use Test::More;
use TransactionalKafka;

# The test makes its repairs by hand.
use_options(auto_repair => 'off');

my $node = new_node('main');
create_server($node);

my $json = JSON::XS->new->canonical;
my $name;    # of the pipeline in work, and of its table

sub topic { return "$name.public.$name"; }

# A block has few rows, so that the worker needs several chunks.
sub begin_pipeline
{
	($name, my $rows, my %options) = @_;
	query($node, <<"SQL");
CREATE TABLE $name (id int PRIMARY KEY, v bigint NOT NULL DEFAULT 0, filler char(100) DEFAULT '') WITH (fillfactor = 10);
INSERT INTO $name SELECT generate_series(1, $rows);
SQL
	create_pipeline($node, $name, tables => [$name], options => { topic_partitions => 1, %options });
	return;
}

sub key_of { return $json->decode($_[0]->{key})->{id}; }

# Writes records like the pipeline's into partition 0. They make rows wrong, or stale if the table lacks them.
sub plant
{
	my (%ids) = @_;
	my ($sample) = consume(topic());
	my $event = value($sample);
	my $input = join '', map { qq({"id":$_}|\n) } @{ $ids{missing} || [] };

	foreach my $id (@{ $ids{wrong} || [] })
	{
		@{ $event->{after} }{qw(id v)} = (0 + $id, -1);
		$input .= qq({"id":$id}|) . $json->encode($event) . "\n";
	}
	kcat_write(broker(), topic(), $input, qw(-p 0 -K | -Z -H planted=yes));
	return;
}

sub repair_call { return "CALL kafka.repair('$name', delete_stale => true)"; }

# Starts a repair, and returns it when a process has met the fail-point.
sub repair_until
{
	my ($point, $action) = @_;
	my $log = -s $node->logfile;

	set_failpoint($node, "$point:$action");
	my $call = background_sql($node, repair_call());
	wait_until { logged($node, qr/fail-point "$point"/, $log) } "$point:$action";
	return $call;
}

sub finish_repair
{
	my ($call) = @_;

	set_failpoint($node, '');
	ok($call->{run}->finish, 'the repair ends well') or diag $call->{errors};
	return;
}

# Replays the topic, which must have one partition. The stream's records tell what each row was at each time, so a record
# of the repair must agree with them. Returns the repair's records after the last planted one, as "r 5" or "d 7".
sub check_topic
{
	my ($what) = @_;
	my (%streamed, %shown, %lsn, @faults, @mended, $damaged);

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	all_sent($node, $name);
	foreach my $message (consume(topic()))
	{
		my ($id, $event) = (key_of($message), value($message));
		my $v = $event && $event->{after} ? $event->{after}{v} : undef;

		$shown{$id} = $v;
		if ($message->{headers}{planted})
		{
			($damaged, @mended) = (1);
			next;
		}
		next if !$event;
		push @faults, "the position of $id goes back" if $event->{source}{lsn} < ($lsn{$id} // 0);
		$lsn{$id} = $event->{source}{lsn};
		if ($damaged && ($event->{op} eq 'r' || !$event->{source}{txId}))
		{
			push @mended, "$event->{op} $id";
			push @faults, "$event->{op} $id overwrites a change" if ($v // 'none') ne ($streamed{$id} // 'none');
		}
		else { $streamed{$id} = $v; }
	}
	is_deeply(\@faults, [], "$what: each key's records are in order");
	is(join("\n", map { "$_|$shown{$_}" } sort { $a <=> $b } grep { defined $shown{$_} } keys %shown),
		query($node, "SELECT id, v FROM $name ORDER BY id"), "$what: the topic equals the table");
	return [ sort @mended ];
}

sub records
{
	my ($op, @ids) = @_;
	return map { "$op $_" } @ids;
}

#
# Changes that overtake a repair
#

begin_pipeline('mend_race', 300);
my $open = $node->background_psql('postgres');

# The worker stands after its first chunk, and the last rows are still to come.
plant(missing => [ 1 .. 150 ], wrong => [ 151 .. 300 ]);
my $call = repair_until('mend-rows-sent', 'wait');
$open->query_safe("BEGIN; UPDATE $name SET v = 1 WHERE id = 297");
query($node, <<"SQL");
UPDATE $name SET v = 2 WHERE id IN (1, 298);
DELETE FROM $name WHERE id IN (299, 300);
VACUUM $name;
INSERT INTO $name VALUES (300, 3);
SQL
set_failpoint($node, '');
consume_until(topic(), sub { grep { !$_->{headers}{planted} && key_of($_) == 297 && $_->{offset} > 300 } @_ },
	settle => 0);
$open->query_safe('COMMIT');
finish_repair($call);
is_deeply(check_topic('changes between two chunks'), [ sort { $a cmp $b } records('r', 1 .. 297) ], 'replaced versions are left out');
is(query($node, "SELECT repetitions FROM kafka.stat_pipelines WHERE pipeline = '$name'"), 1, 'it counts as one repetition');

# An insert that commits under the hold comes after the delete, and has the higher position.
plant(wrong => [ 1003, 1004 ]);
$open->query_safe("BEGIN; INSERT INTO $name VALUES (1003, 5)");
$call = repair_until('mend-keys-found', 'wait');
$open->query_safe('COMMIT');
finish_repair($call);
check_topic('an insert under the hold');
$open->quit;

# The hold lapses while the repair stalls, so its list of keys is too old.
plant(wrong => [ 1005, 1006 ]);
$call = repair_until('mend-keys-found', 'wait');
query($node, "INSERT INTO $name VALUES (1005, 6)");
all_sent($node, $name);
finish_repair($call);
is_deeply(check_topic('a hold that has lapsed'), ['d 1006'], 'only the key that is still stale is deleted');

# Writers insert, update and delete the damaged keys at random.
my $script = "$PostgreSQL::Test::Utils::tmp_check/$name.pgbench";
PostgreSQL::Test::Utils::append_to_file($script, <<"SQL");
\\set id random(1, 3000)
BEGIN;
INSERT INTO $name VALUES (:id) ON CONFLICT (id) DO UPDATE SET v = $name.v + 1;
DELETE FROM $name WHERE id = :id AND random() < 0.3;
\\sleep 5 ms
COMMIT;
SQL
query($node, "INSERT INTO $name SELECT generate_series(1, 1500) ON CONFLICT DO NOTHING");
all_sent($node, $name);
plant(missing => [ 1 .. 700 ], wrong => [ 701 .. 3000 ]);
my $load = IPC::Run::start([ qw(pgbench -n -c 3 -T 600 -R 150 --random-seed), seed(), '-f', $script,
		$node->connstr('postgres') ],
	'<', \undef, '>&', \my $ignored);
wait_until { query($node, "SELECT count(*) > 0 FROM $name WHERE id > 1500") eq 't' } 'the writers';
query($node, repair_call());
$load->kill_kill;
wait_until { query($node, q(SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgbench')) eq '0' }
'the end of the writers';
my %ops = map { (substr($_, 0, 1) => 1) } @{ check_topic('under load') };
is_deeply([ sort keys %ops ], [qw(d r)], 'the repair has sent rows and deletes meanwhile');

# The snapshot of another table stands midway. The next worker finds its position in the repair's checkpoints.
query($node, <<'SQL');
CREATE TABLE mend_other (id int PRIMARY KEY, filler char(100) DEFAULT '') WITH (fillfactor = 10);
INSERT INTO mend_other SELECT generate_series(1, 300);
SQL
my $log = -s $node->logfile;
set_failpoint($node, 'snapshot-chunk:wait');
query($node, "SELECT kafka.add_table('$name', 'mend_other')");
wait_until { logged($node, qr/"snapshot-chunk" waits/, $log) } 'the first chunk';
$open = $node->background_psql('postgres');
$open->query_safe('BEGIN; LOCK TABLE mend_other');
set_failpoint($node, '');
query($node, "INSERT INTO $name VALUES (4001)");
all_sent($node, $name);
plant(wrong => [ 4001, 4002 ]);
query($node, "CALL kafka.repair('$name', '$name', delete_stale => true)");
is_deeply(check_topic('beside a snapshot'), [ 'd 4002', 'r 4001' ], 'a repair needs no end of other snapshots');
terminate_worker($node, $name);
$open->quit;
settle($node, $name);
is_deeply([ values_of('after.id', consume("$name.public.mend_other")) ], [ 1 .. 300 ], '... and they send each row once');
query($node, "CALL kafka.drop_pipeline('$name', force => true)");

#
# The end of a process, and a crash of the server, at each step
#

begin_pipeline('mend_faults', 200);
my @points = grep { /^mend-/ } split /\n/, query($node, 'SELECT kafka.failpoints()');
cmp_ok(scalar @points, '>=', 4, 'the library has the fail-points of a repair');
foreach my $point (@points)
{
	foreach my $action (is_check_all() ? qw(exit kill) : $point =~ /sent/ ? 'kill' : 'exit')
	{
		my @rows = $point =~ /rows/ ? (1 .. 200) : ();

		plant(wrong => [ @rows, 1001 .. 1010 ]);
		$call = repair_until($point, $action);
		if ($action eq 'kill')
		{
			await_crash($node);
			clear_failpoint($node);
			$node->start;
		}
		else { set_failpoint($node, ''); }
		$call->{run}->finish;
		query($node, repair_call());
		is_deeply(
			check_topic("$point:$action"),
			[ sort { $a cmp $b } records('r', @rows), records('d', 1001 .. 1010) ],
			"$point:$action: each key was mended once");
	}
}

# A pause ends the call, and the hold with it.
plant(wrong => [1001]);
$call = repair_until('mend-keys-found', 'wait');
query($node, "CALL kafka.pause('$name')");
set_failpoint($node, '');
$call->{run}->finish;
like($call->{errors}, qr/pipeline "$name" is not running/, 'a repair fails if its pipeline is paused');

#
# From slot_lost to an equal topic, with keys whose partition has changed
#

is(KafkaRequest::add_partitions(broker(), topic(), 4), 0, 'the topic gets more partitions');
query($node, <<"SQL");
DELETE FROM $name WHERE id <= 20;
UPDATE $name SET v = 7 WHERE id BETWEEN 21 AND 40;
INSERT INTO $name SELECT generate_series(201, 220);
SELECT pg_drop_replication_slot(slot_name) FROM kafka.pipelines WHERE pipeline = '$name';
SQL
$node->psql('postgres', "CALL kafka.resume('$name')", stderr => \my $errors);
like($errors, qr/slot_lost.*HINT: .*kafka\.accept_position\('.*CALL kafka\.repair\('$name'\)/s,
	'the hint of slot_lost shows the way');
$node->psql('postgres', "CALL kafka.accept_position('$name', pg_current_wal_flush_lsn())", stderr => \$errors);
my ($advice) = query($node, "SELECT hint FROM kafka.warnings WHERE pipeline = '$name'") =~ /(CALL kafka\.repair\(.*?\))/;
my %before = map { ("$_->{partition} $_->{offset}" => 1) } consume(topic());
query($node, $advice);
is(query($node, "SELECT kind FROM kafka.warnings WHERE pipeline = '$name'"), 'redefined',
	'the hinted call settles the warning, but not that of the partitions');

my @new = grep { !$before{"$_->{partition} $_->{offset}"} && value($_) } consume(topic());
my @deletes = grep { value($_)->{op} eq 'd' } @new;
my @rows = grep { value($_)->{op} eq 'r' } @new;
is_deeply(
	[ sort map { key_of($_) . " in $_->{partition}" } @deletes ],
	[ sort map { "$_ in 0" } 1 .. 20, 1001 ],
	'stale keys are deleted in the partition that has them');
is_deeply(
	[ sort map { key_of($_) . '|' . value($_)->{after}{v} } @rows ],
	[ sort split /\n/, query($node, "SELECT id, v FROM $name WHERE v = 7 OR id > 200") ],
	'the rows that were changed or inserted in the gap are sent');
ok((grep { $_->{partition} > 0 } @rows), '... to the partitions that their keys have now');
query($node, "CALL kafka.drop_pipeline('$name', force => true)");

#
# Rows that can't be sent
#

# With compression only the broker knows that a record is too large.
create_server($node, name => 'compressing', options => { 'compression.type' => 'lz4' });
foreach my $server (qw(kafka compressing))
{
	$name = "mend_large_$server";
	query($node, <<"SQL");
CREATE TABLE $name (id int PRIMARY KEY, v text);
INSERT INTO $name VALUES (1, 'small'), (2, (SELECT string_agg(md5(i::text), '') FROM generate_series(1, 5000) i)), (3, 'small');
SQL
	is(make_topic(broker(), topic(), 1, 'max.message.bytes' => 50000), 0, "$server: a topic takes only small records");
	create_pipeline($node, $name, server => $server, tables => [$name],
		options => { snapshot => 'none', metadata_headers => JSON::XS::true });
	$node->psql('postgres', repair_call(), stderr => \$errors);
	is_deeply([ values_of('after.id', consume(topic())) ], [ 1, 3 ], '... so a row is left out');
	is(state($node, $name), 'running', '... and the pipeline goes on');
	like(
		query($node, "SELECT kind, reason FROM kafka.warnings WHERE pipeline = '$name'"),
		qr/^rows_missing\|.*too large/,
		'... with a warning');
}

done_testing();
