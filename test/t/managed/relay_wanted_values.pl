# A relay is lost while TOASTed values are still to be fetched. Its successor reads only their rows, or else it warns.
# A comparison that was pending is made by the successor.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;
use WallClock;

my $source = new_source('source');

# The first relay waits the usual two minutes for its keys, and the second one a fifth of that.
my $first  = do { local $ENV{TK_SPEEDUP} = ''; new_relay('first') };
my $second = new_relay('second');
my $third  = new_relay('third');
my $fourth = new_relay('fourth');
my $locker;
my @tables = qw(docs narrowed repacked rewritten);

sub adopt
{
	my ($relay) = @_;

	create_relay($relay, 'wv', $source, q(options => '{"store": false, "confirm": "kafka", "adopt": true}'));
	create_pipeline($relay, 'wv',
		options => { include => 'public[.].*', snapshot => 'none', toast => 'fetch', topic_partitions => 1,
			auto_repair => 'off', resend_history => \1 });
	catch_up($relay);
	return;
}

# Has these changes sent while the relay can't read their tables. Returns a position before them.
sub send_placeholders
{
	my ($relay, $tables, @statements) = @_;
	my $position = query($source, 'SELECT pg_current_wal_lsn()');

	$locker = withhold_values($relay, $source, $tables, @statements);
	wait_until { query($relay, 'SELECT count(DISTINCT "table") FROM kafka.relay_wanted') == @$tables } 'the keys';
	return $position;
}

sub has_slot_passed
{
	return query($source, "SELECT confirmed_flush_lsn >= '$_[0]' FROM pg_replication_slots") eq 't';
}

sub list_records
{
	return join ' ', map { $_->{op} . $_->{after}{id} . ($_->{after}{doc} eq 'x' x 5000 ? '' : '?') }
	  map { value($_) } consume("wv.public.$_[0]");
}

sub list_warnings
{
	return query($_[0], q(SELECT string_agg("table" || ':' || kind, ' ' ORDER BY "table"::text) FROM kafka.warnings));
}

query($source, <<"SQL") foreach @tables;
CREATE TABLE $_ (id int PRIMARY KEY, n int, spare int, doc text);
ALTER TABLE $_ ALTER doc SET STORAGE EXTERNAL;
INSERT INTO $_ SELECT g, 0, 0, CASE WHEN g <= 3 THEN repeat('x', 5000) END FROM generate_series(1, 1000) g;
ALTER TABLE $_ ADD rank int DEFAULT 1;
SQL
adopt($first);
send_placeholders($first, ['docs'], 'UPDATE docs SET n = 1 WHERE id = 1');
$locker->('COMMIT');
catch_up($first);
my $served = query($source, 'SELECT pg_current_wal_lsn()');
wait_until { has_slot_passed($served) } 'the slot to pass a served key';

send_placeholders($first, [qw(docs narrowed)], 'UPDATE docs SET n = 1 WHERE id = 2',
	'UPDATE narrowed SET n = 1 WHERE id = 2', 'ALTER TABLE narrowed DROP spare');
my $after = query($source, 'SELECT pg_current_wal_lsn()');
my $last  = q(SELECT max(checkpoint_id) FROM kafka.checkpoint WHERE state = 'committed');
my $begin = query($first, $last);
wait_until { query($first, $last) >= $begin + 4 } 'the checkpoints that would let the slot pass';
ok(!has_slot_passed($after), 'the slot waits for wanted keys');

lose_relay($first, $source);
$locker->('COMMIT');
query($source, $_) foreach 'VACUUM FULL repacked', 'ALTER TABLE rewritten ALTER n TYPE int USING n + 1';
my $scanned = count_scanned($source, 'docs');
adopt($second);
is(list_records('docs'), 'u1? r1 u2? r2', 'the successor sends the row that was still wanted, and no other');
is(list_warnings($second), 'narrowed:value_missing rewritten:skipped',
	'it warns of a rewrite and of a key that a migration has cut off, but not of a VACUUM FULL');

send_placeholders($second, ['docs'], 'UPDATE docs SET n = 1 WHERE id = 3');
$after = query($source, 'SELECT pg_current_wal_lsn()');
wait_until { has_slot_passed($after) } 'the slot to pass a key that takes too long';
lose_relay($second, $source);
$locker->('COMMIT');
cmp_ok(count_scanned($source, 'docs') - $scanned, '<', 10, 'the successor has read only single rows');
adopt($third);
is(list_warnings($third), 'docs:value_missing narrowed:value_missing rewritten:skipped',
	'a key that the slot has passed gives a warning');

# Only the topic of "docs" has rows that the rewrites change.
wait_until { !query($source, q(SELECT count(*) FROM kafka_relay_wv.message, pg_replication_slots
	WHERE body -> 'note' ? 'wanted' AND ((body ->> 'until')::pg_lsn <= confirmed_flush_lsn) IS NOT TRUE)) }
'the slot to pass the note on wanted keys';
query($third, $_) foreach q(SELECT kafka.dismiss_warnings('wv')), q(CALL kafka.pause('wv'));
rewrite_unexplained($source, $_, 'n TYPE int USING n + 1') foreach qw(docs repacked);
wait_until { query($source, q(SELECT count(*) FROM kafka_relay_wv.message
	WHERE body -> 'note' ? 'compared' AND NOT body ? 'until')) == 2 } 'the notes on the pending comparisons';
lose_relay($third, $source);
adopt($fourth);
wait_until { !query($fourth, 'SELECT count(*) FROM kafka.relay_comparison') } 'the comparisons';
is(list_warnings($fourth), 'docs:rows_missing', 'the successor compares, and warns only of a real difference');
ok(logged($fourth, qr/has checked table public.repacked after a new file/), 'the log names the table that has passed');

# The DELETE has taken its time before the commits that the relay had applied when it fetched the row.
my $last_time = sub { (values_of('source.ts_us', grep { $_->{payload} } consume('wv.public.docs')))[-1] };
send_placeholders($fourth, ['docs'], 'UPDATE docs SET n = 9 WHERE id = 1');
$locker->('COMMIT');
wait_until { list_records('docs') =~ /u1\? r1$/ } 'the fetched row';
my $read_at = $last_time->();
commit_at($source, $read_at - 1000, 'DELETE FROM docs WHERE id = 1');
catch_up($fourth);
settle($fourth, 'wv');
is($last_time->(), $read_at + 1, 'the time of a key does not go back after a fetched row');

done_testing();
