# A copy by ranges ends although TOASTed rows change their keys faster than the relay's steps follow them.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source', "wal_writer_delay = 10s\n");
my $relay  = new_relay('relay');

sub list_rows
{
	return query($_[0], 'SELECT n, k - moves, md5(doc) FROM docs ORDER BY n');
}

query($source, <<'SQL');
CREATE TABLE draft (k bigint PRIMARY KEY, n int, moves bigint, doc text);
ALTER TABLE draft ALTER doc SET STORAGE EXTERNAL;
INSERT INTO draft SELECT g * 1000000, g, 0, repeat(md5(g::text), 80) FROM generate_series(1, 600) g;
SQL
create_relay($relay, 'mo', $source, q(include => 'public.docs', options => '{"store": true}'));

# The rows move in the plan of each read, which asks for the table's size. That commit isn't flushed, so the relay learns
# the new keys only after the read. They also move with each heartbeat, and so behind each read and each meeting.
query($source, <<'SQL');
BEGIN;
ALTER TABLE draft RENAME TO docs;
CREATE FUNCTION move_rows() RETURNS void LANGUAGE sql
	AS 'UPDATE public.docs SET k = k + 1, moves = moves + 1 WHERE n % 100 = 0';
CREATE FUNCTION move_at_heartbeat() RETURNS trigger LANGUAGE plpgsql
	AS 'BEGIN PERFORM public.move_rows(); RETURN NULL; END';
CREATE TRIGGER move AFTER UPDATE ON kafka_relay_mo.heartbeat EXECUTE FUNCTION move_at_heartbeat();
ALTER FUNCTION pg_catalog.pg_table_size RENAME TO measure_table;
CREATE FUNCTION pg_catalog.pg_table_size(relid regclass) RETURNS bigint LANGUAGE plpgsql SET lock_timeout = 0 AS $$
BEGIN
	PERFORM public.move_rows(), set_config('synchronous_commit', 'off', true);
	RETURN measure_table(relid);
END $$;
COMMIT;
SQL
catch_up($relay);
is(list_rows($relay), list_rows($source), 'a first copy ends with all rows that keep moving');

query($relay, q(SELECT kafka.relay_doubt(NULL, 'a test says so')));
catch_up($relay);
is(logged($relay, qr/has copied table public.docs, because a test/), 0,
	'a comparison beside moving rows ends, and finds no difference');

query($relay, q(UPDATE docs SET doc = repeat('x', 100000) WHERE n = 300; DELETE FROM docs WHERE n = 7;
	SELECT kafka.relay_doubt(NULL, 'it was damaged')));
catch_up($relay);
is(list_rows($relay), list_rows($source), 'a comparison corrects the TOASTed value of a row that keeps moving');

query($source, 'DROP TRIGGER move ON kafka_relay_mo.heartbeat');
has_copies($relay, $source, 'the copy equals its table when the rows have stopped');

done_testing();
