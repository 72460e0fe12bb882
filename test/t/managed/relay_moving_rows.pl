# A copy by ranges ends although TOASTed rows change their keys faster than the relay's steps follow them.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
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

# The rows move every few milliseconds, and so between each read or meeting and the next step.
my $mover = background_sql($source, <<'SQL');
DO $$
BEGIN
	ALTER TABLE draft RENAME TO docs;
	WHILE to_regnamespace('stop') IS NULL LOOP
		UPDATE docs SET k = k + 1, moves = moves + 1 WHERE n % 100 = 0;
		COMMIT;
		PERFORM pg_sleep(0.003);
	END LOOP;
END $$
SQL
wait_until { query($source, q(SELECT to_regclass('docs'))) } 'the rename';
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

query($source, 'CREATE SCHEMA stop');
$mover->{run}->finish or die $mover->{errors};
has_copies($relay, $source, 'the copy equals its table when the rows have stopped');

done_testing();
