# The server's disk is full. The pipeline continues as long as PostgreSQL does. Otherwise it makes an attempt from time
# to time and reports the reason. When there is space again, everything arrives exactly once, in commit order.
#
# The full disk is a small one that only this test uses (test/run/run_as).
use strict;
use warnings;

use Kcat qw(kcat_read);
use Launcher qw(freeze_launcher);
use Test::More;
use TransactionalKafka;
use WalRoom;

my $disk = $ENV{TK_SMALL_DISK} || '';
my ($blocks) = -d $disk ? `df --output=size,target '$disk'` =~ /^\s*(\d+)\s+\Q$disk\E$/m : ();

# Without this disk the test can't run, and that counts as a failure.
die "no small disk to fill: test/run/run_as could not mount one (TK_SMALL_DISK='$disk')\n"
  unless $blocks && $blocks <= 256 * 1024;

# these parts of the data directory are on the small disk
sub move_to_disk
{
	my ($node, @directories) = @_;

	foreach my $directory (@directories)
	{
		my $there = "$disk/" . $node->name . "_$directory";
		PostgreSQL::Test::Utils::system_or_bail('mv', $node->data_dir . "/$directory", $there);
		symlink $there, $node->data_dir . "/$directory" or die "symlink: $!";
	}
	return;
}

# fills the disk to the last byte
sub fill
{
	open my $file, '>>', "$disk/filler" or die "filler: $!";
	foreach my $size (65536, 512)
	{
		while (my $n = syswrite $file, "\0" x $size) { }
		die "filler: $!" unless $!{ENOSPC};
	}
	close $file;
	return;
}

sub make_room { unlink "$disk/filler" or die "filler: $!"; return; }

sub failures { return query($_[0], q{SELECT failures FROM kafka.stat_pipelines}); }

# Returns the numbers (keys) of the records that were sent. Their values are large.
sub numbers
{
	my ($topic) = @_;

	return split ' ', kcat_read(broker(), $topic, format => '%k ');
}

# Checks that each record was sent exactly once and in order.
sub is_all
{
	my ($node, $topic, $n, $what) = @_;

	settle($node, 'full');
	return is(join(' ', numbers($topic)), join(' ', 1 .. $n), $what);
}

#
# Tables and slots are on the full disk. No table can grow, and a large transaction can't be spilled to disk.
#
my $node = new_node('tables', undef, start => 0);
move_to_disk($node, 'base', 'pg_replslot');
$node->start;
create_server($node);
query($node, 'CREATE TABLE t (id int PRIMARY KEY, filler text)');
create_pipeline($node, 'full', tables => ['t'], options => { topic_partitions => 1 });
query($node, q{SELECT kafka.produce('full.numbers', '', key => '1')});
is(query($node, q{SELECT kafka.wait_for(timeout => '300s')}), 't', 'there is room: Kafka gets it');

# From PostgreSQL 19 on reading this table can write its visibility map, so that must exist.
query($node, 'VACUUM kafka.checkpoint');
fill();
my ($status, undef, $errors) = $node->psql('postgres', q{INSERT INTO t SELECT i, repeat('x', 1000) FROM generate_series(1, 200000) i});
like($errors, qr/No space left on device/, 'the disk is full: PostgreSQL reports it');

# These transactions only write WAL, so they continue.
foreach my $i (2 .. 20)
{
	query($node, "SELECT kafka.produce('full.numbers', '', key => '$i')");
}
is(query($node, q{SELECT kafka.wait_for(timeout => '300s')}), 't', '... transactions that need no space continue');
is_all($node, 'full.numbers', 20, '... and arrives once');

# A transaction is larger than logical_decoding_work_mem. The short tier has only the one further down.
my $offset = -s $node->logfile;
my $size = by_tier(10, 500_000);
query($node, qq{SELECT kafka.produce('full.numbers', repeat('x', $size), key => i::text) FROM generate_series(21, 180) i});
query($node, q{SELECT kafka.produce('full.numbers', '', key => '181')});
if (is_check_all())
{
	my $reason = wait_until { pipeline_field($node, 'full', q(CASE state WHEN 'retrying' THEN reason END)) } 'a retry';
	like($reason, qr/would fill the disk/, 'a large transaction: the pipeline retries, and the view says that the disk is full');
	wait_until { failures($node) >= 3 } 'three failures';
	my @failed = PostgreSQL::Test::Utils::slurp_file($node->logfile, $offset) =~ /ERROR: .*would fill the disk/g;
	cmp_ok(scalar @failed, '<=', failures($node) + 1, '... with pauses: an error each time it failed, and no more');
	is(query($node, 'SELECT 1'), '1', '... sessions work');
}
query($node, q{SELECT kafka.produce('full.numbers', '', key => '182')});
is(scalar(grep { $_ > 20 } numbers('full.numbers')), 0, '... nothing of it is in Kafka') if is_check_all();
make_room();
is_all($node, 'full.numbers', 182, 'there is space again: everything arrives by itself, once, in commit order');
wait_for_state($node, 'full', 'running');
is(pipeline_field($node, 'full', 'reason'), '', '... and the reason is gone');
query($node, q{INSERT INTO t VALUES (1, 'after')});
is_deeply([ values_of('after.id', consume_until('full.public.t', 1)) ], [1], '... tables too');

# The same while the server makes a checkpoint and restarts. The extension must not make this worse.
fill();
query($node, q{SELECT kafka.produce('full.numbers', '', key => '183')});
$node->psql('postgres', 'CHECKPOINT');
terminate_worker($node, 'full');
query($node, q{SELECT kafka.produce('full.numbers', '', key => '184')});
make_room();
is_all($node, 'full.numbers', 184, 'a start of the worker on a full disk');

# There is room for a transaction's first spill, but not for its second one.
fill();
truncate "$disk/filler", (-s "$disk/filler") - 50 * 1024 * 1024 or die "filler: $!";
my $launcher = freeze_launcher($node);
query($node, q{SELECT kafka.produce('full.numbers', repeat('x', 500000), key => i::text) FROM generate_series(185, 324) i});
wait_until { !worker_pid($node, 'full') && query($node, 'SELECT pid FROM kafka.stat_pipelines') eq '' } 'its end';
like(pipeline_field($node, 'full', 'state, reason, hint'), qr/^retrying\|spilling .* fill the disk\|Free disk space/,
	'the pipeline stops before the disk is full');
ok(logged($node, qr/The disk has 1\d MB left/, $offset), '... after a first spill');
is(join(' ', glob "$disk/*_pg_replslot/*/xid*"), '', '... whose files are gone while it waits');
is(scalar $node->psql('postgres', 'CREATE TABLE app AS SELECT generate_series(1, 1000); CHECKPOINT'), 0,
	'... so that the application can write');
make_room();
kill 'CONT', $launcher;
is_all($node, 'full.numbers', 324, '... and nothing is lost');
is(logged($node, qr/PANIC|was terminated by signal/), 0, 'no process of the server has crashed');
is(logged($node, qr/stops as|has stopped/), 0, 'nothing of it has stopped the pipeline');
$node->stop;
system 'rm', '-rf', glob "$disk/*";

#
# The WAL is on the full disk. PostgreSQL shuts down, and after its restart the pipeline continues.
#
my $other = new_node('wal', "wal_recycle = off\nmin_wal_size = 2MB\nmax_wal_size = 8MB\n", start => 0, extra => [ '--wal-segsize', 1 ]);
move_to_disk($other, 'pg_wal');
$other->start;
create_server($other);
query($other, 'CREATE TABLE wal (id int PRIMARY KEY, filler text)');
create_pipeline($other, 'wal', tables => ['wal'], options => { topic_partitions => 1 });
query($other, 'INSERT INTO wal VALUES (1)');
is(query($other, q{SELECT kafka.wait_for(timeout => '300s')}), 't', 'there is room: Kafka gets it');
query($other, 'ALTER TABLE wal ALTER filler SET STORAGE EXTERNAL');
fill();
my $n = 1;
while ($other->psql('postgres', 'INSERT INTO wal VALUES (' . ++$n . q{, repeat('x', 50000))}) == 0)
{
	die 'the disk is not full' if $n > 2000;
}
await_crash($other);
like(PostgreSQL::Test::Utils::slurp_file($other->logfile), qr/PANIC:  .*No space left on device/,
	'no room for WAL: PostgreSQL stops itself');
make_room();
$other->start;

# whether or not the last session got an error
my @committed = split /\n/, query($other, 'SELECT id FROM wal ORDER BY id');
cmp_ok(scalar @committed, '>=', $n - 1, '... with all that it had committed');
is_sent('wal', \@committed);
query($other, "INSERT INTO wal VALUES ($n + 1)");
is_sent('wal', [ @committed, $n + 1 ]);
$other->stop;
system 'rm', '-rf', glob "$disk/*";

#
# Kafka is away, and the WAL of two pipelines would fill the disk. They give way when 16 MB are left.
#
my $tight = new_small_node('tight', "client_min_messages = error\narchive_mode = on\narchive_command = true\n", start => 0);
my @names = qw(tight_a tight_b);

sub on_tight { return query($tight, $_[0]); }
sub count_lost { return on_tight(q{SELECT count(*) FROM kafka.warnings WHERE kind = 'versions_lost'}); }

sub await_room
{
	wait_until { on_tight('CHECKPOINT; SELECT min(wal_room_bytes) > 0 FROM kafka.metrics') eq 't' } 'room for the WAL';
	return;
}

sub use_brokers { return on_tight(qq{ALTER SERVER kafka OPTIONS (SET "bootstrap.servers" '$_[0]')}); }

sub lose_kafka
{
	use_brokers('127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port());
	wait_for_state($tight, $_, 'retrying') foreach @names;
	return;
}

sub use_up_room
{
	write_segments($tight, 16);
	fill();
	truncate "$disk/filler", (-s "$disk/filler") - 12 * 1024 * 1024 or die "filler: $!";
	wait_until { on_tight('SELECT max(wal_room_bytes) FROM kafka.metrics') eq '0' } 'the end of the room';
	return;
}

sub change_setting { return on_tight("ALTER SYSTEM SET $_[0] = '$_[1]'; SELECT pg_reload_conf()"); }

# The launcher names the holder when it has decided that no pipeline gives way.
sub is_kept_by
{
	my ($holder) = @_;

	wait_until { logged($tight, qr/nearly full, and $holder keeps the same WAL|has no more room/, $offset) } "$holder to be named";
	return is(count_lost() . logged($tight, qr/has no more room/, $offset), '00', "no pipeline gives way while $holder keeps its WAL");
}

move_to_disk($tight, 'pg_wal');
$tight->start;
create_server($tight);
foreach my $name (@names)
{
	on_tight("CREATE TABLE $name (id int PRIMARY KEY, n int); INSERT INTO $name VALUES (1, 0), (2, 0)");
	create_pipeline($tight, $name, tables => [$name]);
}
settle($tight, $_) foreach @names;
on_tight(q{SELECT kafka.alter_pipeline('tight_b', '{"auto_repair": "rows"}')});

# Kafka comes back while tight_b keeps the WAL of both, and the WAL doesn't grow.
lose_kafka();
on_tight("INSERT INTO $_ VALUES (9, 0); DELETE FROM $_ WHERE id = 9") foreach reverse @names;
use_up_room();
wait_until { metric($tight, 'tight_b', 'wal_obstacle') } 'an obstacle';
use_brokers(broker());
settle($tight, $_) foreach @names;
is(count_lost() . ' ' . join('', values_of('op', grep { defined $_->{payload} } consume('tight_a.public.tight_a'))),
	'0 rrcd', 'when Kafka is back, a pipeline sends the WAL that it has kept, although the room is used up');
make_room();
wait_until {
	write_segments($tight, 1);
	settle($tight, $_) foreach @names;
	on_tight('SELECT max(retained_wal_bytes) < 4 * 2 ^ 20 FROM kafka.metrics') eq 't'
} 'the pipelines to release their WAL';

lose_kafka();
$offset = -s $tight->logfile;
on_tight(q{SELECT pg_create_physical_replication_slot('foreign_slot', true)});
on_tight("INSERT INTO $_ VALUES (3, 0); UPDATE $_ SET n = 1; DELETE FROM $_ WHERE id = 1") foreach @names;
use_up_room();
is_kept_by('replication slot "foreign_slot"');

# Each further holder begins before the previous one ends.
on_tight(q{SELECT pg_copy_logical_replication_slot(slot_name, 'subscriber') FROM kafka.pipelines WHERE pipeline = 'tight_a';
	SELECT pg_drop_replication_slot('foreign_slot')});
is_kept_by('replication slot "subscriber"');
change_setting('wal_keep_size', '1GB');
is_kept_by('wal_keep_size');
on_tight(q{SELECT pg_drop_replication_slot('subscriber')});
change_setting('archive_command', 'false');
wait_until { $tight->safe_psql('postgres', 'SHOW archive_command') eq 'false' } 'the new command';
write_segments($tight, 1);
wait_until { on_tight('SELECT failed_count > 0 FROM pg_stat_archiver') eq 't' } 'the archiver to fail';
rename $_, s/done$/ready/r or die "rename: $!" foreach glob $tight->data_dir . '/pg_wal/archive_status/*.done';
change_setting('wal_keep_size', '0');
is_kept_by('the archiver');
change_setting('archive_command', 'true');
like(wait_until(sub { metric($tight, 'tight_b', 'wal_obstacle') }, 'an obstacle'), qr/auto_repair/, 'one pipeline keeps its WAL');
is(count_lost(), 0, '... so the other one loses nothing in vain');
on_tight(q{SELECT kafka.alter_pipeline('tight_b', '{"auto_repair": "all"}')});
write_segments($tight, 4);
await_room();
write_segments($tight, 30, \&await_room);
is(logged($tight, qr/PANIC/) . count_lost(), '02', 'both give way, and the server takes more WAL than its disk has room for');
unlike(pipeline_field($tight, 'tight_a', 'reason'), qr/process was ended/, '... which hides no reason');
make_room();
use_brokers(broker());
foreach my $name (@names)
{
	await_repair($tight, $name);
	is(topic_rows("$name.public.$name"), '2=1 3=1', "$name: when Kafka is back, the topic gets the rows and the delete");
}
$tight->stop;

done_testing();
