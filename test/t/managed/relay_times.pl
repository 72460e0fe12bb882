# For each key, source.ts_* and pg.ts never go back, although the relay's clock is a minute ahead and its successor's is
# a minute behind. pipelines/clock.pl has the cases of a pipeline in the server.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;
use WallClock;

my $source = new_source('source', "track_commit_timestamp = on\n");
my @tables = qw(stored supplied parted);

query($source, <<'SQL');
CREATE TABLE stored (id int PRIMARY KEY, n int, body text);
CREATE TABLE supplied (LIKE stored INCLUDING ALL);
CREATE TABLE parted (LIKE stored INCLUDING ALL) PARTITION BY LIST (id);
CREATE TABLE part PARTITION OF parted DEFAULT;
ALTER TABLE supplied ALTER body SET STORAGE EXTERNAL;
SQL

sub write_all
{
	my ($statement) = @_;

	query($source, join '; ', map { $statement =~ s/\bt\b/$_/r } @tables);
	return;
}

sub send_all
{
	my ($relay) = @_;

	catch_up($relay);
	settle($relay, 'rt');
	return;
}

sub start_relay
{
	my ($name, $seconds) = @_;
	my $relay = new_node($name, "wal_retrieve_retry_interval = 200ms\n", start => 0);

	start_with_clock($relay);
	set_clock($relay, $seconds);
	create_server($relay);
	create_relay($relay, 'rt', $source, q(options => '{"store": "public.stored", "confirm": "kafka", "adopt": true}'));
	create_pipeline($relay, 'rt', settle => 0,
		options => { include => 'public.*', metadata_headers => \1, topic_config => { 'cleanup.policy' => 'compact' } });
	send_all($relay);
	return $relay;
}

sub list_operations
{
	my ($table, $id) = @_;

	return join '', values_of('op', grep { $_->{key} eq qq({"id":$id}) && $_->{payload} } consume("rt.public.$table"));
}

sub find_last_time
{
	my ($table) = @_;

	return (values_of('source.ts_us', grep { $_->{payload} } consume("rt.public.$table")))[-1];
}

# settle() would wait for the source.
sub resync_stored
{
	my ($relay) = @_;
	my $earlier = list_operations('stored', 2);

	query($relay, q(SELECT kafka.resync('rt', 'stored')));
	wait_until { list_operations('stored', 2) eq "${earlier}r" } 'a snapshot without the source';
	return;
}

# Lets a change precede and follow each kind of row that is read. The row with this id must be new.
sub read_between_changes
{
	my ($relay, $id, $what) = @_;

	write_all("INSERT INTO t VALUES ($id, 0, repeat('x', 3000))");
	send_all($relay);
	query($relay, "SELECT kafka.resync('rt', '$_')") foreach @tables;
	send_all($relay);
	my $locker = withhold_values($relay, $source, ['supplied'], map { "UPDATE $_ SET n = 1 WHERE id = $id" } @tables);
	wait_until { list_operations('supplied', $id) eq 'cru' } 'the placeholder';
	$locker->('COMMIT');
	wait_until { list_operations('supplied', $id) eq 'crur' } 'the row with the fetched value';
	query($relay, "CALL kafka.resync_where('rt', 'stored', 'id = $id')");
	send_all($relay);
	write_all('TRUNCATE t');
	send_all($relay);
	query($relay, q(CALL kafka.repair('rt', delete_stale => true)));
	write_all("INSERT INTO t VALUES ($id, 2)");
	send_all($relay);
	is(join(' ', map { list_operations($_, $id) } @tables), 'crurdc crurdc crudc',
		"$what: snapshots, fetched values and repairs come between the changes");
	keeps_time_order("rt.public.$_", "$what: no time goes back in table $_") foreach @tables;
	is(find_last_time('stored'),
		query($source, "SELECT (extract(epoch FROM pg_xact_commit_timestamp(xmin)) * 1e6)::bigint FROM stored"),
		"$what: a change has the time of its commit at the source");
	return;
}

write_all('INSERT INTO t VALUES (0, 0)');
my $relay = start_relay('ahead', 60);
read_between_changes($relay, 1, 'a minute ahead');

# This commit has taken its time before the commits that the relay had applied when it read the row.
foreach my $table (qw(stored supplied))
{
	query($relay, "SELECT kafka.resync('rt', '$table')");
	send_all($relay);
	my $read_at = find_last_time($table);
	commit_at($source, $read_at - 1000, "UPDATE $table SET n = 3");
	send_all($relay);
	is(find_last_time($table), $read_at + 1, "an overtaken commit comes a microsecond after the row of table $table");
}

query($relay, 'CREATE TABLE own (id int PRIMARY KEY)');
settle($relay, 'rt');
query($relay, 'INSERT INTO own VALUES (1)');
settle($relay, 'rt');
query($relay, q(SELECT kafka.resync('rt', 'own')));
settle($relay, 'rt');
query($relay, 'DELETE FROM own');
settle($relay, 'rt');
is(list_operations('own', 1), 'crd', 'a table that only the relay has gets a snapshot');
keeps_time_order('rt.public.own', "all records of that table go by the relay's clock");
query($relay, 'DROP TABLE own');

await_notes($source);
lose_relay($relay, $source);
write_all('UPDATE t SET n = 4');
$relay = start_relay('behind', -60);
wait_until { query($relay, 'SELECT count(*) FROM stored') && !query($relay,
	q(SELECT count(*) FROM kafka.relay_table WHERE is_switching)) } 'the stored table';
read_between_changes($relay, 2, 'a successor that is a minute behind');

# The pipeline starts while the source is down, and the WAL from its slot on has no commit of the source.
write_all('UPDATE t SET n = 5');
send_all($relay);
$source->stop;
my $position = query($relay, 'SELECT pg_current_wal_insert_lsn()');
wait_until {
	query($relay, 'CHECKPOINT');
	resync_stored($relay);
	query($relay, "SELECT bool_and(restart_lsn > '$position') FROM pg_replication_slots") eq 't';
}
'the slot to pass the last relayed commit';
$relay->stop;
start_with_clock($relay);
set_clock($relay, -60);
resync_stored($relay);
$source->start;
write_all('DELETE FROM t');
send_all($relay);
keeps_time_order('rt.public.stored', 'no time goes back at a snapshot while the source is down');

done_testing();
