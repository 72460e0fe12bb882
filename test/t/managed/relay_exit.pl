# The supervisor is terminated amid a quiet write to a copy, as by a shutdown. That must not crash the server.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('relay', "transactional_kafka.max_read_rate = 16kB\n");

query($source, <<'SQL');
CREATE TABLE large (id int PRIMARY KEY, v text);
INSERT INTO large SELECT g, CASE WHEN g % 20 = 0 THEN long ELSE md5(g::text) END
FROM generate_series(1, 50000) g, (SELECT string_agg(md5(i::text), '') FROM generate_series(1, 100) i) l (long);
ANALYZE large;
SQL
my $call = background_sql($relay, "CALL kafka.create_relay('ended', " . quote(address_of($source))
	  . store_argument() . ')');
wait_until { query($relay, 'SELECT count(*) FROM kafka.relay_progress WHERE rows_done > 0') } 'the first range';

# The insertion of a long value waits for this lock.
my $toast = query($relay, q(SELECT reltoastrelid::regclass FROM pg_class WHERE oid = 'large'::regclass));
my $holder = open_session($relay);
$holder->("BEGIN; REINDEX TABLE $toast");
wait_until {
	query($relay, "SELECT pg_terminate_backend(pid, 60000) FROM pg_locks WHERE relation = '$toast'::regclass
		AND NOT granted")
} 'the supervisor to wait';
$holder->('ROLLBACK');
query($relay, 'ALTER SYSTEM SET transactional_kafka.max_read_rate = 0');
$relay->reload;

ok($call->{run}->finish, 'the next supervisor ends the copy') or diag $call->{errors};
my $digest = q(SELECT count(*), md5(string_agg(v, '' ORDER BY id)) FROM large);
is(query($relay, $digest), query($source, $digest), '... with all rows');
is(logged($relay, qr/was terminated by signal/), 0, 'no process has crashed');

done_testing();
